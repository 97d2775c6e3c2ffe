//! Finds out whether an awaited message can still be had, so that a backlog is not taken for a loss.
//!
//! It can if a live peer has offered it. Otherwise the node asks its neighbours, in *rounds*. As in
//! RTPS, a holder answers with the ranges that it still has. The holder may be several hops away,
//! behind a narrow link, so questions and answers are flooded among the nodes that lack the ids.
//!
//! Each frame has a *token*, and is forwarded once. No node answers from hearsay, so the answers end
//! with the last holder, and the ledger's gap timers then run out.
//!
//! Silence proves nothing while an answer may be in a queue, so a node's own questions carry a
//! timestamp. Its echo refreshes the RTT, and shows that the answer would have arrived.
//!
//! The news that a retained value is *overdue* spreads and lapses in the same way.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::partition_wait::{PartitionWaits, Reachability, TIMEOUTS_DEFAULT};
use crate::broadcast::Broadcast;
use crate::broadcast::coordinator::delivery::GAP_NEIGHBOURS_MAX;
use crate::broadcast::transport::form::withheld;
use crate::config::NodeOptions;
use crate::datagram::extension::{Extension, Head, SearchStep};
use crate::datagram::frame::Frame;
use crate::datagram::purpose::Purpose;
use crate::effects::Effects;
use crate::ids::link::LinkState;
use crate::ids::set::{self, IdRange, IdSet};
use crate::ids::{MessageId, NodeId};
use crate::time::{Monotonic, round_trip};

/// The rounds in one gap timeout. One answer in all of them is enough.
const ROUNDS: u32 = 16;
/// A very short timeout gets fewer rounds, or a backlog would keep the node spinning.
const ROUND_MIN: Duration = Duration::from_millis(2);
/// A node floods the same news once per round. The nodes behind it may have shorter timeouts, so it
/// waits no longer than this, or half an RTT.
const REPEAT_AFTER_MAX: Duration = Duration::from_millis(250);
/// A supplied message may make no progress for as long as a node waits for a neighbour, and at least
/// for this time, because a short timeout shortens no queue.
const STALL_MIN: Duration = Duration::from_secs(300);
/// A relay stands by an offer for this many RTTs after its lapse or its source's latest answer. The
/// nodes behind it may have shorter timeouts.
const CONFIRMING_RTTS: u32 = 2;
/// A path has a long queue if its RTT exceeds twice the lowest by this much.
const QUEUE_MIN: Duration = Duration::from_millis(100);
/// An overdue value is confirmed after each heartbeat, and lapses no sooner than after this many.
const OVERDUE_HEARTBEATS: u32 = 4;
/// The most ranges in a frame, and their most bytes, so that it fits in one packet.
const RANGES_MAX: usize = 64;
const RANGE_BYTES_MAX: usize = 1_000;
/// The most questions, and the most answers, that a node floods in a round.
const FRAMES_PER_ROUND_MAX: u8 = 16;
const TOKENS_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub(in crate::broadcast) struct Search {
    /// When the node last looked for its own awaited messages.
    searched_at: Monotonic,
    /// That time, plus the strategy's delay as it was then.
    strategy_until: Monotonic,
    /// The first round since the node last had a live neighbour.
    pub(in crate::broadcast) isolated_since: Option<Monotonic>,
    /// When each neighbour was first asked since its latest echo.
    pub(in crate::broadcast) unechoed: BTreeMap<NodeId, Monotonic>,
    pub(super) partition_waits: PartitionWaits,
    questions: Flooded,
    answers: Flooded,
    /// Each peer's latest *held* answer, and when it came.
    confirmed: Vec<(NodeId, Monotonic, Vec<IdRange>)>,
    /// The tokens of the latest frames that it handled, oldest first.
    tokens: VecDeque<u64>,
    last_token: u64,
}

