//! Draws networks and messages to files: options, formats and Graphviz.

use gossip_sim::topology::Kind;

use super::render::cluster::partial_text;
use super::render::{escape, links_text};
use crate::network::cluster::Cluster;
use crate::network::{NodeRecord, Record};
use crate::picture::{Annotations, Scene};

mod file;
mod format;
mod graphviz;
mod message_pictures;

pub(crate) use file::PlotFile;
pub(crate) use format::{Format, default_file, wrong_extension};
pub(crate) use message_pictures::Pictures;

/// Longer names are truncated, so that they do not cover other nodes.
const NAME_CHARS_MAX: usize = 24;

/// The properties of a network that all drawings use.
pub(crate) fn scene(record: &Record) -> Scene {
    let planned = |node: &NodeRecord| -> Vec<(u32, u32)> {
        node.peers.iter().map(|peer| (node.node.0, peer.0)).collect()
    };
    Scene {
        kind: links_text(record),
        // A rewired ring is no longer drawn as a circle.
        ring: record.kind == Some(Kind::Circular) && record.rewired.is_none(),
        planned: record.nodes.iter().flat_map(planned).collect(),
        labels: record.particulars.labels.clone(),
    }
}

/// Like [`scene`]. If there are remote members, the local topology does not describe the network,
/// and the layout follows the links in use.
pub(crate) fn cluster_scene(record: &Record, cluster: &Cluster) -> Scene {
    let scene = scene(record);
    match cluster.remote().next() {
        Some(_) => Scene { kind: "cluster".into(), labels: scene.labels, ..Scene::default() },
        None => scene,
    }
}

/// The members' names, and a remark if the view is partial.
pub(crate) fn annotations(cluster: &Cluster) -> Annotations {
    let short = |name: &str| match name.char_indices().nth(NAME_CHARS_MAX) {
        Some((end, _)) => escape::lines(&name[..end]) + "…",
        None => escape::lines(name),
    };
    Annotations {
        names: cluster.names().into_iter().map(|(node, name)| (node, short(&name))).collect(),
        remarks: partial_text(cluster).into_iter().collect(),
        ..Annotations::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::test_record::record;
    use crate::network::Rewiring;

    #[test]
    fn rewired_ring_is_labelled_as_rewired() {
        let rewired = Some(Rewiring { min_peers: 2, max_peers: 4, seed: 7 });
        assert_eq!(scene(&record()).kind, "circular");
        assert_eq!(scene(&Record { rewired, ..record() }).kind, "circular, rewired");
    }
}
