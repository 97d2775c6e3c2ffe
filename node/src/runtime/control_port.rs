//! Serves the control port's requests through the command queue.
//!
//! [`ControlPort`] implements the service traits of [`crate::control::server`]. Its methods run on
//! the connections' threads, and queue commands that run the [`Runtime`] methods below on the
//! socket loop.
//!
//! An *excerpt* is a response whose large payloads are truncated. To hold a whole large payload, a
//! connection needs one of a few *permits*. A *named request* is identified by a string. See
//! [`crate::control::payloads`] for details.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, after, unbounded};
use gossip_protocol::{
    Config, Event, Holding, Keys, MemberInfo, MessageId, Node, NodeId, Query, Refused, StartAt,
    Survey, Topic,
};

use super::activity::Recorder;
use super::admission::{Admitted, Submission, WaitPolicy};
use super::catch_up;
use super::command_queue::{ANSWER_TIMEOUT, CommandQueue};
use super::readers::{ItemFormat, StoreReader};
use super::subscribers::{Queued, Subscriber, Told as Notification};
use super::{Error, Runtime, State, bind_error, members, replicas};
use crate::catch_up_goal::{Goal, Outcome};
use crate::confirm_request::ConfirmRequest;
use crate::control::activity::ACTIVITY;
use crate::control::cluster::{ClusterService, PENDING_INTERVAL};
use crate::control::fields::Fields;
use crate::control::members::{FORGET_MEMBER, MEMBER_CHANGES, UPDATE_TAGS};
use crate::control::payloads::{
    CATCH_UP_WAIT, CONFIRM, CONNECTIVITY, Excerpt, FollowOptions, KNOWS_STAMPS, PARTITION_WAITS,
    PayloadResponse, Permit, Permits, READ_WAIT, RETAINED, UNKNOWN_RETAINED, UNKNOWN_VALUES,
};
use crate::control::server::{self, PayloadService, ReadBatch, SendOptions, Sent, Service, Upload};
use crate::control::{Request, Response, SURVEY_TIMEOUTS, Token, Unanswered};
use crate::retained;

/// The most texts taken from a [`Request::Send`].
const SEND_REQUEST_TEXTS_MAX: usize = 1_024;
/// The interval between keep-alives on an idle subscription.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// The approximate size limit of a batch of events.
const BATCH_BYTES_MAX: usize = 64 << 10;
/// The estimated size of an event without its payload.
const EVENT_BYTES: usize = 64;
/// How long to accumulate events between batches.
const BATCH_PAUSE: Duration = Duration::from_millis(100);
/// How long a stopped node waits for the clients that send messages to hang up.
const SENDERS_TIMEOUT: Duration = Duration::from_millis(500);
/// The highest nice value.
#[cfg(target_os = "linux")]
const LOWEST_PRIORITY: i32 = 19;

/// Shared by all connection threads.
#[derive(Debug)]
struct ControlPort {
    queue: Arc<CommandQueue>,
    connections_max: usize,
    /// The connections refused since the last request.
    refused: AtomicU64,
    message_bytes_max: usize,
    /// The permits for large payloads from clients, and to clients.
    uploads: Permits,
    downloads: Permits,
    exit_guard: Weak<Sender<()>>,
}

/// The loop's side of the control port, which closes when this is dropped.
#[derive(Debug)]
pub(super) struct OpenPort {
    accepting: server::Accepting,
    /// Sends the accepting thread a new list of valid tokens.
    token_sender: Sender<server::Tokens>,
    /// Shared with the connections that send messages. `released` disconnects when all drop it.
    exit_guard: Arc<Sender<()>>,
    released: Receiver<()>,
}

impl OpenPort {
    /// Closes the port after the loop has stopped, and gives senders time to get their answers.
    pub(super) fn close(self) {
        drop((self.accepting, self.exit_guard));
        // An idle client does not hang up.
        let _ = self.released.recv_timeout(SENDERS_TIMEOUT);
    }

    /// Accepts new connections only with the token of one of these keys.
    pub(super) fn set_keys(&self, keys: &Keys) {
        // This cannot fail, because the accepting thread runs until `self` is dropped.
        let _ = self.token_sender.send(keys.iter().map(Token::of).collect());
    }
}

