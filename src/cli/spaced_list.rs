//! Recognises a list that was typed with spaces instead of commas.
//!
//! In `--strategies flood tree`, the option gets only `flood`, and `tree` becomes the topology.
//! That command line is valid, so it gets a warning. Most others fail, and get advice.

use clap::{Arg, ArgMatches, Command};

use super::args::topology_choice::is_topology;
use super::render::shell;
use super::{Error, output};
use crate::experiment::topology::TopologySpec;

/// The value names of the options whose parser, instead of clap, splits the list.
const LIST_VALUE_NAMES: [&str; 5] = ["NAME,NAME…", "A,B", "NODES", "RATE", "REGIONS"];

/// An option that is followed by several words, which would be valid as one list.
#[derive(Debug)]
pub(super) struct SpacedList {
    option: String,
    /// At least two. The option got only the first.
    items: Vec<String>,
}

impl SpacedList {
    /// Finds the first such list among the arguments of `command`.
    pub(super) fn find(command: &Command, words: &[String]) -> Option<Self> {
        (0..words.len()).find_map(|at| Self::starting(command, &words[at], &words[at + 1..]))
    }

    pub(super) fn contains(&self, word: &str) -> bool {
        self.items.iter().any(|item| item == word)
    }

    pub(super) fn advice(&self) -> String {
        let list = joined(&self.items);
        format!("separate the values with commas: `--{} {}`", self.option, shell::word(&list))
    }

    fn starting(command: &Command, flag: &str, following: &[String]) -> Option<Self> {
        let mut parts = flag.strip_prefix("--")?.splitn(2, '=');
        let option = option_named(command, parts.next()?).filter(|option| takes_list(option))?;
        let name = option.get_long()?;

        let mut values = parts.chain(following.iter().map(String::as_str));
        let mut items = vec![values.next()?.to_owned()];
        for word in values.take_while(|word| !word.starts_with('-')) {
            // Any word could name a region or a host, but `grid` hardly does.
            if is_topology(word) && name != "strategies" {
                break;
            }

            items.push(word.into());
            if !accepts(option, &joined(&items)) {
                items.pop();
                break;
            }
        }

        (items.len() > 1).then(|| Self { option: name.into(), items })
    }
}

/// A [`SpacedList`] whose later items were parsed as the topology.
#[derive(Debug)]
pub(super) struct ListInTopology {
    list: SpacedList,
    topology: TopologySpec,
}

impl ListInTopology {
    /// Examines a command line that `root` has accepted.
    pub(super) fn find(root: &Command, matches: &ArgMatches, words: &[String]) -> Option<Self> {
        let (name, matches) = matches.subcommand()?;
        let topology = matches.try_get_many::<String>("topology").ok()??;
        let topology = TopologySpec { words: topology.cloned().collect(), ..Default::default() };

        let list = SpacedList::find(root.find_subcommand(name)?, words)?;
        topology.words.contains(&list.items[1]).then_some(Self { list, topology })
    }

    /// Warns if the topology is valid, because the command will then run.
    pub(super) fn warn(&self) {
        if self.topology.kind().is_ok() {
            output::warn(&format!(
                "--{} gets only `{}`, and the topology is `{}`; if you meant a list, {}",
                self.list.option,
                self.list.items[0],
                self.topology.words.join(" "),
                self.list.advice()
            ));
        }
    }

    /// Replaces the advice of the command's error if the topology is invalid.
    pub(super) fn explain(&self, error: Error) -> Error {
        match self.topology.kind() {
            Ok(_) => error,
            Err(_) => error.with_usage_advice(self.list.advice()),
        }
    }
}

/// The option with this name, which may be abbreviated.
fn option_named<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    let matches = |option: &&Arg| option.get_long().is_some_and(|long| long.starts_with(name));
    let candidates: Vec<&Arg> = command.get_arguments().filter(matches).collect();
    match candidates[..] {
        [only] => Some(only),
        _ => candidates.into_iter().find(|option| option.get_long() == Some(name)),
    }
}

fn takes_list(option: &Arg) -> bool {
    let names = option.get_value_names().unwrap_or_default();
    option.get_value_delimiter().is_some()
        || names.iter().any(|name| LIST_VALUE_NAMES.contains(&name.as_str()))
}

/// Whether `value` is valid for the option. Clap runs a value parser only as part of a command.
fn accepts(option: &Arg, value: &str) -> bool {
    let argument = Arg::new("value")
        .value_parser(option.get_value_parser().clone())
        .value_delimiter(option.get_value_delimiter());
    Command::new("list").arg(argument).try_get_matches_from(["list", value]).is_ok()
}

/// Joins items that may already have a comma, as in `flood, tree`.
fn joined(items: &[String]) -> String {
    let items = items.iter().map(|item| item.trim_matches(','));
    items.filter(|item| !item.is_empty()).collect::<Vec<_>>().join(",")
}
