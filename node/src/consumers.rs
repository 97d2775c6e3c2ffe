//! Named consumers: the cluster keeps a consumer's position, and one of its workers is active.
//!
//! This needs no consensus, because delivery is at least once. A consumer is three retained values,
//! which any node may overwrite:
//!
//! - **Positions only grow.** A node merges all that it sees of one *generation*, sender by sender, so a stale
//!   write can cause repeats but no loss. A reset begins a new generation.
//! - **The first live node in the queue is active.** A node with workers adds itself at the back, and does so
//!   again if a concurrent write has dropped it. It begins once its place has lasted for a second.
//! - **Only the larger side of a partition works**, as the node's view of the members tells.
//!
//! The `Table` has these rules, and is pure: the runtime feeds it values, views and the time, and sends what it
//! writes. A worker *checks in* to acknowledge items, renew its lease and learn its [`Duty`].

use std::fmt;
use std::time::Duration;

use gossip_protocol::{
    ClusterOptions, Cursor, Item, MessageId, NodeId, Position, RetainError, StartAt, Topic, Wall,
};
use serde::{Deserialize, Serialize};

mod consumer;
mod progress;
mod table;
#[cfg(test)]
mod tests;
mod values;
mod view;

pub(crate) use table::{Table, Unread, Write};
pub(crate) use values::Key;
pub(crate) use view::Members;

/// The most consumers in a cluster. Each takes three of its 10,000 retained topics.
pub(crate) const CONSUMERS_MAX: usize = 2_000;
/// The most messages that wait to be skipped by one consumer.
const SKIPS_MAX: usize = 1_000;
/// The longest that a [`CheckIn`] waits for a change.
pub const CHECK_IN_WAIT_MAX: Duration = Duration::from_secs(3);

/// Why a consumer or a worker was refused. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum ConsumerError {
    /// The name is empty, is too long, or has a control character.
    #[error(
        "a consumer's name has 1 to {} bytes, and no control character",
        ClusterOptions::NAME_BYTES_MAX
    )]
    InvalidName,
    /// A consumer cannot begin with memory or with retained values.
    #[error("a consumer can begin only at the start, now, a time or a cursor")]
    InvalidStart,
    /// No worker has created it.
    #[error("the cluster has no consumer of that name")]
    NotFound,
    /// The consumer was created for these topics, and has skipped all others.
    #[error("it follows {0}, and has skipped all others")]
    OtherTopics(Topics),
    /// The consumer cannot be removed while it has this many workers.
    #[error("it still has workers ({0})")]
    HasWorkers(u32),
    /// The message cannot be skipped, because the consumer has handled it.
    #[error("it has passed message {0} already")]
    AlreadyPassed(MessageId),
    /// The message cannot be skipped, because the node has not heard of it.
    #[error("the node knows no message {0}")]
    UnknownMessage(MessageId),
    /// The id has no incarnation, and fits these two messages that wait.
    #[error("the id may mean {0} or {1}")]
    AmbiguousId(MessageId, MessageId),
    /// The cluster has 2,000 consumers.
    #[error("a cluster can have at most {CONSUMERS_MAX} consumers")]
    TooManyConsumers,
    /// The consumer has yet to reach 1,000 messages that it should skip.
    #[error("at most {SKIPS_MAX} messages can wait to be skipped")]
    TooManySkips,
    /// A member runs a release that would show the consumer's position to its followers.
    #[error("node {node} runs gossip {version}, which has no named consumers")]
    OldMember {
        /// The member.
        node: NodeId,
        /// Its version.
        version: String,
    },
    /// The node cannot tell which workers are alive.
    #[error("the node keeps no member table")]
    NoMemberTable,
    /// The node may not know the consumer's current state.
    #[error("the node has not caught up with its cluster")]
    NotCaughtUp,
    /// The consumer does not fit among the retained values.
    #[error(transparent)]
    NoRoom(#[from] RetainError),
}

/// The topics of a consumer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Topics {
    /// Every topic.
    #[default]
    All,
    /// Only this one.
    One(Topic),
    /// Those that begin with this.
    Prefix(Topic),
}

impl Topics {
    /// Returns what each of them begins with.
    pub(crate) fn start(&self) -> Option<&Topic> {
        match self {
            Self::All => None,
            Self::One(topic) | Self::Prefix(topic) => Some(topic),
        }
    }
}

impl fmt::Display for Topics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all topics"),
            Self::One(topic) => write!(f, "topic '{topic}'"),
            Self::Prefix(prefix) => write!(f, "the topics that begin with '{prefix}'"),
        }
    }
}

/// A consumer, as one node sees it; see [`Handle::consumers`](crate::Handle::consumers).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ConsumerInfo {
    /// Its name.
    pub name: String,
    /// What it follows.
    pub topics: Topics,
    /// Its workers on all nodes, in the order in which they would take over.
    pub workers: Vec<WorkerInfo>,
    /// `None` while the node is cut off, or has not read far enough to tell.
    pub lag: Option<Lag>,
}

/// One worker of a consumer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WorkerInfo {
    /// The node to which it is connected.
    pub node: NodeId,
    /// That node's name.
    pub node_name: Option<String>,
    /// Whether it works, or why not.
    pub state: WorkerState,
}

/// Whether a worker gets messages, or why not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum WorkerState {
    /// It gets the messages.
    Active,
    /// It is first in line, and begins within a second.
    Starting,
    /// Another worker comes before it.
    Standby,
    /// Its node has not caught up with the cluster, or is stopping.
    CutOff,
    /// Its node does not see more live members than missing ones.
    Minority,
}

