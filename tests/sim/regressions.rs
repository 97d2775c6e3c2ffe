//! Bugs that random scenarios found, each reduced to the nodes and faults that it needs.
//!
//! Those that need an exact sequence of frames are in `tests/wire/format/regressions.rs`.

use std::time::Duration;

use gossip_protocol::{Limits, NodeOptions, PeerState};
use gossip_sim::simulator::{Action, Application, Hosts, Life, Options, Shaper, Simulation};
use gossip_sim::topology::Kind;

use super::cluster::settled_cluster;
use super::harness::{
    RING, SimulationExt, await_delivery, cut, graph, is_a_ring, loss, millis, secs, started,
    started_with,
};

mod late_follower;
mod new_neighbour;
mod seeds;

/// How many copies of a message a node may send on each link.
const RELAYS: u8 = 1;
const LONG_RTT: Duration = millis(2_200);

/// Nodes that have just been started separately, so that each pair needs a handshake.
fn without_sessions(kind: Kind, nodes: u32, rtt: Duration) -> Simulation {
    let options = Options { latency: rtt / 2, ..Options::new(&graph(kind, nodes, 1), 1) };
    let mut simulation = Simulation::waiting(options);
    (1..=nodes).for_each(|node| simulation.act(&Action::Run { node, number: node }));
    simulation
}

/// No leave is acknowledged, so some nodes are still leaving when their next shuffle would be due.
/// The simulator fails if that timer keeps firing.
#[test]
fn leaving_node_has_no_shuffle_timer() {
    let mut simulation = started(RING, 128, 1);
    simulation.run_for(secs(12)).unwrap();
    simulation.set_faults(loss(1.0));
    (1..=128).for_each(|node| simulation.leave(node));
    simulation.run_for(secs(5)).unwrap();
    assert!((1..=128).all(|node| simulation.life(node) == Life::Left));
}

/// Node 5 is cut off until its peer sample has drained, and the nodes near it crash meanwhile.
#[test]
fn isolated_node_rejoins_after_its_sample_has_drained() {
    for seed in 1..=3 {
        let mut simulation = started(RING, 10, seed);
        simulation.act(&Action::Partition(vec![(5, 5)]));
        [3, 4, 6, 7].into_iter().for_each(|node| simulation.crash(node));
        simulation.run_for(secs(200)).unwrap();
        simulation.act(&Action::Heal);
        simulation.run_for(secs(30)).unwrap();
        assert_eq!(simulation.disconnected_node(), None, "seed {seed}");
    }
}

/// Three survivors always want more links, and must not pass dead candidates back and forth.
#[test]
#[ignore = "slow"]
fn survivors_stop_requesting_links_to_dead_nodes() {
    for rng_seed in 1..=3 {
        let mut simulation = settled_cluster(16, &[1], rng_seed);
        (4..=16).for_each(|node| simulation.crash(node));
        simulation.run_for(secs(90)).unwrap();
        let has_request = |s: &Simulation| {
            let mut links = (1..=3).flat_map(|node| s.node(node).unwrap().links());
            links.any(|(_, state)| state == PeerState::Joining)
        };
        let requested_after = simulation.run_until(secs(60), millis(100), has_request).unwrap();
        assert_eq!(requested_after, None, "seed {rng_seed}");
    }
}

/// A link request has to outlast the handshake and its own round trip.
#[test]
fn ring_closes_on_long_paths() {
    let mut simulation = without_sessions(RING, 8, LONG_RTT);
    simulation.run_for(secs(20)).unwrap();
    assert!(is_a_ring(&simulation));
    simulation.crash(4);
    simulation.run_for(secs(30)).unwrap();
    assert!(simulation.linked(3, 5) && simulation.linked(5, 3));
}

#[test]
fn first_copy_outlasts_a_slow_handshake() {
    let mut simulation = without_sessions(Kind::Line, 2, LONG_RTT);
    let id = simulation.send(1, "early", RELAYS).unwrap();
    let took = await_delivery(&mut simulation, &[id], LONG_RTT * 2);
    assert!(took > LONG_RTT, "the copy waits for the handshake");
    assert!(!simulation.node(2).unwrap().was_repaired(id));
}

