//! Datagrams of each form, judged before anything is kept.

use std::net::SocketAddr;

use smallvec::SmallVec;

use super::exchange::{Exchange, Step};
use super::handshake::{Secret, same_place};
use super::replay_window::Noted;
use super::session::Session;
use super::{Datagram, Entry, HELLO_INTERVAL, REPLIES_MAX, Sessions, handshake, me, sealed};
use crate::config::{Config, Wiped};
use crate::datagram::frame::{self, Frames};
use crate::datagram::header::{Dropped, Header, KeyId, Nonce, Nonces, Sealed, SessionId};
use crate::ids::{Incarnation, NodeId, Origin, PeerAddr};
use crate::report::Counters;
use crate::time::Monotonic;

/// A datagram that came in, and all that is needed to judge it.
pub(super) struct Incoming<'a, 's> {
    pub(super) sessions: &'s mut Sessions,
    pub(super) config: &'s Config,
    pub(super) now: Monotonic,
    pub(super) from: SocketAddr,
    pub(super) datagram: Sealed<'a>,
    pub(super) counters: &'s mut Counters,
}

impl<'a> Incoming<'a, '_> {
    /// Frames in a session that is there.
    pub(super) fn in_session(
        &mut self,
        at: usize,
        id: SessionId,
        counter: u64,
    ) -> Result<Datagram<'a>, Dropped> {
        let (now, from, datagram) = (self.now, self.from, self.datagram);
        let (sender, noted) = self.take(at, id, |it| it.take(now, from, counter, &datagram))?;
        self.frames(sender, noted, datagram.frames)
    }

    /// Encrypted frames, which `plain` receives. A datagram without any only confirms new keys.
    pub(super) fn encrypted(
        &mut self,
        at: usize,
        id: SessionId,
        nonce: (KeyId, u64),
        plain: &'a mut Vec<u8>,
    ) -> Result<Option<Datagram<'a>>, Dropped> {
        let (now, from, datagram) = (self.now, self.from, self.datagram);
        let could_encrypt = self.sessions.can_encrypt(at);
        let take =
            |session: &mut Session| session.take_encrypted(now, from, nonce, &datagram, plain);
        let (sender, (noted, confirms)) = self.take(at, id, take)?;
        if let Some(ring) = self.sessions.keyring.as_mut().filter(|_| confirms) {
            ring.key_exchanges += 1;
        }
        let has_first_keys = self.sessions.on_keys(at, now, could_encrypt);
        let datagram = self.frames(sender, noted, plain)?;
        Ok((has_first_keys || !datagram.frames.is_empty()).then_some(datagram))
    }

    /// Has `take` check the datagram in its session.
    fn take<T>(
        &mut self,
        at: usize,
        id: SessionId,
        take: impl FnOnce(&mut Session) -> Result<T, Dropped>,
    ) -> Result<(Origin, T), Dropped> {
        let entry = &mut self.sessions.peers[at];
        let node = entry.node;
        let is_over = entry.is_over(id);
        let session = entry.session(id).ok_or(Dropped::Session)?;
        // If each end sends in a session of its own, a response is all that it hears in that one.
        if is_over
            && !(session.exchange().is_some_and(Exchange::awaits_response)
                && !matches!(self.datagram.header, Header::Encrypted { .. })
                && Step::is_response(self.datagram.frames))
        {
            return Err(Dropped::Session);
        }
        let (incarnation, heard) = (session.incarnation, session.heard);
        match take(session) {
            Ok(noted) if is_over => {
                session.heard = heard;
                Ok((Origin { node, incarnation }, noted))
            }
            Ok(noted) => {
                // The peer uses the other session, and may never have got the first datagram of the
                // newest.
                if entry
                    .newest
                    .as_ref()
                    .is_some_and(|newest| newest.id() != id && newest.is_unconfirmed())
                {
                    entry.swap();
                }
                Ok((Origin { node, incarnation }, noted))
            }
            Err(reason) => {
                if reason == Dropped::Elsewhere {
                    self.ask_who_is_there(at);
                }
                Err(reason)
            }
        }
    }

    /// A member's datagram came from an address that is not its own: it moved, or somebody sends
    /// what it sent. Only the node itself can answer.
    fn ask_who_is_there(&mut self, at: usize) {
        let entry = &mut self.sessions.peers[at];
        if entry.meeting().ask_elsewhere_from <= self.now {
            entry.meeting().ask_elsewhere_from = self.now + HELLO_INTERVAL;
            let (there, known) =
                (PeerAddr { node: entry.node, addr: self.from }, entry.incarnation());
            self.say_hello(there, known, None);
        }
    }

    /// Asks whether a node with this one's number is there, and was there first. Seldom: the reason
    /// may be a recording, and the address somebody else's by now.
    fn ask_own_number(&mut self, addr: SocketAddr) {
        if self.sessions.ask_own_number_from <= self.now {
            self.sessions.ask_own_number_from = self.now + HELLO_INTERVAL;
            self.say_hello(
                PeerAddr { node: self.config.node, addr },
                self.sessions.age_in_millis(self.now),
                None,
            );
        }
    }

    /// Says hello, if there is room for one more answer.
    fn say_hello(&mut self, to: PeerAddr, known: Incarnation, elsewhere: Option<SocketAddr>) {
        if self.may_reply() {
            let Self { config, now, counters, .. } = self;
            self.sessions.say_hello(config, *now, to, known, elsewhere, counters);
        }
    }

    /// Frames, and the nonces of a session that may be there or not.
    pub(super) fn opens(
        &mut self,
        sender: Origin,
        nonces: Nonces,
        counter: u64,
    ) -> Result<(SessionId, Datagram<'a>), Dropped> {
        let Self { config, now, from, datagram, .. } = *self;
        let secrets = self.secrets(sender, me(config), nonces);
        if let Ok(at) = self.sessions.place(sender.node)
            && let Some(id) = secrets
                .iter()
                .map(|it| it.id)
                .find(|id| self.sessions.peers[at].session(*id).is_some())
        {
            return Ok((id, self.in_session(at, id, counter)?));
        }
        let there = PeerAddr { node: sender.node, addr: from };
        if !handshake::is_our_welcome(config, there, now, nonces) {
            return Err(Dropped::Session);
        }
        let secret = self.tagging(secrets)?;
        let id = secret.id;
        let mut session = Session::new(secret, sender.incarnation, from, None, now);
        let noted = session.take(now, from, counter, &datagram)?;
        let datagram = self.frames(sender, noted, datagram.frames)?;
        self.make(sender, session)?;
        Ok((id, datagram))
    }

    /// The session that these nonces give with each of the network keys.
    fn secrets(
        &self,
        initiator: Origin,
        responder: Origin,
        nonces: Nonces,
    ) -> SmallVec<[Secret; 2]> {
        let agreed = |(serial, key)| Secret {
            serial,
            ..handshake::agreed(key, initiator, responder, nonces)
        };
        self.sessions.keys(self.config).map(agreed).collect()
    }

    /// The one with which the datagram is tagged.
    fn tagging(&self, secrets: SmallVec<[Secret; 2]>) -> Result<Secret, Dropped> {
        secrets
            .into_iter()
            .find(|secret| self.datagram.is_tagged(&secret.key.0.0))
            .ok_or(Dropped::Tag)
    }

    /// A peer that has no session asks for one. It may be a recording, so nothing is kept but the
    /// answer.
    pub(super) fn says_hello(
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
        let there = PeerAddr { node: sender.node, addr: from };
        if sender.node == config.node && handshake::is_our_hello(config, there, now, initiator) {
            return Err(Dropped::Own);
        }
        // The sender keeps to a node that has this one's number. Is it still there? Its answer will
        // show.
        if let Some(addr) = elsewhere {
            self.ask_own_number(addr);
            return Ok(());
        }
        if sender.node == config.node {
            // A welcome would end the one of the two that has run for longer. This node asks for
            // one instead.
            if known > self.sessions.age_in_millis(self.now) {
                self.ask_own_number(from);
                return Ok(());
            }
        } else if known > config.start.incarnation {
            // True whenever it was said, so a recording of it does no harm.
            return Err(Dropped::Outdated(known));
        }
        let entry = self.sessions.place(sender.node).ok().map(|at| &self.sessions.peers[at]);
        let known = entry.map_or(0, Entry::incarnation);
        // Where the peer was heard just now, it stays: neither a copy of a hello nor another node
        // with its number diverts anything.
        let elsewhere = entry.and_then(Entry::heard).filter(|session| {
            now.since(session.heard) < config.timing.suspect_after
                && !same_place(session.addr, from)
        });
        let elsewhere = elsewhere.map(|session| session.addr);
        if elsewhere.is_some() || sender.incarnation < known {
            self.say_hello(there, known, elsewhere);
            return Err(elsewhere.map_or(Dropped::Stale, |_| Dropped::Elsewhere));
        }
        if self.may_reply() {
            let responder = handshake::responder_nonce(config, there, now, initiator);
            let nonces = Nonces { initiator, responder };
            let key = handshake::agreed(&key.0, sender, me(config), nonces).key;
            let welcome = Header::Welcome { sender: me(config), receiver: sender.node, nonces };
            self.sessions.replies.push((there, sealed(&welcome, &key.0)));
            self.counters.welcomes_sent += 1;
        }
        Ok(())
    }

    /// An answer to a hello of this node, from where that went, within the last seconds.
    pub(super) fn welcomes(
        &mut self,
        sender: Origin,
        receiver: NodeId,
        nonces: Nonces,
    ) -> Result<Option<Datagram<'a>>, Dropped> {
        let Self { config, now, from, .. } = *self;
        let there = PeerAddr { node: sender.node, addr: from };
        if receiver != config.node || !handshake::is_our_hello(config, there, now, nonces.initiator)
        {
            return Err(Dropped::Session);
        }
        let secret = self.tagging(self.secrets(me(config), sender, nonces))?;
        if sender.node == config.node {
            return Err(Dropped::NumberTaken);
        }
        if let Ok(at) = self.sessions.place(sender.node)
            && self.sessions.peers[at].is_heard_there(sender, from, now, config)
        {
            return Ok(None);
        }
        if let Ok(at) = self.sessions.place(sender.node)
            && let Some(session) = self.sessions.peers[at].session(secret.id)
        {
            let (is_unconfirmed, entry) = (session.is_unconfirmed(), &mut self.sessions.peers[at]);
            // The peer answers again, so it does not have the one in use.
            if is_unconfirmed && entry.before.as_ref().is_some_and(|s| s.id() == secret.id) {
                entry.swap();
            }
            return Ok(None);
        }
        if let Ok(at) = self.sessions.place(sender.node)
            && self.sessions.peers[at].is_opening(sender, from, now)
        {
            return Ok(None);
        }
        let session = Session::new(secret, sender.incarnation, from, Some(nonces), now);
        self.make(sender, session)?;
        let (sender, incarnation) = (there, sender.incarnation);
        Ok(Some(Datagram { sender, incarnation, is_newest: true, frames: Frames::new() }))
    }

    /// Enters a new session.
    fn make(&mut self, peer: Origin, session: Session) -> Result<(), Dropped> {
        let Some(at) = self.sessions.ensure(self.config, self.now, peer.node) else {
            return Err(Dropped::Refused);
        };
        let entry = &mut self.sessions.peers[at];
        if peer.incarnation < entry.incarnation() {
            return Err(Dropped::Stale);
        }
        if !entry.renew(session) {
            return Err(Dropped::Refused);
        }
        self.counters.sessions_made += 1;
        self.sessions.on_usable(at, self.now);
        // Is it still where it was met? Then somebody passed on its handshake (RFC 9000, section
        // 9.3.3).
        if let Some(home) = self.sessions.peers[at].meeting().home {
            self.say_hello(PeerAddr { node: peer.node, addr: home }, peer.incarnation, None);
        }
        Ok(())
    }

    fn frames(
        &mut self,
        sender: Origin,
        noted: Noted,
        bytes: &'a [u8],
    ) -> Result<Datagram<'a>, Dropped> {
        let Noted { is_newest, lost, was_lost } = noted;
        self.counters.datagrams_late += u64::from(was_lost);
        self.counters.datagrams_lost += lost;
        let frames = match bytes {
            [] => Frames::new(),
            _ => frame::parse(sender.node, bytes).ok_or(Dropped::Malformed)?,
        };
        let Origin { node, incarnation } = sender;
        Ok(Datagram { sender: PeerAddr { node, addr: self.from }, incarnation, is_newest, frames })
    }

    /// Whether there is room for one more answer. An answer that does not fit is lost, as on the
    /// way.
    fn may_reply(&mut self) -> bool {
        let may = self.sessions.replies.len() < REPLIES_MAX;
        self.counters.limit_control_dropped += u64::from(!may);
        may
    }
}
