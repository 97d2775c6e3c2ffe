//! Aggregation requests and results. The algorithm is in `aggregation`.
//!
//! Each node holds a *mass*: a value and a weight. Nodes exchange mass in rounds, until value /
//! weight is the same everywhere. The *starter* is the node that began the aggregation.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::ids::Origin;

/// The function computed over the values of all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum Aggregate {
    /// The arithmetic mean.
    Average,
    /// The sum.
    Sum,
    /// The number of nodes, regardless of their values.
    Count,
    /// The minimum.
    Min,
    /// The maximum.
    Max,
}

impl Aggregate {
    /// Returns the initial mass of a node with `value`.
    ///
    /// The ratio value / weight converges to the average if every node has a weight, and to the sum
    /// if only the starter has one.
    #[must_use]
    pub fn mass(self, value: f64, is_starter: bool) -> Mass {
        let starter_only = if is_starter { 1.0 } else { 0.0 };
        match self {
            Self::Average | Self::Min | Self::Max => Mass { value, weight: 1.0 },
            Self::Sum => Mass { value, weight: starter_only },
            Self::Count => Mass { value: 1.0, weight: starter_only },
        }
    }
}

/// The algorithm by which nodes exchange mass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum Mixing {
    /// Once per round, at a random time, each node averages its mass with one partner (Jelasity,
    /// Montresor, Babaoglu 2005).
    PushPull,
    /// At the start of each round, each node sends half of its mass to one partner (Kempe, Dobra,
    /// Gehrke 2003).
    PushSum,
}

/// The parameters of an aggregation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AggregationTask {
    /// The function to compute.
    pub aggregate: Aggregate,
    /// The algorithm to use.
    pub mixing: Mixing,
    /// The round length in milliseconds, from [`ROUND_MS_MIN`] to [`ROUND_MS_MAX`]. Allow a few
    /// RTTs.
    pub round_ms: u32,
    /// The maximum number of rounds, from 1 to [`ROUNDS_MAX`].
    pub rounds: u32,
}

impl AggregationTask {
    /// Returns whether the task is valid: its round length and count are in range. Nodes reject
    /// other tasks.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        (ROUND_MS_MIN..=ROUND_MS_MAX).contains(&self.round_ms)
            && (1..=ROUNDS_MAX).contains(&self.rounds)
    }

    /// Returns the round length.
    #[must_use]
    pub fn round(&self) -> Duration {
        Duration::from_millis(self.round_ms.into())
    }

    /// Returns the reply timeout: how long a node waits for a partner's reply before reclaiming the
    /// mass that it sent.
    #[must_use]
    pub fn answered_within(&self) -> Duration {
        self.round() * REPLY_TIMEOUT_ROUNDS
    }
}

/// How many rounds a node waits for a reply. A live partner replies within one, unless many
/// consecutive datagrams are lost.
const REPLY_TIMEOUT_ROUNDS: u32 = 8;
/// The minimum round length of an aggregation, in milliseconds.
pub const ROUND_MS_MIN: u32 = 10;
/// The maximum round length of an aggregation, in milliseconds.
pub const ROUND_MS_MAX: u32 = 1_000;
/// The maximum number of rounds. Each node stores 16 bytes per round.
pub const ROUNDS_MAX: u32 = 1_000;

/// Identifies an aggregation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AggregationId {
    /// The node that started the aggregation, and that node's incarnation.
    pub starter: Origin,
    /// The starter's sequence number for it, from 1.
    pub number: u32,
}

/// The conserved quantity that nodes exchange in an aggregation. A node's estimate is value /
/// weight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Mass {
    /// This node's portion of the total value.
    pub value: f64,
    /// This node's portion of the total weight.
    pub weight: f64,
}

impl Mass {
    /// Returns value / weight, or `None` while the weight is zero.
    #[must_use]
    pub fn estimate(self) -> Option<f64> {
        (self.weight != 0.0).then(|| self.value / self.weight)
    }

    /// Returns whether the value and the weight are finite.
    pub(crate) fn is_valid(self) -> bool {
        self.value.is_finite() && self.weight.is_finite()
    }
}

/// One node's progress in an aggregation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AggregationInfo {
    /// The history of the node's mass: at the start of each round and after the last, beginning
    /// with the initial mass.
    pub held: Vec<Mass>,
    /// The current mass.
    pub holds: Mass,
    /// The number of exchanges awaiting a reply.
    pub under_way: u64,
}
