//! Nodes that join through seed nodes form one random overlay, and form it again after restarts.
//!
//! A *seed node* is a node whose address others are given in order to join. The seed of the random
//! number generator is called `rng_seed`.

use std::assert_matches;
use std::time::Duration;

use gossip_protocol::{ClusterOptions, Notice, PeerState};
use gossip_sim::simulator::{Action, Checks, Life, Options, Simulation};
use gossip_sim::topology::Kind;

use super::harness::{
    SimulationExt, await_delivery, graph, links, loss, mean_degree, millis, secs,
};

/// How many copies of a message a node may send on each link.
const RELAYS: u8 = 1;
/// For tests that need only one random run.
const RNG_SEED: u64 = 1;

/// `nodes` nodes without links, none of which has started.
pub(crate) fn unstarted_cluster(
    nodes: u32,
    rng_seed: u64,
    change: impl FnOnce(&mut Options),
) -> Simulation {
    let mut options = Options::new(&graph(Kind::Line, nodes, rng_seed), rng_seed);
    options.neighbours.iter_mut().for_each(Vec::clear);
    change(&mut options);
    Simulation::waiting(options)
}

/// A cluster whose nodes started at the same moment, after it has settled.
pub(crate) fn settled_cluster(nodes: u32, seed_nodes: &[u32], rng_seed: u64) -> Simulation {
    let mut simulation = unstarted_cluster(nodes, rng_seed, |_| ());
    simulation.set_seeds(seed_nodes);
    (1..=nodes).for_each(|node| simulation.start(node));
    simulation.run_for(secs(15)).unwrap();
    assert_eq!(simulation.convergence_problem(), None, "seed {rng_seed}");
    simulation
}

/// The lowest and the highest degree of the live nodes.
fn degrees(simulation: &Simulation) -> (usize, usize) {
    let living = simulation.living();
    let degrees = living.iter().map(|node| simulation.neighbours(*node).len());
    (degrees.clone().min().unwrap(), degrees.max().unwrap())
}

/// The exact diameter of a connected overlay. Runs 128 breadth-first searches at a time, with one
/// bit for each source node.
fn diameter(simulation: &Simulation) -> u32 {
    let living = simulation.living();
    // Indexed by node number, so index 0 is unused.
    let neighbours: Vec<Vec<u32>> = (0..=simulation.nodes())
        .map(|node| if node == 0 { Vec::new() } else { simulation.neighbours(node) })
        .collect();
    // The largest distance from any of `sources` to any node. Bit `i` of `reached[node]` is set
    // once the search from `sources[i]` has reached `node`.
    let eccentricity = |sources: &[u32]| {
        let mut reached = vec![0_u128; neighbours.len()];
        (0..).zip(sources).for_each(|(bit, node)| reached[*node as usize] = 1 << bit);
        for hops in 0.. {
            let mut next = reached.clone();
            for (bits, peers) in next.iter_mut().zip(&neighbours) {
                for peer in peers {
                    *bits |= reached[*peer as usize];
                }
            }
            if next == reached {
                return hops;
            }
            reached = next;
        }
        unreachable!()
    };
    living.chunks(128).map(eccentricity).max().unwrap()
}

/// Asserts that the nodes become connected within `within`, and that a message then reaches all.
#[track_caller]
fn assert_one_network(simulation: &mut Simulation, within: Duration, rng_seed: u64) {
    let took =
        simulation.run_until(within, millis(100), |s| s.disconnected_node().is_none()).unwrap();
    assert!(
        took.is_some(),
        "seed {rng_seed}: {:?} after {within:?}",
        simulation.disconnected_node()
    );
    let id = simulation.send(simulation.living()[0], "to all", RELAYS).unwrap();
    await_delivery(simulation, &[id], secs(5));
}

/// Asserts that the overlay is connected, with degrees from 2 to 8 and a bounded diameter.
#[track_caller]
fn assert_well_shaped(simulation: &Simulation, diameter_max: u32, rng_seed: u64) {
    assert_eq!(simulation.disconnected_node(), None, "seed {rng_seed}");
    let ((min, max), diameter) = (degrees(simulation), diameter(simulation));
    assert!(min >= 2 && max <= 8, "seed {rng_seed}: degrees from {min} to {max}");
    assert!(diameter <= diameter_max, "seed {rng_seed}: diameter {diameter}");
}

fn stop_cleanly(simulation: &mut Simulation, nodes: impl IntoIterator<Item = u32> + Clone) {
    nodes.clone().into_iter().for_each(|node| simulation.leave(node));
    simulation.run_for(secs(2)).unwrap();
    assert!(nodes.into_iter().all(|node| simulation.life(node) == Life::Left));
}

