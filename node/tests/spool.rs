//! Subscriptions that fall behind spool to disk.
//!
//! This is the only test of its process, because the limit on spools is per process, and it counts
//! that process's files.

#![cfg(target_os = "linux")]
#![expect(clippy::unwrap_used, reason = "a test may panic")]

#[expect(dead_code, reason = "the other tests use the rest")]
#[path = "library/harness.rs"]
mod harness;

use std::fs;
use std::path::Path;

use futures_util::{FutureExt, StreamExt};
use gossip_node::{Builder, Handle, Item, MessageId, StartAt, Update};
use harness::*;

const RETENTION: usize = 6_000;
/// More messages than a follower holds in memory.
const IN_MEMORY: usize = 2_500;
const PAYLOAD: [u8; 4_000] = [b'x'; 4_000];
const MIB: u64 = 1 << 20;

/// The length of all open files in `directory`.
fn spooled_bytes(directory: &Path) -> u64 {
    let directory = directory.canonicalize().unwrap();
    let descriptors = fs::read_dir("/proc/self/fd").unwrap().flatten().map(|entry| entry.path());
    let is_spool = |path: &_| fs::read_link(path).is_ok_and(|it| it.starts_with(&directory));
    descriptors.filter(is_spool).filter_map(|path| Some(fs::metadata(path).ok()?.len())).sum()
}

fn spooling(directory: &Path) -> Builder {
    builder().limits(retaining(RETENTION)).spool_dir(directory)
}

/// Sends `count` messages, and lets a subscription that keeps up read each burst. A sender never waits
/// for followers, so this waits until the threads of that many `spools` have had their turn.
fn import(
    node: &Handle,
    topic: &str,
    count: usize,
    spools: usize,
    directory: &Path,
) -> Vec<MessageId> {
    let live = node.subscribe_from(Some(topic), StartAt::Now).unwrap();
    let spooled = spooled_bytes(directory);
    let mut ids = Vec::new();
    while ids.len() < count {
        let before = ids.len();
        node.send_all(topic, &[PAYLOAD; 20], &mut ids).unwrap();
        assert!(ids[before..].iter().all(|id| next_message(&live).id == *id));

        let due = spools * ids.len().saturating_sub(IN_MEMORY) * PAYLOAD.len();
        wait_until("the spools keep up", || {
            // The loop checks on its followers only while it is awake.
            node.info().unwrap();
            spooled_bytes(directory) >= spooled + due as u64
        });
    }
    ids
}

fn id_of(item: Item) -> MessageId {
    match item {
        Item::Message(message) => message.id,
        Item::Gap(gap) => panic!("missed {gap}"),
    }
}

#[test]
fn slow_subscriptions_spool() {
    let directory = TempDir::new();
    fs::create_dir_all(directory.path()).unwrap();
    for case in [keeping_up, blocking, beside_a_history, asynchronous, never_reading] {
        case(directory.path());
        wait_until("the spools are closed", || spooled_bytes(directory.path()) == 0);
    }
}

fn keeping_up(directory: &Path) {
    let node = spooling(directory).spawn().unwrap();
    let subscription = node.subscribe("t").unwrap();
    for _ in 0..90 {
        let ids = import(&node, "t", 100, 0, directory);
        assert_eq!(spooled_bytes(directory), 0);
        assert!(ids.iter().all(|id| next_message(&subscription).id == *id));
    }
}

fn beside_a_history(directory: &Path) {
    let data = TempDir::new();
    let node = spooling(directory).data_dir(data.path()).history_bytes_max(0).spawn().unwrap();
    let subscription = node.subscribe("t").unwrap();
    let ids = import(&node, "t", 2 * RETENTION, 1, directory);
    assert!(spooled_bytes(directory) > 0);
    assert!(ids.iter().all(|id| next_message(&subscription).id == *id));
}

fn blocking(directory: &Path) {
    let node = spooling(directory).spawn().unwrap();
    let subscription = node.subscribe("t").unwrap();
    let mut reader = node.reader(Some("t"), StartAt::Beginning).unwrap();

    // The second round begins after they have caught up.
    for _ in 0..2 {
        let ids = import(&node, "t", 2 * RETENTION, 2, directory);
        assert!(spooled_bytes(directory) > 0);
        assert_eq!(fs::read_dir(directory).unwrap().count(), 0, "the files have no name");

        assert!(ids.iter().all(|id| next_message(&subscription).id == *id));
        let items = std::iter::from_fn(|| reader.read(TIMEOUT)).flat_map(|batch| batch.items);
        assert!(items.take(ids.len()).map(id_of).eq(ids));
        assert_eq!(spooled_bytes(directory), 0);
    }

    // A spool outlives its node.
    let ids = import(&node, "t", 2 * RETENTION, 2, directory);
    node.shutdown().unwrap();
    assert!(subscription.map(id_of).eq(ids));
}

fn asynchronous(directory: &Path) {
    let executor = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    executor.block_on(async {
        let node = spooling(directory).spawn_async().unwrap();
        let updates = node.subscribe("t").await.unwrap();
        let mut ids = updates.filter_map(|update| {
            std::future::ready(match update {
                Update::Message(message) => Some(message.id),
                Update::Gap(gap) => panic!("missed {gap}"),
                Update::Connectivity(_) => None,
            })
        });

        for _ in 0..2 {
            // This leaves a read in progress, as the losing branch of a `select!` does.
            assert_eq!(ids.next().now_or_never(), None);
            for id in import(node.blocking(), "t", 2 * RETENTION, 1, directory) {
                assert_eq!(tokio::time::timeout(TIMEOUT, ids.next()).await, Ok(Some(id)));
            }
        }
        node.shutdown().await.unwrap();
    });
}

/// It stops at its share of the limit, and leaves room for a slow one.
fn never_reading(directory: &Path) {
    let node = spooling(directory).spool_bytes_max(128 * MIB).spawn().unwrap();
    let mut stalled = node.subscribe("t").unwrap();
    import(&node, "t", 3 * RETENTION, 1, directory);
    import(&node, "t", 2 * RETENTION, 0, directory);
    wait_until("the spool is full", || spooled_bytes(directory) >= 60 * MIB);
    assert!(spooled_bytes(directory) <= 64 * MIB);

    let slow = node.subscribe_from(Some("other"), StartAt::Now).unwrap();
    let ids = import(&node, "other", RETENTION + 3_000, 1, directory);
    assert!(ids.iter().all(|id| next_message(&slow).id == *id));

    node.shutdown().unwrap();
    assert!(stalled.any(|item| matches!(item, Item::Gap(_))));
}
