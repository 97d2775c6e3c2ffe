//! A stream that needs 5 % of a satellite link keeps up through changes of route and brief outages.

use gossip_sim::simulator::Checks;
use rand::RngExt;

use super::*;
use crate::harness::cut;

const STREAM_MS: u64 = 26_000;
const BYTES_PER_MS: u64 = 625;

/// The link from node 1 down to node 2. After a longer and steady route, its delay varies. For two
/// seconds in five, it is then 20 ms higher, and the link is dark four times.
#[derive(Clone, Copy, Debug)]
struct Link {
    /// For how long the first route lasts.
    steady_ms: u64,
    /// The length of the first of the four outages. The others take 10 ms.
    dark_ms: u64,
}

impl Link {
    /// Sets the conditions for the next 10 ms. `Host::jitter` keeps the order of packets, as the link does.
    fn step(self, simulation: &mut Simulation, at_ms: u64, rng: &mut Xoshiro256PlusPlus) {
        let phase = at_ms % 5_000;
        let is_dark = (1_200..1_200 + self.dark_ms).contains(&phase)
            || [1_600, 2_100, 2_600].contains(&phase);
        simulation.set_faults(Vec::from_iter(is_dark.then(|| cut(&[(1, 1)], &[(2, 2)]))));

        let step_ms = if (1_000..3_000).contains(&phase) { 24 } else { 0 };
        simulation.set_hosts(|hosts| {
            let sender = hosts.exceptions.entry(1).or_default();
            sender.delay = Duration::ZERO;
            sender.jitter = millis(step_ms + rng.random_range(1..10));
            hosts.exceptions.entry(2).or_default().jitter = millis(rng.random_range(1..27));
        });
    }

    /// Returns the p90 of the times from when a message is due until node 2 can read it, after 2 s.
    fn p90(self, bytes: u64, seed: u64) -> Duration {
        let mut setup = Setup::seeded(Kind::Line, 2, millis(22), seed).behind(1, FAST);
        setup.hosts.exceptions.entry(1).or_default().delay =
            millis(if self.steady_ms > 0 { 21 } else { 0 });
        setup.options.checks = Checks::Deliveries;
        let mut simulation = setup.start();
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);

        let due_ms = |index: usize| index as u64 * bytes / BYTES_PER_MS;
        let mut sent = Vec::new();
        for at_ms in 0..STREAM_MS {
            if at_ms >= self.steady_ms && at_ms % 10 == 0 {
                self.step(&mut simulation, at_ms, &mut rng);
            }
            while due_ms(sent.len()) <= at_ms && simulation.send_window(1) > 0 {
                sent.push((send(&mut simulation, 1, bytes as usize), millis(at_ms)));
            }
            simulation.run_for(millis(1)).unwrap();
        }
        time_until(&mut simulation, secs(60), |now| delivered(now, 2) == sent.len() as u64)
            .unwrap();

        let mut read_at = Duration::ZERO;
        let mut waits = Vec::from_iter(sent.iter().enumerate().map(|(index, (id, sent_at))| {
            read_at = read_at.max(*sent_at + simulation.latency(*id, 2).unwrap());
            read_at - millis(due_ms(index))
        }));
        waits.drain(..(2_000 * BYTES_PER_MS / bytes) as usize);
        waits.sort_unstable();
        waits[waits.len() * 9 / 10]
    }
}

#[test]
#[ignore = "slow"]
fn stream_keeps_up() {
    let mut is_met = true;
    // TCP has a p90 of about 100 ms with the shorter outages.
    for (steady_ms, dark_ms, bound_ms) in [(9_000, 30, 300), (0, 30, 300), (9_000, 300, 1_000)] {
        let link = Link { steady_ms, dark_ms };
        for bytes in [3_000, 8_000] {
            let p90s = [1, 2, 3].map(|seed| link.p90(bytes, seed));
            println!("{link:?}, {bytes} bytes: {p90s:.1?}");
            is_met &= p90s.iter().all(|p90| *p90 <= millis(bound_ms));
        }
    }
    assert!(is_met);
}
