//! Describes a workload: in words, and as JSON.

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::time::Duration;

use gossip_sim::simulator::experiment::Chosen;
use serde_json::{Map, Value};

use crate::api;
use crate::cli::args::node_options;
use crate::cli::render::count;
use crate::cli::render::faults::{percent, ranges};
use crate::cli::render::time::{micros, unrounded};
use crate::experiment::Backend;
use crate::experiment::topology::BuiltTopology;
use crate::experiment::workload::{Bandwidths, Class, Classes, Hosting, WorkloadSpec};
use crate::settings::overrides::changed;

/// With more ranges than this, nodes are counted instead of listed.
const RANGES_MAX: usize = 4;

/// A size in the largest unit that gives a whole number: `50 kB`, `4 MiB`, `1500 B`.
pub(super) fn size(bytes: usize) -> String {
    let units = [(1 << 20, "MiB"), (1_000_000, "MB"), (1_000, "kB"), (1 << 10, "KiB")];
    let (per, unit) =
        units.into_iter().find(|(per, _)| bytes.is_multiple_of(*per)).unwrap_or((1, "B"));
    format!("{} {unit}", bytes / per)
}

/// `5 regions, 40.0 ms to 130.0 ms`: the regions that have some of `nodes` nodes, and the latencies
/// between them.
pub(super) fn regions(workload: &WorkloadSpec, nodes: u32) -> Option<String> {
    let matrix = workload.matrix()?;
    let classes = workload.region_classes()?;
    let placed = classes.iter().zip(classes.sizes(nodes)).filter(|(_, size)| *size > 0);
    let placed: BTreeSet<&String> = placed.map(|(class, _)| &class.value).collect();
    let used: Vec<usize> =
        (0..matrix.names.len()).filter(|index| placed.contains(&matrix.names[*index])).collect();
    let latencies = used.iter().flat_map(|from| used.iter().map(|to| matrix.latencies[*from][*to]));
    Some(format!("{}, {}", count(used.len() as u64, "region"), range(latencies, unrounded)?))
}

/// `uplink: 1 Mbit/s at 20% of nodes, 5 Mbit/s at 80% of nodes`.
pub(super) fn classes<T>(option: &str, all: &Classes<T>, write: impl Fn(&T) -> String) -> String {
    let class = |class: &Class<T>| format!("{} at {}", write(&class.value), nodes(&class.nodes));
    format!("{option}: {}", all.iter().map(class).collect::<Vec<_>>().join(", "))
}

/// The lowest and the highest value, or the only one: `1ms to 5ms`.
pub(super) fn range<T: Copy + PartialOrd>(
    values: impl Iterator<Item = T>,
    write: impl Fn(T) -> String,
) -> Option<String> {
    let widen = |(low, high): (T, T), (value, _): (T, T)| {
        (if value < low { value } else { low }, if value > high { value } else { high })
    };
    let (low, high) = values.map(|value| (value, value)).reduce(widen)?;
    Some(if low == high { write(low) } else { format!("{} to {}", write(low), write(high)) })
}

/// The bandwidths in one direction: those of the option, or else those `in_file`.
pub(super) fn bandwidths(
    direction: &str,
    classes: &Option<Bandwidths>,
    in_file: impl Iterator<Item = Option<NonZeroU64>>,
) -> Option<String> {
    let (rates, source): (Vec<_>, _) = match classes.as_ref().map(|it| it.iter().as_slice()) {
        Some([Class { nodes: Chosen::Share(1.0), value }]) => (vec![*value], String::new()),
        Some([class]) => (vec![class.value], format!(" at {}", nodes(&class.nodes))),
        Some(all) => {
            (all.iter().map(|it| it.value).collect(), format!(" in {} classes", all.len()))
        }
        None => (in_file.flatten().map(Some).collect(), " from the file".into()),
    };
    let order = |bits: &&Option<NonZeroU64>| bits.map_or(u64::MAX, NonZeroU64::get);
    let low = *rates.iter().min_by_key(order)?;
    let high = *rates.iter().max_by_key(order)?;
    let range = if low == high { rate(low) } else { format!("{} to {}", rate(low), rate(high)) };
    Some(format!("{direction} {range}{source}"))
}

