//! Per-link copy counts of a message, used by strategies, acknowledgements and the store.
//!
//! The message's *relay limit* (`relays`) is the most copies that a flood sends on each link.

use smallvec::SmallVec;

use crate::ids::link::{LinkId, search_by_link};

/// The copies of one message that went over one link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LinkCopies {
    pub(crate) link: LinkId,
    /// The copies that the strategy sent, and how many of them were *bare*: without the payload.
    pub(crate) sent: u8,
    pub(crate) sent_bare: u8,
    /// Copies received, capped at the message's relay limit.
    pub(crate) received: u8,
    pub(crate) ack: Ack,
}

/// The acknowledgement state of a message on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ack {
    /// The initial state. An acknowledgement is awaited only if a copy has been sent.
    Open,
    /// Awaited, and the copy is still queued for the congestion window.
    Queued,
    /// Awaited because the message was *offered*: the peer was probed for it without getting a
    /// copy.
    Offered,
    /// Not awaited yet, because the peer has another supplier; see `recovery::skips`.
    Skipped,
    /// Not awaited, because the copy was dropped while the peer was unreachable, or the message has
    /// left the store's arrival queue and is only kept.
    Dropped,
    /// Not awaited: the peer has the message or cannot receive it.
    Settled,
}

impl LinkCopies {
    /// Marks the message as offered. Returns false if it is already in flight or settled.
    pub(crate) fn offer(&mut self) -> bool {
        let was_skipped = self.ack == Ack::Open && self.sent == 0;
        if was_skipped {
            self.ack = Ack::Offered;
        }
        was_skipped
    }

    /// Records a received copy. Returns false if it exceeds the relay limit, so that a faulty
    /// neighbour cannot make this node exceed the limit too.
    pub(crate) fn on_received(&mut self, relays: u8) -> bool {
        // Even an excess copy proves that the sender has the message.
        self.ack = Ack::Settled;
        let within_limit = self.received < relays;
        self.received += u8::from(within_limit);
        within_limit
    }

    /// Returns whether a received copy shows that the peer has the payload. A non-neighbour may
    /// have restarted unnoticed, so its copies count only if `repair` is on and can restore the
    /// payload.
    pub(crate) fn peer_has_payload(&self, repair: bool) -> bool {
        self.received > 0 && (repair || self.link.virtual_peer().is_none())
    }

    /// Whether the other end got a copy or an offer, and is not known to have it.
    pub(crate) fn is_in_flight(&self) -> bool {
        matches!(self.ack, Ack::Offered | Ack::Queued) || (self.ack == Ack::Open && self.sent > 0)
    }
}

/// The copies of one message on all links that it has used.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Copies {
    /// In the order of link ids.
    links: SmallVec<LinkCopies, 4>,
}

/// Written by hand to copy the entries in bulk, because `SmallVec` would clone them one by one.
impl Clone for Copies {
    fn clone(&self) -> Self {
        let mut links = SmallVec::with_capacity(self.links.len());
        links.extend_from_slice_copy(&self.links);
        Self { links }
    }

    fn clone_from(&mut self, other: &Self) {
        if self.links.len() == other.links.len() {
            self.links.copy_from_slice(&other.links);
        } else {
            *self = other.clone();
        }
    }
}

impl Copies {
    /// Returns the counts for a link, if it has an entry.
    pub(crate) fn get(&self, link: LinkId) -> Option<&LinkCopies> {
        self.search(link).ok().map(|index| &self.links[index])
    }

    /// Returns the counts for a link, creating its entry if necessary.
    pub(crate) fn on(&mut self, link: LinkId) -> &mut LinkCopies {
        let index = self.search(link).unwrap_or_else(|index| {
            let empty = LinkCopies { link, sent: 0, sent_bare: 0, received: 0, ack: Ack::Open };
            self.links.insert(index, empty);
            index
        });
        &mut self.links[index]
    }

    /// Whether the peer on a link gets no copy, not even one that would acknowledge its own.
    pub(crate) fn is_skipped(&self, link: LinkId) -> bool {
        self.get(link).is_some_and(|copies| copies.ack == Ack::Skipped)
    }

    fn search(&self, link: LinkId) -> Result<usize, usize> {
        search_by_link(&self.links, link, |copies| copies.link)
    }

    /// Records that the peer has fetched the payload after a bare copy. If all copies on the link
    /// were bare, one of them now counts as having carried the payload. Returns whether one does.
    pub(crate) fn count_payload(&mut self, link: LinkId) -> bool {
        let Ok(index) = self.search(link) else { return false };
        let copies = &mut self.links[index];
        let were_all_bare = copies.sent > 0 && copies.sent_bare == copies.sent;
        copies.sent_bare -= u8::from(were_all_bare);
        were_all_bare
    }

    /// Changes the number of copies on a link whose payload has been sent. If the link has no such
    /// copy, it has replaced the one that had, which `is_down`.
    pub(crate) fn add_payloads(
        &mut self,
        link: LinkId,
        count: i8,
        is_down: impl Fn(LinkId) -> bool,
    ) {
        let current = self.search(link).ok();
        let replaced = (0..self.links.len()).filter(|index| is_down(self.links[*index].link));
        let changed = current.into_iter().chain(replaced).find_map(|index| {
            let LinkCopies { sent, sent_bare, .. } = self.links[index];
            Some((index, sent_bare.checked_add_signed(-count).filter(|bare| *bare <= sent)?))
        });
        if let Some((index, bare)) = changed {
            self.links[index].sent_bare = bare;
        }
    }

    /// Takes the message out of flight on all links.
    pub(crate) fn stop_awaiting(&mut self) {
        self.links.iter_mut().filter(|it| it.is_in_flight()).for_each(|it| it.ack = Ack::Dropped);
    }

    /// Forgets on which links the message is settled, so that their peers are asked again.
    pub(crate) fn unsettle(&mut self) {
        self.links.iter_mut().for_each(|it| it.ack = Ack::Dropped);
    }

    /// Reserves memory for this many links, in one allocation.
    pub(crate) fn reserve(&mut self, links: usize) {
        self.links.reserve_exact(links.saturating_sub(self.links.len()));
    }

    /// Iterates over the entries in link id order.
    pub(crate) fn iter(&self) -> std::slice::Iter<'_, LinkCopies> {
        self.links.iter()
    }

    /// Returns the heap memory in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        if self.links.spilled() { self.links.capacity() * size_of::<LinkCopies>() } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn held_payload_is_counted_after_its_link_was_replaced() {
        let (mut copies, old, new) = (Copies::default(), LinkId(1), LinkId(2));
        copies.on(old).sent = 1;
        copies.add_payloads(old, -1, |_| false);
        assert_eq!(copies.on(old).sent_bare, 1);
        copies.add_payloads(new, 1, |link| link == old);
        assert_eq!(copies.on(old).sent_bare, 0);
    }

    #[test]
    fn excess_copy_is_not_counted() {
        let mut copies = Copies::default();
        let relays = 2;
        let within_limit = [(); 3].map(|()| copies.on(LinkId(1)).on_received(relays));
        assert_eq!(within_limit, [true, true, false]);
        assert!(copies.get(LinkId(1)).is_some_and(|copies| copies.ack == Ack::Settled));
    }
}
