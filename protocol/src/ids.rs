//! Identifiers of nodes, incarnations and messages, and the paths that copies take.
//!
//! Their encoding is defined in [`crate::datagram::frame`].

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::time::Wall;

pub(crate) mod by_origin;
pub(crate) mod link;
pub(crate) mod numbers;
pub(crate) mod set;
pub(crate) mod topic;

/// A node's number, starting at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeId(pub u32);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Distinguishes the runs of one node, so that message ids are never reused.
///
/// It starts at 1 and must increase with each restart. Use [`fresh_incarnation`], because
/// both a clock and a persistent counter can go back.
pub type Incarnation = u64;

/// Returns an incarnation for a node started at `start`: microseconds since the Unix epoch.
///
/// The clock must not be set back between starts. [`fresh_incarnation`] has no such condition.
#[must_use]
pub fn incarnation_at(start: Wall) -> Incarnation {
    (start.0 / 1_000).max(1)
}

/// Returns an incarnation that no other start is likely to have, even if the clock was set back or
/// the disk was restored from a backup.
///
/// The result is higher than `stored`, which is the last incarnation on the node's disk, or 0 if
/// there is none. `nonce` is the random [`Start::nonce`] of this start.
///
/// Normally the result is [`incarnation_at`] plus a random offset of up to 4 ms. If the clock is
/// implausible (before 2020 or after 2246) or behind `stored`, the result is instead a random step
/// of up to 2³⁰ above `stored` or the clock, whichever is higher.
///
/// Two starts with the clock behind the same `stored` therefore collide with a probability of 2⁻³⁰.
/// Otherwise their clocks must read within 4 ms of each other, and it is then at most 2⁻¹².
#[must_use]
pub fn fresh_incarnation(start: Wall, stored: Incarnation, nonce: &[u8; 16]) -> Incarnation {
    let micros = incarnation_at(start);
    if micros > stored && PLAUSIBLE_CLOCKS.contains(&micros) {
        return micros + hash_nonce(nonce) % JITTER_MICROS;
    }
    let lower_bound = stored.max(micros.min(PLAUSIBLE_CLOCKS.end));
    incarnation_after(lower_bound, nonce).unwrap_or(Incarnation::MAX)
}

/// The range of the random offset that is added to the clock: about 4 ms.
const JITTER_MICROS: u64 = 1 << 12;
/// The largest random step from one incarnation to the next.
const STEP_MAX: u64 = 1 << 30;
/// Incarnations stay below this, so that JSON parsers that use doubles read them exactly.
const INCARNATION_END: Incarnation = 1 << 53;
/// The clock readings that are trusted: the years 2020 to 2246, in microseconds. A host without a
/// real-time clock starts in 1970 every time.
const PLAUSIBLE_CLOCKS: std::ops::Range<u64> = 1_577_836_800_000_000..INCARNATION_END - (1 << 48);

/// Returns a random incarnation above `known`, or `None` on overflow. The steps shrink as they
/// approach [`INCARNATION_END`], which a node that keeps crashing would otherwise reach.
pub(crate) fn incarnation_after(known: Incarnation, nonce: &[u8; 16]) -> Option<Incarnation> {
    // A step uses at most 1/65,536 of the remaining range.
    let step_max = INCARNATION_END.checked_sub(known).map_or(STEP_MAX, |left| left >> 16);
    known.checked_add(1 + hash_nonce(nonce) % step_max.clamp(1, STEP_MAX))
}

/// Derives a random number from the nonce. It is hashed, because an incarnation is public.
fn hash_nonce(nonce: &[u8; 16]) -> u64 {
    let hash = blake3::derive_key("gossip-network 2026 incarnation v1", nonce);
    u64::from_le_bytes(*hash.first_chunk().expect("a hash has 32 bytes"))
}

/// Identifies one run of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    /// Must be higher than in any earlier run of the node.
    pub incarnation: Incarnation,
    /// Random bytes from the operating system, never reused. They need not be secret.
    ///
    /// Session keys are derived from them to prevent replay, so do not generate them from
    /// [`Config::seed`](crate::Config::seed), which users may repeat.
    pub nonce: [u8; 16],
}

/// One incarnation of one node: the scope of message sequence numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Origin {
    /// The node's number.
    pub node: NodeId,
    /// The node's incarnation.
    pub incarnation: Incarnation,
}

/// A message id, unique in the network and never reused.
///
/// Each origin numbers its messages consecutively from 1, so sets of ids compress into ranges.
/// Displayed and parsed as `8.1`, or `8.1@2` for the second incarnation of node 8.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MessageId {
    /// The node and incarnation that sent the message.
    pub origin: Origin,
    /// The message's sequence number at its origin, from 1.
    pub sequence: u64,
}

