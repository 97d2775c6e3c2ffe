//! Finding a cluster by name, the resulting overlay, and randomly chosen node numbers.
//!
//! `seeds` is a host name that each test resolves to some of its hosts. `check-node` succeeds only
//! if the node is ready, which means that it has joined. With `--live`, the node need only be
//! running.

use std::collections::{BTreeMap, BTreeSet};

use gossip_node::runtime::DRAWN_NUMBERS;

use crate::harness::hosts::{HostNode, broadcast, with_hosts};
use crate::harness::{TEST_TIMEOUT, wait_until};

#[test]
#[ignore = "needs namespaces"]
fn identical_command_lines_form_cluster() {
    with_hosts(|net| {
        let hosts = net.add_many(4);
        net.resolve("seeds", hosts[..2].iter().flat_map(|host| [host.ipv4(), host.ipv6()]));
        let mut nodes: Vec<_> = hosts.iter().map(|host| host.start("--join seeds")).collect();
        broadcast(&mut nodes, "banana");
        for node in &mut nodes {
            let name = format!("host{}", node.host.number);
            assert_eq!(node.host.until(&format!("check-node {name}"), |_| true)["name"], name);
            assert!(DRAWN_NUMBERS.contains(&node.number));
            node.until_logged(&["INFO", " peer=", " addr="]);
            assert!(!node.log.so_far().concat().contains("banana"), "a payload was logged");
        }
    });
}

#[test]
#[ignore = "needs namespaces"]
fn retries_unresolved_seed() {
    with_hosts(|net| {
        let hosts = net.add_many(2);
        let mut nodes: Vec<_> = hosts.iter().map(|host| host.start("--join seeds")).collect();
        for node in &mut nodes {
            node.until_logged(&["WARN", "seed=seeds"]);
            node.host.run("check-node").fails("a node that has not joined");
            assert_eq!(node.host.json("check-node --live")["ready"], false);
        }
        nodes[0].send("early");
        net.resolve("seeds", [hosts[0].ipv4()]);
        nodes[1].until_message("early");
        nodes[1].until_ready();

        // When the seed dies, the other node has no neighbour and is not ready. It becomes ready
        // once `seeds` points to its own host, because a sole seed is expected to be alone.
        drop(nodes.remove(0));
        nodes[0].until_logged(&["WARN", "addr=192.0.2.1:7000"]);
        hosts[1].until("check-node --live", |reply| reply["ready"] == false);
        net.resolve("seeds", [hosts[1].ipv4()]);
        assert_eq!(hosts[1].until("check-node", |_| true)["alive_neighbours"], 0);
    });
}

/// Waits until each node has 2 to 8 links, all within `nodes`, and the overlay has a diameter of at
/// most 6.
#[track_caller]
fn until_well_connected(nodes: &[HostNode<'_>]) {
    wait_until("a random overlay", TEST_TIMEOUT, || {
        let links = |node: &HostNode<'_>| node.neighbours().iter().map(|peer| peer.0).collect();
        let graph: BTreeMap<u32, Vec<u32>> =
            nodes.iter().map(|it| (it.number, links(it))).collect();
        let is_well_connected = |(node, links): (&u32, &Vec<u32>)| {
            // Collect the nodes within 6 hops.
            let mut reached = BTreeSet::from([*node]);
            for _ in 0..6 {
                let next = reached.iter().filter_map(|node| graph.get(node)).flatten();
                reached.extend(next.copied().collect::<Vec<_>>());
            }
            (2..=8).contains(&links.len()) && reached.iter().eq(graph.keys())
        };
        if graph.iter().all(is_well_connected) { Ok(()) } else { Err(format!("{graph:?}")) }
    });
}

#[test]
#[ignore = "needs namespaces"]
fn overlay_outlives_single_seed() {
    with_hosts(|net| {
        let hosts = net.add_many(30);
        let mut nodes: Vec<_> = hosts.iter().map(|host| host.start("--join 192.0.2.1")).collect();
        broadcast(&mut nodes, "before");
        until_well_connected(&nodes);
        drop(nodes.remove(0));
        broadcast(&mut nodes, "after");
        until_well_connected(&nodes);
    });
}

/// Two nodes draw the same number. When they meet, the younger must draw a new one, and deliver its
/// earlier message under the new number.
#[test]
#[ignore = "needs namespaces"]
fn redraws_duplicate_node_number() {
    with_hosts(|net| {
        let hosts = net.add_many(2);
        // With the same `--seed`, both nodes draw the same node number.
        let mut older = hosts[0].start("--join 192.0.2.1 --seed 5");
        older.until_ready();
        let mut younger = hosts[1].start("--join seeds --seed 5");
        assert_eq!(older.number, younger.number);
        younger.send("early");
        net.resolve("seeds", [hosts[0].ipv4()]);

        let delivered = older.until_message("early");
        let number =
            hosts[1].until("check-node", |reply| reply["node"] != older.number)["node"].clone();
        assert_eq!(delivered["from"], number);
        assert_eq!(hosts[0].json("check-node")["node"], older.number);
        older.send("late");
        assert_eq!(younger.until_message("late")["node"], number);
        // The node must leave no record under either of its numbers.
        younger.stop();
        assert_eq!(hosts[1].json("list-networks")["networks"], serde_json::json!([]));
    });
}

/// A second node on the host crashes three times, and draws a new number at each start. In the end,
/// the state directory must list only the two running nodes.
#[test]
#[ignore = "needs namespaces"]
fn crashed_nodes_leave_no_records() {
    with_hosts(|net| {
        let host = net.add(1);
        let first = host.start("--join 192.0.2.1");
        let another = || host.start("--join 192.0.2.1 --listen 0.0.0.0:7001");
        for _ in 0..3 {
            let crashing = another();
            // Without a node argument, `check-node` is ambiguous until `drop` kills the second
            // node.
            host.run("check-node --live").fails_usage("two local nodes");
            drop(crashing);
            assert_eq!(host.json("check-node --live")["node"], first.number);
        }
        let last = another();
        let state = gossip::internals::StateDir::at(&host.state_home().join("gossip"));
        let record = state.load("default").unwrap();
        let numbers: BTreeSet<u32> = record.nodes.iter().map(|node| node.node.0).collect();
        assert_eq!(numbers, BTreeSet::from([first.number, last.number]));
        // The history of incidents must not grow with every crash either.
        assert!(record.history.troubles.len() <= 2, "{:?}", record.history);
    });
}
