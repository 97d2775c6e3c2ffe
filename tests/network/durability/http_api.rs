//! The HTTP API. `scripts/test-api` tests it with other clients, and against its schema.

use std::fs;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{NodeProcess, addr, command_line, lab, start, texts};
use crate::harness::{self, Lab, Lines, TEST_TIMEOUT, signal, wait_for};

mod consumers;
mod cursors;
mod lines;
mod responses;
mod slow_client;
mod tokens;
mod until;

const AUTHORIZED: &str = "Authorization: Bearer 0123456789abcdef";
/// The offset of the API's port.
const API: u16 = 9;

fn api_options(lab: &Lab) -> String {
    format!("--api {} --api-token-file token", addr(lab, API))
}

fn serve(lab: &Lab, options: &str) -> NodeProcess {
    fs::write(lab.directory().join("token"), "\u{feff}0123456789abcdef\r\n").unwrap();
    start(lab, 1, &format!("1 --incarnation 1 {} {options}", api_options(lab)))
}

fn open(lab: &Lab, line: &str, headers: &str, body: impl AsRef<[u8]>) -> TcpStream {
    let body = body.as_ref();
    let mut stream = harness::connect(addr(lab, API)).unwrap();
    stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    let headers = format!("{headers}\r\nConnection: close\r\nContent-Length: {}", body.len());
    let head = format!("{line} HTTP/1.1\r\n{headers}\r\n\r\n");
    stream.write_all(&[head.as_bytes(), body].concat()).unwrap();
    stream
}

fn ask_with(lab: &Lab, line: &str, headers: &str, body: &str) -> (u16, Value) {
    answer(open(lab, line, headers, body))
}

fn answer(stream: TcpStream) -> (u16, Value) {
    let response = std::io::read_to_string(stream).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    // JSON has no CR, so sizes and chunks alternate.
    let parts = body.split("\r\n").skip(head.contains("chunked").into()).step_by(2);
    (head[9..12].parse().unwrap(), serde_json::from_str(&String::from_iter(parts)).unwrap())
}

#[track_caller]
fn ask(lab: &Lab, line: &str, body: &str, status: u16) -> Value {
    let (found, document) = ask_with(lab, line, AUTHORIZED, body);
    assert_eq!(found, status, "{line}: {document}");
    document
}

fn next_event(stream: &mut Lines) -> Value {
    // Chunk sizes and signs of life come in between.
    let event = (0..30).map(|_| stream.next("an event")).find(|line| line.starts_with('{'));
    serde_json::from_str(&event.unwrap()).unwrap()
}

#[test]
fn advice_for_too_many_topics_works() {
    let lab = lab();
    let options = "--timing discovery-time=1ms --limit id-ranges-max";
    let node = serve(&lab, &format!("{options}=10"));
    ask(&lab, "POST /v1/messages?topic=a&retain=true", "x", 200);
    let refusal = ask(&lab, "POST /v1/messages?topic=b&retain=true", "x", 409);
    assert!(refusal["next"].as_str().unwrap().contains("id-ranges-max"), "{refusal}");
    node.stop();

    let _node = serve(&lab, &format!("{options}=20"));
    for topic in ["a", "b"] {
        ask(&lab, &format!("POST /v1/messages?topic={topic}&retain=true"), "x", 200);
    }
}

