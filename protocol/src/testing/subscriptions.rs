//! Tests of where subscriptions begin, what they skip, and how long they wait for a missing
//! message.
//!
//! A subscription yields messages, and *gaps* in place of messages that it cannot deliver. A
//! *cursor* records a reader's *position* in each sender's messages. A batch also lists the
//! positions that it `skipped`, so that the reader can move its cursor past them.

use std::time::Duration;

use crate::datagram::frame::{Frame, Page, Ranges, Summary};
use crate::ids::set::{Checksum, IdRange};
use crate::testing::network::{TestNetwork, UNREAD};
use crate::{Cursor, Item, MessageId, NodeId, NodeOptions, Now, StartAt, Wall};

const SECOND: Duration = Duration::from_secs(1);

/// Two linked nodes that retain `messages_max` messages.
fn pair(messages_max: usize) -> TestNetwork {
    let mut network =
        TestNetwork::with(2, &[(1, 2)], |config| config.limits_mut().messages_max = messages_max);
    network.run(SECOND);
    network
}

/// Describes each item: a message by its payload, and a gap by its range of sequence numbers.
fn describe(items: &[Item]) -> Vec<String> {
    let show = |item: &Item| match item {
        Item::Message(message) => String::from_utf8(message.payload.clone()).unwrap(),
        Item::Gap(gap) => format!("{}..={}", gap.first.sequence, gap.last.sequence),
    };
    items.iter().map(show).collect()
}

fn cursor_after(items: &[Item]) -> Cursor {
    let mut cursor = Cursor::default();
    items.iter().for_each(|item| cursor.advance(item));
    cursor
}

/// A cursor from an earlier network must not hide the messages of a new network with the same ids.
#[test]
fn stale_cursor_skips_nothing() {
    let mut earlier = pair(100);
    let old_ids = ["a", "b", "c"].map(|text| earlier.send(1, text));
    let cursor = cursor_after(&earlier.read(1, StartAt::Beginning));
    earlier.send(1, "d");
    assert_eq!(describe(&earlier.read(1, StartAt::Cursor(cursor.clone()))), ["d"]);

    // A recreated network reuses the ids, with later stamps.
    let mut later = pair(100);
    later.run(SECOND);
    let mut subscription = later.node(2).subscribe(None, StartAt::Cursor(cursor));
    for (text, old_id) in ["x", "y"].into_iter().zip(old_ids) {
        assert_eq!(later.send(1, text), old_id);
        later.run(SECOND);
        let now = later.now();
        let batches = [(); 2].map(|()| later.node(2).read(now, &mut subscription).items);
        assert_eq!(describe(&batches.concat()), [text]);
    }
}

/// Reads all that node 1 has, with a new subscription for each batch.
fn resume(network: &mut TestNetwork, cursor: &mut Cursor) -> Vec<String> {
    let (now, node) = (network.now(), network.node(1));
    let mut items = Vec::new();
    loop {
        // The cursor passes through the form in which it is saved.
        let start = StartAt::Cursor(Vec::from(cursor.clone()).into());
        let mut subscription = node.subscribe("jobs".parse().ok(), start);
        let batch = node.read(now, &mut subscription);
        node.count_losses(&mut subscription);
        if batch.is_empty() {
            return describe(&items);
        }

        batch.items.iter().for_each(|item| cursor.advance(item));
        cursor.extend(batch.skipped);
        items.extend(batch.items);
    }
}

/// Node 1 sends two jobs, and node 2 then sends `noise` messages, of which four evict them.
fn send_jobs(network: &mut TestNetwork, noise: usize) {
    network.send_on(1, "jobs", "a");
    network.send_on(1, "jobs", "b");
    for _ in 0..noise {
        network.run(SECOND);
        network.send_on(2, "noise", "x");
    }
    network.run(SECOND);
}

