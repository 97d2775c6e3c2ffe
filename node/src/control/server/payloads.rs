//! The node's side of control protocol 13, which
//! [`PayloadClient`](crate::control::payloads::PayloadClient) speaks. In the terms of
//! [`crate::control::payloads`]:
//!
//! - A payload above 64 KiB is *large*. A connection needs one of a few *permits* to hold one.
//! - An *excerpt* is a response whose large payloads are truncated.
//! - A *named request* is identified by a string, so that releases can add requests.

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{
    Cursor, Holding, MessageId, Monotonic, Node, Refused, RetainError, StartAt, Topic, codec,
};

use super::{IDLE_TIMEOUT, SUBSCRIBER_TIMEOUT, Service};
use crate::catch_up_goal::{Goal, Outcome, UNORDERED_WRITE};
use crate::control::channel::Channel;
use crate::control::fields::Fields;
use crate::control::payloads::{
    BATCH, CURSOR_SENDERS_MAX, EXCERPT_BYTES_MAX, Excerpt, FOLLOW_OPTIONS, FollowOptions,
    PayloadRequest, PayloadResponse, Permit, Permits, REPLICAS_WAIT_MAX, RETAIN, StampWait,
    UNSAVED, WAS_UNORDERED,
};
use crate::control::{RESPONSE_BYTES_MAX, Request, Response, Unanswered, frame};
use crate::listener::timed;
use crate::raw_batch::RawBatch;
use crate::runtime::admission::Admitted;
use crate::runtime::clock;

/// How long a request waits for a permit before the client is asked to retry.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a retained send waits for the cluster's stamp before the client is asked to retry.
const STAMP_STEP: Duration = Duration::from_secs(1);
/// The permit timeout for a client whose protocol has no `Wait`. It gets [`Response::Busy`].
const OLD_CLIENT_PERMIT_TIMEOUT: Duration = Duration::from_secs(4);
/// How long the consumer of a subscription may stall before it is disconnected.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(3_600);

/// The result of a send. The outer error means that a message cannot be a retained value, and the
/// inner one that the disk failed. On success it has the accepted ids, and why the next message was
/// refused, if it was.
pub(crate) type Sent = Result<Admitted, RetainError>;
/// Returns a subscription's next batch, which is empty if nothing arrives within a short time.
pub(crate) type ReadBatch<'a> = Box<dyn FnMut() -> Result<RawBatch, Unanswered> + 'a>;

/// How the messages of a request are sent.
#[derive(Clone, Debug)]
pub(crate) struct SendOptions {
    pub(crate) topic: Topic,
    /// The maximum copies of each message that a node may send per link.
    pub(crate) relays: u8,
    /// Whether the messages set retained values.
    pub(crate) retains: bool,
}

/// A payload on its way from a client to the node.
#[derive(Debug)]
pub(crate) struct Upload {
    payload: Vec<u8>,
    /// Present if the payload is large.
    permit: Option<Permit>,
}

impl AsRef<[u8]> for Upload {
    fn as_ref(&self) -> &[u8] {
        &self.payload
    }
}

/// Handles payloads. Shared by all connection threads.
pub(crate) trait PayloadService: Service {
    /// The permits for large payloads from clients.
    fn uploads(&self) -> &Permits;

    /// The permits for large payloads to clients.
    fn downloads(&self) -> &Permits;

    /// Fails if the node accepts no payload of this length.
    fn check(&self, bytes: u64) -> Result<(), Refused>;

    /// Returns a guard for which a stopping node waits briefly, or `None` if it is too late.
    fn exit_guard(&self) -> Option<Arc<crossbeam_channel::Sender<()>>>;

    /// Waits up to `timeout` for the node to reach `goal`.
    fn wait_for(&self, goal: Goal, timeout: Duration) -> Result<Outcome, Unanswered>;

    /// Submits a message. [`Refused::Full`] means that a slow peer is causing back-pressure.
    fn send(&self, upload: Arc<Upload>, options: SendOptions) -> Result<Sent, Unanswered>;

    /// Like [`PayloadService::send`], for as many of `texts` as flow control allows.
    fn send_texts(&self, texts: Vec<String>, options: SendOptions) -> Result<Sent, Unanswered>;

    /// Waits up to `timeout` until `wanted` other nodes hold a message, and returns how many do.
    fn replicas(&self, id: MessageId, wanted: u64, timeout: Duration) -> Result<u64, Unanswered>;

