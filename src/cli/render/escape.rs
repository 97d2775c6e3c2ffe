//! Escapes untrusted text for display on a terminal.
//!
//! A message may contain any UTF-8. Printed raw, it could move the cursor, change colours, inject
//! input or reorder its characters. Control and invisible characters are therefore escaped, and so
//! is the backslash, which keeps the output unambiguous.

use std::io;

use serde::Serialize;
use serde_json::Value;
use serde_json::ser::{Formatter, Serializer};

use special::{Special, acts};

use super::count;

mod quotes;
mod special;

/// Escapes a message's text so that it fits on one line.
pub(crate) fn text(text: &str) -> String {
    let mut escaped = Vec::with_capacity(text.len());
    push_text(&mut escaped, text);
    String::from_utf8(escaped).expect("escaping keeps characters whole")
}

/// Returns whether `bytes` are ASCII that [`text`] leaves as it is. That takes half the time of
/// validating and escaping them.
pub(super) fn is_plain_ascii(bytes: &[u8]) -> bool {
    let is_plain = |byte: &u8| (b' '..=b'~').contains(byte) & (*byte != b'\\');
    // Without an early exit inside a block, the compiler uses vector instructions.
    bytes.chunks(256).all(|block| block.iter().fold(true, |all, byte| all & is_plain(byte)))
}

/// Appends the escaped [`text`].
pub(super) fn push_text(to: &mut Vec<u8>, text: &str) {
    let mut written = 0;
    for (at, c) in Special::new(text, b'\\') {
        let after = at + c.len_utf8();
        if !c.is_ascii() && Before::end_of(&text[..at]).allows(c, text[after..].chars().next()) {
            continue;
        }

        to.extend_from_slice(&text.as_bytes()[written..at]);
        written = after;
        match c {
            '\\' => to.extend_from_slice(b"\\\\"),
            '\n' => to.extend_from_slice(b"\\n"),
            '\r' => to.extend_from_slice(b"\\r"),
            '\t' => to.extend_from_slice(b"\\t"),
            c => to.extend(c.escape_unicode().map(|ascii| ascii as u8)),
        }
    }
    to.extend_from_slice(&text.as_bytes()[written..]);
}

/// The maximum length of an [`excerpt`], in characters.
const EXCERPT_CHARS: usize = 200;

/// Escapes and truncates a message's text, for headings and event lines.
pub(crate) fn excerpt(whole: &str) -> String {
    let Some((end, _)) = whole.char_indices().nth(EXCERPT_CHARS) else { return text(whole) };
    let (shown, rest) = whole.split_at(end);
    format!("{}… ({} more)", text(shown), count(rest.chars().count() as u64, "character"))
}

/// Escapes text that quotes user input. Newlines and backslashes are kept.
pub(crate) fn lines(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    let mut before = Before::Other;
    let mut characters = text.chars().peekable();
    while let Some(c) = characters.next() {
        if c != '\n' && acts(c) && !before.allows(c, characters.peek().copied()) {
            escaped.extend(c.escape_unicode());
        } else {
            escaped.push(c);
        }
        before = before.then(c);
    }
    escaped
}

/// Whether a text of any number of lines is safe to show as it is.
pub(crate) fn is_plain(whole: &str) -> bool {
    let mut parts = whole.lines().flat_map(|line| line.split(['\t', '\\']));
    parts.all(|part| text(part) == part)
}

/// Formats a JSON document on one line. Integers above 2^53, which many parsers round, are quoted.
pub(crate) fn json(value: &Value) -> String {
    let mut line = Vec::new();
    push_json(&mut line, value);
    line.push(b'\n');
    String::from_utf8(line).expect("JSON is UTF-8")
}

/// Appends `text` as [`json`] writes a string.
pub(crate) fn push_json_string(to: &mut Vec<u8>, text: &str) {
    /// How far the general way goes, before the fast one is tried again.
    const STRETCH_BYTES: usize = 256;

    to.push(b'"');
    let mut rest = text;
    while !rest.is_empty() {
        rest = &rest[quotes::push_leading(to, rest.as_bytes())..];
        let (stretch, later) = rest.split_at(rest.floor_char_boundary(STRETCH_BYTES));
        push_json_characters(to, stretch);
        rest = later;
    }
    to.push(b'"');
}

