//! Applies records and verdicts to the table.
//!
//! A *verdict* is another node's claim that a member has departed. It spreads at once, but readers
//! see it only after a *grace period*, in which a member that is alive overrides it with a higher
//! version of its record. This is SWIM's suspicion. It matters most when a partition heals, because
//! each side then learns that the other has declared it failed.
//!
//! A record is *shown* once readers (the applications that use the table) see it. A *run* is one
//! start of a member's process. Of two records of a member, the one with the higher *rank* wins.
//! *Table time* is the time since the cluster began.
//!
//! The grace period is half of `suspect_after` if a neighbour has just declared the member dead,
//! and otherwise three times `suspect_after`, each plus some RTTs. After a partition, verdicts are
//! held back for as long as overrides keep arriving. "Forgotten" has a grace period too, unless the
//! member has just left or been replaced.

use std::cmp::Ordering;
use std::time::Duration;

use super::MemberTable;
use super::record::{Details, Record, Status};
use crate::effects::Effects;
use crate::ids::link::LinkState;
use crate::ids::{Incarnation, NodeId};
use crate::members::{Error, MEMBERS_MAX, State};
use crate::time::Monotonic;

/// Grace periods end at multiples of this, so that a mass failure needs few timers.
const GRACE_STEP_NS: u64 = 20_000_000;
/// Grace periods allow for an RTT of at most this. A longer RTT comes from a peer that was paused.
const RTT_MAX: Duration = Duration::from_secs(1);
/// This node overrides live records that have its number but another incarnation at most once per
/// interval of this length.
const OVERRIDE_INTERVAL: Duration = Duration::from_secs(1);

/// The grace period of one version of a member's record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Grace {
    end: Monotonic,
    node: NodeId,
    /// The version of the record to which the verdict is attached.
    version: u64,
    /// Whether the verdict arrived after it should have taken effect, as from a healed partition.
    is_late: bool,
}

/// How strong the evidence for a verdict is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Evidence {
    /// A neighbour of the member has just declared it dead.
    Strong,
    /// The member did not answer the probes of a roll call (see `roll_call`), a link to it is cut, or
    /// the verdict is old.
    Weak,
}

impl Evidence {
    /// The grace period: enough time for the verdict to reach the member, and for the member's
    /// override to reach every node.
    fn grace(self, fx: &Effects) -> Duration {
        let rtt = fx.sessions.overall_rtt().smoothed().unwrap_or_default().min(RTT_MAX);
        match self {
            Self::Strong => fx.config.timing.suspect_after / 2 + rtt * 8,
            Self::Weak => fx.config.timing.suspect_after * 3 + rtt * 16,
        }
    }
}

impl MemberTable {
    /// Merges a record from the peer `from` into the table.
    pub(super) fn on_record(&mut self, fx: &mut Effects, from: NodeId, record: Record) {
        let node = record.node;
        let known = self.records.get(record.node);
        let order = known.map_or(Ordering::Greater, |known| record.rank().cmp(&known.rank()));
        let is_new_run = known.is_none_or(|known| known.incarnation != record.incarnation);
        let is_expired = record.expires_at().is_some_and(|at| at <= self.table_time.millis());

        match order {
            // Two different records of this node have the same rank, because the node has had
            // another table earlier in this run. Override the peer's record.
            Ordering::Equal if node == self.me && record.details != self.own().details => {
                return self.on_own_record(fx, &record);
            }
            Ordering::Less | Ordering::Equal => {}
            Ordering::Greater if is_expired || !record.is_valid() => return,
            Ordering::Greater if node == self.me => return self.on_own_record(fx, &record),
            Ordering::Greater => {
                if node == from && is_new_run && record.is_alive() {
                    self.forget_earlier_runs(fx, &record);
                }
                // The record describes this node before it restarted under a new number.
                if is_new_run && is_earlier_run(&record, self.own()) {
                    return self.forget_replaced(fx, record);
                }
                self.store(fx, record);
            }
        }

        // A peer that sent an outdated record gets the newer one. Otherwise it already has this
        // record, so there is no need to send it.
        let queued = &mut self.peers.entry(from).or_default().outgoing.queued;
        if order == Ordering::Less {
            queued.insert(node);
        } else {
            queued.remove(&node);
        }
    }

