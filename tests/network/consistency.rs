//! Four reports of one message must agree: `trace-message` as text, as JSON and as HTML, and the
//! nodes' own messages and counters.
//!
//! In a trace, `figures` holds the metrics. For each node, `has` says whether it received the
//! message, `receipt` describes its first copy, and `why` says why it reports none. In counters, a
//! *rumor* is a copy sent by the strategy, and a *repair* is a copy sent to fill a gap.

use std::fs;

use crate::harness::{Lab, TEST_TIMEOUT, wait_until};
use serde_json::{Value, json};

/// How many of the counted nodes have the message.
struct Coverage {
    have: u64,
    node_count: u64,
}

/// Waits until the network's only message has stopped spreading with the given `coverage` and no
/// delivery is unknown, then asserts that all reports agree.
#[track_caller]
fn assert_reports_agree(lab: &Lab, id: &str, coverage: Coverage) {
    // The reports come from separate commands, so they are comparable only if nothing changed in
    // between. Collect them until the counters are the same before and after.
    let mut reports = None;
    wait_until("the message to stop spreading", TEST_TIMEOUT, || {
        let counts_before = copy_counts(&lab.json("show-network"));
        let line = format!("trace-message {id}");
        let trace = lab.json(&format!("{line} --html spread.html"))["traces"][0].clone();
        let text = lab.ok(&line);
        let messages: Vec<Value> =
            list(&trace["nodes"]).iter().map(|it| messages_of(lab, it)).collect();
        let network = lab.json("show-network");
        // Lower bounds and models depend on the links in use, which may change between commands.
        if lab.json(&line)["traces"][0]["figures"] != trace["figures"] {
            return Err("the figures still change".into());
        }
        let reported = &trace["figures"]["coverage"];
        let covered =
            ["have", "node_count", "unknown"].map(|name| reported[name].as_u64().unwrap());
        if covered != [coverage.have, coverage.node_count, 0]
            || copy_counts(&network) != counts_before
        {
            return Err(format!("{covered:?}: {network}"));
        }
        reports = Some((trace, text, messages, network));
        Ok(())
    });
    let (trace, text, messages, network) = reports.unwrap();
    let nodes = list(&trace["nodes"]).iter().zip(list(&network["nodes"]));
    for ((traced, shown), messages) in nodes.zip(&messages) {
        assert_node_agrees(traced, shown, messages);
    }
    let page = fs::read_to_string(lab.directory().join("spread.html")).unwrap();
    assert_page_agrees(&trace, &page);
    assert_text_agrees(&trace, &text);
    let (figures, totals) = (&trace["figures"], &network["totals"]["counters"]);
    let total = |name: &str| totals[name].as_u64().unwrap();
    assert_eq!(figures["copies"]["value"], total("rumors_sent") + total("repairs_sent"));
    assert_eq!(figures["bytes"]["value"], total("rumor_bytes_sent") + total("repair_bytes_sent"));
    assert_eq!(figures["repairs"], totals["repairs_sent"]);
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

/// Each node's counts of the copies that it sent and received.
fn copy_counts(network: &Value) -> Vec<Value> {
    let node_counts = |node: &Value| {
        let counters = &node["status"]["counters"];
        json!(["rumors_sent", "repairs_sent", "rumors_received"].map(|name| &counters[name]))
    };
    list(&network["nodes"]).iter().map(node_counts).collect()
}

/// The messages of a traced node, or null if it is not up.
fn messages_of(lab: &Lab, node: &Value) -> Value {
    match node["state"] == "up" {
        true => lab.json(&format!("get-messages {}", node["node"]))["messages"].clone(),
        false => Value::Null,
    }
}

/// Checks a node's entry in the trace (`traced`) against its entry in `show-network` (`shown`) and
/// its stored `messages`.
#[track_caller]
fn assert_node_agrees(traced: &Value, shown: &Value, messages: &Value) {
    assert_eq!((&traced["node"], &traced["state"]), (&shown["node"], &shown["state"]));
    let receipt = &traced["receipt"];
    if receipt.is_null() {
        assert!(messages.as_array().is_none_or(Vec::is_empty), "{traced}: {messages}");
        return;
    }
    let message = &messages[0];
    assert_eq!((&message["hops"], &message["paths"][0]), (&receipt["hops"], &receipt["path"]));
    assert_eq!(list(&message["paths"]).len() as u64, receipt["path_count"]);
    assert_eq!(message["latency_us"], receipt["after_us"].as_f64().unwrap().floor() as u64);
    let counters = &shown["status"]["counters"];
    let bytes = ["rumor_bytes_sent", "repair_bytes_sent"].map(|name| counters[name].as_u64());
    assert_eq!(receipt["bytes_sent"], bytes.into_iter().flatten().sum::<u64>(), "{traced}");
    for (trace_field, counter) in [
        ("copies_sent", "rumors_sent"),
        ("texts_sent", "rumor_payloads_sent"),
        ("repairs_sent", "repairs_sent"),
        ("copies_received", "rumors_received"),
    ] {
        assert_eq!(receipt[trace_field], counters[counter], "{trace_field}: {traced}");
    }
}

/// Checks the data embedded in the HTML page against the trace. The page abbreviates two keys: `n`
/// is a node's number, and `t` its delivery time.
#[track_caller]
fn assert_page_agrees(trace: &Value, page: &str) {
    let (_, data) = page.split_once("<script id=\"data\" type=\"application/json\">").unwrap();
    let data: Value = serde_json::from_str(data.split_once("</script>").unwrap().0).unwrap();
    let message = &data["messages"][0];
    assert_eq!(message["id"], trace["id"]);
    assert_eq!(message["figures"], trace["figures"]);
    for (index, traced) in list(&trace["nodes"]).iter().enumerate() {
        assert_eq!(data["nodes"][index]["n"], traced["node"]);
        assert_eq!(message["has"][index], traced["has"]);
        assert_eq!(message["why"][index].is_null(), traced["why"].is_null(), "{traced}");
        let (shown, receipt) = (&message["receipts"][index], &traced["receipt"]);
        if receipt.is_null() {
            // The node did not report, so the page shows the delivery that the trace inferred from
            // other nodes' paths (`passed_on`).
            let inferred = ["t", "hops"].map(|name| &shown[name]);
            assert_eq!(inferred, ["by_us", "hops"].map(|name| &traced["passed_on"][name]));
            continue;
        }
        for (page_field, trace_field) in
            [("t", "after_us"), ("hops", "hops"), ("path", "path"), ("repaired", "repaired")]
        {
            assert_eq!(shown[page_field], receipt[trace_field], "{page_field}: {traced}");
        }
    }
}

/// Checks the metrics in the text against the JSON, to the precision shown.
#[track_caller]
fn assert_text_agrees(trace: &Value, text: &str) {
    let figures = &trace["figures"];
    // The rest of the table row that starts with `name`.
    let row = |name: &str| {
        let row = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix("  "));
        row.unwrap_or_else(|| panic!("no {name}: {text}")).trim_start().to_owned()
    };
    let times = &figures["time_to_us"];
    for (name, metric) in [
        ("time to 50 %", &times["p50"]),
        ("time to 90 %", &times["p90"]),
        ("time to 99 %", &times["p99"]),
        ("time to 100 %", &times["p100"]),
        ("hop latency, median", &figures["hop_latency_us"]),
        ("last delivery hop", &figures["last_delivery_hop"]),
        ("deepest path kept", &figures["deepest_path"]),
        ("copies", &figures["copies"]),
        ("bytes in copies", &figures["bytes"]),
    ] {
        // The columns of a row, in order. `floor` is a lower bound and `theory` a model's
        // prediction. Each `to_` column is the ratio of the value to one of them.
        let columns = ["value", "floor", "to_floor", "theory", "to_theory", "estimate"];
        let exact: Vec<f64> = columns.iter().filter_map(|part| metric[part].as_f64()).collect();
        let shown = quantities(&row(name));
        assert_eq!(shown.len(), exact.len(), "{name}: {metric}\n{text}");
        for ((shown, precision), exact) in shown.iter().zip(exact) {
            assert!((shown - exact).abs() <= *precision, "{name}: {exact}\n{text}");
        }
    }
    // The coverage row reads like `11 of 12, 91.7 %`. Partial coverage is never rounded up to
    // 100 %.
    let coverage = &figures["coverage"];
    let counted = format!("{} of {}", coverage["have"], coverage["node_count"]);
    let suffix = match (&coverage["unknown"], coverage["value"].as_f64()) {
        (unknown, None) => format!(", {unknown} unknown"),
        (_, Some(1.0)) => ", 100 %".into(),
        (_, Some(fraction)) => format!(", {:.1} %", ((fraction * 1e3).round() / 10.0).min(99.9)),
    };
    assert_eq!(row("coverage"), counted + &suffix);
    // The text groups the nodes that did not report the message under headings, each followed by a
    // count.
    let unreported = || list(&trace["nodes"]).iter().filter(|node| !node["why"].is_null());
    let count_with = |has: &str| unreported().filter(|node| node["has"] == has).count();
    let is_gone = |node: &Value| node["state"] == "down" || node["state"] == "removed";
    let not_counted = unreported().filter(|node| node["has"] == "no" && is_gone(node)).count();
    for (heading, nodes) in [
        ("\nnot received: ", count_with("no") - not_counted),
        ("(not counted): ", not_counted),
        ("delivery unknown: ", count_with("unknown")),
        ("but did not report: ", count_with("yes")),
    ] {
        let listed = text.split(heading).nth(1);
        let listed = listed.map_or(0, |rest| rest.split(' ').next().unwrap().parse().unwrap());
        assert_eq!(listed, nodes, "{heading}{text}");
    }
}

