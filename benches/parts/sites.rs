//! The latency of a steady stream from a publisher to subscribers at another site, beside NATS.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::Stdio;
use std::thread;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::Monotonic;

use super::stream;
use crate::environment::Site;
use crate::gossip_hosts::Nodes;
use crate::nats_cluster::NatsCluster;
use crate::report::{Outcome, Report, Rounds, quantile};
use crate::system::Children;
use crate::testbed::{self, Testbed};
use crate::wan::Wan;
use crate::{namespace, nats_servers, tcp_flow};

const STREAM_SECONDS: u32 = 5;
/// The latencies of the messages that are sent in this time do not count.
const WARM_UP: Duration = Duration::from_secs(2);
/// A message is missing if it has not arrived this long after the start of the stream.
const TIMEOUT: Duration = Duration::from_secs(35);

const STEADY: Wan = Wan {
    delay: Duration::from_millis(40),
    jitter: Duration::ZERO,
    wander: Duration::ZERO,
    loss_percent: 0,
};
pub(super) const LOSS: Wan = Wan { loss_percent: 2, ..STEADY };
const JITTER: Wan = Wan { jitter: Duration::from_millis(20), ..STEADY };
const WANDER: Wan = Wan { wander: Duration::from_millis(20), ..STEADY };
const NEARBY: Wan = Wan { delay: Duration::from_millis(20), ..STEADY };
/// The two directions of a narrow link. Their queues are deep, as in a mobile network.
const NARROW_DOWN: &str = "tbf rate 3500kbit burst 3000 limit 1000000";
const NARROW_UP: &str = "tbf rate 1500kbit burst 3000 limit 1000000";

const BASE: Case = Case {
    hosts: 4,
    bytes: 2_000,
    rate: 100,
    wan: Some(STEADY),
    is_narrow: false,
    tcp: "bbr",
    options: "",
};
const TREE: Case = Case { options: "--strategy tree:roots=separate", ..BASE };
const CASES: &[(&str, Case)] = &[
    ("lan", Case { bytes: 200, rate: 200, wan: None, ..BASE }),
    ("loss-short", Case { bytes: 200, rate: 200, wan: Some(LOSS), ..BASE }),
    ("steady", BASE),
    ("wander", Case { wan: Some(WANDER), tcp: "cubic", ..BASE }),
    ("jitter", Case { bytes: 8_000, rate: 50, wan: Some(JITTER), ..BASE }),
    (
        "jitter-pair",
        Case { hosts: 2, bytes: 1_000, rate: 400, wan: Some(JITTER), tcp: "cubic", ..BASE },
    ),
    ("jitter-tree", Case { hosts: 2, bytes: 8_000, rate: 50, wan: Some(JITTER), ..TREE }),
    ("loss", Case { wan: Some(LOSS), ..BASE }),
    ("twelve", Case { hosts: 12, ..BASE }),
    ("narrow", Case { hosts: 5, bytes: 1_000, wan: Some(NEARBY), is_narrow: true, ..BASE }),
];

#[derive(Clone, Copy)]
struct Case {
    hosts: u8,
    bytes: usize,
    /// In messages per second.
    rate: u32,
    /// `None` puts all hosts on one bridge.
    wan: Option<Wan>,
    /// Whether the far site is one host behind a narrow link, instead of half of the hosts.
    is_narrow: bool,
    /// The congestion control between NATS servers.
    tcp: &'static str,
    /// Options of `run-node`.
    options: &'static str,
}

struct Round {
    latencies_ms: Vec<f64>,
    missing: usize,
}

pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    for (name, case) in CASES {
        let name = format!("sites/{name}/{}", case.tcp);
        if !site.options.wants_slow(&name) || !nats_servers::is_installed(&name) {
            continue;
        }
        if site.options.inside.is_none() {
            return namespace::run_inside("sites", testbed::PROBE, report);
        }
        if !tcp_flow::is_available(&name, case.tcp) {
            continue;
        }
        eprintln!("{name}");
        let [mut ours, mut nats] = [const { Vec::new() }; 2];
        for _ in 0..site.options.rounds_or(3, 1) {
            nats.push(case.run(|testbed| case.nats(site, testbed))?);
            ours.push(case.run(|testbed| case.gossip(site, testbed))?);
        }
        let all = |rounds: &[Round]| rounds.iter().map(|it| it.latencies_ms.clone()).collect();
        report.add(name.clone(), "ms", all(&ours), all(&nats));
        for (who, rounds) in [("gossip", &ours), ("NATS", &nats)] {
            let missing = rounds.iter().map(|round| round.missing as f64).sum();
            report.note(&format!("{who}, missing deliveries"), missing);
        }
        let p90 = |round: &Round| quantile(&round.latencies_ms, 0.9);
        let p90s = |rounds: &[Round]| Rounds::from_iter(rounds.iter().map(p90).map(Vec::from_iter));
        report.add(format!("{name}/p90"), "ms", p90s(&ours), p90s(&nats));
        for (number, (ours, nats)) in (1..).zip(ours.iter().zip(&nats)) {
            let ratio = p90(ours).zip(p90(nats)).map_or(f64::NAN, |(ours, nats)| ours / nats);
            report.note(&format!("round {number}, ratio"), ratio);
        }
    }
    Ok(())
}

