//! Checks each command's `--json` output against its schema, with an independent validator.
//!
//! The schema's `anyOf` has one alternative per document type. That alternative's `title` names the
//! commands that print the type.

use std::collections::BTreeSet;
use std::fs;

use gossip::internals::json_schema;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::harness::{Lab, Lines, finish, signal};
use crate::help::commands;

/// The name of the definition that a `$ref` points to.
fn ref_name(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.rsplit('/').next()
}

/// One step per line: the expected document type, and a command that prints it. Each output is
/// saved in a file named after its type, for later steps to use.
const SESSION: &str = "\
    MessageSent send-message 1 apple
    MessageAwaited wait-message last
    LinesSent send-message 2 -
    NetworkAwaited wait-network --quiet
    MessageList get-messages 3
    MessageSent send-message 1 --file study.toml
    MessageList get-messages 1 --id 1.2 --output copy.toml
    Followed follow-messages 3 --count 1
    MessageSent send-message 1 --topic fruit --replicas 1 --timeout 60s fig
    MessageSent send-message 1 --topic colour --retain blue
    RetainedList get-retained 1 --timeout 60s
    MemberList list-members
    PeerList list-peers 1
    PeerList list-peers 1 --depth 2
    NodeChecked check-node 1
    NodeChanged set-value 1 2.5
    Aggregation aggregate-network max
    NodeChanged add-node
    StrategySet set-strategy tree
    NetworkRewired rewire-network
    FaultList inject-faults --loss 1% --to 2
    FaultList partition-network 1-2 3-6
    FaultList list-faults
    NodesChanged pause-node 4-5
    NodeChanged kill-node 3
    Traces trace-message 1.1
    NetworkShown show-network
    Overview status
    NetworkList list-networks
    NetworkDrawn plot-network
    NetworkHealed heal-network
    NodesChanged resume-node 4-5
    NodeChanged start-node 3
    NodeChanged remove-node 6
    NetworkStopped stop-network
    Simulation simulate -n 20 --kill 10% --seed 18446744073709551615
    Simulations simulate -n 20 --kill 10% --seeds 2 --seed 1
    Replay simulate --replay Traces
    Comparison compare-strategies -n 20 --strategies flood,push --runs 2
    Aggregation aggregate-network count --simulated -n 20 --seed 1
    Plan run-experiment study.toml --check
    Results run-experiment study.toml
    Part run-experiment study.toml --shard 1/2 --out one
    Part run-experiment study.toml --shard 2/2 --out two
    Results merge-results one two --out both
    KeyMade new-key my.key
    PagesWritten man pages";

/// The experiment file `study.toml`, which `SESSION` uses.
const STUDY: &str = "num-nodes = 10\nseeds = 2\n[[expect]]\nfigure = \"coverage\"\nis = 1\n";

/// A JSON document that a command printed.
struct Printed {
    type_name: &'static str,
    command: &'static str,
    json: Value,
}

impl Printed {
    fn new(type_name: &'static str, command: &'static str, json: Value) -> Self {
        Self { type_name, command, json }
    }
}

