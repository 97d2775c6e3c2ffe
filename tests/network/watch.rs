//! `watch-network`: every event is reported, and a slow watcher blocks no node.

use crate::harness;

use std::process::Child;

use crate::follow::{Background, parse};
use crate::harness::{Lab, Lines, finish, wait_for};
use gossip_node::control::Response;
use gossip_node::control::client::Events;
use gossip_node::control::server::SUBSCRIBER_TIMEOUT;
use gossip_node::runtime::clock;
use gossip_protocol::{Event, NodeId};
use rustix::process::Signal;
use serde_json::Value;

/// A `watch-network --json` and the lines that it prints.
struct Watcher {
    child: Child,
    /// The command's stdout.
    lines: Lines,
    /// The command's stderr.
    stderr: Lines,
}

impl Watcher {
    /// Starts `watch-network`, and returns once it has subscribed.
    fn new(lab: &Lab, arguments: &str) -> Self {
        let mut child = lab.command(&format!("watch-network --json {arguments}")).spawn().unwrap();
        let lines = Lines::of(child.stdout.take().unwrap());
        let mut stderr = Lines::of(child.stderr.take().unwrap());
        let first_line = stderr.next("the startup message");
        assert!(first_line.starts_with("watching "), "{first_line}");
        Self { child, lines, stderr }
    }

    /// Returns the first event that matches, and waits for one if necessary. Events that have
    /// already arrived count too, because nodes report in any order.
    #[track_caller]
    fn until(&mut self, what: &str, matches: impl Fn(&Value) -> bool) -> Value {
        let parse = |line: &str| -> Value { serde_json::from_str(line).unwrap() };
        parse(&self.lines.until(what, |line| matches(&parse(line))))
    }

    /// Discards the events received so far.
    fn forget(&mut self) {
        self.lines.forget();
    }

    /// Waits for an event of this kind, from this node.
    #[track_caller]
    fn event(&mut self, node: u64, name: &str) -> Value {
        let what = format!("`{name}` of node {node}");
        self.until(&what, |event| event["event"] == name && event["node"] == node)
    }

    /// Waits for an event of this kind about this peer, from any node.
    #[track_caller]
    fn event_of_peer(&mut self, peer: u64, name: &str) -> Value {
        let what = format!("`{name}` of peer {peer}");
        self.until(&what, |event| event["event"] == name && event["peer"] == peer)
    }

    fn signal(&self, signal: Signal) {
        harness::signal(i32::try_from(self.child.id()).unwrap(), signal);
    }

    /// Asserts that the command exits successfully, and returns the unread lines.
    fn expect_success(mut self) -> Vec<String> {
        let rest = self.lines.rest();
        let run = finish(self.child);
        assert_eq!(run.code, Some(0), "{run:?}");
        rest
    }
}

#[test]
#[ignore = "slow"]
fn reports_events_of_all_nodes() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    let mut watcher = Watcher::new(&lab, "");
    let id = lab.ok("send-message 2 ba\u{202e}nana");
    let accepted = watcher.event(2, "accepted");
    assert_eq!(
        (&accepted["id"], &accepted["text"]),
        (&Value::from(id.trim()), &Value::from("ba\u{202e}nana"))
    );
    for node in [1, 3, 4] {
        let delivered = watcher.event(node, "delivered");
        assert_eq!(delivered["id"], id.trim());
        assert!(delivered["hops"].as_u64() >= Some(1) && delivered["latency_us"].is_u64());
    }
    // A node that is added later is watched too.
    watcher.forget();
    lab.ok("add-node");
    watcher.event(5, "joined");
    lab.ok("send-message 5 late");
    assert_eq!(watcher.event(5, "accepted")["text"], "late");
    // A restarted node is watched too.
    lab.ok("kill-node 3");
    watcher.event(3, "gone");
    watcher.forget();
    lab.ok("start-node 3");
    watcher.event(3, "joined");
    lab.ok("send-message 3 back");
    assert_eq!(watcher.event(3, "accepted")["id"], "3.1@2");

    // Other nodes report a crash, a clean exit, and the links that they make in response.
    watcher.forget();
    lab.ok("kill-node 1");
    watcher.event_of_peer(1, "peer_suspected");
    watcher.event_of_peer(1, "peer_dead");
    lab.ok("remove-node 2");
    watcher.event_of_peer(2, "peer_left");
    watcher.until("`link_made`", |event| event["event"] == "link_made");
    watcher.signal(Signal::INT);
    watcher.expect_success();
}

