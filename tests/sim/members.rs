//! Member tables: joins, mass failures, loss, forgetting, long absences and size.
//!
//! Each node's table has one *record* per member, with its state and tags. A *verdict* is another
//! node's claim that a member has failed. It becomes visible only after a *grace period*, in which
//! a live member can *override* it. A *reader* is the simulated application that follows the
//! changes of a node's table.
//!
//! The churn and hostile scenarios check convergence and the order of events under random faults.

use std::time::Duration;

use gossip_protocol::members::{Error, EventKind, State, Tags};
use gossip_protocol::{MemberState, Node, NodeId, NodeOptions, Query};
use gossip_sim::simulator::{Action, Checks, Simulation, Violation};
use rand::RngExt;
use rand::rngs::Xoshiro256PlusPlus;

use super::cluster::unstarted_cluster;
use super::harness::{RING, SimulationExt, loss, millis, secs, started};

/// The longest value that fits the 4 KiB limit on tags, together with the three bytes of "key".
const TAG_VALUE_BYTES_MAX: usize = 4_093;

/// Turns the member table on or off on all nodes.
pub(crate) fn keep_tables(simulation: &mut Simulation, is_on: bool) {
    let mut options = NodeOptions::default();
    options.member_table = Some(is_on);
    simulation.set_node_options(options);
}

/// Changes a node's tags, has a node forget another, or lets enough time pass for records to expire.
pub(crate) fn apply_random_action(
    simulation: &mut Simulation,
    rng: &mut Xoshiro256PlusPlus,
) -> Result<(), Violation> {
    let [node, other] = [(); 2].map(|()| rng.random_range(1..=simulation.nodes()));
    match rng.random_range(0..200) {
        // Squaring favours short values, but still comes close to the limit on tags.
        0..60 => set_tag(simulation, node, &"x".repeat(rng.random_range(0..64_usize).pow(2))),
        60..100 => drop(forget(simulation, node, other)),
        100 => simulation.run_for(secs(rng.random_range(30..400)))?,
        _ => {}
    }
    Ok(())
}

/// Replaces a node's tags with the single tag "key".
fn set_tag(simulation: &mut Simulation, node: u32, value: &str) {
    let tags = Tags::from([("key".into(), value.into())]);
    simulation.ask(node, |node, _| node.replace_tags(tags).unwrap());
}

/// Asks `node` to forget `member`. Returns `None` if `node` is not up.
fn forget(simulation: &mut Simulation, node: u32, member: u32) -> Option<Result<(), Error>> {
    simulation.ask(node, |it, now| it.forget_member(now, NodeId(member)))
}

/// A settled cluster with member tables, whose nodes joined through node 1.
fn cluster(nodes: u32, rng_seed: u64) -> Simulation {
    let mut simulation = unstarted_cluster(nodes, rng_seed, |_| ());
    keep_tables(&mut simulation, true);
    simulation.set_seeds(&[1]);
    (1..=nodes).for_each(|node| simulation.start(node));
    simulation.run_for(secs(15)).unwrap();
    assert_eq!(simulation.convergence_problem(), None, "seed {rng_seed}");
    simulation
}

/// The state of `member` in the table of `node`.
fn state(simulation: &Simulation, node: u32, member: u32) -> Option<State> {
    let table = simulation.node(node).unwrap().member_table().unwrap();
    table.members.iter().find(|it| it.node.0 == member).map(|it| it.state)
}

/// The events about `member` that the reader at `node` has seen, except updates.
fn history(simulation: &Simulation, node: u32, member: u32) -> Vec<EventKind> {
    let about = simulation.member_history(node).iter().filter(|(it, _)| it.0 == member);
    about.map(|(_, kind)| *kind).filter(|kind| *kind != EventKind::Updated).collect()
}

/// Asserts that every reader has seen every node join once, and none depart.
#[track_caller]
fn assert_only_joins(simulation: &Simulation) {
    let all = || 1..=simulation.nodes();
    for (node, member) in all().flat_map(|node| all().map(move |member| (node, member))) {
        assert_eq!(history(simulation, node, member), [EventKind::Joined], "{member} at {node}");
    }
}

