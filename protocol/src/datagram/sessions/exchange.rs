//! The key exchanges of one session, and the keys that they yield.
//!
//! A Noise handshake runs inside the session, so only a peer that has shown the network key and its
//! address causes any public-key work, and a replay causes none. Either end may begin one, to get
//! the first keys or to replace old ones. As in WireGuard, the responder sends with new keys only
//! once the initiator has, and both keep the previous keys for datagrams that are still in flight.
//!
//! The session's counter is the nonce. It never goes back, and keys never leave their session.

use std::time::Duration;

use super::keyring::{Keyring, derive};
use super::noise::{self, Ciphers, Initiator, Message};
use crate::config::{Encryption, Wiped};
use crate::datagram::codec;
use crate::datagram::frame::Frame;
use crate::datagram::header::{KeyId, Sealed};
use crate::time::Monotonic;

/// The kind of [`Frame::Extension`].
const EXTENSION_FRAME: u32 = 23;
/// The extension kinds of the two messages.
pub(crate) const INITIATION: u32 = 11;
pub(crate) const RESPONSE: u32 = 12;

/// The minimum interval between initiations, with and without frames waiting for the keys.
const RETRY_INTERVAL_WAITING: Duration = Duration::from_millis(50);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// In transitional mode, a peer that ignores this many initiations is not sent another until
/// `rekey_after` has passed.
const TRANSITION_ATTEMPTS: u8 = 3;
/// How long keys that neither end uses are kept.
const UNUSED_KEPT: Duration = Duration::from_secs(30);
/// How long keys outlive `rekey_after` if no exchange replaces them, as in WireGuard.
const EXPIRY_MARGIN: Duration = Duration::from_secs(60);
/// The maximum number of key generations kept, which is enough for both ends to rekey at once.
const GENERATIONS_MAX: usize = 4;

/// A datagram of the key exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Initiation {
        message: Message,
        is_required: bool,
    },
    Response(Message),
    /// An encrypted datagram without frames, which shows that the initiator has the keys.
    Confirmation,
}

impl Step {
    /// Returns the step if it is a datagram's only frame.
    pub(crate) fn of(frames: &[Frame<'_>]) -> Option<Self> {
        match *frames {
            [Frame::Extension { kind: INITIATION, body }] => {
                let (message, rest) = body.split_first_chunk()?;
                Some(Self::Initiation { message: *message, is_required: rest.first()? & 1 == 1 })
            }
            [Frame::Extension { kind: RESPONSE, body }] => {
                Some(Self::Response(*body.first_chunk()?))
            }
            _ => None,
        }
    }

    /// Whether encoded frames begin with a response.
    pub(super) fn is_response(frames: &[u8]) -> bool {
        let first = codec::decode_prefix(frames).map(|(frame, _)| frame);
        first.is_ok_and(|kinds: (u32, u32)| kinds == (EXTENSION_FRAME, RESPONSE))
    }

    /// Returns the kind and the body of its frame.
    pub(super) fn encode(&self) -> Option<(u32, Vec<u8>)> {
        match self {
            Self::Initiation { message, is_required } => {
                Some((INITIATION, [&message[..], &[u8::from(*is_required)]].concat()))
            }
            Self::Response(message) => Some((RESPONSE, message.to_vec())),
            Self::Confirmation => None,
        }
    }
}

/// The keys of one handshake.
struct Generation {
    /// Counts up within the session.
    number: u64,
    /// Boxed, because moving them within the list would leave copies behind.
    ciphers: Box<Ciphers>,
    /// The initiation and the response. Only the responder keeps them, to recognise a retransmitted
    /// initiation and resend the response.
    messages: Option<(Message, Message)>,
    /// Whether the peer is known to have the keys.
    is_confirmed: bool,
    created_at: Monotonic,
    used: Monotonic,
}

/// The state of encryption in one session.
#[derive(Default)]
pub(super) struct Exchange {
    generations: Vec<Generation>,
    count: u64,
    /// The generations that this end and the peer last sent with.
    sending: Option<u64>,
    receiving: Option<u64>,
    pending: Option<(Initiator, Message)>,
    asked_at: Option<Monotonic>,
    attempts: u8,
    /// Whether nothing has been sent yet with keys that this end initiated.
    pub(super) owes_confirmation: bool,
}

impl std::fmt::Debug for Exchange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Exchange").field("handshakes", &self.count).finish_non_exhaustive()
    }
}

/// The pre-shared key. The session's key already binds the network key, the cluster label, and the
/// numbers, incarnations and nonces of both ends.
fn psk(session_key: &Wiped) -> Wiped {
    derive("gossip-network 2026 noise psk v1", &[&session_key.0.0])
}

impl Exchange {
    fn sending_generation(&self) -> Option<&Generation> {
        self.generations.iter().find(|generation| Some(generation.number) == self.sending)
    }

    /// The keys to send with, once a handshake is complete.
    pub(super) fn ciphers(&self) -> Option<&Ciphers> {
        self.sending_generation().map(|generation| &*generation.ciphers)
    }

