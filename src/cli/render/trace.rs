//! Formats message traces for `trace-message`.

use gossip_protocol::{NodeId, StrategyChoice, What};
use gossip_sim::analysis::trace::{Coverage, Figure, Has, Lacks, Point, Trace};

use super::columns::{display_width, table};
use super::time::{self, Detail, span_of_us};
use super::tree::{self, View};
use super::{count, escape, faults, listing, percent};
use crate::api::{Traced, Traces};
use crate::cli::args;

/// The coverage curve's height in lines and default width. On a wider terminal it takes three
/// fifths of the width.
const CURVE_LINES: usize = 5;
const CURVE_COLUMNS: usize = 60;
/// Block characters, indexed by the eighths of a line that they fill.
const BARS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// Formats traces as text, one after another.
pub(crate) fn text(traces: &[Trace], view: &View) -> String {
    let shown: Vec<String> = traces.iter().map(|trace| one(trace, view)).collect();
    shown.join("\n")
}

/// Converts traces to JSON. The shape is the same for any number of messages.
pub(crate) fn document(network: &str, traces: &[Trace]) -> Traces {
    let traced = |trace: &Trace| Traced {
        trace: trace.clone(),
        text_exact: true,
        payload_bytes: Some(trace.text.len() as u64),
        sent_at: time::rfc3339(trace.sent_at),
        clocks: None,
    };
    Traces { network: network.into(), traces: traces.iter().map(traced).collect(), cluster: None }
}

fn one(trace: &Trace, view: &View) -> String {
    let heading = |words: &str| view.style.bold(words);
    let mut parts = vec![
        headline(trace, view),
        format!("{}\n{}", heading("infection tree"), tree::text(trace, view)),
        format!("{}\n{}", heading("coverage over time"), curve(trace, view)),
        metrics(trace),
    ];
    if !trace.lacking().is_empty() {
        parts.push(lacking(trace));
    }
    parts.join("\n")
}

fn headline(trace: &Trace, view: &View) -> String {
    let sent_at = time::local(trace.sent_at, &view.zone, Detail::TimeAndDate);
    let other = trace.strategy.filter(|strategy| *strategy != StrategyChoice::default());
    // Only the flood uses the relay limit.
    let mut by = other.map_or_else(
        || {
            let copies = if trace.relays == 1 { "copy" } else { "copies" };
            format!("at most {} {copies} per link and direction", trace.relays)
        },
        |strategy| format!("by {strategy}"),
    );
    if trace.repair == Some(false) {
        by.push_str(", repair off");
    }

    format!(
        "{}  {}\nsent by node {} at {sent_at}, {by}\n",
        view.style.bold(&trace.id.to_string()),
        escape::excerpt(&trace.text),
        trace.origin,
    )
}

/// Coverage over time, drawn with blocks.
fn curve(trace: &Trace, view: &View) -> String {
    let points = &trace.figures.coverage_over_time;
    let columns = view.width.saturating_sub(10).clamp(10, CURVE_COLUMNS.max(view.width * 3 / 5));
    let levels: Vec<usize> = (0..columns).map(|at| level(points, at, columns)).collect();

    let coverage = trace.figures.coverage;
    // A percentage needs the state of every node; otherwise label the axis with counts.
    let [most, none] = match coverage.value {
        Some(_) => ["100 %".into(), "0 %".into()],
        None => [coverage.nodes.to_string(), "0".into()],
    };

    let mut text = String::new();
    for line in (0..CURVE_LINES).rev() {
        let label = match line {
            _ if line == CURVE_LINES - 1 => &most,
            0 => &none,
            _ => "",
        };
        let bars: String =
            levels.iter().map(|level| BARS[level.saturating_sub(line * 8).min(8)]).collect();
        text.push_str(format!("{label:>5} │{bars}").trim_end());
        text.push('\n');
    }

    let last = points.last().map_or(0.0, |point| point.after_us);
    let middle = span_of_us(last / 2.0);
    let end = span_of_us(last);
    let half = columns / 2;
    let rest = columns.saturating_sub(half + display_width(&middle));
    text.push_str(&format!("       {:<half$}{middle}{end:>rest$}\n", "0"));
    text
}

