//! A stream that needs 5 % of a satellite link recovers from brief outages about as fast as TCP.
//!
//! A single run says little, because an outage may hit a probe or a repair too. So each case has many
//! seeds, and the median and the p90 of their results are judged against a model of TCP.

use gossip_sim::simulator::Checks;
use rand::RngExt;

use super::steady_stream::{Stream, percentile};
use super::*;
use crate::harness::cut;

const SEEDS: u64 = 11;
const STREAM_TIME: Duration = secs(26);
const BYTES_PER_SECOND: u32 = 625_000;
const ONE_WAY: Duration = millis(11);
/// The link's conditions change this often.
const SLOT_MS: u64 = 10;
/// Sizes on both sides of a packet.
const MIXED: &[usize] = &[200, 1_200, 3_000, 900, 1_300, 2_200, 8_000, 1_100, 5_000];

/// The link down to the last host. After a longer and steady route, its delay varies. For two seconds
/// in five, the link is dark four times.
#[derive(Clone, Copy, Debug)]
struct Case {
    /// All but the last are on one LAN, so an outage also takes the announcements of the relays.
    hosts: u32,
    link: Shaper,
    sizes: &'static [usize],
    /// For how long the first route lasts.
    steady_ms: u64,
    /// The length of the first of the four outages. The others take 10 ms.
    dark_ms: u64,
}

/// The link during one slot.
#[derive(Clone, Copy)]
struct Conditions {
    is_dark: bool,
    delay: Duration,
    /// The most that is added to `delay` on the way down, and on the way up. Packets keep their order.
    jitter: [Duration; 2],
}

impl Case {
    fn conditions(self, at_ms: u64, rng: &mut Xoshiro256PlusPlus) -> Conditions {
        if at_ms < self.steady_ms {
            let delay = ONE_WAY + millis(21);
            return Conditions { is_dark: false, delay, jitter: [Duration::ZERO; 2] };
        }

        let phase = at_ms % 5_000;
        let is_dark = (1_200..1_200 + self.dark_ms).contains(&phase)
            || [1_600, 2_100, 2_600].contains(&phase);
        let step_ms = if (1_000..3_000).contains(&phase) { 24 } else { 0 };
        // Jitter belongs to the sending host, so it would also apply on the LAN.
        let down_ms = if self.hosts == 2 { step_ms + rng.random_range(1..10) } else { 0 };
        Conditions {
            is_dark,
            delay: ONE_WAY,
            jitter: [down_ms, rng.random_range(1..27)].map(millis),
        }
    }

    fn apply(self, simulation: &mut Simulation, conditions: Conditions) {
        let far = self.hosts;
        let dark = conditions.is_dark.then(|| cut(&[(1, far - 1)], &[(far, far)]));
        simulation.set_faults(Vec::from_iter(dark));
        simulation.set_hosts(|hosts| {
            hosts.exceptions.entry(1).or_default().jitter = conditions.jitter[0];
            let far = hosts.exceptions.entry(far).or_default();
            far.delay = conditions.delay - LAN / 2;
            far.jitter = conditions.jitter[1];
        });
    }

    /// Returns the waits of our reader, and those of TCP's.
    fn run(self, seed: u64) -> [Vec<Duration>; 2] {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        let slots = (0..(STREAM_TIME + secs(61)).as_millis() as u64).step_by(SLOT_MS as usize);
        let link = Vec::from_iter(slots.map(|at_ms| self.conditions(at_ms, &mut rng)));

        let mut setup =
            Setup::seeded(Kind::Full, self.hosts, LAN, seed).behind(self.hosts, self.link);
        setup.hosts.exceptions.entry(self.hosts).or_default().delay = link[0].delay - LAN / 2;
        setup.options.checks = Checks::Deliveries;

        let stream = Stream::new(self.sizes, BYTES_PER_SECOND, STREAM_TIME);
        let ours = stream.run(&mut setup.start(), |simulation, at_ms| {
            if at_ms % SLOT_MS == 0 {
                self.apply(simulation, link[(at_ms / SLOT_MS) as usize]);
            }
        });
        let tcp = stream.messages.iter().map(|(due, _)| tcp_arrival(&link, *due));
        [stream.waits(ours), stream.waits(tcp)]
    }
}

