//! One `run-node` process on each host of a testbed. The node on host 1 sends.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use gossip::internals::CONTROL_TIMEOUT;
use gossip_node::control::Client;
use gossip_node::control::{Request, Response, Token};
use gossip_node::runtime::clock;
use gossip_protocol::{Key, MessageId, MessageInfo, MessageQuery, PeerState, Status, Wall, Which};
use gossip_sim::topology::{self, Kind};

use crate::environment::{REST, Site};
use crate::gossip_cluster::succeed;
use crate::gossip_network;
use crate::load::{SEED, TEXT};
use crate::report::{Outcome, failure};
use crate::system;
use crate::testbed::{Testbed, address};

const PORT: u16 = 7000;
const KEY_FILE: &str = "key";
/// Shortens the wait of a new cluster. Nodes then also poll their seed more often, which shows only
/// in the cost of an idle host.
pub(crate) const SHORT_DISCOVERY: Duration = Duration::from_millis(500);
/// Times come from the nodes' own timestamps, so polling can be slow.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const START_WITHIN: Duration = Duration::from_secs(60);
/// A delivery that takes longer counts as unfinished.
const DELIVER_WITHIN: Duration = Duration::from_secs(400);

pub(crate) struct Nodes<'a> {
    site: &'a Site,
    testbed: &'a Testbed,
    /// Holds the key, the payload, the logs and each host's state.
    directory: PathBuf,
    processes: Vec<Child>,
    token: Token,
    /// The `send-message` command, which runs for as long as node 1 holds it back.
    sender: Option<Child>,
    /// The longest that a node took to answer on its control port.
    pub(crate) reply_max: Duration,
}

impl<'a> Nodes<'a> {
    /// Starts the nodes with these further arguments, and waits until all links are up.
    pub(crate) fn start(
        site: &'a Site,
        testbed: &'a Testbed,
        kind: Kind,
        arguments: &str,
    ) -> Outcome<Self> {
        let (graph, _) = topology::build(kind, testbed.host_count().into(), SEED)?;
        Self::start_with(site, testbed, testbed.host_count(), |host| {
            let peer = |peer: u32| format!(" --peer {peer}@{}:{PORT}", address(peer as u8));
            let peers = topology::neighbours(&graph, host.into()).into_iter().map(peer);
            format!("{host} {arguments} --listen 0.0.0.0:{PORT}{}", String::from_iter(peers))
        })
    }

    /// Like [`Nodes::start`], for nodes that draw their numbers and neighbours, as deployed ones do.
    pub(crate) fn join(site: &'a Site, testbed: &'a Testbed, arguments: &str) -> Outcome<Self> {
        Self::join_with(site, testbed, |_| arguments.to_owned())
    }

    /// Like [`Nodes::join`], with arguments that depend on the host.
    pub(crate) fn join_with(
        site: &'a Site,
        testbed: &'a Testbed,
        arguments: impl Fn(u8) -> String,
    ) -> Outcome<Self> {
        Self::join_first(site, testbed, testbed.host_count(), SHORT_DISCOVERY, arguments)
    }

    /// Like [`Nodes::join_with`], on the first `count` hosts and with this `discovery-time`. Returns
    /// when all nodes have caught up.
    pub(crate) fn join_first(
        site: &'a Site,
        testbed: &'a Testbed,
        count: u8,
        discovery_time: Duration,
        arguments: impl Fn(u8) -> String,
    ) -> Outcome<Self> {
        let timing = format!("--timing discovery-time={}ms", discovery_time.as_millis());
        let nodes = Self::start_with(site, testbed, count, |host| {
            format!("--join {} {timing} {}", address(1), arguments(host))
        })?;

        // Followers of a node that is catching up wait for its history.
        nodes
            .hosts()
            .try_for_each(|host| nodes.run(host, "check-node --caught-up --timeout 60s"))?;
        Ok(nodes)
    }

    fn start_with(
        site: &'a Site,
        testbed: &'a Testbed,
        count: u8,
        arguments: impl Fn(u8) -> String,
    ) -> Outcome<Self> {
        let directory = site.state_home.join("paths");
        if directory.exists() {
            fs::remove_dir_all(&directory)?;
        }
        fs::create_dir(&directory)?;
        let key = directory.join(KEY_FILE);
        succeed(gossip_network::command(site, "new-key").arg(&key))?;
        let token = Token::of(&read_key(&key)?);
        let (processes, reply_max) = (Vec::new(), Duration::ZERO);
        let mut nodes =
            Self { site, testbed, directory, processes, token, sender: None, reply_max };
        for host in 1..=count {
            let mut command = nodes.command(host, &format!("run-node {}", arguments(host)))?;
            command.args(["--key-file", KEY_FILE]);
            let log = File::create(nodes.directory.join(format!("{host}.log")))?;
            nodes.processes.push(command.stdout(Stdio::null()).stderr(log).spawn()?);
        }
        nodes.wait_for_links()?;
        site.sleep(REST)?;
        nodes.reply_max = Duration::ZERO;
        Ok(nodes)
    }

