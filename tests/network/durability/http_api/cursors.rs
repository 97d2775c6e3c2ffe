//! What the cursor of `POST /v1/reads` remembers besides its positions.

use gossip_protocol::NodeId;
use serde_json::Value;

use super::{AUTHORIZED, ask, lab, next_event, open, serve};
use crate::harness::Lines;

#[test]
fn loss_of_a_cursor_without_positions_is_counted_and_history_is_not() {
    let lab = lab();
    let _node = serve(&lab, "--limit messages-max=32");
    let read = |cursor: &str| ask(&lab, "POST /v1/reads?topic=orders&timeout=1s", cursor, 200);
    let early = read("")["cursor"].to_string();
    lab.send_many(1, 40);

    for (cursor, counted) in [("", 0), (&early, 1)] {
        assert_eq!(read(cursor)["items"][0]["event"], "gap");
        let status = lab.record().client(NodeId(1)).unwrap().delivery_status().unwrap();
        assert_eq!(status.gaps, counted);
    }
}

#[test]
fn reads_and_streams_replay_the_history_from_a_time() {
    let lab = lab();
    let _node = serve(&lab, "--limit messages-max=32 --data-dir data");
    lab.send_many(1, 2_000);
    let expected = Vec::from_iter((1..=2_000).map(|number| Value::from(format!("1.{number}"))));

    let (mut cursor, mut ids) = (String::new(), Vec::new());
    while ids.len() < expected.len() {
        let read = ask(&lab, "POST /v1/reads?from=2020-01-01T00:00:00+01:00", &cursor, 200);
        ids.extend(read["items"].as_array().unwrap().iter().map(|item| item["id"].clone()));
        cursor = read["cursor"].to_string();
    }
    assert_eq!(ids, expected);

    let mut stream = Lines::of(open(&lab, "GET /v1/messages?from=1h", AUTHORIZED, ""));
    assert_eq!(next_event(&mut stream)["id"], "1.1");
    ask(&lab, "GET /v1/messages?from=2999-01-01", "", 422);

    // Only a stream without `from` begins with memory.
    let first = |request| next_event(&mut Lines::of(open(&lab, request, AUTHORIZED, "")));
    assert_eq!(first("GET /v1/messages")["event"], "gap");
    assert_eq!(first("GET /v1/messages?from=start")["id"], "1.1");
    assert_eq!(ask(&lab, "POST /v1/reads", "null", 200)["items"][0]["id"], "1.1");

    for from in ["-1h", "1577836800", "@1577836800", "%401577836800.5"] {
        assert_eq!(
            ask(&lab, &format!("POST /v1/reads?from={from}"), "", 200)["items"][0]["id"],
            "1.1"
        );
    }
    ask(&lab, "POST /v1/reads?from=1577836800000", "", 422);
}
