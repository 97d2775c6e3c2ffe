//! Deterministic topologies: line, ring, star, tree, grid, torus, hypercube and complete graph.
//!
//! A grid has exactly the requested number of nodes, with sides as equal as possible. If there is
//! no such grid, [`sizes_near`] suggests other sizes.

use super::{Kind, Link};

/// The links of a deterministic topology, numbered row by row; `None` for a random one.
pub(super) fn links(kind: Kind, nodes: u32) -> Option<Vec<Link>> {
    let after_first = 1..nodes;
    Some(match kind {
        Kind::Line => after_first.map(|node| (node - 1, node)).collect(),
        Kind::Circular => ring(nodes),
        Kind::Star => after_first.map(|node| (0, node)).collect(),
        Kind::Tree { children } => after_first.map(|node| ((node - 1) / children, node)).collect(),
        Kind::Full => (0..nodes).flat_map(|a| (a + 1..nodes).map(move |b| (a, b))).collect(),
        // A hypercube is a grid with two nodes along each dimension.
        Kind::Grid { .. } | Kind::ImperfectGrid { .. } | Kind::Hypercube | Kind::Torus { .. } => {
            let wraps = matches!(kind, Kind::Torus { .. });
            grid(&sides(kind, nodes)?, wraps)
        }
        _ => return None,
    })
}

/// Links each node to the next, and the last to the first. Two nodes get a single link.
fn ring(nodes: u32) -> Vec<Link> {
    let mut links: Vec<Link> = (1..nodes).map(|node| (node - 1, node)).collect();
    if nodes > 2 {
        links.push((0, nodes - 1));
    }
    links
}

/// The links of a grid with these side lengths, or of a torus if it `wraps` around.
fn grid(sides: &[u32], wraps: bool) -> Vec<Link> {
    let nodes: u32 = sides.iter().product();
    let mut links = Vec::new();
    // The difference between the indices of neighbours along the current dimension.
    let mut stride = 1;
    for &side in sides.iter().rev() {
        for node in 0..nodes {
            // The node's coordinate along the current dimension.
            match node / stride % side {
                position if position + 1 < side => links.push((node, node + stride)),
                _ if wraps => links.push((node - (side - 1) * stride, node)),
                _ => {}
            }
        }
        stride *= side;
    }
    links
}

/// The side lengths of a grid, torus or hypercube with exactly `nodes` nodes, in ascending order.
/// Returns `None` if no such shape exists.
pub(super) fn sides(kind: Kind, nodes: u32) -> Option<Vec<u32>> {
    match kind {
        Kind::Hypercube if nodes.is_power_of_two() => Some(vec![2; nodes.ilog2() as usize]),
        Kind::Grid { dimensions } | Kind::ImperfectGrid { dimensions } => {
            factors(nodes, dimensions, 2)
        }
        // With a side length of 2, wrapping around would duplicate a link.
        Kind::Torus { dimensions } => factors(nodes, dimensions, 3),
        _ => None,
    }
}

/// Splits `number` into `count` ascending factors of at least `min`. Chooses those with the
/// smallest sum, which give the most compact grid.
fn factors(number: u32, count: u32, min: u32) -> Option<Vec<u32>> {
    if count <= 1 {
        return (number >= min).then(|| vec![number]);
    }
    let smallest_factors =
        (min..).take_while(|side| side.checked_pow(count).is_some_and(|it| it <= number));
    let factorise_with = |side: u32| {
        let others = factors(number / side, count - 1, side)?;
        Some([vec![side], others].concat())
    };
    let factorisations =
        smallest_factors.filter(|side| number.is_multiple_of(*side)).filter_map(factorise_with);
    factorisations.min_by_key(|sides| sides.iter().sum::<u32>())
}

/// The nearest valid node counts below and above `nodes`, each with its side lengths.
pub(super) fn sizes_near(kind: Kind, nodes: u32) -> Vec<(u32, Vec<u32>)> {
    let with_sides = |nodes| Some((nodes, sides(kind, nodes)?));
    if kind == Kind::Hypercube {
        let below = nodes.checked_ilog2().map(|dimensions| 1 << dimensions);
        let near = below.into_iter().chain(nodes.checked_next_power_of_two());
        return near.filter_map(with_sides).collect();
    }
    let below = (1..nodes).rev().find_map(with_sides);
    let above = (nodes..).skip(1).find_map(with_sides);
    below.into_iter().chain(above).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const GRID: Kind = Kind::Grid { dimensions: 2 };

    #[test]
    fn two_node_ring_has_one_link() {
        assert_eq!(ring(1), []);
        assert_eq!(ring(2), [(0, 1)]);
        assert_eq!(ring(3), [(0, 1), (1, 2), (0, 2)]);
    }

    #[test]
    fn chooses_most_compact_grid() {
        assert_eq!(sides(GRID, 30), Some(vec![5, 6]));
        assert_eq!(sides(GRID, 36), Some(vec![6, 6]));
        assert_eq!(sides(GRID, 22), Some(vec![2, 11]));
        assert_eq!(sides(GRID, 31), None);
        assert_eq!(sides(Kind::Grid { dimensions: 3 }, 1000), Some(vec![10; 3]));
        assert_eq!(sides(Kind::Grid { dimensions: 3 }, 60), Some(vec![3, 4, 5]));
        assert_eq!(sides(Kind::Torus { dimensions: 2 }, 8), None);
        assert_eq!(sides(Kind::Torus { dimensions: 3 }, 27), Some(vec![3; 3]));
        assert_eq!(sides(Kind::Hypercube, 8), Some(vec![2; 3]));
        assert_eq!(sides(Kind::Hypercube, 1), Some(vec![]));
    }

    #[test]
    fn suggests_nearest_sizes() {
        assert_eq!(sizes_near(GRID, 31), [(30, vec![5, 6]), (32, vec![4, 8])]);
        assert_eq!(sizes_near(GRID, 2), [(4, vec![2, 2])]);
        let cubes: Vec<u32> = sizes_near(Kind::Hypercube, 1000).iter().map(|near| near.0).collect();
        assert_eq!(cubes, [512, 1024]);
    }

    #[test]
    fn small_graphs_have_expected_links() {
        let sorted_links = |kind, nodes| {
            let mut links = links(kind, nodes).unwrap();
            links.sort_unstable();
            links
        };
        assert_eq!(sorted_links(Kind::Line, 3), [(0, 1), (1, 2)]);
        assert_eq!(sorted_links(Kind::Star, 4), [(0, 1), (0, 2), (0, 3)]);
        assert_eq!(
            sorted_links(Kind::Tree { children: 2 }, 6),
            [(0, 1), (0, 2), (1, 3), (1, 4), (2, 5)]
        );
        assert_eq!(sorted_links(Kind::Full, 3), [(0, 1), (0, 2), (1, 2)]);
        let two_by_three = [(0, 1), (0, 3), (1, 2), (1, 4), (2, 5), (3, 4), (4, 5)];
        assert_eq!(sorted_links(GRID, 6), two_by_three);
        assert_eq!(sorted_links(Kind::Hypercube, 4), [(0, 1), (0, 2), (1, 3), (2, 3)]);
        // Each node of a torus has two links in each dimension.
        for (dimensions, nodes) in [(2, 9), (2, 12), (3, 27), (3, 60)] {
            let torus = sorted_links(Kind::Torus { dimensions }, nodes);
            assert_eq!(torus.len() as u32, dimensions * nodes);
            let degree = |node| torus.iter().filter(|(a, b)| *a == node || *b == node).count();
            assert!((0..nodes).all(|node| degree(node) as u32 == 2 * dimensions));
        }
    }
}
