//! What a reader must know to compare measurements with theory.

use std::collections::BTreeSet;

use gossip_sim::analysis::run_metrics::Unit;
use gossip_sim::analysis::theory;

use super::metric_format;
use crate::experiment::Comparison;
use crate::experiment::comparison::Prediction;

/// A lower probability of dying out does not show in the printed coverage.
const PROBABILITY_MIN: f64 = 5e-5;
const DIE_OUTS: &str = "The theory for coverage is a mean that includes early die-outs: messages \
    lost near their origin. If these are rare, a few runs often have none, and measure more.";
/// The symbols in the formulas of [`theory::laws`].
const SYMBOLS: [(&str, &str); 11] = [
    ("n", "the number of nodes"),
    ("E", "the number of links"),
    ("d", "the number of links per node"),
    ("R", "the relays limit"),
    ("f", "the fanout"),
    ("k", "the number of needless contacts after which a node stops"),
    ("p", "the fraction of datagrams lost"),
    ("z", "the coverage of a message that does not die out early"),
    ("h", "the probability that a neighbour's other links all fail, so z = 1 − (p+(1−p)h)^d"),
    ("s", "the fraction of nodes never reached"),
    ("e", "Euler's number"),
];

/// Defines the symbols that occur in these formulas, if any do.
fn symbols<'a>(formulas: impl Iterator<Item = &'a str>) -> Option<String> {
    let words: BTreeSet<&str> =
        formulas.flat_map(|formula| formula.split(|c: char| !c.is_alphabetic())).collect();
    let used = SYMBOLS.iter().filter(|(symbol, _)| words.contains(symbol));
    let definitions: Vec<String> = used.map(|(symbol, it)| format!("{symbol} is {it}")).collect();
    (!definitions.is_empty()).then(|| format!("{}.", definitions.join("; ")))
}

impl Comparison<'_> {
    fn subject(&self, prediction: &Prediction) -> String {
        let values = &self.cases[prediction.case].labels;
        if values.is_empty() { "Here".into() } else { format!("With {}", values.join(", ")) }
    }

    /// If the theory for coverage lies outside the measured interval, names a cause of that size.
    fn explain_gap(&self, prediction: &Prediction) -> Option<String> {
        let Prediction { case, summary, law } = prediction;
        let interval = summary.interval?;
        let shape = self.shapes[*case]?;
        let gap_to = |value: f64| (interval.low - value).max(value - interval.high);
        let die_out = theory::die_out(&self.cases[*case].experiment(0).ok()?, &shape);
        let without_die_outs = die_out.map_or(law.value, |it| it.coverage.max(law.value));
        let gap = gap_to(summary.estimate.mean.clamp(law.value, without_die_outs));

        let cause = if gap_to(law.value) < PROBABILITY_MIN {
            return None;
        } else if gap <= 0.0 {
            "fewer messages died out than on average"
        } else if gap * f64::from(shape.nodes) <= 2.0 {
            "apart from die-outs, the gap is at most two nodes, and the theory is for very many"
        } else if law.value < 0.5 {
            "near or below the epidemic threshold, it holds only for far more nodes"
        } else {
            "die-outs and size do not explain that, so try more seeds"
        };

        Some(format!(
            "{}: the theory lies outside the interval; {cause}.",
            self.subject(prediction)
        ))
    }

    /// The remarks that follow the table of predictions.
    pub(crate) fn theory_notes(&self) -> Vec<String> {
        let percent = |fraction| metric_format::value(Unit::Share, fraction);
        let note = |prediction: &Prediction| {
            let case = &self.cases[prediction.case];
            let shape = self.shapes[prediction.case]?;
            let die_out = theory::die_out(&case.experiment(0).ok()?, &shape)?;

            // Below the epidemic threshold, dying out is the rule.
            let is_notable =
                die_out.probability >= PROBABILITY_MIN && die_out.coverage > PROBABILITY_MIN;
            let name = self.subject(prediction);
            is_notable.then(|| {
                let probability = percent(die_out.probability);
                let coverage = percent(die_out.coverage);
                format!(
                    "{name}: {probability} of messages die out, and the others reach {coverage}."
                )
            })
        };

        let of_coverage = self.predictions.iter().filter(|it| it.law.figure == "coverage");
        let mut notes: Vec<String> = of_coverage.clone().filter_map(note).collect();
        if !notes.is_empty() {
            notes.insert(0, DIE_OUTS.into());
        }
        notes.extend(of_coverage.filter_map(|it| self.explain_gap(it)));

        let symbols = symbols(self.predictions.iter().map(|it| it.law.source));
        symbols.into_iter().chain(notes).collect()
    }
}
