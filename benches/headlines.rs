//! The tables in `docs/reference/bench.md` and `docs/operate/sizing.md`: which benchmarks they need,
//! and their Markdown.

use std::fmt::Write as _;

use crate::report::{Figure, Report, Rounds, quantile};
use crate::table::{self, short};

struct Table {
    title: &'static str,
    columns: &'static [Column],
    /// A figure's name, and what was done. A `*` in the name stands for the column's case.
    rows: &'static [(&'static str, &'static str)],
}

#[derive(Clone, Copy)]
struct Column {
    heading: &'static str,
    case: &'static str,
    value: Value,
}

#[derive(Clone, Copy, PartialEq)]
enum Value {
    Ours,
    Reference,
    Ratio,
}

const fn ours(heading: &'static str, case: &'static str) -> Column {
    Column { heading, case, value: Value::Ours }
}

/// Every case has the same reference, so that of the default is shown.
const fn reference(heading: &'static str) -> Column {
    Column { heading, case: "default", value: Value::Reference }
}

const GOSSIP: Column = ours("`gossip`", "");
const RATIO: Column = Column { heading: "Ratio", case: "", value: Value::Ratio };
const BESIDE_NATS: &[Column] = &[GOSSIP, reference("NATS"), RATIO];
const BESIDE_JETSTREAM: &[Column] = &[GOSSIP, reference("JetStream"), RATIO];

#[rustfmt::skip]
const TABLES: &[Table] = &[
    Table { title: "Publisher to subscriber, median / p90", columns: BESIDE_NATS, rows: &[
        ("sites/lan/bbr", "4 hosts on a LAN, 200 messages of 200 B a second"),
        ("sites/loss-short/bbr", "The same at two sites, with 80 ms of RTT and 2 % loss"),
        ("sites/twelve/bbr", "12 hosts at those sites without loss, 100 messages of 2 kB a second"),
    ] },
    Table { title: "Confirmed by 2 of 3 hosts", columns: BESIDE_JETSTREAM, rows: &[
        ("confirmed/100", "100 B"),
        ("confirmed/audit", "Audit events of about 1.2 kB"),
        ("confirmed/deployed", "The same stored on disk, and read with `--json`"),
        ("confirmed/webhooks", "Webhooks of about 8 kB"),
        ("confirmed/16000", "16 kB"),
        ("confirmed/one-at-a-time", "100 B, each sent when the last is confirmed"),
    ] },
    Table { title: "Unconfirmed, from one publisher", columns: BESIDE_NATS, rows: &[
        ("hosts/stream/3/default", "100 B to 3 hosts"),
        ("hosts/sizes/5/1/1000/flood", "1 kB to 5 hosts"),
        ("hosts/sizes/5/1/16000/flood", "16 kB to 5 hosts"),
    ] },
    Table { title: "Longest pause after a crash", columns: &[GOSSIP, reference("JetStream")], rows: &[
        ("confirmed/crash", "200 messages of 1 kB a second"),
        ("confirmed/busy-crash", "15,000 messages of 1 kB a second"),
    ] },
    Table { title: "Confirmed audit events, in batches of 500", columns: &[ours("Rate", ""), reference("The pipe"), RATIO], rows: &[
        ("interfaces/memory/lines", "`POST /v1/lines`"),
        ("interfaces/memory/library", "The library's `send_all` and `confirm_all`"),
    ] },
    Table { title: "Cost of encryption", columns: &[ours("Default", ""), reference("`--encrypt=off`"), RATIO], rows: &[
        ("confirmed/audit/encryption", "Confirmed audit events"),
    ] },
    Table { title: "One message among 100,000 simulated nodes", columns: &[GOSSIP], rows: &[
        ("simulate/100000", "Time"),
        ("simulate memory/100000", "Peak memory"),
    ] },
    Table { title: "Per host", columns: &[ours("12 hosts", "12"), ours("48 hosts", "48"), ours("144 hosts", "144")], rows: &[
        ("growth/flood/*/idle/bytes", "Idle: traffic"),
        ("growth/flood/*/idle/packets", "Idle: packets"),
        ("growth/flood/*/idle/cpu", "Idle: CPU time"),
        ("growth/flood/*/idle/memory", "Idle: memory, without the program's code"),
        ("growth/flood/*/sparse/bytes", "Each message of 100 B: traffic"),
        ("growth/flood/*/sparse/cpu", "Each message: CPU time"),
        ("growth/flood/*/sparse/retained", "Each message: room in the store"),
    ] },
    Table { title: "A node whose store is full", columns: &[GOSSIP], rows: &[
        ("interfaces/memory/peak", "Peak memory while it receives audit events at full speed"),
    ] },
    Table { title: "Each of 3 hosts", columns: &[ours("Default", "default"), ours("`--commit-interval 1s`", "interval"), reference("JetStream")], rows: &[
        ("ordinary/3/1000/*/cpu", "CPU time"),
        ("ordinary/3/1000/*/disk-bytes", "Written to disk"),
        ("ordinary/3/1000/*/disk-requests", "Disk requests"),
    ] },
    Table { title: "Each of 9 hosts in 3 zones", columns: &[ours("Default", "default"), ours("A tree per sender", "tree"), reference("JetStream")], rows: &[
        ("ordinary/9/200/*/zone-bytes", "Sent to other zones"),
        ("ordinary/9/200/*/cpu", "CPU time"),
    ] },
];

