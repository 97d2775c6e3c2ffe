//! The transcripts in the documentation run as written, and its links and paths exist.
//!
//! A transcript is a block fenced as `console`. Its commands run in order, and must print what
//! stands there. Parts that differ from run to run are not compared: seeds, times, pids, and the nodes
//! on a path (its hops are). A line `...` stands for any lines. Ports are the lab's own, shown as if
//! from 7000.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::harness::{Lab, PATIENCE, example, finish, path_to_program};
use gossip_node::runtime::clock;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read(document: &str) -> String {
    fs::read_to_string(root().join(document)).unwrap()
}

/// The files in `docs`.
fn in_docs() -> Vec<PathBuf> {
    let entries = fs::read_dir(root().join("docs")).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

/// Every document, by its path from the root of the repository.
fn documents() -> Vec<String> {
    let is_document = |path: &PathBuf| path.extension().is_some_and(|ending| ending == "md");
    let in_docs = in_docs().into_iter().filter(is_document);
    let others =
        ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "protocol/README.md", "scripts/README.md"];
    let below = |path: PathBuf| path.strip_prefix(root()).unwrap().to_str().unwrap().to_owned();
    in_docs.map(below).chain(others.map(str::to_owned)).collect()
}

/// A command and the lines that it is said to print.
struct Step {
    command: String,
    output: Vec<String>,
}

/// The steps of all blocks of a document that are fenced as `console`.
fn steps(document: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let mut within = false;
    for line in document.lines() {
        if line.starts_with("```") {
            within = line == "```console";
        } else if within && let Some(command) = line.strip_prefix("$ ") {
            steps.push(Step { command: command.into(), output: Vec::new() });
        } else if within && let Some(step) = steps.last_mut() {
            step.output.push(line.into());
        }
    }
    steps
}

/// Runs a command line as it stands, on the lab's ports; gives what it prints on either way out.
fn run(lab: &Lab, line: &str) -> Vec<String> {
    let origin = lab.ports_origin();
    // The program of the tutorial on custom strategies.
    let own = line.strip_prefix("hush ").map(|rest| format!("gossip {rest}"));
    let line = own
        .as_deref()
        .unwrap_or(line)
        .replace("gossip start-network", &format!("gossip start-network --ports-origin {origin}"));
    let program = own.map(|_| format!("'{}'", example("hush").display()));
    let script = program.map_or(line.clone(), |program| line.replacen("gossip", &program, 1));
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("exec 2>&1; {script}")]).current_dir(lab.directory());
    shell.env("PATH", path_to_program()).env("XDG_STATE_HOME", lab.state_home()).env("TZ", "UTC");
    shell.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let said = finish(shell.spawn().unwrap()).stdout;
    // A study prints no ports, and any of its figures may equal one.
    let is_study = ["simulate", "compare-strategies", "run-experiment", "merge-results"]
        .iter()
        .any(|command| line.contains(&format!("gossip {command}")));
    let said = if is_study { said } else { with_ports_from_7000(&said, origin) };
    said.lines().map(str::to_owned).collect()
}

fn is_seeded(command: &str) -> bool {
    command.contains("--seed")
        && [
            "gossip simulate",
            "gossip compare-strategies",
            "hush simulate",
            "hush compare-strategies",
        ]
        .iter()
        .any(|it| command.contains(it))
}

/// Replaces the lab's ports, but not the same digits within a longer number.
fn with_ports_from_7000(text: &str, origin: u16) -> String {
    let runs = text.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    let shown = |run: &[u8]| {
        let run = std::str::from_utf8(run).unwrap();
        let offset = run.parse::<u16>().ok().and_then(|port| port.checked_sub(origin));
        offset.filter(|it| *it < 64).map_or(run.to_owned(), |it| (7000 + it).to_string())
    };
    runs.map(shown).collect()
}

#[test]
fn only_whole_port_numbers_are_replaced() {
    let shown = with_ports_from_7000("127.0.0.1:28844 ➜ 288446 bytes, 128801", 28_800);
    assert_eq!(shown, "127.0.0.1:7044 ➜ 288446 bytes, 128801");
}

/// A line without what differs from run to run. Nothing differs in a seeded simulation.
fn comparable(line: &str, is_seeded: bool) -> String {
    if is_seeded {
        return line.trim_end().to_owned();
    }
    let digits = |word: &str| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit());
    if line.contains('➜') && !line.contains('{') {
        // How far a copy went is certain; which of two ways was faster is not.
        return line.rsplit("  ").next().unwrap_or_default().to_owned();
    }
    if ["  with payload ", "relative message redundancy "].iter().any(|row| line.starts_with(row)) {
        // It depends on which copies cross.
        return line.split("  ").next().unwrap_or_default().to_owned();
    }
    if line.starts_with('{') {
        return comparable_json(serde_json::from_str(line).unwrap()).to_string();
    }
    let mut words: Vec<String> = Vec::new();
    for word in line.split_whitespace() {
        let before = words.last().map_or("", String::as_str);
        let plain = word.trim_end_matches(',');
        let moment =
            word.len() > 5 && word.contains([':', '-']) && !word.contains(char::is_alphabetic);
        let moment = moment && word.starts_with(|c: char| c.is_ascii_digit() || c == '+');
        let varies = (before == "seed" && digits(plain))
            || (before.starts_with("127.0.0.1:") && digits(word))
            || (word.starts_with('+') && word[1..].parse::<f64>().is_ok())
            || (before == "#" && ["µs", "ms", "s"].contains(&word))
            || (moment && !word.starts_with("127."));
        words.push(if varies { "#".into() } else { word.into() });
    }
    words.join(" ")
}

