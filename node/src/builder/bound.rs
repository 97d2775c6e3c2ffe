//! A node whose ports are bound: its loop, and the servers that call it through a handle.

#[cfg(feature = "async")]
use futures_channel::oneshot;
use gossip_protocol::{Event, Notice, Wall};

#[cfg(feature = "async")]
use crate::handle::asynchronous::AsyncHandle;
use crate::handle::{Handle, Running};
use crate::runtime::shutdown::ShutdownError;
use crate::runtime::{self, Runtime};

/// A node that is ready to run.
#[derive(Debug)]
pub struct Bound {
    /// Its socket loop.
    pub runtime: Runtime,
    pub(super) servers: Servers,
    pub(super) running: Running,
}

/// The node's own servers. Each closes its port when it is dropped.
#[derive(Debug)]
pub(super) struct Servers {
    #[cfg(feature = "control")]
    pub(super) _control: Option<crate::control::server::Server>,
    #[cfg(feature = "metrics")]
    pub(super) _metrics: Option<crate::http::Server>,
}

/// Opens the control port, which accepts the same keys as the node.
#[cfg(feature = "control")]
pub(super) fn serve_control(
    runtime: &mut Runtime,
    node: Handle,
    limits: &gossip_protocol::Limits,
    socket_dir: Option<std::path::PathBuf>,
) -> Result<crate::control::server::Server, runtime::Error> {
    let server = crate::control::server::Server::open(node, limits, socket_dir)?;
    runtime.watch_keys(server.key_setter());
    Ok(server)
}

impl Bound {
    /// Runs the node on the current thread, until it is stopped or has left. The callbacks must not
    /// block.
    pub fn run(
        self,
        on_event: &mut dyn FnMut(Wall, &Event),
        on_notice: &mut dyn FnMut(Wall, Notice),
    ) -> Result<(), runtime::Error> {
        self.runtime.run(on_event, on_notice)
    }

    /// Runs the node on a new thread. When it has stopped, that thread calls `on_end` to get the
    /// result of [`Handle::wait`].
    pub fn spawn(
        self,
        on_end: impl FnOnce(Result<(), runtime::Error>) -> Result<(), ShutdownError> + Send + 'static,
    ) -> Result<Handle, runtime::Error> {
        self.start(on_end).map(Handle::into_owner)
    }

    #[cfg(feature = "async")]
    pub(super) fn spawn_async(self) -> Result<AsyncHandle, runtime::Error> {
        let (end, ended) = oneshot::channel();
        let handle = self.start(|result| {
            let result = result.map_err(ShutdownError::from);
            if let Err(Err(error)) = end.send(result.clone()) {
                tracing::error!("the node did not stop cleanly: {error}");
            }
            result
        })?;
        Ok(AsyncHandle::new(handle, ended))
    }

    fn start(
        self,
        on_end: impl FnOnce(Result<(), runtime::Error>) -> Result<(), ShutdownError> + Send + 'static,
    ) -> Result<Handle, runtime::Error> {
        let Self { runtime, servers, running } = self;
        running.spawn(move || {
            let ended = {
                // The ports are closed before anyone hears of the end.
                let _servers = servers;
                runtime.run(&mut |_, _| {}, &mut |_, _| {})
            };
            on_end(ended)
        })
    }
}
