//! Tests that recorded datagrams are useless without the key, and that sessions survive restarts,
//! address changes and pauses and do not lose a first message. They run with and without encryption.
//!
//! A handshake consists of a *hello*, the *welcome* that answers it, and an *opening*, which is the
//! first datagram with frames. A session accepts each datagram once, and its *replay window*
//! records the ones that are still missing.

use std::time::Duration;

use crate::datagram::frame::Frame;
use crate::datagram::header::{self, Header};
use crate::inspect::has_frames;
use crate::testing::network::{MODES, TestNetwork, addr};
use crate::*;

const SECOND: Duration = Duration::from_secs(1);
const MS: Duration = Duration::from_millis(1);
/// A node number that no node has. Its address is the eavesdropper's.
const EAVESDROPPER: u32 = 66;

/// A ring of three nodes whose datagrams are recorded.
fn recorded_ring(mode: Encryption) -> TestNetwork {
    let mut network = TestNetwork::ring(3).secured(mode);
    network.recorded = Some(Vec::new());
    network.run(SECOND * 5);
    network
}

/// The datagrams from one node to another, the oldest first.
fn recording(network: &TestNetwork, from: u32, to: u32) -> Vec<Vec<u8>> {
    let all = network.recorded.as_ref().unwrap().iter();
    all.filter(|(a, b, _)| (*a, *b) == (from, to)).map(|(.., bytes)| bytes.clone()).collect()
}

fn state_of(network: &mut TestNetwork, node: u32, peer: u32) -> PeerState {
    network.node(node).peers().iter().find(|seen| seen.node.0 == peer).unwrap().state
}

fn addr_of(network: &mut TestNetwork, node: u32, peer: u32) -> std::net::SocketAddr {
    network.node(node).peers().iter().find(|seen| seen.node.0 == peer).unwrap().addr
}

/// The eavesdropper delivers a restarted node's first datagram from its own address. Regression:
/// the neighbour then permanently sent its datagrams to the eavesdropper.
#[test]
fn replayed_first_datagram_does_not_divert_traffic() {
    for mode in MODES {
        let mut network = recorded_ring(mode);
        network.kill(3);
        network.run(SECOND * 8);
        network.recorded = Some(Vec::new());
        network.filter = Box::new(|from, _, _| from != 3);
        network.start(3, 2, &[1, 2]);
        network.run(MS * 150);
        let first = recording(&network, 3, 2).swap_remove(0);
        network.sent.clear();
        network.inject(2, EAVESDROPPER, &first);
        network.run(MS * 10);
        let to_eavesdropper: usize = network
            .sent
            .iter()
            .filter(|(_, to, _)| *to == EAVESDROPPER)
            .map(|(.., length)| *length)
            .sum();
        // The replay may cause a reply, but of at most three times its size.
        assert!(to_eavesdropper <= 3 * first.len(), "{to_eavesdropper} bytes for {}", first.len());
        network.filter = Box::new(|_, _, _| true);
        network.run(SECOND);
        assert_eq!(network.neighbours(2), vec![1, 3]);
        assert_eq!(addr_of(&mut network, 2, 3), addr(3).addr);
    }
}

/// Regression: replays kept the node alive, which blocked senders.
#[test]
fn replays_do_not_keep_dead_node_alive() {
    for mode in MODES {
        for from in [3, EAVESDROPPER] {
            let mut network = recorded_ring(mode);
            network.kill(3);
            let recorded = recording(&network, 3, 2);
            for (turn, bytes) in recorded.iter().rev().cycle().take(120).enumerate() {
                network.inject(2, from, bytes);
                network.run(SECOND / 4);
                // Node 3 must be declared dead within 20 turns, which is five seconds.
                assert!(turn < 20 || state_of(&mut network, 2, 3) == PeerState::Dead);
            }
            let replayed = network.count(|c| c.dropped_replayed);
            assert!(replayed > 100, "{replayed}");
        }
    }
}

/// The replay of a lost datagram is accepted once, as a late arrival, but only within four seconds.
/// Such replays can therefore delay failure detection by at most eight half seconds.
#[test]
fn replays_of_lost_datagrams_barely_delay_failure_detection() {
    for mode in MODES {
        let [baseline, with_replays] =
            [false, true].map(|replays| half_seconds_until_dead(mode, replays));
        let delay = with_replays - baseline;
        assert!(delay <= 8, "{delay} half seconds later");
    }
}

