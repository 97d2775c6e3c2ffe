//! Random regular graphs.
//!
//! The graph is built in three steps:
//!
//! - Each node gets one *stub* (half a link) per link, and stubs are paired at random. This is the
//!   pairing model (Bollobás, "A probabilistic proof of an asymptotic formula for the number of
//!   labelled regular graphs", 1980).
//! - Self-loops and parallel links are removed by *swaps*: two links exchange one end each, which
//!   preserves all degrees (McKay and Wormald, "Uniform generation of random regular graphs of
//!   moderate degree", 1990). Retrying until a pairing is *simple*, that is, free of both, would be
//!   too slow: from degree 5, few pairings are.
//! - Components are joined by swaps between links on their cycles (Viger and Latapy, "Efficient and
//!   simple generation of random simple connected graphs with prescribed degree sequence", 2005).
//!
//! The swaps make the distribution slightly non-uniform, but every connected regular graph can
//! occur.

use std::collections::HashSet;

use petgraph::unionfind::UnionFind;
use rand::RngExt;
use rand::seq::SliceRandom;

use super::{Generator, Link, ordered};

/// Generates a simple connected graph in which each node has `degree` links. The node
/// `extra_link_at`, if any, has one more.
///
/// The degrees must be below `nodes` and have an even sum. Degree 1 is valid only for two nodes.
pub(super) fn links(
    nodes: u32,
    degree: u32,
    extra_link_at: Option<u32>,
    rng: &mut Generator,
) -> Vec<Link> {
    let mut degrees = vec![degree; nodes as usize];
    if let Some(node) = extra_link_at {
        degrees[node as usize] += 1;
    }

    if degree > (nodes - 1) / 2 {
        // A dense graph leaves too few absent links for swaps, so generate its sparse complement
        // instead. The result is connected, because each node is linked to at least half of the
        // others.
        for degree in &mut degrees {
            *degree = nodes - 1 - *degree;
        }
        return complement(nodes, &random_simple_graph(&degrees, rng));
    }

    let mut links = random_simple_graph(&degrees, rng);
    connect(nodes, &mut links, rng);
    links
}

/// A random simple graph with these degrees.
fn random_simple_graph(degrees: &[u32], rng: &mut Generator) -> Vec<Link> {
    let mut stubs: Vec<u32> = Vec::new();
    for (node, &degree) in (0u32..).zip(degrees) {
        stubs.extend((0..degree).map(|_| node));
    }
    loop {
        stubs.shuffle(rng);
        if let Some(links) = pair(&stubs, rng) {
            return links;
        }
        // No swap could fix some pair, so retry. With degrees below half the number of nodes, that
        // requires most pairs to be invalid: rare in tiny graphs, and negligible in larger ones.
    }
}

/// Pairs consecutive stubs, then removes self-loops and parallel links by swaps. Returns `None` if
/// one cannot be removed.
fn pair(stubs: &[u32], rng: &mut Generator) -> Option<Vec<Link>> {
    let mut links = Vec::with_capacity(stubs.len() / 2);
    // Used only for lookups, so hash order cannot affect the result.
    let mut present = HashSet::with_capacity(stubs.len() / 2);
    let mut invalid = Vec::new();
    for &[a, b] in stubs.as_chunks().0 {
        let link = (a, b);
        if link.0 != link.1 && present.insert(ordered(link)) {
            links.push(link);
        } else {
            invalid.push(link);
        }
    }

    for link in invalid {
        add_or_swap(link, &mut links, &mut present, rng)?;
    }
    Some(links)
}

/// Adds a link to a simple graph. A self-loop or parallel link swaps ends with another link, which
/// preserves all degrees. The search for that link starts at a random index. Returns `None` if
/// there is no suitable link.
fn add_or_swap(
    (a, b): Link,
    links: &mut Vec<Link>,
    present: &mut HashSet<Link>,
    rng: &mut Generator,
) -> Option<()> {
    let can_add = |x, y, present: &HashSet<Link>| x != y && !present.contains(&ordered((x, y)));
    // An earlier swap may have removed the link that this one duplicated.
    if can_add(a, b, present) {
        present.insert(ordered((a, b)));
        links.push((a, b));
        return Some(());
    }
    if links.is_empty() {
        return None;
    }

    let start = rng.random_range(0..links.len());
    let flip: bool = rng.random();
    // Find a link (c, d), in either orientation, that can be replaced by (a, c) and (b, d).
    let (index, c, d) = (start..links.len()).chain(0..start).find_map(|index| {
        let (x, y) = links[index];
        let [first, second] = if flip { [(y, x), (x, y)] } else { [(x, y), (y, x)] };
        [first, second]
            .into_iter()
            .find(|&(c, d)| can_add(a, c, present) && can_add(b, d, present))
            .map(|(c, d)| (index, c, d))
    })?;

    // The two new links differ. Otherwise either b = c and a = d, so (a, c) would already exist, or
    // a = b and c = d, so (c, d) would be a self-loop.
    present.remove(&ordered((c, d)));
    present.insert(ordered((a, c)));
    present.insert(ordered((b, d)));
    links[index] = (a, c);
    links.push((b, d));
    Some(())
}

