//! The exchange of clocks.

use super::examples_shown::has;
use super::large_messages::assert_sent;
use super::*;

const ASKED: &str = "17 0e 14 00 05 fd15cd853dfe9c9717 fd0000000000000020";
const REPLIED: &str = "17 0e 14 01 05 fd15cd853dfe9c9717 fd0000000000000020";
const PASSED_ON: &str = "17 0e 14 00 00 fd15cd853dfe9c9717 fd0000000000000020";

#[test]
fn replies_and_passes_on_later_stamp_clock() {
    assert!([ASKED, REPLIED].into_iter().all(has));
    let mut fixture = Fixture::new().joined();
    let sent = fixture.feed(8, ASKED);
    assert_sent(&sent, 8, REPLIED);
    assert_sent(&sent, 10, PASSED_ON);
}

#[test]
fn clock_requires_peer_support() {
    for (reply, is_sent) in [(CAPABILITIES, true), ("17 00 01 07", false), (OLD_ANSWER, false)] {
        let mut fixture = Fixture::with_unknown_features();
        assert_sent(&fixture.feed(8, ASKED), 10, CAPABILITY_PROBE);
        let sent = [fixture.feed(10, reply), fixture.advance(1_500)].concat();
        let is_clock = |(to, frame): &Sent| *to == addr(10) && frame.starts_with(&[0x17, 0x0e]);
        assert_eq!(sent.iter().any(is_clock), is_sent);
    }
}
