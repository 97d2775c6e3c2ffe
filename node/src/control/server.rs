//! The control server, which authenticates connections and passes their requests to a [`Service`].
//!
//! One thread accepts, and each connection gets its own thread.

use std::collections::VecDeque;
use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, never};

use super::channel::Channel;
use super::cluster::{self, ClusterService};
use super::handshake::Opening;
use super::{RESPONSE_BYTES_MAX, Request, Response, Token, VERSION, frame};
use crate::listener::{Listening, STACK_BYTES, listen};

mod payloads;

pub(crate) use payloads::{PayloadService, ReadBatch, SendOptions, Sent, Upload};

/// The maximum number of unauthenticated connections ("strangers"). At the limit the oldest is
/// closed, so that a client without the token cannot lock others out.
pub const STRANGERS_MAX: usize = 64;
/// How long a connection may be idle or leave a response unread.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a subscriber may stop reading before it is disconnected. Events that it misses in the
/// meantime are counted.
pub const SUBSCRIBER_TIMEOUT: Duration = Duration::from_secs(30);

/// Handles control requests. Shared by all connection threads.
pub trait Service: Send + Sync + 'static {
    /// Returns the maximum number of authenticated connections. Others get [`Response::Busy`].
    fn connections_max(&self) -> usize;

    /// Called for each connection refused because of that maximum.
    fn refused(&self);

    /// Handles a request. Returns `None` if the node is shutting down.
    fn answer(&self, request: Request) -> Option<Response>;

    /// Passes batches of events to `send` until it fails or the node stops.
    fn subscribe(&self, send: &mut dyn FnMut(&[Response]) -> io::Result<()>);
}

/// Accepts connections on a new thread until the returned guard is dropped.
///
/// # Errors
///
/// Fails if the listener's address cannot be read or the thread cannot be spawned.
pub fn spawn(
    listener: TcpListener,
    token: Token,
    service: Arc<dyn Service>,
) -> io::Result<Accepting> {
    spawn_services(
        listener,
        [token].into(),
        never(),
        Services { node: service, cluster: None, payloads: None },
    )
}

/// The tokens that a control port accepts: one for each of the node's keys.
pub(crate) type Tokens = Arc<[Token]>;

/// What a control port serves. The version in the [`Hello`](super::Hello) selects one.
#[derive(Clone)]
pub(crate) struct Services {
    pub(crate) node: Arc<dyn Service>,
    pub(crate) cluster: Option<Arc<dyn ClusterService>>,
    pub(crate) payloads: Option<Arc<dyn PayloadService>>,
}

/// Like [`spawn`], for all protocol versions. Each list received on `new_tokens` replaces `tokens`.
pub(crate) fn spawn_services(
    listener: TcpListener,
    mut tokens: Tokens,
    new_tokens: Receiver<Tokens>,
    services: Services,
) -> io::Result<Accepting> {
    let mut pending = VecDeque::new();
    // The reference counts of these two serve as counters. Each connection holds a clone of `open`
    // until it closes, and a clone of `authenticated` while it is served.
    let open = Arc::new(());
    let authenticated = Arc::new(());
    // The factor of two leaves room for the threads of evicted connections, which are about to
    // exit.
    let threads_max = services.node.connections_max() + 2 * STRANGERS_MAX;

    let on_connection = move |stream| {
        if let Some(latest) = new_tokens.try_iter().last() {
            tokens = latest;
        }

        // Beyond the thread limit, drop the new connection. Evicted threads exit soon, and the
        // client retries.
        if Arc::strong_count(&open) <= threads_max {
            make_room(&mut pending);
            let authenticated = Arc::downgrade(&authenticated);
            let spawned =
                spawn_connection(stream, tokens.clone(), &services, &open, &authenticated);
            if let Ok(connection) = spawned {
                pending.push_back(connection);
            }
        }
    };

    Ok(Accepting { _listening: listen("control", listener, on_connection)? })
}

/// A guard that stops the accepting thread when dropped.
#[derive(Debug)]
pub struct Accepting {
    _listening: Listening,
}

/// The accepting thread's handle to a connection that has not yet authenticated.
struct Unauthenticated {
    /// Set when the client has shown whether it has a token, or when [`make_room`] closes it. The
    /// thread that sets it first decides whether the connection continues.
    is_decided: Arc<AtomicBool>,
    stream: TcpStream,
}

/// Closes the oldest unauthenticated connection if there are too many.
fn make_room(pending: &mut VecDeque<Unauthenticated>) {
    pending.retain(|unauthenticated| !unauthenticated.is_decided.load(Ordering::Acquire));
    if pending.len() >= STRANGERS_MAX
        && let Some(oldest) = pending.pop_front()
        && !oldest.is_decided.swap(true, Ordering::AcqRel)
    {
        // This unblocks its thread.
        let _ = oldest.stream.shutdown(Shutdown::Both);
    }
}

