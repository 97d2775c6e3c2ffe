//! Command lines that mean nothing, told in three lines: the mistake, its reason, and the likely intention.

use std::cmp::Reverse;
use std::error::Error as _;
use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};

use super::Error;

/// The finding of clap, and the words that were typed.
struct Mistake<'a> {
    found: &'a clap::Error,
    /// The command that they name, if they name one.
    command: Option<&'a Command>,
    /// The words after it.
    words: &'a [String],
}

impl Error {
    /// Explains a command line that clap refused; `None` where clap only shows help, or the version.
    pub(in crate::cli) fn of_parser(
        found: &clap::Error,
        all: &Command,
        arguments: &[OsString],
    ) -> Option<Self> {
        use ErrorKind as K;
        let words: Vec<String> =
            arguments.iter().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
        let at = words.iter().position(|word| all.find_subcommand(word).is_some());
        let command = at.and_then(|at| all.find_subcommand(&words[at]));
        let words = at.map_or(&[][..], |at| &words[at + 1..]);
        let mistake = Mistake { found, command, words };
        let (what, why, next) = match found.kind() {
            K::DisplayHelp | K::DisplayVersion | K::DisplayHelpOnMissingArgumentOrSubcommand => {
                return None;
            }
            K::InvalidSubcommand => mistake.no_command(all),
            K::MissingSubcommand => (
                "no command was given".into(),
                "options alone do nothing".into(),
                "`gossip --help` lists all commands; `gossip -V` shows the version".into(),
            ),
            K::UnknownArgument => mistake.too_much(),
            K::InvalidValue | K::ValueValidation => mistake.no_value(),
            K::MissingRequiredArgument | K::TooFewValues | K::WrongNumberOfValues => {
                mistake.too_little()
            }
            K::ArgumentConflict => {
                let other = mistake.context(ContextKind::PriorArg);
                let what = format!("{} and {other} do not go together", mistake.argument());
                (what, "one says otherwise than the other".into(), "leave one of them out".into())
            }
            _ => {
                let text = found.to_string();
                let what = text.lines().next().unwrap_or_default().trim_start_matches("error: ");
                (what.to_owned(), "the command line does not allow it".into(), mistake.help())
            }
        };
        Some(Self::misused(what, why, next))
    }
}

type Told = (String, String, String);

impl Mistake<'_> {
    fn context(&self, kind: ContextKind) -> String {
        self.found.get(kind).map(ToString::to_string).unwrap_or_default()
    }

    fn argument(&self) -> String {
        self.context(ContextKind::InvalidArg)
    }

    fn name(&self) -> &str {
        self.command.map_or("gossip", Command::get_name)
    }

    /// Where to read on.
    fn help(&self) -> String {
        match self.command {
            Some(command) => format!("`gossip help {}` shows what it takes", command.get_name()),
            None => "`gossip --help` lists all commands and options".into(),
        }
    }

    /// An example of the command, and where to read on.
    fn example(&self) -> String {
        let text = self.command.and_then(Command::get_after_help).map(ToString::to_string);
        let example = text.as_deref().and_then(|text| text.lines().nth(1)).map(str::trim);
        example.map_or(self.help(), |example| format!("for example `{example}`; {}", self.help()))
    }

    fn no_command(&self, all: &Command) -> Told {
        let typed = self.context(ContextKind::InvalidSubcommand);
        let similar = match self.found.get(ContextKind::SuggestedSubcommand) {
            Some(ContextValue::Strings(similar)) => similar.as_slice(),
            _ => &[],
        };
        let next = match likely(&typed, all, similar) {
            Some(name) => format!("you may mean {name}: `gossip help {name}` shows how it is used"),
            None => "`gossip --help` lists all commands".into(),
        };
        (format!("there is no command {typed}"), "no command has this name".into(), next)
    }

    /// A word or an option that the command has no place for.
    fn too_much(&self) -> Told {
        let (typed, name) = (self.argument(), self.name());
        let digits =
            typed.strip_prefix('-').filter(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
        if let Some(digits) = digits {
            let why =
                "numbers are above zero here, and a word that begins with a dash is an option";
            return (
                format!("cannot use {typed}"),
                why.into(),
                format!("leave out the dash: {digits}"),
            );
        }
        if typed.starts_with('-') {
            let what = format!("{name} has no option {typed}");
            let similar = self.context(ContextKind::SuggestedArg);
            return match similar.as_str() {
                "" => (what, "none has this name, or several begin so".into(), self.help()),
                similar => (
                    what,
                    "none has this name".into(),
                    format!("you may mean {similar}; {}", self.help()),
                ),
            };
        }
        let what = format!("{name} has no place for {typed}");
        let next = match (name, self.words) {
            ("send-message", [node, text @ ..]) => {
                format!(
                    "put quotes around the text: `gossip send-message {node} \"{}\"`",
                    text.join(" ")
                )
            }
            ("kill-node" | "pause-node" | "resume-node" | "start-node" | "remove-node", nodes) => {
                format!("put commas between nodes: `gossip {name} {}`", nodes.join(","))
            }
            _ if name.ends_with("-network")
                && self.words.len() == 1
                && !takes_words(self.command) =>
            {
                format!("a network is named by an option: `gossip {name} --network {typed}`")
            }
            _ => self.help(),
        };
        (what, "it takes fewer words".into(), next)
    }

    fn no_value(&self) -> Told {
        let (argument, value) = (self.argument(), self.context(ContextKind::InvalidValue));
        if value.is_empty() {
            return (
                format!("{argument} lacks its value"),
                "nothing stands behind it".into(),
                self.example(),
            );
        }
        let why = match (self.found.source(), self.found.get(ContextKind::ValidValue)) {
            (Some(reason), _) => in_words(&reason.to_string()),
            (None, Some(ContextValue::Strings(values))) => {
                format!("it is one of {}", values.join(", "))
            }
            _ => "it is none of its values".into(),
        };
        let next = match (self.name(), self.words) {
            ("send-message", [text, node]) if *text == value && node.parse::<u32>().is_ok() => {
                format!("the node comes first: `gossip send-message {node} {text}`")
            }
            _ => self.help(),
        };
        (format!("cannot use {value} as {argument}"), why, next)
    }

    fn too_little(&self) -> Told {
        let missing = match self.found.get(ContextKind::InvalidArg) {
            Some(ContextValue::Strings(missing)) => missing.join(" "),
            Some(argument) => argument.to_string(),
            None => String::new(),
        };
        let what = format!("{} needs to know more", self.name());
        (what, format!("this is missing, or a part of it: {missing}"), self.example())
    }
}

fn takes_words(command: Option<&Command>) -> bool {
    command.is_some_and(|command| command.get_positionals().next().is_some())
}

/// Puts the standard library's words on numbers into plain ones.
fn in_words(reason: &str) -> String {
    let range = reason.split_once(" is not in ").and_then(|(_, range)| range.split_once(".."));
    match range {
        Some((least, "")) => format!("only a whole number from {least} on will do"),
        Some((least, most)) => {
            format!("only a whole number from {least} to {} will do", most.trim_start_matches('='))
        }
        None if reason.contains("invalid digit") || reason.contains("number ") => {
            "only a whole number will do".into()
        }
        None => reason.to_owned(),
    }
}

/// The command that somebody probably means: of those with the most words in common the one that people meet first, or
/// the one whose letters are the most alike, which clap names last.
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
    let (_, best) = names.max_by_key(|(at, name)| (common(name), alike(name), Reverse(*at)))?;
    match common(best) {
        (0, _) => similar.last().cloned(),
        _ => Some(best.to_owned()),
    }
}
