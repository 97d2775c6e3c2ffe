//! Regression tests for races, forged frames and limits.
//!
//! The tests forge these frames: `Have` announces ids, `Ranges` is a *listing* of the ids that a
//! node knows, and `Beat` is a heartbeat, which requests a link if it is `asking`. A test pauses a
//! node by taking it out of `network.nodes`, where node 3 has index 2.

use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::Xoshiro256PlusPlus;

use crate::broadcast::store;
use crate::datagram::frame::{Frame, Heartbeat, Neighbours, Page, Ranges, Rumor, Summary};
use crate::datagram::path;
use crate::ids::set::{Checksum, IdRange};
use crate::testing::network::{TestNetwork, addr};
use crate::*;

const SECOND: Duration = Duration::from_secs(1);

/// Node 3 crashes, restarts and then leaves. Nodes 2 and 4 must close the ring after both
/// departures.
#[test]
fn ring_closes_when_restarted_node_leaves() {
    let mut network = TestNetwork::ring(6);
    network.run(SECOND * 5);
    network.kill(3);
    network.run(SECOND * 8);
    assert_eq!(network.neighbours(2), vec![1, 4]);
    network.start(3, 2, &[2, 4]);
    network.run(SECOND * 5);
    assert_eq!(network.neighbours(2), vec![1, 3]);
    let now = network.now();
    network.node(3).leave(now);
    network.run(SECOND / 10);
    network.kill(3);
    network.run(SECOND * 30);
    assert_eq!((network.neighbours(2), network.neighbours(4)), (vec![1, 4], vec![2, 5]));
}

#[test]
fn late_heartbeat_after_leave_is_ignored() {
    let mut network = TestNetwork::ring(6);
    network.run(SECOND * 5);
    let now = network.now();
    network.node(3).leave(now);
    network.run(SECOND / 10);
    network.kill(3);
    network.feed(
        2,
        3,
        &[Frame::Beat(Heartbeat { asking: false, version: 1, seen: 1, heard: None })],
    );
    network.run(SECOND);
    let state = network.node(2).peers().iter().find(|p| p.node.0 == 3).unwrap().state;
    assert_eq!(state, PeerState::Removed);
}

/// A node that was wrongly restarted with the same incarnation may receive its earlier messages.
#[test]
fn received_own_id_is_not_reused() {
    let mut network = TestNetwork::ring(3);
    network.run(SECOND);
    let rumor = Rumor {
        id: MessageId::new(1, 1, 1),
        sent_at: Wall(1),
        relays: 1,
        repaired: false,
        hops: 2,
        path: &[1, 2],
        payload: b"x",
        annotation: &[],
    };
    network.feed(1, 2, &[Frame::Rumor(rumor)]);
    assert_eq!(network.send(1, "banana"), MessageId::new(1, 1, 2));
    network.run(SECOND);
    assert_eq!([1, 2, 3].map(|node| network.stored_count(node)), [2, 2, 2]);
}

/// A peer announces 5,000 ids, which are all odd so that each takes a range. The node must remember
/// no more than `id_ranges_max` of them.
#[test]
fn offers_are_bounded() {
    let mut network = TestNetwork::with(2, &[(1, 2)], |config| {
        (config.limits_mut().id_ranges_max, config.limits_mut().messages_max) = (1000, 1000);
    });
    network.run(SECOND);
    for round in 0..5u64 {
        let ids: Vec<IdRange> = (0..1000u64)
            .map(|i| IdRange::one(MessageId::new(9, 1, 2 * (round * 1000 + i) + 1)))
            .collect();
        network.feed(1, 2, &[Frame::Have(ids)]);
    }
    let ranges =
        network.node(1).broadcast.recovery.repair.sources.get(&NodeId(2)).unwrap().offers.ranges();
    assert!(ranges <= 1000, "{ranges}");
}

#[test]
fn leaving_node_refuses_messages() {
    let mut network = TestNetwork::ring(3);
    network.run(SECOND);
    let now = network.now();
    network.node(1).leave(now);
    assert_eq!(network.node(1).send(now, b"x", 1), Err(Refused::Leaving));
}

#[test]
fn resumed_node_does_not_undo_rewiring() {
    let mut network = TestNetwork::ring(6);
    network.run(SECOND * 5);
    let paused = network.nodes[2].take();
    network.run(SECOND * 8);
    // Rewire to the ring 1-2-5-4-6-1, which omits the paused node 3.
    let now = network.now();
    for (node, links) in [(1u32, [2, 6]), (2, [1, 5]), (5, [2, 4]), (4, [5, 6]), (6, [1, 4])] {
        network.node(node).rewire(now, &links.map(addr));
    }
    network.run(SECOND * 5);
    network.nodes[2] = paused;
    network.run(SECOND * 40);
    assert_eq!([network.neighbours(2), network.neighbours(4)], [[1, 5], [5, 6]]);
}

