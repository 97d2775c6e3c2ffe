//! Replays that have an end, through the command and the library. Memory holds 100 messages.

use std::time::Duration;

use gossip_node::{Builder, EndAt, Error, Item, Key, StartAt};
use serde_json::Value;

use super::{addr, lab, start};
use crate::follow::parse;
use crate::harness::{Lab, TEST_TIMEOUT};

const SMALL: &str = "--events off --limit messages-max=100 --timing discovery-time=100ms";

fn replay(lab: &Lab, options: &str) -> Vec<Value> {
    lab.ok(&format!("follow-messages {options} --json --timeout 60s")).lines().map(parse).collect()
}

#[test]
fn ends_after_everything_up_to_then() {
    let lab = lab();
    let _node = start(&lab, 1, &format!("1 --data-dir data {SMALL}"));
    assert!(replay(&lab, "1 --until now").is_empty());
    lab.ok("send-message 1 rare --topic rare");
    lab.send_many(1, 300);
    lab.send_many(1, 300);

    let all = replay(&lab, "1 --from 1h --until now --cursor c");
    assert_eq!(all.len(), 601);
    assert_eq!(replay(&lab, "1 --from 1h --until now --topic rare").len(), 1);
    let time = all[301]["sent_at"].as_str().unwrap();
    assert_eq!(replay(&lab, &format!("1 --from 1h --until {time}")), all[..301]);
    assert_eq!(replay(&lab, &format!("1 --from {time} --until now")), all[301..]);
    assert!(replay(&lab, "1 --from 2h --until 1h").is_empty());

    lab.send_many(1, 2);
    assert_eq!(replay(&lab, "1 --until now --cursor c").len(), 2);
    assert!(replay(&lab, "1 --until now --cursor c").is_empty());

    for options in ["1h --cursor c", "now --count 1", "now --from retained", "2h --from 1h"] {
        lab.run(&format!("follow-messages 1 --until {options}")).fails_usage(options);
    }
}

#[test]
fn fails_after_a_gap_or_before_the_end() {
    let lab = lab();
    let _node = start(&lab, 1, &format!("1 {SMALL}"));
    lab.fails("follow-messages 1 --until +1h --timeout 200ms");
    lab.send_many(1, 150);
    let run = lab.run("follow-messages 1 --until now --timeout 60s");
    assert_eq!((run.code, run.stdout.lines().count()), (Some(1), 101), "{}", run.stderr);

    let _cut_off = start(&lab, 2, &format!("2 --join {} {SMALL}", addr(&lab, 3)));
    lab.fails("follow-messages 2 --until now --timeout 300ms");
}

#[test]
#[ignore = "slow"]
fn a_new_host_fetches_its_history_first() {
    let lab = lab();
    let options = |host| format!("{host} --data-dir data{host} --join {} {SMALL}", addr(&lab, 1));
    for _ in 0..2 {
        let first = start(&lab, 1, &options(1));
        lab.send_many(1, 1_000);
        first.stop();
    }

    let _nodes = (start(&lab, 1, &options(1)), start(&lab, 2, &options(2)));
    assert_eq!(replay(&lab, "2 --from 1h --until now").len(), 2_000);
}

#[test]
#[ignore = "slow"]
fn waits_for_a_time_in_the_future() {
    let lab = lab();
    let _node = start(&lab, 1, &format!("1 {SMALL}"));
    lab.ok("send-message 1 before");
    assert_eq!(replay(&lab, "1 --until +100ms").len(), 1);
}

#[test]
fn a_reader_ends_although_the_sender_goes_on() {
    let builder = Builder::new(Key([7; 32])).listen(([127, 0, 0, 1], 0).into());
    let node = builder.discovery_time(Duration::from_millis(1)).spawn().unwrap();
    node.wait_caught_up(TEST_TIMEOUT).unwrap();
    node.send_all("a", &["old"; 2_000], &mut Vec::new()).unwrap();

    let mut reader = node.reader_until(Some("a"), StartAt::Beginning, EndAt::Now).unwrap();
    let mut items = Vec::new();
    while let Some(batch) = reader.read(TEST_TIMEOUT) {
        assert!(!batch.is_empty());
        items.extend(batch.items);
        node.send("a", "new").unwrap();
    }
    assert!(reader.is_complete());
    assert_eq!(items.len(), 2_000);
    assert!(items.iter().all(|item| matches!(item, Item::Message(it) if it.payload == b"old")));

    let refused = node.reader_until(None, StartAt::Retained, EndAt::Now);
    assert!(matches!(refused, Err(Error::InvalidEnd(_))));
}
