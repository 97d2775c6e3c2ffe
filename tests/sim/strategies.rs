//! Strategies on whole nodes: with repair everything arrives, without it what the strategy says and no more.

use gossip_protocol::{Effect, PartnerChoice, RoundPhase, Spreading};
use gossip_sim::simulator::experiment::{Experiment, Seeds};
use gossip_sim::simulator::{Checks, Simulation};
use gossip_sim::topology::Kind;

use super::harness::{
    all_have, arrive, everywhere, graph, loss, millis, secs, send_paced, started_with,
};

const RANDOM_8: Kind = Kind::Random { degree: Some(8) };

fn network(strategy: &str, repair: bool, nodes: u32, seed: u64) -> Simulation {
    let strategy = strategy.parse().unwrap();
    started_with(RANDOM_8, nodes, seed, |options| {
        options.spreading = Spreading { strategy, repair, ..Spreading::default() };
    })
}

#[test]
fn with_repair_everything_arrives_whatever_the_strategy_passes_over() {
    let strategies =
        ["push:fanout=1", "mongering", "mongering:mode=pull", "push-pull", "tree", "mesh"];
    for strategy in strategies {
        for (share, seed) in [(0.0, 1), (0.2, 2), (0.4, 3)] {
            let mut simulation = network(strategy, true, 64, seed);
            simulation.set_faults(loss(share));
            let ids = send_paced(&mut simulation, 20, millis(20));
            let took = arrive(&mut simulation, &ids, secs(30));
            println!("{strategy}, {share} lost, seed {seed}: all have all after {took:?}");
            simulation.set_faults(vec![]);
            simulation.run_for(secs(10)).unwrap();
            assert_eq!(simulation.unrest(), None);
        }
    }
}

#[test]
fn without_repair_a_node_sends_nothing_but_what_its_strategy_says() {
    let mut simulation = network("push:fanout=2", false, 64, 1);
    let before = simulation.counters();
    let ids = send_paced(&mut simulation, 20, millis(20));
    simulation.run_for(secs(10)).unwrap();
    assert!(!all_have(&simulation, &ids), "with fanout 2 a fifth is passed over");
    let after = simulation.counters();
    let reached: usize = ids.iter().map(|id| simulation.reached(*id)).sum();
    assert_eq!(after.rumors_sent - before.rumors_sent, 2 * reached as u64);
    assert_eq!((after.repairs_sent, after.haves_sent, after.summaries_sent), (0, 0, 0));
    assert_eq!((after.ranges_sent, after.wants_sent), (0, 0));
}

#[test]
fn a_flood_without_repair_loses_what_the_network_loses() {
    let mut simulation = network("flood", false, 64, 1);
    let ids = send_paced(&mut simulation, 5, millis(20));
    assert!(all_have(&simulation, &ids));
    simulation.set_faults(loss(0.9));
    let ids = send_paced(&mut simulation, 5, millis(20));
    simulation.set_faults(vec![]);
    simulation.run_for(secs(10)).unwrap();
    assert!(!all_have(&simulation, &ids), "nobody sends again");
}

#[test]
fn an_experiment_without_repair_ends_when_no_copy_is_under_way_and_not_before() {
    let strategy = "push:fanout=3".parse().unwrap();
    let spreading = Spreading { strategy, repair: false, ..Spreading::default() };
    let outcome = Experiment { spreading, ..Experiment::default() }.run(&graph(RANDOM_8, 500, 1));
    let outcome = outcome.unwrap();
    assert!(outcome.is_quiet && outcome.spread.coverage() > 0.8, "{}", outcome.spread.coverage());
    let reached = (outcome.spread.coverage() * 500.0).round() as u64;
    assert_eq!(outcome.counters.rumors_sent, 3 * reached);
}

/// A network in which everybody may call everybody, round by round. Each node watches eight neighbours.
fn among_all(strategy: &str, nodes: u32, seed: u64) -> gossip_sim::simulator::experiment::Outcome {
    let strategy = strategy.parse().unwrap();
    let (partners, rounds) = (PartnerChoice::Everybody, RoundPhase::Aligned);
    let spreading = Spreading { strategy, partners, rounds, repair: false, healing: true };
    Experiment { seeds: Seeds::drawn_from(seed), spreading, ..Experiment::default() }
        .run(&graph(RANDOM_8, nodes, seed))
        .unwrap()
}

