//! With default settings, a gap waits while a member that may hold the message is unreachable.

use std::time::Duration;

use gossip_protocol::{
    Connectivity, FaultRule, MessageId, NodeId, NodeOptions, Notice, PartitionWait, StartAt,
};
use gossip_sim::simulator::{Action, Hosts, Options, Shaper, Simulation};
use gossip_sim::topology::Kind;

use super::{set_application, take_delivered};
use crate::harness::{cut, graph, loss, millis, partition, secs};
use crate::members::keep_tables;

/// The sender and its replica. All other nodes follow from behind narrow links.
const HOLDERS: &[(u32, u32)] = &[(1, 2)];
const FOLLOWERS: &[(u32, u32)] = &[(3, u32::MAX)];

fn cluster(kind: Kind, nodes: u32, seed: u64) -> Simulation {
    start(hosts(kind, nodes, seed))
}

fn hosts(kind: Kind, nodes: u32, seed: u64) -> Simulation {
    let mut hosts = Hosts::default();
    for node in 3..=nodes {
        hosts.exceptions.entry(node).or_default().downlink = Some(Shaper::new(1_000_000, 15_000));
    }
    let mut options = Options::new(&graph(kind, nodes, seed), seed);
    if !options.neighbours[0].contains(&2) {
        options.neighbours[0].push(2);
        options.neighbours[1].push(1);
    }

    Simulation::on_hosts(options, hosts)
}

fn start(mut simulation: Simulation) -> Simulation {
    keep_tables(&mut simulation, true);
    for node in 1..=simulation.nodes() {
        set_application(&mut simulation, node, |_| ());
        simulation.start(node);
    }
    simulation.run_for(secs(15)).unwrap();
    simulation
}

/// Sends a file and a short message from node 1. The followers get only the short one for now.
fn send_both(simulation: &mut Simulation) -> MessageId {
    let file = simulation.send_bytes(1, &[7; 200_000], 1).unwrap();
    simulation.send(1, "short", 1).unwrap();
    simulation.run_for(millis(500)).unwrap();
    file
}

fn send_confirmed(simulation: &mut Simulation) {
    let file = send_both(simulation);
    simulation.replicas(1, file, 1);
    simulation.run_for(millis(10)).unwrap();
    assert_eq!((simulation.replicas(1, file, 1), simulation.reached(file)), (1, 2));
}

/// Five nodes, of which both holders have just crashed.
fn after_double_crash(change: impl FnOnce(&mut Simulation)) -> Simulation {
    let mut simulation = cluster(Kind::Full, 5, 1);
    change(&mut simulation);
    send_both(&mut simulation);
    simulation.crash(1);
    simulation.crash(2);
    simulation
}

/// Sets the longest wait through a partition on all nodes.
fn set_partition_wait(simulation: &mut Simulation, time: Duration) {
    let mut options = NodeOptions::default();
    options.member_table = Some(true);
    options.partition_wait = Some(time);
    simulation.set_node_options(options);
}

/// Takes the warnings of node 3 about waits, and returns them with its gauge.
fn reported_waits(simulation: &mut Simulation) -> (Vec<PartitionWait>, u64) {
    let mut waits = Vec::new();
    while let Some(notice) = simulation.ask(3, |node, _| node.next_notice()).unwrap() {
        if let Notice::PartitionWait(wait) = notice {
            waits.push(wait);
        }
    }
    (waits, simulation.node(3).unwrap().statistics().get("partition_waits").unwrap())
}

/// Runs until node 3 reads the gap and the message behind it.
fn time_to_gap(simulation: &mut Simulation) -> Duration {
    let has_gap = |s: &Simulation| s.node(3).unwrap().delivery_status().gaps > 0;
    let took = simulation.run_until(secs(1_000), millis(100), has_gap).unwrap().unwrap();
    let (messages, gaps) = take_delivered(simulation, 3);
    assert_eq!((messages.len(), gaps.len()), (1, 1));
    took
}

fn assert_nothing_skipped(mut simulation: Simulation, faults: Vec<FaultRule>, outage: Duration) {
    send_confirmed(&mut simulation);
    simulation.set_faults(faults.clone());
    simulation.run_for(outage).unwrap();
    simulation.set_faults(Vec::new());
    simulation.run_for(secs(40)).unwrap();

    for node in 3..=simulation.nodes() {
        let (messages, gaps) = take_delivered(&mut simulation, node);
        assert_eq!((messages.len(), gaps), (2, vec![]), "node {node}, {outage:?} of {faults:?}");
    }
}

