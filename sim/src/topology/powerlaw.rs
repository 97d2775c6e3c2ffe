//! Scale-free graphs with tunable clustering.
//!
//! Holme and Kim, "Growing scale-free networks with tunable clustering", Physical Review E 65,
//! 026107 (2002): each new node links to m existing nodes. The first is chosen by preferential
//! attachment. With the triangle probability, each further one is a neighbour of the last node
//! chosen that way; otherwise it is also chosen by preferential attachment.
//!
//! The paper starts with m unlinked nodes, some of which end up with a single link. Here they start
//! fully linked, so that the minimum degree is m: with m = 3, one failure isolates no other node.

use rand::RngExt;

use super::{Generator, Link};

/// Generates a Holme–Kim graph. `nodes` must exceed `links_per_node`.
///
/// `links_per_node` is the paper's m, the number of links that each new node adds.
/// `triangle_probability` is its P_t, the probability that a link after the first closes a
/// triangle.
pub(super) fn links(
    nodes: u32,
    links_per_node: u32,
    triangle_probability: f64,
    rng: &mut Generator,
) -> Vec<Link> {
    let mut growing = GrowingGraph::with_initial_clique(nodes, links_per_node);
    for new_node in links_per_node..nodes {
        growing.add(new_node, links_per_node, triangle_probability, rng);
    }
    growing.links
}

/// A graph to which nodes are being added one by one.
struct GrowingGraph {
    links: Vec<Link>,
    /// Both ends of every link. A uniform sample from this list gives preferential attachment.
    ends: Vec<u32>,
    /// The neighbours of each node, in the order in which they were linked.
    neighbours: Vec<Vec<u32>>,
}

impl GrowingGraph {
    fn with_initial_clique(nodes: u32, initial_nodes: u32) -> Self {
        // Each later node adds as many links as the clique has nodes.
        let links = nodes as usize * initial_nodes as usize;
        let mut growing = Self {
            links: Vec::with_capacity(links),
            ends: Vec::with_capacity(2 * links),
            neighbours: vec![Vec::new(); nodes as usize],
        };
        for a in 0..initial_nodes {
            for b in a + 1..initial_nodes {
                growing.link(a, b);
            }
        }
        growing
    }

    /// Adds a node with `links` links to earlier nodes.
    fn add(&mut self, new_node: u32, links: u32, triangle_probability: f64, rng: &mut Generator) {
        let mut last_attached = self.attach(new_node, rng);
        for _ in 1..links {
            let third = if rng.random_bool(triangle_probability) {
                self.triangle_candidate(new_node, last_attached, rng)
            } else {
                None
            };
            match third {
                Some(third) => self.link(new_node, third),
                // No triangle was wanted, or none is possible because the new node is already
                // linked to all neighbours of `last_attached`.
                None => last_attached = self.attach(new_node, rng),
            }
        }
    }

    /// Links the new node to one chosen with probability proportional to its degree, and returns
    /// the chosen node.
    fn attach(&mut self, new_node: u32, rng: &mut Generator) -> u32 {
        // With m = 1, the initial graph is a single node without links.
        if self.ends.is_empty() {
            self.link(new_node, 0);
            return 0;
        }
        loop {
            // The loop terminates: a new node adds no more links than there are earlier nodes, and
            // each earlier node appears in `ends`.
            let node = self.ends[rng.random_range(0..self.ends.len())];
            if node != new_node && !self.neighbours[new_node as usize].contains(&node) {
                self.link(new_node, node);
                return node;
            }
        }
    }

    /// Chooses a random neighbour of `last_attached` that the new node is not yet linked to, if
    /// there is any.
    fn triangle_candidate(
        &self,
        new_node: u32,
        last_attached: u32,
        rng: &mut Generator,
    ) -> Option<u32> {
        let known = &self.neighbours[new_node as usize];
        let candidates: Vec<u32> = self.neighbours[last_attached as usize]
            .iter()
            .copied()
            .filter(|node| *node != new_node && !known.contains(node))
            .collect();
        (!candidates.is_empty()).then(|| candidates[rng.random_range(0..candidates.len())])
    }

