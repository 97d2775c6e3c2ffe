//! The socket loop that drives a [`Node`], and its supporting threads.
//!
//! Every node starts through [`Builder`](crate::Builder). The runtime knows neither that, nor
//! the handles and servers that call it.
//!
//! ```text
//!                    datagrams
//!                        │
//!   socket loop: receive ─► Node ─► flush ─► send         (the thread that calls `run`)
//!        ▲  │ events
//!        │  └──────────────────────► subscribers' channels
//!        └── commands, one crossbeam channel
//!             ▲
//!   handles: their callers' threads, and one per subscription
//!   control: accept ─► one thread per connection          (threads of `control::server`)
//!   seeds: one resolver thread per host name
//!   storage: one thread that writes to the data directory
//! ```
//!
//! The loop blocks in `recv`, with the node's next deadline as the read timeout. A thread that
//! queues a command wakes the loop with an empty datagram, as in the self-pipe trick. The loop owns
//! the node without a lock and contains no protocol logic.
//!
//! Each iteration receives datagrams, serves commands, runs the timers that are due, *flushes*
//! (takes the node's outgoing datagrams and events, and sends the datagrams), and finally answers
//! the threads that wait. A *backlog* is the datagrams already waiting in the socket. A *launcher*
//! is a process that starts nodes on its own host, such as the `gossip` program.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crossbeam_channel::Sender;
use gossip_protocol::{
    Config, Event, FaultCounts, FaultRule, Faults, Monotonic, Node, NodeOptions, Notice, Now,
    Outputs, Survey, SurveyId, Wall,
};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::net::RecvFlags;

#[cfg(feature = "control")]
pub(crate) mod activity;
pub(crate) mod admission;
pub(crate) mod caller;
pub(crate) mod catch_up;
pub mod clock;
mod cluster;
mod coalescing;
pub(crate) mod command_queue;
pub(crate) mod consumers;
mod debug_log;
mod event_log;
#[cfg(feature = "storage")]
mod journal;
mod limit_advice;
pub(crate) mod members;
mod offload;
#[cfg(feature = "control")]
mod operator;
pub(crate) mod readers;
pub(crate) mod replicas;
mod security;
mod send_errors;
pub(crate) mod send_queue;
pub(crate) mod shutdown;
mod socket;
mod sources;
pub(crate) mod subscribers;
#[cfg(feature = "async")]
mod tasks;

pub use crate::addresses::canonical;
use crate::addresses::reachable;
use admission::Admission;
pub use catch_up::CATCH_UP_TIMEOUT;
use catch_up::CatchUpWaits;
use clock::{Clock, SleepDetector};
use cluster::Cluster;
pub(crate) use cluster::ClusterConfig;
pub use cluster::{DRAWN_NUMBERS, draw_number};
pub use command_queue::Stopper;
use command_queue::{CommandQueue, Commands};
use debug_log::DebugLog;
use event_log::EventLog;
pub use limit_advice::LimitAdvice;
use members::MemberWaits;
use readers::Readers;
use replicas::ReplicaWaits;
pub(crate) use security::UnrelatedKeysError;
pub use shutdown::HANDOVER_TIMEOUT;
use socket::{Arrival, Socket};
pub use subscribers::{Events, Notification};
use subscribers::{Subscriber, Subscribers};

