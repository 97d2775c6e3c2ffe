//! The speed and accuracy of failure detection, as metrics of a study.

use std::fs;

use crate::harness::Lab;

const METRICS: [&str; 4] =
    ["first_detection_us", "last_detection_us", "false_suspicions", "false_deaths"];

/// The [`METRICS`] of a run in which each node has four neighbours.
fn measure(options: &str) -> [Option<u64>; 4] {
    let json = Lab::new().json(&format!("simulate random 4 -n 30 --from 1 --seed 1 {options}"));
    METRICS.map(|name| json[name].as_u64())
}

#[test]
fn crash_is_detected_after_the_timeout_and_the_probes() {
    // The relayed message is the node's last sign of life. 2 s and 12 probes of 160 ms follow.
    let [first, last, false_ones @ ..] = measure("--kill 7 --at 10ms");
    assert!(
        Some(3_900_000) < first && first <= last && last < Some(3_930_000),
        "{first:?} {last:?}"
    );
    assert_eq!(false_ones, [Some(0); 2]);
    let [first, last, ..] = measure("--kill 7 --jitter 50ms");
    assert!(first.is_some() && first < last);
}

#[test]
fn undetected_crashes_have_no_time() {
    for options in [
        "--remove 7",
        "--kill 7 --until covered",
        "--kill 7 --start 7 --at 2s",
        "--kill 7 --kill 9 --at 5s --time-limit 6s",
    ] {
        assert_eq!(measure(options), [None, None, Some(0), Some(0)], "{options}");
    }
}

#[test]
fn each_neighbour_accuses_a_paused_node_once() {
    assert_eq!(measure("--pause 7 --at 10ms --resume 7 --at 3s"), [None, None, Some(4), Some(0)]);
    assert_eq!(measure("--pause 7 --at 10ms --resume 7 --at 6s"), [None, None, Some(4), Some(4)]);
}

#[test]
fn results_folder_has_the_metrics() {
    let lab = Lab::new();
    let text = "num-nodes = 20\nkill = '10%'\nsettle = ['0', '2s']\nseeds = 2";
    fs::write(lab.directory().join("study.toml"), text).unwrap();
    lab.ok("run-experiment study.toml --out results");
    let read = |name| fs::read_to_string(lab.directory().join("results").join(name)).unwrap();
    let runs = read("runs.csv");
    let rows: Vec<Vec<&str>> = runs.lines().map(|line| line.split(',').collect()).collect();
    assert_eq!(rows.len(), 5);
    for name in METRICS {
        let column = rows[0].iter().position(|it| *it == name).unwrap();
        assert!(rows[1..].iter().all(|row| row[column].parse::<f64>().is_ok()), "{name}");
    }
    assert!(["report.md", "report.html"].into_iter().all(|it| read(it).contains("false deaths")));
}

#[test]
fn crashes_without_a_time_are_counted() {
    for (options, count) in [("", 0), ("--start 7 --at 1s", 1), ("--time-limit 1s", 2)] {
        let command = format!("simulate random 4 -n 30 --from 1 --seed 1 --kill 7,9 {options}");
        assert_eq!(Lab::new().json(&command)["undetected_crashes"], count, "{options}");
    }
}

#[test]
fn building_a_mesh_does_not_delay_detection() {
    let [first, ..] = measure("--kill 5-14 --strategy mesh");
    assert!(first.unwrap() < 3_700_000, "{first:?}");
}

#[test]
fn comparison_without_a_crash_has_the_metrics_but_no_table() {
    let lab = Lab::new();
    let line = "compare-strategies -n 20 --strategies flood,mesh --loss 20% --runs 2 --seed 1";
    assert!(lab.json(line)["cases"][1]["figures"]["false_suspicions"]["mean"].as_f64() > Some(0.0));
    assert!(!lab.ok(line).contains("false suspicions"));
}

#[test]
fn false_accusations_are_shown_without_a_crash() {
    for sweep in ["timing.probes = [11, 12]", "timing.probes = 1\nrelays = [1, 2]"] {
        let lab = Lab::new();
        let text = format!("num-nodes = 20\nloss = '30%'\nmessages = 2\ninterval = '20s'\n{sweep}");
        fs::write(lab.directory().join("study.toml"), text).unwrap();
        assert!(lab.ok("run-experiment study.toml --seeds 1").contains("false deaths"), "{sweep}");
    }
}
