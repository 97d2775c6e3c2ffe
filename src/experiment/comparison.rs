//! Cases beside each other: a row for each, as a table, as a page, and for programs.

use gossip_sim::analysis::measurement::theory::{Law, Shape, laws};
use gossip_sim::analysis::measurement::{
    FIGURES, Figure, Measured, estimate, estimate_of_all, place,
};
use gossip_sim::analysis::metrics::Estimate;
use gossip_sim::topology::{Graph, Kind, measure};

use super::case::{Case, Run};
use super::figure_text;
use crate::api::{self, Mean};
use crate::cli::Error;
use crate::cli::render::columns;

/// The figures that people see, with short names for them.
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

/// Cases, and the runs of each.
#[derive(Debug)]
pub(crate) struct Comparison<'a> {
    /// The things in which cases differ.
    pub(crate) axes: &'a [String],
    pub(crate) cases: &'a [Case],
    /// The runs of each case.
    groups: Vec<Vec<&'a Measured>>,
    /// The figures for which there is a law.
    pub(crate) held: Vec<Held>,
}

/// A figure beside the law for it.
#[derive(Debug)]
pub(crate) struct Held {
    pub(crate) case: usize,
    pub(crate) figure: Figure,
    pub(crate) estimate: Estimate,
    pub(crate) law: Law,
}

/// A figure in both worlds.
#[derive(Debug)]
pub(crate) struct Worlds {
    /// The case, without its world.
    pub(crate) case: String,
    pub(crate) figure: Figure,
    pub(crate) simulated: Estimate,
    pub(crate) processes: Estimate,
}

