//! Theoretical predictions, each with its source. A model is omitted if its assumptions do not
//! hold.

use gossip_protocol::{PartnerChoice, RoundPhase};

use crate::simulator::experiment::{Experiment, Until};

mod flood;

pub(super) use flood::flood_copies;

/// The factor by which one round of push-pull averaging reduces the variance, 1/(2√e), for a large
/// network with uniformly chosen partners (Jelasity, Montresor, Babaoglu 2005). It is lower for
/// small networks: by 6 % at 32 nodes.
pub const PUSH_PULL: f64 = 0.303_265_329_856_316_7;

/// The factor by which one round of push-sum reduces the variance (Kempe, Dobra, Gehrke 2003).
#[must_use]
pub fn push_sum(nodes: usize) -> f64 {
    0.5 - 0.5 / nodes.max(1) as f64
}

/// A model's prediction for one metric.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Law {
    /// The name of the metric in [`FIGURES`](super::summary::FIGURES).
    pub figure: &'static str,
    /// The predicted value.
    pub value: f64,
    /// The formula and its source.
    pub source: &'static str,
}

/// The properties of a graph that the models depend on.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Shape {
    /// The number of nodes.
    pub nodes: u32,
    /// The number of links.
    pub links: usize,
    /// The minimum degree.
    pub degree_min: usize,
    /// Whether it is a random regular graph.
    pub is_random_regular: bool,
}

/// Returns the predictions that apply to an experiment on this graph, which may be none.
#[must_use]
pub fn laws(experiment: &Experiment, shape: &Shape) -> Vec<Law> {
    let effect = &experiment.effect;
    let is_plain = experiment.until == Until::Quiet
        && experiment.incidents.is_empty()
        && experiment.links.is_empty()
        && (effect.duplicate, effect.corrupt) == (0.0, 0.0);
    if !is_plain {
        return Vec::new();
    }
    let text = experiment.spreading.strategy.to_string();
    match text.split(':').next() {
        Some("flood") => of_flood(experiment, shape),
        Some("push") => of_push(experiment, shape, &text),
        Some("mongering") => of_mongering(experiment, shape, &text),
        Some("push-pull") => of_push_pull(experiment, shape),
        Some("tree") => of_tree(experiment, shape),
        _ => Vec::new(),
    }
}

fn law(figure: &'static str, value: f64, source: &'static str) -> Law {
    Law { figure, value, source }
}

/// The network size from which the asymptotic models are accurate to about 1 %.
const ASYMPTOTIC_NODES_MIN: u32 = 100;

/// Whether partners are chosen uniformly from a large network, without repair.
fn is_uniform_gossip(experiment: &Experiment, shape: &Shape) -> bool {
    let spreading = &experiment.spreading;
    spreading.partners == PartnerChoice::Everybody
        && !spreading.repair
        && shape.nodes >= ASYMPTOTIC_NODES_MIN
}

/// Reads a numeric parameter from a strategy string such as `push:fanout=3`.
fn number(text: &str, name: &str) -> Option<f64> {
    let mut parts = text.split([':', ',']);
    parts.find_map(|part| part.strip_prefix(name)?.strip_prefix('='))?.parse().ok()
}

fn of_flood(experiment: &Experiment, shape: &Shape) -> Vec<Law> {
    let mut laws = Vec::new();
    if experiment.spreading.partners == PartnerChoice::Everybody {
        return laws;
    }
    let loss = experiment.effect.loss;
    if loss == 0.0 && shape.degree_min >= 2 {
        let copies = 2.0 * shape.links as f64 * f64::from(experiment.relays);
        let copies = copies / f64::from(shape.nodes);
        laws.push(law("copies_per_node", copies, "2·E·R copies over E links (exact)"));
    }
    if shape.is_random_regular
        && shape.nodes >= ASYMPTOTIC_NODES_MIN
        && !experiment.spreading.repair
        && experiment.relays == 1
    {
        let coverage = covered_by_flood(shape.degree_min as f64, loss);
        // The flood may die out near the origin. By symmetry that is as likely as missing a given
        // node, hence the square.
        laws.push(law(
            "coverage",
            coverage * coverage,
            "z², h = (p+(1−p)h)^(d−1): Galton, Watson 1875",
        ));
    }
    laws
}

fn of_push(experiment: &Experiment, shape: &Shape, text: &str) -> Vec<Law> {
    let Some(fanout) = number(text, "fanout").filter(|_| is_uniform_gossip(experiment, shape))
    else {
        return Vec::new();
    };
    let loss = experiment.effect.loss;
    let coverage = final_size(fanout * (1.0 - loss)) * (1.0 - extinction_probability(fanout, loss));
    let source = "z = 1 − e^(−f(1−p)z): Kermack and McKendrick 1927";
    let copies = law("copies_per_node", fanout * coverage, "f copies per node reached (exact)");
    vec![law("coverage", coverage, source), copies]
}

fn of_mongering(experiment: &Experiment, shape: &Shape, text: &str) -> Vec<Law> {
    let is_plain = text.contains(":mode=push,stop=counter,feedback=yes,digest=no,");
    let at_any_time = experiment.spreading.rounds == RoundPhase::Random;
    let applies = is_plain
        && at_any_time
        && is_uniform_gossip(experiment, shape)
        && experiment.effect.loss == 0.0;
    let k = number(text, "k").filter(|_| applies);
    // The residue s solves the same equation.
    let source = "residue s = e^(−(k+1)(1−s)): Demers et al. 1987";
    k.map(|k| law("coverage", final_size(k + 1.0), source)).into_iter().collect()
}

