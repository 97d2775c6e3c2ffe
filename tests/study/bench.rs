//! The benchmark's support code: the bare forwarder that serves as its baseline, the comparison of
//! two reports, and option parsing. Nothing is measured here.
//!
//! The bare forwarder floods UDP datagrams with no protocol on top. A round is one repetition of a
//! measurement, and has a list of samples. In a report, `figures` are the metrics. Each has the
//! rounds of `gossip` (`ours`) and of the forwarder (`bare`). A metric's *ratio* is `ours` divided
//! by `bare`, and its *noise* is the relative difference between its rounds.

use std::fs;
use std::net::UdpSocket;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use clap::Parser;
use gossip_node::runtime::clock;
use serde_json::{Value, json};

#[path = "../../benches/bare.rs"]
#[allow(dead_code, reason = "only the benchmark calls its `main`")]
mod bare;
#[path = "../../benches/compare.rs"]
mod compare;
#[path = "../../benches/options.rs"]
#[allow(dead_code, reason = "the bench uses all of it")]
mod options;
#[path = "../../benches/report.rs"]
#[allow(dead_code, reason = "the bench uses all of it")]
mod report;
#[path = "../../benches/table.rs"]
#[allow(dead_code, reason = "the bench prints")]
mod table;

use options::Options;
use report::{MEGABITS_PER_SECOND, MESSAGES_PER_SECOND, Report, Rounds};

/// The deadline for every wait.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A report with these metrics. Each has a name, a unit, and one value per round for `gossip` and
/// for the bare forwarder.
fn document(figures: &[(&str, &str, &[f64], &[f64])]) -> Value {
    let rounds = |values: &[f64]| -> Rounds { values.iter().map(|value| vec![*value]).collect() };
    let figures: Vec<Value> = figures
        .iter()
        .map(|(name, unit, ours, bare)| {
            json!({"name": name, "unit": unit, "ours": rounds(ours), "bare": rounds(bare), "notes": {}})
        })
        .collect();
    json!({"version": 4, "commit": "cafe", "machine": "2 × abacus, load 0", "figures": figures})
}

/// A path for a report. Tests run concurrently, so each must use its own `name`.
fn report_path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("bench-{name}.json"))
}

/// Writes `document` to a file, and reads it back as a report.
fn read(name: &str, document: &Value) -> Result<Report, String> {
    fs::write(report_path(name), document.to_string()).unwrap();
    Report::read(&report_path(name)).map_err(|error| error.to_string())
}

#[test]
fn comparison_separates_changes_from_noise() {
    let old = document(&[
        ("latency/ring/32", "ms", &[1.5, 1.5], &[1.0, 1.0]),
        ("latency/ring/64", "ms", &[1.4, 1.6], &[1.0, 1.0]),
        ("throughput/one/32", MESSAGES_PER_SECOND, &[4000.0, 4000.0], &[4000.0, 4000.0]),
        ("start-up/16", "s", &[0.1, 0.1], &[]),
        ("memory/16", "MB/node", &[0.5, 0.5], &[]),
        ("paths/goodput/cubic", MEGABITS_PER_SECOND, &[10.0, 10.0], &[20.0, 20.0]),
    ]);
    let new = document(&[
        // The time rose, but the bare forwarder's time doubled. Only the ratio counts, so this is
        // an improvement.
        ("latency/ring/32", "ms", &[2.4, 2.4], &[2.0, 2.0]),
        ("latency/ring/64", "ms", &[1.3, 1.3], &[1.0, 1.0]),
        ("throughput/one/32", MESSAGES_PER_SECOND, &[2800.0, 2800.0], &[4000.0, 4000.0]),
        ("start-up/16", "s", &[0.2, 0.2], &[]),
        ("simulate/16", "s", &[0.5, 0.5], &[]),
        ("paths/goodput/cubic", MEGABITS_PER_SECOND, &[18.0, 18.0], &[20.0, 20.0]),
    ]);
    let summary = compare::compare(&read("old", &old).unwrap(), &read("new", &new).unwrap());
    // The noise of a change is the sum of both reports' noise. Each is at least 3 %, or 10 % for a
    // message rate. `latency/ring/64` is within its noise, and `memory/16` was not measured again.
    let expected = "\
compared with commit cafe:
  latency/ring/32: better, 1.50 → 1.20 × bare (-20 %, noise ±6 %)
  throughput/one/32: WORSE, 1.00 → 0.70 × bare (-30 %, noise ±20 %)
  start-up/16: WORSE, 0.10 → 0.20 s (+100 %, noise ±6 %)
  simulate/16: new
  paths/goodput/cubic: better, 0.50 → 0.90 × bare (+80 %, noise ±6 %)
  1 within the noise, 1 not measured this time
";
    assert_eq!(summary, expected);
}

