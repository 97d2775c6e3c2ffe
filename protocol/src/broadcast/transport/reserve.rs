//! Keeps the window of a steady stream through a *dip*, in which its link carries less for a moment.
//!
//! A mobile link changes its rate tenfold within a second. A window that follows the rate down takes seconds to
//! grow back, while the stream's backlog grows. That backlog delays the stream as much as a queue on the path.
//!
//! So delay does not shrink the window below a *reserve*: some of what the path has lately carried with room
//! to spare. A transfer that is limited by its window earns none. Loss shrinks the window as usual.

use std::time::Duration;

use crate::time::Monotonic;

const PERIOD: Duration = Duration::from_secs(1);
/// The reserve is what the stream sends in this time.
const RESERVE_TIME: Duration = Duration::from_millis(400);
/// A longer dip is the link's new rate.
const DIP_MAX: Duration = Duration::from_secs(20);
/// Above this, the reserve shrinks in proportion. The queue would delay heartbeats until the peer is suspected.
const RTT_MAX: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Reserve {
    period_began: Monotonic,
    acked_bytes: usize,
    bytes: usize,
    until: Monotonic,
}

impl Reserve {
    /// `filled_at` is when the window was last used up.
    pub(super) fn on_acked(&mut self, now: Monotonic, bytes: usize, filled_at: Monotonic) {
        self.acked_bytes += bytes;
        let period = now.since(self.period_began);
        if period < PERIOD {
            return;
        }

        if filled_at < self.period_began {
            self.bytes = (self.acked_bytes as f64 * RESERVE_TIME.div_duration_f64(period)) as usize;
            self.until = now + DIP_MAX;
        }
        (self.period_began, self.acked_bytes) = (now, 0);
    }

    pub(super) fn bytes(&self, now: Monotonic, rtt: Duration) -> usize {
        let share = if now < self.until { RTT_MAX.div_duration_f64(rtt.max(RTT_MAX)) } else { 0.0 };
        (self.bytes as f64 * share) as usize
    }
}
