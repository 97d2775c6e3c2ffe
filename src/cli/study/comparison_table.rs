//! A comparison as tables and as JSON: one row per case.

use gossip_protocol::Spreading;
use gossip_sim::analysis::run_metrics::{Figure, Summary, metrics};
use gossip_sim::simulator::experiment::Until;

use super::comparison_columns::{
    self, COST, COST_SO_FAR, Column, DELIVERY, DELIVERY_WITHOUT_ROUNDS, DETECTION, MISSES,
    PURPOSES, Section,
};
use super::grouping::grouped;
use super::{description, incidents, metric_format};
use crate::api::{self, Mean};
use crate::cli::Error;
use crate::cli::args::strategy_options;
use crate::cli::render::columns;
use crate::experiment::Backend;
use crate::experiment::comparison::Prediction;
use crate::experiment::{Case, Comparison};

/// How to read the cells of the tables.
const LEGEND: &str = "Means with 95 % confidence intervals (CI; omitted if all runs agree); a dash is an unknown value.";

/// A metric measured on both backends.
#[derive(Debug)]
pub(crate) struct BackendPair {
    /// The case's axis values, without the backend.
    pub(crate) case: String,
    pub(crate) simulated: Summary,
    pub(crate) processes: Summary,
}

impl BackendPair {
    /// The relative difference of processes to the simulator, and whether it is significant.
    pub(crate) fn difference(&self) -> String {
        let simulated = self.simulated.estimate.mean;
        let processes = self.processes.estimate.mean;
        let by = processes - simulated;
        let share = if simulated == 0.0 { by } else { by / simulated };

        // How far an interval extends towards the other mean, which also suits Wilson intervals.
        let reach = |summary: &Summary, is_lower: bool| {
            let interval = summary.interval?;
            Some(if is_lower { interval.high } else { interval.low } - summary.estimate.mean)
        };
        let verdict = match (reach(&self.processes, by < 0.0), reach(&self.simulated, by > 0.0)) {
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
            let mut values = cases[0].labels.clone();
            values.remove(axis);
            for Column { metric, .. } in comparison_columns::columns() {
                let both = [0, 1].map(|world| self.summary_of_all(2 * pair + world, metric));
                if let [Some(simulated), Some(processes)] = both {
                    pairs.push(BackendPair { case: values.join(", "), simulated, processes });
                }
            }
        }
        pairs
    }

    /// The tables that apply to this comparison, in reading order.
    pub(crate) fn sections(&self) -> Vec<Section> {
        let mut sections =
            vec![if self.is_known("rounds") { DELIVERY } else { DELIVERY_WITHOUT_ROUNDS }];

        if MISSES.columns.iter().any(|column| self.occurs(column.metric)) {
            sections.push(MISSES);
        }

        // Any loss causes false suspicions, whose totals grow with the length of a run. On their
        // own, they matter only to a study of the timings.
        let varies_timing = self.axes.iter().any(|axis| axis.starts_with("timing"));
        let mut accusations = DETECTION.columns.iter().map(|column| column.metric);
        if accusations.any(|it| (varies_timing || it != "false_suspicions") && self.occurs(it)) {
            sections.push(DETECTION);
        }

        let ends_early = self.cases.iter().any(|case| case.scenario.until == Until::Covered);
        if ends_early {
            sections.push(COST_SO_FAR);
        }
        if !ends_early || self.is_known("datagrams_per_message") {
            sections.extend([COST, PURPOSES]);
        }
        sections
    }

    /// Whether any case has this metric.
    fn is_known(&self, metric: &str) -> bool {
        (0..self.cases.len()).any(|case| self.summary(case, metric).is_some())
    }

    /// Whether this metric is above zero in any case.
    fn occurs(&self, metric: &str) -> bool {
        let mut summaries = (0..self.cases.len()).filter_map(|case| self.summary(case, metric));
        summaries.any(|summary| summary.estimate.mean > 0.0)
    }

    /// For each case, the mean and the confidence interval of each column of a table.
    fn rows(&self, section: &Section) -> Vec<(&Case, Vec<[String; 2]>)> {
        let row = |(index, case)| {
            let cell = |column: &Column| match self.summary(index, column.metric) {
                Some(summary) => metric_format::cell(&summary),
                None => ["-".to_owned(), String::new()],
            };
            (case, section.columns.iter().map(cell).collect())
        };
        self.cases.iter().enumerate().map(row).collect()
    }

    /// The headings of the axes and of a table's columns.
    pub(crate) fn headings(&self, section: &Section) -> Vec<String> {
        let columns = section.columns.iter().map(|column| column.heading.to_owned());
        self.axes.iter().cloned().chain(columns).collect()
    }

    /// The tables for a terminal, followed by the predictions and the notes.
    pub(crate) fn text(&self) -> String {
        let mut parts: Vec<String> =
            self.sections().iter().map(|it| self.section_text(it)).collect();
        if !self.predictions.is_empty() {
            let rows = self.predictions.iter().map(|it| self.prediction_row(it).into()).collect();
            let headings = ["", "", ">measured", ">95 % interval", ">theory", ">ratio", "source"];
            parts.push(columns::labelled(2, &headings, rows));
        }
        let note = |note: String| columns::wrap(&note, columns::max_width(), 2) + "\n";
        parts.push(self.theory_notes().into_iter().chain(self.notes()).map(note).collect());
        parts.join("\n")
    }

