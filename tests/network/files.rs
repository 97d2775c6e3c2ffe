//! Binary and large messages: `send-message --file`, `get-messages --output`, and the commands that
//! show such messages.
//!
//! A `Client` is a client of a node's control port. The
//! last argument of its `send` says whether to keep waiting for a busy node.

use std::assert_matches;
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::thread;

use gossip_node::control::Token;
use gossip_node::control::client::{Client, SendError};
use gossip_protocol::{MESSAGE_BYTES_MAX, Refused};
use rustix::process::Signal;
use serde_json::Value;

use crate::harness::{Lab, Lines, TEST_TIMEOUT, finish, path_to_program, signal};

/// How many copies of a message a node may send on each link.
const RELAYS: u8 = 1;

/// Writes a file of bytes that are neither UTF-8 nor periodic, and returns them.
pub(crate) fn binary_file(lab: &Lab, name: &str, bytes: usize) -> Vec<u8> {
    let mut payload = vec![0; bytes];
    blake3::Hasher::new().update(name.as_bytes()).finalize_xof().fill(&mut payload);
    payload[0] = 0xff;
    fs::write(lab.directory().join(name), &payload).unwrap();
    payload
}

fn read(lab: &Lab, name: &str) -> Vec<u8> {
    fs::read(lab.directory().join(name)).unwrap()
}

#[test]
fn largest_file_arrives_intact() {
    let lab = Lab::new();
    lab.start(&format!("circular -n 2 --limit text-bytes-max={MESSAGE_BYTES_MAX}"));
    let payload = binary_file(&lab, "sent", MESSAGE_BYTES_MAX);
    assert_eq!(lab.ok("send-message 1 --file sent"), "1.1\n");
    lab.ok("wait-message last --timeout 60s");
    lab.ok("get-messages 2 --id 1.1 --output got --keep-unread");
    assert!(read(&lab, "got") == payload);

    for args in ["get-messages 2", "trace-message last", "trace-message last --dot -"] {
        let shown = lab.ok(args);
        assert!(shown.len() < 10_000 && shown.contains("16777216 bytes"), "{args}: {shown}");
    }
    // JSON gives the full size, and marks its `text` as not being the whole payload.
    let trace = &lab.json("trace-message 1.1")["traces"][0];
    for reply in [&lab.json("get-messages 2")["messages"][0], trace] {
        assert_eq!(reply["payload_bytes"], MESSAGE_BYTES_MAX);
        assert_eq!(reply["text_exact"], false);
    }
    // The trace's lower bound on the bytes sent must be based on the full size too.
    let lower_bound = trace["figures"]["bytes"]["floor"].as_f64().unwrap();
    assert!(lower_bound > MESSAGE_BYTES_MAX as f64, "{}", trace["figures"]["bytes"]);

    // `last` must find the newest message even after a large one, which fills a page of results by
    // itself.
    lab.ok("send-message 1 apple");
    assert_eq!(lab.json("wait-message last --timeout 60s")["id"], "1.2");
}

#[test]
fn stdin_and_stdout_carry_any_bytes() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    for (index, payload) in [&b"\n"[..], b"a\r\n\0\xfe\n\n", b"\xef\xbb\xbfb\n"].iter().enumerate()
    {
        fs::write(lab.directory().join("sent"), payload).unwrap();
        let stdin = File::open(lab.directory().join("sent")).unwrap();
        let sent = lab.command("send-message 1 --file -").stdin(stdin).spawn().unwrap();
        assert_eq!(finish(sent).ok("--file -"), format!("1.{}\n", index + 1));
        lab.ok("wait-message last --timeout 60s");
        let got = lab.command("get-messages 2 unread --output -").output().unwrap();
        assert_eq!((got.status.code(), &got.stdout[..]), (Some(0), *payload));
    }
}

#[test]
fn rejects_unsendable_files_early() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    // This file is sparse, and far too large to read.
    File::create(lab.directory().join("huge")).unwrap().set_len(1 << 40).unwrap();
    // This one is a byte over the default limit of 4 MiB.
    File::create(lab.directory().join("over")).unwrap().set_len((4 << 20) + 1).unwrap();
    for name in ["huge", "over", "/dev/zero"] {
        let error = lab.fails(&format!("send-message 1 --file {name}"));
        assert!(error.contains("4194304") && error.contains("text-bytes-max"), "{error}");
    }
    let endless = File::open("/dev/zero").unwrap();
    finish(lab.command("send-message 1 --file -").stdin(endless).spawn().unwrap())
        .fails("endless stdin");

    File::create(lab.directory().join("empty")).unwrap();
    // `state` is a directory.
    for name in ["empty", "missing", "state"] {
        assert!(lab.run(&format!("send-message 1 --file {name}")).fails_usage(name).contains(name));
    }
    lab.run("send-message 1 --file -").fails_usage("empty stdin");
    lab.run("send-message 1 apple --file over").fails_usage("two messages");
    let counters = &lab.json("show-network")["nodes"][0]["status"]["counters"];
    // The node refused the three large files and the endless stdin.
    assert_eq!((&counters["accepted"], &counters["limit_text_refused"]), (&0.into(), &4.into()));
}

