//! A comparison as an HTML page: plots, tables with their columns explained, and theory.

use std::time::Duration;

use gossip_sim::analysis::theory;

use super::comparison_columns::{Column, Section};
use super::coverage_plot::{self, Group};
use super::{cost_plot, metric_format, sweep_plots};
use crate::experiment::comparison::Prediction;
use crate::experiment::{Backend, Case, Comparison};
use crate::picture::results_page::{Block, Cell, Plot, Table};

/// The most curves that can be distinguished in one plot.
const CURVES_MAX: usize = 8;
/// The definition of the label that [`metric_format::labelled`] gives an interval.
const INTERVAL: (&str, &str) =
    ("CI", "The 95 % confidence interval of the value above it; omitted if all runs agree.");

impl Comparison<'_> {
    /// The blocks of the page, in reading order.
    pub(crate) fn page(&self) -> Vec<Block> {
        let colours = sweep_plots::colours(self);
        let curves = (self.cases.len() <= CURVES_MAX).then(|| self.curves(&colours));
        let plots = curves.into_iter().chain(cost_plot::plots(self, &colours));
        let mut blocks: Vec<Block> = plots.map(Block::Plot).collect();

        for section in &self.sections() {
            let meanings = section.columns.iter().map(|it| (it.heading, it.meaning));
            let meanings =
                meanings.chain([INTERVAL]).map(|(term, text)| (term.into(), text.into()));
            blocks.push(Block::Heading(section.title.into()));
            blocks.push(Block::Table(self.table(section)));
            blocks.push(Block::Definitions(meanings.collect()));
        }
        blocks.extend(self.notes().into_iter().map(Block::Text));

        if !self.predictions.is_empty() {
            blocks.push(Block::Heading("Comparison with theory".into()));
            blocks.push(Block::Table(self.theory_table()));
            blocks.extend(self.theory_notes().into_iter().map(Block::Text));
        }
        blocks
    }

    /// One row per prediction.
    pub(super) fn theory_table(&self) -> Table {
        let row = |prediction: &Prediction| {
            let [case, metric, _, _, theory, ratio, source] = self.prediction_row(prediction);
            let [case, metric, theory, ratio, source] =
                [case, metric, theory, ratio, source].map(Cell::from);
            vec![case, metric, metric_format::labelled(&prediction.summary), theory, ratio, source]
        };
        let headings = ["case", "metric", "measured", "theory", "measured / theory", "source"];
        Table {
            headings: headings.map(String::from).into(),
            rows: self.predictions.iter().map(row).collect(),
        }
    }

    /// One row per case.
    pub(super) fn table(&self, section: &Section) -> Table {
        let row = |(index, case): (usize, &Case)| {
            let cell = |column: &Column| match self.summary(index, column.metric) {
                Some(summary) => metric_format::labelled(&summary),
                None => "-".to_owned().into(),
            };
            let values = case.labels.iter().cloned().map(Cell::from);
            values.chain(section.columns.iter().map(cell)).collect()
        };
        let rows = self.cases.iter().enumerate().map(row).collect();
        Table { headings: self.headings(section), rows }
    }

    fn curves(&self, colours: &[usize]) -> Plot {
        let group = |(index, case): (usize, &Case)| {
            let mut predictions = self.predictions.iter();
            let coverage = predictions.find(|it| it.case == index && it.law.figure == "coverage");
            let name =
                if case.labels.is_empty() { "measured".into() } else { case.labels.join(", ") };
            Group {
                name,
                colour: colours[index],
                runs: self.measured(index),
                theory: coverage.map(|it| it.law.value),
            }
        };
        let groups = self.cases.iter().enumerate().map(group).collect();
        coverage_plot::plot(groups, &self.common_bound().unwrap_or_default())
    }

    /// The upper bound on coverage over time, if all cases have the same.
    fn common_bound(&self) -> Option<Vec<(Duration, f64)>> {
        let bound = |(case, shape): (&Case, &Option<theory::Shape>)| {
            let experiment =
                case.experiment(0).ok().filter(|_| case.backend == Backend::Simulator)?;
            theory::coverage_bound(&experiment, shape.as_ref()?)
        };
        let mut bounds = self.cases.iter().zip(&self.shapes).map(bound);
        let first = bounds.next()??;
        bounds.all(|other| other.as_ref() == Some(&first)).then_some(first)
    }
}
