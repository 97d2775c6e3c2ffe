//! Top-level help, the layout of command help, and `gossip help`.

use std::ffi::OsString;

use clap::{Arg, Command, CommandFactory, FromArgMatches};
use topics::TOPICS;

use super::render::columns::wrap;
use super::spaced_list::ListInTopology;
use super::{Cli, Error, output};

mod compact;
pub(crate) mod completions;
pub(crate) mod hints;
pub(crate) mod man_pages;
mod topics;

/// The command groups, in the order that a new user needs them.
const GROUPS: [(&str, &[&str]); 10] = [
    ("Basics", &["start-network", "send-message", "get-messages", "trace-message", "stop-network"]),
    ("Setup", &["run-node", "new-key", "check-node", "attach-node", "completions", "man"]),
    ("Members", &["list-members", "follow-members", "set-tags", "forget-member"]),
    ("Messages", &["follow-messages", "get-retained", "wait-message"]),
    ("Consumers", &["list-consumers", "reset-consumer", "skip-message", "remove-consumer"]),
    (
        "Inspect",
        &["status", "show-network", "list-peers", "watch-network", "plot-network", "open-network"],
    ),
    (
        "Networks",
        &[
            "list-networks",
            "wait-network",
            "rewire-network",
            "set-strategy",
            "set-value",
            "aggregate-network",
        ],
    ),
    ("Nodes", &["add-node", "remove-node", "start-node", "kill-node", "pause-node", "resume-node"]),
    ("Faults", &["inject-faults", "partition-network", "list-faults", "heal-network"]),
    (
        "Study",
        &["open-playground", "simulate", "compare-strategies", "run-experiment", "merge-results"],
    ),
];

/// Examples for the top-level help.
const EXAMPLES: &str = "\
Examples:
  gossip start-network circular --num-nodes=32
  gossip send-message 8 banana
  gossip trace-message last --html spread.html
  gossip stop-network
  gossip open-playground
  gossip simulate random 5 -n 10000";

/// Where packages put the manual, relative to their prefix.
const MANUAL: &str = "share/doc/gossip-network/manual/index.html";

/// Options that only `--help` shows, so that `-h` fits on a screen.
const RARE: [&str; 22] = [
    "color",
    "undirected",
    "largest_piece",
    "separator",
    "columns",
    "map_column",
    "header",
    "encoding",
    "limits",
    "timing",
    "repair",
    "overlay",
    "partners",
    "round_phase",
    "warm_up",
    "interval",
    "until",
    "time_limit",
    "graph_seed",
    "noise_seed",
    "replay",
    "capture",
];

/// The options that the guides advise to an operator, in the order in which `run-node -h` shows them.
const OPERATOR_OPTIONS: [&str; 21] = [
    "key-file",
    "join",
    "listen",
    "advertise",
    "name",
    "tag",
    "data-dir",
    "history-bytes-max",
    "commit-interval",
    "partition-wait",
    "min-members",
    "slow-peers",
    "retention-age",
    "limit",
    "strategy",
    "encrypt",
    "cluster",
    "metrics",
    "api",
    "api-token-file",
    "log-level",
];

/// The simulated faults that `-h` shows.
const COMMON_FAULTS: [&str; 4] = ["loss", "kill", "partition", "at"];

/// The maximum number of example lines in `-h`, including the heading.
const EXAMPLE_LINES: usize = 7;

/// The width of the column of option and command names.
const NAME_COLUMNS: usize = 20;

/// On terminals narrower than this, descriptions go below their names.
const TWO_COLUMN_WIDTH_MIN: usize = 60;

/// The maximum width of help, however wide the terminal is.
const WIDTH_MAX: usize = 100;

/// For help whose lists are laid out here instead of by clap.
const TEMPLATE: &str = "{about}\n\n{usage-heading} {usage}{after-help}";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A command, or one of the topics: topologies, strategies, limits, experiments
    #[arg(value_name = "COMMAND | TOPIC")]
    topic: Option<String>,
}

pub(crate) const HELP_EXAMPLES: &str = "\
Examples:
  gossip help
  gossip help send-message
  gossip help topologies";

/// Builds the clap command, with its help laid out for the terminal.
pub(super) fn command() -> Command {
    command_with_help_of(|_| true)
}