/// The ids that a node has flooded in the current round. Each goes out once, however many nodes
/// seek or hold it.
#[derive(Debug, Default)]
struct Flooded {
    since: Monotonic,
    ids: IdSet,
    frames: u8,
}

impl Flooded {
    /// Returns the part of `ranges` to flood now, if any.
    fn admit(
        &mut self,
        now: Monotonic,
        round: Duration,
        ranges: &[IdRange],
    ) -> Option<Vec<IdRange>> {
        if now.since(self.since) >= round {
            *self = Self { since: now, ..Self::default() };
        }
        let new = one_packet(ranges.iter().map(|range| self.ids.ids().missing_in(*range)));
        if new.is_empty() || self.frames == FRAMES_PER_ROUND_MAX {
            return None;
        }
        self.frames += 1;
        self.ids.extend(new.iter().copied());
        Some(new)
    }
}

/// Takes ranges from each list in turn until a packet is full, because a timer depends on the first.
fn one_packet(lists: impl Iterator<Item: Iterator<Item = IdRange>>) -> Vec<IdRange> {
    let ranked = lists.take(RANGES_MAX).flat_map(|list| list.take(RANGES_MAX).enumerate());
    let mut ranked: Vec<(usize, IdRange)> = ranked.collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    let mut ranges: Vec<_> = ranked.into_iter().take(RANGES_MAX).map(|(_, range)| range).collect();
    ranges.truncate(set::count_fitting(&ranges, RANGE_BYTES_MAX));
    ranges
}

impl Broadcast {
    /// Returns when the next round is due.
    pub(in crate::broadcast) fn gap_deadline(&self, fx: &Effects) -> Option<Monotonic> {
        let first = self.store.ledger.waiting_since()?;
        let searched_at = self.search.as_ref().map_or(Monotonic(0), |search| search.searched_at);
        Some(searched_at.max(first) + self.round(fx))
    }

    /// A timeout above the default adds rounds, because a full waiting room ends the wait sooner.
    fn round(&self, fx: &Effects) -> Duration {
        let timeout = self.delivery_options().gap_timeout.min(NodeOptions::DEFAULT.gap_timeout);
        (timeout.max(self.gap_timeout_min(fx)) / ROUNDS).max(ROUND_MIN)
    }

    fn search_time(&self, fx: &Effects) -> Duration {
        self.gap_timeout(fx).saturating_sub(self.strategy_delay(fx))
    }

    /// The time that the strategy gets before a search. It falls no faster than time passes, or a
    /// lower RTT could end a wait before the node has asked anyone.
    pub(in crate::broadcast) fn strategy_delay(&self, fx: &Effects) -> Duration {
        let earlier = self.search.as_ref().map(|search| search.strategy_until.since(fx.now));
        self.strategy.max_delay().max(earlier.unwrap_or_default())
    }

    fn repeat_after(&self, fx: &Effects) -> Duration {
        let rtt = fx.sessions.overall_rtt().smoothed().unwrap_or_default();
        self.round(fx).min(REPEAT_AFTER_MAX.max(rtt / 2))
    }

