//! Our library beside iroh-gossip and libp2p's gossipsub, with one embedded node on each host.
//!
//! The nodes are the programs in `benches/libraries`, whose `lib.rs` describes their input and
//! output.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{ChildStdin, ChildStdout, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::Monotonic;

use super::sites::LOSS;
use crate::environment::Site;
use crate::namespace;
use crate::report::{MESSAGES_PER_SECOND, Outcome, Report, Rounds, quantile};
use crate::system::Children;
use crate::testbed::{self, Testbed, address};
use crate::wan::Wan;

/// Where `scripts/bench` builds the nodes.
const PROGRAMS: &str = "target/libraries/release";
/// Each program with its mode.
const LIBRARIES: [(&str, &str); 7] = [
    ("ours", "send"),
    ("ours", "enqueue"),
    ("ours", "send_all"),
    ("iroh", "current_thread"),
    ("iroh", "multi_thread"),
    ("gossipsub", "signed"),
    ("gossipsub", "unsigned"),
];

/// The time for a node to listen, before the next one dials it.
const START_INTERVAL: Duration = Duration::from_millis(100);
/// The time for the overlay to form. Gossipsub's first heartbeat comes after 5 s.
const SETTLE: Duration = Duration::from_secs(6);
/// Latencies count, and an outage begins, this long after the start of a stream.
const WARM_UP: Duration = Duration::from_secs(2);
const OUTAGE: Duration = Duration::from_secs(35);
/// A delivery is missing if it has not happened this long after the end of a stream.
const TAIL: Duration = Duration::from_secs(20);
/// How far a stream at full speed may be ahead of the slowest subscriber, in messages. Without such
/// a limit, the other libraries drop messages.
const OUTSTANDING_MAX: usize = 500;
/// The outputs are polled, so that a delivery does not wake the driver.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

const STREAM: Case = Case {
    hosts: 8,
    senders: 1,
    bytes: 200,
    rate: None,
    seconds: 10,
    wan: None,
    metric: Metric::Rate,
};
const PACED: Case = Case { rate: Some(100), metric: Metric::Latency(0.5), ..STREAM };
const CASES: [(&str, Case); 6] = [
    ("stream", STREAM),
    ("three", Case { hosts: 3, ..STREAM }),
    ("4kB", Case { bytes: 4_000, ..STREAM }),
    ("lan", PACED),
    (
        "loss",
        Case { hosts: 12, senders: 12, wan: Some(LOSS), metric: Metric::Latency(0.9), ..PACED },
    ),
    ("outage", Case { seconds: 45, metric: Metric::MissingAfterOutage, ..PACED }),
];

#[derive(Clone, Copy)]
struct Case {
    hosts: u8,
    /// The first hosts send, in turn.
    senders: usize,
    bytes: usize,
    /// In messages per second, or `None` for full speed.
    rate: Option<u32>,
    seconds: u64,
    wan: Option<Wan>,
    metric: Metric,
}

#[derive(Clone, Copy, PartialEq)]
enum Metric {
    Rate,
    /// This quantile of all deliveries.
    Latency(f64),
    /// The last host is cut off for [`OUTAGE`].
    MissingAfterOutage,
}

struct Round {
    value: Option<f64>,
    missing: usize,
    gaps: usize,
}

pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    for (name, case) in CASES {
        let name = |(program, mode)| format!("libraries/{name}/{program}/{mode}");
        // This part runs only if it is named, because its programs take long to build.
        let is_wanted =
            |library: &_| !site.options.only.is_empty() && site.options.wants(&name(*library));
        let wanted = LIBRARIES.into_iter().filter(is_wanted);
        let mut results = Vec::from_iter(wanted.map(|library| (library, Vec::new())));
        if !results.is_empty() && site.options.inside.is_none() {
            return namespace::run_inside("libraries", testbed::PROBE, report);
        }
        for _ in 0..site.options.rounds_or(3, 1) {
            for (library, rounds) in &mut results {
                eprintln!("{}", name(*library));
                let run = |testbed: &Testbed| case.run(site, testbed, *library);
                rounds.push(match case.wan {
                    Some(wan) => wan.run(case.hosts, case.hosts / 2, run)?,
                    None => run(&Testbed::bridged(case.hosts)?)?,
                });
            }
        }
        let unit = match case.metric {
            Metric::Rate => MESSAGES_PER_SECOND,
            Metric::Latency(_) => "ms",
            Metric::MissingAfterOutage => "% missing",
        };
        for (library, rounds) in results {
            let values = rounds.iter().map(|round| Vec::from_iter(round.value)).collect();
            report.add(name(library), unit, values, Rounds::new());
            report
                .note("missing deliveries", rounds.iter().map(|round| round.missing as f64).sum());
            report.note("reported gaps", rounds.iter().map(|round| round.gaps as f64).sum());
        }
    }
    Ok(())
}