/// Returns when a segment arrives over an ideal TCP connection, which its window never limits.
///
/// The first segment after an outage is acknowledged one RTT later. That reveals the loss, after a
/// reordering window of a quarter of an RTT (RFC 8985), and the lost segments are sent again.
fn tcp_arrival(link: &[Conditions], mut sent_at: Duration) -> Duration {
    let at = |time: Duration| link[(time.as_millis() as u64 / SLOT_MS) as usize];
    // Packets keep their order, so those of a stream get nearly the whole jitter.
    let trip = |time, way: usize| at(time).delay + at(time).jitter[way];

    while at(sent_at).is_dark {
        while at(sent_at).is_dark {
            sent_at += millis(1);
        }
        sent_at += (trip(sent_at, 0) + trip(sent_at, 1)) * 5 / 4;
    }
    sent_at + trip(sent_at, 0)
}

/// The most that a percentile of the waits may be, as multiples of TCP's in the same run.
struct Goal {
    percent: usize,
    median_max: f64,
    p90_max: f64,
}

/// Outages of 30 ms delay over 1 % of the messages. They must not delay 10 %.
const BRIEF: &[Goal] = &[
    Goal { percent: 90, median_max: 1.75, p90_max: 2.5 },
    Goal { percent: 99, median_max: 2.5, p90_max: 3.5 },
];
/// The model of TCP keeps its window through a long outage, which no real sender does.
const LONG: &[Goal] = &[Goal { percent: 99, median_max: 3.5, p90_max: 6.0 }];

impl Case {
    fn meets(self, goals: &[Goal], seeds: u64) -> bool {
        let runs = Vec::from_iter((1..=seeds).map(|seed| self.run(seed)));
        let mut is_met = true;
        for Goal { percent, median_max, p90_max } in goals {
            let ratio = |[ours, tcp]: &[Vec<Duration>; 2]| {
                percentile(ours, *percent).div_duration_f64(percentile(tcp, *percent))
            };
            let ratios = Vec::from_iter(runs.iter().map(ratio));
            let [median, p90] = [50, 90].map(|it| percentile(&ratios, it));
            println!("{self:?}: p{percent} over TCP's: median {median:.2}, p90 {p90:.2}");
            is_met &= median <= *median_max && p90 <= *p90_max;
        }
        is_met
    }
}

const PAIR: Case = Case { hosts: 2, link: FAST, sizes: &[3_000], steady_ms: 9_000, dark_ms: 30 };

#[test]
#[ignore = "slow"]
fn stream_keeps_up() {
    let cases = [
        PAIR,
        Case { steady_ms: 0, ..PAIR },
        Case { sizes: &[8_000], ..PAIR },
        Case { sizes: MIXED, ..PAIR },
    ];
    assert_eq!(cases.map(|case| case.meets(BRIEF, SEEDS)), [true; 4]);
}

#[test]
#[ignore = "slow"]
fn stream_keeps_up_behind_relays() {
    let cases = [Case { hosts: 5, ..PAIR }, Case { hosts: 5, sizes: MIXED, ..PAIR }];
    assert_eq!(cases.map(|case| case.meets(BRIEF, SEEDS)), [true; 2]);
}

#[test]
#[ignore = "slow"]
fn stream_keeps_up_after_long_outages() {
    assert!(Case { dark_ms: 300, ..PAIR }.meets(LONG, SEEDS));
}

/// This link is just too narrow for the stream.
#[test]
#[ignore = "slow"]
fn widest_goal_rejects_a_stream_that_falls_behind() {
    assert!(!Case { link: Shaper::new(5_000_000, 60_000), dark_ms: 300, ..PAIR }.meets(LONG, 1));
}
