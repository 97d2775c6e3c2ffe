//! Usage errors: converts clap's errors by their kind, context and source type.

use std::cmp::Reverse;
use std::error::Error as _;
use std::ffi::OsString;
use std::net::AddrParseError;
use std::num::{IntErrorKind, ParseFloatError, ParseIntError};

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command};
use gossip_sim::simulator::experiment::script::command_line;

use super::Error;
use super::topology::{count_advice, strategy_advice};
use crate::cli::help;
use crate::cli::render::shell;
use crate::cli::spaced_list::SpacedList;

/// Pairs of options that different commands have for the same purpose.
const SYNONYMS: [[&str; 2]; 2] = [["runs", "seeds"], ["strategy", "strategies"]];

impl Error {
    /// Converts a clap error. Returns `None` if clap only wants to print help or the version.
    pub(in crate::cli) fn from_clap(error: &clap::Error, arguments: &[OsString]) -> Option<Self> {
        use ErrorKind as K;
        if let K::DisplayHelp | K::DisplayVersion | K::DisplayHelpOnMissingArgumentOrSubcommand =
            error.kind()
        {
            return None;
        }

        let mut root = help::command();
        root.build();
        let words: Vec<String> =
            arguments.iter().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
        let at = words.iter().position(|word| root.find_subcommand(word).is_some());
        let command = at.and_then(|at| root.find_subcommand(&words[at]));
        let words = at.map_or(&[][..], |at| &words[at + 1..]);

        let rejected = Rejected { error, command, words };
        let converted = match error.kind() {
            K::InvalidSubcommand => rejected.unknown_command(&root),
            K::MissingSubcommand => Self::usage(
                "no command was given",
                "options require a command",
                "`gossip --help` lists all commands; `gossip -V` shows the version",
            ),
            K::UnknownArgument => rejected.unexpected_argument(&root),
            K::InvalidValue | K::ValueValidation => rejected.invalid_value(),
            K::TooManyValues => rejected.unexpected_value(),
            K::MissingRequiredArgument => rejected.missing_argument(),
            K::TooFewValues | K::WrongNumberOfValues => rejected.wrong_value_count(),
            K::ArgumentConflict => rejected.conflict(),
            kind => Self::usage(
                "invalid arguments",
                kind.as_str().unwrap_or("the command line could not be parsed"),
                rejected.help(),
            ),
        };

        Some(match rejected.spaced_list() {
            Some(list) => converted.with_usage_advice(list.advice()),
            None => converted,
        })
    }
}

/// A command line that clap rejected.
struct Rejected<'a> {
    error: &'a clap::Error,
    /// The subcommand, if one was named.
    command: Option<&'a Command>,
    /// The arguments after the subcommand.
    words: &'a [String],
}

