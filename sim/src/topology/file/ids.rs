//! The node ids of a file, indexed in order of first appearance.

use std::borrow::Cow;

use indexmap::IndexMap;
use unicode_normalization::{UnicodeNormalization, is_nfc};

use super::label::fold;
use super::limits::{Limit, NODES_MAX};

/// Integer ids with at most this many digits are looked up in an array, of at most 40 MB. Large
/// files nearly always have such ids, and hashing them would be most of the work.
const INDEXED_DIGITS_MAX: usize = 7;
/// Marks a slot of `Ids::by_number` whose id has not occurred.
const UNUSED: u32 = u32::MAX;
/// Longer ids are not normalised.
const NORMALISED_BYTES_MAX: usize = 1024;
/// Shorter ids keep their letter case, because generated ones such as `aB` and `Ab` rely on it.
const FOLDED_CHARS_MIN: usize = 3;

/// A set of node ids that maps each id to its index and back.
#[derive(Debug, Default)]
pub(super) struct Ids {
    /// Whether names match in any letter case.
    pub(super) ignores_case: bool,
    /// The first id that has also occurred in another letter case.
    pub(super) respelled: Option<u32>,
    /// All ids, concatenated in index order.
    text: String,
    /// The offset in `text` at which each id ends.
    ends: Vec<usize>,
    /// The index of each id that is a small integer, stored at that integer's position.
    by_number: Vec<u32>,
    /// The index of every other id.
    by_name: IndexMap<Box<str>, u32>,
}

impl Ids {
    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(super) fn get(&self, index: u32) -> &str {
        let start = (index as usize).checked_sub(1).map_or(0, |previous| self.ends[previous]);
        &self.text[start..self.ends[index as usize]]
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = &str> {
        (0..self.len() as u32).map(|index| self.get(index))
    }

    pub(super) fn find(&self, id: &str) -> Option<u32> {
        match small_number(id) {
            Some(number) => self.by_number.get(number).copied().filter(|index| *index != UNUSED),
            None => self.by_name.get(&*self.key(id)).copied(),
        }
    }

    /// Returns the index of `id`, and adds it if it is new.
    pub(super) fn insert(&mut self, id: &str) -> Result<u32, Limit> {
        if let Some(index) = self.find(id) {
            let is_respelled = self.ignores_case && self.get(index) != normalised(id);
            self.respelled = self.respelled.or(is_respelled.then_some(index));
            return Ok(index);
        }
        if self.len() == NODES_MAX {
            return Err(Limit::Nodes);
        }

        let index = self.len() as u32;
        let id = normalised(id);
        self.text.push_str(&id);
        self.ends.push(self.text.len());

        if let Some(number) = small_number(&id) {
            self.by_number.resize(self.by_number.len().max(number + 1), UNUSED);
            self.by_number[number] = index;
        } else {
            self.by_name.insert(self.key(&id).into(), index);
        }
        Ok(index)
    }

    fn key<'a>(&self, id: &'a str) -> Cow<'a, str> {
        let id = normalised(id);
        let is_word = id.len() <= NORMALISED_BYTES_MAX && id.chars().count() >= FOLDED_CHARS_MIN;
        if self.ignores_case && is_word { fold(&id).into() } else { id }
    }
}

/// The value of a short decimal number without leading zeros.
fn small_number(id: &str) -> Option<usize> {
    match id.as_bytes() {
        [b'0'] => Some(0),
        [b'1'..=b'9', ..] if id.len() <= INDEXED_DIGITS_MAX => id.parse().ok(),
        _ => None,
    }
}

/// Composes accents (NFC), since systems encode the same name differently.
fn normalised(id: &str) -> Cow<'_, str> {
    if id.is_ascii() || id.len() > NORMALISED_BYTES_MAX || is_nfc(id) {
        id.into()
    } else {
        id.nfc().collect::<String>().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_has_one_index() {
        let mut ids = Ids::default();
        let all = ["7", "07", "x", "0", "", "12345678", "7x"];
        let indices = [0, 1, 2, 3, 4, 5, 6];
        assert_eq!(all.map(|id| ids.insert(id).unwrap()), indices);
        assert_eq!(all.map(|id| ids.insert(id).unwrap()), indices, "known ids keep their index");
        assert!(ids.iter().eq(all));
        assert_eq!((ids.find("3"), ids.find("8")), (None, None));
    }
}
