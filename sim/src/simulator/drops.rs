//! Records why datagrams failed, so that a missed message can be explained.
//!
//! Only failed datagrams are decoded, and a message has a record only after one of its own failed.

use gossip_protocol::{NodeId, inspect};

use super::{Life, Simulation};
use crate::analysis::misses::Cause;

impl Simulation {
    /// Records that a datagram did not arrive intact at a running node.
    pub(super) fn on_drop(&mut self, (from, to): (NodeId, NodeId), bytes: &[u8], cause: Cause) {
        self.queue_drops += u64::from(cause == Cause::Queue);
        // A datagram that could not have arrived anyway failed for that reason.
        let cause = match () {
            () if self.life(to.0) != Life::Up => Cause::Down,
            () if self.network.is_cut(from, to) => Cause::CutOff,
            () => cause,
        };
        inspect::messages(bytes, |id, is_request| {
            // A failed request harms its sender, which is not the one that is down.
            let node = if is_request { from } else { to };
            let sent = self.checker.sent.get_mut(&id);
            if let Some(sent) = sent.filter(|_| !is_request || cause != Cause::Down) {
                sent.on_failure(node.0 as usize - 1, cause);
            }
        });
    }
}