/// The requested socket receive buffer, enough for about 5,000 small datagrams. The usual default
/// holds 256 and overflows silently in a burst.
pub const RECEIVE_BUFFER_BYTES: usize = 4 << 20;
/// A survey ends after at most this many times its timeout for one member; see [`Node::survey`].
pub(crate) const SURVEY_TIMEOUTS: u32 = 10;
/// The size of the buffer for one received datagram, enough for any UDP payload.
const DATAGRAM_BUFFER_BYTES: usize = 1 << 16;
/// The most blocking receives in a row before the loop checks again for a backlog of datagrams.
const BLOCKING_RECEIVES_MAX: u8 = 8;
/// The node flushes once it has received this many datagrams. That covers the most that a peer's
/// pacer lets leave together, so one answer serves it all.
const DRAIN_MAX: usize = 128;
/// The most commands served between two socket reads.
const COMMANDS_PER_TURN: usize = 16;
/// The longest wait if there is no deadline.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// The minimum read timeout.
const READ_TIMEOUT_MIN: Duration = Duration::from_millis(1);
/// Deadlines nearer than this may need a precise timer.
const PRECISE_TIMER_WITHIN: Duration = Duration::from_millis(100);
/// The pause after a receive error, to avoid spinning.
const ERROR_BACKOFF: Duration = Duration::from_millis(1);

/// What a node needs to bind its socket.
#[derive(Clone, Debug)]
pub(crate) struct Options {
    pub(crate) config: Config,
    /// The initial fault rules for outgoing datagrams; normally empty.
    pub(crate) faults: Vec<FaultRule>,
    pub(crate) listen: SocketAddr,
    /// See [`Launch::confirm_within`](crate::Launch::confirm_within).
    pub(crate) confirm_within: Option<Duration>,
}

/// An error that prevents a node from starting or continuing.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The UDP port is in use.
    #[error("port {} on {} is already in use", .0.port(), .0.ip())]
    PortTaken(SocketAddr),
    /// The TCP control port is in use.
    #[error("its control port, TCP port {} on {}, is already in use", .0.port(), .0.ip())]
    ControlPortTaken(SocketAddr),
    /// The listen address does not belong to this machine.
    #[error("this machine does not have the address {0}")]
    NoAddress(std::net::IpAddr),
    /// The launcher did not confirm the startup in time.
    #[error("timed out waiting for the startup to be confirmed")]
    NotConfirmed,
    /// An older node, at this address, has the same number.
    #[error("the node at {0} already has the same number")]
    NumberTaken(SocketAddr),
    /// The named socket or thread operation failed.
    #[error("cannot {0}: {1}")]
    Io(&'static str, #[source] io::Error),
}

/// A node with its sockets bound, ready to run.
pub struct Runtime {
    socket: Socket,
    pub(crate) node: Node,
    pub(crate) clock: Clock,
    /// Detects that the host was suspended.
    sleep: SleepDetector,
    /// The fault injector between the node and the socket.
    pub(crate) faults: Faults,
    /// The node's current number, which changes if it is redrawn after a collision.
    number: gossip_protocol::NodeId,
    pub(crate) queue: Arc<CommandQueue>,
    commands: Commands,
    subscribers: Subscribers,
    pub(crate) readers: Readers,
    /// `None` until the cluster has a named consumer, or someone asks for one.
    consumers: Option<Box<consumers::Consumers>>,
    /// The callers that wait for other nodes to confirm a message.
    replica_waits: ReplicaWaits,
    /// The callers that wait for a change to the member table.
    member_waits: MemberWaits,
    catch_up_waits: CatchUpWaits,
    /// Messages waiting for the send window.
    admission: Admission,
    streak: coalescing::Streak,
    /// Replies to send after the next flush.
    after_flush: Vec<Box<dyn FnOnce() + Send>>,
    /// The running surveys (queries to all members), and where their results go.
    surveys: Vec<(SurveyId, Sender<Option<Survey>>)>,
    cluster: Option<Box<Cluster>>,
    log: EventLog,
    /// The deadline from [`Options::confirm_within`], until the startup is confirmed.
    confirm_by: Option<Monotonic>,
    /// The socket's current read timeout.
    read_timeout: Duration,
    /// Whether the last wait ended because `read_timeout` expired.
    timed_out: bool,
    /// Blocking receives since the last check for a backlog.
    blocking_receives: u8,
    /// A buffer for each datagram of a burst. Allocating them takes a twentieth of a receiver's time.
    plaintexts: Vec<Vec<u8>>,
    /// Whether this iteration relayed a lone message (one with no backlog behind it) to several
    /// peers.
    fanned_out: bool,
    /// Whether to call [`yield_cpu`] when `fanned_out` is set. This is true only for nodes that a
    /// launcher started (see [`Options::confirm_within`]), because they share a host with their
    /// peers.
    yields: bool,
    state: State,
    security_state: security::SecurityState,
    handover_timeout: Duration,
    /// The messages that the handover has left unshared.
    unshared: shutdown::Unshared,
    /// Present while a client, such as the program's web page, polls this node's activity.
    #[cfg(feature = "control")]
    recorder: Option<activity::Recorder>,
    #[cfg(feature = "storage")]
    journal: Option<Box<journal::Journal>>,
    /// Dropped last, so that the tasks that this wakes find the node stopped.
    #[cfg(feature = "async")]
    calls: tasks::Calls,
}

