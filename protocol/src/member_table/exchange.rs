//! Compares the table with those of peers, and passes records in both directions.
//!
//! Changes are pushed to all neighbours. Heartbeats also carry a *fingerprint*, the count and
//! hash of all records, which reveals changes that a node has missed, for example before a link
//! existed. If two fingerprints differ, the node with fewer records *pulls*: it sends a *digest*,
//! with one hash for each bucket of records, and gets the records of the buckets that differ.
//!
//! While its table is incomplete, a node also compares it with those of its shuffle partners, which
//! are *contacts*: peers that are not neighbours. This announces a joining node before it has a
//! link, and carries records past nodes that keep no table.
//!
//! A table is *current* if its node believes it to be up to date. A peer is *stale* if its table
//! clock (the time since the cluster began) is over a minute behind, because it was *away*:
//! suspended. A *verdict* is another node's claim that a member has departed, which the member
//! *overrides* if it is alive. The table has a *border* if some member has a neighbour that keeps
//! no table.
//!
//! While two tables agree, only every second heartbeat carries the fingerprint.
//!
//! A paused virtual machine cannot find that it is stale if all other nodes were down at once
//! meanwhile. Its stale members then last until the next roll call. A node that has resumed also
//! drops the dead peers that its new table lacks, once their records would have expired.

use std::net::SocketAddr;
use std::time::Duration;

use super::transfer::{BATCH_BYTES_MAX, Incoming, Outgoing, decode_batch};
use super::{MemberTable, send};
use crate::datagram::members::{Digest, Fingerprint, TableFrame};
use crate::effects::Effects;
use crate::ids::link::LinkState;
use crate::ids::{NodeId, PeerAddr};
use crate::members::MEMBERS_MAX;
use crate::time::Monotonic;

/// The bounds of the time between two pulls from one peer. The time doubles while the tables keep
/// differing in the same way, as they do when one of them is full.
const PULL_INTERVAL_MIN: Duration = Duration::from_secs(1);
const PULL_INTERVAL_MAX: Duration = Duration::from_secs(32);
/// No other pull starts for this long, plus two RTTs, after a pull or a large batch. A joining node
/// would otherwise get the whole table from several peers.
const PULL_PAUSE: Duration = Duration::from_millis(50);
/// A transfer to a contact is abandoned after this many timeouts in a row.
const CONTACT_TIMEOUTS_MAX: u32 = 6;

/// The state of the exchange with one neighbour or contact.
#[derive(Debug, Default)]
pub(super) struct Peer {
    /// The state of the link; `None` if the peer is not a neighbour.
    pub(super) link: Option<LinkState>,
    /// Whether the peer keeps a member table; `None` until that is known.
    pub(super) has_table: Option<bool>,
    /// When the peer's last fingerprint arrived.
    pub(super) heard_at: Option<Monotonic>,
    /// The address at which the peer sees this node.
    pub(super) sees_me_at: Option<SocketAddr>,
    pub(super) outgoing: Outgoing,
    incoming: Incoming,
    /// Whether the next flush sends the peer a fingerprint.
    needs_fingerprint: bool,
    /// When the peer's table last equalled this node's, since the last `mark_not_current`.
    matched_at: Option<Monotonic>,
    /// The hash that the last heartbeat carried, unless the peer has sent a different one since.
    sent_hash: Option<u64>,
    /// The digest of a pull by the peer, which the next flush answers.
    pending_digest: Option<Digest>,
    /// Whether to compare the tables again once `outgoing` is idle. Set when `outgoing` holds the
    /// answer to a pull, and after this node has discarded its table.
    compare_when_idle: bool,
    last_pull: Option<Pull>,
    /// When the latest pull was sent whose answer seems complete.
    answered_pull: Option<Monotonic>,
    /// The same, once the tables also had the same size. While tags keep changing, they are never equal.
    synced_at: Option<Monotonic>,
}

/// A pull that this node sent to a peer.
#[derive(Clone, Copy, Debug)]
struct Pull {
    sent_at: Monotonic,
    /// The XOR of the two fingerprints.
    difference: u64,
    /// The wait before the same difference is pulled again.
    backoff: Duration,
}

