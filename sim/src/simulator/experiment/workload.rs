//! Further settings of an [`Experiment`]: message size, node settings, hosts, regions and churn.
//!
//! Each message is sent at its scheduled time, whereas a process first waits for its send window.
//!
//! A non-relaying node acknowledges the messages of others, but its strategy does not see their
//! first copies. It declines requests for them, and its anti-entropy lists them as evicted. It
//! counts towards coverage.

use std::time::Duration;

use gossip_protocol::{Limits, NodeOptions, Timing};

use super::Experiment;
use super::script::Step;
use crate::simulator::{Hosts, Regions};

/// Message size, node settings, bandwidths, regions and churn; see [`Experiment::run_with`].
///
/// The default workload leaves the experiment unchanged.
///
/// ```
/// use std::time::Duration;
///
/// use gossip_sim::simulator::experiment::{Experiment, Workload};
/// use gossip_sim::simulator::{Hosts, Shaper};
/// use gossip_sim::topology::{self, Kind};
///
/// let mut hosts = Hosts::default();
/// hosts.host.uplink = Some(Shaper::access_link(8_000_000));
/// let mut workload = Workload::default();
/// workload.payload_bytes = Some(100_000);
/// workload.hosts = Some(hosts);
///
/// let (graph, _) = topology::build(Kind::Line, 2, 1)?;
/// let outcome = Experiment::default().run_with(&graph, &workload)?;
/// assert!(outcome.everywhere_after > Some(Duration::from_millis(100)));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Workload {
    /// The size of every payload, from 1 to [`Limits::message_bytes_max`]. Nodes refuse other
    /// sizes, so such messages count as unsent. `None` sends short texts.
    pub payload_bytes: Option<usize>,
    /// The limits of every node. `neighbours_max` is raised to twice the largest degree.
    pub limits: Limits,
    /// The timeouts and intervals of every node.
    pub timing: Timing,
    /// The options of every node.
    pub node_options: NodeOptions,
    /// Puts each node on a host of its own. `None` keeps them on loopback.
    pub hosts: Option<Hosts>,
    /// Latencies that replace [`Experiment::latency`]. A link's own latency takes precedence.
    pub regions: Option<Regions>,
    /// The nodes that pass on no messages but their own.
    pub non_relaying: Vec<u32>,
    /// Random crashes and restarts.
    pub churn: Option<Churn>,
    /// How long the network runs idle before any message or fault. It counts as warm-up.
    pub settle: Duration,
    /// Unless empty, the messages and faults of the run, in place of the experiment's. Not a stable
    /// API.
    #[doc(hidden)]
    pub script: Vec<Step>,
}

/// Nodes crash at random, and restart with an empty store after a fixed time.
///
/// Each running node except a fixed origin crashes independently, as a Poisson process, during
/// [`Churn::lead_in`] and [`Churn::period`]. The times and nodes derive from the noise seed. They are reported as
/// [`Incident::Kill`](super::Incident::Kill) and [`Incident::Start`](super::Incident::Start).
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Churn {
    /// The crashes per running node and second: the inverse of the mean uptime.
    pub rate_per_second: f64,
    /// The time from a crash to the restart.
    pub downtime: Duration,
    /// How long churn runs before the first measured message, as part of the warm-up. It begins
    /// with as many nodes down as in the long run. With zero, all nodes are up at that message.
    pub lead_in: Duration,
}

impl Churn {
    /// The default lead-in: enough to detect the first crashes and replace their links, three
    /// times over.
    pub(crate) const LEAD_IN: Duration = Duration::from_secs(10);

    /// Returns churn with this rate and downtime, in its steady state.
    #[must_use]
    pub const fn new(rate_per_second: f64, downtime: Duration) -> Self {
        Self { rate_per_second, downtime, lead_in: Self::LEAD_IN }
    }

    /// The fraction of the nodes that are down in the steady state.
    #[must_use]
    pub(crate) fn down_fraction(&self) -> f64 {
        let down_per_up = self.rate_per_second * self.downtime.as_secs_f64();
        down_per_up / (1.0 + down_per_up)
    }

    /// How long nodes keep crashing after the warm-up: one interval for each message.
    #[doc(hidden)]
    #[must_use]
    pub fn period(experiment: &Experiment) -> Duration {
        experiment.interval * experiment.messages
    }
}

impl Workload {
    /// The payload of a planned message: its text, cut or padded to [`Workload::payload_bytes`].
    #[doc(hidden)]
    #[must_use]
    pub fn payload(&self, text: &str) -> Vec<u8> {
        sized(text, self.payload_bytes)
    }

    /// Whether the warm-up sends its messages. It does if the strategy learns routes, or if
    /// messages are large enough to open congestion windows.
    #[doc(hidden)]
    #[must_use]
    pub fn sends_warm_up(&self, experiment: &Experiment) -> bool {
        let short_bytes_max =
            self.limits.short_text_bytes_max.min(Limits::default().short_text_bytes_max);
        experiment.spreading.strategy.learns()
            || self.payload_bytes.is_some_and(|bytes| bytes > short_bytes_max)
    }
}

/// Returns `text`, cut or padded with dots to a length of `bytes`. `None` keeps its length.
pub(in crate::simulator) fn sized(text: &str, bytes: Option<usize>) -> Vec<u8> {
    let mut payload = text.as_bytes().to_vec();
    payload.resize(bytes.unwrap_or(text.len()), b'.');
    payload
}