    /// Zeroes old keys, so that neither silence nor blocking the exchange keeps them in memory.
    pub(super) fn expire(&mut self, now: Monotonic, rekey_after: Duration) {
        let (current, age_max) =
            ([self.sending, self.receiving], rekey_after.saturating_add(EXPIRY_MARGIN));
        self.generations.retain(|it| {
            now.since(it.created_at) < age_max
                && (current.contains(&Some(it.number)) || now.since(it.used) < UNUSED_KEPT)
        });
    }

    pub(super) fn awaits_response(&self) -> bool {
        self.pending.is_some()
    }

    /// Returns an initiation if one is due.
    pub(super) fn poll(&mut self, now: Monotonic, key: &Wiped, ring: &mut Keyring) -> Option<Step> {
        let (rekey_after, is_required) =
            (ring.security.rekey_after, ring.security.encryption == Encryption::Required);
        let interval = match self.sending_generation() {
            Some(generation) if now.since(generation.created_at) < rekey_after => return None,
            Some(_) => RETRY_INTERVAL,
            None if is_required => RETRY_INTERVAL_WAITING,
            None if self.attempts == TRANSITION_ATTEMPTS => rekey_after,
            None => RETRY_INTERVAL,
        };
        if self.asked_at.is_some_and(|at| now.since(at) < interval) {
            return None;
        }
        (self.asked_at, self.attempts) = (Some(now), self.attempts % TRANSITION_ATTEMPTS + 1);
        // A retry resends the same message, so a late response to an earlier attempt is valid.
        if self.pending.is_none() {
            self.pending = Initiator::new(&psk(key), ring.draw_secret());
        }
        self.pending
            .as_ref()
            .map(|(_, message)| Step::Initiation { message: *message, is_required })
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
            Step::Initiation { message, .. } => {
                for earlier in &mut self.generations {
                    if let Some((_, response)) = earlier.messages.filter(|it| it.0 == message) {
                        earlier.used = now;
                        return (!earlier.is_confirmed).then_some(Step::Response(response));
                    }
                }
                let (ciphers, response) = noise::respond(&psk(key), ring.draw_secret(), &message)?;
                self.add(now, ciphers, Some((message, response)));
                // Postpone our own initiation, which would not finish sooner than this exchange.
                self.asked_at = Some(now);
                Some(Step::Response(response))
            }
            Step::Response(response) => {
                let ciphers = self.pending.as_mut()?.0.finish(&response)?;
                self.pending = None;
                self.add(now, ciphers, None);
                (self.sending, self.owes_confirmation) = (Some(self.count), true);
                ring.key_exchanges += 1;
                Some(Step::Confirmation)
            }
            Step::Confirmation => None,
        }
    }

    fn add(&mut self, now: Monotonic, ciphers: Ciphers, messages: Option<(Message, Message)>) {
        let current = [self.sending, self.receiving];
        if self.generations.len() >= GENERATIONS_MAX
            && let Some(oldest) =
                self.generations.iter().position(|it| !current.contains(&Some(it.number)))
        {
            self.generations.remove(oldest);
        }
        self.count += 1;
        self.generations.push(Generation {
            number: self.count,
            ciphers: Box::new(ciphers),
            messages,
            is_confirmed: messages.is_none(),
            created_at: now,
            used: now,
        });
    }

    /// Decrypts a datagram's frames into `plain`, and returns the generation of its key.
    pub(super) fn decrypt(
        &self,
        id: KeyId,
        counter: u64,
        datagram: &Sealed<'_>,
        plain: &mut Vec<u8>,
    ) -> Option<u64> {
        let (frames, tag) = datagram.noise_message()?;
        let mut candidates = self.generations.iter().filter(|it| it.ciphers.id == id);
        let found = candidates.find(|generation| {
            plain.clear();
            plain.extend_from_slice(frames);
            generation.ciphers.decrypt(counter, plain, tag)
        });
        found.map(|generation| generation.number)
    }

    /// Records that a datagram encrypted with generation `number` was accepted. Returns whether it
    /// is the first evidence that the peer has those keys.
    pub(super) fn on_received(&mut self, now: Monotonic, number: u64, is_newest: bool) -> bool {
        let Some(generation) = self.generations.iter_mut().find(|it| it.number == number) else {
            return false;
        };
        generation.used = now;
        if is_newest {
            self.receiving = Some(number);
        }
        let confirms = !std::mem::replace(&mut generation.is_confirmed, true);
        if confirms {
            // A late confirmation must not bring older keys back.
            self.sending = self.sending.max(Some(number));
            // Drop any pending initiation, or its ephemeral secret would stay in memory until the
            // next rekeying.
            self.pending = None;
        }
        confirms
    }

    /// The keys with this id, for checks of what the node has sent.
    #[cfg(any(test, feature = "inspect"))]
    pub(super) fn with_id(&self, id: KeyId) -> impl Iterator<Item = &Ciphers> {
        self.generations.iter().map(|it| &*it.ciphers).filter(move |ciphers| ciphers.id == id)
    }
}
