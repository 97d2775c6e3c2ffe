//! The command line: argument definitions and dispatch.
//!
//! Each command has a file in `command` that parses its arguments, calls the library and renders
//! the result. Code that several commands share is in the other modules. Every failure becomes an
//! [`Error`] that says what happened, why, and what to do next.

use std::ffi::OsString;
use std::io;
use std::process::ExitCode;

use clap::{CommandFactory, Parser, Subcommand};

mod args;
mod browser;
mod cluster_view;
mod command;
mod consumers;
mod error;
mod event_stream;
mod faults;
mod follow;
mod help;
mod http_api;
mod interrupt;
mod key_changes;
mod key_file;
pub(crate) mod latch;
mod launched;
mod limit_options;
mod lines;
mod logging;
mod member_table;
mod message_options;
mod network_text;
mod node_changes;
mod node_value;
mod output;
mod page_server;
mod plot;
pub(crate) mod program;
mod progress;
mod render;
mod spaced_list;
mod stop;
mod stopping;
mod study;
#[cfg(test)]
mod test_record;
mod values;
mod verbose;

use args::{network_choice, strategy_options};
use command::{
    add_node, aggregate_network, attach_node, compare_strategies, follow_members, follow_messages,
    forget_member, get_messages, get_retained, heal_network, inject_faults, kill_node,
    list_consumers, list_faults, list_members, list_networks, list_peers, merge_results, new_key,
    open_network, open_playground, partition_network, pause_node, plot_network, remove_consumer,
    remove_node, reset_consumer, resume_node, rewire_network, run_experiment, run_node,
    send_message, set_strategy, set_tags, set_value, show_network, simulate, skip_message,
    start_network, start_node, status, stop_network, trace_message, wait_message, wait_network,
    watch_network,
};
pub(crate) use error::Error;
use gossip_node::runtime::clock;
pub(crate) use help::completions::answer_shell;
use help::{completions, hints, man_pages};

use crate::network::StateDir;

const ABOUT: &str = "Broadcast messages over UDP, and run, inspect and simulate gossip networks";

/// The parsed command line.
#[derive(Debug, Parser)]
#[command(name = "gossip", version, propagate_version = true, about = ABOUT)]
#[command(infer_long_args = true, disable_help_subcommand = true)]
pub struct Cli {
    #[command(flatten)]
    global: GlobalOptions,
    #[command(subcommand)]
    command: Command,
    #[arg(skip)]
    list_in_topology: Option<spaced_list::ListInTopology>,
}

/// Options that every command accepts, before or after its name.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Global options")]
struct GlobalOptions {
    /// Network to use [default: $GOSSIP_NETWORK, the only running one, or "default"]
    #[arg(long, global = true, value_name = "NAME", value_parser = args::network_name)]
    network: Option<String>,
    /// Print results and errors as JSON
    #[arg(long, global = true)]
    json: bool,
    /// Print only results and errors
    #[arg(short, global = true)]
    quiet: bool,

    /// Log the state directory and each request to a node on stderr
    #[arg(short, global = true)]
    verbose: bool,
    /// When to use colours; auto uses them on terminals
    #[arg(long, global = true, value_name = "auto|always|never", default_value = "auto")]
    color: output::Colour,
}

