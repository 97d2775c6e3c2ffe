//! Reconstructs how messages spread by querying every node of a network.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossip_protocol::{
    Holding, MessageId, MessageQuery, NodeId, PeerInfo, Query, QueryResult, Wall, Which,
};
use gossip_sim::analysis::trace::{Faults, Figure, NodeState, Overlay, Period, Said, Trace};

use super::cluster::{Cluster, Member, Observed, SURVEY_TIMEOUT};
use super::messages::{self, Lookup, Retained};
use super::query::{self, NodeAnswer, QueryError, Reply};
use super::{CONTROL_TIMEOUT, Client, Fault, Matter, Record, Trouble};

mod clocks;

pub(crate) use clocks::Clocks;
use clocks::Offset;

/// The recent messages to request from each node. They can arrive out of order, so one is not
/// enough to find the newest.
const RECENT: MessageQuery = MessageQuery { which: Which::All, last: Some(4), after: None };

/// Selects a message to trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Selector {
    /// The message that was accepted last: the one with the highest stamp on any local node.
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
    /// No node has the message in memory, but `nodes` nodes have it on disk.
    #[error("the paths of message {id} are gone")]
    OnlyInHistory { id: MessageId, nodes: usize },
    /// None of the `responded` nodes has seen the message.
    #[error("there is no message {id}")]
    Unknown { id: MessageId, responded: usize, origin_is_up: bool },
}

/// What one node reports about the requested messages.
struct Report {
    peers: Vec<PeerInfo>,
    /// One entry per requested id, in the same order.
    lookups: Vec<Lookup>,
}

/// A trace, and the view of the cluster from which it was built.
#[derive(Clone, Debug)]
pub(crate) struct Gathered {
    /// If the payload is large, the trace's text holds only its start.
    pub(crate) trace: Trace,
    /// The start of the payload.
    pub(crate) payload: Vec<u8>,
    /// The length of the whole payload; `None` if it is large and no node reported its length.
    pub(crate) payload_bytes: Option<u64>,
    pub(crate) clocks: Clocks,
    pub(crate) cluster: Cluster,
    /// How many nodes have the message only on disk.
    saved_count: usize,
}

impl Gathered {
    /// Fails if no node has the message in memory, because the trace then has only its coverage.
    fn with_paths(self) -> Result<Self, TraceError> {
        if self.trace.nodes.iter().all(|node| node.receipt.is_none()) {
            return Err(TraceError::OnlyInHistory { id: self.trace.id, nodes: self.saved_count });
        }
        Ok(self)
    }
}

/// Traces the messages with these ids in a network that is not a cluster. See [`select`].
pub(crate) fn gather(record: &Record, ids: &[MessageId]) -> Result<Vec<Trace>, TraceError> {
    let tracer = Tracer { record, local: Cluster::default(), timeout: SURVEY_TIMEOUT };
    tracer.trace(ids)?.into_iter().map(|gathered| Ok(gathered.with_paths()?.trace)).collect()
}

/// Traces the newest message; `None` if no local node stores any.
pub(crate) fn last(record: &Record, timeout: Duration) -> Result<Option<Gathered>, TraceError> {
    let Some(id) = newest(record)? else { return Ok(None) };
    Ok(select(record, &[Selector::Id(id)], timeout)?.pop())
}

/// Traces the selected messages in the given order, skipping duplicates. `timeout` is how long a
/// remote member may stay silent.
///
/// Fails if no local node responds, or if any of the messages is in no node's memory.
pub(crate) fn select(
    record: &Record,
    selectors: &[Selector],
    timeout: Duration,
) -> Result<Vec<Gathered>, TraceError> {
    survey(record, selectors, timeout)?.into_iter().map(Gathered::with_paths).collect()
}

/// Like [`select`], for the coverage of one message, which may be only on disk.
pub(crate) fn reach(
    record: &Record,
    selector: Selector,
    timeout: Duration,
) -> Result<Gathered, TraceError> {
    Ok(survey(record, &[selector], timeout)?.remove(0))
}

