//! Read-only inspection of nodes and datagrams, for the simulator's checks.
//!
//! The protocol itself does not use this module. It is public only because the simulator is a
//! separate crate, and it is not part of the stable API.
//!
//! A *rumor*, or *copy*, is one transmission of a message over a link. A message's *order stamp* is
//! the timestamp by which all nodes order it. A *gap* is the report to subscribers that a message
//! is lost, which a node makes after waiting for the *gap timeout*.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use crate::broadcast::copies::LinkCopies;
use crate::broadcast::downloads::{DOWNLOADS_MAX, reassembly_bytes_max};
use crate::broadcast::store::Slot;
use crate::datagram::discovery::Discovery;
use crate::datagram::frame::{self, Frame, Frames, Signal};
use crate::datagram::header::{self, Header};
use crate::datagram::parts::{Cargo, PART, Part};
use crate::datagram::sessions::exchange::Step;
use crate::datagram::train::Piece;
use crate::datagram::transfer::TransferFrame;
use crate::ids::link::Link;
use crate::ids::{Incarnation, MessageId, NodeId, PeerAddr};
use crate::membership::peers::Peer;
use crate::node::Node;
use crate::report::{Counters, PeerState};
use crate::time::Monotonic;

/// One rumor inside a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RumorSeen {
    /// The message it is a copy of.
    pub id: MessageId,
    /// Whether this copy, or one that it was relayed from, was sent as a repair.
    pub repaired: bool,
}

/// Parses a datagram without verifying its tag. The list of frames is empty for a handshake, and
/// for an encrypted datagram; see [`Node::reveal`].
pub(crate) fn parse(bytes: &[u8]) -> Option<(Header, Frames<'_>)> {
    let datagram = header::read(bytes).ok()?;
    let frames = match datagram.frames {
        [] => Frames::new(),
        _ if matches!(datagram.header, Header::Encrypted { .. }) => Frames::new(),
        frames => frame::parse(datagram.header.sender(), frames)?,
    };
    Some((datagram.header, frames))
}

/// Returns whether `bytes` is a valid datagram of a session, as opposed to a handshake.
#[must_use]
pub fn has_frames(bytes: &[u8]) -> bool {
    parse(bytes).is_some_and(|(header, _)| header.receiver().is_none())
}

/// Returns whether a datagram is encrypted.
#[must_use]
pub fn is_encrypted(bytes: &[u8]) -> bool {
    header::read(bytes).is_ok_and(|datagram| matches!(datagram.header, Header::Encrypted { .. }))
}

/// If a datagram is a piece of a train, returns its share of the train, and whether that is the last.
#[must_use]
pub fn piece(bytes: &[u8]) -> Option<(&[u8], bool)> {
    Piece::read(bytes).map(|piece| (piece.part.bytes(), piece.part.is_last()))
}

/// Returns whether a datagram has any frame in clear text, other than a key exchange.
#[must_use]
pub fn has_clear_text(bytes: &[u8]) -> bool {
    parse(bytes).is_some_and(|(_, frames)| !frames.is_empty() && Step::of(&frames).is_none())
}

/// Returns whether a datagram contains a reply or data: the answer to a probe, an echo, an
/// acknowledgement, a copy of a message, or any extension frame except the initiation of a key
/// exchange.
#[must_use]
pub fn answers(bytes: &[u8]) -> bool {
    let is_reply_or_data = |frame: &Frame<'_>| {
        matches!(
            frame,
            Frame::Answer { .. }
                | Frame::Echo(_)
                | Frame::Got(_)
                | Frame::Rumor(_)
                | Frame::Extension { .. }
        )
    };
    let is_initiation = |frames: &[_]| matches!(Step::of(frames), Some(Step::Initiation { .. }));
    parse(bytes)
        .is_some_and(|(_, frames)| frames.iter().any(is_reply_or_data) && !is_initiation(&frames))
}

/// Calls `visit` for each copy of a message in a datagram, in order. A copy in parts counts in the
/// datagram with its first part.
pub fn rumors(bytes: &[u8], mut visit: impl FnMut(RumorSeen)) {
    let Some((header, frames)) = parse(bytes) else { return };
    for frame in &frames {
        if let Some(Cargo::Copy { id, repaired }) = Part::cargo(frame) {
            visit(RumorSeen { id, repaired });
        }

        let rumor = match (frame, transfer_in(&header, frame)) {
            (Frame::Rumor(rumor), _) => *rumor,
            (_, Some(TransferFrame::Copy { rumor, .. } | TransferFrame::Annotated(rumor))) => rumor,
            _ => continue,
        };
        visit(RumorSeen { id: rumor.id, repaired: rumor.repaired });
    }
}