impl Runtime {
    /// Listens on loopback TCP, on the same port number as the UDP socket.
    pub(crate) fn open_control_port(&mut self, config: &Config) -> Result<(), Error> {
        let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, self.local_addr().port()));
        let listener = TcpListener::bind(addr).map_err(|error| match bind_error(error, addr) {
            Error::PortTaken(addr) => Error::ControlPortTaken(addr),
            error => error,
        })?;

        let (exit_guard, released) = unbounded();
        let exit_guard = Arc::new(exit_guard);
        let port = Arc::new(ControlPort {
            queue: Arc::clone(&self.queue),
            connections_max: config.limits.control_connections_max,
            refused: AtomicU64::new(0),
            message_bytes_max: config.limits.message_bytes_max(),
            uploads: Permits::default(),
            downloads: Permits::default(),
            exit_guard: Arc::downgrade(&exit_guard),
        });
        let services = server::Services {
            node: Arc::clone(&port) as _,
            cluster: Some(Arc::clone(&port) as _),
            payloads: Some(port),
        };

        let tokens = [Token::of(&config.key)].into();
        let (token_sender, new_tokens) = unbounded();
        let accepting = server::spawn_services(listener, tokens, new_tokens, services);
        let accepting = accepting.map_err(|error| Error::Io("start the control thread", error))?;

        self.control = Some(OpenPort { accepting, token_sender, exit_guard, released });
        Ok(())
    }
}

impl PayloadService for ControlPort {
    fn send_texts(&self, texts: Vec<String>, options: SendOptions) -> Result<Sent, Unanswered> {
        let SendOptions { topic, relays, retains } = options;
        let submission = Submission::new(texts, topic, relays, WaitPolicy::RefuseIfHeld);
        self.admit(submission, retains)
    }

    fn send(&self, upload: Arc<Upload>, options: SendOptions) -> Result<Sent, Unanswered> {
        let SendOptions { topic, relays, retains } = options;
        let no_payloads =
            Submission::new(Vec::<Vec<u8>>::new(), topic, relays, WaitPolicy::RefuseIfHeld);
        let submission = Submission { shared: Some(upload), ..no_payloads };
        self.admit(submission, retains)
    }

    fn uploads(&self) -> &Permits {
        &self.uploads
    }

    fn downloads(&self) -> &Permits {
        &self.downloads
    }

    fn check(&self, bytes: u64) -> Result<(), Refused> {
        let bytes = bytes.try_into().unwrap_or(usize::MAX);
        let bytes_max = self.message_bytes_max;
        if bytes <= bytes_max {
            return Ok(());
        }

        // Submit an oversized dummy payload so that the node counts the refusal. The dummy is never
        // read, so its zeroed pages use no memory.
        let _ = self.queue.submit(move |runtime| {
            let _ = runtime.node.send_anyway(runtime.clock.now(), &vec![0; bytes_max + 1], 1);
        });
        Err(Refused::TooLong { bytes, bytes_max })
    }

    fn exit_guard(&self) -> Option<Arc<Sender<()>>> {
        self.exit_guard.upgrade()
    }

    fn wait_for(&self, goal: Goal, timeout: Duration) -> Result<Outcome, Unanswered> {
        self.queue.block(|caller| catch_up::wait(caller, goal, timeout))
    }

    fn replicas(&self, id: MessageId, wanted: u64, timeout: Duration) -> Result<u64, Unanswered> {
        let wanted = usize::try_from(wanted).unwrap_or(usize::MAX);
        let ids = [id];
        let mut progress = replicas::Progress::default();
        self.queue.block(|caller| replicas::wait(caller, &ids, wanted, timeout, &mut progress))?;
        Ok(progress.confirmed.replicas as u64)
    }

    fn follow(
        &self,
        topic: Option<Topic>,
        start: StartAt,
        options: &FollowOptions,
    ) -> Result<ReadBatch<'_>, Unanswered> {
        let subscribe = |caller| StoreReader::new(caller, &self.queue, topic, start, options.since);
        let mut reader = self.queue.block(subscribe)?;
        reader.reports_unknown = options.reports_unknown;
        if options.is_prefix {
            reader.match_prefix();
        }
        if options.reports_connectivity {
            reader.remote().report_connectivity();
        }

