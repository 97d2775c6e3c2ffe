//! Large messages reach every host, and each host downloads a payload only about once.
//!
//! A large payload travels in chunks, which a node fetches from a peer, its *source*. `FAST` is a
//! link of 100 Mbit/s, and `SLOW` one of 256 kbit/s. `Shaper::new` takes a link's rate in bits per
//! second and the size of its queue in bytes.

use gossip_sim::simulator::{Shaper, Simulation};
use gossip_sim::topology::Kind;

use super::{
    FAST, MIB, SLOW, Setup, assert_within, delivered, send, time_to_all, time_until, transport,
};
use crate::harness::{millis, secs};

const RANDOM_4: Kind = Kind::Random { degree: Some(4) };

/// Sends 4 MiB to 16 hosts on paths that drop IP fragments. Returns the largest number of bytes
/// that any host received, as a multiple of the payload size.
fn spread_4_mib(loss_rate: f64, within_secs: u64) -> f64 {
    let mut setup = Setup::new(RANDOM_4, 16, millis(2)).uplinks(FAST).loss(loss_rate);
    (setup.hosts.mtu, setup.hosts.drop_fragments) = (1_280, true);
    let mut simulation = setup.start();
    let id = send(&mut simulation, 1, 4 * MIB);
    let took = time_to_all(&mut simulation, id, secs(within_secs));
    // Duplicates that are still on their way count too.
    simulation.run_for(secs(2)).unwrap();
    let received = (1..=16).map(|node| simulation.host_traffic(node).downlink.bytes);
    let max_ratio = received.max().unwrap() as f64 / (4 * MIB) as f64;
    println!(
        "loss {loss_rate}: {took:?}, and a host received at most {max_ratio:.2} × the payload"
    );
    assert_within(took, secs(within_secs));
    simulation.check_paths().unwrap();
    assert!((1..=16).all(|node| transport(&simulation, node).reassembly_bytes == 0));
    max_ratio
}

#[test]
#[ignore = "slow"]
fn hosts_receive_payload_about_once() {
    assert!(spread_4_mib(0.0, 5) <= 1.3);
}

#[test]
#[ignore = "slow"]
fn transfer_survives_5_percent_loss() {
    spread_4_mib(0.05, 30);
}

#[test]
#[ignore = "slow"]
fn transfer_survives_20_percent_loss() {
    spread_4_mib(0.2, 120);
}

#[test]
fn payloads_near_datagram_size_arrive() {
    let mut setup = Setup::line(4, millis(2));
    (setup.hosts.mtu, setup.hosts.drop_fragments) = (1_280, true);
    let mut simulation = setup.start();
    // The path recorded in a copy grows with each hop, so the copy may outgrow a datagram on its
    // way.
    for bytes in (1_000..=1_210).chain([2_047, 2_048, 2_049, 60_000, 60_001]) {
        let id = send(&mut simulation, 1, bytes);
        assert!(time_to_all(&mut simulation, id, secs(1)).is_some(), "{bytes} bytes");
    }
}

#[test]
#[ignore = "slow"]
fn every_strategy_delivers_large_messages() {
    let strategies = ["flood", "push:fanout=2", "mongering", "push-pull", "tree", "mesh"];
    let with_repair = strategies.map(|strategy| (strategy, true));
    for (strategy, repair) in with_repair.into_iter().chain([("flood", false)]) {
        for loss_rate in if repair { &[0.0, 0.05][..] } else { &[0.0] } {
            let mut setup = Setup::new(RANDOM_4, 10, millis(10)).uplinks(FAST).loss(*loss_rate);
            setup.options.spreading.strategy = strategy.parse().unwrap();
            setup.options.spreading.repair = repair;
            let mut simulation = setup.start();
            for node in [1, 4, 7] {
                simulation.feed_bytes(node, 2, 70_000);
            }
            let all = |s: &Simulation| (1..=10).all(|node| delivered(s, node) == 6);
            let took = time_until(&mut simulation, secs(60), all);
            let chunks = (1..=10).map(|node| transport(&simulation, node).counters);
            let received: u64 = chunks.map(|counters| counters.chunk_bytes_received).sum();
            // Nine nodes receive each of the six messages.
            let cost = received as f64 / (9.0 * 6.0 * 70_000.0);
            println!(
                "{strategy}, repair {repair}, loss {loss_rate}: {took:?}, {cost:.2} × in chunks"
            );
            assert_within(took, secs(15));
            assert!(cost <= 1.3);
            simulation.check_paths().unwrap();
        }
    }
}

