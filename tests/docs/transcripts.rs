//! The transcripts in the documentation run as written, and its links and paths exist.
//!
//! A transcript is a block fenced as `console`. Its commands run in order and must print the lines
//! shown. Values that vary between runs are ignored: seeds, times, pids, the order of a message's
//! paths, the nodes on a path (but not its hop count), and a consumer's lag in time. A line `...`
//! matches any number of lines. Each test has its own ports, so they are renumbered in the output to
//! start at 7000, as in the documents.

use std::fs;
use std::path::Path;

use crate::harness::{Lab, TEST_TIMEOUT, example, finish, path_to_program};
use gossip_node::runtime::clock;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read(document: &str) -> String {
    fs::read_to_string(root().join(document)).unwrap()
}

/// The pages in the manual's index and the other documents, by their paths from the root.
fn documents() -> Vec<String> {
    let links = targets(&read("docs/README.md"));
    let pages = links.iter().filter(|to| to.ends_with(".md") && !to.starts_with("../"));
    let others = [
        "README.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "SECURITY.md",
        "benches/README.md",
        "deploy/README.md",
        "docs/README.md",
        "experiments/results.md",
        "node/README.md",
        "protocol/README.md",
        "scripts/README.md",
        "sim/README.md",
        "tests/README.md",
        "tests/compat/README.md",
    ];
    pages.map(|page| format!("docs/{page}")).chain(others.map(str::to_owned)).collect()
}

/// A command and its expected output.
struct Step {
    command: String,
    output: Vec<String>,
}

/// The pages that a reader follows in order, so that the commands in their `sh` blocks run too.
/// A `bash` block is a whole script, which `recipes.rs` runs.
const TUTORIALS: [&str; 3] =
    ["docs/learn/tour.md", "docs/learn/exercises.md", "docs/study/custom-strategy.md"];

/// Commands in those blocks that take too long for a test. They leave no network running.
const SLOW: [&str; 2] = ["cargo ", "--world both"];

/// Parses a document's `console` blocks, and a tutorial's other commands, which must succeed.
fn steps(document: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let mut in_transcript = false;
    let mut in_script = false;
    for line in read(document).lines() {
        if line.starts_with("```") {
            in_transcript = line == "```console";
            in_script = line == "```sh" && TUTORIALS.contains(&document);
        } else if in_script && !SLOW.iter().any(|part| line.contains(part)) {
            let output = vec!["...".into(), "succeeded".into()];
            steps.push(Step { command: format!("{line} && echo succeeded"), output });
        } else if in_transcript && let Some(command) = line.strip_prefix("$ ") {
            steps.push(Step { command: command.into(), output: Vec::new() });
        } else if in_transcript && let Some(step) = steps.last_mut() {
            step.output.push(line.into());
        }
    }
    steps
}

/// Runs a command line on the lab's ports, and returns its stdout and stderr, interleaved.
fn run(lab: &Lab, line: &str) -> Vec<String> {
    let origin = lab.ports_origin();
    // `hush` is the example program of the custom strategy tutorial, and has the same commands.
    // Treat it as `gossip` here, and substitute its path once the ports have been added.
    let (line, is_hush) = match line.strip_prefix("hush ") {
        Some(arguments) => (format!("gossip {arguments}"), true),
        None => (line.to_owned(), false),
    };
    let line = line
        .replace("gossip start-network", &format!("gossip start-network --ports-origin {origin}"));
    let script = if is_hush {
        line.replacen("gossip", &format!("'{}'", example("hush").display()), 1)
    } else {
        line.clone()
    };
    let mut shell = lab.tool("sh");
    shell.args(["-c", &format!("exec 2>&1; {script}")]).env("PATH", path_to_program());
    let actual = finish(shell.spawn().unwrap()).stdout;
    // Simulations print no ports, but a result could be mistaken for one.
    let is_simulation = ["simulate", "compare-strategies", "run-experiment", "merge-results"]
        .iter()
        .any(|command| line.contains(&format!("gossip {command}")));
    let actual = if is_simulation { actual } else { with_ports_from_7000(&actual, origin) };
    actual.lines().map(str::to_owned).collect()
}