/// Calls `visit` for each message that a datagram carries, offers or requests. The second argument
/// is true for a request. The listings and requests of repair are left out.
pub fn messages(bytes: &[u8], mut visit: impl FnMut(MessageId, bool)) {
    const REQUESTED: bool = true;
    const SUPPLIED: bool = false;

    let Some((header, frames)) = parse(bytes) else { return };
    for frame in &frames {
        if let Some(Cargo::Copy { id, .. } | Cargo::Chunk(id)) = Part::cargo(frame) {
            visit(id, SUPPLIED);
        }

        match (frame, &transfer_in(&header, frame)) {
            (Frame::Rumor(rumor), _)
            | (_, Some(TransferFrame::Copy { rumor, .. } | TransferFrame::Annotated(rumor))) => {
                visit(rumor.id, SUPPLIED);
            }
            (_, Some(TransferFrame::Chunk(chunk))) => visit(chunk.id, SUPPLIED),
            (_, Some(TransferFrame::Fetch { id, .. })) => visit(*id, REQUESTED),
            (Frame::Signal { signal: Signal::Announce, about }, _) => {
                about.iter().for_each(|about| visit(about.id, SUPPLIED));
            }
            (Frame::Signal { signal: Signal::Ask | Signal::Graft, about }, _) => {
                about.iter().for_each(|about| visit(about.id, REQUESTED));
            }
            _ => {}
        }
    }
}

/// The messages that a datagram requests, as repairs or in chunks, and the ranges that it declines to
/// send. Not a stable API.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Requests {
    pub made: Vec<MessageId>,
    /// Those of `made` that are requested as repairs.
    pub repairs: Vec<MessageId>,
    /// The messages of which the datagram carries chunks.
    pub served: Vec<MessageId>,
    pub declined: Vec<std::ops::RangeInclusive<MessageId>>,
}

/// Not a stable API.
#[doc(hidden)]
#[must_use]
pub fn requests(bytes: &[u8]) -> Requests {
    let Some((header, frames)) = parse(bytes) else { return Requests::default() };
    let Requests { mut made, mut repairs, mut served, mut declined } = Requests::default();
    for frame in &frames {
        if let Some(Cargo::Chunk(id)) = Part::cargo(frame) {
            served.push(id);
        }

        match (frame, transfer_in(&header, frame)) {
            (Frame::Want(ranges), _) => repairs.extend(ranges.iter().flat_map(|range| range.ids())),
            (Frame::Lacks(ranges), _) => {
                declined.extend(ranges.iter().filter_map(|it| Some(it.first_id()..=it.last_id()?)));
            }
            (_, Some(TransferFrame::FetchRun(range))) => made.extend(range.ids()),
            (_, Some(TransferFrame::Fetch { id, chunks })) if !chunks.is_empty() => made.push(id),
            (_, Some(TransferFrame::Chunk(chunk))) => served.push(chunk.id),
            _ => {}
        }
    }
    made.extend(&repairs);
    Requests { made, repairs, served, declined }
}

/// Decodes `frame` as a transfer frame, if it is one.
fn transfer_in<'a>(header: &Header, frame: &Frame<'a>) -> Option<TransferFrame<'a>> {
    let Frame::Extension { kind, body } = frame else { return None };
    TransferFrame::decode(header.sender(), *kind, body)
}

fn describe_transfer(frame: &TransferFrame<'_>) -> String {
    match frame {
        TransferFrame::Copy { rumor, manifest } => {
            let how = if rumor.repaired { "repaired" } else { "flooded" };
            format!("Copy {} {how} {} hops {} B", rumor.id, rumor.hops, manifest.length)
        }
        TransferFrame::Annotated(rumor) => {
            let how = if rumor.repaired { "repaired" } else { "flooded" };
            format!("Annotated {} {how} {} hops {:?}", rumor.id, rumor.hops, rumor.topic())
        }
        TransferFrame::Announce { id, manifest } => format!("Announce {id} {} B", manifest.length),
        TransferFrame::Chunk(chunk) => {
            let id = chunk.id;
            let index = chunk.index;
            let packet = chunk.packet;
            format!("Chunk {id} #{index} packet {packet} {} B", chunk.bytes.len())
        }
        other => format!("{other:?}"),
    }
}

