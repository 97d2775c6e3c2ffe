use std::thread;

use gossip_protocol::testing::start;
use gossip_protocol::{Config, Cursor, Item, Key, Node, NodeId, Now, Position, Wall, codec};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::framed_batch::ItemView;
use crate::payload_pool::SharedPayload;

const TEST_TIMEOUT: Duration = Duration::from_secs(60);
const LOG: Log = Log { now: || Monotonic(0), warn: |_| {} };

/// A spool that keeps only its tail in memory.
fn on_disk() -> (Writer, Spool) {
    let options = Options { dir: Some(std::env::temp_dir()), ..Options::default() };
    new(Files::new(options, Share::Half), 0, LOG)
}

/// Returns `count` messages of one sender.
fn items(sender: u32, count: usize) -> Vec<Item> {
    let now = Now { monotonic: Monotonic(0), wall: Wall(0) };
    let mut node = Node::new(&Config::new(NodeId(sender), start(1), Key([1; 32]), 1), now);
    node.send_retained(now, &"t".parse().unwrap(), b"apple", 1).unwrap();
    let first = node.retained("", None).next().unwrap();

    let numbered = |sequence| {
        let mut message = first.clone();
        message.id.sequence = sequence;
        message.stamp.id = message.id;
        Item::Message(message)
    };
    (1..=count as u64).map(numbered).collect()
}

fn batch(items: &[Item], connectivity: Option<Connectivity>) -> Batch {
    let mut batch = Batch::default();
    batch.items = items.to_vec();
    batch.connectivity = connectivity;
    batch
}

/// Returns `batch` as it comes from the control port, in a buffer with `unused_bytes` to spare.
fn framed(batch: &Batch, unused_bytes: usize, spares: &Sender<Vec<u8>>) -> FramedBatch {
    let mut buffer = codec::encode(batch);
    let length = buffer.len();
    buffer.resize(length + unused_bytes, 0);
    FramedBatch::decode(&mut buffer, 0..length, spares).unwrap()
}

fn apply(cursor: &mut Cursor, batch: &Batch) {
    batch.items.iter().for_each(|item| cursor.advance(item));
    cursor.extend(batch.skipped.iter().copied());
}

/// Each batch yields or skips the next messages of three senders. However the spool merges and
/// stores them, the consumer must get the same items and end at the same cursor.
#[test]
fn keeps_items_and_positions() {
    for seed in 0..10 {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        let mut senders = [1, 2, 3].map(|sender| items(sender, 4_000).into_iter());
        let (mut writer, spool) = on_disk();
        let (mut pushed, mut expected) = (Vec::new(), Cursor::default());
        let mut taken = Vec::new();

        for _ in 0..25 {
            let mut batch = Batch::default();
            for sender in &mut senders {
                batch.items.extend(sender.take(rng.random_range(0..2) * rng.random_range(0..150)));
                batch
                    .skipped
                    .extend(sender.take(rng.random_range(0..2)).map(|it| Position::after(&it)));
            }
            pushed.extend(batch.items.clone());
            apply(&mut expected, &batch);
            writer.push(batch).unwrap();
            taken.extend(rng.random_bool(0.1).then(|| spool.take()).flatten());
        }
        taken.extend(std::iter::from_fn(|| spool.take()));

        let mut cursor = Cursor::default();
        taken.iter().for_each(|batch| apply(&mut cursor, batch));
        assert_eq!(cursor, expected, "seed {seed}");
        assert!(taken.len() < 25 && taken.iter().all(|batch| batch.items.len() <= 512));
        assert!(taken.into_iter().flat_map(|batch| batch.items).eq(pushed), "seed {seed}");
    }
}

#[test]
fn cut_off_overtakes_and_caught_up_waits() {
    use Connectivity::{CaughtUp, CutOff};
    let (mut writer, spool) = on_disk();
    let items = items(1, 1_600);
    for (part, state) in items.chunks(400).zip([CaughtUp, CutOff, CaughtUp]) {
        writer.push(batch(part, Some(state))).unwrap();
    }
    writer.push(batch(&items[1_200..], None)).unwrap();

    let taken = std::iter::from_fn(|| spool.take()).map(|it| (it.items.len(), it.connectivity));
    let expected =
        [(0, Some(CutOff)), (400, None), (400, None), (400, Some(CaughtUp)), (400, None)];
    assert_eq!(Vec::from_iter(taken), expected);
}

