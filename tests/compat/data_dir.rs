//! A data directory in each released format still opens, with all its contents.

use std::fs::{self, File};
use std::path::Path;
use std::time::Duration;

use flate2::read::GzDecoder;
use gossip_node::{Builder, Handle, Item, Key, Limits, NodeId, StartAt};
use gossip_protocol::Wall;
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};

use crate::harness::{Lab, TEST_TIMEOUT, wait_for};

/// A database in format 1. `stored/README.md` describes its contents.
const FORMAT_1: &[u8] = include_bytes!("stored/data-dir-1.redb.gz");
const WITH_SPARED: &[u8] = include_bytes!("stored/data-dir-75a20af1.redb.gz");
const WITH_PASSED_OVER: &[u8] = include_bytes!("stored/data-dir-9dce3985.redb.gz");
const WITH_GIVEN_UP: &[u8] = include_bytes!("stored/data-dir-ef19f55b.redb.gz");
const WITH_MIXED_SIZES: &[u8] = include_bytes!("stored/data-dir-a8b69d2e.redb.gz");
const AFTER_A_CRASH: &[u8] = include_bytes!("stored/data-dir-3e25d850.redb.gz");

fn unpack(compressed: &[u8], to: &Path) {
    std::io::copy(&mut GzDecoder::new(compressed), &mut File::create(to).unwrap()).unwrap();
}

/// Starts node 7 on a copy of a database.
fn open(lab: &Lab, compressed: &[u8]) -> Handle {
    let path = lab.directory().join("data");
    fs::create_dir(&path).unwrap();
    File::create(path.join("gossip-format-1")).unwrap();
    unpack(compressed, &path.join("gossip.redb"));
    start(lab)
}

/// Unpacks a whole directory of format 2 from `stored` as the lab's directory `data`.
pub(crate) fn unpack_directory(lab: &Lab, name: &str) {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/stored").join(name);
    let data = lab.directory().join("data");
    fs::create_dir_all(data.join("log")).unwrap();
    File::create(data.join("gossip-format-2")).unwrap();

    let log = fs::read_dir(stored.join("log")).unwrap().map(|entry| entry.unwrap().path());
    for file in log.chain([stored.join("gossip.redb.gz")]) {
        let name = file.strip_prefix(&stored).unwrap().with_extension("");
        unpack(&fs::read(&file).unwrap(), &data.join(name));
    }
}

/// Configures node 7 on the directory `data`.
fn builder(lab: &Lab) -> Builder {
    // With a number and no seed, the node contacts none of the stored peers.
    let builder = Builder::new(Key([1; 32])).listen(([127, 0, 0, 1], 0).into());
    builder.number(NodeId(7)).data_dir(lab.directory().join("data"))
}

fn start(lab: &Lab) -> Handle {
    // Without a neighbour, a missing message holds back later ones for 60 gap timeouts.
    builder(lab).gap_timeout(Duration::from_millis(10)).spawn().unwrap()
}

fn with_waiting_room(lab: &Lab) -> Builder {
    unpack_directory(lab, "data-dir-fb6ab70c");
    // The stored member 8 never returns to take messages over.
    builder(lab).handover_timeout(Duration::ZERO)
}

fn text(item: Item) -> String {
    match item {
        Item::Message(message) => String::from_utf8(message.payload).unwrap(),
        Item::Gap(gap) => format!("gap of {}", gap.count()),
    }
}

/// The texts and gaps that a reader of memory gets at once.
fn history(node: &Handle) -> Vec<String> {
    let mut reader = node.reader(None, StartAt::Memory).unwrap();
    let items = reader.read(Duration::from_secs(60)).unwrap().items;
    items.into_iter().map(text).collect()
}

/// The texts and gaps of the whole history, of which there must be `count`.
fn replay(node: &Handle, count: usize) -> Vec<String> {
    let items = node.subscribe_from(None, StartAt::Time(Wall(0))).unwrap();
    (0..count).map(|_| text(items.recv_timeout(TEST_TIMEOUT).unwrap())).collect()
}

#[test]
fn format_2_opens_intact() {
    let lab = Lab::new();
    unpack_directory(&lab, "data-dir-2");

    let node = start(&lab);
    let mut expected = vec!["red".to_owned()];
    expected.extend((1..=100).map(|number| number.to_string()));
    expected.extend(["apple".into(), "pear".into()]);
    assert_eq!(replay(&node, expected.len()), expected);
    assert_eq!(node.retained("colour").unwrap()[0].payload, b"red");
}

#[test]
#[ignore = "slow"]
fn messages_of_a_waiting_room_open_intact() {
    let lab = Lab::new();
    // A node takes a timer that is late by half of this for a suspension, and then waits anew.
    let node = with_waiting_room(&lab).gap_timeout(Duration::from_millis(100));
    let node = node.partition_wait(Duration::ZERO).discovery_time(Duration::from_millis(10));
    let node = node.spawn().unwrap();

    let own = ["apple", "pear", "plum"];
    let mut fetched = vec!["red".to_owned(), "gap of 8".to_owned()];
    fetched.extend((9..=40).map(|number| number.to_string()));

    // Only each sender's order is promised.
    let items = replay(&node, own.len() + fetched.len()).into_iter();
    let (of_7, of_8): (Vec<_>, Vec<_>) = items.partition(|text| own.contains(&text.as_str()));
    assert_eq!(of_7, own);
    assert_eq!(of_8, fetched);
    assert_eq!(node.retained("colour").unwrap()[0].payload, b"red");
}

