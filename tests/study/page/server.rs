//! The interactive page's server and saved experiments, without a browser.
//!
//! The page's URL has a secret token as its path. The page posts JSON requests to `ask` below that
//! path, and reads a live network's activity from `events` as server-sent events. *Slow motion* is
//! a delay fault that the page injects into a live network, so that the user can watch messages
//! travel.

use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use gossip_node::runtime::clock;
use serde_json::{Value, json};

use super::exploring::released_run;
use super::served::Served;
use crate::harness::{Lab, Lines, TEST_TIMEOUT, finish, wait_for};

/// The status code of an HTTP response, or an empty string if there was no response.
fn status(response: &str) -> &str {
    response.split(' ').nth(1).unwrap_or_default()
}

/// Subscribes to the events of a live network as the page does, and yields them one by one. The
/// iterator never ends, and panics after `TEST_TIMEOUT`.
fn follow(served: &Served) -> impl Iterator<Item = Value> + use<> {
    let (mut stream, (host, path)) = (served.connect(), served.host_and_path());
    write!(stream, "GET {path}events HTTP/1.1\r\nHost: {host}\r\n\r\n").unwrap();
    let (mut lines, began) = (Lines::of(stream), clock::monotonic());
    std::iter::repeat_with(move || {
        let elapsed = clock::monotonic().since(began);
        assert!(elapsed < TEST_TIMEOUT, "the expected event never came");
        let line = lines.next("a batch of events");
        let batch =
            line.strip_prefix("data: ").map(|it| serde_json::from_str::<Value>(it).unwrap());
        batch.and_then(|batch| batch["events"].as_array().cloned()).unwrap_or_default()
    })
    .flatten()
}

#[test]
#[ignore = "slow"]
fn foreign_and_oversized_requests_disturb_no_node() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    let served = Served::start(&lab, "open-network");
    let (host, path) = served.host_and_path();
    let kill = json!({ "ask": "act", "action": { "do": "kill", "nodes": [1] } }).to_string();
    let post = |path: &str, headers: &str, body: &str| {
        let length = body.len();
        served.exchange(&format!(
            "POST {path}ask HTTP/1.1\r\n{headers}Content-Length: {length}\r\n\r\n{body}"
        ))
    };
    let own_host = format!("Host: {host}\r\n");
    // A request to kill node 1 must be refused if its token, `Host` or `Origin` is not the page's
    // own.
    let wrong_token = format!("/{}/", "0".repeat(32));
    for (path, headers) in [
        ("/", &*own_host),
        ("//", &own_host),
        (&wrong_token, &own_host),
        (path, ""),
        (path, "Host: example.org\r\n"),
        (path, "Host: localhost.example.org:80\r\n"),
        (path, &format!("{own_host}Host: example.org\r\n")),
        (path, &format!("{own_host}Origin: http://example.org\r\n")),
        (path, &format!("{own_host}Origin: http://127.0.0.1:1\r\n")),
        (path, &format!("{own_host}Origin: null\r\n")),
    ] {
        assert_eq!(status(&post(path, headers, &kill)), "403", "{path} {headers}");
    }
    // The server refuses an oversized request as soon as it has read the headers. A client that is
    // still sending the body may therefore see a connection reset instead of the response.
    let headers_only =
        format!("POST {path}ask HTTP/1.1\r\n{own_host}Content-Length: 10000000\r\n\r\n");
    assert_eq!(status(&served.exchange(&headers_only)), "413");
    assert!(["413", ""].contains(&status(&post(
        path,
        &own_host,
        &format!("{kill}{}", " ".repeat(10_000_000))
    ))));
    let page = served.exchange(&format!("GET {path} HTTP/1.1\r\n{own_host}\r\n"));
    assert!(status(&page) == "200" && page.contains("Content-Security-Policy: default-src 'none'"));

    // Hundreds of idle connections must not stop the events of an open page.
    let mut events = follow(&served);
    events.next();
    let idle: Vec<_> = (0..300).map(|_| served.connect()).collect();
    lab.ok("send-message 1 fig");
    assert_eq!(events.filter(|event| event["event"] == "received").take(3).count(), 3);
    for mut stream in idle {
        assert_eq!(stream.read(&mut [0]).unwrap(), 0, "the server closes idle connections");
    }
    assert_eq!(lab.json("wait-message last")["coverage"], 1.0);
    assert_eq!(served.ask(&json!({ "ask": "hello" }))["canRewind"], false);
    assert!(lab.record().nodes.iter().all(|node| lab.record().is_running(node)));
    lab.ok("stop-network");
    served.wait();
}

