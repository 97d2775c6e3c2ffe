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

        let mut connectivity = None;
        let mut unknown = None;
        loop {
            match self.read_frame()? {
                PayloadResponse::Batch(mut batch) => {
                    batch.connectivity = connectivity;
                    batch.unknown = unknown;
                    return Ok(batch);
                }
                // These two are not part of a batch's encoding, so each comes in a frame before it.
                PayloadResponse::Named(Some(fields)) => match (fields.decode(), fields.decode()) {
                    (Some(Some(state)), _) if connectivity.is_none() => connectivity = Some(state),
                    (Some(None), Some(values)) if unknown.is_none() => unknown = Some(values),
                    _ => return Err(Error::Rubbish(self.0.addr)),
                },
                PayloadResponse::Busy => return Err(Error::Busy(self.0.addr)),
                _ => return Err(Error::Rubbish(self.0.addr)),
            }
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