    /// Runs a round if it is due, and gives up on the messages that have timed out.
    pub(in crate::broadcast) fn tick_gaps(
        &mut self,
        fx: &mut Effects,
        members: Option<&dyn Reachability>,
    ) {
        if fx.counters.partition_waits > 0 && self.store.ledger.waiting_since().is_none() {
            // The ledger has forgotten the last awaited sender, so no round will end its wait.
            self.update_partition_waits(fx, members);
        }

        let Some(due) = self.gap_deadline(fx).filter(|due| *due <= fx.now) else { return };
        let timeout = self.gap_timeout(fx);
        let wait_max = timeout.saturating_mul(TIMEOUTS_DEFAULT).max(self.partition_wait(fx));
        let round = self.round(fx);
        let was_suspended = fx.now.since(due) > self.search_time(fx) / 2;
        let is_whole_cluster =
            self.catch_up.is_done() && !members.is_some_and(Reachability::has_other_members);
        let awaits_neighbour = self.links.alive().next().is_none() && !is_whole_cluster && {
            let since = self.search.get_or_insert_default().isolated_since.get_or_insert(fx.now);
            // The handshake after a neighbour's restart is no isolation, or a crash loop would put
            // off every gap.
            let handshake = fx.sessions.overall_rtt().smoothed().unwrap_or_default() * 2;
            (handshake.min(timeout / 4)..wait_max - timeout).contains(&fx.now.since(*since))
        };

        let (token, sought) = self.search_awaited(fx, round, !awaits_neighbour && !was_suspended);
        let may_answer_be_queued = self.may_answer_be_queued(fx);

        self.update_partition_waits(fx, members);

        if !may_answer_be_queued {
            let waits = &self.search.get_or_insert_default().partition_waits;
            let is_postponed = |origin| waits.postpones(origin);
            let progress_at = |id| self.downloads.as_ref()?.progress_at(id);
            self.store.ledger.tick(
                fx.now,
                timeout,
                wait_max.max(STALL_MIN),
                progress_at,
                is_postponed,
            );
        }
        self.send_question(fx, token, sought);
        // A hole may have stopped closing the receive window.
        self.recovery.repair.may_request = true;

        let (anti_entropy, mut cx) = self.anti_entropy_with(fx);
        anti_entropy.dates.tick(&mut cx);
    }

    /// Whether a neighbour's datagrams still arrive long after a question, but not its echo. That
    /// holds up a gap timer for a bounded time, because the questions may be getting lost.
    fn may_answer_be_queued(&self, fx: &Effects) -> bool {
        let timeout = self.gap_timeout(fx);
        let wait_max = timeout.saturating_add(timeout.max(fx.config.timing.suspect_after));
        let echo_time = self.search_time(fx) / 4;
        let mut unechoed = self.search.iter().flat_map(|search| &search.unechoed);
        self.store.ledger.waiting_since().is_some_and(|since| fx.now < since + wait_max)
            && unechoed.any(|(node, asked)| fx.sessions.heard_at(*node) > Some(*asked + echo_time))
    }

    /// Returns this round's token, and the awaited ids that no peer offers. Unless the node
    /// `could_ask`, it presumes that all can be had.
    fn search_awaited(
        &mut self,
        fx: &mut Effects,
        round: Duration,
        could_ask: bool,
    ) -> (u64, Vec<IdRange>) {
        // The strategy gets its own time to deliver a message first.
        let delay = self.strategy_delay(fx);
        let mut timed = self.store.ledger.timed_ranges(fx.now - round - delay);
        let search = self.search.get_or_insert_default();
        search.searched_at = fx.now;
        search.strategy_until = fx.now + delay;

        timed.retain(|range| {
            let offered =
                self.store.ledger.unsupplied(*range).find_map(|ids| {
                    self.first_offered(fx, ids, self.last_progress(ids.first_id()), 0)
                });
            if let Some(ids) = if could_ask { offered } else { Some(*range) } {
                self.store.ledger.on_supplied(ids);
            }
            self.store.ledger.unsupplied(*range).next().is_some() && !self.is_parked(range.origin)
        });

        // Senders that do not fit in one packet take turns.
        let token = self.new_token(fx);
        let first = token.checked_rem(timed.len() as u64).unwrap_or(0);
        timed.rotate_left(first as usize);
        let ids = one_packet(timed.iter().map(|range| self.store.ledger.unsupplied(*range)));

        let is_asking = !ids.is_empty() && fx.config.spreading.repair;
        let unechoed = &mut self.search.get_or_insert_default().unechoed;
        let before = std::mem::take(unechoed);
        for node in self.links.alive().take(GAP_NEIGHBOURS_MAX).map(|link| link.node) {
            if is_asking {
                unechoed.insert(node, before.get(&node).copied().unwrap_or(fx.now));
            }
        }

        (token, ids)
    }

