//! `follow-members`, `set-tags`, `list-members --tag` and `forget-member`.
//!
//! These commands use the member table: each node's list of all members and their tags.

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cluster::{Host, field_of_each};
use crate::follow::{Background, parse};
use crate::harness::{Lab, Lines};

/// Returns the next event about a node.
#[track_caller]
fn next_about(lines: &mut Lines, node: u32) -> Value {
    std::iter::repeat_with(|| parse(&lines.next("a member event")))
        .find(|it| it["node"] == node)
        .unwrap()
}

#[test]
#[ignore = "slow"]
fn follows_hosts_through_tags_a_crash_and_a_leave() {
    // Node 1 is the seed, through which `db` (node 2) and `web` (node 3) join. Each has its own
    // lab, in which `local` names that node.
    let seed_lab = Lab::new();
    seed_lab.ok("new-key my.key");
    let seed = Host::start_with(seed_lab, None, 1, "seed", "");
    seed.until_members(|list| list["complete"] == true);
    let mut follower = Background::start(&seed.lab, "follow-members local --json", "following");
    let mut lines = follower.lines();
    assert_eq!(next_about(&mut lines, 1)["event"], "joined");

    let db = Host::start_with(Lab::new(), Some(&seed.lab), 2, "db", "--tag role=db --tag list=a,b");
    let joined = next_about(&mut lines, 2);
    let addr = format!("127.0.0.1:{}", db.lab.ports_origin() + 1);
    assert_eq!([&joined["event"], &joined["name"], &joined["addr"]], ["joined", "db", &addr]);
    assert_eq!(joined["tags"], json!({ "list": "a,b", "role": "db" }));
    let web = Host::start_with(Lab::new(), Some(&seed.lab), 3, "web", "");
    assert_eq!(next_about(&mut lines, 3)["event"], "joined");

    let tags = json!({ "role": "db", "zone": "b" });
    assert_eq!(db.lab.json("set-tags local zone=b --remove list")["tags"], tags);
    let updated = next_about(&mut lines, 2);
    assert_eq!((&updated["event"], &updated["tags"]), (&json!("updated"), &tags));
    // The total size of a node's tags is limited.
    db.lab.run(&format!("set-tags local large={}", "x".repeat(4_090))).fails_usage("large tags");
    // `complete` means that all members answered, and `table_complete` that the table lists all.
    web.until_members(|list| {
        list["complete"] == true
            && list["table_complete"] == true
            && list["members"][1]["tags"] == tags
    });
    let matching =
        |filter| web.lab.json(&format!("list-members --timeout 30s {filter}"))["members"].take();
    assert_eq!(field_of_each(&matching("--tag role=db --tag zone=b"), "node"), json!([2]));
    assert_eq!(matching("--tag role=db --tag zone=c"), json!([]));

    // Neither a live member nor an unknown one can be forgotten. A failed member can.
    web.lab.fails("forget-member db --timeout 30s");
    web.lab.fails("forget-member 99 --timeout 30s");
    db.signal(Signal::KILL);
    assert_eq!(next_about(&mut lines, 2)["event"], "failed");
    seed.until_members(|list| list["complete"] == false);
    assert_eq!(seed.lab.json("forget-member db --timeout 30s")["node"], 2);
    assert_eq!(next_about(&mut lines, 2)["event"], "forgotten");
    web.until_members(|list| field_of_each(&list["members"], "node") == json!([1, 3]));

    web.signal(Signal::TERM);
    assert_eq!(next_about(&mut lines, 3)["event"], "left");
    assert_eq!(follower.end(Signal::INT), Some(0));
}

