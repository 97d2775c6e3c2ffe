//! Tests the congestion controller beside TCP CUBIC, in a packet-level model of one FIFO queue.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use super::congestion::{Controller, PACKET_BYTES, Sent};
use super::delay::Waits;
use crate::time::Monotonic;

/// 20 Mbit/s.
const BYTES_PER_SECOND: f64 = 2_500_000.0;
/// The link drops a packet that would wait longer than this.
const QUEUE_MAX: Duration = Duration::from_millis(100);
const SEGMENT_BYTES: usize = 1_500;
/// The time step of the simulation.
const STEP: Duration = Duration::from_micros(500);

struct Packet {
    sent: Sent,
    /// When the sender can learn whether the packet arrived.
    due: Monotonic,
    is_lost: bool,
    asks_for_ack: bool,
}

struct Link {
    rtt: Duration,
    /// When the queue will have drained.
    idle_at: Monotonic,
}

impl Link {
    fn send(&mut self, sent: Sent, asks_for_ack: bool) -> Packet {
        let time = Duration::from_secs_f64(sent.bytes as f64 / BYTES_PER_SECOND);
        let leaves_at = self.idle_at.max(sent.at) + time;
        let is_lost = self.idle_at > sent.at + QUEUE_MAX;
        if !is_lost {
            self.idle_at = leaves_at;
        }
        Packet { sent, due: self.idle_at + self.rtt, is_lost, asks_for_ack }
    }
}

/// The algorithm that sets a flow's window.
enum Algorithm {
    Gossip(Box<Controller>),
    Cubic(Cubic),
}

/// RFC 9438, section 4, with fast convergence. The variables have the RFC's names, and windows are
/// in segments.
#[derive(Default)]
struct Cubic {
    window: f64,
    w_max: f64,
    w_est: f64,
    k: f64,
    /// `None` in slow start.
    reduced_at: Option<Monotonic>,
}

impl Cubic {
    const C: f64 = 0.4;
    const BETA: f64 = 0.7;

    fn on_packet(&mut self, now: Monotonic, packet: &Packet) {
        let window = self.window;
        match self.reduced_at {
            // A packet sent before the last reduction says nothing about the current window.
            Some(at) if packet.sent.at < at => {}
            _ if packet.is_lost => {
                // Fast convergence: a loss below the previous maximum suggests a competing flow, so
                // aim for a lower maximum to release bandwidth.
                let is_yielding = window < self.w_max;
                self.w_max = if is_yielding { window * (1.0 + Self::BETA) / 2.0 } else { window };
                self.window = (window * Self::BETA).max(2.0);
                self.k = ((self.w_max - self.window) / Self::C).cbrt();
                (self.w_est, self.reduced_at) = (self.window, Some(now));
            }
            None => self.window += 1.0,
            Some(at) => {
                let t = (now.since(at) + now.since(packet.sent.at)).as_secs_f64();
                let target = Self::C * (t - self.k).powi(3) + self.w_max;
                self.w_est += 3.0 * (1.0 - Self::BETA) / (1.0 + Self::BETA) / window;
                let growth = (target.clamp(window, 1.5 * window) - window) / window;
                self.window = self.w_est.max(window + growth);
            }
        }
    }
}

/// A flow that sends as much as it may during `active`.
struct Flow {
    sender: Algorithm,
    active: Range<Monotonic>,
    flight: VecDeque<Packet>,
    /// The packets sent since an acknowledgement was last requested.
    packets_since_ack_request: usize,
    /// The fraction of the link that the flow got in each second.
    shares: Vec<f64>,
}

impl Flow {
    fn gossip(active_ms: Range<u64>) -> Self {
        Self::new(
            Algorithm::Gossip(Box::new(Controller::new(Monotonic(0), PACKET_BYTES))),
            active_ms,
        )
    }

    fn cubic(active_ms: Range<u64>) -> Self {
        Self::new(Algorithm::Cubic(Cubic { window: 10.0, ..Cubic::default() }), active_ms)
    }

    fn new(sender: Algorithm, active_ms: Range<u64>) -> Self {
        let active = Monotonic(active_ms.start * 1_000_000)..Monotonic(active_ms.end * 1_000_000);
        Self {
            sender,
            active,
            flight: VecDeque::new(),
            packets_since_ack_request: 0,
            shares: Vec::new(),
        }
    }

    /// Handles the acknowledgements that are due. Each reports the outcome of all packets up to the
    /// one that asked for it.
    fn receive(&mut self, now: Monotonic) {
        let is_due = |packet: &&Packet| packet.due <= now;
        let is_ack = |packet: &Packet| packet.asks_for_ack && !packet.is_lost;
        let last = self.flight.iter().take_while(is_due).position(is_ack);
        // If every packet that asked for an acknowledgement was lost, a real sender would time out
        // and probe. Model that by reporting all packets after a timeout, without an RTT sample.
        let is_silent = self.flight.back().is_some_and(|packet| packet.due + QUEUE_MAX <= now);
        let Some(last) = last.or(is_silent.then(|| self.flight.len() - 1)) else { return };
        if !is_silent && let Algorithm::Gossip(controller) = &mut self.sender {
            let (sent, mut rtt) = (self.flight[last].sent, controller.rtt);
            rtt.measure_path(now.since(sent.at));
            controller.on_rtt(now, sent, Waits::default(), rtt);
        }
        for packet in self.flight.drain(..=last) {
            match &mut self.sender {
                Algorithm::Gossip(it) if packet.is_lost => it.on_lost(now, packet.sent),
                Algorithm::Gossip(it) => it.on_acked(now, packet.sent),
                Algorithm::Cubic(it) => it.on_packet(now, &packet),
            }
            if !packet.is_lost
                && let Some(share) = self.shares.last_mut()
            {
                *share += packet.sent.bytes as f64 / BYTES_PER_SECOND;
            }
        }
        self.receive(now);
    }

