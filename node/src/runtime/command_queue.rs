//! The queue through which other threads run code on the socket loop and wake it.
//!
//! A *command* is a closure that the loop runs with exclusive access to the [`Runtime`]. The loop
//! blocks on its UDP socket, not on this queue, so a caller wakes it by sending an empty datagram
//! to that socket. A flag records that commands are waiting, so that a burst of commands needs only
//! one wake-up.

use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use gossip_protocol::{Limits, Node};
use rustix::net::sendto;

use super::Runtime;
use super::send_queue::SendQueue;
use super::socket::SEND_FLAGS;
use crate::addresses::canonical;
use crate::sync::{lock, receive};

/// How long a caller waits for the socket loop.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for an answer before resending the wake-up datagram.
const WAKE_RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// How often to check whether the loop has stopped, once it has taken the command.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The capacity of the queue.
const COMMANDS_MAX: usize = 256;

/// Why the node gave no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unanswered {
    /// The node is overloaded or the wait timed out. It may answer later.
    Busy,
    /// The node has stopped, or the client has hung up.
    Closed,
}

/// Code to run on the socket loop. It must not block.
pub(super) type Command = Box<dyn FnOnce(&mut Runtime) + Send>;

/// The sending side of the queue.
pub(crate) struct CommandQueue {
    commands: Sender<Command>,
    /// The loop takes commands from here. After it has stopped, callers use this to discard them.
    receiver: Receiver<Command>,
    /// The same for async tasks, which must not block. Each of their futures has at most one entry.
    #[cfg(feature = "async")]
    calls: Sender<Command>,
    #[cfg(feature = "async")]
    call_receiver: Receiver<Command>,
    sends: Mutex<SendQueue>,
    /// A clone of the node's socket, until the loop stops.
    socket: Weak<UdpSocket>,
    /// The socket loop's own address.
    addr: SocketAddr,
    /// Whether commands may be waiting. While this is set, a new command sends no further wake-up.
    waiting: AtomicBool,
    /// Whether messages last arrived several at a time.
    is_streaming: AtomicBool,
    is_stopped: AtomicBool,
    /// Holds the node after the loop has stopped, so that subscriptions can finish reading.
    stopped_node: Mutex<Option<Box<Node>>>,
}

/// Omits the stopped node, because logging a handle would otherwise print every retained payload.
impl std::fmt::Debug for CommandQueue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut fields = f.debug_struct("CommandQueue");
        fields.field("addr", &self.addr).field("is_stopped", &self.is_stopped);
        fields.finish_non_exhaustive()
    }
}

/// The loop's side of the queue. Dropping it fails all waiting callers and releases the port.
#[derive(Debug)]
pub(super) struct Commands {
    queue: Arc<CommandQueue>,
    /// Keeps the queue's weak reference to the socket alive.
    _socket: Arc<UdpSocket>,
}

impl CommandQueue {
    /// Creates both sides of the queue. `socket` is a clone of the node's socket, and `addr` is the
    /// address at which that socket reaches itself.
    pub(super) fn new(
        socket: UdpSocket,
        addr: SocketAddr,
        limits: &Limits,
    ) -> (Arc<Self>, Commands) {
        let (commands, receiver) = bounded(COMMANDS_MAX);
        #[cfg(feature = "async")]
        let (calls, call_receiver) = crossbeam_channel::unbounded();
        let socket = Arc::new(socket);

        let queue = Arc::new(Self {
            commands,
            receiver,
            #[cfg(feature = "async")]
            calls,
            #[cfg(feature = "async")]
            call_receiver,
            sends: Mutex::new(SendQueue::new(limits)),
            socket: Arc::downgrade(&socket),
            addr,
            waiting: AtomicBool::new(false),
            is_streaming: AtomicBool::new(false),
            is_stopped: AtomicBool::new(false),
            stopped_node: Mutex::new(None),
        });
        (Arc::clone(&queue), Commands { queue, _socket: socket })
    }

