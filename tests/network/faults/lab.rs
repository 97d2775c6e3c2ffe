//! A network of node processes, queried over persistent control connections and killed on drop.

use std::fs;
use std::net::SocketAddr;

use gossip::internals::Record;
use gossip_node::control::Client;
use gossip_node::control::server::IDLE_TIMEOUT;
use gossip_node::control::{Request, Response, Token};
use gossip_node::runtime::clock;
use gossip_protocol::{
    Counters, FaultRule, MessageId, MessageInfo, MessageQuery, Monotonic, PeerState, Status, Which,
};
use rustix::process::Signal;

use crate::harness::{self, TEST_TIMEOUT, signal, wait_until};

/// A running network. It wraps a [`harness::Lab`], and queries the nodes without starting commands.
pub(crate) struct Lab {
    lab: harness::Lab,
    record: Record,
    /// Each node's connection and the time of its last use, or `None` if the node was killed.
    clients: Vec<Option<(Client, Monotonic)>>,
}

impl Lab {
    /// Starts a network. `topology` holds arguments of `start-network`.
    pub(crate) fn start(topology: &str, nodes: u16) -> Self {
        let lab = harness::Lab::new();
        lab.start(&format!("{topology} --num-nodes {nodes} --seed 1"));
        let record = lab.record();
        let clients = (0..nodes).map(|_| None).collect();
        let mut lab = Self { lab, record, clients };
        for node in 1..=u32::from(nodes) {
            lab.connect(node);
        }
        lab
    }

    /// Opens a new connection to a node.
    pub(crate) fn connect(&mut self, node: u32) {
        let token = Token::of(&self.record.key);
        let client = Client::connect(self.addr(node), &token, TEST_TIMEOUT).unwrap();
        self.clients[node as usize - 1] = Some((client, clock::now().monotonic));
    }

    /// Restarts a killed node.
    pub(crate) fn restart(&mut self, node: u32) {
        self.lab.ok(&format!("start-node {node}"));
        self.record = self.lab.record();
        self.connect(node);
    }

    pub(crate) fn key(&self) -> gossip_protocol::Key {
        self.record.key
    }

    pub(crate) fn addr(&self, node: u32) -> SocketAddr {
        self.record.nodes[node as usize - 1].addr
    }

    pub(crate) fn pid(&self, node: u32) -> i32 {
        i32::try_from(self.record.nodes[node as usize - 1].process.pid).unwrap()
    }

    /// The neighbours that a node was started with.
    pub(crate) fn initial_peers(&self, node: u32) -> Vec<u32> {
        self.record.nodes[node as usize - 1].peers.iter().map(|peer| peer.0).collect()
    }

    /// The nodes that were not killed.
    pub(crate) fn nodes(&self) -> Vec<u32> {
        let numbers = 1..=u32::try_from(self.clients.len()).unwrap();
        numbers.filter(|node| self.clients[*node as usize - 1].is_some()).collect()
    }

    /// Sends a request to a node.
    #[track_caller]
    pub(crate) fn ask(&mut self, node: u32, request: &Request) -> Response {
        self.client(node).ask(request).unwrap_or_else(|error| panic!("node {node}: {error}"))
    }

    /// Returns a node's connection, or a new one if the node may have closed it as idle.
    #[track_caller]
    fn client(&mut self, node: u32) -> &mut Client {
        let now = clock::now().monotonic;
        let (_, last_used) = self.clients[node as usize - 1].as_ref().expect("the node was killed");
        if now.since(*last_used) > IDLE_TIMEOUT / 2 {
            self.connect(node);
        }
        let (client, last_used) =
            self.clients[node as usize - 1].as_mut().expect("the node is connected");
        *last_used = now;
        client
    }

    /// Sends a message from a node.
    #[track_caller]
    pub(crate) fn send(&mut self, node: u32, text: &str) -> MessageId {
        self.send_with(node, text, 1)
    }

    pub(crate) fn send_many(&self, node: u32, count: usize) {
        self.lab.send_many(node, count);
    }

    /// Sends a message from a node. Each node sends up to `relays` copies of it on each link.
    #[track_caller]
    pub(crate) fn send_with(&mut self, node: u32, text: &str, relays: u8) -> MessageId {
        let sent = self.client(node).send(text.as_bytes(), relays, &mut || true);
        sent.unwrap_or_else(|error| panic!("node {node}: {error}"))
    }

