//! The output lines of `follow-messages`.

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
                payload_base64: (!text.text_exact).then(|| base64(&message.payload)),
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

/// RFC 4648, section 4.
fn base64(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut text = String::with_capacity(bytes.len().div_ceil(3) * 4);
    for chunk in bytes.chunks(3) {
        let mut group = [0; 4];
        group[1..=chunk.len()].copy_from_slice(chunk);
        let bits = u32::from_be_bytes(group) as usize;
        for index in 0..4 {
            let digit = DIGITS[bits >> (18 - 6 * index) & 63];
            text.push(if index <= chunk.len() { digit.into() } else { '=' });
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base64_matches_the_vectors_of_the_rfc() {
        let encoded = ["", "Zg==", "Zm8=", "Zm9v", "Zm9vYg==", "Zm9vYmE=", "Zm9vYmFy"];
        for (length, expected) in encoded.into_iter().enumerate() {
            assert_eq!(base64(&b"foobar"[..length]), expected);
        }
        assert_eq!(base64(&[0xfb, 0xff, 0xfe]), "+//+");
    }
}
