//! Names the nodes that wait through a partition, and whom they await.

use gossip_protocol::{NodeId, PartitionWait, Statistics};

use super::{listed, node_text};
use crate::api;
use crate::cli::render::{count, time};
use crate::network::Record;
use crate::network::cluster::{Cluster, Observed};

/// A node that holds back the messages of some senders.
pub(super) struct Waiting {
    node: NodeId,
    name: Option<String>,
    senders: u64,
    /// Only a node on this host can be asked for these.
    waits: Option<Vec<PartitionWait>>,
}

/// Returns the waiting nodes, first those on this host.
pub(super) fn survey(
    record: &Record,
    cluster: &Cluster,
    statistics: &[Observed<Statistics>],
) -> Vec<Waiting> {
    let names = cluster.names();
    let waiting = |&Observed { node, ref answer, .. }: &Observed<Statistics>| {
        let senders = answer.as_ref()?.get("partition_waits").filter(|count| *count > 0)?;
        let waits = record.client(node).ok().and_then(|mut it| it.partition_waits().ok());
        let has_just_ended = waits.as_ref().is_some_and(Vec::is_empty);
        (!has_just_ended).then(|| Waiting { node, name: names.get(&node).cloned(), senders, waits })
    };

    let mut nodes = Vec::from_iter(statistics.iter().filter_map(waiting));
    nodes.sort_by_key(|node| node.waits.is_none());
    nodes
}

pub(super) fn json(nodes: &[Waiting]) -> Box<[api::WaitingNode]> {
    let wait = |wait: &PartitionWait| api::PartitionWait {
        sender: wait.sender.node,
        absent: wait.absent.clone(),
        time_left_us: time::micros(wait.time_left),
    };
    let node = |waiting: &Waiting| api::WaitingNode {
        node: waiting.node,
        name: waiting.name.clone(),
        sender_count: waiting.senders,
        waits: waiting.waits.as_ref().map(|waits| waits.iter().map(wait).collect()),
    };
    nodes.iter().map(node).collect()
}

pub(super) fn text(nodes: &[Waiting]) -> String {
    let mut lines = Vec::new();
    for Waiting { node, name, senders, waits } in nodes {
        let node = node_text(*node, name.as_deref());
        match waits {
            Some(waits) => lines.extend(waits.iter().map(|it| format!("{node} {it}"))),
            None => lines.push(format!(
                "{node} holds back the messages of {}; its log says whom it awaits",
                count(*senders, "sender")
            )),
        }
    }

    listed("partition", lines)
}
