//! `wait-message`, `wait-network` and the summaries of `status`.

use gossip_node::{Builder, NodeId};
use gossip_protocol::PeerAddr;
use serde_json::json;

use crate::harness::Lab;

#[test]
fn waits_for_message_coverage() {
    let lab = Lab::new();
    lab.start("circular -n 6");
    let id = lab.ok("send-message 1 apple");
    assert!(lab.ok(&format!("wait-message {id}")).contains("6 of 6"));
    lab.ok("trace-message last --expect-coverage 100%");

    lab.ok("partition-network 1-4 5-6");
    lab.ok("send-message 1 pear");
    let reply = lab.json("wait-message last --coverage 60%");
    assert_eq!((&reply["id"], &reply["have"]), (&json!("1.2"), &json!(4)));
    let error = lab.fails("wait-message last --timeout 200ms");
    for part in ["1.2", "100 %", "4 of 6", "5-6", "cut off"] {
        assert!(error.contains(part), "{error}");
    }
    let run = lab.run("trace-message 1.2 --expect-coverage 80%");
    assert_eq!(run.code, Some(1), "{run:?}");
    assert!(run.stdout.contains("infection tree") && run.stderr.contains("5-6"), "{run:?}");

    lab.ok("heal-network");
    let reply = lab.json("wait-message 1.2 --timeout 1min");
    assert_eq!(reply["have"], 6);
    assert!(lab.fails("wait-message 2.1 --timeout 1ms").contains("there is no message 2.1"));
}

#[test]
fn status_shows_most_recent_message_despite_wrong_clock() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    let record = lab.record();
    let peers = record.nodes.iter().map(|it| PeerAddr { node: it.node, addr: it.addr });
    let builder = Builder::new(record.key).listen(([127, 0, 0, 1], 0).into()).number(NodeId(9));
    // Node 9 runs in this process, with a clock that is a day ahead. Its message therefore has the
    // later time although it is sent first. `status` must still show node 1's message as the last.
    // Node 9 also advances the logical timestamps by which all nodes order messages, so `status`
    // must report that those are about a day ahead of the clocks (`stamp_lead_us`).
    let ahead = builder.peers(peers).clock_skew_secs(86_400).spawn().unwrap();
    let no_topic = "";
    ahead.send(no_topic, "ahead").unwrap();
    lab.until_messages(1, 1);
    lab.ok("send-message 1 later");
    let status = lab.until("status", |status| {
        status["networks"][0]["clocks"]["stamp_lead_us"].as_u64() > Some(86_000_000_000)
    });
    assert_eq!(status["networks"][0]["last_message"]["id"], "1.1");
    assert_eq!(status["networks"][0]["clocks"]["wrong"], json!([]), "nodes 1 to 3 agree");
}

#[test]
fn waits_for_nodes_and_quiet() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    lab.send_many(1, 500);
    let reply = lab.json("wait-network --quiet --timeout 1min");
    assert_eq!((&reply["up"], &reply["quiet"]), (&json!(4), &json!(true)));
    let reply = lab.json("show-network");
    assert!(
        reply["nodes"].as_array().unwrap().iter().all(|node| node["message_count"] == 500),
        "{reply}"
    );
    lab.ok("pause-node 4");
    assert_eq!(lab.json("wait-network --nodes 3")["up"], 3);
    let error = lab.fails("wait-network --nodes 4 --timeout 1ms");
    assert!(error.contains("3 of 4"), "{error}");
    assert_eq!(lab.run("wait-network").code, Some(2), "no condition given");
}

#[test]
#[ignore = "slow"]
fn status_summarises_networks() {
    let lab = Lab::new();
    assert!(lab.run("status").stderr.contains("`gossip start-network`"));
    lab.start("circular -n 3");
    let ports = format!("{} to {}", lab.ports_origin() + 1, lab.ports_origin() + 3);
    // The three lines describe the network, its faults and its last message.
    let assert_lines_contain = |expected: [&[&str]; 3]| {
        let shown = lab.ok("status");
        assert_eq!(shown.lines().count(), 3, "{shown}");
        for (line, parts) in shown.lines().zip(expected) {
            assert!(parts.iter().all(|part| line.contains(part)), "{parts:?}: {shown}");
        }
    };
    assert_lines_contain([&["default", "circular", "3 of 3", &ports], &["none"], &["none"]]);
    lab.ok("send-message 1 apple");
    lab.ok("wait-message last");
    lab.ok("inject-faults --loss 10%");
    lab.ok("inject-faults --to 2 --delay 5ms");
    lab.ok("kill-node 3");
    // Node 3 had the message before it was killed, so the coverage is still 3 of 3.
    assert_lines_contain([&["2 of 3", "1 down"], &["10%", "5ms"], &["1.1", "3 of 3"]]);
    lab.ok(&format!("start-network -n 4 --network two --ports-origin {}", lab.ports_origin() + 10));
    assert_eq!(lab.json("status")["networks"].as_array().unwrap().len(), 2);
    assert_eq!(lab.json("status --network two")["networks"][0]["up"], 4);
    assert!(lab.fails("status --network three").contains("no network three is running"));
}

#[test]
fn links_are_shown_by_node() {
    let lab = Lab::new();
    lab.start("star -n 5");
    lab.until("show-network", |reply| reply["nodes"][0]["peer_count"] == 4);
    let shown = lab.ok("show-network --links");
    assert!(
        shown.contains("node  state  linked to\n   1  up     2-5\n   2  up     1\n"),
        "{shown}"
    );
}

#[test]
fn status_counts_components() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    lab.until("status", |reply| reply["networks"][0]["components"] == 1);
    lab.ok("partition-network 1-2 3-4");
    lab.until("status", |reply| reply["networks"][0]["components"] == 2);
    assert!(lab.ok("status").contains("2 components"));
}
