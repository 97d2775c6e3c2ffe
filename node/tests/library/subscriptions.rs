//! What subscriptions and readers yield.

use crossbeam_channel::select;
use gossip_node::{Cursor, Handle, Item, MessageId, Reader, StartAt, Subscription};

use crate::harness::*;

#[test]
fn filters_topic_and_marks_history() {
    let [node, peer] = pair(builder());
    let old = node.send("a", "old").unwrap();
    let from_start = node.subscribe("a").unwrap();
    let from_now = node.subscribe_from(Some("a"), StartAt::Now).unwrap();
    let all = node.subscribe_from(None, StartAt::Now).unwrap();
    let next = |subscription: &Subscription| {
        let message = next_message(subscription);
        (message.id, message.replayed)
    };
    let (replayed, live) = (true, false);
    assert_eq!(next(&from_start), (old, replayed));

    // Each subscription gets only its topic. The empty topic is a topic like any other.
    let [other, plain, own] = ["b", "", "a"].map(|topic| node.send(topic, "new").unwrap());
    assert_eq!([next(&from_start), next(&from_now)], [(own, live); 2]);
    assert_eq!([(); 3].map(|()| next(&all).0), [other, plain, own]);
    assert_eq!(next(&node.subscribe("").unwrap()), (plain, replayed));

    // A peer's messages arrive in the same way.
    let remote = peer.send("a", "remote").unwrap();
    assert_eq!([next(&from_start).0, next(&from_now).0], [remote; 2]);
}

/// Two nodes whose clocks are two hours apart take turns to send. A new node must replay the
/// messages in the order in which they were sent.
#[test]
fn replays_causally_despite_clock_skew() {
    let ahead = builder().clock_skew_secs(3_600).spawn().unwrap();
    let joining = builder().join([ahead.local_addr()]);
    let behind = joining.clone().clock_skew_secs(-3_600).spawn().unwrap();
    let send = |node: &Handle| node.send_confirmed("t", "x", 1, TIMEOUT).unwrap();
    let ids = [&ahead, &behind, &ahead, &behind, &behind, &ahead].map(send);

    let new = joining.spawn().unwrap();
    wait_until("the new node has the history", || new.status().unwrap().messages == 6);
    let subscription = new.subscribe("t").unwrap();
    let messages = ids.map(|_| next_message(&subscription));
    assert!(messages.iter().all(|message| message.replayed));
    assert!(messages.is_sorted_by_key(|message| message.stamp));
    assert_eq!(messages.map(|message| message.id), ids);
}

#[test]
fn subscriptions_work_with_select() {
    let node = builder().spawn().unwrap();
    let [a, b] = ["a", "b"].map(|topic| node.subscribe(topic).unwrap());
    for topic in ["b", "a", "b"] {
        node.send(topic, "x").unwrap();
        let ready = select! {
            recv(a) -> item => item.map(|_| "a"),
            recv(b) -> item => item.map(|_| "b"),
            default(TIMEOUT) => panic!("neither is ready"),
        };
        assert_eq!(ready, Ok(topic));
    }
}

/// Checks that each of one sender's `ids` arrives once and in order, as a message or inside a gap.
/// Returns how many are in gaps.
fn count_missed(subscription: &Subscription, mut ids: &[MessageId]) -> usize {
    let mut missed = 0;
    while !ids.is_empty() {
        let (first, count) = match subscription.recv_timeout(TIMEOUT).unwrap() {
            Item::Message(message) => (message.id, 1),
            Item::Gap(gap) => {
                missed += gap.count() as usize;
                (gap.first, gap.count() as usize)
            }
        };
        assert_eq!(first, ids[0]);
        ids = &ids[count..];
    }
    missed
}

/// The subscription is not read while far more messages arrive than its channel holds. It misses
/// none, because its node still stores them all.
#[test]
#[ignore = "slow"]
fn stalled_subscriber_gets_retained_messages() {
    let [node, peer] = pair(builder());
    let (stalled, mut ids) = (peer.subscribe("t").unwrap(), Vec::new());
    node.send_all("t", &numbered(50_000), &mut ids).unwrap();
    wait_until("the peer has all messages", || peer.status().unwrap().messages == 50_000);
    assert_eq!(count_missed(&stalled, &ids), 0);
}