/// A peer sends thousands of small frames that each invite a reply. The replies must stay below 200
/// kB, so that the node cannot be used to amplify traffic.
#[test]
#[ignore = "slow"]
fn summary_replies_are_bounded() {
    let mut network = TestNetwork::ring(3);
    network.run(SECOND);
    // Give node 1 messages of 300 origins, so that a list of its ids is long.
    for origin in 100..400u32 {
        let mut path = Vec::new();
        path::push(&mut path, NodeId(origin));
        path::push(&mut path, NodeId(2));
        let rumor = Rumor {
            id: MessageId::new(origin, 1, 1),
            sent_at: Wall(1),
            relays: 1,
            repaired: false,
            hops: 2,
            path: &path,
            payload: b"x",
            annotation: &[],
        };
        network.feed(1, 2, &[Frame::Rumor(rumor)]);
    }
    network.run(SECOND * 5);
    network.sent.clear();
    // Send 4,000 empty listings in one datagram. Each invites an offer of all those ids.
    let start = MessageId::new(0, 0, 0);
    let ranges = Frame::Ranges(Box::new(Ranges {
        summary: Summary { checksum: Checksum::default(), recent: vec![] },
        page: Page { first: start, end: None },
        held: vec![],
        gone: vec![],
    }));
    let frames: Vec<Frame<'_>> = (0..4000).map(|_| ranges.clone()).collect();
    network.feed(1, 2, &frames);
    network.run(SECOND / 1000);
    let listing_bytes: usize = network.sent.iter().map(|(.., length)| *length).sum();
    network.sent.clear();
    // Send each heartbeat in a datagram of its own, all before the next flush.
    for _ in 0..12_000 {
        network.feed(
            1,
            2,
            &[Frame::Beat(Heartbeat { asking: true, version: 1, seen: 0, heard: None })],
        );
    }
    network.run(SECOND / 1000);
    let heartbeat_bytes: usize = network.sent.iter().map(|(.., length)| *length).sum();
    assert!(
        listing_bytes < 200_000 && heartbeat_bytes < 200_000,
        "{listing_bytes} {heartbeat_bytes}"
    );
}

/// The ring closes around the paused node 3, so its former neighbours are at their limit of two
/// links when it resumes. The audit checks that limit every millisecond.
#[test]
fn resumed_node_respects_neighbour_limit() {
    let mut network =
        TestNetwork::with(6, &(1..=6).map(|n| (n, n % 6 + 1)).collect::<Vec<_>>(), |c| {
            c.limits_mut().neighbours_max = 2
        });
    network.run(SECOND * 5);
    let paused = network.nodes[2].take();
    network.run(SECOND * 10);
    assert_eq!(network.neighbours(2), vec![1, 4]);
    network.nodes[2] = paused;
    for _ in 0..20_000 {
        network.run(SECOND / 1000);
        for node in network.nodes.iter().flatten() {
            node.audit().unwrap();
        }
    }
}

/// A path that was truncated before is one node too long, and is truncated again.
#[test]
fn truncated_path_stays_well_formed() {
    let mut path = Vec::new();
    for n in 1..=1020u32 {
        path::push(&mut path, NodeId(n));
    }
    // A zero marks the place where an earlier cut removed nodes.
    path.push(0);
    for n in 1..=5u32 {
        path::push(&mut path, NodeId(n));
    }
    let (nodes_max, bytes_max) = (1024, 60_000);
    assert!(path::cut(&mut path, nodes_max, bytes_max));
    assert!(path::check(&path).is_some());
}

/// Each link carries 16 copies of every message. The paths of the duplicates are stored with the
/// message, and the audit checks that they do not take the store above its byte limit.
#[test]
fn bytes_limit_holds_after_duplicates() {
    let mut network = TestNetwork::with(
        6,
        &[(1, 2), (2, 3), (3, 4), (4, 5), (5, 6), (6, 1), (1, 4), (2, 5), (3, 6)],
        |c| c.limits_mut().retained_bytes_max = 4_000,
    );
    network.run(SECOND);
    for _ in 0..20 {
        let now = network.now();
        network.node(1).send(now, b"banana", 16).unwrap();
        network.run(SECOND / 10);
        for node in network.nodes.iter().flatten() {
            node.audit().unwrap();
        }
    }
}