impl Worlds {
    /// By how much the mean on processes is above that of the simulation, and whether chance explains that.
    pub(crate) fn difference(&self) -> String {
        let by = self.processes.mean - self.simulated.mean;
        let share = if self.simulated.mean == 0.0 { by } else { by / self.simulated.mean };
        let verdict = match (self.processes.margin, self.simulated.margin) {
            // A single run tells nothing of chance.
            (None, _) | (_, None) => "",
            (Some(a), Some(b)) if by.abs() <= a.hypot(b).max(1e-9) => ", by chance",
            _ => ", not by chance",
        };
        match by {
            0.0 => "none".into(),
            _ => format!("{:+.1} %{verdict}", share * 100.0),
        }
    }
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
        let mut comparison = Self { axes, cases, groups, held: Vec::new() };
        comparison.held = comparison.held()?;
        Ok(comparison)
    }

    /// How many runs there are.
    pub(crate) fn runs(&self) -> usize {
        self.groups.iter().map(Vec::len).sum()
    }

    /// The figures of cases that were run in both worlds, side by side.
    pub(crate) fn worlds(&self) -> Vec<Worlds> {
        let Some(axis) = self.axes.iter().position(|axis| axis == "world") else {
            return Vec::new();
        };
        let mut worlds = Vec::new();
        // The two follow each other.
        for (pair, cases) in self.cases.chunks(2).enumerate() {
            let [simulated, processes] = [0, 1].map(|world| self.measured(2 * pair + world));
            let mut values = cases[0].values.clone();
            values.remove(axis);
            for (name, _) in COLUMNS {
                let both = estimate_of_all(simulated.iter().copied(), name)
                    .zip(estimate_of_all(processes.iter().copied(), name));
                worlds.extend(both.zip(place(name)).map(|((simulated, processes), place)| {
                    Worlds { case: values.join(", "), figure: FIGURES[place], simulated, processes }
                }));
            }
        }
        worlds
    }

    /// The runs of a case.
    pub(crate) fn measured(&self, case: usize) -> &[&'a Measured] {
        &self.groups[case]
    }

    /// The rows for people: for each case its values, and then for each figure its mean and how sure that is.
    pub(crate) fn rows(&self) -> Vec<(&Case, Vec<[String; 2]>)> {
        let row = |(at, case)| {
            let runs = self.measured(at);
            let cell = |(name, _): &(&str, &str)| {
                let figure = FIGURES[place(name)?];
                let estimate = estimate(runs.iter().copied(), name)?;
                let value = figure_text::value(figure.unit, estimate.mean);
                // Where some runs have none, the mean is that of the others.
                let aside = match estimate.runs < runs.len() {
                    true => format!("{} of {}", estimate.runs, runs.len()),
                    false => figure_text::margin(figure.unit, &estimate),
                };
                Some([value, aside])
            };
            let none = || ["-".to_owned(), String::new()];
            (case, COLUMNS.iter().map(|column| cell(column).unwrap_or_else(none)).collect())
        };
        self.cases.iter().enumerate().map(row).collect()
    }

    /// The headings of these rows.
    pub(crate) fn headings(&self) -> Vec<String> {
        let columns = COLUMNS.iter().map(|(_, title)| (*title).to_owned());
        self.axes.iter().cloned().chain(columns).collect()
    }

    /// The figures for which there is a law.
    fn held(&self) -> Result<Vec<Held>, Error> {
        let mut held = Vec::new();
        for (at, case) in self.cases.iter().enumerate() {
            let experiment = case.conditions.experiment(case.strategy, &case.chosen, 0)?;
            let of = |graph: &Graph| (graph.edge_count(), measure::degrees(graph));
            let (links, (degree_min, degree_max)) = of(&case.chosen.graph);
            // Some topologies have other links from each seed, and then no law is for all of them.
            let another = case.chosen.drawn_from(experiment.seeds.graph)?;
            if of(&another) != (links, (degree_min, degree_max)) {
                continue;
            }
            let shape = Shape {
                nodes: case.chosen.nodes(),
                links,
                degree_min,
                is_random_regular: matches!(case.chosen.kind, Kind::Random { .. })
                    && degree_min == degree_max,
            };
            for law in laws(&experiment, &shape) {
                let figure = place(law.figure).map(|place| FIGURES[place]);
                let estimate = estimate(self.measured(at).iter().copied(), law.figure);
                let both = figure.zip(estimate);
                held.extend(both.map(|(figure, estimate)| Held {
                    case: at,
                    figure,
                    estimate,
                    law,
                }));
            }
        }
        Ok(held)
    }

    /// For people.
    pub(crate) fn text(&self) -> String {
        let headings = self.headings();
        let axes = self.axes.len();
        let leaning = headings.iter().enumerate();
        let leaning =
            leaning.map(|(at, name)| if at < axes { name.clone() } else { format!(">{name}") });
        let leaning: Vec<String> = leaning.collect();
        let mut lines = Vec::new();
        for (case, cells) in self.rows() {
            let side = |side: usize| cells.iter().map(move |cell| cell[side].clone());
            lines.push(case.values.iter().cloned().chain(side(0)).collect());
            if cells.iter().any(|[_, aside]| !["", "-"].contains(&aside.as_str())) {
                lines.push(vec![String::new(); axes].into_iter().chain(side(1)).collect());
            }
        }
        let headings: Vec<&str> = leaning.iter().map(String::as_str).collect();
        let table = columns::lines(&headings, lines);
        if self.held.is_empty() {
            return table;
        }
        let beside = self.held.iter().map(|held| self.held_row(held)).collect();
        let headings = ["", "", ">measured", "", ">theory", ">ratio", "source"];
        format!("{table}\n{}", columns::table(headings, beside))
    }

    /// A figure beside its law: case, figure, value, margin, law, ratio, source.
    pub(crate) fn held_row(&self, held: &Held) -> [String; 7] {
        let Held { case, figure, estimate, law } = held;
        [
            self.cases[*case].values.join(", "),
            figure.title.to_owned(),
            figure_text::value(figure.unit, estimate.mean),
            figure_text::margin(figure.unit, estimate),
            figure_text::value(figure.unit, law.value),
            format!("{:.3}", estimate.mean / law.value),
            law.source.to_owned(),
        ]
    }

    /// For programs: each case with all figures.
    pub(crate) fn json(&self) -> Vec<api::Case> {
        let case = |(at, case): (usize, &Case)| {
            let runs = self.measured(at);
            let figure = |figure: &Figure| {
                let told = estimate(runs.iter().copied(), figure.name);
                let law = self.held.iter().find(|held| held.case == at && held.figure == *figure);
                let theory = law.map(|held| held.law.value);
                (figure.name, told.map(|told| Mean { theory, ..Mean::of(told) }))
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
