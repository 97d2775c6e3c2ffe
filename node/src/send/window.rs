//! How many bytes of a stream may wait for their replicas.
//!
//! A node behind a narrow link accepts far more than the link carries soon. Such a backlog would
//! delay the node's other senders, and outlast its handover. So the window doubles in each round
//! trip while confirmations are prompt, and halves while they queue.
//!
//! Delay that remains at the smallest window is not this stream's queue. The replicas may have moved
//! further away, so it becomes the new *baseline*, against which confirmations are judged.

use std::time::Duration;

/// The first and smallest window.
const BYTES_MIN: usize = 32 << 10;
/// A confirmation is prompt if it exceeds the baseline by at most twice the quickest time, which
/// allows for a retransmission. These are the bounds of that margin.
const MARGIN_MIN: Duration = Duration::from_millis(250);
const MARGIN_MAX: Duration = Duration::from_secs(1);
/// The baseline is measured again over this many late bytes in a row, which take four round trips.
const MEASURED_BYTES: usize = 4 * BYTES_MIN;
/// A longer delay counts as a queue, or streams that share a link would outbid each other.
const RAISED_BASELINE_MAX: Duration = Duration::from_millis(800);

#[derive(Debug)]
pub(super) struct Window {
    bytes: usize,
    quickest: Duration,
    /// The quickest confirmation since the last measurement.
    baseline: Duration,
    measurement: Option<Measurement>,
}

/// Consecutive confirmations that were late at the smallest window.
#[derive(Debug)]
struct Measurement {
    bytes: usize,
    quickest: Duration,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            bytes: BYTES_MIN,
            quickest: Duration::MAX,
            baseline: Duration::MAX,
            measurement: None,
        }
    }
}

impl Window {
    /// Creates a window of about this size, which has yet to measure its path.
    pub(super) fn of_size(bytes: usize) -> Self {
        Self { bytes: bytes.max(BYTES_MIN), ..Self::default() }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Notes that `confirmed` of the `waiting` bytes were confirmed, after `latency`.
    pub(super) fn on_confirmed(&mut self, confirmed: usize, waiting: usize, latency: Duration) {
        self.baseline = self.baseline.min(latency);
        self.quickest = self.quickest.min(latency);
        let margin = (self.quickest * 2).clamp(MARGIN_MIN, MARGIN_MAX);

        if latency <= self.baseline + margin {
            self.measurement = None;
            if waiting * 2 >= self.bytes {
                self.bytes += confirmed;
            }
        } else if self.bytes > BYTES_MIN {
            self.bytes = self.bytes.saturating_sub(confirmed / 2).max(BYTES_MIN);
        } else {
            self.measure(confirmed, latency);
        }
    }

    fn measure(&mut self, confirmed: usize, latency: Duration) {
        let measurement =
            self.measurement.get_or_insert(Measurement { bytes: 0, quickest: latency });
        // A message that exceeds the window is still only one round trip.
        measurement.bytes += confirmed.min(BYTES_MIN);
        measurement.quickest = measurement.quickest.min(latency);

        if measurement.bytes >= MEASURED_BYTES {
            if measurement.quickest <= RAISED_BASELINE_MAX {
                self.baseline = measurement.quickest;
            }
            self.measurement = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_fills_a_link_without_a_long_queue() {
        for (bytes_per_second, rtt) in [(125e3, 0.001), (1e6, 0.06), (1e7, 0.6)] {
            let mut window = Window::default();
            for round in 0..30 {
                let bytes = window.bytes();
                let sending = bytes as f64 / bytes_per_second;
                assert!(sending < 2.0 && (round < 10 || sending > rtt), "{window:?}");

                window.on_confirmed(bytes, bytes, Duration::from_secs_f64(rtt + sending));
            }
        }
    }

    #[test]
    fn unused_window_does_not_grow() {
        let mut window = Window::default();
        window.on_confirmed(1_000, 1_000, Duration::from_millis(1));
        assert_eq!(window.bytes(), BYTES_MIN);
    }

    #[test]
    fn window_grows_again_after_failover_to_a_far_replica() {
        for millis in [280, 600] {
            let mut window = Window::default();
            window.on_confirmed(BYTES_MIN, BYTES_MIN, Duration::from_millis(1));

            for _ in 0..10 {
                window.on_confirmed(window.bytes(), window.bytes(), Duration::from_millis(millis));
            }
            assert!(window.bytes() >= 1 << 20, "{window:?}");
        }
    }

    /// The pipes start one after another, so each finds the queue of the others. A pipe gives up
    /// after 10 s.
    #[test]
    fn eight_pipes_on_one_megabit_stay_within_the_timeout() {
        let mut windows = Vec::new();
        for round in 0..1_000 {
            if round % 3 == 0 && windows.len() < 8 {
                windows.push(Window::default());
            }

            let queued: usize = windows.iter().map(Window::bytes).sum();
            let latency = Duration::from_secs_f64(queued as f64 / 125e3);
            assert!(latency < Duration::from_secs(10), "{windows:?}");

            for window in &mut windows {
                window.on_confirmed(window.bytes(), window.bytes(), latency);
            }
        }
    }
}
