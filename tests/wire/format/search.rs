//! The frames of feature bit 8, which find out whether a missing message can still be had.
//!
//! The node under test is node 9, and the tests act as its neighbours 8 and 10.

use super::large_messages::assert_sent;
use super::*;

#[test]
fn node_that_lacks_the_message_forwards_each_token_once() {
    for frame in [SOUGHT, COMING, OVERDUE] {
        let mut fixture = Fixture::new().joined();
        assert_eq!(fixture.feed(8, frame), [(addr(10), hex(frame))]);
        fixture.advance(1_000);
        assert_eq!(fixture.feed(10, frame), []);
    }
}

#[test]
fn holder_answers_and_forwards_nothing() {
    let mut fixture = Fixture::new().joined();
    fixture.feed(8, RUMOR);
    let [(to, answer)] = &fixture.feed(10, SOUGHT)[..] else { panic!("one frame") };
    // The answer has a token of its own.
    assert!(answer.starts_with(&hex(HELD)[..2]) && answer.ends_with(&hex(HELD)[4..]));
    assert_eq!(*to, addr(10));
    assert_eq!(fixture.feed(10, COMING), []);
}

#[test]
fn held_message_is_requested_and_passed_on_as_coming() {
    let sent = Fixture::new().joined().feed(8, HELD);
    assert_sent(&sent, 8, WANT_FIRST);
    assert_sent(&sent, 10, COMING);
}
