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
use crate::experiment::node_options::{KEYS, Key};
use crate::experiment::overrides::changed;

/// The flags. With `VARIABLES`, each can also be set in the environment. A simulation ignores the
/// environment, so that its command line reproduces it.
#[derive(Debug, Default)]
pub(crate) struct NodeOptionFlags<const VARIABLES: bool>(pub(crate) NodeOptions);

impl<const VARIABLES: bool> clap::Args for NodeOptionFlags<VARIABLES> {
    fn augment_args(command: Command) -> Command {
        let flag = |&Key { name, value_name, help, set }| {
            let validate =
                move |text: &str| set(&mut NodeOptions::default(), text).map(|()| text.to_owned());
            let flag = Arg::new(name).long(name).value_name(value_name).value_parser(validate);
            let flag = flag.help_heading("Node options").hide_short_help(true).help(help);
            if !VARIABLES {
                return flag;
            }
            let variable = super::variable(name);
            super::with_variable(flag).help(format!("{help}. Also set by {variable}"))
        };
        command.args(KEYS.iter().map(flag))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<const VARIABLES: bool> clap::FromArgMatches for NodeOptionFlags<VARIABLES> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = Self::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        for key in KEYS {
            if let Some(text) = matches.get_one::<String>(key.name) {
                let invalid = |error| clap::Error::raw(ErrorKind::ValueValidation, error);
                (key.set)(&mut self.0, text).map_err(invalid)?;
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
