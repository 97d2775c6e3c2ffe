//! Reads one message of the history, apart from the node.

use super::{LoadError, Saved, Segments};
use crate::datagram::path;
use crate::ids::{MessageId, NodeId};
use crate::report::{MessageInfo, PathInfo};
use crate::time::Wall;

/// Where a node's history has a message.
#[derive(Clone, Copy, Debug)]
pub struct Lookup {
    pub(crate) id: MessageId,
    pub(crate) node: NodeId,
    pub(crate) segment: u64,
    /// A message that was sent before this has expired.
    pub(crate) expiry: Wall,
}

impl Lookup {
    /// Returns the message with the path of its first copy, which is all that a history keeps of its
    /// spread. Returns `None` if it has been dropped, has expired or is damaged.
    ///
    /// # Errors
    ///
    /// Fails with [`LoadError::Unavailable`] if `segments` does.
    pub fn read(self, segments: &dyn Segments) -> Result<Option<MessageInfo>, LoadError> {
        let load = || {
            let run = segments.find(self.segment, self.id)?.ok_or(LoadError::Damaged)?;
            segments.load(self.segment, run.place)
        };
        let block = match load() {
            Ok(block) => block,
            Err(LoadError::Dropped | LoadError::Damaged) => return Ok(None),
            Err(error) => return Err(error),
        };

        let message = block.messages_from(self.id).next().and_then(Saved::decode);
        let message = message.filter(|it| it.rumor.id == self.id && it.born() >= self.expiry);
        Ok(message.map(|message| self.info(&message)))
    }

    fn info(self, message: &Saved<'_>) -> MessageInfo {
        let copy = &message.rumor;
        let mut path = path::decode(copy.path);
        path.push(Some(self.node));

        MessageInfo {
            id: self.id,
            payload: copy.shown_payload().to_owned(),
            sent_at: copy.sent_at,
            received_at: message.received_at,
            unread: false,
            relays: copy.relays,
            hops: copy.hops,
            repaired: copy.repaired,
            paths: vec![PathInfo { hops: copy.hops, path }],
            copies_sent: 0,
            texts_sent: 0,
            repairs_sent: 0,
            bytes_sent: 0,
            copies_received: (copy.hops > 0).into(),
        }
    }
}
