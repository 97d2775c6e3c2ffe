//! The named metrics of a run, and their means over runs with confidence intervals.
//!
//! An [`Account`] holds the raw results of a run, taken from a simulation's [`Outcome`] or from the
//! reports of node processes. A [`Figure`] names one metric, [`RunMetrics`] holds the values of all
//! [`metrics`] in one run, and a [`Summary`] describes one metric over several runs.
//!
//! With several messages, values are per message, except `copies`, `repairs`, `with_text`, `bytes`,
//! `control_datagrams` and `control_bytes`, which are totals. Copies include those without a
//! payload, such as the flood's acknowledgements, and control traffic grows with the length of the
//! run. To compare costs, use the metrics that end in `_per_message`.

use gossip_protocol::{Counters, Spreading};

use super::accounting::Accounting;
use super::metrics::{Message, Spread};
use super::statistics::{Estimate, Interval, Proportion};
use crate::simulator::experiment::Outcome;

mod table;

use table::{METRICS, Run};

/// The names of the metrics that come from [`Accounting::idle`].
#[doc(hidden)]
pub const IDLE_RATES: &[&str] = &["idle_datagrams_per_node_second", "idle_bytes_per_node_second"];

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

/// Returns all metrics, in the column order of results files.
pub fn metrics() -> impl Iterator<Item = Figure> {
    METRICS.iter().map(|definition| definition.figure)
}

/// Returns the metric with this name.
#[must_use]
pub fn metric(name: &str) -> Option<Figure> {
    metrics().find(|figure| figure.name == name)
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

/// The value of each of the [`metrics`] in one run.
#[derive(Clone, Debug, PartialEq)]
pub struct RunMetrics {
    values: [Option<f64>; METRICS.len()],
    /// The metrics of each message.
    pub messages: Vec<Message>,
}

impl RunMetrics {
    /// Computes the metrics of a run. With the default [`Accounting`], its costs per message, causes
    /// of misses and failure detection are unknown.
    #[must_use]
    pub fn of(account: Account, accounting: &Accounting, spreading: &Spreading) -> Self {
        let run = Run::new(&account, accounting, spreading);
        let values = std::array::from_fn(|index| (METRICS[index].formula)(&run));
        Self { values, messages: account.messages }
    }

    /// Restores the stored metrics of a run by calling `value` with each metric's name. The result
    /// has no per-message metrics.
    #[doc(hidden)]
    #[must_use]
    pub fn from_values(mut value: impl FnMut(&str) -> Option<f64>) -> Self {
        let values = std::array::from_fn(|index| value(METRICS[index].figure.name));
        Self { values, messages: Vec::new() }
    }

    /// Marks as unknown when and over how many hops the messages arrived.
    #[doc(hidden)]
    pub fn forget_arrivals(&mut self) {
        for (figure, value) in metrics().zip(&mut self.values) {
            let is_of_arrivals =
                ["time_to_", "delivery_"].iter().any(|it| figure.name.contains(it));
            *value = value.filter(|_| !is_of_arrivals && figure.name != "rounds");
        }
        self.messages.iter_mut().for_each(|message| message.reached_after.fill(None));
    }

    /// Returns the named metric, or `None` if it is unknown or undefined for this run, such as the
    /// time to 100 % when some nodes were never reached.
    #[must_use]
    pub fn value(&self, name: &str) -> Option<f64> {
        self.values[metrics().position(|figure| figure.name == name)?]
    }

    /// Returns all values, in the order of [`metrics`].
    pub fn values(&self) -> impl Iterator<Item = Option<f64>> {
        self.values.into_iter()
    }
}

/// One metric over several runs.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Summary {
    /// The metric.
    pub figure: Figure,
    /// Its mean over the runs that have it.
    pub estimate: Estimate,
    /// The 95 % confidence interval: Wilson's for a proportion, and otherwise Student's t, clamped
    /// to the metric's range. `None` for a mean of one run.
    pub interval: Option<Interval>,
    /// The successes and trials, only for `atomic_share`, the fraction of messages that reached
    /// every node. Coverage is treated as a mean over runs instead, because the nodes of one run do
    /// not succeed or fail independently.
    pub proportion: Option<Proportion>,
    /// The number of runs that lack the metric and are left out of the mean. For example, a run
    /// that misses a node has no time to 100 %.
    pub missing: usize,
}

impl Summary {
    /// Summarises the named metric. Returns `None` if no run has it.
    #[must_use]
    pub fn of<'a>(runs: impl IntoIterator<Item = &'a RunMetrics>, name: &str) -> Option<Self> {
        let figure = metric(name)?;
        let runs: Vec<&RunMetrics> = runs.into_iter().collect();
        let values: Vec<f64> = runs.iter().filter_map(|run| run.value(name)).collect();
        let estimate = Estimate::of(&values)?;

        let proportion = (name == "atomic_share").then(|| {
            let messages = runs.iter().flat_map(|run| &run.messages);
            let messages = messages.filter(|message| message.has_counts());
            Proportion::of(messages.map(|message| message.reached == message.nodes))
        });
        let proportion = proportion.flatten();

        let max = if figure.unit == Unit::Share { 1.0 } else { f64::INFINITY };
        let interval = proportion.map(|it| it.interval()).or_else(|| estimate.interval(0.0..=max));

        // A proportion pools all messages, because runs may have sent different numbers of them.
        let mean = proportion.map_or(estimate.mean, |it| it.fraction());
        let estimate = Estimate { mean, ..estimate };
        let missing = runs.len() - values.len();
        Some(Self { figure, estimate, interval, proportion, missing })
    }
}
