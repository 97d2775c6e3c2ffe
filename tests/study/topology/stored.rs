//! Results folders keep the reading of inputs that their release had.
//!
//! Release 0.1.9 wrote the folders in `tests/topologies/0.1.9`. Each case has an input that is now
//! refused or read differently.

use std::path::Path;

use serde_json::Value;

use crate::harness::{Lab, finish};

fn lab_with_folders() -> Lab {
    let lab = Lab::new();
    let folders = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/topologies/0.1.9/.");
    finish(lab.tool("cp").arg("-R").arg(folders).arg(".").spawn().unwrap()).ok("cp");
    lab
}

/// The results of merging a folder, of merging that again, and of opening it with nothing to run.
fn reopened(lab: &Lab, folder: &str) -> [Value; 3] {
    [
        format!("merge-results {folder} --out merged"),
        "merge-results merged --out again".into(),
        format!("run-experiment {folder}/experiment.toml --out {folder}"),
    ]
    .map(|line| lab.json(&line))
}

#[test]
fn topologies_keep_their_reading() {
    for results in reopened(&lab_with_folders(), "links") {
        let cases = results["cases"].as_array().unwrap();
        let expected = [
            ("delay.csv", 2, "1.0 ms per hop"),
            ("missing.csv", 1, "otherwise 1.0 ms per hop"),
            ("conflict.csv", 20, "20.0 ms per hop"),
            ("counts.txt", 5, "6 nodes"),
            ("directed.csv", 2, "3 nodes"),
            ("latin.csv", 45, "45.0 ms per hop"),
            ("unmarked.txt", 3, "4 nodes"),
        ];
        assert_eq!(cases.len(), expected.len());
        for (case, (file, millis, condition)) in cases.iter().zip(expected) {
            let micros = case["figures"]["last_delivery_us"]["mean"].as_f64().unwrap();
            let description = case["description"].to_string();
            assert!(description.contains(file) && description.contains(condition), "{description}");
            assert!(!file.starts_with("delay") || !description.contains("20.0"), "{description}");
            assert_eq!(micros as u64 / 1_000, millis, "{file}");
        }
    }
}

#[test]
fn tables_keep_their_reading() {
    for results in reopened(&lab_with_folders(), "regions") {
        let micros =
            |case: usize| &results["cases"][case]["workload"]["regions"]["latencies_us"][1][0];
        // No caption, a triangle of zeros, and `µs` in windows-1252, which was read as `ms`.
        assert_eq!([0, 1, 2].map(micros), [90_000, 0, 450_000]);
    }
}

#[test]
fn new_folder_does_not_inherit_an_old_reading() {
    let lab = lab_with_folders();
    for folder in ["links", "regions"] {
        lab.run(&format!("run-experiment {folder}/experiment.toml --out new")).fails_usage(folder);
        assert!(!lab.directory().join("new").exists());
    }
}
