//! Tells a queue from delay that the path has at any load, such as jitter on a radio link.
//!
//! **A path is full only when the delivery rate stops following the sending rate** (Cardwell et al.
//! 2016). That rate is one window per RTT, so on a full path the RTT is proportional to the window.
//! Each large change of the window tests this. For example, 40 packets take 120 ms. If 30 then take
//! 90 ms, the delay was this sender's queue. If they still take 120 ms, it is the path's own.
//!
//! Such delay *lifts* the baseline from which queueing is measured. Another flow's queue ignores
//! this sender's window too, so the lift has two safeguards:
//!
//! - It is at most 40 ms or half the baseline, whichever is more, and at most twice the baseline.
//!   An 80 ms path can be lifted to 120 ms, and a 10 ms path to 30 ms.
//! - It ends when the RTT follows the window again, or when the window shrinks. A loss does not end
//!   it if the window was not full, and keeps at least 16 packets.

use std::time::Duration;

/// Two windows are compared if one is at most this fraction of the other. The effect of a smaller
/// step is lost among those of other flows.
pub(super) const STEP: f64 = 0.75;

/// An RTT, and the window under which it was measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Sample {
    pub(super) rtt: Duration,
    pub(super) window: usize,
}

#[derive(Debug, Default)]
pub(super) struct Saturation {
    /// The sample with which later ones are compared.
    reference: Option<Sample>,
    /// The highest RTT that has proved not to be this sender's queue, since the path was last full.
    pub(super) unqueued_rtt: Duration,
}

impl Saturation {
    /// Unless the sender `is_limited` by its window, the path has carried all that there was to send.
    pub(super) fn on_sample(&mut self, sample: Sample, is_limited: bool) {
        if !is_limited {
            *self = Self { reference: None, unqueued_rtt: self.unqueued_rtt.max(sample.rtt) };
            return;
        }

        let reference = *self.reference.get_or_insert(sample);
        let (small, large) = if sample.window < reference.window {
            (sample, reference)
        } else {
            (reference, sample)
        };
        if small.window as f64 > large.window as f64 * STEP {
            return;
        }

        let rtt_if_full = reference.rtt.mul_f64(sample.window as f64 / reference.window as f64);
        let is_full = sample.rtt.abs_diff(rtt_if_full) < sample.rtt.abs_diff(reference.rtt);
        self.unqueued_rtt = if is_full { Duration::ZERO } else { self.unqueued_rtt.max(small.rtt) };
        self.reference = Some(sample);
    }
}
