//! A member's subscriber, and the invariants on what it reads.
//!
//! A subscriber must read each sender's messages once and in order. A missing message holds back
//! the sender's later ones until the *gap timeout* expires, and is then reported as a *gap*.
//!
//! - A *late* subscription starts during the run, and asks only for messages sent from then on.
//! - A node *forgets* old senders to bound its memory, and then no longer knows their message ids.
//! - Times of type `u64` are virtual nanoseconds since the start of the simulation.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_protocol::{
    Cursor, Event, Gap, Item, Lookout, Message, MessageId, Node, Now, Origin, Position, StartAt,
    Subscription, Topic, Wake, Wall,
};

use super::allowances::{self, Allowance, EXTENDED_GAP_TIMEOUTS, GAP_TIMEOUTS, STALL_MIN, Tally};
use super::bounds::{Bound, Miss};
use super::history::History;
use super::invariants::{Sent, Stamp, ValueEffect};
use super::member::Member;
use super::observed::GRACE;
use super::{Simulation, nanos};

/// The tolerance when checking that stamps advance with elapsed time, in nanoseconds. A stamp clock
/// that is up to 100 ms ahead of the wall clock waits for it to catch up, and 1 ms covers rounding.
const STAMP_SLACK_NS: i128 = 101_000_000;
/// A stamp clock that is ahead of the wall clock runs slow by one part in this many.
const STAMP_DECAY_DIVISOR: u64 = 1_024;

type AllSent = BTreeMap<MessageId, Sent>;

/// What a subscriber reads and keeps, and what that is checked against.
#[derive(Clone, Copy)]
pub(super) struct Reading<'a> {
    pub(super) filter: Option<&'a Topic>,
    pub(super) keeps_items: bool,
    pub(super) sent: &'a AllSent,
    pub(super) tally: &'a Tally,
    /// Whether the node may have forgotten senders.
    pub(super) may_forget: bool,
    pub(super) history: Option<&'a History>,
}

/// The consumer of one subscription. It outlives the node.
#[derive(Debug, Default)]
pub(super) struct Subscriber {
    subscription: Option<Subscription>,
    /// Says whether a driver would have let it rest. It is read anyway, to check that.
    lookout: Lookout,
    may_rest: bool,
    /// The last id of each sender that was read, skipped or inside a gap.
    positions: BTreeMap<Origin, Position>,
    /// The last sequence number reached for each sender that the node has since forgotten.
    pruned: BTreeMap<Origin, u64>,
    /// For each sender, the last of its messages that has had its successor read.
    succeeded: BTreeMap<Origin, MessageId>,
    /// Whether the subscription began without a cursor, and with the first messages.
    pub(super) is_from_beginning: bool,
    /// Whether a replay has ended, of which the node has yet to learn.
    has_replayed: bool,
    /// The gaps that it has read in this step.
    pub(super) gaps: Vec<Gap>,
    /// Since when it has read after every step.
    pub(super) reading_since: Option<u64>,
    /// When the subscriber last read an unnamed gap.
    pub(super) unnamed_gap_at: Option<u64>,
    late: Option<LateSubscription>,
    /// The senders for which the node knows of a message that this subscriber has not reached yet.
    delayed: BTreeMap<Origin, Delay>,
    /// The longest gap timeout that the node has had. The timeout varies with the RTT.
    timeout: Duration,
    /// The highest stamp that the node has sent, received or restored since it started.
    pub(super) latest_seen: Option<Stamp>,
    /// A lower bound on how far the node's stamp clock is ahead of virtual time.
    ///
    /// The stamp clock jumps to each higher stamp that the node sees, and then keeps running. So a
    /// message sent or received at time `t` proves an offset of `stamp − stamp_clock_time(t)`. This
    /// is the largest such offset since the node started, and the node's next message must not have
    /// a lower one.
    stamp_offset: Option<i128>,
    /// What has been read and not yet taken, if the application keeps its items.
    pub(super) items: Vec<Item>,
}

