//! Latency tables for `--regions` in the formats that are commonly published, and how the CLI
//! reports its reading of them.

use serde_json::Value;

use super::{assert_mentions, results, write};
use crate::harness::{Lab, finish};

/// A matrix that states neither its unit nor whether its times are one-way or round-trip.
const BARE_MATRIX: &str = ",north,south\nnorth,6,70\nsouth,70,8\n";
/// A row per pair, with unusual column names and a column that is not a latency.
const LINK_STATS: &str = "sending_region,receiving_region,bitrate_bps,avgrtt\n\
                          eu,us,1000000,90\neu,ap,1000000,200\nus,eu,1000000,90\n\
                          us,ap,1000000,150\nap,eu,1000000,200\nap,us,1000000,150\n";
const PERCENTILES: &str = "source,destination,p50_rtt_ms,p90_rtt_ms\neu,us,90,100\nus,eu,90,100\n";
/// Sends one message between two nodes, with the latencies in the file `table`.
const ONE_HOP: &str = "simulate line -n 2 --from 1 --seed 1 --regions table";
/// The same, for a table that does not say whether its times are one-way.
const ONE_WAY_HOP: &str = "simulate line -n 2 --from 1 --seed 1 --regions table --round-trip=no";

/// Runs a simulation. Returns the time to full coverage in milliseconds, and stderr.
fn simulate(lab: &Lab, args: &str) -> (f64, String) {
    let run = lab.run(&format!("{args} --json"));
    let stderr = run.stderr.clone();
    let json: Value = serde_json::from_str(&run.ok(args)).unwrap();
    (json["everywhere_after_us"].as_f64().unwrap() / 1e3, stderr)
}

#[test]
#[ignore = "slow"]
fn table_formats_are_read_and_reported() {
    let lab = Lab::new();
    let footer = format!("{BARE_MATRIX}These are round-trip times\n");
    let markdown = "| | north | south |\n|---|---|---|\n| north | 6 | 35 |\n| south | 35 | 8 |\n";
    let pairs = "from,to,latency\nnorth,north,6\nnorth,south,35\nsouth,south,8\n";
    let no_diagonal = ",north,south\nnorth,,70\nsouth,70,\n";
    // Each row has a table, options, the expected latency, and what stderr must mention.
    for (table, options, millis, parts) in [
        (BARE_MATRIX, "--round-trip=no", 70.0, &["matrix", "in ms", "one-way"][..]),
        (BARE_MATRIX, "--round-trip", 35.0, &["halved"]),
        (BARE_MATRIX, "--latency-unit us --round-trip=no", 0.07, &["in us"]),
        (&footer, "", 35.0, &["halved", "line 4"]),
        (&footer, "--round-trip", 35.0, &["halved"]),
        (&footer, "--round-trip=no", 70.0, &["one-way"]),
        (markdown, "--round-trip=no", 35.0, &["matrix"]),
        (pairs, "--round-trip=no", 35.0, &["pair"]),
        (LINK_STATS, "--placement eu,ap", 100.0, &["3 regions", "halved", "bitrate_bps"]),
        (PERCENTILES, "--latency-column p50_rtt_ms", 45.0, &["p90_rtt_ms"]),
        (PERCENTILES, "--latency-column 4", 50.0, &["halved"]),
        (no_diagonal, "--round-trip=no", 70.0, &["1ms within a region"]),
        (no_diagonal, "--placement south --round-trip", 1.0, &["1ms within a region"]),
        (
            "0,1,2\n2,35,80\n35,2,55\n80,55,2\n",
            "--placement 0:1,2:2 --round-trip=no",
            80.0,
            &["3 regions"],
        ),
        ("6 70\n70 8\n", "--placement 1:1,2:2-2 --round-trip=no", 70.0, &["without row names"]),
    ] {
        write(&lab, "table", table);
        let (time, stderr) = simulate(&lab, &format!("{ONE_HOP} {options}"));
        assert_eq!(time, millis, "{options}: {table}");
        assert_mentions(&stderr, parts);
    }
}

