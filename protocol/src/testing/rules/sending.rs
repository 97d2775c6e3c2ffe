//! The send window in bytes, and back-pressure.

use super::*;
use crate::Refused;
use crate::datagram::frame::BackPressure;

/// A link takes 128 KiB, and the first of 256 messages' window 4 KiB.
fn retaining_2_mib(in_flight_max: usize) -> Lone {
    let mut lone = Lone::with(&[2], |config| {
        let limits = config.limits_mut();
        (limits.retained_bytes_max, limits.in_flight_max) = (2 << 20, in_flight_max);
    });
    window(&mut lone);
    lone
}

/// What is left of the window, and its size.
fn window(lone: &mut Lone) -> (usize, usize) {
    let now = lone.table.now();
    (lone.node().send_window(now), lone.node().send_window_size())
}

/// Sends a text, and gives its acknowledgement.
fn send(lone: &mut Lone, bytes: usize) -> Frame<'static> {
    Frame::Got(vec![IdRange::one(lone.table.send(1, &"x".repeat(bytes)))])
}

#[test]
fn a_long_text_uses_a_small_window_up_until_a_second_is_over() {
    let mut lone = retaining_2_mib(256);
    send(&mut lone, 5_000);
    let now = lone.table.now();
    for _ in 0..3 {
        assert_eq!(lone.node().send(now, &[7; 2_000], 1), Err(Refused::Full));
    }
    assert_eq!(lone.counters().limit_in_flight_held_up, 1);
    for (after, left) in [(1_000, 0), (1, 8)] {
        lone.wait(after);
        assert_eq!(window(&mut lone), (left, 8));
    }
}

#[test]
fn a_window_doubles_once_half_of_its_bytes_are_acknowledged() {
    let mut lone = retaining_2_mib(256);
    let got = send(&mut lone, 2_100);
    assert_eq!(window(&mut lone), (7, 8));
    lone.hear(2, got);
    assert_eq!(window(&mut lone), (16, 16));
}

#[test]
fn a_window_keeps_its_size_while_others_send_much() {
    let mut lone = Lone::with(&[2], |config| config.limits_mut().messages_max = 256);
    window(&mut lone);
    let got = [6; 4].map(|bytes| send(&mut lone, bytes));
    window(&mut lone);
    (1..=35).for_each(|number| drop(lone.copy(2, number, false, "banana")));
    lone.table.feed(1, 2, &got);
    assert_eq!(window(&mut lone), (8, 8));
}

#[test]
fn the_largest_window_is_bounded_by_the_bytes_in_flight_alone() {
    let mut lone = retaining_2_mib(8);
    let got = [50_000; 3].map(|bytes| send(&mut lone, bytes));
    assert_eq!(window(&mut lone).0, 0);
    lone.table.feed(1, 2, &got[..1]);
    assert_eq!(window(&mut lone).0, 6);
}

#[test]
fn a_neighbour_that_lags_by_a_quarter_of_the_bytes_brings_back_pressure() {
    let mut lone = retaining_2_mib(256);
    send(&mut lone, 6);
    let asks = |number: &u64| {
        let said = lone.copy(2, *number, false, &"x".repeat(50_000));
        !receivers!(said, Frame::BackPressure(_)).is_empty()
    };
    assert_eq!((1..20).find(asks), Some(11));
}

#[test]
fn a_neighbour_that_has_not_joined_lags_behind_nobody() {
    let mut lone = Lone::started(&[2], |config| config.limits_mut().messages_max = 16);
    lone.hear(3, beat(true, Some(0)));
    for number in 1..=8 {
        lone.copy(3, number, false, "banana");
    }
    assert_eq!(lone.counters().back_pressure_sent, 0);
}

#[test]
fn a_spell_of_back_pressure_halves_the_window_once_and_goes_with_each_acknowledgement() {
    let mut lone = retaining_2_mib(16);
    for wave in 1..=3 {
        lone.hear(2, Frame::BackPressure(BackPressure { wave }));
    }
    assert_eq!(window(&mut lone), (0, 4));
    assert_eq!(receivers!(lone.copy(2, 1, false, "banana"), Frame::BackPressure(_)), [2]);
    assert_eq!(receivers!(lone.hear(2, Frame::Have(ids(1..=1))), Frame::BackPressure(_)), [2]);
    lone.wait(100);
    assert_eq!(receivers!(lone.copy(2, 2, false, "banana"), Frame::BackPressure(_)), NOBODY);
}

