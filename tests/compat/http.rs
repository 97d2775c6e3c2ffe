//! A client of the HTTP API, and what one stored under release 0.1.3.

use std::fs::{self, File};

use flate2::read::GzDecoder;
use minreq::{Method, Request, Response};
use serde_json::{Value, json};

use crate::harness::{Lab, Lines, TEST_TIMEOUT, finish};

/// `stored/README.md` describes these two.
const DATABASE: &[u8] = include_bytes!("stored/data-dir-e09dd798.redb.gz");
const CURSOR: &str = include_str!("stored/http-cursor-e09dd798.json");

/// Sends a request such as `GET /v1/members`, with the token in the lab's `api.token`.
pub(crate) fn request(lab: &Lab, port: u16, line: &str, body: &str) -> Response {
    let (method, target) = line.split_once(' ').unwrap();
    let token = fs::read_to_string(lab.directory().join("api.token")).unwrap();
    Request::new(Method::Custom(method.into()), format!("http://127.0.0.1:{port}{target}"))
        .with_header("Authorization", format!("Bearer {}", token.trim()))
        .with_body(body)
        .with_timeout(TEST_TIMEOUT.as_secs())
        .send()
        .unwrap()
}

#[test]
#[ignore = "slow"]
fn cursor_values_and_saved_tags_survive_an_upgrade() {
    let lab = Lab::new();
    let path = lab.directory().join("data");
    fs::create_dir(&path).unwrap();
    File::create(path.join("gossip-format-1")).unwrap();
    let mut database = File::create(path.join("gossip.redb")).unwrap();
    std::io::copy(&mut GzDecoder::new(DATABASE), &mut database).unwrap();
    lab.ok("new-key node.key");
    lab.ok("new-key api.token");
    let port = lab.ports_origin() + 2;
    let line = format!(
        "run-node 7 --listen 127.0.0.1:{} --key-file node.key --data-dir data --events off \
         --api {port} --api-token-file api.token --tag zone=a --tag role=db --tag rack=1",
        lab.ports_origin() + 1
    );
    let mut node = lab.command(&line).spawn().unwrap();
    let mut log = Lines::of(node.stderr.take().unwrap());
    log.next("the node to start");
    lab.ok("check-node --caught-up --timeout 40s");

    let ask = |line, body| request(&lab, port, line, body).json::<Value>().unwrap();
    let texts = |items: &Value| -> Value {
        items.as_array().unwrap().iter().map(|item| item["text"].clone()).collect()
    };
    assert_eq!(ask("GET /v1/members", "")["members"][0]["tags"], json!({"zone": "b", "rack": "1"}));
    assert_eq!(texts(&ask("GET /v1/retained", "")["retained_values"]), json!(["red"]));
    assert_eq!(texts(&ask("POST /v1/reads", CURSOR)["items"]), json!(["pear", "plum"]));
    lab.ok("stop-network");
    finish(node).ok("run-node");
}
