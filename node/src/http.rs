//! A bounded, blocking HTTP/1.1 server, for the metrics endpoint and for the program's web page and
//! API. Not a stable API.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use std::{fmt, thread};

use crossbeam_channel::{Sender, bounded};
use rustix::net::sockopt::{set_socket_recv_buffer_size, set_socket_send_buffer_size};
use ureq_proto::http::Version;
use ureq_proto::server::RecvRequestResult;

use crate::listener::{Listening, listen};
use crate::requester::Requester;
use crate::runtime::clock;
pub use budget::{Body, Budget};
use connection::{Connection, Head};
pub use response::Response;
pub use side_door::{Sent, SideDoor};
use slots::{Slot, Slots};

mod budget;
mod client;
mod connection;
mod response;
mod side_door;
mod slots;

/// How many connections may wait for a slot, if the system allows that many.
const BACKLOG: i32 = 4_096;
/// Linux doubles this. It would otherwise grow each buffer to megabytes, which count against a
/// container's memory limit.
const SOCKET_BUFFER_BYTES: usize = 128 << 10;
/// So many connections are exempt from that cap, which slows a distant client.
const UNCAPPED_CONNECTIONS: usize = 32;
/// How long a connection is sure to keep its slot before its first request, and after a response.
const FIRST_GRACE: Duration = Duration::from_secs(5);
const IDLE_GRACE: Duration = Duration::from_secs(1);
/// How many connections beyond the limit are told so at a time. Further ones are just closed.
const REFUSALS_MAX: usize = 16;

/// The resources that a server may use.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The most connections at a time, each with a thread.
    pub connections_max: usize,
    /// The longest request line and headers together.
    pub head_bytes_max: usize,
    /// The stack size of each thread.
    pub stack_bytes: usize,
}

/// How a server treats its clients.
#[derive(Clone, Copy)]
struct Policy {
    /// The timeout for reading the first head, for reading a body, and with `keep_alive` for a slot.
    timeout: Duration,
    /// The timeout for the next request and for each write; `None` to close after one response.
    /// Hand-written probes expect that, and may also leave out the version.
    keep_alive: Option<Duration>,
    /// The `Content-Type` header and the body of a refusal.
    refusal: (&'static str, fn(Rejection<'_>) -> String),
}

/// A request that the server refuses by itself, because it is invalid or exceeds the limits.
#[derive(Clone, Copy, Debug)]
pub struct Rejection<'a> {
    /// The status line, such as `400 Bad Request`.
    pub status: &'a str,
    /// The reason.
    pub why: &'a str,
    /// Whether the request's method is `POST`.
    pub is_post: bool,
}

/// Stops accepting connections when dropped.
#[derive(Debug)]
pub struct Server {
    listening: Listening,
    slots: Arc<Slots>,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.slots.close();
    }
}

/// A request whose body has not been read yet, and its connection.
pub struct Request {
    /// The method, such as `GET`.
    pub method: String,
    /// The path, without the query.
    pub path: String,
    /// What follows the `?`, if anything.
    pub query: String,
    headers: Vec<(String, String)>,
    version: Version,
    body: AssertUnwindSafe<Option<RecvRequestResult>>,
    has_unread_body: bool,
    has_responded: bool,
    slots: Arc<Slots>,
    timeout: Duration,
    connection: Connection,
    /// Where the connection goes after the response, if it stays open.
    reuse: Option<Sender<Connection>>,
}

/// Omits the headers, which may have a token.
impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.path)
    }
}

impl Server {
    /// Calls `handle` for the one request of each connection, on the connection's own thread.
    ///
    /// # Errors
    ///
    /// Fails if the accepting thread cannot be spawned.
    pub fn spawn(
        name: &'static str,
        listener: TcpListener,
        limits: Limits,
        handle: impl Fn(Request) -> io::Result<()> + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let policy = Policy {
            timeout: Duration::from_secs(2),
            keep_alive: None,
            refusal: ("Content-Type: text/plain", |rejection| format!("{}\n", rejection.why)),
        };
        Self::start(name, listener, limits, policy, Arc::new(handle))
    }

