//! Back-pressure: a node whose neighbour lags far behind asks all nodes to pause.
//!
//! Messages that pile up at one node come from all senders together, so the request
//! ([`BackPressure`]) is flooded. It expires quickly unless it is renewed. Requests are numbered in
//! waves, and a node obeys and forwards only a wave that is newer than all it has seen. No request
//! therefore circulates forever, and simultaneous requests merge.
//!
//! The cause and the age of the lag decide the kind of [`Pause`].
//!
//! Waves take about 10 kbit/s per neighbour from each node's uplink. Those from all its neighbours
//! could fill a slow peer's link, and keep it from catching up. So if slow C forwards A's wave to
//! B, B skips its own next wave to C, and C gets each about once.

use std::time::Duration;

use crate::broadcast::links::Links;
use crate::datagram::extension::{Extension, Pause};
use crate::datagram::frame::{BackPressure, Frame};
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::time::Monotonic;
use crate::time::timers::Due;

/// How long a brief wave keeps the send windows closed.
pub(super) const BACK_PRESSURE_FOR: Duration = Duration::from_millis(100);
/// How long the other waves last. A brief one also holds large messages for this long: a wave may
/// be late or lost, and each gap between waves would otherwise admit one.
pub(super) const LONG_PAUSE: Duration = Duration::from_secs(1);

/// The interval between waves, at first and during a long lag.
pub(in crate::broadcast) const RENEWAL: Duration = Duration::from_millis(50);
pub(super) const SLOW_RENEWAL: Duration = Duration::from_millis(250);
/// How much earlier a node that is awake anyway renews a wave.
const RENEWAL_SLACK: Duration = Duration::from_millis(25);

/// One kind of back-pressure that this node is under.
#[derive(Debug, Default)]
pub(in crate::broadcast) struct BackPressureState {
    pub(super) pause: Pause,
    /// When the pause was last started or extended.
    activated_at: Option<Monotonic>,
    /// The neighbour whose wave did that, or `None` if this node did.
    source: Option<NodeId>,
    /// When this node has to start the next wave, if it still needs the pause.
    renew_at: Monotonic,
    /// The newest wave seen.
    wave: u64,
    /// The neighbours that the next wave leaves out; see [`BackPressureState::skip_once`].
    skipped: Vec<NodeId>,
    /// Wakes the driver when the pause ends, because a sender may be waiting.
    timer: Due,
}

impl BackPressureState {
    pub(super) fn new(pause: Pause) -> Self {
        Self { pause, ..Self::default() }
    }

    /// Returns the time at `delay` after the last activation, or zero if there was none.
    fn after(&self, delay: Duration) -> Monotonic {
        self.activated_at.map_or(Monotonic(0), |at| at + delay)
    }

    fn until(&self) -> Monotonic {
        self.after(if self.pause == Pause::Brief { BACK_PRESSURE_FOR } else { LONG_PAUSE })
    }

    pub(super) fn is_active(&self, now: Monotonic) -> bool {
        now < self.until()
    }

    pub(super) fn holds_large_messages(&self, now: Monotonic) -> bool {
        now < self.after(LONG_PAUSE)
    }

    /// Returns the neighbour whose wave is holding senders.
    pub(super) fn source(&self, now: Monotonic) -> Option<NodeId> {
        self.source.filter(|_| self.holds_large_messages(now))
    }

    /// Returns whether the last wave is old enough that a new one is worth sending.
    pub(super) fn may_renew(&self, now: Monotonic, interval: Duration) -> bool {
        now + RENEWAL_SLACK >= self.after(interval)
    }

    pub(super) fn wave(&self) -> u64 {
        self.wave
    }

    /// Starts or extends a pause.
    pub(super) fn activate(&mut self, now: Monotonic, source: Option<NodeId>) {
        // What a neighbour forwarded in an earlier pause says nothing about this one.
        if !self.is_active(now) {
            self.skipped.clear();
        }
        self.activated_at = Some(now);
        self.source = source;
        self.set_timer(now);
    }

    /// Wakes this node in time to renew the last wave before it ends anywhere.
    pub(super) fn schedule_renewal(&mut self, now: Monotonic, interval: Duration) {
        self.renew_at = self.after(interval);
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

    /// Sends the current wave to a peer.
    pub(super) fn send(&self, fx: &mut Effects, to: NodeId) {
        match self.pause {
            Pause::Brief => fx.send(to, &Frame::BackPressure(BackPressure { wave: self.wave })),
            Pause::Long => fx.send_signal(to, &Extension::LongBackPressure(self.wave)),
            Pause::Large => fx.send_signal(to, &Extension::LargeBackPressure(self.wave)),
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
            self.timer.at(if self.renew_at > now { self.renew_at } else { self.until() });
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
        node.broadcast.flow.start_wave(
            &mut node.fx,
            &node.broadcast.links,
            Pause::Brief,
            wave,
            None,
        );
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
        assert!(
            node.deadline()
                .is_some_and(|due| due <= node.broadcast.flow.state(Pause::Brief).until())
        );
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

    /// In a line of four, node 1 gets none of node 2's messages. Node 4 must be held without a
    /// break, although node 2's long waves start too low.
    #[test]
    fn long_lag_holds_senders_with_few_waves() {
        let mut network = TestNetwork::with(4, &[(1, 2), (2, 3), (3, 4)], |config| {
            config.limits_mut().messages_max = 16;
            std::sync::Arc::make_mut(&mut config.spreading).healing = false;
        });
        network.run(SECOND * 3);
        network.node(3).broadcast.flow.state(Pause::Long).wave = 1_000;
        network.filter = Box::new(|_, to, frames| {
            to != 1 || !frames.iter().any(|frame| matches!(frame, Frame::Rumor(_)))
        });
        (0..8).for_each(|_| _ = network.send(2, "banana"));
        let is_held_after = |network: &mut TestNetwork, time| {
            network.run(time);
            let now = network.now();
            network.node(4).send_window(now) == 0
        };
        network.run(SECOND);
        let [.., waves] = [(); 3].map(|()| {
            let before = network.node(2).fx.counters.back_pressure_sent;
            assert!((0..1_000).all(|_| is_held_after(&mut network, SECOND / 100)));
            network.node(2).fx.counters.back_pressure_sent - before
        });
        assert!(waves <= 100, "{waves} waves to two neighbours in ten seconds");

        network.filter = Box::new(|_, _, _| true);
        assert!(!is_held_after(&mut network, SECOND * 10));
        assert_eq!(network.stored_count(1), 8);
    }

    #[test]
    fn restarted_node_resynchronises_wave() {
        let mut network = TestNetwork::ring(3);
        network.run(SECOND);
        for node in [2, 3] {
            network.node(node).broadcast.flow.state(Pause::Brief).wave = 1_000;
        }
        // Node 1 counts from 1, as after a restart. The replies give it the current number.
        let now = network.now();
        start_wave_at(network.node(1), now, 1);
        network.run(BACK_PRESSURE_FOR * 2);

        // Its next wave is obeyed.
        let now = network.now();
        let wave = network.node(1).broadcast.flow.state(Pause::Brief).wave;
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
