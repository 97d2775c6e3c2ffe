//! Starting and stopping networks and single nodes, without leaking processes or state.
//!
//! An incarnation numbers the starts of a node. It is part of every message id, as in `1.1@2`.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::{TcpListener, UdpSocket};
use std::os::unix::fs::PermissionsExt;
use std::process::Child;
use std::time::Duration;

use crate::harness::{
    Lab, Lines, Run, TEST_TIMEOUT, UnrelatedProcess, finish, path_to_program, signal, try_within,
    wait_for,
};
use gossip::internals::{NodeRecord, ProcessId};
use gossip_protocol::{MAGIC, NodeId, VERSION};
use rustix::process::{Pid, Signal, getpgid};
use serde_json::{Value, json};

/// Sends a signal to a command that still runs.
fn signal_child(child: &Child, kind: Signal) {
    signal(i32::try_from(child.id()).unwrap(), kind);
}

#[test]
fn networks_are_independent() {
    let lab = Lab::new();
    let origin = lab.ports_origin();
    lab.ok(&format!("start-network circular -n 3 --ports-origin {origin}"));
    lab.ok(&format!("--network two start-network -n 5 --ports-origin {}", origin + 10));
    lab.ok("send-message 1 here --network default");
    lab.ok("send-message 1 there --network two");
    assert_eq!(lab.json("get-messages 1 --network two")["messages"][0]["text"], "there");
    let reply = lab.json("list-networks");
    assert_eq!(reply["networks"][0]["network"], "default");
    assert_eq!(reply["networks"][0]["ports"], json!([origin + 1, origin + 3]));
    assert_eq!(reply["networks"][1]["topology"], json!({ "kind": "random", "degree": 3 }));
    assert_eq!(reply["networks"][1]["up"], 5);
    assert_eq!(lab.json("stop-network")["network"], "default");
    assert_eq!(lab.json("list-networks")["networks"].as_array().unwrap().len(), 1);
    // The remaining network is now selected by default.
    assert_eq!(lab.json("get-messages 1")["messages"][0]["text"], "there");
    lab.ok("stop-network");
}

#[test]
fn same_seed_gives_same_graph() {
    let lab = Lab::new();
    let plot = |seed: u32, file: &str| {
        lab.start(&format!("-n 10 --seed {seed} --plot {file}"));
        lab.ok("stop-network");
        fs::read_to_string(lab.directory().join(file)).unwrap()
    };
    let first = plot(1, "first.dot");
    assert_eq!(first, plot(1, "again.dot"));
    assert_ne!(first, plot(2, "other.dot"));
}

#[test]
fn reports_seed_and_adjusted_degree() {
    let lab = Lab::new();
    let line = format!("start-network -n 5 --json --ports-origin {}", lab.ports_origin());
    // Five nodes of the default degree 3 have an odd degree sum, so one node gets a fourth link.
    let run = lab.run(&line);
    assert!(run.stderr.contains("one link more"), "{run:?}");
    let reply: Value = serde_json::from_str(&run.ok(&line)).unwrap();
    assert_eq!((&reply["node_count"], &reply["link_count"]), (&json!(5), &json!(8)));
    assert!(reply["seed"].is_u64() && reply["plot"].is_null(), "{reply}");
    lab.ok("stop-network");
    let run = lab.run(&line.replace("-n 5", "-n 2"));
    assert!(run.stderr.contains("using degree 1"), "{run:?}");
    lab.ok("stop-network");
    lab.ok(&line.replace("-n 5", "-n 1"));
    lab.ok("send-message 1 alone");
    assert_eq!(lab.json("get-messages 1")["messages"][0]["text"], "alone");
}

