//! The record that nodes exchange about one member, and which of two such records wins.
//!
//! A *verdict* is another node's claim that the member has failed, has left or is forgotten. A
//! *run* is one start of the member's process. The *table clock* is the time since the cluster
//! began, which the nodes keep in step.

use std::cmp::Reverse;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::datagram::codec;
use crate::ids::set::mix;
use crate::ids::{Incarnation, NodeId};
use crate::members::{Member, State, Tags, validate_tags};

/// The maximum size of encoded [`Details`]. The largest valid details take about 5,000 bytes.
const DETAILS_BYTES_MAX: usize = 6 << 10;
/// How long a member that failed or left stays in the table.
pub(super) const DEPARTED_LIFETIME_MS: u64 = 300_000;
/// How long the record of a forgotten member stays in the table. It must outlive every record that
/// it replaces, including those on the other side of a partition.
const FORGOTTEN_LIFETIME_MS: u64 = 2 * DEPARTED_LIFETIME_MS;
/// Records expire at multiples of this, so that a mass failure costs few scans.
const EXPIRY_STEP_MS: u64 = 10_000;

/// One version of a member's state. Other nodes change only its status and its ending.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) node: NodeId,
    pub(super) incarnation: Incarnation,
    /// Starts at the incarnation, so that it usually exceeds the versions of earlier runs. If it
    /// does not, the member raises it on seeing the record of such a run.
    pub(super) version: u64,
    pub(super) status: Status,
    pub(super) addr: Option<SocketAddr>,
    /// Whether the member has a neighbour without a table.
    pub(super) is_border: bool,
    /// The encoded [`Details`], and optionally the [ending](Record::ending). They are passed on as
    /// bytes, so later releases can append fields.
    pub(super) details: Box<[u8]>,
}

/// A member's status. The variants are in ascending order of precedence, and their times are
/// milliseconds of the table clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Status {
    Alive,
    /// A verdict by another node. It takes effect at this time, unless the member overrides it.
    Failed(u64),
    /// The member stopped cleanly at this time.
    Left(u64),
    /// The member was removed at this time. The record remains as a tombstone, hidden from readers.
    Forgotten(u64),
}

/// The part of a record that describes the member to readers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Details {
    pub(super) name: Option<String>,
    /// The version of the member's protocol crate.
    pub(super) version: String,
    pub(super) tags: Tags,
}

impl Record {
    /// A live member without an address.
    pub(super) fn new(node: NodeId, incarnation: Incarnation, details: &Details) -> Self {
        let version = incarnation;
        let details = codec::encode(details).into();
        Self {
            node,
            incarnation,
            version,
            status: Status::Alive,
            addr: None,
            is_border: false,
            details,
        }
    }

    /// Of two records of a member, the one with the higher rank wins. Ranks compare by version,
    /// then incarnation, then the precedence of the status. Of two verdicts of the same kind, the
    /// earlier wins.
    pub(super) fn rank(&self) -> (u64, Incarnation, u8, Reverse<u64>) {
        let (precedence, at) = match self.status {
            Status::Alive => (0, 0),
            Status::Failed(at) => (1, at),
            Status::Left(at) => (2, at),
            Status::Forgotten(at) => (3, at),
        };
        (self.version, self.incarnation, precedence, Reverse(at))
    }

    /// A hash of the member's number and the record's rank. These determine all but the ending.
    pub(super) fn hash(&self) -> u64 {
        let (version, incarnation, precedence, Reverse(at)) = self.rank();
        let fields = [self.node.0.into(), version, incarnation, precedence.into(), at];
        fields.into_iter().fold(0, |hash, field| mix(hash ^ field))
    }

    /// When every node removes the record, by the table clock; `None` while the member is alive.
    pub(super) fn expires_at(&self) -> Option<u64> {
        let end = match self.status {
            Status::Alive => return None,
            Status::Failed(at) | Status::Left(at) => at.saturating_add(DEPARTED_LIFETIME_MS),
            Status::Forgotten(at) => at.saturating_add(FORGOTTEN_LIFETIME_MS),
        };
        Some(end.checked_next_multiple_of(EXPIRY_STEP_MS).unwrap_or(u64::MAX))
    }

    pub(super) fn is_alive(&self) -> bool {
        self.status == Status::Alive
    }

    /// Whether both are runs of one process that picks a new number at each start: they have the same
    /// address and name.
    pub(super) fn is_other_run_of(&self, other: &Self) -> bool {
        self.addr.is_some()
            && self.addr == other.addr
            && self.node != other.node
            && self.details().name == other.details().name
    }

    /// How the member's run ended, if that is certain: it left, or failed and was replaced.
    pub(super) fn ending(&self) -> Option<State> {
        match self.status {
            Status::Alive | Status::Failed(_) => None,
            Status::Left(_) => Some(State::Left),
            Status::Forgotten(_) => {
                let ((_, ending), _) = codec::decode_prefix::<(Details, _)>(&self.details).ok()?;
                ending
            }
        }
    }

    /// Returns the tombstone of this record. It keeps the ending, because a peer or a reader may
    /// get the tombstone without having seen the departure.
    pub(super) fn forgotten(self, at: u64, ending: Option<State>) -> Self {
        let details = codec::encode(&(self.details(), ending)).into();
        Self { status: Status::Forgotten(at), details, ..self }
    }

    /// Whether a record from a peer may enter the table.
    pub(super) fn is_valid(&self) -> bool {
        let are_details_valid = |(details, _): (Details, usize)| {
            let mut texts = details.name.iter().chain([&details.version]);
            validate_tags(&details.tags).is_ok() && !texts.any(|it| it.contains(char::is_control))
        };
        self.node != NodeId(0)
            && self.details.len() <= DETAILS_BYTES_MAX
            && codec::decode_prefix(&self.details).is_ok_and(are_details_valid)
    }

    pub(super) fn details(&self) -> Details {
        codec::decode_prefix(&self.details).map(|(details, _)| details).unwrap_or_default()
    }

    pub(super) fn to_member(&self, state: State) -> Member {
        let Self { node, incarnation, addr, .. } = *self;
        let Details { name, version, tags } = self.details();
        Member { node, incarnation, name, addr, version, state, tags }
    }
}
