//! Flow control: keeps accepted messages in the store until every neighbour has them.
//!
//! The [`SendWindow`] stops a node from outrunning the neighbours that keep up. A slower neighbour
//! falls behind and reads from the store at its own pace. Only when it is about to fall out of
//! retention does [`BackPressureState`] pause all senders, or only those of large messages if these
//! make up the lag. Each such request is flooded as a numbered *wave*. Both mechanisms limit new
//! messages only; relaying never waits for them.
//!
//! The *backlog* is the stored messages from the oldest one that a neighbour has not acknowledged.
//! That neighbour *lags* if the backlog exceeds a quarter of a retention limit.
//!
//! If a neighbour lags by less than a quarter apart from large messages, only those are held, so
//! files for a slow host do not block short messages. All are held once the lag reaches three
//! quarters of `retained_bytes_max`. A node that skips slow peers still obeys the waves of others.
//!
//! Senders do not wait for a neighbour that has never been alive or was declared dead. Nor do they
//! for one whose link is cut, or is suspected while other nodes reach it.
//!
//! A fast host can lag too, because it fetches each sender's oldest messages first:
//!
//! - If only a host with a narrow uplink still has the old messages, the fetch goes at that host's
//!   rate, and senders can wait for it.
//! - Say a joining node needs 30 s for a history of 64 MiB, while its sender streams 1 MB/s. After
//!   17 s it lags by a quarter of the retention, so the stream waits until the history has arrived.
//!   Skipping slow peers avoids the wait, and a shorter retention age leaves less to fetch.
//!
//! `limit_in_flight_evicted` can also count a message that is still stored: one in the waiting room may go
//! before a neighbour has fetched it.

use std::time::Duration;

pub(super) use back_pressure::RENEWAL;
use back_pressure::{BACK_PRESSURE_FOR, BackPressureState, LONG_PAUSE, SLOW_RENEWAL};
use send_window::{LAG_DIVISOR, SendWindow, window_max};

use super::links::{LinkRecord, Links};
use super::store::{Mark, Peers, Record, Slot, Store};
use crate::config::{Limits, SlowPeers};
use crate::datagram::extension::Pause;
use crate::effects::Effects;
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;

mod back_pressure;
mod load;
pub(super) mod send_window;

/// A lag that lasts this long gets fewer waves, which would otherwise fill a narrow uplink and
/// prolong it. Senders then resume up to a second late, which a short lag could not afford.
const LONG_LAG: Duration = Duration::from_secs(10);

/// The number of a long wave that is not flooded: a node whose disk lags sends it to the senders concerned.
/// Other waves count from 1.
pub(super) const DISK_WAVE: u64 = 0;

/// The flow control state of one node.
#[derive(Debug, Default)]
pub(crate) struct FlowControl {
    pub(crate) slow_peers: SlowPeers,
    pub(crate) window: SendWindow,
    /// `None` until the first pause, which most nodes never see.
    pauses: Option<Box<Pauses>>,
}

#[derive(Debug)]
struct Pauses {
    /// Indexed by [`Pause`].
    states: [BackPressureState; 3],
    /// Since when a neighbour of this node has been lagging, and whether that pauses all messages.
    lag_since: Option<(Monotonic, bool)>,
    /// Until when a member's slow disk holds this node alone, and that member.
    slow_disk: Option<(Monotonic, NodeId)>,
}

impl Default for Pauses {
    fn default() -> Self {
        let states = [Pause::Brief, Pause::Long, Pause::Large].map(BackPressureState::new);
        Self { states, lag_since: None, slow_disk: None }
    }
}

impl FlowControl {
    /// Returns how many more messages this node may originate now. `last_sent` is its latest
    /// message, and `is_short` is whether the next payload is within `short_text_bytes_max`.
    pub(super) fn available(
        &mut self,
        fx: &Effects,
        store: &mut Store,
        links: &Links,
        last_sent: MessageId,
        is_short: bool,
    ) -> usize {
        let limits = &fx.config.limits;
        self.window.on_poll(fx.now, window_max(limits));
        let backlog = backlog(store, links);
        // Closed during back-pressure, and when this node is about to signal it.
        if self.holds_all(fx.now) || self.must_pause_all(limits, store, backlog) {
            return 0;
        }
        self.window.available(fx, store, links, backlog, last_sent, is_short)
    }

