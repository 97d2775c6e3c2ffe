//! The control server, which authenticates connections and serves each in a session.
//!
//! One thread accepts, and each connection gets its own thread.

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use gossip_protocol::{Keys, Limits};

use super::channel::Channel;
use super::handshake::Opening;
use super::wire::{CLUSTER_VERSION, Response, VERSION};
use super::{Token, frame};
use crate::access::{Access, Secrets};
use crate::handle::Handle;
use crate::listener::{Listening, STACK_BYTES, listen};
use crate::runtime::{self, bind_error};

mod cluster;
mod permits;
mod session;
mod streams;

use permits::Permits;

/// The maximum number of unauthenticated connections ("strangers"). At the limit the oldest is
/// closed, so that a client without the token cannot lock others out.
const STRANGERS_MAX: usize = 64;
/// How long a connection may be idle or leave a response unread.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a subscriber may stop reading before it is disconnected. Events that it misses in the
/// meantime are counted.
pub const SUBSCRIBER_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a request waits for a permit before the client is asked to retry.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a stopped node waits for the clients that send messages to hang up.
const SENDERS_TIMEOUT: Duration = Duration::from_millis(500);

/// An open control port. Dropping it closes the port, and gives senders time to get their answers.
#[derive(Debug)]
pub(crate) struct Server {
    port: Arc<Port>,
    /// The accepting thread, and the guard that connections share while they send messages.
    open: Option<(Listening, Arc<Sender<()>>)>,
    /// Disconnects when nobody holds that guard.
    released: Receiver<()>,
}

/// What all connections share.
#[derive(Debug)]
struct Port {
    node: Handle,
    /// One for each of the node's keys.
    tokens: Secrets<Token>,
    /// Where connections may [move](super::unix) to a Unix socket.
    socket_dir: Option<PathBuf>,
    connections_max: usize,
    message_bytes_max: usize,
    /// The permits for large payloads from clients, and to clients.
    uploads: Permits,
    downloads: Permits,
    exit_guard: Weak<Sender<()>>,
}

impl Server {
    /// Listens on loopback TCP, on the same port number as the node's UDP socket. It admits nobody
    /// until it has [keys](Server::key_setter).
    pub(crate) fn open(
        node: Handle,
        limits: &Limits,
        socket_dir: Option<PathBuf>,
    ) -> Result<Self, runtime::Error> {
        let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, node.local_addr().port()));
        let listener = TcpListener::bind(addr).map_err(|error| match bind_error(error, addr) {
            runtime::Error::PortTaken(addr) => runtime::Error::ControlPortTaken(addr),
            error => error,
        })?;

        let (exit_guard, released) = bounded(0);
        let exit_guard = Arc::new(exit_guard);
        let port = Arc::new(Port {
            node,
            tokens: Secrets::default(),
            socket_dir,
            connections_max: limits.control_connections_max,
            message_bytes_max: limits.message_bytes_max(),
            uploads: Permits::default(),
            downloads: Permits::default(),
            exit_guard: Arc::downgrade(&exit_guard),
        });

        let listening = accept(listener, Arc::clone(&port))
            .map_err(|error| runtime::Error::Io("start the control thread", error))?;
        Ok(Self { port, open: Some((listening, exit_guard)), released })
    }

    /// Returns a function that sets the keys whose tokens admit connections.
    pub(crate) fn key_setter(&self) -> impl FnMut(&Keys) + Send + use<> {
        let port = Arc::clone(&self.port);
        move |keys: &Keys| port.tokens.replace(&Vec::from_iter(keys.iter().map(Token::of)))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.open = None;
        // An idle client does not hang up.
        let _ = self.released.recv_timeout(SENDERS_TIMEOUT);
    }
}

