//! The HTTP API of `run-node`: a thin layer over the library's [`Handle`]. See `docs/embed/http-api.md`.
//!
//! This module admits requests and writes responses. [`routes`] says what each route takes and
//! returns, from which both the checks of its parameters and the OpenAPI document are made.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use gossip_node::http::{Budget, Limits, Rejection, Request, Server};
use gossip_node::runtime::clock;
use gossip_node::{Handle, PayloadPool};
use gossip_protocol::Keys;

use super::error::not_listening;
use super::follow::cursor_format;
use super::{Error, Global};
use crate::platform::{boot_id, tool};
use query::Query;
use reply::{JSON, NO_STORE, OK, Refusal, Reply, Status};
use route::Route;
use routes::ROUTES;
use token::Tokens;

mod batches;
mod consumers;
mod members;
mod openapi;
mod page;
mod pieces;
mod query;
mod reading;
mod reply;
pub(super) mod responses;
mod route;
mod routes;
mod selection;
mod sending;
mod token;
mod until;
mod working;

const LIMITS: Limits =
    Limits { connections_max: 256, head_bytes_max: 16 << 10, stack_bytes: 1 << 20 };
/// The memory for the messages that are being posted: two of the largest that any node allows, or
/// two full batches of lines.
const UPLOAD_BYTES: usize = 32 << 20;
/// What responses may hold beyond the node's retention: its retained values, and as much again of
/// evicted messages.
const POOL_MARGIN_BYTES: usize = 32 << 20;
/// How long the responses in progress may take once the node has stopped.
const FINISH_TIMEOUT: Duration = Duration::from_secs(1);
const CANNOT_SERVE: &str = "cannot serve the HTTP API";

/// The API's port, before the node runs.
pub(super) struct Port {
    addr: SocketAddr,
    listener: TcpListener,
    tokens: Tokens,
}

/// The running API. Dropping it waits for the responses in progress, which may have message ids.
pub(super) struct Serving {
    _server: Server,
    /// Each request in progress holds a clone.
    requests: Arc<()>,
}

struct Api {
    node: Handle,
    network: String,
    tokens: Tokens,
    message_bytes_max: usize,
    uploads: Budget,
    /// For cursors and tags, which must not wait behind sends that the cluster holds up.
    documents: Budget,
    payloads: Arc<PayloadPool>,
    boot_id: Option<String>,
}

impl Port {
    pub(super) fn bind(addr: SocketAddr, token_file: &Path, keys: &Keys) -> Result<Self, Error> {
        let tokens = Tokens::read(token_file, keys)?;
        let listener = TcpListener::bind(addr).map_err(|error| {
            let next =
                concat!("choose another --api; `", tool!(list_tcp_ports), "` shows ports in use");
            Error::failed(CANNOT_SERVE, not_listening(addr, &error), next)
        })?;
        Ok(Self { addr, listener, tokens })
    }

    pub(super) fn serve(self, global: &Global, node: &Handle) -> Result<Serving, Error> {
        let Self { addr, listener, mut tokens } = self;
        tokens.watch(node.clone()).map_err(|it| Error::no_thread(CANNOT_SERVE, &it))?;
        tracing::info!(%addr, "serving the HTTP API");
        if !addr.ip().to_canonical().is_loopback() {
            tracing::warn!(
                "the HTTP API has no TLS, so the network can read its token and messages"
            );
        }

        // A node that has stopped already refuses every send.
        let limits = node.status().map(|status| status.limits).unwrap_or_default();
        let pool_bytes = limits.retained_bytes_max.saturating_add(POOL_MARGIN_BYTES);
        let api = Api {
            node: node.clone(),
            network: global.network.clone(),
            tokens,
            message_bytes_max: limits.message_bytes_max(),
            uploads: Budget::new(UPLOAD_BYTES),
            documents: Budget::new(cursor_format::BYTES_MAX),
            payloads: Arc::new(PayloadPool::new(pool_bytes)),
            boot_id: boot_id(),
        };

        let requests = Arc::new(());
        let counter = Arc::downgrade(&requests);
        let handle = move |request| {
            let _counted = counter.upgrade();
            api.serve(request)
        };
        let refusal = |rejection: Rejection<'_>| {
            responses::record_rejection(rejection);
            let next = "send valid HTTP/1.1 within the limits, and reuse or close connections";
            reply::json(&Error::failed("cannot take the request", rejection.why, next).document())
        };

        let server = Server::spawn_persistent("api", listener, LIMITS, refusal, handle);
        Ok(Serving { _server: server.map_err(|it| Error::no_thread(CANNOT_SERVE, &it))?, requests })
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        let deadline = clock::monotonic() + FINISH_TIMEOUT;
        while Arc::strong_count(&self.requests) > 1 && clock::monotonic() < deadline {
            thread::park_timeout(FINISH_TIMEOUT / 100);
        }
    }
}

impl Api {
    fn serve(&self, mut request: Request) -> io::Result<()> {
        let answer = self.answer(&mut request);
        responses::record(&request, &answer);
        match answer {
            Ok(Reply::Json(body)) => request.respond(OK, &[JSON, NO_STORE], &body),
            Ok(Reply::Partial { body, .. }) => {
                request.respond(Status::UNCERTAIN.line, &[JSON, NO_STORE], &body)
            }
            Ok(Reply::Written) => {
                request.end();
                Ok(())
            }
            // If a response has begun, this breaks it off instead.
            Err(Refusal(status, error)) => {
                let header = match status {
                    Status::UNAUTHORIZED => "WWW-Authenticate: Bearer".into(),
                    Status::METHOD_NOT_ALLOWED => format!("Allow: {}", methods(&request.path)),
                    _ => NO_STORE.into(),
                };
                request.respond(status.line, &[JSON, &header], &reply::json(&error.document()))
            }
        }
    }

    fn answer(&self, request: &mut Request) -> Result<Reply, Refusal> {
        // A stranger must not keep one of the connections.
        let access = self.tokens.admit(request).inspect_err(|_| request.close_after_response())?;
        let route = route(request)?;
        let _tie = route.is_read().then(|| access.tie(request.socket()));
        (route.handle)(self, &Query::parse(&request.query, route.parameters)?, request)
    }
}

fn find_route(Request { method, path, .. }: &Request) -> Option<&'static Route> {
    let method = if method == "HEAD" { "GET" } else { method };
    ROUTES.iter().find(|it| it.path == path && it.method == method)
}

fn route(request: &Request) -> Result<&'static Route, Refusal> {
    let path = &request.path;
    find_route(request).ok_or_else(|| match &*methods(path) {
        "" => Status::NOT_FOUND.refuse("unknown route", format!("there is no {path}")),
        allowed => Status::METHOD_NOT_ALLOWED
            .refuse("unsupported method", format!("{path} takes {allowed}")),
    })
}

fn methods(path: &str) -> String {
    let methods = ROUTES.iter().filter(|route| route.path == path).map(|route| route.method);
    Vec::from_iter(methods).join(", ").replace("GET", "GET, HEAD")
}
