//! The flood spends only spare capacity on duplicates.

use gossip_sim::simulator::Checks;

use super::steady_stream::percentile;
use super::*;

/// Puts `node` behind a link with these rates and a deep queue, 20 ms from the others.
fn narrow(mut setup: Setup, node: u32, down: u64, up: u64) -> Simulation {
    let host = setup.hosts.exceptions.entry(node).or_default();
    host.downlink = Some(Shaper::new(down, 750_000));
    host.uplink = Some(Shaper::new(up, 750_000));
    host.delay = millis(20);
    setup.options.checks = Checks::Deliveries;
    setup.start()
}

/// Sends `rate` messages a second from node 1 for 20 s. Returns the p90 of the times until `node` can
/// read them in order, after the first 2 s, and the bytes that it receives per byte of payload.
fn stream(simulation: &mut Simulation, node: u32, bytes: usize, rate: u32) -> (Duration, f64) {
    let before = simulation.host_traffic(node);
    let interval = secs(1) / rate;
    let ids = Vec::from_iter((0..20 * rate).map(|_| {
        simulation.run_for(interval).unwrap();
        send(simulation, 1, bytes)
    }));
    time_until(simulation, secs(90), |now| delivered(now, node) == now.sent() as u64).unwrap();
    let mut latency = Duration::ZERO;
    let mut latencies = Vec::from_iter(ids.iter().map(|id| {
        latency = latency.saturating_sub(interval).max(simulation.latency(*id, node).unwrap());
        latency
    }));
    latencies.drain(..2 * rate as usize);
    latencies.sort_unstable();
    let after = simulation.host_traffic(node);
    let down = (after.downlink.bytes - before.downlink.bytes) as f64 / (ids.len() * bytes) as f64;
    let up = (after.uplink.bytes - before.uplink.bytes) as f64 / (ids.len() * bytes) as f64;
    let p90 = latencies[latencies.len() * 9 / 10];
    println!("{rate} x {bytes} B: p90 {p90:.0?}, {down:.2} bytes per byte down and {up:.2} up");
    (p90, down)
}

#[test]
#[ignore = "slow"]
fn narrow_link_keeps_its_latency() {
    let links = [
        (3_500_000, 1_500_000, 1_000, 100),
        (12_000_000, 5_000_000, 1_000, 370),
        (570_000, 570_000, 200, 70),
    ];
    let p90s = links.map(|(down, up, bytes, rate)| {
        stream(&mut narrow(Setup::new(Kind::Full, 5, LAN), 5, down, up), 5, bytes, rate).0
    });
    assert_within(p90s.into_iter().max(), millis(40));
}

/// Node 5 is no neighbour of the origin, so one of three relays has to supply it. The repairs of one run
/// vary fivefold with its seed.
#[test]
fn one_relay_keeps_sending_payloads() {
    let runs = Vec::from_iter((1..=9).map(|seed| {
        let mut setup = Setup::seeded(Kind::Full, 5, LAN, seed);
        setup.options.neighbours[0].retain(|node| *node != 5);
        setup.options.neighbours[4].retain(|node| *node != 1);
        let mut simulation = narrow(setup, 5, 2_000_000, 1_000_000);

        let (p90, _) = stream(&mut simulation, 5, 1_000, 100);
        (p90, simulation.counters().repairs_sent)
    }));

    let (p90s, repairs): (Vec<_>, Vec<_>) = runs.into_iter().unzip();
    let three_trips = millis(60);
    assert!(percentile(&p90s, 50) < three_trips, "{p90s:?}");
    assert!(percentile(&repairs, 50) < 100, "{repairs:?}");
}

/// Each burst fills the last link of a line.
#[test]
fn only_path_is_never_announced_on() {
    let mut simulation = narrow(Setup::line(3, LAN), 3, 2_000_000, 2_000_000);
    for _ in 0..5 {
        simulation.feed_bytes(1, 80, 1_000);
        simulation.run_for(secs(1)).unwrap();
    }
    assert!(stream(&mut simulation, 3, 1_000, 100).0 < millis(30));
    let relay = simulation.node(2).unwrap().status().counters;
    assert_eq!(relay.rumor_payloads_sent, relay.rumors_sent);
}

#[test]
#[ignore = "slow"]
fn duplicates_return_when_there_is_room() {
    let mut simulation = narrow(Setup::new(Kind::Full, 5, LAN), 5, 3_500_000, 1_500_000);
    assert!(stream(&mut simulation, 5, 1_000, 100).1 < 2.0);
    simulation.set_hosts(|hosts| {
        let host = hosts.exceptions.entry(5).or_default();
        host.downlink = Some(FAST);
        host.uplink = Some(FAST);
    });
    stream(&mut simulation, 5, 1_000, 100);
    assert!(stream(&mut simulation, 5, 1_000, 100).1 > 4.0);
}
