//! The parts of a workload that processes can apply.

use std::time::Duration;

use gossip_protocol::{Effect, FaultRule, NodeRanges};
use gossip_sim::simulator::Regions;
use gossip_sim::simulator::experiment::Incident;

use crate::experiment::case::{Backend, Case};
use crate::experiment::error::{Error, Unsupported};
use crate::experiment::timeline::Entry;
use crate::experiment::workload::Hosting;
use crate::network::FAULTS_MAX;
use crate::settings::value::merge_ranges;

/// Each pair of regions takes a fault rule. This leaves some for link faults and partitions.
const REGIONS_MAX: usize = (FAULTS_MAX - 1).isqrt();
/// More than a node stores for a message beside its payload.
const MESSAGE_OVERHEAD_BYTES: u64 = 1_000;

/// Rejects a case on processes that has an option which they cannot apply.
pub(in crate::experiment) fn check(case: &Case) -> Result<(), Error> {
    match case.backend {
        Backend::Processes => unsupported(case).map_or(Ok(()), |it| Err(Error::Unsupported(it))),
        Backend::Simulator => Ok(()),
    }
}

fn unsupported(Case { scenario, topology, .. }: &Case) -> Option<Unsupported> {
    let workload = &scenario.workload;
    if let Some(name) = workload.bandwidth_source(topology) {
        return Some(Unsupported::Bandwidth(name));
    }

    if workload.hosts == Some(Hosting::Separate) {
        return Some(Unsupported::Hosts);
    }

    if let Some(regions) = workload.matrix().map(|matrix| matrix.names.len()) {
        if regions > REGIONS_MAX {
            return Some(Unsupported::RegionCount { regions, max: REGIONS_MAX });
        }
        if scenario.timeline.0.iter().any(|it| matches!(it, Entry::Incident(Incident::Add(_)))) {
            return Some(Unsupported::RegionsWithAdd);
        }
        if topology.has_latencies() {
            return Some(Unsupported::RegionsWithLinkLatencies);
        }
    }

    // Deliveries are read from the nodes' stores after the run.
    let limits = &workload.limits;
    let messages = u64::from(scenario.messages);
    if messages > limits.messages_max as u64 {
        return Some(Unsupported::Eviction { limit: "messages-max", needed: messages });
    }
    let needed = messages * (workload.size? as u64 + MESSAGE_OVERHEAD_BYTES);
    (needed > limits.retained_bytes_max as u64)
        .then_some(Unsupported::Eviction { limit: "retained-bytes-max", needed })
}

/// One rule for each pair of regions that both have some of the `nodes` nodes.
pub(super) fn region_rules(regions: &Regions, nodes: u32) -> Vec<FaultRule> {
    let members = |region| {
        let members = (1..=nodes).filter(|node| regions.region_of(*node) == Some(region));
        merge_ranges(members.map(|node| (node, node)))
    };
    let members: Vec<NodeRanges> = (0..regions.latencies().len()).map(members).collect();

    let mut rules = Vec::new();
    for (from, latencies) in members.iter().zip(regions.latencies()) {
        for (to, &delay) in members.iter().zip(latencies) {
            // An empty list would mean all nodes.
            if !from.is_empty() && !to.is_empty() && delay > Duration::ZERO {
                let effect = Effect { delay, ..Effect::default() };
                rules.push(FaultRule { from: from.clone(), to: to.clone(), effect });
            }
        }
    }
    rules
}
