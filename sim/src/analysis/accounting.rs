//! What a run sent and how much repair contributed, counted by the same rules on any backend.
//!
//! Traffic that messages cause is a cost per message. [Idle traffic](TrafficCounters::idle) grows
//! with the length of a run instead, so it is measured separately, as a rate over an
//! [`IdleWindow`](crate::simulator::experiment::IdleWindow).
//!
//! A copy that never left its node is not counted. A payload in chunks counts once its last chunk
//! is sent; unfinished transfers and retransmitted chunks count only as datagrams and bytes. The
//! repair of such a message only announces it, so it is a copy without a payload. No more repairs
//! than payloads are reported, and further ones count as ordinary copies.

use std::time::Duration;

use gossip_protocol::{TrafficCounters, Volume};

use super::misses::Misses;

/// The traffic and repair measurements of a run, which supplement its raw results in
/// [`Account`](super::run_metrics::Account). The default value means that nothing was measured.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Accounting {
    /// The traffic of all nodes since the warm-up.
    pub traffic: TrafficCounters,
    /// Whether `traffic` covers all nodes, and the messages will cause no further traffic. If not,
    /// costs per message are unknown.
    pub is_complete: bool,
    /// The largest number of payloads sent by one node.
    pub payload_load: u64,
    /// The fraction of deliveries with a repair on their path; `None` if there are no deliveries.
    pub repaired_share: Option<f64>,
    /// The rate of idle traffic, if it was measured.
    pub idle: Option<IdleRate>,
    /// The datagrams that full queues dropped, idle ones included; `None` unless simulated.
    pub queue_drops: Option<u64>,
    /// Why messages missed nodes; `None` unless simulated.
    pub misses: Option<Misses>,
    /// Whether all nodes went down before the messages had reached them all. Coverage is then
    /// unknown, because it is defined by the nodes that are left.
    pub is_extinct: bool,
    /// The fraction of deliveries whose last hop is no link of the given topology; `None` unless
    /// simulated with neighbours as partners.
    pub off_topology_share: Option<f64>,
    /// How well failures were detected; `None` unless simulated.
    pub detection: Option<Detection>,
    /// The copies that the flood announced, instead of sending their payloads on a full path.
    pub copies_announced: Option<u64>,
}

/// The speed and accuracy of failure detection. A node's neighbours *detect* its crash by declaring
/// it dead. A time is `None` if no crash was detected, or if the run ended before all were.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Detection {
    /// The mean time from a crash until the first neighbour detected it.
    pub first: Option<Duration>,
    /// The mean time until the last running neighbour did.
    pub last: Option<Duration>,
    /// How often a node suspected a neighbour that was running or paused.
    pub false_suspicions: u64,
    /// How often it declared such a neighbour dead.
    pub false_deaths: u64,
    /// The crashes that no neighbour detected before a restart or the end of the run.
    pub undetected_crashes: u64,
}

impl Accounting {
    /// Divides `total` by `messages`. Returns `None` if there are no messages, or if the traffic
    /// count is incomplete.
    #[must_use]
    pub fn per_message(&self, total: u64, messages: usize) -> Option<f64> {
        (self.is_complete && messages > 0).then(|| total as f64 / messages as f64)
    }
}

/// The idle traffic that an average node sends per second.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct IdleRate {
    /// Datagrams per node and second.
    pub datagrams: f64,
    /// Bytes per node and second.
    pub bytes: f64,
}

impl IdleRate {
    /// The rate of `nodes` nodes that sent `volume` in `time`; `None` without nodes or time.
    #[must_use]
    pub fn of(volume: Volume, nodes: usize, time: Duration) -> Option<Self> {
        let node_seconds = nodes as f64 * time.as_secs_f64();
        (node_seconds > 0.0).then(|| Self {
            datagrams: volume.datagrams as f64 / node_seconds,
            bytes: volume.bytes as f64 / node_seconds,
        })
    }
}
