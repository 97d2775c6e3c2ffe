//! The settings of a launched network that its record cannot hold: `options.json`, beside it.
//!
//! The record's fields are fixed by earlier releases. A network with the defaults has no such file.

use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;

use gossip_protocol::{NodeOptions, Security};
use serde::{Deserialize, Serialize};

use super::trusted_files::{open_to_write, read_file};
use super::{NetworkDir, Versioned, ignore_not_found};
use crate::network::{Error, Record, StateDir};

/// The file's name, and the version of its format.
pub(super) const FILE: &str = "options.json";
const VERSION: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
struct Options {
    version: u32,
    /// Identifies the network, because release 577b404 leaves the file behind when it stops one.
    started_at: u64,
    #[serde(flatten)]
    node: LaunchOptions,
}

/// What every node of a network gets beside its configuration. It contains no secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LaunchOptions {
    #[serde(flatten)]
    pub(crate) node: NodeOptions,
    /// The nodes that do not relay other nodes' messages.
    pub(crate) non_relaying: Vec<u32>,
    pub(crate) security: Security,
    /// The absolute path of the key file to reload, for a network that joined a cluster.
    pub(crate) key_file: Option<PathBuf>,
}

impl StateDir {
    /// The options of the nodes that `start-network` launched for this network.
    pub(crate) fn node_options(&self, record: &Record) -> Result<NodeOptions, Error> {
        Ok(self.network(&record.name)?.read_options(record)?.node)
    }
}

impl NetworkDir {
    /// Call it with the lock held, before the record is written.
    pub(in crate::network) fn write_options(
        &self,
        record: &Record,
        node: &LaunchOptions,
    ) -> Result<(), Error> {
        let path = self.path.join(FILE);
        if *node == LaunchOptions::default() {
            return ignore_not_found(fs::remove_file(&path)).map_err(Error::state("remove", &path));
        }
        let options =
            Options { version: VERSION, started_at: record.started_at, node: node.clone() };
        let text = serde_json::to_vec(&options).expect("the options are plain data");
        let mut file = open_to_write(File::options().write(true).truncate(true), &path)?;
        file.write_all(&text).map_err(Error::state("write", &path))
    }

    /// The options with which the network was started.
    pub(in crate::network) fn read_options(&self, record: &Record) -> Result<LaunchOptions, Error> {
        let path = self.path.join(FILE);
        let Some((text, _)) = read_file(&path)? else { return Ok(LaunchOptions::default()) };
        let corrupt =
            |error| Error::StateBroken(path.clone(), format!("truncated or corrupt: {error}"));
        let Versioned { version } = serde_json::from_slice(&text).map_err(corrupt)?;
        if version != VERSION {
            return Err(Error::StateVersion(path, version));
        }
        let options: Options = serde_json::from_slice(&text).map_err(corrupt)?;
        let is_current = options.started_at == record.started_at;
        Ok(if is_current { options.node } else { LaunchOptions::default() })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use gossip_protocol::SlowPeers;

    use super::*;
    use crate::network::ProcessId;
    use crate::network::test_support::{TempDir, record, write_record};

    #[test]
    fn options_apply_only_to_their_network() {
        let temp = TempDir::new();
        let record = record("default", &[ProcessId::current().unwrap()]);
        let dir = write_record(&temp.state(), &record);
        assert_eq!(dir.read_options(&record).unwrap(), LaunchOptions::default());
        let mut options = LaunchOptions::default();
        options.node.retention_age = Some(Duration::from_secs(3));
        dir.write_options(&record, &options).unwrap();
        assert_eq!(temp.state().node_options(&record).unwrap(), options.node);
        let later = Record { started_at: record.started_at + 1, ..record };
        assert_eq!(dir.read_options(&later).unwrap(), LaunchOptions::default());
    }

    #[test]
    fn reads_the_file_of_0_1_1() {
        let text = r#"{"version":1,"started_at":7,"slow_peers":"skip","batch":{"secs":0,
            "nanos":5000000},"non_relaying":[2],"security":{"encryption":"off","label":null,
            "rekey_after":{"secs":120,"nanos":0}},"key_file":null}"#;
        let mut expected = LaunchOptions { non_relaying: vec![2], ..LaunchOptions::default() };
        expected.node.slow_peers = SlowPeers::Skip;
        expected.node.batch = Duration::from_millis(5);
        assert_eq!(serde_json::from_str::<Options>(text).unwrap().node, expected);
    }
}