#[test]
fn missing_count_saturates() {
    let mut network = TestNetwork::with_links(2, &[(1, 2)]);
    network.run(SECOND);
    let offer = |incarnation, more| -> Vec<IdRange> {
        let origin = |node| Origin { node: NodeId(node), incarnation };
        (9..12).map(|node| IdRange { origin: origin(node), first: 1, more }).collect()
    };
    network.feed(1, 2, &[Frame::Have(offer(1, 4))]);
    // Three origins with five messages each.
    assert_eq!(network.node(1).status().missing, 3 * 5);
    network.feed(1, 2, &[Frame::Have(offer(2, u64::MAX / 2))]);
    assert_eq!(network.node(1).status().missing, u64::MAX);
}

#[test]
fn late_repair_does_not_inflate_rtt() {
    // Node 3's messages to node 1 are lost. Node 1 hears of them from node 2, and gets them only
    // when the link recovers, 1.5 s later. That wait must not be taken for the RTT to node 3.
    let mut network = TestNetwork::with_links(3, &[(1, 2), (1, 3)]);
    network.run(SECOND);
    network.filter = Box::new(|from, to, _| !(from == 3 && to == 1));
    for _ in 0..40 {
        network.send(3, "banana");
    }
    let ids = IdRange { origin: Origin { node: NodeId(3), incarnation: 1 }, first: 1, more: 39 };
    network.feed(1, 2, &[Frame::Have(vec![ids])]);
    network.run(SECOND * 3 / 2);
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND / 5);
    let time = network.node(1).fx.sessions.rtt(NodeId(3)).smoothed().unwrap();
    assert_eq!(network.stored_count(1), 40);
    assert!(time < Duration::from_millis(100), "{time:?}");
}

/// Node 2 leaves 500 times, and each time names two invented nodes as its neighbours. Node 1's peer
/// table must not grow with them.
#[test]
fn repeated_leaves_keep_peers_bounded() {
    let mut network = TestNetwork::with(2, &[(1, 2)], |c| {
        c.limits_mut().contacts_max = 8;
        c.limits_mut().neighbours_max = 8;
    });
    network.run(SECOND);
    for round in 0..500u32 {
        let fake = |n: u32| PeerAddr { node: NodeId(1000 + round * 2 + n), addr: addr(2).addr };
        let list = vec![fake(0), addr(1), fake(1)];
        network.feed(
            1,
            2,
            &[
                Frame::Beat(Heartbeat { asking: true, version: 1, seen: 0, heard: None }),
                Frame::Neighbours(Neighbours { version: 1, spare: false, list }),
                Frame::Leave,
            ],
        );
    }
    let peers = network.node(1).membership.peers.iter().count();
    assert!(peers <= 20, "{peers}");
}

#[test]
fn ring_survives_add_and_remove() {
    // Performs the steps of `add-node` on a ring (`network::ring`), followed by those of
    // `remove-node`.
    let links: Vec<(u32, u32)> = (1..=5).map(|n| (n, n % 5 + 1)).collect();
    let sample = |config: &mut Config| {
        config.sample = (1..=5).map(addr).filter(|p| p.node != config.node).collect();
    };
    let mut network = TestNetwork::with(6, &links, sample);
    network.kill(6);
    network.run(SECOND * 5);
    network.start(6, 1, &[5, 1]);
    let now = network.now();
    network.node(5).rewire(now, &[4, 6].map(addr));
    network.node(1).rewire(now, &[2, 6].map(addr));
    network.run(SECOND * 4);
    assert_eq!((network.neighbours(5), network.neighbours(1)), (vec![4, 6], vec![2, 6]));
    let now = network.now();
    network.node(6).leave(now);
    network.run(SECOND / 10);
    network.kill(6);
    network.run(SECOND * 30);
    let all: Vec<Vec<u32>> = (1..=5).map(|n| network.neighbours(n)).collect();
    assert_eq!(all, vec![vec![2, 5], vec![1, 3], vec![2, 4], vec![3, 5], vec![1, 4]]);
}

/// Regression: when two copies of a message differed in length, only the later copy's length was
/// acknowledged, and the remaining bytes stayed in flight for ever.
#[test]
fn mismatched_copy_acknowledges_stored_length() {
    let mut network = TestNetwork::ring(3);
    network.run(SECOND);
    let (id, sent_at, long) = (MessageId::new(1, 1, 1), network.now().wall, "x".repeat(1_000));
    for (from, path, text) in [(1, &[1][..], &*long), (3, &[1, 3], "x")] {
        let hops = u32::try_from(path.len()).unwrap();
        let rumor = Rumor {
            id,
            sent_at,
            relays: 1,
            repaired: false,
            hops,
            path,
            payload: text.as_bytes(),
            annotation: &[],
        };
        network.feed(2, from, &[Frame::Rumor(rumor)]);
    }
    network.node(2).audit_in_flight().unwrap();
}

