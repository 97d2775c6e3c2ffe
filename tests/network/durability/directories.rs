//! What a data directory preserves across restarts, and which directories a node refuses to open.
//!
//! In `start(&lab, 1, "2 --data-dir data")`, the 1 selects a port and the 2 is the node's number.
//! In a command, `local` names the only running node.

use std::assert_matches;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use gossip_node::control::client::SendError;
use gossip_node::control::{Request, Response};
use gossip_protocol::{Item, NodeId, StartAt};

use super::{addr, command_line, connector, lab, start, texts};
use crate::harness::wait_for;

/// The contents of each file below a directory.
pub(super) fn snapshot(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let files = |path: PathBuf| match path.is_dir() {
        true => snapshot(&path),
        false => [(path.clone(), fs::read(path).unwrap())].into(),
    };
    paths.flat_map(files).collect()
}

#[test]
fn restart_restores_state() {
    let lab = lab();
    // No node number is given, so the node draws one and must remember it. The incarnation, which
    // must grow with each start, normally comes from the clock. This one is so high that the next
    // start can exceed it only by reading it from the directory.
    let node = start(&lab, 1, "--data-dir data --incarnation 9000000000000000");
    let number = lab.json("show-network")["nodes"][0]["node"].take();
    lab.ok("send-message local apple");
    assert_eq!(texts(&lab, "local unread"), ["apple"]);
    lab.ok("send-message local banana");
    assert_eq!(node.stop().0, Some(0));

    let _node = start(&lab, 1, "--data-dir data");
    assert_eq!(lab.json("show-network")["nodes"][0]["node"], number);
    assert_eq!(texts(&lab, "local read"), ["apple"]);
    assert_eq!(texts(&lab, "local unread"), ["banana"]);
    let id = lab.ok("send-message local cherry");
    let (short_id, incarnation) = id.trim().split_once('@').unwrap();
    assert_eq!(short_id, format!("{number}.1"));
    assert!(incarnation.parse::<u64>().unwrap() > 9_000_000_000_000_000, "{id}");
}

#[test]
fn persisted_tags_survive_a_crash_and_override_the_options() {
    let lab = lab();
    let options = "1 --data-dir data --tag state=serving --tag canary=yes";
    let node = start(&lab, 1, &format!("{options} --tag release=1"));
    lab.ok("set-tags 1 temporary=yes");
    lab.ok("set-tags 1 state=drained --persist");
    lab.ok("set-tags 1 --remove canary --persist");
    // These tags would fit now, but not after a restart.
    lab.ok("set-tags 1 --remove temporary --remove state --remove release");
    lab.run(&format!("set-tags 1 --persist a={}", "x".repeat(4_090))).fails_usage("large tags");
    drop(node);

    // A run without a table leaves them alone.
    drop(start(&lab, 1, "1 --data-dir data --member-table off"));
    let _node = start(&lab, 1, &format!("{options} --tag release=2"));
    let tags = lab.json("list-members")["members"][0]["tags"].take();
    assert_eq!(tags, serde_json::json!({ "release": "2", "state": "drained" }));
}

#[test]
fn persisting_tags_needs_a_data_directory() {
    let lab = lab();
    let _node = start(&lab, 1, "1 --tag state=serving");
    assert!(lab.fails("set-tags 1 state=drained --persist").contains("--data-dir"));
    assert_eq!(lab.json("list-members")["members"][0]["tags"]["state"], "serving");
}

/// The seed is gone when node 3 restarts, so it must rejoin through the peers that it stored.
#[test]
#[ignore = "slow"]
fn rejoins_through_former_peers() {
    let lab = lab();
    let join = format!("--join {}", addr(&lab, 1));
    let seed = start(&lab, 1, &format!("1 {join}"));
    let _other = start(&lab, 2, &format!("2 {join}"));
    let node = start(&lab, 3, &format!("3 {join} --data-dir data"));
    lab.until("list-peers 3", |it| {
        it["peers"].as_array().unwrap().iter().any(|it| it["node"] == 2 && it["state"] == "alive")
    });
    assert_eq!((seed.stop().0, node.stop().0), (Some(0), Some(0)));

    // Restart on another port, so that node 2 cannot find the node by itself.
    let _node = start(&lab, 4, &format!("3 {join} --data-dir data"));
    lab.ok("send-message 3 apple");
    wait_for("node 2 to receive the message", || texts(&lab, "2 all").contains(&"apple".into()));
}

