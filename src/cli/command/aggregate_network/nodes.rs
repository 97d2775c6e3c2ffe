//! The nodes of an aggregation, on processes or in the simulator.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_protocol::{AggregationId, AggregationInfo, AggregationTask, NodeId};

use crate::api;
use crate::cli::Error;

/// Nodes that hold values and can aggregate them.
pub(super) trait Nodes {
    /// The nodes that are up, with their values. The first one starts the aggregation.
    fn values(&self) -> &[(NodeId, f64)];
    /// Starts an aggregation.
    fn start(&mut self, task: AggregationTask) -> Result<AggregationId, Error>;
    /// Lets `time` pass, or less if interrupted.
    fn advance(&mut self, time: Duration) -> Result<(), Error>;
    /// The progress of each node that responds. With `end`, the nodes also stop aggregating.
    fn poll(&mut self, id: AggregationId, end: bool) -> BTreeMap<NodeId, Option<AggregationInfo>>;
    /// Describes the network.
    fn setup(&self) -> Setup;
}

/// The network in which an aggregation runs.
#[derive(Clone, Debug)]
pub(super) struct Setup {
    pub(super) text: String,
    pub(super) json: api::World,
    /// Partners are chosen among all nodes and there are no faults, so the models apply.
    pub(super) is_uniform: bool,
    /// The shortest round in which every contact is answered, as the models also assume.
    pub(super) round_needed: Duration,
    /// All participants are known: there are none on other hosts, for example.
    pub(super) is_complete: bool,
}

/// A signal ended the aggregation. `when` completes "a signal arrived".
pub(super) fn interrupted(when: &str) -> Error {
    Error::failed(
        "the aggregation was interrupted",
        format!("a signal arrived {when}"),
        "run it again",
    )
}
