//! `gossip attach-node`: makes a node inside another program visible to the other commands.
//!
//! The record names this command's process instead of the application's. No command
//! can therefore signal the application, and its pid need not be visible from here.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossip_node::control::client;
use gossip_node::control::{Request, Response, Token};
use gossip_node::read_keys;
use gossip_protocol::{Keys, NodeId};

use crate::api;
use crate::cli::interrupt::{self, Interrupt};
use crate::cli::{Error, Global, args, key_file, output};
use crate::network::{CONTROL_TIMEOUT, Client, NodeRecord, ProcessId, StateDir};
use crate::platform::tool;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip attach-node 7000 --key-file cluster.key &
  gossip attach-node 7000 --key-file cluster.key --network shop &

A Rust program that embeds a node must enable `Builder::control_port` for this. While attach-node
runs, other commands treat that node as a local one: try `gossip status` or `gossip
follow-messages local`. If the program restarts, its node is attached again. If a network with
another key runs on this host, choose a name with --network.

The program is never signalled or stopped. Ctrl-C, `remove-node` and `stop-network` only detach its
node, and `kill-node` and `pause-node` refuse it.";

/// How often the node and its record are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The node's port on this host, or a port that is forwarded to it
    #[arg(value_name = "PORT", value_parser = args::integer(1..=u16::MAX))]
    port: u16,
    /// File that contains the network key; reloaded when it changes
    #[arg(long, value_name = "FILE", env = "GOSSIP_KEY_FILE", hide_env = true)]
    key_file: PathBuf,
}

/// Keeps the node recorded until a signal arrives or a command removes it.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let process = ProcessId::current();
    let mut attachment = Attachment {
        global,
        addr: (Ipv4Addr::LOCALHOST, args.port).into(),
        keys: key_file::read(&args.key_file)?,
        key_file: &args.key_file,
        state: StateDir::from_env()?,
        process: process.map_err(|error| Error::no_process_info("cannot attach a node", &error))?,
        interrupt: interrupt::watch()?,
    };

    let mut found = Some(attachment.find().map_err(|error| unreachable(args.port, &error))?);
    let mut was_rejected = false;
    loop {
        if let Some((client, record)) = found
            && !attachment.keep(client, record)?
        {
            return Ok(());
        }
        if !attachment.pause() {
            return Ok(());
        }

        attachment.reload_keys();
        let result = attachment.find();
        let rejected = result.as_ref().err().filter(|error| is_authentication_failure(error));
        if let Some(error) = rejected.filter(|_| !was_rejected) {
            output::note(&format!("warning: {error}"));
        }
        was_rejected = rejected.is_some();
        found = result.ok();
    }
}

struct Attachment<'a> {
    global: &'a Global,
    addr: SocketAddr,
    keys: Keys,
    key_file: &'a Path,
    state: StateDir,
    process: ProcessId,
    interrupt: Interrupt,
}

impl Attachment<'_> {
    fn find(&self) -> Result<(Client, NodeRecord), client::Error> {
        let Self { addr, process, .. } = *self;
        let mut client = Client::connect(addr, &Token::of(self.keys.first()), CONTROL_TIMEOUT)?;
        let Response::Status(status) = client.ask(&Request::Status)? else {
            return Err(client::Error::Rubbish(addr));
        };
        let node = status.node;
        let incarnation = status.incarnation;
        Ok((client, NodeRecord { node, addr, incarnation, process, removed: false, peers: vec![] }))
    }

    /// Records the node for as long as it answers. Returns whether to wait for its return.
    fn keep(&mut self, mut client: Client, record: NodeRecord) -> Result<bool, Error> {
        let network = &self.global.network.clone();
        let node = record.node;
        self.state.register(network, &self.keys, record)?;

        let document = api::NodeAttached { network: network.clone(), node, addr: self.addr };
        let text =
            format!("node {node} is attached to network {network}; press Ctrl-C to detach\n");
        let printed = output::answer(self.global, &document, &text);

        let mut is_lost = false;
        while printed.is_ok() && !is_lost && self.pause() && !self.is_removed(node) {
            // The connection would end with the removal of its key.
            if let Some(renewed) = self.reload_keys() {
                client = renewed;
                self.state.record_key(network, self.keys.first())?;
            }
            // The node may also have drawn another number.
            let answer = client.ask(&Request::Confirm);
            is_lost = !matches!(answer, Ok(Response::Ready { node: now, .. }) if now == node);
        }

        self.state.unregister(network, node)?;
        if is_lost {
            output::note(&format!("lost node {node}; waiting for a node at {}", self.addr));
        }
        printed.map(|()| is_lost)
    }

    /// Follows a key rotation, once the node accepts the new first key. Returns a connection with it.
    fn reload_keys(&mut self) -> Option<Client> {
        let keys = self.key_file.is_file().then(|| read_keys(self.key_file).ok()).flatten();
        let keys = keys.filter(|keys| keys.first() != self.keys.first())?;
        let client = Client::connect(self.addr, &Token::of(keys.first()), CONTROL_TIMEOUT).ok()?;
        self.keys = keys;
        Some(client)
    }

    fn is_removed(&self, node: NodeId) -> bool {
        let is_kept = |found: &NodeRecord| found.process == self.process && !found.removed;
        let record = self.state.peek(&self.global.network);
        record.is_ok_and(|record| !record.is_some_and(|it| it.find(node).is_ok_and(is_kept)))
    }

    /// Waits for the next check. Returns `false` after a signal.
    fn pause(&self) -> bool {
        let _ = self.interrupt.signals.recv_timeout(CHECK_INTERVAL);
        !self.interrupt.seen()
    }
}

fn is_authentication_failure(error: &client::Error) -> bool {
    matches!(error, client::Error::NotAllowed(_))
}

fn unreachable(port: u16, error: &client::Error) -> Error {
    let next = match error {
        client::Error::NotAllowed(_) => "give --key-file the key that the program uses",
        _ => concat!(
            "check the port with `",
            tool!(list_tcp_ports),
            "`, and that the program calls `Builder::control_port`"
        ),
    };
    Error::failed(format!("cannot attach the node at port {port}"), error.to_string(), next)
}
