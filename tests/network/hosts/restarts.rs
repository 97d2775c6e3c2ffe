//! The cluster forms a single network again after its seeds, or all its nodes, restart cleanly.
//!
//! A seed is a node whose address the others are given in order to join.

use crate::harness::hosts::{Host, HostNode, broadcast, with_hosts};
use crate::harness::wait_for;

/// A function that builds the `run-node` arguments for a host, given that host and the seed hosts.
type Arguments = fn(&Host<'_>, &[Host<'_>]) -> String;

/// Finds the seeds through the host name `seeds`.
fn by_join(_: &Host<'_>, _: &[Host<'_>]) -> String {
    "--join seeds".into()
}

/// Names each seed as a fixed peer.
fn by_peer(host: &Host<'_>, seeds: &[Host<'_>]) -> String {
    let others = seeds.iter().filter(|seed| seed.number != host.number);
    let peers = others.map(|seed| format!(" --peer {}@{}:7000", seed.number, seed.ipv4()));
    format!("{} --listen 0.0.0.0:7000{}", host.number, peers.collect::<String>())
}

struct Cluster {
    node_count: u8,
    /// The seeds run on the lowest-numbered hosts.
    seed_count: usize,
    arguments: Arguments,
}

/// Starts a cluster, and restarts all its seeds at once.
/// Messages must then flow in both directions between the seeds and the other nodes.
fn restart_seeds(Cluster { node_count, seed_count, arguments }: Cluster) {
    with_hosts(|net| {
        let hosts = net.add_many(node_count);
        let seeds = &hosts[..seed_count];
        net.resolve("seeds", seeds.iter().map(Host::ipv4));
        let mut nodes: Vec<_> = hosts.iter().map(|it| it.start(&arguments(it, seeds))).collect();
        broadcast(&mut nodes, "before");

        let stopped: Vec<u32> = nodes[..seeds.len()].iter().map(|node| node.number).collect();
        nodes.drain(..seeds.len()).for_each(HostNode::stop);
        for node in &nodes {
            wait_for("the stopped seeds to leave the neighbour lists", || {
                node.neighbours().iter().all(|peer| !stopped.contains(&peer.0))
            });
        }
        nodes.splice(..0, seeds.iter().map(|it| it.start(&arguments(it, seeds))));
        broadcast(&mut nodes, "from-a-seed");
        // `broadcast` sends from the first node, which is now not a seed.
        nodes.reverse();
        broadcast(&mut nodes, "to-the-seeds");
    });
}

#[test]
#[ignore = "needs namespaces"]
fn sole_seed_rejoins_cluster() {
    restart_seeds(Cluster { node_count: 5, seed_count: 1, arguments: by_join });
}

#[test]
#[ignore = "needs namespaces"]
fn sole_fixed_peer_rejoins_cluster() {
    restart_seeds(Cluster { node_count: 5, seed_count: 1, arguments: by_peer });
}

#[test]
#[ignore = "needs namespaces"]
fn three_seeds_rejoin_cluster() {
    restart_seeds(Cluster { node_count: 8, seed_count: 3, arguments: by_join });
}

#[test]
#[ignore = "needs namespaces"]
fn three_fixed_peers_rejoin_cluster() {
    restart_seeds(Cluster { node_count: 8, seed_count: 3, arguments: by_peer });
}

#[test]
#[ignore = "needs namespaces"]
fn rolling_restart_on_new_addresses() {
    with_hosts(|net| {
        let hosts = net.add_many(6);
        // Hosts 1 to 3 run nodes 1 to 3, and so do hosts 4 to 6.
        let start = |index: usize| hosts[index].start(&format!("{} --join seeds", index % 3 + 1));
        net.resolve("seeds", hosts[..3].iter().map(Host::ipv4));
        let mut nodes: Vec<_> = (0..3).map(start).collect();
        broadcast(&mut nodes, "before");
        // Nodes 1 to 3 move to hosts 4 to 6, one at a time. The name `seeds` always resolves to the
        // three hosts that are in use.
        for index in 3..6 {
            nodes.remove(0).stop();
            net.resolve("seeds", hosts[index - 2..=index].iter().map(Host::ipv4));
            nodes.push(start(index));
        }
        broadcast(&mut nodes, "after");
    });
}
