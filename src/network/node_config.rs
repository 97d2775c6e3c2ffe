//! Derives each node's configuration from the graph, the launch's random bytes and the seed.

use std::net::SocketAddr;
use std::sync::Arc;

use gossip_protocol::{Config, Incarnation, Key, NodeId, PartnerChoice, PeerAddr, Start};
use gossip_sim::topology::Graph;
use petgraph::graph::NodeIndex;
use rand::SeedableRng;
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::index;

use super::Settings;

/// A node that is about to be started.
pub(super) struct PlannedNode {
    pub(super) config: Config,
    /// The UDP address that it will listen on.
    pub(super) addr: SocketAddr,
}

/// The configuration of every node of a graph, by number, and its address.
pub(super) fn configs(
    graph: &Graph,
    addrs: &[SocketAddr],
    key: Key,
    launch: [u8; 16],
    seed: u64,
    settings: &Settings,
) -> Vec<PlannedNode> {
    let peer = |at: usize| PeerAddr { node: NodeId(graph[NodeIndex::new(at)]), addr: addrs[at] };
    let directory = directory((0..addrs.len()).map(peer), settings);

    let plan = |at: usize| {
        let mut neighbours: Vec<PeerAddr> =
            graph.neighbors(NodeIndex::new(at)).map(|neighbour| peer(neighbour.index())).collect();
        neighbours.sort_unstable();

        let node = peer(at).node;
        let amount = settings.limits.sample_max;
        let others = draw(addrs.len() - 1, amount, sample_seed(seed, node, 1)).into_iter();
        // Shift the indices to skip the node itself.
        let sample = others.map(|other| peer(other + usize::from(other >= at))).collect();

        let start = Start { incarnation: 1, nonce: nonce(&launch, node) };
        let config = self::config(node, start, key, seed, neighbours, sample, settings);
        let directory = Arc::clone(&directory);
        let config = Config { launch: Some(launch), directory, ..config };
        PlannedNode { config, addr: addrs[at] }
    };

    (0..addrs.len()).map(plan).collect()
}

/// The addresses of all nodes, which are only needed if any node can be a partner. `nodes` must be
/// sorted by number.
pub(super) fn directory(
    nodes: impl Iterator<Item = PeerAddr>,
    settings: &Settings,
) -> Arc<[PeerAddr]> {
    match settings.spreading.partners {
        PartnerChoice::Neighbours => Arc::default(),
        PartnerChoice::Everybody => nodes.collect(),
    }
}

/// The configuration of one node of a network without faults.
pub(super) fn config(
    node: NodeId,
    start: Start,
    key: Key,
    seed: u64,
    neighbours: Vec<PeerAddr>,
    sample: Vec<PeerAddr>,
    settings: &Settings,
) -> Config {
    let mut config = Config::new(node, start, key, node_seed(seed, node, start.incarnation));
    config.limits = Arc::new(settings.limits.clone());
    config.timing = Arc::new(settings.timing.clone());
    config.spreading = Arc::new(settings.spreading);
    // Allow a hub twice its planned degree, so that it has room for overlay repair.
    let limit = &mut config.limits_mut().neighbours_max;
    *limit = (*limit).max(2 * neighbours.len());
    Config { neighbours, sample, ..config }
}

/// The nonce of a node's first start. It is unique because `launch` is random for each launch.
fn nonce(launch: &[u8; 16], node: NodeId) -> [u8; 16] {
    let mut hasher = blake3::Hasher::new_derive_key("gossip-network 2026 start nonce v1");
    hasher.update(launch);
    hasher.update(&node.0.to_le_bytes());
    let mut bytes = [0; 16];
    hasher.finalize_xof().fill(&mut bytes);
    bytes
}

/// The RNG seed of one incarnation of a node.
fn node_seed(seed: u64, node: NodeId, incarnation: Incarnation) -> u64 {
    derive("gossip-network 2026 node seed v1", seed, node, incarnation)
}