    /// Queues a command and wakes the loop. If the loop has stopped, the command is dropped.
    pub(crate) fn submit(
        &self,
        command: impl FnOnce(&mut Runtime) + Send + 'static,
    ) -> Result<(), Unanswered> {
        let queued = self.commands.send_timeout(Box::new(command), ANSWER_TIMEOUT);
        if self.is_stopped() {
            // Return no error: the loop may have run this command before it stopped, and its reply
            // is then valid.
            self.discard_commands();
        }
        self.wake();
        queued.map_err(|_| Unanswered::Busy)
    }

    /// Like [`CommandQueue::submit`], but never blocks.
    #[cfg(feature = "async")]
    pub(super) fn submit_call(&self, command: Command) {
        // This cannot fail, because `self` holds the receiver.
        let _ = self.calls.send(command);
        if self.is_stopped() {
            self.discard_commands();
        }
        self.wake();
    }

    /// Queues a command from a destructor, which may run in a task and has no use for an error.
    pub(crate) fn submit_detached(&self, command: impl FnOnce(&mut Runtime) + Send + 'static) {
        #[cfg(feature = "async")]
        self.submit_call(Box::new(command));
        #[cfg(not(feature = "async"))]
        let _ = self.submit(command);
    }

    /// Queues a command that replies later, and returns the channel of its reply.
    #[cfg(any(test, feature = "control"))]
    pub(crate) fn request<T: Send + 'static>(
        &self,
        command: impl FnOnce(&mut Runtime, Sender<T>) + Send + 'static,
    ) -> Result<Receiver<T>, Unanswered> {
        let (reply, answer) = bounded(1);
        self.submit(move |runtime| command(runtime, reply))?;
        Ok(answer)
    }

    /// Runs a command on the loop and returns its result.
    pub(crate) fn call<T: Send + 'static>(
        &self,
        command: impl FnOnce(&mut Runtime) -> T + Send + 'static,
    ) -> Result<T, Unanswered> {
        self.block(|caller| caller.call(command))
    }

    /// Waits for a reply for about `timeout`, not counting time in which the process is suspended.
    pub(crate) fn wait<T>(&self, answer: &Receiver<T>, timeout: Duration) -> Result<T, Unanswered> {
        self.wait_in_steps(answer, timeout, STOP_CHECK_INTERVAL)
    }

    /// Like [`CommandQueue::wait`]. A caller that is answered even by a loop that stops can take long steps.
    pub(crate) fn wait_in_steps<T>(
        &self,
        answer: &Receiver<T>,
        mut timeout: Duration,
        step: Duration,
    ) -> Result<T, Unanswered> {
        // Wait in short steps and count each as its nominal length, so that a suspension uses up
        // only one step.
        loop {
            let step = if self.has_waiting() { WAKE_RETRY_INTERVAL } else { step };
            let was_stopped = self.is_stopped();
            // A stopped loop sends nothing more, but it may have replied before it stopped.
            let wait = if was_stopped { Duration::ZERO } else { step.min(timeout) };
            // In a stream the answer is near, and a thread that yields first lets the loop fill larger batches.
            let is_streaming = self.is_streaming.load(Ordering::Relaxed);
            match if is_streaming { answer.recv_timeout(wait) } else { receive(answer, wait) } {
                Ok(reply) => return Ok(reply),
                Err(RecvTimeoutError::Disconnected) => return Err(Unanswered::Closed),
                Err(RecvTimeoutError::Timeout) if was_stopped => return Err(Unanswered::Closed),
                // The wake-up datagram may have been lost.
                Err(RecvTimeoutError::Timeout) if self.has_waiting() => self.send_wake_up(),
                Err(RecvTimeoutError::Timeout) => {}
            }

            timeout = timeout.saturating_sub(step);
            if timeout.is_zero() {
                return Err(Unanswered::Busy);
            }
        }
    }

    /// Notes how many messages one turn of the loop has stored.
    pub(super) fn on_stored(&self, messages: u64) {
        if messages > 0 {
            self.is_streaming.store(messages > 1, Ordering::Relaxed);
        }
    }

    /// Makes the loop run one iteration.
    pub(crate) fn wake(&self) {
        if !self.waiting.swap(true, Ordering::AcqRel) {
            self.send_wake_up();
        }
    }

    /// Wakes the loop without blocking. If the send buffer is full, [`Self::wait`] tries again, and
    /// the loop wakes at its next deadline anyway.
    fn send_wake_up(&self) {
        if let Some(socket) = self.socket.upgrade() {
            let _ = sendto(&*socket, &[], SEND_FLAGS, &self.addr);
        }
    }

    pub(crate) fn sends(&self) -> MutexGuard<'_, SendQueue> {
        lock(&self.sends)
    }

    /// Whether this is the socket loop's own address.
    pub(super) fn is_self(&self, addr: SocketAddr) -> bool {
        canonical(self.addr) == addr
    }

    /// Whether commands may be pending.
    pub(super) fn has_waiting(&self) -> bool {
        self.waiting.load(Ordering::Acquire)
    }

    /// Returns whether commands may be pending, and clears the flag so that the next command wakes
    /// the loop again.
    pub(super) fn take_waiting(&self) -> bool {
        self.has_waiting() && self.waiting.swap(false, Ordering::AcqRel)
    }

    /// Flags that commands may still be pending. The loop sees this without a wake-up datagram.
    pub(super) fn note_waiting(&self) {
        self.waiting.store(true, Ordering::Release);
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::SeqCst)
    }

    /// Drops the commands that the stopped loop will never run, which disconnects their callers.
    fn discard_commands(&self) {
        self.receiver.try_iter().for_each(drop);
        #[cfg(feature = "async")]
        self.call_receiver.try_iter().for_each(drop);
    }

    /// Calls `read` with the node once the loop has stopped. Returns `None` if the loop panicked.
    pub(crate) fn with_stopped_node<T>(&self, read: impl FnOnce(&mut Node) -> T) -> Option<T> {
        lock(&self.stopped_node).as_deref_mut().map(read)
    }
}

