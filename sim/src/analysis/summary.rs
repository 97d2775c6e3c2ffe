//! The short way from the outcomes of runs to the mean of a metric.
//!
//! [`run_metrics`](super::run_metrics) lists the metrics, and adds costs per message.

use std::ops::Deref;

use gossip_protocol::Spreading;

use super::accounting::Accounting;
use super::run_metrics::{Account, RunMetrics};
use super::statistics::Estimate;

/// The [`RunMetrics`] that follow from a run's outcome alone.
#[derive(Clone, Debug, PartialEq)]
pub struct Measured(RunMetrics);

impl Measured {
    /// Computes the metrics of a run.
    #[must_use]
    pub fn of(account: Account, spreading: &Spreading) -> Self {
        Self(RunMetrics::of(account, &Accounting::default(), spreading))
    }
}

impl Deref for Measured {
    type Target = RunMetrics;

    fn deref(&self) -> &RunMetrics {
        &self.0
    }
}

/// Estimates the mean of a metric over the runs that have it. Returns `None` if none does.
pub fn estimate<'a>(runs: impl IntoIterator<Item = &'a Measured>, name: &str) -> Option<Estimate> {
    let values: Vec<f64> = runs.into_iter().filter_map(|run| run.value(name)).collect();
    Estimate::of(&values)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use gossip_protocol::StrategyChoice;

    use super::*;
    use crate::analysis::run_metrics::metrics;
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
        // A flood has no rounds. Every other metric that needs no accounting has a value.
        let missing: Vec<&str> = metrics()
            .take_while(|figure| figure.name != "repaired_share")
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