impl std::fmt::Debug for Runtime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut fields = f.debug_struct("Runtime");
        fields.field("node", &self.number).field("addr", &self.local_addr()).finish_non_exhaustive()
    }
}

/// The lifecycle state of the loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Running,
    /// Refusing new messages, and running until the stored ones are handed over.
    HandingOver {
        until: Monotonic,
    },
    /// Running until the graceful leave completes.
    Leaving,
    Ended,
}

/// When the node relays a new message that it receives.
enum Relay<'a> {
    /// Before storing it, through this output buffer. A burst still waits for the flush.
    AtOnce(&'a mut Outputs),
    /// With the rest of the iteration's output, so that frames share datagrams.
    AtFlush,
}

/// The result of one socket read.
struct Received {
    at: Now,
    /// More than one for a burst.
    datagrams: usize,
}

impl Runtime {
    /// Binds the UDP socket of a node that knows its whole network, and so is in no cluster.
    pub(crate) fn outside_cluster(options: &Options, clock: Clock) -> Result<Self, Error> {
        Self::bind_with(options, clock, |now| Node::new(&options.config, now))
    }

    /// Returns the size of the receive buffer that the system granted, in bytes.
    #[must_use]
    pub fn receive_buffer_bytes(&self) -> u64 {
        self.socket.receive_buffer_bytes()
    }

    /// Returns the bound UDP address, including the assigned port if 0 was requested.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.socket.local_addr()
    }

    /// Returns the node's number and incarnation, which are part of its message ids.
    #[must_use]
    pub fn origin(&self) -> gossip_protocol::Origin {
        let info = self.node.member_info();
        gossip_protocol::Origin { node: info.node, incarnation: info.incarnation }
    }

    /// Returns a handle for stopping the node from another thread.
    #[must_use]
    pub fn stopper(&self) -> Stopper {
        Stopper(Arc::clone(&self.queue))
    }

    pub(crate) fn set_options(&mut self, options: NodeOptions) {
        self.node.set_options(options);
        self.node.set_listen_addr(self.socket.local_addr());
    }

    pub(crate) fn set_offload(&mut self, is_on: bool) {
        self.socket.set_offload(is_on);
    }

    /// Subscribes to all events and gaps, including message deliveries, for monitoring. To process every
    /// message, use [`Handle::subscribe`](crate::Handle::subscribe).
    ///
    /// A slow subscriber never blocks the node. Once 4,096 events or about 4 MiB of payloads are
    /// queued, further events are dropped and counted in [`Notification::lost`]. Payloads above 64 KiB have
    /// their own limit of about 32 MiB.
    pub fn subscribe(&mut self) -> Events {
        let (subscriber, events) = Subscriber::new();
        self.add_subscriber(subscriber);
        events
    }

    fn add_subscriber(&mut self, subscriber: Subscriber) {
        self.subscribers.add(subscriber);
        // Turn on message events now instead of at the start of the next iteration, because a send
        // may still be accepted in this one.
        self.node.tell_messages(true);
    }

    /// Runs the node on the current thread until it is stopped or has left.
    ///
    /// `on_event` and `on_notice` must not block. The first gets message events only while there is
    /// a subscriber.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NotConfirmed`] or [`Error::NumberTaken`], or [`Error::Io`] if a resolver
    /// thread cannot be spawned or the shutdown loses messages. Convert it to a
    /// [`ShutdownError`](crate::ShutdownError) for their ids. Socket errors count as datagram loss
    /// and do not stop the node.
    pub(crate) fn run(
        mut self,
        on_event: &mut dyn FnMut(Wall, &Event),
        on_notice: &mut dyn FnMut(Wall, Notice),
    ) -> Result<(), Error> {
        let ended = self.start_discovery().and_then(|()| self.run_loop(on_event, on_notice));
        let finished = self.finish().map_err(|error| Error::Io("stop cleanly", error));
        let now = self.clock.now();

        // Publish the stopped node before dropping the readers' requests, because the readers then
        // continue from its store.
        self.commands.close(self.node);
        drop(self.readers);
        self.subscribers.finish(now.wall, clock::monotonic);

        ended.and(finished)
    }
}

