//! Each message has a stamp: the timestamp by which all nodes order it. Nodes therefore agree on
//! the order of a replay and on the winner of a last-writer-wins conflict.

use std::collections::BTreeMap;

use gossip_protocol::{Item, Message, Stamp, StartAt};
use gossip_sim::hostile::plan::check_delivered;
use gossip_sim::simulator::{Action, Life, Simulation};
use gossip_sim::topology::Kind;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::{set_application, take_delivered, texts};
use crate::cluster::settled_cluster;
use crate::cluster::unstarted_cluster;
use crate::harness::{RANDOM_3, SimulationExt, await_delivery, loss, millis, secs, started};

/// How many copies of a message a node may send on each link.
const RELAYS: u8 = 1;
const HOUR_MS: i64 = 3_600_000;

/// Reads all that a node has stored, with a new subscription.
fn read_history(simulation: &mut Simulation, node: u32) -> Vec<Message> {
    let items = simulation.ask(node, |node, now| {
        let mut subscription = node.subscribe(None, StartAt::Beginning);
        let batches = std::iter::repeat_with(|| node.read(now, &mut subscription));
        batches.take_while(|it| !it.is_empty()).flat_map(|it| it.items).collect::<Vec<_>>()
    });
    let message = |item| if let Item::Message(message) = item { Some(message) } else { None };
    items.unwrap().into_iter().filter_map(message).collect()
}

/// Three nodes take turns to write six versions, and one has a clock that is an hour behind. A
/// restarted node must replay the versions in the order in which they were written.
#[test]
fn restarted_node_replays_in_stamp_order() {
    const VERSIONS: [&str; 6] = ["v1", "v2", "v3", "v4", "v5", "v6"];
    for (seed, loss_rate) in (1..=10).zip([0.0, 0.2].into_iter().cycle()) {
        let mut simulation = started(Kind::Full, 4, seed);
        simulation.act(&Action::StepWall { node: 2, by_ms: -HOUR_MS });
        for (node, text) in [3, 2, 1, 3, 2, 1].into_iter().zip(VERSIONS) {
            simulation.send(node, text, RELAYS).unwrap();
            simulation.run_for(millis(10)).unwrap();
        }
        simulation.run_for(secs(2)).unwrap();
        simulation.crash(4);
        set_application(&mut simulation, 4, |application| application.forgets_cursor = true);
        simulation.set_faults(loss(loss_rate));
        // The application subscribes as node 4 starts, before the node has caught up.
        // `read_history` subscribes afterwards. Both must see the same order.
        simulation.start(4);
        simulation.run_for(secs(10)).unwrap();
        for messages in [take_delivered(&mut simulation, 4).0, read_history(&mut simulation, 4)] {
            assert_eq!(texts(&messages), VERSIONS, "seed {seed}");
            assert!(messages.iter().all(|message| message.replayed), "seed {seed}");
        }
        // A message that is sent after the subscription began is not marked as `replayed`.
        let id = simulation.send(1, "v7", RELAYS).unwrap();
        await_delivery(&mut simulation, &[id], secs(10));
        assert!(matches!(&take_delivered(&mut simulation, 4).0[..], [live] if !live.replayed));
    }
}

/// Node 2 has seen a stamp that is an hour ahead. Its next stamp must be higher still, while
/// `sent_at` shows its own correct clock.
#[test]
fn send_time_is_independent_of_stamp() {
    let mut simulation = settled_cluster(4, &[1], 1);
    set_application(&mut simulation, 3, |_| ());
    simulation.act(&Action::StepWall { node: 1, by_ms: HOUR_MS });
    simulation.send(1, "ahead", RELAYS).unwrap();
    simulation.run_for(secs(1)).unwrap();
    let sent_at = simulation.wall(simulation.elapsed());
    simulation.send(2, "accurate", RELAYS).unwrap();
    simulation.run_for(secs(1)).unwrap();
    let (messages, _) = take_delivered(&mut simulation, 3);
    assert!(messages[1].stamp > messages[0].stamp);
    assert_eq!(messages[1].sent_at, sent_at);
}

