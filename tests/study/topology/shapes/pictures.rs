//! The Graphviz layout of topology pictures.

use super::*;

/// A node as Graphviz placed it: its centre and its diameter, in inches.
struct PlacedNode {
    number: u32,
    position: (f64, f64),
    diameter_inches: f64,
}

/// Lays out DOT text with `dot` and no further options. Returns the nodes and the links.
fn graphviz_layout(dot: &str) -> (Vec<PlacedNode>, Vec<(u32, u32)>) {
    let plain = graphviz("-Tplain", dot);
    let (mut nodes, mut links) = (Vec::new(), Vec::new());
    for line in plain.lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            ["node", name, x, y, width, ..] => nodes.push(PlacedNode {
                number: name.parse().unwrap(),
                position: (x.parse().unwrap(), y.parse().unwrap()),
                diameter_inches: width.parse().unwrap(),
            }),
            ["edge", a, b, ..] => links.push((a.parse().unwrap(), b.parse().unwrap())),
            _ => {}
        }
    }
    nodes.sort_by_key(|node| node.number);
    links.sort_unstable();
    (nodes, links)
}

/// The picture of a graph, as DOT text.
fn dot(graph: &Graph, kind: Kind, title: &str) -> String {
    picture::to_dot(
        &picture::topology(graph, &kind.into(), title),
        &picture::Annotations::default(),
    )
}

/// Runs Graphviz on DOT text with a format flag such as `-Tsvg`, and returns its output. Fails on
/// any warning.
fn graphviz(format: &str, dot: &str) -> String {
    let mut child = Command::new("dot")
        .arg(format)
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("this test needs Graphviz' `dot`, which scripts/test --all installs");
    // `dot` reads all its input before it writes any output, so this cannot deadlock.
    child.stdin.take().unwrap().write_all(dot.as_bytes()).unwrap();
    let run = finish(child);
    assert_eq!(run.code, Some(0), "dot failed: {}", run.stderr);
    let is_diagnostic = |line: &str| line.starts_with("Warning") || line.starts_with("Error");
    assert!(!run.stderr.lines().any(is_diagnostic), "dot printed diagnostics: {}", run.stderr);
    run.stdout
}

fn distance(a: (f64, f64), b: (f64, f64)) -> f64 {
    (a.0 - b.0).hypot(a.1 - b.1)
}

/// Asserts that Graphviz draws every node and link of a topology, and that no two nodes overlap.
fn assert_drawn_without_overlap(kind: Kind, nodes: u32) {
    let graph = built(kind, nodes, 7);
    let (drawn, drawn_links) = graphviz_layout(&dot(&graph, kind, "default"));
    let numbers: Vec<u32> = drawn.iter().map(|node| node.number).collect();
    assert_eq!(numbers, (1..=nodes).collect::<Vec<u32>>(), "{kind}, {nodes} nodes");
    assert_eq!(drawn_links, links(&graph), "{kind}, {nodes} nodes");
    for (index, a) in drawn.iter().enumerate() {
        for b in &drawn[index + 1..] {
            assert!(
                distance(a.position, b.position) > (a.diameter_inches + b.diameter_inches) / 2.0,
                "{kind}, {nodes} nodes: {} and {} overlap",
                a.number,
                b.number
            );
        }
    }
}

#[test]
#[ignore = "needs Graphviz"]
fn small_graphs_have_no_overlap() {
    for (kind, nodes) in [(DEFAULT, 1), (DEFAULT, 2), (DEFAULT, 5), (Kind::POWERLAW, 4)] {
        assert_drawn_without_overlap(kind, nodes);
    }
    assert_drawn_without_overlap(random(15), 16);
    assert_drawn_without_overlap(random(5), 32);
    assert_drawn_without_overlap(Kind::POWERLAW, 32);
}

#[test]
#[ignore = "needs Graphviz"]
fn medium_graphs_have_no_overlap() {
    assert_drawn_without_overlap(random(3), 64);
}

#[test]
#[ignore = "needs Graphviz"]
fn large_graphs_have_no_overlap() {
    // Links are routed around nodes only up to a certain size of graph. Test one size below that
    // limit and one above it.
    assert_drawn_without_overlap(Kind::POWERLAW, 256);
    assert_drawn_without_overlap(Kind::POWERLAW, 401);
}

#[test]
#[ignore = "needs Graphviz"]
fn ring_is_drawn_as_a_circle() {
    for nodes in [3u32, 8, 32, 64, 256, 1000] {
        let ring = built(Kind::Circular, nodes, 0);
        let (drawn, drawn_links) = graphviz_layout(&dot(&ring, Kind::Circular, "default"));
        assert_eq!(drawn_links, links(&ring));
        let count = f64::from(nodes);
        let sum = drawn
            .iter()
            .fold((0.0, 0.0), |(x, y), node| (x + node.position.0, y + node.position.1));
        let centre = (sum.0 / count, sum.1 / count);
        let radius = distance(drawn[0].position, centre);
        let spacing = distance(drawn[0].position, drawn[1].position);
        // All nodes must be equally far from the centre, and evenly spaced. The tolerances allow
        // for Graphviz printing coordinates with only five significant digits.
        for (node, next) in drawn.iter().zip(drawn.iter().cycle().skip(1)) {
            assert!((distance(node.position, centre) / radius - 1.0).abs() < 0.01, "{nodes} nodes");
            assert!(
                (distance(node.position, next.position) / spacing - 1.0).abs() < 0.05,
                "{nodes} nodes"
            );
        }
        assert!(spacing > drawn[0].diameter_inches, "{nodes} nodes: neighbours overlap");
        assert!(drawn[0].position.1 - centre.1 > 0.99 * radius, "node 1 is at the top");
        assert!(drawn[1].position.0 > drawn[0].position.0, "the numbers go clockwise");
    }
}

#[test]
#[ignore = "needs Graphviz"]
fn tiny_rings_are_drawn() {
    for nodes in [1, 2] {
        let ring = built(Kind::Circular, nodes, 0);
        let (drawn, drawn_links) = graphviz_layout(&dot(&ring, Kind::Circular, "default"));
        assert_eq!((drawn.len(), drawn_links), (nodes as usize, links(&ring)));
    }
}

#[test]
#[ignore = "needs Graphviz"]
fn title_is_escaped() {
    let ring = built(Kind::Circular, 3, 0);
    let title = "a\"; \\N \\\" <b> &lt; 🍌\n}";
    let svg = graphviz("-Tsvg", &dot(&ring, Kind::Circular, title));
    assert!(
        svg.contains("a&quot;; \\N \\&quot; &lt;b&gt; &amp;lt; 🍌 }: circular, 3 nodes, 3 links"),
        "{svg}"
    );
}

#[test]
fn dot_output_is_deterministic() {
    let text = |seed| dot(&built(Kind::POWERLAW, 50, seed), Kind::POWERLAW, "default");
    assert_eq!(text(1), text(1));
    assert_ne!(text(1), text(2));
}
