//! Every case in which the checks accept less than the delivery of each message, in time, to each
//! subscriber. Each quotes the sentence of the manual that grants it.
//!
//! An allowance rests on the scenario and on what was [observed](super::observed), not on a node's
//! own reasons. If a check fails, change the node.

use std::time::Duration;

use gossip_protocol::{MessageId, NodeOptions, StrategyChoice};

use super::invariants::{Checker, Sent};
use super::member::Member;

/// protocol.md, of a message that no peer offers: "One to two gap timeouts".
pub(super) const GAP_TIMEOUTS: u32 = 2;
/// protocol.md: "It is being fetched, or the node has no live neighbour | Up to 60 more".
pub(super) const EXTENDED_GAP_TIMEOUTS: u32 = 60 + GAP_TIMEOUTS;
/// protocol.md: "While a node first catches up and has messages to fetch, subscriptions wait for
/// them, for at most 5 s from the start of the catch-up."
pub(super) const CATCH_UP: Duration = Duration::from_secs(5);

/// limits.md: "A node refuses a longer message from a peer, and reports it as a gap."
///
/// retained.md: "A node that cannot have the current value of a topic marks the topic as unknown."
pub(super) fn is_too_large(member: &Member, sent: &Sent) -> bool {
    sent.bytes > member.message_bytes_max
}

/// following.md: "A message is not skipped if its send time lies between the start of the command
/// and the present."
///
/// following.md: "A new message can be skipped only if it was restored from a data directory by a
/// clock that jumped forward, and its sender's clock also disagrees with the follower's."
pub(super) fn looks_new(sent: &Sent, wall: gossip_protocol::Wall, following_for: Duration) -> bool {
    sent.sent_at <= wall && wall.since(sent.sent_at) <= following_for
}

/// Returns the last id that can make a gap which ends at `last` count as new.
///
/// following.md: "A gap is shown whole if its sender has also sent a new message".
pub(super) fn last_to_date(last: MessageId) -> MessageId {
    MessageId { sequence: u64::MAX, ..last }
}

/// protocol.md: "With default parameters, the pauses of a built-in strategy are at most 30 s".
pub(super) fn pauses_max(strategy: StrategyChoice) -> Duration {
    match strategy.name() {
        "flood" | "push" => Duration::ZERO,
        "mongering" | "push-pull" => strategy.round().unwrap_or_default() * 20,
        name if strategy.is_built_in() && name.parse() == Ok(strategy) => Duration::from_secs(30),
        // The limit of `Strategy::max_delay`.
        _ => Duration::from_secs(3_600),
    }
}

impl Checker {
    /// protocol.md: "The gap timeout is 5 s by default, or eight RTTs of the farthest neighbour if
    /// that is longer, plus the pauses of the strategy."
    pub(super) fn gap_timeout_max(&self, options: &NodeOptions) -> Duration {
        // An acknowledgement of chunks may be delayed.
        let rtt = self.observed.transit_max * 2 + Duration::from_millis(25);
        let pauses = if self.is_flood { Duration::ZERO } else { self.pauses_max };
        options.gap_timeout.max(rtt * 8) + pauses
    }

    /// delivery.md: "A message within both bounds may have been delivered, so it is refused and
    /// reported as a gap".
    pub(super) fn may_be_forgotten(
        &self,
        member: &Member,
        sent: &Sent,
        expired_before: u64,
    ) -> bool {
        let Some(node) = &member.node else { return false };
        let is_gone = |id, it: &Sent| {
            let may_have_refused = it.at < expired_before || is_too_large(member, it);
            !node.holds(id) && (may_have_refused || self.observed.has_ever_stored(member, id))
        };
        self.observed.senders.len() > self.observed.limit(member)
            && self.sent.iter().any(|(id, it)| it.stamp_time >= sent.stamp_time && is_gone(*id, it))
    }

    /// delivery.md: "It also keeps that many holes in their ids open, and closes the oldest."
    pub(super) fn may_be_closed(&self, member: &Member, id: MessageId) -> bool {
        let mut later = self.sent.range(id..).take_while(|(it, _)| it.origin == id.origin);
        self.observed.holes_max(member) > self.observed.limit(member)
            && later.any(|(id, _)| self.observed.has_ever_stored(member, *id))
    }

    /// Whether a subscriber may get an unnamed gap, in place of the ids of earlier messages.
    ///
    /// delivery.md: "A follower that may have missed senders which are no longer listed gets an
    /// unnamed gap."
    pub(super) fn may_be_unnamed(&self, members: &[Member]) -> bool {
        members.iter().any(|member| self.may_be_unlisted(member))
    }

    /// Whether a member may keep an evicted message's id from its neighbours.
    ///
    /// delivery.md: "It lists the newer half of a full ledger to its peers".
    pub(super) fn may_be_unlisted(&self, member: &Member) -> bool {
        self.observed.senders.len() > self.observed.limit(member) / 2
    }
}
