//! The output lines of `follow-messages`.

use base64::prelude::{BASE64_STANDARD, Engine};
use gossip_node::runtime::clock;
use gossip_protocol::{Gap, Item};

use super::escape;
use super::payload::Payload;
use super::time::{self, Detail, TimeZone};
use crate::api::{self, Document};

/// `14:03:22  8.1  [cache]  user:42`. Texts are escaped, but not shortened.
pub(crate) fn text(item: &Item, zone: &TimeZone) -> String {
    let (at, rest) = match item {
        Item::Message(message) => {
            let topic = match escape::text(message.topic.as_str()) {
                topic if topic.is_empty() => topic,
                topic => format!("[{topic}]  "),
            };
            let text = match std::str::from_utf8(&message.payload) {
                Ok(text) => escape::text(text),
                Err(_) => Payload::whole(&message.payload).label().into_owned(),
            };
            (message.sent_at, format!("{}  {topic}{text}", message.id))
        }
        Item::Gap(gap) => (clock::now().wall, format!("gap  missed {gap}")),
    };
    format!("{}  {rest}\n", time::local(at, zone, Detail::Time))
}

pub(crate) fn json(item: &Item) -> String {
    let document = match item {
        Item::Message(message) => {
            let text = Payload::whole(&message.payload).json();
            api::Followed::Delivered {
                id: message.id.to_string(),
                topic: message.topic.to_string(),
                payload_base64: (!text.text_exact)
                    .then(|| BASE64_STANDARD.encode(&message.payload)),
                text,
                origin: message.id.origin.node,
                stamp: message.stamp.to_string(),
                replayed: message.replayed,
                sent_at: time::rfc3339(message.sent_at),
                received_at: time::rfc3339(message.received_at),
            }
        }
        Item::Gap(gap) => api::Followed::Gap { gap: gap_json(gap) },
    };
    escape::json(&document.written())
}

pub(crate) fn gap_json(gap: &Gap) -> api::Gap {
    let (first, last) = (gap.first.to_string(), gap.last.to_string());
    api::Gap { origin: gap.first.origin.node, first, last, count: gap.count() }
}
