//! Commands that report on a whole cluster from one member, and the selection of nodes by name.
//!
//! Each node has its own state directory, so that the nodes are remote to each other. A command
//! learns about remote nodes by a survey: a query that the local node sends to all members.
//!
//! In the JSON, a report is `complete` only if its survey was, and `unanswered` lists the members
//! that did not reply. In a command, `local` names the only node in the state directory.

use std::fs;
use std::process::{Child, Stdio};

use gossip_node::control::Client;
use gossip_node::control::Token;
use gossip_protocol::{PeerInfo, Query, QueryResult};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::files::binary_file;
use crate::harness::{Lab, Run, TEST_TIMEOUT, signal, wait_for, wait_until};

/// Sparse node numbers, up to the highest that a node can choose at random.
const NUMBERS: [u32; 5] = [7, 1_000_003, 52_000_000, 900_000_001, 2_147_483_647];
const NAMES: [&str; 5] = ["alpha", "beta", "gamma", "delta", "epsilon"];

/// Long enough for a member on a busy machine to answer.
const LONG_TIMEOUT: &str = "--timeout 30s";
/// For surveys that are expected to time out.
const SHORT_TIMEOUT: &str = "--timeout 300ms";

/// Stands in for a host: a lab that runs one node.
pub(crate) struct Host {
    pub(crate) lab: Lab,
    node: Child,
}

impl Host {
    /// Like [`Host::start_with`], without further options.
    fn start(lab: Lab, seed_lab: Option<&Lab>, number: u32, name: &str) -> Self {
        Self::start_with(lab, seed_lab, number, name, "")
    }

    /// Starts a node that joins through the first node of `seed_lab`, and uses its key. Without a
    /// `seed_lab`, the node is its own seed. `options` are further arguments of `run-node`.
    pub(crate) fn start_with(
        lab: Lab,
        seed_lab: Option<&Lab>,
        number: u32,
        name: &str,
        options: &str,
    ) -> Self {
        let seed_lab = seed_lab.unwrap_or(&lab);
        let (port, seed_port) = (lab.ports_origin() + 1, seed_lab.ports_origin() + 1);
        let line =
            format!("run-node {number} --listen 127.0.0.1:{port} --join 127.0.0.1:{seed_port}");
        let mut command = lab.command(&format!("{line} {options}"));
        command.args(["--name", name, "--key-file"]).arg(seed_lab.directory().join("my.key"));
        let node = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        Self { lab, node }
    }

    pub(crate) fn signal(&self, kind: Signal) {
        signal(self.node.id().try_into().unwrap(), kind);
    }

    /// Polls `list-members` until its output satisfies `condition`, and returns that output. The
    /// list may be incomplete, in which case the command must exit with 1.
    #[track_caller]
    pub(crate) fn until_members(&self, condition: impl Fn(&Value) -> bool) -> Value {
        let mut list = Value::Null;
        wait_until("the member list", TEST_TIMEOUT, || {
            let run = self.lab.run(&format!("list-members --json {SHORT_TIMEOUT}"));
            list = serde_json::from_str(&run.stdout).map_err(|_| format!("{run:?}"))?;
            let expected_code = if list["complete"] == true { 0 } else { 1 };
            assert_eq!(run.code, Some(expected_code), "{run:?}");
            if condition(&list) { Ok(()) } else { Err(list.to_string()) }
        });
        list
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = self.node.kill();
        let _ = self.node.wait();
    }
}

/// Starts one node per name, and waits until every node lists all members.
fn cluster(names: &[&str]) -> Vec<Host> {
    let mut hosts: Vec<Host> = Vec::new();
    for (number, name) in NUMBERS.into_iter().zip(names) {
        let lab = Lab::new();
        if hosts.is_empty() {
            lab.ok("new-key my.key");
        }
        hosts.push(Host::start(lab, hosts.first().map(|host| &host.lab), number, name));
    }
    for host in &hosts {
        host.until_members(|list| {
            list["complete"] == true && list["members"].as_array().unwrap().len() == names.len()
        });
    }
    hosts
}

/// One field of each object in a list.
pub(crate) fn field_of_each(list: &Value, field: &str) -> Value {
    list.as_array().unwrap().iter().map(|item| item[field].clone()).collect()
}