    /// Returns whether senders have to wait for a neighbour that lacks `backlog`.
    pub(super) fn is_lagging(&self, limits: &Limits, store: &Store, backlog: Mark) -> bool {
        // The backlog lies in the arrival queue, which may be down to a quarter beside passed-over messages.
        let divisor = if store.is_mostly_passed_over() { 2 * LAG_DIVISOR } else { LAG_DIVISOR };
        self.slow_peers == SlowPeers::Wait && store.exceeds_fraction(limits, backlog, divisor)
    }

    /// Returns whether all senders have to wait, and not only those of large messages. They do if
    /// the backlog is too long even without its large messages, or if it nearly fills the store, so
    /// that more messages of any size would evict what the neighbour lacks.
    fn must_pause_all(&self, limits: &Limits, store: &Store, backlog: Mark) -> bool {
        let nearly_all = limits.retained_bytes_max as u64 / LAG_DIVISOR * (LAG_DIVISOR - 1);
        self.is_lagging(limits, store, backlog)
            && (self.is_lagging(limits, store, store.without_large(backlog))
                || store.bytes_since(backlog) > nearly_all)
    }

    /// Returns whether a neighbour of this node lags, counting messages of all sizes.
    pub(super) fn has_lag(&self, limits: &Limits, store: &mut Store, links: &Links) -> bool {
        let backlog = backlog(store, links);
        self.is_lagging(limits, store, backlog)
    }

    /// Returns whether large messages must wait, because a node has recently asked for a pause.
    pub(super) fn holds_large_messages(&self, now: Monotonic) -> bool {
        self.states().any(|state| state.holds_large_messages(now)) || self.slow_disk(now).is_some()
    }

    /// Returns a neighbour that has passed on the request for a current pause.
    pub(crate) fn source(&self, now: Monotonic) -> Option<NodeId> {
        self.states().find_map(|state| state.source(now)).or_else(|| self.slow_disk(now))
    }

    pub(crate) fn holds_all(&self, now: Monotonic) -> bool {
        self.states().any(|state| state.pause != Pause::Large && state.is_active(now))
            || self.slow_disk(now).is_some()
    }

    /// Returns the member whose slow disk holds this node's senders.
    pub(crate) fn slow_disk(&self, now: Monotonic) -> Option<NodeId> {
        let (until, member) = self.pauses.as_ref()?.slow_disk?;
        (now < until).then_some(member)
    }

    /// Pauses this node briefly, because the disk of a member lags behind its messages.
    pub(super) fn on_slow_disk(&mut self, now: Monotonic, from: NodeId) {
        self.pauses.get_or_insert_default().slow_disk = Some((now + BACK_PRESSURE_FOR, from));
    }

    fn states(&self) -> impl Iterator<Item = &BackPressureState> {
        self.pauses.iter().flat_map(|pauses| &pauses.states)
    }

    fn state(&mut self, pause: Pause) -> &mut BackPressureState {
        &mut self.pauses.get_or_insert_default().states[pause as usize]
    }

    /// Sends the active waves again to a peer that is being sent an acknowledgement.
    pub(super) fn repeat(&self, fx: &mut Effects, to: NodeId) {
        self.states().for_each(|state| state.repeat(fx, to));
    }

    pub(super) fn deadline(&self) -> Option<Monotonic> {
        let pauses = self.pauses.as_ref()?;
        let waves = pauses.states.iter().filter_map(BackPressureState::deadline);
        waves.chain(pauses.slow_disk.map(|(until, _)| until)).min()
    }

    /// Replaces the timers, which may have expired, with those that are still needed.
    pub(super) fn reset_timers(&mut self, now: Monotonic) {
        let Some(pauses) = &mut self.pauses else { return };
        pauses.slow_disk.take_if(|(until, _)| *until <= now);
        for state in &mut pauses.states {
            state.clear_timer();
            state.set_timer(now);
        }
    }

    /// Returns the neighbours that senders have to wait for. Scans the backlog from its oldest
    /// message until the rest is too short to be a lag, and collects the neighbours that have not
    /// acknowledged a scanned message.
    pub(crate) fn waiting_for(&self, limits: &Limits, store: &Store, links: &Links) -> Vec<NodeId> {
        let mut links: Vec<&LinkRecord> = links.iter().filter(|it| it.is_retained_for()).collect();
        let mut nodes = Vec::new();
        let mut backlog = store.maybe_in_flight();
        while self.is_lagging(limits, store, backlog)
            && let Some(record) = store.at(Slot(backlog.first))
        {
            let lagging = links.extract_if(.., |link| record.awaits_ack_from(link.link.id));
            nodes.extend(lagging.map(|link| link.link.node));
            backlog = store.suffix_from(backlog, backlog.first + 1);
        }
        nodes
    }

