//! What an ordinary load costs a host as deployed, beside JetStream.
//!
//! Every host publishes short events at random moments, and consumes all of them. The load does not
//! saturate anything, so the results are costs: CPU time, disk writes and bytes between zones.

use std::io::Write;
use std::net::TcpStream;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::NodeOptions;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use crate::counting_client::{Client, Protocol, exchange};
use crate::disk::{Disk, Writes};
use crate::environment::Site;
use crate::gossip_hosts::{Nodes, SHORT_DISCOVERY};
use crate::jetstream_cluster::{JetStream, Storage};
use crate::load::SEED;
use crate::payloads::Payloads;
use crate::report::{Outcome, Report};
use crate::testbed::{self, Testbed};
use crate::{namespace, nats_servers, system};

const HOSTS: [u8; 2] = [3, 9];
/// Messages a second in the whole cluster.
const RATES: [u32; 3] = [5, 200, 1_000];
/// The name, and the options of `run-node`.
const VARIANTS: [(&str, &str); 3] = [
    ("default", ""),
    ("interval", "--commit-interval 1s"),
    ("tree", "--strategy tree:roots=separate"),
];

const TOKEN: &str = "a-token-for-the-benchmark";
/// The HTTP connections of a host's publisher. Each has one request in flight.
const CONNECTIONS: usize = 8;
/// This host has a disk of its own. It is no seed, and has a replica of the stream.
const DISK_HOST: u8 = 2;
/// The messages per host that build the trees.
const WARM_UP_MESSAGES: u32 = 20;
/// A load lasts for this time, and for at least this many messages.
const LOAD_TIME: Duration = Duration::from_secs(4);
const LOAD_MESSAGES_MIN: u32 = 50;
/// More than the commit interval of [`VARIANTS`].
const SETTLING_TIME: Duration = Duration::from_millis(1_100);
const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    for hosts in HOSTS {
        let name = |rate: u32, variant: &str| format!("ordinary/{hosts}/{rate}/{variant}");
        let is_wanted = |rate: u32, variant: &str| site.options.wants_slow(&name(rate, variant));
        let variants = Vec::from_iter(
            VARIANTS
                .into_iter()
                .filter(|(variant, _)| RATES.iter().any(|it| is_wanted(*it, variant))),
        );
        let rates = Vec::from_iter(
            RATES.into_iter().filter(|rate| variants.iter().any(|(it, _)| is_wanted(*rate, it))),
        );
        if rates.is_empty() || !nats_servers::is_installed("ordinary") {
            continue;
        }
        if site.options.inside.is_none() {
            return namespace::run_inside("ordinary", testbed::PROBE, report);
        }

        eprintln!("ordinary/{hosts}");
        report.add_rounds(site.options.rounds_or(3, 1), |report| {
            let reference = Trial::new(site, hosts)?.jetstream(&rates)?;
            for (variant, options) in &variants {
                let costs = Trial::new(site, hosts)?.gossip(options, &rates)?;
                for ((rate, ours), theirs) in rates.iter().zip(costs).zip(&reference) {
                    ours.report(&name(*rate, variant), theirs, report);
                }
            }
            Ok(())
        })?;
    }
    Ok(())
}

/// What one load has cost a host, including what it would have paid while idle.
struct Cost {
    messages: f64,
    seconds: f64,
    used: Usage,
}

/// What the average host has used, and the writes of [`DISK_HOST`] if they can be counted.
struct Usage {
    cpu_seconds: f64,
    zone_bytes: f64,
    writes: Option<Writes>,
}

impl Cost {
    fn report(&self, name: &str, reference: &Self, report: &mut Report) {
        let mut add = |metric: &str, unit: &str, value: fn(&Self) -> Option<f64>| {
            let [ours, theirs] = [self, reference].map(|cost| vec![Vec::from_iter(value(cost))]);
            report.add(format!("{name}/{metric}"), unit, ours, theirs);
        };
        add("disk-bytes", "bytes/message", |it| Some(it.used.writes?.bytes / it.messages));
        add("disk-requests", "requests/s", |it| Some(it.used.writes?.requests / it.seconds));
        add("zone-bytes", "bytes/message", |it| Some(it.used.zone_bytes / it.messages));
        add("cpu", "ms/s", |it| Some(1e3 * it.used.cpu_seconds / it.seconds));
        report.note("delivered per second", self.messages / self.seconds);
    }
}

