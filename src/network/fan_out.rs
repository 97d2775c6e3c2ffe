//! Sends control requests to many nodes concurrently.

use std::net::SocketAddr;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, unbounded};
use gossip_node::control::client;
use gossip_node::control::{Request, Response, Token};
use gossip_protocol::{Key, NodeId};

use super::ports;
use super::{CONTROL_TIMEOUT, Client, Record};

/// How many nodes are asked at the same time.
pub(super) const WORKERS: usize = 32;

/// The result of an exchange with a node; `Ok(None)` if the response did not match the request.
pub(crate) type Reply<T> = Result<Option<T>, client::Error>;

/// One node's answer.
pub(super) type Answer<T> = (NodeId, Result<T, client::Error>);

/// Sends a request to each node, given its UDP address. Results arrive in any order, and the
/// channel closes after the last one.
///
/// A fixed pool of workers keeps a thousand nodes fast, and a suspended node blocks only one
/// worker. Dropping the receiver cancels the rest: each worker exits after its current exchange, in
/// which every wait is bounded by `timeout`.
pub(super) fn each(
    requests: Vec<(NodeId, SocketAddr, Request)>,
    key: &Key,
    timeout: Duration,
) -> Receiver<Answer<Response>> {
    let token = Token::of(key);
    map(requests, move |(node, addr, request)| {
        let client = Client::connect(ports::control_addr(addr), &token, timeout);
        (node, client.and_then(|mut client| client.ask(&request)))
    })
}

/// Runs `ask` on each item, in the pool of workers that [`each`] describes.
pub(super) fn map<Q: Send + 'static, T: Send + 'static>(
    items: impl IntoIterator<Item = Q>,
    ask: impl Fn(Q) -> T + Clone + Send + 'static,
) -> Receiver<T> {
    let (job_sender, jobs) = unbounded();
    let (answer_sender, answers) = unbounded();
    items.into_iter().for_each(|item| job_sender.send(item).expect("the receiver is alive"));
    let workers = WORKERS.min(job_sender.len());
    drop(job_sender);

    let work = move || {
        for item in jobs {
            if answer_sender.send(ask(item)).is_err() {
                return;
            }
        }
    };

    for number in 0..workers {
        let spawned = thread::Builder::new().name("ask".to_owned()).spawn(work.clone());
        // Fewer workers are only slower. Without any, this thread does the work.
        if spawned.is_err() && number == 0 {
            work.clone()();
        }
    }
    answers
}

/// The results of the nodes whose reply is `Ok(Some(_))`.
pub(super) fn answered<T>(
    replies: impl IntoIterator<Item = (NodeId, Reply<T>)>,
) -> impl Iterator<Item = (NodeId, T)> {
    replies.into_iter().filter_map(|(node, reply)| Some((node, reply.ok()??)))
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

    /// Sends each node a request, and returns the live nodes that did not acknowledge it.
    pub(super) fn send_each(&self, requests: Vec<(NodeId, SocketAddr, Request)>) -> Vec<NodeId> {
        let answers = each(requests, &self.key, CONTROL_TIMEOUT);
        let failed = answers.iter().filter(|(_, answer)| !matches!(answer, Ok(Response::Done)));
        let mut unreached: Vec<NodeId> = failed.map(|(node, _)| node).collect();
        // A node that exited in the meantime needs no update.
        unreached.retain(|node| self.find(*node).is_ok_and(|node| self.is_up(node)));
        unreached.sort_unstable();
        unreached
    }
}
