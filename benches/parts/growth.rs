//! What one host pays as a joined cluster grows: when idle, and per delivered message.
//!
//! A cluster is observed first without messages, and then under each load. A message's cost is what
//! the hosts used beyond their idle rate, divided by the deliveries. The rounds share one cluster,
//! because a large one takes longer to start than to measure.
//!
//! The hosts are on a router, where each needs two entries in the neighbour table that all network
//! namespaces share. On a bridge, each could need one per host, and the table holds 1,024 by default.

use std::collections::BTreeMap;
use std::io::Write;
use std::process::Stdio;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::NodeOptions;

use super::costs::timed;
use crate::environment::Site;
use crate::gossip_hosts::Nodes;
use crate::namespace;
use crate::report::{Outcome, Report, Rounds, failure};
use crate::system::{self, Children};
use crate::testbed::{self, Path, Testbed};

/// The name, the options of `run-node` and the usual numbers of hosts.
const VARIANTS: [(&str, &str, &[u32]); 3] = [
    ("flood", "", &[12, 48, 144]),
    ("batch", "--batch 100ms", &[48]),
    ("tree", "--strategy tree:roots=separate", &[48]),
];
/// The addresses of a testbed, without that of its router.
const HOSTS_MAX: u8 = 253;
/// On more hosts, a stream would saturate two cores.
const STREAM_HOSTS_MAX: u8 = 48;

const METRICS_PORT: u16 = 9100;
const SCRAPE_TIMEOUT_SECONDS: u64 = 10;

/// The pause between the warm-up and the idle measurement.
const SETTLE_TIME: Duration = Duration::from_secs(4);
const IDLE_TIME: Duration = Duration::from_secs(4);
/// How long copies, acknowledgements and commits are counted after the last send.
const TAIL_TIME: Duration = Duration::from_secs(2);

#[derive(Clone, Copy)]
struct Load {
    messages: u32,
    per_second: u32,
    bytes: usize,
    /// The most hosts that send. They take turns.
    senders: u8,
}

const SPARSE: Load = Load { messages: 20, per_second: 5, bytes: 100, senders: HOSTS_MAX };
const STREAM: Load = Load { messages: 200, per_second: 50, bytes: 100, senders: 1 };

pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    if site.options.quick && site.options.only.is_empty() {
        return Ok(());
    }

    for (variant, options, sizes) in VARIANTS {
        let part = format!("growth/{variant}");
        for (hosts, name) in site.options.sizes(&part, sizes, &[12]) {
            let hosts = check_size(hosts)?;
            if site.options.inside.is_none() {
                return namespace::run_inside("growth", testbed::PROBE, report);
            }

            let testbed = Testbed::star(hosts, Path::CLEAN)?;
            let cluster = Cluster::start(site, &testbed, options)?;
            report.add_rounds(site.options.rounds_or(3, 1), |report| {
                cluster.measure(&name, report)
            })?;
            cluster.report_faults(&name, report)?;
        }
    }
    Ok(())
}

fn check_size(hosts: u32) -> Outcome<u8> {
    u8::try_from(hosts).ok().filter(|hosts| (2..=HOSTS_MAX).contains(hosts)).ok_or_else(|| {
        let what = format!("cannot measure a cluster of size {hosts}");
        let why = format!("a testbed has 2 to {HOSTS_MAX} hosts");
        failure(&what, &why, "name another size, as in --only growth/flood/24")
    })
}

struct Cluster<'a> {
    site: &'a Site,
    testbed: &'a Testbed,
    nodes: Nodes<'a>,
}

impl<'a> Cluster<'a> {
    /// Starts nodes with the settings of `deploy/` and `options`, and warms them up.
    fn start(site: &'a Site, testbed: &'a Testbed, options: &str) -> Outcome<Self> {
        let (hosts, discovery_time) = (testbed.host_count(), NodeOptions::default().discovery_time);
        let nodes = Nodes::join_first(site, testbed, hosts, discovery_time, |host| {
            format!("--data-dir {host}.data --metrics {METRICS_PORT} {options}")
        })?;
        let cluster = Self { site, testbed, nodes };

        cluster.wait_for_all("gossip_live_members", hosts.into())?;
        // A new node compares its history with those of other members, once.
        cluster.wait_for_all("gossip_is_history_whole", 1.0)?;

        // A sender's first message makes it known and builds its tree.
        cluster.publish(Load { messages: hosts.into(), per_second: 20, ..SPARSE })?;
        cluster.wait_for_all("gossip_delivered_total", hosts.into())?;
        site.sleep(SETTLE_TIME)?;
        Ok(cluster)
    }

