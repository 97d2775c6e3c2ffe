//! A blocking client for binary and large messages.

use std::io::{Read, Write};
use std::net::SocketAddr;
use std::time::Duration;

use crossbeam_channel::after;
use gossip_protocol::{
    Holding, MESSAGE_BYTES_MAX, MessageId, Refused, TrafficCounters, TransportStatus,
};

use super::{EXCERPT_BYTES_MAX, Excerpt, PayloadRequest, PayloadResponse, VERSION};
use crate::control::client::{Client, Error, Subscription, failed};
use crate::control::{self, Request, Response, Token, frame};

/// The shortest timeout for a step of a transfer. The node responds at least every two seconds.
const STEP_TIMEOUT_MIN: Duration = Duration::from_secs(5);
/// By then the node has disconnected any client that stopped reading a payload.
const DOWNLOAD_WAIT_MAX: Duration = Duration::from_secs(30);

/// A connection to one node, for sending and reading any payload. Every step has a timeout.
///
/// It also works with a node of release 577b404, within that release's limits. The node closes a
/// connection that is idle for [`IDLE_TIMEOUT`](crate::control::server::IDLE_TIMEOUT).
#[derive(Debug)]
pub struct PayloadClient {
    client: Client,
    is_old: bool,
}

/// Why [`PayloadClient::send`] failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// The message was not sent. [`Refused::Full`] means that the caller stopped waiting.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// The message was not sent, because the node's control port predates binary and large payloads.
    #[error("it runs an older release, which accepts only UTF-8 texts of up to 60,000 bytes")]
    Unsupported,
    /// The connection failed. The message may have been sent.
    #[error(transparent)]
    Control(#[from] Error),
}

impl PayloadClient {
    /// Connects like [`Client::connect`].
    ///
    /// # Errors
    ///
    /// The same as [`Client::connect`].
    pub fn connect(addr: SocketAddr, token: &Token, timeout: Duration) -> Result<Self, Error> {
        match Client::connect_as(VERSION, addr, token, timeout) {
            Err(Error::OtherVersion(_, control::VERSION)) => {
                Ok(Self { client: Client::connect(addr, token, timeout)?, is_old: true })
            }
            client => Ok(Self { client: client?, is_old: false }),
        }
    }

    /// Whether the node accepts payloads that are binary or large.
    #[must_use]
    pub fn supports_any_payload(&self) -> bool {
        !self.is_old
    }

