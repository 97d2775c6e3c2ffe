//! The history never returns a wrong message, never drops a synced one in silence, and keeps to its room.

mod volume;

use std::assert_matches;
use std::ops::Range;

use gossip_protocol::history::{LoadError, Segments, pack};
use gossip_protocol::testing::{block_messages, saved_message, saved_message_on};
use gossip_protocol::{Filter, MessageId};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use self::volume::Memory;
use super::*;
use crate::storage::error::ErrorCause;

const KIB: u64 = 1 << 10;
const SECOND: u64 = 1_000_000_000;

fn id(index: u64) -> MessageId {
    MessageId::new(1, 1, index + 1)
}

/// The message with this index, which was sent after as many seconds.
fn message(index: u64) -> Vec<u8> {
    let bytes = if index % 13 == 12 { 9_000 } else { 1 + index as usize * 37 % 900 };
    saved_message(id(index), Wall(index * SECOND), &vec![index as u8 | 1; bytes])
}

fn packed(indexes: Range<u64>) -> Vec<u8> {
    let mut packed = Vec::new();
    indexes.for_each(|index| pack(&mut packed, |to| to.extend(message(index))));
    packed
}

fn open(volume: &Memory, first: u64, limit: u64) -> Result<(History, Vec<Vec<u8>>), ErrorCause> {
    let (mut history, messages) = History::open(Arc::new(volume.clone()), first..first)?;
    history.set_limit(limit);
    Ok((history, messages.into_iter().map(|(_, message)| message).collect()))
}

/// Appends as a data directory does, for a store that holds only these messages.
fn commit(history: &mut History, indexes: Range<u64>, upkeep: Upkeep) -> io::Result<()> {
    let packed = packed(indexes.clone());
    history.repair()?;
    history.on_pruned(indexes.start);
    history.trim(upkeep, packed.len() as u64)?;
    history.append(indexes.start, &packed)
}

/// Returns which of these messages can be read, and checks that each is intact.
fn readable(history: &History, indexes: Range<u64>) -> Vec<u64> {
    let reader = history.reader();
    let mut found = BTreeMap::new();
    for segment in history.segments.keys() {
        for block in (0..).map_while(|block| reader.load(segment.0, block).ok()) {
            for (id, bytes) in block_messages(&block) {
                assert!(bytes == message(id.sequence - 1), "{id} is wrong");
                found.insert(id, segment.0);
            }
        }
    }

    let is_indexed = |index: &u64| {
        found
            .get(&id(*index))
            .is_some_and(|segment| reader.find(*segment, id(*index)).unwrap().is_some())
    };
    indexes.filter(is_indexed).collect()
}

/// Makes commits of random sizes until one fails. Returns the end of those that have succeeded.
fn fill(history: &mut History, rng: &mut Xoshiro256PlusPlus, commits: usize) -> u64 {
    let mut end = history.end();
    for _ in 0..commits {
        let count = [1, 1, 3, 20, 70][rng.random_range(0..5)];
        let result = history.repair().and_then(|()| history.append(end, &packed(end..end + count)));
        if result.is_err() {
            break;
        }
        end += count;
    }
    end
}

/// Each round fails at one step, and goes on from what the power failure or kill has left.
fn crash_at_each_step(seeds: Range<u64>) {
    for (seed, step) in seeds.flat_map(|seed| (0..70).map(move |step| (seed, step))) {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed << 8 | step as u64);
        let (mut volume, mut synced) = (Memory::default(), 0);

        for changes in [step, rng.random_range(0..20), rng.random_range(0..40), 0] {
            let (mut history, messages) = open(&volume, 0, 1 << 20).unwrap();
            assert!(messages.len() as u64 >= synced, "seed {seed}, step {step}");
            assert_eq!(messages.len() as u64, history.end());
            assert!(messages.iter().zip(0..).all(|(it, index)| *it == message(index)));
            assert_eq!(readable(&history, 0..history.end()).len(), messages.len());

            // The disk fails twice, because it may also recover without a restart.
            for changes in [changes, rng.random_range(0..8)] {
                volume.state().changes_left = Some(changes);
                let before = history.end();
                synced = Some(fill(&mut history, &mut rng, 8))
                    .filter(|end| *end > before)
                    .unwrap_or(synced);
            }
            if rng.random_ratio(3, 4) {
                volume = volume.after_power_failure(&mut rng);
            }
        }
    }
}

