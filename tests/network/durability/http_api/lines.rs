//! `POST /v1/lines`.

use std::num::NonZeroU64;

use gossip_node::control::Request;
use gossip_protocol::{Effect, FaultRule, NodeId};
use serde_json::{Value, json};

use super::{AUTHORIZED, NodeProcess, addr, answer, ask, lab, open, serve, start, texts};
use crate::harness::Lab;

/// More lines than the node accepts in one part.
const MANY: usize = 10_000;

fn numbered(count: usize) -> String {
    (0..count).map(|number| format!("{number}\n")).collect()
}

fn accepted(lab: &Lab) -> u64 {
    accepted_in(&lab.json("show-network"))
}

fn accepted_in(network: &Value) -> u64 {
    network["nodes"][0]["status"]["counters"]["accepted"].as_u64().unwrap()
}

/// Starts node 2, which joins node 1.
fn replica(lab: &Lab, options: &str) -> NodeProcess {
    start(lab, 2, &format!("2 --events off --join {} {options}", addr(lab, 1)))
}

/// Limits what node 1 sends, or lifts that limit.
fn limit_bandwidth(lab: &Lab, bits_per_second: Option<u64>) {
    let effect =
        Effect { bandwidth: bits_per_second.and_then(NonZeroU64::new), ..Effect::default() };
    let rules = vec![FaultRule { from: Vec::new(), to: Vec::new(), effect }];
    lab.record().client(NodeId(1)).unwrap().ask(&Request::SetFaults(rules)).unwrap();
}

#[test]
fn lines_are_read_as_by_the_pipe() {
    let lab = lab();
    let _node = serve(&lab, "");
    let sent = ask(&lab, "POST /v1/lines?topic=t", "\u{feff}a\r\n\r\nb\n  \nc", 200);

    let summary = ["node", "count", "first", "last"].map(|field| sent[field].clone());
    assert_eq!(summary, [json!(1), json!(4), json!("1.1"), json!("1.4")]);
    assert_eq!(texts(&lab, "1 all"), ["a", "b", "  ", "c"]);
    assert_eq!(ask(&lab, "POST /v1/reads?topic=t", "", 200)["items"][0]["text"], "a");
}

#[test]
fn refused_batch_sends_nothing() {
    let lab = lab();
    let _node = serve(&lab, "--limit text-bytes-max=2000");
    let gzip = format!("{AUTHORIZED}\r\nContent-Encoding: gzip");
    let overlong = format!("a\n{}", "x".repeat(2_001));

    for (headers, body, status, detail) in [
        (AUTHORIZED, &b""[..], 422, "no line"),
        (AUTHORIZED, b"\n\r\n", 422, "no line"),
        (AUTHORIZED, overlong.as_bytes(), 413, "line 2"),
        (&gzip, b"a\n", 415, "Content-Encoding"),
    ] {
        let (found, error) = answer(open(&lab, "POST /v1/lines", headers, body));
        assert!(found == status && error.to_string().contains(detail), "{found}: {error}");
    }
    assert_eq!(accepted(&lab), 0);
}

#[test]
fn lines_are_bytes() {
    let lab = lab();
    let _node = serve(&lab, "");
    let (status, sent) = answer(open(&lab, "POST /v1/lines", AUTHORIZED, b"a\ncaf\xe9\nc"));
    assert_eq!((status, &sent["count"]), (200, &json!(3)));

    let items = &ask(&lab, "POST /v1/reads", "", 200)["items"];
    assert_eq!([&items[1]["payload_base64"], &items[2]["text"]], ["Y2Fm6Q==", "c"]);
}

#[test]
fn batch_may_exceed_the_retention() {
    let lab = lab();
    let _node = serve(&lab, "--events off --limit messages-max=500");
    let _replica = replica(&lab, "--limit messages-max=500");
    let sent = ask(&lab, "POST /v1/lines?replicas=1&timeout=1min", &numbered(1_500), 200);
    assert_eq!([&sent["count"], &sent["replicas"]], [1_500, 1]);
}

#[test]
fn nothing_is_sent_until_enough_members_are_alive() {
    let lab = lab();
    let _node = serve(&lab, "--events off");
    let waiting = open(&lab, "POST /v1/lines?replicas=1&timeout=1min", AUTHORIZED, "a\nb\n");
    ask(&lab, "POST /v1/lines?replicas=1&timeout=50ms", "c\n", 503);
    assert_eq!(accepted(&lab), 0);

    let _replica = replica(&lab, "");
    assert_eq!(answer(waiting).0, 200);

    // The table lists both members, so the node knows that no third is behind its neighbour.
    lab.until("list-members", |list| list["table_complete"] == true);
    ask(&lab, "POST /v1/lines?replicas=2&timeout=50ms", "c\n", 503);
    assert_eq!(texts(&lab, "1 all"), ["a", "b"]);
}

