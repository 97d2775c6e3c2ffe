//! What the program reports about a topology file, and the options that resolve an ambiguous one.

use std::fs;

use gossip_sim::topology::file::ColumnMap;
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::imported::gzip;
use crate::harness::Lab;

/// A Lightning Network graph dump, whose links have other keys than `source` and `target`.
const LIGHTNING: &[u8] = br#"{
  "nodes": [{"pub_key": "02a", "alias": "A"}, {"pub_key": "03b"}, {"pub_key": "02c", "alias": ""}],
  "edges": [{"channel_id": "7", "node1_pub": "02a", "node2_pub": "03b", "node1_policy": null},
            {"channel_id": "8", "node1_pub": "02c", "node2_pub": "03b", "node1_policy": {}}]
}"#;

/// Each entry has an ambiguous file, the option and value that resolve it, and the number of nodes
/// in the resulting graph's largest connected component (`--largest-piece`).
const AMBIGUOUS: [(&[u8], &str, &str, u64); 9] = [
    (b"Ax,+N1 By,+N2 4\nBy,+N2 Cz,+S3 7\nCz,+S3 Dw,+F4 6\n", "separator", "space", 4),
    (b"a,b;c,d\n", "separator", "semicolon", 2),
    (b"Person,Friend\nAda,Bo\nBo,Cy\n", "header", "yes", 3),
    (b"0,5,6\n1,6,7\n2,7,5\n3,7,9\n", "columns", "2,3", 4),
    (b"season,home,away\nspring,5,6\nspring,6,7\n", "columns", "home,away", 3),
    (b"5 pp 6\n6 pp 7\n", "columns", "1,3", 3),
    // Two Russian names in Windows-1251.
    (b"\xd3\xf4\xe0;\xca\xe5\xec\xfc\n", "encoding", "windows-1251", 2),
    (b"0 1 1\n1 0 1\n1 1 0\n", "columns", "1,2", 2),
    (LIGHTNING, "columns", "node1_pub,node2_pub", 3),
];

#[test]
fn ambiguity_error_names_an_option() {
    let lab = Lab::new();
    for (index, (file, option, value, nodes)) in AMBIGUOUS.into_iter().enumerate() {
        fs::write(lab.directory().join("links"), file).unwrap();
        let error = lab.run("simulate file:links").fails_usage(option);
        assert!(error.contains(&format!("--{option}")), "{index}: {error}");
        let line = format!("simulate file:links --{option} {value} --largest-piece");
        assert_eq!(lab.json(&line)["node_count"], nodes, "{index}");
    }
}

/// The experiment reads a file of two rows twice: with the first row as a link, and as a header.
#[test]
fn experiments_have_the_same_options() {
    let lab = Lab::new();
    fs::write(lab.directory().join("links"), b"\xd3\xf4\xe0:x|b|c\n\xca\xe5\xec\xfc:y|c|d\n")
        .unwrap();
    let keys = "topology = 'file:links'\nseeds = 1\nseparator = '|'\ncolumns = '2,3'\n\
                encoding = 'windows-1251'\nheader = [false, 'yes']\n";
    fs::write(lab.directory().join("a.toml"), keys).unwrap();
    let run = lab.run("run-experiment a.toml");
    for size in ["3 nodes, 2 links", "2 nodes, 1 link"] {
        assert!(run.stderr.contains(size), "{run:?}");
    }
    run.ok("run-experiment");
}

#[test]
fn reports_format_and_applies_properties() {
    let lab = Lab::new();
    let table = "Survey;;;\nNo;Latency (ms);From;To\n1;12,5;Bern;Zug\n";
    fs::write(lab.directory().join("links.csv.gz"), gzip(table.as_bytes())).unwrap();
    let run = lab.run("simulate file:links.csv.gz --json");
    for part in ["edge list", "gzip", "semicolon", "1 title", "`From` and `To`", "`Latency (ms)`"] {
        assert!(run.stderr.contains(part), "{part}: {run:?}");
    }
    let result: serde_json::Value = serde_json::from_str(&run.ok("simulate")).unwrap();
    assert_eq!(result["everywhere_after_us"], 12_500);
}

#[test]
fn misread_file_is_refused_with_its_reading() {
    let lab = Lab::new();
    let write = |text: &str| fs::write(lab.directory().join("links"), text).unwrap();
    let text = "1;5;2\n2;5;3\n3;6;4\n4;7;1\n1;8;3\n";
    write(text);
    let error = lab.run("simulate file:links").fails_usage(text);
    let (before, _) = error.split_once("--largest-piece").expect(&error);
    let reading = ["semicolon-separated", "columns 1 and 2", "`5`", "--columns"];
    assert!(reading.iter().all(|part| before.contains(part)), "{error}");
    assert_eq!(lab.run("simulate file:links --largest-piece").fails_usage(text), error);

    let confirmation = error[before.len()..].split_whitespace().collect::<Vec<_>>().join(" ");
    lab.ok(&format!("simulate file:links {confirmation}"));
    let right = lab.run("simulate file:links --columns 1,3");
    assert!(right.code == Some(0) && right.stderr.contains("4 nodes, 5 links"), "{right:?}");

    write("1 2\n2 3\n7 8\n");
    let error = lab.run("simulate file:links").fails_usage("a stray link");
    assert!(error.contains("`1` to `2`") && !error.contains("--separator"), "{error}");
}

#[test]
fn column_map_is_refused_or_read_back() {
    let parts = ["a", "É", "3", "*", "=", "=", ",", " ", "unused", "rtt_s", "jitter", "latency_ms"];
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
    let mut accepted = 0;
    for _ in 0..20_000 {
        let length = rng.random_range(0..8);
        let text: String = (0..length).map(|_| *parts.choose(&mut rng).unwrap()).collect();
        if let Ok(map) = text.parse::<ColumnMap>() {
            assert_eq!(map.to_string().parse(), Ok(map), "{text}");
            accepted += 1;
        }
    }
    assert!(accepted > 100, "{accepted}");
}
