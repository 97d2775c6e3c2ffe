//! `enqueue` and `flush` neither lose nor reorder a message.

use std::assert_matches;
use std::time::Duration;

use futures_util::FutureExt;
use gossip_node::protocol::Timing;
use gossip_node::{AsyncHandle, Builder, Error, Handle, Limits, Refused, ShutdownError, StartAt};

use crate::harness::*;

fn expect(node: &Handle, payloads: &[String]) {
    let subscription = node.subscribe_prefix("t", StartAt::Beginning).unwrap();
    payloads.iter().for_each(|it| assert_eq!(next_message(&subscription).payload, it.as_bytes()));
}

/// Mutes a node, and fills its window and its queue. Returns it, its peer and the queued payloads.
/// Each attempt that finds the queue full drops its future.
fn stalled(builder: Builder) -> (AsyncHandle, Handle, Vec<String>) {
    let builder = builder.timing(Timing { suspect_after: TIMEOUT, ..Timing::default() });
    let node = builder.clone().spawn_async().unwrap();
    let peer = builder.join([node.blocking().local_addr()]).spawn().unwrap();
    node.blocking().send_confirmed("other", "linked", 1, TIMEOUT).unwrap();
    mute(node.blocking());
    let mut payloads = numbered(3_000);
    payloads.retain(|it| node.enqueue("t", it).now_or_never().map(Result::unwrap).is_some());
    assert!(payloads.len() >= 1_024);
    (node, peer, payloads)
}

#[test]
fn stream_stays_ordered_across_topics() {
    let directory = TempDir::new();
    for sender in [builder(), builder().data_dir(directory.path())] {
        let [node, peer] = pair(sender);
        node.set_faults(vec![loss(0.05, &[])]).unwrap();
        let mut payloads = numbered(3_000);
        payloads[1_500] = "x".repeat(4 << 20);
        for (index, payload) in payloads.iter().enumerate() {
            node.enqueue(["t1", "t2"][index / 7 % 2], payload).unwrap();
        }
        node.flush().unwrap();
        assert_eq!(node.send("other", "next").unwrap().sequence, 3_001);
        expect(&peer, &payloads);
    }
}

#[test]
fn invalid_message_is_refused_at_once() {
    let node =
        builder().limits(Limits { text_bytes_max: 2_000, ..Limits::default() }).spawn().unwrap();
    assert_matches!(node.enqueue("t", ""), Err(Error::Refused(Refused::Empty)));
    assert_matches!(node.enqueue("t", [0; 2_001]), Err(Error::Refused(Refused::TooLong { .. })));
    assert_matches!(node.enqueue(&"t".repeat(9_999), "x"), Err(Error::Topic(_)));
    node.flush().unwrap();
    node.shutdown().unwrap();
    assert_matches!(node.enqueue("t", "x"), Err(Error::Stopped));
}

#[test]
fn closed_window_and_dropped_futures_lose_nothing() {
    let (node, peer, mut payloads) = stalled(builder());
    drop(node.flush().now_or_never());
    node.blocking().set_faults(Vec::new()).unwrap();
    node.blocking().enqueue("t", "last").unwrap();
    payloads.push("last".into());
    expect(&peer, &payloads);
}

#[test]
fn shutdown_hands_over_the_queue() {
    let (node, peer, payloads) = stalled(builder().handover_timeout(TIMEOUT));
    assert!(node.shutdown().now_or_never().is_none());
    node.blocking().set_faults(Vec::new()).unwrap();
    node.blocking().wait().unwrap();
    expect(&peer, &payloads);
}

#[test]
fn failed_shutdown_reports_the_queue() {
    let (node, _peer, payloads) = stalled(builder().handover_timeout(Duration::ZERO));
    let Err(ShutdownError::Undelivered(ids)) = node.blocking().shutdown() else { panic!() };
    let queued = ids.iter().filter(|id| id.sequence > 1);
    assert_eq!(queued.count(), payloads.len());
}

#[test]
fn shutdown_saves_the_queue() {
    let (directory, payloads) = (TempDir::new(), numbered(500));
    let start =
        || builder().data_dir(directory.path()).handover_timeout(Duration::ZERO).spawn().unwrap();
    let node = start();
    payloads.iter().for_each(|payload| node.enqueue("t", payload).unwrap());
    node.shutdown().unwrap();
    expect(&start(), &payloads);
}

#[test]
fn loop_of_sends_keeps_its_ids_and_order() {
    let ([node, peer], payloads) = (pair(builder()), numbered(2_000));
    let sequences = payloads.iter().map(|payload| node.send("t", payload).unwrap().sequence);
    assert!(sequences.eq(1..=2_000));
    expect(&peer, &payloads);
}
