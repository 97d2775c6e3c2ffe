//! `gossip wait-network`.

use std::time::Duration;

use clap::ArgGroup;
use gossip_protocol::{NodeId, PeerState, Query, Status};

use crate::api;
use crate::cli::args::timeout;
use crate::cli::render::{cluster, count, nodes_text};
use crate::cli::{Error, Global, cluster_view, output};
use crate::network::cluster::{Cluster, Observed};
use crate::network::{Record, StateDir, query};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip wait-network --quiet
  gossip wait-network --nodes 16 --timeout 30s

Exits with 0 as soon as the condition holds, and with 1 on timeout. A network is quiet when no
node is missing a message or waiting for an acknowledgement from a live neighbour.

In a cluster, the nodes on all hosts count. --quiet does not succeed while a member does not
answer or has lost all its neighbours.";

#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(group = ArgGroup::new("condition").required(true).multiple(true).args(["idle", "nodes"]))]
pub(crate) struct Args {
    /// Wait until no message is in flight
    #[arg(long = "quiet")]
    idle: bool,
    /// Wait until at least N nodes respond
    #[arg(long, value_name = "N")]
    nodes: Option<usize>,
    /// Maximum time to wait
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = timeout::parse)]
    timeout: Duration,
}

/// Waits for the condition and prints how many nodes are up.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let state = StateDir::from_env()?;
    let mut before = None;
    let survey_timeout = cluster_view::timeout_within(args.timeout);
    let (up, cluster) = timeout::retry(args.timeout, || {
        let record = state.load(&global.network)?;
        let cluster = Cluster::query(&record, Query::Status, survey_timeout);
        let nodes = cluster.merge(query::all(&record, query::status), |it| it.status().cloned());
        let up = nodes.iter().filter(|node| node.answer.is_some()).count();

        if let Some(wanted) = args.nodes.filter(|wanted| up < *wanted) {
            return Err(too_few(&record, &cluster, up, nodes.len(), wanted));
        }
        if args.idle {
            let what = format!("network {} is not known to be quiet", record.name);
            cluster_view::require_complete(&cluster, &what)?;
            check_quiet(&record, &nodes, &mut before)?;
        }
        Ok((up, cluster))
    })?;

    cluster_view::warn_if_partial(&cluster);
    let text = format!(
        "network {}: {} up{}\n",
        global.network,
        count(up as u64, "node"),
        if args.idle { ", and quiet" } else { "" }
    );
    let document = api::NetworkAwaited {
        network: global.network.clone(),
        up,
        quiet: args.idle.then_some(true),
        cluster: cluster::json(&cluster),
    };
    output::answer(global, &document, &text)
}

fn too_few(record: &Record, cluster: &Cluster, up: usize, all: usize, wanted: usize) -> Error {
    let gaps = cluster::gaps_text(cluster).map(|gaps| format!("; {gaps}")).unwrap_or_default();
    Error::failed(
        format!("network {} has fewer than {} up", record.name, count(wanted as u64, "node")),
        format!("{up} of {all} responded{gaps}"),
        "`gossip show-network` shows the state of each node",
    )
}

/// Fails if any message is in flight. Nodes are not queried at the same instant, so a message could
/// slip between them; two consecutive polls must therefore agree.
fn check_quiet(
    record: &Record,
    nodes: &[Observed<Status>],
    before: &mut Option<Vec<(NodeId, u64)>>,
) -> Result<(), Error> {
    let answers = || nodes.iter().filter_map(|node| node.answer.as_ref());
    let busy: Vec<NodeId> = answers().filter(|status| is_busy(status)).map(|it| it.node).collect();
    let known = Some(answers().map(|status| (status.node, status.known_messages)).collect());
    let is_same = std::mem::replace(before, known) == *before;
    if busy.is_empty() && is_same {
        return Ok(());
    }

    let why = match busy.as_slice() {
        [] => "new messages are still arriving".into(),
        busy => format!("messages are in flight to or from {}", nodes_text(busy)),
    };
    Err(Error::failed(
        format!("network {} is not quiet", record.name),
        why,
        "`gossip watch-network` shows live events; `gossip list-faults` shows faults that may \
         delay messages",
    ))
}

fn is_busy(status: &Status) -> bool {
    let in_flight = |state, number| state == PeerState::Alive && number > 0;
    status.missing > 0
        || status.owes_copies
        || status.peers.iter().any(|peer| in_flight(peer.state, peer.in_flight))
}