/// Formats a datagram as one line of a trace.
pub fn describe(bytes: &[u8]) -> String {
    let length = bytes.len();
    if let Some(discovery) = Discovery::parse(bytes) {
        return format!("{length} B: {discovery:?}");
    }
    if let Some(piece) = Piece::read(bytes) {
        return format!("{} {length} B: piece of a train", piece.train.counter);
    }
    let Some((header, frames)) = parse(bytes) else {
        return format!("invalid datagram ({length} B)");
    };

    let mut text = match header {
        Header::Hello { sender, .. } => format!("hello #{} {length} B", sender.incarnation),
        Header::Welcome { sender, .. } => format!("welcome #{} {length} B", sender.incarnation),
        Header::Opening { sender, counter, .. } => {
            format!("opening #{} {counter} {length} B:", sender.incarnation)
        }
        Header::Session { counter, .. } => format!("{counter} {length} B:"),
        Header::Encrypted { counter, .. } => format!("{counter} {length} B: encrypted"),
    };
    match Step::of(&frames) {
        Some(Step::Initiation { .. }) => return text + " key initiation",
        Some(_) => return text + " key response",
        None => {}
    }

    for frame in &frames {
        let shown = match frame {
            Frame::Rumor(rumor) => {
                let how = if rumor.repaired { "repaired" } else { "flooded" };
                format!("Rumor {} {how} {} hops", rumor.id, rumor.hops)
            }
            Frame::Extension { kind: PART, body } => match Part::cargo(frame) {
                Some(cargo) => format!("First part of {cargo:?} {} B", body.len()),
                None => format!("Part {} B", body.len()),
            },
            other => transfer_in(&header, other)
                .map_or_else(|| format!("{other:?}"), |frame| describe_transfer(&frame)),
        };
        // Writing to a string does not fail.
        let _ = write!(text, " {shown}");
    }
    text
}

/// The decrypted contents of a datagram.
#[derive(Clone, Debug)]
pub struct Revealed {
    /// The same frames in a clear datagram with an invalid tag, for the functions of this module.
    pub clear: Vec<u8>,
    /// A hash of the key.
    pub key: [u8; 32],
    /// The nonce.
    pub nonce: u64,
}

impl Node {
    /// Decrypts a datagram that this node has just flushed for `to`. Returns `None` if it is in
    /// clear text.
    pub fn reveal(&self, to: NodeId, bytes: &[u8]) -> Option<Revealed> {
        let datagram = header::read(bytes).ok()?;
        let Header::Encrypted { sender, session, counter, .. } = datagram.header else {
            return None;
        };
        let (frames, key) = self.fx.sessions.reveal(to, &datagram)?;
        let mut clear = Vec::new();
        header::write(&Header::Session { sender, session, counter }, &mut clear);
        clear.extend(frames.into_iter().chain([0; header::TAG_BYTES]));
        Some(Revealed { clear, key, nonce: counter })
    }

    /// Returns the peers that the node has sessions with.
    pub fn session_peers(&self) -> impl Iterator<Item = NodeId> {
        self.fx.sessions.nodes()
    }

    /// Returns whether a message is still on its way: frames about messages wait for a handshake,
    /// or the chunks of a large message are still being fetched after its copy arrived. Either can
    /// lead to a delivery without repair.
    pub fn has_unfinished_copies(&self) -> bool {
        self.broadcast.store.arriving().is_some()
            || self.fx.sessions.has_waiting_messages(self.fx.now)
    }

    /// Returns the ids of the retained values, including cleared ones.
    pub fn retained_ids(&self) -> impl Iterator<Item = MessageId> {
        let store = &self.broadcast.store;
        store.value_slots(0).filter_map(|slot| Some(store.at(slot)?.id))
    }

    /// Returns whether the id is known, even if the message is no longer stored.
    pub fn knows(&self, id: MessageId) -> bool {
        self.broadcast.store.known().contains(id)
    }

    /// Returns whether any hop of a stored message's first copy was a repair.
    pub fn was_repaired(&self, id: MessageId) -> bool {
        self.broadcast.store.get(id).is_some_and(|record| record.repaired)
    }

    /// Returns the node's current incarnation.
    pub fn incarnation(&self) -> Incarnation {
        self.fx.config.start.incarnation
    }