// The loop and its steps.
impl Runtime {
    fn run_loop(
        &mut self,
        on_event: &mut dyn FnMut(Wall, &Event),
        on_notice: &mut dyn FnMut(Wall, Notice),
    ) -> Result<(), Error> {
        let mut buffer = vec![0; DATAGRAM_BUFFER_BYTES];
        let mut out = Outputs::default();
        let mut now = self.clock.now();
        let mut ended = Ok(());
        let mut debug_log = DebugLog::default();
        self.node.start_running(now);

        while self.state != State::Ended {
            // Message events copy their payloads, so enable them only if there is a subscriber.
            self.node.tell_messages(!self.subscribers.is_empty());
            let stored_before = self.node.stored().end;
            now = self.receive(now, &mut buffer, &mut out);
            if self.serve_commands() {
                now = self.clock.now();
            }
            now = self.admit_messages(now);
            self.queue.on_stored(self.node.stored().end.saturating_sub(stored_before));
            self.run_due_work(now);

            // Reply after flushing: waking a client first would delay the outgoing datagrams.
            self.flush(now, &mut out);
            self.reply(now, &out.events);

            let collision = self.report_events(now, &out.events, on_event);
            debug_log.poll(now.monotonic, &self.node, self.has_waiting_sends());
            self.report_warnings(now, on_notice);
            if let Some(addr) = collision
                && !self.redraw_number(now)
            {
                self.state = State::Ended;
                ended = Err(Error::NumberTaken(addr));
            }
            self.subscribers.notify(now.wall, &mut out.events);
            out.clear();

            if std::mem::take(&mut self.fanned_out) && self.yields {
                yield_cpu();
            }

            if self.confirm_by.is_some_and(|by| by <= now.monotonic) {
                return Err(Error::NotConfirmed);
            }
            if self.state == State::Leaving && self.has_left(now) {
                self.state = State::Ended;
            }
        }
        ended
    }

    /// Drains pending datagrams, or waits for one until the next deadline. `before` is the caller's
    /// latest clock reading. Returns the current time.
    ///
    /// A backlog is drained before the next flush, so that the resulting frames share datagrams. A
    /// datagram that the loop had to wait for is relayed immediately.
    ///
    /// Checking an empty socket for a backlog wastes a system call. After finding none, the loop
    /// therefore skips the check for up to [`BLOCKING_RECEIVES_MAX`] receives.
    fn receive(&mut self, before: Now, buffer: &mut [u8], out: &mut Outputs) -> Now {
        if self.blocking_receives == 0
            && let Some(now) = self.drain_backlog(buffer)
        {
            return now;
        }

        // Relay at once only if the loop was idle. Otherwise more work is due, so batch the output
        // with the rest of this iteration.
        let (flags, relay) = match self.prepare_wait(before.monotonic) {
            Some(flags) => (flags, Relay::AtOnce(out)),
            None => (RecvFlags::DONTWAIT, Relay::AtFlush),
        };
        let received = self.recv_one(flags, buffer, relay);

        let was_blocking = flags.is_empty();
        self.timed_out = was_blocking && received.is_none();
        match received {
            Some(received) => {
                self.blocking_receives = (self.blocking_receives + 1) % BLOCKING_RECEIVES_MAX;
                received.at
            }
            None => {
                self.blocking_receives = 0;
                self.now_after_wait()
            }
        }
    }

