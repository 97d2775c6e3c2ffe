//! Runs grouped by case, and compared with theory.

use gossip_sim::analysis::run_metrics::{IDLE_RATES, RunMetrics, Summary};
use gossip_sim::analysis::theory::{Law, Shape, laws};
use gossip_sim::topology::{Graph, Kind, measure};

use super::case::{Case, Run};
use super::error::Error;

/// Cases with their completed runs.
#[derive(Debug)]
pub(crate) struct Comparison<'a> {
    /// The options in which the cases differ.
    pub(crate) axes: &'a [String],
    pub(crate) cases: &'a [Case],
    /// The runs of each case.
    groups: Vec<Vec<&'a Run>>,
    /// The metrics that a model predicts.
    pub(crate) predictions: Vec<Prediction>,
    /// The shape of each case's graph, if models can apply to it.
    pub(crate) shapes: Vec<Option<Shape>>,
}

/// A measured metric beside the value that a model predicts.
#[derive(Debug)]
pub(crate) struct Prediction {
    /// The index of the case.
    pub(crate) case: usize,
    pub(crate) summary: Summary,
    pub(crate) law: Law,
}

impl<'a> Comparison<'a> {
    pub(crate) fn new(
        axes: &'a [String],
        cases: &'a [Case],
        runs: &'a [Run],
    ) -> Result<Self, Error> {
        let mut groups = vec![Vec::new(); cases.len()];
        for run in runs {
            groups[run.planned.case].push(run);
        }
        let shapes = cases.iter().map(shape).collect::<Result<_, _>>()?;
        let mut comparison = Self { axes, cases, groups, predictions: Vec::new(), shapes };
        comparison.predictions = comparison.predictions()?;
        Ok(comparison)
    }

    /// The number of completed runs.
    pub(crate) fn run_count(&self) -> usize {
        self.groups.iter().map(Vec::len).sum()
    }

    /// The metrics of one case's runs, with those of each message.
    pub(crate) fn measured(&self, case: usize) -> Vec<&'a RunMetrics> {
        self.groups[case].iter().map(|run| &run.metrics).collect()
    }

    /// The runs of one case that measure the named metric: all, or the first few for an idle rate.
    pub(crate) fn runs(&self, case: usize, metric: &str) -> Vec<&'a RunMetrics> {
        let measures = |run: &&&Run| {
            !IDLE_RATES.contains(&metric) || self.cases[case].measures_idle(run.planned.seed)
        };
        self.groups[case].iter().filter(measures).map(|run| &run.metrics).collect()
    }

    /// The mean and confidence interval of a metric in one case; `None` if no run has it.
    pub(crate) fn summary(&self, case: usize, metric: &str) -> Option<Summary> {
        Summary::of(self.runs(case, metric), metric)
    }

    /// Like [`Self::summary`], but `None` unless every run has the metric.
    pub(crate) fn summary_of_all(&self, case: usize, metric: &str) -> Option<Summary> {
        self.summary(case, metric).filter(|summary| summary.missing == 0)
    }

    /// Pairs each model that applies to a case with the measurement.
    fn predictions(&self) -> Result<Vec<Prediction>, Error> {
        let mut predictions = Vec::new();
        for (index, case) in self.cases.iter().enumerate() {
            let Some(shape) = self.shapes[index] else { continue };
            let experiment = case.scenario.experiment(&case.topology, 0)?;
            for law in laws(&experiment, &shape) {
                let summary = self.summary(index, law.figure);
                predictions.extend(summary.map(|summary| Prediction { case: index, summary, law }));
            }
        }
        Ok(predictions)
    }
}

/// The shape of a case's graph. No model applies if the links or degrees vary with the seed, or
/// under a workload.
fn shape(case: &Case) -> Result<Option<Shape>, Error> {
    if case.lacks_input() || !case.scenario.workload.is_default(&case.topology) {
        return Ok(None);
    }
    let of = |graph: &Graph| (graph.edge_count(), measure::degrees(graph));
    let (links, (degree_min, degree_max)) = of(&case.topology.graph);
    let other_graph = case.topology.graph_for(case.experiment(0)?.seeds.graph)?;
    Ok((of(&other_graph) == (links, (degree_min, degree_max))).then(|| Shape {
        nodes: case.topology.nodes(),
        links,
        degree_min,
        is_random_regular: matches!(case.topology.kind, Kind::Random { .. })
            && degree_min == degree_max,
    }))
}
