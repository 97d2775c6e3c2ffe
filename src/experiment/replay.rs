//! Replays in the simulator a message that real nodes spread, from the output of
//! `trace-message --json`.
//!
//! A link that carried a first copy gets that copy's delay; other links sample these delays. The
//! loss rate is the observed one, but other copies are lost, because traces do not record which.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::path::Path;
use std::time::Duration;

use gossip_protocol::{Counters, Effect, MessageId, PartnerChoice, Spreading, StrategyChoice};
use gossip_sim::analysis::accounting::Accounting;
use gossip_sim::analysis::metrics::{Delivery, Message, Spread};
use gossip_sim::analysis::run_metrics::{Account, RunMetrics};
use gossip_sim::simulator::experiment::{Experiment, STEPS, Seeds};
use gossip_sim::topology::Graph;
use gossip_sim::topology::file::link_traits::LinkTraits;
use serde::Deserialize;

use super::error::{Error, ReplayError};
use super::observer::{Observer, unless_cancelled};
use super::text::{Text, read_file};
use super::{memory, simulator};

mod unversioned;

/// The number of simulated runs.
const RUNS: u64 = 20;
/// The largest trace that is read.
const BYTES_MAX: u64 = 128 << 20;

#[derive(Debug, Deserialize)]
struct Document {
    traces: Vec<Trace>,
}

/// The fields of a trace that a replay needs.
#[derive(Debug, Deserialize)]
struct Trace {
    id: String,
    origin: u32,
    relays: u8,
    strategy: Option<StrategyChoice>,
    repair: Option<bool>,
    nodes: Vec<TracedNode>,
    links: Vec<TracedLink>,
}

#[derive(Debug, Deserialize)]
struct TracedNode {
    node: u32,
    /// Whether it got the message: yes, no or unknown.
    has: String,
    state: String,
    receipt: Option<Receipt>,
}

#[derive(Debug, Deserialize)]
struct TracedLink {
    nodes: [u32; 2],
    state: String,
}

#[derive(Debug, Deserialize)]
struct Receipt {
    after_us: f64,
    from: Option<u32>,
    hops: u32,
    copies_sent: u64,
    repairs_sent: u64,
    copies_received: u64,
}

/// The step by which a node received its first copy.
struct Hop {
    /// Sender and receiver by the simulator's numbers, the lower one first.
    ends: (u32, u32),
    delay: Duration,
}

/// A real message and its simulated runs.
#[derive(Debug)]
pub(crate) struct Replay {
    /// The message's id.
    pub(crate) id: String,
    pub(crate) nodes: usize,
    pub(crate) links: usize,
    /// The fraction of the real copies that were lost.
    pub(crate) loss: f64,
    /// The strategy and switches of the simulated runs.
    pub(crate) spreading: Spreading,
    pub(crate) real: RunMetrics,
    /// One run for each consecutive seed.
    pub(crate) simulated: Vec<RunMetrics>,
}

/// Replays the first message of the trace at `path`; `-` is stdin.
pub(crate) fn run(path: &Path, seed: u64, observer: &dyn Observer) -> Result<Replay, Error> {
    let path = path.to_owned();
    let trace = unless_cancelled(observer, move || read(&path))?;
    let trace = trace.ok_or(Error::ReplayCancelled { done: 0, total: RUNS })??;

    let (graph, experiment) = trace.experiment();
    let simulated = simulate(&graph, &experiment, seed, observer)?;

    Ok(Replay {
        real: trace.measured(&experiment.spreading),
        id: trace.id,
        nodes: trace.nodes.len(),
        links: graph.edge_count(),
        loss: experiment.effect.loss,
        spreading: experiment.spreading,
        simulated,
    })
}

fn read(path: &Path) -> Result<Trace, Error> {
    let invalid = |error| Error::Replay { path: path.into(), error };
    let bytes = read_bytes(path).map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => invalid(ReplayError::TooLarge(BYTES_MAX)),
        _ => Error::io("read the trace", path, error),
    })?;
    first_trace(&Text::decode(bytes).content).map_err(invalid)
}

fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let file = if path == Path::new("-") {
        File::from(io::stdin().as_fd().try_clone_to_owned()?)
    } else {
        File::open(path)?
    };
    read_file(file, BYTES_MAX)
}

fn first_trace(text: &str) -> Result<Trace, ReplayError> {
    let document = parse(text).map_err(ReplayError::Json)?;
    let trace = document.traces.into_iter().next().ok_or(ReplayError::Empty)?;
    if !trace.nodes.iter().any(|node| node.node == trace.origin) {
        return Err(ReplayError::UnknownOrigin);
    }
    Ok(trace)
}

/// Parses the current format or, failing that, the one without a format version.
fn parse(text: &str) -> serde_json::Result<Document> {
    serde_json::from_str(text).or_else(|error| match unversioned::upgrade(text)? {
        Some(upgraded) => serde_json::from_value(upgraded),
        None => Err(error),
    })
}

/// Runs the experiment with [`RUNS`] consecutive seeds, starting at `seed`.
fn simulate(
    graph: &Graph,
    experiment: &Experiment,
    seed: u64,
    observer: &dyn Observer,
) -> Result<Vec<RunMetrics>, Error> {
    memory::check_network(graph.node_count() as u32, graph.edge_count() as u64)?;

    let mut simulated = Vec::new();
    for run in 0..RUNS {
        let seeds = Seeds::drawn_from(seed.wrapping_add(run));
        let experiment = Experiment { seeds, ..experiment.clone() };

        let mut running = experiment.begin(graph);
        let outcome = simulator::drive(&mut running, seed, observer, |_| Ok::<_, Error>(()))?;
        if observer.is_cancelled() {
            return Err(Error::ReplayCancelled { done: run, total: RUNS });
        }

        simulated.push(RunMetrics::of(
            outcome.into(),
            &Accounting::default(),
            &experiment.spreading,
        ));
    }
    Ok(simulated)
}