#[test]
fn confirmed_message_outlasts_a_partition() {
    assert_nothing_skipped(cluster(Kind::Full, 5, 1), partition(HOLDERS, FOLLOWERS), secs(12));
}

/// In the larger networks, most followers have no link to a holder.
#[test]
#[ignore = "slow"]
fn confirmed_message_outlasts_any_kind_of_partition() {
    let networks = [(Kind::Full, 4), (Kind::Circular, 8), (Kind::Random { degree: Some(4) }, 16)];
    for (kind, nodes) in networks {
        for seconds in [4, 5, 7, 14, 30, 90, 260] {
            let one_way = [vec![cut(HOLDERS, FOLLOWERS)], vec![cut(FOLLOWERS, HOLDERS)]];
            for faults in [partition(HOLDERS, FOLLOWERS)].into_iter().chain(one_way) {
                println!("{kind:?}, {seconds} s of {faults:?}");
                assert_nothing_skipped(cluster(kind, nodes, seconds), faults, secs(seconds));
            }
        }
    }
}

#[test]
fn plain_message_outlasts_an_outage_of_its_sender() {
    for seconds in [7, 12, 200] {
        let mut simulation = cluster(Kind::Full, 5, 1);
        simulation.set_faults(partition(&[(1, 1)], &[(2, 2)]));
        send_both(&mut simulation);
        simulation.set_faults(partition(&[(1, 1)], &[(2, 5)]));
        simulation.run_for(secs(seconds)).unwrap();
        simulation.set_faults(Vec::new());
        simulation.run_for(secs(40)).unwrap();

        let (messages, gaps) = take_delivered(&mut simulation, 3);
        assert_eq!((messages.len(), gaps), (2, vec![]), "{seconds} s");
    }
}

/// The sender restarts without its disk, long before or after the loss of its replica is noticed.
#[test]
fn confirmed_message_outlasts_a_restart_of_its_sender_in_a_partition() {
    for down_for in [millis(100), secs(30)] {
        let mut simulation = cluster(Kind::Full, 5, 1);
        send_confirmed(&mut simulation);
        simulation.set_faults(partition(&[(2, 2)], &[(1, 1), (3, 5)]));
        simulation.crash(1);
        simulation.run_for(down_for).unwrap();
        simulation.start(1);
        simulation.run_for(secs(60)).unwrap();
        simulation.set_faults(Vec::new());
        simulation.run_for(secs(40)).unwrap();

        let (messages, gaps) = take_delivered(&mut simulation, 3);
        assert_eq!((messages.len(), gaps), (2, vec![]), "{down_for:?}");
    }
}

/// The replica is still heard, so its verdict comes after the gap timeout, and few nodes have a link to it.
#[test]
#[ignore = "slow"]
fn confirmed_message_outlasts_a_restart_of_its_sender_in_a_one_way_partition() {
    for seed in 1..=12 {
        let mut simulation = cluster(Kind::Circular, 8, seed);
        send_confirmed(&mut simulation);
        simulation.set_faults(vec![cut(&[(1, 1), (3, 8)], &[(2, 2)])]);
        simulation.crash(1);
        simulation.start(1);
        simulation.run_for(secs(60)).unwrap();
        simulation.set_faults(Vec::new());
        simulation.run_for(secs(40)).unwrap();

        for node in 3..=8 {
            let (messages, gaps) = take_delivered(&mut simulation, node);
            assert_eq!((messages.len(), gaps), (2, vec![]), "node {node}, seed {seed}");
        }
    }
}

/// Only node 5, which is no neighbour of the holders, can still reach them.
#[test]
#[ignore = "slow"]
fn sender_without_its_neighbours_still_supplies_its_message() {
    for seed in 1..=6 {
        let faults = partition(HOLDERS, &[(3, 4), (6, 8)]);
        assert_nothing_skipped(cluster(Kind::Circular, 8, seed), faults, secs(60));
    }
}

#[test]
fn restart_of_the_only_holder_postpones_the_gap_only_briefly() {
    let mut simulation = cluster(Kind::Full, 5, 1);
    simulation.set_faults(partition(&[(1, 1)], &[(2, 2)]));
    send_both(&mut simulation);
    simulation.crash(1);
    simulation.set_faults(Vec::new());
    simulation.start(1);

    let took = time_to_gap(&mut simulation);
    assert!(took < secs(10), "{took:?}");
}