fn comparable_json(mut value: serde_json::Value) -> serde_json::Value {
    match &mut value {
        serde_json::Value::Object(fields) => {
            for (name, field) in fields {
                let varies =
                    ["sent_at", "received_at", "started_at", "latency_us", "hops", "seed", "pid"];
                *field = match varies.contains(&name.as_str()) {
                    true => "#".into(),
                    false => comparable_json(field.take()),
                };
            }
        }
        serde_json::Value::Array(items) => {
            for item in items {
                *item = comparable_json(item.take());
            }
        }
        _ => {}
    }
    value
}

/// Whether what was said is what is written, where `...` stands for any lines.
fn matches(said: &[String], written: &[String], is_seeded: bool) -> bool {
    match (said, written) {
        ([], []) => true,
        (_, [any, written @ ..]) if any == "..." => {
            (0..=said.len()).any(|skipped| matches(&said[skipped..], written, is_seeded))
        }
        ([said, others @ ..], [line, written @ ..]) => {
            comparable(said, is_seeded) == comparable(line, is_seeded)
                && matches(others, written, is_seeded)
        }
        _ => false,
    }
}

/// Waits until all that was sent has arrived, so that the next command shows all of it.
fn await_acknowledgements(lab: &Lab) {
    lab.until("show-network", |said| {
        let totals = &said["totals"];
        let counters = &totals["counters"];
        let everywhere = said["nodes"].as_array().unwrap().iter().all(|node| {
            node["message_count"].is_null() || node["message_count"] == counters["accepted"]
        });
        everywhere && counters["rumors_sent"] == counters["rumors_received"]
    });
}

/// Nodes take seconds to notice these. Who reads a document and types it gets what it shows only if it says to
/// wait, with `sleep`.
const NOTICED_LATE: [&str; 2] = ["heal-network", "kill-node"];

/// Runs the transcripts of a document, of which there are at least so many commands.
#[track_caller]
fn runs_as_written(document: &str, commands_min: usize) {
    let lab = Lab::new();
    let text = read(document);
    // Files that its reader is to write: `# NAME.toml` is their first line.
    for block in text.split("```toml\n# ").skip(1) {
        let (name, file) = block.split_once('\n').unwrap();
        fs::write(lab.directory().join(name), file.split("```").next().unwrap()).unwrap();
    }
    let steps = steps(&text);
    assert!(steps.len() >= commands_min, "{document} shows {} commands", steps.len());
    let mut is_late = false;
    for Step { command, output } in steps {
        // Nodes take a moment to notice things; looking again changes nothing.
        let looks = ["get-messages", "list-", "show-", "status", "trace-"]
            .iter()
            .any(|verb| command.contains(verb));
        is_late |= NOTICED_LATE.iter().any(|verb| command.contains(verb));
        if looks && std::mem::take(&mut is_late) {
            assert!(command.starts_with("sleep "), "{document} has to wait before `{command}`");
        }
        let deadline = clock::now().monotonic + PATIENCE / 3;
        loop {
            let said = run(&lab, &command);
            if matches(&said, &output, is_seeded(&command)) {
                break;
            }
            assert!(
                looks && !command.contains("unread") && clock::now().monotonic < deadline,
                "$ {command}\nprints\n{}\n\nand {document} says\n{}",
                said.join("\n"),
                output.join("\n"),
            );
        }
        let faults = || lab.json("list-faults")["faults"].as_array().unwrap().len();
        if command.contains("send-message") && output.len() == 1 && faults() == 0 {
            await_acknowledgements(&lab);
        }
    }
    lab.until_empty();
}

#[test]
fn the_readme_runs_as_written() {
    runs_as_written("README.md", 8);
}

#[test]
fn the_tour_runs_as_written() {
    runs_as_written("docs/tour.md", 40);
}

#[test]
fn the_page_on_deployment_runs_as_written() {
    runs_as_written("docs/deployment.md", 1);
}

#[test]
fn the_page_on_topologies_runs_as_written() {
    runs_as_written("docs/topologies.md", 1);
}

#[test]
fn the_page_on_the_simulator_runs_as_written() {
    runs_as_written("docs/simulator.md", 4);
}

