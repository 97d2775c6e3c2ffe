//! What a reader must know to compare measurements with theory.

use gossip_sim::analysis::summary::Unit;
use gossip_sim::analysis::theory;

use super::metric_format;
use crate::experiment::Comparison;
use crate::experiment::comparison::Prediction;

/// A lower probability of dying out does not show in the printed coverage.
const PROBABILITY_MIN: f64 = 5e-5;
const DIE_OUTS: &str = "The theory for coverage is a mean that includes early die-outs: messages \
    lost near their origin. If these are rare, a few runs often have none, and measure more.";

impl Comparison<'_> {
    /// The remarks that follow the table of predictions. There are none for most models.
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
        let mut notes: Vec<String> = of_coverage.filter_map(note).collect();
        if !notes.is_empty() {
            notes.insert(0, DIE_OUTS.into());
        }
        notes
    }
}
