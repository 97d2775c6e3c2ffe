//! Shell completion of commands and options, and of existing nodes, networks and messages.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::iter;

use clap::{Arg, Command};
use clap_complete::engine::{ArgValueCandidates, CompletionCandidate};
use clap_complete::env::{CompleteEnv, Shells};
use gossip_protocol::{MessageId, strategy};
use gossip_sim::topology::kind;

use super::topics::TOPICS;
use crate::cli::args::network_choice;
use crate::cli::render::payload::Payload;
use crate::cli::render::{escape, links_text};
use crate::cli::{Error, output};
use crate::network::trace;
use crate::network::{NodeRecord, Record, StateDir};

/// The environment variable that a shell sets to its name to request completions.
const VARIABLE: &str = "GOSSIP_COMPLETE";

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip completions bash > ~/.local/share/bash-completion/completions/gossip
  gossip completions fish > ~/.config/fish/completions/gossip.fish
  source <(gossip completions zsh)    # in ~/.zshrc, after compinit

The script calls gossip, so it also completes existing nodes, networks and message ids.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The shell to generate the script for
    #[arg(value_parser = ["bash", "zsh", "fish", "powershell"])]
    shell: String,
}

/// Prints the completion script for a shell.
pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let shells = Shells::builtins();
    let shell = shells.completer(&args.shell).expect("clap accepts only supported shells");
    let mut script = Vec::new();
    let written = shell.write_registration(VARIABLE, "gossip", "gossip", "gossip", &mut script);
    written.map_err(|error| Error::output(&error))?;
    output::bytes(&script)
}

/// Prints completions if a shell requested them, and returns whether one did.
///
/// # Errors
///
/// Fails if the shell is not supported or the completions cannot be written.
pub(crate) fn answer_shell(arguments: &[OsString]) -> Result<bool, clap::Error> {
    let directory = env::current_dir().ok();
    CompleteEnv::with_factory(command).var(VARIABLE).try_complete(arguments, directory.as_deref())
}

/// Builds the clap command with dynamic completions.
fn command() -> Command {
    let all = super::command().mut_arg("network", |arg| with(arg, networks));
    all.mut_subcommands(|command| {
        let name = command.get_name().to_owned();
        command.mut_args(|arg| completed(&name, arg))
    })
}

fn with(arg: Arg, values: fn() -> Vec<CompletionCandidate>) -> Arg {
    arg.add(ArgValueCandidates::new(values))
}

fn completed(command: &str, arg: Arg) -> Arg {
    match (command, arg.get_id().as_str()) {
        ("run-node", "node") => arg,
        ("start-node", "nodes") => with(arg, || nodes(|record, node| !record.is_up(node))),
        ("resume-node", "nodes") => with(arg, || nodes(Record::is_paused)),
        (_, "node") | ("remove-node" | "kill-node" | "pause-node", "nodes") => {
            with(arg, || nodes(Record::is_running))
        }
        ("trace-message", "ids") | ("wait-message" | "get-messages", "id") => with(arg, messages),
        (_, "topology") => with(arg, || named(kind::ALL.iter().map(|one| (one.name, one.about)))),
        (_, "strategy") => with(arg, || named(strategy::all().map(|it| (it.name(), it.summary())))),
        ("help", "topic") => with(arg, topics),
        _ => arg,
    }
}

fn named<'a>(values: impl IntoIterator<Item = (&'a str, &'a str)>) -> Vec<CompletionCandidate> {
    let one = |(name, about): (&str, &str)| {
        CompletionCandidate::new(name).help(Some(about.to_owned().into()))
    };
    values.into_iter().map(one).collect()
}

fn topics() -> Vec<CompletionCandidate> {
    let pages = TOPICS.iter().map(|page| (page.name, page.about));
    let all = super::command();
    let commands = all.get_subcommands().map(Command::get_name);
    named(pages).into_iter().chain(commands.map(CompletionCandidate::new)).collect()
}

fn networks() -> Vec<CompletionCandidate> {
    let listed = StateDir::from_env().and_then(|state| state.list()).unwrap_or_default();
    let one = |(name, record): (String, Result<Record, _>)| {
        let about = record.ok().map(|record| links_text(&record).into());
        CompletionCandidate::new(name).help(about)
    };
    listed.into_iter().map(one).collect()
}

/// Loads the network selected by the partial command line.
fn record() -> Option<Record> {
    let words: Vec<String> = env::args().skip_while(|word| word != "--").collect();
    let pairs = words.iter().zip(words.iter().skip(1).map(Some).chain(iter::once(None)));
    let mut given = pairs.filter_map(|(word, next)| match word.strip_prefix("--network")? {
        "" => next.map(String::as_str),
        value => value.strip_prefix('='),
    });
    let name = network_choice::running(given.next()).ok()?;
    StateDir::from_env().ok()?.load(&name).ok()
}

fn nodes(is_candidate: fn(&Record, &NodeRecord) -> bool) -> Vec<CompletionCandidate> {
    let Some(record) = record() else { return Vec::new() };
    let matching = record.nodes.iter().filter(|node| is_candidate(&record, node));
    let one = |(at, node): (usize, &NodeRecord)| {
        let name = record.particulars.labels.of(node.node.0).map(|name| escape::text(name).into());
        // Sort numerically rather than lexically.
        CompletionCandidate::new(node.node.to_string()).help(name).display_order(Some(at))
    };
    matching.enumerate().map(one).collect()
}

/// Returns the IDs of the latest messages, each with its text.
fn messages() -> Vec<CompletionCandidate> {
    let newest =
        record().and_then(|record| trace::recent_messages(&record).ok()).unwrap_or_default();
    let newest: BTreeMap<_, _> = newest
        .iter()
        .map(|it| (it.info.id, Payload::of_message(it).label().into_owned()))
        .collect();
    let one = |(id, text): (MessageId, String)| {
        CompletionCandidate::new(format!("{id}")).help(Some(escape::excerpt(&text).into()))
    };
    named([("last", "the most recent message")])
        .into_iter()
        .chain(newest.into_iter().map(one))
        .collect()
}
