//! Custom signals: control messages that a broadcast strategy defines for its own use.
//!
//! The node under test has the neighbours 8 and 10. The frame `CUSTOM_SIGNAL` is signal 5 about the
//! message in `RUMOR`, and `CUSTOM_DATA` is signal 6 with two bytes of data.

use gossip_protocol::strategy::{
    self, About, Context, CopyKind, Factory, LinkId, Message, Signal, SignalKind, Strategy,
};

use super::large_messages::assert_sent;
use super::*;

/// A strategy that sends signal 5 about each message, and echoes signal 6 back to its sender.
#[derive(Debug)]
struct Example;

impl Strategy for Example {
    fn on_publish(&mut self, _: &mut Context<'_>, _: &Message<'_>) {}

    fn on_copy(&mut self, cx: &mut Context<'_>, message: &Message<'_>, from: LinkId, _: CopyKind) {
        for link in cx.links().filter(|link| *link != from) {
            cx.signal(link, SignalKind::custom(5), About { id: message.id(), value: 2 });
        }
    }

    fn on_signal(&mut self, cx: &mut Context<'_>, from: LinkId, signal: &Signal<'_>) {
        if signal.kind() == SignalKind::custom(6) {
            cx.signal_data(from, signal.kind(), signal.data());
        }
    }
}

fn with_example(mut fixture: Fixture) -> Fixture {
    // Registration fails if another test in this process has already done it.
    let _ = strategy::register(Factory::new("example", "a test", |_| Example));
    fixture.node.set_strategy(at(0), "example".parse().unwrap());
    fixture
}

#[test]
fn signal_carries_strategy_hash() {
    // The hash follows the frame kind, the extension kind and the length.
    assert_eq!(hex(CUSTOM_SIGNAL)[3..7], blake3::hash(b"example").as_bytes()[..4]);
    let mut fixture = with_example(Fixture::new());
    assert_sent(&fixture.feed(8, RUMOR), 10, CUSTOM_SIGNAL);
    assert_eq!(fixture.feed(8, CUSTOM_DATA), [(addr(8), hex(CUSTOM_DATA))]);
    let with_other_hash = "17 0d 09 00000000 06 00 02 abcd";
    assert_eq!(fixture.feed(8, with_other_hash), []);
    // A node with another strategy ignores the signal.
    assert_eq!(Fixture::new().feed(8, CUSTOM_DATA), []);
}