    /// Begins a subscription.
    fn follow(
        &self,
        topic: Option<Topic>,
        start: StartAt,
        options: &FollowOptions,
    ) -> Result<ReadBatch<'_>, Unanswered>;

    /// Builds a response from the node's state.
    fn inspect(&self, read: fn(&Node) -> PayloadResponse) -> Result<PayloadResponse, Unanswered>;

    /// Handles a named request. Returns `None` if it is unknown.
    fn named(&self, name: String, fields: Fields) -> Result<Option<Fields>, Unanswered>;

    /// Like [`Service::answer`], without ever holding a large payload. [`Request::Send`] may be
    /// refused as in [`PayloadService::send`].
    fn excerpt(&self, request: Request) -> Result<Excerpt, Unanswered>;

    /// Like [`Service::subscribe`], without ever holding a large payload.
    fn subscribe_to_excerpts(&self, send: &mut dyn FnMut(Vec<Excerpt>) -> io::Result<()>);
}

/// Serves requests until the connection closes or sends an invalid frame.
pub(super) fn serve(stream: &mut Channel, service: &dyn PayloadService) -> io::Result<()> {
    // `Seek` and `FOLLOW_OPTIONS` requests fill these in for a later `Follow`.
    let mut cursor = Cursor::default();
    let mut options = FollowOptions::default();
    // The ids in the previous response, if that was a storage failure; see `UNSAVED`.
    let mut unsaved: Vec<MessageId> = Vec::new();
    // Set by `RETAIN`, and applied only to the request that follows it.
    let mut retains_next = false;
    let mut stamp = StampGate::default();
    // Held from the first send on, because the next one may already be on its way.
    let mut exit_guard = None;

    loop {
        let retains = std::mem::take(&mut retains_next);
        let request: PayloadRequest = frame::read(stream)?;
        if exit_guard.is_none()
            && matches!(request, PayloadRequest::SendTexts { .. } | PayloadRequest::Send { .. })
        {
            exit_guard = service.exit_guard();
        }

        let answered = match request {
            // This wait holds neither a permit nor a place in the queue, so it delays no other send.
            PayloadRequest::Send { .. } if retains && !stamp.admits(service) => {
                Ok(PayloadResponse::Wait)
            }
            PayloadRequest::SendTexts { .. } if retains && !stamp.admits(service) => {
                Ok(PayloadResponse::SentTexts { ids: Vec::new(), refused: Some(Refused::Full) })
            }
            PayloadRequest::Seek(positions) if cursor.positions().len() < CURSOR_SENDERS_MAX => {
                cursor.extend(positions);
                Ok(PayloadResponse::Proceed)
            }
            PayloadRequest::Follow { topic, from_now } => {
                let cursor = std::mem::take(&mut cursor);
                let start = if from_now { StartAt::Now } else { StartAt::Cursor(cursor) };
                let start = if options.is_retained { StartAt::Retained } else { start };
                match service.follow(topic, start, &options) {
                    Ok(read) => return follow(stream, read, &options),
                    Err(unanswered) => Err(unanswered),
                }
            }
            // The cursor is too large, or no subscription has begun.
            PayloadRequest::Seek(_) | PayloadRequest::Read => {
                return Err(io::ErrorKind::InvalidData.into());
            }
            PayloadRequest::SendTexts { texts, relays, topic } => {
                let options = SendOptions { topic, relays, retains };
                service.send_texts(texts, options).map(texts_response)
            }
            PayloadRequest::Security => {
                service.inspect(|node| PayloadResponse::Security(node.security_status()))
            }
            PayloadRequest::Delivery => {
                service.inspect(|node| PayloadResponse::Delivery(node.delivery_status()))
            }
            PayloadRequest::Named { name, fields } if name == FOLLOW_OPTIONS => {
                options = fields.decode().ok_or(io::ErrorKind::InvalidData)?;
                Ok(PayloadResponse::Named(Some(Fields::of(&()))))
            }
            PayloadRequest::Named { name, fields } if name == RETAIN => {
                retains_next = true;
                stamp.must_win = fields.decode() == Some(true);
                stamp.wait = fields.decode().unwrap_or_default();
                Ok(PayloadResponse::Named(Some(Fields::of(&()))))
            }
            PayloadRequest::Named { name, .. } if name == WAS_UNORDERED => {
                Ok(PayloadResponse::Named(Some(Fields::of(&stamp.was_waived))))
            }
            PayloadRequest::Named { name, .. } if name == UNSAVED => {
                Ok(PayloadResponse::Named(Some(Fields::of(&unsaved))))
            }
            PayloadRequest::Named { name, fields } => {
                service.named(name, fields).map(PayloadResponse::Named)
            }
            PayloadRequest::Replicas { id, wanted, timeout } => service
                .replicas(id, wanted, timeout.min(REPLICAS_WAIT_MAX))
                .map(PayloadResponse::Replicas),
            PayloadRequest::Ask(Request::Subscribe) => return subscribe(stream, service),
            PayloadRequest::Ask(request) => service.excerpt(request).map(PayloadResponse::Excerpt),
            PayloadRequest::Transport => service
                .inspect(|node| PayloadResponse::Transport(Box::new(node.transport_status()))),
            PayloadRequest::Traffic => {
                service.inspect(|node| PayloadResponse::Traffic(node.traffic()))
            }
            PayloadRequest::Check { bytes } => Ok(service
                .check(bytes)
                .map_or_else(PayloadResponse::Refused, |()| PayloadResponse::Proceed)),
            PayloadRequest::Send { bytes, relays, topic } => {
                on_send(stream, service, bytes, &SendOptions { topic, relays, retains })?
            }
            PayloadRequest::Get(id) => match fetch_payload(service, id) {
                Ok(Some((payload, _permit))) => {
                    let bytes = payload.len() as u64;
                    frame::write(stream, &PayloadResponse::Payload { bytes })?;
                    stream.write_all(&payload)?;
                    continue;
                }
                Ok(None) => Ok(PayloadResponse::NotRetained),
                Err(Unanswered::Busy) => Ok(PayloadResponse::Wait),
                Err(closed) => Err(closed),
            },
        };

        unsaved = match &answered {
            Ok(PayloadResponse::StorageFailed(failure)) => failure.ids.clone(),
            _ => Vec::new(),
        };
        match answered {
            Ok(response) => frame::write_up_to(stream, &[response], RESPONSE_BYTES_MAX)?,
            Err(Unanswered::Busy) => frame::write(stream, &PayloadResponse::Busy)?,
            Err(Unanswered::Closed) => return Ok(()),
        }
    }
}