    /// Signals back-pressure to all nodes if a neighbour lags, unless some node just did.
    pub(super) fn check_lag(&mut self, fx: &mut Effects, store: &mut Store, links: &Links) {
        let limits = &fx.config.limits;
        let backlog = backlog(store, links);
        if self.is_lagging(limits, store, backlog) {
            let is_for_all = self.must_pause_all(limits, store, backlog);
            let lag_since = &mut self.pauses.get_or_insert_default().lag_since;
            lag_since.take_if(|(_, was_for_all)| *was_for_all != is_for_all);
            let age = fx.now.since(lag_since.get_or_insert((fx.now, is_for_all)).0);

            let [first, later] =
                if is_for_all { [Pause::Brief, Pause::Long] } else { [Pause::Large; 2] };
            if age >= LONG_LAG {
                self.sustain(fx, links, later, SLOW_RENEWAL);
            }
            // They overlap, because the first long wave may be lost or have too low a number.
            if age < LONG_LAG + LONG_PAUSE {
                self.sustain(fx, links, first, RENEWAL);
            }
        } else if let Some(pauses) = &mut self.pauses {
            pauses.lag_since = None;
        }
    }

    /// Starts a wave unless there has been one in about the last `interval`, and sets the timer for
    /// the next.
    fn sustain(&mut self, fx: &mut Effects, links: &Links, pause: Pause, interval: Duration) {
        if self.state(pause).may_renew(fx.now, interval) {
            let wave = self.state(pause).wave().saturating_add(1);
            self.start_wave(fx, links, pause, wave, None);
        }
        self.state(pause).schedule_renewal(fx.now, interval);
    }

    /// Handles a peer's request that all nodes pause.
    pub(super) fn on_wave(
        &mut self,
        fx: &mut Effects,
        links: &Links,
        from: NodeId,
        pause: Pause,
        wave: u64,
    ) {
        let state = self.state(pause);
        // An equal number is the same wave arriving by another path, and is ignored.
        if wave > state.wave() {
            self.start_wave(fx, links, pause, wave, Some(from));
        } else if wave < state.wave() && !state.is_active(fx.now) {
            // The peer's wave number is behind: it restarted, or two networks merged. Its waves
            // would be ignored, so send it the current number. Skip this during a pause, because on
            // a long path the reply would arrive outdated and trigger another reply.
            state.send(fx, from);
        }
    }

    /// Notes that `from` has forwarded a wave. If senders are waiting for that neighbour, the next
    /// wave of the same kind is not sent to it; see [`BackPressureState::skip_once`].
    pub(super) fn on_wave_forwarded(
        &mut self,
        limits: &Limits,
        store: &mut Store,
        links: &Links,
        from: NodeId,
        pause: Pause,
    ) {
        let backlog = backlog(store, links);
        // Only the oldest message is examined, because a scan for each wave would be too slow.
        if self.is_lagging(limits, store, backlog)
            && let Some(oldest) = store.at(Slot(backlog.first))
            && links.to(from).is_some_and(|record| oldest.awaits_ack_from(record.link.id))
        {
            self.state(pause).skip_once(from);
        }
    }

    /// Evicts the oldest messages until the store is within its limits, and pauses this node if one
    /// of them was still in flight.
    pub(super) fn evict(&mut self, fx: &mut Effects, store: &mut Store, links: &mut Links) {
        let mut neighbours = Neighbours { links, evicted_in_flight: 0 };
        store.evict(fx.now, &fx.config.limits, &mut fx.counters, &mut neighbours);
        let Neighbours { evicted_in_flight, .. } = neighbours;

        // A neighbour could not keep up, and may now miss these messages permanently.
        fx.counters.limit_in_flight_evicted += evicted_in_flight;
        if evicted_in_flight > 0 && self.slow_peers == SlowPeers::Wait {
            self.pause(fx.now, Pause::Brief, None);
        }
    }

