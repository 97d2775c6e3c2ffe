//! Acknowledgement delays, padding, run frames, parts, and datagrams that arrive as one burst.

use std::time::Duration;

use super::examples_shown::is_documented;
use super::*;

const ACK_DELAY: &str = "17 1d 03 fbd007";
const PADDING: &str = "17 1e 02 0000";

#[test]
fn late_echo_states_its_delay() {
    assert!(is_documented(ACK_DELAY));
    for (wait_us, expected) in [(2_000, &[ACK_DELAY, ECHO][..]), (100, &[ECHO])] {
        let mut fixture = Fixture::started_separately();
        fixture.node.set_socket_wait(Duration::from_micros(wait_us));
        let expected = Vec::from_iter(expected.iter().map(|frame| (addr(10), hex(frame))));
        assert_eq!(fixture.feed(10, TIMESTAMP), expected);
    }
}

#[test]
fn echo_has_a_timestamp_only_on_request() {
    const REQUEST: &str = "17 2a 01 00";
    assert!(is_documented(REQUEST));
    let mut fixture = Fixture::started_separately();
    assert_eq!(fixture.feed(10, TIMESTAMP), [(addr(10), hex(ECHO))]);

    fixture.feed(10, REQUEST);
    let [(_, time), (_, echo)] = &fixture.feed(10, TIMESTAMP)[..] else { panic!("two frames") };
    assert_eq!((&time[..2], time[3], echo), (&hex("17 2a")[..], 1, &hex(ECHO)));
}

#[test]
fn burst_has_the_effect_of_its_datagrams() {
    assert!(is_documented(PADDING));
    let [single, burst] = [false, true].map(|is_burst| {
        let mut fixture = Fixture::new().joined();
        let rumor = |sequence| RUMOR.replacen("08 01 01", &format!("08 01 0{sequence}"), 1);
        let mut datagrams =
            [[&rumor(1), PADDING], [&rumor(2), ""], [&rumor(3), TIMESTAMP], [&rumor(4), ""]]
                .map(|frames| fixture.datagram(8, &frames));
        // The second is forged, and the first comes twice.
        *datagrams[1].last_mut().unwrap() ^= 1;
        let (datagrams, now) = ([0, 1, 0, 2, 3].map(|it| &datagrams[it][..]), at(fixture.now_ms));
        if is_burst {
            fixture.node.receive_burst(now, addr(8), &datagrams, &mut Vec::new());
        } else {
            datagrams.iter().for_each(|bytes| fixture.node.receive(now, addr(8), bytes));
        }
        (fixture.flush(), fixture.node.status().counters)
    });
    assert_eq!((burst.1.delivered, burst.1.dropped_tag, burst.1.dropped_replayed), (3, 1, 1));
    assert_eq!(burst, single);
}

#[test]
fn run_frame_continues_the_copy_before_it() {
    const RUN: &str = "17 1f fb0700 02 01 01 61 05 01 62";
    assert!(is_documented(RUN));
    let truncated = "17 1f 05 02 01 01 61 05";
    for (frames, delivered) in [([RUMOR, RUN], 3), ([RUN, RUMOR], 1), ([RUMOR, truncated], 1)] {
        let mut fixture = Fixture::new().joined();
        fixture.feed(8, &frames.join(" "));
        assert_eq!(fixture.node.status().counters.delivered, delivered);
    }
}

#[test]
fn parts_have_the_effect_of_their_frame_in_any_order() {
    const PARTS: [&str; 2] = [
        "17 28 fb1100 00 fb1900 fb0000 00 08 01 01 fd15cd853dfe",
        "17 28 fb1600 01 fb1900 fb0a00 9c9717 03 00 01 01 08 06 62616e616e61",
    ];
    assert!(PARTS.into_iter().all(is_documented));
    let mut whole = Fixture::new().joined();
    let datagram = whole.datagram(8, &[RUMOR]);
    whole.node.receive(at(whole.now_ms), addr(8), &datagram);
    let relayed = whole.flush();

    for (order, is_burst) in [([0, 1], false), ([1, 0], false), ([0, 1], true), ([1, 0], true)] {
        let mut fixture = Fixture::new().joined();
        let datagrams = PARTS.map(|part| fixture.datagram(8, &[part]));
        let datagrams = order.map(|index| &datagrams[index][..]);
        let now = at(fixture.now_ms);
        if is_burst {
            fixture.node.receive_burst(now, addr(8), &datagrams, &mut Vec::new());
        } else {
            datagrams.iter().for_each(|bytes| fixture.node.receive(now, addr(8), bytes));
        }

        assert_eq!(fixture.flush(), relayed);
        assert_eq!(fixture.node.status().counters.delivered, 1);
    }
}
