//! Runs grouped by case, and compared with theory.

use gossip_sim::analysis::statistics::Estimate;
use gossip_sim::analysis::summary::{FIGURES, Figure, Measured, estimate, place};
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
    groups: Vec<Vec<&'a Measured>>,
    /// The metrics that a model predicts.
    pub(crate) predictions: Vec<Prediction>,
}

/// A measured metric beside the value that a model predicts.
#[derive(Debug)]
pub(crate) struct Prediction {
    /// The index of the case.
    pub(crate) case: usize,
    pub(crate) figure: Figure,
    pub(crate) estimate: Estimate,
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
            groups[run.planned.case].push(&run.measured);
        }
        let mut comparison = Self { axes, cases, groups, predictions: Vec::new() };
        comparison.predictions = comparison.predictions()?;
        Ok(comparison)
    }

    /// The number of completed runs.
    pub(crate) fn run_count(&self) -> usize {
        self.groups.iter().map(Vec::len).sum()
    }

    /// The measurements of one case's runs.
    pub(crate) fn measured(&self, case: usize) -> &[&'a Measured] {
        &self.groups[case]
    }

    /// Pairs each model that applies to a case with the measurement.
    fn predictions(&self) -> Result<Vec<Prediction>, Error> {
        let mut predictions = Vec::new();
        for (index, case) in self.cases.iter().enumerate() {
            let experiment = case.scenario.experiment(&case.topology, 0)?;
            let of = |graph: &Graph| (graph.edge_count(), measure::degrees(graph));
            let (links, (degree_min, degree_max)) = of(&case.topology.graph);
            // No model applies if the links or degrees vary with the seed.
            let other_graph = case.topology.graph_for(experiment.seeds.graph)?;
            if of(&other_graph) != (links, (degree_min, degree_max)) {
                continue;
            }
            let shape = Shape {
                nodes: case.topology.nodes(),
                links,
                degree_min,
                is_random_regular: matches!(case.topology.kind, Kind::Random { .. })
                    && degree_min == degree_max,
            };
            for law in laws(&experiment, &shape) {
                let figure = place(law.figure).map(|place| FIGURES[place]);
                let estimate = estimate(self.measured(index).iter().copied(), law.figure);
                let both = figure.zip(estimate);
                predictions.extend(both.map(|(figure, estimate)| Prediction {
                    case: index,
                    figure,
                    estimate,
                    law,
                }));
            }
        }
        Ok(predictions)
    }
}
