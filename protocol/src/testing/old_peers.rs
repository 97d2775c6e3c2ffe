//! Large messages beside a peer that lacks chunks, as one of release 577b404 does.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use crate::datagram::frame::Frame;
use crate::testing::table::{Table, addr};
use crate::{NodeId, Notice};

const SECOND: Duration = Duration::from_secs(1);

/// A triangle in which nodes 1 and 3 know that node 2 lacks chunks. Counts the extension frames sent
/// to node 2, and the requests and listings that it sends.
fn with_an_old_node() -> (Table, Rc<Cell<(u32, u32)>>) {
    let mut table = Table::ring(3);
    table.run(SECOND * 3);
    for (node, peer) in [(1, 2), (3, 2), (2, 1), (2, 3)] {
        table.node(node).fx.sessions.set_features(NodeId(peer), 0);
    }
    let counts = Rc::new(Cell::new((0, 0)));
    let seen = Rc::clone(&counts);
    table.passes = Box::new(move |from, to, frames| {
        for frame in frames {
            let (extensions, requests) = seen.get();
            let is_extension = to == 2 && matches!(frame, Frame::Extension { .. });
            let is_request = from == 2 && matches!(frame, Frame::Want(_) | Frame::Ranges(_));
            seen.set((extensions + u32::from(is_extension), requests + u32::from(is_request)));
        }
        true
    });
    (table, counts)
}

#[test]
fn what_fits_a_datagram_travels_whole_in_both_directions() {
    let (mut table, counts) = with_an_old_node();
    for node in 1..=3 {
        table.send(node, &"x".repeat(60_000));
    }
    table.run(SECOND);
    assert_eq!([1, 2, 3].map(|node| table.held(node)), [3; 3]);
    assert_eq!((counts.get().0, table.node(1).next_notice()), (0, None));
}

#[test]
fn a_larger_message_is_reported_once_and_never_requested_again() {
    let (mut table, counts) = with_an_old_node();
    for text in ["x".repeat(60_001), "banana".into(), "y".repeat(100_000)] {
        table.send(1, &text);
    }
    table.run(SECOND * 10);
    assert_eq!([1, 2, 3].map(|node| table.held(node)), [3, 1, 3]);
    let notice = Notice::LargeMessagesUnsupported { addr: addr(2).addr };
    assert_eq!([(); 2].map(|()| table.node(1).next_notice()), [Some(notice), None]);
    assert_eq!(table.node(1).in_flight(), 0);

    let (extensions, requests) = counts.get();
    table.send(3, "cherry");
    table.run(SECOND * 60);
    assert_eq!((table.held(2), extensions, counts.get()), (2, 0, (0, requests)));
}
