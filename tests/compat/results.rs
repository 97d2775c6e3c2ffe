//! Inputs and results folders that earlier releases accepted.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use serde_json::{Value, json};

use crate::harness::{Lab, finish};

/// The version that this build records with its runs.
fn new_version() -> String {
    let lab = Lab::new();
    fs::write(lab.directory().join("a.toml"), "num-nodes = 4\nseeds = 1").unwrap();
    lab.json("run-experiment a.toml")["versions"][0]["version"].as_str().unwrap().into()
}

static NEW: LazyLock<String> = LazyLock::new(new_version);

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

/// The names and contents of the files in a results folder, apart from its lock.
fn contents(lab: &Lab, folder: &str) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(lab.directory().join(folder)).unwrap().map(|it| it.unwrap().path());
    let files = paths.filter(|path| path.is_file() && !path.ends_with(".lock"));
    files.map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

/// A lab whose folders `part-1` and `part-2` hold the shards of an experiment, as if `version` had
/// run them, and whose folder `new` holds the second shard as it is. `input` is a file for it.
fn lab_with_shards(experiment: &str, input: &str, version: &str) -> Lab {
    let lab = Lab::new();
    fs::write(lab.directory().join("input"), input).unwrap();
    fs::write(lab.directory().join("a.toml"), format!("seeds = 2\n{experiment}")).unwrap();

    for (shard, out) in [(1, "part-1"), (2, "part-2"), (2, "new")] {
        lab.ok(&format!("run-experiment a.toml --shard {shard}/2 --out {out}"));
    }
    for path in ["part-1/runs.csv", "part-2/runs.csv"].map(|it| lab.directory().join(it)) {
        let runs = fs::read_to_string(&path).unwrap();
        fs::write(path, runs.replace(&format!(",{}\n", *NEW), &format!(",{version}\n"))).unwrap();
    }
    lab
}

/// Neither resuming `part-1` nor merging it with `new` works, and neither changes a folder.
#[track_caller]
fn assert_kept_apart(lab: &Lab, cause: &str) {
    let before = [contents(lab, "part-1"), contents(lab, "new")];
    for line in [
        "run-experiment part-1/experiment.toml --out part-1",
        "merge-results part-1 new --out mixed",
        "merge-results new --out part-1",
        "merge-results part-1 --out new",
    ] {
        let error = lab.fails(line);
        assert!(error.contains("part-1") && error.contains(cause), "{line}: {error}");
    }
    assert!([contents(lab, "part-1"), contents(lab, "new")] == before);
    assert!(!lab.directory().join("mixed").exists());
}

#[test]
fn folder_with_latencies_in_m_merges() {
    let results = lab_with("regions-dc9e2ea").json("merge-results part-1 part-2 --out merged");
    assert_eq!(results["run_count"], 4);
    assert_eq!(results["cases"][0]["workload"]["regions"]["latencies_us"][0][1], 20_000);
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
        assert_eq!(cases.iter().map(is_unknown).collect::<Vec<_>>(), [true, false, true, false]);
    }
    // New runs do need the inputs.
    lab.run("run-experiment results/experiment.toml --out new").fails_usage("run-experiment");
}

#[test]
#[ignore = "slow"]
fn released_folders_keep_their_figures_and_conditions() {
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
        lab.ok("run-experiment part-1/experiment.toml --shard 2/2 --out new");
        assert_kept_apart(&lab, "overlay");

        let merged = warned(&lab, "merge-results part-1 part-2 --out all", &[old]);
        assert_eq!(merged["cases"][0]["spreading"]["overlay"], "healing");
        let reopened = warned(&lab, "run-experiment all/experiment.toml --out all", &[old]);
        assert_eq!((&reopened["cases"], &reopened["run_count"]), (&merged["cases"], &4.into()));
    }
}

#[test]
fn folders_since_0_2_0_combine_with_new_runs() {
    for release in ["54e73e1d", "fb6ab70c"] {
        let lab = lab_with(&format!("../releases/{release}"));
        lab.ok("run-experiment part-1/experiment.toml --shard 2/2 --out new");
        assert_eq!(lab.json("merge-results part-1 new --out all")["run_count"], 4, "{release}");
    }
}

#[test]
fn folder_with_a_mapped_column_keeps_its_conditions() {
    let results = lab_with("columns-fb6ab70c").json("merge-results results --out merged");
    assert_eq!(results["cases"][0]["figures"]["last_delivery_us"]["mean"], 40_000.0);
    assert!(results["description"].to_string().contains("40.0 ms per hop"), "{results}");
}

#[test]
#[ignore = "slow"]
fn each_changed_default_keeps_runs_apart() {
    for (keys, cause, pointer, stored) in [
        ("", "overlay", "/spreading/overlay", json!("healing")),
        ("overlay = 'fixed'\nsize = '5kB'", "hosts", "/workload/hosts", json!("shared")),
        ("overlay = 'fixed'\nbatch = '5ms'", "hosts", "/workload/hosts", json!("shared")),
        (
            "churn = '1%/s'\nfrom = 1\noverlay = 'healing'",
            "lead-in",
            "/workload/churn/lead_in_us",
            json!(0),
        ),
        ("overlay = 'fixed'\nmessages = 3\ninterval = '40s'", "time limit", "/run_count", json!(2)),
    ] {
        let lab = lab_with_shards(&format!("num-nodes = 4\n{keys}"), "", "0.1.9");
        assert_kept_apart(&lab, cause);

        let merged = lab.json("merge-results part-1 part-2 --out all");
        assert_eq!(merged["cases"][0].pointer(pointer), Some(&stored), "{keys}");
    }
}

