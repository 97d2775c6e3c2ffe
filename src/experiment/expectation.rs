//! The expectations in an experiment's file: `[[expect]]`.

use std::collections::BTreeMap;

use gossip_sim::analysis::measurement::{FIGURES, Figure, Measured, Unit, place};
use gossip_sim::analysis::metrics::{Estimate, student_errors};
use serde::Deserialize;

use crate::cli::args;
use crate::cli::render::listing;
use crate::cli::study::case::Case;
use crate::cli::study::comparison::Comparison;
use crate::cli::study::figure_text;

/// One table below `[[expect]]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct Expectation {
    /// The name of a figure, as `runs.csv` has it.
    figure: String,
    /// The mean of all runs where nothing is said; `min`, `max`, or a quantile such as `p95`.
    of: Option<String>,
    /// The cases that it is about: a value for some of the keys. All where nothing is said.
    #[serde(default, rename = "where")]
    only: BTreeMap<String, Value>,
    /// The least and the largest value that it may have.
    at_least: Option<Value>,
    at_most: Option<Value>,
    /// The right value: one, or one for each case that it is about.
    is: Option<Values>,
    /// By how much it may differ from that. Where nothing is said, by so many standard errors.
    within: Option<Value>,
    #[serde(default = "three")]
    within_errors: f64,
    /// The published value: shown beside, and not held to.
    printed: Option<Values>,
    /// Where the numbers come from.
    #[serde(default)]
    pub(crate) source: String,
}

/// A number, or a share as `99%`, or a time as `30ms`.
#[derive(Clone, Debug, Deserialize)]
#[serde(untagged)]
enum Value {
    Number(f64),
    Text(String),
}

#[derive(Clone, Debug, Deserialize)]
#[serde(untagged)]
enum Values {
    One(Value),
    Each(Vec<Value>),
}

/// Fewer runs tell nothing of how much they vary.
const RUNS_MIN: usize = 3;

fn three() -> f64 {
    3.0
}

impl Value {
    /// In the unit of figures: shares from 0 to 1, times in microseconds.
    fn number(&self) -> Result<f64, String> {
        match self {
            Self::Number(number) => Ok(*number),
            Self::Text(text) if text.parse::<f64>().is_ok_and(f64::is_finite) => {
                text.parse().map_err(|_| text.clone())
            }
            Self::Text(text) => match args::simulated(text) {
                Ok(span) => Ok(span.as_nanos() as f64 / 1e3),
                Err(_) => args::share(text).map_err(|_| {
                    format!("{text:?} is no number, no share as 99% and no time as 30ms")
                }),
            },
        }
    }
}

impl Values {
    fn all(&self) -> Result<Vec<f64>, String> {
        match self {
            Self::One(value) => Ok(vec![value.number()?]),
            Self::Each(values) => values.iter().map(Value::number).collect(),
        }
    }
}

/// The verdict on an expectation in one case.
#[derive(Clone, Debug)]
pub(crate) struct Judged {
    pub(crate) case: usize,
    pub(crate) figure: Figure,
    /// `mean`, `p95`.
    pub(crate) of: String,
    pub(crate) measured: Option<f64>,
    pub(crate) margin: Option<Estimate>,
    /// The expectation in words.
    pub(crate) wanted: String,
    /// The right value, if there is one.
    pub(crate) is: Option<f64>,
    pub(crate) printed: Option<f64>,
    pub(crate) runs: usize,
    pub(crate) holds: bool,
}

impl Expectation {
    /// Finds out whether it means something for these cases.
    pub(crate) fn check(&self, axes: &[String], cases: &[Case]) -> Result<(), String> {
        if place(&self.figure).is_none() {
            let known: Vec<&str> = FIGURES.iter().map(|figure| figure.name).collect();
            return Err(format!(
                "there is no figure {:?}; there are {}",
                self.figure,
                listing(&known)
            ));
        }
        if let Some(of) = self.of.as_deref().filter(|of| share(of).is_none()) {
            return Err(format!("{of:?} is none of mean, min, max and quantiles such as p95"));
        }
        if let Some(key) = self.only.keys().find(|key| !axes.contains(key)) {
            let known = listing(axes);
            return Err(format!(
                "`where` names {key:?}, which has no list of values; these have: {known}"
            ));
        }
        let meant = self.cases(axes, cases).len();
        if meant == 0 {
            return Err(format!(
                "no combination is meant by `where` of the expectation on {}",
                self.figure
            ));
        }
        let bounds = [&self.at_least, &self.at_most, &self.within].into_iter().flatten();
        let mut values = bounds.map(Value::number).collect::<Result<Vec<f64>, String>>()?;
        for listed in [&self.is, &self.printed].into_iter().flatten() {
            let listed = listed.all()?;
            if listed.len() != 1 && listed.len() != meant {
                let count = listed.len();
                return Err(format!("{} has {count} values for {meant} combinations", self.figure));
            }
            values.extend(listed);
        }
        let is_share = place(&self.figure).is_some_and(|place| FIGURES[place].unit == Unit::Share);
        if values.iter().any(|value| !value.is_finite() || is_share && !(0.0..=1.0).contains(value))
        {
            return Err(format!(
                "{} cannot be that: a share is written \"90%\" or 0.9",
                self.figure
            ));
        }
        if self.at_least.is_none() && self.at_most.is_none() && self.is.is_none() {
            return Err(format!(
                "the expectation on {} says nothing: give it at-least, at-most or is",
                self.figure
            ));
        }
        Ok(())
    }