/// An answer to a probe is withheld until its sender has died and is suspected. It is accepted as a
/// late datagram, but does not show that the sender is still alive.
#[test]
fn reordered_answer_clears_no_suspicion() {
    for mode in MODES {
        let mut network = recorded_ring(mode);
        // A datagram that is sealed but not delivered leaves a gap in the replay window. All gaps
        // expire together, on a two-second cycle that starts with the first gap. Opening a gap
        // beforehand therefore keeps the answer's gap open for four seconds, long enough for this
        // test.
        let _skipped = network.sealed(2, 3, &[Frame::Have(vec![])]);
        let first = network.sealed(2, 3, &[Frame::Have(vec![])]);
        network.inject(2, 3, &first);
        let [answer, later] = [Frame::Answer { on_behalf_of: None }, Frame::Have(vec![])]
            .map(|frame| network.sealed(2, 3, &[frame]));
        network.inject(2, 3, &later);
        network.kill(3);
        network.run(MS * 2_100);
        assert_eq!(state_of(&mut network, 2, 3), PeerState::Suspected);
        network.inject(2, 3, &answer);
        assert_eq!(network.node(2).counters().dropped_replayed, 0, "accepted as a late datagram");
        assert_eq!(state_of(&mut network, 2, 3), PeerState::Suspected);
    }
}

/// The number of half seconds until node 2 declares the killed node 3 dead, with or without replays
/// of the datagrams that it missed.
fn half_seconds_until_dead(mode: Encryption, replays: bool) -> usize {
    let mut network = TestNetwork::ring(3).secured(mode);
    network.recorded = Some(Vec::new());
    // Lose every second datagram from node 3 to node 2.
    let mut turn = 0;
    network.filter = Box::new(move |from, to, _| {
        turn += u32::from((from, to) == (3, 2));
        (from, to) != (3, 2) || turn % 2 == 0
    });
    network.run(SECOND * 10);
    // Deliver the newest datagram, so that all lost ones are gaps in the replay window.
    let last = recording(&network, 3, 2).pop().unwrap();
    network.inject(2, 3, &last);
    network.kill(3);
    let replayed = network.count(|c| c.dropped_replayed);
    let recorded = recording(&network, 3, 2);
    let mut steps = 0;
    while state_of(&mut network, 2, 3) != PeerState::Dead {
        if replays {
            network.inject(2, 3, &recorded[recorded.len() - 1 - steps]);
        }
        steps += 1;
        network.run(SECOND / 2);
    }
    let accepted = steps as u64 - (network.count(|c| c.dropped_replayed) - replayed);
    assert!(!replays || accepted > 0, "some replays were accepted");
    steps
}

/// Makes the eavesdropper a relay between nodes 1 and 2: each datagram sent to the eavesdropper is
/// forwarded to the other node, from the eavesdropper's address. Returns the number of datagrams.
fn forward(network: &mut TestNetwork) -> usize {
    network.run(MS * 20);
    let to_eavesdropper = |(from, to, bytes): &(u32, u32, Vec<u8>)| {
        (*to == EAVESDROPPER).then(|| (*from, bytes.clone()))
    };
    let forwarded: Vec<_> =
        network.recorded.as_ref().unwrap().iter().filter_map(to_eavesdropper).collect();
    network.recorded.as_mut().unwrap().retain(|(_, to, _)| *to != EAVESDROPPER);
    for (from, bytes) in &forwarded {
        // `3 - from` is the other of nodes 1 and 2.
        network.inject(3 - from, EAVESDROPPER, bytes);
    }
    forwarded.len()
}

/// During an outage, the eavesdropper relays a handshake, which diverts the link to its address.
/// Regression: after the eavesdropper had gone, both ends kept sending hellos only to that address.
#[test]
fn link_recovers_from_relayed_handshake() {
    for mode in MODES {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]).secured(mode);
        network.run(SECOND * 5);
        network.filter = Box::new(|_, _, _| false);
        network.recorded = Some(Vec::new());
        network.run(SECOND * 3);
        let unseen =
            recording(&network, 2, 1).into_iter().rfind(|bytes| has_frames(bytes)).unwrap();
        network.inject(1, EAVESDROPPER, &unseen);
        let passed: usize = (0..10).map(|_| forward(&mut network)).sum();
        assert!(passed >= 3, "hello, welcome and opening: {passed}");
        assert_eq!(addr_of(&mut network, 1, 2), addr(EAVESDROPPER).addr, "diverted for now");
        network.filter = Box::new(|_, _, _| true);
        network.run(SECOND * 5);
        assert_eq!(addr_of(&mut network, 1, 2), addr(2).addr);
        assert_eq!(addr_of(&mut network, 2, 1), addr(1).addr);
        network.send(1, "banana");
        network.run(MS * 10);
        assert_eq!(network.stored_count(2), 1);
    }
}

