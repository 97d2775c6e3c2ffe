//! Requests for messages that a node does not hold.
//!
//! The node under test is node 9, and 8.1 is node 8's first message. `WANT` requests 8.2 to 8.5,
//! and `LACKS` says that they will not be sent. A `TIMESTAMP` precedes each request, to measure the
//! RTT.

use super::*;

#[test]
fn replies_to_want_for_missing_messages_with_lacks() {
    let mut fixture = Fixture::new();
    fixture.feed(8, RUMOR);
    // Node 10 requests 8.1 to 8.5, of which node 9 holds only the first.
    let sent = fixture.feed(10, "03 01 08 01 01 04");
    assert_eq!(sent, [(addr(10), hex(LACKS)), (addr(10), hex(REPAIRED))]);
}

/// Both neighbours announce 8.2 to 8.5. When node 8 replies that it lacks them, node 9 requests
/// them from node 10 instead.
#[test]
fn lacks_frame_redirects_request_to_another_peer() {
    let mut fixture = Fixture::new().joined();
    let have = "01 01 08 01 02 03";
    assert_eq!(fixture.feed(8, have), [(addr(8), hex(TIMESTAMP)), (addr(8), hex(WANT))]);
    // The messages are already requested from node 8, so node 10 gets an empty `Got`.
    assert_eq!(fixture.feed(10, have), [(addr(10), hex("02 00"))]);
    assert_eq!(fixture.feed(8, LACKS), [(addr(10), hex(TIMESTAMP)), (addr(10), hex(WANT))]);
}

/// `DATES` says that the evicted message 8.1 is 3 s old. That is before the subscription began, so
/// the subscription skips it instead of reporting a gap.
#[test]
fn subscription_from_now_skips_gap_dated_before_it() {
    use gossip_protocol::StartAt;

    let mut fixture = Fixture::new().joined();
    let mut subscription = fixture.node.subscribe(None, StartAt::Now);
    // The node lacks the message, so it passes the date on.
    assert_eq!(fixture.feed(8, DATES), [(addr(10), hex(DATES))]);
    // Both neighbours stay alive and echo timestamps until the gap timeout has passed.
    for _ in 0..70 {
        fixture = fixture.joined();
        for (to, frame) in fixture.advance(100) {
            if let Some(stamp) = frame.strip_prefix(&hex(TIMESTAMP)[..1]) {
                let stamp: Vec<_> = stamp.iter().map(|byte| format!("{byte:02x}")).collect();
                let echo = format!("{} {}", &ECHO[..2], stamp.concat());
                fixture.feed(u32::from(to.port()) - 7000, &echo);
            }
        }
    }
    let batch = fixture.node.read(at(fixture.now_ms), &mut subscription);
    let skipped = batch.skipped.iter().filter(|position| !position.is_read_time());
    assert_eq!((batch.items.len(), skipped.count()), (0, 1));
    // The node itself still reports the gap.
    assert_eq!(fixture.node.next_gap().map(|gap| gap.count()), Some(1));
}
