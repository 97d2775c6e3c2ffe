//! A request to confirm messages in bulk, from a handle or over the control port.

use std::time::Duration;

use gossip_protocol::MessageId;
use serde::{Deserialize, Serialize};

/// The most messages and ranges in one request. The caller asks again for the rest.
const MESSAGES_MAX: usize = 65_536;
const RANGES_MAX: usize = 256;

/// Asks how many of these messages, from the first on, have `wanted` replicas.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct ConfirmRequest {
    /// The first id and the length of each range of consecutive messages.
    pub(crate) ranges: Vec<(MessageId, u32)>,
    pub(crate) wanted: usize,
    /// How long to wait if the first message is not confirmed yet.
    pub(crate) timeout: Duration,
}

impl ConfirmRequest {
    /// Covers as many of `ids` as the limits allow.
    pub(crate) fn new(ids: &[MessageId], wanted: usize, timeout: Duration) -> Self {
        let follows = |last: &MessageId, next: &MessageId| {
            last.origin == next.origin && last.sequence.checked_add(1) == Some(next.sequence)
        };
        let runs = ids[..ids.len().min(MESSAGES_MAX)].chunk_by(follows).take(RANGES_MAX);
        Self { ranges: runs.map(|run| (run[0], run.len() as u32)).collect(), wanted, timeout }
    }

    #[cfg(any(test, feature = "control"))]
    pub(crate) fn is_within_limits(&self) -> bool {
        let messages: u64 = self.ranges.iter().map(|(_, count)| u64::from(*count)).sum();
        self.ranges.len() <= RANGES_MAX && messages <= MESSAGES_MAX as u64
    }
}

#[cfg(test)]
mod tests {
    use gossip_protocol::{NodeId, Origin};

    use super::*;

    fn id(incarnation: u64, sequence: u64) -> MessageId {
        MessageId { origin: Origin { node: NodeId(1), incarnation }, sequence }
    }

    #[test]
    fn ranges_end_at_a_hole_and_at_a_restart() {
        let ids = [id(1, 1), id(1, 2), id(1, 4), id(2, 5)];
        let request = ConfirmRequest::new(&ids, 1, Duration::ZERO);
        assert_eq!(request.ranges, [(id(1, 1), 2), (id(1, 4), 1), (id(2, 5), 1)]);
    }

    #[test]
    fn long_list_is_cut_to_the_limits() {
        for step in [1, 2] {
            let ids: Vec<_> = (1..100_000).map(|number| id(1, number * step)).collect();
            let mut request = ConfirmRequest::new(&ids, 1, Duration::ZERO);
            assert!(request.is_within_limits());

            request.ranges.push((id(2, 1), 1));
            assert!(!request.is_within_limits());
        }
    }
}
