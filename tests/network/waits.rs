//! Commands that scripts wait with, and networks in a few lines.

use crate::harness::Lab;

#[test]
fn waits_for_message_coverage() {
    let lab = Lab::new();
    lab.start("circular -n 6");
    let id = lab.ok("send-message 1 apple");
    let said = lab.ok(&format!("wait-message {id}"));
    assert_eq!(said, "1.1  6 of 6, 100 %\n");
    lab.ok("trace-message last --expect-coverage 100%");

    lab.ok("partition-network 1-4 5-6");
    lab.ok("send-message 1 pear");
    assert!(lab.ok("wait-message last --coverage 60%").starts_with("1.2  4 of 6, "));
    let error = lab.fails("wait-message last --timeout 200ms");
    for part in
        ["message 1.2 has not reached 100 % of the nodes", "4 of 6", "5-6 (cut off by a fault)"]
    {
        assert!(error.contains(part), "{error}");
    }
    let run = lab.run("trace-message 1.2 --expect-coverage 80%");
    assert_eq!(run.code, Some(1), "{run:?}");
    assert!(run.stdout.contains("infection tree") && run.stderr.contains("5-6"), "{run:?}");

    lab.ok("heal-network");
    let said = lab.json("wait-message 1.2 --timeout 1min");
    assert_eq!(said["have"], 6);
    assert!(lab.fails("wait-message 2.1 --timeout 1ms").contains("there is no message 2.1"));
}

#[test]
fn waits_for_nodes_and_quiet() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    lab.send_many(1, 500);
    assert_eq!(
        lab.ok("wait-network --quiet --timeout 1min"),
        "network default: 4 nodes up, and quiet\n"
    );
    let said = lab.json("show-network");
    assert!(
        said["nodes"].as_array().unwrap().iter().all(|node| node["message_count"] == 500),
        "{said}"
    );
    lab.ok("pause-node 4");
    assert_eq!(lab.json("wait-network --nodes 3")["up"], 3);
    let error = lab.fails("wait-network --nodes 4 --timeout 1ms");
    assert!(
        error.contains("fewer than 4 nodes up") && error.contains("3 of 4 responded"),
        "{error}"
    );
    assert_eq!(lab.run("wait-network").code, Some(2), "for what?");
}

#[test]
fn status_summarises_networks() {
    let lab = Lab::new();
    assert!(lab.run("status").stderr.contains("`gossip start-network`"));
    lab.start("circular -n 3");
    let ports = format!("ports {} to {}", lab.ports_origin() + 1, lab.ports_origin() + 3);
    assert_eq!(
        lab.ok("status"),
        format!(
            "default  circular, 3 of 3 up, {ports}\n  faults        none\n  last message  none\n"
        )
    );
    lab.ok("send-message 1 apple");
    lab.ok("wait-message last");
    lab.ok("inject-faults --loss 10%");
    lab.ok("inject-faults --to 2 --delay 5ms");
    lab.ok("kill-node 3");
    assert_eq!(
        lab.ok("status"),
        format!(
            "default  circular, 2 of 3 up, 1 down, {ports}\n  \
             faults        from all to all: 10% lost; from all to 2: 5ms delay\n  \
             last message  1.1 apple: 3 of 3, 100 %\n"
        )
    );
    lab.ok(&format!("start-network -n 4 --network two --ports-origin {}", lab.ports_origin() + 10));
    assert_eq!(lab.json("status")["networks"].as_array().unwrap().len(), 2);
    assert_eq!(lab.json("status --network two")["networks"][0]["up"], 4);
    assert!(lab.fails("status --network three").contains("no network three is running"));
}

#[test]
fn links_are_shown_by_node() {
    let lab = Lab::new();
    lab.start("star -n 5");
    lab.until("show-network", |said| said["nodes"][0]["peer_count"] == 4);
    let shown = lab.ok("show-network --links");
    assert!(
        shown.contains("node  state  linked to\n   1  up     2-5\n   2  up     1\n"),
        "{shown}"
    );
}

#[test]
fn status_counts_components() {
    let lab = Lab::new();
    lab.start("circular -n 4");
    lab.until("status", |said| said["networks"][0]["components"] == 1);
    lab.ok("partition-network 1-2 3-4");
    lab.until("status", |said| said["networks"][0]["components"] == 2);
    assert!(lab.ok("status").contains("4 of 4 up, in 2 components, "));
}
