//! The results of a single run by node: in JSON, and as classes on the page.

use std::collections::BTreeSet;
use std::num::NonZeroU64;

use gossip_protocol::NodeId;
use gossip_sim::simulator::experiment::Outcome;

use crate::api;
use crate::cli::render::escape;
use crate::cli::render::time::micros;
use crate::cli::study::workload::rate;
use crate::experiment::node_results::NodeResult;
use crate::picture::Grouping;

/// The most nodes, and nodes × messages, for which JSON lists the nodes.
const LISTED_NODES_MAX: u32 = 10_000;
const LISTED_DELIVERIES_MAX: u64 = 100_000;

/// Whether the run is small enough for JSON to list its nodes.
pub(super) fn are_listed(outcome: &Outcome) -> bool {
    outcome.nodes <= LISTED_NODES_MAX
        && u64::from(outcome.nodes) * outcome.messages.len() as u64 <= LISTED_DELIVERIES_MAX
}

pub(super) fn json(node: &NodeResult) -> api::NodeResult {
    let outcomes = || node.deliveries.iter();
    api::NodeResult {
        node: NodeId(node.node),
        label: node.label.map(String::from),
        region: node.region.map(String::from),
        uplink_bits_per_second: node.uplink,
        downlink_bits_per_second: node.downlink,
        relaying: node.is_relaying,
        alive: node.is_alive,
        delivery_us: outcomes().map(|outcome| outcome.ok().map(|it| micros(it.after))).collect(),
        causes: outcomes().map(|outcome| outcome.err().map(|cause| cause.name())).collect(),
    }
}

/// The properties in which the nodes differ.
pub(super) fn groupings<'a>(nodes: impl Iterator<Item = NodeResult<'a>>) -> Vec<Grouping> {
    let nodes: Vec<_> = nodes.map(|node| NodeResult { deliveries: Vec::new(), ..node }).collect();
    // Unlimited links sort last.
    let bandwidth = |bits: Option<u64>| (bits.is_none(), bits.and_then(NonZeroU64::new));
    let role = |is_silent| if is_silent { "does not relay" } else { "relays" }.to_owned();
    let all = [
        grouping("Region", &nodes, |it| it.region, |it| escape::lines(it.unwrap_or_default())),
        grouping("Uplink", &nodes, |it| bandwidth(it.uplink), |(_, bits)| rate(bits)),
        grouping("Downlink", &nodes, |it| bandwidth(it.downlink), |(_, bits)| rate(bits)),
        grouping("Role", &nodes, |it| !it.is_relaying, role),
    ];
    all.into_iter().filter(|grouping| grouping.classes.len() > 1).collect()
}

/// Groups the nodes by `key`, in ascending order of its values.
fn grouping<'a, K: Copy + Ord>(
    name: &'static str,
    nodes: &[NodeResult<'a>],
    key: impl Fn(&NodeResult<'a>) -> K,
    label: impl Fn(K) -> String,
) -> Grouping {
    let keys = Vec::from_iter(nodes.iter().map(&key).collect::<BTreeSet<K>>());
    let of_nodes = nodes.iter().map(|node| keys.partition_point(|it| *it < key(node))).collect();
    Grouping { name, classes: keys.into_iter().map(label).collect(), of_nodes }
}