/// Returns the coverage at one column, in eighths of a line and at least 1.
fn level(points: &[Point], column: usize, columns: usize) -> usize {
    let end = points.last().map_or(0.0, |point| point.after_us);
    let time = end * (column as f64 / columns.saturating_sub(1).max(1) as f64);
    let latest = points.iter().take_while(|point| point.after_us <= time).last();
    let coverage = latest.map_or(0.0, |point| point.coverage);
    let most = CURVE_LINES * 8;
    ((coverage * most as f64).floor() as usize).clamp(1, most)
}

/// Formats the measured metrics beside their lower bounds and theoretical values.
fn metrics(trace: &Trace) -> String {
    let figures = &trace.figures;
    let number = |value: f64| match value.fract() {
        0.0 => format!("{value:.0}"),
        _ => hundredths(value),
    };

    let times = figures.time_to_us;
    let mut rows = Vec::new();
    for (name, figure) in [
        ("time to 50 %", times.p50),
        ("time to 90 %", times.p90),
        ("time to 99 %", times.p99),
        ("time to 100 %", times.p100),
        ("hop latency, median", figures.hop_latency_us),
    ] {
        rows.push(figure.map_or_else(|| plain(name, "-"), |figure| row(name, figure, span_of_us)));
    }

    rows.push(row("last delivery hop", figures.last_delivery_hop, number));
    rows.push(row("deepest path kept", figures.deepest_path, number));
    rows.push(row("copies", figures.copies, number));
    if figures.repairs > 0 {
        rows.push(plain("  sent by repair", &figures.repairs.to_string()));
    }
    rows.push(plain("  with payload", &figures.with_text.to_string()));

    for (name, what) in [
        ("announcements", What::Announcement),
        ("requests", What::Request),
        ("grafts", What::Graft),
        ("prunes", What::Prune),
    ] {
        let own = trace.sent.iter().filter(|sent| sent.what == what);
        let count: u32 = own.map(|sent| sent.count).sum();
        if count > 0 {
            rows.push(plain(name, &count.to_string()));
        }
    }

    if let Some(redundancy) = figures.relative_message_redundancy {
        rows.push(row("relative message redundancy", redundancy, hundredths));
    }
    rows.push(row("bytes in copies", figures.bytes, number));

    let headings = ["", ">measured", ">bound", ">ratio", ">theory", ">ratio", ">estimate"];
    let mut text =
        format!("{:<27}  {}\n{}", "coverage", covered(figures.coverage), table(headings, rows));
    if !figures.all_told {
        text.push_str(
            "some nodes that may have relayed it did not report: copies and bytes are incomplete\n",
        );
    }
    text
}

/// Formats coverage: `32 of 32, 100 %`. The percentage is omitted for a partial view: `7 of 7, 1
/// unknown`, or `8 of 8 known here` if there may be further nodes.
pub(crate) fn covered(coverage: Coverage) -> String {
    let Coverage { have, nodes, unknown, all_known, value } = coverage;
    let here = if all_known { "" } else { " known here" };
    match (value, unknown) {
        (Some(fraction), _) => format!("{have} of {nodes}, {}", percent(fraction)),
        (None, 0) => format!("{have} of {nodes}{here}"),
        (None, _) => format!("{have} of {nodes}{here}, {unknown} unknown"),
    }
}

fn plain(name: &str, value: &str) -> [String; 7] {
    [name, value, "", "", "", "", ""].map(str::to_owned)
}

fn row(name: &str, figure: Figure, shown: fn(f64) -> String) -> [String; 7] {
    let maybe = |value: Option<f64>| value.map(shown).unwrap_or_default();
    let ratio = |value: Option<f64>| value.map(hundredths).unwrap_or_default();
    [
        name.to_owned(),
        shown(figure.value),
        maybe(figure.floor),
        ratio(figure.to_floor),
        maybe(figure.theory),
        ratio(figure.to_theory),
        maybe(figure.estimate),
    ]
}

/// Lists the nodes that did not report the message, grouped by status and reason.
fn lacking(trace: &Trace) -> String {
    let lacking = trace.lacking();
    let mut text = String::new();
    for (has, is_out, words) in [
        (Has::No, false, "not received"),
        (Has::No, true, "left before receiving it (not counted)"),
        (Has::Unknown, false, "delivery unknown"),
        (Has::Yes, false, "received it, but did not report"),
    ] {
        // All nodes with the same reason are in the same state.
        let own = lacking
            .iter()
            .filter(|((other, _), nodes)| *other == has && trace.is_out(nodes[0]) == is_out);

        let nodes: usize = own.clone().map(|(_, nodes)| nodes.len()).sum();
        if nodes > 0 {
            text.push_str(&format!("{words}: {}\n", count(nodes as u64, "node")));
        }
        for ((_, why), nodes) in own {
            let ranges = args::merge_ranges(nodes.iter().map(|node| (node.0, node.0)));
            text.push_str(&format!("  {}: {}\n", why.words(), faults::ranges(&ranges)));
        }
    }
    text
}

