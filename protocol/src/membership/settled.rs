//! The membership state of a network that has long been idle, computed instead of simulated.

use std::ops::Range;
use std::time::Duration;

use rand::{Rng, RngExt};

use super::Membership;
use super::overlay::ordered_for_healing;
use super::partition::PartitionDetection;
use super::peer_list::PeerList;
use super::peers::{HEARTBEATS_PER_SAMPLE, PeerStatus};
use crate::config::Timing;
use crate::effects::Effects;
use crate::ids::{NodeId, Origin, PeerAddr};
use crate::time::timers::{Due, Trickle, TricklePhase, between};

/// The version of a neighbour list that has never changed.
const LIST_VERSION: u32 = 1;

/// What a node and its neighbours know about that node in a settled network.
#[derive(Debug)]
pub struct Profile {
    neighbours: PeerList,
    heartbeats: TricklePhase,
    /// The root of its component, and the last beat of it that has arrived. The beat must decrease
    /// with each hop from the root. With `None`, the node has yet to find its root.
    pub root: Option<(NodeId, u32)>,
}

impl Profile {
    /// Returns the profile of a node with these neighbours, each given with its degree.
    pub fn new(
        neighbours: impl Iterator<Item = (usize, PeerAddr)>,
        timing: &Timing,
        rng: &mut impl Rng,
    ) -> Self {
        Self {
            neighbours: ordered_for_healing(neighbours).iter().map(|(_, peer)| *peer).collect(),
            heartbeats: TricklePhase::draw(timing.summary_interval_max, rng),
            root: None,
        }
    }

    /// The memory that sharing the neighbour list touches, so that a driver can prefetch it.
    #[must_use]
    pub fn shared_memory(&self) -> Range<*const u8> {
        let list: *const u8 = match &self.neighbours {
            PeerList::V4(peers) => peers.as_ptr().cast(),
            PeerList::Mixed(peers) => peers.as_ptr().cast(),
        };
        // The reference counts precede the list.
        list.wrapping_sub(2 * size_of::<usize>())..list
    }
}

impl Membership {
    /// Marks all peers as alive and their links as confirmed, as if the first heartbeats had
    /// already been exchanged.
    pub(crate) fn skip_greetings(&mut self, fx: &mut Effects) {
        self.trickle.fire(fx.now, fx.config.timing.summary_interval_max, &mut fx.rng);
        for peer in self.peers.iter_mut() {
            peer.status = PeerStatus::Alive;
            peer.incarnation = fx.config.start.incarnation;
            peer.last_heard = Some(fx.now);
            peer.unconfirmed_since = None;
        }
        self.peers.nodes().into_iter().for_each(|node| self.report_link(node));
    }

    /// See [`Node::settle`](crate::Node::settle).
    pub(crate) fn settle<'a>(
        &mut self,
        fx: &mut Effects,
        profile_of: impl Fn(NodeId) -> &'a Profile,
        latency: impl Fn(NodeId, NodeId) -> (Duration, Duration),
    ) {
        self.skip_greetings(fx);

        let me = fx.config.node;
        let timing = &fx.config.timing;
        let own = profile_of(me);
        self.overlay.set_list(own.neighbours.clone(), LIST_VERSION);
        self.trickle = Trickle::in_phase(fx.now, timing.summary_interval_max, &own.heartbeats);
        if let Some((node, beat)) = own.root {
            self.partition = PartitionDetection::stable(Origin { node, ..fx.me() }, beat, fx.now);
        }

        self.due = Due::default();
        self.due.at(self.trickle.next().min(self.sample.shuffle_at));

        let since_sample = fx.rng.random_range(0..=HEARTBEATS_PER_SAMPLE);
        let sample_age =
            own.heartbeats.since_last + timing.summary_interval_max * since_sample.into();
        for peer in self.peers.iter_mut() {
            let node = peer.addr.node;
            let theirs = profile_of(node);

            let [inbound, outbound] = [latency(node, me), latency(me, node)]
                .map(|(low, high)| between(&mut fx.rng, low, high));
            // A long RTT is measured periodically, so the peer may have last sent an echo.
            let is_long = inbound + outbound > timing.probe_interval;
            let echo_age = sample_age.checked_sub(outbound).filter(|_| is_long);
            let age = theirs.heartbeats.since_last.min(echo_age.unwrap_or(Duration::MAX));
            peer.rtt_schedule.heartbeats_since_sample = since_sample;

            // This is in the future if that datagram would still be on its way.
            let heard = fx.now + inbound - age;
            peer.silent_since = heard;
            peer.last_heard = Some(heard);

            peer.neighbours = theirs.neighbours.clone();
            peer.neighbours_version = LIST_VERSION;
            peer.seen_version = LIST_VERSION;

            fx.sessions.settle(node, heard, inbound + outbound);
            self.due.at(fx.now.max(heard + timing.suspect_after));
        }
    }
}
