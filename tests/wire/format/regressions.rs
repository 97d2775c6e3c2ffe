//! Bugs that random simulations found, and that need an exact sequence of frames.
//!
//! The node under test is node 9. The tests act as its neighbours 8 and 10, and as node 12, which is
//! no neighbour.

use super::large_messages::assert_sent;
use super::*;

/// Counts the frames to a node that are of the same kind as `example`.
fn count(sent: &[Sent], to: u32, example: &str) -> usize {
    let example = hex(example);
    let kind = &example[..if example[0] == EXTENSION_KIND { 2 } else { 1 }];
    sent.iter().filter(|(receiver, frame)| *receiver == addr(to) && frame.starts_with(kind)).count()
}

/// Advances time while both neighbours send heartbeats and echo timestamps. Returns the frames that
/// the node's timers caused.
fn advance_with_neighbours(fixture: &mut Fixture, seconds: u64) -> Vec<Sent> {
    let mut all = Vec::new();
    for ms in 0..seconds * 1_000 {
        let sent = fixture.advance(1);
        for node in [8, 10] {
            if ms % 500 == 0 {
                fixture.feed(node, HEARTBEAT);
            }
            if count(&sent, node, TIMESTAMP) > 0 {
                let micros = u32::try_from(fixture.now_ms * 1_000).unwrap();
                fixture.feed(node, &format!("16 fc{:08x}", micros.swap_bytes()));
            }
        }
        all.extend(sent);
    }
    all
}

/// A new link counts its copies from zero, so a late copy could exceed the message's limit.
#[test]
fn late_copy_is_not_relayed_on_a_renewed_link() {
    for (is_renewed, copies) in [(false, 1), (true, 0)] {
        let mut fixture = Fixture::new().joined();
        fixture.feed(8, RUMOR);
        if is_renewed {
            for frame in [UNLINK, LINK_REQUEST, HEARTBEAT] {
                fixture.feed(10, frame);
            }
        }
        assert_eq!(count(&fixture.feed(8, RUMOR), 10, RUMOR), copies);
        fixture.node.send(at(0), b"banana", 3).unwrap();
        let sent = fixture.flush();
        assert!(sent.iter().any(|(to, _)| *to == addr(10)), "the link is up");
    }
}

/// On a long path, the answer would be outdated on arrival, and be answered in turn.
#[test]
fn outdated_wave_is_not_answered_during_a_pause() {
    let (mut fixture, outdated) = (Fixture::new().joined(), "11 03");
    fixture.feed(8, BACK_PRESSURE);
    assert_eq!(fixture.feed(10, outdated), []);
    fixture.advance(200);
    assert_sent(&fixture.feed(10, outdated), 10, BACK_PRESSURE);
}

/// Node 8 requests a message that it has sent itself. At first the two may have crossed, so it gets
/// no copy, and no date either, which would stand for an eviction. Later it must have forgotten
/// the message, and the copy tells it the age.
#[test]
fn request_for_a_returned_message_gets_no_date_and_then_a_copy() {
    let a_minute_old =
        "17 0a 1e 08 01 01 fd15cd853dfe9c9717 03 01 01 01 08 06 62616e616e61 05 00 00 fb60ea";
    let mut fixture = Fixture::new().joined();
    fixture.feed(8, a_minute_old);
    let sent = fixture.feed(8, WANT_FIRST);
    assert_eq!((count(&sent, 8, DATES), count(&sent, 8, a_minute_old)), (0, 0));
    advance_with_neighbours(&mut fixture, 2);
    assert_eq!(count(&fixture.feed(8, WANT_FIRST), 8, a_minute_old), 1);
}

/// Failure detection does not watch node 12, and each request to it delays the gap.
#[test]
fn silent_non_neighbour_is_given_up_after_twenty_seconds() {
    let mut fixture = Fixture::new().joined();
    fixture.establish_session(12);
    assert_sent(&fixture.feed(12, HAVE), 12, WANT_FIRST);
    advance_with_neighbours(&mut fixture, 15);
    assert_eq!(fixture.node.status().missing, 1);
    advance_with_neighbours(&mut fixture, 8);
    assert_eq!(fixture.node.status().missing, 0);
    advance_with_neighbours(&mut fixture, 10);
    assert_eq!(fixture.node.delivery_status().gaps, 1);
}

/// Node 12 was paused for 7 s and is never measured again, so the neighbours have to be.
#[test]
fn gap_timeout_recovers_from_late_echoes() {
    let mut fixture = Fixture::new().joined();
    let usual = fixture.node.gap_timeout();
    advance_with_neighbours(&mut fixture, 7);
    fixture.establish_session(12);
    fixture.feed(12, &ECHO.repeat(8));
    assert!(fixture.node.gap_timeout() > usual * 2);
    advance_with_neighbours(&mut fixture, 15);
    assert_eq!(fixture.node.gap_timeout(), usual);
}
