//! The fuzz target for joining parts: an honest peer's arrive in any order, among forged ones.

use std::time::Duration;

use crate::datagram::codec;
use crate::datagram::frame::{self, Frame, Frames, Rumor};
use crate::datagram::header::SessionId;
use crate::datagram::outbox::FRAME_BYTES_MAX;
use crate::datagram::parts::joiner::{Joined, Joiner};
use crate::datagram::parts::{Cutter, PART};
use crate::datagram::sessions::Datagram;
use crate::ids::{MessageId, NodeId, PeerAddr};
use crate::report::statistics::Recorded;
use crate::testing::input::Input;
use crate::time::{Monotonic, Wall};

const HONEST: u32 = 2;

#[derive(Default)]
struct Receiver {
    now: Monotonic,
    joiner: Joiner,
    counters: Recorded,
}

/// Checks that the honest peer's frames are joined once and intact, and that the bounds hold
/// whatever other peers send. Returns the number of steps.
pub fn parts(data: &[u8]) -> u64 {
    let input = &mut Input(data);
    let mut receiver = Receiver::default();
    let mut counter = 0;
    let mut steps = 0;

    while !input.0.is_empty() {
        let payload = vec![input.byte(); 1 + 235 * usize::from(input.byte())];
        let whole = Frame::Rumor(copy_of(&payload));
        let mut pending = Vec::new();
        for part in cut(&codec::encode(&whole), input) {
            pending.push((counter, part));
            counter += 1;
        }

        while !pending.is_empty() {
            let index = usize::from(input.byte()) % pending.len();
            let (counter, part) = pending.swap_remove(index);
            let frames = frame::parse(NodeId(HONEST), &part).expect("a part is a frame");
            let joined = receiver.receive(HONEST, counter, frames);
            assert_eq!(joined, Vec::from_iter(pending.is_empty().then(|| codec::encode(&whole))));

            receiver.receive_forged(input);
            steps += 1;
        }

        receiver.now = receiver.now + Duration::from_millis(input.byte().into());
        receiver.joiner.expire(receiver.now, &mut receiver.counters);
    }

    let later = receiver.now + Duration::from_secs(60);
    assert!(receiver.joiner.expire(later, &mut receiver.counters), "all frames time out");
    steps
}

fn copy_of(payload: &[u8]) -> Rumor<'_> {
    Rumor {
        id: MessageId::new(HONEST, 1, 1),
        sent_at: Wall(1),
        relays: 1,
        repaired: false,
        hops: 1,
        path: &[HONEST as u8],
        payload,
        annotation: &[],
    }
}

/// Returns the encoded parts of a frame, of which the first may be short.
fn cut(frame: &[u8], input: &mut Input<'_>) -> Vec<Vec<u8>> {
    let mut cutter = Cutter::new(frame);
    let mut room = FRAME_BYTES_MAX - 4 * usize::from(input.byte());
    let mut parts = Vec::new();
    while !cutter.is_done() {
        let mut part = Vec::new();
        cutter.cut(room, &mut part);
        parts.push(part);
        room = FRAME_BYTES_MAX;
    }
    parts
}

impl Receiver {
    /// Returns the encoded frames that a datagram completes.
    fn receive(&mut self, from: u32, counter: u64, frames: Frames<'_>) -> Vec<Vec<u8>> {
        let mut joined = Joined::default();
        let mut datagram = Datagram {
            sender: PeerAddr { node: NodeId(from), addr: ([192, 0, 2, 1], 7_000).into() },
            incarnation: 1,
            is_newest: true,
            session: SessionId([0; 4]),
            counter,
            frames: frames.iter().cloned().collect(),
        };
        self.joiner.join(self.now, &mut datagram, &mut joined, &mut self.counters);
        self.joiner.audit().expect("the bounds hold");

        let is_whole = |frame: &&Frame<'_>| !matches!(frame, Frame::Extension { kind: PART, .. });
        datagram.frames.iter().filter(is_whole).map(codec::encode).collect()
    }

    /// Passes one or two parts with arbitrary fields, from one of three other peers.
    fn receive_forged(&mut self, input: &mut Input<'_>) {
        let bodies = Vec::from_iter((0..=input.below(2)).map(|_| forged_body(input)));
        let frames = bodies.iter().map(|body| Frame::Extension { kind: PART, body }).collect();
        let from = HONEST + 1 + u32::from(input.below(3));
        self.receive(from, input.skewed_u64(), frames);
    }
}

fn forged_body(input: &mut Input<'_>) -> Vec<u8> {
    let mut body = vec![input.skewed_u64() as u8];
    let length = if input.flag() { input.skewed_u64() } else { u16::MAX.into() };
    codec::put_u64(length, &mut body);
    codec::put_u64(input.skewed_u64(), &mut body);

    let count = input.below(20).into();
    body.extend_from_slice(input.bytes(count));
    body
}
