//! Extension frames, and surveys: queries that one node routes to all members of its cluster. Nodes
//! of different releases exchange answers, so the tests check the exact bytes of each answer.
//!
//! An *answer* is the member's description of itself, followed by the *result* of the query. The
//! member takes a *snapshot* of its answer and returns it in *pages*, one per response frame. Each
//! request and response starts with an *envelope*: the route, the survey's id and the send time.

use std::time::Duration;

use gossip_protocol::{Answer, Holding, MessageId, PeerState, Query, QueryResult, SlowPeers, What};

use super::examples_shown::{datagram, is_documented};
use super::*;

/// Where the answer starts in the document's response.
const ANSWER_OFFSET: usize = 22;
/// The query for message 8.1, which asks node 9 for the payload. `HELD` is node 9's result.
const MESSAGE: &str = "02 08 01 01 01 09";
const HELD: &str = "02 00 08 01 01 06 62616e616e61 fd15cd853dfe9c9717 fd15cd853dfe9c9717 01 03 01 00 \
                    01 01 02 01 08 01 09 01 01 00 1a 01 01 0a 00 01 01";
/// The query for the full ids that the short id 8.1 may stand for.
const FULL_IDS: &str = "03 08 01";
/// The query for the payload length of message 8.1.
const PAYLOAD_BYTES: &str = "05 08 01 01";

/// The fields of `Limits` and of `Counters`, in their order on the wire.
const STATUS_FIELDS: &str = include_str!("status_fields.txt");

/// Encodes bytes as a list, by prefixing their length.
fn list(bytes: &[u8]) -> Vec<u8> {
    [&varint(bytes.len() as u64), bytes].concat()
}

/// A response frame with the bytes `range` of `answer`, from the responder's first snapshot of that
/// answer. `envelope` holds the route and the identifiers of the request.
fn page(envelope: &[u8], answer: &[u8], range: std::ops::Range<usize>) -> Vec<u8> {
    // The snapshot's number and length, and the offset of this page.
    let position = [1, answer.len() as u64, range.start as u64].map(varint).concat();
    // Outcome 0 is a page. The responder's wall clock follows it.
    let body = [envelope, &[0], &varint(SENT_AT), &position, &list(&answer[range])].concat();
    [hex("17 02"), list(&body)].concat()
}

/// Node 8's request with this query.
fn request(query: &str) -> Vec<u8> {
    // The route 8, 9; survey 7; sent at 5; from offset 0.
    let body = [hex("02 08 09 07 05 00"), list(&hex(query))].concat();
    [hex("17 01"), list(&body)].concat()
}

/// Like [`Fixture::feed`], for a frame that is given as bytes.
fn feed_frame(fixture: &mut Fixture, from: u32, frame: &[u8]) -> Vec<Sent> {
    fixture.feed(from, &frame.iter().map(|byte| format!("{byte:02x}")).collect::<String>())
}

/// The document's answer of node 9 without its result.
fn member_info() -> Vec<u8> {
    let response = datagram("response");
    response[ANSWER_OFFSET..response.len() - 1].to_vec()
}

/// Node 9 in the state that the document's example response describes.
fn responder() -> Fixture {
    let mut fixture = Fixture::named().joined();
    let neighbours_of_8 = "08 01 00 01 09 00 7f000001 fb611b";
    fixture.feed(8, neighbours_of_8);
    fixture
}

/// Runs a survey at node 8, feeds it `answer` from node 9 in pages of 50 bytes, and returns the
/// decoded answer.
fn decoded(query: Query, encoded_query: &str, answer: &[u8]) -> Answer {
    let mut fixture = Fixture::with_config(|config| {
        config.node = NodeId(8);
        config.neighbours = vec![PeerAddr { node: NodeId(9), addr: addr(9) }];
    });
    fixture.peers = [(9, Peer::new(Session::launched(8, 9)))].into();
    fixture.feed(9, HEARTBEAT);
    fixture.node.survey(at(0), query, Duration::from_secs(1)).unwrap();
    // The route 8, 9; the survey id, which is the wall-clock time; sent at 0.
    let envelope = [hex("02 08 09"), varint(SENT_AT), varint(0)].concat();
    // The request asks for the answer from offset 0.
    let body = [&envelope[..], &[0], &list(&hex(encoded_query))].concat();
    assert_eq!(fixture.flush(), [(addr(9), [hex("17 01"), list(&body)].concat())]);
    for start in (0..answer.len()).step_by(50) {
        feed_frame(&mut fixture, 9, &page(&envelope, answer, start..answer.len().min(start + 50)));
    }
    // Node 10, which the answer names, never responds.
    fixture.advance(1_100);
    let (_, mut survey) = fixture.node.next_survey().unwrap();
    survey.members.swap_remove(1).answer.expect("the answer is valid")
}

