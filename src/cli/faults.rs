//! Adds a fault to a network and reports it, for `inject-faults` and `partition-network`.

use super::render::faults;
use super::{Error, Global, output};
use crate::api;
use crate::network::{Fault, StateDir};

pub(crate) fn add(global: &Global, fault: Fault) -> Result<(), Error> {
    let text = format!("{}\n", faults::one(&fault));
    let (faults, unreached) = StateDir::from_env()?.inject_fault(&global.network, fault)?;
    let faults = faults::json(&faults);
    let document = api::FaultList {
        network: global.network.clone(),
        faults,
        unreached: Some(unreached.clone()),
    };
    output::answer(global, &document, &text)?;
    Error::unless_all_acknowledged(&unreached)
}
