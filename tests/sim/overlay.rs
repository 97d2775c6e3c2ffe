//! The overlay reconnects when nodes crash or leave.
//!
//! The *overlay* is the graph of links between nodes. Nodes replace the links that they lose.

use gossip_sim::simulator::{Checks, Options, Simulation};
use gossip_sim::topology::Kind;

use super::harness::{
    RANDOM_3, RING, SimulationExt, await_delivery, graph, is_a_ring, links, loss, mean_degree,
    millis, partition, secs, send_paced, started, started_with,
};

/// Crashes nodes simultaneously, and asserts that the survivors reconnect and get new messages.
fn crash_and_recover(
    simulation: &mut Simulation,
    killed: impl IntoIterator<Item = u32>,
    what: &str,
) {
    for node in killed {
        simulation.crash(node);
    }
    let connected = |s: &Simulation| s.disconnected_node().is_none();
    let took = simulation.run_until(secs(10), millis(100), connected).unwrap();
    assert!(
        took.is_some(),
        "{what}: not connected within 10 s: {:?}",
        simulation.disconnected_node()
    );
    let living = simulation.living();
    let senders = [living[0], living[living.len() / 2]];
    let ids = senders.map(|node| simulation.send(node, "still here", 1).unwrap());
    await_delivery(simulation, &ids, secs(5));
    println!("{what}: connected after {took:?}, mean degree {:.2}", mean_degree(simulation));
}

#[test]
fn mass_crash_leaves_survivors_connected() {
    for seed in 1..=10 {
        for (kind, nodes) in [(RANDOM_3, 32), (RING, 32)] {
            let scattered = |step: u32| (1..=nodes).filter(move |node| node % step == 0);
            let what = |how: &str| format!("{kind} of {nodes}, seed {seed}, {how}");
            let fresh = || started(kind, nodes, seed);
            crash_and_recover(&mut fresh(), scattered(4), &what("every fourth"));
            crash_and_recover(&mut fresh(), scattered(2), &what("every second"));
            crash_and_recover(&mut fresh(), 3..3 + nodes / 4, &what("an adjacent quarter"));
            crash_and_recover(&mut fresh(), 3..3 + nodes / 2, &what("an adjacent half"));
        }
    }
}

#[test]
#[ignore = "slow"]
fn large_ring_survives_mass_crash() {
    let mut simulation = started(RING, 1_000, 1);
    // Every second pair: no survivor keeps both its neighbours.
    let killed = (1..=1_000).filter(|node| node % 4 < 2);
    crash_and_recover(&mut simulation, killed, "ring of 1,000, every second pair");
}

/// Stops `leavers` one by one. Returns the mean degree at the start, halfway and at the end.
fn leave_one_by_one(simulation: &mut Simulation, leavers: &[u32]) -> [f64; 3] {
    let mut means = [mean_degree(simulation); 3];
    for (index, node) in leavers.iter().enumerate() {
        simulation.leave(*node);
        simulation.run_for(secs(2)).unwrap();
        assert_eq!(simulation.disconnected_node(), None, "after node {node} left");
        if (index + 1) * 2 == leavers.len() {
            simulation.run_for(secs(10)).unwrap();
            means[1] = mean_degree(simulation);
        }
    }
    simulation.run_for(secs(10)).unwrap();
    means[2] = mean_degree(simulation);
    assert_eq!(simulation.convergence_problem(), None);
    means
}

#[test]
#[ignore = "slow"]
fn degrees_stay_stable_as_nodes_leave() {
    for seed in 1..=5 {
        for kind in [RANDOM_3, Kind::Random { degree: Some(5) }] {
            let mut simulation = started(kind, 32, seed);
            let initial_degrees: Vec<usize> =
                (1..=32).map(|n| simulation.neighbours(n).len()).collect();
            let leavers: Vec<u32> = (1..=32).filter(|node| node % 2 == 0).collect();
            // The mean degree at the start, and after a quarter and a half of the nodes have left.
            let [before, quarter, half] = leave_one_by_one(&mut simulation, &leavers);
            println!("{kind}, seed {seed}: {before:.2}, {quarter:.2}, {half:.2}");
            assert!(quarter <= before + 0.5, "{kind}, seed {seed}: {before:.2} {quarter:.2}");
            assert!(half <= before + 1.0, "{kind}, seed {seed}: {before:.2} {half:.2}");
            for node in simulation.living() {
                let (now, was) =
                    (simulation.neighbours(node).len(), initial_degrees[node as usize - 1]);
                assert!(now <= was * 2, "{kind}, seed {seed}: node {node} had {was}, has {now}");
            }
        }
    }
}

#[test]
fn ring_stays_ring_as_nodes_leave() {
    for seed in 1..=3 {
        let mut simulation = started(RING, 32, seed);
        let leavers: Vec<u32> = (5..=20).collect();
        leave_one_by_one(&mut simulation, &leavers);
        assert!(is_a_ring(&simulation), "seed {seed}: {:?}", links(&simulation));
    }
}

