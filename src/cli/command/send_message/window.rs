//! How many bytes of a pipe may wait for their replicas.
//!
//! A node behind a narrow link accepts far more than the link carries soon. Such a backlog would
//! delay the node's other senders, and outlast its handover. So the window doubles in each round
//! trip while confirmations are prompt, and halves while they queue.

use std::time::Duration;

/// The first and smallest window.
const BYTES_MIN: usize = 32 << 10;
/// A confirmation is prompt if it exceeds the quickest one by at most twice its time, which allows
/// for a retransmission. These are the bounds of that margin.
const MARGIN_MIN: Duration = Duration::from_millis(250);
const MARGIN_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Window {
    bytes: usize,
    quickest: Duration,
}

impl Default for Window {
    fn default() -> Self {
        Self { bytes: BYTES_MIN, quickest: Duration::MAX }
    }
}

impl Window {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Notes that `confirmed` of the `waiting` bytes were confirmed, after `latency`.
    pub(super) fn on_confirmed(&mut self, confirmed: usize, waiting: usize, latency: Duration) {
        self.quickest = self.quickest.min(latency);
        let margin = (self.quickest * 2).clamp(MARGIN_MIN, MARGIN_MAX);

        if latency > self.quickest + margin {
            self.bytes = self.bytes.saturating_sub(confirmed / 2).max(BYTES_MIN);
        } else if waiting * 2 >= self.bytes {
            self.bytes += confirmed;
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
}
