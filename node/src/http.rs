//! A bounded, blocking HTTP/1.1 server, for the metrics endpoint and for the program's web page and
//! API. Not a stable API.

use std::io::{self, ErrorKind, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use std::{fmt, thread};

use crossbeam_channel::{Sender, bounded};
use ureq_proto::http::Version;
use ureq_proto::server::RecvRequestResult;

use crate::listener::{Listening, listen};
use crate::runtime::clock;
use connection::{Connection, Head};

mod connection;

/// How many connections beyond the limit are told so at a time. Further ones are just closed.
const REFUSALS_MAX: usize = 16;

/// The resources that a server may use.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The most connections at a time, each with a thread. One more is refused at once.
    pub connections_max: usize,
    /// The longest request line and headers together.
    pub head_bytes_max: usize,
    /// The stack size of each thread.
    pub stack_bytes: usize,
}

/// How a server treats its clients.
#[derive(Clone, Copy)]
struct Policy {
    /// The timeout for reading the first head, and for reading a body.
    timeout: Duration,
    /// The timeout for the next request and for each write; `None` to close after one response.
    /// Hand-written probes expect that, and may also leave out the version.
    keep_alive: Option<Duration>,
    /// The `Content-Type` header and the body of a refusal, given its reason.
    refusal: (&'static str, fn(&str) -> String),
}

/// Stops accepting connections when dropped.
#[derive(Debug)]
pub struct Server(Listening);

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
            refusal: ("Content-Type: text/plain", |why| format!("{why}\n")),
        };
        Self::start(name, listener, limits, policy, Arc::new(handle))
    }

    /// Like [`Server::spawn`], but keeps connections open. `refusal` gives the JSON body for a
    /// request that is invalid or exceeds the limits.
    ///
    /// # Errors
    ///
    /// The same as [`Server::spawn`].
    pub fn spawn_persistent(
        name: &'static str,
        listener: TcpListener,
        limits: Limits,
        refusal: fn(&str) -> String,
        handle: impl Fn(Request) -> io::Result<()> + Send + Sync + 'static,
    ) -> io::Result<Self> {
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
        let on_connection = move |stream| {
            let write_timeout = policy.keep_alive.unwrap_or(policy.timeout);
            let Ok(connection) = Connection::new(stream, write_timeout) else { return };
            // On any error the connection closes, which the client reports.
            let thread = thread::Builder::new().name(name.into()).stack_size(limits.stack_bytes);
            // Each connection holds a clone of one `Arc`, and the accepting thread holds both.
            if Arc::strong_count(&handle) <= limits.connections_max {
                let handle = Arc::clone(&handle);
                let _ = thread.spawn(move || policy.serve(connection, limits, &*handle));
            } else if policy.keep_alive.is_some() && Arc::strong_count(&refusing) <= REFUSALS_MAX {
                let why = format!("the server has {} connections already", limits.connections_max);
                let counted = Arc::clone(&refusing);
                let _ = thread.spawn(move || {
                    (policy.refuse(connection, "503 Service Unavailable", &why), counted)
                });
            }
        };
        listen(name, listener, on_connection).map(Self)
    }

    /// Returns the address at which the server can be reached from this host.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.0.addr()
    }
}

impl Policy {
    fn serve(
        self,
        mut connection: Connection,
        Limits { head_bytes_max, .. }: Limits,
        handle: &dyn Fn(Request) -> io::Result<()>,
    ) -> io::Result<()> {
        let ((reuse, reused), mut timeout) = (bounded(1), self.timeout);
        while let Some(head) = connection.read_head(head_bytes_max, timeout)? {
            let head = connection::parse(&head).or_else(|error| match self.keep_alive {
                None => connection::parse_loosely(&head),
                Some(_) => Err(error),
            });
            let reuse = self.keep_alive.map(|_| reuse.clone());
            match head {
                Ok(head) => handle(Request::new(head, connection, self.timeout, reuse))?,
                Err(error) => {
                    return self.refuse(connection, "400 Bad Request", &error.to_string());
                }
            }
            let Some(next) = reused.try_recv().ok().zip(self.keep_alive) else { return Ok(()) };
            (connection, timeout) = next;
        }
        let why = format!("the request line and headers exceed {head_bytes_max} bytes");
        self.refuse(connection, "431 Request Header Fields Too Large", &why)
    }

