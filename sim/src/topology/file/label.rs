//! Node labels, the comparison of names, and the sanitising of text from a file for display.

use serde::{Deserialize, Serialize};
use unicode_normalization::UnicodeNormalization;

/// Longer labels are truncated.
const LABEL_CHARS_MAX: usize = 40;
/// Longer quotations in messages are truncated.
const EXCERPT_CHARS_MAX: usize = 60;
/// The most names that a message lists.
const LISTED_MAX: usize = 32;
/// How far to search for an entity's `;`. The limit keeps the time linear for text full of `&`.
const ENTITY_BYTES_MAX: usize = 12;

/// The label of each node, in order of node number. Empty if nodes are known by number only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Labels(pub Vec<String>);

impl Labels {
    /// Returns a node's label. Nodes added later have none.
    #[must_use]
    pub fn of(&self, node: u32) -> Option<&str> {
        self.0.get((node as usize).checked_sub(1)?).map(String::as_str)
    }
}

/// A name in the one letter case and Unicode form in which names are compared.
#[must_use]
pub fn fold(name: &str) -> String {
    match name.is_ascii() {
        true => name.to_ascii_lowercase(),
        false => {
            name.nfd().flat_map(char::to_uppercase).flat_map(char::to_lowercase).nfc().collect()
        }
    }
}

/// Whether two names differ at most in letter case and Unicode form.
#[must_use]
pub fn same_name(a: &str, b: &str) -> bool {
    if a.is_ascii() && b.is_ascii() { a.eq_ignore_ascii_case(b) } else { fold(a) == fold(b) }
}

/// Converts `name` to a label: one short line without control characters.
pub(super) fn label(name: &str) -> String {
    one_line(name).take(LABEL_CHARS_MAX).collect()
}

/// Shortens `text` for a message.
pub(super) fn excerpt(text: &str) -> String {
    let mut chars = one_line(text);
    let start: String = chars.by_ref().take(EXCERPT_CHARS_MAX).collect();
    if chars.next().is_some() { start + "…" } else { start }
}

/// Lists names for a message: `` `a`, `b` and 7 more ``.
pub(super) fn listed(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let mut names = names.into_iter().map(|name| format!("`{}`", excerpt(name.as_ref())));
    let first = names.by_ref().take(LISTED_MAX).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

/// The words of `text`, joined by single spaces. Control characters separate words too.
fn one_line(text: &str) -> impl Iterator<Item = char> {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control());
    words.filter(|word| !word.is_empty()).flat_map(|word| " ".chars().chain(word.chars())).skip(1)
}

/// Resolves the HTML entities that GML and DOT use, such as `&#246;` and `&amp;`.
pub(super) fn without_entities(text: &str) -> String {
    let mut plain = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('&') {
        plain.push_str(before);
        let end = after.bytes().take(ENTITY_BYTES_MAX).position(|byte| byte == b';');
        let resolved = end.and_then(|end| Some((entity(&after[..end])?, &after[end + 1..])));
        let (character, after) = resolved.unwrap_or(('&', after));
        plain.push(character);
        rest = after;
    }
    plain + rest
}

/// The character that `&name;` stands for.
pub(super) fn entity(name: &str) -> Option<char> {
    let reference = format!("&{name};");
    if name == "nbsp" {
        Some(' ')
    } else {
        quick_xml::escape::unescape(&reference).ok()?.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_one_short_line() {
        assert_eq!(label(" New\r\n\tYork\u{1b} "), "New York");
        assert_eq!(label(&"é".repeat(100)).chars().count(), LABEL_CHARS_MAX);
    }

    #[test]
    fn unknown_entities_are_kept() {
        assert_eq!(without_entities("K&#246;ln &amp; R&D; &#x41;&"), "Köln & R&D; A&");
    }
}
