//! Workloads as flags and as experiment keys, in the simulator and on processes.
//!
//! A workload is what a run adds to its topology and strategy: message size, bandwidths, regions,
//! churn, non-relaying nodes and protocol settings. A backend (`--world`) is the simulator or node
//! processes. In options such as `--uplink 10Mbit:1,1Gbit` and `--placement near:1-2,far`, a colon
//! selects the nodes that get a value, and a value without a colon applies to the rest.

use std::fs;

use serde_json::{Value, json};

use super::{assert_mentions, column, read, results, write};
use crate::harness::Lab;

/// A latency matrix in which the two directions between the regions differ.
const REGIONS: &str = "one-way,near,far\nnear,2ms,30ms\nfar,50ms,4ms\n";
/// Simulates two linked nodes.
const PAIR: &str = "simulate line -n 2 --seed 1";

/// Runs a simulation, and returns the time to full coverage in milliseconds.
fn millis_to_all(lab: &Lab, args: &str) -> f64 {
    lab.json(args)["everywhere_after_us"].as_f64().unwrap() / 1e3
}

/// The mean of a metric in each case.
fn means(json: &Value, metric: &str) -> Vec<f64> {
    let cases = json["cases"].as_array().unwrap().iter();
    cases.map(|case| case["figures"][metric]["mean"].as_f64().unwrap()).collect()
}

#[test]
fn narrowest_link_sets_transfer_time() {
    let lab = Lab::new();
    let bytes =
        |size| lab.json(&format!("{PAIR} --size {size}"))["bytes_per_message"].as_f64().unwrap();
    // A payload that is 900 bytes longer costs hardly more than 900 extra bytes.
    assert!((900.0..910.0).contains(&(bytes("1kB") - bytes("100"))));
    // 500 kB take 400 ms at 10 Mbit/s, without headers.
    for (options, range) in [
        ("--uplink 10Mbit", 400.0..520.0),
        ("--uplink 1Gbit --downlink 10Mbit", 400.0..520.0),
        ("--uplink 10Mbit:1,1Gbit", 400.0..520.0),
        // These limits affect only the direction from node 2 to node 1.
        ("--uplink 10Mbit:2 --downlink 10Mbit:1", 0.0..100.0),
    ] {
        let time = millis_to_all(&lab, &format!("{PAIR} --from 1 --size 500kB {options}"));
        assert!(range.contains(&time), "{options}: {time}");
    }
    // The hub's uplink carries one copy for each of four leaves, at 400 ms each.
    let star = "simulate star -n 5 --from 1 --overlay fixed --size 500kB --uplink 10Mbit --seed 1";
    assert!((1_600.0..2_000.0).contains(&millis_to_all(&lab, star)));
}

#[test]
fn run_waits_for_queued_copies() {
    let lab = Lab::new();
    let args = "simulate line -n 6 --from 1 --repair off --size 1kB --seed 1";
    for options in ["--uplink 100kbit", "--downlink 100kbit", "--batch 200ms"] {
        let json = lab.json(&format!("{args} {options}"));
        assert_eq!((&json["coverage"], &json["quiet"]), (&json!(1.0), &json!(true)), "{options}");
    }
}