#[test]
fn capability_probe_gets_capabilities() {
    let capability_probe_from_8 = "0b 01 08 00 00000000 00";
    let sent = Fixture::new().joined().feed(8, capability_probe_from_8);
    assert_eq!(sent, [(addr(8), hex(CAPABILITIES))]);
}

#[test]
fn skips_unknown_and_invalid_extensions() {
    for (why, frame) in [
        ("an unknown kind", UNKNOWN_EXTENSION),
        ("an empty body", "17 01 00"),
        ("a route of one node", "17 01 07 01 09 07 05 00 01 00"),
        ("a route with a loop", "17 01 09 03 08 09 08 07 05 00 01 00"),
        ("a route that does not lead here", "17 01 08 02 0a 09 07 05 00 01 00"),
        ("an unknown outcome", "17 02 07 03 0a 09 08 07 05 03"),
    ] {
        let mut fixture = Fixture::new().joined();
        assert_eq!(fixture.feed(8, &format!("{frame} {PROBE}")), [(addr(8), hex(ANSWER))], "{why}");
        assert_eq!(fixture.node.status().counters.dropped_malformed, 0, "{why}");
    }
}

/// Node 9 forwards node 8's request, and passes the response back. It has no session with
/// node 12, so it reports that node as unreachable.
#[test]
fn requests_and_responses_follow_their_route() {
    let mut fixture = Fixture::started_separately();
    assert_eq!(fixture.feed(8, REQUEST_FOR_10), [(addr(10), hex(REQUEST_FOR_10))]);
    assert_eq!(fixture.feed(10, UNSUPPORTED), [(addr(8), hex(UNSUPPORTED))]);
    let for_12 = REQUEST_FOR_10.replace("0a", "0c");
    assert_eq!(fixture.feed(8, &for_12), [(addr(8), hex(UNREACHABLE))]);
}

#[test]
fn an_unknown_query_is_unsupported() {
    let sent = feed_frame(&mut responder(), 8, &request("63"));
    let unsupported_by_9 = "17 02 07 02 08 09 07 05 01 09";
    assert_eq!(sent, [(addr(8), hex(unsupported_by_9))]);
}

#[test]
fn answer_matches_document() {
    let (envelope, response) = (hex("02 08 09 07 05"), datagram("response"));
    let shown = &response[ANSWER_OFFSET..];
    assert_eq!(page(&envelope, shown, 0..shown.len()), response);
    let mut fixture = responder();
    // The timeouts in the answer depend on the RTT.
    fixture.feed(8, super::ECHO);
    // Only the version, bytes 8 to 13 of the documented answer, differs between releases.
    let version = list(fixture.node.member_info().version.as_bytes());
    let answer = [&shown[..8], &version, &shown[14..]].concat();
    assert_eq!(fixture.feed(8, REQUEST), [(addr(8), page(&envelope, &answer, 0..answer.len()))]);
}

#[test]
fn decodes_answer_with_unknown_fields() {
    // The result `00` is followed by bytes that a later release might append.
    let answer = [member_info(), hex("00 abcd")].concat();
    let Answer { info, result, .. } = decoded(Query::Members, "00", &answer);
    assert_eq!((info.node, info.incarnation, info.ready), (NodeId(9), 1, true));
    assert_eq!((info.name.as_deref(), &*info.version), (Some("nine"), "0.1.1"));
    assert_eq!(info.advertised, Some(([203, 0, 113, 9], 7000).into()));
    let peers: Vec<_> =
        info.peers.iter().map(|it| (it.addr, it.state, it.neighbours.len())).collect();
    assert_eq!(peers, [(addr(8), PeerState::Alive, 1), (addr(10), PeerState::Alive, 0)]);
    assert_eq!(result, QueryResult::Members);
}

