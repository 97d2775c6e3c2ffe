//! Erdős–Rényi, small-world, geometric and clustered random graphs.
//!
//! Some of these models can produce a disconnected graph. It is then regenerated, so the result is
//! the model conditioned on connectivity.

use std::collections::HashSet;

use petgraph::unionfind::UnionFind;
use rand::RngExt;
use rand::seq::SliceRandom;

use super::{DEGREE_DEFAULT, Generator, Link, ordered, regular};

/// The maximum number of attempts to get a connected graph.
const ATTEMPTS_MAX: u32 = 1_000;

/// The total number of nodes and links that failed attempts may generate, which takes about one
/// second.
const WORK_MAX: usize = 20_000_000;

/// Regenerates until the graph is connected. Returns its links and the number of discarded
/// attempts, or the number of attempts on failure.
pub(super) fn connected(
    nodes: u32,
    mut generate: impl FnMut() -> Vec<Link>,
) -> Result<(Vec<Link>, u32), u32> {
    let mut work = 0;
    for discarded in 0..ATTEMPTS_MAX {
        let links = generate();
        let mut components = UnionFind::<u32>::new(nodes as usize);
        // `union` is true if a link merges two components. Connecting n nodes takes n − 1 merges.
        let joined = links.iter().filter(|(a, b)| components.union(*a, *b)).count();
        if joined + 1 == nodes as usize {
            return Ok((links, discarded));
        }

        work += nodes as usize + links.len();
        if work >= WORK_MAX {
            return Err(discarded + 1);
        }
    }
    Err(ATTEMPTS_MAX)
}

/// Links each pair of nodes independently with `probability`, which must be above 0.
///
/// Instead of testing every pair, this samples the number of pairs to skip before the next link
/// (Batagelj and Brandes, "Efficient generation of large random networks", 2005).
pub(super) fn erdos_renyi(nodes: u32, probability: f64, rng: &mut Generator) -> Vec<Link> {
    let mut links = Vec::new();
    // Pairs (a, b) with a < b are enumerated by b, then by a. When a reaches b, it carries into the
    // next b.
    let (mut a, mut b) = (0u64, 1u64);
    loop {
        // The gap before the next link has a geometric distribution.
        let skipped = (1.0 - rng.random::<f64>()).ln() / (1.0 - probability).ln();
        a = a.saturating_add(skipped as u64);
        while a >= b && b < u64::from(nodes) {
            a -= b;
            b += 1;
        }

        if b >= u64::from(nodes) {
            return links;
        }
        links.push((a as u32, b as u32));
        a += 1;
    }
}

/// Links each node on a ring to its `nearest` neighbours, an even number, then rewires each link to
/// a random node with probability `rewired` (Watts and Strogatz, "Collective dynamics of
/// 'small-world' networks", 1998).
pub(super) fn small_world(
    nodes: u32,
    nearest: u32,
    rewired: f64,
    rng: &mut Generator,
) -> Vec<Link> {
    let pairs =
        (1..=nearest / 2).flat_map(|offset| (0..nodes).map(move |a| (a, (a + offset) % nodes)));
    let mut links: Vec<Link> = pairs.collect();

    // Used only for lookups, so hash order cannot affect the result.
    let mut present: HashSet<Link> = links.iter().copied().map(ordered).collect();
    for link in &mut links {
        if !rng.random_bool(rewired) {
            continue;
        }

        // The attempts are bounded, because a node may already be linked to nearly all others.
        let mut candidates = (0..nodes).map(|_| ordered((link.0, rng.random_range(0..nodes))));
        let free = |new: &Link| new.0 != new.1 && !present.contains(new);
        if let Some(new) = candidates.find(free) {
            present.remove(&ordered(*link));
            present.insert(new);
            // Keep the first end in place; only the second is rewired.
            let other = if new.0 == link.0 { new.1 } else { new.0 };
            *link = (link.0, other);
        }
    }
    links
}

/// Places nodes uniformly in the unit square, and links those closer than `radius`.
pub(super) fn geometric(nodes: u32, radius: f64, rng: &mut Generator) -> Vec<Link> {
    let mut points: Vec<(f64, f64)> = (0..nodes).map(|_| (rng.random(), rng.random())).collect();
    // Sorted by x, so that the search for close nodes can stop early.
    points.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut links = Vec::new();
    for (a, point) in (0..).zip(&points) {
        let within_x_range =
            points[a as usize + 1..].iter().take_while(|other| other.0 - point.0 < radius);
        let near = (a + 1..).zip(within_x_range).filter(|(_, other)| {
            let (x, y) = (other.0 - point.0, other.1 - point.1);
            x * x + y * y < radius * radius
        });
        links.extend(near.map(|(b, _)| (a, b)));
    }
    links
}

/// Generates random regular clusters of nearly equal size, joined in a ring by single links.
pub(super) fn islands(nodes: u32, islands: u32, rng: &mut Generator) -> Vec<Link> {
    let first_node =
        |island: u32| (u64::from(nodes) * u64::from(island) / u64::from(islands)) as u32;

    let mut links = Vec::new();
    for island in 0..islands {
        let start = first_node(island);
        let size = first_node(island + 1) - first_node(island);
        let degree = DEGREE_DEFAULT.min(size - 1);
        let has_odd_degree_sum = size % 2 == 1 && degree % 2 == 1;
        let extra_link_at = has_odd_degree_sum.then(|| rng.random_range(0..size));
        let inner = regular::links(size, degree, extra_link_at, rng).into_iter();
        links.extend(inner.map(|(a, b)| (start + a, start + b)));

        // If there are only two islands, they get a single link.
        if island > 0 || islands > 2 {
            let previous = (island + islands - 1) % islands;
            let bridge_end = rng.random_range(first_node(previous)..first_node(previous + 1));
            links.push((bridge_end, start + rng.random_range(0..size)));
        }
    }
    links
}

