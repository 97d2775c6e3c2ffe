//! How the network and the nodes are selected when the command line does not name them.

use std::net::UdpSocket;

use serde_json::json;

use crate::harness::{Lab, finish, namespace};

#[test]
fn a_network_takes_other_ports_where_the_usual_ones_are_taken() {
    // The default ports are shared by all tests, so use a private network namespace.
    namespace::inside(|| {
        let lab = Lab::new();
        let _taken = UdpSocket::bind(("127.0.0.1", 7002)).unwrap();
        let run = lab.run("start-network circular -n 3 --json");
        assert!(
            run.stderr.contains("UDP port 127.0.0.1:7002") && run.stderr.contains("in use"),
            "{run:?}"
        );
        assert!(run.stderr.ends_with("; the network has ports 7101 to 7103 instead\n"), "{run:?}");
        assert_eq!(lab.json("list-networks")["networks"][0]["ports"], json!([7101, 7103]));
        assert_eq!(lab.json("start-network -n 2 --network two")["ports"], json!([7201, 7202]));
        // Explicit ports are never replaced.
        let error = lab.fails("start-network -n 2 --network three --ports-origin 7000");
        assert!(error.contains("cannot use port 7002"), "{error}");
    });
}

#[test]
fn the_environment_names_the_network() {
    let lab = Lab::new();
    let named = |name: &str, line: &str| {
        finish(lab.command(line).env("GOSSIP_NETWORK", name).spawn().unwrap())
    };
    let line = format!("start-network circular -n 2 --ports-origin {}", lab.ports_origin());
    named("ring", &line).ok(&line);
    assert_eq!(lab.json("list-networks")["networks"][0]["network"], "ring");
    named("ring", "send-message 1 apple").ok("the one that is named");
    let error = named("none", "send-message 1 apple").fails("it does not run");
    assert!(error.contains("no network none is running\n  why:  only ring runs here"), "{error}");
    named("ring", "send-message 1 apple --network none").fails("an option says more");
    named("", "send-message 1 apple").ok("an empty name is none");
    let error = named("../up", "show-network").misuses("no name");
    assert!(error.contains("invalid network name in GOSSIP_NETWORK"), "{error}");
}

#[test]
fn one_command_is_for_several_nodes() {
    let lab = Lab::new();
    lab.start("circular -n 8");
    assert_eq!(lab.ok("pause-node 1,3"), "node 1 paused\nnode 3 paused\n");
    assert_eq!(lab.ok("resume-node Gossip-Node-1"), "node 1 resumed\n");
    assert_eq!(
        lab.ok("resume-node 1-3"),
        "node 1 was not paused\nnode 2 was not paused\nnode 3 resumed\n"
    );
    assert_eq!(lab.json("remove-node 8")["removed"], true);
    // A node that cannot be killed does not stop the others; an unknown node does.
    let run = lab.run("kill-node 7-8,6");
    assert_eq!((run.code, run.stdout.as_str()), (Some(1), "node 6 killed\nnode 7 killed\n"));
    assert!(run.stderr.contains("node 8") && run.stderr.contains("removed"), "{run:?}");
    assert!(lab.fails("kill-node 5-9").contains("there is no node 9"));
    let started = lab.json("start-node 6-8");
    assert_eq!(started["nodes"].as_array().unwrap().len(), 3);
    assert_eq!(started["nodes"][2]["node"], 8);
}

#[test]
fn verbose_says_on_stderr_who_was_asked() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    lab.ok("pause-node 3");
    let run = lab.run("show-network -v");
    let state = lab.remembered("default").display().to_string();
    for part in [state.as_str(), "2 nodes answered in ", " is paused", "took "] {
        assert!(run.stderr.contains(part) && !run.stdout.contains(part), "{part}: {run:?}");
    }
    assert!(lab.run("-v list-peers 1").stderr.contains("node 1 answered in "));
    assert_eq!(lab.run("show-network").stderr, "");
    assert!(lab.run("-v").misuses("no command").contains("`gossip -V` shows the version"));
}
