//! Encoding and validation of frames.
//!
//! A datagram consists of a header (see [`super::header`]), one or more frames and a tag. A frame
//! is a varint kind followed by the fields that [`Frame`] declares. A *rumor* is one copy of a
//! message.
//!
//! Varints are those of bincode 2: one byte up to 250, or `fb`, `fc` or `fd` followed by 2, 4 or 8
//! little-endian bytes. Lists and strings have a varint length prefix. `docs/internals/wire-format.md` shows
//! complete datagrams, which tests check against this code.
//!
//! Serde derives the encoding of every frame. Rumors also have a hand-written codec for the same
//! bytes, because it is faster; see [`Rumor::put_frame`].

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::config::RELAYS_MAX;
use crate::datagram::annotation::{Annotation, Retain};
use crate::datagram::codec;
use crate::datagram::header::{HEADER_BYTES_MAX, TAG_BYTES};
use crate::datagram::path;
use crate::ids::set::{Checksum, IdRange};
use crate::ids::topic::Topic;
use crate::ids::{MessageId, NodeId, Origin, PeerAddr};
use crate::report::{AggregationId, AggregationTask, Mass, MessageInfo};
use crate::time::Wall;

pub(super) mod run;

/// The maximum size of a datagram with one rumor, excluding payload and path. Beside the header and
/// the tag, it has 50 bytes of fields: frame kind (1), id (23), time (9), relays and flag (2), hops
/// (5) and lengths (10).
pub(crate) const RUMOR_OVERHEAD_BYTES_MAX: usize = HEADER_BYTES_MAX + TAG_BYTES + 50;

/// The maximum size of a rumor frame's fields (50 bytes, as above), plus the relaying node's number
/// in the path (5).
pub(crate) const RUMOR_FIELDS_BYTES_MAX: usize = 55;
/// The maximum number of frames to preallocate when decoding.
const FRAMES_PREALLOCATED_MAX: usize = 256;

/// The encoded kind of a rumor frame.
pub(super) const RUMOR: u8 = 0;
/// The kind of an extension frame.
pub(super) const EXTENSION: u32 = 23;

/// One copy of a message, as it travels over a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rumor<'a> {
    /// The message id.
    pub(crate) id: MessageId,
    /// When the origin accepted the message. On the wire, this field holds [`Rumor::stamp`]
    /// instead.
    pub(crate) sent_at: Wall,
    /// The maximum number of copies that a node may send on each link.
    pub(crate) relays: u8,
    /// Whether this copy, or an earlier one on its path, was sent by repair instead of by the
    /// strategy. If so, its latency is not a valid measurement of the link.
    pub(crate) repaired: bool,
    /// The hop count on arrival.
    pub(crate) hops: u32,
    /// The nodes that the copy passed through, origin first, sender last: see
    /// [`crate::datagram::path`].
    #[serde(serialize_with = "crate::report::bytes::as_bytes")]
    pub(crate) path: &'a [u8],
    /// The payload. It is omitted if the receiver has already sent this message to the sender, in
    /// which case the copy is only an acknowledgement.
    #[serde(serialize_with = "crate::report::bytes::as_bytes")]
    pub(crate) payload: &'a [u8],
    /// An encoded [`Annotation`], or nothing. Only extension frames carry one.
    #[serde(skip)]
    pub(crate) annotation: &'a [u8],
}

/// A digest of the ids that a node knows, which the receiver compares with its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Summary {
    /// The count and fingerprint of all known ids except the recent ones.
    pub(crate) checksum: Checksum,
    /// The ids received recently, which may still be in transit to the receiver.
    pub(crate) recent: Vec<IdRange>,
}

/// A node's neighbour list. Its neighbours use it to reconnect to each other if the node fails.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Neighbours {
    /// Incremented on each change.
    pub(crate) version: u32,
    /// Whether the node is above its target degree, and can drop a link.
    pub(crate) spare: bool,
    /// The neighbours, in the order in which they would form a chain.
    pub(crate) list: Vec<PeerAddr>,
}

/// A heartbeat: the sender regards the receiver as its neighbour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Heartbeat {
    /// Whether the sender is still waiting for the receiver to confirm the link.
    pub(crate) asking: bool,
    /// [`Neighbours::version`] of the sender.
    pub(crate) version: u32,
    /// The latest version of the receiver's neighbours that the sender has seen; 0 for none.
    pub(crate) seen: u32,
    /// Milliseconds since the sender last heard from the receiver, or `None` if it never has.
    pub(crate) heard: Option<u32>,
}