/// Sends a message from the host's node, and returns its id.
fn send(host: &Host, text: &str) -> String {
    host.lab.ok(&format!("send-message local {text}")).trim().to_owned()
}

#[track_caller]
fn assert_fails_mentioning_node(run: &Run, node: u32) {
    assert_eq!(run.code, Some(1), "{run:?}");
    assert!(run.stderr.contains(&node.to_string()), "{run:?}");
}

#[test]
#[ignore = "slow"]
fn reports_state_known_only_to_remote_nodes() {
    let (near, far) = (Lab::new(), Lab::new());
    near.ok("new-key my.key");
    // The near node refuses the message as too long, so it can learn the length only from a survey.
    let near = Host::start_with(near, None, 1, "near", "--limit text-bytes-max=1000");
    let far = Host::start_with(far, Some(&near.lab), 2, "far", "--slow-peers skip");
    near.until_members(|list| {
        list["complete"] == true && field_of_each(&list["members"], "node")[1] == 2
    });
    // `status` must know that node 2 runs with `--slow-peers skip`, and lack no node's report.
    let slow_peers = &near.lab.json(&format!("status {LONG_TIMEOUT}"))["networks"][0]["slow_peers"];
    assert_eq!((&slow_peers["skipping"], &slow_peers["unknown_at"]), (&json!([2]), &json!([])));

    // The payload is too large for a survey reply, but the trace must still give its size.
    binary_file(&far.lab, "sent", 1 << 20);
    let id = far.lab.ok("send-message local --file sent");
    let reply = near.lab.json(&format!("trace-message {id} {LONG_TIMEOUT}"));
    assert_eq!(reply["cluster"]["complete"], true);
    assert_eq!(reply["traces"][0]["payload_bytes"], 1 << 20);
    // `2.1` is the id without its `@` suffix, which tells the starts of node 2 apart.
    assert_eq!(far.lab.json("get-messages local --id 2.1")["messages"][0]["id"], id.trim());
}

#[test]
fn every_command_sees_all_five_members() {
    let hosts = cluster(&NAMES);
    let lab = &hosts[2].lab;
    let members = &lab.json(&format!("list-members {LONG_TIMEOUT}"))["members"];
    assert_eq!(
        (field_of_each(members, "node"), field_of_each(members, "name")),
        (json!(NUMBERS), json!(NAMES))
    );
    assert_eq!(field_of_each(members, "local"), json!([false, false, true, false, false]));
    for (member, host) in members.as_array().unwrap().iter().zip(&hosts) {
        assert_eq!(member["addr"], format!("127.0.0.1:{}", host.lab.ports_origin() + 1));
        assert_eq!(member["state"], "alive");
        assert_eq!(member["version"], env!("CARGO_PKG_VERSION"));
    }

    // Waiting, summaries and peer lists cover the remote nodes too.
    let id = send(&hosts[4], "banana");
    let awaited = lab.json(&format!("wait-message {id} {LONG_TIMEOUT}"));
    assert_eq!((&awaited["have"], &awaited["coverage"]), (&json!(5), &json!(1.0)));
    assert_eq!(lab.json(&format!("wait-network --nodes 5 --quiet {LONG_TIMEOUT}"))["up"], 5);

    let shown = lab.json(&format!("show-network {LONG_TIMEOUT}"));
    assert_eq!((&shown["totals"]["up"], &shown["totals"]["message_count"]), (&json!(5), &json!(5)));
    assert_eq!(field_of_each(&shown["nodes"], "pid"), json!([hosts[2].node.id()]));
    assert_eq!(
        field_of_each(&shown["remote_nodes"], "name"),
        json!(["alpha", "beta", "delta", "epsilon"])
    );
    assert!(lab.ok(&format!("show-network {LONG_TIMEOUT}")).contains("5 of 5 up"));

    let health = &lab.json(&format!("status {LONG_TIMEOUT}"))["networks"][0];
    assert_eq!((&health["up"], &health["components"]), (&json!(5), &json!(1)));
    assert_eq!(health["last_message"]["have"], 5);

    let peers = lab.json(&format!("list-peers epsilon --depth 4 {LONG_TIMEOUT}"));
    assert_eq!((&peers["node"], &peers["unreached"]), (&json!(NUMBERS[4]), &json!([])));
    assert_eq!(peers["peers"].as_array().unwrap().len(), 4);

    // Pictures and traces do too, and show every member's name.
    let drawn = lab.json(&format!("plot-network overlay.dot {LONG_TIMEOUT}"));
    assert_eq!(field_of_each(&drawn["nodes"], "node"), json!(NUMBERS));
    let options = format!("--expect-coverage 100% --dot tree.dot --html page.html {LONG_TIMEOUT}");
    let traces = lab.json(&format!("trace-message {}.1 {options}", NUMBERS[4]));
    let trace = &traces["traces"][0];
    assert_eq!((&trace["id"], &trace["text"]), (&json!(id), &json!("banana")));
    assert_eq!(field_of_each(&trace["nodes"], "has"), json!(vec!["yes"; 5]));
    assert_eq!(trace["clocks"]["corrected"], true);
    assert!(trace["clocks"]["uncertainty_us"].is_u64(), "{trace}");
    let read = |file| fs::read_to_string(lab.directory().join(file)).unwrap();
    // Without --full, the middle of a long chain is elided.
    let texts = [
        format!("trace-message last --full {LONG_TIMEOUT}"),
        format!("list-members {LONG_TIMEOUT}"),
    ];
    let texts = texts.map(|line| lab.ok(&line));
    for text in ["overlay.dot", "tree.dot", "page.html"].map(read).iter().chain(&texts) {
        assert!(NAMES.iter().all(|name| text.contains(name)), "{text}");
    }

    // The latency of a remote node's message includes the offset between two clocks, and is marked
    // as uncorrected. At the origin, it is not marked.
    assert_eq!(lab.json("get-messages local")["messages"][0]["latency_uncorrected"], true);
    let own = hosts[4].lab.json("get-messages local");
    assert_eq!(own["messages"][0].get("latency_uncorrected"), None);
}

