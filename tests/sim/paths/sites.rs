//! A stream between distant sites arrives in one trip, also if the delay varies.

use std::ops::Range;

use gossip_protocol::Effect;
use gossip_sim::simulator::{Checks, Regions};

use super::*;
use crate::harness::on_all_links;

const RTT: Duration = millis(80);
const VARIATION: Duration = millis(20);
/// The strategy, the size of a message, and the messages per second.
type Stream = (&'static str, usize, u32);
const STREAMS: [Stream; 4] = [
    ("flood", 1_000, 400),
    ("flood", 2_000, 100),
    ("flood", 8_000, 50),
    ("tree:roots=separate", 8_000, 50),
];

#[derive(Clone, Copy, Debug)]
enum Delay {
    Jitter,
    Wander,
    Reordering,
}

/// Returns the p90 of the latencies in these `seconds` of a stream that takes under 4 % of its path.
fn p90(seed: u64, delay: Delay, (strategy, bytes, rate): Stream, seconds: Range<u32>) -> Duration {
    let mut setup = Setup::seeded(Kind::Line, 2, RTT, seed).uplinks(FAST);
    setup.options.spreading.strategy = strategy.parse().unwrap();
    setup.options.checks = Checks::Deliveries;
    let mut simulation = setup.start();
    match delay {
        Delay::Jitter => simulation.set_hosts(|hosts| hosts.host.jitter = VARIATION),
        Delay::Wander => simulation.set_hosts(|hosts| hosts.host.wander = VARIATION),
        Delay::Reordering => {
            simulation.set_faults(on_all_links(Effect { jitter: VARIATION, ..Effect::default() }));
        }
    }
    let ids = Vec::from_iter((0..seconds.end * rate).map(|_| {
        simulation.run_for(secs(1) / rate).unwrap();
        send(&mut simulation, 1, bytes)
    }));
    time_until(&mut simulation, secs(60), |now| delivered(now, 2) == ids.len() as u64).unwrap();
    let measured = ids[(seconds.start * rate) as usize..].iter();
    let mut latencies = Vec::from_iter(measured.map(|id| simulation.latency(*id, 2).unwrap()));
    latencies.sort_unstable();
    latencies[latencies.len() * 9 / 10]
}

fn assert_one_trip(seeds: Range<u64>, seconds: Range<u32>) {
    let mut slowest = None;
    for delay in [Delay::Jitter, Delay::Wander, Delay::Reordering] {
        for stream in STREAMS {
            let all =
                Vec::from_iter(seeds.clone().map(|seed| p90(seed, delay, stream, seconds.clone())));
            println!("{delay:?}, {stream:?}: {all:.0?}");
            slowest = slowest.max(all.into_iter().max());
        }
    }
    assert_within(slowest, RTT / 2 + VARIATION * 2);
}

#[test]
fn varying_delay_builds_no_backlog() {
    assert_one_trip(1..2, 3..6);
}

#[test]
#[ignore = "slow"]
fn varying_delay_builds_no_backlog_on_many_seeds() {
    assert_one_trip(1..6, 2..20);
}

/// The relay announces the message, so its link takes three trips.
#[test]
fn only_the_origin_pushes_a_medium_message() {
    let mut simulation = Setup::line(3, RTT).start();
    let [_, id] = [(); 2].map(|()| {
        let id = send(&mut simulation, 1, 3_000);
        simulation.run_for(secs(1)).unwrap();
        id
    });
    let trips = [2, 3].map(|node| simulation.latency(id, node).unwrap().as_millis() / 40);
    assert_eq!(trips, [1, 4]);
}

/// Announcements of the origin's other neighbours race with its pushes.
#[test]
fn pushed_payload_reaches_each_node_once() {
    for uplink in [FAST, Shaper::access_link(20_000_000)] {
        let mut simulation = Setup::new(Kind::Full, 5, LAN).uplinks(uplink).start();
        for _ in 0..200 {
            send(&mut simulation, 1, 8_000);
            simulation.run_for(millis(20)).unwrap();
        }
        let took = time_until(&mut simulation, secs(30), |now| {
            (2..=5).all(|node| delivered(now, node) == 200)
        });
        let cost = bytes_sent(&simulation) as f64 / f64::from(200 * 8_000 * 4);
        println!("{uplink:?}: {took:?}, {cost:.2} bytes per byte");
        assert!(took.is_some() && cost < 1.35);
    }
}

/// Pushing all to each of four neighbours would take four times the payload.
#[test]
fn neighbours_with_a_backlog_fetch_from_each_other() {
    let mut simulation =
        Setup::new(Kind::Full, 5, LAN).behind(1, Shaper::access_link(4_000_000)).start();
    simulation.feed_bytes(1, 300, 8_000);
    let has_all = |now: &Simulation| (2..=5).all(|node| delivered(now, node) == 300);
    time_until(&mut simulation, secs(60), has_all).unwrap();
    let copies = simulation.host_traffic(1).uplink.bytes as f64 / f64::from(300 * 8_000);
    assert!(copies < 4.0, "{copies}");
}

/// Starts four nodes that are all linked, of which the last `far` are at another site.
fn four_linked(far: usize) -> Simulation {
    at_two_sites(Setup::new(Kind::Full, 4, LAN), far)
}

/// Like [`four_linked`], but node 4 is no neighbour of node 1, so that a fast stream is relayed too.
fn last_behind_relays(far: usize) -> Simulation {
    let mut setup = Setup::new(Kind::Full, 4, LAN);
    setup.options.neighbours[0].retain(|node| *node != 4);
    setup.options.neighbours[3].retain(|node| *node != 1);
    at_two_sites(setup, far)
}

fn at_two_sites(Setup { mut options, hosts }: Setup, far: usize) -> Simulation {
    options.spreading.healing = false;
    options.checks = Checks::Deliveries;
    let mut simulation = Simulation::on_hosts(options, hosts);
    let latencies = vec![vec![LAN / 2, RTT / 2], vec![RTT / 2, LAN / 2]];
    let sites = Vec::from_iter((0..4).map(|index| usize::from(index + far >= 4)));
    simulation.set_regions(Some(Regions::new(latencies, sites)));
    (1..=4).for_each(|node| simulation.start(node));
    simulation.run_for(secs(5)).unwrap();
    simulation
}

/// Sends a stream of medium messages from node 1. Returns for how many of them node 2 sent fewer
/// bytes per copy than the hash in a manifest has.
fn relayed_without_manifests(mut simulation: Simulation) -> usize {
    const HASH_BYTES: u64 = 32;

    simulation.feed_bytes(1, 500, 1_500);
    let has_all = |now: &Simulation| (2..=4).all(|node| delivered(now, node) == 500);
    time_until(&mut simulation, secs(5), has_all).expect("all messages arrive");
    simulation.run_for(secs(1)).unwrap();

    let relay = simulation.node(2).unwrap();
    let messages = (1..=500).map(|sequence| relay.message(MessageId::new(1, 1, sequence)).unwrap());
    messages.filter(|info| info.bytes_sent < HASH_BYTES * u64::from(info.copies_sent)).count()
}

/// A simulated node flushes after each datagram, so copies queue only while the window is closed.
#[test]
fn relay_announces_a_stream_in_bare_runs_only_within_one_site() {
    let [one_site, two_sites] =
        [0, 2].map(|far| relayed_without_manifests(last_behind_relays(far)));
    println!("{one_site} messages in one site, {two_sites} in two");
    assert!(one_site >= 20 && two_sites == 0);
}

/// A bare copy would need a repair request before the fetch. The p90 includes the slow start.
#[test]
fn bursts_of_medium_messages_keep_their_latency_between_sites() {
    let mut simulation = four_linked(2);
    let mut ids = Vec::new();
    for _ in 0..4 {
        ids.extend((0..100).map(|_| send(&mut simulation, 1, 1_500)));
        simulation.run_for(millis(200)).unwrap();
    }
    simulation.run_for(secs(1)).unwrap();

    let latencies = |id: &MessageId| [2, 3, 4].map(|node| simulation.latency(*id, node).unwrap());
    let mut latencies = Vec::from_iter(ids.iter().flat_map(latencies));
    latencies.sort_unstable();
    let [median, p90] = [5, 9].map(|tenths| latencies[latencies.len() * tenths / 10]);
    println!("median {median:.0?}, p90 {p90:.0?}");
    assert!(median < RTT && p90 < RTT * 9 / 2);
    assert_eq!(simulation.counters().repairs_sent, 0);
}