/// Runs until the network is connected and every table is accurate, checking once per `step`.
/// Returns the time taken, and panics after `within`.
#[track_caller]
fn await_accurate_tables(
    simulation: &mut Simulation,
    within: Duration,
    step: Duration,
) -> Duration {
    let is_accurate =
        |it: &Simulation| it.disconnected_node().or_else(|| it.inaccurate_table()).is_none();
    let took = simulation.run_until(within, step, is_accurate).unwrap();
    took.unwrap_or_else(|| {
        panic!("{:?}, {:?}", simulation.disconnected_node(), simulation.inaccurate_table())
    })
}

#[test]
#[ignore = "slow"]
fn changes_spread_without_waiting_for_a_timer() {
    let mut simulation = cluster(32, 1);
    set_tag(&mut simulation, 7, &"x".repeat(TAG_VALUE_BYTES_MAX));
    await_accurate_tables(&mut simulation, millis(3), millis(1));
    simulation.leave(9);
    simulation.run_for(millis(3)).unwrap();
    assert_eq!(history(&simulation, 20, 9), [EventKind::Joined, EventKind::Left]);
    simulation.run_for(secs(5)).unwrap();
    simulation.start(9);
    simulation.run_for(millis(5)).unwrap();
    assert!((1..=32).all(|node| state(&simulation, node, 9) == Some(State::Alive)));
}

/// Nodes 101 to 200 crash or are partitioned. Every running node must report the other half as
/// failed.
#[test]
#[ignore = "slow"]
fn every_survivor_reports_a_mass_failure() {
    for (rng_seed, is_crash) in [(1, true), (2, false)] {
        let mut simulation = cluster(200, rng_seed);
        // Some of these nodes have no neighbour in the first half that could report their failure.
        let is_unwitnessed = |node: &u32| simulation.neighbours(*node).iter().all(|it| *it > 100);
        assert!((101..=200).any(|node| is_unwitnessed(&node)));
        match is_crash {
            true => (101..=200).for_each(|node| simulation.crash(node)),
            false => simulation.act(&Action::Partition(vec![(1, 100)])),
        }
        let sees_other_half_failed = |simulation: &Simulation, node: u32| {
            let table = simulation.node(node).unwrap().member_table().unwrap();
            let has_expected_state = |it: &gossip_protocol::members::Member| {
                let is_same_half = (it.node.0 <= 100) == (node <= 100);
                it.state == if is_same_half { State::Alive } else { State::Failed }
            };
            table.members.len() == 200 && table.members.iter().all(has_expected_state)
        };
        let is_reported =
            |it: &Simulation| it.living().iter().all(|node| sees_other_half_failed(it, *node));
        let took = simulation.run_until(secs(40), secs(1), is_reported).unwrap();
        println!("crash: {is_crash}; all were reported after {:?}", took.unwrap());
        assert_eq!(history(&simulation, 50, 150), [EventKind::Joined, EventKind::Failed]);
        if !is_crash {
            simulation.act(&Action::Heal);
            await_accurate_tables(&mut simulation, secs(30), secs(1));
        }
    }
}

#[test]
#[ignore = "slow"]
fn loss_fails_no_live_member() {
    let mut simulation = cluster(32, 1);
    simulation.set_faults(loss(0.2));
    simulation.run_for(secs(600)).unwrap();
    assert_only_joins(&simulation);
}

/// When a partition heals, each side learns the other side's verdicts against it. With large tags
/// and a high latency, the overrides take longer than a grace period to spread. Even so, readers
/// must see only joins after the healing.
#[test]
#[ignore = "slow"]
fn healing_a_partition_fails_no_further_member() {
    for (nodes, separated) in [(40, 20), (40, 1)] {
        let mut simulation = cluster(nodes, 3);
        (1..=nodes)
            .for_each(|node| set_tag(&mut simulation, node, &"x".repeat(TAG_VALUE_BYTES_MAX)));
        simulation.run_for(secs(1)).unwrap();
        simulation.act(&Action::Latency(millis(50)));
        simulation.act(&Action::Partition(vec![(nodes + 1 - separated, nodes)]));
        simulation.run_for(secs(50)).unwrap();
        let events_before =
            Vec::from_iter((1..=nodes).map(|node| simulation.member_history(node).len()));
        let bytes_before = simulation.traffic().bytes;
        simulation.act(&Action::Heal);
        simulation.run_for(secs(45)).unwrap();
        assert_eq!(simulation.convergence_problem(), None);
        for (node, events_before) in (1..).zip(events_before) {
            let later = &simulation.member_history(node)[events_before..];
            assert!(later.iter().all(|(_, kind)| *kind == EventKind::Joined), "{node}: {later:?}");
        }
        // Measure the traffic in whole tables, at 4 KiB per record. If a single node was separated,
        // it fetches the table, and only its own record needs to reach the others.
        let tables = (simulation.traffic().bytes - bytes_before) / (4_096 * u64::from(nodes));
        assert!(separated > 1 || tables < 25, "the traffic was that of {tables} tables");
    }
}