/// Like [`command`], but lays out only the subcommands whose name or alias `is_needed` accepts.
fn command_with_help_of(is_needed: impl Fn(&str) -> bool) -> Command {
    let width = output::width().min(WIDTH_MAX);
    let option = |option: Arg| {
        let id = option.get_id().as_str();
        let is_fault =
            ["Faults", "With --simulated"].map(Some).contains(&option.get_help_heading());
        let is_rare = RARE.contains(&id) || (is_fault && !COMMON_FAULTS.contains(&id));
        // A value name such as `on|off` already lists the possible values.
        let name_lists_values =
            option.get_value_names().is_some_and(|names| names[0].contains('|'));
        let is_rare = is_rare || option.is_hide_short_help_set();
        let hides_values = name_lists_values || option.is_hide_possible_values_set();
        option.hide_short_help(is_rare).hide_possible_values(hides_values)
    };

    // `-h` shows only the first examples; the man page shows the full text.
    let explained = |command: Command| {
        let mut command = command.mut_args(option);
        if command.get_name() == "run-node" {
            command = command.mut_args(arranged_for_operators);
        }

        let text = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        let examples = text.split("\n\n").next().unwrap_or_default().lines();
        let examples = examples.take(EXAMPLE_LINES).collect::<Vec<_>>().join("\n");
        command.after_long_help(wrapped(&text, width)).after_help(examples)
    };

    let all = Cli::command().mut_args(option);
    let globals: Vec<Arg> = all.get_arguments().cloned().collect();
    let all = all.mut_subcommands(|command| {
        if is_needed(command.get_name()) || command.get_all_aliases().any(&is_needed) {
            hide_unused_globals(explained(command), &globals)
        } else {
            command
        }
    });

    let short = short(width);
    let long = long(&all, width);
    all.term_width(width)
        .override_usage("gossip COMMAND [OPTIONS]")
        .help_template(TEMPLATE)
        .after_help(short)
        .after_long_help(long)
}

/// Lists an option of `run-node` first if the guides advise it, and otherwise only in `--help`.
fn arranged_for_operators(option: Arg) -> Arg {
    let Some(name) = option.get_long() else { return option };
    match OPERATOR_OPTIONS.iter().position(|advised| *advised == name) {
        Some(index) => option.hide_short_help(false).help_heading(None).display_order(index),
        None => option.hide_short_help(true).help_heading("Advanced options"),
    }
}

/// Hides the global options that a command ignores. It still accepts them, because a script may
/// pass the same options to every command.
fn hide_unused_globals(command: Command, globals: &[Arg]) -> Command {
    let unused: &[&str] = match command.get_name() {
        "completions" | "help" => &["network", "json", "quiet", "verbose", "color"],
        "list-networks" | "simulate" | "compare-strategies" | "run-experiment"
        | "merge-results" | "new-key" | "man" => &["network"],
        _ => &[],
    };
    let unused = globals.iter().filter(|option| unused.contains(&option.get_id().as_str()));
    command.args(unused.map(|option| option.clone().hide(true)))
}

/// Parses a command line.
pub(super) fn parse<T: Into<OsString>>(
    arguments: impl IntoIterator<Item = T>,
) -> Result<Cli, clap::Error> {
    parse_with_help_of(compact::LINES_MAX, arguments)
}

/// Like [`parse`], but shortens a command's `--help` only if it exceeds about `lines_max` lines.
fn parse_with_help_of<T: Into<OsString>>(
    lines_max: usize,
    arguments: impl IntoIterator<Item = T>,
) -> Result<Cli, clap::Error> {
    let arguments: Vec<OsString> = arguments.into_iter().map(Into::into).collect();
    // Every start of the program pays for the layout, so skip help that cannot be shown.
    let mut command = command_with_help_of(|name| arguments.iter().any(|word| word == name));
    let is_help = |word: &str| word.len() > 2 && "--help".starts_with(word);
    if arguments.iter().filter_map(|word| word.to_str()).any(is_help) {
        command = compact::applied(command, output::width().min(WIDTH_MAX), lines_max);
    }

    let matches = command.try_get_matches_from_mut(&arguments)?;
    let mut cli = Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut command))?;

    let words: Vec<String> = arguments.iter().map(|word| word.to_string_lossy().into()).collect();
    cli.list_in_topology = ListInTopology::find(&command, &matches, &words);
    Ok(cli)
}

/// The text of `gossip -h`: command names by group, on one screen.
fn short(width: usize) -> String {
    let group = |(name, commands): &(&str, &[&str])| {
        wrap(&format!("{name:<10}{}", commands.join(", ")), width, 10) + "\n"
    };
    let groups: String = GROUPS.iter().map(group).collect();
    format!(
        "{groups}\n{EXAMPLES}\n\nRun `gossip --help` for descriptions, or `gossip help COMMAND` for details."
    )
}

