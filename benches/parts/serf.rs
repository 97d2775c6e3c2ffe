//! Latency from a sender to subscribers, and the traffic it takes, beside HashiCorp's Serf.
//!
//! Both have one process per node, and clients that send and subscribe over loopback TCP. They run
//! side by side and take turns, so that both meet the same noise of the host.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::{Item, Monotonic, StartAt};

use crate::environment::Site;
use crate::firewall::{self, DATAGRAMS};
use crate::gossip_cluster::Cluster;
use crate::namespace;
use crate::report::{Outcome, Report, quantile};
use crate::serf_cluster::{self, GOSSIP_PORTS, SerfCluster};

const NODES: u16 = 32;
/// The time for the joins to be forgotten, and the window for the idle traffic.
const SETTLE: Duration = Duration::from_secs(12);
const IDLE: Duration = Duration::from_secs(15);
/// The pause after a message of ours, and after one of Serf.
const PAUSES: [Duration; 2] = [Duration::from_millis(80), Duration::from_millis(250)];
/// Traffic is counted until this long after the last message, when Serf has stopped gossiping.
const TAIL: Duration = Duration::from_secs(3);
/// How long a late delivery is waited for. Serf's push-pull repairs every 30 s.
const LATE_SECONDS_MAX: u32 = 35;

/// A subscriber's node, the number of the message, and when the subscriber had it.
type Delivery = (u16, usize, Monotonic);
type SendText = Box<dyn FnMut(&str) -> Outcome<()>>;
type Connect<'a> = Box<dyn Fn(u16) -> Outcome<SendText> + 'a>;

/// One of the two systems, and what has been observed of it.
struct Side<'a> {
    name: &'static str,
    connect: Connect<'a>,
    deliveries: Receiver<Delivery>,
    sent_at: Vec<Monotonic>,
    /// The latency in ms by message and node, other than the sender's own.
    latencies: BTreeMap<(usize, u16), f64>,
}

pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    for percent in [0, 20] {
        let name = format!("serf/{percent}");
        if !site.options.wants_slow(&name) {
            continue;
        }
        if site.options.inside.is_some() {
            eprintln!("{name}");
            let rounds = site.options.rounds_or(3, 1);
            report.add_rounds(rounds, |report| compare(site, &name, percent, report))?;
        } else if serf_cluster::version().is_some() {
            return namespace::run_inside("serf", "nft list ruleset", report);
        } else {
            eprintln!("serf: skipped\n  why:  there is no `serf`\n  next: install Debian's serf");
            break;
        }
    }
    Ok(())
}

fn compare(site: &Site, name: &str, percent: u8, report: &mut Report) -> Outcome<()> {
    firewall::drop_datagrams(0)?;
    let (ours, serf) = (Cluster::form(site, NODES.into())?, SerfCluster::form(site, NODES)?);
    let mut sides = [Side::ours(&ours)?, Side::serf(&serf)?];
    site.sleep(SETTLE)?;
    firewall::drop_datagrams(percent)?;
    add_counters(site)?;

    let read = || -> Outcome<_> {
        Ok((clock::monotonic(), [firewall::count("gossip")?, firewall::count("Serf")?]))
    };
    let start = read()?;
    site.sleep(IDLE)?;
    let idle = read()?;
    for message in 0..2 * u64::from(NODES) {
        for (side, pause) in sides.iter_mut().zip(PAUSES) {
            side.send()?;
            // Never in step with any timer.
            site.sleep(pause + Duration::from_millis(message * 7 % 20))?;
        }
    }
    site.sleep(TAIL)?;
    let end = read()?;
    for _ in 0..LATE_SECONDS_MAX {
        if sides.iter_mut().all(|side| side.collect() == 1.0) {
            break;
        }
        site.sleep(Duration::from_secs(1))?;
    }

    let delivered = sides.each_mut().map(Side::collect);
    if delivered.contains(&0.0) {
        return Err("one side's subscribers got nothing, so its streams must have failed".into());
    }
    add_times(report, format!("{name}/all-subscribers"), sides.each_ref().map(Side::times_to_all));
    let each = sides.each_ref().map(|side| side.latencies.values().copied().collect());
    add_times(report, format!("{name}/subscriber"), each);
    let [idle_seconds, busy_seconds] =
        [idle.0.since(start.0), end.0.since(idle.0)].map(|time| time.as_secs_f64());
    for (index, side) in sides.iter().enumerate() {
        report.note(&format!("{} delivered %", side.name), 100.0 * delivered[index]);
        let counts = [start, idle, end].map(|(_, counts)| counts[index]);
        let (packets, bytes) = (counts.map(|it| it.packets), counts.map(|it| it.bytes));
        for (unit, [start, idle, end]) in [("packets", packets), ("bytes", bytes)] {
            let rate = (idle - start) / idle_seconds;
            let per_message = (end - idle - rate * busy_seconds) / side.sent_at.len() as f64;
            report.note(&format!("{} idle {unit}/node/s", side.name), rate / f64::from(NODES));
            report.note(&format!("{} {unit}/message", side.name), per_message);
        }
    }
    Ok(())
}