        // Return the first batch without waiting, because the client needs it to save its position.
        let read = move || match reader.take_start() {
            Some(first) => Ok(first.into()),
            None => reader.read_raw(READ_WAIT, ItemFormat::Encoded).ok_or(Unanswered::Closed),
        };
        Ok(Box::new(read))
    }

    fn inspect(&self, read: fn(&Node) -> PayloadResponse) -> Result<PayloadResponse, Unanswered> {
        self.queue.call(move |runtime| read(&runtime.node))
    }

    fn named(&self, name: String, fields: Fields) -> Result<Option<Fields>, Unanswered> {
        // Requests that wait do so on this thread, because the loop must not block.
        match name.as_str() {
            #[cfg(feature = "storage")]
            crate::control::members::PERSIST_TAGS => {
                let Some((set, remove)) = fields.decode() else { return Ok(None) };
                let persisted = self.queue.persist_tags(set, remove)?;
                Ok(Some(Fields::of(&Some(persisted))))
            }
            CONFIRM => {
                let request = fields.decode().filter(ConfirmRequest::is_within_limits);
                let Some(request) = request else { return Ok(None) };
                let confirmed =
                    self.queue.block(|caller| replicas::wait_for_any(caller, request))?;
                Ok(Some(Fields::of(&confirmed)))
            }
            MEMBER_CHANGES => {
                let Some(cursor) = fields.decode() else { return Ok(None) };
                let changes = self.queue.block(|caller| members::changes(caller, cursor))?;
                Ok(Some(Fields::of(&Some(changes))))
            }
            _ => {
                let refused = self.refused.swap(0, Ordering::Relaxed);
                self.queue.call(move |runtime| {
                    runtime.node.count_refused_connections(refused);
                    runtime.answer_named(&name, &fields)
                })
            }
        }
    }

    fn excerpt(&self, request: Request) -> Result<Excerpt, Unanswered> {
        self.ask_with_policy(request, WaitPolicy::RefuseIfHeld, Excerpt::of)
    }

    fn subscribe_to_excerpts(&self, send: &mut dyn FnMut(Vec<Excerpt>) -> io::Result<()>) {
        let (subscriber, events) = Subscriber::of_excerpts();
        let added = self.queue.call(|runtime| runtime.add_subscriber(subscriber));
        // The first `Done` confirms the subscription to the client.
        if added.is_err() || send(vec![Excerpt::of(Response::Done)]).is_err() {
            return;
        }

        lower_priority();
        loop {
            // If there is no event in time, send `Done` as a keep-alive.
            let mut batch = match events.wait_queued(KEEP_ALIVE) {
                Ok(queued) => vec![to_excerpt(queued)],
                Err(RecvTimeoutError::Timeout) => vec![Excerpt::of(Response::Done)],
                Err(RecvTimeoutError::Disconnected) => return,
            };

            let mut bytes = 0;
            while bytes < BATCH_BYTES_MAX
                && let Some(queued) = events.take_queued()
            {
                bytes += queued.notification.payload_bytes() + EVENT_BYTES;
                batch.push(to_excerpt(queued));
            }

            if send(batch).is_err() {
                return;
            }
            // Pausing makes batches larger and saves the socket loop a wake-up per event.
            if bytes < BATCH_BYTES_MAX {
                events.pause(BATCH_PAUSE);
            }
        }
    }
}

impl Service for ControlPort {
    fn connections_max(&self) -> usize {
        self.connections_max
    }

    fn refused(&self) {
        // The next request passes this count to the loop.
        self.refused.fetch_add(1, Ordering::Relaxed);
    }

    fn answer(&self, request: Request) -> Option<Response> {
        match self.ask_with_policy(request, WaitPolicy::OldClient, |response| response) {
            Ok(response) => Some(response),
            Err(Unanswered::Busy) => Some(Response::Busy),
            Err(Unanswered::Closed) => None,
        }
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
                responses.push(self.with_whole_payload(excerpt.response, permit.as_ref()));
                // Send the large payload while the permit is held.
                send(&std::mem::take(&mut responses))?;
            }
            send(&responses)
        });
    }
}