    #[track_caller]
    pub(crate) fn status(&mut self, node: u32) -> Status {
        match self.ask(node, &Request::Status) {
            Response::Status(status) => *status,
            other => panic!("node {node}: {other:?}"),
        }
    }

    /// The sum of all nodes' counters.
    pub(crate) fn counters(&mut self) -> Counters {
        let mut sum = Counters::default();
        for node in self.nodes() {
            sum.add(&self.status(node).counters);
        }
        sum
    }

    /// A node's messages, in order of arrival.
    #[track_caller]
    pub(crate) fn messages(&mut self, node: u32) -> Vec<MessageInfo> {
        let (mut after, mut messages) = (None, Vec::new());
        loop {
            let query = MessageQuery { which: Which::All, last: None, after };
            let Response::Messages(page) = self.ask(node, &Request::Messages(query)) else {
                panic!("node {node} answered something else");
            };
            messages.extend(page.messages);
            after = page.next;
            if after.is_none() {
                return messages;
            }
        }
    }

    /// Replaces the faults of all nodes.
    pub(crate) fn set_faults(&mut self, rules: &[FaultRule]) {
        for node in self.nodes() {
            assert_eq!(self.ask(node, &Request::SetFaults(rules.to_vec())), Response::Done);
        }
    }

    /// Waits until every node has the neighbours that it was started with, and no others.
    #[track_caller]
    pub(crate) fn until_linked(&mut self) {
        let nodes = self.nodes();
        wait_until("every node to have its initial links", TEST_TIMEOUT, || {
            let mut mismatched = Vec::new();
            for &node in &nodes {
                let (current, initial) = (self.neighbours(node), self.initial_peers(node));
                if current != initial {
                    mismatched.push((node, current, initial));
                }
            }
            if mismatched.is_empty() { Ok(()) } else { Err(format!("{mismatched:?}")) }
        });
    }

    /// The neighbours that a node regards as alive.
    #[track_caller]
    pub(crate) fn neighbours(&mut self, node: u32) -> Vec<u32> {
        let peers = self.status(node).peers;
        let alive = peers.iter().filter(|peer| peer.state == PeerState::Alive);
        alive.map(|peer| peer.node.0).collect()
    }

    /// Waits until every node that was not killed holds `count` messages.
    #[track_caller]
    pub(crate) fn until_all_hold(&mut self, count: u64) {
        let nodes = self.nodes();
        wait_until("every node to hold all messages", TEST_TIMEOUT, || {
            let behind: Vec<(u32, u64)> = nodes
                .iter()
                .map(|node| (*node, self.status(*node).messages))
                .filter(|(_, held)| *held < count)
                .collect();
            if behind.is_empty() { Ok(()) } else { Err(format!("of {count}: {behind:?}")) }
        });
    }

    /// Asserts that every node that was not killed holds exactly the messages `ids`, which must be
    /// sorted, and delivered each once.
    #[track_caller]
    pub(crate) fn assert_all_hold_once(&mut self, ids: &[MessageId]) {
        for node in self.nodes() {
            let messages = self.messages(node);
            let mut held: Vec<MessageId> = messages.iter().map(|message| message.id).collect();
            held.sort_unstable();
            assert_eq!(held, ids, "node {node}");
            assert_eq!(self.status(node).counters.delivered, ids.len() as u64, "node {node}");
        }
    }

    pub(crate) fn signal(&self, node: u32, signal: Signal) {
        harness::signal(self.pid(node), signal);
    }

    /// Kills nodes all at once.
    pub(crate) fn kill(&mut self, nodes: &[u32]) {
        for node in nodes {
            self.signal(*node, Signal::KILL);
            self.clients[*node as usize - 1] = None;
        }
        wait_until("the killed nodes to exit", TEST_TIMEOUT, || {
            let still_running: Vec<&u32> =
                nodes.iter().filter(|node| self.is_running(**node)).collect();
            if still_running.is_empty() { Ok(()) } else { Err(format!("{still_running:?}")) }
        });
    }

    /// Whether a node's process is alive.
    pub(crate) fn is_running(&self, node: u32) -> bool {
        self.record.nodes[node as usize - 1].process.is_alive()
    }

    /// A node's resident memory, in bytes.
    pub(crate) fn memory(&self, node: u32) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid(node))).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
        let kilobytes: u64 = line.trim().trim_end_matches(" kB").parse().unwrap();
        kilobytes * 1024
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        // A paused process would not handle a request to stop.
        for node in self.nodes().into_iter().filter(|node| self.is_running(*node)) {
            signal(self.pid(node), Signal::KILL);
        }
    }
}
