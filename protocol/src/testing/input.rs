//! Fuzzer input: decisions read from bytes, and plausible frames built from them.
//!
//! Each method consumes bytes, so the same input always gives the same values. In a `match` on an
//! input byte, the width of each range is the weight of that choice. Values are mostly small or
//! valid, so that frames get past validation, and occasionally extreme.

use std::net::SocketAddr;
use std::time::Duration;

use crate::datagram::codec;
use crate::datagram::faults::{Effect, FaultRule};
use crate::datagram::frame::{
    About, BackPressure, Component, Frame, Heartbeat, Neighbours, Offer, Page, Ranges, Rumor,
    Share, Signal, Step, Summary,
};
use crate::datagram::header::Nonce;
use crate::datagram::path;
use crate::datagram::transfer::COPY_PATH_BYTES_MAX;
use crate::ids::set::{Checksum, IdRange};
use crate::ids::{Incarnation, MessageId, NodeId, PeerAddr};
use crate::report::{Aggregate, AggregationId, AggregationTask, Mass, Mixing};
use crate::time::Wall;

/// The number of nodes that inputs refer to. It is small, so that random frames often match.
pub(super) const NODES: u8 = 12;

/// The node under test.
pub(super) const ME: u32 = 1;

/// Reads choices from the fuzzer's bytes, and yields zeros once they run out.
pub(super) struct Input<'a>(pub(super) &'a [u8]);

impl<'a> Input<'a> {
    pub(super) fn byte(&mut self) -> u8 {
        let Some((first, rest)) = self.0.split_first() else { return 0 };
        self.0 = rest;
        *first
    }

    /// A number in `0..limit`, or 0 if `limit` is 0.
    pub(super) fn below(&mut self, limit: u8) -> u8 {
        self.byte() % limit.max(1)
    }

    pub(super) fn flag(&mut self) -> bool {
        self.byte() & 1 == 1
    }

