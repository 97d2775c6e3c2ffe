//! Topologies: the initial links between nodes.
//!
//! Generation is deterministic: the same arguments give the same graph on every platform. It uses a
//! portable seeded RNG and never iterates over a hash table.
//!
//! [`build`] generates a graph of a given [`Kind`], [`mod@file`] reads one from text, and
//! [`measure`] computes degrees and distances.

use petgraph::graph::{NodeIndex, UnGraph};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng, seq};

mod bounded_degree;
mod deterministic;
pub mod file;
#[doc(hidden)]
pub mod kind;
#[doc(hidden)]
pub mod measure;
mod powerlaw;
mod regular;
mod stochastic;

#[doc(inline)]
pub use kind::Kind;

/// A graph of nodes. Node index `i` is node number `i + 1`, which is also its weight.
pub type Graph = UnGraph<u32, ()>;

/// The default degree of a random topology.
#[doc(hidden)]
pub const DEGREE_DEFAULT: u32 = 3;

/// The maximum number of links. Larger topologies are rejected before allocation.
pub const LINKS_MAX: u64 = 20_000_000;

/// The RNG for all topologies: fast, seedable and portable.
type Generator = Xoshiro256PlusPlus;

/// A pair of zero-based node indices. Only the finished [`Graph`] numbers its nodes from 1.
type Link = (u32, u32);

/// Inclusive bounds on the degree of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The minimum degree.
    pub min: u32,
    /// The maximum degree.
    pub max: u32,
}

/// The default minimum degree.
const DEGREE_MIN_DEFAULT: u32 = 2;
/// The default difference between the maximum and the minimum degree.
const DEGREE_RANGE_DEFAULT: u32 = 2;

impl Bounds {
    /// Fills in missing bounds with defaults that suit a network of `nodes` nodes.
    #[doc(hidden)]
    #[must_use]
    pub fn given(min: Option<u32>, max: Option<u32>, nodes: u32) -> Self {
        // The default minimum is lowered to fit `max` and the number of other nodes, but not to 0.
        let min_ceiling = max.unwrap_or(u32::MAX).min(nodes.saturating_sub(1)).max(1);
        let min = min.unwrap_or(DEGREE_MIN_DEFAULT.min(min_ceiling));
        Self { min, max: max.unwrap_or(min.saturating_add(DEGREE_RANGE_DEFAULT)) }
    }
}

/// Why no graph satisfies the degree bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum NoBounds {
    /// The minimum is 0, which allows isolated nodes.
    NoLinks,
    /// The minimum exceeds the maximum.
    Crossed,
    /// The minimum exceeds the number of other nodes.
    TooHigh,
    /// A maximum of 1 cannot connect more than two nodes.
    OnlyPairs,
    /// An odd number of nodes cannot all have the same odd degree.
    OddEnds,
}

/// Why a topology cannot be built.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum Error {
    /// There must be at least one node.
    #[error("a network needs at least one node")]
    NoNodes,
    /// The degree is 0.
    #[error("with degree 0, no node has a neighbour")]
    NoLinks,
    /// Degree 1 gives disconnected pairs.
    #[error("degree 1 gives disconnected pairs of nodes")]
    OnlyPairs {
        /// The requested number of nodes, more than 2.
        nodes: u32,
    },
    /// The degree exceeds the number of other nodes.
    #[error("the degree can be at most {}, the number of other nodes", nodes.saturating_sub(1))]
    DegreeTooHigh {
        /// The requested degree.
        degree: u32,
        /// The requested number of nodes.
        nodes: u32,
    },
    /// The sum of all degrees would be odd.
    #[error("nodes × degree must be even, but {nodes} × {degree} is odd")]
    OddEnds {
        /// The requested degree.
        degree: u32,
        /// The requested number of nodes.
        nodes: u32,
    },
    /// The topology needs more nodes.
    #[error("this topology needs at least {least} nodes")]
    TooFew {
        /// The topology.
        kind: Kind,
        /// The requested number of nodes.
        nodes: u32,
        /// The minimum number of nodes.
        least: u32,
    },
    /// No grid, torus or hypercube has exactly this many nodes.
    #[error("{}", match .kind {
        Kind::Hypercube => "the number of nodes must be a power of two".to_owned(),
        Kind::Torus { .. } => format!("{nodes} cannot be factored into sides of at least 3 nodes"),
        _ => format!("{nodes} cannot be factored into sides of at least 2 nodes"),
    })]
    NoGrid {
        /// The topology.
        kind: Kind,
        /// The requested number of nodes.
        nodes: u32,
        /// The nearest valid node counts below and above, each with its side lengths.
        near: Vec<(u32, Vec<u32>)>,
    },
    /// A small-world graph needs an even number of nearest neighbours.
    #[error("the number of nearest neighbours must be even, but is {nearest}")]
    OddNearest {
        /// The requested number.
        nearest: u32,
    },
    /// Every attempt produced a disconnected graph.
    #[error("the graph was disconnected in all {draws} attempts")]
    Apart {
        /// The topology.
        kind: Kind,
        /// The requested number of nodes.
        nodes: u32,
        /// The number of attempts.
        draws: u32,
    },
    /// There is no graph whose degrees lie within these bounds.
    #[error("{nodes} nodes cannot have from {} to {} neighbours each", bounds.min, bounds.max)]
    Bounds {
        /// The bounds.
        bounds: Bounds,
        /// The number of nodes.
        nodes: u32,
        /// The reason.
        why: NoBounds,
    },
    /// [`Kind::FromFile`] cannot be generated; use [`file::import`].
    #[error("a file topology must be read, not generated")]
    IsRead,
    /// The graph would exceed [`LINKS_MAX`].
    #[error("the limit is {LINKS_MAX} links")]
    TooManyLinks {
        /// The expected number of links.
        links: u64,
    },
}

