//! The limits on the size of an experiment. Each is checked before the memory is allocated.

use super::error::{FileError, Limit};

impl Limit {
    pub(crate) fn max(self) -> u64 {
        match self {
            Self::Cases => 10_000,
            Self::Runs | Self::Nodes => 10_000_000,
            Self::SettingBytes => 32 << 20,
            Self::Checks => 1_000_000,
        }
    }

    pub(super) fn check(self, found: u64) -> Result<(), FileError> {
        if found > self.max() { Err(FileError::Limit { limit: self, found }) } else { Ok(()) }
    }
}