/// The state of a subscription that asks only for messages sent after it began.
#[derive(Clone, Copy, Debug)]
struct LateSubscription {
    /// The virtual time at which the subscription began.
    since: u64,
    /// The current virtual time.
    time: u64,
    /// The node's wall clock.
    wall: Wall,
    /// Whether the first step is over. That step subscribes with `StartAt::Now`. If the subscriber
    /// must subscribe again, as after a restart, it resumes its cursor instead.
    has_subscribed: bool,
    /// Whether reading a message that was sent before `since` is a violation.
    is_strict: bool,
    /// Whether a node may have restored messages by a clock that had jumped forward.
    may_overstate_age: bool,
}

impl LateSubscription {
    fn elapsed(&self) -> Duration {
        Duration::from_nanos(self.time - self.since)
    }

    /// Returns whether the wall clocks place a message after the subscription's start.
    fn looks_new(&self, sent: &Sent) -> bool {
        allowances::looks_new(sent, self.wall, self.elapsed())
    }

    /// Whether it is a violation to read this message.
    fn must_skip(&self, sent: &Sent) -> bool {
        self.is_strict && sent.at < self.since && !self.looks_new(sent)
    }

    /// Whether a message that was sent after the subscription's start may pass for an older one.
    fn may_seem_old(&self, sent: &Sent) -> bool {
        self.may_overstate_age && !self.looks_new(sent)
    }
}

/// The wait for a sender's next message.
#[derive(Debug)]
struct Delay {
    since: u64,
    /// When the node was last seen able to get the message. The usual wait counts from then.
    extended_at: u64,
    had_neighbour: bool,
}

impl Subscriber {
    pub(super) fn unsubscribe(&mut self) {
        self.subscription = None;
        self.lookout = Lookout::default();
        self.may_rest = false;
        self.on_stalled();
    }

    /// Stops timing the waits of a subscriber that does not read.
    pub(super) fn on_stalled(&mut self) {
        self.reading_since = None;
        self.delayed.clear();
    }

    /// Resets the state that belongs to one start of the node. The cursor survives unless
    /// `forgets_cursor` is set.
    pub(super) fn on_start(&mut self, forgets_cursor: bool) {
        self.unsubscribe();
        self.latest_seen = None;
        self.stamp_offset = None;
        self.timeout = Duration::ZERO;
        if forgets_cursor {
            self.positions.clear();
            self.pruned.clear();
            self.succeeded.clear();
            self.unnamed_gap_at = None;
        }
    }

    /// Makes this a late subscription, which begins at the first call, and updates its clocks. Call
    /// it before each [`Subscriber::read`].
    pub(super) fn update_late(
        &mut self,
        time: u64,
        now: Now,
        is_strict: bool,
        may_overstate_age: bool,
    ) {
        let (since, has_subscribed) = self.late.map_or((time, false), |it| (it.since, true));
        self.late = Some(LateSubscription {
            since,
            time,
            wall: now.wall,
            has_subscribed,
            is_strict,
            may_overstate_age,
        });
    }

    /// Returns whether a message was read, skipped or inside a named gap, or was not asked for.
    pub(super) fn has_accounted_for(&self, id: MessageId, sent: &Sent) -> bool {
        self.has_passed(id)
            || self.pruned.get(&id.origin).is_some_and(|last| id.sequence <= *last)
            || self.late.is_some_and(|late| sent.at <= late.since)
    }

