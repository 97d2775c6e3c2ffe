//! A strategy that the embedding program registers.

use gossip_node::protocol::Spreading;
use gossip_node::strategy::{
    self, Context, CopyKind, Factory, LinkId, Message, Signal, SignalKind, Strategy,
};

use crate::harness::*;

const OFFER: SignalKind = SignalKind::custom(0);
const ACCEPT: SignalKind = SignalKind::custom(1);

/// The publisher signals `OFFER` to each neighbour, and sends the message to those that reply with
/// `ACCEPT`. Receivers do not relay it.
#[derive(Debug)]
struct Offering;

impl Strategy for Offering {
    fn on_publish(&mut self, cx: &mut Context<'_>, message: &Message<'_>) {
        cx.links().for_each(|link| cx.signal(link, OFFER, message.id()));
    }

    fn on_copy(&mut self, _: &mut Context<'_>, _: &Message<'_>, _: LinkId, _: CopyKind) {}

    fn on_signal(&mut self, cx: &mut Context<'_>, from: LinkId, signal: &Signal<'_>) {
        for id in signal.ids() {
            match signal.kind() {
                OFFER => cx.signal(from, ACCEPT, id),
                _ => cx.send_copy(from, id),
            }
        }
    }
}

#[test]
fn registered_strategy_delivers() {
    let strategy = strategy::register(Factory::new("offering", "a test", |_| Offering)).unwrap();
    // Repair is off, so that only the strategy can deliver the message.
    let spreading = Spreading { strategy, repair: false, ..Spreading::default() };
    let first = builder().spreading(spreading).spawn().unwrap();
    let second = builder().spreading(spreading).join([first.local_addr()]).spawn().unwrap();
    wait_until("the nodes are linked", || neighbours(&first) == 1 && neighbours(&second) == 1);
    let subscription = second.subscribe("fruit").unwrap();
    first.send("fruit", b"banana").unwrap();
    assert_eq!(&*next_message(&subscription).payload, b"banana");
}