/// An adjustment made while building a topology, to report to the user.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Adapted {
    /// There are too few nodes for the default degree.
    #[error("too few nodes for degree {DEGREE_DEFAULT}: using degree {degree}")]
    Degree {
        /// The degree used instead.
        degree: u32,
    },
    /// nodes × degree is odd, so one node has an extra link.
    #[error("the number of nodes times {DEGREE_DEFAULT} is odd: node {node} has one link more")]
    OneMore {
        /// The node with the extra link.
        node: u32,
    },
    /// The side lengths chosen for a grid.
    #[error("its sides have {} nodes", listed(sides))]
    Sides {
        /// The number of nodes along each dimension.
        sides: Vec<u32>,
    },
    /// A random graph was disconnected and was regenerated.
    #[error("took {} attempts to generate a connected graph", before + 1)]
    DrawnAnew {
        /// The number of discarded attempts.
        before: u32,
    },
}

/// Formats the side lengths of a grid, such as `5 × 6`.
#[doc(hidden)]
#[must_use]
pub fn listed(sides: &[u32]) -> String {
    sides.iter().map(u32::to_string).collect::<Vec<_>>().join(" × ")
}

/// Generates a graph, and lists any adjustments that were needed, such as a lower degree.
///
/// The graph is connected and has no self-loops or parallel links. Its links are in ascending
/// order, each with the lower number first.
///
/// # Errors
///
/// Returns an [`Error`] if the parameters are impossible, or if no attempt gives a connected graph.
pub fn build(kind: Kind, nodes: u32, seed: u64) -> Result<(Graph, Vec<Adapted>), Error> {
    check(kind, nodes)?;

    let mut rng = Generator::seed_from_u64(seed);
    let mut adapted = Vec::new();
    if let Kind::Random { degree: None } = kind {
        let links = with_default_degree(nodes, &mut rng, &mut adapted);
        return Ok((graph(nodes, links), adapted));
    }

    // `for_nodes` fills in every missing parameter, so no `unwrap_or` below uses its fallback.
    let mut generate = || match kind.for_nodes(nodes) {
        Kind::Random { degree } => {
            regular::links(nodes, degree.unwrap_or(DEGREE_DEFAULT), None, &mut rng)
        }
        Kind::ErdosRenyi { probability } => {
            stochastic::erdos_renyi(nodes, probability.unwrap_or(1.0), &mut rng)
        }
        Kind::SmallWorld { nearest, rewired } => {
            stochastic::small_world(nodes, nearest, rewired, &mut rng)
        }
        Kind::Powerlaw { links, triangles } => powerlaw::links(nodes, links, triangles, &mut rng),
        Kind::Geometric { radius } => stochastic::geometric(nodes, radius.unwrap_or(2.0), &mut rng),
        Kind::Islands { islands } => stochastic::islands(nodes, islands, &mut rng),
        kind => {
            let mut links =
                deterministic::links(kind, nodes).expect("random kinds are handled above");
            if let Kind::ImperfectGrid { .. } = kind {
                stochastic::add_extra_links(nodes, &mut links, &mut rng);
            }
            links
        }
    };
    let (links, discarded) = stochastic::connected(nodes, &mut generate)
        .map_err(|draws| Error::Apart { kind: kind.for_nodes(nodes), nodes, draws })?;

    let sides = deterministic::sides(kind, nodes).filter(|_| kind != Kind::Hypercube);
    adapted.extend(sides.map(|sides| Adapted::Sides { sides }));
    if discarded > 0 {
        adapted.push(Adapted::DrawnAnew { before: discarded });
    }
    Ok((graph(nodes, links), adapted))
}