#[test]
fn synced_messages_survive_a_crash_at_any_step() {
    crash_at_each_step(0..1);
}

#[test]
#[ignore = "slow"]
fn synced_messages_survive_many_crashes() {
    crash_at_each_step(1..12);
}

/// Linux would return its bytes until the next boot, and report no error for a later sync.
#[test]
fn a_restart_does_not_find_a_commit_whose_sync_failed() {
    // The commit begins a segment, or continues one.
    for synced in [0, 3] {
        let volume = Memory::default();
        let (mut history, _) = open(&volume, 0, 1 << 20).unwrap();
        history.append(0, &packed(0..synced)).unwrap();
        volume.state().fails_syncs = true;
        history.append(synced, &packed(synced..9)).unwrap_err();

        let (_, messages) = open(&volume, 0, 1 << 20).unwrap();
        assert!(messages.into_iter().eq((0..synced).map(message)));
    }
}

#[test]
fn a_flipped_bit_is_harmless_or_noticed() {
    let volume = Memory::default();
    let (mut history, _) = open(&volume, 0, 1 << 20).unwrap();
    for indexes in [0..1, 1..4, 4..5] {
        history.append(indexes.start, &packed(indexes)).unwrap();
    }
    history.close().unwrap();
    for indexes in [5..7, 7..8] {
        history.append(indexes.start, &packed(indexes)).unwrap();
    }

    let mut files = volume.files();
    files.values_mut().for_each(|bytes| bytes.truncate(1_000));
    for (name, at) in
        files.iter().flat_map(|(name, bytes)| (0..bytes.len()).map(move |at| (name, at)))
    {
        let mut damaged = files.clone();
        damaged.get_mut(name).unwrap()[at] ^= 1 << (at % 8);
        let volume = Memory::with(damaged.clone());

        // A message that the store lacks leaves a hole.
        let (history, messages) = open(&volume, 0, 1 << 20).unwrap();
        let intact = readable(&history, 0..8);
        let is_harmless = intact.len() == 8;
        assert!(messages.into_iter().eq(intact.into_iter().map(message)), "{name} {at}");
        assert_eq!(history.end(), 8, "{name} {at}");
        assert!(volume.files() == damaged);

        // As history, they cost one commit at most.
        let (history, _) = open(&volume, 8, 1 << 20).unwrap();
        let count = readable(&history, 0..8).len();
        assert!(
            if is_harmless { count == 8 } else { (5..8).contains(&count) },
            "{name} {at}: {count}"
        );
    }
}

#[test]
fn a_segment_that_was_cut_short_is_noticed() {
    let volume = Memory::default();
    let (mut history, _) = open(&volume, 0, 1 << 20).unwrap();
    for indexes in [0..2, 2..4] {
        history.append(indexes.start, &packed(indexes)).unwrap();
    }
    history.close().unwrap();
    let segment = history.last.unwrap();

    let boundary = HEADER_BYTES + packed(0..2).len();
    for (len, left) in [(0, 0), (boundary, 2), (boundary + 30, 2)] {
        let mut files = volume.files();
        let bytes = files.get_mut(&segment.name()).unwrap();
        bytes.truncate(len);
        assert!(index::Scan::of(segment, bytes).is_torn);

        // The node must not be told that it has what only the index lists, or it would not fetch that.
        for first in [0, 4] {
            let (mut history, _) = open(&Memory::with(files.clone()), first, 1 << 20).unwrap();
            let changes = history.take_changes();
            assert!(changes.runs.iter().flat_map(Run::ids).eq((0..left).map(id)));
            assert_eq!(changes.end, 4);
        }
    }
}

