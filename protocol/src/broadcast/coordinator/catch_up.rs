//! Connects the [rules of catching up](crate::broadcast::catch_up) with frames and anti-entropy.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mark::Held;
pub(crate) use mark::{Mark, Members};

use super::Broadcast;
use crate::broadcast::anti_entropy::heads::Refusal;
use crate::broadcast::catch_up::{CatchUp, Holdings, PATIENCE, Reach, Wait};
use crate::datagram::extension::{CatchingUp, CaughtUp, Extension, FETCHING_MAX, Fetching, Lacked};
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::ids::link::{Link, LinkChange, LinkState};
use crate::ids::set::{IdRange, IdSet};
use crate::time::Monotonic;

mod mark;

/// The frames that an attempt owes to its neighbours.
#[derive(Debug, Default)]
pub(super) struct Owed {
    /// The neighbours that wait for an answer, and when their attempts began.
    answers: BTreeMap<NodeId, Monotonic>,
    /// The neighbours that have just been sent a heartbeat.
    reports: Vec<NodeId>,
    /// The date of the latest lead or hearsay that was passed on without waiting for a heartbeat.
    announced: Option<Monotonic>,
    /// The end of the wait for running members, until the comparisons have begun.
    pub(super) compares_at: Option<Monotonic>,
}

impl Broadcast {
    /// Advances a node that has not caught up. Call this after each flush of broadcast. Returns the
    /// neighbours for which the node has just vouched, which need its summaries.
    pub(crate) fn update_catch_up(
        &mut self,
        fx: &mut Effects,
        reach: Reach,
        members: &dyn Members,
    ) -> Vec<NodeId> {
        let owed = self.owed.take().filter(|_| self.catch_up.attempt().is_some());
        let Self { catch_up, store, anti_entropy, links, .. } = self;
        if let Some(attempt) = catch_up.attempt_mut() {
            // A neighbour's first summary can come an RTT after its first heartbeat, or be lost.
            links.alive().for_each(|link| attempt.on_neighbour(link.node));
            // A member to which the node cannot link may be in a cluster that has caught up. A key
            // exchange that is under way does not count: in a large cluster, some always is.
            if fx.sessions.mismatches().iter().any(|mismatch| mismatch.is_lasting(fx.now)) {
                attempt.on_lead(fx.now);
            }
        }
        catch_up.update(fx.now, reach, &Held { store, heads: &anti_entropy.heads, members });
        self.store.spares = fx.config.spreading.repair;
        self.links.expects_more = self.catch_up.attempt().is_some_and(|it| it.is_new(fx.now));

        if !self.catch_up.is_done() {
            self.update_first_catch_up(fx);
            self.owed = owed;
            self.send_owed(fx, members);
            return Vec::new();
        }

        if self.refusal().is_some() {
            self.catch_up = CatchUp::Refusing;
        }
        self.first_catch_up.knows_stamps = true;
        self.first_catch_up.was_alone = self.links.alive().next().is_none();
        if !self.first_catch_up.was_alone {
            self.first_catch_up.end.get_or_insert(self.store.messages.end);
        }

        let answers = owed.map(|owed| owed.answers).unwrap_or_default();
        answers.iter().for_each(|(to, began)| self.vouch(fx, *to, *began));
        answers.into_keys().collect()
    }

    /// Returns a live neighbour that holds a retained value which this node's limits refuse.
    fn refusal(&self) -> Option<(NodeId, Refusal)> {
        let heads = &self.anti_entropy.heads;
        self.links
            .alive()
            .find_map(|link| Some((link.node, heads.refusal(link.node, &self.store)?)))
    }

    /// Whether the node is refusing, but the value has been replaced or its holders are gone. It must
    /// then compare again, because a new neighbour may hold the value too.
    pub(crate) fn has_refusal_ended(&self) -> bool {
        matches!(self.catch_up, CatchUp::Refusing) && self.refusal().is_none()
    }

