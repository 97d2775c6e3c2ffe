//! The output lines of `follow-messages`.

use core::fmt::NumBuffer;
use std::io::Write;

use base64::prelude::{BASE64_STANDARD, Engine};
use gossip_node::ItemView;
use gossip_node::runtime::clock;
use gossip_protocol::{Connectivity, Gap, Item, Message, MessageId, Wall};

use super::escape;
use super::group::Group;
use super::payload::Payload;
use super::time::{self, TimeZone};
use crate::api::{self, Document};

/// Formats items as lines of text or JSON.
pub(crate) struct Lines {
    is_json: bool,
    zone: TimeZone,
    /// A cache: the timestamp of the last text line in whole seconds, and its formatted form.
    time: Option<(u64, String)>,
}

impl Lines {
    pub(crate) fn new(is_json: bool, zone: TimeZone) -> Self {
        Self { is_json, zone, time: None }
    }

    /// Appends the line of an item to `to`.
    pub(crate) fn push<'a>(&mut self, to: &mut Group<'a>, view: ItemView<'a>) {
        match view.item {
            _ if self.is_json => push_json(&mut to.own, view),
            Item::Message(message) => self.push_message(to, message, view.payload),
            Item::Gap(gap) => {
                // Writing to memory cannot fail.
                let _ = writeln!(to.own, "{}  gap  missed {gap}", self.time(clock::now().wall));
            }
        }
        to.end_line();
    }

    /// Appends the line that reports `state`.
    pub(crate) fn push_connectivity(&mut self, to: &mut Group<'_>, state: Connectivity) {
        let (document, text) = match state {
            Connectivity::CaughtUp => (api::Followed::CaughtUp, "caught up"),
            _ => (api::Followed::CutOff, "cut off"),
        };
        if self.is_json {
            to.own.extend_from_slice(escape::json(&document.written()).as_bytes());
        } else {
            let _ = writeln!(to.own, "{}  {text}", self.time(clock::now().wall));
        }
        to.end_line();
    }

    /// `14:03:22  8.1  [cache]  user:42`. Texts are escaped, but not shortened.
    fn push_message<'a>(&mut self, group: &mut Group<'a>, message: &Message, payload: &'a [u8]) {
        let Message { id, topic, sent_at, .. } = message;
        let to = &mut group.own;
        to.extend_from_slice(self.time(*sent_at).as_bytes());
        to.extend_from_slice(b"  ");
        push_id(to, id);
        to.extend_from_slice(b"  ");

        // The word precedes the topic, so that no payload can look like it.
        if payload.is_empty() {
            let _ = writeln!(to, "cleared [{}]", escape::text(topic.as_str()));
            return;
        }
        if !topic.is_empty() {
            let _ = write!(to, "[{}]  ", escape::text(topic.as_str()));
        }

        if escape::is_plain_ascii(payload) {
            group.push_verbatim(payload);
        } else if let Ok(text) = std::str::from_utf8(payload) {
            escape::push_text(to, text);
        } else {
            to.extend_from_slice(Payload::whole(payload).label().as_bytes());
        }
        group.own.push(b'\n');
    }

    fn time(&mut self, at: Wall) -> &str {
        let second = at.0 / 1_000_000_000;
        self.time.take_if(|(shown, _)| *shown != second);
        let format = || (second, time::dated_unless_today(at, clock::now().wall, &self.zone));
        &self.time.get_or_insert_with(format).1
    }
}

/// Appends an id exactly as `Display` would, but much faster.
pub(crate) fn push_id(to: &mut Vec<u8>, id: &MessageId) {
    push_number(to, id.origin.node.0.into(), 1);
    to.push(b'.');
    push_number(to, id.sequence, 1);
    if id.origin.incarnation != 1 {
        to.push(b'@');
        push_number(to, id.origin.incarnation, 1);
    }
}

/// Appends a decimal number, with leading zeros up to `digits_min`.
fn push_number(to: &mut Vec<u8>, number: u64, digits_min: usize) {
    let mut buffer = NumBuffer::new();
    let digits = number.format_into(&mut buffer);
    to.resize(to.len() + digits_min.saturating_sub(digits.len()), b'0');
    to.extend_from_slice(digits.as_bytes());
}

/// Appends [`time::rfc3339`], but much faster.
fn push_time(to: &mut Vec<u8>, at: Wall) {
    let utc = time::utc(at);
    push_number(to, utc.year() as u64, 4);
    let fields = [utc.month(), utc.day(), utc.hour(), utc.minute(), utc.second()];
    for (separator, field) in b"--T::".iter().zip(fields) {
        to.extend_from_slice(&[*separator, b'0' + field as u8 / 10, b'0' + field as u8 % 10]);
    }
    to.push(b'.');
    push_number(to, at.0 % 1_000_000_000, 9);
    to.push(b'Z');
}