/// Whether a command is a simulation with a fixed seed, whose output is the same in every run.
fn is_seeded(command: &str) -> bool {
    let simulations = [
        "gossip simulate",
        "gossip compare-strategies",
        "hush simulate",
        "hush compare-strategies",
    ];
    command.contains("--seed") && simulations.iter().any(|it| command.contains(it))
}

/// Renumbers the lab's ports to start at 7000. The same digits within a longer number are kept.
fn with_ports_from_7000(text: &str, origin: u16) -> String {
    // Split the text into alternating chunks of digits and of other characters. A number counts as
    // a port if it is less than 64 above `origin`.
    let chunks = text.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    let renumber = |chunk: &[u8]| {
        let chunk = std::str::from_utf8(chunk).unwrap();
        let offset = chunk.parse::<u16>().ok().and_then(|port| port.checked_sub(origin));
        offset.filter(|it| *it < 64).map_or(chunk.to_owned(), |it| (7000 + it).to_string())
    };
    chunks.map(renumber).collect()
}

#[test]
fn only_whole_port_numbers_are_replaced() {
    let shown = with_ports_from_7000("127.0.0.1:28844 ➜ 288446 bytes, 128801", 28_800);
    assert_eq!(shown, "127.0.0.1:7044 ➜ 288446 bytes, 128801");
}

/// Masks the values in a line that vary between runs, mostly by replacing them with `#`. A seeded
/// simulation has no such values.
fn normalise(line: &str, is_seeded: bool) -> String {
    if is_seeded {
        return line.trim_end().to_owned();
    }
    let is_number = |word: &str| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit());
    if line.contains('➜') && !line.contains('{') {
        // The line shows a path. Keep only its last column, the hop count, because scheduling
        // decides which of two paths is faster.
        return line.rsplit("  ").next().unwrap_or_default().to_owned();
    }
    if ["  with payload ", "relative message redundancy "].iter().any(|row| line.starts_with(row)) {
        // Keep only the row's label, because its values depend on which copies cross in flight.
        return line.trim_start().split("  ").next().unwrap_or_default().to_owned();
    }
    if line.starts_with('{') {
        return normalise_json(serde_json::from_str(line).unwrap()).to_string();
    }
    let mut words: Vec<String> = Vec::new();
    for word in line.split_whitespace() {
        let previous = words.last().map_or("", String::as_str);
        let without_comma = word.trim_end_matches(',');
        let is_seed = previous == "seed" && is_number(without_comma);
        // In tables, a pid follows the node's address.
        let is_pid = previous.starts_with("127.0.0.1:") && is_number(word);
        let is_latency = word.starts_with('+') && word[1..].parse::<f64>().is_ok();
        // The number before the unit has already been masked.
        let is_latency_unit = previous == "#" && ["µs", "ms", "s"].contains(&word);
        // Such as `2026-07-31`, `14:03:22` or `+00:00`, but not an address.
        let is_date_or_time = word.len() > 5
            && word.contains([':', '-'])
            && !word.contains(char::is_alphabetic)
            && word.starts_with(|c: char| c.is_ascii_digit() || c == '+')
            && !word.starts_with("127.");
        // In a row of `list-consumers`, the lag in time follows the number of messages.
        let is_lag = ["message", "messages"].contains(&previous)
            && line.contains(&format!("{previous}  "))
            && word.parse::<f64>().is_ok();
        let varies =
            is_seed || is_pid || is_latency || is_latency_unit || is_date_or_time || is_lag;
        words.push(if varies { "#".into() } else { word.into() });
    }
    words.join(" ")
}

/// Replaces the values of the fields that vary between runs with `#`, at any depth.
fn normalise_json(mut value: serde_json::Value) -> serde_json::Value {
    match &mut value {
        serde_json::Value::Object(fields) => {
            for (name, field) in fields {
                let varies =
                    ["sent_at", "received_at", "started_at", "latency_us", "hops", "seed", "pid"];
                *field = match varies.contains(&name.as_str()) {
                    true => "#".into(),
                    false => normalise_json(field.take()),
                };
            }
        }
        serde_json::Value::Array(items) => {
            for item in items {
                *item = normalise_json(item.take());
            }
        }
        _ => {}
    }
    value
}

