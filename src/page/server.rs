//! Serves the page on loopback, to whoever has its address.
//!
//! The first segment of every path is a random token, which keeps other local users out. `Host`
//! and `Origin` must be the server's own, which keeps other websites out, also with DNS rebinding.

use std::io::{self, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use constant_time_eq::constant_time_eq;
use crossbeam_channel::{Receiver, Sender, bounded};
use gossip_node::http::{self, Limits, Request};
use gossip_node::runtime::clock;
use gossip_protocol::Monotonic;
use gossip_sim::playground::REQUEST_BYTES_MAX;

use super::{Batch, Call};

/// A browser opens six connections, and sends the cookies of all local servers.
const LIMITS: Limits =
    Limits { connections_max: 64, head_bytes_max: 64 << 10, stack_bytes: 128 << 10 };

/// How long a browser may take to start and use [`Server::launch_url`].
const LAUNCH_TIMEOUT: Duration = Duration::from_secs(60);

/// The longest wait for the source. An action can run a command with timeouts of its own.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// The headers of every response.
const HEADERS: [&str; 5] = [
    "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; \
     connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    "Cache-Control: no-store",
    "Cross-Origin-Resource-Policy: same-origin",
    // With `no-referrer`, browsers may send `Origin: null` to the page's own server.
    "Referrer-Policy: same-origin",
    "X-Content-Type-Options: nosniff",
];

macro_rules! files {
    ($($directory:literal: $($name:literal)*;)*) => {
        &[$($(($name, include_str!(concat!($directory, $name)))),*),*]
    };
}

/// The page's files by name. The first ones are shared with the page that replays a message.
const FILES: &[(&str, &str)] = files! {
    "../picture/page/": "page.css" "drawing.js";
    "web/": "index.html" "style.css" "charts.js" "controls.js" "diagram.js" "dom.js" "figures.js"
        "graph.js" "keys.js" "legend.js" "lesson.js" "link.js" "live.js" "log.js" "main.js"
        "marks.js" "model.js" "moments.js" "narration.js" "overlay.js" "pane.js" "panel.js"
        "settings.js" "simulated.js" "stories.js" "strategy.js" "terminal.js" "time.js"
        "transport.js" "tuning.js" "words.js";
};

/// A running server, which stops accepting connections when dropped.
#[derive(Debug)]
pub(crate) struct Server {
    _http: http::Server,
    /// What the pages want. Each connection has at most one call here.
    pub(crate) calls: Receiver<Call>,
    /// Each event stream holds a clone, and so does the site.
    streams: Arc<()>,
    /// The page's address.
    pub(crate) url: String,
    /// An address that redirects there once. It can be given to a browser as an argument, which
    /// all local users can read.
    pub(crate) launch_url: String,
}

struct Site {
    calls: Sender<Call>,
    streams: Arc<()>,
    token: String,
    launch_token: String,
    launch_by: Monotonic,
    is_launched: AtomicBool,
}

impl Server {
    /// Listens on `port`, or on a free one if that is 0. `secrets` are two random values.
    pub(crate) fn start(port: u16, secrets: [u128; 2]) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        let addr = listener.local_addr()?;

        let [token, launch_token] = secrets.map(|secret| format!("{secret:032x}"));
        let [url, launch_url] = [&token, &launch_token].map(|it| format!("http://{addr}/{it}/"));
        let launch_by = clock::monotonic() + LAUNCH_TIMEOUT;

        let (sender, calls) = bounded(LIMITS.connections_max);
        let streams = Arc::new(());
        let site = Site {
            calls: sender,
            streams: Arc::clone(&streams),
            token,
            launch_token,
            launch_by,
            is_launched: AtomicBool::new(false),
        };

        let _http = http::Server::spawn("page", listener, LIMITS, move |it| site.serve(it))?;
        Ok(Self { _http, calls, streams, url, launch_url })
    }

    /// Whether any page is still being sent events.
    pub(crate) fn has_streams(&self) -> bool {
        Arc::strong_count(&self.streams) > 2
    }
}