#[test]
#[ignore = "needs Linux and script"]
fn output_protects_files_and_terminals() {
    let lab = Lab::new();
    lab.start("circular -n 2");

    // No failed command may change this file or leave another behind.
    fs::write(lab.directory().join("kept"), "an older and longer file").unwrap();
    lab.fails("get-messages 1 --output kept");
    let payload = binary_file(&lab, "sent", 9);
    lab.ok("send-message 1 apple");
    lab.ok("send-message 1 --file sent");
    for args in ["--output kept", "--id 1.3 --output kept", "--id 1.1 --output missing/file"] {
        lab.fails(&format!("get-messages 1 {args}"));
    }
    lab.fails("get-messages 1 --id 1.1 --output /dev/full");
    let mut limited = lab.tool("bash");
    limited.args(["-c", "ulimit -f 0; gossip get-messages 1 --id 1.1 --output kept"]);
    finish(limited.env("PATH", path_to_program()).spawn().unwrap()).fails("a file size limit of 0");
    assert_eq!(fs::read_dir(lab.directory()).unwrap().count(), 3, "state, sent and kept");
    lab.run("get-messages 1 --id 1.1 --output - --json").fails_usage("two results on stdout");

    // A terminal gets text, but no binary payload.
    let in_terminal = |id: &str| {
        let args = format!("gossip get-messages 1 --keep-unread --id {id} --output -");
        let mut terminal = lab.tool("script");
        terminal.args(["-qec", &args, "/dev/null"]).env("PATH", path_to_program());
        finish(terminal.spawn().unwrap())
    };
    assert_eq!(in_terminal("1.1").ok("a text message on a terminal"), "apple");
    assert_eq!(in_terminal("1.2").code, Some(2));

    // Nothing so far has changed the file or marked a message as read.
    assert_eq!(read(&lab, "kept"), b"an older and longer file");
    assert_eq!(lab.json("get-messages 1 read")["messages"], Value::Array(Vec::new()));

    // A successful command replaces the file and marks the message as read. It writes through a
    // symbolic link.
    symlink("kept", lab.directory().join("link")).unwrap();
    assert_eq!(lab.json("get-messages 1 --id last --output link")["messages"][0]["id"], "1.2");
    assert_eq!(read(&lab, "kept"), payload);
    assert_eq!(lab.json("get-messages 1 read")["messages"][0]["id"], "1.2");
}

#[test]
fn watchers_get_whole_large_text() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    // Longer than a frame of the control port.
    let text = "banana ".repeat(160_000);
    fs::write(lab.directory().join("sent"), &text).unwrap();
    let mut watch = lab.command("watch-network --json --kind message --node 2").spawn().unwrap();
    let mut stderr = Lines::of(watch.stderr.take().unwrap());
    stderr.next("watch-network's startup message");
    let mut lines = Lines::of(watch.stdout.take().unwrap());
    lab.ok("send-message 1 --file sent");

    let event: Value = serde_json::from_str(&lines.next("the delivery")).unwrap();
    assert!(event["text"] == text && event["text_exact"] == true);
    signal(watch.id().try_into().unwrap(), Signal::INT);
    finish(watch).ok("watch-network");
}

/// A node takes only four large payloads at a time. Twelve concurrent clients must all be served,
/// even after each has had an oversized payload refused.
#[test]
fn queues_clients_beyond_the_limit() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    let record = lab.record();
    thread::scope(|scope| {
        for number in 0..12 {
            let (addr, token) = (record.nodes[0].addr, Token::of(&record.key));
            scope.spawn(move || {
                let mut client = Client::connect(addr, &token, TEST_TIMEOUT).unwrap();
                let refused = client.send(&vec![0; 5 << 20], RELAYS, &mut || true);
                assert_matches!(refused, Err(SendError::Refused(Refused::TooLong { .. })));
                let payload = vec![number; 200_000];
                let id = client.send(&payload, RELAYS, &mut || true).unwrap();
                assert!(client.payload(id).unwrap() == Some(payload));
            });
        }
    });
}