    pub(super) fn bytes(&mut self, count: usize) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(count.min(self.0.len()));
        self.0 = rest;
        taken
    }

    /// A uniformly distributed number.
    pub(super) fn number(&mut self) -> u64 {
        let mut bytes = [0; 8];
        let taken = self.bytes(8);
        bytes[..taken.len()].copy_from_slice(taken);
        u64::from_le_bytes(bytes)
    }

    /// Usually a small number, and sometimes one near the maximum or an arbitrary one.
    pub(super) fn skewed_u64(&mut self) -> u64 {
        match self.byte() {
            byte @ 0..=239 => u64::from(byte % 40),
            240..=247 => u64::MAX - u64::from(self.byte()),
            _ => self.number(),
        }
    }

    pub(super) fn skewed_u32(&mut self) -> u32 {
        u32::try_from(self.skewed_u64() & u64::from(u32::MAX)).unwrap_or(0)
    }

    /// Up to `max` items, each made by `make_item`.
    pub(super) fn several<T>(
        &mut self,
        max: u8,
        mut make_item: impl FnMut(&mut Self) -> T,
    ) -> Vec<T> {
        (0..self.below(max + 1)).map(|_| make_item(self)).collect()
    }

    /// Usually a node in `1..=NODES`. Its address is chosen separately, so it may be another
    /// node's.
    pub(super) fn peer(&mut self) -> PeerAddr {
        let node = match self.byte() {
            250.. => self.skewed_u32(),
            byte => 1 + u32::from(byte % NODES),
        };
        PeerAddr { node: NodeId(node), addr: addr(self.below(NODES + 1)) }
    }

    /// A node number in `1..=NODES`, and one of that node's first four incarnations.
    pub(super) fn sender(&mut self) -> (u32, Incarnation) {
        // Dividing a byte by 85 gives 0, 1 or 2 equally often. Only the byte 255 gives 3.
        (1 + u32::from(self.below(NODES)), 1 + Incarnation::from(self.byte() / 85))
    }

    pub(super) fn nonce(&mut self) -> Nonce {
        let mut nonce = [0; 16];
        let taken = self.bytes(16);
        nonce[..taken.len()].copy_from_slice(taken);
        Nonce(nonce)
    }

    /// A message id from a small set, so that ids recur. It may be invalid, such as that of node 0.
    pub(super) fn message(&mut self) -> MessageId {
        let node = u32::from(self.below(NODES));
        let sequence = self.skewed_u64();
        MessageId::new(node, u64::from(self.below(3)), sequence)
    }

    /// A rumor without a payload. Its path, which is written to `path_bytes`, is usually valid.
    pub(super) fn rumor<'p>(
        &mut self,
        id: MessageId,
        sender: NodeId,
        path_bytes: &'p mut Vec<u8>,
    ) -> Rumor<'p> {
        let relay_nodes = match self.byte() {
            // A path whose length is close to the limit for a copy frame.
            254.. => vec![NodeId(7); COPY_PATH_BYTES_MAX - usize::from(self.below(4))],
            _ => self.several(4, |input| NodeId(u32::from(input.below(NODES + 1)))),
        };
        if id.origin.node != sender || self.flag() {
            path::push(path_bytes, id.origin.node);
            relay_nodes.iter().for_each(|node| path::push(path_bytes, *node));
        }
        path::push(path_bytes, sender);
        // A truncated path has more hops than the nodes that it names.
        let (hops, is_truncated) =
            path::check(path_bytes).map_or((0, false), |shape| (shape.nodes, shape.cut));
        Rumor {
            id,
            sent_at: Wall(self.skewed_u64()),
            // This includes invalid values: 0, and one above the maximum of 16.
            relays: self.below(18),
            repaired: self.flag(),
            hops: hops.saturating_add(if is_truncated { self.skewed_u32() } else { 0 }),
            path: path_bytes,
            payload: &[],
            annotation: &[],
        }
    }

    pub(super) fn range(&mut self) -> IdRange {
        let first = self.message();
        IdRange { origin: first.origin, first: first.sequence, more: self.skewed_u64() }
    }

    pub(super) fn summary(&mut self) -> Summary {
        let checksum = Checksum { count: self.skewed_u64(), fingerprint: self.skewed_u64() };
        Summary { checksum, recent: self.several(6, Self::range) }
    }

    fn signal(&mut self) -> Signal {
        use Signal::{Announce, Answer, Ask, Call, Graft, Known, News, Prune};
        let all = [Call, News, Known, Answer, Announce, Ask, Graft, Prune];
        all[usize::from(self.below(8))]
    }

    /// An interval of ids, as compared in one step of anti-entropy.
    pub(super) fn page(&mut self) -> Page {
        Page { first: self.message(), end: self.flag().then(|| self.message()) }
    }

    pub(super) fn duration(&mut self) -> Duration {
        match self.byte() {
            255 => Duration::MAX,
            250..=254 => Duration::from_nanos(self.number()),
            byte => Duration::from_millis(u64::from(byte)),
        }
    }

    /// Usually a number from 0 to 1, and sometimes an invalid one.
    pub(super) fn probability(&mut self) -> f64 {
        match self.byte() {
            255 => f64::NAN,
            254 => f64::INFINITY,
            253 => -1.0,
            byte => f64::from(byte % 128) / 127.0,
        }
    }

    /// The parameters of an aggregation, which may be invalid.
    pub(super) fn task(&mut self) -> AggregationTask {
        use Aggregate::{Average, Count, Max, Min, Sum};
        AggregationTask {
            aggregate: [Average, Sum, Count, Min, Max][usize::from(self.below(5))],
            mixing: if self.flag() { Mixing::PushPull } else { Mixing::PushSum },
            // The lowest value, 9, is just below the minimum round length.
            round_ms: self.skewed_u32().saturating_add(9),
            rounds: self.skewed_u32(),
        }
    }

    /// An aggregation frame. Its `mass`, the value and weight that it passes on, is large enough
    /// for sums to overflow, and sometimes not finite.
    fn share(&mut self) -> Share {
        let id = AggregationId { starter: self.message().origin, number: self.below(3).into() };
        let steps = [Step::Start, Step::Half, Step::Answer];
        Share {
            id,
            task: self.task(),
            round: self.below(9).into(),
            step: steps[usize::from(self.below(3))],
            given_in: self.below(9).into(),
            mass: Mass { value: self.probability() * 1e300, weight: self.probability() },
        }
    }

    /// A fault rule, whose probabilities and node ranges may be invalid.
    pub(super) fn rule(&mut self) -> FaultRule {
        FaultRule {
            from: self.several(2, |input| (input.skewed_u32(), input.skewed_u32())),
            to: self.several(2, |input| (input.skewed_u32(), input.skewed_u32())),
            effect: Effect {
                loss: self.probability(),
                delay: self.duration(),
                jitter: self.duration(),
                duplicate: self.probability(),
                reorder: self.probability(),
                corrupt: self.probability(),
                bandwidth: None,
            },
        }
    }
}

