//! Decides which archives to ask, and when a sought message is abandoned.
//!
//! A *round* begins when the node has caught up, and whenever ids become sought. It probes the members
//! for the capability, and downloads from those that have it, one after the other. It ends once nothing is
//! sought and a whole archive has been compared, or no member is left to ask. What is still sought then is
//! abandoned.
//!
//! Members are asked directly, because every neighbour may be new or have no disk. One that is unreachable
//! is awaited as in a [partition](super::super::gaps), unless it is known to have no archive.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use super::download::{Download, Fetched};
use crate::broadcast::archive::Archive;
use crate::broadcast::coordinator::{Presence, Reachability};
use crate::broadcast::ledger::Ledger;
use crate::broadcast::links::Links;
use crate::broadcast::store::Store;
use crate::datagram::frame::Frame;
use crate::datagram::transfer::Chunk;
use crate::effects::Effects;
use crate::ids::set::IdSet;
use crate::ids::{Incarnation, NodeId, Origin, PeerAddr};
use crate::time::Monotonic;
use crate::time::timers::Due;

/// The most members that a round asks.
const MEMBERS_MAX: usize = 64;
/// The least time between two scans of the ledger, and the interval at which a round is checked.
const INTERVAL: Duration = Duration::from_millis(100);
/// The probes to a silent member slow down to this interval.
const PROBE_INTERVAL_MAX: Duration = Duration::from_secs(2);
/// Subscriptions wait this long for a node that cannot fetch, and for an archive that answers but sends
/// nothing.
const STALL_MAX: Duration = Duration::from_secs(300);

/// A round lasts at least this fraction of a gap timeout before it abandons anything.
const NEWS_DIVISOR: u32 = 5;

/// What a round depends on.
pub(super) struct Conditions<'a> {
    pub(super) can_fetch: bool,
    pub(super) gap_timeout: Duration,
    pub(super) partition_wait: Duration,
    pub(super) age_max: Option<Duration>,
    pub(super) links: &'a Links,
    pub(super) members: Option<&'a dyn Reachability>,
}