/// Both other members are paused. The first node has its own message, but must not take that for
/// success: every command must fail, and name a member that did not answer.
#[test]
#[ignore = "slow"]
fn isolated_node_reports_failure() {
    let hosts = cluster(&NAMES[..3]);
    // Only a member in the table is still listed once it is dead.
    hosts[0].until_members(|list| list["table_complete"] == true);
    hosts[1..].iter().for_each(|host| host.signal(Signal::STOP));
    let (lab, id) = (&hosts[0].lab, send(&hosts[0], "apple"));
    let assert_commands_fail = || {
        for line in [
            format!("wait-message {id}"),
            format!("wait-message {id} --coverage 10%"),
            format!("trace-message {id} --expect-coverage 10%"),
            "wait-network --quiet".into(),
            "wait-network --nodes 2".into(),
            "list-members".into(),
        ] {
            assert_fails_mentioning_node(&lab.run(&format!("{line} {SHORT_TIMEOUT}")), NUMBERS[1]);
        }
    };
    // Check both before and after the node has declared its neighbours dead.
    assert_commands_fail();
    let states = json!(["alive", "dead", "dead"]);
    hosts[0].until_members(|list| field_of_each(&list["members"], "state") == states);
    assert_commands_fail();

    hosts[1..].iter().for_each(|host| host.signal(Signal::CONT));
    assert_eq!(lab.json(&format!("wait-message {id} {LONG_TIMEOUT}"))["have"], 3);
}

/// The node's seed never starts. The node is then `cut_off`, and cannot know a message's coverage.
#[test]
fn unjoined_node_has_partial_view() {
    let (lab, absent) = (Lab::new(), Lab::new());
    absent.ok("new-key my.key");
    let host = Host::start(lab, Some(&absent), NUMBERS[1], "alpha");
    host.until_members(|list| list["cut_off"] == json!([NUMBERS[1]]));
    let id = send(&host, "apple");
    let run = host.lab.run(&format!("wait-message {id} {SHORT_TIMEOUT}"));
    assert_fails_mentioning_node(&run, NUMBERS[1]);
    let trace = &host.lab.json("trace-message last")["traces"][0];
    assert_eq!(trace["figures"]["coverage"]["value"], Value::Null);
}

