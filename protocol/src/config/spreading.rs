//! Broadcast settings. The strategies themselves are in `broadcast::strategy`.
//!
//! A *partner* is a node to which the strategy may send.

use serde::{Deserialize, Serialize};

/// How a node spreads messages. All nodes of a network must use the same settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spreading {
    /// Decides which partners get a copy, and when. Default: `flood`.
    pub strategy: StrategyChoice,
    /// Whether nodes retransmit lost copies and fetch missing messages. Without repair, only the
    /// strategy's own traffic is sent and delivery is not guaranteed. Default: `true`.
    pub repair: bool,
    /// Whether nodes create links to replace lost neighbours. Default: `true`.
    pub healing: bool,
    /// The nodes that the strategy may send to. Default: the neighbours.
    pub partners: PartnerChoice,
    /// When rounds begin, if the strategy has rounds. Default: at random offsets.
    pub rounds: RoundPhase,
}

/// The nodes from which a strategy chooses its partners.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum PartnerChoice {
    /// The node's neighbours.
    #[default]
    Neighbours,
    /// All initial nodes. Each knows every address but monitors only its neighbours.
    Everybody,
}

/// When a strategy's rounds begin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum RoundPhase {
    /// At a random offset on each node.
    #[default]
    Random,
    /// Simultaneously on all nodes, as far as their wall clocks agree. Most papers assume this.
    Aligned,
}

impl Default for Spreading {
    /// Flooding, with repair and healing enabled.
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

/// The maximum number of parameters that a strategy may have.
pub const PARAMETERS_MAX: usize = 8;

/// A strategy with its parameter values, parsed from and displayed as `NAME[:KEY=VALUE,…]`.
///
/// The built-in strategies are `flood`, `push`, `mongering`, `push-pull`, `tree` and `mesh`, and a
/// program can add others; see [`parameters`](Self::parameters). Durations use the syntax of
/// [`parse_duration`](crate::parse_duration) and must be whole milliseconds, as in
/// `mongering:mode=pull,round=1.5s`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct StrategyChoice {
    /// The index into the table of strategies.
    pub(crate) strategy: u8,
    /// The parameter values, in the order in which the strategy declares them. Unused slots are 0.
    pub(crate) values: [u32; PARAMETERS_MAX],
}
