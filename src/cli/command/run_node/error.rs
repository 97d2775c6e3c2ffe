//! Explains why a node cannot start, or did not stop cleanly.

use std::path::Path;

use gossip_node::{ShutdownError, SpawnError, StorageError, runtime};
use gossip_protocol::NodeId;

use super::CANNOT_RUN;
use crate::cli::Error;
use crate::cli::error::{not_listening, reason};
use crate::network;

pub(super) fn cannot_start(node: NodeId, error: SpawnError) -> Error {
    let why = error.to_string();
    match error {
        SpawnError::Runtime(error) => error.into(),
        SpawnError::Metrics(addr, error) => {
            network::Error::NoMetrics(node, not_listening(addr, &error)).into()
        }
        SpawnError::Storage(error) => unusable_directory(&error),
        SpawnError::MinMembers => Error::min_members_without_table(),
        SpawnError::CommitInterval => Error::usage(
            "cannot use --commit-interval",
            "the node has no data directory to commit to",
            "add --data-dir, or leave out --commit-interval",
        ),
        SpawnError::Incarnation(_) => Error::usage(CANNOT_RUN, why, "omit --incarnation"),
        _ => Error::usage(CANNOT_RUN, why, "`gossip help run-node` shows the usage"),
    }
}

/// Exit code 2 is for what a restart cannot fix.
fn unusable_directory(error: &StorageError) -> Error {
    let why = error.to_string();
    let next = match error {
        StorageError::Locked { .. } => {
            return Error::failed(CANNOT_RUN, why, "stop that node, or use another directory");
        }
        StorageError::Full { .. } => {
            return Error::failed(CANNOT_RUN, why, "free some disk space and start the node again");
        }
        StorageError::Io { path, source } => {
            let why =
                format!("cannot access data directory {}: {}", path.display(), reason(source));
            return Error::failed(CANNOT_RUN, why, "check the path and its permissions");
        }
        StorageError::OtherCluster { fingerprint, .. } => &format!(
            "check --key-file and --cluster, or use an empty directory; if the directory is this \
             cluster's and has missed a key rotation, start once with --adopt-data-dir {fingerprint}"
        ),
        StorageError::Corrupt { .. } => {
            "restore it from a backup, or move it away; the node then fetches what its peers retain"
        }
        StorageError::Newer { .. } => "run the release that wrote it, or a later one",
        StorageError::OtherNode { .. } => "omit the node number, or use another directory",
        _ => "give --data-dir a directory that is empty or does not exist yet",
    };
    Error::usage(CANNOT_RUN, why, next)
}

pub(super) fn stopped(error: &ShutdownError, why: String, data_dir: Option<&Path>) -> Error {
    if let (ShutdownError::NumberTaken(addr), Some(path)) = (error, data_dir) {
        return Error::failed(
            "the node stopped",
            format!(
                "{}; the number is saved in data directory {}",
                runtime::Error::NumberTaken(*addr),
                path.display()
            ),
            "start with an empty directory, and no node number or another one; a copied directory \
             works only after the other node has stopped",
        );
    }
    match error {
        ShutdownError::NumberTaken(addr) => runtime::Error::NumberTaken(*addr).into(),
        ShutdownError::Undelivered(_) => Error::failed(
            "the node stopped with messages that may be lost",
            why,
            "have their senders send them again; with --data-dir, a node keeps such messages for its next start",
        ),
        ShutdownError::Storage(_) => Error::failed(
            "the node stopped without saving its last messages",
            why,
            "fix the cause and start the node again; it then fetches those that its peers have",
        ),
        _ => Error::failed("the node cannot run", why, "fix the cause and run it again"),
    }
}
