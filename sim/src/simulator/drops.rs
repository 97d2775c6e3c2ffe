//! Records why datagrams failed, so that a missed message can be explained.
//!
//! To keep this cheap, only failed datagrams are decoded, and a message gets a failure record only
//! once a datagram about it fails.

use gossip_protocol::{NodeId, inspect};

use super::{Life, Simulation};
use crate::analysis::misses::Cause;

impl Simulation {
    /// Records that a datagram did not arrive intact at a running node.
    pub(super) fn on_drop(&mut self, from: NodeId, to: NodeId, bytes: &[u8], cause: Cause) {
        self.queue_drops += u64::from(cause == Cause::Queue);
        // A fault may begin and end between two audits.
        if self.checker.observed.linked_at(from, to).is_some() && !self.path_works(from, to) {
            self.observe_links(from.0 as usize - 1);
        }

        // A stopped receiver or a cut link takes precedence over `cause`, because the datagram
        // could not have arrived in any case.
        let cause = match () {
            () if self.life(to.0) != Life::Up => Cause::Down,
            () if self.network.is_cut(from, to) => Cause::CutOff,
            () => cause,
        };

        inspect::messages(bytes, |id, is_request| {
            // If a request for a message is dropped, the node that misses the message is the
            // datagram's sender, not its receiver. `Cause::Down` would wrongly say that this sender
            // was down, so that case is not recorded.
            if is_request && cause == Cause::Down {
                return;
            }
            let node = if is_request { from } else { to };
            if let Some(sent) = self.checker.sent.get_mut(&id) {
                sent.on_failure(node.0 as usize - 1, cause);
            }
        });
    }
}
