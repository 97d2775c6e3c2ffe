//! Senders that keep their send window full.
//!
//! A *feed* is a queue of messages at one node, which sends each as soon as flow control allows.

use std::time::Duration;

use gossip_protocol::{Node, Now};
use rand::Rng;

use super::{Life, Simulation};

/// The payload of queued messages that have no given length.
const TEXT: &str = "one of many";
/// The maximum number of copies of a queued message that a node may send on each link.
const RELAYS: u8 = 1;

/// The messages that a node has yet to send.
#[derive(Debug)]
pub(super) struct Feed {
    /// The number of messages left.
    remaining: u32,
    /// The length of each random payload; `None` for [`TEXT`].
    bytes: Option<usize>,
    /// The time at which the node began to wait for its send window.
    waiting_since: u64,
}

impl Simulation {
    /// Queues this many short messages at a node, replacing its previous queue. Each is sent as
    /// soon as the send window allows.
    pub fn feed(&mut self, node: u32, messages: u32) {
        self.start_feed(node, messages, None);
    }

    /// Like [`Simulation::feed`], but each message has a random payload of `bytes`. If the node
    /// refuses that length, the queue is dropped.
    pub fn feed_bytes(&mut self, node: u32, messages: u32, bytes: usize) {
        self.start_feed(node, messages, Some(bytes));
    }

    fn start_feed(&mut self, node: u32, messages: u32, bytes: Option<usize>) {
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
        let length = feed.bytes.unwrap_or(TEXT.len());
        while feed.remaining > 0 && self.send_window_for(node, length) > 0 {
            let sent = match feed.bytes {
                None => self.send(node, TEXT, RELAYS),
                Some(bytes) => {
                    let mut payload = vec![0; bytes];
                    self.rng.fill_bytes(&mut payload);
                    self.send_bytes(node, &payload, RELAYS)
                }
            };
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

    /// Records that a node has resumed, so that the pause does not count as time spent blocked.
    pub(super) fn on_resume(&mut self, index: usize) {
        self.checker.resumed.insert(self.members[index].id, self.at);
        if let Some(feed) = self.feeds.get_mut(&index) {
            feed.waiting_since = self.at;
        }
    }
}
