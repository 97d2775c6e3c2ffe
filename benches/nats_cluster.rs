//! A cluster of NATS servers on loopback or on hosts, and clients that only count bytes.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use gossip_node::runtime::clock;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::environment::Site;
use crate::report::Outcome;
use crate::system::Children;
use crate::testbed::{Testbed, address};

pub(crate) const PROGRAM: &str = "nats-server";
/// Server N has its clients on the site's port `CLIENT_PORTS + N`, and routes on `ROUTE_PORTS + N`.
const CLIENT_PORTS: u32 = 1_000;
const ROUTE_PORTS: u32 = 1_500;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };

/// A full mesh of servers, with publishers at the first ones and a subscriber at each.
pub(crate) struct NatsCluster<'a> {
    site: &'a Site,
    pub(crate) servers: Children,
    pub(crate) publishers: Vec<TcpStream>,
    pub(crate) subscribers: Vec<TcpStream>,
}

impl<'a> NatsCluster<'a> {
    /// Starts servers with the default options, and waits until a message reaches all subscribers.
    /// With a `testbed`, each server and its clients have a host of their own.
    pub(crate) fn form(
        site: &'a Site,
        nodes: u32,
        senders: u32,
        testbed: Option<&Testbed>,
    ) -> Outcome<Self> {
        let (mut servers, mut subscribers) = (Children::default(), Vec::new());
        let host = |node: u32| testbed.map(|testbed| testbed.host(node as u8));
        let route = |node| -> Outcome<String> {
            let local = addr(site, ROUTE_PORTS + node)?;
            let ip = testbed.map_or(local.ip(), |_| address(node as u8).into());
            Ok(format!("nats://{ip}:{}", local.port()))
        };
        let open = |node| -> Outcome<TcpStream> {
            let clients = addr(site, CLIENT_PORTS + node)?;
            let open = || TcpStream::connect(clients);
            host(node).map_or_else(|| Ok(open()?), |host| host.enter(open))
        };
        for node in 1..=nodes {
            let clients = addr(site, CLIENT_PORTS + node)?;
            let mut server = host(node).map_or(Command::new(PROGRAM), |it| it.command(PROGRAM));
            server.args(["--addr", "127.0.0.1", "--port", &clients.port().to_string()]);
            server.args(["--cluster_name", "bench", "--cluster", &route(node)?]);
            server.args(["--routes", &route(1)?]);
            servers.0.push(server.stdin(Stdio::null()).stderr(Stdio::null()).spawn()?);
            site.wait_until("a NATS server answers", || Ok(open(node).is_ok()))?;
        }
        let connect = |node, request: &str| -> Outcome<TcpStream> {
            let mut stream = open(node)?;
            stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
            exchange(&mut stream, &format!("CONNECT {{\"verbose\":false}}\r\n{request}"))?;
            Ok(stream)
        };
        let mut publishers =
            (1..=senders).map(|node| connect(node, "")).collect::<Outcome<Vec<_>>>()?;
        for node in 1..=nodes {
            let mut subscriber = connect(node, "SUB t 1\r\n")?;
            for (index, publisher) in publishers.iter_mut().enumerate() {
                // A route carries subscriptions in order, so a message to the second proves the first.
                exchange(&mut subscriber, &format!("SUB ready.{node}.{index} 2\r\n"))?;
                site.wait_until("NATS has formed a cluster", || {
                    exchange(publisher, &format!("PUB ready.{node}.{index} 0\r\n\r\n"))?;
                    exchange(&mut subscriber, "")
                })?;
                exchange(&mut subscriber, "UNSUB 2\r\n")?;
            }
            subscribers.push(subscriber);
        }
        Ok(Self { site, servers, publishers, subscribers })
    }

    /// Publishes `count` messages at each publisher. Returns whether all subscribers had them
    /// within `timeout`.
    pub(crate) fn stream(&self, payload: &[u8], count: usize, timeout: Duration) -> Outcome<bool> {
        let frame = |head: &str| {
            [format!("{head} {}\r\n", payload.len()).as_bytes(), payload, b"\r\n"].concat()
        };
        let (sent, expected) =
            (frame("PUB t"), frame("MSG t 1").len() * count * self.publishers.len());
        let per_write = ((128 << 10) / sent.len()).max(1);
        let many = sent.repeat(per_write);
        let publish = &|mut publisher: &TcpStream| {
            let mut lengths = (0..count).step_by(per_write).map(|at| (count - at).min(per_write));
            lengths.try_for_each(|length| publisher.write_all(&many[..length * sent.len()]))
        };
        thread::scope(|scope| {
            for publisher in &self.publishers {
                thread::Builder::new()
                    .name("publisher".into())
                    .spawn_scoped(scope, move || publish(publisher))?;
            }
            let is_complete = self.receive(expected, timeout);
            // This ends a write that is blocked.
            self.publishers.iter().for_each(|publisher| _ = publisher.shutdown(Shutdown::Both));
            is_complete
        })
    }

    /// Reads `bytes` at each subscriber. A server's `PING` counts too, but is less than a message.
    fn receive(&self, bytes: usize, timeout: Duration) -> Outcome<bool> {
        let (deadline, mut buffer) = (clock::monotonic() + timeout, vec![0; 1 << 20]);
        let mut waiting: Vec<_> = self.subscribers.iter().map(|stream| (stream, bytes)).collect();
        while !waiting.is_empty() && clock::monotonic() < deadline {
            self.site.sleep(Duration::ZERO)?;
            let mut fds: Vec<_> =
                waiting.iter().map(|(stream, _)| PollFd::new(*stream, PollFlags::IN)).collect();
            rustix::io::retry_on_intr(|| poll(&mut fds, Some(&POLL_INTERVAL)))?;
            for ((stream, left), fd) in waiting.iter_mut().zip(&fds) {
                if !fd.revents().is_empty() {
                    // A server disconnects a subscriber that falls behind.
                    let Ok(read @ 1..) = stream.read(&mut buffer) else { return Ok(false) };
                    *left = left.saturating_sub(read);
                }
            }
            waiting.retain(|(_, left)| *left > 0);
        }
        Ok(waiting.is_empty())
    }
}

/// Whether there is a server to run. If not, says that `part` is skipped.
pub(crate) fn is_installed(part: &str) -> bool {
    let is_installed = Command::new(PROGRAM).arg("--version").output().is_ok();
    if !is_installed {
        eprintln!("{part}: skipped\n  why:  there is no `{PROGRAM}`");
        eprintln!("  next: put the program from Debian's nats-server on the PATH");
    }
    is_installed
}

fn addr(site: &Site, offset: u32) -> Outcome<SocketAddr> {
    Ok(([127, 0, 0, 1], u16::try_from(u32::from(site.ports_origin) + offset)?).into())
}

/// Sends `request` and waits until the server has handled it. Returns whether a message arrived.
pub(crate) fn exchange(stream: &mut TcpStream, request: &str) -> Outcome<bool> {
    stream.write_all(format!("{request}PING\r\n").as_bytes())?;
    let mut has_message = false;
    // Without a buffer, so that nothing after the answer is consumed.
    for line in BufReader::with_capacity(1, stream).lines() {
        match line?.as_str() {
            "PONG" => return Ok(has_message),
            line => has_message |= line.starts_with("MSG "),
        }
    }
    Err("a NATS server closed the connection".into())
}
