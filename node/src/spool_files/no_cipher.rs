//! Stands in for the cipher in a build without the feature `encryption`, and changes nothing.

use std::io;

pub(super) const TAG_BYTES: usize = 0;

#[derive(Debug)]
pub(super) struct Cipher;

impl Cipher {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self)
    }

    pub(super) fn seal(&self, _: u64, block: &[u8], sealed: &mut Vec<u8>) -> io::Result<()> {
        sealed.extend_from_slice(block);
        Ok(())
    }

    pub(super) fn open<'a>(&self, _: u64, sealed: &'a mut [u8]) -> io::Result<&'a [u8]> {
        Ok(sealed)
    }
}
