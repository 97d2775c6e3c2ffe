//! Nodes with a data directory, and what a stopping node does with messages that only it has.
//!
//! All nodes run on the loopback address. A `host` is a small number that selects a node's port.

use std::process::{Child, Stdio};

use gossip_node::control::Client;
use gossip_node::control::Token;
use rustix::process::Signal;

use crate::harness::{Lab, Lines, TEST_TIMEOUT, signal};

mod commit_interval;
mod crashes;
mod directories;
mod handover;
mod history;
mod http_api;
mod missing_members;
mod partition_wait;
mod pipe;
mod rotation;
mod until;

/// A `run-node` process, which is killed when it is dropped.
pub(crate) struct NodeProcess {
    child: Child,
    log: Lines,
}

impl NodeProcess {
    pub(crate) fn pid(&self) -> i32 {
        i32::try_from(self.child.id()).unwrap()
    }

    /// Waits for the process to exit, and returns the exit code and the rest of the log.
    pub(crate) fn finish(mut self) -> (Option<i32>, String) {
        let log = self.log.rest().join("\n");
        (self.child.wait().unwrap().code(), log)
    }

    /// Sends SIGTERM, and returns the same as [`Self::finish`].
    pub(crate) fn stop(self) -> (Option<i32>, String) {
        signal(self.pid(), Signal::TERM);
        self.finish()
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A new lab with a key in `my.key`.
pub(crate) fn lab() -> Lab {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    lab
}

/// The address of a node. `host` is an offset into the lab's block of ports.
pub(crate) fn addr(lab: &Lab, host: u16) -> String {
    format!("127.0.0.1:{}", lab.ports_origin() + host)
}

/// The `run-node` arguments for the node of `host`. `options` may start with a node number.
fn command_line(lab: &Lab, host: u16, options: &str) -> String {
    format!("run-node --key-file my.key --listen {} {options}", addr(lab, host))
}

/// Starts a node on the port for `host`, and waits until it listens.
pub(crate) fn start(lab: &Lab, host: u16, options: &str) -> NodeProcess {
    let mut command = lab.command(&command_line(lab, host, options));
    let mut child = command.stdout(Stdio::null()).spawn().unwrap();
    let log = Lines::of(child.stderr.take().unwrap());
    let mut running = NodeProcess { child, log };
    running.log.until("the node to listen", |line| line.contains(" listens on "));
    running
}

/// Returns a function that connects to the control port of a host's node, or gives `None` if that
/// fails. The function does not borrow `lab`, so it can move to another thread.
fn connector(lab: &Lab) -> impl Fn(u16) -> Option<Client> + Copy + Send + use<> {
    let token = Token::of(gossip_node::read_keys(lab.directory().join("my.key")).unwrap().first());
    let origin = lab.ports_origin();
    move |host| Client::connect(([127, 0, 0, 1], origin + host).into(), &token, TEST_TIMEOUT).ok()
}

/// The texts that `get-messages` returns for these arguments.
fn texts(lab: &Lab, query: &str) -> Vec<String> {
    let messages = lab.json(&format!("get-messages {query}"))["messages"].take();
    messages.as_array().unwrap().iter().map(|it| it["text"].as_str().unwrap().to_owned()).collect()
}