impl Conditions<'_> {
    fn presence(&self, node: NodeId) -> Presence {
        match self.members {
            Some(members) => members.presence(node),
            None if self.links.to(node).is_some() => Presence::Linked,
            None => Presence::Ended,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Round {
    pub(super) timer: Due,
    /// What was sought when the round began. Some of it may have been fetched since.
    sought: IdSet,
    /// The members that have yet to be compared.
    candidates: BTreeMap<NodeId, Candidate>,
    download: Option<Download>,
    /// Whether the driver is writing what it has taken from the download.
    is_writing: bool,
    has_compared_whole: bool,
    /// Whether the last download was cut short, so that a member has had more than this archive.
    lacks_offered: bool,
    /// Whether a round has begun, and whether one has ended, since the node was last unable to fetch.
    has_begun: bool,
    has_ended: bool,
    /// Since when the node has been unable to fetch what it seeks.
    blocked_since: Option<Monotonic>,
    /// The members that have answered since the round began, and which of their starts.
    answered: BTreeMap<NodeId, Incarnation>,
    has_new_members: bool,
    members_revision: u64,
    /// When ids last became sought.
    sought_at: Monotonic,
    has_asked_again: bool,
    /// The members that have answered that they keep no archive.
    without_archive: BTreeSet<NodeId>,
    /// When the ledger was last scanned, and its version then.
    scanned_at: Monotonic,
    scanned_version: u64,
    last_token: u64,
}

#[derive(Debug)]
struct Candidate {
    /// When the round first asked it, or last got anything from its archive.
    since: Monotonic,
    probe_at: Monotonic,
    /// When it answered the latest probe. The first to answer is the nearest.
    answered_at: Option<Monotonic>,
    has_archive: bool,
}

impl Candidate {
    fn new(now: Monotonic) -> Self {
        Self { since: now, probe_at: now, answered_at: None, has_archive: false }
    }
}

impl Round {
    pub(super) fn is_whole(&self) -> bool {
        self.has_ended
            && !self.lacks_offered
            && self.sought.is_empty()
            && self.download.as_ref().is_none_or(|download| download.wanted().is_empty())
    }

    /// Returns how many messages are known to be missing from the archive.
    pub(super) fn missing(&self, archive: &Archive) -> u64 {
        let wanted = self.download.iter().flat_map(|download| download.wanted().ids().iter());
        let ids = self.sought.ids().iter().chain(wanted);
        ids.flat_map(|ids| archive.archived.ids().missing_in(ids)).collect::<IdSet>().count()
    }

    pub(super) fn has_fetched(&self) -> bool {
        self.download.as_ref().is_some_and(Download::has_page)
    }

    pub(super) fn take_fetched(&mut self, fx: &mut Effects, store: &Store) -> Vec<Fetched> {
        let Some(download) = &mut self.download else { return Vec::new() };
        let pages = download.take_pages(fx, store, &mut self.last_token);
        self.is_writing |= !pages.is_empty();
        pages
    }

    pub(super) fn on_write_ended(&mut self, now: Monotonic) {
        if std::mem::take(&mut self.is_writing)
            && self.download.as_ref().is_some_and(Download::has_ended)
        {
            self.timer.at(now);
        }
    }

    pub(super) fn on_chunk(
        &mut self,
        fx: &mut Effects,
        store: &Store,
        from: NodeId,
        chunk: &Chunk<'_>,
    ) {
        if let Some(download) = self.download.as_mut().filter(|download| download.peer == from) {
            let awaited_catalogue = download.wanted().is_empty();
            download.on_chunk(fx, store, chunk, &mut self.last_token);
            if download.has_ended() || (awaited_catalogue && !download.wanted().is_empty()) {
                self.timer.at(fx.now);
            }
        }
    }

    pub(super) fn on_answer(&mut self, fx: &Effects, from: NodeId, has_archive: bool) {
        let Some(candidate) = self.candidates.get_mut(&from) else { return };
        let now = fx.now;
        self.answered.insert(from, fx.sessions.incarnation_of(from).unwrap_or(0));
        if has_archive {
            candidate.has_archive = true;
            candidate.answered_at.get_or_insert(now);
            self.without_archive.remove(&from);
        } else {
            self.candidates.remove(&from);
            self.without_archive.insert(from);
        }
        self.timer.at(now);
    }

    /// A member that has joined or returned may have what is missing.
    pub(super) fn on_members_changed(&mut self, now: Monotonic) {
        if self.has_begun {
            self.has_new_members = true;
            self.timer.at((self.scanned_at + INTERVAL).max(now));
        }
    }

    /// Sets the timer if there is news.
    pub(super) fn watch(
        &mut self,
        now: Monotonic,
        ledger: &Ledger,
        can_fetch: bool,
        members_revision: u64,
    ) {
        if std::mem::replace(&mut self.members_revision, members_revision) != members_revision {
            self.on_members_changed(now);
        }
        if !can_fetch {
            (self.has_begun, self.has_ended) = (false, false);
            // A write that has failed has lost pages, so the next round asks anew.
            self.abort_download();
        }

        let has_new_holes = ledger.archive.as_ref().is_some_and(|archive| archive.has_new_holes);
        if can_fetch && !self.has_begun {
            self.timer.at(now);
        } else if has_new_holes
            || ledger.version != self.scanned_version
            || ledger.waiting_since().is_some()
        {
            self.timer.at((self.scanned_at + INTERVAL).max(now));
        }
    }

    pub(super) fn tick(
        &mut self,
        fx: &mut Effects,
        store: &mut Store,
        conditions: &Conditions<'_>,
    ) {
        self.check_download(fx, conditions);
        self.seek_offered(&mut store.ledger);
        self.sought = self.still_sought(&store.ledger);
        let is_busy = self.download.is_some() || self.is_writing;

        // Ids that become sought meanwhile get a round of their own, so that this one can end.
        let is_asking = self.candidates.values().any(|candidate| candidate.answered_at.is_some());
        let has_news = !is_busy && !is_asking && self.scan(&mut store.ledger);
        self.scanned_at = fx.now;

        if conditions.can_fetch {
            self.blocked_since = None;
            if has_news || !self.has_begun {
                self.begin(fx, conditions);
            }
            if std::mem::take(&mut self.has_new_members) && self.lacks_any(&store.ledger) {
                self.add_newcomers(fx, conditions);
            }
            self.drop_candidates(fx.now, conditions);
            self.probe(fx, conditions);
            if !is_busy {
                self.go_on(fx, store, conditions);
            }
        } else if !self.sought.is_empty() {
            let wait = STALL_MAX.max(conditions.partition_wait);
            if fx.now.since(*self.blocked_since.get_or_insert(fx.now)) >= wait {
                self.abandon(fx, store);
            }
        }

        let is_probing = conditions.can_fetch && !self.candidates.is_empty();
        if is_probing || is_busy || !self.sought.is_empty() {
            self.timer.at(fx.now + INTERVAL);
        }
    }

    fn still_sought(&self, ledger: &Ledger) -> IdSet {
        let Some(archive) = &ledger.archive else { return IdSet::default() };
        let unsettled = self.sought.ids().iter().flat_map(|ids| archive.unsettled(ids));
        let unheld = unsettled.flat_map(|ids| ledger.held().missing_in(ids));
        unheld.filter(|ids| ledger.entry(ids.origin).is_some()).collect()
    }

    /// Adds the ids that have become sought, and returns whether there are any.
    fn scan(&mut self, ledger: &mut Ledger) -> bool {
        let scans_all =
            ledger.archive.as_mut().is_some_and(|it| std::mem::take(&mut it.has_new_holes));
        let version = std::mem::replace(&mut self.scanned_version, ledger.version);
        let changed = ledger
            .entries()
            .filter(|(_, entry)| scans_all || entry.version > version || entry.has_timer);

        let sought = changed.flat_map(|(origin, _)| ledger.sought(origin));
        let new = Vec::from_iter(sought.flat_map(|ids| self.sought.ids().missing_in(ids)));
        self.sought.extend(new.iter().copied());
        !new.is_empty()
    }

    /// Makes every member a candidate again. Those that are still silent keep their deadlines.
    fn begin(&mut self, fx: &Effects, conditions: &Conditions<'_>) {
        self.has_begun = true;
        self.has_compared_whole = false;
        self.answered.clear();
        (self.sought_at, self.has_asked_again) = (fx.now, false);
        self.without_archive.retain(|node| conditions.presence(*node) != Presence::Ended);
        if !fx.config.spreading.repair {
            return;
        }

        let mut others = conditions.members.map(Reachability::others).unwrap_or_default();
        others.sort_by_key(|node| matches!(conditions.presence(*node), Presence::Unreachable(_)));
        for node in conditions.links.alive().map(|link| link.node).chain(others) {
            if self.candidates.len() < MEMBERS_MAX {
                self.candidates.entry(node).or_insert(Candidate::new(fx.now));
            }
        }
    }

    /// Whether another archive could still have something to offer.
    fn lacks_any(&self, ledger: &Ledger) -> bool {
        let Some(archive) = &ledger.archive else { return false };
        self.lacks_offered || !self.sought.is_empty() || archive.unobtainable() > 0
    }

    /// Makes the reachable members candidates whose current start has not answered.
    fn add_newcomers(&mut self, fx: &Effects, conditions: &Conditions<'_>) {
        self.answered.retain(|&node, &mut incarnation| {
            let origin = Origin { node, incarnation };
            conditions.presence(node) != Presence::Ended
                && fx.sessions.incarnation_of(node).is_none_or(|it| it == incarnation)
                && conditions.members.is_none_or(|members| members.is_current(origin))
        });

        let others = conditions.members.map(Reachability::others).unwrap_or_default();
        for node in conditions.links.alive().map(|link| link.node).chain(others) {
            if matches!(conditions.presence(node), Presence::Linked | Presence::Listed)
                && !self.answered.contains_key(&node)
                && self.candidates.len() + self.answered.len() < 3 * MEMBERS_MAX
                && fx.config.spreading.repair
            {
                self.candidates.entry(node).or_insert(Candidate::new(fx.now)).probe_at = fx.now;
                self.has_compared_whole = false;
            }
        }
    }

    /// Ends the download if it is complete, or its source has failed.
    fn check_download(&mut self, fx: &mut Effects, conditions: &Conditions<'_>) {
        let Some(download) = &mut self.download else { return };
        let peer = download.peer;
        let is_reachable = matches!(conditions.presence(peer), Presence::Linked | Presence::Listed);

        if download.has_ended() {
            self.has_compared_whole |= download.is_source_whole;
            self.candidates.remove(&peer);
            self.lacks_offered = false;
            self.download = None;
        } else if !is_reachable || !download.keep_alive(fx, conditions.gap_timeout) {
            self.abort_download();
        }
    }

    fn abort_download(&mut self) {
        let Some(download) = self.download.take() else { return };
        self.lacks_offered |= !download.wanted().is_empty();
        self.answered.remove(&download.peer);
        if let Some(candidate) = self.candidates.get_mut(&download.peer) {
            candidate.answered_at = None;
            candidate.since = download.fetched_at.unwrap_or(candidate.since);
        }
    }

    /// Makes subscriptions wait again for abandoned messages that the source has offered.
    fn seek_offered(&mut self, ledger: &mut Ledger) {
        let (Some(download), Some(archive)) = (&self.download, &mut ledger.archive) else { return };
        let offered =
            download.wanted().ids().iter().flat_map(|ids| archive.abandoned.ids().common_with(ids));
        for ids in Vec::from_iter(offered.flat_map(|ids| archive.declined.ids().missing_in(ids))) {
            archive.abandoned.subtract(ids);
            self.sought.extend([ids]);
        }
    }

    /// Stops asking the members whose time is up, and all of them if there is nothing left to find.
    fn drop_candidates(&mut self, now: Monotonic, conditions: &Conditions<'_>) {
        let is_complete = self.sought.is_empty() && self.has_compared_whole;
        let source = self.download.as_ref().map(|download| download.peer);

        self.candidates.retain(|node, candidate| {
            let awaits = !self.sought.is_empty() && !self.without_archive.contains(node);
            let absence = if awaits { conditions.partition_wait } else { Duration::ZERO };
            let deadline = match conditions.presence(*node) {
                Presence::Linked | Presence::Listed if candidate.has_archive => {
                    candidate.since + STALL_MAX
                }
                // By then, a member that has just failed has its verdict.
                Presence::Linked | Presence::Listed => candidate.since + conditions.gap_timeout * 2,
                // It may be this node that was away, so each is at least asked.
                Presence::Unreachable(lost_at) => (lost_at.min(candidate.since) + absence)
                    .max(candidate.since + absence.min(conditions.gap_timeout * 2)),
                Presence::Unknown => candidate.since + absence,
                Presence::Ended => now,
            };
            // One that has answered only waits for its turn.
            if candidate.answered_at.is_some() && Some(*node) != source {
                candidate.since = now;
            }
            Some(*node) == source || (!is_complete && now < deadline)
        });
    }

    fn probe(&mut self, fx: &mut Effects, conditions: &Conditions<'_>) {
        // A probe on its sender's own behalf asks for the capabilities. Its address is not used.
        let me =
            PeerAddr { node: fx.config.node, addr: SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)) };
        let probe = Frame::Probe { on_behalf_of: Some(me) };

        for (node, candidate) in &mut self.candidates {
            if candidate.answered_at.is_none() && candidate.probe_at <= fx.now {
                let interval =
                    (fx.now.since(candidate.since) / 4).clamp(INTERVAL, PROBE_INTERVAL_MAX);
                candidate.probe_at = fx.now + interval;
                match conditions.members.and_then(|members| members.address(*node)) {
                    Some(address) if conditions.links.to(*node).is_none() => {
                        fx.send_to(address, &probe)
                    }
                    _ => fx.send(*node, &probe),
                }
            }
        }
    }

    /// Begins the next download, or ends the round.
    fn go_on(&mut self, fx: &mut Effects, store: &mut Store, conditions: &Conditions<'_>) {
        let answered =
            self.candidates.iter().filter_map(|(node, it)| Some((it.answered_at?, *node)));
        // The ids may have come from a member that has just started, and got here before the news of that.
        let is_overdue = fx.now.since(self.sought_at) >= conditions.gap_timeout / NEWS_DIVISOR;
        if let Some((_, peer)) = answered.min() {
            let bytes_max = store.ledger.archive.as_ref().map_or(0, |archive| archive.bytes_max);
            let token = &mut self.last_token;
            self.download = Some(Download::begin(fx, peer, token, bytes_max, conditions.age_max));
        } else if !self.candidates.is_empty() || !(self.sought.is_empty() || is_overdue) {
            // The round goes on.
        } else if !self.sought.is_empty() && !std::mem::replace(&mut self.has_asked_again, true) {
            // An archive may have been writing them when it was asked.
            let archives = self.answered.keys().filter(|it| !self.without_archive.contains(it));
            self.candidates.extend(archives.map(|node| (*node, Candidate::new(fx.now))));
        } else {
            self.abandon(fx, store);
            self.has_ended = true;
        }
    }

    fn abandon(&mut self, fx: &Effects, store: &mut Store) {
        for ids in std::mem::take(&mut self.sought).ids().iter() {
            let date = store.ledger.entry(ids.origin).map(|entry| entry.date);
            let date = date.filter(|date| Some(date.sequence) >= ids.last());
            let age = Duration::from_millis(date.map_or(0, |date| date.age_ms(fx.now)));
            store.ledger.abandon(ids, fx.wall - age);
            store.revision += 1;
        }
    }
}
