//! Networks of real processes on real sockets: send, get, remove, stop.
//!
//! In counters, a *rumor* is one copy of a message on one link.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;

use crate::harness::{self, Lab, signal};
use gossip_protocol::NodeId;
use rustix::process::Signal;
use serde_json::{Value, json};

fn pid_of(lab: &Lab, node: u32) -> i32 {
    let process = lab.record().find(NodeId(node)).unwrap().process;
    i32::try_from(process.pid).unwrap()
}

/// The total of a counter over all nodes, in the output of `show-network`.
fn total(reply: &Value, counter: &str) -> u64 {
    reply["totals"]["counters"][counter].as_u64().unwrap()
}

/// The node numbers on a path, starting with the origin.
fn nodes_of(path: &Value) -> Vec<u64> {
    path.as_array().unwrap().iter().map(|node| node.as_u64().unwrap()).collect()
}

#[test]
fn quick_start_works() {
    let lab = Lab::new();
    let summary = lab.start("--plot");
    assert!(
        ["random 3", "16 nodes", "24 links"].iter().all(|it| summary.contains(it)),
        "{summary}"
    );
    let dot = fs::read_to_string(lab.directory().join("gossip-default.dot")).unwrap();
    assert!(dot.contains("graph"), "{dot}");
    let error = lab.fails("start-network random 5");
    assert!(error.contains("is already running") && error.contains("stop-network"), "{error}");
    assert!(lab.ok("stop-network").contains("16 nodes"));

    lab.start("random 5");
    lab.ok("stop-network");
    lab.start("circular --num-nodes=32");
    assert_eq!(lab.ok("send-message 4 apple"), "4.1\n");
    assert_eq!(lab.ok("send-message 8 banana --relays=3"), "8.1\n");
    lab.until_messages(8, 2);
    lab.until_messages(3, 2);
    let shown = lab.ok("get-messages 8");
    assert!(shown.contains("4.1  apple\n") && shown.contains("8.1  banana\n"), "{shown}");
    // `until_messages` has already marked node 3's messages as read.
    let run = lab.run("get-messages 3 unread");
    assert_eq!((run.code, run.stdout.as_str()), (Some(0), ""));
    assert!(run.stderr.contains("unread"), "{run:?}");
    let shown = lab.ok("get-messages 3 read -p --time");
    assert!(shown.contains("4 ➜ 3"), "{shown}");
    assert!(lab.ok("remove-node 9").contains("node 9"));
    assert!(lab.ok("list-peers 5").contains("127.0.0.1:"));
    assert!(lab.ok("stop-network").contains("31 nodes"));
    lab.until_empty();
}

#[test]
fn push_cost_matches_fanout() {
    let lab = Lab::new();
    let options = "random 4 --strategy push:fanout=2 --repair off";
    let run = lab.run(&format!("start-network {options} --ports-origin {}", lab.ports_origin()));
    assert!(run.stderr.contains("repair is off"), "{run:?}");
    let shown = lab.ok("show-network");
    assert!(shown.contains("push:fanout=2, repair off"), "{shown}");
    lab.ok("send-message 8 banana");
    // Each node sends two copies on delivery, so none is in flight once the totals match.
    let reply = lab.until("show-network", |reply| {
        total(reply, "rumors_received") == 2 * total(reply, "delivered")
            && total(reply, "delivered") > 0
    });
    assert_eq!(total(&reply, "rumors_sent"), 2 * total(&reply, "delivered"));
    // Repair is off, so there are no probes for lost messages (`haves`) and no summaries of known
    // ids.
    assert_eq!(total(&reply, "haves_sent") + total(&reply, "summaries_sent"), 0);
    assert_eq!(
        reply["spreading"],
        json!({
            "strategy": "push:fanout=2", "repair": false, "overlay": "healing",
            "partners": "neighbours", "round_phase": "random",
        })
    );
}

