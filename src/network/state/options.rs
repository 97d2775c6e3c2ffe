//! The settings of a launched network that its record cannot hold: `options.json`, beside it.
//!
//! The record's fields are fixed by earlier releases. A network with the defaults has no such file.

use std::fs::{self, File};
use std::io::Write;

use gossip_protocol::SlowPeers;
use serde::{Deserialize, Serialize};

use super::trusted_files::{open_to_write, read_file};
use super::{NetworkDir, Versioned, unless_gone};
use crate::network::{Error, Record};

/// The file's name, and the version of its format.
pub(super) const FILE: &str = "options.json";
const VERSION: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
struct Options {
    version: u32,
    /// Identifies the network, because release 577b404 leaves the file behind when it stops one.
    started_at: u64,
    slow_peers: SlowPeers,
}

impl NetworkDir {
    /// Call it with the lock held, before the record is written.
    pub(in crate::network) fn write_slow_peers(
        &self,
        record: &Record,
        slow_peers: SlowPeers,
    ) -> Result<(), Error> {
        let path = self.path.join(FILE);
        if slow_peers == SlowPeers::default() {
            return unless_gone(fs::remove_file(&path)).map_err(Error::state("remove", &path));
        }
        let options = Options { version: VERSION, started_at: record.started_at, slow_peers };
        let text = serde_json::to_vec(&options).expect("the options are plain data");
        let mut file = open_to_write(File::options().write(true).truncate(true), &path)?;
        file.write_all(&text).map_err(Error::state("write", &path))
    }

    /// The choice with which the network was started.
    pub(in crate::network) fn read_slow_peers(&self, record: &Record) -> Result<SlowPeers, Error> {
        let path = self.path.join(FILE);
        let Some((text, _)) = read_file(&path)? else { return Ok(SlowPeers::default()) };
        let corrupt =
            |error| Error::StateBroken(path.clone(), format!("truncated or corrupt: {error}"));
        let Versioned { version } = serde_json::from_slice(&text).map_err(corrupt)?;
        if version != VERSION {
            return Err(Error::StateVersion(path, version));
        }
        let options: Options = serde_json::from_slice(&text).map_err(corrupt)?;
        let is_current = options.started_at == record.started_at;
        Ok(if is_current { options.slow_peers } else { SlowPeers::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::ProcessId;
    use crate::network::test_support::{TempDir, record, remember};

    #[test]
    fn the_choice_applies_only_to_the_network_that_made_it() {
        let temp = TempDir::new();
        let record = record("default", &[ProcessId::current().unwrap()]);
        let dir = remember(&temp.state(), &record);
        assert_eq!(dir.read_slow_peers(&record).unwrap(), SlowPeers::Wait);
        dir.write_slow_peers(&record, SlowPeers::Skip).unwrap();
        assert_eq!(dir.read_slow_peers(&record).unwrap(), SlowPeers::Skip);
        let later = Record { started_at: record.started_at + 1, ..record };
        assert_eq!(dir.read_slow_peers(&later).unwrap(), SlowPeers::Wait);
    }
}
