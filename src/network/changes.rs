//! Notifications of changes to a network's record, such as new nodes or faults.

use std::mem::MaybeUninit;

use rustix::fd::OwnedFd;
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;

use super::{Error, StateDir};

/// Holds a few dozen inotify events.
const BUFFER_BYTES: usize = 4_096;

/// Watches a network's record with inotify.
#[derive(Debug)]
pub struct Changes(OwnedFd);

impl StateDir {
    /// Starts watching a network's record for changes.
    ///
    /// # Errors
    ///
    /// Fails if the network does not exist or an inotify limit is reached.
    pub fn changes(&self, name: &str) -> Result<Changes, Error> {
        let dir = self.network(name)?;
        let failed = |error: Errno| match error {
            Errno::NOENT => dir.not_running(),
            Errno::MFILE => Error::TooManyWatches("fs.inotify.max_user_instances"),
            Errno::NOSPC => Error::TooManyWatches("fs.inotify.max_user_watches"),
            error => Error::System("watch the network's state", error.into()),
        };
        let inotify = inotify::init(CreateFlags::CLOEXEC).map_err(failed)?;
        // A record is written to another file, which is then renamed.
        let flags = WatchFlags::MOVED_TO | WatchFlags::ONLYDIR;
        inotify::add_watch(&inotify, &dir.path, flags).map_err(failed)?;
        Ok(Changes(inotify))
    }
}

impl Changes {
    /// Blocks until one or more changes occur. Returns `false` if the network's state was removed.
    pub fn wait(&mut self) -> bool {
        let mut buffer = [MaybeUninit::uninit(); BUFFER_BYTES];
        let mut reader = inotify::Reader::new(&self.0, &mut buffer);
        loop {
            match reader.next() {
                Ok(event) if event.events().contains(ReadFlags::IGNORED) => return false,
                Ok(_) => {}
                Err(Errno::INTR) => continue,
                Err(_) => return false,
            }
            if reader.is_buffer_empty() {
                return true;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::ProcessId;
    use super::super::test_support::{TempDir, record, remember};
    use super::*;

    #[test]
    fn a_change_is_told_and_so_is_the_end() {
        let temp = TempDir::new();
        let state = temp.state();
        assert!(matches!(state.changes("default"), Err(Error::NotRunning(..))));
        let record = record("default", &[ProcessId::current().unwrap()]);
        remember(&state, &record);
        let mut changes = state.changes("default").unwrap();
        remember(&state, &record);
        assert!(changes.wait());
        std::fs::remove_dir_all(state.network("default").unwrap().path).unwrap();
        assert!(!changes.wait());
    }
}