/// Each node periodically probes its *successor*, the member with the next number. If only the
/// direct path is broken, there must be no verdict. A verdict would show as a peak in traffic,
/// because the successor would override it by sending its 4 KiB record to all nodes.
#[test]
#[ignore = "slow"]
fn broken_path_to_a_successor_causes_no_verdict() {
    let mut simulation = cluster(16, 1);
    let from = (1..16).find(|node| !simulation.linked(*node, node + 1)).unwrap();
    simulation.act(&Action::Break { from, to: from + 1 });
    set_tag(&mut simulation, from + 1, &"x".repeat(TAG_VALUE_BYTES_MAX));
    simulation.run_for(secs(1)).unwrap();
    let mut peak = 0;
    for _ in 0..100 {
        let before = simulation.traffic().bytes;
        simulation.run_for(secs(1)).unwrap();
        peak = peak.max(simulation.traffic().bytes - before);
    }
    assert!(peak < 16 * 4_096, "a record was sent to all nodes: {peak} bytes in a second");
}

#[test]
fn suspending_the_whole_cluster_fails_nobody() {
    let mut simulation = cluster(12, 1);
    (1..=12).for_each(|node| simulation.pause(node));
    simulation.run_for(secs(3_600)).unwrap();
    (1..=12).for_each(|node| simulation.resume(node));
    simulation.run_for(secs(70)).unwrap();
    assert_eq!(simulation.convergence_problem(), None);
    assert_only_joins(&simulation);
}

/// Two neighbours are paused and partitioned for longer than departed members stay in a table. When
/// they resume, neither their table nor a survey may claim to be complete.
#[test]
#[ignore = "slow"]
fn neighbours_that_resume_without_the_rest_keep_their_dead_peers() {
    let mut simulation = cluster(12, 1);
    let pair = [12, simulation.neighbours(12)[0]];
    pair.iter().for_each(|node| simulation.pause(*node));
    simulation.act(&Action::Partition(pair.map(|node| (node, node)).into()));
    simulation.run_for(secs(400)).unwrap();
    pair.iter().for_each(|node| simulation.resume(*node));
    simulation.run_for(secs(1)).unwrap();
    assert!(!simulation.node(12).unwrap().member_table().unwrap().is_complete);
    simulation.run_for(secs(30)).unwrap();
    assert!(!simulation.survey(12, Query::Members, secs(2)).unwrap().unwrap().is_complete());
}

/// Nodes 7 to 12 form their cluster 400 s after nodes 1 to 6. Records expire by the age of the
/// cluster, but merging the two must make no member depart.
#[test]
#[ignore = "slow"]
fn clusters_of_different_ages_merge() {
    let mut simulation = unstarted_cluster(12, 1, |_| ());
    keep_tables(&mut simulation, true);
    simulation.set_seeds(&[1, 7]);
    simulation.act(&Action::Partition(vec![(1, 6)]));
    for node in 1..=12 {
        simulation.start(node);
        simulation.run_for(secs(if node == 6 { 400 } else { 2 })).unwrap();
    }
    simulation.act(&Action::Heal);
    simulation.run_for(secs(70)).unwrap();
    assert_eq!(simulation.convergence_problem(), None);
    assert_only_joins(&simulation);
}

#[test]
#[ignore = "slow"]
fn restart_after_a_crash_is_reported_once_even_with_loss() {
    use EventKind::{Failed, Joined};
    let mut simulation = cluster(16, 1);
    simulation.set_faults(loss(0.2));
    for node in 2..=8 {
        simulation.crash(node);
        simulation.run_for(secs(10)).unwrap();
        simulation.start(node);
        simulation.run_for(secs(10)).unwrap();
        assert_eq!(history(&simulation, 16, node), [Joined, Failed, Joined], "node {node}");
    }
}