/// Appends the [`document`]. For a text payload the JSON is written directly, which is ten times
/// faster.
pub(crate) fn push_json(to: &mut Vec<u8>, view: ItemView<'_>) {
    if let Item::Message(message) = view.item
        && let Ok(text) = std::str::from_utf8(view.payload)
        && !text.is_empty()
    {
        let Message { id, topic, stamp, replayed, sent_at, received_at, .. } = message;
        to.extend_from_slice(br#"{"format":"#);
        push_number(to, api::FORMAT.into(), 1);
        to.extend_from_slice(br#","event":"delivered","id":""#);
        push_id(to, id);
        to.extend_from_slice(br#"","topic":"#);
        escape::push_json_string(to, topic.as_str());

        to.extend_from_slice(br#","text":"#);
        escape::push_json_string(to, text);
        to.extend_from_slice(br#","text_exact":true,"payload_bytes":"#);
        push_number(to, text.len() as u64, 1);

        to.extend_from_slice(br#","origin":"#);
        push_number(to, id.origin.node.0.into(), 1);
        let _ = write!(to, r#","stamp":"{stamp}","replayed":{replayed},"sent_at":""#);
        push_time(to, *sent_at);
        to.extend_from_slice(br#"","received_at":""#);
        push_time(to, *received_at);
        to.extend_from_slice(b"\"}\n");
    } else {
        to.extend_from_slice(escape::json(&document(view).written()).as_bytes());
    }
}

fn document(ItemView { item, payload }: ItemView<'_>) -> api::Followed {
    match item {
        Item::Message(message) if payload.is_empty() => api::Followed::Cleared {
            id: message.id.to_string(),
            topic: message.topic.to_string(),
            origin: message.id.origin.node,
            stamp: message.stamp.to_string(),
        },
        Item::Message(message) => {
            let (text, payload_base64) = payload_json(payload);
            api::Followed::Delivered {
                id: message.id.to_string(),
                topic: message.topic.as_str().to_owned(),
                payload_base64,
                text,
                origin: message.id.origin.node,
                stamp: message.stamp.to_string(),
                replayed: message.replayed,
                sent_at: time::rfc3339(message.sent_at),
                received_at: time::rfc3339(message.received_at),
            }
        }
        Item::Gap(gap) => api::Followed::Gap { gap: gap_json(gap) },
    }
}

pub(crate) fn value_json(value: &Message) -> api::RetainedValue {
    let (text, payload_base64) = payload_json(&value.payload);
    api::RetainedValue {
        topic: value.topic.to_string(),
        text,
        payload_base64,
        id: value.id.to_string(),
        origin: value.id.origin.node,
        stamp: value.stamp.to_string(),
        sent_at: time::rfc3339(value.sent_at),
    }
}

/// Returns a payload as text, and also in Base64 if that text is not exact.
fn payload_json(payload: &[u8]) -> (api::Text, Option<String>) {
    let text = Payload::whole(payload).json();
    let base64 = (!text.text_exact).then(|| BASE64_STANDARD.encode(payload));
    (text, base64)
}

pub(crate) fn gap_json(gap: &Gap) -> api::Gap {
    let first = gap.first.to_string();
    let last = gap.last.to_string();
    let unnamed = gap.is_unnamed().then_some(true);
    api::Gap { origin: gap.first.origin.node, first, last, count: gap.count(), unnamed }
}

#[cfg(test)]
mod tests {
    use gossip_protocol::testing::start;
    use gossip_protocol::{Config, Key, Monotonic, Node, NodeId, Now, StartAt};

    use super::*;

    #[test]
    fn pushed_id_matches_display() {
        for (node, number) in [(1, 0), (8, 1), (10, 100), (u32::MAX, u64::MAX)] {
            let (id, mut text) = (MessageId::new(node, number, number), Vec::new());
            push_id(&mut text, &id);
            assert_eq!(text, id.to_string().as_bytes());
        }
    }

    #[test]
    fn pushed_time_matches_the_formatted_one() {
        for at in [0, 412, 951_868_799_999_999_999, 1_785_499_402_000_000_412, u64::MAX].map(Wall) {
            let mut text = Vec::new();
            push_time(&mut text, at);
            assert_eq!(text, time::rfc3339(at).as_bytes());
        }
    }

    /// Three messages, 0.6 s apart.
    fn items() -> Vec<Item> {
        let at = |ms: u64| Now { monotonic: Monotonic(ms * 1_000_000), wall: Wall(ms * 1_000_000) };
        let mut node = Node::new(&Config::new(NodeId(8), start(1), Key([1; 32]), 1), at(0));
        let sent: [(u64, &str, &[u8]); 3] = [
            (0, "", br#"ripe "bananas""#),
            (600, "a", "\\\"\u{202e}\n".as_bytes()),
            (1_200, "", b"\xff"),
        ];
        for (ms, topic, payload) in sent {
            node.send_anyway_on(at(ms), &topic.parse().unwrap(), payload, 1).unwrap();
        }
        node.read(at(60_000), &mut node.subscribe(None, StartAt::Beginning)).items
    }

    fn printed(is_json: bool) -> String {
        let items = items();
        let (mut lines, mut group) = (Lines::new(is_json, TimeZone::UTC), Group::default());
        items.iter().for_each(|item| lines.push(&mut group, item.into()));
        String::from_utf8(group.own).unwrap()
    }

    #[test]
    fn each_line_has_its_own_time_and_date() {
        let expected = "00:00:00 1970-01-01  8.1  ripe \"bananas\"\n\
                        00:00:00 1970-01-01  8.2  [a]  \\\\\"\\u{202e}\\n\n\
                        00:00:01 1970-01-01  8.3  [1 byte, binary]\n";
        assert_eq!(printed(false), expected);
    }

    #[test]
    fn json_equals_the_document() {
        let whole: String =
            items().iter().map(|it| escape::json(&document(it.into()).written())).collect();
        assert_eq!(printed(true), whole);
    }
}
