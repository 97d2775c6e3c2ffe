//! `follow-messages`: order, stalled consumers, restarts and gaps.
//!
//! A gap is a range of messages that a node can no longer get. It is reported in place of those
//! messages. A message is `replayed` if it is from before the follower subscribed. Other test files
//! use the helpers here too.

use std::fs::{self, File};
use std::ops::RangeInclusive;
use std::process::{Child, Stdio};

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::harness::{Lab, Lines, finish, signal, wait_for};

/// A command in the background. Its stdout is not read until [`Background::lines`] is called.
pub(crate) struct Background {
    pub(crate) child: Child,
    /// The command's stderr.
    pub(crate) stderr: Lines,
}

impl Background {
    /// Starts a command, and waits for a line on stderr that contains `ready`.
    pub(crate) fn start(lab: &Lab, line: &str, ready: &str) -> Self {
        Self::of(lab.command(line).spawn().unwrap(), ready)
    }

    /// Wraps a running command, and waits for a line on stderr that contains `ready`.
    pub(crate) fn of(mut child: Child, ready: &str) -> Self {
        let mut stderr = Lines::of(child.stderr.take().unwrap());
        stderr.until(ready, |line| line.contains(ready));
        Self { child, stderr }
    }

    /// Starts `follow-messages --json`, and waits until it has subscribed.
    pub(crate) fn follow(lab: &Lab, arguments: &str) -> Self {
        Self::start(lab, &format!("follow-messages {arguments} --json"), "following")
    }

    /// Runs a node with the key in `my.key`. `port_offset` selects one of the lab's ports.
    pub(crate) fn node(lab: &Lab, port_offset: u16, arguments: &str) -> Self {
        let port = lab.ports_origin() + port_offset;
        let line = format!("run-node {arguments} --listen 127.0.0.1:{port} --key-file my.key");
        Self::start(lab, &line, "listens")
    }

    /// Starts reading the command's stdout. Can be called only once.
    pub(crate) fn lines(&mut self) -> Lines {
        Lines::of(self.child.stdout.take().unwrap())
    }

    /// Sends a signal, and returns the exit code.
    pub(crate) fn end(self, kind: Signal) -> Option<i32> {
        signal(self.child.id().try_into().unwrap(), kind);
        finish(self.child).code
    }
}

pub(crate) fn parse(line: &str) -> Value {
    serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"))
}

/// Runs `follow-messages --json` until it exits, and returns the items that it printed.
pub(crate) fn followed(lab: &Lab, arguments: &str) -> Vec<Value> {
    lab.ok(&format!("follow-messages {arguments} --json")).lines().map(parse).collect()
}

/// The text of each item, or `GAP` for a gap.
pub(crate) fn texts(items: &[Value]) -> Vec<&str> {
    items.iter().map(|item| item["text"].as_str().unwrap_or("GAP")).collect()
}

/// Sends each number as a message through stdin, and returns the JSON summary of `send-message`.
pub(crate) fn send_numbers(lab: &Lab, arguments: &str, numbers: RangeInclusive<u32>) -> Value {
    let path = lab.directory().join("numbers");
    fs::write(&path, numbers.map(|number| format!("{number}\n")).collect::<String>()).unwrap();
    let mut send = lab.command(&format!("send-message {arguments} - --json"));
    parse(&finish(send.stdin(File::open(path).unwrap()).spawn().unwrap()).ok("send-message"))
}

/// Asserts that the next lines are the messages that [`send_numbers`] sent for `numbers`, in order.
#[track_caller]
fn expect_numbers(lines: &mut Lines, numbers: RangeInclusive<u32>) {
    for number in numbers {
        assert_eq!(parse(&lines.next("a message"))["text"], number.to_string());
    }
}

#[test]
fn filters_topics_and_preserves_bytes() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    fs::write(lab.directory().join("binary"), b"\xff\0a").unwrap();
    lab.ok("send-message 1 plain");
    lab.run_words(["send-message", "1", "--topic", "a", "one\n\x1b[2J"])
        .ok("send-message with control characters");
    lab.ok("send-message 1 --topic b other");
    send_numbers(&lab, "1 --topic a", 1..=2);
    lab.ok("send-message 1 --topic a --file binary");

    let items = followed(&lab, "1 --topic a -n 4");
    assert_eq!(texts(&items)[..3], ["one\n\x1b[2J", "1", "2"]);
    assert_eq!(items[3]["payload_base64"], "/wBh");
    assert!(items.iter().all(|item| item["topic"] == "a" && item["replayed"] == true));
    // An empty topic selects the messages that were sent without one.
    assert_eq!(texts(&followed(&lab, "2 --topic= -n 1")), ["plain"]);
    let text = lab.ok("follow-messages 2 -n 6");
    assert!(text.lines().count() == 6 && !text.contains('\x1b'), "{text}");

    // `--from now` skips the stored messages. A timeout is an error only if `-n` is not reached.
    let mut follower = Background::follow(&lab, "2 --from now -n 1");
    lab.ok("send-message 1 new");
    let new = parse(&follower.lines().next("the new message"));
    assert_eq!((&new["text"], &new["replayed"]), (&json!("new"), &json!(false)));
    finish(follower.child).ok("--count");
    assert_eq!(lab.ok("follow-messages 2 --from now --timeout 100ms"), "");
    lab.fails("follow-messages 2 --from now --timeout 100ms -n 1");
    lab.fails("follow-messages 3");
    lab.run(&format!("send-message 1 x --topic {}", "t".repeat(256))).fails_usage("a long topic");

    // A closed stdout ends the command without an error.
    let mut follower = Background::follow(&lab, "2 --from now");
    drop(follower.child.stdout.take());
    finish(follower.child).ok("a closed pipe");
}

