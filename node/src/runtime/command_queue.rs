//! The queue through which other threads send commands to the socket loop and wake it.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, after, bounded};
use gossip_protocol::{
    Event, Holding, Limits, MemberInfo, MessageId, Query, Refused, Survey, TrafficCounters,
    TransportStatus,
};
use rustix::net::{SendFlags, sendto};

use super::admission::{TEXTS_MAX, Texts};
use super::clock;
use super::subscribers::{Subscriber, Told};
use crate::addresses::canonical;
use crate::control::cluster::{ClusterService, PENDING_INTERVAL, SURVEY_TIMEOUTS, Unanswered};
use crate::control::payloads::{Excerpt, Permit, Permits};
use crate::control::server::{PayloadService, Service, Upload};
use crate::control::{Request, Response};
use crate::discovery::resolver::Resolved;

/// How long a connection waits for the socket loop.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for an answer before the loop is woken once more.
const WAKE_RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// The interval between keep-alives on an idle subscription.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// The approximate size of a batch of events, and of one event without its payload.
const BATCH_BYTES_MAX: usize = 64 << 10;
const EVENT_BYTES: usize = 64;
/// How long to accumulate events between batches.
const PAUSE: Duration = Duration::from_millis(100);
/// The highest nice value.
#[cfg(target_os = "linux")]
const LOWEST_PRIORITY: i32 = 19;

/// A command for the socket loop.
#[derive(Debug)]
pub(super) enum Command {
    /// Handle a request.
    Ask(Request, Sender<Response>),
    /// Handle a query for messages, and cut their payloads.
    Excerpt(Request, Sender<Excerpt>),
    /// Queue messages for the send window.
    Send(Texts),
    /// Count a message that was refused unread. The length is just above the limit.
    CountTooLong(usize),
    /// Report on congestion control, large messages and slow peers.
    Transport(Sender<TransportStatus>),
    /// Report the datagrams sent, by purpose.
    Traffic(Sender<TrafficCounters>),
    /// Add a subscriber, which gets all events after the reply.
    Subscribe(Subscriber, Sender<Response>),
    /// Describe the node.
    Member(Sender<MemberInfo>),
    /// Run a survey with this timeout. The reply is `None` if the node is busy.
    Survey(Query, Duration, Sender<Option<Survey>>),
    /// Use new addresses for a seed.
    Resolved(Resolved),
}

/// The sending side of the queue.
#[derive(Debug)]
pub(super) struct CommandQueue {
    commands: Sender<Command>,
    wake: UdpSocket,
    /// The socket loop's own address.
    addr: SocketAddr,
    /// Whether a wake-up is already pending.
    waiting: AtomicBool,
    /// The most control connections, and how many were refused since the loop last asked.
    connections_max: usize,
    refused: AtomicU64,
    message_bytes_max: usize,
    /// For large payloads from clients, and to them.
    uploads: Permits,
    downloads: Permits,
}

impl CommandQueue {
    pub(super) fn new(
        commands: Sender<Command>,
        wake: UdpSocket,
        addr: SocketAddr,
        limits: &Limits,
    ) -> Self {
        Self {
            commands,
            wake,
            addr,
            waiting: AtomicBool::new(false),
            connections_max: limits.control_connections_max,
            refused: AtomicU64::new(0),
            message_bytes_max: limits.message_bytes_max(),
            uploads: Permits::default(),
            downloads: Permits::default(),
        }
    }

    /// Returns and resets the count of refused connections.
    pub(super) fn take_refused(&self) -> u64 {
        self.refused.swap(0, Ordering::Relaxed)
    }

    /// Whether this is the socket loop's own address.
    pub(super) fn is_self(&self, addr: SocketAddr) -> bool {
        canonical(self.addr) == addr
    }

    /// Whether commands may wait.
    pub(super) fn has_waiting(&self) -> bool {
        self.waiting.load(Ordering::Acquire)
    }

    /// Whether commands may wait; the next command wakes the loop again.
    pub(super) fn take_waiting(&self) -> bool {
        self.has_waiting() && self.waiting.swap(false, Ordering::AcqRel)
    }

    /// Notes that commands may still wait. The loop sees it without a datagram.
    pub(super) fn note_waiting(&self) {
        self.waiting.store(true, Ordering::Release);
    }

    /// Queues a command and wakes the loop. Returns `false` if it could not be queued in time.
    pub(super) fn submit(&self, command: Command) -> bool {
        let taken = self.commands.send_timeout(command, ANSWER_TIMEOUT).is_ok();
        if !self.waiting.swap(true, Ordering::AcqRel) {
            self.wake_loop();
        }
        taken
    }

