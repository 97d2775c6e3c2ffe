//! `follow-messages --cursor`: resuming, locking and unusable files.
//!
//! A *follower* is a running `follow-messages`. Its cursor file stores how far it has read the
//! messages of each sender, as an id such as `1.10`: the tenth message of node 1. A *gap* is a
//! range of messages that the follower can no longer get.

use std::fs;
use std::io::Read;
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;

use rustix::process::Signal;

use crate::follow::{Background, followed, parse, send_numbers, texts};
use crate::harness::{Lab, finish, wait_for};

/// A follower is killed during a burst. Its cursor may lag behind what it printed, but must never
/// be ahead. The next follower must continue right after the cursor.
#[test]
fn killed_follower_resumes() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    let mut follower = Background::follow(&lab, "2 --from now --cursor cursor");
    assert!(lab.fails("follow-messages 1 --cursor cursor").contains("another follower"));
    let mut lines = follower.lines();
    let mut sent = 0;
    let cursor = || fs::read_to_string(lab.directory().join("cursor")).unwrap();
    wait_for("the cursor to advance", || {
        // A line counts once the reader has taken a later one.
        sent += 1;
        send_numbers(&lab, "1", sent..=sent);
        cursor().contains("\"id\"")
    });
    send_numbers(&lab, "1", sent + 1..=3_000);
    follower.end(Signal::KILL);
    let printed = lines.rest().len();

    let id = parse(&cursor())["positions"][0]["id"].as_str().unwrap().to_owned();
    let saved: usize = id.strip_prefix("1.").unwrap().parse().unwrap();
    assert!((1..=printed).contains(&saved), "{saved} saved, {printed} printed");
    send_numbers(&lab, "1", 3_001..=3_010);
    // The cursor takes precedence over --from, and is valid at any node.
    let rest = followed(&lab, &format!("1 --from now --cursor cursor -n {}", 3_010 - saved));
    assert_eq!(texts(&rest), Vec::from_iter((saved + 1..=3_010).map(|it| it.to_string())));
    assert_eq!(lab.ok("follow-messages 2 --cursor cursor --timeout 100ms"), "");
}

#[test]
fn says_when_the_cursor_overrides_from() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    send_numbers(&lab, "1", 1..=4);
    let follow = |options: &str| {
        let run = lab.run(&format!("follow-messages 1 --cursor cursor -n 1 --exec cat {options}"));
        (run.stderr.contains("--from"), run.ok(options))
    };

    assert_eq!(follow("--from 1h"), (false, "1".into()));
    assert_eq!(follow("--from 1h"), (true, "2".into()));
    assert_eq!(follow("--from start"), (true, "3".into()));
    assert_eq!(follow(""), (false, "4".into()));

    // The note's advice works.
    fs::remove_file(lab.directory().join("cursor")).unwrap();
    assert_eq!(follow("--from 1h"), (false, "1".into()));
}

/// The reader handles some lines and takes one more. The pipe then still has others.
#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's pipes")]
fn cursor_stays_behind_the_reader_of_a_pipe() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    send_numbers(&lab, "1", 1..=2_000);
    let first = |options: &str| {
        let items = followed(&lab, &format!("1 --cursor cursor {options}"));
        texts(&items)[0].parse::<u32>().unwrap()
    };

    let mut follower = Background::follow(&lab, "1 --cursor cursor");
    let mut stdout = follower.child.stdout.take().unwrap();
    take_lines(&mut stdout, 1_001);
    assert_eq!(follower.end(Signal::TERM), Some(0));

    // `--count` saves all lines that are taken, although their reader has not read again.
    let resumed = first("-n 5");
    assert!((2..=1_001).contains(&resumed), "{resumed}");
    assert_eq!(first("-n 1"), resumed + 5);
}

/// Reads whole lines, and not a byte more.
fn take_lines(reader: &mut impl Read, count: usize) {
    let mut taken = 0;
    while taken < count {
        let mut byte = [0];
        reader.read_exact(&mut byte).unwrap();
        taken += usize::from(byte == *b"\n");
    }
}

/// The number in the first message of a follower that resumes.
fn resumes_at(lab: &Lab) -> usize {
    texts(&followed(lab, "1 --cursor cursor -n 1"))[0].parse().unwrap()
}

