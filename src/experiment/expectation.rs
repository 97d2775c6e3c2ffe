//! Expectations: the `[[expect]]` tables of an experiment file, and their verdicts.

use std::collections::BTreeMap;

use gossip_sim::analysis::run_metrics::{Figure, RunMetrics, Summary, Unit, metric};
use gossip_sim::analysis::statistics::{Estimate, student_errors};
use gossip_sim::analysis::statistics::{Method, quantile};
use serde::Deserialize;

use super::case::Case;
use super::comparison::Comparison;
use super::error::ExpectationError;
use crate::settings::value;

/// One `[[expect]]` table.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct Expectation {
    /// The metric, named like its column in `runs.csv`.
    pub(super) figure: String,
    /// The statistic: `mean` (the default), `min`, `max`, or a quantile such as `p95`.
    of: Option<String>,
    /// Restricts it to the cases with these axis values.
    #[serde(default, rename = "where")]
    only: BTreeMap<String, Value>,
    /// The inclusive bounds.
    at_least: Option<Value>,
    at_most: Option<Value>,
    /// The expected value: one for all matching cases, or one for each.
    is: Option<Values>,
    /// The tolerance of `is`. The default is `within_errors` standard errors.
    within: Option<Value>,
    #[serde(default = "default_within_errors")]
    within_errors: f64,
    /// The published value, which is reported but not checked.
    printed: Option<Values>,
    /// Where the numbers come from.
    #[serde(default)]
    pub(crate) source: String,
}

/// A number, a percentage such as `99%`, or a duration such as `30ms`.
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

/// Fewer runs give no usable estimate of the variance.
const RUNS_MIN: usize = 3;

fn default_within_errors() -> f64 {
    3.0
}

impl Value {
    /// The value in the unit of metrics: fractions from 0 to 1, and durations in microseconds.
    fn number(&self) -> Result<f64, ExpectationError> {
        match self {
            Self::Number(number) => Ok(*number),
            Self::Text(text) => {
                let plain = text.parse().ok().filter(|number: &f64| number.is_finite());
                let micros = || Some(value::event_time(text).ok()?.as_nanos() as f64 / 1e3);
                let number = plain.or_else(micros).or_else(|| value::fraction(text).ok());
                number.ok_or_else(|| ExpectationError::InvalidNumber(text.clone()))
            }
        }
    }
}

impl Values {
    fn all(&self) -> Result<Vec<f64>, ExpectationError> {
        match self {
            Self::One(value) => Ok(vec![value.number()?]),
            Self::Each(values) => values.iter().map(Value::number).collect(),
        }
    }
}

/// The result of checking one expectation in one case.
#[derive(Clone, Debug)]
pub(crate) struct Verdict {
    /// The index of the case.
    pub(crate) case: usize,
    pub(crate) figure: Figure,
    /// The statistic, such as `mean` or `p95`.
    pub(crate) of: String,
    /// The statistic's value; `None` if too many runs lack the metric.
    pub(crate) measured: Option<f64>,
    /// The confidence interval, if the statistic is the mean.
    pub(crate) margin: Option<Summary>,
    pub(crate) at_least: Option<f64>,
    pub(crate) at_most: Option<f64>,
    /// The expected value, which `measured` must be `within` of.
    pub(crate) is: Option<f64>,
    pub(crate) within: f64,
    /// The published value.
    pub(crate) printed: Option<f64>,
    pub(crate) runs: usize,
    pub(crate) holds: bool,
}

impl Expectation {
    /// Checks that the expectation is well-formed and applies to at least one of `cases`.
    pub(super) fn validate(&self, axes: &[String], cases: &[Case]) -> Result<(), ExpectationError> {
        let figure = metric(&self.figure).ok_or(ExpectationError::UnknownMetric)?;
        if let Some(of) = self.of.as_deref().filter(|of| statistic(of).is_none()) {
            return Err(ExpectationError::UnknownStatistic(of.into()));
        }
        if let Some(key) = self.only.keys().find(|key| !axes.contains(key)) {
            return Err(ExpectationError::UnknownAxis { key: key.clone(), axes: axes.to_vec() });
        }

        let matching = self.cases(axes, cases).len();
        if matching == 0 {
            return Err(ExpectationError::NoMatchingCase);
        }

        let bounds = [&self.at_least, &self.at_most, &self.within].into_iter().flatten();
        let mut values =
            bounds.map(Value::number).collect::<Result<Vec<f64>, ExpectationError>>()?;
        for listed in [&self.is, &self.printed].into_iter().flatten() {
            let listed = listed.all()?;
            if listed.len() != 1 && listed.len() != matching {
                return Err(ExpectationError::ValueCount { values: listed.len(), cases: matching });
            }
            values.extend(listed);
        }

        let is_fraction = figure.unit == Unit::Share;
        if values.iter().any(|it| !it.is_finite() || is_fraction && !(0.0..=1.0).contains(it)) {
            return Err(ExpectationError::OutOfRange);
        }
        if self.at_least.is_none() && self.at_most.is_none() && self.is.is_none() {
            return Err(ExpectationError::NoCondition);
        }
        Ok(())
    }