    fn section_text(&self, section: &Section) -> String {
        let metrics = section.columns.iter().map(|column| format!(">{}", column.heading));
        let headings: Vec<String> = self.axes.iter().cloned().chain(metrics).collect();
        let headings: Vec<&str> = headings.iter().map(String::as_str).collect();
        let mut lines = Vec::new();
        for (case, cells) in self.rows(section) {
            let (means, intervals): (Vec<_>, Vec<_>) =
                cells.into_iter().map(<(_, _)>::from).unzip();
            lines.push([case.labels.clone(), means].concat());
            if intervals.iter().any(|interval| !interval.is_empty()) {
                lines.push([vec![String::new(); self.axes.len()], intervals].concat());
            }
        }
        let title = columns::wrap(section.title, columns::max_width(), 2);
        format!("{title}\n{}", columns::labelled(self.axes.len(), &headings, lines))
    }

    /// What a reader needs beside the tables: the legend, and the parameters of each strategy.
    pub(crate) fn notes(&self) -> Vec<String> {
        [vec![LEGEND.to_owned()], self.parameters(), self.remarks()].concat()
    }

    /// The notes for a report that names cases, but has none of these tables.
    pub(crate) fn brief_notes(&self) -> Vec<String> {
        let is_shortened = self.cases.iter().any(|case| case.labels != case.values);
        [if is_shortened { self.parameters() } else { Vec::new() }, self.remarks()].concat()
    }

    /// One line for each strategy that has parameters, such as `push: fanout=2|4, ttl=8`.
    fn parameters(&self) -> Vec<String> {
        let texts =
            Vec::from_iter(self.cases.iter().map(|it| format!("{:#}", it.scenario.strategy)));
        let strategies = grouped(texts.iter().filter_map(|it| it.split_once(':')), |it| it.0);

        let parameter = |(key, pairs): (&str, Vec<(&str, &str)>)| {
            let values = grouped(pairs.into_iter(), |it| it.1).into_iter().map(|(value, _)| value);
            format!("{key}={}", Vec::from_iter(values).join("|"))
        };
        let line = |(name, variants): (&str, Vec<(&str, &str)>)| {
            let all = variants.iter().flat_map(|(_, parameters)| parameters.split(','));
            let by_key = grouped(all.filter_map(|it| it.split_once('=')), |it| it.0);
            format!("{name}: {}", Vec::from_iter(by_key.into_iter().map(parameter)).join(", "))
        };
        strategies.into_iter().map(line).collect()
    }

    /// Names the cases in which copies left the topology, or were only announced.
    pub(crate) fn remarks(&self) -> Vec<String> {
        let about = |metric, remark: fn(Option<f64>) -> Option<String>| {
            let mean = |case| Some(self.summary(case, metric)?.estimate.mean);
            let of_case = |case| Vec::from_iter(remark(mean(case)));
            let remarks: Vec<_> = (0..self.cases.len()).map(of_case).collect();
            description::attributed(self.axes, self.cases, &remarks)
        };

        let mut notes = about("off_topology_share", description::off_topology);
        if !notes.is_empty() && self.cases.iter().any(|it| it.backend == Backend::Processes) {
            notes.push("whether they did so on processes is not measured".into());
        }
        notes.extend(about("copies_announced", description::announced));
        notes
    }

    /// The cells of a prediction: case, metric, mean, interval, theory, ratio and source.
    pub(crate) fn prediction_row(&self, prediction: &Prediction) -> [String; 7] {
        let Prediction { case, summary, law } = prediction;
        let ratio = summary.estimate.mean / law.value;
        let [mean, interval] = metric_format::cell(summary);
        [
            self.cases[*case].labels.join(", "),
            summary.figure.title.to_owned(),
            mean,
            interval,
            metric_format::value(summary.figure.unit, law.value),
            if ratio.is_finite() { format!("{ratio:.3}") } else { "-".into() },
            law.source.to_owned(),
        ]
    }

    /// The conditions and every metric of every case, of which `runs` runs were planned.
    pub(crate) fn json(&self, runs: u32) -> Result<Vec<api::Case>, Error> {
        let case = |(index, case): (usize, &Case)| -> Result<_, Error> {
            let figure = |figure: Figure| {
                let mut predictions = self.predictions.iter();
                let predicted =
                    predictions.find(|it| (it.case, it.summary.figure) == (index, figure));
                let theory = predicted.map(|prediction| prediction.law.value);
                let summary = self.summary(index, figure.name);
                (figure.name, summary.map(|summary| Mean { theory, ..Mean::of(summary) }))
            };

            let Case { scenario, topology, .. } = case;
            let spreading = Spreading { strategy: case.strategy(), ..scenario.spreading(topology) };
            Ok(api::Case {
                values: self.axes.iter().cloned().zip(case.values.iter().cloned()).collect(),
                spreading: strategy_options::json(&spreading),
                workload: super::workload::json(
                    &scenario.workload,
                    topology,
                    case.backend,
                    scenario.interval * scenario.messages,
                ),
                run_count: self.measured(index).len(),
                figures: metrics().map(figure).collect(),
                incidents: incidents::json(&case.incidents()?),
                description: description::lines(&[], std::slice::from_ref(case), runs)?,
            })
        };

        self.cases.iter().enumerate().map(case).collect()
    }
}
