//! The CSV files of a results folder, after a spreadsheet has saved them.

use super::{assert_mentions, column, read, results, write};
use crate::harness::Lab;

/// An experiment with 6 runs and 12 messages. Its seed has more digits than a spreadsheet
/// preserves.
const STUDY: &str = "title = \"Losses\"\ntopology = \"random 3\"\nnum-nodes = 16\nmessages = 2\n\
                     loss = [\"0%\", \"30%\"]\njitter = \"1ms\"\nrepair = \"off\"\nseeds = 3\n\
                     seed = 1234567890123456789\n";
/// Runs the experiment or, if `out` exists, reads its tables and adds any missing runs.
const RESUME: &str = "run-experiment study.toml --out out";
const RUNS_CSV: &str = "out/runs.csv";
const MESSAGES_CSV: &str = "out/messages.csv";

type Rows = Vec<Vec<String>>;

fn lab_with_results() -> Lab {
    let lab = Lab::new();
    write(&lab, "study.toml", STUDY);
    lab.ok(RESUME);
    lab
}

/// Reads a comma-separated table, applies `change`, and saves it as a spreadsheet would: with this
/// delimiter, CRLF and a byte order mark.
fn edit(lab: &Lab, file: &str, delimiter: u8, change: impl FnOnce(&mut Rows)) {
    let cells = |line: &str| line.split(',').map(String::from).collect();
    let mut rows: Rows = read(lab, file).lines().map(cells).collect();
    change(&mut rows);
    let mut builder = csv::WriterBuilder::new();
    builder.delimiter(delimiter).terminator(csv::Terminator::CRLF);
    let mut writer = builder.from_writer("\u{feff}".as_bytes().to_vec());
    rows.iter().for_each(|row| writer.write_record(row).unwrap());
    write(lab, file, &writer.into_inner().unwrap());
}

fn column_index(rows: &Rows, name: &str) -> usize {
    rows[0].iter().position(|it| it == name).unwrap()
}

fn delete_column(rows: &mut Rows, name: &str) {
    let index = column_index(rows, name);
    rows.iter_mut().for_each(|row| drop(row.remove(index)));
}

#[test]
#[ignore = "slow"]
fn csv_dialect_and_order_do_not_matter() {
    let lab = lab_with_results();
    let expected = results(&lab, "out");
    for delimiter in *b";,\t" {
        for table in [RUNS_CSV, MESSAGES_CSV] {
            edit(&lab, table, delimiter, |rows| {
                // Reverse the rows and the columns, and use decimal commas.
                rows[1..].reverse();
                rows.iter_mut().for_each(|row| row.reverse());
                rows.iter_mut().flatten().for_each(|cell| *cell = cell.replace('.', ","));
            });
        }
        // A merge cannot rerun missing runs, so its success shows that every row was read.
        lab.ok(&format!("merge-results out --out merged-{delimiter}"));
        assert_eq!(results(&lab, &format!("merged-{delimiter}")), expected);
        lab.ok(RESUME);
        assert_eq!(results(&lab, "out"), expected);
    }
}

/// A resume rewrites the table without a user's extra column, so it must first save the edited
/// file.
#[test]
fn added_columns_are_backed_up() {
    let lab = lab_with_results();
    let expected = results(&lab, "out");
    for backup in ["out/runs.edited-1.csv", "out/runs.edited-2.csv"] {
        edit(&lab, RUNS_CSV, b',', |rows| {
            rows.iter_mut().for_each(|it| it.insert(2, backup.into()))
        });
        let edited = read(&lab, RUNS_CSV);
        assert_mentions(&lab.run(RESUME).stderr, &[backup]);
        assert_eq!((results(&lab, "out"), read(&lab, backup)), (expected.clone(), edited));
    }
}

/// The metrics of a deleted column become unknown, and the others keep their values. Columns that
/// follow from the experiment file, such as `seed`, are restored.
#[test]
fn missing_column_is_unknown() {
    let lab = lab_with_results();
    let before = lab.json(RESUME);
    edit(&lab, RUNS_CSV, b',', |rows| {
        ["copies", "seed", "loss"].into_iter().for_each(|it| delete_column(rows, it))
    });
    edit(&lab, MESSAGES_CSV, b',', |rows| {
        ["message", "reached", "nodes"].into_iter().for_each(|it| delete_column(rows, it))
    });
    assert_mentions(&lab.run(RESUME).stderr, &["copies", "reached", "unknown"]);
    let after = lab.json(RESUME);
    let [before, after] = [&before, &after].map(|json| &json["cases"][1]["figures"]);
    assert!(after["copies"].is_null() && !before["copies"].is_null(), "{after}");
    for name in ["coverage", "atomic_share"] {
        assert_eq!(after[name]["mean"], before[name]["mean"], "{name}");
    }
    assert_eq!(column(&lab, MESSAGES_CSV, "nodes"), [""; 12]);
    assert_eq!(column(&lab, RUNS_CSV, "seed")[1], "1234567890123456790");
}