    /// The cases that it is about.
    fn cases(&self, axes: &[String], cases: &[Case]) -> Vec<usize> {
        let is_meant = |case: &Case| {
            self.only.iter().all(|(key, value)| {
                let at = axes.iter().position(|axis| axis == key);
                at.is_some_and(|at| match value {
                    Value::Text(text) => case.values[at] == *text,
                    Value::Number(number) => case.values[at] == number.to_string(),
                })
            })
        };
        cases.iter().enumerate().filter(|(_, case)| is_meant(case)).map(|(at, _)| at).collect()
    }

    /// Holds the runs to it, case by case.
    pub(crate) fn judge(&self, comparison: &Comparison) -> Vec<Judged> {
        let cases = self.cases(comparison.axes, comparison.cases);
        let judge = |(at, case): (usize, &usize)| self.judge_case(comparison, *case, at);
        cases.iter().enumerate().filter_map(judge).collect()
    }

    fn judge_case(&self, comparison: &Comparison, case: usize, at: usize) -> Option<Judged> {
        let figure = FIGURES[place(&self.figure)?];
        let runs = comparison.measured(case);
        let mut values: Vec<f64> = runs.iter().filter_map(|run| run.value(figure.name)).collect();
        values.sort_by(f64::total_cmp);
        let estimate = Estimate::of(&values);
        let of = self.of.clone().unwrap_or_else(|| "mean".into());
        let measured = match share(&of)? {
            // A run without the figure, as the time to reach all where some were left out, took longer than any.
            Some(share) => {
                let rank = (runs.len() as f64 * share).ceil() as usize;
                values.get(rank.max(1) - 1).copied()
            }
            None => estimate.filter(|estimate| estimate.runs == runs.len()).map(|it| it.mean),
        };
        let number = |value: &Option<Value>| value.as_ref().and_then(|value| value.number().ok());
        let one = |values: &Option<Values>| {
            let values = values.as_ref()?.all().ok()?;
            values.get(at).or(values.first()).copied()
        };
        let text = |value: f64| figure_text::value(figure.unit, value);
        if self.is.is_some() && self.within.is_none() && runs.len() < RUNS_MIN {
            return None;
        }
        let (least, most, is) = (number(&self.at_least), number(&self.at_most), one(&self.is));
        let errors = || {
            let error = estimate.map_or(0.0, |it| it.error);
            let least = is.map_or(0.0, |is| error_min(figure.name, runs, is));
            (error.max(least) * student_errors(self.within_errors, runs.len())).max(1e-9)
        };
        let within = number(&self.within).unwrap_or_else(errors);
        let holds = measured.is_some_and(|measured| {
            least.is_none_or(|least| measured >= least)
                && most.is_none_or(|most| measured <= most)
                && is.is_none_or(|is| (measured - is).abs() <= within)
        });
        let wanted = [
            least.map(|least| format!("at least {}", text(least))),
            most.map(|most| format!("at most {}", text(most))),
            is.map(|is| format!("{} ± {}", text(is), text(within))),
        ];
        let wanted = wanted.into_iter().flatten().collect::<Vec<_>>().join(", ");
        let margin = estimate.filter(|_| of == "mean");
        let (printed, runs) = (one(&self.printed), runs.len());
        Some(Judged { case, figure, of, measured, margin, wanted, is, printed, runs, holds })
    }
}

/// The least standard error of the mean where `is` is expected: runs that all agree may do so by chance. A share of things that are
/// counted varies as coins do, and so does a whole number above the one below it. All else is exact.
fn error_min(figure: &str, runs: &[&Measured], is: f64) -> f64 {
    let messages = || runs.iter().flat_map(|run| &run.messages);
    let (share, count) = match figure {
        "coverage" | "residue" => (is, messages().map(|message| message.nodes as f64).sum()),
        "atomic_share" => (is, messages().count() as f64),
        "rounds" | "last_delivery_hop" | "load" => (is.fract(), runs.len() as f64),
        _ => return 0.0,
    };
    (share * (1.0 - share) / count).max(0.0).sqrt()
}

/// The share of runs that a quantile means; `Some(None)` is the mean, `None` nothing.
fn share(of: &str) -> Option<Option<f64>> {
    match of {
        "mean" => Some(None),
        "min" => Some(Some(0.0)),
        "max" => Some(Some(1.0)),
        of => {
            let percent: f64 = of.strip_prefix('p')?.parse().ok()?;
            (0.0..=100.0).contains(&percent).then_some(Some(percent / 100.0))
        }
    }
}
