//! Receipts, and the extensions for back-pressure.
//!
//! A receipt is an extension frame that reports on a message: the sender refused it, holds it but
//! is stopping, or will keep it.

use super::large_messages::assert_sent;
use super::*;

/// The node refuses a message whose payload exceeds its limit. When node 8 asks whether it has the
/// message (`HAVE`), it must report the refusal instead of sending an acknowledgement (`GOT`).
#[test]
fn refused_message_gets_receipt_instead_of_got() {
    let mut fixture =
        Fixture::with_config(|config| config.limits_mut().text_bytes_max = 1).joined();
    fixture.feed(8, RUMOR);
    assert_eq!(fixture.feed(8, HAVE), [(addr(8), hex(RECEIPT_REFUSED))]);
}

/// Node 8 says that it is stopping, and the node promises to keep its message. Once the node has
/// itself begun to stop (`hand_over`), it makes no such promise.
#[test]
fn only_running_node_confirms_keeping_a_message() {
    let mut fixture = Fixture::new().joined();
    fixture.feed(8, RUMOR);
    assert_eq!(fixture.feed(8, RECEIPT_STOPPING), [(addr(8), hex(RECEIPT_KEPT))]);
    fixture.node.hand_over(at(fixture.now_ms));
    assert_sent(&fixture.flush(), 8, RECEIPT_STOPPING);
    assert_eq!(fixture.feed(8, RECEIPT_STOPPING), []);
}

/// A request to pause is forwarded to the other neighbour, but only the first time.
#[test]
fn back_pressure_is_forwarded() {
    let mut fixture = Fixture::new().joined();
    for request in [LARGE_BACK_PRESSURE, LONG_BACK_PRESSURE] {
        assert_eq!(fixture.feed(8, request), [(addr(10), hex(request))]);
        assert_eq!(fixture.feed(10, request), []);
    }
}
