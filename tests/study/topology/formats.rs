//! DOT, GML, XML and JSON topology files, and the formats that are refused.
//!
//! Expected links are written as `a-b`, separated by spaces, and latencies are in microseconds.

use std::assert_matches;

use gossip_sim::topology::file::{Count, FileFormat, Gap, GraphError, ImportError, Warning};

use super::imported::{import_error, latencies, links, read};

/// A `GraphML` document with these `<key>` declarations, and an undirected graph with these
/// contents.
fn graphml(keys: &str, graph: &str) -> String {
    format!("<graphml>{keys}<graph edgedefault='undirected'>{graph}</graph></graphml>")
}

#[test]
fn full_dot_grammar_is_accepted() {
    for (file, expected) in [
        ("STRICT Graph \"x y\" {\r\n a -- b -- c [color=red][x=1; y=2,]\r\n}", "a-b b-c"),
        ("graph <n> { rankdir=LR; node [shape=box]; a:n:w -- \"b \\\"c\\\"\":s }", "a-b \"c\""),
        ("/* x */ graph { // y\n# z\n -.5 -- 1.0 }", "-.5-1.0"),
        ("graph { x, y -- z, w }", "x-z x-w y-z y-w"),
        ("graph { <x> -- <<i>y</i>>; x -- z [label=<a -- b>] }", "x-<i>y</i> x-z"),
        ("graph { \"ab\" + /**/ \"c\" -- d; \"a\\\nbc\" -- e }", "abc-d abc-e"),
        ("graph { {a a {b}} -- subgraph { c } }", "a-c b-c"),
        ("graph { subgraph s { a } subgraph s { b } c -- subgraph s {} }", "a-c b-c"),
        ("graph { subgraph s { a } subgraph t { subgraph s { b } -- c } a -- b }", "a-b b-c"),
        ("graph { a [label=\"K&#246;ln\\nSüd\"]; b [label=\"\\N\"]; a -- b }", "Köln Süd-b"),
        ("digraph { edge [dir=none]; a -> b }", "a-b"),
    ] {
        let imported = read(file);
        assert_eq!(links(&imported), expected, "{file}");
        assert_eq!((imported.changes, imported.warnings), (vec![], vec![]), "{file}");
    }
}

