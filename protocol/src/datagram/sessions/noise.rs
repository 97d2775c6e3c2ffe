//! The Noise handshake and the AEAD. All primitives come from third-party crates.

use chacha20poly1305::{AeadInOut, ChaCha20Poly1305, KeyInit, Nonce};
use snow::params::{CipherChoice, DHChoice, HashChoice};
use snow::resolvers::{CryptoResolver, DefaultResolver};
use snow::types::{Cipher, Dh, Hash, Random};
use snow::{Builder, Error, HandshakeState};
use x25519_dalek::{PublicKey, StaticSecret};
use zeroize::Zeroizing;

#[cfg(test)]
pub(crate) use self::tests::OPERATIONS;
use crate::config::{Key, Wiped};
use crate::datagram::header::{KeyId, TAG_BYTES};

/// Two ephemeral keys, authenticated by the pre-shared key. Nodes have no static keys.
const PATTERN: &str = "Noise_NNpsk0_25519_ChaChaPoly_BLAKE2s";
const PROLOGUE: &[u8] = b"gossip-network 2026 key exchange v1";

/// Either message of the handshake: an ephemeral public key, and the tag of an empty payload.
pub(crate) type Message = [u8; 48];

/// A handshake that waits for its response.
pub(crate) struct Initiator(Box<HandshakeState>);

/// The result of a handshake: one key for each direction.
pub(crate) struct Ciphers {
    pub(crate) id: KeyId,
    sending: Wiped,
    receiving: Wiped,
}

impl Initiator {
    /// Returns the first message. `secret` becomes the ephemeral key, and must never be used again.
    pub(crate) fn new(psk: &Wiped, secret: Wiped) -> Option<(Self, Message)> {
        let mut state = Box::new(builder(psk, secret)?.build_initiator().ok()?);
        let message = write(&mut state)?;
        Some((Self(state), message))
    }

    /// Returns `None`, and changes nothing, if `response` does not answer this handshake.
    pub(crate) fn finish(&mut self, response: &Message) -> Option<Ciphers> {
        self.0.read_message(response, &mut []).ok()?;
        Ciphers::of(&mut self.0)
    }
}

/// Answers the first message of a handshake.
pub(crate) fn respond(psk: &Wiped, secret: Wiped, first: &Message) -> Option<(Ciphers, Message)> {
    let mut state = builder(psk, secret)?.build_responder().ok()?;
    state.read_message(first, &mut []).ok()?;
    let response = write(&mut state)?;
    Some((Ciphers::of(&mut state)?, response))
}

fn builder(psk: &Wiped, secret: Wiped) -> Option<Builder<'_>> {
    let builder = Builder::with_resolver(PATTERN.parse().ok()?, Box::new(Primitives(secret)));
    builder.prologue(PROLOGUE).ok()?.psk(0, &psk.0.0).ok()
}

fn write(state: &mut HandshakeState) -> Option<Message> {
    let mut message = [0; size_of::<Message>()];
    (state.write_message(&[], &mut message).ok()? == message.len()).then_some(message)
}

impl Ciphers {
    /// Extracts the keys from `snow`, whose transport mode neither encrypts in place nor zeroes
    /// keys.
    fn of(state: &mut HandshakeState) -> Option<Self> {
        let id = KeyId(*state.get_handshake_hash().first_chunk()?);
        let keys = Zeroizing::new(state.dangerously_get_raw_split());
        let [first, second] = [&keys.0, &keys.1].map(|key| Wiped(Key(*key)));
        let (sending, receiving) =
            if state.is_initiator() { (first, second) } else { (second, first) };
        Some(Self { id, sending, receiving })
    }

    /// Encrypts `frames` in place and returns the tag. No counter may be used twice.
    pub(crate) fn encrypt(&self, counter: u64, frames: &mut [u8]) -> [u8; TAG_BYTES] {
        let tag = aead(&self.sending).encrypt_inout_detached(&nonce(counter), &[], frames.into());
        tag.expect("a datagram is far shorter than the cipher's limit").into()
    }

    /// Decrypts `frames` in place if the tag is valid.
    pub(crate) fn decrypt(&self, counter: u64, frames: &mut [u8], tag: &[u8; TAG_BYTES]) -> bool {
        let aead = aead(&self.receiving);
        aead.decrypt_inout_detached(&nonce(counter), &[], frames.into(), tag.into()).is_ok()
    }

