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

/// Before it forwards node 8's clock, node 9 asks node 10 for its capabilities.
#[test]
fn clock_waits_for_the_capabilities() {
    for (reply, is_sent) in [(CAPABILITIES, true), (HEARTBEAT, false)] {
        let mut fixture = Fixture::with_unknown_features();
        assert_sent(&fixture.feed(8, CLOCK_REQUEST), 10, CAPABILITY_PROBE);
        let sent = [fixture.feed(10, reply), fixture.advance(1_500)].concat();
        let is_clock = |(to, frame): &Sent| *to == addr(10) && frame.starts_with(&[0x17, 0x0e]);
        assert_eq!(sent.iter().any(is_clock), is_sent);
    }
}
