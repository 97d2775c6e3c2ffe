//! Tells the user why a node keeps a message waiting, and decides when to give up.

use gossip_node::runtime::{CATCH_UP_TIMEOUT, clock};
use gossip_protocol::{Monotonic, NodeId};

use super::{Options, error};
use crate::cli::error::advice_on;
use crate::cli::{Error, output, render};
use crate::network::Record;

/// Explains a wait, without repeating itself.
#[derive(Debug, Default)]
pub(super) struct WaitNote {
    last: String,
    /// Whether a retained message waits for as long as the node has not caught up.
    is_catching_up: bool,
}

impl WaitNote {
    /// Explains the wait for a message that was first offered at `began`, and returns whether to go on.
    pub(super) fn keep_waiting(
        &mut self,
        record: &Record,
        node: NodeId,
        options: &Options,
        began: Monotonic,
    ) -> bool {
        self.show(record, node, options);
        let timeout = options.timeout.or(self.is_catching_up.then_some(CATCH_UP_TIMEOUT));
        timeout.is_none_or(|timeout| clock::monotonic().since(began) < timeout)
    }

    /// The error for having given up.
    pub(super) fn error(&self, node: NodeId, what: &str) -> Error {
        if self.is_catching_up { error::not_caught_up(node, what) } else { error::held(node, what) }
    }

    fn show(&mut self, record: &Record, node: NodeId, options: &Options) {
        // The sending connection is in the middle of a request.
        let Ok(mut client) = record.client(node) else { return };
        let lacks_stamp = options.retain && client.holds_retained().unwrap_or(false);
        self.is_catching_up = lacks_stamp
            && (options.replicas.is_some() || matches!(client.was_unordered(), Ok(None)));

        let Ok(Some(status)) = client.transport_status() else { return };
        let slow: Vec<NodeId> = status.waiting_for.iter().map(|peer| peer.node).collect();
        let text = if lacks_stamp {
            format!("waiting for node {node} to catch up with its cluster")
        } else if !slow.is_empty() {
            format!("waiting for {} to catch up (--slow-peers wait)", render::nodes_text(&slow))
        } else if status.senders_held {
            advice_on("waiting for a slow node, which `gossip status` names", &record.name)
        } else {
            format!("waiting until node {node} has accepted other messages")
        };

        if text != self.last {
            output::note(&text);
            self.last = text;
        }
    }
}
