//! Whether the path to a peer is *lossy*, which makes it a poor one for parts.
//!
//! A loss in either direction counts for 30 s, less 30 ms for each datagram that is sent since. A busy
//! path is therefore clean again after 1,000 datagrams, and one that loses 1 % hardly ever.
//!
//! A [train](crate::datagram::train) turns one loss into up to 54, so trains resume only after 15,000
//! datagrams. Whatever a busy path's rate of random loss, they then add less than 0.14 % to it.

use std::time::Duration;

use super::Sessions;
use crate::ids::NodeId;
use crate::time::Monotonic;

const LOSSY_FOR: Duration = Duration::from_secs(30);
const DISCOUNT_PER_DATAGRAM: Duration = Duration::from_millis(30);
const TRAIN_DISCOUNT_PER_DATAGRAM: Duration = Duration::from_millis(2);

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RecentLoss {
    until: Monotonic,
    no_trains_until: Monotonic,
}

impl RecentLoss {
    pub(super) fn on_sent(&mut self) {
        self.until = self.until - DISCOUNT_PER_DATAGRAM;
        self.no_trains_until = self.no_trains_until - TRAIN_DISCOUNT_PER_DATAGRAM;
    }

    pub(super) fn allows_trains(&self, now: Monotonic) -> bool {
        self.no_trains_until <= now
    }
}

impl Sessions {
    /// Notes that a datagram to or from a peer was lost.
    pub(crate) fn on_loss(&mut self, now: Monotonic, node: NodeId) {
        if let Ok(index) = self.index_of(node) {
            let until = now + LOSSY_FOR;
            self.peers[index].loss = RecentLoss { until, no_trains_until: until };
        }
    }

    pub(crate) fn is_lossy(&self, now: Monotonic, node: NodeId) -> bool {
        self.index_of(node).is_ok_and(|index| now < self.peers[index].loss.until)
    }
}
