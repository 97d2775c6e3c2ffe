//! Broadcast strategies on full protocol nodes. With repair, every message arrives. Without repair,
//! nodes send only what the strategy asks for.
//!
//! A *copy* is one transmission of a message, and `rumors_sent` counts copies. The strategy `tree`
//! is Plumtree, in which a *graft* requests a missing message and adds that link to the tree.

use gossip_protocol::{Effect, PartnerChoice, RoundPhase, Spreading};
use gossip_sim::simulator::experiment::{Experiment, Outcome, Seeds, Until};
use gossip_sim::simulator::{Action, Checks, Simulation};
use gossip_sim::topology::Kind;

use super::harness::{
    SimulationExt, all_have, await_delivery, graph, loss, millis, on_all_links, secs, send_paced,
    started_with,
};

const RANDOM_8: Kind = Kind::Random { degree: Some(8) };

#[derive(Clone, Copy, Debug, PartialEq)]
enum Repair {
    Off,
    On,
}

/// When the links of a network become slow.
#[derive(Clone, Copy, PartialEq)]
enum Slow {
    FromTheStart,
    AfterTreeFormed,
}

/// An idle random network of degree 8 that uses this strategy.
fn network(strategy: &str, repair: Repair, nodes: u32, seed: u64) -> Simulation {
    let repair = repair == Repair::On;
    let strategy = strategy.parse().unwrap();
    started_with(RANDOM_8, nodes, seed, |options| {
        options.spreading = Spreading { strategy, repair, ..Spreading::default() };
    })
}

#[test]
#[ignore = "slow"]
fn repair_completes_every_strategy() {
    let strategies =
        ["push:fanout=1", "mongering", "mongering:mode=pull", "push-pull", "tree", "mesh"];
    for strategy in strategies {
        for (loss_rate, seed) in [(0.0, 1), (0.2, 2), (0.4, 3)] {
            let mut simulation = network(strategy, Repair::On, 64, seed);
            simulation.set_faults(loss(loss_rate));
            let ids = send_paced(&mut simulation, 20, millis(20));
            let took = await_delivery(&mut simulation, &ids, secs(30));
            println!("{strategy}, loss {loss_rate}, seed {seed}: delivered after {took:?}");
            simulation.set_faults(vec![]);
            simulation.run_for(secs(10)).unwrap();
            assert_eq!(simulation.convergence_problem(), None);
        }
    }
}

/// The simulator checks that a flood stays within its limit of copies per link. It must stop
/// checking that after a switch to another strategy.
#[test]
fn relay_limit_ends_with_flood() {
    let mut simulation = network("flood", Repair::On, 16, 1);
    simulation.act(&Action::SetStrategy("mongering".parse().unwrap()));
    let ids = send_paced(&mut simulation, 20, millis(20));
    await_delivery(&mut simulation, &ids, secs(30));
}

#[test]
fn disabled_repair_sends_nothing() {
    let mut simulation = network("push:fanout=2", Repair::Off, 64, 1);
    let before = simulation.counters();
    let ids = send_paced(&mut simulation, 20, millis(20));
    simulation.run_for(secs(10)).unwrap();
    assert!(!all_have(&simulation, &ids), "fanout 2 misses a fifth of the nodes");
    let after = simulation.counters();
    let reached: usize = ids.iter().map(|id| simulation.reached(*id)).sum();
    assert_eq!(after.rumors_sent - before.rumors_sent, 2 * reached as u64);
    assert_eq!((after.repairs_sent, after.haves_sent, after.summaries_sent), (0, 0, 0));
    assert_eq!((after.ranges_sent, after.wants_sent), (0, 0));
}

#[test]
fn flood_without_repair_loses_messages() {
    let mut simulation = network("flood", Repair::Off, 64, 1);
    let ids = send_paced(&mut simulation, 5, millis(20));
    assert!(all_have(&simulation, &ids));
    simulation.set_faults(loss(0.9));
    let ids = send_paced(&mut simulation, 5, millis(20));
    simulation.set_faults(vec![]);
    simulation.run_for(secs(10)).unwrap();
    assert!(!all_have(&simulation, &ids), "nothing is retransmitted");
}

