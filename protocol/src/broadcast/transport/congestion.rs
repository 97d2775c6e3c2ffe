//! The congestion controller for one peer: a window in bytes, and a pacer.
//!
//! It has the structure of RFC 9002, section 7, but NewReno's response does not suit gossip. It
//! fills queues, which delays heartbeats and short messages by seconds on a narrow path, and it
//! nearly stops on a path that loses packets at any load. So there are two signals:
//!
//! - **Queueing delay** is kept near a target, as in LEDBAT (RFC 6817); see `delay`, and
//!   `saturation` for delay that is no queue.
//! - **Loss** shrinks the window if it exceeds the path's usual loss, which is the loss that
//!   remains after the window has shrunk.
//!
//! A *round* is the period over which loss is measured. The *load* is the queueing delay as a
//! multiple of its target. During a *check*, the window stays at its smallest to measure the path's
//! RTT, and the sender is *competing* while another flow keeps the queue full; see `delay`.
//!
//! | Signal | Response |
//! |---|---|
//! | Little queueing | The window doubles per RTT. After the first reduction it grows by a quarter per RTT, and by one packet near the delay target |
//! | Delay above the target | The window shrinks in proportion, by at most half per RTT. If that has not helped, the next step is at least a quarter |
//! | More loss than usual | The window shrinks by 20 to 50 % |
//! | The first reordering, just after a loss | Slow start resumes. From then on, an overtaken packet has an RTT timeout to arrive |
//!
//! Packets are paced at two windows per RTT. A burst has ten packets until a queue is seen and two
//! after that, or those of 4 ms plus the host wait if that is more. All paths have the same rules,
//! but only loss makes a window or a burst smaller than the path's largest datagram, which is
//! 32 KiB on loopback.
//!
//! # Known weaknesses
//!
//! - **Brief outages.** Through outages of tens of milliseconds, a light stream of medium messages
//!   keeps about the p90 of TCP. Its p99 is up to twice TCP's, because a lost copy takes a probe
//!   and a request. After an outage of 300 ms, it takes up to a second to catch up.
//!   `scripts/test paths::stepping` simulates this beside a model of TCP.
//! - **A narrow, lossy link whose rate varies.** If its queue grows faster than the RTT is
//!   measured, all neighbours take the delay for loss, and their probes add to the queue. At half
//!   the rate of a simulated 570 kbit/s radio link, one run in ten has a p90 above 600 ms, where
//!   the median run has 170 ms (`scripts/test narrow_radio`).
//! - **A mobile link.** A stream keeps its window through a dip (see `reserve`), which queues up to a second
//!   of it in front of other traffic.
//! - **Varying delay.** A stream takes about ten RTTs to reach its rate. An RTT that varies by more
//!   than about half, or varies on a lossy path, can still slow it.
//! - **Beside a bulk TCP flow.** A transfer can take one CUBIC cycle, 5 to 10 s, to start competing
//!   for a FIFO queue, and gets a small part of the link until then. From a path RTT of about
//!   50 ms, its share can stay below a quarter. If the queue is on the sender's own interface, TCP
//!   keeps less than half of its rate instead. A fair queue, such as `fq_codel`, keeps the flows
//!   apart.
//! - **Several transfers through one queue.** Transfers to different peers can mistake each other
//!   for TCP and fill the queue, above all if the RTT is short. Beside TCP, each takes its own
//!   share.

use std::time::Duration;

use super::delay::{Delay, Waits};
use super::policer::Policer;
use super::reserve::Reserve;
use crate::time::Monotonic;
use crate::time::round_trip::RoundTrip;

