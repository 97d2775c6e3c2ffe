//! Reconstructs how messages spread by querying every node of a network.

use std::collections::BTreeSet;

use gossip_node::control::client::Client;
use gossip_node::control::{Request, Response};
use gossip_protocol::{
    Holding, MessageId, MessageInfo, MessageQuery, Origin, PeerInfo, Wall, Which,
};
use gossip_sim::analysis::trace::{Faults, NodeState, Overlay, Period, Said, Trace};

use super::query::{self, NodeAnswer, QueryError, Reply};
use super::{Fault, Matter, Record, Trouble};

/// How many recent messages to request from each node when looking for the newest one. Messages
/// can arrive out of order, so one is not enough; this many still fit in one page.
const RECENT_MESSAGES: u64 = 4;

/// Selects a message to trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Selector {
    /// The most recently sent message, by its origin's clock.
    Last,
    /// The message with this id. The incarnation may be omitted if that is unambiguous.
    Id(MessageId),
}

/// A message could not be traced.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TraceError {
    /// No node responded.
    #[error(transparent)]
    Query(#[from] QueryError),
    /// The last message was selected, but no running node stores any.
    #[error("there is no message to trace")]
    NoMessages { network: String },
    /// An id without an incarnation matches several messages.
    #[error("message id {id} is ambiguous")]
    Ambiguous { id: MessageId, candidates: Vec<MessageId> },
    /// No node stores the message any more; `nodes` nodes have evicted it.
    #[error("message {id} is no longer stored on any node")]
    Evicted { id: MessageId, nodes: usize },
    /// None of the `responded` nodes has seen the message.
    #[error("there is no message {id}")]
    Unknown { id: MessageId, responded: usize, origin_is_up: bool },
}

/// What one node reports about the requested messages.
struct Report {
    peers: Vec<PeerInfo>,
    /// One entry per requested id, in the same order.
    holdings: Vec<Holding>,
    /// Messages of other incarnations that the unknown ids may abbreviate.
    candidates: Vec<MessageId>,
}

/// Traces the messages with these ids. See [`select`].
pub(crate) fn gather(record: &Record, ids: &[MessageId]) -> Result<Vec<Trace>, TraceError> {
    select(record, &ids.iter().copied().map(Selector::Id).collect::<Vec<_>>())
}

/// Traces the newest message; `None` if no node stores any.
pub(crate) fn last(record: &Record) -> Result<Option<Trace>, TraceError> {
    let Some(id) = newest(record)? else { return Ok(None) };
    Ok(gather(record, &[id])?.pop())
}

/// Traces the selected messages in the given order, skipping duplicates.
///
/// Fails if no node responds, or if any of the messages is stored on no node.
pub(crate) fn select(record: &Record, selectors: &[Selector]) -> Result<Vec<Trace>, TraceError> {
    let mut ids: Vec<MessageId> = Vec::new();
    for selector in selectors {
        let id = match selector {
            Selector::Id(id) => *id,
            Selector::Last => newest(record)?
                .ok_or_else(|| TraceError::NoMessages { network: record.name.clone() })?,
        };
        if !ids.contains(&id) {
            ids.push(id);
        }
    }
    let requested = ids.clone();
    let nodes = query::all(record, move |client| report(client, &requested));
    let reports: Vec<&Report> = nodes.iter().filter_map(|node| node.answer.as_ref()).collect();
    if reports.is_empty() {
        return Err(QueryError::no_response(record).into());
    }
    let resolved = ids.iter().enumerate().map(|(index, id)| resolve(*id, index, &reports));
    let resolved = resolved.collect::<Result<Vec<MessageId>, _>>()?;
    if resolved != ids {
        return gather(record, &resolved);
    }
    let faults = faults(record);
    let trace = |(index, &id): (usize, &MessageId)| {
        let observations = nodes.iter().map(|node| {
            let report = node.answer.as_ref();
            Said {
                node: node.record.node,
                state: node.state,
                holding: report.map(|report| report.holdings[index].clone()),
                peers: report.map(|report| report.peers.clone()).unwrap_or_default(),
            }
        });
        let trace = Trace::of(&record.name, id, observations.collect(), &faults);
        let trace = trace.ok_or_else(|| not_stored(record, id, index, &reports))?;
        Ok(with_strategy(record, trace))
    };
    ids.iter().enumerate().map(trace).collect()
}

