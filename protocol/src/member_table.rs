//! The state machine of the member table, which every node replicates.
//!
//! Each member owns one *record*, and raises the record's version with each change. Other nodes may
//! only attach a *verdict* to a version: that the member has failed, has left or is forgotten. A
//! member that is still running overrides a verdict by publishing a higher version, as in SWIM (Das
//! et al. 2002). Records are not messages: they have no ids, and only the latest record of each
//! member matters. A *reader* is an application that reads the table or follows its events.
//!
//! The records of departed members expire by the *table clock*, which is the time since the cluster
//! began. Every node advances it with its own monotonic clock, and adopts any higher value that a
//! peer reports.
//!
//! A node that was *away* (suspended) for over a minute discards its table, because it could bring
//! back members whose departure the others no longer remember (the reset rule of chitchat). The
//! node detects its absence by a jump of its own clock. If the host stopped that clock too, the
//! node finds that its table clock is behind a peer's. A node also discards its table when it
//! reconnects after it was cut off alone and declared the other members failed.
//!
//! A table is *current* if the node believes it to be up to date. A *border* member is one that has
//! a neighbour that keeps no table. A *run* is one start of a member's process. Readers see a
//! verdict only after a *grace period*, in which the member can override it. In a *roll call*, a
//! node probes its *successor*, the next live member in order of number.
//!
//! | File | Responsibility |
//! |---|---|
//! | `record` | one member's record, and which of two wins |
//! | `records` | all records, their fingerprint, and what readers see |
//! | `merge` | applying records and verdicts; grace periods |
//! | `missing` | members that may return, although their records are gone |
//! | `exchange` | pushing changes, and comparing tables with peers |
//! | `transfer` | reliable batches of records |
//! | `roll_call` | finding failed members that no neighbour reports |

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use exchange::Peer;
use merge::Grace;
use missing::Unlisted;
use record::{DEPARTED_LIFETIME_MS, Details, Record, Status};
use records::Records;
use roll_call::RollCall;
use transfer::Outgoing;

use crate::config::ClusterOptions;
use crate::datagram::codec;
use crate::datagram::frame::Frame;
use crate::datagram::members::TableFrame;
use crate::datagram::outbox::is_loopback;
use crate::effects::Effects;
use crate::ids::link::LinkChange;
use crate::ids::set::mix;
use crate::ids::{Incarnation, NodeId, same_addr};
use crate::members::{Changes, Cursor, MEMBERS_MAX, Table, Tags};
use crate::time::Monotonic;
use crate::time::timers::Due;

mod exchange;
mod merge;
mod missing;
mod record;
mod records;
mod roll_call;
#[cfg(test)]
mod tests;
mod transfer;

/// A node that was away for longer than this discards its table.
const AWAY_MAX: Duration = Duration::from_secs(60);
/// A new table is still *settling* for this long if it is current, and otherwise for [`AWAY_MAX`].
/// Until it has settled, readers keep the members that it lacks. They would otherwise see live
/// members fail and join again whenever this node restarts.
const SETTLING_TIME: Duration = Duration::from_secs(10);
/// A leaving node stops waiting for a peer's acknowledgement after this many timeouts.
const LEAVE_TIMEOUTS_MAX: u32 = 3;
/// For `Records::insert`: readers see the record at once, without a grace period.
const NO_GRACE: bool = false;

/// The member table of one node.
#[derive(Debug)]
pub(crate) struct MemberTable {
    me: NodeId,
    records: Records,
    /// The missing members that have no record.
    unlisted: BTreeMap<NodeId, Unlisted>,
    /// A subset of membership's peers.
    peers: BTreeMap<NodeId, Peer>,
    table_time: TableTime,
    /// The grace periods in progress, ordered by their end; see `merge`.
    graces: BTreeSet<Grace>,
    /// When a member last overrode a verdict within its grace period.
    refuted_at: Option<Monotonic>,
    /// Whether a roll call has declared members failed while this node had no live neighbour. Such
    /// verdicts are suspect, because this node may be the one that was cut off.
    has_isolated_verdicts: bool,
    roll_call: RollCall,
    /// The earliest deadline of all the table's timers.
    due: Due,
    needs_flush: bool,
    /// Whether the table is believed to be up to date. Set when it equals the table of a peer that
    /// is current, or the tables of all neighbours. Cleared when the node is cut off, or a peer
    /// reports a much larger table.
    is_current: bool,
    /// Whether the node has caught up. Until then, a current table may be that of a few fresh nodes.
    is_caught_up: bool,
    /// When the table was created or discarded; `None` once it has settled.
    settling_since: Option<Monotonic>,
    /// The latest absence, after which the records of departed members may expire unseen.
    absence: Option<Absence>,
    /// The earliest time at which this node may next request records from a peer; see `exchange`.
    next_pull: Monotonic,
    /// The number of batches sent to all peers, from which each batch gets its number.
    batches_sent: u32,
    /// When this node last overrode a live record of another run with its number.
    overrode_at: Option<Monotonic>,
    /// The address that the node was configured to advertise, if any.
    advertised: Option<SocketAddr>,
    /// The forgotten members that the node has yet to remove from membership's peer table.
    pub(crate) forgotten: Vec<NodeId>,
}