/// The links of a random topology with the default degree.
fn with_default_degree(nodes: u32, rng: &mut Generator, adapted: &mut Vec<Adapted>) -> Vec<Link> {
    let degree = DEGREE_DEFAULT.min(nodes - 1);
    if degree < DEGREE_DEFAULT {
        adapted.push(Adapted::Degree { degree });
    }
    let has_odd_degree_sum = nodes % 2 == 1 && degree % 2 == 1;
    let extra_link_at = has_odd_degree_sum.then(|| rng.random_range(0..nodes));
    adapted.extend(extra_link_at.map(|index| Adapted::OneMore { node: index + 1 }));
    regular::links(nodes, degree, extra_link_at, rng)
}

/// Generates a simple, connected random graph with all degrees within `bounds`.
///
/// # Errors
///
/// Returns an [`Error`] if no such graph exists or it would be too large.
#[doc(hidden)]
pub fn build_within(nodes: u32, bounds: Bounds, seed: u64) -> Result<Graph, Error> {
    let Bounds { min, max } = bounds;
    let refuse = |why| Err(Error::Bounds { bounds, nodes, why });
    match () {
        () if nodes == 0 => return Err(Error::NoNodes),
        () if min == 0 => return refuse(NoBounds::NoLinks),
        () if min > max => return refuse(NoBounds::Crossed),
        () if min >= nodes => return refuse(NoBounds::TooHigh),
        () if max == 1 && nodes > 2 => return refuse(NoBounds::OnlyPairs),
        () if min == max && min % 2 == 1 && nodes % 2 == 1 => return refuse(NoBounds::OddEnds),
        () => {}
    }

    let links = u64::from(nodes) * u64::from(max.min(nodes - 1)) / 2;
    if links > LINKS_MAX {
        return Err(Error::TooManyLinks { links });
    }

    let mut rng = Generator::seed_from_u64(seed);
    Ok(graph(nodes, bounded_degree::links(nodes, min, max, &mut rng)))
}

/// Returns a node's neighbours in ascending order; empty if the node does not exist.
#[doc(hidden)]
#[must_use]
pub fn neighbours(graph: &Graph, node: u32) -> Vec<u32> {
    let Some(index) = node.checked_sub(1) else { return Vec::new() };
    let mut neighbours: Vec<u32> =
        graph.neighbors(NodeIndex::from(index)).map(|other| graph[other]).collect();
    neighbours.sort_unstable();
    neighbours
}

/// Samples `count` of the nodes 1 to `nodes` uniformly, excluding `node`. Returns all others if
/// there are too few.
///
/// The result and its order are deterministic. Each node's sample is independent of the others, so
/// nodes that use their samples as contacts can reconnect a network even after half of it has
/// failed.
#[doc(hidden)]
#[must_use]
pub fn sample(nodes: u32, node: u32, count: usize, seed: u64) -> Vec<u32> {
    // Give each node its own seed. The generator scrambles its seed, so similar seeds give
    // unrelated streams. The node number goes in the high half, so that the result is not one of
    // the seeds near `seed`, which other runs may use.
    let mut rng = Generator::seed_from_u64(seed ^ (u64::from(node) << 32));
    let others = nodes.saturating_sub(1) as usize;
    seq::index::sample(&mut rng, others, count.min(others))
        .iter()
        .map(|index| {
            let number = u32::try_from(index).expect("the index is below `nodes`") + 1;
            // Skip over `node` itself.
            if number < node { number } else { number + 1 }
        })
        .collect()
}

/// Estimates how many links [`build`] generates, without generating them.
///
/// # Errors
///
/// Returns an [`Error`] if the parameters are impossible.
#[doc(hidden)]
pub fn estimate_links(kind: Kind, nodes: u32) -> Result<u64, Error> {
    check(kind, nodes).map(|()| expected_links(kind, nodes))
}