#[test]
fn busy_port_aborts_start() {
    let lab = Lab::new();
    let port = lab.ports_origin() + 3;
    let start = format!("start-network circular -n 4 --plot x.dot --ports-origin {}", port - 3);
    let assert_aborted = |run: Run| {
        let error = run.fails("start-network on a port in use");
        assert!(error.contains(&format!("port {port}")), "{error}");
        // Only the Linux-specific code can find the port's owner, which is this test.
        let should_name_process = cfg!(all(target_os = "linux", not(feature = "portable")));
        assert_eq!(
            error.contains(&format!("process {}", std::process::id())),
            should_name_process,
            "{error}"
        );
        assert!(lab.processes().is_empty());
        assert_eq!(lab.ok("list-networks"), "");
        assert!(!lab.directory().join("x.dot").exists(), "a failed start must not leave a plot");
    };
    let udp = UdpSocket::bind(("127.0.0.1", port)).unwrap();
    assert_aborted(lab.run(&start));
    drop(udp);
    let tcp = TcpListener::bind(("127.0.0.1", port)).unwrap();
    assert_aborted(lab.run(&start));
    drop(tcp);
    lab.ok(&start);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn failed_plot_aborts_start() {
    let lab = Lab::new();
    let origin = lab.ports_origin();
    let line = format!("start-network -n 4 --plot /dev/full --ports-origin {origin}");
    let error = lab.fails(&line);
    assert!(error.contains("/dev/full"), "{error}");
    assert!(lab.processes().is_empty());
    assert_eq!(lab.ok("list-networks"), "");
}

#[test]
fn interrupted_start_leaves_nothing() {
    let lab = Lab::new();
    let start = format!("start-network circular -n 60 --ports-origin {}", lab.ports_origin());
    for kind in [Signal::INT, Signal::TERM] {
        // The start may finish before the signal arrives, so try up to three times.
        let was_interrupted = (0..3).any(|_| {
            let child = lab.command(&start).spawn().unwrap();
            wait_for("the first nodes to start", || lab.processes().len() > 3);
            signal_child(&child, kind);
            let run = finish(child);
            if run.code == Some(0) {
                // The signal came too late, so the network must be complete.
                assert_eq!(lab.nodes_up(), 60);
                lab.ok("stop-network");
                lab.until_empty();
                return false;
            }
            let error = run.fails("an interrupted start");
            assert!(error.contains("interrupted"), "{error}");
            true
        });
        assert!(was_interrupted, "three starts completed despite {kind:?}");
        assert!(lab.processes().is_empty());
        assert_eq!(lab.ok("list-networks"), "");
    }
    lab.start("circular -n 3");
}

#[test]
#[ignore = "needs Linux and script"]
fn nodes_outlive_their_terminal() {
    let lab = Lab::new();
    let line = format!("gossip start-network circular -n 3 --ports-origin {}", lab.ports_origin());
    // `script` gives the command its own terminal, which hangs up when the command exits.
    let mut terminal = lab.tool("script");
    terminal.args(["--quiet", "--return", "--command", &line, "/dev/null"]);
    terminal.env("PATH", path_to_program());
    let run = terminal.spawn().expect("this test needs script, which scripts/test --all installs");
    let run = finish(run);
    assert_eq!(run.code, Some(0), "{run:?}");
    lab.ok("send-message 1 banana");
    lab.until_messages(3, 1);
    assert_eq!(lab.json("list-networks")["networks"][0]["up"], 3);
    // Each node has its own process group, so Ctrl-C does not reach it.
    for node in lab.record().nodes {
        let pid = Pid::from_raw(i32::try_from(node.process.pid).unwrap());
        assert_eq!(getpgid(pid).unwrap(), pid.unwrap());
    }
}

#[test]
fn one_concurrent_start_wins() {
    let lab = Lab::new();
    let origin = lab.ports_origin();
    let start = |offset| {
        let line = format!("start-network circular -n 8 --ports-origin {}", origin + offset);
        lab.command(&line).spawn().unwrap()
    };
    let starts = [start(0), start(10), start(20)];
    let runs = starts.map(finish);
    let successes = runs.iter().filter(|run| run.code == Some(0)).count();
    assert_eq!(successes, 1, "{runs:?}");
    for run in runs {
        if run.code != Some(0) {
            let error = run.fails("a start-network that lost the race");
            assert!(error.contains("is already running"), "{error}");
        }
    }
    assert_eq!(lab.json("show-network")["totals"]["up"], 8);
    lab.ok("send-message 1 apple");
    lab.until_messages(5, 1);
    lab.ok("stop-network");
    lab.until_empty();
}

#[test]
fn concurrent_stops_leave_nothing() {
    let lab = Lab::new();
    lab.start("circular -n 8");
    let stops = [(); 2].map(|()| lab.command("stop-network").spawn().unwrap());
    let runs = stops.map(finish);
    assert!(runs.iter().any(|run| run.code == Some(0)), "{runs:?}");
    for run in runs {
        if run.code != Some(0) {
            assert!(
                run.fails("a stop-network that lost the race")
                    .contains("no network default is running")
            );
        }
    }
    lab.until_empty();
}

#[test]
fn foreground_stops_on_signal() {
    let lab = Lab::new();
    let line = format!(
        "start-network circular -n 4 --foreground --events on --ports-origin {}",
        lab.ports_origin()
    );
    let mut child = lab.command(&line).spawn().unwrap();
    let mut lines = Lines::of(child.stdout.take().unwrap());
    assert!(lines.next("the network summary").contains("default"));
    let mut stderr = Lines::of(child.stderr.take().unwrap());
    assert!(stderr.next("the Ctrl-C hint").contains("Ctrl-C"));
    // Keep sending, because the command misses messages sent before it has subscribed.
    wait_for("a message to be shown", || {
        lab.ok("send-message 1 hello");
        let shown = |line: &String| line.contains("node 2") && line.contains("hello");
        lines.so_far().iter().any(shown)
    });
    lab.ok("remove-node 3");
    let gone = lines
        .until("node 3's exit event", |line| line.contains("node 3  ") && line.contains("gone"));
    // The line includes the time of day.
    assert!(gone.contains(':'), "{gone}");
    signal_child(&child, Signal::INT);
    lines.rest();
    assert!(!lines.so_far().iter().any(|line| line.contains("error")), "{:?}", lines.so_far());
    assert!(stderr.rest().last().unwrap().contains("stopped"));
    assert_eq!(child.wait().unwrap().code(), Some(0));
    lab.until_empty();
}

#[test]
fn foreground_ends_with_network() {
    let lab = Lab::new();
    let line = format!(
        "start-network circular -n 3 --foreground --json --ports-origin {}",
        lab.ports_origin()
    );
    let mut child = lab.command(&line).spawn().unwrap();
    let mut lines = Lines::of(child.stdout.take().unwrap());
    let started: Value = serde_json::from_str(&lines.next("the network summary")).unwrap();
    assert_eq!(started["node_count"], 3);
    let mut stderr = Lines::of(child.stderr.take().unwrap());
    assert!(stderr.next("the Ctrl-C hint").contains("Ctrl-C"));
    lab.ok("stop-network");
    let events = lines.rest();
    let events: Vec<Value> =
        events.iter().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(events.iter().filter(|event| event["event"] == "gone").count(), 3, "{events:?}");
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

/// Runs `run-node` with one peer, and the key in `my.key`.
fn run_manually(lab: &Lab, node: u16, peer: u16) -> Child {
    let (port, peer_port) = (lab.ports_origin() + node, lab.ports_origin() + peer);
    let line = format!(
        "run-node {node} --listen 127.0.0.1:{port} --peer {peer}@127.0.0.1:{peer_port} --key-file my.key --json"
    );
    lab.command(&line).spawn().unwrap()
}

#[test]
fn manual_nodes_form_network() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let origin = lab.ports_origin();
    let run = |node, peer| run_manually(&lab, node, peer);
    let mut nodes = [run(1, 2), run(2, 1)];
    wait_for("both nodes to be up", || lab.nodes_up() == 2);
    let id = lab.ok("send-message 1 apple");
    assert!(id.starts_with("1.1@"), "a manual start never reuses an id: {id}");
    let reply = lab.until_messages(2, 1);
    assert_eq!(reply["messages"][0]["id"], id.trim());
    assert_eq!(reply["messages"][0]["paths"][0], json!([1, 2]));
    assert!(lab.ok("show-network").contains("started manually"));

    // A further node needs an unused number, an unused port and the same key.
    let error =
        lab.fails(&format!("run-node 2 --listen 127.0.0.1:{} --key-file my.key", origin + 20));
    assert!(error.contains("cannot start node 2"), "{error}");
    let error =
        lab.fails(&format!("run-node 3 --listen 127.0.0.1:{} --key-file my.key", origin + 1));
    assert!(
        error.contains(&format!("port {} on 127.0.0.1", origin + 1)) && error.contains("in use"),
        "{error}"
    );
    lab.ok("new-key other.key");
    let error =
        lab.fails(&format!("run-node 3 --listen 127.0.0.1:{} --key-file other.key", origin + 3));
    assert!(error.contains("different key"), "{error}");

    // SIGINT and SIGTERM both stop a node cleanly.
    let mut events = Lines::of(nodes[1].stdout.take().unwrap());
    for (node, kind) in nodes.iter().zip([Signal::INT, Signal::TERM]) {
        signal_child(node, kind);
    }
    let events = events.rest();
    let events: Vec<Value> =
        events.iter().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(events.iter().any(|event| event["text"] == "apple"), "{events:?}");
    for node in nodes {
        let run = finish(node);
        assert_eq!(run.code, Some(0), "{run:?}");
        assert!(run.stderr.contains("receive buffer"), "{run:?}");
    }
    assert_eq!(lab.ok("list-networks"), "");
}

/// The hub listens on `[::]`, so it sees its IPv4 peers at IPv4-mapped IPv6 addresses. It must pass
/// on plain IPv4 addresses, which the other two nodes can use.
#[test]
#[ignore = "needs IPv6"]
fn dual_stack_hub_shares_usable_addresses() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let port = |node: u16| lab.ports_origin() + node;
    let run = |node: u16, ip: &str, peers: &str| {
        let line =
            format!("run-node {node} --listen {ip}:{} --key-file my.key {peers}", port(node));
        lab.command(&line).spawn().unwrap()
    };
    let hub = format!("--peer 1@127.0.0.1:{}", port(1));
    let nodes =
        [run(1, "[::]", "--encrypt=off"), run(2, "127.0.0.1", &hub), run(3, "127.0.0.1", &hub)];
    let has_live_peer = |reply: &Value, node: u16| {
        let peers = reply["peers"].as_array().unwrap().iter();
        let addr = format!("127.0.0.1:{}", port(node));
        peers.filter(|peer| peer["state"] == "alive").any(|peer| peer["addr"] == addr)
    };
    wait_for("all nodes to be up", || lab.nodes_up() == 3);
    lab.until("list-peers 1", |reply| has_live_peer(reply, 2) && has_live_peer(reply, 3));
    // The other two know each other's address only through the hub.
    signal_child(&nodes[0], Signal::TERM);
    lab.until("list-peers 2", |reply| has_live_peer(reply, 3));
    for node in &nodes[1..] {
        signal_child(node, Signal::TERM);
    }
    for node in nodes {
        assert_eq!(finish(node).code, Some(0));
    }
}

