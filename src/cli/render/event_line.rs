//! The output lines of `watch-network` and `run-node`, as columns or JSON.

use clap::ValueEnum;
use gossip_protocol::{Event, Gap, MessageId, NodeId, Wall};
use serde::Serialize;

use super::payload::Payload;
use super::time::{self, TimeZone};
use super::{Style, columns, count, escape, events, item, word};
use crate::api::{self, Document, Happened};

/// On terminals narrower than this, the description goes on its own line.
const ONE_LINE_WIDTH_MIN: usize = 72;

/// The category of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Message,
    Peer,
    Link,
    Process,
    Fault,
    Warning,
}

/// An event to print.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) at: Wall,
    /// `None` if the event concerns the whole network.
    pub(crate) node: Option<NodeId>,
    pub(crate) what: Happened,
    pub(crate) words: String,
    /// The message, if `what` has only the start of its text.
    pub(crate) cut: Option<MessageId>,
}

impl Line {
    pub(crate) fn of(at: Wall, node: NodeId, event: &Event) -> Self {
        Self::of_excerpt(at, node, event, event.payload().len() as u64)
    }

    /// For an event that may have only the start of a payload of `payload_bytes`.
    pub(crate) fn of_excerpt(at: Wall, node: NodeId, event: &Event, payload_bytes: u64) -> Self {
        let payload = Payload { start: event.payload(), bytes: Some(payload_bytes) };
        let cut = match *event {
            Event::Accepted { id, .. } | Event::Delivered { id, .. } if payload.is_cut_text() => {
                Some(id)
            }
            _ => None,
        };
        let what = events::happened(event, payload);
        let words = events::words(event, payload);
        Self { at, node: Some(node), what, words, cut }
    }

    pub(crate) fn new(at: Wall, node: NodeId, what: Happened, words: &str) -> Self {
        Self { at, node: Some(node), what, words: words.into(), cut: None }
    }

    pub(crate) fn gap(at: Wall, node: NodeId, gap: &Gap) -> Self {
        Self::new(at, node, Happened::Gap { gap: item::gap_json(gap) }, &format!("missed {gap}"))
    }

    /// Reports events that were dropped because they arrived too fast, or missed between two
    /// subscriptions.
    pub(crate) fn lost(at: Wall, node: NodeId, lost: Option<u64>) -> Self {
        let words = match lost {
            Some(lost) => format!("produced events too fast: {} not shown", count(lost, "event")),
            None => "was reconnected: events may be missing".into(),
        };
        Self::new(at, node, Happened::Lost { count: lost }, &words)
    }

    pub(crate) fn kind(&self) -> Kind {
        use Happened as H;
        match self.what {
            H::Accepted { .. } | H::Delivered { .. } => Kind::Message,
            H::PeerSuspected { .. }
            | H::PeerDead { .. }
            | H::PeerLeft { .. }
            | H::PeerAlive { .. } => Kind::Peer,
            H::LinkMade { .. } | H::LinkDropped { .. } | H::LinkBroken { .. } => Kind::Link,
            H::Started | H::Killed | H::Removed | H::Paused | H::Resumed | H::Joined | H::Gone => {
                Kind::Process
            }
            H::FaultInjected { .. } | H::FaultHealed { .. } => Kind::Fault,
            H::MessageStuck { .. }
            | H::Gap { .. }
            | H::LimitHit { .. }
            | H::IncarnationRaised { .. }
            | H::NumberTaken { .. }
            | H::OtherKey { .. }
            | H::Lost { .. } => Kind::Warning,
        }
    }
}

/// The output format of event lines.
#[derive(Debug)]
pub(crate) struct Form {
    pub(crate) json: bool,
    pub(crate) zone: TimeZone,
    pub(crate) style: Style,
    /// The number of digits in the highest node number.
    pub(crate) digits: usize,
}

impl Form {
    /// `14:03:22.041273  message  node  9  got 8.1 from 8, 1 hop, 412 µs: banana`
    pub(crate) fn text(&self, line: Line) -> String {
        let kind = line.kind();
        let Line { at, node, what, words, .. } = line;
        if self.json {
            return escape::json(&api::Event { at: time::rfc3339(at), node, what }.written());
        }

        let Self { style, digits, .. } = *self;
        let colour = match kind {
            Kind::Message => "32",
            Kind::Peer => "36",
            Kind::Link => "34",
            Kind::Process => "35",
            Kind::Fault => "31",
            Kind::Warning => "33",
        };
        let kind = style.wrap(colour, &format!("{:<7}", word(&kind)));
        let node = node.map_or(format!("     {:digits$}", ""), |node| {
            let gap = digits.saturating_sub(node.to_string().len());
            format!("node {:gap$}{}", "", style.node(node))
        });
        let head = format!("{}  {kind}  {node}", style.dim(&time::precise(at, &self.zone)));

        match columns::max_width() {
            room @ ..ONE_LINE_WIDTH_MIN => {
                format!("{head}\n{}\n", columns::wrap(&format!("  {words}"), room, 2))
            }
            room => {
                columns::wrap(&format!("{head}  {words}"), room, columns::display_width(&head) + 2)
                    + "\n"
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_line_up_and_times_have_microseconds() {
        let form = Form { json: false, zone: TimeZone::UTC, style: Style::default(), digits: 2 };
        let line = Line::of(Wall(41_200_000), NodeId(2), &Event::PeerDead { node: NodeId(3) });
        assert_eq!(form.text(line), "00:00:00.041200  peer     node  2  declared node 3 dead\n");
    }
}