/// Parses the numbers in a row, such as `1.25 ms  -  3`. Returns each value with its precision,
/// which is one unit of its last digit. Times are converted to microseconds.
fn quantities(row: &str) -> Vec<(f64, f64)> {
    let mut quantities: Vec<(f64, f64)> = Vec::new();
    for word in row.split_whitespace().filter(|word| *word != "-") {
        let micros_per_unit = match word {
            "µs" => 1.0,
            "ms" => 1e3,
            "s" => 1e6,
            number => {
                let decimals = number.split_once('.').map_or(0, |(_, decimals)| decimals.len());
                quantities.push((number.parse().unwrap(), 0.1_f64.powi(decimals as i32)));
                continue;
            }
        };
        // A unit applies to the number before it.
        let (value, precision) = quantities.last_mut().unwrap();
        *value *= micros_per_unit;
        *precision *= micros_per_unit;
    }
    quantities
}

#[test]
#[ignore = "slow"]
fn reports_agree_on_healthy_network() {
    let lab = Lab::new();
    lab.start("random 3 -n 12");
    let id = lab.ok("send-message 8 banana --relays 2");
    assert_reports_agree(&lab, id.trim(), Coverage { have: 12, node_count: 12 });
}

#[test]
#[ignore = "slow"]
fn reports_agree_with_failed_and_late_nodes() {
    let lab = Lab::new();
    lab.start("random 3 -n 12");
    lab.ok("kill-node 3");
    lab.ok("pause-node 5");
    let id = lab.ok("send-message 8 banana");
    // The paused node counts as not reached. Node 3 was killed before the send, so it is excluded.
    assert_reports_agree(&lab, id.trim(), Coverage { have: 10, node_count: 11 });
    lab.ok("add-node");
    assert_reports_agree(&lab, id.trim(), Coverage { have: 11, node_count: 12 });
    lab.ok("resume-node 5");
    assert_reports_agree(&lab, id.trim(), Coverage { have: 12, node_count: 12 });
}

#[test]
#[ignore = "slow"]
fn reports_agree_after_healed_partition() {
    let lab = Lab::new();
    lab.start("circular -n 12");
    lab.ok("partition-network 1-6 7-12");
    let id = lab.ok("send-message 1 banana --relays 3");
    assert_reports_agree(&lab, id.trim(), Coverage { have: 6, node_count: 12 });
    lab.ok("heal-network");
    assert_reports_agree(&lab, id.trim(), Coverage { have: 12, node_count: 12 });
}

#[test]
#[ignore = "slow"]
fn reports_agree_on_lossy_network() {
    let lab = Lab::new();
    lab.start("random 3 -n 12");
    lab.ok("inject-faults --loss 40%");
    let id = lab.ok("send-message 8 banana --relays 3");
    assert_reports_agree(&lab, id.trim(), Coverage { have: 12, node_count: 12 });
}
