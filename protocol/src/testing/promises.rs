//! A relay says that a message is coming only while its source can still confirm that.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use crate::MessageId;
use crate::datagram::extension::{Extension, SearchStep};
use crate::datagram::frame::Frame;
use crate::datagram::transfer::{Manifest, TransferFrame};
use crate::ids::set::IdRange;
use crate::testing::network::TestNetwork;
use crate::time::round_trip;

const RTT: Duration = Duration::from_millis(400);

/// When node 2's gap timer starts, relative to the announcement.
#[derive(Clone, Copy)]
enum Timer {
    Before(Duration),
    After(Duration),
}

/// In the line 1–2–3, node 1 announces a message that it is still receiving, and never confirms it.
/// The RTT rises from `lowest` to [`RTT`].
/// Returns how often node 2 answers each question with a promise.
fn promises(lowest: Duration, timer: Timer) -> [usize; 3] {
    let mut network = TestNetwork::with_links(3, &[(1, 2), (2, 3)]);
    network.latency = lowest / 2;
    network.run(Duration::from_secs(5));
    network.latency = RTT / 2;
    let sent_at = round_trip::timestamp(network.now().monotonic);
    network.run(RTT);
    network.feed(2, 1, &[Frame::Echo(sent_at)]);

    let id = MessageId::new(9, 1, 1);
    let search = |token, step: fn(_) -> _| {
        Extension::Search { token, step: step(vec![IdRange::one(id)]) }.encode()
    };
    let (coming, _) = search(0, SearchStep::Coming);
    let promises = Rc::new(Cell::new(0));
    let counted = Rc::clone(&promises);
    network.filter = Box::new(move |_, to, frames| {
        let is_promise =
            |it: &Frame<'_>| matches!(it, Frame::Extension { kind, .. } if *kind == coming);
        counted.set(counted.get() + usize::from(to == 3 && frames.iter().any(is_promise)));
        !frames.iter().any(|frame| matches!(frame, Frame::Extension { .. }))
    });

    let mut body = Vec::new();
    let announce = TransferFrame::Announce { id, manifest: Manifest::of(&[0; 3_000]) };
    let kind = announce.encode_into(&mut body);
    let start_timer = |network: &mut TestNetwork| {
        let now = network.now().monotonic;
        network.node(2).broadcast.store.ledger.expect(now, &[IdRange::one(id)]);
    };
    if let Timer::Before(lead) = timer {
        start_timer(&mut network);
        network.run(lead);
    }
    network.feed(2, 1, &[Frame::Extension { kind, body: &body }]);
    if let Timer::After(lag) = timer {
        network.run(lag);
        start_timer(&mut network);
    }

    // Node 3 asks at once, and after each 1.5 RTTs.
    [1, 2, 3].map(|token| {
        let (kind, body) = search(token, SearchStep::Sought);
        network.feed(2, 3, &[Frame::Extension { kind, body: &body }]);
        network.run(RTT * 3 / 2);
        promises.take()
    })
}

#[test]
fn announced_message_is_promised_for_two_round_trips_behind_a_queue() {
    assert_eq!(promises(RTT / 10, Timer::After(Duration::ZERO)), [1, 1, 0]);
    assert_eq!(promises(RTT, Timer::After(Duration::ZERO)), [0, 0, 0]);
}

#[test]
fn new_gap_timer_does_not_revive_an_old_announcement() {
    assert_eq!(promises(RTT / 10, Timer::After(RTT * 3)), [0, 0, 0]);
}

#[test]
fn new_announcement_does_not_revive_an_old_gap_timer() {
    assert_eq!(promises(RTT / 10, Timer::Before(RTT * 3)), [0, 0, 0]);
}
