//! Tests of restoring a node from saved state that is intact or damaged.
//!
//! A *stamp* is the logical time that orders a message. A *gap* is what a subscription yields in
//! place of messages that the node cannot deliver.

use std::assert_matches;
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use crate::testing::network::{TestNetwork, UNREAD};
use crate::{Item, Now, RestoreError, StartAt, Wall};

const SECOND: Duration = Duration::from_secs(1);

/// The saved state of node 1: the arguments of `Node::restore`.
#[derive(Clone)]
struct Saved {
    /// The eviction record: the known ids whose messages are not stored, and the stamp clock.
    evicted: Vec<u8>,
    /// The store index of the first of `messages`.
    first: u64,
    messages: Vec<Vec<u8>>,
}

impl Saved {
    fn of(network: &mut TestNetwork) -> Self {
        let node = network.node(1);
        let messages = node.stored().map(|index| node.save_message(index).unwrap()).collect();
        Self { evicted: node.save_evicted(), first: node.stored().start, messages }
    }

    /// Restarts node 1 of a pair with these bytes.
    fn restore(&self, network: &mut TestNetwork) -> Result<(), RestoreError> {
        network.start(1, 2, &[2]);
        let (now, messages) = (network.now(), self.messages.iter().map(|bytes| (bytes, UNREAD)));
        network.node(1).restore(now, Some(&self.evicted), self.first, messages)
    }
}

/// Two nodes that have each evicted two messages and hold four. The four come from both nodes, and
/// vary in topic and in how far their timestamp is ahead of the sender's clock. One is large.
fn pair_with_history() -> TestNetwork {
    let mut network =
        TestNetwork::with(2, &[(1, 2)], |config| config.limits_mut().messages_max = 4);
    network.run(SECOND);
    let now = network.now();
    network.node(2).send(Now { wall: Wall(1 << 60), ..now }, b"ahead", 1).unwrap();
    let large = "x".repeat(2_000);
    for (node, topic, text) in
        [(1, "", "a"), (2, "", "b"), (1, "t", "c"), (2, "t", &large), (1, "", "d")]
    {
        network.run(SECOND);
        network.send_on(node, topic, text);
    }
    network.run(SECOND);
    network
}

/// A restored node must yield the same items, and stamp new messages above the highest earlier
/// stamp. It is restored once with the real index of its first message, 2, and once with a very
/// large one.
#[test]
fn restore_preserves_items_and_clock() {
    for first in [2, 1 << 40] {
        let mut network = pair_with_history();
        let before = network.read(1, StartAt::Beginning);
        let saved = Saved { first, ..Saved::of(&mut network) };
        saved.restore(&mut network).unwrap();
        // The six items are the four messages, and a gap for each sender's evicted message.
        assert_eq!((before.len(), network.read(1, StartAt::Beginning)), (6, before));
        assert_eq!(network.node(1).stored(), first..first + 4);

        let id = network.send(1, "later");
        network.run(SECOND * 15);
        let last = network.read(2, StartAt::Beginning).pop();
        assert_matches!(last, Some(Item::Message(it)) if it.id == id && it.stamp.time > 1 << 60);
        assert_eq!(
            (network.node(1).unshared().count(), network.node(1).delivery_status().gaps),
            (0, 0)
        );
        let now = network.now();
        let again = network.node(1).restore(now, None, 0, [(&saved.messages[0], UNREAD)]);
        assert_eq!(again, Err(RestoreError::NotEmpty));
    }
}

/// Randomly damaged state must either be refused, or give a consistent node that can still send.
#[test]
#[ignore = "slow"]
fn damaged_state_is_refused_or_harmless() {
    let intact = Saved::of(&mut pair_with_history());
    let (mut refused, mut restored) = (0, 0);
    for seed in 0..1_500 {
        let (mut rng, mut saved) = (Xoshiro256PlusPlus::seed_from_u64(seed), intact.clone());
        if rng.random_bool(0.2) {
            saved.first = rng.random::<u64>() >> rng.random_range(0..64);
        }
        for _ in 0..rng.random_range(1..4) {
            // Indices beyond the four messages select the eviction record.
            let bytes = saved.messages.get_mut(rng.random_range(0..6));
            let bytes = bytes.unwrap_or(&mut saved.evicted);
            // Damage the first 48 bytes, because the header fields precede the payload.
            let offset = rng.random_range(0..=bytes.len().min(48));
            let end = (offset + 1).min(bytes.len());
            match rng.random_range(0..8) {
                0 => bytes.truncate(offset),
                1 => bytes.insert(offset, rng.random()),
                // The variable-length encoding of `u64::MAX`.
                2 | 3 => drop(bytes.splice(offset..end, [0xfd].into_iter().chain([0xff; 8]))),
                4 => bytes[offset..end].fill(0),
                _ => bytes[offset..end].fill(rng.random()),
            }
        }
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        if saved.restore(&mut network).is_err() {
            refused += 1;
        } else {
            restored += 1;
            let id = network.send(1, "later");
            network.run(SECOND * 12);
            assert!(network.node(2).holds(id), "seed {seed}");
            for start in [StartAt::Beginning, StartAt::Now] {
                network.read(1, start);
            }
            assert_eq!(network.node(1).audit(), Ok(()), "seed {seed}");
        }
    }
    assert!(refused > 100 && restored > 100, "{refused} refused, {restored} restored");
}
