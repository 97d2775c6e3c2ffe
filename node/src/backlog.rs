//! Counts the items that a follower has taken from its node, and has not handled yet.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use gossip_protocol::{Item, Wall};
use serde::{Deserialize, Serialize};

use crate::sync::lock;

/// Batches share a time if they arrived within this long, or within this fraction of the backlog's age.
const RESOLUTION: Duration = Duration::from_secs(1);
const RESOLUTION_DIVISOR: u32 = 1_000;

/// A follower's items, of which it has handled the oldest. Not a stable API.
#[derive(Debug, Default)]
pub struct Backlog(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    handled: u64,
    read: u64,
    /// The value of `read` after each batch that is not handled, and when the node had received its first message.
    batches: VecDeque<(u64, Wall)>,
}

/// The size of a [`Backlog`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unhandled {
    /// Messages and gaps.
    pub items: u64,
    /// About when the node had received the oldest message.
    pub since: Option<Wall>,
}

impl Backlog {
    /// Adds the items of a batch.
    pub fn on_read(&self, items: &[Item]) {
        let mut state = lock(&self.0);
        let State { read, batches, .. } = &mut *state;
        *read += items.len() as u64;

        let time =
            |item: &Item| if let Item::Message(it) = item { Some(it.received_at) } else { None };
        let Some(at) = items.iter().find_map(time) else { return };
        let age = batches.front().map(|(_, oldest)| at.since(*oldest)).unwrap_or_default();
        match batches.back_mut() {
            Some((end, last)) if at.since(*last) < RESOLUTION.max(age / RESOLUTION_DIVISOR) => {
                *end = *read
            }
            _ => batches.push_back((*read, at)),
        }
    }

    /// Notes that this many items have been handled since the beginning.
    pub fn set_handled(&self, total: u64) {
        let mut state = lock(&self.0);
        let State { handled, batches, .. } = &mut *state;
        *handled = total.max(*handled);
        batches.drain(..batches.partition_point(|(end, _)| end <= handled));
    }

    /// Returns what is left.
    #[must_use]
    pub fn unhandled(&self) -> Unhandled {
        let state = lock(&self.0);
        let since = state.batches.front().map(|(_, at)| *at);
        Unhandled { items: state.read.saturating_sub(state.handled), since }
    }
}
