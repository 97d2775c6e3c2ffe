//! Tests of one member table: its limits, invalid input, and what readers see.
//! `tests/sim/members.rs` tests whole clusters.

use proptest::prelude::*;

use super::*;
use crate::config::{Config, Key};
use crate::datagram::members::{Ack, Fingerprint, PART_BYTES, Part};
use crate::ids::{PeerAddr, Start};
use crate::members::{Error, EventKind, Follower, State, TAG_BYTES_MAX, TAGS_MAX, validate_tags};
use crate::time::{Now, Wall};

const ME: NodeId = NodeId(1);

/// The table of node [`ME`], and one reader of it.
struct Fixture {
    fx: Effects,
    table: MemberTable,
    follower: Follower,
}

impl Fixture {
    fn new() -> Self {
        let config = Config::new(ME, Start { incarnation: 1, nonce: [0; 16] }, Key([1; 32]), 1);
        let fx = Effects::new(&config, Now { monotonic: Monotonic(0), wall: Wall(0) });
        Self { table: MemberTable::new(&fx, None), fx, follower: Follower::default() }
    }

    /// Delivers a record as if node 2 had sent it.
    fn feed(&mut self, record: Record) {
        self.table.on_record(&mut self.fx, NodeId(2), record);
    }

    fn advance(&mut self, time: Duration) {
        self.fx.set_time(Now { monotonic: self.fx.now + time, wall: Wall(0) });
        let has_membership_ticked = false;
        self.table.tick(&mut self.fx, has_membership_ticked);
        self.table.flush(&mut self.fx, Linkage::Alone);
    }

    /// Reads all pending events, each as the member's number and the kind.
    fn events(&mut self) -> Vec<(u32, EventKind)> {
        let (mut events, now) = (Vec::new(), Duration::from_nanos(self.fx.now.0));
        while let Some(page) = self.table.changes(self.follower.cursor()) {
            events.extend(self.follower.apply_at(now, page));
        }
        events.extend(self.follower.apply_at(now, Changes::none(self.follower.cursor())));
        events.into_iter().map(|event| (event.member.node.0, event.kind)).collect()
    }
}

/// A record of incarnation 1 with a single tag, whose value is `tag`.
fn record(node: u32, version: u64, status: Status, tag: &str) -> Record {
    let details = Details { tags: [("key".into(), tag.into())].into(), ..Details::default() };
    Record { version, status, ..Record::new(NodeId(node), 1, &details) }
}

#[test]
fn tag_limits() {
    let validate_one = |key: &str, value: &str| validate_tags(&[(key.into(), value.into())].into());
    assert_eq!(validate_one("k", &"v".repeat(TAG_BYTES_MAX - 1)), Ok(()));
    assert_eq!(validate_one("k", &"v".repeat(TAG_BYTES_MAX)), Err(Error::TagsTooLarge));
    for (key, value) in [("", "v"), ("a=b", "v"), ("k", "\n"), ("\x1b", "")] {
        assert_eq!(validate_one(key, value), Err(Error::InvalidTag));
    }
    let make_tags =
        |count| (0..count).map(|it| (format!("{it:016}"), String::new())).collect::<Tags>();
    assert_eq!(validate_tags(&make_tags(TAGS_MAX + 1)), Err(Error::TagsTooLarge));

    // A record with the longest name and the most tags is still within the size limit.
    let name = Some("n".repeat(ClusterOptions::NAME_BYTES_MAX));
    let largest = Details { name, version: "0.1.2".into(), tags: make_tags(TAGS_MAX) };
    assert!(Record::new(ME, u64::MAX, &largest).is_valid());
}

#[test]
fn stalled_reader_gets_the_net_change() {
    use EventKind::{Joined, Left, Updated};
    let mut fixture = Fixture::new();
    (2..=3).for_each(|node| fixture.feed(record(node, 1, Status::Alive, "")));
    assert_eq!(fixture.events(), [(1, Joined), (2, Joined), (3, Joined)]);
    // While the reader is stalled, node 2 changes many times, node 3 leaves, and node 4 joins and
    // leaves. The reader sees one update of node 2, and nothing of node 4.
    for version in 2..1_000 {
        fixture.feed(record(2, version, Status::Alive, &version.to_string()));
    }
    fixture.feed(record(4, 1, Status::Alive, ""));
    (3..=4).for_each(|node| fixture.feed(record(node, 2, Status::Left(0), "")));
    assert_eq!(fixture.events(), [(3, Left), (2, Updated)]);
}

