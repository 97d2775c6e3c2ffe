//! `gossip start-network`.

use std::env;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process;

use gossip_node::discovery::{SEEDS_MAX, Seed};
use gossip_protocol::{Key, NodeId, PartnerChoice, Spreading};
use gossip_sim::topology::Kind;
use gossip_sim::topology::measure::Figures;

use super::open_network;
use crate::api;
use crate::cli::args::OnOff;
use crate::cli::args::node_options::LauncherFlags;
use crate::cli::args::security::SecurityChoice;
use crate::cli::args::strategy_options;
use crate::cli::args::topology_choice;
use crate::cli::interrupt::{self, Interrupt};
use crate::cli::output::{FileOutput, FlagOutput};
use crate::cli::page_server::PageOptions;
use crate::cli::plot::{self, Format, PlotFile};
use crate::cli::progress::Progress;
use crate::cli::render::{count, escape, graph, kind_json, kind_text};
use crate::cli::{
    Error, Global, args, event_stream, key_file, launched, limit_options, network_text, output,
    stop,
};
use crate::experiment::spreading::FULL_WATCHED_MAX;
use crate::network::{self, Join, LaunchOptions, Record, StartSpec, StateDir};
use crate::picture::Picture;
use crate::settings::node_options;

pub(crate) const USAGE: &str = "gossip start-network [TOPOLOGY] [OPTIONS]";

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip start-network circular --num-nodes=32 --plot
  gossip stop-network
  gossip start-network small-world:4,0.1 -n 30 --network small --open
  gossip stop-network --network small
  gossip start-network -n 8 --join seeds.example.org --key-file cluster.key --foreground

The nodes run in the background until `gossip stop-network`, or with --foreground until Ctrl-C.
With --open alone, Ctrl-C ends only the page. To run several networks at once, give each a name
with --network.

The file name after --plot is optional: `--plot circular` starts a ring and plots it to the
default file. To plot to a file named like a topology, write ./circular.";

#[derive(Debug, clap::Args)]
#[command(mut_arg("events", args::with_variable))]
pub(crate) struct Args {
    #[command(flatten)]
    topology: topology_choice::TopologyWords,
    /// Number of nodes [default: 16, or as many as the topology file has]
    #[arg(short, long, alias = "nodes", value_name = "N")]
    num_nodes: Option<u32>,
    /// Draw the topology as DOT, or with Graphviz if FILE ends in .svg or .png; - writes only the
    /// drawing to stdout [default FILE: gossip-<network>.dot]
    #[arg(short = 'P', long, value_name = "FILE", num_args = 0..=1)]
    plot: Option<Option<PathBuf>>,
    /// Node N uses UDP port P+N (gossip) and TCP port P+N (control) [default: 7000, or the next
    /// free hundred]
    #[arg(long, value_name = "P")]
    ports_origin: Option<u16>,
    /// Random seed for the graph and the protocol [default: random, and printed]
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    /// Serve metrics and health checks over HTTP, node N on port P+N. ADDR is IP:P, or P for loopback
    #[arg(long, value_name = "ADDR", value_parser = args::metrics)]
    metrics: Option<SocketAddr>,
    /// Join the cluster through this seed node; can be repeated
    ///
    /// The default port is 7000. The nodes listen on all addresses, are named HOSTNAME-1, HOSTNAME-2
    /// and so on, and are numbered from a random base
    #[arg(long, value_name = "HOST[:PORT]", requires = "key_file")]
    join: Vec<Seed>,
    /// File that contains the keys of the cluster to join; reloaded when it changes
    #[arg(long, value_name = "FILE", requires = "join")]
    key_file: Option<PathBuf>,
    #[command(flatten)]
    options: LauncherFlags,
    #[command(flatten)]
    security: SecurityChoice,

    /// Stay in the foreground, stream events, and stop the network on Ctrl-C
    #[arg(long)]
    foreground: bool,
    /// With --foreground, include the events that have message texts [default: on for a terminal or
    /// --json]. Also set by GOSSIP_EVENTS
    #[arg(long, value_name = "on|off", value_enum, hide_short_help = true)]
    events: Option<OnOff>,
    /// Then show the network in the browser, as `gossip open-network` does, until Ctrl-C
    #[arg(long)]
    open: bool,
    /// With --open, only print the page's address
    #[arg(long, requires = "open")]
    no_browser: bool,
    #[command(flatten)]
    changes: limit_options::Changes,
}