impl Site {
    fn serve(&self, mut request: Request) -> io::Result<()> {
        let path = std::mem::take(&mut request.path);
        let path = path.strip_prefix('/').unwrap_or_default();
        let (token, name) = path.split_once('/').map_or((path, None), |(a, b)| (a, Some(b)));
        let is = |expected: &str| constant_time_eq(token.as_bytes(), expected.as_bytes());

        if !is_same_origin(&request) {
            return refuse(request, "403 Forbidden", "foreign Host or Origin");
        }

        // Only a GET uses the address up. Some openers first check it with a HEAD.
        let is_get = request.method == "GET";
        let is_launch = is(&self.launch_token)
            && clock::monotonic() < self.launch_by
            && !self.is_launched.fetch_or(is_get, Ordering::Relaxed);
        if !is_launch && !is(&self.token) {
            return refuse(request, "403 Forbidden", "open the address that the command printed");
        }

        match (&*request.method, name.filter(|_| !is_launch)) {
            ("GET", None) => {
                let location = format!("Location: /{}/", self.token);
                request.respond("303 See Other", &with_headers(&location), "")
            }
            ("HEAD", None) => respond(request, "200 OK", "text/html", ""),
            ("GET", Some("events")) => self.stream(request),
            ("POST", Some("ask")) => match request.body(REQUEST_BYTES_MAX)? {
                Some(body) => {
                    let answer = self.call(|reply| Call::Ask { request: body, reply })?;
                    respond(request, "200 OK", "application/json", &answer)
                }
                None => refuse(request, "413 Content Too Large", "the limit is 1 MiB"),
            },
            ("GET" | "HEAD", Some(name)) => match file(name) {
                Some((media_type, text)) => respond(request, "200 OK", media_type, text),
                None => refuse(request, "404 Not Found", "no such file"),
            },
            _ => {
                let allow = if name == Some("ask") { "Allow: POST" } else { "Allow: GET" };
                request.respond("405 Method Not Allowed", &with_headers(allow), "")
            }
        }
    }

    /// Sends batches as server-sent events, and `null` after the last. It asks for the next only
    /// when the page has taken one, so nothing queues up for a slow page.
    fn stream(&self, mut request: Request) -> io::Result<()> {
        let _counted = Arc::clone(&self.streams);
        let mut next = Some(std::mem::take(&mut request.query));
        let mut is_first = true;
        let mut page =
            request.stream("200 OK", &with_headers("Content-Type: text/event-stream"))?;
        while let Some(cursor) = next {
            let batch: Batch = self.call(|reply| Call::Read { cursor, is_first, reply })?;
            page.write_all(format!("data: {}\n\n", batch.json).as_bytes())?;
            next = batch.next;
            is_first = false;
        }
        page.write_all(b"data: null\n\n")
    }

    fn call<T>(&self, call: impl FnOnce(Sender<T>) -> Call) -> io::Result<T> {
        let (reply, answer) = bounded(1);
        self.calls.try_send(call(reply)).map_err(|_| io::ErrorKind::WouldBlock)?;
        answer.recv_timeout(ANSWER_TIMEOUT).map_err(io::Error::other)
    }
}

/// Whether the request is for a loopback name, and comes from no other site. The port may be
/// another, as with `ssh -L`.
fn is_same_origin(request: &Request) -> bool {
    let [host] = request.headers("host").collect::<Vec<_>>()[..] else { return false };
    let (name, port) = host.rsplit_once(':').unwrap_or((host, "80"));
    matches!(name, "127.0.0.1" | "localhost")
        && port.parse::<u16>().is_ok()
        && request.headers("origin").all(|origin| origin.strip_prefix("http://") == Some(host))
}

/// Returns the media type and the text of a file.
fn file(name: &str) -> Option<(&'static str, &'static str)> {
    let name = if name.is_empty() { "index.html" } else { name };
    let (_, text) = FILES.iter().find(|(other, _)| *other == name)?;
    let media_type = match name.rsplit_once('.')? {
        (_, "js") => "text/javascript",
        (_, "css") => "text/css",
        _ => "text/html",
    };
    Some((media_type, text))
}

fn with_headers(header: &str) -> Vec<&str> {
    HEADERS.into_iter().chain([header]).collect()
}

fn respond(request: Request, status: &str, media_type: &str, body: &str) -> io::Result<()> {
    let content_type = format!("Content-Type: {media_type}; charset=utf-8");
    request.respond(status, &with_headers(&content_type), body)
}

fn refuse(request: Request, status: &str, reason: &str) -> io::Result<()> {
    respond(request, status, "text/plain", &format!("{reason}\n"))
}
