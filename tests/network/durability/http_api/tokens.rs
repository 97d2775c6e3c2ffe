//! Several tokens, and their change under a running node.

use std::fs;

use super::{answer, ask_with, lab, next_event, open, serve};
use crate::harness::{Lab, Lines, wait_for};

const OLD: &str = "0123456789abcdef";
const NEW: &str = "the token that replaces it";

fn write_tokens(lab: &Lab, text: &str) {
    fs::write(lab.directory().join("token"), text).unwrap();
}

fn status(lab: &Lab, token: &str) -> u16 {
    ask_with(lab, "POST /v1/lines", &format!("Authorization: Bearer {token}"), "line").0
}

#[test]
fn a_token_changes_without_a_refusal() {
    let lab = lab();
    let _node = serve(&lab, "");
    assert_eq!([status(&lab, OLD), status(&lab, NEW)], [200, 401]);

    write_tokens(&lab, &format!("{OLD}\n{NEW}\n"));
    wait_for("the new token to work", || {
        assert_eq!(status(&lab, OLD), 200);
        status(&lab, NEW) == 200
    });

    write_tokens(&lab, NEW);
    wait_for("the old token to be refused", || {
        assert_eq!(status(&lab, NEW), 200);
        status(&lab, OLD) == 401
    });
}

#[test]
fn reads_end_with_their_token_and_a_send_gets_its_answer() {
    let lab = lab();
    let mut node = serve(&lab, "");
    let mut reload = |text: &str| {
        node.log.forget();
        write_tokens(&lab, text);
        node.log.until("the reload", |line| line.contains("changed the API tokens"));
    };
    let request =
        |line, token, body| open(&lab, line, &format!("Authorization: Bearer {token}"), body);
    reload(&format!("{OLD}\n{NEW}\n"));
    // This member lets the send begin, but cannot confirm it.
    let peer = format!("--peer 1@{}", super::addr(&lab, 1));
    let _too_small = super::start(&lab, 2, &format!("2 {peer} --limit text-bytes-max=1"));

    let poll = request("POST /v1/reads?topic=secret&timeout=5min", OLD, "");
    let send = request("POST /v1/messages?replicas=1&timeout=5min", OLD, "before");
    let [mut revoked, mut kept] =
        [OLD, NEW].map(|it| Lines::of(request("GET /v1/messages", it, "")));
    for stream in [&mut revoked, &mut kept] {
        assert_eq!(next_event(stream)["text"], "before");
    }

    reload(NEW);
    lab.ok("send-message 1 --topic secret hunter2");
    assert_eq!(next_event(&mut kept)["text"], "hunter2");
    let rest = revoked.rest();
    assert!(rest.iter().all(|line| !line.contains("hunter2") && line.trim() != "0"), "{rest:?}");
    assert!(!std::io::read_to_string(poll).unwrap_or_default().contains("hunter2"));

    let _replica = super::start(&lab, 3, &format!("3 {peer}"));
    assert_eq!(answer(send).0, 200);
}

#[test]
#[ignore = "slow"]
fn an_unusable_file_leaves_the_tokens_in_force() {
    let lab = lab();
    let mut node = serve(&lab, "");
    let key = fs::read_to_string(lab.directory().join("my.key")).unwrap();
    assert_eq!(status(&lab, OLD), 200);

    for text in [format!("{NEW}\nshort"), String::new(), format!("{NEW}\n{key}")] {
        write_tokens(&lab, &text);
        let error = node.log.until("an error", |line| line.contains("API token in"));
        assert!(!error.contains(NEW) && !error.contains(key.trim()), "{error}");
        assert_eq!([OLD, NEW, key.trim()].map(|token| status(&lab, token)), [200, 401, 401]);
    }

    write_tokens(&lab, NEW);
    wait_for("the corrected file to be read", || status(&lab, NEW) == 200);
}
