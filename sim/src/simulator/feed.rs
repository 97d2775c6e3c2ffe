//! Senders that keep their send window full, or send at a steady rate.
//!
//! A *feed* is a queue of messages at one node, which sends each as soon as flow control allows.

use std::ops::Range;
use std::time::Duration;

use gossip_protocol::{MessageId, Node, Now, Refused};
use rand::{Rng, RngExt};

use super::{Event, Life, Simulation, nanos};

/// The payload of queued messages that have no given length.
const TEXT: &str = "one of many";
/// The maximum number of copies of a queued message that a node may send on each link.
const RELAYS: u8 = 1;

/// The messages that a node has yet to send.
#[derive(Debug)]
pub(super) struct Feed {
    /// The number of messages left.
    remaining: u32,
    /// The lengths of the random payloads; `None` for [`TEXT`].
    bytes: Option<Range<usize>>,
    /// The time at which the node began to wait for its send window.
    waiting_since: u64,
}

impl Simulation {
    /// Queues this many short messages at a node, replacing its previous queue. Each is sent as
    /// soon as the send window allows.
    pub fn feed(&mut self, node: u32, messages: u32) {
        let bytes = self.running(node).and_then(|running| running.behaviour.load_bytes.clone());
        self.start_feed(node, messages, bytes);
    }

    /// Like [`Simulation::feed`], but each message has a random payload of `bytes`. If the node
    /// refuses that length, the queue is dropped.
    pub fn feed_bytes(&mut self, node: u32, messages: u32, bytes: usize) {
        self.start_feed(node, messages, Some(bytes..bytes.saturating_add(1)));
    }

    fn start_feed(&mut self, node: u32, messages: u32, bytes: Option<Range<usize>>) {
        let index = node as usize - 1;
        self.feeds.remove(&index);
        if messages > 0 && self.life(node) == Life::Up {
            self.feeds.insert(index, Feed { remaining: messages, bytes, waiting_since: self.at });
            self.offer(index);
        }
    }

    /// The result of [`Node::send_window`] at a node; 0 if the node is not up.
    pub fn send_window(&mut self, node: u32) -> usize {
        self.query_window(node, Node::send_window)
    }

    /// Like [`Simulation::send_window`], for messages of `bytes`. A short message does not wait for
    /// large ones.
    #[doc(hidden)]
    pub fn send_window_for(&mut self, node: u32, bytes: usize) -> usize {
        self.query_window(node, |node, now| node.send_window_for(now, bytes))
    }

    fn query_window(&mut self, node: u32, window: impl FnOnce(&mut Node, Now) -> usize) -> usize {
        let index = node as usize - 1;
        let member = &mut self.members[index];
        let now = member.now(self.at);
        let node = member.node.as_mut().filter(|_| member.life == Life::Up);
        let window = node.map_or(0, |node| window(node, now));
        // Querying a closed window gives the node a new deadline, so rearm its timer. Otherwise the
        // node would be ticked late, and conclude that it had been paused.
        self.arm(index);
        window
    }

    /// The longest time that a node with queued messages was blocked by its send window.
    #[doc(hidden)]
    #[must_use]
    pub fn held_up(&self) -> Duration {
        self.held_up
    }

    /// Sends as many queued messages as the window allows.
    pub(super) fn offer(&mut self, index: usize) {
        // Take the feed out of the map first, because sending re-enters this function.
        let Some(mut feed) = self.feeds.remove(&index) else { return };
        let node = self.members[index].id.0;
        self.held_up = self.held_up.max(Duration::from_nanos(self.at - feed.waiting_since));

        while feed.remaining > 0
            && let Some(sent) = self.send_if_open(node, feed.bytes.clone())
        {
            if sent.is_err() {
                return;
            }
            feed.remaining -= 1;
            feed.waiting_since = self.at;
        }

        if feed.remaining > 0 {
            self.feeds.insert(index, feed);
        }
    }

    /// Sends one message with a length in `bytes`. Returns `None` if the send window is closed.
    fn send_if_open(
        &mut self,
        node: u32,
        bytes: Option<Range<usize>>,
    ) -> Option<Result<MessageId, Refused>> {
        let longest = bytes.as_ref().map_or(TEXT.len(), |bytes| bytes.end - 1);
        if self.send_window_for(node, longest) == 0 {
            return None;
        }
        let Some(bytes) = bytes else { return Some(self.send(node, TEXT, RELAYS)) };
        let length = if bytes.len() > 1 { self.rng.random_range(bytes) } else { longest };
        let mut payload = vec![0; length];
        self.rng.fill_bytes(&mut payload);
        Some(self.send_bytes(node, &payload, RELAYS))
    }

    /// Sends a message now and then at the interval of the node's application, if it has one. A
    /// message is left out if the node is down or its send window is closed.
    pub(crate) fn stream(&mut self, node: u32) {
        let Some(behaviour) = self.running(node).map(|running| &running.behaviour) else { return };
        let Some(interval) = behaviour.send_interval else { return };
        self.send_if_open(node, behaviour.load_bytes.clone());
        self.queue.schedule(self.at + nanos(interval), Some(node - 1), Event::Stream);
    }

    /// Ends all steady traffic and empties all feeds.
    pub(crate) fn stop_load(&mut self) {
        self.feeds.clear();
        let Some(all) = &mut self.applications else { return };
        (0..self.members.len()).for_each(|index| all.of(index).behaviour.send_interval = None);
    }

    /// Whether any node has queued messages.
    pub(crate) fn is_feeding(&self) -> bool {
        !self.feeds.is_empty()
    }

    /// Returns [`Simulation::held_up`], and starts measuring it afresh.
    pub(crate) fn take_held_up(&mut self) -> Duration {
        self.feeds.values_mut().for_each(|feed| feed.waiting_since = self.at);
        std::mem::take(&mut self.held_up)
    }

    /// Records that a node has resumed, so that the pause does not count as time spent blocked.
    pub(super) fn on_resume(&mut self, index: usize) {
        self.checker.resumed.insert(self.members[index].id, self.at);
        if let Some(feed) = self.feeds.get_mut(&index) {
            feed.waiting_since = self.at;
        }
    }
}
