//! The basic named metrics of a run.
//!
//! An [`Account`] holds the raw results of a run, taken from a simulation's [`Outcome`] or from the
//! reports of node processes. A [`Figure`] defines one metric, and [`Measured`] holds the values of
//! the basic metrics for one run. [`run_metrics`](super::run_metrics) adds costs per message and
//! confidence intervals.
//!
//! The *residue* is the fraction of nodes that a message missed. A message is *atomic* if it
//! reached every node. The *load* is the number of copies that the busiest node sent.

use std::time::Duration;

use gossip_protocol::{Counters, RoundPhase, Spreading};

use super::metrics::{Cost, Message, STEPS, Spread, micros};
use super::statistics::Estimate;
use crate::simulator::experiment::Outcome;

/// A metric: its name, title and unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Figure {
    /// The stable name used in JSON, CSV and experiment files.
    pub name: &'static str,
    /// The label in tables and charts. Leading spaces mark a subtotal.
    pub title: &'static str,
    /// The unit of its values.
    pub unit: Unit,
}

/// The unit of a metric, which determines how it is formatted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// A fraction from 0 to 1.
    Share,
    /// Microseconds.
    Time,
    /// A number, shown with this many decimal places.
    Number(u8),
}

pub(super) const fn figure(name: &'static str, title: &'static str, unit: Unit) -> Figure {
    Figure { name, title, unit }
}

/// The basic metrics, in the column order of results files. With several messages, values are per
/// message, except `copies`, `repairs`, `with_text`, `bytes`, `control_datagrams` and
/// `control_bytes`, which are totals.
///
/// Copies include those without a payload, such as the flood's acknowledgements, and control
/// traffic grows with the length of the run. To compare costs, use
/// [`run_metrics`](super::run_metrics).
pub const FIGURES: [Figure; 22] = [
    figure("coverage", "coverage", Unit::Share),
    figure("residue", "residue", Unit::Share),
    figure("atomic_share", "fully delivered messages", Unit::Share),
    figure("time_to_50_us", "time to 50 %", Unit::Time),
    figure("time_to_90_us", "time to 90 %", Unit::Time),
    figure("time_to_95_us", "time to 95 %", Unit::Time),
    figure("time_to_99_us", "time to 99 %", Unit::Time),
    figure("time_to_100_us", "time to 100 %", Unit::Time),
    figure("last_delivery_us", "last delivery", Unit::Time),
    figure("rounds", "rounds", Unit::Number(1)),
    figure("last_delivery_hop", "last delivery hop", Unit::Number(1)),
    figure("mean_delivery_hop", "mean delivery hop", Unit::Number(3)),
    figure("relative_message_redundancy", "relative message redundancy", Unit::Number(3)),
    figure("copies", "copies sent", Unit::Number(1)),
    figure("copies_per_node", "copies per node, empty ones included", Unit::Number(2)),
    figure("repairs", "  by repair", Unit::Number(1)),
    figure("with_text", "  with payload", Unit::Number(1)),
    figure("bytes", "bytes in copies", Unit::Number(0)),
    figure("control_datagrams", "control datagrams", Unit::Number(0)),
    figure("control_bytes", "control bytes", Unit::Number(0)),
    figure("control_bytes_per_node", "control bytes per node", Unit::Number(0)),
    figure("load", "maximum load", Unit::Number(1)),
];

/// Returns the index of the named metric in [`FIGURES`].
#[must_use]
pub fn place(name: &str) -> Option<usize> {
    FIGURES.iter().position(|figure| figure.name == name)
}

/// The raw results of a run, simulated or real.
#[derive(Clone, Debug)]
pub struct Account {
    /// The number of nodes.
    pub nodes: u32,
    /// The deliveries of all messages combined.
    pub spread: Spread,
    /// The metrics of each message, in the order sent.
    pub messages: Vec<Message>,
    /// The sum of all nodes' counters while these messages spread.
    pub counters: Counters,
    /// The largest number of copies sent by one node.
    pub load: u64,
}

impl From<Outcome> for Account {
    fn from(outcome: Outcome) -> Self {
        Self {
            nodes: outcome.nodes,
            messages: outcome.messages.iter().map(Message::from).collect(),
            spread: outcome.spread,
            counters: outcome.counters,
            load: outcome.load,
        }
    }
}

/// The metrics of one run.
#[derive(Clone, Debug, PartialEq)]
pub struct Measured {
    /// The value of each metric in [`FIGURES`]. `None` if it is undefined, such as the time to
    /// 100 % when some nodes were never reached.
    pub values: [Option<f64>; FIGURES.len()],
    /// The metrics of each message.
    pub messages: Vec<Message>,
}

