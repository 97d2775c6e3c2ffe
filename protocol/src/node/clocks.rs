//! Compares clocks with the neighbours.
//!
//! The *stamp clock* is the hybrid logical clock that orders messages, and its *lead* is how far it
//! is ahead of the wall clock.
//!
//! The exchange passes on the stamp clock, because a node that joins after all messages have been
//! evicted could not learn it otherwise. It also measures each neighbour's wall clock as NTP does,
//! to report a clock that is wrong. Nodes of a cluster always take part. Other nodes usually share
//! one host's clock, so they begin only when their stamps run ahead of it or a peer asks.
//!
//! A node with one neighbour cannot tell whose clock is wrong, so it reports its own. If it was given
//! several neighbours and can compare with only one, it only logs the difference.
//!
//! A node learns the stamp clock within two round trips of its first link. Until then, it has only
//! its wall clock and what it has saved, which a restored backup or a lost commit interval sets
//! back. If that is behind the stamps, what it sends is ordered before earlier messages, and
//! retention takes it for old. While stamps lead, the later of two writes wins to within 0.1 s plus
//! 0.1 % of the time since their nodes last heard each other.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Node;
use crate::broadcast::Broadcast;
use crate::broadcast::stamp_clock::advance_in;
use crate::datagram::codec;
use crate::datagram::extension::{ClockReading, Extension};
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::link::{Link, LinkId, LinkState};
use crate::ids::{NodeId, PeerAddr};
use crate::report::delivery::Stamp;
use crate::time::{Monotonic, Now, Wall};

/// Clocks that differ by more than this are reported.
pub const CLOCK_TOLERANCE: Duration = Duration::from_secs(1);
/// The interval between clock requests to a neighbour, and before a retry if it does not reply.
const INTERVAL: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The saved wall time and lead are rounded down to these steps, so that they rarely change.
const SAVED_WALL_STEP_NS: u64 = 60_000_000_000;
const SAVED_LEAD_STEP_NS: u64 = 100_000_000;
/// The maximum downtime that is added to a saved clock. It is capped because it is measured with
/// the wall clock, which may be wrong.
const DOWNTIME_MAX: Duration = Duration::from_secs(600);

/// The state of the exchange with each live neighbour.
#[derive(Debug, Default)]
pub(super) struct Clocks {
    peers: BTreeMap<NodeId, PeerClock>,
    /// When a peer last moved the stamp clock far ahead. Requests sent before then carried the old
    /// time, so they are repeated.
    jumped_at: Monotonic,
}

#[derive(Debug, Default)]
struct PeerClock {
    /// The link to which this state belongs. A new link starts afresh.
    link: LinkId,
    /// When to send the next clock request.
    due: Monotonic,
    sample: Option<Sample>,
}

/// A peer's wall clock, which it read between two instants of this node's monotonic clock.
#[derive(Clone, Copy, Debug)]
struct Sample {
    wall: Wall,
    asked_at: Monotonic,
    replied_at: Monotonic,
}

impl Sample {
    /// Returns how far this node's wall clock is ahead of the peer's, in nanoseconds; negative if
    /// it is behind. Of the offsets that the round trip allows, this is the one nearest to zero, so
    /// that delay never looks like a wrong clock.
    fn offset(self, now: Now) -> i128 {
        // The peer's wall clock now, supposing that the peer read it at `at`.
        let peer = |at| i128::from(self.wall.0) + now.monotonic.since(at).as_nanos() as i128;
        let own = i128::from(now.wall.0);
        own - own.clamp(peer(self.replied_at), peer(self.asked_at))
    }
}

impl Node {
    /// Returns the highest stamp of the stored messages.
    #[doc(hidden)]
    #[must_use]
    pub fn highest_stamp(&self) -> Option<Stamp> {
        let records = self.broadcast.store.retention_from(0).map(|(_, record)| record);
        let shown = records.filter(|record| !record.first_copy().is_reserved());
        shown.map(|record| Stamp { time: record.first_copy().stamp(), id: record.id }).max()
    }

    /// Encodes the stamp clock for [`Node::restore_clock`]. The result is empty unless stamps are
    /// ahead of the wall clock, and then changes about once a minute.
    #[must_use]
    pub fn save_clock(&self) -> Vec<u8> {
        let Some(lead) = self.broadcast.stamps.lead(self.fx.now()) else { return Vec::new() };
        let wall = self.fx.wall.0;
        let lead = u64::try_from(lead.as_nanos()).unwrap_or(u64::MAX);
        codec::encode(&(wall - wall % SAVED_WALL_STEP_NS, lead - lead % SAVED_LEAD_STEP_NS))
    }