/// What a consumer has yet to handle. Other topics do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Lag {
    /// The messages that wait.
    pub messages: u64,
    /// The gaps that wait.
    pub gaps: u64,
    /// Whether there may be more, because the node has stopped counting.
    pub is_lower_bound: bool,
    /// The next message, or the first id of the next gap.
    pub oldest: Option<MessageId>,
    /// How long ago that was sent. For a gap, it is a lower bound.
    pub time: Duration,
}

/// What a reset has changed; see [`Handle::reset_consumer`](crate::Handle::reset_consumer).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Reset {
    /// What was waiting, if the node could tell.
    pub before: Option<Lag>,
    /// What is waiting at the new position.
    pub after: Option<Lag>,
}

/// Where a consumer begins. Not a stable API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Start {
    /// After the messages that the node knows of.
    Now,
    /// After these positions.
    Cursor(Cursor),
}

impl TryFrom<StartAt> for Start {
    type Error = ConsumerError;

    fn try_from(start: StartAt) -> Result<Self, ConsumerError> {
        let from = |time| Self::Cursor(vec![Position::of_sent_from(time)].into());
        match start {
            StartAt::Now => Ok(Self::Now),
            StartAt::Beginning => Ok(from(Wall(0))),
            StartAt::Time(time) => Ok(from(time)),
            StartAt::Cursor(cursor) => Ok(Self::Cursor(cursor)),
            _ => Err(ConsumerError::InvalidStart),
        }
    }
}

/// What an operator can do to a consumer. Not a stable API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Moves its position.
    Reset(Start),
    /// Leaves out a message, or the gap that includes it.
    Skip(MessageId),
    /// Deletes it.
    Remove,
}

/// What a worker tells its node. Not a stable API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckIn {
    /// The consumer's name.
    pub name: String,
    /// What the worker follows.
    pub topics: Topics,
    /// Where the consumer begins, if it does not exist.
    pub start: Start,
    /// Tells the worker from the others of its node.
    pub worker: u64,
    /// Whether it works on every side of a partition.
    pub ignores_partitions: bool,
    /// How long it stays active without another check-in. With zero, it leaves.
    pub lease: Duration,
    /// The [`Shift::term`] that it has, or else why it was last told to wait.
    pub knows: Option<Standing>,
    /// What it has handled since its last check-in.
    pub ack: Option<Ack>,
    /// How long the answer may wait for a change of its standing, up to [`CHECK_IN_WAIT_MAX`].
    pub wait: Duration,
}

impl CheckIn {
    /// Returns the first check-in of a new worker.
    ///
    /// # Errors
    ///
    /// Fails for an invalid name or start.
    pub fn new(
        name: &str,
        topics: Topics,
        start: StartAt,
        lease: Duration,
    ) -> Result<Self, ConsumerError> {
        check_name(name)?;
        Ok(Self {
            name: name.into(),
            topics,
            start: start.try_into()?,
            worker: draw_id(),
            ignores_partitions: false,
            lease,
            knows: None,
            ack: None,
            wait: Duration::ZERO,
        })
    }
}

/// Positions that a worker has passed. Not a stable API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ack {
    /// The [`Shift::generation`] in which it has passed them.
    pub generation: u64,
    /// They may include those that it has acknowledged before.
    pub positions: Vec<Position>,
    /// False if it has only skipped other topics.
    pub has_handled: bool,
}

/// The answer to a [`CheckIn`]. Not a stable API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Duty {
    /// The worker is active.
    Work(Shift),
    /// It is not, for this reason.
    Wait(WorkerState),
}

/// The part of a [`Duty`] whose change ends the wait of a [`CheckIn`]. Not a stable API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    /// See [`Shift::term`].
    Term(u64),
    /// See [`Duty::Wait`].
    Waiting(WorkerState),
}

impl Duty {
    /// Returns what to put in [`CheckIn::knows`].
    #[must_use]
    pub fn standing(&self) -> Standing {
        match self {
            Self::Work(shift) => Standing::Term(shift.term),
            Self::Wait(state) => Standing::Waiting(*state),
        }
    }
}

/// One worker's time of being active, without a reset. Not a stable API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shift {
    /// Identifies it. A worker that gets another term drops what it has read.
    pub term: u64,
    /// Changes with each reset.
    pub generation: u64,
    /// Where to read from, unless the worker knows the term already.
    pub cursor: Option<Cursor>,
    /// The messages to leave out.
    pub skips: Vec<MessageId>,
}

impl Shift {
    /// Returns whether an operator has told the consumer to skip this item.
    #[must_use]
    pub fn skips(&self, item: &Item) -> bool {
        self.skips.iter().any(|id| match item {
            Item::Message(message) => message.id == *id,
            Item::Gap(gap) => gap.contains(*id),
        })
    }
}

/// Checks a consumer's name. Not a stable API.
///
/// # Errors
///
/// [`ConsumerError::InvalidName`].
pub fn check_name(name: &str) -> Result<(), ConsumerError> {
    let is_valid = (1..=ClusterOptions::NAME_BYTES_MAX).contains(&name.len())
        && !name.contains(char::is_control);
    is_valid.then_some(()).ok_or(ConsumerError::InvalidName)
}

/// Returns a number that no other worker, term or generation has.
pub(crate) fn draw_id() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(())
}
