//! Questions to nodes: one, or all of a network at once.

use gossip_node::control::client::{self, Client};
use gossip_node::control::{Request, Response};
use gossip_node::runtime::clock;
use gossip_protocol::{Monotonic, NodeId, PeerInfo};
use gossip_sim::analysis::spread::{Faults, NodeState, Period};

use super::render::{count, time_text, word};
use super::{Error, output};
use crate::network::{Fault, Matter, NodeRecord, Record, Trouble};

/// What a conversation with a node gave; `None` where the node answered something else than it
/// was asked for.
pub(crate) type Said<T> = Result<Option<T>, client::Error>;

/// One node of a network, and what it answered.
#[derive(Clone, Debug)]
pub(crate) struct Asked<'a, T> {
    pub(crate) record: &'a NodeRecord,
    pub(crate) state: NodeState,
    /// `None` where the node could not be asked, or gave no good answer in time.
    pub(crate) answer: Option<T>,
}

/// Has a conversation with one node.
pub(crate) fn one<T>(
    record: &Record,
    node: NodeId,
    say: impl FnOnce(&mut Client) -> Said<T>,
) -> Result<T, Error> {
    let began = clock::monotonic();
    let said = say(&mut record.connect(node)?).map_err(|error| Error::no_answer(node, &error))?;
    output::detail(|| format!("node {node} answered in {}", since(began)));
    said.ok_or_else(|| Error::other_answer(node))
}

/// Has the same conversation with every node that runs, over one connection each. Returns all
/// nodes of the network, by number. A node that does not answer is no error.
pub(crate) fn all<T: Send + 'static>(
    record: &Record,
    say: impl Fn(&mut Client) -> Said<T> + Clone + Send + 'static,
) -> Vec<Asked<'_, T>> {
    let running = record.nodes.iter().filter(|node| record.is_running(node));
    let began = clock::monotonic();
    let mut answers = record.ask_each(running, say);
    output::detail(|| {
        format!("{} answered in {}", count(answers.len() as u64, "node"), since(began))
    });
    let asked = record.nodes.iter().map(|node| {
        let answer = answers.remove(&node.node);
        let state = match answer {
            Some(_) => NodeState::Up,
            None if node.removed => NodeState::Removed,
            // It may have been paused, or have ended, while it was asked.
            None if record.is_paused(node) => NodeState::Paused,
            None if record.is_up(node) => NodeState::Silent,
            None => NodeState::Down,
        };
        if answer.is_none() {
            output::detail(|| format!("node {} at {} is {}", node.node, node.addr, word(&state)));
        }
        Asked { record: node, state, answer }
    });
    asked.collect()
}

/// The time since then, in words.
pub(crate) fn since(began: Monotonic) -> String {
    time_text::span(clock::monotonic().since(began))
}

/// Asks a node for its neighbours, sorted by number.
pub(crate) fn peers(client: &mut Client) -> Said<Vec<PeerInfo>> {
    let Response::Peers(mut peers) = client.ask(&Request::Peers)? else { return Ok(None) };
    peers.sort_by_key(|peer| peer.node);
    Ok(Some(peers))
}

/// The error for a network of which no node answers.
pub(crate) fn no_answer(record: &Record) -> Error {
    let paused = record.nodes.iter().filter(|node| record.is_paused(node)).count();
    let nodes = count(record.nodes.len() as u64, "node");
    let why = match paused {
        0 => "none of those that are up did so in time".to_owned(),
        1 => format!("1 of {nodes} is paused"),
        paused => format!("{paused} of {nodes} are paused"),
    };
    Error::failed(
        format!("no node of network {} answers", record.name),
        why,
        "`gossip show-network` shows which nodes are up; `gossip resume-node` lets a paused one go on",
    )
}

/// The faults in force, and what was the matter before, as the network's record has them.
pub(crate) fn faults(record: &Record) -> Faults {
    let mut faults = together(&record.faults);
    faults.past.forgotten = record.history.forgotten;
    for Trouble { matter, from, until } in &record.history.troubles {
        let period = Period { from: *from, until: *until };
        let (node, state) = match matter {
            Matter::Fault(fault) => {
                faults.past.faults.push((period, together(std::slice::from_ref(fault))));
                continue;
            }
            Matter::Paused(node) => (node, NodeState::Paused),
            Matter::Down(node) => (node, NodeState::Down),
            Matter::Removed(node) => (node, NodeState::Removed),
        };
        faults.past.away.push((period, *node, state));
    }
    faults
}

fn together(all: &[Fault]) -> Faults {
    let mut faults = Faults::default();
    for fault in all.iter().cloned() {
        match fault {
            Fault::Partition(groups) => faults.partitions.push(groups),
            Fault::Effect(rule) => faults.rules.push(rule),
        }
    }
    faults
}
