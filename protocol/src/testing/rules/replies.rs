//! Tests of replying to peers' requests for messages.
//!
//! A message is *stuck* if it is too long for one packet, must be sent whole because the peer does
//! not support chunks, and repeatedly fails to arrive. Further replies with it are then delayed.

use super::*;

/// Whether the node sends message 1 when peer `from` requests it.
fn answers(fixture: &mut Fixture, from: u32) -> bool {
    receivers!(fixture.receive(from, Frame::Want(ids(1..=1))), Frame::Rumor(_)) == [from]
}

/// The node relays a message to node 3, which requests it anyway. The *probe timeout* is how long
/// the node waits for an acknowledgement before it asks node 3 whether a copy arrived.
#[test]
fn copy_is_lost_after_two_rtts() {
    let mut fixture = Fixture::new(&[2, 3]);
    fixture.learn_round_trip(3, 10);
    fixture.receive_copy(2, 1, "banana");
    let probe_timeout_us = |fixture: &mut Fixture| fixture.node().peers()[1].ack_timeout_us;

    // Just before two RTTs, the copy to node 3 may still arrive. With two links, the probe
    // timeout is 64 RTTs.
    fixture.wait(19);
    assert!(!answers(&mut fixture, 3));
    assert_eq!(probe_timeout_us(&mut fixture), 640_000);

    // Now the request shows that the copy was lost. After a loss, the probe timeout is the RTT of
    // 10 ms plus four times its variation of 5 ms.
    fixture.wait(1);
    assert!(answers(&mut fixture, 3));
    assert_eq!(probe_timeout_us(&mut fixture), 30_000);

    assert!(!answers(&mut fixture, 2), "node 2 sent the message itself");
    assert!(fixture.counters().repair_bytes_sent > "banana".len() as u64);
}

/// While a message may still be in transit to a peer, the node answers a request for it with
/// `Lacks`, so that repair does not duplicate the strategy's copy.
#[test]
fn request_is_refused_during_spreading() {
    // Node 3 becomes a neighbour after the message arrives, and node 4 never does.
    // A message counts as in transit for 32 RTTs to a non-neighbour, and 8 to a neighbour.
    // The exception is a neighbour that the flood has missed, which is answered at once.
    for (strategy, peer, refused_for_ms) in [("flood", 4, 640), ("tree", 3, 160), ("flood", 3, 0)] {
        let mut fixture = Fixture::with(&[2], spread_by(strategy));
        fixture.learn_round_trip(2, 20);
        fixture.receive_copy(2, 1, "banana");
        fixture.receive(3, link_request(Some(0)));
        if refused_for_ms > 0 {
            fixture.wait(refused_for_ms - 1);
            assert_eq!(
                fixture.receive(peer, Frame::Want(ids(1..=1))),
                [(peer, Frame::Lacks(ids(1..=1)))]
            );
            fixture.wait(1);
        }
        assert!(answers(&mut fixture, peer), "{strategy}, node {peer}");
    }
}

#[test]
fn reply_queue_is_windowed_and_bounded() {
    /// How many replies of 1 KiB fit in a peer's initial congestion window.
    const WINDOW: usize = 32;
    const QUEUE_MAX: usize = 40;
    let mut fixture =
        Fixture::with(&[2, 3], |config| config.limits_mut().repair_replies_max = QUEUE_MAX);
    for number in 1..=80 {
        let mut arrival = crate::broadcast::store::Arrival::of(id(number), &[7; 1_024], 1, &[9]);
        arrival.arrived = fixture.network.now;
        fixture.node().broadcast.store.insert(&arrival, Default::default());
    }
    let replies = |sent: Sent| receivers!(sent, Frame::Rumor(_)).len();

    // Node 2 requests more than the queue holds, and gets one window of replies.
    assert_eq!(replies(fixture.receive(2, Frame::Want(ids(1..=80)))), WINDOW);
    // It acknowledges nothing, so its next request only fills the queue again.
    assert_eq!(replies(fixture.receive(2, Frame::Want(ids(41..=72)))), 0);
    assert_eq!(replies(fixture.wait(50)), 0);

    // When node 2 leaves, the whole queue is free for node 3.
    fixture.receive(2, Frame::Leave);
    assert_eq!(replies(fixture.receive(3, Frame::Want(ids(1..=40)))), WINDOW);

    // An echo of the send time acknowledges those replies, which releases the rest.
    let stamp = crate::time::round_trip::timestamp(fixture.network.now);
    assert_eq!(replies(fixture.wait(5)), 0);
    assert_eq!(replies(fixture.receive(3, Frame::Echo(stamp))), QUEUE_MAX - WINDOW);
    assert_eq!(fixture.counters().limit_repair_replies_cut, 1, "only the first request was cut");
}
