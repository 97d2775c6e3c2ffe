//! The commands that inject faults into a running network, heal it and change its topology.
//!
//! In the JSON, `unreached` lists the nodes that a command could not contact, and `started_with`
//! lists the neighbours that commands assigned to a node. Sets of nodes are lists of inclusive
//! ranges, such as `[[1, 2]]`.

use std::collections::BTreeSet;

use crate::harness::{Lab, wait_for};
use gossip_node::control::{Request, Response};
use gossip_protocol::{FaultRule, NodeId};
use serde_json::{Value, json};

/// Each node that is up, with its live neighbours, from the output of `show-network`.
fn links(output: &Value) -> Vec<(u64, BTreeSet<u64>)> {
    let nodes = output["nodes"].as_array().unwrap().iter();
    let up = nodes.filter(|node| node["state"] == "up");
    let peers = |node: &Value| {
        let peers = node["status"]["peers"].as_array().unwrap().iter();
        let alive = peers.filter(|peer| peer["state"] == "alive");
        alive.map(|peer| peer["node"].as_u64().unwrap()).collect()
    };
    up.map(|node| (node["node"].as_u64().unwrap(), peers(node))).collect()
}

/// Whether these nodes are up, and linked in a ring in the order of their numbers.
fn is_ring(output: &Value, nodes: &[u64]) -> bool {
    let links = links(output);
    let count = nodes.len();
    links.len() == count
        && links.iter().enumerate().all(|(index, (node, peers))| {
            let adjacent = [nodes[(index + 1) % count], nodes[(index + count - 1) % count]];
            *node == nodes[index] && *peers == BTreeSet::from(adjacent)
        })
}

/// Whether each node that is up is linked to exactly the peers that commands assigned to it.
fn has_assigned_peers(output: &Value) -> bool {
    let nodes = output["nodes"].as_array().unwrap();
    links(output).iter().all(|(number, peers)| {
        let node = nodes.iter().find(|node| node["node"] == *number).unwrap();
        let assigned = node["started_with"].as_array().unwrap().iter();
        *peers == assigned.map(|peer| peer.as_u64().unwrap()).collect()
    })
}

/// A node's entry in the output of `show-network`.
fn node(output: &Value, number: u64) -> &Value {
    let nodes = output["nodes"].as_array().unwrap();
    nodes.iter().find(|node| node["node"] == number).unwrap()
}

/// The texts in the output of `get-messages`, in order of arrival.
fn texts(reply: &Value) -> Vec<&str> {
    let messages = reply["messages"].as_array().unwrap().iter();
    messages.map(|message| message["text"].as_str().unwrap()).collect()
}

/// The texts in sorted order, for messages that may arrive by repair and therefore in any order.
fn sorted_texts(reply: &Value) -> Vec<&str> {
    let mut texts = texts(reply);
    texts.sort_unstable();
    texts
}

/// The fault rules that a node reports.
fn rules_of(lab: &Lab, node: u32) -> Vec<FaultRule> {
    let mut client = lab.record().client(NodeId(node)).unwrap();
    match client.ask(&Request::Faults).unwrap() {
        Response::Faults(rules) => rules,
        other => panic!("{other:?}"),
    }
}

/// Runs a command that the argument parser must reject, and returns its stderr.
fn usage_error(lab: &Lab, args: &str) -> String {
    let run = lab.run(args);
    assert_eq!(run.code, Some(2), "{args}: {run:?}");
    assert_eq!(run.stdout, "", "{args}");
    run.stderr
}

