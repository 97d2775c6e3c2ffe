//! Curves links around nodes. A straight link that passes under an unrelated node appears to end
//! there.
//!
//! Such a link becomes the flattest parabola that clears the node. Nodes are never moved.

use super::positions::Position;

/// The clearance between a curved link and a node, in node diameters.
const CLEARANCE: f64 = 0.12;

/// The increment between candidate offsets.
const STEP: f64 = 0.2;

/// The maximum offset of a link's midpoint: in node diameters, and as a fraction of the link's
/// length.
const BEND_MAX: f64 = 4.0;
const BEND_FRACTION_MAX: f64 = 0.4;

/// The number of line segments that approximate a curve.
const SEGMENTS: u32 = 24;

/// The maximum number of link-node pairs to test, which takes about 0.1 s. Beyond it, individual
/// links cannot be followed by eye anyway, so all stay straight.
const PAIRS_MAX: usize = 20_000_000;

/// A node relative to a link: distance along it, distance to its side, and the radius to avoid.
type Obstacle = (f64, f64, f64);

/// Returns the sideways offset of each link's midpoint, or 0 for a straight link. Positive offsets
/// are a quarter turn clockwise from the link's direction. `links` holds node indices.
pub(super) fn bends(
    positions: &[Position],
    diameters: &[f64],
    links: &[(usize, usize)],
) -> Vec<f64> {
    if positions.len().saturating_mul(links.len()) > PAIRS_MAX {
        return vec![0.0; links.len()];
    }
    links.iter().map(|&(a, b)| bend(positions, diameters, a, b)).collect()
}

/// Tries growing offsets on both sides, and returns the first that clears all nodes, or else the
/// one with the most clearance.
fn bend(positions: &[Position], diameters: &[f64], a: usize, b: usize) -> f64 {
    let from = positions[a];
    let to = positions[b];
    let (dx, dy) = (to.0 - from.0, to.1 - from.1);
    let length = dx.hypot(dy);
    let bend_max = BEND_MAX.min(BEND_FRACTION_MAX * length);

    let as_obstacle = |(node, position): (usize, &Position)| {
        let (x, y) = (position.0 - from.0, position.1 - from.1);
        // The node's position in the link's coordinate system.
        let (along, aside) = ((x * dx + y * dy) / length, (y * dx - x * dy) / length);
        let radius = diameters[node] / 2.0 + CLEARANCE;
        let is_near =
            (-radius..length + radius).contains(&along) && aside.abs() < bend_max + radius;
        (is_near && node != a && node != b).then_some((along, aside, radius))
    };
    let near: Vec<Obstacle> = positions.iter().enumerate().filter_map(as_obstacle).collect();

    let mut best_bend = 0.0;
    let mut best_clearance = clearance(&near, length, 0.0);
    let offsets = (1..).map(|step| f64::from(step) * STEP).take_while(|bend| *bend <= bend_max);
    for bend in offsets.flat_map(|bend| [bend, -bend]) {
        if best_clearance >= 0.0 {
            break;
        }
        let clearance = clearance(&near, length, bend);
        if clearance > best_clearance {
            best_bend = bend;
            best_clearance = clearance;
        }
    }
    best_bend
}

/// Returns the link's spare distance from the nearest node, which is negative if it is too close.
fn clearance(near: &[Obstacle], length: f64, bend: f64) -> f64 {
    let segments = if bend == 0.0 { 1 } else { SEGMENTS };
    let point = |segment: u32| {
        let t = f64::from(segment) / f64::from(segments);
        // A parabola that is 0 at both ends and `bend` at t = 0.5.
        (length * t, 4.0 * bend * t * (1.0 - t))
    };

    // The distance from a point to the nearest point of one segment.
    let to_segment = |(x, y): (f64, f64), segment: u32| {
        let start = point(segment);
        let end = point(segment + 1);
        let (dx, dy) = (end.0 - start.0, end.1 - start.1);
        let t = ((x - start.0) * dx + (y - start.1) * dy) / (dx * dx + dy * dy).max(1e-12);
        let t = t.clamp(0.0, 1.0);
        (x - start.0 - t * dx).hypot(y - start.1 - t * dy)
    };

    let spare_distance = |&(x, y, radius): &Obstacle| {
        let distances = (0..segments).map(|segment| to_segment((x, y), segment));
        distances.fold(f64::INFINITY, f64::min) - radius
    };
    near.iter().map(spare_distance).fold(f64::INFINITY, f64::min)
}

#[cfg(test)]
mod tests {
    use crate::topology::{Kind, build};

    use super::super::positions::{ring, spread};
    use super::*;

    /// Counts the links that pass under a node other than their own ends.
    fn count_overlaps(positions: &[Position], links: &[(usize, usize)], bends: &[f64]) -> usize {
        let is_under = |((a, b), bend): (&(usize, usize), &f64)| {
            let ((x, y), to) = (positions[*a], positions[*b]);
            let (dx, dy) = (to.0 - x, to.1 - y);
            let length = dx.hypot(dy);
            (0..=200).any(|step| {
                let fraction = f64::from(step) / 200.0;
                let aside = 4.0 * bend * fraction * (1.0 - fraction) / length;
                let at = (x + fraction * dx - aside * dy, y + fraction * dy + aside * dx);
                let covers =
                    |position: &Position| (position.0 - at.0).hypot(position.1 - at.1) < 0.5;
                positions
                    .iter()
                    .enumerate()
                    .any(|(n, position)| n != *a && n != *b && covers(position))
            })
        };
        links.iter().zip(bends).filter(|link| is_under(*link)).count()
    }

    #[test]
    fn bent_links_avoid_unrelated_nodes() {
        let mut straight = 0;
        for seed in 1..=20 {
            let (graph, _) = build(Kind::Random { degree: Some(3) }, 32, seed).unwrap();
            let ends = graph.edge_indices().filter_map(|link| graph.edge_endpoints(link));
            let links: Vec<_> = ends.map(|(a, b)| (a.index(), b.index())).collect();
            let positions = spread(&[1.0; 32], &links);
            straight += count_overlaps(&positions, &links, &vec![0.0; links.len()]);
            let bends = bends(&positions, &[1.0; 32], &links);
            assert_eq!(count_overlaps(&positions, &links, &bends), 0, "seed {seed}");
        }
        // Without bends, these layouts have many overlaps, so the test is not vacuous.
        assert!(straight > 20, "{straight}");
    }

    #[test]
    fn unobstructed_links_stay_straight() {
        let positions = ring(32);
        let links: Vec<_> = (0..32).map(|node| (node, (node + 1) % 32)).collect();
        assert_eq!(bends(&positions, &[1.0; 32], &links), [0.0; 32]);
        // A link that bypasses a dead node curves around it.
        let bent = bends(&positions, &[1.0; 32], &[(0, 2)])[0];
        assert_eq!(count_overlaps(&positions, &[(0, 2)], &[0.0]), 1);
        assert!(bent != 0.0 && count_overlaps(&positions, &[(0, 2)], &[bent]) == 0);
    }

    #[test]
    fn coincident_nodes_and_huge_graphs_get_straight_links() {
        assert_eq!(bends(&[(0.0, 0.0); 3], &[1.0; 3], &[(0, 1)]), [0.0]);
        let many = vec![(0, 2); PAIRS_MAX / 3 + 1];
        let positions = [(0.0, 0.0), (2.0, 0.0), (4.0, 0.0)];
        assert!(bends(&positions, &[1.0; 3], &many).iter().all(|bend| *bend == 0.0));
        assert!(bends(&positions, &[1.0; 3], &many[..1])[0] != 0.0);
    }
}