    /// Like [`Server::spawn`], but keeps connections open, and lets new ones wait at the limit.
    /// `refusal` gives the JSON body for a request that is invalid or exceeds the limits.
    ///
    /// # Errors
    ///
    /// The same as [`Server::spawn`].
    pub fn spawn_persistent(
        name: &'static str,
        listener: TcpListener,
        limits: Limits,
        refusal: fn(Rejection<'_>) -> String,
        handle: impl Fn(Request) -> io::Result<()> + Send + Sync + 'static,
    ) -> io::Result<Self> {
        rustix::net::listen(&listener, BACKLOG)?;
        let policy = Policy {
            timeout: Duration::from_secs(30),
            keep_alive: Some(Duration::from_secs(300)),
            refusal: ("Content-Type: application/json", refusal),
        };
        Self::start(name, listener, limits, policy, Arc::new(handle))
    }

    fn start(
        name: &'static str,
        listener: TcpListener,
        limits: Limits,
        policy: Policy,
        handle: Arc<dyn Fn(Request) -> io::Result<()> + Send + Sync>,
    ) -> io::Result<Self> {
        let refusing = Arc::new(());
        let slots = Slots::new(limits.connections_max);
        let shared = Arc::clone(&slots);

        let on_connection = move |stream| {
            let slot = shared.take(policy.keep_alive.map_or(Duration::ZERO, |_| policy.timeout));
            if limits.connections_max - shared.free() > UNCAPPED_CONNECTIONS {
                // These fail only if the client has hung up.
                let _ = set_socket_send_buffer_size(&stream, SOCKET_BUFFER_BYTES);
                let _ = set_socket_recv_buffer_size(&stream, SOCKET_BUFFER_BYTES);
            }
            let write_timeout = policy.keep_alive.unwrap_or(policy.timeout);
            let Ok(connection) = Connection::new(stream, write_timeout, shared.is_crowded()) else {
                return;
            };

            // On any error the connection closes, which the client reports.
            let thread = thread::Builder::new().name(name.into()).stack_size(limits.stack_bytes);
            if let Some(slot) = slot {
                let handle = Arc::clone(&handle);
                let _ = thread.spawn(move || policy.serve(connection, &slot, limits, &*handle));
            } else if policy.keep_alive.is_some() && Arc::strong_count(&refusing) <= REFUSALS_MAX {
                let why = format!("the server has {} connections already", limits.connections_max);
                let counted = Arc::clone(&refusing);
                let _ =
                    thread.spawn(move || (policy.refuse(connection, UNAVAILABLE, &why), counted));
            }
        };

        listen(name, listener, on_connection).map(|listening| Self { listening, slots })
    }

    /// Returns the address at which the server can be reached from this host.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.listening.addr()
    }
}

impl Policy {
    fn serve(
        self,
        mut connection: Connection,
        slot: &Slot,
        Limits { head_bytes_max, .. }: Limits,
        handle: &dyn Fn(Request) -> io::Result<()>,
    ) -> io::Result<()> {
        let (reuse, reused) = bounded(1);
        let mut timeout = self.timeout;
        let mut grace = FIRST_GRACE;

        loop {
            let client = Arc::clone(&connection.client);
            let (head, is_evicted) =
                slot.while_idle(client, grace, || connection.read_head(head_bytes_max, timeout));
            let Some(head) = head? else { break };
            if is_evicted {
                return self.refuse(
                    connection,
                    UNAVAILABLE,
                    "the connection was idle for too long",
                );
            }

            let head = connection::parse(&head).or_else(|error| match self.keep_alive {
                None => connection::parse_loosely(&head),
                Some(_) => Err(error),
            });
            let reuse = self.keep_alive.map(|_| reuse.clone());
            match head {
                Ok(head) => handle(Request::new(head, connection, slot, self.timeout, reuse))?,
                Err(error) if error.kind() == ErrorKind::QuotaExceeded => {
                    return self.refuse(connection, HEAD_TOO_LARGE, &error.to_string());
                }
                Err(error) => {
                    return self.refuse(connection, "400 Bad Request", &error.to_string());
                }
            }

            let (Ok(kept), Some(keep_alive)) = (reused.try_recv(), self.keep_alive) else {
                return Ok(());
            };
            connection = kept;
            timeout = keep_alive;
            grace = IDLE_GRACE;
        }

        let why = format!("the request line and headers exceed {head_bytes_max} bytes");
        self.refuse(connection, HEAD_TOO_LARGE, &why)
    }

    fn refuse(self, mut connection: Connection, status: &str, why: &str) -> io::Result<()> {
        let content_type = self.refusal.0;
        let body = self.refusal.1(Rejection { status, why, is_post: connection.is_post() });
        let headers = [content_type, &content_length(&body), CLOSE];
        connection.client.write_head((head(status, headers) + &body).as_bytes())?;
        connection.linger();
        Ok(())
    }
}

impl Request {
    fn new(
        Head { request: head, body }: Head,
        connection: Connection,
        slot: &Slot,
        timeout: Duration,
        reuse: Option<Sender<Connection>>,
    ) -> Self {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        let headers =
            head.headers().iter().map(|(name, it)| (name.to_string(), text(it.as_bytes())));
        let mut request = Self {
            method: head.method().to_string(),
            path: head.uri().path().into(),
            query: head.uri().query().unwrap_or_default().into(),
            headers: headers.collect(),
            version: head.version(),
            body: AssertUnwindSafe(Some(body)),
            has_unread_body: head.headers().contains_key("transfer-encoding")
                || head.headers().get("content-length").is_some_and(|it| it != "0"),
            has_responded: false,
            slots: slot.slots(),
            timeout,
            connection,
            reuse,
        };

        let is_close = |option: &str| option.trim().eq_ignore_ascii_case("close");
        if request.version < Version::HTTP_11
            || request.headers("connection").flat_map(|it| it.split(',')).any(is_close)
        {
            request.close_after_response();
        }
        request
    }

