//! Deserializes the strategies in a record. A program with custom strategies may have written it.
//!
//! A strategy that this program lacks becomes a placeholder, so that the network can still be shown
//! and stopped, and its record is written back unchanged.

use gossip_protocol::{PartnerChoice, RoundPhase, Spreading, StrategyChoice, Wall};
use serde::de::Error;
use serde::{Deserialize, Deserializer};

#[derive(Deserialize)]
struct StoredSpreading {
    strategy: String,
    repair: bool,
    healing: bool,
    partners: PartnerChoice,
    rounds: RoundPhase,
}

pub(in crate::network) fn spreading<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Spreading, D::Error> {
    let StoredSpreading { strategy, repair, healing, partners, rounds } =
        StoredSpreading::deserialize(from)?;
    let strategy = StrategyChoice::from_stored(&strategy).map_err(Error::custom)?;
    Ok(Spreading { strategy, repair, healing, partners, rounds })
}

pub(in crate::network) fn history<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Vec<(Wall, StrategyChoice)>, D::Error> {
    let read = |(until, text): (Wall, String)| {
        Ok((until, StrategyChoice::from_stored(&text).map_err(Error::custom)?))
    };
    Vec::deserialize(from)?.into_iter().map(read).collect()
}
