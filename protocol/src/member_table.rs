//! The state machine of the member table, which every node replicates.
//!
//! A member owns its record, and raises its version with each change. Other nodes may only add a
//! verdict to that version, which the owner overrides with a higher one, as in SWIM (Das et al.
//! 2002). Records are not messages: they have no ids, and only the latest of each member matters.
//!
//! Departed members expire by the *table clock*: the time since the cluster began, which every node
//! advances with its monotonic clock and raises to the highest that it hears of. A node that was
//! away for a minute discards its table, because it could bring back members whose departure the
//! others no longer remember (the reset rule of chitchat). It notices that by a jump of its own
//! clock or, if its host stopped that too, by its table clock being behind. So does a node that
//! returns after it was cut off alone and declared the others failed.
//!
//! | File | Responsibility |
//! |---|---|
//! | `record` | one member's record, and which of two wins |
//! | `records` | all records, their fingerprint, and what readers see |
//! | `merge` | applying records and verdicts; grace periods |
//! | `exchange` | pushing changes, and comparing tables with peers |
//! | `transfer` | reliable batches of records |
//! | `roll_call` | finding failed members that no neighbour reports |

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use exchange::Peer;
use merge::Grace;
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
use crate::ids::NodeId;
use crate::ids::link::LinkChange;
use crate::ids::set::mix;
use crate::members::{Changes, Cursor, MEMBERS_MAX, Table, Tags};
use crate::time::Monotonic;
use crate::time::timers::Due;

mod exchange;
mod merge;
mod record;
mod records;
mod roll_call;
#[cfg(test)]
mod tests;
mod transfer;

/// A node that was away for longer than this discards its table.
const AWAY_MAX: Duration = Duration::from_secs(60);
/// Readers keep the members that a new table lacks for at least this long, and until the table is
/// current or [`AWAY_MAX`] old. Live members would otherwise fail and join with every restart.
const SETTLING_TIME: Duration = Duration::from_secs(10);
/// A leaving node stops waiting for a peer's acknowledgement after this many timeouts.
const LEAVE_TIMEOUTS_MAX: u32 = 3;

/// The member table of one node.
#[derive(Debug)]
pub(crate) struct MemberTable {
    me: NodeId,
    records: Records,
    /// A subset of membership's peers.
    peers: BTreeMap<NodeId, Peer>,
    table_time: TableTime,
    graces: BTreeSet<Grace>,
    /// When a member last overrode a verdict within its grace period.
    refuted_at: Option<Monotonic>,
    /// Whether this node has declared members failed while it had no live neighbour.
    has_lone_verdicts: bool,
    roll_call: RollCall,
    due: Due,
    needs_flush: bool,
    /// Whether the table has matched that of a current peer, or those of all neighbours, since the
    /// node was last cut off or saw a much larger one.
    is_current: bool,
    /// When the table was created or discarded; `None` once it has settled.
    settling_since: Option<Monotonic>,
    /// When the node returned from an absence that outlasted departed members, and the size of its
    /// table before that.
    long_absence: Option<(Monotonic, usize)>,
    /// The earliest time for the next pull.
    next_pull: Monotonic,
    /// The number of batches sent.
    batches: u32,
    /// When this node last overrode a live record of another run with its number.
    overrode_at: Option<Monotonic>,
    advertised: Option<SocketAddr>,
    /// The members that membership has yet to forget.
    pub(crate) forgotten: Vec<NodeId>,
}

#[derive(Debug)]
struct TableTime {
    value: Duration,
    read_at: Monotonic,
}

impl TableTime {
    fn millis(&self) -> u64 {
        u64::try_from(self.value.as_millis()).unwrap_or(u64::MAX)
    }
}

/// What membership knows about the node's place in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Linkage {
    Linked,
    /// It has no neighbour and expects none.
    Alone,
    CutOff,
}

