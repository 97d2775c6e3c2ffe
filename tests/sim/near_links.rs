//! Joined nodes at several sites keep near neighbours, and still connect the sites.

use std::collections::BTreeSet;
use std::time::Duration;

use gossip_protocol::Effect;
use gossip_sim::simulator::{Checks, Hosts, Options, Regions, Shaper, Simulation};
use gossip_sim::topology::Kind;

use crate::harness::{graph, links, mean_degree, millis, on_all_links, secs};

const LAN: Duration = Duration::from_micros(200);
const TRIP: Duration = millis(40);

/// Hosts that have not started. Node N is at site N modulo `sites`, and the sites are a `trip` apart.
fn hosts(nodes: u32, sites: u32, trip: Duration, seed: u64) -> Simulation {
    let mut options = Options::new(&graph(Kind::Line, nodes, seed), seed);
    options.neighbours.iter_mut().for_each(Vec::clear);
    options.checks = Checks::Deliveries;
    let mut simulation = Simulation::on_hosts(options, Hosts::default());

    let row = |from| (0..sites).map(|to| if from == to { LAN } else { trip }).collect();
    let latencies: Vec<Vec<Duration>> = (0..sites).map(row).collect();
    let places = (1..=nodes).map(|node| (node % sites) as usize).collect();
    simulation.set_regions(Some(Regions::new(latencies, places)));
    simulation.set_seeds(&[1, 2, 3]);
    simulation
}

fn start(simulation: &mut Simulation, nodes: u32) {
    (1..=nodes).for_each(|node| simulation.start(node));
    simulation.run_for(secs(15)).unwrap();
}

/// 48 nodes at three sites, after each has been replaced three times. Every fourth crashes.
fn after_rolling_replacement(trip: Duration, seed: u64) -> Simulation {
    let mut simulation = hosts(4 * 48, 3, trip, seed);
    start(&mut simulation, 48);

    for old in 1..=3 * 48 {
        if old % 4 == 0 {
            simulation.crash(old);
        } else {
            simulation.leave(old);
        }
        simulation.set_seeds(&[old + 20, old + 21, old + 22]);
        simulation.start(old + 48);
        simulation.run_for(secs(3)).unwrap();
    }
    simulation.run_for(secs(120)).unwrap();
    simulation
}

fn crossing_links(simulation: &Simulation) -> usize {
    links(simulation).iter().filter(|(a, b)| a % 3 != b % 3).count()
}

/// Counts the nodes outside the `lost` site that stay connected even before any healing.
fn connected_without(simulation: &Simulation, lost: u32) -> usize {
    let mut unvisited =
        Vec::from_iter(simulation.living().into_iter().find(|node| node % 3 != lost));
    let mut reached = BTreeSet::new();
    while let Some(node) = unvisited.pop() {
        if node % 3 != lost && reached.insert(node) {
            unvisited.extend(simulation.neighbours(node));
        }
    }
    reached.len()
}

fn assert_stops_changing(simulation: &mut Simulation) {
    let before = simulation.counters();
    simulation.run_for(secs(300)).unwrap();
    let after = simulation.counters();
    assert_eq!((after.links_made, after.links_dropped), (before.links_made, before.links_dropped));
}

/// The same cluster on one LAN has only random links, and is the reference.
#[test]
#[ignore = "slow"]
fn sites_stay_connected_under_rolling_replacement() {
    for seed in 1..=3 {
        let mut simulation = after_rolling_replacement(TRIP, seed);
        let crossing = crossing_links(&simulation);
        let unbiased = crossing_links(&after_rolling_replacement(LAN, seed));
        println!("{crossing} links cross, against {unbiased}; degree {}", mean_degree(&simulation));
        assert!(crossing * 3 >= unbiased * 2);

        for node in simulation.living() {
            let neighbours = simulation.neighbours(node);
            let near = neighbours.iter().filter(|other| *other % 3 == node % 3).count();
            assert!(near >= 2 && neighbours.len() <= 8, "node {node} has {neighbours:?}");
        }
        assert_eq!([0, 1, 2].map(|lost| connected_without(&simulation, lost)), [32; 3]);
        assert_stops_changing(&mut simulation);

        for node in simulation.living().into_iter().filter(|node| node % 3 == 0) {
            simulation.crash(node);
        }
        simulation.run_for(secs(30)).unwrap();
        assert_eq!(simulation.apart(), None);
    }
}

