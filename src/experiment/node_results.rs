//! The results of a simulated run by node: its classes, and what became of each message there.

use gossip_sim::analysis::metrics::Delivery;
use gossip_sim::analysis::misses::Cause;
use gossip_sim::simulator::Life;
use gossip_sim::simulator::experiment::{Running, Workload};

use super::case::Case;

/// One node of a run.
#[derive(Debug)]
pub(crate) struct NodeResult<'a> {
    pub(crate) node: u32,
    /// Its name in the topology file.
    pub(crate) label: Option<&'a str>,
    pub(crate) region: Option<&'a str>,
    /// In bits per second; `None` is unlimited.
    pub(crate) uplink: Option<u64>,
    pub(crate) downlink: Option<u64>,
    pub(crate) is_relaying: bool,
    /// Whether it is running or paused at the end.
    pub(crate) is_alive: bool,
    /// One entry per measured message, in the order sent.
    pub(crate) deliveries: Vec<Result<Delivery, Cause>>,
}

/// The result of each node, node 1 first. They are computed one at a time, because a run can have
/// many millions of deliveries.
pub(crate) fn of<'a>(
    case: &'a Case,
    workload: &'a Workload,
    running: &'a Running,
) -> impl Iterator<Item = NodeResult<'a>> {
    (1..).zip(running.deliveries()).map(move |(node, deliveries)| {
        let host = workload.hosts.as_ref().map(|hosts| hosts.host_of(node)).unwrap_or_default();
        let region = workload.regions.as_ref().and_then(|regions| regions.region_of(node));
        let matrix = case.scenario.workload.matrix();
        NodeResult {
            node,
            label: case.topology.particulars.labels.of(node),
            region: matrix.zip(region).map(|(matrix, region)| matrix.names[region].as_str()),
            uplink: host.uplink.map(|link| link.bits_per_second),
            downlink: host.downlink.map(|link| link.bits_per_second),
            // A case lists these nodes in ascending order.
            is_relaying: workload.non_relaying.binary_search(&node).is_err(),
            is_alive: matches!(running.simulation().life(node), Life::Up | Life::Paused),
            deliveries,
        }
    })
}