impl MemberTable {
    pub(crate) fn new(fx: &Effects, cluster: Option<&ClusterOptions>) -> Self {
        let (me, advertised) = (fx.me(), cluster.and_then(|it| it.advertise));
        let name = cluster.and_then(|it| it.name.clone());
        let details =
            Details { name, version: env!("CARGO_PKG_VERSION").into(), tags: Tags::new() };
        let mut records = Records::new(mix(mix(me.incarnation) ^ fx.now.0));
        let own = Record::new(me.node, me.incarnation, &details);
        records.insert(Record { addr: advertised, ..own }, false);
        let mut due = Due::default();
        due.at(fx.now);
        Self {
            me: me.node,
            records,
            peers: BTreeMap::new(),
            table_time: TableTime { value: Duration::ZERO, read_at: fx.now },
            graces: BTreeSet::new(),
            refuted_at: None,
            has_lone_verdicts: false,
            roll_call: RollCall::default(),
            due,
            needs_flush: true,
            is_current: false,
            settling_since: Some(fx.now),
            long_absence: None,
            next_pull: fx.now,
            batches: 0,
            overrode_at: None,
            advertised,
            forgotten: Vec::new(),
        }
    }

    pub(crate) fn snapshot(&self) -> Table {
        Table { members: self.records.members(), is_complete: self.records.cursor.is_complete }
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

    /// Sets the node's address until a peer reports it.
    pub(crate) fn set_initial_addr(&mut self, addr: SocketAddr) {
        self.change_own(|own| own.addr = own.addr.or(Some(addr)));
    }

    /// Announces that the node is leaving, ahead of everything else that it has to send.
    pub(crate) fn leave(&mut self, fx: &mut Effects) {
        self.advance(fx);
        if self.own().is_alive() {
            self.peers.values_mut().for_each(|peer| peer.outgoing = Outgoing::default());
            let status = Status::Left(self.table_time.millis());
            self.change_own(|own| own.status = status);
            self.flush_peers(fx);
        }
    }

    /// Whether the peers that answer have acknowledged everything.
    pub(crate) fn is_acknowledged(&self) -> bool {
        let mut all = self.peers.values().map(|peer| &peer.outgoing);
        all.all(|outgoing| outgoing.is_idle() || outgoing.timeouts() >= LEAVE_TIMEOUTS_MAX)
    }

    /// The neighbours that keep no table.
    pub(crate) fn neighbours_without_table(&self) -> impl Iterator<Item = NodeId> {
        let lacks_table = |peer: &Peer| peer.link.is_some() && peer.has_table == Some(false);
        self.peers.iter().filter(move |(_, peer)| lacks_table(peer)).map(|(node, _)| *node)
    }

    /// Whether a peer that was last heard at this time departed, and expired from all tables, while
    /// this node was away. A table that is now much smaller may be that of a partition.
    pub(crate) fn has_expired_meanwhile(&self, node: NodeId, last_heard: Monotonic) -> bool {
        let Some((returned_at, size)) = self.long_absence else { return false };
        let is_back = self.is_current && self.records.len() > size / 2;
        is_back && last_heard <= returned_at && self.records.get(node).is_none()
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
        self.advance(fx);
        self.needs_flush |= has_membership_ticked;
        if self.due.take_if_due(fx.now) {
            self.end_graces(fx);
            self.tick_peers(fx);
            if self.own().is_alive() {
                self.tick_roll_call(fx);
            }
            // However slow the heartbeats are, idleness must not look like being away.
            self.due.at(fx.now + AWAY_MAX / 2);
        }
    }

    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        self.due.earliest()
    }

    pub(crate) fn needs_flush(&self) -> bool {
        self.needs_flush
    }

