//! Failure detection: crashed nodes are detected quickly, and live ones are never declared dead.
//!
//! A silent peer is first *suspected*. An *indirect probe* then asks other nodes to reach it. If
//! they can, only the link is marked as `Cut`; otherwise the peer is `Dead`.
//!
//! A node's *send window* limits its unacknowledged messages to `in_flight_max`. `feed(node,
//! count)` queues messages that the node sends as fast as that window allows.

use std::sync::Arc;

use gossip_protocol::PeerState;
use gossip_sim::simulator::{Action, Simulation};

use super::harness::{
    RANDOM_3, RING, SimulationExt, await_delivery, cut, graph, is_a_ring, loss, millis, partition,
    secs, started, started_with,
};

/// How many copies of a message a node may send on each link.
const RELAYS: u8 = 1;

#[test]
fn crash_is_detected_within_five_seconds() {
    for seed in 1..=5 {
        let mut simulation = started(RANDOM_3, 32, seed);
        let neighbours = simulation.neighbours(7);
        simulation.crash(7);
        let noticed =
            |s: &Simulation| neighbours.iter().all(|n| peer_state(s, *n, 7) == PeerState::Dead);
        let took = simulation.run_until(secs(5), millis(50), noticed).unwrap();
        assert!(took.is_some(), "seed {seed}: not noticed within 5 s");
    }
}

/// The state that `node` reports for `peer`.
fn peer_state(simulation: &Simulation, node: u32, peer: u32) -> PeerState {
    let peers = simulation.node(node).unwrap().status().peers;
    peers.iter().find(|info| info.node.0 == peer).map_or(PeerState::Removed, |info| info.state)
}

#[test]
#[ignore = "slow"]
fn loss_causes_no_false_deaths() {
    let mut simulation = started(RANDOM_3, 32, 4);
    simulation.set_faults(loss(0.2));
    simulation.run_for(secs(3_600)).unwrap();
    let counters = simulation.counters();
    assert_eq!(counters.peers_dead, 0, "{} were suspected", counters.peers_suspected);
}

#[test]
#[ignore = "slow"]
fn staggered_start_causes_no_false_deaths() {
    let options = gossip_sim::simulator::Options::new(&graph(RANDOM_3, 300, 1), 1);
    let mut simulation = Simulation::waiting(options);
    for node in 1..=300 {
        simulation.start(node);
        simulation.run_for(millis(30)).unwrap();
    }
    simulation.run_for(secs(5)).unwrap();
    assert_eq!(simulation.convergence_problem(), None);
    assert_eq!(simulation.counters().peers_dead, 0);
}

#[test]
fn paused_node_recovers_and_catches_up() {
    for (kind, seed) in [(RING, 1), (RANDOM_3, 1)] {
        let mut simulation = started(kind, 16, seed);
        simulation.pause(5);
        simulation.run_for(secs(10)).unwrap();
        let missed = simulation.send(9, "while it slept", RELAYS).unwrap();
        simulation.run_for(secs(20)).unwrap();
        let dead_before = simulation.node(5).unwrap().status().counters.peers_dead;
        simulation.resume(5);
        await_delivery(&mut simulation, &[missed], secs(5));
        simulation.run_for(secs(20)).unwrap();
        assert_eq!(simulation.convergence_problem(), None);
        let dead = simulation.node(5).unwrap().status().counters.peers_dead;
        assert_eq!(dead, dead_before, "its own pause must not make it declare peers dead");
        assert!(kind != RING || is_a_ring(&simulation));
    }
}

/// For 10 s, tries to send a message from each of `nodes` every 10 ms. Returns how many each node
/// accepted. A node accepts a message only while its send window is open.
fn count_accepted(simulation: &mut Simulation, nodes: &[u32]) -> Vec<usize> {
    let mut accepted = vec![0; nodes.len()];
    for _ in 0..1_000 {
        for (node, accepted) in nodes.iter().zip(&mut accepted) {
            if simulation.send_window(*node) > 0 {
                simulation.send(*node, "banana", RELAYS).unwrap();
                *accepted += 1;
            }
        }
        simulation.run_for(millis(10)).unwrap();
    }
    accepted
}

