//! The Noise handshake and the AEAD. All primitives come from third-party crates.
//!
//! The `snow` crate, which implements Noise, does not zero its secrets. Its state, including the
//! chaining key, is therefore kept only on the stack, which the caller erases after each step of a
//! handshake. Whatever `snow` keeps on the heap is in types from this file, which zero themselves.
//!
//! The handshake always uses ChaCha20-Poly1305. Datagrams do too, unless the initiator offers
//! AES-256-GCM and the responder chooses it. That choice is the payload of the response, so the two
//! ends cannot disagree about it, and no key is ever used with both ciphers.
//!
//! `ring`, which has the ciphers, does not zero its keys either. Its copy of a ChaCha20 key is made
//! for one datagram, on the stack, which is erased in the same way. Expanding an AES key takes too
//! long for that, so the result is kept in [`Schedules`].
//!
//! A `Wiped` is a 32-byte `Key` that is zeroed on drop, so `.0.0` is its bytes.
//!
//! | Secret | Erased |
//! |---|---|
//! | Encryption keys and their schedules | Three minutes after their handshake, or 30 s after their last use once replaced |
//! | An ephemeral key | When its handshake completes, or after 30 s without a response |
//! | Chaining keys and the X25519 result | Before the call that computes them returns |
//! | The seed of ephemeral keys | Replaced by its hash for each key, so it cannot reproduce earlier ones |
//! | Key lists and session keys | On drop. Copies made by moves remain, as do plain `Key` values and control tokens, but none decrypts recorded traffic |
//!
//! Ages are checked with each heartbeat timer, so erasure can be 1.25 s late by default, and time
//! for which the host is suspended may not count. An unoptimised build, or another compiler or
//! processor, may use more stack than is erased. `testing::encryption::erasure` searches the heap
//! and the stack for these secrets.

