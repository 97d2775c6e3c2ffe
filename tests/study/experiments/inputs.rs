//! The files that an experiment names: where they are found, and their copies in the results.
//!
//! A results folder keeps a copy of the experiment as `experiment.toml`, copies of its input files
//! in `inputs/`, and their hashes in the manifest `inputs.json`.

use std::fs;
use std::path::Path;

use super::{LINKS, assert_mentions, column, read, results, write};
use crate::harness::{Lab, finish};

/// An experiment that reads its topology from `net.txt`.
const NET: &str = "topology = \"file:net.txt\"\nseeds = 4\n";
const TRIANGLE: &str = "1 2\n2 3\n3 1\n";
const HEXAGON: &str = "1 2\n2 3\n3 4\n4 5\n5 6\n6 1\n";

fn lab_with_triangle() -> Lab {
    let lab = Lab::new();
    write(&lab, "net.toml", NET);
    write(&lab, "net.txt", TRIANGLE);
    lab
}

/// After the topology file has changed, its earlier results can be neither resumed nor merged.
#[test]
fn different_topologies_are_never_combined() {
    let lab = lab_with_triangle();
    lab.ok("run-experiment net.toml --shard 1/2 --out one");
    let before = read(&lab, "one/runs.csv");
    // The second replacement has as many nodes and bytes as the triangle.
    for changed in [HEXAGON, "1 2\n2 3\n3 2\n"] {
        write(&lab, "net.txt", changed);
        let error = lab.fails("run-experiment net.toml --out one");
        assert_mentions(&error, &["net.txt", "changed", "one/experiment.toml"]);
    }
    lab.ok("run-experiment net.toml --shard 2/2 --out two");
    for order in ["one two", "two one"] {
        assert_mentions(&lab.fails(&format!("merge-results {order} --out all")), &["changed"]);
    }
    assert!(!lab.directory().join("all").exists());
    assert_eq!(read(&lab, "one/runs.csv"), before);
    // The error's advice works: the run resumes from the folder's own copy of the experiment.
    lab.ok("run-experiment one/experiment.toml --out one");
    assert_eq!(column(&lab, "one/messages.csv", "nodes"), ["3"; 4]);
}

#[test]
fn results_folder_is_self_contained() {
    let lab = lab_with_triangle();
    // The copy must preserve these bytes exactly: a byte order mark, CRLF and no final newline.
    let bytes = b"\xef\xbb\xbf1 2\r\n2 3\r\n3 1";
    write(&lab, "net.txt", bytes);
    for options in ["--out whole", "--shard 1/2 --out one", "--shard 2/2 --out two"] {
        lab.ok(&format!("run-experiment net.toml {options}"));
    }
    fs::remove_file(lab.directory().join("net.txt")).unwrap();
    lab.ok("merge-results one two --out merged");
    lab.ok("run-experiment merged/experiment.toml --out again");
    for folder in ["merged", "again"] {
        // The first two results are `runs.csv` and `messages.csv`.
        assert_eq!(results(&lab, folder)[..2], results(&lab, "whole")[..2]);
        assert_eq!(fs::read(lab.directory().join(folder).join("inputs/1/net.txt")).unwrap(), bytes);
    }
}

#[test]
fn edited_input_copies_are_detected() {
    let lab = lab_with_triangle();
    lab.ok("run-experiment net.toml --out out");
    let resume = "run-experiment out/experiment.toml --out out";
    write(&lab, "out/inputs/1/net.txt", HEXAGON);
    for args in [resume, "run-experiment net.toml --out out", "merge-results out --out all"] {
        assert_mentions(&lab.fails(args), &["out/inputs/1/net.txt", "changed"]);
    }
    write(&lab, "out/inputs/1/net.txt", TRIANGLE);
    write(&lab, "out/experiment.toml", &format!("{NET}loss = \"50%\"\n"));
    assert_mentions(&lab.fails(resume), &["experiment.toml", "changed"]);
    // A title does not affect the runs.
    write(&lab, "out/experiment.toml", &format!("{NET}title = \"Renamed\"\n"));
    assert_eq!(lab.json(resume)["title"], "Renamed");

    // A manifest from a later release is refused.
    let manifest = read(&lab, "out/inputs.json");
    write(&lab, "out/inputs.json", &manifest.replace("\"version\": 1", "\"version\": 2"));
    assert_mentions(&lab.fails(resume), &["inputs.json", "version 2"]);
}