impl Peer {
    /// Drops the queued records. If the peer is a neighbour with a table, the next flush compares
    /// the two tables.
    pub(super) fn on_table_discarded(&mut self) {
        self.outgoing = Outgoing::default();
        self.last_pull = None;
        self.compare_when_idle = self.link.is_some() && self.has_table == Some(true);
    }
}

impl MemberTable {
    /// Adds a fingerprint to a heartbeat or a shuffle that is being sent. While the tables agree,
    /// every second periodic heartbeat goes without.
    pub(crate) fn on_heartbeat_sent(&mut self, fx: &mut Effects, to: NodeId, is_periodic: bool) {
        let is_neighbour = self.peers.get(&to).is_some_and(|peer| peer.link.is_some());
        if is_neighbour || !self.is_current || self.records.has_border() {
            let may_skip = is_periodic && is_neighbour && self.is_reliable();
            let peer = self.peers.entry(to).or_default();
            let hash = Some(self.records.hash());
            if peer.sent_hash.take() != hash || peer.matched_at.is_none() || !may_skip {
                peer.sent_hash = hash;
                self.compare_with(fx, to);
            }
        }
    }

    /// Sends a fingerprint to a node in `peers`.
    pub(super) fn compare_with(&mut self, fx: &mut Effects, node: NodeId) {
        self.advance_clock(fx);
        let Some(peer) = self.peers.get(&node) else { return };
        // Request a reply unless the peer is a neighbour with a table, whose own heartbeats carry
        // its fingerprint.
        let is_request = peer.has_table.is_none() || peer.link.is_none();
        if peer.has_table != Some(false) {
            send(fx, node, &self.fingerprint(fx, node, is_request));
        }
    }

    /// Builds the fingerprint frame for `to`. With `is_request`, the peer replies with its own.
    pub(super) fn fingerprint(&self, fx: &Effects, to: NodeId, is_request: bool) -> TableFrame {
        TableFrame::Fingerprint(Fingerprint {
            is_request,
            is_current: self.is_reliable(),
            count: self.records.len() as u32,
            hash: self.records.hash(),
            table_time: self.table_time.millis(),
            receiver_addr: fx.sessions.addr_of(to),
        })
    }

    pub(crate) fn on_frame(&mut self, fx: &mut Effects, from: PeerAddr, frame: TableFrame) {
        self.advance_clock(fx);
        self.needs_flush |= !matches!(frame, TableFrame::Fingerprint(_));
        let peer = self.peers.entry(from.node).or_default();
        match frame {
            TableFrame::Fingerprint(theirs) => self.on_fingerprint(fx, from.node, theirs),
            TableFrame::Digest(digest) => peer.pending_digest = Some(digest),
            TableFrame::Part(part) => {
                if let Some(bytes) = peer.incoming.on_part(part) {
                    self.on_batch(fx, from, &bytes);
                }
            }
            TableFrame::Ack(ack) => peer.outgoing.on_ack(fx, from.node, ack),
            TableFrame::NoTable => self.on_no_table(from.node),
        }
    }

    fn on_no_table(&mut self, node: NodeId) {
        let peer = self.peers.entry(node).or_default();
        *peer = Peer { link: peer.link, has_table: Some(false), ..Peer::default() };
        self.needs_flush = true;
    }

