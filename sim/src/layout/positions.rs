//! Node positions: a ring is drawn as a circle, and any other graph so that distances in the
//! picture approximate distances in hops.
//!
//! The unit is the diameter of an ordinary node, the origin is the centre, and y points down. The
//! layout is deterministic, so all pictures of one network look alike.
//!
//! The method is stress minimisation by stochastic gradient descent (Zheng, Pawar and Goodman,
//! "Graph drawing by stochastic gradient descent", 2018): pairs of nodes are moved towards their
//! hop distance, in random order and with a decreasing step. Overlapping nodes are then pushed
//! apart.

use std::f64::consts::PI;

use crate::topology::measure::hops;
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::{self, SliceRandom};
use rand::{RngExt, SeedableRng};

/// A position `(x, y)`, with y pointing down.
pub type Position = (f64, f64);

/// The maximum number of node pairs, which takes about a second. In larger graphs, each node is
/// paired with a random sample of the others.
const PAIRS_MAX: usize = 1_000_000;

/// The number of rounds, each of which moves every pair once.
const ROUNDS: i32 = 40;

/// The step size of the last round. The step size of the first round is large enough to move even
/// the most distant pair all the way to its target distance.
const LAST_STEP: f64 = 0.1;

/// The gap that is left between two nodes.
const GAP: f64 = 0.35;

/// The average spacing of nodes, in diameters: enough to keep links visible.
const SPACING: f64 = 2.3;

/// The extra hop distance assumed between nodes in different components.
const COMPONENT_GAP_HOPS: u32 = 2;

/// The maximum number of passes that push overlapping nodes apart.
const PUSH_PASSES_MAX: u32 = 500;

/// Returns positions on a circle, clockwise from the top.
pub(super) fn ring(count: usize) -> Vec<Position> {
    if count < 2 {
        return vec![(0.0, 0.0); count];
    }
    let step = 2.0 * PI / count as f64;
    // Choose the radius so that the chord between neighbours is one diameter plus `gap`.
    let gap = if count <= 64 { 0.75 } else { 0.35 };
    let radius = ((1.0 + gap) / (2.0 * (step / 2.0).sin())).max(2.5);
    let position = |index| {
        let (sin, cos) = (step * index as f64).sin_cos();
        (radius * sin, -radius * cos)
    };
    (0..count).map(position).collect()
}

/// Lays out nodes with the given diameters. `links` holds node indices, each link once.
///
/// A graph that is a single cycle is drawn as a circle.
pub(super) fn spread(diameters: &[f64], links: &[(usize, usize)]) -> Vec<Position> {
    let neighbours = neighbours(diameters.len(), links);
    if let Some(order) = cycle_order(&neighbours) {
        let mut positions = vec![(0.0, 0.0); order.len()];
        for (position, node) in ring(order.len()).into_iter().zip(order) {
            positions[node] = position;
        }
        return positions;
    }

    // A fixed seed, so that the layout depends only on the graph.
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
    let mut pairs = pairs(&neighbours, &mut rng);
    // Start from distinct random positions in a square.
    let mut anywhere = || (rng.random_range(-1.0..1.0), rng.random_range(-1.0..1.0));
    let mut positions: Vec<Position> = diameters.iter().map(|_| anywhere()).collect();
    descend(&mut positions, &mut pairs, &mut rng);

    scale_to_diameters(&mut positions, diameters);
    rotate_to_horizontal(&mut positions);
    push_apart(&mut positions, diameters);
    centre(&mut positions);
    positions
}

/// Two nodes, and how many hops they are apart.
type Pair = (usize, usize, f64);

fn neighbours(count: usize, links: &[(usize, usize)]) -> Vec<Vec<usize>> {
    let mut neighbours = vec![Vec::new(); count];
    for &(a, b) in links {
        neighbours[a].push(b);
        neighbours[b].push(a);
    }
    neighbours
}

/// Returns the nodes in cycle order if the graph is a single cycle.
fn cycle_order(neighbours: &[Vec<usize>]) -> Option<Vec<usize>> {
    if neighbours.len() < 3 || neighbours.iter().any(|list| list.len() != 2) {
        return None;
    }
    let mut previous = 0;
    let mut current = neighbours[0][0];
    let mut order = vec![0];
    while current != 0 {
        order.push(current);
        let next = neighbours[current].iter().copied().find(|next| *next != previous)?;
        previous = current;
        current = next;
    }
    (order.len() == neighbours.len()).then_some(order)
}