/// A host image contains a used directory. The error must lead to it, and its advice must work.
#[test]
fn copied_directory_is_named_when_its_number_is_taken() {
    let lab = lab();
    assert_eq!(start(&lab, 1, "--data-dir data").stop().0, Some(0));
    let copy = lab.directory().join("from-image");
    fs::create_dir_all(copy.join("log")).unwrap();
    for (path, contents) in snapshot(&lab.directory().join("data")) {
        fs::write(copy.join(path.file_name().unwrap()), contents).unwrap();
    }
    let _original = start(&lab, 1, "--data-dir data");
    lab.ok("send-message local apple");

    let options = format!("--network clone --data-dir from-image --join {}", addr(&lab, 1));
    let (code, log) = start(&lab, 2, &options).finish();
    assert_eq!(code, Some(1), "{log}");
    assert!(log.contains("from-image"), "{log}");

    fs::remove_dir_all(copy).unwrap();
    let _clone = start(&lab, 2, &options);
    wait_for("the clone to join", || texts(&lab, "local all --network clone") == ["apple"]);
}

/// Evicted messages stay evicted, even if the node restarts with a higher limit.
#[test]
fn eviction_survives_restart() {
    let lab = lab();
    let options = "1 --data-dir data --limit messages-max=100";
    let node = start(&lab, 1, options);
    lab.send_many(1, 1_000);
    assert_eq!(node.stop().0, Some(0));

    let _node = start(&lab, 1, "1 --data-dir data");
    let mut follower =
        connector(&lab)(1).unwrap().follow(None, &StartAt::Memory, Default::default()).unwrap();
    let items = follower.read().unwrap().items;
    assert_matches!(items[0], Item::Gap(gap) if gap.count() == 900, "{:?}", items[0]);
    // One gap for the evicted messages, and the 100 messages that were kept.
    assert_eq!(items.len(), 101);
    // The node itself missed nothing, so it counts no gap.
    assert_eq!(connector(&lab)(1).unwrap().delivery_status().unwrap().gaps, 0);
}

#[test]
fn evicts_expired_messages_at_start() {
    let lab = lab();
    let node = start(&lab, 1, "1 --data-dir data --retention-age 30d");
    lab.ok("send-message 1 apple");
    assert_eq!(node.stop().0, Some(0));
    let node = start(&lab, 1, "1 --data-dir data --retention-age 1ms");
    wait_for("the message to expire", || texts(&lab, "1 all").is_empty());
    assert_eq!(node.stop().0, Some(0));
    let _node = start(&lab, 1, "1 --data-dir data");
    assert!(texts(&lab, "1 all").is_empty());
}

/// Limits the size of a process's files, or lifts the limit if `bytes` is `None`. Writes beyond the
/// limit fail as they do on a full disk.
fn limit_files(pid: i32, bytes: Option<u64>) {
    #[cfg(target_os = "linux")]
    {
        use rustix::process::{Pid, Resource, Rlimit, prlimit};
        prlimit(Pid::from_raw(pid), Resource::Fsize, Rlimit { current: bytes, maximum: None })
            .unwrap();
    }
    #[cfg(not(target_os = "linux"))]
    panic!("limiting process {pid} to {bytes:?} bytes needs prlimit");
}

/// On the line 1-2-3, the disk of node 2 fails and later recovers.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn full_disk_still_relays() {
    let lab = lab();
    let peer = format!("--peer 2@{}", addr(&lab, 2));
    let outer_nodes = [1, 3].map(|host| start(&lab, host, &format!("{host} {peer}")));
    let middle = start(&lab, 2, "2 --data-dir data");
    // Sends from node 2, with a relay limit of 1. `|| true` keeps waiting while the node is busy.
    let send = |text: &str| connector(&lab)(2).unwrap().send(text.as_bytes(), 1, &mut || true);
    send("before").unwrap();

    // The first send discovers the failure, and later ones are refused. Relaying continues.
    limit_files(middle.pid(), Some(1));
    assert_matches!(send("unsaved"), Err(SendError::Storage(_)));
    assert_matches!(send("refused"), Err(SendError::Storage(failure)) if !failure.was_relayed);
    lab.fails("send-message 2 refused");
    lab.ok("send-message 1 relayed");
    wait_for("the relayed message", || texts(&lab, "3 all").contains(&"relayed".into()));

    // Once the disk works again, the node stores what it relayed meanwhile.
    limit_files(middle.pid(), None);
    wait_for("the disk to be retried", || send("after").is_ok());
    drop((middle, outer_nodes));
    let _middle = start(&lab, 2, "2 --data-dir data");
    let mut kept = texts(&lab, "2 all");
    // The message that discovered the failure may or may not have been stored later.
    kept.retain(|text| text != "unsaved");
    assert_eq!(kept, ["before", "relayed", "after"]);
}

