//! Why a control request failed.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use crate::control::wire::VERSION;
use crate::control::{FRAME_BYTES_MAX, frame};

/// A failed control connection or request. The error messages refer to the node as "it".
///
/// A request that fails with [`TimedOut`](Self::TimedOut), [`Closed`](Self::Closed),
/// [`Busy`](Self::Busy) or [`Io`](Self::Io) may still take effect.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The connection was refused.
    #[error("nothing is listening on its control port {0}")]
    Refused(SocketAddr),
    /// The node did not reply within the timeout.
    #[error("its control port {0} did not respond within {1:?}; it may be paused or overloaded")]
    TimedOut(SocketAddr, Duration),
    /// A protocol error: the reply is malformed or does not fit the request.
    #[error("the program listening on {0} does not speak gossip's control protocol")]
    Rubbish(SocketAddr),
    /// The node rejected the token, because it has a different key.
    #[error("the node on {0} has a different key")]
    NotAllowed(SocketAddr),
    /// The node does not know the request.
    #[error("the node on {0} does not know this request; upgrade it")]
    Outdated(SocketAddr),
    /// The node uses another version of the control protocol.
    #[error("the node on {0} uses control protocol version {1}, but this program uses {VERSION}")]
    OtherVersion(SocketAddr, u32),
    /// The node is overloaded or has too many connections.
    #[error("the node on {0} is overloaded or has too many connections")]
    Busy(SocketAddr),
    /// The node repeatedly closed the connection before any request was sent.
    #[error("it keeps closing new connections to {0}; it may be shutting down")]
    NotLetIn(SocketAddr),
    /// The node closed the connection before replying.
    #[error("it closed the connection to {0} before replying; it may be shutting down")]
    Closed(SocketAddr),
    /// The request exceeds [`FRAME_BYTES_MAX`] and was not sent.
    #[error("the request exceeds the limit of {FRAME_BYTES_MAX} bytes")]
    TooLong,
    /// Any other I/O error.
    #[error("the connection to {0} failed: {1}")]
    Io(SocketAddr, #[source] io::Error),
}

/// Returns a function that converts an I/O or framing error on the connection to `addr`. `timeout`
/// is used only to describe a timeout error.
pub(super) fn classify(addr: SocketAddr, timeout: Duration) -> impl Fn(io::Error) -> Error {
    move |error| match error.kind() {
        ErrorKind::ConnectionRefused => Error::Refused(addr),
        ErrorKind::ConnectionReset
        | ErrorKind::NotConnected
        | ErrorKind::BrokenPipe
        | ErrorKind::UnexpectedEof => Error::Closed(addr),
        ErrorKind::InvalidData => Error::Rubbish(addr),
        ErrorKind::InvalidInput if frame::is_too_long(&error) => Error::TooLong,
        // On macOS, `setsockopt` and `getpeername` give `EINVAL` once the connection is reset.
        ErrorKind::InvalidInput if error.raw_os_error().is_some() => Error::Closed(addr),
        // A read timeout has either kind, depending on the platform.
        ErrorKind::WouldBlock | ErrorKind::TimedOut => Error::TimedOut(addr, timeout),
        _ => Error::Io(addr, error),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn only_an_oversized_frame_is_too_long() {
        let classify = classify(([127, 0, 0, 1], 0).into(), Duration::ZERO);
        let oversized = frame::write(&mut io::sink(), &"x".repeat(FRAME_BYTES_MAX as usize));
        assert_matches!(classify(oversized.unwrap_err()), Error::TooLong);
        assert_matches!(classify(rustix::io::Errno::INVAL.into()), Error::Closed(_));
        // This is how the standard library rejects a timeout of zero.
        assert_matches!(classify(ErrorKind::InvalidInput.into()), Error::Io(..));
    }
}
