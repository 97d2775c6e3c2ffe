//! What has arrived since the last round of scans, on any topic.
//!
//! Most consumers are idle most of the time. The new messages are therefore read once for all of them, and a consumer
//! that none of those concerns moves past them without a scan of its own.

use std::collections::BTreeSet;

use gossip_protocol::{Cursor, Item, Node, Now, StartAt, Subscription, Topic};

use super::cursor_at;
use crate::consumers::{Start, Topics, Unread};

/// Beyond this many topics, every consumer is scanned.
const TOPICS_MAX: usize = 10_000;

/// The messages between two cursors.
#[derive(Debug)]
pub(super) struct Traffic {
    from: Cursor,
    to: Cursor,
    topics: BTreeSet<Topic>,
    /// Reads on from `to`.
    subscription: Subscription,
}

/// How far [`Traffic::read`] has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reading {
    Continues,
    Ended,
}

impl Traffic {
    pub(super) fn from_now(now: Now, node: &Node) -> Self {
        Self::after(node, cursor_at(now, node, &Start::Now))
    }

    /// Returns the traffic that follows this one, of which nothing is read yet.
    pub(super) fn next(self, node: &Node) -> Self {
        Self::after(node, self.to)
    }

    fn after(node: &Node, from: Cursor) -> Self {
        let subscription = node.subscribe(None, StartAt::Cursor(from.clone()));
        Self { to: from.clone(), from, topics: BTreeSet::new(), subscription }
    }

    /// Reads one batch. It begins again from now if it cannot tell all topics, such as after a gap.
    pub(super) fn read(&mut self, now: Now, node: &Node) -> Reading {
        let batch = node.read_with(now, &mut self.subscription, |_, _| Vec::new());
        let is_empty = batch.is_empty();
        let mut is_known = !self.subscription.is_replaying() && self.topics.len() < TOPICS_MAX;

        for item in batch.items {
            self.to.advance(&item);
            match item {
                Item::Message(message) => _ = self.topics.insert(message.topic),
                Item::Gap(_) => is_known = false,
            }
        }
        self.to.extend(batch.skipped);

        if !is_known {
            *self = Self::from_now(now, node);
        }
        if is_known && !is_empty { Reading::Continues } else { Reading::Ended }
    }

    /// Moves a consumer's cursor past these messages, if it has reached them and wants none.
    pub(super) fn skip_for(&self, unread: &mut Unread) {
        let is_unwanted = match &unread.topics {
            Topics::All => self.topics.is_empty(),
            // The subscription does not show these.
            Topics::One(topic) | Topics::Prefix(topic) if topic.is_reserved() => false,
            Topics::One(topic) => !self.topics.contains(topic),
            Topics::Prefix(prefix) => {
                let next = self.topics.range(prefix..).next();
                next.is_none_or(|topic| !topic.as_str().starts_with(prefix.as_str()))
            }
        };

        if is_unwanted && self.from.ids_beyond(&unread.cursor) == 0 {
            unread.cursor.merge(self.to.entries());
        }
    }
}

#[cfg(test)]
mod tests {
    use gossip_protocol::testing::start;
    use gossip_protocol::{Config, Key, Monotonic, NodeId, Wall};

    use super::*;

    const NOW: Now = Now { monotonic: Monotonic(0), wall: Wall(1) };

    #[test]
    fn only_a_consumer_that_has_reached_the_traffic_and_wants_none_of_it_skips_it() {
        let mut config = Config::new(NodeId(1), start(1), Key([1; 32]), 1);
        config.limits_mut().messages_max = 10;
        let mut node = Node::new(&config, NOW);
        let send = |node: &mut Node| {
            node.send_anyway_on(NOW, &"logs/a".parse().unwrap(), b"x", 1).unwrap()
        };
        let skips = |traffic: &mut Traffic, node: &Node, topics, cursor: &Cursor, id| {
            while traffic.read(NOW, node) == Reading::Continues {}
            let cursor = cursor.clone();
            let mut unread =
                Unread { topics, generation: 0, cursor, skips: vec![], removed: vec![] };
            traffic.skip_for(&mut unread);
            unread.cursor.has_passed(id)
        };
        let one = |topic: &str| Topics::One(topic.parse().unwrap());
        let prefix = |prefix: &str| Topics::Prefix(prefix.parse().unwrap());

        send(&mut node);
        let mut traffic = Traffic::from_now(NOW, &node);
        let (reached, id) = (traffic.from.clone(), send(&mut node));
        let topics = [one("logs"), prefix("orders"), one("logs/a"), prefix("logs"), Topics::All];
        let skipped = topics.map(|topics| skips(&mut traffic, &node, topics, &reached, id));
        assert_eq!(skipped, [true, true, false, false, false]);
        assert!(!skips(&mut traffic, &node, one("logs"), &Cursor::default(), id));

        // Evicted messages may have had any topic.
        let reached = traffic.to.clone();
        let mut traffic = traffic.next(&node);
        let ids = [(); 20].map(|()| send(&mut node));
        assert!(!skips(&mut traffic, &node, one("logs"), &reached, ids[0]));
    }
}