#[test]
#[ignore = "slow"]
fn jitter_on_one_lan_adds_no_links() {
    // Delay alone leaves more links after a burst of joins, so both have the same mean delay.
    let constant = Effect { delay: millis(20), ..Effect::default() };
    let varying = Effect { jitter: millis(40), ..Effect::default() };
    let [steady, jittery] = [constant, varying].map(|effect| {
        let mut degree = 0.0;
        for seed in 1..=6 {
            let mut simulation = hosts(32, 1, LAN, seed);
            simulation.set_faults(on_all_links(effect));
            start(&mut simulation, 32);
            assert_stops_changing(&mut simulation);
            degree += mean_degree(&simulation) / 6.0;
        }
        degree
    });
    println!("degree {jittery}, against {steady}");
    assert!(jittery < steady + 0.25);
}

#[test]
fn paused_hosts_cause_no_churn() {
    let mut simulation = hosts(12, 1, LAN, 1);
    start(&mut simulation, 12);
    let before = links(&simulation);

    for _ in 0..50 {
        (7..=12).for_each(|node| simulation.pause(node));
        simulation.send_bytes(1, &[7; 8_000], 1).unwrap();
        simulation.run_for(millis(100)).unwrap();
        (7..=12).for_each(|node| simulation.resume(node));
        simulation.run_for(millis(1)).unwrap();
    }
    assert_eq!(links(&simulation), before);
}

/// Returns the p90 of the latencies, after the same number of messages for warming up.
fn p90(simulation: &mut Simulation, senders: u32, bytes: usize, interval: Duration) -> Duration {
    let mut ids = Vec::new();
    for number in 0..240 {
        ids.push(simulation.send_bytes(number % senders + 1, &vec![7; bytes], 1).unwrap());
        simulation.run_for(interval).unwrap();
    }
    simulation.run_for(secs(2)).unwrap();

    let mut latencies = Vec::new();
    for node in simulation.living() {
        latencies.extend(ids[120..].iter().map(|id| simulation.latency(*id, node).unwrap()));
    }
    latencies.sort_unstable();
    latencies[latencies.len() * 9 / 10]
}

#[test]
#[ignore = "slow"]
fn events_cross_between_two_sites_in_one_trip() {
    let mut slowest = Duration::ZERO;
    for seed in 1..=10 {
        let mut simulation = hosts(12, 2, TRIP, seed);
        start(&mut simulation, 12);

        let times = [200, 2_000, 16_000].map(|bytes| p90(&mut simulation, 12, bytes, millis(40)));
        println!("seed {seed}: {times:.0?}");
        slowest = times.into_iter().fold(slowest, Duration::max);
    }
    assert!(slowest < TRIP * 9 / 5, "{slowest:?}");
}

/// Each host is a site of its own, so early announcements save two trips per hop.
#[test]
fn long_links_do_not_pass_for_a_busy_host() {
    let mut simulation = hosts(24, 24, TRIP, 1);
    start(&mut simulation, 24);
    let [slow, fast] = [100, 5].map(|interval| p90(&mut simulation, 1, 2_000, millis(interval)));
    assert!(fast < slow + TRIP, "{fast:?}, against {slow:?}");
}

/// The ring 1–2–4–3, with nodes 1 and 3 at one site. Node 4 hears from far node 3, and then from node 2.
fn square(near_uplink: Option<Shaper>) -> Simulation {
    let mut options = Options::new(&graph(Kind::Line, 4, 1), 1);
    options.neighbours = vec![vec![2, 3], vec![1, 4], vec![1, 4], vec![2, 3]];
    let mut hosts = Hosts::default();
    let near = hosts.exceptions.entry(2).or_default();
    near.uplink = near_uplink;
    near.delay = millis(1);

    let mut simulation = Simulation::on_hosts(options, hosts);
    let latencies = vec![vec![LAN, TRIP], vec![TRIP, LAN]];
    simulation.set_regions(Some(Regions::new(latencies, vec![0, 1, 0, 1])));
    start(&mut simulation, 4);
    simulation
}

#[test]
fn far_relay_sends_no_payload_that_is_at_the_site_already() {
    let mut simulation = square(None);
    let took = p90(&mut simulation, 1, 16_000, millis(100));
    let relayed = simulation.host_traffic(3).uplink.bytes;
    assert!(took < TRIP * 2 && relayed < 240 * 16_000 / 10, "{took:?}, {relayed} bytes");
}

#[test]
fn near_neighbour_with_a_narrow_uplink_is_avoided() {
    let mut simulation = square(Some(Shaper::access_link(256_000)));
    let took = p90(&mut simulation, 1, 16_000, secs(1));
    assert!(took < TRIP * 4, "{took:?}");
}