impl Case {
    fn run(self, site: &Site, testbed: &Testbed, (program, mode): (&str, &str)) -> Outcome<Round> {
        let mut nodes = Children::default();
        for host in 1..=self.hosts {
            let mut command = testbed.host(host).command(Path::new(PROGRAMS).join(program));
            command.arg(mode).args((1..=host).rev().map(|host| format!("{}:7000", address(host))));
            nodes.0.push(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?);
            site.sleep(START_INTERVAL)?;
        }
        let mut inputs = Vec::from_iter(nodes.0.iter_mut().filter_map(|node| node.stdin.take()));
        let outputs = nodes.0.iter_mut().filter_map(|node| node.stdout.take());
        let mut outputs = outputs.map(Output::new).collect::<Outcome<Vec<_>>>()?;
        site.sleep(SETTLE)?;
        site.wait_until("the nodes are ready", || {
            self.read(&mut outputs)?;
            Ok(outputs.iter().all(|output| output.is_ready))
        })?;

        let start = clock::monotonic();
        let end = start + Duration::from_secs(self.seconds);
        let reached = AtomicUsize::new(0);
        let sent = thread::scope(|scope| -> Outcome<_> {
            // Stopping the nodes ends a blocked write, so they must not outlive this closure.
            let _nodes = nodes;
            let publisher = scope.spawn(|| self.publish(site, &mut inputs, start, &reached));
            let mut follow = |until, is_done: &dyn Fn(usize) -> bool| -> Outcome<()> {
                while !is_done(self.read(&mut outputs)?) && clock::monotonic() < until {
                    let newest =
                        outputs[1..].iter().map(|output| output.received.keys().next_back());
                    reached.store(newest.min().flatten().copied().unwrap_or(0), Ordering::Relaxed);
                    site.sleep(POLL_INTERVAL)?;
                }
                Ok(())
            };
            if self.metric == Metric::MissingAfterOutage {
                follow(start + WARM_UP, &|_| false)?;
                testbed.cut_off(self.hosts, || follow(start + WARM_UP + OUTAGE, &|_| false))?;
            }
            follow(end + TAIL, &|_| publisher.is_finished())?;
            let sent = publisher.is_finished().then(|| publisher.join().ok()?);
            let sent = sent.flatten().ok_or("a node has stopped taking messages")?;
            follow(end + TAIL, &|deliveries| deliveries == self.deliveries(&sent))?;
            Ok(sent)
        })?;
        Ok(self.evaluate(start, &sent, &outputs))
    }

    /// Sends the stream, and returns when each message was sent. `reached` is the newest message of
    /// the slowest subscriber.
    fn publish(
        self,
        site: &Site,
        inputs: &mut [ChildStdin],
        start: Monotonic,
        reached: &AtomicUsize,
    ) -> Option<Vec<Monotonic>> {
        let mut sent = Vec::new();
        while clock::monotonic().since(start).as_secs() < self.seconds {
            let number = sent.len();
            if let Some(rate) = self.rate {
                let due = start + Duration::from_secs(number as u64) / rate;
                site.sleep(due.since(clock::monotonic())).ok()?;
            } else if number > reached.load(Ordering::Relaxed) + OUTSTANDING_MAX {
                site.sleep(POLL_INTERVAL).ok()?;
                continue;
            }
            let mut line = format!("{number} ").into_bytes();
            line.resize(self.bytes, b'x');
            line.push(b'\n');
            sent.push(clock::monotonic());
            inputs[number % self.senders].write_all(&line).ok()?;
        }
        Some(sent)
    }

    /// Reads what the nodes have printed, and returns the deliveries so far.
    fn read(self, outputs: &mut [Output]) -> Outcome<usize> {
        for (index, output) in outputs.iter_mut().enumerate() {
            output.read(|number| number % self.senders == index)?;
        }
        Ok(outputs.iter().map(|output| output.received.len()).sum())
    }

    /// Returns how many deliveries are due.
    fn deliveries(self, sent: &[Monotonic]) -> usize {
        sent.len() * usize::from(self.hosts - 1)
    }

    fn evaluate(self, start: Monotonic, sent: &[Monotonic], outputs: &[Output]) -> Round {
        let received = || outputs.iter().flat_map(|output| &output.received);
        let missing = self.deliveries(sent) - received().count();
        let value = match self.metric {
            Metric::Rate => {
                let last = received().map(|(_, at)| at.since(start)).max();
                last.map(|time| sent.len() as f64 / time.as_secs_f64())
            }
            Metric::Latency(fraction) => {
                let warm = received().filter(|(number, _)| sent[**number] >= start + WARM_UP);
                let times = warm.map(|(number, at)| 1e3 * at.since(sent[*number]).as_secs_f64());
                quantile(&Vec::from_iter(times), fraction)
            }
            Metric::MissingAfterOutage => {
                Some(100.0 * missing as f64 / self.deliveries(sent) as f64)
            }
        };
        Round { value, missing, gaps: outputs.iter().map(|output| output.gaps).sum() }
    }
}

/// What one node has printed.
struct Output {
    pipe: BufReader<ChildStdout>,
    /// The line that is being read.
    line: String,
    is_ready: bool,
    gaps: usize,
    /// When each message of another node first arrived, by its number.
    received: BTreeMap<usize, Monotonic>,
}

impl Output {
    fn new(pipe: ChildStdout) -> Outcome<Self> {
        rustix::io::ioctl_fionbio(&pipe, true)?;
        let pipe = BufReader::new(pipe);
        Ok(Self { pipe, line: String::new(), is_ready: false, gaps: 0, received: BTreeMap::new() })
    }

    /// Reads until the pipe would block.
    fn read(&mut self, is_own: impl Fn(usize) -> bool) -> Outcome<()> {
        while self.pipe.read_line(&mut self.line).is_ok() {
            match self.line.trim_end() {
                "ready" => self.is_ready = true,
                "gap" => self.gaps += 1,
                line => {
                    let (number, at) = line.split_once(' ').ok_or("a node has stopped")?;
                    let number = number.parse()?;
                    if !is_own(number) {
                        self.received.entry(number).or_insert(Monotonic(at.parse()?));
                    }
                }
            }
            self.line.clear();
        }
        Ok(())
    }
}
