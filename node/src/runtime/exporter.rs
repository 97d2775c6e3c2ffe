//! A read-only HTTP server for `/metrics`, `/health` and `/ready`, with one request per connection.
//!
//! Each request fetches the node's statistics from the socket loop. All other work happens on the
//! connection's own thread, so the datagram path is unaffected.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, unbounded};

use super::command_queue::CommandQueue;
use super::{Runtime, metrics};
use crate::listener::{Listening, STACK_BYTES, listen, timed};

/// The most connections at a time: a few scrapers and probes. One more is closed at once.
const CONNECTIONS_MAX: usize = 16;
/// The longest request, headers included.
const REQUEST_BYTES_MAX: u64 = 8 << 10;
/// The timeout for reading a request, and for each write.
const TIMEOUT: Duration = Duration::from_secs(2);

const OK: &str = "200 OK";
const UNAVAILABLE: &str = "503 Service Unavailable";

/// The endpoints, which close when this is dropped. They are kept in a channel because
/// [`Runtime::serve_metrics`] takes `&self`, and that signature is public API.
#[derive(Debug)]
pub(super) struct Exporters {
    listening: (Sender<Listening>, Receiver<Listening>),
    first_addr: OnceLock<SocketAddr>,
}

impl Default for Exporters {
    fn default() -> Self {
        Self { listening: unbounded(), first_addr: OnceLock::new() }
    }
}

struct Exporter {
    queue: Arc<CommandQueue>,
}

impl Runtime {
    /// Serves Prometheus metrics (`/metrics`) and probes (`/health`, `/ready`) over HTTP at `addr`
    /// until the node stops. There is no authentication. `/ready` follows
    /// [`Node::is_ready`](gossip_protocol::Node::is_ready).
    ///
    /// # Errors
    ///
    /// Fails if the address cannot be bound or the thread cannot be spawned.
    pub fn serve_metrics(&self, addr: SocketAddr) -> io::Result<()> {
        let listener = TcpListener::bind(addr)?;
        let exporter = Arc::new(Exporter { queue: Arc::clone(&self.queue) });
        let on_connection = move |stream| {
            // Each connection holds a clone of the `Arc`, and so does the accepting thread.
            if Arc::strong_count(&exporter) <= CONNECTIONS_MAX {
                let exporter = Arc::clone(&exporter);
                let scrape = thread::Builder::new().name("scrape".into()).stack_size(STACK_BYTES);
                // On any error the connection closes, which the client reports.
                let _ = scrape.spawn(move || drop(exporter.serve(stream)));
            }
        };
        let listening = listen("metrics", listener, on_connection)?;
        self.exporters.first_addr.get_or_init(|| listening.addr());
        // This cannot fail, because `self` holds the receiver.
        let _ = self.exporters.listening.0.send(listening);
        Ok(())
    }

    pub(crate) fn metrics_addr(&self) -> Option<SocketAddr> {
        self.exporters.first_addr.get().copied()
    }
}

impl Exporter {
    fn serve(&self, mut stream: TcpStream) -> io::Result<()> {
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        let line = request_line(&mut stream)?;
        let mut words = line.split([' ', '?']);
        let (method, path) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let (code, body) = match (method, path) {
            ("GET" | "HEAD", "/metrics" | "/health" | "/ready") => self.answer(path),
            ("GET" | "HEAD", _) => ("404 Not Found", "try /metrics, /health or /ready\n".into()),
            _ => ("501 Not Implemented", "only GET and HEAD are supported\n".into()),
        };
        let head = format!(
            "HTTP/1.1 {code}\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\n\
             Content-Length: {}\r\nConnection: close\r\n\r\n",
            body.len()
        );
        stream.write_all(if method == "HEAD" { head } else { head + &body }.as_bytes())
    }

    fn answer(&self, path: &str) -> (&'static str, String) {
        let answer = match path {
            "/metrics" => {
                let read = self.queue.call(|runtime| (runtime.number, runtime.node.statistics()));
                read.map(|(node, statistics)| (OK, metrics::text(node, &statistics)))
            }
            _ => self.queue.call(|runtime| runtime.node.is_ready()).map(|is_ready| match path {
                "/ready" if !is_ready => (UNAVAILABLE, "no neighbour is alive\n".into()),
                _ => (OK, "ok\n".into()),
            }),
        };
        answer.unwrap_or_else(|_| (UNAVAILABLE, "the node is shutting down or overloaded\n".into()))
    }
}

/// Returns the first line of a request. It also reads the headers, because closing a connection
/// with unread bytes resets it.
fn request_line(stream: &mut TcpStream) -> io::Result<String> {
    let mut lines = BufReader::new(timed(stream, TIMEOUT).take(REQUEST_BYTES_MAX)).lines();
    let mut next = || lines.next().unwrap_or(Err(io::ErrorKind::UnexpectedEof.into()));
    let first = next()?;
    while !next()?.is_empty() {}
    Ok(first)
}
