//! Finds the characters that may need an escape, so that the spans between them can be copied whole.

use wide::u8x16;

/// The bytes that are compared at once.
const BLOCK_BYTES: usize = 16;
/// The lowest first byte of a character beyond ASCII.
const MULTIBYTE_FROM: u8 = 0xc2;

/// Iterates over a text's backslashes, its quotes and the characters that [act](acts), with their
/// offsets.
pub(super) struct Special<'a> {
    text: &'a str,
    quote: u8,
    /// Where the current block ends, and one bit for each of its candidates that is left.
    block_end: usize,
    candidates: u32,
}

impl<'a> Special<'a> {
    /// A text without quotes passes a backslash as the `quote`.
    pub(super) fn new(text: &'a str, quote: u8) -> Self {
        Self { text, quote, block_end: 0, candidates: 0 }
    }

    /// Moves on to the next block that has a candidate.
    fn find_candidates(&mut self) -> Option<()> {
        let mut rest = self.text.as_bytes().get(self.block_end..)?;
        let mut candidates = 0;
        let mut end = self.block_end;
        while candidates == 0
            && let Some((block, later)) = rest.split_first_chunk()
        {
            candidates = candidates_in(*block, self.quote);
            end += BLOCK_BYTES;
            rest = later;
        }

        if candidates == 0 {
            let mut block = [b' '; BLOCK_BYTES];
            block[..rest.len()].copy_from_slice(rest);
            candidates = candidates_in(block, self.quote);
            end += BLOCK_BYTES;
        }

        self.block_end = end;
        self.candidates = candidates;
        (candidates != 0).then_some(())
    }
}

impl Iterator for Special<'_> {
    type Item = (usize, char);

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if self.candidates == 0 {
                self.find_candidates()?;
            }
            let index = self.candidates.trailing_zeros();
            self.candidates ^= 1 << index;

            let at = self.block_end - BLOCK_BYTES + index as usize;
            let byte = self.text.as_bytes()[at];
            if byte.is_ascii() {
                return Some((at, byte.into()));
            }
            if let Some(c) = self.text[at..].chars().next().filter(|c| acts(*c)) {
                return Some((at, c));
            }
        }
    }
}

/// Returns one bit for each byte that is special, or begins a character beyond ASCII.
#[inline(always)]
fn candidates_in(block: [u8; BLOCK_BYTES], quote: u8) -> u32 {
    let block = u8x16::from_array(block);
    let is_control = block.simd_lt(u8x16::splat(b' ')) | block.simd_eq(u8x16::splat(0x7f));
    let is_syntax = block.simd_eq(u8x16::splat(b'\\')) | block.simd_eq(u8x16::splat(quote));
    let is_multibyte = block.simd_ge(u8x16::splat(MULTIBYTE_FROM));
    (is_control | is_syntax | is_multibyte).to_bitmask()
}

/// Whether a character is invisible or affects the text around it.
pub(super) fn acts(c: char) -> bool {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_each_character_at_every_offset() {
        for c in ('\0'..='\u{ff}').chain(['日', '\u{202e}', '🍌', '\u{e0041}']) {
            for at in 0..=2 * BLOCK_BYTES + 1 {
                let text = format!("{}{c}{}", " ".repeat(at), "~".repeat(at % 3));
                let expected = (acts(c) || c == '\\' || c == '"').then_some((at, c));
                assert_eq!(Vec::from_iter(Special::new(&text, b'"')), expected.as_slice());
            }
        }
    }
}