#[test]
#[ignore = "slow"]
fn ring_survives_churn() {
    let lab = Lab::new();
    lab.start("circular -n 5");
    let until_ring = |nodes: &[u64]| lab.until("show-network", |output| is_ring(output, nodes));
    let port = lab.ports_origin() + 6;
    let added = lab.json("add-node");
    assert_eq!((&added["node"], &added["peers"]), (&json!(6), &json!([1, 5])));
    assert_eq!(added["addr"], format!("127.0.0.1:{port}"));
    until_ring(&[1, 2, 3, 4, 5, 6]);

    lab.ok("remove-node 3");
    let output = until_ring(&[1, 2, 4, 5, 6]);
    assert_eq!(node(&output, 3)["state"], "removed");
    assert_eq!(node(&output, 3)["pid"], Value::Null);
    let restarted = lab.json("start-node 3");
    assert_eq!((&restarted["incarnation"], &restarted["peers"]), (&json!(2), &json!([2, 4])));
    until_ring(&[1, 2, 3, 4, 5, 6]);

    // Restart a node before its neighbours notice that it was killed.
    lab.ok("kill-node 5");
    lab.ok("start-node 5");
    until_ring(&[1, 2, 3, 4, 5, 6]);
    // Restart a node after the others have closed the ring without it.
    lab.ok("kill-node 1");
    until_ring(&[2, 3, 4, 5, 6]);
    lab.ok("start-node 1");
    until_ring(&[1, 2, 3, 4, 5, 6]);
}

#[test]
fn the_smallest_rings_grow() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    for count in 2..=4u64 {
        lab.ok("add-node");
        let nodes: Vec<u64> = (1..=count).collect();
        lab.until("show-network", |output| is_ring(output, &nodes));
    }
}

/// A restarted node and an added node both fetch the earlier messages, each exactly once.
#[test]
fn new_nodes_get_history_once() {
    let lab = Lab::new();
    lab.start("random 3 -n 8");
    lab.ok("send-message 2 before");
    lab.until_messages(5, 1);
    assert_eq!(lab.json("kill-node 5")["killed"], true);
    let output = lab.json("show-network");
    assert_eq!(node(&output, 5)["state"], "down");
    lab.ok("send-message 2 missed");
    lab.ok("start-node 5");
    assert_eq!(sorted_texts(&lab.until_messages(5, 2)), ["before", "missed"]);

    let added = lab.json("add-node");
    assert_eq!(added["node"], 9);
    assert_eq!(added["peers"].as_array().unwrap().len(), 3);
    assert_eq!(sorted_texts(&lab.until_messages(9, 2)), ["before", "missed"]);
    // The `@2` in the id stands for node 5's second start.
    assert_eq!(lab.ok("send-message 5 again"), "5.1@2\n");
    assert_eq!(sorted_texts(&lab.until_messages(9, 3)), ["again", "before", "missed"]);
}

#[test]
fn added_node_uses_given_peers() {
    let lab = Lab::new();
    lab.start("circular -n 5");
    let added = lab.json("add-node --peers 4,2,4");
    assert_eq!((&added["node"], &added["peers"]), (&json!(6), &json!([2, 4])));
    let given = BTreeSet::from([2, 4]);
    lab.until("show-network", |output| {
        links(output).iter().any(|link| *link == (6, given.clone()))
    });
    lab.ok("remove-node 2");
    assert!(lab.fails("add-node --peers 2,3").contains("gossip start-node 2"));
    assert!(lab.fails("add-node --peers 7").contains("there is no node 7"));
    assert!(usage_error(&lab, "add-node --peers 3,x").contains("starting at 1"));
}

#[test]
fn paused_node_resumes() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    lab.ok("send-message 1 before");
    lab.until_messages(3, 1);
    let pid = node(&lab.json("show-network"), 3)["pid"].clone();
    assert_eq!(
        lab.json("pause-node 3"),
        json!({ "format": 1, "network": "default", "node": 3, "paused": true })
    );
    let output = lab.json("show-network");
    assert_eq!(node(&output, 3)["state"], "paused");
    assert_eq!(node(&output, 3)["pid"], pid);
    assert_eq!(output["totals"]["up"], 3);
    assert!(lab.ok("show-network").contains("1 paused"));
    assert!(lab.ok("list-networks").contains("3 of 4"));
    assert_eq!(lab.json("list-networks")["networks"][0]["up"], 3);

    // Pausing twice is harmless. Requests to the paused node fail with advice.
    lab.ok("pause-node 3");
    for args in ["get-messages 3", "send-message 3 plum", "list-peers 3"] {
        let reply = lab.fails(args);
        assert!(reply.contains("paused"), "{reply}");
        assert!(reply.contains("`gossip resume-node 3`"), "{reply}");
    }

    // On resuming, the node gets the message and the fault that it missed, without a restart.
    lab.ok("send-message 1 meanwhile");
    lab.ok("inject-faults --from 3 --duplicate 1%");
    assert_eq!(lab.json("resume-node 3")["resumed"], true);
    assert_eq!(rules_of(&lab, 3).len(), 1);
    assert_eq!(texts(&lab.until_messages(3, 2)), ["before", "meanwhile"]);
    let output = lab.json("show-network");
    assert_eq!(node(&output, 3)["incarnation"], 1);
    assert_eq!(lab.json("resume-node 3")["resumed"], false);

    // A paused node can be killed.
    lab.ok("pause-node 3");
    lab.ok("kill-node 3");
}