#[test]
fn ring_cost_matches_relay_limit() {
    let lab = Lab::new();
    lab.start("circular -n 32");
    assert_eq!(lab.json("send-message 8 banana --relays=3"), json!({ "format": 1, "id": "8.1" }));
    // 192 copies: 32 links, both directions, 3 relays.
    let reply = lab.until("show-network", |reply| total(reply, "rumors_received") >= 192);
    assert_eq!(total(&reply, "rumors_sent"), 192);
    assert_eq!(total(&reply, "rumors_received"), 192);
    assert_eq!(total(&reply, "delivered"), 32);
    assert_eq!(reply["totals"]["message_count"], 32);

    // `-p` shows the shortest paths. Node 24 is opposite the origin, 16 hops away in either
    // direction.
    let shortest = lab.json("get-messages 24 -p");
    let paths: BTreeSet<Vec<u64>> =
        shortest["messages"][0]["paths"].as_array().unwrap().iter().map(nodes_of).collect();
    let ascending: Vec<u64> = (8..=24).collect();
    let descending: Vec<u64> = (1..=8).rev().chain((24..=32).rev()).collect();
    assert_eq!(paths, BTreeSet::from([ascending, descending]), "both ways round");

    // `-pp` shows the longest paths. A shortest one has 17 nodes.
    let longest = lab.json("get-messages 24 -pp");
    let longest = &longest["messages"][0]["paths"];
    assert!(longest.as_array().unwrap().iter().all(|path| nodes_of(path).len() > 17), "{longest}");
    let both = lab.ok("get-messages 24 -p -pp");
    assert_eq!(both.matches("(16 hops)").count(), 2, "{both}");
    assert!(both.lines().count() > 3, "{both}");
}

#[test]
#[ignore = "slow"]
fn paths_start_at_origin() {
    for kind in ["circular", "powerlaw", "random 4"] {
        let lab = Lab::new();
        lab.start(&format!("{kind} -n 12"));
        lab.ok("send-message 5 apple");
        for node in 1..=12 {
            let reply = lab.until_messages(node, 1);
            let message = &reply["messages"][0];
            assert_eq!(message["text"], "apple");
            assert_eq!(message["origin"], 5);
            for path in message["paths"].as_array().unwrap() {
                let path = nodes_of(path);
                assert_eq!((path[0], path[path.len() - 1]), (5, u64::from(node)), "{kind}");
            }
        }
    }
}

#[test]
fn reading_marks_messages_read() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    lab.ok("send-message 1 one");
    lab.ok("send-message 1 two");
    lab.until("show-network", |reply| reply["nodes"][1]["unread_count"] == 2);

    let texts = |args: &str| -> Vec<String> {
        let reply = lab.json(args);
        let messages = reply["messages"].as_array().unwrap().iter();
        messages.map(|message| message["text"].as_str().unwrap().into()).collect()
    };
    assert_eq!(texts("get-messages 2 read"), [""; 0], "listing read messages marks none");
    for args in ["get-messages 2 unread --keep-unread", "get-messages 2 unread"] {
        assert_eq!(lab.json(args)["messages"][0]["unread"], true, "{args}");
    }
    assert_eq!(texts("get-messages 2 unread"), [""; 0]);
    assert_eq!(texts("get-messages 2 read"), ["one", "two"]);
    lab.ok("send-message 3 three");
    lab.until("show-network", |reply| reply["nodes"][1]["unread_count"] == 1);
    assert_eq!(texts("get-messages 2 all"), ["one", "two", "three"]);
    assert_eq!(texts("get-messages 2 unread"), [""; 0], "`all` marks as read, too");
    assert_eq!(texts("get-messages 2 --last 1"), ["three"]);
}

#[test]
fn repeated_time_flag_adds_detail() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    lab.ok("send-message 1 apple");
    lab.until_messages(2, 1);
    let first_line = |args: &str| lab.ok(args).lines().next().unwrap().to_owned();
    // A line with -tt has six words: `1.1  14:03:22 2026-07-31  +412 µs  apple`.
    let word_count = |args: &str| first_line(args).split_whitespace().count();
    assert_eq!(first_line("get-messages 2"), "1.1  apple");
    assert_eq!(word_count("get-messages 2 -t"), 3);
    assert_eq!(word_count("get-messages 2 --time -t"), 6);
    assert_eq!(word_count("get-messages 2 -ttt"), 7);
    assert!(first_line("get-messages 2 -ttt").contains(" +00:00  +"));
    let message = &lab.json("get-messages 2")["messages"][0];
    for field in ["sent_at", "received_at"] {
        let time = message[field].as_str().unwrap();
        assert!(
            time.ends_with('Z') && time.len() == "2026-07-31T12:00:00.000000000Z".len(),
            "{time}"
        );
    }
}

