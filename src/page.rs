//! The interactive page, and the server behind `open-playground` and `open-network`.
//!
//! The page's files are in `page/web`. The server's threads pass its [`Call`]s to the command's own
//! thread, which owns the simulator or a [live](live::Live) network. `scripts/playground` builds
//! the same page into one file.

use crossbeam_channel::Sender;

pub(crate) mod live;
mod server;

pub(crate) use server::Server;

/// What a page wants from its source. Dropping the reply channel ends the connection.
#[derive(Debug)]
pub(crate) enum Call {
    /// Answer a JSON request with a JSON object, whose only key is `error` if it failed.
    Ask { request: Vec<u8>, reply: Sender<String> },
    /// Send the next batch of events after a cursor, once there is one.
    Read { cursor: String, is_first: bool, reply: Sender<Batch> },
}

/// Events for a page.
#[derive(Debug)]
pub(crate) struct Batch {
    json: String,
    /// Where the next batch begins, or `None` if this is the last.
    next: Option<String>,
}
