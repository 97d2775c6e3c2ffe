//! Checks the program against the last release's record: commands, flags, settings, exit codes, JSON
//! fields, CSV columns and metrics. Names and types are compared, values are not. The files that
//! any release stored must open.
//!
//! The surface is the part of the program that scripts can depend on, and a break is an
//! incompatible change to it. The tests run the script in `releases/surface.json` with this build,
//! and compare the output with the recorded output.

mod fields;
mod record;
mod schema;
mod script;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::harness::{Lab, finish};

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
    commands: BTreeMap<String, BTreeSet<String>>,
    /// Each `--limit` and `--timing`, with its default.
    settings: BTreeSet<String>,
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

const RELEASES: [&str; 13] = [
    "d697a66", "577b404", "dc9e2ea", "9194e42", "e09dd798", "75a20af1", "9dce3985", "ef19f55b",
    "a8b69d2e", "3e25d850", "4b124732", "54e73e1d", "fb6ab70c",
];

#[test]
#[ignore = "slow"]
fn commands_and_flags_are_accepted() {
    assert_no_breaks(&Surface::read().rejected_flags());
}

#[test]
#[ignore = "slow"]
fn limits_and_timings_are_accepted() {
    assert_no_breaks(&Surface::read().rejected_settings());
}

#[test]
#[ignore = "slow"]
fn output_is_compatible() {
    let surface = Surface::read();
    let lab = Lab::new();
    assert_no_breaks(&surface.output.breaking_changes(&script::run(&lab, &surface.script)));
    assert_no_breaks(&schema::breaking_changes(&lab));
}

#[test]
fn stored_files_open() {
    RELEASES.iter().for_each(|commit| open_stored_files(&releases().join(commit)));
}

fn releases() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/releases")
}

#[track_caller]
fn assert_no_breaks(found: &[String]) {
    assert!(found.is_empty(), "incompatible changes: {found:#?}");
}

/// Runs a command and returns its error, if it fails.
fn rejection(lab: &Lab, line: &str) -> Option<String> {
    let run = lab.run(line);
    (run.code != Some(0)).then(|| format!("{line}: {}", run.stderr.trim()))
}

impl Surface {
    fn read() -> Self {
        serde_json::from_slice(&fs::read(releases().join("surface.json")).unwrap()).unwrap()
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
    let lab = Lab::new();
    for (files, line) in STORED {
        // The first release had no experiments.
        if files[0] != "part-1" || !release.ends_with("d697a66") {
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