#[test]
#[ignore = "slow"]
fn ends_at_count_or_network_stop() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    let watcher = Watcher::new(&lab, "--count 2");
    lab.ok("send-message 1 hello");
    let lines = watcher.expect_success();
    assert_eq!(lines.len(), 2, "{lines:?}");
    let mut watcher = Watcher::new(&lab, "");
    lab.ok("stop-network");
    assert_eq!(watcher.stderr.rest().len(), 1, "stderr must say why the command ended");
    let gone = watcher.expect_success().iter().filter(|line| line.contains("\"gone\"")).count();
    assert_eq!(gone, 3);
}

#[test]
fn ends_on_closed_stdout() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    let mut child = lab.command("watch-network").spawn().unwrap();
    let mut stderr = Lines::of(child.stderr.take().unwrap());
    assert!(stderr.next("the startup message").starts_with("watching 1 node "));
    drop(child.stdout.take());
    let run = finish(child);
    assert_eq!(run.code, Some(0), "{run:?}");
    assert_eq!(stderr.rest(), [""; 0]);
}

#[test]
fn prints_one_line_per_event() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    let mut child = lab.command("watch-network").spawn().unwrap();
    let mut shown = Lines::of(child.stdout.take().unwrap());
    let first_line = Lines::of(child.stderr.take().unwrap()).next("the startup message");
    assert!(first_line.contains("2 nodes") && first_line.contains("Ctrl-C"), "{first_line}");
    lab.run_words(["send-message", "1", "two\nlines\x1b[2J"]).ok("send-message");
    // Either node may report first, and other events may come between.
    shown.until("node 1 to accept the message", |line| {
        line.contains("  node 1  ") && line.ends_with("two\\nlines\\u{1b}[2J")
    });
    shown.until("node 2 to deliver the message", |line| {
        ["  node 2  ", " 1.1 ", "1 hop"].iter().all(|part| line.contains(part))
    });
    let seen = shown.so_far();
    assert_eq!(seen.iter().filter(|line| line.contains(" 1.1")).count(), 2, "{seen:?}");
    harness::signal(i32::try_from(child.id()).unwrap(), Signal::INT);
    assert_eq!(finish(child).code, Some(0));
}

#[test]
#[ignore = "slow"]
fn reports_command_events() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    let mut watcher = Watcher::new(&lab, "--kind process,fault");
    for (line, name) in [
        ("partition-network 1-2 3-4", "fault_injected"),
        ("heal-network", "fault_healed"),
        ("pause-node 2", "paused"),
        ("resume-node 2", "resumed"),
        ("pause-node 2", "paused"),
        ("kill-node 2", "killed"),
        ("start-node 2", "started"),
        ("add-node", "started"),
        ("remove-node 3", "removed"),
    ] {
        lab.ok(line);
        // `joined` and `gone` come from the watcher's connections, not from the command.
        let next = || serde_json::from_str::<Value>(&watcher.lines.next(name)).unwrap();
        let event = std::iter::repeat_with(next)
            .find(|it| it["event"] != "joined" && it["event"] != "gone");
        assert_eq!(event.unwrap()["event"], name, "{line}");
    }
    watcher.signal(Signal::INT);
    watcher.expect_success();
}

#[test]
#[ignore = "slow"]
fn filters_by_node_and_message() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    let mut watcher = Watcher::new(&lab, "--node 2-3 --message 1.2 --count 2");
    lab.send_many(1, 3);
    for node in [2, 3] {
        assert_eq!(watcher.event(node, "delivered")["id"], "1.2");
    }
    assert_eq!(watcher.expect_success(), [""; 0]);
    lab.run("watch-network --kind bananas").fails_usage("an unknown event kind");
}

fn subscribe(lab: &Lab, node: u32) -> Events {
    lab.record().client(NodeId(node)).unwrap().subscribe().unwrap()
}

/// Enough messages of `TEXT_BYTES` each to overflow all buffers between a node and its subscriber.
const MESSAGES: u64 = 600;
const TEXT_BYTES: usize = 50_000;

