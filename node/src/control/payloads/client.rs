//! The blocking client that makes every control request.
//!
//! The client adapts to the node's release:
//!
//! - Release 0.1.0 (commit 577b404) has only protocol 11. The client uses
//!   plain [`Request`]s, and returns `None` or [`SendError::Unsupported`] for anything else.
//! - Release 0.1.1 has protocols 12 and 13, but closes the connection on a named request. The
//!   client reconnects and treats the request as unknown.
//! - Later releases answer named requests, or reply that they do not know the name.
//!
//! A *named request* is identified by a string, so that releases can add requests. A payload is
//! *large* above 64 KiB, and an *excerpt* is a response whose payloads are cut to that length; see
//! the [parent module](super). Senders are *held* while a slow peer causes back-pressure.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr};
use std::time::Duration;

use crossbeam_channel::after;
use gossip_protocol::{
    Confirmed, Connectivity, DeliveryStatus, Holding, MESSAGE_BYTES_MAX, MemberInfo, Message,
    MessageId, NodeOptions, PartitionWait, Position, Query, Refused, Reports, RetainError,
    SecurityStatus, Stamp, StartAt, Statistics, StrategyChoice, Survey, Topic, TrafficCounters,
    TransportStatus, UnknownValues,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{
    CATCH_UP_WAIT, CONFIRM, CONNECTIVITY, EXCERPT_BYTES_MAX, Excerpt, FOLLOW_OPTIONS,
    FollowOptions, Follower, KNOWS_STAMPS, PARTITION_WAITS, PayloadRequest, PayloadResponse,
    REPLICAS_WAIT_MAX, RETAIN, RETAINED, StampWait, UNKNOWN_RETAINED, UNKNOWN_VALUES, UNSAVED,
    VERSION, WAS_UNORDERED,
};
use crate::confirm_request::ConfirmRequest;
use crate::control::activity::{ACTIVITY, Activity, ActivityCursor};
use crate::control::client::{Client, Error, Subscription, classify};
use crate::control::fields::Fields;
use crate::control::{
    self, RESPONSE_BYTES_MAX, Request, Response, StorageFailure, Token, cluster, frame,
};
use crate::listener::timed;
use crate::retained;
use crate::runtime::admission::SEND_TIMEOUT;
use crate::runtime::clock;

/// The shortest timeout for a step of a transfer. The node responds at least every two seconds.
const STEP_TIMEOUT_MIN: Duration = Duration::from_secs(5);
/// The shortest timeout for a send. It is longer than the node itself waits for the send window and
/// the disk.
const SEND_TIMEOUT_MIN: Duration = Duration::from_secs(SEND_TIMEOUT.as_secs() + 1);
/// How long a download is retried. Within this time the node disconnects any client that has
/// stalled in a download, which makes room for another download.
const DOWNLOAD_WAIT_MAX: Duration = Duration::from_secs(30);
/// The most positions of a cursor in one request.
const POSITIONS_MAX: usize = 16_384;

/// A connection to one node, for any request and any payload. Every step has a timeout.
///
/// It also works with nodes of earlier releases, within their limits. The node closes a
/// connection that is idle for [`IDLE_TIMEOUT`](crate::control::server::IDLE_TIMEOUT).
#[derive(Debug)]
pub struct PayloadClient {
    client: Client,
    /// The protocol version of `client`; `None` if it is closed and the next request reconnects.
    version: Option<u32>,
    token: Token,
    /// Whether the node runs release 0.1.0 (577b404), which has only protocol 11.
    is_release_0_1_0: bool,
    topic: Topic,
    /// Whether messages are sent as retained ones.
    retains: bool,
    /// See [`PayloadClient::set_stamp_wait`].
    must_win: bool,
    stamp_timeout: Option<Duration>,
}

/// Why [`PayloadClient::send`] failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// The message was not sent. [`Refused::Full`] means that the caller stopped waiting.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// The message was not sent, because the node's control port predates topics, and binary and
    /// large payloads.
    #[error(
        "it runs an older release, which accepts only UTF-8 texts of up to 60,000 bytes, without a topic"
    )]
    Unsupported,
    /// The node cannot write to its data directory.
    #[error(transparent)]
    Storage(#[from] StorageFailure),
    /// The connection failed. The message may have been sent.
    #[error(transparent)]
    Control(#[from] Error),
    /// The retained message was not sent, because it has no topic or exceeds a limit.
    #[error(transparent)]
    Retain(#[from] RetainError),
}

impl PayloadClient {
    /// Connects like [`Client::connect`].
    ///
    /// # Errors
    ///
    /// The same as [`Client::connect`].
    pub fn connect(addr: SocketAddr, token: &Token, timeout: Duration) -> Result<Self, Error> {
        let (client, version) = match Client::connect_as(VERSION, addr, token, timeout) {
            Err(Error::OtherVersion(_, control::VERSION)) => {
                (Client::connect(addr, token, timeout)?, control::VERSION)
            }
            client => (client?, VERSION),
        };
        let is_release_0_1_0 = version != VERSION;
        let topic = Topic::default();
        Ok(Self {
            client,
            version: Some(version),
            token: *token,
            is_release_0_1_0,
            topic,
            retains: false,
            must_win: false,
            stamp_timeout: None,
        })
    }

    /// Whether the node accepts payloads that are binary or large.
    #[must_use]
    pub fn supports_any_payload(&self) -> bool {
        !self.is_release_0_1_0
    }

    /// Like [`Client::ask`], with large payloads cut. While senders are held for a slow peer,
    /// [`Request::Send`] is refused with [`Refused::Full`] after two seconds; send it again.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn ask(&mut self, request: Request) -> Result<Excerpt, Error> {
        if self.is_release_0_1_0 {
            return self.client.ask(&request).map(Excerpt::of);
        }
        match self.exchange(&PayloadRequest::Ask(request))? {
            PayloadResponse::Excerpt(excerpt) => {
                Ok(Excerpt { response: self.client.check_response(excerpt.response)?, ..excerpt })
            }
            _ => Err(self.unexpected_response()),
        }
    }

    /// Sets the topic for [`PayloadClient::send`] and [`PayloadClient::send_texts`].
    pub fn set_topic(&mut self, topic: Topic) {
        self.topic = topic;
    }

    /// Makes all later sends set retained values, where an empty payload clears the value. Returns
    /// `false` if the node's release does not support retained values, in which case those sends
    /// fail. Not a stable API.
    #[doc(hidden)]
    pub fn retain(&mut self) -> Result<bool, Error> {
        self.retains = true;
        let answer: Option<()> = match self.must_win {
            true => self.ask_named(RETAIN, &true)?,
            false => self.ask_named(RETAIN, &StampWait { timeout: self.stamp_timeout })?,
        };
        Ok(answer.is_some())
    }

    /// Sets how retained sends wait for the cluster's highest stamp. If they `must_win`, the caller
    /// must limit that wait. Otherwise they go ahead after `timeout` or the discovery time, unless
    /// the node runs release 0.1.3. Not a stable API.
    #[doc(hidden)]
    pub fn set_stamp_wait(
        &mut self,
        must_win: bool,
        timeout: Option<Duration>,
    ) -> Result<(), Error> {
        self.must_win = must_win || self.was_unordered()?.is_none();
        self.stamp_timeout = timeout;
        Ok(())
    }

    /// Returns whether this connection has set a value without the cluster's highest stamp, or
    /// `None` before release 0.1.4. Not a stable API.
    #[doc(hidden)]
    pub fn was_unordered(&mut self) -> Result<Option<bool>, Error> {
        self.ask_named(WAS_UNORDERED, &())
    }

    /// Returns what the node is waiting for, if it has not caught up and its release says so. Not a
    /// stable API.
    #[doc(hidden)]
    pub fn catch_up_wait(&mut self) -> Result<Option<String>, Error> {
        Ok(self.ask_named::<Option<String>>(CATCH_UP_WAIT, &())?.flatten())
    }

    /// Returns the node's long waits through a partition, if its release says so. Not a stable API.
    #[doc(hidden)]
    pub fn partition_waits(&mut self) -> Result<Option<Vec<PartitionWait>>, Error> {
        let waits = self.ask_named::<Vec<Fields>>(PARTITION_WAITS, &())?;
        Ok(waits.and_then(|waits| waits.iter().map(Fields::decode).collect()))
    }

    /// Returns whether the node holds retained sends, because it has yet to learn the cluster's
    /// highest stamp. Not a stable API.
    #[doc(hidden)]
    pub fn holds_retained(&mut self) -> Result<bool, Error> {
        Ok(self.ask_named(KNOWS_STAMPS, &())? == Some(false))
    }

    /// Like [`Client::connectivity`], but also `None` for release 0.1.2, which may say that it has
    /// caught up while it lacks values. Not a stable API.
    #[doc(hidden)]
    pub fn verified_connectivity(&mut self) -> Result<Option<Connectivity>, Error> {
        self.ask_named::<bool>(KNOWS_STAMPS, &())?.map_or(Ok(None), |_| self.connectivity())
    }

    /// Sends a request that submits messages. The node applies [`RETAIN`] only to the next request
    /// on the same connection, so it is repeated before every retained send.
    fn submit(&mut self, request: &impl Serialize) -> Result<PayloadResponse, SendError> {
        if self.retains && !self.retain()? {
            return Err(SendError::Unsupported);
        }
        Ok(self.exchange(request)?)
    }

    /// Returns the node's retained values whose topics begin with `prefix`, or `None` if its
    /// release does not support retained values. Not a stable API.
    #[doc(hidden)]
    pub fn retained(&mut self, prefix: &str) -> Result<Option<Vec<Message>>, Error> {
        let mut is_supported = true;
        let values = retained::collect(|after| {
            let page = self.ask_named(RETAINED, &(prefix, after))?;
            is_supported &= page.is_some();
            Ok(page.unwrap_or_default())
        })?;
        Ok(is_supported.then_some(values))
    }

    /// Returns the matching topics whose value the node knows that it lacks. The empty topic stands
    /// for any that are not named. Not a stable API.
    #[doc(hidden)]
    pub fn unknown_retained(
        &mut self,
        topic: Option<&Topic>,
        is_prefix: bool,
    ) -> Result<UnknownValues, Error> {
        if let Some(unknown) = self.ask_named(UNKNOWN_VALUES, &(topic, is_prefix))? {
            return Ok(unknown);
        }
        let mut unknown = UnknownValues::default();
        unknown.topics = self.ask_named(UNKNOWN_RETAINED, &(topic, is_prefix))?.unwrap_or_default();
        Ok(unknown)
    }

    /// Returns whether the node is up to date, or `None` if its release does not report it. Not a
    /// stable API.
    #[doc(hidden)]
    pub fn connectivity(&mut self) -> Result<Option<Connectivity>, Error> {
        Ok(self.ask_named::<Option<Connectivity>>(CONNECTIVITY, &())?.flatten())
    }

    /// Broadcasts short texts in order, with at most `relays` copies of each per link. The node may
    /// accept only the first few. Returns their ids and, if the next text was refused, the reason.
    /// Resend the rest if there is no refusal or it is [`Refused::Full`].
    ///
    /// A node takes up to 16,384 texts in one call, and syncs its data directory once for them.
    /// Their ids need not be consecutive. The texts must fit
    /// [`FRAME_BYTES_MAX`](control::FRAME_BYTES_MAX) together.
    ///
    /// # Errors
    ///
    /// See [`SendError`]. Refusals are part of the result.
    pub fn send_texts(
        &mut self,
        texts: Vec<String>,
        relays: u8,
    ) -> Result<(Vec<MessageId>, Option<Refused>), SendError> {
        self.send_borrowed_texts(&texts.iter().map(String::as_str).collect::<Vec<_>>(), relays)
    }

    /// Like [`PayloadClient::send_texts`], for a caller that keeps the texts to offer them again.
    #[doc(hidden)]
    pub fn send_borrowed_texts(
        &mut self,
        texts: &[&str],
        relays: u8,
    ) -> Result<(Vec<MessageId>, Option<Refused>), SendError> {
        self.client.raise_timeout(SEND_TIMEOUT_MIN)?;

        if self.is_release_0_1_0 && (self.retains || !self.topic.is_empty()) {
            return Err(SendError::Unsupported);
        }
        if self.is_release_0_1_0 {
            let texts = texts.iter().map(|text| (*text).to_owned()).collect();
            return match self.client.ask(&Request::Send { texts, relays })? {
                Response::Sent { ids, refused } => Ok((ids, refused)),
                _ => Err(self.unexpected_response().into()),
            };
        }

        // This tuple encodes like `PayloadRequest::SendTexts`, without copying the texts.
        match self.submit(&(super::SEND_TEXTS, texts, relays, self.topic.clone()))? {
            PayloadResponse::SentTexts { ids, refused } => Ok((ids, refused)),
            PayloadResponse::NotRetainable(error) => Err(error.into()),
            PayloadResponse::StorageFailed(failure) => Err(self.storage_error_with_ids(failure)),
            _ => Err(self.unexpected_response().into()),
        }
    }

    /// Waits until `wanted` other nodes hold a message, or for `timeout`. Returns the number of
    /// known holders, or `None` if the node runs release 0.1.0, which does not report it.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn replicas(
        &mut self,
        id: MessageId,
        wanted: u64,
        timeout: Duration,
    ) -> Result<Option<u64>, Error> {
        if self.is_release_0_1_0 {
            return Ok(None);
        }

        let until = clock::monotonic() + timeout;
        loop {
            let timeout = until.since(clock::monotonic()).min(REPLICAS_WAIT_MAX);
            self.client.raise_timeout(timeout + STEP_TIMEOUT_MIN)?;
            match self.exchange(&PayloadRequest::Replicas { id, wanted, timeout })? {
                // One request waits at most `REPLICAS_WAIT_MAX`, so ask again while time is left.
                PayloadResponse::Replicas(count)
                    if count < wanted && clock::monotonic() < until => {}
                PayloadResponse::Replicas(count) => return Ok(Some(count)),
                _ => return Err(self.unexpected_response()),
            }
        }
    }

    /// Returns whether the node's release has [`PayloadClient::confirmed`]. Not a stable API.
    #[doc(hidden)]
    pub fn confirms_ranges(&mut self) -> Result<bool, Error> {
        Ok(self.ask_named::<Confirmed>(CONFIRM, &ConfirmRequest::default())?.is_some())
    }

    /// Returns how many of `ids`, from the first on, `wanted` other nodes hold. It waits for the first
    /// for `timeout`, but at most a second. Not a stable API.
    #[doc(hidden)]
    pub fn confirmed(
        &mut self,
        ids: &[MessageId],
        wanted: u64,
        timeout: Duration,
    ) -> Result<Confirmed, Error> {
        self.client.raise_timeout(STEP_TIMEOUT_MIN)?;
        let request = ConfirmRequest::new(ids, wanted.try_into().unwrap_or(usize::MAX), timeout);

        let mut answer: Option<Confirmed> = self.ask_named(CONFIRM, &request)?;
        // `ask_named` has reconnected. The node may only have closed an idle connection.
        if answer.is_none()
            && let Some(node) = self.member()?
            && ids.last().is_some_and(|id| id.origin.incarnation == node.incarnation)
        {
            answer = self.ask_named(CONFIRM, &request)?;
        }

        match answer {
            Some(confirmed) if confirmed.messages <= ids.len() as u64 => Ok(confirmed),
            Some(_) => Err(self.unexpected_response()),
            None => Err(Error::Closed(self.client.addr)),
        }
    }

    /// Returns the node's gaps and the state of its storage, or `None` if it runs release 0.1.0.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn delivery_status(&mut self) -> Result<Option<DeliveryStatus>, Error> {
        if self.is_release_0_1_0 {
            return Ok(None);
        }
        match self.exchange(&PayloadRequest::Delivery)? {
            PayloadResponse::Delivery(status) => Ok(Some(status)),
            _ => Err(self.unexpected_response()),
        }
    }

    /// Returns the node's key fingerprints and encryption, or `None` if it runs release 0.1.0.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn security_status(&mut self) -> Result<Option<SecurityStatus>, Error> {
        if self.is_release_0_1_0 {
            return Ok(None);
        }
        match self.exchange(&PayloadRequest::Security)? {
            PayloadResponse::Security(status) => Ok(Some(status)),
            _ => Err(self.unexpected_response()),
        }
    }

    /// Subscribes to one topic, or to all if `topic` is `None`. Returns `None` if the node runs
    /// release 0.1.0, or if `start` is [`StartAt::Retained`] and the node does not support that.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn follow(self, topic: Option<Topic>, start: &StartAt) -> Result<Option<Follower>, Error> {
        self.follow_with(topic, start, FollowOptions::default())
    }

    /// Like [`PayloadClient::follow`], with options. A node of release 0.1.1 supports none of them:
    /// `since` is then ignored, and any other option makes this return `None`.
    #[doc(hidden)]
    pub fn follow_with(
        mut self,
        topic: Option<Topic>,
        start: &StartAt,
        options: FollowOptions,
    ) -> Result<Option<Follower>, Error> {
        if self.is_release_0_1_0 {
            return Ok(None);
        }

        let is_retained = *start == StartAt::Retained;
        let options = FollowOptions { prunes_cursor: true, is_retained, ..options };
        let needs_options = is_retained || options.is_prefix || options.reports_connectivity;
        if self.ask_named::<()>(FOLLOW_OPTIONS, &options)?.is_none() && needs_options {
            return Ok(None);
        }

        self.client.raise_timeout(STEP_TIMEOUT_MIN)?;
        let positions: Vec<Position> = match start {
            StartAt::Cursor(cursor) => cursor.positions().collect(),
            _ => Vec::new(),
        };
        let seeks = positions.chunks(POSITIONS_MAX).map(|part| PayloadRequest::Seek(part.to_vec()));
        let follow = PayloadRequest::Follow { topic, from_now: *start == StartAt::Now };
        for request in seeks.chain([follow]) {
            if self.exchange(&request)? != PayloadResponse::Proceed {
                return Err(self.unexpected_response());
            }
        }
        Ok(Some(Follower(self.client)))
    }

    /// Broadcasts any bytes as one message, and returns its id once the node has accepted it. A
    /// payload above the node's limit is refused before it is transferred.
    ///
    /// This waits for as long as senders are held for a slow peer, and while the node is taking
    /// four other large payloads. `keep_waiting` is called every one or two seconds meanwhile, and
    /// cancels the send by returning `false`.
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
        self.client.raise_timeout(SEND_TIMEOUT_MIN)?;

        // A short text fits in one request, which every release understands.
        if payload.len() <= EXCERPT_BYTES_MAX
            && let Ok(text) = std::str::from_utf8(payload)
        {
            loop {
                match self.send_texts(vec![text.into()], relays)? {
                    (ids, _) if !ids.is_empty() => return Ok(ids[0]),
                    (_, Some(Refused::Full)) if keep_waiting() => {}
                    (_, Some(refused)) => return Err(refused.into()),
                    _ => return Err(self.unexpected_response().into()),
                }
            }
        }

        if self.is_release_0_1_0 {
            return Err(SendError::Unsupported);
        }
        let topic = self.topic.clone();
        let request = PayloadRequest::Send { bytes: payload.len() as u64, relays, topic };
        let mut response = self.submit(&request)?;

        loop {
            response = match response {
                PayloadResponse::Wait if keep_waiting() => self.submit(&request)?,
                PayloadResponse::Wait => return Err(Refused::Full.into()),
                PayloadResponse::Proceed => {
                    let Client { stream, addr, timeout } = &mut self.client;
                    stream.write_all(payload).map_err(classify(*addr, *timeout))?;
                    self.read()?
                }
                // The node asks whether to keep waiting, and the reply is a bare `bool`.
                PayloadResponse::Held => self.exchange(&keep_waiting())?,
                PayloadResponse::Sent(id) => return Ok(id),
                PayloadResponse::NotRetainable(error) => return Err(error.into()),
                PayloadResponse::StorageFailed(failure) => {
                    return Err(self.storage_error_with_ids(failure));
                }
                PayloadResponse::Refused(refused) => return Err(refused.into()),
                _ => return Err(self.unexpected_response().into()),
            };
        }
    }

    /// Fetches the ids of the messages that were relayed before the failure, if the node reports
    /// them, and returns the failure as an error.
    fn storage_error_with_ids(&mut self, mut failure: StorageFailure) -> SendError {
        if failure.was_relayed {
            failure.ids = self.ask_named(UNSAVED, &()).ok().flatten().unwrap_or_default();
        }
        failure.into()
    }

    /// Asks whether the node accepts a payload of this length, without sending one. The node counts
    /// a refusal as it would for the message.
    ///
    /// # Errors
    ///
    /// See [`SendError`].
    pub fn check_length(&mut self, bytes: u64) -> Result<(), SendError> {
        if self.is_release_0_1_0 {
            return Err(SendError::Unsupported);
        }
        match self.exchange(&PayloadRequest::Check { bytes })? {
            PayloadResponse::Proceed => Ok(()),
            PayloadResponse::Refused(refused) => Err(refused.into()),
            _ => Err(self.unexpected_response().into()),
        }
    }

    /// Returns a message's whole payload, or `None` if the node does not retain it.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`]. While the node is handing out four other payloads, this retries
    /// for up to 30 seconds.
    pub fn payload(&mut self, id: MessageId) -> Result<Option<Vec<u8>>, Error> {
        if self.is_release_0_1_0 {
            return match self.client.ask(&Request::Message(id))? {
                Response::Message(Holding::Held(message, _)) => Ok(Some(message.payload)),
                Response::Message(_) => Ok(None),
                _ => Err(self.unexpected_response()),
            };
        }

        self.client.raise_timeout(STEP_TIMEOUT_MIN)?;
        let deadline = after(DOWNLOAD_WAIT_MAX);
        loop {
            match self.exchange(&PayloadRequest::Get(id))? {
                PayloadResponse::Wait if deadline.try_recv().is_err() => {}
                PayloadResponse::Wait => return Err(Error::Busy(self.client.addr)),
                PayloadResponse::NotRetained => return Ok(None),
                PayloadResponse::Payload { bytes } if bytes <= MESSAGE_BYTES_MAX as u64 => {
                    let mut payload = vec![0; bytes as usize];
                    let Client { stream, addr, timeout } = &mut self.client;
                    let read = timed(stream, *timeout).read_exact(&mut payload);
                    return read.map(|()| Some(payload)).map_err(classify(*addr, *timeout));
                }
                _ => return Err(self.unexpected_response()),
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
        if self.is_release_0_1_0 {
            return Ok(None);
        }
        match self.exchange(&PayloadRequest::Transport)? {
            PayloadResponse::Transport(status) => Ok(Some(*status)),
            _ => Err(self.unexpected_response()),
        }
    }

    /// Returns the datagrams that the node has sent, by purpose, or `None` if it runs release
    /// 0.1.0, which does not count them.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn traffic(&mut self) -> Result<Option<TrafficCounters>, Error> {
        if self.is_release_0_1_0 {
            return Ok(None);
        }
        match self.exchange(&PayloadRequest::Traffic)? {
            PayloadResponse::Traffic(traffic) => Ok(Some(traffic)),
            _ => Err(self.unexpected_response()),
        }
    }

    /// Returns what the node has done since `cursor`, or `None` if its release lacks the request.
    /// Not a stable API.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    #[doc(hidden)]
    pub fn activity(&mut self, cursor: Option<ActivityCursor>) -> Result<Option<Activity>, Error> {
        self.ask_named(ACTIVITY, &cursor)
    }

    /// Returns the node's counters and gauges. Those that its release lacks are absent.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn statistics(&mut self) -> Result<Statistics, Error> {
        if let Some(statistics) = self.ask_named("statistics", &())? {
            return Ok(statistics);
        }
        // An older node has no such request, so assemble the statistics from its separate reports.
        let Response::Status(status) = self.ask(Request::Status)?.response else {
            return Err(self.unexpected_response());
        };
        Ok(Reports {
            status: Some(&status),
            transport: self.transport_status()?.as_ref(),
            traffic: self.traffic()?.as_ref(),
            delivery: self.delivery_status()?.as_ref(),
            security: self.security_status()?.as_ref(),
            recorded: None,
        }
        .statistics())
    }

    /// Returns the node's options, or `None` if its release does not report them.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn options(&mut self) -> Result<Option<NodeOptions>, Error> {
        self.ask_named("options", &())
    }

    /// Returns the highest stamp of the stored messages, or `None` if there are none or the node's
    /// release does not report it.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    #[doc(hidden)]
    pub fn highest_stamp(&mut self) -> Result<Option<Stamp>, Error> {
        Ok(self.ask_named::<Option<Stamp>>("highest-stamp", &())?.flatten())
    }

    /// Returns the node's description of itself, or `None` if it runs release 0.1.0.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn member(&mut self) -> Result<Option<MemberInfo>, Error> {
        if self.is_release_0_1_0 {
            return Ok(None);
        }
        self.connection(cluster::VERSION)?.member().map(Some)
    }

    /// Like [`ClusterClient::survey`](cluster::ClusterClient::survey). Returns `None` if the node
    /// runs release 0.1.0.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`]. A node closes the connection if its release lacks the query.
    pub fn survey(&mut self, query: Query, timeout: Duration) -> Result<Option<Survey>, Error> {
        if self.is_release_0_1_0 {
            return Ok(None);
        }
        self.connection(cluster::VERSION)?.survey(query, timeout).map(Some)
    }

    /// Returns why the node cannot run a strategy, or `None` if it can.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn strategy_refusal(&mut self, strategy: StrategyChoice) -> Result<Option<String>, Error> {
        if self.is_release_0_1_0 {
            let reason = "its release has no custom strategies";
            return Ok((!strategy.is_built_in()).then(|| reason.into()));
        }
        self.connection(cluster::VERSION)?.strategy_refusal(strategy)
    }

    /// Like [`Client::subscribe`], with large payloads cut.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn subscribe(mut self) -> Result<ExcerptSubscription, Error> {
        if self.ask(Request::Subscribe)?.response != Response::Done {
            return Err(self.unexpected_response());
        }
        let addr = self.client.addr;
        let is_release_0_1_0 = self.is_release_0_1_0;
        Ok(ExcerptSubscription { events: self.client.into_subscription()?, addr, is_release_0_1_0 })
    }

    fn exchange(&mut self, request: &impl Serialize) -> Result<PayloadResponse, Error> {
        self.connection(VERSION)?.write(request)?;
        self.read()
    }

    /// Whether the node has closed the connection, so that a request cannot reach it. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn is_closed(&self) -> bool {
        use rustix::net::{RecvFlags, recv};
        let peeked =
            recv(&self.client.stream.socket, &mut [0], RecvFlags::PEEK | RecvFlags::DONTWAIT);
        matches!(peeked, Ok((0, _)) | Err(rustix::io::Errno::CONNRESET))
    }

    /// Returns a connection with this protocol version. It replaces the previous one, so that a
    /// client never takes more than one of the node's connections.
    fn connection(&mut self, version: u32) -> Result<&mut Client, Error> {
        if self.version != Some(version) {
            let Client { stream, addr, timeout } = &self.client;
            // The node may have closed it already.
            let _ = stream.socket.shutdown(Shutdown::Both);
            self.version = None;
            self.client = Client::connect_as(version, *addr, &self.token, *timeout)?;
            self.version = Some(version);
        }
        Ok(&mut self.client)
    }

    /// Makes a named request. Returns `None` if the node's release lacks it.
    pub(crate) fn ask_named<T: Default + Serialize + DeserializeOwned>(
        &mut self,
        name: &str,
        arguments: &impl Serialize,
    ) -> Result<Option<T>, Error> {
        if self.is_release_0_1_0 {
            return Ok(None);
        }
        let request = PayloadRequest::Named { name: name.into(), fields: Fields::of(arguments) };
        match self.exchange(&request) {
            Ok(PayloadResponse::Named(None)) => Ok(None),
            Ok(PayloadResponse::Named(Some(fields))) => {
                fields.decode().map(Some).ok_or_else(|| self.unexpected_response())
            }
            Ok(_) => Err(self.unexpected_response()),
            // Release 0.1.1 closes the connection. If the node has stopped, reconnecting fails.
            Err(Error::Closed(_)) => {
                self.version = None;
                self.connection(VERSION).map(|_| None)
            }
            Err(error) => Err(error),
        }
    }

    fn read(&mut self) -> Result<PayloadResponse, Error> {
        let Client { stream, addr, timeout } = &mut self.client;
        // Allow a response above the usual frame limit, because a page of retained values may end
        // with a large value.
        let response = frame::read_up_to(&mut timed(stream, *timeout), RESPONSE_BYTES_MAX);
        match response.map_err(classify(*addr, *timeout))? {
            PayloadResponse::Busy => Err(Error::Busy(self.client.addr)),
            response => Ok(response),
        }
    }

    /// The error for a response that does not fit the request.
    fn unexpected_response(&self) -> Error {
        Error::Rubbish(self.client.addr)
    }
}