/// Identifies the sender's component of the overlay; see `membership::partition`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Component {
    /// The root node, which identifies the component.
    pub(crate) root: Origin,
    /// The latest value of the root's heartbeat counter that the sender has seen.
    pub(crate) beat: u32,
    /// Whether the sender has had this root for some time.
    pub(crate) stable: bool,
}

/// Asks all nodes to stop accepting new messages briefly; see
/// `broadcast::flow_control::back_pressure`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackPressure {
    /// Identifies the request. Its originator derives the number from the highest that it had seen.
    pub(crate) wave: u64,
}

/// A control message between the strategies of two neighbours; see `broadcast::strategy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Signal {
    /// 0: a pull request. Lists the messages that the sender has or is spreading.
    Call,
    /// 1: feedback that these copies were new to the sender.
    News,
    /// 2: feedback that these copies were duplicates.
    Known,
    /// 3: the reply to a call. Lists the messages that the sender is spreading.
    Answer,
    /// 4: announces messages without sending their payloads.
    Announce,
    /// 5: requests these messages.
    Ask,
    /// 6: asks the receiver to start sending copies.
    Graft,
    /// 7: asks the receiver to stop sending copies.
    Prune,
}

/// A message that a signal refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct About {
    /// The message.
    pub id: MessageId,
    /// A number whose meaning depends on the signal, such as a hop count. It is 0 by default.
    pub value: u32,
}

impl From<MessageId> for About {
    fn from(id: MessageId) -> Self {
        Self { id, value: 0 }
    }
}

/// The kinds of a [`Share`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Step {
    /// 0: announces the aggregation. Carries no mass.
    Start,
    /// 1: half of the sender's mass.
    Half,
    /// 2: the reply to [`Step::Half`].
    Answer,
}

/// A transfer of *mass*, a value and a weight, between two nodes in an aggregation; see
/// `aggregation`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Share {
    pub(crate) id: AggregationId,
    pub(crate) task: AggregationTask,
    /// The round that the sender is in.
    pub(crate) round: u32,
    pub(crate) step: Step,
    /// The round in which the [`Step::Half`] was sent. It distinguishes that half from others that
    /// the same node sent.
    pub(crate) given_in: u32,
    pub(crate) mass: Mass,
}

/// The maximum message ids in one strategy signal, chosen so that it always fits in one packet.
pub const ABOUT_MAX: usize = 36;

/// A frame: one protocol message inside a datagram. The numbers are the encoded kinds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Frame<'a> {
    /// 0: a copy of a message.
    #[serde(borrow)]
    Rumor(Rumor<'a>),
    /// 1: asks whether the receiver has these messages. Sent when an acknowledgement is overdue.
    Have(Vec<IdRange>),
    /// 2: acknowledges these messages.
    Got(Vec<IdRange>),
    /// 3: requests these messages.
    Want(Vec<IdRange>),
    /// 4: a digest of the sender's known ids.
    Summary(Summary),
    /// 5: the sender's known ids, in reply to a summary that differs. This variant and the next are
    /// rare and large, so they are boxed to keep `Frame` small.
    Ranges(Box<Ranges>),
    /// 6: the reply to ranges: stored messages that the receiver does not know.
    Offer(Box<Offer>),
    /// 7: a heartbeat to a neighbour. The wire format and the dissector call it `beat`.
    Beat(Heartbeat),
    /// 8: the sender's neighbour list.
    Neighbours(Neighbours),
    /// 9: closes the link.
    Unlink,
    /// 10: the sender is leaving the network.
    Leave,
    /// 11: a liveness probe. An indirect probe names the node that requested it.
    Probe { on_behalf_of: Option<PeerAddr> },
    /// 12: the reply to a probe.
    Answer { on_behalf_of: Option<PeerAddr> },
    /// 13: requests an indirect probe of `target`.
    ProbeFor { target: PeerAddr },
    /// 14: reports that the sender has just heard from `node`.
    Vouch { node: NodeId },
    /// 15: exchanges samples of known nodes (Cyclon's shuffle).
    Shuffle { nodes: Vec<PeerAddr>, answer: bool },
    /// 16: identifies the sender's component of the overlay.
    Component(Component),
    /// 17: a node is overloaded, so stop accepting new messages briefly.
    BackPressure(BackPressure),
    /// 18: the sender does not store these requested messages.
    Lacks(Vec<IdRange>),
    /// 19: a control message between strategies.
    Signal { signal: Signal, about: Vec<About> },
    /// 20: mass of an aggregation.
    Share(Share),
    /// 21: the sender's clock in wrapping microseconds. Precedes a probe, to measure the RTT.
    Timestamp(u32),
    /// 22: the immediate echo of a timestamp.
    Echo(u32),
    /// 23: a frame with a kind and a body; see [`super::extension`].
    Extension { kind: u32, body: &'a [u8] },
}

/// A *listing*: the sender's known ids from `page.first` on, as many as fit in one frame.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ranges {
    /// The sender's current summary.
    pub(crate) summary: Summary,
    /// The part of the id space that this frame covers.
    pub(crate) page: Page,
    /// Ids whose messages the sender holds.
    pub(crate) held: Vec<IdRange>,
    /// Ids whose messages the sender has evicted.
    pub(crate) gone: Vec<IdRange>,
}

