//! How the network and the nodes are selected when the command line does not name them.

use std::net::UdpSocket;

use serde_json::{Value, json};

use crate::harness::{Lab, finish, namespace};

#[test]
#[ignore = "needs namespaces"]
fn busy_default_ports_are_skipped() {
    // The default ports are shared by all tests, so use a private network namespace.
    namespace::inside(|| {
        let lab = Lab::new();
        let _taken = UdpSocket::bind(("127.0.0.1", 7002)).unwrap();
        let run = lab.run("start-network circular -n 3 --json");
        assert!(
            run.stderr.contains("UDP port 127.0.0.1:7002") && run.stderr.contains("in use"),
            "{run:?}"
        );
        assert!(run.stderr.contains("7101") && run.stderr.contains("7103"), "{run:?}");
        // Port 7002 is taken, so the network moved to the next block of 100 ports.
        assert_eq!(lab.json("list-networks")["networks"][0]["ports"], json!([7101, 7103]));
        assert_eq!(lab.json("start-network -n 2 --network two")["ports"], json!([7201, 7202]));
        // Explicit ports are never replaced.
        let error = lab.fails("start-network -n 2 --network three --ports-origin 7000");
        assert!(error.contains("port 7002"), "{error}");
    });
}

#[test]
fn environment_selects_the_network() {
    let lab = Lab::new();
    let with_network = |name: &str, args: &str| {
        finish(lab.command(args).env("GOSSIP_NETWORK", name).spawn().unwrap())
    };
    let args = format!("start-network circular -n 2 --ports-origin {}", lab.ports_origin());
    with_network("ring", &args).ok(&args);
    assert_eq!(lab.json("list-networks")["networks"][0]["network"], "ring");
    with_network("ring", "send-message 1 apple").ok("the selected network");
    let error = with_network("none", "send-message 1 apple").fails("a network that is not running");
    assert!(error.contains("network none") && error.contains(" ring"), "{error}");
    with_network("ring", "send-message 1 apple --network none")
        .fails("--network overrides the variable");
    with_network("", "send-message 1 apple").ok("an empty variable is ignored");
    let error = with_network("../up", "show-network").fails_usage("an invalid name");
    assert!(error.contains("GOSSIP_NETWORK"), "{error}");
}

/// Pairs the number of each node in a result with one of its fields.
fn per_node(result: &Value, field: &str) -> Value {
    let nodes = result["nodes"].as_array().unwrap();
    nodes.iter().map(|node| json!([node["node"], node[field]])).collect()
}

#[test]
fn commands_accept_several_nodes() {
    let lab = Lab::new();
    lab.start("circular -n 8");
    assert_eq!(per_node(&lab.json("pause-node 1,3"), "paused"), json!([[1, true], [3, true]]));
    // `Gossip-Node-1` is another way to write node 1. `resumed` is true only if the node was
    // paused.
    let resumed = lab.json("resume-node Gossip-Node-1");
    assert_eq!((&resumed["node"], &resumed["resumed"]), (&json!(1), &json!(true)));
    let resumed = per_node(&lab.json("resume-node 1-3"), "resumed");
    assert_eq!(resumed, json!([[1, false], [2, false], [3, true]]));
    assert_eq!(lab.json("remove-node 8")["removed"], true);
    // Node 8 was removed and cannot be killed, but the others still are. In contrast, a list with
    // an unknown node, such as 9, kills none.
    let run = lab.run("kill-node 7-8,6");
    let reported = ["node 6", "node 7", "node 8"].map(|node| run.stdout.contains(node));
    assert_eq!((run.code, reported), (Some(1), [true, true, false]), "{run:?}");
    assert!(run.stderr.contains("node 8") && run.stderr.contains("removed"), "{run:?}");
    assert!(lab.fails("kill-node 5-9").contains("node 9"));
    assert_eq!(lab.json("show-network")["totals"]["up"], 5);
    let started = lab.json("start-node 6-8");
    assert_eq!(started["nodes"].as_array().unwrap().len(), 3);
    assert_eq!(started["nodes"][2]["node"], 8);
}

#[test]
fn verbose_logs_queries_to_stderr() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    lab.ok("pause-node 3");
    let run = lab.run("show-network -v");
    let state = lab.network_dir("default").display().to_string();
    for part in [state.as_str(), "2 nodes answered", "took "] {
        assert!(run.stderr.contains(part) && !run.stdout.contains(part), "{part}: {run:?}");
    }
    assert!(run.stderr.contains("paused"), "{run:?}");
    assert!(lab.run("-v list-peers 1").stderr.contains("node 1"));
    assert_eq!(lab.run("show-network").stderr, "");
    assert!(lab.run("-v").fails_usage("no command").contains("`gossip -V`"));
}