    /// Updates what is derived from the records and the peers, and sends what is queued.
    pub(crate) fn flush(&mut self, fx: &mut Effects, linkage: Linkage) {
        self.advance(fx);
        let (addr, is_border) = (self.own_addr(), self.neighbours_without_table().next().is_some());
        let (own, incarnation) = (self.own(), fx.me().incarnation);
        if (own.addr, own.is_border, own.incarnation) != (addr, is_border, incarnation) {
            self.change_own(|own| {
                (own.addr, own.is_border, own.incarnation) = (addr, is_border, incarnation);
            });
        }
        match linkage {
            Linkage::Linked => self.is_current |= self.has_matched_all_neighbours(),
            Linkage::Alone => self.is_current = true,
            Linkage::CutOff => self.doubt_table(),
        }
        self.records.cursor.is_complete =
            self.is_current && !self.records.has_border() && self.records.len() < MEMBERS_MAX;
        let settling_time = if self.is_current { SETTLING_TIME } else { AWAY_MAX };
        if self.settling_since.take_if(|since| fx.now.since(*since) >= settling_time).is_some() {
            self.records.cursor.removals += 1;
        }
        self.update_successor(fx);
        self.flush_peers(fx);
        self.needs_flush = false;
    }

    fn own(&self) -> &Record {
        self.records.get(self.me).expect("the node's own record is never removed")
    }

    /// Changes the node's own record, and announces it if it differs.
    fn change_own(&mut self, change: impl FnOnce(&mut Record)) {
        let mut own = self.own().clone();
        change(&mut own);
        if own != *self.own() {
            own.version = own.version.max(self.own().version.saturating_add(1));
            self.records.insert(own, false);
            self.push(self.me);
        }
    }

    /// The advertised address, or else one at which a peer sees this node. The current one is kept
    /// while any peer confirms it, and is never replaced by a loopback address.
    fn own_addr(&self) -> Option<SocketAddr> {
        let current = self.own().addr;
        let seen = self.peers.values().filter_map(|peer| peer.sees_me_at);
        let seen = seen.max_by_key(|addr| (!is_loopback(*addr), Some(*addr) == current));
        let seen = seen.filter(|addr| !is_loopback(*addr) || current.is_none_or(is_loopback));
        self.advertised.or(seen).or(current)
    }

    /// Advances the table clock to the current time.
    fn advance(&mut self, fx: &Effects) {
        let elapsed = fx.now.since(std::mem::replace(&mut self.table_time.read_at, fx.now));
        self.advance_by(fx, elapsed);
    }

    /// Adopts a peer's table clock if it is ahead. Returns false if the peer has been away.
    fn on_peer_clock(&mut self, fx: &Effects, millis: u64) -> bool {
        let theirs = Duration::from_millis(millis);
        self.advance_by(fx, theirs.saturating_sub(self.table_time.value));
        self.table_time.value - theirs <= AWAY_MAX
    }

    pub(crate) fn advance_by(&mut self, fx: &Effects, elapsed: Duration) {
        self.table_time.value = self.table_time.value.saturating_add(elapsed);
        if elapsed.as_millis() > DEPARTED_LIFETIME_MS.into() {
            self.long_absence = Some((fx.now, self.records.len()));
        }
        if elapsed > AWAY_MAX {
            self.discard(fx);
        }
        if self.records.expire(self.table_time.millis(), self.me) && self.settling_since.is_none() {
            self.records.cursor.removals += 1;
        }
    }

    /// Discards all records but the node's own.
    fn discard(&mut self, fx: &Effects) {
        let own = self.own().clone();
        self.records = Records::new(self.records.cursor.epoch.wrapping_add(1));
        self.records.insert(own, false);
        self.graces.clear();
        self.peers.values_mut().for_each(Peer::on_table_discarded);
        self.doubt_table();
        (self.settling_since, self.next_pull, self.has_lone_verdicts) =
            (Some(fx.now), fx.now, false);
        self.push(self.me);
    }
}

/// Sends a frame to one of membership's peers, in the same datagram as any heartbeat.
pub(crate) fn send(fx: &mut Effects, to: NodeId, frame: &TableFrame) {
    let (kind, body) = frame.encode();
    fx.send(to, &Frame::Extension { kind, body: &body });
}
