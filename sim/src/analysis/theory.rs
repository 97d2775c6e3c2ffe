//! Theoretical predictions, each with its source.
//!
//! A [`Law`] is one model's prediction for one metric, and a [`Shape`] holds the properties of the
//! graph that the models need. A model is omitted if its assumptions do not hold.

use std::time::Duration;

use gossip_protocol::{PartnerChoice, RoundPhase};

use crate::simulator::experiment::{Experiment, Until};

mod flood;

pub(super) use flood::flood_copies;

/// The factor by which one round of push-pull averaging reduces the variance, 1/(2√e), for a large
/// network with uniformly chosen partners (Jelasity, Montresor, Babaoglu 2005). It is lower for
/// small networks: by 6 % at 32 nodes.
#[doc(hidden)]
pub const PUSH_PULL: f64 = 0.303_265_329_856_316_7;

/// The factor by which one round of push-sum reduces the variance (Kempe, Dobra, Gehrke 2003).
#[doc(hidden)]
#[must_use]
pub fn push_sum(nodes: usize) -> f64 {
    0.5 - 0.5 / nodes.max(1) as f64
}

/// A theoretical prediction: the value that one model gives for one metric.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Law {
    /// The name of the metric in [`metrics`](super::run_metrics::metrics).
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
    // All models assume a run that continues until spreading ends, on identical links, with no
    // scheduled events and without duplication, corruption or a hop limit.
    let strategy_text = experiment.spreading.strategy.to_string();
    let is_modelled = experiment.until == Until::Quiet
        && experiment.incidents.is_empty()
        && experiment.links.is_empty()
        && parameter(&strategy_text, "ttl").is_none()
        && (effect.duplicate, effect.corrupt) == (0.0, 0.0);
    if !is_modelled || experiment.has_short_rounds() {
        return Vec::new();
    }

    match strategy_text.split(':').next() {
        Some("flood") => flood_predictions(experiment, shape),
        Some("push") => push_predictions(experiment, shape, &strategy_text),
        Some("mongering") => mongering_predictions(experiment, shape, &strategy_text),
        Some("push-pull") => push_pull_predictions(experiment, shape),
        Some("tree") => tree_predictions(experiment, shape),
        _ => Vec::new(),
    }
}

/// The prediction of a model in which a message either dies out near its origin or spreads widely.
/// The expected coverage over both outcomes is `(1 − probability) · coverage`.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
#[doc(hidden)]
pub struct DieOut {
    /// The probability that a message dies out early.
    pub probability: f64,
    /// The coverage of a message that does not die out early.
    pub coverage: f64,
}

/// Returns the two factors of the coverage that [`laws`] predicts: how likely a message is to die
/// out early, and its coverage otherwise. Returns `None` if no such model applies.
#[doc(hidden)]
#[must_use]
pub fn die_out(experiment: &Experiment, shape: &Shape) -> Option<DieOut> {
    // The model applies only if there is a prediction for the coverage.
    laws(experiment, shape).into_iter().find(|prediction| prediction.figure == "coverage")?;
    let strategy_text = experiment.spreading.strategy.to_string();
    let loss = experiment.effect.loss;
    match strategy_text.split(':').next()? {
        "flood" => Some(DieOut::of_flood(shape.degree_min as f64, loss)),
        "push" => Some(DieOut::of_push(parameter(&strategy_text, "fanout")?, loss)),
        _ => None,
    }
}

impl DieOut {
    /// A flood dies out if all links of the origin fail, and misses a node if all links of that
    /// node fail. By symmetry, the two are equally likely.
    fn of_flood(degree: f64, loss: f64) -> Self {
        let coverage = flood_coverage(degree, loss);
        Self { probability: 1.0 - coverage, coverage }
    }

    fn of_push(fanout: f64, loss: f64) -> Self {
        let coverage = final_size(fanout * (1.0 - loss));
        Self { probability: extinction_probability(fanout, loss), coverage }
    }

    fn mean_coverage(self) -> f64 {
        (1.0 - self.probability) * self.coverage
    }
}

