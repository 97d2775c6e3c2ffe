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
const DRAWS_MAX: u32 = 1_000;

/// The budget of nodes and links for failed attempts: about one second.
const DRAWN_MAX: usize = 20_000_000;

/// Regenerates until the graph is connected. Returns its links and the number of discarded
/// attempts, or the number of attempts on failure.
pub(super) fn connected(
    nodes: u32,
    mut draw: impl FnMut() -> Vec<Link>,
) -> Result<(Vec<Link>, u32), u32> {
    let mut drawn = 0;
    for before in 0..DRAWS_MAX {
        let links = draw();
        let mut parts = UnionFind::<u32>::new(nodes as usize);
        let joined = links.iter().filter(|(a, b)| parts.union(*a, *b)).count();
        if joined + 1 == nodes as usize {
            return Ok((links, before));
        }
        drawn += nodes as usize + links.len();
        if drawn >= DRAWN_MAX {
            return Err(before + 1);
        }
    }
    Err(DRAWS_MAX)
}

/// Each two nodes are linked with the same probability, above 0.
///
/// Instead of asking for each pair whether it is linked, this draws how many pairs are passed over
/// until the next one that is (Batagelj and Brandes, "Efficient generation of large random
/// networks", 2005).
pub(super) fn erdos_renyi(nodes: u32, probability: f64, rng: &mut Generator) -> Vec<Link> {
    let mut links = Vec::new();
    // Of node b, the pairs with all nodes before it; a counts on through the pairs of the next
    // ones.
    let (mut a, mut b) = (0u64, 1u64);
    loop {
        let passed = (1.0 - rng.random::<f64>()).ln() / (1.0 - probability).ln();
        a = a.saturating_add(passed as u64);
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

/// A ring on which each node is linked with the `nearest` ones, an even number, and then each link
/// is led to a node drawn at random, with a probability (Watts and Strogatz, "Collective dynamics
/// of 'small-world' networks", 1998).
pub(super) fn small_world(
    nodes: u32,
    nearest: u32,
    rewired: f64,
    rng: &mut Generator,
) -> Vec<Link> {
    let pairs = (1..=nearest / 2).flat_map(|far| (0..nodes).map(move |a| (a, (a + far) % nodes)));
    let mut links: Vec<Link> = pairs.collect();
    // Only ever asked whether a link is there: no order of a hash table can show.
    let mut present: HashSet<Link> = links.iter().copied().map(ordered).collect();
    for link in &mut links {
        if !rng.random_bool(rewired) {
            continue;
        }
        // Where a node is linked with nearly all others, there may be nowhere to lead the link to.
        let mut elsewhere = (0..nodes).map(|_| ordered((link.0, rng.random_range(0..nodes))));
        let free = |new: &Link| new.0 != new.1 && !present.contains(new);
        if let Some(new) = elsewhere.find(free) {
            present.remove(&ordered(*link));
            present.insert(new);
            // The first end stays the one whose link it is.
            let other = if new.0 == link.0 { new.1 } else { new.0 };
            *link = (link.0, other);
        }
    }
    links
}

/// Nodes are anywhere in a square of side 1, and linked where they are nearer than `radius`.
pub(super) fn geometric(nodes: u32, radius: f64, rng: &mut Generator) -> Vec<Link> {
    let mut places: Vec<(f64, f64)> = (0..nodes).map(|_| (rng.random(), rng.random())).collect();
    // Numbered from left to right, so that only nodes a little further on can be near.
    places.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut links = Vec::new();
    for (a, here) in (0..).zip(&places) {
        let reach = places[a as usize + 1..].iter().take_while(|there| there.0 - here.0 < radius);
        let near = (a + 1..).zip(reach).filter(|(_, there)| {
            let (x, y) = (there.0 - here.0, there.1 - here.1);
            x * x + y * y < radius * radius
        });
        links.extend(near.map(|(b, _)| (a, b)));
    }
    links
}

/// Random topologies of as nearly equal size as can be, each linked with the next, and the last
/// with the first.
pub(super) fn islands(nodes: u32, islands: u32, rng: &mut Generator) -> Vec<Link> {
    let first = |island: u32| (u64::from(nodes) * u64::from(island) / u64::from(islands)) as u32;
    let mut links = Vec::new();
    for island in 0..islands {
        let (start, size) = (first(island), first(island + 1) - first(island));
        let degree = DEGREE_DEFAULT.min(size - 1);
        let odd = size % 2 == 1 && degree % 2 == 1;
        let one_more = odd.then(|| rng.random_range(0..size));
        let inner = regular::links(size, degree, one_more, rng).into_iter();
        links.extend(inner.map(|(a, b)| (start + a, start + b)));
        // Two islands share one link, not two.
        if island > 0 || islands > 2 {
            let before = (island + islands - 1) % islands;
            let there = rng.random_range(first(before)..first(before + 1));
            links.push((there, start + rng.random_range(0..size)));
        }
    }
    links
}

/// Adds one link from each node to another that it is not linked with, wherever there is one. Each
/// node gets one, as far as that works out; the last ones may have to share.
pub(super) fn add_one_each(nodes: u32, links: &mut Vec<Link>, rng: &mut Generator) {
    // Only ever asked whether a link is there: no order of a hash table can show.
    let mut present: HashSet<Link> = links.iter().copied().map(ordered).collect();
    let mut left: Vec<u32> = (0..nodes).collect();
    left.shuffle(rng);
    while let Some(node) = left.pop() {
        let is_free = |other: u32| other != node && !present.contains(&ordered((node, other)));
        // They are shuffled: the last that will do is as good as any.
        let other = match left.iter().rposition(|other| is_free(*other)) {
            Some(place) => Some(left.remove(place)),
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

    fn dice(seed: u64) -> Generator {
        Generator::seed_from_u64(seed)
    }

    #[test]
    fn each_pair_is_linked_with_the_same_probability() {
        // 10 pairs, 20,000 draws with 0.3: 6,000 of each, with a standard deviation of 65.
        let mut rng = dice(1);
        let mut times = [[0; 5]; 5];
        for _ in 0..20_000 {
            for (a, b) in erdos_renyi(5, 0.3, &mut rng) {
                assert!(a < b && b < 5);
                times[a as usize][b as usize] += 1;
            }
        }
        for a in 0..5 {
            assert!((a + 1..5).all(|b| (5_700..6_300).contains(&times[a][b])), "{times:?}");
        }
        assert_eq!(erdos_renyi(20, 1.0, &mut rng).len(), 190);
        assert_eq!(erdos_renyi(1, 0.5, &mut rng), []);
    }

    #[test]
    fn a_small_world_keeps_its_links_in_number_and_leads_some_elsewhere() {
        let ring = small_world(100, 4, 0.0, &mut dice(1));
        assert!(ring.iter().all(|(a, b)| [1, 2].contains(&((b + 100 - a) % 100))));
        for rewired in [0.1, 1.0] {
            let links = small_world(100, 4, rewired, &mut dice(1));
            let different: HashSet<Link> = links.iter().copied().map(ordered).collect();
            assert_eq!((links.len(), different.len()), (200, 200));
            let led = links.iter().filter(|link| !ring.contains(link)).count() as f64;
            assert!((led / 200.0 - rewired).abs() < 0.1, "{led} with {rewired}");
        }
    }

    #[test]
    fn nodes_of_a_geometric_topology_are_linked_where_they_are_near() {
        // Inside, a node has nodes × π r² neighbours, 31 here; fewer near an edge.
        let links = geometric(1_000, 0.1, &mut dice(1));
        let degree = 2.0 * links.len() as f64 / 1_000.0;
        assert!((26.0..31.4).contains(&degree), "{degree}");
        assert_eq!(geometric(10, 1.5, &mut dice(1)).len(), 45);
    }

    #[test]
    fn islands_are_joined_by_one_link_each() {
        for (nodes, count, bridges) in [(40, 4, 4), (41, 4, 4), (20, 2, 1), (7, 3, 3)] {
            let links = islands(nodes, count, &mut dice(1));
            let island = |node: u32| (0..count).rfind(|it| nodes * it / count <= node);
            let between = links.iter().filter(|(a, b)| island(*a) != island(*b)).count();
            assert_eq!(between, bridges, "{nodes} nodes on {count} islands");
        }
    }

    #[test]
    fn each_node_gets_one_link_more() {
        for nodes in [16, 17, 200] {
            let mut links: Vec<Link> = (1..nodes).map(|node| (node - 1, node)).collect();
            let before = links.len();
            add_one_each(nodes, &mut links, &mut dice(3));
            let more = &links[before..];
            assert!((0..nodes).all(|node| more.iter().any(|(a, b)| *a == node || *b == node)));
            assert!(more.len() <= nodes as usize / 2 + 2, "{nodes}: {}", more.len());
        }
    }

    #[test]
    fn a_draw_that_leaves_nodes_apart_is_thrown_away() {
        let mut draws = vec![vec![(0, 1), (1, 2)], vec![(0, 1)], vec![]];
        assert_eq!(connected(3, || draws.pop().unwrap()), Ok((vec![(0, 1), (1, 2)], 2)));
        assert_eq!(connected(3, Vec::new), Err(DRAWS_MAX));
        assert_eq!(connected(DRAWN_MAX as u32 / 2, Vec::new), Err(2));
    }
}
