//! What a reader must know to compare measurements with theory.

use std::collections::BTreeSet;

use gossip_sim::analysis::summary::Unit;
use gossip_sim::analysis::theory;

use super::metric_format;
use crate::experiment::Comparison;
use crate::experiment::comparison::Prediction;

/// A lower probability of dying out does not show in the printed coverage.
const PROBABILITY_MIN: f64 = 5e-5;
const DIE_OUTS: &str = "The theory for coverage is a mean that includes early die-outs: messages \
    lost near their origin. If these are rare, a few runs often have none, and measure more.";
const OUTSIDE: &str = "A theory for coverage lies outside its interval. It is the limit for very many \
    nodes, from which 100 nodes differ by up to about 1 %. Also, 1 interval in 20 misses by chance.";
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
    /// The remarks that follow the table of predictions.
    pub(crate) fn theory_notes(&self) -> Vec<String> {
        let percent = |fraction| metric_format::value(Unit::Share, fraction);
        let note = |prediction: &Prediction| {
            let (case, shape) = (&self.cases[prediction.case], self.shapes[prediction.case]?);
            let die_out = theory::die_out(&case.experiment(0).ok()?, &shape)?;
            // Below the epidemic threshold, dying out is the rule.
            let is_notable =
                die_out.probability >= PROBABILITY_MIN && die_out.coverage > PROBABILITY_MIN;
            let name = if case.values.is_empty() {
                "Here".into()
            } else {
                format!("With {}", case.values.join(", "))
            };
            is_notable.then(|| {
                let (probability, coverage) =
                    (percent(die_out.probability), percent(die_out.coverage));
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
        let is_outside = |Prediction { summary, law, .. }: &&Prediction| {
            summary.interval.is_some_and(|it| !(it.low..=it.high).contains(&law.value))
        };
        notes.extend(of_coverage.clone().find(is_outside).map(|_| OUTSIDE.into()));
        let symbols = symbols(self.predictions.iter().map(|it| it.law.source));
        symbols.into_iter().chain(notes).collect()
    }
}
