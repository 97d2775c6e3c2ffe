//! What `--encrypt` costs in latency and throughput. The reference is the same network without it.

use super::latency::{ORIGINS, SENDS, SHAPES, pause, send_in_turn};
use super::throughput::{self, Subject};
use crate::environment::{REST, Site};
use crate::gossip_network::Ours;
use crate::load::Network;
use crate::report::{Outcome, Report, Rounds};

const NODES: &[u32] = &[32];

pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    for (shape, kind) in SHAPES {
        let part = format!("encryption/latency/{shape}");
        for (nodes, name) in site.options.sizes(&part, NODES, NODES) {
            let [mut encrypted_times, mut clear_times] = [const { Rounds::new() }; 2];
            for _ in 0..site.options.rounds_or(5, 2) {
                let mut encrypted = Ours::start_encrypted(site, kind, nodes)?;
                let mut clear = Ours::start(site, kind, nodes)?;
                site.sleep(REST)?;
                send_in_turn(
                    site,
                    &mut [&mut encrypted, &mut clear],
                    ORIGINS,
                    SENDS,
                    pause(nodes),
                )?;
                encrypted_times.push(encrypted.times_to_all(ORIGINS)?);
                clear_times.push(clear.times_to_all(ORIGINS)?);
            }
            report.add(name, "ms", encrypted_times, clear_times);
        }
    }
    for (nodes, name) in site.options.sizes("encryption/throughput", NODES, NODES) {
        throughput::compare(site, report, name, [Subject::Encrypted, Subject::Clear], nodes, 1)?;
    }
    Ok(())
}
