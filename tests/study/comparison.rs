//! The comparison table: costs per message, the contribution of repair, and confidence intervals.
//!
//! A *case* is one row of the table, such as one strategy. In the JSON, a case's `values` are its
//! parameters and its `figures` are its metrics. A name that ends in `_share` is a fraction:
//! `repaired_share` of the deliveries needed repair, and `atomic_share` of the messages reached
//! every node. A *signal* is a datagram about a message that has no payload, such as an
//! acknowledgement.

use std::fs;

use crate::harness::Lab;
use crate::simulate::datagrams;
use serde_json::Value;

/// The base command line: five runs on a random graph of 100 nodes and degree 6.
const COMPARE: &str = "compare-strategies random 6 -n 100 --runs 5 --seed 1";

fn cases(json: &Value) -> &[Value] {
    json["cases"].as_array().unwrap()
}

fn case<'a>(json: &'a Value, strategy: &str) -> &'a Value {
    cases(json).iter().find(|case| case["values"]["strategy"] == strategy).unwrap()
}

/// The mean of a metric over the runs of a case.
#[track_caller]
fn mean(case: &Value, metric: &str) -> f64 {
    case["figures"][metric]["mean"].as_f64().unwrap_or_else(|| panic!("no {metric} in {case}"))
}

/// Asserts that `found` is within a relative `tolerance` of `expected`.
#[track_caller]
fn assert_close(found: f64, expected: f64, tolerance: f64, what: &str) {
    assert!((found - expected).abs() <= expected * tolerance, "{what}: {found}, not {expected}");
}