#[test]
fn incompatible_report_is_rejected() {
    let mut other = document(&[]);
    other["version"] = json!(7);
    for (document, why) in [(other, "its version is 7"), (json!([1]), "no run of this bench")] {
        let error = read("other", &document).unwrap_err();
        let lines: Vec<&str> = error.lines().collect();
        assert!(lines[0].starts_with("cannot compare with "), "{error}");
        assert!(lines[1].starts_with("  why:  ") && lines[1].contains(why), "{error}");
        assert!(lines[2].starts_with("  next: ") && lines.len() == 3, "{error}");
    }
    let error = Report::read(Path::new("/nowhere/old.json")).unwrap_err().to_string();
    assert!(error.starts_with("cannot compare with /nowhere/old.json\n  why:  "), "{error}");
}

#[test]
fn rounds_are_compared_in_pairs() {
    let rounds = |medians: &[f64]| -> Rounds {
        medians.iter().map(|median| vec![median - 1.0, *median, median + 1.0]).collect()
    };
    // The machine slowed down halfway. That affects `gossip` and the bare forwarder alike, so the
    // ratio is unchanged.
    let (ours, bare) = (rounds(&[4.0, 4.0, 8.0, 8.0]), rounds(&[2.0, 2.0, 4.0, 4.0]));
    let mut report = read("pairs", &document(&[])).unwrap();
    report.add("x".into(), "ms", ours.clone(), bare);
    report.add("y".into(), "ms", ours, Rounds::new());
    // With a baseline, all rounds have the same ratio, so the noise is at its minimum of 3 %.
    // Without one, the slowdown shows as noise.
    let [paired, alone] = &report.figures[..] else { panic!("two were added") };
    assert_eq!((paired.ratio(), paired.noise()), (Some(2.0), 0.03));
    assert_eq!(report::quantile(&paired.ours.concat(), 0.5), Some(6.0));
    assert_eq!(report::quantile(&paired.ours.concat(), 1.0), Some(9.0));
    assert!(alone.ratio().is_none() && alone.noise() > 0.3, "{alone:?}");
    let shown = table::text(&report);
    assert!(shown.contains("\nwarning: y: rounds differ by 33 %\n"), "{shown}");
    assert!(!shown.contains("warning: x"), "{shown}");
}

/// A round without samples, or a note whose value is NaN, must not affect any result.
#[test]
fn empty_rounds_are_ignored() {
    let mut report = read("nothing", &document(&[])).unwrap();
    let unit = MESSAGES_PER_SECOND;
    let bare = || vec![vec![1000.0], vec![], vec![2000.0]];
    report.add("throughput/one/32".into(), unit, vec![vec![], vec![3000.0], vec![4000.0]], bare());
    report.add("throughput/all/32".into(), unit, vec![vec![], vec![], vec![]], bare());
    report.note("of nothing", f64::NAN);
    report.note("of something", 1.5);
    report.write(&report_path("written")).unwrap();

    let reread = Report::read(&report_path("written")).unwrap();
    let [partly_measured, unmeasured] = &reread.figures[..] else { panic!("two were written") };
    assert_eq!(partly_measured.ratio(), Some(2.0), "from the only round that both measured");
    assert!(partly_measured.is_measured() && !unmeasured.is_measured());
    assert_eq!((unmeasured.ratio(), unmeasured.notes.len()), (None, 1));
    let summary = compare::compare(&report, &reread);
    assert!(summary.ends_with("\n  1 within the noise, 0 not measured this time\n"), "{summary}");
    let shown = table::text(&reread);
    let row = shown.lines().find(|line| line.starts_with("throughput/all/32")).unwrap();
    let cells: Vec<&str> = row.split_whitespace().collect();
    // The columns are the unit, three percentiles of `gossip`, two of the forwarder, the ratio and
    // the noise. With fewer than two ratios, the noise is assumed to be 25 %.
    assert_eq!(cells[1..], ["messages/s", "-", "-", "-", "1500", "1990", "-", "±25", "%"]);
    assert!(shown.contains("\nthroughput/all/32: of something 1.50\n"), "{shown}");
}

/// Parses the arguments of `scripts/bench`.
fn options(line: &str) -> Result<Options, String> {
    let words = ["scripts/bench"].into_iter().chain(line.split_whitespace());
    Options::try_parse_from(words).map_err(|error| error.to_string())
}