#[test]
fn paths_resolve_beside_the_experiment_file() {
    let lab = Lab::new();
    let text = "topology = [\"file:my  data/a net.txt -m 2\", \"file:a net.txt\"]\nseeds = 1\n";
    write(&lab, "my study/a study.toml", text);
    write(&lab, "my study/my  data/a net.txt", TRIANGLE);
    let run = |out: &str| lab.run_words(["run-experiment", "my study/a study.toml", "--out", out]);
    assert_mentions(&run("none").fails("no file"), &["my study/a net.txt"]);
    write(&lab, "my study/a net.txt", HEXAGON);
    run("the results").ok("beside the file");
    // The triangle's case sends two messages (`-m 2`), and the hexagon's case one.
    assert_eq!(column(&lab, "the results/messages.csv", "nodes"), ["3", "3", "6"]);
    assert_eq!(read(&lab, "the results/inputs/2/a net.txt"), HEXAGON);
    // A file in the working directory is not looked at.
    write(&lab, "a net.txt", TRIANGLE);
    run("shadowed").ok("beside the file");
    assert_eq!(column(&lab, "shadowed/messages.csv", "nodes"), ["3", "3", "6"]);
}

#[test]
fn stdin_is_read_once_and_kept() {
    let lab = lab_with_triangle();
    write(&lab, "pipe.toml", "topology = \"file:-\"\nfrom = [1, 2]\nseeds = 1\n");
    let mut command = lab.command("run-experiment pipe.toml --out out");
    command.stdin(fs::File::open(lab.directory().join("net.txt")).unwrap());
    finish(command.spawn().unwrap()).ok("from stdin");
    lab.ok("run-experiment out/experiment.toml --out again");
    assert_eq!(column(&lab, "again/messages.csv", "nodes"), ["3"; 2]);
}

#[test]
fn windows_encodings_are_accepted() {
    let lab = Lab::new();
    write(&lab, "links.toml", LINKS);
    let expected = lab.json("run-experiment links.toml --seeds 1");
    let windows = format!("\u{feff}{}", LINKS.replace('\n', "\r\n"));
    let utf16 = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [windows.into_bytes(), utf16] {
        write(&lab, "links.toml", &bytes);
        assert_eq!(lab.json("run-experiment links.toml --seeds 1"), expected);
    }
    write(&lab, "latin.toml", b"seeds = 1\ntitle = \"caf\xe9\"\n");
    assert_mentions(
        &lab.run("run-experiment latin.toml").fails_usage("Latin-1"),
        &["line 2", "UTF-8"],
    );
}

/// Copies the two shards that release 577b404 wrote from `study.toml` and `ring.txt`.
fn lab_with_released_shards() -> Lab {
    let lab = Lab::new();
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/study/experiments/577b404/.");
    finish(lab.tool("cp").arg("-r").arg(fixtures).arg(".").spawn().unwrap()).ok("cp");
    lab
}

/// The same shards, with the overlay that they had stated, so that new runs mean the same.
fn lab_with_resumable_shards() -> Lab {
    let lab = lab_with_released_shards();
    for file in ["study.toml", "part-1/experiment.toml", "part-2/experiment.toml"] {
        write(&lab, file, &(read(&lab, file) + "overlay = \"healing\"\n"));
    }
    lab
}

