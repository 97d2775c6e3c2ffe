//! Receipts, and back-pressure on large messages.

use super::large_messages::assert_sent;
use super::*;

#[test]
fn refusal_replaces_got() {
    let mut bench = Bench::with(|config| config.limits_mut().text_bytes_max = 1).joined();
    bench.feed(8, RUMOR);
    assert_eq!(bench.feed(8, HAVE), [(addr(8), hex(RECEIPT_REFUSED))]);
}

#[test]
fn only_running_node_keeps() {
    let mut bench = Bench::new().joined();
    bench.feed(8, RUMOR);
    assert_eq!(bench.feed(8, RECEIPT_STOPPING), [(addr(8), hex(RECEIPT_KEPT))]);
    bench.node.hand_over(at(bench.now));
    assert_sent(&bench.sent(), 8, RECEIPT_STOPPING);
    assert_eq!(bench.feed(8, RECEIPT_STOPPING), []);
}

#[test]
fn large_back_pressure_is_forwarded() {
    let mut bench = Bench::new().joined();
    assert_eq!(bench.feed(8, LARGE_BACK_PRESSURE), [(addr(10), hex(LARGE_BACK_PRESSURE))]);
    assert_eq!(bench.feed(10, LARGE_BACK_PRESSURE), []);
}
