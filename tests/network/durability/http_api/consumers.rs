//! `POST /v1/reads?consumer=`, and the routes under `/v1/consumers`.

use std::fs;
use std::ops::RangeInclusive;

use serde_json::{Value, json};

use super::{API, AUTHORIZED, NodeProcess, addr, answer, ask, lab, open, serve};
use crate::follow::{followed, send_numbers, texts};
use crate::harness::{Lab, finish, wait_for};

const READ: &str = "POST /v1/reads?topic=orders&consumer=billing";

/// Starts a node that has caught up, and has orders 1 to 3 as the messages 1.1 to 1.3.
fn serve_orders(lab: &Lab) -> NodeProcess {
    let node = serve(lab, "--data-dir data --timing discovery-time=100ms");
    lab.ok("check-node 1 --caught-up --timeout 60s");
    send(lab, 1..=3);
    node
}

fn send(lab: &Lab, orders: RangeInclusive<u32>) {
    send_numbers(lab, "1 --topic orders", orders);
}

/// Reads for `billing` with the cursor of an earlier response, if there is one.
#[track_caller]
fn read(lab: &Lab, query: &str, earlier: Option<&Value>) -> Value {
    let cursor = earlier.map(|it| it["cursor"].to_string()).unwrap_or_default();
    ask(lab, &format!("{READ}&{query}"), &cursor, 200)
}

/// Like [`read`], but expects to get items.
#[track_caller]
fn work(lab: &Lab, earlier: Option<&Value>) -> Value {
    let response = read(lab, "timeout=50s", earlier);
    assert_eq!(response["state"], "active", "{response}");
    response
}

fn orders(response: &Value) -> Vec<&str> {
    texts(response["items"].as_array().unwrap())
}

fn listed(lab: &Lab) -> Value {
    ask(lab, "GET /v1/consumers", "", 200)["consumers"][0].clone()
}

#[test]
fn only_posting_its_cursor_acknowledges_a_batch() {
    let lab = lab();
    let _node = serve_orders(&lab);

    let first = work(&lab, None);
    assert_eq!(orders(&first), ["1", "2", "3"]);
    assert_eq!(listed(&lab)["lag_messages"], 3);

    send(&lab, 4..=5);
    let second = work(&lab, Some(&first));
    assert_eq!(orders(&second), ["4", "5"]);
    assert_eq!(listed(&lab)["lag_messages"], 2);

    // The client has lost that response, and asks again.
    assert_eq!(orders(&work(&lab, Some(&first))), ["4", "5"]);

    assert!(orders(&read(&lab, "timeout=50ms", Some(&second))).is_empty());
    assert_eq!(listed(&lab)["lag_messages"], 0);
    // An old cursor does not rewind the consumer.
    assert!(orders(&read(&lab, "timeout=50ms", Some(&first))).is_empty());
}

#[test]
#[ignore = "needs python3"]
fn documented_consumer_resumes_from_its_cursor() {
    let lab = lab();
    let _node = serve(&lab, "--timing discovery-time=100ms");
    lab.ok("check-node 1 --caught-up --timeout 60s");
    fs::write(lab.directory().join("api.token"), "0123456789abcdef\n").unwrap();

    // The next run need not wait a minute for the lease of the one that was killed.
    let page = include_str!("../../../../docs/embed/http-api.md");
    let script = page.split("```python\n").nth(1).unwrap().split("```").next().unwrap();
    let script = script.replace("127.0.0.1:7080", &addr(&lab, API));
    let script = script.replace("consumer=billing", "consumer=billing&lease=5s");

    for text in ["apple", "banana"] {
        ask(&lab, "POST /v1/messages?topic=orders", text, 200);
        let mut worker = lab.tool("python3").args(["-c", &script]).spawn().unwrap();
        wait_for("the acknowledgement", || listed(&lab)["lag_messages"] == 0);
        worker.kill().unwrap();

        let printed = finish(worker).stdout;
        assert!(printed.lines().count() == 1 && printed.contains(text), "{printed}");
    }
}

/// A read without a cursor is a new worker, which begins when the lease of the first has ended.
#[test]
#[ignore = "slow"]
fn read_without_the_cursor_repeats_the_last_batch() {
    let lab = lab();
    let _node = serve_orders(&lab);
    let first = work(&lab, None);
    send(&lab, 4..=5);
    assert_eq!(orders(&read(&lab, "timeout=50s&lease=5s", Some(&first))), ["4", "5"]);

    assert_eq!(orders(&work(&lab, None)), ["4", "5"]);
}

