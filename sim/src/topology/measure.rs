//! Graph metrics: degrees, distances and diameter.

use std::collections::VecDeque;

use rand::SeedableRng;
use rand::seq::index;

use super::{Generator, Graph};

/// The most node and link visits that computing exact distances may take: about half a second.
const EXACT_VISITS_MAX: usize = 50_000_000;
/// The most visits when distances are sampled instead. It is lower because each visit in such a
/// large graph is likely to miss the cache.
const SAMPLED_VISITS_MAX: usize = 5_000_000;
/// The minimum number of source nodes in a sample.
const SAMPLE_MIN: usize = 10;

/// Returns the minimum and maximum degree.
#[must_use]
pub fn degrees(graph: &Graph) -> (usize, usize) {
    let degrees = || graph.node_indices().map(|node| graph.neighbors(node).count());
    (degrees().min().unwrap_or(0), degrees().max().unwrap_or(0))
}

/// The metrics of a connected graph.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Figures {
    /// The number of nodes.
    pub nodes: usize,
    /// The number of links.
    pub links: usize,
    /// The minimum degree.
    pub degree_min: usize,
    /// The maximum degree.
    pub degree_max: usize,
    /// The diameter in hops; a lower bound if `sample` is set.
    pub diameter: u32,
    /// The mean shortest path length; 0 for a single node.
    pub mean_path: f64,
    /// The number of source nodes if distances were sampled, in which case they are estimates.
    pub sample: Option<usize>,
}

impl Figures {
    /// Measures a connected graph. Distances in large graphs are estimated from a sample of nodes.
    ///
    /// # Panics
    ///
    /// If the graph has no node.
    #[must_use]
    pub fn of(graph: &Graph) -> Self {
        let neighbours = adjacency_lists(graph);
        let nodes = neighbours.len();
        let links = graph.edge_count();
        let degrees = || neighbours.iter().map(Vec::len);

        let visits_per_search = nodes + 2 * links;
        let source_count = match visits_per_search.saturating_mul(nodes) {
            0..=EXACT_VISITS_MAX => nodes,
            _ => (SAMPLED_VISITS_MAX / visits_per_search).max(SAMPLE_MIN),
        };

        let mut diameter = 0;
        let mut sum = 0;
        let mut farthest = 0;
        // The seed is fixed, so that a graph always gives the same metrics.
        let sampled = index::sample(&mut Generator::seed_from_u64(1), nodes, source_count);
        for sources in sampled.into_vec().chunks(u64::BITS as usize) {
            let found = Distances::of(&neighbours, sources);
            sum += found.sum;
            if found.longest > diameter {
                diameter = found.longest;
                farthest = found.farthest;
            }
        }

        if source_count < nodes {
            // The node that is farthest from a sampled node is probably at the edge of the graph,
            // so a second search from there gives a better lower bound on the diameter.
            let eccentricity = hops(&neighbours, [farthest]).into_iter().flatten().max();
            diameter = diameter.max(eccentricity.unwrap_or(0));
        }

        Self {
            nodes,
            links,
            degree_min: degrees().min().expect("there is a node"),
            degree_max: degrees().max().expect("there is a node"),
            diameter,
            mean_path: sum as f64 / (source_count * (nodes - 1)).max(1) as f64,
            sample: (source_count < nodes).then_some(source_count),
        }
    }

    /// The mean degree.
    #[must_use]
    pub fn degree_mean(&self) -> f64 {
        2.0 * self.links as f64 / self.nodes as f64
    }
}

/// A summary of the shortest paths from some sources to all nodes.
#[derive(Debug, Default, PartialEq, Eq)]
struct Distances {
    /// The total length of the paths, in hops.
    sum: u64,
    /// The length of the longest path.
    longest: u32,
    /// The index of the node at the end of the longest path. Ties go to the earliest source, and
    /// then to the lowest index.
    farthest: usize,
}

/// The sources that have reached a node, with one bit for each.
#[derive(Clone, Copy, Default)]
struct ReachedBy {
    so_far: u64,
    this_step: u64,
}

impl Distances {
    /// Searches breadth-first from up to 64 sources at once, with one bit for each. Searches that
    /// reach a node in the same step share the work from there on.
    fn of(neighbours: &[Vec<usize>], sources: &[usize]) -> Self {
        let mut reached = vec![ReachedBy::default(); neighbours.len()];
        // The nodes reached in the last step, each with the sources that reached it then.
        let mut frontier: Vec<(usize, u64)> =
            sources.iter().enumerate().map(|(bit, source)| (*source, 1 << bit)).collect();
        frontier.iter().for_each(|(source, bit)| reached[*source].so_far = *bit);

        let mut found = Self::default();
        let mut next = Vec::new();
        loop {
            for &(node, bits) in &frontier {
                for &neighbour in &neighbours[node] {
                    let ReachedBy { so_far, this_step } = &mut reached[neighbour];
                    let added = bits & !*so_far;
                    if added != 0 && *this_step == 0 {
                        next.push(neighbour);
                    }
                    *so_far |= added;
                    *this_step |= added;
                }
            }

            if next.is_empty() {
                // The last frontier holds the farthest nodes. Choose the one that the earliest
                // source reached, which is the one with the lowest set bit.
                let first =
                    frontier.iter().map(|(node, bits)| (bits.trailing_zeros(), *node)).min();
                return Self { farthest: first.map_or(0, |(_, node)| node), ..found };
            }

            frontier.clear();
            frontier.extend(
                next.drain(..).map(|node| (node, std::mem::take(&mut reached[node].this_step))),
            );
            found.longest += 1;
            let pairs: u64 = frontier.iter().map(|(_, bits)| u64::from(bits.count_ones())).sum();
            found.sum += pairs * u64::from(found.longest);
        }
    }
}