    fn refuse(self, mut connection: Connection, status: &str, why: &str) -> io::Result<()> {
        let (content_type, body) = (self.refusal.0, self.refusal.1(why));
        let headers = [content_type, &content_length(&body), CLOSE];
        connection.stream.write_all((head(status, headers) + &body).as_bytes())?;
        connection.linger();
        Ok(())
    }
}

impl Request {
    fn new(
        (head, body): Head,
        connection: Connection,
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

    /// Makes this the last request of its connection.
    pub fn close_after_response(&mut self) {
        self.reuse = None;
    }

    /// Reads the body. Returns `None` if it is longer than `bytes_max`.
    ///
    /// # Errors
    ///
    /// Fails if the body is malformed, is incomplete after the timeout, or was read before.
    pub fn body(&mut self, bytes_max: usize) -> io::Result<Option<Vec<u8>>> {
        let state = self.body.take().ok_or(ErrorKind::UnexpectedEof)?;
        let body = self.connection.read_body(state, bytes_max, self.timeout)?;
        self.has_unread_body &= body.is_none();
        Ok(body)
    }

    /// Sends a response. `status` is a code and its reason, and each of `headers` is `Name: value`.
    ///
    /// # Errors
    ///
    /// Fails if the client has hung up or does not read.
    pub fn respond(mut self, status: &str, headers: &[&str], body: &str) -> io::Result<()> {
        let (reuse, length) = (self.reuse.filter(|_| !self.has_unread_body), content_length(body));
        let headers =
            headers.iter().copied().chain([&*length]).chain(reuse.is_none().then_some(CLOSE));
        let body = if self.method == "HEAD" { "" } else { body };
        // One write, because a simple probe reads only once. A large body is not copied for that.
        let (start, rest) = if body.len() <= 1 << 16 { (body, "") } else { ("", body) };
        self.connection.stream.write_all((head(status, headers) + start).as_bytes())?;
        self.connection.stream.write_all(rest.as_bytes())?;
        match reuse {
            Some(reuse) => drop(reuse.try_send(self.connection)),
            None if self.has_unread_body => self.connection.linger(),
            None => {}
        }
        Ok(())
    }

    /// Like [`Request::respond`], for a body that the caller writes until the connection closes.
    ///
    /// # Errors
    ///
    /// The same as [`Request::respond`].
    pub fn stream(mut self, status: &str, headers: &[&str]) -> io::Result<TcpStream> {
        let head = head(status, headers.iter().copied().chain([CLOSE]));
        self.connection.stream.write_all(head.as_bytes()).map(|()| self.connection.stream)
    }

    /// Like [`Request::stream`], with the parts of the body. After an error in `parts`, an HTTP/1.1
    /// client sees that the body is incomplete.
    ///
    /// # Errors
    ///
    /// The same as [`Request::respond`], or the first error in `parts`.
    pub fn respond_in_chunks(
        self,
        status: &str,
        headers: &[&str],
        parts: &mut dyn Iterator<Item = io::Result<Vec<u8>>>,
    ) -> io::Result<()> {
        let (has_body, is_chunked) = (self.method != "HEAD", self.version >= Version::HTTP_11);
        let framing = is_chunked.then_some("Transfer-Encoding: chunked");
        let mut stream = self.stream(status, &[headers, framing.as_slice()].concat())?;
        if !has_body {
            return Ok(());
        }
        // An empty chunk ends the body.
        for part in parts.filter(|it| !it.as_ref().is_ok_and(Vec::is_empty)).chain([Ok(vec![])]) {
            let part = part?;
            let size = format!("{:x}\r\n", part.len());
            stream.write_all(&if is_chunked {
                [size.as_bytes(), &part, b"\r\n"].concat()
            } else {
                part
            })?;
        }
        Ok(())
    }
}

const CLOSE: &str = "Connection: close";

fn content_length(body: &str) -> String {
    format!("Content-Length: {}", body.len())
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
