//! Aggregations on whole nodes: the published laws, and mass that nothing but a death takes away.

use std::time::Duration;

use gossip_protocol::{
    Aggregate, AggregationId, AggregationInfo, AggregationTask, Effect, Limits, Mass, Mixing,
    PartnerChoice,
};
use gossip_sim::simulator::{Checks, Options, Simulation};
use gossip_sim::topology::Kind;

use super::harness::{everywhere, graph, millis};

fn task(aggregate: Aggregate, mixing: Mixing) -> AggregationTask {
    AggregationTask { aggregate, mixing, round_ms: 20, rounds: 30 }
}

/// Nodes that just started, with their numbers as values.
fn network(degree: u32, nodes: u32, partners: PartnerChoice, seed: u64) -> Simulation {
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

fn start(simulation: &mut Simulation, task: AggregationTask) -> AggregationId {
    simulation.ask(1, |node, now| node.aggregate(now, task)).unwrap().unwrap()
}

/// The accounts of the nodes that are up.
fn told(simulation: &Simulation, id: AggregationId) -> Vec<AggregationInfo> {
    (1..=simulation.nodes()).filter_map(|node| simulation.node(node)?.aggregation(id)).collect()
}

/// Their mass once all rounds are over, and nothing is under way any more.
fn ended(simulation: &mut Simulation, id: AggregationId, task: AggregationTask) -> Vec<Mass> {
    let is_over =
        |one: &AggregationInfo| one.under_way == 0 && one.held.len() > task.rounds as usize;
    let over = |simulation: &Simulation| told(simulation, id).iter().all(is_over);
    let took = simulation.run_until(millis(2_000), millis(20), over).unwrap();
    assert!(took.is_some(), "it does not end");
    told(simulation, id).iter().map(|one| one.holds).collect()
}

#[track_caller]
fn assert_near(a: f64, b: f64, off: f64, seed: u64) {
    assert!((a - b).abs() <= off * b, "{a}, not {b}, with seed {seed}");
}

/// The mass of all together is what they brought in, but for the rounding of numbers.
#[track_caller]
fn assert_mass(all: &[Mass], weight: f64, value: f64, seed: u64) {
    assert_near(all.iter().map(|mass| mass.weight).sum(), weight, 1e-12, seed);
    assert_near(all.iter().map(|mass| mass.value).sum(), value, 1e-12, seed);
}

/// By 1/(2√e) = .303 a round (Jelasity and others 2005), or 1/2 − 1/2n (Kempe and others 2003), where everybody may call everybody.
#[test]
fn the_variance_falls_as_published() {
    for (mixing, law) in [(Mixing::PushPull, 0.303), (Mixing::PushSum, 0.495)] {
        let mut ratios = Vec::new();
        for seed in 0..20 {
            let mut simulation = network(8, 100, PartnerChoice::Everybody, seed);
            let id = start(
                &mut simulation,
                AggregationTask { rounds: 15, ..task(Aggregate::Average, mixing) },
            );
            simulation.run_for(millis(310)).unwrap();
            let all = told(&simulation, id);
            let off = |mass: Mass| (mass.value - 50.5 * mass.weight).powi(2);
            let variance = |round: usize| all.iter().map(|one| off(one.held[round])).sum::<f64>();
            ratios.extend((0..15).map(|round| variance(round + 1) / variance(round)));
        }
        let mean = ratios.iter().sum::<f64>() / ratios.len() as f64;
        println!("{mixing:?}: {mean:.4} of the variance is left after a round, {law} by the law");
        assert!((mean - law).abs() < 0.015, "{mixing:?}: {mean}");
    }
}

/// Each kind of mixing, with a few seeds.
fn runs() -> impl Iterator<Item = (Mixing, u64)> {
    [Mixing::PushPull, Mixing::PushSum]
        .into_iter()
        .flat_map(|mixing| (0..8).map(move |seed| (mixing, seed)))
}

#[test]
fn no_mass_is_lost_or_doubled_with_datagrams() {
    let effect = Effect { loss: 0.3, duplicate: 0.3, reorder: 0.2, ..Effect::default() };
    for (mixing, seed) in runs() {
        let mut simulation = network(4, 30, PartnerChoice::Neighbours, seed);
        simulation.set_faults(everywhere(effect));
        let task = task(Aggregate::Average, mixing);
        let id = start(&mut simulation, task);
        let all = ended(&mut simulation, id, task);
        assert_eq!(all.len(), 30);
        assert_mass(&all, 30.0, 465.0, seed);
    }
}

/// Halves that it was sent wait for it, and its partners have taken them back meanwhile.
#[test]
fn no_mass_is_lost_or_doubled_where_a_node_is_stopped_for_a_while() {
    for (paused, seed) in [(30, 1), (100, 2), (200, 3), (400, 4), (3_000, 5)] {
        let mut simulation = network(6, 40, PartnerChoice::Neighbours, seed);
        let task = task(Aggregate::Average, Mixing::PushPull);
        let id = start(&mut simulation, task);
        simulation.run_for(millis(110)).unwrap();
        simulation.pause(7);
        simulation.run_for(millis(paused)).unwrap();
        simulation.resume(7);
        assert_mass(&ended(&mut simulation, id, task), 40.0, 820.0, seed);
    }
}

#[test]
fn the_dead_take_what_they_held_and_no_more() {
    for (mixing, seed) in runs() {
        let mut simulation = network(6, 40, PartnerChoice::Neighbours, seed);
        let task = task(Aggregate::Average, mixing);
        let id = start(&mut simulation, task);
        // No call lasts so long.
        while told(&simulation, id).len() < 40
            || told(&simulation, id).iter().any(|one| one.under_way > 0 || one.held.len() < 6)
        {
            simulation.run_for(Duration::from_micros(100)).unwrap();
        }
        let dead = [7, 8, 9].map(|node| {
            simulation.crash(node);
            simulation.node_at_last(node).unwrap().aggregation(id).unwrap().holds
        });
        let mut all = ended(&mut simulation, id, task);
        assert_eq!(all.len(), 37);
        all.extend(dead);
        assert_mass(&all, 40.0, 820.0, seed);
    }
}

/// All others call it in every round.
#[test]
fn the_centre_of_a_star_answers_everybody() {
    let mut options = Options::new(&graph(Kind::Star, 300, 1), 1);
    options.limits = Limits { neighbours_max: 300, ..Limits::default() }.into();
    let mut simulation = Simulation::new(options);
    let task = AggregationTask { rounds: 40, ..task(Aggregate::Count, Mixing::PushPull) };
    let id = start(&mut simulation, task);
    for mass in ended(&mut simulation, id, task) {
        assert_near(mass.estimate().unwrap(), 300.0, 1e-3, 1);
    }
}

#[test]
fn each_figure_is_right_on_random_graphs() {
    for (aggregate, figure) in [
        (Aggregate::Average, 30.5),
        (Aggregate::Sum, 1830.0),
        (Aggregate::Count, 60.0),
        (Aggregate::Min, 1.0),
        (Aggregate::Max, 60.0),
    ] {
        for (mixing, seed) in [(Mixing::PushPull, 1), (Mixing::PushPull, 2), (Mixing::PushSum, 3)] {
            let mut simulation = network(6, 60, PartnerChoice::Neighbours, seed);
            let task = AggregationTask { rounds: 50, ..task(aggregate, mixing) };
            let id = start(&mut simulation, task);
            for mass in ended(&mut simulation, id, task) {
                assert_near(mass.estimate().unwrap(), figure, 1e-3, seed);
            }
        }
    }
}