    /// Returns the addresses of all known peers.
    pub fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.membership.peers.iter().map(|peer| peer.addr.addr)
    }

    /// Returns the neighbours with unacknowledged messages that flow control waits for.
    pub fn awaited(&self) -> impl Iterator<Item = PeerAddr> {
        let links = self.broadcast.links.iter();
        let awaited = links.filter(|link| link.in_flight.messages > 0 && link.is_awaited());
        awaited.filter_map(|record| Some(self.membership.peers.get(record.link.node)?.addr))
    }

    /// Among the messages that `peer` has not acknowledged, returns the earliest time at which one
    /// was last sent. Scans all messages.
    pub fn in_flight_since(&self, peer: NodeId) -> Option<Monotonic> {
        let link = self.broadcast.links.to(peer)?.link.id;
        let all = &self.broadcast.store.messages;
        let held = (all.first..all.end).filter_map(|index| all.get(Slot(index)));
        held.filter(|message| message.awaits_ack_from(link)).map(|message| message.copied).min()
    }

    /// Returns the time of a stored message's order stamp.
    pub fn stamp_time(&self, id: MessageId) -> Option<u64> {
        self.broadcast.store.get(id).map(|record| record.first_copy().stamp())
    }

    /// Returns the message of an earlier start that a stored message names as its predecessor.
    pub fn predecessor(&self, id: MessageId) -> Option<MessageId> {
        self.broadcast.store.get(id)?.predecessor()
    }

    /// Returns the last id of each range of known ids.
    pub fn last_known(&self) -> impl Iterator<Item = MessageId> {
        let ranges = self.broadcast.store.known().iter();
        ranges.map(|range| MessageId { origin: range.origin, sequence: range.first + range.more })
    }

    /// Like [`Node::last_known`], for the ids that anti-entropy lists to peers.
    pub fn last_listed(&self) -> impl Iterator<Item = MessageId> {
        let ranges = self.broadcast.store.ledger.listed(MessageId::new(0, 0, 0), None);
        ranges.map(|range| MessageId { origin: range.origin, sequence: range.first + range.more })
    }

    /// Returns whether an unknown message with this stamp is so old that it may be one that the
    /// node has forgotten.
    pub fn is_behind_horizon(&self, id: MessageId, stamp_time: u64) -> bool {
        self.broadcast.store.ledger.is_behind_horizon(id.origin, stamp_time)
    }

    /// Returns the number of gaps so far, and those after the first `seen` that
    /// [`Node::next_gap`] still has, without removing them.
    pub fn gaps_after(&self, seen: u64) -> (u64, Vec<crate::Gap>) {
        let Some(gaps) = &self.broadcast.store.ledger.gaps else { return (0, Vec::new()) };
        let first = gaps.reports.len().saturating_sub(gaps.count.saturating_sub(seen) as usize);
        (gaps.count, gaps.reports.range(first..).copied().collect())
    }

    /// Returns the incarnation of a peer with which the node has a session. Not a stable API.
    #[doc(hidden)]
    pub fn incarnation_of(&self, peer: crate::NodeId) -> Option<crate::Incarnation> {
        self.fx.sessions.incarnation_of(peer)
    }

    /// Returns the current gap timeout.
    pub fn gap_timeout(&self) -> Duration {
        self.broadcast.gap_timeout(&self.fx)
    }

    /// Returns the counters; cheaper than [`Node::status`].
    #[inline] // most callers read only a few
    pub fn counters(&self) -> Counters {
        self.fx.counters.clone()
    }

    /// Returns the number of received summaries that differed from this node's ids.
    pub fn summaries_differing(&self) -> u64 {
        self.fx.counters.summaries_differing
    }

    /// Returns the number of copies of messages received.
    pub fn rumors_received(&self) -> u64 {
        self.fx.counters.rumors_received
    }

    /// Returns the state of a present or former neighbour, and its last known incarnation or 0.
    pub fn belief_about(&self, node: NodeId) -> Option<(PeerState, Incarnation)> {
        let peer = self.membership.peers.get(node)?;
        Some((peer.state()?, peer.incarnation))
    }

    /// Returns the memory ranges that most datagrams touch, so that a driver can prefetch them.
    pub fn tables(&self) -> [Range<*const u8>; 5] {
        let (numbers, peers) = self.membership.peers.tables();
        [
            memory_of(self.fx.sessions.table()),
            memory_of(numbers),
            memory_of(peers),
            memory_of(self.broadcast.links.iter().as_slice()),
            memory_of(&*self.broadcast.strategy.handlers),
        ]
    }

    /// Checks the limits and invariants that must hold after each flush. It scans peers but not
    /// messages, so it is cheap enough for every step.
    ///
    /// # Errors
    ///
    /// Returns a description of the first violation.
    pub fn audit(&self) -> Result<(), String> {
        let Self { fx, membership, broadcast, .. } = self;
        let limits = &fx.config.limits;
        fx.joiner.as_ref().map_or(Ok(()), |joiner| joiner.audit())?;
        let store = &broadcast.store;
        let peers = &membership.peers;

        within("messages held", store.len(), limits.messages_max.max(1))?;
        if store.len() > 1 {
            within("bytes retained", store.bytes(), limits.retained_bytes_max)?;
        }

        within("neighbours", peers.linked().count(), limits.neighbours_max)?;
        let others = peers.iter().filter(|peer| !peer.is_linked()).count();
        // Dead and dropped neighbours count as other peers.
        within("other peers", others, limits.contacts_max + limits.neighbours_max)?;
        within("nodes in the sample", membership.sample.list.len(), limits.sample_max)?;
        within("lost nodes in the sample", membership.sample.lost.len(), limits.sample_max)?;

        if !store.ledger.fits(limits.ledger_max()) {
            return Err("the ledger exceeds its capacity".into());
        }
        within("aggregations", self.aggregation.len(), limits.aggregations_max)?;

        within(
            "replies waiting",
            broadcast.recovery.replies.queued.len(),
            limits.repair_replies_max,
        )?;
        for peer in broadcast.recovery.repair.sources.values() {
            within("messages asked of one peer", peer.asked, limits.wanted_per_peer_max)?;
            within("ranges on offer", peer.offers.ranges(), limits.ledger_max())?;
        }

        if let Some(used) = broadcast.downloads.as_ref().map(|downloads| downloads.used) {
            within("incomplete messages", used.messages, DOWNLOADS_MAX)?;
            within("reassembly bytes", used.bytes, reassembly_bytes_max(limits))?;
        }

        fx.sessions.audit(&fx.config)?;
        self.audit_links()?;
        if !fx.outbox.is_empty() {
            return Err("the outbox is not empty after a flush".into());
        }
        Ok(())
    }

    /// Checks that membership and broadcast agree on the links.
    pub(super) fn audit_links(&self) -> Result<(), String> {
        let link = |peer: &Peer| {
            Some(Link { id: peer.link, node: peer.addr.node, state: peer.link_state()? })
        };
        let in_membership: Vec<Link> = self.membership.peers.iter().filter_map(link).collect();
        let mut in_broadcast: Vec<Link> =
            self.broadcast.links.iter().map(|record| record.link).collect();
        in_broadcast.sort_unstable_by_key(|link| link.node);
        if in_membership == in_broadcast {
            return Ok(());
        }
        Err(format!("membership has the links {in_membership:?}, and broadcast {in_broadcast:?}"))
    }

    /// Checks the in-flight counts against the stored messages. Scans all messages.
    ///
    /// # Errors
    ///
    /// Returns a description of the first mismatch.
    pub fn audit_in_flight(&self) -> Result<(), String> {
        let mut total = 0;
        for record in self.broadcast.links.iter() {
            let mut messages = 0;
            let mut bytes = 0;
            let all = &self.broadcast.store.messages;
            for message in (all.first..all.end).filter_map(|index| all.get(Slot(index))) {
                let copies = message.copies.get(record.link.id);
                if copies.is_some_and(LinkCopies::is_in_flight) {
                    messages += 1;
                    bytes += message.in_flight_bytes();
                }
            }

            let counted = (record.in_flight.messages, record.in_flight.bytes);
            if counted != (messages, bytes) {
                let node = record.link.node;
                let held = (messages, bytes);
                return Err(format!("{counted:?} counted as in flight to {node}, not {held:?}"));
            }
            total += u64::from(messages);
        }

        let counted = self.broadcast.links.in_flight;
        if counted == total {
            return Ok(());
        }
        Err(format!("{counted} counted as in flight in total, not {total}"))
    }
}

/// Fails if `used` exceeds `limit`.
fn within(what: &str, used: usize, limit: usize) -> Result<(), String> {
    if used <= limit { Ok(()) } else { Err(format!("{what}: {used} exceeds the limit of {limit}")) }
}

/// Returns the address range that `value` occupies.
pub fn memory_of<T: ?Sized>(value: &T) -> Range<*const u8> {
    let start = std::ptr::from_ref(value).cast::<u8>();
    start..start.wrapping_add(size_of_val(value))
}
