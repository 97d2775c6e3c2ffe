//! Fuzzer input for large messages: payloads derived from their id, and transfer frames.
//!
//! A large message is offered by a *manifest*, which has the length and hash of its payload. The
//! receiver then fetches the payload in *chunks*. An *annotation* holds a message's topic and other
//! optional fields.

use crate::config::MESSAGE_BYTES_MAX;
use crate::datagram::annotation::{ANNOTATION_BYTES_MAX, Annotation, Retain};
use crate::datagram::codec;
use crate::datagram::frame::{Frame, Rumor};
use crate::datagram::transfer::{
    CHUNK_BYTES, Chunk, ChunkRange, FETCH_RANGES_MAX, Manifest, PacketAck, TransferFrame,
};
use crate::ids::topic::Topic;
use crate::ids::{MessageId, NodeId};
use crate::testing::input::Input;

/// Payload lengths around the sizes of a chunk and a datagram. The last exceeds the payload limit
/// in most configurations of the fuzzed node.
const LENGTHS: [usize; 9] = [1, 1_024, 1_025, 1_201, 2_048, 3_000, 5_000, 9_000, 12_001];

/// The payload that honest peers hold for this id. Its chunks all differ.
pub(super) fn payload_of(id: MessageId) -> Vec<u8> {
    let seed = (id.sequence as usize).wrapping_add(id.origin.node.0 as usize);
    let mut payload = vec![0; LENGTHS[seed % LENGTHS.len()]];
    for (index, chunk) in payload.chunks_mut(CHUNK_BYTES).enumerate() {
        chunk.fill(seed.wrapping_add(index) as u8);
    }
    payload
}

/// Appends a transfer frame as an extension.
pub(super) fn put_transfer(frame: &TransferFrame<'_>, to: &mut Vec<u8>) {
    let mut body = Vec::new();
    let kind = frame.encode_into(&mut body);
    codec::encode_into(&Frame::Extension { kind, body: &body }, to);
}

