//! The peer's end of a key exchange with the node under test. It uses the Noise library `snow`,
//! configured from `docs/internals/wire-format.md` alone.

use gossip_protocol::testing::snow::params::{CipherChoice, DHChoice, HashChoice};
use gossip_protocol::testing::snow::resolvers::{
    CryptoResolver, DefaultResolver, FallbackResolver,
};
use gossip_protocol::testing::snow::types::{Cipher, Dh, Hash, Random};
use gossip_protocol::testing::snow::{Builder, Error, HandshakeState, StatelessTransportState};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};

use super::examples_shown;

/// The length of a handshake message: an ephemeral key of 32 bytes and a tag of 16.
pub(super) const MESSAGE_BYTES: usize = 48;
/// The length of the authentication tag that ends each encrypted message.
const TAG_BYTES: usize = 16;

/// Asserts that the document shows `text`, and returns `text`.
pub(super) fn documented(text: &str) -> &str {
    assert!(
        examples_shown::is_documented(text),
        "docs/internals/wire-format.md does not show {text}"
    );
    text
}

/// One end of a key exchange.
pub(super) struct Handshake(HandshakeState);

/// The result of a key exchange: the transport keys, and the `id` that names them in headers.
#[derive(Debug)]
pub(super) struct Transport {
    pub(super) id: [u8; 2],
    keys: Keys,
}

#[derive(Debug)]
enum Keys {
    ChaCha(StatelessTransportState),
    Aes { sending: [u8; 32], receiving: [u8; 32] },
}

impl Handshake {
    pub(super) fn initiator(session_key: &[u8; 32]) -> Self {
        Self::new(session_key, true)
    }

    pub(super) fn responder(session_key: &[u8; 32]) -> Self {
        Self::new(session_key, false)
    }

    fn new(session_key: &[u8; 32], is_initiator: bool) -> Self {
        let psk = blake3::derive_key(documented("gossip-network 2026 noise psk v1"), session_key);
        let pattern = documented("Noise_NNpsk0_25519_ChaChaPoly_BLAKE2s").parse().unwrap();
        let resolver = FallbackResolver::new(Box::new(DefaultResolver), Box::new(FixedRandom));
        let builder = Builder::with_resolver(pattern, Box::new(resolver));
        let prologue = documented("gossip-network 2026 key exchange v1").as_bytes();
        let builder = builder.prologue(prologue).unwrap().psk(0, &psk).unwrap();
        Self(
            if is_initiator { builder.build_initiator() } else { builder.build_responder() }
                .unwrap(),
        )
    }

    pub(super) fn write(&mut self) -> [u8; MESSAGE_BYTES] {
        let mut message = [0; MESSAGE_BYTES];
        assert_eq!(self.0.write_message(&[], &mut message), Ok(MESSAGE_BYTES));
        message
    }

    pub(super) fn read(&mut self, message: &[u8]) {
        assert_eq!(self.0.read_message(message, &mut []), Ok(0));
    }

    pub(super) fn finish(self) -> Transport {
        let id = *self.0.get_handshake_hash().first_chunk().unwrap();
        Transport { id, keys: Keys::ChaCha(self.0.into_stateless_transport_mode().unwrap()) }
    }

    /// Returns a response that chooses AES-256-GCM.
    pub(super) fn write_choice_of_aes(&mut self) -> [u8; MESSAGE_BYTES + 1] {
        let mut message = [0; MESSAGE_BYTES + 1];
        assert_eq!(self.0.write_message(&[1], &mut message), Ok(MESSAGE_BYTES + 1));
        message
    }

    pub(super) fn read_choice_of_aes(&mut self, message: &[u8]) {
        let mut payload = [0];
        assert_eq!((self.0.read_message(message, &mut payload), payload), (Ok(1), [1]));
    }

    pub(super) fn finish_with_aes(mut self) -> Transport {
        let id = *self.0.get_handshake_hash().first_chunk().unwrap();
        let (first, second) = self.0.dangerously_get_raw_split();
        let (sending, receiving) =
            if self.0.is_initiator() { (first, second) } else { (second, first) };
        Transport { id, keys: Keys::Aes { sending, receiving } }
    }
}

impl Transport {
    /// Returns the encrypted frames and the tag.
    pub(super) fn encrypt(&self, counter: u64, frames: &[u8]) -> Vec<u8> {
        match &self.keys {
            Keys::ChaCha(state) => {
                let mut message = vec![0; frames.len() + TAG_BYTES];
                state.write_message(counter, frames, &mut message).unwrap();
                message
            }
            Keys::Aes { sending, .. } => {
                let (key, nonce) = aes(sending, counter);
                let mut message = frames.to_vec();
                key.seal_in_place_append_tag(nonce, Aad::empty(), &mut message).unwrap();
                message
            }
        }
    }

    pub(super) fn decrypt(&self, counter: u64, message: &[u8]) -> Vec<u8> {
        match &self.keys {
            Keys::ChaCha(state) => {
                let mut frames = vec![0; message.len() - TAG_BYTES];
                state.read_message(counter, message, &mut frames).unwrap();
                frames
            }
            Keys::Aes { receiving, .. } => {
                let (key, nonce) = aes(receiving, counter);
                key.open_in_place(nonce, Aad::empty(), &mut message.to_vec()).unwrap().to_vec()
            }
        }
    }
}

fn aes(key: &[u8; 32], counter: u64) -> (LessSafeKey, Nonce) {
    let nonce = [&[0; 4][..], &counter.to_be_bytes()].concat();
    let nonce = Nonce::try_assume_unique_for_key(&nonce).unwrap();
    (LessSafeKey::new(UnboundKey::new(&AES_256_GCM, key).unwrap()), nonce)
}

/// A resolver that supplies only an RNG, with fixed output, because snow is built without one.
struct FixedRandom;

impl Random for FixedRandom {
    fn try_fill_bytes(&mut self, to: &mut [u8]) -> Result<(), Error> {
        to.fill(0x42);
        Ok(())
    }
}

impl CryptoResolver for FixedRandom {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(Self))
    }

    fn resolve_dh(&self, _: &DHChoice) -> Option<Box<dyn Dh>> {
        None
    }

    fn resolve_hash(&self, _: &HashChoice) -> Option<Box<dyn Hash>> {
        None
    }

    fn resolve_cipher(&self, _: &CipherChoice) -> Option<Box<dyn Cipher>> {
        None
    }
}
