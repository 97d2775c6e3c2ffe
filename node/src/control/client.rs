//! A blocking client for a node's control port.

use std::io::{self, BufReader, ErrorKind};
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::thread;
use std::time::Duration;

use crossbeam_channel::after;

use super::channel::Channel;
use super::frame;
use super::handshake::{Challenge, Transcript};
use super::{FRAME_BYTES_MAX, Hello, RESPONSE_BYTES_MAX, Request, Response, Token, VERSION};
use crate::listener::{self, timed};

/// The delay before reconnecting to a busy node.
const RETRY_DELAY: Duration = Duration::from_millis(5);
/// The client gives up after this many connections have been closed before authentication. Even
/// during a connection flood, a node closes only some connections. If all are closed, the port
/// probably belongs to another program.
const CLOSED_ATTEMPTS_MAX: u32 = 20;

/// A connection to one node. Every request has a timeout.
#[derive(Debug)]
pub struct Client {
    pub(super) stream: Channel,
    pub(super) addr: SocketAddr,
    pub(super) timeout: Duration,
}

/// A stream of events from a node.
#[derive(Debug)]
pub struct Subscription {
    stream: BufReader<Channel>,
    addr: SocketAddr,
}

impl Subscription {
    /// Blocks, without a timeout, for the next [`Response::Event`], [`Response::Lost`] or
    /// keep-alive [`Response::Done`].
    ///
    /// # Errors
    ///
    /// Fails if the connection is closed or broken. The subscription is then unusable.
    pub fn wait(&mut self) -> Result<Response, Error> {
        self.read_frame()
    }

    pub(super) fn read_frame<T: serde::de::DeserializeOwned>(&mut self) -> Result<T, Error> {
        let value = frame::read_up_to(&mut self.stream, RESPONSE_BYTES_MAX);
        // The stream has no read timeout, so the duration is only a placeholder.
        value.map_err(classify(self.addr, Duration::ZERO))
    }
}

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
    /// The node rejected the token because it has a different key, or because it runs release
    /// 0.1.2 and the port is forwarded.
    #[error("the node on {0} has a different key, or runs release 0.1.2 behind a forwarded port")]
    NotAllowed(SocketAddr),
    /// The program on the port does not know the handshake.
    #[error(
        "the program on {0} refuses the handshake; if it is a node of 0.1.1 or earlier, upgrade it"
    )]
    NoHandshake(SocketAddr),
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

impl Client {
    /// Connects and authenticates. `timeout` applies to each step and to every later request.
    ///
    /// If the node is busy or closes the connection, this retries until `timeout` expires. That is
    /// safe because no request has been sent yet.
    ///
    /// Both ends prove that they have `token` without sending it. All later traffic is
    /// authenticated but not encrypted. The port may be forwarded, unless the node runs release
    /// 0.1.2.
    ///
    /// # Errors
    ///
    /// Fails if the node is unreachable or stays busy, or rejects the token or protocol version.
    pub fn connect(addr: SocketAddr, token: &Token, timeout: Duration) -> Result<Self, Error> {
        Self::connect_as(VERSION, addr, token, timeout)
    }

    /// Connects with this version in the [`Hello`].
    pub(super) fn connect_as(
        version: u32,
        addr: SocketAddr,
        token: &Token,
        timeout: Duration,
    ) -> Result<Self, Error> {
        let hello = Hello { version, token: *token };
        let deadline = after(timeout);
        let mut closed_attempts = 0;
        loop {
            let result = Self::handshake(addr, &hello, timeout);
            closed_attempts += u32::from(matches!(result, Err(Error::Closed(_))));
            match result {
                Err(Error::Closed(_)) if closed_attempts >= CLOSED_ATTEMPTS_MAX => {
                    return Err(Error::NotLetIn(addr));
                }
                Err(Error::Busy(_) | Error::Closed(_)) if deadline.try_recv().is_err() => {
                    thread::park_timeout(RETRY_DELAY);
                }
                Err(Error::Closed(_)) => return Err(Error::NotLetIn(addr)),
                result => return result,
            }
        }
    }

    /// Makes one attempt to connect and authenticate.
    fn handshake(addr: SocketAddr, hello: &Hello, timeout: Duration) -> Result<Self, Error> {
        let open_stream = || {
            let stream = listener::connect(addr, timeout)?;
            stream.set_nodelay(true)?;
            stream.set_read_timeout(Some(timeout))?;
            stream.set_write_timeout(Some(timeout))?;
            Ok(Channel::plain(stream))
        };
        let stream = open_stream().map_err(classify(addr, timeout))?;

        let mut client = Self { stream, addr, timeout };
        client.prove(hello)?;
        let response = client.read_frame()?;
        match client.check_response(response)? {
            Response::Done => Ok(client),
            _ => Err(Error::Rubbish(addr)),
        }
    }