#[test]
fn changed_reading_keeps_runs_apart() {
    let experiment = "num-nodes = 2\noverlay = 'fixed'\nregions = 'input'\nlatency-unit = 'ms'";
    let lab = lab_with_shards(experiment, "from,to,rtt_1kb,cost\na,b,90,7", "0.1.3");
    assert_kept_apart(&lab, "table");
}

#[test]
fn unchanged_cases_combine_and_each_run_keeps_its_version() {
    let lab =
        lab_with_shards("num-nodes = 8\nmessages = 3\nkill = 3\noverlay = 'healing'", "", "0.1.9");
    let read = |name: String| fs::read_to_string(lab.directory().join(name)).unwrap();

    let resume = "run-experiment a.toml";
    for (line, out) in
        [("merge-results part-1 new", "all"), ("merge-results all", "again"), (resume, "part-1")]
    {
        let results = warned(&lab, &format!("{line} --out {out}"), &["0.1.9", &NEW]);
        assert_eq!(results["versions"][1]["version"], *NEW);
        for report in ["report.md", "report.html"] {
            let text = read(format!("{out}/{report}"));
            assert!(text.contains("0.1.9") && text.contains(&*NEW), "{text}");
        }

        let runs = read(format!("{out}/runs.csv"));
        let versions: Vec<&str> = runs.lines().filter_map(|row| row.rsplit(',').next()).collect();
        assert_eq!(versions, ["version", "0.1.9", &NEW]);
    }
}

#[test]
fn experiment_that_names_a_removed_timing_opens() {
    for key in ["timing.repair-reply-interval = '9ms'", "timing = 'repair_reply_interval=9ms'"] {
        let lab = lab_with_shards(&format!("num-nodes = 4\n{key}"), "", "0.2.0");
        assert_eq!(lab.json("merge-results part-1 part-2 --out all")["run_count"], 2);
    }
}

/// Release 0.1.9 ran this case, which is now refused.
#[test]
fn folder_of_a_refused_case_opens() {
    let lab = lab_with("refused-4b124732");
    for line in [
        "merge-results results --out merged",
        "run-experiment results/experiment.toml --out results",
    ] {
        let case = &warned(&lab, line, &["0.1.9"])["cases"][0];
        assert_eq!(case["run_count"], 1);
        assert_eq!(case["figures"]["datagrams_per_message"]["mean"], 36.0);
    }
    lab.run("run-experiment results/experiment.toml --out new").fails_usage("run-experiment");
}

/// Release 0.1.2 took any single column of numbers for one-way latencies, and 0.1.1 ignored notes.
#[test]
#[ignore = "slow"]
fn folder_whose_table_is_now_read_differently_keeps_its_conditions() {
    for (table, is_of_0_1_2) in [
        ("from,to,mbps\na,b,80\n", true),
        ("from,to,avgrtt\na,b,80\n", true),
        (",a,b\na,1,80\nb,80,1\nRTT\n", false),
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
        for line in [
            "merge-results part-1 part-2 --out merged",
            "merge-results merged --out again",
            "run-experiment again/experiment.toml --out again",
        ] {
            let results = warned(&lab, line, &["or earlier"]);
            assert_eq!(results["run_count"], 4);
            let regions = &results["cases"][0]["workload"]["regions"];
            assert_eq!(regions["latencies_us"][0][1], 80_000, "{line}: {table}");
            assert!(results["description"].to_string().contains("80.0 ms per hop"), "{results}");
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
        fs::write(path("old/runs.csv"), runs.replace(&*NEW, version)).unwrap();
        let description = lab.json("merge-results old --out new")["description"].to_string();
        assert!(description.contains(stated), "{version}: {description}");
    }
}

#[test]
#[ignore = "slow"]
fn each_default_of_0_2_0_keeps_runs_apart() {
    for (keys, cause, stated) in [
        ("kill = 3", "overlay", "healing overlay"),
        ("partners = 'everybody'", "overlay", "fixed overlay"),
        ("strategy = 'tree'", "warm-up", "1 message on 4 nodes"),
        ("strategy = 'push-pull'\ndelay = '50ms'", "round", "round=100ms"),
    ] {
        let lab = lab_with_shards(&format!("num-nodes = 4\n{keys}"), "", "0.2.0");
        assert_kept_apart(&lab, cause);

        let merged = lab.json("merge-results part-1 part-2 --out all");
        assert!(merged["description"].to_string().contains(stated), "{merged}");
        assert_eq!(merged["run_count"], 2);
    }
}

/// Release 0.2.0 made these folders, from inputs that are now refused or read differently.
#[test]
#[ignore = "slow"]
fn folders_of_0_2_0_keep_their_figures() {
    let lab = lab_with("inputs-54e73e1d");
    for (name, last_delivery_ms, stated) in [
        ("columns", 2.0, "1.0 ms per hop"),
        ("shape", 2.0, "on 5 nodes"),
        ("latency", 80.0, "80.0 ms per hop"),
        ("capitals", 50.0, "unknown"),
        ("empty", 12.0, "on 1000 nodes"),
    ] {
        for line in [
            format!("merge-results {name} --out merged-{name}"),
            format!("run-experiment {name}/experiment.toml --out {name}"),
        ] {
            let results = warned(&lab, &line, &["0.2.0"]);
            let last_delivery = &results["cases"][0]["figures"]["last_delivery_us"]["mean"];
            assert_eq!(*last_delivery, last_delivery_ms * 1e3, "{line}");
            assert!(results["description"].to_string().contains(stated), "{line}: {results}");
        }
    }
}
