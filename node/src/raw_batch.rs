//! What the socket loop reads for a subscription.

use gossip_protocol::{Batch, Node, Now, Subscription};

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
            pool.copy(node, stamp, payload, &mut shared)
        });
        Self { shared, ..batch.into() }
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