/// Lists the counted nodes that did not report the message, on one line: `not received: 4-7
/// (REASON)`.
pub(crate) fn lacking_line(trace: &Trace) -> String {
    let lacking = trace.lacking();
    let counted =
        lacking.iter().filter(|((has, _), nodes)| *has != Has::Yes && !trace.is_out(nodes[0]));
    let reason = |((_, why), nodes): (&(Has, Lacks), &Vec<NodeId>)| {
        let ranges = args::merge_ranges(nodes.iter().map(|node| (node.0, node.0)));
        format!("{} ({})", faults::ranges(&ranges), why.words())
    };
    format!("not received: {}", listing(&counted.map(reason).collect::<Vec<_>>()))
}

fn hundredths(value: f64) -> String {
    format!("{value:.2}")
}

#[cfg(test)]
pub(crate) mod tests {
    use gossip_protocol::{
        Holding, MessageId, MessageInfo, NodeId, PathInfo, PeerInfo, PeerState, Sent, Spreading,
        Wall,
    };
    use gossip_sim::analysis::trace::{Faults, NodeState, Said};
    use gossip_sim::topology::file::Labels;
    use serde_json::json;

    use super::super::Style;
    use super::super::time::TimeZone;
    use super::*;

    /// A node that is up and received message 1.1 along `path`, at 100 µs per hop.
    pub(crate) fn held(path: &[u32], peers: &[u32]) -> Said {
        let hops = u32::try_from(path.len() - 1).unwrap();
        let info = MessageInfo {
            id: MessageId::new(path[0], 1, 1),
            payload: "ba\x1b[2Jnana\u{202e}".into(),
            sent_at: Wall(1_785_499_402_000_000_000),
            received_at: Wall(1_785_499_402_000_000_000 + u64::from(hops) * 100_000),
            unread: true,
            relays: 1,
            hops,
            repaired: false,
            paths: vec![PathInfo { hops, path: path.iter().map(|n| Some(NodeId(*n))).collect() }],
            copies_sent: 2,
            texts_sent: 2,
            repairs_sent: 0,
            bytes_sent: 80,
            copies_received: 1,
        };
        Said {
            holding: Some(Holding::Held(Box::new(info), Sent::default())),
            ..up(*path.last().unwrap(), peers)
        }
    }

    fn up(node: u32, peers: &[u32]) -> Said {
        let peer = |peer: &u32| PeerInfo {
            node: NodeId(*peer),
            addr: ([127, 0, 0, 1], 7000).into(),
            state: PeerState::Alive,
            neighbours: vec![],
            in_flight: 0,
            ack_time_us: None,
            ack_variation_us: None,
            ack_timeout_us: 0,
            asked_in_vain: 0,
        };
        let peers = peers.iter().map(peer).collect();
        Said { node: NodeId(node), state: NodeState::Up, holding: Some(Holding::Unknown), peers }
    }

    /// A ring in which the message travelled in both directions.
    pub(crate) fn ring(nodes: u32) -> Vec<Said> {
        let path = |node: u32| -> Vec<u32> {
            match (node - 1) * 2 <= nodes {
                true => (1..=node).collect(),
                false => [1].into_iter().chain((node..=nodes).rev()).collect(),
            }
        };
        let next = |node: u32| node % nodes + 1;
        (1..=nodes)
            .map(|node| held(&path(node), &[next(node), (node + nodes - 2) % nodes + 1]))
            .collect()
    }

    pub(crate) fn trace(said: Vec<Said>) -> Trace {
        Trace::of("default", MessageId::new(1, 1, 1), said, &Faults::default()).unwrap()
    }

    pub(crate) fn view(width: usize) -> View {
        let (zone, style, labels) = (TimeZone::UTC, Style::default(), Labels::default());
        View { zone, style, width, full: false, labels, names: Default::default() }
    }

