//! A comparison as an HTML page: coverage curves, a table, and theory.

use gossip_sim::analysis::curve::{Scale, curve};
use gossip_sim::analysis::summary::{Measured, Unit};

use super::comparison_columns::{SECTIONS, Section};
use super::metric_format;
use crate::cli::render::time::micros;
use crate::experiment::{Case, Comparison};
use crate::picture::results_page::{Axis, Cell, Chart, Line, Mark, Part, Table};

/// The most curves that can be distinguished in one chart.
const CURVES_MAX: usize = 8;

impl Comparison<'_> {
    /// The parts of the page, in reading order.
    pub(crate) fn page(&self) -> Vec<Part> {
        let mut parts = Vec::new();
        parts.extend((self.cases.len() <= CURVES_MAX).then(|| Part::Chart(self.curves())));
        for section in &SECTIONS {
            parts.extend([Part::Heading(section.title.into()), Part::Table(self.table(section))]);
            let meanings =
                section.columns.iter().map(|it| format!("{}: {}", it.heading, it.meaning));
            parts.push(Part::Text(meanings.collect::<Vec<_>>().join(" ")));
        }
        parts.extend(self.notes().into_iter().map(Part::Text));
        if !self.predictions.is_empty() {
            parts.push(Part::Heading("Comparison with theory".into()));
            let row = |prediction| {
                let [case, figure, value, margin, law, ratio, source] =
                    self.prediction_row(prediction);
                let measured = Cell { text: value, aside: margin };
                let [figure, law, ratio, source] = [figure, law, ratio, source].map(Cell::from);
                vec![case.into(), figure, measured, law, ratio, source]
            };
            let headings = ["", "figure", "measured", "theory", "ratio", "source"];
            let headings = headings.map(String::from).to_vec();
            parts.push(Part::Table(Table {
                headings,
                rows: self.predictions.iter().map(row).collect(),
            }));
        }
        parts
    }

    /// The coverage of each case over time.
    fn curves(&self) -> Chart {
        curves((0..self.cases.len()).map(|case| (self.name(case), self.measured(case))).collect())
    }

    fn name(&self, case: usize) -> String {
        self.cases[case].values.join(", ")
    }

    fn table(&self, section: &Section) -> Table {
        let cell = |[text, aside]: [String; 2]| Cell { text, aside };
        let row = |(case, cells): (&Case, Vec<[String; 2]>)| {
            let values = case.values.iter().cloned().map(Cell::from);
            values.chain(cells.into_iter().map(cell)).collect()
        };
        Table {
            headings: self.headings(section),
            rows: self.rows(section).into_iter().map(row).collect(),
        }
    }
}

/// The coverage of several groups of runs over time.
pub(crate) fn curves(groups: Vec<(String, Vec<&Measured>)>) -> Chart {
    let (names, groups): (Vec<String>, Vec<Vec<&Measured>>) = groups.into_iter().unzip();
    let scale = Scale::of(&groups);
    let line = |(name, runs): (String, &Vec<&Measured>)| {
        let points = curve(runs, &scale.moments).into_iter().map(|(after, estimate)| Mark {
            x: micros(after) as f64,
            y: estimate.mean,
            margin: estimate.margin.unwrap_or(0.0),
        });
        Line { name, points: points.collect() }
    };
    let (time, fraction) = (metric_format::axis(Unit::Time), metric_format::axis(Unit::Share));
    Chart {
        title: "Coverage over time since sending".into(),
        x: Axis { name: "time".into(), write: time, is_log: scale.is_log },
        y: Axis { name: "coverage".into(), write: fraction, is_log: false },
        lines: names.into_iter().zip(&groups).map(line).collect(),
    }
}
