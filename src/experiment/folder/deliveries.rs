//! The table of `simulate --csv`, in the dialect of a results folder: one row per node and message.

use gossip_sim::analysis::metrics::Delivery;
use gossip_sim::analysis::misses::Cause;
use gossip_sim::simulator::experiment::Course;

use super::sheet;
use crate::experiment::node_results::NodeResult;

const COLUMNS: [&str; 11] = [
    "node",
    "label",
    "region",
    "uplink_bits_per_second",
    "downlink_bits_per_second",
    "relaying",
    "alive",
    "message",
    "delivery_us",
    "hops",
    "missed",
];
/// The rows that are held in memory at a time.
const PART_ROWS: usize = 4_096;

/// The table in consecutive parts, since the whole may not fit in memory.
pub(crate) fn deliveries_csv<'a>(
    nodes: impl Iterator<Item = NodeResult<'a>>,
    messages: &[Course],
) -> impl Iterator<Item = Vec<u8>> {
    let rows = nodes.flat_map(move |mut node| {
        let outcomes = std::mem::take(&mut node.deliveries).into_iter().zip(messages);
        outcomes.map(move |(outcome, message)| row(&node, message, outcome))
    });
    let mut rows = std::iter::once(COLUMNS.map(String::from).to_vec()).chain(rows);
    std::iter::from_fn(move || {
        let mut bytes = Vec::new();
        sheet::write(&mut bytes, rows.by_ref().take(PART_ROWS)).expect("memory accepts all writes");
        (!bytes.is_empty()).then_some(bytes)
    })
}

fn row(node: &NodeResult, message: &Course, outcome: Result<Delivery, Cause>) -> Vec<String> {
    let cells = [
        Some(node.node.to_string()),
        node.label.map(sheet::text_cell),
        node.region.map(sheet::text_cell),
        node.uplink.map(|bits| bits.to_string()),
        node.downlink.map(|bits| bits.to_string()),
        Some(node.is_relaying.to_string()),
        Some(node.is_alive.to_string()),
        Some(message.id.to_string()),
        outcome.ok().map(|delivery| sheet::micros_cell(delivery.after)),
        outcome.ok().map(|delivery| delivery.hops.to_string()),
        outcome.err().map(|cause| cause.name().into()),
    ];
    cells.map(Option::unwrap_or_default).into()
}
