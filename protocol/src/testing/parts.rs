//! Packs frames for another host, and joins their parts after the path has done its worst.

use std::collections::BTreeSet;
use std::time::Duration;

use proptest::prelude::*;
use rand::SeedableRng;
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::SliceRandom;

use crate::config::{Config, Key};
use crate::datagram::extension::PADDING;
use crate::datagram::frame::{Frame, Rumor};
use crate::datagram::header::Header;
use crate::datagram::outbox::{Outputs, REMOTE_BYTES_MAX};
use crate::datagram::parts::PART;
use crate::datagram::parts::joiner::{Joined, Joiner};
use crate::datagram::train::Piece;
use crate::datagram::transfer::{CHUNK, Chunk, TransferFrame};
use crate::effects::Effects;
use crate::ids::{MessageId, NodeId, PeerAddr};
use crate::testing::fuzzing;
use crate::time::{Monotonic, Now, Wall};

const NOW: Now = Now { monotonic: Monotonic(1_000_000_000), wall: Wall(1) };
const SENDER: u32 = 1;
const RECEIVER: u32 = 2;

fn host(node: u32) -> PeerAddr {
    PeerAddr { node: NodeId(node), addr: ([192, 0, 2, node as u8], 7_000).into() }
}

fn effects(node: u32, peer: u32) -> Effects {
    let mut config = Config::new(NodeId(node), crate::testing::start(1), Key([1; 32]), 1);
    config.neighbours = vec![host(peer)];
    config.launch = Some([9; 16]);
    Effects::new(&config, NOW)
}

fn payload(sequence: u64, bytes: usize) -> Vec<u8> {
    (0..bytes as u64).map(|index| (index * 31 + sequence) as u8).collect()
}

/// Queues a run of messages, numbered from `first`.
fn put_run(fx: &mut Effects, first: u64, lengths: &[usize], annotation: &[u8]) {
    let payloads = Vec::from_iter((first..).zip(lengths).map(|(at, bytes)| payload(at, *bytes)));
    let run = (first..).zip(&payloads).map(|(sequence, payload)| Rumor {
        id: MessageId::new(SENDER, 1, sequence),
        sent_at: NOW.wall,
        relays: 1,
        repaired: false,
        hops: 0,
        path: &[],
        payload,
        annotation,
    });
    let frames = fx.encode_onward(run, |_| ());
    fx.outbox.put(NodeId(RECEIVER), frames.of_copies(lengths.len(), true));
}

fn put_chunk(fx: &mut Effects, sequence: u64, bytes: usize) {
    let id = MessageId::new(SENDER, 1, sequence);
    let bytes = &payload(sequence, bytes);
    let chunk = Chunk { packet: sequence, ack_now: false, id, index: 0, bytes };
    let frame = fx.outbox.encode_transfer(&TransferFrame::Chunk(chunk));
    fx.outbox.put(NodeId(RECEIVER), frame);
}

fn flush(fx: &mut Effects) -> Vec<Vec<u8>> {
    let mut out = Outputs::default();
    fx.flush(|node| Some(host(node.0).addr), &mut out);
    out.datagrams().map(|(_, bytes)| bytes.to_vec()).collect()
}

struct Receiver {
    fx: Effects,
    joiner: Joiner,
}

impl Receiver {
    fn new() -> Self {
        Self { fx: effects(RECEIVER, SENDER), joiner: Joiner::default() }
    }