    /// Continues the stamp clock of an earlier start, advanced by up to ten minutes of downtime.
    /// Invalid bytes are ignored, because the neighbours supply the clock too.
    pub fn restore_clock(&mut self, now: Now, bytes: &[u8]) {
        self.fx.set_time(now);
        if let Ok(((wall, lead), _)) = codec::decode_prefix::<(Wall, u64)>(bytes) {
            let downtime = advance_in(now.wall.since(wall).min(DOWNTIME_MAX));
            let time = wall.0.saturating_add(lead).saturating_add(downtime);
            self.broadcast.stamps.advance_to(now.monotonic, time);
        }
    }

    /// Sends a clock request to each neighbour that is new or due, and updates the notices and
    /// gauges.
    pub(super) fn compare_clocks(&mut self) {
        let lead = self.broadcast.stamps.lead(self.fx.now());
        // Nodes that were launched together usually share a clock, so they do not count.
        let is_in_cluster = self.membership.cluster.is_some() && self.fx.config.launch.is_none();
        if self.clocks.is_none() && lead.is_none() && !is_in_cluster {
            return;
        }

        let Self { broadcast, clocks, .. } = self;
        let clocks = clocks.get_or_insert_default();
        clocks.peers.retain(|_, peer| broadcast.links.get(peer.link).is_some());
        for link in broadcast.links.alive().collect::<Vec<_>>() {
            self.compare_clock_on(link);
        }

        let Self { fx, broadcast, clocks: Some(clocks), report_once, .. } = self else { return };
        if let Some(lead) = lead.filter(|lead| *lead > CLOCK_TOLERANCE) {
            report_once.on_stamps_ahead(lead);
        }

        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let voters = broadcast.links.iter().map(|record| record.link.node);
        let offset = clocks.offset_from_majority(fx.now(), voters, self.membership.links_min());
        fx.counters.clock_ahead_us = micros(magnitude(offset.max(0)));
        fx.counters.clock_behind_us = micros(magnitude(offset.min(0)));
        fx.counters.stamp_lead_us = micros(lead.unwrap_or_default());
    }

    /// Sends a clock request to a neighbour whose link has just come up. Once the exchange has begun,
    /// this scans no other link, so a hub's links come up in linear time.
    pub(super) fn compare_clock_with(&mut self, node: NodeId) {
        let Some(clocks) = &mut self.clocks else { return self.compare_clocks() };
        if let Some(peer) = clocks.peers.get_mut(&node).filter(|peer| peer.sample.is_none()) {
            peer.due = self.fx.now;
        }
        let link = self.broadcast.links.to(node).map(|record| record.link);
        if let Some(link) = link.filter(|link| link.state == LinkState::Alive) {
            self.compare_clock_on(link);
        }
    }

    /// Reports a live neighbour's wrong clock, and sends it a clock request if it is new or due.
    fn compare_clock_on(&mut self, link: Link) {
        let Self { fx, broadcast, clocks: Some(clocks), report_once, .. } = self else { return };
        let peer = clocks.peers.entry(link.node).or_default();
        if peer.link != link.id {
            *peer = PeerClock { link: link.id, ..PeerClock::default() };
        }

        let Some(addr) = fx.sessions.addr_of(link.node) else { return };
        let offset = peer.sample.map_or(0, |sample| sample.offset(fx.now()));
        if magnitude(offset) > CLOCK_TOLERANCE {
            report_once.on_clock_offset(addr, offset > 0, magnitude(offset));
        }

        if peer.due > fx.now {
            return;
        }
        let rtt = fx.sessions.likely_rtt(link.node).smoothed().unwrap_or_default();
        peer.due = fx.now + RETRY_INTERVAL + rtt;
        send_reading(fx, broadcast, PeerAddr { node: link.node, addr }, None);
    }

    /// Handles a peer's request or reply: adopts its stamp clock if that is ahead, and answers the
    /// request or records the reply's wall time.
    pub(super) fn on_clock(&mut self, from: PeerAddr, reading: ClockReading) {
        let Self { fx, broadcast, clocks, .. } = self;
        let clocks = clocks.get_or_insert_default();

        let stamps = &mut broadcast.stamps;
        let before = stamps.lead(fx.now()).unwrap_or_default();
        stamps.advance_to(fx.now, reading.stamp);
        if stamps.lead(fx.now()).is_some_and(|lead| lead > before + CLOCK_TOLERANCE) {
            clocks.jumped_at = fx.now;
            clocks.peers.values_mut().for_each(|peer| peer.due = fx.now);
        }

        let peer_count = clocks.peers.len();
        if !reading.is_reply {
            send_reading(fx, broadcast, from, Some(reading.asked_at));
        } else if let Some(peer) = clocks.peers.get_mut(&from.node)
            && reading.asked_at <= fx.now
        {
            let ClockReading { wall, asked_at, .. } = reading;
            let previous = peer.sample.replace(Sample { wall, asked_at, replied_at: fx.now });
            let previous = previous.filter(|sample| sample.asked_at >= clocks.jumped_at);
            let answers_retry = previous.is_some_and(|sample| sample.replied_at > asked_at);
            if asked_at >= clocks.jumped_at && !answers_retry {
                // After a start or a jump, stagger the next requests over the interval, so that later
                // ones do not coincide. Link ids are mostly consecutive.
                let rank = 1 + peer.link.0 as usize % peer_count;
                let fraction =
                    if previous.is_none() { rank as f64 / peer_count as f64 } else { 1.0 };
                peer.due = fx.now + INTERVAL.mul_f64(fraction);
            }
        }

        // Propagate a jump of the stamp clock at once. Anything else can wait for the next
        // heartbeat.
        if clocks.jumped_at == fx.now {
            self.compare_clocks();
        }
    }
}

