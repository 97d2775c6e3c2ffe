//! The key exchanges of one session, and the keys that they yield.
//!
//! A Noise handshake runs inside the session, so only a peer that has proved its address and its
//! knowledge of the network key causes any public-key work, and a replay causes none. The handshake
//! has three [`Step`]s: initiation, response and confirmation. Each handshake yields one
//! *generation* of keys.
//!
//! Either end may begin a handshake, to get the first keys or to replace old ones (*rekeying*). As
//! in WireGuard, the responder sends with new keys only after the initiator has done so, and both
//! keep the previous keys for datagrams that are still in flight. In *transitional* mode, a node
//! sends clear text until it has keys.
//!
//! An initiation offers AES if its sender has the instructions, and the response chooses it if the
//! responder has them too. The session's tag covers both, so nobody on the path can change the
//! [`Cipher`].
//!
//! The session's counter is the AEAD nonce. No nonce is reused with a key, because the counter
//! never decreases and keys never leave their session.
//!
//! A node initiates only when it has frames for the peer, or has refused clear ones. The end with
//! the lower node number rekeys an eighth earlier, so the other rarely has to. After a node has
//! sent or first answered an initiation, it sends none for one retransmission timeout, of 200 ms to
//! 5 s. Rekeying does not interrupt a link, and costs two or three datagrams, or twice that if both
//! ends initiate.
//!
//! Keys also wear out by use (RFC 9001, section 6.6), and both ciphers are held to the lower of their
//! limits. A key is replaced long before it has encrypted [`SEALED_MAX`] datagrams, and a session
//! ends once [`FORGED_MAX`] datagrams have failed authentication in it.

use std::time::Duration;

use super::keyring::{DERIVATION_STACK_BYTES, Keyring, derive};
use super::noise::{self, Ciphers, Initiator};
use super::noise_message::{Cipher, Message, Response};
use crate::config::{Encryption, Wiped, scrubbed};
use crate::datagram::codec;
use crate::datagram::frame::Frame;
use crate::datagram::header::{KeyId, Sealed};
use crate::time::Monotonic;
use crate::time::round_trip::RoundTrip;

/// The kind of [`Frame::Extension`].
const EXTENSION_FRAME: u32 = 23;
/// The extension kinds of the two messages.
pub(crate) const INITIATION: u32 = 11;
pub(crate) const RESPONSE: u32 = 12;
/// The flags of an initiation.
const REQUIRES_ENCRYPTION: u8 = 1;
const OFFERS_AES: u8 = 2;

/// The minimum interval between initiations if encryption is required, so that frames wait for the
/// keys.
const RETRY_INTERVAL_WAITING: Duration = Duration::from_millis(50);
/// The minimum interval between initiations otherwise.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// During rekeying, the timeout for a step exceeds the RTT by at least this.
const REKEY_MARGIN: Duration = Duration::from_millis(50);
/// The maximum timeout for a step of rekeying. It leaves room for many attempts within
/// `EXPIRY_MARGIN`.
const REKEY_TIMEOUT_MAX: Duration = Duration::from_secs(5);
/// In transitional mode, a peer that ignores this many initiations is not sent another until
/// `rekey_after` has passed.
const TRANSITION_ATTEMPTS: u8 = 3;
/// How long keys that neither end uses, and the secret of an unanswered initiation, are kept.
const UNUSED_KEPT: Duration = Duration::from_secs(30);
/// How long keys outlive `rekey_after` if no exchange replaces them, as in WireGuard.
const EXPIRY_MARGIN: Duration = Duration::from_secs(60);
/// The maximum number of key generations kept, which is enough for both ends to rekey at once.
const GENERATIONS_MAX: usize = 4;
/// The most datagrams that one key encrypts: the confidentiality limit of AES-GCM.
const SEALED_MAX: u64 = 1 << 23;
/// A key that has encrypted this many datagrams is due for rekeying.
pub(crate) const SEALED_BEFORE_REKEYING: u64 = SEALED_MAX / 2;
/// A key that has encrypted this many datagrams is *retired*: it only decrypts. That is checked
/// before each flush, which seals far fewer than the two million that remain.
pub(crate) const SEALED_BEFORE_RETIRING: u64 = SEALED_MAX / 4 * 3;
/// The most datagrams that may fail authentication in a session, over all of its keys: the integrity
/// limit of ChaCha20-Poly1305.
pub(crate) const FORGED_MAX: u64 = 1 << 36;