/// The replica cannot hold the third line, so it stays unconfirmed.
#[test]
#[ignore = "slow"]
fn unconfirmed_batch_says_how_far_it_got() {
    let lab = lab();
    let _node = serve(&lab, "--events off");
    let _replica = replica(&lab, "--limit text-bytes-max=100");
    ask(&lab, "POST /v1/lines?replicas=1&timeout=1min", "linked", 200);

    // Without a timeout, only a stall ends the batch.
    let body = format!("a\nb\n{}\n{}", "x".repeat(200), numbered(MANY));
    let failed = ask(&lab, "POST /v1/lines?replicas=1", &body, 504);
    let count = failed["count"].as_u64().unwrap();
    assert!(count < MANY as u64 && failed["confirmed"] == 2, "{failed}");
    assert_eq!([&failed["first"], &failed["last"]], ["1.2", &format!("1.{}", count + 1)]);
    assert_eq!(accepted(&lab), 1 + count);
}

/// The link needs 16 s for the batch.
#[test]
#[ignore = "slow"]
fn batch_that_makes_progress_outlasts_the_default_timeout() {
    let lab = lab();
    let _node = serve(&lab, "--events off");
    let _replica = replica(&lab, "");
    limit_bandwidth(&lab, Some(1_000_000));

    let body = ("x".repeat(999) + "\n").repeat(2_000);
    let sent = ask(&lab, "POST /v1/lines?replicas=1", &body, 200);
    assert!(sent["count"] == 2_000 && sent["elapsed_us"].as_u64() > Some(10_000_000), "{sent}");
}

/// Without replicas, the lines that were accepted before the timeout are as safe as they get.
#[test]
fn timeout_ends_a_batch_after_its_confirmed_lines() {
    let lab = lab();
    let _node = serve(&lab, "--events off");
    let failed = ask(&lab, "POST /v1/lines?timeout=1us", &numbered(MANY), 504);
    assert_eq!([&failed["count"], &failed["confirmed"]], [&json!(accepted(&lab)); 2]);
}

#[test]
#[ignore = "slow"]
fn confirmed_batch_survives_a_crash_in_order() {
    let lab = lab();
    let options = "--events off --data-dir data";
    let node = serve(&lab, options);
    let replica = replica(&lab, "");
    let sent = ask(&lab, "POST /v1/lines?replicas=1&timeout=2min", &numbered(MANY), 200);
    assert_eq!([&sent["count"], &sent["replicas"]], [MANY, 1]);

    drop((node, replica));
    let _node = start(&lab, 1, &format!("1 {options}"));
    assert_eq!(texts(&lab, "1 all"), Vec::from_iter(numbered(MANY).lines()));
}

#[test]
#[ignore = "slow"]
fn hang_up_ends_the_batch() {
    let lab = lab();
    let _node = serve(&lab, "--events off");
    let _replica = replica(&lab, "");
    limit_bandwidth(&lab, Some(200_000));
    let body = ("x".repeat(999) + "\n").repeat(MANY);
    let request = open(&lab, "POST /v1/lines?replicas=1", AUTHORIZED, &body);
    lab.until("show-network", |network| accepted_in(network) > 0);
    drop(request);

    // The batch would speed up now, and be about done by the time that another is complete.
    limit_bandwidth(&lab, None);
    ask(&lab, "POST /v1/lines?replicas=1&timeout=2min", &body, 200);
    assert!(accepted(&lab) <= MANY as u64 + 1_000);
}

/// Together, the batches are four times the retention.
#[test]
#[ignore = "slow"]
fn concurrent_batches_are_confirmed_before_they_are_evicted() {
    let lab = lab();
    let options = "--events off --limit messages-max=2000";
    let _node = serve(&lab, &format!("{options} --data-dir data"));
    let _replica = start(&lab, 2, &format!("2 {options} --join {}", addr(&lab, 1)));

    let route = "POST /v1/lines?replicas=1&timeout=1min";
    for request in [(); 8].map(|()| open(&lab, route, AUTHORIZED, numbered(1_000))) {
        let (status, sent) = answer(request);
        assert_eq!((status, &sent["count"]), (200, &json!(1_000)), "{sent}");
    }
}
