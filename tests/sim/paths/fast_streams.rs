//! Within a site, relays leave the needless copies out of a fast stream, and it is no less reliable for that.

use std::sync::Arc;

use gossip_protocol::Limits;
use gossip_sim::simulator::Checks;

use super::*;
use crate::harness::cut;

const HOSTS: u32 = 5;
const RETENTION: usize = 4_000;

fn site(rtt: Duration) -> Setup {
    let mut setup = Setup::new(Kind::Full, HOSTS, rtt);
    setup.options.limits = Arc::new(Limits { messages_max: RETENTION, ..Limits::default() });
    setup.options.checks = Checks::Deliveries;
    setup
}

/// Sends a burst from node 1 in each millisecond, as far as its window allows.
fn stream(simulation: &mut Simulation, burst: usize, count: usize, relays: u8) {
    let end = simulation.sent() + count;
    while simulation.sent() < end {
        for _ in 0..burst.min(simulation.send_window(1)).min(end - simulation.sent()) {
            simulation.send_bytes(1, &[7; 100], relays).unwrap();
        }
        simulation.run_for(millis(1)).unwrap();
    }
}

/// Returns how long it takes until the living nodes have all messages.
fn finish(simulation: &mut Simulation) -> Duration {
    let has_all =
        |now: &Simulation| now.living().iter().all(|it| delivered(now, *it) == now.sent() as u64);
    time_until(simulation, secs(30), has_all).expect("all messages arrive")
}

/// Returns the copies that a relay sends for each message of a stream.
fn copies_per_message(setup: Setup, burst: usize, relays: u8) -> f64 {
    const COUNT: usize = 3_000;
    let mut simulation = setup.start();
    stream(&mut simulation, burst, COUNT, relays);
    finish(&mut simulation);
    simulation.run_for(secs(1)).unwrap();
    simulation.node(3).unwrap().counters().rumors_sent as f64 / COUNT as f64
}

#[test]
fn only_a_fast_stream_within_a_site_is_not_flooded() {
    let flood = f64::from(HOSTS - 1);
    assert!(copies_per_message(site(LAN), 20, 1) < flood / 4.0);

    assert_eq!(copies_per_message(site(LAN), 2, 1), flood, "an ordinary rate");
    assert_eq!(copies_per_message(site(LAN), 20, 2), flood * 2.0, "--relays");
    assert!(copies_per_message(site(millis(30)), 20, 1) > flood - 1.0, "distant hosts");
    assert!(copies_per_message(site(LAN).loss(0.02), 20, 1) > flood - 1.0, "packet loss");
}

/// The stream fills the retention in 40 ms, which is sooner than anti-entropy could notice the cut. A brief
/// outage of all its links also takes the first offers.
#[test]
fn host_that_is_cut_off_from_the_origin_misses_nothing() {
    for during_outage in [0, 800] {
        let mut simulation = site(LAN).start();
        stream(&mut simulation, 100, 2_000, 1);
        simulation.set_faults(vec![cut(&[(1, 4)], &[(5, 5)])]);
        stream(&mut simulation, 100, during_outage, 1);

        simulation.set_faults(vec![cut(&[(1, 1)], &[(5, 5)]), cut(&[(5, 5)], &[(1, 1)])]);
        stream(&mut simulation, 100, 10 * RETENTION, 1);
        finish(&mut simulation);
    }
}

#[test]
fn last_messages_of_a_crashed_origin_reach_everybody() {
    let mut simulation = site(LAN).start();
    stream(&mut simulation, 20, 2_000, 1);
    simulation.set_faults(vec![cut(&[(1, 1)], &[(5, 5)])]);
    stream(&mut simulation, 20, 20, 1);
    simulation.crash(1);

    let took = finish(&mut simulation);
    println!("the last messages took {took:?}");
    assert!(took < millis(100));
}