/// A send can fail after its message was relayed: if no replica confirms it, or if it cannot be
/// saved. The error must then give the message's id.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn errors_list_ids_of_relayed_messages() {
    let lab = lab();
    let _refusing = start(&lab, 2, "2 --limit text-bytes-max=1");
    let node = start(&lab, 1, &format!("1 --data-dir data --peer 2@{}", addr(&lab, 2)));
    lab.ok("check-node 1 --timeout 60s");
    let failure = |line: &str| {
        let run = lab.run(&format!("send-message 1 {line} --json"));
        assert_eq!(run.code, Some(1), "{run:?}");
        serde_json::from_str::<serde_json::Value>(&run.stderr).unwrap()
    };
    let unconfirmed = failure("apple --replicas 1 --timeout 1s");
    // Once this is saved, so is the first, and only the next write can fail.
    lab.ok("send-message 1 fig");
    limit_files(node.pid(), Some(1));
    let unsaved = failure("pear");
    // This message is refused before it is relayed, so it has no id.
    assert_eq!(failure("plum").get("message_ids"), None);

    let messages = lab.json("get-messages 1 all")["messages"].take();
    assert_eq!(messages.as_array().unwrap().len(), 3);
    for (index, failure) in [(0, unconfirmed), (2, unsaved)] {
        let id = messages[index]["id"].as_str().unwrap();
        assert_eq!(failure["message_ids"], serde_json::json!([id]));
        assert!(format!("{} {}", failure["error"], failure["why"]).contains(id), "{failure}");
    }
}

#[test]
fn rejects_unusable_directory() {
    const EXIT_FAILURE: i32 = 1;
    const EXIT_USAGE: i32 = 2;
    let lab = lab();
    let directory = lab.directory().join("my-data");
    let assert_refused = |node_number: u32, code| {
        let before = snapshot(&directory);
        let run = lab.run(&command_line(&lab, 2, &format!("{node_number} --data-dir my-data")));
        assert_eq!(run.code, Some(code), "{run:?}");
        assert!(run.stderr.contains("my-data"), "{run:?}");
        assert!(snapshot(&directory) == before, "{run:?}");
    };
    let node = start(&lab, 1, "1 --data-dir my-data");
    lab.ok("send-message 1 apple");
    // The directory is in use.
    assert_refused(1, EXIT_FAILURE);
    assert_eq!(node.stop().0, Some(0));
    // The directory belongs to another node number.
    assert_refused(2, EXIT_USAGE);

    let [marker, newer] = ["gossip-format-2", "gossip-format-3"].map(|name| directory.join(name));
    // The format is from a newer release.
    fs::rename(&marker, &newer).unwrap();
    assert_refused(1, EXIT_USAGE);
    fs::rename(&newer, &marker).unwrap();

    // The database is corrupt.
    fs::write(directory.join("gossip.redb"), "damaged").unwrap();
    assert_refused(1, EXIT_USAGE);

    // The directory holds unrelated files.
    fs::remove_dir_all(&directory).unwrap();
    fs::create_dir(&directory).unwrap();
    fs::write(directory.join("notes.txt"), "mine").unwrap();
    assert_refused(1, EXIT_USAGE);
}

/// Node 3 gets a new message first, and then a whole retention of older ones.
#[test]
fn newest_message_and_its_read_mark_survive_history_and_a_restart() {
    let lab = lab();
    let options = "3 --data-dir data --limit messages-max=32 --handover-timeout 1ms";
    let peer = format!("--peer 3@{}", addr(&lab, 3));
    let old = start(&lab, 1, &format!("1 {peer}"));
    lab.send_many(1, 60);
    lab.ok("pause-node 1");
    let node = start(&lab, 3, options);
    let quiet = start(&lab, 2, &format!("2 {peer}"));
    lab.ok("send-message 2 newest --replicas 1 --timeout 60s");
    drop(quiet);
    lab.ok("resume-node 1");
    let mut client = lab.record().client(NodeId(3)).unwrap();
    wait_for(
        "the history",
        || matches!(client.ask(&Request::Status), Ok(Response::Status(status)) if status.known_messages == 61),
    );
    drop(old);
    node.stop();

    let node = start(&lab, 3, options);
    let held = texts(&lab, "3 unread");
    assert!(held.len() == 32 && held.contains(&"newest".into()), "{held:?}");
    node.stop();
    let _node = start(&lab, 3, options);
    assert_eq!(texts(&lab, "3 read"), held);
}