/// Returns an upper bound on any strategy's coverage, as a step function of time from 0.
///
/// If every node has d links, at most 1 + d + d(d − 1) + … nodes are within k hops of the origin
/// (the Moore bound). Returns `None` unless copies follow the links of a regular graph, all of
/// which have the same delay, and no event changes them.
#[doc(hidden)]
#[must_use]
pub fn coverage_bound(experiment: &Experiment, shape: &Shape) -> Option<Vec<(Duration, f64)>> {
    let nodes = u64::from(shape.nodes);
    let degree = shape.degree_min as u64;
    let is_regular = nodes * degree == 2 * shape.links as u64;
    // Heavy loss makes neighbours look dead, and healing then changes the links.
    let is_lossless = experiment.effect.loss + experiment.effect.corrupt == 0.0;
    let keeps_links = !experiment.spreading.healing || is_lossless;
    let applies = degree >= 2
        && is_regular
        && experiment.spreading.partners == PartnerChoice::Neighbours
        && experiment.incidents.is_empty()
        && experiment.links.is_empty()
        && experiment.hop_times.is_empty()
        && keeps_links;
    if !applies {
        return None;
    }

    let mut reached = 1;
    // `frontier` is the most nodes that the next hop can add.
    let mut frontier = degree;
    let mut bound = vec![(Duration::ZERO, 1.0 / nodes as f64)];
    while reached < nodes {
        reached = nodes.min(reached + frontier);
        frontier = nodes.min(frontier * (degree - 1));
        bound.push((experiment.latency * bound.len() as u32, reached as f64 / nodes as f64));
    }
    Some(bound)
}