/// Sorts each message's paths by their hop counts, because scheduling decides which arrives first.
fn with_sorted_paths(lines: &[String]) -> Vec<String> {
    let hop_count = |line: &String| {
        let (_, last_column) = line.strip_prefix("    ")?.rsplit_once("  (")?;
        last_column.split_once(" hop")?.0.parse::<u32>().ok()
    };

    let mut lines = lines.to_vec();
    for paths in lines.split_mut(|line| hop_count(line).is_none()) {
        paths.sort_by_key(hop_count);
    }
    lines
}

/// Compares output with a transcript, in which `...` matches any number of lines.
fn matches(actual: &[String], expected: &[String], is_seeded: bool) -> bool {
    match (actual, expected) {
        ([], []) => true,
        (_, [wildcard, expected @ ..]) if wildcard == "..." => {
            (0..=actual.len()).any(|skipped| matches(&actual[skipped..], expected, is_seeded))
        }
        ([actual_line, actual_rest @ ..], [expected_line, expected_rest @ ..]) => {
            normalise(actual_line, is_seeded) == normalise(expected_line, is_seeded)
                && matches(actual_rest, expected_rest, is_seeded)
        }
        _ => false,
    }
}

/// Waits until every running node has all messages, and no copy (a *rumor* in the counters) is in
/// flight. The next command then sees the final state.
fn await_all_copies(lab: &Lab) {
    lab.until("show-network", |network| {
        let totals = &network["totals"];
        let counters = &totals["counters"];
        let all_delivered = network["nodes"].as_array().unwrap().iter().all(|node| {
            node["message_count"].is_null() || node["message_count"] == counters["accepted"]
        });
        all_delivered && counters["rumors_sent"] == counters["rumors_received"]
    });
}

/// Commands whose effect takes seconds to appear. The next query in a transcript must start with
/// `sleep`, or a reader who types it would see different output.
const DELAYED_EFFECT: [&str; 2] = ["heal-network", "kill-node"];

/// Runs a document's transcripts. They must have at least `commands_min` commands, so that the test
/// cannot pass by finding none.
#[track_caller]
fn check_transcripts(document: &str, commands_min: usize) {
    let lab = Lab::new();
    let text = read(document);
    // Create the files that the reader would: TOML blocks whose first line is `# NAME.toml`.
    for block in text.split("```toml\n# ").skip(1) {
        let (name, file) = block.split_once('\n').unwrap();
        fs::write(lab.directory().join(name), file.split("```").next().unwrap()).unwrap();
    }
    let steps = steps(document);
    assert!(steps.len() >= commands_min, "{document} shows {} commands", steps.len());
    let mut needs_sleep = false;
    for Step { command, output } in steps {
        // Queries are retried until the nodes have caught up.
        let is_query = ["get-messages", "list-", "show-", "status", "trace-"]
            .iter()
            .any(|verb| command.contains(verb));
        needs_sleep |= DELAYED_EFFECT.iter().any(|verb| command.contains(verb));
        needs_sleep &= !command.contains("stop-network");
        if is_query && needs_sleep {
            needs_sleep = false;
            assert!(command.starts_with("sleep "), "{document} has to wait before `{command}`");
        }
        // A query for unread messages marks them as read, so it cannot be retried.
        let may_retry = is_query && !command.contains("unread");
        let deadline = clock::now().monotonic + TEST_TIMEOUT;
        let expected = with_sorted_paths(&output);
        loop {
            let actual = run(&lab, &command);
            if matches(&with_sorted_paths(&actual), &expected, is_seeded(&command)) {
                break;
            }
            assert!(
                may_retry && clock::now().monotonic < deadline,
                "$ {command}\nprints\n{}\n\nand {document} says\n{}",
                actual.join("\n"),
                output.join("\n"),
            );
        }
        // After a successful send, which prints only its id, wait for the message to spread. Do not
        // wait under faults, because some copies may then never arrive.
        let faults = || lab.json("list-faults")["faults"].as_array().unwrap().len();
        if command.contains("send-message") && output.len() == 1 && faults() == 0 {
            await_all_copies(&lab);
        }
    }
    lab.until_empty();
}