/// Stored and refused ids alternate, so a complete listing would have 16,000 ranges.
#[test]
fn a_listing_fits_a_datagram() {
    let mut network = TestNetwork::with_links(2, &[(1, 2)]);
    network.run(SECOND * 3);
    for sequence in 1..=16_000u64 {
        let id = MessageId::new(9, 1, sequence);
        if sequence % 2 == 0 {
            network.refuse(1, id);
        } else {
            let arrival = store::Arrival::of(id, b"x", 1, &[9]);
            network.node(1).broadcast.store.insert(&arrival, Default::default());
        }
    }
    network.sent.clear();
    network.run(SECOND * 5);
    let largest = network.sent.iter().map(|(.., length)| *length).max().unwrap();
    assert!(largest <= UDP_PAYLOAD_BYTES_MAX, "{largest}");
}

/// Node 2 offers messages that no node has. That puts node 1 in *catch-up*, in which it does not
/// relay what it fetches. Once it abandons those messages, it must relay the next one that it
/// fetches to node 3.
#[test]
fn relaying_resumes_after_abandoned_catch_up() {
    let mut network = TestNetwork::with_links(3, &[(1, 2), (1, 3)]);
    network.run(SECOND * 3);
    let ids = IdRange { origin: Origin { node: NodeId(9), incarnation: 1 }, first: 1, more: 99 };
    network.feed(1, 2, &[Frame::Have(vec![ids])]);
    assert_eq!(network.node(1).status().missing, 100);
    network.run(SECOND * 60);
    assert_eq!(network.node(1).status().missing, 0, "given up");
    network.filter = Box::new(|from, to, frames| {
        // Drop the flooded copy, so that node 1 has to fetch the message.
        let floods = frames.iter().any(|f| matches!(f, Frame::Rumor(r) if !r.repaired));
        !(from == 2 && to == 1 && floods)
    });
    network.send(2, "banana");
    network.run(SECOND / 2);
    assert_eq!((network.stored_count(1), network.stored_count(3)), (1, 1));
    assert_eq!(network.node(1).status().counters.repairs_sent, 0, "3 need not ask for it");
}

/// After two minutes of 30 % loss, every node must have exactly two neighbours again, although its
/// peer sample offers many others.
#[test]
#[ignore = "slow"]
fn a_lossy_ring_stays_a_ring() {
    let links: Vec<(u32, u32)> = (1..=32).map(|n| (n, n % 32 + 1)).collect();
    let sample = |config: &mut Config| {
        let me = config.node.0;
        config.sample = (1..=16)
            .map(|s| addr((me + s * 7 - 1) % 32 + 1))
            .filter(|p| p.node != config.node)
            .collect();
    };
    let mut network = TestNetwork::with(32, &links, sample);
    network.run(SECOND * 5);
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
    network.filter = Box::new(move |_, _, _| !rand::RngExt::random_bool(&mut rng, 0.3));
    for turn in 0..240 {
        network.send(turn % 32 + 1, "banana");
        network.run(SECOND / 2);
    }
    let dead = network.count(|c| c.peers_dead);
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 60);
    let all: Vec<Vec<u32>> = (1..=32).map(|n| network.neighbours(n)).collect();
    let wrong_degree: Vec<(usize, &Vec<u32>)> =
        all.iter().enumerate().filter(|(_, n)| n.len() != 2).map(|(i, n)| (i + 1, n)).collect();
    assert!(wrong_degree.is_empty(), "{dead} dead, {wrong_degree:?}");
}

/// A *contact* is a known peer that is not a neighbour. Its offer of a message that is still
/// spreading must not make the node link to it.
#[test]
fn offer_from_contact_makes_no_link() {
    let mut network = TestNetwork::with_links(9, &[(1, 2), (2, 3), (3, 1)]);
    network.run(SECOND * 5);
    for round in 1..=2u64 {
        // A contact offers a message, and a neighbour pushes the same one a moment later.
        let id = MessageId::new(2, 1, round);
        network.feed(1, 9, &[Frame::Have(vec![IdRange::one(id)])]);
        let sent = network.send(2, "banana");
        assert_eq!(sent, id);
        network.run(SECOND * 5);
    }
    let made = network.node(1).status().counters.links_made;
    assert_eq!(made, 0);
}