impl Args {
    /// Whether the command keeps running once the network has started.
    pub(crate) fn is_foreground(&self) -> bool {
        self.foreground || self.open
    }

    fn page_options(&self) -> PageOptions {
        PageOptions { no_browser: self.no_browser, port: None }
    }
}

/// Starts a network and waits until every node responds.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    if args.open && !args.foreground && env::var_os(ONLY_START).is_none() {
        let interrupt = interrupt::watch_with_timeout(STOP_TIMEOUT)?;
        start_in_child()?;
        if interrupt.seen() {
            return Ok(());
        }
        return open_network::serve(global, &args.page_options(), &interrupt);
    }

    if node_options::lacks_table(&args.options.0, !args.join.is_empty()) {
        return Err(Error::min_members_without_table());
    }

    let (topology, plot_path) = wanted(&global.network, args);
    let kind = topology.kind("start")?;
    let nodes = args.num_nodes.unwrap_or(NODES_DEFAULT);
    let switches = &args.changes.spreading.switches;
    check_full(kind, nodes, switches.partners(kind, nodes))?;

    let plot_path = plot_path.as_deref();
    check_stdout(global, args, plot_path)?;

    let seed = args::seed(args.seed)?;
    let chosen = topology.chosen("start", args.num_nodes, NODES_DEFAULT, switches, seed)?;
    if args.open {
        open_network::check_size(chosen.nodes() as usize)?;
    }
    let settings = args.changes.settings(chosen.nodes(), chosen.partners)?;
    strategy_options::warn(&settings.spreading);
    let cluster = cluster(args, &settings.spreading)?;
    let join = cluster.as_ref().map(|(join, _)| join);

    let figures = Figures::of(&chosen.graph);
    let picture = chosen.picture(&global.network);
    let plot = plot_path.map(|path| open_plot(path, &picture)).transpose()?;

    let mut spec = StartSpec {
        name: global.network.clone(),
        kind: chosen.kind,
        graph: chosen.graph,
        particulars: chosen.particulars,
        ports_origin: args.ports_origin.unwrap_or(PORTS_ORIGIN),
        seed,
        program: launched::this_program()?,
        settings: network::Settings { metrics: args.metrics, ..settings },
    };

    let interrupt = interrupt::watch_with_timeout(STOP_TIMEOUT)?;
    let record = started(&mut spec, cluster.as_ref(), args, &interrupt)?;
    if let Some((plot, picture)) = plot {
        match plot.write(&picture) {
            Err(error) if !error.is_stdout_closed() => {
                return stop::if_running(&global.network).and(Err(error));
            }
            _ => {}
        }
    }

    let print_result = if plot_path.is_some_and(output::is_stdout) {
        output::note(started_text(&record, join, &figures, None).trim_end());
        Ok(())
    } else {
        let plot = plot_path.map(Path::to_string_lossy);
        let document = started_json(&record, &figures, plot.as_deref());
        output::answer(global, &document, &started_text(&record, join, &figures, plot.as_deref()))
    };
    if !args.foreground {
        return print_result;
    }

    let shown = print_result.and_then(|()| show_live(global, args, &interrupt));
    // A foreground network never outlives its command, even after an error.
    let stopped = stop::if_running(&global.network);
    shown.and(stopped)
}

/// Fails if the plot would share stdout with other output.
fn check_stdout(global: &Global, args: &Args, plot_path: Option<&Path>) -> Result<(), Error> {
    let drawing =
        FileOutput { what: "the topology", option: "the file of --plot", path: plot_path };
    output::alone_on_stdout(drawing, FlagOutput::json(global.json))?;

    // In the foreground, stdout carries the event stream.
    let events = FlagOutput { what: "the events", flag: "--foreground", is_given: args.foreground };
    output::alone_on_stdout(drawing, events)?;

    let address = FlagOutput { what: "the page's address", flag: "--open", is_given: args.open };
    output::alone_on_stdout(drawing, address)
}

