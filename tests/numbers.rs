//! What documents say in numbers is what the program does: limits, times and sizes in their prose are those
//! of the constants and options that they speak of. Tables of options are `tests/readme.rs`' business,
//! and the bytes of datagrams that of `tests/wire.rs`.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use gossip_protocol::{Limits, Timing};
use serde_json::Value;

/// The documents; for each, words in which `{}` stands for a number, and what each number is: a constant,
/// with its file where several have the name, or an option; `4*` takes it four times, and `~` is for "some".
const STATED: &[(&str, &[(&str, &str)])] = &[
    ("README.md", &[("up to {} messages or {}.", "messages-max, retained-bytes-max")]),
    ("CONTRIBUTING.md", &[("at most {} lines a file", "tidy.rs:LINES_MAX")]),
    ("CHANGELOG.md", &[("`shuffle-interval` is {} by default", "shuffle-interval")]),
    (
        "docs/architecture.md",
        &[
            ("four times the variation, or {} more", "ack-timeout-min"),
            ("The next {} copies are watched so", "WATCHED_AFTER_LOSS"),
            ("It halves the window | {} are over since", "BACK_PRESSURE_FOR"),
            ("no frame tells others | {} are over", "BACK_PRESSURE_FOR"),
            ("a small window: {} messages of {}, by default", "FIRST, in-flight-max"),
            ("It becomes small again after {} in which nobody", "REST"),
            ("asks all nodes to accept nothing for {}:", "BACK_PRESSURE_FOR"),
            ("until it is suspected, some {} later", "~suspect-after"),
            ("After {} it hands one to `Node::send_anyway`", "admission.rs:PATIENCE"),
            ("theirs, and {} random others", "sample-max"),
            ("silent for {} is suspected, and probed {} times", "suspect-after, probes"),
            ("but probed {} times as long", "LINK_PROBES_FACTOR"),
            ("has not shown in {} that it hears this node", "suspect-after"),
            ("Each node keeps {} others", "sample-max"),
            ("the two nodes meet again {} later", "APART_FOR"),
        ],
    ),
    (
        "docs/metrics.md",
        &[
            ("serves {} connections", "exporter.rs:CONNECTIONS_MAX"),
            ("may have {} and take {}.", "exporter.rs:REQUEST_BYTES_MAX, exporter.rs:TIMEOUT"),
        ],
    ),
    (
        "docs/hosts.md",
        &[
            ("is asked again, for {}.", "first-contact-timeout"),
            ("share datagrams of up to {}, which", "REMOTE_BYTES_MAX"),
        ],
    ),
    (
        "docs/limits.md",
        &[
            ("To other hosts {} are the most", "REMOTE_BYTES_MAX"),
            ("After {} of waiting, one text", "admission.rs:PATIENCE"),
            ("but of {} at most where the receiver", "REMOTE_BYTES_MAX"),
            ("(`--relays`) | 1 to {} |", "RELAYS_MAX"),
            ("a UDP payload | {} |", "UDP_PAYLOAD_BYTES_MAX"),
            ("`text-bytes-max` is at most {} |", "config.rs:TEXT_BYTES_MAX"),
            ("control frames sent at once | {} |", "CONTROL_BYTES_MAX"),
            (
                "have not shown the network's token | {}, up to {} each",
                "STRANGERS_MAX, 2*HELLO_TIMEOUT",
            ),
            ("and are {} or more", "config.rs:INTERVAL_MIN"),
            ("a frame on the control port | {} |", "FRAME_BYTES_MAX"),
            (
                "wait for the socket loop | {} | a command waits up to {} for a place",
                "COMMANDS_MAX, ANSWER_TIMEOUT",
            ),
            ("texts of one request | {} |", "admission.rs:TEXTS_MAX"),
            ("were silent for {} go (for {}, while", "KEPT_MIN, KEPT_IF_ROOM"),
            ("of which the older must be {} old", "4*suspect-after"),
            ("wait for a session | {} for each peer, for {} |", "waiting.rs:BYTES_MAX, TIME_MAX"),
            ("answers to handshakes at once | {} |", "REPLIES_MAX"),
            (
                "out of order | by {} datagrams, and by {} |",
                "64*replay_window.rs:WORDS + -64, OVERTAKEN_MAX",
            ),
            ("one subscriber | {}, and {} of text", "EVENTS_MAX, subscribers.rs:TEXT_BYTES_MAX"),
            ("that watch each other | {} |", "FULL_WATCHED_MAX"),
            ("faults in force | {} |", "FAULTS_MAX"),
            ("the log of a launched node | {} |", "LOG_BYTES_MAX"),
        ],
    ),
    (
        "docs/security.md",
        &[
            ("did not overtake it more than {} ago", "2*OVERTAKEN_MAX"),
            ("a session that was left ends {} later", "OVER_AFTER"),
            ("or after {} of silence between two nodes", "suspect-after"),
            ("or one node was stopped for more than {}, they compare", "suspect-after"),
            ("forgotten after {} of silence, or after {} where others", "KEPT_IF_ROOM, KEPT_MIN"),
            ("in the first {} none for copies", "LAUNCH_LASTS"),
        ],
    ),
    ("docs/strategies.md", &[("for a handshake, from {} after the start on", "LAUNCH_LASTS")]),
    (
        "docs/topologies.md",
        &[
            ("With more than {} nodes, copies", "FULL_WATCHED_MAX"),
            ("would wait for more than {} is lost", "QUEUED_MAX"),
            ("takes seconds ({} at", "text-bytes-max"),
        ],
    ),
    (
        "docs/tour.md",
        &[("by themselves, within some {}. Such", "~suspect-after + probes*probe-interval")],
    ),
    (
        "docs/wire-format.md",
        &[
            ("accept no new texts for {}, and", "BACK_PRESSURE_FOR"),
            ("which of the last {} counters", "64*replay_window.rs:WORDS + -64"),
            ("overtaken more than two to {} ago", "2*OVERTAKEN_MAX"),
            ("not heard for {} longer than the other", "OVER_AFTER"),
            ("nonce of the last 4 to {}, for", "NONCE_LIFE_MAX"),
            ("the time in units of {} (8 bytes)", "EPOCH"),
            (
                "heard in one for {} (four times `suspect-after`), at most every {};",
                "4*suspect-after, HELLO_INTERVAL_WAITING",
            ),
            ("frames for that peer wait, up to {}.", "waiting.rs:BYTES_MAX"),
            ("not heard the peer for {}, it says hello", "suspect-after"),
            ("beside its frames, at most every {}.", "HELLO_INTERVAL"),
            ("elsewhere within the last {}.* It answers", "suspect-after"),
            ("makes no third one within {};", "4*suspect-after"),
            ("| a datagram | {}: UDP", "UDP_PAYLOAD_BYTES_MAX"),
            (
                "several frames | {} (`packed-datagram-bytes-max`), to other hosts {};",
                "packed-datagram-bytes-max, REMOTE_BYTES_MAX",
            ),
            ("| a text | {} (", "text-bytes-max"),
            ("| a path | {} nodes (", "path-nodes-max"),
            ("ranges in one frame | {} written", "RANGES_PER_FRAME_MAX"),
            ("decoded size of a frame | {}:", "DECODED_BYTES_MAX"),
            ("a version of its own ({}).", "control.rs:VERSION"),
            ("little endian, at most {})", "FRAME_BYTES_MAX"),
            (
                "says nothing for {} is closed; there are at most {}.",
                "IDLE_TIMEOUT, control-connections-max",
            ),
            ("has one of {} places, for up to {},", "STRANGERS_MAX, 2*HELLO_TIMEOUT"),
        ],
    ),
    // The help of commands.
    ("src/cli/command/send_message.rs", &[("UTF-8, up to {};", "text-bytes-max")]),
    ("src/cli/command/send_message.rs", &[("on each link, 1 to {} #[arg", "RELAYS_MAX")]),
];