#[test]
fn the_index_rules_out_blocks_by_topic_unless_release_0_3_wrote_it() {
    let volume = Memory::default();
    let (mut history, _) = open(&volume, 0, 1 << 30).unwrap();
    for (index, topic) in (0..).zip(["logs", "orders/eu", "logs"]) {
        let mut packed = Vec::new();
        let message = saved_message_on(id(index), Wall(0), topic, &vec![1; BLOCK_BYTES]);
        pack(&mut packed, |to| to.extend(message));
        history.append(index, &packed).unwrap();
    }
    let segment = history.last.unwrap();
    let matches = |history: &History| {
        [0, 1, 2].map(|block| history.reader().may_match(segment.0, block, Filter::Prefix("ord")))
    };
    assert_eq!(matches(&history), [false, true, false]);

    history.close().unwrap();
    let index = volume.files()[&segment.index_name()].clone();
    let two_frames = frame::intact(segment, 0, &index).nth(1).unwrap().body.end;
    for (index_bytes, expected) in
        [(index.len(), [false, true, false]), (two_frames, [true; 3]), (0, [false, true, false])]
    {
        let mut files = volume.files();
        files.get_mut(&segment.index_name()).unwrap().truncate(index_bytes);
        let (history, _) = open(&Memory::with(files), 3, 1 << 30).unwrap();
        assert_eq!(matches(&history), expected, "{index_bytes}");
        assert!(history.reader().find(segment.0, id(2)).unwrap().is_some());
    }
}

#[test]
fn a_bulk_writer_holds_only_one_batch() {
    let (mut history, _) = open(&Memory::default(), 0, 1 << 30).unwrap();
    let mut writer = BulkWriter::new(&mut history, 0);
    (0..6).for_each(|_| writer.push(&vec![7; 300_000]).unwrap());
    assert_eq!(history.end(), 4);
}

#[test]
fn a_payload_cannot_imitate_a_frame() {
    let volume = Memory::default();
    let (mut history, _) = open(&volume, 0, 1 << 20).unwrap();
    history.append(0, &packed(0..1)).unwrap();

    // Even a copy of the segment itself, in a commit whose header is lost.
    let (name, bytes) = volume.files().pop_first().unwrap();
    let start = HEADER_BYTES + packed(0..1).len();
    let mut copy = Vec::new();
    pack(&mut copy, |to| to.extend(&bytes[..start + HEADER_BYTES]));
    let torn = [&bytes[..start], &[0; HEADER_BYTES], &copy].concat();
    assert_eq!(open(&Memory::with([(name, torn)].into()), 0, 0).unwrap().1, [message(0)]);
}

#[test]
fn keeps_the_newest_messages_up_to_its_limit() {
    let volume = Memory::default();
    let (mut history, _) = open(&volume, 0, 1_024 * KIB).unwrap();
    for first in (0..3_000).step_by(30) {
        commit(&mut history, first..first + 30, Upkeep::default()).unwrap();
        assert!(volume.state().used() <= 1_025 * KIB);
    }

    let kept = readable(&history, 0..3_000);
    assert!(kept.iter().copied().eq(kept[0]..3_000) && volume.state().used() > 900 * KIB);
    let dropped = history.take_changes().dropped[0];
    assert_matches!(history.reader().load(dropped, 0), Err(LoadError::Dropped));
}

#[test]
fn stops_at_the_floor_and_outlasts_a_spike() {
    let volume = Memory::default();
    volume.state().total = Some(2_000 * KIB);
    let (mut history, _) = open(&volume, 0, 1 << 30).unwrap();
    let mut first = 0;
    let mut stream = |history: &mut History, commits| {
        for _ in 0..commits {
            let indexes = first..first + 30;
            let has_room = commit(history, indexes.clone(), Upkeep::default()).is_ok();
            if has_room
                || history.free_space(0) && commit(history, indexes, Upkeep::default()).is_ok()
            {
                first += 30;
            }
        }
        (volume.state().used() / KIB, first)
    };

    assert_matches!(stream(&mut history, 100), (1_550..=1_701, 3_000));
    volume.state().taken = 280 * KIB;
    assert_matches!(stream(&mut history, 100), (1_550..=1_701, 6_000));

    // A program that takes whatever is freed gets one segment.
    volume.state().taken = 2_000 * KIB;
    assert_matches!(stream(&mut history, 100), (1_400.., 6_000));
    volume.state().taken = 0;
    assert_matches!(stream(&mut history, 100), (1_550..=1_701, 9_000));
}