impl MessageId {
    /// Creates an id from a node number, an incarnation and a sequence number.
    #[must_use]
    pub fn new(node: u32, incarnation: Incarnation, sequence: u64) -> Self {
        Self { origin: Origin { node: NodeId(node), incarnation }, sequence }
    }
}

impl fmt::Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.origin.node, self.sequence)?;
        match self.origin.incarnation {
            1 => Ok(()),
            incarnation => write!(f, "@{incarnation}"),
        }
    }
}

/// The error returned when parsing an invalid [`MessageId`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a message id such as 8.1, or 8.1@2 for node 8's second incarnation")]
pub struct ParseIdError;

impl FromStr for MessageId {
    type Err = ParseIdError;

    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        let (id, incarnation) = match text.split_once('@') {
            Some((id, incarnation)) => (id, incarnation.parse().map_err(|_| ParseIdError)?),
            None => (text, 1),
        };
        let (node, sequence) = id.split_once('.').ok_or(ParseIdError)?;
        let node = node.parse().map_err(|_| ParseIdError)?;
        let sequence = sequence.parse().map_err(|_| ParseIdError)?;
        if node == 0 || sequence == 0 {
            return Err(ParseIdError);
        }
        Ok(Self::new(node, incarnation, sequence))
    }
}

/// A peer's number and address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PeerAddr {
    /// The peer's node number.
    pub node: NodeId,
    /// The peer's UDP address.
    pub addr: SocketAddr,
}

/// Compares addresses, treating an IPv4-mapped IPv6 address as its IPv4 form.
pub(crate) fn same_addr(a: SocketAddr, b: SocketAddr) -> bool {
    a == b || (a.ip().to_canonical(), a.port()) == (b.ip().to_canonical(), b.port())
}

impl PeerAddr {
    /// Translates an address that the node at `reporter` passed on. A loopback address means the
    /// reporter's own host.
    pub(crate) fn reported_by(mut self, reporter: Option<SocketAddr>) -> Self {
        if let Some(reporter) = reporter.filter(|reporter| !reporter.ip().is_loopback())
            && self.addr.ip().is_loopback()
        {
            self.addr.set_ip(reporter.ip());
        }
        self
    }
}

/// The nodes that a copy passed through, from its origin to the reporting node.
///
/// `None` marks where the middle of an overlong path was removed. Hop counts are unaffected.
pub type Path = Vec<Option<NodeId>>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_nonces_give_distinct_incarnations() {
        let today = 1_795_902_959_123_456;
        // Correct, unset and far-future clocks, with and without a stored incarnation.
        for (clock, stored) in
            [(today, 0), (today, today), (0, 0), (0, today), (u64::MAX / 1_000, 0), (0, 1 << 52)]
        {
            let fresh = |it: u8| fresh_incarnation(Wall(clock * 1_000), stored, &[it; 16]);
            let all: std::collections::BTreeSet<_> = (0..8).map(fresh).collect();
            assert_eq!(all.len(), 8, "{clock}, {stored}");
            assert!(all.iter().all(|it| (stored + 1..INCARNATION_END).contains(it)), "{all:?}");
        }
        assert_eq!(incarnation_after(INCARNATION_END - 2, &[0; 16]), Some(INCARNATION_END - 1));
        assert_eq!(incarnation_after(u64::MAX, &[0; 16]), None);
    }

    #[test]
    fn incarnations_have_microsecond_resolution() {
        let first = incarnation_at(Wall(1_795_902_959_123_456_000));
        assert_eq!(first, 1_795_902_959_123_456);
        assert!(incarnation_at(Wall(1_795_902_959_123_457_000)) > first);
        assert_eq!(incarnation_at(Wall(0)), 1, "0 stands for a peer not heard from yet");
    }

    #[test]
    fn ids_round_trip_through_text() {
        for id in [MessageId::new(8, 1, 1), MessageId::new(8, 2, 1), MessageId::new(1, 9, 77)] {
            assert_eq!(id.to_string().parse(), Ok(id));
        }
        assert_eq!(MessageId::new(8, 1, 1).to_string(), "8.1");
        assert_eq!(MessageId::new(8, 2, 1).to_string(), "8.1@2");
    }

    #[test]
    fn invalid_ids_are_rejected() {
        for text in ["", "8", "8.", ".1", "0.1", "8.0", "8.1@", "8.1@x", "-8.1", "8.1.1"] {
            assert_eq!(text.parse::<MessageId>(), Err(ParseIdError), "{text}");
        }
    }
}
