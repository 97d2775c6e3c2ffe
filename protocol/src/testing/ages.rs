//! Tests that a message's age, by which `retention_age` evicts it, survives repair and restarts.

use std::time::Duration;

use crate::testing::network::narrow_path::NarrowPath;
use crate::testing::network::{TestNetwork, UNREAD};
use crate::{MessageId, NodeOptions, Now, Wall};

const SECOND: Duration = Duration::from_secs(1);

/// Sets the `retention_age` of a node.
fn retain_for(network: &mut TestNetwork, node: u32, seconds: u32) {
    let retention_age = Some(SECOND * seconds);
    network.node(node).set_options(NodeOptions { retention_age, ..NodeOptions::default() });
}

/// The age of a message at a node, rounded to seconds.
fn age_secs(network: &mut TestNetwork, node: u32, id: MessageId) -> u64 {
    let (now, store) = (network.now, &network.node(node).broadcast.store);
    store.age(store.slot(id).unwrap(), now).unwrap().as_secs_f64().round() as u64
}

#[test]
fn rolling_restarts_do_not_renew_age() {
    for (topic, text) in [("", "short".into()), ("t", "short".into()), ("", "x".repeat(70_000))] {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        let id = network.send_on(1, topic, &text);
        network.run(SECOND * 4);
        // Restart the nodes in turn, four seconds apart. Each fetches the message from the other.
        for (incarnation, node) in (2..).zip([1, 2, 1]) {
            let other = if node == 1 { 2 } else { 1 };
            network.start(node, incarnation, &[other]);
            retain_for(&mut network, node, 18);
            network.run(SECOND * 4);
            // Each incarnation so far has lasted four seconds.
            assert_eq!(age_secs(&mut network, node, id), incarnation * 4);
        }
        network.run(SECOND * 3);
        // The message is now 19 s old, so both nodes have evicted it.
        assert_eq!([1, 2].map(|node| network.stored_count(node)), [0, 0]);
    }
}

#[test]
fn slow_download_counts_towards_age() {
    let mut network = TestNetwork::with_links(3, &[(1, 2), (2, 3)]);
    // The download takes at least five seconds. Node 3 gets its copy only after that.
    let (bytes_per_ms, queue_max, loss) = (100, SECOND / 2, 0.0);
    network.narrow_paths.insert((1, 2), NarrowPath::new(bytes_per_ms, queue_max, loss));
    let id = network.send(1, &"x".repeat(500_000));
    network.run(SECOND * 30);
    assert_eq!([1, 2, 3].map(|node| age_secs(&mut network, node, id)), [30; 3]);
}

#[test]
fn loss_of_last_message_is_reported_beyond_the_first_hop() {
    let line = Vec::from_iter((1..6).map(|node| (node, node + 1)));
    let mut network = TestNetwork::with(6, &line, |config| {
        std::sync::Arc::make_mut(&mut config.spreading).healing = false
    });
    network.run(SECOND * 5);
    retain_for(&mut network, 1, 1);
    network.filter = Box::new(|from, _, _| from != 1);
    network.send(1, "lost");
    network.run(SECOND * 3);
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 10);
    assert_eq!([2, 3, 4, 5, 6].map(|node| network.node(node).delivery_status().gaps), [1; 5]);
}

#[test]
fn expired_message_arrives_as_gap() {
    let mut network = TestNetwork::with_links(2, &[(1, 2)]);
    let old = network.send(1, "old");
    network.run(SECOND * 20);
    // Node 2 restarts with an empty store, so it fetches the message by repair.
    let incarnation = 2;
    network.start(2, incarnation, &[1]);
    retain_for(&mut network, 2, 10);
    // Store a young message first. Eviction is in order of arrival, so if the old message were
    // stored behind this one, it would outlive the retention age.
    let young = network.send(2, "young");
    network.run(SECOND * 3);
    assert_eq!([old, young].map(|id| network.node(2).holds(id)), [false, true]);
    assert_eq!(network.node(2).next_gap().map(|gap| gap.first), Some(old));
    assert_eq!(network.node(2).status().missing, 0);
}

/// Node 2 saves a message, is down for five seconds, and restores it, twice. The age must include
/// both the age when it was saved and the downtime.
#[test]
fn saved_message_keeps_its_age() {
    let mut network = TestNetwork::with_links(2, &[(1, 2)]);
    let id = network.send(1, "old");
    network.run(SECOND * 10);
    // Node 2 restarts with an empty store, so it fetches the message by repair.
    let incarnation = 2;
    network.start(2, incarnation, &[1]);
    for (incarnation, age) in [(3, 20), (4, 30)] {
        network.run(SECOND * 5);
        let saved = network.node(2).save_message(0).unwrap();
        network.kill(2);
        network.run(SECOND * 5);
        network.start(2, incarnation, &[]);
        let now = network.now();
        let (evicted, first_index) = (None, 0);
        network.node(2).restore(now, evicted, first_index, [(saved, UNREAD)]).unwrap();
        assert_eq!(age_secs(&mut network, 2, id), age);
    }
}

#[test]
fn wall_clock_step_expires_nothing() {
    let mut network = TestNetwork::with_links(2, &[(1, 2)]);
    retain_for(&mut network, 1, 10);
    let id = network.send(1, "young");
    let monotonic = network.now + SECOND;
    // One second passes, but the wall clock jumps ahead by decades.
    network.node(1).tick(Now { monotonic, wall: Wall(1 << 60) });
    assert!(network.node(1).holds(id));
}
