//! All named metrics of a run, and their means over runs with confidence intervals.
//!
//! The basic metrics in [`FIGURES`] and [`Measured`] cannot be extended, because their number is
//! part of the public API. [`metrics`] and [`RunMetrics`] cover the basic metrics and all later
//! ones. To add a metric, append it to `ADDED`.
//!
//! The type that defines a metric is called [`Figure`].

use gossip_protocol::{Spreading, TrafficCounters, Volume};

use super::accounting::Accounting;
use super::metrics::{Cost, Message, micros};
use super::misses::Cause;
use super::statistics::{Estimate, Interval, Method, Proportion, quantile};
use super::summary::{
    Account as RunResults, FIGURES, Figure, Measured, Unit, figure, place as index_of,
};

/// Computes a metric; `None` if it is unknown or undefined.
type Formula = fn(&RunResults, &Accounting) -> Option<f64>;

/// The metrics that follow [`FIGURES`] in results files.
const ADDED: [(Figure, Formula); 29] = [
    (figure("repaired_share", "delivered by repair", Unit::Share), |_, accounting| {
        accounting.repaired_share
    }),
    (figure("payloads_per_node", "payloads per node", Unit::Number(2)), |run, accounting| {
        Some(
            accounting.per_message(Cost::of(&run.counters).payloads, run.messages.len())?
                / f64::from(run.nodes),
        )
    }),
    (figure("payload_load", "maximum payload load", Unit::Number(1)), |run, accounting| {
        accounting.per_message(accounting.payload_load, run.messages.len())
    }),
    (
        figure("datagrams_per_message", "datagrams per message", Unit::Number(0)),
        |run, accounting| datagrams(run, accounting, TrafficCounters::for_messages),
    ),
    (
        figure("payload_datagrams_per_message", "payload datagrams", Unit::Number(0)),
        |run, accounting| datagrams(run, accounting, |traffic| traffic.payload),
    ),
    (
        figure("signal_datagrams_per_message", "signal datagrams", Unit::Number(0)),
        |run, accounting| datagrams(run, accounting, |traffic| traffic.signals),
    ),
    (
        figure("repair_datagrams_per_message", "repair datagrams", Unit::Number(0)),
        |run, accounting| datagrams(run, accounting, |traffic| traffic.repair),
    ),
    (figure("bytes_per_message", "bytes per message", Unit::Number(0)), |run, accounting| {
        bytes(run, accounting, TrafficCounters::for_messages)
    }),
    (figure("payload_bytes_per_message", "payload bytes", Unit::Number(0)), |run, accounting| {
        bytes(run, accounting, |traffic| traffic.payload)
    }),
    (figure("signal_bytes_per_message", "signal bytes", Unit::Number(0)), |run, accounting| {
        bytes(run, accounting, |traffic| traffic.signals)
    }),
    (figure("repair_bytes_per_message", "repair bytes", Unit::Number(0)), |run, accounting| {
        bytes(run, accounting, |traffic| traffic.repair)
    }),
    (
        figure(IDLE_RATES[0], "idle datagrams per node per second", Unit::Number(1)),
        |_, accounting| Some(accounting.idle?.datagrams),
    ),
    (figure(IDLE_RATES[1], "idle bytes per node per second", Unit::Number(0)), |_, accounting| {
        Some(accounting.idle?.bytes)
    }),
    (figure("median_time_to_100_us", "median time to 100 %", Unit::Time), |run, _| {
        let to_all = |message: &Message| Some((*message.reached_after.last()?)?.as_nanos());
        let micros = run.messages.iter().map(|message| Some(to_all(message)? as f64 / 1e3));
        quantile(&micros.collect::<Option<Vec<f64>>>()?, 0.5, Method::Linear)
    }),
    (figure("total_datagrams", "total datagrams", Unit::Number(0)), |_, accounting| {
        accounting.is_complete.then_some(accounting.traffic.total().datagrams as f64)
    }),
    (figure("queue_drops", "queue drops", Unit::Number(1)), |_, accounting| {
        Some(accounting.queue_drops? as f64)
    }),
    (figure("missed_down", "missed: down", Unit::Share), |run, accounting| {
        missed(run, accounting, Cause::Down)
    }),
    (figure("missed_cut_off", "missed: cut off", Unit::Share), |run, accounting| {
        missed(run, accounting, Cause::CutOff)
    }),
    (figure("missed_lost", "missed: lost", Unit::Share), |run, accounting| {
        missed(run, accounting, Cause::Lost)
    }),
    (figure("missed_queue", "missed: dropped in a queue", Unit::Share), |run, accounting| {
        missed(run, accounting, Cause::Queue)
    }),
    (figure("missed_never_sent", "missed: never sent to", Unit::Share), |run, accounting| {
        missed(run, accounting, Cause::NeverSent)
    }),
    (figure("missed_pending", "missed: run ended first", Unit::Share), |run, accounting| {
        missed(run, accounting, Cause::Pending)
    }),
    (figure("first_detection_us", "first detection", Unit::Time), |_, accounting| {
        accounting.detection?.first.map(micros)
    }),
    (figure("last_detection_us", "last detection", Unit::Time), |_, accounting| {
        accounting.detection?.last.map(micros)
    }),
    (figure("false_suspicions", "false suspicions", Unit::Number(1)), |_, accounting| {
        Some(accounting.detection?.false_suspicions as f64)
    }),
    (figure("false_deaths", "false deaths", Unit::Number(1)), |_, accounting| {
        Some(accounting.detection?.false_deaths as f64)
    }),
    (figure("undetected_crashes", "undetected crashes", Unit::Number(1)), |_, accounting| {
        Some(accounting.detection?.undetected_crashes as f64)
    }),
    (figure("off_topology_share", "delivered off the topology", Unit::Share), |_, accounting| {
        accounting.off_topology_share
    }),
    (figure("copies_announced", "copies announced", Unit::Number(1)), |_, accounting| {
        Some(accounting.copies_announced? as f64)
    }),
];