#[test]
fn full_table_is_incomplete_and_read_in_pages() {
    let mut fixture = Fixture::new();
    (2..=MEMBERS_MAX as u32 + 5).for_each(|node| fixture.feed(record(node, 1, Status::Alive, "")));
    fixture.advance(Duration::ZERO);
    assert_eq!(fixture.fx.counters.members_dropped, 5);
    assert!(!fixture.table.snapshot().is_complete);
    assert!(fixture.table.changes(Cursor::default()).unwrap().has_more);
    assert_eq!(fixture.events().len(), MEMBERS_MAX);
}

#[test]
fn earlier_run_under_another_number_is_forgotten() {
    let addr = |port| Some(SocketAddr::from(([192, 0, 2, 1], port)));
    let record_at = |node, port| Record { addr: addr(port), ..record(node, 1, Status::Alive, "") };
    let mut fixture = Fixture::new();
    fixture.table.set_initial_addr(addr(1).unwrap());
    // Node 7 has this node's address, and node 8 has that of node 2, which sends the records. Both
    // are taken for earlier runs of those processes, so both are forgotten. Node 9 has an address
    // of its own, and stays.
    [record_at(7, 1), record_at(8, 2), record_at(9, 3), record_at(2, 2)]
        .into_iter()
        .for_each(|it| fixture.feed(it));
    let members = fixture.table.snapshot().members;
    assert_eq!(Vec::from_iter(members.iter().map(|it| it.node.0)), [1, 2, 9]);
}

/// A live member with this name, on this host.
fn named(node: u32, name: &str, host: u8) -> Record {
    let details = Details { name: Some(name.into()), ..Details::default() };
    Record { addr: Some(([192, 0, 2, host], 1).into()), ..Record::new(NodeId(node), 1, &details) }
}

/// A settled table, whose reader has seen node 7 join as "db" on host 1.
fn with_db() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.advance(AWAY_MAX);
    fixture.feed(named(7, "db", 1));
    fixture.events();
    fixture
}

#[test]
fn kind_of_departure_survives_a_restart_under_another_number() {
    use EventKind::{Failed, Forgotten, Joined, Left};
    for (status, kind) in [(Status::Left(0), Left), (Status::Alive, Failed)] {
        let (mut witness, mut other) = (with_db(), with_db());
        witness.feed(Record { status, ..named(7, "db", 1) });
        witness.feed(named(2, "db", 1));
        assert_eq!(witness.events(), [(7, kind), (7, Forgotten), (2, Joined)]);
        other.feed(witness.table.records.get(NodeId(7)).unwrap().clone());
        assert_eq!(other.events(), [(7, kind), (7, Forgotten)]);
    }
}

#[test]
fn member_departs_before_another_takes_its_name_or_address() {
    for (name, host) in [("db", 1), ("db", 2), ("web", 1)] {
        let mut fixture = with_db();
        fixture.feed(named(8, name, host));
        assert_eq!(fixture.events(), []);
        fixture.table.on_neighbour_departed(&mut fixture.fx, NodeId(7), 1, false);
        fixture.advance(Duration::from_secs(5));
        assert_eq!(fixture.events(), [(7, EventKind::Failed), (8, EventKind::Joined)]);
    }
}

#[test]
fn member_of_an_earlier_table_departs_before_its_successor_joins() {
    use EventKind::{Failed, Forgotten, Joined};
    let mut fixture = with_db();
    fixture.table.discard(&fixture.fx);
    fixture.feed(named(8, "db", 1));
    for _ in 0..2 {
        assert_eq!(fixture.events(), []);
        fixture.advance(AWAY_MAX / 2);
    }
    assert_eq!(fixture.events(), [(7, Failed), (7, Forgotten), (8, Joined)]);
}

