//! How a node spreads messages: plain data. `broadcast::strategy` has the strategies.

use serde::{Deserialize, Serialize};

/// How a node spreads messages, and which of its guarantees are on. All nodes of a network have the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spreading {
    /// Which neighbours get a copy, and when.
    pub strategy: StrategyChoice,
    /// Whether lost copies are sent again, and nodes that were passed over fetch what they lack. Without it, a node
    /// sends nothing of a message but what its strategy says, and nobody promises that it arrives.
    pub repair: bool,
    /// Whether nodes link up with others where a neighbour is gone.
    pub healing: bool,
    /// Who gets copies.
    pub partners: PartnerChoice,
    /// When the rounds begin, of strategies that have rounds.
    pub rounds: RoundPhase,
}

/// Among whom a strategy chooses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum PartnerChoice {
    /// The neighbours of a node.
    #[default]
    Neighbours,
    /// All nodes that were there at the start: each knows where all are, and watches its neighbours only.
    Everybody,
}

/// When the rounds of a strategy begin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum RoundPhase {
    /// At each node at a time of its own.
    #[default]
    Random,
    /// At all nodes at once, as far as their wall clocks agree: the model of most papers.
    Aligned,
}

impl Default for Spreading {
    /// The flood, with all guarantees.
    fn default() -> Self {
        Self {
            strategy: StrategyChoice::default(),
            repair: true,
            healing: true,
            partners: PartnerChoice::default(),
            rounds: RoundPhase::default(),
        }
    }
}

/// The most parameters of a strategy.
const PARAMETERS_MAX: usize = 6;

/// A strategy, and a value for each of its parameters. Read from `NAME` or `NAME:KEY=VALUE,…`, and written so.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct StrategyChoice {
    /// Its place in the table of strategies.
    pub(crate) strategy: u8,
    /// In the order of the strategy's parameters; 0 where there are fewer.
    pub(crate) values: [u32; PARAMETERS_MAX],
}