/// The most recent few messages of every node.
pub(crate) fn recent_messages(record: &Record) -> Result<Vec<MessageInfo>, QueryError> {
    let recent = MessageQuery { which: Which::All, last: Some(RECENT_MESSAGES), after: None };
    let nodes = query::all(record, move |client| match client.ask(&Request::Messages(recent))? {
        Response::Messages(page) => Ok(Some(page.messages)),
        _ => Ok(None),
    });
    let pages: Vec<_> = nodes.into_iter().filter_map(|node| node.answer).collect();
    if pages.is_empty() {
        return Err(QueryError::no_response(record));
    }
    Ok(pages.into_iter().flatten().collect())
}

fn newest(record: &Record) -> Result<Option<MessageId>, QueryError> {
    let newest = recent_messages(record)?.into_iter().max_by_key(|info| (info.sent_at, info.id));
    Ok(newest.map(|info| info.id))
}

fn report(client: &mut Client, ids: &[MessageId]) -> Reply<Report> {
    let Some(peers) = query::peers(client)? else { return Ok(None) };
    let (mut holdings, mut candidates) = (Vec::with_capacity(ids.len()), Vec::new());
    for id in ids {
        let Response::Message(holding) = client.ask(&Request::Message(*id))? else {
            return Ok(None);
        };
        let Origin { node, incarnation } = id.origin;
        if holding == Holding::Unknown && incarnation == 1 {
            let request = Request::Numbered { node, sequence: id.sequence };
            let Response::Ids(ids) = client.ask(&request)? else { return Ok(None) };
            candidates.extend(ids);
        }
        holdings.push(holding);
    }
    Ok(Some(Report { peers, holdings, candidates }))
}

/// Expands an abbreviated id. `1.1` is the first message of node 1's first incarnation. If no node
/// knows that message, it stands for `1.1@1795902959123456`, provided only one such id exists.
fn resolve(id: MessageId, index: usize, reports: &[&Report]) -> Result<MessageId, TraceError> {
    if reports.iter().any(|report| report.holdings[index] != Holding::Unknown) {
        return Ok(id);
    }
    let short = |id: &MessageId| (id.origin.node, id.sequence);
    let candidates = reports.iter().flat_map(|report| report.candidates.iter().copied());
    let candidates: BTreeSet<_> = candidates.filter(|other| short(other) == short(&id)).collect();
    match Vec::from_iter(candidates).as_slice() {
        [] => Ok(id),
        [only] => Ok(*only),
        several => Err(TraceError::Ambiguous { id, candidates: several.to_vec() }),
    }
}

fn not_stored(record: &Record, id: MessageId, index: usize, reports: &[&Report]) -> TraceError {
    match reports.iter().filter(|report| report.holdings[index] == Holding::Gone).count() {
        0 => TraceError::Unknown {
            id,
            responded: reports.len(),
            origin_is_up: record.find_up(id.origin.node).is_ok(),
        },
        nodes => TraceError::Evicted { id, nodes },
    }
}

/// Labels a trace with the strategy that was in use when its message was sent.
fn with_strategy(record: &Record, trace: Trace) -> Trace {
    // Manually started nodes each have their own configuration.
    if record.kind.is_none() {
        return trace.spread_by(None);
    }
    let last = Wall(trace.sent_at.0.saturating_add((trace.last_us() * 1e3) as u64));
    let (spreading, until) = record.spreading_at(trace.sent_at);
    let trace = trace.spread_by(Some(spreading));
    if until.is_some_and(|until| until <= last) { trace.spread_in_several_ways() } else { trace }
}

/// The overlay that the nodes' neighbour lists describe. `planned` are the links they started with.
pub(crate) fn overlay(
    nodes: &[NodeAnswer<'_, Vec<PeerInfo>>],
    planned: &[(u32, u32)],
    faults: &Faults,
) -> Overlay {
    let observations = nodes.iter().map(|node| Said {
        node: node.record.node,
        state: node.state,
        holding: None,
        peers: node.answer.clone().unwrap_or_default(),
    });
    Overlay::of(&observations.collect::<Vec<_>>(), planned, faults)
}

/// The network's active faults and its fault history, in the form that the analysis takes.
pub(crate) fn faults(record: &Record) -> Faults {
    let mut faults = combine(&record.faults);
    faults.past.forgotten = record.history.forgotten;
    for Trouble { matter, from, until } in &record.history.troubles {
        let period = Period { from: *from, until: *until };
        let (node, state) = match matter {
            Matter::Fault(fault) => {
                faults.past.faults.push((period, combine(std::slice::from_ref(fault))));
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

fn combine(all: &[Fault]) -> Faults {
    let mut faults = Faults::default();
    for fault in all.iter().cloned() {
        match fault {
            Fault::Partition(groups) => faults.partitions.push(groups),
            Fault::Effect(rule) => faults.rules.push(rule),
        }
    }
    faults
}