/// Regression: a withheld datagram was accepted an hour later, as the newest of its session.
#[test]
fn old_session_datagram_is_dropped() {
    for mode in MODES {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]).secured(mode);
        network.run(SECOND * 5);
        network.recorded = Some(Vec::new());
        network.filter = Box::new(|_, _, _| false);
        network.run(SECOND * 10);
        let unseen = recording(&network, 2, 1);
        network.filter = Box::new(|_, _, _| true);
        network.run(SECOND * 600);
        assert!(network.count(|c| c.sessions_made) > 0, "another session");
        let dropped_before = network.node(1).counters().dropped_session;
        for bytes in &unseen {
            network.inject(1, 2, bytes);
        }
        let dropped = network.node(1).counters().dropped_session - dropped_before;
        assert_eq!(dropped, unseen.iter().filter(|bytes| has_frames(bytes)).count() as u64);
    }
}

/// An attacker replays one datagram repeatedly, to suppress hellos to the peer's real address.
#[test]
fn replays_do_not_suppress_hellos() {
    for mode in MODES {
        let hellos = |injected: bool| {
            let mut network = TestNetwork::with_links(2, &[(1, 2)]).secured(mode);
            network.run(SECOND * 5);
            network.filter = Box::new(|_, _, _| false);
            network.recorded = Some(Vec::new());
            network.run(SECOND * 3);
            let unseen =
                recording(&network, 2, 1).into_iter().rfind(|bytes| has_frames(bytes)).unwrap();
            network.recorded = Some(Vec::new());
            for _ in 0..10 {
                if injected {
                    network.inject(1, EAVESDROPPER, &unseen);
                }
                network.run(MS * 100);
            }
            // Hellos have no frames.
            let to_node = recording(&network, 1, 2);
            to_node.iter().filter(|bytes| !has_frames(bytes)).count()
        };
        let baseline = hellos(false);
        assert!(baseline > 0);
        assert_eq!(hellos(true), baseline);
    }
}

/// Node 1 drops its link to node 3 and later restores it. Then every datagram is replayed.
/// Regression: a replayed `Unlink` dropped all of its sender's links.
#[test]
fn replayed_unlink_is_ignored() {
    for mode in MODES {
        let mut network =
            TestNetwork::with_links(4, &[(1, 2), (2, 3), (3, 4), (4, 1), (1, 3)]).secured(mode);
        network.recorded = Some(Vec::new());
        network.run(SECOND * 2);
        let now = network.now();
        network.node(1).rewire(now, &[2, 4].map(addr));
        network.run(SECOND * 5);
        assert_eq!(network.neighbours(3), vec![2, 4]);
        let now = network.now();
        network.node(1).link(now, &[addr(3)]);
        network.run(SECOND * 15);
        assert_eq!(network.neighbours(3), vec![1, 2, 4]);
        let recorded = network.recorded.take().unwrap();
        for (from, to, bytes) in &recorded {
            network.inject(*to, *from, bytes);
            network.inject(*to, EAVESDROPPER, bytes);
        }
        network.run(SECOND * 5);
        assert_eq!(network.neighbours(3), vec![1, 2, 4]);
        assert_eq!(network.count(|c| c.links_dropped), 2, "by the command, at both ends");
    }
}

/// Delivery takes three datagrams: the hello, the welcome, and the message.
#[test]
fn handshake_adds_one_round_trip() {
    let mut network = TestNetwork::with(2, &[(1, 2)], |config| config.launch = None);
    network.send(1, "banana");
    network.run(MS * 2);
    assert_eq!(network.stored_count(2), 0);
    network.run(MS);
    assert_eq!(network.stored_count(2), 1);
}

/// Neighbours with the same `Config::launch` value begin with a session.
#[test]
fn shared_launch_needs_no_handshake() {
    let mut network = TestNetwork::with_links(2, &[(1, 2)]);
    network.send(1, "banana");
    network.run(MS);
    assert_eq!(network.stored_count(2), 1);
    assert_eq!(network.count(|c| c.hellos_sent), 0);
}