/// Accepts connections on a new thread.
fn accept(listener: TcpListener, port: Arc<Port>) -> io::Result<Listening> {
    let mut pending = VecDeque::new();
    // The reference counts of these two serve as counters. Each connection holds a clone of `open`
    // until it closes, and a clone of `authenticated` while it is served.
    let open = Arc::new(());
    let authenticated = Arc::new(());
    // The factor of two leaves room for the threads of evicted connections, which are about to
    // exit.
    let threads_max = port.connections_max + 2 * STRANGERS_MAX;

    listen("control", listener, move |stream| {
        // Beyond the thread limit, drop the new connection. Evicted threads exit soon, and the
        // client retries.
        if Arc::strong_count(&open) <= threads_max {
            make_room(&mut pending);
            pending.extend(spawn_connection(stream, &port, &open, &authenticated));
        }
    })
}

/// The accepting thread's handle to a connection that has not yet authenticated.
struct Unauthenticated {
    /// Set when the client has shown whether it has a token, or when [`make_room`] closes it. The
    /// thread that sets it first decides whether the connection continues.
    is_decided: Arc<AtomicBool>,
    stream: Weak<TcpStream>,
}

/// Closes the oldest unauthenticated connection if there are too many.
fn make_room(pending: &mut VecDeque<Unauthenticated>) {
    pending.retain(|unauthenticated| !unauthenticated.is_decided.load(Ordering::Acquire));
    if pending.len() >= STRANGERS_MAX
        && let Some(oldest) = pending.pop_front()
        && !oldest.is_decided.swap(true, Ordering::AcqRel)
        && let Some(stream) = oldest.stream.upgrade()
    {
        // This unblocks its thread.
        let _ = stream.shutdown(Shutdown::Both);
    }
}

/// Spawns a connection's thread. The reference count of `open` tracks all connections, and that of
/// `authenticated` tracks the authenticated ones.
fn spawn_connection(
    stream: TcpStream,
    port: &Arc<Port>,
    open: &Arc<()>,
    authenticated: &Arc<()>,
) -> io::Result<Unauthenticated> {
    stream.set_write_timeout(Some(IDLE_TIMEOUT))?;
    stream.set_nodelay(true)?;

    // The accepting thread can reach the socket only during the handshake.
    let stream = Arc::new(stream);
    let pending = Unauthenticated { is_decided: Arc::default(), stream: Arc::downgrade(&stream) };
    let is_decided = Arc::clone(&pending.is_decided);
    let port = Arc::clone(port);
    let open = Arc::clone(open);
    let authenticated = Arc::downgrade(authenticated);

    let builder = thread::Builder::new().name("connection".into()).stack_size(STACK_BYTES);
    builder.spawn(move || {
        // On any error the connection closes, which the client reports.
        if let Some((channel, version, access)) = authenticate(stream, &port, &is_decided) {
            let _ = serve(channel, version, &access, &port, &authenticated);
        }
        drop(open);
    })?;
    Ok(pending)
}

/// Returns the channel, the version that the client wants and its access, if it has a token.
fn authenticate(
    shared: Arc<TcpStream>,
    port: &Port,
    is_decided: &AtomicBool,
) -> Option<(Channel, u32, Access)> {
    let mut stream = shared.try_clone().ok()?;
    let tokens = port.tokens.list();
    let keep = || !is_decided.swap(true, Ordering::AcqRel);

    let opening = Opening::read(&mut stream, &tokens);
    let token = opening.as_ref().ok().and_then(Opening::token);
    let answered = match opening {
        // This may be a replay, so the client remains a stranger until its proof.
        Ok(opening @ Opening::Forwarded(_)) => {
            let answered = opening.answer(stream);
            keep().then_some(answered)
        }
        opening => keep().then(|| opening?.answer(stream)),
    };
    let (channel, version) = answered?.ok()??;
    Some((channel, version, port.tokens.access(&token?)?))
}

