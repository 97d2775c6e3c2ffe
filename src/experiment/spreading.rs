//! The options that control how messages spread, apart from the strategy.

use gossip_protocol::{PartnerChoice, RoundPhase, Spreading, StrategyChoice};
use gossip_sim::topology::Kind;
use serde::Deserialize;

use crate::settings::value::{deserializers, keyword};

/// The largest full topology in which, by default, every pair of nodes keeps a link alive.
pub(crate) const FULL_WATCHED_MAX: u32 = 100;

/// [`Spreading`] without the strategy, and before the topology is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct SpreadingSpec {
    /// Whether lost and skipped copies are repaired.
    #[serde(deserialize_with = "repair")]
    pub(crate) repair: bool,
    /// Whether nodes replace neighbours that are gone; `None` lets a study's scenario decide.
    #[serde(rename = "overlay", deserialize_with = "overlay")]
    pub(crate) healing: Option<bool>,
    /// Who receives copies; `None` lets the topology decide.
    #[serde(deserialize_with = "partners")]
    pub(crate) partners: Option<PartnerChoice>,
    /// When rounds begin, for strategies that have rounds.
    #[serde(deserialize_with = "round_phase")]
    pub(crate) round_phase: RoundPhase,
}

deserializers! {
    repair -> bool = |text| keyword(text, &[("on", true), ("off", false)]);
    overlay -> Option<bool> = |text| keyword(text, &[("healing", true), ("fixed", false)]).map(Some);
    partners -> Option<PartnerChoice> = |text| keyword(text, &PARTNERS).map(Some);
    round_phase -> RoundPhase = |text| keyword(text, &PHASES);
}

const PARTNERS: [(&str, PartnerChoice); 2] =
    [("neighbours", PartnerChoice::Neighbours), ("everybody", PartnerChoice::Everybody)];
const PHASES: [(&str, RoundPhase); 2] =
    [("random", RoundPhase::Random), ("aligned", RoundPhase::Aligned)];

impl Default for SpreadingSpec {
    fn default() -> Self {
        Self { repair: true, healing: None, partners: None, round_phase: RoundPhase::Random }
    }
}

impl SpreadingSpec {
    /// Whether nodes replace lost neighbours, unless a study's scenario decides otherwise.
    pub(crate) fn heals(&self) -> bool {
        self.healing.unwrap_or(true)
    }

    /// Who receives copies in a topology of this kind and size.
    pub(crate) fn partners(&self, kind: Kind, nodes: u32) -> PartnerChoice {
        let is_large_clique = kind == Kind::Full && nodes > FULL_WATCHED_MAX;
        let default =
            if is_large_clique { PartnerChoice::Everybody } else { PartnerChoice::Neighbours };
        self.partners.unwrap_or(default)
    }

    /// The protocol's settings for this strategy and these partners.
    pub(crate) fn resolve(&self, strategy: StrategyChoice, partners: PartnerChoice) -> Spreading {
        let Self { repair, round_phase: rounds, .. } = *self;
        Spreading { strategy, repair, healing: self.heals(), partners, rounds }
    }
}
