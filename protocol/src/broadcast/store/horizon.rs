//! The horizon: a fixed-size summary of the senders that a node has forgotten. A message *behind*
//! the horizon may have been delivered before, so it is refused.
//!
//! Forgotten ids stay in the store's checksum, so it still matches the checksums of peers that
//! remember them.
//!
//! A *sender* is one incarnation of a node, and incarnations come from the wall clock at its start.
//! A *stamp* is the time that orders a message. `forgetting` decides which senders are forgotten.

use serde::{Deserialize, Serialize};

use super::{Date, Listing, SenderInfo, Store};
use crate::datagram::frame::Rumor;
use crate::ids::{Incarnation, MessageId, Origin};
use crate::time::Monotonic;

/// Bounds on the messages of all forgotten senders.
///
/// A message must be within both bounds to be refused. The stamp alone would refuse new messages
/// from a host whose clock is behind. The incarnations alone would refuse those from a node that
/// has been running for a long time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Horizon {
    /// The highest stamp.
    stamp: u64,
    /// The lowest and highest incarnation; `None` until a sender is forgotten.
    incarnations: Option<(Incarnation, Incarnation)>,
    /// An upper bound on the stamps of senders that were restored from release dc9e2ea, which saved
    /// no stamps.
    unstamped: u64,
}

impl Horizon {
    /// The horizon of a store that was saved without stamps, all of which were below `stamp_floor`.
    pub(super) fn unstamped(stamp_floor: u64) -> Self {
        Self { unstamped: stamp_floor, ..Self::default() }
    }

    /// Returns whether the incarnation of `origin` is within the range of the forgotten ones.
    fn spans(&self, origin: Origin) -> bool {
        self.incarnations.is_some_and(|(low, high)| (low..=high).contains(&origin.incarnation))
    }
}

impl Store {
    /// Returns whether an unknown message with this stamp may be one that was forgotten.
    pub(crate) fn is_behind_horizon(&self, origin: Origin, stamp: u64) -> bool {
        self.horizon.as_ref().is_some_and(|it| it.spans(origin) && stamp <= it.stamp)
    }

    /// Returns whether a sender may have been forgotten, judging by its incarnation and not by a
    /// stamp. A sender whose messages anti-entropy currently offers (`Listing::Full`) counts as
    /// remembered.
    pub(crate) fn may_have_forgotten(&self, origin: Origin) -> bool {
        self.horizon.as_ref().is_some_and(|horizon| horizon.spans(origin))
            && self.origins.listing(origin) != Some(Listing::Full)
    }

    /// Returns whether forgetting a sender would neither move the horizon nor evict a message.
    pub(crate) fn is_covered_by_horizon(&self, sender: &SenderInfo) -> bool {
        self.is_behind_horizon(sender.origin, sender.stamp)
            && self.origins.last_slot(sender.origin).is_none()
    }

    /// Marks a message from behind the horizon as known. The checksum does not change, because it
    /// usually includes the id already.
    pub(super) fn refuse_forgotten(&mut self, id: MessageId, stamp: u64) {
        // A forgotten sender becomes known again, but anti-entropy does not tell peers about it.
        let listing = self.origins.listing(id.origin).unwrap_or(Listing::None);
        self.origins.insert_known(id);
        self.origins.on_arrival(id.origin, stamp, listing);
        self.origins.on_too_old(id.origin);
    }

    /// Marks a message as known without storing it.
    pub(crate) fn refuse_copy(&mut self, now: Monotonic, rumor: &Rumor<'_>) {
        let (id, stamp) = (rumor.id, rumor.stamp());
        if self.is_behind_horizon(id.origin, stamp) {
            self.refuse_forgotten(id, stamp);
        } else {
            self.refuse(id);
            self.origins.on_arrival(id.origin, stamp, Listing::Full);
        }
        self.origins.set_date(id.origin, Date::new(id.sequence, rumor.sent_at, now, rumor.age()));
    }

    /// Marks the messages of `senders` for eviction, and with them all that arrived earlier.
    pub(crate) fn expire_senders(&mut self, senders: &[SenderInfo]) {
        let slots = senders.iter().filter_map(|sender| self.origins.last_slot(sender.origin));
        self.expired_before = slots.map(|slot| slot.0 + 1).fold(self.expired_before, u64::max);
    }

    /// Forgets a sender, and extends the horizon to cover it. None of its messages may still be
    /// stored.
    pub(crate) fn forget(&mut self, sender: &SenderInfo) {
        let (horizon, incarnation) =
            (self.horizon.get_or_insert_default(), sender.origin.incarnation);
        let (low, high) = horizon.incarnations.unwrap_or((incarnation, incarnation));
        horizon.incarnations = Some((low.min(incarnation), high.max(incarnation)));
        // A stamp of 0 means that the sender was restored without one.
        let stamp = if sender.stamp == 0 { horizon.unstamped } else { sender.stamp };
        horizon.stamp = horizon.stamp.max(stamp);
        self.origins.remove(sender.origin);
    }
}