fn prediction(metric: &'static str, value: f64, source: &'static str) -> Law {
    Law { figure: metric, value, source }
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
fn parameter(strategy_text: &str, name: &str) -> Option<f64> {
    let mut parts = strategy_text.split([':', ',']);
    parts.find_map(|part| part.strip_prefix(name)?.strip_prefix('='))?.parse().ok()
}

fn flood_predictions(experiment: &Experiment, shape: &Shape) -> Vec<Law> {
    let mut predictions = Vec::new();
    if experiment.spreading.partners == PartnerChoice::Everybody {
        return predictions;
    }

    let loss = experiment.effect.loss;
    if loss == 0.0 && shape.degree_min >= 2 {
        let copies = 2.0 * shape.links as f64 * f64::from(experiment.relays);
        let copies = copies / f64::from(shape.nodes);
        predictions.push(prediction(
            "copies_per_node",
            copies,
            "2·E·R copies over E links (exact)",
        ));
    }

    if shape.is_random_regular
        && shape.nodes >= ASYMPTOTIC_NODES_MIN
        && !experiment.spreading.repair
        && experiment.relays == 1
    {
        predictions.push(prediction(
            "coverage",
            DieOut::of_flood(shape.degree_min as f64, loss).mean_coverage(),
            "z², h = (p+(1−p)h)^(d−1): Galton, Watson 1875",
        ));
    }

    predictions
}

fn push_predictions(experiment: &Experiment, shape: &Shape, strategy_text: &str) -> Vec<Law> {
    let Some(fanout) =
        parameter(strategy_text, "fanout").filter(|_| is_uniform_gossip(experiment, shape))
    else {
        return Vec::new();
    };
    let loss = experiment.effect.loss;
    let coverage = DieOut::of_push(fanout, loss).mean_coverage();
    let source = "z = 1 − e^(−f(1−p)z): Kermack and McKendrick 1927";
    let copies =
        prediction("copies_per_node", fanout * coverage, "f copies per node reached (exact)");
    vec![prediction("coverage", coverage, source), copies]
}

fn mongering_predictions(experiment: &Experiment, shape: &Shape, strategy_text: &str) -> Vec<Law> {
    let is_basic_variant = strategy_text
        .contains(":mode=push,stop=counter,feedback=yes,digest=no,")
        && parameter(strategy_text, "fanout").is_none_or(|fanout| fanout == 1.0);
    let is_asynchronous = experiment.spreading.rounds == RoundPhase::Random;
    let applies = is_basic_variant
        && is_asynchronous
        && is_uniform_gossip(experiment, shape)
        && experiment.effect.loss == 0.0;
    let k = parameter(strategy_text, "k").filter(|_| applies);
    // With z = 1 − s and r = k + 1, the equation for the residue s is that of `final_size`.
    let source = "residue s = e^(−(k+1)(1−s)): Demers et al. 1987";
    k.map(|k| prediction("coverage", final_size(k + 1.0), source)).into_iter().collect()
}

fn push_pull_predictions(experiment: &Experiment, shape: &Shape) -> Vec<Law> {
    let is_aligned = experiment.spreading.rounds == RoundPhase::Aligned;
    if !is_aligned || !is_uniform_gossip(experiment, shape) || experiment.effect.loss > 0.0 {
        return Vec::new();
    }
    let nodes = f64::from(shape.nodes);
    let rounds = nodes.log(3.0) + nodes.ln().log2();
    vec![prediction("rounds", rounds, "log₃ n + log₂ ln n: Karp et al. 2000")]
}

fn tree_predictions(experiment: &Experiment, shape: &Shape) -> Vec<Law> {
    // The prediction needs a finished tree for the origin: a warm-up, a fixed origin and no loss.
    if experiment.warm_up == 0 || experiment.from.is_none() || experiment.effect.loss > 0.0 {
        return Vec::new();
    }
    let nodes = f64::from(shape.nodes);
    let source = "n − 1 copies along a tree: Leitão et al. 2007";
    vec![prediction("copies_per_node", (nodes - 1.0) / nodes, source)]
}

/// The number of fixed-point iterations used to solve the equations below.
const ITERATIONS: u32 = 10_000;

/// The final size of an epidemic with reproduction number `r`: the positive solution of
/// z = 1 − e^(−rz), or 0 if r ≤ 1.
fn final_size(r: f64) -> f64 {
    let mut z = 1.0;
    for _ in 0..ITERATIONS {
        z = 1.0 - (-r * z).exp();
    }
    if r > 1.0 { z } else { 0.0 }
}

/// The probability q that a message dies out early, for fanout f and loss rate p: the smallest
/// solution of q = (p + (1 − p)q)^f.
fn extinction_probability(fanout: f64, loss: f64) -> f64 {
    (0..ITERATIONS).fold(0.0, |q, _| (loss + (1.0 - loss) * q).powf(fanout))
}

/// The coverage of a flood on a random d-regular graph with loss rate p.
///
/// Let h be the probability that a neighbour gets the message over none of its other d − 1 links. A
/// link fails to deliver if its copy is lost or the neighbour has none to send, which has
/// probability p + (1 − p)h. So h = (p + (1 − p)h)^(d − 1), and a node is missed if all its d links
/// fail.
fn flood_coverage(degree: f64, loss: f64) -> f64 {
    let mut h = 0.0;
    let link_fails = |h: f64| loss + (1.0 - loss) * h;
    for _ in 0..ITERATIONS {
        h = link_fails(h).powf(degree - 1.0);
    }
    1.0 - link_fails(h).powf(degree)
}

#[cfg(test)]
mod tests {
    use gossip_protocol::{Effect, Spreading};

    use super::*;

    const RANDOM_3: Shape =
        Shape { nodes: 1_000, links: 1_500, degree_min: 3, is_random_regular: true };

    /// The predictions for a strategy with uniform partners and no repair, after `change` has
    /// adjusted that experiment.
    fn predict(strategy: &str, change: impl FnOnce(&mut Experiment)) -> Vec<(&'static str, f64)> {
        let strategy = strategy.parse().unwrap();
        let partners = PartnerChoice::Everybody;
        let spreading = Spreading { strategy, partners, repair: false, ..Spreading::default() };
        let mut experiment = Experiment { spreading, ..Experiment::default() };
        change(&mut experiment);
        laws(&experiment, &RANDOM_3)
            .into_iter()
            .map(|prediction| (prediction.figure, prediction.value))
            .collect()
    }

    fn assert_near(actual: &[(&str, f64)], expected: &[(&str, f64)]) {
        assert_eq!(actual.len(), expected.len(), "{actual:?}");
        for ((name, value), (expected_name, expected_value)) in actual.iter().zip(expected) {
            assert!(
                name == expected_name && (value - expected_value).abs() < 1e-3,
                "{actual:?}, not {expected:?}"
            );
        }
    }

    /// The expected values were computed by independent programs.
    #[test]
    fn predictions_match_known_values() {
        let unchanged = |_: &mut Experiment| {};
        assert_near(
            &predict("push:fanout=3", unchanged),
            &[("coverage", 0.9405), ("copies_per_node", 2.8214)],
        );
        assert_near(&predict("mongering", unchanged), &[("coverage", 1.0 - 0.2032)]);
        assert_near(&predict("mongering:k=2", unchanged), &[("coverage", 1.0 - 0.0595)]);
        let aligned = |it: &mut Experiment| it.spreading.rounds = RoundPhase::Aligned;
        assert_near(&predict("push-pull", aligned), &[("rounds", 9.076)]);
        let lossy = |it: &mut Experiment| {
            it.spreading.partners = PartnerChoice::Neighbours;
            it.effect = Effect { loss: 0.2, ..Effect::default() };
        };
        assert_near(&predict("flood", lossy), &[("coverage", 0.969)]);
        let plain = |it: &mut Experiment| it.spreading.partners = PartnerChoice::Neighbours;
        assert_near(&predict("flood", plain), &[("copies_per_node", 3.0), ("coverage", 1.0)]);
    }

    #[test]
    fn no_prediction_outside_assumptions() {
        let repaired = |it: &mut Experiment| it.spreading.repair = true;
        let neighbours = |it: &mut Experiment| it.spreading.partners = PartnerChoice::Neighbours;
        let aligned = |it: &mut Experiment| it.spreading.rounds = RoundPhase::Aligned;
        assert_near(&predict("push", repaired), &[]);
        assert_near(&predict("push", neighbours), &[]);
        assert_near(&predict("mongering", aligned), &[]);
        assert_near(&predict("mongering:mode=pull", |_| {}), &[]);
        assert_near(&predict("mongering:fanout=2", |_| {}), &[]);
        assert_near(&predict("tree", |_| {}), &[]);
        assert_near(&predict("push:ttl=3", |_| {}), &[]);
        assert_near(&predict("flood:ttl=3", neighbours), &[]);
    }

    #[test]
    fn predicted_coverage_includes_early_die_outs() {
        let spreading = Spreading { repair: false, ..Spreading::default() };
        let effect = Effect { loss: 0.2, ..Effect::default() };
        let mut experiment = Experiment { spreading, effect, ..Experiment::default() };
        // h = 1/16, so all three links of the origin fail with probability (0.2 + 0.8 h)³ = 1/64.
        let DieOut { probability, coverage } = die_out(&experiment, &RANDOM_3).unwrap();
        assert!((probability - 1.0 / 64.0).abs() < 1e-9 && (coverage - 63.0 / 64.0).abs() < 1e-9);
        experiment.spreading.repair = true;
        assert_eq!(die_out(&experiment, &RANDOM_3), None);
    }

    #[test]
    fn flood_respects_coverage_bound() {
        use crate::topology::{Kind, build};
        for (kind, degree) in [(Kind::Circular, 2), (Kind::Random { degree: Some(4) }, 4)] {
            let (graph, _) = build(kind, 60, 1).unwrap();
            let shape = Shape { nodes: 60, links: 30 * degree, degree_min: degree, ..RANDOM_3 };
            let spread = Experiment::default().run(&graph).unwrap().spread;
            for (time, bound) in coverage_bound(&Experiment::default(), &shape).unwrap() {
                let coverage = spread.coverage_after(time);
                // A ring attains the bound exactly.
                assert!(coverage == bound || (degree > 2 && coverage < bound), "{kind}, {time:?}");
            }
        }
        // One extra link makes the graph irregular.
        assert_eq!(
            coverage_bound(&Experiment::default(), &Shape { links: 1_501, ..RANDOM_3 }),
            None
        );
    }

    #[test]
    fn convergence_rates_match_known_values() {
        // The error is the square root of the variance, so one decimal digit takes about 7 rounds.
        let rounds = 2.0 / -push_sum(1_000_000).log10();
        assert!((rounds - 6.64).abs() < 0.01, "{rounds}");
        assert!((PUSH_PULL - 0.5 * (-0.5f64).exp()).abs() < 1e-15);
    }
}