    fn measure(&self, name: &str, report: &mut Report) -> Outcome<()> {
        let idle = self.measure_idle(&format!("{name}/idle"), report)?;

        self.measure_load(&format!("{name}/sparse"), SPARSE, &idle, report)?;
        for bytes in [100, 1_000] {
            let name = format!("{name}/stream-{bytes}");
            if self.testbed.host_count() <= STREAM_HOSTS_MAX && self.site.options.wants(&name) {
                self.measure_load(&name, Load { bytes, ..STREAM }, &idle, report)?;
            }
        }
        Ok(())
    }

    /// No node has stopped, so every death is false.
    fn report_faults(&self, name: &str, report: &mut Report) -> Outcome<()> {
        let totals = self.scrape_all()?;
        add(report, name, "gaps", "gaps", totals.get("gossip_gaps_total")?);
        add(report, name, "false-deaths", "deaths", totals.get("gossip_peers_dead_total")?);
        Ok(())
    }

    /// Reports what an idle host uses, and returns what the idle cluster uses per second.
    fn measure_idle(&self, name: &str, report: &mut Report) -> Outcome<Usage> {
        let (seconds, used) = self.observe(|| self.site.sleep(IDLE_TIME))?;
        let memory: Option<f64> = self.nodes.pids().into_iter().map(system::anonymous_memory).sum();
        let memory = memory.ok_or("a node has stopped")?;
        let neighbours = self.scrape_all()?.get("gossip_alive_neighbours")?;

        let hosts = f64::from(self.testbed.host_count());
        let rate = used.times(1.0 / seconds);
        add(report, name, "bytes", "bytes/s", rate.bytes / hosts);
        report.note("neighbours per host", neighbours / hosts);
        add(report, name, "packets", "packets/s", rate.packets / hosts);
        add(report, name, "cpu", "ms/s", 1e3 * rate.cpu_seconds / hosts);
        add(report, name, "memory", "MB", memory / hosts);
        Ok(rate)
    }

    /// Reports what a delivery costs beyond the `idle` usage per second.
    fn measure_load(
        &self,
        name: &str,
        load: Load,
        idle: &Usage,
        report: &mut Report,
    ) -> Outcome<()> {
        let before = self.scrape_all()?;
        let (seconds, used) = self.observe(|| {
            self.publish(load)?;
            self.site.sleep(TAIL_TIME)
        })?;
        let after = self.scrape_all()?;

        let expected = f64::from(load.messages) * f64::from(self.testbed.host_count());
        let delivered = after.increase(&before, "gossip_delivered_total")?;
        let retained = after.increase(&before, "gossip_retained_bytes")?;
        let cost = used.minus(&idle.times(seconds)).times(1.0 / delivered);

        add(report, name, "bytes", "bytes", cost.bytes);
        report.note("missing deliveries", expected - delivered);
        report.note("busy cores", used.cpu_seconds / (seconds - TAIL_TIME.as_secs_f64()));
        add(report, name, "packets", "packets", cost.packets);
        add(report, name, "cpu", "µs", 1e6 * cost.cpu_seconds);
        add(report, name, "retained", "bytes", retained / delivered);
        Ok(())
    }

    /// Sends through pipes, so that a slow commit does not lower the rate.
    fn publish(&self, load: Load) -> Outcome<()> {
        let mut publishers = Children::default();
        let mut pipes = Vec::new();
        // Host 1 comes last, because a seed is not a typical sender.
        for host in self.nodes.hosts().rev().take(load.messages.min(load.senders.into()) as usize) {
            let mut command = self.nodes.command(host, "send-message local - -q")?;
            let mut publisher = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
            pipes.extend(publisher.stdin.take());
            publishers.0.push(publisher);
        }

        let line = "x".repeat(load.bytes) + "\n";
        let interval = Duration::from_secs(1) / load.per_second;
        let start = clock::monotonic();
        for (number, mut pipe) in (1..=load.messages).zip(pipes.iter().cycle()) {
            self.site.sleep((start + interval * number).since(clock::monotonic()))?;
            pipe.write_all(line.as_bytes())?;
        }

        drop(pipes);
        for publisher in &mut publishers.0 {
            self.site.wait_until("send-message ends", || Ok(publisher.try_wait()?.is_some()))?;
            if !publisher.wait()?.success() {
                return Err("send-message failed, see above".into());
            }
        }
        Ok(())
    }