/// What remains of a table that was discarded because this node was away.
#[derive(Debug)]
struct Absence {
    /// The members that have not been alive in the table since.
    missing: BTreeSet<NodeId>,
    /// The table time at which a member expires that departed when the absence began.
    expires_at: u64,
    /// A table with no more records than this may cover only one side of a partition.
    minority: usize,
}

/// The table clock.
#[derive(Debug)]
struct TableTime {
    value: Duration,
    /// When `value` was last advanced.
    advanced_at: Monotonic,
}

impl TableTime {
    fn millis(&self) -> u64 {
        u64::try_from(self.value.as_millis()).unwrap_or(u64::MAX)
    }
}

/// How the node is connected to the cluster, according to membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Linkage {
    /// The node has a neighbour, and is not cut off.
    Linked,
    /// The node has no neighbour and expects none.
    Alone,
    /// There may be members to which the node has no path.
    CutOff,
}

/// Why a member is gone, even if readers do not see that yet.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Departure {
    /// A verdict that takes effect at this time.
    Failed(Monotonic),
    /// It stopped cleanly at this time.
    Left(Monotonic),
    /// It was replaced or forgotten.
    Ended,
}

impl MemberTable {
    pub(crate) fn new(fx: &Effects, cluster: Option<&ClusterOptions>) -> Self {
        let me = fx.me();
        let advertised = cluster.and_then(|it| it.advertise);
        let name = cluster.and_then(|it| it.name.clone());
        let details =
            Details { name, version: env!("CARGO_PKG_VERSION").into(), tags: Tags::new() };

        // The epoch identifies this table in readers' cursors, so it must differ from that of any
        // earlier table of this node.
        let epoch = mix(mix(me.incarnation) ^ fx.now.0);
        let mut records = Records::new(epoch);
        let own = Record::new(me.node, me.incarnation, &details);
        records.insert(Record { addr: advertised, ..own }, NO_GRACE);

        let mut due = Due::default();
        due.at(fx.now);
        Self {
            me: me.node,
            records,
            unlisted: BTreeMap::new(),
            peers: BTreeMap::new(),
            table_time: TableTime { value: Duration::ZERO, advanced_at: fx.now },
            graces: BTreeSet::new(),
            refuted_at: None,
            has_isolated_verdicts: false,
            roll_call: RollCall::default(),
            due,
            needs_flush: true,
            is_current: false,
            is_caught_up: false,
            settling_since: Some(fx.now),
            absence: None,
            next_pull: fx.now,
            batches_sent: 0,
            overrode_at: None,
            advertised,
            forgotten: Vec::new(),
        }
    }

    pub(crate) fn snapshot(&self) -> Table {
        Table { members: self.records.members(), is_complete: self.records.cursor.is_complete }
    }

    pub(crate) fn live_members(&self) -> usize {
        self.records.live
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.records.cursor.is_complete
    }

    /// Returns the cursor of a reader that has seen every change.
    pub(crate) fn cursor(&self) -> Cursor {
        self.records.cursor
    }

    pub(crate) fn has_failed_members(&self) -> bool {
        self.records.failed > 0
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.records.iter().map(|record| record.node)
    }

    /// Whether a member, live or departed, has this address.
    pub(crate) fn lists(&self, addr: SocketAddr) -> bool {
        self.records.iter().any(|record| record.addr.is_some_and(|it| same_addr(it, addr)))
    }

    pub(crate) fn name_of(&self, node: NodeId) -> Option<String> {
        self.records.get(node)?.details().name
    }

    pub(crate) fn addr_of(&self, node: NodeId) -> Option<SocketAddr> {
        self.records.get(node)?.addr
    }

    pub(crate) fn incarnation_of(&self, node: NodeId) -> Option<Incarnation> {
        Some(self.records.get(node)?.incarnation)
    }

    /// Iterates over the numbers under which this node's process has run before.
    pub(crate) fn earlier_numbers(&self) -> impl Iterator<Item = NodeId> {
        self.records.iter().filter(|it| it.is_other_run_of(self.own())).map(|record| record.node)
    }

    pub(crate) fn departure(&self, node: NodeId) -> Option<Departure> {
        let record = self.records.get(node)?;
        let TableTime { value, advanced_at } = self.table_time;
        let local_time = |at| advanced_at + Duration::from_millis(at) - value;

        match record.status {
            Status::Alive => None,
            Status::Failed(at) => Some(Departure::Failed(local_time(at))),
            Status::Left(at) => Some(Departure::Left(local_time(at))),
            Status::Forgotten(_) => Some(Departure::Ended),
        }
    }

