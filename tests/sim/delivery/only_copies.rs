//! A node that is cut off holds its senders before it evicts a message that only it has.

use std::sync::Arc;

use gossip_protocol::{Limits, Notice, SlowPeers};
use gossip_sim::simulator::{Action, Hosts, Options, Shaper, Simulation};
use gossip_sim::topology::Kind;

use super::{set_application, take_delivered};
use crate::harness::{graph, loss, millis, partition, secs};
use crate::members::keep_tables;

const RETAINED: u32 = 1_000;
const SENT: u32 = RETAINED * 3;

/// Three hosts that have joined through the first two. Node 3 is the sender.
fn cluster(running: &[u32]) -> Simulation {
    cluster_with_seeds(running, &[1, 2])
}

fn cluster_with_seeds(running: &[u32], seeds: &[u32]) -> Simulation {
    let mut options = Options::new(&graph(Kind::Line, 3, 1), 1);
    options.neighbours.iter_mut().for_each(Vec::clear);
    options.latency = millis(15);
    options.limits = Arc::new(Limits { messages_max: RETAINED as usize, ..Limits::default() });

    let mut simulation = Simulation::waiting(options);
    keep_tables(&mut simulation, true);
    simulation.set_seeds(seeds);
    set_application(&mut simulation, 1, |_| ());
    running.iter().for_each(|node| simulation.start(*node));
    simulation.run_for(secs(15)).unwrap();
    simulation
}

/// Offers more than the retention at node 3, and returns how many messages it accepts.
fn import(simulation: &mut Simulation) -> u32 {
    simulation.feed(3, SENT);
    accepted_after(simulation, 60)
}

fn accepted_after(simulation: &mut Simulation, seconds: u64) -> u32 {
    simulation.run_for(secs(seconds)).unwrap();
    simulation.node(3).unwrap().status().counters.accepted as u32
}

fn is_held(simulation: &Simulation) -> bool {
    let node = simulation.node(3).unwrap();
    let is_counted = node.statistics().get("senders_held_for_only_copies") == Some(1);
    assert_eq!(node.transport_status().senders_held, is_counted);
    is_counted
}

fn missing(simulation: &Simulation) -> Vec<u32> {
    simulation.node(3).unwrap().missing_members().iter().map(|member| member.node.0).collect()
}

fn give_disk(simulation: &mut Simulation) {
    set_application(simulation, 3, |it| it.save_interval = Some(secs(0)));
    simulation.run_for(secs(2)).unwrap();
}

fn restart(simulation: &mut Simulation) {
    simulation.run_for(secs(2)).unwrap();
    simulation.crash(3);
    simulation.start(3);
    simulation.run_for(secs(60)).unwrap();
}

fn assert_all_read(simulation: &mut Simulation) {
    assert_eq!(accepted_after(simulation, 60), SENT);
    let (messages, gaps) = take_delivered(simulation, 1);
    assert_eq!((messages.len() as u32, gaps, is_held(simulation)), (SENT, vec![], false));
}

#[test]
fn import_waits_through_an_outage_and_loses_nothing() {
    // The node notices the outage before the import, or during it.
    for noticed_for in [secs(8), secs(0)] {
        let mut simulation = cluster(&[1, 2, 3]);
        simulation.set_faults(partition(&[(3, 3)], &[(1, 2)]));
        simulation.run_for(noticed_for).unwrap();

        let accepted = import(&mut simulation);
        assert!((RETAINED * 3 / 4..RETAINED).contains(&accepted), "{accepted}");
        // The records of the failed members expire meanwhile.
        assert_eq!((accepted_after(&mut simulation, 400), is_held(&simulation)), (accepted, true));
        let notices = std::iter::from_fn(|| simulation.ask(3, |node, _| node.next_notice())?);
        assert_eq!(notices.filter(|notice| *notice == Notice::HoldsOnlyCopies).count(), 1);

        simulation.set_faults(Vec::new());
        assert_all_read(&mut simulation);
    }
}

#[test]
fn import_waits_for_the_first_link() {
    let mut simulation = cluster(&[3]);
    assert!(import(&mut simulation) < RETAINED);

    [1, 2].into_iter().for_each(|node| simulation.start(node));
    assert_all_read(&mut simulation);
}

#[test]
fn restart_while_held_loses_nothing() {
    let mut simulation = cluster(&[1, 2, 3]);
    set_application(&mut simulation, 3, |it| it.save_interval = Some(secs(0)));
    simulation.set_faults(partition(&[(3, 3)], &[(1, 2)]));
    let before = import(&mut simulation);

    simulation.crash(3);
    simulation.start(3);
    assert_eq!(import(&mut simulation), 0);

    simulation.set_faults(Vec::new());
    assert_eq!(accepted_after(&mut simulation, 60), SENT);
    let (messages, gaps) = take_delivered(&mut simulation, 1);
    assert_eq!((messages.len() as u32, gaps), (before + SENT, vec![]));
}