/// Regression: the link to a neighbour that had not answered yet went down and came back with the
/// same id, but with its in-flight count reset.
#[test]
fn link_id_is_never_reused() {
    let mut network = TestNetwork::with_links(3, &[(1, 2)]);
    network.run(SECOND);
    network.filter = Box::new(|from, to, _| from != 3 && to != 3);
    let now = network.now();
    network.node(1).rewire(now, &[addr(2), addr(3)]);
    network.run(SECOND / 10);
    network.send(1, "banana");
    for peers in [&[addr(2)][..], &[addr(2), addr(3)]] {
        let now = network.now();
        network.node(1).rewire(now, peers);
        network.run(SECOND / 10);
    }
    network.node(1).audit_in_flight().unwrap();
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 10);
    assert_eq!(network.stored_count(3), 1);
    assert_eq!(network.node(1).in_flight(), 0);
}

/// Regression: after a late neighbour first answered, a second passed before the node asked whether
/// it had the earlier messages.
#[test]
fn late_neighbour_is_probed_at_once() {
    let mut network = TestNetwork::with_links(2, &[(1, 2)]);
    network.kill(2);
    for _ in 0..20 {
        network.send(1, "banana");
        network.run(SECOND / 10);
    }
    let asked = network.count(|c| c.haves_sent);
    // The first heartbeat of node 2 reaches node 1; all requests to node 1 are lost.
    network.start(2, 1, &[1]);
    network.filter = Box::new(|from, _, frames| {
        from == 1 || frames.iter().all(|frame| matches!(frame, Frame::Beat(_)))
    });
    network.run(SECOND / 20);
    assert!(network.count(|c| c.haves_sent) > asked, "{asked}");
}

/// Regression: with nothing in flight, `has_left` was true before `Leave` had been sent.
#[test]
fn has_left_waits_for_flush() {
    let mut network = TestNetwork::ring(3);
    network.run(SECOND);
    let now = network.now();
    let node = network.node(1);
    node.leave(now);
    assert!(!node.has_left(now));
    let mut out = Outputs::default();
    node.flush(&mut out);
    assert_eq!(out.datagrams().count(), 2);
    assert!(node.has_left(now));
}

/// Regression: an invalid datagram caused an early return before broadcast learned that a neighbour
/// was no longer suspected.
#[test]
fn garbage_after_pause_keeps_links_consistent() {
    let mut network = TestNetwork::ring(3);
    network.run(SECOND);
    network.filter = Box::new(|_, _, _| false);
    network.run(SECOND * 3);
    // Both neighbours are suspected by now. The next datagram comes a minute later, so the node
    // detects its own pause and clears the suspicions.
    let mut now = network.now();
    now.monotonic = now.monotonic + SECOND * 60;
    network.node(1).receive(now, addr(2).addr, b"garbage");
    network.node(1).take_buffers();
    network.node(1).audit_links().unwrap();
}

/// Regression: mongering continued for forty rounds. It stops when a partner answers that it knows
/// the message, and a partner that had evicted the message did not answer.
#[test]
fn mongering_stops_if_partner_evicted_message() {
    let mut network = TestNetwork::with(2, &[(1, 2)], |config| {
        let strategy = "mongering".parse().unwrap();
        config.spreading = Spreading { strategy, repair: false, ..Spreading::default() }.into();
        if config.node == NodeId(2) {
            config.limits_mut().messages_max = 1;
        }
    });
    network.run(SECOND);
    network.send(1, "evicted");
    network.send(1, "held");
    network.run(SECOND * 5);
    assert_eq!(network.node(1).counters().rumors_sent, 4, "one useful and one redundant copy each");
}

/// Nodes 1 and 2 survive alone, and keep requesting links to the dead nodes. Regression: each
/// request reset the heartbeats between the two to the shortest interval.
#[test]
fn retrying_dead_nodes_keeps_link_idle() {
    let ring: Vec<(u32, u32)> = (1..=12).map(|node| (node, node % 12 + 1)).collect();
    let mut network = TestNetwork::with(12, &ring, |config| {
        config.sample = (1..=12).map(addr).filter(|peer| peer.node != config.node).collect();
    });
    network.run(SECOND * 5);
    (3..=12).for_each(|node| network.kill(node));
    network.run(SECOND * 20);
    let links_before = network.count(|counters| counters.links_made);
    for _ in 0..10 {
        network.sent.clear();
        network.run(SECOND * 20);
        let datagrams = network.sent.iter().filter(|(_, to, _)| *to <= 2).count();
        assert!((20..=2 * 20).contains(&datagrams), "{datagrams} datagrams in 20 s");
    }
    assert!(network.count(|counters| counters.links_made) > links_before);
}
