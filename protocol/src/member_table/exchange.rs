//! Compares the table with those of peers, and passes records in both directions.
//!
//! Changes are pushed to all neighbours. A fingerprint with each heartbeat finds what a new link
//! has missed. The node with fewer records then *pulls*: it sends a digest, and gets the records of
//! the buckets that differ. While its table is incomplete, a node also compares it with its shuffle
//! partners. That announces a joining node before it has a link, and bridges nodes without a table.

use std::net::SocketAddr;
use std::time::Duration;

use super::transfer::{BATCH_BYTES_MAX, Incoming, Outgoing, decode_batch};
use super::{MemberTable, send};
use crate::datagram::extension::MEMBERS;
use crate::datagram::members::{Digest, Fingerprint, TableFrame};
use crate::effects::Effects;
use crate::ids::link::LinkState;
use crate::ids::{NodeId, PeerAddr};
use crate::time::Monotonic;

/// The time between two pulls from one peer. It doubles while they leave the same difference, as
/// when a table is full.
const PULL_INTERVAL_MIN: Duration = Duration::from_secs(1);
const PULL_INTERVAL_MAX: Duration = Duration::from_secs(32);
/// No other pull starts for this long, plus two RTTs, after a pull or a large batch. A joining node
/// would otherwise get the whole table from several peers.
const PULL_PAUSE: Duration = Duration::from_millis(50);
/// A transfer to a peer that is no neighbour is abandoned after this many timeouts in a row.
const CONTACT_TIMEOUTS_MAX: u32 = 6;

/// The state of the exchange with one neighbour or contact.
#[derive(Debug, Default)]
pub(super) struct Peer {
    /// `None` if the peer is no neighbour.
    pub(super) link: Option<LinkState>,
    /// `None` until the peer has said.
    pub(super) has_table: Option<bool>,
    /// When its last fingerprint arrived.
    pub(super) heard_at: Option<Monotonic>,
    /// The address at which it sees this node.
    pub(super) sees_me_at: Option<SocketAddr>,
    pub(super) outgoing: Outgoing,
    incoming: Incoming,
    owes_fingerprint: bool,
    /// Whether its table has been equal to this one since that was last in doubt.
    has_matched: bool,
    /// Its pull, until the next flush.
    digest: Option<Digest>,
    /// Whether `outgoing` holds the answer to its pull. The tables are compared again afterwards.
    is_answering: bool,
    last_pull: Option<Pull>,
}

#[derive(Clone, Copy, Debug)]
struct Pull {
    at: Monotonic,
    /// The XOR of the two fingerprints.
    difference: u64,
    /// The wait before the same difference is pulled again.
    backoff: Duration,
}

impl Peer {
    /// Drops what was queued, and has the next flush compare the tables.
    pub(super) fn on_table_discarded(&mut self) {
        (self.outgoing, self.last_pull) = (Outgoing::default(), None);
        self.is_answering = self.link.is_some() && self.has_table == Some(true);
    }
}

impl MemberTable {
    /// Adds a fingerprint to a heartbeat or a shuffle that is being sent.
    pub(crate) fn on_heartbeat_sent(&mut self, fx: &mut Effects, to: NodeId) {
        let is_neighbour = self.peers.get(&to).is_some_and(|peer| peer.link.is_some());
        if is_neighbour || !self.is_current || self.records.has_border() {
            self.peers.entry(to).or_default();
            self.compare_with(fx, to);
        }
    }