#[test]
fn preserves_and_escapes_text() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    let texts = [
        "-x",
        "-- not a flag",
        "two\nlines\tand a tab\r",
        "\u{1b}[2J\u{1b}]0;title\u{7}",
        "\u{202e}gnp.exe\u{2066}\u{feff}\u{9b}31m",
        "🍌 👩‍👩‍👧 ❤️",
        "\"quoted\" \\n 'and' $HOME",
        " ",
    ];
    for text in texts {
        lab.run_words(["send-message", "1", "--", text]).ok(text);
    }
    let reply = lab.until_messages(3, texts.len());
    let received = reply["messages"].as_array().unwrap().iter();
    let received: Vec<&str> = received.map(|message| message["text"].as_str().unwrap()).collect();
    assert_eq!(received, texts);
    for args in ["get-messages 3", "get-messages 3 --json"] {
        let shown = lab.ok(args);
        let is_control = |c: char| c.is_control() && c != '\n';
        assert!(!shown.chars().any(is_control), "{shown:?}");
        assert!(!shown.contains(['\u{202e}', '\u{2066}', '\u{feff}']), "{shown:?}");
        assert!(shown.contains("🍌 👩"), "{shown}");
    }
    assert!(lab.ok("get-messages 3").contains("🍌 👩‍👩‍👧 ❤️"), "emoji stay whole");
}

#[test]
fn enforces_text_limit() {
    let lab = Lab::new();
    lab.start("circular -n 3 --limit text-bytes-max=100000");
    let longest = "x".repeat(100_000);
    let error =
        lab.run_words(["send-message", "1", &format!("{longest}x")]).fails("a text over the limit");
    assert!(error.contains("100001 bytes") && error.contains("100000"), "{error}");
    lab.run_words(["send-message", "1", &longest]).ok("a text at the limit");
    let reply = lab.until_messages(3, 1);
    assert_eq!(reply["messages"][0]["text"], longest.as_str());
    assert_eq!(reply["messages"].as_array().unwrap().len(), 1);
}

#[test]
fn limits_reach_the_nodes() {
    let lab = Lab::new();
    lab.start("circular -n 3 --limit text-bytes-max=30 --limit messages-max=48 --timing probes=20");
    let error = lab.fails(&format!("send-message 1 {}", "x".repeat(31)));
    assert!(error.contains("31 bytes") && error.contains("30"), "{error}");
    lab.send_many(1, 49);
    let reply = lab.json("get-messages 1");
    assert_eq!(reply["messages"].as_array().unwrap().len(), 48, "the oldest is evicted: {reply}");
    let limits = &lab.json("show-network")["nodes"][0]["status"]["limits"];
    assert_eq!(limits["messages_max"], 48);
}

#[test]
#[ignore = "slow"]
fn pages_through_many_messages() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    lab.send_texts(1, &Vec::from_iter((0..2_500).map(|number| format!("message {number}"))));
    let reply = lab.json("get-messages 1");
    let messages = reply["messages"].as_array().unwrap();
    assert_eq!(messages.len(), 2_500);
    let ids: Vec<&str> = messages.iter().map(|message| message["id"].as_str().unwrap()).collect();
    assert_eq!((ids[0], ids[2_499]), ("1.1", "1.2500"));
    assert_eq!(lab.json("get-messages 1 --last 1200")["messages"].as_array().unwrap().len(), 1_200);
    lab.until_messages(2, 2_500);
}