/// A datagram of the key exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Initiation {
        message: Message,
        /// Whether the initiator requires encryption.
        is_required: bool,
        offers_aes: bool,
    },
    Response(Response),
    /// An encrypted datagram without frames, which shows that the initiator has the keys.
    Confirmation,
}

impl Step {
    /// Returns the step if it is a datagram's only frame.
    pub(crate) fn of(frames: &[Frame<'_>]) -> Option<Self> {
        match *frames {
            [Frame::Extension { kind: INITIATION, body }] => {
                let (message, rest) = body.split_first_chunk()?;
                let flags = rest.first()?;
                Some(Self::Initiation {
                    message: *message,
                    is_required: flags & REQUIRES_ENCRYPTION != 0,
                    offers_aes: flags & OFFERS_AES != 0,
                })
            }
            [Frame::Extension { kind: RESPONSE, body }] => Response::of(body).map(Self::Response),
            _ => None,
        }
    }

    /// Whether encoded frames begin with a response.
    pub(super) fn is_response(frames: &[u8]) -> bool {
        // An extension frame starts with two varints: the frame kind and the extension kind.
        let first = codec::decode_prefix(frames).map(|(frame, _)| frame);
        first.is_ok_and(|kinds: (u32, u32)| kinds == (EXTENSION_FRAME, RESPONSE))
    }

    /// Returns the kind and the body of its frame.
    pub(super) fn encode(&self) -> Option<(u32, Vec<u8>)> {
        match self {
            Self::Initiation { message, is_required, offers_aes } => {
                let flags = (u8::from(*is_required) * REQUIRES_ENCRYPTION)
                    | (u8::from(*offers_aes) * OFFERS_AES);
                Some((INITIATION, [&message[..], &[flags]].concat()))
            }
            Self::Response(response) => Some((RESPONSE, response.as_bytes().to_vec())),
            Self::Confirmation => None,
        }
    }
}

/// The keys of one handshake.
struct Generation {
    /// The generation's number, which counts up within the session.
    number: u64,
    /// Boxed, because moving the keys within the list would leave copies in memory that are never
    /// zeroed.
    ciphers: Box<Ciphers>,
    /// The initiation and the response. Only the responder keeps them, to recognise a retransmitted
    /// initiation and resend the response.
    messages: Option<(Message, Response)>,
    /// Whether the peer is known to have the keys.
    is_confirmed: bool,
    created_at: Monotonic,
    /// When the peer last used these keys or repeated their initiation.
    used_at: Monotonic,
    /// The number of datagrams that this end has encrypted with these keys.
    sealed: u64,
}

impl Generation {
    fn needs_rekeying(&self, now: Monotonic, age_max: Duration) -> bool {
        now.since(self.created_at) >= age_max || self.sealed >= SEALED_BEFORE_REKEYING
    }
}

/// An initiation that awaits its response.
struct Pending {
    initiator: Initiator,
    message: Message,
    created_at: Monotonic,
}

/// The state of encryption in one session.
#[derive(Default)]
pub(super) struct Exchange {
    generations: Vec<Generation>,
    /// The number of the latest generation.
    latest_generation: u64,
    /// The generation that this end sends with.
    sending: Option<u64>,
    /// The generation that the peer last sent with.
    receiving: Option<u64>,
    pending: Option<Pending>,
    /// When this end last sent an initiation, or answered one.
    last_initiation_at: Option<Monotonic>,
    /// The number of consecutive initiations sent while this end had no keys to encrypt with.
    attempts: u8,
    /// Whether this end has completed a handshake as initiator, and has yet to send anything with
    /// the new keys.
    pub(super) owes_confirmation: bool,
    /// The number of decryptions that have failed.
    forged: u64,
}

impl std::fmt::Debug for Exchange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Exchange")
            .field("handshakes", &self.latest_generation)
            .finish_non_exhaustive()
    }
}

/// The pre-shared key. The session's key already binds the network key, the cluster label, and the
/// numbers, incarnations and nonces of both ends.
fn psk(session_key: &Wiped) -> Wiped {
    derive("gossip-network 2026 noise psk v1", &[&session_key.0.0])
}

/// How long a node that is rekeying waits before it sends another initiation. It is waiting either
/// for the response to its own initiation, or for the confirmation of the peer's. Each takes one
/// RTT, and the old keys remain in use meanwhile.
fn rekey_timeout(rtt: RoundTrip) -> Duration {
    rtt.timeout(REKEY_MARGIN).unwrap_or_default().clamp(RETRY_INTERVAL, REKEY_TIMEOUT_MAX)
}