#[test]
fn member_whose_record_has_expired_can_be_forgotten() {
    let mut simulation = cluster(&[1, 2, 3]);
    [1, 2].into_iter().for_each(|node| simulation.crash(node));
    simulation.run_for(secs(400)).unwrap();
    assert!(import(&mut simulation) < RETAINED);

    simulation.forget_member(3, 1);
    assert_eq!(
        (accepted_after(&mut simulation, 5) < RETAINED, missing(&simulation)),
        (true, vec![2])
    );

    simulation.forget_member(3, 2);
    assert_eq!(accepted_after(&mut simulation, 60), SENT);
}

#[test]
fn forgetting_all_lost_members_ends_the_hold() {
    let mut simulation = cluster(&[1, 2, 3]);
    [1, 2].into_iter().for_each(|node| simulation.crash(node));
    import(&mut simulation);

    for member in [1, 2] {
        assert!(is_held(&simulation));
        simulation.forget_member(3, member);
        simulation.run_for(secs(1)).unwrap();
    }
    assert_eq!(accepted_after(&mut simulation, 60), SENT);
}

#[test]
fn node_that_skips_slow_peers_is_not_held() {
    let mut simulation = cluster(&[3]);
    simulation.change_options(|options| options.slow_peers = SlowPeers::Skip);
    assert_eq!(import(&mut simulation), SENT);
}

#[test]
fn node_whose_peers_have_left_is_not_held() {
    let mut simulation = cluster(&[1, 2, 3]);
    [1, 2].into_iter().for_each(|node| simulation.act(&Action::Leave(node)));
    simulation.run_for(secs(1)).unwrap();
    assert_eq!(import(&mut simulation), SENT);
}

/// Its only seed is itself, so only its disk knows that there are others.
#[test]
fn sole_seed_that_restarts_cut_off_is_held() {
    let mut simulation = cluster_with_seeds(&[1, 2, 3], &[3]);
    give_disk(&mut simulation);
    simulation.set_faults(partition(&[(3, 3)], &[(1, 2)]));
    restart(&mut simulation);
    assert_eq!((import(&mut simulation) < RETAINED, missing(&simulation)), (true, vec![1, 2]));

    simulation.set_faults(Vec::new());
    assert_all_read(&mut simulation);
    assert!(missing(&simulation).is_empty());
}

#[test]
fn sole_seed_that_restarts_cut_off_keeps_waiting_for_a_message() {
    let mut simulation = cluster_with_seeds(&[1, 2, 3], &[3]);
    give_disk(&mut simulation);
    for (text, is_cut) in [("missed", true), ("held back", false)] {
        simulation.set_faults(if is_cut { partition(&[(3, 3)], &[(1, 2)]) } else { Vec::new() });
        simulation.send(1, text, 1).unwrap();
        simulation.run_for(millis(if is_cut { 50 } else { 16 })).unwrap();
    }

    simulation.set_faults(partition(&[(3, 3)], &[(1, 2)]));
    restart(&mut simulation);
    assert_eq!(simulation.take_items(3), []);

    simulation.set_faults(Vec::new());
    simulation.run_for(secs(60)).unwrap();
    let (messages, gaps) = take_delivered(&mut simulation, 3);
    assert_eq!((messages.len(), gaps), (2, vec![]));
}

/// Its seeds are silent for good.
#[test]
fn last_host_is_not_held_after_a_restart() {
    for have_crashed in [false, true] {
        let mut simulation = cluster(&[1, 2, 3]);
        give_disk(&mut simulation);
        if have_crashed {
            [1, 2].into_iter().for_each(|node| simulation.crash(node));
            restart(&mut simulation);
            [1, 2].into_iter().for_each(|node| simulation.forget_member(3, node));
        } else {
            [1, 2].into_iter().for_each(|node| simulation.leave(node));
        }

        restart(&mut simulation);
        assert_eq!((import(&mut simulation), missing(&simulation)), (SENT, vec![]));
    }
}

/// All three hosts are cut off and hold their senders. One of them then fetches far more slowly.
#[test]
fn backlogs_do_not_evict_each_other() {
    const EACH: u32 = RETAINED * 5 / 4;

    let mut options = Options::new(&graph(Kind::Full, 3, 1), 1);
    options.limits = Arc::new(Limits { messages_max: RETAINED as usize, ..Limits::default() });
    let mut hosts = Hosts::default();
    hosts.exceptions.entry(3).or_default().downlink = Some(Shaper::new(1_000_000, 16_000));
    let mut simulation = Simulation::on_hosts(options, hosts);
    keep_tables(&mut simulation, true);
    (1..=3).for_each(|node| simulation.start(node));
    (1..=3).for_each(|node| set_application(&mut simulation, node, |_| ()));
    simulation.run_for(secs(15)).unwrap();

    simulation.set_faults(loss(1.0));
    simulation.run_for(secs(8)).unwrap();
    (1..=3).for_each(|node| simulation.feed_bytes(node, EACH, 800));
    simulation.run_for(secs(10)).unwrap();
    assert!(is_held(&simulation));

    simulation.set_faults(Vec::new());
    simulation.run_for(secs(120)).unwrap();
    for node in 1..=3 {
        let (messages, gaps) = take_delivered(&mut simulation, node);
        assert_eq!((messages.len() as u32, gaps), (3 * EACH, vec![]), "node {node}");
    }
}
