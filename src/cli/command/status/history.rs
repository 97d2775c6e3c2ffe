//! Says how far back each node's history on disk reaches, and whether it is whole.

use std::time::Duration;

use gossip_protocol::Statistics;

use super::{listed, node_text};
use crate::api;
use crate::cli::render::{count, time};
use crate::network::cluster::{Cluster, Observed};

/// Returns the nodes that keep a history, first those that lack a part of it.
pub(super) fn json(
    cluster: &Cluster,
    statistics: &[Observed<Statistics>],
) -> Box<[api::NodeHistory]> {
    let names = cluster.names();
    let history = |&Observed { node, ref answer, .. }: &Observed<Statistics>| {
        let gauge = |name| answer.as_ref()?.get(name);
        Some(api::NodeHistory {
            node,
            name: names.get(&node).cloned(),
            is_whole: gauge("is_history_whole")? > 0,
            message_count: gauge("history_messages")?,
            missing_count: gauge("history_missing_messages")?,
            unobtainable_count: gauge("history_unobtainable_messages")?,
            bytes: gauge("history_bytes")?,
            limit_bytes: gauge("history_limit_bytes").filter(|bytes| *bytes > 0)?,
            age_us: gauge("history_age_us")?,
        })
    };

    let mut nodes = Vec::from_iter(statistics.iter().filter_map(history));
    nodes.sort_by_key(|node| node.is_whole);
    nodes.into()
}

pub(super) fn text(nodes: &[api::NodeHistory]) -> String {
    let line = |it: &api::NodeHistory| {
        let state = match it.missing_count {
            _ if it.is_whole && it.unobtainable_count == 0 => "whole".into(),
            _ if it.is_whole => {
                format!("whole, but for {} that no member has", it.unobtainable_count)
            }
            0 => "being compared".into(),
            missing => format!("{missing} more to fetch"),
        };
        format!(
            "{} has {} of the last {}, in {} of {} MiB; {state}",
            node_text(it.node, it.name.as_deref()),
            count(it.message_count, "message"),
            time::span(Duration::from_micros(it.age_us)),
            it.bytes.div_ceil(1 << 20),
            it.limit_bytes.div_ceil(1 << 20),
        )
    };
    listed("history", nodes.iter().map(line).collect())
}
