//! A comparison as tables and as JSON: one row per case.

use gossip_sim::analysis::statistics::Estimate;
use gossip_sim::analysis::summary::{FIGURES, Figure, estimate, estimate_of_all, place};

use super::metric_format;
use crate::api::{self, Mean};
use crate::cli::render::columns;
use crate::experiment::comparison::Prediction;
use crate::experiment::{Case, Comparison};

/// The metrics in the table, with their column headings.
const COLUMNS: [(&str, &str); 10] = [
    ("coverage", "coverage"),
    ("atomic_share", "all got it"),
    ("time_to_50_us", "to 50 %"),
    ("time_to_95_us", "to 95 %"),
    ("time_to_100_us", "to 100 %"),
    ("last_delivery_hop", "hops"),
    ("copies_per_node", "copies/node"),
    ("relative_message_redundancy", "redundancy"),
    ("control_bytes_per_node", "control B/node"),
    ("load", "load"),
];

/// A metric measured on both backends.
#[derive(Debug)]
pub(crate) struct BackendPair {
    /// The case's axis values, without the backend.
    pub(crate) case: String,
    pub(crate) figure: Figure,
    pub(crate) simulated: Estimate,
    pub(crate) processes: Estimate,
}

impl BackendPair {
    /// The relative difference of processes to the simulator, and whether it is significant.
    pub(crate) fn difference(&self) -> String {
        let by = self.processes.mean - self.simulated.mean;
        let share = if self.simulated.mean == 0.0 { by } else { by / self.simulated.mean };
        let verdict = match (self.processes.margin, self.simulated.margin) {
            // A single run has no confidence interval.
            (None, _) | (_, None) => "",
            (Some(a), Some(b)) if by.abs() <= a.hypot(b).max(1e-9) => ", not significant",
            _ => ", significant",
        };
        match by {
            0.0 => "none".into(),
            _ => format!("{:+.1} %{verdict}", share * 100.0),
        }
    }
}

impl Comparison<'_> {
    /// The metrics of the cases that ran on both backends.
    pub(crate) fn backend_pairs(&self) -> Vec<BackendPair> {
        let Some(axis) = self.axes.iter().position(|axis| axis == "world") else {
            return Vec::new();
        };
        let mut pairs = Vec::new();
        // Each simulated case is followed by its twin on processes.
        for (pair, cases) in self.cases.chunks(2).enumerate() {
            let [simulated, processes] = [0, 1].map(|world| self.measured(2 * pair + world));
            let mut values = cases[0].values.clone();
            values.remove(axis);
            for (name, _) in COLUMNS {
                let both = estimate_of_all(simulated.iter().copied(), name)
                    .zip(estimate_of_all(processes.iter().copied(), name));
                pairs.extend(both.zip(place(name)).map(|((simulated, processes), place)| {
                    BackendPair {
                        case: values.join(", "),
                        figure: FIGURES[place],
                        simulated,
                        processes,
                    }
                }));
            }
        }
        pairs
    }

    /// For each case, the mean and the confidence interval of each column.
    pub(crate) fn rows(&self) -> Vec<(&Case, Vec<[String; 2]>)> {
        let row = |(at, case)| {
            let runs = self.measured(at);
            let cell = |(name, _): &(&str, &str)| {
                let figure = FIGURES[place(name)?];
                let estimate = estimate(runs.iter().copied(), name)?;
                let value = metric_format::value(figure.unit, estimate.mean);
                // If some runs lack the metric, show how many the mean is based on.
                let aside = match estimate.runs < runs.len() {
                    true => format!("{} of {}", estimate.runs, runs.len()),
                    false => metric_format::margin(figure.unit, &estimate),
                };
                Some([value, aside])
            };
            let none = || ["-".to_owned(), String::new()];
            (case, COLUMNS.iter().map(|column| cell(column).unwrap_or_else(none)).collect())
        };
        self.cases.iter().enumerate().map(row).collect()
    }

    /// The headings of the axes and the columns.
    pub(crate) fn headings(&self) -> Vec<String> {
        let columns = COLUMNS.iter().map(|(_, title)| (*title).to_owned());
        self.axes.iter().cloned().chain(columns).collect()
    }

    /// The table for a terminal, followed by the predictions.
    pub(crate) fn text(&self) -> String {
        let headings = self.headings();
        let axes = self.axes.len();
        let aligned = headings.iter().enumerate();
        let aligned =
            aligned.map(|(at, name)| if at < axes { name.clone() } else { format!(">{name}") });
        let aligned: Vec<String> = aligned.collect();
        let mut lines = Vec::new();
        for (case, cells) in self.rows() {
            let side = |side: usize| cells.iter().map(move |cell| cell[side].clone());
            lines.push(case.values.iter().cloned().chain(side(0)).collect());
            if cells.iter().any(|[_, aside]| !["", "-"].contains(&aside.as_str())) {
                lines.push(vec![String::new(); axes].into_iter().chain(side(1)).collect());
            }
        }
        let headings: Vec<&str> = aligned.iter().map(String::as_str).collect();
        let table = columns::lines(&headings, lines);
        if self.predictions.is_empty() {
            return table;
        }
        let beside =
            self.predictions.iter().map(|prediction| self.prediction_row(prediction)).collect();
        let headings = ["", "", ">measured", "", ">theory", ">ratio", "source"];
        format!("{table}\n{}", columns::table(headings, beside))
    }

    /// The cells of a prediction: case, metric, mean, interval, theory, ratio and source.
    pub(crate) fn prediction_row(&self, prediction: &Prediction) -> [String; 7] {
        let Prediction { case, figure, estimate, law } = prediction;
        [
            self.cases[*case].values.join(", "),
            figure.title.to_owned(),
            metric_format::value(figure.unit, estimate.mean),
            metric_format::margin(figure.unit, estimate),
            metric_format::value(figure.unit, law.value),
            format!("{:.3}", estimate.mean / law.value),
            law.source.to_owned(),
        ]
    }

    /// Every metric of every case.
    pub(crate) fn json(&self) -> Vec<api::Case> {
        let case = |(at, case): (usize, &Case)| {
            let runs = self.measured(at);
            let figure = |figure: &Figure| {
                let estimate = estimate(runs.iter().copied(), figure.name);
                let law = self
                    .predictions
                    .iter()
                    .find(|prediction| prediction.case == at && prediction.figure == *figure);
                let theory = law.map(|prediction| prediction.law.value);
                (figure.name, estimate.map(|estimate| Mean { theory, ..Mean::of(estimate) }))
            };
            let values = self.axes.iter().cloned().zip(case.values.iter().cloned());
            api::Case {
                values: values.collect(),
                run_count: runs.len(),
                figures: FIGURES.iter().map(figure).collect(),
            }
        };
        self.cases.iter().enumerate().map(case).collect()
    }
}
