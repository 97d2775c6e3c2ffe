//! `trace-message` on networks of real processes, compared with other commands and with the
//! simulator.
//!
//! In a trace's JSON, `figures` holds the metrics. Each has a measured `value`, and may have a
//! lower bound (`floor`) and a model's prediction (`theory`).
//!
//! For each node, `has` says whether it received the message, `receipt` describes its first copy,
//! `why` says why it reports none, and `away` lists the periods in which it was not running. Times
//! are relative to the send, so a negative time is before it.

#[allow(dead_code, reason = "these tests use a part of it")]
#[path = "../sim/harness.rs"]
mod simulated;

use std::time::Duration;

use crate::harness::Lab;
use gossip_sim::topology::Kind;
use serde_json::{Value, json};

/// The size of networks that run both as processes and in the simulator.
const NODES: u64 = 16;

/// Waits until all reachable nodes have a message, and returns its trace.
fn complete_trace(lab: &Lab, id: &str) -> Value {
    let covered = |reply: &Value| reply["traces"][0]["figures"]["coverage"]["value"] == 1.0;
    lab.until(&format!("trace-message {id}"), covered)["traces"][0].clone()
}

/// Runs `send-message`, and returns the message's id.
fn send(lab: &Lab, arguments: &str) -> String {
    lab.ok(&format!("send-message {arguments}")).trim().to_owned()
}

/// The nodes that lack the traced message, each with the reason.
fn lacking(trace: &Value) -> Vec<(u64, String)> {
    let nodes = trace["nodes"].as_array().unwrap().iter();
    let lacks =
        |node: &Value| Some((node["node"].as_u64().unwrap(), node["why"].as_str()?.to_owned()));
    nodes.filter_map(lacks).collect()
}

/// The nodes that reported receiving the traced message, each with its `receipt` object.
fn receipts(trace: &Value) -> Vec<(u64, &Value)> {
    let nodes = trace["nodes"].as_array().unwrap().iter();
    let number = |node: &'_ Value| node["node"].as_u64().unwrap();
    nodes.map(|node| (number(node), &node["receipt"])).filter(|(_, r)| !r.is_null()).collect()
}

/// The costs of a message that do not depend on arrival order.
#[derive(Debug, PartialEq)]
struct Costs {
    copies: u64,
    stored_paths: usize,
    /// The distance from the origin to the farthest node, in hops.
    farthest: u64,
    /// The total bytes if every copy carried its payload. `None` except on a ring, because in the
    /// other topologies the lengths of the paths depend on arrival order.
    ring_bytes: Option<u64>,
}

/// Derives the costs from a trace's `figures`, and checks its byte count.
///
/// `hops` has the length of every stored path. Each received copy stores one path, and a copy's
/// size depends on its path, so these lengths give the total bytes if every copy carried the
/// payload. The real total is lower, because a copy to a node that already has the message omits
/// the payload. How many do so depends on which copies cross in flight, so the real total cannot be
/// compared.
fn costs(kind: Kind, figures: &Value, hops: &[u64]) -> Costs {
    let number = |name: &str, field: &str| figures[name][field].as_u64().unwrap();
    // The lower bound is one copy of one hop for each node but the origin.
    let (bytes, one_hop_bytes) = (number("bytes", "value"), number("bytes", "floor") / (NODES - 1));
    // Each extra hop adds a node number to the path, and numbers this small take one byte.
    let copy_hops = hops.iter().filter(|hops| **hops > 0);
    let full_bytes = copy_hops.map(|hops| one_hop_bytes + hops - 1).sum::<u64>();
    let (saved_bytes, payload_bytes) = (full_bytes - bytes, "banana".len() as u64);
    let (omitted_payloads, remainder) = (saved_bytes / payload_bytes, saved_bytes % payload_bytes);
    // Only whole payloads are omitted, and every node but the origin needs one.
    assert!(
        remainder == 0 && omitted_payloads + NODES - 1 <= number("copies", "value"),
        "{kind}: {omitted_payloads}"
    );
    let ring_bytes = (kind == Kind::Circular).then_some(full_bytes);
    let (copies, farthest) = (number("copies", "value"), number("last_delivery_hop", "floor"));
    assert_eq!(figures["copies"]["theory"], copies, "{kind}");
    Costs { copies, stored_paths: hops.len(), farthest, ring_bytes }
}

