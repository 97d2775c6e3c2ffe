//! The local address from which to send to each peer, on a host that has several.
//!
//! A peer accepts replies only from the address that it sent to, but the system picks the source
//! address by the route. The node therefore replies from the local address at which the peer's
//! datagram arrived.
//!
//! That address is *proven*, and remembered, only if the datagram was in a *session*: the
//! authenticated connection that two nodes set up by a handshake. Any other datagram could be
//! forged, so its address is *unproven* and is used for the immediate reply at most.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use gossip_protocol::Monotonic;

/// The most peers remembered. At the limit, the one heard from longest ago is forgotten.
const PEERS_MAX: usize = 4_096;
/// Once a peer has been silent for this long, the system chooses the source address again, in case
/// the routes have changed.
const EXPIRE_AFTER: Duration = Duration::from_secs(30);

/// A local address, in the socket's own family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Source {
    pub(super) ip: IpAddr,
    /// The interface of a link-local address, otherwise 0.
    pub(super) interface: u32,
}

#[derive(Debug)]
pub(super) struct Sources {
    /// Where each peer's latest datagram in a session arrived, and when.
    proven: BTreeMap<SocketAddr, (Source, Monotonic)>,
    /// The sender and the local address of each datagram outside a session since the last flush.
    /// The list stays short, because the loop flushes after each batch of received datagrams.
    unproven: Vec<(SocketAddr, Source)>,
    /// How long a proven source takes precedence over an unproven one.
    fresh_for: Duration,
}

impl Sources {
    /// After a datagram in a session, datagrams outside it cannot change that peer's source address
    /// for the duration `fresh_for`.
    pub(super) fn new(fresh_for: Duration) -> Self {
        Self { proven: BTreeMap::new(), unproven: Vec::new(), fresh_for }
    }

    /// Records the local address of a datagram, after the node has checked whether it is in a
    /// session.
    pub(super) fn on_datagram(
        &mut self,
        now: Monotonic,
        from: SocketAddr,
        local: Source,
        in_session: bool,
    ) {
        if !in_session {
            self.unproven.push((from, local));
            return;
        }
        let is_new_peer = self.proven.insert(from, (local, now)).is_none();
        if is_new_peer && self.proven.len() > PEERS_MAX {
            // Forget the expired peers, and also the oldest one if that frees no room.
            self.proven.retain(|_, (_, heard)| now.since(*heard) < EXPIRE_AFTER);
            let oldest = self.proven.iter().min_by_key(|(_, (_, heard))| *heard);
            if let Some((&oldest, _)) = oldest.filter(|_| self.proven.len() > PEERS_MAX) {
                self.proven.remove(&oldest);
            }
        }
    }

    /// Forgets the unproven sources, once the immediate replies have been sent.
    pub(super) fn on_flushed(&mut self) {
        self.unproven.clear();
    }

    /// The source for a datagram to `to`, or `None` to let the system choose.
    pub(super) fn get(&self, now: Monotonic, to: SocketAddr) -> Option<Source> {
        let proven = self.proven.get(&to);
        let proven_within =
            |time| proven.filter(|(_, heard)| now.since(*heard) < time).map(|(source, _)| *source);
        let unproven =
            || self.unproven.iter().rfind(|(from, _)| *from == to).map(|(_, source)| *source);
        // A fresh proven source wins, then an unproven one, then an older proven one.
        proven_within(self.fresh_for).or_else(unproven).or_else(|| proven_within(EXPIRE_AFTER))
    }

    /// Forgets a peer's source address, after sending from it has failed.
    pub(super) fn forget(&mut self, peer: SocketAddr) {
        self.proven.remove(&peer);
        self.unproven.retain(|(from, _)| *from != peer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRESH: Duration = Duration::from_secs(2);
    const START: Monotonic = Monotonic(0);
    const IN_SESSION: bool = true;
    const OUTSIDE_SESSION: bool = false;

    fn peer(port: u16) -> SocketAddr {
        ([192, 0, 2, 9], port).into()
    }

    fn local(last: u8) -> Source {
        Source { ip: [192, 0, 2, last].into(), interface: 0 }
    }

    #[test]
    fn unproven_source_applies_only_to_immediate_reply() {
        let mut sources = Sources::new(FRESH);
        sources.on_datagram(START, peer(1), local(1), OUTSIDE_SESSION);
        assert_eq!([1, 2].map(|port| sources.get(START, peer(port))), [Some(local(1)), None]);
        sources.on_flushed();
        assert_eq!(sources.get(START, peer(1)), None);
    }

    #[test]
    fn proven_source_is_preferred_while_fresh_then_expires() {
        let mut sources = Sources::new(FRESH);
        sources.on_datagram(START, peer(1), local(1), IN_SESSION);
        sources.on_datagram(START, peer(1), local(2), OUTSIDE_SESSION);
        assert_eq!(sources.get(START, peer(1)), Some(local(1)));
        assert_eq!(sources.get(START + FRESH, peer(1)), Some(local(2)));
        sources.on_flushed();
        assert_eq!(sources.get(START + FRESH, peer(1)), Some(local(1)));
        assert_eq!(sources.get(START + EXPIRE_AFTER, peer(1)), None);
    }

    #[test]
    fn at_the_limit_the_oldest_peer_is_forgotten() {
        let mut sources = Sources::new(FRESH);
        for port in 0..=u16::try_from(PEERS_MAX).unwrap() {
            sources.on_datagram(Monotonic(port.into()), peer(port), local(1), IN_SESSION);
        }
        assert_eq!(sources.proven.len(), PEERS_MAX);
        assert_eq!([0, 1].map(|port| sources.get(START, peer(port))), [None, Some(local(1))]);
    }
}