/// Starts within the same second must not share an incarnation, or message ids would repeat.
#[test]
#[ignore = "slow"]
fn rapid_restarts_lose_no_message() {
    const STARTS: usize = 100;
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let run = |node, peer| run_manually(&lab, node, peer);
    let until_up = |nodes| wait_for("the nodes to be up", || lab.nodes_up() == nodes);
    let first = run(1, 2);
    until_up(1);
    for _ in 0..STARTS {
        let restarted = run(2, 1);
        until_up(2);
        lab.ok("send-message 2 apple");
        signal_child(&restarted, Signal::INT);
        let run = finish(restarted);
        assert_eq!(run.code, Some(0), "{run:?}");
    }
    let reply = lab.until_messages(1, STARTS);
    let ids = reply["messages"].as_array().unwrap().iter().map(|message| message["id"].to_string());
    assert_eq!(ids.collect::<BTreeSet<_>>().len(), STARTS);
    signal_child(&first, Signal::INT);
    assert_eq!(finish(first).code, Some(0));
}

/// A node's incarnation normally comes from the clock, so it decreases if the clock is set back.
/// The node's neighbours remember the higher incarnation, but must still let it rejoin.
#[test]
fn rejoins_after_clock_rollback() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let first = run_manually(&lab, 1, 2);
    let (port, peer_port) = (lab.ports_origin() + 2, lab.ports_origin() + 1);
    let line = format!(
        "run-node 2 --listen 127.0.0.1:{port} --peer 1@127.0.0.1:{peer_port} --key-file my.key"
    );
    let (before_rollback, after_rollback) = (9_000_000_000_000_000_u64, 500);
    let mut sent = Vec::new();
    for incarnation in [before_rollback, after_rollback] {
        let mut node = lab.command(&format!("{line} --incarnation {incarnation}")).spawn().unwrap();
        let mut stderr = Lines::of(node.stderr.take().unwrap());
        assert!(stderr.next("the node to listen").starts_with("node 2 listens on"));
        sent.push(lab.ok("send-message 2 apple").trim().to_owned());
        if incarnation == after_rollback {
            // The node warns, and raises its incarnation above the one that node 1 remembers.
            let warning = stderr.until("the warning", |line| line.contains("WARN"));
            let raised: u64 = warning.rsplit_once("now=").unwrap().1.trim().parse().unwrap();
            assert!(warning.contains("before=500") && raised > before_rollback, "{warning}");
            lab.until_messages(1, sent.len());
            sent.push(lab.ok("send-message 2 apple").trim().to_owned());
        }
        let reply = lab.until_messages(1, sent.len());
        let messages = reply["messages"].as_array().unwrap().iter();
        assert_eq!(
            messages.map(|message| message["id"].as_str().unwrap()).collect::<Vec<_>>(),
            sent
        );
        signal_child(&node, Signal::INT);
        assert_eq!(finish(node).code, Some(0));
    }
    signal_child(&first, Signal::INT);
    assert_eq!(finish(first).code, Some(0));
}

