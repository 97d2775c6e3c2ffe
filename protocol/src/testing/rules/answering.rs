//! Sending messages that peers ask for.

use super::*;

fn answers(lone: &mut Lone, from: u32) -> bool {
    receivers!(lone.hear(from, Frame::Want(ids(1..=1))), Frame::Rumor(_)) == [from]
}

#[test]
fn a_copy_is_taken_for_lost_after_two_round_trips_and_the_next_is_watched() {
    let mut lone = Lone::new(&[2, 3]);
    lone.learn_round_trip(3, 10);
    lone.copy(2, 1, false, "banana");
    for (after, is_lost, timeout_us) in [(19, false, 100_000), (1, true, 30_000)] {
        lone.wait(after);
        assert_eq!(answers(&mut lone, 3), is_lost);
        assert_eq!(lone.node().peers()[1].ack_timeout_us, timeout_us);
    }
    assert!(!answers(&mut lone, 2), "it sent the message itself");
    assert!(lone.counters().repair_bytes_sent > 6);
}

#[test]
fn a_peer_that_got_no_copy_is_refused_while_the_message_may_be_on_its_way() {
    // Node 3 becomes a neighbour after the message, and node 4 is none.
    for (strategy, peer, wait) in [("flood", 4, 640), ("tree", 3, 160), ("flood", 3, 0)] {
        let mut lone = Lone::with(&[2], spread_by(strategy));
        lone.learn_round_trip(2, 20);
        lone.copy(2, 1, false, "banana");
        lone.hear(3, beat(true, Some(0)));
        if wait > 0 {
            lone.wait(wait - 1);
            assert_eq!(
                lone.hear(peer, Frame::Want(ids(1..=1))),
                [(peer, Frame::Lacks(ids(1..=1)))]
            );
            lone.wait(1);
        }
        assert!(answers(&mut lone, peer), "{strategy}, node {peer}");
    }
}

#[test]
fn replies_wait_for_the_window_in_a_bounded_queue_that_a_peer_frees_when_it_leaves() {
    let mut lone = Lone::with(&[2, 3], |config| config.limits_mut().repair_replies_max = 40);
    for number in 1..=80 {
        let arrival = crate::broadcast::store::Arrival::of(id(number), &[7; 1_024], 1, &[9]);
        lone.node().broadcast.store.insert(&arrival, Default::default());
    }
    let replies = |said: Said| receivers!(said, Frame::Rumor(_)).len();
    assert_eq!(replies(lone.hear(2, Frame::Want(ids(1..=80)))), 32);
    assert_eq!(replies(lone.hear(2, Frame::Want(ids(41..=72)))) + replies(lone.wait(50)), 0);
    lone.hear(2, Frame::Leave);
    assert_eq!(replies(lone.hear(3, Frame::Want(ids(1..=40)))), 32);
    let stamp = crate::time::round_trip::timestamp(lone.table.now);
    assert_eq!(replies(lone.wait(5)), 0);
    assert_eq!(replies(lone.hear(3, Frame::Echo(stamp))), 8);
    assert_eq!(lone.counters().limit_repair_replies_cut, 1);
}

#[test]
fn a_long_text_for_a_peer_without_chunks_is_stuck_after_nine_replies() {
    let mut lone = Lone::new(&[2, 3]);
    lone.node().fx.sessions.set_features(NodeId(3), 0);
    lone.copy(2, 1, false, &"x".repeat(2_000));
    assert_eq!((0..20).filter(|_| answers(&mut lone, 3)).count(), 9);
}

#[test]
fn a_long_text_is_not_stuck_because_each_start_of_a_peer_fetches_it() {
    let mut table = Table::with_links(2, &[(1, 2)]);
    table.send(1, &"x".repeat(2_000));
    for incarnation in 2..=14 {
        table.start(2, incarnation, &[1]);
        table.run(MS * 2_000);
        assert_eq!((table.held(2), table.count(|c| c.messages_stuck)), (1, 0));
    }
}
