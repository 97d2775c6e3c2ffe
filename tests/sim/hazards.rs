//! Selects the hazards of hostile scenarios from `GOSSIP_HAZARDS`, a comma-separated list of names.
//!
//! A hostile scenario is a random network with a random schedule of faults. A hazard is an optional
//! part of it, such as encryption or hosts with narrow links.

use gossip_sim::hostile::plan::draw::hazards::ALL;
pub(crate) use gossip_sim::hostile::plan::draw::hazards::Hazard;

/// The hazards that `GOSSIP_HAZARDS` names, or all if it is unset.
pub(crate) fn enabled() -> Vec<Hazard> {
    let Ok(names) = std::env::var("GOSSIP_HAZARDS") else {
        return ALL.to_vec();
    };
    let named = |name: &str| {
        let found = ALL.into_iter().find(|hazard| hazard.name == name);
        found.unwrap_or_else(|| {
            panic!("unknown hazard `{name}`; expected one of {}", names_of(&ALL))
        })
    };
    names.split(',').filter(|name| !name.is_empty()).map(named).collect()
}

/// Formats hazards as a value for `GOSSIP_HAZARDS`.
pub(crate) fn names_of(hazards: &[Hazard]) -> String {
    hazards.iter().map(|hazard| hazard.name).collect::<Vec<_>>().join(",")
}