#[test]
fn invalid_options_are_rejected() {
    for (line, why) in [
        ("--only bananas", "the parts are latency, throughput, memory"),
        ("--only latency,latenzy/ring", "invalid value 'latenzy/ring'"),
        ("--rounds many", "invalid value 'many'"),
        ("--compare a b c", "unexpected argument 'c'"),
        ("--compare", "a value is required"),
        ("--fast", "unexpected argument '--fast'"),
    ] {
        let error = options(line).unwrap_err();
        assert!(error.contains(why), "{line}: {error}");
    }
}

#[test]
fn only_flag_filters_benchmarks() {
    // The sizes at which `part` runs, if its defaults are 32 and 64, or only 32 with `--quick`.
    let sizes = |line: &str, part: &str| -> Vec<u32> {
        options(line).unwrap().sizes(part, &[32, 64], &[32]).map(|(size, _)| size).collect()
    };
    assert_eq!(sizes("", "latency/ring"), [32, 64]);
    assert_eq!(sizes("--quick", "latency/ring"), [32]);
    assert_eq!(sizes("--only loss,latency", "latency/ring"), [32, 64]);
    assert!(sizes("--only latency/random", "latency/ring").is_empty());
    assert_eq!(sizes("--only cluster", "cluster/join"), [32, 64]);
    // `--only` can also name a size that is not among the defaults.
    assert_eq!(sizes("--only latency/ring/1000,latency/ring/64", "latency/ring"), [64, 1000]);
    let only = options("--only loss/ring").unwrap();
    assert!(only.wants("loss/ring/32/20") && !only.wants("loss/random/32/20"));
    // The name of one figure selects the benchmark that measures it, but not its siblings.
    let only = options("--only growth/flood/64/idle/cpu").unwrap();
    assert!(only.wants("growth/flood/64") && !only.wants("growth/flood/64/stream-100"));
    assert_eq!(sizes("--only growth/flood/64/idle/cpu", "growth/flood"), [64]);
}

#[test]
fn bare_forwarder_floods_a_ring() {
    let lab = crate::harness::Lab::new();
    let sockets: Vec<UdpSocket> = (0..6).map(|index| lab.spare_socket(index)).collect();
    let ports: Vec<u16> = sockets.iter().map(|s| s.local_addr().unwrap().port()).collect();
    for (index, socket) in sockets.into_iter().enumerate() {
        // The previous and the next forwarder on the ring.
        let neighbours = [ports[(index + 5) % 6], ports[(index + 1) % 6]];
        // The threads run until the test process exits.
        let forward = move || bare::forward(&socket, &neighbours);
        thread::Builder::new().name("bare".into()).spawn(forward).unwrap();
    }
    let client = lab.spare_socket(6);
    client.set_read_timeout(Some(TIMEOUT)).unwrap();
    // A datagram with only a message id, here 1, is a query. The reply has the number of messages
    // seen, the arrival time of the latest, and then the arrival time of each message from that id
    // on.
    let query = |port: u16| -> Vec<u64> {
        client.send_to(&1_u64.to_le_bytes(), ("127.0.0.1", port)).unwrap();
        let mut answer = [0; 1 << 14];
        let bytes = client.recv(&mut answer).unwrap();
        answer[..bytes].as_chunks().0.iter().map(|n| u64::from_le_bytes(*n)).collect()
    };
    assert!(ports.iter().all(|port| query(*port)[..2] == [0, 0]), "no message was sent yet");

    // Send message 1 to the third forwarder, and wait until all have seen it.
    let message = [&1_u64.to_le_bytes()[..], b"banana"].concat();
    client.send_to(&message, ("127.0.0.1", ports[2])).unwrap();
    let deadline = clock::now().monotonic + TIMEOUT;
    for port in &ports {
        while query(*port)[0] == 0 {
            assert!(clock::now().monotonic < deadline, "timed out waiting for the flood");
        }
    }
    let timestamps: Vec<u64> = ports.iter().map(|port| query(*port)[2]).collect();
    assert!(
        timestamps.iter().all(|timestamp| *timestamp >= timestamps[2]),
        "the origin was first: {timestamps:?}"
    );
    for (port, timestamp) in ports.iter().zip(timestamps) {
        assert_eq!(query(*port)[..3], [1, timestamp, timestamp], "each counts an id once");
    }
}

#[test]
fn receive_buffer_sizes_match() {
    assert_eq!(bare::RECEIVE_BUFFER_BYTES, gossip_node::runtime::RECEIVE_BUFFER_BYTES);
}
