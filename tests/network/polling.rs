//! Commands that poll keep their connections, as far as limits allow.

use std::fs;

use crate::harness::{Lab, finish, namespace, wait_for};

/// How many TCP connections have been opened in this network namespace.
fn connections_opened() -> u64 {
    let table = fs::read_to_string("/proc/net/snmp").unwrap();
    let mut rows = table.lines().filter(|row| row.starts_with("Tcp:")).map(str::split_whitespace);
    let mut columns = rows.next().unwrap().zip(rows.next().unwrap());
    columns.find(|(name, _)| *name == "ActiveOpens").unwrap().1.parse().unwrap()
}

#[test]
#[ignore = "needs namespaces"]
fn connections_do_not_grow_with_polls() {
    namespace::inside(|| {
        let (local, cluster) = (Lab::new(), Lab::new());
        local.start("circular -n 4");
        cluster.ok("new-key my.key");
        let seed = cluster.ports_origin() + 1;
        cluster.start(&format!("circular -n 4 --key-file my.key --join 127.0.0.1:{seed}"));
        for lab in [local, cluster] {
            for command in ["wait-message last", "wait-message 1.1", "wait-network --nodes 5"] {
                let before = connections_opened();
                lab.fails(&format!("{command} --timeout 500ms"));
                // A node takes one connection for queries, and two to reach the cluster protocol.
                let opened = connections_opened() - before;
                assert!((4..=12).contains(&opened), "{command}: {opened}");
            }
        }
    });
}

#[test]
fn waits_for_more_nodes_than_descriptors() {
    let lab = Lab::new();
    lab.start("circular -n 48");
    lab.ok("send-message 1 apple");
    for limit in ["-Sn", "-n"] {
        let script = format!("ulimit {limit} 48; exec \"$0\" wait-message 1.1 --timeout 50s");
        let mut shell = lab.tool("sh");
        shell.args(["-c", &script, env!("CARGO_BIN_EXE_gossip")]);
        assert!(finish(shell.spawn().unwrap()).ok(&script).contains("48 of 48"));
    }
}

#[test]
fn waits_for_nodes_that_allow_one_connection() {
    let lab = Lab::new();
    lab.start("circular -n 2 --limit control-connections-max=1");
    // There is time for only one poll.
    lab.ok("wait-network --nodes 2 --timeout 1ms");
}

#[test]
#[ignore = "slow"]
fn waits_for_manual_node_that_allows_one_connection() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let listen = format!("--listen 127.0.0.1:{}", lab.ports_origin() + 1);
    let run = format!("run-node 1 {listen} --key-file my.key --limit control-connections-max=1");
    let node = lab.command(&run).spawn().unwrap();
    wait_for("the node", || lab.run("get-messages 1").code == Some(0));
    lab.ok("wait-network --nodes 1 --timeout 1ms");
    lab.ok("stop-network");
    finish(node);
}