/// The hop count of every path that any node stored for a message.
fn stored_path_lengths(lab: &Lab, id: &str) -> Vec<u64> {
    let path_lengths = |node| {
        let reply = lab.json(&format!("get-messages {node}"));
        let message = reply["messages"].as_array().unwrap().iter().find(|it| it["id"] == id);
        let paths = message.unwrap()["paths"].as_array().unwrap().clone();
        paths.into_iter().map(|path| path.as_array().unwrap().len() as u64 - 1)
    };
    (1..=NODES).flat_map(path_lengths).collect()
}

/// A trace reports the strategy with which the message was sent, even after `set-strategy`.
#[test]
fn message_keeps_its_strategy() {
    let lab = Lab::new();
    lab.start("circular -n 6 --strategy push-pull");
    let earlier = send(&lab, "1 banana");
    lab.until_messages(4, 1);
    lab.ok("set-strategy flood");
    let later = send(&lab, "1 pear");
    lab.until_messages(4, 2);
    let trace = |id: &str| lab.json(&format!("trace-message {id}"))["traces"][0].clone();
    let (earlier_trace, later_trace) = (trace(&earlier), trace(&later));
    assert!(earlier_trace["strategy"].as_str().unwrap().starts_with("push-pull"));
    assert_eq!(earlier_trace["figures"]["copies"]["theory"], Value::Null);
    assert_eq!(later_trace["strategy"], "flood");
    assert!(lab.ok(&format!("trace-message {earlier}")).contains("push-pull"));
}

/// The same graph and message must have the same [`Costs`] on processes as in the simulator.
#[test]
#[ignore = "slow"]
fn costs_match_simulator() {
    for kind in [Kind::Circular, Kind::Random { degree: Some(3) }, Kind::POWERLAW] {
        let mut simulation = simulated::started(kind, NODES as u32, 7);
        let lab = Lab::new();
        lab.start(&format!("{kind} -n {NODES} --seed 7"));
        let (mut total_copies, mut total_bytes) = (0_u64, 0_u64);
        for relays in 1..=3 {
            let simulated_id = simulation.send(8, "banana", relays).unwrap();
            simulation.run_for(Duration::from_secs(1)).unwrap();
            let figures = simulated::trace(&simulation, simulated_id).figures;
            let path_lengths = (1..=NODES as u32).flat_map(|node| {
                let message = simulation.node(node).unwrap().message(simulated_id).unwrap();
                message.paths.into_iter().map(|path| u64::from(path.hops))
            });
            let path_lengths: Vec<u64> = path_lengths.collect();
            let expected = costs(kind, &serde_json::to_value(figures).unwrap(), &path_lengths);
            let links = simulated::graph(kind, NODES as u32, 7).edge_count() as u64;
            assert_eq!(expected.copies, 2 * links * u64::from(relays), "{kind}");

            let id = send(&lab, &format!("8 banana --relays {relays}"));
            let all_sent =
                |reply: &Value| reply["traces"][0]["figures"]["copies"]["value"] == expected.copies;
            let reply = lab.until(&format!("trace-message {id}"), all_sent);
            // The last copies may still be in flight.
            let all_received = |reply: &Value| {
                let counters = &reply["totals"]["counters"];
                counters["rumors_received"] == counters["rumors_sent"]
            };
            let counters = lab.until("show-network", all_received)["totals"]["counters"].clone();
            let figures = &reply["traces"][0]["figures"];
            assert_eq!(
                costs(kind, figures, &stored_path_lengths(&lab, &id)),
                expected,
                "{kind}, {relays}"
            );

            // The nodes' counters cover all messages so far.
            total_copies += figures["copies"]["value"].as_u64().unwrap();
            total_bytes += figures["bytes"]["value"].as_u64().unwrap();
            assert_eq!(counters["rumors_sent"], total_copies);
            assert_eq!(counters["rumor_bytes_sent"], total_bytes);
        }
    }
}

