//! Options for gaps and retention.

use std::time::Duration;

/// Options for [`Node::set_delivery`](crate::Node::set_delivery).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeliveryOptions {
    /// How long a message that no peer offers delays its sender's later ones before it is reported
    /// as a gap. The delay is up to twice this, and longer on paths with a long RTT. While the
    /// message is being fetched, or the node has no live neighbour, it is up to 60 times this.
    ///
    /// A shorter timeout reports gaps for messages that would still have arrived. The default is
    /// 5 s, and values below 10 ms count as 10 ms.
    pub gap_timeout: Duration,
    /// How long after its arrival a message is evicted, by the wall clock. By default, only the
    /// limits on messages and bytes evict.
    pub retention_age: Option<Duration>,
}

impl Default for DeliveryOptions {
    fn default() -> Self {
        Self { gap_timeout: Duration::from_secs(5), retention_age: None }
    }
}