impl Clocks {
    /// Returns the offset that more than half of the neighbours confirm, so that a node with one
    /// wrong neighbour among right ones is not blamed. Those that have yet to reply count as 0.
    /// Fewer than `quorum` voters decide nothing: while links change, the wrong one may be alone.
    fn offset_from_majority(
        &self,
        now: Now,
        voters: impl Iterator<Item = NodeId>,
        quorum: usize,
    ) -> i128 {
        let offset = |node| Some(self.peers.get(&node)?.sample?.offset(now));
        let mut offsets: Vec<i128> = voters.map(|node| offset(node).unwrap_or(0)).collect();
        if offsets.len() < quorum.max(1) {
            return 0;
        }
        offsets.sort_unstable();
        let last = offsets.len() - 1;
        // The median. With an even count, the value between the middle two that is nearest to zero.
        0.clamp(offsets[last / 2], offsets[last.div_ceil(2)])
    }
}

/// Sends a request if `asked_at` is `None`, and otherwise the reply to the request of that time.
fn send_reading(
    fx: &mut Effects,
    broadcast: &Broadcast,
    to: PeerAddr,
    asked_at: Option<Monotonic>,
) {
    let is_reply = asked_at.is_some();
    let asked_at = asked_at.unwrap_or(fx.now);
    let stamp = broadcast.stamps.extrapolate(fx.now);
    let reading = Extension::Clock(ClockReading { is_reply, asked_at, wall: fx.wall, stamp });
    if broadcast.links.to(to.node).is_some() {
        // Without an explicit address, it can share a datagram with a heartbeat or an echo.
        let (kind, body) = reading.encode();
        fx.send(to.node, &Frame::Extension { kind, body: &body });
    } else {
        fx.send_extension(to, &reading);
    }
}

fn magnitude(nanos: i128) -> Duration {
    Duration::from_nanos(u64::try_from(nanos.unsigned_abs()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::network::{TestNetwork, addr};

    /// Node 2's clock is a day ahead. Node 1 is blamed only if it was given no other neighbour,
    /// and not while node 3 has yet to answer, has dropped the link or has left.
    #[test]
    fn one_wrong_neighbour_of_two_is_never_a_majority() {
        let both = [(1, 2), (1, 3)];
        for (links, from_third, is_blamed) in [
            (&both[..1], None, true),
            (&both, None, false),
            (&both, Some(Frame::Unlink), false),
            (&both, Some(Frame::Leave), false),
        ] {
            let mut network = TestNetwork::with_links(3, links);
            network.kill(3);
            network.run(Duration::from_millis(100));
            if let Some(frame) = from_third {
                network.feed(1, 3, &[frame]);
                assert_eq!(network.node(1).broadcast.links.len(), 1);
            }
            let now = network.now();
            let (asked_at, wall) = (now.monotonic, Wall(now.wall.0 + 86_400_000_000_000));
            let node = network.node(1);
            node.fx.set_time(now);
            for is_reply in [false, true] {
                node.on_clock(addr(2), ClockReading { is_reply, asked_at, wall, stamp: wall.0 });
            }
            assert_eq!(node.fx.counters.clock_behind_us > 0, is_blamed);
        }
    }

    #[test]
    fn first_reply_is_no_majority() {
        let now = Now::default();
        let (asked_at, replied_at) = (now.monotonic, now.monotonic);
        let sample = Some(Sample { wall: Wall(5_000), asked_at, replied_at });
        // The sample says that this node is 5,000 ns behind. Only node 1 has replied so far.
        let peers = [(1, sample), (2, None), (3, None)]
            .map(|(node, sample)| (NodeId(node), PeerClock { sample, ..PeerClock::default() }));
        let mut clocks = Clocks { peers: peers.into(), ..Clocks::default() };
        assert_eq!(clocks.offset_from_majority(now, (1..=3).map(NodeId), 2), 0);
        // Node 1 is a majority if it is the only neighbour. So are two replies out of three.
        assert_eq!(clocks.offset_from_majority(now, [NodeId(1)].into_iter(), 1), -5_000);
        clocks.peers.get_mut(&NodeId(2)).unwrap().sample = sample;
        assert_eq!(clocks.offset_from_majority(now, (1..=3).map(NodeId), 2), -5_000);
    }
}
