//! A subscription over the control port.

use gossip_protocol::{Batch, codec};

use super::{BATCH, PayloadRequest, PayloadResponse};
use crate::control::client::{Client, Error, classify};
use crate::control::{RESPONSE_BYTES_MAX, frame};
use crate::listener::timed;

/// A subscription at a node; see [`PayloadClient::follow`](super::PayloadClient::follow).
///
/// The node closes the connection after an hour without a read. Resume with a
/// [`Cursor`](gossip_protocol::Cursor) then, as after a restart of the node.
#[derive(Debug)]
pub struct Follower(pub(super) Client);

impl Follower {
    /// Returns the next items. The batch is empty if nothing arrived within half a second.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn read(&mut self) -> Result<Batch, Error> {
        self.0.write(&PayloadRequest::Read)?;
        match self.read_frame()? {
            PayloadResponse::Batch(batch) => Ok(batch),
            // A change of connectivity (the node is cut off or has caught up) is not part of a
            // batch's encoding, so it comes in a separate frame before the batch.
            PayloadResponse::Named(Some(fields)) => match (self.read_frame()?, fields.decode()) {
                (PayloadResponse::Batch(mut batch), Some(connectivity)) => {
                    batch.connectivity = connectivity;
                    Ok(batch)
                }
                _ => Err(Error::Rubbish(self.0.addr)),
            },
            PayloadResponse::Busy => Err(Error::Busy(self.0.addr)),
            _ => Err(Error::Rubbish(self.0.addr)),
        }
    }

    fn read_frame(&mut self) -> Result<PayloadResponse, Error> {
        let Client { stream, addr, timeout } = &mut self.0;
        let bytes = frame::read_bytes(&mut timed(stream, *timeout), RESPONSE_BYTES_MAX);
        let bytes = bytes.map_err(classify(*addr, *timeout))?;
        // A frame that begins with the variant number `BATCH` has its own decoder.
        match bytes.strip_prefix(&[BATCH]).and_then(Batch::decode) {
            Some(batch) => Ok(PayloadResponse::Batch(batch)),
            None => codec::decode(&bytes).map_err(|_| Error::Rubbish(*addr)),
        }
    }
}