/// Checks that the topology exists for this number of nodes and is within [`LINKS_MAX`].
fn check(kind: Kind, nodes: u32) -> Result<(), Error> {
    if nodes == 0 {
        return Err(Error::NoNodes);
    }

    let at_least = |least| {
        if nodes < least { Err(Error::TooFew { kind, nodes, least }) } else { Ok(()) }
    };
    match kind {
        Kind::FromFile => return Err(Error::IsRead),
        Kind::Random { degree: Some(0) } => return Err(Error::NoLinks),
        Kind::Random { degree: Some(degree) } if degree >= nodes => {
            return Err(Error::DegreeTooHigh { degree, nodes });
        }
        Kind::Random { degree: Some(1) } if nodes > 2 => return Err(Error::OnlyPairs { nodes }),
        Kind::Random { degree: Some(degree) } if degree % 2 == 1 && nodes % 2 == 1 => {
            return Err(Error::OddEnds { degree, nodes });
        }
        Kind::SmallWorld { nearest, .. } if nearest % 2 == 1 => {
            return Err(Error::OddNearest { nearest });
        }
        Kind::SmallWorld { nearest: others, .. } | Kind::Powerlaw { links: others, .. } => {
            at_least(others + 1)?;
        }
        Kind::Islands { islands } => at_least(2 * islands)?,
        Kind::Grid { .. } | Kind::Torus { .. } | Kind::ImperfectGrid { .. } | Kind::Hypercube
            if deterministic::sides(kind, nodes).is_none() =>
        {
            return Err(Error::NoGrid {
                kind,
                nodes,
                near: deterministic::sizes_near(kind, nodes),
            });
        }
        _ => {}
    }

    match expected_links(kind, nodes) {
        links if links > LINKS_MAX => Err(Error::TooManyLinks { links }),
        _ => Ok(()),
    }
}

/// The approximate number of links in a topology.
fn expected_links(kind: Kind, nodes: u32) -> u64 {
    let pairs = f64::from(nodes) * f64::from(nodes - 1) / 2.0;
    let links_per_node = match kind.for_nodes(nodes) {
        Kind::Line | Kind::Circular | Kind::Star | Kind::Tree { .. } | Kind::FromFile => 1.0,
        Kind::Grid { dimensions } | Kind::Torus { dimensions } => dimensions.into(),
        Kind::ImperfectGrid { dimensions } => f64::from(dimensions) + 0.5,
        Kind::Hypercube => f64::from(nodes.ilog2()) / 2.0,
        Kind::Random { degree } => f64::from(degree.unwrap_or(DEGREE_DEFAULT)) / 2.0,
        Kind::SmallWorld { nearest, .. } => f64::from(nearest) / 2.0,
        Kind::Powerlaw { links, .. } => links.into(),
        Kind::Islands { .. } => f64::from(DEGREE_DEFAULT) / 2.0 + 1.0,
        Kind::Full => return pairs as u64,
        Kind::ErdosRenyi { probability } => return (pairs * probability.unwrap_or(1.0)) as u64,
        Kind::Geometric { radius } => {
            let link_probability =
                radius.map_or(1.0, |radius| std::f64::consts::PI * radius * radius);
            return (pairs * link_probability.min(1.0)) as u64;
        }
    };
    (f64::from(nodes) * links_per_node) as u64
}

/// Builds the [`Graph`], with its links in ascending order.
fn graph(nodes: u32, mut links: Vec<Link>) -> Graph {
    for link in &mut links {
        *link = ordered(*link);
    }
    links.sort_unstable();
    let mut graph = Graph::with_capacity(nodes as usize, links.len());
    for number in 1..=nodes {
        graph.add_node(number);
    }
    for (a, b) in links {
        graph.add_edge(NodeIndex::from(a), NodeIndex::from(b), ());
    }
    graph
}

/// Normalises a link so that its lower end is first.
fn ordered((a, b): Link) -> Link {
    if a < b { (a, b) } else { (b, a) }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn missing_bounds_get_defaults() {
        let given = |min, max, nodes| {
            let Bounds { min, max } = Bounds::given(min, max, nodes);
            (min, max)
        };
        assert_eq!(given(None, None, 16), (2, 4));
        assert_eq!(given(Some(5), None, 16), (5, 7));
        assert_eq!(given(None, Some(3), 16), (2, 3));
        assert_eq!(given(None, Some(1), 2), (1, 1));
        assert_eq!(given(None, None, 2), (1, 3));
        assert_eq!(given(Some(9), Some(3), 16), (9, 3));
    }

    #[test]
    fn rejects_too_many_links() {
        let complete = Kind::Random { degree: Some(65_533) };
        let refused = build(complete, 65_534, 1).map(|_| ());
        assert_eq!(refused, Err(Error::TooManyLinks { links: 2_147_319_811 }));
        assert_matches!(build(Kind::Circular, u32::MAX, 1), Err(Error::TooManyLinks { .. }));
    }
}
