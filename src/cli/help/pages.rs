//! Pages on subjects that several commands share: `gossip help topologies`.

use crate::cli::args::{strategy_options, topology_choice};
use crate::cli::command::run_experiment;
use crate::cli::limit_options;

/// A page of help.
pub(super) struct Page {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    pub(super) text: fn() -> String,
}

pub(super) const PAGES: [Page; 4] = [
    Page {
        name: "topologies",
        about: "Which nodes may be linked, by name",
        text: topology_choice::listing,
    },
    Page {
        name: "strategies",
        about: "How messages may spread, by name",
        text: strategy_options::listing,
    },
    Page {
        name: "limits",
        about: "Limits and intervals of nodes, and their defaults",
        text: limit_options::listing,
    },
    Page {
        name: "experiments",
        about: "The file that `gossip run-experiment` reads",
        text: || run_experiment::FILE_HELP.into(),
    },
];