/// Serves the page of a foreground network, or prints its events.
fn show_live(global: &Global, args: &Args, interrupt: &Interrupt) -> Result<(), Error> {
    if args.open {
        return open_network::serve(global, &args.page_options(), interrupt);
    }

    interrupt::wait_for_children();
    let ready = |_| "Ctrl-C stops the network".to_owned();
    let mut filter = event_stream::Filter::default();
    filter.hides_payloads = !args::prints_payloads(args.events, global.json);
    event_stream::watch(global, interrupt, &filter, &ready)
}

/// Set for the process of [`start_in_child`], which then does not serve the page.
const ONLY_START: &str = "_GOSSIP_ONLY_START";

/// Repeats this command in a child process that exits once the nodes run. If they were children of
/// the process that serves the page, the system would hang up on paused ones when that exits.
fn start_in_child() -> Result<(), Error> {
    let mut command = process::Command::new(launched::this_program()?);
    let status = command.args(env::args_os().skip(1)).env(ONLY_START, "1").status();
    let failed = |why| Error::failed("cannot start the network", why, "try again without --open");
    let status = status.map_err(|error| failed(error.to_string()))?;
    match status.code() {
        Some(0) => Ok(()),
        Some(code) => Err(Error::printed_by_child(code)),
        None => Err(failed(status.to_string())),
    }
}

/// The settings and the key of the cluster to join, if there is one.
fn cluster(args: &Args, spreading: &Spreading) -> Result<Option<(Join, Key)>, Error> {
    let Some(path) = &args.key_file else { return Ok(None) };
    if args.join.len() > SEEDS_MAX {
        return Err(Error::usage(
            "cannot join the cluster",
            format!("{} seeds were given, but the limit is {SEEDS_MAX}", args.join.len()),
            "use a host name that has several addresses",
        ));
    }
    if !spreading.healing {
        return Err(Error::usage(
            "cannot join a cluster with a fixed overlay",
            "the nodes must add links to reach the cluster",
            "omit --overlay fixed; the topology's links are kept anyway",
        ));
    }
    if spreading.partners == PartnerChoice::Everybody {
        return Err(Error::usage(
            "cannot join a cluster with partners selected from the whole network",
            "the nodes would know only each other, and send nothing to the rest of the cluster",
            "add --partners neighbours",
        ));
    }

    Ok(Some((Join::draw(args.join.clone())?, *key_file::read(path)?.first())))
}

/// The time to stop after a signal. Stopping a network waits up to two minutes for handovers.
const STOP_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(150);

/// The default port origin, the step to the next origin to try, and the last origin to try.
const PORTS_ORIGIN: u16 = 7000;
const PORTS_STEP: u16 = 100;
const PORTS_ORIGIN_MAX: u16 = 9900;

/// Starts the network with a progress bar. If a port is in use and the user chose none, retries with
/// higher ports and reports the change.
fn started(
    spec: &mut StartSpec,
    cluster: Option<&(Join, Key)>,
    args: &Args,
    interrupt: &Interrupt,
) -> Result<Record, Error> {
    let state = StateDir::from_env()?;
    let may_move = args.ports_origin.is_none();
    let key_file = args.key_file.as_ref().and_then(|path| std::path::absolute(path).ok());
    let options = LaunchOptions {
        node: args.changes.node_options(&args.options.0)?,
        non_relaying: Vec::new(),
        security: args.security.security(network::listen_ip(cluster.map(|(join, _)| join))),
        // The options are stored as JSON.
        key_file: key_file.filter(|path| path.is_file() && path.to_str().is_some()),
    };

    let mut taken = None;
    loop {
        let mut progress = Progress::of_nodes("starting");
        let mut show = |now: network::Progress| progress.show(now.done, now.total);
        match state.start(spec, cluster, &options, &mut show, &interrupt.seen) {
            Err(error @ network::Error::PortTaken { .. })
                if may_move && spec.ports_origin < PORTS_ORIGIN_MAX =>
            {
                taken.get_or_insert(error);
                spec.ports_origin += PORTS_STEP;
            }
            started => {
                if let (Ok(record), Some(error)) = (&started, taken) {
                    let why = Error::from(error).on_one_line();
                    let ports = network_text::ports_text(record);
                    output::note(&format!("{why}; the network has ports {ports} instead"));
                }
                return Ok(started?);
            }
        }
    }
}