impl Exchange {
    fn sending_generation(&self) -> Option<&Generation> {
        self.generations.iter().find(|generation| Some(generation.number) == self.sending)
    }

    /// The keys to send with, once a handshake is complete.
    pub(super) fn ciphers(&self) -> Option<&Ciphers> {
        self.sending_generation().map(|generation| &*generation.ciphers)
    }

    /// Like [`Exchange::ciphers`], for one datagram that is about to be encrypted.
    pub(super) fn use_ciphers(&mut self) -> Option<&Ciphers> {
        let generation = self.generations.iter_mut().find(|it| Some(it.number) == self.sending)?;
        debug_assert!(generation.sealed < SEALED_MAX, "a worn key is retired in time");
        generation.sealed += 1;
        self.owes_confirmation = false;
        Some(&generation.ciphers)
    }

    /// Stops sending with keys that no exchange has replaced in time.
    pub(super) fn retire_worn_keys(&mut self) {
        if self.sending_generation().is_some_and(|it| it.sealed >= SEALED_BEFORE_RETIRING) {
            self.sending = None;
        }
    }

    /// Whether so many datagrams were forged that the session decrypts no more, and must end.
    pub(super) fn is_exhausted(&self) -> bool {
        self.forged >= FORGED_MAX
    }

    /// Drops, and thereby zeroes, old keys. They must not stay in memory just because the peer is
    /// silent or an attacker blocks the exchange.
    pub(super) fn expire(&mut self, now: Monotonic, rekey_after: Duration) {
        let current = [self.sending, self.receiving];
        let age_max = rekey_after.saturating_add(EXPIRY_MARGIN);
        self.generations.retain(|it| {
            now.since(it.created_at) < age_max
                && (current.contains(&Some(it.number)) || now.since(it.used_at) < UNUSED_KEPT)
        });
        self.pending.take_if(|it| now.since(it.created_at) >= UNUSED_KEPT);
    }

    pub(super) fn awaits_response(&self) -> bool {
        self.pending.is_some()
    }

    /// How long the current initiation has gone unanswered.
    pub(super) fn unanswered_for(&self, now: Monotonic) -> Duration {
        self.pending.as_ref().map_or(Duration::ZERO, |pending| now.since(pending.created_at))
    }

    /// Returns an initiation if one is due. One end `goes_first` and rekeys an eighth earlier, or on a
    /// long path both would begin an exchange.
    pub(super) fn poll(
        &mut self,
        now: Monotonic,
        goes_first: bool,
        rtt: RoundTrip,
        key: &Wiped,
        ring: &mut Keyring,
    ) -> Option<Step> {
        let rekey_after = ring.security.rekey_after;
        let is_required = ring.security.encryption == Encryption::Required;
        let age_max = if goes_first { rekey_after - rekey_after / 8 } else { rekey_after };
        let interval = match self.sending_generation() {
            Some(generation) if !generation.needs_rekeying(now, age_max) => return None,
            Some(_) => rekey_timeout(rtt),
            None if is_required => RETRY_INTERVAL_WAITING,
            None if self.attempts == TRANSITION_ATTEMPTS => rekey_after,
            None => RETRY_INTERVAL,
        };

        if self.last_initiation_at.is_some_and(|at| now.since(at) < interval) {
            return None;
        }
        self.last_initiation_at = Some(now);
        if self.sending_generation().is_none() {
            // After the pause that follows the last attempt, the count starts again at 1.
            self.attempts = self.attempts % TRANSITION_ATTEMPTS + 1;
        }

        // A retry resends the same message, so a late response to an earlier attempt is valid.
        if self.pending.is_none() {
            let (initiator, message) = scrubbed::<DERIVATION_STACK_BYTES, _>(|| {
                Initiator::new(&psk(key), ring.draw_secret())
            })?;
            self.pending = Some(Pending { initiator, message, created_at: now });
        }
        let message = self.pending.as_ref()?.message;
        Some(Step::Initiation { message, is_required, offers_aes: ring.security.has_fast_aes })
    }

