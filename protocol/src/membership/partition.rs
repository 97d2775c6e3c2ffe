//! Detects that the overlay has split into components, and merges them.
//!
//! When many nodes die at once, the survivors at the ends of each fragment link to random nodes.
//! They may happen to close a small ring of their own. All of them then have enough neighbours and
//! stop looking, yet no flood gets in or out. (In simulations of small rings, this follows about
//! one mass crash in a hundred.)
//!
//! Each component is therefore identified by its *root*: the member that comes first in an order on
//! which all nodes agree. The root increments a counter, its *beat*, which travels with the
//! heartbeats. Root and beat together are the *component id*. A node that has not seen the beat
//! advance for a while considers the root lost. When two nodes that are not neighbours shuffle,
//! they compare roots. If both roots are stable and keep differing, the overlay has split, and the
//! node whose root comes later in the order requests a link. "Earlier" and "later" roots below
//! refer to this order; see [`precedes`].
//!
//! The root is elected as in the spanning tree protocol (Perlman 1985), without building the tree.
//! Detection is deliberately slow: roots differ for a while in a network that is starting or
//! healing, and a false positive would add a link to a topology such as a ring.

use std::cmp::Reverse;
use std::time::Duration;

use super::Membership;
use super::peers::Peer;
use crate::datagram::frame::{Component, Frame};
use crate::effects::Effects;
use crate::ids::set::mix;
use crate::ids::{NodeId, Origin, PeerAddr};
use crate::time::Monotonic;

/// A root is lost if its beat has not advanced for this long. That is eight heartbeats, which
/// allows for 40 % loss on each of the many links from the root.
const ROOT_TIMEOUT: Duration = Duration::from_secs(10);
/// A root is compared only after it has been unchanged for this long.
const STABLE_AFTER: Duration = Duration::from_secs(10);
/// Two roots that still differ after this long belong to different components.
const SPLIT_AFTER: Duration = Duration::from_secs(5);
/// The maximum number of lost roots remembered. When the root of a large network dies, several
/// nodes succeed it in turn while its last beats are still spreading. Some of these successors time
/// out too, because a distant root's id spreads much faster than its beats.
const LOST_ROOTS_MAX: usize = 8;
/// The number of extra shuffles after a root is lost, since the root may be alive in another
/// component. Without these shuffles, a few nodes whose samples are half dead would take half a
/// minute to reach that component.
const EARLY_SHUFFLES: u8 = 2;
/// The minimum interval between announcements of a new root.
const ANNOUNCE_INTERVAL_MIN: Duration = Duration::from_millis(10);

/// This node's view of its component of the overlay.
#[derive(Debug)]
pub(super) struct PartitionDetection {
    root: Origin,
    /// The root's latest known beat.
    beat: u32,
    /// When the beat last advanced.
    advanced_at: Monotonic,
    /// When this root was adopted.
    adopted_at: Monotonic,
    /// This node's own beat, used while it is the root.
    own_beat: u32,
    /// Lost roots and their last beats, oldest first. They identify stale announcements.
    lost: Vec<(Origin, u32)>,
    /// A node that reported an earlier root than this node's, and when it first did.
    suspected_split: Option<(NodeId, Monotonic)>,
    /// A node that reported a different root while either root was unstable. It is asked again.
    compare_again_with: Option<NodeId>,
    /// The number of extra shuffles to run once the root is stable.
    early_shuffles: u8,
    /// Whether the root still has to be announced to the neighbours.
    announcement_due: bool,
    /// The earliest time for the next announcement.
    quiet_until: Monotonic,
}

impl PartitionDetection {
    pub(super) fn new(me: Origin, now: Monotonic) -> Self {
        Self {
            root: me,
            beat: 0,
            advanced_at: now,
            adopted_at: now,
            own_beat: 0,
            lost: Vec::new(),
            suspected_split: None,
            compare_again_with: None,
            early_shuffles: 0,
            announcement_due: false,
            quiet_until: now,
        }
    }

    /// Returns the view of a node that has long followed `root`.
    pub(super) fn stable(root: Origin, beat: u32, now: Monotonic) -> Self {
        Self { beat, own_beat: beat, adopted_at: now - STABLE_AFTER, ..Self::new(root, now) }
    }

    /// Follows `root`, and records that its beat has just advanced to `beat`.
    fn adopt(&mut self, root: Origin, beat: u32, now: Monotonic) {
        if root != self.root {
            self.adopted_at = now;
            self.suspected_split = None;
        }
        self.root = root;
        self.beat = beat;
        self.advanced_at = now;
    }