/// Returns all pairs of nodes, or a uniform sample if there are more than [`PAIRS_MAX`].
fn pairs(neighbours: &[Vec<usize>], rng: &mut Xoshiro256PlusPlus) -> Vec<Pair> {
    let count = neighbours.len();
    let all = count * count.saturating_sub(1) / 2;
    let mut pairs = Vec::with_capacity(all.min(PAIRS_MAX));
    for node in 0..count {
        let hops = hops(neighbours, [node]);
        let disconnected = hops.iter().flatten().max().unwrap_or(&0) + COMPONENT_GAP_HOPS;
        let mut add = |other: usize| {
            pairs.push((node, other, f64::from(hops[other].unwrap_or(disconnected))));
        };

        if all <= PAIRS_MAX {
            (node + 1..count).for_each(add);
        } else {
            let others = seq::index::sample(rng, count, PAIRS_MAX / count);
            others.iter().filter(|other| *other != node).for_each(&mut add);
            // Linked nodes are always paired.
            neighbours[node].iter().copied().filter(|next| *next > node).for_each(add);
        }
    }
    pairs
}

/// Runs the gradient descent, with a step size that decays exponentially to [`LAST_STEP`].
fn descend(positions: &mut [Position], pairs: &mut [Pair], rng: &mut Xoshiro256PlusPlus) {
    let farthest = pairs.iter().map(|&(_, _, hops)| hops).fold(1.0, f64::max);
    let first_step = farthest * farthest;
    let shrink = (LAST_STEP / first_step).ln() / f64::from(ROUNDS - 1);

    for round in 0..ROUNDS {
        let step = first_step * (shrink * f64::from(round)).exp();
        pairs.shuffle(rng);
        for &(a, b, hops) in &*pairs {
            let (x, y) = (positions[a].0 - positions[b].0, positions[a].1 - positions[b].1);
            let length = x.hypot(y).max(1e-9);
            // Near pairs count more: the weight of a pair is 1 / hops².
            let fraction = (step / (hops * hops)).min(1.0) * (length - hops) / (2.0 * length);
            positions[a] = (positions[a].0 - fraction * x, positions[a].1 - fraction * y);
            positions[b] = (positions[b].0 + fraction * x, positions[b].1 + fraction * y);
        }
    }
}

/// Scales positions from hops to diameters.
fn scale_to_diameters(positions: &mut [Position], diameters: &[f64]) {
    let ((left, top), (right, bottom)) = extent(positions);
    let area = (right - left).max(1.0) * (bottom - top).max(1.0);
    let wanted: f64 = diameters.iter().map(|diameter| (SPACING * diameter).powi(2)).sum();
    // The lower bound keeps links visible in small graphs.
    let scale = (wanted / area).sqrt().max(SPACING);
    for position in positions {
        *position = (position.0 * scale, position.1 * scale);
    }
}

/// Rotates the layout so that its long axis is horizontal, to suit wide screens.
fn rotate_to_horizontal(positions: &mut [Position]) {
    let (xx, yy, xy) = positions
        .iter()
        .fold((0.0, 0.0, 0.0), |(xx, yy, xy), (x, y)| (xx + x * x, yy + y * y, xy + x * y));
    // The angle of the principal axis, from the second moments.
    let (sin, cos) = (0.5 * f64::atan2(2.0 * xy, xx - yy)).sin_cos();
    for position in positions {
        *position = (position.0 * cos + position.1 * sin, position.1 * cos - position.0 * sin);
    }
}

/// Pushes overlapping nodes apart, for a bounded number of passes.
fn push_apart(positions: &mut [Position], diameters: &[f64]) {
    let mut order: Vec<usize> = (0..positions.len()).collect();
    let widest = diameters.iter().copied().fold(1.0, f64::max) + GAP;

    for _ in 0..PUSH_PASSES_MAX {
        let mut moved = false;
        order.sort_by(|a, b| positions[*a].0.total_cmp(&positions[*b].0));
        for (rank, &a) in order.iter().enumerate() {
            // The nodes are sorted by x, so stop at the first that is too far to the right.
            let near =
                order[rank + 1..].iter().take_while(|b| positions[**b].0 - positions[a].0 < widest);
            for &b in near.collect::<Vec<_>>() {
                moved |= push(positions, a, b, (diameters[a] + diameters[b]) / 2.0 + GAP);
            }
        }

        if !moved {
            return;
        }
    }
}

