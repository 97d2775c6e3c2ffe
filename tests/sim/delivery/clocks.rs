//! Wrong clocks and restored backups.
//!
//! A stamp is the timestamp by which all nodes order messages. A node's stamp clock advances to the
//! latest stamp that it has seen, so it may run ahead of its wall clock.
//!
//! `Action::StepWall` makes a node's wall clock jump. `Action::Partition` separates inclusive
//! ranges of nodes from all others. A node with a `save_interval` saves its state to disk, and
//! restores it after a crash.

use std::time::Duration;

use gossip_protocol::{Node, NodeOptions, Notice};
use gossip_sim::simulator::{Action, Simulation};
use gossip_sim::topology::Kind;

use super::set_application;
use crate::cluster::settled_cluster;
use crate::harness::{SimulationExt, await_delivery, millis, secs, started};

/// How many copies of a message a node may send on each link.
const RELAYS: u8 = 1;
const YEAR_MS: i64 = 365 * 86_400_000;

/// Makes node 3 send one message with a clock that is a year ahead, crashes node 3, and lets the
/// message expire. Only the advanced stamp clocks remain.
fn send_from_fast_clock(simulation: &mut Simulation) {
    let mut options = NodeOptions::default();
    options.retention_age = Some(secs(2));
    simulation.set_node_options(options);
    simulation.act(&Action::StepWall { node: 3, by_ms: YEAR_MS });
    simulation.send(3, "ahead", RELAYS).unwrap();
    simulation.run_for(secs(1)).unwrap();
    simulation.crash(3);
    simulation.run_for(secs(100)).unwrap();
}

/// Isolates the writers, has them write one second apart, and asserts that the stamps increase
/// although no writer sees the previous write.
fn assert_later_write_wins(simulation: &mut Simulation, writers: &[u32]) {
    for node in writers {
        simulation.act(&Action::Partition(vec![(*node, *node)]));
    }
    let write = |node: &u32| {
        simulation.run_for(secs(1)).unwrap();
        let id = simulation.send(*node, "value", RELAYS).unwrap();
        simulation.node(*node).unwrap().stamp_time(id).unwrap()
    };
    let stamps: Vec<u64> = writers.iter().map(write).collect();
    assert!(stamps.is_sorted_by(|a, b| a < b), "{stamps:?}");
}

#[test]
fn later_write_wins_after_future_stamp() {
    for mut simulation in [started(Kind::Full, 4, 1), settled_cluster(4, &[1], 1)] {
        send_from_fast_clock(&mut simulation);
        // Node 5 joins through node 1. It never sees the expired message, but must still adopt the
        // advanced stamp clock.
        simulation.act(&Action::Add(vec![1]));
        simulation.run_for(millis(500)).unwrap();
        assert_later_write_wins(&mut simulation, &[2, 1, 5, 4, 2, 5]);
    }
}

/// Only nodes 1 and 2 see the future stamp, and its message expires before the partition heals. The
/// stamp clock must still reach all nodes, including those without a link across the former
/// partition.
#[test]
fn stamp_clock_spreads_beyond_new_link() {
    let mut simulation = settled_cluster(8, &[1], 1);
    simulation.act(&Action::Partition(vec![(1, 3)]));
    send_from_fast_clock(&mut simulation);
    simulation.act(&Action::Heal);
    let is_connected = |it: &Simulation| it.disconnected_node().is_none();
    simulation.run_until(secs(90), millis(100), is_connected).unwrap().unwrap();
    simulation.run_for(secs(1)).unwrap();
    assert_later_write_wins(&mut simulation, &[1, 8, 7, 6, 5, 4]);
}

#[test]
fn stamp_clock_survives_restart_in_partition() {
    let mut simulation = started(Kind::Full, 3, 1);
    set_application(&mut simulation, 1, |it| it.save_interval = Some(millis(50)));
    send_from_fast_clock(&mut simulation);
    simulation.act(&Action::Partition(vec![(1, 1)]));
    simulation.crash(1);
    simulation.run_for(secs(20)).unwrap();
    simulation.start(1);
    assert_later_write_wins(&mut simulation, &[2, 1, 2]);
}

#[test]
fn wrong_clock_is_reported_and_does_not_shift_stamps() {
    // A node's three clock gauges, rounded to seconds.
    let gauges = |simulation: &Simulation, node| {
        let statistics = simulation.node(node).unwrap().statistics();
        let seconds = |name| (statistics.get(name).unwrap() + 500_000) / 1_000_000;
        ["clock_ahead_us", "clock_behind_us", "stamp_lead_us"].map(seconds)
    };
    let mut simulation = settled_cluster(5, &[1], 1);
    // The steps accumulate: node 3's clock is 60 s ahead, then 30 s behind, then correct.
    for (by_ms, expected) in [(60_000, [60, 0, 0]), (-90_000, [0, 30, 0]), (30_000, [0; 3])] {
        simulation.act(&Action::StepWall { node: 3, by_ms });
        simulation.run_for(secs(65)).unwrap();
        for node in 1..=5 {
            assert_eq!(gauges(&simulation, node), if node == 3 { expected } else { [0; 3] });
        }
    }
    // The first notices are about the first step: node 3 finds its own clock ahead, and its
    // neighbour finds its own behind that of node 3.
    let neighbour = simulation.neighbours(3)[0];
    for (node, expects_ahead) in [(3, true), (neighbour, false)] {
        let notice = simulation.ask(node, |node: &mut Node, _| node.next_notice()).flatten();
        let is_reported = matches!(
            notice,
            Some(Notice::ClockOffset { is_ahead, .. }) if is_ahead == expects_ahead
        );
        assert!(is_reported, "{notice:?}");
    }
}

/// Node 3 restarts from the same backup four times, while its clock jumps a year ahead and back. It
/// must never reuse a message id.
#[test]
fn restored_backup_sends_messages_with_new_ids() {
    for seed in 1..=8 {
        let mut simulation = started(Kind::Full, 3, seed);
        set_application(&mut simulation, 3, |it| {
            it.save_interval = Some(millis(50));
            // Every start within this period restores the backup.
            it.restores_backup = secs(1)..Duration::MAX;
        });
        for by_ms in [YEAR_MS, -YEAR_MS, 0, 0] {
            simulation.crash(3);
            simulation.act(&Action::StepWall { node: 3, by_ms });
            // Start as `run-node` does, which derives the incarnation in its ids from the clock.
            simulation.act(&Action::Run { node: 3, number: 3 });
            // The simulator checks that the id is new.
            let id = simulation.send(3, "value", RELAYS).unwrap();
            await_delivery(&mut simulation, &[id], secs(1));
            simulation.run_for(secs(2)).unwrap();
        }
    }
}
