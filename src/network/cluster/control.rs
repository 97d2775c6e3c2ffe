//! Cluster requests to the control ports of local nodes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use gossip_node::control::Token;
use gossip_node::runtime::clock;
use gossip_protocol::{MemberInfo, NodeId, PeerInfo, Query, Survey};

use crate::network::query::{self, Diagnostic, Reply};
use crate::network::{CONTROL_TIMEOUT, Client, Record, ports};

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
    let first = running
        .take(PROBES_MAX)
        .find_map(|node| describe(ports::control_addr(node.addr), &token, timeout).ok());
    matches!(first, Some(Some(Description::Member(info))) if info.name.is_some())
}

/// Describes the running nodes that respond within `timeout`.
pub(super) fn describe_all(record: &Record, timeout: Duration) -> BTreeMap<NodeId, Description> {
    let running = record.nodes.iter().filter(|node| record.is_running(node));
    record.map_nodes(running, move |addr, token| describe(addr, token, timeout))
}

fn describe(addr: SocketAddr, token: &Token, timeout: Duration) -> Reply<Description> {
    let mut client = Client::connect(addr, token, timeout)?;
    match client.member()? {
        Some(info) => Ok(Some(Description::Member(info))),
        None => Ok(query::peers(&mut client)?.map(Description::Peers)),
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
    let survey = Client::connect(addr, &Token::of(&record.key), CONTROL_TIMEOUT)
        .and_then(|mut client| client.survey(query, timeout));
    query::log(match &survey {
        Ok(_) => Diagnostic::Surveyed(node, clock::monotonic().since(began)),
        Err(error) => Diagnostic::SurveyFailed(node, error),
    });
    survey.ok()?
}
