//! Reading retained values: all at once, or as a stream of changes.
//!
//! The *retained value* of a topic is the message with the highest stamp among those sent as
//! retained on it. An empty payload clears the value.

use std::collections::BTreeMap;

use gossip_protocol::{Item, Message, Node, Stamp, Topic};

/// A page ends at this many values or once it has this many bytes. Pages are limited because the
/// node relays nothing while it copies one.
const PAGE_VALUES: usize = 512;
const PAGE_BYTES: usize = 256 << 10;

/// Returns the next page of values whose topics begin with `prefix` and sort after `after`. The
/// page is empty if there are no more.
pub(crate) fn page(node: &Node, prefix: &str, after: Option<&Topic>) -> Vec<Message> {
    let (mut values, mut page, mut bytes) = (node.retained(prefix, after), Vec::new(), 0);
    while page.len() < PAGE_VALUES
        && bytes < PAGE_BYTES
        && let Some(value) = values.next()
    {
        bytes += value.payload.len();
        page.push(value);
    }
    page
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

/// The latest value that a consumer has been given on each topic: its stamp, and whether it set the
/// topic (`true`) or cleared it.
///
/// A consumer keeps this across restarts of the node, because a restarted node may begin with older
/// values. Not a stable API.
#[derive(Debug, Default)]
pub struct SeenValues(BTreeMap<Topic, (Stamp, bool)>);

impl SeenValues {
    /// Keeps only the items that change something: newer values, and the clearing of a value.
    pub fn filter(&mut self, items: &mut Vec<Item>) {
        items.retain(|item| {
            let Item::Message(Message { topic, stamp, payload, .. }) = item else { return true };
            let seen = self.0.get(topic).copied();
            if seen.is_some_and(|(latest, _)| latest >= *stamp) {
                return false;
            }
            let is_set = !payload.is_empty();
            self.0.insert(topic.clone(), (*stamp, is_set));
            is_set || seen.is_some_and(|(_, was_set)| was_set)
        });
    }
}