impl Trace {
    /// The traced graph, with the observed delays and loss.
    fn experiment(&self) -> (Graph, Experiment) {
        let numbers = self.numbers();
        let graph = self.graph(&numbers);
        let hops = self.hops(&numbers);

        let mut delays: Vec<Duration> = hops.iter().map(|hop| hop.delay).collect();
        delays.sort_unstable();
        let with_latency = |delay| LinkTraits { latency: Some(delay), ..LinkTraits::default() };

        let experiment = Experiment {
            from: numbers.get(&self.origin).copied(),
            relays: self.relays,
            spreading: Spreading {
                strategy: self.strategy.unwrap_or_default(),
                repair: self.repair.unwrap_or(true),
                partners: partner_choice(&graph, &hops),
                ..Spreading::default()
            },
            hop_times: [delays].into(),
            links: hops.iter().map(|hop| (hop.ends, with_latency(hop.delay))).collect(),
            effect: Effect { loss: self.loss(), ..Effect::default() },
            ..Experiment::default()
        };
        (graph, experiment)
    }

    /// Maps node numbers to the simulator's, which have no gaps.
    fn numbers(&self) -> BTreeMap<u32, u32> {
        let nodes: BTreeSet<u32> = self.nodes.iter().map(|node| node.node).collect();
        nodes.into_iter().zip(1..).collect()
    }

    /// All nodes, and the links that were not down.
    fn graph(&self, numbers: &BTreeMap<u32, u32>) -> Graph {
        let mut graph = Graph::default();
        let indices: Vec<_> = numbers.values().map(|number| graph.add_node(*number)).collect();

        for link in self.links.iter().filter(|link| link.state != "down") {
            if let [Some(&u), Some(&v)] = link.nodes.map(|node| numbers.get(&node)) {
                graph.add_edge(indices[u as usize - 1], indices[v as usize - 1], ());
            }
        }
        graph
    }

    /// The hops whose sender and receiver both reported when they got the message.
    fn hops(&self, numbers: &BTreeMap<u32, u32>) -> Vec<Hop> {
        let receipts = self.receipts();
        let mut hops = Vec::new();
        for (receiver, receipt) in &receipts {
            let Some(sender) = receipt.from else { continue };
            let Some(sender_receipt) = receipts.get(&sender) else { continue };

            let delay_us = (receipt.after_us - sender_receipt.after_us).max(1.0);
            let ends = ordered(numbers[&sender], numbers[receiver]);
            hops.push(Hop { ends, delay: from_micros(delay_us) });
        }
        hops
    }

    /// The fraction of the sent copies that no node reports as received.
    fn loss(&self) -> f64 {
        let sent = self.total(|receipt| receipt.copies_sent + receipt.repairs_sent);
        let received = self.total(|receipt| receipt.copies_received);
        sent.saturating_sub(received) as f64 / sent.max(1) as f64
    }

    /// The metrics of the real message.
    fn measured(&self, spreading: &Spreading) -> RunMetrics {
        let spread = self.spread();
        let message = Message {
            id: self.id.parse().unwrap_or(MessageId::new(self.origin, 1, 1)),
            sent_after: Duration::ZERO,
            reached: spread.reached(),
            nodes: spread.nodes,
            last_delivery_hop: spread.last_delivery_hop(),
            reached_after: STEPS.map(|share| spread.time_to(share)),
        };

        let counters = Counters {
            rumors_sent: self.total(|receipt| receipt.copies_sent),
            repairs_sent: self.total(|receipt| receipt.repairs_sent),
            ..Counters::default()
        };

        let nodes = self.nodes.len() as u32;
        let account = Account { nodes, spread, messages: vec![message], counters, load: 0 };
        RunMetrics::of(account, &Accounting::default(), spreading)
    }

    /// When the message reached each node other than its origin.
    fn spread(&self) -> Spread {
        let nodes = self.nodes.iter().filter(|node| node.counts_for_coverage()).count();
        let deliveries = self
            .receipts()
            .into_values()
            .filter(|receipt| receipt.hops > 0)
            .map(|receipt| Delivery { after: from_micros(receipt.after_us), hops: receipt.hops })
            .collect();
        Spread::new(1, nodes as u64, deliveries)
    }

    /// Sums a counter over all receipts.
    fn total(&self, counter: fn(&Receipt) -> u64) -> u64 {
        self.receipts().into_values().map(counter).sum()
    }

    fn receipts(&self) -> BTreeMap<u32, &Receipt> {
        self.nodes.iter().filter_map(|node| Some((node.node, node.receipt.as_ref()?))).collect()
    }
}

impl TracedNode {
    /// A node that went down without the message does not count as unreached.
    fn counts_for_coverage(&self) -> bool {
        self.has != "no" || matches!(self.state.as_str(), "up" | "paused")
    }
}

/// Infers how nodes chose their partners: from all nodes, if some copies did not follow a link.
fn partner_choice(graph: &Graph, hops: &[Hop]) -> PartnerChoice {
    let links: BTreeSet<(u32, u32)> = graph
        .raw_edges()
        .iter()
        .map(|edge| ordered(graph[edge.source()], graph[edge.target()]))
        .collect();

    if hops.iter().all(|hop| links.contains(&hop.ends)) {
        PartnerChoice::Neighbours
    } else {
        PartnerChoice::Everybody
    }
}

fn ordered(a: u32, b: u32) -> (u32, u32) {
    (a.min(b), a.max(b))
}

fn from_micros(micros: f64) -> Duration {
    Duration::from_nanos((micros * 1e3) as u64)
}
