//! Records the surface and stored files of this build, for the next release.
//!
//! The surface is the part of the program that scripts can depend on. Commands, flags and settings
//! are read from the help, and everything else from the output of `script.txt`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{env, fs};

use super::{Output, STORED, Surface, open_stored_files, releases, schema, script};
use crate::harness::{Lab, finish};

/// A flag is recorded with the first of these values that it accepts.
const VALUES: &str = "1 4 info 1s 1% 1.1 1/2 2-3 flood on auto dot fixed everybody aligned quiet \
                      simulated push-sum message skip 127.0.0.1:7001 2@127.0.0.1:7002 \
                      comma 1,2 yes utf-8 now 50Mbit 1%/s paths-max=2 probes=3 ms shared . \
                      a=unused 1GiB";

/// How often the script runs for a release. Some events depend on timing, so only the output that
/// all runs share is recorded.
const RUNS: usize = 3;

/// Records `$GOSSIP_RECORD_RELEASE` in `releases`, or else in a temporary directory. Its surface
/// and schemas replace those of the release before.
#[test]
#[ignore = "slow"]
fn this_build_can_be_recorded() {
    let lab = Lab::new();
    // Outside a release, two runs are enough to test that runs are compared.
    let (directory, runs) = match env::var("GOSSIP_RECORD_RELEASE") {
        Ok(commit) => (releases().join(commit), RUNS),
        Err(_) => (lab.directory().join("record"), 2),
    };
    fs::create_dir(&directory).expect("a release is recorded only once");
    let new = record(&lab, &directory, runs);

    open_stored_files(&directory);
    // Commands and flags are parsed from the help. Check that its layout can still be parsed.
    let old = Surface::read();
    for command in old.commands.keys() {
        assert!(new.commands[command].iter().any(|flag| flag == "--help"), "{command}");
    }
    for flag in ["--num-nodes=1", "--foreground", "--json"] {
        assert!(new.commands["start-network"].iter().any(|found| found == flag), "{flag}");
    }
    for setting in ["--limit paths-max=", "--timing suspect-after="] {
        assert!(new.settings.iter().any(|found| found.starts_with(setting)), "{setting}");
    }
    let json = serde_json::to_string_pretty(&new).unwrap();
    fs::write(directory.with_file_name("surface.json"), json + "\n").unwrap();
}

/// Runs the script `runs` times, and writes the stored files to `directory`.
fn record(lab: &Lab, directory: &Path, runs: usize) -> Surface {
    let is_step = |line: &&str| !line.is_empty() && !line.starts_with('#');
    let script: Vec<_> =
        include_str!("script.txt").lines().filter(is_step).map(str::to_owned).collect();
    let mut output = script::run(lab, &script);
    for (step, &code) in &output.exits {
        assert!(matches!(code, 0 | 200) || step.starts_with('!'), "{step}: exit code {code}");
    }
    for _ in 1..runs {
        intersect(&mut output, &script::run(&Lab::new(), &script));
    }
    // Do not record usage errors (exit code 2), because a later release may give those command
    // lines a meaning. The exception is the step that is meant to stay invalid.
    output.exits.retain(|step, code| *code != 2 || step.contains("--no-such-option"));

    schema::record(lab, directory.parent().unwrap());
    for (files, _) in STORED {
        let copy = lab.tool("cp").arg("-r").args(files).arg(directory).spawn().unwrap();
        finish(copy).ok("copying stored files");
    }
    Surface { commands: commands(lab), settings: settings(lab), script, output }
}

/// Keeps only the names and fields that `other` has too.
fn intersect(output: &mut Output, other: &Output) {
    assert_eq!(output.exits, other.exits, "exit codes differ between runs");
    output.names.retain(|name| other.names.contains(name));
    output.fields.retain(|source, fields| {
        let Some(other_fields) = other.fields.get(source) else { return false };
        fields.intersect(other_fields);
        true
    });
}

/// Splits an indented table row of the help into its name and the rest.
fn table_row(line: &str) -> Option<(&str, &str)> {
    let (name, rest) = line.strip_prefix("  ")?.split_once("  ")?;
    let is_name = name.starts_with(char::is_lowercase) && !name.contains(' ');
    is_name.then_some((name, rest.trim_start()))
}

/// Maps each command in the help to its flags.
fn commands(lab: &Lab) -> BTreeMap<String, BTreeSet<String>> {
    let help = lab.ok("--help");
    let names =
        help.lines().filter_map(table_row).map(|(name, _)| name).filter(|name| *name != "help");
    let mut values = BTreeMap::new();
    names.map(|name| (name.to_owned(), flags(lab, name, &mut values))).collect()
}

/// Lists a command's flags. `values` caches the value that each flag accepted in an earlier
/// command, which is tried first.
fn flags(lab: &Lab, command: &str, values: &mut BTreeMap<String, &str>) -> BTreeSet<String> {
    let parse_flag = |line: &str| {
        let (indent, rest) = line.split_once("--")?;
        // Skip lines that merely mention a flag. On the flag's own line, `--name` follows either an
        // indent or a short flag such as `  -n, `.
        if !matches!(indent.as_bytes(), b"  " | b"      " | [b' ', b' ', b'-', _, b',', b' ']) {
            return None;
        }
        let (name, after) = rest.split_once([' ', '.', '[']).unwrap_or((rest, ""));
        // A flag that takes a value is followed by a placeholder such as `<NAME>`.
        if !after.starts_with(['<', '[']) {
            return Some(format!("--{name}"));
        }
        let is_valid =
            |value: &&str| lab.run(&format!("{command} --{name}={value} --help")).code == Some(0);
        let value = values.get(name).copied().into_iter().chain(VALUES.split(' ')).find(is_valid);
        let value =
            value.unwrap_or_else(|| panic!("add a value for `{command} --{name}` to VALUES"));
        values.insert(name.to_owned(), value);
        Some(format!("--{name}={value}"))
    };
    lab.ok(&format!("{command} --help")).lines().filter_map(parse_flag).collect()
}

/// Lists each limit and timing with its default, as in `--limit NAME=VALUE`.
fn settings(lab: &Lab) -> BTreeSet<String> {
    let (mut found, mut section_flag) = (BTreeSet::new(), None);
    for line in lab.ok("help limits").lines() {
        // A heading such as `(--limit NAME=VALUE)` says which flag the rows below it belong to.
        let is_heading = |flag: &&str| line.contains(&format!("({flag} NAME"));
        section_flag = ["--limit", "--timing"].into_iter().find(is_heading).or(section_flag);
        if let (Some(flag), Some((name, rest))) = (section_flag, table_row(line))
            && rest.starts_with(char::is_numeric)
        {
            found.insert(format!("{flag} {name}={}", rest.split(' ').next().unwrap()));
        }
    }
    found
}
