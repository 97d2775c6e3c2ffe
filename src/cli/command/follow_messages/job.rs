//! What the handler of `follow-messages --exec` gets for each item.

use gossip_node::ItemView;
use gossip_protocol::Item;

use crate::cli::follow::Job;
use crate::cli::render::time;

pub(crate) const MESSAGE_VARIABLES: [&str; 8] = [
    "GOSSIP_MESSAGE_ID",
    "GOSSIP_MESSAGE_TOPIC",
    "GOSSIP_MESSAGE_STAMP",
    "GOSSIP_MESSAGE_ORIGIN",
    "GOSSIP_MESSAGE_SENT_AT",
    "GOSSIP_MESSAGE_RECEIVED_AT",
    "GOSSIP_MESSAGE_REPLAYED",
    "GOSSIP_MESSAGE_BYTES",
];
pub(crate) const GAP_VARIABLES: [&str; 4] =
    ["GOSSIP_GAP_FIRST", "GOSSIP_GAP_LAST", "GOSSIP_GAP_COUNT", "GOSSIP_GAP_UNNAMED"];

/// An event without an item.
pub(super) fn bare(event: &str) -> Job<'_> {
    let unset = MESSAGE_VARIABLES.into_iter().chain(GAP_VARIABLES).map(|name| (name, None));
    Job { subject: event.into(), event, variables: unset.collect(), stdin: &[] }
}

pub(super) fn of(ItemView { item, payload }: ItemView<'_>) -> Job<'_> {
    let mut variables = bare("").variables;
    match item {
        Item::Message(message) => {
            let values = [
                message.id.to_string(),
                message.topic.to_string(),
                message.stamp.to_string(),
                message.id.origin.node.to_string(),
                time::rfc3339(message.sent_at),
                time::rfc3339(message.received_at),
                message.replayed.to_string(),
                payload.len().to_string(),
            ];
            variables.extend(MESSAGE_VARIABLES.into_iter().zip(values.map(Some)));
            let event = if payload.is_empty() { "cleared" } else { "delivered" };
            Job { subject: message.id.to_string(), event, variables, stdin: payload }
        }
        Item::Gap(gap) => {
            let values = [
                gap.first.to_string(),
                gap.last.to_string(),
                gap.count().to_string(),
                gap.is_unnamed().to_string(),
            ];
            variables.extend(GAP_VARIABLES.into_iter().zip(values.map(Some)));
            let subject = match gap.is_unnamed() {
                true => "an unnamed gap".into(),
                false => format!("the gap at {}", gap.first),
            };
            Job { subject, event: "gap", variables, stdin: &[] }
        }
    }
}
