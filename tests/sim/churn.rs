//! Random churn in a cluster: nodes join, stop and crash, seed nodes restart, and partitions form.
//!
//! Afterwards the nodes must form one network, hold every message that any of them holds, list each
//! other in a survey and in their member tables, and become idle.
//!
//! A survey is a query that one node sends to all members. A seed node is a node through which
//! others join; the seed of the random number generator is always called `rng_seed`.
//!
//! A node's peer sample is the list of addresses from which it picks new neighbours. Nodes refresh
//! their samples in periodic exchanges called shuffles.

use std::error::Error;
use std::time::Duration;

use gossip_protocol::{ClusterOptions, Keys, MemberState, PeerState, Query, QueryResult};
use gossip_sim::hostile::plan::check_delivered;
use gossip_sim::simulator::bounds::{Bound, MissPolicy};
use gossip_sim::simulator::{Action, EARS as EAVESDROPPER_ADDRESSES, Life, Simulation};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::cluster::unstarted_cluster;
use super::findings::Findings;
use super::harness::{SimulationExt, loss, millis, secs};
use super::{members, random_encryption};

/// The name of every node, in the clusters that have names.
const NAME: &str = "host";

/// Each connected component is identified by one of its nodes, its *root*. After a partition, a
/// component notices within 10 s that its root is gone. It then polls a seed node within 5 s, and
/// may need several polls to find a seed node in another component.
const CONVERGENCE_TIMEOUT: Duration = secs(30);
/// How long the cluster may take to become idle. Nodes keep trying to link to the dead nodes in
/// their peer samples for a while.
const IDLE_TIMEOUT: Duration = secs(90);

/// The RNG seed of `closed_peer_samples_still_lead_to_links`. It uses none of the optional features,
/// so that it keeps its original scenario.
const CLOSED_SAMPLES_SEED: u64 = 10_797;

/// Runs the scenario of an RNG seed. The error ends with the command that replays it.
pub(crate) fn run(rng_seed: u64) -> Result<(), String> {
    run_with(rng_seed, MissPolicy::Fail).into_result(rng_seed, "churn")
}

/// Runs the scenario of an RNG seed, treating exceeded bounds according to `policy`.
pub(crate) fn run_with(rng_seed: u64, policy: MissPolicy) -> Findings {
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(rng_seed);
    let nodes = rng.random_range(2..=30);
    let seed_nodes: Vec<u32> = (1..=rng.random_range(1..=nodes.min(5))).collect();
    let latency = Duration::from_micros([100, 2_000, 40_000][rng.random_range(0..3)]);
    let trace_file = super::trace_file();
    let mut simulation = unstarted_cluster(nodes, rng_seed, |options| {
        options.latency = latency;
        options.traced = trace_file.is_some();
    });

    let findings = Findings::collect(&mut simulation, policy, |simulation| {
        churn(simulation, rng, rng_seed, &seed_nodes)
    });

    if let Some(file) = trace_file {
        std::fs::write(file, simulation.into_trace().join("\n")).expect("the trace can be written");
    }
    findings
}

/// Applies random actions to a cluster that has not started yet, and checks the result.
fn churn(
    simulation: &mut Simulation,
    mut rng: Xoshiro256PlusPlus,
    rng_seed: u64,
    seed_nodes: &[u32],
) -> Result<(), Box<dyn Error>> {
    let nodes = simulation.nodes();
    let mut options = ClusterOptions::default();
    let links = [2, 3, 4, 4, 4, 6][rng.random_range(0..6)];
    options.links = Some(links);
    // Half of the clusters have names.
    let is_named = rng_seed % 2 == 1 && rng_seed != CLOSED_SAMPLES_SEED;
    options.name = is_named.then(|| NAME.into());
    simulation.use_cluster_options(options);
    simulation.set_seeds(seed_nodes);
    simulation.start_eavesdropper();
    let mut key_changes = randomize_encryption(simulation, rng_seed).into_iter();
    let mut table_rng = randomize_member_tables(simulation, rng_seed);
    for node in 1..=nodes {
        if rng.random_bool(0.7) {
            simulation.schedule(millis(rng.random_range(0..2_000)), Action::Start(node));
        }
    }
    for _ in 0..rng.random_range(5..60) {
        simulation.run_for(millis(rng.random_range(0..1_500)))?;
        apply_random_action(simulation, &mut rng, seed_nodes)?;
        if let Some(rng) = &mut table_rng {
            members::apply_random_action(simulation, rng)?;
        }
        // The key rotation advances by three steps after each action.
        key_changes.by_ref().take(3).for_each(|(node, keys)| simulation.set_keys(node, &keys));
    }
    key_changes.for_each(|(node, keys)| simulation.set_keys(node, &keys));
    simulation.act(&Action::Heal);
    (1..=nodes).for_each(|node| simulation.resume(node));
    // Let leaving nodes finish, then ensure that at least one seed node is running.
    simulation.run_for(secs(2))?;
    simulation.start(seed_nodes[rng.random_range(0..seed_nodes.len())]);
    check_converges_and_idles(simulation, links)?;
    if is_named { check_names(simulation) } else { Ok(()) }
}