#[test]
fn cursor_that_ends_in_a_gap_hides_nothing_of_a_recreated_network() {
    let mut earlier = pair(4);
    let mut cursor = Cursor::default();
    send_jobs(&mut earlier, 4);
    assert_eq!(resume(&mut earlier, &mut cursor), ["1..=2"]);
    earlier.run(SECOND);
    assert_eq!(resume(&mut earlier, &mut cursor), [""; 0]);

    for (noise, expected) in [(0, &["a", "b"][..]), (4, &["1..=2"])] {
        let mut later = pair(4);
        later.run(10 * SECOND);
        send_jobs(&mut later, noise);
        assert_eq!(resume(&mut later, &mut cursor.clone()), expected);
    }
}

/// A consumer may stop after any item, and never see the rest of its batch.
#[test]
fn position_of_an_earlier_network_is_removed_before_any_item() {
    let mut earlier = pair(4);
    let mut cursor = Cursor::default();
    send_jobs(&mut earlier, 4);
    resume(&mut earlier, &mut cursor);

    let mut later = pair(4);
    later.run(10 * SECOND);
    send_jobs(&mut later, 0);
    let (now, node) = (later.now(), later.node(1));
    let mut subscription = node.subscribe(None, StartAt::Cursor(cursor.clone()));
    let batch = node.read(now, &mut subscription);

    cursor.extend(batch.skipped);
    assert!(batch.items.is_empty() && cursor.positions().all(|it| it.id.origin.node.0 != 1));
}

#[test]
fn loss_of_a_cursor_without_positions_is_counted_and_history_is_not() {
    let mut network = pair(4);
    let mut early = Cursor::default();
    assert_eq!(resume(&mut network, &mut early), [""; 0]);
    network.run(SECOND);
    send_jobs(&mut network, 4);

    for (mut cursor, counted) in [(Cursor::default(), 0), (early, 1)] {
        assert_eq!(resume(&mut network, &mut cursor), ["1..=2"]);
        assert_eq!(network.node(1).delivery_status().gaps, counted);
    }
}

#[test]
fn start_now_yields_only_later_messages() {
    let mut network = pair(2);
    for text in ["a", "b", "c"] {
        network.send(1, text);
    }
    let (mut subscription, now) = (network.node(1).subscribe(None, StartAt::Now), network.now());
    network.send(1, "d");
    // The first batch only reports the skipped positions.
    let first = network.node(1).read(now, &mut subscription);
    assert_eq!(first.items, []);
    let second = network.node(1).read(now, &mut subscription);
    assert!(matches!(&second.items[..], [Item::Message(it)] if it.payload == b"d" && !it.replayed));
    assert!(network.node(1).read(now, &mut subscription).is_empty());
    assert_eq!(describe(&network.read(1, StartAt::Cursor(first.skipped.into()))), ["d"]);
    assert_eq!(describe(&network.read(1, StartAt::Beginning)), ["1..=2", "c", "d"]);
}

/// A subscription to one topic skips message 3, which is later evicted. A cursor that omits the
/// skipped position then gets a gap for it, and a cursor that includes the position gets none.
#[test]
fn skipped_positions_prevent_false_gaps() {
    let mut network = pair(3);
    let ids = [("other", "a"), ("cache", "b"), ("other", "c")]
        .map(|(topic, text)| network.send_on(1, topic, text));
    let (now, node) = (network.now(), network.node(1));
    let batch = node.read(now, &mut node.subscribe("cache".parse().ok(), StartAt::Beginning));
    assert_eq!(describe(&batch.items), ["b"]);
    assert_eq!(batch.skipped.iter().map(|it| it.id).collect::<Vec<_>>(), [ids[2]]);

    for text in ["d", "e", "f"] {
        network.send_on(1, "cache", text);
    }
    let mut cursor = cursor_after(&batch.items);
    assert_eq!(
        describe(&network.read(1, StartAt::Cursor(cursor.clone()))),
        ["3..=3", "d", "e", "f"]
    );
    cursor.extend(batch.skipped);
    assert_eq!(describe(&network.read(1, StartAt::Cursor(cursor))), ["d", "e", "f"]);
}

