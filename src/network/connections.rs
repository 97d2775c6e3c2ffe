//! Keeps control connections open between the queries of a command that polls.
//!
//! A closed connection occupies a local port for a while, so macOS sustains only about 550 new ones
//! a second. The polling thread owns the idle connections, and lends them to the workers.

use std::any::Any;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use gossip_node::control::server::IDLE_TIMEOUT;
use gossip_node::control::{Token, client};
use gossip_node::runtime::clock;
use gossip_protocol::{Monotonic, NodeId};

use super::fan_out::{self, Reply};
use super::{CONTROL_TIMEOUT, Client, NodeRecord, ProcessId, Record, allow_files, ports};

/// Nodes that allow fewer connections than this need them for other commands.
const NODE_CONNECTIONS_MIN: usize = 16;

thread_local! {
    /// `None` unless this thread keeps its connections.
    static IDLE: Cell<Option<BTreeMap<(NodeId, Protocol), Idle>>> = const { Cell::new(None) };
}

/// The control protocol of an exchange. Each has its own connection, because a [`Client`]
/// reconnects to switch between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Protocol {
    /// Descriptions of members, and surveys.
    Cluster,
    /// All other requests.
    Payloads,
}

/// The reply to an exchange of any type.
type AnyReply = Reply<Box<dyn Any + Send>>;

struct Idle {
    client: Client,
    process: ProcessId,
    since: Monotonic,
}

impl Idle {
    /// Whether the connection leads to `process`, which is not about to close it.
    fn is_usable(&self, process: ProcessId) -> bool {
        self.process == process && clock::monotonic().since(self.since) < IDLE_TIMEOUT / 2
    }
}

/// While this guard exists, this thread's queries to all nodes reuse their connections.
#[must_use]
pub(crate) struct KeptConnections(());

impl KeptConnections {
    pub(crate) fn new() -> Self {
        IDLE.set(Some(BTreeMap::new()));
        Self(())
    }
}

impl Drop for KeptConnections {
    fn drop(&mut self) {
        IDLE.set(None);
    }
}

impl Record {
    /// Runs `exchange` with each of these nodes concurrently, on one connection each. Returns the
    /// results of the nodes for which it returned `Ok(Some(_))`.
    pub(crate) fn query_each<'a, T: Send + 'static>(
        &self,
        nodes: impl IntoIterator<Item = &'a NodeRecord>,
        exchange: impl Fn(&mut Client) -> Reply<T> + Send + Sync + 'static,
    ) -> BTreeMap<NodeId, T> {
        fan_out::answered(each(self, nodes, Protocol::Payloads, CONTROL_TIMEOUT, exchange))
            .collect()
    }
}

/// Runs `exchange` with each of these nodes concurrently. `timeout` applies to new connections.
pub(super) fn each<'a, T: Send + 'static>(
    record: &Record,
    nodes: impl IntoIterator<Item = &'a NodeRecord>,
    protocol: Protocol,
    timeout: Duration,
    exchange: impl Fn(&mut Client) -> Reply<T> + Send + Sync + 'static,
) -> impl Iterator<Item = (NodeId, Reply<T>)> {
    let boxed = move |client: &mut Client| Ok(exchange(client)?.map(|it| Box::new(it) as _));
    let unbox = |reply: AnyReply| Ok(reply?.map(|it| *it.downcast().expect("it was a `T`")));
    let replies = each_boxed(record, &mut nodes.into_iter(), protocol, timeout, Arc::new(boxed));
    replies.into_iter().map(move |(node, reply)| (node, unbox(reply)))
}

/// Implements [`each`] without type parameters, so that its threads and channels are compiled once.
fn each_boxed(
    record: &Record,
    nodes: &mut dyn Iterator<Item = &NodeRecord>,
    protocol: Protocol,
    timeout: Duration,
    exchange: Arc<dyn Fn(&mut Client) -> AnyReply + Send + Sync>,
) -> Vec<(NodeId, AnyReply)> {
    let mut pool = IDLE.take();
    let job = |node: &NodeRecord| {
        let idle = pool.as_mut().and_then(|pool| pool.remove(&(node.node, protocol)));
        (node.node, ports::control_addr(node.addr), node.process, idle)
    };
    let jobs: Vec<_> = nodes.map(job).collect();

    let missing = jobs.iter().filter(|(.., idle)| idle.is_none()).count();
    let keeps = pool.is_some()
        && record.settings.limits.control_connections_max >= NODE_CONNECTIONS_MIN
        && (missing == 0 || allow_files((missing + fan_out::WORKERS) as u64).is_ok());

    let token = Token::of(&record.key);
    let ask = Arc::clone(&exchange);
    let answers = fan_out::map(jobs, move |(node, addr, process, idle)| {
        let client = match idle.filter(|idle| idle.is_usable(process)) {
            Some(idle) => Ok(idle.client),
            None => Client::connect(addr, &token, timeout),
        };
        match client.and_then(|mut client| Ok((ask(&mut client)?, client))) {
            Ok((answer, client)) => {
                let idle = Idle { client, process, since: clock::monotonic() };
                (node, Ok(answer), keeps.then_some(idle))
            }
            Err(error) => (node, Err(error), None),
        }
    });

    let mut replies = Vec::new();
    let mut busy = Vec::new();
    for (node, reply, idle) in answers {
        if let (Some(pool), Some(idle)) = (&mut pool, idle) {
            pool.insert((node, protocol), idle);
        }
        match reply {
            Err(client::Error::Busy(_)) if pool.is_some() => busy.extend(record.find(node)),
            reply => replies.push((node, reply)),
        }
    }

    // The record lacks the limit of a manually started node, so kept connections may have reached
    // it. Stop keeping them, and ask again.
    IDLE.set(pool.filter(|_| busy.is_empty()));
    if !busy.is_empty() {
        replies.extend(each_boxed(record, &mut busy.into_iter(), protocol, timeout, exchange));
    }
    replies
}
