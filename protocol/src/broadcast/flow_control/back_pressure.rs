//! Back-pressure: a node whose neighbour lags far behind asks all nodes to pause.
//!
//! Messages that pile up at one node come from all senders together, so the request
//! ([`BackPressure`]) is flooded. It expires quickly unless it is renewed. Requests are numbered in
//! waves, and a node obeys and forwards only a wave that is newer than all it has seen. No request
//! therefore circulates forever, and simultaneous requests merge.
//!
//! If the lag is due to large messages, only large messages are paused. The waves of that pause are
//! numbered separately.

use std::time::Duration;

use crate::broadcast::links::Links;
use crate::datagram::extension::{Extension, RECEIPTS};
use crate::datagram::frame::{BackPressure, Frame};
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::time::Monotonic;
use crate::time::timers::Due;

/// How long one wave keeps the send windows closed.
pub(super) const BACK_PRESSURE_FOR: Duration = Duration::from_millis(100);
/// How long before its end a wave may be renewed. Renewing earlier would only add frames.
const RENEWED_BEFORE: Duration = Duration::from_millis(75);

/// How much longer a large message waits after a pause. A wave may be late or lost, and each gap
/// between waves would otherwise admit a large message.
const LARGE_MESSAGES_WAIT: Duration = Duration::from_millis(900);

/// The back-pressure that this node is under.
#[derive(Debug, Default)]
pub(in crate::broadcast) struct BackPressureState {
    /// Whether this back-pressure pauses only large messages.
    is_for_large: bool,
    /// The send window is closed until this time.
    until: Monotonic,
    /// When the last wave that this node started has to be renewed.
    renew_at: Monotonic,
    /// The newest wave seen.
    wave: u64,
    /// The neighbours that the next wave leaves out; see [`BackPressureState::skip_once`].
    skipped: Vec<NodeId>,
    /// Wakes the driver when the pause ends, because a sender may be waiting.
    timer: Due,
}

impl BackPressureState {
    pub(super) fn for_large_messages() -> Box<Self> {
        Box::new(Self { is_for_large: true, ..Self::default() })
    }

    pub(super) fn is_active(&self, now: Monotonic) -> bool {
        now < self.until
    }

    pub(super) fn holds_large_messages(&self, now: Monotonic) -> bool {
        let has_ever_paused = self.until > Monotonic(0);
        has_ever_paused && now < self.until + LARGE_MESSAGES_WAIT
    }

    /// Returns whether the pause is over, or so near its end that a new wave is worth sending.
    pub(super) fn may_renew(&self, now: Monotonic) -> bool {
        !self.is_active(now + RENEWED_BEFORE)
    }

    pub(super) fn wave(&self) -> u64 {
        self.wave
    }

    /// Starts or extends a pause.
    pub(super) fn activate(&mut self, now: Monotonic) {
        // What a neighbour forwarded in an earlier pause says nothing about this one.
        if !self.is_active(now) {
            self.skipped.clear();
        }
        self.until = now + BACK_PRESSURE_FOR;
        self.set_timer(now);
    }

    /// Wakes the node that started a wave in time to renew it before it ends anywhere.
    pub(super) fn schedule_renewal(&mut self, now: Monotonic) {
        self.renew_at = now + BACK_PRESSURE_FOR / 2;
        self.set_timer(now);
    }

    /// Omits `node` from the next wave. Call this when a slow neighbour has forwarded a wave, which
    /// shows that another node supplies it with waves.
    ///
    /// Waves bypass congestion control. Twenty a second from each neighbour can fill a narrow link,
    /// so that the slow peer never catches up and the waves never end. One neighbour still sends it
    /// every wave: the peer does not forward a wave back to its supplier, so the supplier never
    /// skips it. If the supplier stops, the peer has nothing to forward, and the others resume.
    pub(super) fn skip_once(&mut self, node: NodeId) {
        if !self.skipped.contains(&node) {
            self.skipped.push(node);
        }
    }

    /// Adopts `wave` and sends it to all live neighbours except `from` and the skipped ones.
    pub(super) fn forward(
        &mut self,
        fx: &mut Effects,
        links: &Links,
        wave: u64,
        from: Option<NodeId>,
    ) {
        self.wave = wave;
        let needs_wave = |node: &NodeId| Some(*node) != from && !self.skipped.contains(node);
        for node in links.alive().map(|link| link.node).filter(needs_wave) {
            self.send(fx, node);
        }
        self.skipped.clear();
    }

    /// Repeats the active wave along with an acknowledgement, which would otherwise open the
    /// neighbour's window. The wave may have been lost: on a ring with 40% loss it travels only two
    /// hops by itself.
    pub(super) fn repeat(&self, fx: &mut Effects, to: NodeId) {
        if self.is_active(fx.now) {
            self.send(fx, to);
        }
    }

