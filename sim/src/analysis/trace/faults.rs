//! Injected faults, and their history while a message spread.
//!
//! Diagrams of a trace use the history to show cut links and unavailable nodes at the right times.
//! Anything that was not recorded is omitted or shown as unknown.

use gossip_protocol::{FaultRule, NodeId, NodeRanges, Wall};
use schemars::JsonSchema;
use serde::Serialize;

use super::observation::NodeState;

/// The active faults of a network.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    /// The partitions, each a list of groups.
    pub partitions: Vec<Vec<NodeRanges>>,
    /// The rules for loss, delay and other faults on outgoing datagrams.
    pub rules: Vec<FaultRule>,
    /// The history of faults.
    pub past: Past,
}

impl Faults {
    /// Whether traffic between two nodes is blocked in both directions.
    pub fn cut(&self, a: u32, b: u32) -> bool {
        let separates = |groups: &Vec<NodeRanges>| {
            // A partition does not affect nodes that are in none of its groups.
            matches!((group(groups, a), group(groups, b)), (Some(a), Some(b)) if a != b)
        };
        // Rules with total loss in both directions have the effect of a partition.
        let lost = |from, to| {
            let drops_all = |rule: &FaultRule| rule.effect.loss >= 1.0 && applies(rule, from, to);
            self.rules.iter().any(drops_all)
        };
        self.partitions.iter().any(separates) || (lost(a, b) && lost(b, a))
    }

    /// Whether any rule applies to traffic between two nodes, in either direction.
    pub(super) fn affect(&self, a: u32, b: u32) -> bool {
        self.rules.iter().any(|rule| applies(rule, a, b) || applies(rule, b, a))
    }

    /// The index of a node's group in the most recent partition.
    pub fn group(&self, node: u32) -> Option<usize> {
        self.partitions.last().and_then(|groups| group(groups, node))
    }
}

fn group(groups: &[NodeRanges], node: u32) -> Option<usize> {
    let contains_node = |(first, last): &(u32, u32)| (*first..=*last).contains(&node);
    groups.iter().position(|ranges| ranges.iter().any(contains_node))
}

/// Whether a rule applies to traffic from one node to another.
fn applies(rule: &FaultRule, from: u32, to: u32) -> bool {
    rule.concerns_sender(NodeId(from)) && rule.concerns_receiver(NodeId(to))
}

/// The recorded history of faults and node outages.
#[derive(Clone, Debug, Default)]
pub struct Past {
    /// Faults, with the period during which each was active.
    pub faults: Vec<(Period, Faults)>,
    /// The periods during which nodes were paused, down or removed.
    pub away: Vec<(Period, NodeId, NodeState)>,
    /// Entries that ended before this time may have been discarded.
    pub forgotten: Wall,
}

/// An interval of wall-clock time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    /// The start.
    pub from: Wall,
    /// The end, or `None` if it is ongoing.
    pub until: Option<Wall>,
}

/// An interval relative to the time a message was sent.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Span {
    /// The start, in microseconds after sending; negative if it began earlier.
    pub from_us: f64,
    /// The end, in microseconds after sending; `None` if it is ongoing.
    pub until_us: Option<f64>,
}

/// A period during which a node was unavailable.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Away {
    /// The node's state: paused, down or removed.
    pub state: NodeState,
    /// The period.
    #[serde(flatten)]
    pub span: Span,
}

impl Past {
    /// The periods since `sent_at` during which traffic between two nodes was blocked.
    pub(super) fn cuts(&self, a: NodeId, b: NodeId, sent_at: Wall) -> Vec<Span> {
        let cut = self.faults.iter().filter(|(_, faults)| faults.cut(a.0, b.0));
        cut.filter_map(|(period, _)| period.since(sent_at)).collect()
    }

    /// A node's outages since `sent_at`.
    ///
    /// Only commands record the end of an outage. If the node is up although its outage is recorded
    /// as ongoing, something else restored it at an unknown time, so that outage is ignored.
    pub(super) fn away(&self, node: NodeId, state_now: NodeState, sent_at: Wall) -> Vec<Away> {
        let is_valid = |period: &Period| period.until.is_some() || state_now != NodeState::Up;
        let outages =
            self.away.iter().filter(|(period, other, _)| *other == node && is_valid(period));
        outages
            .filter_map(|&(period, _, state)| Some(Away { state, span: period.since(sent_at)? }))
            .collect()
    }
}

impl Period {
    /// Converts to times relative to `sent_at`. `None` if the period ended before then.
    fn since(self, sent_at: Wall) -> Option<Span> {
        let micros = |at: Wall| (i128::from(at.0) - i128::from(sent_at.0)) as f64 / 1e3;
        let span = Span { from_us: micros(self.from), until_us: self.until.map(micros) };
        span.until_us.is_none_or(|until| until > 0.0).then_some(span)
    }
}

impl Span {
    /// Whether the interval contains this time, in microseconds after sending.
    pub fn holds(&self, at_us: f64) -> bool {
        self.from_us <= at_us && self.until_us.is_none_or(|until| at_us < until)
    }

    /// Whether the interval began before the message was sent and is ongoing.
    pub(super) fn covers_whole_trace(&self) -> bool {
        self.from_us <= 0.0 && self.until_us.is_none()
    }
}
