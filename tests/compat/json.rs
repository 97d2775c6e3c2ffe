//! The JSON fields of release d697a66 keep their values.
//!
//! The program prints each of these fields under its old name, often beside a newer one. For
//! example, `unsettled` is now `in_flight`, `settle_time_us` is `ack_time_us`, `no_rooms_sent` is
//! `back_pressure_sent`, `pieces` is `components`, `doubted` is `suspected`, and `lacks` is `why`.
//! A link's ends are `u` and `v`, and `figures` holds a trace's metrics.

use std::fs::{self, File};

use serde_json::{Value, json};

use crate::harness::{Lab, finish};

/// One field of each object in a list.
fn column(list: &Value, key: &str) -> Value {
    list.as_array().unwrap().iter().map(|item| item.get(key).unwrap().clone()).collect()
}

/// An array with the values of an object's `keys`, which are separated by spaces.
fn pick(object: &Value, keys: &str) -> Value {
    keys.split(' ').map(|key| object.get(key).expect(key).clone()).collect()
}

/// A ring of six in which every node has message 1.1.
fn ring_with_message() -> Lab {
    let lab = Lab::new();
    lab.start("circular -n 6 --overlay fixed --limit in-flight-max=77");
    lab.ok("send-message 1 apple");
    lab.ok("wait-message 1.1");
    lab
}

/// The trace of message 1.1.
fn trace(lab: &Lab) -> Value {
    lab.json("trace-message 1.1")["traces"][0].take()
}

#[test]
fn networks_report_their_size() {
    let lab = Lab::new();
    let started = serde_json::from_str(&lab.start("random 3 -n 6 --json")).unwrap();
    assert_eq!(pick(&started, "nodes links"), json!([6, 9]));
    assert_eq!(lab.json("list-networks")["networks"][0]["nodes"], 6);
    let rewired = lab.json("rewire-network --seed 1");
    assert_eq!(pick(&rewired, "nodes links"), json!([6, rewired["link_count"]]));
}

#[test]
fn sending_lines_reports_seconds() {
    let lab = ring_with_message();
    let path = lab.directory().join("lines");
    fs::write(&path, "one\ntwo\n").unwrap();
    let sender = lab.command("send-message 2 - --json").stdin(File::open(path).unwrap()).spawn();
    let sent: Value = serde_json::from_str(&finish(sender.unwrap()).ok("sending")).unwrap();
    let [seconds, micros] = ["seconds", "elapsed_us"].map(|key| sent[key].as_f64().unwrap());
    assert!(seconds > 0.0 && (seconds * 1e6 - micros).abs() < 1.0, "{sent}");
}

#[test]
fn show_network_keeps_its_fields() {
    let lab = ring_with_message();
    lab.ok("get-messages 2");
    lab.ok("kill-node 5");
    let shown = lab.until("show-network", |shown| shown["nodes"][1]["peer_count"] == 2);
    let (totals, nodes, status) = (&shown["totals"], &shown["nodes"], &shown["nodes"][1]["status"]);
    assert_eq!(pick(totals, "nodes messages unread"), json!([6, 5, totals["unread_count"]]));
    assert_eq!(pick(&nodes[1], "peers messages unread"), json!([2, 1, 0]));
    assert_eq!(nodes[2]["unread"], 1);
    assert_eq!(pick(&nodes[4], "peers messages unread status"), json!([null, null, null, null]));
    assert_eq!(pick(status, "messages unread"), json!([1, 0]));
    assert_eq!(status["limits"]["unsettled_max"], 77);
    let peer = &status["peers"][0];
    assert_eq!(pick(peer, "unsettled settle_time_us"), pick(peer, "in_flight ack_time_us"));
    for counters in [&totals["counters"], &status["counters"]] {
        assert_eq!(
            pick(counters, "no_rooms_sent limit_unsettled_held_up limit_unsettled_evicted"),
            pick(counters, "back_pressure_sent limit_in_flight_held_up limit_in_flight_evicted")
        );
    }
}

#[test]
fn faults_and_plots_keep_fields() {
    let lab = ring_with_message();
    let injected = lab.json("inject-faults --from 1-2 --delay 1ms");
    assert_eq!(pick(&injected["faults"][0], "from to"), json!([[[1, 2]], null]));
    lab.ok("partition-network 1-3 4-6");
    let plot = lab.json("plot-network");
    assert_eq!(plot["pieces"], 2);
    assert_eq!(column(&plot["links"], "doubted"), column(&plot["links"], "suspected"));
    let partition = json!({ "kind": "partition", "groups": [[[1, 3]], [[4, 6]]] });
    let faults = json!([injected["faults"][0], partition]);
    assert_eq!(plot["faults"], faults);
    assert_eq!(lab.json("list-faults")["faults"], faults);
    assert_eq!(lab.json("show-network")["faults"], faults);
    assert_eq!(lab.json("heal-network")["healed"], faults);
}

#[test]
#[ignore = "slow"]
fn trace_keeps_node_counts() {
    let lab = ring_with_message();
    let initial = trace(&lab);
    assert_eq!(pick(&initial["figures"], "complete links"), json!([true, 6]));
    assert_eq!(column(&initial["links"], "u"), json!([1, 1, 2, 3, 4, 5]));
    assert_eq!(column(&initial["links"], "v"), json!([2, 6, 3, 4, 5, 6]));
    assert_eq!(initial["partitions"], json!([]));
    let receipts = column(&initial["nodes"], "receipt");
    assert_eq!(column(&receipts, "paths"), column(&receipts, "path_count"));
    // The node count includes paused nodes and a dead origin, but no other dead nodes.
    for (command, nodes) in [("pause-node 4", 6), ("kill-node 2", 5), ("kill-node 1", 5)] {
        lab.ok(command);
        assert_eq!(trace(&lab)["figures"]["coverage"]["nodes"], nodes, "{command}");
    }
    let last = trace(&lab);
    assert_eq!(last["figures"]["complete"], false);
    assert_eq!(
        column(&last["nodes"], "lacks"),
        json!(["down", "down", null, "paused", null, null])
    );
}

/// The origin restarts behind a partition, so it no longer has its message. The old field `lacks`
/// has no value `restarted`, and says `cut_off` instead.
#[test]
fn trace_reports_restarted_node_as_cut_off() {
    let lab = ring_with_message();
    for command in ["kill-node 1", "partition-network 1 2-6", "start-node 1"] {
        lab.ok(command);
    }
    let trace = trace(&lab);
    assert_eq!(trace["partitions"], json!([[[[1, 1]], [[2, 6]]]]));
    assert_eq!(pick(&trace["nodes"][0], "why lacks"), json!(["restarted", "cut_off"]));
    assert_eq!(trace["figures"]["coverage"]["nodes"], 7);
}

#[test]
fn simulation_matches_d697a66() {
    let lab = Lab::new();
    let old = serde_json::from_str(include_str!("fixtures/simulation-d697a66.json")).unwrap();
    let new = lab.json("simulate circular -n 10 -m 3 --seed 1");
    let keys = "nodes messages complete latency_us coverage_over_time";
    assert_eq!(pick(&new, keys), pick(&old, keys));
    let stopped = lab.run("simulate circular -n 50 --seed 1 --time-limit 2ms --json").stdout;
    assert_eq!(serde_json::from_str::<Value>(&stopped).unwrap()["complete"], false);
}

#[test]
fn schema_keeps_its_released_path() {
    let current = include_str!("../../docs/reference/json.schema.json");
    assert!(include_str!("../../docs/json.schema.json") == current);
}
