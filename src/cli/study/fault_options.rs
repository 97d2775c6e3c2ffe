//! The flags that describe a [`Timeline`]: `--loss 20% --kill 10% --at 2s`.
//!
//! Their order matters, which clap's derive cannot express, so they are collected by hand.

use clap::{Arg, ArgAction, ArgMatches, Command};

use crate::experiment::timeline::{Entry, KEYS, Parser, Timeline};

/// The fault flags, in the order in which they were given.
#[derive(Debug, Default)]
pub(crate) struct FaultOptions {
    pub(crate) timeline: Timeline,
}

/// The value name and help of a timeline key. A flag without a value has no value name.
fn help(key: &str) -> (Option<&'static str>, &'static str) {
    let (value, help) = match key {
        "loss" => ("SHARE", "Fraction of datagrams to drop [default: 0]"),
        "delay" => ("TIME", "One-way link delay, unless a topology file sets one [default: 1ms]"),
        "jitter" => ("TIME", "Maximum random delay added to each datagram"),
        "duplicate" => ("SHARE", "Fraction of datagrams to deliver twice"),
        "reorder" => {
            ("SHARE", "Fraction of datagrams to delay by 10 ms, so that others overtake them")
        }
        "corrupt" => ("SHARE", "Fraction of datagrams in which to flip a bit"),
        "kill" => ("NODES", "Crash nodes: a list such as 3,8-12, or a percentage such as 10%"),
        "start" => ("NODES", "Restart stopped nodes, or a percentage of them, with an empty store"),
        "add" => ("COUNT", "Add COUNT nodes, each linked to three running ones"),
        "pause" => ("NODES", "Pause nodes, or a percentage of all"),
        "resume" => ("NODES", "Resume paused nodes, or a percentage of them"),
        "remove" => ("NODES", "Make nodes, or a percentage of all, leave gracefully"),
        "rewire" => ("MIN-MAX", "Replace all links with random ones, MIN to MAX per node"),
        "set-strategy" => ("NAME", "Switch all nodes to another strategy"),
        "partition" => ("NODES", "Cut nodes, or a percentage of all, off from the rest"),
        "heal" => return (None, "End all partitions and link faults"),
        "at" => ("TIME", "When the preceding fault takes effect [default: 0, the start]"),
        _ => unreachable!("timeline key {key} has no help"),
    };
    (Some(value), help)
}

impl clap::Args for FaultOptions {
    fn augment_args(command: Command) -> Command {
        let arg = |(key, parse): (&'static str, Parser)| {
            let (value_name, help) = help(key);
            let arg = Arg::new(key).long(key).help(help).value_parser(parse);
            let arg = arg.help_heading("Faults").action(ArgAction::Append);
            match value_name {
                Some(name) => arg.value_name(name),
                // Clap records positions for values only, so the flag gets an implicit one.
                None => arg.num_args(0).default_missing_value("true"),
            }
        };
        command.args(KEYS.map(arg))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for FaultOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut options = Self::default();
        options.update_from_arg_matches(matches)?;
        Ok(options)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        let mut entries: Vec<(usize, Entry)> = Vec::new();
        for (key, _) in KEYS {
            let positions = matches.indices_of(key).into_iter().flatten();
            entries.extend(positions.zip(matches.get_many(key).into_iter().flatten().cloned()));
        }
        entries.sort_by_key(|(position, _)| *position);
        self.timeline = Timeline(entries.into_iter().map(|(_, entry)| entry).collect());
        Ok(())
    }
}
