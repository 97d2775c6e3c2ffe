//! How an aggregation went: for people, for programs, and for the exit code.

use gossip_protocol::{
    Aggregate, AggregationId, AggregationInfo, AggregationTask, Mass, Mixing, NodeId,
};
use gossip_sim::analysis::metrics::convergence::{Estimates, Held, PUSH_PULL, push_sum};

use super::{Nodes, interrupted};
use crate::api;
use crate::cli::Error;
use crate::cli::render::columns::table;
use crate::cli::render::time_text::{exact, micros};
use crate::cli::render::{count, nodes_text, word};

/// Nodes agree when their estimates differ by no more than this share of the mean size of values: so a count is exact up to
/// 50,000 nodes.
const AGREED: f64 = 1e-5;
/// The digits that are sure then.
const DIGITS: i32 = 5;
/// The fewest nodes for which the laws are right within some per cent.
const MANY: usize = 32;
/// The most rounds that are shown to people, about, and the most nodes that are named.
const LINES_MAX: usize = 20;
const NAMED_MAX: usize = 12;

/// Where an aggregation runs.
#[derive(Clone, Debug)]
pub(crate) struct Setting {
    pub(crate) text: String,
    pub(crate) json: api::World,
    /// Nodes choose partners among all, and there are no faults: then the laws hold.
    pub(crate) among_all: bool,
    /// No other nodes may take part, on other hosts for instance.
    pub(crate) is_whole: bool,
}

/// An aggregation, as far as it came.
#[derive(Debug)]
pub(crate) struct Course {
    task: AggregationTask,
    setting: Setting,
    /// The accounts of the nodes that took part.
    told: Vec<AggregationInfo>,
    /// Those that do not answer any more, and those that did not hear of it.
    silent: Vec<NodeId>,
    left_out: Vec<NodeId>,
    /// The figure by the values at the start, where all are known.
    exact: Option<f64>,
    /// The mass that was brought in, and that of it which the nodes that answer do not hold.
    whole: Mass,
    missing: Mass,
    /// The estimates when each round began, and those now.
    rounds: Vec<Estimates>,
    now: Estimates,
    /// By how much they may differ.
    within: f64,
}

impl Course {
    /// Asks the nodes how far it is, and has them rest if told so.
    pub(crate) fn now(
        task: AggregationTask,
        nodes: &mut dyn Nodes,
        (id, end): (AggregationId, bool),
    ) -> Self {
        let mut answers = nodes.ask(id, end);
        let (mut own, mut told) = (Vec::new(), Vec::new());
        let (mut silent, mut left_out) = (Vec::new(), Vec::new());
        for (at, (node, value)) in nodes.values().iter().enumerate() {
            match answers.remove(node) {
                Some(Some(progress)) => told.push(progress),
                Some(None) => {
                    left_out.push(*node);
                    continue;
                }
                None => silent.push(*node),
            }
            own.push(task.aggregate.mass(*value, at == 0));
        }
        let (whole, held) = (sum(own.iter()), sum(told.iter().map(|one| &one.holds)));
        let values = || own.iter().map(|mass| mass.value);
        let (exact, within) = match task.aggregate {
            Aggregate::Min => (values().fold(f64::INFINITY, f64::min), 0.0),
            Aggregate::Max => (values().fold(f64::NEG_INFINITY, f64::max), 0.0),
            Aggregate::Average | Aggregate::Sum | Aggregate::Count => {
                let size = values().map(f64::abs).sum::<f64>() / whole.weight;
                // Less than that is lost where large numbers are added.
                (whole.value / whole.weight, size * f64::EPSILON)
            }
        };
        let setting = nodes.setting();
        let exact = Some(exact).filter(|_| setting.is_whole);
        // In the end any node knows it.
        let right = exact.or_else(|| told.first()?.holds.estimate()).unwrap_or_default();
        let estimates = |of: &dyn Fn(&AggregationInfo) -> Mass| {
            let held = told.iter().map(of).map(|mass| (mass.value, mass.weight));
            Estimates::of(&held.collect::<Vec<Held>>(), right)
        };
        let begun = told.iter().map(|one| one.held.len()).min().unwrap_or(0);
        Self {
            task,
            setting,
            rounds: (0..begun).map(|round| estimates(&|one| one.held[round])).collect(),
            now: estimates(&|one| one.holds),
            missing: Mass { value: whole.value - held.value, weight: whole.weight - held.weight },
            told,
            silent,
            left_out,
            exact,
            whole,
            within,
        }
    }