    #[test]
    fn renders_a_ring_trace() {
        let shown = text(&[trace(ring(8))], &view(80));
        let [full, five] = ["█", "▅"].map(|bar| move |times| bar.repeat(times));
        let curve = [
            format!("100 % │{}{}█", " ".repeat(45), "▃".repeat(14)),
            format!("      │{}{}{}", " ".repeat(30), "▁".repeat(15), full(15)),
            format!("      │{}{}", " ".repeat(30), full(30)),
            format!("      │{}{}{}", " ".repeat(15), "▇".repeat(15), full(30)),
            format!("  0 % │{}{}", five(15), full(45)),
        ];
        let expected = format!(
            "1.1  ba\\u{{1b}}[2Jnana\\u{{202e}}\n\
             sent by node 1 at 12:03:22 2026-07-31, at most 1 copy per link and direction\n\n\
             infection tree\n\
             1\n\
             ├─ 2 +100 µs ➜ 3 +200 µs ➜ 4 +300 µs ➜ 5 +400 µs  (4 hops)\n\
             └─ 8 +100 µs ➜ 7 +200 µs ➜ 6 +300 µs  (3 hops)\n\n\
             coverage over time\n{}\n       0{:>35}{:>24}\n\n",
            curve.join("\n"),
            "200 µs",
            "400 µs",
        );
        assert!(shown.starts_with(&expected), "{shown}");
        for row in ["last delivery hop", "copies ", "relative message redundancy"] {
            assert!(shown.lines().any(|line| line.starts_with(row)), "{row}: {shown}");
        }
        assert!(!shown.contains("unknown"), "{shown}");
    }

    #[test]
    fn nodes_without_the_message_are_listed_in_ranges() {
        let mut said = ring(8);
        for node in [3, 4, 6] {
            said[node - 1].holding = Some(Holding::Gone);
        }
        said[7] = Said { state: NodeState::Down, holding: None, ..up(8, &[]) };
        let shown = text(&[trace(said)], &view(80));
        assert!(shown.contains("delivery unknown: 1 node\n  evicted"), "{shown}");
        assert!(shown.contains("received it, but did not report: 3 nodes\n  evicted"), "{shown}");
        assert!(shown.contains(": 3-4\n  down: 8\n"), "{shown}");
        assert!(shown.contains("copies and bytes are incomplete"), "{shown}");
    }

    #[test]
    fn missed_message_is_not_pending_without_repair() {
        let mut said = ring(8);
        said[4].holding = Some(Holding::Unknown);
        let spreading = Spreading { repair: false, ..Spreading::default() };
        let shown = text(&[trace(said).spread_by(Some(spreading))], &view(80));
        assert!(shown.contains("at most 1 copy per link and direction, repair off\n"), "{shown}");
        let (_, reason) = shown.split_once("not received: 1 node\n  ").unwrap();
        assert!(reason.contains("repair is off") && reason.ends_with(": 5\n"), "{shown}");
    }

    #[test]
    fn coverage_counts_only_queried_nodes() {
        let row = |said| {
            let shown = text(&[trace(said)], &view(80));
            let row = shown.lines().find_map(|line| line.strip_prefix("coverage  ")).unwrap();
            (row.trim_start().to_owned(), shown)
        };
        assert_eq!(row(ring(8)).0, "8 of 8, 100 %");
        let mut said = ring(8);
        said[4] = Said { state: NodeState::Paused, holding: None, ..up(5, &[]) };
        let (row_of_seven, shown) = row(said);
        assert_eq!(row_of_seven, "7 of 7, 1 unknown");
        let last = shown.lines().find_map(|line| line.strip_prefix("time to 100 %"));
        assert_eq!(last.map(str::trim), Some("-"), "{shown}");
        let mut said = ring(8);
        said[0].peers.extend(up(1, &[99]).peers);
        let (row, shown) = row(said);
        assert_eq!(row, "8 of 8 known here");
        assert!(shown.contains("\n    8 │"), "{shown}");
    }

    #[test]
    fn json_is_complete() {
        let document = json!(document("default", &[trace(ring(8))]));
        let trace = &document["traces"][0];
        assert_eq!((&trace["id"], &trace["origin"]), (&json!("1.1"), &json!(1)));
        assert_eq!(trace["sent_at"], "2026-07-31T12:03:22.000000000Z");
        assert_eq!(trace["nodes"][4]["receipt"]["path"], json!([1, 2, 3, 4, 5]));
        assert_eq!(trace["figures"]["copies"]["value"], 16);
        assert_eq!(trace["links"][0], json!({ "nodes": [1, 2], "state": "alive", "cuts": [] }));
    }
}
