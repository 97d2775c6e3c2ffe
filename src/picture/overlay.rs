//! Draws the current overlay: planned, added and lost links, node states, and faults.

use std::collections::BTreeMap;

use gossip_protocol::NodeId;
use gossip_sim::analysis::trace::{self, Faults, NodeState, Overlay};

use super::look::{self, Colour, LinkLook, NodeLook, Sample};
use super::{Link, Node, Picture, Scene, counted};

/// Draws the current overlay of a network.
///
/// `remarks` describe the active faults and appear below the title.
#[must_use]
pub(crate) fn overlay(
    network: &str,
    scene: &Scene,
    overlay: &Overlay,
    faults: &Faults,
    remarks: Vec<String>,
) -> Picture {
    let node = |&(NodeId(number), state): &(NodeId, NodeState)| {
        let group = || faults.group(number).map_or(NodeLook::Plain, NodeLook::Group);
        let look = if state == NodeState::Up { group() } else { NodeLook::Out(state) };
        Node { number, look }
    };
    let nodes: Vec<Node> = overlay.nodes.iter().map(node).collect();

    let link = |link: &trace::Link| Link { from: link.u.0, to: link.v.0, look: look(link) };
    let mut links: Vec<Link> = overlay.shown().map(link).collect();
    // Draw heavier links on top.
    links.sort_by(|a, b| a.look.style().width.total_cmp(&b.look.style().width));

    Picture {
        title: title(network, scene, overlay),
        remarks,
        legend: legend(&nodes, &links),
        ring: scene.ring,
        nodes,
        links,
        frame: scene.planned.clone(),
        labels: scene.labels.clone(),
    }
}

fn title(network: &str, scene: &Scene, overlay: &Overlay) -> String {
    let up = overlay.nodes.iter().filter(|(_, state)| *state == NodeState::Up).count();
    let nodes = match overlay.nodes.len() {
        all if all == up => counted(all, "node"),
        all => format!("{up} of {} up", counted(all, "node")),
    };
    let used = counted(overlay.links.iter().filter(|link| link.is_in_use()).count(), "link");
    let components = match overlay.components() {
        0 | 1 => String::new(),
        components => format!(", in {components} components"),
    };
    format!("{network}: {}, {nodes}, {used}{components}", scene.kind)
}

/// Returns the most important look that applies. Links created by the nodes outrank suspicion and
/// faults, so that the picture agrees with the count that `plot-network` prints.
fn look(link: &trace::Link) -> LinkLook {
    match () {
        () if link.state == trace::LinkState::Cut => LinkLook::Cut,
        () if !link.used => LinkLook::Gone,
        () if !link.planned => LinkLook::Made,
        () if link.suspected => LinkLook::Suspected,
        () if link.faulty => LinkLook::Faulty,
        () => LinkLook::Plain,
    }
}

/// Builds the legend for the looks in use.
fn legend(nodes: &[Node], links: &[Link]) -> Vec<Vec<Sample>> {
    let group = |node: &Node| match node.look {
        NodeLook::Group(group) => Some((group, node.look.style().fill)),
        _ => None,
    };
    let groups: BTreeMap<usize, Colour> = nodes.iter().filter_map(group).collect();
    let groups = groups.into_iter().map(|(group, fill)| (fill, format!("group {}", group + 1)));
    let groups: Vec<(Colour, String)> = groups.collect();

    let node_samples = look::node_samples(nodes, &[]);
    let words = [
        (LinkLook::Plain, "link"),
        (LinkLook::Made, "created by the nodes"),
        (LinkLook::Suspected, "suspected"),
        (LinkLook::Faulty, "degraded by a fault"),
        (LinkLook::Cut, "cut by a fault"),
        (LinkLook::Gone, "no longer in use"),
    ];
    let mut link_samples = look::link_samples(links, &words);
    // Plain links alone need no legend.
    if links.iter().all(|link| link.look == LinkLook::Plain) {
        link_samples.clear();
    }

    let partition = (!groups.is_empty()).then(|| vec![Sample::Shades("partition".into(), groups)]);
    let rows = node_samples.chunks(5).chain(link_samples.chunks(4)).map(<[Sample]>::to_vec);
    partition.into_iter().chain(rows).collect()
}

#[cfg(test)]
mod tests {
    use gossip_protocol::{Effect, FaultRule, PeerInfo, PeerState};
    use gossip_sim::analysis::trace::Said;
    use gossip_sim::analysis::trace::testing::said;
    use gossip_sim::topology::Kind;

    use super::*;

    /// A ring of four in which node 3 died and its neighbours linked to each other.
    struct Ring {
        said: Vec<Said>,
        planned: Vec<(u32, u32)>,
        faults: Faults,
    }

