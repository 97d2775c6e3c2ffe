//! The datagrams that the first flood of a network costs on long paths without loss.

use gossip_sim::topology::{self, Kind};
use serde_json::Value;

use crate::environment::Site;
use crate::gossip_network;
use crate::load::{RANDOM, SEED};
use crate::report::{Outcome, Report, Rounds};

const NODES: u32 = 16;
const TOPOLOGIES: [(&str, Kind); 3] =
    [("random", RANDOM), ("ring", Kind::Circular), ("star", Kind::Star)];
/// The delays per hop, in milliseconds.
const DELAYS: [u32; 3] = [10, 100, 500];

/// Measures the simulator and processes. The reference is one datagram per link and direction.
pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    for (world, quick) in [("simulated", &DELAYS[..]), ("processes", &[100])] {
        for (label, kind) in TOPOLOGIES {
            let links = topology::build(kind, NODES, SEED)?.0.edge_count();
            let part = format!("datagrams/{world}/{label}");
            for (delay, name) in site.options.sizes(&part, &DELAYS, quick) {
                let [mut ours, mut flood] = [const { Rounds::new() }; 2];
                for round in 0..site.options.rounds_or(3, 1) {
                    let line = format!(
                        "compare-strategies {kind} --num-nodes {NODES} --strategies flood \
                         --world {world} --delay {delay}ms --warm-up 0 --runs 1 \
                         --graph-seed {SEED} --seed {round} --ports-origin {} --json",
                        site.ports_origin
                    );
                    ours.push(vec![datagrams(site, &line)?]);
                    flood.push(vec![2.0 * links as f64]);
                }
                report.add(name, "datagrams", ours, flood);
            }
        }
    }
    Ok(())
}

/// Runs a comparison of one case, and returns its datagrams per message.
fn datagrams(site: &Site, line: &str) -> Outcome<f64> {
    let output = gossip_network::command(site, line).output()?;
    let document: Value = serde_json::from_slice(&output.stdout)?;
    let mean = document["cases"][0]["figures"]["datagrams_per_message"]["mean"].as_f64();
    mean.ok_or_else(|| format!("`{line}` measured no cost: {}", document["error"]).into())
}
