//! The retained values of consumers. Each is a format byte and then bincode, and outlives releases.
//!
//! | Topic | Value | Written |
//! |---|---|---|
//! | `$consumer/KEY/control` | [`Control`] | By the first worker, and by operators |
//! | `$consumer/KEY/base` | [`Checkpoint`] with all positions | Every ten minutes at most, if there are many senders |
//! | `$consumer/KEY/state` | [`State`] | After handled items, once a second at most, and when workers come or go |
//! | `$consumer/absent` | The members that no longer count as missing | By the live member with the lowest number |
//!
//! `KEY` is a hash of the name, which may be too long for a topic. A worker's last position and its leaving are in
//! one value, so the next worker never has one without the other.

use std::fmt;

use gossip_protocol::{Cursor, MessageId, Origin, Topic, codec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Topics, WorkerState};

const FORMAT: u8 = 1;
const ABSENT: &str = "absent";

/// Stands for a consumer's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key(u128);

impl Key {
    pub(crate) fn of(name: &str) -> Self {
        let hash = blake3::hash(name.as_bytes());
        Self(hash.as_bytes().first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes)))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Control,
    Base,
    State,
}

impl Part {
    pub(super) const ALL: [Self; 3] = [Self::Control, Self::Base, Self::State];

    fn word(self) -> &'static str {
        match self {
            Self::Control => "control",
            Self::Base => "base",
            Self::State => "state",
        }
    }
}

/// What a topic holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    Of(Key, Part),
    Absent,
}

impl Place {
    pub(super) fn of_topic(topic: &Topic) -> Option<Self> {
        let rest = topic.as_str().strip_prefix(Topic::RESERVED_PREFIX)?;
        let Some((key, word)) = rest.split_once('/') else {
            return (rest == ABSENT).then_some(Self::Absent);
        };
        let part = Part::ALL.into_iter().find(|part| part.word() == word)?;
        Some(Self::Of(Key(u128::from_str_radix(key, 16).ok()?), part))
    }

    pub(super) fn topic(self) -> Topic {
        self.to_string().parse().expect("it is short, and has no control character")
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Topic::RESERVED_PREFIX)?;
        match self {
            Self::Of(Key(key), part) => write!(f, "{key:032x}/{}", part.word()),
            Self::Absent => f.write_str(ABSENT),
        }
    }
}

/// What a consumer is, and what operators have decided.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Control {
    pub(super) name: String,
    pub(super) topics: Topics,
    pub(super) generation: u64,
    pub(super) start: Cursor,
    pub(super) skips: Vec<MessageId>,
    /// Only in the value that creates the consumer: the time of the last removal that its writer knew of, or 0.
    pub(super) created_after: Option<u64>,
}

/// Positions that a consumer has passed. They count only in their generation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    pub(super) generation: u64,
    pub(super) cursor: Cursor,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    /// The nodes with workers, in the order in which they take over.
    pub(super) queue: Vec<Entry>,
    /// The positions beyond the start and the base.
    pub(super) recent: Checkpoint,
}

/// The workers of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) node: Origin,
    pub(super) workers: u32,
    /// Why none of them can work.
    pub(super) obstacle: Option<WorkerState>,
}

/// Returns the generation of a new consumer. Workers that create the same one agree on it, and it differs from that of
/// a consumer that was removed at the stamp `removed_at`.
pub(super) fn first_generation(topics: &Topics, start: &Cursor, removed_at: u64) -> u64 {
    let hash = blake3::hash(&codec::encode(&(topics, start, removed_at)));
    hash.as_bytes().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    codec::encode(&(FORMAT, value))
}

/// Returns `None` for another format. A later release may append fields to this one.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    codec::decode_prefix(bytes.strip_prefix(&[FORMAT])?).ok().map(|(value, _)| value)
}

/// Like [`decode`], with the default for a value that was cleared.
pub(super) fn decode_or_cleared<T: DeserializeOwned + Default>(bytes: &[u8]) -> Option<T> {
    if bytes.is_empty() { Some(T::default()) } else { decode(bytes) }
}
