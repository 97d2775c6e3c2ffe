//! Writes the JSON of a message with a shared payload, without ever holding all of it.

use std::io::{self, Write};

use base64::prelude::{BASE64_STANDARD, Engine};
use gossip_node::control::EXCERPT_BYTES_MAX;
use gossip_node::{SharedPayload, SharedPayloads};
use gossip_protocol::Item;

use crate::cli::render::{escape, item};

/// Room for the fields of a line, apart from its payload.
const LINE_BYTES: usize = 512;
/// A multiple of three, so that only the last piece of Base64 has padding.
const PIECE_BYTES: usize = 6 << 10;
/// A piece of text goes on to the end of its last character.
const CONTINUATION_BYTES_MAX: usize = 3;
/// The fields of the pool's placeholder. No string can contain this, because its quotes are escaped.
const PLACEHOLDER: &str = r#""text":"?","text_exact":true,"payload_bytes":1"#;

/// Writes an item's line of `follow-messages --json`.
pub(super) fn write_line(
    to: &mut dyn Write,
    item: &Item,
    shared: &SharedPayloads,
) -> io::Result<()> {
    write(to, &line(item), payload_of(item, shared))
}

/// Like [`write_line`], without the line break.
pub(super) fn write_item(
    to: &mut dyn Write,
    item: &Item,
    shared: &SharedPayloads,
) -> io::Result<()> {
    write(to, line(item).trim_ascii_end(), payload_of(item, shared))
}

pub(super) fn line(item: &Item) -> Vec<u8> {
    let payload_bytes = if let Item::Message(message) = item { message.payload.len() } else { 0 };
    let mut line = Vec::with_capacity(LINE_BYTES + payload_bytes + payload_bytes / 4);
    item::push_json(&mut line, item.into());
    line
}

fn payload_of<'a>(item: &Item, shared: &'a SharedPayloads) -> Option<&'a SharedPayload> {
    let Item::Message(message) = item else { return None };
    shared.get(&message.stamp).map(AsRef::as_ref)
}

/// Writes `json`, with the fields of any shared payload in the place of the placeholder's.
pub(super) fn write(
    to: &mut dyn Write,
    json: &[u8],
    shared: Option<&SharedPayload>,
) -> io::Result<()> {
    let Some(payload) = shared else { return to.write_all(json) };

    let parts = str::from_utf8(json).ok().and_then(|json| json.split_once(PLACEHOLDER));
    let (before, after) = parts.ok_or(io::ErrorKind::InvalidData)?;
    let bytes = payload.bytes();
    let is_text = payload.is_text()?;
    let text_end = if is_text { bytes } else { bytes.min(EXCERPT_BYTES_MAX) };

    write!(to, r#"{before}"text":""#)?;
    let mut start = 0;
    while start < text_end {
        let end = text_end.min(start + PIECE_BYTES + CONTINUATION_BYTES_MAX);
        let mut quoted = Vec::with_capacity(2 * (end - start));
        start += quote_piece(&mut quoted, &payload.read(start..end)?);
        to.write_all(&quoted[1..quoted.len() - 1])?;
    }
    write!(to, r#"","text_exact":{is_text},"payload_bytes":{bytes}"#)?;

    if !is_text {
        to.write_all(br#","payload_base64":""#)?;
        for start in (0..bytes).step_by(PIECE_BYTES) {
            let end = bytes.min(start + PIECE_BYTES);
            let encoded = BASE64_STANDARD.encode(payload.read(start..end)?);
            to.write_all(encoded.as_bytes())?;
        }
        to.write_all(b"\"")?;
    }

    to.write_all(after.as_bytes())
}

/// Appends the first piece of `text` as a JSON string, and returns the piece's length.
fn quote_piece(to: &mut Vec<u8>, text: &[u8]) -> usize {
    let cut = text.len().min(PIECE_BYTES);
    let end = cut + text[cut..].iter().take_while(|byte| *byte & 0xc0 == 0x80).count();
    // The strict check is many times faster than the lossy one.
    match str::from_utf8(&text[..end]) {
        Ok(piece) => escape::push_json_string(to, piece),
        Err(_) => escape::push_json_string(to, &String::from_utf8_lossy(&text[..end])),
    }
    end
}

#[cfg(test)]
mod tests {
    use gossip_node::PayloadPool;
    use gossip_protocol::testing::start;
    use gossip_protocol::{Config, Key, Monotonic, Node, NodeId, Now, Wall};
    use rand::rngs::Xoshiro256PlusPlus;
    use rand::seq::IndexedRandom;
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    #[ignore = "slow"]
    fn pieces_equal_the_whole_document() {
        let now = Now { monotonic: Monotonic(0), wall: Wall(0) };
        let mut node = Node::new(&Config::new(NodeId(8), start(1), Key([1; 32]), 1), now);
        node.send_retained(now, &PLACEHOLDER.parse().unwrap(), b"x", 1).unwrap();
        let line_of = |payload: &[u8]| {
            let mut message = node.retained("", None).next().unwrap();
            message.payload = payload.into();
            line(&Item::Message(message))
        };
        let valid = ["a", "\"", "\n", "é", "\u{202e}", "🍌"].map(str::as_bytes);
        let all = [&valid[..], &[b"\x80", b"\xf0\x9f", b"\xff"]].concat();
        for seed in 0..20 {
            let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
            let alphabet = if seed % 2 == 0 { &valid[..] } else { &all };
            let parts =
                (0..rng.random_range(1..60_000)).map(|_| *alphabet.choose(&mut rng).unwrap());
            let payload = Vec::from_iter(parts).concat();
            let mut written = Vec::new();
            let shared = SharedPayload::new(&payload);
            write(&mut written, &line_of(PayloadPool::PLACEHOLDER), Some(&shared)).unwrap();
            assert!(written == line_of(&payload), "seed {seed}");
        }
    }
}