/// The tree strategy on processes must send the frames that `tests/sim/traced.rs` expects of it in
/// the simulator.
#[test]
fn strategy_frames_match_simulator() {
    let lab = Lab::new();
    // A graft adds a link to the tree if a payload is late. The long timeout prevents that on a
    // slow machine.
    lab.start("random 4 -n 12 --strategy tree:graft-timeout=60s");
    let links = 12 * 4 / 2;
    // The tree strategy sends payloads (`text`) over its eager links, and only announcements over
    // the others. A spanning tree of 12 nodes has 11 links, or 22 `eager` link ends. The first
    // message floods, and both ends prune every link outside the tree. The second message follows
    // the tree, and is announced from each of the pruned ends.
    let prunes = 2 * (links - 11);
    for (text, expected) in [
        ("apple", json!({ "text": 2 * links - 11, "prune": prunes, "eager": 22 })),
        ("banana", json!({ "text": 11, "announcement": prunes, "eager": 22 })),
    ] {
        let id = send(&lab, &format!("3 {text}"));
        // Add up the trace's transmissions by kind (`what`).
        let all_sent = |reply: &Value| {
            let mut sums = json!({});
            for sent in reply["traces"][0]["sent"].as_array().unwrap() {
                let sum = &mut sums[sent["what"].as_str().unwrap()];
                *sum = json!(sum.as_u64().unwrap_or(0) + sent["count"].as_u64().unwrap());
            }
            sums == expected
        };
        let reply = lab.until(&format!("trace-message {id}"), all_sent);
        assert_eq!(reply["traces"][0]["sent_known"], true);
    }
    let row = ["announcements".to_owned(), prunes.to_string()];
    let text = lab.ok("trace-message last");
    assert!(text.lines().any(|line| line.split_whitespace().eq(&row)), "{text}");
}

#[test]
fn agrees_with_get_messages() {
    let lab = Lab::new();
    lab.start("random 3 -n 10");
    let id = send(&lab, "4 banana -r 2");
    let trace = complete_trace(&lab, &id);
    assert_eq!(lab.json("trace-message last")["traces"][0]["id"], trace["id"]);
    for (node, receipt) in receipts(&trace) {
        let reply = lab.json(&format!("get-messages {node}"));
        let message = &reply["messages"][0];
        assert_eq!((&message["id"], &message["text"]), (&trace["id"], &trace["text"]));
        assert_eq!(message["sent_at"], trace["sent_at"]);
        assert_eq!((&message["hops"], &message["paths"][0]), (&receipt["hops"], &receipt["path"]));
        let after = receipt["after_us"].as_f64().unwrap();
        assert_eq!(message["latency_us"].as_u64().unwrap(), after.floor() as u64);
        let previous_hop = receipt["path"].as_array().unwrap().iter().rev().nth(1);
        assert_eq!(previous_hop.cloned().unwrap_or_default(), receipt["from"]);
    }
    let text = lab.ok(&format!("trace-message {id}"));
    assert!(text.contains("infection tree\n4\n"), "{text}");
    assert!(text.contains("10 of 10, 100 %"), "{text}");
    assert!(!text.contains('\x1b'), "no colours without a terminal: {text}");
}

#[test]
fn lists_messages_in_requested_order() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    let (first, second) = (send(&lab, "1 apple"), send(&lab, "2 banana"));
    complete_trace(&lab, &first);
    complete_trace(&lab, &second);
    // `last` is the second message too, and each message is listed only once.
    let reply = lab.json(&format!("trace-message {second} {first} last {second}"));
    let ids: Vec<&Value> = reply["traces"].as_array().unwrap().iter().map(|t| &t["id"]).collect();
    assert_eq!(ids, [&second, &first]);
    let text = lab.ok(&format!("trace-message {first} {second} --full"));
    assert!(text.starts_with(&format!("{first}  apple\n")), "{text}");
    assert!(text.contains(&format!("\n\n{second}  banana\n")), "{text}");
}