/// Returns each node's distance from the nearest node in `from`, or `None` if it is unreachable.
/// `neighbours` holds adjacency lists, indexed from 0.
#[must_use]
pub fn hops(neighbours: &[Vec<usize>], from: impl IntoIterator<Item = usize>) -> Vec<Option<u32>> {
    let mut queue: VecDeque<(usize, u32)> = from.into_iter().map(|start| (start, 0)).collect();
    let mut hops = vec![None; neighbours.len()];
    for (start, _) in &queue {
        hops[*start] = Some(0);
    }
    while let Some((index, distance)) = queue.pop_front() {
        for &next in &neighbours[index] {
            if hops[next].is_none() {
                hops[next] = Some(distance + 1);
                queue.push_back((next, distance + 1));
            }
        }
    }
    hops
}

/// Returns the distance from `node` to each node, in order of node number.
///
/// # Panics
///
/// If there is no such node.
#[must_use]
pub fn distances(graph: &Graph, node: u32) -> Vec<Option<u32>> {
    hops(
        &adjacency_lists(graph),
        [(node as usize).checked_sub(1).expect("nodes are numbered from 1")],
    )
}

/// The adjacency lists of a graph, with zero-based indices.
fn adjacency_lists(graph: &Graph) -> Vec<Vec<usize>> {
    let neighbours_of = |index| graph.neighbors(index).map(|next| next.index()).collect();
    graph.node_indices().map(neighbours_of).collect()
}

#[cfg(test)]
mod tests {
    use super::super::{Kind, build};
    use super::*;

    fn built(kind: Kind, nodes: u32) -> Graph {
        build(kind, nodes, 1).unwrap().0
    }

    #[test]
    fn ring_distances_take_shorter_path() {
        let ring = built(Kind::Circular, 6);
        assert_eq!(distances(&ring, 2), [1, 0, 1, 2, 3, 2].map(Some));
    }

    #[test]
    fn unreachable_node_has_no_distance() {
        let mut graph = built(Kind::Circular, 3);
        graph.add_node(4);
        assert_eq!(distances(&graph, 1)[3], None);
        assert_eq!(distances(&built(Kind::Circular, 1), 1), [Some(0)]);
    }

    #[test]
    fn metrics_match_known_values() {
        let metrics = |kind, nodes| Figures::of(&built(kind, nodes));
        let ring = metrics(Kind::Circular, 6);
        assert_eq!((ring.links, ring.degree_min, ring.degree_max), (6, 2, 2));
        // 1, 1, 2, 2 and 3 hops to the others.
        assert_eq!((ring.diameter, ring.mean_path, ring.sample), (3, 1.8, None));
        let star = metrics(Kind::Star, 5);
        assert_eq!((star.degree_min, star.degree_max, star.degree_mean()), (1, 4, 1.6));
        assert_eq!((star.diameter, star.mean_path), (2, 1.6));
        let single = metrics(Kind::Circular, 1);
        assert_eq!((single.diameter, single.mean_path, single.degree_mean()), (0, 0.0, 0.0));
    }

    #[test]
    fn multi_source_search_matches_single_searches() {
        for kind in [Kind::Circular, Kind::Star, Kind::Line, Kind::Random { degree: Some(3) }] {
            let neighbours = adjacency_lists(&built(kind, 150));
            // 64 scattered nodes, which are distinct because 37 and 150 are coprime.
            let sources: Vec<usize> = (0..64).map(|index| index * 37 % 150).collect();
            let mut expected = Distances::default();
            for source in &sources {
                for (node, hops) in hops(&neighbours, [*source]).into_iter().flatten().enumerate() {
                    expected.sum += u64::from(hops);
                    if hops > expected.longest {
                        (expected.longest, expected.farthest) = (hops, node);
                    }
                }
            }
            assert_eq!(Distances::of(&neighbours, &sources), expected, "{kind:?}");
        }
    }

    #[test]
    fn large_graph_is_sampled() {
        let line = Figures::of(&built(Kind::Line, 20_000));
        // Each search takes about 60,000 visits, so `SAMPLED_VISITS_MAX` allows 83 searches.
        assert_eq!(line.sample, Some(83));
        assert_eq!(line.diameter, 19_999, "an end of the line is farthest from any node");
        // The mean distance between two random points on a segment is a third of its length.
        assert!((line.mean_path / 20_000.0 - 1.0 / 3.0).abs() < 0.01, "{}", line.mean_path);
    }
}
