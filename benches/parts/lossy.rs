//! How long messages take to all nodes where the kernel drops a share of all UDP datagrams on input.

use std::time::Duration;

use gossip_sim::topology::Kind;

use super::latency::send_in_turn;
use crate::environment::{REST, Site};
use crate::firewall::drop_datagrams;
use crate::gossip_network::Ours;
use crate::load::{Network, RANDOM, Tally};
use crate::namespace;
use crate::report::{Outcome, Report, Rounds};

/// The networks: what they are called, their topology, nodes, and the percentage that is lost.
const NETWORKS: [(&str, Kind, u32, u8); 5] = [
    ("random", RANDOM, 32, 20),
    ("random", RANDOM, 32, 40),
    ("ring", Kind::Circular, 32, 20),
    ("random-6", Kind::Random { degree: Some(6) }, 16, 20),
    ("random", RANDOM, 128, 20),
];
/// The messages of a round, one from each node in turn.
const MESSAGES: u32 = 200;
/// From one message to the next, and up to 9 ms more.
const APART: Duration = Duration::from_millis(16);

pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    for (shape, kind, nodes, percent) in NETWORKS {
        let name = format!("loss/{shape}/{nodes}/{percent}");
        if !site.options.wants(&name) {
            continue;
        }
        if site.options.inside.is_none() {
            return namespace::run_inside("loss", "nft list ruleset", report);
        }
        eprintln!("{name}");
        drop_datagrams(percent)?;
        let mut times = Rounds::new();
        let mut tally = Tally::default();
        for _ in 0..site.options.rounds_or(3, 1) {
            let mut network = Ours::start(site, kind, nodes)?;
            site.sleep(REST)?;
            send_in_turn(site, &mut [&mut network], nodes, MESSAGES, APART)?;
            // The last repairs may take 20 s.
            for _ in 0..40 {
                tally = network.tally()?;
                if tally.has_all(u64::from(nodes + MESSAGES)) {
                    break;
                }
                site.sleep(Duration::from_millis(500))?;
            }
            times.push(network.times_to_all(nodes)?);
        }
        let missing = times.len() * MESSAGES as usize - times.concat().len();
        report.add(name, "ms", times, Rounds::new());
        report.note("not at all", missing as f64);
        report.note("repairs a message", tally.repairs as f64 / f64::from(nodes + MESSAGES));
    }
    Ok(())
}
