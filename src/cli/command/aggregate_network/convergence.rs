//! The state of an aggregation, and its text, JSON and exit code.

use gossip_protocol::{
    Aggregate, AggregationId, AggregationInfo, AggregationTask, Mass, Mixing, NodeId,
};
use gossip_sim::analysis::convergence::{Estimates, Held};
use gossip_sim::analysis::theory::{PUSH_PULL, push_sum};

use super::nodes::{Nodes, Setup, interrupted};
use crate::api;
use crate::cli::Error;
use crate::cli::render::columns::table;
use crate::cli::render::time::{exact, micros};
use crate::cli::render::{count, nodes_text, word};

/// Nodes agree when their estimates differ by at most this fraction of their magnitude, which makes
/// a count exact up to 50,000 nodes.
const TOLERANCE: f64 = 1e-5;
/// The significant digits of an agreed result.
const DIGITS: i32 = 5;
/// A partial result is reported once it has not changed for this many rounds.
const SETTLED_ROUNDS: usize = 5;
/// The fewest nodes for which the models are accurate to a few percent.
const MODEL_NODES_MIN: usize = 32;
/// The approximate limit on rounds shown, and the limit on nodes listed.
const LINES_MAX: usize = 20;
const NAMED_MAX: usize = 12;

/// A snapshot of an aggregation.
#[derive(Debug)]
pub(super) struct Convergence {
    task: AggregationTask,
    setup: Setup,
    /// The reports of the participating nodes.
    reports: Vec<AggregationInfo>,
    /// The nodes that stopped responding, and those that the aggregation never reached.
    silent: Vec<NodeId>,
    left_out: Vec<NodeId>,
    /// The true aggregate over all nodes, reached or not, if their values are known.
    exact: Option<f64>,
    /// The initial mass, and the part of it that no responding node holds.
    whole: Mass,
    missing: Mass,
    /// The estimates at the start of each round, and the current ones.
    rounds: Vec<Estimates>,
    now: Estimates,
    /// The absolute tolerance for agreement.
    within: f64,
}

impl Convergence {
    /// Polls the nodes. With `end`, they also stop aggregating.
    pub(super) fn poll(
        task: AggregationTask,
        nodes: &mut dyn Nodes,
        id: AggregationId,
        end: bool,
    ) -> Self {
        let mut answers = nodes.poll(id, end);
        let mut all = Vec::new();
        let mut own = Vec::new();
        let mut reports = Vec::new();
        let mut silent = Vec::new();
        let mut left_out = Vec::new();

        for (at, (node, value)) in nodes.values().iter().enumerate() {
            let mass = task.aggregate.mass(*value, at == 0);
            all.push(mass);
            match answers.remove(node) {
                Some(Some(progress)) => reports.push(progress),
                Some(None) => {
                    left_out.push(*node);
                    continue;
                }
                None => silent.push(*node),
            }
            own.push(mass);
        }

        let whole = sum(own.iter());
        let held = sum(reports.iter().map(|one| &one.holds));
        let setup = nodes.setup();
        let exact = setup.is_complete.then(|| aggregate(task.aggregate, &all).0);

        // Estimates converge to the aggregate of the participants. If that is unknown, any node's
        // final estimate is the reference.
        let (limit, within) = aggregate(task.aggregate, &own);
        let limit = setup.is_complete.then_some(limit);
        let right = limit.or_else(|| reports.first()?.holds.estimate()).unwrap_or_default();
        let estimates = |of: &dyn Fn(&AggregationInfo) -> Mass| {
            let held = reports.iter().map(of).map(|mass| (mass.value, mass.weight));
            Estimates::of(&held.collect::<Vec<Held>>(), right)
        };
        let begun = reports.iter().map(|one| one.held.len()).min().unwrap_or(0);

        Self {
            task,
            setup,
            rounds: (0..begun).map(|round| estimates(&|one| one.held[round])).collect(),
            now: estimates(&|one| one.holds),
            missing: Mass { value: whole.value - held.value, weight: whole.weight - held.weight },
            reports,
            silent,
            left_out,
            exact,
            whole,
            within,
        }
    }

    /// Whether all responding nodes participate and have the same estimate.
    pub(super) fn agrees(&self) -> bool {
        self.left_out.is_empty() && self.are_close(&self.now)
    }

    /// Whether these estimates are equal within the tolerance.
    fn are_close(&self, estimates: &Estimates) -> bool {
        let ends = [estimates.lowest, estimates.highest].into_iter().flatten();
        let largest = ends.map(f64::abs).fold(0.0, f64::max);
        let digits = if self.is_extreme() { 0.0 } else { largest * TOLERANCE };
        estimates.agree(digits.max(self.within))
    }