/// Gives each node one extra random link, unless it is already linked to all others. Nodes are
/// paired with each other if possible. One without a partner links to a node that already has its
/// extra link.
pub(super) fn add_extra_links(nodes: u32, links: &mut Vec<Link>, rng: &mut Generator) {
    // Used only for lookups, so hash order cannot affect the result.
    let mut present: HashSet<Link> = links.iter().copied().map(ordered).collect();
    let mut unpaired: Vec<u32> = (0..nodes).collect();
    unpaired.shuffle(rng);

    while let Some(node) = unpaired.pop() {
        let is_free = |other: u32| other != node && !present.contains(&ordered((node, other)));
        // The list is shuffled, so the last eligible node is a random choice.
        let other = match unpaired.iter().rposition(|other| is_free(*other)) {
            Some(index) => Some(unpaired.remove(index)),
            None => {
                let start = rng.random_range(0..nodes);
                (start..nodes).chain(0..start).find(|other| is_free(*other))
            }
        };

        if let Some(other) = other {
            present.insert(ordered((node, other)));
            links.push((node, other));
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    fn seeded_rng(seed: u64) -> Generator {
        Generator::seed_from_u64(seed)
    }

    #[test]
    fn erdos_renyi_links_pairs_uniformly() {
        // In 20,000 graphs, each of the 10 pairs is linked about 6,000 times, with a standard
        // deviation of 65.
        let mut rng = seeded_rng(1);
        let mut counts = [[0; 5]; 5];
        for _ in 0..20_000 {
            for (a, b) in erdos_renyi(5, 0.3, &mut rng) {
                assert!(a < b && b < 5);
                counts[a as usize][b as usize] += 1;
            }
        }
        for a in 0..5 {
            assert!((a + 1..5).all(|b| (5_700..6_300).contains(&counts[a][b])), "{counts:?}");
        }
        assert_eq!(erdos_renyi(20, 1.0, &mut rng).len(), 190);
        assert_eq!(erdos_renyi(1, 0.5, &mut rng), []);
    }

    #[test]
    fn rewiring_preserves_link_count() {
        let ring = small_world(100, 4, 0.0, &mut seeded_rng(1));
        assert!(ring.iter().all(|(a, b)| [1, 2].contains(&((b + 100 - a) % 100))));
        for rewired in [0.1, 1.0] {
            let links = small_world(100, 4, rewired, &mut seeded_rng(1));
            let distinct: HashSet<Link> = links.iter().copied().map(ordered).collect();
            assert_eq!((links.len(), distinct.len()), (200, 200));
            let changed = links.iter().filter(|link| !ring.contains(link)).count() as f64;
            assert!((changed / 200.0 - rewired).abs() < 0.1, "{changed} with {rewired}");
        }
    }

    #[test]
    fn geometric_degree_matches_radius() {
        // An interior node has nodes × π r² neighbours, 31 here. One near the border has fewer.
        let links = geometric(1_000, 0.1, &mut seeded_rng(1));
        let degree = 2.0 * links.len() as f64 / 1_000.0;
        assert!((26.0..31.4).contains(&degree), "{degree}");
        assert_eq!(geometric(10, 1.5, &mut seeded_rng(1)).len(), 45);
    }

    #[test]
    fn single_links_join_islands() {
        for (nodes, count, bridges) in [(40, 4, 4), (41, 4, 4), (20, 2, 1), (7, 3, 3)] {
            let links = islands(nodes, count, &mut seeded_rng(1));
            let island = |node: u32| (0..count).rfind(|it| nodes * it / count <= node);
            let between = links.iter().filter(|(a, b)| island(*a) != island(*b)).count();
            assert_eq!(between, bridges, "{nodes} nodes on {count} islands");
        }
    }

    #[test]
    fn each_node_gets_extra_link() {
        for nodes in [16, 17, 200] {
            let mut links: Vec<Link> = (1..nodes).map(|node| (node - 1, node)).collect();
            let before = links.len();
            add_extra_links(nodes, &mut links, &mut seeded_rng(3));
            let more = &links[before..];
            assert!((0..nodes).all(|node| more.iter().any(|(a, b)| *a == node || *b == node)));
            // Nearly all nodes are paired, so that one link serves two of them.
            assert!(more.len() <= nodes as usize / 2 + 2, "{nodes}: {}", more.len());
        }
    }

    #[test]
    fn retries_until_connected() {
        // Attempts are taken from the end, so two disconnected graphs precede the connected one.
        let mut attempts = vec![vec![(0, 1), (1, 2)], vec![(0, 1)], vec![]];
        assert_eq!(connected(3, || attempts.pop().unwrap()), Ok((vec![(0, 1), (1, 2)], 2)));
        assert_eq!(connected(3, Vec::new), Err(ATTEMPTS_MAX));
        // With this many nodes, two attempts use up `WORK_MAX`.
        assert_eq!(connected(WORK_MAX as u32 / 2, Vec::new), Err(2));
    }
}
