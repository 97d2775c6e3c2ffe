//! `start-network --join`. Each lab stands for a host. The nodes listen on all addresses, so the
//! tests that start them run in a network namespace.
//!
//! With `--join`, a network numbers its nodes consecutively from a random first number, so that it
//! does not collide with other hosts.

use std::collections::BTreeSet;
use std::fs;

use gossip_node::control::Client;
use gossip_node::control::Token;
use gossip_protocol::{MemberInfo, PeerState, Query};

use crate::harness::{self, Lab, TEST_TIMEOUT, namespace, wait_until};

/// Starts a ring of four in `lab` that joins through the first node of `seed`, which may be the
/// same lab. Returns the ring's lowest node number.
fn join(lab: &Lab, seed: &Lab, options: &str) -> u32 {
    let key = seed.directory().join("my.key");
    if !key.exists() {
        seed.ok("new-key my.key");
    }
    // Only a node that listens on all addresses is reachable at 127.0.0.2.
    let cluster =
        format!("--join 127.0.0.2:{} --key-file {}", seed.ports_origin() + 1, key.display());
    let ports = lab.ports_origin();
    let started = lab.json(&format!(
        "start-network circular -n 4 --seed 1 --ports-origin {ports} {cluster} {options}"
    ));
    let (first, last): (u32, u32) =
        serde_json::from_value(started["node_numbers"].clone()).unwrap();
    assert!(first > 1_000_000 && last == first + 3, "{started}");
    first
}

/// Waits until the lab's first node finds exactly this many members, all of which answer.
#[track_caller]
fn until_members(lab: &Lab, count: usize) -> Vec<MemberInfo> {
    let record = lab.record();
    let mut members = Vec::new();
    wait_until(&format!("{count} members"), TEST_TIMEOUT, || {
        let client = Client::connect(record.nodes[0].addr, &Token::of(&record.key), TEST_TIMEOUT);
        let timeout = std::time::Duration::from_secs(1);
        let survey = client.unwrap().survey(Query::Members, timeout).unwrap();
        members =
            survey.members.iter().flat_map(|it| it.answer.clone()).map(|it| it.info).collect();
        let states: Vec<_> = survey.members.iter().map(|it| (it.node, it.state)).collect();
        if survey.is_complete() && members.len() == count {
            Ok(())
        } else {
            Err(format!("{states:?}"))
        }
    });
    members
}

/// Asserts that the `ordinal`th node of a network, counted from 1, is named `HOSTNAME-ORDINAL`.
/// `first` is the lowest node number of that network.
fn assert_named(members: &[MemberInfo], first: u32, ordinal: u32) {
    let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
    let member = members.iter().find(|it| it.node.0 == first + ordinal - 1).unwrap();
    assert_eq!(member.name, Some(format!("{}-{ordinal}", host.trim())));
}

#[test]
#[ignore = "needs namespaces"]
fn two_rings_form_one_cluster() {
    namespace::inside(|| {
        let (first_lab, second_lab) = (Lab::new(), Lab::new());
        let first_numbers = [join(&first_lab, &first_lab, ""), join(&second_lab, &first_lab, "")];
        let members = until_members(&second_lab, 8);
        for first in first_numbers {
            for index in 0..4 {
                assert_named(&members, first, index + 1);
                let peers = &members.iter().find(|it| it.node.0 == first + index).unwrap().peers;
                let alive = peers.iter().filter(|peer| peer.state == PeerState::Alive);
                let alive: BTreeSet<u32> = alive.map(|peer| peer.node.0).collect();
                // Each node is still linked to the next one on its own ring.
                assert!(alive.contains(&(first + (index + 1) % 4)), "{index}: {alive:?}");
            }
        }
        first_lab.ok(&format!("send-message {} banana", first_numbers[0] + 2));
        second_lab.until_messages(first_numbers[1] + 2, 1);

        // Stopped nodes announce their departure, so the rest of the cluster does not list them as
        // dead.
        let directory = second_lab.network_dir("default");
        second_lab.ok("stop-network");
        assert!(!directory.exists());
        until_members(&first_lab, 4);
    });
}

#[test]
#[ignore = "needs namespaces"]
fn later_nodes_join_too() {
    namespace::inside(|| {
        let (first_lab, second_lab) = (Lab::new(), Lab::new());
        let metrics = second_lab.ports_origin() + 40;
        let first = join(&second_lab, &first_lab, &format!("--metrics {metrics}"));
        // Replace every process before the seed node starts, so that only added and restarted nodes
        // can find it.
        second_lab.ok("add-node");
        for node in first..first + 4 {
            second_lab.ok(&format!("kill-node {node}"));
            second_lab.ok(&format!("start-node {node}"));
        }
        let added = second_lab.record().nodes[4].clone();
        assert_eq!((added.node.0, added.addr.port()), (first + 4, second_lab.ports_origin() + 5));
        let shown = second_lab.json("show-network")["nodes"][4]["metrics_addr"].clone();
        assert_eq!(shown, format!("127.0.0.1:{}", metrics + 5));
        harness::connect(("127.0.0.1", metrics + 5)).unwrap();

        join(&first_lab, &first_lab, "");
        let members = until_members(&first_lab, 9);
        (1..=5).for_each(|ordinal| assert_named(&members, first, ordinal));
    });
}

#[test]
#[ignore = "needs namespaces"]
fn validates_stored_join_settings() {
    namespace::inside(|| {
        let lab = Lab::new();
        let first = join(&lab, &lab, "");
        let path = lab.network_dir("default").join("join.json");
        let settings = fs::read_to_string(&path).unwrap();
        let newer_version = settings.replace("\"version\":1", "\"version\":2");
        // The file stores the number before the first node's. Changing it contradicts the network's
        // record.
        let other_numbers = settings.replace(&(first - 1).to_string(), "100");
        for text in [&settings[..settings.len() / 2], &newer_version, &other_numbers] {
            fs::write(&path, text).unwrap();
            assert!(lab.fails("add-node").contains("join.json"));
        }
        fs::remove_file(&path).unwrap();
        assert!(lab.fails("add-node").contains("join.json"));
        assert_eq!(lab.record().nodes.len(), 4);

        // A network that was started without `--join` ignores a leftover file.
        lab.ok("stop-network");
        lab.start("circular -n 3");
        fs::write(&path, settings).unwrap();
        lab.ok("add-node");
        assert!(until_members(&lab, 4).iter().all(|member| member.name.is_none()));
    });
}

#[test]
fn rejects_contradictory_options() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let seed = format!("--join 127.0.0.1:{}", lab.ports_origin() + 1);
    for options in [
        // `--join` and `--key-file` require each other.
        &seed,
        "--key-file my.key",
        // An invalid port.
        "--key-file my.key --join 127.0.0.1:port",
        // Too many seeds.
        &format!("{} --key-file my.key", format!("{seed} ").repeat(65)),
        // Options that are incompatible with `--join`.
        &format!("{seed} --key-file my.key --partners everybody"),
        &format!("{seed} --key-file my.key --overlay fixed"),
    ] {
        let run =
            lab.run(&format!("start-network {options} --ports-origin {}", lab.ports_origin()));
        assert_eq!(run.code, Some(2), "{options}: {}", run.stderr);
        assert_eq!(lab.processes(), Vec::<i32>::new());
    }
}