    /// Whether no node responds.
    pub(super) fn is_empty(&self) -> bool {
        self.reports.is_empty()
    }

    /// Whether some mass is still unacknowledged.
    pub(super) fn is_in_flight(&self) -> bool {
        self.reports.iter().any(|one| one.under_way > 0)
    }

    /// Whether mass may be on its way to a dead node. Its sender takes it back later, which ends any
    /// agreement that was reached without it.
    pub(super) fn may_reclaim(&self) -> bool {
        !self.silent.is_empty() && self.is_in_flight()
    }

    /// The result, if all nodes agree.
    fn answer(&self) -> Option<f64> {
        let estimate = self.reports.first()?.holds.estimate().filter(|_| self.agrees())?;
        Some(self.rounded(estimate))
    }

    fn rounded(&self, estimate: f64) -> f64 {
        if self.task.aggregate == Aggregate::Count { estimate.round() } else { estimate }
    }

    /// The result of the nodes that have an estimate, if they have settled on one and the others
    /// have none, as in a partition.
    fn partial_answer(&self) -> Option<f64> {
        let earlier = self.rounds[self.rounds.len().checked_sub(SETTLED_ROUNDS)?].lowest?;
        let estimates = self.reports.iter().filter_map(|one| one.holds.estimate());
        let held: Vec<Held> = estimates.chain([earlier]).map(|it| (it, 1.0)).collect();
        let has_settled = self.are_close(&Estimates::of(&held, earlier));
        self.now.lowest.filter(|_| has_settled && !self.agrees()).map(|it| self.rounded(it))
    }

    /// The nodes that have an estimate, as a part of all.
    fn with_estimate(&self) -> String {
        let some = self.reports.iter().filter(|one| one.holds.estimate().is_some()).count();
        let all = self.reports.len() + self.silent.len() + self.left_out.len();
        format!("{some} of {all} nodes")
    }

    /// The number of rounds until agreement, or all rounds if there is none.
    fn rounds_taken(&self) -> usize {
        let last_disagreement =
            self.rounds.iter().rposition(|estimates| !self.are_close(estimates));
        last_disagreement.map_or(0, |at| at + 1).min(self.rounds.len().saturating_sub(1))
    }

    /// Whether missing mass can be determined.
    fn knows_missing(&self) -> bool {
        self.setup.is_complete && !self.is_extreme()
    }

    fn is_extreme(&self) -> bool {
        matches!(self.task.aggregate, Aggregate::Min | Aggregate::Max)
    }

    /// The variance at the start of a round, relative to the first.
    fn variance(&self, round: usize) -> Option<f64> {
        let at_first = self.rounds.first()?.variance;
        (!self.is_extreme() && at_first > 0.0).then(|| self.rounds[round].variance / at_first)
    }

    /// The relative variance that the published model predicts, if it applies.
    fn law(&self, round: usize) -> Option<f64> {
        let nodes = self.reports.len();
        let is_complete =
            self.silent.is_empty() && self.left_out.is_empty() && nodes >= MODEL_NODES_MIN;
        let left = match self.task.mixing {
            Mixing::PushPull => PUSH_PULL,
            Mixing::PushSum => push_sum(nodes),
        };
        let has_time = self.task.round() >= self.setup.round_needed;
        let holds = self.setup.is_uniform && has_time && is_complete && !self.is_extreme();
        holds.then(|| left.powi(i32::try_from(round).unwrap_or(i32::MAX)))
    }

    /// The result as text.
    pub(super) fn text(&self) -> String {
        let Self { task, silent, left_out, whole, missing, now, .. } = self;
        let figure = word(&task.aggregate);
        let nodes = count(self.reports.len() as u64, "node");
        let results = [self.answer(), self.partial_answer()];
        let (headline, agreement) = match results.map(|it| it.map(|it| digits(it, DIGITS))) {
            [Some(answer), _] => (format!("{figure} {answer}"), format!("{nodes} agree")),
            [None, Some(partial)] => {
                let nodes = self.with_estimate();
                (format!("{figure} {partial} among {nodes}"), format!("{nodes} agree on {partial}"))
            }
            [None, None] => (
                format!("{figure} between {} and {}", shown(now.lowest), shown(now.highest)),
                format!("{nodes} do not agree"),
            ),
        };

        let rounds = count(self.rounds_taken() as u64, "round");
        let length = exact(task.round());
        let mut text = format!(
            "{headline}\n{}\n{agreement} after {rounds} of {length} ({}){}\n",
            self.setup.text,
            word(&task.mixing),
            self.exact.map_or(String::new(), |exact| format!("; exact is {}", digits(exact, 6))),
        );

        if !silent.is_empty() && self.knows_missing() {
            let of = |missing, whole| format!("{} of {}", digits(missing, 3), digits(whole, 6));
            text.push_str(&format!(
                "lost with {}: {} in values, {} in weights\n",
                named(silent),
                of(missing.value, whole.value),
                of(missing.weight, whole.weight),
            ));
        }
        if !left_out.is_empty() {
            text.push_str(&format!("never reached {}\n", named(left_out)));
        }

        text + "\n" + &self.rounds_text()
    }