    /// Pauses this node and forwards `wave` to all live neighbours except `from`.
    fn start_wave(
        &mut self,
        fx: &mut Effects,
        links: &Links,
        pause: Pause,
        wave: u64,
        from: Option<NodeId>,
    ) {
        self.pause(fx.now, pause, from);
        self.state(pause).forward(fx, links, wave, from);
    }

    /// Starts or extends a pause. If that closes the window, the next one is smaller.
    fn pause(&mut self, now: Monotonic, pause: Pause, source: Option<NodeId>) {
        // One pause halves the window once, however many waves extend it.
        if pause != Pause::Large && !self.holds_all(now) {
            self.window.halve();
        }
        self.state(pause).activate(now, source);
    }
}

/// The links during an eviction.
struct Neighbours<'a> {
    links: &'a mut Links,
    evicted_in_flight: u64,
}

impl Peers for Neighbours<'_> {
    fn may_lack(&self, record: &Record) -> bool {
        self.links.may_lack(record)
    }

    fn on_left_queue(&mut self, record: &Record, stays: bool) {
        let mut too_early = false;
        for copies in record.copies.iter().filter(|copies| copies.is_in_flight()) {
            // An evicted message cannot be probed for or retransmitted, so stop waiting for it.
            let link = self.links.on_acked(copies.link, 1, record.in_flight_bytes());
            too_early |= link.is_some_and(|link| link.is_retained_for());
        }
        self.evicted_in_flight += u64::from(too_early && !stays);
    }
}

