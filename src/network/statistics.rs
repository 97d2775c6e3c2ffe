//! Collects the statistics of the nodes on other hosts, and sums those of several nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_protocol::{NodeId, Query, QueryResult, Statistic, Statistics};

use super::cluster::{Cluster, Member, Observed};
use super::{Record, query};

/// Returns the statistics of the remote members that answered the [`Query::Status`] of `cluster`.
pub(crate) fn of_remote(
    record: &Record,
    cluster: &Cluster,
    timeout: Duration,
) -> BTreeMap<NodeId, Statistics> {
    let mut answered = cluster.remote().filter(|member| member.status().is_some()).peekable();
    let asked = answered.peek().map(|_| Cluster::query(record, Query::Statistics, timeout));
    let with_statistics = |member: &Member| Some((member.node, reported(asked.as_ref()?, member)?));
    answered.filter_map(with_statistics).collect()
}

/// Returns a member's answer to the [`Query::Statistics`] of the view `asked`.
fn reported(asked: &Cluster, member: &Member) -> Option<Statistics> {
    match asked.get(member.node)?.result()? {
        QueryResult::Statistics(statistics) => Some(statistics.clone()),
        _ => None,
    }
}

/// Asks the local nodes and the remote members of `cluster`, in one survey.
pub(crate) fn survey(
    record: &Record,
    cluster: &Cluster,
    timeout: Duration,
) -> Vec<Observed<Statistics>> {
    let is_needed = cluster.remote().any(|member| member.remote.is_some());
    let asked = is_needed.then(|| Cluster::query(record, Query::Statistics, timeout));
    let local = query::all(record, |client| client.statistics().map(Some));
    cluster.merge(local, |member| reported(asked.as_ref()?, member))
}

/// Sums each counter that all of `nodes` report. The sum of any other is unknown.
pub(crate) fn sum(nodes: &[&Statistics]) -> Statistics {
    let sum = |counter: Statistic| {
        let add =
            |sum: u64, node: &&Statistics| Some(sum.saturating_add(node.get(counter.name())?));
        Some((counter.name(), nodes.iter().try_fold(0, add)?))
    };
    let reported = nodes.first().into_iter().flat_map(|node| node.iter());
    reported.map(|(statistic, _)| statistic).filter(Statistic::is_counter).filter_map(sum).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_only_counters_that_all_nodes_report() {
        let new = Statistics::from_iter([("accepted", 1), ("gaps", 2), ("known_nodes", 3)]);
        let old = Statistics::from_iter([("accepted", 4), ("known_nodes", 3)]);
        assert_eq!(sum(&[&new, &old]), Statistics::from_iter([("accepted", 5)]));
        assert_eq!(sum(&[]), Statistics::default());
    }
}