/// The resolved global options.
#[derive(Clone, Debug)]
struct Global {
    /// The network to use or start.
    network: String,
    /// Whether the user named the network explicitly.
    is_named: bool,
    /// Whether to print JSON.
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start a network on this machine, with one process per node
    #[command(after_help = start_network::EXAMPLES)]
    #[command(override_usage = start_network::USAGE)]
    StartNetwork(start_network::Args),
    /// Broadcast a message from one node
    #[command(after_help = send_message::EXAMPLES)]
    SendMessage(send_message::Args),
    /// List a node's messages and the paths they took
    #[command(after_help = get_messages::EXAMPLES)]
    GetMessages(get_messages::Args),
    /// Show how a message spread and what it cost
    #[command(after_help = trace_message::EXAMPLES)]
    TraceMessage(trace_message::Args),
    /// Stop all of a network's nodes on this machine
    #[command(after_help = stop_network::EXAMPLES)]
    StopNetwork,
    /// Run this host's node of a cluster, in the foreground
    #[command(after_help = run_node::EXAMPLES)]
    RunNode(run_node::Args),
    /// Generate the key file that a cluster's nodes share
    #[command(after_help = new_key::EXAMPLES)]
    NewKey(new_key::Args),
    /// Check that a node on this host is ready
    #[command(after_help = command::check_node::EXAMPLES)]
    CheckNode(command::check_node::Args),
    /// Use these commands with a node that another program embeds
    #[command(after_help = attach_node::EXAMPLES)]
    AttachNode(attach_node::Args),
    /// Generate a shell completion script
    #[command(after_help = completions::EXAMPLES)]
    Completions(completions::Args),
    /// Generate man pages
    #[command(after_help = man_pages::EXAMPLES)]
    Man(man_pages::Args),
    /// List the members of a network on all hosts
    #[command(after_help = list_members::EXAMPLES)]
    ListMembers(list_members::Args),
    /// Stream changes to the members, or run a command for each
    #[command(after_help = follow_members::EXAMPLES)]
    FollowMembers(follow_members::Args),
    /// Change the tags that a node shows to the other members
    #[command(after_help = set_tags::EXAMPLES)]
    SetTags(set_tags::Args),
    /// Make all nodes forget a member that has failed or left
    #[command(after_help = forget_member::EXAMPLES)]
    ForgetMember(forget_member::Args),
    /// Stream a node's messages in order, or run a command for each
    #[command(after_help = follow_messages::EXAMPLES)]
    FollowMessages(follow_messages::Args),
    /// List a node's retained values: the current value of each topic
    #[command(after_help = get_retained::EXAMPLES)]
    GetRetained(get_retained::Args),
    /// Wait until a message has reached all nodes, or a fraction of them
    #[command(after_help = wait_message::EXAMPLES)]
    WaitMessage(wait_message::Args),
    /// List the named consumers, with their workers and their lag
    #[command(after_help = list_consumers::EXAMPLES)]
    ListConsumers(list_consumers::Args),
    /// Move a named consumer to an earlier or a later position
    #[command(after_help = reset_consumer::EXAMPLES)]
    ResetConsumer(reset_consumer::Args),
    /// Make a named consumer leave out one message
    #[command(after_help = skip_message::EXAMPLES)]
    SkipMessage(skip_message::Args),
    /// Delete a named consumer and its position
    #[command(after_help = remove_consumer::EXAMPLES)]
    RemoveConsumer(remove_consumer::Args),
    /// Summarise the health of each network
    #[command(after_help = status::EXAMPLES)]
    Status(cluster_view::SurveyOptions),
    /// Show a network's settings and nodes
    #[command(after_help = show_network::EXAMPLES)]
    ShowNetwork(show_network::Args),
    /// List a node's neighbours
    #[command(after_help = list_peers::EXAMPLES)]
    ListPeers(list_peers::Args),
    /// Stream events from all nodes
    #[command(after_help = watch_network::EXAMPLES)]
    WatchNetwork(event_stream::Filter),
    /// Draw the links that a network is using
    #[command(after_help = plot_network::EXAMPLES)]
    PlotNetwork(plot_network::Args),
    /// Watch and change a running network in the browser
    #[command(after_help = open_network::EXAMPLES)]
    OpenNetwork(page_server::PageOptions),
    /// List your networks on this machine
    #[command(after_help = list_networks::EXAMPLES)]
    ListNetworks,
    /// Wait until nodes are up or no message is in flight
    #[command(after_help = wait_network::EXAMPLES)]
    WaitNetwork(wait_network::Args),
    /// Replace a network's links with random ones
    #[command(alias = "restructure-network", after_help = rewire_network::EXAMPLES)]
    RewireNetwork(rewire_network::Args),
    /// Change the broadcast strategy of all nodes
    #[command(after_help = set_strategy::EXAMPLES)]
    SetStrategy(set_strategy::Args),
    /// Set a node's input value for aggregation
    #[command(after_help = set_value::EXAMPLES)]
    SetValue(set_value::Args),
    /// Compute an average, sum or other aggregate of the nodes' values
    #[command(after_help = aggregate_network::EXAMPLES)]
    #[command(mut_args(aggregate_network::only_simulated))]
    AggregateNetwork(aggregate_network::Args),
    /// Add a node to a running network
    #[command(after_help = add_node::EXAMPLES)]
    AddNode(add_node::Args),
    /// Shut down nodes gracefully
    #[command(after_help = remove_node::EXAMPLES)]
    RemoveNode(node_changes::NodesArgs),
    /// Restart nodes that were removed or crashed
    #[command(after_help = start_node::EXAMPLES)]
    StartNode(node_changes::NodesArgs),
    /// Kill nodes to simulate a crash
    #[command(after_help = kill_node::EXAMPLES)]
    KillNode(node_changes::NodesArgs),
    /// Suspend nodes
    #[command(after_help = pause_node::EXAMPLES)]
    PauseNode(node_changes::NodesArgs),
    /// Resume paused nodes
    #[command(after_help = resume_node::EXAMPLES)]
    ResumeNode(node_changes::NodesArgs),
    /// Drop, delay, duplicate, reorder or corrupt datagrams
    #[command(after_help = inject_faults::EXAMPLES)]
    InjectFaults(inject_faults::Args),
    /// Split a network into isolated groups
    #[command(after_help = partition_network::EXAMPLES)]
    PartitionNetwork(partition_network::Args),
    /// List the active faults
    #[command(after_help = list_faults::EXAMPLES)]
    ListFaults,
    /// Remove one or all faults and partitions
    #[command(after_help = heal_network::EXAMPLES)]
    HealNetwork(heal_network::Args),
    /// Explore a simulated network in the browser
    #[command(after_help = open_playground::EXAMPLES)]
    #[command(override_usage = open_playground::USAGE)]
    OpenPlayground(open_playground::Args),
    /// Simulate a network and measure how messages spread
    #[command(after_help = simulate::EXAMPLES)]
    #[command(override_usage = simulate::USAGE)]
    Simulate(simulate::Args),
    /// Compare strategies under the same conditions
    #[command(after_help = compare_strategies::EXAMPLES)]
    #[command(override_usage = compare_strategies::USAGE)]
    CompareStrategies(compare_strategies::Args),
    /// Run an experiment file and write tables and a report
    #[command(after_help = run_experiment::EXAMPLES)]
    RunExperiment(run_experiment::Args),
    /// Merge the results of an experiment's shards
    #[command(after_help = merge_results::EXAMPLES)]
    MergeResults(merge_results::Args),
    /// Show help for a command or topic
    #[command(after_help = help::HELP_EXAMPLES)]
    Help(help::Args),
}