#[test]
fn a_full_disk_costs_enough_short_segments_for_the_next_commit() {
    // The second commit is larger than a segment.
    for count in [30, 150] {
        let volume = Memory::default();
        let (mut history, _) = open(&volume, 0, 1_024 * KIB).unwrap();
        for indexes in [0..1, 1..2, 2..3, 3..600] {
            commit(&mut history, indexes, Upkeep::default()).unwrap();
            history.close().unwrap();
        }
        let used = volume.state().used();
        volume.state().total = Some(used);

        let packed = packed(600..600 + count);
        history.on_pruned(600);
        history.append(600, &packed).unwrap_err();
        assert!(history.free_space(packed.len() as u64));
        history.append(600, &packed).unwrap();
        assert_eq!(readable(&history, 400..600).len(), 200);
    }
}

#[test]
fn takes_half_of_what_is_free_on_a_nearly_full_disk() {
    let volume = Memory::default();
    volume.state().total = Some(10_000 * KIB);
    volume.state().taken = 9_000 * KIB;
    let (mut history, _) = open(&volume, 0, 1 << 30).unwrap();
    for first in (0..900).step_by(30) {
        commit(&mut history, first..first + 30, Upkeep::default()).unwrap();
        assert_eq!(history.take_changes().bytes_max, 500 * KIB);
    }
    assert_matches!(volume.state().used() / KIB, 400..=501);

    // Only a gain that is worth a segment raises the limit.
    for (taken, limit) in [(8_990, 500), (8_000, 1_000), (8_100, 950), (0, 8_500)] {
        volume.state().taken = taken * KIB;
        history.trim(Upkeep::default(), 0).unwrap();
        assert_eq!(history.take_changes().bytes_max, limit * KIB);
    }
}

/// Short commits write zeros ahead, which `trim` does not expect.
#[test]
fn short_commits_do_not_creep_through_the_floor() {
    let volume = Memory::default();
    volume.state().total = Some(600 * KIB);
    let (mut history, _) = open(&volume, 0, 1 << 30).unwrap();
    for first in (0..6_000).step_by(3) {
        commit(&mut history, first..first + 3, Upkeep::default()).unwrap();
    }
    assert!(history.take_changes().bytes_max <= 510 * KIB);
}

#[test]
fn old_fetched_history_is_dropped_before_newer_messages() {
    let volume = Memory::default();
    let (mut history, _) = open(&volume, 5_000, 1_024 * KIB).unwrap();
    commit(&mut history, 5_000..5_500, Upkeep::default()).unwrap();
    for first in (0..2_000).step_by(50) {
        commit(&mut history, 5_500..5_500, Upkeep::default()).unwrap();
        history.append_fetched(&packed(first..first + 50)).unwrap();
    }

    let (history, _) = open(&volume, 5_500, 0).unwrap();
    assert_eq!(readable(&history, 5_000..5_500).len(), 500);
    assert_matches!(readable(&history, 0..2_000)[..], [1_000..2_000, .., 1_999]);
}

#[test]
fn expired_messages_leave_the_disk_within_an_eighth_of_the_age() {
    let volume = Memory::default();
    let (mut history, _) = open(&volume, 0, 1 << 20).unwrap();
    let at = |second| Upkeep {
        now: Wall(second * SECOND),
        age_max: Some(Duration::from_secs(80)),
        excess_segments: 0,
    };
    for index in 0..200 {
        commit(&mut history, index..index + 1, at(index)).unwrap();
    }
    assert_matches!(readable(&history, 0..200)[..], [109..=120, .., 199]);

    // Without traffic, it says when to come back.
    let mut now = 200;
    while let Some(time) = history.take_changes().expires_at {
        now = time.0 / SECOND;
        commit(&mut history, 200..200, at(now)).unwrap();
    }
    assert_eq!((now, volume.files().len()), (279, 0));
}

#[test]
fn keeps_what_the_next_start_needs_whatever_the_limit() {
    let volume = Memory::default();
    let (mut history, _) = open(&volume, 0, 0).unwrap();
    history.append(0, &packed(0..500)).unwrap();
    history.on_pruned(200);
    history.trim(Upkeep::default(), 0).unwrap();

    assert_matches!(history.take_changes().blocked_until, Some(201..500));
    assert_matches!(readable(&history, 0..500)[..], [1..=200, .., 499]);
    assert_eq!(open(&volume, 200, 0).unwrap().1.len(), 300);
}