    /// Serves a bounded number of commands, so that the socket is not starved. Returns whether any
    /// were pending.
    fn serve_commands(&mut self) -> bool {
        if !self.queue.take_waiting() {
            return false;
        }

        self.readers.report_lag(self.clock.now(), &mut self.node);
        #[cfg(feature = "async")]
        self.begin_calls();
        for _ in 0..COMMANDS_PER_TURN {
            let Some(command) = self.commands.take() else { return true };
            command(self);
        }

        // More may be pending; continue after reading the socket.
        self.queue.note_waiting();
        true
    }

    /// Passes waiting messages to the node, as far as the send window allows. Returns the current
    /// time, because coalescing may wait for further messages.
    fn admit_messages(&mut self, now: Now) -> Now {
        #[cfg(feature = "storage")]
        if let Some(journal) = &mut self.journal {
            journal.check_lag(now.monotonic, &mut self.node);
        }

        self.queue.sends().take_turn(now, &mut self.node, &mut self.admission);
        self.admission.admit_waiting(now, &mut self.node);
        let now = self.coalesce_sends(now);
        self.queue.sends().serve(now, &mut self.node, &mut self.admission);
        now
    }

    /// Advances the waits that act on the node, and then runs the node's timers.
    fn run_due_work(&mut self, now: Now) {
        self.replica_waits.serve(now, &mut self.node);
        self.serve_consumers();
        self.check_handover(now);
        self.expire_former_peers(now);
        self.receive_fresh_answer(now);
        if self.node.deadline().is_some_and(|deadline| deadline <= now.monotonic) {
            self.node.tick(now);
        }
        self.send_fresh_poll(now);
    }

    /// Flushes the node, applies injected faults and sends the result.
    fn flush(&mut self, now: Now, out: &mut Outputs) {
        self.node.flush(out);
        let counts = self.faults.treat(now.monotonic, out);
        self.node.count_faults(counts);
        let send_errors = self.socket.send(now.monotonic, out);
        self.node.count_socket_errors(send_errors, /* receiving */ 0);

        self.node.report_lasting_loss(|to| self.socket.on_lasting_loss(now.monotonic, to));
        if let Some(sources) = self.socket.sources() {
            sources.on_flushed();
        }

        #[cfg(feature = "control")]
        if self.recorder.as_mut().is_some_and(|recorder| !recorder.on_flush(now, &self.node, out)) {
            // No client has asked for a while, so stop recording.
            self.recorder = None;
            out.observer = None;
        }
    }

    /// Answers the threads that wait for the node, and passes new messages to the storage.
    #[cfg_attr(not(feature = "storage"), expect(unused_variables, reason = "only it needs events"))]
    fn reply(&mut self, now: Now, events: &[Event]) {
        self.readers.serve(now, &mut self.node);
        self.catch_up_waits.serve(now.monotonic, &self.node, self.admission.is_leaving);
        self.member_waits.serve(now, &self.node);

        #[cfg(feature = "storage")]
        if let Some(journal) = &mut self.journal {
            // Save a raised incarnation at once. The journal checks for new neighbours
            // periodically, because not all of them cause an event.
            if events.iter().any(|event| matches!(event, Event::IncarnationRaised { .. })) {
                journal.update_identity(&self.node);
            }
            journal.serve(now, &mut self.node, &mut self.admission);
        }

        self.reply_to_senders();
        self.after_flush.drain(..).for_each(|reply| reply());
        self.finish_surveys();
        #[cfg(feature = "async")]
        self.calls.serve(now.monotonic);
    }

