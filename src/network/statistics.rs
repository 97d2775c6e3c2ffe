//! Collects the statistics of the nodes on other hosts, and sums those of several nodes.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::time::Duration;

use gossip_protocol::{NodeId, Query, QueryResult, Reports, Statistic, Statistics};

use super::cluster::{Cluster, Member, Observed};
use super::{Record, fan_out, query};

/// Returns the statistics of the remote members that answered the [`Query::Status`] of `cluster`.
///
/// One survey is enough, unless a member or the surveying node runs release 0.1.1. The statistics
/// are then read from the reports of that release.
pub(crate) fn of_remote(
    record: &Record,
    cluster: &Cluster,
    timeout: Duration,
) -> BTreeMap<NodeId, Statistics> {
    let current = LazyCell::new(|| Cluster::query(record, Query::Statistics, timeout));
    // Concurrently, because each survey waits for any silent member.
    let earlier = LazyCell::new(|| {
        let record = record.clone();
        let survey = move |query| Cluster::query(&record, query, timeout);
        let queries = [Query::Transport, Query::Delivery, Query::Security];
        fan_out::map(queries, survey).into_iter().collect::<Vec<_>>()
    });

    let statistics = |member: &Member| {
        let mut reports = Reports { status: Some(member.status()?), ..Reports::default() };
        if let Some(QueryResult::Statistics(all)) =
            current.get(member.node).and_then(Member::result)
        {
            return Some((member.node, all.clone()));
        }

        for result in earlier.iter().filter_map(|survey| survey.get(member.node)?.result()) {
            match result {
                QueryResult::Transport(status) => reports.transport = Some(status),
                QueryResult::Delivery(status) => reports.delivery = Some(status),
                QueryResult::Security(status) => reports.security = Some(status),
                _ => {}
            }
        }
        Some((member.node, reports.statistics()))
    };

    cluster.remote().filter_map(statistics).collect()
}

/// Asks the local nodes and the remote members of `cluster`, in one survey. Remote members of
/// release 0.1.1, and those behind them, have no answer.
pub(crate) fn survey(
    record: &Record,
    cluster: &Cluster,
    timeout: Duration,
) -> Vec<Observed<Statistics>> {
    let is_needed = cluster.remote().any(|member| member.remote.is_some());
    let asked = is_needed.then(|| Cluster::query(record, Query::Statistics, timeout));
    let local = query::all(record, |client| client.statistics().map(Some));
    let remote = |member: &Member| match asked.as_ref()?.get(member.node)?.result()? {
        QueryResult::Statistics(statistics) => Some(statistics.clone()),
        _ => None,
    };
    cluster.merge(local, remote)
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
