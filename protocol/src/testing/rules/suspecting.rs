//! Suspicion, probes, the dead and their return.

use PeerState::{Alive, Dead, Joining, Suspected};

use super::*;

/// Node 2 has been silent for so long, and nodes 3 and 4 have not.
fn silent_for(millis: u32) -> (Lone, Said) {
    let mut lone = Lone::new(&[2, 3, 4]);
    lone.beating = vec![3, 4];
    let said = lone.wait(millis);
    (lone, said)
}

#[test]
fn a_suspect_is_probed_twelve_times_through_all_others_in_turn() {
    let (mut lone, said) = silent_for(4_500);
    assert_eq!(receivers!(said, Frame::Probe { .. }), [2; 12]);
    assert_eq!(receivers!(said, Frame::ProbeFor { .. }), [4, 3].repeat(6));
    let beats = receivers!(said, Frame::Beat(Beat { heard: Some(2_000..), .. }));
    assert!((10..=12).contains(&beats.len()), "from the third probe on it is told: {beats:?}");
    assert_eq!((lone.counters().probes_sent, lone.counters().peers_dead), (24, 1));
    let asked = receivers!(lone.wait(30_000), Frame::ProbeFor { .. });
    assert_eq!(asked.len(), 3, "once in ten seconds");
}

#[test]
fn any_datagram_clears_a_silent_neighbour() {
    let (mut lone, _) = silent_for(2_100);
    assert_eq!(lone.state(2), Some(Suspected));
    lone.table.events.clear();
    lone.hear(2, PROBE);
    assert_eq!(lone.table.events, [(1, Event::PeerAlive { node: NodeId(2) })]);
}

#[test]
fn a_neighbour_that_does_not_hear_is_cleared_only_by_proof_that_it_does() {
    let (mut lone, _) = silent_for(0);
    let indirect = Frame::ProbeFor { target: addr(2) };
    assert_eq!(lone.hear(2, beat(false, Some(2_000))), [(2, PROBE), (4, indirect)]);
    assert_eq!(lone.counters().probes_sent, 2);
    lone.wait(100);
    // It heard something from before the doubt.
    lone.hear(2, beat(false, Some(200)));
    lone.wait(1_900);
    assert_eq!(lone.state(2), Some(Suspected));
    lone.hear(2, PROBE);
    assert_eq!(lone.state(2), Some(Suspected));
    lone.hear(2, ANSWER);
    assert_eq!(lone.state(2), Some(Alive));
}

#[test]
fn senders_wait_two_seconds_for_a_neighbour_to_join_and_again_once_it_answers() {
    let mut lone = Lone::started(&[2], |_| ());
    lone.table.send(1, "banana");
    for (after, in_flight) in [(1_999, 1), (1, 0)] {
        lone.wait(after);
        assert_eq!(lone.node().in_flight(), in_flight);
    }
    lone.hear(2, ANSWER);
    assert_eq!(lone.node().in_flight(), 1);
}

#[test]
fn a_dead_peer_that_speaks_is_probed_and_returns_once_it_hears() {
    let (mut lone, _) = silent_for(4_500);
    assert_eq!(lone.hear(2, beat(true, None)), [(2, PROBE)]);
    assert_eq!(lone.hear(2, beat(true, None)), []);
    assert_eq!((lone.state(2), lone.counters().probes_sent), (Some(Dead), 25));
    lone.hear(2, beat(false, Some(0)));
    assert_eq!((lone.state(2), lone.counters().peers_returned), (Some(Alive), 1));
}

#[test]
fn messages_stay_in_flight_through_suspicion_and_not_through_a_restart() {
    let (mut lone, _) = silent_for(2_100);
    lone.table.send(1, "banana");
    lone.hear(2, PROBE);
    assert_eq!(lone.node().peers()[0].in_flight, 1);
    let (now, node) = (lone.table.now(), lone.node());
    node.membership.hear(&mut node.fx, addr(2), 2);
    node.tick(now);
    assert_eq!(node.peers()[0].in_flight, 0);
}

#[test]
fn a_node_that_was_stopped_clears_suspects_and_waits_anew_for_its_first_neighbours() {
    let mut lone = Lone::started(&[2, 3, 4], |_| ());
    lone.hear(2, beat(false, Some(0)));
    lone.wait(2_100);
    lone.table.feed(1, 4, &[links(&[1, 5], false), Frame::Leave]);
    assert_eq!([2, 3, 5].map(|node| lone.state(node)), [Suspected, Joining, Joining].map(Some));
    lone.table.now = lone.table.now + MS * 60_000;
    lone.wait(1);
    assert_eq!([2, 3, 5].map(|node| lone.state(node)), [Some(Alive), Some(Joining), None]);
}

#[test]
fn a_node_vouches_for_a_peer_that_it_just_heard_and_else_probes_it() {
    let (mut lone, _) = silent_for(100);
    let ask = || Frame::ProbeFor { target: addr(2) };
    assert_eq!(lone.hear(3, ask()), [(3, Frame::Vouch { node: NodeId(2) })]);
    lone.wait(500);
    assert_eq!(lone.hear(3, ask()), [(2, Frame::Probe { on_behalf_of: Some(addr(3)) })]);
    assert_eq!(lone.counters().probes_sent, 1);
}

#[test]
fn a_suspect_stays_one_whatever_happens_to_other_links() {
    let (mut lone, _) = silent_for(1_500);
    lone.beating = vec![4];
    lone.wait(2_500);
    let now = lone.table.now();
    lone.node().link(now, &[addr(5)]);
    lone.hear(4, beat(true, None));
    lone.wait(1);
    assert_eq!([2, 3].map(|node| lone.state(node)), [Dead, Suspected].map(Some));
}