/// A second node with the number 2 contacts node 1. It must exit with an error that gives the
/// original's address, and must not disturb the original.
#[test]
fn duplicate_node_number_exits() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let nodes = [run_manually(&lab, 1, 2), run_manually(&lab, 2, 1)];
    wait_for("both nodes to be up", || lab.nodes_up() == 2);
    lab.until("list-peers 1", |reply| reply["peers"][0]["state"] == "alive");
    let (port, peer_port) = (lab.ports_origin() + 3, lab.ports_origin() + 1);
    let line = format!(
        "run-node 2 --network two --listen 127.0.0.1:{port} --peer 1@127.0.0.1:{peer_port} --key-file my.key --events on"
    );
    let run = lab.run(&line);
    let original_addr = format!("127.0.0.1:{}", lab.ports_origin() + 2);
    assert_eq!(run.code, Some(1), "{run:?}");
    let (_, error) = run.stderr.split_once("error: ").unwrap();
    assert!(error.contains(&original_addr) && error.lines().count() == 3, "{error}");
    assert!(run.stdout.contains(&original_addr), "{run:?}");
    let peer = &lab.json("list-peers 1")["peers"][0];
    assert_eq!((&peer["state"], &peer["addr"]), (&json!("alive"), &json!(original_addr)));
    for node in nodes {
        signal_child(&node, Signal::INT);
        let run = finish(node);
        assert_eq!(run.code, Some(0));
        assert!(!run.stdout.contains("peer_suspected"), "{run:?}");
    }
}

