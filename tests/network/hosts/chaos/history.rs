//! What the users of a cluster have observed: sends, confirmations and reads.

use std::collections::BTreeMap;
use std::fmt;

pub(super) struct History {
    /// Every message that a client tried to send. Its index is its *serial number*.
    pub(super) sent: Vec<Sent>,
    /// The id of each confirmed message, by serial number.
    pub(super) confirmed: BTreeMap<usize, Id>,
    /// What the follower of each host has read, in order and across its restarts.
    pub(super) reads: BTreeMap<u8, Vec<Read>>,
}

#[derive(Clone)]
pub(super) struct Sent {
    pub(super) client: Client,
    /// Begins with the serial number and a space, so no two texts are equal.
    pub(super) text: String,
}

/// A program that sends messages, one after another, through the node of one host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Client {
    pub(super) host: u8,
    pub(super) interface: Interface,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Interface {
    Pipe,
    Http,
}

#[derive(Clone)]
pub(super) enum Read {
    Message { id: Id, text: String },
    Gap { first: Id, last: Id },
}

/// A message id. Ids sort by sender first, so a range within one sender has no other's ids.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id {
    pub(super) sender: Sender,
    pub(super) sequence: u64,
}

/// One start of a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Sender {
    node: u32,
    /// The end of its ids from the `@` on, if they have one.
    suffix: String,
}

impl Read {
    pub(super) fn first(&self) -> &Id {
        match self {
            Self::Message { id, .. } | Self::Gap { first: id, .. } => id,
        }
    }

    pub(super) fn last(&self) -> &Id {
        match self {
            Self::Message { id, .. } | Self::Gap { last: id, .. } => id,
        }
    }
}

impl Id {
    /// Parses an id as the program prints it, such as `8.1` or `8.1@2`.
    pub(super) fn parse(text: &str) -> Self {
        let (numbers, suffix) = text.split_at(text.find('@').unwrap_or(text.len()));
        let (node, sequence) = numbers.split_once('.').expect("an id has a dot");
        let sender = Sender { node: node.parse().unwrap(), suffix: suffix.to_owned() };
        Self { sender, sequence: sequence.parse().unwrap() }
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}{}", self.sender.node, self.sequence, self.sender.suffix)
    }
}
