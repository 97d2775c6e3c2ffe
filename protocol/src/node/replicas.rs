//! Confirmed sends: counts the other nodes that hold messages.

use std::time::Duration;

use super::Node;
use crate::broadcast::Broadcast;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, PeerAddr};
use crate::report::delivery::Confirmed;
use crate::report::survey::{Member, Query, QueryResult};
use crate::time::Now;

/// A survey waits for a member for this many RTTs of the farthest neighbour, because a route may
/// cross several such links. It waits at least for the minimum, because links beyond the neighbours
/// may be longer.
const SURVEY_RTTS: u32 = 8;
const SURVEY_TIMEOUT_MIN: Duration = Duration::from_secs(2);
/// How long a survey goes on at least, once enough members have answered but some lack the message.
const REPEAT_AFTER_MIN: Duration = Duration::from_millis(100);

impl Node {
    /// Returns how many other nodes are known to hold a message. Also probes the neighbours for two
    /// more seconds, or until `wanted` nodes hold it. Call it again after each input.
    ///
    /// The count covers neighbours that store the message and nodes that it has passed through. To
    /// count further nodes, [survey](Node::survey) them with [`Query::PayloadBytes`](crate::Query).
    pub fn replicas(&mut self, now: Now, id: MessageId, wanted: usize) -> usize {
        self.watch_replicas(now, id, 1, wanted);
        self.confirmed(now, id, 1, wanted).replicas
    }

    /// Returns how many other nodes are alive, if that is known to be fewer than `wanted`. Not a
    /// stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn too_few_members(&self, wanted: usize) -> Option<usize> {
        let neighbours = self.broadcast.links.alive().take(wanted).count();
        if neighbours == wanted {
            return None;
        }
        if neighbours == 0 {
            return Some(0);
        }

        // Without a table, or with members that keep none, any number may be behind the neighbours.
        let table = self.member_table.as_ref()?;
        let may_miss_members = !table.is_complete() && self.broadcast.catch_up.is_done();
        let others = table.live_members().saturating_sub(1).max(neighbours);
        (others < wanted && !may_miss_members).then_some(others)
    }

    /// Probes the neighbours for `count` consecutive messages, for two more seconds or until `wanted`
    /// nodes hold each. Not a stable API.
    #[doc(hidden)]
    pub fn watch_replicas(&mut self, now: Now, first: MessageId, count: u32, wanted: usize) {
        self.fx.set_time(now);
        let Some(ids) = range(first, count) else { return };

        let Broadcast { holders, store, links, .. } = &mut self.broadcast;
        let (receipts, _) = holders.receipts(&self.fx, store, links);
        receipts.watch(self.fx.now, ids, wanted);
    }

    /// Returns how many of those messages, from the first on, have `wanted` replicas. Not a stable API.
    #[doc(hidden)]
    pub fn confirmed(
        &mut self,
        now: Now,
        first: MessageId,
        count: u32,
        wanted: usize,
    ) -> Confirmed {
        self.fx.set_time(now);
        let Some(ids) = range(first, count) else { return Confirmed::default() };

        let Broadcast { holders, store, links, .. } = &mut self.broadcast;
        let (receipts, cx) = holders.receipts(&self.fx, store, links);
        receipts.confirmed(self.fx.now, cx, ids, wanted)
    }

    /// Looks beyond the neighbours for the replicas of watched messages, if that is necessary. A
    /// message `is_awaited` if it is the first that a caller lacks. Call this after each input, and
    /// before [`Node::next_survey`]. Not a stable API.
    #[doc(hidden)]
    pub fn survey_replicas(&mut self, now: Now, is_awaited: &dyn Fn(MessageId) -> bool) {
        if self.broadcast.holders.counts_replicas() {
            self.fx.set_time(now);
            self.end_replica_survey();
            self.start_replica_survey(now, is_awaited);
        }
    }

    /// Returns a timeout for a survey that members can meet. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn survey_timeout(&self) -> Duration {
        let links = self.broadcast.links.alive();
        let rtts = links.filter_map(|link| self.fx.sessions.likely_rtt(link.node).smoothed());
        SURVEY_TIMEOUT_MIN.max(rtts.max().unwrap_or_default() * SURVEY_RTTS)
    }

    fn start_replica_survey(&mut self, now: Now, is_awaited: &dyn Fn(MessageId) -> bool) {
        let Broadcast { holders, store, links, .. } = &mut self.broadcast;
        let (receipts, cx) = holders.receipts(&self.fx, store, links);
        if receipts.survey.is_some() {
            return;
        }
        let Some(question) = receipts.next_question(&self.fx, cx, is_awaited) else { return };

        // If too many surveys are running, the next call tries again.
        let started = self.survey(now, Query::PayloadBytes(question.id), self.survey_timeout());

        let Broadcast { holders, store, links, .. } = &mut self.broadcast;
        let (receipts, _) = holders.receipts(&self.fx, store, links);
        receipts.survey = started.ok().map(|survey| (survey, question));
    }

    /// Ends the running survey as soon as its result is certain or no longer needed. A silent member
    /// thus delays nobody if the others are enough.
    fn end_replica_survey(&mut self) {
        let Broadcast { holders, store, links, .. } = &mut self.broadcast;
        let (receipts, cx) = holders.receipts(&self.fx, store, links);
        let Some((survey, question)) = receipts.survey else { return };
        let surveys = self.surveys.get_or_insert_default();

        if receipts.is_open(cx, question) {
            let senders = [self.fx.config.node, question.id.origin.node];
            let others =
                || surveys.answered(survey).filter(|member| !senders.contains(&member.node));
            let found: Vec<PeerAddr> = others().filter_map(as_holder).collect();
            let answered: Vec<_> = others().map(|member| member.node).collect();

            // The survey may have overtaken the message. Asking again is then quicker than waiting
            // for a silent member. That wait grows, in case the member is only far away.
            let may_repeat = answered.len() >= question.wanted
                && self.fx.now.since(question.asked_at) > question.waited.max(REPEAT_AFTER_MIN);
            if found.len() < question.wanted && surveys.is_running(survey) && !may_repeat {
                return;
            }
            receipts.on_survey(&mut self.fx, cx, question, &found, &answered);
        }

        surveys.cancel(survey);
        receipts.survey = None;
    }
}

/// Returns `None` if the range is empty or invalid.
fn range(first: MessageId, count: u32) -> Option<IdRange> {
    let ids = IdRange { more: count.checked_sub(1)?.into(), ..IdRange::one(first) };
    ids.last().map(|_| ids)
}

/// Only a member that holds the message can report the length of its payload.
fn as_holder(member: &Member) -> Option<PeerAddr> {
    let holds = matches!(member.answer.as_ref()?.result, QueryResult::PayloadBytes(Some(_)));
    holds.then_some(PeerAddr { node: member.node, addr: member.addr? })
}