#[test]
fn the_page_on_workloads_runs_as_written() {
    runs_as_written("docs/workloads.md", 1);
}

#[test]
fn the_page_on_comparisons_runs_as_written() {
    runs_as_written("docs/comparison.md", 1);
}

#[test]
fn the_page_on_experiments_runs_as_written() {
    runs_as_written("docs/experiments.md", 5);
}

#[test]
fn the_page_on_aggregation_runs_as_written() {
    runs_as_written("docs/aggregation.md", 6);
}

#[test]
fn the_exercises_run_as_written() {
    runs_as_written("docs/exercises.md", 18);
}

#[test]
fn the_tutorial_on_strategies_runs_as_written() {
    runs_as_written("docs/custom-strategy.md", 6);
}

#[test]
fn the_tutorial_on_strategies_shows_its_whole_example() {
    let example = read("examples/hush.rs");
    assert!(example.lines().count() < 80);
    assert!(read("docs/custom-strategy.md").contains(&format!("```rust\n{example}```")));
}

#[test]
fn every_command_is_shown() {
    let command = <gossip::cli::Cli as clap::CommandFactory>::command();
    let names: Vec<&str> = command.get_subcommands().map(clap::Command::get_name).collect();
    assert!(names.len() > 30, "{names:?}");
    let shown: String = documents().iter().map(|document| read(document)).collect();
    for name in names {
        assert!(shown.contains(&format!("gossip {name}")), "no document shows {name}");
    }
}

/// The name by which a heading is linked to.
fn anchor(heading: &str) -> String {
    let heading = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = heading.chars().filter(|c| c.is_alphanumeric() || "-_ ".contains(*c));
    kept.map(|c| if c == ' ' { '-' } else { c }).collect()
}

/// What a document links to, and the pictures it shows.
fn targets(text: &str) -> Vec<String> {
    let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    let pictures = text.split("src=\"").skip(1).filter_map(|rest| rest.split('"').next());
    links.chain(pictures).filter(|to| !to.starts_with("http")).map(str::to_owned).collect()
}

#[test]
fn every_link_leads_somewhere() {
    for document in documents() {
        for target in targets(&read(&document)) {
            let (path, heading) = target.split_once('#').unwrap_or((&target, ""));
            let from = root().join(&document);
            let to = if path.is_empty() { from } else { from.parent().unwrap().join(path) };
            assert!(to.exists(), "{document} links to {target}");
            if !heading.is_empty() {
                let text = fs::read_to_string(&to).unwrap();
                let headings = text.lines().filter(|line| line.starts_with('#')).map(anchor);
                assert!(headings.into_iter().any(|found| found == heading), "{document}: {target}");
            }
        }
    }
}

/// A path in a document, such as `src/cli.rs`, is one of a file or a folder.
#[test]
fn every_path_exists() {
    let places = [
        "benches/",
        "deploy/",
        "docs/",
        "experiments/",
        "fuzz/",
        "node/",
        "protocol/",
        "sim/",
        "scripts/",
        "src/",
        "tests/",
    ];
    for document in documents() {
        let text = read(&document);
        let spans = text.split('`').skip(1).step_by(2).filter(|span| !span.contains(' '));
        for path in spans.filter(|span| places.iter().any(|place| span.starts_with(place))) {
            assert!(root().join(path).exists(), "{document} speaks of {path}");
        }
    }
}

#[test]
fn the_index_lists_every_document_and_every_picture_is_shown() {
    let index = targets(&read("README.md"));
    let all: Vec<String> =
        documents().iter().flat_map(|document| targets(&read(document))).collect();
    for path in in_docs() {
        let name = path.file_name().unwrap().to_str().unwrap();
        let is_document = name.ends_with(".md");
        let is_listed = !is_document || index.contains(&format!("docs/{name}"));
        assert!(is_listed, "README.md does not list {name}");
        assert!(is_document || all.iter().any(|to| to.ends_with(name)), "{name} is shown nowhere");
    }
}

/// What `scripts/pictures` puts into documents is there.
#[test]
fn the_run_of_the_pictures_is_shown() {
    for (document, name) in [("docs/tour.md", "trace"), ("docs/wireshark.md", "dissected")] {
        let text = read(document);
        let (_, from) = text.split_once(&format!("<!-- {name} -->\n```text\n")).unwrap();
        let (shown, _) = from.split_once(&format!("```\n<!-- /{name} -->")).unwrap();
        assert!(shown.lines().count() > 20, "{document} shows no {name}");
    }
}

#[test]
fn the_document_names_the_version_of_the_control_protocol() {
    let document = include_str!("../../docs/wire-format.md");
    let (_, section) = document.split_once("## Control port").unwrap();
    let version = gossip_node::control::VERSION.to_string();
    assert!(section.split(|c: char| !c.is_ascii_digit()).any(|it| it == version), "{version}");
}
