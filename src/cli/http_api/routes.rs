//! The routes, with their parameters and the types of their bodies.

use schemars::json_schema;

use super::query::{
    CONNECTIVITY, CONSUMER, FOLLOW, FROM, ID, IGNORE_PARTITIONS, LEASE, LEAVE, Parameter, REPLICAS,
    RETAIN, TIMEOUT, TO, TOPIC, TOPIC_PREFIX, UNTIL,
};
use super::reply::Reply;
use super::route::{Content, Route, json, lines};
use super::{batches, consumers, members, openapi, page, reading, sending};
use crate::api;
use crate::cli::follow::cursor_format::Contents;

const BYTES: Content =
    ("application/octet-stream", |_| json_schema!({ "type": "string", "format": "binary" }));

const SEND_TOPIC: (Parameter, &str) = (TOPIC, "The topic by which followers filter.");
const ONLY_TOPIC: (Parameter, &str) = (TOPIC, "Only this topic. # and * are not wildcards.");
const ONLY_PREFIX: (Parameter, &str) = (TOPIC_PREFIX, "Only the topics that begin with this.");
const SEND_REPLICAS: (Parameter, &str) =
    (REPLICAS, "Send nothing until this many other nodes are alive, and answer once they hold it.");
const SEND_TIMEOUT: (Parameter, &str) =
    (TIMEOUT, "The time to accept and confirm it: 10s by default, or 40s for a retained value.");
const WITH_CONNECTIVITY: (Parameter, &str) =
    (CONNECTIVITY, "Also report when the node is cut off, and when it has caught up.");
const STREAM_TIMEOUT: (Parameter, &str) = (TIMEOUT, "End the stream after this time.");
const CHANGED_CONSUMER: (Parameter, &str) = (CONSUMER, "The consumer's name, which is required.");