/// Starts a follower as Node.js does, with a socket for its output.
fn follow_into_socket(lab: &Lab, options: &str) -> (Background, UnixStream) {
    let (ours, theirs) = UnixStream::pair().unwrap();
    let mut command = lab.command(&format!("follow-messages 1 --cursor cursor --json {options}"));
    (Background::of(command.stdout(OwnedFd::from(theirs)).spawn().unwrap(), "following"), ours)
}

/// The follower is stopped first, or its reader leaves first and so discards the backlog.
#[test]
fn cursor_stays_behind_the_reader_of_a_socket() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    send_numbers(&lab, "1", 1..=5_000);

    for is_stopped in [true, false] {
        let (follower, mut socket) = follow_into_socket(&lab, "");
        take_lines(&mut socket, 3_000);
        if is_stopped {
            assert_eq!(follower.end(Signal::TERM), Some(0));
        } else {
            drop(socket);
            finish(follower.child);
        }

        let resumed = resumes_at(&lab);
        assert!((2..=3_001).contains(&resumed), "{resumed}");
        fs::remove_file(lab.directory().join("cursor")).unwrap();
    }
}

#[test]
fn count_saves_all_that_the_reader_of_a_socket_takes() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    send_numbers(&lab, "1", 1..=4);

    let (follower, mut socket) = follow_into_socket(&lab, "-n 3");
    take_lines(&mut socket, 3);
    finish(follower.child).ok("--count");
    assert_eq!(resumes_at(&lab), 4);
}

/// All lines fit the pipe. Its reader takes two and leaves, as `head` does.
#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's pipes")]
fn count_saves_no_line_that_its_reader_has_left() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    send_numbers(&lab, "1", 1..=11);

    let mut follower = Background::follow(&lab, "1 --cursor cursor -n 10");
    take_lines(&mut follower.child.stdout.take().unwrap(), 2);
    finish(follower.child).ok("--count");
    assert!(resumes_at(&lab) <= 3);
}

/// The reader takes some lines, and then waits for the follower to exit.
#[test]
#[ignore = "slow"]
#[cfg(all(target_os = "linux", not(feature = "portable")))]
fn count_gives_up_on_a_reader_that_has_stalled() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    send_numbers(&lab, "1", 1..=11);

    let mut follower = Background::follow(&lab, "1 --cursor cursor -n 10");
    let mut stdout = follower.child.stdout.take().unwrap();
    take_lines(&mut stdout, 2);
    finish(follower.child).ok("--count");
    assert_eq!(resumes_at(&lab), 3);
}

#[test]
fn refuses_a_cursor_for_a_network_connection() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();

    let mut command = lab.command("follow-messages 1 --cursor cursor");
    assert_eq!(finish(command.stdout(OwnedFd::from(stream)).spawn().unwrap()).code, Some(2));
    assert!(!lab.directory().join("cursor").exists());
}

/// Node 2 evicts the two messages of node 1, so each follower's last item of that sender is a gap.
/// One follower stops in the middle of that batch, and the other keeps running.
#[test]
fn gap_hides_nothing_of_a_recreated_network() {
    let lab = Lab::new();
    lab.start("circular -n 2 --limit messages-max=32");
    send_numbers(&lab, "1 --replicas 1", 1..=2);
    send_numbers(&lab, "2 --replicas 1", 1..=40);
    wait_for("the eviction", || texts(&followed(&lab, "1 -n 1"))[..2] == ["GAP"; 2]);
    followed(&lab, "1 --cursor cursor -n 1");
    let mut running = Background::follow(&lab, "1");
    let mut lines = running.lines();
    lines.until("the last message", |line| parse(line)["text"] == "40");

    lab.ok("stop-network");
    lab.start("circular -n 2");
    lab.ok("send-message 1 new");
    assert_eq!(texts(&followed(&lab, "1 --cursor cursor -n 1")), ["new"]);
    assert_eq!(parse(&lines.next("the new message"))["text"], "new");
    running.end(Signal::KILL);
}

/// The node keeps 1,000 messages, so 1,800 messages on topic `b` evict many of the first 900. The
/// cursor has already moved past those, so a follower of topic `a` must see no gap.
#[test]
fn other_topics_cause_no_gap() {
    let lab = Lab::new();
    lab.start("circular -n 1 --limit messages-max=1000");
    let arguments = "1 --topic a --cursor cursor";
    let follower = Background::follow(&lab, arguments);
    send_numbers(&lab, "1 --topic b", 1..=900);
    wait_for("the cursor to skip the other topic's messages", || {
        fs::read_to_string(lab.directory().join("cursor")).unwrap().contains("\"1.900\"")
    });
    follower.end(Signal::KILL);
    send_numbers(&lab, "1 --topic b", 1..=900);
    lab.ok("send-message 1 --topic a apple");
    assert_eq!(texts(&followed(&lab, &format!("{arguments} -n 1"))), ["apple"]);
}

