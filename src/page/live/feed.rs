//! The recent events of a live network, in bounded rings that any number of pages read.
//!
//! The writer never waits. A page that falls behind is told what it missed, and gets the current
//! state again. Datagrams have rings of their own, so that heartbeats displace nothing else.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::observation::Purpose;
use gossip_protocol::{Monotonic, NodeId};
use gossip_sim::playground::event::{Change, Event, Layout, micros};
use serde_json::json;

use super::lock;

/// The most bytes of JSON in each ring.
const RING_BYTES_MAX: usize = 4 << 20;
/// The longest time between two batches, after which a page that hung up is noticed.
const KEEP_ALIVE: Duration = Duration::from_secs(2);
/// How long the readers get to send their last batch.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Feed {
    began: Monotonic,
    shared: Mutex<Shared>,
    published: Condvar,
}

#[derive(Debug)]
struct Shared {
    layout: Layout,
    /// Increases with each change of the layout.
    layout_version: u32,
    /// Idle datagrams count towards no figure, so missing them is not worth a remark.
    idle: Ring,
    datagrams: Ring,
    /// All other events.
    changes: Ring,
    /// The latest event about each part of the state.
    state: BTreeMap<Part, Event>,
    /// The time up to which all nodes have reported.
    until: Duration,
    is_closed: bool,
    reader_count: usize,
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

/// One page's position in the feed.
pub(super) struct Reader<'a> {
    feed: &'a Feed,
    next_change: u64,
    next_datagram: u64,
    next_idle: u64,
    layout_version: Option<u32>,
    until: Option<Duration>,
}

impl Feed {
    pub(super) fn new(layout: Layout) -> Self {
        let shared = Shared {
            layout,
            layout_version: 0,
            idle: Ring::default(),
            datagrams: Ring::default(),
            changes: Ring::default(),
            state: BTreeMap::new(),
            until: Duration::ZERO,
            is_closed: false,
            reader_count: 0,
        };
        Self { began: clock::monotonic(), shared: Mutex::new(shared), published: Condvar::new() }
    }

    /// The time of an event that happens now.
    pub(super) fn elapsed(&self) -> Duration {
        clock::monotonic().since(self.began)
    }

    pub(super) fn push(&self, at: Duration, change: Change) {
        self.push_event(Event::new(at, change));
    }

    /// Appends an event, unless it repeats the current state.
    pub(super) fn push_event(&self, event: Event) {
        let mut shared = lock(&self.shared);
        let part = match event.change {
            Change::Datagram { purpose: Purpose::Idle, .. } => return shared.idle.push(&event),
            Change::Datagram { .. } => return shared.datagrams.push(&event),
            Change::Node { node, .. } => {
                shared.layout_version += u32::from(shared.layout.add(node.0));
                Part::Node(node)
            }
            Change::Links { node, .. } => Part::Links(node),
            Change::Faults { .. } => Part::Faults,
            Change::Strategy { .. } => Part::Strategy,
            _ => return shared.changes.push(&event),
        };
        if shared.state.get(&part).is_none_or(|latest| latest.change != event.change) {
            shared.changes.push(&event);
            shared.state.insert(part, event);
        }
    }

    /// Wakes the readers, because all events up to this time have been pushed.
    pub(super) fn publish(&self, until: Duration) {
        lock(&self.shared).until = until;
        self.published.notify_all();
    }

    /// Ends the feed, and gives the readers a moment to pass that on.
    pub(super) fn close(&self) {
        let mut shared = lock(&self.shared);
        shared.is_closed = true;
        self.published.notify_all();
        drop(self.published.wait_timeout_while(shared, CLOSE_TIMEOUT, |it| it.reader_count > 0));
    }

    /// Starts reading after the `cursor` of a batch, or at the oldest event if it is empty.
    pub(super) fn reader(&self, cursor: &str) -> Reader<'_> {
        let mut numbers = cursor.split('-').map(|number| number.parse().unwrap_or(0));
        let [next_change, next_datagram, next_idle] = [(); 3].map(|()| numbers.next().unwrap_or(0));
        lock(&self.shared).reader_count += 1;
        Reader {
            feed: self,
            next_change,
            next_datagram,
            next_idle,
            layout_version: None,
            until: None,
        }
    }
}

impl Drop for Reader<'_> {
    fn drop(&mut self) {
        lock(&self.feed.shared).reader_count -= 1;
        self.feed.published.notify_all();
    }
}

impl Reader<'_> {
    /// Waits for new events, and returns them as a JSON object. Returns `None` once the feed is
    /// closed and all are read.
    pub(super) fn next_batch(&mut self) -> Option<String> {
        let is_waiting = |it: &mut Shared| !it.is_closed && self.until == Some(it.until);
        let waited =
            self.feed.published.wait_timeout_while(lock(&self.feed.shared), KEEP_ALIVE, is_waiting);
        let (shared, _) = waited.unwrap_or_else(PoisonError::into_inner);
        if shared.is_closed && self.until == Some(shared.until) {
            return None;
        }
        let mut events = String::new();
        let receipts = shared.changes.read(&mut self.next_change, &mut events);
        let datagrams = shared.datagrams.read(&mut self.next_datagram, &mut events);
        shared.idle.read(&mut self.next_idle, &mut events);
        let state = shared.state.values().filter(|_| receipts > 0).cloned();
        let missed = Event::new(shared.until, Change::Missed { datagrams, receipts });
        for event in state.chain((datagrams + receipts > 0).then_some(missed)) {
            events += &format!("{},", json!(event));
        }
        let is_new =
            self.layout_version.replace(shared.layout_version) != Some(shared.layout_version);
        self.until = Some(shared.until);
        Some(format!(
            r#"{{"until":{},"cursor":"{}-{}-{}","layout":{},"events":[{}]}}"#,
            micros(shared.until),
            self.next_change,
            self.next_datagram,
            self.next_idle,
            json!(is_new.then_some(&shared.layout)),
            events.trim_end_matches(','),
        ))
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
            (self.bytes, self.first) = (self.bytes - oldest.len(), self.first + 1);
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

    fn events(reader: &mut Reader<'_>) -> Vec<Value> {
        let batch: Value = serde_json::from_str(&reader.next_batch().unwrap()).unwrap();
        batch["events"].as_array().unwrap().clone()
    }

    #[test]
    fn slow_reader_gets_the_state_and_a_count_of_its_losses() {
        let feed = Feed::new(Layout::of(true, &[1], &[], &Labels::default()));
        let (mut fast, mut slow) = (feed.reader(""), feed.reader(""));
        feed.push(Duration::ZERO, Change::Node { node: NodeId(1), state: NodeState::Paused });
        let mut read = 0;
        for second in 1..=10 {
            let at = Duration::from_secs(second);
            feed.push(at, Change::Command { command: "x".repeat(RING_BYTES_MAX / 4) });
            feed.publish(at);
            read += events(&mut fast).len();
        }
        assert_eq!(read, 11);
        let late = events(&mut slow);
        let kinds: Vec<_> = late.iter().map(|event| event["event"].as_str().unwrap()).collect();
        assert_eq!(kinds, ["command", "command", "command", "node", "missed"]);
        assert_eq!((&late[3]["state"], &late[4]["receipts"]), (&json!("paused"), &json!(8)));
    }
}
