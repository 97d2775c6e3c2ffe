//! A stream that needs half of a narrow radio link keeps up, although its queue looks like loss.
//!
//! The link has the parameters of Pantheon's emulator for Nepal (USENIX ATC 2018): 570 kbit/s with
//! random service times, 28 ms each way, a queue of 14 packets, and 4.8 % loss on the way up.

use gossip_protocol::{Effect, FaultRule};
use gossip_sim::simulator::Checks;
use rand::RngExt;

use super::steady_stream::{Stream, percentile};
use super::*;

const HOSTS: u32 = 5;
const MESSAGE_BYTES: usize = 3_000;
const BITS_PER_SECOND: u64 = 570_000;
const QUEUE_BYTES: u64 = 14 * 1_500;
/// The rate is drawn anew this often.
const SLOT_MS: u64 = 100;

/// Returns the p90 of the waits, and the bytes on the link per payload byte.
fn run(seed: u64) -> (Duration, f64) {
    let mut setup = Setup::seeded(Kind::Full, HOSTS, LAN, seed)
        .behind(HOSTS, Shaper::new(BITS_PER_SECOND, QUEUE_BYTES));
    setup.hosts.exceptions.entry(HOSTS).or_default().delay = millis(28);
    setup.options.checks = Checks::Deliveries;
    let mut simulation = setup.start();
    let effect = Effect { loss: 0.048, ..Effect::default() };
    simulation.set_faults(vec![FaultRule { from: vec![(HOSTS, HOSTS)], to: vec![], effect }]);

    let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
    let stream = Stream::new(&[MESSAGE_BYTES], BITS_PER_SECOND as u32 / 8 / 2, secs(30));
    let arrivals = stream.run(&mut simulation, |simulation, at_ms| {
        if at_ms % SLOT_MS == 0 {
            // The mean of five random service times varies as the packets of one slot do.
            let service: f64 = (0..5).map(|_| -(1.0 - rng.random::<f64>()).ln()).sum::<f64>() / 4.0;
            let shaper = Shaper::new((BITS_PER_SECOND as f64 / service) as u64, QUEUE_BYTES);
            simulation.set_hosts(|hosts| {
                hosts.exceptions.entry(HOSTS).or_default().downlink = Some(shaper)
            });
        }
    });

    let payload_bytes = (stream.messages.len() * MESSAGE_BYTES) as f64;
    let link_bytes = simulation.host_traffic(HOSTS).downlink.bytes as f64;
    (percentile(&stream.waits(arrivals), 90), link_bytes / payload_bytes)
}

/// In one run of ten, the link slows down for long enough that its queue outlasts the probe timeout,
/// which is short after a loss. All four neighbours then probe, which adds to the queue.
#[test]
#[ignore = "slow"]
fn queue_is_seldom_taken_for_loss() {
    let (waits, costs): (Vec<_>, Vec<_>) = (1..=60).map(run).unzip();
    let [median, p90] = [50, 90].map(|percent| percentile(&waits, percent));
    let cost = percentile(&costs, 90);
    println!(
        "p90 of the waits: median {median:.0?}, p90 {p90:.0?}; {cost:.2} bytes per payload byte"
    );
    assert!(median <= millis(300) && p90 <= secs(1) && cost <= 1.4);
}