/// The default number of nodes.
const NODES_DEFAULT: u32 = 16;

/// Rejects a full topology so large that heartbeats alone would load the machine.
fn check_full(kind: Kind, nodes: u32, partners: PartnerChoice) -> Result<(), Error> {
    let is_watched = kind == Kind::Full && partners == PartnerChoice::Neighbours;
    if !is_watched || nodes <= FULL_WATCHED_MAX {
        return Ok(());
    }
    let links = u64::from(nodes) * u64::from(nodes - 1) / 2;
    Err(Error::usage(
        format!("cannot start a full topology of {nodes} nodes"),
        format!("all {links} links would need heartbeats"),
        format!(
            "lower --num-nodes to {FULL_WATCHED_MAX}, or omit --partners, so that nodes send to \
             any node but monitor only a few"
        ),
    ))
}

/// Opens the file and renders the drawing before any node starts.
fn open_plot(path: &Path, picture: &Picture) -> Result<(PlotFile, Vec<u8>), Error> {
    let format = Format::of(path);
    format.warn_if_misnamed(path);
    let file = PlotFile::open(path, "the topology")?;
    Ok((file, format.draw(picture)?))
}

/// The summary printed after a start.
fn started_text(
    record: &Record,
    join: Option<&Join>,
    figures: &Figures,
    plot: Option<&str>,
) -> String {
    let mut text = format!(
        "network {} started: {}, {}, {}, ports {}, seed {}\n{}\n",
        record.name,
        kind_text(record),
        count(record.nodes.len() as u64, "node"),
        count(figures.links as u64, "link"),
        network_text::ports_text(record),
        record.seed,
        graph::line(figures),
    );

    if let (Some(join), Some((first, last))) = (join, numbers(record)) {
        let names =
            escape::lines(&format!("{} to {}", join.name(first), join.name(last))).to_string();
        text.push_str(&format!(
            "nodes {first} to {last} ({names}) are joining the cluster; `gossip list-members` shows it\n"
        ));
    }
    if let Some(urls) = network_text::metrics_text(record) {
        text.push_str(&format!("metrics are at {urls}\n"));
    }
    if let Some(plot) = plot {
        text.push_str(&format!("topology written to {}\n", escape::lines(plot)));
    }
    text
}

/// The lowest and highest node number.
fn numbers(record: &Record) -> Option<(NodeId, NodeId)> {
    Some((record.nodes.first()?.node, record.nodes.last()?.node))
}

/// The JSON document.
fn started_json(record: &Record, figures: &Figures, plot: Option<&str>) -> api::NetworkStarted {
    api::NetworkStarted {
        network: record.name.clone(),
        topology: kind_json(record),
        node_count: record.nodes.len(),
        link_count: figures.links,
        graph: graph::document(figures),
        ports: network_text::ports(record),
        node_numbers: numbers(record),
        spreading: strategy_options::of_record(record),
        seed: record.seed,
        plot: plot.map(Into::into),
    }
}