    /// Whether a sender's next message may be behind a partition. [`Subscriber::check_delay`] bounds
    /// that wait.
    pub(super) fn waits_for_partition(
        &self,
        simulation: &Simulation,
        member: &Member,
        origin: Origin,
    ) -> bool {
        if let Some(last) = self.awaited_predecessor(&simulation.checker.sent, member, origin) {
            return self.waits_for_partition(simulation, member, last.origin);
        }

        let id = MessageId { origin, sequence: self.position(origin) + 1 };
        let usual = nanos(self.timeout * GAP_TIMEOUTS);

        // An unnamed gap restarts the delays, but not the node's wait.
        let checker = &simulation.checker;
        let is_restarted = self.unnamed_gap_at.is_some_and(|at| simulation.at <= at + usual);
        let behind = checker.sent.range(id..=allowances::last_to_date(id)).filter(|_| is_restarted);
        let stored = behind.filter_map(|(id, _)| checker.observed.stored_at(member, *id));
        let since = self.delayed.get(&origin).map(|delay| delay.since).into_iter().chain(stored);

        since.min().is_some_and(|since| since + usual < simulation.at)
            && !member.holds(id)
            && simulation.may_wait_for_partition(member, id, self.timeout)
    }

    /// Checks that a late subscription does not yield an item from before it began.
    fn check_new(&self, item: &Item, sent: &AllSent, tally: &Tally) -> Result<(), String> {
        let Some(late) = self.late else { return Ok(()) };
        let id = Position::after(item).id;
        // For a gap, look at its last message and at all later messages of the same sender.
        let last = match item {
            Item::Gap(_) => allowances::last_to_date(id),
            Item::Message(_) => id,
        };
        if sent.range(id..=last).all(|(_, sent)| late.must_skip(sent)) {
            return Err(format!("read {}, which was sent before it subscribed", describe(item)));
        }
        let is_old = sent.get(&id).is_some_and(|sent| sent.at < late.since);
        tally.grant(Allowance::OldShownAsNew, late.is_strict && is_old);
        Ok(())
    }

    /// Whether the subscriber has read or skipped this message, or read a gap that includes it.
    fn has_passed(&self, id: MessageId) -> bool {
        id.sequence <= self.position(id.origin)
    }

    /// The last sequence number reached for a sender; 0 if there is none.
    fn position(&self, origin: Origin) -> u64 {
        self.positions.get(&origin).map_or(0, |position| position.id.sequence)
    }

    /// Raises `latest_seen` to the stamp of this message.
    fn note_stamp(&mut self, sent: &AllSent, id: MessageId) {
        self.latest_seen = self.latest_seen.max(sent.get(&id).map(|it| (it.stamp_time, id)));
    }

    /// Notes what the node did in a step, whether or not the subscriber is stalled. The node is
    /// held to `timeout_max`, and to its own gap timeout if that is shorter.
    pub(super) fn on_step(
        &mut self,
        node: &Node,
        at: u64,
        timeout_max: Duration,
        sent: &AllSent,
        events: &[Event],
    ) {
        self.timeout = self.timeout.max(node.gap_timeout().min(timeout_max));
        for event in events {
            if let Event::Delivered { id, .. } = event {
                self.note_stamp(sent, *id);
                let offset =
                    sent.get(id).map(|it| i128::from(it.stamp_time) - stamp_clock_time(at));
                self.stamp_offset = self.stamp_offset.max(offset);
            }
        }
    }

    /// Checks the stamp of a message that the node has just sent. It must exceed every stamp that
    /// the node has seen, by roughly the time since the node saw that stamp. This must hold even if
    /// wall clocks were stepped.
    pub(super) fn on_accepted(&mut self, sent: &AllSent, id: MessageId) -> Result<(), String> {
        self.note_stamp(sent, id);
        let offset = sent.get(&id).map(|it| i128::from(it.stamp_time) - stamp_clock_time(it.at));
        self.stamp_offset = self.stamp_offset.max(offset);
        if let Some((offset, highest)) = offset.zip(self.stamp_offset)
            && offset + STAMP_SLACK_NS < highest
        {
            return Err(format!("stamped {id} too early by {} ns", highest - offset));
        }
        // `note_stamp` has made this message the latest, unless the node had seen a higher stamp.
        match self.latest_seen {
            Some((_, seen)) if seen != id => Err(format!("stamped {id} below {seen}")),
            _ => Ok(()),
        }
    }

