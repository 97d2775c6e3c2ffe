//! Validates incoming datagrams of each form before any state is stored.
//!
//! The parent module describes the handshake (hello, welcome, opening) and why a peer can have two
//! sessions. In this file, `index` is the position of the sender's entry in the session table.

use std::net::SocketAddr;
use std::time::Duration;

use smallvec::SmallVec;

use super::exchange::{Exchange, Step};
use super::handshake::Secret;
use super::replay_window::Receipt;
use super::session::Session;
use super::{Datagram, Entry, HELLO_INTERVAL, REPLIES_MAX, Sessions, handshake, me, sealed};
use crate::config::{Config, Wiped};
use crate::datagram::frame::{self, Frames};
use crate::datagram::header::{Dropped, Header, KeyId, Nonce, Nonces, Sealed, SessionId};
use crate::ids::{Incarnation, NodeId, Origin, PeerAddr, same_addr};
use crate::report::statistics::Recorded;
use crate::time::Monotonic;

/// An incoming datagram and the state needed to validate it.
pub(super) struct Incoming<'a, 's> {
    pub(super) sessions: &'s mut Sessions,
    pub(super) config: &'s Config,
    pub(super) now: Monotonic,
    pub(super) from: SocketAddr,
    pub(super) datagram: Sealed<'a>,
    pub(super) counters: &'s mut Recorded,
}

