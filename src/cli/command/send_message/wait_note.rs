//! Tells the user why a node keeps a message waiting.

use gossip_protocol::NodeId;

use crate::cli::error::advice_on;
use crate::cli::{output, render};
use crate::network::Record;

/// Explains a wait, without repeating itself.
#[derive(Debug, Default)]
pub(super) struct WaitNote {
    last: String,
}

impl WaitNote {
    pub(super) fn show(&mut self, record: &Record, node: NodeId) {
        // The sending connection is in the middle of a request.
        let client = record.client(node).ok();
        let Some(status) = client.and_then(|mut client| client.transport_status().ok()?) else {
            return;
        };
        let slow: Vec<NodeId> = status.waiting_for.iter().map(|peer| peer.node).collect();
        let text = if !slow.is_empty() {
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