#[test]
fn shared_payloads_are_read_from_the_file() {
    let (mut writer, spool) = on_disk();
    let items = items(1, 4);
    let stamp = |index: usize| match &items[index] {
        Item::Message(message) => message.stamp,
        Item::Gap(_) => unreachable!(),
    };
    let payloads = [
        SharedPayload::new(&[0xff; 300_000]),
        SharedPayload::revoked(),
        SharedPayload::new(b"pear"),
    ];
    let shared = (0..3).map(stamp).zip(payloads.map(Arc::new)).collect();
    writer.push_shared(batch(&items[..3], None), shared).unwrap();
    writer.push(batch(&items[3..], None)).unwrap();

    let (_, shared) = spool.take_shared(None).unwrap();
    let [binary, revoked, text] = [0, 1, 2].map(|index| &shared[&stamp(index)]);
    assert!(binary.in_memory().is_none() && !binary.is_text().unwrap());
    assert_eq!(binary.read(0..binary.bytes()).unwrap(), [0xff; 300_000]);
    assert!(revoked.is_text().is_err());
    assert_eq!((text.is_text().unwrap(), text.read(1..4).unwrap()), (true, b"ear".to_vec()));
}

/// The writer finds no directory. It must lose nothing, and end when the consumer goes.
#[test]
fn writer_without_room_waits_for_the_consumer() {
    let options = Options { dir: Some("/dev/null/missing".into()), ..Options::default() };
    let (mut writer, spool) = new(Files::new(options, Share::Half), 0, LOG);
    let items = items(1, 4_000);

    thread::scope(|scope| {
        let push_all = || items.chunks(400).try_for_each(|part| writer.push(batch(part, None)));
        let pushing = scope.spawn(push_all);
        let mut taken = Vec::new();
        while taken.len() < 2_000 {
            match spool.take() {
                Some(batch) => taken.extend(batch.items),
                None => spool.ready().recv_timeout(TEST_TIMEOUT).unwrap(),
            }
        }
        drop(spool);

        assert_eq!(taken, items[..2_000]);
        assert_eq!(pushing.join().unwrap(), Err(Closed));
    });
}

/// Each message has its own payload, and gaps come first, last and in between.
#[test]
fn framed_batches_keep_their_payloads_in_memory_and_in_files() {
    let mut items = items(1, 1_200);
    for (index, item) in items.iter_mut().enumerate() {
        match item {
            Item::Message(message) if ![0, 7, 299].contains(&(index % 300)) => {
                message.payload = index.to_string().into_bytes();
            }
            _ => *item = Batch::lost().items.remove(0),
        }
    }
    let payloads = Vec::from_iter(items.iter().map(|item| ItemView::from(item).payload));

    // Batches of 100 items absorb each other, and those of 300 do not.
    for (memory_bytes_max, count) in [(0, 100), (0, 300), (usize::MAX, 100), (usize::MAX, 300)] {
        let options = Options { dir: Some(std::env::temp_dir()), ..Options::default() };
        let (mut writer, spool) = new(Files::new(options, Share::Half), memory_bytes_max, LOG);
        for part in items.chunks(count) {
            writer.push(framed(&batch(part, None), 9, &bounded(0).0)).unwrap();
        }

        let taken = Vec::from_iter(std::iter::from_fn(|| spool.take_framed()));
        assert!(
            taken.iter().flat_map(FramedBatch::items).map(|it| it.payload).eq(payloads.clone())
        );
        assert!(taken.into_iter().flat_map(|it| it.into_batch().items).eq(items.clone()));
    }
}

#[test]
fn only_a_well_used_buffer_waits_with_its_batch() {
    let (sender, spares) = bounded(2);
    let (mut writer, spool) = on_disk();
    let batch = batch(&items(1, 300), None);

    writer.push(framed(&batch, 0, &sender)).unwrap();
    let taken = spool.take_framed();
    assert_eq!(spares.len(), 0);
    drop(taken);
    assert_eq!(spares.len(), 1);

    writer.push(framed(&batch, 1 << 20, &sender)).unwrap();
    assert_eq!(spares.len(), 2);
    assert_eq!(spool.take(), Some(batch));
}
