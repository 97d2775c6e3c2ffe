//! Latency tables for `--regions` in the formats that are commonly published, and how the CLI
//! reports its reading of them.

use serde_json::Value;

use super::{assert_mentions, read, results, write};
use crate::harness::Lab;

/// A matrix that states neither its unit nor whether its times are one-way or round-trip.
const BARE_MATRIX: &str = ",north,south\nnorth,6,70\nsouth,70,8\n";
/// Sends one message between two nodes, with the latencies in the file `table`.
const ONE_HOP: &str = "simulate line -n 2 --from 1 --seed 1 --regions table";

/// Runs a simulation. Returns the time to full coverage in milliseconds, and stderr.
fn simulate(lab: &Lab, args: &str) -> (f64, String) {
    let run = lab.run(&format!("{args} --json"));
    let stderr = run.stderr.clone();
    let json: Value = serde_json::from_str(&run.ok(args)).unwrap();
    (json["everywhere_after_us"].as_f64().unwrap() / 1e3, stderr)
}

#[test]
fn table_formats_are_read_and_reported() {
    let lab = Lab::new();
    let footer = format!("{BARE_MATRIX}These are round-trip times\n");
    let markdown = "| | north | south |\n|---|---|---|\n| north | 6 | 35 |\n| south | 35 | 8 |\n";
    let pairs = "from,to,latency\nnorth,north,6\nnorth,south,35\nsouth,south,8\n";
    let no_diagonal = ",north,south\nnorth,,70\nsouth,70,\n";
    // Each row has a table, options, the expected latency, and what stderr must mention.
    for (table, options, millis, parts) in [
        (BARE_MATRIX, "", 70.0, &["matrix", "in ms", "one-way", "--round-trip"][..]),
        (BARE_MATRIX, "--round-trip", 35.0, &["halved"]),
        (BARE_MATRIX, "--latency-unit us", 0.07, &["in us"]),
        (&footer, "", 35.0, &["halved", "line 4"]),
        (&footer, "--round-trip", 35.0, &["halved"]),
        (&footer, "--round-trip=no", 70.0, &["one-way"]),
        (markdown, "", 35.0, &["matrix"]),
        (pairs, "", 35.0, &["pair"]),
        (no_diagonal, "", 70.0, &["1ms within a region"]),
        (no_diagonal, "--placement south --round-trip", 1.0, &["1ms within a region"]),
        ("6 70\n70 8\n", "--placement 1:1,2:2-2", 70.0, &["without row names"]),
    ] {
        write(&lab, "table", table);
        let (time, stderr) = simulate(&lab, &format!("{ONE_HOP} {options}"));
        assert_eq!(time, millis, "{options}: {table}");
        assert_mentions(&stderr, parts);
    }
}

/// A user passes a matrix of RTTs in seconds as a topology, and follows the advice of each error.
#[test]
fn errors_suggest_the_missing_options() {
    let lab = Lab::new();
    write(&lab, "table", "0\t0.25\t0.5\n0.3\t0.01\t0.7\n0.5\t0.6\t0\n");
    let error = lab.run("simulate file:table").fails_usage("a matrix as a topology");
    assert_mentions(&error, &["matrix", "--regions"]);
    let error = lab.run(ONE_HOP).fails_usage("seconds without a unit");
    assert_mentions(&error, &["line 1", "--latency-unit s", "--round-trip"]);
    // Node 1 is in region 1 and node 2 in region 3. Their RTT is 0.5 s, so one hop takes 250 ms.
    let args = format!("{ONE_HOP} --latency-unit s --round-trip --placement 1:1,3:2");
    assert_eq!(simulate(&lab, &args).0, 250.0);
}

#[test]
fn bare_link_latencies_are_milliseconds() {
    let lab = Lab::new();
    write(&lab, "links.csv", "source,target,latency\na,b,15\nb,c,25\n");
    let (time, stderr) = simulate(&lab, "simulate file:links.csv --from 1 --seed 1");
    assert_eq!(time, 40.0);
    assert_mentions(&stderr, &["milliseconds"]);
}

/// The experiment reads the table's 70 ms once as a one-way time, and once as an RTT. A merge must
/// reproduce the first two `results`, which are `runs.csv` and `messages.csv`.
#[test]
fn results_folder_records_round_trip_setting() {
    let lab = Lab::new();
    write(&lab, "table", BARE_MATRIX);
    // The table is given as a file name, then inline.
    for (index, regions) in ["'table'".into(), format!("'''\n{BARE_MATRIX}'''")].iter().enumerate()
    {
        let keys = format!("num-nodes = 4\nseeds = 1\nregions = {regions}\nround-trip = ");
        write(&lab, "a.toml", &format!("{keys}[false, true]"));
        let json = lab.json(&format!("run-experiment a.toml --out out{index}"));
        let north_to_south_us =
            |case: usize| &json["cases"][case]["workload"]["regions"]["latencies_us"][0][1];
        assert_eq!([north_to_south_us(0), north_to_south_us(1)], [70_000, 35_000]);
        lab.ok(&format!("merge-results out{index} --out merged{index}"));
        assert_eq!(
            results(&lab, &format!("merged{index}"))[..2],
            results(&lab, &format!("out{index}"))[..2]
        );
        // With the setting changed, the folder's runs cannot be resumed.
        write(&lab, "a.toml", &format!("{keys}[true, false]"));
        lab.fails(&format!("run-experiment a.toml --out out{index}"));
    }
    write(&lab, "a.toml", "round-trip = true");
    assert_mentions(&lab.run("run-experiment a.toml").fails_usage("no table"), &["regions"]);
}

/// Release 0.1.1 ignored notes below a matrix, such as `RTT`, so its stored runs used other
/// latencies. Its manifests lack the key `reads_all_latencies`.
#[test]
fn older_folder_warns_of_changed_latencies() {
    let lab = Lab::new();
    write(&lab, "table", &format!("{BARE_MATRIX}RTT\n"));
    write(&lab, "a.toml", "num-nodes = 4\nseeds = 1\nregions = 'table'");
    let warns = || {
        let run = lab.run("run-experiment a.toml --out out");
        let warns = run.stderr.contains("earlier release");
        run.ok("run-experiment");
        warns
    };
    // Neither the first run nor a resume warns.
    assert!(!warns() && !warns());
    let mut manifest: Value = serde_json::from_str(&read(&lab, "out/inputs.json")).unwrap();
    manifest.as_object_mut().unwrap().remove("reads_all_latencies").unwrap();
    write(&lab, "out/inputs.json", &manifest.to_string());
    assert!(warns());
}
