//! The command line: what may be typed, and which function does it.
//!
//! One file per command. Plain functions from data to text make their output: in the command's
//! file, or in `render` where several commands show the same. Each failure becomes one [`Error`]
//! with three parts. No sockets in here.

use std::ffi::OsString;
use std::io;
use std::process::ExitCode;

use clap::{CommandFactory, Parser, Subcommand};

mod args;
mod command;
mod error;
mod follow;
mod help;
mod interrupt;
pub mod launched;
mod limit_options;
mod output;
mod progress;
mod render;
mod study;
mod survey;
mod verbose;

use args::network_choice;
use command::nodes::several;
use command::{
    aggregate_network, compare_strategies, fault_lab, get_messages, list_peers, merge_results,
    networks, new_key, nodes, plot_network, run_experiment, run_node, send_message, simulate,
    start_network, status, trace_message, wait_message, wait_network, watch_network,
};
pub use error::Error;
use gossip_node::runtime::clock;
pub use help::completions::answer_shell;
use help::{completions, man_pages, next_steps};

pub use crate::api::json_schema;
use crate::compat::networks::OldNetwork;
use crate::network::StateDir;

const ABOUT: &str = "Start, watch, break and measure gossip networks on real UDP sockets";

/// The whole command line.
#[derive(Debug, Parser)]
#[command(name = "gossip", version, propagate_version = true, about = ABOUT)]
#[command(infer_long_args = true, disable_help_subcommand = true)]
pub struct Cli {
    #[command(flatten)]
    global: GlobalOptions,
    #[command(subcommand)]
    command: Command,
}

/// The options of every command, before or after its name.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Global options")]
struct GlobalOptions {
    /// The network meant [default: $GOSSIP_NETWORK, the only running one, or "default"]
    #[arg(long, global = true, value_name = "NAME", value_parser = args::network_name)]
    network: Option<String>,
    /// Print one JSON document instead of text, errors included
    #[arg(long, global = true)]
    json: bool,
    /// Say nothing but the answer, and errors
    #[arg(short, global = true)]
    quiet: bool,

    /// Say on stderr which nodes are asked, and how long it takes
    #[arg(short, global = true)]
    verbose: bool,
    /// Whether to use colours: on terminals, always or never
    #[arg(long, global = true, value_name = "auto|always|never", default_value = "auto")]
    color: output::Colour,
}

