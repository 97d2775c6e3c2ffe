//! Confirmed sends beside JetStream: each of three hosts stores and consumes, and two confirm.

use std::net::TcpStream;
use std::process::Stdio;
use std::time::Duration;

use gossip_node::runtime::clock;
use rustix::process::{Pid, Signal, kill_process};

use crate::counting_client::{Client, Protocol, exchange};
use crate::environment::Site;
use crate::gossip_hosts::Nodes;
use crate::jetstream_cluster::{JetStream, Storage};
use crate::payloads::Payloads;
use crate::report::{MESSAGES_PER_SECOND, Outcome, Report};
use crate::system::Children;
use crate::testbed::{self, Testbed};
use crate::{namespace, nats_servers};

const HOSTS: u8 = 3;
const TOKEN: &str = "a-token-for-the-benchmark";
const STREAM_TIME: Duration = Duration::from_secs(3);
/// What a publisher may leave unacknowledged.
const WINDOW_MESSAGES: usize = 4_000;
const WINDOW_BYTES: usize = 8_000_000;
/// How far a consumer may fall behind: half of what a host retains. Neither system waits for one.
const LAG_MESSAGES: usize = 50_000;
const LAG_BYTES: usize = 32 << 20;
/// While a host dies, messages are sent for at least this time.
const CRASH_TIME: Duration = Duration::from_secs(7);
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq)]
enum Work {
    Stream(Payloads),
    /// A stream with a data directory and JSON output.
    Deployed(Payloads),
    OneAtATime,
    Crash {
        per_second: u32,
    },
}

impl Work {
    fn is_crash(self) -> bool {
        matches!(self, Self::Crash { .. })
    }
}

const WORKS: [(&str, Work); 9] = [
    ("confirmed/100", Work::Stream(Payloads::Fixed { bytes: 100 })),
    ("confirmed/1000", Work::Stream(Payloads::Fixed { bytes: 1_000 })),
    ("confirmed/16000", Work::Stream(Payloads::Fixed { bytes: 16_000 })),
    ("confirmed/audit", Work::Stream(Payloads::AUDIT)),
    ("confirmed/webhooks", Work::Stream(Payloads::WEBHOOKS)),
    ("confirmed/deployed", Work::Deployed(Payloads::AUDIT)),
    ("confirmed/one-at-a-time", Work::OneAtATime),
    ("confirmed/crash", Work::Crash { per_second: 200 }),
    ("confirmed/busy-crash", Work::Crash { per_second: 15_000 }),
];

pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    let works = Vec::from_iter(WORKS.into_iter().filter(|(name, _)| site.options.wants_slow(name)));
    if works.is_empty() || !nats_servers::is_installed("confirmed") {
        return Ok(());
    }
    if site.options.inside.is_none() {
        return namespace::run_inside("confirmed", testbed::PROBE, report);
    }

    for (name, work) in works {
        eprintln!("{name}");
        report.add_rounds(site.options.rounds_or(3, 1), |report| {
            let trial = Trial { site, testbed: Testbed::bridged(HOSTS)?, work };
            let unit = if work.is_crash() { "ms" } else { MESSAGES_PER_SECOND };

            let ours = vec![vec![trial.gossip("")?]];
            report.add(name.into(), unit, ours.clone(), vec![vec![trial.jetstream()?]]);
            if work == Work::Stream(Payloads::AUDIT) {
                let unencrypted = vec![vec![trial.gossip("--encrypt=off")?]];
                report.add(format!("{name}/encryption"), unit, ours, unencrypted);
            }
            Ok(())
        })?;
    }
    Ok(())
}

/// Runs one work on new servers. In a list of clients, the publisher comes first, and host N's
/// consumer is at index N.
struct Trial<'a> {
    site: &'a Site,
    testbed: Testbed,
    work: Work,
}