impl ClusterService for ControlPort {
    fn member(&self) -> Result<MemberInfo, Unanswered> {
        self.queue.call(|runtime| runtime.node.member_info())
    }

    fn survey(
        &self,
        query: Query,
        timeout: Duration,
        keep_alive: &mut dyn FnMut() -> io::Result<()>,
    ) -> Result<Survey, Unanswered> {
        let answer = self.queue.start_survey(query, timeout)?;
        let deadline = after(timeout * SURVEY_TIMEOUTS + ANSWER_TIMEOUT);
        loop {
            match self.queue.wait(&answer, PENDING_INTERVAL) {
                // Here `Busy` means only that the interval passed without a result.
                Err(Unanswered::Busy) if deadline.try_recv().is_err() => {
                    keep_alive().map_err(|_| Unanswered::Closed)?;
                }
                result => return result?.ok_or(Unanswered::Busy),
            }
        }
    }
}

impl ControlPort {
    /// Submits messages. If the loop stops before it takes them, they are refused, so that the
    /// client knows that it can send them again.
    fn admit(&self, submission: Submission, retains: bool) -> Result<Sent, Unanswered> {
        let is_taken = Arc::clone(&submission.is_taken);
        match self.queue.block(|caller| caller.admit_as(submission, retains)) {
            Err(Unanswered::Closed) if !is_taken.load(Ordering::SeqCst) => {
                let refusal: Admitted = Ok((Vec::new(), Some(Refused::Leaving)));
                Ok(Ok(refusal))
            }
            result => result,
        }
    }

    /// Handles a request on the socket loop. `convert` runs there too, so that it can truncate
    /// large payloads before they leave the loop.
    fn ask<T: Send + 'static>(
        &self,
        request: Request,
        convert: fn(Response) -> T,
    ) -> Result<T, Unanswered> {
        let refused = self.refused.swap(0, Ordering::Relaxed);
        let answer = self.queue.request(move |runtime, reply| {
            runtime.node.count_refused_connections(refused);
            let response = convert(runtime.answer(request));
            // The client may have hung up.
            runtime.after_flush.push(Box::new(move || drop(reply.try_send(response))));
        })?;
        self.queue.wait(&answer, ANSWER_TIMEOUT)
    }

    /// Like [`ControlPort::ask`], but passes a [`Request::Send`] to the admission queue with
    /// `policy`.
    fn ask_with_policy<T: Send + 'static>(
        &self,
        request: Request,
        policy: WaitPolicy,
        convert: fn(Response) -> T,
    ) -> Result<T, Unanswered> {
        let Request::Send { mut texts, relays } = request else {
            return self.ask(request, convert);
        };

        texts.truncate(SEND_REQUEST_TEXTS_MAX);
        let submission = Submission::new(texts, Topic::default(), relays, policy);
        let admitted = self.queue.block(|caller| caller.admit(submission))?;

        // `Response` has no variant for a storage failure, so it is reported as `Busy`.
        let (ids, refused) = admitted.map_err(|_| Unanswered::Busy)?;
        Ok(convert(Response::Sent { ids, refused }))
    }

    /// Replaces an event's truncated payload with the whole one from the store. The event counts as
    /// lost if its message has been evicted or there is no download permit.
    fn with_whole_payload(&self, mut response: Response, permit: Option<&Permit>) -> Response {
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
}

