//! `wait-network`: until nodes are up, or nothing is under way between them.

use std::time::Duration;

use clap::ArgGroup;
use gossip_node::control::{Request, Response};
use gossip_protocol::{NodeId, PeerState, Status};

use crate::api;
use crate::cli::args::patience;
use crate::cli::render::{count, nodes_text};
use crate::cli::{Error, Global, output};
use crate::network::query::{self, NodeAnswer};
use crate::network::{Record, StateDir};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip wait-network --quiet
  gossip wait-network --nodes 16 --timeout 30s

The exit code is 0 once it is so, and 1 where it still is not when the time is up. A network is quiet
when no node waits for a message, nor for a living neighbour to acknowledge one.";

#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(group = ArgGroup::new("condition").required(true).multiple(true).args(["idle", "nodes"]))]
pub(crate) struct Args {
    /// Until no message is under way
    #[arg(long = "quiet")]
    idle: bool,
    /// Until at least N nodes answer
    #[arg(long, value_name = "N")]
    nodes: Option<usize>,
    /// How long to wait
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = patience::time)]
    timeout: Duration,
}

/// Waits, and says how many nodes answer.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let state = StateDir::from_env()?;
    let mut before = None;
    let up = patience::until(args.timeout, || {
        let record = state.load(&global.network)?;
        let nodes = query::all(&record, |client| match client.ask(&Request::Status)? {
            Response::Status(status) => Ok(Some(*status)),
            _ => Ok(None),
        });
        let up = nodes.iter().filter(|node| node.answer.is_some()).count();
        if let Some(wanted) = args.nodes.filter(|wanted| up < *wanted) {
            return Err(too_few(&record, up, wanted));
        }
        if args.idle {
            check_quiet(&record, &nodes, &mut before)?;
        }
        Ok(up)
    })?;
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
    };
    output::answer(global, &document, &text)
}

fn too_few(record: &Record, up: usize, wanted: usize) -> Error {
    Error::failed(
        format!("network {} has fewer than {} up", record.name, count(wanted as u64, "node")),
        format!("{up} of {} answer", record.nodes.len()),
        "`gossip show-network` shows which do not",
    )
}

/// Fails unless nothing is under way. Nodes are asked one after the other, and a message might pass between them unseen:
/// so they have to say the same twice.
fn check_quiet(
    record: &Record,
    nodes: &[NodeAnswer<Status>],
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
        [] => "new messages keep coming".into(),
        busy => format!("messages are under way from or to {}", nodes_text(busy)),
    };
    Err(Error::failed(
        format!("network {} is not quiet", record.name),
        why,
        "`gossip watch-network` shows what happens; `gossip list-faults` shows what may hold messages up",
    ))
}

fn is_busy(status: &Status) -> bool {
    let in_flight = |state, number| state == PeerState::Alive && number > 0;
    status.missing > 0
        || status.owes_copies
        || status.peers.iter().any(|peer| in_flight(peer.state, peer.in_flight))
}
