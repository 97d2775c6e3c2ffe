//! Tests of rejoining, for nodes that lost all neighbours, moved, or were wrongly declared dead.
//!
//! A peer is *cut* if other nodes still hear from it, but the link to it is broken.

use std::time::Duration;

use crate::datagram::frame::Frame;
use crate::testing::network::{TestNetwork, addr};
use crate::*;

const SECOND: Duration = Duration::from_secs(1);

/// The state of a peer, as `node` sees it.
fn state(network: &mut TestNetwork, node: u32, peer_number: u32) -> PeerState {
    network.node(node).peers().iter().find(|peer| peer.node.0 == peer_number).unwrap().state
}

/// The nodes start without a peer sample, and must learn of others while they run. Two adjacent
/// pairs then die, which splits the ring, and a message must still reach all survivors.
#[test]
fn empty_sample_still_heals_overlay() {
    let ring: Vec<(u32, u32)> = (1..=8).map(|node| (node, node % 8 + 1)).collect();
    for seed in 1..=10 {
        let mut network = TestNetwork::with(8, &ring, |config| config.seed += seed * 100);
        network.run(SECOND * 60);
        for node in [2, 3, 6, 7] {
            network.kill(node);
        }
        network.run(SECOND * 10);
        network.send(1, "banana");
        network.run(SECOND / 10);
        assert_eq!([1, 4, 5, 8].map(|node| network.stored_count(node)), [1; 4], "seed {seed}");
    }
}

/// What happens to indirect probes, in which a node asks another to probe a peer for it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IndirectProbes {
    Delivered,
    Dropped,
}

/// A complete graph in which nodes 1 and 2 cannot hear each other.
fn with_cut_link(nodes: u32, indirect_probes: IndirectProbes) -> TestNetwork {
    let links: Vec<(u32, u32)> =
        (1..nodes).flat_map(|a| (a + 1..=nodes).map(move |b| (a, b))).collect();
    let mut network = TestNetwork::with_links(nodes, &links);
    network.run(SECOND * 5);
    network.filter = Box::new(move |from, to, frames| {
        let is_indirect = frames.iter().any(|frame| matches!(frame, Frame::ProbeFor { .. }));
        !matches!((from, to), (1, 2) | (2, 1))
            && (indirect_probes == IndirectProbes::Delivered || !is_indirect)
    });
    network
}

/// Without indirect probes, nodes 1 and 2 declare each other dead. Once those probes get through,
/// each learns that the other is alive.
#[test]
fn dead_peer_becomes_cut_when_others_hear_it() {
    let mut network = with_cut_link(4, IndirectProbes::Dropped);
    network.run(SECOND * 10);
    assert_eq!([(1, 2), (2, 1)].map(|(a, b)| state(&mut network, a, b)), [PeerState::Dead; 2]);
    network.filter = Box::new(|from, to, _| !matches!((from, to), (1, 2) | (2, 1)));
    network.run(SECOND * 15);
    assert_eq!([(1, 2), (2, 1)].map(|(a, b)| state(&mut network, a, b)), [PeerState::Cut; 2]);
    // The state is stable.
    network.events.clear();
    network.run(SECOND * 600);
    assert_eq!(network.count_events(|_, event| !matches!(event, Event::LimitHit { .. })), 0);
}

#[test]
fn cut_peer_is_eventually_declared_dead() {
    let mut network = with_cut_link(4, IndirectProbes::Delivered);
    network.run(SECOND * 300);
    assert_eq!(state(&mut network, 1, 2), PeerState::Cut);
    network.kill(2);
    network.run(SECOND * 120);
    assert_eq!([1, 3, 4].map(|node| state(&mut network, node, 2)), [PeerState::Dead; 3]);
}

#[test]
fn neighbours_reconnect_after_both_move() {
    let mut network = TestNetwork::ring(6);
    network.run(SECOND * 5);
    for node in [1, 2] {
        network.addresses[node - 1] = ([127, 0, 0, 2], network.addresses[node - 1].port()).into();
    }
    network.run(SECOND * 10);
    for node in 1..=6u32 {
        let (previous, next) = ((node + 4) % 6 + 1, node % 6 + 1);
        let mut ring = vec![previous, next];
        ring.sort_unstable();
        assert_eq!(network.neighbours(node), ring, "node {node}");
    }
}

/// Half an hour after node 7 died, the nodes that were not its neighbours must still try to contact
/// it, but at most twice a minute.
#[test]
#[ignore = "slow"]
fn lost_node_is_retried_rarely() {
    let sample = |config: &mut Config| {
        config.sample = (1..=12).map(addr).filter(|peer| peer.node != config.node).collect();
    };
    let ring: Vec<(u32, u32)> = (1..=12).map(|node| (node, node % 12 + 1)).collect();
    let mut network = TestNetwork::with(12, &ring, sample);
    network.run(SECOND * 10);
    network.kill(7);
    network.run(SECOND * 1_800);
    network.sent.clear();
    network.run(SECOND * 1_200);
    for node in [1, 2, 3, 4, 5, 9, 10, 11, 12] {
        let asked = network.sent.iter().filter(|(from, to, _)| (*from, *to) == (node, 7)).count();
        assert!((1..=40).contains(&asked), "node {node} asked it {asked} times in twenty minutes");
    }
}

/// The link between nodes 1 and 2 and one other link break for a minute. Afterwards, the links that
/// replaced them must be dropped, so that exactly the original ring remains.
#[test]
#[ignore = "slow"]
fn ring_is_restored_after_links_recover() {
    let ring: Vec<(u32, u32)> = (1..=12).map(|node| (node, node % 12 + 1)).collect();
    for (seed, broken) in (1..=8).flat_map(|seed| [(seed, (3, 4)), (seed, (2, 3)), (seed, (5, 6))])
    {
        let mut network = TestNetwork::with(12, &ring, |config| {
            config.seed += seed * 100;
            config.sample = (1..=12).map(addr).filter(|peer| peer.node != config.node).collect();
        });
        network.run(SECOND * 5);
        let is_broken = move |ends| ends == (1, 2) || ends == broken;
        network.filter = Box::new(move |from, to, _| !is_broken((from.min(to), from.max(to))));
        network.run(SECOND * 60);
        network.filter = Box::new(|_, _, _| true);
        network.run(SECOND * 60);
        for node in 1..=12u32 {
            let (previous, next) = ((node + 10) % 12 + 1, node % 12 + 1);
            let mut expected = vec![previous, next];
            expected.sort_unstable();
            assert_eq!(network.neighbours(node), expected, "node {node}, seed {seed}, {broken:?}");
        }
    }
}
