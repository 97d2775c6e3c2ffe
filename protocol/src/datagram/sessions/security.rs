//! The sessions' part in encryption and key rotation: when to exchange keys, which frames must wait
//! or be refused, and which sessions end with a network key.

use std::time::Duration;

use super::exchange::Step;
use super::handshake::same_place;
use super::keyring::{KeySerial, Keyring};
use super::session::Session;
use super::{Datagram, Entry, Sessions};
use crate::config::{Config, Encryption, Key, Keys};
use crate::datagram::codec;
use crate::datagram::frame::Frame;
use crate::datagram::header::{Dropped, SessionId};
use crate::datagram::outbox::{self, Outputs};
use crate::ids::{NodeId, PeerAddr};
use crate::report::Counters;
use crate::time::Monotonic;

/// A peer that sends only clear text for this long is not about to exchange keys.
const CLEAR_REPORTED_AFTER: Duration = Duration::from_secs(3);
/// When a session ends with its key, a peer that was heard within this time is contacted at once.
const IN_USE_WITHIN: Duration = Duration::from_secs(4);

/// A step of a key exchange that waits for the flush. It gets its counter only then, or the frames
/// that go first would seem to have overtaken it.
#[derive(Debug)]
pub(super) struct Unsent {
    to: NodeId,
    session: SessionId,
    step: Step,
}

impl Entry {
    /// The session for frames. While the newest one exchanges keys, its predecessor still serves.
    pub(super) fn sending(&mut self) -> Option<&mut Session> {
        let newest = self.newest.as_mut()?;
        let serves = |before: &&mut Session| {
            before.can_encrypt() && !newest.can_encrypt() && same_place(before.addr, newest.addr)
        };
        Some(self.before.as_deref_mut().filter(serves).unwrap_or(newest))
    }