impl Rejected<'_> {
    fn context(&self, kind: ContextKind) -> String {
        self.error.get(kind).map(ToString::to_string).unwrap_or_default()
    }

    /// The offending argument. An option is named without its placeholder: `--peer`, `<NODE>`.
    fn argument(&self) -> String {
        let argument = self.context(ContextKind::InvalidArg);
        match argument.split_once(' ') {
            Some((option, _)) if option.starts_with('-') => option.to_owned(),
            _ => argument,
        }
    }

    fn name(&self) -> &str {
        self.command.map_or("gossip", Command::get_name)
    }

    /// The list with spaces that explains the error, if any. Either the offending word is one of
    /// its items, or that word follows the list and is surplus because the items took its place.
    fn spaced_list(&self) -> Option<SpacedList> {
        let command = self.command?;
        let list = SpacedList::find(command, self.words)?;

        let offending = [ContextKind::InvalidArg, ContextKind::InvalidValue];
        let is_item = offending.into_iter().any(|kind| list.contains(&self.context(kind)));
        if is_item {
            return Some(list);
        }
        if self.error.kind() != ErrorKind::TooManyValues {
            return None;
        }

        let surplus = self.context(ContextKind::InvalidValue);
        let at = self.words.iter().rposition(|word| *word == surplus)?;
        SpacedList::find(command, &self.words[..at])
    }

    /// A pointer to the relevant help.
    fn help(&self) -> String {
        match self.command {
            Some(command) => format!("`gossip help {}` shows the usage", command.get_name()),
            None => "`gossip --help` lists all commands and options".into(),
        }
    }

    /// The command's first example, followed by a pointer to its help.
    fn example(&self) -> String {
        let text = self.command.and_then(Command::get_after_help).map(ToString::to_string);
        let example = text.as_deref().and_then(|text| text.lines().nth(1)).map(str::trim);
        example.map_or(self.help(), |example| format!("for example `{example}`; {}", self.help()))
    }

    fn unknown_command(&self, root: &Command) -> Error {
        let typed = self.context(ContextKind::InvalidSubcommand);
        let similar = match self.error.get(ContextKind::SuggestedSubcommand) {
            Some(ContextValue::Strings(similar)) => similar.as_slice(),
            _ => &[],
        };
        let next = match likely(&typed, root, similar) {
            Some(name) => format!("did you mean {name}? `gossip help {name}` shows the usage"),
            None => "`gossip --help` lists all commands".into(),
        };
        Error::usage(format!("unknown command '{typed}'"), "no command has this name", next)
            .obvious()
    }

    fn unexpected_argument(&self, root: &Command) -> Error {
        let typed = self.context(ContextKind::InvalidArg);
        let name = self.name();
        let what = format!("unexpected argument '{typed}'");
        if let Some(rest) = typed.strip_prefix('-') {
            if rest.starts_with(|c: char| c.is_ascii_digit()) {
                let why = "negative numbers are not allowed here; a leading dash starts an option";
                return Error::usage(what, why, format!("remove the dash: {rest}"));
            }

            // Clap also suggests hidden options and aliases.
            let similar = self.context(ContextKind::SuggestedArg);
            let options = self.command.unwrap_or(root).get_arguments();
            let listed: Vec<&str> =
                options.filter(|option| !option.is_hide_set()).filter_map(Arg::get_long).collect();
            let bare = rest.trim_start_matches('-');
            let synonyms = SYNONYMS.iter().find(|pair| pair.contains(&bare));
            let synonym = synonyms.and_then(|pair| listed.iter().find(|long| pair.contains(long)));
            let similar = listed.iter().find(|long| similar.strip_prefix("--") == Some(long));
            let next = match synonym.or(similar.filter(|long| resembles(bare, long))) {
                _ if typed == "--topology" && self.takes_topology() => self.topology_form(),
                Some(long) => {
                    format!("did you mean --{long}? {}", self.help())
                }
                _ => self.help(),
            };

            return Error::usage(
                format!("unknown or ambiguous option '{typed}'"),
                format!("it does not match exactly one option of {name}"),
                next,
            )
            .obvious();
        }

        let next = match (name, self.words) {
            ("send-message", [node, text @ ..]) => {
                let command = command_line(&[name.into(), node.clone(), text.join(" ")]);
                format!("quote the text: `{command}`")
            }
            ("kill-node" | "pause-node" | "resume-node" | "start-node" | "remove-node", nodes) => {
                let nodes = shell::word(&nodes.join(","));
                format!("separate nodes with commas: `gossip {name} {nodes}`")
            }
            (_, [_]) if name.ends_with("-network") && !has_positionals(self.command) => {
                let network = shell::word(&typed);
                format!("select a network with --network: `gossip {name} --network {network}`")
            }
            _ => self.surplus_advice(&typed),
        };
        Error::usage(what, format!("too many arguments for {name}"), next)
    }

    /// What to do about a word too many, which may be a strategy or a number of nodes.
    fn surplus_advice(&self, surplus: &str) -> String {
        let words = self.words.iter().map(String::as_str).take_while(|word| !word.starts_with('-'));
        let advice = strategy_advice(words).or_else(|| count_advice(surplus));
        advice.filter(|_| self.takes_topology()).unwrap_or_else(|| self.help())
    }

    fn takes_topology(&self) -> bool {
        let mut positionals = self.command.into_iter().flat_map(Command::get_positionals);
        positionals.any(|argument| argument.get_id() == "topology")
    }

    /// The start of the command line without `--topology`.
    fn topology_form(&self) -> String {
        let mut from_option = self.words.iter().skip_while(|word| !word.starts_with("--topology"));
        let joined = from_option.next().and_then(|word| word.strip_prefix("--topology="));
        let values = from_option.map(String::as_str).take_while(|word| !word.starts_with('-'));
        let mut topology = joined.into_iter().chain(values);
        let start = [self.name(), topology.next().unwrap_or("circular")];
        let words: Vec<String> = start.into_iter().chain(topology).map(str::to_owned).collect();
        format!("the topology needs no option: `{}`", command_line(&words))
    }

    fn invalid_value(&self) -> Error {
        let argument = self.argument();
        let value = self.context(ContextKind::InvalidValue);
        let why = match (self.error.source(), self.error.get(ContextKind::ValidValue)) {
            (Some(source), _) => explain(source),
            (None, _) if value.is_empty() => {
                let what = format!("missing value for '{argument}'");
                return Error::usage(what, "it requires a value", self.example()).obvious();
            }
            (None, Some(values)) => format!("expected one of {values}"),
            (None, None) => "it is not one of the possible values".into(),
        };

        let next = match (self.name(), self.words) {
            ("send-message", [text, node]) if *text == value && node.parse::<u32>().is_ok() => {
                format!("the node comes first: `gossip send-message {node} {}`", shell::word(text))
            }
            _ => self.help(),
        };
        Error::usage(format!("invalid value '{value}' for '{argument}'"), why, next)
    }

    fn unexpected_value(&self) -> Error {
        let argument = self.argument();
        let value = self.context(ContextKind::InvalidValue);
        let what = format!("unexpected value '{value}' for '{argument}'");
        Error::usage(what, "it was given more values than it takes", self.surplus_advice(&value))
    }

    fn missing_argument(&self) -> Error {
        let missing = self.context(ContextKind::InvalidArg);
        let why = format!("{} requires {missing}", self.name());

        let lacks_text = self.name() == "send-message" && missing.contains("TEXT");
        let next = if lacks_text {
            format!("give a text, or `-` to send each line of stdin; {}", self.example())
        } else {
            self.example()
        };
        Error::usage("missing required argument", why, next)
    }

    fn wrong_value_count(&self) -> Error {
        let expected = match self.error.get(ContextKind::MinValues) {
            Some(min) => format!("at least {min}"),
            None => self.context(ContextKind::ExpectedNumValues),
        };
        Error::usage(
            format!("wrong number of values for '{}'", self.argument()),
            format!("expected {expected}, got {}", self.context(ContextKind::ActualNumValues)),
            self.example(),
        )
    }

    fn conflict(&self) -> Error {
        let [argument, other] =
            [ContextKind::InvalidArg, ContextKind::PriorArg].map(|kind| self.context(kind));
        if argument == other {
            let what = format!("'{argument}' was given more than once");
            return Error::usage(what, "it cannot be repeated", "remove all but one").obvious();
        }
        let what = format!("'{argument}' cannot be used with '{other}'");
        Error::usage(what, "they are mutually exclusive", "remove one of them").obvious()
    }
}