/// Joins all components of a simple graph, preserving all degrees. Every component must contain a
/// cycle, which holds if the minimum degree is at least 2.
///
/// Removing a link on a cycle leaves its component connected. So one such link is removed from each
/// of two components, and the four ends are reconnected crosswise. That merges the components, and
/// the two new links again lie on a cycle.
fn connect(nodes: u32, links: &mut [Link], rng: &mut Generator) {
    let mut components = UnionFind::<u32>::new(nodes as usize);
    // A link closes a cycle if earlier links already connect its ends. `union` is false then.
    let closing: Vec<usize> = (0..links.len())
        .filter(|&index| {
            let (a, b) = links[index];
            !components.union(a, b)
        })
        .collect();

    // The cycle-closing links of the main component. That is the component of the first such link,
    // and it absorbs all others.
    let mut main_closing: Vec<usize> = Vec::new();
    for index in closing {
        let Some(&first) = main_closing.first() else {
            main_closing.push(index);
            continue;
        };
        if components.equiv(links[index].0, links[first].0) {
            main_closing.push(index);
            continue;
        }

        let other = main_closing[rng.random_range(0..main_closing.len())];
        let (a, b) = links[other];
        let (c, d) = if rng.random() { links[index] } else { (links[index].1, links[index].0) };
        // The merged component needs only one of the two new links to be connected, so the other
        // closes a cycle. Let that be the link at `other`, which is already in `main_closing`.
        links[index] = (a, c);
        links[other] = (b, d);
        components.union(a, c);
    }
}

/// All links that are not among `links`.
fn complement(nodes: u32, links: &[Link]) -> Vec<Link> {
    let present: HashSet<Link> = links.iter().copied().map(ordered).collect();
    (0..nodes)
        .flat_map(|a| (a + 1..nodes).map(move |b| (a, b)))
        .filter(|link| !present.contains(link))
        .collect()
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn swap_removes_self_loop() {
        let mut links = vec![(1, 2)];
        let mut present = HashSet::from([(1, 2)]);
        let mut rng = Generator::seed_from_u64(1);
        add_or_swap((0, 0), &mut links, &mut present, &mut rng).unwrap();
        links.iter_mut().for_each(|link| *link = ordered(*link));
        links.sort_unstable();
        assert_eq!(links, [(0, 1), (0, 2)]);
    }

    #[test]
    fn swap_removes_parallel_link() {
        let mut links = vec![(0, 1), (2, 3)];
        let mut present = HashSet::from([(0, 1), (2, 3)]);
        let mut rng = Generator::seed_from_u64(1);
        add_or_swap((1, 0), &mut links, &mut present, &mut rng).unwrap();
        assert_eq!(present.len(), 3);
        assert!(present.contains(&(0, 1)) && !present.contains(&(2, 3)));
    }

    #[test]
    fn pairing_fails_without_valid_swap() {
        let mut rng = Generator::seed_from_u64(1);
        assert_eq!(pair(&[0, 0], &mut rng), None);
        assert_eq!(pair(&[0, 1, 0, 1], &mut rng), None);
    }

    #[test]
    fn connect_merges_components() {
        for seed in 0..100 {
            let mut rng = Generator::seed_from_u64(seed);
            // 20 triangles, degree 2.
            let mut links: Vec<Link> = (0..20u32)
                .flat_map(|n| [(3 * n, 3 * n + 1), (3 * n + 1, 3 * n + 2), (3 * n + 2, 3 * n)])
                .collect();
            connect(60, &mut links, &mut rng);
            let mut components = UnionFind::<u32>::new(60);
            let joined = links.iter().filter(|link| components.union(link.0, link.1)).count();
            assert_eq!(joined, 59, "seed {seed}: disconnected");
            let distinct: HashSet<Link> = links.iter().copied().map(ordered).collect();
            assert_eq!(distinct.len(), 60, "seed {seed}: not simple");
        }
    }
}