/// An `edge [...]` default applies to the later links of its own graph or subgraph, even if the
/// subgraph is reopened. Link 1-2 precedes every default, so it has no latency.
#[test]
fn dot_edge_defaults_are_scoped() {
    let file = "graph { 1 -- 2; edge [latency=\"1 ms\"]; 2 -- 3
        subgraph s { edge [latency=\"2 ms\"]; 3 -- 4 } 4 -- 5
        subgraph s { 5 -- 6; 6 -- 7 [latency=\"3 ms\"] } }";
    assert_eq!(latencies(&read(file)), [1_000, 2_000, 1_000, 2_000, 3_000]);
}

#[test]
fn graphml_defaults_fill_missing_values() {
    let keys = "<key id='k' attr.name='latency'><default>7 ms</default></key>
        <key id='n' for='node' attr.name='name'/>";
    let graph = "<edge source='b' target='a'/>
        <node id='a'><data key='n'>R &amp; <![CDATA[D]]></data></node>
        <node id='b'><port name='p'/></node><node id='c'/>
        <edge source='b' target='c' sourceport='p'><data key='k'>2 ms</data></edge>";
    let imported = read(graphml(keys, graph));
    assert_eq!((&*links(&imported), latencies(&imported)), ("R & D-b b-c", vec![7_000, 2_000]));
    assert_eq!(imported.warnings, []);
}

/// Graph editors store a group of nodes as a node, here `g`. It is dropped with a warning, unless
/// it has a link of its own.
#[test]
fn unlinked_groups_are_not_nodes() {
    let group = "<node id='g'><graph><node id='x'/><node id='y'/></graph></node>
        <edge source='x' target='y'/>";
    let gml = "graph [ node [ id g isGroup 1 ] node [ id x gid g ] node [ id y gid g ]
        edge [ source x target y ] ]";
    for imported in [read(graphml("", group)), read(gml)] {
        assert_eq!((&*links(&imported), imported.warnings), ("x-y", vec![Warning::Groups(1)]));
    }
    let linked = graphml("", &format!("{group}<edge source='g' target='x'/>"));
    assert_eq!(links(&read(linked)), "g-x x-y");
}

/// A `DOCTYPE` is ignored, so using an entity that it declares is a syntax error.
#[test]
fn doctype_entities_are_not_expanded() {
    let file = |doctype: &str, id: &str| {
        let graph = format!("<edge source='{id}' target='y'/>");
        format!("<?xml version='1.0'?>\n<!DOCTYPE graphml {doctype}>\n{}", graphml("", &graph))
    };
    assert_eq!(links(&read(file("SYSTEM 'missing.dtd'", "x"))), "x-y");
    assert_eq!(links(&read(file("[<!ENTITY e 'x'>]", "x"))), "x-y");
    assert_matches!(
        import_error(file("[<!ENTITY e 'x'>]", "&e;")),
        ImportError::Syntax { line: 3, .. }
    );
}

#[test]
fn xml_declares_its_encoding() {
    let start = b"<?xml version='1.0' encoding='windows-1251'?><graphml><graph>";
    // The bytes are `Уфа` in Windows-1251.
    let file = [&start[..], b"<edge source='\xd3\xf4\xe0' target='y'/></graph></graphml>"].concat();
    assert_eq!(links(&read(file)), "Уфа-y");
}

/// Every file describes the same graph: one link from x to y, with a latency of 3 ms.
#[test]
fn reads_gexf_xgmml_and_json() {
    let gexf =
        "<gexf><graph><attributes class='edge'><attribute id='0' title='latency'/></attributes>
        <nodes><node id='1' label='x'/><node id='2' label='y'/></nodes><edges>
        <edge source='1' target='2'><attvalues><attvalue for='0' value='3 ms'/></attvalues></edge>
        </edges></graph></gexf>";
    let xgmml = "<graph directed='0'><node id='1' label='x'/><node id='2' label='y'/>
        <edge source='1' target='2'><att name='latency' value='3 ms'/></edge></graph>";
    for (file, format) in [
        (gexf, FileFormat::Gexf),
        (xgmml, FileFormat::Xgmml),
        (
            r#"{"edges": [{"latency": "3 ms", "target": "x", "source": "y"}],
                "nodes": [{"id": "x"}, {"id": "y", "pos": [1, null]}], "directed": false}"#,
            FileFormat::NodeLinkJson,
        ),
        (
            r#"{"nodes": [{"name": "x"}, {"name": "y"}],
                "links": [{"source": 0, "target": 1, "data": {"latency_ms": 3}}]}"#,
            FileFormat::NodeLinkJson,
        ),
        (
            r#"{"nodes": [{"id": [0, 0], "label": "x"}, {"id": [0, 1], "label": "y"}],
                "links": [{"source": [0, 0], "target": [0, 1], "latency": "3ms"}]}"#,
            FileFormat::NodeLinkJson,
        ),
    ] {
        let imported = read(file);
        assert_eq!((&*links(&imported), latencies(&imported)), ("x-y", vec![3_000]), "{file}");
        assert_eq!((imported.dialect.format, imported.warnings), (format, vec![]), "{file}");
    }
}

#[test]
fn direction_is_rejected() {
    for file in [
        "digraph { x -> y }",
        "graph [ edge [ source 1 target 2 ] directed 1 ]",
        &graphml("", "<edge source='x' target='y' directed='1'/>"),
        &graphml(
            "",
            "<node id='x'><graph edgedefault='directed'>
            <edge source='x' target='y'/></graph></node>",
        ),
        r#"{"links": [{"source": 1, "target": 2}], "directed": true}"#,
        "graph { x -- y [dir=forward] }",
        "<gexf><graph defaultedgetype='directed'>
        <edges><edge source='x' target='y'/></edges></graph></gexf>",
        "<gexf><graph><edges><edge source='x' target='y' type='directed'/></edges></graph></gexf>",
    ] {
        assert_eq!(import_error(file), GraphError::Directed(Count(1)).into(), "{file}");
    }
}

