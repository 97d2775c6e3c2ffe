//! A cluster of NATS servers with one on each host, and clients that only count bytes.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::thread;
use std::time::Duration;

use gossip_node::runtime::clock;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::environment::Site;
use crate::nats_servers;
use crate::report::Outcome;
use crate::system::Children;
use crate::testbed::Testbed;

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
    /// Starts the servers, and waits until a message reaches all subscribers.
    pub(crate) fn form(site: &'a Site, testbed: &Testbed, senders: u8) -> Outcome<Self> {
        let servers = nats_servers::start(site, testbed, |_| None)?;
        let connect = |host, request: &str| -> Outcome<TcpStream> {
            let mut stream = nats_servers::connect(testbed, host)?;
            stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
            exchange(&mut stream, &format!("CONNECT {{\"verbose\":false}}\r\n{request}"))?;
            Ok(stream)
        };

        let mut publishers =
            (1..=senders).map(|host| connect(host, "")).collect::<Outcome<Vec<_>>>()?;
        let mut subscribers = Vec::new();
        for host in 1..=testbed.host_count() {
            let mut subscriber = connect(host, "SUB t 1\r\n")?;
            for (index, publisher) in publishers.iter_mut().enumerate() {
                // A route carries subscriptions in order, so a message to the second proves the first.
                exchange(&mut subscriber, &format!("SUB ready.{host}.{index} 2\r\n"))?;
                site.wait_until("NATS has formed a cluster", || {
                    exchange(publisher, &format!("PUB ready.{host}.{index} 0\r\n\r\n"))?;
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