#[test]
fn status_says_whether_the_message_was_sent() {
    let lab = lab();
    let _node = serve(&lab, &format!("--limit text-bytes-max=2000 --join {}", addr(&lab, 2)));
    for (line, body, status) in [
        ("POST /v1/messages?topik=a", "x", 400),
        ("POST /v1/messages?topic=a&topic=b", "x", 400),
        ("POST /v1/messages?replicas=0", "x", 400),
        ("POST /v1/messages?timeout=5", "x", 400),
        ("POST /v1/messages?timeout=6min", "x", 400),
        ("POST /v1/messages?timeout=5m1s", "x", 400),
        ("POST /v1/messages?retain=true&topic=a&replicas=1", "", 422),
        ("POST /v1/message", "x", 404),
        ("PUT /v1/messages", "x", 405),
        ("POST /v1/messages", &"x".repeat(2_001), 413),
        ("POST /v1/messages", "", 422),
        ("POST /v1/messages?retain=true", "x", 422),
        ("POST /v1/reads", "{}", 422),
        ("POST /v1/messages?retain=true&topic=a&replicas=1&timeout=10ms", "x", 503),
        ("POST /v1/messages?replicas=1&timeout=10ms", "x", 503),
        ("GET /v1/retained?timeout=10ms", "", 503),
    ] {
        assert!(ask(&lab, line, body, status)["next"].is_string());
    }
    for (headers, status) in [
        ("Accept: */*".into(), 401),
        (format!("{AUTHORIZED}0"), 401),
        (format!("{AUTHORIZED}\r\nOrigin: null"), 403),
        (format!("{AUTHORIZED}\r\nA: {}", "a".repeat(16 << 10)), 431),
        (AUTHORIZED.to_owned() + &"\r\nA: a".repeat(128), 431),
    ] {
        assert_eq!(ask_with(&lab, "POST /v1/messages", &headers, "x").0, status);
    }
    assert_eq!(ask(&lab, "GET /v1/members", "", 200)["complete"], false);

    let _refusing = start(&lab, 2, &format!("2 --limit text-bytes-max=1 --join {}", addr(&lab, 1)));
    lab.ok("check-node 1 --timeout 60s");
    let unconfirmed = ask(&lab, "POST /v1/messages?replicas=1&timeout=50ms", "sent", 504);
    assert_eq!(unconfirmed["message_ids"], json!(["1.1"]));
    assert_eq!(texts(&lab, "1 all"), ["sent"]);
}

