//! Options such as `--retention-age` apply to the nodes of `start-network` and of `simulate`.

use serde_json::json;

use crate::harness::Lab;

#[test]
fn options_apply_to_restarted_nodes() {
    let lab = Lab::new();
    lab.start("line -n 2 --retention-age 200ms --gap-timeout 1s");
    lab.ok("kill-node 1");
    lab.ok("start-node 1");
    lab.ok("send-message 1 apple");
    // Both nodes must evict the message because of its age: they know its id, but no longer hold
    // it.
    lab.until("show-network", |network| {
        let status = |index: usize| &network["nodes"][index]["status"];
        (0..2).all(|index| status(index)["known_messages"] == 1 && status(index)["messages"] == 0)
    });
}

#[test]
fn simulations_take_and_report_options() {
    let run = Lab::new().json("simulate line -n 3 --seed 1 --slow-peers skip --gap-timeout 1s");
    let expected = json!({"slow_peers": "skip", "gap_timeout_us": 1_000_000});
    assert_eq!(run["workload"]["node_options"], expected);
}