/// Resolves the topology arguments and the plot file.
fn wanted(network: &str, args: &Args) -> (topology_choice::TopologyWords, Option<PathBuf>) {
    let mut topology = args.topology.clone();
    let mut plot = args.plot.clone();
    // `--plot circular`: the word was meant as the topology, and the file was left out.
    let file = plot.as_ref().and_then(|file| file.as_deref()?.to_str());
    if file.is_some_and(|word| topology.begin_with(word)) {
        plot = Some(None);
    }
    let by_default = || plot::default_file(network, Format::Dot);
    (topology, plot.map(|file| file.unwrap_or_else(by_default)))
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use gossip_sim::topology;
    use serde_json::json;

    use super::*;
    use crate::cli::args::network_choice::DEFAULT;
    use crate::cli::test_record::record;
    use crate::cli::{Cli, Command};

    /// What is known of two linked nodes.
    fn pair() -> Figures {
        Figures::of(&topology::build(Kind::Circular, 2, 1).unwrap().0)
    }

    fn parse(line: &str) -> Result<(Kind, Option<PathBuf>), Error> {
        let words = ["gossip", "start-network"].into_iter().chain(line.split_whitespace());
        let cli = Cli::try_parse_from(words).unwrap();
        let Command::StartNetwork(args) = &cli.command else { panic!("another command") };
        let (topology, plot) = wanted(cli.global.network.as_deref().unwrap_or(DEFAULT), args);
        Ok((topology.kind("start")?, plot))
    }

    fn kind_of(line: &str) -> Kind {
        parse(line).unwrap().0
    }

    fn plot_of(line: &str) -> Option<String> {
        parse(line).unwrap().1.map(|path| path.to_str().unwrap().into())
    }

    #[test]
    fn parses_documented_command_lines() {
        assert_eq!(kind_of(""), Kind::Random { degree: None });
        assert_eq!(kind_of("--plot"), Kind::Random { degree: None });
        assert_eq!(kind_of("random 5"), Kind::Random { degree: Some(5) });
        assert_eq!(kind_of("circular --num-nodes=32"), Kind::Circular);
        assert_eq!(kind_of("circular --nodes 32"), Kind::Circular, "as many would type it");
        assert_eq!(kind_of("powerlaw -n 64 -P --ports-origin 9000"), Kind::POWERLAW);
    }

    #[test]
    fn plot_file_is_optional_in_any_position() {
        assert_eq!(plot_of("circular"), None);
        assert_eq!(plot_of("--plot").as_deref(), Some("gossip-default.dot"));
        assert_eq!(plot_of("--plot --network ring").as_deref(), Some("gossip-ring.dot"));
        assert_eq!(plot_of("-P -n 4").as_deref(), Some("gossip-default.dot"));
        assert_eq!(plot_of("circular --plot ring.dot").as_deref(), Some("ring.dot"));
        assert_eq!(plot_of("--plot=ring.dot circular").as_deref(), Some("ring.dot"));
        assert_eq!(plot_of("--plot ./circular").as_deref(), Some("./circular"));
        assert_eq!(plot_of("circular --plot random").as_deref(), Some("random"));
    }

    #[test]
    fn topology_after_plot_is_not_a_file_name() {
        for (line, kind) in [
            ("--plot circular", Kind::Circular),
            ("-P powerlaw", Kind::POWERLAW),
            ("--plot random", Kind::Random { degree: None }),
            ("--plot random 5", Kind::Random { degree: Some(5) }),
            ("--plot file:-", Kind::FromFile),
        ] {
            assert_eq!(kind_of(line), kind, "{line}");
            assert_eq!(plot_of(line).as_deref(), Some("gossip-default.dot"), "{line}");
        }
    }

    #[test]
    fn unknown_topologies_are_refused_with_the_reason() {
        for (line, why) in [
            ("mesh", "unknown topology 'mesh'"),
            ("5", "unknown topology '5'"),
            ("circular 5", "circular takes no parameter"),
            ("random five", "'five' for D"),
            ("random 99999999999", "'99999999999' for D"),
            ("random:3 4", "random takes one parameter"),
        ] {
            let error = parse(line).unwrap_err().to_string();
            assert!(error.contains(why), "{line}: {error}");
        }
    }

    #[test]
    fn rejects_a_huge_full_topology() {
        let neighbours = PartnerChoice::Neighbours;
        let error = check_full(Kind::Full, 101, neighbours).unwrap_err().to_string();
        assert!(error.contains("5050 links") && error.contains("--num-nodes to 100"), "{error}");
        assert_eq!(check_full(Kind::Full, 100, neighbours), Ok(()));
        assert_eq!(check_full(Kind::Star, 101, neighbours), Ok(()));
        assert_eq!(check_full(Kind::Full, 101, PartnerChoice::Everybody), Ok(()));
    }

    #[test]
    fn summary_includes_graph_metrics() {
        assert_eq!(
            started_text(&record(), None, &pair(), None),
            "network default started: circular, 2 nodes, 1 link, ports 7001 to 7002, seed 42\n\
             degree 1, diameter 1, mean path 1.00\n"
        );
    }

    #[test]
    fn no_secret_is_ever_shown() {
        let document = json!(started_json(&record(), &pair(), None)).to_string();
        assert!(!document.contains("key") && !document.contains("7,7"), "{document}");
    }
}