    /// Whether all nodes take part that answer, and have the same.
    pub(crate) fn agrees(&self) -> bool {
        self.left_out.is_empty() && self.are_close(&self.now)
    }

    /// Whether these estimates are the same but for the last digits.
    fn are_close(&self, estimates: &Estimates) -> bool {
        let ends = [estimates.lowest, estimates.highest].into_iter().flatten();
        let largest = ends.map(f64::abs).fold(0.0, f64::max);
        let digits = if self.is_extreme() { 0.0 } else { largest * AGREED };
        estimates.agree(digits.max(self.within))
    }

    /// Whether no node answers.
    pub(crate) fn is_empty(&self) -> bool {
        self.told.is_empty()
    }

    /// Whether some node waits for another one to take what it was given.
    pub(crate) fn is_under_way(&self) -> bool {
        self.told.iter().any(|one| one.under_way > 0)
    }

    /// The figure that nodes agree on. Any of them has it.
    fn answer(&self) -> Option<f64> {
        let estimate = self.told.first()?.holds.estimate().filter(|_| self.agrees())?;
        Some(if self.task.aggregate == Aggregate::Count { estimate.round() } else { estimate })
    }

    /// After how many rounds they agreed; all there were, if they do not.
    fn rounds_taken(&self) -> usize {
        let last_apart = self.rounds.iter().rposition(|estimates| !self.are_close(estimates));
        last_apart.map_or(0, |at| at + 1).min(self.rounds.len().saturating_sub(1))
    }

    /// Whether mass can be missing, and told of.
    fn knows_missing(&self) -> bool {
        self.setting.is_whole && !self.is_extreme()
    }

    fn is_extreme(&self) -> bool {
        matches!(self.task.aggregate, Aggregate::Min | Aggregate::Max)
    }

    /// The share of the variance that is left when each round begins.
    fn variance(&self, round: usize) -> Option<f64> {
        let at_first = self.rounds.first()?.variance;
        (!self.is_extreme() && at_first > 0.0).then(|| self.rounds[round].variance / at_first)
    }

    /// The same by the published law, where it holds.
    fn law(&self, round: usize) -> Option<f64> {
        let nodes = self.told.len();
        let is_whole = self.silent.is_empty() && self.left_out.is_empty() && nodes >= MANY;
        let left = match self.task.mixing {
            Mixing::PushPull => PUSH_PULL,
            Mixing::PushSum => push_sum(nodes),
        };
        let holds = self.setting.among_all && is_whole && !self.is_extreme();
        holds.then(|| left.powi(i32::try_from(round).unwrap_or(i32::MAX)))
    }

    /// For people.
    pub(crate) fn text(&self) -> String {
        let Self { task, silent, left_out, whole, missing, now, .. } = self;
        let figure = word(&task.aggregate);
        let nodes = count(self.told.len() as u64, "node");
        let (headline, do_agree) = match self.answer() {
            Some(answer) => (format!("{figure} {}", digits(answer, DIGITS)), "agree"),
            None => (
                format!("{figure} between {} and {}", shown(now.lowest), shown(now.highest)),
                "do not agree",
            ),
        };
        let (rounds, length) = (count(self.rounds_taken() as u64, "round"), exact(task.round()));
        let mut text = format!(
            "{headline}\n{}\n{nodes} {do_agree} after {rounds} of {length} ({}){}\n",
            self.setting.text,
            word(&task.mixing),
            self.exact.map_or(String::new(), |exact| format!("; exact is {}", digits(exact, 6))),
        );
        if !silent.is_empty() && self.knows_missing() {
            let of = |missing, whole| format!("{} of {}", digits(missing, 3), digits(whole, 6));
            text.push_str(&format!(
                "missing with {}: {} in values, {} in weights\n",
                named(silent),
                of(missing.value, whole.value),
                of(missing.weight, whole.weight),
            ));
        }
        if !left_out.is_empty() {
            text.push_str(&format!("not heard of by {}\n", named(left_out)));
        }
        text + "\n" + &self.rounds_text()
    }