/// The URL on the browser's command line must not contain the token. It redirects to the page once,
/// and is refused afterwards. A script stands in for the browser and records that URL.
#[test]
fn browser_gets_an_address_that_works_once() {
    let lab = Lab::new();
    let (browser, opened) = (lab.directory().join("browser"), lab.directory().join("opened"));
    fs::write(&browser, "#!/bin/sh\necho \"$1\" > opened\n").unwrap();
    fs::set_permissions(&browser, fs::Permissions::from_mode(0o755)).unwrap();
    let served =
        Served::of(lab.command("open-playground --json").env("BROWSER", browser).spawn().unwrap());
    let read = || fs::read_to_string(&opened).unwrap_or_default();
    wait_for("the browser", || read().ends_with('\n'));
    let ((host, path), url) = (served.host_and_path(), read());
    let launch_path = url.trim().split_once(host).unwrap().1;
    let get = || served.exchange(&format!("GET {launch_path} HTTP/1.1\r\nHost: {host}\r\n\r\n"));
    let head = served.exchange(&format!("HEAD {launch_path} HTTP/1.1\r\nHost: {host}\r\n\r\n"));
    assert!(status(&head) == "200" && !head.contains(path), "{head}");
    assert!(launch_path != path && get().contains(&format!("Location: {path}\r\n")));
    assert_eq!(status(&get()), "403");
    served.interrupt();
}

#[test]
fn browser_variable_is_a_list_of_commands() {
    let lab = Lab::new();
    let (browser, opened) = (lab.directory().join("my browser"), lab.directory().join("opened"));
    fs::write(&browser, "#!/bin/sh\nIFS='|'; echo \"$*\" > opened\n").unwrap();
    fs::set_permissions(&browser, fs::Permissions::from_mode(0o755)).unwrap();
    for (list, before, after) in [
        ("./missing %s::./my browser", "", ""),
        ("'./my browser' --new-tab", "--new-tab|", ""),
        ("sh 'my browser' \"--app=%s\"  $HOME:./missing", "--app=", "|$HOME"),
    ] {
        fs::write(&opened, "").unwrap();
        let child = lab.command("open-playground --json").env("BROWSER", list).spawn().unwrap();
        let (served, read) = (Served::of(child), || fs::read_to_string(&opened).unwrap());
        wait_for(list, || read().ends_with('\n'));
        let (start, arguments) = (format!("{before}http://{}/", served.host_and_path().0), read());
        let is_right = arguments.starts_with(&start) && arguments.ends_with(&format!("/{after}\n"));
        assert!(is_right, "{list}: {arguments}");
    }
}

#[test]
fn released_links_have_the_same_deliveries() {
    let lab = Lab::new();
    let served = Served::start(&lab, "open-playground");
    let format_2 = include_str!("../../compat/releases/fb6ab70c/playground.json");

    for released in [released_run(), serde_json::from_str(format_2).unwrap()] {
        let encoded = released["link"].as_str().unwrap().strip_prefix("#v1.").unwrap();
        let runs: Value =
            serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(encoded).unwrap()).unwrap();
        let answer = served.ask(&json!({ "ask": "events", "run": runs[0], "until": 8_000_000 }));
        let received =
            answer["events"].as_array().unwrap().iter().filter(|it| it["event"] == "received");
        let deliveries: Value =
            received.map(|it| json!([it["at"], it["id"], it["path"]])).collect();
        assert_eq!(deliveries, released["deliveries"]);
    }
}