/// Returns the stored messages from the oldest one that a live neighbour has not acknowledged.
fn backlog(store: &mut Store, links: &Links) -> Mark {
    let is_retained_for = |id| links.get(id).is_some_and(LinkRecord::is_retained_for);
    store.in_flight(|record| {
        record.copies.iter().any(|copies| copies.is_in_flight() && is_retained_for(copies.link))
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::send_window::{IDLE_TIMEOUT, INITIAL_WINDOW};
    use super::*;
    use crate::Config;
    use crate::datagram::frame::Frame;
    use crate::ids::link::{Link, LinkChange, LinkState};
    use crate::testing::network::TestNetwork;

    const NODES: u32 = 8;
    const SECOND: Duration = Duration::from_secs(1);

    /// Eight nodes in a ring with chords, which lose `lost_in_four` of every four rumor datagrams.
    fn lossy(seed: u32, lost_in_four: u32, change: impl Fn(&mut Config)) -> TestNetwork {
        let ring = (1..=NODES).map(|node| (node, node % NODES + 1));
        let links: Vec<(u32, u32)> = ring.chain((1..=4).map(|node| (node, node + 4))).collect();
        let mut network = TestNetwork::with(NODES, &links, change);
        network.run(SECOND);
        // The prime only spreads the seeds apart.
        let mut rumors = seed * 7_919;
        network.filter = Box::new(move |_, _, frames| {
            let is_rumor = frames.iter().any(|frame| matches!(frame, Frame::Rumor(_)));
            rumors += u32::from(is_rumor);
            // Knuth's multiplicative hash; its top two bits are a pseudo-random number below 4.
            !is_rumor || rumors.wrapping_mul(2_654_435_761) >> 30 >= lost_in_four
        });
        network
    }

    /// Sends `each` messages from every node, as fast as the windows allow.
    fn send_all_at_once(network: &mut TestNetwork, each: usize, text: &str) {
        let mut left = [each; NODES as usize];
        for _ in 0..60_000 {
            let now = network.now();
            for (node, left) in (1..).zip(&mut left) {
                while *left > 0 && network.node(node).send_window(now) > 0 {
                    network.send(node, text);
                    *left -= 1;
                }
            }
            if left.iter().all(|left| *left == 0) {
                network.run(SECOND * 5);
                return;
            }
            network.run(Duration::from_millis(1));
        }
        panic!("{left:?} messages wait for the send window");
    }

    /// Eight nodes each send 300 messages of 5 KB under loss, but retain only 1 or 2 MiB. Every
    /// node gets every message, and none is evicted *early*, that is, while still in flight.
    #[test]
    #[ignore = "slow"]
    fn burst_survives_loss_and_small_retention() {
        for (seed, lost_in_four, bytes_max) in
            [(0, 1, 2 << 20), (0, 2, 2 << 20), (1, 2, 2 << 20), (0, 2, 1 << 20), (3, 2, 1 << 20)]
        {
            let mut network = lossy(seed, lost_in_four, |config| {
                config.limits_mut().retained_bytes_max = bytes_max;
            });
            let began = network.now;
            send_all_at_once(&mut network, 300, &"x".repeat(5_000));
            let missing: u64 = (1..=NODES)
                .map(|node| network.node(node).broadcast.recovery.repair.missing())
                .sum();
            let early = network.count(|c| c.limit_in_flight_evicted);
            println!("{lost_in_four} in 4 lost: {:?}, {early} early", network.now.since(began));
            assert_eq!((network.count(|c| c.delivered), missing, early), (8 * 8 * 300, 0, 0));
            assert!(network.count(|c| c.limit_bytes_evicted) > 0, "the load exceeds retention");
        }
    }

    /// The nodes retain only 50 messages, so their windows must be small enough that all 800 reach
    /// every node before they are evicted.
    #[test]
    #[ignore = "slow"]
    fn window_scales_with_retention() {
        for lost_in_four in [1, 2] {
            let mut network =
                lossy(0, lost_in_four, |config| config.limits_mut().messages_max = 50);
            send_all_at_once(&mut network, 100, "banana");
            let counts =
                (network.count(|c| c.delivered), network.count(|c| c.limit_in_flight_evicted));
            assert_eq!(counts, (8 * 8 * 100, 0));
        }
    }

    /// A ring of eight nodes, with a ninth attached to the eighth.
    fn ring_with_leaf(change: impl Fn(&mut Config)) -> TestNetwork {
        let ring = (1..=NODES).map(|node| (node, node % NODES + 1));
        let links: Vec<(u32, u32)> = ring.chain([(8, 9)]).collect();
        let mut network = TestNetwork::with(9, &links, change);
        network.run(SECOND);
        network
    }

    /// The link to node 9 loses most copies. Node 4, which is not its neighbour, slows down enough
    /// that no message is evicted before node 9 has it.
    #[test]
    #[ignore = "slow"]
    fn distant_slow_link_throttles_sender() {
        let mut network = ring_with_leaf(|config| config.limits_mut().messages_max = 400);
        // Nine in ten of the messages get lost on the last link.
        let mut rumors = 0u32;
        network.filter = Box::new(move |_, to, frames| {
            let is_rumor = frames.iter().any(|frame| matches!(frame, Frame::Rumor(_)));
            rumors += u32::from(is_rumor && to == 9);
            !is_rumor || to != 9 || rumors.is_multiple_of(10)
        });
        for _ in 0..20_000 {
            let now = network.now();
            let [all, have] = [4, 9].map(|node| network.node(node).status().counters.delivered);
            assert!(all <= have + 400, "what 9 lacks is retained");
            if network.node(4).send_window(now) > 0 {
                network.send(4, "banana");
            }
            network.run(Duration::from_millis(1));
        }
        network.run(SECOND * 10);
        let accepted = network.count(|c| c.accepted);
        assert!(accepted > 1_000, "{accepted} in 20 s");
        let early = network.count(|c| c.limit_in_flight_evicted);
        assert_eq!((network.count(|c| c.delivered), early), (9 * accepted, 0));
    }

    /// Node 9 crashes. Node 4 has to pause until node 9 is suspected, and then sends at full rate.
    #[test]
    fn silent_neighbour_blocks_until_suspected() {
        let mut network = ring_with_leaf(|config| config.limits_mut().messages_max = 64);
        network.kill(9);
        let mut sent = Vec::new();
        for millis in 0..10_000 {
            let now = network.now();
            if network.node(4).send_window(now) > 0 {
                network.send(4, "banana");
                sent.push(millis);
            }
            network.run(Duration::from_millis(1));
        }
        let pause = sent.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap();
        assert!((1_000..4_000).contains(&pause), "{pause} ms without a window");
        assert!(sent.iter().filter(|millis| **millis > 5_000).count() > 500, "full rate resumes");
    }

    /// One message never reaches node 2. Later messages are still accepted at a high rate.
    #[test]
    #[ignore = "slow"]
    fn undeliverable_message_does_not_block() {
        let mut network = TestNetwork::ring(3);
        network.run(SECOND);
        network.filter = Box::new(|_, to, frames| to != 2 || !frames.iter().any(is_bad));
        network.send(1, "bad");
        // In a datagram of its own.
        network.run(Duration::from_millis(1));
        let mut sent = 0;
        for _ in 0..1_000 {
            let now = network.now();
            while network.node(1).send_window(now) > 0 {
                network.send(1, "banana");
                sent += 1;
            }
            network.run(Duration::from_millis(1));
        }
        assert!(sent > 10_000, "{sent} in a second");
    }

    /// Several messages never reach node 2. The sender goes on until the backlog is a quarter of
    /// the retention limit, and then reports that it waits for node 2.
    #[test]
    #[ignore = "slow"]
    fn backlog_blocks_only_near_retention() {
        let mut network = TestNetwork::ring(3);
        network.run(SECOND);
        network.filter = Box::new(|_, to, frames| to != 2 || !frames.iter().any(is_bad));
        // Send more than the few stragglers that the window ignores.
        for _ in 0..INITIAL_WINDOW / 2 {
            let now = network.now();
            assert!(network.node(1).send_window(now) > 0);
            network.send(1, "bad");
            network.run(Duration::from_millis(1));
        }
        let mut sent = 0;
        for _ in 0..5_000 {
            let now = network.now();
            while network.node(1).send_window(now) > 0 {
                network.send(1, "banana");
                sent += 1;
            }
            network.run(Duration::from_millis(1));
        }
        let quarter = Limits::default().messages_max / 4;
        assert!((quarter - INITIAL_WINDOW..=quarter).contains(&sent), "{sent} in five seconds");
        let waiting_for = network.node(1).transport_status().waiting_for;
        assert_eq!(waiting_for, [crate::testing::network::addr(2)]);
    }

    fn is_bad(frame: &Frame<'_>) -> bool {
        matches!(frame, Frame::Rumor(rumor) if rumor.payload == b"bad")
    }

    /// Each message alone exceeds the bytes of the initial window. The window is open again by the
    /// time of the next one.
    #[test]
    fn window_reopens_after_large_message() {
        let mut network = TestNetwork::with(2, &[(1, 2)], |config| {
            config.limits_mut().retained_bytes_max = 1 << 20
        });
        network.run(SECOND);
        for _ in 0..10 {
            let now = network.now();
            assert!(network.node(1).send_window(now) > 0);
            network.send(1, &"x".repeat(40_000));
            network.run(Duration::from_millis(100));
        }
    }

    /// The messages that a suspected neighbour lacks stay in the backlog, unless another node has
    /// heard from that neighbour.
    #[test]
    fn suspect_is_awaited_unless_vouched_for() {
        let mut network =
            TestNetwork::with(2, &[(1, 2)], |config| config.limits_mut().messages_max = 64);
        network.run(SECOND);
        network.filter = Box::new(|_, _, _| false);
        for _ in 0..40 {
            network.send(1, "banana");
        }
        let now = network.now();
        assert_eq!(network.node(1).send_window(now), 0, "more than a quarter");
        let crate::Node { broadcast, fx, .. } = network.node(1);
        let mark = backlog(&mut broadcast.store, &broadcast.links);
        let link = broadcast.links.to(NodeId(2)).unwrap().link;
        let mut backlog_in_state = |state, is_vouched_for| {
            broadcast.on_link_change(fx, LinkChange::Up(Link { state, ..link }));
            if is_vouched_for {
                broadcast.links.on_vouch(link.node);
            }
            backlog(&mut broadcast.store, &broadcast.links)
        };
        // A neighbour is vouched for if another node has just heard from it.
        let (vouched_for, not_vouched_for) = (true, false);
        assert_eq!(backlog_in_state(LinkState::Suspected, not_vouched_for), mark);
        assert_ne!(backlog_in_state(LinkState::Suspected, vouched_for), mark);
        assert_eq!(backlog_in_state(LinkState::Alive, vouched_for), mark);
    }

    /// Node 2 has many relayed messages in flight, but only its own messages use up its window.
    #[test]
    fn relayed_traffic_leaves_window_open() {
        let mut network = TestNetwork::ring(4);
        network.run(SECOND);
        network.filter = Box::new(|_, _, frames| {
            // Nothing is acknowledged for a while.
            !frames.iter().any(|frame| matches!(frame, Frame::Rumor(rumor) if rumor.hops > 1))
        });
        for node in [1, 3] {
            for _ in 0..20 {
                network.send(node, "banana");
            }
        }
        network.run(Duration::from_millis(1));
        let now = network.now();
        assert!(network.node(2).in_flight() > INITIAL_WINDOW as u64);
        assert_eq!(network.node(2).send_window(now), INITIAL_WINDOW);
        for left in (0..INITIAL_WINDOW).rev() {
            network.send(2, "apple");
            assert_eq!(network.node(2).send_window(now), left);
        }
    }

    /// Node 1 retains 32 messages and sends 34 at once, so two are evicted while still in flight.
    #[test]
    fn early_eviction_closes_window() {
        let ring = [(1, 2), (2, 3), (3, 1)];
        let mut network =
            TestNetwork::with(3, &ring, |config| config.limits_mut().messages_max = 32);
        network.run(SECOND);
        assert_eq!(network.node(1).send_window_max(), 2);
        // Send without checking the window.
        for _ in 0..34 {
            network.send(1, "banana");
        }
        let now = network.now();
        assert_eq!(network.node(1).status().counters.limit_in_flight_evicted, 2);
        assert_eq!(network.node(1).send_window(now), 0);

        // The window stays closed during the pause, although everything is acknowledged.
        network.run(BACK_PRESSURE_FOR / 2);
        let now = network.now();
        assert_eq!((network.node(1).in_flight(), network.node(1).send_window(now)), (0, 0));

        // The pause ends.
        network.run(BACK_PRESSURE_FOR);
        let now = network.now();
        assert_eq!(network.node(1).send_window(now), 1, "the window is halved");
        network.send(1, "banana");
        assert_eq!(network.node(1).send_window(now), 0);
        network.run(BACK_PRESSURE_FOR);
        let now = network.now();
        assert_eq!(network.node(1).send_window(now), 2, "the ack doubles it");
    }

    #[test]
    fn window_doubles_and_resets_when_idle() {
        let mut network = TestNetwork::ring(3);
        network.run(SECOND);
        let mut windows = Vec::new();
        for _ in 0..8 {
            let now = network.now();
            windows.push(network.node(1).send_window(now));
            while network.node(1).send_window(now) > 0 {
                network.send(1, "banana");
            }
            network.run(Duration::from_millis(10));
        }
        assert_eq!(windows, [8, 16, 32, 64, 128, 256, 256, 256]);
        network.run(IDLE_TIMEOUT);
        let now = network.now();
        assert_eq!(network.node(1).send_window(now), 8);
        // An unused window does not grow, because it proves nothing about the network.
        network.run(IDLE_TIMEOUT / 2);
        let now = network.now();
        assert_eq!(network.node(1).send_window(now), 8);
    }

    /// Node 2 is never heard from, so its link stays joining. Messages are in flight on that link
    /// until it is dropped. The first message does not use up the window, because the first poll,
    /// which follows it, starts a new window.
    #[test]
    fn joining_neighbour_counts_as_in_flight() {
        let mut network = TestNetwork::with(2, &[(1, 2)], |_| {});
        network.kill(2);
        network.send(1, "banana");
        let now = network.now();
        assert_eq!(
            (network.node(1).in_flight(), network.node(1).send_window(now)),
            (1, INITIAL_WINDOW)
        );
        network.send(1, "apple");
        assert_eq!(
            (network.node(1).in_flight(), network.node(1).send_window(now)),
            (2, INITIAL_WINDOW - 1)
        );
        network.run(SECOND * 31);
        assert_eq!(network.node(1).in_flight(), 0, "the link was dropped");
    }

    #[test]
    fn new_link_starts_with_empty_flight() {
        let mut network = TestNetwork::ring(3);
        network.run(SECOND);
        // Node 2 is away for long enough to lose its links, with a message in flight to it.
        let away = network.nodes[1].take();
        network.send(1, "apple");
        network.run(SECOND * 8);

        // It returns, but the copies that node 1 sends it are lost.
        network.nodes[1] = away;
        network.filter = Box::new(|from, to, frames| {
            let is_rumor = frames.iter().any(|frame| matches!(frame, Frame::Rumor(_)));
            from != 1 || to != 2 || !is_rumor
        });
        for step in 0..2_000 {
            if step % 4 == 0 {
                network.send(1, "pear");
            }
            network.run(Duration::from_millis(1));
            for node in 1..=3 {
                assert_eq!(network.node(node).audit_in_flight(), Ok(()), "node {node}");
            }
        }
        assert_eq!(network.stored_count(2), 501);
    }
}
