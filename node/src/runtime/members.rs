//! Lets other threads read and change the member table.
//!
//! A reader asks for the changes after its cursor, and the loop answers as soon as there are any.
//! Nothing is queued for a reader that does not ask.

use std::time::Duration;

use crossbeam_channel::Sender;
use gossip_protocol::members::{Changes, Cursor, Error, Event, Follower, Tags};
use gossip_protocol::{Monotonic, Node, NodeId, Now};

use super::caller::Caller;
use super::command_queue::{ANSWER_TIMEOUT, Unanswered};
use super::{Runtime, clock};

/// How long the loop waits for a change before it answers with none. The reader can then check
/// whether its consumer still exists.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the next page of changes, or an empty page if nothing changes within a second. The outer
/// error means that the socket loop did not answer, and the inner one comes from the table.
pub(crate) async fn changes(
    caller: Caller<'_>,
    cursor: Cursor,
) -> Result<Result<Changes, Error>, Unanswered> {
    let answer = caller.ask(ANSWER_TIMEOUT, move |runtime, reply| {
        let until = runtime.clock.now().monotonic + CHANGE_TIMEOUT;
        runtime.member_waits.0.push(Wait { cursor, until, reply });
    });
    answer.await
}

/// Why a change to the tags was not saved.
#[cfg(feature = "control")]
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub enum PersistError {
    /// The node has no data directory. Nothing has changed.
    NoDataDir,
    /// The table refused the tags. Nothing has changed.
    Table(Error),
    /// The tags have changed, but the write failed for this reason. The node keeps trying.
    Unsaved(String),
}

/// Turns the changes to the table into events.
pub(crate) struct MemberReader {
    follower: Follower,
    first: Option<Changes>,
}

impl MemberReader {
    pub(crate) async fn new(caller: Caller<'_>) -> Result<Result<Self, Error>, Unanswered> {
        let first = changes(caller, Cursor::default()).await?;
        Ok(first.map(|first| Self { follower: Follower::default(), first: Some(first) }))
    }

    /// Returns the next events, which may be none, or `None` once the node has stopped.
    pub(crate) async fn read(&mut self, caller: Caller<'_>) -> Option<Vec<Event>> {
        let page = match self.first.take() {
            Some(first) => first,
            None => match changes(caller, self.follower.cursor()).await {
                Err(Unanswered::Busy) => Changes::none(self.follower.cursor()),
                page => page.ok()?.ok()?,
            },
        };
        Some(self.follower.apply_at(Duration::from_nanos(clock::monotonic().0), page))
    }
}

impl Runtime {
    /// Removes the tags with the keys in `remove`, and then adds or replaces those in `set`.
    /// Returns all tags of the node.
    pub(crate) fn update_tags(&mut self, set: Tags, remove: &[String]) -> Result<Tags, Error> {
        let mut tags = self.node.tags();
        tags.retain(|key, _| !remove.contains(key));
        tags.extend(set);
        self.node.replace_tags(tags.clone()).map(|()| tags)
    }

    pub(crate) fn forget_member(&mut self, node: NodeId) -> Result<(), Error> {
        self.node.forget_member(self.clock.now(), node)
    }
}

/// A reader's request for the changes after `cursor`, which times out at `until`.
#[derive(Debug)]
struct Wait {
    cursor: Cursor,
    until: Monotonic,
    reply: Sender<Result<Changes, Error>>,
}

/// The readers that wait for a change.
#[derive(Debug, Default)]
pub(super) struct MemberWaits(Vec<Wait>);

impl MemberWaits {
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.0.iter().map(|wait| wait.until).min()
    }

    /// Answers and removes the readers that have changes to read or have timed out.
    pub(super) fn serve(&mut self, now: Now, node: &Node) {
        self.0.retain(|wait| {
            let empty_if_timed_out =
                || (wait.until <= now.monotonic).then(|| Ok(Changes::none(wait.cursor)));
            let answer = node.member_changes(wait.cursor).transpose().or_else(empty_if_timed_out);
            let Some(answer) = answer else { return true };
            // The reader may have given up.
            let _ = wait.reply.try_send(answer);
            false
        });
    }
}