    /// A line for each round, or for some of very many.
    fn rounds_text(&self) -> String {
        let last = self.rounds_taken();
        let step = last.div_ceil(LINES_MAX).max(1);
        let row = |(round, estimates): (usize, &Estimates)| {
            let share = |share: Option<f64>| share.map_or(String::new(), |share| digits(share, 3));
            let (lowest, highest) = (shown(estimates.lowest), shown(estimates.highest));
            [
                round.to_string(),
                lowest,
                highest,
                share(self.variance(round)),
                share(self.law(round)),
            ]
        };
        let rounds = self.rounds.iter().enumerate().take(last + 1);
        let rows = rounds.filter(|(round, _)| round % step == 0 || *round == last).map(row);
        let variance = self.variance(0).map_or("", |_| ">variance");
        let law = self.law(0).map_or("", |_| ">by the law");
        table([">round", ">lowest", ">highest", variance, law], rows.collect())
    }

    /// For programs.
    pub(crate) fn json(&self) -> api::Aggregation {
        let round = |(round, estimates): (usize, &Estimates)| api::Round {
            round,
            lowest: estimates.lowest,
            highest: estimates.highest,
            variance: self.variance(round),
            law: self.law(round),
        };
        api::Aggregation {
            figure: self.task.aggregate,
            answer: self.answer(),
            exact: self.exact,
            lowest: self.now.lowest,
            highest: self.now.highest,
            mixing: self.task.mixing,
            round_us: micros(self.task.round()),
            rounds_taken: self.rounds_taken(),
            node_count: self.told.len(),
            silent: self.silent.clone(),
            left_out: self.left_out.clone(),
            whole: self.whole,
            missing_mass: (self.knows_missing() && !self.is_under_way()).then_some(self.missing),
            rounds: self.rounds.iter().enumerate().map(round).collect(),
            world: self.setting.json.clone(),
        }
    }

    /// Fails where there is no answer.
    pub(crate) fn verdict(&self, was_interrupted: bool) -> Result<(), Error> {
        if self.agrees() {
            return Ok(());
        }
        let rounds = count(self.rounds_taken() as u64, "round");
        if was_interrupted {
            return Err(interrupted(&format!("after {rounds}")));
        }
        let (why, next) = if self.left_out.is_empty() {
            (
                format!("after {rounds} their estimates still differ"),
                "raise --rounds; the more links there are, the fewer it takes",
            )
        } else {
            (
                format!("{} did not hear of it", named(&self.left_out)),
                "`gossip list-faults` shows whether something keeps them apart",
            )
        };
        Err(Error::failed("the nodes do not agree", why, next))
    }
}

fn sum<'a>(all: impl Iterator<Item = &'a Mass>) -> Mass {
    all.fold(Mass::default(), |sum, one| Mass {
        value: sum.value + one.value,
        weight: sum.weight + one.weight,
    })
}

/// Some nodes by their numbers, and very many by how many they are.
fn named(nodes: &[NodeId]) -> String {
    if nodes.len() > NAMED_MAX { count(nodes.len() as u64, "node") } else { nodes_text(nodes) }
}

/// An estimate; six digits are enough to compare them by.
fn shown(estimate: Option<f64>) -> String {
    estimate.map_or("-".into(), |estimate| digits(estimate, 6))
}

/// A number with as many digits that count, or all that stand before the point, without zeros at its end.
fn digits(number: f64, most: i32) -> String {
    let size = if number == 0.0 { 0 } else { number.abs().log10().floor() as i32 };
    if !(-4..15).contains(&size) {
        return format!("{number:.*e}", most as usize - 1);
    }
    let text = format!("{number:.*}", (most - 1 - size).max(0) as usize);
    match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.').into(),
        false => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_as_many_digits_as_count() {
        for (number, text) in [
            (0.0, "0"),
            (8.0, "8"),
            (8.000_000_4, "8"),
            (49.011_237, "49.0112"),
            (-0.001_25, "-0.00125"),
            (1_234_567.89, "1234568"),
            (2.85e-16, "2.85000e-16"),
            (1e100, "1.00000e100"),
        ] {
            assert_eq!(digits(number, 6), text);
        }
    }
}
