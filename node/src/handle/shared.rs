//! What the handles of one node share, and the thread that runs its loop.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;

use crossbeam_channel::{Receiver, Sender, bounded};
use gossip_protocol::Limits;

use super::{Handle, LoopThread};
use crate::runtime::command_queue::CommandQueue;
use crate::runtime::shutdown::ShutdownError;
use crate::runtime::{self, Runtime, Stopper};
use crate::send::Streams;

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) queue: Arc<CommandQueue>,
    pub(super) stopper: Stopper,
    pub(super) streams: Streams,
    pub(super) addr: SocketAddr,
    #[cfg(feature = "metrics")]
    pub(super) metrics_addr: OnceLock<SocketAddr>,
    /// The join handle of the socket loop's thread. The first caller that waits takes it.
    thread: Receiver<JoinHandle<()>>,
    /// Disconnects when the loop's thread ends. The thread sets `result` first, unless it panics.
    ended: Receiver<Infallible>,
    result: OnceLock<Result<(), ShutdownError>>,
}

/// Shuts the node down when it is dropped.
#[derive(Debug)]
pub(super) struct Owner(Arc<Shared>);

/// The side of a [`Handle`] that belongs to whoever runs the loop.
#[derive(Debug)]
pub(crate) struct Running {
    shared: Arc<Shared>,
    thread: Sender<JoinHandle<()>>,
    ended: Sender<Infallible>,
    /// The thread for the loop, if that has been started.
    pub(crate) loop_thread: Option<LoopThread>,
}

impl Running {
    pub(crate) fn new(runtime: &Runtime, limits: &Limits) -> Self {
        let (thread_sender, thread) = bounded(1);
        let (ended_sender, ended) = bounded(0);
        let shared = Arc::new(Shared {
            queue: Arc::clone(&runtime.queue),
            stopper: runtime.stopper(),
            streams: Streams::new(limits),
            addr: runtime.local_addr(),
            #[cfg(feature = "metrics")]
            metrics_addr: OnceLock::new(),
            thread,
            ended,
            result: OnceLock::new(),
        });
        Self { shared, thread: thread_sender, ended: ended_sender, loop_thread: None }
    }

    /// Returns a handle that does not keep the node running.
    pub(crate) fn handle(&self) -> Handle {
        Handle { shared: Arc::clone(&self.shared), _owner: None }
    }

    /// Calls `run` on the loop's thread. Its result becomes that of [`Handle::wait`].
    pub(crate) fn spawn(
        self,
        run: impl FnOnce() -> Result<(), ShutdownError> + Send + 'static,
    ) -> Result<Handle, runtime::Error> {
        let handle = self.handle();
        let Self { shared, thread: thread_sender, ended, loop_thread } = self;
        let run = move || {
            let _dropped_at_the_end = ended;
            shared.result.get_or_init(run);
        };

        let spawned = loop_thread.map_or_else(LoopThread::spawn, Ok)?.end_with(run);
        // The channel is new, so it has room.
        let _ = thread_sender.try_send(spawned);
        Ok(handle)
    }
}

impl Handle {
    /// Records where the metrics endpoint listens.
    #[cfg(feature = "metrics")]
    pub(crate) fn set_metrics_addr(&self, addr: SocketAddr) {
        self.shared.metrics_addr.get_or_init(|| addr);
    }

    pub(crate) fn queue(&self) -> &Arc<CommandQueue> {
        &self.shared.queue
    }

    /// Returns a handle that does not keep the node running.
    pub(crate) fn without_ownership(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), _owner: None }
    }

    /// Returns a handle whose last clone shuts the node down when it is dropped.
    pub(crate) fn into_owner(self) -> Self {
        Self { _owner: Some(Arc::new(Owner(Arc::clone(&self.shared)))), ..self }
    }
}

impl Shared {
    pub(super) fn join(&self) -> Result<(), ShutdownError> {
        let _ = self.ended.recv();
        // If the thread panicked, `result` is unset, which is reported below.
        let _ = self.thread.try_recv().map(JoinHandle::join);
        self.result.get().cloned().unwrap_or_else(panicked)
    }
}

pub(super) fn panicked() -> Result<(), ShutdownError> {
    Err(ShutdownError::Failed("the node's thread panicked".into()))
}

impl Drop for Owner {
    fn drop(&mut self) {
        // The channel is empty if a caller of `wait` has already got the result.
        if !self.0.thread.is_empty() {
            self.0.stopper.stop();
            if let Err(error) = self.0.join() {
                tracing::error!("the node did not stop cleanly: {error}");
            }
        }
    }
}
