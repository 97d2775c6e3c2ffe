//! Random graphs with a minimum and maximum degree.
//!
//! Start with a connected graph of the minimum degree: a regular graph, or a tree if the minimum is
//! one. Each node then draws a target degree and gets one *stub* (half a link) for each link that
//! it still lacks. The stubs are paired at random. Self-loops and parallel links are dropped, so a
//! node may miss its target but never the minimum.

use std::collections::HashSet;

use rand::RngExt;
use rand::seq::SliceRandom;

use super::{Generator, Link, ordered, regular};

/// Generates a simple connected graph with all degrees from `min` to `max`.
///
/// Requires `1 <= min < nodes` and `min <= max`. With more than two nodes, `max` must be at least
/// 2. The bounds must allow an even sum of degrees.
pub(super) fn links(nodes: u32, min: u32, max: u32, rng: &mut Generator) -> Vec<Link> {
    let max = max.min(nodes - 1);
    let mut links = if min == 1 {
        tree(nodes, max, rng)
    } else {
        let has_odd_degree_sum = nodes % 2 == 1 && min % 2 == 1;
        let extra_link_at = has_odd_degree_sum.then(|| rng.random_range(0..nodes));
        regular::links(nodes, min, extra_link_at, rng)
    };
    add_random_links(nodes, min, max, &mut links, rng);
    links
}

/// Generates a random tree with a maximum degree of `max`. Each node is linked to an earlier node
/// whose degree is still below `max`. There always is such a node: the most recently added one has
/// only a single link.
fn tree(nodes: u32, max: u32, rng: &mut Generator) -> Vec<Link> {
    let mut order: Vec<u32> = (0..nodes).collect();
    order.shuffle(rng);

    let mut free_stubs = vec![max; nodes as usize];
    // The nodes in the tree that can take another link.
    let mut open: Vec<u32> = Vec::new();
    let mut links = Vec::new();
    for node in order {
        if !open.is_empty() {
            let index = rng.random_range(0..open.len());
            let other = open[index];
            links.push((other, node));
            free_stubs[node as usize] -= 1;
            free_stubs[other as usize] -= 1;
            if free_stubs[other as usize] == 0 {
                open.swap_remove(index);
            }
        }

        if free_stubs[node as usize] > 0 {
            open.push(node);
        }
    }
    links
}

/// Draws a target degree for each node, and adds random links to approach it.
fn add_random_links(nodes: u32, min: u32, max: u32, links: &mut Vec<Link>, rng: &mut Generator) {
    let mut missing_links: Vec<u32> = (0..nodes).map(|_| rng.random_range(min..=max)).collect();
    for &(a, b) in &*links {
        missing_links[a as usize] = missing_links[a as usize].saturating_sub(1);
        missing_links[b as usize] = missing_links[b as usize].saturating_sub(1);
    }

    let mut stubs: Vec<u32> = Vec::new();
    for (node, &missing) in (0u32..).zip(&missing_links) {
        stubs.extend((0..missing).map(|_| node));
    }
    stubs.shuffle(rng);

    // Used only for lookups, so hash order cannot affect the result.
    let mut present: HashSet<Link> = links.iter().copied().map(ordered).collect();
    for &[a, b] in stubs.as_chunks().0 {
        let link = ordered((a, b));
        if link.0 != link.1 && present.insert(link) {
            links.push(link);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use rand::SeedableRng;

    use super::super::{Bounds, Error, Graph, NoBounds, build_within, measure, neighbours};
    use super::*;

    fn built(nodes: u32, min: u32, max: u32, seed: u64) -> Result<Graph, Error> {
        build_within(nodes, Bounds { min, max }, seed)
    }

    #[test]
    #[ignore = "slow"]
    fn simple_connected_and_within_bounds() {
        for nodes in 2..20 {
            for min in 1..nodes {
                for max in min..=nodes {
                    for seed in 0..5 {
                        let Ok(graph) = built(nodes, min, max, seed) else { continue };
                        let case = format!("{nodes} nodes, {min} to {max}, seed {seed}");
                        for node in 1..=nodes {
                            let mut peers = neighbours(&graph, node);
                            let degree = peers.len();
                            assert!((min as usize..=max as usize).contains(&degree), "{case}");
                            peers.dedup();
                            assert_eq!(peers.len(), degree, "{case}: parallel link");
                            assert!(!peers.contains(&node), "{case}: self-loop");
                        }
                        let hops = measure::distances(&graph, 1);
                        assert!(hops.iter().all(Option::is_some), "{case}: disconnected");
                    }
                }
            }
        }
    }

    #[test]
    fn rejects_impossible_bounds() {
        let refused = |nodes, min, max| match built(nodes, min, max, 1) {
            Err(Error::Bounds { why, .. }) => Some(why),
            _ => None,
        };
        assert_eq!(refused(8, 0, 3), Some(NoBounds::NoLinks));
        assert_eq!(refused(8, 4, 3), Some(NoBounds::Crossed));
        assert_eq!(refused(8, 8, 9), Some(NoBounds::TooHigh));
        assert_eq!(refused(1, 1, 1), Some(NoBounds::TooHigh));
        assert_eq!(refused(8, 1, 1), Some(NoBounds::OnlyPairs));
        assert_eq!(refused(9, 3, 3), Some(NoBounds::OddEnds));
        assert_eq!(refused(2, 1, 1), None);
        assert_eq!(refused(9, 3, 4), None);
        assert_matches!(built(0, 1, 1, 1), Err(Error::NoNodes));
        assert_matches!(built(60_000, 1_000, 1_000, 1), Err(Error::TooManyLinks { .. }));
    }

    #[test]
    fn degrees_cover_the_range() {
        let graph = built(1_000, 2, 6, 7).unwrap();
        let count_with =
            |degree| (1..=1_000).filter(|&n| neighbours(&graph, n).len() == degree).count();
        // About 200 each; the seed is fixed, so this cannot fail by chance.
        for degree in 2..=6 {
            assert!((100..300).contains(&count_with(degree)), "{degree}: {}", count_with(degree));
        }
    }

    #[test]
    fn seed_determines_graph() {
        let link_count = |seed| built(50, 2, 4, seed).unwrap().edge_indices().count();
        let adjacency = |seed| {
            let graph = built(50, 2, 4, seed).unwrap();
            (1..=50).map(|node| neighbours(&graph, node)).collect::<Vec<_>>()
        };
        assert_eq!((adjacency(3), link_count(3)), (adjacency(3), link_count(3)));
        assert_ne!(adjacency(3), adjacency(4));
    }

    #[test]
    fn tree_respects_degree_bounds() {
        for seed in 0..50 {
            let links = tree(40, 2, &mut Generator::seed_from_u64(seed));
            assert_eq!(links.len(), 39);
            for node in 0..40 {
                let degree = links.iter().filter(|(a, b)| *a == node || *b == node).count();
                assert!((1..=2).contains(&degree), "seed {seed}: {degree}");
            }
        }
    }
}