    /// Floods the question, without the ids that this round has given up: no answer could save them.
    fn send_question(&mut self, fx: &mut Effects, token: u64, mut sought: Vec<IdRange>) {
        let given_up = |origin| self.store.ledger.entry(origin).map(|entry| entry.given_up);
        sought.retain(|ids| ids.last() > given_up(ids.origin));
        self.flood(fx, None, token, SearchStep::Sought(sought));

        let unechoed = &self.search.get_or_insert_default().unechoed;
        for node in self.links.alive().map(|link| link.node) {
            if unechoed.contains_key(&node) {
                fx.send_for(
                    Purpose::Repair,
                    node,
                    &Frame::Timestamp(round_trip::timestamp(fx.now)),
                );
            }
        }
    }

    /// Returns the first ids in `range` that a live peer has offered or is sending.
    ///
    /// The peer may have evicted them since. So after half a gap timeout and `extra_rtts` without
    /// progress since `progress_at`, the offer *lapses* if a search can confirm it.
    fn first_offered(
        &self,
        fx: &Effects,
        range: IdRange,
        progress_at: Option<Monotonic>,
        extra_rtts: u32,
    ) -> Option<IdRange> {
        let is_recent = |at| fx.now.since(at) < fx.config.timing.suspect_after;

        let may_lapse = self.store.ledger.awaits_few_senders();
        let lapses_at = progress_at.map(|at| at + self.search_time(fx) / 2);
        let has_lapsed = |node| {
            let extra = fx.sessions.rtt(node).smoothed().unwrap_or_default() * extra_rtts;
            let until = lapses_at.max(self.confirmed_at(node, range.first_id()));
            may_lapse && until.is_none_or(|at| fx.now > at + extra)
        };

        let is_trusted = |node| match self.links.to(node) {
            _ if has_lapsed(node) && fx.config.spreading.repair => false,
            Some(record) => record.link.state == LinkState::Alive,
            None => fx.sessions.heard_at(node).is_some_and(is_recent),
        };
        self.first_offered_by(fx, range, is_trusted)
    }

    fn first_offered_by(
        &self,
        fx: &Effects,
        range: IdRange,
        is_trusted: impl Fn(NodeId) -> bool + Copy,
    ) -> Option<IdRange> {
        let downloading =
            self.downloads.as_ref().and_then(|all| all.first_supplied(fx, range, is_trusted));
        let offered = self.recovery.repair.first_offered(&self.store, range, is_trusted);
        downloading.map(IdRange::one).into_iter().chain(offered).min_by_key(|ids| ids.first)
    }

    /// Whether a neighbour has announced `id` while it was still receiving it, and its confirmation may
    /// be in a long queue. Both the gap timer and the download must have advanced lately, because the
    /// first also does when an earlier message is given up, and the second when it is repeated.
    ///
    /// Without a queue the search is quick, and each node that an announcement reaches would otherwise
    /// prolong the wait for a message that nobody has.
    fn awaits_confirmation(&self, fx: &Effects, id: MessageId, progress_at: Monotonic) -> bool {
        let Some(downloads) = &self.downloads else { return false };
        let Some(changed_at) = downloads.changed_at(id) else { return false };

        let may_be_queued = |node| {
            let rtt = fx.sessions.rtt(node);
            let Some((latest, lowest)) = rtt.latest().zip(rtt.lowest()) else { return false };
            latest > lowest * 2 + QUEUE_MIN
                && fx.now <= progress_at.min(changed_at) + latest * CONFIRMING_RTTS
                && self.links.alive().any(|link| link.node == node)
        };
        self.stalled_since(id).is_some() && downloads.sources(id).any(may_be_queued)
    }