    fn send(&mut self, now: Monotonic, link: &mut Link) {
        while self.active.contains(&now) {
            let (bytes, window, packets_per_ack) = match &self.sender {
                Algorithm::Gossip(it) if it.paced_until(now).is_some() => return,
                Algorithm::Gossip(it) => {
                    // Like the real sender in `flight.rs`, request an acknowledgement every quarter
                    // window, and at least every 16 packets.
                    (PACKET_BYTES, it.window(), (it.window() / 4).div_ceil(PACKET_BYTES).min(16))
                }
                Algorithm::Cubic(it) => (SEGMENT_BYTES, it.window as usize * SEGMENT_BYTES, 2),
            };
            if self.flight.len() * bytes >= window {
                return;
            }
            let in_flight = (self.flight.len() + 1) * bytes;
            let sent = match &mut self.sender {
                Algorithm::Gossip(controller) => {
                    controller.on_sent(now, bytes);
                    controller.track(now, bytes, in_flight)
                }
                Algorithm::Cubic(_) => Sent { at: now, bytes, was_limited: true, window },
            };
            self.packets_since_ack_request += 1;
            let asks_for_ack = self.packets_since_ack_request >= packets_per_ack;
            if asks_for_ack {
                self.packets_since_ack_request = 0;
            }
            self.flight.push_back(link.send(sent, asks_for_ack));
        }
    }
}

/// Runs the flows until the last one ends. Returns the mean queue of each second, in milliseconds.
fn run(rtt_ms: u64, flows: &mut [Flow]) -> Vec<f64> {
    let mut link = Link { rtt: Duration::from_millis(rtt_ms), idle_at: Monotonic(0) };
    let (mut now, mut queues) = (Monotonic(0), Vec::new());
    let steps = Duration::from_secs(1).div_duration_f64(STEP) as usize;
    while flows.iter().any(|flow| now < flow.active.end) {
        flows.iter_mut().for_each(|flow| flow.shares.push(0.0));
        let mut queue = Duration::ZERO;
        for step in 0..steps {
            now = now + STEP;
            // Rotate which flow sends first, because that flow gets any room left in the queue.
            for turn in 0..flows.len() {
                let flow = &mut flows[(step + turn) % flows.len()];
                flow.receive(now);
                flow.send(now, &mut link);
            }
            queue += link.idle_at.since(now);
        }
        queues.push(queue.as_secs_f64() * 1e3 / steps as f64);
    }
    queues
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

/// Whichever flow starts first, each gets at least a quarter of the link.
#[test]
#[ignore = "slow"]
fn shares_link_with_cubic() {
    for rtt_ms in [0, 20] {
        // The second flow starts at several points of CUBIC's cycle, and of the 5 s period in which
        // our controller measures the RTT again; see `delay`.
        for start_ms in (2_000..9_000).step_by(1_400) {
            for (ours_ms, cubic_ms) in [(0, start_ms), (start_ms, 0)] {
                let mut flows = [Flow::gossip(ours_ms..60_000), Flow::cubic(cubic_ms..60_000)];
                run(rtt_ms, &mut flows);
                let shares =
                    flows.map(|flow| mean(&flow.shares[start_ms.div_ceil(1_000) as usize..]));
                assert!(
                    shares.iter().all(|share| *share >= 0.25),
                    "RTT {rtt_ms} ms, starts at {ours_ms} and {cubic_ms} ms: {shares:?}"
                );
            }
        }
    }
}

/// Alone, the flow uses over 95% of the link and keeps the queue below 15 ms.
#[test]
fn queue_is_short_alone() {
    for rtt_ms in [0, 20, 100] {
        let mut flows = [Flow::gossip(0..15_000)];
        let queues = run(rtt_ms, &mut flows);
        assert!(queues.iter().all(|queue| *queue < 15.0), "RTT {rtt_ms} ms: {queues:?}");
        assert!(mean(&flows[0].shares[2..]) > 0.95, "RTT {rtt_ms} ms: {:?}", flows[0].shares);
    }
}

/// CUBIC ends after 23 s. From second 35 on, the flow behaves as if it had been alone.
#[test]
fn queue_is_short_after_cubic_ends() {
    for rtt_ms in [0, 20, 100] {
        for (ours_ms, cubic_ms) in [(0, 3_000), (3_000, 0)] {
            let mut flows = [Flow::gossip(ours_ms..45_000), Flow::cubic(cubic_ms..23_000)];
            let queues = run(rtt_ms, &mut flows);
            assert!(queues[35..].iter().all(|queue| *queue < 15.0), "RTT {rtt_ms} ms: {queues:?}");
            assert!(mean(&flows[0].shares[35..]) > 0.95, "RTT {rtt_ms} ms: {:?}", flows[0].shares);
        }
    }
}
