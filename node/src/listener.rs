//! A thread that accepts TCP connections until its guard is dropped.

use std::io::{self, ErrorKind, Read};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use crossbeam_channel::Receiver;
use socket2::{Domain, Socket, Type};

use crate::addresses::reachable;

/// The delay after a failed `accept`, for example when out of file descriptors.
const RETRY_AFTER: Duration = Duration::from_millis(20);
/// The stack size of the accepting and connection threads. Requests and responses are on the heap.
pub(crate) const STACK_BYTES: usize = 128 << 10;

/// Stops the thread and closes the port when dropped.
#[derive(Debug)]
pub(crate) struct Listening {
    stop_flag: Arc<AtomicBool>,
    addr: SocketAddr,
    thread: Option<thread::JoinHandle<()>>,
}

/// Spawns one thread that accepts connections and calls `on_connection` for each. A failed `accept`
/// is retried.
pub(crate) fn listen(
    name: &str,
    listener: TcpListener,
    mut on_connection: impl FnMut(TcpStream) + Send + 'static,
) -> io::Result<Listening> {
    let stop_flag = Arc::new(AtomicBool::new(false));
    let addr = reachable(listener.local_addr()?);

    let should_stop = Arc::clone(&stop_flag);
    let accept = move || {
        for accepted in listener.incoming() {
            match accepted {
                _ if should_stop.load(Ordering::Acquire) => return,
                Ok(stream) => on_connection(stream),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // Let other connections finish. Pending ones stay in the backlog.
                Err(_) => thread::park_timeout(RETRY_AFTER),
            }
        }
    };

    let thread = thread::Builder::new().name(name.into()).stack_size(STACK_BYTES).spawn(accept)?;
    Ok(Listening { stop_flag, addr, thread: Some(thread) })
}

impl Listening {
    /// Returns the address at which the listener can be reached from this host.
    #[cfg(feature = "metrics")]
    pub(crate) fn addr(&self) -> SocketAddr {
        self.addr
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.stop_flag.store(true, Ordering::Release);
        // Connect once to unblock `accept`.
        if connect(self.addr, Duration::from_secs(1)).is_ok()
            && let Some(thread) = self.thread.take()
        {
            let _ = thread.join();
        }
    }
}

/// Connects from a port on which a node can still listen. Node ports may lie in the ephemeral range,
/// and a plain connection would block its port until a minute after it has closed.
pub(crate) fn connect(addr: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    let socket = Socket::new(Domain::for_address(addr), Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.connect_timeout(&addr.into(), timeout)?;

    // If nothing listens on such a port, the socket may get that port and connect to itself.
    let stream = TcpStream::from(socket);
    if stream.local_addr()? == addr {
        return Err(ErrorKind::ConnectionRefused.into());
    }
    Ok(stream)
}

/// Returns a reader that fails once `time` has passed.
#[cfg_attr(not(feature = "control"), allow(dead_code, reason = "only the control port uses it"))]
pub(crate) fn timed(stream: &mut impl Read, time: Duration) -> impl Read {
    DeadlineStream { stream, expired: crossbeam_channel::after(time) }
}

/// See [`timed`]. `T` is the deadline channel's unused message type.
struct DeadlineStream<'a, S, T> {
    stream: &'a mut S,
    expired: Receiver<T>,
}

impl<S: Read, T> Read for DeadlineStream<'_, S, T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.expired.try_recv().is_ok() {
            return Err(ErrorKind::TimedOut.into());
        }
        self.stream.read(buffer)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn connection_does_not_block_its_port() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        // Another program's connection may have the same port, and block it.
        let is_shared = (0..20).any(|_| {
            let stream = connect(server.local_addr().unwrap(), Duration::from_secs(60)).unwrap();
            TcpListener::bind(stream.local_addr().unwrap()).is_ok()
        });
        assert!(is_shared);
    }
}
