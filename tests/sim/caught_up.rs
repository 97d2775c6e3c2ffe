//! A node that says that it has caught up has the values and members from before its start.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use gossip_protocol::{Connectivity, Effect, NodeOptions, Stamp, Topic};
use gossip_sim::simulator::bounds::{Bound, MissPolicy};
use gossip_sim::simulator::{Action, Simulation};
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::cluster::unstarted_cluster;
use super::findings::Findings;
use super::harness::{RING, millis, on_all_links, secs, started};

pub(crate) mod busy;

/// How long all nodes may take to catch up after a mass join.
const CATCH_UP_TIMEOUT: Duration = secs(180);

type Values = BTreeMap<Topic, Stamp>;

fn is_caught_up(simulation: &Simulation, node: u32) -> bool {
    simulation.node(node).is_some_and(|node| node.connectivity() == Connectivity::CaughtUp)
}

fn all_caught_up(simulation: &Simulation) -> bool {
    simulation.living().into_iter().all(|node| is_caught_up(simulation, node))
}

fn values(simulation: &Simulation, node: u32) -> Values {
    simulation.node(node).unwrap().retained("", None).map(|it| (it.topic, it.stamp)).collect()
}

/// A cluster with member tables, none of whose nodes has started.
fn cluster(nodes: u32, seed_nodes: &[u32], min_members: usize, rng_seed: u64) -> Simulation {
    let latency = Duration::from_micros([100, 2_000, 40_000][rng_seed as usize % 3]);
    let mut simulation = unstarted_cluster(nodes, rng_seed, |options| options.latency = latency);
    let mut options = NodeOptions::default();
    (options.member_table, options.min_members) = (Some(true), min_members);
    simulation.set_node_options(options);
    simulation.set_seeds(seed_nodes);
    simulation
}

/// Runs the scenario of an RNG seed. The error ends with the command that replays it.
pub(crate) fn run(rng_seed: u64) -> Result<(), String> {
    run_with(rng_seed, MissPolicy::Fail).into_result(rng_seed, "caught_up")
}

/// Runs the scenario of an RNG seed, treating exceeded bounds according to `policy`.
pub(crate) fn run_with(rng_seed: u64, policy: MissPolicy) -> Findings {
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(rng_seed);
    let nodes = rng.random_range(4..=16);
    let seed_nodes: Vec<u32> = (1..=rng.random_range(1..=3)).collect();
    let simulation = &mut cluster(nodes, &seed_nodes, 1, rng_seed);

    Findings::collect(simulation, policy, |simulation| mass_joins_and_restarts(simulation, rng))
}