/// Whether `typed` may be a misspelling of `name` or of a word in it. For clap, two letters in common
/// can be enough.
fn resembles(typed: &str, name: &str) -> bool {
    let is_close = |word: &str| {
        word.starts_with(typed)
            || strsim::osa_distance(typed, word) <= typed.len().max(word.len()) / 3
    };
    is_close(name) || name.split('-').any(is_close) || typed.starts_with(name)
}

fn has_positionals(command: Option<&Command>) -> bool {
    command.is_some_and(|command| command.get_positionals().next().is_some())
}

/// Explains a value parser's error. The standard library's errors are reworded by type; any other
/// error is shown as it is.
fn explain(source: &(dyn std::error::Error + 'static)) -> String {
    if let Some(error) = source.downcast_ref::<ParseIntError>() {
        return match error.kind() {
            IntErrorKind::PosOverflow => "the number is too large",
            _ => "expected a non-negative integer",
        }
        .into();
    }
    if source.is::<ParseFloatError>() {
        "expected a number".into()
    } else if source.is::<AddrParseError>() {
        "expected IP:PORT, such as 127.0.0.1:7001; host names are not supported".into()
    } else {
        source.to_string()
    }
}

/// Guesses the intended command: the first of those that share the most words with `typed`, or else
/// the closest spelling, which clap lists last.
fn likely(typed: &str, all: &Command, similar: &[String]) -> Option<String> {
    let singular = |word: &str| word.trim_end_matches('s').to_owned();
    let words: Vec<&str> = typed.split('-').collect();
    let common = |name: &str| {
        let of_both = |same: &dyn Fn(&str, &str) -> bool| {
            name.split('-').filter(|part| words.iter().any(|word| same(word, part))).count()
        };
        (
            of_both(&|word, part| singular(word) == singular(part)),
            of_both(&|word, part| word == part),
        )
    };

    let alike =
        |name: &str| similar.iter().position(|other| other == name).filter(|_| words.len() > 1);
    let names = all.get_subcommands().map(Command::get_name).enumerate();
    // A bare verb most likely means the network.
    let (_, best) = names.max_by_key(|(at, name)| {
        (common(name), alike(name), name.contains("network"), Reverse(*at))
    })?;

    match common(best) {
        (0, _) => Some(
            all.find_subcommand(similar.iter().rfind(|name| resembles(typed, name))?)?
                .get_name()
                .to_owned(),
        ),
        _ => Some(best.to_owned()),
    }
}