#[test]
fn waiting_room_is_as_full_as_it_was() {
    let lab = Lab::new();
    let node = with_waiting_room(&lab).limits(Limits { messages_max: 32, ..Limits::default() });
    let node = node.gap_timeout(Duration::from_mins(1)).spawn().unwrap();
    let overflows = || node.statistics().unwrap().get("limit_waiting_room_gaps").unwrap();
    assert_eq!(history(&node), ["red", "apple", "pear", "plum"], "the others still wait");

    // Four messages may wait in the room, which has three. Each send moves another one there.
    node.send("", "quince").unwrap();
    assert_eq!(overflows(), 0);
    node.send("", "sloe").unwrap();
    assert_eq!(overflows(), 1);
}

#[test]
fn migrated_messages_survive_the_next_start() {
    let lab = Lab::new();
    let node = open(&lab, WITH_MIXED_SIZES);
    let before = history(&node);
    node.shutdown().unwrap();

    let node = start(&lab);
    assert_eq!(history(&node), before);
    assert_eq!(replay(&node, before.len()), before);
}

#[test]
fn directory_of_a_crashed_node_opens_intact() {
    let lab = Lab::new();
    let node = open(&lab, AFTER_A_CRASH);

    let expected = ["red", "apple", &"x".repeat(3_000), &"y".repeat(20_000), "pear", "plum"];
    assert_eq!(history(&node), expected);
    assert_eq!(node.retained("colour").unwrap()[0].payload, b"red");
}

#[test]
fn confirmed_lines_of_mixed_sizes_open_intact() {
    let lab = Lab::new();
    let node = open(&lab, WITH_MIXED_SIZES);

    assert_eq!(history(&node), ["red", "apple", &"x".repeat(2_000), &"y".repeat(100_000), "pear"]);
    assert_eq!(node.retained("colour").unwrap()[0].payload, b"red");
}

#[test]
fn value_and_messages_around_a_gap_open_intact() {
    let lab = Lab::new();
    let node = open(&lab, WITH_GIVEN_UP);

    let mut expected = vec!["red".to_owned(), "gap of 9".to_owned()];
    expected.extend((10..=40).map(|number| number.to_string()));
    expected.push("apple".into());
    assert_eq!(history(&node), expected);
    assert_eq!(node.retained("colour").unwrap()[0].payload, b"red");
}

#[test]
fn passed_over_messages_open_intact() {
    let lab = Lab::new();
    let copy = lab.directory().join("copy.redb");
    unpack(WITH_PASSED_OVER, &copy);
    let database = Database::open(copy).unwrap();
    let table = TableDefinition::<u64, &[u8]>::new("passed-over");
    let table = database.begin_read().unwrap().open_table(table).unwrap();
    let mut rows = table.iter().unwrap().map(|row| row.unwrap().1.value().to_vec());
    // A row ends with the flags (1 passed over, 2 read), the payload and a checksum.
    for end in ["\x03apple", "\x01pear", "\x0112"] {
        let row = rows.next().unwrap();
        assert!(row[..row.len() - 16].ends_with(end.as_bytes()), "{}", row.escape_ascii());
    }

    let node = open(&lab, WITH_PASSED_OVER);
    let status = node.status().unwrap();
    assert_eq!((status.messages, status.unread), (32, 31));
    wait_for("the messages behind the gap", || history(&node).len() > 3);
    let mut expected = vec!["gap of 11".to_owned()];
    expected.extend((12..=40).map(|number| number.to_string()));
    expected.extend(["apple".into(), "pear".into(), "plum".into()]);
    assert_eq!(history(&node), expected);
}

#[test]
fn spared_messages_open_intact() {
    let lab = Lab::new();
    let node = open(&lab, WITH_SPARED);
    assert_eq!(node.status().unwrap().messages, 32, "the spared ones are beyond the retention");
    let mut expected = vec!["gap of 8".to_owned()];
    expected.extend((9..=40).map(|number| number.to_string()));
    expected.extend(["apple".into(), "pear".into()]);
    assert_eq!(history(&node), expected);
}

#[test]
fn format_1_opens_intact() {
    let lab = Lab::new();
    let node = open(&lab, FORMAT_1);
    let status = node.status().unwrap();
    // Of the 43 messages, the limit of 32 evicted the first 11. The last 3 are unread.
    assert_eq!((status.messages, status.unread, status.known_messages), (32, 3, 43));

    let mut reader = node.reader(None, StartAt::Memory).unwrap();
    let items = reader.read(Duration::from_secs(60)).unwrap().items;
    let [
        Item::Gap(gap),
        ..,
        Item::Message(with_topic),
        Item::Message(large),
        Item::Message(relayed),
    ] = &items[..]
    else {
        panic!("{items:?}")
    };
    assert_eq!((gap.first.to_string(), gap.count(), items.len()), ("7.1@5".into(), 11, 33));
    assert_eq!((with_topic.topic.as_str(), &with_topic.payload[..]), ("fruit", "äpple".as_bytes()));
    assert_eq!(large.payload, [0xff; 100_000]);
    assert_eq!((relayed.id.to_string(), &relayed.payload[..]), ("8.1@6".into(), &b"relayed"[..]));
    assert!(with_topic.stamp < large.stamp && large.stamp < relayed.stamp);
    // The stored incarnation is 5, and a new start must use a higher one.
    assert!(node.send("", "next").unwrap().origin.incarnation > 5);
}
