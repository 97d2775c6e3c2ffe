//! Runs the script of a release's record, and collects its exit codes, JSON fields, CSV columns and
//! metric names. `script.txt` explains the syntax of a step.

use std::fs::{self, File};
use std::process::Child;

use serde_json::Value;

use super::Output;
use crate::harness::{Lab, Lines, TEST_TIMEOUT, finish};
use crate::http;

/// The experiment file that steps refer to as `study.toml`.
const STUDY: &str = r#"topology = "circular"
num-nodes = 8
loss = ["0%", "10%"]
seeds = 2
[[expect]]
figure = "coverage"
at-least = "90%"
"#;

/// Runs the steps in order, and returns what they produced.
pub(super) fn run(lab: &Lab, steps: &[String]) -> Output {
    fs::write(lab.directory().join("study.toml"), STUDY).unwrap();
    fs::write(lab.directory().join("stdin"), "one\ntwo\n").unwrap();
    fs::write(lab.directory().join("tags.json"), r#"{"role":"db","zone":null}"#).unwrap();
    let (mut output, mut streams) = (Output::default(), Vec::new());
    for step in steps {
        let line = expand_ports(step.trim_start_matches("! "), lab.ports_origin());
        match line.split_once(' ') {
            Some(("&", line)) => streams.push(Stream::start(lab, line)),
            Some(("await", kind)) => streams.last_mut().unwrap().wait_for(kind),
            // The record of a release without metrics has this step, but starts no endpoint.
            Some(("scrape", _)) if !steps.iter().any(|step| step.contains("--metrics")) => {}
            Some(("scrape", port)) => output.names.extend(series(port)),
            Some(("http", line)) => {
                let status = run_request(lab, line, &mut output);
                output.exits.insert(step.clone(), status);
            }
            _ => {
                let code = run_command(lab, &line, &mut output);
                output.exits.insert(step.clone(), code);
            }
        }
    }
    for mut stream in streams {
        for event in stream.lines.so_far().iter().flat_map(|line| documents(line)) {
            let kind = event["event"].as_str().unwrap_or("None");
            let source = format!("{} event {kind}", stream.command);
            output.fields.entry(source).or_default().add(&event);
        }
    }
    output.names.extend(columns(lab));
    output
}

/// Replaces each `{N}` in a step with the port `origin + N`.
fn expand_ports(step: &str, origin: u16) -> String {
    let Some((before, rest)) = step.split_once('{') else { return step.to_owned() };
    let (offset, after) = rest.split_once('}').unwrap();
    format!("{before}{}{}", origin + offset.parse::<u16>().unwrap(), expand_ports(after, origin))
}

/// Runs a step of the form `COMMAND` or `COMMAND > FILE` with `--json`. Adds the fields that it
/// printed to `output`, and returns its exit code.
fn run_command(lab: &Lab, line: &str, output: &mut Output) -> i32 {
    let (line, file) = line.split_once(" > ").unwrap_or((line, "stdout"));
    let stdin = File::open(lab.directory().join("stdin")).unwrap();
    let run = finish(lab.command(line).arg("--json").stdin(stdin).spawn().unwrap());
    // The test runner shows this transcript after a failure.
    eprint!("$ gossip {line}\n{}", run.stderr);
    fs::write(lab.directory().join(file), &run.stdout).unwrap();
    for (source, text) in [(command_name(line), &run.stdout), ("errors".into(), &run.stderr)] {
        for document in documents(text) {
            output.fields.entry(source.clone()).or_default().add(&document);
        }
    }
    run.code.unwrap_or_else(|| panic!("{line}: killed by a signal"))
}

/// Runs a step of the form `PORT METHOD TARGET [< FILE] [> FILE]`. Adds the fields of the response
/// to `output`, and returns its status.
fn run_request(lab: &Lab, line: &str, output: &mut Output) -> i32 {
    let (port, line) = line.split_once(' ').unwrap();
    let (line, saved) = line.split_once(" > ").unwrap_or((line, "stdout"));
    let (line, body) = match line.split_once(" < ") {
        Some((line, file)) => (line, fs::read_to_string(lab.directory().join(file)).unwrap()),
        None => (line, String::new()),
    };
    let response = http::request(lab, port.parse().unwrap(), line, &body);
    let text = response.as_str().unwrap();
    fs::write(lab.directory().join(saved), text).unwrap();
    // That document has a comparison of its own.
    if saved != "openapi.json" {
        for document in documents(text) {
            output.fields.entry(line.to_owned()).or_default().add(&document);
        }
    }
    response.status_code.into()
}

fn command_name(line: &str) -> String {
    line.split(' ').next().unwrap().to_owned()
}

/// The lines of `text` that are JSON.
fn documents(text: &str) -> impl Iterator<Item = Value> {
    text.lines().filter_map(|line| serde_json::from_str(line).ok())
}

/// The names of the series at a metrics endpoint.
fn series(port: &str) -> Vec<String> {
    let request = minreq::get(format!("http://127.0.0.1:{port}/metrics"));
    let response = request.with_timeout(TEST_TIMEOUT.as_secs()).send().unwrap();
    let samples = response.as_str().unwrap().lines().filter(|line| !line.starts_with('#'));
    samples.filter_map(|line| Some(format!("series {}", line.split_once(['{', ' '])?.0))).collect()
}

/// Lists the columns of the CSV files in the working directory and the results folder `whole`.
fn columns(lab: &Lab) -> Vec<String> {
    let folders = [".", "whole"].map(|folder| fs::read_dir(lab.directory().join(folder)));
    let mut found = Vec::new();
    let existing_folders = folders.into_iter().filter_map(Result::ok);
    for entry in existing_folders.flatten().map(Result::unwrap) {
        let file = entry.file_name().into_string().unwrap();
        if file.ends_with(".csv") {
            let mut table = csv::Reader::from_path(entry.path()).unwrap();
            let headers = table.headers().unwrap();
            found.extend(headers.iter().map(|column| format!("column {column} of {file}")));
        }
    }
    found
}

/// A background command that prints events until it is dropped.
struct Stream {
    command: String,
    child: Child,
    lines: Lines,
}

impl Stream {
    fn start(lab: &Lab, line: &str) -> Self {
        let (reader, writer) = std::io::pipe().unwrap();
        let stdout = writer.try_clone().unwrap();
        let child = lab.command(line).arg("--json").stdout(stdout).stderr(writer).spawn().unwrap();
        let mut stream = Self { command: command_name(line), child, lines: Lines::of(reader) };
        // Its first line reports that it is ready.
        stream.lines.next(line);
        stream
    }

    /// Waits until the command has printed an event that matches `KIND` or `KIND NODE`.
    fn wait_for(&mut self, wanted: &str) {
        let matches = |event: Value| match wanted.split_once(' ') {
            Some((kind, node)) => {
                event["event"] == kind && event["node"].as_u64() == node.parse().ok()
            }
            None => event["event"] == wanted,
        };
        self.lines.until(wanted, |line| documents(line).any(matches));
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
