//! The results of simulations: coverage, the causes of misses, and results per node.
//!
//! In the JSON, `spreads` has one entry per message, `incidents` lists the faults, and `figures`
//! holds the metrics of several runs. `copies` counts all copies, and `with_text` those with a
//! payload. `residue` is 1 − coverage, and `atomic_share` is the fraction of messages that reached
//! every node.

mod properties;

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};

use crate::harness::Lab;

/// On the line 1-2-3-4, nodes 2 and 3 crash after the first message. Node 2 restarts and receives
/// the other two while node 3 is still down. Callers append the time of node 3's restart.
const RESTARTS: &str = "simulate line -n 4 --from 1 -m 3 --interval 1s --repair off --seed 1 \
                        --kill 2,3 --at 100ms --start 2 --at 500ms --start 3";
/// A star whose hub sends 5 messages to 8 leaves. Its uplink queue has room for 14 of the 40
/// copies.
const NARROW_STAR: &str =
    "star -n 9 --from 1 -m 5 --interval 1ms --size 1kB --uplink 1Mbit --repair off --seed 1";

/// For each node, why it missed the message with this index, or `-` if it received it.
fn causes(json: &Value, message: usize) -> String {
    let nodes = json["node_results"].as_array().unwrap().iter();
    nodes.map(|node| node["causes"][message].as_str().unwrap_or("-")).collect::<Vec<_>>().join(" ")
}

/// With repair off, nodes 3 and 4 never get the messages that were sent while node 3 was down,
/// however long the run lasts.
#[test]
#[ignore = "slow"]
fn no_catch_up_without_repair() {
    let lab = Lab::new();
    // Round-based strategies resend a message for some time. These short rounds make them stop
    // before node 3 restarts.
    for strategy in [
        "flood",
        "push",
        "tree",
        "mesh:heartbeat=100ms",
        "mongering:round=5ms",
        "push-pull:round=5ms",
    ] {
        for size in ["", "--size 5kB"] {
            let line = format!("{RESTARTS} --at 3s --strategy {strategy} {size}");
            // `--heal` has nothing to heal, and only prolongs the run.
            let (short, long) = (lab.json(&line), lab.json(&format!("{line} --heal --at 10s")));
            assert_eq!(short["coverage"], long["coverage"], "{line}");
            for message in [1, 2] {
                assert_eq!(causes(&long, message), "- - down never_sent", "{line}");
            }
        }
    }
    // The first message reaches 4 nodes, and the other two reach 2 nodes each.
    assert_eq!(lab.json(&format!("{RESTARTS} --at 3s --heal --at 10s"))["coverage"], 8.0 / 12.0);
}

#[test]
#[ignore = "slow"]
fn repair_off_reaches_only_running_nodes_under_churn() {
    let json = Lab::new()
        .json("simulate random 8 -n 200 --churn 5%/s -m 50 --interval 200ms --repair off --seed 1");
    // Sum, over all messages, the number of nodes that were up when each was sent.
    let mut possible_deliveries = 0;
    for message in json["spreads"].as_array().unwrap() {
        let count_before_send = |kind: &str| {
            let is_before =
                |it: &&Value| it["after_us"].as_u64() <= message["sent_after_us"].as_u64();
            let incidents = json["incidents"].as_array().unwrap().iter();
            incidents.filter(is_before).filter(|it| it["kind"] == kind).count()
        };
        possible_deliveries += 200 + count_before_send("start") - count_before_send("kill");
    }
    let coverage = json["coverage"].as_f64().unwrap();
    // Full coverage would be 10,000 deliveries: 50 messages at 200 nodes.
    assert!(
        (0.8..=possible_deliveries as f64 / 10_000.0).contains(&coverage),
        "{coverage} with {possible_deliveries} up"
    );
}

/// Even with repair off, a copy must wait for its link's handshake instead of being dropped.
#[test]
fn repair_off_waits_for_a_handshake() {
    // The origin has no session after its restart, and sends the second message at once.
    let line = "simulate line -n 3 --from 1 -m 2 --interval 12s --repair off --overlay fixed \
                --seed 1 --kill 1 --at 11s --start 1 --at 12s";
    for options in ["--delay 1ms", "--delay 300ms", "--delay 300ms --size 5kB"] {
        assert_eq!(Lab::new().json(&format!("{line} {options}"))["coverage"], 1.0, "{options}");
    }
}

/// A copy must also wait for a handshake that takes much longer than the RTTs measured so far.
#[test]
fn repair_off_waits_for_a_distant_peer() {
    // After its restart, node 2 has measured only its RTT to node 1. The RTT to node 3 is 150 times
    // as long. The second message must still reach every node.
    let lab = Lab::new();
    std::fs::write(lab.directory().join("r.csv"), "one-way,a,b\na,1,150\nb,150,1\n").unwrap();
    let line = "simulate line -n 4 --from 1 --regions r.csv --placement a:1-2,b -m 2 --seed 1 \
                --interval 50ms --repair off";
    for restarted in ["2", "2,3"] {
        for size in ["", "--size 5kB"] {
            let line =
                format!("{line} --kill {restarted} --at 5ms --start {restarted} --at 20ms {size}");
            assert_eq!(causes(&lab.json(&line), 1), "- - - -", "{line}");
        }
    }
}