    /// Reads and checks all that the subscription yields, and passes each item to `on_item`.
    pub(super) fn read(
        &mut self,
        node: &Node,
        at: u64,
        now: Now,
        reading: Reading<'_>,
        mut on_item: impl FnMut(&Item),
    ) -> Result<(), String> {
        let Reading { filter, keeps_items, sent, tally, .. } = reading;
        self.reading_since.get_or_insert(at);
        let would_rest = filter.is_some_and(|topic| self.would_rest(node, now, topic));

        loop {
            let subscription = self.subscription.get_or_insert_with(|| {
                let cursor = Cursor::from(self.positions.values().copied().collect::<Vec<_>>());
                self.is_from_beginning = self.positions.is_empty() && self.late.is_none();
                let is_new = self.late.is_some_and(|late| !late.has_subscribed);
                let start = if is_new { StartAt::Now } else { StartAt::Cursor(cursor) };
                let mut subscription = node.subscribe(filter.cloned(), start);
                if let Some(late) = self.late {
                    subscription.skip_older_than(now, late.elapsed());
                }
                subscription
            });

            let batch = match reading.history {
                Some(history) if subscription.is_replaying() => {
                    history.wake();
                    let copy = |_, payload: &[u8]| payload.to_vec();
                    let Ok(batch) = subscription.replay(now.wall, history, copy) else {
                        return Ok(());
                    };
                    self.has_replayed = !subscription.is_replaying();
                    batch
                }
                _ if self.has_replayed => return Ok(()),
                _ => node.read(now, subscription),
            };
            if let Some(item) = batch.items.first().filter(|_| would_rest) {
                return Err(format!("would have rested instead of reading {}", describe(item)));
            }
            if batch.is_empty() && !subscription.is_replaying() {
                self.may_rest = subscription.resting_filter().is_some();
                return Ok(());
            }

            for item in &batch.items {
                on_item(item);
                let first = match item {
                    Item::Message(message) => {
                        check_message(message, filter, sent)?;
                        self.check_order_across_starts(message.id, reading)?;
                        self.note_stamp(sent, message.id);
                        message.id
                    }
                    Item::Gap(gap) if gap.is_unnamed() => {
                        // The next audit finds the senders that are still delayed.
                        self.unnamed_gap_at = Some(at);
                        self.delayed.clear();
                        continue;
                    }
                    Item::Gap(gap) => check_gap(gap, node, sent).map(|()| gap.first)?,
                };
                self.check_new(item, sent, tally)?;
                self.advance(first, Position::after(item), filter, sent, tally)?;
            }

            for position in batch.skipped {
                // Sequence number 0 means that the node has forgotten this sender.
                if position.id.sequence == 0 {
                    let last = self.position(position.id.origin);
                    let pruned = self.pruned.entry(position.id.origin).or_default();
                    *pruned = last.max(*pruned);
                    self.positions.remove(&position.id.origin);
                    continue;
                }
                // Nothing was read, so every id up to and including this one was skipped.
                let next = MessageId { sequence: position.id.sequence + 1, ..position.id };
                self.advance(next, position, filter, sent, tally)?;
            }

            if keeps_items {
                self.items.extend(batch.items);
            }
        }
    }

    /// Returns whether a driver would leave the subscription unread in this step.
    fn would_rest(&mut self, node: &Node, now: Now, topic: &Topic) -> bool {
        let mut is_named = false;
        let wake = node.look_out(now, &mut self.lookout, |name| is_named |= name == topic.as_str());
        std::mem::take(&mut self.may_rest) && wake == Wake::Named && !is_named
    }

    /// Tells the node of a replay that has ended. Returns false if there was none.
    pub(super) fn end_replay(&mut self, node: &mut Node) -> bool {
        self.subscription.iter_mut().for_each(|subscription| node.on_replayed(subscription));
        std::mem::take(&mut self.has_replayed)
    }

