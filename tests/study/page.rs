//! The page that `trace-message --html` writes, in a real browser. It must fetch nothing, show the
//! right nodes at any time, respond to mouse and keyboard, and log no errors. Screenshots are saved
//! in `target/page-screenshots`.
//!
//! The page replays a message's spread along a timeline. Its *pace* is the timeline's scale: with
//! `time`, positions are microseconds, and with `even`, deliveries are evenly spaced. A URL
//! fragment such as `#60,bare` opens the page at 60 % of the timeline and shows transmissions of
//! the kind `bare`, which are copies without a payload.
//!
//! Keys control the page: a digit seeks to that tenth of the timeline, space plays or pauses, `t`
//! switches the theme, and `m` the message. In a trace, a node's `receipt` describes its first
//! copy.

mod browser;
mod exploring;
mod interactive;
mod reports;
mod served;
mod server;
mod spread;
mod steps;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::harness::{Lab, make_directory};
use browser::{ARROW_LEFT, ARROW_RIGHT, Browser, END, HOME, url_of};
use gossip::internals::picture::{Annotations, Scene, page};
use gossip_protocol::{Holding, MessageId, NodeId, Wall, What};
use gossip_sim::analysis::trace::{Faults, Lacks, NodeState, PassedOn, Past, Period, Said, Trace};
use gossip_sim::topology::{Kind, build};
use serde_json::Value;

/// A text that breaks the page unless it is escaped correctly.
const HOSTILE: &str =
    "</script><img src=x onerror=alert(1)> <!-- \u{2028}\"'\\ 👩‍👩‍👧‍👦 \u{202e}drawkcab";

/// The traces and the page of two messages on a random network. The first message, from node 8,
/// reaches every node. The second, from node 3, has the text `HOSTILE` and misses one node.
fn synthetic_page(nodes: u32) -> (Vec<Trace>, String) {
    let kind = Kind::Random { degree: Some(3) };
    let (graph, _) = build(kind, nodes, 7).unwrap();
    // The highest-numbered node from which no other node got its first copy. It can miss the
    // message without affecting the others.
    let last_leaf = |trace: &Trace| {
        let parents: BTreeSet<_> =
            trace.nodes.iter().filter_map(|node| node.receipt.as_ref()?.from).collect();
        let leaf = trace.nodes.iter().rev().find(|node| !parents.contains(&node.node));
        leaf.unwrap().node.0
    };
    let first = spread::trace(&graph, 8, 1, "banana", &[]);
    let missed = last_leaf(&spread::trace(&graph, 3, 1, HOSTILE, &[]));
    let second = spread::trace(&graph, 3, 1, HOSTILE, &[missed]);
    let traces = vec![first, second];
    let page = page(
        &traces,
        &Scene { kind: kind.to_string(), ..Scene::default() },
        &Annotations::default(),
    )
    .unwrap();
    (traces, page)
}

/// The nodes that have the message after `time` microseconds, according to the trace.
fn reached(trace: &Trace, time: f64) -> BTreeSet<u64> {
    let in_time = trace
        .nodes
        .iter()
        .filter(|node| node.receipt.as_ref().is_some_and(|receipt| receipt.after_us <= time));
    in_time.map(|node| u64::from(node.node.0)).collect()
}

/// The nodes that the page shows as having the message.
fn shown_nodes(browser: &Browser) -> BTreeSet<u64> {
    let nodes = browser.eval("return [...document.querySelectorAll('#graph .node.has')].map((node) => Number(node.dataset.node))");
    nodes.as_array().unwrap().iter().map(|node| node.as_u64().unwrap()).collect()
}

/// Moves the timeline slider to `time`.
fn scrub(browser: &Browser, time: f64) {
    browser.eval(&format!(
        "const seek = document.getElementById('seek'); seek.value = {time}; seek.dispatchEvent(new Event('input'))"
    ));
}