/// Spawns a connection's thread. The reference count of `open` tracks all connections, and that of
/// `authenticated` tracks the authenticated ones.
fn spawn_connection(
    stream: TcpStream,
    tokens: Tokens,
    services: &Services,
    open: &Arc<()>,
    authenticated: &Weak<()>,
) -> io::Result<Unauthenticated> {
    stream.set_read_timeout(Some(IDLE_TIMEOUT))?;
    stream.set_write_timeout(Some(IDLE_TIMEOUT))?;
    stream.set_nodelay(true)?;

    let unauthenticated =
        Unauthenticated { is_decided: Arc::default(), stream: stream.try_clone()? };
    let is_decided = Arc::clone(&unauthenticated.is_decided);
    let services = services.clone();
    let open = Arc::clone(open);
    let authenticated = Weak::clone(authenticated);

    let builder = thread::Builder::new().name("connection".into()).stack_size(STACK_BYTES);
    builder.spawn(move || {
        let mut stream = Channel::plain(stream);
        let keep = || !is_decided.swap(true, Ordering::AcqRel);
        let answered = match Opening::read(&mut stream, &tokens) {
            // This may be a replay, so the client remains a stranger until its proof.
            Ok(opening @ Opening::Forwarded(_)) => {
                let answered = opening.answer(&mut stream);
                keep().then_some(answered)
            }
            opening => keep().then(|| opening?.answer(&mut stream)),
        };

        // On any error the connection closes, which the client reports.
        if let Some(Ok(Some(version))) = answered {
            let _ = serve_authenticated(&mut stream, version, &services, &authenticated);
        }

        // Dropping the stream would not close it, because the accepting thread may still hold a
        // clone.
        let _ = stream.socket.shutdown(Shutdown::Both);
        drop(open);
    })?;
    Ok(unauthenticated)
}

/// Serves an authenticated connection, unless its version is unknown or there are too many.
fn serve_authenticated(
    stream: &mut Channel,
    version: u32,
    services: &Services,
    authenticated: &Weak<()>,
) -> io::Result<()> {
    // The version selects at most one of these. With neither, only the basic protocol is left.
    let cluster = services.cluster.as_ref().filter(|_| version == cluster::VERSION);
    let payloads = services.payloads.as_ref().filter(|_| version == super::payloads::VERSION);
    if version != VERSION && cluster.is_none() && payloads.is_none() {
        return frame::write(stream, &Response::OtherVersion(VERSION));
    }

    // Count this connection while it is served. The accepting thread holds one more reference.
    let _slot = authenticated.upgrade();
    if authenticated.strong_count() > services.node.connections_max() + 1 {
        services.node.refused();
        return frame::write(stream, &Response::Busy);
    }

    stream.socket.set_read_timeout(Some(IDLE_TIMEOUT))?;
    // Accept the `Hello`.
    frame::write(stream, &Response::Done)?;
    match (cluster, payloads) {
        (Some(service), _) => cluster::serve(stream, service.as_ref()),
        (_, Some(service)) => payloads::serve(stream, service.as_ref()),
        _ => serve(stream, services),
    }
}