/// Each node that gets the message sends three copies. The run must not end before all are counted.
#[test]
fn experiment_waits_for_copies_in_flight() {
    let strategy = "push:fanout=3".parse().unwrap();
    let spreading = Spreading { strategy, repair: false, ..Spreading::default() };
    let outcome = Experiment { spreading, ..Experiment::default() }.run(&graph(RANDOM_8, 500, 1));
    let outcome = outcome.unwrap();
    assert!(outcome.is_quiet && outcome.spread.coverage() > 0.8, "{}", outcome.spread.coverage());
    let reached = (outcome.spread.coverage() * 500.0).round() as u64;
    assert_eq!(outcome.counters.rumors_sent, 3 * reached);
}

/// Spreads a message among 1,000 nodes in aligned rounds, in which any node can contact any other.
/// Each node monitors eight neighbours.
fn run_in_rounds(strategy: &str, until: Until, seed: u64) -> Outcome {
    let strategy = strategy.parse().unwrap();
    let (partners, rounds) = (PartnerChoice::Everybody, RoundPhase::Aligned);
    let spreading = Spreading { strategy, partners, rounds, repair: false, healing: true };
    Experiment { seeds: Seeds::drawn_from(seed), spreading, until, ..Experiment::default() }
        .run(&graph(RANDOM_8, 1_000, seed))
        .unwrap()
}

/// Push takes about log₂ n + ln n rounds, and push-pull log₃ n + log₂ ln n. Pull with digests sends
/// n − 1 copies. `mongering:k=20` stands in for plain push, because with so large a `k` its nodes
/// keep pushing in every round.
#[test]
#[ignore = "slow"]
fn round_counts_match_theory() {
    let runs = 10;
    // Each row: the strategy, the rounds to add to the measured time, the expected rounds, and the
    // tolerance. Push-pull nodes run rounds even without a message. Their first exchange coincides
    // with the send, so the measured time is one round short.
    for (strategy, initial_round, rounds, tolerance) in [
        ("mongering:k=20", 0.0, 1000f64.log2() + 1000f64.ln(), 1.5),
        ("push-pull", 1.0, 1000f64.log(3.0) + 1000f64.ln().log2(), 0.6),
    ] {
        let outcomes: Vec<_> =
            (1..=runs).map(|seed| run_in_rounds(strategy, Until::Covered, seed)).collect();
        // A round takes 100 ms, so there are ten per second.
        let rounds_taken =
            outcomes.iter().map(|outcome| outcome.everywhere_after.unwrap().as_secs_f64() * 10.0);
        let mean = rounds_taken.sum::<f64>() / runs as f64 + initial_round;
        println!("{strategy}: {mean} rounds, {rounds} expected");
        assert!((mean - rounds).abs() < tolerance, "{strategy}: {mean}, not {rounds}");
    }
    let outcome = run_in_rounds("mongering:mode=pull,digest=yes,k=5", Until::Quiet, 1);
    assert_eq!((outcome.counters.rumors_sent, outcome.spread.coverage()), (999, 1.0));
}

/// On 1,000 nodes of degree 6, sends one message from node 500 and then `count` from node 1.
/// Returns the copies and the last delivery hop of each of node 1's messages.
fn second_sender_costs(strategy: &str, count: usize) -> Vec<(u64, u32)> {
    let mut simulation = started_with(Kind::Random { degree: Some(6) }, 1_000, 1, |options| {
        (options.spreading.strategy, options.checks) =
            (strategy.parse().unwrap(), Checks::Deliveries);
    });
    let mut send = |sender| {
        let before = simulation.counters().rumors_sent;
        let id = simulation.send(sender, "banana", 1).unwrap();
        simulation.run_for(millis(10)).unwrap();
        let hops = (1..=1_000).map(|node| simulation.node(node).unwrap().message(id).unwrap().hops);
        (simulation.counters().rumors_sent - before, hops.max().unwrap())
    };
    send(500);
    (0..count).map(|_| send(1)).collect()
}

