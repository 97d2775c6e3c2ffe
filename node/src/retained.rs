//! Reading retained values: all at once, or as a stream of changes.
//!
//! The *retained value* of a topic is the message with the highest stamp among those sent as
//! retained on it. An empty payload clears the value.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use gossip_protocol::{Item, Message, Node, Stamp, StartAt, Topic, UnknownValues};

/// A page ends at this many values or once it has this many bytes. Pages are limited because the
/// node relays nothing while it copies one.
const PAGE_VALUES: usize = 512;
const PAGE_BYTES: usize = 256 << 10;

/// Returns the next page of values whose topics begin with `prefix` and sort after `after`. The
/// page is empty if there are no more.
pub(crate) fn page(node: &Node, prefix: &str, after: Option<&Topic>) -> Vec<Message> {
    page_with(node, prefix, after, |_, payload| payload.to_vec())
}

/// Like [`page`], with the payloads that `copy` returns.
pub(crate) fn page_with(
    node: &Node,
    prefix: &str,
    after: Option<&Topic>,
    mut copy: impl FnMut(Stamp, &[u8]) -> Vec<u8>,
) -> Vec<Message> {
    let bytes = Cell::new(0);
    let mut values = node.retained_with(prefix, after, |stamp, payload| {
        bytes.set(bytes.get() + payload.len());
        copy(stamp, payload)
    });
    let next = || if bytes.get() < PAGE_BYTES { values.next() } else { None };
    std::iter::from_fn(next).take(PAGE_VALUES).collect()
}

/// Returns the values that the node lacks on `topic`, or on the topics that begin with it.
pub(crate) fn unknown(node: &Node, topic: Option<Topic>, is_prefix: bool) -> UnknownValues {
    let mut subscription = node.subscribe(topic, StartAt::Retained);
    if is_prefix {
        subscription.match_prefix();
    }
    let mut unknown = node.unknown_values(&mut subscription).unwrap_or_default();
    unknown.has_all_others = node.has_fetched_all();
    unknown
}

/// Collects all pages. `next` returns the page after the given topic, or the first page for `None`.
pub(crate) fn collect<E>(
    mut next: impl FnMut(Option<Topic>) -> Result<Vec<Message>, E>,
) -> Result<Vec<Message>, E> {
    let mut values: Vec<Message> = Vec::new();
    loop {
        let page = next(values.last().map(|value| value.topic.clone()))?;
        if page.is_empty() {
            return Ok(values);
        }
        values.extend(page);
    }
}

/// The latest value that a consumer has been given on each topic.
///
/// A consumer keeps this across restarts of the node, because a restarted node may begin with older
/// values. Not a stable API.
#[derive(Debug, Default)]
pub struct SeenValues {
    latest: BTreeMap<Topic, Seen>,
    /// The topics whose latest value the node has not shown since the connection was lost, each
    /// with any older value that it has shown instead.
    unconfirmed: BTreeMap<Topic, Option<Message>>,
}

#[derive(Debug)]
struct Seen {
    /// The message without its payload.
    header: Message,
    /// Whether it set the topic, instead of clearing it.
    is_set: bool,
}

impl SeenValues {
    /// Keeps only the items that may change something: newer values, and the clearing of a topic that
    /// is not known to be clear. The consumer may have that topic's value from an earlier run.
    pub fn filter(&mut self, items: &mut Vec<Item>) {
        items.retain_mut(|item| match item {
            Item::Message(message) => self.on_value(message),
            Item::Gap(_) => true,
        });
    }

    /// Records a value, and returns whether it changes something.
    fn on_value(&mut self, message: &mut Message) -> bool {
        let latest = self.latest.get(&message.topic).map(|seen| seen.header.stamp);
        if latest > Some(message.stamp) {
            if let Some(older) = self.unconfirmed.get_mut(&message.topic) {
                *older = Some(message.clone());
            }
            return false;
        }
        self.unconfirmed.remove(&message.topic);
        let payload = std::mem::take(&mut message.payload);
        let header = message.clone();
        let is_set = !payload.is_empty();
        message.payload = payload;
        let before = self.latest.insert(message.topic.clone(), Seen { header, is_set });
        latest != Some(message.stamp) && (is_set || before.is_none_or(|seen| seen.is_set))
    }

    /// Notes that the next items come from a new subscription, whose node may have lost values.
    pub fn on_disconnect(&mut self) {
        self.unconfirmed = self.latest.keys().map(|topic| (topic.clone(), None)).collect();
    }

    /// Appends an item that clears each value that no longer exists, with that value's id and stamp.
    /// If the topic now has a value with a lower stamp, that follows.
    ///
    /// Call this once the node has caught up, and all values but the `unknown` ones have been read.
    pub fn clear_vanished(&mut self, unknown: &BTreeSet<Topic>, items: &mut Vec<Item>) {
        if unknown.contains(&Topic::default()) {
            return;
        }
        for (topic, older) in std::mem::take(&mut self.unconfirmed) {
            if unknown.contains(&topic) {
                self.unconfirmed.insert(topic, None);
                continue;
            }
            let cleared = self.latest.remove(&topic).filter(|it| it.is_set).map(|it| it.header);
            let current = older.and_then(|mut it| self.on_value(&mut it).then_some(it));
            let current = current.filter(|value| !value.payload.is_empty());
            items.extend(cleared.into_iter().chain(current).map(Item::Message));
        }
    }
}