/// Serves the basic protocol (version 11) until the connection closes or sends an invalid frame.
fn serve(stream: &mut Channel, services: &Services) -> io::Result<()> {
    loop {
        let request = frame::read(stream)?;
        if request == Request::Subscribe {
            stream.socket.set_write_timeout(Some(SUBSCRIBER_TIMEOUT))?;
            services.node.subscribe(&mut |it| frame::write_up_to(stream, it, RESPONSE_BYTES_MAX));
            return Ok(());
        }

        let answer = match (&services.payloads, &request) {
            // These responses may contain large payloads, so they need a permit, which limits how
            // many such payloads are in memory. It is held until the response is written.
            (Some(service), Request::Messages(_) | Request::Message(_)) => {
                payloads::answer_whole(service.as_ref(), request)
            }
            _ => services.node.answer(request).map(|response| (response, None)),
        };
        let Some((response, _permit)) = answer else { return Ok(()) };
        frame::write_up_to(stream, &[response], RESPONSE_BYTES_MAX)?;
    }
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Read, Write};
    use std::net::SocketAddr;
    use std::sync::atomic::AtomicUsize;

    use gossip_protocol::Key;

    use super::super::client::{Client, Error};
    use super::*;

    const CONNECTIONS_MAX: usize = 20;

    /// Answers `Done` to every request except `Stop`, which closes the connection.
    #[derive(Default)]
    struct Stub {
        refused: AtomicUsize,
    }

    impl Service for Stub {
        fn connections_max(&self) -> usize {
            CONNECTIONS_MAX
        }

        fn refused(&self) {
            self.refused.fetch_add(1, Ordering::Relaxed);
        }

        fn answer(&self, request: Request) -> Option<Response> {
            match request {
                Request::Stop => None,
                _ => Some(Response::Done),
            }
        }

        fn subscribe(&self, send: &mut dyn FnMut(&[Response]) -> io::Result<()>) {
            while send(&[Response::Done, Response::Done]).is_ok() {}
        }
    }

    const TIMEOUT: Duration = Duration::from_secs(5);

    fn start() -> (Accepting, SocketAddr, Token) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = listener.local_addr().unwrap();
        let token = Token::of(&Key([1; 32]));
        (spawn(listener, token, Arc::new(Stub::default())).unwrap(), addr, token)
    }

    #[test]
    fn serves_several_requests_per_connection() {
        let (_guard, addr, token) = start();
        let mut client = Client::connect(addr, &token, TIMEOUT).unwrap();
        for _ in 0..3 {
            assert_eq!(client.ask(&Request::Peers).unwrap(), Response::Done);
        }
        assert!(matches!(client.ask(&Request::Stop), Err(Error::Closed(_))));
    }

    #[test]
    fn a_server_without_cluster_queries_is_recognised() {
        let (_guard, addr, token) = start();
        assert!(cluster::ClusterClient::connect(addr, &token, TIMEOUT).unwrap().is_none());
    }

    #[test]
    fn another_networks_token_is_refused() {
        let (_guard, addr, _) = start();
        let refused = Client::connect(addr, &Token::of(&Key([2; 32])), TIMEOUT);
        assert!(matches!(refused, Err(Error::NotAllowed(_))), "{refused:?}");
    }

    #[test]
    fn invalid_input_closes_only_its_connection() {
        let (_guard, addr, token) = start();
        let mut stream = TcpStream::connect(addr).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
        // Closed, perhaps with a reset, because bytes were left unread.
        assert!(matches!(stream.read(&mut [0; 16]), Ok(0) | Err(_)));
        let mut client = Client::connect(addr, &token, TIMEOUT).unwrap();
        assert_eq!(client.ask(&Request::Peers).unwrap(), Response::Done);
    }

    #[test]
    fn slow_hello_times_out() {
        let (_guard, addr, _) = start();
        let mut stream = TcpStream::connect(addr).unwrap();
        stream.set_nodelay(true).unwrap();
        // Announce a frame of 100 bytes.
        stream.write_all(&100u32.to_le_bytes()).unwrap();
        stream.set_read_timeout(Some(Duration::from_millis(50))).unwrap();
        // Send one byte at a time. The server must disconnect before the last.
        let was_disconnected = (0..100).any(|_| {
            let sent = stream.write_all(b"x");
            let answered = stream.read(&mut [0; 1]);
            sent.is_err() || !answered.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
        });
        assert!(was_disconnected);
    }

    #[test]
    fn retries_at_the_connection_limit() {
        let (_guard, addr, token) = start();
        let mut clients: Vec<Client> = (0..CONNECTIONS_MAX)
            .map(|_| {
                let mut client = Client::connect(addr, &token, TIMEOUT).unwrap();
                client.ask(&Request::Peers).unwrap();
                client
            })
            .collect();

        // One more client retries until its timeout, and does not disturb the others. The timeout
        // also applies to each answer, so it must allow for a busy machine.
        let timeout = Duration::from_secs(1);
        let extra = || Client::connect(addr, &token, timeout);
        let since = crate::runtime::clock::monotonic();
        assert!(matches!(extra(), Err(Error::Busy(_))));
        let tried_for = crate::runtime::clock::monotonic().since(since);
        assert!(tried_for >= timeout, "{tried_for:?}");
        assert_eq!(clients[0].ask(&Request::Peers).unwrap(), Response::Done);

        // A client that is retrying gets in once another disconnects.
        thread::scope(|scope| {
            let waiting = scope.spawn(|| Client::connect(addr, &token, TIMEOUT).map(drop));
            clients.pop();
            waiting.join().unwrap().unwrap();
        });
    }

    /// Two threads keep opening connections that never authenticate. A client with the token must
    /// still be served every time.
    #[test]
    #[ignore = "needs 512 file descriptors"]
    fn connection_flood_locks_no_client_out() {
        let (_guard, addr, token) = start();
        let should_stop = AtomicBool::new(false);
        let flood = || {
            let mut open = VecDeque::new();
            while !should_stop.load(Ordering::Relaxed) {
                open.extend(TcpStream::connect(addr));
                if open.len() > 2 * STRANGERS_MAX {
                    open.pop_front();
                }
            }
        };
        thread::scope(|scope| {
            scope.spawn(flood);
            scope.spawn(flood);
            for _ in 0..20 {
                let asked = Client::connect(addr, &token, TIMEOUT)
                    .and_then(|mut client| client.ask(&Request::Peers));
                // Stop the flood before a panic, or the scope would never end.
                should_stop.fetch_or(asked.is_err(), Ordering::Relaxed);
                assert_eq!(asked.unwrap(), Response::Done);
            }
            should_stop.store(true, Ordering::Relaxed);
        });
    }

    #[test]
    fn streams_events_to_subscribers() {
        let (_guard, addr, token) = start();
        let client = Client::connect(addr, &token, TIMEOUT).unwrap();
        let mut events = client.subscribe().unwrap();
        for _ in 0..3 {
            assert_eq!(events.wait().unwrap(), Response::Done);
        }
    }
}