/// The timestamps that precede node 1's probes are queued until the outage ends. Their echoes
/// measure the outage, and the gap timeout is at least eight RTTs.
#[test]
fn waiting_for_a_session_does_not_extend_the_gap_timeout() {
    for outage in [1_000, 1_500, 2_000, 2_500, 3_000].map(millis) {
        let mut simulation = without_sessions(Kind::Line, 2, millis(200));
        simulation.set_faults(loss(1.0));
        let id = simulation.send(1, "early", RELAYS).unwrap();
        simulation.run_for(outage).unwrap();
        simulation.set_faults(vec![]);
        let usual = NodeOptions::default().gap_timeout;
        let is_extended = |s: &Simulation| s.node(1).unwrap().gap_timeout() > usual;
        let extended_after = simulation.run_until(secs(5), millis(1), is_extended).unwrap();
        assert_eq!((extended_after, simulation.reached(id)), (None, 2), "{outage:?}");
    }
}

/// The origin crashes halfway, so node 2 has accepted a request that it cannot complete. Node 3
/// gains nothing by repeating it.
#[test]
fn stalled_download_backs_off() {
    let mut options = Options::new(&graph(Kind::Line, 3, 1), 1);
    (options.spreading.healing, options.traced) = (false, true);
    let mut hosts = Hosts::default();
    hosts.host.uplink = Some(Shaper::new(4_000_000, 25_000));
    let mut simulation = Simulation::on_hosts(options, hosts);
    (1..=3).for_each(|node| simulation.start(node));
    simulation.run_for(secs(3)).unwrap();
    simulation.send_bytes(1, &vec![0; 1 << 20], RELAYS).unwrap();
    simulation.run_for(millis(500)).unwrap();
    simulation.crash(1);
    simulation.run_for(secs(10)).unwrap();
    let before = simulation.host_traffic(3).uplink.packets;
    simulation.run_for(secs(10)).unwrap();
    let packets = simulation.host_traffic(3).uplink.packets - before;
    assert_eq!(simulation.node(3).unwrap().transport_status().incomplete_messages, 1);
    assert!(packets < 40, "{packets} packets in 10 s");
    let is_request = |line: &&String| line.contains("3 ➜ 2") && line.contains("Fetch {");
    let requests = simulation.into_trace().iter().filter(is_request).count();
    assert!((1..=3).contains(&requests), "{requests} requests in 20 s");
}

/// Node 1 is the last holder of a message, and is stopping when node 3 returns from a partition.
/// Until their new link is confirmed, node 3 is neither dead nor a neighbour. It must get the
/// message, or node 1 must report it if only one direction has recovered.
#[test]
fn handover_includes_a_returning_peer() {
    for is_one_way in [false, true] {
        let mut simulation = started_with(Kind::Full, 3, 1, |it| it.latency = millis(50));
        let mut application = Application::default();
        application.hand_over_timeout = secs(10);
        simulation.set_application(1, application);
        simulation.act(&Action::Partition(vec![(3, 3)]));
        simulation.run_for(secs(10)).unwrap();
        let id = simulation.send(2, "during the partition", RELAYS).unwrap();
        for node in [2, 1] {
            simulation.run_for(secs(1)).unwrap();
            simulation.leave(node);
        }
        simulation.act(&Action::Heal);
        if is_one_way {
            simulation.set_faults(vec![cut(&[(1, 1)], &[(3, 3)])]);
        }
        simulation.run_for(secs(15)).unwrap();
        assert_eq!(simulation.life(1), Life::Left);
        let is_reported = simulation.last_known_node(1).unwrap().unshared().any(|it| it == id);
        assert_eq!((simulation.node(3).unwrap().holds(id), is_reported), (!is_one_way, is_one_way));
    }
}

/// Node 3 never starts. With a timer of its own, each message would cost a probe every second.
#[test]
fn absent_neighbour_is_not_probed_for_each_message() {
    let mut simulation = Simulation::waiting(Options::new(&graph(Kind::Full, 3, 1), 1));
    (1..=2).for_each(|node| simulation.start(node));
    for _ in 0..100 {
        simulation.send(1, "unacknowledged", RELAYS).unwrap();
        simulation.run_for(millis(10)).unwrap();
    }
    let before = simulation.counters().haves_sent;
    simulation.run_for(secs(5)).unwrap();
    let probes = simulation.counters().haves_sent - before;
    assert!(probes <= 20, "{probes} probes in 5 s");
}

/// With one contact, a node would forget which peer has left, and ask it for a link for ever.
#[test]
fn too_few_contacts_are_rejected() {
    let is_valid = |contacts_max| Limits { contacts_max, ..Limits::default() }.validate().is_ok();
    assert_eq!([1, 7, 8].map(is_valid), [false, false, true]);
}