/// Node 2 restarts while node 3 is unreachable, so it has no RTT for node 3. It must not keep the
/// second message until node 3 returns, as that would amount to repair. Nodes 1 and 2 get the
/// message, and node 3 misses it.
#[test]
fn repair_off_keeps_nothing_for_an_unmeasured_peer() {
    let line = "simulate line -n 3 --from 1 -m 2 --seed 1 --interval 100ms --repair off";
    for outage in [
        "--kill 2 --at 5ms --start 2 --at 20ms --partition 3 --at 10ms --heal --at 600ms",
        "--kill 2,3 --at 5ms --start 2 --at 20ms --start 3 --at 900ms",
    ] {
        for size in ["", "--size 5kB"] {
            let causes = causes(&Lab::new().json(&format!("{line} {outage} {size}")), 1);
            assert!(causes.starts_with("- - ") && causes != "- - -", "{outage} {size}: {causes}");
        }
    }
}

#[test]
fn coverage_is_unknown_without_survivors() {
    let lab = Lab::new();
    let line = "simulate random 4 -n 20 --seed 1 --kill 1-20";
    for until in ["quiet", "covered"] {
        let run = lab.run(&format!("{line} --at 1ms --until {until} --json"));
        let json: Value = serde_json::from_str(&run.stdout).unwrap();
        assert_eq!(run.code, Some(1), "{run:?}");
        assert!(json["coverage"].is_null() && json["everywhere_after_us"].is_null(), "{json}");
        assert_eq!(json["ended"], "quiet");
    }
    let comparison = "compare-strategies random 4 -n 20 --runs 2 --repair off --kill 1-20 --at 1ms";
    assert_eq!(lab.run(comparison).code, Some(1));
    let run = lab.run(&format!("{line} --at 1ms"));
    assert!(!run.stdout.contains("100 %"), "{run:?}");
    let run = lab.run(&format!("{line} --at 1ms --seeds 2 --repair off --json"));
    let json: Value = serde_json::from_str(&run.stdout).unwrap();
    let figures = &json["figures"];
    assert!(figures["coverage"].is_null() && figures["atomic_share"]["mean"] == 0.0, "{figures}");
    assert_eq!(lab.json(&format!("{line} --at 1s"))["coverage"], 1.0, "all had the message");
}

#[test]
fn fails_without_survivors_even_without_repair() {
    let line = "simulate random 4 -n 20 --seed 1 --repair off --kill 1-20 --at 1ms";
    for seeds in [1, 2] {
        let run = Lab::new().run(&format!("{line} --seeds {seeds}"));
        assert!(run.code == Some(1) && run.stderr.contains("coverage is unknown"), "{run:?}");
    }
}

#[test]
fn repaired_large_message_counts_once() {
    let json = Lab::new().json(
        "simulate star -n 7 --from 1 --size 50kB --strategy mesh:large=push --warm-up 0 --seed 1 \
         --partition 2-3 --heal --at 1s",
    );
    // Six pushed payloads, and one more for each that the partition dropped.
    let repairs = json["repairs"].as_u64().unwrap();
    assert!(repairs > 0 && json["with_text"] == 6 + repairs, "{json}");
    assert_eq!(json["copies"], json["with_text"]);
}

#[test]
fn summary_distinguishes_run_time_from_latency() {
    let lab = Lab::new();
    let text = lab.ok("simulate line -n 2 -m 3 --interval 5s --seed 1");
    assert!(text.contains("by 10.0 s into the run") && !text.contains("within"), "{text}");
    assert!(lab.ok("simulate line -n 2 --seed 1").contains("within 1.0 ms"));
}

/// Copies that overflow a link's queue must be reported as the cause of the missed deliveries.
#[test]
fn queue_drops_explain_coverage() {
    let lab = Lab::new();
    let json = lab.json(&format!("simulate {NARROW_STAR}"));
    let missed = json["missed"]["queue"].as_u64().unwrap();
    // Full coverage would be 45 deliveries: 5 messages at 9 nodes.
    assert_eq!(json["coverage"], (45 - missed) as f64 / 45.0);
    assert!(missed > 20 && json["queue_drops"].as_u64() >= Some(missed), "{json}");
    let text = lab.ok(&format!("simulate {NARROW_STAR}"));
    assert!(text.contains(&format!("{missed} of 45")) && text.contains("queue drops"), "{text}");
    assert!(lab.ok(&format!("simulate {NARROW_STAR} --seeds 2")).contains("queue drops"));
    // A receiver's queue can overflow too. Node 2 then misses the last of 30 messages.
    let downlink = lab.json(
        "simulate line -n 2 --from 1 -m 30 --interval 1us --size 1kB --downlink 1Mbit --repair off",
    );
    assert!(causes(&downlink, 29) == "- queue" && downlink["queue_drops"] != 0, "{downlink}");
}

