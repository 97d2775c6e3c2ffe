//! Reports the messages that a stopping follower has read, and that the next one will not get.

use gossip_node::control::{Client, FollowOptions, Request, Response};
use gossip_protocol::{Holding, Item, MessageId, Position, StartAt};

use super::source::Source;
use super::{Args, Beginning};
use crate::cli::render::count;
use crate::cli::{Error, Global, follow};

/// Fails if the follower has the only copy of `first`, the oldest of the `unhandled` messages.
pub(super) fn check(
    global: &Global,
    args: &Args,
    source: &Source,
    first: MessageId,
    unhandled: u64,
) -> Result<(), Error> {
    if args.beginning() == Beginning::Retained {
        return Ok(());
    }

    // A node that is down still has its history, but not its memory.
    let client = connect(global, args);
    let (is_kept, next) = if source.has_history() {
        (
            client.and_then(|client| is_in_gap(client, first)) != Some(true),
            "enlarge the node's history, which `gossip status` shows",
        )
    } else {
        (
            client.and_then(|client| is_in_memory(client, first)) == Some(true),
            "give the node a --data-dir, whose history keeps messages for a follower that is behind",
        )
    };
    if is_kept {
        return Ok(());
    }

    Err(Error::failed(
        format!("discarded {} from the spool, beginning with {first}", count(unhandled, "message")),
        "they were not handled, and the node no longer has them all",
        next,
    ))
}

fn connect(global: &Global, args: &Args) -> Option<Client> {
    let (record, node) = follow::find_again(global, &args.node).ok()??;
    record.client(node).ok()
}

/// Whether a follower whose next message is `id` gets a gap for it. Gaps come first in a batch.
fn is_in_gap(client: Client, id: MessageId) -> Option<bool> {
    let before = MessageId { sequence: id.sequence.saturating_sub(1), ..id };
    let start = StartAt::Cursor(vec![Position::new(before, None)].into());
    let batch = client.follow(None, &start, FollowOptions::default()).ok()?.read().ok()?;
    Some(batch.items.iter().any(|item| matches!(item, Item::Gap(gap) if gap.contains(id))))
}

fn is_in_memory(mut client: Client, id: MessageId) -> Option<bool> {
    let response = client.excerpt(Request::Message(id)).ok()?.response;
    Some(matches!(response, Response::Message(Holding::Held(..))))
}