#[test]
fn links_that_others_keep_full_take_one_message_after_a_second_and_no_more() {
    let mut lone = Lone::with(&[2, 3], |config| config.limits_mut().messages_max = 128);
    (1..=16).for_each(|number| drop(lone.copy(2 + number as u32 % 2, number, false, "banana")));
    let after = |lone: &mut Lone, tenths| {
        for _ in 0..tenths {
            window(lone);
            lone.wait(100);
            // It answers, so it is slow, and its link is not broken.
            lone.hear(2, Frame::Got(Vec::new()));
            lone.hear(3, Frame::Got(Vec::new()));
        }
        window(lone).0
    };
    assert_eq!([after(&mut lone, 10), after(&mut lone, 1)], [0, 1]);
    let got = [send(&mut lone, 6)];
    assert_eq!(after(&mut lone, 15), 0);
    lone.table.feed(1, 2, &got);
    lone.table.feed(1, 3, &got);
    assert_eq!(window(&mut lone).0, 1);
}

#[test]
fn a_link_is_full_with_exactly_its_share_of_the_bytes() {
    let overhead = crate::broadcast::store::in_flight_bytes(0) as usize;
    for (less, left) in [(0, 0), (1, 4)] {
        let mut lone = retaining_2_mib(8);
        for less in [0, 0, 0, less] {
            send(&mut lone, (32 << 10) - overhead - less);
        }
        assert_eq!(window(&mut lone).0, left);
    }
}

#[test]
fn one_straggler_does_not_keep_a_window_small() {
    let mut lone = retaining_2_mib(256);
    let got = [6; 4].map(|bytes| send(&mut lone, bytes));
    window(&mut lone);
    lone.table.feed(1, 2, &got[1..]);
    assert_eq!(window(&mut lone).1, 16);
}

/// A message is in flight to a neighbour that sends heartbeats, and is asked about it after two
/// seconds.
fn patient() -> Lone {
    let mut lone = Lone::with(&[2], |config| config.timing_mut().ack_timeout_initial = MS * 2_000);
    send(&mut lone, 6);
    lone
}

#[test]
fn a_link_without_an_echo_is_pinged_after_one_second_and_not_waited_for_after_two() {
    let mut lone = patient();
    assert_eq!(receivers!(lone.wait(999), Frame::Timestamp(_)), NOBODY);
    assert_eq!(receivers!(lone.wait(1_000), Frame::Timestamp(_)), [2; 8]);
    assert_eq!(lone.node().in_flight(), 1);
    lone.wait(1);
    assert_eq!(lone.node().in_flight(), 0);
    // Neither an empty link nor a new message shows that it works.
    lone.hear(2, Frame::Have(vec![IdRange::one(MessageId::new(1, 1, 1))]));
    send(&mut lone, 6);
    assert_eq!(receivers!(lone.wait(1_900), Frame::Timestamp(_)), [2; 2], "one a second");
    assert_eq!(lone.node().in_flight(), 0);
    lone.learn_round_trip(2, 1);
    assert_eq!(lone.node().in_flight(), 1);
}

#[test]
fn an_echo_counts_from_when_its_timestamp_left_but_not_from_long_ago() {
    for (round_trip, pinged, left) in [(100, 900, 1_900), (900, 100, 1_500)] {
        let mut lone = patient();
        lone.wait(1_000);
        lone.learn_round_trip(2, round_trip);
        assert_eq!(receivers!(lone.wait(pinged - 1), Frame::Timestamp(_)), NOBODY);
        lone.wait(left - pinged);
        assert_eq!(lone.node().in_flight(), 1);
        lone.wait(1);
        assert_eq!(lone.node().in_flight(), 0);
    }
}