    /// Sends the current wave to a peer, unless it is for large messages and the peer lacks that
    /// feature.
    pub(super) fn send(&self, fx: &mut Effects, to: NodeId) {
        if self.is_for_large {
            // Large waves are part of the `RECEIPTS` feature.
            match fx.sessions.supports(to, RECEIPTS) {
                Some(true) => fx.send_signal(to, &Extension::LargeBackPressure(self.wave)),
                Some(false) => return,
                // The peer's features are unknown. Ask for them, so that it gets the next wave.
                None => return fx.send(to, &fx.capability_probe()),
            }
        } else {
            fx.send(to, &Frame::BackPressure(BackPressure { wave: self.wave }));
        }
        fx.counters.back_pressure_sent += 1;
    }

    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.timer.earliest()
    }

    pub(super) fn clear_timer(&mut self) {
        self.timer = Due::default();
    }

    /// Sets the timer to the renewal or the end of the pause, if there is one.
    pub(super) fn set_timer(&mut self, now: Monotonic) {
        if self.is_active(now) {
            self.timer.at(if self.renew_at > now { self.renew_at } else { self.until });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Node;
    use crate::testing::network::TestNetwork;
    use crate::time::Now;

    const SECOND: Duration = Duration::from_secs(1);

    fn start_wave_at(node: &mut Node, now: Now, wave: u64) {
        node.fx.set_time(now);
        node.broadcast.flow.start_wave(&mut node.fx, &node.broadcast.links, wave, None);
    }

    /// Three waves, 60 ms apart, each extend the pause of node 1. Its next deadline must be no
    /// later than the end of the extended pause.
    #[test]
    fn extended_pause_wakes_driver() {
        let mut network = TestNetwork::ring(3);
        network.run(SECOND);
        for wave in 1..=3 {
            network.feed(1, 2, &[Frame::BackPressure(BackPressure { wave })]);
            network.run(Duration::from_millis(60));
        }
        let now = network.now();
        let node = network.node(1);
        assert_eq!(node.send_window(now), 0);
        assert!(node.deadline().is_some_and(|due| due <= node.broadcast.flow.back_pressure.until));
    }

    fn windows_open(network: &mut TestNetwork) -> Vec<bool> {
        let now = network.now();
        (1..=3).map(|node| network.node(node).send_window(now) > 0).collect()
    }

    #[test]
    fn wave_floods_once_and_expires() {
        let mut network = TestNetwork::ring(3);
        network.run(SECOND);
        let request = |wave| [Frame::BackPressure(BackPressure { wave })];
        network.feed(1, 2, &request(7));
        network.run(BACK_PRESSURE_FOR / 2);
        assert_eq!(windows_open(&mut network), [false; 3]);
        assert_eq!(network.count(|c| c.back_pressure_sent), 3, "not returned to its sender");
        network.run(BACK_PRESSURE_FOR);
        assert_eq!(windows_open(&mut network), [true; 3]);
        // A replayed or older wave does not pause anything.
        network.feed(1, 2, &request(7));
        network.feed(1, 3, &request(6));
        network.run(Duration::from_millis(10));
        assert_eq!(windows_open(&mut network), [true; 3]);
        assert_eq!(network.count(|c| c.back_pressure_sent), 4, "an old wave gets a reply");
    }

    #[test]
    fn restarted_node_resynchronises_wave() {
        let mut network = TestNetwork::ring(3);
        network.run(SECOND);
        for node in [2, 3] {
            network.node(node).broadcast.flow.back_pressure.wave = 1_000;
        }
        // Node 1 counts from 1, as after a restart. The replies give it the current number.
        let now = network.now();
        start_wave_at(network.node(1), now, 1);
        network.run(BACK_PRESSURE_FOR * 2);

        // Its next wave is obeyed.
        let now = network.now();
        let wave = network.node(1).broadcast.flow.back_pressure.wave;
        start_wave_at(network.node(1), now, wave + 1);
        network.run(Duration::from_millis(10));
        assert_eq!(windows_open(&mut network), [false; 3]);

        // A peer uses up the wave numbers.
        network.feed(1, 2, &[Frame::BackPressure(BackPressure { wave: u64::MAX })]);
        network.run(BACK_PRESSURE_FOR);
        let now = network.now();
        start_wave_at(network.node(1), now, u64::MAX);
        network.run(BACK_PRESSURE_FOR * 2);
        assert_eq!(windows_open(&mut network), [true; 3], "the maximum wave also expires");
    }
}