/// Times and sizes in documents that are no property of the program: examples, arguments, measurements.
const OTHERS: &[(&str, &str)] = &[
    ("CONTRIBUTING.md", "from new seeds for ten minutes"),
    ("docs/security.md", "takes some 300 bytes of memory"),
    ("docs/tour.md", "from random seeds for ten minutes"),
    ("docs/wire-format.md", "five seconds after its clock began"),
];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// A document's prose, its words set apart by single spaces: without blocks of code, and without the
/// decisions of the past.
fn prose(document: &str) -> String {
    let text = fs::read_to_string(root().join(document)).unwrap();
    let text = text.split("\n## Decisions\n").next().unwrap();
    let words = text.split("```").step_by(2).flat_map(str::split_whitespace);
    words.collect::<Vec<_>>().join(" ")
}

/// A number in digits or in words; a fraction is none.
fn number(word: &str) -> Option<f64> {
    let words = [
        ("a", 1.0),
        ("two", 2.0),
        ("three", 3.0),
        ("four", 4.0),
        ("five", 5.0),
        ("eight", 8.0),
        ("ten", 10.0),
        ("dozen", 12.0),
        ("twenty", 20.0),
    ];
    let spelled = words.iter().find(|(name, _)| *name == word).map(|(_, value)| *value);
    let digits = word.starts_with(|c: char| c.is_ascii_digit());
    spelled.or_else(|| digits.then(|| word.replace(',', "").parse().ok()).flatten())
}

