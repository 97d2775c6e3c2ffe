//! Nodes that always have more to send than their send window lets in, and respect it.

use std::time::Duration;

use super::{Life, Simulation};

/// What a node has yet to accept.
#[derive(Debug)]
pub(super) struct Feed {
    texts: u32,
    /// Since when it has waited for its window.
    since: u64,
}

impl Simulation {
    /// Gives a node this many texts to send, instead of those that it had before. It accepts each as soon as its send
    /// window is open: at once, or after a datagram or a tick, as a driver should offer them.
    pub fn feed(&mut self, node: u32, texts: u32) {
        let at = node as usize - 1;
        self.feeds.remove(&at);
        if texts > 0 && self.life(node) == Life::Up {
            self.feeds.insert(at, Feed { texts, since: self.at });
            self.offer(at);
        }
    }

    /// How many more texts a node has room for; 0 if it is not up.
    pub fn send_window(&mut self, node: u32) -> usize {
        let member = &mut self.members[node as usize - 1];
        let now = member.now(self.at);
        let node = member.node.as_mut().filter(|_| member.life == Life::Up);
        node.map_or(0, |node| node.send_window(now))
    }

    /// The longest time that a node which was fed accepted nothing.
    #[must_use]
    pub fn held_up(&self) -> Duration {
        self.held_up
    }

    /// A node accepts what its window lets in.
    pub(super) fn offer(&mut self, at: usize) {
        // Taken out: each text that it accepts leads here again.
        let Some(mut feed) = self.feeds.remove(&at) else { return };
        let node = self.members[at].id.0;
        self.held_up = self.held_up.max(Duration::from_nanos(self.at - feed.since));
        while feed.texts > 0 && self.send_window(node) > 0 {
            if self.send(node, "one of many", 1).is_err() {
                return;
            }
            (feed.texts, feed.since) = (feed.texts - 1, self.at);
        }
        if feed.texts > 0 {
            self.feeds.insert(at, feed);
        }
    }

    /// Time that a node was stopped for is not time that it waited for its window.
    pub(super) fn forgive(&mut self, at: usize) {
        self.checker.resumed.insert(self.members[at].id, self.at);
        if let Some(feed) = self.feeds.get_mut(&at) {
            feed.since = self.at;
        }
    }
}
