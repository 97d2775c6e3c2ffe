//! The state directory: the records of networks, and the locks of commands that change them.
//!
//! Each network has a directory per boot and pid namespace (see `state::place`) with
//! `network.json`, `lock` and `logs/`. The record is replaced by an atomic rename, so readers need
//! no lock. A command that changes the network holds the lock throughout.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::NodeId;
use serde::Deserialize;

use super::host::POLL_INTERVAL;
use super::{Error, Holder, Record, StateDir};
use crate::platform::atomic_file::{AtomicFile, DRAFT_SUFFIX};

mod drawn;
pub(super) mod join;
mod location;
pub(super) mod options;
pub(super) mod place;
pub(super) mod strategies;
mod trusted_files;

use trusted_files::{
    check_no_link, check_not_writable_by_others, check_owner, give_to_directory_owner,
    make_directory, open_lock, open_to_write, read_file,
};

/// The version of `network.json`.
pub const RECORD_VERSION: u32 = 1;

/// The maximum length of a network name.
pub(crate) const NAME_CHARS_MAX: usize = 64;

/// How long to wait for another command that works on the same network.
pub(super) const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// The part of a record that is the same in all versions.
#[derive(Deserialize)]
struct Versioned {
    version: u32,
}

/// The directory of one network.
#[derive(Clone, Debug)]
pub(crate) struct NetworkDir {
    pub(crate) name: String,
    pub(crate) path: PathBuf,
}

/// An exclusive lock on a network's state, released on drop.
#[derive(Debug)]
pub(crate) struct Lock {
    _file: File,
}

impl StateDir {
    /// Returns the state directory of a network, which need not exist.
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid.
    pub fn directory(&self, name: &str) -> Result<PathBuf, Error> {
        Ok(self.network(name)?.path)
    }

    /// The directory of a network, which need not exist.
    pub(super) fn network(&self, name: &str) -> Result<NetworkDir, Error> {
        check_name(name)?;
        let path = self.0.join(format!("{name}@{}", place::here()));
        Ok(NetworkDir { name: name.to_owned(), path })
    }

    /// Takes the lock of a running network, and reads its record.
    pub(super) fn lock_running(&self, name: &str) -> Result<(NetworkDir, Lock, Record), Error> {
        let dir = self.network(name)?;
        let lock = dir.lock_existing()?;
        let record = dir.read()?.ok_or_else(|| dir.not_running())?;
        if record.any_up() { Ok((dir, lock, record)) } else { Err(Error::AllEnded(dir.name)) }
    }

    /// The sorted names of all networks recorded for this boot and pid namespace.
    pub(super) fn names(&self) -> Result<Vec<String>, Error> {
        let failed = Error::state("read", &self.0);
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(&failed)?,
        };

        let mut names = Vec::new();
        for entry in entries {
            let directory = entry.map_err(&failed)?.file_name();
            let found = directory.to_str().and_then(place::of);
            names.extend(
                found.filter(|(_, place)| *place == place::here()).map(|(name, _)| name.to_owned()),
            );
        }

        names.sort_unstable();
        Ok(names)
    }
}

