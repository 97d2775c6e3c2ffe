//! `simulate --replay`: a message that real nodes spread, once more in the simulator, over the same links. It needs only
//! the output of `trace-message --json`.
//!
//! Where a link carried a first copy, datagrams take as long there as that one did; elsewhere one of these times is drawn. As
//! many copies are lost as were lost then, though not the same ones: nobody notes which.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use gossip_protocol::{Counters, Effect, MessageId, PartnerChoice, Spreading, StrategyChoice};
use gossip_sim::analysis::measurement::{
    Account, FIGURES, Measured, Message, estimate_of_all, place,
};
use gossip_sim::analysis::metrics::{Delivery, Spread};
use gossip_sim::simulator::experiment::{Experiment, STEPS, Seeds};
use gossip_sim::topology::Graph;
use gossip_sim::topology::file::link_traits::LinkTraits;
use serde::Deserialize;

use crate::api;
use crate::cli::interrupt::Interrupt;
use crate::cli::render::columns::table;
use crate::cli::render::{count, percent};
use crate::cli::study::case::watched;
use crate::cli::study::comparison_page::curves;
use crate::cli::study::figure_text;
use crate::cli::{Error, output};
use crate::compat;
use crate::picture::results_page::{Part, Report};

/// The runs whose mean is shown.
const RUNS: u64 = 20;

/// The figures that are compared.
const COMPARED: [&str; 6] =
    ["coverage", "time_to_50_us", "time_to_95_us", "time_to_100_us", "last_delivery_hop", "copies"];

#[derive(Debug, Deserialize)]
struct Document {
    traces: Vec<Told>,
}

/// The parts of a trace that matter here.
#[derive(Debug, Deserialize)]
struct Told {
    id: String,
    origin: u32,
    relays: u8,
    strategy: Option<StrategyChoice>,
    repair: Option<bool>,
    nodes: Vec<ToldNode>,
    links: Vec<ToldLink>,
}

#[derive(Debug, Deserialize)]
struct ToldNode {
    node: u32,
    /// Whether it got the message: yes, no or unknown.
    has: String,
    state: String,
    receipt: Option<Receipt>,
}

#[derive(Debug, Deserialize)]
struct ToldLink {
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

/// A replay, for people and for programs.
#[derive(Debug)]
pub(crate) struct Replayed {
    pub(crate) text: String,
    pub(crate) document: api::Replay,
    pub(crate) page: Report,
}

/// Replays the message that a file describes; `-` is stdin.
pub(crate) fn run(path: &Path, seed: u64, interrupt: &Interrupt) -> Result<Replayed, Error> {
    let told = read(path)?;
    let (graph, experiment) = told.experiment();
    let mut runs = Vec::new();
    for run in 0..RUNS {
        let seeds = Seeds::drawn_from(seed.wrapping_add(run));
        let experiment = Experiment { seeds, ..experiment.clone() };
        let outcome = watched(&mut experiment.begin(&graph), (seed, interrupt), |_| Ok(()))?;
        if interrupt.seen() {
            return Err(Error::failed(
                "the replay was interrupted",
                format!("{run} of {RUNS} runs were done"),
                "run it again",
            ));
        }
        runs.push(Measured::of(outcome.into(), &experiment.spreading));
    }
    let real = told.measured(&experiment.spreading);
    let headline = format!(
        "message {}: {}, {}, {} of its copies lost; simulated {RUNS} times, seeds {seed} to {}",
        told.id,
        count(told.nodes.len() as u64, "node"),
        count(graph.edge_count() as u64, "link"),
        percent(experiment.effect.loss),
        seed.wrapping_add(RUNS - 1)
    );
    let row = |name: &&str| {
        let figure = FIGURES[place(name)?];
        let simulated = estimate_of_all(&runs, name)?;
        let text = |value| figure_text::value(figure.unit, value);
        Some([
            figure.title.to_owned(),
            real.value(name).map_or("-".into(), text),
            text(simulated.mean),
            figure_text::margin(figure.unit, &simulated),
        ])
    };
    let rows = COMPARED.iter().filter_map(row).collect();
    let figure = |name: &'static str| {
        let simulated = estimate_of_all(&runs, name).map(api::Mean::of);
        (name, api::Replayed { measured: real.value(name), simulated })
    };
    Ok(Replayed {
        text: format!("{headline}\n\n{}", table(["", ">measured", ">simulated", ""], rows)),
        document: api::Replay {
            id: told.id,
            seed,
            run_count: RUNS,
            loss: experiment.effect.loss,
            figures: COMPARED.map(figure).into(),
        },
        page: page(&headline, &real, &runs),
    })
}