    /// The indices of the cases that match `where`.
    fn cases(&self, axes: &[String], cases: &[Case]) -> Vec<usize> {
        let matches = |case: &Case| {
            self.only.iter().all(|(key, value)| {
                let index = axes.iter().position(|axis| axis == key);
                index.is_some_and(|index| match value {
                    Value::Text(text) => case.values[index] == *text,
                    Value::Number(number) => case.values[index].parse() == Ok(*number),
                })
            })
        };
        cases.iter().enumerate().filter(|(_, case)| matches(case)).map(|(index, _)| index).collect()
    }

    /// Checks each matching case. A case with too few runs for a tolerance gets no verdict.
    pub(crate) fn check(&self, comparison: &Comparison) -> Vec<Verdict> {
        let cases = self.cases(comparison.axes, comparison.cases);
        let check = |(index, case): (usize, &usize)| self.check_case(comparison, *case, index);
        cases.iter().enumerate().filter_map(check).collect()
    }

    fn check_case(&self, comparison: &Comparison, case: usize, index: usize) -> Option<Verdict> {
        let figure = metric(&self.figure)?;
        let runs = &comparison.runs(case, figure.name);
        let mut values: Vec<f64> = runs.iter().filter_map(|run| run.value(figure.name)).collect();
        values.sort_by(f64::total_cmp);
        let estimate = Estimate::of(&values);

        let of = self.of.clone().unwrap_or_else(|| "mean".into());
        let measured = match statistic(&of)? {
            // A missing fraction is unknown, so the runs cannot be ranked.
            Statistic::Quantile(_) if figure.unit == Unit::Share && values.len() < runs.len() => {
                None
            }
            // A run that lacks the metric, such as a time to 100% that was never reached, ranks
            // above all others.
            Statistic::Quantile(fraction) => {
                let mut all = values.clone();
                all.resize(runs.len(), f64::INFINITY);
                quantile(&all, fraction, Method::NearestRank).filter(|value| value.is_finite())
            }
            Statistic::Mean => {
                estimate.filter(|estimate| estimate.runs == runs.len()).map(|it| it.mean)
            }
        };

        let number = |value: &Option<Value>| value.as_ref().and_then(|value| value.number().ok());
        let one = |values: &Option<Values>| {
            let value = match values.as_ref()? {
                Values::One(value) => value,
                Values::Each(values) => values.get(index).or(values.first())?,
            };
            value.number().ok()
        };

        if self.is.is_some() && self.within.is_none() && runs.len() < RUNS_MIN {
            return None;
        }

        let at_least = number(&self.at_least);
        let at_most = number(&self.at_most);
        let is = one(&self.is);
        let errors = || {
            let error = estimate.map_or(0.0, |it| it.error);
            let least = is.map_or(0.0, |is| error_min(figure.name, runs, is));
            (error.max(least) * student_errors(self.within_errors, runs.len())).max(1e-9)
        };
        let within = number(&self.within).unwrap_or_else(errors);

        let holds = measured.is_some_and(|measured| {
            at_least.is_none_or(|least| measured >= least)
                && at_most.is_none_or(|most| measured <= most)
                && is.is_none_or(|is| (measured - is).abs() <= within)
        });

        let margin = comparison.summary(case, figure.name).filter(|_| of == "mean");
        Some(Verdict {
            case,
            figure,
            of,
            measured,
            margin,
            at_least,
            at_most,
            is,
            within,
            printed: one(&self.printed),
            runs: runs.len(),
            holds,
        })
    }
}

/// A lower bound on the standard error of the mean, because a few runs may all agree by chance. A
/// proportion has at least binomial variance, and so has the fractional part of an integer metric's
/// mean. Other metrics may be exact.
fn error_min(figure: &str, runs: &[&RunMetrics], is: f64) -> f64 {
    let messages = || runs.iter().flat_map(|run| &run.messages).filter(|it| it.has_counts());
    let (fraction, count) = match figure {
        "coverage" | "residue" => (is, messages().map(|message| message.nodes as f64).sum()),
        "atomic_share" => (is, messages().count() as f64),
        "rounds" | "last_delivery_hop" | "load" | "payload_load" => (is.fract(), runs.len() as f64),
        _ => return 0.0,
    };
    (fraction * (1.0 - fraction) / count).max(0.0).sqrt()
}

/// How the runs of a case are reduced to one number.
enum Statistic {
    Mean,
    /// The nearest-rank quantile, from 0 to 1.
    Quantile(f64),
}

fn statistic(name: &str) -> Option<Statistic> {
    match name {
        "mean" => Some(Statistic::Mean),
        "min" => Some(Statistic::Quantile(0.0)),
        "max" => Some(Statistic::Quantile(1.0)),
        _ => {
            let percent: f64 = name.strip_prefix('p')?.parse().ok()?;
            (0.0..=100.0).contains(&percent).then_some(Statistic::Quantile(percent / 100.0))
        }
    }
}
