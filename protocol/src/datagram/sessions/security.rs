//! Encryption and key rotation in the session layer: when to exchange keys, which frames must wait
//! or be refused, and which sessions end when a network key is removed.
//!
//! A key exchange has three *steps*: initiation, response and confirmation; see `exchange`. In
//! *transitional* mode, a node sends clear text until an exchange completes. In this file, `index`
//! is the position of a peer's entry in the session table, which holds up to two sessions per peer:
//! the newest and the previous one.

use std::time::Duration;

use super::exchange::{Exchange, Step};
use super::keyring::{KeySerial, Keyring};
use super::mismatch::{EXCHANGE_TIMEOUT, Mismatch, Symptom};
use super::session::Session;
use super::{Datagram, Ended, Entry, REPLIES_MAX, Sessions};
use crate::config::{Config, Encryption, Key, Keys};
use crate::datagram::codec;
use crate::datagram::frame::Frame;
use crate::datagram::header::{Dropped, SessionId};
use crate::datagram::outbox::{self, Outputs};
use crate::ids::{NodeId, PeerAddr, same_addr};
use crate::report::statistics::Recorded;
use crate::time::Monotonic;

/// When removing a network key ends a session, the peer is contacted again at once if it was heard
/// within this time.
const IN_USE_WITHIN: Duration = Duration::from_secs(4);

/// A key exchange step that is queued until the flush. Its counter is assigned only then, or the
/// frames sent before it would have higher counters and appear reordered.
#[derive(Debug)]
pub(super) struct Unsent {
    to: NodeId,
    session: SessionId,
    step: Step,
}

impl Entry {
    /// Whether frames are sent in the previous session, because it has encryption keys and the
    /// newest session is still exchanging them. This is ruled out if the peer has probably dropped
    /// the previous session (its network key or address differs), or if this node would reject
    /// replies in it (it is superseded).
    fn sends_in_previous(&self) -> bool {
        let (Some(newest), Some(previous)) = (&self.newest, &self.previous) else { return false };
        previous.can_encrypt()
            && !newest.can_encrypt()
            && previous.serial == newest.serial
            && same_addr(previous.addr, newest.addr)
            && !self.is_superseded(previous.id())
    }

    /// The session in which to send frames.
    pub(super) fn sending(&mut self) -> Option<&mut Session> {
        if self.sends_in_previous() { self.previous.as_deref_mut() } else { self.newest.as_mut() }
    }

    fn can_encrypt(&self) -> bool {
        self.newest.as_ref().is_some_and(Session::can_encrypt) || self.sends_in_previous()
    }

    fn exchanges(&mut self) -> impl Iterator<Item = &mut Exchange> {
        self.newest.iter_mut().chain(self.previous.as_deref_mut()).filter_map(Session::exchange_mut)
    }

    fn end_sessions(&mut self, now: Monotonic, must_end: impl Fn(&Session) -> bool) {
        let sessions = self.newest.iter().chain(self.previous.as_deref());
        let gone: Vec<_> = sessions.filter(|it| must_end(it)).map(Ended::of).collect();
        gone.into_iter().for_each(|ended| self.handshake_state().note_ended(now, ended));
        // Assignment drops a session in place, which zeroes its keys without leaving a copy.
        if self.previous.as_deref().is_some_and(&must_end) {
            self.previous = None;
        }
        if self.newest.as_ref().is_some_and(&must_end) {
            self.newest = self.previous.take().map(|session| *session);
        }
    }
}

impl Sessions {
    pub(crate) fn encryption(&self) -> Encryption {
        self.keyring.as_ref().map_or(Encryption::Off, |ring| ring.security.encryption)
    }