/// The size of a full datagram to another host.
pub(super) const PACKET_BYTES: usize = 1_200;
/// The smallest window (RFC 9002, section 7.2).
const WINDOW_MIN: usize = 2 * PACKET_BYTES;
/// The initial window of RFC 3390. Ten packets to each of four neighbours would silence a node on a
/// 64 kbit/s uplink for long enough to be declared dead.
const WINDOW_INITIAL: usize = 4 * PACKET_BYTES;
const WINDOW_MAX: usize = 8 << 20;
/// A smaller window suggests a narrow link, whose queue can overflow while the window has room.
const NARROW_BELOW: usize = 16 * PACKET_BYTES;
/// Once queueing delay exceeds this fraction of its target, loss is attributed to congestion.
const QUEUEING_FROM: f64 = 0.3;
/// Loss is judged once per RTT, but over at least this time and this many packets.
const ROUND_MIN: Duration = Duration::from_millis(10);
const ROUND_PACKETS_MIN: u32 = 8;
/// The cap on the estimate of a path's usual loss.
const USUAL_LOSS_MAX: f64 = 0.75;
/// The pacer allows a burst of this many bytes, or of this much time if that is more.
const BURST_BYTES: usize = 10 * PACKET_BYTES;
const BURST_TIME: Duration = Duration::from_millis(4);
/// Caps a burst to fit a receive buffer. With a very short RTT, `BURST_TIME` covers a whole window.
const BURST_BYTES_MAX: usize = 128 << 10;
/// Light traffic is not measured, so the latest RTT may be out of date.
const SAMPLE_LIFE: Duration = Duration::from_secs(1);
/// After this time, a higher RTT is taken for a longer route.
const LOWEST_RTT_LIFE: Duration = Duration::from_secs(30);
/// The resolution of the pacing timer.
const PACING_INTERVAL_MIN: Duration = Duration::from_millis(1);

/// What the controller needs to know about a packet once it is acknowledged or lost.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sent {
    pub(super) at: Monotonic,
    pub(super) bytes: usize,
    /// Whether at least half of the window was in use. Otherwise its arrival does not show that a
    /// larger window is safe.
    pub(super) was_limited: bool,
    /// The window at that time.
    pub(super) window: usize,
}

#[derive(Debug)]
pub(super) struct Controller {
    window: usize,
    /// The largest datagram on this path. Only loss makes a window or a burst smaller than that.
    datagram_bytes: usize,
    is_slow_start: bool,
    /// Packets sent before the last reduction cause no further one.
    reduced_at: Monotonic,
    /// When the window was last used up.
    filled_at: Monotonic,
    /// The peer's RTT as of the last acknowledgement.
    pub(super) rtt: RoundTrip,
    delay: Delay,
    /// Unlike the baseline of `delay`, this does not rise with the queue of other senders.
    lowest_rtt: Duration,
    lowest_rtt_at: Monotonic,
    sampled_at: Monotonic,
    loss: Loss,
    policer: Policer,
    reserve: Reserve,
    /// Whether a queue was ever seen. Bursts are then kept small: on a long and narrow path, a
    /// burst alone exceeds the delay target and stops the window's growth.
    has_queued: bool,
    /// The bytes that the pacer allowed at `budget_at`. Negative after a large frame.
    budget: f64,
    budget_at: Monotonic,
}

/// The packets of the current round, and the fraction that the path loses at any load.
#[derive(Debug, Default)]
struct Loss {
    acked: u32,
    lost: u32,
    /// The sum of the windows under which these packets were sent.
    window_sum: f64,
    round_began: Option<Monotonic>,
    /// Set in the round after a reduction for loss. If more than this fraction is lost in that
    /// round, the reduction has not helped, so congestion does not explain the loss.
    unexplained_above: Option<f64>,
    /// The fraction of packets that the path loses at any load.
    usual: f64,
}

impl Controller {
    pub(super) fn new(now: Monotonic, datagram_bytes: usize) -> Self {
        let window = WINDOW_INITIAL.max(datagram_bytes);
        Self {
            window,
            datagram_bytes: datagram_bytes.max(PACKET_BYTES),
            is_slow_start: true,
            reduced_at: now,
            filled_at: now,
            rtt: RoundTrip::default(),
            delay: Delay::default(),
            lowest_rtt: LOWEST_RTT_LIFE,
            lowest_rtt_at: now,
            sampled_at: now,
            loss: Loss::default(),
            policer: Policer::default(),
            reserve: Reserve::default(),
            has_queued: false,
            budget: window.max(BURST_BYTES) as f64,
            budget_at: now,
        }
    }

    pub(super) fn window(&self) -> usize {
        self.window
    }

    /// Whether packets wait in either direction, or in a busy host. Slow start and random loss also close the window.
    pub(super) fn has_queue(&self, now: Monotonic) -> bool {
        now.since(self.sampled_at) < SAMPLE_LIFE
            && self.delay.latest_both_ways() + self.delay.host_wait
                > self.lowest_rtt + self.delay.own_target() / 2
    }