    fn can_encrypt(&mut self) -> bool {
        self.sending().is_some_and(|session| session.can_encrypt())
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

    /// Whether frames to this peer go out in clear text.
    pub(crate) fn is_clear(&self, node: NodeId) -> bool {
        let entry = self.place(node).ok().map(|at| &self.peers[at]);
        let mut sessions =
            entry.into_iter().flat_map(|it| it.newest.iter().chain(it.before.as_deref()));
        self.encryption() != Encryption::Required && !sessions.any(Session::can_encrypt)
    }

    /// Starts or repeats a key exchange if it is due. Returns whether frames may be sent now.
    pub(super) fn secure(&mut self, at: usize, now: Monotonic) -> bool {
        let is_on = |ring: &&mut Keyring| ring.security.encryption != Encryption::Off;
        let Some(ring) = self.keyring.as_deref_mut().filter(is_on) else { return true };
        let entry = &mut self.peers[at];
        if let Some(session) = &mut entry.newest
            && let Some(step) = session.poll_exchange(now, ring)
        {
            self.steps.push(Unsent { to: entry.node, session: session.id(), step });
        }
        ring.security.encryption != Encryption::Required || entry.can_encrypt()
    }

    /// Takes the key exchange out of a datagram in clear text, and refuses other frames if
    /// encryption is required.
    pub(super) fn screen<'a>(
        &mut self,
        now: Monotonic,
        id: SessionId,
        mut datagram: Datagram<'a>,
    ) -> Result<Option<Datagram<'a>>, Dropped> {
        let (step, encryption) = (Step::of(&datagram.frames), self.encryption());
        match step {
            None if encryption != Encryption::Required => return Ok(Some(datagram)),
            Some(Step::Initiation { is_required: true, .. }) if encryption == Encryption::Off => {
                return Err(Dropped::EncryptionRequired);
            }
            _ if encryption == Encryption::Off => return Ok(None),
            _ => {}
        }
        let at = self.place(datagram.sender.node).map_err(|_| Dropped::Session)?;
        let (entry, ring) =
            (&mut self.peers[at], self.keyring.as_deref_mut().ok_or(Dropped::Session)?);
        let could_encrypt = entry.can_encrypt();
        let Some(step) = step else {
            ring.dropped_clear += 1;
            let since = *entry.meeting().clear_since.get_or_insert(now);
            // A peer in transition stops once it has the keys.
            self.secure(at, now);
            let is_persistent = !could_encrypt && now.since(since) >= CLEAR_REPORTED_AFTER;
            return Err(Dropped::Clear { is_persistent });
        };
        let session = entry.session(id).ok_or(Dropped::Session)?;
        if let Some(step) = session.on_step(now, step, ring) {
            self.steps.push(Unsent { to: entry.node, session: id, step });
        }
        datagram.frames.clear();
        Ok(self.on_keys(at, now, could_encrypt).then_some(datagram))
    }

    /// Releases the frames that waited if a peer has just got its first keys. Returns whether it has.
    pub(super) fn on_keys(&mut self, at: usize, now: Monotonic, could_encrypt: bool) -> bool {
        let is_new = !could_encrypt && self.peers[at].can_encrypt();
        if is_new {
            self.peers[at].meeting().clear_since = None;
            self.on_usable(at, now);
        }
        is_new
    }

    pub(super) fn can_encrypt(&mut self, at: usize) -> bool {
        self.peers[at].can_encrypt()
    }

    /// Appends the steps of key exchanges.
    pub(super) fn flush_steps(
        &mut self,
        config: &Config,
        out: &mut Outputs,
        counters: &mut Counters,
    ) {
        for Unsent { to, session, step } in std::mem::take(&mut self.steps) {
            let entry = self.place(to).ok().map(|at| &mut self.peers[at]);
            let Some(session) = entry.and_then(|entry| entry.session(session)) else { continue };
            let start = out.bytes.len();
            match step.encode() {
                Some((kind, body)) => session.seal_clear(config, &mut out.bytes, |datagram| {
                    codec::encode_into(&Frame::Extension { kind, body: &body }, datagram);
                }),
                None => session.seal(config, &mut out.bytes, |_| ()),
            }
            outbox::count(false, out.bytes.len() - start, counters);
            out.datagrams.push((PeerAddr { node: to, addr: session.addr }, start..out.bytes.len()));
        }
    }

    /// Replaces the network keys, and ends the sessions that were made with one that is gone.
    pub(crate) fn set_keys(
        &mut self,
        config: &Config,
        now: Monotonic,
        keys: &Keys,
        counters: &mut Counters,
    ) {
        let Some(ring) = &mut self.keyring else { return };
        ring.set(keys);
        let mut cut_off = Vec::new();
        for entry in &mut self.peers {
            let in_use = entry.heard().filter(|session| now.since(session.heard) < IN_USE_WITHIN);
            let peer =
                in_use.map(|it| (PeerAddr { node: entry.node, addr: it.addr }, it.incarnation));
            // Assigning drops a session where it is, which zeroes its keys there.
            if entry.before.as_ref().is_some_and(|session| !ring.has(session.serial)) {
                entry.before = None;
            }
            if entry.newest.as_ref().is_some_and(|session| !ring.has(session.serial)) {
                entry.newest = entry.before.take().map(|session| *session);
            }
            if let Some(peer) = peer.filter(|_| entry.newest.is_none()) {
                // The peer keeps sending in the old session until a datagram opens the new one.
                entry.meeting().waiting.summary = true;
                cut_off.push(peer);
            }
        }
        for (peer, incarnation) in cut_off {
            self.say_hello(config, now, peer, incarnation, None, counters);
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
        let entry = &self.peers[self.place(to).ok()?];
        let session =
            entry.newest.iter().chain(entry.before.as_deref()).find(|it| it.id() == session)?;
        let (header, frames, tag) = datagram.parts();
        session.exchange()?.with_id(key).find_map(|ciphers| {
            let ((theirs, hash), mut plain) = (ciphers.mirrored(), frames.to_vec());
            theirs.decrypt(counter, header, &mut plain, tag).then_some((plain, hash))
        })
    }
}