/// `papers.md`, laws: pushing takes log₂ n + ln n rounds and some more, pushing and pulling log₃ n + log₂ ln n, and pulling
/// n − 1 copies.
#[test]
fn whole_nodes_keep_the_laws_of_rounds() {
    let runs = 10;
    // Everybody calls somebody also before there is a message: a first round begins as it is sent.
    for (strategy, at_once, rounds, off) in [
        ("mongering:k=20", 0.0, 1000f64.log2() + 1000f64.ln(), 1.5),
        ("push-pull", 1.0, 1000f64.log(3.0) + 1000f64.ln().log2(), 0.6),
    ] {
        let outcomes: Vec<_> = (1..=runs).map(|seed| among_all(strategy, 1_000, seed)).collect();
        let last =
            outcomes.iter().map(|outcome| outcome.everywhere_after.unwrap().as_secs_f64() * 10.0);
        let mean = last.sum::<f64>() / runs as f64 + at_once;
        println!("{strategy}: {mean} rounds, {rounds} expected");
        assert!((mean - rounds).abs() < off, "{strategy}: {mean}, not {rounds}");
    }
    let outcome = among_all("mongering:mode=pull,digest=yes,k=5", 1_000, 1);
    assert_eq!((outcome.counters.rumors_sent, outcome.spread.coverage()), (999, 1.0));
}

/// A thousand nodes with six links each, whose first message came from node 500. Gives the copies and the last delivery
/// hop of node 1's message of this number.
fn later_message(strategy: &str, number: usize) -> (u64, u32) {
    let mut simulation = started_with(Kind::Random { degree: Some(6) }, 1_000, 1, |options| {
        (options.spreading.strategy, options.checks) =
            (strategy.parse().unwrap(), Checks::Deliveries);
    });
    let mut measures = (0, 0);
    for sender in std::iter::once(500).chain(vec![1; number]) {
        let before = simulation.counters().rumors_sent;
        let id = simulation.send(sender, "banana", 1).unwrap();
        simulation.run_for(millis(10)).unwrap();
        let hops = (1..=1_000).map(|node| simulation.node(node).unwrap().message(id).unwrap().hops);
        measures = (simulation.counters().rumors_sent - before, hops.max().unwrap());
    }
    measures
}

/// Leitão et al. 2007, on their optimisation.
#[test]
fn optimisation_makes_the_tree_of_another_sender_shallow() {
    // Where all links take the same time, the flood searches breadth first.
    let most = later_message("flood", 1).1 * 3 / 2;
    assert!(later_message("tree", 20).1 > most, "there is something to optimise");
    for strategy in ["tree:optimisation=1", "tree:optimisation=3,roots=per-source"] {
        let (copies, depth) = later_message(strategy, 20);
        assert!(copies == 999 && depth <= most, "{strategy}: {copies} copies, {depth} deep");
    }
}

#[test]
fn a_new_sender_floods_only_for_a_separate_tree() {
    let copies = |strategy| [1, 2].map(|number| later_message(strategy, number).0);
    assert_eq!(copies("tree:roots=per-source"), [999, 999]);
    assert_eq!(copies("tree:roots=separate"), [6_000 - 999, 999]);
}

#[test]
fn senders_at_the_same_time_disturb_each_other_on_a_shared_tree_only() {
    let copies_in_the_fifth_round = |strategy| {
        let (mut simulation, mut before) = (network(strategy, true, 64, 1), 0);
        for _ in 0..5 {
            before = simulation.counters().rumors_sent;
            let ids = send_paced(&mut simulation, 10, millis(0));
            arrive(&mut simulation, &ids, secs(5));
            simulation.run_for(millis(10)).unwrap();
        }
        simulation.counters().rumors_sent - before
    };
    assert_eq!(copies_in_the_fifth_round("tree:roots=per-source"), 10 * 63);
    assert!(copies_in_the_fifth_round("tree") > 15 * 63);
}

/// The copies of 20 messages from changing senders at 100 ms per hop, once the tree has formed.
fn copies_on_a_slow_tree(strategy: &str, repair: bool, is_slow_from_the_start: bool) -> u64 {
    let delay = everywhere(Effect { delay: millis(100), ..Effect::default() });
    let mut simulation = network(strategy, repair, 100, 1);
    if !is_slow_from_the_start {
        send_paced(&mut simulation, 1, secs(1));
    }
    simulation.set_faults(delay);
    send_paced(&mut simulation, if is_slow_from_the_start { 1 } else { 60 }, secs(3));
    let before = simulation.counters().rumors_sent;
    let ids = send_paced(&mut simulation, 20, secs(1));
    arrive(&mut simulation, &ids, secs(30));
    simulation.counters().rumors_sent - before
}

#[test]
fn a_tree_settles_on_slow_links_with_changing_senders() {
    for repair in [false, true] {
        assert_eq!(copies_on_a_slow_tree("tree", repair, true), 20 * 99, "repair {repair}");
    }
    assert!(copies_on_a_slow_tree("tree:graft-timeout=100ms", false, true) > 2 * 20 * 99);
}

#[test]
fn a_tree_adapts_when_its_links_slow_down() {
    // The estimates rise gradually, so some needless grafts remain. A fixed 100 ms gives over 1.
    let redundancy = copies_on_a_slow_tree("tree", false, false) as f64 / (20.0 * 99.0) - 1.0;
    assert!(redundancy < 0.25, "{redundancy}");
}