/// The handler is the shell command given to `--exec`. It gets each event both in its environment
/// and as JSON on stdin. The tag's value would create a file if the shell evaluated it.
#[test]
fn handler_gets_tags_as_text_and_outlives_its_node() {
    let lab = Lab::new();
    lab.start("circular -n 2 --member-table on");
    lab.run_words(["set-tags", "2", "a=$(touch injected)"]).ok("set-tags");
    let mut follow = lab.command("follow-members 1 --exec");
    follow.arg(r#"echo "$GOSSIP_EVENT $GOSSIP_MEMBER_NODE $GOSSIP_MEMBER_TAGS|$(cat)""#);
    let mut follower = Background::of(follow.spawn().unwrap(), "following");
    let mut lines = follower.lines();
    let line = lines.until("the tag", |line| line.contains(" 2 a=$(touch injected)|"));
    assert_eq!(parse(line.split_once('|').unwrap().1)["tags"]["a"], "$(touch injected)");
    assert!(!lab.directory().join("injected").exists());

    // The tag changes while the followed node is down. After the restart, the handler must get the
    // change as an update, and not as a new member.
    lines.forget();
    lab.ok("kill-node 1");
    lab.ok("set-tags 2 a=later");
    lab.ok("start-node 1");
    let line = lines.until("node 2", |line| line.split(' ').nth(1) == Some("2"));
    assert!(line.starts_with("updated 2 a=later|"), "{line}");
    assert_eq!(follower.end(Signal::TERM), Some(0));
}

#[test]
fn follower_ends_at_its_count_or_timeout() {
    let lab = Lab::new();
    lab.start("circular -n 3 --member-table on");
    assert_eq!(lab.ok("follow-members 1 --count 2 --timeout 1min").lines().count(), 2);
    assert_eq!(lab.run("follow-members 1 --count 99 --timeout 100ms").code, Some(1));
    assert_eq!(lab.run("follow-members 1 -n 1 --timeout 100ms --exec false").code, Some(1));
    assert!(!lab.ok("follow-members 1 --timeout 100ms").contains("listed"));
}

/// The follower starts while its node is still waiting for the seed.
#[test]
#[ignore = "slow"]
fn marker_and_tag_filter_wait_for_a_new_cluster() {
    let seed_lab = Lab::new();
    seed_lab.ok("new-key my.key");
    let web = Host::start_with(Lab::new(), Some(&seed_lab), 2, "web", "");
    web.until_members(|list| list["table_complete"] == false);
    let mut follower =
        Background::start(&web.lab, "follow-members local --json --mark-listed", "following");
    let mut lines = follower.lines();
    assert_eq!(next_about(&mut lines, 2)["event"], "joined");
    assert_eq!(web.lab.run("follow-members local --mark-listed -n 1 --timeout 1s").code, Some(1));

    let seed = Host::start_with(seed_lab, None, 1, "seed", "--tag role=db");
    assert_eq!(parse(&lines.next("the seed"))["node"], 1);
    let list = web.lab.json("list-members --tag role=db --timeout 30s");
    assert_eq!(field_of_each(&list["members"], "node"), json!([1]));
    let marker = lines.until("the marker", |line| parse(line)["event"] == "listed");
    assert_eq!(parse(&marker)["table_complete"], true);
    for zone in ["a", "b"] {
        seed.lab.ok(&format!("set-tags local zone={zone}"));
        assert_eq!(parse(&lines.next("an update"))["tags"]["zone"], zone);
    }
    assert_eq!(follower.end(Signal::INT), Some(0));
    // It uses the key file in the seed's lab, so it has to stop first.
    drop(web);
}

#[test]
fn launched_network_has_no_table_by_default() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    for line in ["follow-members 1", "set-tags 1 a=b", "list-members --tag a=b", "forget-member 2"]
    {
        assert!(lab.fails(line).contains("--member-table"), "{line}");
    }
    assert_eq!(lab.json("list-members")["table_complete"], Value::Null);
    for line in ["set-tags 1", "set-tags 1 a", "set-tags 1 =b", "set-tags 1 --remove a=b"] {
        lab.run(line).fails_usage(line);
    }
}
