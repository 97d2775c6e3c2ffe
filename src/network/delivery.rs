//! Collects each node's gaps and the state of its storage.

use std::time::Duration;

use gossip_protocol::{DeliveryStatus, Query, QueryResult};

use super::cluster::{Cluster, Member, Observed};
use super::{Record, query};

/// Asks the local nodes and the remote members of `cluster`.
pub(crate) fn survey(
    record: &Record,
    cluster: &Cluster,
    timeout: Duration,
) -> Vec<Observed<DeliveryStatus>> {
    let is_needed = cluster.remote().any(|member| member.remote.is_some());
    let asked = is_needed.then(|| Cluster::query(record, Query::Delivery, timeout));
    let local = query::all(record, |client| client.delivery_status().map(Some));
    let remote = |member: &Member| match asked.as_ref()?.get(member.node)?.result()? {
        QueryResult::Delivery(status) => Some(status.clone()),
        _ => None,
    };
    cluster.merge(local, remote)
}
