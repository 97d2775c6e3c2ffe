//! Aggregation on full protocol nodes converges at the published rates, and only a crash loses
//! mass.
//!
//! Each node holds a mass: a value and a weight, whose ratio is its estimate. In every round, nodes
//! exchange parts of their mass, so the estimates converge while the totals stay constant. `Mixing`
//! selects the algorithm for that exchange: push-pull or push-sum.

use std::time::Duration;

use gossip_protocol::{
    Aggregate, AggregationId, AggregationInfo, AggregationTask, Effect, Limits, Mass, Mixing,
    PartnerChoice,
};
use gossip_sim::simulator::{Checks, Options, Simulation};
use gossip_sim::topology::Kind;

use super::harness::{SimulationExt, graph, millis, on_all_links};

fn task(aggregate: Aggregate, mixing: Mixing) -> AggregationTask {
    AggregationTask { aggregate, mixing, round_ms: 20, rounds: 30 }
}

/// The size of a random regular graph.
struct Size {
    degree: u32,
    nodes: u32,
}

/// A newly started network in which each node's value is its number.
fn network(Size { degree, nodes }: Size, partners: PartnerChoice, seed: u64) -> Simulation {
    let mut options =
        Options::new(&graph(Kind::Random { degree: Some(degree) }, nodes, seed), seed);
    options.spreading.partners = partners;
    options.checks = Checks::Deliveries;
    let mut simulation = Simulation::new(options);
    for node in 1..=nodes {
        simulation.ask(node, |it, _| it.set_value(node.into())).unwrap();
    }
    simulation.run_for(millis(5)).unwrap();
    simulation
}

/// Starts an aggregation at node 1.
fn start(simulation: &mut Simulation, task: AggregationTask) -> AggregationId {
    simulation.ask(1, |node, now| node.aggregate(now, task)).unwrap().unwrap()
}

/// The state of an aggregation on each running node.
fn reports(simulation: &Simulation, id: AggregationId) -> Vec<AggregationInfo> {
    (1..=simulation.nodes()).filter_map(|node| simulation.node(node)?.aggregation(id)).collect()
}

/// Runs until all rounds are over and no mass is in transit, and returns each node's mass.
fn final_masses(
    simulation: &mut Simulation,
    id: AggregationId,
    task: AggregationTask,
) -> Vec<Mass> {
    // `under_way` counts the exchanges that await a reply. `held` lists the mass at the start of
    // each round and after the last, and `holds` is the current mass.
    let is_over = |report: &AggregationInfo| {
        report.under_way == 0 && report.held.len() > task.rounds as usize
    };
    let all_over = |simulation: &Simulation| reports(simulation, id).iter().all(is_over);
    let took = simulation.run_until(millis(2_000), millis(20), all_over).unwrap();
    assert!(took.is_some(), "the aggregation did not finish");
    reports(simulation, id).iter().map(|report| report.holds).collect()
}

/// Asserts that `a` is within a relative `tolerance` of the expected value `b`. `seed` is only for
/// the failure message.
#[track_caller]
fn assert_near(a: f64, b: f64, tolerance: f64, seed: u64) {
    assert!((a - b).abs() <= tolerance * b, "{a}, not {b}, with seed {seed}");
}

/// Asserts that the masses add up to the initial totals of an average over n = `nodes` nodes, up to
/// floating-point rounding: a weight of n, and a value of 1 + 2 + … + n.
#[track_caller]
fn assert_mass_conserved(all: &[Mass], nodes: u32, seed: u64) {
    let (weight, value) = (f64::from(nodes), f64::from(nodes * (nodes + 1) / 2));
    assert_near(all.iter().map(|mass| mass.weight).sum(), weight, 1e-12, seed);
    assert_near(all.iter().map(|mass| mass.value).sum(), value, 1e-12, seed);
}

/// If any node can contact any other, each round multiplies the variance by 1/(2√e) = 0.303 for
/// push-pull (Jelasity et al. 2005), and by 1/2 − 1/2n for push-sum (Kempe et al. 2003).
#[test]
#[ignore = "slow"]
fn variance_decays_as_published() {
    for (mixing, expected_ratio) in [(Mixing::PushPull, 0.303), (Mixing::PushSum, 0.495)] {
        let mut ratios = Vec::new();
        for seed in 0..20 {
            let mut simulation =
                network(Size { degree: 8, nodes: 100 }, PartnerChoice::Everybody, seed);
            let id = start(
                &mut simulation,
                AggregationTask { rounds: 15, ..task(Aggregate::Average, mixing) },
            );
            // Long enough for 15 rounds of 20 ms.
            simulation.run_for(millis(310)).unwrap();
            let all = reports(&simulation, id);
            // 50.5 is the mean of the node numbers 1 to 100.
            let squared_error = |mass: Mass| (mass.value - 50.5 * mass.weight).powi(2);
            let variance = |round: usize| {
                all.iter().map(|report| squared_error(report.held[round])).sum::<f64>()
            };
            ratios.extend((0..15).map(|round| variance(round + 1) / variance(round)));
        }
        let mean = ratios.iter().sum::<f64>() / ratios.len() as f64;
        println!("{mixing:?}: variance ratio per round {mean:.4}, expected {expected_ratio}");
        assert!((mean - expected_ratio).abs() < 0.015, "{mixing:?}: {mean}");
    }
}

