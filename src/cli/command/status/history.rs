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
            excluded_count: gauge("history_excluded_messages"),
            absent_count: gauge("history_absent_members"),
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
        let state = state(it);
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

fn state(history: &api::NodeHistory) -> String {
    let &api::NodeHistory { is_whole, missing_count, unobtainable_count, .. } = history;
    let [excluded, absent] =
        [history.excluded_count, history.absent_count].map(Option::unwrap_or_default);

    match () {
        () if is_whole && unobtainable_count == 0 => "whole".into(),
        () if is_whole => format!("whole, but for {unobtainable_count} that no member has"),
        () if absent > 0 => format!("waiting for {}", count(absent, "absent member")),
        () if missing_count > 0 => format!("{missing_count} more to fetch"),
        () if excluded > 0 => format!("its disk has no room for {excluded} more"),
        () => "being compared".into(),
    }
}