impl Case {
    fn messages(self) -> usize {
        (STREAM_SECONDS * self.rate) as usize
    }

    fn near_hosts(self) -> u8 {
        if self.is_narrow { self.hosts - 1 } else { self.hosts / 2 }
    }

    fn run(self, measure: impl FnOnce(&Testbed) -> Outcome<Round>) -> Outcome<Round> {
        match self.wan {
            Some(wan) => wan.run(self.hosts, self.near_hosts(), |testbed| {
                if self.is_narrow {
                    testbed.shape_downlink(self.hosts, NARROW_DOWN)?;
                    testbed.shape_uplink(self.hosts, NARROW_UP)?;
                }
                measure(testbed)
            }),
            None => measure(&Testbed::bridged(self.hosts)?),
        }
    }

    fn gossip(self, site: &Site, testbed: &Testbed) -> Outcome<Round> {
        let nodes = Nodes::join(site, testbed, self.options)?;
        let mut send = nodes.command(1, "send-message local - -q")?;
        let mut sender = Children(vec![send.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?]);
        let mut stdin = sender.0[0].stdin.take().ok_or("no pipe")?;
        let far = nodes.hosts().skip(usize::from(self.near_hosts()));
        let commands = far.map(|host| nodes.command(host, "follow-messages local --json"));
        let mut followers = stream::follow(commands, self.messages(), Stdio::piped)?;
        let outputs = followers.0.iter_mut().filter_map(|child| child.stdout.take()).collect();
        let publish = |text: &str| stdin.write_all(format!("{text}\n").as_bytes());
        self.stream(site, publish, outputs, || drop((sender, followers)))
    }

    fn nats(self, site: &Site, testbed: &Testbed) -> Outcome<Round> {
        testbed.set_tcp_congestion(self.tcp)?;
        let NatsCluster { servers, mut publishers, mut subscribers, .. } =
            NatsCluster::form(site, testbed, 1)?;
        subscribers.drain(..usize::from(self.near_hosts()));
        subscribers.iter().try_for_each(|subscriber| subscriber.set_read_timeout(None))?;
        publishers[0].set_nodelay(true)?;
        let publish = |text: &str| {
            publishers[0].write_all(format!("PUB t {}\r\n{text}\r\n", text.len()).as_bytes())
        };
        self.stream(site, publish, subscribers, || drop(servers))
    }

    /// Publishes texts that begin with their timestamp. `stop` must end blocked reads and writes.
    fn stream(
        self,
        site: &Site,
        mut publish: impl FnMut(&str) -> io::Result<()> + Send,
        subscribers: Vec<impl Read + Send>,
        stop: impl FnOnce(),
    ) -> Outcome<Round> {
        let start = clock::monotonic();
        let send = |index: usize| {
            let due = start + Duration::from_secs(index as u64) / self.rate;
            let wait = due.since(clock::monotonic());
            site.sleep(wait).ok()?;
            // Back-pressure on the publisher counts as latency, but a timer's slack does not.
            let sent_at = if wait.is_zero() { due } else { clock::monotonic() };
            publish(&format!("{:x<1$}", format!("<{}>", sent_at.0), self.bytes)).ok()
        };
        thread::scope(|scope| {
            let named = |name: &str| thread::Builder::new().name(name.into());
            let mut readers = Vec::new();
            for subscriber in subscribers {
                let receive = move || self.receive(subscriber, start + WARM_UP);
                readers.push(named("subscriber").spawn_scoped(scope, receive)?);
            }
            named("publisher")
                .spawn_scoped(scope, move || (0..self.messages()).try_for_each(send))?;
            site.wait_until("the stream ends", || {
                let is_complete = readers.iter().all(|reader| reader.is_finished());
                Ok(is_complete || clock::monotonic() > start + TIMEOUT)
            })?;
            stop();
            // Ctrl-C ends the subscribers early.
            site.sleep(Duration::ZERO)?;
            let mut total = Round { latencies_ms: Vec::new(), missing: 0 };
            for reader in readers {
                let round = reader.join().map_err(|_| "a thread panicked")?;
                total.latencies_ms.extend(round.latencies_ms);
                total.missing += round.missing;
            }
            Ok(total)
        })
    }

    /// Reads until the subscriber has all messages or is closed.
    fn receive(self, subscriber: impl Read, warm_at: Monotonic) -> Round {
        let lines = BufReader::with_capacity(1 << 16, subscriber).lines().map_while(Result::ok);
        let timestamp = |line: String| line.split(['<', '>']).nth(1)?.parse().ok().map(Monotonic);
        let mut round = Round { latencies_ms: Vec::new(), missing: self.messages() };
        for sent_at in lines.filter_map(timestamp).take(self.messages()) {
            round.missing -= 1;
            if sent_at >= warm_at {
                round.latencies_ms.push(1e3 * clock::monotonic().since(sent_at).as_secs_f64());
            }
        }
        round
    }
}