/// Parses a command line.
///
/// # Errors
///
/// Returns clap's error if the arguments are invalid, or if they ask for help or the version.
pub(crate) fn parse(arguments: &[OsString]) -> Result<Cli, clap::Error> {
    help::parse(arguments)
}

/// Runs the command.
///
/// # Errors
///
/// Returns a printable [`Error`], which mentions any changes made before the failure.
pub(crate) fn run(cli: &Cli) -> Result<(), Error> {
    interrupt::keep_ignored();
    let GlobalOptions { quiet, verbose, color, .. } = cli.global;
    output::configure(output::Options { quiet, verbose, colour: color });
    crate::network::query::set_logger(verbose::log_query);
    let began = clock::monotonic();

    let global = select_network(cli)?;
    if matches!(cli.command, Command::AddNode(_) | Command::StartNode(_)) {
        strategy_options::check_available(&global.network)?;
    }
    if let Some(remark) = cli.command.local_only_remark() {
        cluster_view::note_local_only(&global.network, remark);
    }

    let done = match &cli.list_in_topology {
        Some(list) => {
            list.warn();
            dispatch(&cli.command, &global).map_err(|error| list.explain(error))
        }
        None => dispatch(&cli.command, &global),
    };
    output::detail(|| {
        format!("the command took {}", render::time::span(clock::monotonic().since(began)))
    });
    done.map_err(|error| error.with_network_in_advice(&global.network))?;

    if let Some(next) = hints::after(&cli.command)
        && !global.json
    {
        output::hint(&error::advice_on(next, &global.network));
    }
    Ok(())
}