    fn send_owed(&mut self, fx: &mut Effects, members: &dyn Members) {
        let Some(attempt) = self.catch_up.attempt() else { return };
        let is_new = self.owed.is_none();
        let owed = self.owed.get_or_insert_default();

        let mut to_compare = Vec::new();
        if fx.now < attempt.found_by() {
            owed.compares_at = Some(attempt.found_by());
        } else if owed.compares_at.take().is_some() {
            to_compare.extend(attempt.neighbours());
        }

        let news = attempt.lead_at.max(attempt.hearsay.values().max().copied());
        if is_new || news > owed.announced.map(|at| at + fx.config.timing.summary_interval_max) {
            owed.announced = news;
            for link in Vec::from_iter(self.links.alive()) {
                self.ask_for_voucher(fx, link.node);
            }
        }

        to_compare.into_iter().for_each(|node| self.compare_for_mark(fx, node));
        self.send_reports(fx, members);
    }

    /// Tells a peer that the node is catching up, if it is.
    pub(super) fn ask_for_voucher(&mut self, fx: &mut Effects, to: NodeId) {
        let Some(attempt) = self.catch_up.attempt() else { return };
        let lead_age_ms = attempt.lead_at.map(|at| age_ms(fx, at));
        send(fx, to, &Extension::CatchingUp(CatchingUp { began: attempt.began, lead_age_ms }));
        let reports = &mut self.owed.get_or_insert_default().reports;
        reports.extend((!reports.contains(&to)).then_some(to));
    }

    /// Sends the hearsay, which only a flush can do, because it needs the member table.
    fn send_reports(&mut self, fx: &mut Effects, members: &dyn Members) {
        let peers = std::mem::take(&mut self.owed.get_or_insert_default().reports);
        let Some(attempt) = self.catch_up.attempt().filter(|_| !peers.is_empty()) else { return };

        let ids = self.recovery.repair.fetching().chain(self.arriving()).take(FETCHING_MAX * 16);
        let owners = attempt.neighbours().filter(|node| members.is_kept_by(*node)).collect();
        let fetching = Mark { ids: ids.collect(), owners, ..Mark::default() };

        let is_confirmed = |item: &Lacked| matches!(item, Lacked::Messages(ids) if self.is_fetching(self.store.known().missing_in(*ids)));
        let confirmed = Vec::from_iter(attempt.hearsay.keys().copied().filter(is_confirmed));
        let Some(attempt) = self.catch_up.attempt_mut() else { return };
        confirmed.into_iter().for_each(|item| attempt.on_hearsay(item, fx.now));

        let held = Held { store: &self.store, heads: &self.anti_entropy.heads, members };
        let report = attempt.report(fx.now, &fetching).into_iter();
        let report = report.filter(|(item, _)| fx.is_relaying && held.lacks(*item));
        let mut report =
            Vec::from_iter(report.map(|(item, at)| Fetching { age_ms: age_ms(fx, at), item }));
        report.sort_by_key(|entry| entry.age_ms);
        report.truncate(FETCHING_MAX);
        if report.is_empty() {
            return;
        }

        let frame = Extension::Fetching(report);
        peers.into_iter().for_each(|to| send(fx, to, &frame));
    }

    fn arriving(&self) -> impl Iterator<Item = IdRange> {
        self.store.arriving().into_iter().flat_map(|arriving| arriving.ids().iter())
    }

    /// Returns whether any of the first `missing` messages is on offer or on its way.
    fn is_fetching(&self, missing: impl Iterator<Item = IdRange>) -> bool {
        let mut ids = missing.take(FETCHING_MAX).map(|ids| ids.first_id());
        ids.any(|id| self.store.is_arriving(id) || self.recovery.repair.is_fetching(id))
    }

    /// Compares ids with a neighbour, if its mark is not taken yet, or it may have evicted the rest.
    pub(super) fn compare_for_mark(&mut self, fx: &mut Effects, node: NodeId) {
        let Some(attempt) = self.catch_up.attempt() else { return };
        let Some(from) = attempt.compares_from(node).filter(|from| *from <= fx.now) else { return };
        let is_stuck =
            |mark: &Mark| !mark.ids.is_empty() && !self.is_fetching(mark.missing(&self.store));
        if attempt.mark(node).is_none_or(is_stuck) {
            let (anti_entropy, mut cx) = self.anti_entropy_with(fx);
            anti_entropy.list_all(&mut cx, node, from);
        }
    }