impl Commands {
    pub(super) fn take(&self) -> Option<Command> {
        self.queue.receiver.try_recv().ok()
    }

    #[cfg(feature = "async")]
    pub(super) fn take_call(&self) -> Option<Command> {
        self.queue.call_receiver.try_recv().ok()
    }

    /// Waits for the command of a thread or a task.
    pub(super) fn take_within(&self, timeout: Duration) -> Option<Command> {
        #[cfg(feature = "async")]
        crossbeam_channel::select! {
            recv(self.queue.receiver) -> command => command.ok(),
            recv(self.queue.call_receiver) -> command => command.ok(),
            default(timeout) => None,
        }
        #[cfg(not(feature = "async"))]
        self.queue.receiver.recv_timeout(timeout).ok()
    }

    /// Closes the queue, and leaves `node` to the subscriptions that have not finished reading.
    pub(super) fn close(self, node: Node) {
        *lock(&self.queue.stopped_node) = Some(Box::new(node));
    }
}

impl Drop for Commands {
    fn drop(&mut self) {
        self.queue.is_stopped.store(true, Ordering::SeqCst);
        self.queue.discard_commands();
    }
}

/// Stops a running node from another thread.
#[derive(Clone, Debug)]
pub struct Stopper(pub(super) Arc<CommandQueue>);

impl Stopper {
    /// Asks the node to leave the network gracefully and stop. Does not wait for it to finish.
    pub fn stop(&self) {
        // The node may have stopped already.
        let _ = self.0.submit(Runtime::begin_shutdown);
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    /// No loop takes the command, as if every wake-up datagram were lost.
    #[test]
    fn resends_lost_wake_ups() {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
        let addr = socket.local_addr().unwrap();
        let (queue, _commands) =
            CommandQueue::new(socket.try_clone().unwrap(), addr, &Limits::default());
        let answer = queue.request::<()>(|_, _| {}).unwrap();
        assert_matches!(queue.wait(&answer, Duration::from_millis(40)), Err(Unanswered::Busy));
        // The first wake-up, and one for each retry interval.
        for _ in 0..3 {
            assert_eq!(socket.recv(&mut [0; 1]).unwrap(), 0);
        }
    }
}
