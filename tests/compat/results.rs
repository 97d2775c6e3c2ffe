//! Inputs and results folders that earlier releases accepted.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::harness::{Lab, finish};

/// A lab with a copy of the contents of a directory in `stored`.
fn lab_with(name: &str) -> Lab {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/stored").join(name);
    let lab = Lab::new();
    finish(lab.tool("cp").arg("-R").arg(stored.join(".")).arg(".").spawn().unwrap()).ok("cp");
    lab
}

/// Runs a command that must succeed with a warning about each subject.
fn warned(lab: &Lab, line: &str, subjects: &[&str]) -> Value {
    let run = lab.run(&format!("{line} --json"));
    for subject in subjects {
        let is_warning = |line: &str| line.contains("warning") && line.contains(subject);
        assert!(run.stderr.lines().any(is_warning), "{subject}: {run:?}");
    }
    serde_json::from_str(&run.ok(line)).unwrap()
}

#[test]
fn folder_with_latencies_in_m_merges_and_resumes() {
    let lab = lab_with("regions-dc9e2ea");
    let merged = lab.json("merge-results part-1 part-2 --out merged");
    let resumed = warned(&lab, "run-experiment part-1/experiment.toml --out part-1", &["'1m'"]);
    for results in [merged, resumed] {
        assert_eq!(results["run_count"], 4);
        assert_eq!(results["cases"][0]["workload"]["regions"]["latencies_us"][0][1], 20_000);
    }
}

#[test]
fn folder_with_rejected_inputs_merges() {
    let lab = lab_with("rejected-dc9e2ea");
    for line in ["merge-results results --out merged", "merge-results merged --out again"] {
        let results = warned(&lab, line, &["square.txt", "noted.csv"]);
        assert_eq!(results["run_count"], 4);
        let cases = results["cases"].as_array().unwrap();
        assert!(cases.iter().all(|case| case["figures"]["coverage"]["mean"] == 1.0), "{results}");
        let is_unknown = |case: &Value| case["description"].to_string().contains("unknown");
        assert_eq!(cases.iter().map(is_unknown).collect::<Vec<_>>(), [true, true, true, false]);
    }
    // New runs do need the inputs.
    lab.run("run-experiment results/experiment.toml --out new").fails_usage("run-experiment");
}

#[test]
#[ignore = "slow"]
fn mixed_versions_warn_and_each_run_keeps_its_own() {
    let new = env!("CARGO_PKG_VERSION");
    let releases = [
        ("577b404", "0.1.0"),
        ("dc9e2ea", "0.1.1"),
        ("9194e42", "0.1.2"),
        ("e09dd798", "0.1.3"),
        ("75a20af1", "0.1.4"),
        ("9dce3985", "0.1.5"),
        ("ef19f55b", "0.1.6"),
        ("a8b69d2e", "0.1.7"),
        ("3e25d850", "0.1.8"),
        ("4b124732", "0.1.9"),
    ];
    for (release, old) in releases {
        let lab = lab_with(&format!("../releases/{release}"));
        let read = |name: String| fs::read_to_string(lab.directory().join(name)).unwrap();
        let run = "run-experiment part-1/experiment.toml";
        lab.ok(&format!("{run} --shard 2/2 --out new"));
        for (line, out) in
            [("merge-results part-1 new", "all"), ("merge-results all", "again"), (run, "part-1")]
        {
            let results = warned(&lab, &format!("{line} --out {out}"), &[old, new]);
            assert_eq!(results["versions"][1]["version"], new);
            for report in ["report.md", "report.html"] {
                let text = read(format!("{out}/{report}"));
                assert!(text.contains(old) && text.contains(new), "{text}");
            }
            let runs = read(format!("{out}/runs.csv"));
            for (row, version) in runs.lines().skip(1).zip([old, new].iter().cycle()) {
                assert!(row.rsplit(',').next().unwrap().starts_with(version), "{row}");
            }
        }
        let unmixed = lab.run(&format!("{run} --out new"));
        assert!(!unmixed.stderr.contains(new) && !unmixed.ok(run).contains(new));
    }
}

