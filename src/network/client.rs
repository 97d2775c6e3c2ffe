//! The connection through which the program makes every control request.

use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use gossip_node::control::client::Error;
use gossip_node::control::payloads::{
    Excerpt, ExcerptSubscription, FollowOptions, Follower, PayloadClient,
};
use gossip_node::control::{Request, Response, Token};
use gossip_protocol::{StartAt, Topic};

/// A connection to a node, whichever control protocols its release has. The methods of
/// [`PayloadClient`] return `None` for what that release lacks.
#[derive(Debug)]
pub(crate) struct Client(PayloadClient);

impl Client {
    /// Connects to a control port. `timeout` applies to each step and to every request.
    pub(crate) fn connect(
        addr: SocketAddr,
        token: &Token,
        timeout: Duration,
    ) -> Result<Self, Error> {
        PayloadClient::connect(addr, token, timeout).map(Self)
    }

    /// Sends a request and waits for its response, in which large payloads are cut.
    pub(crate) fn ask(&mut self, request: &Request) -> Result<Response, Error> {
        Ok(self.excerpt(request.clone())?.response)
    }

    /// Like [`Client::ask`], with the whole length of each payload.
    pub(crate) fn excerpt(&mut self, request: Request) -> Result<Excerpt, Error> {
        self.0.ask(request)
    }

    /// Turns the connection into a stream of events.
    pub(crate) fn subscribe(self) -> Result<ExcerptSubscription, Error> {
        self.0.subscribe()
    }

    /// Turns the connection into a subscription to messages.
    pub(crate) fn follow_with(
        self,
        topic: Option<Topic>,
        start: &StartAt,
        options: FollowOptions,
    ) -> Result<Option<Follower>, Error> {
        self.0.follow_with(topic, start, options)
    }
}

impl Deref for Client {
    type Target = PayloadClient;

    fn deref(&self) -> &PayloadClient {
        &self.0
    }
}

impl DerefMut for Client {
    fn deref_mut(&mut self) -> &mut PayloadClient {
        &mut self.0
    }
}