use blake2::{Blake2s256, Digest};
use ring::aead::{AES_256_GCM, Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use snow::params::{CipherChoice, DHChoice, HashChoice};
use snow::resolvers::CryptoResolver;
use snow::types::{self, Dh, Hash, Random};
use snow::{Builder, Error, HandshakeState};
use x25519_dalek::{PublicKey, StaticSecret};
use zeroize::{Zeroize, Zeroizing};

#[cfg(test)]
pub(crate) use self::tests::{OPERATIONS, SECRETS};
use super::noise_message::{Cipher, Message, Response};
use crate::config::{Key, Wiped, scrubbed};
use crate::datagram::header::{KeyId, TAG_BYTES};

/// Two ephemeral keys, authenticated by the pre-shared key. Nodes have no static keys.
const PATTERN: &str = "Noise_NNpsk0_25519_ChaChaPoly_BLAKE2s";
const PROLOGUE: &[u8] = b"gossip-network 2026 key exchange v1";
/// The bytes of stack that are erased after encrypting or decrypting a datagram.
const AEAD_STACK_BYTES: usize = 4 << 10;
/// The payload of a response that chooses AES-256-GCM. Any other message has none.
const CHOOSES_AES: [u8; 1] = [1];

/// A handshake that waits for its response. It keeps only the pre-shared key and the ephemeral
/// secret, in that order, and recomputes `snow`'s state from them when the response arrives.
pub(crate) struct Initiator(Box<(Wiped, Wiped)>);

/// The result of a handshake: one key for each direction.
pub(crate) struct Ciphers {
    pub(crate) id: KeyId,
    sending: Wiped,
    receiving: Wiped,
    schedules: Schedules,
}

/// The expanded AES keys for sending and for receiving. It is empty for ChaCha20.
///
/// `ring`'s keys are opaque. A `Vec` can still zero them without unsafe code, as its spare capacity.
#[derive(Default)]
struct Schedules(Vec<LessSafeKey>);

impl Schedules {
    fn of(keys: [&Wiped; 2]) -> Self {
        let expand = |key: &Wiped| UnboundKey::new(&AES_256_GCM, &key.0.0);
        Self(keys.map(|key| LessSafeKey::new(expand(key).expect("a key has 32 bytes"))).into())
    }
}

impl Drop for Schedules {
    fn drop(&mut self) {
        self.0.clear();
        self.0.spare_capacity_mut().zeroize();
    }
}

impl Initiator {
    /// Returns the first message. `secret` becomes the ephemeral key, and must never be used again.
    pub(crate) fn new(psk: &Wiped, secret: Wiped) -> Option<(Self, Message)> {
        let initiator = Self(Box::new((psk.clone(), secret)));
        let (_, message) = initiator.begin()?;
        Some((initiator, message))
    }

    /// Returns `None` if `response` does not answer this handshake.
    pub(crate) fn finish(&self, response: &Response) -> Option<Box<Ciphers>> {
        let (mut state, _) = self.begin()?;
        let mut payload = [0; CHOOSES_AES.len()];
        let length = state.read_message(response.as_bytes(), &mut payload).ok()?;

        let is_known = length == 0 || payload == CHOOSES_AES;
        is_known.then(|| Ciphers::of(&mut state, response.cipher()))?
    }

    /// Computes `snow`'s state and the first message. Every call gives the same result.
    fn begin(&self) -> Option<(HandshakeState, Message)> {
        let (psk, secret) = &*self.0;
        let mut state = builder(PROLOGUE, psk, secret.clone())?.build_initiator().ok()?;
        let message = write(&mut state, &[])?;
        Some((state, message))
    }
}

/// Answers the first message of a handshake, and chooses `cipher` for the datagrams.
pub(crate) fn respond(
    psk: &Wiped,
    secret: Wiped,
    first: &Message,
    cipher: Cipher,
) -> Option<(Box<Ciphers>, Response)> {
    let mut state = builder(PROLOGUE, psk, secret)?.build_responder().ok()?;
    state.read_message(first, &mut []).ok()?;
    let response = match cipher {
        Cipher::ChaCha => Response::ChaCha(write(&mut state, &[])?),
        Cipher::Aes => Response::Aes(write(&mut state, &CHOOSES_AES)?),
    };
    Some((Ciphers::of(&mut state, cipher)?, response))
}

fn builder<'a>(prologue: &'a [u8], psk: &'a Wiped, secret: Wiped) -> Option<Builder<'a>> {
    let builder = Builder::with_resolver(PATTERN.parse().ok()?, Box::new(Primitives(secret)));
    builder.prologue(prologue).ok()?.psk(0, &psk.0.0).ok()
}

fn write<const BYTES: usize>(state: &mut HandshakeState, payload: &[u8]) -> Option<[u8; BYTES]> {
    let mut message = [0; BYTES];
    (state.write_message(payload, &mut message).ok()? == message.len()).then_some(message)
}

impl Ciphers {
    /// Extracts the keys from `snow`, whose transport mode neither encrypts in place nor zeroes
    /// keys.
    fn of(state: &mut HandshakeState, cipher: Cipher) -> Option<Box<Self>> {
        let id = KeyId(*state.get_handshake_hash().first_chunk()?);
        let keys = Zeroizing::new(state.dangerously_get_raw_split());
        let [first, second] = [&keys.0, &keys.1].map(|key| Wiped(Key(*key)));
        let (sending, receiving) =
            if state.is_initiator() { (first, second) } else { (second, first) };
        let schedules = match cipher {
            Cipher::ChaCha => Schedules::default(),
            Cipher::Aes => Schedules::of([&sending, &receiving]),
        };
        Some(Box::new(Self { id, sending, receiving, schedules }))
    }

    /// Encrypts `frames` in place and returns the tag. No counter may be used twice.
    pub(crate) fn encrypt(&self, counter: u64, frames: &mut [u8]) -> [u8; TAG_BYTES] {
        scrubbed::<AEAD_STACK_BYTES, _>(|| match &self.schedules.0[..] {
            [sending, _] => encrypt(sending, counter, &[], frames),
            _ => encrypt(&chacha(&self.sending), counter, &[], frames),
        })
    }

    /// Decrypts `frames` in place if the tag is valid.
    pub(crate) fn decrypt(&self, counter: u64, frames: &mut [u8], tag: &[u8; TAG_BYTES]) -> bool {
        scrubbed::<AEAD_STACK_BYTES, _>(|| match &self.schedules.0[..] {
            [_, receiving] => decrypt(receiving, counter, &[], frames, tag),
            _ => decrypt(&chacha(&self.receiving), counter, &[], frames, tag),
        })
    }

    /// Returns the ciphers of the other end, and a hash of the key with which this end sends.
    #[cfg(any(test, feature = "inspect"))]
    pub(crate) fn mirrored(&self) -> (Self, [u8; 32]) {
        let sending = self.receiving.clone();
        let receiving = self.sending.clone();
        let schedules = Schedules(self.schedules.0.iter().rev().cloned().collect());
        let hash = blake3::hash(&self.sending.0.0).into();
        (Self { id: self.id, sending, receiving, schedules }, hash)
    }
}

fn encrypt(key: &LessSafeKey, counter: u64, associated: &[u8], text: &mut [u8]) -> [u8; TAG_BYTES] {
    let tag = key.seal_in_place_separate_tag(nonce(key, counter), Aad::from(associated), text);
    let tag = tag.expect("a datagram is far shorter than the cipher's limit");
    tag.as_ref().try_into().expect("a tag has 16 bytes")
}

fn decrypt(
    key: &LessSafeKey,
    counter: u64,
    associated: &[u8],
    text: &mut [u8],
    tag: &[u8; TAG_BYTES],
) -> bool {
    let (nonce, associated) = (nonce(key, counter), Aad::from(associated));
    key.open_in_place_separate_tag(nonce, associated, (*tag).into(), text, 0..).is_ok()
}

/// "Less safe" means that the caller chooses the nonces.
fn chacha(key: &Wiped) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &key.0.0).expect("a key has 32 bytes"))
}

