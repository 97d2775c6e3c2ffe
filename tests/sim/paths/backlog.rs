//! A backlog arrives in order, at the pace that the receiver's link and store can take.

use std::sync::Arc;

use gossip_protocol::{Item, Limits};
use gossip_sim::simulator::{Action, Application, Checks};

use super::*;

/// 570 kbit/s, with a queue of 14 packets.
const NARROW: Shaper = Shaper::new(570_000, 21_000);
const STRATEGIES: [&str; 2] = ["flood", "tree:roots=separate"];

fn follow(simulation: &mut Simulation, node: u32) {
    let mut application = Application::default();
    application.keeps_items = true;
    simulation.set_application(node, application);
}

fn cut_off(simulation: &mut Simulation, node: u32) {
    simulation.act(&Action::Partition(vec![(node, node)]));
    simulation.run_for(secs(8)).unwrap();
}

/// Node 5 is behind one narrow link, which its four neighbours share.
fn shared_link(strategy: &str, loss: f64, seed: u64) -> Simulation {
    let mut setup = Setup::seeded(Kind::Full, 5, LAN, seed).behind(5, NARROW).loss(loss);
    setup.hosts.exceptions.entry(5).or_default().delay = millis(28);
    setup.options.spreading.strategy = strategy.parse().unwrap();
    setup.options.checks = Checks::Deliveries;
    let mut simulation = setup.start();
    follow(&mut simulation, 5);
    simulation
}

/// Runs until node 5 has read `count` messages. Returns the longest wait between two, and the bytes
/// that its link carried for each byte of payload, headers included.
fn read_all(simulation: &mut Simulation, count: usize) -> (Duration, f64) {
    let before = simulation.host_traffic(5).downlink.bytes;
    let deadline = simulation.elapsed() + secs(300);
    let mut times = Vec::new();
    let mut bytes = 0;
    while times.len() < count {
        assert!(simulation.elapsed() < deadline, "read {} of {count}", times.len());
        simulation.run_for(millis(10)).unwrap();
        for item in simulation.take_items(5) {
            let Item::Message(message) = item else { panic!("{item:?}") };
            bytes += message.payload.len();
            times.push(simulation.elapsed());
        }
    }
    let wait = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap();
    let cost = (simulation.host_traffic(5).downlink.bytes - before) as f64 / bytes as f64;
    let took = times[count - 1] - times[0];
    println!("took {took:.1?}, waited {wait:.1?}, {cost:.2} bytes per byte");
    (wait, cost)
}

#[test]
#[ignore = "slow"]
fn host_catches_up_steadily_over_a_shared_link() {
    let mut results = Vec::new();
    for strategy in STRATEGIES {
        for (loss, sizes) in [(0.0, &[1_000][..]), (0.02, &[1_000]), (0.0, &[40_000, 200, 3_000])] {
            let mut simulation = shared_link(strategy, loss, 1);
            cut_off(&mut simulation, 5);
            let count = if sizes.len() == 1 { 1_500 } else { 150 };
            for bytes in sizes.iter().cycle().take(count) {
                send(&mut simulation, 1, *bytes);
                simulation.run_for(millis(2)).unwrap();
            }
            simulation.act(&Action::Heal);
            results.push(read_all(&mut simulation, count));
        }
    }
    assert!(results.iter().all(|(wait, cost)| *wait <= secs(4) && *cost <= 1.3));
}

/// The stream has one and a half times the rate of the link.
#[test]
#[ignore = "slow"]
fn burst_over_a_shared_link_keeps_the_follower_reading() {
    let mut results = Vec::new();
    for strategy in STRATEGIES {
        for (seed, loss) in [(1, 0.0), (2, 0.02), (3, 0.02)] {
            let mut simulation = shared_link(strategy, loss, seed);
            for index in 0..1_200 {
                let send = Action::Send { node: 1, text: "x".repeat(1_000), relays: 1 };
                simulation.schedule(millis(10) * index, send);
            }
            results.push(read_all(&mut simulation, 1_200));
            let counters = simulation.node(5).unwrap().status().counters;
            // The fastest heartbeats would make 800 summaries, and relaying all 4,800 copies.
            assert!(counters.summaries_sent < 300 && counters.rumors_sent < 1_600, "{counters:?}");
        }
    }
    assert!(results.iter().all(|(wait, cost)| *wait <= secs(4) && *cost <= 1.3));
}