#[test]
#[ignore = "slow"]
fn reports_paused_and_killed_members() {
    let hosts = cluster(&NAMES);
    let lab = &hosts[0].lab;
    let id = send(&hosts[2], "apple");
    lab.ok(&format!("wait-message {id} {LONG_TIMEOUT}"));

    // A member that stops cleanly leaves the list.
    hosts[4].signal(Signal::TERM);
    hosts[0].until_members(|list| {
        list["complete"] == true && field_of_each(&list["members"], "node") == json!(NUMBERS[..4])
    });

    // A paused and a killed member do not answer, so every report is marked as partial.
    hosts[1].signal(Signal::STOP);
    hosts[2].signal(Signal::KILL);
    let missing = json!(NUMBERS[1..3]);
    hosts[0].until_members(|list| list["unanswered"] == missing);
    for command in ["status", "show-network", "plot-network", "trace-message last"] {
        let run = lab.run(&format!("{command} {SHORT_TIMEOUT}"));
        let text = run.stdout.clone() + &run.stderr;
        assert!(text.contains("partial") && text.contains(&NUMBERS[1].to_string()), "{run:?}");
        let document = lab.json(&format!("{command} {SHORT_TIMEOUT}"));
        // `status` has one `cluster` object per network. The other commands have it at the top
        // level.
        let view = document.get("cluster").unwrap_or(&document["networks"][0]["cluster"]);
        assert_eq!(view["complete"], false, "{command}: {document}");
    }
    let trace = &lab.json(&format!("trace-message {id} {SHORT_TIMEOUT}"))["traces"][0];
    assert_eq!(trace["clocks"]["corrected"], false, "its origin was killed");
    // The paused and the killed node lack this new message, whether or not they have been declared
    // dead by now.
    let id = send(&hosts[0], "banana");
    assert_fails_mentioning_node(
        &lab.run(&format!("wait-message {id} {SHORT_TIMEOUT}")),
        NUMBERS[2],
    );
    let run = lab.run(&format!("list-peers {} {SHORT_TIMEOUT}", NUMBERS[1]));
    assert_fails_mentioning_node(&run, NUMBERS[1]);
    lab.ok(&format!("wait-network --nodes 2 {LONG_TIMEOUT}"));

    // Only the paused member comes back.
    hosts[1].signal(Signal::CONT);
    let states = json!(["alive", "alive", "dead", "alive"]);
    let list = hosts[0].until_members(|list| field_of_each(&list["members"], "state") == states);
    assert_eq!(list["unanswered"], json!([NUMBERS[2]]));
}

#[test]
#[ignore = "slow"]
fn dead_member_counts_as_not_reached() {
    let hosts = cluster(&NAMES[..3]);
    let lab = &hosts[0].lab;
    // The third node will be killed. Wait until a neighbour knows its name and its links, so that
    // surveys can still report them afterwards.
    let token = Token::of(&lab.record().key);
    let addr = ([127, 0, 0, 1], lab.ports_origin() + 1).into();
    wait_for("a neighbour to learn the third node's name and links", || {
        let mut client = Client::connect(addr, &token, TEST_TIMEOUT).unwrap();
        let survey = client.survey(Query::PeerNames, TEST_TIMEOUT).unwrap();
        survey.members.into_iter().filter_map(|member| member.answer).any(|answer| {
            let QueryResult::PeerNames(names) = answer.result else { return false };
            let has_links = |it: &PeerInfo| it.node.0 == NUMBERS[2] && !it.neighbours.is_empty();
            let knows_name = names.iter().any(|(_, name)| name == NAMES[2]);
            knows_name && answer.info.peers.iter().any(has_links)
        })
    });
    let from_victim = send(&hosts[2], "pear");
    lab.ok(&format!("wait-message {from_victim} {LONG_TIMEOUT}"));
    hosts[2].signal(Signal::KILL);
    let list = hosts[0].until_members(|list| list["members"][2]["name"] == NAMES[2]);
    assert_eq!(list["members"][2]["state"], "dead");

    let id = send(&hosts[0], "apple");
    // The dead node counts as not reached even for its own message. Two of three nodes is between
    // 60 % and 70 %.
    for id in [id, from_victim] {
        let run = lab.run(&format!("wait-message {id} --coverage 60% {LONG_TIMEOUT}"));
        assert!(run.code == Some(0) && run.stderr.contains(NAMES[2]), "{run:?}");
        assert!(run.stdout.contains("2 of ") && !run.stdout.contains("100 %"), "{run:?}");
        let json = lab.json(&format!("wait-message {id} --coverage 60% {LONG_TIMEOUT}"));
        assert!(json["have"] == 2 && json["coverage"] != 1.0, "{json}");
        let run = lab.run(&format!("wait-message {id} --coverage 70% {SHORT_TIMEOUT}"));
        assert_fails_mentioning_node(&run, NUMBERS[2]);
    }
}