    /// Checks the node's proof of the token, and sends ours.
    fn prove(&mut self, hello: &Hello) -> Result<(), Error> {
        let addr = self.addr;
        let (transcript, opening) = Transcript::begin(&self.stream.socket, hello.token)
            .map_err(classify(addr, self.timeout))?;
        self.write(&opening)?;
        let response = self.read_frame()?;

        if response == Response::NotAllowed {
            return Err(Error::NoHandshake(addr));
        }
        let Response::Done = self.check_response(response)? else {
            return Err(Error::Rubbish(addr));
        };

        let (nonce, proof) = self.read_frame::<Challenge>()?.ok_or(Error::NotAllowed(addr))?;
        let responded = transcript.respond(&mut self.stream, nonce, proof, hello.version);
        responded.map_err(classify(addr, self.timeout))
    }

    /// Sends a request and waits for its response.
    ///
    /// # Errors
    ///
    /// Fails on a timeout, an I/O error or a busy node. The connection is then unusable.
    pub fn ask(&mut self, request: &Request) -> Result<Response, Error> {
        self.write_request(request)?;
        self.read_response()
    }

    /// The first half of [`Client::ask`], for a caller that pipelines its requests.
    #[doc(hidden)]
    pub fn write_request(&mut self, request: &Request) -> Result<(), Error> {
        self.write(request)
    }

    /// The second half of [`Client::ask`].
    #[doc(hidden)]
    pub fn read_response(&mut self) -> Result<Response, Error> {
        let mut stream = timed(&mut self.stream, self.timeout);
        let response = frame::read_up_to(&mut stream, RESPONSE_BYTES_MAX);
        drop(stream);
        self.check_response(response.map_err(classify(self.addr, self.timeout))?)
    }

    /// Subscribes to the node's future events.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn subscribe(mut self) -> Result<Subscription, Error> {
        match self.ask(&Request::Subscribe)? {
            Response::Done => self.into_subscription(),
            _ => Err(Error::Rubbish(self.addr)),
        }
    }

    /// Converts the connection to an event stream. The node must have confirmed the subscription.
    pub(super) fn into_subscription(self) -> Result<Subscription, Error> {
        // A paused node may be silent indefinitely.
        self.stream.socket.set_read_timeout(None).map_err(classify(self.addr, self.timeout))?;
        Ok(Subscription { stream: BufReader::new(self.stream), addr: self.addr })
    }

    /// Raises the timeout of later reads to at least `min`.
    pub(super) fn raise_timeout(&mut self, min: Duration) -> Result<(), Error> {
        self.timeout = self.timeout.max(min);
        self.stream
            .socket
            .set_read_timeout(Some(self.timeout))
            .map_err(classify(self.addr, self.timeout))
    }

    pub(super) fn write<T: serde::Serialize>(&mut self, value: &T) -> Result<(), Error> {
        frame::write(&mut self.stream, value).map_err(classify(self.addr, self.timeout))
    }

    pub(super) fn read_frame<T: serde::de::DeserializeOwned>(&mut self) -> Result<T, Error> {
        let value = frame::read(&mut timed(&mut self.stream, self.timeout));
        value.map_err(classify(self.addr, self.timeout))
    }

    /// Turns the responses that report a failure into errors.
    pub(super) fn check_response(&self, response: Response) -> Result<Response, Error> {
        match response {
            Response::NotAllowed => Err(Error::NotAllowed(self.addr)),
            Response::OtherVersion(version) => Err(Error::OtherVersion(self.addr, version)),
            Response::Busy => Err(Error::Busy(self.addr)),
            response => Ok(response),
        }
    }
}

impl AsFd for Client {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.socket.as_fd()
    }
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
    use super::*;

    #[test]
    fn only_an_oversized_frame_is_too_long() {
        let classify = classify(([127, 0, 0, 1], 0).into(), Duration::ZERO);
        let oversized = frame::write(&mut io::sink(), &"x".repeat(FRAME_BYTES_MAX as usize));
        assert!(matches!(classify(oversized.unwrap_err()), Error::TooLong));
        assert!(matches!(classify(rustix::io::Errno::INVAL.into()), Error::Closed(_)));
        // This is how the standard library rejects a timeout of zero.
        assert!(matches!(classify(ErrorKind::InvalidInput.into()), Error::Io(..)));
    }
}
