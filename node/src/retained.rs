//! Reading retained values: all at once, or as a stream of changes.

use std::collections::BTreeMap;

use gossip_protocol::{Item, Message, Node, Stamp, Topic};

/// A page ends at this many values or once it has this many bytes. The node relays nothing while
/// it copies one.
const PAGE_VALUES: usize = 512;
const PAGE_BYTES: usize = 256 << 10;

/// Returns the next values after a topic, or none at the end.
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

/// Collects all pages. `next` returns the one after a topic.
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

/// What a consumer of retained values has been given. It outlives a node, whose successor may
/// begin with older values. Not a stable API.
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
