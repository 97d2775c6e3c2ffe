//! The page of a comparison: curves, a table, and theory beside it.

use gossip_sim::analysis::measurement::curve::{Scale, curve};
use gossip_sim::analysis::measurement::{Measured, Unit};

use super::comparison::Comparison;
use super::figure_text;
use crate::cli::render::time_text::micros;
use crate::picture::results_page::{Axis, Cell, Chart, Line, Mark, Part, Table};

/// More curves than these cannot be told apart.
const CURVES_MAX: usize = 8;

impl Comparison<'_> {
    /// All of it, in the order in which one reads it.
    pub(crate) fn page(&self) -> Vec<Part> {
        let mut parts = Vec::new();
        parts.extend((self.cases.len() <= CURVES_MAX).then(|| Part::Chart(self.curves())));
        parts.push(Part::Table(self.table()));
        if !self.held.is_empty() {
            parts.push(Part::Heading("Beside theory".into()));
            let row = |held| {
                let [case, figure, value, margin, law, ratio, source] = self.held_row(held);
                let measured = Cell { text: value, aside: margin };
                let [figure, law, ratio, source] = [figure, law, ratio, source].map(Cell::from);
                vec![case.into(), figure, measured, law, ratio, source]
            };
            let headings = ["", "figure", "measured", "theory", "ratio", "source"];
            let headings = headings.map(String::from).to_vec();
            parts.push(Part::Table(Table { headings, rows: self.held.iter().map(row).collect() }));
        }
        parts
    }

    /// The coverage of each case over time.
    fn curves(&self) -> Chart {
        curves(
            (0..self.cases.len())
                .map(|case| (self.name(case), self.measured(case).to_vec()))
                .collect(),
        )
    }

    fn name(&self, case: usize) -> String {
        self.cases[case].values.join(", ")
    }

    fn table(&self) -> Table {
        let cell = |[text, aside]: [String; 2]| Cell { text, aside };
        let row = |(case, cells): (&super::case::Case, Vec<[String; 2]>)| {
            let values = case.values.iter().cloned().map(Cell::from);
            values.chain(cells.into_iter().map(cell)).collect()
        };
        Table { headings: self.headings(), rows: self.rows().into_iter().map(row).collect() }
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
    let (time, share) = (figure_text::axis(Unit::Time), figure_text::axis(Unit::Share));
    Chart {
        title: "Nodes that have a message, by the time since it was sent".into(),
        x: Axis { name: "time".into(), write: time, is_log: scale.is_log },
        y: Axis { name: "coverage".into(), write: share, is_log: false },
        lines: names.into_iter().zip(&groups).map(line).collect(),
    }
}
