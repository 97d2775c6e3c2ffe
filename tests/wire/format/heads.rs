//! The frames of feature bit 7, which compare retained values and say who has caught up. A topic's
//! *head* is its retained message with the highest stamp.
//!
//! The node under test is node 9, and the tests act as its neighbours 8 and 10.

use super::large_messages::assert_sent;
use super::*;

/// Message 8.1, which sets the retained value of `cache` to "blue".
const SETS_VALUE: &str =
    "17 0a 20 08 01 01 fd15cd853dfe9c9717 03 00 01 01 08 04 626c7565 09 00 05 6361636865 00 01";

fn with_value() -> Fixture {
    let mut fixture = Fixture::new().joined();
    fixture.feed(8, SETS_VALUE);
    fixture
}

#[test]
fn store_summary_is_repeated_until_acknowledged() {
    let mut fixture = with_value();
    assert_sent(&fixture.advance(1_000), 8, STORE_SUMMARY);
    fixture.feed(8, STORE_ACK);
    let sent = fixture.joined().advance(1_500);
    assert_sent(&sent, 10, STORE_SUMMARY);
    assert!(!sent.contains(&(addr(8), hex(STORE_SUMMARY))));
}

#[test]
fn equal_fingerprint_is_acknowledged() {
    assert_eq!(with_value().feed(8, STORE_SUMMARY), [(addr(8), hex(STORE_ACK))]);
}

#[test]
fn lists_heads_on_request() {
    assert_eq!(with_value().feed(10, WANT_HEADS), [(addr(10), hex(HEADS))]);
}

#[test]
fn head_without_value_is_passed_on() {
    let mut fixture = Fixture::new().joined();
    assert_eq!(fixture.feed(8, STORE_SUMMARY), [(addr(8), hex(WANT_HEADS))]);
    fixture.feed(8, HEADS_WITHOUT_VALUE);
    assert_eq!(fixture.feed(10, WANT_HEADS), [(addr(10), hex(HEADS_WITHOUT_VALUE))]);
    let rotated_fingerprint = "17 17 0b 01 fdb60442c03282d20a 00";
    assert_sent(&fixture.advance(1_000), 10, rotated_fingerprint);
}

#[test]
fn answers_only_if_caught_up() {
    assert_sent(&with_value().feed(8, CATCHING_UP_WITH_LEAD), 8, CAUGHT_UP);
    let mut starting = Fixture::started_separately();
    let sent = starting.feed(8, CATCHING_UP_WITH_LEAD);
    assert!(sent.iter().all(|(_, frame)| !frame.starts_with(&hex(CAUGHT_UP)[..2])));
}

#[test]
fn answer_must_echo_the_current_attempt() {
    let mut fixture = Fixture::started_separately();
    let asking_heartbeat = HEARTBEAT.replacen("07 00", "07 01", 1);
    assert_sent(&fixture.feed(8, &asking_heartbeat), 8, CATCHING_UP);
    fixture.feed(8, CAUGHT_UP);
    assert!(!fixture.node.knows_stamps());
    let echoes_time_0 = CAUGHT_UP.replacen(" 05 ", " 00 ", 1);
    assert_sent(&fixture.feed(8, &echoes_time_0), 8, WANT_HEADS);
    assert!(fixture.node.knows_stamps());
}

/// The node keeps no member table, so it lacks only the message.
#[test]
fn hearsay_is_passed_on_if_the_node_lacks_it_too() {
    for has_message in [false, true] {
        let mut fixture = Fixture::started_separately();
        if has_message {
            fixture.feed(8, RUMOR);
        }
        let names_message = |(to, frame): &Sent| {
            *to == addr(10)
                && frame.starts_with(&hex("17 25 07 01"))
                && frame.ends_with(&hex("01 08 01 01 00"))
        };
        assert_eq!(fixture.feed(8, FETCHING).iter().any(names_message), !has_message);
    }
}