    /// The keys that tag handshakes, beginning with the one in use.
    pub(crate) fn keys<'a>(
        &'a self,
        config: &'a Config,
    ) -> impl Iterator<Item = (KeySerial, &'a Key)> {
        let only = self.keyring.is_none().then_some((KeySerial::default(), &config.key));
        only.into_iter().chain(self.keyring.iter().flat_map(|ring| ring.keys()))
    }

    pub(crate) fn first_key<'a>(&'a self, config: &'a Config) -> &'a Key {
        self.keys(config).next().map_or(&config.key, |(_, key)| key)
    }

    /// The members whose encryption does not fit this node's.
    pub(crate) fn mismatches(&self) -> &[Mismatch] {
        self.keyring.as_ref().map_or(&[], |ring| ring.mismatches.as_slice())
    }

    /// Whether frames to this peer go out in clear text.
    pub(crate) fn is_clear(&self, node: NodeId) -> bool {
        self.encryption() != Encryption::Required
            && !self.index_of(node).is_ok_and(|index| self.can_encrypt(index))
    }

    /// Installs the keyring before the node first runs, and binds the sessions created at launch to
    /// the cluster label.
    pub(crate) fn set_keyring(&mut self, config: &Config, ring: Box<Keyring>) {
        self.keyring = Some(ring);
        let Some(launch) = &config.launch else { return };
        for entry in std::mem::take(&mut self.peers) {
            let Some(session) = &entry.newest else { continue };
            let peer = PeerAddr { node: entry.node, addr: session.addr };
            self.add_launch_session(config, launch, peer, session.incarnation, session.created_at);
        }
    }

    /// Zeroes the encryption keys that are too old, and ends the sessions with too many forgeries.
    pub(crate) fn expire_keys(&mut self, now: Monotonic) {
        let Some(ring) = &self.keyring else { return };
        for entry in &mut self.peers {
            entry.exchanges().for_each(|exchange| exchange.expire(now, ring.security.rekey_after));
            entry.end_sessions(now, |it| it.exchange().is_some_and(Exchange::is_exhausted));
        }
    }

    /// Starts or repeats a key exchange if it is due. Returns whether frames may be sent now.
    pub(super) fn poll_encryption(&mut self, me: NodeId, index: usize, now: Monotonic) -> bool {
        let is_on = |ring: &&mut Keyring| ring.security.encryption != Encryption::Off;
        let Some(ring) = self.keyring.as_deref_mut().filter(is_on) else { return true };
        let entry = &mut self.peers[index];
        entry.exchanges().for_each(Exchange::retire_worn_keys);

        let goes_first = me < entry.node;
        let rtt = entry.rtt.or(self.overall_rtt);
        let may_send = ring.security.encryption != Encryption::Required || entry.can_encrypt();

        if let Some(session) = &mut entry.newest
            && let Some(step) = session.poll_exchange(now, goes_first, rtt, ring)
        {
            self.steps.push(Unsent { to: entry.node, session: session.id(), step });
            let is_ignored = |it: &Exchange| it.unanswered_for(now) >= EXCHANGE_TIMEOUT;
            if !may_send && session.exchange().is_some_and(is_ignored) {
                ring.mismatches.on_symptom(now, session.addr, Symptom::NoKeyExchange);
            }
        }
        may_send
    }

    /// Handles a datagram that arrived in clear text. If it holds a step of the key exchange,
    /// processes and removes that step. If it holds other frames, passes them on unless encryption
    /// is required.
    pub(super) fn filter_clear_text<'a>(
        &mut self,
        me: NodeId,
        now: Monotonic,
        id: SessionId,
        mut datagram: Datagram<'a>,
    ) -> Result<Option<Datagram<'a>>, Dropped> {
        let step = Step::of(&datagram.frames);
        let encryption = self.encryption();
        match step {
            None if encryption != Encryption::Required => return Ok(Some(datagram)),
            Some(Step::Initiation { is_required: true, .. }) if encryption == Encryption::Off => {
                if let Some(ring) = &mut self.keyring {
                    let addr = datagram.sender.addr;
                    ring.mismatches.on_symptom(now, addr, Symptom::RequiresEncryption);
                }
                return Err(Dropped::Session);
            }
            // With encryption off, any other step is ignored.
            _ if encryption == Encryption::Off => return Ok(None),
            // Drop the initiation before it costs any public-key work.
            Some(Step::Initiation { .. }) if self.steps.len() >= REPLIES_MAX => {
                return Err(Dropped::Refused);
            }
            _ => {}
        }

        let index = self.index_of(datagram.sender.node).map_err(|_| Dropped::Session)?;
        let entry = &mut self.peers[index];
        let ring = self.keyring.as_deref_mut().ok_or(Dropped::Session)?;
        let could_encrypt = entry.can_encrypt();

        let Some(step) = step else {
            // These are ordinary frames in clear text, and this node requires encryption.
            ring.dropped_clear += 1;
            if !could_encrypt {
                ring.mismatches.on_symptom(now, datagram.sender.addr, Symptom::SendsClearText);
            }
            // Start a key exchange: a peer in transitional mode stops sending clear text once it
            // has the keys.
            self.poll_encryption(me, index, now);
            return Err(Dropped::Session);
        };

        // The peer requires encryption, so it has dropped what this node sent in clear text.
        if !could_encrypt && matches!(step, Step::Initiation { is_required: true, .. }) {
            entry.on_clear_text_refused(now);
        }
        let session = entry.session(id).ok_or(Dropped::Session)?;
        if let Some(step) = session.on_step(now, step, ring) {
            self.steps.push(Unsent { to: entry.node, session: id, step });
        }

        // Like a completed handshake, the first key exchange is reported as an empty datagram.
        datagram.frames.clear();
        Ok(self.release_if_newly_encrypted(index, now, could_encrypt).then_some(datagram))
    }

    /// Releases the waiting frames if encryption with this peer has just become possible, and
    /// returns whether it has. `could_encrypt` is the state before the datagram was handled.
    pub(super) fn release_if_newly_encrypted(
        &mut self,
        index: usize,
        now: Monotonic,
        could_encrypt: bool,
    ) -> bool {
        let is_new = !could_encrypt && self.peers[index].can_encrypt();
        if is_new {
            let entry = &mut self.peers[index];
            entry.handshake_state().sent_clear = None;
            if let (Some(ring), Some(session)) = (&mut self.keyring, &entry.newest) {
                ring.mismatches.on_encrypted(session.addr);
            }
            self.on_usable(index, now);
        }
        is_new
    }

    pub(super) fn can_encrypt(&self, index: usize) -> bool {
        self.peers[index].can_encrypt()
    }

    /// Appends the steps of key exchanges.
    pub(super) fn flush_steps(
        &mut self,
        config: &Config,
        out: &mut Outputs,
        counters: &mut Recorded,
    ) {
        for Unsent { to, session, step } in std::mem::take(&mut self.steps) {
            let entry = self.index_of(to).ok().map(|index| &mut self.peers[index]);
            let Some(session) = entry.and_then(|entry| entry.session(session)) else { continue };

            let start = out.bytes.len();
            match step.encode() {
                Some((kind, body)) => session.seal_clear(config, &mut out.bytes, |datagram| {
                    codec::encode_into(&Frame::Extension { kind, body: &body }, datagram);
                }),
                // Only a confirmation has no frame. It is an empty encrypted datagram, and is
                // unnecessary if frames in this flush have already used the keys.
                None if !session.owes_confirmation() => continue,
                None => session.seal(config, &mut out.bytes, |_| ()),
            }

            let has_rumors = false;
            outbox::count(has_rumors, out.bytes.len() - start, counters);
            out.datagrams.push((PeerAddr { node: to, addr: session.addr }, start..out.bytes.len()));
            out.observe_handshake();
        }
    }

    /// Replaces the network keys, and ends the sessions that were made with a removed key.
    pub(crate) fn set_keys(
        &mut self,
        config: &Config,
        now: Monotonic,
        keys: &Keys,
        counters: &mut Recorded,
    ) {
        let Some(ring) = &mut self.keyring else { return };
        ring.set(keys);

        let mut disconnected = Vec::new();
        for entry in &mut self.peers {
            let loses_active_session =
                |it: &&Session| now.since(it.heard) < IN_USE_WITHIN && !ring.has(it.serial);
            let peer = entry.last_heard_session().filter(loses_active_session);
            let peer =
                peer.map(|it| (PeerAddr { node: entry.node, addr: it.addr }, it.incarnation));

            entry.end_sessions(now, |session| !ring.has(session.serial));
            if let Some(peer) = peer {
                // The peer keeps sending in the old session until a datagram opens the new one.
                // Schedule a summary, so that there is such a datagram.
                let handshake_state = entry.handshake_state();
                handshake_state.waiting.summary = true;
                handshake_state.hello_sent_at = Some(now);
                disconnected.push(peer);
            }
        }

        for (peer, incarnation) in disconnected {
            self.queue_hello(config, now, peer, incarnation, None, counters);
        }
    }

    /// Decrypts a datagram that this node has just sent to `to`. Returns its frames, and a hash of
    /// its key.
    #[cfg(any(test, feature = "inspect"))]
    pub(crate) fn reveal(
        &self,
        to: NodeId,
        datagram: &crate::datagram::header::Sealed<'_>,
    ) -> Option<(Vec<u8>, [u8; 32])> {
        let crate::datagram::header::Header::Encrypted { session, key, counter, .. } =
            datagram.header
        else {
            return None;
        };
        let entry = &self.peers[self.index_of(to).ok()?];
        let session =
            entry.newest.iter().chain(entry.previous.as_deref()).find(|it| it.id() == session)?;
        let (frames, tag) = datagram.noise_message()?;
        session.exchange()?.with_id(key).find_map(|ciphers| {
            let (theirs, hash) = ciphers.mirrored();
            let mut plaintext = frames.to_vec();
            theirs.decrypt(counter, &mut plaintext, tag).then_some((plaintext, hash))
        })
    }

    /// See [`Exchange::wear`].
    #[cfg(test)]
    pub(crate) fn wear(&mut self, sealed: u64, forged: u64) {
        let exchanges = self.peers.iter_mut().flat_map(Entry::exchanges);
        exchanges.for_each(|exchange| exchange.wear(sealed, forged));
    }

    /// Returns the peers in the session table.
    #[cfg(any(test, feature = "inspect"))]
    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.peers.iter().map(|entry| entry.node)
    }

    /// Wraps arbitrary frames in a clear-text datagram of the newest session with a peer, even if
    /// the node encrypts.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn forge(&mut self, config: &Config, to: NodeId, frames: &[u8]) -> Option<Vec<u8>> {
        let index = self.index_of(to).ok()?;
        let mut bytes = Vec::new();
        self.peers[index].newest.as_mut()?.seal_clear(config, &mut bytes, |it| it.extend(frames));
        Some(bytes)
    }
}
