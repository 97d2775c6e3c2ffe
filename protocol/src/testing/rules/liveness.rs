//! Tests of failure detection: suspicion, probes, dead peers and their return.
//!
//! A neighbour is suspected after two seconds of silence, and declared dead if it then answers no
//! probe. A `ProbeFor` frame is an *indirect* probe: it asks another neighbour to probe the
//! suspect.

use PeerState::{Alive, Dead, Joining, Suspected};

use super::*;

/// Node 2 has been silent for `millis` milliseconds, while nodes 3 and 4 sent heartbeats. Also
/// returns what the node sent in that time.
fn silent_for(millis: u32) -> (Fixture, Sent) {
    let mut fixture = Fixture::new(&[2, 3, 4]);
    fixture.beating = vec![3, 4];
    let sent = fixture.wait(millis);
    (fixture, sent)
}

#[test]
fn suspect_is_probed_twelve_times() {
    let (mut fixture, sent) = silent_for(4_500);
    assert_eq!(receivers!(sent, Frame::Probe { .. }), [2; 12]);
    assert_eq!(receivers!(sent, Frame::ProbeFor { .. }), [4, 3].repeat(6));
    // Only heartbeats to node 2 say that their receiver was last heard two or more seconds ago.
    let heartbeats = receivers!(sent, Frame::Beat(Heartbeat { heard: Some(2_000..), .. }));
    assert!(
        (10..=12).contains(&heartbeats.len()),
        "heartbeats from the third probe on: {heartbeats:?}"
    );
    // The counter includes the twelve indirect probes.
    assert_eq!((fixture.counters().probes_sent, fixture.counters().peers_dead), (24, 1));
    let asked = receivers!(fixture.wait(30_000), Frame::ProbeFor { .. });
    assert_eq!(asked.len(), 3, "once in ten seconds");
}

#[test]
fn any_datagram_clears_suspicion() {
    let (mut fixture, _) = silent_for(2_100);
    assert_eq!(fixture.state(2), Some(Suspected));
    fixture.network.events.clear();
    fixture.receive(2, PROBE);
    assert_eq!(fixture.network.events, [(1, Event::PeerAlive { node: NodeId(2) })]);
}

/// Node 2 is *deaf*: its heartbeats arrive, but say that it does not hear node 1.
#[test]
fn deaf_neighbour_needs_confirmation() {
    let (mut fixture, _) = silent_for(0);
    let indirect = Frame::ProbeFor { target: addr(2) };
    assert_eq!(fixture.receive(2, heartbeat(Some(2_000))), [(2, PROBE), (4, indirect)]);
    assert_eq!(fixture.counters().probes_sent, 2);
    fixture.wait(100);
    // Node 2 last heard node 1 200 ms ago, which is before it reported being deaf, so this
    // heartbeat does not show that the link has recovered.
    fixture.receive(2, heartbeat(Some(200)));
    fixture.wait(1_900);
    assert_eq!(fixture.state(2), Some(Suspected));
    fixture.receive(2, PROBE);
    assert_eq!(fixture.state(2), Some(Suspected));
    // Unlike its probe, its answer shows that it hears node 1.
    fixture.receive(2, ANSWER);
    assert_eq!(fixture.state(2), Some(Alive));
}

/// A message to a neighbour that has not joined yet counts as in flight for two seconds, and again
/// once the neighbour answers.
#[test]
fn senders_wait_two_seconds_for_join() {
    let mut fixture = Fixture::before_join(&[2], |_| ());
    fixture.network.send(1, "banana");
    for (after, in_flight) in [(1_999, 1), (1, 0)] {
        fixture.wait(after);
        assert_eq!(fixture.node().in_flight(), in_flight);
    }
    fixture.receive(2, ANSWER);
    assert_eq!(fixture.node().in_flight(), 1);
}

#[test]
fn dead_peer_returns_after_confirmation() {
    let (mut fixture, _) = silent_for(4_500);
    // Node 2 has not heard node 1 yet, so it is probed once and stays dead.
    assert_eq!(fixture.receive(2, link_request(None)), [(2, PROBE)]);
    assert_eq!(fixture.receive(2, link_request(None)), []);
    // The 24 probes before it was declared dead, and this one.
    assert_eq!((fixture.state(2), fixture.counters().probes_sent), (Some(Dead), 25));
    fixture.receive(2, heartbeat(Some(0)));
    assert_eq!((fixture.state(2), fixture.counters().peers_returned), (Some(Alive), 1));
}

/// A message to the suspected node 2 stays in flight when the suspicion is cleared, but not when
/// node 2 turns out to have restarted.
#[test]
fn only_restart_clears_in_flight() {
    let (mut fixture, _) = silent_for(2_100);
    fixture.network.send(1, "banana");
    fixture.receive(2, PROBE);
    assert_eq!(fixture.node().peers()[0].in_flight, 1);
    let (now, node) = (fixture.network.now(), fixture.node());
    // Node 2 is heard with incarnation 2, so it has restarted.
    node.membership.on_heard(&mut node.fx, addr(2), 2);
    node.tick(now);
    assert_eq!(node.peers()[0].in_flight, 0);
}

/// Before the node's own pause, node 2 is suspected, node 3 has not joined yet, and node 5 is being
/// asked to replace node 4. Afterwards, nodes 2 and 3 get a fresh timeout, and the request to node
/// 5 has expired.
#[test]
fn pause_restarts_peer_timeouts() {
    let mut fixture = Fixture::before_join(&[2, 3, 4], |_| ());
    fixture.receive(2, heartbeat(Some(0)));
    fixture.wait(2_100);
    fixture.network.feed(1, 4, &[neighbour_list(&[1, 5]), Frame::Leave]);
    assert_eq!([2, 3, 5].map(|node| fixture.state(node)), [Suspected, Joining, Joining].map(Some));
    // The node is paused for a minute: the clock advances, but no timers run.
    fixture.network.now = fixture.network.now + MS * 60_000;
    fixture.wait(1);
    assert_eq!([2, 3, 5].map(|node| fixture.state(node)), [Some(Alive), Some(Joining), None]);
}

#[test]
fn indirect_probe_vouches_or_forwards() {
    let (mut fixture, _) = silent_for(100);
    let ask = || Frame::ProbeFor { target: addr(2) };
    // Node 2 was heard recently, so the node vouches for it.
    assert_eq!(fixture.receive(3, ask()), [(3, Frame::Vouch { node: NodeId(2) })]);
    fixture.wait(500);
    // Now that is too long ago, so the node forwards the probe.
    assert_eq!(fixture.receive(3, ask()), [(2, Frame::Probe { on_behalf_of: Some(addr(3)) })]);
    assert_eq!(fixture.counters().probes_sent, 1);
}

/// Node 2 goes silent, and node 3 1.5 s later. Activity on the links to nodes 4 and 5 must not
/// delay the verdict on either.
#[test]
fn other_links_do_not_clear_suspicion() {
    let (mut fixture, _) = silent_for(1_500);
    fixture.beating = vec![4];
    fixture.wait(2_500);
    let now = fixture.network.now();
    fixture.node().link(now, &[addr(5)]);
    fixture.receive(4, link_request(None));
    fixture.wait(1);
    assert_eq!([2, 3].map(|node| fixture.state(node)), [Dead, Suspected].map(Some));
}
