//! Checks the program against each release's record: commands, flags, settings, exit codes, JSON
//! fields, CSV columns, metrics and stored files. Names and types are compared, values are not.
//!
//! The surface is the part of the program that scripts can depend on. `releases/surface.json` has
//! that of all releases from 577b404 on. d697a66 contradicts them, and so has a record of its own. A
//! break is an incompatible change to the surface.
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

/// Limits whose defaults have risen. Every document and setting that was valid still is.
const RAISED_LIMITS: [&str; 2] = [
    "json.schema.json/$defs/Limits/properties/repair_replies_max/default is 16384, was 4096",
    "json.schema.json/$defs/Limits/properties/wanted_per_peer_max/default is 4096, was 256",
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

const RELEASES: [&str; 11] = [
    "d697a66", "577b404", "dc9e2ea", "9194e42", "e09dd798", "75a20af1", "9dce3985", "ef19f55b",
    "a8b69d2e", "3e25d850", "4b124732",
];

#[test]
#[ignore = "slow"]
fn commands_and_flags_are_accepted() {
    assert_breaks_eq(of_all_releases().rejected_flags(), &[]);
}

/// A new flag must not make the abbreviation of a released one ambiguous.
#[test]
#[ignore = "slow"]
fn abbreviated_flags_are_accepted() {
    let mut surface = of_all_releases();
    // The record comes from the help, which hides this alias.
    surface.commands.get_mut("start-network").unwrap().insert("--nodes=1".into());
    surface.commands.values_mut().for_each(|flags| *flags = abbreviations(flags));
    assert_breaks_eq(surface.rejected_flags(), &[]);
}

#[test]
#[ignore = "slow"]
fn limits_and_timings_are_accepted() {
    assert_breaks_eq(of_all_releases().rejected_settings(), &[]);
}

#[test]
#[ignore = "slow"]
fn output_is_compatible() {
    let surface = Surface::read(&releases());
    let lab = Lab::new();
    assert_breaks_eq(surface.output.breaking_changes(&script::run(&lab, &surface.script)), &[]);
    for commit in RELEASES {
        let mut changes = schema::breaking_changes(&lab, &releases().join(commit));
        changes.retain(|change| !RAISED_LIMITS.contains(&change.as_str()));
        assert_breaks_eq(changes, &[]);
    }
}

#[test]
#[ignore = "slow"]
fn output_is_compatible_with_d697a66() {
    let surface = Surface::read(&releases().join("d697a66"));
    let now = script::run(&Lab::new(), &surface.script);
    assert_breaks_eq(surface.output.breaking_changes(&now), &D697A66_DIFFERENCES);
}

#[test]
fn stored_files_open() {
    RELEASES.iter().for_each(|commit| open_stored_files(&releases().join(commit)));
}

fn releases() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/releases")
}

/// A record with the flags and settings of every release.
fn of_all_releases() -> Surface {
    let mut surface = Surface::read(&releases());
    surface.add_options(Surface::read(&releases().join("d697a66")));
    surface
}

/// Returns each prefix that only one of these flags has, with the value of that flag.
fn abbreviations(flags: &BTreeSet<String>) -> BTreeSet<String> {
    let names: BTreeSet<&str> = flags.iter().filter_map(|it| it.split('=').next()).collect();
    let is_unique = |prefix: &&str| names.iter().filter(|it| it.starts_with(prefix)).count() == 1;

    let mut all = BTreeSet::new();
    for flag in flags {
        let (name, value) = flag.split_at(flag.find('=').unwrap_or(flag.len()));
        let prefixes = ("--x".len()..name.len()).map(|end| &name[..end]).filter(is_unique);
        all.extend(prefixes.map(|prefix| format!("{prefix}{value}")));
    }
    all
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

    /// Adds the flags and settings of another record.
    fn add_options(&mut self, other: Self) {
        for (command, flags) in other.commands {
            self.commands.entry(command).or_default().extend(flags);
        }
        self.settings.extend(other.settings);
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
