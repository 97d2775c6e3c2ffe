//! What `follow-messages` and `follow-members` share.

use std::time::Duration;

use gossip_protocol::NodeId;

use super::args::node_choice::NodeChoice;
use super::{Error, Global};
use crate::network::{Record, StateDir};

pub(super) mod cursor_format;
mod guard;
mod handler;
mod session;
mod stop;

pub(super) use handler::{Handler, Job};
pub(super) use stop::Stop;

/// The bounds of the time between two attempts to reconnect, which doubles.
pub(super) const RECONNECT_MIN: Duration = Duration::from_millis(25);
pub(super) const RECONNECT_MAX: Duration = Duration::from_millis(500);

/// An empty command, as from an unset shell variable, would succeed and discard every event.
pub(super) fn shell_command(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() { Err("the command is empty") } else { Ok(text.to_owned()) }
}

/// Resolves a node again. Its port and key may have changed, and so may its number unless it was
/// selected by number. Returns `None` while the network is not running.
pub(super) fn find_again(
    global: &Global,
    choice: &NodeChoice,
) -> Result<Option<(Record, NodeId)>, Error> {
    let Some(record) = StateDir::from_env()?.peek(&global.network)? else { return Ok(None) };
    let node = match choice {
        NodeChoice::Number(node) => *node,
        choice => choice.local(global)?,
    };
    Ok(Some((record, node)))
}