/// Treats a missing file as successfully removed.
fn ignore_not_found(removed: io::Result<()>) -> io::Result<()> {
    removed.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// A name is used as a directory, so it must not escape the state directory or be hidden.
fn check_name(name: &str) -> Result<(), Error> {
    let fits = !name.is_empty() && name.len() <= NAME_CHARS_MAX && !name.starts_with('.');
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    if fits && name.chars().all(is_allowed) { Ok(()) } else { Err(Error::Name(name.to_owned())) }
}

impl NetworkDir {
    pub(super) fn record_file(&self) -> PathBuf {
        self.path.join("network.json")
    }

    pub(super) fn log_file(&self, node: NodeId) -> PathBuf {
        self.path.join("logs").join(format!("node-{node}.log"))
    }

    /// Opens a node's log for appending.
    pub(super) fn open_log(&self, node: NodeId) -> Result<File, Error> {
        open_to_write(File::options().append(true), &self.log_file(node))
    }

    pub(super) fn not_running(&self) -> Error {
        let others = place::elsewhere(self.path.parent().unwrap_or(&self.path)).into_iter();
        let hosts = others.filter(|other| other.name == self.name).map(|other| other.host);
        let running = self.path.parent().map(|state| StateDir(state.to_owned()).running());
        let running = running.and_then(Result::ok).unwrap_or_default();
        Error::NotRunning(self.name.clone(), hosts.collect(), running)
    }

    /// Rejects directories that are symbolic links or writable by other users.
    fn check(&self) -> Result<(), Error> {
        let logs = self.path.join("logs");
        [&*self.path, &logs].into_iter().try_for_each(check_no_link)?;
        // `logs/`, the network's directory and the state directory.
        logs.ancestors().take(3).try_for_each(check_not_writable_by_others)
    }

    /// The contents of the record file, if it exists and can be trusted.
    pub(crate) fn read_bytes(&self) -> Result<Option<Vec<u8>>, Error> {
        self.check()?;
        let path = self.record_file();
        let Some((text, owner)) = read_file(&path)? else { return Ok(None) };
        let me = rustix::process::geteuid();
        // Root may manage other users' networks.
        if owner != me.as_raw() && !me.is_root() {
            let reason = format!("it is owned by user {owner}, but you are user {}", me.as_raw());
            return Err(Error::StateOpen(path, reason));
        }
        Ok(Some(text))
    }

    /// The record, if there is one. Also notes which of its nodes must never be sent the token.
    pub(super) fn read(&self) -> Result<Option<Record>, Error> {
        let Some(text) = self.read_bytes()? else { return Ok(None) };
        let path = self.record_file();
        let record = parse(&text, &path)?;
        // Its pids are not valid here.
        if record.place != place::here() {
            let reason = format!("a copy of a record from host {}", record.host);
            return Err(Error::StateBroken(path, reason));
        }
        Ok(Some(record))
    }

    /// Replaces the record. Call it with the lock held.
    pub(super) fn write(&self, record: &Record) -> Result<(), Error> {
        let text = serde_json::to_vec(record).expect("a record is plain data with text for keys");
        self.replace(&self.record_file(), &text)
    }

    /// Replaces one of the network's files atomically. Call it with the lock held.
    fn replace(&self, path: &Path, text: &[u8]) -> Result<(), Error> {
        let written = AtomicFile::new(path).locked().private().write(|file| {
            give_to_directory_owner(file, path);
            file.write_all(text)
        });
        written.map_err(Error::state("write", path))
    }

    /// Creates the directory, then locks it like [`NetworkDir::lock`].
    pub(super) fn create_and_lock(&self, give_up: &dyn Fn() -> bool) -> Result<Lock, Error> {
        loop {
            let logs = self.path.join("logs");
            self.check()?;
            make_directory(&logs).map_err(Error::state("create", &logs))?;
            // Another user may have created these directories first.
            check_owner(&[self.path.parent().unwrap_or(&self.path), &self.path, &logs])?;
            match self.lock(LOCK_TIMEOUT, give_up) {
                // Another command removed the directory before it was locked, so retry.
                Err(Error::NotRunning(..)) => {}
                locked => return locked,
            }
        }
    }

    /// Takes the lock of a network that exists.
    pub(crate) fn lock_existing(&self) -> Result<Lock, Error> {
        self.lock(LOCK_TIMEOUT, &|| false)
    }

    /// Takes the lock, polling because `flock` has no timeout. Fails with [`Error::Interrupted`] if
    /// `give_up` returns true.
    pub(super) fn lock(
        &self,
        timeout: Duration,
        give_up: &dyn Fn() -> bool,
    ) -> Result<Lock, Error> {
        let path = self.path.join("lock");
        let deadline = clock::now().monotonic + timeout;
        loop {
            let file = open_lock(&path)?.ok_or_else(|| self.not_running())?;
            while let Err(error) = file.try_lock() {
                match error {
                    TryLockError::Error(error) => return Err(Error::state("lock", &path)(error)),
                    TryLockError::WouldBlock if give_up() => return Err(Error::Interrupted),
                    TryLockError::WouldBlock if clock::now().monotonic >= deadline => {
                        return Err(self.locked(&path));
                    }
                    TryLockError::WouldBlock => thread::park_timeout(POLL_INTERVAL),
                }
            }

            // The previous holder may have removed the network, including this file. A lock on an
            // unlinked file protects nothing, so retry in that case.
            if !is_same_file(&file, &path) {
                continue;
            }

            // Opening creates the file again if the removal has yet to reach the directory, and then
            // keeps that from going. Finish the removal in that case.
            if fs::read_dir(&self.path).is_ok_and(|entries| entries.count() == 1) {
                let _ = fs::remove_file(&path);
                let _ = fs::remove_dir(&self.path);
                return Err(self.not_running());
            }

            // If this fails, a command that times out on the lock cannot name the holder.
            let _ = write_pid(&file);
            return Ok(Lock { _file: file });
        }
    }

    /// The error for a lock timeout. It names the holder if the lock file has its pid.
    fn locked(&self, path: &Path) -> Error {
        let text =
            read_file(path).ok().flatten().and_then(|(text, _)| String::from_utf8(text).ok());
        let pid = text.and_then(|text| text.trim().parse().ok());
        Error::Locked(self.name.clone(), pid.and_then(Holder::of))
    }

    /// Removes the network's state. The lock file goes last, so that it protects the removal.
    pub(super) fn remove(&self, _lock: &Lock) -> Result<(), Error> {
        let logs = self.path.join("logs");
        ignore_not_found(fs::remove_dir_all(&logs)).map_err(Error::state("remove", &logs))?;
        let draft = format!("network.json{DRAFT_SUFFIX}");
        for name in [&draft, "network.json", join::FILE, options::FILE, "lock"] {
            let path = self.path.join(name);
            ignore_not_found(fs::remove_file(&path)).map_err(Error::state("remove", &path))?;
        }
        // This fails if another command has just opened the lock, or is creating the same network.
        let _ = fs::remove_dir(&self.path);
        Ok(())
    }

    /// Removes the remains of an earlier network of this name, and keeps the directory.
    pub(super) fn clear(&self) -> Result<(), Error> {
        let path = self.path.join("logs");
        let empty = || {
            for entry in fs::read_dir(&path)? {
                fs::remove_file(entry?.path())?;
            }
            ignore_not_found(fs::remove_file(self.record_file()))
        };
        empty().map_err(Error::state("empty", &path))
    }
}

fn parse(text: &[u8], path: &Path) -> Result<Record, Error> {
    let broken = |error: serde_json::Error| {
        Error::StateBroken(path.to_owned(), format!("truncated or corrupt: {error}"))
    };
    let Versioned { version } = serde_json::from_slice(text).map_err(broken)?;
    if version != RECORD_VERSION {
        return Err(Error::StateVersion(path.to_owned(), version));
    }
    serde_json::from_slice(text).map_err(broken)
}

/// Whether `path` still refers to the open `file`.
fn is_same_file(file: &File, path: &Path) -> bool {
    let (Ok(open), Ok(at_path)) = (file.metadata(), fs::symlink_metadata(path)) else {
        return false;
    };
    (open.dev(), open.ino()) == (at_path.dev(), at_path.ino())
}

/// Writes this process's id into the lock file, for the errors of commands that time out.
fn write_pid(mut file: &File) -> io::Result<()> {
    file.set_len(0)?;
    writeln!(file, "{}", std::process::id())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::os::unix::fs::PermissionsExt;

    use super::super::ProcessId;
    use super::super::test_support::{TempDir, record, write_record};
    use super::*;

    fn never() -> bool {
        false
    }

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn rejects_directories_writable_by_others() {
        let temp = TempDir::new();
        let dir = temp.state().network("test").unwrap();
        let open = |path: &Path, mode| {
            fs::create_dir_all(path).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
        };
        let logs = dir.path.join("logs");
        for path in [&*dir.path, &*logs, dir.path.parent().unwrap()] {
            for mode in [0o720, 0o702, 0o777] {
                open(path, mode);
                let refused = dir.create_and_lock(&never);
                assert!(
                    matches!(&refused, Err(Error::StateOpen(named, _)) if named == path),
                    "{refused:?}"
                );
                assert!(!dir.path.join("lock").exists());
            }
            open(path, 0o755);
        }
        dir.create_and_lock(&never).unwrap();
    }

    #[test]
    fn names_stay_within_the_directory() {
        for name in ["default", "a", "A-1_b.c", &"x".repeat(64)] {
            check_name(name).unwrap();
        }
        for name in ["", ".", "..", ".x", "a/b", "/", "a b", "ä", "a\n", "a\0", &"x".repeat(65)] {
            assert_matches!(check_name(name), Err(Error::Name(_)), "{name:?}");
        }
    }

    #[test]
    fn record_round_trips_and_is_private() {
        let temp = TempDir::new();
        let written = record("default", &[ProcessId { pid: 7, started: u64::MAX }]);
        let dir = write_record(&temp.state(), &written);
        let read = dir.read().unwrap().unwrap();
        assert_eq!(serde_json::to_value(&read).unwrap(), serde_json::to_value(&written).unwrap());
        assert_eq!(mode(&dir.path), 0o700);
        assert_eq!(mode(&dir.record_file()), 0o600);
        drop(dir.open_log(NodeId(1)).unwrap());
        assert_eq!(mode(&dir.log_file(NodeId(1))), 0o600);
        assert_eq!(temp.state().names().unwrap(), ["default"]);
    }

    #[test]
    fn truncated_record_error_has_the_path() {
        let temp = TempDir::new();
        let dir = write_record(&temp.state(), &record("cut", &[ProcessId { pid: 7, started: 7 }]));
        let whole = fs::read(dir.record_file()).unwrap();
        for length in 0..whole.len() {
            match parse(&whole[..length], Path::new("/there")) {
                Err(Error::StateBroken(path, _)) => assert_eq!(path, Path::new("/there")),
                other => panic!("{length}: {other:?}"),
            }
        }
    }

    #[test]
    fn distinguishes_unknown_version_from_corruption() {
        let parsed = parse(br#"{"version": 7, "whatever": []}"#, Path::new("/there"));
        assert_matches!(parsed, Err(Error::StateVersion(_, 7)));
        let parsed = parse(br#"{"version": 1, "whatever": []}"#, Path::new("/there"));
        assert_matches!(parsed, Err(Error::StateBroken(..)));
    }

    #[test]
    fn unwritable_directory_error_has_the_path() {
        let temp = TempDir::new();
        let file = temp.path().join("file");
        fs::write(&file, "").unwrap();
        // Under `/proc`, `mkdir` fails with ENOENT although the parent exists.
        for state in [&*file, Path::new("/proc/none")] {
            let dir = StateDir::at(state).network("default").unwrap();
            match dir.create_and_lock(&never) {
                Err(Error::State { path, .. }) => assert!(path.starts_with(state)),
                other => panic!("{other:?}"),
            }
        }
    }

    #[test]
    fn lock_is_exclusive() {
        let temp = TempDir::new();
        let dir = temp.state().network("default").unwrap();
        let held = dir.create_and_lock(&never).unwrap();
        match dir.lock(Duration::ZERO, &never) {
            Err(Error::Locked(_, Some(holder))) => {
                assert_eq!(holder.pid, std::process::id());
            }
            other => panic!("{other:?}"),
        }
        // An interrupt ends the wait.
        assert_matches!(dir.lock(LOCK_TIMEOUT, &|| true), Err(Error::Interrupted));
        drop(held);
        drop(dir.lock_existing().unwrap());
    }

    #[test]
    fn locking_a_removed_network_fails() {
        let temp = TempDir::new();
        let dir = write_record(&temp.state(), &record("default", &[]));
        let held = dir.lock_existing().unwrap();
        let waiting = thread::Builder::new()
            .name("waiting".to_owned())
            .spawn({
                let dir = dir.clone();
                move || dir.lock_existing()
            })
            .unwrap();
        dir.remove(&held).unwrap();
        drop(held);
        // The waiter fails whether it opened the lock file before or after the removal.
        assert_matches!(waiting.join().unwrap(), Err(Error::NotRunning(..)));
        assert!(!dir.path.exists());
    }

    #[test]
    fn locking_a_half_removed_network_fails_and_leaves_nothing() {
        let temp = TempDir::new();
        let dir = temp.state().network("default").unwrap();
        // Just before its last step, a removal has left the empty directory.
        make_directory(&dir.path).unwrap();

        assert_matches!(dir.lock_existing(), Err(Error::NotRunning(..)));
        assert!(!dir.path.exists());
    }
}