pub(super) fn add_times(report: &mut Report, name: String, [ours, serf]: [Vec<f64>; 2]) {
    let medians = quantile(&ours, 0.5).zip(quantile(&serf, 0.5));
    report.add(name, "ms", vec![ours], vec![serf]);
    report.note("times faster", medians.map_or(f64::NAN, |(ours, serf)| serf / ours));
}

/// Counts what passes between nodes, but not the clients' connections.
fn add_counters(site: &Site) -> Outcome<()> {
    let ports = |origin: u16| format!("{}-{}", origin + 1, origin + NODES);
    let (ours, serf) = (ports(site.ports_origin), ports(site.ports_origin + GOSSIP_PORTS));
    firewall::add_counter("gossip", &format!("{DATAGRAMS} udp dport {ours}"))?;
    let directions = ["udp dport", "tcp dport", "tcp sport"];
    directions.iter().try_for_each(|port| firewall::add_counter("Serf", &format!("{port} {serf}")))
}

impl<'a> Side<'a> {
    fn ours(cluster: &'a Cluster<'_>) -> Outcome<Self> {
        let connect = |node: u16| -> Outcome<SendText> {
            let mut client = cluster.connect(node.into())?;
            client.set_topic("bench".parse()?);
            Ok(Box::new(move |text| Ok(client.send(text.as_bytes(), 1, &mut || true).map(drop)?)))
        };
        let (side, deliveries) = Self::new("gossip", Box::new(connect));
        for node in 1..=NODES {
            let client = cluster.connect(node.into())?;
            let mut follower = client.follow(None, &StartAt::Now, Default::default())?;
            subscribe(node, &deliveries, move || {
                let texts = follower.read()?.items.into_iter().filter_map(|item| match item {
                    Item::Message(message) => String::from_utf8(message.payload).ok(),
                    Item::Gap(_) => None,
                });
                Ok(texts.collect())
            })?;
        }
        Ok(side)
    }

    fn serf(cluster: &'a SerfCluster<'_>) -> Outcome<Self> {
        let connect = |node| -> Outcome<SendText> {
            let mut client = cluster.connect(node)?;
            Ok(Box::new(move |text| client.send(text)))
        };
        let (side, deliveries) = Self::new("Serf", Box::new(connect));
        for node in 1..=NODES {
            let mut events = cluster.connect(node)?;
            events.subscribe("user")?;
            subscribe(node, &deliveries, move || Ok(vec![events.next_event()?]))?;
        }
        Ok(side)
    }

    fn new(name: &'static str, connect: Connect<'a>) -> (Self, Sender<Delivery>) {
        let (sender, deliveries) = channel();
        let (sent_at, latencies) = Default::default();
        (Self { name, connect, deliveries, sent_at, latencies }, sender)
    }

    /// Sends the next message, at each node in turn.
    fn send(&mut self) -> Outcome<()> {
        let message = self.sent_at.len();
        let text = format!("{message:06}");
        // Connecting is not timed. A node would close a connection that waits for its next turn.
        let mut send = (self.connect)(u16::try_from(message)? % NODES + 1)?;
        self.sent_at.push(clock::monotonic());
        send(&text)
    }

    /// Records the deliveries so far, and returns their fraction of all that are due.
    fn collect(&mut self) -> f64 {
        for (node, message, at) in self.deliveries.try_iter() {
            if message % usize::from(NODES) + 1 != usize::from(node) {
                let latency = 1e3 * at.since(self.sent_at[message]).as_secs_f64();
                self.latencies.entry((message, node)).or_insert(latency);
            }
        }
        self.latencies.len() as f64 / (self.sent_at.len() * usize::from(NODES - 1)) as f64
    }

    /// Returns the time until the last subscriber had a message, for those that reached all.
    fn times_to_all(&self) -> Vec<f64> {
        let time = |message| {
            let times = self.latencies.range((message, 1)..=(message, NODES)).map(|(_, ms)| *ms);
            (times.clone().count() == usize::from(NODES - 1)).then(|| times.fold(0.0, f64::max))
        };
        (0..self.sent_at.len()).filter_map(time).collect()
    }
}

/// Timestamps the texts from `read` on a thread of its own, which ends when the node does.
fn subscribe(
    node: u16,
    deliveries: &Sender<Delivery>,
    mut read: impl FnMut() -> Outcome<Vec<String>> + Send + 'static,
) -> Outcome<()> {
    let deliveries = deliveries.clone();
    thread::Builder::new().name("subscriber".into()).spawn(move || {
        while let Ok(texts) = read() {
            let at = clock::monotonic();
            for message in texts.iter().filter_map(|text| text.parse().ok()) {
                // The measurement may be over.
                let _ = deliveries.send((node, message, at));
            }
        }
    })?;
    Ok(())
}