#[test]
#[ignore = "slow"]
fn values_and_members_match_the_commands() {
    let lab = lab();
    let (node, _other) =
        (serve(&lab, "--tag old=x"), start(&lab, 2, &format!("2 --join {}", addr(&lab, 1))));
    let sent = ask(&lab, "POST /v1/messages?topic=a+%C3%A9&retain=true&replicas=1", "v", 200);
    assert_eq!(sent, json!({ "format": 1, "id": "1.1", "replicas": 1 }));
    assert_eq!(ask(&lab, "GET /v1/retained?topic-prefix=a", "", 200), lab.json("get-retained 1"));
    let mut values =
        Lines::of(open(&lab, "GET /v1/messages?from=retained&connectivity=true", AUTHORIZED, ""));
    assert_eq!(next_event(&mut values), lab.json("follow-messages 1 --count 1"));
    assert_eq!(next_event(&mut values)["event"], "caught_up");
    ask(&lab, "DELETE /v1/retained?topic=a%20%C3%A9", "", 200);
    assert_eq!(next_event(&mut values)["event"], "cleared");

    let mut members = Lines::of(open(&lab, "GET /v1/members?follow=true", AUTHORIZED, ""));
    assert_eq!(next_event(&mut members), lab.json("follow-members 1 --count 1"));
    let tags = json!({ "role": "db" });
    assert_eq!(ask(&lab, "PATCH /v1/tags", r#"{"old":null,"role":"db"}"#, 200)["tags"], tags);
    while next_event(&mut members)["tags"] != tags {}
    assert_eq!(ask(&lab, "GET /v1/members", "", 200)["members"][0]["tags"], tags);

    values.until("a sign of life", |line| line.trim_end_matches('\r') == " ");
    assert_eq!(node.stop().0, Some(0));
    assert!(values.rest().iter().all(|line| line.trim() != "0"), "the stream seems complete");
}

/// Starts a node whose seed, host 2, does not run yet.
fn serve_alone(lab: &Lab, discovery_time: &str) -> NodeProcess {
    serve(lab, &format!("--join {} --timing discovery-time={discovery_time}", addr(lab, 2)))
}

#[test]
fn write_without_a_cluster_is_accepted_with_a_warning() {
    for (discovery_time, timeout) in [("100ms", "5m0s"), ("5min", "10ms")] {
        let lab = lab();
        let _node = serve_alone(&lab, discovery_time);
        for route in ["POST /v1/messages?retain=true&", "DELETE /v1/retained?"] {
            let line = format!("{route}topic=a&timeout={timeout}");
            assert!(ask(&lab, &line, "x", 200)["warning"].is_string());
            ask(&lab, &format!("{route}topic=a&replicas=1&timeout=10ms"), "x", 503);
        }
    }
}

#[test]
fn waiting_write_is_dropped_by_a_hang_up_but_not_by_a_half_close() {
    let lab = lab();
    let _node = serve_alone(&lab, "5min");
    let [abandoned, wanted] = ["old", "new"].map(|value| {
        let stream =
            open(&lab, "POST /v1/messages?retain=true&topic=a&timeout=5min", AUTHORIZED, value);
        stream.shutdown(Shutdown::Write).unwrap();
        stream
    });
    // The node's probe shows that the write waits.
    abandoned.peek(&mut [0]).unwrap();
    drop(abandoned);
    let _seed =
        start(&lab, 2, &format!("2 --join {} --timing discovery-time=100ms", addr(&lab, 1)));
    assert_eq!(answer(wanted).0, 200);
    assert_eq!(texts(&lab, "1 all"), ["new"]);
}

#[test]
#[ignore = "slow"]
fn no_wait_keeps_the_slot_of_a_client_that_has_left() {
    let lab = lab();
    let _node = serve_alone(&lab, "5min");
    let _streams: Vec<_> =
        (0..255).map(|_| open(&lab, "GET /v1/messages?topic=quiet", AUTHORIZED, "")).collect();
    // Each of these needs the last slot.
    for (route, body) in [
        ("POST /v1/messages?replicas=1&", "x"),
        ("POST /v1/reads?topic=quiet&", ""),
        ("GET /v1/messages?topic=quiet&", ""),
        ("GET /v1/retained?", ""),
        ("DELETE /v1/retained?topic=a&", ""),
    ] {
        drop(open(&lab, &format!("{route}timeout=5min"), AUTHORIZED, body));
    }
    ask(&lab, "POST /v1/messages", "x", 200);
}

#[test]
#[ignore = "slow"]
fn reads_from_now_skip_history_and_report_connectivity() {
    let lab = lab();
    let seed = start(&lab, 2, "2 --timing discovery-time=100ms");
    lab.ok("send-message 2 old");
    // Ages count whole seconds, so let the message age.
    lab.run("follow-messages 2 --timeout 3s");
    signal(seed.pid(), Signal::STOP);
    let _node = serve_alone(&lab, "100ms");
    let mut cursor = ask(&lab, "POST /v1/reads?from=now", "", 200)["cursor"].to_string();
    let mut events = |timeout| -> Vec<Value> {
        let batch =
            ask(&lab, &format!("POST /v1/reads?connectivity=true&timeout={timeout}"), &cursor, 200);
        cursor = batch["cursor"].to_string();
        batch["items"].as_array().unwrap().iter().map(|item| item["event"].clone()).collect()
    };
    assert_eq!(events("1min"), ["cut_off"]);
    assert_eq!(events("50ms"), [""; 0]);
    signal(seed.pid(), Signal::CONT);
    assert_eq!(events("1min"), ["caught_up"]);
    assert_eq!(texts(&lab, "1 all"), ["old"]);
    lab.ok("send-message 2 new");
    assert_eq!(events("1min"), ["delivered"]);
    drop(seed);
    assert_eq!(events("1min"), ["cut_off"]);
}

#[test]
#[ignore = "slow"]
fn long_answers_match_the_commands() {
    let lab = lab();
    let _node = serve(&lab, "--events off --timing discovery-time=100ms");
    for (topic, count) in [("a", 100_000), ("b", 1), ("c", 1_000)] {
        ask(
            &lab,
            &format!("POST /v1/messages?retain=true&topic={topic}"),
            &"é\"".repeat(count),
            200,
        );
    }
    assert!(ask(&lab, "GET /v1/retained", "", 200) == lab.json("get-retained 1"));
    assert!(
        ask(&lab, "POST /v1/reads", "", 200)["items"][0] == lab.json("follow-messages 1 --count 1")
    );
}

#[test]
#[ignore = "slow"]
fn stalled_follower_without_spool_holds_up_nobody_and_gets_a_gap() {
    let lab = lab();
    let _node = serve(&lab, "--events off --limit messages-max=16 --spool-bytes-max 0");
    let mut stalled = open(&lab, "GET /v1/messages", AUTHORIZED, "");
    stalled.read_exact(&mut [0]).unwrap();
    let cursor = ask(&lab, "POST /v1/reads?topic=&from=now", "", 200)["cursor"].to_string();
    (0..200).for_each(|_| _ = ask(&lab, "POST /v1/messages", &"x".repeat(200_000), 200));
    Lines::of(stalled).until("a gap", |line| line.contains(r#""event":"gap""#));
    let gap = &ask(&lab, "POST /v1/reads", &cursor, 200)["items"][0];
    assert_eq!((&gap["first"], &gap["last"]), (&json!("1.1"), &json!("1.184")));
    ask(&lab, "POST /v1/reads?topic=other", &cursor, 422);
}

/// Each client stalls within another message, and together they exceed what answers may hold.
#[test]
#[ignore = "slow"]
fn stalled_answer_breaks_off_when_its_memory_is_needed() {
    let lab = lab();
    let _node = serve(
        &lab,
        "--events off --limit text-bytes-max=2000000 --limit retained-bytes-max=33000000",
    );
    // The socket buffers of the first connections could take a whole message.
    let _uncapped =
        ["GET /v1/messages?topic=quiet"; 32].map(|line| open(&lab, line, AUTHORIZED, ""));
    let stall = |topic| {
        ask(&lab, &format!("POST /v1/messages?topic={topic}"), &"x".repeat(2_000_000), 200);
        let stream = open(&lab, &format!("POST /v1/reads?topic={topic}"), AUTHORIZED, "");
        stream.peek(&mut [0]).unwrap();
        stream
    };
    let streams = Vec::from_iter((0..38).map(stall));
    let is_complete =
        |index: usize| std::io::read_to_string(&streams[index]).unwrap().ends_with("\r\n0\r\n\r\n");
    // The node has evicted all but the last 16 messages.
    assert_eq!([0, 15, 37].map(is_complete), [false, true, true]);
}

#[test]
#[cfg(target_os = "linux")]
fn full_disk_has_its_own_statuses() {
    use rustix::process::{Pid, Resource, Rlimit, prlimit};
    let lab = lab();
    let node = serve(&lab, "--events off --data-dir data");
    prlimit(Pid::from_raw(node.pid()), Resource::Fsize, Rlimit { current: Some(1), maximum: None })
        .unwrap();
    let mut relayed = 0;
    crate::harness::wait_for("a refusal", || {
        let (status, failure) = ask_with(&lab, "POST /v1/messages", AUTHORIZED, "x");
        assert_eq!(status, if failure["message_ids"].is_null() { 507 } else { 504 });
        relayed += usize::from(status == 504);
        status == 507
    });
    assert_eq!(texts(&lab, "1 all").len(), relayed);
}

#[test]
fn unusable_token_is_a_configuration_error() {
    let lab = lab();
    let key = fs::read_to_string(lab.directory().join("my.key")).unwrap();
    for token in ["0123456789abcde", "0123456789\nabcdefgh", &key, &key.to_uppercase()] {
        fs::write(lab.directory().join("token"), token).unwrap();
        assert_eq!(lab.run(&command_line(&lab, 1, &api_options(&lab))).code, Some(2), "{token}");
    }
    assert_eq!(
        lab.run(&command_line(&lab, 1, &format!("--api {}", addr(&lab, API)))).code,
        Some(2)
    );
}

/// Twenty bodies of 100 kB overlap.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn medium_bodies_reserve_little_address_space() {
    let lab = lab();
    let _node = serve(&lab, "");
    let path = format!("/proc/{}/status", lab.record().nodes[0].process.pid);
    // Unlike `VmSize`, this leaves out the allocator's unused arenas.
    let writable_kb = || -> u64 {
        let status = fs::read_to_string(&path).unwrap();
        status.split_once("VmData:").unwrap().1.split_whitespace().next().unwrap().parse().unwrap()
    };
    let head = format!("POST /v1/messages HTTP/1.1\r\n{AUTHORIZED}\r\nConnection: close");
    let start = format!("{head}\r\nContent-Length: 100000\r\n\r\n{}", "x".repeat(99_999));
    let before = writable_kb();
    let streams = [(); 20].map(|()| harness::connect(addr(&lab, API)).unwrap());
    streams.iter().for_each(|mut stream| stream.write_all(start.as_bytes()).unwrap());
    for mut stream in streams {
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        stream.write_all(b"x").unwrap();
        assert_eq!(answer(stream).0, 200);
        // A connection's stack takes 1 MiB.
        assert!(writable_kb() < before + 20 * 4_096);
    }
}

/// In small datagrams over a lossy link, the value needs many more round trips than a gap timeout.
#[test]
#[ignore = "slow"]
fn listing_waits_for_a_value_in_transit() {
    let lab = lab();
    let _node = serve(&lab, "--gap-timeout 100ms --timing suspect-after=10min");
    let options = "--timing suspect-after=10min --limit packed-datagram-bytes-max=1200";
    let _writer = start(&lab, 2, &format!("2 --peer 1@{} {options}", addr(&lab, 1)));
    lab.ok("send-message 2 old --topic a --retain --replicas 1 --timeout 60s");
    lab.ok("get-retained 1");
    let value = "x".repeat(4_000_000);
    fs::write(lab.directory().join("value"), &value).unwrap();
    lab.ok("inject-faults --from 2 --to 1 --delay 500ms --loss 30%");
    lab.ok("send-message 2 --file value --topic a --retain");
    wait_for("the value to be reported as arriving", || {
        let (status, error) = ask_with(&lab, "GET /v1/retained?timeout=1ms", AUTHORIZED, "");
        status == 503 && error["why"].as_str().unwrap().contains("arriving")
    });
    assert!(lab.fails("get-retained 1 --timeout 1ms").contains("arriving"));
    let waiting = open(&lab, "GET /v1/retained?timeout=1min", AUTHORIZED, "");
    lab.ok("heal-network");
    let (status, listed) = answer(waiting);
    assert!(status == 200 && listed["retained_values"][0]["text"] == value, "{status}");
}

/// The node hears of the first value when it joins, and gets a copy of the second.
#[test]
#[ignore = "slow"]
fn listing_does_not_wait_for_a_refused_value() {
    let lab = lab();
    let _writer = start(&lab, 2, "2");
    let set = |topic| lab.ok(&format!("send-message 2 turquoise --topic {topic} --retain"));
    let assert_refused = |topic| {
        // The connection's read timeout is shorter.
        let line = format!("GET /v1/retained?timeout=5min&topic-prefix={topic}");
        wait_for("the refusal", || ask_with(&lab, &line, AUTHORIZED, "").0 == 503);
    };
    set("a");
    let _node = serve(&lab, &format!("--limit text-bytes-max=5 --peer 2@{}", addr(&lab, 2)));
    assert_refused("a");
    set("b");
    assert_refused("b");
    lab.ok("send-message 2 red --topic a --retain --replicas 1");
    let listed = ask(&lab, "GET /v1/retained?topic-prefix=a", "", 200);
    assert_eq!(listed["retained_values"][0]["text"], "red");
}

#[test]
fn reads_have_no_wildcards_and_no_clearings() {
    let lab = lab();
    let _node = serve(&lab, "");
    for topic in ["a/b", "a/%23", "a/*"] {
        ask(&lab, &format!("POST /v1/messages?topic={topic}&retain=true&timeout=1ms"), topic, 200);
    }
    ask(&lab, "DELETE /v1/retained?topic=a/b&timeout=1ms", "", 200);
    for (query, count) in [("topic=a/b", 1), ("topic=a/%23", 1), ("topic=a/*", 1), ("", 3)] {
        let read = ask(&lab, &format!("POST /v1/reads?{query}"), "", 200);
        let items = read["items"].as_array().unwrap();
        assert!(
            items.len() == count && items.iter().all(|item| item["event"] == "delivered"),
            "{read}"
        );
    }
}

/// The import is four times the retention, and more than the sockets hold.
#[test]
fn stalled_stream_loses_nothing() {
    let lab = lab();
    let _node = serve(&lab, &format!("{} --events off --spool-dir .", crate::spool::RETENTION));
    let mut stream = open(&lab, "GET /v1/messages", AUTHORIZED, "");
    stream.read_exact(&mut [0; 1]).unwrap();
    let count = crate::spool::import(&lab);

    // JSON has no CR, so sizes and chunks alternate after the head.
    let parts = std::io::BufRead::split(std::io::BufReader::new(stream), b'\r').map(Result::unwrap);
    let mut chunks = parts.skip_while(|part| part != b"\n").skip(2).step_by(2);
    let mut text = Vec::new();
    for number in 1..=count {
        while !text.contains(&b'\n') {
            text.extend(&chunks.next().unwrap()[1..]);
        }
        let end = text.iter().position(|byte| *byte == b'\n').unwrap();
        let event: Value = serde_json::from_slice(text.drain(..=end).as_slice()).unwrap();
        assert_eq!(event["id"], format!("1.{number}"));
        assert_eq!(event["text"].as_str().unwrap().len(), 4_000);
    }
}
