//! The member table: who is in the cluster, with each member's name, address, version and tags.
//!
//! Turn it on with [`NodeOptions::member_table`](crate::NodeOptions::member_table). Read it with
//! [`Node::member_table`](crate::Node::member_table), and follow it with
//! [`Node::member_events`](crate::Node::member_events). Delivery of messages does not depend on it.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::ids::{Incarnation, NodeId};

mod follower;

pub use follower::Follower;
#[doc(hidden)]
pub use follower::{Changes, Cursor};

/// The most entries in a table, including members that have departed.
pub const MEMBERS_MAX: usize = 20_000;
/// The most bytes in the keys and values of one member's tags.
pub const TAG_BYTES_MAX: usize = 4_096;
/// The most tags of one member.
pub const TAGS_MAX: usize = 256;

/// A member's tags, by key; see [`validate_tags`].
pub type Tags = BTreeMap<String, String>;

/// A copy of a node's member table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Table {
    /// The members in order of number, including this node and those that departed in the last
    /// five minutes. [`Table::live`] leaves those out.
    pub members: Vec<Member>,
    /// False if members or changes may be missing: the node is joining or cut off, the table is
    /// full, or the cluster has nodes without a table.
    pub is_complete: bool,
}

impl Table {
    /// Returns the members that are [alive](State::Alive), including this node.
    pub fn live(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.state == State::Alive)
    }
}

/// One entry of a member table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Member {
    /// Its number, which identifies it.
    pub node: NodeId,
    /// Its incarnation, which changes when it restarts.
    pub incarnation: Incarnation,
    /// Its name, if it has one.
    pub name: Option<String>,
    /// Its advertised address, or else the one at which its peers see it. `None` only for this
    /// node, if it listens on all addresses and has never had a peer.
    pub addr: Option<SocketAddr>,
    /// The version of its protocol crate, such as `0.1.2`.
    pub version: String,
    /// Whether it is running.
    pub state: State,
    /// Its tags.
    pub tags: Tags,
}

/// A member that has failed or not been heard of since a restart, and has neither left nor been
/// forgotten. Not a stable API.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Missing {
    pub node: NodeId,
    pub name: Option<String>,
}

/// Whether a member is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum State {
    /// It is running.
    Alive,
    /// It stopped cleanly.
    Left,
    /// It has crashed, is suspended, or is behind a partition.
    Failed,
}

/// A change to one member.
///
/// A member's events begin with `Joined`, followed by any number of `Updated`, and then by `Left`
/// or `Failed`. After that it is `Forgotten`, or it joins again.
///
/// A member departs before another takes its name or address. If it has not departed after 10 s, or
/// a minute on a node that has just started, both are reported as alive. So they are at once if both
/// are in the first listing, or have different ports on one host. The departure of one is then
/// followed by `Updated` for the other. If a new number has both the name and the address of an old
/// one, the old number is forgotten at once.
///
/// A clean stop is reported as `Failed` if no table remembers it any more: after five minutes, or
/// after a restart of the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Event {
    /// What happened.
    pub kind: EventKind,
    /// The member after the change, or as it was last known.
    pub member: Member,
}

/// What happened to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "MemberEventKind"))]
pub enum EventKind {
    /// It is alive, and was unknown or had departed.
    Joined,
    /// Its tags or address changed, or it restarted.
    Updated,
    /// It stopped cleanly.
    Left,
    /// It is gone, and is not known to have stopped cleanly.
    Failed,
    /// It is no longer in the table.
    Forgotten,
}

/// Why an operation on the member table failed. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The node keeps no member table.
    #[error("the member table is off")]
    Off,
    /// Only a member that has failed or left can be forgotten.
    #[error("node {0} is alive")]
    Alive(NodeId),
    /// A key is empty or contains `=`, or a key or value contains a control character.
    #[error("a tag needs a key without '=', and must not contain control characters")]
    InvalidTag,
    /// The tags exceed [`TAGS_MAX`] or [`TAG_BYTES_MAX`].
    #[error(
        "a member can have at most {TAGS_MAX} tags, with {TAG_BYTES_MAX} bytes of keys and values"
    )]
    TagsTooLarge,
}

/// Checks the tags of one member.
///
/// # Errors
///
/// [`Error::InvalidTag`] or [`Error::TagsTooLarge`].
pub fn validate_tags(tags: &Tags) -> Result<(), Error> {
    let bytes: usize = tags.iter().map(|(key, value)| key.len() + value.len()).sum();
    if tags.len() > TAGS_MAX || bytes > TAG_BYTES_MAX {
        return Err(Error::TagsTooLarge);
    }
    let is_valid = |(key, value): (&String, &String)| {
        !key.is_empty()
            && !key.contains('=')
            && !key.chars().chain(value.chars()).any(char::is_control)
    };
    if tags.iter().all(is_valid) { Ok(()) } else { Err(Error::InvalidTag) }
}
