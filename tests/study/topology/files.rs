//! Topology files, with node processes and in the simulator: the CLI summarises the parsed file,
//! and a message reaches every node. The samples are in `tests/topologies`.
//!
//! The parser's result has `particulars`, which hold the file's name, node labels and link
//! properties. `--largest-piece` keeps only the largest connected component.

use std::path::Path;

use crate::harness::{Lab, finish};
use gossip::internals::picture;
use gossip_sim::topology::file::{GraphError, ImportError, Imported, Told as ReadNotice};
use gossip_sim::topology::{Kind, build, neighbours};

/// Copies a sample file to the lab, and returns its topology argument, which has no whitespace.
fn file(lab: &Lab, name: &str) -> String {
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/topologies").join(name);
    std::fs::copy(sample, lab.directory().join(name)).unwrap();
    format!("file:./{name}")
}

/// Each sample: its name, options, node count, link count, and what stderr must report.
const FILES: [(&str, &str, u64, u64, &[&str]); 4] = [
    ("zoo.gml", "", 6, 7, &["GML, 6 nodes, 7 links", "1 link", "duplicate"]),
    ("zoo.graphml", "", 5, 5, &["GraphML, 5 nodes, 5 links"]),
    (
        "snap.txt",
        "--undirected --largest-piece",
        6,
        9,
        &[
            "edge list, 6 nodes, 9 links",
            "11 links",
            "undirected",
            "self-loop",
            "2 components",
            "6 of 8 nodes",
        ],
    ),
    ("shadow.gml", "", 3, 2, &["GML, 3 nodes, 2 links", "latency"]),
];

#[test]
fn files_run_in_the_simulator() {
    let lab = Lab::new();
    for (name, options, nodes, links, notices) in FILES {
        let line = format!("simulate {} {options} --seed 1 --json", file(&lab, name));
        let run = lab.run(&line);
        for notice in notices {
            assert!(run.stderr.contains(notice), "{notice}: {run:?}");
        }
        let json: serde_json::Value = serde_json::from_str(&run.ok(&line)).unwrap();
        assert_eq!(
            (&json["node_count"], &json["graph"]["link_count"]),
            (&nodes.into(), &links.into())
        );
        assert_eq!(json["topology"]["file"], name);
        assert_eq!(json["coverage"], 1.0, "{name}");
    }
}

#[test]
#[ignore = "slow"]
fn files_run_on_processes() {
    let lab = Lab::new();
    for (name, options, nodes, links, notices) in FILES {
        let (topology, origin) = (file(&lab, name), lab.ports_origin());
        let run =
            lab.run(&format!("start-network {topology} {options} --ports-origin {origin} --json"));
        for notice in notices {
            assert!(run.stderr.contains(notice), "{notice}: {run:?}");
        }
        let json: serde_json::Value = serde_json::from_str(&run.ok(name)).unwrap();
        assert_eq!((&json["node_count"], &json["link_count"]), (&nodes.into(), &links.into()));
        assert_eq!(json["topology"]["file"], name);
        let id = lab.ok("send-message 2 apple");
        let has_full_coverage =
            |json: &serde_json::Value| json["traces"][0]["figures"]["coverage"]["value"] == 1.0;
        lab.until(&format!("trace-message {}", id.trim()), has_full_coverage);
        lab.ok("stop-network");
    }
}

#[test]
fn labels_appear_in_every_output() {
    let lab = Lab::new();
    lab.start(&format!("{} --plot topology.dot", file(&lab, "zoo.gml")));
    let shown = lab.ok("show-network");
    assert!(shown.lines().any(|line| line.ends_with("  St. Pölten")), "{shown}");
    assert!(shown.contains("file:zoo.gml"), "{shown}");
    lab.ok("send-message 1 apple");
    lab.ok("wait-message last");
    // The shape of the tree depends on scheduling, and only `--full` never elides a node.
    let trace = lab.ok("trace-message last --full --dot tree.dot --html page.html");
    assert!(trace.contains("\n1 Wien\n") && trace.contains("5 Innsbruck +"), "{trace}");
    lab.ok("plot-network overlay.dot");
    for picture in ["topology.dot", "tree.dot", "overlay.dot", "page.html"] {
        let text = std::fs::read_to_string(lab.directory().join(picture)).unwrap();
        assert!(text.contains("Innsbruck"), "{picture}");
    }
    // A DOT picture is itself a valid topology file.
    let again = lab.json("simulate file:topology.dot");
    assert_eq!((&again["node_count"], &again["graph"]["link_count"]), (&6.into(), &7.into()));
}