    /// Handles a heartbeat's summary. If it equals this node's, `recent` has the ids that it left out.
    pub(super) fn on_neighbour_summary(
        &mut self,
        fx: &mut Effects,
        from: NodeId,
        recent: Option<&[IdRange]>,
    ) {
        let is_neighbour = self.is_live_neighbour(from);
        let Some(attempt) = self.catch_up.attempt_mut().filter(|_| is_neighbour) else { return };
        attempt.on_neighbour(from);
        match recent {
            Some(recent) => self.on_compared(from, fx.now, recent.iter().copied().collect()),
            None => self.compare_for_mark(fx, from),
        }
    }

    /// Handles the end of a comparison. `ids` include all that `from` held and this node lacked.
    pub(super) fn on_compared(&mut self, from: NodeId, began: Monotonic, ids: IdSet) {
        let Some(attempt) = self.catch_up.attempt_mut() else { return };
        let values = Some((from, self.anti_entropy.heads.latest(from)));
        let table = Some((from, attempt.vouched_at(from).unwrap_or(attempt.began)));
        attempt.on_compared(from, began, Mark { ids, values, table, ..Mark::default() });
    }

    /// Removes all known ids from the marks. Call this before the ledger forgets senders.
    pub(super) fn prune_marks(&mut self) {
        for mark in self.catch_up.attempt_mut().into_iter().flat_map(|attempt| attempt.marks_mut())
        {
            mark.ids = mark.missing(&self.store).collect();
        }
    }

    /// Returns whether `change` takes the last live neighbour away. Call this before it is applied.
    pub(crate) fn check_isolation(&mut self, change: LinkChange) -> bool {
        let (LinkChange::Up(Link { node, .. }) | LinkChange::Down(node) | LinkChange::Gone(node)) =
            change;
        // The links are scanned only if a live one ends, or a hub would take quadratic time to start.
        let is_alive = matches!(change, LinkChange::Up(Link { state: LinkState::Alive, .. }));
        if is_alive || !self.is_live_neighbour(node) {
            return false;
        }
        if let (Some(attempt), Some(owed)) = (self.catch_up.attempt_mut(), &mut self.owed) {
            attempt.on_neighbour_lost(node);
            owed.answers.remove(&node);
        }
        self.links.alive().all(|link| link.node == node)
    }

    fn is_live_neighbour(&self, node: NodeId) -> bool {
        self.links.to(node).is_some_and(|it| it.link.state == LinkState::Alive)
    }

    fn vouch(&self, fx: &mut Effects, to: NodeId, began: Monotonic) {
        let stamp = self.stamps.floor.max(self.stamps.extrapolate(fx.now));
        send(fx, to, &Extension::CaughtUp(CaughtUp { began, stamp, store: self.store.summary() }));
    }

    /// Handles a peer that is catching up. Returns whether it needs this node's summaries.
    pub(crate) fn on_catching_up(
        &mut self,
        fx: &mut Effects,
        from: NodeId,
        frame: CatchingUp,
    ) -> bool {
        let is_neighbour = self.is_live_neighbour(from);
        if !fx.is_relaying {
            // It supplies nothing, so it vouches for nobody.
            return false;
        }

        if self.catch_up.is_done() && !self.first_catch_up.was_alone {
            self.vouch(fx, from, frame.began);
            return is_neighbour;
        }

        if let Some(attempt) = self.catch_up.attempt_mut() {
            frame.lead_age_ms.inspect(|age_ms| attempt.on_lead(date(fx, from, *age_ms)));
            if is_neighbour {
                attempt.on_claim(fx.now, from, false);
                self.owed.get_or_insert_default().answers.insert(from, frame.began);
            }
        }
        false
    }

