//! A bounded, blocking HTTP/1.1 server with one request per connection, for the metrics endpoint
//! and the program's page. Not a stable API.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crate::listener::{Listening, listen, timed};

/// The most headers of a request.
const HEADERS_MAX: usize = 64;
/// The timeout for reading the head of a request, for reading its body, and for each write.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The resources that a server may use.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The most connections at a time, each with a thread. One more is closed at once.
    pub connections_max: usize,
    /// The longest request line and headers together.
    pub head_bytes_max: usize,
    /// The stack size of each thread.
    pub stack_bytes: usize,
}

/// Stops accepting connections when dropped.
#[derive(Debug)]
pub struct Server(Listening);

/// A request whose body has not been read yet, and its connection.
#[derive(Debug)]
pub struct Request {
    /// The method, such as `GET`.
    pub method: String,
    /// The path, without the query.
    pub path: String,
    /// What follows the `?`, if anything.
    pub query: String,
    headers: Vec<(String, String)>,
    /// The start of the body, which arrived with the head.
    body: Vec<u8>,
    stream: TcpStream,
}

impl Server {
    /// Calls `handle` for each well-formed request, on the connection's own thread.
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
        let handle = Arc::new(handle);
        let on_connection = move |stream| {
            // Each connection holds a clone of the `Arc`, and so does the accepting thread.
            if Arc::strong_count(&handle) <= limits.connections_max {
                let handle = Arc::clone(&handle);
                let serve = move || drop(Request::read(stream, limits).and_then(&*handle));
                // On any error the connection closes, which the client reports.
                let builder = thread::Builder::new().name(name.into());
                let _ = builder.stack_size(limits.stack_bytes).spawn(serve);
            }
        };
        listen(name, listener, on_connection).map(Self)
    }

    /// Returns the address at which it can be reached from this host.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.0.addr()
    }
}

impl Request {
    fn read(mut stream: TcpStream, limits: Limits) -> io::Result<Self> {
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        stream.set_nodelay(true)?;
        let (mut buffer, mut length) = (vec![0; limits.head_bytes_max], 0);
        let mut reader = timed(&mut stream, TIMEOUT);
        loop {
            // This also reads nothing once the buffer is full.
            match reader.read(&mut buffer[length..])? {
                0 => return Err(ErrorKind::UnexpectedEof.into()),
                more => length += more,
            }
            let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
            let mut head = httparse::Request::new(&mut headers);
            let parsed = head.parse(&buffer[..length]).map_err(|_| ErrorKind::InvalidData)?;
            let httparse::Status::Complete(head_length) = parsed else { continue };
            let target = head.path.unwrap_or_default();
            let (path, query) = target.split_once('?').unwrap_or((target, ""));
            let headers = head.headers.iter().map(|header| {
                (header.name.to_ascii_lowercase(), String::from_utf8_lossy(header.value).into())
            });
            drop(reader);
            return Ok(Self {
                method: head.method.unwrap_or_default().into(),
                path: path.into(),
                query: query.into(),
                headers: headers.collect(),
                body: buffer[head_length..length].into(),
                stream,
            });
        }
    }

    /// Returns the values of the headers with this lowercase name.
    pub fn headers(&self, name: &str) -> impl Iterator<Item = &str> {
        self.headers.iter().filter(move |(other, _)| other == name).map(|(_, value)| &**value)
    }

    /// Reads the body. Returns `None`, without reading, unless its length is declared and at most
    /// `bytes_max`.
    ///
    /// # Errors
    ///
    /// Fails if the body is incomplete after the timeout.
    pub fn body(&mut self, bytes_max: usize) -> io::Result<Option<Vec<u8>>> {
        let length = self.headers("content-length").next().and_then(|text| text.parse().ok());
        let Some(length) = length.filter(|length| *length <= bytes_max) else { return Ok(None) };
        let mut body = std::mem::take(&mut self.body);
        let received = body.len().min(length);
        body.resize(length, 0);
        timed(&mut self.stream, TIMEOUT).read_exact(&mut body[received..])?;
        Ok(Some(body))
    }

    /// Sends a response. `status` is a code and its reason, and each of `headers` is `Name: value`.
    ///
    /// # Errors
    ///
    /// Fails if the client has hung up or does not read.
    pub fn respond(self, status: &str, headers: &[&str], body: &str) -> io::Result<()> {
        let length = format!("Content-Length: {}", body.len());
        let body = if self.method == "HEAD" { "" } else { body };
        self.stream(status, &[headers, &[&length]].concat())?.write_all(body.as_bytes())
    }

    /// Like [`Request::respond`], for a body that the caller writes until the connection closes.
    ///
    /// # Errors
    ///
    /// The same as [`Request::respond`].
    pub fn stream(mut self, status: &str, headers: &[&str]) -> io::Result<TcpStream> {
        let headers = headers.join("\r\n");
        let head = format!("HTTP/1.1 {status}\r\n{headers}\r\nConnection: close\r\n\r\n");
        self.stream.write_all(head.as_bytes())?;
        Ok(self.stream)
    }
}
