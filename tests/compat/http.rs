//! A client of the HTTP API, and the cursors and data directories that releases stored beside it.

use std::fs::{self, File};

use flate2::read::GzDecoder;
use minreq::{Method, Request, Response};
use serde_json::{Value, json};

use crate::data_dir::unpack_directory;
use crate::harness::{Lab, Lines, TEST_TIMEOUT, finish};

/// `stored/README.md` describes these.
const DATABASE: &[u8] = include_bytes!("stored/data-dir-e09dd798.redb.gz");
const CURSOR: &str = include_str!("stored/http-cursor-e09dd798.json");
const DATABASE_0_1_9: &[u8] = include_bytes!("stored/data-dir-4b124732.redb.gz");
const CURSOR_0_1_9: &str = include_str!("stored/http-cursor-4b124732.json");
const CURSOR_FILE_0_1_9: &str = include_str!("stored/cursor-4b124732.json");
const DATABASE_0_2_0: &[u8] = include_bytes!("stored/data-dir-54e73e1d.redb.gz");
const CURSOR_0_2_0: &str = include_str!("stored/http-cursor-54e73e1d.json");
const CURSOR_FILE_0_2_0: &str = include_str!("stored/cursor-54e73e1d.json");
const CURSOR_0_3_0: &str = include_str!("stored/http-cursor-fb6ab70c.json");
const CURSOR_FILE_0_3_0: &str = include_str!("stored/cursor-fb6ab70c.json");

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

/// Runs node 7 on a copy of a database, and calls `check` with a function that asks its API.
fn with_stored_node(database: &[u8], check: impl FnOnce(&Lab, &dyn Fn(&str, &str) -> Value)) {
    let lab = Lab::new();
    let path = lab.directory().join("data");
    fs::create_dir(&path).unwrap();
    File::create(path.join("gossip-format-1")).unwrap();
    let mut file = File::create(path.join("gossip.redb")).unwrap();
    std::io::copy(&mut GzDecoder::new(database), &mut file).unwrap();
    with_node(&lab, check);
}

/// Like [`with_stored_node`], for the lab's directory `data`.
fn with_node(lab: &Lab, check: impl FnOnce(&Lab, &dyn Fn(&str, &str) -> Value)) {
    // The key of the directories that remember theirs.
    let key = lab.directory().join("node.key");
    lab.ok("new-key node.key");
    fs::write(key, "01".repeat(32)).unwrap();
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

    check(lab, &|line, body| request(lab, port, line, body).json().unwrap());
    lab.ok("stop-network");
    finish(node).ok("run-node");
}

fn texts(items: &Value) -> Value {
    items.as_array().unwrap().iter().map(|item| item["text"].clone()).collect()
}

#[test]
#[ignore = "slow"]
fn cursor_values_and_saved_tags_survive_an_upgrade() {
    with_stored_node(DATABASE, |_, ask| {
        let tags = &ask("GET /v1/members", "")["members"][0]["tags"];
        assert_eq!(*tags, json!({"zone": "b", "rack": "1"}));
        assert_eq!(texts(&ask("GET /v1/retained", "")["retained_values"]), json!(["red"]));
        assert_eq!(texts(&ask("POST /v1/reads", CURSOR)["items"]), json!(["pear", "plum"]));
    });
}

#[test]
#[ignore = "slow"]
fn cursors_of_0_1_9_resume_in_its_data_directory() {
    with_stored_node(DATABASE_0_1_9, |lab, ask| {
        let all = json!(["red", "apple", "pear", "plum", "quince"]);
        assert_eq!(texts(&ask("POST /v1/reads", "null")["items"]), all);
        assert_eq!(texts(&ask("GET /v1/retained", "")["retained_values"]), json!(["red"]));
        assert_eq!(texts(&ask("POST /v1/reads", CURSOR_0_1_9)["items"]), json!(["quince"]));

        fs::write(lab.directory().join("cursor"), CURSOR_FILE_0_1_9).unwrap();
        let next = lab.json("follow-messages 7 --topic fruit --cursor cursor -n 1");
        assert_eq!(next["text"], "pear");
    });
}

#[test]
#[ignore = "slow"]
fn cursors_of_0_2_0_resume_in_its_data_directory() {
    with_stored_node(DATABASE_0_2_0, |lab, ask| {
        assert_eq!(ask("GET /v1/members", "")["members"][0]["tags"]["zone"], "b");
        assert_eq!(texts(&ask("GET /v1/retained", "")["retained_values"]), json!(["red"]));
        assert_eq!(texts(&ask("POST /v1/reads", CURSOR_0_2_0)["items"]), json!(["quince"]));

        fs::write(lab.directory().join("cursor"), CURSOR_FILE_0_2_0).unwrap();
        let output = lab.ok("follow-messages 7 --topic-prefix fru --cursor cursor -n 2 --json");
        let items: Vec<Value> =
            output.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        // `quince` has evicted one more message since the cursor's gap.
        let (gaps, messages): (Vec<_>, Vec<_>) =
            items.into_iter().partition(|it| it["event"] == "gap");
        assert_eq!(Vec::from_iter(gaps.iter().map(|gap| &gap["count"])), [1]);
        assert_eq!(texts(&messages.into()), json!(["pear", "plum"]));
    });
}

#[test]
#[ignore = "slow"]
fn cursors_of_0_3_0_resume_in_its_data_directory() {
    let lab = Lab::new();
    unpack_directory(&lab, "data-dir-fb6ab70c");
    with_node(&lab, |lab, ask| {
        assert_eq!(ask("GET /v1/members", "")["members"][0]["tags"]["zone"], "b");
        assert_eq!(texts(&ask("POST /v1/reads", CURSOR_0_3_0)["items"]), json!(["plum"]));

        fs::write(lab.directory().join("cursor"), CURSOR_FILE_0_3_0).unwrap();
        let next = lab.json("follow-messages 7 --topic fruit --cursor cursor -n 1");
        assert_eq!(next["text"], "pear");
    });
}
