//! What the socket loop reads for a subscription.

use gossip_protocol::{Batch, Item, Node, Now, Subscription, codec};

use crate::payload_pool::{PayloadPool, SharedPayloads};

/// A batch whose items may be encoded; see [`Node::read_encoded`].
#[derive(Debug, Default)]
pub(crate) struct RawBatch {
    /// The items in wire format. If there are any, `batch.items` is empty.
    pub(crate) encoded_items: Vec<u8>,
    pub(crate) batch: Batch,
    pub(crate) shared: SharedPayloads,
}

impl RawBatch {
    pub(crate) fn read(
        now: Now,
        node: &Node,
        subscription: &mut Subscription,
        pool: Option<&PayloadPool>,
    ) -> Self {
        let Some(pool) = pool else { return node.read(now, subscription).into() };
        let mut shared = SharedPayloads::new();
        let batch = node.read_with(now, subscription, |stamp, payload| {
            pool.copy(|id| node.holds(id), stamp, payload, &mut shared)
        });
        Self { shared, ..batch.into() }
    }

    pub(crate) fn item_count(&self) -> usize {
        // An encoded list begins with its length.
        let encoded = codec::decode_prefix(&self.encoded_items).map_or(0, |(count, _)| count);
        self.batch.items.len().max(encoded)
    }

    /// Returns about how much memory the items take.
    pub(crate) fn bytes_with_shared(&self) -> usize {
        let payload = |item: &Item| match item {
            Item::Message(message) => message.payload.len(),
            Item::Gap(_) => 0,
        };
        let items = self.batch.items.iter().map(|item| size_of::<Item>() + payload(item));
        let shared = self.shared.values().map(|payload| payload.bytes());
        self.encoded_items.len() + items.chain(shared).sum::<usize>()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.encoded_items.is_empty() && self.batch.is_empty() && self.batch.unknown.is_none()
    }
}

impl From<Batch> for RawBatch {
    fn from(batch: Batch) -> Self {
        Self { batch, ..Self::default() }
    }
}
