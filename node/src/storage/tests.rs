//! Tests of a whole data directory, on real files.

use std::assert_matches;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use rustix::io::Errno;

use super::directory::{DATABASE, DRAFT_DATABASE};
use super::header::SEALED_BYTES;
use super::testing::{Disk, Files, TempDir, appending, bytes, packed};
use super::{Batch, Checkpoint, Contents, DataDir, StorageError};

const MARKER: &str = "gossip-format-2";
const OLD_MARKER: &str = "gossip-format-1";
const PAGE_BYTES: usize = super::header::PAGE_BYTES as usize;

fn rng(seed: u64) -> Xoshiro256PlusPlus {
    Xoshiro256PlusPlus::seed_from_u64(seed)
}

fn files(entries: &[(&str, &[u8])]) -> Files {
    entries.iter().map(|&(name, bytes)| (name.into(), bytes.to_vec())).collect()
}

/// A directory after several commits.
struct Sample {
    contents: Contents,
    /// Its files while it was still open, as a crash would leave them.
    crashed: Files,
    /// Its files after a clean close.
    closed: Files,
}

impl Sample {
    fn new() -> Self {
        let (dir, mut rng) = (TempDir::new(), rng(1));
        // Closing trims the file, which keeps the copies small and most of their pages in use.
        drop(dir.open().unwrap());
        let (mut data, mut contents) = dir.open().unwrap();
        for count in [150, 1, 40, 3, 120, 2] {
            let mut batch = appending(&mut rng, &contents, count);
            batch.checkpoint.prune = Some((contents.end() / 4, bytes(&mut rng, 99)));
            data.commit(&batch).unwrap();
            contents.apply(&batch);
        }
        let crashed = dir.files();
        drop(data);
        Self { contents, crashed, closed: dir.files() }
    }
}

/// Opens a directory with these files. If that fails, checks that they are untouched.
fn open_copy(files: &Files) -> Result<Contents, StorageError> {
    let dir = TempDir::with(files);
    let result = dir.open().map(|(_, contents)| contents);
    if let Err(error) = &result {
        assert!(dir.files() == *files, "modified despite: {error}");
        assert!(error.to_string().contains(dir.0.to_str().unwrap()));
    }
    result
}

#[test]
fn creates_a_private_directory_with_its_parents() {
    fn assert_send(_: &impl Send) {}
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    let parent = TempDir::new();
    let path = parent.0.join("a/b");
    let (mut data, contents) = DataDir::open(&path).unwrap();
    assert_send(&data);
    assert_eq!(contents, Contents::default());
    assert_eq!(fs::read_dir(&path).unwrap().count(), 3);
    assert_eq!([mode(&path), mode(&path.join("log"))], [0o700; 2]);
    assert_eq!([MARKER, DATABASE].map(|name| mode(&path.join(name))), [0o600; 2]);

    let checkpoint = Checkpoint { identity: Some(b"me".to_vec()), ..Checkpoint::default() };
    data.commit(&Batch { checkpoint, messages: packed([vec![1]]), ..Batch::default() }).unwrap();
    drop(data);
    let log = fs::read_dir(path.join("log")).unwrap();
    assert_eq!(Vec::from_iter(log.map(|entry| mode(&entry.unwrap().path()))), [0o600; 2]);
    assert_eq!(DataDir::open(&path).unwrap().1.identity.unwrap(), b"me");
}

#[test]
fn directory_with_only_lost_and_found_counts_as_empty() {
    let dir = TempDir::new();
    fs::create_dir(dir.0.join("lost+found")).unwrap();
    assert_eq!(dir.open().unwrap().1, Contents::default());
}