/// The Noise encoding: 32 zero bits, then the counter, big-endian for AES and else little-endian.
fn nonce(key: &LessSafeKey, counter: u64) -> Nonce {
    let is_aes = *key.algorithm() == AES_256_GCM;
    let mut nonce = [0; 12];
    nonce[4..].copy_from_slice(&if is_aes { counter.to_be_bytes() } else { counter.to_le_bytes() });
    Nonce::assume_unique_for_key(nonce)
}

/// Supplies `snow` with an X25519, a hash and a cipher that zero their secrets, and with an RNG that
/// yields the ephemeral secret held here.
struct Primitives(Wiped);

impl CryptoResolver for Primitives {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(OneSecret { secret: self.0.clone(), is_used: false }))
    }

    fn resolve_dh(&self, choice: &DHChoice) -> Option<Box<dyn Dh>> {
        let unset = X25519 { secret: [0; 32].into(), public: [0; 32].into() };
        (*choice == DHChoice::Curve25519).then(|| Box::new(unset) as _)
    }

    fn resolve_hash(&self, choice: &HashChoice) -> Option<Box<dyn Hash>> {
        (*choice == HashChoice::Blake2s).then(|| Box::new(Blake2s::default()) as _)
    }

    fn resolve_cipher(&self, choice: &CipherChoice) -> Option<Box<dyn types::Cipher>> {
        (*choice == CipherChoice::ChaChaPoly)
            .then(|| Box::new(ChaChaPoly(Wiped(Key([0; 32])))) as _)
    }
}

/// The cipher that `snow` uses during the handshake, with its key.
struct ChaChaPoly(Wiped);

/// `snow` checks that the output buffers are long enough.
impl types::Cipher for ChaChaPoly {
    fn name(&self) -> &'static str {
        "ChaChaPoly"
    }

    fn set(&mut self, key: &[u8; 32]) {
        #[cfg(test)]
        tests::record(key);
        let Self(Wiped(Key(bytes))) = self;
        *bytes = *key;
    }

    fn encrypt(&self, counter: u64, associated: &[u8], plaintext: &[u8], out: &mut [u8]) -> usize {
        let (text, tag) = out[..plaintext.len() + TAG_BYTES].split_at_mut(plaintext.len());
        text.copy_from_slice(plaintext);
        tag.copy_from_slice(&encrypt(&chacha(&self.0), counter, associated, text));
        plaintext.len() + TAG_BYTES
    }

    fn decrypt(
        &self,
        counter: u64,
        associated: &[u8],
        sealed: &[u8],
        out: &mut [u8],
    ) -> Result<usize, Error> {
        let (text, tag) = sealed.split_last_chunk().ok_or(Error::Decrypt)?;
        let out = &mut out[..text.len()];
        out.copy_from_slice(text);
        let is_valid = decrypt(&chacha(&self.0), counter, associated, out, tag);
        is_valid.then_some(text.len()).ok_or(Error::Decrypt)
    }
}