/// New hosts and disks for one system.
struct Trial<'a> {
    site: &'a Site,
    testbed: Testbed,
    /// Has a directory for each host.
    directory: PathBuf,
    disk: Option<Disk>,
}

impl<'a> Trial<'a> {
    fn new(site: &'a Site, hosts: u8) -> Outcome<Self> {
        let testbed = Testbed::star(hosts, testbed::Path::CLEAN)?;
        testbed.count_zones()?;

        let directory = site.state_home.canonicalize()?.join("ordinary");
        if directory.exists() {
            std::fs::remove_dir_all(&directory)?;
        }
        let disk = Disk::mount(&directory.join(DISK_HOST.to_string()));
        let disk =
            disk.inspect_err(|why| eprintln!("ordinary: the disk is not measured: {why}")).ok();
        Ok(Self { site, testbed, directory, disk })
    }

    fn gossip(&self, options: &str, rates: &[u32]) -> Outcome<Vec<Cost>> {
        std::fs::write(self.site.state_home.join("api.token"), TOKEN)?;
        // At the lowest rate, the idle cost is much of the result.
        let discovery_time = match rates.contains(&RATES[0]) {
            true => NodeOptions::default().discovery_time,
            false => SHORT_DISCOVERY,
        };
        let hosts = self.testbed.host_count();
        let nodes = Nodes::join_first(self.site, &self.testbed, hosts, discovery_time, |host| {
            let data = Path::new("../ordinary").join(host.to_string()).join("data");
            let api = "--api 7080 --api-token-file ../api.token";
            format!("--data-dir {} {api} {options}", data.display())
        })?;

        let head = |route| {
            format!("{route} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {TOKEN}\r\n")
        };
        let mut clients = Clients::default();
        for host in nodes.hosts() {
            let connect = || self.testbed.host(host).enter(|| TcpStream::connect("127.0.0.1:7080"));

            let mut stream = connect()?;
            write!(stream, "{}\r\n", head("GET /v1/messages"))?;
            let posting = (0..CONNECTIONS).map(|_| {
                Client::of_socket(connect()?, Protocol::Http { head: head("POST /v1/messages") })
            });
            let consumer = Client::of_socket(stream, Protocol::HttpStream)?;
            clients.add_host(consumer, posting.collect::<Outcome<_>>()?, 1);
        }
        self.run(clients, &nodes.pids(), rates)
    }

    fn jetstream(&self, rates: &[u32]) -> Outcome<Vec<Cost>> {
        let mut cluster =
            JetStream::form_in(self.site, &self.testbed, Storage::File, &self.directory)?;
        let mut clients = Clients::default();
        for host in 1..=self.testbed.host_count() {
            clients.add_host(cluster.consumer(host)?, vec![cluster.publisher(host)?], usize::MAX);
        }

        let pids = Vec::from_iter(cluster.servers.0.iter().map(std::process::Child::id));
        self.run(clients, &pids, rates)
    }

    fn run(&self, mut clients: Clients, pids: &[u32], rates: &[u32]) -> Outcome<Vec<Cost>> {
        let payloads = Payloads::SHORT.generate();
        let warm_up = WARM_UP_MESSAGES * u32::from(self.testbed.host_count());
        clients.offer(self.site, &payloads, warm_up, 100)?;

        let mut costs = Vec::new();
        for &rate in rates {
            let messages = LOAD_MESSAGES_MIN.max(rate * LOAD_TIME.as_secs() as u32);
            let writes = self.settled_writes()?;
            let before = self.usage(pids, writes)?;
            let began = clock::monotonic();
            clients.offer(self.site, &payloads, messages, rate)?;

            let seconds = clock::monotonic().since(began).as_secs_f64();
            let mut after = self.usage(pids, None)?;
            after.writes = self.settled_writes()?;
            costs.push(Cost { messages: messages.into(), seconds, used: after.since(&before) });
        }
        Ok(costs)
    }

