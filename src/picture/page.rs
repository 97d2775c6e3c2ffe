//! A self-contained HTML page that replays how messages spread.
//!
//! The template, style sheet and scripts are in `page/`. This module combines them with the escaped
//! data.
//!
//! The page and the drawing of an infection tree show cut links and killed or paused nodes as they
//! were while the message spread, but the set of links is the current one. A restarted node appears
//! as it was before the restart. A crash that no command caused is unknown.

use std::collections::BTreeMap;

use gossip_protocol::What;
use gossip_sim::analysis::trace::{Has, Span, Trace, TraceLink, TraceNode};
use serde_json::{Value, json};

use super::dot::html_escaped;
use super::look::Colour;
use super::{Annotations, Link, Scene, arrange, ends, tree};

const DOCUMENT: &str = include_str!("page/page.html");
const STYLE: &str = include_str!("page/page.css");
const SCRIPT: [&str; 7] = [
    include_str!("page/model.js"),
    include_str!("page/drawing.js"),
    include_str!("page/graph.js"),
    include_str!("page/marks.js"),
    include_str!("page/classes.js"),
    include_str!("page/curve.js"),
    include_str!("page/player.js"),
];

/// The number of shades for hop counts; the page picks the nearest.
const SHADES: u32 = 64;

/// Returns an HTML page that replays `traces`, which must be from one network, or `None` if there
/// are none. The page loads no external resources.
#[must_use]
pub fn page(traces: &[Trace], scene: &Scene, annotations: &Annotations) -> Option<String> {
    let first = traces.first()?;
    let ids: Vec<String> = traces.iter().map(|trace| trace.id.to_string()).collect();
    let title = format!("gossip {}: {}", first.network, ids.join(", "));
    let data = data(first, traces, scene, annotations);
    Some(filled(
        DOCUMENT,
        &[
            ("{{title}}", &html_escaped(&title)),
            ("{{style}}", STYLE),
            ("{{data}}", &script_escaped(&data)),
            // `drawing.js` is a module, and this page is one plain script.
            ("{{script}}", &SCRIPT.join("\n").replace("\nexport ", "\n")),
        ],
    ))
}

/// Replaces the placeholders in order. Inserted text is never searched for placeholders.
pub(super) fn filled(document: &str, parts: &[(&str, &str)]) -> String {
    let mut page = String::new();
    let mut rest = document;
    for (placeholder, part) in parts {
        let (before, after) =
            rest.split_once(placeholder).expect("the document has a place for each");
        page.push_str(before);
        page.push_str(part);
        rest = after;
    }
    page + rest
}

/// Escapes JSON for a `<script>` element. Without `<`, it can neither close the element nor open a
/// comment. Older JavaScript treats U+2028 and U+2029 as line terminators.
fn script_escaped(data: &Value) -> String {
    data.to_string()
        .replace('<', "\\u003c")
        .replace('\u{2028}', "\\u2028")
        .replace('\u{2029}', "\\u2029")
}

/// The JSON that the page's scripts read.
fn data(first: &Trace, traces: &[Trace], scene: &Scene, annotations: &Annotations) -> Value {
    let numbers: Vec<u32> = first.nodes.iter().map(|node| node.node.0).collect();
    let index: BTreeMap<u32, usize> = numbers.iter().copied().zip(0..).collect();
    let drawn: Vec<Link> = traces.iter().flat_map(tree::links).collect();
    let arrangement = arrange(scene.ring, &numbers, &scene.planned, &drawn);

    let node = |at: usize| {
        let (x, y) = arrangement.positions[at];
        let [x, y, d] = [x, y, arrangement.diameters[at]].map(|value| (value * 1e3).round() / 1e3);
        let label = annotations.label(&scene.labels, numbers[at]);
        let colour = Colour::of_node(numbers[at]).hex();
        json!({ "n": numbers[at], "x": x, "y": y, "d": d, "label": label, "colour": colour })
    };
    let bend = |(a, b, bend): (usize, usize, f64)| (a, b, (bend * 1e3).round() / 1e3);
    let shade = |step| {
        let fill = Colour::shade(step, SHADES - 1);
        [fill.hex(), fill.text().hex()]
    };

    json!({
        "network": first.network,
        "topology": scene.kind,
        "remarks": annotations.remarks,
        "conditions": annotations.conditions,
        "groupings": annotations.groupings,
        "shades": (0..SHADES).map(shade).collect::<Vec<_>>(),
        "nodes": (0..numbers.len()).map(node).collect::<Vec<_>>(),
        "bends": arrangement.bent(&numbers, &ends(&drawn)).into_iter().map(bend).collect::<Vec<_>>(),
        "messages": traces.iter().map(|trace| message(trace, &index)).collect::<Vec<_>>(),
    })
}