#[test]
fn warns_of_different_key() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    lab.ok("new-key other.key");
    let (one, two) = (lab.ports_origin() + 1, lab.ports_origin() + 2);
    let mut first = lab
        .command(&format!("run-node 1 --listen 127.0.0.1:{one} --key-file my.key"))
        .spawn()
        .unwrap();
    let mut stderr = Lines::of(first.stderr.take().unwrap());
    assert!(stderr.next("the node to listen").starts_with("node 1 listens on"));
    let second = lab
        .command(&format!(
            "run-node 2 --network two --listen 127.0.0.1:{two} --peer 1@127.0.0.1:{one} --key-file other.key"
        ))
        .spawn()
        .unwrap();
    let warning = stderr.until("the warning", |line| line.contains("WARN"));
    assert!(
        warning.contains(&format!("127.0.0.1:{two}")) && warning.contains("different key"),
        "{warning}"
    );
    for node in [first, second] {
        signal_child(&node, Signal::INT);
        assert_eq!(finish(node).code, Some(0));
    }
}

#[test]
fn warns_of_readable_key() {
    let lab = Lab::new();
    let key = "0123456789abcdef".repeat(4);
    let path = lab.directory().join("open.key");
    fs::write(&path, &key).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
    let line =
        format!("run-node 1 --listen 127.0.0.1:{} --key-file open.key", lab.ports_origin() + 1);
    let mut child = lab.command(&line).spawn().unwrap();
    let mut stderr = Lines::of(child.stderr.take().unwrap());
    let warning = stderr.next("the warning");
    assert!(warning.starts_with("warning:") && warning.contains("open.key"), "{warning}");
    assert!(stderr.next("the node to listen").starts_with("node 1 listens on"));
    signal_child(&child, Signal::INT);
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

#[test]
fn foreground_stops_on_closed_stdout() {
    let lab = Lab::new();
    let line =
        format!("start-network circular -n 3 --foreground --ports-origin {}", lab.ports_origin());
    let (reader, writer) = std::io::pipe().unwrap();
    let mut child = lab.command(&line).stdout(writer).spawn().unwrap();
    // Read one line. The closure then drops the reader, which closes the pipe.
    let first = try_within(TEST_TIMEOUT, || {
        let mut first = String::new();
        BufReader::new(reader).read_line(&mut first).unwrap();
        first
    });
    assert!(first.as_ref().is_some_and(|line| line.contains("default")), "{first:?}");
    // The closed pipe is noticed at the next event.
    wait_for("start-network to exit after stdout is closed", || {
        let _ = lab.run("send-message 1 hello");
        child.try_wait().unwrap().is_some()
    });
    assert_eq!(child.wait().unwrap().code(), Some(0));
    lab.until_empty();
}

#[test]
fn settings_below_their_minimum_are_raised() {
    let lab = Lab::new();
    let run = lab.run(&format!(
        "start-network circular -n 2 --ports-origin {} --limit messages-max=1 --limit sample-max=1 \
         --timing probe-interval=1us",
        lab.ports_origin()
    ));
    for name in ["messages-max", "sample-max", "probe-interval"] {
        assert_eq!(run.stderr.matches(name).count(), 1, "{name}: {run:?}");
    }
    run.ok("start-network");

    let settings = lab.record().settings;
    assert_eq!((settings.limits.messages_max, settings.limits.sample_max), (32, 8));
    assert_eq!(settings.timing.probe_interval, Duration::from_millis(1));
}

#[test]
fn never_kills_unrelated_processes() {
    let lab = Lab::new();
    lab.start("circular -n 2");

    // A third node in the record points to a process that is not a node.
    let mut bystander = UnrelatedProcess::new();
    let mut record = lab.record();
    let process = ProcessId::of(bystander.pid()).unwrap();
    record.nodes.push(NodeRecord { node: NodeId(3), process, ..record.nodes[0].clone() });
    let file = lab.network_dir("default").join("network.json");
    fs::write(file, json!(record).to_string()).unwrap();

    let run = lab.run("stop-network");
    assert!(bystander.echoes(), "{run:?}");
    assert_eq!(run.code, Some(1));
}

#[test]
fn reports_version_mismatch_once() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    let peers = [0, 1].map(|index| lab.spare_socket(index));
    let datagram = [&MAGIC[..], &[VERSION + 1], &[0; 40]].concat();
    for peer in [&peers[0], &peers[0], &peers[0], &peers[1]] {
        peer.send_to(&datagram, lab.record().nodes[0].addr).unwrap();
    }

    // How often the node's log mentions a peer. The second peer sent last, so once it is reported,
    // all three datagrams of the first have been handled.
    let reports = |peer: &UdpSocket| {
        let log = fs::read_to_string(lab.network_dir("default").join("logs/node-1.log")).unwrap();
        log.matches(&peer.local_addr().unwrap().to_string()).count()
    };
    wait_for("the second peer to be reported", || reports(&peers[1]) == 1);
    assert_eq!(reports(&peers[0]), 1);
}
