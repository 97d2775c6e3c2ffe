//! Help topics shared by several commands, such as `gossip help topologies`.

use crate::cli::args::{strategy_options, topology_choice};
use crate::cli::command::run_experiment;
use crate::cli::limit_options;

/// A help topic.
pub(super) struct Topic {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    pub(super) text: fn() -> String,
}

pub(super) const TOPICS: [Topic; 4] = [
    Topic {
        name: "topologies",
        about: "Network topologies and their parameters",
        text: topology_choice::listing,
    },
    Topic {
        name: "strategies",
        about: "Broadcast strategies and their parameters",
        text: strategy_options::listing,
    },
    Topic {
        name: "limits",
        about: "The names for --limit and --timing, with their defaults",
        text: limit_options::listing,
    },
    Topic {
        name: "experiments",
        about: "The file format of `gossip run-experiment`",
        text: || run_experiment::FILE_HELP.into(),
    },
];