#[test]
#[ignore = "slow"]
fn broken_link_does_not_stall_senders() {
    for (seed, one_way) in [(1, false), (2, true)] {
        let mut simulation = started(RANDOM_3, 32, seed);
        let (end, other) = (1, simulation.neighbours(1)[0]);
        // A node that is not adjacent to `end`.
        let third = (2..=32).find(|node| *node != other && !simulation.linked(*node, end));
        let (from, to) = ([(end, end)], [(other, other)]);
        let faults = if one_way { vec![cut(&from, &to)] } else { partition(&from, &to) };
        simulation.set_faults(faults);
        let accepted = count_accepted(&mut simulation, &[end, other, third.unwrap()]);
        println!("seed {seed}, one way {one_way}: {accepted:?} accepted in ten seconds");
        // Each node made 1,000 attempts in 10 s, so this allows it to be blocked for under 3.5 s.
        assert!(accepted.iter().all(|accepted| *accepted > 650), "{accepted:?}");
        simulation.run_for(secs(20)).unwrap();
        assert_eq!(simulation.disconnected_node(), None);
        assert_eq!(
            [(end, other), (other, end)].map(|(a, b)| peer_state(&simulation, a, b)),
            [PeerState::Cut; 2]
        );
        let before = simulation.traffic().datagrams;
        simulation.run_for(secs(60)).unwrap();
        // 48 links, 60 seconds.
        let per_link = (simulation.traffic().datagrams - before) as f64 / (48.0 * 60.0);
        assert!(per_link <= 2.0, "{per_link:.2} idle datagrams per link and second");
        assert_eq!(simulation.counters().peers_dead, 0);
        simulation.set_faults(vec![]);
        let converged = simulation
            .run_until(secs(10), millis(100), |s| s.convergence_problem().is_none())
            .unwrap();
        assert!(converged.is_some(), "seed {seed}: {:?}", simulation.convergence_problem());
        assert!(simulation.linked(end, other) && simulation.linked(other, end));
    }
}

/// Node 1 sends 1,000 messages while one of its links is broken. If its store can retain them all,
/// it need not wait for that neighbour. If it retains only 400, it must wait.
#[test]
#[ignore = "slow"]
fn broken_link_blocks_sender_only_near_retention_limit() {
    for (one_way, retained) in [(false, 100_000), (true, 100_000), (false, 400), (true, 400)] {
        let mut simulation = started_with(RANDOM_3, 8, 1, |options| {
            let limits = Arc::make_mut(&mut options.limits);
            (limits.in_flight_max, limits.messages_max) = (16, retained);
        });
        let other = simulation.neighbours(1)[0];
        simulation.act(&Action::Break { from: 1, to: other });
        if !one_way {
            simulation.act(&Action::Break { from: other, to: 1 });
        }
        simulation.feed(1, 1_000);
        simulation.run_for(secs(10)).unwrap();
        let (accepted, blocked) = (simulation.sent(), simulation.longest_send_block());
        println!(
            "one way {one_way}, {retained} retained: {accepted} accepted, blocked for {blocked:?}"
        );
        assert_eq!(accepted, 1_000);
        if retained > 1_000 {
            assert!(blocked < millis(100), "{blocked:?}");
        } else {
            // The sender waits until the link is suspected and an indirect probe finds the
            // neighbour alive.
            assert!((millis(500)..secs(4)).contains(&blocked), "{blocked:?}");
        }
    }
}

/// A neighbour of node 1, or the link to it, fails. That may block node 1 for at most 2 s, because
/// a suspected neighbour no longer counts against the send window.
#[test]
#[ignore = "slow"]
fn fault_blocks_sender_only_until_suspicion() {
    for seed in 1..=20 {
        let (kind, latency) = ([RING, RANDOM_3][seed % 2], [1, 5, 20][seed % 3]);
        for fault in ["crash", "pause", "outbound", "inbound", "both ways"] {
            let mut simulation = started_with(kind, 8, seed as u64, |options| {
                options.latency = millis(latency);
                Arc::make_mut(&mut options.limits).in_flight_max = 16;
            });
            // Half of the faults occur under load, the others in an idle network.
            if seed > 10 {
                simulation.feed(1, 300);
                simulation.run_for(millis(20 * latency)).unwrap();
            }
            let other = simulation.neighbours(1)[0];
            let (sender, neighbour) = ([(1, 1)], [(other, other)]);
            match fault {
                "crash" => simulation.crash(other),
                "pause" => simulation.pause(other),
                "outbound" => simulation.set_faults(vec![cut(&sender, &neighbour)]),
                "inbound" => simulation.set_faults(vec![cut(&neighbour, &sender)]),
                _ => simulation.set_faults(partition(&sender, &neighbour)),
            }
            simulation.feed(1, 300);
            simulation.run_for(secs(6)).unwrap();
            let blocked = simulation.longest_send_block();
            assert!(blocked <= secs(2), "seed {seed}, {fault}: {blocked:?}");
            assert!(simulation.sent() >= 100, "seed {seed}, {fault}: {}", simulation.sent());
        }
    }
}