/// Node 6 crashes and is forgotten while node 5 is paused. When node 5 resumes, its outdated table
/// must not bring node 6 back.
#[test]
#[ignore = "slow"]
fn forgotten_member_does_not_return_through_a_suspended_node() {
    use EventKind::{Failed, Forgotten, Joined};
    // A node that was away for a minute discards its table, and a forgotten member leaves
    // a *marker* for some minutes. The absences are shorter than that minute, shorter than the
    // marker's lifetime, and far longer. In the last case, node 5's monotonic clock stops too, as
    // when its host is suspended.
    for (away, is_clock_stopped) in [(20, false), (200, false), (3_600, false), (3_601, true)] {
        let mut simulation = cluster(6, away);
        assert_eq!(forget(&mut simulation, 1, 6), Some(Err(Error::Alive(NodeId(6)))));
        simulation.pause(5);
        simulation.crash(6);
        simulation.run_for(secs(15)).unwrap();
        assert_eq!(forget(&mut simulation, 2, 6), Some(Ok(())));
        simulation.run_for(secs(away)).unwrap();
        simulation.set_back_monotonic(5, secs(if is_clock_stopped { away + 15 } else { 0 }));
        simulation.resume(5);
        simulation.run_for(secs(30)).unwrap();
        assert_eq!(simulation.convergence_problem(), None);
        for node in 1..=5 {
            assert_eq!(
                history(&simulation, node, 6),
                [Joined, Failed, Forgotten],
                "{away}: {node}"
            );
        }
        for member in 1..=4 {
            assert_eq!(history(&simulation, 5, member), [Joined], "{away}: {member}");
        }
        let survey = simulation.survey(5, Query::Members, secs(2)).unwrap().unwrap();
        let states: Vec<_> = survey.members.iter().map(|member| member.state).collect();
        assert_eq!(states, [MemberState::Alive; 5], "{away}");
    }
}

#[test]
#[ignore = "slow"]
fn forgetting_a_cut_off_member_causes_no_event_on_its_side() {
    for rng_seed in 0..8 {
        let mut simulation = cluster(7, rng_seed);
        simulation.act(&Action::Partition(vec![(1, 3)]));
        simulation.run_for(secs(20)).unwrap();
        assert_eq!(forget(&mut simulation, 1, 7), Some(Ok(())));
        simulation.act(&Action::Heal);
        await_accurate_tables(&mut simulation, secs(30), secs(1));
        for node in 4..=7 {
            assert_eq!(history(&simulation, node, 7), [EventKind::Joined], "seed {rng_seed}");
        }
    }
}

#[test]
fn node_that_missed_a_leave_learns_of_it_from_the_tombstone() {
    use EventKind::{Forgotten, Joined, Left};
    let mut simulation = cluster(16, 1);
    let observer = (2..16).find(|node| !simulation.linked(*node, 16)).unwrap();
    simulation.crash(observer);
    simulation.leave(16);
    simulation.run_for(secs(5)).unwrap();
    assert_eq!(forget(&mut simulation, 1, 16), Some(Ok(())));
    simulation.start(observer);
    await_accurate_tables(&mut simulation, secs(30), secs(1));
    assert_eq!(history(&simulation, observer, 16), [Joined, Left, Forgotten]);
}

/// Nodes 3 and 4 are paused before the last nodes crash, and resume before or after those expire.
#[test]
#[ignore = "slow"]
fn resumed_nodes_bring_no_expired_member_into_surveys() {
    for (nodes, away) in [(6, 330), (6, 200), (9, 330)] {
        let mut simulation = cluster(nodes, 1);
        (3..=4).for_each(|node| simulation.pause(node));
        simulation.run_for(secs(1)).unwrap();
        (5..=nodes).for_each(|node| simulation.crash(node));
        simulation.run_for(secs(away)).unwrap();
        for node in 3..=4 {
            simulation.resume(node);
            simulation.run_for(secs(4)).unwrap();
        }
        simulation.run_for(secs(350 - away)).unwrap();
        let survey = simulation.survey(1, Query::Members, secs(2)).unwrap().unwrap();
        let states: Vec<_> = survey.members.iter().map(|member| member.state).collect();
        assert_eq!(states, [MemberState::Alive; 4], "{nodes} nodes, {away} s");
    }
}