impl Trial<'_> {
    /// `options` are further ones of `run-node`.
    fn gossip(&self, options: &str) -> Outcome<f64> {
        std::fs::write(self.site.state_home.join("api.token"), TOKEN)?;
        let mut nodes = Nodes::join_with(self.site, &self.testbed, |host| match self.work {
            Work::Deployed(_) => format!("--data-dir {host}.data {options}"),
            Work::OneAtATime => format!("--api 7080 --api-token-file ../api.token {options}"),
            Work::Stream(_) | Work::Crash { .. } => options.to_owned(),
        })?;

        let mut commands = Children::default();
        let mut start = |host, line: &str| -> Outcome<Client> {
            let mut command = nodes.command(host, line)?;
            let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
            let client = Client::of_command(&mut child);
            commands.0.push(child);
            client
        };

        let mut clients = vec![match self.work {
            Work::OneAtATime => self.http_publisher(HOSTS)?,
            _ => start(HOSTS, "send-message local - -q --replicas 1")?,
        }];
        let format = if matches!(self.work, Work::Deployed(_)) { "--json" } else { "" };
        for host in 1..=HOSTS {
            clients.push(start(host, &format!("follow-messages local -q {format}"))?);
        }

        let seed_host = 1;
        self.run(clients, seed_host, nodes.pids()[0]).map_err(|error| {
            // These tell a follower that fell a retention behind from a node that lost messages.
            let counts = nodes.delivered_and_missed().unwrap_or_default();
            format!("gossip: {error}; the nodes delivered and missed {counts:?}").into()
        })
    }

    fn http_publisher(&self, host: u8) -> Outcome<Client> {
        let socket = self.testbed.host(host).enter(|| TcpStream::connect("127.0.0.1:7080"))?;
        let head = format!(
            "POST /v1/messages?replicas=1 HTTP/1.1\r\nHost: localhost\r\n\
             Authorization: Bearer {TOKEN}\r\n"
        );
        Client::of_socket(socket, Protocol::Http { head })
    }

    fn jetstream(&self) -> Outcome<f64> {
        let storage = match self.work {
            Work::Deployed(_) => Storage::File,
            _ => Storage::Memory,
        };
        let mut cluster = JetStream::form(self.site, &self.testbed, storage)?;
        let consumers = (1..=HOSTS).map(|host| cluster.consumer(host));
        let mut clients = consumers.collect::<Outcome<Vec<_>>>()?;

        // Publishing at the leader saves a hop, but the publisher must survive the crash.
        let leader = cluster.leader()?;
        let host = if self.work.is_crash() { leader % HOSTS + 1 } else { leader };
        clients.insert(0, cluster.publisher(host)?);

        let pid = cluster.servers.0[usize::from(leader) - 1].id();
        self.run(clients, leader, pid).map_err(|error| format!("JetStream: {error}").into())
    }

    /// `victim` is the host that dies in a crash, and `pid` its server.
    fn run(&self, mut clients: Vec<Client>, victim: u8, pid: u32) -> Outcome<f64> {
        let first = clients[0].frame("ready");
        clients[0].offer(&first);
        self.until(&mut clients, |clients| clients.iter().all(|client| client.count == 1))?;
        clients.iter_mut().for_each(|client| client.count = 0);

        match self.work {
            Work::Stream(payloads) | Work::Deployed(payloads) => {
                self.rate(&mut clients, payloads, WINDOW_MESSAGES)
            }
            Work::OneAtATime => self.rate(&mut clients, Payloads::Fixed { bytes: 100 }, 1),
            Work::Crash { per_second } => {
                clients.remove(victim.into());
                self.pause(&mut clients, per_second, victim, pid)
            }
        }
    }

    /// Returns the messages a second that are acknowledged and reach every consumer.
    fn rate(&self, clients: &mut [Client], payloads: Payloads, window_max: usize) -> Outcome<f64> {
        let frames = frames(&clients[0], payloads);
        let mean_bytes = frames.iter().map(String::len).sum::<usize>() / frames.len();
        let window = window_max.min(WINDOW_BYTES / mean_bytes);
        let lag_max = LAG_MESSAGES.min(LAG_BYTES / mean_bytes);

        let start = clock::monotonic();
        let mut sent = 0;

        self.until(clients, |clients| {
            let slowest = clients.iter().map(|client| client.count).min().unwrap_or(0);
            let allowed = (clients[0].count + window).min(slowest + lag_max);
            while sent < allowed && clients[0].offer(&frames[sent % frames.len()]) {
                sent += 1;
            }
            clock::monotonic().since(start) >= STREAM_TIME
        })?;
        self.until(clients, |clients| clients.iter().all(|client| client.count == sent))?;

        Ok(sent as f64 / clock::monotonic().since(start).as_secs_f64())
    }

    /// Returns the longest time in milliseconds for which a surviving consumer gets no message, or
    /// the publisher no acknowledgement.
    fn pause(&self, clients: &mut [Client], per_second: u32, victim: u8, pid: u32) -> Outcome<f64> {
        let frames = frames(&clients[0], Payloads::Fixed { bytes: 1_000 });
        let interval = Duration::from_secs(1) / per_second;

        // The host is unplugged first, so that its sockets close unseen, as in a power failure.
        self.testbed.cut_off(victim, || {
            kill_process(Pid::from_raw(pid.cast_signed()).ok_or("invalid pid")?, Signal::KILL)?;
            let start = clock::monotonic();
            for client in &mut *clients {
                client.counted_at = start;
                client.longest_pause = Duration::ZERO;
            }

            let mut sent = 0;
            self.until(clients, |clients| {
                while start + interval * sent as u32 <= clock::monotonic()
                    && clients[0].offer(&frames[sent % frames.len()])
                {
                    sent += 1;
                }
                clients.iter().all(|client| client.counted_at >= start + CRASH_TIME)
            })
        })?;

        let longest = clients.iter().map(|client| client.longest_pause).max();
        Ok(longest.unwrap_or_default().as_secs_f64() * 1e3)
    }

    /// Drives the clients until `step` returns true.
    fn until(
        &self,
        clients: &mut [Client],
        mut step: impl FnMut(&mut [Client]) -> bool,
    ) -> Outcome<()> {
        let deadline = clock::monotonic() + TIMEOUT;
        while !step(clients) {
            if clock::monotonic() > deadline {
                let counts = Vec::from_iter(clients.iter().map(|client| client.count));
                return Err(
                    format!("timeout; the publisher and consumers counted {counts:?}").into()
                );
            }
            // This notices Ctrl-C.
            self.site.sleep(Duration::ZERO)?;
            exchange(clients)?;
        }
        Ok(())
    }
}

fn frames(publisher: &Client, payloads: Payloads) -> Vec<String> {
    payloads.generate().iter().map(|payload| publisher.frame(payload)).collect()
}
