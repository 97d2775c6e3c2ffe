//! Networks that release d697a66 started. They can be listed and stopped; their nodes speak wire
//! version 1 and an older control protocol, so no other command can use them.
//!
//! Their state is in `NAME` instead of `NAME@PLACE`. It is never rewritten, so that the program
//! that started them can still read it.

use std::fs;

use gossip_sim::topology::Kind;
use serde_json::{Value, json};

use crate::network::{
    Error, NetworkDir, Progress, RECORD_VERSION, Record, Settings, StateDir, StopReport,
};

/// A running network of release d697a66.
pub(crate) struct OldNetwork {
    directory: NetworkDir,
    pub(crate) record: Record,
}

impl OldNetwork {
    /// All that have a live node on this host.
    pub(crate) fn all(state: &StateDir) -> Vec<Self> {
        let entries = fs::read_dir(state.path()).into_iter().flatten().flatten();
        entries.filter_map(|entry| Self::open(state, entry.file_name().to_str()?)).collect()
    }

    /// The one that `name` refers to. A current network with the same name takes precedence.
    pub(crate) fn named(name: &str) -> Option<Self> {
        let state = StateDir::from_env().ok()?;
        let network = Self::open(&state, name)?;
        state.running().ok()?.iter().all(|current| current != name).then_some(network)
    }

    fn open(state: &StateDir, name: &str) -> Option<Self> {
        let path = state.directory(name).ok()?.with_file_name(name);
        let directory = NetworkDir { name: name.to_owned(), path };
        let record = read(&directory)?;
        record.any_up().then_some(Self { directory, record })
    }

    /// Ends the nodes and, if all of them ended, removes the state.
    pub(crate) fn stop(self, progress: &mut dyn FnMut(Progress)) -> Result<StopReport, Error> {
        let lock = self.directory.lock_existing()?;
        // The previous holder of the lock may have added nodes.
        let record = read(&self.directory).unwrap_or(self.record);
        self.directory.stop(&record, &lock, progress)
    }
}

/// Reads an old record. One from another boot or host is ignored: its pids mean nothing here.
fn read(directory: &NetworkDir) -> Option<Record> {
    let mut record: Value = serde_json::from_slice(&directory.read_bytes().ok()??).ok()?;
    let boot_id = crate::platform::boot_id()?;
    if record["version"] != RECORD_VERSION || record["boot_id"] != boot_id {
        return None;
    }

    record["kind"] = match record["kind"].take() {
        Value::Null => Value::Null,
        Value::String(kind) if kind == "powerlaw" => json!(Kind::POWERLAW),
        Value::String(kind) => json!({ "kind": kind }),
        random => json!({ "kind": "random", "degree": random["random"]["degree"] }),
    };

    // Nothing that lists or stops a network reads these.
    record["settings"] = json!(Settings::default());
    record["place"] = json!("");
    record["host"] = json!("");

    // `from_value` would compile a second deserialiser for the whole record.
    serde_json::from_slice(record.to_string().as_bytes()).ok()
}
