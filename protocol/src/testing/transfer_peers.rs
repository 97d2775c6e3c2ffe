//! The peers of a fuzzed node in transfers of large messages.
//!
//! Random frames almost never complete a transfer. These peers note what the node sends and answer
//! it, mostly as the protocol requires. They also check its frames and deliveries.
//!
//! A *manifest* is the length and hash of a payload, and a *prompt* is a frame from the node that
//! awaits an answer.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use crate::datagram::codec;
use crate::datagram::frame::Frame;
use crate::datagram::outbox::is_loopback;
use crate::datagram::transfer::{
    CHUNK_BYTES, Chunk, ChunkRange, Manifest, PacketAck, TransferFrame,
};
use crate::ids::{MessageId, NodeId};
use crate::inspect;
use crate::node::Node;
use crate::testing::input::{Input, ME, NODES, addr};
use crate::testing::transfer_input::{payload_of, put_transfer};

/// The maximum number of the node's frames awaiting an answer. The oldest are dropped, as if lost.
const PROMPTS_MAX: usize = 32;
/// The maximum number of message ids remembered for further frames.
const RECENT_MAX: usize = 4;
/// The largest datagram with a transfer frame that may go to another host.
const REMOTE_BYTES_MAX: usize = 1_200;

/// A frame from the node under test that a peer would answer.
enum Prompt {
    /// A timestamp to echo.
    Timestamp(u32),
    /// A copy or announcement of a large message, which the peer fetches.
    Offer(MessageId, Manifest),
    /// A request for chunks, which the peer sends.
    Fetch(MessageId, Vec<ChunkRange>),
    /// The packet number of a chunk or ping, which the peer acknowledges.
    Packet(u64),
}

/// The state of all simulated peers.
#[derive(Default)]
pub(super) struct TransferPeers {
    /// The unanswered frames, oldest first, each with the peer that it was sent to.
    prompts: VecDeque<(NodeId, Prompt)>,
    /// The messages of the latest transfers.
    recent: VecDeque<MessageId>,
    /// The next packet number of each peer.
    packets: BTreeMap<NodeId, u64>,
    /// The hash of every manifest and whole payload that the node was sent.
    hashes: BTreeSet<(MessageId, [u8; 32])>,
    /// The number of delivered honest payloads that are longer than a chunk. Peers never send those
    /// whole, so each one shows a completed transfer.
    pub(super) reassembled: u64,
}

impl TransferPeers {
    /// Records the payload hashes in a datagram that is sent to the node.
    pub(super) fn on_input(&mut self, datagram: &[u8]) {
        let Some((header, frames)) = inspect::parse(datagram) else { return };
        for frame in &frames {
            let offer = match frame {
                Frame::Rumor(rumor) => Some((rumor.id, Manifest::of(rumor.payload))),
                Frame::Extension { kind, body } => {
                    match TransferFrame::decode(header.sender(), *kind, body) {
                        Some(TransferFrame::Annotated(it)) => {
                            Some((it.id, Manifest::of(it.payload)))
                        }
                        other => other.as_ref().and_then(offer_in),
                    }
                }
                _ => None,
            };
            self.hashes.extend(offer.map(|(id, manifest)| (id, manifest.hash)));
        }
    }

    /// Checks a datagram from the node, and queues the frames that need an answer.
    pub(super) fn on_output(&mut self, node: &Node, to: SocketAddr, datagram: &[u8]) {
        let Some((_, frames)) = inspect::parse(datagram) else { return };
        let peer = (1..=NODES).find(|peer| addr(*peer) == to).map(|peer| NodeId(peer.into()));
        for frame in &frames {
            let prompt = match frame {
                Frame::Timestamp(stamp) => Some(Prompt::Timestamp(*stamp)),
                // These are the kinds of the transfer frames.
                Frame::Extension { kind: kind @ 3..=10, body } => {
                    let fits = is_loopback(to) || datagram.len() <= REMOTE_BYTES_MAX;
                    assert!(fits, "{} bytes with extension {kind} for {to}", datagram.len());
                    let frame = TransferFrame::decode(NodeId(ME), *kind, body);
                    self.on_transfer_frame(node, frame.expect("the node's frames are valid"))
                }
                _ => None,
            };
            self.prompts.extend(peer.zip(prompt));
        }
        self.prompts.drain(..self.prompts.len().saturating_sub(PROMPTS_MAX));
    }

    /// Checks that some peer announced this payload, or sent it whole.
    pub(super) fn on_delivered(&mut self, id: MessageId, payload: &[u8]) {
        let hash = Manifest::of(payload).hash;
        // The clearing of a value is delivered without its payload, which is the topic.
        let is_clearing = payload.is_empty() && self.hashes.iter().any(|(sent, _)| *sent == id);
        let is_sent = is_clearing || self.hashes.contains(&(id, hash));
        assert!(is_sent, "no peer sent this payload for {id}");
        self.reassembled += u64::from(payload.len() > CHUNK_BYTES && payload == payload_of(id));
    }