#[test]
#[ignore = "slow"]
fn fifty_nodes_join_within_five_seconds() {
    let all: Vec<u32> = (1..=50).collect();
    for (rng_seed, seed_nodes) in (0..12).zip([&all[..1], &all[..3], &all].into_iter().cycle()) {
        let mut simulation = unstarted_cluster(50, rng_seed, |_| ());
        simulation.set_seeds(seed_nodes);
        all.iter().for_each(|node| simulation.start(*node));
        simulation.run_for(secs(5)).unwrap();
        for _ in 0..10 {
            assert_well_shaped(&simulation, 6, rng_seed);
            simulation.run_for(millis(1_500)).unwrap();
        }
        assert!(mean_degree(&simulation) < 5.5, "seed {rng_seed}");
    }
}

#[test]
#[ignore = "slow"]
fn sequential_joins_form_random_overlay() {
    let mut simulation =
        unstarted_cluster(200, RNG_SEED, |options| options.checks = Checks::Deliveries);
    simulation.set_seeds(&[1]);
    for node in 1..=200 {
        simulation.start(node);
        simulation.run_for(secs(1)).unwrap();
    }
    simulation.run_for(secs(5)).unwrap();
    let diameter_max = 8;
    assert_well_shaped(&simulation, diameter_max, RNG_SEED);
}

#[test]
#[ignore = "slow"]
fn ten_thousand_nodes_join_through_one_seed_node() {
    let mut simulation =
        unstarted_cluster(10_000, RNG_SEED, |options| options.checks = Checks::Deliveries);
    simulation.set_seeds(&[1]);
    // Start 2,000 nodes per second.
    for node in 1..=10_000 {
        simulation.schedule(Duration::from_micros(500) * (node - 1), Action::Start(node));
    }
    simulation.run_for(secs(6)).unwrap();
    let is_formed = |s: &Simulation| degrees(s).0 >= 2 && s.disconnected_node().is_none();
    let took = simulation.run_until(secs(30), secs(1), is_formed).unwrap();
    println!("formed after {:?}", took.unwrap() + secs(6));
    let diameter_max = 12;
    assert_well_shaped(&simulation, diameter_max, RNG_SEED);
}

#[test]
fn overlay_survives_seed_crash() {
    let mut simulation = settled_cluster(30, &[1], RNG_SEED);
    simulation.crash(1);
    simulation.run_for(secs(10)).unwrap();
    let diameter_max = 6;
    assert_well_shaped(&simulation, diameter_max, RNG_SEED);
}

/// All seed nodes stop and later restart. `rng_seed` also selects the size of the cluster, whether
/// they leave or crash, and how long they stay down.
#[test]
#[ignore = "slow"]
fn restarted_seeds_rejoin() {
    for rng_seed in 0..24 {
        let (nodes, seed_count) = [(5, 1), (8, 3), (30, 6)][rng_seed as usize % 3];
        let seed_nodes: Vec<u32> = (1..=seed_count).collect();
        let mut simulation = settled_cluster(nodes, &seed_nodes, rng_seed);
        if rng_seed % 2 == 0 {
            stop_cleanly(&mut simulation, seed_nodes.iter().copied());
        } else {
            seed_nodes.iter().for_each(|node| simulation.crash(*node));
        }
        simulation.run_for(secs(rng_seed * 3)).unwrap();
        seed_nodes.iter().for_each(|node| simulation.start(*node));
        assert_one_network(&mut simulation, secs(15), rng_seed);
    }
}

/// Every node is replaced by a new one without links. Once the seed list names two of the new
/// nodes, they must form one network.
#[test]
fn cluster_moves_to_new_addresses() {
    let mut simulation = settled_cluster(10, &[1, 2], RNG_SEED);
    for node in 1..=10 {
        simulation.crash(node);
        simulation.act(&Action::Add(Vec::new()));
    }
    simulation.run_for(secs(20)).unwrap();
    simulation.set_seeds(&[11, 12]);
    assert_one_network(&mut simulation, secs(5), RNG_SEED);
}

#[test]
fn readiness_needs_neighbour_or_sole_seed() {
    let is_ready = |simulation: &Simulation, node| simulation.node(node).unwrap().is_ready();
    let mut simulation = unstarted_cluster(3, RNG_SEED, |_| ());
    simulation.set_seeds(&[]);
    (1..=2).for_each(|node| simulation.start(node));
    simulation.run_for(secs(30)).unwrap();
    assert!(!is_ready(&simulation, 1), "the node knows no seed address");

    simulation.set_seeds(&[3]);
    simulation.run_for(secs(30)).unwrap();
    assert!(!is_ready(&simulation, 1), "the seed is down");
    let notices = simulation.ask(1, |node, _| [node.next_notice(), node.next_notice()]).unwrap();
    assert_matches!(notices, [Some(Notice::SilentSeed { .. }), None], "{notices:?}");

    simulation.set_seeds(&[1, 2]);
    assert_one_network(&mut simulation, secs(2), RNG_SEED);
    assert!(is_ready(&simulation, 1) && is_ready(&simulation, 2));

    stop_cleanly(&mut simulation, [2]);
    assert!(!is_ready(&simulation, 1), "the seed list still includes the other node");
    simulation.set_seeds(&[1]);
    assert!(is_ready(&simulation, 1), "a cluster of one");
}