/// Ids are numbered in ascending order, so id 4 is node 1, with an uplink of 20 Mbit/s. Id 9 is
/// node 2, with a downlink of 10 Mbit/s.
#[test]
fn options_override_gml_host_bandwidths() {
    let lab = Lab::new();
    let gml = "graph [ node [ id 9 host_bandwidth_down \"10 Mbit\" ]
               node [ id 4 host_bandwidth_up \"20 Mbit\" ] edge [ source 4 target 9 ] ]";
    write(&lab, "net.gml", gml);
    // Each case starts with the sending node. 500 kB take 400 ms at node 2's downlink rate, and 200
    // ms at node 1's uplink rate. The opposite direction has no limit.
    let args = "simulate file:net.gml --size 500kB --seed 1 --from";
    for (options, range) in
        [("1", 400.0..520.0), ("1 --downlink unlimited", 200.0..260.0), ("2", 0.0..100.0)]
    {
        let time = millis_to_all(&lab, &format!("{args} {options}"));
        assert!(range.contains(&time), "{options}: {time}");
    }
    let run = lab.run(&format!("{args} 1"));
    assert_mentions(&run.stdout, &["uplink 20 Mbit/s from the file"]);
    let error = lab.run("compare-strategies file:net.gml --world both").fails_usage("on processes");
    assert_mentions(&error, &["host_bandwidth_up"]);
}

#[test]
fn regions_set_directional_latency() {
    let lab = Lab::new();
    write(&lab, "r.csv", REGIONS);
    let args = "simulate line -n 4 --regions r.csv --placement near:1-2,far --seed 1 --from";
    assert_eq!(millis_to_all(&lab, &format!("{args} 1")), 2.0 + 30.0 + 4.0);
    assert_eq!(millis_to_all(&lab, &format!("{args} 4")), 4.0 + 50.0 + 2.0);
    // A link's own latency overrides that of its regions.
    write(&lab, "net.csv", "source,target,latency\n1,2,7ms\n2,3,\n");
    let with_own_latency = "simulate file:net.csv --regions r.csv --placement far --from 1";
    assert_eq!(millis_to_all(&lab, with_own_latency), 7.0 + 4.0);
    // Nodes added during the run are also assigned to regions.
    lab.ok("simulate -n 10 --regions r.csv --uplink 1Mbit,2Mbit --add 5 --at 1s --seed 1");
}

#[test]
fn protocol_options_reach_the_nodes() {
    let lab = Lab::new();
    let datagrams = |options: &str| {
        let json = lab.json(&format!("{PAIR} --from 1 -m 50 --interval 2ms --size 100 {options}"));
        json["datagrams_per_message"].as_f64().unwrap()
    };
    // Batching packs many messages into a datagram, unless only one fits.
    assert!(datagrams("--batch 100ms") * 10.0 < datagrams(""));
    assert!(datagrams("--batch 100ms --limit packed-datagram-bytes-max=200") >= 1.0);
    let idle = |options: &str| {
        let json = lab.json(&format!("simulate circular -n 8 --seeds 2 --seed 1 {options}"));
        json["figures"]["idle_datagrams_per_node_second"]["mean"].as_f64().unwrap()
    };
    assert!(idle("--timing summary-interval-max=200ms") > 3.0 * idle(""));
}

#[test]
fn churn_and_non_relaying_affect_coverage() {
    let lab = Lab::new();
    let json = lab.json("simulate random 4 -n 50 -m 10 --interval 200ms --churn 10%/s --seed 1");
    let events =
        |kind| json["incidents"].as_array().unwrap().iter().filter(|it| it["kind"] == kind).count();
    // One event at the start has all the nodes that are down then, and each of them restarts.
    assert_eq!(json["incidents"][0]["after_us"], 0);
    assert!(events("kill") > 1 && events("start") > events("kill"), "{json}");
    assert_eq!(json["coverage"], 1.0);
    // A node that was down gets a message only after its restart, seconds later.
    assert!(json["latency_percentiles_us"]["max"].as_u64() > Some(3_000_000), "{json}");

    // Node 2 does not relay, so it blocks node 1's message. It still sends its own.
    let args =
        "simulate line -n 4 --overlay fixed --non-relaying 2 --time-limit 5s --seed 1 --from";
    assert_eq!(lab.json(&format!("{args} 1"))["coverage"], 0.5);
    assert_eq!(lab.json(&format!("{args} 2"))["coverage"], 1.0);
}

#[test]
fn output_states_the_workload() {
    let lab = Lab::new();
    write(&lab, "r.csv", REGIONS);
    let args = "simulate -n 10 --size 2kB --uplink 1Mbit:20%,5Mbit:1-2,1Gbit --downlink 50Mbit \
                --regions r.csv --churn 6%/min --downtime 1s --non-relaying 10% --batch 5ms \
                --limit paths-max=2 --timing suspect-after=3s --seed 1";
    let text = lab.ok(args);
    let parts = "2 kB|2 regions|1 Mbit/s to 1 Gbit/s|downlink 50 Mbit/s|0.1%/s|10%|batch 5ms|\
                 paths-max=2|suspect-after=3s";
    assert_mentions(text.lines().next().unwrap(), &parts.split('|').collect::<Vec<_>>());
    let workload = &lab.json(args)["workload"];
    for (pointer, expected) in [
        ("/payload_bytes", json!(2_000)),
        ("/uplink/1/selection/ranges", json!([[1, 2]])),
        ("/uplink/2/selection/share", json!(0.8)),
        ("/downlink/0/bits_per_second", json!(50_000_000)),
        ("/regions/latencies_us", json!([[2_000, 30_000], [50_000, 4_000]])),
        ("/churn/downtime_us", json!(1_000_000)),
        ("/non_relaying/share", json!(0.1)),
        ("/batch_us", json!(5_000)),
        ("/limits", json!({ "paths_max": 2 })),
        ("/timing", json!({ "suspect_after_us": 3_000_000 })),
    ] {
        assert_eq!(workload.pointer(pointer), Some(&expected), "{pointer}");
    }
}

#[test]
#[ignore = "slow"]
fn invalid_workloads_are_rejected() {
    let lab = Lab::new();
    write(&lab, "r.csv", REGIONS);
    write(&lab, "bad.csv", &REGIONS.replace("50ms", "soon"));
    write(&lab, "unnamed.csv", "5,50,80\n50,6,90\n");
    for (options, part) in [
        ("--size 17MiB", "16MiB"),
        ("--size 5MB", "--limit text-bytes-max=5000000 --limit retained-bytes-max=80000000"),
        ("--uplink 1Mbit:3", "node 3"),
        ("--non-relaying 1-3", "node 3"),
        ("--limit messages-max=3", "at least 32"),
        ("--limit bananas=3", "bananas"),
        ("--timing ack-timeout-min=3s", "ack-timeout-max"),
        ("--regions r.csv --delay 5ms", "--delay"),
        ("--regions r.csv --placement near,moon", "moon"),
        ("--regions r.csv --placement near:50%", "without a region"),
        ("--placement near", "--regions"),
        ("--regions bad.csv", "line 3"),
        ("--regions unnamed.csv", "region names"),
        ("--churn 1%/s --downtime 1min --time-limit 1min", "--time-limit"),
        ("--churn 100%/s --interval 10h", "50000"),
        ("--batch 5ms --replay r.csv", "--replay"),
    ] {
        let error = lab.run(&format!("simulate line -n 2 {options}")).fails_usage(options);
        assert_mentions(&error, &[part]);
    }
    // The limits that the error message suggests make the large message acceptable.
    lab.ok(&format!(
        "{PAIR} --size 5MB --limit text-bytes-max=5000000 --limit retained-bytes-max=80000000"
    ));
    assert_mentions(&lab.fails("simulate --regions /dev/zero"), &["16 MiB", "smaller"]);
    assert_mentions(&lab.fails("simulate -n 1000000 --size 4MB"), &["memory", "--size"]);
    for (text, part) in [
        ("limit.bananas = 3", "line 1"),
        ("limit.paths-max = 1\ntopology = \"ring --limit paths_max=2\"", "limit.paths-max"),
        ("[[events]]\nsize = \"1kB\"", "line 2"),
        ("placement = \"near\"", "without regions"),
        ("downtime = \"1s\"", "without churn"),
        ("batch = \"5ms\"\nworld = \"both\"\nhop-times = \"measured\"", "line 3"),
    ] {
        write(&lab, "a.toml", text);
        assert_mentions(&lab.run("run-experiment a.toml").fails_usage(text), &[part]);
    }
}

/// To *sweep* a key is to give it a list of values, each of which makes a case. Each row has a key,
/// two values that must give different results, and any other keys that it needs.
#[test]
#[ignore = "slow"]
fn every_key_can_be_swept() {
    let lab = Lab::new();
    let common = "topology = \"random 4\"\nnum-nodes = 12\nmessages = 5\nseeds = 1\n";
    let regions = format!("regions = '''\n{REGIONS}'''");
    for (key, values, other_keys) in [
        ("size", r#"["100", "3kB"]"#, ""),
        ("uplink", r#"[false, "1Mbit:50%,2Mbit"]"#, ""),
        ("downlink", r#"["1Mbit", "2Mbit"]"#, ""),
        ("regions", r#"["rtt,a\na,10ms", "rtt,a\na,18ms"]"#, ""),
        ("placement", r#"["near", "far"]"#, &regions),
        ("churn", r#"[0, "50%/s"]"#, "interval = \"200ms\""),
        ("downtime", r#"["1s", "2s"]"#, "interval = \"200ms\"\nchurn = \"50%/s\""),
        ("non-relaying", r#"["0%", "25%"]"#, ""),
        ("batch", r#"[0, "20ms"]"#, ""),
        ("limit", r#"[false, "path-nodes-max=2"]"#, ""),
        ("limit.short-text-bytes-max", "[100, 1_200]", "limit.paths-max = 9\nsize = 500"),
        ("timing.summary-interval-max", r#"["200ms", "1s"]"#, ""),
    ] {
        write(&lab, "a.toml", &format!("{common}{key} = {values}\n{other_keys}\n"));
        let json = lab.json(&format!("run-experiment a.toml --out {key}"));
        let [first, second] = [0, 1].map(|case| &json["cases"][case]);
        assert_ne!(first["figures"], second["figures"], "{key}");
        assert_ne!(first["workload"], second["workload"], "{key}");
        assert_eq!(column(&lab, &format!("{key}/runs.csv"), key).len(), 2);
        // No theoretical model applies to a run with a workload.
        assert_eq!(second["figures"]["copies"]["theory"], Value::Null, "{key}");
    }
    assert_eq!(column(&lab, "regions/runs.csv", "regions"), ["rtt,a / a,10ms", "rtt,a / a,18ms"]);
}

#[test]
fn results_folder_keeps_latency_matrix() {
    let lab = Lab::new();
    write(&lab, "study/a.toml", "num-nodes = 10\nseeds = 2\nregions = \"r.csv\"\nsize = \"2kB\"\n");
    assert_mentions(&lab.fails("run-experiment study/a.toml"), &["regions", "study/r.csv"]);
    write(&lab, "study/r.csv", REGIONS);
    for options in ["--out whole", "--shard 1/2 --out one", "--shard 2/2 --out two"] {
        lab.ok(&format!("run-experiment study/a.toml {options}"));
    }
    assert_eq!(read(&lab, "one/inputs/1/r.csv"), REGIONS);
    assert_mentions(&read(&lab, "whole/report.md"), &["2 kB", "2 regions"]);
    write(&lab, "study/r.csv", &REGIONS.replace("30ms", "31ms"));
    assert_mentions(&lab.fails("run-experiment study/a.toml --out one"), &["r.csv", "changed"]);
    fs::remove_file(lab.directory().join("study/r.csv")).unwrap();
    lab.ok("merge-results one two --out merged");
    assert_eq!(results(&lab, "merged")[..2], results(&lab, "whole")[..2]);
}

/// Runs the flood once on both backends.
fn on_both_backends(lab: &Lab, options: &str) -> Value {
    let origin = lab.ports_origin();
    let json = lab.json(&format!(
        "compare-strategies {options} --world both --strategies flood --warm-up 0 --runs 1 \
         --seed 1 --ports-origin {origin}"
    ));
    lab.until_empty();
    json
}

#[test]
#[ignore = "slow"]
fn processes_apply_size_regions_and_relaying() {
    let lab = Lab::new();
    write(&lab, "r.csv", "one-way,near,far\nnear,1ms,100ms\nfar,1ms,1ms\n");
    let json = on_both_backends(
        &lab,
        "line -n 4 --from 1 --overlay fixed --repair off --size 100kB --non-relaying 3 \
         --regions r.csv --placement near:1,far",
    );
    // Node 3 does not relay, so node 4 is missed. The first hop takes 100 ms, and two payloads of
    // 100 kB are sent.
    assert_eq!(means(&json, "coverage"), [0.75; 2]);
    assert!(means(&json, "time_to_50_us").iter().all(|time| *time >= 100e3), "{json}");
    assert!(means(&json, "payload_bytes_per_message").iter().all(|it| *it >= 200e3), "{json}");
}

#[test]
#[ignore = "slow"]
fn processes_apply_protocol_options() {
    let lab = Lab::new();
    let args = "line -n 2 --from 1 -m 10 --interval 1ms --size 500 --batch 300ms";
    let batched = on_both_backends(&lab, &format!("{args} --timing summary-interval-max=200ms"));
    assert!(
        means(&batched, "payload_datagrams_per_message").iter().all(|it| *it < 1.0),
        "{batched}"
    );
    // By default, heartbeats are 1.25 s apart, so a rate above 2 per second shows that `--timing`
    // was applied.
    assert!(
        means(&batched, "idle_datagrams_per_node_second").iter().all(|it| *it > 2.0),
        "{batched}"
    );
    // With this limit, only one message of 500 bytes fits in a datagram.
    let unpacked = on_both_backends(
        &lab,
        &format!(
            "{args} --limit packed-datagram-bytes-max=600 --timing summary-interval-max=200ms"
        ),
    );
    assert!(
        means(&unpacked, "payload_datagrams_per_message").iter().all(|it| *it >= 1.0),
        "{unpacked}"
    );
}

#[test]
#[ignore = "slow"]
fn processes_apply_churn() {
    let lab = Lab::new();
    let json = on_both_backends(
        &lab,
        "full -n 4 --from 1 -m 5 --interval 200ms --churn 100%/s --downtime 600ms \
         --timing suspect-after=500ms",
    );
    assert_eq!(means(&json, "coverage"), [1.0; 2]);

    // Some messages wait for a restart. Restarted processes have forgotten their first deliveries.
    let cases = json["cases"].as_array().unwrap().iter();
    let times: Vec<_> =
        cases.filter_map(|it| it["figures"]["time_to_100_us"]["mean"].as_f64()).collect();
    assert!(matches!(times[..], [simulated] if simulated > 50e3), "{json}");
}

#[test]
fn processes_reject_unsupported_options() {
    let lab = Lab::new();
    write(&lab, "r.csv", REGIONS);
    let rows = (1..=8).map(|region| format!("r{region}{}\n", ",1ms".repeat(8)));
    write(&lab, "many.csv", &format!("rtt,r1,r2,r3,r4,r5,r6,r7,r8\n{}", rows.collect::<String>()));
    for (options, name) in [
        ("--uplink 50Mbit", "uplink"),
        ("--downlink 50Mbit:1", "downlink"),
        ("--regions many.csv", "8 regions"),
        ("--regions r.csv --add 1", "regions with add"),
        ("--size 1MB -m 100 --interval 1s", "retained-bytes-max"),
    ] {
        let args = format!("compare-strategies -n 4 --world processes {options}");
        assert_mentions(&lab.run(&args).fails_usage(options), &["processes", name]);
    }
    write(&lab, "a.toml", "num-nodes = 4\nworld = \"both\"\nuplink = [false, \"1Mbit\"]\n");
    assert_mentions(&lab.run("run-experiment a.toml").fails_usage("a file"), &["uplink"]);
    assert!(!lab.directory().join("a-results").exists());
}