#[test]
#[ignore = "slow"]
fn explains_missing_deliveries() {
    let lab = Lab::new();
    lab.start("circular -n 8 --limit messages-max=128");
    let kept = send(&lab, "1 kept");
    complete_trace(&lab, &kept);
    lab.ok("partition-network 1-4 5-8");
    let missed = send(&lab, "1 missed");
    // These messages evict `kept`.
    lab.send_many(2, 127);
    // Builds a condition that exactly these nodes lack the message for this reason.
    let is_missing_at = |why: &'static str, nodes: &'static [u64]| {
        move |reply: &Value| {
            let lacking = lacking(&reply["traces"][0]);
            let matching = lacking.iter().filter(|(_, cause)| cause == why).map(|(node, _)| *node);
            matching.collect::<Vec<_>>() == nodes
        }
    };
    lab.until(&format!("trace-message {kept}"), is_missing_at("evicted", &[1, 2, 3, 4]));
    lab.until(&format!("trace-message {missed}"), is_missing_at("cut_off", &[5, 6, 7, 8]));

    lab.ok("pause-node 6");
    lab.ok("kill-node 7");
    lab.ok("remove-node 4");
    let reply = lab.json(&format!("trace-message {missed}"));
    let expected = [(4, "removed"), (5, "cut_off"), (6, "paused"), (7, "down"), (8, "cut_off")];
    assert_eq!(lacking(&reply["traces"][0]), expected.map(|(node, why)| (node, why.to_owned())));
    let text = lab.ok(&format!("trace-message {missed}"));
    for (why, nodes) in [("cut off", ": 5,8"), ("paused", ": 6"), ("down", ": 7")] {
        assert!(text.lines().any(|it| it.contains(why) && it.ends_with(nodes)), "{why}: {text}");
    }
}

/// Faults that begin after a message's last delivery must not change its trace.
#[test]
#[ignore = "slow"]
fn ignores_later_events() {
    let lab = Lab::new();
    lab.start("circular -n 8");
    let id = send(&lab, "1 early");
    let trace = complete_trace(&lab, &id);
    // Choose two nodes that relayed the message. Which ones did depends on scheduling. Leave out
    // the origin, and nodes 4 and 5, whose link is inspected below.
    let from = receipts(&trace).into_iter().filter_map(|(_, receipt)| receipt["from"].as_u64());
    let relayers: Vec<u64> = from.filter(|node| ![1, 4, 5].contains(node)).collect();
    let [dead, paused] = [relayers[0], relayers[relayers.len() - 1]];
    assert_ne!(dead, paused, "{trace}");
    let draw = |id: &str| lab.ok(&format!("trace-message {id} --dot -"));
    let before = draw(&id);
    lab.ok(&format!("kill-node {dead}"));
    lab.ok(&format!("pause-node {paused}"));
    lab.ok("partition-network 1-4 5-8");

    let trace = |id: &str| lab.json(&format!("trace-message {id}"))["traces"][0].clone();
    let node = |reply: &Value, node: u64| reply["nodes"][node as usize - 1].clone();
    // When the partition cut the link between nodes 4 and 5.
    let cut_time_us = |reply: &Value| {
        let mut links = reply["links"].as_array().unwrap().iter();
        let link = links.find(|link| link["nodes"] == json!([4, 5])).unwrap();
        link["cuts"][0]["from_us"].as_f64().unwrap()
    };

    // The faults came after the last delivery, so they change neither coverage nor the tree.
    let reply = trace(&id);
    assert_eq!(reply["figures"]["coverage"]["have"], 8, "{reply}");
    let last_delivery_us = reply["figures"]["time_to_us"]["p100"]["value"].as_f64().unwrap();
    assert!(cut_time_us(&reply) > last_delivery_us, "{reply}");
    for (gone, state) in [(dead, "down"), (paused, "paused")] {
        let gone = node(&reply, gone);
        assert_eq!((&gone["has"], &gone["why"]), (&json!("yes"), &json!(state)));
        assert_eq!(gone["away"][0]["state"], state);
        assert!(gone["away"][0]["from_us"].as_f64().unwrap() > last_delivery_us, "{gone}");
    }
    // The killed and the paused node can no longer report, so the second drawing infers from other
    // nodes' paths that they relayed the message.
    for (drawing, has_silent_relays) in [(before, false), (draw(&id), true)] {
        assert!(!drawing.contains("cut by a fault") && !drawing.contains("paused"), "{drawing}");
        assert_eq!(drawing.contains("relayed, no report"), has_silent_relays);
        assert_eq!(drawing.matches("dir=forward").count(), 7, "{drawing}");
        assert!(drawing.contains("at 8 of 8 nodes after"), "{drawing}");
    }

    // The faults do appear for a message that is sent after them.
    let id = send(&lab, "1 late");
    let reply = trace(&id);
    assert!(cut_time_us(&reply) < 0.0, "{reply}");
    assert_eq!([&node(&reply, dead)["has"], &node(&reply, 5)["has"]], ["no", "no"]);
    let drawing = draw(&id);
    assert!(drawing.contains("cut by a fault") && drawing.contains("paused"), "{drawing}");

    // A node added after the send counts as down until it was added.
    lab.ok("add-node");
    let added = node(&trace(&id), 9)["away"][0].clone();
    assert!(added["state"] == "down" && added["from_us"].as_f64().unwrap() < 0.0, "{added}");
    assert!(added["until_us"].as_f64().unwrap() > 0.0, "{added}");
}