fn survey(
    record: &Record,
    selectors: &[Selector],
    timeout: Duration,
) -> Result<Vec<Gathered>, TraceError> {
    let id = |selector: &Selector| match selector {
        Selector::Id(id) => Ok(*id),
        Selector::Last => {
            newest(record)?.ok_or_else(|| TraceError::NoMessages { network: record.name.clone() })
        }
    };
    let ids = selectors.iter().map(id).collect::<Result<Vec<MessageId>, TraceError>>()?;
    Tracer { record, local: Cluster::local(record, CONTROL_TIMEOUT), timeout }.trace(&ids)
}

struct Tracer<'a> {
    record: &'a Record,
    /// The local members, from which each survey starts.
    local: Cluster,
    timeout: Duration,
}

impl Tracer<'_> {
    fn trace(&self, ids: &[MessageId]) -> Result<Vec<Gathered>, TraceError> {
        let mut seen = BTreeSet::new();
        let ids: Vec<MessageId> = ids.iter().copied().filter(|id| seen.insert(*id)).collect();

        let requested = ids.clone();
        let nodes = query::all(self.record, move |client| report(client, &requested));
        let reports: Vec<&Report> = nodes.iter().filter_map(|node| node.answer.as_ref()).collect();
        if reports.is_empty() {
            return Err(QueryError::no_response(self.record).into());
        }

        let mut resolved = Vec::new();
        let mut clusters = Vec::new();
        for (index, &id) in ids.iter().enumerate() {
            let (id, cluster) = self.locate(id, index, &reports)?;
            resolved.push(id);
            clusters.extend(cluster);
        }
        if resolved != ids {
            return self.trace(&resolved);
        }

        Cluster::align(&mut clusters);
        let faults = faults(self.record);
        let traces = ids.into_iter().zip(clusters).enumerate().map(|(index, (id, cluster))| {
            let length = reports.iter().find_map(|report| report.lookups[index].payload_bytes);
            let mut saved = self.saved_remotely(id, &cluster);
            saved.extend(nodes.iter().filter_map(|node| {
                let message = node.answer.as_ref()?.lookups[index].saved.as_ref()?;
                Some((node.record.node, message.info.sent_at))
            }));
            let said = observations(&nodes, index, &cluster);
            self.assemble(id, length, said, &saved, cluster, &faults)
        });
        traces.collect()
    }

    fn survey(&self, query: Query) -> Cluster {
        self.local.clone().with_remote(self.record, query, self.timeout)
    }

    /// Asks the remote members about a message. If `id` turns out to be an abbreviation, returns
    /// the full id and no cluster view, and the caller starts again with that id.
    fn locate(
        &self,
        id: MessageId,
        index: usize,
        reports: &[&Report],
    ) -> Result<(MessageId, Option<Cluster>), TraceError> {
        let local = || reports.iter().map(|report| &report.lookups[index].holding);
        let is_unknown_here = local().all(|holding| *holding == Holding::Unknown);
        let candidates = reports.iter().flat_map(|report| &report.lookups[index].candidates);
        if is_unknown_here && let Some(full) = expand(id, candidates)? {
            return Ok((full, None));
        }

        let mut cluster = self.survey(Query::Message { id, payload_from: None });
        let is_held = |holding: &Holding| matches!(holding, Holding::Held(..));
        let holder = cluster.remote().find(|member| holding(member).is_some_and(is_held));
        if let Some(holder) = holder.filter(|_| !local().any(is_held)) {
            cluster = self.survey(Query::Message { id, payload_from: Some(holder.node) });
        }

        let is_unknown = cluster.remote().filter_map(holding).all(|it| *it == Holding::Unknown);
        let has_remote_answers = cluster.remote().any(|member| member.result().is_some());
        if is_unknown_here && is_unknown && has_remote_answers && id.origin.incarnation == 1 {
            let numbered =
                self.survey(Query::Numbered { node: id.origin.node, sequence: id.sequence });
            let candidates = numbered.remote().filter_map(|member| match member.result()? {
                QueryResult::Numbered(ids) => Some(ids),
                _ => None,
            });
            if let Some(full) = expand(id, candidates.flatten())? {
                return Ok((full, None));
            }
        }

        Ok((id, Some(cluster)))
    }

    /// The remote members that have a message only on disk, each with about its send time.
    fn saved_remotely(&self, id: MessageId, cluster: &Cluster) -> BTreeMap<NodeId, Wall> {
        let has_evicted = |member: &Member| holding(member) == Some(&Holding::Gone);
        if !cluster.remote().any(has_evicted) {
            return BTreeMap::new();
        }

        let saved = |member: &Member| match member.result()? {
            QueryResult::InHistory(sent_at)
                if cluster.get(member.node).is_some_and(has_evicted) =>
            {
                Some((member.node, (*sent_at)?))
            }
            _ => None,
        };
        self.survey(Query::InHistory(id)).remote().filter_map(saved).collect()
    }

    /// The length of a payload that only remote members hold, given the start that one sent.
    fn remote_length(&self, id: MessageId, start: &[u8]) -> Option<u64> {
        if start.len() < Query::PAYLOAD_BYTES_MAX {
            return (!start.is_empty()).then_some(start.len() as u64);
        }
        self.survey(Query::PayloadBytes(id)).remote().find_map(|member| match member.result()? {
            QueryResult::PayloadBytes(bytes) => *bytes,
            _ => None,
        })
    }

    /// `local_length` is the payload's length, if a local node holds the message.
    fn assemble(
        &self,
        id: MessageId,
        local_length: Option<u64>,
        mut nodes: Vec<Said>,
        saved: &BTreeMap<NodeId, Wall>,
        cluster: Cluster,
        faults: &Faults,
    ) -> Result<Gathered, TraceError> {
        let record = self.record;
        let offset_of = |node: NodeId| match cluster.get_remote(node) {
            Some(member) => member.remote.as_ref().map(Offset::of),
            None => record.find(node).ok().map(|_| Offset::default()),
        };
        let clocks = clocks::correct(&mut nodes, id.origin.node, offset_of);

        let missing = not_stored(record, id, &nodes);
        let first = nodes.iter().find_map(|said| match &said.holding {
            Some(Holding::Held(info, _)) => Some((info.payload.clone(), info.copy_bytes_min())),
            _ => None,
        });
        let (payload, copy_bytes) = first.unwrap_or_default();
        let mut trace =
            Trace::with_histories(&record.name, id, nodes, faults, saved).ok_or(missing)?;

        let payload_bytes = local_length.or_else(|| self.remote_length(id, &payload));
        let omitted = payload_bytes.unwrap_or(0).saturating_sub(payload.len() as u64);
        if omitted > 0 {
            correct_lower_bound(&mut trace.figures.bytes, copy_bytes, omitted);
        }

        let trace = cluster.without_unknowns(trace);
        // Remote nodes each have their own configuration.
        let trace = match cluster.remote().next() {
            Some(_) => trace.spread_by(None),
            None => with_strategy(record, trace),
        };
        Ok(Gathered { trace, payload, payload_bytes, clocks, cluster, saved_count: saved.len() })
    }
}