/// The names of the metrics that come from [`Accounting::idle`].
pub const IDLE_RATES: &[&str] = &["idle_datagrams_per_node_second", "idle_bytes_per_node_second"];

/// Selects a part of the traffic.
type TrafficSelector = fn(&TrafficCounters) -> Volume;

/// The datagrams per message in the selected part of the traffic.
fn datagrams(run: &RunResults, accounting: &Accounting, select: TrafficSelector) -> Option<f64> {
    accounting.per_message(select(&accounting.traffic).datagrams, run.messages.len())
}

/// The bytes per message in the selected part of the traffic.
fn bytes(run: &RunResults, accounting: &Accounting, select: TrafficSelector) -> Option<f64> {
    accounting.per_message(select(&accounting.traffic).bytes, run.messages.len())
}

/// The fraction of nodes that messages missed for this cause. These fractions sum to the residue,
/// which is 1 − coverage.
fn missed(run: &RunResults, accounting: &Accounting, cause: Cause) -> Option<f64> {
    let count = accounting.misses?.count(cause);
    (!run.messages.is_empty()).then(|| count as f64 / run.spread.nodes as f64)
}

/// Returns all metrics, in the column order of results files.
pub fn metrics() -> impl Iterator<Item = Figure> {
    FIGURES.into_iter().chain(ADDED.iter().map(|(figure, _)| *figure))
}

/// Returns the metric with this name.
#[must_use]
pub fn metric(name: &str) -> Option<Figure> {
    metrics().find(|figure| figure.name == name)
}

/// The value of each of the [`metrics`] in one run.
#[derive(Clone, Debug, PartialEq)]
pub struct RunMetrics {
    /// The basic metrics of the run ([`FIGURES`]), and the metrics of each message.
    pub measured: Measured,
    /// The value of each metric in `ADDED`.
    added: [Option<f64>; ADDED.len()],
}

impl RunMetrics {
    /// Computes the metrics of a run.
    #[must_use]
    pub fn of(results: RunResults, accounting: &Accounting, spreading: &Spreading) -> Self {
        let added = ADDED.map(|(_, formula)| formula(&results, accounting));
        let mut measured = Measured::of(results, spreading);
        // Coverage is defined by the surviving nodes, so it is unknown if all went down.
        if accounting.is_extinct {
            for index in ["coverage", "residue"].into_iter().filter_map(index_of) {
                measured.values[index] = None;
            }
        }
        Self { measured, added }
    }

    /// Restores the stored metrics of a run by calling `value` with each metric's name. The result
    /// has no per-message metrics.
    #[must_use]
    pub fn from_values(mut value: impl FnMut(&str) -> Option<f64>) -> Self {
        let values = FIGURES.map(|figure| value(figure.name));
        let added = ADDED.map(|(figure, _)| value(figure.name));
        Self { measured: Measured { values, messages: Vec::new() }, added }
    }

    /// Returns the named metric, or `None` if it is unknown or undefined for this run.
    #[must_use]
    pub fn value(&self, name: &str) -> Option<f64> {
        match index_of(name) {
            Some(index) => self.measured.values[index],
            None => self.added[ADDED.iter().position(|(figure, _)| figure.name == name)?],
        }
    }

    /// Returns all values, in the order of [`metrics`].
    pub fn values(&self) -> impl Iterator<Item = Option<f64>> {
        self.measured.values.into_iter().chain(self.added)
    }
}

impl From<Measured> for RunMetrics {
    /// Leaves the metrics that are not in [`FIGURES`] unknown.
    fn from(measured: Measured) -> Self {
        Self { measured, added: [None; ADDED.len()] }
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
            let messages = runs.iter().flat_map(|run| &run.measured.messages);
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