/// Nodes 1 and 2 have the message, and node 3 has half of it when its source crashes. Node 3 must
/// fetch only the remainder from the other node.
#[test]
fn transfer_resumes_after_source_crash() {
    let narrow = Shaper::new(4_000_000, 25_000);
    let mut simulation = Setup::new(Kind::Full, 3, millis(10)).behind(3, narrow).start();
    let id = send(&mut simulation, 1, MIB);
    let received = |s: &Simulation| transport(s, 3).counters.chunk_bytes_received as usize;
    let halfway = |s: &Simulation| s.latency(id, 2).is_some() && received(s) > MIB / 2;
    assert!(time_until(&mut simulation, secs(5), halfway).is_some());
    assert_eq!(simulation.latency(id, 3), None);
    let in_flight = |node| {
        let mut links = transport(&simulation, node).links.into_iter();
        links.find(|link| link.node.0 == 3).map_or(0, |link| link.in_flight_bytes)
    };
    let source = [1, 2].into_iter().max_by_key(|node| in_flight(*node)).unwrap();
    simulation.crash(source);
    let took = time_to_all(&mut simulation, id, secs(60));
    let cost = received(&simulation) as f64 / MIB as f64;
    println!("complete {took:?} after the crash, for {cost:.2} × the payload");
    assert_within(took, secs(6));
    assert!(cost <= 1.1, "the chunks from the first source are kept");
}

/// The origin crashes before any other node has the whole message, so no transfer can complete.
#[test]
fn abandoned_transfer_frees_its_memory() {
    let link = Shaper::new(4_000_000, 25_000);
    let mut simulation = Setup::new(Kind::Full, 4, millis(10)).uplinks(link).start();
    let id = send(&mut simulation, 1, MIB);
    simulation.run_for(millis(500)).unwrap();
    assert_eq!(transport(&simulation, 2).incomplete_messages, 1);
    simulation.crash(1);
    let is_free = |s: &Simulation| (2..=4).all(|node| transport(s, node).reassembly_bytes == 0);
    let took = simulation.run_until(secs(300), millis(100), is_free).unwrap();
    println!("abandoned after {took:?}");
    assert_within(took, secs(120));
    assert_eq!(simulation.reached(id), 0);
}

#[test]
fn fetch_switches_away_from_slow_source() {
    // Node 4 hears of the message from the slow node 2 first, because node 3 is further away.
    let mut setup = Setup::new(Kind::Circular, 4, millis(2)).uplinks(FAST).behind(2, SLOW);
    setup.options.neighbours = vec![vec![2, 3], vec![1, 4], vec![1, 4], vec![2, 3]];
    setup.options.spreading.healing = false;
    let mut far = setup.hosts.host;
    far.delay = millis(20);
    setup.hosts.exceptions.insert(3, far);
    let mut simulation = setup.start();
    let id = send(&mut simulation, 1, MIB);
    time_to_all(&mut simulation, id, secs(120));
    let [slow, far, healthy] = [2, 3, 4].map(|node| simulation.latency(id, node));
    println!("the slow host {slow:?}, the far one {far:?}, the one behind both {healthy:?}");
    assert_within(healthy, secs(4));
    // The payload alone takes 33 s.
    assert_within(slow, secs(50));
}

#[test]
fn slow_origin_uploads_only_to_neighbours() {
    let (nodes, bytes) = (24, MIB / 2);
    let mut simulation = Setup::new(Kind::Circular, nodes, millis(2)).behind(1, SLOW).start();
    let id = send(&mut simulation, 1, bytes);
    let took = simulation.run_until(secs(120), millis(100), |s| s.reached(id) == nodes as usize);
    let uploaded = transport(&simulation, 1).counters.chunk_bytes_sent as f64 / bytes as f64;
    println!("{took:?}, and the origin sent {uploaded:.2} × the payload");
    // Uploading one copy to each of its two neighbours takes the origin 33 s. In that time, most
    // other nodes meet the origin in a shuffle (an exchange of peer samples with a random node),
    // and could try to fetch from it.
    assert_within(took.unwrap(), secs(45));
    assert!(uploaded <= 2.3);
}

/// 24 nodes send 48 large messages at once, and each node retains only 16. Flow control must slow
/// the senders enough that every node gets all 48.
#[test]
#[ignore = "slow"]
fn concurrent_senders_respect_retention() {
    let (nodes, bytes) = (24, 128 << 10);
    let mut setup = Setup::line(nodes, millis(1)).uplinks(Shaper::new(20_000_000, 250_000));
    std::sync::Arc::make_mut(&mut setup.options.limits).retained_bytes_max = 16 * bytes;
    let mut simulation = setup.start();
    for node in 1..=nodes {
        simulation.feed_bytes(node, 2, bytes);
        simulation.run_for(millis(2)).unwrap();
    }
    let has_all = |s: &Simulation| (1..=nodes).all(|node| delivered(s, node) == 48);
    let took = simulation.run_until(secs(120), millis(50), has_all).unwrap();
    let evicted = simulation.counters().limit_in_flight_evicted;
    println!("{took:?}, {evicted} evicted in flight");
    assert_within(took, secs(120));
}