    /// Overrides a record about this node that outranks its own.
    fn on_own_record(&mut self, fx: &mut Effects, record: &Record) {
        if record.is_alive() && record.incarnation != self.own().incarnation {
            // The first such record is assumed to come from an earlier run of this node. Further
            // ones mean that another running node has the same number, and the younger of the two
            // nodes has to give the number up.
            if let Some(at) = self.overrode_at {
                record.addr.into_iter().for_each(|addr| fx.contest_own_number(addr));
                if fx.now.since(at) < OVERRIDE_INTERVAL {
                    return;
                }
            }
            self.overrode_at = Some(fx.now);
        }
        self.change_own(|own| own.version = record.version.saturating_add(1));
    }

    /// Forgets the other members that have the same address and name as `new`, a member that has
    /// just introduced itself. They are earlier runs of a process that picks a new number at each
    /// start.
    fn forget_earlier_runs(&mut self, fx: &mut Effects, new: &Record) {
        let earlier =
            self.records.iter().filter(|it| it.node != self.me && is_earlier_run(it, new));
        for record in earlier.cloned().collect::<Vec<_>>() {
            self.forget_replaced(fx, record);
        }
    }

    /// Forgets an earlier run, which has certainly ended.
    fn forget_replaced(&mut self, fx: &mut Effects, record: Record) {
        let ending = record.ending().or(Some(State::Failed));
        self.store(fx, record.forgotten(self.table_time.millis(), ending));
    }

    /// Declares a live member failed.
    pub(super) fn declare_failed(&mut self, fx: &mut Effects, node: NodeId, evidence: Evidence) {
        // The verdict carries the table time at which its grace period ends.
        let at = self.table_time.millis().saturating_add(evidence.grace(fx).as_millis() as u64);
        self.set_status(fx, node, Status::Failed(at));
    }

    /// Handles a neighbour that was declared dead or, if `has_left`, that announced it is leaving.
    pub(crate) fn on_neighbour_departed(
        &mut self,
        fx: &mut Effects,
        node: NodeId,
        incarnation: Incarnation,
        has_left: bool,
    ) {
        self.advance_clock(fx);
        let Some(record) = self.records.get(node) else { return };
        match record.status {
            // The member is already forgotten, so membership should forget it too.
            Status::Forgotten(_) if record.incarnation >= incarnation => self.forgotten.push(node),
            // The member has restarted since.
            _ if record.incarnation > incarnation => {}
            // The member announces this itself, but that may have been lost.
            Status::Alive if has_left => {
                self.set_status(fx, node, Status::Left(self.table_time.millis()))
            }
            _ if has_left => {}
            _ => self.declare_failed(fx, node, Evidence::Strong),
        }
    }

    /// Handles a neighbour that is alive, but whose link no longer works. It overrides the verdict
    /// unless nothing reaches it, as in a one-way partition, which no other rule reveals to all nodes.
    pub(crate) fn on_link_cut(&mut self, fx: &mut Effects, node: NodeId) {
        self.advance_clock(fx);
        let is_linked = self.peers.values().any(|peer| peer.link == Some(LinkState::Alive));
        // Beyond a border, the verdict might not reach a member that is connected.
        if is_linked && !self.records.has_border() {
            self.declare_failed(fx, node, Evidence::Weak);
        }
    }

    /// Removes a departed member from all tables. This works even if the table has no record of the
    /// member, because the record may have expired while membership still lists a fixed peer as
    /// dead.
    pub(crate) fn forget(&mut self, fx: &mut Effects, node: NodeId) -> Result<(), Error> {
        self.advance_clock(fx);
        if node == self.me || self.records.is_shown_alive(node) {
            return Err(Error::Alive(node));
        }
        if node == NodeId(0) {
            // No member has this number, and peers would reject its record.
            return Ok(());
        }

        let known = self.records.get(node).cloned();
        let mut record = known.unwrap_or_else(|| Record::new(node, 0, &Details::default()));
        if matches!(record.status, Status::Forgotten(_)) {
            // Raise the version, so that the new verdict outranks the old one and spreads again.
            record.version = record.version.saturating_add(1);
        }
        self.store(fx, Record { status: Status::Forgotten(self.table_time.millis()), ..record });
        Ok(())
    }

    /// Attaches a verdict to a member's record, unless the stored record already ranks as high.
    fn set_status(&mut self, fx: &mut Effects, node: NodeId, status: Status) {
        let Some(known) = self.records.get(node) else { return };
        let record = Record { status, ..known.clone() };
        if record.rank() > known.rank() {
            self.store(fx, record);
        }
    }