/// Idle traffic grows with the length of a run, so it must not count towards the cost of a message.
#[test]
#[ignore = "slow"]
fn cost_is_independent_of_run_length() {
    let lab = Lab::new();
    let pull_strategies = "mongering:mode=pull,mongering:mode=push-pull,digest=yes";
    let line = format!(
        "compare-strategies random 6 -n 50 --runs 3 --seed 1 \
         --strategies flood,push,mongering,push-pull,tree,mesh,{pull_strategies}"
    );
    // Each event is a no-op under its conditions, and only makes the run last longer.
    for (conditions, event) in
        [("", "--heal"), ("--loss 20% --warm-up 0", "--loss 20%"), ("--kill 10%", "--heal")]
    {
        let short = lab.json(&format!("{line} {conditions}"));
        let long = lab.json(&format!("{line} {conditions} {event} --at 10s"));
        for (short, long) in cases(&short).iter().zip(cases(&long)) {
            let names = short["figures"].as_object().unwrap().keys();
            let costs =
                names.filter(|it| it.ends_with("_per_message") || it.starts_with("payload"));
            for name in costs {
                let what = format!("{name} of {} with '{conditions}'", short["values"]);
                assert_close(mean(long, name), mean(short, name), 0.05, &what);
            }
            assert!(
                mean(long, "control_bytes") > mean(short, "control_bytes"),
                "the run must be longer"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn costs_are_split_by_purpose() {
    let json = Lab::new().json(COMPARE);
    // The graph has 100 nodes and 300 links. A flood sends a payload in both directions on every
    // link, except back along the 99 links that delivered it: 600 − 99 = 501. On those links it
    // sends an acknowledgement instead. A tree sends 99 payloads and 99 acknowledgements, and
    // announces the message in both directions on the 201 links that it does not use.
    for (strategy, payloads, signals) in
        [("flood", 501.0, 99.0), ("mesh", 501.0, 501.0), ("tree", 99.0, 99.0 + 402.0)]
    {
        let case = case(&json, strategy);
        assert_close(mean(case, "payloads_per_node"), payloads / 100.0, 1e-9, strategy);
        assert_eq!(mean(case, "payload_datagrams_per_message"), payloads, "{strategy}");
        assert_eq!(mean(case, "signal_datagrams_per_message"), signals, "{strategy}");
        assert_eq!(mean(case, "datagrams_per_message"), payloads + signals, "{strategy}");
    }
    for case in cases(&json) {
        for unit in ["datagrams", "bytes"] {
            let parts = ["payload", "signal", "repair"];
            let costs = parts.map(|part| mean(case, &format!("{part}_{unit}_per_message")));
            let total = mean(case, &format!("{unit}_per_message"));
            assert_close(costs.iter().sum(), total, 1e-9, unit);
        }
        // Each node sends a heartbeat on its 6 links every 1.25 s, which makes 4.8 datagrams per
        // second. A shuffle and its handshake take 4 datagrams every 12 s.
        // Push-pull adds a call and an answer in each round, which makes 20 more.
        let calls = if case["values"]["strategy"] == "push-pull" { 20.0 } else { 0.0 };
        let idle = mean(case, "idle_datagrams_per_node_second");
        assert_close(idle, 4.8 + 4.0 / 12.0 + calls, 0.1, &case["values"].to_string());
    }
}

/// The payloads are dots, so a capture shows how many crossed the wire. After a partition, several
/// peers offer each message, and a node may begin to fetch it from more than one.
#[test]
#[ignore = "slow"]
fn payload_count_matches_the_captured_bytes() {
    const SIZE: usize = 50_000;
    let lab = Lab::new();
    let strategies = "flood push mongering mongering:mode=pull push-pull tree tree:roots=separate mesh mesh:large=push";

    for strategy in strategies.split(' ') {
        for conditions in ["--repair off", "--interval 20ms", "--partition 50% --heal --at 3s"] {
            let json = lab.json(&format!(
                "simulate random 6 -n 30 -m 10 --size {SIZE} --delay 40ms --uplink 50Mbit --seed 1 \
                 --queue 10s --warm-up 0 --strategy {strategy} {conditions} --capture all.pcapng"
            ));

            let capture = fs::read(lab.directory().join("all.pcapng")).unwrap();
            let runs = capture.split(|byte| *byte != b'.').map(<[u8]>::len);
            let captured = runs.filter(|length| *length >= 8).sum::<usize>() as f64 / SIZE as f64;
            let counted = json["with_text"].as_f64().unwrap();
            let what = format!("{strategy} {conditions}: {counted} counted, {captured} captured");

            // An unfinished transfer is no payload. A new tree per sender has hundreds, because it
            // floods at first, and its nodes cancel the duplicates after a few chunks.
            let unfinished_max = if strategy == "tree:roots=separate" { 0.1 } else { 0.02 };
            assert!(counted <= captured.ceil(), "{what}");
            assert!(counted >= captured * (1.0 - unfinished_max), "{what}");
        }
    }
}

/// The expected rounds are those of independent models: push, pull and both, without and with loss.
#[test]
#[ignore = "slow"]
fn push_against_pull_matches_the_model() {
    let lab = Lab::new();
    let file = include_str!("../../experiments/push-against-pull.toml");
    fs::write(lab.directory().join("exercise.toml"), file).unwrap();
    let json = lab.json("run-experiment exercise.toml");

    let expected = [10.6, 12.6, 8.9, 13.3, 6.2, 8.1];
    assert_eq!(cases(&json).len(), expected.len());
    for (case, expected) in cases(&json).iter().zip(expected) {
        assert_close(mean(case, "rounds"), expected, 0.05, &case["values"].to_string());
    }
}

#[test]
fn tables_show_rounds_and_the_cost_until_coverage() {
    let lab = Lab::new();
    let line = "full -n 32 --round-phase aligned --repair off --until covered --seed 1";
    let strategy = "mongering:fanout=2,feedback=no,k=1000";
    let compare = format!("compare-strategies {line} --runs 1 --warm-up 0 --strategies {strategy}");

    let run = lab.json(&format!("simulate {line} --strategy {strategy}"));
    let text = lab.ok(&compare);
    let rows = Vec::from_iter(text.lines().filter(|line| line.starts_with(strategy)));
    let cells = Vec::from_iter(rows.iter().flat_map(|row| row.split_whitespace()));

    assert!(!cells.contains(&"-"), "{text}");
    assert!(rows[0].ends_with(&format!(" {}.0", run["last_delivery_round"])), "{text}");
    assert!(rows[1].contains(&format!(" {}.0 ", run["with_text"])), "{text}");
    assert_eq!(lab.json(&format!("simulate {line}"))["last_delivery_round"], Value::Null);
}

#[test]
fn idle_rate_excludes_failure_detection() {
    let lab = Lab::new();
    let text = "topology = \"random 6\"\nnum-nodes = 60\nseeds = 5\nkill = \"10%\"\n[[expect]]\n\
                figure = \"idle_datagrams_per_node_second\"\nat-least = 4\nat-most = 8\n";
    fs::write(lab.directory().join("idle.toml"), text).unwrap();
    // The idle rate must exclude the time in which neighbours probe the crashed nodes. During that
    // time, each node sends about 20 datagrams per second.
    let json = lab.json("run-experiment idle.toml");
    assert_eq!(json["expectations"][0]["holds"], true, "{json}");
}

/// The reported traffic must equal the packets of `--capture`, and must be the sum of the messages'
/// cost, idle traffic and the warm-up.
#[test]
#[ignore = "slow"]
fn traffic_matches_the_capture() {
    let lab = Lab::new();
    for strategy in ["flood", "push", "mongering", "push-pull", "tree", "mesh"] {
        for conditions in ["", "--warm-up 1 -m 3 --loss 10% --kill 3 --at 5ms --start 3 --at 1s"] {
            let json = lab.json(&format!(
                "simulate -n 20 --from 1 --seed 1 --strategy {strategy} {conditions} \
                 --capture all.pcapng"
            ));
            let capture = fs::read(lab.directory().join("all.pcapng")).unwrap();
            let packets = datagrams(&capture);
            let bytes = packets.iter().map(|(packet, _)| packet.len()).sum();
            for (unit, captured) in [("datagrams", packets.len()), ("bytes", bytes)] {
                let part = |name: &str| json["traffic"][name][unit].as_f64().unwrap();
                assert_eq!(part("total"), captured as f64, "{strategy} {conditions}");
                let messages = json["message_count"].as_f64().unwrap();
                let cost = json[format!("{unit}_per_message")].as_f64().unwrap() * messages;
                assert_close(cost + part("idle") + part("in_warm_up"), captured as f64, 1e-9, unit);
            }
        }
    }
}

/// `--until covered` ends a run while copies are still being sent, so its costs must be null.
#[test]
fn truncated_run_has_unknown_cost() {
    let json = Lab::new().json(&format!("{COMPARE} --strategies push-pull --until covered"));
    let figures = &cases(&json)[0]["figures"];
    assert_eq!(figures["coverage"]["mean"], 1.0);
    for name in ["datagrams_per_message", "payloads_per_node", "idle_bytes_per_node_second"] {
        assert_eq!(figures.get(name), Some(&Value::Null), "{name}");
    }
}

/// Repair delivers what the strategy misses. So the fraction of repaired deliveries must be close
/// to the fraction of nodes that are missed with repair off (`residue`).
#[test]
#[ignore = "slow"]
fn repaired_fraction_matches_nodes_missed_without_repair() {
    let lab = Lab::new();
    let line = format!("{COMPARE} --strategies flood,push,mongering");
    let (repaired, unrepaired) = (lab.json(&line), lab.json(&format!("{line} --repair off")));
    for (repaired, unrepaired) in cases(&repaired).iter().zip(cases(&unrepaired)) {
        let (by_repair, missed) = (mean(repaired, "repaired_share"), mean(unrepaired, "residue"));
        assert!((by_repair - missed).abs() < 0.1, "{by_repair} and {missed}: {repaired}");
        assert_eq!(mean(unrepaired, "repaired_share"), 0.0);
        assert_eq!(mean(unrepaired, "repair_datagrams_per_message"), 0.0);
    }
    // The hub pushes to 3 of its 10 leaves, and repair reaches the rest.
    let star = lab.json("simulate star -n 11 --from 1 --strategy push:fanout=3 --seed 1");
    assert_eq!(star["repaired_share"], 0.7);
    let text = lab.ok(&format!("{COMPARE} --strategies flood,mongering:round=20ms"));
    let heading = text.lines().next().unwrap();
    assert!(heading.contains("repair on") && heading.contains("20ms"), "{heading}");
}

#[test]
#[ignore = "slow"]
fn confidence_intervals_stay_in_range() {
    let lab = Lab::new();
    let line = format!("{COMPARE} --strategies flood,push:fanout=1,mongering --repair off");
    let json = lab.json(&line);
    // The 95 % Wilson intervals for 5 and for 0 successes in 5 trials.
    for (strategy, successes, low, high) in
        [("flood", 5, 0.5655, 1.0), ("mongering", 0, 0.0, 0.4345)]
    {
        let atomic_share = &case(&json, strategy)["figures"]["atomic_share"];
        assert_eq!(
            (&atomic_share["successes"], &atomic_share["trials"]),
            (&successes.into(), &5.into())
        );
        assert_close(atomic_share["low_95"].as_f64().unwrap(), low, 1e-3, strategy);
        assert_close(atomic_share["high_95"].as_f64().unwrap(), high, 1e-3, strategy);
    }
    assert!(lab.ok(&line).contains("57–100 %"));
    // Two runs give wide intervals. Each must be the mean ± its margin, clamped to the metric's
    // valid range, except for the Wilson interval of `atomic_share`.
    let json = lab.json(&line.replace("--runs 5", "--runs 2"));
    let mut clamped = 0;
    for (name, metric) in cases(&json).iter().flat_map(|it| it["figures"].as_object().unwrap()) {
        let numbers = ["low_95", "mean", "high_95", "margin_95"].map(|key| metric[key].as_f64());
        let [Some(low), Some(mean), Some(high), Some(margin)] = numbers else { continue };
        let is_fraction = name.ends_with("_share")
            || name.starts_with("missed_")
            || ["coverage", "residue"].contains(&&**name);
        let max = if is_fraction { 1.0 } else { f64::INFINITY };
        assert!([0.0, low, mean, high, max].is_sorted(), "{name}: {metric}");
        if name != "atomic_share" {
            assert_close(low, (mean - margin).max(0.0), 1e-9, name);
            assert_close(high, (mean + margin).min(max), 1e-9, name);
            clamped += usize::from(margin > mean);
        }
    }
    assert!(clamped > 0, "no interval had to be clamped");
}

/// `--world both` runs the same flood in the simulator and on processes, which gives two cases.
#[test]
#[ignore = "slow"]
fn backends_share_delay_and_accounting() {
    let lab = Lab::new();
    let json = lab.json(&format!(
        "compare-strategies circular -n 12 --world both --strategies flood --repair off --runs 1 \
         --seed 1 --ports-origin {}",
        lab.ports_origin()
    ));
    assert_eq!(cases(&json).len(), 2);
    for case in cases(&json) {
        // On a ring of 12, the farthest node is 6 hops away.
        assert!(mean(case, "time_to_100_us") >= 6.0 * json["delay_us"].as_f64().unwrap(), "{case}");
        // One copy in each direction of each link, regardless of which copies cross in flight.
        assert_eq!(mean(case, "datagrams_per_message"), 24.0, "{case}");
        assert!((11.0..=13.0).contains(&mean(case, "payload_datagrams_per_message")), "{case}");
        assert!(mean(case, "idle_datagrams_per_node_second") > 0.0, "{case}");
    }
    assert_eq!(json["delay_us"], 1_000);
    lab.until_empty();
}

#[test]
#[ignore = "slow"]
fn processes_report_repairs_and_apply_delay() {
    let lab = Lab::new();
    let text = "topology = \"star\"\nnum-nodes = 5\nfrom = 1\nstrategy = \"push:fanout=1\"\n\
                seeds = 1\nworld = \"both\"\n";
    fs::write(lab.directory().join("both.toml"), text).unwrap();
    let json = lab.json(&format!("run-experiment both.toml --ports-origin {}", lab.ports_origin()));
    for case in cases(&json) {
        // The hub pushes to one of its four leaves. Repair reaches the other three, with at least
        // two datagrams each.
        assert_eq!(mean(case, "repaired_share"), 0.75, "{case}");
        assert!(mean(case, "repair_datagrams_per_message") >= 6.0, "{case}");
    }
    let messages = fs::read_to_string(lab.directory().join("both-results/messages.csv")).unwrap();
    let mut rows = messages.lines().map(|line| line.split(',').collect::<Vec<_>>());
    // Coverage passes 30 % when the second of the five nodes gets the message. That node is one hop
    // from the origin, so this takes at least the delay of 1 ms.
    let time_column = rows.next().unwrap().iter().position(|it| *it == "time_to_30_us").unwrap();
    assert!(rows.all(|row| row[time_column].parse::<f64>().unwrap() >= 1_000.0), "{messages}");
    lab.until_empty();
}

#[test]
fn warm_up_builds_the_tree_of_each_measured_sender() {
    for messages in [1, 30] {
        let line = "compare-strategies random 6 -n 30 --strategies flood,tree:roots=separate";
        let json = Lab::new().json(&format!("{line} -m {messages} --runs 2 --seed 1"));
        assert_eq!(json["cases"][1]["figures"]["relative_message_redundancy"]["mean"], 0.0);
    }
}

/// A flood that announces duplicates looks cheaper than a plain one, so the table must say why.
#[test]
fn announced_copies_are_explained() {
    let lab = Lab::new();
    let line = "compare-strategies random 4 -n 8 --from 1 --uplink 1Mbit -m 200 --size 1kB \
                --delay 40ms --runs 1 --seed 1 --strategies flood";

    let table = lab.ok(line);
    assert!(table.contains("announced") && table.contains("--repair off"), "{table}");
    assert!(!lab.ok(&format!("{line} --repair off")).contains("announced"));
}

/// Jitter can pass for a full path. The flood then looks cheaper than it is, so the table must say
/// why, and its advice must bring all duplicates back.
#[test]
fn flood_that_announces_under_jitter_is_explained() {
    let lab = Lab::new();
    let line = "compare-strategies random 4 -n 8 --from 1 --uplink 1Gbit -m 200 --size 1kB \
                --delay 40ms --jitter 20ms --runs 1 --seed 1 --strategies flood";
    let redundancy = |line: &str| mean(&lab.json(line)["cases"][0], "relative_message_redundancy");
    // The origin sends four payloads, and each of the seven receivers three.
    let full = 25.0 / 7.0 - 1.0;

    assert!(redundancy(line) > full * 0.95 || lab.ok(line).contains("--repair off"));
    assert!((redundancy(&format!("{line} --repair off")) - full).abs() < 1e-9);
}
