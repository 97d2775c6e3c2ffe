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
use gossip_sim::analysis::metrics::Message;
use gossip_sim::analysis::metrics::{Delivery, Spread};
use gossip_sim::analysis::run_metrics::RunMetrics;
use gossip_sim::analysis::summary::{Account, Measured};
use gossip_sim::simulator::experiment::{Experiment, STEPS, Seeds};
use gossip_sim::topology::Graph;
use gossip_sim::topology::file::link_traits::LinkTraits;
use serde::Deserialize;

use super::error::{Error, ReplayError};
use super::observer::{Observer, unless_cancelled};
use super::simulator;
use super::text::{Text, read_file};
use crate::compat;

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
    pub(crate) real: Measured,
    /// One run for each consecutive seed.
    pub(crate) simulated: Vec<RunMetrics>,
}

/// Replays the first message of the trace at `path`; `-` is stdin.
pub(crate) fn run(path: &Path, seed: u64, observer: &dyn Observer) -> Result<Replay, Error> {
    let path = path.to_owned();
    let trace = unless_cancelled(observer, move || read(&path))?;
    let trace = trace.ok_or(Error::ReplayCancelled { done: 0, total: RUNS })??;

    let (graph, experiment) = trace.experiment();
    let mut simulated = Vec::new();
    for run in 0..RUNS {
        let seeds = Seeds::drawn_from(seed.wrapping_add(run));
        let experiment = Experiment { seeds, ..experiment.clone() };
        let outcome =
            simulator::drive(
                &mut experiment.begin(&graph),
                seed,
                observer,
                |_| Ok::<_, Error>(()),
            )?;
        if observer.is_cancelled() {
            return Err(Error::ReplayCancelled { done: run, total: RUNS });
        }
        simulated.push(Measured::of(outcome.into(), &experiment.spreading).into());
    }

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
    let file = match path == Path::new("-") {
        true => io::stdin().as_fd().try_clone_to_owned().map(File::from),
        false => File::open(path),
    };
    let bytes = file.and_then(|file| read_file(file, BYTES_MAX));
    let bytes = bytes.map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => {
            Error::Replay { path: path.into(), error: ReplayError::TooLarge(BYTES_MAX) }
        }
        _ => Error::io("read the trace", path, error),
    })?;

    let text = &Text::decode(bytes).content;
    let document: Result<Document, _> = serde_json::from_str(text)
        .or_else(|error| compat::trace::upgrade(text)?.map_or(Err(error), serde_json::from_value));
    let error = match document {
        Ok(document) => match document.traces.into_iter().next() {
            Some(trace) if trace.nodes.iter().any(|node| node.node == trace.origin) => {
                return Ok(trace);
            }
            Some(_) => ReplayError::UnknownOrigin,
            None => ReplayError::Empty,
        },
        Err(error) => ReplayError::Json(error),
    };
    Err(Error::Replay { path: path.into(), error })
}

impl Trace {
    /// Maps node numbers to the simulator's, which have no gaps.
    fn numbers(&self) -> BTreeMap<u32, u32> {
        let nodes: BTreeSet<u32> = self.nodes.iter().map(|node| node.node).collect();
        nodes.into_iter().zip(1..).collect()
    }

    fn receipts(&self) -> BTreeMap<u32, &Receipt> {
        self.nodes.iter().filter_map(|node| Some((node.node, node.receipt.as_ref()?))).collect()
    }

    /// The traced graph, with the observed delays and loss.
    fn experiment(&self) -> (Graph, Experiment) {
        let numbers = self.numbers();
        let mut graph = Graph::default();
        let indices: Vec<_> = numbers.values().map(|number| graph.add_node(*number)).collect();
        let mut linked = BTreeSet::new();
        for link in self.links.iter().filter(|link| link.state != "down") {
            if let [Some(u), Some(v)] = link.nodes.map(|node| numbers.get(&node)) {
                linked.insert((*u.min(v), *u.max(v)));
                graph.add_edge(indices[*u as usize - 1], indices[*v as usize - 1], ());
            }
        }

        let receipts = self.receipts();
        let hop = |(node, receipt): (&u32, &&Receipt)| {
            let from = receipt.from?;
            let took = receipt.after_us - receipts.get(&from)?.after_us;
            let took = Duration::from_nanos((took.max(1.0) * 1e3) as u64);
            let a = *numbers.get(&from)?;
            let b = *numbers.get(node)?;
            Some(((a.min(b), a.max(b)), took))
        };
        let hops: Vec<((u32, u32), Duration)> = receipts.iter().filter_map(hop).collect();

        let sum = |of: fn(&Receipt) -> u64| receipts.values().map(|one| of(one)).sum::<u64>();
        let sent = sum(|one| one.copies_sent + one.repairs_sent);
        let lost = sent.saturating_sub(sum(|one| one.copies_received));
        let properties = |latency| LinkTraits { latency: Some(latency), ..LinkTraits::default() };
        let mut times: Vec<Duration> = hops.iter().map(|(_, took)| *took).collect();
        times.sort_unstable();

        let experiment = Experiment {
            from: numbers.get(&self.origin).copied(),
            relays: self.relays,
            spreading: Spreading {
                strategy: self.strategy.unwrap_or_default(),
                repair: self.repair.unwrap_or(true),
                partners: match hops.iter().all(|(link, _)| linked.contains(link)) {
                    true => PartnerChoice::Neighbours,
                    // Some copies did not follow a link.
                    false => PartnerChoice::Everybody,
                },
                ..Spreading::default()
            },
            hop_times: [times].into(),
            links: hops.iter().map(|(link, took)| (*link, properties(*took))).collect(),
            effect: Effect { loss: lost as f64 / sent.max(1) as f64, ..Effect::default() },
            ..Experiment::default()
        };
        (graph, experiment)
    }

    /// The metrics of the real message.
    fn measured(&self, spreading: &Spreading) -> Measured {
        let receipts = self.receipts();
        let delivery = |receipt: &&&Receipt| Delivery {
            after: Duration::from_nanos((receipt.after_us * 1e3) as u64),
            hops: receipt.hops,
        };
        let others = receipts.values().filter(|receipt| receipt.hops > 0);

        // A node that went down without the message does not count as unreached.
        let counts =
            |node: &&TracedNode| node.has != "no" || ["up", "paused"].contains(&&*node.state);
        let nodes = self.nodes.iter().filter(counts).count() as u64;
        let spread = Spread::new(1, nodes, others.map(|one| delivery(&one)).collect());
        let message = Message {
            id: self.id.parse().unwrap_or(MessageId::new(self.origin, 1, 1)),
            sent_after: Duration::ZERO,
            reached: spread.reached(),
            nodes: spread.nodes,
            last_delivery_hop: spread.last_delivery_hop(),
            reached_after: STEPS.map(|share| spread.time_to(share)),
        };

        let counters = Counters {
            rumors_sent: receipts.values().map(|one| one.copies_sent).sum(),
            repairs_sent: receipts.values().map(|one| one.repairs_sent).sum(),
            ..Counters::default()
        };
        let nodes = self.nodes.len() as u32;
        let account = Account { nodes, spread, messages: vec![message], counters, load: 0 };
        Measured::of(account, spreading)
    }
}
