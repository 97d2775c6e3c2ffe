//! Escapes untrusted text for display on a terminal.
//!
//! A message may contain any UTF-8. Printed raw, it could move the cursor, change colours, inject
//! input or reorder its characters. Control and invisible characters are therefore escaped, and so
//! is the backslash, which keeps the output unambiguous.

use std::fmt::Write;
use std::io;

use serde::Serialize;
use serde_json::Value;
use serde_json::ser::{Formatter, Serializer};

use super::count;

/// Escapes a message's text so that it fits on one line.
pub(crate) fn text(text: &str) -> String {
    if is_plain_ascii(text.as_bytes()) {
        return text.to_owned();
    }

    let mut escaped = String::with_capacity(text.len());
    let mut before = Before::Other;
    let mut characters = text.chars().peekable();
    while let Some(c) = characters.next() {
        match c {
            '\\' => escaped.push_str("\\\\"),
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            c if before.allows(c, characters.peek().copied()) || !acts(c) => escaped.push(c),
            c => push_code(&mut escaped, c),
        }
        before = before.then(c);
    }
    escaped
}

/// Whether all bytes are printable ASCII other than the backslash, which [`text`] leaves as it is.
pub(super) fn is_plain_ascii(bytes: &[u8]) -> bool {
    // Eight bytes at a time. Each term sets a high bit if a byte is below a space, from DEL up, or
    // a backslash. Only such a byte can carry into the next.
    // 0x0101…01: multiplying it by a byte repeats that byte eight times.
    const EVERY_BYTE: u64 = u64::MAX / 255;
    let mut rest = bytes;
    let mut flags = 0;
    // A pattern, because the release build does not inline slice methods in this crate.
    while let &[a, b, c, d, e, f, g, h, ref later @ ..] = rest {
        let word = u64::from_ne_bytes([a, b, c, d, e, f, g, h]);
        let is_backslash = (word ^ (EVERY_BYTE * 0x5c)).wrapping_sub(EVERY_BYTE);
        flags |= word.wrapping_sub(EVERY_BYTE * 0x20)
            | word
            | word.wrapping_add(EVERY_BYTE)
            | is_backslash;
        rest = later;
    }

    flags & (EVERY_BYTE * 0x80) == 0
        && rest.iter().all(|byte| matches!(byte, b' '..=b'[' | b']'..=b'~'))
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
            push_code(&mut escaped, c);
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
    if is_plain_ascii(text.as_bytes()) && !text.contains('"') {
        to.push(b'"');
        to.extend_from_slice(text.as_bytes());
        to.push(b'"');
    } else {
        push_json(to, &text);
    }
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
        if !is_plain_ascii(text.as_bytes()) {
            for (at, found) in text.match_indices(acts) {
                to.write_all(&text.as_bytes()[written..at])?;
                found.encode_utf16().try_for_each(|unit| write!(to, "\\u{unit:04x}"))?;
                written = at + found.len();
            }
        }
        to.write_all(&text.as_bytes()[written..])
    }
}

fn push_code(to: &mut String, c: char) {
    let _ = write!(to, "\\u{{{:x}}}", u32::from(c));
}

/// Whether a character is invisible or affects the text around it.
fn acts(c: char) -> bool {
    c.is_control()
        || matches!(c,
            '\u{ad}' // soft hyphen
            | '\u{34f}' // combining grapheme joiner
            | '\u{61c}' // Arabic letter mark
            | '\u{115f}' | '\u{1160}' | '\u{3164}' | '\u{ffa0}' // Hangul fillers
            | '\u{17b4}' | '\u{17b5}' // Khmer inherent vowels
            | '\u{180b}'..='\u{180f}' // Mongolian selectors and separator
            | '\u{200b}'..='\u{200f}' // zero-width characters, direction marks
            | '\u{2028}'..='\u{202e}' // line and paragraph ends, direction overrides
            | '\u{2060}'..='\u{206f}' // invisible operators, direction isolates
            | '\u{fe00}'..='\u{fe0f}' // variation selectors
            | '\u{feff}' // byte order mark
            | '\u{fff0}'..='\u{fffb}' // interlinear annotation
            | '\u{13430}'..='\u{1345f}' // hieroglyph format controls
            | '\u{1bca0}'..='\u{1bca3}' // shorthand format controls
            | '\u{1d173}'..='\u{1d17a}' // musical format controls
            | '\u{e0000}'..='\u{e0fff}') // tags, further selectors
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
    use serde_json::json;

    use super::{json as json_line, *};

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

    #[test]
    fn plain_ascii_is_exact_at_every_offset() {
        for (byte, at) in (0..=u8::MAX).flat_map(|byte| (0..19).map(move |at| (byte, at))) {
            for filler in [b' ', b'[', b']', b'~'] {
                let mut bytes = [filler; 19];
                bytes[at] = byte;
                let is_plain = byte.is_ascii() && !acts(byte.into()) && byte != b'\\';
                assert_eq!(is_plain_ascii(&bytes), is_plain, "{bytes:?}");
            }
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