/// A node that starts with configured neighbours is not ready just because it has links. It must
/// also have reached its seed node.
#[test]
fn launched_node_is_ready_only_once_its_seed_node_answers() {
    let mut simulation =
        Simulation::waiting(Options::new(&graph(Kind::Line, 4, RNG_SEED), RNG_SEED));
    (1..=3).for_each(|node| simulation.start(node));
    simulation.set_seeds(&[4]);
    simulation.run_for(secs(10)).unwrap();
    assert!(!simulation.node(1).unwrap().is_ready());
    let notice = simulation.ask(1, |node, _| node.next_notice()).unwrap();
    assert_matches!(notice, Some(Notice::SilentSeed { .. }), "{notice:?}");
    simulation.start(4);
    simulation.run_for(secs(10)).unwrap();
    assert!(simulation.node(1).unwrap().is_ready());
}

/// The partition lasts so long that each half forgets its dead peers, so the halves can find each
/// other only through the seed node.
#[test]
#[ignore = "slow"]
fn islands_merge_after_long_partition() {
    for rng_seed in 0..4 {
        let mut simulation = settled_cluster(20, &[1], rng_seed);
        simulation.act(&Action::Partition(vec![(1, 10)]));
        simulation.run_for(secs(400)).unwrap();
        let peers = simulation.node(15).unwrap().peers();
        assert!(peers.iter().all(|peer| peer.state != PeerState::Dead), "{peers:?}");
        simulation.act(&Action::Heal);
        assert_one_network(&mut simulation, secs(15), rng_seed);
        simulation.run_for(secs(60)).unwrap();
        assert_eq!(simulation.disconnected_node(), None, "the halves must stay connected");
    }
}

#[test]
fn joins_despite_loss_and_latency() {
    for (latency, loss_rate) in [(millis(1), 0.3), (millis(150), 0.05)] {
        let mut simulation = unstarted_cluster(20, RNG_SEED, |options| options.latency = latency);
        simulation.set_faults(loss(loss_rate));
        simulation.set_seeds(&[1]);
        (1..=20).for_each(|node| simulation.start(node));
        assert_one_network(&mut simulation, secs(20), RNG_SEED);
    }
}

#[test]
fn younger_duplicate_node_exits() {
    let mut simulation = unstarted_cluster(2, RNG_SEED, |_| ());
    simulation.set_seeds(&[1]);
    simulation.start(1);
    simulation.run_for(secs(1)).unwrap();
    // Start the second node with the same node number as the first.
    simulation.act(&Action::Run { node: 2, number: 1 });
    simulation.run_for(secs(1)).unwrap();
    assert_eq!([simulation.life(1), simulation.life(2)], [Life::Up, Life::Crashed]);
}

/// All other nodes have fixed links to nodes 1 to `hubs`. The hubs stop cleanly for `down_for`
/// seconds, and every fixed link must return and stay.
#[test]
#[ignore = "slow"]
fn fixed_links_return_after_restart() {
    for (nodes, hubs, down_for) in [(5, 1, 1), (5, 1, 600), (8, 3, 1), (8, 3, 60)] {
        let mut simulation = unstarted_cluster(nodes, RNG_SEED, |options| {
            options.neighbours[hubs as usize..].fill((1..=hubs).collect());
        });
        let mut options = ClusterOptions::default();
        options.fixed_neighbours = true;
        simulation.use_cluster_options(options);
        (1..=nodes).for_each(|node| simulation.start(node));
        simulation.run_for(secs(15)).unwrap();
        stop_cleanly(&mut simulation, 1..=hubs);
        simulation.run_for(secs(down_for)).unwrap();
        (1..=hubs).for_each(|node| simulation.start(node));
        assert_one_network(&mut simulation, secs(5), down_for);
        simulation.run_for(secs(30)).unwrap();
        let links_made = simulation.counters().links_made;
        simulation.run_for(secs(30)).unwrap();
        assert_eq!(simulation.counters().links_made, links_made, "no link flaps");
        for hub in 1..=hubs {
            assert!((hubs + 1..=nodes).all(|node| simulation.linked(node, hub)), "hub {hub}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn idle_cluster_is_quiet() {
    for nodes in [2, 3, 5, 50] {
        let mut simulation = settled_cluster(nodes, &Vec::from_iter(1..=nodes), RNG_SEED);
        let before = simulation.traffic().datagrams;
        simulation.run_for(secs(60)).unwrap();
        let rate = (simulation.traffic().datagrams - before) as f64 / 60.0;
        // The idle bound is one datagram per second for each end of a link, plus 1.5 per node for
        // shuffles, the periodic exchanges of peer addresses.
        let bound = f64::from(nodes) * (mean_degree(&simulation) + 1.5);
        println!("{nodes} nodes: {rate:.1} datagrams per second, limit {bound:.1}");
        assert!(rate <= bound);
        // In a tiny cluster, the shuffles of each node are spread over very few links.
        let per_link = rate / links(&simulation).len() as f64;
        assert!(nodes < 5 || per_link <= 2.0, "{nodes} nodes: {per_link} per link per second");
    }
}
