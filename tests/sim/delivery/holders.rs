//! A message survives its sender's exit if another node has a replica, if the sender hands it over
//! before stopping, or if the sender has saved it to disk.
//!
//! `Action::Partition` separates inclusive ranges of nodes from all others. A node with a
//! `save_interval` saves its state to disk, and restores it after a crash.

use gossip_protocol::MessageId;
use gossip_sim::simulator::{Action, Life, Simulation};
use gossip_sim::topology::Kind;

use super::{set_application, take_delivered, texts};
use crate::harness::{
    RANDOM_3, SimulationExt, all_have, await_delivery, loss, millis, secs, started,
};
use crate::members::keep_tables;

/// How many copies of a message a node may send on each link.
const RELAYS: u8 = 1;

/// The messages of node 1 that no other node is known to have, even if node 1 has stopped.
fn unshared(simulation: &Simulation) -> Vec<MessageId> {
    simulation.last_known_node(1).unwrap().unshared().collect()
}

/// Isolates node 1 for 3 s, sends a message from it, and asks it to stop while it is still
/// isolated.
fn stopped_in_an_outage(seed: u64) -> (Simulation, MessageId) {
    let mut simulation = started(RANDOM_3, 6, seed);
    set_application(&mut simulation, 1, |it| it.hand_over_timeout = secs(10));
    simulation.act(&Action::Partition(vec![(1, 1)]));
    simulation.run_for(secs(3)).unwrap();
    let id = simulation.send(1, "accepted", RELAYS).unwrap();
    simulation.leave(1);
    (simulation, id)
}

#[test]
fn message_is_handed_over_after_outage() {
    for seed in 1..=5 {
        let (mut simulation, id) = stopped_in_an_outage(seed);
        simulation.act(&Action::Heal);
        simulation.run_for(secs(5)).unwrap();
        assert_eq!((simulation.life(1), unshared(&simulation)), (Life::Left, vec![]));
        assert!(all_have(&simulation, &[id]), "seed {seed}");
    }
}

#[test]
fn failed_hand_over_reports_the_message() {
    let (mut simulation, id) = stopped_in_an_outage(1);
    simulation.run_for(secs(15)).unwrap();
    assert_eq!((simulation.life(1), unshared(&simulation)), (Life::Left, vec![id]));
}

/// Nodes 1 and 2 are behind a partition, and are restarted in turn. They then know the others only from
/// the member table. A message from long before the partition is not at risk.
#[test]
fn last_holder_in_a_partition_reports_the_message() {
    let mut simulation = started(Kind::Full, 4, 1);
    keep_tables(&mut simulation, true);
    (1..=2).for_each(|node| {
        set_application(&mut simulation, node, |it| it.hand_over_timeout = secs(8))
    });
    simulation.send(2, "everywhere", RELAYS).unwrap();
    simulation.run_for(secs(60)).unwrap();

    simulation.act(&Action::Partition(vec![(1, 2)]));
    simulation.run_for(secs(12)).unwrap();
    let id = simulation.send(2, "on one side", RELAYS).unwrap();
    for node in [2, 1] {
        simulation.run_for(secs(1)).unwrap();
        simulation.leave(node);
        simulation.run_for(secs(2)).unwrap();
        simulation.start(node);
        simulation.run_for(secs(20)).unwrap();
    }

    for node in [2, 1] {
        simulation.leave(node);
        simulation.run_for(secs(10)).unwrap();
    }
    assert_eq!((simulation.life(1), unshared(&simulation)), (Life::Left, vec![id]));
}

#[test]
fn replica_count_follows_delivery() {
    let mut simulation = started(Kind::Full, 5, 1);
    simulation.act(&Action::Partition(vec![(1, 3)]));
    simulation.set_faults(loss(0.1));
    let id = simulation.send(1, "confirmed", RELAYS).unwrap();
    let wanted = 4;
    // Polls every 100 ms for the number of other nodes that are known to hold the message, and
    // returns the last count. Each call of `replicas` also keeps node 1 probing its neighbours,
    // until `wanted` nodes hold the message.
    let replicas_after = |simulation: &mut Simulation, polls| {
        for _ in 0..polls {
            simulation.replicas(1, id, wanted);
            simulation.run_for(millis(100)).unwrap();
        }
        simulation.replicas(1, id, wanted)
    };
    assert_eq!(replicas_after(&mut simulation, 0), 0);
    assert_eq!(replicas_after(&mut simulation, 15), 2, "nodes 2 and 3 are reachable");
    simulation.act(&Action::Heal);
    assert_eq!(replicas_after(&mut simulation, 30), 4);
}

#[test]
fn saved_messages_survive_total_crash() {
    let mut simulation = started(RANDOM_3, 6, 1);
    for node in 1..=6 {
        set_application(&mut simulation, node, |it| it.save_interval = Some(secs(0)));
    }
    simulation.send(2, "shared", RELAYS).unwrap();
    simulation.run_for(secs(1)).unwrap();
    simulation.set_faults(loss(1.0));
    let id = simulation.send(1, "only on one disk", RELAYS).unwrap();
    (1..=6).for_each(|node| simulation.crash(node));
    simulation.set_faults(vec![]);
    (1..=6).for_each(|node| simulation.start(node));
    await_delivery(&mut simulation, &[id], secs(5));
    for node in 1..=6 {
        let (messages, gaps) = take_delivered(&mut simulation, node);
        assert_eq!((texts(&messages), gaps), (vec!["shared", "only on one disk"], vec![]));
    }
}

/// All nodes send a message and stop, `interval` apart. Although a handover may take 8 s, all must
/// be gone within 2 s, with no message that only its sender had.
#[test]
fn healthy_network_stops_at_once() {
    for (kind, seed) in [(Kind::Circular, 1), (Kind::Full, 2), (RANDOM_3, 3), (RANDOM_3, 4)] {
        for interval in [0, 1, 10, 300].map(millis) {
            let mut simulation = started(kind, 8, seed);
            for node in 1..=8 {
                set_application(&mut simulation, node, |it| it.hand_over_timeout = secs(8));
                simulation.send(node, "just before the stop", RELAYS).unwrap();
            }
            for node in 1..=8 {
                simulation.leave(node);
                simulation.run_for(interval).unwrap();
            }
            let took = simulation.run_until(secs(2), millis(10), |s| s.living().is_empty());
            assert!(took.unwrap().is_some(), "{kind:?}, {interval:?}: {:?}", simulation.living());
            for node in 1..=8 {
                let unshared_count = simulation.last_known_node(node).unwrap().unshared().count();
                assert_eq!(unshared_count, 0, "{kind:?}, {interval:?}, node {node}");
            }
        }
    }
}