    /// Handles a step of the peer, and returns the reply.
    pub(super) fn on_step(
        &mut self,
        now: Monotonic,
        step: Step,
        key: &Wiped,
        ring: &mut Keyring,
    ) -> Option<Step> {
        match step {
            Step::Initiation { message, offers_aes, .. } => {
                // A retransmitted initiation gets the same response, until the keys are confirmed.
                for earlier in &mut self.generations {
                    if let Some((initiation, response)) = earlier.messages
                        && initiation == message
                    {
                        earlier.used_at = now;
                        return (!earlier.is_confirmed).then_some(Step::Response(response));
                    }
                }

                let is_aes_fast = offers_aes && ring.security.has_fast_aes;
                let cipher = if is_aes_fast { Cipher::Aes } else { Cipher::ChaCha };
                let (ciphers, response) = scrubbed::<DERIVATION_STACK_BYTES, _>(|| {
                    noise::respond(&psk(key), ring.draw_secret(), &message, cipher)
                })?;
                self.add(now, ciphers, Some((message, response)));
                // Postpone our own initiation, which would not finish sooner than this exchange.
                self.last_initiation_at = Some(now);
                Some(Step::Response(response))
            }
            Step::Response(response) => {
                // The peer must not choose what was not offered.
                if response.cipher() == Cipher::Aes && !ring.security.has_fast_aes {
                    return None;
                }

                let initiator = &self.pending.as_ref()?.initiator;
                let ciphers =
                    scrubbed::<DERIVATION_STACK_BYTES, _>(|| initiator.finish(&response))?;

                self.pending = None;
                self.attempts = 0;
                self.add(now, ciphers, None);
                self.sending = Some(self.latest_generation);
                self.owes_confirmation = true;
                ring.key_exchanges += 1;
                Some(Step::Confirmation)
            }
            Step::Confirmation => None,
        }
    }

    /// Adds a generation. At the limit, it replaces the oldest that neither end sends with.
    /// `messages` is `None` for the initiator, to which the response has already proved that the
    /// peer has the keys.
    fn add(
        &mut self,
        now: Monotonic,
        ciphers: Box<Ciphers>,
        messages: Option<(Message, Response)>,
    ) {
        let current = [self.sending, self.receiving];
        if self.generations.len() >= GENERATIONS_MAX
            && let Some(oldest) =
                self.generations.iter().position(|it| !current.contains(&Some(it.number)))
        {
            self.generations.remove(oldest);
        }

        self.latest_generation += 1;
        self.generations.push(Generation {
            number: self.latest_generation,
            ciphers,
            messages,
            is_confirmed: messages.is_none(),
            created_at: now,
            used_at: now,
            sealed: 0,
        });
    }

    /// Decrypts a datagram's frames into `plaintext`, and returns the generation of its key.
    pub(super) fn decrypt(
        &mut self,
        id: KeyId,
        counter: u64,
        datagram: &Sealed<'_>,
        plaintext: &mut Vec<u8>,
    ) -> Option<u64> {
        let (frames, tag) = datagram.noise_message()?;
        for generation in self.generations.iter().filter(|it| it.ciphers.id == id) {
            if self.is_exhausted() {
                break;
            }

            plaintext.clear();
            plaintext.extend_from_slice(frames);
            if generation.ciphers.decrypt(counter, plaintext, tag) {
                return Some(generation.number);
            }
            self.forged += 1;
        }
        None
    }

    /// Records that a datagram encrypted with generation `number` was accepted. Returns whether it
    /// is the first evidence that the peer has those keys.
    pub(super) fn on_received(&mut self, now: Monotonic, number: u64, is_newest: bool) -> bool {
        let Some(generation) = self.generations.iter_mut().find(|it| it.number == number) else {
            return false;
        };
        generation.used_at = now;
        if is_newest {
            self.receiving = Some(number);
        }

        let confirms = !std::mem::replace(&mut generation.is_confirmed, true);
        if confirms {
            // A late confirmation must not bring older keys back.
            self.sending = self.sending.max(Some(number));
            // These keys make any initiation of our own unnecessary.
            self.pending = None;
            self.attempts = 0;
        }
        confirms
    }

    /// The keys with this id, for checks of what the node has sent.
    #[cfg(any(test, feature = "inspect"))]
    pub(super) fn with_id(&self, id: KeyId) -> impl Iterator<Item = &Ciphers> {
        self.generations.iter().map(|it| &*it.ciphers).filter(move |ciphers| ciphers.id == id)
    }

    /// Counts datagrams as encrypted with the current keys, and as forged.
    #[cfg(test)]
    pub(super) fn wear(&mut self, sealed: u64, forged: u64) {
        let sending = self.generations.iter_mut().filter(|it| Some(it.number) == self.sending);
        sending.for_each(|generation| generation.sealed += sealed);
        self.forged += forged;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Key, Security};

    const KEY: Wiped = Wiped(Key([1; 32]));

    /// One end of a session in transitional mode.
    struct End {
        exchange: Exchange,
        ring: Keyring,
        rtt: RoundTrip,
    }