/// Release 0.1.2 took any single column of numbers for one-way latencies, and 0.1.1 ignored notes.
#[test]
#[ignore = "slow"]
fn folder_whose_table_is_now_read_differently_keeps_its_conditions() {
    // After resuming, old and new runs may have no latency in common.
    for (table, is_of_0_1_2, subject, resumed) in [
        ("from,to,mbps\na,b,80\n", true, "mbps", Some(80_000)),
        ("from,to,avgrtt\na,b,80\n", true, "0.1.2", None),
        (",a,b\na,1,80\nb,80,1\nRTT\n", false, "0.1.1", None),
    ] {
        let lab = lab_with("regions-dc9e2ea");
        for part in ["part-1", "part-2"].map(|part| lab.directory().join(part)) {
            let path = part.join("inputs.json");
            let mut manifest: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
            manifest["reads_all_latencies"] = is_of_0_1_2.into();
            manifest["files"][0]["blake3"] = blake3::hash(table.as_bytes()).to_string().into();
            fs::write(path, manifest.to_string()).unwrap();
            fs::write(part.join("inputs/1/r.csv"), table).unwrap();
        }
        let resume = ("run-experiment part-1/experiment.toml --out part-1", subject, resumed);
        for (line, subject, micros) in [
            ("merge-results part-1 part-2 --out merged", "or earlier", Some(80_000)),
            ("merge-results merged --out again", "or earlier", Some(80_000)),
            resume,
            resume,
        ] {
            let results = warned(&lab, line, &[subject]);
            assert_eq!(results["run_count"], 4);
            let regions = &results["cases"][0]["workload"]["regions"];
            assert_eq!(regions["latencies_us"][0][1].as_u64(), micros, "{line}: {table}");
            let stated = if micros.is_some() { "80.0 ms per hop" } else { "unknown" };
            assert!(results["description"].to_string().contains(stated), "{results}");
        }
    }
}

#[test]
fn conditions_follow_the_version_of_the_runs() {
    for (key, input, version, stated) in [
        ("regions = 'input'", "from,to,rtt_1kb,cost\na,b,90,7", "0.1.3", "7.0 ms"),
        ("regions = 'input'", "from,to,rtt_1kb,cost\na,b,90,7", "0.1.2", "45.0 ms"),
        ("topology = 'file:input'", "a b latency=7m", "0.1.3", "7.0 ms"),
        ("topology = 'file:input'", "a b latency=7m", "0.1.2", "unknown"),
    ] {
        let lab = Lab::new();
        let path = |name| lab.directory().join(name);
        // This release refuses the unit `m`, so the stored copy gets it afterwards.
        let accepted = input.replace("7m", "7ms");
        fs::write(path("input"), &accepted).unwrap();
        fs::write(path("a.toml"), format!("num-nodes = 2\nseeds = 1\n{key}")).unwrap();
        lab.ok("run-experiment a.toml --out old");

        let [from, to] = [&accepted, input].map(|it| blake3::hash(it.as_bytes()).to_string());
        let manifest = fs::read_to_string(path("old/inputs.json")).unwrap();
        fs::write(path("old/inputs.json"), manifest.replace(&from, &to)).unwrap();
        fs::write(path("old/inputs/1/input"), input).unwrap();
        let runs = fs::read_to_string(path("old/runs.csv")).unwrap();
        fs::write(path("old/runs.csv"), runs.replace(env!("CARGO_PKG_VERSION"), version)).unwrap();
        let description = lab.json("merge-results old --out new")["description"].to_string();
        assert!(description.contains(stated), "{version}: {description}");
    }
}

#[test]
#[ignore = "slow"]
fn empty_experiment_runs_the_defaults() {
    for text in ["", "# nothing yet\n"] {
        let lab = Lab::new();
        fs::write(lab.directory().join("a.toml"), text).unwrap();
        assert_eq!(warned(&lab, "run-experiment a.toml --seeds 1", &["empty"])["run_count"], 1);
    }
}