/// Each kind of mixing, with a few seeds.
fn runs() -> impl Iterator<Item = (Mixing, u64)> {
    [Mixing::PushPull, Mixing::PushSum]
        .into_iter()
        .flat_map(|mixing| (0..8).map(move |seed| (mixing, seed)))
}

#[test]
#[ignore = "slow"]
fn mass_survives_loss_and_duplication() {
    let effect = Effect { loss: 0.3, duplicate: 0.3, reorder: 0.2, ..Effect::default() };
    for (mixing, seed) in runs() {
        let mut simulation =
            network(Size { degree: 4, nodes: 30 }, PartnerChoice::Neighbours, seed);
        simulation.set_faults(on_all_links(effect));
        let task = task(Aggregate::Average, mixing);
        let id = start(&mut simulation, task);
        let all = final_masses(&mut simulation, id, task);
        assert_eq!(all.len(), 30);
        assert_mass_conserved(&all, 30, seed);
    }
}

/// Shares of mass sent to a paused node wait in its queue, while their senders time out and reclaim
/// them. They must not be counted twice.
#[test]
fn mass_survives_a_pause() {
    for (pause_ms, seed) in [(30, 1), (100, 2), (200, 3), (400, 4), (3_000, 5)] {
        let mut simulation =
            network(Size { degree: 6, nodes: 40 }, PartnerChoice::Neighbours, seed);
        let task = task(Aggregate::Average, Mixing::PushPull);
        let id = start(&mut simulation, task);
        simulation.run_for(millis(110)).unwrap();
        simulation.pause(7);
        simulation.run_for(millis(pause_ms)).unwrap();
        simulation.resume(7);
        assert_mass_conserved(&final_masses(&mut simulation, id, task), 40, seed);
    }
}

#[test]
#[ignore = "slow"]
fn crashes_lose_only_their_own_mass() {
    for (mixing, seed) in runs() {
        let mut simulation =
            network(Size { degree: 6, nodes: 40 }, PartnerChoice::Neighbours, seed);
        let task = task(Aggregate::Average, mixing);
        let id = start(&mut simulation, task);
        // Wait for a moment when all nodes have started six rounds and no mass is in transit, so
        // that the mass of each crashed node is known exactly.
        while reports(&simulation, id).len() < 40
            || reports(&simulation, id)
                .iter()
                .any(|report| report.under_way > 0 || report.held.len() < 6)
        {
            simulation.run_for(Duration::from_micros(100)).unwrap();
        }
        let crashed_masses = [7, 8, 9].map(|node| {
            simulation.crash(node);
            simulation.last_known_node(node).unwrap().aggregation(id).unwrap().holds
        });
        let mut all = final_masses(&mut simulation, id, task);
        assert_eq!(all.len(), 37);
        all.extend(crashed_masses);
        assert_mass_conserved(&all, 40, seed);
    }
}

/// In every round, every leaf starts an exchange with the hub.
#[test]
#[ignore = "slow"]
fn star_hub_answers_every_exchange() {
    let mut options = Options::new(&graph(Kind::Star, 300, 1), 1);
    options.limits = Limits { neighbours_max: 300, ..Limits::default() }.into();
    let mut simulation = Simulation::new(options);
    let task = AggregationTask { rounds: 40, ..task(Aggregate::Count, Mixing::PushPull) };
    let id = start(&mut simulation, task);
    for mass in final_masses(&mut simulation, id, task) {
        assert_near(mass.estimate().unwrap(), 300.0, 1e-3, 1);
    }
}

/// The expected results are those of the values 1 to 60.
#[test]
#[ignore = "slow"]
fn every_aggregate_converges() {
    for (aggregate, expected) in [
        (Aggregate::Average, 30.5),
        (Aggregate::Sum, 1830.0),
        (Aggregate::Count, 60.0),
        (Aggregate::Min, 1.0),
        (Aggregate::Max, 60.0),
    ] {
        for (mixing, seed) in [(Mixing::PushPull, 1), (Mixing::PushPull, 2), (Mixing::PushSum, 3)] {
            let mut simulation =
                network(Size { degree: 6, nodes: 60 }, PartnerChoice::Neighbours, seed);
            let task = AggregationTask { rounds: 50, ..task(aggregate, mixing) };
            let id = start(&mut simulation, task);
            for mass in final_masses(&mut simulation, id, task) {
                assert_near(mass.estimate().unwrap(), expected, 1e-3, seed);
            }
        }
    }
}