#[test]
#[ignore = "slow"]
fn names_select_local_nodes() {
    // The second node's name, `gossip-node-7`, is also a valid way to write the first node's
    // number. The number takes precedence. Two nodes share a name, and the last name has a control
    // character, which output must escape.
    let hosts = cluster(&["alpha", "gossip-node-7", "twin", "twin", "a\u{202e}b"]);
    let lab = &hosts[0].lab;
    for node in ["alpha", "local", "7", "gossip-node-7"] {
        assert_eq!(lab.json(&format!("set-value {node} 1"))["node"], 7);
        assert_eq!(lab.json(&format!("list-peers {node}"))["node"], 7);
        assert_eq!(lab.json(&format!("get-messages {node}"))["node"], 7);
    }
    let error =
        lab.run(&format!("list-peers twin {LONG_TIMEOUT}")).fails_usage("an ambiguous name");
    assert!(NUMBERS[2..4].iter().all(|node| error.contains(&node.to_string())), "{error}");
    lab.run(&format!("list-peers nobody {LONG_TIMEOUT}")).fails_usage("an unknown name");
    for command in ["list-members", "show-network", "list-peers local --depth 4"] {
        assert!(!lab.ok(&format!("{command} {LONG_TIMEOUT}")).contains('\u{202e}'), "{command}");
    }

    // Commands that act on a node refuse a remote one.
    let other = &hosts[1].lab;
    for line in [
        "send-message alpha apple",
        "send-message 7 apple",
        "get-messages alpha",
        "set-value alpha 1",
        "kill-node alpha",
        "pause-node local,7",
        "remove-node 7",
        "inject-faults --to alpha --loss 1%",
        "partition-network local alpha",
        "watch-network --node alpha",
    ] {
        assert!(other.fails(line).contains("not on this host"), "{line}");
    }
    // An aggregation finds the other host's value. Its `exact` result is unknown, because the
    // command cannot read the values on other hosts directly.
    lab.ok("set-value local 42");
    let aggregated = other.json("aggregate-network max");
    assert_eq!((aggregated["answer"].as_f64(), aggregated["exact"].as_f64()), (Some(42.0), None));
    for node in ["alpha", "local"] {
        assert_eq!(lab.json(&format!("pause-node {node}"))["node"], 7);
        assert_eq!(lab.json(&format!("resume-node {node}"))["resumed"], true);
    }

    // Commands that act on the network affect only this host, and say so.
    for line in ["set-strategy flood", "heal-network", "stop-network"] {
        let run = other.run(line);
        assert!(run.code == Some(0) && run.stderr.contains("other hosts"), "{line}: {run:?}");
    }
    hosts[0].until_members(|list| {
        list["complete"] == true && list["members"].as_array().unwrap().len() == 4
    });
}

#[test]
fn lists_members_of_local_network() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    lab.ok("remove-node 4");
    lab.ok("kill-node 3");
    let list = lab.json("list-members");
    assert_eq!(field_of_each(&list["members"], "state"), json!(["alive", "alive", "dead"]));
    assert_eq!(lab.json("show-network").get("cluster"), None);
    lab.run("get-messages local").fails_usage("`local` with two nodes");
    lab.ok("pause-node 2");
    assert_fails_mentioning_node(&lab.run("list-members"), 2);
    assert_eq!(lab.run("stop-network").stderr, "");
}
