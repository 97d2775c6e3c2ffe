//! Selects the hazards of hostile scenarios from `GOSSIP_HAZARDS`, a comma-separated list of names.
//!
//! A hostile scenario is a random network with a random schedule of faults. A hazard is an optional
//! part of it, such as encryption or hosts with narrow links.

pub(crate) use gossip_sim::hostile::plan::draw::hazards::Hazard;
use gossip_sim::hostile::plan::draw::hazards::{ALL, BUSY};

pub(crate) fn all() -> Vec<Hazard> {
    [&ALL, BUSY].concat()
}

/// The hazards that `GOSSIP_HAZARDS` names, or all if it is unset.
pub(crate) fn enabled() -> Vec<Hazard> {
    let all = all();
    let Ok(names) = std::env::var("GOSSIP_HAZARDS") else {
        return all;
    };
    let named = |name: &str| {
        let found = all.iter().copied().find(|hazard| hazard.name == name);
        found.unwrap_or_else(|| {
            panic!("unknown hazard `{name}`; expected one of {}", names_of(&all))
        })
    };
    names.split(',').filter(|name| !name.is_empty()).map(named).collect()
}

/// The enabled hazards for a seed of the ordinary suite. To keep that short, only every fifth seed
/// has the busy ones.
pub(crate) fn in_suite(seed: u64) -> Vec<Hazard> {
    let mut hazards = enabled();
    hazards.retain(|hazard| seed % 5 == 2 || BUSY.iter().all(|busy| busy.name != hazard.name));
    hazards
}

/// Formats hazards as a value for `GOSSIP_HAZARDS`.
pub(crate) fn names_of(hazards: &[Hazard]) -> String {
    hazards.iter().map(|hazard| hazard.name).collect::<Vec<_>>().join(",")
}