/// Two watchers stop reading: a direct subscription to node 2, and a suspended `watch-network`. The
/// nodes must keep delivering, and both watchers must learn that they lost events.
#[test]
#[ignore = "slow"]
fn stalled_watcher_reports_lost_events() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    let (mut stalled_subscription, mut watcher) = (subscribe(&lab, 2), Watcher::new(&lab, ""));
    watcher.signal(Signal::STOP);
    // On a slow machine, a node may disconnect a stalled watcher, which then gets no count.
    let stalled_at = clock::now().monotonic;
    let may_be_disconnected = || clock::now().monotonic.since(stalled_at) >= SUBSCRIBER_TIMEOUT;
    let mut client = lab.record().client(NodeId(1)).unwrap();
    for _ in 0..MESSAGES {
        client.send("x".repeat(TEXT_BYTES).as_bytes(), 1, &mut || true).unwrap();
    }
    // Node 2 must deliver every message although neither watcher reads.
    lab.until("show-network", |reply| {
        let delivered = &reply["nodes"][1]["status"]["counters"]["delivered"];
        delivered.as_u64() >= Some(MESSAGES)
    });
    // Now read the subscription, until every delivery is either seen or reported as lost.
    let (mut seen, mut missed) = (0, 0);
    while seen + missed < MESSAGES {
        let response = match stalled_subscription.wait() {
            Err(_) if may_be_disconnected() => break,
            excerpt => excerpt.unwrap().response,
        };
        match response {
            Response::Event { event, lost, .. } => {
                seen += u64::from(matches!(event, Event::Delivered { .. }));
                missed += lost;
            }
            Response::Lost(lost) => missed += lost,
            Response::Done => {}
            other => panic!("{other:?}"),
        }
    }
    assert!(seen > 0 && seen < MESSAGES, "{seen} seen, {missed} lost");
    // The suspended `watch-network` reports the loss too.
    watcher.signal(Signal::CONT);
    let lost = watcher.until("`lost`", |event| event["event"] == "lost");
    assert!(lost["count"].as_u64().map_or_else(may_be_disconnected, |count| count > 0), "{lost}");
    watcher.signal(Signal::INT);
    watcher.expect_success();
    wait_for("both nodes to respond", || lab.json("show-network")["totals"]["up"] == 2);
}

#[test]
fn reports_descriptor_limit() {
    let lab = Lab::new();
    lab.start("circular -n 40");
    let gossip = env!("CARGO_BIN_EXE_gossip");
    let mut shell = lab.tool("sh");
    shell.args(["-c", &format!("ulimit -n 40; exec '{gossip}' watch-network")]);
    let error = finish(shell.spawn().unwrap()).fails("watch-network");
    assert!(error.contains("40 nodes"), "{error}");
    assert!(error.contains("limit is 40"), "{error}");
}

#[test]
fn takes_one_descriptor_per_node() {
    let lab = Lab::new();
    lab.start("circular -n 40");
    let gossip = env!("CARGO_BIN_EXE_gossip");
    let mut shell = lab.tool("sh");
    shell.args(["-c", &format!("ulimit -n 80; exec '{gossip}' watch-network --json")]);
    let mut watcher = Background::of(shell.spawn().unwrap(), "watching 40 nodes");
    let mut events = watcher.lines();

    lab.ok("add-node");
    events.until("the new node", |line| parse(line)["event"] == "joined");
    assert_eq!(watcher.end(Signal::INT), Some(0));
}

/// More events than are queued for a slow reader.
const OVERFLOWING_BURST: u64 = 20_000;

/// `run-node` drops events if its stdout is not read, and reports their number in `lost` events.
/// The printed and the lost events must add up to the number of messages.
#[test]
#[ignore = "slow"]
fn run_node_counts_dropped_events() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let addr = format!("127.0.0.1:{}", lab.ports_origin() + 1);
    let line = format!("run-node 1 --listen {addr} --key-file my.key --json");
    // Nothing reads stdout during a burst. Only the smaller burst fits in the queue.
    for (burst, fits) in [(3_000, true), (OVERFLOWING_BURST, false)] {
        let mut child = lab.command(&line).spawn().unwrap();
        let mut stderr = Lines::of(child.stderr.take().unwrap());
        stderr.until("the node to listen", |line| line.starts_with("node 1 listens on "));
        lab.send_texts(1, &vec!["x".to_owned(); usize::try_from(burst).unwrap()]);
        harness::signal(i32::try_from(child.id()).unwrap(), Signal::INT);
        let shown = Lines::of(child.stdout.take().unwrap()).rest();
        let shown = shown.iter().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let (lost, events): (Vec<Value>, Vec<Value>) = shown.partition(|it| it["event"] == "lost");
        let missed: u64 = lost.iter().map(|lost| lost["count"].as_u64().unwrap()).sum();
        assert_eq!(missed == 0, fits, "{missed} of {burst}");
        assert_eq!(events.len() as u64 + missed, burst);
        assert_eq!(finish(child).code, Some(0));
    }
}