pub(super) const ROUTES: &[Route] = &[
    Route {
        method: "POST",
        path: "/v1/messages",
        name: "sendMessage",
        summary: "Sends the body's bytes as a message: at least one, and whatever their Content-Encoding",
        parameters: &[
            SEND_TOPIC,
            (RETAIN, "Make it the retained value of the topic, which is then required."),
            SEND_REPLICAS,
            SEND_TIMEOUT,
        ],
        takes: Some((BYTES, true)),
        returns: &[json::<api::MessageSent>()],
        partial: None,
        handle: sending::send,
    },
    Route {
        method: "POST",
        path: "/v1/lines",
        name: "sendLines",
        summary: "Sends each non-empty line of the body's bytes as a message, in order. Lines end with LF or CRLF",
        parameters: &[
            SEND_TOPIC,
            (
                REPLICAS,
                "Send nothing until this many other nodes are alive, and answer once they hold each line.",
            ),
            (
                TIMEOUT,
                "The time to accept and confirm all lines. By default, only 10s without progress end a batch.",
            ),
        ],
        takes: Some((BYTES, true)),
        returns: &[json::<api::LinesSent>()],
        partial: Some((
            json::<batches::LinesUnfinished>(),
            "The first `count` lines were sent, and the first `confirmed` of them are safe.",
        )),
        handle: batches::send,
    },
    Route {
        method: "GET",
        path: "/v1/messages",
        name: "followMessages",
        summary: "Streams messages and gaps as JSON lines",
        parameters: &[
            ONLY_TOPIC,
            ONLY_PREFIX,
            (FROM, "Where to begin: by default, with the messages in memory."),
            WITH_CONNECTIVITY,
            STREAM_TIMEOUT,
            (
                UNTIL,
                "End after the messages up to then. After a gap or the timeout, the response is cut off, so that the client fails.",
            ),
        ],
        takes: None,
        returns: &[lines::<api::Followed>()],
        partial: None,
        handle: reading::follow,
    },
    Route {
        method: "POST",
        path: "/v1/reads",
        name: "readMessages",
        summary: "Waits for the messages and gaps after a cursor, and returns the next cursor",
        parameters: &[
            ONLY_TOPIC,
            ONLY_PREFIX,
            (
                FROM,
                "Where to begin without a cursor: start (the default), a time, or now, which returns a cursor at once.",
            ),
            (TIMEOUT, "Answer without items after this time: 10s by default."),
            WITH_CONNECTIVITY,
            (UNTIL, "Only `now`: do not wait for new messages, and report `at_end`."),
            (
                CONSUMER,
                "Work for this named consumer, whose position the cluster keeps. Posting a cursor acknowledges its items.",
            ),
            (
                LEASE,
                "How long the worker stays active after this response, without another request: 1min by default.",
            ),
            (IGNORE_PARTITIONS, "Let the worker go on in the smaller side of a partition."),
            (LEAVE, "Only acknowledge the cursor, and let another worker take over at once."),
        ],
        takes: Some((json::<Option<Contents>>(), false)),
        returns: &[json::<page::Read>()],
        partial: None,
        handle: reading::read,
    },
    Route {
        method: "GET",
        path: "/v1/consumers",
        name: "getConsumers",
        summary: "Lists the named consumers, with their workers and their lag",
        parameters: &[],
        takes: None,
        returns: &[json::<api::ConsumerList>()],
        partial: None,
        handle: consumers::list,
    },
    Route {
        method: "DELETE",
        path: "/v1/consumers",
        name: "removeConsumer",
        summary: "Deletes a named consumer that has no workers",
        parameters: &[CHANGED_CONSUMER],
        takes: None,
        returns: &[json::<api::ConsumerChanged>()],
        partial: None,
        handle: consumers::remove,
    },
    Route {
        method: "POST",
        path: "/v1/consumers/reset",
        name: "resetConsumer",
        summary: "Moves a named consumer, also while its workers run",
        parameters: &[CHANGED_CONSUMER, (TO, "The new position, which is required.")],
        takes: None,
        returns: &[json::<api::ConsumerChanged>()],
        partial: None,
        handle: consumers::reset,
    },
    Route {
        method: "POST",
        path: "/v1/consumers/skip",
        name: "skipMessage",
        summary: "Makes a named consumer leave out one message",
        parameters: &[CHANGED_CONSUMER, (ID, "The message, which is required.")],
        takes: None,
        returns: &[json::<api::ConsumerChanged>()],
        partial: None,
        handle: consumers::skip,
    },
    Route {
        method: "GET",
        path: "/v1/retained",
        name: "getRetained",
        summary: "Lists the retained values, once the node has caught up and has them all",
        parameters: &[ONLY_PREFIX, (TIMEOUT, "How long to wait for that: 40s by default.")],
        takes: None,
        returns: &[json::<api::RetainedList>()],
        partial: None,
        handle: reading::retained,
    },
    Route {
        method: "DELETE",
        path: "/v1/retained",
        name: "clearRetained",
        summary: "Clears a retained value",
        parameters: &[(TOPIC, "The topic, which is required."), SEND_REPLICAS, SEND_TIMEOUT],
        takes: None,
        returns: &[json::<api::MessageSent>()],
        partial: None,
        handle: sending::clear,
    },
    Route {
        method: "GET",
        path: "/v1/members",
        name: "getMembers",
        summary: "Lists the members in the node's table, which may lack some unless table_complete is true, or streams their changes as JSON lines",
        parameters: &[(FOLLOW, "Stream the live members, and then each change."), STREAM_TIMEOUT],
        takes: None,
        returns: &[json::<api::MemberList>(), lines::<api::MemberEvent>()],
        partial: None,
        handle: members::get,
    },
    Route {
        method: "PATCH",
        path: "/v1/tags",
        name: "setTags",
        summary: "Sets tags of this node until it stops, and removes those that are null",
        parameters: &[],
        takes: Some((json::<members::TagChanges>(), true)),
        returns: &[json::<members::TagsSet>()],
        partial: None,
        handle: members::set_tags,
    },
    Route {
        method: "GET",
        path: "/v1/openapi.json",
        name: "getOpenApi",
        summary: "Describes the routes",
        parameters: &[],
        takes: None,
        returns: &[("application/json", |_| json_schema!({ "type": "object" }))],
        partial: None,
        handle: |_, _, _| Ok(Reply::Json(openapi::document(ROUTES).to_string())),
    },
];
