//! Selects the hazards of hostile scenarios by `GOSSIP_HAZARDS`: names with commas between them.

use gossip_sim::hostile::plan::draw::hazards::ALL;
pub(crate) use gossip_sim::hostile::plan::draw::hazards::Hazard;

/// The hazards that are drawn: those that `GOSSIP_HAZARDS` names, or all.
pub(crate) fn drawn() -> Vec<Hazard> {
    let Ok(names) = std::env::var("GOSSIP_HAZARDS") else {
        return ALL.to_vec();
    };
    let named = |name: &str| {
        let found = ALL.into_iter().find(|hazard| hazard.name == name);
        found.unwrap_or_else(|| panic!("no hazard `{name}`; there are {}", names_of(&ALL)))
    };
    names.split(',').filter(|name| !name.is_empty()).map(named).collect()
}

/// Those that are drawn, except these.
pub(crate) fn drawn_except(names: &[&str]) -> Vec<Hazard> {
    drawn().into_iter().filter(|hazard| !names.contains(&hazard.name)).collect()
}

/// Their names, as `GOSSIP_HAZARDS` takes them.
pub(crate) fn names_of(hazards: &[Hazard]) -> String {
    hazards.iter().map(|hazard| hazard.name).collect::<Vec<_>>().join(",")
}
