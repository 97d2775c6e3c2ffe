//! Trains: datagrams of up to 62 kB, which are sealed once and travel in *pieces* of one packet each.
//!
//! Encrypting, parsing and joining cost a fifth of a busy node's time if each packet is a datagram of
//! its own. A burst therefore goes as one long datagram. The receiver joins the pieces as it joins
//! [parts](super::parts), and then opens the result like any other datagram.
//!
//! | Field | Bytes | Why it is there |
//! |---|---|---|
//! | magic, version, form `07` | 4 | as in every [header](super::header) |
//! | sender, session, counter | 6–18 | those of the train |
//! | mark | 8 | the start of a tag over the fields above, made with the session's key |
//! | index, length, offset | 7 | those of a part |
//!
//! A piece's bytes are not authenticated until its train is complete. The *mark* bounds what that
//! permits: a node keeps a piece only if its peer has really sent that train, and it has not arrived
//! yet. Whoever sees one piece can forge the others, and so spoil that train, as by dropping a packet.
//!
//! One lost piece costs the whole train. So only copies and chunks, whose loss their sender notices,
//! start one, and only within a site and on a path that has long been [clean](super::sessions::loss).

use constant_time_eq::constant_time_eq_n;

use crate::datagram::codec;
use crate::datagram::header::{self, HEADER_BYTES_MAX, MAGIC, SessionId, TAG_BYTES, VERSION};
use crate::datagram::outbox::Outputs;
use crate::datagram::parts::{Cutter, Part};
use crate::ids::{NodeId, PeerAddr};

const PREFIX: [u8; 4] = [MAGIC[0], MAGIC[1], VERSION, 7];
const MARK_BYTES: usize = 8;
/// With the longest header, a piece has 1,189 bytes.
const PIECE_BYTES: usize = 1_152;
/// Segmentation offload sends this many in one call.
const PIECES_MAX: usize = 54;
/// The bytes of frames in a train.
pub(super) const ROOM: usize = PIECES_MAX * PIECE_BYTES - HEADER_BYTES_MAX - TAG_BYTES;

/// The fields that a train has in common with its pieces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TrainId {
    pub(crate) sender: NodeId,
    pub(crate) session: SessionId,
    pub(crate) counter: u64,
}

/// A piece whose mark is yet to be checked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Piece<'a> {
    pub(crate) train: TrainId,
    pub(crate) part: Part<'a>,
    marked: &'a [u8],
    mark: &'a [u8; MARK_BYTES],
}

impl<'a> Piece<'a> {
    /// Whether a datagram begins like a piece.
    pub(crate) fn matches(bytes: &[u8]) -> bool {
        bytes.starts_with(&PREFIX)
    }

    pub(crate) fn read(bytes: &'a [u8]) -> Option<Self> {
        let mut rest = bytes.strip_prefix(&PREFIX)?;
        let sender = NodeId(codec::take_u32(&mut rest).filter(|number| *number != 0)?);
        let session = SessionId(rest.split_off(..4)?.try_into().ok()?);
        let counter = codec::take_u64(&mut rest)?;

        let marked = &bytes[..bytes.len() - rest.len()];
        let (mark, part) = rest.split_first_chunk()?;
        let train = TrainId { sender, session, counter };
        Some(Self { train, part: Part::decode(part)?, marked, mark })
    }

    /// Whether the mark was made with this key. `last` saves the hash for the later pieces of a train.
    pub(super) fn is_marked(&self, key: &[u8; 32], last: &mut LastMark) -> bool {
        let known = last.0.filter(|(train, _)| *train == self.train).map(|(_, mark)| mark);
        let expected = known.unwrap_or_else(|| mark(self.marked, key));

        let is_valid = constant_time_eq_n(&expected, self.mark);
        if is_valid {
            last.0 = Some((self.train, expected));
        }
        is_valid
    }
}

/// The mark that was verified last.
#[derive(Debug, Default)]
pub(super) struct LastMark(Option<(TrainId, [u8; MARK_BYTES])>);

/// Appends the pieces of a sealed datagram to `out`.
pub(super) fn cut(id: TrainId, key: &[u8; 32], train: &[u8], to: PeerAddr, out: &mut Outputs) {
    let mut head = PREFIX.to_vec();
    codec::put_u64(id.sender.0.into(), &mut head);
    head.extend_from_slice(&id.session.0);
    codec::put_u64(id.counter, &mut head);
    head.extend(mark(&head, key));

    let mut cutter = Cutter::new(train);
    while !cutter.is_done() {
        let start = out.bytes.len();
        out.bytes.extend_from_slice(&head);
        cutter.take(PIECE_BYTES).encode_body(&mut out.bytes);
        out.datagrams.push((to, start..out.bytes.len()));
    }
}

/// No datagram with a tag has a piece's form, so a mark cannot serve as a tag.
fn mark(fields: &[u8], key: &[u8; 32]) -> [u8; MARK_BYTES] {
    *header::tag(fields, key).first_chunk().expect("a tag is longer")
}