/// The file describes the line 1-2-3, with a latency of 40 ms on each link.
#[test]
fn link_latency_survives_heal_and_pause() {
    let lab = Lab::new();
    lab.start(&file(&lab, "shadow.gml"));
    let shown = lab.ok("show-network");
    let is_listed = |line: &str| line.contains("2 links") && line.contains("latency");
    assert!(shown.lines().any(is_listed), "{shown}");
    // Waits for a node's Nth message, counted from 1, and returns that message's latency.
    let latency_us = |node: u32, message_number: usize| {
        let json = lab.until_messages(node, message_number);
        json["messages"][message_number - 1]["latency_us"].as_u64().unwrap()
    };
    lab.ok("send-message 1 apple");
    assert!(latency_us(2, 1) >= 40_000 && latency_us(3, 1) >= 80_000);
    lab.ok("inject-faults --loss 1%");
    lab.ok("heal-network");
    lab.ok("send-message 1 pear");
    assert!(latency_us(2, 2) >= 40_000, "healing faults must keep the link's latency");
    lab.ok("pause-node 1");
    lab.ok("resume-node 1");
    lab.ok("send-message 1 fig");
    assert!(latency_us(2, 3) >= 40_000);
}

#[test]
fn bandwidth_applies_on_both_backends() {
    let lab = Lab::new();
    // At 80 kbit/s, a byte takes 0.1 ms. The simulated message has a few dozen bytes, and the real
    // one at least 1,000.
    std::fs::write(lab.directory().join("narrow"), "1 2 bandwidth=80kbit\n").unwrap();
    let simulated = lab.json("simulate file:narrow")["everywhere_after_us"].as_u64().unwrap();
    assert!((4_000..20_000).contains(&simulated), "{simulated}");
    lab.start("file:narrow");
    lab.ok(&format!("send-message 1 {}", "x".repeat(1_000)));
    assert!(lab.until_messages(2, 1)["messages"][0]["latency_us"].as_u64().unwrap() >= 100_000);
}

#[test]
fn unusable_files_are_rejected_with_advice() {
    let lab = Lab::new();
    let write = |name: &str, text: &str| std::fs::write(lab.directory().join(name), text).unwrap();
    write("pieces", "1 2\n2 3\n7 8\n");
    write("cut", "graph [\n  node [\n    id 1\n");
    write("empty", "# nothing\n");
    let directed = file(&lab, "snap.txt");
    for (line, why, next) in [
        (&*directed, "directed (11 links)", "--undirected"),
        ("file:pieces", "3 and 2 nodes", "--largest-piece"),
        ("file:cut", "line 4", "GML"),
        ("file:empty", "no nodes", "at least one link"),
        ("file:pieces --largest-piece -n 7", "3 nodes", "--num-nodes"),
    ] {
        for command in ["simulate", "start-network"] {
            let error = lab.run(&format!("{command} {line}")).fails_usage(line);
            assert!(error.contains(why) && error.contains(next), "{line}: {error}");
        }
    }
    let error = lab.fails("simulate file:missing");
    assert!(error.contains("from missing"), "{error}");
}

#[test]
fn reads_topology_from_stdin() {
    let lab = Lab::new();
    let mut child =
        lab.command("simulate file:- --json").stdin(std::process::Stdio::piped()).spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    std::io::Write::write_all(&mut stdin, b"a b\nb c\nc a\n").unwrap();
    drop(stdin);
    let json: serde_json::Value = serde_json::from_str(&finish(child).ok("stdin")).unwrap();
    assert_eq!((&json["node_count"], &json["coverage"]), (&3.into(), &1.0.into()));
}

/// Tests of the parser itself. In its result, `changes` lists notices about what was changed or
/// ignored.
mod reading {
    use super::super::imported::{import_error, read_with, try_read};
    use super::*;

    /// Reads a file even if it is directed or disconnected.
    fn read_leniently(text: &str) -> Imported {
        let imported = read_with(text, |options| {
            options.undirected = true;
            options.largest_piece = true;
        });
        imported.unwrap()
    }

    #[test]
    fn crlf_changes_nothing() {
        for name in ["zoo.gml", "zoo.graphml", "snap.txt", "shadow.gml"] {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/topologies").join(name);
            let text = std::fs::read_to_string(path).unwrap();
            let (one, other) = (read_leniently(&text), read_leniently(&text.replace('\n', "\r\n")));
            assert_eq!(one.particulars, other.particulars, "{name}");
            assert_eq!((one.changes, one.dialect), (other.changes, other.dialect), "{name}");
        }
    }