#[test]
fn gap_comes_once_all_possible_holders_are_back() {
    let mut simulation = after_double_crash(|_| ());
    simulation.run_for(secs(30)).unwrap();
    simulation.start(1);
    simulation.run_for(secs(30)).unwrap();
    assert_eq!(simulation.take_items(3), []);

    simulation.start(2);
    assert!(time_to_gap(&mut simulation) < secs(7));
}

#[test]
fn double_crash_postpones_the_gap_for_sixty_timeouts() {
    let took = time_to_gap(&mut after_double_crash(|_| ()));
    assert!((secs(295)..secs(310)).contains(&took), "{took:?}");
}

/// The loss is above that of a working path, but both members are there until they crash.
#[test]
fn double_crash_behind_lossy_paths_postpones_the_gap() {
    let mut simulation = after_double_crash(|simulation| {
        simulation.set_faults(loss(0.06));
        simulation.run_for(secs(30)).unwrap();
    });
    simulation.set_faults(Vec::new());

    let took = time_to_gap(&mut simulation);
    assert!((secs(295)..secs(310)).contains(&took), "{took:?}");
}

#[test]
fn node_without_a_table_postpones_no_gap() {
    let took = time_to_gap(&mut after_double_crash(|simulation| keep_tables(simulation, false)));
    assert!(took < secs(10), "{took:?}");
}

#[test]
fn wait_that_is_off_postpones_no_gap() {
    let off = after_double_crash(|simulation| set_partition_wait(simulation, Duration::ZERO));
    let without_table = after_double_crash(|simulation| keep_tables(simulation, false));
    let [off, without_table] = [off, without_table].map(|mut it| time_to_gap(&mut it));
    assert!(off.abs_diff(without_table) <= millis(400), "{off:?}, {without_table:?}");
}

/// The longest outlasts the records of the failed members.
#[test]
fn option_sets_the_length_of_the_wait() {
    for wait in [secs(8), secs(30), secs(900)] {
        let took = time_to_gap(&mut after_double_crash(|it| set_partition_wait(it, wait)));
        assert!((wait - secs(1)..wait + secs(5)).contains(&took), "{took:?} instead of {wait:?}");
    }
}

#[test]
fn longer_wait_outlasts_a_longer_partition() {
    for nodes in [3, 5] {
        let mut simulation = cluster(Kind::Full, nodes, 1);
        set_partition_wait(&mut simulation, secs(900));
        assert_nothing_skipped(simulation, partition(HOLDERS, FOLLOWERS), secs(700));
    }
}

#[test]
fn pause_neither_ends_nor_repeats_a_wait() {
    let mut simulation = after_double_crash(|it| set_partition_wait(it, secs(900)));
    simulation.run_for(secs(400)).unwrap();
    assert_eq!(reported_waits(&mut simulation).0.len(), 1);

    simulation.act(&Action::Pause(3));
    simulation.run_for(secs(10)).unwrap();
    simulation.act(&Action::Resume(3));
    simulation.run_for(secs(60)).unwrap();
    assert_eq!((reported_waits(&mut simulation), simulation.take_items(3)), ((vec![], 1), vec![]));
}

#[test]
fn lone_node_waits_although_the_wait_is_off() {
    let mut simulation = cluster(Kind::Full, 3, 1);
    set_partition_wait(&mut simulation, Duration::ZERO);
    assert_nothing_skipped(simulation, partition(HOLDERS, FOLLOWERS), secs(60));
}

#[test]
fn long_wait_is_reported_once_and_truly() {
    let mut simulation = after_double_crash(|_| ());
    simulation.run_for(secs(9)).unwrap();
    assert_eq!(reported_waits(&mut simulation), (vec![], 0));

    simulation.run_for(secs(6)).unwrap();
    let (waits, gauge) = reported_waits(&mut simulation);
    let [wait] = &waits[..] else { panic!("{waits:?}") };
    assert_eq!(
        (wait.sender.node, &wait.absent[..], gauge),
        (NodeId(1), &[1, 2].map(NodeId)[..], 1)
    );

    simulation.run_for(secs(100)).unwrap();
    assert_eq!(reported_waits(&mut simulation), (vec![], 1));

    let took = secs(100) + time_to_gap(&mut simulation);
    assert!(took.abs_diff(wait.time_left) < secs(1), "{took:?} after {wait:?}");
    assert_eq!(reported_waits(&mut simulation), (vec![], 0));
}

