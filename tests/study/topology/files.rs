//! Topology files on processes and in the simulator: what was read is reported, and a message
//! reaches every node. The samples are in `tests/topologies`.

use std::path::Path;

use crate::harness::{Lab, finish};
use gossip::picture;
use gossip_sim::topology::file::{Leave, Network, Told, Unread, read};
use gossip_sim::topology::{Kind, build, neighbours};

/// The file of this name, as a topology.
fn file(name: &str) -> String {
    format!("file:{}/tests/topologies/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// What is to be said of a file, and how many nodes and links are taken from it.
const FILES: [(&str, &str, u64, u64, &[&str]); 4] = [
    ("zoo.gml", "", 6, 7, &["GML, 6 nodes, 7 links", "1 link merged (duplicate)"]),
    ("zoo.graphml", "", 5, 5, &["GraphML, 5 nodes, 5 links"]),
    (
        "snap.txt",
        "--undirected --largest-piece",
        6,
        9,
        &[
            "edge list, 6 nodes, 9 links",
            "11 links converted from directed to undirected",
            "1 link ignored (self-loop)",
            "kept the largest of 2 components: 6 of 8 nodes",
        ],
    ),
    (
        "shadow.gml",
        "",
        3,
        2,
        &["GML, 3 nodes, 2 links", "2 links with custom latency, jitter, loss or bandwidth"],
    ),
];

#[test]
fn what_was_read_is_told_and_a_message_reaches_all_simulated_nodes() {
    let lab = Lab::new();
    for (name, options, nodes, links, told) in FILES {
        let line = format!("simulate {} {options} --seed 1 --json", file(name));
        let run = lab.run(&line);
        for told in told {
            assert!(run.stderr.contains(told), "{told}: {run:?}");
        }
        let said: serde_json::Value = serde_json::from_str(&run.ok(&line)).unwrap();
        assert_eq!(
            (&said["node_count"], &said["graph"]["link_count"]),
            (&nodes.into(), &links.into())
        );
        assert_eq!(said["topology"]["file"], name);
        assert_eq!(said["coverage"], 1.0, "{name}");
    }
}

#[test]
fn what_was_read_is_told_and_a_message_reaches_all_processes() {
    let lab = Lab::new();
    for (name, options, nodes, links, told) in FILES {
        let origin = lab.ports_origin();
        let run =
            lab.run(&format!("start-network {} {options} --ports-origin {origin}", file(name)));
        for told in told {
            assert!(run.stderr.contains(told), "{told}: {run:?}");
        }
        let said = run.ok(name);
        assert!(said.contains(&format!("file:{name}, {nodes} nodes, {links} links")), "{said}");
        let id = lab.ok("send-message 2 apple");
        let all =
            |said: &serde_json::Value| said["traces"][0]["figures"]["coverage"]["value"] == 1.0;
        lab.until(&format!("trace-message {}", id.trim()), all);
        lab.ok("stop-network");
    }
}

#[test]
fn nodes_keep_their_names_wherever_they_are_shown() {
    let lab = Lab::new();
    lab.start(&format!("{} --plot topology.dot", file("zoo.gml")));
    let shown = lab.ok("show-network");
    assert!(shown.lines().any(|line| line.ends_with("  St. Pölten")), "{shown}");
    assert!(shown.contains("topology  file:zoo.gml, seed "), "{shown}");
    lab.ok("send-message 1 apple");
    lab.until_messages(5, 1);
    let trace = lab.ok("trace-message last --dot tree.dot --html page.html");
    assert!(trace.contains("\n1 Wien\n") && trace.contains("5 Innsbruck +"), "{trace}");
    lab.ok("plot-network overlay.dot");
    for picture in ["topology.dot", "tree.dot", "overlay.dot", "page.html"] {
        let text = std::fs::read_to_string(lab.directory().join(picture)).unwrap();
        assert!(text.contains("Innsbruck"), "{picture}");
    }
    // Pictures are topologies again.
    let again = lab.json("simulate file:topology.dot");
    assert_eq!((&again["node_count"], &again["graph"]["link_count"]), (&6.into(), &7.into()));
}

#[test]
fn links_of_processes_are_as_slow_as_the_file_says_and_stay_so() {
    let lab = Lab::new();
    lab.start(&file("shadow.gml"));
    let shown = lab.ok("show-network");
    let links = "\nlinks     2 links with custom latency, jitter, loss or bandwidth\n";
    assert!(shown.contains(links), "{shown}");
    let took = |node: u32, messages: usize| {
        let said = lab.until_messages(node, messages);
        said["messages"][messages - 1]["latency_us"].as_u64().unwrap()
    };
    lab.ok("send-message 1 apple");
    assert!(took(2, 1) >= 40_000 && took(3, 1) >= 80_000);
    lab.ok("inject-faults --loss 1%");
    lab.ok("heal-network");
    lab.ok("send-message 1 pear");
    assert!(took(2, 2) >= 40_000, "faults are healed, and links stay what they are");
    lab.ok("pause-node 1");
    lab.ok("resume-node 1");
    lab.ok("send-message 1 fig");
    assert!(took(2, 3) >= 40_000);
}

#[test]
fn a_link_is_as_narrow_as_the_file_says_in_both_worlds() {
    let lab = Lab::new();
    // A byte takes 0.1 ms.
    std::fs::write(lab.directory().join("narrow"), "1 2 bandwidth=80kbit\n").unwrap();
    let simulated = lab.json("simulate file:narrow")["everywhere_after_us"].as_u64().unwrap();
    assert!((4_000..20_000).contains(&simulated), "{simulated}");
    lab.start("file:narrow");
    lab.ok(&format!("send-message 1 {}", "x".repeat(1_000)));
    assert!(lab.until_messages(2, 1)["messages"][0]["latency_us"].as_u64().unwrap() >= 100_000);
}

#[test]
fn what_can_be_no_network_is_refused_with_a_way_out() {
    let lab = Lab::new();
    let write = |name: &str, text: &str| std::fs::write(lab.directory().join(name), text).unwrap();
    write("pieces", "1 2\n2 3\n7 8\n");
    write("cut", "graph [\n  node [\n    id 1\n");
    write("empty", "# nothing\n");
    let directed = file("snap.txt");
    for (line, why, next) in [
        (&*directed, "directed (11 links)", "--undirected"),
        ("file:pieces", "disconnected: 2 components of 3 and 2 nodes", "--largest-piece"),
        ("file:cut", "invalid GML at line 4: unterminated list", "fix that line"),
        ("file:empty", "the file contains no nodes", "at least one link"),
        ("file:pieces --largest-piece -n 7", "it has 3 nodes", "omit --num-nodes"),
    ] {
        for command in ["simulate", "start-network"] {
            let error = lab.run(&format!("{command} {line}")).misuses(line);
            assert!(error.contains(why) && error.contains(next), "{line}: {error}");
        }
    }
    let error = lab.fails("simulate file:missing");
    assert!(error.contains("cannot read a topology from missing"), "{error}");
}

#[test]
fn a_topology_may_come_from_another_program() {
    let lab = Lab::new();
    let mut child =
        lab.command("simulate file:- --json").stdin(std::process::Stdio::piped()).spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    std::io::Write::write_all(&mut stdin, b"a b\nb c\nc a\n").unwrap();
    drop(stdin);
    let said: serde_json::Value = serde_json::from_str(&finish(child).ok("stdin")).unwrap();
    assert_eq!((&said["node_count"], &said["coverage"]), (&3.into(), &1.0.into()));
}

mod reading {
    use super::*;

    fn taken(text: &str) -> Network {
        let leave = Leave { undirected: true, largest_piece: true };
        read(text, "x", leave).unwrap()
    }

    #[test]
    fn line_ends_of_other_systems_change_nothing() {
        for name in ["zoo.gml", "zoo.graphml", "snap.txt", "shadow.gml"] {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/topologies").join(name);
            let text = std::fs::read_to_string(path).unwrap();
            let (one, other) = (taken(&text), taken(&text.replace('\n', "\r\n")));
            assert_eq!(one.particulars, other.particulars, "{name}");
            assert_eq!((one.told, one.format), (other.told, other.format), "{name}");
        }
    }

    #[test]
    fn nodes_with_numbers_keep_their_order_and_others_that_of_the_file() {
        let numbered = taken("10 0\n0 7\n");
        assert_eq!(numbered.particulars.labels.0, ["0", "7", "10"]);
        assert_eq!(neighbours(&numbered.graph, 1), [2, 3]);
        let named = taken("rome oslo\noslo bern\n");
        assert_eq!(named.particulars.labels.0, ["rome", "oslo", "bern"]);
        // Numbers from 1 on say nothing more than our own.
        assert!(taken("2 1\n3 2\n").particulars.labels.0.is_empty());
    }

    #[test]
    fn a_link_that_stands_twice_is_one() {
        let network = taken("1 2\n2 1\n1 2\n2 3\n");
        assert_eq!(network.graph.edge_count(), 2);
        assert_eq!(network.told[0].to_string(), "2 links merged (duplicate)");
        assert!(matches!(network.told[..], [Told::Parallel(_)]));
    }

    #[test]
    fn the_sizes_of_pieces_are_named() {
        let text: String = (0..20).map(|at| format!("{} {}\n", 2 * at, 2 * at + 1)).collect();
        let refused = read(&(text + "0 2\n"), "x", Leave::default()).unwrap_err();
        assert!(matches!(&refused, Unread::Pieces(sizes) if sizes.len() == 19));
        assert_eq!(
            refused.to_string(),
            "the graph is disconnected: 19 components of 4, 2, 2, 2, 2 and fewer nodes"
        );
    }

    #[test]
    fn our_own_pictures_are_read_back() {
        for name in ["circular", "grid", "powerlaw", "islands:3"] {
            let kind: Kind = name.parse().unwrap();
            let (graph, _) = build(kind, 30, 1).unwrap();
            let dot = picture::dot::to_dot(&picture::topology(&graph, &kind.into(), "a \"b\" {"));
            let again = taken(&dot);
            assert!(again.told.is_empty() && again.particulars.labels.0.is_empty(), "{name}");
            for node in 1..=30 {
                assert_eq!(neighbours(&again.graph, node), neighbours(&graph, node), "{name}");
            }
        }
    }

    /// Whatever a text holds, reading it ends, and does not end the program.
    #[test]
    fn damaged_files_are_refused_or_read_and_nothing_else() {
        for name in ["zoo.gml", "zoo.graphml", "snap.txt", "shadow.gml"] {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/topologies").join(name);
            let text = std::fs::read_to_string(path).unwrap();
            for at in (0..text.len()).filter(|at| text.is_char_boundary(*at)) {
                let _ = read(&text[..at], "x", Leave::default());
                let _ = read(&text[at..], "x", Leave::default());
                for sign in ["\"", "[", "}", "<", "\\", "&", "-"] {
                    let _ = read(&[&text[..at], sign, &text[at..]].concat(), "x", Leave::default());
                }
            }
        }
        let dot = "graph { a [label=\"x\"]; subgraph s { b c } -- a -> {d:e:f; /* x */ g} // y\n }";
        for at in 0..dot.len() {
            for sign in ["", "\"", "[", "}", "<", "\\", "=", "--"] {
                let _ = read(&[&dot[..at], sign, &dot[at..]].concat(), "x", Leave::default());
                let _ = read(&[&dot[..at], sign].concat(), "x", Leave::default());
            }
        }
    }
}
