//! Experiment reports in a browser: the charts draw the right values, and nothing is clipped.
//!
//! A *case* is one combination of an experiment's parameter values, and `figures` are its metrics.
//! The charts are SVG, in which y grows downwards. Curves are `polyline` elements, their bands are
//! `polygon`s, cases in a scatter plot are `circle`s, and theory's predictions are `rect`s.

use std::fs;

use serde_json::{Value, json};

use super::assert_no_requests_or_errors;
use super::browser::Browser;
use crate::harness::{Lab, make_directory};

/// A script that returns the text of everything that is cut off: tables that scroll, and labels
/// outside their chart.
const CUT_OFF: &str = "
    const scrolls = (box) => box.scrollWidth > box.clientWidth;
    const outside = (text) => {
        const [own, all] = [text, text.ownerSVGElement].map((it) => it.getBoundingClientRect());
        return own.left < all.left || own.right > all.right || own.top < all.top || own.bottom > all.bottom;
    };
    const boxes = [document.documentElement, ...document.querySelectorAll('.wide')].filter(scrolls);
    return [...boxes, ...[...document.querySelectorAll('svg text')].filter(outside)].map((it) => it.textContent);
";

/// Evaluates the JavaScript `body` for the first chart whose caption contains `title`.
///
/// The script can use these helpers: `all(selector)` lists the chart's matching elements,
/// `corners(shape)` lists a shape's points as `[x, y]`, `curves` has the thick lines that plot
/// data, and `tick(label, 'x')` or `tick(label, 'y')` is the coordinate of an axis label.
fn in_chart(browser: &Browser, title: &str, body: &str) -> Value {
    browser.eval(&format!(
        "const chart = [...document.querySelectorAll('figure')].find((it) => it.firstElementChild.textContent.includes('{title}'));
        const all = (selector) => [...chart.querySelector(':scope > svg').querySelectorAll(selector)];
        const corners = (shape) => [...shape.points].map(({{ x, y }}) => [x, y]);
        const curves = all('polyline').filter((it) => it.getAttribute('stroke-width') > 2);
        const tick = (label, at) => Number(all('text').find((it) => it.textContent.trim() === label).getAttribute(at));
        {body}"
    ))
}

/// These checks share a browser, which takes seconds to start.
#[test]
#[ignore = "needs Chromium"]
fn reports_render_correctly() {
    let browser = Browser::start(&make_directory());
    comparison_fits_and_plots_cost(&browser);
    curves_are_steps_with_bounded_bands(&browser);
    long_names_and_many_axes_fit(&browser);
    cases_keep_their_colours(&browser);
}

/// Checks the report that compares the six built-in strategies.
fn comparison_fits_and_plots_cost(browser: &Browser) {
    let lab = Lab::new();
    let json = lab.json("compare-strategies random 4 -n 40 --runs 3 --seed 1 --html report.html");
    let file = lab.directory().join("report.html");
    let mut colours = Vec::new();
    for scheme in ["light", "dark"] {
        browser.screen((1280, 900), scheme, "no-preference");
        browser.open(&file);
        colours.push(in_chart(browser, "over time", "return getComputedStyle(curves[0]).stroke"));
        assert_eq!(browser.eval(CUT_OFF), json!([]));
    }
    assert_ne!(colours[0], colours[1], "a dark page has colours of its own");
    assert_eq!(in_chart(browser, "over time", "return curves.length"), 6);
    // The table must have more than ten metrics, and the list below it must define each of them.
    let unexplained = "const texts = (selector) => [...document.querySelectorAll(selector)].map((it) => it.textContent);
        const headings = texts('.wide:has(+ dl) thead th + th');
        return [headings.length > 10, headings.filter((it) => !texts('dt').includes(it))]";
    assert_eq!(browser.eval(unexplained), json!([true, []]));
    let points = "return all('circle').map((it) => [it.cx.baseVal.value, it.cy.baseVal.value])";
    let points: Vec<(f64, f64)> =
        serde_json::from_value(in_chart(browser, "latency: datagrams", points)).unwrap();
    let mean = |case: usize, name: &str| json["cases"][case]["figures"][name]["mean"].as_f64();
    // The scatter plot has latency on the x axis and datagrams on the y axis. So case `a` may lie
    // left of case `b` only if it is faster, and below `b` only if it is cheaper.
    for (a, b) in (0..6).flat_map(|a| (0..6).map(move |b| (a, b))) {
        let is_less = |name| mean(a, name) < mean(b, name);
        assert!(points[a].0 >= points[b].0 || is_less("time_to_95_us"), "{points:?}");
        assert!(points[a].1 <= points[b].1 || is_less("datagrams_per_message"), "{points:?}");
    }
    // The checks above would also pass if all points coincided.
    assert!(points.iter().any(|it| it.0 != points[0].0 && it.1 != points[0].1), "{points:?}");
    assert_no_requests_or_errors(browser, &file);
}

