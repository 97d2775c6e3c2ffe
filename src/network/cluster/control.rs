//! Cluster requests to the control ports of local nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::{MemberInfo, NodeId, Query, Survey};

use crate::network::connections::{self, Protocol};
use crate::network::query::{self, Diagnostic, Reply};
use crate::network::{CONTROL_TIMEOUT, Client, Record, fan_out};

/// How many nodes [`has_names`] tries before it gives up.
const PROBES_MAX: usize = 2;

/// Whether a launched network's nodes have names, which they get only if they join a cluster.
pub(super) fn has_names(record: &Record, timeout: Duration) -> bool {
    let running = record.nodes.iter().filter(|node| record.is_running(node));
    let first = running.take(PROBES_MAX).find_map(|node| {
        let (_, reply) =
            connections::each(record, [node], Protocol::Cluster, timeout, describe).next()?;
        reply.ok()
    });
    matches!(first, Some(Some(info)) if info.name.is_some())
}

/// Describes the running nodes that respond within `timeout`.
pub(super) fn describe_all(record: &Record, timeout: Duration) -> BTreeMap<NodeId, MemberInfo> {
    let running = record.nodes.iter().filter(|node| record.is_running(node));
    fan_out::answered(connections::each(record, running, Protocol::Cluster, timeout, describe))
        .collect()
}

fn describe(client: &mut Client) -> Reply<MemberInfo> {
    client.member().map(Some)
}

/// Has a local node run a survey. Returns `None` if it cannot.
pub(super) fn survey(
    record: &Record,
    node: NodeId,
    query: Query,
    timeout: Duration,
) -> Option<Survey> {
    let gateway = record.find(node).ok()?;
    let began = clock::monotonic();
    let ask = move |client: &mut Client| client.survey(query, timeout).map(Some);
    let (_, survey) =
        connections::each(record, [gateway], Protocol::Cluster, CONTROL_TIMEOUT, ask).next()?;
    query::log(match &survey {
        Ok(_) => Diagnostic::Surveyed(node, clock::monotonic().since(began)),
        Err(error) => Diagnostic::SurveyFailed(node, error),
    });
    survey.ok()?
}