    /// Compares a peer's fingerprint with this node's, and pulls if the peer may know more.
    fn on_fingerprint(&mut self, fx: &mut Effects, from: NodeId, theirs: Fingerprint) {
        let is_peer_stale = !self.on_peer_clock(fx, theirs.table_time);
        if self.has_isolated_verdicts && theirs.is_current && !is_peer_stale {
            // This node declared members failed while it had no live neighbour, but the rest of the
            // cluster kept running, so those verdicts are wrong. If it kept them, they would spread
            // to every node, and so would an override from every member.
            self.discard(fx);
        }

        let their_count = theirs.count as usize;
        let own_count = self.records.len();
        if theirs.is_current && !is_peer_stale && own_count == 1 {
            // That table was current without this node, so it counts however small it is.
            self.absence.iter_mut().for_each(|absence| absence.minority = 0);
        }

        let is_much_larger = their_count > own_count + own_count / 8 + 1;
        if !is_peer_stale && is_much_larger {
            self.mark_not_current();
            self.needs_flush = true;
        }

        let peer = self.peers.entry(from).or_default();
        let is_first_fingerprint = peer.has_table.replace(true) != Some(true);
        if is_first_fingerprint && !self.is_current {
            // This node may have just joined, so it introduces itself.
            peer.outgoing.queued.insert(self.me);
        }

        // A stale peer needs this node's clock, to notice that it was away.
        peer.needs_fingerprint |= theirs.is_request || is_peer_stale;
        let addr = theirs.receiver_addr.or(peer.sees_me_at);
        self.needs_flush |=
            is_first_fingerprint || peer.needs_fingerprint || addr != peer.sees_me_at;
        peer.heard_at = Some(fx.now);
        peer.sees_me_at = addr;

        // An update can pass for the answer to a pull, which would have had the peer's own record.
        if !is_peer_stale && their_count == own_count && self.records.get(from).is_some() {
            peer.synced_at = peer.answered_pull;
        }

        let difference = theirs.hash ^ self.records.hash();
        peer.sent_hash.take_if(|_| difference != 0);
        if difference == 0 {
            peer.last_pull = None;
            peer.matched_at = Some(fx.now);
            // Verdicts made in isolation are no longer suspect once a neighbour has the same table.
            self.has_isolated_verdicts &= peer.link.is_none();
            self.needs_flush |= !self.is_current;
            self.is_current |= theirs.is_current;
        } else if !is_peer_stale
            && (their_count, theirs.is_current) >= (own_count, self.is_reliable())
        {
            // The peer has more records, or as many in a table that is at least as reliable.
            self.pull(fx, from, difference);
        }
    }

    /// Whether peers should take this table as current.
    fn is_reliable(&self) -> bool {
        self.is_current && !self.has_isolated_verdicts
    }

    /// Treats the table as out of date until it matches those of the peers again.
    pub(super) fn mark_not_current(&mut self) {
        self.is_current = false;
        self.peers.values_mut().for_each(|peer| peer.matched_at = None);
    }

    /// Whether the table has had all that `node` had at `since` or later, or never can.
    pub(crate) fn has_matched(&self, node: NodeId, since: Monotonic) -> bool {
        let has_matched = |it: &Peer| {
            it.matched_at.max(it.synced_at) >= Some(since) || it.has_table == Some(false)
        };
        self.records.len() >= MEMBERS_MAX || self.peers.get(&node).is_some_and(has_matched)
    }