    /// Whether several RTTs in a row exceed the target, even if only other senders' windows are closed.
    pub(super) fn has_standing_queue(&self) -> bool {
        self.delay
            .current_both_ways()
            .is_some_and(|rtt| rtt > self.lowest_rtt + self.delay.own_target())
    }

    /// Whether a stream waits longer in its hosts than it travels. That closes no window.
    pub(super) fn is_cpu_bound(&self, in_flight: usize) -> bool {
        in_flight > BURST_BYTES && self.delay.host_wait > self.lowest_rtt
    }

    /// Returns how many bytes of short messages are sent between timestamps.
    pub(super) fn batch_bytes(&self) -> usize {
        (self.window / 4).max(self.datagram_bytes.min(self.window) / 2)
    }

    /// Returns the size below which delay does not shrink the window.
    fn floor(&self) -> usize {
        self.datagram_bytes.max(WINDOW_MIN)
    }

    /// Describes `bytes` that now await an answer, as the last of those `in_flight`.
    pub(super) fn track(&mut self, now: Monotonic, bytes: usize, in_flight: usize) -> Sent {
        if in_flight >= self.window {
            self.filled_at = now;
        }
        Sent { at: now, bytes, was_limited: in_flight * 2 >= self.window, window: self.window }
    }

    /// Handles the delay of a packet. `rtt` already includes the sample.
    pub(super) fn on_rtt(&mut self, now: Monotonic, sent: Sent, waits: Waits, rtt: RoundTrip) {
        self.rtt = rtt;
        let window = (sent.at >= self.reduced_at).then_some(sent.window);
        if self.delay.on_sample(now.since(sent.at), waits, window) {
            self.sampled_at = now;
        }

        if self.delay.latest() <= self.lowest_rtt || now.since(self.lowest_rtt_at) > LOWEST_RTT_LIFE
        {
            self.lowest_rtt = self.delay.latest();
            self.lowest_rtt_at = now;
        }
        self.has_queued |= self.delay.latest() > self.delay.rtt_at(0.5);

        let Some(rtt) = self.delay.current() else { return };
        self.delay.test_saturation(self.was_filled_since(sent));
        // A stream that its path carries has nothing to compete for, and a check would stall it.
        if self.delay.reveals_queue(rtt) && !self.was_filled_since(sent) {
            self.delay.on_shorter_route();
        }

        let is_checking = self.is_checking(now, sent);
        let is_over_target = self.delay.load(rtt) > 1.0;
        // Delay that persists at the smallest window comes from the route or from other traffic.
        let is_delay_external = self.window <= self.floor() && (is_checking || is_over_target);
        if is_delay_external || self.delay.reveals_queue(rtt) {
            self.delay.rebase(now, rtt);
            self.is_slow_start |= is_checking || self.delay.is_competing();
        } else if is_checking {
            // Drop straight to the floor. A factor of 1 only records the reduction.
            self.window = self.floor();
            self.reduce(now, 1.0, self.floor());
            self.delay.drop_lift();
        } else if is_over_target {
            let reserve = self.reserve.bytes(now, rtt).min(self.window);
            self.reduce(now, self.delay.reduction(rtt), self.floor().max(reserve));
            self.delay.drop_lift();
        }
    }

    fn was_filled_since(&self, sent: Sent) -> bool {
        self.filled_at >= sent.at
    }

    /// A check would stall a stream that its path carries, so it waits until the window is the limit, and that
    /// is no dip.
    fn is_checking(&self, now: Monotonic, sent: Sent) -> bool {
        self.delay.is_checking(now)
            && self.was_filled_since(sent)
            && self.reserve.bytes(now, self.delay.latest()) <= self.floor()
    }

