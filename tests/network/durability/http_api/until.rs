//! Streams and reads that have an end.

use super::{AUTHORIZED, ask, lab, open, serve};

#[test]
fn only_a_complete_replay_ends_cleanly() {
    let lab = lab();
    let _node = serve(&lab, "--limit messages-max=100 --timing discovery-time=1ms");
    // Returns the number of messages, and whether the last chunk came.
    let stream = |query: &str| {
        let response = open(&lab, &format!("GET /v1/messages?{query}"), AUTHORIZED, "");
        let response = std::io::read_to_string(response).unwrap();
        (response.matches(r#""delivered""#).count(), response.ends_with("\r\n0\r\n\r\n"))
    };

    lab.send_many(1, 3);
    assert_eq!(stream("until=now"), (3, true));
    assert!(!stream("until=%2B1h&timeout=100ms").1);

    let read = ask(&lab, "POST /v1/reads?until=now&timeout=60s", "", 200);
    assert_eq!((read["items"].as_array().unwrap().len(), &read["at_end"]), (3, &true.into()));
    let read = ask(&lab, "POST /v1/reads?until=now&timeout=60s", &read["cursor"].to_string(), 200);
    assert_eq!((read["items"].as_array().unwrap().len(), &read["at_end"]), (0, &true.into()));
    ask(&lab, "POST /v1/reads?until=1h", "", 422);
    ask(&lab, "GET /v1/messages?until=now&from=retained", "", 422);

    lab.send_many(1, 200);
    assert_eq!(stream("until=now"), (100, false));
}
