//! Names the nodes that have not caught up, and what each is waiting for.

use std::cell::LazyCell;
use std::time::Duration;

use gossip_protocol::{NodeId, Query, QueryResult, Statistics};

use crate::api::NotCaughtUp;
use crate::cli::render::escape;
use crate::network::Record;
use crate::network::cluster::{Cluster, Observed};

/// The most nodes that are listed.
const LISTED_MAX: usize = 8;

pub(super) fn survey(
    record: &Record,
    cluster: &Cluster,
    statistics: &[Observed<Statistics>],
    timeout: Duration,
) -> Vec<NotCaughtUp> {
    let remote = LazyCell::new(|| Cluster::query(record, Query::CatchUp, timeout));
    let reason = |node: NodeId| match record.client(node) {
        Ok(mut client) => client.catch_up_wait().ok()?,
        Err(_) => match remote.get(node)?.result()? {
            QueryResult::CatchUp(reason) => reason.clone(),
            _ => None,
        },
    };

    let names = cluster.names();
    let describe = |&Observed { node, ref answer, .. }: &Observed<Statistics>| {
        let is_behind = answer.as_ref()?.get("is_caught_up")? == 0;
        is_behind.then(|| NotCaughtUp {
            node,
            name: names.get(&node).cloned(),
            reason: reason(node),
        })
    };
    statistics.iter().filter_map(describe).collect()
}

pub(super) fn text(nodes: &[NotCaughtUp]) -> String {
    let line = |NotCaughtUp { node, name, reason }: &NotCaughtUp| {
        let name = name.as_ref().map_or(String::new(), |name| format!(" ({name})"));
        let reason = reason.as_ref().map_or(String::new(), |reason| format!(" is {reason}"));
        format!("  catching up   node {node}{}\n", escape::text(&(name + &reason)))
    };
    let mut text: String = nodes.iter().take(LISTED_MAX).map(line).collect();
    if let more @ 1.. = nodes.len().saturating_sub(LISTED_MAX) {
        text += &format!("  catching up   and {more} more, which --json lists\n");
    }
    text
}
