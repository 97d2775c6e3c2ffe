//! Cluster requests to the control ports of local nodes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use gossip_node::control::Token;
use gossip_node::control::client::Client;
use gossip_node::control::cluster::ClusterClient;
use gossip_node::control::payloads::PayloadClient;
use gossip_node::runtime::clock;
use gossip_protocol::{MemberInfo, NodeId, PeerInfo, Query, SecurityStatus, Survey};

use crate::network::query::{self, Diagnostic, Reply};
use crate::network::{CONTROL_TIMEOUT, Record, fan_out, ports};

/// How many nodes [`has_names`] tries before it gives up.
const PROBES_MAX: usize = 2;

/// What a local node says about itself.
pub(super) enum Description {
    Member(MemberInfo),
    /// A node of a release without surveys reports only its neighbours.
    Peers(Vec<PeerInfo>),
}

/// Whether a launched network's nodes have names, which they get only if they join a cluster.
pub(super) fn has_names(record: &Record, timeout: Duration) -> bool {
    let token = Token::of(&record.key);
    let running = record.nodes.iter().filter(|node| record.is_running(node));
    let first = running.take(PROBES_MAX).find_map(|node| describe(node.addr, &token, timeout).ok());
    matches!(first, Some(Some(Description::Member(info))) if info.name.is_some())
}

/// Describes the running nodes that respond within `timeout`.
pub(super) fn describe_all(record: &Record, timeout: Duration) -> BTreeMap<NodeId, Description> {
    let token = Token::of(&record.key);
    let running = record.nodes.iter().filter(|node| record.is_running(node));
    let nodes = running.map(|node| (node.node, node.addr));
    let answers = fan_out::map(nodes, move |(node, addr)| (node, describe(addr, &token, timeout)));
    answers.iter().filter_map(|(node, answer)| Some((node, answer.ok()??))).collect()
}

/// Asks these local nodes for their keys and encryption.
pub(super) fn security_of(
    record: &Record,
    nodes: impl Iterator<Item = NodeId>,
) -> Vec<(NodeId, SecurityStatus)> {
    let token = Token::of(&record.key);
    let nodes =
        nodes.filter_map(|node| Some((node, ports::control_addr(record.find(node).ok()?.addr))));
    let ask = move |(node, addr)| {
        Some((
            node,
            PayloadClient::connect(addr, &token, CONTROL_TIMEOUT)
                .ok()?
                .security_status()
                .ok()??,
        ))
    };
    fan_out::map(nodes, ask).iter().flatten().collect()
}

fn describe(addr: SocketAddr, token: &Token, timeout: Duration) -> Reply<Description> {
    let addr = ports::control_addr(addr);
    match ClusterClient::connect(addr, token, timeout)? {
        Some(mut client) => Ok(Some(Description::Member(client.member()?))),
        None => {
            let peers = query::peers(&mut Client::connect(addr, token, timeout)?)?;
            Ok(peers.map(Description::Peers))
        }
    }
}

/// Has a local node run a survey. Returns `None` if it cannot.
pub(super) fn survey(
    record: &Record,
    node: NodeId,
    query: Query,
    timeout: Duration,
) -> Option<Survey> {
    let addr = ports::control_addr(record.find(node).ok()?.addr);
    let began = clock::monotonic();
    let survey = ClusterClient::connect(addr, &Token::of(&record.key), CONTROL_TIMEOUT)
        .and_then(|client| client.map(|mut client| client.survey(query, timeout)).transpose());
    query::log(match &survey {
        Ok(_) => Diagnostic::Surveyed(node, clock::monotonic().since(began)),
        Err(error) => Diagnostic::SurveyFailed(node, error),
    });
    survey.ok()?
}