    /// Queues a command and waits for the response. Returns `None` if the loop has stopped.
    fn ask(&self, command: impl FnOnce(Sender<Response>) -> Command) -> Option<Response> {
        match self.request(command).and_then(|answer| self.wait(&answer, ANSWER_TIMEOUT)) {
            Ok(response) => Some(response),
            Err(Unanswered::Busy) => Some(Response::Busy),
            Err(Unanswered::Closed) => None,
        }
    }

    /// Queues a command and returns the channel of its reply.
    fn request<T>(
        &self,
        command: impl FnOnce(Sender<T>) -> Command,
    ) -> Result<Receiver<T>, Unanswered> {
        let (reply, answer) = bounded(1);
        if self.submit(command(reply)) { Ok(answer) } else { Err(Unanswered::Busy) }
    }

    /// Waits for a reply for about `timeout`, not counting time in which the process is suspended.
    fn wait<T>(&self, answer: &Receiver<T>, timeout: Duration) -> Result<T, Unanswered> {
        for _ in 0..timeout.as_millis() / WAKE_RETRY_INTERVAL.as_millis() {
            match answer.recv_timeout(WAKE_RETRY_INTERVAL) {
                // The wake-up datagram may have been lost.
                Err(RecvTimeoutError::Timeout) if self.has_waiting() => self.wake_loop(),
                Err(RecvTimeoutError::Timeout) => {}
                result => return result.map_err(|_| Unanswered::Closed),
            }
        }
        Err(Unanswered::Busy)
    }

    /// Restores the payload of an event from the store. The event counts as lost if its message
    /// has been evicted or there is no permit.
    fn complete(&self, mut response: Response, permit: Option<&Permit>) -> Response {
        if let Response::Event { event, lost, .. } = &mut response
            && let Event::Accepted { id, payload } | Event::Delivered { id, payload, .. } = event
        {
            match permit.and_then(|_| self.answer(Request::Message(*id))) {
                Some(Response::Message(Holding::Held(message, _))) => *payload = message.payload,
                _ => return Response::Lost(*lost + 1),
            }
        }
        response
    }

    /// Wakes the loop without blocking. If the send buffer is full, [`Self::wait`] tries again, and
    /// the loop wakes at its next deadline anyway.
    fn wake_loop(&self) {
        let _ = sendto(&self.wake, &[], SendFlags::DONTWAIT, &self.addr);
    }
}

impl Service for CommandQueue {
    fn connections_max(&self) -> usize {
        self.connections_max
    }

    fn refused(&self) {
        // The loop collects this count with the next command.
        self.refused.fetch_add(1, Ordering::Relaxed);
    }

    fn answer(&self, request: Request) -> Option<Response> {
        let request = bounded_request(request);
        self.ask(|reply| Command::Ask(request, reply))
    }

    fn subscribe(&self, send: &mut dyn FnMut(&[Response]) -> io::Result<()>) {
        self.subscribe_to_excerpts(&mut |batch| {
            let mut responses = Vec::with_capacity(batch.len());
            for excerpt in batch {
                if !excerpt.is_cut() {
                    responses.push(excerpt.response);
                    continue;
                }
                let permit = self.downloads.take(ANSWER_TIMEOUT);
                responses.push(self.complete(excerpt.response, permit.as_ref()));
                send(&std::mem::take(&mut responses))?;
            }
            send(&responses)
        });
    }
}

impl PayloadService for CommandQueue {
    fn uploads(&self) -> &Permits {
        &self.uploads
    }

    fn downloads(&self) -> &Permits {
        &self.downloads
    }

    fn check(&self, bytes: u64) -> Result<(), Refused> {
        let (bytes, bytes_max) = (bytes.try_into().unwrap_or(usize::MAX), self.message_bytes_max);
        if bytes <= bytes_max {
            return Ok(());
        }
        self.submit(Command::CountTooLong(bytes_max + 1));
        Err(Refused::TooLong { bytes, bytes_max })
    }

    fn send(
        &self,
        upload: Arc<Upload>,
        relays: u8,
    ) -> Result<Result<MessageId, Refused>, Unanswered> {
        let texts = |reply| Texts::of_upload(upload, relays, reply, clock::monotonic());
        let answer = self.request(|reply| Command::Send(texts(reply)))?;
        match self.wait(&answer, ANSWER_TIMEOUT)? {
            Response::Sent { ids, refused } => {
                Ok(ids.first().copied().ok_or(refused.unwrap_or(Refused::Full)))
            }
            _ => Err(Unanswered::Busy),
        }
    }

