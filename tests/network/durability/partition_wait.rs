//! A node says when it waits through a partition, and its advice ends the wait.

use std::num::NonZeroU64;

use gossip_node::control::Request;
use gossip_protocol::{Effect, FaultRule};
use serde_json::json;

use super::{addr, connector, lab, start};
use crate::harness::wait_for;

#[test]
#[ignore = "slow"]
fn wait_for_two_dead_members_shows_until_they_are_forgotten() {
    let lab = lab();
    let mut nodes = Vec::new();
    for node in 1..=4 {
        let peers = (1..node).map(|peer| format!(" --peer {peer}@{}", addr(&lab, peer)));
        nodes.push(start(
            &lab,
            node,
            &format!("{node} --name h{node}{}", String::from_iter(peers)),
        ));
    }
    lab.ok("send-message 1 first --replicas 3 --timeout 60s");
    assert_eq!(lab.json("status")["networks"][0]["waiting_nodes"], json!([]));

    // The file would take minutes, so only the message behind it arrives.
    let effect = Effect { bandwidth: NonZeroU64::new(100_000), ..Effect::default() };
    let narrow = Request::SetFaults(vec![FaultRule { from: vec![], to: vec![], effect }]);
    connector(&lab)(1).unwrap().ask(&narrow).unwrap();
    std::fs::write(lab.directory().join("file"), vec![7; 2_000_000]).unwrap();
    lab.ok("send-message 1 --file file");
    lab.ok("send-message 1 behind --replicas 3 --timeout 60s");
    lab.ok("kill-node 1-2");

    let warning = nodes[2].log.until("the warning", |line| line.contains("forget-member"));
    assert!(warning.contains("(h1)") && warning.contains("(h2)"), "{warning}");
    let status = lab.until("status", |it| it["networks"][0]["waiting_nodes"][0]["node"] == 3);
    let wait = &status["networks"][0]["waiting_nodes"][0]["waits"][0];
    assert_eq!((&wait["sender"], &wait["absent"]), (&json!(1), &json!([1, 2])));
    assert!(lab.ok("status").contains("forget-member"));

    lab.ok("forget-member 1");
    lab.ok("forget-member 2");
    let read = lab.ok("follow-messages 3 --json --count 2 --timeout 60s");
    assert!(read.contains("\"gap\"") && read.contains("behind"), "{read}");
    lab.until("status", |it| it["networks"][0]["waiting_nodes"] == json!([]));
}

#[test]
#[ignore = "slow"]
fn only_a_real_member_can_be_forgotten_while_senders_are_held() {
    let lab = lab();
    let _first = start(&lab, 1, "1 --limit messages-max=32");
    let second = start(&lab, 2, &format!("2 --peer 1@{}", addr(&lab, 1)));
    lab.ok("send-message 1 first --replicas 1 --timeout 60s");
    drop(second);

    let is_held = || {
        let statistics = connector(&lab)(1).unwrap().statistics().unwrap();
        statistics.get("senders_held_for_only_copies") == Some(1)
    };
    wait_for("the hold", || {
        lab.run("send-message 1 more --timeout 100ms");
        is_held()
    });

    lab.fails("forget-member 99");
    assert!(is_held());
    wait_for("node 2 to fail", || lab.run("forget-member 2").code == Some(0));
    lab.ok("send-message 1 last --timeout 60s");
}