    /// Waits first, so that a commit interval hides none of the writes.
    fn settled_writes(&self) -> Outcome<Option<Writes>> {
        self.site.sleep(SETTLING_TIME)?;
        self.disk.as_ref().map(Disk::writes).transpose()
    }

    fn usage(&self, pids: &[u32], writes: Option<Writes>) -> Outcome<Usage> {
        let hosts = pids.len() as f64;
        let cpu_seconds: Option<f64> = pids.iter().copied().map(system::live_threads_time).sum();
        Ok(Usage {
            cpu_seconds: cpu_seconds.ok_or("a server has stopped")? / hosts,
            zone_bytes: self.testbed.zone_bytes()? / hosts,
            writes,
        })
    }
}

impl Usage {
    fn since(&self, before: &Self) -> Self {
        let writes = self.writes.zip(before.writes).map(|(now, then)| Writes {
            requests: now.requests - then.requests,
            bytes: now.bytes - then.bytes,
        });
        Self {
            cpu_seconds: self.cpu_seconds - before.cpu_seconds,
            zone_bytes: self.zone_bytes - before.zone_bytes,
            writes,
        }
    }
}

/// The consumer and the publishing connections of each host.
#[derive(Default)]
struct Clients {
    all: Vec<Client>,
    /// The messages that each client has published.
    published: Vec<usize>,
    hosts: Vec<HostClients>,
    /// The messages that were due so far.
    total: usize,
}

/// Indexes into [`Clients::all`].
struct HostClients {
    consumer: usize,
    publishers: Range<usize>,
    /// What one publisher may leave unacknowledged.
    window: usize,
    /// The messages that are due, and wait for a publisher.
    waiting: usize,
}

impl Clients {
    fn add_host(&mut self, consumer: Client, publishers: Vec<Client>, window: usize) {
        let index = self.all.len();
        self.all.push(consumer);
        self.all.extend(publishers);
        self.published.resize(self.all.len(), 0);

        let publishers = index + 1..self.all.len();
        self.hosts.push(HostClients { consumer: index, publishers, window, waiting: 0 });
    }

    /// Publishes `messages` as a Poisson process at random hosts, and waits until all hosts have them.
    fn offer(&mut self, site: &Site, payloads: &[String], messages: u32, rate: u32) -> Outcome<()> {
        let rng = &mut Xoshiro256PlusPlus::seed_from_u64(SEED);
        let time = Duration::from_secs(1) * messages / rate;
        let start = clock::monotonic();
        let mut due = Vec::from_iter((0..messages).map(|_| start + time.mul_f64(rng.random())));
        due.sort_unstable_by(|a, b| b.cmp(a));

        while clock::monotonic() < start + time || !due.is_empty() || !self.is_delivered() {
            while due.pop_if(|at| *at <= clock::monotonic()).is_some() {
                let host = rng.random_range(0..self.hosts.len());
                self.hosts[host].waiting += 1;
                self.total += 1;
            }
            self.publish(|| &payloads[rng.random_range(0..payloads.len())]);

            if clock::monotonic() > start + time + TIMEOUT {
                return Err("some messages did not reach every consumer".into());
            }
            // This notices Ctrl-C.
            site.sleep(Duration::ZERO)?;
            exchange(&mut self.all)?;
        }
        Ok(())
    }

    /// Gives each publisher that has room one of its host's waiting messages.
    fn publish<'p>(&mut self, mut next_payload: impl FnMut() -> &'p String) {
        for host in &mut self.hosts {
            for index in host.publishers.clone() {
                let client = &mut self.all[index];
                let has_room = self.published[index] - client.count < host.window;
                if host.waiting > 0 && has_room && client.offer(&client.frame(next_payload())) {
                    host.waiting -= 1;
                    self.published[index] += 1;
                }
            }
        }
    }

    fn is_delivered(&self) -> bool {
        self.hosts.iter().all(|host| self.all[host.consumer].count >= self.total)
    }
}