    /// Sends a fingerprint to a peer in `peers`, or finds out whether it understands one.
    pub(crate) fn compare_with(&mut self, fx: &mut Effects, node: NodeId) {
        self.advance(fx);
        let Some(peer) = self.peers.get(&node) else { return };
        let is_request = peer.has_table.is_none() || peer.link.is_none();
        match (peer.has_table, fx.sessions.supports(node, MEMBERS)) {
            (Some(false), _) => {}
            (None, None) => fx.send(node, &fx.capability_probe()),
            (None, Some(false)) => self.on_no_table(node),
            _ => send(fx, node, &self.fingerprint(fx, node, is_request)),
        }
    }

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
        self.advance(fx);
        self.needs_flush |= !matches!(frame, TableFrame::Fingerprint(_));
        let peer = self.peers.entry(from.node).or_default();
        match frame {
            TableFrame::Fingerprint(theirs) => self.on_fingerprint(fx, from.node, theirs),
            TableFrame::Digest(digest) => peer.digest = Some(digest),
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

    fn on_fingerprint(&mut self, fx: &mut Effects, from: NodeId, theirs: Fingerprint) {
        let is_stale = !self.on_peer_clock(fx, theirs.table_time);
        if self.has_lone_verdicts && theirs.is_current && !is_stale {
            // It was this node that was away. Its verdicts would reach every node, and so would an
            // answer from every member.
            self.discard(fx);
        }
        let (count, own_count) = (theirs.count as usize, self.records.len());
        if !is_stale && count > own_count + own_count / 8 + 1 {
            self.doubt_table();
            self.needs_flush = true;
        }
        let peer = self.peers.entry(from).or_default();
        let is_first = peer.has_table.replace(true) != Some(true);
        if is_first && !self.is_current {
            peer.outgoing.queued.insert(self.me);
        }
        // A stale peer needs this node's clock, to notice that it was away.
        peer.owes_fingerprint |= theirs.is_request || is_stale;
        let addr = theirs.receiver_addr.or(peer.sees_me_at);
        self.needs_flush |= is_first || peer.owes_fingerprint || addr != peer.sees_me_at;
        (peer.heard_at, peer.sees_me_at) = (Some(fx.now), addr);

        let difference = theirs.hash ^ self.records.hash();
        if difference == 0 {
            peer.last_pull = None;
            peer.has_matched = true;
            self.has_lone_verdicts &= peer.link.is_none();
            self.needs_flush |= !self.is_current;
            self.is_current |= theirs.is_current;
        } else if !is_stale && (count, theirs.is_current) >= (own_count, self.is_reliable()) {
            self.pull(fx, from, difference);
        }
    }

    /// Whether peers should take this table as current.
    fn is_reliable(&self) -> bool {
        self.is_current && !self.has_lone_verdicts
    }

    pub(super) fn doubt_table(&mut self) {
        self.is_current = false;
        self.peers.values_mut().for_each(|peer| peer.has_matched = false);
    }

    /// Whether no neighbour knows more. One peer's word is not enough if both have just started.
    pub(super) fn has_matched_all_neighbours(&self) -> bool {
        let is_awaited =
            |it: &Peer| it.link.is_some() && it.has_table != Some(false) && !it.has_matched;
        self.peers.values().any(|peer| peer.has_matched) && !self.peers.values().any(is_awaited)
    }

    fn pull(&mut self, fx: &mut Effects, from: NodeId, difference: u64) {
        let peer = self.peers.entry(from).or_default();
        let repeated = peer.last_pull.filter(|last| last.difference == difference);
        let wait = repeated.map_or(PULL_INTERVAL_MIN, |last| last.backoff);
        if fx.now < self.next_pull || peer.last_pull.is_some_and(|it| fx.now.since(it.at) < wait) {
            return;
        }
        let backoff = repeated.map_or(wait, |_| (wait * 2).min(PULL_INTERVAL_MAX));
        peer.last_pull = Some(Pull { at: fx.now, difference, backoff });
        self.pause_pulls(fx, from);
        send(fx, from, &TableFrame::Digest(self.records.digest()));
    }

    fn pause_pulls(&mut self, fx: &Effects, peer: NodeId) {
        let rtt = fx.sessions.likely_rtt(peer).smoothed().unwrap_or_default();
        self.next_pull = fx.now + PULL_PAUSE + rtt * 2;
    }

    fn on_batch(&mut self, fx: &mut Effects, from: PeerAddr, bytes: &[u8]) {
        let Some((table_time, records)) = decode_batch(bytes) else { return };
        if !self.on_peer_clock(fx, table_time) {
            return;
        }
        if bytes.len() > BATCH_BYTES_MAX / 2 && !self.is_current {
            self.pause_pulls(fx, from.node);
            self.settling_since = self.settling_since.map(|_| fx.now);
        }
        for mut record in records {
            let (node, reporter) = (record.node, Some(from.addr));
            record.addr =
                record.addr.map(|addr| PeerAddr { node, addr }.reported_by(reporter).addr);
            self.on_record(fx, from.node, record);
        }
    }

    /// Queues a member's record for the neighbours. This node's own also goes to its contacts while
    /// it is joining, or may have only neighbours without a table.
    pub(super) fn push(&mut self, node: NodeId) {
        let includes_contacts = node == self.me && (!self.is_current || self.records.has_border());
        for peer in self.peers.values_mut().filter(|peer| peer.has_table == Some(true)) {
            if peer.link.is_some() || includes_contacts {
                peer.outgoing.queued.insert(node);
            }
        }
        self.needs_flush = true;
    }

    /// Sends each peer the frames that it is owed.
    pub(super) fn flush_peers(&mut self, fx: &mut Effects) {
        let mut fingerprints = Vec::new();
        for (&node, peer) in &mut self.peers {
            if let Some(digest) = peer.digest.take() {
                peer.outgoing.queued.extend(self.records.differing(digest));
                peer.is_answering = true;
            }
            peer.incoming.flush(fx, node);
            peer.outgoing.flush(
                fx,
                node,
                (&self.records, self.table_time.millis()),
                &mut self.batches,
            );
            peer.outgoing.deadline().inspect(|at| self.due.at(*at));
            let has_answered = peer.outgoing.is_idle() && std::mem::take(&mut peer.is_answering);
            if std::mem::take(&mut peer.owes_fingerprint) || has_answered {
                fingerprints.push((node, has_answered));
            }
        }
        for (node, is_request) in fingerprints {
            send(fx, node, &self.fingerprint(fx, node, is_request));
        }
    }

    /// Retransmits what is overdue.
    pub(super) fn tick_peers(&mut self, fx: &mut Effects) {
        for (&node, peer) in &mut self.peers {
            if peer.link.is_none() && peer.outgoing.timeouts() >= CONTACT_TIMEOUTS_MAX {
                (peer.outgoing, peer.is_answering) = (Outgoing::default(), false);
            }
            peer.outgoing.tick(fx, node);
            peer.outgoing.deadline().inspect(|at| self.due.at(*at));
        }
    }
}
