//! A node with a data directory remembers which members are missing, and holds its senders for them.

use serde_json::json;

use super::{NodeProcess, addr, lab, start};
use crate::harness::Lab;

/// Starts a node whose only seed is itself.
fn start_first(lab: &Lab) -> NodeProcess {
    let options = "--data-dir data --limit messages-max=32 --handover-timeout 100ms";
    start(lab, 1, &format!("--join {} {options}", addr(lab, 1)))
}

/// Starts a second node, and waits until the first knows it.
fn join(lab: &Lab) -> NodeProcess {
    let second = start(lab, 2, &format!("2 --name second --join {}", addr(lab, 1)));
    lab.ok("send-message 2 hello --replicas 1 --timeout 60s");
    lab.ok("check-node 2 --caught-up --timeout 60s");
    second
}

fn can_send_beyond_the_retention(lab: &Lab) -> bool {
    (0..40).all(|_| lab.run("send-message local filler --timeout 2s").code == Some(0))
}

#[test]
#[ignore = "slow"]
fn crashed_member_is_missing_across_restarts_until_it_is_forgotten() {
    let lab = lab();
    let first = start_first(&lab);
    drop(join(&lab));
    assert_eq!(first.stop().0, Some(0));

    let first = start_first(&lab);
    let missing = json!([{ "node": 2, "name": "second" }]);
    lab.until("status", |it| it["networks"][0]["awaited_members"] == missing);
    assert!(!can_send_beyond_the_retention(&lab));

    lab.ok("forget-member second");
    assert!(can_send_beyond_the_retention(&lab));
    assert_eq!(first.stop().0, Some(0));

    let _first = start_first(&lab);
    assert_eq!(lab.json("status")["networks"][0]["awaited_members"], json!([]));
    assert!(can_send_beyond_the_retention(&lab));
}

#[test]
#[ignore = "slow"]
fn member_that_has_left_is_not_missing() {
    let lab = lab();
    let first = start_first(&lab);
    assert_eq!(join(&lab).stop().0, Some(0));
    assert_eq!(first.stop().0, Some(0));

    let _first = start_first(&lab);
    assert!(can_send_beyond_the_retention(&lab));
}
