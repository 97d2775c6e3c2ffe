//! The system under test: a node and a follower on each host.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use gossip_node::runtime::clock;
use rustix::process::Signal;

use super::follower::Follower;
use super::history::{History, Id};
use super::workload::{API_PORT, API_TOKEN, Workload};
use crate::harness::hosts::{Host, HostNode, Hosts};
use crate::harness::{signal, wait_until};

/// Hosts are identified by their numbers.
pub(super) struct Cluster<'a> {
    pub(super) net: &'a Hosts,
    pub(super) followers: BTreeMap<u8, Follower<'a>>,
    nodes: BTreeMap<u8, HostNode<'a>>,
    /// The options of `run-node`, in which `HOST` stands for the host's number.
    options: String,
    /// The confirmed messages that the followers have had time to read, by serial number.
    due: BTreeMap<usize, Id>,
}

impl<'a> Cluster<'a> {
    pub(super) fn start(net: &'a Hosts, hosts: &'a [Host<'a>], strategy: &str) -> Self {
        let mut cluster = Self::without_followers(net, hosts, format!("--strategy {strategy}"));
        cluster.followers = hosts.iter().map(|host| (host.number, Follower::start(host))).collect();
        cluster
    }

    pub(super) fn without_followers(
        net: &'a Hosts,
        hosts: &'a [Host<'a>],
        options: String,
    ) -> Self {
        net.resolve("seeds", hosts.iter().map(Host::ipv4));
        fs::write(net.lab().directory().join("api.token"), API_TOKEN).unwrap();
        net.shell("chmod 600 api.token");

        let nodes = hosts.iter().map(|host| (host.number, start_node(host, &options))).collect();
        Self { net, options, followers: BTreeMap::new(), nodes, due: BTreeMap::new() }
    }

    /// Makes the router drop the packets from some hosts to others that match an nftables
    /// expression. Clients still reach every node.
    pub(super) fn drop_packets(&self, from: &[u8], to: &[u8], matches: &str) {
        let from = self.addresses(from);
        let to = self.addresses(to);
        self.net.drop_routed(&format!("ip saddr {{ {from} }} ip daddr {{ {to} }} {matches}"));
    }

    pub(super) fn signal_nodes(&self, hosts: &[u8], kind: Signal) {
        for host in hosts {
            signal(self.nodes[host].pid().try_into().unwrap(), kind);
        }
    }

    /// Kills the nodes of these hosts at once, and starts empty ones once the network has healed.
    pub(super) fn replace_nodes(&mut self, hosts: &[u8]) {
        self.signal_nodes(hosts, Signal::KILL);
        // Dropping a node waits for its exit.
        let vacant: Vec<_> = hosts.iter().map(|host| self.take_node(*host).host).collect();

        self.net.heal_routed();
        for host in vacant {
            self.start_node(host);
        }
    }

    /// Leaves a host without a node, until [`Cluster::start_node`].
    pub(super) fn take_node(&mut self, host: u8) -> HostNode<'a> {
        self.nodes.remove(&host).unwrap()
    }

    pub(super) fn start_node(&mut self, host: &'a Host<'a>) {
        self.nodes.insert(host.number, start_node(host, &self.options));
    }

    /// Waits until nodes, clients and followers all work again, so that faults do not add up.
    pub(super) fn settle(&mut self, workload: &Workload, read_timeout: Duration) {
        for node in self.nodes.values() {
            node.host.until("check-node local --caught-up", |_| true);
        }
        workload.wait_for_all_clients();
        self.wait_for_followers(workload, read_timeout);
    }

    /// Waits until every follower has passed the messages confirmed so far. A timeout does not
    /// panic, because the checker then names the unread messages.
    pub(super) fn wait_for_followers(&mut self, workload: &Workload, timeout: Duration) {
        self.due = workload.confirmed();

        let start = clock::now().monotonic;
        for follower in self.followers.values_mut() {
            wait_until("a follower", Duration::MAX, || {
                let timed_out = clock::now().monotonic.since(start) > timeout;
                let is_done = timed_out || follower.has_passed(self.due.values());
                if is_done { Ok(()) } else { Err("behind".into()) }
            });
        }
    }

    /// The history so far, with the confirmations up to the last wait for the followers.
    pub(super) fn history(&mut self, workload: &Workload) -> History {
        let mut reads = BTreeMap::new();
        for (&host, follower) in &mut self.followers {
            reads.insert(host, follower.reads().to_vec());
        }

        // The sends are copied after the reads, or a new message could seem unsent.
        History { sent: workload.sent(), confirmed: self.due.clone(), reads }
    }

    fn addresses(&self, hosts: &[u8]) -> String {
        let addresses: Vec<_> = hosts.iter().map(|host| self.nodes[host].host.ipv4()).collect();
        addresses.join(", ")
    }
}

fn start_node<'a>(host: &'a Host<'a>, options: &str) -> HostNode<'a> {
    let options = options.replace("HOST", &host.number.to_string());
    let api = format!("--api {}:{API_PORT} --api-token-file api.token", host.ipv4());
    host.start(&format!("{options} --join seeds --events off {api}"))
}