#[test]
fn a_far_neighbour_is_pinged_in_time_for_its_echo() {
    let mut lone = Lone::with(&[2], |config| config.timing_mut().ack_timeout_initial = MS * 2_000);
    lone.wait(2_000);
    // Twice, or membership measures again with each heartbeat.
    (0..2).for_each(|_| lone.learn_round_trip(2, 1_200));
    send(&mut lone, 6);
    assert_eq!(receivers!(lone.wait(301), Frame::Timestamp(_)), [2]);
}

#[test]
fn a_node_that_was_stopped_goes_on_waiting_for_its_neighbours() {
    let mut lone = patient();
    lone.wait(0);
    lone.table.now = lone.table.now + MS * 5_000;
    let now = lone.table.now();
    lone.node().tick(now);
    assert_eq!(lone.node().in_flight(), 1);
}

#[test]
fn neighbours_that_were_passed_over_are_offered_the_older_half_of_many_messages() {
    // A 128th is 10 messages, or 5 long ones.
    for (bytes, many) in [(6, 11), (1_000, 6)] {
        let mut lone = Lone::with(&[2, 3], |config| {
            spread_by("mongering")(config);
            let limits = config.limits_mut();
            (limits.messages_max, limits.retained_bytes_max) = (1_280, 128 * 7_000);
            limits.text_bytes_max = 1_000;
        });
        // A link that was idle has not been silent.
        lone.wait(3_000);
        let half = many / 2;
        for number in 1..=many + half {
            let mut said = lone.copy(2, number, false, &"x".repeat(bytes));
            said.retain(|(_, frame)| matches!(frame, Frame::Have(_)));
            let offered =
                [(many, 1), (many + half, half + 1)].into_iter().find(|it| it.0 == number);
            let offer = offered.map(|(_, first)| (3, Frame::Have(ids(first..=first + half - 1))));
            assert_eq!(said, Vec::from_iter(offer), "message {number} of {bytes} bytes");
        }
        assert_eq!(lone.node().in_flight(), 2 * half);
        lone.hear(3, Frame::Got(ids(1..=2 * half)));
        assert_eq!(lone.node().in_flight(), 0);
    }
}

#[test]
fn an_offer_fills_a_quarter_of_a_link_and_leaves_out_what_the_flood_spread() {
    let mut lone = Lone::with(&[2, 3], |config| config.limits_mut().in_flight_max = 40);
    (1..=100).for_each(|number| drop(lone.copy(2, number, false, "banana")));
    let now = lone.table.now();
    lone.node().set_strategy(now, "mongering".parse().unwrap());
    let said = (101..=882).flat_map(|number| lone.copy(2, number, false, "banana"));
    let offers: Said = said.filter(|(_, frame)| matches!(frame, Frame::Have(_))).collect();
    assert_eq!(offers, [(3, Frame::Have(ids(101..=110)))]);
    assert_eq!(lone.counters().haves_sent, 1);
    // The flood leaves none of the others behind.
    lone.node().set_strategy(now, "flood".parse().unwrap());
    lone.copy(2, 883, false, "banana");
    assert_eq!(lone.node().in_flight(), 883);
    assert_eq!(lone.node().audit_in_flight(), Ok(()));
}

#[test]
fn a_copy_that_comes_back_gives_the_link_more_time() {
    let mut lone =
        Lone::with(&[2, 3], |config| config.timing_mut().ack_timeout_initial = MS * 2_000);
    (1..=2).for_each(|number| drop(lone.copy(3, number, false, "banana")));
    lone.wait(1_500);
    lone.copy(2, 2, false, "banana");
    lone.wait(1_000);
    assert_eq!(lone.node().in_flight(), 1);
}

#[test]
fn a_large_message_waits_through_gaps_in_back_pressure() {
    let mut lone = Lone::new(&[2]);
    lone.hear(2, Frame::BackPressure(crate::datagram::frame::BackPressure { wave: 1 }));
    for (after, is_open) in [(0, [false, false]), (100, [true, false]), (900, [true, true])] {
        lone.wait(after);
        let now = lone.table.now();
        assert_eq!([6, 60_001].map(|bytes| lone.node().send_window_for(now, bytes) > 0), is_open);
    }
}
