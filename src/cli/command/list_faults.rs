//! `gossip list-faults`.

use crate::api;
use crate::cli::render::faults;
use crate::cli::{Error, Global, output};
use crate::network::StateDir;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip list-faults
  gossip list-faults --json | jq '.faults[].loss'";

/// Lists the active faults.
pub(crate) fn run(global: &Global) -> Result<(), Error> {
    let faults = StateDir::from_env()?.load(&global.network)?.faults;
    if faults.is_empty() && !global.json {
        output::note(&format!("network {} has no faults", global.network));
    }
    let document = api::FaultList {
        network: global.network.clone(),
        faults: faults::json(&faults),
        unreached: None,
    };
    output::answer(global, &document, &faults::list(&faults))
}