/// Runs `SESSION` and the long-running commands, and returns every document that they print.
fn session(lab: &Lab) -> Vec<Printed> {
    let parse = |line: &str| serde_json::from_str::<Value>(line).unwrap();
    fs::write(lab.directory().join("study.toml"), STUDY).unwrap();
    let mut printed = vec![Printed::new(
        "NetworkStarted",
        "start-network",
        parse(&lab.start("circular -n 5 --json")),
    )];
    let mut watch = lab.command("watch-network --json").spawn().unwrap();
    let mut stderr = Lines::of(watch.stderr.take().unwrap());
    stderr.next("watch-network's startup message");
    for command in ["open-network", "open-playground"] {
        let mut server = lab.command(&format!("{command} --no-browser --json")).spawn().unwrap();
        let opened = Lines::of(server.stdout.take().unwrap()).next("the page's address");
        printed.push(Printed::new("PageOpened", command, parse(&opened)));
        signal(server.id().try_into().unwrap(), Signal::INT);
        finish(server).ok(command);
    }
    for (name, line) in SESSION.lines().filter_map(|line| line.trim().split_once(' ')) {
        let json = lab.json(line);
        fs::write(lab.directory().join(name), json.to_string()).unwrap();
        printed.push(Printed::new(name, line.split(' ').next().unwrap(), json));
    }
    // `watch-network` exits by itself, because `SESSION` has stopped the network.
    printed.extend(
        finish(watch)
            .stdout
            .lines()
            .map(|line| Printed::new("Event", "watch-network", parse(line))),
    );
    // Any command can print a `Failure`. This one fails because no network is running.
    printed.push(Printed::new("Failure", "any", parse(&lab.run("get-messages 1 --json").stderr)));

    // The remaining documents come from nodes that are started with `run-node`.
    let port = lab.ports_origin() + 1;
    let line = format!("run-node 1 --listen 127.0.0.1:{port} --key-file my.key --json");
    let mut node = lab.command(&line).spawn().unwrap();
    Lines::of(node.stderr.take().unwrap()).next("the node to listen");
    lab.ok("send-message 1 pear");
    printed.push(Printed::new("NetworkShown", "show-network", lab.json("show-network")));
    printed.push(Printed::new("MemberList", "list-members", lab.json("list-members")));
    printed.push(Printed::new("NodeChanged", "set-tags", lab.json("set-tags 1 role=db")));
    printed.extend(consumer_session(lab));

    // A second node joins and leaves, so that there is a member to follow and then to forget.
    let mut follow = lab.command("follow-members 1 --json --mark-listed").spawn().unwrap();
    let mut events = Lines::of(follow.stdout.take().unwrap());
    let listed = events.until("the marker", |line| parse(line)["event"] == "listed");
    printed.push(Printed::new("MembersListed", "follow-members", parse(&listed)));
    let line = format!("run-node 2 --listen 127.0.0.1:{} --peer 1@127.0.0.1:{port}", port + 1);
    let second_node = lab.command(&format!("{line} --key-file my.key")).spawn().unwrap();
    let joined = events.until("node 2 to join", |line| parse(line)["node"] == 2);
    printed.push(Printed::new("MemberEvent", "follow-members", parse(&joined)));
    signal(second_node.id().try_into().unwrap(), Signal::INT);
    events.until("node 2 to leave", |line| parse(line)["event"] == "left");
    finish(second_node).ok("run-node");
    printed.push(Printed::new("NodeChanged", "forget-member", lab.json("forget-member 2")));
    signal(follow.id().try_into().unwrap(), Signal::INT);
    finish(follow).ok("follow-members");

    // Attach node 1 to a second network. Stopping that network ends only `attach-node`.
    let line = format!("attach-node {port} --key-file my.key --network app --json");
    let mut attach = lab.command(&line).spawn().unwrap();
    let attached = Lines::of(attach.stdout.take().unwrap()).next("the node to be attached");
    printed.push(Printed::new("NodeAttached", "attach-node", parse(&attached)));
    lab.ok("stop-network --network app");
    finish(attach).ok("attach-node");
    signal(node.id().try_into().unwrap(), Signal::INT);
    printed.extend(
        finish(node).stdout.lines().map(|line| Printed::new("Event", "run-node", parse(line))),
    );
    printed
}

/// Creates a consumer on node 1, which has one message, and runs the commands that list and change it.
fn consumer_session(lab: &Lab) -> Vec<Printed> {
    let handled = lab.json("follow-messages 1 --consumer billing --count 1");
    let waiting = lab.ok("send-message 1 plum");
    let skip = format!("skip-message {} --consumer billing", waiting.trim());

    // The node may not yet have noticed that the worker has left.
    let list = lab.until("list-consumers", |list| list["consumers"][0]["workers"] == json!([]));
    let changed = |command, line: &str| Printed::new("ConsumerChanged", command, lab.json(line));
    vec![
        Printed::new("Followed", "follow-messages", handled),
        Printed::new("ConsumerList", "list-consumers", list),
        changed("skip-message", &skip),
        changed("reset-consumer", "reset-consumer billing --to start"),
        changed("remove-consumer", "remove-consumer billing"),
    ]
}

#[test]
#[ignore = "needs jsonschema"]
fn every_command_matches_its_schema() {
    let (lab, schema) = (Lab::new(), json_schema());
    let (printed, documents) = (session(&lab), schema["anyOf"].as_array().unwrap());
    // The session must cover every command and every document type.
    for command in commands(&lab).iter().filter(|command| *command != "completions") {
        assert!(printed.iter().any(|one| one.command == command), "{command} is not covered");
    }
    let seen: BTreeSet<&str> = printed.iter().map(|one| one.type_name).collect();
    assert_eq!(seen, documents.iter().filter_map(ref_name).collect());

    let schema_of = |Printed { type_name, command, json }: &Printed| {
        let definition = documents.iter().find(|one| ref_name(one) == Some(type_name)).unwrap();
        assert!(definition["title"].as_str().unwrap().contains(command), "{command}: {definition}");
        assert_eq!(json["format"], 1, "{command}");
        definition
    };
    // Validate all documents in one run, as an array whose Nth item must match the Nth schema.
    let items: Vec<&Value> = printed.iter().map(schema_of).collect();
    let combined_schema =
        json!({ "$schema": schema["$schema"], "prefixItems": items, "$defs": schema["$defs"] });
    fs::write(lab.directory().join("schema"), combined_schema.to_string()).unwrap();
    let validate = |json: &Value| {
        fs::write(lab.directory().join("output"), json.to_string()).unwrap();
        finish(lab.tool("jsonschema").args(["-i", "output", "schema"]).spawn().unwrap())
    };
    let mut json: Value = printed.into_iter().map(|one| one.json).collect();
    validate(&json).ok("jsonschema, which scripts/test --all installs");
    json[0]["node_count"] = "five".into();
    assert_eq!(validate(&json).code, Some(1), "the validator must reject a wrong type");
}