/// The part of the command line that every command heeds.
#[derive(Debug)]
struct Global {
    /// The network that it is about, or that it starts.
    network: String,
    /// Whether somebody named it.
    is_named: bool,
    /// Whether a program reads the answer.
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start a network of nodes, one process each
    #[command(after_help = start_network::EXAMPLES)]
    #[command(override_usage = start_network::USAGE)]
    StartNetwork(start_network::Args),
    /// Show in three lines how each network is
    #[command(after_help = status::EXAMPLES)]
    Status,
    /// Show your networks on this machine; other users' are theirs to see
    #[command(after_help = networks::LIST_EXAMPLES)]
    ListNetworks,
    /// Wait until nodes are up, or no message is under way
    #[command(after_help = wait_network::EXAMPLES)]
    WaitNetwork(wait_network::Args),
    /// Link the nodes of a network anew, at random
    #[command(alias = "restructure-network", after_help = networks::reconfigure::REWIRE_EXAMPLES)]
    RewireNetwork(networks::reconfigure::RewireArgs),
    /// Have all nodes spread messages in another way
    #[command(after_help = networks::reconfigure::STRATEGY_EXAMPLES)]
    SetStrategy(networks::reconfigure::StrategyArgs),
    /// Stop a network and all its nodes
    #[command(after_help = networks::STOP_EXAMPLES)]
    StopNetwork,
    /// Hand a message to one node, for all to get
    #[command(after_help = send_message::EXAMPLES)]
    SendMessage(send_message::Args),
    /// Show the messages a node holds, and the paths they took
    #[command(after_help = get_messages::EXAMPLES)]
    GetMessages(get_messages::Args),
    /// Wait until nodes have a message
    #[command(after_help = wait_message::EXAMPLES)]
    WaitMessage(wait_message::Args),
    /// Show how messages spread, and the cost, beside theory
    #[command(after_help = trace_message::EXAMPLES)]
    TraceMessage(trace_message::Args),
    /// Show a network and each of its nodes
    #[command(after_help = networks::SHOW_EXAMPLES)]
    ShowNetwork(networks::ShowArgs),
    /// Show a node's neighbours, as it sees them, and theirs
    #[command(after_help = list_peers::EXAMPLES)]
    ListPeers(list_peers::Args),
    /// Show what happens at every node, as it happens
    #[command(after_help = watch_network::EXAMPLES)]
    WatchNetwork(watch_network::Args),
    /// Draw a network as it is now
    #[command(after_help = plot_network::EXAMPLES)]
    PlotNetwork(plot_network::Args),
    /// Add a node to a network that runs
    #[command(after_help = nodes::ADD_EXAMPLES)]
    AddNode(nodes::AddArgs),
    /// Tell nodes to leave their network
    #[command(after_help = nodes::REMOVE_EXAMPLES)]
    RemoveNode(several::NodesArgs),
    /// Bring back nodes that were removed or died
    #[command(after_help = nodes::START_EXAMPLES)]
    StartNode(several::NodesArgs),
    /// End nodes at once, as a crash would
    #[command(after_help = nodes::KILL_EXAMPLES)]
    KillNode(several::NodesArgs),
    /// Stop nodes where they are
    #[command(after_help = nodes::PAUSE_EXAMPLES)]
    PauseNode(several::NodesArgs),
    /// Let paused nodes go on
    #[command(after_help = nodes::RESUME_EXAMPLES)]
    ResumeNode(several::NodesArgs),
    /// Have nodes lose, delay, double, reorder or corrupt what they send
    #[command(after_help = fault_lab::INJECT_EXAMPLES)]
    InjectFaults(fault_lab::InjectArgs),
    /// Cut a network into groups that hear nothing of each other
    #[command(after_help = fault_lab::PARTITION_EXAMPLES)]
    PartitionNetwork(fault_lab::PartitionArgs),
    /// Show the faults that are in force
    #[command(after_help = fault_lab::LIST_EXAMPLES)]
    ListFaults,
    /// Take faults away, partitions and others: all, or one
    #[command(after_help = fault_lab::HEAL_EXAMPLES)]
    HealNetwork(fault_lab::HealArgs),
    /// Let messages spread through a simulated network, and measure how
    #[command(after_help = simulate::EXAMPLES)]
    #[command(override_usage = simulate::USAGE)]
    Simulate(simulate::Args),
    /// Compare strategies under the same conditions
    #[command(after_help = compare_strategies::EXAMPLES)]
    #[command(override_usage = compare_strategies::USAGE)]
    CompareStrategies(compare_strategies::Args),
    /// Run what a file describes, and leave tables and a page
    #[command(after_help = run_experiment::EXAMPLES)]
    RunExperiment(run_experiment::Args),
    /// Put together the results that parts of an experiment left
    #[command(after_help = merge_results::EXAMPLES)]
    MergeResults(merge_results::Args),
    /// Set what a node brings into aggregations
    #[command(after_help = nodes::VALUE_EXAMPLES)]
    SetValue(nodes::ValueArgs),
    /// Have all nodes compute a figure over their values
    #[command(after_help = aggregate_network::EXAMPLES)]
    #[command(mut_args(aggregate_network::only_simulated))]
    AggregateNetwork(aggregate_network::Args),
    /// Run one node in the foreground, by hand
    #[command(after_help = run_node::EXAMPLES)]
    RunNode(run_node::Args),
    /// Make a key file for the nodes of one network
    #[command(after_help = new_key::EXAMPLES)]
    NewKey(new_key::Args),
    /// Have a shell complete commands, options, nodes, networks and messages
    #[command(after_help = completions::EXAMPLES)]
    Completions(completions::Args),
    /// Write a man page for each command
    #[command(after_help = man_pages::EXAMPLES)]
    Man(man_pages::Args),
    /// Show how a command is used, or a page on what several share
    #[command(after_help = help::HELP_EXAMPLES)]
    Help(help::Args),
}