/// The reply to [`Ranges`]: stored messages that were not listed there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Offer {
    /// The sender's current summary.
    pub(crate) summary: Summary,
    /// The page of the listing that this answers.
    pub(crate) page: Page,
    /// Whether the replying node lacks a listed message and is requesting it.
    pub(crate) wanting: bool,
    /// The offered ids.
    pub(crate) held: Vec<IdRange>,
}

/// A half-open range of the id space. It is unbounded if `end` is `None`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Page {
    pub(crate) first: MessageId,
    pub(crate) end: Option<MessageId>,
}

/// The frames of one datagram. Two frames, typically a copy and a timestamp, fit without
/// allocation.
pub(crate) type Frames<'a> = SmallVec<Frame<'a>, 2>;

/// Decodes and validates all frames of a datagram from `sender`. Returns `None` if any is invalid.
///
/// A valid tag proves that a member sent the frames, not that they are well-formed.
pub(crate) fn parse(sender: NodeId, bytes: &[u8]) -> Option<Frames<'_>> {
    let mut rest = bytes;
    let mut frames = SmallVec::new();
    while !rest.is_empty() {
        // Rumors have their own branch, which saves copying each through a general `Frame`.
        if let [RUMOR, body @ ..] = rest {
            rest = body;
            let rumor = Rumor::take(&mut rest)?;
            if !rumor.is_valid(sender) {
                return None;
            }

            if frames.is_empty() {
                // A rumor is usually followed by others of similar size.
                let used = bytes.len() - rest.len();
                frames.reserve((bytes.len() / used).min(FRAMES_PREALLOCATED_MAX));
            }
            frames.push(Frame::Rumor(rumor));
        } else {
            let (frame, used) = decode_frame(rest)?;
            if !frame.is_valid(sender) {
                return None;
            }
            rest = &rest[used..];

            // A run is replaced by its rumors. One that cannot be unpacked stays an extension.
            let is_unpacked = match frame {
                Frame::Extension { kind: run::RUN, body } => {
                    run::unpack(sender, body, &mut frames).is_some()
                }
                _ => false,
            };
            if !is_unpacked {
                frames.push(frame);
            }
        }
    }

    (!frames.is_empty()).then_some(frames)
}

/// Decodes and validates `bytes` as exactly one frame.
pub(super) fn parse_one(sender: NodeId, bytes: &[u8]) -> Option<Frame<'_>> {
    let (frame, used) = decode_frame(bytes)?;
    (used == bytes.len() && frame.is_valid(sender)).then_some(frame)
}

/// Returns the length of the leading frames in `bytes` that fit in `room`. With `needs_one`, the
/// first frame is included even if it does not fit.
pub(super) fn leading_frames_len(bytes: &[u8], room: usize, needs_one: bool) -> usize {
    let mut end = 0;
    while let Some((_, used)) = decode_frame(&bytes[end..])
        && (end + used <= room || (needs_one && end == 0))
    {
        end += used;
    }
    end
}

/// Decodes the frame at the start of `bytes`, and returns it with its length.
#[inline]
fn decode_frame(bytes: &[u8]) -> Option<(Frame<'_>, usize)> {
    // Fast path: the frames that are split over datagrams are nearly all rumors.
    if let [RUMOR, rest @ ..] = bytes {
        let mut rest = rest;
        let rumor = Rumor::take(&mut rest)?;
        return Some((Frame::Rumor(rumor), bytes.len() - rest.len()));
    }
    codec::decode_prefix(bytes).ok()
}