/// A unit, in microseconds or bytes.
fn unit(word: &str) -> Option<f64> {
    Some(match word {
        "µs" => 1.0,
        "ms" => 1e3,
        "s" | "second" | "seconds" => 1e6,
        "min" | "minute" | "minutes" => 6e7,
        "bytes" => 1.0,
        "KiB" => 1024.0,
        "MiB" => 1024.0 * 1024.0,
        _ => return None,
    })
}

/// `a dozen`, `60,000`, `64 KiB`: a number with its unit, if it has one.
fn quantity(text: &str) -> Option<f64> {
    match text.split(' ').collect::<Vec<_>>().as_slice() {
        [one] | ["a", one @ "dozen"] => number(one),
        [one, other] => Some(number(one)? * unit(other)?),
        _ => None,
    }
}

/// The numbers that a document has where the words have `{}`, with their places in the text.
fn stated<'a>(text: &'a str, words: &str) -> Option<Vec<(usize, &'a str)>> {
    let parts: Vec<&str> = words.split("{}").collect();
    let candidates = text.match_indices(parts[0]).map(|(at, _)| at + parts[0].len());
    candidates.into_iter().find_map(|start| {
        let mut at = start;
        let found = parts[1..].iter().map(|part| {
            let end = at + text[at..].find(part)?;
            let number = (at, &text[at..end]);
            at = end + part.len();
            quantity(number.1).map(|_| number)
        });
        found.collect::<Option<Vec<_>>>()
    })
}

/// All constants of the sources, as `file:NAME`, and all options; times in microseconds.
struct Known(BTreeMap<String, f64>);

impl Known {
    fn new() -> Self {
        let mut known = BTreeMap::new();
        for fields in
            [serde_json::to_value(Limits::default()), serde_json::to_value(Timing::default())]
        {
            for (name, value) in fields.unwrap().as_object().unwrap() {
                let micros = |value: &Value| {
                    let part = |name: &str| value[name].as_f64();
                    Some(part("secs")? * 1e6 + part("nanos")? / 1e3)
                };
                let value = value.as_f64().or_else(|| micros(value)).unwrap();
                known.insert(name.replace('_', "-"), value);
            }
        }
        let mut constants = Vec::new();
        for path in ["src", "protocol/src", "tests/tidy.rs"] {
            sources(&root().join(path), &mut constants);
        }
        known.extend(constants);
        Self(known)
    }

    /// A constant or an option.
    fn one(&self, name: &str) -> f64 {
        let ending = format!(":{name}");
        let is_meant = |known: &&String| *known == name || known.ends_with(&ending);
        let found: Vec<&String> = self.0.keys().filter(is_meant).collect();
        assert_eq!(found.len(), 1, "{name} is {found:?}");
        self.0[found[0]]
    }

    /// `2*HELLO_TIMEOUT`, `suspect-after + probes*probe-interval`.
    fn value(&self, expression: &str) -> f64 {
        let factor = |name: &str| name.parse().unwrap_or_else(|_| self.one(name));
        expression.split(" + ").map(|term| term.split('*').map(factor).product::<f64>()).sum()
    }
}

/// Adds the numbers and times that files and those below them define as constants.
fn sources(path: &PathBuf, found: &mut Vec<(String, f64)>) {
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            sources(&entry.unwrap().path(), found);
        }
        return;
    }
    let text = fs::read_to_string(path).unwrap();
    let file = path.file_name().unwrap().to_str().unwrap();
    for line in text.split("#[cfg(test)]\nmod tests").next().unwrap().lines() {
        let Some((_, definition)) = line.split_once("const ") else { continue };
        let Some((name, value)) = definition.split_once(": ") else { continue };
        let value = value.split_once(" = ").and_then(|(_, value)| value.strip_suffix(';'));
        found.extend(value.and_then(evaluated).map(|value| (format!("{file}:{name}"), value)));
    }
}