/// Node 2's listing names the first message of node 9 as evicted.
#[test]
fn peer_eviction_causes_gap() {
    let mut network = pair(100);
    let checksum = Checksum::of(MessageId::new(9, 1, 1));
    let page = Page { first: MessageId::new(0, 0, 0), end: None };
    let gone = vec![IdRange::one(MessageId::new(9, 1, 1))];
    let summary = Summary { checksum, recent: Vec::new() };
    network.feed(
        1,
        2,
        &[Frame::Ranges(Box::new(Ranges { summary, page, held: Vec::new(), gone }))],
    );
    network.run(SECOND * 20);
    assert_eq!(network.node(1).delivery_status().gaps, 1);
}

#[test]
fn gap_timeout_follows_farthest_neighbour() {
    let mut network = TestNetwork::with_links(3, &[(1, 2), (1, 3)]);
    network.run(SECOND);
    let node = network.node(1);
    for (peer, rtt) in [(3, SECOND * 2), (2, SECOND / 1_000)] {
        (0..100).for_each(|_| _ = node.fx.sessions.on_rtt_sample(node.fx.now, NodeId(peer), rtt));
    }
    assert!(node.gap_timeout() > SECOND * 15, "eight RTTs of node 3: {:?}", node.gap_timeout());
}

/// A message is sent just after the wall clock has stepped back by more than the retention age. It
/// must not be evicted as too old.
#[test]
fn clock_step_back_expires_nothing() {
    let mut network = pair(100);
    network.run(SECOND * 10);
    let (now, mut options) = (network.now(), NodeOptions::default());
    options.retention_age = Some(SECOND);
    network.node(1).set_options(options);
    network.node(1).tick(now);
    let id = network.node(1).send(Now { wall: Wall(1), ..now }, b"banana", 1).unwrap();
    assert!(network.node(1).holds(id));
}

/// Starts node 2 with a subscription from now, a second before its network is up. Node 1 sends
/// "new" during that second. Returns what the subscription yields.
fn read_with_late_network(network: &mut TestNetwork) -> Vec<String> {
    network.run(SECOND * 3);
    network.start(2, 100, &[1]);
    let mut subscription = network.node(2).subscribe(None, StartAt::Now);
    network.filter = Box::new(|_, _, _| false);
    network.run(SECOND / 2);
    network.send(1, "new");
    network.run(SECOND / 2);
    network.filter = Box::new(|_, _, _| true);
    let mut items = Vec::new();
    for _ in 0..100 {
        network.run(SECOND / 5);
        let now = network.now();
        items.extend(network.node(2).read(now, &mut subscription).items);
    }
    describe(&items)
}

/// Node 2 fetches 500 older messages after it has subscribed. The subscription must skip them,
/// whether their send time is far in the past or far in the future.
#[test]
fn start_now_skips_late_history_whatever_its_clock() {
    for wall in [Wall(1), Wall(1 << 60)] {
        let mut network = pair(1_000);
        let now = Now { wall, ..network.now() };
        for _ in 0..500 {
            network.node(1).send_anyway(now, b"old", 1).unwrap();
        }
        assert_eq!(read_with_late_network(&mut network), ["new"]);
        assert_eq!(network.stored_count(2), 501);
    }
}

/// Node 2 restarts and sends at once, while its older message is still on the way. A low retention
/// also lowers the largest message, so the store has room to wait.
#[test]
fn low_retention_keeps_history_in_order() {
    let mut network = TestNetwork::with(2, &[(1, 2)], |config| {
        config.limits_mut().retained_bytes_max = 2 << 20;
    });
    network.run(SECOND);
    network.send(2, "old");
    network.run(SECOND);

    network.start(2, 2, &[1]);
    network.filter =
        Box::new(|_, to, frames| to != 2 || frames.iter().all(|it| it.copy(NodeId(1)).is_none()));
    network.run(SECOND / 2);
    network.send(2, "new");
    assert_eq!(network.stored_count(2), 1);
    let (mut subscription, now) =
        (network.node(2).subscribe(None, StartAt::Beginning), network.now());
    let mut items = network.node(2).read(now, &mut subscription).items;

    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 3);
    let now = network.now();
    items.extend(network.node(2).read(now, &mut subscription).items);
    assert_eq!(describe(&items), ["old", "new"]);
}

