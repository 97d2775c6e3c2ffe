//! What was the matter with a network while a message spread, by a record that has times.
//!
//! Pictures of a message show links that were cut, and nodes that were paused or gone, at the time at which they
//! were. What no record tells of is not drawn, or shown as unknown.

use gossip_protocol::{NodeId, Wall};
use schemars::JsonSchema;
use serde::Serialize;

use super::{Faults, NodeState};

/// The troubles of a network that are known with their times.
#[derive(Clone, Debug, Default)]
pub struct Past {
    /// Faults, and when they were in force.
    pub faults: Vec<(Period, Faults)>,
    /// Nodes that were paused or gone: down or removed.
    pub away: Vec<(Period, NodeId, NodeState)>,
    /// Troubles that were over by then may be missing.
    pub forgotten: Wall,
}

/// From when until when something was so; without an end, it lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    /// Its beginning.
    pub from: Wall,
    /// Its end.
    pub until: Option<Wall>,
}

/// A period, in microseconds after a message was sent. What began earlier has a negative beginning.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Span {
    /// Its beginning.
    pub from_us: f64,
    /// Its end; `None` where it lasts.
    pub until_us: Option<f64>,
}

/// When a node was paused or gone.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Away {
    /// What it was: paused, down or removed.
    pub state: NodeState,
    /// When.
    #[serde(flatten)]
    pub span: Span,
}

impl Past {
    /// When nothing passed between two nodes since a message was sent.
    pub(super) fn cuts(&self, a: NodeId, b: NodeId, sent_at: Wall) -> Vec<Span> {
        let cut = self.faults.iter().filter(|(_, faults)| faults.cut(a.0, b.0));
        cut.filter_map(|(period, _)| period.since(sent_at)).collect()
    }

    /// When a node was paused or gone since a message was sent. One that answers by now is not, though no
    /// command has brought it back.
    pub(super) fn away(&self, (node, now): (NodeId, NodeState), sent_at: Wall) -> Vec<Away> {
        let ended = |period: &Period| period.until.is_some() || now != NodeState::Up;
        let own = self.away.iter().filter(|(period, other, _)| *other == node && ended(period));
        own.filter_map(|&(period, _, state)| Some(Away { state, span: period.since(sent_at)? }))
            .collect()
    }
}

impl Period {
    /// The same as seen from a message; `None` where it was over before that was sent.
    fn since(self, sent_at: Wall) -> Option<Span> {
        let micros = |at: Wall| (i128::from(at.0) - i128::from(sent_at.0)) as f64 / 1e3;
        let span = Span { from_us: micros(self.from), until_us: self.until.map(micros) };
        span.until_us.is_none_or(|until| until > 0.0).then_some(span)
    }
}

impl Span {
    /// Whether it was so at this time after the sending.
    pub fn holds(&self, at_us: f64) -> bool {
        self.from_us <= at_us && self.until_us.is_none_or(|until| at_us < until)
    }

    /// Whether it was so from before the sending until now.
    pub(super) fn is_all_along(&self) -> bool {
        self.from_us <= 0.0 && self.until_us.is_none()
    }
}
