//! `gossip status`.

use gossip_protocol::NodeId;
use gossip_sim::analysis::trace::NodeState;

use crate::api;
use crate::cli::cluster_view::SurveyOptions;
use crate::cli::network_text::{ports_text, states_text};
use crate::cli::render::trace::covered;
use crate::cli::render::{
    clocks, cluster, count, delivery, escape, faults, links_text, slow_peers,
};
use crate::cli::{Error, Global, output};
use crate::network::cluster::Cluster;
use crate::network::trace::{self, Gathered};
use crate::network::{self, Record, StateDir};

mod catch_up;
mod followers;
mod history;
mod missing_members;
mod partition_waits;

/// The most lines of text on one subject.
const LISTED_MAX: usize = 8;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip status
  gossip status --network ring

Summarises each of your networks, or the one given with --network: how many nodes are up, whether
the network has split, the active faults, and how far the newest message has spread. If senders
have to wait, it says why, and names any slow peer. It also names the nodes that have had gaps,
those that keep their messages on disk, and those whose disk is failing or clock is wrong. If a
node has not caught up, or is waiting out a partition, it says what the node is waiting for.
It shows how far back each history on disk reaches, and how far each follower is behind.

In a cluster, it covers the nodes on all hosts and names those that did not answer.";

/// Summarises every network, or only the named one.
pub(crate) fn run(global: &Global, options: &SurveyOptions) -> Result<(), Error> {
    let state = StateDir::from_env()?;
    let networks = match global.is_named {
        true => vec![(global.network.clone(), state.load(&global.network))],
        false => state.list()?,
    };

    if networks.is_empty() && !global.json {
        output::note("you have no networks; `gossip start-network` starts one");
        return Ok(());
    }

    let mut texts = Vec::new();
    let mut documents = Vec::new();
    for (name, record) in networks {
        let (text, document) = match record.map_err(Error::from) {
            Ok(record) => one(&record, options),
            Err(error) if global.is_named => return Err(error),
            Err(error) => {
                let reason = error.on_one_line();
                (
                    format!("{name}  broken: {reason}\n"),
                    api::Health::Broken { network: name, broken: reason },
                )
            }
        };
        texts.push(text);
        documents.push(document);
    }

    output::answer(global, &api::Overview { networks: documents }, &texts.join("\n"))
}

/// A network's summary as text and as JSON.
fn one(record: &Record, options: &SurveyOptions) -> (String, api::Health) {
    let (cluster, transports) = network::slow_peers::survey(record, options.timeout);
    // Concurrently, because each survey waits for any silent member.
    let (deliveries, statistics) = std::thread::scope(|scope| {
        let survey = || network::statistics::survey(record, &cluster, options.timeout);
        let spawned = std::thread::Builder::new().spawn_scoped(scope, survey);
        let deliveries = network::delivery::survey(record, &cluster, options.timeout);
        (deliveries, spawned.ok().and_then(|thread| thread.join().ok()).unwrap_or_else(survey))
    });
    let slow = slow_peers::json(&transports, &statistics, &cluster.names());
    let not_caught_up = catch_up::survey(record, &cluster, &statistics, options.timeout);
    let waiting = partition_waits::survey(record, &cluster, &statistics);
    let missing = missing_members::survey(record, &statistics);
    let histories = history::json(&cluster, &statistics);
    let followed = followers::survey(record, &cluster, &statistics);
    let clocks = clocks::json(&statistics, &cluster.names());
    let delivery = delivery::json(&deliveries, &statistics, &cluster.names());

    let overlay = trace::overlay(record, &cluster, &[], &trace::faults(record));
    let states = overlay.nodes.iter().map(|(_, state)| *state);
    let components = overlay.components();
    let pieces =
        if components > 1 { format!(", in {components} components") } else { String::new() };
    // The first line already shows if no node responds.
    let last = trace::last(record, options.timeout).ok().flatten();

    let text = format!(
        "{}  {}, {}, ports {}\n{}{}{}{}{}{}{}{}{}  faults        {}\n  last message  {}\n",
        record.name,
        links_text(record),
        states_text(states.clone()) + &pieces,
        ports_text(record),
        cluster_text(&cluster),
        missing_members::text(&missing),
        catch_up::text(&not_caught_up),
        partition_waits::text(&waiting),
        slow_peers::text(&slow, &transports),
        delivery::text(&delivery, &deliveries),
        history::text(&histories),
        followers::text(&followed),
        clocks::text(&clocks),
        faults_text(record),
        last.as_ref().map_or("none".into(), last_text),
    );

    let document = api::Health::Running {
        network: record.name.clone(),
        node_count: overlay.nodes.len(),
        up: states.filter(|state| *state == NodeState::Up).count(),
        components,
        faults: faults::json(&record.faults),
        last_message: last
            .as_ref()
            .map(|last| api::Reach::of(last.trace.id, last.trace.figures.coverage).into()),
        slow_peers: Box::new(slow),
        delivery: Box::new(delivery),
        clocks: Box::new(clocks),
        not_caught_up: not_caught_up.into(),
        waiting_nodes: partition_waits::json(&waiting),
        awaited_members: missing,
        histories,
        followed_nodes: followed,
        cluster: cluster::json(&cluster).map(Box::new),
    };
    (text, document)
}

/// Formats the first few lines on a subject, each after its label.
fn listed(label: &str, mut lines: Vec<String>) -> String {
    if let more @ 1.. = lines.len().saturating_sub(LISTED_MAX) {
        lines.truncate(LISTED_MAX);
        lines.push(format!("and {more} more, which --json lists"));
    }
    lines.iter().map(|line| format!("  {label:<14}{}\n", escape::text(line))).collect()
}

fn node_text(node: NodeId, name: Option<&str>) -> String {
    name.map_or(format!("node {node}"), |name| format!("node {node} ({name})"))
}

/// A line about the nodes on other hosts, and one if the view is partial.
fn cluster_text(cluster: &Cluster) -> String {
    let remote = match cluster.remote().count() as u64 {
        0 => String::new(),
        remote => format!("  other hosts   {}\n", count(remote, "node")),
    };
    let gaps = cluster::gaps_text(cluster).map(|gaps| format!("  partial view  {gaps}\n"));
    remote + &gaps.unwrap_or_default()
}

fn faults_text(record: &Record) -> String {
    let faults: Vec<String> = record.faults.iter().map(faults::one).collect();
    if faults.is_empty() { "none".into() } else { faults.join("; ") }
}

/// It leaves out the message's text, because this output is pasted into tickets.
fn last_text(last: &Gathered) -> String {
    format!("{}: {}", last.trace.id, covered(last.trace.figures.coverage))
}