#[derive(Default)]
struct Blake2s(Blake2s256);

impl Hash for Blake2s {
    fn name(&self) -> &'static str {
        "BLAKE2s"
    }

    fn block_len(&self) -> usize {
        64
    }

    fn hash_len(&self) -> usize {
        32
    }

    fn reset(&mut self) {
        *self = Self::default();
    }

    fn input(&mut self, data: &[u8]) {
        self.0.update(data);
    }

    fn result(&mut self, out: &mut [u8]) {
        out[..32].copy_from_slice(&std::mem::take(&mut self.0).finalize());
    }
}

/// An RNG for `snow` that yields one 32-byte secret, and fails if it is used again.
struct OneSecret {
    secret: Wiped,
    is_used: bool,
}

impl Random for OneSecret {
    fn try_fill_bytes(&mut self, to: &mut [u8]) -> Result<(), Error> {
        if std::mem::replace(&mut self.is_used, true) {
            return Err(Error::Rng);
        }
        *<&mut [u8; 32]>::try_from(to).map_err(|_| Error::Rng)? = self.secret.0.0;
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
            #[cfg(test)]
            tests::record(secret);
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
        #[cfg(test)]
        tests::record(out);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    thread_local! {
        /// The number of scalar multiplications on this thread.
        pub(crate) static OPERATIONS: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
        /// If set, collects the secrets of this thread's handshakes. Their bits are inverted, so
        /// that a search of memory does not find the list.
        pub(crate) static SECRETS: std::cell::RefCell<Option<Vec<[u8; 32]>>> = const { std::cell::RefCell::new(None) };
    }

    pub(super) fn record(secret: &[u8; 32]) {
        SECRETS.with_borrow_mut(|secrets| {
            if let Some(secrets) = secrets {
                secrets.push(secret.map(|byte| !byte));
            }
        });
    }

    fn hex(digits: &str) -> Vec<u8> {
        let byte = |offset| u8::from_str_radix(&digits[offset..offset + 2], 16).unwrap();
        (0..digits.len()).step_by(2).map(byte).collect()
    }

    /// The vector `Noise_NNpsk0_25519_ChaChaPoly_BLAKE2s` of Cacophony, an implementation in
    /// Haskell: `vectors/cacophony.txt` in <https://github.com/haskell-cryptography/cacophony> at
    /// commit 18b7348c, which is in the public domain.
    #[test]
    fn matches_published_vector() {
        let key = |digits| Wiped(Key(hex(digits).try_into().unwrap()));
        let prologue = hex("4a6f686e2047616c74");
        let psk = key("54686973206973206d7920417573747269616e20706572737065637469766521");
        let [initiator, responder] = [
            "893e28b9dc6ca8d611ab664754b8ceb7bac5117349a4439a6b0569da977c464a",
            "bbdb4cdbd309f1a1f2e1456967fe288cadd6f712d65dc7b7793d5e63da6b375b",
        ]
        .map(|secret| builder(&prologue, &psk, key(secret)).unwrap());
        let hash = hex("b3e9c846d264120a4211e18307da91157a21e92e69b639c50f027f101db3e1a6");
        // Payloads and ciphertexts, sent by the initiator and the responder in turn.
        let messages = [
            (
                "4c756477696720766f6e204d69736573",
                "ca35def5ae56cec33dc2036731ab14896bc4c75dbb07a61f879f8e3afa4c7944\
                 fda936bec35a8adfdff198386f7d5475880897edaaf7495314c99095a2e4d66a",
            ),
            (
                "4d757272617920526f746862617264",
                "95ebc60d2b1fa672c1f46a8aa265ef51bfe38e7ccb39ec5be34069f144808843\
                 4cd2a371993ba41ea11448024fca32766b169183c9e691a7a433279da7e729",
            ),
            ("462e20412e20486179656b", "bc44da303ae0beb08075fc4eb4e58235c67c2d1f53a4f2fff0bca7"),
            ("4361726c204d656e676572", "416d1af83e9fa6966ce4e871156b131aa9bd7e9a1d6f8794f4872a"),
            (
                "4a65616e2d426170746973746520536179",
                "8a7d81b77bcc6c072f2b807da066efba6b5fab9edf71a7faceb2c8454b0cfef608",
            ),
        ]
        .map(|(payload, ciphertext)| (hex(payload), hex(ciphertext)));

        // The first two messages are the handshake.
        let mut ends = [initiator.build_initiator().unwrap(), responder.build_responder().unwrap()];
        for (from, (payload, ciphertext)) in messages[..2].iter().enumerate() {
            let mut buffer = [0; 64];
            let length = ends[from].write_message(payload, &mut buffer).unwrap();
            assert_eq!(buffer[..length], ciphertext[..]);
            let length = ends[1 - from].read_message(ciphertext, &mut buffer).unwrap();
            assert_eq!(buffer[..length], payload[..]);
        }
        assert!(ends.iter().all(|end| end.get_handshake_hash() == hash));

        // The rest are transport messages, which go through our own ciphers.
        let ends = ends.map(|mut end| Ciphers::of(&mut end, Cipher::ChaCha).unwrap());
        for (index, (payload, ciphertext)) in messages[2..].iter().enumerate() {
            let (from, counter, mut text) = (index % 2, index as u64 / 2, payload.clone());
            let tag = ends[from].encrypt(counter, &mut text);
            assert_eq!([&text[..], &tag].concat(), *ciphertext);
            assert!(ends[1 - from].decrypt(counter, &mut text, &tag) && text == *payload);
        }
    }

    fn key(byte: u8) -> Wiped {
        Wiped(Key([byte; 32]))
    }

    #[test]
    fn handshake_survives_invalid_response() {
        for cipher in [Cipher::ChaCha, Cipher::Aes] {
            let (initiator, first) = Initiator::new(&key(1), key(2)).unwrap();
            let finish = |bytes: &[u8]| initiator.finish(&Response::of(bytes).unwrap());
            assert!(respond(&key(9), key(3), &first, cipher).is_none(), "another pre-shared key");
            let (theirs, response) = respond(&key(1), key(3), &first, cipher).unwrap();
            let response = response.as_bytes();
            for index in [0, 32, response.len() - 1] {
                let mut wrong = response.to_vec();
                wrong[index] ^= 1;
                assert!(finish(&wrong).is_none());
            }
            assert!(finish(&[0; 48]).is_none(), "a point of low order");
            let (ours, mut frames) = (finish(response).unwrap(), *b"banana");
            let tag = ours.encrypt(7, &mut frames);
            assert!(!ours.decrypt(7, &mut frames.clone(), &tag), "each direction has its own key");
            assert!(theirs.decrypt(7, &mut frames, &tag) && frames == *b"banana");
        }
    }

    #[test]
    fn choice_of_cipher_cannot_be_added_removed_or_unknown() {
        let (initiator, first) = Initiator::new(&key(1), key(2)).unwrap();
        let response = |cipher| respond(&key(1), key(3), &first, cipher).unwrap().1;

        let mut added = response(Cipher::ChaCha).as_bytes().to_vec();
        let mut removed = response(Cipher::Aes).as_bytes().to_vec();
        added.insert(32, removed.remove(32));

        let psk = key(1);
        let mut state = builder(PROLOGUE, &psk, key(3)).unwrap().build_responder().unwrap();
        state.read_message(&first, &mut []).unwrap();
        let unknown = write::<49>(&mut state, &[2]).unwrap().to_vec();

        for bytes in [added, removed, unknown] {
            assert!(initiator.finish(&Response::of(&bytes).unwrap()).is_none());
        }
    }
}