    impl Ring {
        fn new() -> Self {
            let mut ring = Self {
                said: vec![
                    said(1, None, &[2, 4]),
                    said(2, None, &[1, 3, 4]),
                    Said { state: NodeState::Down, ..said(3, None, &[]) },
                    said(4, None, &[1, 3, 2]),
                ],
                planned: vec![(1, 2), (1, 4), (2, 1), (2, 3), (3, 2), (3, 4), (4, 1), (4, 3)],
                faults: Faults::default(),
            };
            ring.peer(1, 1).state = PeerState::Dead;
            ring.peer(3, 1).state = PeerState::Dead;
            ring
        }

        fn peer(&mut self, node: usize, peer: usize) -> &mut PeerInfo {
            &mut self.said[node].peers[peer]
        }

        fn picture(&self) -> Picture {
            let scene = Scene { planned: self.planned.clone(), ..Kind::Circular.into() };
            let links = Overlay::of(&self.said, &self.planned, &self.faults);
            overlay("default", &scene, &links, &self.faults, vec![])
        }
    }

    fn look_of(picture: &Picture, ends: (u32, u32)) -> LinkLook {
        picture.links.iter().find(|link| (link.from, link.to) == ends).unwrap().look
    }

    #[test]
    fn shows_repaired_and_lost_links() {
        let picture = Ring::new().picture();
        assert_eq!(picture.title, "default: circular, 3 of 4 nodes up, 3 links");
        assert_eq!(look_of(&picture, (1, 2)), LinkLook::Plain);
        assert_eq!(look_of(&picture, (2, 4)), LinkLook::Made);
        assert_eq!(look_of(&picture, (2, 3)), LinkLook::Gone);
        assert_eq!(picture.nodes[2].look, NodeLook::Out(NodeState::Down));
        assert_eq!(picture.legend.len(), 2, "a row for nodes, one for links");
    }

    #[test]
    fn link_is_suspected_if_one_end_suspects_it() {
        for state in [PeerState::Suspected, PeerState::Dead] {
            let mut ring = Ring::new();
            ring.peer(0, 0).state = state;
            assert_eq!(look_of(&ring.picture(), (1, 2)), LinkLook::Suspected);
        }
    }

    #[test]
    fn shows_partitions_and_faults() {
        let mut ring = Ring::new();
        ring.faults.partitions = vec![vec![vec![(1, 1)], vec![(2, 4)]]];
        let effect = Effect { loss: 0.2, ..Effect::default() };
        ring.faults.rules = vec![FaultRule { from: vec![(4, 4)], to: Vec::new(), effect }];
        let picture = ring.picture();
        assert_eq!(look_of(&picture, (1, 2)), LinkLook::Cut);
        assert_eq!(look_of(&picture, (2, 4)), LinkLook::Made, "whatever a fault does to it");
        assert_eq!(picture.nodes[0].look, NodeLook::Group(0));
        assert_eq!(picture.nodes[1].look, NodeLook::Group(1));
        assert!(picture.title.ends_with("1 link, in 2 components"), "{}", picture.title);
        ring.faults.partitions.clear();
        assert_eq!(look_of(&ring.picture(), (1, 4)), LinkLook::Faulty);
    }

    #[test]
    fn cut_links_count_as_neither_used_nor_created() {
        let mut ring = Ring::new();
        ring.faults.partitions = vec![vec![vec![(1, 2)], vec![(4, 4)]]];
        let overlay = Overlay::of(&ring.said, &ring.planned, &ring.faults);
        let count = |is: fn(&&trace::Link) -> bool| overlay.shown().filter(is).count();
        assert_eq!([count(|link| link.is_in_use()), count(|link| link.is_made())], [1, 0]);
        let picture = ring.picture();
        let drawn = |look| picture.links.iter().filter(|link| link.look == look).count();
        assert_eq!(
            [drawn(LinkLook::Plain), drawn(LinkLook::Made), drawn(LinkLook::Cut)],
            [1, 0, 2]
        );
    }

    /// Partitions are not the only faults that cut a link.
    #[test]
    fn total_loss_counts_as_cut() {
        let mut ring = Ring::new();
        let effect = Effect { loss: 1.0, ..Effect::default() };
        let rule = |from, to| FaultRule { from: vec![(from, from)], to: vec![(to, to)], effect };
        ring.faults.rules = vec![rule(1, 2), rule(2, 1)];
        let picture = ring.picture();
        assert_eq!(look_of(&picture, (1, 2)), LinkLook::Cut);
        let samples: Vec<&Sample> = picture.legend.iter().flatten().collect();
        let words = Sample::Link(LinkLook::Cut, "cut by a fault".into());
        assert!(samples.contains(&&words), "{samples:?}");
    }

    #[test]
    fn unchanged_network_has_no_legend() {
        let mut ring = Ring::new();
        ring.said.truncate(2);
        ring.said.iter_mut().for_each(|said| said.peers.retain(|peer| peer.node.0 < 3));
        ring.planned.retain(|(a, b)| *a < 3 && *b < 3);
        assert!(ring.picture().legend.is_empty());
    }
}