impl Frame<'_> {
    /// Appends the frame to `to`.
    pub(super) fn encode_into(&self, to: &mut Vec<u8>) {
        match self {
            Self::Rumor(rumor) => rumor.put_frame(to),
            _ => codec::encode_into(self, to),
        }
    }

    /// Returns whether the frame is evidence that a node is alive or that a link works.
    pub(crate) fn proves_liveness(&self) -> bool {
        matches!(self, Self::Beat(_) | Self::Answer { .. } | Self::Vouch { .. })
    }

    /// Returns whether the frame belongs to loss recovery or anti-entropy.
    pub(crate) fn is_repair(&self) -> bool {
        matches!(
            self,
            Self::Have(_)
                | Self::Got(_)
                | Self::Want(_)
                | Self::Lacks(_)
                | Self::Summary(_)
                | Self::Ranges(_)
                | Self::Offer(_)
        )
    }

    /// Checks the constraints that decoding does not enforce.
    fn is_valid(&self, sender: NodeId) -> bool {
        // No valid frame has a range that overflows, or node number 0.
        let valid_ranges = |ranges: &[IdRange]| ranges.iter().all(|range| range.last().is_some());
        let valid_peers = |peers: &[PeerAddr]| peers.iter().all(|peer| peer.node != NodeId(0));

        match self {
            Self::Rumor(rumor) => rumor.is_valid(sender),
            Self::Have(ids) | Self::Got(ids) | Self::Want(ids) | Self::Lacks(ids) => {
                valid_ranges(ids)
            }
            Self::Summary(summary) => valid_ranges(&summary.recent),
            Self::Ranges(ranges) => {
                valid_ranges(&ranges.summary.recent)
                    && valid_ranges(&ranges.held)
                    && valid_ranges(&ranges.gone)
            }
            Self::Offer(offer) => valid_ranges(&offer.summary.recent) && valid_ranges(&offer.held),
            Self::Neighbours(neighbours) => valid_peers(&neighbours.list),
            Self::Shuffle { nodes, .. } => valid_peers(nodes),
            Self::ProbeFor { target } => valid_peers(&[*target]),
            Self::Probe { on_behalf_of } | Self::Answer { on_behalf_of } => {
                on_behalf_of.is_none_or(|peer| valid_peers(&[peer]))
            }
            Self::Vouch { node } => *node != NodeId(0),
            Self::Component(component) => component.root.node != NodeId(0),
            Self::Signal { about, .. } => about.len() <= ABOUT_MAX,
            Self::Share(share) => share.is_valid(),
            Self::Beat(_) | Self::Unlink | Self::Leave | Self::BackPressure(_) => true,
            Self::Timestamp(_) | Self::Echo(_) | Self::Extension { .. } => true,
        }
    }
}

impl Share {
    fn is_valid(&self) -> bool {
        self.id.starter.node != NodeId(0)
            && self.task.is_sound()
            && self.round.max(self.given_in) <= self.task.rounds
            && self.mass.is_valid()
    }
}

impl<'a> Rumor<'a> {
    /// Appends the rumor as a frame, in exactly the bytes that bincode writes for [`Frame::Rumor`].
    ///
    /// This function and [`Rumor::take`] are written by hand because every message passes through
    /// both at every hop, and decoding through serde takes several times as long. The derived
    /// encoding still defines the format: the test `rumor_codec_matches_serde` checks both
    /// functions against bincode, including on corrupted and truncated input.
    #[inline]
    pub(super) fn put_frame(&self, to: &mut Vec<u8>) {
        let Self { id, sent_at, relays, repaired, hops, path, payload, annotation: _ } = *self;

        to.push(RUMOR);
        codec::put_id(id, to);
        codec::put_u64(sent_at.0, to);
        to.extend_from_slice(&[relays, repaired.into()]);
        codec::put_u64(hops.into(), to);
        codec::put_bytes(path, to);
        codec::put_bytes(payload, to);
    }