    /// Checks that no message comes after one that has named it, or a later one, as its predecessor.
    fn check_order_across_starts(
        &mut self,
        id: MessageId,
        reading: Reading<'_>,
    ) -> Result<(), String> {
        let is_overtaken = self.succeeded.get(&id.origin).is_some_and(|last| id <= *last);
        if is_overtaken && !reading.tally.grant(Allowance::ForgottenSender, reading.may_forget) {
            return Err(format!("read {id} after its successor"));
        }

        self.succeeded.extend(reading.sent[&id].predecessor.map(|last| (last.origin, last)));
        Ok(())
    }

    /// Returns the predecessor that a sender's next message waits for, if the node holds that message.
    fn awaited_predecessor(
        &self,
        sent: &AllSent,
        member: &Member,
        origin: Origin,
    ) -> Option<MessageId> {
        let id = MessageId { origin, sequence: self.position(origin) + 1 };
        sent.get(&id)?.predecessor.filter(|last| member.holds(id) && !self.has_passed(*last))
    }

    /// Has the node count what the subscription has lost. Returns how many messages that adds.
    pub(super) fn count_losses(&mut self, node: &mut Node) -> u64 {
        let before = node.delivery_status().gap_messages;
        self.subscription.iter_mut().for_each(|subscription| node.count_losses(subscription));
        node.delivery_status().gap_messages - before
    }

    /// Advances a sender's position to `position`, after an item that began at the id `first`.
    ///
    /// Checks the ids between the old position and `first`, which were skipped without a gap. Each
    /// must be on a topic that `filter` excludes, clear a retained value, or predate a late
    /// subscription.
    fn advance(
        &mut self,
        first: MessageId,
        position: Position,
        filter: Option<&Topic>,
        sent: &AllSent,
        tally: &Tally,
    ) -> Result<(), String> {
        if self.has_passed(first.min(position.id)) {
            return Err(format!("read {} twice or out of order", first.min(position.id)));
        }

        let origin = first.origin;
        let is_filtered = |id: &MessageId| {
            sent.get(id).is_some_and(|sent| {
                sent.effect == Some(ValueEffect::Clears)
                    || filter.is_some_and(|it| sent.topic != *it)
            })
        };

        let skipped = self.position(origin) + 1..first.sequence;
        let skipped = skipped.map(|sequence| MessageId { origin, sequence });
        let dated = |id: &MessageId| self.late.zip(sent.get(id));
        let is_old = |id: &MessageId| dated(id).is_some_and(|(late, sent)| sent.at <= late.since);
        let mut new = skipped.clone().rev().take_while(|id| !is_old(id));
        if let Some(id) = new.find(|id| !is_filtered(id)) {
            // If a message seems to predate the subscription, so do its sender's earlier ones.
            let mut later = skipped.filter(|later| *later >= id).filter_map(|id| dated(&id));
            let seems_old = later.any(|(late, sent)| late.may_seem_old(sent));
            if !tally.grant(Allowance::NewSkippedAsOld, seems_old) {
                return Err(format!("skipped {id} without a gap"));
            }
        }

        self.positions.insert(origin, position);
        self.delayed.remove(&origin);
        Ok(())
    }