#[test]
fn latency_word_or_option_wins_and_the_column_is_named() {
    let lab = Lab::new();
    for (column, options, millis) in [
        ("rtt_64_bytes", "", 45.0),
        ("rtt_64_bytes", "--latency-column rtt_64_bytes", 45.0),
        ("latency_1kb", "--round-trip=no", 90.0),
        ("latency_no_loss", "--round-trip=no", 90.0),
        ("cost", "--latency-unit ms --round-trip=no", 90.0),
        ("rtt_stddev", "--latency-column rtt_stddev", 45.0),
        ("mbps", "--latency-column mbps --round-trip=no", 90.0),
    ] {
        write(&lab, "table", &format!("src,dst,{column}\neu,us,90\nus,eu,90\n"));
        let args = format!("{ONE_HOP} {options}");
        let (time, stderr) = simulate(&lab, &args);
        assert_eq!((time, stderr.contains("warning")), (millis, false), "{stderr}");
        assert_mentions(&lab.ok(&args), &[&format!("'{column}'")]);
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
fn advised_latency_column_works() {
    let lab = Lab::new();
    for (table, options, parts) in [
        (PERCENTILES, "", &["line 1", "p50_rtt_ms", "p90_rtt_ms"][..]),
        (PERCENTILES, "--latency-column p99", &["p99", "p90_rtt_ms"]),
        ("src,dst,min_rtt,avg_rtt,max_rtt\neu,us,80,90,120\n", "", &["min_rtt", "max_rtt"]),
        ("x,y,rtt $(low),rtt high\neu,us,90,100\n", "", &["rtt high"]),
        ("One-way\neu us 45 50\nus eu 45 50\n", "", &["line 2"]),
    ] {
        write(&lab, "table", table);
        let error = lab.run(&format!("{ONE_HOP} {options}")).fails_usage(table);
        assert_mentions(&error, parts);
        let mut advice = error.split_whitespace().skip_while(|word| *word != "--latency-column");
        let args = format!("{ONE_HOP} --latency-column {}", advice.nth(1).unwrap());
        assert_eq!(simulate(&lab, &args).0, 45.0, "{table}");
    }
}

#[test]
fn experiment_sweeps_the_latency_column() {
    let lab = Lab::new();
    write(&lab, "table", PERCENTILES);
    let keys = "num-nodes = 4\nseeds = 1\nlatency-column = ['p50_rtt_ms', 'p90_rtt_ms']";
    for (out, regions) in [("file", "table"), ("inline", PERCENTILES)] {
        write(&lab, "a.toml", &format!("{keys}\nregions = {regions:?}"));
        let json = lab.json(&format!("run-experiment a.toml --out {out}"));
        let micros =
            |case: usize| &json["cases"][case]["workload"]["regions"]["latencies_us"][0][1];
        assert_eq!([micros(0), micros(1)], [45_000, 50_000]);
    }
    for (regions, part) in [("false", "regions"), (r#"",a\nb,1""#, "inline table")] {
        write(&lab, "a.toml", &format!("{keys}\nregions = {regions}"));
        assert_mentions(&lab.run("run-experiment a.toml").fails_usage(regions), &[part]);
    }
}

#[test]
fn refusals_name_the_cause() {
    let lab = Lab::new();
    for (table, options, parts) in [
        ("from,to,bandwidth_mbps\neu,us,900\nus,eu,900\n", "", ["line 1", "bandwidth_mbps"]),
        (",asia,eu\nasai,20,90\neu,90,10\n", "", ["line 2", "asai"]),
        (BARE_MATRIX, "--latency-column north", ["matrix", "--latency-column"]),
    ] {
        write(&lab, "table", table);
        assert_mentions(&lab.run(&format!("{ONE_HOP} {options}")).fails_usage(table), &parts);
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn huge_region_name_is_refused() {
    let lab = Lab::new();
    write(&lab, "table", &format!("from,to,latency\n{},us,5\n", "x".repeat(400_000)));
    let script = "ulimit -v 2000000; exec \"$0\" simulate -n 10000 --regions table --json";
    let run =
        finish(lab.tool("sh").args(["-c", script, env!("CARGO_BIN_EXE_gossip")]).spawn().unwrap());
    assert!(run.code == Some(2) && run.stderr.len() < 1_000, "{run:?}");
    assert_mentions(&run.stderr, &["line 2", "100 bytes"]);
}

#[test]
#[ignore = "slow"]
fn pairs_of_200_cities_are_read() {
    let lab = Lab::new();
    let row = |it: u32| format!("city-number-{},city-number-{},70\n", it / 200, it % 200);
    let table: String = (0..200 * 200).map(row).collect();
    assert!(table.len() > 1_300_000);
    write(&lab, "table", &table);
    let (time, stderr) = simulate(&lab, ONE_WAY_HOP);
    assert_eq!(time, 70.0);
    assert_mentions(&stderr, &["200 regions"]);
}

#[test]
fn advice_skips_an_unknown_arrow() {
    let lab = Lab::new();
    write(&lab, "links", "n1 <~> n2\nn2 <~> n3\nn3 <~> n4\nn4 <~> n1\n");
    assert_mentions(&lab.run("simulate file:links").fails_usage("arrows"), &["--columns 1,3"]);
    let (_, stderr) = simulate(&lab, "simulate file:links --columns 1,3 --seed 1");
    assert_mentions(&stderr, &["4 nodes", "4 links"]);
}

#[test]
fn topology_names_its_ignored_columns() {
    let lab = Lab::new();
    write(&lab, "links", LINK_STATS);
    let (_, stderr) = simulate(&lab, "simulate file:links --map-column *=unused --seed 1");
    assert_mentions(&stderr, &["latency from `avgrtt`", "halved", "ignoring `bitrate_bps`"]);
    write(&lab, "links", "from,to,Dauer,owner\na,b,5,x\n");
    let (_, stderr) = simulate(&lab, "simulate file:links --map-column dauer=unused --seed 1");
    assert_mentions(&stderr, &["Dauer", "owner"]);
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

#[test]
fn index_column_before_the_names_is_skipped() {
    let lab = Lab::new();
    for table in [
        ",From,eu,us,asia\n0,eu,2,45,110\n1,us,45,2,75\n2,asia,110,75,2\n",
        "Latencies\nid;region;eu;asia\n7;asia;110;2\n3;eu;2;110\n",
        ",RTT,eu,asia\n1,eu,,220\n2,asia,220,\n",
        "From,eu,asia\n1,eu,2,110\n2,asia,110,2\n",
        "   From   eu  asia\n0    eu    2   110\n1  asia  110     2\n",
        ",Unnamed: 0,From,eu,asia\n0,0,eu,2,110\n1,1,asia,110,2\n",
        // The first column of latencies has no number.
        ",From,eu,asia,us\n0,eu,-,110,45\n1,asia,-,2,75\n2,us,-,75,2\n",
        ",From,eu,us,asia\n1,eu,NA,45,110\n2,us,NA,NA,75\n3,asia,NA,NA,NA\n",
        "From,eu,us,asia\n1,eu,NA,45,110\n2,us,NA,NA,75\n3,asia,NA,NA,NA\n",
        // No row is longer than the header.
        "From,eu,us,asia\n1,eu,,,\n2,us,45,,\n3,asia,110,75,\n",
        // The first name starts with a digit.
        ",From,10.0.0.1,eu,asia\n0,10.0.0.1,2,9,9\n1,eu,9,2,110\n2,asia,9,110,2\n",
    ] {
        write(&lab, "table", table);
        let option = if table.contains("RTT") { "" } else { "--round-trip=no" };
        let (time, _) = simulate(&lab, &format!("{ONE_HOP} --placement eu,asia {option}"));
        assert_eq!(time, 110.0, "{table}");
    }

    write(&lab, "table", ",From,1-eu,2-asia\n0,1-eu,2,110\n1,2-asia,110,2\n");
    assert_eq!(simulate(&lab, &format!("{ONE_WAY_HOP} --placement 1-eu,2-asia")).0, 110.0);
}

#[test]
fn misspelt_name_after_an_index_is_reported() {
    let lab = Lab::new();
    for header in [",From,eu,us,asia", "From,eu,us,asia"] {
        for (rows, parts) in [
            ("0,ue,2,45,110\n1,us,45,2,75\n2,asia,110,75,2\n", ["line 2", "'ue'"]),
            ("0,eu,2,45,110\n1,us,45,2,75\n2,asai,110,75,2\n", ["line 4", "'asai'"]),
        ] {
            write(&lab, "table", &format!("{header}\n{rows}"));
            assert_mentions(&lab.run(ONE_HOP).fails_usage(header), &parts);
        }
    }
}