    /// Returns the time of a peer's latest *held* answer, if that named `id`.
    fn confirmed_at(&self, node: NodeId, id: MessageId) -> Option<Monotonic> {
        let (_, at, held) = self.search.as_ref()?.confirmed.iter().find(|(it, ..)| *it == node)?;
        held.iter().any(|ids| ids.first_id() <= id && Some(id) <= ids.last_id()).then_some(*at)
    }

    /// Whether the node waits for an earlier message of the same sender.
    fn awaits_earlier(&self, id: MessageId) -> bool {
        self.store.ledger.awaited(id.origin, 1, id.sequence.saturating_sub(1)).next().is_some()
    }

    /// Returns the last progress of the gap timer that covers a message. Once the message is given up,
    /// its sender's timer shows the progress of later ones.
    fn stalled_since(&self, id: MessageId) -> Option<Monotonic> {
        let ledger = &self.store.ledger;
        let is_given_up = ledger.entry(id.origin).is_some_and(|it| id.sequence <= it.given_up);
        ledger.stalled_since(id.origin).filter(|_| !is_given_up)
    }

    /// Returns when the wait for a message began, or last advanced.
    fn last_progress(&self, id: MessageId) -> Option<Monotonic> {
        let downloads = self.downloads.as_ref();
        match self.stalled_since(id) {
            // The gap timer outlives requests and downloads, so repeating those is no progress.
            Some(since) => downloads.and_then(|all| all.progress_at(id)).max(Some(since)),
            // A relay may fetch a message before it has a timer for it.
            None => {
                let requested = self.recovery.repair.wanted.get(&id).map(|it| it.first_requested);
                downloads.and_then(|all| all.changed_at(id)).max(requested)
            }
        }
    }

    pub(in crate::broadcast) fn on_search(
        &mut self,
        fx: &mut Effects,
        from: NodeId,
        token: u64,
        step: &SearchStep,
    ) {
        let onward = match step {
            SearchStep::Sought(ids) => SearchStep::Sought(self.answer(fx, from, ids)),
            SearchStep::Held(ids) | SearchStep::Coming(ids) => {
                let mut lacking = self.lacking(ids);
                lacking.iter().for_each(|range| self.store.ledger.on_supplied(*range));
                if matches!(step, SearchStep::Held(_)) {
                    let confirmed = &mut self.search.get_or_insert_default().confirmed;
                    let is_asked = |node| {
                        self.links.to(node).is_some() || self.recovery.repair.is_fetching_from(node)
                    };
                    confirmed.retain(|(node, ..)| *node != from && is_asked(*node));
                    confirmed.push((from, fx.now, lacking.clone()));

                    let (_, mut cx) = self.anti_entropy_with(fx);
                    // What only the nodes behind this one await has no timer here to end a deferral.
                    let mut wanted = lacking.clone();
                    wanted.retain(|range| {
                        cx.store.ledger.stalled_since(range.origin).is_none()
                            || !cx.defer_offer(from, range)
                    });
                    self.recovery.repair.add_offers(fx, &self.store, from, &wanted);
                }

                lacking.retain(|range| self.can_promise(range));
                SearchStep::Coming(lacking)
            }
            SearchStep::Overdue(heads) => SearchStep::Overdue(self.mark_overdue(fx, heads)),
        };

        if fx.is_relaying {
            self.flood(fx, Some(from), token, onward);
        }
    }

    /// Stops awaiting the predecessors of a message behind the horizon, which would be refused too.
    /// One that is on its way may be a new retained value, so the wait goes on then.
    pub(in crate::broadcast) fn give_up_before(&mut self, id: MessageId) {
        let Some(earlier) = IdRange::between(0, id) else { return };
        let offered = self.recovery.repair.first_offered(&self.store, earlier, |_| true);
        let arriving = self.store.arriving().and_then(|it| it.ids().common_with(earlier).next());
        if offered.or(arriving).is_none() {
            self.store.ledger.give_up(id.origin, id.sequence);
        }
    }

