//! A read-only HTTP server for `/metrics` and the probes, with one request per connection.
//!
//! Each request fetches the node's statistics from the socket loop. All other work happens on the
//! connection's own thread, so the datagram path is unaffected.

use std::io;
use std::net::{SocketAddr, TcpListener};

use gossip_protocol::{Node, NodeId};

use crate::handle::Handle;
use crate::http::{Limits, Request, Server};
use crate::listener::STACK_BYTES;

mod text;

/// Enough for a few scrapers and probes.
const LIMITS: Limits =
    Limits { connections_max: 16, head_bytes_max: 8 << 10, stack_bytes: STACK_BYTES };

const OK: &str = "200 OK";
const UNAVAILABLE: &str = "503 Service Unavailable";

struct Exporter {
    node: Handle,
    further_series: fn(NodeId) -> String,
}

/// Serves Prometheus metrics (`/metrics`) and probes (`/health`, `/ready`, `/caught-up`) over HTTP at
/// `addr`. There is no authentication. `/ready` follows [`Node::is_ready`].
pub(crate) fn serve(
    addr: SocketAddr,
    node: Handle,
    further_series: fn(NodeId) -> String,
) -> io::Result<Server> {
    let exporter = Exporter { node: node.clone(), further_series };
    let respond = move |request| exporter.serve(request);
    let server = Server::spawn("metrics", TcpListener::bind(addr)?, LIMITS, respond)?;
    node.set_metrics_addr(server.addr());
    Ok(server)
}

impl Exporter {
    fn serve(&self, request: Request) -> io::Result<()> {
        let method = &*request.method;
        let path = &*request.path;
        let (code, body) = match (method, path) {
            ("GET" | "HEAD", "/metrics" | "/health" | "/ready" | "/caught-up") => self.answer(path),
            ("GET" | "HEAD", _) => {
                ("404 Not Found", "try /metrics, /health, /ready or /caught-up\n".into())
            }
            _ => ("501 Not Implemented", "only GET and HEAD are supported\n".into()),
        };
        let content_type = "Content-Type: text/plain; version=0.0.4; charset=utf-8";
        request.respond(code, &[content_type, "Allow: GET, HEAD"], &body)
    }

    /// Returns the HTTP status and the body for one of the known paths.
    fn answer(&self, path: &str) -> (&'static str, String) {
        let answer = match path {
            "/metrics" => {
                let read = self.node.inspect(|node| (node.member_info().node, node.statistics()));
                let read = read.and_then(|read| Ok((read, self.node.last_consumer_lags()?)));
                read.map(|((node, statistics), consumers)| {
                    let series = text::text(node, &statistics) + &text::consumers(node, &consumers);
                    (OK, series + &(self.further_series)(node))
                })
            }
            "/caught-up" => self.node.inspect(|node| match node.catch_up_wait() {
                None => (OK, "ok\n".into()),
                Some(wait) => {
                    (UNAVAILABLE, format!("the node is cut off or catching up: {wait}\n"))
                }
            }),
            // `/health` requires only that the socket loop answers.
            _ => self.node.inspect(Node::is_ready).map(|is_ready| match path {
                "/ready" if !is_ready => (UNAVAILABLE, "no neighbour is alive\n".into()),
                _ => (OK, "ok\n".into()),
            }),
        };
        answer.unwrap_or_else(|_| (UNAVAILABLE, "the node is shutting down or overloaded\n".into()))
    }
}