#[test]
fn stalled_subscriber_without_spool_gets_gap() {
    let node = builder().limits(retaining(1_000)).spool_bytes_max(0).spawn().unwrap();
    let (stalled, mut ids) = (node.subscribe("t").unwrap(), Vec::new());
    node.send_all("t", &numbered(20_000), &mut ids).unwrap();
    // The node evicts 19,000, but the subscription may have fetched some of them first: 33 batches of
    // up to 512, and 1,024 in its channel.
    let missed = count_missed(&stalled, &ids);
    assert!((19_000 - 33 * 512 - 1_024..=19_000).contains(&missed), "{missed}");
}

/// Of twenty messages of 1 MiB, an unread subscription buffers five: it stops fetching once it
/// exceeds 4 MiB.
#[test]
fn stalled_subscriber_has_bounded_buffer() {
    let (node, mut ids) = (builder().spawn().unwrap(), Vec::new());
    let stalled = node.subscribe("t").unwrap();
    node.send_all("t", &[&vec![0; 1 << 20]; 20], &mut ids).unwrap();
    wait_until("the channel has 5 MiB", || stalled.len() >= 5);
    // These round trips give a faulty subscription time to fetch more than its limit.
    (0..100).for_each(|_| drop(node.status()));
    assert_eq!(stalled.len(), 5);
    assert_eq!(count_missed(&stalled, &ids), 0);
}

/// The sender keeps only the last 1,000 of 3,000 messages, so a node that joins later misses 2,000.
#[test]
fn late_joiner_reports_gap() {
    let (node, mut ids) = (builder().limits(retaining(1_000)).spawn().unwrap(), Vec::new());
    node.send_all("t", &numbered(3_000), &mut ids).unwrap();
    let late = builder().gap_timeout(SHORT_WAIT).join([node.local_addr()]).spawn().unwrap();
    assert_eq!(count_missed(&late.subscribe("t").unwrap(), &ids), 2_000);
    assert_eq!(late.delivery_status().unwrap().gap_messages, 0, "they precede the node");
}

/// Reads until the cursor has reached `last`, and returns the ids of the messages.
fn read_to(reader: &mut Reader, cursor: &mut Cursor, last: MessageId) -> Vec<MessageId> {
    let mut ids = Vec::new();
    while !cursor.positions().any(|position| position.id == last) {
        let batch = reader.read(TIMEOUT).unwrap();
        assert!(!batch.is_empty(), "timed out");
        for item in &batch.items {
            let Item::Message(message) = item else { panic!("{item:?}") };
            ids.push(message.id);
            cursor.advance(item);
        }
        cursor.extend(batch.skipped);
    }
    ids
}

/// A consumer saves its cursor after handling one message and skipping 90 on another topic. After a
/// restart, that cursor must yield exactly the messages that were sent since.
#[test]
fn cursor_resumes_after_restart() {
    let directory = TempDir::new();
    let durable = builder().limits(retaining(100)).data_dir(directory.path());
    let node = durable.clone().spawn().unwrap();
    let mut reader = node.reader(Some("t"), StartAt::Beginning).unwrap();
    assert!(reader.read(SHORT_WAIT).unwrap().is_empty());
    let (handled, mut others) = (node.send("t", "handled").unwrap(), Vec::new());
    node.send_all("other", &numbered(90), &mut others).unwrap();
    let mut cursor = Cursor::default();
    assert_eq!(read_to(&mut reader, &mut cursor, others[89]), [handled]);
    let saved = serde_json::to_string(&cursor).unwrap();

    // These evict most of what was read, which must not appear as a gap after the restart.
    let mut unhandled = Vec::new();
    node.send_all("t", &numbered(95), &mut unhandled).unwrap();
    node.shutdown().unwrap();

    let node = durable.spawn().unwrap();
    let mut cursor: Cursor = serde_json::from_str(&saved).unwrap();
    let mut reader = node.reader(Some("t"), StartAt::Cursor(cursor.clone())).unwrap();
    assert_eq!(read_to(&mut reader, &mut cursor, unhandled[94]), unhandled);
}

#[test]
fn cursor_works_at_another_node() {
    let [node, peer] = pair(builder());
    let (first, mut cursor) = (node.send("t", "first").unwrap(), Cursor::default());
    read_to(&mut node.reader(None, StartAt::Beginning).unwrap(), &mut cursor, first);
    let second = node.send("t", "second").unwrap();
    let resumed = peer.subscribe_from(None, StartAt::Cursor(cursor)).unwrap();
    assert_eq!(next_message(&resumed).id, second);
}