/// The text of `gossip --help`: one line per command, topic and option.
fn long(all: &Command, width: usize) -> String {
    let row = |name: &str, about: Option<&clap::builder::StyledStr>| {
        let about = about.map(ToString::to_string).unwrap_or_default();
        if width < TWO_COLUMN_WIDTH_MIN || name.len() >= NAME_COLUMNS {
            return format!("  {name}\n{}\n", wrapped(&format!("{DESCRIPTION}{about}"), width));
        }
        wrap(&format!("  {name:<NAME_COLUMNS$}{about}"), width, 2 + NAME_COLUMNS) + "\n"
    };

    let command = |name: &&str| row(name, all.find_subcommand(name).and_then(Command::get_about));
    let group = |(name, commands): &(&str, &[&str])| {
        format!("{name}:\n{}\n", commands.iter().map(command).collect::<String>())
    };
    let groups: String = GROUPS.iter().map(group).collect();

    let option = |option: &Arg| {
        let names = option.get_value_names().filter(|_| option.get_action().takes_values());
        let value = names.map(|names| format!(" <{}>", names[0])).unwrap_or_default();
        let name = match (option.get_long(), option.get_short()) {
            (None, Some(short)) => format!("-{short}"),
            (long, _) => format!("--{}", long.unwrap_or_default()),
        };
        row(&format!("{name}{value}"), option.get_help())
    };
    let options: String = all.get_arguments().map(option).collect();

    let pages: String = TOPICS
        .iter()
        .map(|page| row(&format!("help {}", page.name), Some(&page.about.into())))
        .collect();
    let manual = manual();
    format!(
        "{groups}Help topics:\n{pages}\nGlobal options:\n{options}\n{EXAMPLES}\n\n\
         Manual:\n  {manual}\n\n\
         Each node has a colour in the terminal and in drawings. Colours repeat after 32 nodes, and\n\
         NO_COLOR turns them off.\n\n\
         Results go to stdout, everything else to stderr. Exit codes: 0 success, 1 failure, 2 usage error."
    )
}

/// Where the manual is. A package installs it with this program, which is `PREFIX/bin/gossip`.
fn manual() -> String {
    let program = std::env::current_exe().unwrap_or_default();
    match program.ancestors().nth(2).map(|prefix| prefix.join(MANUAL)) {
        Some(path) if path.is_file() => path.display().to_string(),
        _ => "docs/README.md in the source".into(),
    }
}

/// The indent of a line that describes the line above it. Lines with a smaller indent are literal.
const DESCRIPTION: &str = "      ";

/// Refills paragraphs and wraps descriptions to `width`. Literal lines are left unchanged.
fn wrapped(text: &str, width: usize) -> String {
    let is_prose = |line: &str| !line.is_empty() && !line.starts_with(' ');
    let lines: Vec<&str> = text.lines().collect();
    let blocks = lines.chunk_by(|a, b| is_prose(a) && is_prose(b)).map(|block| match block[0] {
        line if line.starts_with(DESCRIPTION) => {
            wrap(&format!("{DESCRIPTION}{}", line.trim_start()), width, DESCRIPTION.len())
        }
        line if is_prose(line) => wrap(&block.join(" "), width, 0),
        literal => literal.to_owned(),
    });
    blocks.collect::<Vec<_>>().join("\n")
}

/// Prints the help for a command or topic, or the top-level help.
pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let topic = args.topic.as_deref();
    if let Some(page) = TOPICS.iter().find(|page| Some(page.name) == topic) {
        let text = wrapped(&(page.text)(), output::width().min(WIDTH_MAX));
        return output::result(&(output::wrapped(text.trim_end()) + "\n"));
    }

    let words = ["gossip"].into_iter().chain(topic).chain(["--help"]);
    match parse_with_help_of(usize::MAX, words) {
        Err(help) if !help.use_stderr() => help.print().map_err(|error| Error::output(&error)),
        _ => Err(Error::usage(
            format!("unknown help topic '{}'", topic.unwrap_or_default()),
            "no command or topic has this name",
            "`gossip --help` lists all commands and topics",
        )
        .obvious()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_is_in_one_group() {
        let grouped: Vec<&str> =
            GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        let all = Cli::command();
        let names = all.get_subcommands().map(Command::get_name).filter(|name| *name != "help");
        // Completions use the declaration order, so the two must agree.
        assert_eq!(grouped, names.collect::<Vec<_>>());
    }

    #[test]
    fn fills_paragraphs_but_not_examples() {
        let text = "Examples:\n  gossip show-network --json\n\nOne two\nthree four.\n      five six\n      7";
        assert_eq!(
            wrapped(text, 14),
            "Examples:\n  gossip show-network --json\n\nOne two three\nfour.\n      five six\n      7"
        );
        assert_eq!(wrapped("      five six", 12), "      five\n      six");
    }
}