/// A node forwards a message before storing it. It must then store it without being woken by
/// another datagram or a timer.
#[test]
fn relay_stores_forwarded_message() {
    let lab = Lab::new();
    lab.start("circular -n 4 --timing ack-timeout-min=60min --timing ack-timeout-max=60min");
    // The long timeouts above keep timers from waking node 2. These faults make node 2 the only
    // route to node 3, and keep node 3's copy from waking node 2.
    lab.ok("inject-faults --from 3 --to 2 --loss 100%");
    lab.ok("inject-faults --from 4 --to 3 --loss 100%");
    for text in ["pear", "plum", "banana"] {
        lab.ok(&format!("send-message 1 {text}"));
        lab.until("get-messages 3", |reply| texts(reply).contains(&text));
        assert!(texts(&lab.json("get-messages 2")).contains(&text), "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn errors_identify_unavailable_nodes() {
    let lab = Lab::new();
    for args in ["add-node", "kill-node 1", "rewire-network", "inject-faults --loss 1%"] {
        assert!(lab.fails(args).contains("no network default is running"), "{args}");
    }
    for args in ["partition-network 1 2", "heal-network", "list-faults", "start-node 1"] {
        assert!(lab.fails(args).contains("no network default is running"), "{args}");
    }
    lab.start("circular -n 4");
    lab.ok("kill-node 2");
    lab.ok("remove-node 3");
    for command in ["kill-node", "pause-node", "resume-node"] {
        assert!(lab.fails(&format!("{command} 2")).contains("node 2 is down"), "{command}");
        assert!(
            lab.fails(&format!("{command} 3")).contains("node 3 is no longer part"),
            "{command}"
        );
        assert!(lab.fails(&format!("{command} 5")).contains("range from 1 to 4"), "{command}");
        assert!(usage_error(&lab, &format!("{command} 0")).contains("starting at 1"), "{command}");
    }
    assert!(lab.fails("start-node 1").contains("it is already running"));
    assert!(lab.fails("start-node 5").contains("there is no node 5"));
}

#[test]
fn rewiring_loses_no_message() {
    let lab = Lab::new();
    lab.start("circular -n 12");
    lab.ok("send-message 1 before");
    let args = "rewire-network --min-peers 2 --max-peers 5 --seed 7";
    let reply = lab.json(args);
    lab.ok("send-message 2 during");
    assert_eq!((&reply["node_count"], &reply["seed"]), (&json!(12), &json!(7)));
    assert_eq!(reply["unreached"], json!([]));
    let output = lab.until("show-network", has_assigned_peers);
    let new_links = links(&output);
    let degree_sum: usize = new_links.iter().map(|(_, peers)| peers.len()).sum();
    assert_eq!(json!(degree_sum / 2), reply["link_count"]);
    assert!(new_links.iter().all(|(_, peers)| (2..=5).contains(&peers.len())), "{new_links:?}");
    assert_eq!(output["rewired"], json!({ "min_peers": 2, "max_peers": 5, "seed": 7 }));
    assert!(lab.ok("show-network").contains("2 to 5"));
    for node in 1..=12 {
        let reply = lab.until_messages(node, 2);
        assert_eq!(sorted_texts(&reply), ["before", "during"], "node {node}");
    }

    // Rewiring randomly and then with the same seed restores the same links. A node added
    // afterwards no longer joins a ring.
    lab.ok("rewire-network");
    lab.ok(args);
    assert_eq!(links(&lab.until("show-network", has_assigned_peers)), new_links);
    let added = lab.json("add-node");
    assert!(added["peers"].as_array().unwrap().len() > 1, "{added}");
}

#[test]
#[ignore = "slow"]
fn strategy_change_loses_no_message() {
    let lab = Lab::new();
    lab.start("random 3 -n 8");
    for (index, strategy) in ["tree", "push:fanout=1", "mesh", "flood"].into_iter().enumerate() {
        lab.ok("send-message 1 banana");
        let reply = lab.json(&format!("set-strategy {strategy}"));
        assert_eq!(reply["unreached"], json!([]));
        lab.ok("send-message 2 apple");
        let shown_strategy = lab.json("show-network")["spreading"]["strategy"].clone();
        assert_eq!(shown_strategy, reply["strategy"]);
        let sent = 2 * (index + 1);
        for node in 1..=8 {
            assert_eq!(texts(&lab.until_messages(node, sent)).len(), sent);
        }
    }
}

/// With `--partners everybody`, a node sends to all nodes and not only to its neighbours. That must
/// also hold for a restarted node (1) and an added node (7).
#[test]
fn later_nodes_inherit_partners() {
    let lab = Lab::new();
    lab.start("circular -n 6 --partners everybody --repair off");
    lab.ok("kill-node 1");
    lab.ok("start-node 1");
    lab.ok("add-node");
    for sender in [1, 7] {
        let id = lab.json(&format!("send-message {sender} banana"))["id"].clone();
        // Node 4 is not a neighbour of either sender, yet it must get a copy directly.
        lab.until("get-messages 4", |reply| {
            let mut messages = reply["messages"].as_array().unwrap().iter();
            let paths = messages.find(|it| it["id"] == id).and_then(|it| it["paths"].as_array());
            paths.is_some_and(|paths| paths.contains(&json!([sender, 4])))
        });
    }
}

/// Bounds that only this network cannot meet are failures. Bounds that are invalid in themselves
/// are usage errors.
#[test]
fn impossible_links_are_refused() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    for (args, why) in [
        ("--min-peers 3", "at most 2 others"),
        ("--max-peers 1", "disconnected pairs"),
        ("--min-peers 1 --max-peers 1", "disconnected pairs"),
    ] {
        let error = lab.fails(&format!("rewire-network {args}"));
        assert!(error.contains(why), "{args}: {error}");
    }
    for (args, why) in [
        ("--min-peers 0", "raise --min-peers"),
        ("--min-peers 2 --max-peers 1", "(2) exceeds the maximum (1)"),
    ] {
        let error = lab.run(&format!("rewire-network {args}")).fails_usage(args);
        assert!(error.contains(why), "{args}: {error}");
    }
    assert_eq!(lab.json("show-network")["rewired"], Value::Null);
    lab.ok("kill-node 1");
    lab.ok("remove-node 2");
    assert!(lab.fails("rewire-network").contains("no neighbour is available"));
}

#[test]
#[ignore = "slow"]
fn lists_peers_by_depth() {
    let lab = Lab::new();
    lab.start("circular -n 6");
    lab.until("show-network", |output| is_ring(output, &[1, 2, 3, 4, 5, 6]));
    let list_peers = |args: &str| -> Vec<(u64, u64, u64)> {
        let reply = lab.json(args);
        assert_eq!(reply["node"], 1);
        let number = |value: &Value| value.as_u64().unwrap();
        let hops_node_via =
            |peer: &Value| (number(&peer["hops"]), number(&peer["node"]), number(&peer["via"]));
        reply["peers"].as_array().unwrap().iter().map(hops_node_via).collect()
    };
    // Each entry has the distance in hops, a node, and the node through which it is reached.
    let within_two_hops = [(1, 2, 1), (1, 6, 1), (2, 3, 2), (2, 5, 6)];
    assert_eq!(list_peers("list-peers 1 --depth 2"), within_two_hops);
    let all = [&within_two_hops[..], &[(3, 4, 3)]].concat();
    assert_eq!(list_peers("list-peers 1 --depth 3"), all);
    assert_eq!(list_peers("list-peers 1 --depth 100"), all);
    // Timers and the order of neighbours can change between two calls, so compare the other values
    // and the names of all fields.
    let stable = |args: &str| -> Vec<_> {
        let reply = lab.json(args);
        let of_peer = |peer: &Value| {
            let fields: Vec<String> = peer.as_object().unwrap().keys().cloned().collect();
            (fields, ["node", "addr", "state", "hops", "via"].map(|field| peer[field].clone()))
        };
        reply["peers"].as_array().unwrap().iter().map(of_peer).collect()
    };
    assert_eq!(stable("list-peers 1 --depth 1"), stable("list-peers 1"));

    let addr = |node: u16| format!("127.0.0.1:{}", lab.ports_origin() + node);
    assert_eq!(
        lab.ok("list-peers 1 --depth 2"),
        format!(
            "1\n├─ 2  {}  alive\n│  └─ 3  {}  alive\n└─ 6  {}  alive\n   └─ 5  {}  alive\n",
            addr(2),
            addr(3),
            addr(6),
            addr(5)
        )
    );
    lab.ok("pause-node 2");
    let reply = lab.json("list-peers 1 --depth 2");
    assert_eq!(reply["unreached"], json!([2]));
    let run = lab.run("list-peers 1 --depth 2");
    assert!(run.stderr.contains("did not answer"), "{run:?}");
    assert!(usage_error(&lab, "list-peers 1 --depth 0").contains("--depth"));
}

#[test]
fn partition_holds_until_healed() {
    let lab = Lab::new();
    lab.start("circular -n 6");
    assert!(lab.ok("partition-network 1-3 4-6").contains("1-3 | 4-6"));
    lab.ok("send-message 1 here");
    lab.ok("send-message 4 there");
    for node in 1..=3 {
        assert_eq!(texts(&lab.until_messages(node, 1)), ["here"]);
    }
    for node in 4..=6 {
        assert_eq!(texts(&lab.until_messages(node, 1)), ["there"]);
    }
    // The partition applies to a restarted node from its first datagram.
    lab.ok("kill-node 3");
    lab.ok("start-node 3");
    assert_eq!(texts(&lab.until_messages(3, 1)), ["here"]);
    let rules = rules_of(&lab, 3);
    assert_eq!(rules.len(), 1);
    assert_eq!((&rules[0].from, &rules[0].to), (&vec![(1, 3)], &vec![(4, 6)]));

    assert_eq!(lab.json("heal-network")["healed"].as_array().unwrap().len(), 1);
    assert!(rules_of(&lab, 3).is_empty());
    for node in 1..=6 {
        let reply = lab.until_messages(node, 2);
        assert_eq!(sorted_texts(&reply), ["here", "there"]);
    }
    assert_eq!(lab.json("heal-network")["healed"], json!([]));
}

#[test]
fn faults_accumulate() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    let run = lab.run("list-faults");
    assert_eq!((run.code, run.stdout.as_str()), (Some(0), ""));
    assert!(run.stderr.contains("no faults"), "{run:?}");
    let injected =
        lab.ok("inject-faults --from 1-2 --to 3,4 --loss 20% --delay 50ms --jitter 200us");
    for part in ["1-2", "3-4", "20%", "50ms", "200us"] {
        assert!(injected.contains(part), "{part}: {injected}");
    }
    let effect = json!({
        "kind": "effect", "senders": [[1, 2]], "receivers": [[3, 4]], "loss": 0.2, "delay_us": 50_000,
        "jitter_us": 200, "duplicate": 0.0, "reorder": 0.0, "corrupt": 0.0
    });
    let partition = json!({ "kind": "partition", "groups": [[[1, 1]], [[2, 2], [4, 4]]] });
    let reply = lab.json("partition-network 1 2,4");
    assert_eq!(reply["faults"], json!([effect, partition]));
    assert_eq!(reply["unreached"], json!([]));
    assert_eq!(lab.json("list-faults")["faults"], reply["faults"]);
    assert_eq!(lab.json("show-network")["faults"], reply["faults"]);
    for output in ["list-faults", "show-network"].map(|args| lab.ok(args)) {
        assert!(output.contains(&injected) && output.contains("1 | 2,4"), "{output}");
    }
    // A node holds only the rules for what it sends. The effect applies to nodes 1 and 2, and the
    // partition to nodes 1, 2 and 4.
    assert_eq!([1, 2, 3, 4].map(|node| rules_of(&lab, node).len()), [2, 2, 0, 1]);

    let added = lab.json("add-node");
    assert_eq!(added["node"], 5);
    lab.ok("inject-faults --loss 0.01");
    assert_eq!(rules_of(&lab, 5).len(), 1);
    assert_eq!(lab.json("heal-network")["healed"].as_array().unwrap().len(), 3);
    assert_eq!(lab.json("show-network")["faults"], json!([]));
}