/// The message must pass the healed faults, keep its delay, and stop at the crashed node.
#[test]
#[ignore = "slow"]
fn shell_script_repeats_a_run_with_processes() {
    let (lab, text) = (Lab::new(), "-'\n) $(touch injected)");
    let served = Served::start(&lab, "open-playground line -n 5 --overlay fixed");
    let mut run = served.ask(&json!({ "ask": "hello" }))["run"].take();
    run["actions"] = json!([
        { "at-ms": 300, "do": "partition", "nodes": [1] },
        { "at-ms": 300, "do": "degrade", "loss-percent": 100 },
        { "at-ms": 300, "do": "heal" },
        { "at-ms": 400, "do": "kill", "nodes": [4] },
        { "at-ms": 400, "do": "partition", "nodes": [5] },
        { "at-ms": 500, "do": "send", "node": 1, "text": text },
    ]);
    let events = served.ask(&json!({ "ask": "events", "run": run, "until": 3_000_000 }));
    let simulated = events["events"].as_array().unwrap().iter().filter(|it| it["id"] == "1.1");
    let script = served.ask(&json!({ "ask": "script", "run": run, "until-ms": 1_000 }));
    // This `gossip` uses the test's ports, and allows for a busy machine before it traces.
    let wrapper = format!(
        r#"gossip() {{ case $1 in
             start-network) "$0" "$@" --ports-origin {} >&2 ;;
             trace-message) "$0" wait-message last --coverage 75% --timeout 60s >&2
               "$0" list-faults > faults; "$0" "$@" --json ;;
             *) "$0" "$@" >&2 ;;
           esac; }}; {}"#,
        lab.ports_origin(),
        script["text"].as_str().unwrap(),
    );
    let shell = lab.tool("sh").args(["-c", &wrapper, env!("CARGO_BIN_EXE_gossip")]).spawn();
    let output: Value = serde_json::from_str(&finish(shell.unwrap()).ok("the script")).unwrap();
    let nodes = output["traces"][0]["nodes"].as_array().unwrap();
    let real = nodes.iter().filter(|it| it["receipt"].is_object());
    assert!(real.map(|it| &it["node"]).eq(simulated.map(|it| &it["node"])), "{output}");
    assert_eq!(output["traces"][0]["text"], text);
    assert!(fs::read_to_string(lab.directory().join("faults")).unwrap().contains("delay"));
    lab.run("--network playground send-message 1 fig").fails("a stopped network");
}

/// Healing from the page removes every fault except slow motion. Ending the command removes only
/// slow motion.
#[test]
#[ignore = "slow"]
fn slow_motion_outlasts_healing_and_ends_with_the_command() {
    let lab = Lab::new();
    let served = Served::start(
        &lab,
        &format!("start-network line -n 3 --open --ports-origin {}", lab.ports_origin()),
    );
    let faults = || lab.record().faults;
    lab.ok("inject-faults --loss 1%");
    assert_eq!(served.ask(&json!({ "ask": "slow-motion", "milliseconds": 50 })), json!({}));
    lab.ok("partition-network 1 3");
    let slow_motion = faults()[1].clone();
    assert_eq!(served.ask(&json!({ "ask": "act", "action": { "do": "heal" } })), json!({}));
    assert_eq!(faults(), [slow_motion]);
    lab.ok("inject-faults --loss 2%");
    let users_fault = faults()[1].clone();
    // The kernel can send SIGHUP to a stopped child when its parent exits. A paused node must
    // survive the exit of the command that started it.
    lab.ok("pause-node 2");
    served.interrupt();
    assert_eq!(faults(), [users_fault]);
    assert!(lab.record().is_paused(&lab.record().nodes[1]));
}

