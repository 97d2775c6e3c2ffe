//! `plot-network`, `start-network --plot` and `trace-message --dot` on real networks.

use crate::harness;

use std::fs;

use crate::harness::Lab;
use serde_json::Value;

/// The links in the output of `plot-network` for which `property` is true.
fn links(reply: &Value, property: &str) -> Vec<(u64, u64)> {
    let all = reply["links"].as_array().unwrap();
    let matching = all.iter().filter(|link| link[property] == true);
    matching
        .map(|link| (link["nodes"][0].as_u64().unwrap(), link["nodes"][1].as_u64().unwrap()))
        .collect()
}

#[test]
#[ignore = "needs Graphviz"]
fn draws_current_overlay() {
    let lab = Lab::new();
    lab.start("circular -n 8");
    lab.until("plot-network", |reply| links(reply, "in_use").len() == 8);
    let reply = lab.ok("plot-network");
    assert!(
        ["gossip-default.dot", "8 of 8", "8 links"].iter().all(|it| reply.contains(it)),
        "{reply}"
    );
    let intact = fs::read_to_string(lab.directory().join("gossip-default.dot")).unwrap();
    assert!(intact.contains("default: circular, 8 nodes, 8 links"), "{intact}");

    // The neighbours of each failed node close the ring with a new link.
    lab.ok("kill-node 3");
    lab.ok("pause-node 7");
    let reply = lab
        .until("plot-network now.svg", |reply| links(reply, "made_by_nodes") == [(2, 4), (6, 8)]);
    assert_eq!((&reply["file_format"], &reply["components"]), (&"svg".into(), &1.into()));
    assert_eq!(reply["nodes"][2]["state"], "down");
    assert_eq!(reply["nodes"][6]["state"], "paused");
    assert!(!links(&reply, "in_use").contains(&(2, 3)));
    let svg = fs::read_to_string(lab.directory().join("now.svg")).unwrap();
    for words in ["<svg", "created by the nodes", "paused", "down"] {
        assert!(svg.contains(words), "{words}: {svg}");
    }

    lab.ok("partition-network 1-4 5-8");
    lab.ok("inject-faults --from 1 --to 2 --loss 20%");
    let reply = lab.json("plot-network now.png");
    assert_eq!(reply["components"], 2, "expected {{1, 2, 4}} and {{5, 6, 8}}");
    assert!(links(&reply, "cut").contains(&(1, 8)) && links(&reply, "faulty").contains(&(1, 2)));
    assert_eq!(fs::read(lab.directory().join("now.png")).unwrap()[..4], *b"\x89PNG");

    let dot = lab.ok("plot-network -");
    assert!(dot.contains("graph {") && dot.contains("partition: 1-4 | 5-8"), "{dot}");
    assert!(lab.ok("plot-network - --format svg").contains("cut by a fault"));
    lab.ok("resume-node 7");
    lab.ok("stop-network");
}

/// The infection tree has an arrow to each node from the node that first gave it the message, so 8
/// nodes have 7 arrows. The text of the message must be escaped.
#[test]
#[ignore = "needs Graphviz"]
fn draws_infection_tree() {
    let lab = Lab::new();
    lab.start("circular -n 8 --plot ring.svg");
    assert!(fs::read_to_string(lab.directory().join("ring.svg")).unwrap().contains("<svg"));
    let id = lab.ok("send-message 1 <banana&\"quotes\">").trim().to_owned();
    lab.until("show-network", |reply| reply["totals"]["counters"]["delivered"] == 8);
    lab.ok(&format!("trace-message {id} --dot tree.dot --json"));
    let dot = fs::read_to_string(lab.directory().join("tree.dot")).unwrap();
    assert_eq!(dot.matches("dir=forward").count(), 7, "{dot}");
    assert!(dot.contains("message 1.1 at 8 of 8 nodes"), "{dot}");
    assert!(dot.contains("&lt;banana&amp;&quot;quotes&quot;&gt;"), "{dot}");
    lab.ok(&format!("trace-message {id} --dot tree.svg"));
    let svg = fs::read_to_string(lab.directory().join("tree.svg")).unwrap();
    assert!(svg.contains("first copy") && svg.contains("origin, node 1"), "{svg}");
    lab.ok("stop-network");
}

#[test]
fn reports_drawing_errors() {
    let lab = Lab::new();
    let error = lab.fails("plot-network");
    assert!(error.contains("no network default is running"), "{error}");
    lab.start("circular -n 2");
    let error = lab.run("plot-network - --json").fails_usage("both to stdout");
    assert!(error.contains("both the picture and JSON"), "{error}");
    let error = lab.run("trace-message 1.1 2.1 --dot x.dot").fails_usage("two trees");
    assert!(error.contains("several messages"), "{error}");
    let error = lab.fails("plot-network none/x.dot");
    assert!(error.contains("none/x.dot"), "{error}");

    // Hide Graphviz by replacing `PATH`.
    let mut command = lab.command("plot-network x.svg");
    command.env("PATH", lab.directory());
    let error = harness::finish(command.spawn().unwrap()).fails("without Graphviz");
    assert!(error.contains("Graphviz is not installed"), "{error}");
    assert!(!lab.directory().join("x.svg").exists(), "nothing stays behind");
    // A DOT file can be written even so.
    let mut command = lab.command("plot-network x.dot");
    command.env("PATH", lab.directory());
    harness::finish(command.spawn().unwrap()).ok("DOT needs no Graphviz");
    lab.ok("stop-network");
}

#[test]
fn says_how_to_pipe_or_redirect_the_picture() {
    let lab = Lab::new();
    lab.start("line -n 2 --network farm");
    let run = lab.run("plot-network --network farm");
    assert!(run.stdout.contains("gossip-farm.dot"), "{run:?}");
    let advice = run.stderr.split('`').nth(1).unwrap();
    let piped = lab.ok(advice.strip_prefix("gossip").unwrap());
    assert!(piped.contains("1 -- 2"), "{piped}");

    let file = fs::File::create(lab.directory().join("net.dot")).unwrap();
    let redirected = lab.command("plot-network --network farm").stdout(file).spawn().unwrap();
    assert_eq!(harness::finish(redirected).stderr, run.stderr);
}

#[test]
#[ignore = "needs Graphviz"]
fn pictures_accept_any_extension() {
    let lab = Lab::new();
    lab.start("circular -n 3 --plot start.txt");
    lab.ok("send-message 1 apple");
    lab.ok("plot-network overlay.txt");
    lab.ok("plot-network overlay.svg --format dot");
    lab.ok("trace-message last --dot tree.txt --html page.txt");
    for file in ["start.txt", "overlay.txt", "overlay.svg", "tree.txt"] {
        assert!(lab.tool("dot").args(["-Tplain", file]).output().unwrap().status.success());
    }
    assert!(fs::read_to_string(lab.directory().join("page.txt")).unwrap().contains("<html"));
}