impl Input<'_> {
    /// Appends a transfer frame of any kind about `id`. Its fields may contradict earlier frames,
    /// and its encoding may be damaged.
    pub(super) fn put_any_transfer(&mut self, sender: NodeId, id: MessageId, to: &mut Vec<u8>) {
        // The frame borrows these buffers, so they must outlive the `match`.
        let (mut path, bytes);
        let frame = match self.below(13) {
            11 => TransferFrame::FetchRun(self.range()),
            12 => TransferFrame::RunReply(self.range()),
            0 | 1 => {
                path = Vec::new();
                // A copy with a manifest should have no payload, but occasionally give it one.
                let payload: &[u8] = if self.byte() >= 250 { b"y" } else { b"" };
                bytes = self.annotation();
                let fields = self.rumor(id, sender, &mut path);
                let rumor = Rumor { payload, annotation: &bytes, ..fields };
                TransferFrame::Copy { rumor, manifest: self.manifest(id) }
            }
            9 | 10 => {
                (path, bytes) = (Vec::new(), self.annotation());
                let length: usize = [0, 1, 700, 1_100][usize::from(self.below(4))];
                let payload = &[b'y'; 1_100][..length];
                let fields = self.rumor(id, sender, &mut path);
                TransferFrame::Annotated(Rumor { payload, annotation: &bytes, ..fields })
            }
            2 => TransferFrame::Announce { id, manifest: self.manifest(id) },
            3 => TransferFrame::Fetch { id, chunks: self.chunk_ranges() },
            4 => TransferFrame::FetchReply { id, accepted: self.flag() },
            5 | 6 => {
                let index = if self.flag() { self.below(4).into() } else { self.skewed_u32() };
                bytes = self.chunk_bytes(id, index);
                let (packet, ack_now) = (self.skewed_u64(), self.flag());
                TransferFrame::Chunk(Chunk { packet, ack_now, id, index, bytes: &bytes })
            }
            7 => TransferFrame::Ping { packet: self.skewed_u64() },
            _ => {
                let largest = self.skewed_u64();
                TransferFrame::Ack(PacketAck { largest, missing: self.bitmap() })
            }
        };
        let mut body = Vec::new();
        let kind = frame.encode_into(&mut body);
        self.put_damaged(kind, body, to);
    }

    /// Appends a well-formed copy or announcement, usually with the right manifest.
    pub(super) fn put_offer(&mut self, sender: NodeId, id: MessageId, to: &mut Vec<u8>) {
        let (manifest, mut path) = (self.manifest(id), Vec::new());
        if self.below(3) == 2 {
            return put_transfer(&TransferFrame::Announce { id, manifest }, to);
        }
        let rumor = Rumor { relays: 1 + self.below(3), ..self.rumor(id, sender, &mut path) };
        put_transfer(&TransferFrame::Copy { rumor, manifest }, to);
    }

    /// An encoded annotation. It may be empty, have unknown trailing fields, or exceed a limit.
    fn annotation(&mut self) -> Vec<u8> {
        let topic = match self.below(8) {
            0..3 => String::new(),
            3..6 => "t".to_owned(),
            6 => "t".repeat(Topic::BYTES_MAX + usize::from(self.below(2))),
            _ => char::from(self.byte()).to_string(),
        };
        let lead_ns = if self.flag() { self.skewed_u64() } else { 0 };
        let retain = [Retain::No, Retain::Value, Retain::Marker][usize::from(self.below(3))];
        let mut bytes = Annotation { lead_ns, topic: &topic }.encode_with(retain, None);
        if self.byte() >= 240 {
            bytes.resize(ANNOTATION_BYTES_MAX + usize::from(self.below(2)), 0);
        }
        bytes
    }

    /// A bitmap of missing packets, usually with few bits set.
    pub(super) fn bitmap(&mut self) -> u128 {
        match self.below(8) {
            0..4 => 0,
            4 | 5 => self.byte().into(),
            6 => u128::from(self.number()) << self.below(65),
            _ => u128::MAX,
        }
    }

    /// The ranges of a fetch: usually a few, and sometimes as many as the limit or one more.
    pub(super) fn chunk_ranges(&mut self) -> Vec<ChunkRange> {
        if self.byte() >= 250 {
            let ranges = (0..).step_by(2).map(|first| ChunkRange { first, count: 1 });
            return ranges.take(FETCH_RANGES_MAX + usize::from(self.below(2))).collect();
        }
        self.several(3, |input| ChunkRange {
            first: input.skewed_u32() / 4,
            count: input.skewed_u32(),
        })
    }

    /// Usually the manifest of [`payload_of`], and otherwise one with a wrong hash or length.
    fn manifest(&mut self, id: MessageId) -> Manifest {
        let honest = Manifest::of(&payload_of(id));
        match self.byte() {
            0..216 => honest,
            // The manifest of a payload of zeros. Peers sometimes send zeroed chunks, so this
            // second payload for the same id can be completed too.
            216..232 => Manifest::of(&vec![0; honest.length as usize]),
            232..240 => Manifest { hash: [self.byte(); 32], ..honest },
            240..252 => Manifest { length: self.skewed_u32(), ..honest },
            _ => Manifest { length: MESSAGE_BYTES_MAX as u32 + u32::from(self.below(2)), ..honest },
        }
    }

    /// One or two chunks of the honest payload, from `index` on. They are sometimes zeroed,
    /// truncated or a byte too long.
    fn chunk_bytes(&mut self, id: MessageId, index: u32) -> Vec<u8> {
        let payload = payload_of(id);
        let rest = payload.get((index as usize).saturating_mul(CHUNK_BYTES)..).unwrap_or(&payload);
        let mut bytes = rest[..rest.len().min(CHUNK_BYTES << self.below(2))].to_vec();
        match self.below(8) {
            0 => bytes.fill(0),
            1 => bytes.truncate(self.below(8).into()),
            2 => bytes.push(self.byte()),
            _ => {}
        }
        bytes
    }
}