/// The tree that node 500's message builds is deep when seen from node 1. The tree optimisation of
/// Leitão et al. 2007 must make it almost as shallow as a flood, at one copy per node.
#[test]
#[ignore = "slow"]
fn optimisation_makes_tree_shallow() {
    // With equal link latencies, a flood is a breadth-first search.
    let (_, flood_depth) = second_sender_costs("flood", 1)[0];
    let depth_max = flood_depth * 3 / 2;
    let (_, unoptimised_depth) = second_sender_costs("tree", 20)[19];
    assert!(unoptimised_depth > depth_max, "the unoptimised tree must be deep");
    for strategy in ["tree:optimisation=1", "tree:optimisation=3,roots=per-source"] {
        let (copies, depth) = second_sender_costs(strategy, 20)[19];
        assert!(copies == 999 && depth <= depth_max, "{strategy}: {copies} copies, {depth} deep");
    }
}

/// With `per-source`, a new sender's tree starts as a copy of the shared one. With `separate`, its
/// first message is flooded to build a tree.
#[test]
#[ignore = "slow"]
fn only_separate_trees_flood_new_senders() {
    let copies =
        |strategy| second_sender_costs(strategy, 2).iter().map(|it| it.0).collect::<Vec<_>>();
    assert_eq!(copies("tree:roots=per-source"), [999, 999]);
    // A flood crosses all 6,000 directed links, except back to the 999 parents.
    assert_eq!(copies("tree:roots=separate"), [6_000 - 999, 999]);
}

/// Ten nodes send at the same moment, five times. With one tree per source, each message finally
/// costs the minimum of 63 copies. A shared tree costs over half as much again.
#[test]
#[ignore = "slow"]
fn concurrent_senders_disturb_only_shared_trees() {
    let copies_in_the_fifth_round = |strategy| {
        let (mut simulation, mut before) = (network(strategy, Repair::On, 64, 1), 0);
        for _ in 0..5 {
            before = simulation.counters().rumors_sent;
            let ids = send_paced(&mut simulation, 10, millis(0));
            await_delivery(&mut simulation, &ids, secs(5));
            simulation.run_for(millis(10)).unwrap();
        }
        simulation.counters().rumors_sent - before
    };
    assert_eq!(copies_in_the_fifth_round("tree:roots=per-source"), 10 * 63);
    assert!(copies_in_the_fifth_round("tree") > 15 * 63);
}

/// The copies of 20 messages from changing senders at 100 ms per hop, once the tree has formed.
fn copies_on_a_slow_tree(strategy: &str, repair: Repair, slow: Slow) -> u64 {
    let delay = on_all_links(Effect { delay: millis(100), ..Effect::default() });
    let mut simulation = network(strategy, repair, 100, 1);
    if slow == Slow::AfterTreeFormed {
        send_paced(&mut simulation, 1, secs(1));
    }
    simulation.set_faults(delay);
    let warm_up_messages = if slow == Slow::FromTheStart { 1 } else { 60 };
    send_paced(&mut simulation, warm_up_messages, secs(3));
    let before = simulation.counters().rumors_sent;
    let ids = send_paced(&mut simulation, 20, secs(1));
    await_delivery(&mut simulation, &ids, secs(30));
    simulation.counters().rumors_sent - before
}

/// The default graft timeout follows the RTT, so each message costs the minimum of 99 copies. A
/// fixed timeout that is too short makes nodes request copies that are still on their way.
#[test]
#[ignore = "slow"]
fn tree_settles_on_slow_links() {
    for repair in [Repair::Off, Repair::On] {
        assert_eq!(
            copies_on_a_slow_tree("tree", repair, Slow::FromTheStart),
            20 * 99,
            "repair {repair:?}"
        );
    }
    assert!(
        copies_on_a_slow_tree("tree:graft-timeout=100ms", Repair::Off, Slow::FromTheStart)
            > 2 * 20 * 99
    );
}

#[test]
#[ignore = "slow"]
fn tree_adapts_to_slower_links() {
    // The RTT estimates rise gradually, so some needless grafts remain. A fixed timeout of 100 ms
    // gives a redundancy above 1.
    let copies = copies_on_a_slow_tree("tree", Repair::Off, Slow::AfterTreeFormed);
    let redundancy = copies as f64 / (20.0 * 99.0) - 1.0;
    assert!(redundancy < 0.25, "{redundancy}");
}