    /// Removes a rumor from the start of `rest`: the fields that [`Rumor::put_frame`] writes after
    /// the frame's kind.
    #[inline(always)]
    fn take(rest: &mut &'a [u8]) -> Option<Self> {
        let node = codec::take_u32(rest)?;
        let incarnation = codec::take_u64(rest)?;
        let sequence = codec::take_u64(rest)?;
        let id = MessageId::new(node, incarnation, sequence);
        let sent_at = Wall(codec::take_u64(rest)?);

        // `relays` and `repaired` take one byte each, and a boolean must be 0 or 1.
        let &[relays, repaired @ (0 | 1)] = rest.split_off(..2)? else { return None };
        let repaired = repaired == 1;

        let hops = codec::take_u32(rest)?;
        let path = codec::take_bytes(rest)?;
        let payload = codec::take_bytes(rest)?;
        Some(Self { id, sent_at, relays, repaired, hops, path, payload, annotation: &[] })
    }

    /// The timestamp by which the message is ordered, in nanoseconds; see [`super::annotation`].
    pub(crate) fn stamp(&self) -> u64 {
        self.sent_at.0.saturating_add(Annotation::lead_ns(self.annotation))
    }

    /// The age of the message when this copy was sent, as far as the copy states it.
    pub(crate) fn age(&self) -> std::time::Duration {
        Annotation::age(self.annotation)
    }

    pub(crate) fn topic(&self) -> &'a str {
        Annotation::of(self.annotation).topic
    }

    pub(crate) fn retain(&self) -> Retain {
        Annotation::retain(self.annotation)
    }

    /// If this message sets or clears a retained value, returns the topic and the new value, which
    /// is empty for a clear. Returns `None` for an ordinary message, and for one that names no
    /// valid topic.
    pub(crate) fn retained(&self) -> Option<(&'a str, &'a [u8])> {
        let (topic, value) = match self.retain() {
            Retain::No => return None,
            Retain::Value => (self.topic(), self.payload),
            Retain::Marker => (std::str::from_utf8(self.payload).ok()?, &[][..]),
        };
        (!topic.is_empty() && Topic::check(topic).is_ok()).then_some((topic, value))
    }

    /// Returns the payload as reports show it. That of a marker is empty, as in a subscription. So is that of a
    /// consumer's value, and listings leave out both.
    pub(crate) fn shown_payload(&self) -> &'a [u8] {
        if self.is_reserved() {
            &[]
        } else {
            self.retained().map_or(self.payload, |(_, value)| value)
        }
    }

    /// Whether it sets or clears a value of a named consumer.
    pub(crate) fn is_reserved(&self) -> bool {
        self.retained().is_some_and(|(topic, _)| crate::ids::topic::is_reserved(topic))
    }

    /// Returns the rumor as it is encoded: without the annotation, and with the order stamp in
    /// `sent_at`.
    pub(crate) fn plain(&self) -> Self {
        Self { sent_at: Wall(self.stamp()), annotation: &[], ..*self }
    }

    /// The inverse of [`Rumor::plain`]; `None` if the annotation is invalid.
    pub(crate) fn annotated(self, annotation: &'a [u8]) -> Option<Self> {
        let sent_at = Wall(self.sent_at.0.checked_sub(Annotation::parse(annotation)?.lead_ns)?);
        Some(Self { sent_at, annotation, ..self })
    }

    /// The maximum size of the frame in which this node relays the rumor.
    pub(crate) fn frame_bytes_max(&self) -> usize {
        self.payload.len() + self.path.len() + self.annotation_cost() + RUMOR_FIELDS_BYTES_MAX
    }

    /// The maximum bytes that the annotation adds to a frame, including the extension's overhead.
    pub(crate) fn annotation_cost(&self) -> usize {
        const OVERHEAD_BYTES_MAX: usize = 8;
        if self.annotation.is_empty() { 0 } else { self.annotation.len() + OVERHEAD_BYTES_MAX }
    }

    /// Returns whether the fields are in range, and the path leads from the origin to `sender` in
    /// the stated number of hops.
    #[inline(always)]
    pub(crate) fn is_valid(&self, sender: NodeId) -> bool {
        let Some(path) = path::check(self.path) else { return false };
        // A truncated path has fewer nodes than hops, so the exact count cannot be checked.
        let hops_fit = if path.cut { self.hops > path.nodes } else { self.hops == path.nodes };

        self.id.sequence != 0
            && self.id.origin.node != NodeId(0)
            && (1..=RELAYS_MAX).contains(&self.relays)
            && hops_fit
            && path.first == self.id.origin.node
            && path.last == sender
    }
}

