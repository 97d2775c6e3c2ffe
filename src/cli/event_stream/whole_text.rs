//! Completes the large texts of events, for JSON output.
//!
//! Subscriptions carry only the start of a payload, which keeps the queues small. The rest is
//! fetched just before a line is written.

use std::sync::Arc;

use gossip_protocol::MessageId;

use crate::api::{self, Happened};
use crate::cli::render::event_line::Line;
use crate::cli::render::payload::Payload;
use crate::network::Record;

#[derive(Debug, Default)]
pub(super) struct WholeTexts {
    pub(super) record: Option<Arc<Record>>,
    /// The text fetched last. All nodes report a message at about the same time.
    last: Option<(MessageId, api::Text)>,
}

impl WholeTexts {
    /// Leaves the line as it is if its node is gone or has evicted the message.
    pub(super) fn complete(&mut self, line: &mut Line) -> Option<()> {
        let (id, node) = line.cut.zip(line.node)?;
        if self.last.as_ref().is_none_or(|(last, _)| *last != id) {
            let mut client = self.record.as_ref()?.client(node).ok()?;
            self.last = Some((id, Payload::whole(&client.payload(id).ok()??).json()));
        }
        if let Happened::Accepted { text, .. } | Happened::Delivered { text, .. } = &mut line.what {
            text.clone_from(&self.last.as_ref()?.1);
        }
        Some(())
    }
}
