//! Applies a change to one or more nodes and reports the result.

use gossip_protocol::NodeId;

use super::args::node_choice::{self, NodeSet};
use super::render::nodes_text;
use super::{Error, Global, output};
use crate::api::{self, Change, NodeChanged};
use crate::network::{NodeRecord, StateDir};

#[derive(Debug, clap::Args)]
pub(crate) struct NodesArgs {
    /// Nodes on this host, such as 4, 4-6, 1,3, a name, or `local`
    #[arg(value_name = "NODES", value_parser = node_choice::set)]
    nodes: NodeSet,
}

impl NodesArgs {
    /// The selected nodes. Both ends of every range must exist.
    fn selected(&self, state: &StateDir, global: &Global) -> Result<Vec<NodeId>, Error> {
        let ranges = &self.nodes.local(global)?;
        if let [(only, last)] = ranges.as_slice()
            && only == last
        {
            return Ok(vec![NodeId(*only)]);
        }
        let record = state.load(&global.network)?;
        for (first, last) in ranges {
            record.find(NodeId(*first))?;
            record.find(NodeId(*last))?;
        }
        let is_selected =
            |node: &NodeId| ranges.iter().any(|(first, last)| (first..=last).contains(&&node.0));
        Ok(record.nodes.iter().map(|record| record.node).filter(is_selected).collect())
    }
}

/// Applies `act` to each node and prints each result immediately. Continues after a failure, and
/// returns the first one.
pub(crate) fn each(
    global: &Global,
    args: &NodesArgs,
    act: impl Fn(&StateDir, NodeId) -> Result<(Change, String), Error>,
) -> Result<(), Error> {
    let state = StateDir::from_env()?;
    let nodes = args.selected(&state, global)?;

    let mut documents = Vec::new();
    let mut failure = None;
    for node in &nodes {
        match act(&state, *node) {
            Ok((change, _)) if global.json => documents.push(changed(global, *node, change)),
            Ok((_, text)) => output::result(&text)?,
            Err(error) if failure.is_none() => failure = Some(error),
            Err(error) => output::note(&error.on_one_line()),
        }
    }

    match documents.pop() {
        Some(only) if nodes.len() == 1 => output::json(&only)?,
        Some(last) => {
            documents.push(last);
            output::json(&api::NodesChanged { network: global.network.clone(), nodes: documents })?;
        }
        None => {}
    }
    failure.map_or(Ok(()), Err)
}

pub(crate) fn changed(global: &Global, node: NodeId, change: Change) -> NodeChanged {
    NodeChanged { network: global.network.clone(), node, change }
}

pub(crate) fn started_json(started: &NodeRecord) -> Change {
    let NodeRecord { addr, incarnation, process, peers, .. } = started.clone();
    Change::Started { addr, pid: process.pid, incarnation, peers }
}

pub(crate) fn started_text(started: &NodeRecord) -> String {
    let NodeRecord { node, addr, incarnation, peers, .. } = started;
    let verb = if *incarnation > 1 { "restarted" } else { "started" };
    format!("node {node} {verb} at {addr}, linked to {}\n", nodes_text(peers))
}
