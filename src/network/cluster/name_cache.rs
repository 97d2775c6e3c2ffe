//! The names of local nodes, kept for when a node is paused or has exited and cannot be asked.
//!
//! The cache lies beside the nodes' logs and is removed with them. If it is missing or unreadable,
//! such a node can still be selected by number.

use std::fs;
use std::io::Write;
use std::path::PathBuf;

use gossip_protocol::NodeId;
use serde::{Deserialize, Serialize};

use super::{Cluster, Names};
use crate::network::{ProcessId, Record, StateDir};
use crate::platform::atomic_file::AtomicFile;

const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Cache {
    version: u32,
    /// A name is valid for one process only, because a node may restart under another name.
    names: Vec<(NodeId, ProcessId, String)>,
}

impl StateDir {
    /// The cached names whose process is still the one in the record.
    pub(crate) fn cached_names(&self, record: &Record) -> Names {
        let bytes = self.name_cache(record).and_then(|path| fs::read(path).ok());
        let cache = bytes.and_then(|bytes| serde_json::from_slice::<Cache>(&bytes).ok());
        let names = cache.into_iter().filter(|it| it.version == VERSION).flat_map(|it| it.names);
        names
            .filter(|(node, process, _)| record.find(*node).is_ok_and(|it| it.process == *process))
            .map(|(node, _, name)| (node, name))
            .collect()
    }

    /// Adds the names of the cluster's local nodes to the cache, if it can be written.
    pub(crate) fn cache_names(&self, record: &Record, cluster: &Cluster) {
        let cached = self.cached_names(record);
        let mut names = cached.clone();
        let local = cluster.members().filter(|member| member.is_local);
        names.extend(local.filter_map(|member| Some((member.node, member.name()?.to_owned()))));
        let Some(path) = self.name_cache(record).filter(|_| names != cached) else { return };
        let entry = |(node, name)| Some((node, record.find(node).ok()?.process, name));
        let cache =
            Cache { version: VERSION, names: names.into_iter().filter_map(entry).collect() };
        let bytes = serde_json::to_vec(&cache).expect("the cache is plain data");
        let _ = AtomicFile::new(&path).write(|file| file.write_all(&bytes));
    }

    fn name_cache(&self, record: &Record) -> Option<PathBuf> {
        Some(self.directory(&record.name).ok()?.join("logs").join("names.json"))
    }
}
