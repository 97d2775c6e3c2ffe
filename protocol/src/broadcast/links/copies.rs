//! How many copies of a message went over which link: what strategies, acknowledgements and the
//! store count by.

use smallvec::SmallVec;

use crate::ids::link::{LinkId, place};

/// The copies of one message that went over one link.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LinkCopies {
    pub(crate) link: LinkId,
    /// Copies sent by the strategy, and those of them that went without the payload.
    pub(crate) sent: u8,
    pub(crate) sent_bare: u8,
    /// Copies received, as far as they count.
    pub(crate) received: u8,
    pub(crate) ack: Ack,
}

/// How the acknowledgement of a message stands on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ack {
    /// It is waited for if a copy was sent.
    Open,
    /// It is waited for, and the copy still waits for the congestion window.
    Queued,
    /// It is waited for, since the message was offered.
    Offered,
    /// The other end is known to have the message, or cannot get it: nobody waits for it.
    Settled,
}

impl LinkCopies {
    /// Has the message count as offered, unless it is in flight or settled: then false.
    pub(crate) fn offer(&mut self) -> bool {
        let is_passed_over = self.ack == Ack::Open && self.sent == 0;
        if is_passed_over {
            self.ack = Ack::Offered;
        }
        is_passed_over
    }

    /// Notes a copy that came in. False for one beyond the limit: an honest neighbour sends no
    /// more, and one that does must not make this node send more, too.
    pub(crate) fn take_in(&mut self, relays: u8) -> bool {
        // It shows that the sender has the message, whether it counts or not.
        self.ack = Ack::Settled;
        let counts = self.received < relays;
        self.received += u8::from(counts);
        counts
    }

    /// Whether a copy came from the other end, which has the message so. A node that has no link
    /// here may have been started again since; it asks for what it lacks, if it may.
    pub(crate) fn shows_message(&self, repair: bool) -> bool {
        self.received > 0 && (repair || self.link.unwatched_node().is_none())
    }

    /// Whether the other end got a copy or an offer, and is not known to have it.
    pub(crate) fn is_in_flight(&self) -> bool {
        matches!(self.ack, Ack::Offered | Ack::Queued) || (self.ack == Ack::Open && self.sent > 0)
    }
}

/// The copies of one message on all links that it touched.
#[derive(Clone, Debug, Default)]
pub(crate) struct Copies {
    /// In the order of link ids.
    links: SmallVec<[LinkCopies; 4]>,
}

impl Copies {
    /// The counts of one link, if the message touched it.
    pub(crate) fn get(&self, link: LinkId) -> Option<&LinkCopies> {
        self.place(link).ok().map(|at| &self.links[at])
    }

    /// The counts of one link.
    pub(crate) fn on(&mut self, link: LinkId) -> &mut LinkCopies {
        let at = self.place(link).unwrap_or_else(|at| {
            let none = LinkCopies { link, sent: 0, sent_bare: 0, received: 0, ack: Ack::Open };
            self.links.insert(at, none);
            at
        });
        &mut self.links[at]
    }

    fn place(&self, link: LinkId) -> Result<usize, usize> {
        place(&self.links, link, |copies| copies.link)
    }

    /// Counts one copy on a link as having carried the payload, which the peer fetched afterwards.
    pub(crate) fn count_payload(&mut self, link: LinkId) {
        let Ok(at) = self.place(link) else { return };
        let copies = &mut self.links[at];
        if copies.sent_bare == copies.sent {
            copies.sent_bare = copies.sent_bare.saturating_sub(1);
        }
    }

    /// Reserves memory for this many links, in one piece.
    pub(crate) fn reserve(&mut self, links: usize) {
        self.links.reserve_exact(links.saturating_sub(self.links.len()));
    }

    /// All links touched, in the order of their ids.
    pub(crate) fn iter(&self) -> std::slice::Iter<'_, LinkCopies> {
        self.links.iter()
    }

    /// Bytes taken beside the value itself.
    pub(crate) fn heap_bytes(&self) -> usize {
        if self.links.spilled() { self.links.capacity() * size_of::<LinkCopies>() } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_beyond_the_limit_counts_for_nothing() {
        let mut copies = Copies::default();
        let counts = [0; 3].map(|_| copies.on(LinkId(1)).take_in(2));
        assert_eq!(counts, [true, true, false]);
        assert!(copies.get(LinkId(1)).is_some_and(|copies| copies.ack == Ack::Settled));
    }
}