#[test]
fn simultaneous_hellos_succeed() {
    let mut network = TestNetwork::with(2, &[(1, 2)], |config| config.launch = None);
    network.send(1, "banana");
    network.send(2, "apple");
    network.run(MS * 3);
    assert_eq!((network.stored_count(1), network.stored_count(2)), (2, 2));
    // Each hello creates a session, and both ends count each session.
    assert_eq!(network.count(|c| c.sessions_made), 4);
    network.run(SECOND * 60);
    let made = network.count(|c| c.sessions_made);
    assert_eq!(made, 4, "the sessions are kept");
}

/// Regression: each end dropped its own new session for the peer's, so neither heard the other.
#[test]
fn simultaneous_hellos_displace_old_session() {
    type Form = fn(&Header) -> bool;
    let hello: Form = |it| matches!(it, Header::Hello { .. });
    let welcome: Form = |it| matches!(it, Header::Welcome { .. });
    let opening: Form = |it| matches!(it, Header::Opening { .. });
    let old: Form = |it| matches!(it, Header::Session { .. } | Header::Encrypted { .. });
    // Each list is the order in which the header forms arrive. In the second list, a datagram of
    // the old session arrives during the handshake, which makes its receiver fall back to that
    // session.
    for forms in [&[hello, welcome, opening][..], &[hello, welcome, old, opening]] {
        for mode in MODES {
            let mut network = TestNetwork::with_links(2, &[(1, 2)]).secured(mode);
            network.run(SECOND);
            network.filter = Box::new(|_, _, _| false);
            network.recorded = Some(Vec::new());
            network.run(MS * 2_500);
            // Deliver one datagram of each form, in both directions at once.
            for is_form in forms {
                for (from, to) in [(1, 2), (2, 1)] {
                    let mut sent = recording(&network, from, to).into_iter();
                    let last = sent.rfind(|bytes| is_form(&header::read(bytes).unwrap().header));
                    network.inject(to, from, &last.unwrap());
                }
                network.run(MS * 200);
            }
            assert_eq!(network.count(|c| c.sessions_made), 4);
            network.filter = Box::new(|_, _, _| true);
            network.run(SECOND * 20);
            assert_eq!(network.count(|c| c.sessions_made), 4, "{mode:?}, {} forms", forms.len());
            assert_eq!([1, 2].map(|node| network.neighbours(node)), [[2], [1]]);
        }
    }
}

/// The node's address changes without its knowledge.
#[test]
fn address_change_loses_nothing() {
    for mode in MODES {
        let mut network = TestNetwork::ring(3).secured(mode);
        network.run(SECOND * 5);
        network.addresses[2] = addr(13).addr;
        network.send(3, "banana");
        network.run(MS * 10);
        assert_eq!([1, 2].map(|node| addr_of(&mut network, node, 3)), [addr(13).addr; 2]);
        network.send(1, "apple");
        network.run(SECOND);
        assert_eq!([1, 2, 3].map(|node| network.stored_count(node)), [2; 3]);
        network.run(SECOND * 10);
        assert_eq!(network.count(|c| c.peers_suspected), 0);
    }
}

#[test]
fn immediate_leave_is_announced() {
    for mode in MODES {
        let mut network =
            TestNetwork::with(3, &[(1, 2), (2, 3), (3, 1)], |config| config.launch = None)
                .secured(mode);
        let now = network.now();
        network.node(3).leave(now);
        network.run(MS);
        let now = network.now();
        assert!(!network.node(3).has_left(now), "Leave waits for a session");
        network.run(MS * 50);
        let now = network.now();
        assert!(network.node(3).has_left(now));
        assert_eq!(network.count_events(|_, event| matches!(event, Event::PeerLeft { .. })), 2);
    }
}

/// Everything that was sent to the node during its pause is in its receive buffer.
#[test]
fn resumed_node_accepts_buffered_datagrams() {
    for mode in MODES {
        let mut network = TestNetwork::ring(3).secured(mode);
        network.run(SECOND * 5);
        let paused = network.nodes[2].take();
        network.recorded = Some(Vec::new());
        for _ in 0..20 {
            network.send(1, "banana");
            network.run(SECOND / 10);
        }
        network.run(SECOND * 28);
        network.nodes[2] = paused;
        // Before the buffer is read, a link to an unknown peer adds an entry to the session table.
        let now = network.now();
        network.node(3).link(now, &[addr(9)]);
        network.flush_all();
        for (from, to, bytes) in network.recorded.take().unwrap() {
            if to == 3 {
                network.inject(3, from, &bytes);
            }
        }
        assert_eq!(network.stored_count(3), 20);
        network.run(SECOND * 5);
        assert_eq!(network.neighbours(3), vec![1, 2]);
    }
}