    /// Handles the answer of a peer that has caught up.
    pub(super) fn on_caught_up(&mut self, fx: &mut Effects, from: NodeId, frame: CaughtUp) {
        let is_neighbour = self.is_live_neighbour(from);
        let attempt = self.catch_up.attempt_mut().filter(|attempt| attempt.began == frame.began);
        let Some(attempt) = attempt else { return };
        attempt.on_lead(fx.now);
        self.first_catch_up.knows_stamps = true;
        self.stamps.observe(fx.now, frame.stamp);
        if is_neighbour {
            attempt.on_claim(fx.now, from, true);
            if frame.store != Default::default() {
                self.on_extension(fx, from, &Extension::StoreSummary(frame.store));
            }
        }
    }

    /// Handles a peer's hearsay.
    pub(crate) fn on_fetching(
        &mut self,
        fx: &Effects,
        from: NodeId,
        report: &[Fetching],
        members: &dyn Members,
    ) {
        let Some(attempt) = self.catch_up.attempt_mut() else { return };
        let held = Held { store: &self.store, heads: &self.anti_entropy.heads, members };
        let mut senders = BTreeSet::new();
        for &Fetching { age_ms, item } in report.iter().filter(|entry| held.lacks(entry.item)) {
            attempt.on_hearsay(item, date(fx, from, age_ms));
            if let Lacked::Messages(ids) = item {
                senders.insert(ids.origin);
            }
        }
        // A node that lacks something of so many senders probably also lacks those that did not fit.
        if senders.len() == FETCHING_MAX && fx.now < attempt.began + PATIENCE {
            attempt.on_lead(date(fx, from, report[0].age_ms));
        }
    }

    /// Says what the node is waiting for, if it is catching up.
    pub(crate) fn describe_wait(
        &self,
        now: Monotonic,
        name: impl Fn(NodeId) -> String,
    ) -> Option<String> {
        if let CatchUp::Refusing = self.catch_up {
            return self.refusal().map(|(node, refusal)| describe_refusal(refusal, &name(node)));
        }
        Some(match self.catch_up.attempt()?.wait(now).unwrap_or(Wait::Neighbour) {
            Wait::Comparison(node) => format!("comparing messages with {}", name(node)),
            Wait::Mark(node, mark) => {
                format!("fetching {} from {}", mark.describe(&self.store), name(node))
            }
            Wait::Discovery(left) => describe_discovery(left),
            Wait::Lead(left) => format!(
                "waiting another {:.1} s for a neighbour to catch up with the running cluster",
                left.as_secs_f64()
            ),
            Wait::Hearsay => "waiting for what its neighbours are still fetching".into(),
            Wait::Neighbour => "waiting for a neighbour to compare messages with".into(),
        })
    }
}

/// Names no topic, because the health check shows this to anybody.
fn describe_refusal(refusal: Refusal, holder: &str) -> String {
    match refusal {
        Refusal::Value { id, bytes } => format!(
            "refusing the retained value {id} of {bytes} bytes, which {holder} holds; raise \
             text-bytes-max and retained-bytes-max to those of that node, or replace the value"
        ),
        Refusal::Topics => format!(
            "refusing retained topics that {holder} holds; raise id-ranges-max to that of that node"
        ),
    }
}

pub(crate) fn describe_discovery(left: Duration) -> String {
    format!("waiting another {:.1} s for running members to find it", left.as_secs_f64())
}

fn age_ms(fx: &Effects, at: Monotonic) -> u64 {
    fx.now.since(at).as_micros().div_ceil(1_000) as u64
}

/// Dates what a peer reports. Without the time in transit, it could go back and forth for ever.
fn date(fx: &Effects, from: NodeId, age_ms: u64) -> Monotonic {
    let rtt = fx.sessions.likely_rtt(from).smoothed().unwrap_or_default();
    fx.now - Duration::from_millis(age_ms) - rtt
}

fn send(fx: &mut Effects, to: NodeId, extension: &Extension) {
    let (kind, body) = extension.encode();
    fx.send(to, &Frame::Extension { kind, body: &body });
}