#[test]
fn network_survives_node_removal() {
    let lab = Lab::new();
    lab.start("random 3 -n 8");
    let pid = pid_of(&lab, 2);
    assert_eq!(
        lab.json("remove-node 2"),
        json!({ "format": 1, "network": "default", "node": 2, "removed": true, "killed": false })
    );
    assert!(!lab.processes().contains(&pid));
    for args in ["send-message 2 apple", "get-messages 2", "list-peers 2", "remove-node 2"] {
        let error = lab.fails(args);
        assert!(error.contains("it was removed"), "{args}: {error}");
    }
    assert_eq!(lab.json("show-network")["nodes"][1]["state"], "removed");
    lab.ok("send-message 1 apple");
    for node in [1, 3, 4, 5, 6, 7, 8] {
        lab.until_messages(node, 1);
    }
}

#[test]
fn killed_node_is_down() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    let pid = pid_of(&lab, 3);
    signal(pid, Signal::KILL);
    lab.until("show-network", |reply| reply["nodes"][2]["state"] == "down");
    for args in ["send-message 3 apple", "get-messages 3", "list-peers 3", "remove-node 3"] {
        let error = lab.fails(args);
        assert!(error.contains(&format!("pid {pid}")), "{args}: {error}");
    }
    assert_eq!(lab.json("list-networks")["networks"][0]["up"], 3);
    let reply = lab.json("stop-network");
    // `gone` lists the nodes that had already exited, and `left` those that could not be stopped.
    assert_eq!((&reply["gone"], &reply["left"]), (&json!([3]), &json!([])));
}

#[test]
#[ignore = "slow"]
fn stopped_process_is_paused() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    signal(pid_of(&lab, 2), Signal::STOP);
    lab.until("show-network", |reply| reply["nodes"][1]["state"] == "paused");
    assert_eq!(lab.json("show-network")["totals"]["up"], 2);
    for args in ["send-message 2 apple", "get-messages 2", "list-peers 2"] {
        let error = lab.fails(args);
        assert!(error.contains("paused"), "{args}: {error}");
        assert!(error.contains("`gossip resume-node 2`"), "{args}: {error}");
    }
    signal(pid_of(&lab, 3), Signal::STOP);
    assert_eq!(lab.json("remove-node 3")["killed"], true);
    let reply = lab.json("stop-network");
    // `signalled` lists the nodes that had to be killed.
    assert_eq!((&reply["signalled"], &reply["left"]), (&json!([2]), &json!([])));
    lab.until_empty();
}

#[test]
fn peers_match_topology() {
    let lab = Lab::new();
    lab.start("circular -n 5");
    let linked = |reply: &Value| {
        reply["peers"].as_array().unwrap().iter().all(|peer| peer["state"] == "alive")
    };
    let reply = lab.until("list-peers 1", linked);
    let origin = lab.ports_origin();
    for (peer, node) in reply["peers"].as_array().unwrap().iter().zip([2_u16, 5]) {
        assert_eq!(peer["node"], node, "{peer}");
        assert_eq!(peer["addr"], format!("127.0.0.1:{}", origin + node), "{peer}");
        assert_eq!(peer["state"], "alive", "{peer}");
        // No message was sent yet, so there is no RTT estimate and no spurious probe
        // (`asked_in_vain`).
        assert_eq!((&peer["ack_time_us"], &peer["asked_in_vain"]), (&json!(null), &json!(0)));
    }
    assert_eq!(reply["peers"].as_array().unwrap().len(), 2);
    assert!(lab.ok("list-peers 1").starts_with("node  address "));
}

#[test]
fn delivers_despite_garbage() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    let udp = lab.spare_socket(0);
    let largest = vec![0xa5; 65_507];
    let garbage: [&[u8]; 5] = [b"", b"x", b"GN", &[0xff; 100], &largest];
    for node in 1..=4 {
        let port = lab.ports_origin() + node;
        for bytes in garbage {
            udp.send_to(bytes, ("127.0.0.1", port)).unwrap();
        }
        for bytes in garbage {
            let mut tcp = harness::connect(("127.0.0.1", port)).unwrap();
            // The node may hang up before it has read everything.
            let _ = tcp.write_all(bytes);
        }
    }
    lab.ok("send-message 1 apple");
    for node in 1..=4 {
        lab.until_messages(node, 1);
    }
    // `dropped_magic` counts the datagrams that do not start with the protocol's magic bytes.
    let reply = lab.until("show-network", |reply| total(reply, "dropped_magic") >= 4);
    assert_eq!(reply["totals"]["up"], 4);
}