/// Coverage curves must be step functions that rise at the right times. Their bands must stay
/// between 0 and 100 %, and the marks for theory must be at the predicted coverage.
fn curves_are_steps_with_bounded_bands(browser: &Browser) {
    let lab = Lab::new();
    let text = "topology = \"random 3\"\nnum-nodes = 100\nloss = [\"0%\", \"20%\", \"40%\"]\n\
                delay = \"5ms\"\nrepair = \"off\"\nseeds = 3\n";
    fs::write(lab.directory().join("a.toml"), text).unwrap();
    lab.ok("run-experiment a.toml");
    browser.open(&lab.directory().join("a-results/report.html"));
    let sloped_segments =
        "return curves.flatMap((line) => corners(line).filter(([x, y], at, all) =>
        at > 0 && x !== all[at - 1][0] && y !== all[at - 1][1]))";
    assert_eq!(in_chart(browser, "over time", sloped_segments), json!([]));
    // Find where each curve first rises, and convert that x coordinate to milliseconds by comparing
    // it with the position of the label `20 ms`.
    let first_rise_millis = "const start = corners(curves[0])[0];
        return curves.map((line) => corners(line).find(([, y]) => y !== start[1])[0])
            .map((x) => Math.round(20 * (x - start[0]) / (tick('20 ms', 'x') - start[0])))";
    let millis: Vec<u32> =
        serde_json::from_value(in_chart(browser, "over time", first_rise_millis)).unwrap();
    // A hop takes 5 ms. After one hop, at most 4 % of the nodes have the message, but a curve's
    // first step is at 5 %. The first rise may therefore come only after two hops.
    assert!(millis.len() == 3 && millis.iter().all(|it| [5, 10].contains(it)), "{millis:?}");
    let points_out_of_range = "return all('polygon').flatMap(corners).filter(([, y]) => y < tick('100 %', 'y') || y > tick('0 %', 'y'))";
    for chart in ["over time", "Coverage by loss"] {
        assert_eq!(in_chart(browser, chart, points_out_of_range), json!([]), "{chart}");
        let theory_percentages =
            "return all('rect').map((it) => it.y.baseVal.value + it.height.baseVal.value / 2)
            .map((y) => 100 * (tick('0 %', 'y') - y) / (tick('0 %', 'y') - tick('100 %', 'y')))";
        let drawn: Vec<f64> =
            serde_json::from_value(in_chart(browser, chart, theory_percentages)).unwrap();
        assert_eq!(drawn.len(), 3, "{chart}");
        for (drawn, predicted) in drawn.into_iter().zip([100.0, 96.9, 49.5]) {
            assert!((drawn - predicted).abs() < 0.5, "{chart}: {drawn}, not {predicted}");
        }
    }
}

/// A case must have the same colour in every chart, and its own dash pattern. With one strategy,
/// each of the three delays gets a colour. With two strategies, each strategy does.
fn cases_keep_their_colours(browser: &Browser) {
    let lab = Lab::new();
    let dot_colours = "return all('circle').map((it) => it.getAttribute('fill'))";
    for (out, strategies, colour_count) in
        [("one", "\"flood\"", 3), ("two", "[\"flood\", \"tree\"]", 2)]
    {
        let text = format!(
            "num-nodes = 20\nseeds = 2\nstrategy = {strategies}\ndelay = [\"1ms\", \"2ms\", \"3ms\"]\n"
        );
        fs::write(lab.directory().join("a.toml"), text).unwrap();
        lab.ok(&format!("run-experiment a.toml --out {out}"));
        browser.open(&lab.directory().join(out).join("report.html"));
        let curve_colours =
            in_chart(browser, "over time", "return curves.map((it) => it.getAttribute('stroke'))");
        for chart in ["100 % by delay", "latency: datagrams", "latency: bytes"] {
            assert_eq!(in_chart(browser, chart, dot_colours), curve_colours, "{chart}");
        }
        let count_distinct = |style| {
            format!("return new Set(curves.map((it) => getComputedStyle(it).{style})).size")
        };
        assert_eq!(in_chart(browser, "over time", &count_distinct("stroke")), colour_count);
        let case_count = curve_colours.as_array().unwrap().len();
        assert_eq!(in_chart(browser, "over time", &count_distinct("strokeDasharray")), case_count);
    }
}

fn long_names_and_many_axes_fit(browser: &Browser) {
    let lab = Lab::new();
    let text = "num-nodes = 100\ntopology = \"full\"\npartners = \"everybody\"\nrepair = \"off\"\n\
                strategy = [\"mongering:mode=push,stop=counter,feedback=yes,digest=no,round=10ms,k=2\", \"push:fanout=3\"]\n\
                loss = [\"0%\", \"10%\"]\ndelay = [\"1ms\", \"200ms\"]\noverlay = [\"fixed\", \"healing\"]\nseeds = 2\n";
    fs::write(lab.directory().join("a.toml"), text).unwrap();
    lab.ok("run-experiment a.toml");
    browser.screen((1280, 2000), "light", "no-preference");
    browser.open(&lab.directory().join("a-results/report.html"));
    assert_eq!(browser.eval(CUT_OFF), json!([]));
}