    /// Numeric ids are numbered in ascending order, and names in order of appearance.
    #[test]
    fn ids_determine_node_order() {
        let numbered = read_leniently("10 0\n0 7\n");
        assert_eq!(numbered.particulars.labels.0, ["0", "7", "10"]);
        assert_eq!(neighbours(&numbered.graph, 1), [2, 3]);
        let named = read_leniently("rome oslo\noslo bern\n");
        assert_eq!(named.particulars.labels.0, ["rome", "oslo", "bern"]);
        // Ids that count from 1 equal the node numbers, so they need no labels.
        assert!(read_leniently("2 1\n3 2\n").particulars.labels.0.is_empty());
    }

    #[test]
    fn duplicate_links_are_merged() {
        let network = read_leniently("1 2\n2 1\n1 2\n2 3\n");
        assert_eq!(network.graph.edge_count(), 2);
        assert!(network.changes[0].to_string().contains("2 links"), "{:?}", network.changes);
        assert!(matches!(network.changes[..], [ReadNotice::Parallel(_)]));
    }

    #[test]
    fn component_sizes_are_reported() {
        // Twenty separate pairs of nodes. The link `0 2` below joins two of them, which leaves 19
        // components.
        let text: String = (0..20).map(|pair| format!("{} {}\n", 2 * pair, 2 * pair + 1)).collect();
        let refused = import_error(text + "0 2\n");
        assert!(
            matches!(&refused, ImportError::Graph(GraphError::Pieces(sizes)) if sizes.len() == 19)
        );
        let message = refused.to_string();
        assert!(
            message.contains("19 components") && message.contains("4, 2, 2, 2, 2 "),
            "{message}"
        );
    }

    #[test]
    fn generated_dot_pictures_can_be_imported() {
        for name in ["circular", "grid", "powerlaw", "islands:3"] {
            let kind: Kind = name.parse().unwrap();
            let (graph, _) = build(kind, 30, 1).unwrap();
            let dot = picture::to_dot(
                &picture::topology(&graph, &kind.into(), "a \"b\" {"),
                &picture::Annotations::default(),
            );
            let again = read_leniently(&dot);
            assert!(again.changes.is_empty() && again.particulars.labels.0.is_empty(), "{name}");
            for node in 1..=30 {
                assert_eq!(neighbours(&again.graph, node), neighbours(&graph, node), "{name}");
            }
        }
    }

    /// The readers must terminate without a panic on any input.
    #[test]
    #[ignore = "slow"]
    fn damaged_files_never_panic() {
        for name in ["zoo.gml", "zoo.graphml", "snap.txt", "shadow.gml"] {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/topologies").join(name);
            let text = std::fs::read_to_string(path).unwrap();
            for offset in (0..text.len()).filter(|offset| text.is_char_boundary(*offset)) {
                let _ = try_read(&text[..offset]);
                let _ = try_read(&text[offset..]);
                for symbol in ["\"", "[", "}", "<", "\\", "&", "-"] {
                    let _ = try_read([&text[..offset], symbol, &text[offset..]].concat());
                }
            }
        }
        let dot = "graph { a [label=\"x\"]; subgraph s { b c } -- a -> {d:e:f; /* x */ g} // y\n }";
        for offset in 0..dot.len() {
            for symbol in ["", "\"", "[", "}", "<", "\\", "=", "--"] {
                let _ = try_read([&dot[..offset], symbol, &dot[offset..]].concat());
                let _ = try_read([&dot[..offset], symbol].concat());
            }
        }
    }
}

#[test]
fn ignored_link_attributes_are_named() {
    let lab = Lab::new();
    for text in [
        r#"{"nodes":[{"id":1},{"id":2}],"links":[{"source":1,"target":2,"weight":7}]}"#,
        "graph { 1 -- 2 [weight=7] }",
        "graph [ node [ id 1 ] node [ id 2 ] edge [ source 1 target 2 weight 7 ] ]",
        "<graphml><key id='d0' for='edge' attr.name='weight'/><graph edgedefault='undirected'>\
         <edge source='1' target='2'><data key='d0'>7</data></edge></graph></graphml>",
        "1 2 {'weight': 7}",
        "source,target,weight\n1,2,7",
    ] {
        std::fs::write(lab.directory().join("net"), text).unwrap();
        let run = lab.run("simulate file:net --seed 1");
        assert!(
            run.code == Some(0) && run.stderr.contains("ignoring `weight`)"),
            "{text}: {run:?}"
        );
    }
}
