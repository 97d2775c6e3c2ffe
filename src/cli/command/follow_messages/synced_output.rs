//! Makes sure that printed lines are on disk before a position passes them.

use std::io;

use rustix::io::Errno;

use crate::cli::Error;
use crate::platform;

#[derive(Debug, Default)]
pub(super) struct SyncedOutput {
    /// The kernel reports lost data only once, so a later sync that succeeds proves nothing.
    error: Option<Errno>,
}

impl SyncedOutput {
    pub(super) fn sync(&mut self) -> Result<(), Error> {
        self.sync_with(|| platform::sync(io::stdout()))
    }

    pub(super) fn sync_with(&mut self, sync: impl Fn() -> Result<(), Errno>) -> Result<(), Error> {
        // A pipe or terminal has no sync.
        let is_loss = |error: &Errno| ![Errno::INVAL, Errno::NOTSUP, Errno::BADF].contains(error);
        self.error = self.error.or_else(|| rustix::io::retry_on_intr(&sync).err().filter(is_loss));

        self.error.map_or(Ok(()), |error| {
            Err(Error::failed(
                "cannot sync the output to disk",
                io::Error::from(error).to_string(),
                "check that disk and run the command again; the cursor has not advanced",
            ))
        })
    }
}