#[test]
fn suspicious_declarations_are_reported() {
    let undeclared = Warning::Undeclared { ids: vec!["42".into()], count: 1 };
    for (file, warning) in [
        ("graph [ node [ id 4 ] edge [ source 4 target 42 ] ]", undeclared.clone()),
        (&graphml("", "<node id='4'/><edge source='4' target='42'/>"), undeclared.clone()),
        (r#"{"nodes": [{"id": 4}], "links": [{"source": 4, "target": 42}]}"#, undeclared),
    ] {
        assert_eq!(read(file).warnings, [warning], "{file}");
    }
    for (file, error) in [
        ("graph [ node [ id 4 ] node [ id 4 ] ]", GraphError::DuplicateId("4".into())),
        ("graph { x -- y } graph { z }", GraphError::SeveralGraphs),
        ("graph [ node [ id 4 ] ] graph [ ]", GraphError::SeveralGraphs),
        ("<graphml><graph><node id='4'/></graph><graph/></graphml>", GraphError::SeveralGraphs),
    ] {
        assert_eq!(import_error(file), error.into(), "{file}");
    }
    // Each of these has a property that looks relevant, but is not applied to any link.
    for file in [
        "graph [ node [ id 4 bandwidth \"1 Mbit\" ] ]",
        "graph { latency=\"1 ms\"; x -- y }",
        &graphml(
            "<key id='k' attr.name='capacity'/>",
            "<edge source='x' target='y'><data key='k'>1</data></edge>",
        ),
    ] {
        assert!(matches!(read(file).gaps[..], [Gap::Lookalike { .. }]), "{file}");
    }
}

/// Every file has its error on line 2.
#[test]
fn syntax_errors_report_format_and_line() {
    for (file, expected) in [
        ("graph {\n a -- }", FileFormat::Dot),
        ("graph {\n a -- b", FileFormat::Dot),
        ("graph {\n a [=] }", FileFormat::Dot),
        ("graph {\n \"a }", FileFormat::Dot),
        ("graph [\n node [ label \"a\" ] ]", FileFormat::Gml),
        ("Creator \"[\" graph [\n edge [ source 1 ] ]", FileFormat::Gml),
        ("graph [\n node [ id \"1 ] ]", FileFormat::Gml),
        ("graph [\n ] ]", FileFormat::Gml),
        ("<graphml>\n</graph>", FileFormat::GraphMl),
        ("<graphml><graph>\n<node/></graph></graphml>", FileFormat::GraphMl),
        ("<graphml><graph>\n<node id='1'/>", FileFormat::GraphMl),
        ("{\"links\": [\n{\"source\": 1}]}", FileFormat::NodeLinkJson),
        ("{\"links\": [\n}", FileFormat::NodeLinkJson),
    ] {
        let error = import_error(file);
        let has_format_and_line =
            matches!(error, ImportError::Syntax { format, line: 2, .. } if format == expected);
        assert!(has_format_and_line, "{file}: {error}");
    }
}

#[test]
fn other_formats_are_rejected_by_name() {
    let hyperedge = graphml("", "<node id='x'/><hyperedge><endpoint node='x'/></hyperedge>");
    for (file, name) in [
        (&b"% x\n*vertices 2\n1 \"a\"\n*arcs\n1 2\n"[..], "Pajek"),
        (b"c made up\np edge 2 1\ne 1 2\n", "DIMACS"),
        (b"DL n=2\nformat = edgelist1\ndata:\n1 2\n", "UCINET"),
        (b"LEDA.GRAPH\nvoid\nvoid\n", "LEDA"),
        (b">>graph6<<A_\n", "graph6"),
        (b"nodedef>name VARCHAR\na\n", "GDF"),
        (b"graph LR\n a --> b\n", "Mermaid"),
        (b"| a | b |\n|---|---|\n| 1 | 2 |\n", "Markdown"),
        (b"a: b, c\nb: c\n", "adjacency list"),
        (b"edges:\n  - [1, 2]\n", "YAML"),
        (b"name: ring\nlinks:\n  - source: a\n    target: b\n", "YAML"),
        (b"# ring\ngraph:\n  a: b\n  b: c\n", "YAML"),
        (b"- from: a\n  to: b\n", "YAML"),
        (b"nodes: [a, b]\nedges: [[a, b]]\n", "YAML"),
        (b"[[1, 2], [2, 3]]", "JSON"),
        (b"{\"source\": {\"0\": 1}, \"target\": {\"0\": 2}}", "JSON"),
        (b"{\"elements\": {\"nodes\": [], \"edges\": []}}", "Cytoscape JSON"),
        (b"<svg><g/></svg>", "SVG"),
        (b"<gxl><graph/></gxl>", "GXL"),
        (hyperedge.as_bytes(), "hyperedges"),
        (b"PK\x03\x04\x14\0", "Excel"),
        (b"\x80\x04\x95", "pickle"),
        (b"BZh91AY&SY", "bzip2"),
    ] {
        let error = import_error(file);
        let names_format =
            matches!(&error, ImportError::Unsupported(format) if format.contains(name));
        assert!(names_format, "{name}: {error}");
    }
}
