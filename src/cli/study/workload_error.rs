//! Formats the errors of a workload.

use std::path::Path;

use gossip_protocol::Limits;

use crate::cli::render::time::exact;
use crate::cli::render::{count, listing};
use crate::cli::{Error, limit_options};
use crate::experiment::error::{Unsupported, WorkloadError};
use crate::experiment::workload::latency_matrix::MatrixError;

impl Error {
    /// The file at `path` is not a usable latency table.
    pub(super) fn invalid_latency_table(path: &Path, error: &MatrixError) -> Self {
        let next = match error {
            MatrixError::LatencyColumn { example: Some(column), .. } => &format!(
                "choose a column by name or number, such as --latency-column {column} (in an \
                 experiment: latency-column = \"{column}\")"
            ),
            MatrixError::LatencyColumn { .. } => {
                "add a column of latencies or, if the table has one, choose it with --latency-column"
            }
            MatrixError::ColumnOfMatrix { .. } => "remove --latency-column",
            MatrixError::RegionColumns { .. } => {
                "give every pair a row with both regions, as in `from,to,latency` and `eu,us,45ms`"
            }
            MatrixError::UnknownRegion { .. } => "spell it as the header does, or remove that row",
            MatrixError::LongName { .. } => "shorten that name",
            MatrixError::TooLarge => "keep one line for each pair, and remove unused columns",
            MatrixError::Unit { .. } => {
                "add --latency-unit s, ms or us, and --round-trip if they are \
                 round-trip times (in an experiment: latency-unit = \"s\", round-trip = true)"
            }
            MatrixError::DecimalMarks { .. } => "use one decimal mark, and no thousands separator",
            MatrixError::Direction { .. } => {
                "add --round-trip for round-trip times, as from ping, or --round-trip=no for one-way \
                 times (in an experiment: round-trip = true or false)"
            }
            MatrixError::Zero { .. } => {
                "write 0ms for no delay, or leave the cell empty to use the opposite direction"
            }
            MatrixError::Decode(error) => &Self::decoding_advice(error),
            MatrixError::TooManyRegions { .. } => "remove or merge regions",
            MatrixError::MissingLatency { .. } => {
                "give each pair a latency in at least one direction"
            }
            MatrixError::RepeatedPair { .. } => {
                "keep one line for each direction, such as the median"
            }
            MatrixError::Latency { .. } => {
                "correct that cell; if the numbers are microseconds, add --latency-unit us"
            }
            _ => {
                "write a table with the lines `one-way,eu,us`, `eu,10ms,45ms` and `us,45ms,20ms`, or \
                 `from,to,rtt` and `eu,us,90ms`"
            }
        };
        Self::usage(format!("cannot read regions from {}", path.display()), error.to_string(), next)
    }
}

impl From<WorkloadError> for Error {
    fn from(error: WorkloadError) -> Self {
        match error {
            WorkloadError::Limits(error) => error.into(),
            WorkloadError::Timing(error) => limit_options::contradiction(&error),
            WorkloadError::MinMembersWithoutTable => Self::min_members_without_table(),
            WorkloadError::Size { bytes, bytes_max } => Self::usage(
                format!("cannot send messages of {}", count(bytes as u64, "byte")),
                format!("the nodes accept at most {bytes_max}"),
                format!(
                    "lower --size, or add `--limit text-bytes-max={bytes} --limit \
                     retained-bytes-max={}`",
                    (bytes * Limits::SHARES).max(Limits::default().retained_bytes_max)
                ),
            ),
            WorkloadError::Script(error) => Self::usage(
                "invalid [[actions]]",
                error.to_string(),
                "correct that action, or the key that it depends on",
            ),
            WorkloadError::UnknownNode { key, node, nodes } => Self::usage(
                format!("--{key} names node {node}, which does not exist"),
                format!("the network has {}, numbered from 1", count(nodes, "node")),
                "choose other nodes, or raise --num-nodes",
            ),
            WorkloadError::UnknownRegion { name, known } => Self::usage(
                format!("--placement names the unknown region '{name}'"),
                format!("the regions are {}", listing(&known)),
                "spell it as the header of the latency matrix does",
            ),
            WorkloadError::UnplacedNodes => Self::usage(
                "--placement leaves nodes without a region",
                "its percentages add up to less than 100%, and no region takes the rest",
                "name a region without nodes or a percentage, as in eu:20%,us",
            ),
            WorkloadError::RegionsWithDelay => Self::usage(
                "cannot use --regions with --delay",
                "both set the latency of every link",
                "remove one of them; --jitter adds to either",
            ),
            WorkloadError::ChurnAfterLimit { end, limit } => Self::usage(
                "--churn outlasts the run",
                format!(
                    "nodes restart until {}, and the time limit is {}",
                    exact(end),
                    exact(limit)
                ),
                "raise --time-limit, or lower --downtime",
            ),
        }
    }
}

impl From<Unsupported> for Error {
    fn from(error: Unsupported) -> Self {
        let (what, why, next) = match error {
            Unsupported::Hosts => {
                ("hosts separate", "they share this machine".into(), "remove hosts".into())
            }
            Unsupported::Bandwidth(name) => (
                name,
                "they share one host, whose loopback interface has no bandwidth per node".into(),
                "set uplink and downlink to unlimited".into(),
            ),
            Unsupported::RegionCount { regions, max } => (
                "regions",
                format!("there are {regions} regions, and their fault rules suffice for {max}"),
                "merge regions".into(),
            ),
            Unsupported::RegionsWithAdd => (
                "regions with add",
                "their fault rules can only name nodes that exist".into(),
                "remove one of the two".into(),
            ),
            Unsupported::RegionsWithLinkLatencies => (
                "regions",
                "the topology file has latencies too, and the two would add up".into(),
                "remove one of the two".into(),
            ),
            Unsupported::Eviction { limit, needed } => (
                limit,
                "they would evict messages before the deliveries are read from their stores".into(),
                format!("send fewer messages, or add `--limit {limit}={needed}`"),
            ),
        };
        let (why, next): (String, String) = (why, next);
        Self::usage(
            format!("processes cannot apply {what}"),
            why,
            format!("{next}, or run in the simulator only (world simulated)"),
        )
    }
}