/// The value of a constant: a number, a shifted one, or a time in microseconds.
fn evaluated(expression: &str) -> Option<f64> {
    let whole = |text: &str| text.replace('_', "").parse::<f64>().ok();
    if let Some((number, shift)) = expression.split_once(" << ") {
        return Some(whole(number)? * 2f64.powf(whole(shift)?));
    }
    let time = expression.strip_prefix("Duration::from_").and_then(|rest| rest.strip_suffix(')'));
    match time.and_then(|rest| rest.split_once('(')) {
        Some(("secs", number)) => Some(whole(number)? * 1e6),
        Some(("millis", number)) => Some(whole(number)? * 1e3),
        _ => whole(expression),
    }
}

#[test]
fn numbers_in_documents_are_those_of_the_program() {
    let (known, mut gone) = (Known::new(), Vec::new());
    for (document, rows) in STATED {
        let text = prose(document);
        for (words, names) in *rows {
            let Some(found) = stated(&text, words) else {
                gone.push(format!("{document} no longer says “{words}”"));
                continue;
            };
            let names: Vec<&str> = names.split(", ").collect();
            assert_eq!(found.len(), names.len(), "{document}: {words}");
            for ((_, number), name) in found.iter().zip(names) {
                let (said, meant) =
                    (quantity(number).unwrap(), known.value(name.trim_start_matches('~')));
                let tolerance = if name.starts_with('~') { meant / 10.0 } else { 0.0 };
                let what = format!("{document} says {number} in “{words}”, and {name} is {meant}");
                assert!((said - meant).abs() <= tolerance, "{what}");
            }
        }
    }
    assert!(gone.is_empty(), "{gone:#?}");
}

/// The places of times and sizes in a text, each with its words. The sizes of fields are left out, and "a second", which
/// may be a moment.
fn times_and_sizes(text: &str) -> Vec<(usize, String)> {
    const FIELD_BYTES_MAX: f64 = 64.0;
    let (mut at, mut found) = (0, Vec::new());
    let words: Vec<&str> = text.split(' ').collect();
    for pair in words.windows(2) {
        let first = pair[0].trim_start_matches(['(', '*']);
        let name = pair[1].trim_matches(|c: char| !c.is_alphanumeric());
        let value = number(first).filter(|_| first != "a").zip(unit(name));
        if value.is_some_and(|(number, _)| name != "bytes" || number > FIELD_BYTES_MAX) {
            found.push((at + pair[0].len() - first.len(), format!("{first} {name}")));
        }
        at += pair[0].len() + 1;
    }
    found
}

#[test]
fn no_document_states_a_time_or_a_size_that_nothing_holds_to_the_program() {
    let in_docs =
        fs::read_dir(root().join("docs")).unwrap().map(|entry| entry.unwrap().file_name());
    let in_docs = in_docs.map(|name| format!("docs/{}", name.to_str().unwrap()));
    let in_docs = in_docs.filter(|name| {
        // Two are all measurements, and one is made from the sources.
        name.ends_with(".md")
            && !["docs/bench.md", "docs/papers.md", "docs/json.md"].contains(&name.as_str())
    });
    let others = ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "protocol/README.md"];
    let mut unheld = Vec::new();
    for document in in_docs.chain(others.map(str::to_owned)) {
        let text = prose(&document);
        let rows = STATED.iter().filter(|(name, _)| *name == document).flat_map(|(_, rows)| *rows);
        let held = rows.flat_map(|(words, _)| stated(&text, words).unwrap_or_default());
        let held: Vec<usize> = held.map(|(at, _)| at).collect();
        let others = OTHERS.iter().filter(|(name, _)| *name == document);
        let others = others.map(|(_, words)| (text.find(words).expect(words), words.len()));
        let others: Vec<(usize, usize)> = others.collect();
        for (at, words) in times_and_sizes(&text) {
            let is_other = others.iter().any(|(from, length)| (*from..from + length).contains(&at));
            if !is_other && !held.contains(&at) {
                let (_, before) = text[..at].rsplit_once(". ").unwrap_or(("", &text[..at]));
                unheld.push(format!("{document}: {before}{words}"));
            }
        }
    }
    assert!(unheld.is_empty(), "add to STATED what these are: {unheld:#?}");
}
