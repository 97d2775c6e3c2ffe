//! Refuses a run that needs a value which its topology file seems to give, but does not.

use gossip_sim::topology::file::Gap;
use gossip_sim::topology::file::link_traits::Property;

use super::error::TopologyError;
use super::timeline::{Entry, Timeline};
use super::topology::{BuiltTopology, Note};
use super::workload::WorkloadSpec;

/// Checks that an option fills each gap of the file, unless the run does not depend on it.
pub(crate) fn check(
    topology: &BuiltTopology,
    timeline: &Timeline,
    workload: &WorkloadSpec,
) -> Result<(), TopologyError> {
    let has_option = |property| match property {
        Property::Latency => {
            timeline.starts_with(|entry| matches!(entry, Entry::Delay(_)))
                || workload.regions.is_some()
        }
        Property::Jitter => timeline.starts_with(|entry| matches!(entry, Entry::Jitter(_))),
        Property::Loss => timeline.starts_with(|entry| matches!(entry, Entry::Loss(_))),
        Property::Bandwidth => workload.uplink.is_some(),
    };
    // Without a size, a message is a few dozen bytes.
    let is_settled = |property| {
        has_option(property) || (property == Property::Bandwidth && workload.size.is_none())
    };
    let is_filled = |gap: &Gap| match gap {
        Gap::Latency { .. } => is_settled(Property::Latency),
        Gap::BandwidthUnit(_) => is_settled(Property::Bandwidth),
        Gap::Lookalike { property, .. } => is_settled(*property),
        Gap::Columns(columns) => columns.iter().all(|it| it.resembles.is_some_and(has_option)),
        Gap::HostBandwidth { is_up: true, .. } => workload.uplink.is_some(),
        Gap::HostBandwidth { is_up: false, .. } => workload.downlink.is_some(),
    };

    topology.notes.iter().try_for_each(|note| match note {
        Note::Gap { file, gap } if !is_filled(gap) => Err(TopologyError::Parse {
            file: file.clone(),
            error: gap.clone().into(),
            reading: None,
        }),
        _ => Ok(()),
    })
}