/// The stamp of the winning write to each key. A message's topic serves as its key.
type Map = BTreeMap<String, Stamp>;

/// Applies each message as a write to its key. The highest stamp wins.
fn apply(map: &mut Map, messages: Vec<Message>) {
    for message in messages {
        let stamp = map.entry(message.topic.to_string()).or_insert(message.stamp);
        *stamp = message.stamp.max(*stamp);
    }
}

/// Ten nodes with skewed clocks write to 40 keys during loss, partitions and crashes. Afterwards,
/// all must agree on the winning write to each key.
#[test]
#[ignore = "slow"]
fn last_writer_wins_map_converges() {
    for seed in 1..=8 {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        let mut simulation = started(RANDOM_3, 10, seed);
        for node in 1..=10 {
            let save_interval = (node % 2 == 0).then_some(millis(50));
            set_application(&mut simulation, node, |it| it.save_interval = save_interval);
            // An hour behind, correct, or an hour ahead.
            let by_ms = HOUR_MS * (i64::from(node) % 3 - 1);
            simulation.act(&Action::StepWall { node, by_ms });
        }
        for _ in 0..300 {
            let node = rng.random_range(1..=10);
            simulation.set_faults(loss(0.1));
            match rng.random_range(0..40) {
                0 => simulation.act(&Action::Partition(vec![(1, node)])),
                1 | 2 => simulation.act(&Action::Heal),
                3 => simulation.crash(node),
                _ if simulation.life(node) != Life::Up => simulation.start(node),
                _ => {
                    let key = format!("key {}", rng.random_range(0..40)).parse().unwrap();
                    simulation.send_on(node, &key, b"value", RELAYS).unwrap();
                }
            }
            simulation.run_for(millis(rng.random_range(0..200))).unwrap();
        }
        simulation.act(&Action::Heal);
        (1..=10).for_each(|node| simulation.start(node));
        let converged =
            simulation.run_until(secs(90), secs(1), |s| s.convergence_problem().is_none()).unwrap();
        assert!(converged.is_some(), "seed {seed}: {:?}", simulation.convergence_problem());
        check_delivered(&mut simulation, secs(0)).unwrap();

        let mut maps = vec![Map::new(); 10];
        for (node, map) in (1..).zip(&mut maps) {
            // Each map is rebuilt from the node's store, as an in-memory application would do after
            // a restart.
            apply(map, read_history(&mut simulation, node));
        }
        assert!(maps[0].len() > 30 && maps.iter().all(|map| *map == maps[0]), "seed {seed}");
        for node in 1..=10 {
            let ((messages, gaps), mut live) = (take_delivered(&mut simulation, node), Map::new());
            apply(&mut live, messages);
            // A running subscription may miss a winning write only if it reported that write in a
            // gap. It may also have seen a later write that a crash then destroyed.
            for (key, stamp) in &maps[0] {
                let is_in_gap = gaps.iter().any(|gap| gap.contains(stamp.id));
                assert!(is_in_gap || live.get(key) >= Some(stamp), "seed {seed}: {key} at {node}");
            }
        }
    }
}

/// A joiner fetches from its seed before it has a link.
#[test]
fn joiner_reads_its_history_in_stamp_order() {
    for seed in 1..=3 {
        let mut simulation = unstarted_cluster(3, seed, |options| options.latency = millis(15));
        simulation.set_seeds(&[1, 2]);
        simulation.start(1);
        simulation.start(2);
        simulation.run_for(secs(15)).unwrap();
        simulation.feed(1, 500);
        simulation.run_for(secs(5)).unwrap();
        simulation.send(2, "newest", 1).unwrap();
        simulation.run_for(secs(2)).unwrap();

        set_application(&mut simulation, 3, |_| ());
        simulation.start(3);
        simulation.run_for(secs(10)).unwrap();
        let (messages, _) = take_delivered(&mut simulation, 3);
        assert_eq!(messages.len(), 501);
        assert!(messages.is_sorted_by_key(|message| message.stamp), "seed {seed}");
    }
}
