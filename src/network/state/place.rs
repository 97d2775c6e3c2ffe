//! Identifies the boot and pid namespace (the "place") in which a network's pids are valid.
//!
//! Machines can share a home directory, and containers a volume. Each place therefore uses its own
//! directories, named `NETWORK@PLACE`, and never changes those of other places.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use serde::Deserialize;

use super::super::StateDir;
use super::trusted_files::read_file;
use crate::platform;

/// A network that was started on another machine, in another container or in an earlier boot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Elsewhere {
    /// Its name.
    pub(crate) name: String,
    /// The name of the host on which it was started.
    pub(crate) host: String,
    /// Its state directory.
    pub(crate) directory: PathBuf,
}

/// The host name in a record, which is all that is read of another place's record.
#[derive(Deserialize)]
struct RecordHost {
    host: String,
}

/// The place of this process.
pub(in crate::network) fn here() -> &'static str {
    static HERE: OnceLock<String> = OnceLock::new();
    HERE.get_or_init(|| {
        let boot = platform::boot_id().unwrap_or_default();
        let hash = blake3::hash(format!("{boot} {}", platform::pid_namespace()).as_bytes());
        hash.to_hex()[..16].to_owned()
    })
}

/// The name of this machine or container.
pub(crate) fn host() -> String {
    platform::host_name().unwrap_or_default()
}

/// Splits a directory name `NETWORK@PLACE` into its two parts.
pub(super) fn of(directory: &str) -> Option<(&str, &str)> {
    directory.split_once('@').filter(|(name, _)| super::check_name(name).is_ok())
}

/// The networks of other places that have a record in `state`, sorted by name.
pub(super) fn elsewhere(state: &Path) -> Vec<Elsewhere> {
    let entries = fs::read_dir(state).into_iter().flatten().flatten();
    let found = entries.filter_map(|entry| {
        let directory = entry.path();
        let (name, place) = of(directory.file_name()?.to_str()?)?;
        let record = directory.join("network.json");
        if place == here() || !record.exists() {
            return None;
        }

        let text = read_file(&record).ok().flatten().map(|(text, _)| text);
        let parsed = text.and_then(|text| serde_json::from_slice::<RecordHost>(&text).ok());
        let host = parsed.map_or("unknown".to_owned(), |parsed| parsed.host);
        Some(Elsewhere { name: name.to_owned(), host, directory })
    });

    let mut found: Vec<Elsewhere> = found.collect();
    found.sort_unstable_by(|one, other| one.directory.cmp(&other.directory));
    found
}

impl StateDir {
    /// Lists the networks of other machines, containers and boots in this state directory. No
    /// command changes them.
    #[must_use]
    pub(crate) fn elsewhere(&self) -> Vec<Elsewhere> {
        elsewhere(&self.0)
    }
}
