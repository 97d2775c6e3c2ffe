//! Responses show in the metrics, and refusals in the log.

use super::{AUTHORIZED, addr, ask, ask_with, lab, next_event, open, serve};
use crate::harness::{Lab, Lines, TEST_TIMEOUT, wait_for};

/// The offset of the metrics port.
const METRICS: u16 = 8;
const SECRET: &str = "never-to-be-logged";

/// Each series of responses as `METHOD ROUTE STATUS COUNT`.
fn counted(lab: &Lab) -> Vec<String> {
    let request = minreq::get(format!("http://{}/metrics", addr(lab, METRICS)));
    let scraped = request.with_timeout(TEST_TIMEOUT.as_secs()).send().unwrap();
    let sample = |line: &str| {
        let rest = line.strip_prefix(r#"gossip_api_responses_total{node="1",method=""#)?;
        Some(rest.replace(r#"",route=""#, " ").replace(r#"",status=""#, " ").replace(r#""}"#, ""))
    };
    scraped.as_str().unwrap().lines().filter_map(sample).collect()
}

#[test]
fn refusals_are_counted_and_logged_once_without_secrets() {
    let lab = lab();
    let node = serve(&lab, &format!("--metrics {}", addr(&lab, METRICS)));
    let wrong_token = format!("Authorization: Bearer {SECRET}");
    let long_head = format!("{AUTHORIZED}\r\nA: {}", SECRET.repeat(1_000));
    for _ in 0..3 {
        ask(&lab, "POST /v1/lines", SECRET, 200);
        assert_eq!(ask_with(&lab, "POST /v1/lines", &wrong_token, SECRET).0, 401);
        assert_eq!(ask_with(&lab, "POST /v1/lines", &long_head, SECRET).0, 431);
        ask(&lab, &format!("POST /v1/lines?{SECRET}"), SECRET, 400);
        ask(&lab, &format!("POST /{SECRET}"), SECRET, 404);
        ask(&lab, &format!("GET /{SECRET}"), "", 404);
        assert_eq!(ask_with(&lab, "GET /v1/members", &long_head, "").0, 431);
        ask(&lab, "POST /v1/reads", &format!("\"{SECRET}\""), 422);
        ask(&lab, "POST /v1/messages?replicas=1&timeout=10ms", SECRET, 503);
    }

    let expected = [
        "POST /v1/lines 200 3",
        "POST /v1/lines 400 3",
        "POST /v1/lines 401 3",
        "POST /v1/messages 503 3",
        "POST /v1/reads 422 3",
        "POST other 404 3",
        "POST other 431 3",
        "other other 404 3",
        "other other 431 3",
    ];
    assert_eq!(counted(&lab), expected);

    let (_, log) = node.stop();
    assert!(!log.contains(SECRET), "{log}");
    for (status, routes) in [(400, 1), (401, 1), (404, 2), (422, 1), (431, 2), (503, 1)] {
        assert_eq!(log.matches(&format!("status={status}")).count(), routes, "{status}: {log}");
    }
    assert!(!log.contains("status=200"), "{log}");
}

#[test]
fn a_stream_whose_client_leaves_is_no_failure() {
    let lab = lab();
    let _node = serve(&lab, &format!("--metrics {}", addr(&lab, METRICS)));
    ask(&lab, "POST /v1/messages", "first", 200);
    let connection = open(&lab, "GET /v1/messages", AUTHORIZED, "");
    let mut stream = Lines::of(connection.try_clone().unwrap());
    next_event(&mut stream);
    connection.shutdown(std::net::Shutdown::Both).unwrap();

    // A write to the closed connection fails after the response has begun.
    wait_for("the stream to end", || {
        ask(&lab, "POST /v1/messages", "more", 200);
        counted(&lab).len() == 2
    });
    assert_eq!(counted(&lab)[0], "GET /v1/messages 200 1");
}
