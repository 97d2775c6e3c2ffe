//! The program's help: the commands by groups, their options at any width, and `gossip help`.

use clap::{Arg, Command, CommandFactory, FromArgMatches};
use pages::PAGES;

use super::render::columns::folded;
use super::{Cli, Error, output};

pub(crate) mod completions;
pub(crate) mod man_pages;
pub(crate) mod next_steps;
mod pages;

/// The commands, in the order in which people meet them.
const GROUPS: [(&str, &[&str]); 8] = [
    (
        "Networks",
        &[
            "start-network",
            "status",
            "list-networks",
            "wait-network",
            "rewire-network",
            "set-strategy",
            "stop-network",
        ],
    ),
    ("Messages", &["send-message", "get-messages", "wait-message"]),
    ("Look", &["trace-message", "show-network", "list-peers", "watch-network", "plot-network"]),
    ("Nodes", &["add-node", "remove-node", "start-node", "kill-node", "pause-node", "resume-node"]),
    ("Break", &["inject-faults", "partition-network", "list-faults", "heal-network"]),
    (
        "Study",
        &[
            "simulate",
            "compare-strategies",
            "run-experiment",
            "merge-results",
            "set-value",
            "aggregate-network",
        ],
    ),
    ("By hand", &["run-node", "new-key"]),
    ("Shell", &["completions", "man"]),
];

/// One of each kind.
const EXAMPLES: &str = "\
Examples:
  gossip start-network circular --num-nodes=32
  gossip send-message 8 banana
  gossip trace-message last --html spread.html
  gossip kill-node 4-6
  gossip partition-network 1-16 17-32
  gossip simulate random 5 -n 10000";

/// Options that only `--help` shows, so that `-h` fits a screen.
const RARE: [&str; 16] = [
    "undirected",
    "largest_piece",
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

/// Of the faults of simulations, those that `-h` shows.
const COMMON_FAULTS: [&str; 4] = ["loss", "kill", "partition", "at"];

/// So many lines of examples are in the short help, their heading included.
const EXAMPLE_LINES: usize = 7;

/// Columns for the names of options and commands.
const NAME_COLUMNS: usize = 20;

/// On a narrower terminal, descriptions stand below their names.
const BESIDE_MIN: usize = 60;

/// No line of help is longer, however wide the terminal is.
const WIDTH_MAX: usize = 100;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A command, or one of topologies, strategies, limits and experiments
    #[arg(value_name = "COMMAND | PAGE")]
    topic: Option<String>,
}

pub(crate) const HELP_EXAMPLES: &str = "\
Examples:
  gossip help
  gossip help send-message
  gossip help topologies";

/// The command line, as clap parses it and explains it.
pub(super) fn command() -> Command {
    let width = output::width().min(WIDTH_MAX);
    let option = |option: Arg| {
        let id = option.get_id().as_str();
        let is_fault =
            ["Faults", "With --simulated"].map(Some).contains(&option.get_help_heading());
        let is_rare = RARE.contains(&id) || (is_fault && !COMMON_FAULTS.contains(&id));
        // Their names say it already: on|off.
        let says_values = option.get_value_names().is_some_and(|names| names[0].contains('|'));
        option.hide_short_help(is_rare).hide_possible_values(says_values)
    };
    // The first examples alone for `-h`, all that is to be said for `--help`.
    let explained = |command: Command| {
        let command = command.mut_args(option);
        let text = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        let examples = text.split("\n\n").next().unwrap_or_default().lines();
        let examples = examples.take(EXAMPLE_LINES).collect::<Vec<_>>().join("\n");
        command.after_long_help(wrapped(&text, width)).after_help(examples)
    };
    let all = Cli::command().mut_args(option);
    let globals: Vec<Arg> = all.get_arguments().cloned().collect();
    let all = all.mut_subcommands(|command| without_idle(explained(command), &globals));
    let (short, long) = (short(width), long(&all, width));
    all.term_width(width)
        .override_usage("gossip COMMAND [OPTIONS]")
        .help_template("{about}\n\n{usage-heading} {usage}{after-help}")
        .after_help(short)
        .after_long_help(long)
}

/// Hides the global options that mean nothing to a command. It still takes them: a script may give the same to all.
fn without_idle(command: Command, globals: &[Arg]) -> Command {
    let idle: &[&str] = match command.get_name() {
        "completions" | "help" => &["network", "json", "quiet", "verbose", "color"],
        "list-networks" | "simulate" | "compare-strategies" | "run-experiment"
        | "merge-results" | "new-key" | "man" => &["network"],
        _ => &[],
    };
    let idle = globals.iter().filter(|option| idle.contains(&option.get_id().as_str()));
    command.args(idle.map(|option| option.clone().hide(true)))
}

