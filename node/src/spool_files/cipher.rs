//! Encrypts the blocks of one spool file, with a random key that is never written anywhere.
//!
//! A block's nonce is its offset in the file, where nothing else is ever written.

use std::io;

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use zeroize::Zeroizing;

use crate::key::random;

/// What sealing adds to a block.
pub(super) const TAG_BYTES: usize = 16;

#[derive(Debug)]
pub(super) struct Cipher(LessSafeKey);

impl Cipher {
    pub(super) fn new() -> io::Result<Self> {
        let key = Zeroizing::new(random::<32>()?);
        Ok(Self(LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &*key).map_err(invalid)?)))
    }

    /// Appends the sealed form of the block at `offset` to `sealed`.
    pub(super) fn seal(&self, offset: u64, block: &[u8], sealed: &mut Vec<u8>) -> io::Result<()> {
        let start = sealed.len();
        sealed.extend_from_slice(block);
        let tag =
            self.0.seal_in_place_separate_tag(nonce(offset), Aad::empty(), &mut sealed[start..]);
        sealed.extend_from_slice(tag.map_err(invalid)?.as_ref());
        Ok(())
    }

    /// Returns the content of the block at `offset`. Fails if the block has changed.
    pub(super) fn open<'a>(&self, offset: u64, sealed: &'a mut [u8]) -> io::Result<&'a [u8]> {
        Ok(self.0.open_in_place(nonce(offset), Aad::empty(), sealed).map_err(invalid)?)
    }
}

fn nonce(offset: u64) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[..size_of::<u64>()].copy_from_slice(&offset.to_le_bytes());
    Nonce::assume_unique_for_key(nonce)
}

fn invalid(_: ring::error::Unspecified) -> io::Error {
    io::ErrorKind::InvalidData.into()
}
