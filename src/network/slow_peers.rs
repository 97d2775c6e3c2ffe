//! Finds the slow peers that apply backpressure to a network's senders.

use std::time::Duration;

use gossip_protocol::{Query, QueryResult, TransportStatus};

use super::Record;
use super::cluster::{Cluster, Member, Observed};
use super::query;

/// Returns a view of the cluster, and each node's transport status.
pub(crate) fn survey(
    record: &Record,
    timeout: Duration,
) -> (Cluster, Vec<Observed<TransportStatus>>) {
    let cluster = Cluster::query(record, Query::Transport, timeout);
    // A list of the members alone is shorter, so it may be complete.
    let members = cluster.truncated.then(|| Cluster::query(record, Query::Members, timeout));

    let local = query::all(record, |client| client.transport_status().map(Some));
    let remote = |member: &Member| match cluster.get(member.node)?.result()? {
        QueryResult::Transport(status) => Some((**status).clone()),
        _ => None,
    };
    let nodes = members.as_ref().unwrap_or(&cluster).merge(local, remote);
    (members.unwrap_or(cluster), nodes)
}