/// Moves two nodes at least `wanted` apart. Returns whether they were moved.
fn push(positions: &mut [Position], a: usize, b: usize, wanted: f64) -> bool {
    let (x, y) = (positions[a].0 - positions[b].0, positions[a].1 - positions[b].1);
    let length = x.hypot(y);
    if length > wanted - 1e-3 {
        return false;
    }
    // The unit vector from `b` to `a`. Coincident nodes are separated horizontally.
    let (x, y) = if length > 1e-9 { (x / length, y / length) } else { (1.0, 0.0) };
    let half = (wanted - length) / 2.0;
    positions[a] = (positions[a].0 + half * x, positions[a].1 + half * y);
    positions[b] = (positions[b].0 - half * x, positions[b].1 - half * y);
    true
}

fn centre(positions: &mut [Position]) {
    let ((left, top), (right, bottom)) = extent(positions);
    let (x, y) = ((left + right) / 2.0, (top + bottom) / 2.0);
    for position in positions {
        *position = (position.0 - x, position.1 - y);
    }
}

/// Returns the top left and bottom right corners of the bounding box.
#[must_use]
pub fn extent(positions: &[Position]) -> (Position, Position) {
    let Some(&first) = positions.first() else { return ((0.0, 0.0), (0.0, 0.0)) };
    positions.iter().fold((first, first), |(low, high), position| {
        let low = (low.0.min(position.0), low.1.min(position.1));
        (low, (high.0.max(position.0), high.1.max(position.1)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn distance(positions: &[Position], a: usize, b: usize) -> f64 {
        (positions[a].0 - positions[b].0).hypot(positions[a].1 - positions[b].1)
    }

    fn grid(side: usize) -> Vec<(usize, usize)> {
        let across = (0..side * side).filter(|n| n % side + 1 < side).map(|n| (n, n + 1));
        let down = (0..side * (side - 1)).map(|n| (n, n + side));
        across.chain(down).collect()
    }

    #[test]
    fn cycle_is_drawn_as_a_circle() {
        let positions = spread(&[1.0; 4], &[(0, 2), (2, 1), (1, 3), (3, 0)]);
        assert!(distance(&positions, 0, 1) > 1.3 * distance(&positions, 0, 2), "{positions:?}");
        assert!(positions[0].1 < positions[1].1, "the first is at the top");
        // Two disjoint cycles are not a single cycle.
        let two = [(0, 1), (1, 2), (2, 0), (3, 4), (4, 5), (5, 3)];
        assert!(cycle_order(&neighbours(6, &two)).is_none());
    }

    #[test]
    fn a_grid_unfolds() {
        let positions = spread(&[1.0; 49], &grid(7));
        // Opposite corners end up far apart.
        assert!(distance(&positions, 0, 48) > 5.0 * distance(&positions, 0, 1));
        assert!(distance(&positions, 6, 42) > 5.0 * distance(&positions, 0, 1));
    }

    #[test]
    #[ignore = "slow"]
    fn nodes_never_overlap() {
        let grid = grid(35);
        for (count, links) in [(1, &[][..]), (2, &[]), (9, &[(0, 1), (4, 5)]), (1225, &grid)] {
            let diameters: Vec<f64> = (0..count).map(|n| 1.0 + f64::from(n % 3) / 2.0).collect();
            let positions = spread(&diameters, links);
            for a in 0..diameters.len() {
                for b in a + 1..diameters.len() {
                    let touching = (diameters[a] + diameters[b]) / 2.0;
                    assert!(distance(&positions, a, b) > touching, "{count} nodes: {a} and {b}");
                }
            }
        }
    }

    #[test]
    #[ignore = "slow"]
    fn a_large_grid_unfolds_from_a_sample_of_pairs() {
        let side = 50;
        let positions = spread(&vec![1.0; side * side], &grid(side));
        assert!(distance(&positions, 0, side * side - 1) > 25.0 * distance(&positions, 0, 1));
    }

    #[test]
    fn the_layout_is_deterministic() {
        assert_eq!(spread(&[1.0; 100], &grid(10)), spread(&[1.0; 100], &grid(10)));
    }
}