fn dispatch(command: &Command, global: &Global) -> Result<(), Error> {
    match command {
        Command::StartNetwork(args) => start_network::run(global, args),
        Command::StopNetwork => stop_network::run(global),
        Command::SendMessage(args) => send_message::run(global, args),
        Command::GetMessages(args) => get_messages::run(global, args),
        Command::GetRetained(args) => get_retained::run(global, args),
        Command::FollowMessages(args) => follow_messages::run(global, args),
        Command::RemoveNode(args) => remove_node::run(global, args),
        Command::AddNode(args) => add_node::run(global, args),
        Command::StartNode(args) => start_node::run(global, args),
        Command::KillNode(args) => kill_node::run(global, args),
        Command::PauseNode(args) => pause_node::run(global, args),
        Command::ResumeNode(args) => resume_node::run(global, args),
        Command::SetValue(args) => set_value::run(global, args),
        Command::AggregateNetwork(args) => aggregate_network::run(global, args),
        Command::RewireNetwork(args) => rewire_network::run(global, args),
        Command::SetStrategy(args) => set_strategy::run(global, args),
        Command::InjectFaults(args) => inject_faults::run(global, args),
        Command::PartitionNetwork(args) => partition_network::run(global, args),
        Command::HealNetwork(args) => heal_network::run(global, args),
        Command::ListFaults => list_faults::run(global),
        Command::ListPeers(args) => list_peers::run(global, args),
        Command::ShowNetwork(args) => show_network::run(global, args),
        Command::Status(options) => status::run(global, options),
        Command::ListMembers(args) => list_members::run(global, args),
        Command::FollowMembers(args) => follow_members::run(global, args),
        Command::SetTags(args) => set_tags::run(global, args),
        Command::ForgetMember(args) => forget_member::run(global, args),
        Command::ListConsumers(args) => list_consumers::run(global, args),
        Command::ResetConsumer(args) => reset_consumer::run(global, args),
        Command::SkipMessage(args) => skip_message::run(global, args),
        Command::RemoveConsumer(args) => remove_consumer::run(global, args),
        Command::WaitNetwork(args) => wait_network::run(global, args),
        Command::WaitMessage(args) => wait_message::run(global, args),
        Command::PlotNetwork(args) => plot_network::run(global, args),
        Command::TraceMessage(args) => trace_message::run(global, args),
        Command::WatchNetwork(args) => watch_network::run(global, args),
        Command::ListNetworks => list_networks::run(global),
        Command::OpenNetwork(options) => open_network::run(global, options),
        Command::OpenPlayground(args) => open_playground::run(global, args),
        Command::Simulate(args) => simulate::run(global, args),
        Command::CompareStrategies(args) => compare_strategies::run(global, args),
        Command::RunExperiment(args) => run_experiment::run(global, args),
        Command::MergeResults(args) => merge_results::run(global, args),
        Command::RunNode(args) => {
            run_node::run(global, args).inspect_err(|error| stop::log_failure(global, error))
        }
        Command::AttachNode(args) => attach_node::run(global, args),
        Command::CheckNode(args) => command::check_node::run(global, args),
        Command::NewKey(args) => new_key::run(global, args),
        Command::Completions(args) => completions::run(args),
        Command::Man(args) => man_pages::run(global, args),
        Command::Help(args) => help::run(args),
    }
}

/// Determines which network the command addresses.
fn select_network(cli: &Cli) -> Result<Global, Error> {
    let given = cli.global.network.as_deref();
    let is_named = given.is_some() || network_choice::is_in_environment();
    let network = if cli.command.needs_a_network() {
        network_choice::running(given)?
    } else {
        network_choice::named(given)?
    };

    if cli.global.verbose && cli.command.needs_a_network() {
        let directory = StateDir::from_env()?.directory(&network)?;
        output::detail(|| format!("network {network} has its state in {}", directory.display()));
    }
    Ok(Global { network, is_named, json: cli.global.json })
}

impl Command {
    /// `Some` if it addresses a whole network but reaches only the local nodes, with any
    /// consequence that the user should know.
    fn local_only_remark(&self) -> Option<&'static str> {
        match self {
            Self::StopNetwork
            | Self::SetStrategy(_)
            | Self::RewireNetwork(_)
            | Self::InjectFaults(_)
            | Self::PartitionNetwork(_)
            | Self::ListFaults
            | Self::OpenNetwork(_)
            | Self::HealNetwork(_) => Some(""),
            Self::WatchNetwork(_) => Some(", and latencies are not corrected for clock offsets"),
            _ => None,
        }
    }

    /// Whether it requires a running network.
    fn needs_a_network(&self) -> bool {
        match self {
            Self::AggregateNetwork(args) => !args.is_simulated(),
            Self::StartNetwork(_)
            | Self::ListNetworks
            | Self::Status(_)
            | Self::OpenPlayground(_)
            | Self::Simulate(_)
            | Self::CompareStrategies(_)
            | Self::RunExperiment(_)
            | Self::MergeResults(_)
            | Self::RunNode(_)
            | Self::AttachNode(_)
            | Self::NewKey(_)
            | Self::Completions(_)
            | Self::Man(_)
            | Self::Help(_) => false,
            _ => true,
        }
    }
}