/// Parses a command line.
pub(super) fn parse<T: Into<std::ffi::OsString> + Clone>(
    arguments: impl IntoIterator<Item = T>,
) -> Result<Cli, clap::Error> {
    let mut command = command();
    let matches = command.try_get_matches_from_mut(arguments)?;
    Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut command))
}

/// The names of all commands, group by group, on one screen.
fn short(width: usize) -> String {
    let group = |(name, commands): &(&str, &[&str])| {
        let text = wrapped(&commands.join(", "), width - 10);
        format!("{name:<10}{}\n", text.replace('\n', &format!("\n{:10}", "")))
    };
    let groups: String = GROUPS.iter().map(group).collect();
    format!(
        "{groups}\n{EXAMPLES}\n\n`gossip --help` says what each command does, `gossip help COMMAND` how."
    )
}

/// A line for each command and option.
fn long(all: &Command, width: usize) -> String {
    let row = |name: &str, about: Option<&clap::builder::StyledStr>| {
        let about = about.map(ToString::to_string).unwrap_or_default();
        if width < BESIDE_MIN || name.len() >= NAME_COLUMNS {
            return format!("  {name}\n{}\n", wrapped(&format!("{DESCRIPTION}{about}"), width));
        }
        folded(&format!("  {name:<NAME_COLUMNS$}{about}"), width, 2 + NAME_COLUMNS) + "\n"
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
    let pages: String = PAGES
        .iter()
        .map(|page| row(&format!("help {}", page.name), Some(&page.about.into())))
        .collect();
    format!(
        "{groups}Pages:\n{pages}\nOptions of every command:\n{options}\n{EXAMPLES}\n\n\
         Results go to stdout, everything else to stderr. Exit codes: 0 done, 1 failed, 2 misused."
    )
}

/// Lines that are indented this far describe what stands above them; those that are less so are to be typed.
const DESCRIPTION: &str = "      ";

/// Text whose paragraphs and descriptions fill lines of this width.
fn wrapped(text: &str, width: usize) -> String {
    let mut lines: Vec<String> = Vec::new();
    let mut is_open = false;
    for line in text.lines() {
        let is_described = line.starts_with(DESCRIPTION);
        let indent = if is_described { DESCRIPTION } else { "" };
        let stands_alone = !is_described && (line.is_empty() || line.starts_with(' '));
        let words = if stands_alone { vec![line] } else { line.trim_start().split(' ').collect() };
        if !is_open || is_described || stands_alone {
            lines.push(indent.into());
        }
        is_open = !stands_alone && !is_described;
        for word in words {
            let last = lines.last_mut().expect("a line was begun");
            let length = last.chars().count() + 1 + word.chars().count();
            match last.trim().is_empty() {
                true => last.push_str(word),
                false if length <= width => *last = format!("{last} {word}"),
                false => lines.push(format!("{indent}{word}")),
            }
        }
    }
    lines.join("\n")
}

/// Shows the help of a command, a page, or all there is.
pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let topic = args.topic.as_deref();
    if let Some(page) = PAGES.iter().find(|page| Some(page.name) == topic) {
        let text = wrapped(&(page.text)(), output::width().min(WIDTH_MAX));
        return output::result(&(output::fitted(text.trim_end()) + "\n"));
    }
    let words = ["gossip"].into_iter().chain(topic).chain(["--help"]);
    match parse(words) {
        Err(help) if !help.use_stderr() => help.print().map_err(|error| Error::output(&error)),
        _ => Err(Error::misused(
            format!("there is no help on {}", topic.unwrap_or_default()),
            "it is neither a command nor a page",
            "`gossip --help` lists the commands and the pages",
        )),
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
        // In the same order, which completions have.
        assert_eq!(grouped, names.collect::<Vec<_>>());
    }

    #[test]
    fn paragraphs_are_filled_and_examples_left_alone() {
        let text = "Examples:\n  gossip show-network --json\n\nOne two\nthree four.\n      five six\n      7";
        assert_eq!(
            wrapped(text, 14),
            "Examples:\n  gossip show-network --json\n\nOne two three\nfour.\n      five six\n      7"
        );
        assert_eq!(wrapped("      five six", 12), "      five\n      six");
    }
}