/// Holds a connection's retained sends until the node knows the cluster's highest stamp.
#[derive(Default)]
struct StampGate {
    must_win: bool,
    wait: StampWait,
    first_offered: Option<Monotonic>,
    was_waived: bool,
}

impl StampGate {
    /// Waits briefly, and returns whether the send may go ahead. If not, the client repeats it.
    fn admits(&mut self, service: &dyn PayloadService) -> bool {
        let now = clock::monotonic();
        let waited = now.since(*self.first_offered.get_or_insert(now));
        let left = self.wait.timeout.map(|timeout| timeout.saturating_sub(waited));
        // No retry is due near the end, where the client would time out instead.
        let last_step = left.filter(|left| *left <= STAMP_STEP * 2);

        let goal = if self.must_win { Goal::KnowsStamps } else { Goal::MayRetain };
        match service.wait_for(goal, last_step.unwrap_or(STAMP_STEP)) {
            Ok(Outcome::Reached) => true,
            Ok(outcome) if outcome == Outcome::Waived || last_step.is_some() => {
                if !std::mem::replace(&mut self.was_waived, true) {
                    tracing::warn!("{UNORDERED_WRITE}");
                }
                true
            }
            _ => false,
        }
    }
}

fn subscribe(stream: &mut Channel, service: &dyn PayloadService) -> io::Result<()> {
    stream.socket.set_write_timeout(Some(SUBSCRIBER_TIMEOUT))?;
    service.subscribe_to_excerpts(&mut |batch| {
        let batch: Vec<_> = batch.into_iter().map(PayloadResponse::Excerpt).collect();
        frame::write_all(stream, &batch)
    });
    Ok(())
}

/// Answers each request for a batch. The client sets the pace, so nothing queues up.
fn follow(
    stream: &mut Channel,
    mut read: ReadBatch<'_>,
    options: &FollowOptions,
) -> io::Result<()> {
    stream.socket.set_read_timeout(Some(FOLLOWER_TIMEOUT))?;
    frame::write(stream, &PayloadResponse::Proceed)?;

    while frame::read::<PayloadRequest>(stream)? == PayloadRequest::Read {
        let Ok(RawBatch { encoded_items, mut batch, .. }) = read() else { break };
        // Sequence number 0 removes a sender from the cursor, which not every client understands.
        batch.skipped.retain(|position| options.prunes_cursor || position.id.sequence > 0);

        if batch.connectivity.is_some() {
            frame::write(stream, &PayloadResponse::Named(Some(Fields::of(&batch.connectivity))))?;
        }
        if let Some(unknown) = &batch.unknown {
            let report = PayloadResponse::Named(Some(Fields::of(unknown)));
            frame::write_up_to(stream, &[report], RESPONSE_BYTES_MAX)?;
        }

        if encoded_items.is_empty() {
            frame::write_up_to(stream, &[PayloadResponse::Batch(batch)], RESPONSE_BYTES_MAX)?;
        } else {
            // The same `PayloadResponse::Batch`, built around the items that are already encoded.
            let parts = [&[BATCH], &encoded_items[..], &codec::encode(&batch.skipped)];
            frame::write_parts(stream, &parts, RESPONSE_BYTES_MAX)?;
        }
    }
    Ok(())
}

