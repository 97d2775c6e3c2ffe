//! Parts: the pieces of a frame that spans datagrams.
//!
//! Packing cuts a copy or a chunk that does not fit, and the receiver joins the parts before any other
//! layer sees them. A burst then has datagrams of one size, whatever the sizes of its messages.
//!
//! The parts of a frame travel in consecutive datagrams of a session. If part 2 arrives in datagram
//! 17, its frame therefore began in datagram 15, and that number identifies it. A datagram can begin
//! with a later part of one frame, and end with the first part of another.
//!
//! Parts are neither acknowledged nor retransmitted. A frame that lacks one is lost as a whole.
//!
//! Broadcast therefore sends a medium message in chunks instead if:
//!
//! - The path is lossy; see `sessions::loss`.
//! - The path is narrow or unmeasured: the payload exceeds the congestion window, which starts at
//!   4,800 bytes, or the pacer's burst.
//! - A backlog has waited for 100 ms. With chunks, the peer can turn to another source.
//! - Nothing would repair the loss, as with repair off.
//!
//! A frame that has lost a part is repaired like a short message. It is three to five RTTs late,
//! whereas a lost chunk costs one or two. A brief outage takes the relays' announcements too, so
//! the receiver may never ask for the frame. The sender therefore probes as soon as an answer is
//! overdue by the RTT, and the origin's neighbours acknowledge a frame in parts at once. Pushed
//! chunks do not shorten the probe timeout until one of them is lost.

use crate::datagram::codec;
use crate::datagram::frame::{EXTENSION, Frame, RUMOR};
use crate::datagram::transfer::{ANNOTATED, CHUNK};
use crate::ids::MessageId;

pub(crate) mod joiner;

/// The extension kind.
pub(crate) const PART: u32 = 40;
/// The most parts of one frame. With one in each datagram, they hold the largest frame.
const PARTS_MAX: u8 = 64;
/// The frame's kind, extension kind and index, and three numbers of three bytes.
const HEADER_BYTES: usize = 12;

/// What a frame that may be cut carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cargo {
    Copy { id: MessageId, repaired: bool },
    Chunk(MessageId),
}

impl Cargo {
    /// Reads the first fields of a frame, which a first part has too. Returns `None` for other kinds.
    pub(super) fn of(frame: &[u8]) -> Option<Self> {
        let (&kind, mut rest) = frame.split_first()?;
        if kind == RUMOR {
            return Self::of_copy(rest);
        }

        let extension = codec::take_u32(&mut rest).filter(|_| u32::from(kind) == EXTENSION)?;
        let _body_bytes = codec::take_u64(&mut rest)?;
        match extension {
            ANNOTATED => Self::of_copy(rest),
            CHUNK => {
                let _packet = codec::take_u64(&mut rest)?;
                let _ack_now = rest.split_off_first()?;
                take_id(&mut rest).map(Self::Chunk)
            }
            _ => None,
        }
    }

    fn of_copy(mut fields: &[u8]) -> Option<Self> {
        let id = take_id(&mut fields)?;
        let _sent_at = codec::take_u64(&mut fields)?;
        let &[_relays, repaired, ..] = fields else { return None };
        Some(Self::Copy { id, repaired: repaired == 1 })
    }
}

fn take_id(rest: &mut &[u8]) -> Option<MessageId> {
    let node = codec::take_u32(rest)?;
    let incarnation = codec::take_u64(rest)?;
    Some(MessageId::new(node, incarnation, codec::take_u64(rest)?))
}

/// The bytes of a frame from `offset` on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Part<'a> {
    index: u8,
    /// The length of the whole frame.
    length: u16,
    offset: u16,
    bytes: &'a [u8],
}

impl<'a> Part<'a> {
    /// Returns `None` if the frame is not a valid part.
    fn of(frame: &Frame<'a>) -> Option<Self> {
        let &Frame::Extension { kind: PART, body } = frame else { return None };
        Self::decode(body)
    }

    pub(super) fn decode(body: &'a [u8]) -> Option<Self> {
        let (index, mut bytes) = body.split_first()?;
        let length = u16::try_from(codec::take_u64(&mut bytes)?).ok()?;
        let offset = u16::try_from(codec::take_u64(&mut bytes)?).ok()?;

        let fits = usize::from(offset) + bytes.len() <= length.into();
        let part = Self { index: *index, length, offset, bytes };
        (part.index < PARTS_MAX && !bytes.is_empty() && fits).then_some(part)
    }

    #[cfg(any(test, feature = "inspect"))]
    pub(crate) fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    #[cfg(any(test, feature = "inspect"))]
    pub(crate) fn is_last(&self) -> bool {
        usize::from(self.offset) + self.bytes.len() == usize::from(self.length)
    }

    /// If `frame` is a first part, returns what the whole frame carries.
    pub(crate) fn cargo(frame: &Frame<'a>) -> Option<Cargo> {
        Cargo::of(Self::of(frame).filter(|part| part.index == 0)?.bytes)
    }

    /// Appends the frame. Its numbers always take three bytes, so that its size is predictable.
    fn encode_into(&self, to: &mut Vec<u8>) {
        let body_bytes = 1 + 2 * 3 + self.bytes.len() as u16;

        to.extend_from_slice(&[EXTENSION as u8, PART as u8]);
        codec::put_u16(body_bytes, to);
        self.encode_body(to);
    }

    pub(super) fn encode_body(&self, to: &mut Vec<u8>) {
        to.push(self.index);
        codec::put_u16(self.length, to);
        codec::put_u16(self.offset, to);
        to.extend_from_slice(self.bytes);
    }
}

/// Returns whether a datagram with these frames has a part.
pub(crate) fn is_at_either_end(frames: &[Frame<'_>]) -> bool {
    let is_part = |frame| matches!(frame, Some(&Frame::Extension { kind: PART, .. }));
    is_part(frames.first()) || is_part(frames.last())
}

/// A frame that is being cut into parts.
#[derive(Debug)]
pub(crate) struct Cutter<'a> {
    /// All that is left of the frame, as one part.
    rest: Part<'a>,
}

impl<'a> Cutter<'a> {
    pub(crate) fn new(frame: &'a [u8]) -> Self {
        let length = frame.len().try_into().expect("a frame fits the largest datagram");
        Self { rest: Part { index: 0, length, offset: 0, bytes: frame } }
    }

    /// Appends the next part in at most `room` bytes.
    pub(crate) fn cut(&mut self, room: usize, to: &mut Vec<u8>) {
        debug_assert!(room > HEADER_BYTES);
        self.take(room - HEADER_BYTES).encode_into(to);
    }

    /// Removes the next part, with at most this many of the frame's bytes.
    pub(super) fn take(&mut self, bytes_max: usize) -> Part<'a> {
        let Self { rest } = self;
        debug_assert!(rest.index < PARTS_MAX);

        let (bytes, later) = rest.bytes.split_at(rest.bytes.len().min(bytes_max));
        let part = Part { bytes, ..*rest };

        rest.index += 1;
        rest.offset += bytes.len() as u16;
        rest.bytes = later;
        part
    }

    pub(crate) fn is_done(&self) -> bool {
        self.rest.bytes.is_empty()
    }
}
