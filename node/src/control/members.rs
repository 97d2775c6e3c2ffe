//! The control requests for the member table, which are identified by the names below. Not a stable
//! API.
//!
//! On the wire each result is wrapped in `Some`, because the reply to a named request must
//! implement `Default`. The calls to `flatten` remove that wrapper.

use gossip_protocol::NodeId;
use gossip_protocol::members::{self, Changes, Cursor, Tags};
use serde::{Deserialize, Serialize};

use super::client::Error;
use super::payloads::PayloadClient;

pub(crate) const MEMBER_CHANGES: &str = "member-changes";
pub(crate) const UPDATE_TAGS: &str = "update-tags";
pub(crate) const PERSIST_TAGS: &str = "persist-tags";
pub(crate) const FORGET_MEMBER: &str = "forget-member";

/// A node's answer; `None` if its release has no member table.
pub type Answer<T> = Option<Result<T, members::Error>>;

/// Why a change to the tags was not saved.
#[derive(Debug, Serialize, Deserialize)]
pub enum PersistError {
    /// The node has no data directory. Nothing has changed.
    NoDataDir,
    /// The table refused the tags. Nothing has changed.
    Table(members::Error),
    /// The tags have changed, but the write failed for this reason. The node keeps trying.
    Unsaved(String),
}

/// Errors are those of [`Client::ask`](super::client::Client::ask).
#[doc(hidden)]
impl PayloadClient {
    /// Returns the next page of changes, or an empty page if nothing changes within a second.
    pub fn member_changes(&mut self, since: Cursor) -> Result<Answer<Changes>, Error> {
        Ok(self.ask_named(MEMBER_CHANGES, &since)?.flatten())
    }

    /// Removes the tags with the keys in `remove`, and then adds or replaces those in `set`.
    /// Returns all tags of the node.
    pub fn update_tags(&mut self, set: &Tags, remove: &[String]) -> Result<Answer<Tags>, Error> {
        Ok(self.ask_named(UPDATE_TAGS, &(set, remove))?.flatten())
    }

    /// Like [`PayloadClient::update_tags`], but also saves the change in the data directory.
    /// Returns `None` if the node's release or build cannot do that.
    pub fn persist_tags(
        &mut self,
        set: &Tags,
        remove: &[String],
    ) -> Result<Option<Result<Tags, PersistError>>, Error> {
        Ok(self.ask_named(PERSIST_TAGS, &(set, remove))?.flatten())
    }

    /// See [`Handle::forget_member`](crate::Handle::forget_member).
    pub fn forget_member(&mut self, node: NodeId) -> Result<Answer<()>, Error> {
        Ok(self.ask_named(FORGET_MEMBER, &node.0)?.flatten())
    }
}
