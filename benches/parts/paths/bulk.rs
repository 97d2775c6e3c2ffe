//! One message of 4 MiB: its spread, its goodput, and its effect on other traffic.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_sim::topology::Kind;

use super::{Round, seconds};
use crate::environment::{REST, Site};
use crate::gossip_hosts::Nodes;
use crate::report::Outcome;
use crate::tcp_flow::{self, TcpFlow};
use crate::testbed::{Path, Testbed};

const BYTES: usize = 4 << 20;
/// Holds 100 ms of traffic, so a sender that fills it misses the target for short messages.
const QUEUE_20_MBIT: &str = "tbf rate 20mbit burst 10000 limit 250000";
const LINK_20_MBIT: Path = Path::shaped(QUEUE_20_MBIT);
/// How long a TCP flow runs before its rate is measured, and how long it is measured alone.
const TCP_WARM_UP: Duration = Duration::from_secs(1);
const TCP_ALONE: Duration = Duration::from_secs(2);
/// The short messages span 1.5 s, and the link needs at least 1.68 s for the large one.
const SHORT_COUNT: u64 = 30;
const SHORT_INTERVAL: Duration = Duration::from_millis(50);

/// Where the queue of a shared link is.
#[derive(Clone, Copy)]
pub(super) enum Bottleneck {
    Router,
    Sender,
}

/// The time to 16 hosts on a random 4-regular overlay, over paths that drop IP fragments.
pub(super) fn spread(site: &Site, loss_percent: u8) -> Outcome<Round> {
    let path = Path { mtu: 1280, loss_percent, drops_fragments: true, queue: None };
    let testbed = Testbed::star(16, path)?;
    let mut nodes = Nodes::start(site, &testbed, Kind::Random { degree: Some(4) }, "")?;
    let mut round = send_to_all(&mut nodes)?;
    for host in nodes.hosts() {
        let received = testbed.traffic(host)?.received as f64;
        round.notes.push(("most received per payload byte", received / BYTES as f64));
    }
    Ok(round)
}

/// The time between two hosts without a rate limit, where the CPU or the RTT is the bottleneck.
pub(super) fn unshaped(site: &Site, rtt_ms: u32) -> Outcome<Round> {
    let testbed = Testbed::star(2, Path::CLEAN)?;
    let mut nodes = Nodes::start(site, &testbed, Kind::Full, "")?;
    if rtt_ms > 0 {
        let delay = format!("inject-faults --delay {}ms", rtt_ms / 2);
        nodes.hosts().try_for_each(|host| nodes.run(host, &delay))?;
        site.sleep(2 * REST)?;
    }
    send_to_all(&mut nodes)
}

/// Our goodput over one link, against that of TCP.
pub(super) fn goodput(site: &Site, algorithm: &str) -> Outcome<Round> {
    let tcp = tcp_flow::transfer(&Testbed::line(1, LINK_20_MBIT)?, algorithm, 1, BYTES)?;
    let ours = along_line(site, 1)?;
    Ok(Round {
        values: ours.values.iter().map(|time| megabits(BYTES as u64, *time)).collect(),
        reference: vec![megabits(BYTES as u64, tcp.as_secs_f64())],
        notes: ours.notes,
    })
}

/// The time over a line of links, against the time over one.
pub(super) fn line(site: &Site, links: u8) -> Outcome<Round> {
    Ok(Round { reference: along_line(site, 1)?.values, ..along_line(site, links)? })
}

/// The goodput of a running TCP flow during our transfer, against its goodput just before.
pub(super) fn share(site: &Site, bottleneck: Bottleneck, algorithm: &str) -> Outcome<Round> {
    let testbed = Testbed::star(2, Path::CLEAN)?;
    match bottleneck {
        Bottleneck::Router => testbed.shape_downlink(2, QUEUE_20_MBIT)?,
        Bottleneck::Sender => testbed.shape_uplink(1, QUEUE_20_MBIT)?,
    }
    let mut nodes = Nodes::start(site, &testbed, Kind::Full, "")?;
    let flow = TcpFlow::start(&testbed, algorithm)?;
    let sample = || (flow.received(), clock::monotonic());
    let rate_since = |(bytes, at)| {
        let now = sample();
        megabits(now.0 - bytes, now.1.since(at).as_secs_f64())
    };
    site.sleep(TCP_WARM_UP)?;
    let before = sample();
    site.sleep(TCP_ALONE)?;
    let reference = vec![rate_since(before)];

    let start = nodes.send_file(BYTES)?;
    let before = sample();
    let Some(time) = seconds(start, nodes.wait_for([2], 1)?) else { return Ok(Round::default()) };
    let values = vec![rate_since(before)];
    Ok(Round { values, reference, notes: vec![("gossip's Mbit/s", megabits(BYTES as u64, time))] })
}

/// The latencies of short messages that follow the large one along a line.
pub(super) fn short(site: &Site, links: u8) -> Outcome<Round> {
    let testbed = Testbed::line(links, LINK_20_MBIT)?;
    let mut nodes = Nodes::start(site, &testbed, Kind::Line, "")?;
    nodes.send_file(BYTES)?;
    // A message's own timestamp would hide any wait for the send window.
    let mut submitted = BTreeMap::new();
    for _ in 0..SHORT_COUNT {
        let now = clock::now().wall;
        submitted.insert(nodes.send_short()?, now);
        site.sleep(SHORT_INTERVAL)?;
    }
    if nodes.wait_for([links + 1], SHORT_COUNT + 1)?.is_none() {
        return Ok(Round::default());
    }
    let messages = nodes.messages(links + 1, None)?;
    let latencies =
        messages.iter().filter_map(|it| seconds(*submitted.get(&it.id)?, Some(it.received_at)));
    let values: Vec<f64> = latencies.map(|latency| latency * 1e3).collect();
    let notes = values.iter().map(|latency| ("slowest", *latency)).collect();
    Ok(Round { values, notes, ..Round::default() })
}

fn along_line(site: &Site, links: u8) -> Outcome<Round> {
    let testbed = Testbed::line(links, LINK_20_MBIT)?;
    send_to_all(&mut Nodes::start(site, &testbed, Kind::Line, "")?)
}

/// The time until every host has the message. Fails if a host's copy differs.
fn send_to_all(nodes: &mut Nodes<'_>) -> Outcome<Round> {
    let before = nodes.processor_time();
    let start = nodes.send_file(BYTES)?;
    let time = seconds(start, nodes.wait_for(nodes.hosts().skip(1), 1)?);
    let processor_time = (nodes.processor_time() - before) / nodes.hosts().len() as f64;
    let mut notes =
        vec![("CPU ms per node", processor_time * 1e3), ("declared dead", nodes.deaths()? as f64)];
    notes.extend(nodes.chunk_notes()?);
    if time.is_some() {
        nodes.hosts().try_for_each(|host| nodes.verify_file(host))?;
    }
    Ok(Round { values: Vec::from_iter(time), notes, ..Round::default() })
}

fn megabits(bytes: u64, seconds: f64) -> f64 {
    bytes as f64 * 8.0 / 1e6 / seconds
}