#[test]
fn readme_transcripts() {
    check_transcripts("README.md", 8);
}

#[test]
#[ignore = "needs Graphviz"]
fn tour_transcripts() {
    check_transcripts("docs/learn/tour.md", 40);
}

#[test]
fn consumers_transcripts() {
    check_transcripts("docs/embed/consumers.md", 10);
}

#[test]
fn deployment_transcripts() {
    check_transcripts("docs/operate/deployment.md", 1);
}

#[test]
fn topologies_transcripts() {
    check_transcripts("docs/study/topologies.md", 1);
}

#[test]
#[ignore = "slow"]
fn simulator_transcripts() {
    check_transcripts("docs/study/simulator.md", 4);
}

#[test]
#[ignore = "slow"]
fn strategies_transcripts() {
    check_transcripts("docs/study/strategies.md", 6);
}

#[test]
#[ignore = "slow"]
fn experiments_transcripts() {
    check_transcripts("docs/study/experiments.md", 6);
}

#[test]
#[ignore = "slow"]
fn exercises_transcripts() {
    check_transcripts("docs/learn/exercises.md", 22);
}

#[test]
#[ignore = "slow"]
fn custom_strategy_transcripts() {
    check_transcripts("docs/study/custom-strategy.md", 6);
}

#[test]
fn tutorial_includes_hush_example() {
    let example = read("examples/hush.rs");
    assert!(read("docs/study/custom-strategy.md").contains(&format!("```rust\n{example}```")));
}

#[test]
fn every_command_is_documented() {
    let command = <gossip::internals::Cli as clap::CommandFactory>::command();
    let names: Vec<&str> = command.get_subcommands().map(clap::Command::get_name).collect();
    assert!(names.len() > 30, "{names:?}");
    let shown: String = documents().iter().map(|document| read(document)).collect();
    for name in names {
        assert!(shown.contains(&format!("gossip {name}")), "no document shows {name}");
    }
}

/// The URL fragment of a heading.
fn anchor(heading: &str) -> String {
    let heading = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = heading.chars().filter(|c| c.is_alphanumeric() || "-_ ".contains(*c));
    kept.map(|c| if c == ' ' { '-' } else { c }).collect()
}

/// The targets of a document's relative links and images.
fn targets(text: &str) -> Vec<String> {
    let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    let pictures = text.split("src=\"").skip(1).filter_map(|rest| rest.split('"').next());
    links.chain(pictures).filter(|to| !to.starts_with("http")).map(str::to_owned).collect()
}

#[test]
fn links_resolve() {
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

/// Checks the repository paths in code spans, such as `src/cli.rs`.
#[test]
fn mentioned_paths_exist() {
    let directories = [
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
        // Every second part between backticks is a code span.
        let spans = text.split('`').skip(1).step_by(2).filter(|span| !span.contains(' '));
        for path in spans.filter(|span| directories.iter().any(|it| span.starts_with(it))) {
            assert!(root().join(path).exists(), "{document} mentions the missing path {path}");
        }
    }
}

/// `scripts/pictures` inserts sample output between two HTML comments. Each sample must be there.
#[test]
fn generated_samples_are_present() {
    for (document, name) in
        [("docs/learn/tour.md", "trace"), ("docs/learn/wireshark.md", "dissected")]
    {
        let text = read(document);
        let (_, from) = text.split_once(&format!("<!-- {name} -->\n```text\n")).unwrap();
        let (shown, _) = from.split_once(&format!("```\n<!-- /{name} -->")).unwrap();
        assert!(shown.lines().count() > 20, "{document} shows no {name}");
    }
}

#[test]
fn control_protocol_version_is_documented() {
    let document = include_str!("../../docs/internals/wire-format.md");
    let (_, section) = document.split_once("## Control port").unwrap();
    let version = gossip_node::control::VERSION.to_string();
    assert!(section.split(|c: char| !c.is_ascii_digit()).any(|it| it == version), "{version}");
}