    /// A node refuses the messages that it has forgotten, so nobody may wait for them to come its way.
    fn can_promise(&self, range: &IdRange) -> bool {
        !self.store.ledger.may_have_forgotten(range.origin)
            || self.store.is_arriving(range.first_id())
    }

    fn lacking(&self, ids: &[IdRange]) -> Vec<IdRange> {
        one_packet(ids.iter().map(|range| self.store.known().missing_in(*range)))
    }

    /// Tells a peer which of `sought` this node can supply. Returns those to ask other nodes for.
    fn answer(&mut self, fx: &mut Effects, to: NodeId, sought: &[IdRange]) -> Vec<IdRange> {
        let mut sought = sought.to_vec();
        sought.retain(|range| fx.may_forward(range.first_id()));

        let withheld = withheld(fx, &self.store).unwrap_or_default();
        let held = one_packet(sought.iter().map(|range| {
            self.store.held().common_with(*range).flat_map(|ids| withheld.ids().missing_in(ids))
        }));

        let mut coming = Vec::new();
        let mut onward = Vec::new();
        for range in self.lacking(&sought) {
            // A node that is still busy with earlier messages may hold an old offer of this one.
            let id = range.first_id();
            let progress_at = self.last_progress(id).filter(|_| !self.awaits_earlier(id));
            let promised =
                self.first_offered(fx, range, progress_at, CONFIRMING_RTTS).or_else(|| {
                    self.awaits_confirmation(fx, id, progress_at?).then(|| IdRange::one(id))
                });
            coming.extend(promised.filter(|ids| self.can_promise(ids)));
            let offered = self.first_offered(fx, range, progress_at, 0);
            let more =
                offered.map_or(Some(range.more), |ids| (ids.first - range.first).checked_sub(1));
            onward.extend(more.map(|more| IdRange { more, ..range }));
        }
        coming.truncate(set::count_fitting(&coming, RANGE_BYTES_MAX));

        let held = (!held.is_empty()).then_some(SearchStep::Held(held));
        let coming = (!coming.is_empty()).then_some(SearchStep::Coming(coming));
        for step in held.into_iter().chain(coming) {
            let token = self.new_token(fx);
            fx.send_repair(to, &Extension::Search { token, step });
        }

        onward
    }

    /// Handles values that the neighbour `holder` has had for a gap timeout, and this node lacks.
    pub(in crate::broadcast) fn on_overdue(
        &mut self,
        fx: &mut Effects,
        holder: NodeId,
        heads: &[Head],
    ) {
        let heads = self.mark_overdue(fx, heads);
        // What a node fetches while it catches up is no news to the others.
        if !heads.is_empty() && self.catch_up.is_done() && fx.is_relaying {
            let token = self.new_token(fx);
            self.flood(fx, Some(holder), token, SearchStep::Overdue(heads));
        }
    }

    /// Makes the topics unknown for a while. Returns the heads that are news in this round.
    fn mark_overdue(&mut self, fx: &mut Effects, heads: &[Head]) -> Vec<Head> {
        let stale_before = fx.now - self.repeat_after(fx);
        let mut heads = heads.to_vec();
        heads.retain(|head| {
            // Setting an unknown topic again must win over its head.
            self.stamps.observe(fx.now, head.stamp.time);
            self.store.set_overdue(fx.now, stale_before, head, &fx.config.limits)
        });
        self.evict(fx);
        heads
    }

    /// Forgets the overdue values that no holder confirms any more.
    pub(in crate::broadcast) fn tick_overdue(&mut self, fx: &mut Effects) {
        if self.store.has_overdue() {
            let heartbeats = fx.config.timing.summary_interval_max * OVERDUE_HEARTBEATS;
            self.store.lapse_overdue(fx.now - self.gap_timeout(fx).max(heartbeats));
            self.evict(fx);
        }
    }

