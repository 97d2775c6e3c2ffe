//! Remembers the members to which this node cannot link, because only one of the two encrypts.
//!
//! Such a peer has proved that it has the key, so it may hold messages that this node lacks. While it
//! is remembered, a new node does not take itself and its neighbours for the whole cluster. That stops
//! a rolling restart at the first host whose encryption does not fit the others'.

use std::net::SocketAddr;
use std::time::Duration;

use crate::ids::same_addr;
use crate::report::Notice;
use crate::time::Monotonic;

/// How long a first key exchange may take. A peer in transitional mode sends clear text until then.
pub(super) const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(3);
/// The most peers that are remembered. One is enough to stop the node, and the others are for its log.
const PEERS_MAX: usize = 16;

/// What shows that a peer's encryption does not fit this node's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Symptom {
    /// It completed the handshake, but ignores the key exchange. It may also have just crashed.
    NoKeyExchange,
    SendsClearText,
    RequiresEncryption,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Mismatch {
    pub(crate) addr: SocketAddr,
    /// The most certain one that was seen.
    pub(crate) symptom: Symptom,
    first_seen: Monotonic,
    last_seen: Monotonic,
}

impl Mismatch {
    /// Whether it is more than a key exchange that is under way.
    pub(crate) fn is_lasting(&self, now: Monotonic) -> bool {
        self.symptom != Symptom::SendsClearText || now.since(self.first_seen) >= EXCHANGE_TIMEOUT
    }

    pub(crate) fn notice(&self) -> Notice {
        let addr = self.addr;
        match self.symptom {
            Symptom::NoKeyExchange => Notice::NoKeyExchange { addr },
            Symptom::SendsClearText => Notice::PeerSendsClearText { addr },
            Symptom::RequiresEncryption => Notice::PeerRequiresEncryption { addr },
        }
    }
}

/// The peers in the order in which they were first seen.
#[derive(Debug, Default)]
pub(crate) struct Mismatches(Vec<Mismatch>);

impl Mismatches {
    pub(super) fn on_symptom(&mut self, now: Monotonic, addr: SocketAddr, symptom: Symptom) {
        if let Some(known) = self.0.iter_mut().find(|it| same_addr(it.addr, addr)) {
            known.symptom = known.symptom.max(symptom);
            known.last_seen = now;
        } else if self.0.len() < PEERS_MAX {
            self.0.push(Mismatch { addr, symptom, first_seen: now, last_seen: now });
        }
    }

    /// Forgets the peer at this address, with which the node can now encrypt.
    pub(super) fn on_encrypted(&mut self, addr: SocketAddr) {
        self.0.retain(|it| !same_addr(it.addr, addr));
    }

    /// Forgets an unanswered key exchange if its peer is a member of this node's own group. That peer
    /// can link with the group, so it has only crashed or lost the datagrams.
    pub(crate) fn forget_silent_members(&mut self, is_member: impl Fn(SocketAddr) -> bool) {
        self.0.retain(|it| it.symptom != Symptom::NoKeyExchange || !is_member(it.addr));
    }

    /// Forgets the peers that have shown no symptom for this long.
    pub(crate) fn expire(&mut self, now: Monotonic, after: Duration) {
        self.0.retain(|it| now.since(it.last_seen) < after);
    }

    pub(crate) fn as_slice(&self) -> &[Mismatch] {
        &self.0
    }
}
