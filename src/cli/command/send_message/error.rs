//! Explains why a node did not take a message that is valid.

use gossip_node::StorageFailure;
use gossip_protocol::{NodeId, RetainError};

use crate::cli::Error;
use crate::cli::render::count;

/// The node held the message until `--timeout`.
pub(super) fn held(node: NodeId, what: &str) -> Error {
    Error::failed(
        format!("node {node} did not accept {what} within --timeout"),
        "senders are held for a slow peer, or the node is busy; it was not sent",
        "send it again, or allow more time; `gossip status` names any slow peer",
    )
}

/// The node held the message for its disk until `--timeout`.
pub(super) fn slow_disk(node: NodeId, what: &str) -> Error {
    Error::failed(
        format!("node {node} did not accept {what} within --timeout"),
        "its disk is too far behind the commit interval; it was not sent",
        "send it again, allow more time, or move the data directory to a faster disk",
    )
}

/// The node held the message until `--timeout`, so as not to evict those that only it has.
pub(super) fn only_copies(node: NodeId, what: &str) -> Error {
    Error::failed(
        format!("node {node} did not accept {what} within --timeout"),
        "the node is cut off, and full of messages that no other node has; it was not sent",
        "restore its network and send it again; if the missing members that `gossip status` lists \
         are gone for good, run `gossip forget-member` for each, or restart the node with --slow-peers skip",
    )
}

/// The node held a retained message until the timeout.
pub(super) fn not_caught_up(node: NodeId, what: &str) -> Error {
    Error::failed(
        format!("node {node} did not accept {what} in time"),
        "the node has not caught up since its start, so an older value could win; it was not sent",
        "check its neighbours with `gossip status`, allow more time with --timeout, or send from \
         another node",
    )
}

/// The node held the message until the timeout, because it could not have been confirmed.
pub(super) fn too_few_members(node: NodeId, what: &str, alive: usize, wanted: usize) -> Error {
    Error::failed(
        format!("node {node} did not accept {what} in time"),
        format!(
            "it needs {}, and reaches {alive}; it was not sent",
            count(wanted as u64, "other node")
        ),
        "send it again once more members are alive, or from another node; `gossip status` shows \
         the network's health",
    )
}

/// A retained message exceeds a limit.
pub(super) fn not_retained(node: NodeId, what: &str, why: &RetainError) -> Error {
    let next = match why {
        RetainError::TooManyTopics { .. } => {
            "reuse a topic, or raise the limit id-ranges-max on all nodes, by 10 for each topic"
        }
        _ => "shorten it, or clear other values with --retain --clear",
    };
    Error::failed(
        format!("node {node} did not accept {what}"),
        format!("{why}; it was not sent"),
        next,
    )
}

/// The node cannot write to its data directory.
pub(super) fn unsaved(node: NodeId, what: &str, failure: &StorageFailure) -> Error {
    let remedy = "free disk space or repair the disk, or send from another node";
    if !failure.was_relayed {
        let why = format!("{failure}; it was not sent");
        return Error::failed(format!("node {node} did not accept {what}"), why, remedy);
    }
    Error::failed(
        format!("node {node} relayed {what}, but could not save it"),
        failure.to_string(),
        format!(
            "{remedy}; it is lost only if all its holders crash, and resending may duplicate it"
        ),
    )
    .with_message_ids(&failure.ids)
}