    /// Sends what is new in `step` to the live neighbours, except the one that it came `from`. A
    /// question also goes to any other peer whose offer it has to confirm, and to a sender that has
    /// answered a probe.
    fn flood(&mut self, fx: &mut Effects, from: Option<NodeId>, token: u64, step: SearchStep) {
        let round = self.repeat_after(fx);
        let Search { questions, answers, tokens, .. } = &mut **self.search.get_or_insert_default();
        if !fx.config.spreading.repair || tokens.contains(&token) {
            return;
        }

        // A question that another has made needless stays so if it arrives again by a longer path.
        let is_question = matches!(&step, SearchStep::Sought(ids) if !ids.is_empty());
        let step = match step {
            SearchStep::Sought(ids) => questions.admit(fx.now, round, &ids).map(SearchStep::Sought),
            SearchStep::Held(ids) | SearchStep::Coming(ids) => {
                answers.admit(fx.now, round, &ids).map(SearchStep::Coming)
            }
            SearchStep::Overdue(heads) => (!heads.is_empty()).then_some(SearchStep::Overdue(heads)),
        };

        if step.is_some() || is_question {
            if tokens.len() == TOKENS_MAX {
                tokens.pop_front();
            }
            tokens.push_back(token);
        }
        let Some(step) = step else { return };

        let sought = if let SearchStep::Sought(ids) = &step { &ids[..] } else { &[] };
        let has_offered = |node| {
            sought.iter().any(|ids| self.first_offered_by(fx, *ids, |it| it == node).is_some())
        };
        let sources =
            self.recovery.repair.sources.keys().copied().filter(|node| has_offered(*node));
        let is_reached =
            |origin| self.search.as_ref().is_some_and(|it| it.partition_waits.has_reached(origin));
        let senders = sought.iter().filter(|ids| is_reached(ids.origin)).map(|ids| ids.origin.node);
        let others =
            BTreeSet::from_iter(sources.chain(senders).filter(|it| self.links.to(*it).is_none()));

        let frame = Extension::Search { token, step };
        for to in
            self.links.alive().map(|link| link.node).chain(others).filter(|to| Some(*to) != from)
        {
            fx.send_repair(to, &frame);
        }
    }

    fn new_token(&mut self, fx: &Effects) -> u64 {
        let last = &mut self.search.get_or_insert_default().last_token;
        *last = set::mix(*last ^ fx.now.0 ^ set::mix(fx.config.node.0.into()));
        *last
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::network::TestNetwork;

    /// Returns the milliseconds until node 1, with a timeout of 100 ms, gives up a message. Every
    /// 10 ms it gets `frame` from its neighbour, and nothing else.
    fn wait_for_gap(frame: fn(u32) -> Option<Frame<'static>>) -> u32 {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        network.run(Duration::from_secs(3));
        network.filter = Box::new(|_, _, _| false);
        let (now, node) = (network.now(), network.node(1));
        let gap_timeout = Duration::from_millis(100);
        node.set_options(NodeOptions { gap_timeout, ..NodeOptions::default() });
        node.broadcast.store.ledger.expect(now.monotonic, &[IdRange::one(MessageId::new(3, 1, 1))]);
        let has_gap = |_: &u32| {
            if let Some(frame) = frame(round_trip::timestamp(network.now().monotonic)) {
                network.feed(1, 2, &[frame]);
            }
            network.run(Duration::from_millis(10));
            network.node(1).broadcast.store.ledger.gap_count() > 0
        };
        (10..5_000).step_by(10).find(has_gap).unwrap()
    }

    #[test]
    fn gap_waits_only_for_an_answer_behind_other_datagrams() {
        let silent = wait_for_gap(|_| None);
        let answering = wait_for_gap(|now| Some(Frame::Echo(now)));
        let queued = wait_for_gap(|now| Some(Frame::Timestamp(now)));
        assert_eq!([silent, answering, queued].map(|millis| millis / 100), [1, 1, 21]);
    }
}