// These run on the socket loop.
impl Runtime {
    /// Handles one control request.
    fn answer(&mut self, request: Request) -> Response {
        let now = self.clock.now();
        match request {
            Request::Confirm => {
                self.confirm_by = None;
                return Response::Ready { node: self.number, pid: std::process::id() };
            }
            Request::Messages(query) => return Response::Messages(self.node.messages(&query)),
            Request::Message(id) => return Response::Message(self.node.holding(id)),
            Request::Numbered { node, sequence } => {
                return Response::Ids(self.node.numbered(node, sequence));
            }
            Request::Peers => return Response::Peers(self.node.peers()),
            Request::Status => return Response::Status(Box::new(self.node.status())),
            Request::Faults => return Response::Faults(self.faults.rules().to_vec()),
            Request::Aggregate(task) => {
                return Response::Aggregating(self.node.aggregate(now, task));
            }
            Request::Aggregation { id, end } => {
                if end {
                    self.node.end_aggregation(id);
                }
                return Response::Aggregation(self.node.aggregation(id));
            }

            // The remaining requests are answered with `Done`.
            Request::SetValue(value) => self.node.set_value(value),
            Request::MarkShown(ids) => self.mark_shown(&ids),
            Request::Leave => self.begin_shutdown(),
            Request::Stop => self.state = State::Ended,
            Request::Link(peers) => self.node.link(now, &peers),
            Request::Rewire(peers) => self.node.rewire(now, &peers),
            Request::SetStrategy(strategy) => {
                self.node.set_strategy(now, strategy);
                // Keep the strategy in case the node is rebuilt after a number collision.
                if let Some(cluster) = &mut self.cluster {
                    Arc::make_mut(&mut cluster.config.spreading).strategy = strategy;
                }
            }
            Request::SetFaults(rules) => self.set_faults(&rules),
            // The connection's thread handles `Subscribe`, and the admission queue handles `Send`.
            Request::Subscribe | Request::Send { .. } => {}
        }
        Response::Done
    }

    /// Handles a named request, whose arguments are in `fields`. Returns `None` if it is unknown.
    fn answer_named(&mut self, name: &str, fields: &Fields) -> Option<Fields> {
        // The client can decode only types that implement `Default`, so others are wrapped in
        // `Some`.
        Some(match name {
            ACTIVITY => {
                let recorder = self.recorder.get_or_insert_with(|| Recorder::new(&self.node));
                Fields::of(&recorder.activity(&self.node, fields.decode()?))
            }
            UPDATE_TAGS => {
                let (set, remove): (_, Vec<String>) = fields.decode()?;
                Fields::of(&Some(self.update_tags(set, &remove)))
            }
            FORGET_MEMBER => Fields::of(&Some(self.forget_member(NodeId(fields.decode()?)))),
            CONNECTIVITY => Fields::of(&Some(self.node.connectivity())),
            CATCH_UP_WAIT => Fields::of(&self.node.catch_up_wait()),
            PARTITION_WAITS => {
                Fields::of(&Vec::from_iter(self.node.partition_waits().iter().map(Fields::of)))
            }
            KNOWS_STAMPS => Fields::of(&self.node.knows_stamps()),
            RETAINED => {
                let (prefix, after): (String, Option<Topic>) = fields.decode()?;
                Fields::of(&retained::page(&self.node, &prefix, after.as_ref()))
            }
            UNKNOWN_RETAINED => {
                let (topic, is_prefix) = fields.decode()?;
                Fields::of(&retained::unknown(&self.node, topic, is_prefix).topics)
            }
            UNKNOWN_VALUES => {
                let (topic, is_prefix) = fields.decode()?;
                Fields::of(&retained::unknown(&self.node, topic, is_prefix))
            }
            "statistics" => Fields::of(&self.node.statistics()),
            "highest-stamp" => Fields::of(&self.node.highest_stamp()),
            "options" => Fields::of(self.node.options()),
            _ => return None,
        })
    }

    /// Marks messages as read, in the data directory too.
    fn mark_shown(&mut self, ids: &[MessageId]) {
        self.node.mark_shown(ids);
        #[cfg(feature = "storage")]
        if let Some(journal) = &mut self.journal {
            journal.mark_read(ids.iter().filter_map(|id| self.node.index_of(*id)));
        }
    }
}

/// Converts a notification to its control protocol form.
fn to_excerpt(queued: Queued) -> Excerpt {
    let Queued { notification, full_bytes, gap } = queued;
    let Notification { at, event, lost } = notification;

    let response = match event {
        Some(event) => Response::Event { at: at.0, event, lost },
        None if lost == 0 => Response::Done,
        None => Response::Lost(lost),
    };
    let payload_bytes = if full_bytes > 0 { vec![full_bytes as u64] } else { Vec::new() };
    Excerpt { response, payload_bytes, gap: gap.map(|gap| (at, gap)) }
}

/// Lowers this thread's priority, so that a busy machine drops events rather than slowing the
/// network.
fn lower_priority() {
    // Linux sets the priority per thread. Elsewhere this would affect the whole process.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::setpriority_process(None, LOWEST_PRIORITY);
}
