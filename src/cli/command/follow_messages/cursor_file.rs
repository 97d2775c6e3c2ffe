//! Locks, reads and atomically replaces a cursor file.
//!
//! The position is saved after each run of a handler, or after each batch of up to 512 lines. If
//! stdout is a file, that is synced first, and a failure ends the command without saving.
//!
//! The new contents are synced as `FILE.gossip-new`, which then replaces the file. It keeps the mode
//! and, where permitted, the owner and group. A lock on `FILE.lock` keeps out a second follower, which
//! exits with 1. An unusable file is left untouched, and the exit code is 2.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{self, Path, PathBuf};
use std::thread;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::{Cursor, Monotonic};
use rustix::io::Errno;

use super::synced_output::SyncedOutput;
use crate::cli::Error;
use crate::cli::args::topics::Topics;
use crate::cli::follow::cursor_format::{self, BYTES_MAX, FormatError, Since};
use crate::platform::atomic_file::AtomicFile;
use crate::platform::{self, boot_id};

/// How often positions that only skip other topics are saved.
const SKIPPED_INTERVAL: Duration = Duration::from_secs(1);
/// How long to wait for the lock, which a killed follower leaves only once its handler is killed too.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// A cursor file that this process has locked.
#[derive(Debug)]
pub(super) struct CursorFile {
    /// Absolute, and not a symbolic link, which the rename would replace.
    path: PathBuf,
    topics: Topics,
    saved: Option<Cursor>,
    since: Option<Since>,
    checked_at: Monotonic,
    output: SyncedOutput,
    /// `FILE.lock`. A lock on the file itself would be lost with the first rename.
    lock: File,
}

impl CursorFile {
    /// Also returns the saved cursor, if the file exists.
    pub(super) fn open(path: &Path, topics: &Topics) -> Result<(Self, Option<Cursor>), Error> {
        // Nothing is created beside a file that is refused.
        read(path, topics)?;
        let resolved = fs::canonicalize(path).or_else(|_| path::absolute(path));
        let resolved = resolved.map_err(|error| Error::file("find", path, &error))?;
        let lock = lock(path, &beside(&resolved, ".lock"))?;

        // Another follower may have written it until now.
        let (saved, since) = read(path, topics)?.unzip();
        let since = since.flatten().filter(|since| boot_id().is_some_and(|id| id == since.boot_id));

        let topics = topics.clone();
        let checked_at = clock::monotonic();
        Ok((
            Self {
                path: resolved,
                topics,
                saved: saved.clone(),
                since,
                checked_at,
                output: SyncedOutput::default(),
                lock,
            },
            saved,
        ))
    }

    /// Returns a file that keeps the lock for as long as it is open.
    pub(super) fn share_lock(&self) -> Result<File, Error> {
        self.lock.try_clone().map_err(|error| Error::file("lock", &self.path, &error))
    }

    /// The uptime at which `--from now` began, unless the host has rebooted since.
    pub(super) fn since(&self) -> Option<Duration> {
        self.since.as_ref().map(|since| Duration::from_micros(since.uptime_us))
    }

    /// Notes that `--from now` begins at `uptime`, and returns that.
    pub(super) fn begin_at(&mut self, uptime: Duration) -> Duration {
        let uptime_us = u64::try_from(uptime.as_micros()).unwrap_or(0);
        self.since = boot_id().map(|boot_id| Since { boot_id, uptime_us });
        uptime
    }

    /// Whether the last call of [`CursorFile::save`] was a while ago.
    pub(super) fn is_due(&self) -> bool {
        clock::monotonic().since(self.checked_at) >= SKIPPED_INTERVAL
    }

    /// Returns once the cursor is on disk. A crash leaves either the old file or the new one.
    pub(super) fn save(&mut self, cursor: &Cursor) -> Result<(), Error> {
        self.save_after(cursor, || platform::sync(io::stdout()))
    }

    fn save_after(
        &mut self,
        cursor: &Cursor,
        sync_output: impl Fn() -> Result<(), Errno>,
    ) -> Result<(), Error> {
        self.checked_at = clock::monotonic();
        if self.saved.as_ref() == Some(cursor) {
            return Ok(());
        }

        let text = cursor_format::encode(&self.topics, cursor, self.since.as_ref());
        if text.len() > BYTES_MAX {
            return Err(Error::failed(
                format!("cannot write {}", self.path.display()),
                FormatError::TooLarge.to_string(),
                "remove it, and start again with --from now",
            ));
        }

        self.output.sync_with(sync_output)?;
        replace(&self.path, &text).map_err(|error| Error::file("write", &self.path, &error))?;
        self.saved = Some(cursor.clone());
        Ok(())
    }
}