#[test]
#[ignore = "slow"]
fn deleted_or_damaged_version_is_unknown() {
    for cell in [None, Some(""), Some("=1+1"), Some("1<b>")] {
        let lab = lab_with_results();
        edit(&lab, RUNS_CSV, b',', |rows| match cell {
            Some(cell) => {
                rows[1..].iter_mut().for_each(|row| *row.last_mut().unwrap() = cell.into())
            }
            None => delete_column(rows, "version"),
        });
        let expected = serde_json::json!([{ "version": null, "run_count": 6 }]);
        assert_eq!(lab.json(RESUME)["versions"], expected);
        assert_eq!(column(&lab, RUNS_CSV, "version"), [""; 6]);
    }
}

/// Each value is one that a spreadsheet or its user could leave: a rounded number, a date, a
/// summary row, or a number out of range. The error must name the table, line, column and value.
#[test]
#[ignore = "slow"]
fn damaged_values_report_their_line() {
    let lab = lab_with_results();
    for (table, name, value) in [
        (RUNS_CSV, "seed", "1.2E+18"),
        (RUNS_CSV, "seed", "1234567890123450000"),
        (RUNS_CSV, "run", "Average"),
        (RUNS_CSV, "run", "6"),
        (RUNS_CSV, "coverage", "99.05"),
        (RUNS_CSV, "copies_per_node", "25. Jan"),
        (RUNS_CSV, "mean_delivery_hop", "2.28571E+16"),
        (RUNS_CSV, "load", "2,5"),
        (MESSAGES_CSV, "message", "3-Jan"),
        (MESSAGES_CSV, "reached", "17"),
    ] {
        let original = read(&lab, table);
        edit(&lab, table, b';', |rows| {
            let index = column_index(rows, name);
            rows[3][index] = value.into();
        });
        let damaged = read(&lab, table);
        for line in [RESUME, "merge-results out --out merged"] {
            assert_mentions(&lab.fails(line), &[table, "line 4", name, value]);
        }
        assert_eq!(read(&lab, table), damaged, "the file is left as it is");
        write(&lab, table, &original);
    }
}

/// A spreadsheet would evaluate a cell that starts with `-`, so the CSV prefixes it with `'`.
#[test]
fn formulas_in_values_stay_text() {
    let lab = Lab::new();
    write(&lab, "a.toml", "topology = [\"-n 4 circular\", \"circular -n 5\"]\nseeds = 1\n");
    lab.ok("run-experiment a.toml --out out");
    assert_eq!(column(&lab, RUNS_CSV, "topology"), ["'-n 4 circular", "circular -n 5"]);
    let json = lab.json("merge-results out --out merged");
    assert_eq!(json["cases"][0]["values"]["topology"], "-n 4 circular");
}

#[test]
#[ignore = "slow"]
fn measured_hop_times_survive_a_spreadsheet() {
    let lab = Lab::new();
    let text = "topology = \"circular\"\nnum-nodes = 4\nseeds = 1\nworld = \"both\"\n\
                hop-times = \"measured\"\n";
    write(&lab, "study.toml", text);
    let resume = format!("{RESUME} --ports-origin {}", lab.ports_origin());
    let expected = lab.json(&resume);
    edit(&lab, "out/hop_times.csv", b';', |rows| {
        rows.iter_mut().flatten().for_each(|cell| *cell = cell.replace('.', ","));
    });
    // Remove the simulated run, so that it is rerun with the stored hop times.
    edit(&lab, RUNS_CSV, b',', |rows| drop(rows.remove(1)));
    assert_eq!(lab.run("merge-results out --out merged").code, Some(1), "a run is missing");
    assert_eq!(
        lab.json("run-experiment study.toml --out merged")["cases"][0],
        expected["cases"][0]
    );
    write(&lab, "out/hop_times.csv", "");
    assert_mentions(&lab.run(&resume).stderr, &["error", "hop_times.csv"]);
    lab.until_empty();
}

#[test]
fn merge_warns_of_different_results_for_one_run() {
    let lab = Lab::new();
    write(&lab, "a.toml", "topology = 'line'\nnum-nodes = 4\nfrom = 1\nseeds = 2");
    lab.ok("run-experiment a.toml --out one");
    lab.ok("run-experiment a.toml --out two");
    assert!(!lab.run("merge-results one two --out same").stderr.contains("warning"));
    let runs = read(&lab, "one/runs.csv");
    let other_runs = runs.replacen(",3000,", ",3001,", 1);
    write(&lab, "two/runs.csv", &other_runs);
    for (folders, out) in [("one two", "both"), ("one", "two")] {
        let run = lab.run(&format!("merge-results {folders} --out {out}"));
        assert_mentions(&run.stderr, &["warning: two", "1 run,", "run 0"]);
        run.ok(folders);
        assert_eq!(read(&lab, &format!("{out}/runs.csv")), runs);
    }
    assert_eq!(read(&lab, "two/runs.edited-1.csv"), other_runs, "the replaced result is kept");
}