#[test]
fn live_members_can_share_a_name() {
    let mut fixture = with_db();
    fixture.feed(named(8, "db", 2));
    assert_eq!(fixture.events(), []);
    fixture.advance(Duration::from_secs(10));
    assert_eq!(fixture.events(), [(8, EventKind::Joined)]);
    fixture.feed(Record { status: Status::Left(0), ..named(7, "db", 1) });
    assert_eq!(fixture.events(), [(7, EventKind::Left), (8, EventKind::Updated)]);
    fixture.feed(Record { addr: Some(([192, 0, 2, 2], 9).into()), ..named(9, "db", 2) });
    assert_eq!(fixture.events(), [(9, EventKind::Joined)], "on one host, nobody waits");
}

/// A peer claims that this node has failed or is forgotten. The node must answer with a live record
/// that outranks the claim.
#[test]
fn owner_overrides_a_verdict() {
    let mut fixture = Fixture::new();
    for status in [Status::Failed(0), Status::Forgotten(0)] {
        let verdict = Record { status, ..fixture.table.own().clone() };
        fixture.feed(verdict.clone());
        assert!(fixture.table.own().is_alive() && fixture.table.own().rank() > verdict.rank());
    }
}

/// Generates numbers, with a bias towards small values and the maximum.
fn number() -> impl Strategy<Value = u64> {
    prop_oneof![0..4_u64, Just(u64::MAX), any::<u64>()]
}

/// Generates frames of every kind. Some batches have one corrupted byte.
fn frame() -> impl Strategy<Value = TableFrame> {
    let records = (0..5_u32, number(), 0..4_usize, number(), "[a\n]{0,2}").prop_map(
        |(node, version, status, at, tag)| {
            let all = [Status::Alive, Status::Failed(at), Status::Left(at), Status::Forgotten(at)];
            record(node, version, all[status], &tag)
        },
    );
    // The index and the new value of the corrupted byte, if any.
    let damage = prop::option::of((0..40_usize, any::<u8>()));
    let batch = (number(), records, damage, 0..3_u32);
    let part = batch.prop_map(|(table_time, record, damage, batch)| {
        let mut bytes = codec::encode(&(table_time, record));
        damage.and_then(|(at, byte)| bytes.get_mut(at).map(|it| *it = byte));
        bytes.truncate(PART_BYTES);
        TableFrame::Part(Part { batch, index: 0, count: 1, bytes })
    });
    let fingerprint = (any::<bool>(), 0..5_u32, number(), number()).prop_map(
        |(is_request, count, hash, table_time)| {
            TableFrame::Fingerprint(Fingerprint {
                is_request,
                is_current: hash % 2 == 0,
                count,
                hash,
                table_time,
                receiver_addr: None,
            })
        },
    );
    prop_oneof![
        4 => part,
        1 => fingerprint,
        1 => prop::collection::vec(any::<[u8; 4]>(), 1..4).prop_map(TableFrame::Digest),
        1 => (0..3_u32, any::<u8>()).prop_map(|(batch, parts)| TableFrame::Ack(Ack { batch, parts })),
        1 => Just(TableFrame::NoTable),
    ]
}

proptest! {
    #[test]
    fn no_frame_corrupts_the_table(steps in prop::collection::vec((frame(), 0..9_000_u64), 1..30)) {
        let mut fixture = Fixture::new();
        let from = PeerAddr { node: NodeId(2), addr: ([127, 0, 0, 1], 2).into() };
        for (frame, millis) in steps {
            fixture.table.on_frame(&mut fixture.fx, from, frame);
            fixture.advance(Duration::from_millis(millis));
            let members = fixture.table.snapshot().members;
            prop_assert!(members.iter().any(|it| it.node == ME && it.state == State::Alive));
            prop_assert!(members.iter().all(|it| it.node.0 > 0 && validate_tags(&it.tags).is_ok()));
            let records = &fixture.table.records;
            prop_assert_eq!(records.iter().fold(0, |hash, it| hash ^ it.hash()), records.hash());
        }
    }
}
