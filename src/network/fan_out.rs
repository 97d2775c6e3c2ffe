//! Sends control requests to many nodes concurrently.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, unbounded};
use gossip_node::control::client::{self, Client};
use gossip_node::control::{Request, Response, Token};
use gossip_protocol::{Key, NodeId};

use super::ports;
use super::{CONTROL_TIMEOUT, NodeRecord, Record};

/// How many nodes are asked at the same time.
const WORKERS: usize = 32;

/// Opens one kind of connection to a control port, such as [`Client::connect`].
pub(crate) type Connect<C> = fn(SocketAddr, &Token, Duration) -> Result<C, client::Error>;

/// One node's answer.
pub(super) type Answer<T> = (NodeId, Result<T, client::Error>);

/// Runs an exchange with each node, given its UDP address and an argument. Results arrive in any
/// order, and the channel closes after the last one.
///
/// A fixed pool of workers keeps a thousand nodes fast, and a suspended node blocks only one
/// worker. Dropping the receiver cancels the rest: each worker exits after its current exchange, in
/// which every wait is bounded by `timeout`.
pub(super) fn each<Q: Send + 'static, T: Send + 'static>(
    nodes: impl IntoIterator<Item = (NodeId, SocketAddr, Q)>,
    key: &Key,
    timeout: Duration,
    say: impl Fn(&mut Client, Q) -> Result<T, client::Error> + Clone + Send + 'static,
) -> Receiver<Answer<T>> {
    let token = Token::of(key);
    map(nodes, move |(node, addr, about)| {
        let client = Client::connect(ports::control_addr(addr), &token, timeout);
        (node, client.and_then(|mut client| say(&mut client, about)))
    })
}

/// Runs `ask` on each item, in the pool of workers that [`each`] describes.
pub(super) fn map<Q: Send + 'static, T: Send + 'static>(
    items: impl IntoIterator<Item = Q>,
    ask: impl Fn(Q) -> T + Clone + Send + 'static,
) -> Receiver<T> {
    let ((to_ask, asked), (to_answer, answers)) = (unbounded(), unbounded());
    items.into_iter().for_each(|item| to_ask.send(item).expect("both ends are here"));
    let workers = WORKERS.min(to_ask.len());
    drop(to_ask);
    let work = move || {
        for item in asked {
            if to_answer.send(ask(item)).is_err() {
                return;
            }
        }
    };
    for number in 0..workers {
        let spawned = thread::Builder::new().name("ask".to_owned()).spawn(work.clone());
        // Fewer threads than hoped for only means that it takes longer.
        if spawned.is_err() && number == 0 {
            work.clone()();
        }
    }
    answers
}

impl Record {
    /// Asks one node, given its UDP address.
    pub(super) fn ask(
        &self,
        addr: SocketAddr,
        request: &Request,
        timeout: Duration,
    ) -> Result<Response, client::Error> {
        Client::connect(ports::control_addr(addr), &Token::of(&self.key), timeout)?.ask(request)
    }

    /// Runs `say` with each of these nodes concurrently, on one connection each. Returns the
    /// results of the nodes for which it returned `Ok(Some(_))`.
    pub fn ask_each<'a, T: Send + 'static>(
        &self,
        nodes: impl IntoIterator<Item = &'a NodeRecord>,
        say: impl Fn(&mut Client) -> Result<Option<T>, client::Error> + Clone + Send + 'static,
    ) -> BTreeMap<NodeId, T> {
        self.ask_each_with(nodes, Client::connect, say)
    }

    /// Like [`Record::ask_each`], with any kind of client.
    pub(super) fn ask_each_with<'a, C: 'static, T: Send + 'static>(
        &self,
        nodes: impl IntoIterator<Item = &'a NodeRecord>,
        connect: Connect<C>,
        say: impl Fn(&mut C) -> Result<Option<T>, client::Error> + Clone + Send + 'static,
    ) -> BTreeMap<NodeId, T> {
        let token = Token::of(&self.key);
        let nodes = nodes.into_iter().map(|node| (node.node, ports::control_addr(node.addr)));
        let answers = map(nodes, move |(node, addr)| {
            (node, connect(addr, &token, CONTROL_TIMEOUT).and_then(|mut client| say(&mut client)))
        });
        answers.iter().filter_map(|(node, answer)| Some((node, answer.ok()??))).collect()
    }

    /// Sends each node a request, and returns the live nodes that did not acknowledge it.
    pub(super) fn send_each(&self, orders: Vec<(NodeId, SocketAddr, Request)>) -> Vec<NodeId> {
        let answers = each(orders, &self.key, CONTROL_TIMEOUT, |client, order| client.ask(&order));
        let failed = answers.iter().filter(|(_, answer)| !matches!(answer, Ok(Response::Done)));
        let mut deaf: Vec<NodeId> = failed.map(|(node, _)| node).collect();
        // A node that exited in the meantime needs no update.
        deaf.retain(|node| self.find(*node).is_ok_and(|node| self.is_up(node)));
        deaf.sort_unstable();
        deaf
    }
}