    /// Returns the values of the headers with this lowercase name.
    pub fn headers(&self, name: &str) -> impl Iterator<Item = &str> {
        self.headers.iter().filter(move |(other, _)| other == name).map(|(_, value)| &**value)
    }

    /// Whether the head of a response has been sent.
    #[must_use]
    pub fn has_responded(&self) -> bool {
        self.has_responded
    }

    /// Makes this the last request of its connection.
    pub fn close_after_response(&mut self) {
        self.reuse = None;
    }

    /// Returns the client, for waits that should end when it hangs up.
    #[must_use]
    pub fn client(&self) -> Arc<dyn Requester> {
        self.connection.client.clone()
    }

    /// Returns the connection's socket, which stays open while the result exists.
    #[must_use]
    pub fn socket(&self) -> impl AsFd + Send + Sync + use<> {
        Arc::clone(&self.connection.client)
    }

    /// Returns the length of the unread body, if the head states it.
    #[must_use]
    pub fn body_bytes(&self) -> Option<usize> {
        if self.has_unread_body {
            self.headers("content-length").next()?.parse().ok()
        } else {
            Some(0)
        }
    }

    /// Reads the body. Returns `None` if it is longer than `bytes_max`.
    ///
    /// # Errors
    ///
    /// Fails if the body is malformed, is incomplete after the timeout, or was read before.
    pub fn body(&mut self, bytes_max: usize) -> io::Result<Option<Vec<u8>>> {
        Ok(self.body_within(&Budget::new(bytes_max), bytes_max)?.map(|body| body.as_ref().to_vec()))
    }

    /// Like [`Request::body`]. Beyond 64 KiB, the body waits for room in `budget`.
    ///
    /// # Errors
    ///
    /// Also fails if it gets no room, or stalls while others wait.
    pub fn body_within(&mut self, budget: &Budget, bytes_max: usize) -> io::Result<Option<Body>> {
        let state = self.body.take().ok_or(ErrorKind::UnexpectedEof)?;
        let body = self.connection.read_body(state, budget, bytes_max, self.timeout)?;
        self.has_unread_body &= body.is_none();
        Ok(body)
    }

    /// Sends a response. `status` is a code and its reason, and each of `headers` is `Name: value`.
    ///
    /// # Errors
    ///
    /// Fails if the client has hung up or does not read.
    pub fn respond(mut self, status: &str, headers: &[&str], body: &str) -> io::Result<()> {
        self.response(status, headers).send_whole(body.as_bytes())?;
        self.end();
        Ok(())
    }

    /// Like [`Request::respond`], for a JSON body that the caller writes in pieces.
    pub fn response<'a>(&'a mut self, status: &'a str, headers: &'a [&'a str]) -> Response<'a> {
        Response { request: self, status, headers, buffer: Vec::new() }
    }

    /// Passes the connection on to the next request, after [`Response::finish`].
    pub fn end(self) {
        self.connection.client.on_response_ended();
        match self.reuse {
            Some(reuse) => drop(reuse.try_send(self.connection)),
            None if self.has_unread_body => self.connection.linger(),
            None => {}
        }
    }

    /// Like [`Request::respond`], for a body that the caller writes until the connection closes.
    ///
    /// # Errors
    ///
    /// The same as [`Request::respond`].
    pub fn stream(self, status: &str, headers: &[&str]) -> io::Result<TcpStream> {
        let head = head(status, headers.iter().copied().chain([CLOSE]));
        self.connection.client.write_head(head.as_bytes())?;
        self.connection.client.stream.try_clone()
    }
}

const HEAD_TOO_LARGE: &str = "431 Request Header Fields Too Large";
const UNAVAILABLE: &str = "503 Service Unavailable";
const CLOSE: &str = "Connection: close";

fn content_length(body: impl AsRef<[u8]>) -> String {
    format!("Content-Length: {}", body.as_ref().len())
}

/// `ureq-proto` would change the case of names and the version, which simple probes match.
fn head<'a>(status: &str, headers: impl IntoIterator<Item = &'a str>) -> String {
    let date = httpdate::HttpDate::from(UNIX_EPOCH + Duration::from_nanos(clock::now().wall.0));
    let mut head = format!("HTTP/1.1 {status}\r\nDate: {date}\r\n");
    head.extend(headers.into_iter().flat_map(|header| [header, "\r\n"]));
    head + "\r\n"
}

#[cfg(test)]
mod tests;
