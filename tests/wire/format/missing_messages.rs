//! Requests for messages that a node does not hold.

use super::*;

#[test]
fn missing_messages_get_lacks() {
    let mut bench = Bench::new();
    bench.feed(8, RUMOR);
    // Node 10 requests 8.1 to 8.5, of which node 9 holds only the first.
    let sent = bench.feed(10, "03 01 08 01 01 04");
    assert_eq!(sent, [(addr(10), hex(LACKS)), (addr(10), hex(REPAIRED))]);
}

#[test]
fn lacks_redirects_request() {
    let mut bench = Bench::new().joined();
    let have = "01 01 08 01 02 03";
    assert_eq!(bench.feed(8, have), [(addr(8), hex(TIMESTAMP)), (addr(8), hex(WANT))]);
    // The messages are already requested from node 8, so node 10 gets an empty `Got`.
    assert_eq!(bench.feed(10, have), [(addr(10), hex("02 00"))]);
    assert_eq!(bench.feed(8, LACKS), [(addr(10), hex(TIMESTAMP)), (addr(10), hex(WANT))]);
}

#[test]
fn dated_gap_is_skipped_from_now() {
    use gossip_protocol::StartAt;

    let mut bench = Bench::new().joined();
    let mut subscription = bench.node.subscribe(None, StartAt::Now);
    assert_eq!(bench.feed(8, DATES), []);
    for _ in 0..7 {
        bench = bench.joined();
        bench.pass(1_000);
    }
    let batch = bench.node.read(at(bench.now), &mut subscription);
    assert_eq!((batch.items.len(), batch.skipped.len()), (0, 1));
    assert_eq!(bench.node.delivery_status().gaps, 1);
}
