//! The flags that describe a [`WorkloadSpec`]: `--size 50kB --uplink 50Mbit`.
//!
//! They are built from its keys, so flags and experiment files share one parser.

use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgMatches, Command};

use crate::cli::args::node_options::SimulatorFlags;
use crate::experiment::workload::{OVERRIDE_KEYS, OWN_KEYS, WorkloadSpec};

/// The workload flags.
#[derive(Debug, Default)]
pub(crate) struct WorkloadOptions {
    pub(crate) spec: WorkloadSpec,
}

/// The value name and help of a workload key.
fn help(key: &str) -> (&'static str, &'static str) {
    match key {
        "size" => ("SIZE", "Payload size, such as 50kB or 1MiB [default: a short text]"),
        "hosts" => (
            "separate|shared",
            "Whether each node has its own host [default: separate with --size, --batch or a bandwidth]",
        ),
        "uplink" => (
            "RATE",
            "Upload bandwidth of each node, such as 50Mbit, or classes of nodes, such as \
             10Mbit:20%,1Gbit:1-8,50Mbit [default: unlimited]",
        ),
        "downlink" => ("RATE", "Download bandwidth of each node, written like --uplink"),
        "queue" => {
            ("TIME", "Traffic that each uplink and downlink queues, up to 60s [default: 100ms]")
        }
        "regions" => ("FILE.csv", "Table of latencies between regions, instead of --delay"),
        "round-trip" => (
            "yes|no",
            "Whether the latencies in --regions, or else in the topology file, are round trips and \
             must be halved [default: detected]",
        ),
        "latency-unit" => (
            "UNIT",
            "Unit of latencies that have none, in --regions or else in the topology file: \
             s, ms or us [default: as its caption says, or else ms]",
        ),
        "latency-column" => (
            "COLUMN",
            "Column of latencies in --regions, or else in the topology file, by name \
             or by number from 1 [default: detected]",
        ),
        "placement" => {
            ("REGIONS", "Nodes of each region, such as eu:50%,us:1-8,asia [default: equal shares]")
        }
        "churn" => ("RATE", "Rate at which nodes crash while messages are sent, such as 1%/s"),
        "downtime" => ("TIME", "Time until a node restarts after --churn crashed it [default: 5s]"),
        "lead-in" => ("TIME", "Time that --churn runs before the first message [default: 10s]"),
        "settle" => ("TIME", "Let the network run idle for this long before any message or fault"),
        "non-relaying" => {
            ("NODES", "Nodes, or a percentage of all, that receive messages but pass none on")
        }
        "limit" => ("NAME=VALUE", "Change a limit; can be repeated (see `gossip help limits`)"),
        "timing" => ("NAME=TIME", "Change a timing; can be repeated (see `gossip help limits`)"),
        _ => unreachable!("workload key {key} has no help"),
    }
}

impl clap::Args for WorkloadOptions {
    fn augment_args(command: Command) -> Command {
        let arg = |key: &'static str| {
            let (value_name, help) = help(key);
            let validate =
                move |text: &str| WorkloadSpec::default().set(key, text).map(|()| text.to_owned());
            let action =
                if OVERRIDE_KEYS.contains(&key) { ArgAction::Append } else { ArgAction::Set };

            let arg = Arg::new(key).long(key).value_name(value_name).help(help);
            let arg = match key {
                "placement" => arg.requires("regions"),
                "round-trip" => {
                    arg.num_args(0..=1).require_equals(true).default_missing_value("yes")
                }
                "downtime" | "lead-in" => arg.requires("churn"),
                _ => arg,
            };
            arg.help_heading("Workload").hide_short_help(true).action(action).value_parser(validate)
        };

        SimulatorFlags::augment_args(command.args(OWN_KEYS.map(arg)))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for WorkloadOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut options = Self::default();
        options.update_from_arg_matches(matches)?;
        Ok(options)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.spec.node_options = SimulatorFlags::from_arg_matches(matches)?.0;
        for key in OWN_KEYS {
            for text in matches.get_many::<String>(key).into_iter().flatten() {
                let invalid = |error| clap::Error::raw(ErrorKind::ValueValidation, error);
                self.spec.set(key, text).map_err(invalid)?;
            }
        }
        Ok(())
    }
}
