//! A bounded, blocking HTTP/1.1 server with one request per connection, for the metrics endpoint
//! and the program's web page. Not a stable API.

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
    /// Calls `handle` for each request, on the connection's own thread.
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

    /// Returns the address at which the server can be reached from this host.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.0.addr()
    }
}

impl Request {
    /// Reads and parses the head of a request: its request line and headers.
    fn read(mut stream: TcpStream, limits: Limits) -> io::Result<Self> {
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        stream.set_nodelay(true)?;
        let (mut buffer, mut length) = (vec![0; limits.head_bytes_max], 0);
        let mut reader = timed(&mut stream, TIMEOUT);
        let head_length = loop {
            // The head ends with an empty line. Earlier reads have been searched for it already.
            let searched = usize::saturating_sub(length, 2);
            // A read also returns 0 once the buffer is full, which rejects a head that is too long.
            match reader.read(&mut buffer[length..])? {
                0 => return Err(ErrorKind::UnexpectedEof.into()),
                more => length += more,
            }
            let ends_head = |end: &usize| {
                buffer[..*end].ends_with(b"\n\r\n") || buffer[..*end].ends_with(b"\n\n")
            };
            if let Some(end) = (searched..=length).find(ends_head) {
                break end;
            }
        };
        drop(reader);
        let (head, body) = buffer[..length].split_at(head_length);
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut parsed = httparse::Request::new(&mut headers);
        let (line, headers) = match (parsed.parse(head), parsed.method, parsed.path) {
            (Ok(httparse::Status::Complete(_)), Some(method), Some(target)) => {
                let headers = parsed.headers.iter();
                let headers = headers.map(|it| (it.name.to_ascii_lowercase(), text(it.value)));
                (format!("{method} {target}"), headers.collect())
            }
            // The head is not valid HTTP, for example because a hand-written health probe omits the
            // version. Take its first two words as the method and target, and ignore headers.
            _ => (str::from_utf8(head).map_err(|_| ErrorKind::InvalidData)?.into(), Vec::new()),
        };
        let mut words = line.split_ascii_whitespace();
        let (method, target) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let [method, path, query] = [method, path, query].map(String::from);
        Ok(Self { method, path, query, headers, body: body.into(), stream })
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
    pub fn respond(mut self, status: &str, headers: &[&str], body: &str) -> io::Result<()> {
        let length = format!("Content-Length: {}", body.len());
        let body = if self.method == "HEAD" { "" } else { body };
        // One write, because a simple probe reads only once.
        self.stream.write_all((head(status, &[headers, &[&length]].concat()) + body).as_bytes())
    }

    /// Like [`Request::respond`], for a body that the caller writes until the connection closes.
    ///
    /// # Errors
    ///
    /// The same as [`Request::respond`].
    pub fn stream(mut self, status: &str, headers: &[&str]) -> io::Result<TcpStream> {
        self.stream.write_all(head(status, headers).as_bytes())?;
        Ok(self.stream)
    }
}

fn head(status: &str, headers: &[&str]) -> String {
    format!("HTTP/1.1 {status}\r\n{}\r\nConnection: close\r\n\r\n", headers.join("\r\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A server that replies with the path and the number of `Host` headers. For `/hold`, it
    /// instead keeps the connection open until the client closes it.
    fn echo_server(connections_max: usize) -> Server {
        let limits = Limits { connections_max, head_bytes_max: 1_000, stack_bytes: 128 << 10 };
        let echo = |request: Request| {
            let echo = format!("{} {}", request.path, request.headers("host").count());
            if request.path == "/hold" {
                let mut stream = request.stream("200 OK", &["A: b"])?;
                stream.set_read_timeout(None)?;
                return stream.read(&mut [0]).map(drop);
            }
            request.respond("200 OK", &[], &echo)
        };
        Server::spawn("test", TcpListener::bind("127.0.0.1:0").unwrap(), limits, echo).unwrap()
    }

    /// Sends a request, and returns the connection and the result of one read.
    fn exchange(server: &Server, request: &str) -> (TcpStream, String) {
        let (mut stream, mut response) = (TcpStream::connect(server.addr()).unwrap(), [0; 200]);
        stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        let read = stream.write_all(request.as_bytes()).and_then(|()| stream.read(&mut response));
        (stream, String::from_utf8_lossy(&response[..read.unwrap_or(0)]).into())
    }

    #[test]
    fn malformed_requests_are_served_without_their_headers() {
        let server = echo_server(16);
        // Only the first is valid. The others lack the version or have a stray space.
        for (request, body) in [
            ("GET /a?b HTTP/1.1\r\nHOST: x\r\n\r\n", "/a 1"),
            ("GET /a\r\n\r\n", "/a 0"),
            ("GET /a HTTP/1.0 \nHost: x\n\n", "/a 0"),
            ("GET /a HTTP/1.1\r\nHost : x\r\n\r\n", "/a 0"),
        ] {
            assert!(exchange(&server, request).1.ends_with(body), "{request}");
        }
        // A head above the size limit gets no response.
        assert_eq!(exchange(&server, &format!("GET /{} HTTP/1.1\r\n\r\n", "a".repeat(999))).1, "");
    }

    #[test]
    fn connections_beyond_the_limit_are_closed() {
        let server = echo_server(3);
        let held = [(); 4].map(|()| exchange(&server, "GET /hold HTTP/1.1\r\n\r\n"));
        assert_eq!(
            held.each_ref().map(|(_, response)| response.is_empty()),
            [false, false, false, true]
        );
    }
}