    /// Passes the events to `on_event` and the log. Returns the address of an older node that has
    /// the same number, if an event names one.
    fn report_events(
        &mut self,
        now: Now,
        events: &[Event],
        on_event: &mut dyn FnMut(Wall, &Event),
    ) -> Option<SocketAddr> {
        let mut collision = None;
        for event in events {
            on_event(now.wall, event);
            if let Event::NumberTaken { addr } = event {
                collision = Some(*addr);
            }
        }
        self.log.on_events(&self.node, events);
        collision
    }

    /// Logs the node's notices and gaps. Notices also go to `on_notice`, and gaps to subscribers.
    fn report_warnings(&mut self, now: Now, on_notice: &mut dyn FnMut(Wall, Notice)) {
        while let Some(notice) = self.node.next_notice() {
            if matches!(&notice, Notice::HistoryWait(wait) if wait.is_routine()) {
                tracing::info!("the node {notice}");
            } else {
                tracing::warn!("the node {notice}");
            }
            on_notice(now.wall, notice);
        }
        while let Some(gap) = self.node.next_gap() {
            tracing::warn!("missed {gap}");
            self.subscribers.notify_gap(now.wall, gap);
        }
    }

    fn has_waiting_sends(&self) -> bool {
        self.admission.is_blocked || self.admission.deadline().is_some()
    }

    /// Whether the graceful leave is complete.
    fn has_left(&self, now: Now) -> bool {
        // Wait for datagrams that a fault rule delays, but not beyond the leave timeout.
        let is_overdue = self.node.leaves_by().is_some_and(|by| by <= now.monotonic);
        self.node.has_left(now) && (is_overdue || !self.faults.holds_any())
    }
}

// Reading the socket.
impl Runtime {
    /// Receives up to about [`DRAIN_MAX`] datagrams without waiting. Returns the time of the last
    /// read, or `None` if there was no backlog.
    fn drain_backlog(&mut self, buffer: &mut [u8]) -> Option<Now> {
        let mut drained = 0;
        let mut last_read_at = None;
        while drained < DRAIN_MAX
            && let Some(received) = self.recv_one(RecvFlags::DONTWAIT, buffer, Relay::AtFlush)
        {
            drained += received.datagrams;
            last_read_at = Some(received.at);
        }
        last_read_at
    }

    /// Reads one datagram or burst, and passes it to the node.
    fn recv_one(
        &mut self,
        flags: RecvFlags,
        buffer: &mut [u8],
        relay: Relay<'_>,
    ) -> Option<Received> {
        match self.socket.receive(buffer, flags) {
            Ok(arrival) => {
                let now = self.now_after_wait();
                self.on_arrival(now, &arrival, buffer, relay);
                let datagrams = arrival.segment.map_or(1, |size| arrival.length.div_ceil(size));
                Some(Received { at: now, datagrams })
            }
            Err(Errno::AGAIN | Errno::TIMEDOUT | Errno::INTR) => None,
            Err(_) => {
                self.node.count_socket_errors(/* sending */ 0, /* receiving */ 1);
                thread::park_timeout(ERROR_BACKOFF);
                None
            }
        }
    }

    /// Handles the datagram or burst at the start of `buffer`.
    fn on_arrival(&mut self, now: Now, arrival: &Arrival, buffer: &[u8], relay: Relay<'_>) {
        let Some(from) = arrival.from else { return };
        // An empty datagram from this socket itself is only a wake-up.
        if arrival.length == 0 && self.queue.is_self(from) {
            return;
        }

        let waited = arrival.at.map_or(Duration::ZERO, |at| self.clock.since(now, at));
        self.node.set_socket_wait(waited);
        self.node.set_arrival_addr(self.socket.arrival_addr(arrival));

        let bytes = &buffer[..arrival.length];
        match (arrival.segment, relay) {
            (Some(size), _) => {
                let datagrams = Vec::from_iter(bytes.chunks(size));
                self.node.receive_burst(now, from, &datagrams, &mut self.plaintexts);
            }
            (None, Relay::AtOnce(out)) => self.on_single_datagram(now, from, bytes, out),
            (None, Relay::AtFlush) => self.node.receive(now, from, bytes),
        }

        // On a wildcard socket, note the local address, so that replies come from it.
        if let (Some(local), Some(sources)) = (arrival.local, self.socket.sources()) {
            let in_session = self.node.last_datagram_was_in_session();
            sources.on_datagram(now.monotonic, from, local, in_session);
        }
    }