    /// Returns the sequence numbers of the copies and chunks that a datagram yields, and checks them.
    fn receive(&mut self, bytes: &[u8]) -> Vec<u64> {
        let Effects { sessions, config, now, counters, plaintext, .. } = &mut self.fx;
        let mut joined = Joined::default();
        let opened = sessions.open(config, *now, host(SENDER).addr, bytes, plaintext, counters);
        let Ok(Some(mut datagram)) = opened else { return Vec::new() };
        self.joiner.join(*now, &mut datagram, &mut joined, counters);
        self.joiner.audit().unwrap();

        let sequence_of = |frame: &Frame<'_>| {
            let (id, bytes) = match *frame {
                Frame::Extension { kind: PART | PADDING, .. } | Frame::Timestamp(_) => return None,
                Frame::Extension { kind: CHUNK, body } => {
                    match TransferFrame::decode(NodeId(SENDER), CHUNK, body).unwrap() {
                        TransferFrame::Chunk(chunk) => (chunk.id, chunk.bytes),
                        other => panic!("{other:?}"),
                    }
                }
                _ => frame.copy(NodeId(SENDER)).map(|copy| (copy.id, copy.payload)).unwrap(),
            };
            assert_eq!(bytes, payload(id.sequence, bytes.len()));
            Some(id.sequence)
        };
        datagram.frames.iter().filter_map(sequence_of).collect()
    }

    fn receive_all(&mut self, datagrams: &[Vec<u8>]) -> Vec<u64> {
        datagrams.iter().flat_map(|bytes| self.receive(bytes)).collect()
    }
}

/// Sizes on both sides of a datagram's.
fn mixed_lengths() -> Vec<usize> {
    (0..60).map(|index| 650 + index * 337 % 1_700).collect()
}

#[test]
fn mixed_sizes_give_equal_datagrams() {
    let mut sender = effects(SENDER, RECEIVER);
    put_run(&mut sender, 1, &mixed_lengths(), &[]);
    (61..=80).for_each(|sequence| put_chunk(&mut sender, sequence, 1_024 >> (sequence % 3)));

    let datagrams = flush(&mut sender);
    let full = &datagrams[2..datagrams.len() - 1];
    assert!(full.iter().all(|datagram| datagram.len() == full[0].len()));
    assert_eq!(Receiver::new().receive_all(&datagrams), Vec::from_iter(1..=80));
}

#[test]
fn frames_that_fit_are_cut_only_in_a_clean_burst() {
    let frames_cut = |lengths: &[usize], prepare: fn(&mut Effects)| {
        let mut sender = effects(SENDER, RECEIVER);
        prepare(&mut sender);
        put_run(&mut sender, 1, lengths, &[]);
        let received = Receiver::new().receive_all(&flush(&mut sender));
        assert_eq!(received.len(), lengths.len());
        sender.counters.frames_cut
    };
    let lose = |fx: &mut Effects| fx.sessions.on_loss(fx.now, NodeId(RECEIVER));

    assert!(frames_cut(&[700; 60], |_| ()) > 0);
    assert_eq!(frames_cut(&[700; 5], |_| ()), 0);
    assert_eq!(frames_cut(&[700; 60], lose), 0);
    assert_eq!(frames_cut(&[1_000; 60], |_| ()), 0, "these datagrams are equal anyway");
    assert_eq!(frames_cut(&[2_000], lose), 1, "the alternative is IP fragments");
}

#[test]
fn unfinished_frames_are_bounded_per_peer_and_in_time() {
    let mut sender = effects(SENDER, RECEIVER);
    let mut receiver = Receiver::new();
    let mut last_parts = Vec::new();
    for sequence in 1..=300 {
        put_run(&mut sender, sequence, &[2_000], &[]);
        let [first, last] = flush(&mut sender).try_into().unwrap();
        assert!(receiver.receive(&first).is_empty());
        last_parts.push(last);
    }

    let Receiver { fx, .. } = &receiver;
    assert_eq!(fx.counters.unfinished_frames_dropped, 300 - 256);
    assert_eq!(receiver.receive_all(&last_parts[44..144]), Vec::from_iter(45..=144));

    let Receiver { fx, joiner } = &mut receiver;
    assert!(!joiner.expire(fx.now + Duration::from_secs(3), &mut fx.counters));
    assert!(joiner.expire(fx.now + Duration::from_secs(4), &mut fx.counters));
    assert_eq!(fx.counters.unfinished_frames_dropped, 200);
}

#[test]
fn unfinished_frames_are_bounded_in_bytes() {
    let mut sender = effects(SENDER, RECEIVER);
    let mut receiver = Receiver::new();
    for sequence in 1..=200 {
        put_run(&mut sender, sequence, &[60_000], &[]);
        receiver.receive(&flush(&mut sender)[0]);
    }
    assert_eq!(receiver.fx.counters.unfinished_frames_dropped, 200 - (8 << 20) / 60_020);
}

