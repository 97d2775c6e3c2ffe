//! Tests of replying to peers' requests for messages.

use super::*;

/// Whether the node sends message 1 when peer `from` requests it.
fn answers(fixture: &mut Fixture, from: u32) -> bool {
    receivers!(fixture.receive(from, Frame::Want(ids(1..=1))), Frame::Rumor(_)) == [from]
}

#[test]
fn copy_is_lost_after_two_rtts() {
    let mut fixture = Fixture::new(&[2, 3]);
    fixture.learn_round_trip(3, 10);
    fixture.copy(2, 1, false, "banana");
    // The probe timeout is 16 RTTs at first, and the RTT's own timeout after the loss.
    for (after, is_lost, timeout_us) in [(19, false, 160_000), (1, true, 30_000)] {
        fixture.wait(after);
        assert_eq!(answers(&mut fixture, 3), is_lost);
        assert_eq!(fixture.node().peers()[1].ack_timeout_us, timeout_us);
    }
    assert!(!answers(&mut fixture, 2), "it sent the message itself");
    assert!(fixture.counters().repair_bytes_sent > 6);
}

#[test]
fn request_is_refused_during_spreading() {
    // Node 3 becomes a neighbour after the message arrives, and node 4 never does.
    // A message counts as in transit for 32 RTTs to a non-neighbour, and 8 to a neighbour.
    for (strategy, peer, wait) in [("flood", 4, 640), ("tree", 3, 160), ("flood", 3, 0)] {
        let mut fixture = Fixture::with(&[2], spread_by(strategy));
        fixture.learn_round_trip(2, 20);
        fixture.copy(2, 1, false, "banana");
        fixture.receive(3, heartbeat(true, Some(0)));
        if wait > 0 {
            fixture.wait(wait - 1);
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
    let mut fixture = Fixture::with(&[2, 3], |config| config.limits_mut().repair_replies_max = 40);
    for number in 1..=80 {
        let mut arrival = crate::broadcast::store::Arrival::of(id(number), &[7; 1_024], 1, &[9]);
        arrival.arrived = fixture.network.now;
        fixture.node().broadcast.store.insert(&arrival, Default::default());
    }
    let replies = |sent: Sent| receivers!(sent, Frame::Rumor(_)).len();
    assert_eq!(replies(fixture.receive(2, Frame::Want(ids(1..=80)))), 32);
    assert_eq!(
        replies(fixture.receive(2, Frame::Want(ids(41..=72)))) + replies(fixture.wait(50)),
        0
    );
    fixture.receive(2, Frame::Leave);
    assert_eq!(replies(fixture.receive(3, Frame::Want(ids(1..=40)))), 32);
    let stamp = crate::time::round_trip::timestamp(fixture.network.now);
    assert_eq!(replies(fixture.wait(5)), 0);
    assert_eq!(replies(fixture.receive(3, Frame::Echo(stamp))), 8);
    assert_eq!(fixture.counters().limit_repair_replies_cut, 1);
}

#[test]
fn unchunked_message_is_stuck_after_nine_replies() {
    let mut fixture = Fixture::new(&[2, 3]);
    fixture.node().fx.sessions.set_features(NodeId(3), 0);
    fixture.copy(2, 1, false, &"x".repeat(2_000));
    assert_eq!((0..20).filter(|_| answers(&mut fixture, 3)).count(), 9);
}

#[test]
fn peer_restarts_reset_stuck_count() {
    let mut network = TestNetwork::with_links(2, &[(1, 2)]);
    network.send(1, &"x".repeat(2_000));
    for incarnation in 2..=14 {
        network.start(2, incarnation, &[1]);
        network.run(MS * 2_000);
        assert_eq!((network.stored_count(2), network.count(|c| c.messages_stuck)), (1, 0));
    }
}