fn of_push_pull(experiment: &Experiment, shape: &Shape) -> Vec<Law> {
    let is_aligned = experiment.spreading.rounds == RoundPhase::Aligned;
    if !is_aligned || !is_uniform_gossip(experiment, shape) || experiment.effect.loss > 0.0 {
        return Vec::new();
    }
    let nodes = f64::from(shape.nodes);
    let rounds = nodes.log(3.0) + nodes.ln().log2();
    vec![law("rounds", rounds, "log₃ n + log₂ ln n: Karp et al. 2000")]
}

fn of_tree(experiment: &Experiment, shape: &Shape) -> Vec<Law> {
    // The warm-up must have built the tree.
    if experiment.warm_up == 0 || experiment.from.is_none() || experiment.effect.loss > 0.0 {
        return Vec::new();
    }
    let nodes = f64::from(shape.nodes);
    let source = "n − 1 copies along a tree: Leitão et al. 2007";
    vec![law("copies_per_node", (nodes - 1.0) / nodes, source)]
}

/// The final size of an epidemic with reproduction number `r`: the positive solution of z = 1 −
/// e^(−rz), or 0 if r ≤ 1.
fn final_size(r: f64) -> f64 {
    let mut z = 1.0;
    for _ in 0..10_000 {
        z = 1.0 - (-r * z).exp();
    }
    if r > 1.0 { z } else { 0.0 }
}

/// The probability that a message dies out early, for fanout f and loss rate p: q = (p + (1 −
/// p)q)^f.
fn extinction_probability(fanout: f64, loss: f64) -> f64 {
    (0..10_000).fold(0.0, |q, _| (loss + (1.0 - loss) * q).powf(fanout))
}

/// The coverage of a flood on a random d-regular graph with loss rate p. A link fails to deliver
/// the message with probability h = (p + (1 − p)h)^(d − 1).
fn covered_by_flood(degree: f64, loss: f64) -> f64 {
    let mut nobody = 0.0;
    let silent = |nobody: f64| loss + (1.0 - loss) * nobody;
    for _ in 0..10_000 {
        nobody = silent(nobody).powf(degree - 1.0);
    }
    1.0 - silent(nobody).powf(degree)
}

#[cfg(test)]
mod tests {
    use gossip_protocol::{Effect, Spreading};

    use super::*;

    const RANDOM_3: Shape =
        Shape { nodes: 1_000, links: 1_500, degree_min: 3, is_random_regular: true };

    fn of(strategy: &str, change: impl FnOnce(&mut Experiment)) -> Vec<(&'static str, f64)> {
        let strategy = strategy.parse().unwrap();
        let partners = PartnerChoice::Everybody;
        let spreading = Spreading { strategy, partners, repair: false, ..Spreading::default() };
        let mut experiment = Experiment { spreading, ..Experiment::default() };
        change(&mut experiment);
        laws(&experiment, &RANDOM_3).into_iter().map(|law| (law.figure, law.value)).collect()
    }

    fn assert_near(laws: &[(&str, f64)], expected: &[(&str, f64)]) {
        assert_eq!(laws.len(), expected.len(), "{laws:?}");
        for ((figure, value), (other, near)) in laws.iter().zip(expected) {
            assert!(figure == other && (value - near).abs() < 1e-3, "{laws:?}, not {expected:?}");
        }
    }

    /// The numbers are those that independent programs found.
    #[test]
    fn laws_have_their_known_values() {
        let same = |_: &mut Experiment| {};
        assert_near(
            &of("push:fanout=3", same),
            &[("coverage", 0.9405), ("copies_per_node", 2.8214)],
        );
        assert_near(&of("mongering", same), &[("coverage", 1.0 - 0.2032)]);
        assert_near(&of("mongering:k=2", same), &[("coverage", 1.0 - 0.0595)]);
        let aligned = |it: &mut Experiment| it.spreading.rounds = RoundPhase::Aligned;
        assert_near(&of("push-pull", aligned), &[("rounds", 9.076)]);
        let lossy = |it: &mut Experiment| {
            it.spreading.partners = PartnerChoice::Neighbours;
            it.effect = Effect { loss: 0.2, ..Effect::default() };
        };
        assert_near(&of("flood", lossy), &[("coverage", 0.969)]);
        let plain = |it: &mut Experiment| it.spreading.partners = PartnerChoice::Neighbours;
        assert_near(&of("flood", plain), &[("copies_per_node", 3.0), ("coverage", 1.0)]);
    }

    #[test]
    fn where_its_conditions_are_not_met_there_is_no_law() {
        let repaired = |it: &mut Experiment| it.spreading.repair = true;
        let near = |it: &mut Experiment| it.spreading.partners = PartnerChoice::Neighbours;
        let aligned = |it: &mut Experiment| it.spreading.rounds = RoundPhase::Aligned;
        assert_near(&of("push", repaired), &[]);
        assert_near(&of("push", near), &[]);
        assert_near(&of("mongering", aligned), &[]);
        assert_near(&of("mongering:mode=pull", |_| {}), &[]);
        assert_near(&of("tree", |_| {}), &[]);
    }

    #[test]
    fn a_decimal_digit_takes_push_sum_some_seven_rounds() {
        // The error is the square root of the variance.
        let rounds = 2.0 / -push_sum(1_000_000).log10();
        assert!((rounds - 6.64).abs() < 0.01, "{rounds}");
        assert!((PUSH_PULL - 0.5 * (-0.5f64).exp()).abs() < 1e-15);
    }
}