/// Merging and resuming an old release's shards must keep every row that they had.
#[test]
fn old_release_folders_merge_and_resume() {
    let lab = lab_with_resumable_shards();
    let rows = |file: &str| read(&lab, file).lines().map(String::from).collect::<Vec<_>>();
    let assert_kept = |old: &[String], file: &str| {
        let new = rows(file);
        for row in old {
            // A newer release may append columns.
            let is_same = |new: &String| new == row || new.starts_with(&format!("{row},"));
            assert!(new.iter().any(is_same), "{file} lacks {row}");
        }
    };
    let run = lab.run("merge-results part-1 part-2 --out merged");
    assert_mentions(&run.stderr, &["no record of its inputs", "datagrams_per_message"]);
    run.ok("merging");
    let tables = ["runs.csv", "messages.csv"];
    // For each table, the rows of both shards before `part-1` is resumed.
    let old = tables.map(|table| [1, 2].map(|part| rows(&format!("part-{part}/{table}"))));
    lab.ok("run-experiment study.toml --out part-1");
    for (table, [first, second]) in tables.into_iter().zip(old) {
        assert_kept(&first, &format!("part-1/{table}"));
        assert_kept(&[first, second].concat(), &format!("merged/{table}"));
    }
    // Release 577b404 did not measure this metric. Its shard had the first and third run, so only
    // the other two have a value.
    let costs = column(&lab, "part-1/runs.csv", "datagrams_per_message");
    assert_eq!(costs.iter().map(String::is_empty).collect::<Vec<_>>(), [true, false, true, false]);
    assert_eq!(read(&lab, "part-1/inputs/1/ring.txt"), read(&lab, "ring.txt"));
    lab.ok("merge-results part-2 part-1 --out mixed");
}

/// Release 577b404 stored no hashes of its input files. The warning about that must survive a
/// resume and a merge.
#[test]
fn runs_without_hashes_stay_unverified() {
    let lab = lab_with_resumable_shards();
    lab.ok("run-experiment study.toml --out part-1");
    lab.ok("merge-results part-1 --out copy");
    for folder in ["part-1", "copy"] {
        let run = lab.run(&format!("run-experiment study.toml --out {folder}"));
        assert_mentions(&run.stderr, &["no record of its inputs"]);
    }
    lab.ok("run-experiment study.toml --out new");
    assert!(!lab.run("run-experiment study.toml --out new").stderr.contains("no record"));
}

/// Before it discards incomplete runs, a resume saves the table as `runs.edited-1.csv`.
#[test]
fn incomplete_runs_are_backed_up() {
    let lab = Lab::new();
    write(&lab, "study.toml", "topology = \"circular\"\nnum-nodes = 8\nseeds = 3\n");
    lab.ok("run-experiment study.toml --out out");
    let before = read(&lab, "out/runs.csv");
    let header = read(&lab, "out/messages.csv").lines().next().unwrap().to_owned();
    // Deleting the message rows makes every run incomplete.
    write(&lab, "out/messages.csv", &(header + "\n"));
    lab.ok("run-experiment study.toml --out out");
    assert_eq!(read(&lab, "out/runs.edited-1.csv"), before);
}

/// `low=10,high=3` is contradictory, so the strategy adjusts it. The output must show the values
/// used.
#[test]
fn adjusted_strategy_parameters_are_reported() {
    let lab = Lab::new();
    let text = "topology = \"circular\"\nnum-nodes = 8\nseeds = 1\n";
    write(&lab, "study.toml", &format!("{text}strategy = [\"mesh:low=10,high=3\", \"flood\"]\n"));
    let run = lab.run("run-experiment study.toml --out out");
    assert_mentions(&run.stderr, &["mesh:low=6,high=6"]);
    let table = lab.ok("compare-strategies circular -n 8 --runs 1 --strategies mesh:low=10,high=3");
    assert!(table.contains("mesh:low=6,high=6") && !table.contains("low=10"), "{table}");
}

/// The old shards have no hashes, but their rows show that they ran on 6 nodes instead of 3.
#[test]
fn changed_node_count_is_detected_without_a_hash() {
    let lab = lab_with_released_shards();
    write(&lab, "ring.txt", TRIANGLE);
    for args in ["run-experiment study.toml --out part-1", "merge-results part-1 part-2 --out all"]
    {
        assert_mentions(&lab.fails(args), &["6 nodes", "ring.txt"]);
    }
    assert!(!lab.directory().join("part-1/inputs.json").exists());
}