/// Converts a clap error; `None` if it is only help or the version.
#[must_use]
pub(crate) fn misuse(found: &clap::Error, arguments: &[OsString]) -> Option<Error> {
    dashed_text(arguments).or_else(|| Error::from_clap(found, arguments))
}

/// The error for a `send-message` text that starts with a dash. Clap would suggest an unrelated
/// option, or parse `-hello` as `-h`.
fn dashed_text(arguments: &[OsString]) -> Option<Error> {
    let mut words = words_before_separator(arguments);
    words.find(|word| *word == "send-message")?;

    let mut root = Cli::command();
    root.build();
    let command = root.find_subcommand("send-message")?;
    let is_option = |word: &str| command.get_arguments().any(|option| names_option(word, option));

    let is_text = |word: &&str| word.len() > 1 && word.starts_with('-') && !is_option(word);
    let text = words.find(is_text)?;
    Some(Error::usage(
        format!("unexpected argument '{text}'"),
        "an argument that starts with a dash is parsed as an option",
        "to send it as text, put `--` before it; `gossip send-message --help` lists the options",
    ))
}

/// Whether `word` is a form of `option`, such as `--relays=3`, `--rel` or `-r3`.
fn names_option(word: &str, option: &clap::Arg) -> bool {
    if let Some(rest) = word.strip_prefix("--") {
        let name = rest.split_once('=').map_or(rest, |(name, _)| name);
        // Options may be abbreviated.
        return !name.is_empty() && option.get_long().is_some_and(|long| long.starts_with(name));
    }

    let value = option.get_short().and_then(|short| word.strip_prefix('-')?.strip_prefix(short));
    value.is_some_and(|value| value.chars().all(|c| c.is_ascii_digit()))
}

/// Whether the arguments contain `--json`. Works even if they do not parse.
#[must_use]
pub(crate) fn is_for_programs(arguments: &[OsString]) -> bool {
    words_before_separator(arguments).any(|word| word.len() > 2 && "--json".starts_with(word))
}

/// The arguments that may be options: those before `--` that are UTF-8.
fn words_before_separator(arguments: &[OsString]) -> impl Iterator<Item = &str> {
    arguments.iter().filter_map(|word| word.to_str()).take_while(|word| *word != "--")
}

/// Reports that the help or version could not be written. A broken pipe is not an error.
pub(crate) fn unwritten(error: &io::Error) -> ExitCode {
    let error = Error::output(error);
    error.print(false);
    error.exit_code()
}

/// The output of `-V`, which is the same for every command.
#[must_use]
pub(crate) fn version() -> String {
    format!("gossip {}\n", env!("CARGO_PKG_VERSION"))
}

/// Installs a panic hook that prints one line and no backtrace.
fn blame_panics_on(suspects: &'static str) {
    std::panic::set_hook(Box::new(move |panic| {
        let payload = panic.payload();
        let owned = payload.downcast_ref::<String>().map(String::as_str);
        let text =
            owned.or_else(|| payload.downcast_ref::<&str>().copied()).unwrap_or("no message");
        let place = panic.location().map(ToString::to_string).unwrap_or_default();
        output::error(&format!("error: internal error (a bug in {suspects}) at {place}: {text}"));
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_definitions_are_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_command_has_an_example() {
        for command in Cli::command().get_subcommands() {
            let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            let example = format!("  gossip {}", command.get_name());
            assert!(help.contains(&example), "{} shows no example", command.get_name());
        }
    }

    #[test]
    fn global_flags_work_before_and_after_the_command() {
        for line in [
            "gossip --network two --json list-peers 5",
            "gossip list-peers 5 --network two --json",
            "gossip --json list-peers --network=two 5",
        ] {
            let cli = Cli::try_parse_from(line.split(' ')).unwrap();
            assert_eq!(cli.global.network.as_deref(), Some("two"), "{line}");
            assert!(cli.global.json, "{line}");
        }
    }
}