/// Node 1 holds only one message, so it has evicted those of 38 incarnations of node 2. The
/// restarted node 2 counts them as gaps, but they precede its subscription, which must not yield
/// them. This also holds if node 1 has restarted from saved state.
#[test]
fn start_now_skips_earlier_gaps() {
    for is_restored in [false, true] {
        let mut network = pair(1);
        for incarnation in 2..40 {
            network.start(2, incarnation, &[1]);
            network.send(2, "old");
            network.run(SECOND);
        }
        network.send(1, "old");
        network.run(SECOND * 3);
        if is_restored {
            let node = network.node(1);
            let (evicted, first) = (node.save_evicted(), node.stored().start);
            let saved = [(node.save_message(first).unwrap(), UNREAD)];
            network.start(1, 2, &[2]);
            let now = network.now();
            network.node(1).restore(now, Some(&evicted), first, saved).unwrap();
        }
        network.kill(2);
        assert_eq!(read_with_late_network(&mut network), ["new"]);
        assert!(network.node(2).broadcast.store.ledger.gap_count() >= 38);
    }
}

/// Node 1 holds only one message, so it evicts "a" while node 2 is unreachable. That message was
/// sent after node 2 subscribed, so the subscription must yield a gap for it.
#[test]
fn start_now_reports_later_gaps() {
    let mut network = pair(1);
    let mut subscription = network.node(2).subscribe(None, StartAt::Now);
    network.filter = Box::new(|_, _, _| false);
    network.send(1, "a");
    network.send(1, "b");
    network.run(SECOND * 3);
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 20);
    let now = network.now();
    assert_eq!(describe(&network.node(2).read(now, &mut subscription).items), ["1..=1", "b"]);
}

/// Node 1 restores a new message after its wall clock has jumped far ahead. The jump must not make
/// the message look older than node 2's subscription.
#[test]
fn clock_jump_during_restart_skips_nothing() {
    let mut network = pair(100);
    let mut subscription = network.node(2).subscribe(None, StartAt::Now);
    network.send(1, "new");
    let saved = [(network.node(1).save_message(0).unwrap(), UNREAD)];
    network.start(1, 2, &[2]);
    let ahead = Now { wall: Wall(1 << 60), ..network.now() };
    network.node(1).restore(ahead, None, 0, saved).unwrap();
    network.run(SECOND * 10);
    let now = network.now();
    assert_eq!(describe(&network.node(2).read(now, &mut subscription).items), ["new"]);
}

#[test]
fn gap_timeout_follows_a_raised_suspect_after() {
    let timeout_secs = |suspect_after_secs: u32, options: NodeOptions| {
        let mut network = TestNetwork::with(2, &[(1, 2)], |config| {
            let suspect_after = SECOND * suspect_after_secs;
            config.timing = crate::Timing { suspect_after, ..Default::default() }.into();
        });
        network.node(1).set_options(options);
        network.node(1).gap_timeout().as_secs()
    };
    let with_timeout = |secs| NodeOptions { gap_timeout: SECOND * secs, ..NodeOptions::default() };
    let off = NodeOptions { partition_wait: Some(Default::default()), ..NodeOptions::default() };

    assert_eq!([1, 2, 10].map(|it| timeout_secs(it, NodeOptions::default())), [5, 5, 25]);
    assert_eq!([1, 24, 60].map(|it| timeout_secs(10, with_timeout(it))), [1, 25, 60]);
    assert_eq!(timeout_secs(10, off), 5);
}
