//! One authenticated connection, on which every step has a timeout.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::Duration;

use crossbeam_channel::after;
use gossip_protocol::codec;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::{Error, classify};
use crate::control::channel::Channel;
use crate::control::handshake::{Challenge, Transcript};
use crate::control::wire::Response;
use crate::control::{FRAME_BYTES_MAX, RESPONSE_BYTES_MAX, Token, frame};
use crate::listener::{self, timed};

/// The delay before reconnecting to a busy node.
const RETRY_DELAY: Duration = Duration::from_millis(5);
/// The client gives up after this many connections have been closed before authentication. Even
/// during a connection flood, a node closes only some connections. If all are closed, the port
/// probably belongs to another program.
const CLOSED_ATTEMPTS_MAX: u32 = 20;

#[derive(Debug)]
pub(super) struct Connection {
    pub(super) stream: Channel,
    pub(super) addr: SocketAddr,
    pub(super) timeout: Duration,
}

impl Connection {
    /// Connects, and asks for the requests of this version.
    pub(super) fn open(
        version: u32,
        addr: SocketAddr,
        token: Token,
        timeout: Duration,
    ) -> Result<Self, Error> {
        let deadline = after(timeout);
        let mut closed_attempts = 0;
        loop {
            let result = Self::handshake(version, addr, token, timeout);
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
    fn handshake(
        version: u32,
        addr: SocketAddr,
        token: Token,
        timeout: Duration,
    ) -> Result<Self, Error> {
        let failed = classify(addr, timeout);
        let mut socket = connect(addr, timeout).map_err(&failed)?;
        let (transcript, opening) = Transcript::begin(&socket, token).map_err(&failed)?;
        frame::write(&mut socket, &opening).map_err(&failed)?;

        let response = frame::read(&mut timed(&mut socket, timeout)).map_err(&failed)?;
        expect_done(addr, response)?;

        let challenge: Challenge =
            frame::read(&mut timed(&mut socket, timeout)).map_err(&failed)?;
        let (nonce, proof) = challenge.ok_or(Error::NotAllowed(addr))?;
        let stream = transcript.respond(socket, nonce, proof, version).map_err(&failed)?;

        let mut connection = Self { stream, addr, timeout };
        expect_done(addr, connection.read()?)?;
        Ok(connection)
    }

    /// Raises the timeout of later reads to at least `min`.
    pub(super) fn raise_timeout(&mut self, min: Duration) -> Result<(), Error> {
        if self.timeout < min {
            self.timeout = min;
            self.stream.socket.set_read_timeout(Some(min)).map_err(self.failed())?;
        }
        Ok(())
    }

    pub(super) fn write(&mut self, value: &impl Serialize) -> Result<(), Error> {
        frame::write(&mut self.stream, value).map_err(self.failed())
    }

    /// Writes a request whose encoding is given in parts.
    pub(super) fn write_parts(&mut self, parts: &[&[u8]]) -> Result<(), Error> {
        frame::write_parts(&mut self.stream, parts, FRAME_BYTES_MAX).map_err(self.failed())
    }

    pub(super) fn read<T: DeserializeOwned>(&mut self) -> Result<T, Error> {
        codec::decode(self.read_undecoded(&mut Vec::new())?).map_err(|_| self.unexpected())
    }

    pub(super) fn read_undecoded<'a>(
        &mut self,
        buffer: &'a mut Vec<u8>,
    ) -> Result<&'a [u8], Error> {
        let bytes = frame::read_into(
            &mut timed(&mut self.stream, self.timeout),
            RESPONSE_BYTES_MAX,
            buffer,
        );
        bytes.map_err(self.failed())
    }

    pub(super) fn write_payload(&mut self, payload: &[u8]) -> Result<(), Error> {
        self.stream.write_all(payload).map_err(self.failed())
    }

    pub(super) fn read_payload(&mut self, bytes: usize) -> Result<Vec<u8>, Error> {
        let mut payload = vec![0; bytes];
        let read = timed(&mut self.stream, self.timeout).read_exact(&mut payload);
        read.map(|()| payload).map_err(self.failed())
    }

    /// The error for a response that does not fit the request.
    pub(super) fn unexpected(&self) -> Error {
        Error::Rubbish(self.addr)
    }

    pub(super) fn failed(&self) -> impl Fn(io::Error) -> Error + use<> {
        classify(self.addr, self.timeout)
    }
}

fn connect(addr: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    let socket = listener::connect(addr, timeout)?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(timeout))?;
    socket.set_write_timeout(Some(timeout))?;
    Ok(socket)
}

/// Checks the node's response to a step of the handshake.
fn expect_done(addr: SocketAddr, response: Response) -> Result<(), Error> {
    match response {
        Response::Done => Ok(()),
        Response::NotAllowed => Err(Error::NotAllowed(addr)),
        Response::OtherVersion(version) => Err(Error::OtherVersion(addr, version)),
        Response::Busy => Err(Error::Busy(addr)),
        _ => Err(Error::Rubbish(addr)),
    }
}