#[test]
fn delivers_under_combined_faults() {
    let lab = Lab::new();
    lab.start("random 3 -n 8");
    let fractions = "--loss 30% --duplicate 10% --reorder 10% --corrupt 5%";
    lab.ok(&format!("inject-faults {fractions} --delay 2ms --jitter 5ms"));
    lab.ok("send-message 3 through");
    for node in 1..=8 {
        assert_eq!(texts(&lab.until_messages(node, 1)), ["through"]);
    }
    let counters = &lab.json("show-network")["totals"]["counters"];
    assert!(counters["faults_applied"].as_u64().unwrap() > 0, "{counters}");
    assert_eq!(counters["delivered"], 8);
}

#[test]
#[ignore = "slow"]
fn rejects_invalid_faults() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    for (args, why) in [
        ("inject-faults --loss 101%", "at most 100%"),
        ("inject-faults --loss 20", "20% or a fraction such as 0.2"),
        ("inject-faults --loss=-1%", "20% or a fraction such as 0.2"),
        ("inject-faults --delay 50", "50ms"),
        ("inject-faults --delay 2min", "at most 60s"),
        ("inject-faults --from 3-1 --loss 1%", "did you mean 1-3?"),
        ("inject-faults --to 0-3 --loss 1%", "1-8,12"),
        ("partition-network 1-2", "at least 2, got 1"),
        ("partition-network 1-2 x", "'x'"),
    ] {
        let reply = usage_error(&lab, args);
        assert!(reply.contains(why), "{args}: {reply}");
    }
    for (args, why) in [
        ("inject-faults", "no fraction or duration"),
        ("inject-faults --from 1 --loss 0%", "no fraction or duration"),
        ("partition-network 1-3 3-4", "node 3 is in more than one group"),
    ] {
        let error = lab.run(args).fails_usage(args);
        assert!(error.contains(why), "{args}: {error}");
    }
    for args in ["inject-faults --to 2-5 --loss 1%", "partition-network 1-2 3-5"] {
        assert!(lab.fails(args).contains("there is no node 5"), "{args}");
    }
    assert_eq!(lab.json("list-faults")["faults"], json!([]));
}

#[test]
#[ignore = "slow"]
fn enforces_control_connection_limit() {
    let lab = Lab::new();
    lab.start("circular -n 1 --limit control-connections-max=1");
    // The node may not have closed the launcher's connection yet.
    let mut held = None;
    wait_for("the only connection slot to be free", || {
        held = lab.record().client(NodeId(1)).ok();
        held.is_some()
    });
    assert!(lab.fails("get-messages 1").contains("too many connections"));
    drop(held);
    let has_refused_connection =
        |reply: &Value| reply["totals"]["counters"]["limit_connections_refused"].as_u64() > Some(0);
    lab.until("show-network", has_refused_connection);
}

#[test]
fn accepts_fault_to_self() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    assert_eq!(lab.json("inject-faults --from 1 --to 1 --loss 1%")["faults"][0]["loss"], 0.01);
}