    pub(crate) fn set_caught_up(&mut self, is_caught_up: bool) {
        self.needs_flush |= self.is_caught_up != is_caught_up;
        self.is_caught_up = is_caught_up;
        // Members may be missing beyond a border, or if the table is full.
        let is_whole = !self.records.has_border() && self.records.len() < MEMBERS_MAX;
        self.records.cursor.is_complete = is_caught_up && self.is_current && is_whole;
    }

    pub(crate) fn changes(&self, since: Cursor) -> Option<Changes> {
        self.records.changes(since)
    }

    pub(crate) fn tags(&self) -> Tags {
        self.own().details().tags
    }

    pub(crate) fn set_tags(&mut self, tags: Tags) {
        let details = Details { tags, ..self.own().details() };
        self.change_own(|own| own.details = codec::encode(&details).into());
    }

    /// Sets the node's address if it has none yet. An address that a peer reports replaces it.
    pub(crate) fn set_initial_addr(&mut self, addr: SocketAddr) {
        self.change_own(|own| own.addr = own.addr.or(Some(addr)));
    }

    /// Announces that the node is leaving. All other queued records are dropped, so that the
    /// announcement is sent at once.
    pub(crate) fn leave(&mut self, fx: &mut Effects) {
        self.advance_clock(fx);
        if self.own().is_alive() {
            self.peers.values_mut().for_each(|peer| peer.outgoing = Outgoing::default());
            let status = Status::Left(self.table_time.millis());
            self.change_own(|own| own.status = status);
            self.flush_peers(fx);
        }
    }

    /// Whether every peer has acknowledged all records sent to it, or has stopped answering.
    pub(crate) fn is_acknowledged(&self) -> bool {
        let mut all = self.peers.values().map(|peer| &peer.outgoing);
        all.all(|outgoing| outgoing.is_idle() || outgoing.timeouts() >= LEAVE_TIMEOUTS_MAX)
    }

    /// The neighbours that keep no table.
    pub(crate) fn neighbours_without_table(&self) -> impl Iterator<Item = NodeId> {
        let lacks_table = |peer: &Peer| peer.link.is_some() && peer.has_table == Some(false);
        self.peers.iter().filter(move |(_, peer)| lacks_table(peer)).map(|(node, _)| *node)
    }

    /// Whether `node` departed while this node was away, and its record has since expired from all
    /// tables. When it was last heard proves nothing, because datagrams wait in the socket.
    pub(crate) fn has_expired_meanwhile(&self, node: NodeId) -> bool {
        let Some(Absence { missing, expires_at, minority }) = &self.absence else { return false };
        let has_recovered = self.is_current && self.records.len() > *minority;
        let is_missing = missing.contains(&node) && self.records.get(node).is_none();
        has_recovered && is_missing && *expires_at <= self.table_time.millis()
    }