/// A node's *partial view* is the set of other nodes that it knows.
#[test]
#[ignore = "slow"]
fn partial_views_stay_small() {
    let mut simulation = started(RANDOM_3, 1_000, 1);
    simulation.run_for(secs(60)).unwrap();
    let view_sizes =
        simulation.living().into_iter().map(|n| simulation.node(n).unwrap().status().known_nodes);
    let largest_view = view_sizes.max().unwrap();
    println!("the largest partial view has {largest_view} of 1,000 nodes");
    assert!(largest_view < 100, "a node knows {largest_view} of 1,000");
}

#[test]
#[ignore = "slow"]
fn loss_creates_no_links() {
    for (seed, loss_rate) in [(1, 0.2), (2, 0.4)] {
        let mut simulation = started(RING, 32, seed);
        let before = links(&simulation);
        simulation.set_faults(loss(loss_rate));
        send_paced(&mut simulation, 240, millis(500));
        simulation.set_faults(vec![]);
        simulation.run_for(secs(20)).unwrap();
        assert_eq!(links(&simulation), before, "loss {loss_rate}");
        let counters = simulation.counters();
        println!("loss {loss_rate}: {} made, {} dead", counters.links_made, counters.peers_dead);
    }
}

/// The SplitMix64 hash. Each connected component is named after its root: the node whose number has
/// the smallest hash.
fn splitmix64(number: u64) -> u64 {
    let z = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let z = (z ^ z >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ z >> 31
}

/// After the root crashes, the survivors must agree on a new one. They must end as a ring again,
/// without extra links.
#[test]
#[ignore = "slow"]
fn ring_survives_crash_of_its_root() {
    // Seed 4 covers a race: a node loses a second root while the first root's last heartbeats are
    // still in flight.
    for (nodes, seed) in [(200, 1), (200, 4), (1_000, 1)] {
        let mut simulation =
            started_with(RING, nodes, seed, |options| options.checks = Checks::Deliveries);
        // Give all nodes time to settle on the same root.
        simulation.run_for(secs(60)).unwrap();
        simulation.crash((1..=nodes).min_by_key(|node| splitmix64(u64::from(*node))).unwrap());
        simulation.run_for(secs(300)).unwrap();
        let link_count = links(&simulation).len();
        println!("ring of {nodes}: {link_count} links, {} made", simulation.counters().links_made);
        assert!(is_a_ring(&simulation), "seed {seed}: {link_count} links, {} nodes", nodes - 1);
    }
}

/// Splits a ring in halves for 20 minutes and crashes both ends of one half, so that no original
/// link can rejoin them. Asserts that the halves merge soon after the partition ends.
fn assert_partition_heals(nodes: u32, seed: u64) {
    let mut simulation =
        started_with(RING, nodes, seed, |options| options.checks = Checks::Deliveries);
    simulation.set_faults(partition(&[(1, nodes / 2)], &[(nodes / 2 + 1, nodes)]));
    simulation.run_for(secs(10)).unwrap();
    simulation.crash(1);
    simulation.crash(nodes / 2);
    simulation.run_for(secs(1_190)).unwrap();
    assert!(simulation.disconnected_node().is_some());
    simulation.set_faults(vec![]);
    let took =
        simulation.run_until(secs(120), millis(100), |s| s.disconnected_node().is_none()).unwrap();
    println!(
        "ring of {nodes}, seed {seed}: merged in {took:?}, {} links",
        links(&simulation).len()
    );
    assert!(took.is_some(), "ring of {nodes}, seed {seed}: {:?}", simulation.disconnected_node());
}

#[test]
#[ignore = "slow"]
fn halves_merge_after_long_partition() {
    (1..=10).for_each(|seed| assert_partition_heals(8, seed));
    assert_partition_heals(128, 1);
}

/// Node 5 restarts while both of its original neighbours, nodes 4 and 6, are still down.
#[test]
fn node_with_dead_neighbours_rejoins_quickly() {
    for seed in 1..=5 {
        let mut simulation = started(RING, 16, seed);
        (4..=6).for_each(|node| simulation.crash(node));
        simulation.run_for(secs(20)).unwrap();
        simulation.start(5);
        let took = simulation
            .run_until(secs(5), millis(100), |s| s.disconnected_node().is_none())
            .unwrap();
        println!("seed {seed}: {took:?}");
        assert!(took.is_some(), "seed {seed}: {:?}", simulation.disconnected_node());
    }
}

#[test]
#[ignore = "slow"]
fn staggered_start_preserves_the_ring() {
    for seed in 1..=3 {
        let mut simulation = Simulation::waiting(Options::new(&graph(RING, 32, seed), seed));
        for turn in 0..32 {
            // 13 and 32 are coprime, so this starts every node once, in scattered order.
            simulation.start(turn * 13 % 32 + 1);
            simulation.run_for(millis(700)).unwrap();
        }
        simulation.run_for(secs(30)).unwrap();
        let made = simulation.counters().links_made;
        println!("seed {seed}: {} links, {made} made", links(&simulation).len());
        assert!(is_a_ring(&simulation), "seed {seed}: {:?}", links(&simulation));
    }
}