    /// Returns the seconds that `work` took, and what all hosts used meanwhile.
    fn observe(&self, work: impl FnOnce() -> Outcome<()>) -> Outcome<(f64, Usage)> {
        let before = self.usage()?;
        timed(|| {
            work()?;
            Ok(self.usage()?.minus(&before))
        })
    }

    /// What all hosts have used so far. Only the kernel is asked, so the nodes do no work for it.
    fn usage(&self) -> Outcome<Usage> {
        let mut usage = Usage::default();
        for (host, pid) in self.nodes.hosts().zip(self.nodes.pids()) {
            let traffic = self.testbed.traffic(host)?;
            usage.bytes += traffic.sent as f64;
            usage.packets += traffic.packets_sent as f64;
            usage.cpu_seconds += system::live_threads_time(pid).ok_or("a node has stopped")?;
        }
        Ok(usage)
    }

    /// Waits until `series` has reached `value` on every host.
    fn wait_for_all(&self, series: &str, value: f64) -> Outcome<()> {
        self.nodes.hosts().try_for_each(|host| {
            self.site.wait_until(&format!("{series} is {value} on host {host}"), || {
                Ok(self.scrape([host])?.get(series)? >= value)
            })
        })
    }

    fn scrape_all(&self) -> Outcome<Metrics> {
        self.scrape(self.nodes.hosts())
    }

    fn scrape(&self, hosts: impl IntoIterator<Item = u8>) -> Outcome<Metrics> {
        let mut metrics = Metrics::default();
        for host in hosts {
            let url = format!("http://127.0.0.1:{METRICS_PORT}/metrics");
            let get = || minreq::get(url.as_str()).with_timeout(SCRAPE_TIMEOUT_SECONDS).send();

            // A node that waits too long for a processor lets the request time out.
            self.site.wait_until(&format!("host {host} serves its metrics"), || {
                match self.testbed.host(host).enter(get) {
                    Ok(response) if response.status_code == 200 => {
                        metrics.add_page(str::from_utf8(response.as_bytes())?)?;
                        Ok(true)
                    }
                    _ => Ok(false),
                }
            })?;
        }
        Ok(metrics)
    }
}

fn add(report: &mut Report, name: &str, metric: &str, unit: &str, value: f64) {
    report.add(format!("{name}/{metric}"), unit, vec![vec![value]], Rounds::new());
}

/// Traffic sent and processor time.
#[derive(Default)]
struct Usage {
    bytes: f64,
    packets: f64,
    cpu_seconds: f64,
}

impl Usage {
    fn minus(&self, other: &Self) -> Self {
        Self {
            bytes: self.bytes - other.bytes,
            packets: self.packets - other.packets,
            cpu_seconds: self.cpu_seconds - other.cpu_seconds,
        }
    }

    fn times(&self, factor: f64) -> Self {
        Self {
            bytes: self.bytes * factor,
            packets: self.packets * factor,
            cpu_seconds: self.cpu_seconds * factor,
        }
    }
}

/// Each Prometheus series, summed over some hosts.
#[derive(Default)]
struct Metrics(BTreeMap<String, f64>);

impl Metrics {
    /// Adds the samples of one host, which are lines such as `gossip_gaps_total{node="7"} 0`.
    fn add_page(&mut self, page: &str) -> Outcome<()> {
        for line in page.lines().filter(|line| line.starts_with("gossip_")) {
            let (series, _) = line.split_once('{').ok_or("a sample has no labels")?;
            let (_, value) = line.rsplit_once(' ').ok_or("a sample has no value")?;
            *self.0.entry(series.to_owned()).or_default() += value.parse::<f64>()?;
        }
        Ok(())
    }

    fn get(&self, series: &str) -> Outcome<f64> {
        self.0.get(series).copied().ok_or_else(|| format!("the nodes lack {series}").into())
    }

    fn increase(&self, before: &Self, series: &str) -> Outcome<f64> {
        Ok(self.get(series)? - before.get(series)?)
    }
}
