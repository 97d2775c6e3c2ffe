//! Every case in which the checks accept less than the delivery of each message, in time, to each
//! subscriber. Each quotes the sentence of the manual that grants it, and is counted.
//!
//! An allowance rests on the scenario and on what was [observed](super::observed), not on a node's
//! own reasons. If a check fails, change the node.

use std::cell::Cell;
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
    /// sending.md: "Without a history, a single burst can evict its own first messages before a follower reads them;
    /// with the default retention, that takes over 25,000 messages or 16 MiB at once."
    EvictedOnArrival,
    /// reading.md: "The wait ends early if a peer has evicted the message, or if the messages behind it
    /// expire or no longer fit."
    EarlyGap,
    /// reading.md: "A gap waits while a member that may hold the message is unreachable".
    PartitionWait,
    /// storage.md: "It fetches no further back than its own limit allows."
    OlderThanHistory,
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
    /// the same limits, or set a smaller value".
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
    /// protocol.md: "The node is cut off, and has had no live neighbour for two RTTs | Up to 60
    /// more gap timeouts".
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

    pub(super) fn has_many_senders(&self, member: &Member) -> bool {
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
        let is_in_burst = |id: &MessageId| observed.stored_at(member, *id) == Some(self.at);
        let burst = sent.iter().filter(|(id, _)| is_in_burst(id)).map(|(_, sent)| sent);

        let allowance = match () {
            () if !observed.has_ever_stored(member, id) => None,
            () if observed.stored_at(member, id) <= reading_since => Some(Allowance::EvictedUnread),
            () if self.exceed_retention(burst, member, 4) => Some(Allowance::EvictedOnArrival),
            () => None,
        };
        allowance.is_some_and(|allowance| self.allowances.grant(allowance, true))
    }

    /// Whether the messages behind a hole that ends at `last` may have ended the wait for it.
    ///
    /// protocol.md: they "fill half the room" of a full store, or one "reaches the retention age". What
    /// the node requested too early is no reason to give a hole up.
    pub(super) fn may_give_up_early(&self, member: &Member, last: MessageId) -> bool {
        let observed = &self.checker.observed;
        let sent = &self.checker.sent;

        // On disk, the messages behind a hole fill the room until the first of them is dropped.
        let dropped = member.history.as_ref().and_then(|it| it.dropped.range(last..).next());
        if dropped.is_some_and(|id| id.origin == last.origin) {
            return self.allowances.grant(Allowance::OlderThanHistory, true);
        }

        let mut held_back = observed.held_back(member, self.at, self.checker.predecessors());
        held_back.retain(|id| member.holds(*id) && !self.is_requested_early(member, *id));
        let is_behind = |id: &&MessageId| id.origin.node == last.origin.node && **id > last;
        let Some(first) = held_back.iter().find(is_behind) else { return false };

        let is_crowded = self.exceed_retention(held_back.iter().map(|id| &sent[id]), member, 8)
            && self.exceed_retention(observed.held(member).map(|id| &sent[&id]), member, 1);
        let has_expired = self.has_expired(&sent[first]) || self.may_seem_expired(&sent[first]);
        self.allowances.grant(Allowance::EarlyGap, is_crowded || has_expired)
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

    /// Whether a member may evict its own message although a peer still needs it.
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