fn read(path: &Path) -> Result<Told, Error> {
    let mut text = String::new();
    let read = match output::is_stdout(path) {
        true => std::io::stdin().lock().read_to_string(&mut text).map(|_| text),
        false => fs::read_to_string(path),
    };
    let text = read.map_err(|error| Error::file("read the message in", path, &error))?;
    // Some editors save UTF-8 with a byte order mark.
    let text = text.trim_start_matches('\u{feff}');
    let document: Result<Document, _> = serde_json::from_str(text)
        .or_else(|error| compat::trace::upgrade(text)?.map_or(Err(error), serde_json::from_value));
    let why = match document {
        Ok(document) => match document.traces.into_iter().next() {
            Some(told) if told.nodes.iter().any(|node| node.node == told.origin) => {
                return Ok(told);
            }
            Some(_) => "the node where it started is not among its nodes".to_owned(),
            None => "it describes no message".to_owned(),
        },
        Err(error) => error.to_string(),
    };
    Err(Error::misused(
        format!("cannot replay {}", path.display()),
        why,
        "`gossip trace-message last --json | gossip simulate --replay -` replays the last message",
    ))
}

impl Told {
    /// The numbers of the nodes in the simulator: there are no gaps.
    fn numbers(&self) -> BTreeMap<u32, u32> {
        let nodes: BTreeSet<u32> = self.nodes.iter().map(|node| node.node).collect();
        nodes.into_iter().zip(1..).collect()
    }

    fn receipts(&self) -> BTreeMap<u32, &Receipt> {
        self.nodes.iter().filter_map(|node| Some((node.node, node.receipt.as_ref()?))).collect()
    }

    /// The same network, and how its links did.
    fn experiment(&self) -> (Graph, Experiment) {
        let numbers = self.numbers();
        let mut graph = Graph::default();
        let places: Vec<_> = numbers.values().map(|number| graph.add_node(*number)).collect();
        let mut linked = BTreeSet::new();
        for link in self.links.iter().filter(|link| link.state != "down") {
            if let [Some(u), Some(v)] = link.nodes.map(|node| numbers.get(&node)) {
                linked.insert((*u.min(v), *u.max(v)));
                graph.add_edge(places[*u as usize - 1], places[*v as usize - 1], ());
            }
        }
        let receipts = self.receipts();
        let hop = |(node, receipt): (&u32, &&Receipt)| {
            let from = receipt.from?;
            let took = receipt.after_us - receipts.get(&from)?.after_us;
            let took = Duration::from_nanos((took.max(1.0) * 1e3) as u64);
            let (a, b) = (*numbers.get(&from)?, *numbers.get(node)?);
            Some(((a.min(b), a.max(b)), took))
        };
        let hops: Vec<((u32, u32), Duration)> = receipts.iter().filter_map(hop).collect();
        let sum = |of: fn(&Receipt) -> u64| receipts.values().map(|one| of(one)).sum::<u64>();
        let sent = sum(|one| one.copies_sent + one.repairs_sent);
        let lost = sent.saturating_sub(sum(|one| one.copies_received));
        let traits = |latency| LinkTraits { latency: Some(latency), ..LinkTraits::default() };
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
                    // Copies went where no link is.
                    false => PartnerChoice::Everybody,
                },
                ..Spreading::default()
            },
            hop_times: [times].into(),
            links: hops.iter().map(|(link, took)| (*link, traits(*took))).collect(),
            effect: Effect { loss: lost as f64 / sent.max(1) as f64, ..Effect::default() },
            ..Experiment::default()
        };
        (graph, experiment)
    }

    /// The figures of the message as it really spread.
    fn measured(&self, spreading: &Spreading) -> Measured {
        let receipts = self.receipts();
        let delivery = |receipt: &&&Receipt| Delivery {
            after: Duration::from_nanos((receipt.after_us * 1e3) as u64),
            hops: receipt.hops,
        };
        let others = receipts.values().filter(|receipt| receipt.hops > 0);
        // A node that died without the message does not miss it.
        let counts =
            |node: &&ToldNode| node.has != "no" || ["up", "paused"].contains(&&*node.state);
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

/// Both curves on one page.
fn page(headline: &str, real: &Measured, runs: &[Measured]) -> Report {
    let groups = [("measured", vec![real]), ("simulated", runs.iter().collect())];
    let chart = curves(groups.map(|(name, runs)| (name.to_owned(), runs)).into());
    Report {
        title: "Measured and simulated".into(),
        parts: vec![Part::Text(headline.into()), Part::Chart(chart)],
    }
}
