//! A stream at half the mean rate of a mobile link gets through its dips about as fast as the link allows.
//!
//! The reference is a sender that no window limits, and whose segments have TCP's overhead.

use gossip_sim::simulator::Checks;
use rand::RngExt;

use super::steady_stream::{Stream, percentile};
use super::*;

const HOSTS: u32 = 5;
const SEEDS: u64 = 3;
const STREAM_TIME: Duration = secs(16);
const BYTES_PER_SECOND: u32 = 1_057_000;
const ONE_WAY: Duration = millis(20);
/// The rates change this often.
const SLOT_MS: usize = 500;
const TCP_OVERHEAD: f64 = 1.08;

/// One direction: the bytes that it can have carried by the end of each millisecond.
struct Capacity(Vec<u64>);

impl Capacity {
    fn new(rates: impl Iterator<Item = u64>) -> Self {
        let sums = rates.scan(0, |sum, rate| {
            *sum += rate;
            Some(*sum)
        });
        Self(sums.collect())
    }

    /// The way down has two dips of up to two seconds. The way up stalls during the first of them.
    fn both_ways(seed: u64) -> [Self; 2] {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        let slots = Vec::from_iter((0..200).map(|slot| {
            let down =
                if [12, 13, 14, 15, 24, 25, 26].contains(&slot) { 250..900 } else { 1_400..3_500 };
            let up = if [13, 14, 15].contains(&slot) { 20..80 } else { 200..900 };
            [rng.random_range(down), rng.random_range(up)]
        }));
        [0, 1].map(|way| Self::new(slots.iter().flat_map(|it| [it[way]; SLOT_MS])))
    }

    /// Returns the millisecond in which the link has carried this much.
    fn reaches(&self, bytes: u64) -> usize {
        self.0.partition_point(|sum| *sum < bytes)
    }
}

/// Makes a simulated queue follow a [`Capacity`].
#[derive(Default)]
struct Pacing {
    /// The bytes that the queue has accepted, and the capacity that they have taken or let pass.
    accepted: u64,
    used: u64,
    /// When the simulated queue is empty, and its rate.
    empty_at_ms: f64,
    bytes_per_ms: f64,
}

impl Pacing {
    /// The queue serves a packet at the rate of when it was added. This rate lets the next few leave on time.
    fn next(&mut self, link: &Capacity, at_ms: u64, accepted: u64) -> Shaper {
        const AHEAD_BYTES: u64 = 6_000;
        let added = accepted - std::mem::replace(&mut self.accepted, accepted);
        if at_ms > 0 {
            self.used = link.0[at_ms as usize].max(self.used + added);
            self.empty_at_ms =
                (self.empty_at_ms + added as f64 / self.bytes_per_ms).max(at_ms as f64);
        }

        let time_ms = link.reaches(self.used + AHEAD_BYTES) as f64 - self.empty_at_ms;
        self.bytes_per_ms = AHEAD_BYTES as f64 / time_ms.max(0.5);
        Shaper::new((self.bytes_per_ms * 8_000.0) as u64, 1 << 30)
    }
}

/// Returns the p90 of our reader's waits, as a multiple of the reference's.
fn run(sizes: &[usize], seed: u64) -> f64 {
    let link = Capacity::both_ways(seed);
    let mut setup = Setup::seeded(Kind::Full, HOSTS, LAN, seed).behind(HOSTS, FAST);
    setup.hosts.exceptions.entry(HOSTS).or_default().delay = ONE_WAY;
    setup.options.checks = Checks::Deliveries;

    let stream = Stream::new(sizes, BYTES_PER_SECOND, STREAM_TIME);
    let mut pacing = <[Pacing; 2]>::default();
    let mut simulation = setup.start();
    let ours = stream.run(&mut simulation, |simulation, at_ms| {
        let traffic = simulation.host_traffic(HOSTS);
        let total = [traffic.downlink.bytes, traffic.uplink.bytes];
        let [down, up] = [0, 1].map(|way| pacing[way].next(&link[way], at_ms, total[way]));
        simulation.set_hosts(|hosts| {
            let far = hosts.exceptions.entry(HOSTS).or_default();
            (far.downlink, far.uplink) = (Some(down), Some(up));
        });
    });

    let mut used = 0;
    let reference = stream.messages.iter().map(|(due, bytes)| {
        let begins = link[0].0[due.as_millis() as usize].max(used);
        used = begins + (*bytes as f64 * TCP_OVERHEAD) as u64;
        millis(link[0].reaches(used) as u64) + ONE_WAY
    });
    let [ours, reference] =
        [stream.waits(ours), stream.waits(reference)].map(|waits| percentile(&waits, 90));
    let payload = f64::from(BYTES_PER_SECOND) * STREAM_TIME.as_secs_f64();
    let [down, up] = pacing.map(|it| it.accepted as f64 / payload);
    println!(
        "{sizes:?}: p90 {ours:.2?} against {reference:.2?}, {down:.2} and {up:.2} bytes per byte"
    );
    ours.div_duration_f64(reference)
}

#[test]
#[ignore = "slow"]
fn stream_gets_through_dips() {
    let medians = [&[1_000][..], &[3_000], &[200, 1_200, 3_000, 900, 8_000]]
        .map(|sizes| percentile(&Vec::from_iter((1..=SEEDS).map(|seed| run(sizes, seed))), 50));
    assert!(medians.iter().all(|ratio| *ratio <= 1.5), "{medians:.2?}");
}
