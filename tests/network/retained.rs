//! `send-message --retain`, `get-retained`, and the options of `follow-messages` for both.
//!
//! A topic's retained value is the latest message sent to it with `--retain`. It is never evicted,
//! and `--clear` ends it. With `--connectivity`, a follower also gets the events `cut_off`, when
//! it has lost contact with the network, and `caught_up`, when it is up to date.

use std::fs;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::follow::{Background, followed, parse, send_numbers, texts};
use crate::harness::{Lab, Lines, finish};

/// The texts of the values in the output of `get-retained`.
fn listed_texts(document: &Value) -> Vec<&str> {
    texts(document["retained_values"].as_array().unwrap())
}

/// Reads the next event, and returns its text or, if it has none, its kind.
fn next_event(lines: &mut Lines) -> String {
    let event = parse(&lines.next("an event"));
    event["text"].as_str().or(event["event"].as_str()).unwrap().to_owned()
}

/// Retained values outlive both their sender and the eviction of ordinary messages.
#[test]
#[ignore = "slow"]
fn new_node_gets_values_that_other_traffic_has_passed() {
    let lab = Lab::new();
    lab.start("circular -n 2 --limit messages-max=100");
    // Set four topics, and clear `config/size` again. Then send enough to evict ordinary messages,
    // and replace the sender with a new node, number 3.
    fs::write(lab.directory().join("large"), vec![0xff; 2 << 20]).unwrap();
    lab.ok("send-message 1 --topic config/size --retain --replicas 1 large");
    lab.ok("send-message 1 --topic blob --retain --file large");
    lab.run_words(["send-message", "1", "--topic", "config/colour", "--retain", "b\x1blue"])
        .ok("set");
    lab.ok("send-message 2 --topic config/size --retain --clear");
    lab.ok("send-message 1 --topic count --retain 299");
    lab.ok("send-message 1 --topic count --retain 300");
    send_numbers(&lab, "1 --topic noise --replicas 1", 1..=300);
    lab.ok("remove-node 1");
    lab.ok("add-node --peers 2");

    // Three topics have a value, in this order: `blob`, `config/colour` and `count`.
    let all = lab.json("get-retained 3 --timeout 60s");
    assert_eq!(listed_texts(&all)[1..], ["b\x1blue", "300"]);
    assert_eq!(all["retained_values"][0]["payload_bytes"], 2 << 20);
    assert_eq!(listed_texts(&lab.json("get-retained 3 --topic-prefix co")).len(), 2);
    assert_eq!(listed_texts(&lab.json("get-retained 3 --topic co")).len(), 0);
    let table = lab.ok("get-retained 3");
    assert!(table.contains("config/colour") && !table.contains('\x1b'), "{table}");
    let values = followed(&lab, "3 --from retained --topic-prefix config/ -n 1 --timeout 60s");
    let delivered = Vec::from_iter(values.into_iter().filter(|it| it["event"] != "cleared"));
    assert_eq!(texts(&delivered), ["b\x1blue"]);
}

#[test]
#[ignore = "slow"]
fn follower_gets_changes_and_connectivity_across_a_restart() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    lab.ok("send-message 1 --topic a --retain --replicas 1 red");
    lab.ok("send-message 1 --topic b --retain --replicas 1 large");
    lab.ok("get-retained 2 --timeout 60s");
    let mut follower = Background::follow(&lab, "2 --from retained --connectivity");
    let mut plain = Background::follow(&lab, "2");
    let (mut lines, mut plain_lines) = (follower.lines(), plain.lines());
    assert_eq!([(); 3].map(|()| next_event(&mut lines)), ["red", "large", "caught_up"]);
    assert_eq!([(); 2].map(|()| next_event(&mut plain_lines)), ["red", "large"]);

    lab.ok("kill-node 2");
    assert_eq!(next_event(&mut lines), "cut_off");
    lab.ok("send-message 1 --topic a --retain --clear");
    lab.ok("start-node 2");
    // The restarted node fetches `red` and `large` again, but neither follower may print them
    // twice. Only the follower with `--from retained` is told that topic `a` was cleared.
    assert_eq!([(); 2].map(|()| next_event(&mut lines)), ["cleared", "caught_up"]);
    lab.ok("send-message 1 --topic a --retain blue");
    assert_eq!([next_event(&mut lines), next_event(&mut plain_lines)], ["blue", "blue"]);

    lab.ok("kill-node 1");
    assert_eq!(next_event(&mut lines), "cut_off");
    // A node that is cut off still lists its values, but fails because they may be stale.
    let run = lab.run("get-retained 2 --timeout 10ms");
    assert!(run.code == Some(1) && run.stdout.contains("blue"), "{run:?}");
    assert_eq!([follower.end(Signal::INT), plain.end(Signal::INT)], [Some(0); 2]);
}