    /// Like [`Client::ask`], with large payloads cut. While senders are held for a slow peer,
    /// [`Request::Send`] is refused with [`Refused::Full`] after two seconds; send it again.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn ask(&mut self, request: Request) -> Result<Excerpt, Error> {
        if self.is_old {
            return self.client.ask(&request).map(Excerpt::of);
        }
        match self.exchange(&PayloadRequest::Ask(request))? {
            PayloadResponse::Excerpt(Excerpt { response, payload_bytes }) => {
                Ok(Excerpt { response: self.client.accept(response)?, payload_bytes })
            }
            _ => Err(self.rubbish()),
        }
    }

    /// Broadcasts any bytes as one message, and returns its id once the node has accepted it. A
    /// payload above the node's limit is refused before it is transferred.
    ///
    /// This waits for as long as senders are held for a slow peer, and while the node is taking
    /// four other large payloads. `keep_waiting` is called every one or two seconds meanwhile.
    ///
    /// # Errors
    ///
    /// See [`SendError`].
    pub fn send(
        &mut self,
        payload: &[u8],
        relays: u8,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<MessageId, SendError> {
        self.client.raise_timeout(STEP_TIMEOUT_MIN)?;
        if payload.len() <= EXCERPT_BYTES_MAX
            && let Ok(text) = std::str::from_utf8(payload)
        {
            loop {
                return match self.ask(Request::Send { texts: vec![text.into()], relays })?.response
                {
                    Response::Sent { ids, .. } if !ids.is_empty() => Ok(ids[0]),
                    Response::Sent { refused: Some(Refused::Full), .. } if keep_waiting() => {
                        continue;
                    }
                    Response::Sent { refused: Some(refused), .. } => Err(refused.into()),
                    _ => Err(self.rubbish().into()),
                };
            }
        }
        if self.is_old {
            return Err(SendError::Unsupported);
        }
        let request = PayloadRequest::Send { bytes: payload.len() as u64, relays };
        let mut response = self.exchange(&request)?;
        loop {
            response = match response {
                PayloadResponse::Wait if keep_waiting() => self.exchange(&request)?,
                PayloadResponse::Wait => return Err(Refused::Full.into()),
                PayloadResponse::Proceed => {
                    let Client { stream, addr, timeout } = &mut self.client;
                    stream.write_all(payload).map_err(failed(*addr, *timeout))?;
                    self.read()?
                }
                PayloadResponse::Held => self.exchange(&keep_waiting())?,
                PayloadResponse::Sent(id) => return Ok(id),
                PayloadResponse::Refused(refused) => return Err(refused.into()),
                _ => return Err(self.rubbish().into()),
            };
        }
    }

    /// Asks whether the node accepts a payload of this length, without sending one. The node counts
    /// a refusal as it would for the message.
    ///
    /// # Errors
    ///
    /// See [`SendError`].
    pub fn check_length(&mut self, bytes: u64) -> Result<(), SendError> {
        if self.is_old {
            return Err(SendError::Unsupported);
        }
        match self.exchange(&PayloadRequest::Check { bytes })? {
            PayloadResponse::Proceed => Ok(()),
            PayloadResponse::Refused(refused) => Err(refused.into()),
            _ => Err(self.rubbish().into()),
        }
    }

    /// Returns a message's whole payload, or `None` if the node does not retain it.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`]. While the node is handing out four other payloads, this retries
    /// for up to 30 seconds.
    pub fn payload(&mut self, id: MessageId) -> Result<Option<Vec<u8>>, Error> {
        if self.is_old {
            return match self.client.ask(&Request::Message(id))? {
                Response::Message(Holding::Held(message, _)) => Ok(Some(message.payload)),
                Response::Message(_) => Ok(None),
                _ => Err(self.rubbish()),
            };
        }
        self.client.raise_timeout(STEP_TIMEOUT_MIN)?;
        let over = after(DOWNLOAD_WAIT_MAX);
        loop {
            match self.exchange(&PayloadRequest::Get(id))? {
                PayloadResponse::Wait if over.try_recv().is_err() => {}
                PayloadResponse::Wait => return Err(Error::Busy(self.client.addr)),
                PayloadResponse::NotRetained => return Ok(None),
                PayloadResponse::Payload { bytes } if bytes <= MESSAGE_BYTES_MAX as u64 => {
                    let mut payload = vec![0; bytes as usize];
                    let Client { stream, addr, timeout } = &mut self.client;
                    let read = frame::timed(stream, *timeout).read_exact(&mut payload);
                    return read.map(|()| Some(payload)).map_err(failed(*addr, *timeout));
                }
                _ => return Err(self.rubbish()),
            }
        }
    }

    /// Returns the state of congestion control, large messages and slow peers, or `None` if the
    /// node's release does not report it.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn transport_status(&mut self) -> Result<Option<TransportStatus>, Error> {
        if self.is_old {
            return Ok(None);
        }
        match self.exchange(&PayloadRequest::Transport)? {
            PayloadResponse::Transport(status) => Ok(Some(*status)),
            _ => Err(self.rubbish()),
        }
    }

    /// Returns the datagrams that the node has sent, by purpose, or `None` if it runs release
    /// 577b404, which does not count them.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn traffic(&mut self) -> Result<Option<TrafficCounters>, Error> {
        if self.is_old {
            return Ok(None);
        }
        match self.exchange(&PayloadRequest::Traffic)? {
            PayloadResponse::Traffic(traffic) => Ok(Some(traffic)),
            _ => Err(self.rubbish()),
        }
    }

    /// Like [`Client::subscribe`], with large payloads cut.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn subscribe(mut self) -> Result<ExcerptSubscription, Error> {
        if self.ask(Request::Subscribe)?.response != Response::Done {
            return Err(self.rubbish());
        }
        let (addr, is_old) = (self.client.addr, self.is_old);
        Ok(ExcerptSubscription { events: self.client.into_subscription()?, addr, is_old })
    }

    fn exchange(&mut self, request: &impl serde::Serialize) -> Result<PayloadResponse, Error> {
        self.client.write(request)?;
        self.read()
    }

    fn read(&mut self) -> Result<PayloadResponse, Error> {
        match self.client.read_frame()? {
            PayloadResponse::Busy => Err(Error::Busy(self.client.addr)),
            response => Ok(response),
        }
    }

    fn rubbish(&self) -> Error {
        Error::Rubbish(self.client.addr)
    }
}

/// A stream of events from a node, with large payloads cut.
#[derive(Debug)]
pub struct ExcerptSubscription {
    events: Subscription,
    addr: SocketAddr,
    is_old: bool,
}

impl ExcerptSubscription {
    /// Like [`Subscription::wait`].
    ///
    /// # Errors
    ///
    /// The same as [`Subscription::wait`].
    pub fn wait(&mut self) -> Result<Excerpt, Error> {
        if self.is_old {
            return self.events.wait().map(Excerpt::of);
        }
        match self.events.read_frame()? {
            PayloadResponse::Excerpt(excerpt) => Ok(excerpt),
            _ => Err(Error::Rubbish(self.addr)),
        }
    }
}