    pub(crate) fn is_linked(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.link.is_some())
    }

    pub(crate) fn on_link_change(&mut self, change: LinkChange) {
        match change {
            LinkChange::Up(link) => {
                self.peers.entry(link.node).or_default().link = Some(link.state)
            }
            LinkChange::Down(node) => _ = self.peers.entry(node).and_modify(|it| it.link = None),
            LinkChange::Gone(node) => _ = self.peers.remove(&node),
        }
        self.needs_flush = true;
    }

    /// Runs the expired timers. `has_membership_ticked` says that connectivity may have changed.
    pub(crate) fn tick(&mut self, fx: &mut Effects, has_membership_ticked: bool) {
        self.advance_clock(fx);
        self.needs_flush |= has_membership_ticked;
        if self.due.take_if_due(fx.now) {
            self.needs_flush |= !self.graces.is_empty();
            self.end_graces(fx);
            self.tick_peers(fx);
            if self.own().is_alive() {
                self.tick_roll_call(fx);
            }
            // Wake up regularly even if heartbeats are rare. A longer gap between two ticks would
            // be mistaken for an absence.
            self.due.at(fx.now + AWAY_MAX / 2);
        }
    }

    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        self.due.earliest()
    }

    pub(crate) fn needs_flush(&self) -> bool {
        self.needs_flush
    }

    /// Updates the node's own record and the table's status, and sends the queued frames.
    pub(crate) fn flush(&mut self, fx: &mut Effects, linkage: Linkage) {
        self.advance_clock(fx);

        let addr = self.own_addr();
        let is_border = self.neighbours_without_table().next().is_some();
        let own = self.own();
        let incarnation = fx.me().incarnation;
        if (own.addr, own.is_border, own.incarnation) != (addr, is_border, incarnation) {
            self.change_own(|own| {
                own.addr = addr;
                own.is_border = is_border;
                own.incarnation = incarnation;
            });
        }

        match linkage {
            Linkage::Linked => self.is_current |= self.has_matched_all_neighbours(),
            Linkage::Alone => self.is_current = true,
            Linkage::CutOff => self.mark_not_current(),
        }
        self.set_caught_up(self.is_caught_up);

        fx.counters.live_members = self.records.live as u64;
        fx.counters.failed_members = self.records.failed as u64;
        fx.counters.missing_members = (self.records.failed + self.unlisted.len()) as u64;

        let settling_time =
            if self.is_current && self.is_caught_up { SETTLING_TIME } else { AWAY_MAX };
        if self.settling_since.take_if(|since| fx.now.since(*since) >= settling_time).is_some() {
            // The table has settled, so readers may now drop the members that it lacks.
            self.records.cursor.removals += 1;
        }

        self.update_successor(fx);
        self.flush_peers(fx);
        self.needs_flush = false;
    }

    fn own(&self) -> &Record {
        self.records.get(self.me).expect("the node's own record is never removed")
    }

    /// Applies `change` to the node's own record. If the record differs as a result, raises its
    /// version and queues it for the peers.
    fn change_own(&mut self, change: impl FnOnce(&mut Record)) {
        let mut own = self.own().clone();
        change(&mut own);
        if own != *self.own() {
            own.version = own.version.max(self.own().version.saturating_add(1));
            self.records.insert(own, NO_GRACE);
            self.push(self.me);
        }
    }

    /// The address for this node's record: the advertised one, or else one at which a peer sees
    /// this node. The current address is kept while any peer confirms it. A loopback address never
    /// replaces a non-loopback one.
    fn own_addr(&self) -> Option<SocketAddr> {
        let current = self.own().addr;
        let reported = self.peers.values().filter_map(|peer| peer.sees_me_at);
        let best = reported.max_by_key(|addr| (!is_loopback(*addr), Some(*addr) == current));
        let usable = best.filter(|addr| !is_loopback(*addr) || current.is_none_or(is_loopback));
        self.advertised.or(usable).or(current)
    }

    /// Advances the table clock to the current time.
    fn advance_clock(&mut self, fx: &Effects) {
        let elapsed = fx.now.since(std::mem::replace(&mut self.table_time.advanced_at, fx.now));
        self.advance_by(fx, elapsed);
    }

    /// Adopts a peer's table clock if it is ahead. Returns false if it is more than [`AWAY_MAX`]
    /// behind, which means that the peer has been away and its records are stale.
    fn on_peer_clock(&mut self, fx: &Effects, millis: u64) -> bool {
        let theirs = Duration::from_millis(millis);
        self.advance_by(fx, theirs.saturating_sub(self.table_time.value));
        self.table_time.value - theirs <= AWAY_MAX
    }

    /// Advances the table clock by `elapsed`, and removes the records that have expired. A step of
    /// more than [`AWAY_MAX`] means that this node was away, so the table is discarded.
    pub(crate) fn advance_by(&mut self, fx: &Effects, elapsed: Duration) {
        if elapsed > AWAY_MAX {
            let earlier = self.absence.take().into_iter().flat_map(|it| it.missing);
            let known = self.records.iter().map(|record| record.node);
            self.absence = Some(Absence {
                missing: known.chain(earlier).take(MEMBERS_MAX).collect(),
                expires_at: self.table_time.millis().saturating_add(DEPARTED_LIFETIME_MS),
                minority: self.records.len() / 2,
            });
            self.discard(fx);
        }

        self.table_time.value = self.table_time.value.saturating_add(elapsed);
        let millis = self.table_time.millis();
        if self.records.may_expire(millis) {
            self.unlist(|record| record.expires_at().is_some_and(|at| at <= millis));
        }
        let has_removed = self.records.expire(millis, self.me);
        self.needs_flush |= has_removed;
        if has_removed && self.settling_since.is_none() {
            self.records.cursor.removals += 1;
        }
    }

    /// Discards all records but the node's own.
    fn discard(&mut self, fx: &Effects) {
        self.unlist(|_| true);
        let own = self.own().clone();
        self.records = Records::new(self.records.cursor.epoch.wrapping_add(1));
        self.records.insert(own, NO_GRACE);
        self.graces.clear();
        self.peers.values_mut().for_each(Peer::on_table_discarded);
        self.mark_not_current();
        self.settling_since = Some(fx.now);
        self.next_pull = fx.now;
        self.has_isolated_verdicts = false;
        self.push(self.me);
    }
}

/// Sends a frame to one of membership's peers, in the same datagram as any heartbeat.
pub(crate) fn send(fx: &mut Effects, to: NodeId, frame: &TableFrame) {
    let (kind, body) = frame.encode();
    fx.send(to, &Frame::Extension { kind, body: &body });
}