/// The values of `--only` that measure all cells.
pub(crate) fn benchmarks() -> Vec<String> {
    let mut names = Vec::new();
    for Table { columns, rows, .. } in TABLES {
        for (name, _) in *rows {
            names.extend(columns.iter().map(|column| column.figure_name(name)));
        }
    }
    names
}

pub(crate) fn markdown(report: &Report) -> String {
    let mut text = table::heading(report);
    for Table { title, columns, rows } in TABLES {
        let headings = Vec::from_iter(columns.iter().map(|column| column.heading)).join(" | ");
        let rule = "---|".repeat(1 + columns.len());
        let _ = writeln!(text, "\n| {title} | {headings} |\n|{rule}");

        for (name, what) in *rows {
            let cells = Vec::from_iter(columns.iter().map(|column| column.cell(name, report)));
            let _ = writeln!(text, "| {what} | {} |", cells.join(" | "));
        }
    }
    text
}

impl Column {
    fn figure_name(&self, row: &str) -> String {
        row.replace('*', self.case)
    }

    /// Formats the median, and the p90 if there is one. Our cell also notes incomplete delivery.
    fn cell(&self, row: &str, report: &Report) -> String {
        let name = self.figure_name(row);
        let find = |name: &str| report.figures.iter().find(|figure| figure.name == name);
        let Some(figure) = find(&name) else { return "not measured".to_owned() };

        let figures = [figure].into_iter().chain(find(&format!("{name}/p90")));
        let numbers = figures.map(|figure| self.value.of(figure).map_or("–".to_owned(), number));
        let mut text = Vec::from_iter(numbers).join(" / ");
        if self.value != Value::Ratio {
            let _ = write!(text, " {}", figure.unit);
        }

        for (note, count) in &figure.notes {
            let is_incomplete = note.contains("missing") || note.contains("unfinished");
            if self.value == Value::Ours && is_incomplete && *count > 0.0 {
                let _ = write!(text, " ({note}: {count})");
            }
        }
        text
    }
}

impl Value {
    fn of(self, figure: &Figure) -> Option<f64> {
        let median = |rounds: &Rounds| quantile(&rounds.concat(), 0.5);
        match self {
            Self::Ours => median(&figure.ours),
            Self::Reference => median(&figure.bare),
            Self::Ratio => figure.ratio(),
        }
    }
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