impl Measured {
    /// Computes the metrics of a run.
    #[must_use]
    pub fn of(account: Account, spreading: &Spreading) -> Self {
        let Account { nodes, spread, messages, counters, load } = account;
        let message_count = messages.len() as f64;
        let per_message = |sum: f64| (message_count > 0.0).then_some(sum / message_count);
        let last_delivery = spread.latency(1.0);
        let cost = Cost::of(&counters);
        let copies = cost.copies as f64;
        let control = counters.control_bytes_sent as f64;

        let value = |name: &str| match name {
            "coverage" => (!messages.is_empty()).then(|| spread.coverage()),
            "residue" => (!messages.is_empty()).then(|| 1.0 - spread.coverage()),
            "atomic_share" => per_message(
                messages.iter().filter(|message| message.reached == message.nodes).count() as f64,
            ),
            "time_to_50_us" => time_to(&messages, 0.5),
            "time_to_90_us" => time_to(&messages, 0.9),
            "time_to_95_us" => time_to(&messages, 0.95),
            "time_to_99_us" => time_to(&messages, 0.99),
            "time_to_100_us" => time_to(&messages, 1.0),
            "last_delivery_us" => last_delivery.map(micros),
            // Rounds are only defined for a single message.
            "rounds" => last_delivery
                .filter(|_| message_count == 1.0)
                .and_then(|last_delivery| rounds(last_delivery, spreading)),
            "last_delivery_hop" => per_message(
                messages.iter().map(|message| f64::from(message.last_delivery_hop)).sum(),
            ),
            "mean_delivery_hop" => spread.mean_delivery_hop(),
            "relative_message_redundancy" => spread.relative_message_redundancy(cost.payloads),
            "copies" => Some(copies),
            "copies_per_node" => per_message(copies / f64::from(nodes)),
            "repairs" => Some(cost.repairs as f64),
            "with_text" => Some(cost.payloads as f64),
            "bytes" => Some(cost.bytes as f64),
            "control_datagrams" => Some(counters.control_datagrams_sent as f64),
            "control_bytes" => Some(control),
            "control_bytes_per_node" => per_message(control / f64::from(nodes)),
            "load" => per_message(load as f64),
            _ => None,
        };

        let values = FIGURES.map(|figure| value(figure.name));
        Self { values, messages }
    }

    /// Returns the named metric, or `None` if it is unknown or undefined for this run.
    #[must_use]
    pub fn value(&self, name: &str) -> Option<f64> {
        self.values[place(name)?]
    }
}

/// The mean time to this coverage in microseconds, if every message reached it.
fn time_to(messages: &[Message], fraction: f64) -> Option<f64> {
    let step = STEPS.iter().position(|step| *step == fraction)?;
    let times = messages.iter().map(|message| message.reached_after[step]);
    let sum = times.sum::<Option<Duration>>().filter(|_| !messages.is_empty())?;
    Some(micros(sum) / messages.len() as f64)
}

/// The number of rounds until the `last` delivery, or `None` unless rounds are synchronous.
///
/// A strategy that polls in every round begins a round at the very moment the message is sent. That
/// round counts too, so such strategies get one more.
fn rounds(last: Duration, spreading: &Spreading) -> Option<f64> {
    let round = spreading.strategy.round().filter(|_| spreading.rounds == RoundPhase::Aligned)?;
    let whole = last.as_nanos() / round.as_nanos();
    Some(whole as f64 + f64::from(u8::from(spreading.strategy.calls_at_rest())))
}

/// Estimates the mean of a metric over the runs that have it. Returns `None` if none does.
pub fn estimate<'a>(runs: impl IntoIterator<Item = &'a Measured>, name: &str) -> Option<Estimate> {
    let values: Vec<f64> = runs.into_iter().filter_map(|run| run.value(name)).collect();
    Estimate::of(&values)
}

/// Like [`estimate`], but returns `None` unless every run has the metric. Skipping runs would bias
/// the mean: a run that reaches no node has no times.
pub fn estimate_of_all<'a>(
    runs: impl IntoIterator<Item = &'a Measured>,
    name: &str,
) -> Option<Estimate> {
    let values: Option<Vec<f64>> = runs.into_iter().map(|run| run.value(name)).collect();
    Estimate::of(&values?)
}

#[cfg(test)]
mod tests {
    use gossip_protocol::StrategyChoice;

    use super::*;
    use crate::simulator::experiment::Experiment;
    use crate::topology::{self, Kind};

    fn run(experiment: &Experiment, nodes: u32) -> Measured {
        let (graph, _) = topology::build(Kind::Circular, nodes, 1).unwrap();
        let outcome = experiment.run(&graph).unwrap();
        Measured::of(outcome.into(), &experiment.spreading)
    }

    #[test]
    fn flooded_ring_metrics() {
        let measured = run(&Experiment { messages: 2, from: Some(1), ..Experiment::default() }, 32);
        for (name, expected) in [
            ("coverage", 1.0),
            ("residue", 0.0),
            ("atomic_share", 1.0),
            ("time_to_50_us", 8_000.0),
            ("time_to_100_us", 16_000.0),
            ("last_delivery_us", 16_000.0),
            ("last_delivery_hop", 16.0),
            ("copies", 128.0),
            ("copies_per_node", 2.0),
            ("repairs", 0.0),
            ("load", 2.0),
            // Each message takes 31 payloads for its 31 deliveries, and two redundant ones where
            // the two directions meet.
            ("relative_message_redundancy", 66.0 / 62.0 - 1.0),
        ] {
            assert_eq!(measured.value(name), Some(expected), "{name}");
        }
        // A flood has no rounds. Every other metric has a value.
        let missing: Vec<&str> = FIGURES
            .iter()
            .filter(|figure| measured.value(figure.name).is_none())
            .map(|figure| figure.name)
            .collect();
        assert_eq!(missing, ["rounds"]);
    }

    #[test]
    fn excludes_warm_up_messages() {
        let strategy: StrategyChoice = "tree".parse().unwrap();
        let spreading = Spreading { strategy, ..Spreading::default() };
        let cold = Experiment { spreading, from: Some(1), ..Experiment::default() };
        let warm = Experiment { warm_up: 3, ..cold.clone() };
        let (cold, warm) = (run(&cold, 32), run(&warm, 32));
        assert_eq!((cold.messages.len(), warm.messages.len()), (1, 1));
        // The first message is flooded. Once the tree is built, each node gets one copy.
        assert!(cold.value("copies") > Some(32.0), "{:?}", cold.value("copies"));
        assert_eq!((warm.value("copies"), warm.value("load")), (Some(31.0), Some(2.0)));
        assert_eq!(warm.messages[0].sent_after, Duration::ZERO);
    }
}
