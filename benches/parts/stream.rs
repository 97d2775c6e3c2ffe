//! One round of a stream from publishers to a subscriber on every host, through us or NATS.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

use super::costs::timed;
use crate::embedded::PAYLOAD;
use crate::environment::{REST, Site};
use crate::gossip_hosts::Nodes;
use crate::nats_cluster::NatsCluster;
use crate::report::{MESSAGES_PER_SECOND, Outcome, Report, Rounds, quantile};
use crate::system::{self, Children};
use crate::testbed::Testbed;

/// The messages of a round times its nodes. A quick run has a quarter.
const DELIVERIES: u32 = 1_200_000;
/// A round that takes longer is unfinished, as is one in which a subscriber misses a message.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A finished round.
#[derive(Clone, Copy)]
pub(super) struct Sample {
    rate: f64,
    /// The processor time of all nodes and clients, per delivery.
    processor_us: f64,
    /// The bytes sent per byte of payload that another host needed.
    wire_bytes: f64,
}

/// The size of a round.
#[derive(Clone, Copy)]
pub(super) struct Load<'a> {
    pub(super) site: &'a Site,
    pub(super) testbed: &'a Testbed,
    pub(super) senders: u8,
    /// A multiple of `senders`.
    pub(super) messages: usize,
    pub(super) bytes: usize,
}

pub(super) fn add(
    report: &mut Report,
    name: &str,
    ours: &[Option<Sample>],
    nats: &[Option<Sample>],
) {
    let rates = |samples: &[Option<Sample>]| -> Rounds {
        samples.iter().map(|sample| sample.iter().map(|it| it.rate).collect()).collect()
    };
    report.add(name.into(), MESSAGES_PER_SECOND, rates(ours), rates(nats));
    for (who, samples) in [("gossip", ours), ("NATS", nats)] {
        let times: Vec<f64> = samples.iter().flatten().map(|it| it.processor_us).collect();
        let median = quantile(&times, 0.5).unwrap_or(f64::NAN);
        report.note(&format!("{who}, processor µs per delivery"), median);
        let wire = Vec::from_iter(samples.iter().flatten().map(|sample| sample.wire_bytes));
        report
            .note(&format!("{who}, wire bytes per byte"), quantile(&wire, 0.5).unwrap_or(f64::NAN));
        if times.len() < samples.len() {
            report.note(&format!("{who}, unfinished rounds"), (samples.len() - times.len()) as f64);
        }
    }
}

/// Starts `follow-messages` commands that end after `count` messages, and lets them subscribe.
pub(super) fn follow(
    commands: impl IntoIterator<Item = Outcome<Command>>,
    count: usize,
    stdout: fn() -> Stdio,
) -> Outcome<Children> {
    let options =
        [format!("--count={count}"), format!("--timeout={}s", (TIMEOUT + REST).as_secs())];
    let mut followers = Children::default();
    for command in commands {
        followers.0.push(command?.args(&options).stdout(stdout()).stderr(Stdio::piped()).spawn()?);
    }
    for stderr in followers.0.iter_mut().filter_map(|follower| follower.stderr.as_mut()) {
        // A follower's first note says that it has subscribed.
        BufReader::new(stderr).read_line(&mut String::new())?;
    }
    Ok(followers)
}

impl<'a> Load<'a> {
    pub(super) fn new(site: &'a Site, testbed: &'a Testbed) -> Self {
        let divisor = if site.options.quick { 4 } else { 1 };
        let messages = (DELIVERIES / divisor / u32::from(testbed.host_count())) as usize;
        Self { site, testbed, senders: 1, messages, bytes: PAYLOAD.len() }
    }

    fn bytes_sent(self) -> Outcome<f64> {
        let hosts = 1..=self.testbed.host_count();
        hosts.map(|host| Ok(self.testbed.traffic(host)?.sent as f64)).sum()
    }

    /// Times `stream`, which returns whether it finished. `pids` are the nodes or servers.
    fn sample(
        self,
        pids: &[u32],
        stream: impl FnOnce() -> Outcome<bool>,
    ) -> Outcome<Option<Sample>> {
        let processor_time = || -> f64 {
            let all = pids.iter().copied().chain([std::process::id()]);
            all.filter_map(system::total_processor_time).sum()
        };
        let sent_before = self.bytes_sent()?;
        let before = processor_time();
        let (seconds, is_finished) = timed(stream)?;
        let (used, messages) = (processor_time() - before, self.messages as f64);
        // Ctrl-C ends the subscribers early.
        self.site.sleep(Duration::ZERO)?;

        let hosts = f64::from(self.testbed.host_count());
        let processor_us = used * 1e6 / messages / hosts;
        let needed = messages * self.bytes as f64 * (hosts - 1.0);
        let wire_bytes = (self.bytes_sent()? - sent_before) / needed;
        Ok(is_finished.then_some(Sample { rate: messages / seconds, processor_us, wire_bytes }))
    }

    pub(super) fn nats(self) -> Outcome<Option<Sample>> {
        let cluster = NatsCluster::form(self.site, self.testbed, self.senders)?;
        // As long as our nodes rest after their start.
        self.site.sleep(REST)?;

        let pids: Vec<u32> = cluster.servers.0.iter().map(|server| server.id()).collect();
        self.sample(&pids, || {
            cluster.stream(
                &vec![b'x'; self.bytes],
                self.messages / usize::from(self.senders),
                TIMEOUT,
            )
        })
    }

    pub(super) fn gossip(self, nodes: &Nodes<'_>) -> Outcome<Option<Sample>> {
        let lines = self.site.state_home.join("lines");
        fs::write(
            &lines,
            ("x".repeat(self.bytes) + "\n").repeat(self.messages / usize::from(self.senders)),
        )?;
        let inputs =
            (0..self.senders).map(|_| File::open(&lines)).collect::<Result<Vec<_>, _>>()?;
        fs::remove_file(&lines)?;

        let commands = nodes.hosts().map(|host| nodes.command(host, "follow-messages local"));
        let mut followers = follow(commands, self.messages, Stdio::null)?;
        self.sample(&nodes.pids(), || {
            let mut publishers = Children::default();
            for (host, input) in (1..).zip(inputs) {
                let mut command = nodes.command(host, "send-message local - -q")?;
                publishers.0.push(command.stdin(input).stdout(Stdio::null()).spawn()?);
            }
            followers.0.iter_mut().try_fold(true, |all, it| Ok(it.wait()?.success() && all))
        })
    }
}