impl MessageInfo {
    /// Returns the frame size of the message on its first hop. Later copies carry a longer path.
    #[must_use]
    pub fn copy_bytes_min(&self) -> u64 {
        let mut path = Vec::new();
        path::push(&mut path, self.id.origin.node);
        let copy = Rumor {
            id: self.id,
            sent_at: self.sent_at,
            relays: self.relays,
            repaired: false,
            hops: 1,
            path: &path,
            payload: &self.payload,
            annotation: &[],
        };

        let mut frame = Vec::new();
        codec::encode_into(&Frame::Rumor(copy), &mut frame);
        frame.len() as u64
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn encoded(frames: &[Frame<'_>]) -> Vec<u8> {
        let mut bytes = Vec::new();
        frames.iter().for_each(|frame| codec::encode_into(frame, &mut bytes));
        bytes
    }

    fn rumor<'a>(path: &'a [u8], text: &'a str) -> Rumor<'a> {
        Rumor {
            id: MessageId::new(8, 1, 1),
            sent_at: Wall(1_700_000_000_123_456_789),
            relays: 3,
            repaired: false,
            hops: u32::try_from(path.len()).unwrap(),
            path,
            payload: text.as_bytes(),
            annotation: &[],
        }
    }

    #[test]
    fn rumor_golden_bytes() {
        let bytes = encoded(&[Frame::Rumor(rumor(&[8, 9], "banana"))]);
        let hex: String = bytes.iter().map(|b| format!("{b:02x}")).collect();
        let fields = [
            "00",                 // kind
            "080101",             // id: node, incarnation, sequence
            "fd15cd853dfe9c9717", // time
            "030002",             // relays, repaired, hops
            "020809",             // path
            "0662616e616e61",     // payload
        ];
        assert_eq!(hex, fields.concat());
    }

    #[test]
    fn validates_rumor_path_and_fields() {
        let parsed = |sender, rumor| {
            parse(NodeId(sender), &encoded(&[Frame::Rumor(rumor)])).map(|frames| frames.len())
        };
        let good = rumor(&[8, 9], "banana");
        assert_eq!(parsed(9, good), Some(1));
        assert_eq!(parsed(10, good), None, "not from its sender");
        for bad in [
            Rumor { path: &[7, 9], ..good },
            Rumor { path: &[], hops: 0, ..good },
            Rumor { hops: 3, ..good },
            Rumor { relays: 0, ..good },
            Rumor { relays: 17, ..good },
            Rumor { id: MessageId::new(8, 1, 0), ..good },
        ] {
            assert_eq!(parsed(9, bad), None, "{bad:?}");
        }
        // A 0 in a path marks a truncation, so it is valid in the middle but not as the origin.
        let from_node_zero = Rumor { id: MessageId::new(0, 1, 1), path: &[0, 9], hops: 40, ..good };
        assert_eq!(parsed(9, from_node_zero), None, "node 0 looks like a cut");
        let cut = Rumor { path: &[8, 0, 9], hops: 40, ..good };
        assert_eq!(parsed(9, cut), Some(1));
    }

    fn id_range() -> impl Strategy<Value = IdRange> {
        (1u32..1000, 1u64..1 << 60, 1u64..1 << 40, 0u64..1000).prop_map(
            |(node, incarnation, first, more)| IdRange {
                origin: Origin { node: NodeId(node), incarnation },
                first,
                more,
            },
        )
    }

    fn peer() -> impl Strategy<Value = PeerAddr> {
        (1u32.., any::<u32>(), any::<u16>()).prop_map(|(node, ip, port)| PeerAddr {
            node: NodeId(node),
            addr: (std::net::Ipv4Addr::from(ip), port).into(),
        })
    }

    fn summary() -> impl Strategy<Value = Summary> {
        (any::<u64>(), any::<u64>(), prop::collection::vec(id_range(), 0..5)).prop_map(
            |(count, fingerprint, recent)| Summary {
                checksum: Checksum { count, fingerprint },
                recent,
            },
        )
    }

    fn frame() -> impl Strategy<Value = Frame<'static>> {
        let ids = || prop::collection::vec(id_range(), 0..9);
        let page = Page { first: MessageId::new(0, 0, 0), end: None };
        prop_oneof![
            ids().prop_map(Frame::Have),
            ids().prop_map(Frame::Got),
            ids().prop_map(Frame::Want),
            ids().prop_map(Frame::Lacks),
            any::<u32>().prop_map(Frame::Timestamp),
            any::<u32>().prop_map(Frame::Echo),
            summary().prop_map(Frame::Summary),
            (summary(), ids(), ids()).prop_map(move |(summary, held, gone)| {
                Frame::Ranges(Box::new(Ranges { summary, page, held, gone }))
            }),
            (summary(), any::<bool>(), ids()).prop_map(move |(summary, wanting, held)| {
                Frame::Offer(Box::new(Offer { summary, page, wanting, held }))
            }),
            (any::<bool>(), any::<u32>(), any::<u32>(), any::<Option<u32>>()).prop_map(
                |(asking, version, seen, heard)| Frame::Beat(Heartbeat {
                    asking,
                    version,
                    seen,
                    heard
                })
            ),
            (any::<u32>(), any::<bool>(), prop::collection::vec(peer(), 0..5)).prop_map(
                |(version, spare, list)| Frame::Neighbours(Neighbours { version, spare, list })
            ),
            Just(Frame::Unlink),
            Just(Frame::Leave),
            prop::option::of(peer()).prop_map(|on_behalf_of| Frame::Probe { on_behalf_of }),
            prop::option::of(peer()).prop_map(|on_behalf_of| Frame::Answer { on_behalf_of }),
            peer().prop_map(|target| Frame::ProbeFor { target }),
            (1u32..).prop_map(|node| Frame::Vouch { node: NodeId(node) }),
            (prop::collection::vec(peer(), 0..9), any::<bool>())
                .prop_map(|(nodes, answer)| Frame::Shuffle { nodes, answer }),
            (1u32.., any::<u64>(), any::<u32>(), any::<bool>()).prop_map(
                |(node, incarnation, beat, stable)| {
                    let root = Origin { node: NodeId(node), incarnation };
                    Frame::Component(Component { root, beat, stable })
                }
            ),
            Just(Frame::Rumor(rumor(&[8, 9], "banana"))),
            (any::<u32>(), 0..=300usize)
                .prop_map(|(kind, length)| Frame::Extension { kind, body: &[255; 300][..length] }),
        ]
    }

    proptest! {
        #[test]
        fn rumor_codec_matches_serde(
            numbers in any::<[(u64, u8); 5]>(),
            (relays, repaired) in any::<(u8, bool)>(),
            payload in prop::collection::vec(any::<u8>(), 0..300),
            (index, byte) in (1..48usize, prop_oneof![0u8..3, 250u8..]),
        ) {
            // Random shifts give numbers of every encoded width.
            let [node, incarnation, sequence, time, hops] = numbers.map(|(n, by)| n >> (by % 64));
            let id = MessageId::new(node as u32, incarnation, sequence);
            let (sent_at, hops, payload) = (Wall(time), hops as u32, &payload[..]);
            let frame = Frame::Rumor(Rumor {
                id, sent_at, relays, repaired, hops, payload, ..rumor(&[8, 9], "")
            });
            let mut bytes = Vec::new();
            frame.encode_into(&mut bytes);
            prop_assert_eq!(&bytes, &codec::encode(&frame));
            prop_assert_eq!(decode_frame(&bytes), Some((frame, bytes.len())));

            // Both decoders also agree on corrupted and on truncated input.
            let index = index.min(bytes.len() - 1);
            bytes[index] = byte;
            for bytes in [&bytes[..], &bytes[..index]] {
                prop_assert_eq!(decode_frame(bytes), codec::decode_prefix(bytes).ok());
            }
        }

        #[test]
        fn frames_round_trip(frames in prop::collection::vec(frame(), 1..9)) {
            let bytes = encoded(&frames);
            let parsed = parse(NodeId(9), &bytes).unwrap();
            prop_assert_eq!(parsed.as_slice(), frames.as_slice());
        }

        #[test]
        fn truncated_frames_are_refused(
            frames in prop::collection::vec(frame(), 1..5), by in 1usize..9,
        ) {
            let last_length = encoded(&frames[frames.len() - 1..]).len();
            let mut bytes = encoded(&frames);
            // Truncate only the last frame. A one-byte frame disappears entirely, which leaves the
            // earlier frames valid.
            let removed = if last_length == 1 { 1 } else { by.min(last_length - 1) };
            bytes.truncate(bytes.len() - removed);
            let stays_valid = last_length == 1 && frames.len() > 1;
            prop_assert_eq!(parse(NodeId(9), &bytes).is_some(), stays_valid);
        }

        #[test]
        fn random_input_never_panics(body in prop::collection::vec(any::<u8>(), 0..300)) {
            let _ = parse(NodeId(9), &body);
        }
    }
}
