//! Reports the messages that a stopping follower has read, and that the next one will not get.

use gossip_node::control::{Request, Response};
use gossip_protocol::{Holding, MessageId};

use super::{Args, Beginning};
use crate::cli::render::count;
use crate::cli::{Error, Global, follow};

/// Fails if the follower has the only copy of `first`, the oldest of the `unhandled` messages.
pub(super) fn check(
    global: &Global,
    args: &Args,
    first: MessageId,
    unhandled: u64,
) -> Result<(), Error> {
    if args.beginning() == Beginning::Retained || is_kept(global, args, first) == Some(true) {
        return Ok(());
    }
    Err(Error::failed(
        format!("discarded {} from the spool, beginning with {first}", count(unhandled, "message")),
        "they were not handled, and the node no longer has them all",
        "give the node a --data-dir, whose history keeps messages for a follower that is behind",
    ))
}

fn is_kept(global: &Global, args: &Args, id: MessageId) -> Option<bool> {
    let (record, node) = follow::find_again(global, &args.node).ok()??;
    let response = record.client(node).ok()?.excerpt(Request::Message(id)).ok()?.response;
    Some(matches!(response, Response::Message(Holding::Held(..))))
}
