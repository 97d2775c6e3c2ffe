//! Clock frames, with which neighbours compare their wall clocks and their stamp clocks. The stamp
//! clock supplies the timestamps by which messages are ordered.

use super::examples_shown::is_documented;
use super::large_messages::assert_sent;
use super::*;

// Each frame has the clock extension's prefix `17 0e`, a length, a reply flag, the time of the
// request, a wall clock and a stamp clock. The stamp clock is far ahead of that of node 9, the node
// under test, so node 9 adopts it.
const CLOCK_REQUEST: &str = "17 0e 14 00 05 fd15cd853dfe9c9717 fd0000000000000020";
const CLOCK_REPLY: &str = "17 0e 14 01 05 fd15cd853dfe9c9717 fd0000000000000020";
const CLOCK_FORWARDED: &str = "17 0e 14 00 00 fd15cd853dfe9c9717 fd0000000000000020";

#[test]
fn replies_and_forwards_later_stamp_clock() {
    assert!([CLOCK_REQUEST, CLOCK_REPLY].into_iter().all(is_documented));
    let mut fixture = Fixture::new().joined();
    let sent = fixture.feed(8, CLOCK_REQUEST);
    assert_sent(&sent, 8, CLOCK_REPLY);
    assert_sent(&sent, 10, CLOCK_FORWARDED);
}

/// Node 8's request begins the exchange with node 10 too.
#[test]
fn clock_request_is_passed_on() {
    let sent = Fixture::started_separately().feed(8, CLOCK_REQUEST);
    let is_clock = |(to, frame): &Sent| *to == addr(10) && frame.starts_with(&[0x17, 0x0e]);
    assert!(sent.iter().any(is_clock));
}