    /// Returns the ciphers of the other end, and a hash of the key with which this end sends.
    #[cfg(any(test, feature = "inspect"))]
    pub(crate) fn mirrored(&self) -> (Self, [u8; 32]) {
        let (sending, receiving) = (self.receiving.clone(), self.sending.clone());
        (Self { id: self.id, sending, receiving }, blake3::hash(&self.sending.0.0).into())
    }
}

fn aead(key: &Wiped) -> ChaCha20Poly1305 {
    ChaCha20Poly1305::new((&key.0.0).into())
}

/// The Noise encoding: 32 zero bits, then the counter in little-endian order.
fn nonce(counter: u64) -> Nonce {
    let mut nonce = Nonce::default();
    nonce[4..].copy_from_slice(&counter.to_le_bytes());
    nonce
}

/// Supplies snow with our randomness, and with an X25519 that zeroes its secret.
struct Primitives(Wiped);

impl CryptoResolver for Primitives {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(OneSecret(Some(self.0.clone()))))
    }

    fn resolve_dh(&self, choice: &DHChoice) -> Option<Box<dyn Dh>> {
        let unset = X25519 { secret: [0; 32].into(), public: [0; 32].into() };
        (*choice == DHChoice::Curve25519).then(|| Box::new(unset) as _)
    }

    fn resolve_hash(&self, choice: &HashChoice) -> Option<Box<dyn Hash>> {
        DefaultResolver.resolve_hash(choice)
    }

    fn resolve_cipher(&self, choice: &CipherChoice) -> Option<Box<dyn Cipher>> {
        DefaultResolver.resolve_cipher(choice)
    }
}

/// Yields its 32 bytes once, and fails after that.
struct OneSecret(Option<Wiped>);

impl Random for OneSecret {
    fn try_fill_bytes(&mut self, to: &mut [u8]) -> Result<(), Error> {
        let secret = self.0.as_ref().filter(|secret| secret.0.0.len() == to.len());
        to.copy_from_slice(&secret.ok_or(Error::Rng)?.0.0);
        self.0 = None;
        Ok(())
    }
}

struct X25519 {
    secret: StaticSecret,
    public: PublicKey,
}

impl Dh for X25519 {
    fn name(&self) -> &'static str {
        "25519"
    }

    fn pub_len(&self) -> usize {
        32
    }

    fn priv_len(&self) -> usize {
        32
    }

    fn set(&mut self, secret: &[u8]) {
        if let Some(secret) = secret.first_chunk::<32>() {
            self.secret = (*secret).into();
            #[cfg(test)]
            OPERATIONS.set(OPERATIONS.get() + 1);
            self.public = (&self.secret).into();
        }
    }

    fn generate(&mut self, rng: &mut dyn Random) -> Result<(), Error> {
        let mut secret = Zeroizing::new([0; 32]);
        rng.try_fill_bytes(&mut *secret)?;
        self.set(&*secret);
        Ok(())
    }

    fn pubkey(&self) -> &[u8] {
        self.public.as_bytes()
    }

    fn privkey(&self) -> &[u8] {
        self.secret.as_bytes()
    }

    fn dh(&self, public: &[u8], out: &mut [u8]) -> Result<(), Error> {
        let public = PublicKey::from(*public.first_chunk::<32>().ok_or(Error::Dh)?);
        #[cfg(test)]
        OPERATIONS.set(OPERATIONS.get() + 1);
        let shared = self.secret.diffie_hellman(&public);
        // Reject a low-order point, which would give a publicly known shared secret.
        let out = out.first_chunk_mut().filter(|_| shared.was_contributory()).ok_or(Error::Dh)?;
        *out = *shared.as_bytes();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    thread_local! {
        /// The number of scalar multiplications on this thread.
        pub(crate) static OPERATIONS: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
    }

    #[test]
    fn handshake_survives_invalid_response() {
        let key = |byte| Wiped(Key([byte; 32]));
        let (mut initiator, first) = Initiator::new(&key(1), key(2)).unwrap();
        assert!(respond(&key(9), key(3), &first).is_none(), "another pre-shared key");
        let (theirs, response) = respond(&key(1), key(3), &first).unwrap();
        for at in [0, 47] {
            let mut wrong = response;
            wrong[at] ^= 1;
            assert!(initiator.finish(&wrong).is_none());
        }
        assert!(initiator.finish(&[0; 48]).is_none(), "a point of low order");
        let (ours, mut frames) = (initiator.finish(&response).unwrap(), *b"banana");
        let tag = ours.encrypt(7, &mut frames);
        assert!(!ours.decrypt(7, &mut frames.clone(), &tag), "each direction has its own key");
        assert!(theirs.decrypt(7, &mut frames, &tag) && frames == *b"banana");
    }
}