#[test]
fn rejects_unusable_cursor_file() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    let path = lab.directory().join("saved.json");
    for (contents, why) in [
        ("", "empty"),
        ("shopping list", "not a cursor"),
        (r#"{"kind":"gossip-cursor","format":1,"posi"#, "corrupt"),
        (r#"{"kind":"gossip-cursor","format":2}"#, "format 2"),
        (r#"{"kind":"gossip-cursor","format":1,"topic":"a","positions":[]}"#, "topic 'a'"),
    ] {
        fs::write(&path, contents).unwrap();
        let error = lab.run("follow-messages 1 --cursor saved.json").fails_usage(why);
        assert!(error.contains("saved.json") && error.contains(why), "{error}");
        assert_eq!(fs::read_to_string(&path).unwrap(), contents);
    }
    assert!(!lab.directory().join("saved.json.lock").exists());
    lab.run("follow-messages 1 --cursor .").fails_usage("a directory");
    lab.fails("follow-messages 1 --cursor missing/cursor");
}

/// `--from now` stores its start time in the cursor, so that a resumed follower still skips older
/// messages. The time is ignored after a reboot, which a different `boot_id` imitates.
#[test]
fn cursor_keeps_from_now_start_time_until_reboot() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    lab.ok("send-message 1 old");
    Background::follow(&lab, "1 --from now --cursor cursor").end(Signal::KILL);
    lab.ok("send-message 1 new");
    // Remove the cursor's positions, so that only the start time can exclude the old message. This
    // is as if that message had arrived after the follower was killed.
    let path = lab.directory().join("cursor");
    let mut cursor = parse(&fs::read_to_string(&path).unwrap());
    cursor["positions"] = serde_json::json!([]);
    fs::write(&path, cursor.to_string()).unwrap();
    assert_eq!(texts(&followed(&lab, "1 --cursor cursor -n 1")), ["new"]);
    cursor["since"]["boot_id"] = "another".into();
    fs::write(&path, cursor.to_string()).unwrap();
    assert_eq!(texts(&followed(&lab, "1 --cursor cursor -n 2")), ["old", "new"]);
}

/// Each start of node 2 is a new sender, and node 1 remembers at most 32.
#[test]
#[ignore = "slow"]
fn unnamed_gap_is_marked_and_leaves_a_usable_cursor() {
    let lab = Lab::new();
    lab.start("line -n 2 --limit messages-max=32 --limit id-ranges-max=2");
    for _ in 0..36 {
        send_numbers(&lab, "2 --replicas 1", 1..=4);
        lab.ok("kill-node 2");
        lab.ok("start-node 2");
    }
    let words = "follow-messages 1 --cursor cursor -n 1 --json --exec".split(' ');
    let output = lab.run_words(words.chain(["echo $GOSSIP_GAP_UNNAMED >> handled"])).ok("follow");
    assert_eq!(parse(output.lines().next().unwrap())["unnamed"], true, "{output}");
    let handled = fs::read_to_string(lab.directory().join("handled")).unwrap();
    assert!(handled.starts_with("true\nfalse\n"), "{handled}");
    assert_eq!(texts(&followed(&lab, "1 --cursor cursor -n 1")), ["2"]);
}

/// Other topics do not wake a follower. If its cursor stayed before them, their eviction would be a gap.
#[test]
fn cursor_of_a_quiet_follower_passes_other_topics() {
    let lab = Lab::new();
    lab.start("circular -n 1 --limit messages-max=100");
    let follower = Background::follow(&lab, "1 --topic orders --cursor cursor");
    let cursor = || parse(&fs::read_to_string(lab.directory().join("cursor")).unwrap());

    send_numbers(&lab, "1 --topic logs", 1..=150);
    wait_for("the cursor to pass the logs", || cursor()["positions"][0]["id"] == "1.150");
    follower.end(Signal::KILL);

    lab.ok("send-message 1 --topic orders apple");
    assert_eq!(texts(&followed(&lab, "1 --topic orders --cursor cursor -n 1")), ["apple"]);
}
