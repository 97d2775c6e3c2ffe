//! Replaces `noise` when the `encryption` feature is off. No handshake can begin, so the types are
//! uninhabited.

use std::convert::Infallible;

use super::noise_message::{Cipher, Message, Response};
use crate::config::Wiped;
use crate::datagram::header::{KeyId, TAG_BYTES};

pub(crate) struct Initiator(Infallible);

pub(crate) struct Ciphers {
    pub(crate) id: KeyId,
    never: Infallible,
}

impl Initiator {
    pub(crate) fn new(_: &Wiped, _: Wiped) -> Option<(Self, Message)> {
        None
    }

    pub(crate) fn finish(&self, _: &Response) -> Option<Box<Ciphers>> {
        match self.0 {}
    }
}

pub(crate) fn respond(
    _: &Wiped,
    _: Wiped,
    _: &Message,
    _: Cipher,
) -> Option<(Box<Ciphers>, Response)> {
    None
}

impl Ciphers {
    pub(crate) fn encrypt(&self, _: u64, _: &mut [u8]) -> [u8; TAG_BYTES] {
        match self.never {}
    }

    pub(crate) fn decrypt(&self, _: u64, _: &mut [u8], _: &[u8; TAG_BYTES]) -> bool {
        match self.never {}
    }

    #[cfg(any(test, feature = "inspect"))]
    pub(crate) fn mirrored(&self) -> (Self, [u8; 32]) {
        match self.never {}
    }
}
