//! Shows a payload that may be binary, large, or known only by its start.

use std::borrow::Cow;
use std::str;

use gossip_node::control::EXCERPT_BYTES_MAX;

use super::count;
use crate::api;
use crate::network::messages::Retained;
use crate::network::trace::Gathered;

/// How many characters of a large text its label shows.
const LABEL_CHARS: usize = 100;

/// A payload, or its start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Payload<'a> {
    pub(crate) start: &'a [u8],
    /// The length of the whole payload, if it is known.
    pub(crate) bytes: Option<u64>,
}

impl<'a> Payload<'a> {
    pub(crate) fn whole(payload: &'a [u8]) -> Self {
        Self { start: payload, bytes: Some(payload.len() as u64) }
    }

    pub(crate) fn of_message(message: &'a Retained) -> Self {
        Self { start: &message.info.payload, bytes: Some(message.payload_bytes) }
    }

    pub(crate) fn of_trace(gathered: &'a Gathered) -> Self {
        Self { start: &gathered.payload, bytes: gathered.payload_bytes }
    }

    /// Whether this is a truncated payload that may be text.
    pub(crate) fn is_cut_text(self) -> bool {
        !self.is_whole() && self.text().is_some()
    }

    /// A short text as it is, and a description of anything else. The result is not escaped.
    pub(crate) fn label(self) -> Cow<'a, str> {
        let size = self.bytes.map_or("unknown size".into(), |bytes| count(bytes, "byte"));
        match self.text() {
            // No other message is empty.
            _ if self.bytes == Some(0) => "[clears a retained value]".into(),
            Some(text) if self.is_whole() && text.len() <= EXCERPT_BYTES_MAX => text.into(),
            Some(text) => {
                format!("[{size}] {}…", text.chars().take(LABEL_CHARS).collect::<String>()).into()
            }
            None => format!("[{size}, binary]").into(),
        }
    }

    pub(crate) fn json(self) -> api::Text {
        let start = &self.start[..self.start.len().min(EXCERPT_BYTES_MAX)];
        let text = self.text();
        api::Text {
            text: text.map_or_else(|| String::from_utf8_lossy(start).into_owned(), str::to_owned),
            text_exact: self.is_whole() && text.is_some(),
            payload_bytes: self.bytes.unwrap_or(self.start.len() as u64),
        }
    }

    fn is_whole(self) -> bool {
        self.bytes == Some(self.start.len() as u64)
    }

    /// The known part as text, without a partial last character; `None` if it is binary.
    fn text(self) -> Option<&'a str> {
        match str::from_utf8(self.start) {
            Err(error) if error.error_len().is_none() && !self.is_whole() => {
                str::from_utf8(&self.start[..error.valid_up_to()]).ok()
            }
            text => text.ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_utf8_is_still_text() {
        let start = &"aä".as_bytes()[..2];
        let cut = Payload { start, bytes: Some(70_000) };
        assert!(cut.is_cut_text());
        assert_eq!((&*cut.json().text, cut.json().text_exact), ("a", false));
        let whole = Payload::whole(start);
        assert!(!whole.is_cut_text());
        assert_eq!((&*whole.json().text, whole.json().text_exact), ("a\u{fffd}", false));
    }

    #[test]
    fn json_has_whole_texts_and_labels_are_short() {
        for (byte, is_text) in [(b'x', true), (0xff, false)] {
            let bytes = vec![byte; EXCERPT_BYTES_MAX + 1];
            let (json, label) = (Payload::whole(&bytes).json(), Payload::whole(&bytes).label());
            assert_eq!(json.text.chars().count(), EXCERPT_BYTES_MAX + usize::from(is_text));
            assert_eq!((json.text_exact, json.payload_bytes), (is_text, 65_537));
            assert!(label.len() < 200 && label.contains("65537"), "{label}");
        }
    }
}
