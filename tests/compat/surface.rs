//! Checks the program against each release's record: commands, flags, settings, exit codes, JSON
//! fields, CSV columns, metrics and stored files. Names and types are compared, values are not.
//!
//! The surface is the part of the program that scripts can depend on. A release's record is its
//! `surface.json`. A break is an incompatible change to the surface.
//!
//! To check a release, the tests run its recorded script with this build, and compare the output
//! with the recorded output.

mod fields;
mod record;
mod schema;
mod script;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::harness::{Lab, finish};

/// Expected differences from release d697a66. Where that release conflicts with 577b404, the
/// program follows 577b404: see `docs/operate/upgrading.md`.
const D697A66_DIFFERENCES: [&str; 5] = [
    "plot-network: $.format is number, was string",
    "send-message 3 unnamed: exit code 0, was 1",
    "simulate circular -n 50 --seed 1 --time-limit 2ms: exit code 1, was 0",
    "simulate: $.seed is string, was number",
    "simulate: $.topology is object, was string",
];

/// The files stored with a release's record, and the command that opens them.
const STORED: [(&[&str], &str); 3] = [
    (&["trace.json"], "simulate --replay trace.json"),
    (&["overlay.dot"], "simulate file:overlay.dot --seed 1"),
    (&["part-1", "part-2"], "merge-results part-1 part-2 --out merged"),
];

/// The contents of a `surface.json`.
#[derive(Serialize, Deserialize)]
struct Surface {
    /// Each command's long options, with a valid value if they take one.
    commands: BTreeMap<String, Vec<String>>,
    /// Each `--limit` and `--timing`, with its default.
    settings: Vec<String>,
    /// Steps in the syntax of `surface/script.txt`.
    script: Vec<String>,
    #[serde(flatten)]
    output: Output,
}

/// What running a script produced.
#[derive(Default, Serialize, Deserialize)]
struct Output {
    /// Exit codes and HTTP statuses by step.
    exits: BTreeMap<String, i32>,
    /// JSON fields by command, route or event.
    fields: BTreeMap<String, fields::Fields>,
    /// CSV columns and metric series.
    names: BTreeSet<String>,
}

/// Defines the tests of one release, given the differences expected in its output.
macro_rules! release {
    ($module:ident, $commit:literal, $differences:expr) => {
        mod $module {
            use super::*;

            #[test]
            fn commands_and_flags_are_accepted() {
                assert_breaks_eq(load($commit).rejected_flags(), &[]);
            }

            #[test]
            fn limits_and_timings_are_accepted() {
                assert_breaks_eq(load($commit).rejected_settings(), &[]);
            }

            #[test]
            fn output_is_compatible() {
                let surface = load($commit);
                let lab = Lab::new();
                let now = script::run(&lab, &surface.script);
                assert_breaks_eq(surface.output.breaking_changes(&now), &$differences);
                assert_breaks_eq(schema::breaking_changes(&lab, &release_directory($commit)), &[]);
            }

            #[test]
            fn stored_files_open() {
                open_stored_files(&release_directory($commit));
            }
        }
    };
}

release!(release_d697a66, "d697a66", D697A66_DIFFERENCES);
release!(release_577b404, "577b404", []);
release!(release_dc9e2ea, "dc9e2ea", []);
release!(release_9194e42, "9194e42", []);
release!(release_e09dd798, "e09dd798", []);

fn release_directory(commit: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/releases").join(commit)
}

/// Reads the record of a release.
fn load(commit: &str) -> Surface {
    Surface::read(&release_directory(commit))
}

/// Asserts that the incompatible changes `found` are exactly those `expected`, which must be
/// sorted.
#[track_caller]
fn assert_breaks_eq(mut found: Vec<String>, expected: &[&str]) {
    found.sort();
    assert!(found == expected, "incompatible changes: {found:#?}\nexpected: {expected:#?}");
}

/// Runs a command and returns its error, if it fails.
fn rejection(lab: &Lab, line: &str) -> Option<String> {
    let run = lab.run(line);
    (run.code != Some(0)).then(|| format!("{line}: {}", run.stderr.trim()))
}

impl Surface {
    fn read(directory: &Path) -> Self {
        serde_json::from_slice(&fs::read(directory.join("surface.json")).unwrap()).unwrap()
    }

    /// The error for each recorded flag that this build rejects.
    fn rejected_flags(&self) -> Vec<String> {
        let lab = Lab::new();
        // The parser stops at `--help`, after checking everything before it.
        let lines = self.commands.iter().flat_map(|(command, flags)| {
            flags.iter().map(move |flag| format!("{command} {flag} --help"))
        });
        lines.filter_map(|line| rejection(&lab, &line)).collect()
    }

    /// The error for each recorded `--limit` or `--timing` that this build rejects.
    fn rejected_settings(&self) -> Vec<String> {
        let rejected = |setting| {
            let lab = Lab::new();
            let ports = lab.ports_origin();
            let line = format!("start-network circular -n 3 --ports-origin {ports} {setting}");
            rejection(&lab, &line)
        };
        self.settings.iter().filter_map(rejected).collect()
    }
}

impl Output {
    /// Lists what the output of this build, `now`, has removed or changed. Additions are
    /// compatible.
    fn breaking_changes(&self, now: &Self) -> Vec<String> {
        let mut found = Vec::new();
        for (step, &was) in &self.exits {
            // The prefix `! ` marks a step that may fail.
            let (line, code) = (step.trim_start_matches("! "), now.exits[step]);
            if code != was {
                found.push(format!("{line}: exit code {code}, was {was}"));
            }
        }
        for (source, was) in &self.fields {
            match now.fields.get(source) {
                Some(now) => {
                    found.extend(was.breaking_changes(now).map(|what| format!("{source}: {what}")))
                }
                None => found.push(format!("{source}: no JSON output")),
            }
        }
        found.extend(self.names.difference(&now.names).map(|name| format!("{name} is missing")));
        found
    }
}

/// Opens a copy of each stored file that the release's script wrote.
fn open_stored_files(release: &Path) {
    let (lab, script) = (Lab::new(), Surface::read(release).script);
    for (files, line) in STORED {
        // A release has these files only if a step of its script wrote them.
        if script.iter().any(|step| step.ends_with(files[0])) {
            let mut copy = lab.tool("cp");
            copy.arg("-r").args(files.iter().map(|file| release.join(file))).arg(".");
            finish(copy.spawn().unwrap()).ok("copying stored files");
            lab.json(line);
        }
    }
    // Merging must keep every row of every shard.
    if release.join("part-1").exists() {
        for table in ["runs.csv", "messages.csv"] {
            let rows = |folder| {
                let path = lab.directory().join(folder).join(table);
                csv::Reader::from_path(path).unwrap().records().count()
            };
            assert_eq!(rows("merged"), rows("part-1") + rows("part-2"), "{table}");
        }
    }
}
