//! Aggregations: the question, and the answer of a node. Plain values; `aggregation` has the rules.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::ids::Origin;

/// The figure that is computed over the values of all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum Aggregate {
    /// Their mean.
    Average,
    /// Their sum.
    Sum,
    /// How many nodes there are, whatever their values.
    Count,
    /// The least of them.
    Min,
    /// The largest.
    Max,
}

impl Aggregate {
    /// The mass that a node with this value brings in. The weights decide what value / weight is once it is the same everywhere:
    /// with a weight at each node it is the average, and with one at the starter alone the sum.
    #[must_use]
    pub fn mass(self, value: f64, is_starter: bool) -> Mass {
        let at_starter = f64::from(u8::from(is_starter));
        match self {
            Self::Average | Self::Min | Self::Max => Mass { value, weight: 1.0 },
            Self::Sum => Mass { value, weight: at_starter },
            Self::Count => Mass { value: 1.0, weight: at_starter },
        }
    }
}

/// How nodes mix what they hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum Mixing {
    /// In each round every node calls one partner, at a time of its own, and both go on with the mean of what they held
    /// (Jelasity, Montresor, Babaoglu 2005).
    PushPull,
    /// In each round all nodes at once send half of what they hold to one partner each (Kempe, Dobra, Gehrke 2003).
    PushSum,
}

/// An aggregation, as it is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AggregationTask {
    /// The figure to compute.
    pub aggregate: Aggregate,
    /// How.
    pub mixing: Mixing,
    /// How long a round takes, in milliseconds: some round trips at least. From 10 to 60,000.
    pub round_ms: u32,
    /// After how many rounds it is over at the latest. From 1 to 1,000.
    pub rounds: u32,
}

impl AggregationTask {
    /// Whether nodes take part in such a one.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        (ROUND_MS_MIN..=ROUND_MS_MAX).contains(&self.round_ms)
            && (1..=ROUNDS_MAX).contains(&self.rounds)
    }

    /// The length of a round.
    #[must_use]
    pub fn round(&self) -> Duration {
        Duration::from_millis(self.round_ms.into())
    }

    /// How long a node asks a partner for an answer, before it takes its half back.
    #[must_use]
    pub fn answered_within(&self) -> Duration {
        self.round() * ANSWERED_WITHIN
    }
}

/// In rounds. A partner that lives answers in the first, but for very many losses in a row.
const ANSWERED_WITHIN: u32 = 8;
/// The shortest and the longest round.
pub const ROUND_MS_MIN: u32 = 10;
/// See [`ROUND_MS_MIN`].
pub const ROUND_MS_MAX: u32 = 1_000;
/// The most rounds. Each leaves 16 bytes at each node.
pub const ROUNDS_MAX: u32 = 1_000;

/// The name of an aggregation: the node that started it, and its number there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AggregationId {
    /// The node, and which start of it.
    pub starter: Origin,
    /// Counts from 1.
    pub number: u32,
}

/// Nodes hold mass, and pass it on; none is made or lost. A node's estimate is its value for each unit of weight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Mass {
    /// A share of the values of all nodes.
    pub value: f64,
    /// A share of all weights.
    pub weight: f64,
}

impl Mass {
    /// The estimate of a node that holds this; `None` before any weight came to it.
    #[must_use]
    pub fn estimate(self) -> Option<f64> {
        (self.weight != 0.0).then(|| self.value / self.weight)
    }

    /// Whether it is made of numbers that can be added up.
    pub(crate) fn is_sound(self) -> bool {
        self.value.is_finite() && self.weight.is_finite()
    }
}

/// A node's account of an aggregation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AggregationInfo {
    /// Its mass when each round began, and after the last one: first the mass that it brought in.
    pub held: Vec<Mass>,
    /// Its mass now.
    pub holds: Mass,
    /// How many partners have yet to answer.
    pub under_way: u64,
}
