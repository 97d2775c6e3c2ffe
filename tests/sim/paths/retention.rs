//! Retention keeps the newest messages in whatever order history arrives, and only a miss alerts.

use std::assert_matches;
use std::sync::Arc;

use gossip_protocol::{Item, Limits, MessageId};
use gossip_sim::simulator::{Application, Checks, Simulation};
use gossip_sim::topology::Kind;

use super::{FAST, LAN, Setup, assert_within, delivered, send, time_until};
use crate::harness::{millis, partition, secs};

const RETENTION: u32 = 400;

/// Three hosts that have evicted some history. Node 3 has a disk if it `is_durable`.
fn full_cluster(is_durable: bool) -> Simulation {
    let mut setup = Setup::new(Kind::Circular, 3, LAN);
    setup.options.limits =
        Arc::new(Limits { messages_max: RETENTION as usize, ..Limits::default() });
    let mut simulation = setup.start();
    let mut application = Application::default();
    application.save_interval = is_durable.then_some(millis(100));
    application.keeps_items = true;
    application.forgets_cursor = true;
    simulation.set_application(3, application);
    simulation.crash(3);
    feed(&mut simulation, RETENTION + 50);
    restart(&mut simulation, 3);
    simulation
}

fn feed(simulation: &mut Simulation, messages: u32) {
    simulation.feed(1, messages);
    simulation.run_for(secs(15)).unwrap();
}

fn restart(simulation: &mut Simulation, node: u32) {
    simulation.crash(node);
    simulation.start(node);
    simulation.run_for(secs(20)).unwrap();
}

fn held(simulation: &Simulation, node: u32, ids: &[MessageId]) -> usize {
    ids.iter().filter(|id| simulation.node(node).unwrap().holds(**id)).count()
}

#[test]
fn quiet_sender_survives_a_rolling_restart() {
    let mut simulation = full_cluster(false);
    let ids = [(); 20].map(|()| send(&mut simulation, 2, 10));
    (1..=3).rev().for_each(|node| restart(&mut simulation, node));
    feed(&mut simulation, RETENTION * 2 / 3);
    assert_eq!([1, 2, 3].map(|node| held(&simulation, node, &ids)), [20; 3]);
    feed(&mut simulation, RETENTION / 2);
    assert_eq!([1, 2, 3].map(|node| held(&simulation, node, &ids)), [0; 3]);
}

#[test]
fn stale_disk_displaces_at_most_a_quarter() {
    let mut simulation = full_cluster(true);
    simulation.crash(3);
    feed(&mut simulation, RETENTION - 1);
    let last = send(&mut simulation, 1, 10);
    let newest =
        (0..RETENTION.into()).map(|back| MessageId { sequence: last.sequence - back, ..last });
    restart(&mut simulation, 2);
    // Node 3 would otherwise replace its messages before node 2 has fetched them.
    simulation
        .set_hosts(|hosts| hosts.exceptions.entry(3).or_default().downlink = Some(super::SLOW));
    restart(&mut simulation, 3);
    assert!(simulation.node(2).unwrap().delivery_status().late_messages > 150);
    assert_eq!(held(&simulation, 2, &Vec::from_iter(newest.take(290))), 290);
}

#[test]
fn only_a_miss_is_counted_and_only_once() {
    let missed = |s: &Simulation| s.node(3).unwrap().delivery_status().gap_messages;
    for is_durable in [false, true] {
        let mut simulation = full_cluster(is_durable);
        for _ in 0..2 {
            assert_eq!(missed(&simulation), 0);
            assert_matches!(simulation.take_items(3)[0], Item::Gap(gap) if gap.count() == 50);
            restart(&mut simulation, 3);
        }
        simulation.set_faults(partition(&[(1, 2)], &[(3, 3)]));
        feed(&mut simulation, RETENTION + 7);
        simulation.set_faults(Vec::new());
        simulation.run_for(secs(30)).unwrap();
        assert_eq!(missed(&simulation), 7);

        // Only a node with a disk can know that it was away.
        simulation.crash(3);
        feed(&mut simulation, RETENTION + 9);
        restart(&mut simulation, 3);
        assert_eq!(missed(&simulation), if is_durable { 9 } else { 0 });
        restart(&mut simulation, 3);
        assert_eq!(missed(&simulation), 0);
    }
}

#[test]
fn followers_count_what_their_node_cannot() {
    let missed = |s: &Simulation, node| s.node(node).unwrap().delivery_status().gap_messages;
    let mut simulation = full_cluster(false);
    // Node 2 has no disk, and its follower resumes a cursor.
    restart(&mut simulation, 2);
    assert_eq!(missed(&simulation, 2), 0);
    simulation.crash(2);
    let mut slow = Application::default();
    slow.stalled = simulation.elapsed()..simulation.elapsed() + secs(20);
    simulation.set_application(3, slow);
    feed(&mut simulation, RETENTION + 9);
    restart(&mut simulation, 2);
    assert_eq!([1, 2, 3].map(|node| missed(&simulation, node)), [0, 9, 9]);
    restart(&mut simulation, 2);
    assert_eq!(missed(&simulation, 2), 0);
}

#[test]
fn offline_restart_does_not_wait_again_for_a_gap() {
    let mut simulation = full_cluster(true);
    (1..=3).for_each(|node| simulation.crash(node));
    for _ in 0..2 {
        simulation.take_items(3);
        simulation.start(3);
        simulation.run_for(secs(1)).unwrap();
        assert_eq!(simulation.take_items(3).len(), 1 + RETENTION as usize);
        simulation.crash(3);
    }
}

/// At 256 messages per RTT, this would take over 12 s.
#[test]
#[ignore = "slow"]
fn path_sets_the_pace_of_a_history() {
    let mut setup = Setup::line(2, millis(80)).uplinks(FAST);
    setup.options.checks = Checks::Deliveries;
    let mut simulation = setup.start();
    simulation.crash(2);
    simulation.feed_bytes(1, 40_000, 200);
    simulation.run_for(secs(15)).unwrap();
    simulation.start(2);
    assert_within(time_until(&mut simulation, secs(30), |s| delivered(s, 2) == 40_000), secs(4));
}
