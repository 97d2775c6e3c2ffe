//! The recent events of a live network, in bounded rings that any number of pages read.
//!
//! The writer never waits. A page that falls behind is told what it missed, and gets the current
//! state again. Datagrams have rings of their own, so that heartbeats displace nothing else.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::observation::Purpose;
use gossip_protocol::{Monotonic, NodeId};
use gossip_sim::playground::event::{Change, Event, Layout, micros};
use serde_json::json;

use crate::page::Batch;

/// The most bytes of JSON in each ring.
const RING_BYTES_MAX: usize = 4 << 20;

#[derive(Debug)]
pub(super) struct Feed {
    began: Monotonic,
    /// How long before `began` the time line starts.
    pub(super) lead: Duration,
    layout: Layout,
    /// Increases with each change of the layout, from 1.
    layout_version: u64,
    /// Idle datagrams count towards no exact figure, so missing them is not worth a remark.
    idle: Ring,
    datagrams: Ring,
    /// All other events.
    changes: Ring,
    /// The latest event about each part of the state.
    state: BTreeMap<Part, Event>,
    /// The time up to which all nodes have reported.
    pub(super) until: Duration,
}

/// A part of the network's state, which each event about it replaces.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Node(NodeId),
    Links(NodeId),
    Faults,
    Strategy,
}

/// The latest events as JSON, numbered from 0.
#[derive(Debug, Default)]
struct Ring {
    events: VecDeque<String>,
    first: u64,
    bytes: usize,
}

impl Feed {
    pub(super) fn new(layout: Layout) -> Self {
        Self {
            began: clock::monotonic(),
            lead: Duration::ZERO,
            layout,
            layout_version: 1,
            idle: Ring::default(),
            datagrams: Ring::default(),
            changes: Ring::default(),
            state: BTreeMap::new(),
            until: Duration::ZERO,
        }
    }

    /// The time of an event that happens now.
    pub(super) fn elapsed(&self) -> Duration {
        self.lead + clock::monotonic().since(self.began)
    }

    pub(super) fn push(&mut self, at: Duration, change: Change) {
        self.push_event(Event::new(at, change));
    }

    /// Appends an event, unless it repeats the current state.
    pub(super) fn push_event(&mut self, event: Event) {
        let part = match event.change {
            Change::Datagram { purpose: Purpose::Idle, .. } => return self.idle.push(&event),
            Change::Datagram { .. } => return self.datagrams.push(&event),
            Change::Node { node, .. } => {
                self.layout_version += u64::from(self.layout.add(node.0));
                Part::Node(node)
            }
            Change::Links { node, .. } => Part::Links(node),
            Change::Faults { .. } => Part::Faults,
            Change::Strategy { .. } => Part::Strategy,
            _ => return self.changes.push(&event),
        };

        if self.state.get(&part).is_none_or(|latest| latest.change != event.change) {
            self.changes.push(&event);
            self.state.insert(part, event);
        }
    }

    /// Returns what follows the `cursor` of an earlier batch, or everything if it is empty. A cursor
    /// has the position in each ring and the version of the layout.
    pub(super) fn read(&self, cursor: &str) -> Batch {
        let mut numbers = cursor.split('-').map(|number| number.parse().unwrap_or(0));
        let [mut change, mut datagram, mut idle, layout] =
            [(); 4].map(|()| numbers.next().unwrap_or(0));

        let mut events = String::new();
        let receipts = self.changes.read(&mut change, &mut events);
        let datagrams = self.datagrams.read(&mut datagram, &mut events);
        self.idle.read(&mut idle, &mut events);

        let state = self.state.values().filter(|_| receipts > 0).cloned();
        let missed = Event::new(self.until, Change::Missed { datagrams, receipts });
        for event in state.chain((datagrams + receipts > 0).then_some(missed)) {
            events += &format!("{},", json!(event));
        }

        let next = format!("{change}-{datagram}-{idle}-{}", self.layout_version);
        let json = format!(
            r#"{{"until":{},"cursor":"{next}","layout":{},"events":[{}]}}"#,
            micros(self.until),
            json!((layout != self.layout_version).then_some(&self.layout)),
            events.trim_end_matches(','),
        );
        Batch { json, next: Some(next) }
    }
}

impl Ring {
    fn push(&mut self, event: &Event) {
        let text = serde_json::to_string(event).expect("an event has only string keys");
        self.bytes += text.len();
        self.events.push_back(text);
        while self.bytes > RING_BYTES_MAX
            && let Some(oldest) = self.events.pop_front()
        {
            self.bytes -= oldest.len();
            self.first += 1;
        }
    }

    /// Appends the events from `next` on to `out`, each with a comma, and advances `next`. Returns
    /// how many of them are gone.
    fn read(&self, next: &mut u64, out: &mut String) -> u64 {
        let from = std::mem::replace(next, self.first + self.events.len() as u64);
        let skipped = usize::try_from(from.saturating_sub(self.first)).unwrap_or(usize::MAX);
        out.extend(self.events.iter().skip(skipped).flat_map(|event| [event, ","]));
        self.first.saturating_sub(from)
    }
}

#[cfg(test)]
mod tests {
    use gossip_sim::playground::event::NodeState;
    use gossip_sim::topology::file::Labels;
    use serde_json::Value;

    use super::*;

    /// Reads the next events, and advances the cursor.
    fn events(feed: &Feed, cursor: &mut String) -> Vec<Value> {
        let Batch { json, next } = feed.read(cursor);
        *cursor = next.unwrap();
        serde_json::from_str::<Value>(&json).unwrap()["events"].as_array().unwrap().clone()
    }

    #[test]
    #[ignore = "slow"]
    fn slow_reader_gets_the_state_and_a_count_of_its_losses() {
        let mut feed = Feed::new(Layout::of(true, &[1], &[], &Labels::default()));
        let (mut fast, mut slow) = (String::new(), String::new());
        feed.push(Duration::ZERO, Change::Node { node: NodeId(1), state: NodeState::Paused });
        let mut read = 0;
        for second in 1..=10 {
            let at = Duration::from_secs(second);
            feed.push(at, Change::Command { command: "x".repeat(RING_BYTES_MAX / 4) });
            read += events(&feed, &mut fast).len();
        }
        assert_eq!(read, 11);
        let late = events(&feed, &mut slow);
        let kinds: Vec<_> = late.iter().map(|event| event["event"].as_str().unwrap()).collect();
        assert_eq!(kinds, ["command", "command", "command", "node", "missed"]);
        assert_eq!((&late[3]["state"], &late[4]["receipts"]), (&json!("paused"), &json!(8)));
    }
}
