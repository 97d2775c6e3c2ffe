//! Batches of texts over difficult paths.

use gossip_sim::topology::Kind;

use super::{Round, seconds};
use crate::environment::{REST, Site};
use crate::gossip_hosts::Nodes;
use crate::report::Outcome;
use crate::testbed::{Path, Testbed};

const LOSSY: Path = Path { loss_percent: 5, ..Path::CLEAN };
/// Holds 120 ms of traffic.
const SHALLOW_1_MBIT: &str = "tbf rate 1mbit burst 3000 limit 15000";
/// Holds half a second.
const SHALLOW_256_KBIT: &str = "tbf rate 256kbit burst 3000 limit 15000";
/// These hold far more than a failure detector waits for.
const DEEP_64_KBIT: &str = "tbf rate 64kbit burst 3000 limit 1000000";
const DEEP_256_KBIT: &str = "tbf rate 256kbit burst 3000 limit 1000000";
/// The last of five hosts, and what all five get.
const SLOW_HOST: u8 = 5;
const SLOW_HOST_TEXTS: u64 = 3_000;
const SLOW_HOST_TEXT_BYTES: usize = 200;

pub(super) fn lossy(site: &Site) -> Outcome<Round> {
    pair(site, &Testbed::star(2, LOSSY)?, 50, 60_000)
}

pub(super) fn shallow_queue(site: &Site) -> Outcome<Round> {
    pair(site, &Testbed::star(2, Path::shaped(SHALLOW_1_MBIT))?, 1, 60_000)
}

pub(super) fn deep_queue(site: &Site) -> Outcome<Round> {
    pair(site, &Testbed::star(2, Path::shaped(DEEP_64_KBIT))?, 1, 60_000)
}

pub(super) fn own_interface(site: &Site) -> Outcome<Round> {
    let testbed = Testbed::star(2, Path::CLEAN)?;
    testbed.shape_uplink(1, DEEP_256_KBIT)?;
    pair(site, &testbed, 20, 50_000)
}

pub(super) fn long_rtt(site: &Site) -> Outcome<Round> {
    let testbed = Testbed::star(2, LOSSY)?;
    let mut nodes = Nodes::start(site, &testbed, Kind::Full, "--limit messages-max=1000")?;
    // The nodes add the delay themselves, because not every kernel has netem.
    nodes.hosts().try_for_each(|host| nodes.run(host, "inject-faults --delay 1100ms"))?;
    site.sleep(4 * REST)?;
    send_to_second(&mut nodes, &testbed, 5_000, 200)
}

/// The time of the healthy hosts, against their time if no host is slow.
pub(super) fn beside_slow_host(site: &Site) -> Outcome<Round> {
    let reference = five_hosts(site, None, SLOW_HOST - 1)?.values;
    Ok(Round { reference, ..five_hosts(site, Some(SHALLOW_256_KBIT), SLOW_HOST - 1)? })
}

pub(super) fn slow_host_catches_up(site: &Site) -> Outcome<Round> {
    five_hosts(site, Some(SHALLOW_256_KBIT), SLOW_HOST)
}

/// The time until the hosts up to `last` have all texts, with `queue` to and from the slow host.
fn five_hosts(site: &Site, queue: Option<&str>, last: u8) -> Outcome<Round> {
    let testbed = Testbed::star(SLOW_HOST, Path::CLEAN)?;
    if let Some(queue) = queue {
        testbed.shape_downlink(SLOW_HOST, queue)?;
        testbed.shape_uplink(SLOW_HOST, queue)?;
    }
    let mut nodes = Nodes::start(site, &testbed, Kind::Full, "")?;
    let start = nodes.send_texts(SLOW_HOST_TEXTS, SLOW_HOST_TEXT_BYTES)?;
    let values = Vec::from_iter(seconds(start, nodes.wait_for(2..=last, SLOW_HOST_TEXTS)?));
    let mut notes = vec![("declared dead", nodes.deaths()? as f64)];
    if last == SLOW_HOST {
        let payload = SLOW_HOST_TEXTS as f64 * SLOW_HOST_TEXT_BYTES as f64;
        notes.push(("received per payload byte", testbed.traffic(last)?.received as f64 / payload));
    }
    Ok(Round { values, notes, ..Round::default() })
}

fn pair(site: &Site, testbed: &Testbed, count: u64, bytes: usize) -> Outcome<Round> {
    send_to_second(&mut Nodes::start(site, testbed, Kind::Full, "")?, testbed, count, bytes)
}

/// The time until host 2 has `count` texts of `bytes` each.
fn send_to_second(
    nodes: &mut Nodes<'_>,
    testbed: &Testbed,
    count: u64,
    bytes: usize,
) -> Outcome<Round> {
    let sent = || -> Outcome<u64> { Ok(testbed.traffic(1)?.sent + testbed.traffic(2)?.sent) };
    let before = sent()?;
    let start = nodes.send_texts(count, bytes)?;
    let values = Vec::from_iter(seconds(start, nodes.wait_for([2], count)?));
    let mut notes = vec![
        ("sent per payload byte", (sent()? - before) as f64 / (count as f64 * bytes as f64)),
        ("missing", count.saturating_sub(nodes.status(2)?.counters.delivered) as f64),
        ("declared dead", nodes.deaths()? as f64),
        ("slowest control reply in ms", nodes.reply_max.as_secs_f64() * 1e3),
    ];
    notes.extend(nodes.chunk_notes()?);
    Ok(Round { values, notes, ..Round::default() })
}