    pub(crate) fn hosts(&self) -> std::ops::RangeInclusive<u8> {
        1..=self.processes.len() as u8
    }

    /// The next start of nodes empties it.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(crate) fn key(&self) -> Outcome<Key> {
        read_key(&self.directory.join(KEY_FILE))
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        self.processes.iter().map(Child::id).collect()
    }

    /// Runs a `gossip` command that must succeed on a host.
    pub(crate) fn run(&self, host: u8, line: &str) -> Outcome<()> {
        succeed(&mut self.command(host, line)?).map(drop)
    }

    /// Starts sending `count` texts of `bytes` each, and returns the time.
    pub(crate) fn send_texts(&mut self, count: u64, bytes: usize) -> Outcome<Wall> {
        let path = self.directory.join("texts");
        let lines = (0..count).map(|number| format!("{number:0>bytes$}\n"));
        fs::write(&path, lines.collect::<String>())?;
        let mut command = self.command(1, "send-message local - -q")?;
        let start = clock::now().wall;
        self.sender = Some(command.stdin(File::open(path)?).stdout(Stdio::null()).spawn()?);
        Ok(start)
    }

    /// Writes `bytes` of binary data to the file `payload`.
    pub(crate) fn write_payload(&self, bytes: usize) -> Outcome<()> {
        // The period is prime, so a chunk in the wrong place changes the content.
        let byte = |at: usize| (((at % 65_521) * (at % 65_521)) >> 7) as u8;
        Ok(fs::write(self.directory.join("payload"), (0..bytes).map(byte).collect::<Vec<_>>())?)
    }

    /// Sends `bytes` of binary data as one message, and returns node 1's timestamp of it.
    pub(crate) fn send_file(&mut self, bytes: usize) -> Outcome<Wall> {
        self.write_payload(bytes)?;
        self.run(1, "send-message 1 --file payload")?;
        Ok(self.messages(1, Some(1))?.first().ok_or("node 1 has no message")?.sent_at)
    }

    /// Fails unless a host's newest message equals the file that was sent.
    pub(crate) fn verify_file(&self, host: u8) -> Outcome<()> {
        let line = format!("get-messages {host} --id last --output -");
        if succeed(&mut self.command(host, &line)?)? == fs::read(self.directory.join("payload"))? {
            return Ok(());
        }
        Err(format!("host {host} delivered other bytes than were sent").into())
    }

    /// Sends one short text, without starting a process.
    pub(crate) fn send_short(&mut self) -> Outcome<MessageId> {
        let start = clock::monotonic();
        let id = self.connect(1)?.send(TEXT.as_bytes(), 1, &mut || true)?;
        self.reply_max = self.reply_max.max(clock::monotonic().since(start));
        Ok(id)
    }

    /// Waits until each of `hosts` has delivered `count` messages. Returns the timestamp of the
    /// last delivery, or `None` if that takes too long.
    pub(crate) fn wait_for(
        &mut self,
        hosts: impl IntoIterator<Item = u8> + Clone,
        count: u64,
    ) -> Outcome<Option<Wall>> {
        let deadline = clock::monotonic() + DELIVER_WITHIN;
        for host in hosts.clone() {
            while self.status(host)?.counters.delivered < count {
                // Also shows whether the sending node stays responsive.
                self.status(1)?;
                if let Some(sender) = &mut self.sender
                    && sender.try_wait()?.is_some_and(|status| !status.success())
                {
                    return Err("send-message failed, see above".into());
                }
                if clock::monotonic() > deadline {
                    return Ok(None);
                }
                self.site.sleep(POLL_INTERVAL)?;
            }
        }
        let mut last = None;
        for host in hosts {
            last = last.max(self.messages(host, Some(1))?.last().map(|it| it.received_at));
        }
        Ok(last)
    }

    /// A host's messages in order of arrival, or only the `last` few. Large payloads are cut.
    pub(crate) fn messages(&self, host: u8, last: Option<u64>) -> Outcome<Vec<MessageInfo>> {
        let (mut query, mut all) = (MessageQuery { which: Which::All, last, after: None }, vec![]);
        let mut client = self.connect(host)?;
        loop {
            let Response::Messages(page) = client.ask(&Request::Messages(query))? else {
                return Err(format!("node {host} does not list its messages").into());
            };
            all.extend(page.messages);
            query.after = page.next;
            if query.after.is_none() {
                return Ok(all);
            }
        }
    }

    pub(crate) fn status(&mut self, host: u8) -> Outcome<Status> {
        match self.ask(host, Request::Status)? {
            Response::Status(status) => Ok(*status),
            other => Err(format!("node {host} answered {other:?}").into()),
        }
    }

    /// How often any node declared a neighbour dead.
    pub(crate) fn deaths(&mut self) -> Outcome<u64> {
        self.hosts().map(|host| Ok(self.status(host)?.counters.peers_dead)).sum()
    }

    /// For each host, how many messages its node delivered, and how many it or a follower missed.
    pub(crate) fn delivered_and_missed(&mut self) -> Outcome<Vec<(u64, u64)>> {
        let hosts = self.hosts();
        let of_host = |host| {
            let delivered = self.status(host)?.counters.delivered;
            let delivery = self.connect(host)?.delivery_status()?;
            Ok((delivered, delivery.gap_messages))
        };
        hosts.map(of_host).collect()
    }

    /// The fractions of all chunk bytes sent that were presumed lost, and that arrived twice.
    pub(crate) fn chunk_notes(&self) -> Outcome<[(&'static str, f64); 2]> {
        let (mut sent, mut lost, mut dropped) = (0.0, 0.0, 0.0);
        for host in self.hosts() {
            let counters = self.connect(host)?.transport_status()?.counters;
            sent += counters.chunk_bytes_sent as f64;
            lost += counters.chunk_bytes_lost as f64;
            dropped += counters.chunk_bytes_dropped as f64;
        }
        Ok([("chunks presumed lost", lost / sent), ("chunks duplicated", dropped / sent)])
    }

    /// The CPU time of all nodes so far, in seconds.
    pub(crate) fn processor_time(&self) -> f64 {
        self.processes.iter().filter_map(|process| system::total_processor_time(process.id())).sum()
    }

    fn ask(&mut self, host: u8, request: Request) -> Outcome<Response> {
        let start = clock::monotonic();
        let response = self.connect(host)?.ask(&request)?;
        self.reply_max = self.reply_max.max(clock::monotonic().since(start));
        Ok(response)
    }

    /// Opens a new connection, because a node closes idle ones.
    fn connect(&self, host: u8) -> Outcome<Client> {
        let (addr, token) = (SocketAddr::from(([127, 0, 0, 1], PORT)), self.token);
        self.testbed.host(host).enter(|| Client::connect(addr, &token, CONTROL_TIMEOUT))
    }

    fn wait_for_links(&mut self) -> Outcome<()> {
        let deadline = clock::monotonic() + START_WITHIN;
        let is_linked = |Status { peers, .. }| {
            !peers.is_empty() && peers.iter().all(|it| it.state == PeerState::Alive)
        };
        for host in self.hosts() {
            while !self.status(host).is_ok_and(is_linked) {
                if clock::monotonic() > deadline {
                    let why = format!("node {host} is down, or a neighbour does not answer it");
                    let next = format!("see the logs in {}", self.directory.display());
                    return Err(failure("the nodes did not start", &why, &next));
                }
                self.site.sleep(POLL_INTERVAL)?;
            }
        }
        Ok(())
    }

    /// A `gossip` command line on a host, with words split at spaces.
    pub(crate) fn command(&self, host: u8, line: &str) -> Outcome<Command> {
        let mut command = self.testbed.host(host).command(self.site.program.canonicalize()?);
        command.args(line.split_whitespace()).current_dir(&self.directory);
        command.env("XDG_STATE_HOME", self.directory.join(host.to_string()));
        Ok(command)
    }
}

impl Drop for Nodes<'_> {
    fn drop(&mut self) {
        for child in self.sender.iter_mut().chain(&mut self.processes) {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

fn read_key(path: &Path) -> Outcome<Key> {
    let (hex, mut key) = (fs::read_to_string(path)?, Key([0; 32]));
    for (byte, digits) in key.0.iter_mut().zip(hex.as_bytes().chunks(2)) {
        *byte = u8::from_str_radix(str::from_utf8(digits)?, 16)?;
    }
    Ok(key)
}