    /// Checks that no missing message delays its sender's later ones for too long. Call it after
    /// [`Subscriber::read`]. The time before the node last resumed from a pause does not count.
    pub(super) fn check_delay(
        &mut self,
        simulation: &Simulation,
        member: &Member,
    ) -> Result<(), String> {
        let at = simulation.at;
        for mut id in member.node.iter().flat_map(|node| node.last_known()) {
            // The wait of a successor is that for its predecessor.
            while let Some(last) =
                self.awaited_predecessor(&simulation.checker.sent, member, id.origin)
            {
                self.delayed.remove(&id.origin);
                id = last;
            }

            if !self.has_passed(id) {
                self.delayed.entry(id.origin).or_insert(Delay {
                    since: at,
                    extended_at: at,
                    had_neighbour: false,
                });
            }
        }

        let resumed_at = simulation.checker.resumed.get(&member.id).copied().unwrap_or(0);
        let since = |then: u64| Duration::from_nanos(at - then.max(resumed_at));
        let usual = self.timeout * GAP_TIMEOUTS;
        let on_exceeded = |waited: Duration, limit: Duration, what: String| {
            let miss = Miss::of_node(Bound::GapDelay, at, member.id, what);
            simulation.checker.misses.record(miss, waited.div_duration_f64(limit))
        };

        for (&origin, delay) in &mut self.delayed {
            let last = self.positions.get(&origin).map_or(0, |position| position.id.sequence);
            let id = MessageId { origin, sequence: last + 1 };
            let waited = since(delay.since);
            if simulation.may_arrive(member, id) || simulation.may_await_history(member, id) {
                delay.extended_at = at;
            } else if simulation.may_wait_for_partition(member, id, self.timeout) {
                simulation.allowances.grant(Allowance::PartitionWait, waited > usual + GRACE);
                delay.extended_at = at;
            }

            let limit = usual + GRACE;
            if since(delay.extended_at) > limit {
                delay.extended_at = delay.extended_at.max(simulation.turn_began_at(member, id));
            }
            if since(delay.extended_at) > limit {
                let needless = since(delay.extended_at);
                let what = format!("has waited for {id} for {needless:?} without a holder");
                on_exceeded(needless, limit, what)?;
            }

            delay.had_neighbour |= !simulation.neighbours(member.id.0).is_empty();
            let stall = if delay.had_neighbour { STALL_MIN + usual } else { Duration::ZERO };
            let configured = simulation.node_options.partition_wait.unwrap_or_default() + usual;
            let limit = stall.max(self.timeout * EXTENDED_GAP_TIMEOUTS).max(configured) + GRACE;
            if waited > limit {
                on_exceeded(waited, limit, format!("has waited for {id} for {waited:?}"))?;
            }

            // A gap would be a violation, so this time cannot count towards the bound.
            if simulation.allowances.grant(Allowance::ExtendedWait, waited > usual)
                && simulation.supplier(member, id).is_ok()
            {
                delay.since = at;
            }
        }
        Ok(())
    }
}

/// Names an item without its payload.
pub(super) fn describe(item: &Item) -> String {
    match item {
        Item::Message(message) => message.id.to_string(),
        Item::Gap(gap) => format!("a gap of {gap}"),
    }
}

/// How far a stamp clock advances in `at` nanoseconds of virtual time, at its slowest rate.
fn stamp_clock_time(at: u64) -> i128 {
    (at - at / STAMP_DECAY_DIVISOR).into()
}

/// Checks that a message was read exactly as it was sent, and matches the topic filter.
fn check_message(message: &Message, filter: Option<&Topic>, sent: &AllSent) -> Result<(), String> {
    let id = message.id;
    let sent = sent.get(&id).ok_or_else(|| format!("read {id}, which was never sent"))?;
    let altered = match () {
        () if sent.effect == Some(ValueEffect::Clears) => "kind of subscription",
        () if !sent.payload.matches(&message.payload) => "payload",
        () if message.topic != sent.topic || filter.is_some_and(|it| *it != sent.topic) => "topic",
        () if (message.stamp.time, message.stamp.id) != (sent.stamp_time, id) => "stamp",
        () if message.sent_at != sent.sent_at => "send time",
        () => return Ok(()),
    };
    Err(format!("read {id} with the wrong {altered}"))
}

/// Checks that a gap covers only messages that were sent and that the node does not hold.
fn check_gap(gap: &Gap, node: &Node, sent: &AllSent) -> Result<(), String> {
    if gap.first.origin != gap.last.origin || gap.first > gap.last || !sent.contains_key(&gap.last)
    {
        return Err(format!("read a gap of {gap}, which was never sent"));
    }
    match sent.range(gap.first..=gap.last).find(|(id, _)| node.holds(**id)) {
        Some((id, _)) => Err(format!("read a gap of {gap}, but holds {id}")),
        None => Ok(()),
    }
}