    /// Grows the window: quickly while the queue is short, but by one packet per RTT near the delay
    /// target, or after slow start while competing with other flows.
    pub(super) fn on_acked(&mut self, now: Monotonic, sent: Sent) {
        self.reserve.on_acked(now, sent.bytes, self.filled_at);
        let is_lost = false;
        if !self.record_outcome(now, sent, is_lost) {
            return;
        }

        // `load` is the queueing delay as a multiple of its target. `linear` is this packet's share
        // of a growth by one packet per RTT.
        let load = self.delay.load(self.delay.latest());
        let linear = sent.bytes * PACKET_BYTES / self.window;
        // If the RTT is shorter than a round, scale the growth down to one step per round, so that
        // it cannot outrun the response to loss.
        let per_round = |bytes: usize| {
            (bytes as f64 * now.since(sent.at).div_duration_f64(ROUND_MIN).min(1.0)).ceil() as usize
        };

        let growth = match () {
            () if !sent.was_limited || load > 1.0 || self.loss.unexplained_above.is_some() => 0,
            () if self.is_checking(now, sent) => 0,
            // Slow start doubles the window in each RTT.
            () if self.is_slow_start && load <= 0.5 => sent.bytes,
            () if load > 0.5 || self.delay.is_competing() => per_round(linear),
            // Far below the target, grow by a quarter of the window.
            () => per_round(linear.max(sent.bytes / 4)),
        };

        self.window = (self.window + growth).min(WINDOW_MAX);
        self.loss.acked += 1;
        self.end_round_if_due(now, sent);
    }

    pub(super) fn on_lost(&mut self, now: Monotonic, sent: Sent) {
        let is_lost = true;
        if self.record_outcome(now, sent, is_lost) {
            self.loss.lost += 1;
            self.end_round_if_due(now, sent);
        }
    }

    /// Reports a packet's outcome to the policer detection, and returns whether it says anything
    /// about the current window. A probe, which counts as 0 bytes, says nothing, because it is so
    /// small that it may pass where data does not.
    fn record_outcome(&mut self, now: Monotonic, sent: Sent, is_lost: bool) -> bool {
        if sent.bytes > 0 {
            self.policer.on_packet(now, sent.bytes, is_lost);
        }
        sent.bytes > 0 && sent.at >= self.reduced_at
    }

    /// Starts again from a small window, after nothing was acknowledged for long.
    pub(super) fn on_outage(&mut self) {
        self.window = self.window.min(self.floor());
        self.is_slow_start = true;
    }

    /// Returns to slow start, because the loss so far was spurious or its cause may be gone.
    pub(super) fn forget_loss(&mut self, now: Monotonic) {
        self.loss = Loss::default();
        self.policer = Policer::default();
        self.is_slow_start = true;
        self.reduced_at = now;
    }

    /// Undoes the response to recent loss, which was probably this reordering.
    pub(super) fn on_first_reordering(&mut self, now: Monotonic) {
        if self.loss.lost > 0 || self.loss.unexplained_above.is_some() {
            self.forget_loss(now);
        }
    }

    /// Ends the round once it is long enough: updates the usual loss, and shrinks the window if the
    /// round lost clearly more than that.
    fn end_round_if_due(&mut self, now: Monotonic, sent: Sent) {
        self.loss.window_sum += sent.window as f64;
        let began = *self.loss.round_began.get_or_insert(now);
        if self.loss.acked + self.loss.lost < ROUND_PACKETS_MIN
            || now.since(began) < self.rtt.smoothed().unwrap_or_default().max(ROUND_MIN)
        {
            return;
        }

        let Loss { acked, lost, window_sum, unexplained_above, usual, .. } =
            std::mem::take(&mut self.loss);
        let packets = f64::from(acked + lost);
        let lost = f64::from(lost);
        let lost_fraction = lost / packets;
        let is_queueing =
            self.delay.current().is_some_and(|rtt| self.delay.load(rtt) > QUEUEING_FROM);

        // Raise the usual loss only if a reduction emptied the queue and the loss persisted.
        // Otherwise the estimate would include the loss that this sender causes. The estimate is a
        // moving average that rises quickly and falls slowly, and a round weighs more the more
        // packets it has.
        let is_unexplained = unexplained_above.is_some_and(|threshold| lost_fraction > threshold);
        let weight = match () {
            () if is_unexplained && !is_queueing => (packets / 16.0).min(0.5),
            () if lost_fraction < usual => (packets / 512.0).min(0.125),
            () => 0.0,
        };
        self.loss.usual = (usual + (lost_fraction - usual) * weight).min(USUAL_LOSS_MAX);

        let expected = packets * usual;
        // Without other signs of congestion, tolerate one more lost packet, plus 2%.
        let slack =
            if is_queueing || self.delay.is_competing() { 0.0 } else { 1.0 + packets / 50.0 };
        // Two standard deviations above the usual loss.
        if lost > expected + 2.0 * expected.sqrt() + slack {
            // The window has grown since those packets were sent, so start from their mean window.
            self.window = self.window.min((window_sum / packets) as usize);
            let window_before = self.window as f64;
            // Shrink to 90% of what got through, allowing for the usual loss, and by at least 20%.
            self.reduce(now, (0.9 * (1.0 - lost_fraction) / (1.0 - usual)).min(0.8), WINDOW_MIN);

            // A loss while the window had room does not show that the delay is a queue after all.
            let was_filled = self.filled_at + self.rtt.smoothed().unwrap_or_default() >= began;
            if was_filled || self.window < NARROW_BELOW {
                self.delay.drop_lift();
            }

            // If congestion caused the loss, the smaller window delivers the same bytes per round,
            // and so a larger fraction. If the loss is random, it delivers the same fraction. Put
            // the threshold for the next round at the geometric mean of these two delivered
            // fractions.
            let threshold =
                1.0 - (1.0 - lost_fraction) * (window_before / self.window as f64).sqrt();
            let is_smallest = self.window == WINDOW_MIN;
            self.loss.unexplained_above = Some(if is_smallest { 0.0 } else { threshold });
        }
    }

