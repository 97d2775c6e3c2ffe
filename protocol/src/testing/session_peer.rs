//! A minimal session peer for tests and fuzzers. It only performs handshakes and seals datagrams.
//!
//! To *seal* frames is to wrap them in a datagram with a session's header and authentication tag.

use std::net::SocketAddr;

use crate::config::Config;
use crate::datagram::outbox::{Outbox, Outputs};
use crate::datagram::sessions::Sessions;
use crate::ids::{NodeId, PeerAddr};
use crate::report::statistics::Recorded;
use crate::time::Monotonic;

/// The session layer of a node, without the rest.
#[derive(Debug)]
pub(crate) struct SessionPeer {
    pub(crate) addr: SocketAddr,
    config: Config,
    sessions: Sessions,
}

impl SessionPeer {
    /// Creates a peer at `addr`. If `config` has a launch id, the peer begins with a session to
    /// each of its neighbours, and needs no handshake with them.
    pub(crate) fn new(config: &Config, addr: SocketAddr, now: Monotonic) -> Self {
        let sessions = Sessions::new(config, now);
        Self { addr, config: config.clone(), sessions }
    }

    /// Returns a hello datagram, which requests a session.
    pub(crate) fn hello(&mut self, now: Monotonic, to: PeerAddr) -> Vec<u8> {
        let (mut counters, mut out) = (Recorded::default(), Outputs::default());
        // This peer knows no incarnation of the receiver, and no other node with the receiver's
        // number.
        let (known_incarnation, elsewhere) = (0, None);
        self.sessions.queue_hello(
            &self.config,
            now,
            to,
            known_incarnation,
            elsewhere,
            &mut counters,
        );
        self.sessions.flush(&self.config, &mut out, &mut counters);
        out.bytes
    }

    /// Processes a datagram, and returns the replies.
    pub(crate) fn receive(
        &mut self,
        now: Monotonic,
        from: SocketAddr,
        bytes: &[u8],
    ) -> Vec<Vec<u8>> {
        let (mut counters, mut out) = (Recorded::default(), Outputs::default());
        // Only the handshake matters, so ignore the frames, and the error if the datagram is
        // dropped.
        let _ = self.sessions.open(&self.config, now, from, bytes, &mut Vec::new(), &mut counters);
        self.sessions.release(&self.config, now, &mut Outbox::default(), &mut Default::default());
        self.sessions.flush(&self.config, &mut out, &mut counters);
        out.datagrams().map(|(_, bytes)| bytes.to_vec()).collect()
    }

    /// Seals frames into a datagram. Returns `None` if there is no session.
    pub(crate) fn seal(&mut self, to: NodeId, frames: &[u8]) -> Option<Vec<u8>> {
        seal_in_session(&mut self.sessions, &self.config, to, frames)
    }
}

/// Seals frames into a datagram in the session with `to`, if there is one.
pub(crate) fn seal_in_session(
    sessions: &mut Sessions,
    config: &Config,
    to: NodeId,
    frames: &[u8],
) -> Option<Vec<u8>> {
    let index = sessions.with(to)?;
    let mut out = Outputs::default();
    sessions.seal(index, config, &mut out, |bytes| bytes.extend_from_slice(frames));
    Some(out.bytes)
}