    /// One line per round, or per sampled round if there are many.
    fn rounds_text(&self) -> String {
        let last = self.rounds_taken();
        let step = last.div_ceil(LINES_MAX).max(1);
        let row = |(round, estimates): (usize, &Estimates)| {
            let share = |share: Option<f64>| share.map_or(String::new(), |share| digits(share, 3));
            let lowest = shown(estimates.lowest);
            let highest = shown(estimates.highest);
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
        let law = self.law(0).map_or("", |_| ">theory");
        table([">round", ">lowest", ">highest", variance, law], rows.collect())
    }

    /// The result as JSON.
    pub(super) fn json(&self) -> api::Aggregation {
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
            partial_answer: self.partial_answer(),
            exact: self.exact,
            lowest: self.now.lowest,
            highest: self.now.highest,
            mixing: self.task.mixing,
            round_us: micros(self.task.round()),
            rounds_taken: self.rounds_taken(),
            node_count: self.reports.len(),
            silent: self.silent.clone(),
            left_out: self.left_out.clone(),
            whole: self.whole,
            missing_mass: (self.knows_missing() && !self.is_in_flight()).then_some(self.missing),
            rounds: self.rounds.iter().enumerate().map(round).collect(),
            world: self.setup.json.clone(),
        }
    }

    /// Fails unless the nodes agree.
    pub(super) fn verdict(&self, was_interrupted: bool) -> Result<(), Error> {
        if self.agrees() {
            return Ok(());
        }
        let rounds = count(self.rounds_taken() as u64, "round");
        if was_interrupted {
            return Err(interrupted(&format!("after {rounds}")));
        }

        let partial = self.partial_answer().map(|it| digits(it, DIGITS));
        let check_faults = "`gossip list-faults` shows whether a fault cuts them off";
        let (why, next) = if !self.left_out.is_empty() {
            (format!("the aggregation never reached {}", named(&self.left_out)), check_faults)
        } else if partial.is_some() {
            (format!("after {rounds} the other nodes still have no estimate"), check_faults)
        } else {
            (
                format!("after {rounds} their estimates still differ"),
                "raise --rounds; better connected networks need fewer",
            )
        };

        let what = partial.map_or("the nodes do not agree".into(), |partial| {
            format!("only {} agree on {partial}", self.with_estimate())
        });
        Err(Error::failed(what, why, next))
    }
}

/// The aggregate of these initial masses, and the size of floating-point rounding errors in it.
fn aggregate(aggregate: Aggregate, masses: &[Mass]) -> (f64, f64) {
    let values = || masses.iter().map(|mass| mass.value);
    match aggregate {
        Aggregate::Min => (values().fold(f64::INFINITY, f64::min), 0.0),
        Aggregate::Max => (values().fold(f64::NEG_INFINITY, f64::max), 0.0),
        Aggregate::Average | Aggregate::Sum | Aggregate::Count => {
            let whole = sum(masses.iter());
            let size = values().map(f64::abs).sum::<f64>() / whole.weight;
            (whole.value / whole.weight, size * f64::EPSILON)
        }
    }
}

fn sum<'a>(all: impl Iterator<Item = &'a Mass>) -> Mass {
    all.fold(Mass::default(), |sum, one| Mass {
        value: sum.value + one.value,
        weight: sum.weight + one.weight,
    })
}

/// Lists a few nodes by number, or counts many.
fn named(nodes: &[NodeId]) -> String {
    if nodes.len() > NAMED_MAX { count(nodes.len() as u64, "node") } else { nodes_text(nodes) }
}

/// An estimate with six significant digits, enough for comparing.
fn shown(estimate: Option<f64>) -> String {
    estimate.map_or("-".into(), |estimate| digits(estimate, 6))
}

/// Formats a number with `most` significant digits, or its whole integer part, without trailing
/// zeros.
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
    fn numbers_are_rounded_to_significant_digits() {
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