/// The `--exec` handler runs for `caught_up` and `cleared` too. The topic is cleared only after the
/// handler has reported `caught_up` on stderr, which fixes the order of the events.
#[test]
fn handler_gets_the_new_events() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    lab.ok("send-message 1 --topic a --retain red");
    let mut command = lab.command("follow-messages 1 --from retained --connectivity -n 2 --exec");
    let script =
        r#"echo "$GOSSIP_EVENT:$GOSSIP_MESSAGE_TOPIC:$(cat)"; echo "ran $GOSSIP_EVENT" >&2"#;
    let follower = Background::of(command.arg(script).spawn().unwrap(), "ran caught_up");
    lab.ok("send-message 1 --topic a --retain --clear");
    assert_eq!(finish(follower.child).stdout, "delivered:a:red\ncaught_up::\ncleared:a:\n");
}

/// An earlier deletion does not count for `--count`, which so still waits for a value.
#[test]
fn new_follower_gets_earlier_deletions() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    for write in ["a red", "a --clear", "b blue"] {
        lab.ok(&format!("send-message 1 --retain --topic {write}"));
    }
    let events = followed(&lab, "1 --from retained --count 1 --timeout 60s");
    let seen = Vec::from_iter(events.iter().map(|it| [&it["event"], &it["topic"]]));
    assert_eq!(seen, [["cleared", "a"], ["delivered", "b"]]);
}

#[test]
fn clearing_is_not_listed_as_a_message() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    lab.ok("send-message 1 --topic colour --retain blue");
    lab.ok("send-message 1 --topic colour --retain --clear --replicas 1");
    for query in ["1 unread", "1", "2 --last 1", "2 --id last"] {
        let list = lab.json(&format!("get-messages {query}"));
        assert_eq!(texts(list["messages"].as_array().unwrap()), ["blue"], "{query}");
    }
    assert_eq!(lab.json("show-network")["totals"]["unread_count"], 0);

    assert_eq!(lab.json("get-messages 2 --id 1.2")["messages"][0]["text"], "");
    let trace = lab.ok("trace-message last");
    assert!(trace.contains("1.2") && !trace.contains("colour"), "{trace}");
}

/// Runs node 2 as a fixed peer of node 1.
fn second_node(lab: &Lab, arguments: &str) -> Background {
    let port = lab.ports_origin() + 1;
    Background::node(lab, 2, &format!("2 --peer 1@127.0.0.1:{port} {arguments}"))
}

#[test]
#[ignore = "slow"]
fn value_above_the_limit_is_unknown() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let _nodes = [Background::node(&lab, 1, "1"), second_node(&lab, "--limit text-bytes-max=5")];
    lab.ok("send-message 1 --topic colour --retain --replicas 1 red");
    lab.ok("send-message 1 --topic col --retain --replicas 1 7");
    let mut follower = Background::follow(&lab, "2 --from retained --topic colour");
    let mut lines = follower.lines();
    assert_eq!(next_event(&mut lines), "red");

    lab.ok("send-message 1 --topic colour --retain turquoise");
    follower.stderr.until("a warning", |line| line.contains("'colour'"));
    let run = lab.run("get-retained 2 --timeout 10ms --json");
    assert!(run.code == Some(1) && run.stderr.contains("'colour'"), "{run:?}");
    assert_eq!(parse(&run.stdout)["unknown_topics"], json!(["colour"]));
    assert_eq!(listed_texts(&parse(&run.stdout)), ["7"]);
    lab.ok("get-retained 2 --topic col");

    lab.ok("send-message 1 --topic colour --retain blue");
    assert_eq!(listed_texts(&lab.json("get-retained 2")), ["7", "blue"]);
    assert_eq!(next_event(&mut lines), "blue");
    assert_eq!(follower.end(Signal::INT), Some(0));
}

/// Node 2 starts with a lower limit than node 1, as in a rolling restart.
#[test]
fn check_fails_while_a_neighbour_holds_a_refused_value() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let _first = Background::node(&lab, 1, "1 --timing discovery-time=100ms");
    let id = lab.ok("send-message 1 --topic colour --retain turquoise");
    lab.ok("send-message 1 --topic size --retain 7");

    let _second = second_node(&lab, "--limit text-bytes-max=5 --timing discovery-time=100ms");
    assert_eq!(listed_texts(&lab.json("get-retained 2 --topic size")), ["7"]);
    let error = lab.fails("check-node 2 --caught-up");
    assert!(error.contains(id.trim()) && error.contains("text-bytes-max"), "{error}");

    lab.ok("send-message 1 --topic colour --retain blue");
    lab.ok("check-node 2 --caught-up --timeout 60s");
}

/// Node 2 has room for four topics, and keeps a fifth as the sign that it is full.
#[test]
#[ignore = "slow"]
fn dropped_topics_concern_only_those_without_a_value() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let _nodes = [Background::node(&lab, 1, "1"), second_node(&lab, "--limit id-ranges-max=10")];
    for topic in 1..=6 {
        lab.ok(&format!("send-message 1 --topic {topic} --retain --replicas 1 x"));
    }
    assert_eq!(listed_texts(&lab.json("get-retained 2 --topic 5")), ["x"]);
    for filter in ["--topic 1", "--topic-prefix 5"] {
        let run = lab.run(&format!("get-retained 2 {filter} --timeout 10ms --json"));
        assert_eq!((run.code, &parse(&run.stdout)["unknown_topics"]), (Some(1), &json!([""])));
    }
}