#[test]
fn healing_ends_the_report() {
    let mut simulation = cluster(Kind::Full, 5, 1);
    send_confirmed(&mut simulation);
    simulation.set_faults(partition(HOLDERS, FOLLOWERS));
    simulation.run_for(secs(20)).unwrap();
    assert_eq!(reported_waits(&mut simulation).1, 1);

    simulation.set_faults(Vec::new());
    simulation.run_for(secs(10)).unwrap();
    assert_eq!(reported_waits(&mut simulation), (vec![], 0));
}

#[test]
fn crash_without_a_hole_and_brief_partition_are_not_reported() {
    let crash: fn(&mut Simulation) = |simulation| {
        send_both(simulation);
        simulation.run_for(secs(10)).unwrap();
        simulation.crash(1);
    };
    let brief_partition: fn(&mut Simulation) = |simulation| {
        send_confirmed(simulation);
        simulation.set_faults(partition(HOLDERS, FOLLOWERS));
        simulation.schedule(secs(6), Action::Heal);
    };

    for fault in [crash, brief_partition] {
        let mut simulation = cluster(Kind::Full, 5, 1);
        fault(&mut simulation);
        for _ in 0..300 {
            simulation.run_for(millis(100)).unwrap();
            assert_eq!(reported_waits(&mut simulation), (vec![], 0));
        }
    }
}

#[test]
fn member_can_be_forgotten_after_its_record_has_expired() {
    let mut simulation = after_double_crash(|it| set_partition_wait(it, secs(900)));
    simulation.run_for(secs(400)).unwrap();
    [1, 2].into_iter().for_each(|member| simulation.forget_member(4, member));
    assert!(time_to_gap(&mut simulation) < secs(6));
}

#[test]
fn forgetting_both_members_ends_the_wait() {
    for [first, second] in [[1, 2], [2, 1]] {
        let mut simulation = after_double_crash(|_| ());
        simulation.run_for(secs(30)).unwrap();
        simulation.forget_member(4, first);
        simulation.run_for(secs(30)).unwrap();
        assert_eq!(simulation.take_items(3), []);

        simulation.forget_member(4, second);
        assert!(time_to_gap(&mut simulation) < secs(6));
    }
}

#[test]
fn crash_loop_does_not_prolong_the_wait() {
    let mut simulation = after_double_crash(|_| ());
    for _ in 0..9 {
        simulation.run_for(secs(28)).unwrap();
        simulation.start(2);
        simulation.run_for(secs(2)).unwrap();
        simulation.crash(2);
    }
    assert!(time_to_gap(&mut simulation) < secs(40));
}

#[test]
fn wait_ends_when_the_next_message_expires() {
    let mut options = NodeOptions::default();
    options.member_table = Some(true);
    options.retention_age = Some(secs(60));
    let took =
        time_to_gap(&mut after_double_crash(|simulation| simulation.set_node_options(options)));
    assert!((secs(59)..secs(62)).contains(&took), "{took:?}");
}

#[test]
fn wait_delays_neither_other_senders_nor_catching_up() {
    let mut simulation = after_double_crash(|_| ());
    simulation.run_for(secs(12)).unwrap();
    let other = simulation.send(4, "other", 1).unwrap();
    simulation.run_for(secs(1)).unwrap();
    let (messages, gaps) = take_delivered(&mut simulation, 3);
    assert_eq!((messages.len(), messages[0].id, gaps), (1, other, vec![]));

    let connectivity = simulation.ask(3, |node, now| {
        let mut subscription = node.subscribe(None, StartAt::Beginning);
        subscription.report_connectivity();
        node.read(now, &mut subscription).connectivity
    });
    assert_eq!(connectivity, Some(Some(Connectivity::CaughtUp)));
}

/// In a joined cluster, the holders keep polling and shuffling, so their neighbours never miss them.
#[test]
#[ignore = "slow"]
fn confirmed_message_outlasts_holders_that_are_still_heard() {
    for seed in 1..=12 {
        let mut simulation = hosts(Kind::Circular, 8, seed);
        simulation.set_seeds(&[1, 3]);
        assert_nothing_skipped(start(simulation), vec![cut(FOLLOWERS, HOLDERS)], secs(60));
    }
}

#[test]
fn restarted_node_waits_no_longer_than_the_others() {
    let mut simulation = after_double_crash(|_| ());
    simulation.run_for(secs(100)).unwrap();
    simulation.crash(3);
    simulation.start(3);

    simulation.run_for(secs(190)).unwrap();
    assert_eq!(simulation.take_items(3), []);
    simulation.run_for(secs(20)).unwrap();
    assert_eq!(simulation.take_items(3).len(), 2);
}