    /// Multiplies the window by `factor`, but at most halves it.
    fn reduce(&mut self, now: Monotonic, factor: f64, floor: usize) {
        self.window = ((self.window as f64 * factor.max(0.5)) as usize).max(floor);
        self.is_slow_start = false;
        self.reduced_at = now;
        self.delay.on_reduction();
        self.loss = Loss { usual: self.loss.usual, ..Loss::default() };
    }

    /// The pacing rate in bytes per second: two windows per RTT, so that the window can double.
    fn rate(&self) -> Option<f64> {
        let rate = 2.0 * self.window as f64 / self.rtt.smoothed()?.as_secs_f64();
        Some(self.policer.rate().map_or(rate, |limit| limit.min(rate)))
    }

    /// Returns the bytes that the pacer allows at `now`: a token bucket that holds at most one
    /// burst.
    fn budget(&self, now: Monotonic) -> f64 {
        let Some(rate) = self.rate() else { return self.burst_bytes() as f64 };
        let earned = rate * now.since(self.budget_at).as_secs_f64();
        (self.budget + earned).min(self.burst(rate))
    }

    /// Returns the most bytes that the pacer lets leave together.
    pub(super) fn burst_bytes(&self) -> usize {
        self.burst(self.rate().unwrap_or(0.0)) as usize
    }

    fn burst(&self, rate: f64) -> f64 {
        let least = match () {
            () if self.policer.rate().is_some() => PACKET_BYTES,
            () if self.has_queued => self.datagram_bytes,
            () => self.datagram_bytes.max(BURST_BYTES),
        } as f64;
        // On a busy host, a node may get the CPU only once per RTT, and must still use its window.
        (rate * (BURST_TIME + self.delay.host_wait).as_secs_f64())
            .clamp(least, BURST_BYTES_MAX as f64)
    }

    /// Charges the pacer.
    pub(super) fn on_sent(&mut self, now: Monotonic, bytes: usize) {
        // Hundreds of short copies are sent at the same instant.
        if now != self.budget_at {
            self.budget = self.budget(now);
            self.budget_at = now;
        }
        self.budget -= bytes as f64;
    }

    /// Returns the bytes that the pacer allows now.
    pub(super) fn pacing_allowance(&self, now: Monotonic) -> usize {
        self.budget(now) as usize
    }