impl<'a> Incoming<'a, '_> {
    /// Handles frames in an existing session.
    pub(super) fn in_session(
        &mut self,
        index: usize,
        id: SessionId,
        counter: u64,
    ) -> Result<Datagram<'a>, Dropped> {
        let Self { now, from, datagram, .. } = *self;
        let (sender, receipt) = self
            .validate_in_session(index, id, |it| it.authenticate(now, from, counter, &datagram))?;
        self.decode_frames(sender, id, counter, receipt, datagram.frames)
    }

    /// Decrypts frames into `plaintext`. A datagram without frames only confirms new keys.
    pub(super) fn encrypted(
        &mut self,
        index: usize,
        id: SessionId,
        key: KeyId,
        counter: u64,
        plaintext: &'a mut Vec<u8>,
    ) -> Result<Option<Datagram<'a>>, Dropped> {
        let Self { now, from, datagram, .. } = *self;
        let could_encrypt = self.sessions.can_encrypt(index);

        let authenticate = |session: &mut Session| {
            session.authenticate_encrypted(now, from, key, counter, &datagram, plaintext)
        };
        let (sender, (receipt, completes_exchange)) =
            self.validate_in_session(index, id, authenticate)?;

        if let Some(ring) = self.sessions.keyring.as_mut().filter(|_| completes_exchange) {
            ring.key_exchanges += 1;
        }
        let has_first_keys = self.sessions.release_if_newly_encrypted(index, now, could_encrypt);

        let datagram = self.decode_frames(sender, id, counter, receipt, plaintext)?;
        // Like a completed handshake, the first key exchange is reported even without frames.
        Ok((has_first_keys || !datagram.frames.is_empty()).then_some(datagram))
    }

    /// Looks up the session and validates the datagram with `authenticate`.
    fn validate_in_session<T>(
        &mut self,
        index: usize,
        id: SessionId,
        authenticate: impl FnOnce(&mut Session) -> Result<T, Dropped>,
    ) -> Result<(Origin, T), Dropped> {
        let entry = &mut self.sessions.peers[index];
        let node = entry.node;
        let is_superseded = entry.is_superseded(id);
        let session = entry.session(id).ok_or(Dropped::Session)?;

        // A superseded session accepts nothing except an awaited key exchange response. That
        // exception is needed if the two ends send in different sessions: the one in which this
        // node sends then looks superseded, because nothing else arrives in it.
        let is_awaited_response = |session: &Session| {
            session.exchange().is_some_and(Exchange::awaits_response)
                && !matches!(self.datagram.header, Header::Encrypted { .. })
                && Step::is_response(self.datagram.frames)
        };
        if is_superseded && !is_awaited_response(&*session) {
            return Err(Dropped::Session);
        }

        let incarnation = session.incarnation;
        let heard = session.heard;
        match authenticate(session) {
            Ok(receipt) if is_superseded => {
                // Undo the update of `heard`, so that the session stays superseded.
                session.heard = heard;
                Ok((Origin { node, incarnation }, receipt))
            }
            Ok(receipt) => {
                // If the peer still uses the previous session, it may have missed the opening of
                // the newest. Fall back to sending in the previous session.
                if entry
                    .newest
                    .as_ref()
                    .is_some_and(|newest| newest.id() != id && newest.is_unconfirmed())
                {
                    entry.swap_sessions();
                }
                Ok((Origin { node, incarnation }, receipt))
            }
            Err(reason) => {
                if reason == Dropped::WrongAddress {
                    self.probe_new_address(index);
                }
                Err(reason)
            }
        }
    }

    /// Sends a hello to the unexpected source address of an authentic datagram. Either the peer has
    /// moved or the datagram is a replay, and only the real peer can reply.
    fn probe_new_address(&mut self, index: usize) {
        let entry = &mut self.sessions.peers[index];
        if entry.handshake_state().next_address_probe <= self.now {
            entry.handshake_state().next_address_probe = self.now + HELLO_INTERVAL;
            let remote = PeerAddr { node: entry.node, addr: self.from };
            let known = entry.incarnation();
            self.queue_hello(remote, known, None);
        }
    }

    /// Sends a hello to `addr`, to check whether an older node with this node's number runs there.
    /// This is rate-limited, because the datagram that triggered it may be a replay, and the
    /// address may now belong to someone else.
    fn probe_own_number(&mut self, addr: SocketAddr) {
        if self.sessions.next_own_number_probe <= self.now {
            self.sessions.next_own_number_probe = self.now + HELLO_INTERVAL;
            self.queue_hello(
                PeerAddr { node: self.config.node, addr },
                self.sessions.age_in_millis(self.now),
                None,
            );
        }
    }

    /// Queues a hello unless the reply queue is full.
    fn queue_hello(&mut self, to: PeerAddr, known: Incarnation, elsewhere: Option<SocketAddr>) {
        if self.may_reply() {
            let Self { config, now, counters, .. } = self;
            self.sessions.queue_hello(config, *now, to, known, elsewhere, counters);
        }
    }

    /// Handles an opening, creating its session if necessary.
    pub(super) fn on_opening(
        &mut self,
        sender: Origin,
        nonces: Nonces,
        counter: u64,
    ) -> Result<(SessionId, Datagram<'a>), Dropped> {
        let Self { config, now, from, datagram, .. } = *self;
        let secrets = self.secrets(sender, me(config), nonces);

        // The peer sends openings until it hears from this node, so the session may already exist.
        if let Ok(index) = self.sessions.index_of(sender.node)
            && let Some(id) = secrets
                .iter()
                .map(|it| it.id)
                .find(|id| self.sessions.peers[index].session(*id).is_some())
        {
            return Ok((id, self.in_session(index, id, counter)?));
        }

        let remote = PeerAddr { node: sender.node, addr: from };
        let age = handshake::verify_welcome(config, remote, now, nonces).ok_or(Dropped::Session)?;
        let secret = self.matching_secret(secrets)?;
        let id = secret.id;

        let mut session = Session::new(secret, sender.incarnation, from, None, now);
        let receipt = session.authenticate(now, from, counter, &datagram)?;
        let datagram = self.decode_frames(sender, id, counter, receipt, datagram.frames)?;

        self.add_session(sender, session)?;
        self.on_nonce_returned(sender.node, age);
        Ok((id, datagram))
    }

    /// Derives one candidate session secret for each network key.
    fn secrets(&self, initiator: Origin, responder: Origin, nonces: Nonces) -> SmallVec<Secret, 2> {
        let session_secret = |(serial, key)| Secret {
            serial,
            ..handshake::session_secret(key, initiator, responder, nonces)
        };
        self.sessions.keys(self.config).map(session_secret).collect()
    }

    /// Returns the secret that verifies the datagram's tag.
    fn matching_secret(&self, secrets: SmallVec<Secret, 2>) -> Result<Secret, Dropped> {
        secrets
            .into_iter()
            .find(|secret| self.datagram.is_tagged(&secret.key.0.0))
            .ok_or(Dropped::Tag)
    }

    /// Handles a hello. It may be a replay, so nothing is stored except the reply. `known` is the
    /// latest incarnation of this node that the sender knows, and `elsewhere` is the address at
    /// which the sender sees another node with this node's number; see [`Sessions::queue_hello`].
    pub(super) fn on_hello(
        &mut self,
        sender: Origin,
        receiver: NodeId,
        known: Incarnation,
        elsewhere: Option<SocketAddr>,
        initiator: Nonce,
    ) -> Result<(), Dropped> {
        let Self { config, now, from, .. } = *self;
        if receiver != config.node {
            return Err(Dropped::Session);
        }
        let key = self.sessions.keys(config).find(|(_, key)| self.datagram.is_tagged(&key.0));
        let key = Wiped(*key.ok_or(Dropped::Key)?.1);

        let remote = PeerAddr { node: sender.node, addr: from };
        // A hello with this node's own nonce is one that it has sent to itself.
        if sender.node == config.node
            && handshake::verify_hello(config, remote, now, initiator).is_some()
        {
            return Err(Dropped::Own);
        }

        // The sender has a session with another node that has our number. Check whether that node
        // is still running.
        if let Some(addr) = elsewhere {
            self.probe_own_number(addr);
            return Ok(());
        }

        if sender.node == config.node {
            // Two nodes have the same number. The rule is that a node stops when it receives a
            // welcome from its own number, and the younger node should be the one to stop. In such
            // a hello, `known` is the sender's uptime. If the sender has run longer, this node
            // sends a hello of its own, in order to get a welcome.
            if known > self.sessions.age_in_millis(self.now) {
                self.probe_own_number(from);
                return Ok(());
            }
        } else if known > config.start.incarnation {
            // The peer knows a later incarnation of this node. That cannot become false again, so
            // acting on a replayed hello is harmless.
            return Err(Dropped::Outdated(known));
        }

        let entry =
            self.sessions.index_of(sender.node).ok().map(|index| &self.sessions.peers[index]);
        let latest_incarnation = entry.map_or(0, Entry::incarnation);
        // An active peer keeps its address, so neither a replayed hello nor another node with its
        // number can divert its traffic.
        let active_session = entry.and_then(Entry::last_heard_session).filter(|session| {
            now.since(session.heard) < config.timing.suspect_after && !same_addr(session.addr, from)
        });
        let active_addr = active_session.map(|session| session.addr);
        if active_addr.is_some() || sender.incarnation < latest_incarnation {
            // Instead of a welcome, send a hello that names the other address or the later
            // incarnation.
            self.queue_hello(remote, latest_incarnation, active_addr);
            return Err(active_addr.map_or(Dropped::Stale, |_| Dropped::WrongAddress));
        }

        if self.may_reply() {
            let responder = handshake::responder_nonce(config, remote, now, initiator);
            let nonces = Nonces { initiator, responder };
            let key = handshake::session_secret(&key.0, sender, me(config), nonces).key;
            let welcome = Header::Welcome { sender: me(config), receiver: sender.node, nonces };
            self.sessions.replies.push((remote, sealed(&welcome, &key.0)));
            self.counters.welcomes_sent += 1;
        }
        Ok(())
    }

    /// Handles a welcome. It must answer a recent hello of this node, and come from the address to
    /// which that hello was sent. Returns `None` if it creates no session.
    pub(super) fn on_welcome(
        &mut self,
        sender: Origin,
        receiver: NodeId,
        nonces: Nonces,
    ) -> Result<Option<Datagram<'a>>, Dropped> {
        let Self { config, now, from, .. } = *self;
        let remote = PeerAddr { node: sender.node, addr: from };
        let age = handshake::verify_hello(config, remote, now, nonces.initiator);
        let age = age.filter(|_| receiver == config.node).ok_or(Dropped::Session)?;
        let secret = self.matching_secret(self.secrets(me(config), sender, nonces))?;
        if sender.node == config.node {
            return Err(Dropped::NumberTaken);
        }

        // No new session is needed if a working one exists, if this welcome is a repeat, or if
        // another session with the peer has just been opened.
        if let Ok(index) = self.sessions.index_of(sender.node)
            && self.sessions.peers[index].is_active_at(sender, from, now, config)
        {
            return Ok(None);
        }
        if let Ok(index) = self.sessions.index_of(sender.node)
            && let Some(session) = self.sessions.peers[index].session(secret.id)
        {
            let is_unconfirmed = session.is_unconfirmed();
            let entry = &mut self.sessions.peers[index];
            // A repeated welcome shows that the peer lacks the session that we send in.
            if is_unconfirmed && entry.previous.as_ref().is_some_and(|s| s.id() == secret.id) {
                entry.swap_sessions();
            }
            return Ok(None);
        }
        if let Ok(index) = self.sessions.index_of(sender.node)
            && self.sessions.peers[index].is_opening(sender, from, now)
        {
            return Ok(None);
        }

        let id = secret.id;
        let session = Session::new(secret, sender.incarnation, from, Some(nonces), now);
        self.add_session(sender, session)?;
        if let Ok(index) = self.sessions.index_of(sender.node)
            && let Some(sent) = self.sessions.peers[index].handshake_state().timed_hello.take()
        {
            self.sessions.on_rtt_sample(now, sender.node, now.since(sent));
        }
        self.on_nonce_returned(sender.node, age);

        Ok(Some(Datagram {
            sender: remote,
            incarnation: sender.incarnation,
            is_newest: true,
            session: id,
            counter: 0,
            frames: Frames::new(),
        }))
    }

    /// Takes the age of a returned nonce as a peer's first RTT sample. That works only with repair
    /// off, because only then does a nonce encode its creation time; see `handshake`.
    fn on_nonce_returned(&mut self, peer: NodeId, age: Duration) {
        if !self.config.spreading.repair && self.sessions.rtt(peer).smoothed().is_none() {
            self.sessions.on_rtt_sample(self.now, peer, age);
        }
    }

    /// Adds a new session to the table.
    fn add_session(&mut self, peer: Origin, session: Session) -> Result<(), Dropped> {
        let Some(index) = self.sessions.find_or_insert(self.config, self.now, peer.node) else {
            return Err(Dropped::Refused);
        };
        let entry = &mut self.sessions.peers[index];
        if peer.incarnation < entry.incarnation() {
            return Err(Dropped::Stale);
        }
        if !entry.add_session(session) {
            return Err(Dropped::Refused);
        }
        self.counters.sessions_made += 1;
        self.sessions.on_usable(index, self.now);

        // Probe the original address. If the peer is still there, an attacker forwarded its
        // handshake (RFC 9000, section 9.3.3).
        if let Some(original_addr) = self.sessions.peers[index].handshake_state().original_addr {
            self.queue_hello(
                PeerAddr { node: peer.node, addr: original_addr },
                peer.incarnation,
                None,
            );
        }
        Ok(())
    }

    /// Decodes the frames of an authenticated datagram, and counts the losses that its counter
    /// revealed.
    fn decode_frames(
        &mut self,
        sender: Origin,
        session: SessionId,
        counter: u64,
        receipt: Receipt,
        bytes: &'a [u8],
    ) -> Result<Datagram<'a>, Dropped> {
        let Receipt { is_newest, lost, was_lost } = receipt;
        self.counters.datagrams_late += u64::from(was_lost);
        self.counters.datagrams_lost += lost;
        if lost > 0 {
            self.sessions.on_loss(self.now, sender.node);
        }

        let frames = match bytes {
            [] => Frames::new(),
            _ => frame::parse(sender.node, bytes).ok_or(Dropped::Malformed)?,
        };
        let Origin { node, incarnation } = sender;
        let sender = PeerAddr { node, addr: self.from };
        Ok(Datagram { sender, incarnation, is_newest, session, counter, frames })
    }

    /// Returns whether the reply queue has room. If not, the reply is counted as dropped.
    fn may_reply(&mut self) -> bool {
        let has_room = self.sessions.replies.len() < REPLIES_MAX;
        self.counters.limit_control_dropped += u64::from(!has_room);
        has_room
    }
}