    /// Handles a datagram that has no backlog behind it. A new message is relayed before it is
    /// stored.
    fn on_single_datagram(&mut self, now: Now, from: SocketAddr, bytes: &[u8], out: &mut Outputs) {
        let mut fault_counts = FaultCounts::default();
        let mut send_errors = 0;
        let Self { node, socket, faults, fanned_out, .. } = self;
        node.receive_alone(now, from, bytes, out, &mut |out| {
            fault_counts = faults.treat(now.monotonic, out);
            *fanned_out = out.datagrams().count() > 1;
            send_errors = socket.send(now.monotonic, out);
        });

        node.count_faults(fault_counts);
        node.count_socket_errors(send_errors, /* receiving */ 0);
    }

    /// Prepares to wait until the next deadline. Returns the receive flags, or `None` if work is
    /// due.
    ///
    /// The read timeout is only as precise as the kernel tick: a timeout of 1 ms can take 12 ms.
    /// `poll` is precise but costs about 10 % of throughput, so it is used only while datagrams are
    /// lost or delayed. In that case this function does the waiting, and returns `DONTWAIT`.
    fn prepare_wait(&mut self, now: Monotonic) -> Option<RecvFlags> {
        let node = self.node.deadline();
        let faults = self.faults.deadline();
        let due = Monotonic::earliest([node, faults, self.runtime_deadline()]);
        let time = due.map_or(WAIT_MAX, |due| due.since(now)).min(WAIT_MAX);
        if time.is_zero() || self.queue.has_waiting() {
            return None;
        }

        if time < PRECISE_TIMER_WITHIN && (self.node.sees_losses() || self.faults.holds_any()) {
            let time = Timespec::try_from(time).ok();
            // Whatever the result, the socket is read next.
            let _ = poll(&mut [PollFd::new(&self.socket, PollFlags::IN)], time.as_ref());
            return Some(RecvFlags::DONTWAIT);
        }

        let time = time.max(READ_TIMEOUT_MIN);
        // Setting the timeout is a system call, so do it only if the old timeout is more than 10 %
        // too long, or proved too short by expiring.
        if (self.read_timeout > time + time / 10 || self.timed_out)
            && self.socket.set_read_timeout(time).is_ok()
        {
            self.read_timeout = time;
        }
        Some(RecvFlags::empty())
    }

    /// Returns the earliest deadline of the runtime itself, apart from the node's timers and
    /// delayed datagrams.
    fn runtime_deadline(&self) -> Option<Monotonic> {
        let handover = match self.state {
            State::HandingOver { until } => Some(until),
            _ => None,
        };
        let queued_sends = self.queue.sends().deadline();

        Monotonic::earliest([
            self.confirm_by,
            handover,
            self.admission.deadline(),
            self.replica_waits.deadline(),
            self.member_waits.deadline(),
            self.catch_up_waits.deadline(),
            self.readers.deadline(),
            self.consumers.as_ref().and_then(|consumers| consumers.deadline(&self.node)),
            queued_sends,
            #[cfg(feature = "async")]
            self.calls.deadline(),
            #[cfg(feature = "storage")]
            self.journal.as_ref().and_then(|journal| journal.deadline(&self.node)),
        ])
    }

    /// Reads the clocks, and tells the node if the host has been suspended.
    fn now_after_wait(&mut self) -> Now {
        let now = self.clock.now();
        if let Some(slept) = self.sleep.check(now) {
            self.node.on_host_resumed(now, slept);
        }
        now
    }
}