/// Checks that every member of a settled cluster has learned the names of its live neighbours.
fn check_names(simulation: &mut Simulation) -> Result<(), Box<dyn Error>> {
    simulation.run_for(secs(5))?;
    let survey = simulation.survey(simulation.living()[0], Query::PeerNames, secs(2))?;
    for answer in
        survey.ok_or("the survey did not finish")?.members.into_iter().filter_map(|it| it.answer)
    {
        let QueryResult::PeerNames(names) = answer.result else {
            return Err("the answer has no peer names".into());
        };
        for peer in answer.info.peers.iter().filter(|peer| peer.state == PeerState::Alive) {
            if !names.contains(&(peer.node, NAME.into())) {
                return Err(format!("{} lacks the name of {}", answer.info.node, peer.node).into());
            }
        }
    }
    Ok(())
}

/// Gives a third of the clusters random security options, and returns the steps of a key rotation.
/// Uses a separate RNG, so that the rest of the scenario is unchanged.
fn randomize_encryption(simulation: &mut Simulation, rng_seed: u64) -> Vec<(u32, Keys)> {
    let (rng, nodes) = (&mut Xoshiro256PlusPlus::seed_from_u64(!rng_seed), simulation.nodes());
    if rng_seed == CLOSED_SAMPLES_SEED || rng.random_range(0..3) > 0 {
        return Vec::new();
    }
    for (node, security) in (1..).zip(random_encryption::security(rng, nodes)) {
        simulation.set_security(node, &security).unwrap();
    }
    random_encryption::rotation(rng, nodes)
}

/// Turns the member tables on in half of the clusters, and returns the RNG for their actions.
fn randomize_member_tables(
    simulation: &mut Simulation,
    rng_seed: u64,
) -> Option<Xoshiro256PlusPlus> {
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(rng_seed.rotate_left(32));
    let is_on = rng_seed != CLOSED_SAMPLES_SEED && rng.random_bool(0.5);
    is_on.then(|| {
        members::keep_tables(simulation, true);
        rng
    })
}

/// Applies one random action, and then has a random node send a message.
fn apply_random_action(
    simulation: &mut Simulation,
    rng: &mut Xoshiro256PlusPlus,
    seed_nodes: &[u32],
) -> Result<(), Box<dyn Error>> {
    let nodes = simulation.nodes();
    let node = rng.random_range(1..=nodes);
    match rng.random_range(0..20) {
        0..=3 => simulation.start(node),
        4 | 5 => simulation.leave(node),
        6 => simulation.crash(node),
        7 => seed_nodes.iter().for_each(|node| simulation.leave(*node)),
        8 => seed_nodes.iter().for_each(|node| simulation.crash(*node)),
        9 | 10 => seed_nodes.iter().for_each(|node| simulation.start(*node)),
        11 => (node..=nodes).for_each(|node| simulation.leave(node)),
        12 => (node..=nodes).for_each(|node| simulation.start(node)),
        13 => simulation.act(&Action::Partition(vec![(1, node)])),
        14 => simulation.act(&Action::Heal),
        15 => simulation.set_faults(loss(rng.random_range(0.0..0.3))),
        16 if simulation.life(node) == Life::Paused => simulation.resume(node),
        16 => simulation.pause(node),
        17 => {
            // Replay the 50 newest recorded datagrams, half of them from a spoofed address.
            for back in 0..50 {
                let from = rng
                    .random_bool(0.5)
                    .then(|| rng.random_range(1..=nodes + EAVESDROPPER_ADDRESSES));
                simulation.act(&Action::Replay { back, from, to: None });
            }
        }
        18 => drop(simulation.survey(node, Query::Status, millis(200))?),
        _ => {}
    }
    simulation.act(&Action::Send { node, text: "churn".into(), relays: 1 });
    Ok(())
}

