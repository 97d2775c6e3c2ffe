//! Commands that do the same with one node or several: `start-node`, `remove-node`, `kill-node`, `pause-node` and
//! `resume-node`.

use gossip_protocol::NodeId;

use super::{changed, started_json, started_text};
use crate::api::{self, Change};
use crate::cli::args::{self, Nodes};
use crate::cli::{Error, Global, launched, output};
use crate::network::StateDir;

#[derive(Debug, clap::Args)]
pub(crate) struct NodesArgs {
    /// The numbers of the nodes: 4, 4-6 or 1,3
    #[arg(value_name = "NODES", value_parser = args::nodes)]
    nodes: Nodes,
}

impl NodesArgs {
    /// The nodes that are meant. Where there may be several, the network must have both ends of each range.
    fn meant(&self, state: &StateDir, network: &str) -> Result<Vec<NodeId>, Error> {
        let Nodes(ranges) = &self.nodes;
        if let [(only, last)] = ranges.as_slice()
            && only == last
        {
            return Ok(vec![NodeId(*only)]);
        }
        let record = state.load(network)?;
        for (first, last) in ranges {
            record.find(NodeId(*first))?;
            record.find(NodeId(*last))?;
        }
        let is_meant =
            |node: &NodeId| ranges.iter().any(|(first, last)| (first..=last).contains(&&node.0));
        Ok(record.nodes.iter().map(|record| record.node).filter(is_meant).collect())
    }
}

/// Does something with each node, and says so at once. A failure keeps it from no other node, and is the command's.
fn each(
    global: &Global,
    args: &NodesArgs,
    act: impl Fn(&StateDir, NodeId) -> Result<(Change, String), Error>,
) -> Result<(), Error> {
    let state = StateDir::from_env()?;
    let nodes = args.meant(&state, &global.network)?;
    let (mut documents, mut failure) = (Vec::new(), None);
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

/// Starts nodes again, and returns when they answer.
pub(crate) fn start(global: &Global, args: &NodesArgs) -> Result<(), Error> {
    let program = launched::this_program()?;
    each(global, args, |state, node| {
        let started = state.start_node(&global.network, node, &program)?;
        Ok((started_json(&started), started_text(&started)))
    })
}

/// Has nodes leave, and returns when they are gone.
pub(crate) fn remove(global: &Global, args: &NodesArgs) -> Result<(), Error> {
    let network = &global.network;
    each(global, args, |state, node| {
        let killed = state.remove_node(network, node)?;
        let text = if killed {
            format!("node {node} did not leave network {network} by itself, and was killed\n")
        } else {
            format!("node {node} left network {network}\n")
        };
        Ok((Change::Removed { removed: true, killed }, text))
    })
}

/// Ends nodes at once.
pub(crate) fn kill(global: &Global, args: &NodesArgs) -> Result<(), Error> {
    each(global, args, |state, node| {
        state.kill_node(&global.network, node)?;
        Ok((Change::Killed { killed: true }, format!("node {node} killed\n")))
    })
}

/// Stops nodes where they are.
pub(crate) fn pause(global: &Global, args: &NodesArgs) -> Result<(), Error> {
    each(global, args, |state, node| {
        state.pause_node(&global.network, node)?;
        Ok((Change::Paused { paused: true }, format!("node {node} paused\n")))
    })
}

/// Lets paused nodes go on; says so of one that was not paused.
pub(crate) fn resume(global: &Global, args: &NodesArgs) -> Result<(), Error> {
    let network = &global.network;
    each(global, args, |state, node| {
        let was_paused = state.resume_node(network, node)?;
        let document = Change::Resumed { resumed: was_paused };
        let text = if was_paused { "resumed" } else { "was not paused" };
        Ok((document, format!("node {node} {text}\n")))
    })
}