/// A bandwidth: `10 Mbit/s`, or `unlimited`.
pub(crate) fn rate(bits_per_second: Option<NonZeroU64>) -> String {
    let Some(bits) = bits_per_second.map(|bits| bits.get() as f64) else {
        return "unlimited".into();
    };
    let (per, prefix) =
        [(1e9, 'G'), (1e6, 'M')].into_iter().find(|it| bits >= it.0).unwrap_or((1e3, 'k'));
    format!("{} {prefix}bit/s", (bits / per * 1e3).round() / 1e3)
}

pub(super) fn nodes(nodes: &Chosen) -> String {
    match nodes {
        Chosen::Share(share) => format!("{} of nodes", percent(*share)),
        Chosen::Nodes(nodes) if nodes.len() == 1 && nodes[0].0 == nodes[0].1 => {
            format!("node {}", nodes[0].0)
        }
        Chosen::Nodes(nodes) if nodes.len() <= RANGES_MAX => format!("nodes {}", ranges(nodes)),
        Chosen::Nodes(nodes) => count(nodes.iter().map(|(a, b)| b - a + 1).sum::<u32>(), "node"),
    }
}

/// The workload as JSON. Churn lasts for `period`.
pub(super) fn json(
    workload: &WorkloadSpec,
    topology: &BuiltTopology,
    backend: Backend,
    period: Duration,
) -> api::Workload {
    let bandwidths = |classes: &Option<Bandwidths>| {
        let class = |class: &Class<Option<NonZeroU64>>| api::BandwidthClass {
            bits_per_second: class.value.map(NonZeroU64::get),
            selection: selection(&class.nodes),
        };
        classes.iter().flat_map(Bandwidths::iter).map(class).collect()
    };

    let regions = workload.matrix().zip(workload.region_classes()).map(|(matrix, classes)| {
        let row = |row: &Vec<Duration>| row.iter().copied().map(micros).collect();
        let class = |class: &Class<String>| api::RegionClass {
            region: class.value.clone(),
            selection: selection(&class.nodes),
        };
        api::Regions {
            names: matrix.names.clone(),
            latencies_us: matrix.latencies.iter().map(row).collect(),
            placement: classes.iter().map(class).collect(),
        }
    });

    api::Workload {
        payload_bytes: workload.size,
        hosts: match workload.hosting(topology) {
            Hosting::Separate if backend == Backend::Simulator => "separate",
            _ => "shared",
        },
        uplink: bandwidths(&workload.uplink),
        downlink: bandwidths(&workload.downlink),
        file_host_count: topology.hosts.len(),
        regions,
        churn: workload.churn().map(|churn| api::Churn {
            rate_per_second: churn.rate_per_second,
            downtime_us: micros(churn.downtime),
            period_us: micros(period),
            lead_in_us: micros(churn.lead_in),
        }),
        non_relaying: workload.non_relaying.as_ref().map(selection),
        settle_us: micros(workload.settle),
        batch_us: micros(workload.node_options.batch),
        node_options: node_options::json(&workload.node_options),
        limits: numbers(changed(&workload.limits)).collect(),
        timing: numbers(changed(&workload.timing)).collect(),
    }
}

fn selection(nodes: &Chosen) -> api::NodeSelection {
    match nodes {
        Chosen::Share(share) => api::NodeSelection { share: Some(*share), ranges: None },
        Chosen::Nodes(ranges) => api::NodeSelection { share: None, ranges: Some(ranges.clone()) },
    }
}

/// Converts durations to microseconds, with that unit in their names.
fn numbers(fields: Map<String, Value>) -> impl Iterator<Item = (String, u64)> {
    fields.into_iter().filter_map(|(name, value)| match value.as_u64() {
        Some(number) => Some((name, number)),
        None => Some((format!("{name}_us"), micros(serde_json::from_value(value).ok()?))),
    })
}