/// The seed for a node's initial sample of other nodes.
pub(super) fn sample_seed(seed: u64, node: NodeId, incarnation: Incarnation) -> u64 {
    derive("gossip-network 2026 sample seed v1", seed, node, incarnation)
}

/// Derives a seed by hashing, so that consecutive node numbers get unrelated seeds.
fn derive(context: &str, seed: u64, node: NodeId, incarnation: Incarnation) -> u64 {
    let node = node.0.to_le_bytes();
    let incarnation = incarnation.to_le_bytes();
    let material = [&seed.to_le_bytes()[..], &node, &incarnation].concat();
    let hash = blake3::derive_key(context, &material);
    u64::from_le_bytes(*hash.first_chunk().expect("a hash has 32 bytes"))
}

/// Up to `amount` of the numbers below `count`, drawn uniformly, each at most once.
pub(super) fn draw(count: usize, amount: usize, seed: u64) -> Vec<usize> {
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
    index::sample(&mut rng, count, amount.min(count)).into_vec()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn star(nodes: u32) -> Vec<PlannedNode> {
        let mut graph = Graph::default();
        let all: Vec<NodeIndex> = (1..=nodes).map(|node| graph.add_node(node)).collect();
        for other in &all[1..] {
            graph.add_edge(all[0], *other, ());
        }
        let addr = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let addrs: Vec<SocketAddr> = (1..=nodes).map(|node| addr(node as u16)).collect();
        configs(&graph, &addrs, Key([7; 32]), [1; 16], 42, &Settings::default())
    }

    #[test]
    fn links_are_symmetric() {
        let nodes = star(5);
        let hub: Vec<u32> = nodes[0].config.neighbours.iter().map(|peer| peer.node.0).collect();
        assert_eq!(hub, [2, 3, 4, 5]);
        for PlannedNode { config, addr } in &nodes[1..] {
            assert_eq!(config.neighbours, [PeerAddr { node: NodeId(1), addr: nodes[0].addr }]);
            assert_eq!(u32::from(addr.port()), config.node.0);
        }
    }

    #[test]
    fn hub_limit_is_twice_its_degree() {
        let nodes = star(300);
        assert_eq!(nodes[0].config.limits.neighbours_max, 598);
        assert_eq!(nodes[1].config.limits.neighbours_max, 256);
    }

    #[test]
    fn samples_have_sixteen_distinct_other_nodes() {
        for PlannedNode { config, .. } in star(40) {
            let sample: BTreeSet<u32> = config.sample.iter().map(|peer| peer.node.0).collect();
            assert_eq!(sample.len(), 16);
            assert!(!sample.contains(&config.node.0));
            assert!(sample.iter().all(|node| (1..=40).contains(node)));
        }
        assert!(star(1)[0].config.sample.is_empty());
        assert_eq!(star(2)[0].config.sample.len(), 1);
    }

    #[test]
    fn samples_are_uniform() {
        let mut drawn = [0; 41];
        for PlannedNode { config, .. } in star(40) {
            config.sample.iter().for_each(|peer| drawn[peer.node.0 as usize] += 1);
        }
        // 40 × 16 / 40 = 16 on average; the seed is fixed, so this cannot fail by chance.
        assert!(drawn[1..].iter().all(|count| (4..=28).contains(count)), "{drawn:?}");
    }

    #[test]
    fn node_seeds_are_deterministic_and_distinct() {
        let seeds: BTreeSet<u64> =
            star(40).iter().map(|PlannedNode { config, .. }| config.seed).collect();
        assert_eq!(seeds.len(), 40);
        assert_eq!(star(9)[3].config.sample, star(9)[3].config.sample);
        assert_ne!(node_seed(1, NodeId(2), 1), node_seed(1, NodeId(2), 2));
        assert_ne!(node_seed(1, NodeId(2), 1), node_seed(2, NodeId(1), 1));
    }
}
