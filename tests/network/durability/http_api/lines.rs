//! `POST /v1/lines`.

use serde_json::{Value, json};

use super::{AUTHORIZED, addr, answer, ask, lab, open, serve, start, texts};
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
    let _node = serve(&lab, "--limit text-bytes-max=2000 --limit messages-max=100");
    let gzip = format!("{AUTHORIZED}\r\nContent-Encoding: gzip");
    let overlong = format!("a\n{}", "x".repeat(2_001));

    for (headers, body, status, detail) in [
        (AUTHORIZED, &b"a\n\n\xff\nd\n"[..], 422, "line 3"),
        (AUTHORIZED, b"", 422, "no line"),
        (AUTHORIZED, b"\n\r\n", 422, "no line"),
        (AUTHORIZED, overlong.as_bytes(), 413, "line 2"),
        (AUTHORIZED, numbered(51).as_bytes(), 413, "50 lines"),
        (&gzip, b"a\n", 415, "Content-Encoding"),
    ] {
        let (found, error) = answer(open(&lab, "POST /v1/lines", headers, body));
        assert!(found == status && error.to_string().contains(detail), "{found}: {error}");
    }
    assert_eq!(accepted(&lab), 0);
}

#[test]
fn unconfirmed_batch_says_how_far_it_got() {
    let lab = lab();
    let _node = serve(&lab, "--events off");
    let short = ask(&lab, "POST /v1/lines?replicas=1&timeout=50ms", "a\nb\n", 504);
    let progress = ["count", "confirmed", "first", "last"].map(|field| short[field].clone());
    assert_eq!(progress, [json!(2), json!(0), json!("1.1"), json!("1.2")]);

    let long = ask(&lab, "POST /v1/lines?replicas=1&timeout=50ms", &numbered(MANY), 504);
    let count = long["count"].as_u64().unwrap();
    assert!(count < MANY as u64 && long["confirmed"] == 0, "{long}");
    assert_eq!(accepted(&lab), 2 + count);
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
    let replica = start(&lab, 2, &format!("2 --events off --join {}", addr(&lab, 1)));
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
    let request = open(&lab, "POST /v1/lines?replicas=1&timeout=5min", AUTHORIZED, numbered(MANY));
    lab.until("show-network", |network| accepted_in(network) > 0);
    drop(request);

    // The batch would go on now, and be well ahead by the time that another is complete.
    let _replica = start(&lab, 2, &format!("2 --events off --join {}", addr(&lab, 1)));
    ask(&lab, "POST /v1/lines?replicas=1&timeout=2min", &numbered(MANY), 200);
    assert!(accepted(&lab) <= MANY as u64 + 6_250);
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