/// Corrects a lower bound on bytes that was computed from copies of `copy_bytes`, whose payload
/// lacked `omitted` bytes.
fn correct_lower_bound(bytes: &mut Figure, copy_bytes: u64, omitted: u64) {
    let floor = bytes.floor.map(|floor| floor / copy_bytes as f64 * (copy_bytes + omitted) as f64);
    bytes.floor = floor.filter(|floor| *floor <= bytes.value);
    bytes.to_floor = bytes.floor.filter(|floor| *floor > 0.0).map(|floor| bytes.value / floor);
}

/// What a remote member holds of the message that it was asked about.
fn holding(member: &Member) -> Option<&Holding> {
    match member.result()? {
        QueryResult::Message(holding) => Some(holding),
        _ => None,
    }
}

/// What all nodes report about the requested message with this index, in order of number.
fn observations(local: &[NodeAnswer<'_, Report>], index: usize, cluster: &Cluster) -> Vec<Said> {
    let local = local.iter().map(|node| NodeAnswer {
        record: node.record,
        state: node.state,
        answer: node
            .answer
            .as_ref()
            .map(|it| (it.lookups[index].holding.clone(), it.peers.clone())),
    });
    let remote = |member: &Member| Some((holding(member)?.clone(), member.peers.clone()?));

    let said = |Observed { node, state, answer }: Observed<(Holding, Vec<PeerInfo>)>| {
        let (holding, peers) = answer.unzip();
        let mut peers = peers.unwrap_or_default();
        cluster.retain_members(&mut peers);
        Said { node, state, holding, peers }
    };
    let mut nodes: Vec<Said> =
        cluster.merge(local.collect(), remote).into_iter().map(said).collect();

    // The trace takes the payload from the first holder, but most remote members send none.
    let mut payloads = nodes.iter_mut().filter_map(|said| match &mut said.holding {
        Some(Holding::Held(info, _)) => Some(&mut info.payload),
        _ => None,
    });
    if let Some(first) = payloads.next().filter(|payload| payload.is_empty())
        && let Some(full) = payloads.find(|payload| !payload.is_empty())
    {
        std::mem::swap(first, full);
    }
    nodes
}

/// The most recent few messages of every node.
pub(crate) fn recent_messages(record: &Record) -> Result<Vec<Retained>, QueryError> {
    let nodes = query::all(record, |client| messages::list(client, RECENT));
    let pages: Vec<_> = nodes.into_iter().filter_map(|node| node.answer).collect();
    if pages.is_empty() {
        return Err(QueryError::no_response(record));
    }
    Ok(pages.into_iter().flatten().collect())
}

fn newest(record: &Record) -> Result<Option<MessageId>, QueryError> {
    let nodes = query::all(record, |client| {
        Ok(Some(client.highest_stamp()?.map(|stamp| (stamp.time, stamp.id))))
    });
    let highest = nodes.into_iter().filter_map(|node| node.answer).max();
    Ok(highest.ok_or_else(|| QueryError::no_response(record))?.map(|(_, id)| id))
}

fn report(client: &mut Client, ids: &[MessageId]) -> Reply<Report> {
    let Some(peers) = query::peers(client)? else { return Ok(None) };
    let lookups = ids.iter().map(|id| messages::look_up(client, *id));
    let lookups: Option<Vec<Lookup>> = lookups.collect::<Result<_, _>>()?;
    Ok(lookups.map(|lookups| Report { peers, lookups }))
}

/// Expands an id that no node knows. `1.1` is the first message of node 1's first incarnation, but
/// also stands for `1.1@1795902959123456`, provided only one such id exists.
pub(crate) fn expand<'a>(
    id: MessageId,
    candidates: impl Iterator<Item = &'a MessageId>,
) -> Result<Option<MessageId>, TraceError> {
    let short = |id: &MessageId| (id.origin.node, id.sequence);
    let matches = |other: &MessageId| id.origin.incarnation == 1 && short(other) == short(&id);
    let candidates: BTreeSet<MessageId> = candidates.copied().filter(matches).collect();
    match Vec::from_iter(candidates).as_slice() {
        [] => Ok(None),
        [only] => Ok(Some(*only).filter(|only| *only != id)),
        several => Err(TraceError::Ambiguous { id, candidates: several.to_vec() }),
    }
}

fn not_stored(record: &Record, id: MessageId, nodes: &[Said]) -> TraceError {
    let holdings = || nodes.iter().filter_map(|said| said.holding.as_ref());
    match holdings().filter(|holding| **holding == Holding::Gone).count() {
        0 => TraceError::Unknown {
            id,
            responded: holdings().count(),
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

/// The overlay that the neighbour lists of the local nodes and of the cluster's remote members
/// describe. `planned` are the links they started with.
pub(crate) fn overlay(
    record: &Record,
    cluster: &Cluster,
    planned: &[(u32, u32)],
    faults: &Faults,
) -> Overlay {
    let nodes = cluster.merge(query::all(record, query::peers), |member| member.peers.clone());
    let said = |Observed { node, state, answer }: Observed<Vec<PeerInfo>>| {
        let mut peers = answer.unwrap_or_default();
        cluster.retain_members(&mut peers);
        Said { node, state, holding: None, peers }
    };
    Overlay::of(&nodes.into_iter().map(said).collect::<Vec<_>>(), planned, faults)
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
