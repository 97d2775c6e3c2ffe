//! Asking for messages that are missing.

use super::*;

fn answer_time(lone: &mut Lone) -> Duration {
    lone.node().broadcast.recovery.repair.sources[&NodeId(2)].answer_time
}

/// Whether a message that a peer offers and then sends is passed on.
fn passes_on(lone: &mut Lone, from: u32, number: u64) -> bool {
    lone.hear(from, offer(ids(number..=number)));
    !receivers!(lone.copy(from, number, true, "banana"), Frame::Rumor(_)).is_empty()
}

#[test]
fn more_is_asked_for_once_a_quarter_has_come() {
    let mut lone = Lone::with(&[2], |config| config.limits_mut().repair_replies_max = 16);
    let said = lone.hear(2, Frame::Have(ids(1..=100)));
    assert_eq!(receivers!(said, Frame::Got(_)), NOBODY, "the request is the answer");
    assert_eq!(wanted(said).len(), 16);
    let asked = [1, 2, 3, 4, 5].map(|number| wanted(lone.copy(2, number, true, "banana")).len());
    assert_eq!((asked, lone.counters().repairs_received), ([0, 0, 0, 4, 0], 5));
}

#[test]
fn requests_are_bounded_for_all_peers_together() {
    let mut lone = Lone::with(&[2], |config| {
        let limits = config.limits_mut();
        (limits.wanted_per_peer_max, limits.neighbours_max) = (4, 1);
    });
    assert_eq!(wanted(lone.hear(2, offer(ids(1..=9)))).len(), 4);
    assert_eq!(wanted(lone.hear(3, offer(ids(11..=19)))), []);
}

#[test]
fn a_peer_that_has_enough_to_send_takes_over_no_request() {
    let mut lone = Lone::with(&[2, 3], |config| config.limits_mut().wanted_per_peer_max = 4);
    lone.hear(2, offer(ids(1..=1)));
    lone.wait(50);
    assert_eq!(wanted(lone.hear(3, offer(ids(1..=9)))).len(), 4);
    assert_eq!(wanted(lone.wait(55)), [(2, 1)]);
}

#[test]
fn a_second_offer_repeats_the_request_unless_both_crossed() {
    let mut lone = Lone::new(&[2, 3]);
    for (after, from, asked) in [(0, 2, 1), (50, 2, 0), (10, 3, 0), (0, 2, 1)] {
        lone.wait(after);
        assert_eq!(wanted(lone.hear(from, offer(ids(1..=1)))).len(), asked, "{after} ms later");
    }
    assert_eq!(wanted(lone.wait(101)), [(3, 1)], "then it is the turn of another");
    // A question about a message that did not come shows a loss.
    for (after, asked) in [(0, 1), (0, 0), (1, 1)] {
        lone.wait(after);
        assert_eq!(wanted(lone.hear(2, Frame::Have(ids(2..=2)))).len(), asked);
    }
}

#[test]
fn a_peer_is_timed_by_its_first_answer_and_by_those_to_single_requests() {
    let mut lone = Lone::new(&[2, 3]);
    // Without signs of loss, requests are repeated after 100 ms. A longer time counts by an eighth,
    // and a shorter one at once.
    let answers = [
        (160, 2, true, 20),
        (60, 2, true, 25),
        (150, 2, true, 25),
        (1, 2, false, 25),
        (1, 3, true, 25),
        (4, 2, true, 4),
    ];
    for (number, (after, from, repaired, time)) in (1..).zip(answers) {
        lone.node().broadcast.links.watched = 0;
        lone.hear(2, offer(ids(number..=number)));
        lone.wait(after);
        lone.copy(from, number, repaired, "banana");
        assert_eq!(answer_time(&mut lone), MS * time, "message {number}");
    }
}

#[test]
fn a_peer_that_answers_twice_is_given_more_time() {
    let mut lone = Lone::new(&[2, 3]);
    lone.hear(2, offer(ids(1..=1)));
    lone.wait(32);
    lone.copy(2, 1, true, "banana");
    lone.copy(3, 2, true, "banana");
    for (number, repaired, text, time) in
        [(2, true, "banana", 4), (1, true, "", 4), (1, false, "banana", 4), (1, true, "banana", 6)]
    {
        lone.copy(2, number, repaired, text);
        assert_eq!(answer_time(&mut lone), MS * time);
    }
}

#[test]
fn an_answer_shows_that_earlier_requests_to_that_peer_were_lost() {
    let mut lone = Lone::new(&[2, 3]);
    lone.hear(2, offer(ids(1..=1)));
    lone.hear(3, offer(ids(9..=9)));
    lone.wait(10);
    lone.hear(2, offer(ids(2..=3)));
    lone.wait(16);
    lone.copy(2, 2, true, "banana");
    assert_eq!(wanted(lone.wait(0)), [], "it may have been overtaken");
    assert_eq!(wanted(lone.wait(2)), [(2, 1)]);
}

#[test]
fn catching_up_lasts_until_the_last_message() {
    let mut lone = Lone::with(&[2, 3], |config| config.limits_mut().wanted_per_peer_max = 1);
    lone.hear(2, offer(ids(1..=300)));
    for number in 1..=300 {
        assert_eq!(receivers!(lone.copy(2, number, true, "banana"), Frame::Rumor(_)), NOBODY);
    }
    assert!(passes_on(&mut lone, 2, 400));
}

#[test]
fn catching_up_ends_with_the_peer_that_had_the_messages() {
    let mut lone = Lone::new(&[2, 3, 4]);
    lone.hear(2, offer(ids(1..=300)));
    lone.hear(2, Frame::Leave);
    lone.wait(1);
    assert!(passes_on(&mut lone, 3, 400));
}

#[test]
fn ranges_beyond_the_limit_are_counted_in_offers_and_in_copies() {
    let mut lone = Lone::with(&[2], |config| {
        let limits = config.limits_mut();
        (limits.id_ranges_max, limits.wanted_per_peer_max) = (1, 1);
    });
    lone.hear(2, offer(ids(1..=5)));
    lone.hear(2, offer(ids(7..=7)));
    assert_eq!(lone.counters().limit_ranges_refused, 1);
    lone.copy(2, 1, true, "banana");
    lone.hear(2, offer(ids(9..=9)));
    lone.copy(2, 11, false, "banana");
    assert_eq!(lone.counters().limit_ranges_refused, 3);
}

#[test]
fn an_answer_to_a_repeated_request_says_nothing_of_other_requests() {
    let mut lone = Lone::new(&[2]);
    for number in 1..=2 {
        lone.hear(2, offer(ids(number..=number)));
        lone.wait(55);
    }
    lone.copy(2, 1, true, "banana");
    assert_eq!(wanted(lone.wait(20)), []);
}