    fn excerpt(&self, request: Request) -> Result<Excerpt, Unanswered> {
        let response = match bounded_request(request) {
            request @ (Request::Messages(_) | Request::Message(_)) => {
                let answer = self.request(|reply| Command::Excerpt(request, reply))?;
                return self.wait(&answer, ANSWER_TIMEOUT);
            }
            Request::Send { texts, relays } => self.ask(|reply| {
                Command::Send(Texts::new(texts, relays, reply, clock::monotonic()).holdable())
            }),
            request => self.answer(request),
        };
        response.map(Excerpt::of).ok_or(Unanswered::Closed)
    }

    fn subscribe_to_excerpts(&self, send: &mut dyn FnMut(Vec<Excerpt>) -> io::Result<()>) {
        let (subscriber, events) = Subscriber::of_excerpts();
        // Confirm the subscription to the client.
        let taken = self.ask(|reply| Command::Subscribe(subscriber, reply));
        if taken != Some(Response::Done) || send(vec![Excerpt::of(Response::Done)]).is_err() {
            return;
        }
        lower_priority();
        loop {
            let mut batch = match events.wait_with_length(KEEP_ALIVE) {
                Ok(notification) => vec![to_excerpt(notification)],
                Err(RecvTimeoutError::Timeout) => vec![Excerpt::of(Response::Done)],
                Err(RecvTimeoutError::Disconnected) => return,
            };
            let mut bytes = 0;
            while bytes < BATCH_BYTES_MAX
                && let Some(notification) = events.take_with_length()
            {
                bytes += notification.0.text_bytes() + EVENT_BYTES;
                batch.push(to_excerpt(notification));
            }
            if send(batch).is_err() {
                return;
            }
            // Pausing makes batches larger and saves the socket loop a wake-up per event.
            if bytes < BATCH_BYTES_MAX {
                events.pause(PAUSE);
            }
        }
    }

    fn traffic(&self) -> Result<TrafficCounters, Unanswered> {
        self.wait(&self.request(Command::Traffic)?, ANSWER_TIMEOUT)
    }

    fn transport(&self) -> Result<TransportStatus, Unanswered> {
        self.wait(&self.request(Command::Transport)?, ANSWER_TIMEOUT)
    }
}

impl ClusterService for CommandQueue {
    fn member(&self) -> Result<MemberInfo, Unanswered> {
        self.wait(&self.request(Command::Member)?, ANSWER_TIMEOUT)
    }

    fn survey(
        &self,
        query: Query,
        timeout: Duration,
        keep_alive: &mut dyn FnMut() -> io::Result<()>,
    ) -> Result<Survey, Unanswered> {
        let answer = self.request(|reply| Command::Survey(query, timeout, reply))?;
        let over = after(timeout * SURVEY_TIMEOUTS + ANSWER_TIMEOUT);
        loop {
            match self.wait(&answer, PENDING_INTERVAL) {
                Err(Unanswered::Busy) if over.try_recv().is_err() => {
                    keep_alive().map_err(|_| Unanswered::Closed)?;
                }
                result => return result?.ok_or(Unanswered::Busy),
            }
        }
    }
}

/// Truncates a request before it is queued: one frame can hold very many short messages.
fn bounded_request(mut request: Request) -> Request {
    if let Request::Send { texts, .. } = &mut request {
        texts.truncate(TEXTS_MAX);
        texts.shrink_to_fit();
    }
    request
}

/// Converts a notification to its control protocol form.
fn to_excerpt((Told { at, event, lost }, whole_bytes): (Told, usize)) -> Excerpt {
    let response = match event {
        Some(event) => Response::Event { at: at.0, event, lost },
        None => Response::Lost(lost),
    };
    let payload_bytes = if whole_bytes > 0 { vec![whole_bytes as u64] } else { Vec::new() };
    Excerpt { response, payload_bytes }
}

/// Lowers this thread's priority, so that a busy machine drops events rather than slowing the
/// network.
fn lower_priority() {
    // On Linux a priority is a thread's own; elsewhere this would be about the whole process.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::setpriority_process(None, LOWEST_PRIORITY);
}

/// Stops a running node from another thread.
#[derive(Clone, Debug)]
pub struct Stopper(pub(super) Arc<CommandQueue>);

impl Stopper {
    /// Asks the node to leave the network gracefully and stop. Does not wait for it to finish.
    pub fn stop(&self) {
        // Nobody waits for the answer.
        self.0.submit(Command::Ask(Request::Leave, bounded(1).0));
    }
}