    /// Returns when the pacer allows the next packet, or `None` if it does now.
    pub(super) fn paced_until(&self, now: Monotonic) -> Option<Monotonic> {
        if self.budget > 0.0 {
            return None;
        }
        let budget = self.budget(now);
        let rate = self.rate().filter(|_| budget <= 0.0)?;
        let wait = Duration::from_secs_f64((PACKET_BYTES as f64 - budget) / rate);
        Some(now + wait.max(PACING_INTERVAL_MIN))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Sends a full window per round trip. `path` gives the RTT and the fraction lost for a window.
    /// Returns the window in packets after each round.
    fn windows(rounds: usize, mut path: impl FnMut(usize, usize) -> (Duration, f64)) -> Vec<usize> {
        let (mut now, mut losses_due) = (Monotonic(1), 0.0);
        let (mut controller, mut estimate) =
            (Controller::new(now, PACKET_BYTES), RoundTrip::default());
        let round = |round| {
            let packets = controller.window() / PACKET_BYTES;
            let (rtt, loss) = path(round, packets);
            let sent = controller.track(now, PACKET_BYTES, controller.window());
            now = now + rtt;
            for _ in 0..packets {
                losses_due += loss;
                if losses_due >= 1.0 {
                    losses_due -= 1.0;
                    controller.on_lost(now, sent);
                } else {
                    estimate.measure_path(rtt);
                    controller.on_rtt(now, sent, Waits::default(), estimate);
                    controller.on_acked(now, sent);
                }
            }
            controller.window() / PACKET_BYTES
        };
        (0..rounds).map(round).collect()
    }

    /// Returns the RTT with `packets` in flight on a link that carries one packet per millisecond
    /// and has a deep queue. The link is full at `rtt_ms` packets.
    fn queueing(rtt_ms: usize, packets: usize) -> Duration {
        MS * rtt_ms.max(packets) as u32
    }

    #[test]
    fn fills_link_without_queueing() {
        let windows = windows(100, |_, packets| (queueing(50, packets), 0.0));
        assert!(windows[20..].iter().all(|packets| (50..=70).contains(packets)), "{windows:?}");
    }

    #[test]
    fn only_a_stream_between_near_hosts_is_cpu_bound() {
        for (rtt, in_flight, expected) in
            [(1, 100_000, true), (1, 2_000, false), (80, 100_000, false)]
        {
            let mut controller = Controller::new(Monotonic(1), PACKET_BYTES);
            let sent = controller.track(Monotonic(1), PACKET_BYTES, in_flight);
            for wait in [0].into_iter().chain([5; 16]) {
                controller.on_rtt(
                    sent.at + MS * (rtt + wait),
                    sent,
                    Waits { in_hosts: MS * wait, ..Waits::default() },
                    RoundTrip::default(),
                );
            }
            assert_eq!(controller.is_cpu_bound(in_flight), expected);
        }
    }

    #[test]
    fn tolerates_random_loss() {
        let windows = windows(300, |_, packets| (queueing(50, packets), 0.2));
        assert!(windows[200..].iter().sum::<usize>() / 100 > 40, "{windows:?}");
    }

    /// The path drops everything beyond 50 packets per round trip. The window stays near that.
    #[test]
    fn congestion_loss_is_not_tolerated() {
        let path = |_, packets: usize| (MS * 50, (1.0 - 50.0 / packets as f64).max(0.0));
        let windows = windows(1_000, path);
        let mean = windows[500..].iter().sum::<usize>() / 500;
        assert!((40..=65).contains(&mean), "{mean}: {windows:?}");
    }

    /// Nodes that share a CPU raise the RTT from 1 to 40 ms, and each runs only once per RTT.
    #[test]
    fn busy_hosts_are_not_throttled() {
        let mut now = Monotonic(1);
        let (mut controller, mut estimate) =
            (Controller::new(now, PACKET_BYTES), RoundTrip::default());
        for rtt in [MS].into_iter().chain([MS * 40; 50]) {
            let window = controller.window();
            let bytes = controller.pacing_allowance(now).min(window);
            let sent = controller.track(now, bytes, bytes);
            controller.on_sent(now, bytes);
            now = now + rtt;
            estimate.measure_path(rtt);
            controller.on_rtt(
                now,
                sent,
                Waits { in_hosts: rtt - MS, ..Waits::default() },
                estimate,
            );
            controller.on_acked(now, sent);
            assert!(controller.window() >= window);
        }
        assert_eq!(controller.pacing_allowance(now).min(controller.window()), BURST_BYTES_MAX);
    }

    /// The route's RTT rises from 20 to 100 ms. The window grows to fill the longer path.
    #[test]
    fn recovers_after_rtt_increase() {
        let path = |round, packets| (queueing(if round < 50 { 20 } else { 100 }, packets), 0.0);
        let windows = windows(400, path);
        assert!(windows[300..].iter().all(|packets| (100..=130).contains(packets)), "{windows:?}");
    }
}
