//! Describes node events as text and JSON.

use std::time::Duration;

use gossip_node::runtime::LimitAdvice;
use gossip_protocol::{Event, NodeId, Wall};

use super::payload::Payload;
use super::time::{self, Detail, TimeZone};
use super::{count, escape};
use crate::api::Happened;

/// Formats a log line: `14:03:22  node 9  got 8.1 from 8, 1 hop, 412 µs: banana`.
pub(crate) fn text(zone: &TimeZone, at: Wall, node: NodeId, event: &Event) -> String {
    let words = words(event, Payload::whole(event.payload()));
    format!("{}  node {node}  {words}\n", time::local(at, zone, Detail::Time))
}

/// Describes an event as a phrase that follows the node's number.
pub(crate) fn words(event: &Event, payload: Payload<'_>) -> String {
    match event {
        Event::Accepted { id, .. } => format!("sends {id}: {}", shown(payload)),
        Event::Delivered { id, from, hops, latency_us, .. } => {
            let latency = time::span(Duration::from_micros(*latency_us));
            let hops = count(*hops, "hop");
            format!("got {id} from {from}, {hops}, {latency}: {}", shown(payload))
        }
        Event::PeerSuspected { node } => format!("suspects node {node}, which is silent"),
        Event::PeerDead { node } => format!("declared node {node} dead"),
        Event::PeerLeft { node } => format!("saw node {node} leave"),
        Event::PeerAlive { node } => format!("hears from node {node}"),
        Event::LinkMade { node } => format!("linked to node {node}"),
        Event::LinkDropped { node } => format!("dropped its link to node {node}"),
        Event::LinkBroken { node } => {
            format!("dropped its link to node {node}, which is alive but unreachable")
        }
        // No node reports this.
        Event::MessageStuck { .. } => String::new(),
        Event::LimitHit { limit } => match LimitAdvice::of(limit) {
            Some(LimitAdvice { meaning, action }) => {
                format!("reached a limit: {limit} ({meaning}. Action: {action})")
            }
            None => format!("reached a limit: {}", escape::text(limit)),
        },
        Event::IncarnationRaised { before, known, now } => format!(
            "raised its incarnation from {before} to {now}: peers know incarnation {known}, so the clock was wrong at one of its starts"
        ),
        Event::NumberTaken { addr } => format!("found another node with its number, at {addr}"),
        Event::OtherKey { addr } => format!("ignores a node at {addr}, which has a different key"),
    }
}

/// A payload as text, safe for a terminal.
fn shown(payload: Payload<'_>) -> String {
    escape::excerpt(&payload.label())
}

/// Converts an event to its JSON form.
pub(crate) fn happened(event: &Event, payload: Payload<'_>) -> Happened {
    let text = payload.json();
    match *event {
        Event::Accepted { id, .. } => Happened::Accepted { id: id.to_string(), text },
        Event::Delivered { id, from, hops, latency_us, .. } => {
            Happened::Delivered { id: id.to_string(), text, from, hops, latency_us }
        }
        Event::PeerSuspected { node } => Happened::PeerSuspected { peer: node },
        Event::PeerDead { node } => Happened::PeerDead { peer: node },
        Event::PeerLeft { node } => Happened::PeerLeft { peer: node },
        Event::PeerAlive { node } => Happened::PeerAlive { peer: node },
        Event::LinkMade { node } => Happened::LinkMade { peer: node },
        Event::LinkDropped { node } => Happened::LinkDropped { peer: node },
        Event::LinkBroken { node } => Happened::LinkBroken { peer: node },
        Event::MessageStuck { id, node } => {
            Happened::MessageStuck { id: id.to_string(), peer: node }
        }
        Event::LimitHit { ref limit } => Happened::LimitHit { limit: limit.clone() },
        Event::IncarnationRaised { before, known, now } => {
            Happened::IncarnationRaised { before, known, now }
        }
        Event::NumberTaken { addr } => Happened::NumberTaken { addr },
        Event::OtherKey { addr } => Happened::OtherKey { addr },
    }
}

#[cfg(test)]
mod tests {
    use gossip_protocol::MessageId;
    use serde_json::json;

    use super::*;

    const AT: Wall = Wall(1_785_499_402_000_000_000);

    #[test]
    fn a_delivery_takes_one_line_whatever_the_text() {
        let event = Event::Delivered {
            id: MessageId::new(8, 1, 1),
            payload: b"ba\nna\x1bna".into(),
            from: NodeId(8),
            hops: 1,
            latency_us: 412,
        };
        assert_eq!(
            text(&TimeZone::UTC, AT, NodeId(9), &event),
            "12:03:22  node 9  got 8.1 from 8, 1 hop, 412 µs: ba\\nna\\u{1b}na\n"
        );
        let document = json!(happened(&event, Payload::whole(event.payload())));
        assert_eq!(document["event"], "delivered");
        assert_eq!(document["text"], "ba\nna\x1bna");
    }

    #[test]
    fn the_peer_is_distinct_from_the_reporting_node() {
        let event = Event::PeerDead { node: NodeId(3) };
        assert_eq!(
            text(&TimeZone::UTC, AT, NodeId(2), &event),
            "12:03:22  node 2  declared node 3 dead\n"
        );
        let document = json!(happened(&event, Payload::whole(event.payload())));
        assert_eq!(document["peer"], 3);
    }
}