/// Ending slow motion must remove only the page's own fault, never an equal one that the user
/// injected.
#[test]
fn equal_faults_and_later_networks_are_left_alone() {
    let lab = Lab::new();
    lab.start("line -n 2");
    let served = Served::start(&lab, "open-network");
    let slow_motion = |milliseconds: u32| {
        served.ask(&json!({ "ask": "slow-motion", "milliseconds": milliseconds }))
    };
    // The user replaces the page's fault with an equal one, which must survive turning slow motion
    // off.
    slow_motion(30);
    lab.ok("heal-network");
    lab.ok("inject-faults --delay 30ms");
    assert_eq!((slow_motion(0), lab.record().faults.len()), (json!({}), 1));
    // The user replaces the whole network, and injects an equal fault into the new one. That fault
    // must survive the exit of the command.
    slow_motion(20);
    served.suspended(|| {
        lab.ok("stop-network");
        lab.start("line -n 2");
        lab.ok("inject-faults --delay 20ms");
    });
    served.wait();
    assert_eq!(lab.record().faults.len(), 1);
}

#[test]
fn last_picture_shows_running_nodes() {
    let lab = Lab::new();
    lab.start("circular -n 8");
    let served = Served::start(&lab, "open-network");
    let (mut stream, (host, path)) = (served.connect(), served.host_and_path());
    write!(stream, "GET {path}events HTTP/1.1\r\nHost: {host}\r\n\r\n").unwrap();
    let mut lines = Lines::of(stream);
    lines.until("a running node", |line| line.contains(r#""state":"up""#));
    lab.ok("stop-network");
    let parse = |line: &String| serde_json::from_str(line.strip_prefix("data: ")?).ok();
    let batches: Vec<Value> =
        lines.rest().iter().filter_map(parse).filter(Value::is_object).collect();
    let until = batches.last().unwrap()["until"].as_f64().unwrap();
    let events = batches.iter().flat_map(|batch| batch["events"].as_array().unwrap());
    let mut shown = events.filter(|event| event["at"].as_f64().unwrap() <= until);
    assert_eq!(shown.find(|event| event["state"] == "down"), None);
    served.wait();
}

#[test]
fn encrypted_nodes_report_their_frames_and_what_they_omit() {
    let lab = Lab::new();
    lab.start("line -n 2 --encrypt");
    let served = Served::start(&lab, "open-network");
    let mut events = follow(&served);
    // Wait until both nodes are up.
    events.by_ref().filter(|event| event["state"] == "up").nth(1);
    let action = json!({ "do": "send", "node": 1, "text": "-n 'it'" });
    assert_eq!(served.ask(&json!({ "ask": "act", "action": action })), json!({}));
    let copy = json!({ "kind": "copy", "ids": ["1.1"] });
    events.find(|event| event["frames"].as_array().is_some_and(|frames| frames.contains(&copy)));
    assert_eq!(lab.json("get-messages 1")["messages"][0]["text"], "-n 'it'");
    // While the command is suspended, the nodes keep running but cannot report every event. The
    // page must then be told how many it missed.
    served.suspended(|| {
        lab.send_many(1, 1_000);
        lab.ok("wait-message last");
    });
    events.find(|event| event["event"] == "missed" && event["receipts"].as_u64() > Some(900));
    served.interrupt();
}

/// The playground can save a run as an experiment file. Under `run-experiment`, each message must
/// reach as many nodes as it did in the playground.
#[test]
#[ignore = "slow"]
fn saved_experiment_has_the_coverage_of_the_run() {
    let lab = Lab::new();
    fs::write(
        lab.directory().join("net.csv"),
        "a;b;latency\nx;y;20ms\ny;z;30ms\nz;w;5ms\nw;x;9ms\n",
    )
    .unwrap();
    for (index, options) in [
        "random 4 -n 24 --seed 18446744073709551615",
        "small-world -n 20 --strategy push:fanout=2 --partners everybody --delay 7ms --seed 3",
        "file:net.csv --separator semicolon --header yes --overlay fixed --seed 1",
    ]
    .into_iter()
    .enumerate()
    {
        let served = Served::start(&lab, &format!("open-playground --repair off {options}"));
        let mut run = served.ask(&json!({ "ask": "hello" }))["run"].take();
        run["actions"] = json!([
            { "at-ms": 900, "do": "degrade", "loss-percent": 50 },
            { "at-ms": 1000, "do": "send", "node": 1, "text": "\"]\n\u{7f}🍌 # '''" },
            { "at-ms": 1001, "do": "drop", "datagram": 300 },
            { "at-ms": 2500, "do": "heal" },
            { "at-ms": 2600, "do": "partition", "nodes": [1, 2] },
            { "at-ms": 2700, "do": "send", "node": 3, "text": "fig" },
        ]);
        // Get the events of the first ten seconds; `until` is in microseconds.
        let events = served.ask(&json!({ "ask": "events", "run": run, "until": 10_000_000 }));
        let reached = |id: &str| {
            events["events"].as_array().unwrap().iter().filter(|it| it["id"] == id).count()
        };
        let saved = served.ask(&json!({ "ask": "experiment", "run": run }));
        fs::write(lab.directory().join("saved.toml"), saved["text"].as_str().unwrap()).unwrap();
        lab.ok(&format!("run-experiment saved.toml --out {index}"));
        let mut rows =
            csv::Reader::from_path(lab.directory().join(format!("{index}/messages.csv"))).unwrap();
        let column = rows.headers().unwrap().iter().position(|name| name == "reached").unwrap();
        let measured: Vec<usize> =
            rows.records().map(|row| row.unwrap()[column].parse().unwrap()).collect();
        assert_eq!(measured, [reached("1.1"), reached("3.1")], "{options}");
        // The partition must have kept the second message from some nodes.
        assert!(measured[1] < run["nodes"].as_u64().unwrap() as usize);
    }
}

/// An experiment with `[[actions]]` is rejected if its other keys conflict with them. The error
/// must name both sides of the conflict.
#[test]
#[ignore = "slow"]
fn actions_exclude_other_messages_and_events() {
    let lab = Lab::new();
    let send = "[[actions]]\nat-ms = 5\ndo = 'send'\nnode = 9\ntext = 'fig'\n";
    let check = |keys: &str, actions: &str| {
        fs::write(lab.directory().join("a.toml"), format!("{keys}\n{actions}")).unwrap();
        lab.run("run-experiment a.toml --check")
    };
    check("strategy = ['flood', 'tree']\nloss = '5%'", send).ok("a sweep with actions");
    for (keys, actions, culprit) in [
        ("messages = 2", send, "messages"),
        ("kill = 3", send, "kill"),
        ("world = 'both'", send, "world"),
        ("num-nodes = 8", send, "node 9"),
        ("time-limit = '4ms'", send, "time limit"),
        ("", "[[actions]]\nat-ms = 5\ndo = 'heal'", "message"),
    ] {
        let run = check(keys, actions);
        let names_both = run.stderr.contains("[[actions]]") && run.stderr.contains(culprit);
        assert!(run.code == Some(2) && names_both, "{run:?}");
    }
}

#[test]
#[ignore = "slow"]
fn raises_or_reports_descriptor_limit() {
    let lab = Lab::new();
    lab.start("circular -n 16");
    let open = |limit: &str| {
        let script = format!("ulimit {limit}; exec \"$0\" open-network --no-browser --json");
        lab.tool("sh").args(["-c", &script, env!("CARGO_BIN_EXE_gossip")]).spawn().unwrap()
    };
    let error = finish(open("-n 16")).fails("open-network");
    assert!(error.contains("16 nodes") && error.contains("ulimit -n"), "{error}");

    let served = Served::of(open("-Sn 16"));
    for _ in 0..16 {
        lab.ok("add-node");
    }
    let mut events = follow(&served);
    events.by_ref().filter(|event| event["state"] == "up").nth(31);
    lab.ok("send-message 1 fig");
    assert_eq!(events.filter(|event| event["event"] == "received").take(32).count(), 32);
    served.interrupt();
}

#[test]
fn strategy_changes_between_two_polls_keep_their_times() {
    let lab = Lab::new();
    lab.start("line -n 2");
    let served = Served::start(&lab, "open-network");
    let mut events = follow(&served);
    events.by_ref().filter(|event| event["state"] == "up").nth(1);
    served.suspended(|| {
        for line in
            ["send-message 1 fig", "set-strategy push", "send-message 1 plum", "set-strategy flood"]
        {
            lab.ok(line);
        }
    });
    let timed = |event: Value| match event["event"].as_str()? {
        "strategy" => Some((event["at"].as_u64(), event["strategy"].clone())),
        "received" if event["node"] == 1 => Some((event["sent"].as_u64(), event["text"].clone())),
        _ => None,
    };
    let mut found: Vec<_> = events.filter_map(timed).take(4).collect();
    found.sort_by_key(|(at, _)| *at);
    let names = found.iter().filter_map(|(_, text)| text.as_str()?.split(':').next());
    assert!(names.eq(["fig", "push", "plum", "flood"]), "{found:?}");
    served.interrupt();
}

#[test]
fn page_opens_with_the_last_message() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    for line in ["send-message 1 fig", "send-message 2 plum", "wait-message last"] {
        lab.ok(line);
    }

    let served = Served::start(&lab, "open-network");
    let received = follow(&served).filter(|it| it["event"] == "received" && it["id"] == "2.1");
    let mut nodes: Vec<_> = received.take(4).map(|it| it["node"].as_u64().unwrap()).collect();
    nodes.sort_unstable();
    assert_eq!(nodes, [1, 2, 3, 4]);
    served.interrupt();
}

/// The default network has 100 ms per hop. Links of the first format had rounds of 100 ms there.
#[test]
fn default_round_lasts_two_rtts_except_in_earlier_links() {
    let lab = Lab::new();
    let served = Served::start(&lab, "open-playground");
    let mut run = served.ask(&json!({ "ask": "hello" }))["run"].take();
    run["actions"] = json!([{ "at-ms": 100, "do": "send", "node": 1, "text": "fig" }]);
    let deliveries = |format: u32, strategy: &str| {
        let mut run = run.clone();
        (run["format"], run["strategy"]) = (format.into(), strategy.into());
        let answer = served.ask(&json!({ "ask": "events", "run": run, "until": 5_000_000 }));
        let events = answer["events"].as_array().unwrap().iter();
        events.filter(|it| it["event"] == "received").cloned().collect::<Vec<_>>()
    };

    assert_eq!(deliveries(2, "mongering"), deliveries(2, "mongering:round=400ms"));
    assert_eq!(deliveries(1, "mongering"), deliveries(2, "mongering:round=100ms"));
    assert_ne!(deliveries(1, "mongering"), deliveries(2, "mongering"));
}

#[test]
fn saved_run_is_headed_by_the_strategy_of_its_message() {
    let lab = Lab::new();
    let served = Served::start(&lab, "open-playground circular -n 6");
    let mut run = served.ask(&json!({ "ask": "hello" }))["run"].take();
    run["actions"] = json!([
        { "at-ms": 100, "do": "set-strategy", "strategy": "push:ttl=2" },
        { "at-ms": 200, "do": "send", "node": 1, "text": "fig" },
    ]);
    let saved = served.ask(&json!({ "ask": "experiment", "run": run }));
    fs::write(lab.directory().join("saved.toml"), saved["text"].as_str().unwrap()).unwrap();

    let heading = lab.json("run-experiment saved.toml")["cases"][0]["description"][0].to_string();
    assert!(heading.contains("push:fanout=3,ttl=2") && !heading.contains("flood"), "{heading}");
}