#[test]
fn unknown_time_zone_refuses_only_local_times() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    lab.ok("send-message 1 apple");
    let follow = |from: &str| {
        let mut command = lab.command(&format!("follow-messages 1 -n 1 --from {from}"));
        finish(command.env("TZ", "Europe/Nowhere").spawn().unwrap())
    };

    assert!(follow("2020-01-01T12:00").fails_usage("a local time").contains("Europe/Nowhere"));
    for from in ["2020-01-01T12:00+01:00", "-2h", "1577836800", "@1577836800"] {
        assert!(follow(from).ok(from).contains("apple"), "{from}");
    }
}

/// Nothing reads the follower's stdout until the whole burst has been sent.
#[test]
#[ignore = "slow"]
fn stalled_consumer_gets_whole_burst() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    let mut follower = Background::follow(&lab, "2 --from now -n 50000");
    send_numbers(&lab, "1", 1..=50_000);
    expect_numbers(&mut follower.lines(), 1..=50_000);
    finish(follower.child).ok("follow-messages");
}

#[test]
fn burst_stays_ordered_under_loss() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    lab.ok("inject-faults --loss 5%");
    let mut follower = Background::follow(&lab, "3");
    let mut lines = follower.lines();
    send_numbers(&lab, "1", 1..=3_000);
    expect_numbers(&mut lines, 1..=3_000);
    assert_eq!(follower.end(Signal::INT), Some(0));
}

/// The followed node is killed, and restarts on another port with the same name. The follower must
/// find it again, and print every message exactly once.
#[test]
fn follows_node_across_restart() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let seed = Background::node(&lab, 1, "1 --name seed");
    let join = format!("--name edge --join 127.0.0.1:{}", lab.ports_origin() + 1);
    let edge = Background::node(&lab, 2, &join);
    let mut follower = Background::follow(&lab, "edge");
    let mut lines = follower.lines();
    send_numbers(&lab, "seed", 1..=50);
    expect_numbers(&mut lines, 1..=50);

    edge.end(Signal::KILL);
    follower.stderr.until("the report of the lost connection", |line| line.contains("lost node"));
    send_numbers(&lab, "seed", 51..=100);
    let edge = Background::node(&lab, 3, &join);
    expect_numbers(&mut lines, 51..=100);
    assert_eq!(follower.end(Signal::TERM), Some(0));
    assert_eq!(lines.rest(), [""; 0]);
    for node in [edge, seed] {
        node.end(Signal::KILL);
    }
}

/// Each message is sent only after all nodes have the previous one. A restarted node fetches them
/// from three origins, and must replay them in that order.
#[test]
fn replays_in_causal_order() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    for (version, node) in (1..=6).zip([1, 2, 3].into_iter().cycle()) {
        lab.ok(&format!("send-message {node} v{version} --replicas 3 --timeout 60s"));
    }
    lab.ok("kill-node 4");
    lab.ok("start-node 4");
    let items = followed(&lab, "4 -n 6");
    assert_eq!(texts(&items), ["v1", "v2", "v3", "v4", "v5", "v6"]);
    assert!(items.iter().all(|item| item["replayed"] == true), "{items:?}");
    assert!(items.iter().map(|item| item["stamp"].as_str().unwrap()).is_sorted());
}