#[test]
fn message_results_keep_their_encoding() {
    assert!(is_documented(MESSAGE) && is_documented(FULL_IDS) && is_documented(PAYLOAD_BYTES));

    // Node 9 encodes each result. It holds 8.1, and does not know 8.2.
    for (query, result) in [
        (MESSAGE, HELD),
        // Message 8.1 without its payload, and the unknown message 8.2.
        ("02 08 01 01 00", &HELD.replace("06 62616e616e61", "00")),
        ("02 08 01 02 00", "02 02"),
        (FULL_IDS, "03 01 08 01 01"),
        (PAYLOAD_BYTES, "05 01 06"),
        // The payload length of the unknown message 8.2.
        ("05 08 01 02", "05 00"),
    ] {
        let mut fixture = responder();
        fixture.feed(8, RUMOR);
        let sent = feed_frame(&mut fixture, 8, &request(query));
        assert!(sent[0].1.ends_with(&hex(result)), "{query}: {:02x?}", sent[0].1);
    }

    // Node 8 decodes the result for a held message.
    let id = MessageId::new(8, 1, 1);
    let query = Query::Message { id, payload_from: Some(NodeId(9)) };
    let result = decoded(query, MESSAGE, &[member_info(), hex(HELD)].concat()).result;
    let QueryResult::Message(Holding::Held(message, sent)) = result else { panic!("{result:?}") };
    assert_eq!((message.id, &*message.payload, message.hops), (id, &b"banana"[..], 1));
    assert_eq!(sent.list, [(NodeId(10), What::Text, 1)]);
}

/// Fields are encoded by position. Reordering those of a struct would still compile, but it would
/// swap values between releases.
#[test]
fn status_keeps_field_order() {
    let fields: Vec<&str> = STATUS_FIELDS.lines().collect();
    // `start` encodes the leading fields, which are asserted by name below. Each field in
    // `STATUS_FIELDS` then gets its own position, counted from 1, as its value.
    let start = hex("01 09 01 00 01 0c 00 7f000001 fb641b 02 000000000000e03f 03 04 05 06 07 01");
    let numbers = (1..=fields.len() as u64).flat_map(varint).collect();
    let result = decoded(Query::Status, "01", &[member_info(), start, numbers].concat()).result;
    let QueryResult::Status(status) = result else { panic!("{result:?}") };
    assert_eq!((status.node, status.incarnation, status.sample.len()), (NodeId(9), 1, 1));
    let Status { known_nodes, messages, unread, retained_bytes, known_messages, missing, .. } =
        *status;
    let counts = [known_nodes, messages, unread, retained_bytes, known_messages, missing];
    assert_eq!((counts, status.value, status.owes_copies), ([2, 3, 4, 5, 6, 7], 0.5, true));
    let json = serde_json::to_value(&status).unwrap();
    for (index, field) in fields.iter().enumerate() {
        assert_eq!(json.pointer(field).unwrap(), index + 1, "{field}");
    }
}

#[test]
fn transport_status_keeps_field_order() {
    // The numeric fields have rising values, so that swapping two fails an assertion below.
    let result =
        hex("04 01 01 0c 00 7f000001 fb641b 01 02 03 04  01 0a 01 05 06 07 08  0102030405060708");
    let result = decoded(Query::Transport, "04", &[member_info(), result].concat()).result;
    let QueryResult::Transport(status) = result else { panic!("{result:?}") };
    assert_eq!((status.slow_peers, status.senders_held), (SlowPeers::Skip, true));
    assert_eq!(status.waiting_for, [PeerAddr { node: NodeId(12), addr: addr(12) }]);
    let sizes = [status.message_bytes_max, status.incomplete_messages, status.reassembly_bytes];
    assert_eq!(sizes, [2, 3, 4]);
    let [link] = &status.links[..] else { panic!("{status:?}") };
    assert_eq!((link.node, link.rtt_us), (NodeId(10), Some(5)));
    assert_eq!([link.window_bytes, link.in_flight_bytes, link.queued_messages], [6, 7, 8]);
    let counters: Vec<u64> = status.counters.list().iter().map(|(.., value)| *value).collect();
    assert_eq!(counters, [1, 2, 3, 4, 5, 6, 7, 8]);
}

#[test]
fn decodes_peer_names() {
    // The result of query 9 has one entry: node 7, with a name of two bytes.
    let answer = [member_info(), hex("09 01 07 02 68 35")].concat();
    let result = decoded(Query::PeerNames, "09", &answer).result;
    assert_eq!(result, QueryResult::PeerNames(vec![(NodeId(7), "h5".into())]));
}

#[test]
fn decodes_the_date_of_a_message_in_the_history() {
    let answer = [member_info(), hex("0b 01 05")].concat();
    let result = decoded(Query::InHistory(MessageId::new(8, 1, 1)), "0b 08 01 01", &answer).result;
    assert_eq!(result, QueryResult::InHistory(Some(Wall(5))));
}

#[test]
fn decodes_what_a_member_waits_for() {
    let answer = [member_info(), hex("0a 01 02 68 35")].concat();
    assert_eq!(
        decoded(Query::CatchUp, "0a", &answer).result,
        QueryResult::CatchUp(Some("h5".into()))
    );
}
