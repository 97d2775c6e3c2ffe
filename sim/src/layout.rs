//! Graph layout, which all pictures and pages share. Not a stable API.

use std::collections::BTreeMap;

mod bend;
mod positions;

pub use positions::{Position, extent};

/// The maximum diameter of a hub, relative to an ordinary node.
const HUB_SCALE_MAX: f64 = 2.0;

/// Nodes that would be enlarged by less than this factor keep the ordinary size.
const HUB_SCALE_MIN: f64 = 1.2;

/// The sizes and positions of nodes, in diameters of an ordinary node.
#[derive(Clone, Debug, PartialEq)]
pub struct Arrangement {
    /// The diameter of each node.
    pub diameters: Vec<f64>,
    /// The centre of each node.
    pub positions: Vec<Position>,
}

impl Arrangement {
    /// Lays out `nodes`: on a circle if `ring` is set, and otherwise according to `links`.
    #[must_use]
    pub fn of(ring: bool, nodes: &[u32], links: &[(u32, u32)]) -> Self {
        let links = indexed(nodes, links);
        let diameters = diameters(nodes.len(), &links);
        let positions =
            if ring { positions::ring(nodes.len()) } else { positions::spread(&diameters, &links) };
        Self { diameters, positions }
    }

    /// Returns the links that must curve to avoid a node. Each is given as the indices of its two
    /// ends in `nodes`, and the sideways offset of its midpoint.
    #[must_use]
    pub fn bent(&self, nodes: &[u32], links: &[(u32, u32)]) -> Vec<(usize, usize, f64)> {
        let links = indexed(nodes, links);
        let bends = bend::bends(&self.positions, &self.diameters, &links);
        let bent = links.into_iter().zip(bends).filter(|(_, bend)| *bend != 0.0);
        bent.map(|((a, b), bend)| (a, b, bend)).collect()
    }
}

/// Returns each link between `nodes` once, as indices with the lower one first.
fn indexed(nodes: &[u32], links: &[(u32, u32)]) -> Vec<(usize, usize)> {
    let index: BTreeMap<u32, usize> = nodes.iter().copied().zip(0..).collect();
    let ends = links.iter().filter_map(|(a, b)| Some((*index.get(a)?, *index.get(b)?)));
    let mut links: Vec<_> = ends.map(|(a, b)| (a.min(b), a.max(b))).collect();
    links.sort_unstable();
    links.dedup();
    links
}

/// Returns each node's diameter. A hub's area is proportional to its degree, up to a limit.
fn diameters(nodes: usize, links: &[(usize, usize)]) -> Vec<f64> {
    let mean_degree = (2.0 * links.len() as f64 / nodes as f64).max(1.0);
    let mut degrees = vec![0u32; nodes];
    for (a, b) in links {
        degrees[*a] += 1;
        degrees[*b] += 1;
    }
    let scale = |degree: u32| (f64::from(degree) / mean_degree).sqrt().min(HUB_SCALE_MAX);
    let diameter = |degree| if scale(degree) > HUB_SCALE_MIN { scale(degree) } else { 1.0 };
    degrees.into_iter().map(diameter).collect()
}
