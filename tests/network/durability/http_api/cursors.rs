//! What the cursor of `POST /v1/reads` remembers besides its positions.

use gossip_protocol::NodeId;

use super::{ask, lab, serve};

#[test]
fn loss_of_a_cursor_without_positions_is_counted_and_history_is_not() {
    let lab = lab();
    let _node = serve(&lab, "--limit messages-max=32");
    let read = |cursor: &str| ask(&lab, "POST /v1/reads?topic=orders&timeout=1s", cursor, 200);
    let early = read("")["cursor"].to_string();
    lab.send_many(1, 40);

    for (cursor, counted) in [("", 0), (&early, 1)] {
        assert_eq!(read(cursor)["items"][0]["event"], "gap");
        let status = lab.record().client(NodeId(1)).unwrap().delivery_status().unwrap();
        assert_eq!(status.gaps, counted);
    }
}