/// Generates runs: the lengths of their payloads, whether they have a topic, and a chunk after each.
fn runs() -> impl Strategy<Value = Vec<(Vec<usize>, bool, usize)>> {
    let length = prop_oneof![5 => 1..300usize, 10 => 900..2_500usize, 1 => 2_500..=60_000usize];
    let run = (prop::collection::vec(length, 1..8), any::<bool>(), 1..=1_024usize);
    prop::collection::vec(run, 1..5)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// A frame arrives once and intact if all its datagrams do, and otherwise not at all.
    #[test]
    fn frames_survive_reordering_duplication_and_loss(
        runs in runs(),
        datagram_bytes in prop::sample::select(vec![100, 1_200, 32_768]),
        lost in any::<prop::sample::Index>(),
        seed in any::<u64>(),
    ) {
        let mut sender = effects(SENDER, RECEIVER);
        sender.config.limits_mut().packed_datagram_bytes_max = datagram_bytes;
        let mut next = 1;
        for (lengths, has_topic, chunk_bytes) in &runs {
            put_run(&mut sender, next, lengths, if *has_topic { &[0, 1, b't'] } else { &[] });
            next += lengths.len() as u64 + 1;
            put_chunk(&mut sender, next - 1, *chunk_bytes);
            sender.send_timestamp(NodeId(RECEIVER));
        }
        let datagrams = flush(&mut sender);
        prop_assert!(datagrams.iter().all(|datagram| datagram.len() <= REMOTE_BYTES_MAX));

        // In order, each frame ends in one datagram, and begins in the one that shows its id.
        let mut in_order = Receiver::new();
        let ends = Vec::from_iter(datagrams.iter().map(|datagram| in_order.receive(datagram)));
        prop_assert_eq!(ends.concat(), Vec::from_iter(1..next));
        let lost = lost.index(datagrams.len());
        let mut begun = BTreeSet::new();
        for datagram in &datagrams[..=lost] {
            crate::inspect::messages(datagram, |id, _| assert!(begun.insert(id.sequence)));
        }
        let mut expected = ends[..lost].concat();
        expected.extend((1..next).filter(|sequence| !begun.contains(sequence)));

        let mut arriving = datagrams;
        arriving.remove(lost);
        arriving.extend_from_within(..arriving.len() / 2);
        arriving.shuffle(&mut Xoshiro256PlusPlus::seed_from_u64(seed));
        let mut received = Receiver::new().receive_all(&arriving);
        received.sort_unstable();
        prop_assert_eq!(received, expected);
    }

    #[test]
    fn hostile_parts_harm_no_other_peer(data in prop::collection::vec(any::<u8>(), 0..2_000)) {
        fuzzing::parts(&data);
    }
}

/// Whoever has seen one piece can forge the others. They must not complete an authentic frame.
#[test]
fn pieces_never_join_parts() {
    let mut sender = effects(SENDER, RECEIVER);
    put_run(&mut sender, 1, &[2_000], &[]);
    let [first, second] = &flush(&mut sender)[..] else { panic!("expected two parts") };

    let (Header::Session { sender, session, counter }, frames) =
        crate::inspect::parse(first).unwrap()
    else {
        panic!("expected a session");
    };
    let [Frame::Extension { kind: PART, body }] = frames[..] else { panic!("expected a part") };
    let fields = [&[0x67, 0xc5, 2, 7, sender.0 as u8][..], &session.0, &[counter as u8]].concat();
    let forged = [&fields[..], &[0; 8], body].concat();

    let mut receiver = Receiver::new();
    let Receiver { fx, joiner } = &mut receiver;
    assert_eq!(joiner.on_piece(fx.now, &Piece::read(&forged).unwrap(), &mut fx.counters), None);
    assert_eq!(receiver.receive(second), [0; 0]);
    assert_eq!(receiver.receive(first), [1]);
}