/// A stream of events from a node, with large payloads cut.
#[derive(Debug)]
pub struct ExcerptSubscription {
    events: Subscription,
    addr: SocketAddr,
    is_release_0_1_0: bool,
}

impl ExcerptSubscription {
    /// Like [`Subscription::wait`].
    ///
    /// # Errors
    ///
    /// The same as [`Subscription::wait`].
    pub fn wait(&mut self) -> Result<Excerpt, Error> {
        if self.is_release_0_1_0 {
            return self.events.wait().map(Excerpt::of);
        }
        match self.events.read_frame()? {
            PayloadResponse::Excerpt(excerpt) => Ok(excerpt),
            _ => Err(Error::Rubbish(self.addr)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};
    use std::{io, thread};

    use gossip_protocol::testing::start;
    use gossip_protocol::{Config, Key, Node, NodeId};

    use super::*;
    use crate::control::channel::Channel;
    use crate::control::handshake::Opening;

    const KEY: Key = Key([1; 32]);

    /// How the control port of another release treats a named request.
    #[derive(Clone, Copy, PartialEq)]
    enum Release {
        /// Release 0.1.0 (577b404) has only protocol 11, and so no named requests.
        V0_1_0,
        /// Release 0.1.1 closes the connection.
        V0_1_1,
        /// A later release replies that it does not know the name.
        Later,
    }

    /// A node that has accepted one message.
    fn node() -> Node {
        let now = clock::now();
        let mut node = Node::new(&Config::new(NodeId(1), start(1), KEY, 1), now);
        node.send(now, b"pear", 1).unwrap();
        node
    }

    /// Serves one connection as `release` would, with only the requests that statistics need.
    fn serve(release: Release, node: &Node, stream: TcpStream) -> io::Result<()> {
        let mut stream = Channel::plain(stream);
        let version = Opening::read(&mut stream, &[Token::of(&KEY)])?.answer(&mut stream)?;
        if release == Release::V0_1_0 && version != Some(control::VERSION) {
            return frame::write(&mut stream, &Response::OtherVersion(control::VERSION));
        }
        frame::write(&mut stream, &Response::Done)?;
        let status = || Response::Status(Box::new(node.status()));
        if release == Release::V0_1_0 {
            assert_eq!(frame::read::<Request>(&mut stream)?, Request::Status);
            return frame::write(&mut stream, &status());
        }
        loop {
            let response = match frame::read(&mut stream)? {
                PayloadRequest::Ask(Request::Status) => {
                    PayloadResponse::Excerpt(Excerpt::of(status()))
                }
                PayloadRequest::Transport => {
                    PayloadResponse::Transport(Box::new(node.transport_status()))
                }
                PayloadRequest::Traffic => PayloadResponse::Traffic(node.traffic()),
                PayloadRequest::Delivery => PayloadResponse::Delivery(node.delivery_status()),
                PayloadRequest::Security => PayloadResponse::Security(node.security_status()),
                PayloadRequest::Named { .. } if release == Release::Later => {
                    PayloadResponse::Named(None)
                }
                _ => return Ok(()),
            };
            frame::write(&mut stream, &response)?;
        }
    }

    /// Fetches the statistics from a mock node that exits after this many connections.
    fn statistics_of(release: Release, connections: usize) -> Result<Statistics, Error> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = listener.local_addr().unwrap();
        let run = move || {
            for stream in listener.incoming().take(connections) {
                // The client ends the exchange by disconnecting.
                let _ = serve(release, &node(), stream.unwrap());
            }
        };
        thread::Builder::new().spawn(run).unwrap();
        PayloadClient::connect(addr, &Token::of(&KEY), Duration::from_secs(60))?.statistics()
    }

    #[test]
    fn statistics_fall_back_to_older_requests() {
        // Release 0.1.1 closes the first connection, so the client needs a second.
        for (release, connections) in [(Release::V0_1_1, 2), (Release::Later, 1)] {
            let statistics = statistics_of(release, connections).unwrap();
            assert_eq!(statistics.get("accepted"), Some(1));
            // One statistic each from the transport, traffic, delivery and security reports.
            for name in ["chunk_bytes_sent", "traffic_idle_bytes", "gaps", "key_exchanges"] {
                assert_eq!(statistics.get(name), Some(0), "{name}");
            }
        }
    }

    #[test]
    fn omits_statistics_that_577b404_lacks() {
        // The first connection is rejected for its protocol version, so the client needs a second.
        let statistics = statistics_of(Release::V0_1_0, 2).unwrap();
        let values = ["accepted", "retained_messages", "gaps"].map(|name| statistics.get(name));
        assert_eq!(values, [Some(1), Some(1), None]);
    }

    /// The mock closes the connection on the named request and then exits, so reconnecting fails.
    #[test]
    fn fails_if_node_stops_during_fallback() {
        assert!(statistics_of(Release::V0_1_1, 1).is_err());
    }
}