#[test]
fn second_worker_stands_by_until_the_first_leaves() {
    let lab = lab();
    let _node = serve_orders(&lab);
    let first = read(&lab, "timeout=50s&lease=5min", None);
    assert_eq!(orders(&first), ["1", "2", "3"]);
    send(&lab, 4..=5);

    let standby = read(&lab, "timeout=100ms", None);
    assert_eq!((&standby["state"], &standby["items"]), (&json!("standby"), &json!([])));
    let waiting =
        open(&lab, &format!("{READ}&timeout=50s"), AUTHORIZED, standby["cursor"].to_string());
    wait_for("two workers", || listed(&lab)["workers"][1]["state"] == "standby");
    assert_eq!(listed(&lab)["workers"].as_array().unwrap().len(), 2);

    assert!(orders(&read(&lab, "leave=true", Some(&first))).is_empty());
    let (status, second) = answer(waiting);
    assert_eq!((status, &second["state"]), (200, &json!("active")), "{second}");
    assert_eq!(orders(&second), ["4", "5"]);

    // The command continues the same consumer.
    read(&lab, "leave=true", Some(&second));
    send(&lab, 6..=6);
    assert_eq!(texts(&followed(&lab, "1 --topic orders --consumer billing --until now")), ["6"]);
}

#[test]
fn cursor_from_before_a_reset_does_not_count() {
    let lab = lab();
    let _node = serve_orders(&lab);
    let stale = work(&lab, None);

    let reset = ask(&lab, "POST /v1/consumers/reset?consumer=billing&to=start", "", 200);
    assert_eq!(reset["lag_after"]["lag_messages"], 3);
    let fresh = work(&lab, Some(&stale));
    assert_eq!(orders(&fresh), ["1", "2", "3"]);

    read(&lab, "leave=true", Some(&fresh));
    assert_eq!(listed(&lab)["lag_messages"], 0);
}

#[test]
fn foreign_cursors_and_other_topics_are_refused() {
    let lab = lab();
    let _node = serve_orders(&lab);
    let own = work(&lab, None)["cursor"].to_string();
    let plain = ask(&lab, "POST /v1/reads?topic=orders", "", 200)["cursor"].to_string();

    for (line, body, status) in [
        (READ, &*plain, 422),
        ("POST /v1/reads?topic=orders&consumer=shipping", &own, 422),
        ("POST /v1/reads?topic=logs&consumer=billing", &own, 422),
        ("POST /v1/reads?topic=logs&consumer=billing", "", 409),
        ("POST /v1/reads?topic=orders&leave=true", &plain, 422),
        ("POST /v1/messages?topic=$consumer/billing", "text", 422),
        ("POST /v1/messages?topic=$consumer/billing&retain=true", "text", 422),
        ("DELETE /v1/retained?topic=$consumer/billing", "", 422),
    ] {
        assert!(ask(&lab, line, body, status)["next"].is_string());
    }

    let consumers = ask(&lab, "GET /v1/consumers", "", 200)["consumers"].take();
    assert_eq!(consumers.as_array().unwrap().len(), 1, "{consumers}");
    assert_eq!(consumers[0]["lag_messages"], 3);
}

#[test]
fn routes_list_skip_reset_and_remove() {
    let lab = lab();
    let _node = serve_orders(&lab);
    let empty = ask(&lab, "GET /v1/consumers", "", 200);
    assert_eq!((&empty["consumers"], &empty["caught_up"]), (&json!([]), &json!(true)));

    let first = read(&lab, "from=now&timeout=100ms", None);
    assert!(orders(&first).is_empty());
    let reset = ask(&lab, "POST /v1/consumers/reset?consumer=billing&to=1h", "", 200);
    assert_eq!([&reset["lag_before"]["lag_messages"], &reset["lag_after"]["lag_messages"]], [0, 3]);
    let skip = ask(&lab, "POST /v1/consumers/skip?consumer=billing&id=1.1", "", 200);
    assert_eq!(skip["lag_after"]["oldest_id"], "1.2");

    let second = work(&lab, Some(&first));
    assert_eq!(orders(&second), ["2", "3"]);
    let billing = listed(&lab);
    assert_eq!([&billing["name"], &billing["workers"][0]["state"]], ["billing", "active"]);

    for (line, status) in [
        ("DELETE /v1/consumers?consumer=billing", 409),
        ("DELETE /v1/consumers?consumer=other", 404),
        ("DELETE /v1/consumers", 422),
        ("POST /v1/consumers/reset?consumer=other&to=now", 404),
        ("POST /v1/consumers/reset?consumer=billing", 422),
        ("POST /v1/consumers/reset?consumer=billing&to=retained", 422),
        ("POST /v1/consumers/skip?consumer=billing&id=7.1", 409),
        ("POST /v1/consumers/skip?consumer=billing", 422),
    ] {
        assert!(ask(&lab, line, "", status)["next"].is_string());
    }

    read(&lab, "leave=true", Some(&second));
    wait_for("the worker to leave", || listed(&lab)["workers"] == json!([]));
    ask(&lab, "DELETE /v1/consumers?consumer=billing", "", 200);
    assert_eq!(listed(&lab), Value::Null);
}