#[test]
#[ignore = "slow"]
fn retained_sends_wait_for_the_cluster() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let _second = second_node(&lab, "");
    lab.fails("check-node 2 --caught-up");
    fs::write(lab.directory().join("large"), vec![0xff; 100_000]).unwrap();
    let hasty = ["x", "--clear", "--file large"].map(|what| {
        let line = format!("send-message 2 --topic a --retain --replicas 1 --timeout 1ms {what}");
        lab.command(&line).spawn().unwrap()
    });
    let patient = Background::start(&lab, "send-message 2 --topic a --retain red", "catch up");
    for send in hasty {
        assert!(finish(send).fails("a retained send").contains("not caught up"));
    }
    // None of them has taken an id.
    assert!(lab.ok("send-message 2 ordinary").starts_with("2.1@"));

    let _first = Background::node(&lab, 1, "1");
    finish(patient.child).ok("the waiting send");
    lab.ok("check-node 2 --caught-up --timeout 60s");
    assert_eq!(listed_texts(&lab.json("get-retained 2")), ["red"]);
}

/// The first two sends end their own waits, and the discovery time ends that of the third.
#[test]
#[ignore = "slow"]
fn first_host_sets_values_with_a_warning() {
    for (discovery, timeout) in [("1h", "--timeout 1ms"), ("1h", "--timeout 2001ms"), ("1ms", "")] {
        let lab = Lab::new();
        lab.ok("new-key my.key");
        let seed = format!("127.0.0.1:{}", lab.ports_origin() + 1);
        let _node = Background::node(
            &lab,
            2,
            &format!("2 --join {seed} --timing discovery-time={discovery}"),
        );
        let run = lab.run(&format!("send-message 2 --topic a --retain red --json {timeout}"));
        let warning = parse(&run.stdout)["warning"].clone();
        assert!(run.code == Some(0) && warning.is_string(), "{run:?}");
        assert_eq!(lab.run("get-retained 2 --timeout 1ms").code, Some(1));
        crate::harness::wait_for("the silent seed to be named", || {
            lab.run("check-node 2 --caught-up").stderr.contains(&seed)
        });
        let status = parse(&lab.run("status --json").stdout);
        let reason = &status["networks"][0]["not_caught_up"][0]["reason"];
        assert!(reason.as_str().unwrap().contains(&seed), "{status}");
    }
}

/// Both nodes restart. Of the follower's two values, one is gone and one is unknown.
#[test]
#[ignore = "slow"]
fn follower_clears_only_the_values_that_are_gone() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let nodes = [Background::node(&lab, 1, "1"), second_node(&lab, "")];
    lab.ok("send-message 1 --topic colour --retain red");
    lab.ok("send-message 1 --topic size --retain 7");
    let mut follower = Background::follow(&lab, "2 --from retained");
    let mut lines = follower.lines();
    let mut values = [(); 2].map(|()| next_event(&mut lines));
    values.sort();
    assert_eq!(values, ["7", "red"]);
    assert_eq!(nodes.map(|node| node.end(Signal::KILL)), [None; 2]);

    let _first = Background::node(&lab, 1, "1");
    lab.ok("send-message 1 --topic colour --retain turquoise");
    let _second = second_node(&lab, "--limit text-bytes-max=5");
    let event = parse(&lines.next("an event"));
    assert_eq!([&event["event"], &event["topic"]], ["cleared", "size"]);
    lab.ok("send-message 1 --topic colour --retain blue");
    assert_eq!(next_event(&mut lines), "blue");
    assert_eq!(follower.end(Signal::INT), Some(0));
}

#[test]
fn refuses_what_it_cannot_do() {
    let lab = Lab::new();
    lab.start("circular -n 1 --limit id-ranges-max=10");
    for line in [
        "send-message 1 --retain x",
        "send-message 1 --topic a --clear",
        "send-message 1 --topic a --retain -",
        "send-message 1 --topic a --retain --clear x",
        "follow-messages 1 --topic a --topic-prefix a",
        "follow-messages 1 --from retained --cursor cursor",
    ] {
        lab.run(line).fails_usage(line);
    }
    // The number of retained topics is limited to a tenth of `id-ranges-max`, which is one here.
    // The refused message uses up no id.
    lab.ok("send-message 1 --topic a/1 --retain x");
    assert!(lab.fails("send-message 1 --topic b --retain x").contains("id-ranges-max"));
    assert_eq!(lab.ok("send-message 1 --topic a/2 y"), "1.2\n");

    // A cursor file works only with the filter that it was created with.
    assert_eq!(texts(&followed(&lab, "1 --topic-prefix a/ --cursor cursor -n 1")), ["x"]);
    lab.run("follow-messages 1 --topic a/ --cursor cursor").fails_usage("another filter");
    assert_eq!(texts(&followed(&lab, "1 --topic-prefix a/ --cursor cursor -n 1")), ["y"]);
}