/// A script that lists the nodes that are crossed by a link or tree edge that does not end at them.
const CROSSED_NODES: &str = "
    const under = new Set();
    for (const line of document.querySelectorAll('#graph .link, #graph .tree')) {
        const length = line.getTotalLength();
        const ends = [line.getPointAtLength(0), line.getPointAtLength(length)];
        const far = (node, point) => Math.hypot(node.x - point.x, node.y - point.y) > node.d / 2;
        const points = [];
        for (let at = 0; at < length; at += 0.1) points.push(line.getPointAtLength(at));
        for (const node of data.nodes.filter((node) => ends.every((end) => far(node, end)))) {
            if (!points.every((point) => far(node, point))) under.add(node.n);
        }
    }
    return [...under];
";

/// Plays from the start at the highest speed, and checks the final state.
fn play(browser: &Browser, trace: &Trace) {
    browser.eval("const speed = document.getElementById('speed'); speed.selectedIndex = speed.options.length - 1");
    browser.press(HOME);
    assert_eq!(shown_nodes(browser).len(), 1, "only the origin at first");
    browser.click("play");
    browser.until("document.getElementById('play').getAttribute('aria-label') === 'Play'");
    assert_eq!(shown_nodes(browser), reached(trace, f64::INFINITY));
}

/// Asserts that the browser fetched only `file`, and logged nothing to the console.
#[track_caller]
fn assert_no_requests_or_errors(browser: &Browser, file: &Path) {
    let fetched: BTreeSet<String> = browser.fetched().into_iter().collect();
    let own = url_of(file);
    assert!(fetched.iter().all(|url| *url == own || url.starts_with("data:,")), "{fetched:?}");
    assert!(fetched.contains(&own), "the request log must include the page");
    let entries = browser.eval("return performance.getEntriesByType('resource').length");
    assert_eq!(entries, 0, "nothing else is loaded");
    assert_eq!(browser.console_messages(), [] as [String; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn shows_deliveries_at_any_time() {
    let directory = make_directory();
    let (traces, page) = synthetic_page(64);
    let file = directory.join("spread.html");
    fs::write(&file, page).unwrap();
    let browser = Browser::start(&directory);
    browser.open(&file);
    for (index, trace) in traces.iter().enumerate() {
        browser.eval(&format!(
            "const list = document.getElementById('message'); list.selectedIndex = {index}; list.dispatchEvent(new Event('change'))"
        ));
        assert_eq!(browser.text("text"), trace.text, "the text as it was sent");
        let times = trace.nodes.iter().filter_map(|node| Some(node.receipt.as_ref()?.after_us));
        // Check every ninth delivery, both at its exact time and just before it.
        for time in times.step_by(9).flat_map(|time| [time, (time - 0.01).max(0.0)]) {
            scrub(&browser, time);
            assert_eq!(shown_nodes(&browser), reached(trace, time), "{} at {time} µs", trace.id);
        }
        play(&browser, trace);
        assert_eq!(browser.eval(CROSSED_NODES), serde_json::json!([]), "a line runs under a node");
    }
    assert_eq!(browser.text("coverage"), "98.4 %", "63 of 64");
    browser.press("m");
    play(&browser, &traces[0]);
    assert_eq!(browser.text("coverage"), "100 %");
    assert_eq!(browser.text("have"), "64 of 64");
    assert_no_requests_or_errors(&browser, &file);
}

/// These checks share a browser, which takes seconds to start.
#[test]
#[ignore = "needs Chromium"]
fn shows_unusual_traces() {
    let browser = Browser::start(&make_directory());
    end_position_survives_rounding(&browser);
    long_pauses_use_logarithmic_time(&browser);
    shows_faults_at_any_time(&browser);
    shows_node_with_unknown_delivery_time(&browser);
}

/// The second-last delivery time in `end_position_survives_rounding`, in microseconds.
const SECOND_LAST: f64 = 1_000.031;

/// At the end of the timeline, the page must show the last delivery despite floating-point
/// rounding.
fn end_position_survives_rounding(browser: &Browser) {
    let (graph, _) = build(Kind::Random { degree: Some(3) }, 4, 1).unwrap();
    let mut traces = vec![spread::trace(&graph, 1, 1, "banana", &[])];
    // The page could compute the time at the end of the timeline as `last_us * 100 / 100` with the
    // pace `time`, or as `SECOND_LAST + (last_us - SECOND_LAST)` with the pace `even`. For these
    // two values of `last_us`, those formulas round down, which would hide the last delivery. The
    // assertion confirms that they do.
    let (rounds_in_product, rounds_in_sum) = (1_310.742, 13_000.005);
    assert!(
        rounds_in_product * 100.0 / 100.0 < rounds_in_product
            && SECOND_LAST + (rounds_in_sum - SECOND_LAST) < rounds_in_sum
    );
    for (last_us, pace) in [(rounds_in_product, "time"), (rounds_in_sum, "even")] {
        let receipts = traces[0].nodes.iter_mut().filter_map(|node| node.receipt.as_mut());
        let mut receipts: Vec<_> = receipts.filter(|receipt| receipt.hops > 0).collect();
        receipts.sort_by(|a, b| a.after_us.total_cmp(&b.after_us));
        for (receipt, time) in receipts.iter_mut().zip([500.0, SECOND_LAST, last_us]) {
            receipt.after_us = time;
        }
        let file = browser.directory().join(format!("{pace}.html"));
        fs::write(&file, page(&traces, &Scene::default(), &Annotations::default()).unwrap())
            .unwrap();
        browser.open_at(&file, "#100");
        assert_eq!(browser.eval("return document.getElementById('pace').value"), pace);
        assert_eq!(shown_nodes(browser).len(), 4, "the last comes after {last_us} µs");
        assert_no_requests_or_errors(browser, &file);
    }
}

/// A script that counts the labels of the coverage curve that overlap another label.
const OVERLAPPING_LABELS: &str = "
    const boxes = [...document.querySelectorAll('#curve text')].map((label) => label.getBBox());
    const meet = (a, b) => a.x < b.x + b.width && b.x < a.x + a.width && a.y < b.y + b.height && b.y < a.y + a.height;
    return boxes.filter((a, at) => boxes.slice(at + 1).some((b) => meet(a, b))).length;
";

/// If deliveries are seconds apart, the coverage curve must use a logarithmic axis, and seeking
/// must still show gradual progress.
fn long_pauses_use_logarithmic_time(browser: &Browser) {
    let (mut traces, _) = synthetic_page(16);
    traces.truncate(1);
    // Half of the nodes get the message seconds later by repair, in two groups.
    let receipts = traces[0].nodes.iter_mut().filter_map(|node| node.receipt.as_mut());
    let mut receipts: Vec<_> = receipts.collect();
    receipts.sort_by(|a, b| a.after_us.total_cmp(&b.after_us));
    for (index, receipt) in receipts.into_iter().enumerate().skip(7) {
        receipt.after_us += if index < 12 { 1.9e6 } else { 3.7e6 };
        receipt.repaired = true;
    }
    let file = browser.directory().join("long_pauses_use_logarithmic_time.html");
    fs::write(&file, page(&traces, &Scene::default(), &Annotations::default()).unwrap()).unwrap();
    browser.open(&file);
    let caption = browser.text("curve-caption");
    assert!(caption.contains("logarithmic"), "{caption}");
    assert_eq!(browser.eval(OVERLAPPING_LABELS), 0, "labels of the time axis");
    let counts = ["2", "5", "7", END].map(|key| {
        browser.press(key);
        shown_nodes(browser).len()
    });
    assert!(counts.is_sorted_by(|a, b| a < b) && counts[3] == 16, "{counts:?}");
    assert_no_requests_or_errors(browser, &file);
}

/// On a ring of eight, the link 4-5 is cut until 250 µs after sending, and node 7 is paused from
/// 150 to 280 µs. The page must draw each fault only while it lasts.
fn shows_faults_at_any_time(browser: &Browser) {
    let (graph, _) = build(Kind::Circular, 8, 1).unwrap();
    let id = MessageId::new(1, 1, 1);
    let mut answers = spread::answers(&graph, id, "banana", &[]);
    // Nodes 2 and 5 do not answer the trace query. Node 2 relayed the message, so other nodes'
    // paths prove that it had it. Node 5 relayed it to no node, so its delivery is unknown.
    for node in [2, 5] {
        answers[node - 1] =
            Said { state: NodeState::Silent, holding: None, ..answers[node - 1].clone() };
    }
    let Some(Holding::Held(info, _)) = &answers[0].holding else { panic!("the origin has it") };
    let period = |from: u64, until: u64| {
        let after_sending = |us: u64| Wall(info.sent_at.0 + us * 1_000);
        Period { from: after_sending(from), until: Some(after_sending(until)) }
    };
    // A partition is a list of groups, and a group is a list of inclusive ranges of nodes.
    let partition =
        Faults { partitions: vec![vec![vec![(1, 4)], vec![(5, 5)]]], ..Faults::default() };
    let past = Past {
        faults: vec![(period(0, 250), partition)],
        away: vec![(period(150, 280), NodeId(7), NodeState::Paused)],
        forgotten: Wall(0),
    };
    let trace = Trace::of("ring", id, answers, &Faults { past, ..Faults::default() }).unwrap();
    let file = browser.directory().join("shows_faults_at_any_time.html");
    fs::write(
        &file,
        page(&[trace], &Scene { ring: true, ..Scene::default() }, &Annotations::default()).unwrap(),
    )
    .unwrap();
    browser.open(&file);
    let count_of = |selector: &str| {
        let count = format!("return document.querySelectorAll('#graph {selector}').length");
        browser.eval(&count).as_u64().unwrap()
    };
    for (time, cut_links, paused_nodes) in
        [(100.0, 1, 0), (200.0, 1, 1), (249.0, 1, 1), (250.0, 0, 1), (290.0, 0, 0)]
    {
        scrub(browser, time);
        assert_eq!(
            [count_of(".link.cut"), count_of(".node.off")],
            [cut_links, paused_nodes],
            "at {time} µs"
        );
        assert_eq!([count_of(".node.unknown"), count_of(".node.lacks")], [1, 0]);
    }
    browser.press(END);
    assert_eq!(shown_nodes(browser).len(), 7, "node 2 counts, because it relayed to node 3");
    // `untold` is the note that some nodes did not report.
    assert_eq!(browser.eval("return document.getElementById('untold').hidden"), false);
    assert_eq!(browser.text("have"), "7 of 7");
    let legend = browser.text("legend");
    for words in ["relayed, no report", "unknown: 1", "paused at this time", "cut at this time"] {
        assert!(legend.contains(words), "{words}: {legend}");
    }
    assert!(!legend.contains("not received"), "{legend}");
    let label = |node: u32| {
        let script = format!("return document.querySelector('[data-node=\"{node}\"]').ariaLabel");
        browser.eval(&script).as_str().unwrap().to_owned()
    };
    assert!(label(5).contains("Delivery unknown: did not answer"), "{}", label(5));
    assert!(label(2).contains("At the latest"), "{}", label(2));
    assert!(label(7).contains("paused from 150 µs after sending to 280 µs"), "{}", label(7));
    assert_no_requests_or_errors(browser, &file);
}

/// Node 3 is down. Other nodes' paths show that it relayed the message (`passed_on`), but not when
/// it received it. The page must still render, and show the node as reached.
fn shows_node_with_unknown_delivery_time(browser: &Browser) {
    let (graph, _) = build(Kind::Circular, 8, 1).unwrap();
    let mut trace = spread::trace(&graph, 1, 1, "banana", &[]);
    let (from, hops) = (Some(NodeId(2)), 2);
    let node_3 = &mut trace.nodes[2];
    (node_3.state, node_3.lacks, node_3.receipt) = (NodeState::Down, Some(Lacks::Down), None);
    node_3.passed_on = Some(PassedOn { by_us: None, from, hops });
    let file = browser.directory().join("shows_node_with_unknown_delivery_time.html");
    fs::write(
        &file,
        page(&[trace], &Scene { ring: true, ..Scene::default() }, &Annotations::default()).unwrap(),
    )
    .unwrap();
    browser.open(&file);
    browser.press(END);
    assert_eq!(shown_nodes(browser).len(), 8);
    let label = "return document.querySelector('[data-node=\"3\"]').ariaLabel";
    let label = browser.eval(label).as_str().unwrap().to_owned();
    assert!(label.contains("Time unknown, 2 hops from node 2"), "{label}");
    assert_no_requests_or_errors(browser, &file);
}

/// These checks share a browser, which takes seconds to start.
#[test]
#[ignore = "needs Chromium"]
fn controls_respond() {
    let browser = Browser::start(&make_directory());
    works_by_keyboard(&browser);
    legend_toggles_other_transmissions(&browser);
    terminal_colours_are_opt_in(&browser);
    marks_classes_of_nodes(&browser);
}

/// Each node has a badge with the letter of its class. Nodes are grouped by region at first, and by
/// whether they relay after the grouping is changed.
fn marks_classes_of_nodes(browser: &Browser) {
    let lab = Lab::new();
    fs::write(lab.directory().join("regions.csv"), "one-way,eu,us\neu,5,40\nus,40,5\n").unwrap();
    lab.ok("simulate line -n 5 --from 1 --repair off --regions regions.csv --placement eu:1-2,us \
            --non-relaying 4 --html classes.html");
    let file = lab.directory().join("classes.html");
    browser.open(&file);
    let texts = |selector: &str| {
        let all = format!("[...document.querySelectorAll('{selector}')]");
        browser.eval(&format!("return {all}.map((it) => it.textContent).join('|')"))
    };
    assert_eq!(texts("#graph .badge"), "A|A|B|B|B");
    // Each row starts with the badge and the name of a class, such as `A` and `eu`.
    assert_eq!(texts("#classes tbody tr > *"), "Aeu|2 of 2|5.0 ms|Bus|2 of 3|45.0 ms");
    browser.eval("const list = document.getElementById('grouping'); list.selectedIndex = 1; list.dispatchEvent(new Event('change'))");
    assert_eq!(texts("#graph .badge"), "A|A|A|B|A");
    browser.eval("document.querySelector('[data-node=\"4\"]').focus()");
    assert!(browser.text("details").contains("Region: us · Role: does not relay"));
    assert_eq!(browser.console_messages(), [] as [String; 0]);
}

/// Playback, the theme, the choice of message and the nodes' details are all usable without a
/// mouse.
fn works_by_keyboard(browser: &Browser) {
    let (traces, page) = synthetic_page(16);
    let file = browser.directory().join("works_by_keyboard.html");
    fs::write(&file, page).unwrap();
    browser.open(&file);
    for count in 2..=4 {
        browser.press(ARROW_RIGHT);
        assert_eq!(shown_nodes(browser).len(), count, "one delivery further");
    }
    browser.press(ARROW_LEFT);
    assert_eq!(shown_nodes(browser).len(), 3, "one back");
    browser.press(END);
    assert_eq!(shown_nodes(browser).len(), 16);
    browser.press("5");
    let halfway_time =
        browser.eval("return Number(document.getElementById('seek').value)").as_f64().unwrap();
    assert_eq!(shown_nodes(browser), reached(&traces[0], halfway_time));
    assert!((4..16).contains(&shown_nodes(browser).len()), "half way");
    // The lowest speed, so that playback cannot end before it is paused.
    browser.eval("document.getElementById('speed').selectedIndex = 0");
    browser.press(" ");
    browser.until("document.getElementById('play').getAttribute('aria-label') === 'Pause'");
    browser.press(" ");
    browser.until("document.getElementById('play').getAttribute('aria-label') === 'Play'");
    let theme = |browser: &Browser| browser.eval("return document.documentElement.dataset.theme");
    let before = theme(browser);
    browser.press("t");
    assert_ne!(theme(browser), before);
    walk_through_nodes(browser);
    browser.press("m");
    assert_eq!(browser.text("text"), HOSTILE);
    assert_no_requests_or_errors(browser, &file);
}

/// The legend has a checkbox for each kind of transmission other than a first copy: `show-bare` for
/// copies without the payload, and `show-text` for later copies with it.
fn legend_toggles_other_transmissions(browser: &Browser) {
    let (traces, page) = synthetic_page(16);
    let file = browser.directory().join("legend_toggles_other_transmissions.html");
    fs::write(&file, page).unwrap();
    browser.open_at(&file, "#100,bare");
    let count_visible_marks = "return [...document.querySelectorAll('#graph .marks path')].filter((path) => path.getClientRects().length).length";
    // Every node but the origin returns one copy without the payload; all other copies carry it.
    assert_eq!(browser.eval(count_visible_marks), 15, "only the kinds in the URL fragment");
    let payload_copies = traces[0].sent.iter().filter(|sent| sent.what == What::Text).count();
    // Of the copies with the payload, 15 are first copies: one for each node but the origin.
    let later_copies_entry = format!("later copy with payload: {}", payload_copies - 15);
    let legend = browser.text("legend");
    assert!(
        legend.contains(&later_copies_entry) && legend.contains("copy without payload: 15"),
        "{legend}"
    );
    assert!(!legend.contains("prune"), "{legend}");
    browser.press(HOME);
    assert_eq!(browser.eval(count_visible_marks), 0, "only the origin has sent anything");
    browser.press("m");
    browser.press(END);
    assert_eq!(
        browser.eval(count_visible_marks),
        14,
        "the setting applies to the next message, which misses a node"
    );
    browser.eval("document.getElementById('show-bare').focus()");
    browser.press(" ");
    assert_eq!(browser.eval(count_visible_marks), 0);
    browser.click("show-text");
    assert!(browser.eval(count_visible_marks).as_u64().unwrap() > 0);
    assert_no_requests_or_errors(browser, &file);
}

/// A script that counts the outline colours in the graph that the legend does not explain.
const UNEXPLAINED_OUTLINES: &str = "
    const outlines = (where) => new Set([...document.querySelectorAll(`${where} .disc`)].map((disc) => getComputedStyle(disc).stroke));
    const explained = outlines('#legend').add(getComputedStyle(document.querySelector('#legend .tree')).stroke);
    return [...outlines('#graph')].filter((colour) => !explained.has(colour)).length;
";

/// Each of the 16 nodes has its own colour in the terminal. The page outlines the nodes in those
/// colours only on request, because the legend does not explain them.
fn terminal_colours_are_opt_in(browser: &Browser) {
    let file = browser.directory().join("terminal_colours_are_opt_in.html");
    fs::write(&file, synthetic_page(16).1).unwrap();
    browser.open_at(&file, "#60");
    assert_eq!(browser.eval(UNEXPLAINED_OUTLINES), 0);
    browser.click("show-outlines");
    assert_eq!(browser.eval(UNEXPLAINED_OUTLINES), 16);
    assert_no_requests_or_errors(browser, &file);
}

/// Checks that arrow keys move the focus between nodes, and that the details follow it.
fn walk_through_nodes(browser: &Browser) {
    let tab = "\u{e004}"; // the WebDriver key code
    let focused = "document.activeElement.dataset.node";
    // Press Tab until a node has the focus.
    for _ in 0..10 {
        if browser.eval(&format!("return {focused} ?? null")) != Value::Null {
            break;
        }
        browser.press(tab);
    }
    let first = browser.eval(&format!("return {focused}"));
    assert!(browser.text("details").starts_with(&format!("Node {}", first.as_str().unwrap())));
    let outline = browser
        .eval("return getComputedStyle(document.activeElement.querySelector('.rim')).stroke");
    assert_ne!(outline, "none", "the focus must be visible");
    let focus_moved = [ARROW_LEFT, ARROW_RIGHT].iter().any(|key| {
        browser.press(key);
        browser.eval(&format!("return {focused}")) != first
    });
    assert!(focus_moved, "an arrow key must move the focus");
    let unnamed = "[...document.querySelectorAll('button, select, input, #graph .node')].filter((one) => !one.getAttribute('aria-label') && !one.labels?.length).length";
    assert_eq!(
        browser.eval(&format!("return {unnamed}")),
        0,
        "every control needs an accessible name"
    );
}

/// A script that fills the metrics table with the numbers of a large network, and returns the
/// table's overflow in pixels.
const LARGE_NUMBERS: &str = "
    const row = [...document.querySelectorAll('#figures tbody tr')].at(-1).children;
    ['26,554,512', '123,495', '64,000'].forEach((text, at) => { row[at + 1].textContent = text; });
    const place = document.querySelector('aside');
    return place.scrollWidth - place.clientWidth;
";

#[test]
#[ignore = "needs Chromium"]
fn fits_every_screen_and_theme() {
    let directory = make_directory();
    let pictures = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/page-screenshots");
    fs::create_dir_all(&pictures).unwrap();
    let browser = Browser::start(&directory);
    for nodes in [64, 256] {
        let (traces, page) = synthetic_page(nodes);
        let file = directory.join(format!("spread-{nodes}.html"));
        fs::write(&file, page).unwrap();
        let screens = [("wide", (1920, 1080)), ("medium", (1200, 800)), ("narrow", (390, 844))];
        let combinations =
            ["light", "dark"].into_iter().flat_map(|scheme| screens.map(|screen| (scheme, screen)));
        for (scheme, (name, size)) in combinations {
            browser.screen(size, scheme, "reduce");
            browser.open(&file);
            browser.press("5");
            let theme = browser.eval("return document.documentElement.dataset.theme");
            assert_eq!(theme, scheme, "the theme must follow the preference");
            let overflow_px =
                browser.eval("return document.documentElement.scrollWidth - innerWidth");
            assert!(
                overflow_px.as_i64().unwrap() <= 0,
                "{name}: the page overflows by {overflow_px}"
            );
            // Take the screenshot before `LARGE_NUMBERS` changes the page.
            let png = browser.screenshot();
            let overflow_px = browser.eval(LARGE_NUMBERS);
            assert!(
                overflow_px.as_i64().unwrap() <= 0,
                "{name}: the table overflows by {overflow_px}"
            );
            // A PNG file has its width at offset 16, and its height at offset 20.
            let u32_at =
                |index: usize| u32::from_be_bytes(png[index..index + 4].try_into().unwrap());
            assert_eq!((u32_at(16), u32_at(20)), size);
            let picture = pictures.join(format!("{nodes}-{scheme}-{name}.png"));
            fs::write(&picture, png).unwrap();
            println!("{}", picture.display());
        }
        // Playback still works with reduced motion.
        play(&browser, &traces[0]);
        assert_no_requests_or_errors(&browser, &file);
    }
}

#[test]
#[ignore = "needs Chromium"]
fn replays_a_real_message() {
    let lab = Lab::new();
    lab.start("circular -n 16");
    let id = lab.ok("send-message 8 banana").trim().to_owned();
    lab.run_words(["send-message", "3", HOSTILE]).ok("send-message");
    lab.until_messages(16, 2);
    lab.until("show-network", |json| json["totals"]["counters"]["delivered"] == 32);
    let line = format!("trace-message {id} last --html spread.html");
    let json = lab.json(&line);
    let file = lab.directory().join("spread.html");
    let directory = make_directory();
    let browser = Browser::start(&directory);
    browser.open(&file);
    assert_eq!(browser.text("text"), "banana");
    let times: Vec<f64> = json["traces"][0]["nodes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|node| node["receipt"]["after_us"].as_f64().unwrap())
        .collect();
    browser.eval("const pace = document.getElementById('pace'); pace.value = 'time'; pace.dispatchEvent(new Event('change'))");
    for time in &times {
        scrub(&browser, *time);
        let expected = times.iter().filter(|other| *other <= time).count();
        assert_eq!(shown_nodes(&browser).len(), expected, "at {time} µs");
    }
    browser.press(END);
    assert_eq!(browser.text("coverage"), "100 %");
    browser.press("m");
    assert_eq!(browser.text("text"), HOSTILE);
    browser.press(END);
    assert_eq!(browser.text("have"), "16 of 16");
    assert_no_requests_or_errors(&browser, &file);
    lab.ok("stop-network");
}