/// Reads a payload and submits it. Returns the last response of the exchange.
fn on_send(
    stream: &mut Channel,
    service: &dyn PayloadService,
    bytes: u64,
    options: &SendOptions,
) -> io::Result<Result<PayloadResponse, Unanswered>> {
    if let Err(refused) = service.check(bytes) {
        return Ok(Ok(PayloadResponse::Refused(refused)));
    }

    let mut upload = Upload { payload: Vec::new(), permit: None };
    if bytes > EXCERPT_BYTES_MAX as u64 {
        upload.permit = service.uploads().take(PERMIT_TIMEOUT);
        if upload.permit.is_none() {
            return Ok(Ok(PayloadResponse::Wait));
        }
    }

    frame::write(stream, &PayloadResponse::Proceed)?;
    upload.payload = vec![0; bytes as usize];
    timed(stream, IDLE_TIMEOUT).read_exact(&mut upload.payload)?;
    let upload = Arc::new(upload);

    loop {
        let response = service.send(Arc::clone(&upload), options.clone()).map(send_response);
        if response == Ok(PayloadResponse::Refused(Refused::Full)) {
            frame::write(stream, &PayloadResponse::Held)?;
            // Retry only if the client confirms, so that an interrupted client's message is not
            // sent much later.
            if frame::read::<bool>(stream)? {
                continue;
            }
        }
        return Ok(response);
    }
}

/// The response to [`PayloadRequest::Send`].
fn send_response(sent: Sent) -> PayloadResponse {
    match sent {
        Ok(Ok((ids, _))) if !ids.is_empty() => PayloadResponse::Sent(ids[0]),
        Ok(Ok((_, refused))) => PayloadResponse::Refused(refused.unwrap_or(Refused::Full)),
        Ok(Err(failure)) => PayloadResponse::StorageFailed(failure),
        Err(error) => PayloadResponse::NotRetainable(error),
    }
}

/// The response to [`PayloadRequest::SendTexts`].
fn texts_response(sent: Sent) -> PayloadResponse {
    match sent {
        Ok(Ok((ids, refused))) => PayloadResponse::SentTexts { ids, refused },
        Ok(Err(failure)) => PayloadResponse::StorageFailed(failure),
        Err(error) => PayloadResponse::NotRetainable(error),
    }
}

/// Returns a stored message's payload with the permit to hold it, or `None` if the node does not
/// have the message.
fn fetch_payload(
    service: &dyn PayloadService,
    id: MessageId,
) -> Result<Option<(Vec<u8>, Permit)>, Unanswered> {
    let permit = service.downloads().take(PERMIT_TIMEOUT).ok_or(Unanswered::Busy)?;
    match service.answer(Request::Message(id)).ok_or(Unanswered::Closed)? {
        Response::Message(Holding::Held(message, _)) => Ok(Some((message.payload, permit))),
        Response::Busy => Err(Unanswered::Busy),
        _ => Ok(None),
    }
}

/// Answers a query for messages with whole payloads. The caller keeps the permit until it has
/// written the response. Returns `None` if the node is shutting down.
pub(super) fn answer_whole(
    service: &dyn PayloadService,
    request: Request,
) -> Option<(Response, Option<Permit>)> {
    match service.excerpt(request.clone()) {
        Ok(excerpt) if !excerpt.is_cut() => Some((excerpt.response, None)),
        // The response has a large payload, so take a permit and ask again for all of it.
        Ok(_) => match service.downloads().take(OLD_CLIENT_PERMIT_TIMEOUT) {
            None => Some((Response::Busy, None)),
            permit => Some((service.answer(request)?, permit)),
        },
        Err(Unanswered::Busy) => Some((Response::Busy, None)),
        Err(Unanswered::Closed) => None,
    }
}
