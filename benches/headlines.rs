//! The results in `docs/reference/bench.md`: which benchmarks they need, and their Markdown tables.

use std::fmt::Write as _;

use crate::report::{Figure, Report, quantile};
use crate::table::short;

struct Table {
    title: &'static str,
    /// The heading of the reference's column.
    reference: &'static str,
    /// A figure's name, and what was done.
    rows: &'static [(&'static str, &'static str)],
}

#[rustfmt::skip]
const TABLES: &[Table] = &[
    Table { title: "Publisher to subscriber, median / p90", reference: "NATS", rows: &[
        ("sites/lan/bbr", "4 hosts on a LAN, 200 messages of 200 B a second (TCP: BBR)"),
        ("sites/loss-short/bbr", "The same between two sites, with 80 ms of RTT and 2 % loss (BBR)"),
        ("sites/steady/bbr", "Those sites without loss, 100 messages of 2 kB a second (BBR)"),
        ("sites/twelve/bbr", "The same on 12 hosts (BBR)"),
        ("sites/wander/cubic", "The same on 4 hosts, while the delay drifts by up to 20 ms (CUBIC)"),
        ("sites/jitter/bbr", "Those sites with 20 ms of jitter, 50 messages of 8 kB a second (BBR)"),
        ("sites/narrow/bbr", "1 of 5 hosts behind 3.5 Mbit/s down, 1.5 up and 40 ms of RTT, 100 messages of 1 kB a second (BBR)"),
    ] },
    Table { title: "One publisher to a subscriber on every host", reference: "NATS", rows: &[
        ("hosts/stream/3/default", "100 B on 3 hosts"),
        ("hosts/stream/3/encrypt", "The same with `--encrypt`; NATS without TLS"),
        ("hosts/stream/8/default", "100 B on 8 hosts"),
        ("hosts/sizes/5/1/1000/flood", "1 kB on 5 hosts"),
        ("hosts/sizes/5/1/1000/tree", "The same with a tree per sender"),
        ("hosts/sizes/5/1/2000/flood", "2 kB on 5 hosts"),
        ("hosts/sizes/5/1/16000/flood", "16 kB on 5 hosts"),
    ] },
    Table { title: "Confirmed by 2 of 3 hosts (`--replicas 1`)", reference: "JetStream", rows: &[
        ("confirmed/100", "A stream of 100 B messages"),
        ("confirmed/1000", "1 kB"),
        ("confirmed/16000", "16 kB"),
        ("confirmed/audit", "Audit events: 0.65 to 5.4 kB, with a median of 1.2 kB"),
        ("confirmed/deployed", "The same with `--encrypt`, a data directory and `--json`; JetStream with files, without TLS"),
        ("confirmed/webhooks", "Webhooks: 0.9 to 27 kB, with a median of 7.9 kB"),
        ("confirmed/one-at-a-time", "100 B, one at a time"),
        ("confirmed/crash", "Longest pause when our seed or its leader dies, at 200 messages of 1 kB a second"),
        ("confirmed/busy-crash", "The same at 15,000 a second"),
    ] },
    Table { title: "The same streams", reference: "Without `--replicas`", rows: &[
        ("confirmed/100/plain", "100 B"),
        ("confirmed/1000/plain", "1 kB"),
        ("confirmed/16000/plain", "16 kB"),
    ] },
    Table { title: "Large messages", reference: "TCP", rows: &[
        ("hosts/large/default", "25 messages of 4 MiB from one host to another"),
    ] },
    Table { title: "Median time to all subscribers", reference: "Serf", rows: &[
        ("serf/0/all-subscribers", "One message of 6 B among 32 nodes on loopback"),
        ("serf/20/all-subscribers", "The same with 20 % loss"),
        ("members/serf/join", "News of a join, without loss"),
        ("members/serf/crash", "News of a crash"),
    ] },
    Table { title: "Cost of an option", reference: "Without it", rows: &[
        ("encryption/latency/random/32", "`--encrypt`: one message of 6 B reaches 32 nodes on loopback"),
        ("durable/stream", "Data directory: 100 B messages stream through 3 embedded nodes"),
        ("durable/one-by-one", "The same, but each send waits for its own commit"),
        ("api/memory/post", "Peak memory with a full store, under a burst of 256 HTTP posts of 4 MiB"),
    ] },
    Table { title: "HTTP API", reference: "Command on a pipe", rows: &[
        ("api/send", "Send 100 B and wait for the id"),
        ("api/bulk", "Send 100 B in bulk, over 8 connections"),
        ("api/lines", "Send audit events in batches of 500 lines, with a data directory and one replica"),
        ("api/follow", "Read 90,000 stored messages of 100 B"),
    ] },
    Table { title: "On one machine", reference: "Bare forwarder", rows: &[
        ("start-up/64", "Start 64 nodes and wait until all answer"),
        ("simulate/100000", "Simulate one message among 100,000 nodes with 4 links each"),
        ("simulate memory/100000", "Peak memory of that simulation"),
    ] },
];

/// The values of `--only` that measure all rows.
pub(crate) fn benchmarks() -> Vec<String> {
    let rows = TABLES.iter().flat_map(|table| table.rows);
    let benchmark = |name: &'static str| {
        let mut with_several = ["serf/0", "serf/20", "members/serf", "api/memory"].into_iter();
        with_several.find(|it| name.starts_with(it)).unwrap_or(name)
    };
    rows.map(|(name, _)| benchmark(name).to_owned()).collect()
}

pub(crate) fn markdown(report: &Report) -> String {
    let mut text = format!("Measured at commit {}, on {}.\n", report.commit, report.machine);
    let find = |name: &str| report.figures.iter().find(|figure| figure.name == name);
    for Table { title, reference, rows } in TABLES {
        let _ = writeln!(text, "\n| {title} | `gossip` | {reference} | Ratio |\n|---|---|---|---|");
        for (name, what) in *rows {
            let cells = match find(name) {
                Some(figure) => cells(figure, find(&format!("{name}/p90"))),
                None => "not measured | – | –".to_owned(),
            };
            let _ = writeln!(text, "| {what} | {cells} |");
        }
    }
    text
}

/// Formats our result, the reference's and their ratio, with any notes on incomplete delivery.
fn cells(figure: &Figure, p90: Option<&Figure>) -> String {
    let cell = |value: fn(&Figure) -> Option<f64>, unit: &str| {
        let values = [figure].into_iter().chain(p90).filter_map(value);
        match Vec::from_iter(values.map(number)).join(" / ") {
            values if values.is_empty() => "–".to_owned(),
            values => format!("{values} {unit}").trim_end().to_owned(),
        }
    };
    let ours = cell(|figure| quantile(&figure.ours.concat(), 0.5), &figure.unit);
    let reference = cell(|figure| quantile(&figure.bare.concat(), 0.5), &figure.unit);
    let mut text = format!("{ours} | {reference} | {}", cell(Figure::ratio, ""));
    for (note, count) in &figure.notes {
        if *count > 0.0 && (note.contains("missing") || note.contains("unfinished")) {
            let _ = write!(text, " ({note}: {count})");
        }
    }
    text
}

/// Rounds to three significant digits, and separates thousands.
fn number(value: f64) -> String {
    if value < 999.5 {
        return short(value);
    }
    let step = 10_f64.powf(value.log10().floor() - 2.0);
    let mut text = short((value / step).round() * step);
    for at in (1..text.len() - 2).rev().step_by(3) {
        text.insert(at, ',');
    }
    text
}
