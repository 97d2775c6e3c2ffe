//! Traces written by release d697a66 can still be replayed.

use std::fs;
use std::path::Path;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::harness::Lab;

const REPLAY: &str = "simulate --replay trace.json --seed 1";

/// What d697a66 printed for a message from node 1 on a ring of six.
fn fixture(name: &str) -> Value {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/fixtures/traces-d697a66");
    serde_json::from_slice(&fs::read(folder.join(format!("{name}.json"))).unwrap()).unwrap()
}

/// Writes the file that `REPLAY` reads.
fn store(lab: &Lab, text: impl ToString) {
    fs::write(lab.directory().join("trace.json"), text.to_string()).unwrap();
}

#[test]
fn replay_reports_recorded_metrics() {
    let lab = Lab::new();
    for name in ["healthy", "partitioned", "dead-and-paused", "dead-origin"] {
        let file = fixture(name);
        store(&lab, &file);
        let replay = lab.json(REPLAY);
        for metric in ["coverage", "last_delivery_hop", "copies"] {
            let recorded = file["traces"][0]["figures"][metric]["value"].as_f64().unwrap();
            assert_eq!(replay["figures"][metric]["measured"], recorded, "{metric} of {name}");
        }
    }
}

#[test]
fn replay_floods_recorded_links() {
    let lab = Lab::new();
    // The file may start with a byte order mark.
    for prefix in ["", "\u{feff}"] {
        store(&lab, format!("{prefix}{:#}", fixture("healthy")));
        // Two copies each way on six links.
        assert_eq!(lab.json(REPLAY)["figures"]["copies"]["simulated"]["mean"], 24.0);
    }
}

/// Replacing a part of the trace with a value of the wrong type must give a usage error.
#[test]
#[ignore = "slow"]
fn rejects_wrong_types() {
    let (lab, mut rng) = (Lab::new(), Xoshiro256PlusPlus::seed_from_u64(1));
    let wrong = [json!(null), json!(true), json!(-1), json!([[]]), json!({})];
    // JSON pointers into the trace. `#` stands for a random index.
    let paths = ["", "/origin", "/nodes", "/nodes/#", "/nodes/#/node", "/links/#", "/links/#/u"];
    for path in paths.iter().cycle().take(35) {
        let path = format!("/traces/0{}", path.replace('#', &rng.random_range(0..6).to_string()));
        let (mut file, value) = (fixture("healthy"), &wrong[rng.random_range(0..wrong.len())]);
        *file.pointer_mut(&path).unwrap() = value.clone();
        store(&lab, file);
        lab.run(REPLAY).fails_usage(&format!("{path} = {value}"));
    }
}

#[test]
fn syntax_error_reports_line() {
    let lab = Lab::new();
    store(&lab, format!("{}\n\n,", fixture("healthy")));
    let error = lab.run(REPLAY).fails_usage("a stray comma");
    assert!(error.contains("line 3"), "{error}");
}
