//! Tests of requesting missing messages from peers.
//!
//! A request that times out is repeated, if possible to another peer that has offered the message.
//! Without an RTT sample, the timeout is 100 ms.

use super::*;

/// Makes peer `from` offer message `number` and then send it. Returns whether the node relays it.
fn relays_fetched(fixture: &mut Fixture, from: u32, number: u64) -> bool {
    fixture.receive(from, offer(ids(number..=number)));
    !receivers!(fixture.receive_repair(from, number, "banana"), Frame::Rumor(_)).is_empty()
}

/// At most 16 requests are outstanding. The node sends more only once four have been answered.
#[test]
fn requests_more_once_a_quarter_is_answered() {
    let mut fixture = Fixture::with(&[2], |config| config.limits_mut().repair_replies_max = 16);
    let sent = fixture.receive(2, Frame::Have(ids(1..=100)));
    assert_eq!(
        receivers!(sent, Frame::Got(_)),
        NO_PEERS,
        "the request replaces the acknowledgement"
    );
    assert_eq!(wanted(sent).len(), 16);
    let requests_after_reply =
        [1, 2, 3, 4, 5].map(|number| wanted(fixture.receive_repair(2, number, "banana")).len());
    assert_eq!(requests_after_reply, [0, 0, 0, 4, 0]);
    assert_eq!(fixture.counters().repairs_received, 5);
}

/// The total is limited to `wanted_per_peer_max` times `neighbours_max`, which is four here. Node
/// 2's offer uses all of it, so nothing is requested from node 3.
#[test]
fn total_requests_are_bounded() {
    let mut fixture = Fixture::with(&[2], |config| {
        let limits = config.limits_mut();
        (limits.wanted_per_peer_max, limits.neighbours_max) = (4, 1);
    });
    assert_eq!(wanted(fixture.receive(2, offer(ids(1..=9)))).len(), 4);
    assert_eq!(wanted(fixture.receive(3, offer(ids(11..=19)))), []);
}

#[test]
fn retry_skips_peer_at_its_request_limit() {
    let mut fixture = Fixture::with(&[2, 3], |config| config.limits_mut().wanted_per_peer_max = 4);
    fixture.receive(2, offer(ids(1..=1)));
    fixture.wait(50);
    assert_eq!(wanted(fixture.receive(3, offer(ids(1..=9)))).len(), 4);
    // The request for message 1 times out. Node 3 is at its limit, so node 2 is asked again.
    assert_eq!(wanted(fixture.wait(55)), [(2, 1)]);
}

#[test]
fn repeated_offer_resends_request_only_after_an_rtt() {
    let mut fixture = Fixture::new(&[2, 3]);
    // Each row: the time to wait, the peer that offers the message, and the requests sent. The
    // request is repeated only when node 2 offers the message again, and late enough.
    for (after, from, asked) in [(0, 2, 1), (50, 2, 0), (10, 3, 0), (0, 2, 1)] {
        fixture.wait(after);
        assert_eq!(
            wanted(fixture.receive(from, offer(ids(1..=1)))).len(),
            asked,
            "{after} ms later"
        );
    }
    assert_eq!(wanted(fixture.wait(101)), [(3, 1)], "then another peer is asked");
    // A peer sends `Have` to ask whether its copy arrived. If the copy has not, it was probably
    // lost, so the request is repeated after only a millisecond. Each row: the time to wait, and
    // the requests sent.
    for (after, asked) in [(0, 1), (0, 0), (1, 1)] {
        fixture.wait(after);
        assert_eq!(wanted(fixture.receive(2, Frame::Have(ids(2..=2)))).len(), asked);
    }
}

#[test]
fn request_timeout_follows_rtt() {
    let mut fixture = Fixture::new(&[2]);
    (0..2).for_each(|_| fixture.learn_round_trip(2, 100));
    fixture.receive(2, offer(ids(1..=1)));
    // The RTT plus four times its initial variation of 50 ms.
    assert_eq!(wanted(fixture.wait(299)), []);
    assert_eq!(wanted(fixture.wait(1)), [(2, 1)]);
}

#[test]
fn later_answer_reveals_lost_request() {
    let mut fixture = Fixture::new(&[2, 3]);
    fixture.receive(2, offer(ids(1..=1)));
    fixture.receive(3, offer(ids(9..=9)));
    fixture.wait(10);
    fixture.receive(2, offer(ids(2..=3)));
    fixture.wait(16);
    // Node 2 answers the later request, but not the one for message 1.
    fixture.receive_repair(2, 2, "banana");
    assert_eq!(wanted(fixture.wait(0)), [], "it may have been reordered");
    assert_eq!(wanted(fixture.wait(2)), [(2, 1)]);
}

/// A node that lacks many messages is in *catch-up*, and does not relay those that it fetches.
#[test]
fn catch_up_lasts_until_last_message() {
    let mut fixture = Fixture::with(&[2, 3], |config| config.limits_mut().wanted_per_peer_max = 1);
    fixture.receive(2, offer(ids(1..=300)));
    for number in 1..=300 {
        assert_eq!(
            receivers!(fixture.receive_repair(2, number, "banana"), Frame::Rumor(_)),
            NO_PEERS
        );
    }
    assert!(relays_fetched(&mut fixture, 2, 400));
}

/// The only peer that offered the 300 missing messages leaves. That ends the catch-up, so the node
/// relays the next message that it fetches.
#[test]
fn catch_up_ends_when_source_leaves() {
    let mut fixture = Fixture::new(&[2, 3, 4]);
    fixture.receive(2, offer(ids(1..=300)));
    fixture.receive(2, Frame::Leave);
    fixture.wait(1);
    assert!(relays_fetched(&mut fixture, 3, 400));
}

/// Message 1 is requested, then message 2, and then message 1 again after a timeout. The reply with
/// message 1 may answer its first request, so it does not show that the request for message 2 was
/// lost.
#[test]
fn reply_to_retried_request_marks_no_other_as_lost() {
    let mut fixture = Fixture::new(&[2]);
    for number in 1..=2 {
        fixture.receive(2, offer(ids(number..=number)));
        fixture.wait(55);
    }
    fixture.receive_repair(2, 1, "banana");
    assert_eq!(wanted(fixture.wait(20)), []);
}

/// Offers that nobody requested counted as missing for ever, so the node never caught up.
#[test]
fn remaining_offers_are_requested_once_a_request_has_moved_to_another_source() {
    let mut fixture = Fixture::with(&[2, 3], |it| it.limits_mut().wanted_per_peer_max = 1);
    fixture.receive(2, Frame::Have(ids(1..=2)));
    fixture.receive(3, Frame::Have(ids(1..=1)));
    let sent = fixture.wait(2_000);
    assert!(sent.contains(&(3, Frame::Want(ids(1..=1)))));
    assert!(sent.contains(&(2, Frame::Want(ids(2..=2)))));
}

/// Node 2, the parent, lacks the first message and keeps delivering the others out of order. Node 3
/// answers no search.
#[test]
fn busy_parent_does_not_hide_the_only_holder() {
    let mut fixture = Fixture::with(&[2, 3], spread_by("tree:roots=separate"));
    let requested_in = (1..30).find(|second| {
        fixture.receive_copy(2, second * 2 + 1, "banana");
        fixture.receive_copy(2, second * 2, "banana");
        fixture.wait(1_000);
        wanted(fixture.receive(3, Frame::Have(ids(1..=1)))) == [(3, 1)]
    });
    assert_eq!((requested_in, fixture.node().delivery_status().gaps), (Some(4), 0));
}