/// Parses a command line.
///
/// # Errors
///
/// Those of clap, which may also be the help that was asked for.
pub fn parse(arguments: &[OsString]) -> Result<Cli, clap::Error> {
    help::parse(arguments)
}

/// The error for a text of `send-message` that begins with a dash, where clap did not understand the command
/// line: it may know a part of the word, and advise something else, or take `-hello` for `-h`.
fn dashed_text(arguments: &[OsString]) -> Option<Error> {
    let words = arguments.iter().filter_map(|word| word.to_str()).take_while(|word| *word != "--");
    let words = words.skip_while(|word| *word != "send-message");
    let mut all = Cli::command();
    all.build();
    let options: Vec<_> = all.find_subcommand("send-message")?.get_arguments().collect();
    let is_option = |word: &str| match word.strip_prefix("--") {
        // An option may be cut short.
        Some(name) => options.iter().filter_map(|one| one.get_long()).any(|long| {
            name.split('=').next().is_some_and(|name| !name.is_empty() && long.starts_with(name))
        }),
        None => options.iter().any(|one| {
            let value =
                one.get_short().and_then(|short| word.strip_prefix(['-'])?.strip_prefix(short));
            value.is_some_and(|value| value.chars().all(|c| c.is_ascii_digit()))
        }),
    };
    let is_text = |word: &&str| word.len() > 1 && word.starts_with('-') && !is_option(word);
    let text = words.skip(1).find(is_text)?;
    Some(Error::misused(
        format!("send-message has no option {text}"),
        "a word that begins with a dash is taken for an option",
        "to send it as a text, put `--` before it; `gossip send-message --help` lists the options",
    ))
}

/// The error for a command line that clap did not understand; `None` where it only has something to show.
#[must_use]
pub fn misuse(found: &clap::Error, arguments: &[OsString]) -> Option<Error> {
    dashed_text(arguments).or_else(|| Error::of_parser(found, &help::command(), arguments))
}

/// Whether a program reads what this one says, as far as the words tell: they may mean nothing.
#[must_use]
pub fn is_for_programs(arguments: &[OsString]) -> bool {
    let words = arguments.iter().filter_map(|word| word.to_str()).take_while(|word| *word != "--");
    words.into_iter().any(|word| word.len() > 2 && "--json".starts_with(word))
}

/// Says that the help or the version could not be written, unless only its reader left.
#[must_use]
pub fn unwritten(error: &io::Error) -> ExitCode {
    let error = Error::output(error);
    error.print(false);
    error.exit_code()
}

/// What `-V` says, after any command: they are one program.
#[must_use]
pub fn version() -> String {
    format!("gossip {}\n", env!("CARGO_PKG_VERSION"))
}

/// Does what the command line says.
///
/// # Errors
///
/// [`Error`], ready to be printed. It tells of changes that the command made before it failed.
pub fn run(cli: &Cli) -> Result<(), Error> {
    interrupt::keep_ignored();
    let GlobalOptions { network, json, quiet, verbose, color } = &cli.global;
    output::behave(output::Manners { quiet: *quiet, verbose: *verbose, colour: *color });
    crate::network::query::set_logger(verbose::log_query);
    let began = clock::monotonic();
    let is_named = network.is_some() || network_choice::is_in_environment();
    let choose =
        if cli.command.needs_a_network() { network_choice::running } else { network_choice::named };
    let global = Global { network: choose(network.as_deref())?, is_named, json: *json };
    if *verbose && cli.command.needs_a_network() {
        let directory = StateDir::from_env()?.directory(&global.network)?;
        output::detail(|| {
            format!("network {} is remembered in {}", global.network, directory.display())
        });
    }
    if cli.command.uses_nodes(&global)
        && let Some(old) = OldNetwork::named(&global.network)
    {
        return Err(old.unusable());
    }
    let done = carry_out(&cli.command, &global);
    output::detail(|| {
        format!("the command took {}", render::time_text::span(clock::monotonic().since(began)))
    });
    done.map_err(|error| error.advising_on(&global.network))?;
    if let Some(next) = next_steps::after(&cli.command).filter(|_| !global.json) {
        output::hint(&error::advice_on(next, &global.network));
    }
    Ok(())
}

