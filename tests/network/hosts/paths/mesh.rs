//! Fully linked nodes on routed hosts. Node N runs on host N, and node 1 sends.

use std::fs::{self, File};
use std::process::{Child, Stdio};
use std::time::Duration;

use gossip_node::control::{Request, Response};
use gossip_protocol::{PeerState, Status};
use serde_json::Value;

use crate::harness::hosts::{Host, HostNode, Hosts};
use crate::harness::{TEST_TIMEOUT, finish, wait_until};

/// The timeout for every wait: several times what the slowest path needs.
const DEADLINE: Duration = TEST_TIMEOUT.saturating_mul(3);

/// The number and size of the texts to send.
pub(super) struct Texts {
    pub(super) count: usize,
    pub(super) bytes_each: usize,
}

/// The running nodes, and the texts that node 1 is sending to the others.
pub(super) struct Mesh<'a> {
    net: &'a Hosts,
    nodes: Vec<HostNode<'a>>,
    /// The texts of the last `send_texts` call, in sorted order.
    texts: Vec<String>,
    /// The `send-message` process that sends `texts`.
    sender: Option<Child>,
}

impl<'a> Mesh<'a> {
    /// Starts a node with these further arguments on each host, and waits until all links are up.
    pub(super) fn start(net: &'a Hosts, hosts: &'a [Host<'a>], arguments: &str) -> Self {
        let start = |host: &'a Host<'a>| {
            let others = hosts.iter().filter(|other| other.number != host.number);
            let peers = others.map(|it| format!(" --peer {}@{}:7000", it.number, it.ipv4()));
            let peers: String = peers.collect();
            host.start(&format!("{} --listen 0.0.0.0:7000 {arguments}{peers}", host.number))
        };
        let nodes = hosts.iter().map(start).collect();
        let mesh = Self { net, nodes, texts: Vec::new(), sender: None };
        for node in 1..=hosts.len() {
            mesh.until(node, "all links", |status| {
                status.peers.iter().all(|peer| peer.state == PeerState::Alive)
            });
        }
        mesh
    }

    /// Starts sending distinct texts in the background.
    pub(super) fn send_texts(&mut self, Texts { count, bytes_each }: Texts) {
        // The words, of 10 bytes each, are numbered, so that a misplaced chunk changes the text.
        let text = |number: usize| {
            let words = (0..bytes_each.div_ceil(10)).map(|word| format!("{number:04}.{word:04};"));
            words.collect::<String>()[..bytes_each].to_owned()
        };
        self.texts = (0..count).map(text).collect();
        let path = self.net.lab().directory().join("texts");
        fs::write(&path, self.texts.join("\n")).unwrap();
        let mut command = self.nodes[0].host.command("send-message 1 -");
        command.stdin(File::open(path).unwrap()).stdout(Stdio::null());
        self.sender = Some(command.spawn().unwrap());
    }

    pub(super) fn pid(&self, node: usize) -> u32 {
        self.nodes[node - 1].pid()
    }

    pub(super) fn status(&self, node: usize) -> Status {
        match self.nodes[node - 1].host.control().ask(&Request::Status).unwrap() {
            Response::Status(status) => *status,
            other => panic!("node {node} answered {other:?}"),
        }
    }

    /// Polls a node until its status satisfies `condition`.
    #[track_caller]
    pub(super) fn until(&self, node: usize, what: &str, condition: impl Fn(&Status) -> bool) {
        wait_until(&format!("{what} at node {node}"), DEADLINE, || {
            let status = self.status(node);
            if condition(&status) { Ok(()) } else { Err(format!("{status:?}")) }
        });
    }

    #[track_caller]
    pub(super) fn until_delivered(&self, node: usize, count: usize) {
        let what = format!("{count} messages");
        self.until(node, &what, |status| status.counters.delivered >= count as u64);
    }

    #[track_caller]
    pub(super) fn until_logged(&mut self, node: usize, parts: &[&str]) {
        self.nodes[node - 1].until_logged(parts);
    }

    /// Waits until a node has delivered all texts, and checks that it printed each once, intact.
    #[track_caller]
    pub(super) fn until_texts(&mut self, node: usize) {
        self.until_delivered(node, self.texts.len());
        if let Some(sender) = self.sender.take() {
            finish(sender).ok("send-message");
        }
        let mut texts = Vec::new();
        while texts.len() < self.texts.len() {
            let line = self.nodes[node - 1].events.next("a delivery");
            let event: Value = serde_json::from_str(&line).unwrap();
            // A `lost` event would mean that the node dropped some of its output.
            assert_ne!(event["event"], "lost");
            if event["event"] == "delivered" {
                texts.push(event["text"].as_str().unwrap().to_owned());
            }
        }
        texts.sort_unstable();
        assert!(texts == self.texts, "node {node} delivered other texts than were sent");
    }

    /// Asserts that no node declared a peer dead, a link broken or a message stuck.
    #[track_caller]
    pub(super) fn assert_nothing_given_up(&self) {
        for node in 1..=self.nodes.len() {
            let counters = self.status(node).counters;
            let given_up = [counters.peers_dead, counters.links_broken, counters.messages_stuck];
            assert_eq!(given_up, [0; 3], "node {node}: {counters:?}");
        }
    }
}