#[test]
#[ignore = "slow"]
fn reports_untraceable_messages() {
    let lab = Lab::new();
    assert!(lab.fails("trace-message last").contains("no network default is running"));
    lab.start("circular -n 2 --limit messages-max=32");
    assert!(lab.fails("trace-message last").contains("there is no message to trace"));
    let unknown = lab.fails("trace-message 2.9");
    assert!(unknown.contains("there is no message 2.9") && unknown.contains("2 nodes responded"));
    assert!(unknown.contains("`gossip get-messages 2`"), "{unknown}");

    let unknown_origin = lab.fails("trace-message 9.1");
    assert!(unknown_origin.contains("there is no message 9.1"), "{unknown_origin}");
    assert!(unknown_origin.contains("next: `gossip show-network`"), "{unknown_origin}");

    // The next 32 messages evict this one from both nodes.
    let gone = send(&lab, "1 gone");
    complete_trace(&lab, &gone);
    lab.send_many(2, 31);
    let last = send(&lab, "2 last");
    complete_trace(&lab, &last);
    let error = lab.fails(&format!("trace-message {gone}"));
    assert!(error.contains("is no longer stored on any node"), "{error}");
    assert!(error.contains("2 nodes evicted it"), "{error}");

    lab.ok("pause-node 1");
    lab.ok("pause-node 2");
    for line in ["trace-message last", "trace-message 1.1", "watch-network"] {
        let error = lab.fails(line);
        assert!(error.contains("no node of network default responded"), "{line}: {error}");
        assert!(error.contains("2 of 2 nodes are paused"), "{line}: {error}");
    }
    let wrong = lab.run("trace-message newest");
    assert_eq!(wrong.code, Some(2));
    assert!(wrong.stderr.contains("`last` is the newest message"), "{wrong:?}");
}

/// `2.1@2` is the first message after node 2's second start. `2.1` may stand for it as long as no
/// other start of node 2 has sent a message.
#[test]
fn accepts_unambiguous_short_id() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    for (index, id) in ["2.1@2", "2.1@3"].into_iter().enumerate() {
        lab.ok("kill-node 2");
        lab.ok("start-node 2");
        assert_eq!(send(&lab, "2 banana"), id);
        lab.until_messages(1, index + 1);
        assert_eq!(lab.json(&format!("trace-message {id}"))["traces"][0]["id"], id);
        if index == 0 {
            assert_eq!(lab.json("trace-message 2.1")["traces"][0]["id"], id);
        }
    }
    let error = lab.fails("trace-message 2.1");
    assert!(error.contains("ambiguous"), "{error}");
    assert!(error.contains("2.1@2") && error.contains("2.1@3"), "{error}");
    assert!(lab.fails("trace-message 2.2").contains("no message 2.2"));
}

#[test]
fn heading_truncates_long_text() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    let id = send(&lab, &format!("1 {}", "x".repeat(50_000)));
    let text = lab.ok(&format!("trace-message {id}"));
    let heading = text.lines().next().unwrap();
    assert!(heading.starts_with(&format!("{id}  {}…", "x".repeat(200))), "{heading}");
    // The heading says how much of the text was left out.
    assert!(heading.contains("49800"), "{heading}");
}

/// The origin restarts behind a partition, so it no longer has its own message.
#[test]
fn restarted_origin_is_reported_as_restarted() {
    let lab = Lab::new();
    lab.start("circular -n 6 --overlay fixed");
    lab.ok("send-message 1 apple");
    lab.ok("wait-message 1.1");
    for command in ["kill-node 1", "partition-network 1 2-6", "start-node 1"] {
        lab.ok(command);
    }

    assert_eq!(lab.json("trace-message 1.1")["traces"][0]["nodes"][0]["why"], "restarted");
}
