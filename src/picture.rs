//! Pictures of networks, as Graphviz DOT or HTML.
//!
//! This module does no I/O and reads no clock. [`topology`] draws a graph as generated,
//! [`overlay()`] the links in use now, and [`tree()`] how a message spread. Each returns a
//! [`Picture`], which [`dot`] writes for Graphviz using the styles in [`look`]. [`page()`] builds
//! an HTML page that replays a message's spread.

#![cfg_attr(not(test), warn(clippy::disallowed_macros, clippy::disallowed_types))]

use std::collections::BTreeMap;

use gossip_protocol::NodeId;
use gossip_sim::layout::Arrangement;
use gossip_sim::topology::file::Labels;
use gossip_sim::topology::{Graph, Kind};
use serde::Serialize;

pub(crate) mod dot;
pub(crate) mod look;
mod overlay;
mod page;
pub(crate) mod results_page;
mod tree;

use look::{LinkLook, NodeLook, Sample};
pub(crate) use overlay::overlay;
pub use page::page;
pub(crate) use tree::tree;

/// A picture of a network, ready for [`dot::to_dot`].
#[derive(Clone, Debug, Default)]
pub struct Picture {
    /// The heading.
    pub title: String,
    /// Lines of text below the title.
    pub remarks: Vec<String>,
    /// The rows of the legend. Empty if no legend is needed.
    pub legend: Vec<Vec<Sample>>,
    /// Whether to position the nodes on a circle, in numerical order.
    pub ring: bool,
    /// The nodes, sorted by number.
    pub nodes: Vec<Node>,
    /// The links, in drawing order: later ones are drawn on top.
    pub links: Vec<Link>,
    /// The links that determine the layout, so that nodes keep their positions while the overlay
    /// changes. If empty, [`links`](Self::links) is used.
    pub frame: Vec<(u32, u32)>,
    /// The names shown beside nodes.
    pub labels: Labels,
}

/// The properties of a network that all its pictures share.
#[derive(Clone, Debug, Default)]
pub struct Scene {
    /// The topology's name, for the title.
    pub kind: String,
    /// Whether the network is a ring that has not been rewired.
    pub ring: bool,
    /// The planned links, which determine the layout.
    pub planned: Vec<(u32, u32)>,
    /// The nodes' names.
    pub labels: Labels,
}

/// What a picture of a cluster or a simulation shows in addition to its [`Scene`].
#[derive(Clone, Debug, Default)]
pub struct Annotations {
    /// Node names. Unlike [`Labels`], these allow for sparse node numbers.
    pub(crate) names: BTreeMap<NodeId, String>,
    /// Lines of text below the title.
    pub(crate) remarks: Vec<String>,
    /// The description of a simulation. A page shows it in place of the topology and size.
    pub(crate) conditions: Vec<String>,
    /// The ways in which nodes differ. Only the page shows them.
    pub(crate) groupings: Vec<Grouping>,
}

/// A division of the nodes into classes, such as regions.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Grouping {
    /// What the classes differ in.
    pub(crate) name: &'static str,
    /// The name of each class.
    pub(crate) classes: Vec<String>,
    /// Each node's index in `classes`, in the order of the nodes.
    pub(crate) of_nodes: Vec<usize>,
}

impl Annotations {
    /// A node's label, or else its name.
    pub(crate) fn label<'a>(&'a self, labels: &'a Labels, node: u32) -> Option<&'a str> {
        labels.of(node).or(self.names.get(&NodeId(node)).map(String::as_str))
    }
}

impl From<Kind> for Scene {
    fn from(kind: Kind) -> Self {
        Self { kind: kind.to_string(), ring: kind == Kind::Circular, ..Self::default() }
    }
}

/// A node in a picture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Node {
    /// The node's number.
    pub number: u32,
    /// The node's appearance.
    pub look: NodeLook,
}

/// A link in a picture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// One end of the link; the tail, if it is drawn as an arrow.
    pub from: u32,
    /// The other end.
    pub to: u32,
    /// The link's appearance.
    pub look: LinkLook,
}

/// Lays out `nodes` for the links in `frame`, or for `drawn` if `frame` is empty.
fn arrange(ring: bool, nodes: &[u32], frame: &[(u32, u32)], drawn: &[Link]) -> Arrangement {
    match frame {
        [] => Arrangement::of(ring, nodes, &ends(drawn)),
        frame => Arrangement::of(ring, nodes, frame),
    }
}

/// The node numbers at both ends of each link.
fn ends(links: &[Link]) -> Vec<(u32, u32)> {
    links.iter().map(|link| (link.from, link.to)).collect()
}

impl Picture {
    /// Computes the layout.
    fn arrangement(&self) -> Arrangement {
        let numbers: Vec<u32> = self.nodes.iter().map(|node| node.number).collect();
        let mut arrangement = arrange(self.ring, &numbers, &self.frame, &self.links);
        // On a ring hubs would touch their neighbours.
        if self.ring {
            arrangement.diameters.fill(1.0);
        }
        arrangement
    }
}

/// Draws a topology as it was generated.
#[must_use]
pub fn topology(graph: &Graph, scene: &Scene, title: &str) -> Picture {
    let node = |&number: &u32| Node { number, look: NodeLook::Plain };
    let ends = graph.edge_indices().filter_map(|link| graph.edge_endpoints(link));
    let link = |(a, b)| Link { from: graph[a], to: graph[b], look: LinkLook::Plain };

    let count = graph.node_count();
    let links = graph.edge_count();
    let nodes = counted(count, "node");
    let kind = &scene.kind;
    Picture {
        title: format!("{title}: {kind}, {nodes}, {}", counted(links, "link")),
        ring: scene.ring,
        labels: scene.labels.clone(),
        nodes: graph.node_weights().map(node).collect(),
        links: ends.map(link).collect(),
        ..Picture::default()
    }
}

/// `1 node`, `2 nodes`.
fn counted(count: usize, unit: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {unit}{plural}")
}

#[cfg(test)]
mod tests {
    use gossip_sim::topology::build;

    use super::*;

    #[test]
    fn only_hubs_are_drawn_larger() {
        let larger = |kind| {
            let (graph, _) = build(kind, 50, 1).unwrap();
            let diameters = topology(&graph, &kind.into(), "").arrangement().diameters;
            diameters.into_iter().filter(|diameter| *diameter > 1.0).count()
        };
        assert_eq!(larger(Kind::Random { degree: Some(4) }), 0);
        assert!((3..25).contains(&larger(Kind::POWERLAW)));
    }

    #[test]
    fn links_to_unknown_nodes_are_ignored() {
        let arrangement = arrange(false, &[3, 7], &[(3, 7), (3, 9)], &[]);
        assert_eq!(arrangement.positions.len(), 2);
    }
}