    /// Records the root as lost, so that nodes that still follow it cannot reinstate it.
    fn lose_root(&mut self) {
        self.lost.retain(|(lost, _)| *lost != self.root);
        if self.lost.len() == LOST_ROOTS_MAX {
            self.lost.remove(0);
        }
        self.lost.push((self.root, self.beat));
        self.early_shuffles = EARLY_SHUFFLES;
    }

    /// Whether `theirs` names a lost root with no newer beat, so its sender has yet to notice the
    /// loss.
    fn is_stale(&self, theirs: &Component) -> bool {
        self.lost.iter().any(|(lost, beat)| theirs.root == *lost && theirs.beat <= *beat)
    }

    /// Whether the root has been unchanged for a while, and its beat is still advancing.
    fn is_stable(&self, now: Monotonic) -> bool {
        now.since(self.adopted_at) >= STABLE_AFTER && now.since(self.advanced_at) < ROOT_TIMEOUT
    }
}

/// The node with the lowest rank becomes the root.
///
/// Node numbers are hashed. They are consecutive along a ring, so without hashing a node far from
/// node 1 would adopt every node in between as its root. With hashing it adopts about a dozen.
#[must_use]
pub fn root_rank(node: NodeId) -> u64 {
    mix(node.0.into())
}

/// Whether root `a` precedes root `b`. Of two incarnations of a node, the later one comes first.
fn precedes(a: Origin, b: Origin) -> bool {
    let key = |root: Origin| (root_rank(root.node), Reverse(root.incarnation));
    key(a) < key(b)
}

impl Membership {
    /// The component id to send to other nodes.
    pub(super) fn component(&self, now: Monotonic) -> Component {
        let partition = &self.partition;
        Component { root: partition.root, beat: partition.beat, stable: partition.is_stable(now) }
    }

    /// Whether another node is in a different component, rather than slow to notice a lost root.
    pub(super) fn is_other_component(&self, theirs: &Component) -> bool {
        theirs.root != self.partition.root && !self.partition.is_stale(theirs)
    }

    /// Runs before each round of heartbeats. The root increments its beat, and any other node
    /// checks that the beat is still advancing.
    pub(super) fn renew_component(&mut self, fx: &mut Effects) {
        let me = fx.me();
        let partition = &mut self.partition;
        if partition.root != me && fx.now.since(partition.advanced_at) >= ROOT_TIMEOUT {
            partition.lose_root();
            partition.adopt(me, partition.own_beat, fx.now);
        }

        if partition.early_shuffles > 0
            && partition.is_stable(fx.now)
            && partition.suspected_split.is_none()
        {
            partition.early_shuffles -= 1;
            // The last root was lost, so shuffle now to look for it in another component.
            self.sample.shuffle_at = fx.now;
        }

        if partition.root == me {
            // Adopting its own beat keeps the root from timing itself out.
            partition.own_beat += 1;
            partition.adopt(me, partition.own_beat, fx.now);
        }
    }

    /// Handles a peer's component id.
    pub(crate) fn on_component(&mut self, fx: &mut Effects, from: NodeId, theirs: &Component) {
        // A peer whose root is this node has no new information.
        if self.leaving.is_some() || theirs.root.node == fx.config.node {
            return;
        }
        if self.peers.get(from).is_some_and(Peer::is_linked) {
            self.follow_root(fx, from, theirs);
        } else {
            self.compare_components(fx, from, theirs);
        }
    }

    /// Adopts a neighbour's root if it precedes the current one, and announces it to the other
    /// neighbours within [`ANNOUNCE_INTERVAL_MIN`] instead of with the next heartbeat. This bounds
    /// the delay per hop, and several roots in quick succession cost one datagram.
    fn follow_root(&mut self, fx: &mut Effects, from: NodeId, theirs: &Component) {
        let stale = self.partition.is_stale(theirs);
        let partition = &mut self.partition;
        // Accept a newer beat of the current root, or an earlier root that is not stale.
        if theirs.root == partition.root && theirs.beat > partition.beat {
            partition.adopt(theirs.root, theirs.beat, fx.now);
        } else if !stale && precedes(theirs.root, partition.root) {
            partition.adopt(theirs.root, theirs.beat, fx.now);
            // With healing and repair both off, a node sends nothing unscheduled.
            partition.announcement_due = fx.config.spreading.healing || fx.config.spreading.repair;
            self.announce_root(fx, Some(from));
        }
    }