/// Node 1 sends on the line 1-2-3-4. Each expectation has one word per node, as from [`causes`].
#[test]
fn misses_are_attributed_to_causes() {
    let lab = Lab::new();
    for (options, expected) in [
        ("--kill 3", "- - down never_sent"),
        ("--kill 3 --start 3 --at 1ms", "- - down never_sent"),
        ("--pause 3", "- - down never_sent"),
        ("--add 1 --at 1s", "- - - - down"),
        ("--partition 3-4", "- - cut_off cut_off"),
        ("--loss 100%", "- lost never_sent never_sent"),
        ("--corrupt 100%", "- lost never_sent never_sent"),
        ("--non-relaying 2", "- - never_sent never_sent"),
        ("--time-limit 1500us", "- - pending pending"),
    ] {
        let json =
            lab.json(&format!("simulate line -n 4 --from 1 --repair off --seed 1 {options}"));
        assert_eq!(causes(&json, 0), expected, "{options}");
    }
}

#[test]
fn reports_list_causes_only_if_nodes_were_missed() {
    let lab = Lab::new();
    let line = format!("compare-strategies {NARROW_STAR} --strategies flood --runs 2");
    let figures = &lab.json(&line)["cases"][0]["figures"];
    let mean = |name: &str| figures[name]["mean"].as_f64().unwrap();
    assert!(mean("missed_queue") > 0.5 && (mean("missed_queue") - mean("residue")).abs() < 1e-9);
    assert!(lab.ok(&line).contains("in a queue"));
    assert!(!lab.ok("compare-strategies -n 8 --strategies flood --runs 2").contains("in a queue"));
    let file = "num-nodes = 8\nloss = \"100%\"\nrepair = \"off\"\nseeds = 2";
    fs::write(lab.directory().join("lossy.toml"), file).unwrap();
    let results = lab.json("run-experiment lossy.toml --out out");
    // The copies to the origin's three neighbours are lost. The other four nodes are never sent
    // one.
    assert_eq!(results["cases"][0]["figures"]["missed_lost"]["mean"], 3.0 / 8.0);
    for report in ["report.md", "report.html"] {
        let text = fs::read_to_string(lab.directory().join("out").join(report)).unwrap();
        assert!(text.contains("never sent to"), "{report}");
    }
}

#[test]
fn nodes_have_classes_and_delivery_times() {
    let lab = Lab::new();
    fs::write(lab.directory().join("regions.csv"), "one-way,eu,us\neu,5,40\nus,40,5\n").unwrap();
    let line = "simulate line -n 4 --from 1 -m 2 --interval 1s --repair off --seed 1 \
                --regions regions.csv --placement eu:1-2,us --non-relaying 3 --downlink 100Gbit:3";
    let json = lab.json(&format!("{line} --csv nodes.csv"));
    let expected = json!({
        "node": 3, "label": null, "region": "us", "uplink_bits_per_second": null,
        "downlink_bits_per_second": 100_000_000_000_u64, "relaying": false, "alive": true,
        "delivery_us": [45_000, 45_000], "causes": [null, null],
    });
    assert_eq!(json["node_results"][2], expected);
    let text = fs::read_to_string(lab.directory().join("nodes.csv")).unwrap();
    assert_eq!(text, lab.ok(&format!("{line} --csv -")));
    let rows = csv::Reader::from_reader(text.as_bytes()).into_deserialize();
    let rows: Vec<BTreeMap<String, String>> = rows.map(Result::unwrap).collect();
    let cells = |row: usize| {
        ["node", "region", "relaying", "message", "delivery_us", "hops", "missed"]
            .map(|name| rows[row][name].as_str())
    };
    // There is a row for each of 4 nodes and 2 messages, ordered by node.
    assert_eq!(rows.len(), 8);
    assert_eq!(cells(3), ["2", "eu", "true", "1.2", "5000", "1", ""]);
    assert_eq!(cells(6), ["4", "us", "true", "1.1", "", "", "never_sent"]);
    for options in ["--csv nodes.txt", "--csv - --json", "--csv - --capture -", "--csv a --seeds 2"]
    {
        lab.run(&format!("simulate -n 4 {options}")).fails_usage(options);
    }
}

/// The JSON lists at most 10,000 nodes.
#[test]
#[ignore = "slow"]
fn large_runs_list_nodes_only_in_csv() {
    let lab = Lab::new();
    let json = lab.json("simulate -n 10002 --until covered --seed 1 --csv nodes.csv");
    assert!(json["node_results"].is_null());
    let text = fs::read_to_string(lab.directory().join("nodes.csv")).unwrap();
    assert_eq!(text.lines().count(), 1 + 10_002);
}
