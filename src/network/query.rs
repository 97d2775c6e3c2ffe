//! Queries to one node of a network, or to all of them at once.

use std::collections::HashMap;
use std::sync::OnceLock;
use std::time::Duration;

use gossip_node::control::client;
use gossip_node::control::{Request, Response};
use gossip_node::runtime::clock;
use gossip_protocol::{NodeId, PeerInfo, Status};
use gossip_sim::analysis::trace::NodeState;

use super::connections::{self, Protocol};
pub(crate) use super::fan_out::Reply;
use super::{CONTROL_TIMEOUT, Client, NodeRecord, Record, fan_out};

/// One node of a network and its answer to a query.
#[derive(Clone, Debug)]
pub(crate) struct NodeAnswer<'a, T> {
    pub(crate) record: &'a NodeRecord,
    pub(crate) state: NodeState,
    /// `None` if the node is not running or gave no valid response in time.
    pub(crate) answer: Option<T>,
}

/// A query failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum QueryError {
    /// The node is not running, or its control connection failed.
    #[error(transparent)]
    Network(#[from] super::Error),
    /// The response did not match the request.
    #[error("node {0} sent an unexpected response")]
    UnexpectedResponse(NodeId),
    /// None of the network's `nodes` nodes responded; `paused` of them are paused.
    #[error("no node of network {network} responded")]
    NoResponse { network: String, nodes: usize, paused: usize },
}

impl QueryError {
    /// The error for a network in which no node responded.
    pub(crate) fn no_response(record: &Record) -> Self {
        let paused = record.nodes.iter().filter(|node| record.is_paused(node)).count();
        Self::NoResponse { network: record.name.clone(), nodes: record.nodes.len(), paused }
    }
}

/// A diagnostic about a finished query.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Diagnostic<'a> {
    /// The node that [`one`] queried responded after this time.
    NodeResponded(NodeId, Duration),
    /// This many nodes responded to [`all`], which took this time.
    NodesResponded(usize, Duration),
    /// This node did not respond to [`all`].
    NodeMissing(&'a NodeRecord, NodeState),
    /// This node's survey of the cluster took this time.
    Surveyed(NodeId, Duration),
    /// This node could not survey the cluster.
    SurveyFailed(NodeId, &'a client::Error),
}

static LOGGER: OnceLock<fn(Diagnostic<'_>)> = OnceLock::new();

/// Passes the diagnostics of all later queries to `logger`. Only the first call has an effect.
pub(crate) fn set_logger(logger: fn(Diagnostic<'_>)) {
    LOGGER.get_or_init(|| logger);
}

pub(super) fn log(diagnostic: Diagnostic<'_>) {
    if let Some(logger) = LOGGER.get() {
        logger(diagnostic);
    }
}

/// Runs `exchange` on a connection to one node.
pub(crate) fn one<T>(
    record: &Record,
    node: NodeId,
    exchange: impl FnOnce(&mut Client) -> Reply<T>,
) -> Result<T, QueryError> {
    let began = clock::monotonic();
    let reply = exchange(&mut record.client(node)?);
    let reply = reply.map_err(|error| super::Error::Control(node, error))?;
    log(Diagnostic::NodeResponded(node, clock::monotonic().since(began)));
    reply.ok_or(QueryError::UnexpectedResponse(node))
}

/// Runs `exchange` with every running node, on one connection each.
///
/// Returns all nodes of the network in order of number, including those that did not respond.
pub(crate) fn all<T: Send + 'static>(
    record: &Record,
    exchange: impl Fn(&mut Client) -> Reply<T> + Send + Sync + 'static,
) -> Vec<NodeAnswer<'_, T>> {
    let running = record.nodes.iter().filter(|node| record.is_running(node));
    let began = clock::monotonic();
    let replies = connections::each(record, running, Protocol::Payloads, CONTROL_TIMEOUT, exchange);
    // A `BTreeMap` is several times as much code for each `T`.
    let mut answers: HashMap<_, _> = fan_out::answered(replies).collect();
    log(Diagnostic::NodesResponded(answers.len(), clock::monotonic().since(began)));

    let nodes = record.nodes.iter().map(|node| {
        let answer = answers.remove(&node.node);
        let state = match answer {
            Some(_) => NodeState::Up,
            None if node.removed => NodeState::Removed,
            // It may have been paused, or have exited, during the query.
            None if record.is_paused(node) => NodeState::Paused,
            None if record.is_up(node) => NodeState::Silent,
            None => NodeState::Down,
        };
        if answer.is_none() {
            log(Diagnostic::NodeMissing(node, state));
        }
        NodeAnswer { record: node, state, answer }
    });
    nodes.collect()
}

/// Requests a node's neighbours, sorted by number.
pub(crate) fn peers(client: &mut Client) -> Reply<Vec<PeerInfo>> {
    let Response::Peers(mut peers) = client.ask(&Request::Peers)? else { return Ok(None) };
    peers.sort_by_key(|peer| peer.node);
    Ok(Some(peers))
}

/// Requests a node's status and counters.
pub(crate) fn status(client: &mut Client) -> Reply<Status> {
    let Response::Status(status) = client.ask(&Request::Status)? else { return Ok(None) };
    Ok(Some(*status))
}