/// Checks that the cluster converges and becomes idle. `links` is the degree that nodes aim for.
fn check_converges_and_idles(
    simulation: &mut Simulation,
    links: usize,
) -> Result<(), Box<dyn Error>> {
    let problem = |s: &Simulation| s.disconnected_node().or_else(|| s.missing_message());
    simulation.converge(Bound::Delivery, CONVERGENCE_TIMEOUT, millis(100), problem)?;

    let began = simulation.elapsed();
    while let Err(error) = check_idle(simulation, links, began + IDLE_TIMEOUT) {
        // A violated invariant fails at once. Other errors may be temporary, so retry.
        if error.is::<gossip_sim::simulator::Violation>() {
            return Err(error);
        }

        let waited = simulation.elapsed() - began;
        if waited > IDLE_TIMEOUT {
            let factor = waited.div_duration_f64(IDLE_TIMEOUT);
            simulation.on_exceeded(Bound::Rest, factor, error.to_string())?;
        }
    }

    check_delivered(simulation, Duration::ZERO)?;
    Ok(simulation.check_paths()?)
}

/// Checks idle traffic over ten seconds, then node degrees and a survey. Too much traffic is a
/// reason to retry up to the time `idle_by`, and a miss afterwards.
fn check_idle(
    simulation: &mut Simulation,
    links: usize,
    idle_by: Duration,
) -> Result<(), Box<dyn Error>> {
    let before = simulation.traffic().datagrams;
    simulation.run_for(secs(10))?;
    let rate = (simulation.traffic().datagrams - before) as f64 / 10.0;
    if let Some(problem) = simulation.convergence_problem() {
        return Err(problem.into());
    }

    let living = simulation.living();
    // One datagram per second for each end of a link, plus 1.5 per node for shuffles.
    let bound: f64 = living.iter().map(|node| simulation.links(*node) as f64 + 1.5).sum();
    // The bound does not apply to a lone node, which polls its seed nodes every second.
    if rate > bound && living.len() > 1 {
        let what = format!("{rate:.1} datagrams per second when idle, limit {bound:.1}");
        if simulation.elapsed() <= idle_by {
            return Err(what.into());
        }
        simulation.on_exceeded(Bound::IdleTraffic, rate / bound, what)?;
    }

    for node in &living {
        let degree = simulation.neighbours(*node).len();
        if degree < (living.len() - 1).min(2) || degree > 2 * links {
            return Err(format!("node {node} has {degree} neighbours, aiming for {links}").into());
        }
    }

    let survey = simulation
        .survey(living[0], Query::Members, secs(2))?
        .ok_or("the survey did not finish")?;
    let alive = survey.members.iter().filter(|member| member.state == MemberState::Alive);
    let alive: Vec<u32> = alive.map(|member| member.node.0).collect();
    if alive != living {
        return Err(format!("a survey lists {alive:?} instead of {living:?}").into());
    }
    Ok(())
}

/// Most nodes stop, and two peer samples then list only each other. Those nodes have to find further
/// links among their neighbours' neighbours.
#[test]
#[ignore = "slow"]
fn closed_peer_samples_still_lead_to_links() {
    run(CLOSED_SAMPLES_SEED).unwrap();
}

/// The names are checked 60 ms after a new link.
#[test]
#[ignore = "slow"]
fn name_is_known_before_the_first_heartbeat() {
    run(1_798_705_487_129).unwrap();
}

#[test]
#[ignore = "slow"]
fn cluster_converges_after_churn() {
    let all = || super::SEEDS.collect();
    let rng_seeds: Vec<u64> = super::seed_from_env().map_or_else(all, |rng_seed| vec![rng_seed]);
    let failures: Vec<String> =
        rng_seeds.into_iter().filter_map(|rng_seed| run(rng_seed).err()).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