fn push_json_characters(to: &mut Vec<u8>, text: &str) {
    let mut written = 0;
    for (at, c) in Special::new(text, b'"') {
        to.extend_from_slice(&text.as_bytes()[written..at]);
        written = at + c.len_utf8();
        match c {
            '"' => to.extend_from_slice(b"\\\""),
            '\\' => to.extend_from_slice(b"\\\\"),
            '\n' => to.extend_from_slice(b"\\n"),
            '\r' => to.extend_from_slice(b"\\r"),
            '\t' => to.extend_from_slice(b"\\t"),
            '\x08' => to.extend_from_slice(b"\\b"),
            '\x0c' => to.extend_from_slice(b"\\f"),
            // Writing to memory cannot fail.
            c => _ = write_json_code(to, c),
        }
    }
    to.extend_from_slice(&text.as_bytes()[written..]);
}

fn write_json_code<W: ?Sized + io::Write>(to: &mut W, c: char) -> io::Result<()> {
    c.encode_utf16(&mut [0; 2]).iter().try_for_each(|unit| write!(to, "\\u{unit:04x}"))
}

fn push_json(to: &mut Vec<u8>, value: &impl Serialize) {
    // Serializing a `Value` or a string to memory cannot fail.
    let _ = value.serialize(&mut Serializer::with_formatter(to, Safe));
}

/// Quotes integers that a double cannot represent exactly, and escapes the control characters that
/// `serde_json` leaves because JSON allows them.
struct Safe;

impl Formatter for Safe {
    fn write_u64<W: ?Sized + io::Write>(&mut self, to: &mut W, value: u64) -> io::Result<()> {
        if value > 1 << 53 { write!(to, "\"{value}\"") } else { write!(to, "{value}") }
    }

    fn write_string_fragment<W: ?Sized + io::Write>(
        &mut self,
        to: &mut W,
        text: &str,
    ) -> io::Result<()> {
        let mut written = 0;
        // A fragment has no quotes or backslashes.
        for (at, c) in Special::new(text, b'"') {
            to.write_all(&text.as_bytes()[written..at])?;
            write_json_code(to, c)?;
            written = at + c.len_utf8();
        }
        to.write_all(&text.as_bytes()[written..])
    }
}

/// The class of the previous character. Joiners and variation selectors are kept only as part of an
/// emoji or a word.
#[derive(Clone, Copy)]
enum Before {
    /// A visible non-ASCII character, which a joiner or selector may follow.
    Visible,
    /// A digit, `#` or `*`, which a selector may follow to form a keycap.
    Keycap,
    /// A selector after something visible.
    Selector,
    Other,
}

impl Before {
    /// Returns the class of the last character of `text`, which depends on the one before it.
    fn end_of(text: &str) -> Self {
        let start = text.char_indices().nth_back(1).map_or(0, |(at, _)| at);
        text[start..].chars().fold(Self::Other, Self::then)
    }

    fn then(self, c: char) -> Self {
        match c {
            '\u{fe0e}' | '\u{fe0f}' if matches!(self, Self::Visible | Self::Keycap) => {
                Self::Selector
            }
            '0'..='9' | '#' | '*' => Self::Keycap,
            c if !c.is_ascii() && !acts(c) => Self::Visible,
            _ => Self::Other,
        }
    }