    impl End {
        fn new(entropy: u8) -> Self {
            let security = Security { encryption: Encryption::Transitional, ..Security::default() };
            let ring = *Keyring::new(&security, &KEY.0, || Wiped(Key([entropy; 32])));
            Self { exchange: Exchange::default(), ring, rtt: RoundTrip::default() }
        }

        fn poll(&mut self, second: u64) -> Option<Step> {
            self.exchange.expire(at(second), self.ring.security.rekey_after);
            self.exchange.poll(at(second), false, self.rtt, &KEY, &mut self.ring)
        }

        fn on_step(&mut self, second: u64, step: Option<Step>) -> Option<Step> {
            self.exchange.on_step(at(second), step.unwrap(), &KEY, &mut self.ring)
        }
    }

    fn at(second: u64) -> Monotonic {
        Monotonic(0) + Duration::from_secs(second)
    }

    #[test]
    fn unanswered_initiation_expires() {
        let (mut ours, mut theirs) = (End::new(2), End::new(3));
        // A retry repeats the same initiation.
        let first = ours.poll(0);
        assert_eq!(ours.poll(29), first);
        // After `UNUSED_KEPT`, a new initiation replaces it, and only that one can complete.
        let second = ours.poll(30);
        assert_ne!(second, first);
        assert_eq!(ours.on_step(30, theirs.on_step(30, first)), None);
        assert_eq!(ours.on_step(30, theirs.on_step(30, second)), Some(Step::Confirmation));
    }

    #[test]
    fn refuses_a_cipher_that_was_not_offered() {
        let (mut ours, mut theirs) = (End::new(2), End::new(3));
        theirs.ring.security.has_fast_aes = true;
        let Some(Step::Initiation { message, is_required, .. }) = ours.poll(0) else { panic!() };

        let altered = Step::Initiation { message, is_required, offers_aes: true };
        assert_eq!(ours.on_step(0, theirs.on_step(0, Some(altered))), None);
        assert!(ours.exchange.ciphers().is_none());
    }

    #[test]
    fn rekeying_waits_for_a_round_trip() {
        let (mut ours, mut theirs) = (End::new(2), End::new(3));
        let first = ours.poll(0);
        ours.on_step(0, theirs.on_step(0, first));
        let (generation, is_newest) = (1, true);
        theirs.exchange.on_received(at(0), generation, is_newest);
        // A first sample of 1 s gives a timeout of 3 s.
        ours.rtt.measure(Duration::from_secs(1));
        theirs.rtt = ours.rtt;
        // Rekeying is due after the default `rekey_after` of 120 s.
        let initiation = ours.poll(120);
        assert!(theirs.on_step(120, initiation).is_some());
        // The initiator does not repeat itself, and the responder starts no exchange of its own.
        assert_eq!((ours.poll(122), theirs.poll(122)), (None, None));
        assert_eq!(ours.poll(123), initiation);
        // An inflated estimate must not use up the time until the keys expire, so the timeout is
        // capped at `REKEY_TIMEOUT_MAX`, which is 5 s.
        ours.rtt.measure(Duration::from_secs(60));
        assert_eq!((ours.poll(127), ours.poll(128)), (None, initiation));
    }

    /// After its keys expire, a node gets all `TRANSITION_ATTEMPTS` again. Earlier attempts do not
    /// count, whichever end initiated the first exchange and however often rekeying failed.
    #[test]
    fn expired_keys_get_all_attempts() {
        for (is_initiator, rekeyings) in [(true, 0), (false, 0), (true, 1), (true, 2), (true, 3)] {
            let (mut ours, mut theirs) = (End::new(2), End::new(3));
            // The first exchange succeeds only after three attempts.
            let [.., third] = [0, 1, 2].map(|second| ours.poll(second));
            if is_initiator {
                ours.on_step(2, theirs.on_step(2, third));
            } else {
                ours.on_step(2, theirs.poll(2));
                let (generation, is_newest) = (1, true);
                ours.exchange.on_received(at(2), generation, is_newest);
            }
            assert!(ours.exchange.ciphers().is_some());
            // Attempts to replace the keys go unanswered.
            assert!((0..rekeyings).all(|attempt| ours.poll(170 + attempt).is_some()));
            // The keys were made at second 2, and expire after `rekey_after` plus `EXPIRY_MARGIN`.
            let attempts = (182..190).filter_map(|second| ours.poll(second)).count();
            assert_eq!(attempts, usize::from(TRANSITION_ATTEMPTS), "{is_initiator} {rekeyings}");
        }
    }
}