/// During a partition, node 1 sends more messages than it retains. `--slow-peers skip` lets it
/// evict messages that node 2 lacks. After healing, node 2 must report those as one gap.
#[test]
#[ignore = "slow"]
fn reports_gap_after_partition() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let [one, two, metrics] = [1, 2, 3].map(|offset| lab.ports_origin() + offset);
    let options = "--limit messages-max=1000 --slow-peers skip --gap-timeout 300ms";
    let mut sender = Background::node(&lab, 1, &format!("1 --peer 2@127.0.0.1:{two} {options}"));
    // Keep reading the sender's stdout, so that its pipe never fills.
    let _drained = sender.lines();
    let line = format!("2 --peer 1@127.0.0.1:{one} {options} --metrics {metrics} --json");
    let mut receiver = Background::node(&lab, 2, &line);
    let mut own_events = receiver.lines();
    let mut watch = Background::start(&lab, "watch-network --kind warning --json", "watching");
    let mut follower = Background::follow(&lab, "2");
    let mut lines = follower.lines();
    send_numbers(&lab, "1 --replicas 1 --timeout 60s", 0..=0);
    expect_numbers(&mut lines, 0..=0);

    lab.ok("partition-network 1 2");
    lab.until("list-peers 1", |list| list["peers"][0]["state"] == "dead");
    send_numbers(&lab, "1", 1..=3_000);
    lab.ok("heal-network");
    // Node 1 retains only the last 1,000 of the 3,000 messages.
    let gap = parse(&lines.next("the gap"));
    assert_eq!((&gap["event"], &gap["count"]), (&json!("gap"), &json!(2_000)), "{gap}");
    expect_numbers(&mut lines, 2_001..=3_000);

    // The node's events, the watcher, `status` and the metrics all report the same gap.
    for events in [&mut own_events, &mut watch.lines()] {
        let event = parse(&events.until("a gap", |line| line.contains(r#""event":"gap""#)));
        for field in ["origin", "first", "last", "count"] {
            assert_eq!(event[field], gap[field], "{event}");
        }
    }
    let status = &lab.json("status")["networks"][0]["delivery"]["nodes"];
    assert_eq!([&status[0]["gap_messages"], &status[1]["gap_messages"]], [0, 2_000], "{status}");
    assert!(lab.ok("status").contains("missed 2000 messages"));
    let scraped = minreq::get(format!("http://127.0.0.1:{metrics}/metrics")).send().unwrap();
    for (name, value) in [
        ("gaps_total", 1),
        ("gap_messages_total", 2_000),
        ("late_messages_total", 0),
        ("storage_failing", 0),
    ] {
        let series = format!("\ngossip_{name}{{node=\"2\"}} {value}\n");
        assert!(scraped.as_str().unwrap().contains(&series), "{series}");
    }
    for command in [follower, watch, receiver, sender] {
        command.end(Signal::KILL);
    }
}

/// Each lab stands for a host, and only the far node has a data directory. `status` on the near
/// host must show that node as `durable`.
#[test]
fn status_reports_remote_storage() {
    let (near, far) = (Lab::new(), Lab::new());
    near.ok("new-key my.key");
    fs::copy(near.directory().join("my.key"), far.directory().join("my.key")).unwrap();
    let join = format!("--join 127.0.0.1:{}", near.ports_origin() + 1);
    let mut durable = far.command(&format!("run-node 2 {join} --data-dir data --key-file my.key"));
    durable.args(["--listen", &format!("127.0.0.1:{}", far.ports_origin() + 1)]);
    let in_memory = Background::node(&near, 1, &format!("1 {join}"));
    let durable = Background::of(durable.stdout(Stdio::null()).spawn().unwrap(), "listens");
    wait_for("both nodes to report", || {
        let nodes = &near.json("status")["networks"][0]["delivery"]["nodes"];
        nodes[0]["durable"] == false && nodes[1]["durable"] == true
    });
    assert_eq!(send_numbers(&far, "2", 1..=2_000)["count"], 2_000);
    for node in [in_memory, durable] {
        node.end(Signal::KILL);
    }
}

/// Long lines are written from other memory than short and escaped ones, and in other ways to a pipe
/// than to a file.
#[test]
fn prints_lines_of_mixed_lengths_exactly() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    let lengths = [5_000, 10, 4_095, 4_096, 60_000, 2_048, 30_000].into_iter().cycle();
    let endings = ["", "", "\\", "\"ü", ""].into_iter().cycle();
    let text = |((number, length), ending): ((u32, usize), &str)| {
        format!("{number:03}-").repeat(15_000)[..length].to_owned() + ending
    };
    let sent = Vec::from_iter((0..140).zip(lengths).zip(endings).map(text));
    let [input, output] = ["input", "output"].map(|name| lab.directory().join(name));
    fs::write(&input, sent.join("\n")).unwrap();
    let mut send = lab.command("send-message 1 -");
    finish(send.stdin(File::open(input).unwrap()).spawn().unwrap()).ok("send-message");

    let mut follow = lab.command("follow-messages 1 -n 140");
    finish(follow.stdout(File::create(&output).unwrap()).spawn().unwrap()).ok("follow-messages");
    let in_file = fs::read_to_string(output).unwrap();
    let printed = in_file.lines().map(|line| line.splitn(3, "  ").nth(2).unwrap());
    assert!(printed.eq(sent.iter().map(|text| text.replace('\\', "\\\\"))));

    let resumed = |count| lab.ok(&format!("follow-messages 1 --cursor cursor -n {count}"));
    assert!([1, 70, 69].map(resumed).concat() == in_file);
    assert!(texts(&followed(&lab, "1 -n 140")) == sent);
}