// Setup and teardown.
impl Runtime {
    /// Binds the UDP socket, and creates the node by calling `node` with the current time.
    fn bind_with(
        options: &Options,
        clock: Clock,
        node: impl FnOnce(Now) -> Node,
    ) -> Result<Self, Error> {
        let socket = Socket::bind(options.listen, options.config.timing.suspect_after)
            .map_err(|error| bind_error(error, options.listen))?;
        let wake = socket.try_clone().map_err(|error| Error::Io("clone the socket", error))?;
        let (queue, commands) =
            CommandQueue::new(wake, reachable(socket.local_addr()), &options.config.limits);

        let now = clock.now();
        let mut faults = Faults::new(&options.config);
        faults.set(&options.faults);
        let mut node = node(now);
        if options.listen.port() == 0 {
            node.set_ephemeral_port();
        }

        Ok(Self {
            socket,
            number: options.config.node,
            node,
            faults,
            queue,
            commands,
            subscribers: Subscribers::default(),
            admission: Admission::new(&options.config.limits),
            streak: coalescing::Streak::default(),
            after_flush: Vec::new(),
            clock,
            sleep: SleepDetector::new(now, options.config.timing.suspect_after),
            readers: Readers::default(),
            consumers: None,
            replica_waits: ReplicaWaits::default(),
            member_waits: MemberWaits::default(),
            catch_up_waits: CatchUpWaits::default(),
            surveys: Vec::new(),
            cluster: None,
            log: EventLog::default(),
            confirm_by: options.confirm_within.map(|within| now.monotonic + within),
            read_timeout: Duration::MAX,
            timed_out: false,
            blocking_receives: 0,
            plaintexts: Vec::new(),
            fanned_out: false,
            yields: options.confirm_within.is_some(),
            state: State::Running,
            security_state: security::SecurityState::default(),
            handover_timeout: HANDOVER_TIMEOUT,
            unshared: shutdown::Unshared::default(),
            #[cfg(feature = "control")]
            recorder: None,
            #[cfg(feature = "storage")]
            journal: None,
            #[cfg(feature = "async")]
            calls: tasks::Calls::default(),
        })
    }

    /// Replaces the fault rules. If that changes a delay, the node measures its RTTs again.
    pub(crate) fn set_faults(&mut self, rules: &[FaultRule]) {
        let delays = |faults: &Faults| -> Vec<Duration> {
            let delays = faults.rules().iter().map(|rule| rule.effect.delay);
            delays.filter(|delay| !delay.is_zero()).collect()
        };
        let before = delays(&self.faults);
        self.faults.set(rules);
        if delays(&self.faults) != before {
            self.node.on_paths_changed(self.clock.now());
        }
    }

    /// Saves everything and releases the data directory. Returns `None` if there is none.
    fn close_storage(&mut self) -> Option<Result<(), String>> {
        #[cfg(feature = "storage")]
        if let Some(journal) = self.journal.take() {
            return Some(journal.close(&mut self.node, self.clock));
        }
        None
    }
}

/// Yields the CPU after relaying a lone message to several peers.
///
/// The peers still have to relay the message, whereas this node only has to record their
/// duplicates. Without yielding it would wake for each duplicate, delaying other nodes' first
/// copies. With a single recipient, as on a ring, or under load, there is nothing to gain.
///
/// With Linux's `autogroup` (see sched(7)), this yields only to processes in the same session.
fn yield_cpu() {
    thread::yield_now();
}

/// Classifies a bind error.
pub(crate) fn bind_error(error: io::Error, addr: SocketAddr) -> Error {
    match error.kind() {
        ErrorKind::AddrInUse => Error::PortTaken(addr),
        ErrorKind::AddrNotAvailable => Error::NoAddress(addr.ip()),
        _ => Error::Io("bind a socket", error),
    }
}