#[test]
fn gauges_count_live_and_failed_members() {
    let gauges_after = |simulation: &mut Simulation, seconds| {
        simulation.run_for(secs(seconds)).unwrap();
        let statistics = simulation.node(1).unwrap().statistics();
        ["live_members", "failed_members"].map(|name| statistics.get(name).unwrap())
    };
    let mut simulation = cluster(6, 1);
    assert_eq!(gauges_after(&mut simulation, 0), [6, 0]);
    simulation.leave(3);
    (4..=6).for_each(|node| simulation.crash(node));
    assert_eq!(gauges_after(&mut simulation, 30), [2, 3]);
    simulation.start(4);
    assert_eq!(forget(&mut simulation, 2, 5), Some(Ok(())));
    assert_eq!(gauges_after(&mut simulation, 10), [3, 1]);
    assert_eq!(gauges_after(&mut simulation, 300), [3, 0]);
}

/// A member that left stays in the table for five minutes.
#[test]
fn departed_member_expires_and_may_join_again() {
    use EventKind::{Forgotten, Joined, Left};
    let mut simulation = cluster(4, 1);
    simulation.leave(4);
    simulation.run_for(secs(295)).unwrap();
    assert_eq!(state(&simulation, 1, 4), Some(State::Left));
    simulation.run_for(secs(20)).unwrap();
    assert_eq!(state(&simulation, 1, 4), None);
    simulation.start(4);
    await_accurate_tables(&mut simulation, secs(2), millis(100));
    assert_eq!(history(&simulation, 2, 4), [Joined, Left, Forgotten, Joined]);
}

#[test]
fn node_without_a_table_makes_all_tables_incomplete() {
    let mut simulation = started(RING, 8, 1);
    keep_tables(&mut simulation, true);
    // Turns node 3's table on or off. Returns the size of node 7's table, and whether it is
    // complete.
    let set_table_of_node_3 = |simulation: &mut Simulation, is_on| {
        simulation.ask(3, |node, _| node.keep_member_table(is_on));
        simulation.run_for(secs(10)).unwrap();
        let table = simulation.node(7).unwrap().member_table().unwrap();
        (table.members.len(), table.is_complete)
    };
    simulation.crash(3);
    simulation.start(3);
    assert_eq!(set_table_of_node_3(&mut simulation, false), (7, false));
    simulation.crash(3);
    simulation.start(3);
    assert_eq!(set_table_of_node_3(&mut simulation, true), (8, true));
}

#[test]
#[ignore = "slow"]
fn tables_add_few_idle_datagrams() {
    // The idle traffic without and with tables, as a fraction of the idle bound.
    let rates = [false, true].map(|is_on| {
        let mut simulation = unstarted_cluster(32, 1, |it| it.checks = Checks::Deliveries);
        keep_tables(&mut simulation, is_on);
        simulation.set_seeds(&[1]);
        (1..=32).for_each(|node| simulation.start(node));
        simulation.run_for(secs(30)).unwrap();
        let before = simulation.traffic().datagrams;
        simulation.run_for(secs(180)).unwrap();
        let link_ends: usize = (1..=32).map(|node| simulation.links(node)).sum();
        // The idle bound is one datagram per second for each end of a link, plus 1.5 per node for
        // the periodic exchanges of peer addresses.
        (simulation.traffic().datagrams - before) as f64 / 180.0 / (link_ends as f64 + 32.0 * 1.5)
    });
    println!("fractions of the idle bound: {rates:.2?}");
    assert!(rates[1] <= 1.0, "{rates:?}");
}

/// `scripts/bench` runs this scenario with 2,000 nodes.
#[test]
#[ignore = "slow"]
fn joining_costs_less_than_a_kilobyte_per_member_and_node() {
    const NODES: u32 = 300;
    let mut simulation = unstarted_cluster(NODES, 1, |it| it.checks = Checks::Deliveries);
    keep_tables(&mut simulation, true);
    simulation.set_seeds(&[1]);
    (1..=NODES).for_each(|node| simulation.schedule(millis(2) * node, Action::Start(node)));
    simulation.run_for(secs(1)).unwrap();
    await_accurate_tables(&mut simulation, secs(20), secs(1));
    assert!(simulation.node(1).is_some_and(|it: &Node| it.member_table().unwrap().is_complete));
    let bytes = simulation.traffic().bytes / u64::from(NODES * NODES);
    println!("{bytes} bytes were sent per member and node");
    assert!(bytes <= 1_000);
}