/// One message's part of [`data`]. `index` maps node numbers to their indices in the page's arrays.
fn message(trace: &Trace, index: &BTreeMap<u32, usize>) -> Value {
    let nodes = &trace.nodes;
    let receipt = |node: &TraceNode| {
        node.arrival().map(|(after_us, hops)| {
            // A restarted node has lost its first receipt and reports a later copy, whose time the
            // page shows as `again`.
            let (first_receipt, again) = match (&node.receipt, node.passed_on) {
                (receipt, None) => (receipt.as_ref(), None),
                (receipt, Some(_)) => (None, receipt.as_ref().map(|receipt| receipt.after_us)),
            };
            json!({
                "t": after_us,
                "hops": hops,
                "from": node.from().and_then(|from| index.get(&from.0)),
                "path": first_receipt.map(|receipt| &receipt.path),
                "repaired": first_receipt.is_some_and(|receipt| receipt.repaired),
                "told": first_receipt.is_some(),
                "again": again,
            })
        })
    };

    let link = |link: &TraceLink| {
        let span = |span: &Span| (span.from_us, span.until_us);
        let cut: Vec<_> = link.cut.iter().map(span).collect();
        Some(json!([index.get(&link.u.0)?, index.get(&link.v.0)?, trace.is_link_then(link), cut]))
    };
    let away = |node: &TraceNode| -> Vec<_> {
        node.away.iter().map(|away| (away.span.from_us, away.span.until_us, away.state)).collect()
    };
    let why = |node: &TraceNode| {
        let has = match node.has {
            Has::No => "Not received",
            Has::Unknown => "Delivery unknown",
            Has::Yes => "No report",
        };
        node.lacks.map(|lacks| format!("{has}: {}", lacks.words()))
    };

    let mut sent: BTreeMap<What, Vec<_>> = BTreeMap::new();
    for one in &trace.sent {
        let ends = index.get(&one.from.0).zip(index.get(&one.to.0));
        sent.entry(one.what).or_default().extend(ends.map(|(from, to)| (from, to, one.count)));
    }

    json!({
        "id": trace.id.to_string(),
        "text": trace.text,
        "origin": index.get(&trace.origin.0),
        "sent_at_ms": trace.sent_at.0 / 1_000_000,
        "figures": trace.figures,
        "receipts": nodes.iter().map(receipt).collect::<Vec<_>>(),
        "has": nodes.iter().map(|node| node.has).collect::<Vec<_>>(),
        "why": nodes.iter().map(why).collect::<Vec<_>>(),
        "away": nodes.iter().map(away).collect::<Vec<_>>(),
        "past_known": trace.past_known,
        "distances": nodes.iter().map(|node| node.distance).collect::<Vec<_>>(),
        "sent": sent,
        "sent_known": trace.sent_known,
        "links": trace.links.iter().filter_map(link).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use gossip_sim::analysis::trace::testing::{held, ring, trace};
    use gossip_sim::topology::file::Labels;

    use super::*;

    fn page_with_text(text: &str) -> String {
        let mut trace = trace(ring(8, 1));
        trace.text = text.into();
        page(&[trace], &Scene { ring: true, ..Scene::default() }, &Annotations::default()).unwrap()
    }

    /// Extracts the data as a browser would.
    fn data_in(page: &str) -> Value {
        let (_, rest) = page.split_once("<script id=\"data\" type=\"application/json\">").unwrap();
        let (data, _) = rest.split_once("</script>").unwrap();
        assert!(!data.contains('<') && !data.contains('\u{2028}') && !data.contains('\u{2029}'));
        serde_json::from_str(data).unwrap()
    }

    #[test]
    fn hostile_texts_round_trip_without_injection() {
        let long = "<script>🍌".repeat(5_000);
        for text in [
            "</script><script>alert(1)</script>",
            "<!-- <script>",
            "\u{2028}\u{2029}\"'\\`${}",
            "{{script}}{{data}}{{title}}",
            "\u{0}\u{7}\u{1b}[31m\u{202e}",
            "👩‍👩‍👧‍👦 e\u{301}",
            &long,
        ] {
            let page = page_with_text(text);
            assert_eq!(data_in(&page)["messages"][0]["text"], text);
            assert_eq!(page.matches("</script>").count(), 2, "{text:.80}");
            assert_eq!(
                page.matches("<script").count(),
                2 + SCRIPT.concat().matches("<script").count()
            );
        }
    }

    #[test]
    fn includes_node_labels() {
        let labels = Labels(vec!["NL".into(), "</script>".into()]);
        let page = page(
            &[trace(ring(8, 1))],
            &Scene { labels, ..Scene::default() },
            &Annotations::default(),
        )
        .unwrap();
        let nodes = &data_in(&page)["nodes"];
        assert_eq!((&nodes[0]["label"], &nodes[1]["label"]), (&json!("NL"), &json!("</script>")));
        assert!(nodes[2]["label"].is_null());
    }

    #[test]
    fn restarted_node_shows_its_first_delivery() {
        let mut nodes = ring(8, 1);
        nodes[2] = held(3, &[1, 2, 3, 4, 3], 0, &[2, 4]);
        let page = page(
            &[trace(nodes)],
            &Scene { ring: true, ..Scene::default() },
            &Annotations::default(),
        )
        .unwrap();
        let three = &data_in(&page)["messages"][0]["receipts"][2];
        let [at, from, first_receipt, again] =
            ["t", "from", "told", "again"].map(|name| &three[name]);
        assert_eq!(
            [at, from, first_receipt, again],
            [&json!(300.5), &json!(1), &json!(false), &json!(400.5)]
        );
    }

    #[test]
    fn loads_no_external_resources() {
        let page = page_with_text("banana");
        assert!(page.contains("default-src 'none'"));
        // The SVG namespace looks like a URL but is never fetched.
        let page = page.replace("http://www.w3.org/2000/svg", "");
        for word in ["http:", "https:", "src=", "@import", "url(", "fetch(", "eval("] {
            assert!(!page.contains(word), "{word}");
        }
    }

    #[test]
    fn no_traces_give_no_page() {
        assert_eq!(page(&[], &Scene::default(), &Annotations::default()), None);
    }
}