/// A node's address. Every third node is on another host.
pub(super) fn addr(node: u8) -> SocketAddr {
    let host = if node.is_multiple_of(3) { [192, 0, 2, node] } else { [127, 0, 0, 1] };
    (host, 7_000 + u16::from(node)).into()
}

/// Appends a few frames.
pub(super) fn put_frames(input: &mut Input<'_>, sender: u32, to: &mut Vec<u8>) {
    for _ in 0..=input.below(4) {
        put_frame(input, sender, to);
    }
}

fn ranges(input: &mut Input<'_>) -> Vec<IdRange> {
    input.several(6, Input::range)
}

/// Appends one frame of any kind.
fn put_frame(input: &mut Input<'_>, sender: u32, to: &mut Vec<u8>) {
    let frame = match input.below(32) {
        // Up to 22, each number is the encoded kind of its frame.
        1 => Frame::Have(ranges(input)),
        2 => Frame::Got(ranges(input)),
        3 => Frame::Want(ranges(input)),
        18 => Frame::Lacks(ranges(input)),
        4 => Frame::Summary(input.summary()),
        5 => {
            let (summary, page) = (input.summary(), input.page());
            Frame::Ranges(Box::new(Ranges {
                summary,
                page,
                held: ranges(input),
                gone: ranges(input),
            }))
        }
        6 => {
            let (summary, page) = (input.summary(), input.page());
            Frame::Offer(Box::new(Offer {
                summary,
                page,
                wanting: input.flag(),
                held: ranges(input),
            }))
        }
        7 => Frame::Beat(Heartbeat {
            asking: input.flag(),
            version: input.skewed_u32(),
            seen: input.skewed_u32(),
            heard: input.flag().then(|| input.skewed_u32()),
        }),
        8 => Frame::Neighbours(Neighbours {
            version: input.skewed_u32(),
            spare: input.flag(),
            list: input.several(9, Input::peer),
        }),
        9 => Frame::Unlink,
        10 => Frame::Leave,
        11 => Frame::Probe { on_behalf_of: input.flag().then(|| input.peer()) },
        12 => Frame::Answer { on_behalf_of: input.flag().then(|| input.peer()) },
        13 => Frame::ProbeFor { target: input.peer() },
        14 => Frame::Vouch { node: input.peer().node },
        16 => Frame::Component(Component {
            root: input.message().origin,
            beat: input.skewed_u32(),
            stable: input.flag(),
        }),
        17 => Frame::BackPressure(BackPressure { wave: input.skewed_u64() }),
        19 => Frame::Signal {
            signal: input.signal(),
            about: input
                .several(6, |input| About { id: input.message(), value: input.skewed_u32() }),
        },
        20 => Frame::Share(input.share()),
        21 => Frame::Timestamp(input.skewed_u32()),
        22 => Frame::Echo(input.skewed_u32()),
        15 => Frame::Shuffle { nodes: input.several(6, Input::peer), answer: input.flag() },
        23..=25 => return input.put_extension(NodeId(sender), &[], to),
        26 => input.capability_frame(NodeId(sender)),
        28.. => {
            let id = input.message();
            return input.put_any_transfer(NodeId(sender), id, to);
        }
        _ => return put_rumor(input, sender, to),
    };
    codec::encode_into(&frame, to);
}

/// Appends a rumor, usually with a valid path.
fn put_rumor(input: &mut Input<'_>, sender: u32, to: &mut Vec<u8>) {
    let (id, mut path) = (input.message(), Vec::new());
    let rumor = input.rumor(id, NodeId(sender), &mut path);
    let text = "y".repeat(usize::from(input.byte()) * usize::from(input.below(12)));
    codec::encode_into(&Frame::Rumor(Rumor { payload: text.as_bytes(), ..rumor }), to);
}
