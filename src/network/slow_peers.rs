//! Finds the slow peers that apply backpressure to a network's senders.

use std::time::Duration;

use gossip_protocol::{MemberState, Query, QueryResult, TransportStatus};

use super::Record;
use super::cluster::{Cluster, Member, Observed};
use super::query;

/// Returns a view of the cluster, and each node's transport status. A node that is up and has no
/// answer runs a release that does not report one.
pub(crate) fn survey(
    record: &Record,
    timeout: Duration,
) -> (Cluster, Vec<Observed<TransportStatus>>) {
    let asked = Cluster::query(record, Query::Transport, timeout);
    // A node that does not know this query hides itself and those behind it.
    let is_unsupported = |member: &Member| member.state == MemberState::Unsupported;
    let needs_retry = asked.truncated || asked.remote().any(is_unsupported);
    let cluster = needs_retry.then(|| Cluster::query(record, Query::Members, timeout));

    let local = query::all(record, |client| client.transport_status().map(Some));
    let remote = |member: &Member| match asked.get(member.node)?.result()? {
        QueryResult::Transport(status) => Some(Some((**status).clone())),
        _ => None,
    };
    let nodes = cluster.as_ref().unwrap_or(&asked).merge(local, remote).into_iter();
    let nodes = nodes
        .map(|Observed { node, state, answer }| Observed { node, state, answer: answer.flatten() })
        .collect();
    (cluster.unwrap_or(asked), nodes)
}
