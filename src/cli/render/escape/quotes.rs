//! Escapes ASCII whose only special characters are quotes and backslashes, for a JSON string.
//!
//! A text that is JSON itself has a quote every few bytes. Copying blocks of a fixed size between
//! arrays then needs neither calls of `memcpy` nor checks of bounds.

use wide::u8x16;

const BLOCK_BYTES: usize = 32;
/// A block may double, and each copy writes a whole block.
const WRITTEN_MAX: usize = 4 * BLOCK_BYTES;
/// The output is appended once there is this much.
const GATHERED_BYTES: usize = 512;

/// Appends a prefix of `bytes` that needs no other escapes, and returns its length.
pub(super) fn push_leading(to: &mut Vec<u8>, bytes: &[u8]) -> usize {
    if bytes.len() < 2 * BLOCK_BYTES {
        return 0;
    }

    let mut gathered = [0; GATHERED_BYTES + WRITTEN_MAX];
    let (mut read, mut written) = (0, 0);
    while let Some(window) = bytes[read..].first_chunk()
        && let Some(quotes) = quotes_in(window)
        && let Some(room) = gathered[written..].first_chunk_mut()
    {
        written += escape_block(window, quotes, room);
        read += BLOCK_BYTES;
        if written >= GATHERED_BYTES {
            to.extend_from_slice(&gathered[..std::mem::take(&mut written)]);
        }
    }

    to.extend_from_slice(&gathered[..written]);
    read
}

/// Returns one bit for each quote or backslash in the first block, or `None` if that has another
/// special character.
#[inline(always)]
fn quotes_in(window: &[u8; 2 * BLOCK_BYTES]) -> Option<u32> {
    let (halves, _) = window.as_chunks();
    let (low, high) = (u8x16::from_array(halves[0]), u8x16::from_array(halves[1]));

    let is_other =
        |half: u8x16| half.simd_lt(u8x16::splat(b' ')) | half.simd_ge(u8x16::splat(0x7f));
    let quotes = |half: u8x16| {
        (half.simd_eq(u8x16::splat(b'"')) | half.simd_eq(u8x16::splat(b'\\'))).to_bitmask()
    };
    ((is_other(low) | is_other(high)).to_bitmask() == 0).then(|| quotes(low) | quotes(high) << 16)
}

/// Writes the first block of `window`, with a backslash before each of its `quotes`. Returns its new length.
#[inline(always)]
fn escape_block(
    window: &[u8; 2 * BLOCK_BYTES],
    mut quotes: u32,
    to: &mut [u8; WRITTEN_MAX],
) -> usize {
    to[..BLOCK_BYTES].copy_from_slice(&window[..BLOCK_BYTES]);

    let mut added = 0;
    while quotes != 0 {
        // The remainders change nothing, but show the compiler that the indexes are in bounds.
        let at = quotes.trailing_zeros() as usize % BLOCK_BYTES;
        let moved = at + added % BLOCK_BYTES;
        to[moved] = b'\\';
        to[moved + 1..][..BLOCK_BYTES].copy_from_slice(&window[at..][..BLOCK_BYTES]);

        added += 1;
        quotes &= quotes - 1;
    }
    BLOCK_BYTES + added
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use crate::cli::render::escape::{json, push_json_string};

    proptest! {
        /// Long stretches of quotes and plain characters, with a few of any other kind between them.
        #[test]
        fn agrees_with_the_serializer(
            text in r#"(?s)((["\\]{0,70}|["\\a-z{}:, ~]{0,700})[\x00\n\x7f\u{e9}\u{202e}\u{1f600}]?){0,5}"#,
        ) {
            let mut escaped = Vec::new();
            push_json_string(&mut escaped, &text);
            escaped.push(b'\n');
            prop_assert_eq!(String::from_utf8(escaped).unwrap(), json(&text.into()));
        }
    }
}
