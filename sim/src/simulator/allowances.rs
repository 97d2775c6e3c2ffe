//! Every case in which the checks accept less than the delivery of each message, in time, to each
//! subscriber. Each quotes the sentence of the manual that grants it, and is counted.
//!
//! An allowance rests on the scenario and on what was [observed](super::observed), not on a node's
//! own reasons. If a check fails, change the node.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use gossip_protocol::{Limits, MessageId, NodeOptions, StrategyChoice, Topic, Wall};

use super::invariants::Sent;
use super::member::Member;
use super::{Simulation, nanos};

/// Declares [`Allowance`] and the names of its variants.
macro_rules! allowances {
    ($($(#[$quote:meta])+ $name:ident,)+) => {
        /// A reason for which a check accepts a loss or a delay.
        #[derive(Clone, Copy, Debug)]
        pub(crate) enum Allowance {
            $($(#[$quote])+ $name,)+
        }

        const NAMES: &[&str] = &[$(stringify!($name)),+];
    };
}

allowances! {
    /// reading.md, of gaps: "The messages' holders had evicted them", "had crashed" or "were cut off".
    /// [`evictions`](super::evictions) checks that they had to evict them.
    /// Neither this nor the next covers a message that [a partition](super::outages) explains.
    NoHolder,
    /// tests/README.md: "A gap is accepted if no holder was connected to the node by working links
    /// throughout the wait."
    NoWorkingPath,
    /// protocol.md: "A node that has evicted or refused the message forwards neither, because it
    /// would not relay the message either."
    BlockedPath,
    /// reading.md, of evicted messages: "The follower was stopped or too slow".
    /// [`evictions`](super::evictions) checks that they were the oldest.
    EvictedUnread,
    /// sending.md: "A follower that keeps up needs a sixteenth of the retention (4 MiB and 6,250
    /// messages by default) to hold any one burst".
    EvictedOnArrival,
    /// sending.md: "and all that arrives while an earlier message is on its way."
    ///
    /// protocol.md: "Beyond that, the sender that uses the most loses its oldest."
    HeldBackFull,
    /// reading.md: "The wait ends early if a peer has evicted the message, or before the node would
    /// evict the messages behind it."
    EarlyGap,
    /// reading.md: "A gap waits while a member that may hold the message is unreachable".
    PartitionWait,
    /// limits.md: "A node refuses a longer message from a peer, and reports it as a gap."
    ///
    /// values-and-members.md: "A node that cannot have the current value of a topic marks the topic
    /// as unknown".
    TooLarge,
    /// reading.md, of gaps: "They were older than `--retention-age` when they arrived".
    ///
    /// protocol.md, of the wall clock at a restart: "If that has jumped forward, the node's
    /// messages seem older, also to the peers that fetch them from it."
    TooOld,
    /// protocol.md: "A message within both bounds may have been delivered, so it is refused and
    /// reported as a gap".
    ForgottenSender,
    /// protocol.md: "What it still awaited from them becomes a gap at once."
    ForgottenWhileAwaited,
    /// values-and-members.md, of unknown values: "The value exceeds a node's limits | Give all nodes
    /// the same limits, and set the value again".
    RefusedValue,
    /// protocol.md: "Holes have the same capacity. Beyond it, the oldest are closed."
    ClosedHole,
    /// protocol.md: "Beyond half the capacity, the node no longer *lists* them to its peers."
    UnlistedSender,
    /// reading.md: "A follower that may have missed such senders gets an *unnamed gap*".
    UnnamedGap,
    /// protocol.md: "Only the retention age and the node's own newer messages evict it sooner."
    OnlyCopyEvicted,
    /// tests/README.md: "If a node without message events stores and evicts messages within one
    /// step, the checks see their number, and take their ids from the node."
    EvictedUnobserved,
    /// `StartAt::Now`: "A message is not skipped if its send time lies between the start of the
    /// subscription and the present."
    ///
    /// `StartAt::Now`: "A gap is shown whole if its sender has also sent a new message".
    OldShownAsNew,
    /// `StartAt::Now`: "A new message can be skipped only if it was restored from a data directory
    /// by a clock that jumped forward, and its sender's clock also disagrees with the follower's."
    NewSkippedAsOld,
    /// reading.md: "A slow transfer causes no gap, unless it stalls for five minutes."
    ///
    /// protocol.md: "The node has had no live neighbour for two RTTs | Up to 60 more gap
    /// timeouts".
    ExtendedWait,
    /// protocol.md: "A slow peer reads from its neighbours' stores at its own pace and delays
    /// nobody, until it lags by a quarter of their retention."
    SlowPeer,
    /// tests/README.md: "On hosts, deadlines grow by the time that all messages need on the slowest
    /// link".
    SlowPath,
}

/// How often each allowance has applied. Checks only borrow the simulation.
#[derive(Debug, Default)]
pub(crate) struct Tally([Cell<u64>; NAMES.len()]);

impl Tally {
    /// Counts an allowance if it `applies`, and returns whether it does.
    pub(crate) fn grant(&self, allowance: Allowance, applies: bool) -> bool {
        self.0[allowance as usize].update(|count| count + u64::from(applies));
        applies
    }

    pub(crate) fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        NAMES.iter().zip(&self.0).map(|(name, count)| (*name, count.get()))
    }
}

/// protocol.md, of a message that no reachable node can supply: "One to two gap timeouts".
pub(super) const GAP_TIMEOUTS: u32 = 2;
/// The bound of [`Allowance::ExtendedWait`].
pub(super) const EXTENDED_GAP_TIMEOUTS: u32 = 60 + GAP_TIMEOUTS;
/// protocol.md, of a message that has a holder: "5 minutes, or 60 gap timeouts if that is longer".
pub(super) const STALL_MIN: Duration = Duration::from_secs(300);
/// `Limits::retained_bytes_max` covers payloads, paths and counts. This bounds the last two
/// and the topic, for one message.
const RECORD_OVERHEAD_BYTES: usize = 1_000;

/// tests/README.md: "Injected loss of up to 5 % counts as working, unless the gap timeout is below
/// its default."
pub(super) fn working_loss_max(options: &NodeOptions) -> f64 {
    if options.gap_timeout < NodeOptions::default().gap_timeout { 0.0 } else { 0.05 }
}

/// Whether the wall clocks place a message after the start of a subscription.
pub(super) fn looks_new(sent: &Sent, wall: Wall, following_for: Duration) -> bool {
    sent.sent_at <= wall && wall.since(sent.sent_at) <= following_for
}

/// Returns the last id that can make a gap which ends at `last` count as new.
pub(super) fn last_to_date(last: MessageId) -> MessageId {
    MessageId { sequence: u64::MAX, ..last }
}

/// protocol.md: "With default parameters, the pauses of a built-in strategy are at most 30 s".
pub(super) fn pauses_max(strategy: StrategyChoice) -> Duration {
    match strategy.name() {
        "flood" | "push" => Duration::ZERO,
        "mongering" | "push-pull" => strategy.round().unwrap_or_default() * 20,
        _ if "tree:roots=separate".parse() == Ok(strategy) => Duration::from_secs(2),
        name if strategy.is_built_in() && name.parse() == Ok(strategy) => Duration::from_secs(30),
        // The limit of `Strategy::max_delay`.
        _ => Duration::from_secs(3_600),
    }
}

impl Simulation {
    /// protocol.md: "The gap timeout is 5 s by default, or eight RTTs of the farthest neighbour if
    /// that is longer, plus the pauses of the strategy."
    pub(super) fn gap_timeout_max(&self, options: &NodeOptions) -> Duration {
        // An acknowledgement of chunks may be delayed.
        let rtt = self.checker.observed.transit_max * 2 + Duration::from_millis(25);
        let pauses = if self.checker.is_flood { Duration::ZERO } else { self.pauses_max };
        let detection = self.checker.suspect_after * 5 / 2;
        let is_derived = options.gap_timeout >= NodeOptions::default().gap_timeout;
        options.gap_timeout.max(detection * u32::from(is_derived)).max(rtt * 8) + pauses
    }

    /// Whether a member may report a gap for a message that it can get.
    pub(super) fn may_refuse(&self, member: &Member, id: MessageId) -> bool {
        self.refusal(member, id).is_some_and(|allowance| self.allowances.grant(allowance, true))
    }

    /// The allowance under which a member may refuse a message, without counting it.
    pub(super) fn refusal(&self, member: &Member, id: MessageId) -> Option<Allowance> {
        let sent = &self.checker.sent[&id];
        match () {
            () if sent.is_too_large_for(member) => Some(Allowance::TooLarge),
            () if self.has_expired(sent) || self.may_seem_expired(sent) => Some(Allowance::TooOld),
            () if self.may_be_closed(member, id) => Some(Allowance::ClosedHole),
            () if self.may_be_forgotten(member, sent) => Some(Allowance::ForgottenSender),
            () => None,
        }
    }

    fn may_be_forgotten(&self, member: &Member, sent: &Sent) -> bool {
        let observed = &self.checker.observed;
        let is_gone = |id, other: &Sent| {
            let may_have_refused = self.has_expired(other) || other.is_too_large_for(member);
            !member.holds(id) && (may_have_refused || observed.has_ever_stored(member, id))
        };
        let mut all = self.checker.sent.iter();
        observed.senders.len() > observed.limit(member)
            && all.any(|(id, other)| other.stamp_time >= sent.stamp_time && is_gone(*id, other))
    }

    /// Whether a member may have had to forget the sender of a message that it awaited.
    pub(super) fn may_stop_awaiting(&self, member: &Member, id: MessageId) -> bool {
        let observed = &self.checker.observed;
        let mut of_sender =
            self.checker.sent.range(MessageId { sequence: 0, ..id }..=last_to_date(id));
        let applies = observed.senders.len() > observed.limit(member)
            && !of_sender.any(|(id, _)| member.holds(*id));
        self.allowances.grant(Allowance::ForgottenWhileAwaited, applies)
    }

    /// Whether a topic may stay unknown although no node has a newer value.
    pub(super) fn may_have_refused_value(&self, topic: &Topic) -> bool {
        let mut values = self.checker.sent.values().filter(|sent| sent.topic == *topic);
        let applies =
            values.any(|sent| self.members.iter().any(|member| sent.is_too_large_for(member)));
        self.allowances.grant(Allowance::RefusedValue, applies)
    }

    fn may_be_closed(&self, member: &Member, id: MessageId) -> bool {
        let observed = &self.checker.observed;
        let mut later = self.checker.sent.range(id..=last_to_date(id));
        observed.holes_max(member) > observed.limit(member)
            && later.any(|(id, _)| observed.has_ever_stored(member, *id))
    }

    pub(super) fn has_expired(&self, sent: &Sent) -> bool {
        self.node_options.retention_age.is_some_and(|age| sent.at + nanos(age) <= self.at)
    }

    pub(super) fn may_seem_expired(&self, sent: &Sent) -> bool {
        self.node_options.retention_age.is_some()
            && Some(sent.at) <= self.checker.observed.restored_after_jump_at
    }

    /// Whether a subscriber may get an unnamed gap, in place of the ids of earlier messages.
    pub(super) fn may_be_unnamed(&self) -> bool {
        let applies = self.members.iter().any(|member| self.has_many_senders(member));
        self.allowances.grant(Allowance::UnnamedGap, applies)
    }

    /// Whether a member may keep an evicted message's id from its neighbours.
    pub(super) fn may_be_unlisted(&self, member: &Member) -> bool {
        self.allowances.grant(Allowance::UnlistedSender, self.has_many_senders(member))
    }

    fn has_many_senders(&self, member: &Member) -> bool {
        self.checker.observed.senders.len() > self.checker.observed.limit(member) / 2
    }

    /// Whether a subscriber that has read after every step since `reading_since` may miss a message
    /// that its node has stored.
    pub(super) fn may_evict_unread(
        &self,
        member: &Member,
        reading_since: Option<u64>,
        id: MessageId,
    ) -> bool {
        let observed = &self.checker.observed;
        let sent = &self.checker.sent;
        let has_just_ended_wait = |id: &MessageId| {
            [observed.stored_at(member, *id), observed.given_up_at(member, *id)]
                .contains(&Some(self.at))
        };

        let first = MessageId { sequence: 0, ..id };
        let allowance = match () {
            () if !observed.has_ever_stored(member, id) => None,
            () if observed.stored_at(member, id) <= reading_since => Some(Allowance::EvictedUnread),
            () if sent.range(first..=id).rev().any(|(id, _)| has_just_ended_wait(id)) => {
                self.overflow(member, id)
            }
            () => None,
        };
        allowance.is_some_and(|allowance| self.allowances.grant(allowance, true))
    }

    /// The allowance, if any, under which a member had no room to keep a message until its turn.
    /// What it requested too early is neither covered, nor a reason to lose other messages.
    fn overflow(&self, member: &Member, id: MessageId) -> Option<Allowance> {
        if self.is_requested_early(member, id) {
            return None;
        }

        let observed = &self.checker.observed;
        let sent = &self.checker.sent;
        let evicted_at = observed.evicted_at(member, id).unwrap_or(self.at);
        let stay = observed.stored_at(member, id)?..=evicted_at;

        let mut held_back = observed.held_back(member, stay.clone(), sent.keys().copied());
        held_back.retain(|id| !self.is_requested_early(member, *id));
        let senders: BTreeSet<_> = held_back.iter().chain([&id]).map(|id| id.origin).collect();
        let of_sender = held_back.iter().filter(|other| other.origin == id.origin);
        // Whoever uses the most of a full share uses more than an equal part.
        if self.exceed_retention(held_back.iter().map(|id| &sent[id]), member, 16)
            && self.exceed_retention(of_sender.map(|id| &sent[id]), member, 16 * senders.len())
            && !self.waited_only_for_lost(member, id, stay.clone())
        {
            return Some(Allowance::HeldBackFull);
        }

        // Before the wait ends, only a message that fills most of the store can displace it.
        let is_burst = |(id, other): &(&MessageId, &Sent)| {
            let stored_at = observed.stored_at(member, **id).filter(|at| stay.contains(at));
            stored_at.is_some_and(|at| {
                at == self.at || self.exceed_retention([*other].into_iter(), member, 2)
            }) && !self.is_requested_early(member, **id)
        };
        let burst = sent.iter().filter(is_burst).map(|(_, sent)| sent);
        self.exceed_retention(burst, member, 16).then_some(Allowance::EvictedOnArrival)
    }

    /// Whether all that held a message back at the end of its `stay` had been without a holder for long
    /// enough to find that out.
    fn waited_only_for_lost(
        &self,
        member: &Member,
        id: MessageId,
        stay: RangeInclusive<u64>,
    ) -> bool {
        let observed = &self.checker.observed;
        // protocol.md: "no answer for eight RTTs, and for four rounds", after the last one in transit.
        let eight_rtts = observed.transit_max * 16;
        let search_time = nanos(NodeOptions::default().gap_timeout / 2 + eight_rtts);
        let earlier =
            self.checker.sent.range(MessageId { sequence: 0, ..id }..id).map(|(id, _)| *id);
        let mut holes =
            earlier.filter(|id| observed.wait_ended_at(member, *id) > Some(*stay.end())).peekable();

        holes.peek().is_some()
            && holes.all(|hole| {
                let lost_at = observed.released_at(hole).unwrap_or(self.at).max(*stay.start());
                lost_at + search_time <= *stay.end()
                    && !self.members.iter().any(|other| other.holds(hole))
            })
    }

    /// Whether the messages behind a hole that ends at `last` may be in danger.
    ///
    /// protocol.md: they "exceed the protected share", in a store that is "seven eighths
    /// full", or the first has "at most a quarter of its retention age" left.
    pub(super) fn may_give_up_early(&self, member: &Member, last: MessageId) -> bool {
        let observed = &self.checker.observed;
        let sent = &self.checker.sent;

        // Each sender's messages from its first one that was missing until now.
        let mut held_back = Vec::new();
        let mut blocked = None;
        for id in sent.keys() {
            let ended_at = observed.wait_ended_at(member, *id);
            if ended_at.is_none_or(|at| at == self.at) && !member.holds(*id) {
                blocked = Some(id.origin);
            } else if blocked == Some(id.origin) && member.holds(*id) {
                held_back.push(*id);
            }
        }
        let Some(first) = held_back.iter().find(|id| id.origin == last.origin) else {
            return false;
        };

        let limits = self.limits_of(member);
        let bytes: usize =
            observed.held(member).map(|id| sent[&id].bytes + RECORD_OVERHEAD_BYTES).sum();
        let is_nearly_full = observed.held(member).count() > limits.messages_max / 8 * 7
            || bytes > limits.retained_bytes_max / 8 * 7;

        let is_crowded = self.exceed_retention(held_back.iter().map(|id| &sent[id]), member, 16)
            && is_nearly_full;
        let is_expiring = self.may_seem_expired(&sent[first])
            || self
                .node_options
                .retention_age
                .is_some_and(|age| sent[first].at + nanos(age * 3 / 4) <= self.at);
        self.allowances.grant(Allowance::EarlyGap, is_crowded || is_expiring)
    }

    /// protocol.md: "Behind the first message that it is fetching, it requests at most a sixteenth of
    /// the retention".
    fn is_requested_early(&self, member: &Member, id: MessageId) -> bool {
        let limits = self.limits_of(member);
        let ahead = self.checker.observed.fetched_ahead(member, id);
        let bytes: usize = ahead.iter().map(|id| self.checker.sent[id].bytes).sum();
        ahead.len() > limits.messages_max / 16 || bytes > limits.retained_bytes_max / 16
    }

    fn limits_of(&self, member: &Member) -> &Limits {
        self.limit_overrides.get(&member.id.0).unwrap_or(&self.config.limits)
    }

    /// Whether a member may evict its own message although no other has stored it.
    pub(super) fn may_evict_only_copy(&self, member: &Member, id: MessageId) -> bool {
        let sent = &self.checker.sent[&id];
        let own =
            self.checker.sent.range(id..).filter(|(other, _)| other.origin.node == member.number);
        let is_displaced = self.exceed_retention(own.map(|(_, sent)| sent), member, 1);
        self.allowances.grant(Allowance::OnlyCopyEvicted, is_displaced || self.has_expired(sent))
    }

    /// Whether so much has been sent that senders may have waited for a peer behind a faulty link.
    pub(crate) fn may_have_slow_peer(&self) -> bool {
        let can_lag = |member| self.exceed_retention(self.checker.sent.values(), member, 4);
        self.allowances.grant(Allowance::SlowPeer, self.members.iter().any(can_lag))
    }

    /// Whether these messages can take more than 1/`divisor` of a member's retention.
    fn exceed_retention<'a>(
        &self,
        messages: impl Iterator<Item = &'a Sent> + Clone,
        member: &Member,
        divisor: usize,
    ) -> bool {
        let limits = self.limits_of(member);
        let bytes: usize = messages.clone().map(|sent| sent.bytes + RECORD_OVERHEAD_BYTES).sum();
        messages.count() > limits.messages_max / divisor
            || bytes > limits.retained_bytes_max / divisor
    }
}