    fn allows(self, c: char, next: Option<char>) -> bool {
        match c {
            '\u{fe0e}' | '\u{fe0f}' => matches!(self, Self::Visible | Self::Keycap),
            // Joins two visible characters, as in a family emoji or an Indic or Persian word.
            '\u{200c}' | '\u{200d}' => {
                matches!(self, Self::Visible | Self::Selector)
                    && next.is_some_and(|next| !next.is_ascii() && !acts(next))
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::{json as json_line, *};

    #[test]
    fn plain_ascii_is_exactly_the_ascii_that_needs_no_escape() {
        for byte in 0..=u8::MAX {
            for at in [0, 255, 256, 299] {
                let mut bytes = vec![b'x'; 300];
                bytes[at] = byte;
                let is_unchanged = str::from_utf8(&bytes).is_ok_and(|it| text(it) == it);
                assert_eq!(is_plain_ascii(&bytes), is_unchanged, "{byte} at {at}");
            }
        }
    }

    #[test]
    fn letters_and_emoji_pass() {
        for plain in
            ["banana", "Übung macht", "日本語", "שלום", "🍌", "👩‍👩‍👧", "❤️‍🔥", "1️⃣", "👍🏽", "می‌خواهم"]
        {
            assert_eq!([text(plain), lines(plain)], [plain; 2]);
        }
    }

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(text("a\nb\tc\rd"), "a\\nb\\tc\\rd");
        assert_eq!(text("\x1b[31mred"), "\\u{1b}[31mred");
        assert_eq!(text("\u{9b}31m\u{7f}\0"), "\\u{9b}31m\\u{7f}\\u{0}");
        assert_eq!(text("\u{202e}gpj.exe"), "\\u{202e}gpj.exe");
        assert_eq!(text("\u{feff}a\u{200b}b\u{2028}"), "\\u{feff}a\\u{200b}b\\u{2028}");
        assert_eq!(text("\u{e0041}"), "\\u{e0041}");
    }

    /// Escapes one character at a time, as the rules are stated.
    fn text_by_character(text: &str) -> String {
        let mut escaped = String::new();
        let mut before = Before::Other;
        let mut characters = text.chars().peekable();
        while let Some(c) = characters.next() {
            match c {
                '\\' | '\n' | '\r' | '\t' => escaped.extend(c.escape_default()),
                c if before.allows(c, characters.peek().copied()) || !acts(c) => escaped.push(c),
                c => escaped += &format!("\\u{{{:x}}}", u32::from(c)),
            }
            before = before.then(c);
        }
        escaped
    }

    fn json_by_character(text: &str) -> String {
        let escape = |c: char| match acts(c) {
            true => c.encode_utf16(&mut [0; 2]).iter().map(|it| format!("\\u{it:04x}")).collect(),
            false => c.to_string(),
        };
        serde_json::to_string(text).unwrap().chars().map(escape).collect()
    }

    fn mixed_text() -> impl Strategy<Value = String> {
        let piece = prop_oneof![
            "[ -~]{0,40}",
            "[\\x00-\\xff]",
            "[1#ä日👩\"\\\\\u{200c}\u{200d}\u{fe0e}\u{fe0f}\u{202e}\u{e0041}]{1,5}",
            any::<char>().prop_map(String::from),
        ];
        prop::collection::vec(piece, 0..20).prop_map(|pieces| pieces.concat())
    }

    proptest! {
        #[test]
        fn spans_match_single_characters(mixed in mixed_text()) {
            prop_assert_eq!(text(&mixed), text_by_character(&mixed));

            let mut pushed = Vec::new();
            push_json_string(&mut pushed, &mixed);
            let expected = json_by_character(&mixed);
            prop_assert_eq!(&pushed, expected.as_bytes());
            prop_assert_eq!(json_line(&json!(mixed)), expected + "\n");
        }
    }

    #[test]
    fn keeps_joiners_only_between_characters() {
        assert_eq!(text("a\u{200d}b"), "a\\u{200d}b");
        assert_eq!(text("👩\u{200d}"), "👩\\u{200d}");
        assert_eq!(text("👩\u{200d}\u{200d}👩"), "👩\\u{200d}\\u{200d}👩");
        assert_eq!(text("❤\u{fe0f}\u{fe0f}"), "❤\u{fe0f}\\u{fe0f}");
    }

    #[test]
    fn escapes_backslashes() {
        assert_eq!(text("\\n"), "\\\\n");
        assert_ne!(text("\\n"), text("\n"));
    }

    #[test]
    fn json_round_trips_without_control_characters() {
        let foreign = "a\x1b[0m\u{9b}\u{202e}\u{7f}\u{feff}\u{e0041}\n\\\"🍌";
        let document = json_line(&json!({ "text": foreign }));
        assert!(!document.trim_end().chars().any(acts), "{document}");
        let back: Value = serde_json::from_str(&document).unwrap();
        assert_eq!(back["text"], foreign);
    }

    #[test]
    fn quotes_large_integers() {
        let document = json_line(&json!({ "seeds": [7, 1u64 << 53, u64::MAX], "share": 0.5 }));
        let expected = r#"{"seeds":[7,9007199254740992,"18446744073709551615"],"share":0.5}"#;
        assert_eq!(document.trim_end(), expected);
    }

    #[test]
    fn an_excerpt_says_how_much_it_leaves_out() {
        let all = "ä".repeat(EXCERPT_CHARS);
        assert_eq!(excerpt(&all), all);
        assert_eq!(excerpt(&format!("{all}b")), format!("{all}… (1 character more)"));
        assert_eq!(excerpt(&format!("{all}{all}")), format!("{all}… (200 characters more)"));
    }

    #[test]
    fn lines_keeps_newlines_and_backslashes() {
        assert_eq!(lines("error: a\n  why:  \x1b b\\c"), "error: a\n  why:  \\u{1b} b\\c");
    }
}
