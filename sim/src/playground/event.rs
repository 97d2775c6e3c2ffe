//! What the page receives, from a simulation or from real processes. `model.js` has the same types.
//!
//! Times are microseconds since the simulation, or the observation of the processes, started.

use std::borrow::Cow;
use std::time::Duration;

use gossip_protocol::observation::{self, Arrival, Purpose};
use gossip_protocol::{FaultRule, NodeId, NodeRanges, Path, PeerState};
use serde::Serialize;

use crate::layout::Arrangement;
use crate::topology::file::Labels;

/// Successive multiples of this angle spread evenly around a circle.
const GOLDEN_ANGLE: f64 = 2.399_963;

/// A change and its time.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Event {
    /// When it happened.
    pub at: u64,
    /// What happened.
    #[serde(flatten)]
    pub change: Change,
}

/// What can happen in a network.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "event", rename_all = "lowercase")]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum Change {
    /// The state of a node changed.
    Node { node: NodeId, state: NodeState },
    /// The current and former neighbours of a node changed.
    Links { node: NodeId, peers: Vec<(NodeId, PeerState)> },
    /// A node sent a datagram. If it was lost, `arrives` is when it would have arrived. `number` is
    /// set only in a simulation.
    Datagram {
        number: Option<u64>,
        from: NodeId,
        to: NodeId,
        arrives: u64,
        lost: bool,
        bytes: u32,
        purpose: Purpose,
        frames: Vec<Frames>,
    },
    /// The user dropped the datagram with this number.
    Dropped { number: u64 },
    /// A node stored a message, which its origin accepted at `sent`.
    Received {
        node: NodeId,
        id: String,
        text: String,
        sent: u64,
        hops: u32,
        path: Path,
        repaired: bool,
    },
    /// These faults are now active.
    Faults { faults: Vec<Fault> },
    /// All nodes now use this strategy.
    Strategy { strategy: String },
    /// The user performed an action. `command` is the equivalent `gossip` command line.
    Command { command: String },
    /// Some datagrams or receipts of messages were not reported.
    Missed { datagrams: u64, receipts: u64 },
}

/// The state of a node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    /// It runs.
    Up,
    /// It is suspended.
    Paused,
    /// It has crashed or left, and its messages are gone.
    Down,
    /// It exists, but does not report.
    Silent,
}

/// The frames of one kind in a datagram, and the ids of the messages that they are about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Frames {
    kind: Cow<'static, str>,
    ids: Vec<String>,
}

/// An active fault.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "fault", rename_all = "kebab-case")]
pub enum Fault {
    /// No datagram passes between these groups.
    Partition {
        /// The nodes of each group.
        groups: Vec<NodeRanges>,
    },
    /// Links lose, delay or change datagrams.
    Effect(FaultRule),
    /// The delay that the page added to a real network.
    SlowMotion {
        /// The delay of each link.
        milliseconds: u32,
    },
}

/// Where the page draws the nodes.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Layout {
    nodes: Vec<PlacedNode>,
    /// The links that curve: the numbers of their ends, and the offset of their midpoint.
    bends: Vec<(u32, u32, f64)>,
}

/// A node's number `n`, centre `x` and `y`, diameter `d` and name.
#[derive(Clone, Debug, PartialEq, Serialize)]
struct PlacedNode {
    n: u32,
    x: f64,
    y: f64,
    d: f64,
    label: Option<String>,
}

impl Event {
    /// The event for a datagram that left at `at`. Only a simulated datagram has a `number`, by
    /// which the user can drop it. A lost datagram is shown as if its delay were `latency`.
    #[must_use]
    pub fn datagram(
        at: Duration,
        (number, from): (Option<u64>, NodeId),
        datagram: observation::Datagram,
        latency: Duration,
    ) -> Self {
        let observation::Datagram { to, bytes, purpose, frames, delay } = datagram;
        let frames = frames.into_iter().map(|group| Frames {
            kind: group.kind,
            ids: group.messages.iter().map(ToString::to_string).collect(),
        });
        let arrives = micros(at + delay.unwrap_or(latency));
        let lost = delay.is_none();
        let frames = frames.collect();
        Self::new(at, Change::Datagram { number, from, to, arrives, lost, bytes, purpose, frames })
    }

    /// The event for a message that was `sent` at one time and stored by `node` at another.
    #[must_use]
    pub fn received(at: Duration, sent: Duration, node: NodeId, arrival: Arrival) -> Self {
        let Arrival { id, excerpt, bytes, hops, path, repaired, .. } = arrival;
        let mut text = String::from_utf8_lossy(&excerpt).into_owned();
        if bytes > excerpt.len() as u64 {
            // The excerpt may end in the middle of a character.
            text = text.trim_end_matches(char::REPLACEMENT_CHARACTER).to_owned() + "…";
        }
        let id = id.to_string();
        let sent = micros(sent);
        Self::new(at, Change::Received { node, id, text, sent, hops, path, repaired })
    }

    /// The event for a change at this time.
    #[must_use]
    pub fn new(at: Duration, change: Change) -> Self {
        Self { at: micros(at), change }
    }
}

impl Layout {
    /// Lays out `nodes` as pictures do; see [`Arrangement::of`].
    #[must_use]
    pub fn of(ring: bool, nodes: &[u32], links: &[(u32, u32)], labels: &Labels) -> Self {
        let arrangement = Arrangement::of(ring, nodes, links);
        let round = |value: f64| (value * 1e3).round() / 1e3;
        let place = |(index, &n): (usize, &u32)| {
            let (x, y) = arrangement.positions[index];
            let d = arrangement.diameters[index];
            let label = labels.of(n).map(String::from);
            PlacedNode { n, x: round(x), y: round(y), d: round(d), label }
        };
        let bends = arrangement.bent(nodes, links).into_iter();
        Self {
            nodes: nodes.iter().enumerate().map(place).collect(),
            bends: bends.map(|(a, b, bend)| (nodes[a], nodes[b], round(bend))).collect(),
        }
    }

    /// Fills a disc evenly, with node 1 in the middle. For copies that do not follow the links.
    pub(super) fn disc(nodes: u32) -> Self {
        let place = |n: u32| {
            let (sin, cos) = (GOLDEN_ANGLE * f64::from(n)).sin_cos();
            let radius = if n == 1 { 0.0 } else { f64::from(n).sqrt() };
            PlacedNode { n, x: radius * cos, y: radius * sin, d: 1.0, label: None }
        };
        Self { nodes: (1..=nodes).map(place).collect(), bends: Vec::new() }
    }

    /// Places a node that has no position yet outside the others, which stay where they are.
    /// Returns whether it was new.
    pub fn add(&mut self, n: u32) -> bool {
        if self.nodes.iter().any(|node| node.n == n) {
            return false;
        }
        let (sin, cos) = (GOLDEN_ANGLE * self.nodes.len() as f64).sin_cos();
        // How far the existing nodes extend in that direction. The new node goes two diameters
        // further out.
        let reach = self.nodes.iter().map(|node| node.x * cos + node.y * sin).fold(0.0, f64::max);
        let radius = reach + 2.0;
        self.nodes.push(PlacedNode { n, x: radius * cos, y: radius * sin, d: 1.0, label: None });
        true
    }
}

/// Converts a time to microseconds. Rounds up, so that an event never appears before its time.
#[must_use]
pub fn micros(time: Duration) -> u64 {
    time.as_nanos().div_ceil(1_000) as u64
}