    /// Stores another member's record, and passes it on.
    fn store(&mut self, fx: &mut Effects, mut record: Record) {
        let node = record.node;
        let version = record.version;
        if self.records.len() >= MEMBERS_MAX && self.records.get(node).is_none() {
            fx.counters.members_dropped += 1;
            return;
        }

        let same_run = self.records.get(node).filter(|it| it.incarnation == record.incarnation);
        match (record.status, same_run.and_then(Record::ending), &mut self.absence) {
            (Status::Forgotten(at), left @ Some(State::Left), _) => {
                record = record.forgotten(at, left);
            }
            (Status::Alive, _, Some(absence)) => _ = absence.missing.remove(&node),
            _ => {}
        }

        let grace = self.grace_for(fx, &record);
        if record.is_alive() && self.records.is_in_grace(node) {
            self.refuted_at = Some(fx.now);
        }

        self.on_listed(&record);
        self.records.insert(record, grace.is_some());
        self.push(node);
        match grace {
            Some((time, is_late)) => {
                self.add_grace(Grace { end: fx.now + time, node, version, is_late })
            }
            None => self.on_shown(fx, node),
        }
    }

    /// Starts a grace period, with its end rounded up to a multiple of [`GRACE_STEP_NS`].
    fn add_grace(&mut self, grace: Grace) {
        let end =
            Monotonic(grace.end.0.checked_next_multiple_of(GRACE_STEP_NS).unwrap_or(u64::MAX));
        self.graces.insert(Grace { end, ..grace });
        self.due.at(end);
    }

    /// Returns the grace period for a record that is about to be stored: how long readers should
    /// still see the member as alive, and [`Grace::is_late`]. `None` means that the record is shown
    /// at once.
    fn grace_for(&self, fx: &Effects, record: &Record) -> Option<(Duration, bool)> {
        let table_time = self.table_time.millis();
        let timing = &fx.config.timing;
        let is_shown_alive = self.records.is_shown_alive(record.node);
        let is_known = self.records.get(record.node).is_some();

        match record.status {
            Status::Alive | Status::Left(_) => None,
            Status::Failed(at) => match Duration::from_millis(at.saturating_sub(table_time)) {
                // Readers already see the member as departed.
                _ if is_known && !is_shown_alive => None,
                // Enough of the verdict's own grace period remains.
                remaining if remaining >= timing.suspect_after / 4 => Some((remaining, false)),
                // The verdict came late, so the member may not have seen it yet.
                _ => is_shown_alive.then(|| (Evidence::Weak.grace(fx), true)),
            },
            Status::Forgotten(at) => {
                let is_late =
                    Duration::from_millis(table_time.saturating_sub(at)) > timing.suspect_after;
                // The member may have been forgotten while it was only cut off.
                let may_be_alive = is_late || record.ending().is_none();
                (is_shown_alive && may_be_alive).then(|| (Evidence::Weak.grace(fx), true))
            }
        }
    }

    /// Shows the departures whose grace period is over.
    pub(super) fn end_graces(&mut self, fx: &Effects) {
        // After a partition heals in a large cluster, the members' overrides take a while to cross
        // the links. The grace periods of late verdicts are therefore extended for as long as
        // overrides keep arriving.
        let extend_until = self.refuted_at.map(|at| at + Evidence::Weak.grace(fx));
        while let Some(&grace @ Grace { end, node, version, is_late }) = self.graces.first() {
            if end > fx.now {
                return self.due.at(end);
            }
            self.graces.pop_first();
            match extend_until.filter(|until| is_late && *until > fx.now) {
                Some(end) => self.add_grace(Grace { end, ..grace }),
                None if self.records.end_grace(node, version) => self.on_shown(fx, node),
                None => {}
            }
        }
    }

    /// Acts on a record that readers now see.
    fn on_shown(&mut self, fx: &Effects, node: NodeId) {
        match self.records.get(node).map(|record| record.status) {
            Some(Status::Failed(_)) => self.request_roll_call(fx),
            Some(Status::Forgotten(_)) => self.forgotten.push(node),
            _ => {}
        }
        self.needs_flush = true;
    }
}

/// Whether `record` is from an earlier run of the process behind `new`, and not forgotten yet.
fn is_earlier_run(record: &Record, new: &Record) -> bool {
    !matches!(record.status, Status::Forgotten(_)) && record.is_other_run_of(new)
}
