//! The flags that set [`NodeOptions`], for `run-node`, `start-network` and the simulator.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::error::ErrorKind;
use clap::{Arg, ArgMatches, Command};
use gossip_protocol::NodeOptions;
use serde_json::Value;

use crate::cli::Error;
use crate::cli::limit_options::{kebab_case, shown};
use crate::cli::render::time::micros;
use crate::settings::node_options::{KEYS, Key};
use crate::settings::overrides::changed;

/// The flags of the simulator. It ignores the environment, so that a command line reproduces a run.
pub(crate) type SimulatorFlags = NodeOptionFlags<false, false>;
/// The flags of `start-network`.
pub(crate) type LauncherFlags = NodeOptionFlags<true, false>;
/// The flags of `run-node`.
pub(crate) type RunNodeFlags = NodeOptionFlags<true, true>;

/// The flags. With `VARIABLES`, each can also be set in the environment. `DISK` adds those that need
/// a data directory.
#[derive(Debug, Default)]
pub(crate) struct NodeOptionFlags<const VARIABLES: bool, const DISK: bool>(pub(crate) NodeOptions);

impl<const VARIABLES: bool, const DISK: bool> NodeOptionFlags<VARIABLES, DISK> {
    fn keys() -> impl Iterator<Item = &'static Key> {
        KEYS.iter().filter(|key| DISK || !key.needs_disk)
    }

    fn flag(key: &'static Key) -> Arg {
        let validate =
            |text: &str| key.set(&mut NodeOptions::default(), text).map(|()| text.to_owned());
        let flag = Arg::new(key.name).long(key.name).value_name(key.value_name());
        let flag = flag.value_parser(validate).help_heading("Node options").hide_short_help(true);
        let flag = flag.help(key.summary()).long_help(key.help());
        match (VARIABLES, DISK) {
            (false, _) => flag,
            // The help of `run-node` says once that all its options have a variable.
            (true, true) => super::with_variable(flag),
            (true, false) => {
                let variable = super::variable(key.name);
                super::with_variable(flag)
                    .long_help(format!("{}. Also set by {variable}", key.help()))
            }
        }
    }
}

impl<const VARIABLES: bool, const DISK: bool> clap::Args for NodeOptionFlags<VARIABLES, DISK> {
    fn augment_args(command: Command) -> Command {
        command.args(Self::keys().map(Self::flag))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<const VARIABLES: bool, const DISK: bool> clap::FromArgMatches
    for NodeOptionFlags<VARIABLES, DISK>
{
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = Self::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        for key in Self::keys() {
            if let Some(text) = matches.get_one::<String>(key.name) {
                let invalid = |error| clap::Error::raw(ErrorKind::ValueValidation, error);
                key.set(&mut self.0, text).map_err(invalid)?;
            }
        }
        Ok(())
    }
}

impl Error {
    pub(crate) fn min_members_without_table() -> Self {
        Self::usage(
            "cannot use --min-members",
            "it counts the entries of the member table, which is off",
            "use `--member-table on`, or leave out --min-members",
        )
    }
}

/// The options that differ from their defaults, such as `batch 5ms`.
pub(crate) fn text(options: &NodeOptions) -> Vec<String> {
    let describe = |(name, value): (String, Value)| match value {
        Value::String(word) => format!("{} {word}", kebab_case(&name)),
        Value::Bool(is_on) => format!("{} {}", kebab_case(&name), if is_on { "on" } else { "off" }),
        _ if name == "partition_wait" && options.partition_wait == Some(Duration::ZERO) => {
            "partition-wait off".into()
        }
        value => format!("{} {}", kebab_case(&name), shown(&value)),
    };
    changed(options).into_iter().map(describe).collect()
}

/// The options that differ from their defaults. Durations are microseconds, and their names end in
/// `_us`.
pub(crate) fn json(options: &NodeOptions) -> BTreeMap<String, Value> {
    let convert = |(name, value): (String, Value)| match serde_json::from_value(value.clone()) {
        Ok(time) => (format!("{name}_us"), micros(time).into()),
        Err(_) => (name, value),
    };
    changed(options).into_iter().map(convert).collect()
}