/// In each round, values are set, most nodes stop, often with all seed nodes among them, and many
/// start at once without a disk.
fn mass_joins_and_restarts(
    simulation: &mut Simulation,
    mut rng: Xoshiro256PlusPlus,
) -> Result<(), Box<dyn Error>> {
    let nodes = simulation.nodes();
    (1..=rng.random_range(3..=nodes)).for_each(|node| simulation.start(node));
    simulation.converge(Bound::CatchUp, secs(10), millis(10), |simulation| {
        (!all_caught_up(simulation)).then(|| "a new cluster has not caught up".into())
    })?;

    for _ in 0..2 {
        let living = simulation.living();
        let writer = *living.choose(&mut rng).unwrap();
        for _ in 0..rng.random_range(1..=3) {
            let value = vec![1; [1, 2_000, 100_000][rng.random_range(0..3)]];
            simulation.send_retained(
                writer,
                &rng.random_range(0..4).to_string().parse()?,
                &value,
            )?;
        }
        let confirmed = values(simulation, writer);
        simulation.converge(Bound::Delivery, secs(60), millis(100), |simulation| {
            let node = living.iter().find(|node| values(simulation, **node) != confirmed)?;
            Some(format!("the values of node {node} differ"))
        })?;

        let count = rng.random_range(1..=3);
        let survivors: Vec<u32> = living.sample(&mut rng, count).copied().collect();
        for &node in living.iter().filter(|node| !survivors.contains(node)) {
            if rng.random() { simulation.crash(node) } else { simulation.leave(node) }
        }
        simulation.run_for(secs([0, 3, 20, 400][rng.random_range(0..4)]))?;
        // On narrow links, fetching the values takes longer than a new cluster waits.
        let bandwidth = rng.random_bool(0.3).then(|| 100_000.try_into().unwrap());
        simulation.set_faults(on_all_links(Effect { bandwidth, ..Effect::default() }));
        let (began, spread_ms) = (simulation.elapsed(), [1, 500, 5_000][rng.random_range(0..3)]);
        let mut unchecked: Vec<u32> = (1..=nodes).filter(|it| !survivors.contains(it)).collect();
        for &node in &unchecked {
            simulation.crash(node);
            // A seed must run, and so must a second node: one that has lost all others is cut off.
            if node == 1 || rng.random_bool(0.8) || node == unchecked[0] {
                simulation.schedule(millis(rng.random_range(0..spread_ms)), Action::Start(node));
            }
        }
        while simulation.elapsed() < began + secs(5) || !all_caught_up(simulation) {
            simulation.run_for(millis(2))?;
            for node in unchecked.extract_if(.., |node| is_caught_up(simulation, *node)) {
                let (at, table) =
                    (simulation.elapsed(), simulation.node(node).unwrap().member_table()?);
                let lists_old_member =
                    table.members.iter().any(|it| survivors.contains(&it.node.0));
                if values(simulation, node) != confirmed || !lists_old_member {
                    return Err(format!("node {node} is caught up too early, at {at:?}").into());
                }
            }

            let waited = simulation.elapsed() - began;
            if waited > CATCH_UP_TIMEOUT {
                let factor = waited.div_duration_f64(CATCH_UP_TIMEOUT);
                simulation.on_exceeded(
                    Bound::CatchUp,
                    factor,
                    "a node does not catch up".into(),
                )?;
            }
        }
        simulation.set_faults(Vec::new());
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn holds_under_mass_joins_and_restarts() {
    let rng_seeds = super::seed_from_env().map_or(super::SEEDS, |it| it..it + 1);
    let failures: Vec<String> = rng_seeds.filter_map(|it| run(it).err()).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// The survivors must not spend their poll on the seed that has just crashed. The RNG seeds vary
/// the order and phase of their polls.
#[test]
#[ignore = "slow"]
fn restarted_seed_is_found_while_another_is_silent() {
    for rng_seed in 0..30 {
        let mut simulation = cluster(5, &[1, 2], 1, rng_seed);
        (1..=4).for_each(|node| simulation.start(node));
        simulation.run_until(secs(10), millis(10), all_caught_up).unwrap().unwrap();
        simulation.send_retained(3, &"a".parse().unwrap(), b"x").unwrap();
        simulation.run_for(secs(1)).unwrap();
        simulation.leave(1);
        simulation.run_for(millis(500)).unwrap();
        (1..=2).for_each(|node| simulation.crash(node));
        [1, 5].into_iter().for_each(|node| simulation.start(node));
        simulation.run_until(secs(60), millis(2), |it| is_caught_up(it, 5)).unwrap().unwrap();
        assert_eq!(values(&simulation, 5), values(&simulation, 3), "seed {rng_seed}");
    }
}

/// The survivors know the seed and its only neighbour as having left, and still have sessions with
/// their earlier incarnations. Their next poll must lead to a link.
#[test]
#[ignore = "slow"]
fn seed_that_left_is_linked_after_its_restart() {
    for (rng_seed, away_ms) in (0..30).zip([1, 3_000].into_iter().cycle()) {
        let mut simulation = cluster(4, &[1], 1, rng_seed);
        (1..=4).for_each(|node| simulation.start(node));
        simulation.run_until(secs(10), millis(10), all_caught_up).unwrap().unwrap();
        simulation.send_retained(2, &"a".parse().unwrap(), b"x").unwrap();
        simulation.run_for(secs(1)).unwrap();
        [1, 4].into_iter().for_each(|node| simulation.leave(node));
        simulation.run_for(millis(away_ms)).unwrap();
        for node in [1, 4] {
            simulation.crash(node);
            simulation.start(node);
        }
        let took = simulation.run_until(secs(7), millis(2), |it| is_caught_up(it, 1)).unwrap();
        assert!(took.is_some(), "seed {rng_seed}");
        assert_eq!(values(&simulation, 1), values(&simulation, 2), "seed {rng_seed}");
    }
    [1_798_561_797_443, 1_798_582_699_081].into_iter().try_for_each(run).unwrap();
}

/// Congestion cuts the only survivor off, so it vouches for nobody, and its member table arrives
/// later than a new cluster waits. Meanwhile two fresh nodes match each other.
#[test]
fn fresh_nodes_wait_for_the_members_of_a_survivor_that_was_cut_off() {
    run(1_798_623_432_902).unwrap();
}

/// With ten joins a second and an RTT of 80 ms, some member tables differ at any time.
#[test]
#[ignore = "slow"]
fn steady_joins_do_not_prolong_the_wait_of_a_new_cluster() {
    let mut simulation = cluster(150, &[1], 1, 2);
    (1..=150).for_each(|node| simulation.schedule(millis(100) * (node - 1), Action::Start(node)));
    assert!(
        simulation.run_until(secs(10), millis(100), |it| is_caught_up(it, 2)).unwrap().is_some()
    );
}

#[test]
fn launched_network_is_caught_up_at_once() {
    let mut simulation = started(RING, 32, 1);
    assert!(simulation.run_until(millis(200), millis(1), all_caught_up).unwrap().is_some());
}

/// Node 1 names no peer and no seed, and restarts without a disk while node 2 runs.
#[test]
fn node_that_only_others_name_waits_for_them() {
    let mut simulation = unstarted_cluster(2, 1, |options| options.neighbours[1].push(1));
    simulation.use_cluster_options(Default::default());
    (1..=2).for_each(|node| simulation.start(node));
    simulation.run_until(secs(10), millis(10), all_caught_up).unwrap().unwrap();
    simulation.send_retained(2, &"a".parse().unwrap(), b"x").unwrap();
    simulation.run_for(secs(1)).unwrap();
    simulation.crash(1);
    simulation.start(1);
    simulation.run_until(secs(15), millis(1), |it| is_caught_up(it, 1)).unwrap().unwrap();
    assert_eq!(values(&simulation, 1), values(&simulation, 2));
}

#[test]
fn minority_is_cut_off_until_the_partition_heals() {
    let mut simulation = cluster(7, &[1, 2], 4, 0);
    (1..=7).for_each(|node| simulation.start(node));
    simulation.run_until(secs(10), millis(10), all_caught_up).unwrap().unwrap();
    simulation.act(&Action::Partition(vec![(6, 7)]));
    simulation.send_retained(1, &"a".parse().unwrap(), b"new").unwrap();
    simulation.run_for(secs(30)).unwrap();
    assert!((1..=7).all(|node| is_caught_up(&simulation, node) == (node <= 5)));
    simulation.act(&Action::Heal);
    simulation.run_until(secs(30), millis(1), |it| is_caught_up(it, 7)).unwrap().unwrap();
    assert_eq!(values(&simulation, 7), values(&simulation, 1));
}

/// The cluster's stamps are an hour ahead of the clock of node 3.
#[test]
fn first_write_after_learning_the_stamps_wins() {
    let (mut simulation, topic) = (cluster(3, &[1], 1, 0), "a".parse().unwrap());
    (1..=2).for_each(|node| simulation.start(node));
    simulation.act(&Action::StepWall { node: 2, by_ms: 3_600_000 });
    simulation.run_for(secs(10)).unwrap();
    simulation.send_retained(2, &topic, b"old").unwrap();
    simulation.start(3);
    let knows_stamps = |it: &Simulation| it.node(3).unwrap().knows_stamps();
    simulation.run_until(secs(5), Duration::from_micros(50), knows_stamps).unwrap().unwrap();
    let id = simulation.send_retained(3, &topic, b"new").unwrap();
    simulation.run_for(secs(5)).unwrap();
    assert_eq!(values(&simulation, 1)[&topic].id, id);
}
