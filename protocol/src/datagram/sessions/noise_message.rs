//! The two messages of the Noise handshake, and the cipher that the second chooses.

/// A Noise message: an ephemeral public key, and the tag of an empty payload.
pub(crate) type Message = [u8; 48];

/// What encrypts the datagrams of one generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cipher {
    /// ChaCha20-Poly1305, which every node has.
    ChaCha,
    /// AES-256-GCM.
    Aes,
}

/// The second Noise message. It has a payload of one byte if it chooses AES.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Response {
    ChaCha(Message),
    Aes([u8; 49]),
}

impl Response {
    pub(super) fn of(body: &[u8]) -> Option<Self> {
        let aes = body.first_chunk().copied().map(Self::Aes);
        aes.or_else(|| body.first_chunk().copied().map(Self::ChaCha))
    }

    pub(crate) fn cipher(&self) -> Cipher {
        match self {
            Self::ChaCha(_) => Cipher::ChaCha,
            Self::Aes(_) => Cipher::Aes,
        }
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        match self {
            Self::ChaCha(message) => message,
            Self::Aes(message) => message,
        }
    }
}
