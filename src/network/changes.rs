//! Notifications of changes to a network's record, such as new nodes or faults.

use rustix::io::Errno;

use super::{Error, StateDir};
use crate::platform::Watch;

/// Watches a network's record.
#[derive(Debug)]
pub(crate) struct Changes(Watch);

impl StateDir {
    /// Starts watching a network's record for changes.
    ///
    /// # Errors
    ///
    /// Fails if the network does not exist or an inotify limit is reached.
    pub(crate) fn changes(&self, name: &str) -> Result<Changes, Error> {
        let dir = self.network(name)?;
        let failed = |error: Errno| match error {
            Errno::NOENT => dir.not_running(),
            Errno::MFILE => Error::TooManyWatches("fs.inotify.max_user_instances"),
            Errno::NOSPC => Error::TooManyWatches("fs.inotify.max_user_watches"),
            error => Error::System("watch the network's state", error.into()),
        };
        Watch::new(&dir.record_file()).map(Changes).map_err(failed)
    }
}

impl Changes {
    /// Blocks until one or more changes occur. Returns `false` if the network's state was removed.
    pub(crate) fn wait(&mut self) -> bool {
        self.0.wait()
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::ProcessId;
    use super::super::test_support::{TempDir, record, write_record};
    use super::*;

    #[test]
    fn reports_changes_and_removal() {
        let temp = TempDir::new();
        let state = temp.state();
        assert_matches!(state.changes("default"), Err(Error::NotRunning(..)));
        let record = record("default", &[ProcessId::current().unwrap()]);
        write_record(&state, &record);
        let mut changes = state.changes("default").unwrap();
        write_record(&state, &record);
        assert!(changes.wait());
        std::fs::remove_dir_all(state.network("default").unwrap().path).unwrap();
        assert!(!changes.wait());
    }
}