    /// Announces a new root to all neighbours except `from`, at most once per
    /// [`ANNOUNCE_INTERVAL_MIN`]. When a whole network starts, a dozen roots, each preceding the
    /// last, can arrive together.
    pub(super) fn announce_root(&mut self, fx: &mut Effects, from: Option<NodeId>) {
        let partition = &mut self.partition;
        if !partition.announcement_due || self.leaving.is_some() {
            return;
        }
        if partition.quiet_until > fx.now {
            self.due.at(partition.quiet_until);
            return;
        }
        partition.announcement_due = false;
        partition.quiet_until = fx.now + ANNOUNCE_INTERVAL_MIN;

        let root = self.component(fx.now);
        let frame = fx.outbox.encode(&Frame::Component(root));
        let others = self.peers.linked().filter(|peer| Some(peer.addr.node) != from);
        // A peer that has never been heard from may not exist.
        for peer in others.filter(|peer| peer.incarnation > 0) {
            fx.outbox.put(peer.addr.node, frame);
        }
    }

    /// The node that reported a different root, if it is time to ask it again.
    pub(super) fn next_to_compare(&mut self, now: Monotonic) -> Option<PeerAddr> {
        // Give up on a node that has not answered within twice `SPLIT_AFTER`.
        self.partition.suspected_split.take_if(|(_, since)| now.since(*since) > SPLIT_AFTER * 2);
        let suspected_split =
            self.partition.suspected_split.filter(|(_, since)| now.since(*since) >= SPLIT_AFTER);
        let node = suspected_split
            .map(|(node, _)| node)
            .or_else(|| self.partition.compare_again_with.take())?;
        self.peers.get(node).map(|peer| peer.addr)
    }

    /// Checks whether a node that is not a neighbour belongs to another component.
    fn compare_components(&mut self, fx: &mut Effects, from: NodeId, theirs: &Component) {
        let mine = self.component(fx.now);
        let earlier_mismatch = self.partition.suspected_split.filter(|(node, _)| *node == from);
        // On a large ring, a lost root's last beat may still be spreading after this node has timed
        // the root out. That does not indicate another component.
        if theirs.root.node == mine.root.node || self.partition.is_stale(theirs) {
            if earlier_mismatch.is_some() {
                self.partition.suspected_split = None;
            }
            return;
        }

        // Roots are still changing while a network starts or heals, so compare again later.
        if !mine.stable || !theirs.stable {
            if fx.config.spreading.healing {
                self.partition.compare_again_with = Some(from);
                self.sample.shuffle_at = self.sample.shuffle_at.min(fx.now + SPLIT_AFTER);
                // It is in the past if this node is leaving.
                self.due.at(self.sample.shuffle_at.max(fx.now));
            }
            return;
        }

        if precedes(mine.root, theirs.root) {
            // The node with the later root requests the link, so it needs to know this node's root.
            fx.send(from, &Frame::Component(mine));
            return;
        }

        // Add a link only if the roots still differ when the same two nodes compare again.
        let Some((_, since)) = earlier_mismatch else {
            if self.partition.suspected_split.is_none() {
                self.partition.suspected_split = Some((from, fx.now));
                self.sample.shuffle_at = fx.now + SPLIT_AFTER;
                self.due.at(self.sample.shuffle_at);
            }
            return;
        };
        if fx.now.since(since) >= SPLIT_AFTER {
            self.partition.suspected_split = None;
            let peer = self.peers.get(from).map(|peer| peer.addr);
            let me = fx.config.node;
            if let Some(peer) = peer {
                // Passing this node's own number says that the link replaces no lost peer.
                self.request_stand_in(fx, peer, me);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: Origin = Origin { node: NodeId(5), incarnation: 1 };

    #[test]
    fn later_incarnation_precedes_earlier() {
        let origin = |node, incarnation| Origin { node: NodeId(node), incarnation };
        assert_ne!(precedes(origin(1, 1), origin(2, 9)), precedes(origin(2, 9), origin(1, 1)));
        assert!(precedes(origin(1, 2), origin(1, 1)));
        assert!(!precedes(origin(1, 1), origin(1, 1)));
    }

    #[test]
    fn root_is_stable_while_beat_advances() {
        let at = |seconds: u64| Monotonic(seconds * 1_000_000_000);
        let mut partition = PartitionDetection::new(ME, at(0));
        assert!(!partition.is_stable(at(1)));
        // The root is adopted at 2 s, so it is stable from 12 s. Its last beat is at 9 s, so it
        // times out at 19 s.
        partition.adopt(Origin { node: NodeId(1), ..ME }, 1, at(2));
        partition.adopt(partition.root, 2, at(9));
        assert!(!partition.is_stable(at(11)));
        assert!(partition.is_stable(at(12)));
        assert!(!partition.is_stable(at(19)), "it has not advanced for ten seconds");
    }
}