/// Serves an authenticated connection, unless its version is unknown or there are too many.
fn serve(
    mut stream: Channel,
    version: u32,
    access: &Access,
    port: &Port,
    authenticated: &Weak<()>,
) -> io::Result<()> {
    if version != VERSION && version != CLUSTER_VERSION {
        return frame::write(&mut stream, &Response::OtherVersion(VERSION));
    }

    // Count this connection while it is served. The accepting thread holds one more reference.
    let _slot = authenticated.upgrade();
    if authenticated.strong_count() > port.connections_max + 1 {
        port.node.count(|node, _| node.count_refused_connections(1));
        return frame::write(&mut stream, &Response::Busy);
    }

    stream.socket.set_read_timeout(Some(IDLE_TIMEOUT))?;
    // Accept the `Hello`.
    frame::write(&mut stream, &Response::Done)?;
    match version {
        CLUSTER_VERSION => {
            let _tie = access.tie(stream.socket.duplicate()?);
            cluster::serve(stream, &port.node)
        }
        _ => session::serve(stream, access, port),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::io::{ErrorKind, Read, Write};

    use gossip_protocol::{Event, Key, MessageId, Refused, StartAt};

    use super::*;
    use crate::Builder;
    use crate::control::client::{Client, Error, SendError};
    use crate::control::fields::Fields;
    use crate::control::handshake::{Challenge, Transcript};
    use crate::control::wire::{Call, Reply, Request, names};

    const CONNECTIONS_MAX: usize = 20;
    const TIMEOUT: Duration = Duration::from_secs(5);
    const NO_PEERS: Response = Response::Peers(Vec::new());

    fn start() -> (Handle, SocketAddr, Token) {
        let key = Key([1; 32]);
        let limits = Limits { control_connections_max: CONNECTIONS_MAX, ..Limits::default() };
        let builder = Builder::new(key).listen(([127, 0, 0, 1], 0).into()).limits(limits);
        let node = builder.control_port().spawn().unwrap();
        let addr = node.local_addr();
        (node, addr, Token::of(&key))
    }

    /// Authenticates with any version, and returns the channel with the node's verdict.
    fn open(addr: SocketAddr, token: Token, version: u32) -> (Channel, Response) {
        let mut stream = TcpStream::connect(addr).unwrap();
        let (transcript, opening) = Transcript::begin(&stream, token).unwrap();
        frame::write(&mut stream, &opening).unwrap();
        assert_eq!(frame::read::<Response>(&mut stream).unwrap(), Response::Done);

        let (nonce, proof) = frame::read::<Challenge>(&mut stream).unwrap().unwrap();
        let mut channel = transcript.respond(stream, nonce, proof, version).unwrap();
        let verdict = frame::read(&mut channel).unwrap();
        (channel, verdict)
    }

    #[test]
    fn serves_several_requests_per_connection() {
        let (node, addr, token) = start();
        let mut client = Client::connect(addr, &token, TIMEOUT).unwrap();
        for _ in 0..3 {
            assert_eq!(client.ask(&Request::Peers).unwrap(), NO_PEERS);
        }

        node.shutdown().unwrap();
        assert_matches!(client.ask(&Request::Peers), Err(Error::Closed(_)));
    }

    #[test]
    fn server_does_not_keep_its_node_running() {
        let (node, addr, token) = start();
        let mut client = Client::connect(addr, &token, TIMEOUT).unwrap();
        drop(node);

        let refusal = client.send_texts(&["pear"], 1).unwrap();
        assert_eq!(refusal, (Vec::new(), Some(gossip_protocol::Refused::Leaving)));
    }

    #[test]
    fn other_version_is_refused() {
        let (_node, addr, token) = start();
        assert_eq!(open(addr, token, 11).1, Response::OtherVersion(VERSION));
    }

    #[test]
    fn only_an_unknown_name_gets_no_result() {
        let (_node, addr, token) = start();
        let (mut channel, _) = open(addr, token, VERSION);
        let mut ask = |call: Call| {
            frame::write(&mut channel, &call).unwrap();
            frame::read::<Reply>(&mut channel).unwrap()
        };

        for name in [names::KNOWS_STAMPS, names::WAS_UNORDERED, names::CONFIRM, "unheard-of"] {
            let reply = ask(Call::Named { name: name.into(), fields: Fields::default() });
            assert_eq!(reply == Reply::Named(None), name == "unheard-of", "{name}");
        }
    }

    #[test]
    fn named_request_replaces_a_closed_connection() {
        let (_node, addr, token) = start();
        let mut client = Client::connect(addr, &token, TIMEOUT).unwrap();
        assert_matches!(client.ask(&Request::Reserved), Err(Error::Closed(_)));
        assert_eq!(client.statistics().unwrap().get("accepted"), Some(0));
    }

    #[test]
    fn another_networks_token_is_refused() {
        let (_node, addr, _) = start();
        let refused = Client::connect(addr, &Token::of(&Key([2; 32])), TIMEOUT);
        assert_matches!(refused, Err(Error::NotAllowed(_)), "{refused:?}");
    }

    #[test]
    fn removed_key_ends_every_kind_of_connection() {
        let (node, addr, token) = start();
        let (old, new) = (Key([1; 32]), Key([2; 32]));
        let connect = |token| Client::connect(addr, &token, TIMEOUT).unwrap();
        let follow =
            |token| connect(token).follow(None, &StartAt::Now, Default::default()).unwrap();
        node.set_keys(Keys::new([old, new]).unwrap()).unwrap();

        let (mut follower, mut kept) = (follow(token), follow(Token::of(&new)));
        let mut events = connect(token).subscribe().unwrap();
        let [mut asking, mut surveying, mut sending] = [token; 3].map(connect);
        surveying.member().unwrap();
        let (ids, _) = sending.send_texts(&["apple"], 1).unwrap();
        node.set_keys(new).unwrap();

        assert!(follower.read().is_err() && asking.ask(&Request::Peers).is_err());
        assert!(surveying.member().is_err());
        assert!((0..100).any(|_| events.wait().is_err()));
        assert!((0..100).any(|_| !kept.read().unwrap().items.is_empty()));

        // A sender learns for certain what was sent.
        assert_eq!(sending.send_texts(&["pear"], 1).unwrap(), (vec![], Some(Refused::Leaving)));
        let upload = sending.send(&[0xff], 1, &mut || true);
        assert_matches!(upload, Err(SendError::Refused(Refused::Leaving)));
        assert_eq!(sending.confirmed(&ids, 1, Duration::ZERO).unwrap().messages, 0);
        assert_eq!(node.status().unwrap().messages, 1);
    }

    #[test]
    fn invalid_input_closes_only_its_connection() {
        let (_node, addr, token) = start();
        let mut stream = TcpStream::connect(addr).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
        // Closed, perhaps with a reset, because bytes were left unread.
        assert_matches!(stream.read(&mut [0; 16]), Ok(0) | Err(_));
        let mut client = Client::connect(addr, &token, TIMEOUT).unwrap();
        assert_eq!(client.ask(&Request::Peers).unwrap(), NO_PEERS);
    }

    #[test]
    fn slow_hello_times_out() {
        let (_node, addr, _) = start();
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
        let (_node, addr, token) = start();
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
        assert_matches!(extra(), Err(Error::Busy(_)));
        let tried_for = crate::runtime::clock::monotonic().since(since);
        assert!(tried_for >= timeout, "{tried_for:?}");
        assert_eq!(clients[0].ask(&Request::Peers).unwrap(), NO_PEERS);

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
        let (_node, addr, token) = start();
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
                assert_eq!(asked.unwrap(), NO_PEERS);
            }
            should_stop.store(true, Ordering::Relaxed);
        });
    }

    #[test]
    fn streams_events_to_subscribers() {
        let (node, addr, token) = start();
        let mut events = Client::connect(addr, &token, TIMEOUT).unwrap().subscribe().unwrap();
        let sent: [MessageId; 3] = std::array::from_fn(|_| node.send("", "pear").unwrap());

        let responses = std::iter::repeat_with(|| events.wait().unwrap().response);
        let accepted = responses.filter_map(|response| match response {
            Response::Event { event: Event::Accepted { id, .. }, .. } => Some(id),
            _ => None,
        });
        assert!(accepted.take(3).eq(sent));
    }
}