/// The backlog is older than a full retention, so it stays only for a quarter of one.
#[test]
#[ignore = "slow"]
fn old_backlog_is_read_before_it_is_evicted() {
    const RETENTION: usize = 4 * MIB;
    const FILE: usize = RETENTION / 16;
    let backlogs = [
        vec![FILE; 10],
        vec![FILE / 4; 30],
        [vec![FILE / 2], vec![200; 120]].concat().repeat(12),
        // The first messages make the last ones seem smaller than they are.
        [vec![10; 2_000], vec![FILE; 8], vec![1_000; 600]].concat(),
    ];
    for sizes in &backlogs {
        let mut setup = Setup::new(Kind::Full, 3, LAN).behind(3, Shaper::access_link(3_000_000));
        setup.options.limits =
            Arc::new(Limits { retained_bytes_max: RETENTION, ..Limits::default() });
        let mut simulation = setup.start();
        cut_off(&mut simulation, 3);
        for bytes in sizes {
            send(&mut simulation, 3, *bytes);
        }
        simulation.run_for(secs(1)).unwrap();
        simulation.feed_bytes(1, 90, 50_000);
        simulation.run_for(secs(5)).unwrap();
        (1..=2).for_each(|node| follow(&mut simulation, node));
        simulation.act(&Action::Heal);
        // This one is announced before the others are listed.
        time_until(&mut simulation, secs(30), |now| now.linked(3, 1)).unwrap();
        send(&mut simulation, 3, FILE);
        simulation.run_for(secs(60)).unwrap();
        for node in 1..=2 {
            let items = simulation.take_items(node);
            assert_eq!(items.iter().find(|item| matches!(item, Item::Gap(_))), None);
            assert_eq!(items.len(), sizes.len() + 1);
        }
    }
}

/// The values that follow the backlog exceed the room for held-back messages, and are replaced while
/// the backlog drains.
#[test]
#[ignore = "slow"]
fn replaced_values_behind_a_backlog_are_read() {
    let set_values = |simulation: &mut Simulation, bytes| {
        for topic in 0..30 {
            let topic = format!("v{topic}").parse().unwrap();
            simulation.send_retained(3, &topic, &vec![1; bytes]).unwrap();
        }
    };
    let mut setup = Setup::new(Kind::Full, 3, LAN).behind(3, Shaper::access_link(3_000_000));
    setup.options.limits = Arc::new(Limits { retained_bytes_max: 4 * MIB, ..Limits::default() });
    let mut simulation = setup.start();
    cut_off(&mut simulation, 3);
    for _ in 0..20 {
        send(&mut simulation, 3, 120_000);
    }
    set_values(&mut simulation, 20_000);
    simulation.run_for(secs(1)).unwrap();
    simulation.feed_bytes(1, 90, 50_000);
    simulation.run_for(secs(5)).unwrap();

    follow(&mut simulation, 1);
    simulation.act(&Action::Heal);
    simulation.run_for(secs(7)).unwrap();
    set_values(&mut simulation, 1);
    simulation.run_for(secs(60)).unwrap();

    let items = simulation.take_items(1);
    assert_eq!(items.iter().find(|item| matches!(item, Item::Gap(_))), None);
    assert_eq!(items.len(), 80);
}

/// Node 2 fetches all that is left, long before it gives up on what node 1 has evicted.
#[test]
fn hole_without_a_holder_closes_no_window() {
    for bytes in [100, 3_000] {
        let mut setup = Setup::line(2, LAN);
        setup.options.limits = Arc::new(Limits { messages_max: 200, ..Limits::default() });
        let mut simulation = setup.start();
        // Node 1 would otherwise hold its sender instead of evicting.
        simulation.change_options(|options| options.slow_peers = gossip_protocol::SlowPeers::Skip);
        simulation.crash(2);
        simulation.feed_bytes(1, 300, bytes);
        simulation.run_for(secs(15)).unwrap();
        simulation.start(2);
        let took = time_until(&mut simulation, secs(30), |now| delivered(now, 2) == 200);
        assert_within(took, millis(500));
    }
}