    /// Whether a peer is known to keep a table.
    pub(crate) fn is_kept_by(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.has_table == Some(true))
    }

    /// Whether the record of `node` has not arrived, although there is room for it.
    pub(crate) fn lacks(&self, node: NodeId) -> bool {
        self.records.len() < MEMBERS_MAX && self.records.get(node).is_none()
    }

    /// Whether the table has equalled that of at least one peer, and of every neighbour that may
    /// keep one. A match with a single peer is not enough, because both may have just started.
    pub(super) fn has_matched_all_neighbours(&self) -> bool {
        let is_unmatched_neighbour =
            |it: &Peer| it.link.is_some() && it.has_table != Some(false) && it.matched_at.is_none();
        self.peers.values().any(|peer| peer.matched_at.is_some())
            && !self.peers.values().any(is_unmatched_neighbour)
    }

    /// Sends `from` a digest, unless the last pull was too recent. `difference` is the XOR of the
    /// two tables' hashes.
    fn pull(&mut self, fx: &mut Effects, from: NodeId, difference: u64) {
        let peer = self.peers.entry(from).or_default();
        let repeated = peer.last_pull.filter(|last| last.difference == difference);
        let wait = repeated.map_or(PULL_INTERVAL_MIN, |last| last.backoff);
        let is_paused = fx.now < self.next_pull;
        let is_backing_off = peer.last_pull.is_some_and(|last| fx.now.since(last.sent_at) < wait);
        if is_paused || is_backing_off {
            return;
        }
        let backoff = if repeated.is_some() { (wait * 2).min(PULL_INTERVAL_MAX) } else { wait };
        peer.last_pull = Some(Pull { sent_at: fx.now, difference, backoff });
        self.pause_pulls(fx, from);
        send(fx, from, &TableFrame::Digest(self.records.digest()));
    }

    fn pause_pulls(&mut self, fx: &Effects, peer: NodeId) {
        let rtt = fx.sessions.likely_rtt(peer).smoothed().unwrap_or_default();
        self.next_pull = fx.now + PULL_PAUSE + rtt * 2;
    }

    /// Applies a complete batch of records, unless its sender has been away.
    fn on_batch(&mut self, fx: &mut Effects, from: PeerAddr, bytes: &[u8]) {
        let Some((table_time, records)) = decode_batch(bytes) else { return };
        if !self.on_peer_clock(fx, table_time) {
            return;
        }

        if bytes.len() > BATCH_BYTES_MAX / 2 && !self.is_current {
            // A large batch means that the table is still being fetched. Postpone the next pull,
            // and restart the settling period, in which readers keep the members that the table
            // lacks.
            self.pause_pulls(fx, from.node);
            self.settling_since = self.settling_since.map(|_| fx.now);
        }

        // A small batch has emptied the peer's queue, which had the answer by then.
        let rtt = fx.sessions.likely_rtt(from.node).smoothed().unwrap_or_default();
        if bytes.len() <= BATCH_BYTES_MAX / 2
            && let Some(peer) = self.peers.get_mut(&from.node)
            && let Some(pull) =
                peer.last_pull.filter(|pull| pull.sent_at + PULL_PAUSE + rtt * 2 <= fx.now)
        {
            peer.answered_pull = Some(pull.sent_at);
        }

        for mut record in records {
            // A loopback address in a record means the sender's host, so translate it.
            let node = record.node;
            let reporter = Some(from.addr);
            record.addr =
                record.addr.map(|addr| PeerAddr { node, addr }.reported_by(reporter).addr);
            self.on_record(fx, from.node, record);
        }
    }

    /// Queues a member's record for the neighbours. This node's own record also goes to its
    /// contacts if the table is not current or the cluster has nodes without a table, because there
    /// may then be no neighbour that passes it on.
    pub(super) fn push(&mut self, node: NodeId) {
        let includes_contacts = node == self.me && (!self.is_current || self.records.has_border());
        for peer in self.peers.values_mut().filter(|peer| peer.has_table == Some(true)) {
            if peer.link.is_some() || includes_contacts {
                peer.outgoing.queued.insert(node);
            }
        }
        self.needs_flush = true;
    }

    /// Sends each peer its pending acknowledgement, records and fingerprint.
    pub(super) fn flush_peers(&mut self, fx: &mut Effects) {
        let mut fingerprints = Vec::new();
        for (&node, peer) in &mut self.peers {
            if let Some(digest) = peer.pending_digest.take() {
                peer.outgoing.queued.extend(self.records.differing(digest));
                peer.compare_when_idle = true;
            }

            peer.incoming.flush(fx, node);
            let table_time = self.table_time.millis();
            peer.outgoing.flush(fx, node, &self.records, table_time, &mut self.batches_sent);
            peer.outgoing.deadline().inspect(|at| self.due.at(*at));

            let needs_comparison =
                peer.outgoing.is_idle() && std::mem::take(&mut peer.compare_when_idle);
            if std::mem::take(&mut peer.needs_fingerprint) || needs_comparison {
                fingerprints.push((node, needs_comparison));
            }
        }

        for (node, is_request) in fingerprints {
            send(fx, node, &self.fingerprint(fx, node, is_request));
        }
    }

    /// Retransmits overdue batches, and abandons transfers to contacts that do not answer.
    pub(super) fn tick_peers(&mut self, fx: &mut Effects) {
        for (&node, peer) in &mut self.peers {
            if peer.link.is_none() && peer.outgoing.timeouts() >= CONTACT_TIMEOUTS_MAX {
                peer.outgoing = Outgoing::default();
                peer.compare_when_idle = false;
            }
            peer.outgoing.tick(fx, node);
            peer.outgoing.deadline().inspect(|at| self.due.at(*at));
        }
    }
}
