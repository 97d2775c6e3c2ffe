//! A node's network keys: one in use, and others that it accepts during a rotation.

use std::fmt;
use std::str::FromStr;

use zeroize::Zeroize;

use super::Key;

/// A key that is zeroed when it is dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Wiped(pub(crate) Key);

impl Drop for Wiped {
    fn drop(&mut self) {
        self.0.0.zeroize();
    }
}

/// Runs `work`, then zeroes `BYTES` of the stack that it used. Moves and third-party code leave
/// copies of keys on the stack, which no destructor erases. The returned value is not zeroed, so it
/// must hold its secrets on the heap.
pub(crate) fn scrubbed<const BYTES: usize, T>(work: impl FnOnce() -> T) -> T {
    // A separate frame puts everything that `work` uses in the part of the stack that is zeroed.
    #[inline(never)]
    fn call<T>(work: impl FnOnce() -> T) -> T {
        work()
    }
    let result = call(work);
    zeroize::zeroize_stack::<BYTES>();
    result
}

/// One to [`Keys::MAX`] network keys. A node uses the first and accepts all.
///
/// They are zeroed on drop, and `Debug` shows only their fingerprints. The text form has one key of
/// 64 hexadecimal digits per line, and may have empty lines and comments that begin with `#`.
#[derive(Clone, PartialEq, Eq)]
pub struct Keys(Vec<Wiped>);

/// The text or list is not a valid [`Keys`]. The error never quotes the input, which may be secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ParseKeysError {
    /// There is no key.
    #[error("it contains no key")]
    Empty,
    /// The line with this number is not a key.
    #[error("line {0} is not a key of 64 hexadecimal digits")]
    Line(usize),
    /// There are more than [`Keys::MAX`] keys.
    #[error("it contains more than {} keys", Keys::MAX)]
    TooMany,
}

impl Key {
    /// Returns 16 hexadecimal digits that identify the key and reveal nothing about it.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        let hash = blake3::derive_key("gossip-network 2026 key fingerprint v1", &self.0);
        blake3::Hash::from(hash).to_hex()[..16].to_owned()
    }
}

impl Keys {
    /// The maximum number of keys. A handshake datagram costs up to two hashes per key.
    pub const MAX: usize = 16;

    /// Collects keys in order, leaving out repetitions.
    ///
    /// # Errors
    ///
    /// Fails if there are none or too many.
    pub fn new(keys: impl IntoIterator<Item = Key>) -> Result<Self, ParseKeysError> {
        Self::collect(keys.into_iter().map(Ok))
    }

    fn collect(
        keys: impl Iterator<Item = Result<Key, ParseKeysError>>,
    ) -> Result<Self, ParseKeysError> {
        // Reserve the full capacity, because a reallocation would leave copies of keys in freed
        // memory.
        let mut all = Vec::with_capacity(Self::MAX);
        for key in keys {
            let key = Wiped(key?);
            if all.contains(&key) {
                continue;
            }
            if all.len() == Self::MAX {
                return Err(ParseKeysError::TooMany);
            }
            all.push(key);
        }
        if all.is_empty() { Err(ParseKeysError::Empty) } else { Ok(Self(all)) }
    }

    /// Returns the key in use.
    #[must_use]
    pub fn first(&self) -> &Key {
        &self.0[0].0
    }

    /// Returns all keys, beginning with the one in use.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Key> {
        self.0.iter().map(|key| &key.0)
    }
}

impl From<Key> for Keys {
    fn from(key: Key) -> Self {
        Self(vec![Wiped(key)])
    }
}

impl FromStr for Keys {
    type Err = ParseKeysError;

    fn from_str(text: &str) -> Result<Self, ParseKeysError> {
        // Some editors begin a file with a byte order mark.
        let text = text.trim_start_matches('\u{feff}');
        let line_end = if text.contains('\n') { '\n' } else { '\r' };
        let lines = text.split(line_end).zip(1..);
        Self::collect(lines.filter_map(|(line, number)| {
            let digits = line.split('#').next().map(str::trim).filter(|it| !it.is_empty())?;
            // Nothing is hashed: `Hash` only serves as a parser of 64 hexadecimal digits.
            let key = blake3::Hash::from_hex(digits).map(|hash| Key(hash.into()));
            Some(key.map_err(|_| ParseKeysError::Line(number)))
        }))
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter().map(Key::fingerprint)).finish()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Generates the lines of a key file, each with the key that it contains, if any. There are few
    /// enough distinct keys to cause repetitions, but enough to exceed the limit.
    fn lines() -> impl Strategy<Value = Vec<(Option<Key>, String)>> {
        let key = prop::option::weighted(0.8, (0..24u8).prop_map(|n| Key([n * 11; 32])));
        let line = (key, any::<bool>(), "[ \\t]{0,2}", "( ?#[^\\n]{0,70})?\\r?");
        let line = line.prop_map(|(key, is_upper, blanks, comment)| {
            let digits = key.map(|key| blake3::Hash::from(key.0).to_string()).unwrap_or_default();
            let digits = if is_upper { digits.to_uppercase() } else { digits };
            (key, format!("{blanks}{digits}{blanks}{comment}\n"))
        });
        prop::collection::vec(line, 0..48)
    }

    #[test]
    fn lines_may_end_in_a_carriage_return_alone() {
        let [old, new] = ["11", "22"].map(|digits| digits.repeat(32));
        let keys: Keys = format!("# keys\r{old} # old\r{new}\r").parse().unwrap();
        assert!(keys.iter().eq(&[Key([0x11; 32]), Key([0x22; 32])]));
    }

    proptest! {
        #[test]
        #[ignore = "slow"]
        fn parsing_keeps_order_and_drops_duplicates(lines in lines(), mark in "\u{feff}?") {
            let mut expected = Vec::new();
            for key in lines.iter().filter_map(|(key, _)| *key) {
                if !expected.contains(&key) {
                    expected.push(key);
                }
            }
            let expected = match expected.len() {
                0 => Err(ParseKeysError::Empty),
                1..=Keys::MAX => Ok(expected),
                _ => Err(ParseKeysError::TooMany),
            };
            let text = lines.iter().fold(mark, |text, (_, line)| text + line);
            let parsed = text.parse::<Keys>().map(|keys| keys.iter().copied().collect());
            prop_assert_eq!(parsed, expected);
        }

        #[test]
        #[ignore = "slow"]
        fn invalid_line_is_reported_by_number_only(
            lines in lines(),
            // Too short, too long, with a wrong character, or 64 bytes that are not all ASCII.
            bad in "[0-9a-f]{1,63}|[0-9a-f]{65,130}|[0-9a-f]{31}[g-z+ ][0-9a-f]{32}|[0-9a-f]{62}ä",
        ) {
            let before = &lines[..lines.len().min(Keys::MAX)];
            let text = before.iter().fold(String::new(), |text, (_, line)| text + line) + &bad;
            prop_assert_eq!(text.parse::<Keys>(), Err(ParseKeysError::Line(before.len() + 1)));
        }
    }
}