    fn link(&mut self, a: u32, b: u32) {
        self.links.push((a, b));
        self.ends.extend([a, b]);
        self.neighbours[a as usize].push(b);
        self.neighbours[b as usize].push(a);
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::super::{Graph, Kind, build, graph, neighbours};
    use super::*;

    /// The local clustering coefficient: the fraction of pairs of a node's neighbours that are
    /// linked. It is 0 with fewer than two neighbours.
    fn clustering_of(graph: &Graph, node: u32) -> f64 {
        let neighbours = neighbours(graph, node);
        let mut pairs = 0u32;
        let mut linked = 0u32;
        for (index, &a) in neighbours.iter().enumerate() {
            for &b in &neighbours[index + 1..] {
                pairs += 1;
                linked += u32::from(graph.contains_edge((a - 1).into(), (b - 1).into()));
            }
        }
        if pairs == 0 { 0.0 } else { f64::from(linked) / f64::from(pairs) }
    }

    /// The mean of [`clustering_of`] over all nodes (Watts and Strogatz, "Collective dynamics of
    /// 'small-world' networks", 1998); 0.0 for no nodes.
    fn clustering(graph: &Graph) -> f64 {
        let sum: f64 = graph.node_weights().map(|&node| clustering_of(graph, node)).sum();
        let nodes = u32::try_from(graph.node_count()).expect("nodes are numbered with u32");
        if nodes == 0 { 0.0 } else { sum / f64::from(nodes) }
    }

    fn built(kind: Kind, nodes: u32, seed: u64) -> Graph {
        build(kind, nodes, seed).unwrap().0
    }

    #[test]
    fn triangles_raise_clustering() {
        // Observed over these seeds: 0.04 to 0.07 without triangles, 0.28 to 0.32 with them.
        for seed in 0..20 {
            let clustered = |triangle_probability| {
                let mut rng = Generator::seed_from_u64(seed);
                let links = links(500, 3, triangle_probability, &mut rng);
                clustering(&graph(500, links))
            };
            let (plain, holme_kim) = (clustered(0.0), clustered(0.5));
            assert!(holme_kim > 2.5 * plain, "seed {seed}: {holme_kim} is close to {plain}");
        }
    }

    #[test]
    fn probability_one_always_closes_triangles() {
        // With probability 1, every new node has two neighbours that are linked to each other.
        for seed in 0..20 {
            let mut rng = Generator::seed_from_u64(seed);
            let graph = graph(100, links(100, 3, 1.0, &mut rng));
            let coefficients = (1..=100).map(|node| clustering_of(&graph, node));
            assert!(coefficients.fold(1.0, f64::min) > 0.0, "seed {seed}");
        }
    }

    #[test]
    fn clusters_more_than_random_graph() {
        // Observed over these seeds: 0.28 to 0.32, against 0.04 to 0.07 without triangles.
        for seed in 0..20 {
            let powerlaw = clustering(&built(Kind::POWERLAW, 500, seed));
            let random = clustering(&built(Kind::Random { degree: Some(6) }, 500, seed));
            assert!(powerlaw > 0.2, "seed {seed}: {powerlaw}");
            assert!(random < 0.05, "seed {seed}: {random}");
        }
    }

    #[test]
    fn one_link_per_node_gives_tree() {
        let tree = links(50, 1, 0.5, &mut Generator::seed_from_u64(1));
        assert_eq!(tree.len(), 49);
        assert!((1..50).all(|node| tree.iter().any(|link| link.0 == node)));
    }

    #[test]
    fn clustering_matches_known_values() {
        let near = |a: f64, b: f64| (a - b).abs() < 1e-12;
        assert!(near(clustering(&built(Kind::Circular, 3, 1)), 1.0));
        assert!(near(clustering(&built(Kind::Circular, 9, 1)), 0.0));
        assert!(near(clustering(&built(Kind::Random { degree: Some(8) }, 9, 1)), 1.0));
        // A square with one diagonal: 2/3 at the ends of the diagonal, and 1 at the other nodes.
        let mut square = built(Kind::Circular, 4, 1);
        square.add_edge(0.into(), 2.into(), ());
        assert!(near(clustering(&square), (1.0 + 1.0 + 2.0 / 3.0 + 2.0 / 3.0) / 4.0));
    }
}