#[test]
#[ignore = "slow"]
fn random_batches_match_the_model() {
    for seed in 0..4 {
        let (dir, mut rng) = (TempDir::new(), rng(seed));
        let (mut data, mut model) = dir.open().unwrap();
        for step in 0..40 {
            let count = [0, 1, 5, 200, 1100][rng.random_range(0..5)];
            let mut batch = appending(&mut rng, &model, count);
            // Prune some, nearly all, all, or beyond the end.
            if rng.random_ratio(1, 3) {
                let end = model.end();
                let below = [rng.random_range(0..=end), end.saturating_sub(9), end, end + 1500];
                let below = below[rng.random_range(0..4)];
                batch.checkpoint.prune = Some((below, bytes(&mut rng, 9000)));
                batch.first = batch.first.max(below);
            }
            // Repeat stored messages, as the retry of a failed commit does.
            if rng.random_ratio(1, 3) {
                batch.first = batch.first.saturating_sub(rng.random_range(0..count + 300));
            }
            // Add a message that may end a frame.
            if rng.random_ratio(1, 8) {
                batch.messages.extend(packed([bytes(&mut rng, 400_000)]));
            }
            // Marks for indexes that are not stored must be ignored.
            batch.checkpoint.read.extend([0, model.end(), u64::MAX]);
            data.commit(&batch).unwrap();
            model.apply(&batch);
            if step % 2 == 1 {
                drop(data);
                let contents;
                (data, contents) = dir.open().unwrap();
                assert!(contents == model, "seed {seed}, step {step}");
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn stores_the_largest_message() {
    let dir = TempDir::new();
    let (mut data, mut model) = dir.open().unwrap();
    let batch =
        Batch { messages: packed([vec![1], vec![2; 16 << 20], vec![3]]), ..Batch::default() };
    data.commit(&batch).unwrap();
    model.apply(&batch);
    drop(data);
    assert!(dir.open().unwrap().1 == model);
}

#[test]
fn rejects_messages_that_skip_an_index() {
    let dir = TempDir::new();
    let (mut data, _) = dir.open().unwrap();
    let batch = Batch { first: 1, messages: packed([vec![2]]), ..Batch::default() };
    assert_matches!(data.commit(&batch), Err(StorageError::Io { .. }));
    data.commit(&Batch::default()).unwrap();
    drop(data);
    assert_eq!(dir.open().unwrap().1, Contents::default());
}

#[test]
fn refuses_a_locked_directory() {
    let dir = TempDir::new();
    let holder = dir.open().unwrap();
    let before = dir.files();
    assert_matches!(dir.open(), Err(StorageError::Locked { .. }));
    assert!(dir.files() == before);
    drop(holder);
    dir.open().unwrap();
}

/// On NFS, another host sees only the lock on the file. A symbolic link has the same effect.
#[test]
fn refuses_a_locked_database_in_an_unlocked_directory() {
    let (dir, other) = (TempDir::new(), TempDir::new());
    let holder = dir.open().unwrap();
    for name in [MARKER, DATABASE, "log"] {
        symlink(dir.0.join(name), other.0.join(name)).unwrap();
    }
    assert_matches!(other.open(), Err(StorageError::Locked { .. }));
    drop(holder);
    other.open().unwrap();
}

#[test]
fn refuses_a_newer_format_before_reading_anything() {
    let newer = files(&[(MARKER, b""), ("gossip-format-12", b""), (DATABASE, b"unknown")]);
    assert_matches!(open_copy(&newer), Err(StorageError::Newer { version: 12, .. }));
}

#[test]
fn refuses_foreign_files() {
    let other = TempDir::new();
    let path = other.0.join("other.redb");
    drop(redb::Database::create(&path).unwrap());
    let redb = fs::read(&path).unwrap();
    for foreign in [
        files(&[(".profile", b"text")]),
        files(&[("notes", b"text"), (DRAFT_DATABASE, b"")]),
        files(&[(DATABASE, b"")]),
        files(&[(DATABASE, &redb)]),
        files(&[(DATABASE, &redb), (MARKER, b"")]),
    ] {
        let result = open_copy(&foreign);
        assert_matches!(result, Err(StorageError::Foreign { .. }), "{:?}", foreign.keys());
    }
    // A path that is a file instead of a directory is refused too.
    assert_matches!(DataDir::open(&path), Err(StorageError::Foreign { .. }));
    assert!(fs::read(&path).unwrap() == redb);
}

#[test]
fn missing_or_empty_file_is_reported_as_corruption() {
    let whole = Sample::new().closed;
    let without =
        |part: &str| whole.clone().extract_if(.., |name, _| !name.contains(part)).collect();
    let bare = [files(&[(MARKER, b"")]), files(&[(MARKER, b""), (DATABASE, b"")])];
    for damaged in [MARKER, "log/"].map(without).into_iter().chain(bare) {
        assert_matches!(open_copy(&damaged), Err(StorageError::Corrupt { .. }));
    }
}

/// Returns the files of a directory that was killed with three segments of ten messages, and its contents.
fn with_three_segments() -> (Files, Contents) {
    let dir = TempDir::new();
    let (mut data, mut contents) = dir.open().unwrap();
    for first in [0, 10, 20] {
        let messages = packed((first..first + 10).map(|index| vec![index as u8; 9]));
        let mut batch = Batch { first, messages, ..Batch::default() };
        batch.checkpoint.read = Vec::from_iter((0..first.min(10)).step_by(3));
        data.history.close().unwrap();
        data.commit(&batch).unwrap();
        contents.apply(&batch);
    }
    (dir.files(), contents)
}

/// Removes one segment of [`with_three_segments`], and returns the messages that are left.
fn lose_segment(files: &mut Files, contents: &Contents, number: usize) -> Vec<(Vec<u8>, bool)> {
    let name = files.keys().filter(|name| name.ends_with(".log")).nth(number).unwrap().clone();
    files.remove(&name);
    let mut messages = contents.messages.clone();
    messages.drain(10 * number..10 * (number + 1));
    messages
}

#[test]
fn a_missing_segment_is_noticed_and_costs_only_its_messages() {
    let (files, contents) = with_three_segments();
    for number in 0..3 {
        let mut files = files.clone();
        let messages = lose_segment(&mut files, &contents, number);
        let dir = TempDir::with(&files);
        let (mut data, mut salvaged) = dir.open().unwrap();
        assert!(salvaged == Contents { first: 30, messages, ..contents.clone() });

        // The directory is whole again.
        let batch = appending(&mut rng(0), &salvaged, 2);
        data.commit(&batch).unwrap();
        salvaged.apply(&batch);
        drop(data);
        assert!(dir.open().unwrap().1 == salvaged);
    }
}

#[test]
fn salvage_survives_a_kill_at_any_step() {
    let (mut files, contents) = with_three_segments();
    let messages = lose_segment(&mut files, &contents, 1);
    for operations in 0.. {
        let (dir, disk) = (TempDir::with(&files), Disk::default());
        disk.fail_after(operations, Errno::IO);
        let has_finished = disk.open(&dir.0).is_ok();
        assert!(dir.open().unwrap().1.messages == messages, "after {operations} operations");
        if has_finished {
            break;
        }
    }
}

#[test]
fn refuses_the_segments_of_two_directories() {
    let (mut files, _) = with_three_segments();
    files.extend(with_three_segments().0);
    assert_matches!(open_copy(&files), Err(StorageError::Corrupt { .. }));
}

/// Damages the database file, and returns whether it is refused. If not, it must be fully usable.
fn is_refused(
    files: &Files,
    contents: &Contents,
    case: &str,
    damage: impl FnOnce(&mut Vec<u8>),
) -> bool {
    let mut files = files.clone();
    damage(files.get_mut(DATABASE).unwrap());
    let dir = TempDir::with(&files);
    match dir.open() {
        Ok((mut data, found)) => {
            assert!(found == *contents, "{case}: wrong contents");
            data.commit(&appending(&mut rng(0), contents, 2)).unwrap();
            false
        }
        Err(StorageError::Corrupt { .. }) => {
            assert!(dir.files() == files, "{case}: modified");
            true
        }
        Err(error) => panic!("{case}: {error:?}"),
    }
}

#[test]
fn header_damage_is_reported_as_corruption() {
    let Sample { contents, crashed, closed } = Sample::new();
    for files in [crashed, closed] {
        // Flip a bit in each of the first 32 bytes, and in every seventh byte after them. This
        // includes bit 0 of byte 9, which would make redb use the previous commit.
        for index in (0..32).chain((32..SEALED_BYTES).step_by(7)) {
            assert!(
                is_refused(&files, &contents, "header", |file| file[index] ^= 1),
                "byte {index}"
            );
        }
    }
}

/// Damages the file in a different way for each seed: by changing bytes, zeroing, randomising or
/// overwriting a page in use, or resizing the file.
fn damage_randomly(files: &Files, contents: &Contents) {
    const SEEDS: u64 = 240;
    let refused = (0..SEEDS).filter(|&seed| {
        is_refused(files, contents, &format!("seed {seed}"), |file| {
            let mut rng = rng(seed);
            let used: Vec<_> =
                (0..file.len()).step_by(PAGE_BYTES).filter(|&index| file[index] != 0).collect();
            let [page, other] = [(); 2].map(|()| used[rng.random_range(0..used.len())]);
            let len = file.len();
            match seed % 8 {
                0 => file[page + rng.random_range(0..PAGE_BYTES)] ^= rng.random_range(1..=255),
                // Counts and offsets are at the start of a page.
                1 => file[page + rng.random_range(0..4)] ^= rng.random_range(1..=255),
                2 => file[page + rng.random_range(0..64)] ^= 1 << rng.random_range(0..8),
                3 => file[page..][..PAGE_BYTES].fill(0),
                4 => rng.fill(&mut file[page + 1..][..PAGE_BYTES - 1]),
                5 => file.copy_within(other..other + PAGE_BYTES, page),
                6 => file.resize(rng.random_range(0..len + len / 4), 0),
                _ => file.resize(rng.random_range(0..len + len / 4) / PAGE_BYTES * PAGE_BYTES, 0),
            }
        })
    });
    // Damage to free space is harmless. Both outcomes must be common for the test to mean much.
    let refused = refused.count() as u64;
    assert!((SEEDS / 4..SEEDS - SEEDS / 20).contains(&refused), "{refused} refused");
}

#[test]
#[ignore = "slow"]
fn damage_after_a_clean_close_is_harmless_or_detected() {
    let sample = Sample::new();
    damage_randomly(&sample.closed, &sample.contents);
}

#[test]
#[ignore = "slow"]
fn damage_after_a_crash_is_harmless_or_detected() {
    let sample = Sample::new();
    damage_randomly(&sample.crashed, &sample.contents);
}

/// A disk that fails from the n-th operation on leaves the same files as a kill at that point.
#[test]
fn creation_survives_a_kill_at_any_step() {
    for operations in 0.. {
        let (dir, disk) = (TempDir::new(), Disk::default());
        disk.fail_after(operations, Errno::NOSPC);
        match disk.open(&dir.0) {
            Ok(_) => break,
            Err(error) => assert_matches!(error, StorageError::Full { .. }, "{error:?}"),
        }
        assert_eq!(dir.open().unwrap().1, Contents::default());
        assert!(dir.files().keys().eq([MARKER, DATABASE, "log/"]));
    }
    // A kill after the marker was added, but before the draft database was renamed.
    for marker in [MARKER, OLD_MARKER] {
        let before_rename = TempDir::with(&files(&[(marker, b""), (DRAFT_DATABASE, b"partial")]));
        assert_eq!(before_rename.open().unwrap().1, Contents::default());
        assert!(before_rename.files().keys().eq([MARKER, DATABASE, "log/"]));
    }
}

impl Sample {
    /// Returns the files that release 0.2.0 would have left.
    fn in_format_1(&self) -> Files {
        let dir = TempDir::with(&self.closed);
        let (data, _) = dir.open().unwrap();
        let messages = self.contents.messages.iter().map(|(message, _)| message.clone());
        let fill = |transaction: &redb::WriteTransaction| {
            let mut table = transaction.open_table(redb::TableDefinition::new("messages"))?;
            super::row::put(&mut table, self.contents.end(), packed(messages))
        };
        super::transact(data.database.as_ref().unwrap(), fill).unwrap();
        drop(data);
        files(&[(OLD_MARKER, b""), (DATABASE, &dir.files()[DATABASE])])
    }
}

#[test]
fn migration_copies_messages_that_fill_several_batches() {
    let dir = TempDir::new();
    let (mut data, mut contents) = dir.open().unwrap();
    let batch = Batch { messages: packed((0..9).map(|n| vec![n; 300_000])), ..Batch::default() };
    data.commit(&batch).unwrap();
    contents.apply(&batch);
    drop(data);
    let sample = Sample { contents, crashed: Files::new(), closed: dir.files() };

    let dir = TempDir::with(&sample.in_format_1());
    dir.open().unwrap().0.commit(&Batch::default()).unwrap();
    assert!(dir.open().unwrap().1 == sample.contents);
}

#[test]
fn migration_survives_a_kill_at_any_step() {
    let sample = Sample::new();
    let old = sample.in_format_1();
    for operations in 0.. {
        let (dir, disk) = (TempDir::with(&old), Disk::default());
        let (mut data, contents) = disk.open(&dir.0).unwrap();
        assert!(contents == sample.contents && dir.files().keys().eq(old.keys()));

        disk.fail_after(operations, Errno::IO);
        let has_finished = data.commit(&Batch::default()).is_ok();
        let killed = TempDir::with(&dir.files());
        for _ in 0..2 {
            let (mut data, contents) = killed.open().unwrap();
            assert!(contents == sample.contents, "after {operations} operations");
            data.commit(&Batch::default()).unwrap();
        }

        let names = Vec::from_iter(killed.files().into_keys());
        assert!(names.len() == 5 && names[..3] == [MARKER, DATABASE, "log/"], "{names:?}");
        if has_finished {
            break;
        }
    }
}

#[test]
#[ignore = "slow"]
fn recovery_and_closing_survive_a_kill_at_any_step() {
    let Sample { contents, crashed, closed } = Sample::new();
    for files in [crashed, closed] {
        for operations in 0.. {
            let (dir, disk) = (TempDir::with(&files), Disk::default());
            disk.fail_after(operations, Errno::IO);
            drop(disk.open(&dir.0).map(|(mut data, _)| data.commit(&Batch::default())));
            assert!(dir.open().unwrap().1 == contents, "after {operations} operations");
            // Stop once opening and closing finish before the fault, so every step is covered.
            if disk.operations_left() > 0 {
                break;
            }
        }
    }
}

/// Makes a commit fail at each of its disk operations in turn. The directory must then hold the
/// checkpoint from before or after the batch, and a retry on a healthy disk must succeed.
#[test]
fn failed_commit_is_consistent_and_retryable() {
    let Sample { contents: before, closed, .. } = Sample::new();
    let mut batch = appending(&mut rng(2), &before, 400);
    batch.checkpoint.prune = Some((before.end() - 10, vec![1]));
    batch.checkpoint.retained.push((0, Some(vec![7; 200_000]))); // The database has to grow.
    let (mut between, mut after) = (before.clone(), before.clone());
    between.apply_checkpoint(&batch.checkpoint);
    after.apply(&batch);

    let mut stored_despite_failure = false;
    for operations in 0.. {
        let (dir, disk) = (TempDir::with(&closed), Disk::default());
        let (mut data, _) = disk.open(&dir.0).unwrap();
        let errno = [Errno::NOSPC, Errno::DQUOT, Errno::FBIG, Errno::IO][operations as usize % 4];
        disk.fail_after(operations, errno);
        if data.commit(&batch).is_ok() {
            break;
        }
        let recovered = open_copy(&dir.files()).unwrap();
        assert!([&before, &between, &after].contains(&&recovered), "after {operations} operations");
        stored_despite_failure |= recovered == after;

        // Retry twice on a disk that still fails: first at once, and then partway through the
        // reopening or the commit.
        for left in [0, operations / 2] {
            disk.fail_after(left, errno);
            match data.commit(&batch) {
                Err(StorageError::Io { .. }) if errno == Errno::IO => {}
                Err(StorageError::Full { .. }) if errno != Errno::IO => {}
                result => panic!("{errno} after {operations} operations: {result:?}"),
            }
        }
        assert_matches!(dir.open(), Err(StorageError::Locked { .. }));

        disk.heal();
        data.commit(&batch).unwrap();
        drop(data);
        assert!(dir.open().unwrap().1 == after, "after {operations} operations");
    }
    // At least one commit must have failed only after its batch had reached the disk.
    assert!(stored_despite_failure);
}

#[test]
fn a_retry_on_a_full_disk_does_not_scan_the_file() {
    let Sample { crashed, .. } = Sample::new();
    // The first checkpoint fails in a write, the second in growing the file.
    for bytes in [10, 4 << 20] {
        let (dir, disk) = (TempDir::with(&crashed), Disk::default());
        let (mut data, _) = disk.open(&dir.0).unwrap();
        let mut batch = Batch::default();
        data.commit(&batch).unwrap();
        batch.checkpoint.retained = vec![(0, Some(vec![1; bytes]))];
        disk.fail_after(0, Errno::NOSPC);
        assert_matches!(data.commit(&batch), Err(StorageError::Full { .. }));
        disk.take_bytes_read();
        assert_matches!(data.commit(&batch), Err(StorageError::Full { .. }));
        // Checking for free space reads at most one byte.
        assert!(disk.take_bytes_read() <= 1);
    }
}

#[test]
fn a_commit_of_messages_syncs_once() {
    let (dir, disk) = (TempDir::new(), Disk::default());
    let (mut data, _) = disk.open(&dir.0).unwrap();
    let batch = |first| Batch { first, messages: packed([vec![1; 1_200]]), ..Batch::default() };
    // The commit that begins a segment also records that in the database.
    data.commit(&batch(0)).unwrap();

    disk.take_syncs();
    (1..=100).for_each(|first| data.commit(&batch(first)).unwrap());
    assert_eq!(disk.take_syncs(), 100);
}

/// Each of ten rounds replaces all stored messages, and records the largest size of the directory.
#[test]
#[ignore = "slow"]
fn without_history_a_steady_load_keeps_the_size_bounded() {
    const RETAINED: u64 = 5000;
    const BATCH: u64 = 250;
    let dir = TempDir::new();
    let (mut data, _) = dir.open().unwrap();
    data.limit_history(0);
    let mut batch =
        Batch { messages: packed(vec![vec![1; 150]; BATCH as usize]), ..Batch::default() };
    let mut peaks = Vec::new();
    for _ in 0..10 {
        let mut peak = 0;
        for _ in 0..RETAINED / BATCH {
            batch.checkpoint.prune = Some((batch.first.saturating_sub(RETAINED), vec![0; 40]));
            batch.checkpoint.read = (batch.first.saturating_sub(BATCH)..batch.first).collect();
            data.commit(&batch).unwrap();
            batch.first += BATCH;
            peak = peak.max(dir.files().values().map(Vec::len).sum());
        }
        peaks.push(peak);
    }
    // The store is full from the second round on, and the directory then stops growing.
    assert!(peaks[9] <= peaks[1].max(peaks[2]), "{peaks:?}");
}