impl Command {
    /// Whether it starts or queries nodes of the selected network.
    fn uses_nodes(&self, global: &Global) -> bool {
        match self {
            Self::StartNetwork(_) | Self::RunNode(_) => true,
            Self::StopNetwork => false,
            Self::Status => global.is_named,
            _ => self.needs_a_network(),
        }
    }

    /// Whether it is about a network that runs.
    fn needs_a_network(&self) -> bool {
        match self {
            Self::AggregateNetwork(args) => !args.is_simulated(),
            Self::StartNetwork(_)
            | Self::ListNetworks
            | Self::Status
            | Self::Simulate(_)
            | Self::CompareStrategies(_)
            | Self::RunExperiment(_)
            | Self::MergeResults(_)
            | Self::RunNode(_)
            | Self::NewKey(_)
            | Self::Completions(_)
            | Self::Man(_)
            | Self::Help(_) => false,
            _ => true,
        }
    }
}

fn carry_out(command: &Command, global: &Global) -> Result<(), Error> {
    match command {
        Command::StartNetwork(args) => start_network::run(global, args),
        Command::StopNetwork => networks::stop(global),
        Command::SendMessage(args) => send_message::run(global, args),
        Command::GetMessages(args) => get_messages::run(global, args),
        Command::RemoveNode(args) => several::remove(global, args),
        Command::AddNode(args) => nodes::add(global, args),
        Command::StartNode(args) => several::start(global, args),
        Command::KillNode(args) => several::kill(global, args),
        Command::PauseNode(args) => several::pause(global, args),
        Command::ResumeNode(args) => several::resume(global, args),
        Command::SetValue(args) => nodes::set_value(global, args),
        Command::AggregateNetwork(args) => aggregate_network::run(global, args),
        Command::RewireNetwork(args) => networks::reconfigure::rewire(global, args),
        Command::SetStrategy(args) => networks::reconfigure::set_strategy(global, args),
        Command::InjectFaults(args) => fault_lab::inject(global, args),
        Command::PartitionNetwork(args) => fault_lab::partition(global, args),
        Command::HealNetwork(args) => fault_lab::heal(global, args),
        Command::ListFaults => fault_lab::list(global),
        Command::ListPeers(args) => list_peers::run(global, args),
        Command::ShowNetwork(args) => networks::show(global, args),
        Command::Status => status::run(global),
        Command::WaitNetwork(args) => wait_network::run(global, args),
        Command::WaitMessage(args) => wait_message::run(global, args),
        Command::PlotNetwork(args) => plot_network::run(global, args),
        Command::TraceMessage(args) => trace_message::run(global, args),
        Command::WatchNetwork(args) => watch_network::run(global, args),
        Command::ListNetworks => networks::list(global),
        Command::Simulate(args) => simulate::run(global, args),
        Command::CompareStrategies(args) => compare_strategies::run(global, args),
        Command::RunExperiment(args) => run_experiment::run(global, args),
        Command::MergeResults(args) => merge_results::run(global, args),
        Command::RunNode(args) => run_node::run(global, args),
        Command::NewKey(args) => new_key::run(global, args),
        Command::Completions(args) => completions::run(args),
        Command::Man(args) => man_pages::run(global, args),
        Command::Help(args) => help::run(args),
    }
}

/// Has a panic written as one line: a backtrace is of no use to a user.
pub fn write_panics_on_one_line() {
    std::panic::set_hook(Box::new(|panic| {
        let payload = panic.payload();
        let owned = payload.downcast_ref::<String>().map(String::as_str);
        let text = owned.or_else(|| payload.downcast_ref::<&str>().copied()).unwrap_or("no words");
        let place = panic.location().map(ToString::to_string).unwrap_or_default();
        output::error(&format!("error: a bug in gossip itself, at {place}: {text}"));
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