    /// Picks a message, preferring those of recent transfers.
    pub(super) fn message(&mut self, input: &mut Input<'_>) -> MessageId {
        let index = usize::from(input.below(2 * RECENT_MAX as u8));
        let id = self.recent.get(index).copied().unwrap_or_else(|| input.message());
        self.remember(id);
        id
    }

    /// Answers the oldest unanswered frame. Returns the peer and the frames of each datagram.
    pub(super) fn answer(&mut self, input: &mut Input<'_>) -> Option<(NodeId, Vec<Vec<u8>>)> {
        let (peer, prompt) = self.prompts.pop_front()?;
        let frame = match prompt {
            Prompt::Timestamp(stamp) => codec::encode(&Frame::Echo(stamp)),
            Prompt::Fetch(id, ranges) => return Some((peer, self.serve(input, peer, id, &ranges))),
            Prompt::Offer(id, manifest) => {
                let all = vec![ChunkRange { first: 0, count: manifest.chunks() }];
                let chunks = if input.byte() < 220 { all } else { input.chunk_ranges() };
                encoded(&TransferFrame::Fetch { id, chunks })
            }
            Prompt::Packet(mut largest) => {
                // One acknowledgement covers a run of packets, so that it can report some as lost.
                while let Some((next, Prompt::Packet(packet))) = self.prompts.front()
                    && *next == peer
                {
                    largest = *packet;
                    self.prompts.pop_front();
                }
                encoded(&TransferFrame::Ack(PacketAck { largest, missing: input.bitmap() }))
            }
        };
        Some((peer, vec![frame]))
    }

    /// Checks that a copy from the node describes the payload that it holds, and returns the
    /// frame's prompt if it needs an answer.
    fn on_transfer_frame(&mut self, node: &Node, frame: TransferFrame<'_>) -> Option<Prompt> {
        if let TransferFrame::Copy { rumor, manifest } = &frame
            && let Some(held) = node.message(rumor.id)
        {
            assert_eq!(*manifest, Manifest::of(&held.payload), "a false copy of {}", rumor.id);
        }
        match frame {
            TransferFrame::Fetch { id, chunks } => {
                (!chunks.is_empty()).then_some(Prompt::Fetch(id, chunks))
            }
            TransferFrame::Chunk(Chunk { packet, .. }) | TransferFrame::Ping { packet } => {
                Some(Prompt::Packet(packet))
            }
            other => offer_in(&other).map(|(id, manifest)| {
                self.remember(id);
                Prompt::Offer(id, manifest)
            }),
        }
    }

    fn remember(&mut self, id: MessageId) {
        if !self.recent.contains(&id) {
            self.recent.push_front(id);
            self.recent.truncate(RECENT_MAX);
        }
    }

    /// Refuses a fetch or sends its chunks. Some may be lost, false, repeated or out of order.
    fn serve(
        &mut self,
        input: &mut Input<'_>,
        peer: NodeId,
        id: MessageId,
        ranges: &[ChunkRange],
    ) -> Vec<Vec<u8>> {
        let accepted = input.byte() < 240;
        let mut datagrams = vec![encoded(&TransferFrame::FetchReply { id, accepted })];
        let (mut payload, is_faulty) = (payload_of(id), input.below(4) == 3);
        if input.byte() >= 240 {
            payload.fill(0);
        }
        let next_packet = self.packets.entry(peer).or_default();
        for (index, bytes) in (0..).zip(payload.chunks(CHUNK_BYTES)) {
            let has_index = |range: &ChunkRange| {
                (range.first..range.first.saturating_add(range.count)).contains(&index)
            };
            if !accepted || !ranges.iter().any(has_index) {
                continue;
            }
            let chunk = Chunk { packet: *next_packet, ack_now: index % 2 == 1, id, index, bytes };
            *next_packet += 1;
            let frame = encoded(&TransferFrame::Chunk(chunk));
            match if is_faulty { input.below(8) } else { 0 } {
                // The chunk is lost, repeated, or overtakes all others.
                5 => {}
                6 => datagrams.extend([frame.clone(), frame]),
                7 => datagrams.insert(0, frame),
                _ => datagrams.push(frame),
            }
        }
        datagrams
    }
}

/// The message and manifest that a frame offers, if it is a copy or an announcement.
fn offer_in(frame: &TransferFrame<'_>) -> Option<(MessageId, Manifest)> {
    match frame {
        TransferFrame::Copy { rumor, manifest } => Some((rumor.id, *manifest)),
        TransferFrame::Announce { id, manifest } => Some((*id, *manifest)),
        _ => None,
    }
}

fn encoded(frame: &TransferFrame<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    put_transfer(frame, &mut bytes);
    bytes
}