fn read(path: &Path, topics: &Topics) -> Result<Option<(Cursor, Option<Since>)>, Error> {
    let refusal = |why: String, next: &str| {
        Error::usage(format!("cannot use {} as a cursor", path.display()), why, next)
    };
    let another = "give --cursor a file that does not exist yet";

    match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound && !path.is_symlink() => return Ok(None),
        Err(error) => return Err(Error::file("read", path, &error)),
        Ok(found) if !found.is_file() => {
            return Err(refusal("it is not a regular file".into(), another));
        }
        Ok(_) => {}
    }

    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| Error::file("read", path, &error))?;

    let (saved_topics, cursor, since) = cursor_format::decode(&bytes).map_err(|error| {
        let next = match error {
            FormatError::Newer(_) => "use the release that wrote it, or a later one",
            FormatError::Corrupt(_) => "restore it, or remove it to begin at --from again",
            FormatError::Empty => "remove it; the command creates the file itself",
            FormatError::Foreign | FormatError::TooLarge | FormatError::LongText => another,
        };
        refusal(error.to_string(), next)
    })?;

    if saved_topics != *topics {
        // It has skipped messages of other topics, which would be lost without a gap.
        let why = format!("it follows {saved_topics}, not {topics}");
        return Err(refusal(
            why,
            "use the same --topic or --topic-prefix as before, or another cursor file",
        ));
    }
    Ok(Some((cursor, since)))
}

fn lock(cursor: &Path, path: &Path) -> Result<File, Error> {
    let file = File::options().create(true).append(true).open(path);
    let file = file.map_err(|error| Error::file("create", path, &error))?;

    let deadline = clock::monotonic() + LOCK_TIMEOUT;
    let mut locked = file.try_lock();
    while matches!(locked, Err(TryLockError::WouldBlock)) && clock::monotonic() < deadline {
        thread::park_timeout(LOCK_TIMEOUT / 100);
        locked = file.try_lock();
    }

    match locked {
        Ok(()) => Ok(file),
        Err(TryLockError::Error(error)) => Err(Error::file("lock", path, &error)),
        Err(TryLockError::WouldBlock) => Err(Error::failed(
            format!("cannot use {} as a cursor", cursor.display()),
            "another follower is using it",
            "stop that follower, or give each its own cursor file",
        )),
    }
}

fn replace(path: &Path, text: &str) -> io::Result<()> {
    AtomicFile::new(path).locked().synced().write(|file| file.write_all(text.as_bytes()))?;
    File::open(path.parent().unwrap_or(path))?.sync_all()
}

fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt, PermissionsExt};

    use gossip_protocol::{MessageId, Position};

    use super::*;
    use crate::network::test_support::TempDir;

    fn after(sequence: u64) -> Cursor {
        vec![Position::new(MessageId::new(1, 1, sequence), None)].into()
    }

    #[test]
    fn failed_sync_of_output_stops_the_cursor() {
        let directory = TempDir::new();
        let path = directory.path().join("cursor");
        let (mut file, _) = CursorFile::open(&path, &Topics::default()).unwrap();
        file.save_after(&after(1), || Err(Errno::INVAL)).unwrap();
        file.save_after(&after(2), || Err(Errno::IO)).unwrap_err();
        file.save_after(&after(2), || Ok(())).unwrap_err();
        // Dropping it is not enough while the child process of another test shares the descriptor.
        file.lock.unlock().unwrap();
        assert_eq!(CursorFile::open(&path, &Topics::default()).unwrap().1, Some(after(1)));
    }

    #[test]
    fn replacing_keeps_the_mode() {
        let directory = TempDir::new();
        let path = directory.path().join("cursor");
        let (mut file, _) = CursorFile::open(&path, &Topics::default()).unwrap();
        file.save_after(&after(1), || Ok(())).unwrap();
        for mode in [0o600, 0o664] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            file.save_after(&after(mode.into()), || Ok(())).unwrap();
            assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, mode);
        }
    }
}
