//! A cluster of `run-node --join` processes on loopback.
//!
//! Each node is recorded as a network of its own, as if it were alone on its host. So a command
//! reaches the other nodes only through a survey. The nodes encrypt, as they would between hosts.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use gossip::internals::{CONTROL_TIMEOUT, StateDir};
use gossip_node::control::{Client, Request, Response, Token};
use gossip_node::runtime::clock;
use gossip_protocol::{PeerState, Query, Survey};
use gossip_sim::topology::Graph;

use crate::environment::Site;
use crate::gossip_network;
use crate::report::{Outcome, failure};

/// Node N is recorded as the network with this prefix and N. Node 1 is the seed.
const HOST_PREFIX: &str = "host-";
const KEY_FILE: &str = "cluster.key";
/// How long a cluster may take to form, and the pause between two surveys meanwhile.
const FORM_WITHIN: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const SURVEY_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct Cluster<'a> {
    site: &'a Site,
    children: Vec<Child>,
}

impl<'a> Cluster<'a> {
    /// Starts all nodes at once with one seed name, and waits until they form one network.
    pub(crate) fn form(site: &'a Site, nodes: u32) -> Outcome<Self> {
        let key = site.state_home.join(KEY_FILE);
        if !key.exists() {
            succeed(gossip_network::command(site, "new-key").arg(&key))?;
        }
        let mut cluster = Self { site, children: Vec::new() };
        for host in 1..=nodes {
            cluster.children.push(cluster.start(host)?);
        }
        let deadline = clock::now().monotonic + FORM_WITHIN;
        while cluster.complete_survey().is_err() {
            cluster.check_running()?;
            if clock::now().monotonic > deadline {
                cluster.complete_survey()?;
            }
            site.sleep(POLL_INTERVAL)?;
        }
        Ok(cluster)
    }

    /// Starts the node of a host, which is named `node-HOST`. The caller ends the process.
    pub(crate) fn start(&self, host: u32) -> Outcome<Child> {
        let (seed, addr) = (self.addr(1)?.port(), self.addr(host)?);
        let line = format!("run-node --join localhost:{seed} --listen {addr} --name node-{host}");
        let mut command = self.command(host, &line);
        command.args(["--encrypt", "--key-file"]).arg(self.site.state_home.join(KEY_FILE));
        command.stdout(Stdio::null());
        command.stderr(fs::File::create(self.site.state_home.join(log_name(host)))?);
        Ok(command.spawn()?)
    }

    /// A command line on one of the hosts.
    pub(crate) fn command(&self, host: u32, line: &str) -> Command {
        gossip_network::command(self.site, &format!("{line} --network {HOST_PREFIX}{host}"))
    }

    /// Connects to a host's control port.
    pub(crate) fn connect(&self, host: u32) -> Outcome<Client> {
        let record = state(self.site).load(&format!("{HOST_PREFIX}{host}"))?;
        Ok(Client::connect(self.addr(host)?, &Token::of(&record.key), CONTROL_TIMEOUT)?)
    }

    /// The members and the links that both ends consider alive.
    pub(crate) fn overlay(&self) -> Outcome<Graph> {
        let survey = self.complete_survey()?;
        let mut graph = Graph::default();
        let index: BTreeMap<_, _> =
            survey.members.iter().map(|it| (it.node, graph.add_node(it.node.0))).collect();
        let mut ends = BTreeMap::new();
        for info in survey.members.iter().flat_map(|member| &member.answer).map(|it| &it.info) {
            for peer in info.peers.iter().filter(|peer| peer.state == PeerState::Alive) {
                *ends.entry((info.node.min(peer.node), info.node.max(peer.node))).or_insert(0) += 1;
            }
        }
        for ((a, b), _) in ends.into_iter().filter(|(_, ends)| *ends == 2) {
            graph.add_edge(index[&a], index[&b], ());
        }
        Ok(graph)
    }

    /// The datagrams that all nodes have sent. Control ports are asked, which adds none.
    pub(crate) fn datagrams_sent(&self) -> Outcome<u64> {
        let mut sent = 0;
        for host in 1..=self.children.len() {
            let record = state(self.site).load(&format!("{HOST_PREFIX}{host}"))?;
            match record.client(record.nodes[0].node)?.ask(&Request::Status)? {
                Response::Status(status) => sent += status.counters.datagrams_sent,
                other => return Err(format!("host {host} answered {other:?}").into()),
            }
        }
        Ok(sent)
    }

    /// A survey from the seed, if every node answers it and is ready.
    fn complete_survey(&self) -> Outcome<Survey> {
        let survey = self.connect(1)?.survey(Query::Members, SURVEY_TIMEOUT)?;
        let answered = survey.members.iter().filter(|member| member.answer.is_some()).count();
        if survey.is_complete() && answered == self.children.len() {
            return Ok(survey);
        }
        Err(format!("{answered} of {} nodes form one network", self.children.len()).into())
    }

    fn check_running(&mut self) -> Outcome<()> {
        for (host, child) in (1..).zip(&mut self.children) {
            if let Some(status) = child.try_wait()? {
                let next = format!("see {}", self.site.state_home.join(log_name(host)).display());
                return Err(failure("a node of the cluster exited", &status.to_string(), &next));
            }
        }
        Ok(())
    }

    fn addr(&self, host: u32) -> Outcome<SocketAddr> {
        Ok(([127, 0, 0, 1], u16::try_from(u32::from(self.site.ports_origin) + host)?).into())
    }
}

impl Drop for Cluster<'_> {
    fn drop(&mut self) {
        for child in &mut self.children {
            let _ = child.kill();
        }
        for child in &mut self.children {
            let _ = child.wait();
        }
        // Listing removes the records of networks whose processes have exited.
        let _ = state(self.site).list();
    }
}

/// Stops the nodes of a bench that was killed.
pub(crate) fn stop_leftovers(site: &Site) -> Outcome<()> {
    let running = state(site).running()?;
    let mut hosts = running.iter().filter(|name| name.starts_with(HOST_PREFIX));
    hosts.try_for_each(|name| gossip_network::run(site, &format!("stop-network --network {name}")))
}

/// Runs a command that must succeed, and returns its stdout.
pub(crate) fn succeed(command: &mut Command) -> Outcome<Vec<u8>> {
    let output = command.output()?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    if output.status.success() {
        Ok(output.stdout)
    } else {
        Err(format!("{command:?}: {stderr}").into())
    }
}

fn state(site: &Site) -> StateDir {
    StateDir::at(&site.state_home.join("gossip"))
}

fn log_name(host: u32) -> String {
    format!("{HOST_PREFIX}{host}.log")
}
