//! The send window: how many more messages may start at this node now.
//!
//! A message that was accepted has to stay here until all neighbours have it. So the measure is
//! what some of them still lack: in messages, and in bytes beside those that may be retained.
//! Messages of other nodes count as well, for they need the same memory.
//!
//! As in TCP (RFC 5681), a node does not know how much the network carries, nor how many others are
//! about to send. So the window is small at first, doubles once all of it was acknowledged, and
//! halves after a node could not keep up. Other nodes may double theirs at the same time, so a
//! window doubles only if no neighbour would lag behind with twice as much accepted everywhere.
//! Messages of others do not use up this window, or a node that starts while they fill their links
//! would never get its turn. For the same reason, links that others keep full take one message a second.

use std::time::Duration;

use crate::broadcast::links::{LinkRecord, Links};
use crate::broadcast::store::{Mark, Store};
use crate::config::Limits;
use crate::effects::Effects;
use crate::ids::MessageId;
use crate::time::Monotonic;

/// One part in this many of what may be retained may be in flight. So as many nodes may fill their
/// links at the same moment, before they hear of each other, and nothing is evicted too early.
const IN_FLIGHT_DIVISOR: usize = 16;
/// All nodes hold back once one part in this many of what may be retained came after a message that
/// a neighbour still lacks: the rest is for messages that nodes accept until they hear of it.
pub(super) const LAG_DIVISOR: u64 = 4;
/// The most times the window is halved: to a sixty-fourth of the largest.
const HALVED_MAX: u32 = 6;
/// The window after a rest, in messages, unless the largest is smaller.
pub(super) const INITIAL_WINDOW: usize = 8;
/// A node that was not asked for its window in this long begins anew. A window that was used waits
/// this long for acknowledgements, before it is renewed at the same size.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// How much of the largest window is open.
#[derive(Debug, Default)]
pub(crate) struct SendWindow {
    halved: u32,
    /// What was accepted since the window last doubled or halved, or after a rest.
    accepted: Accepted,
    /// Half of the window was used while these messages were in flight, at this time: it doubles
    /// when all but a few of them are acknowledged.
    used: Option<(Mark, Monotonic)>,
    /// When a caller last asked for the window.
    polled: Option<Monotonic>,
    /// Since when a full link has kept every message out.
    full_since: Option<Monotonic>,
    /// The last message offered was refused.
    refused: bool,
}

/// Messages, and their bytes as `in_flight_bytes` counts them.
#[derive(Clone, Copy, Debug, Default)]
struct Accepted {
    messages: usize,
    bytes: u64,
}

impl SendWindow {
    /// A message was accepted.
    pub(in crate::broadcast) fn on_accepted(&mut self, bytes: u64) {
        (self.refused, self.full_since) = (false, None);
        self.accepted.messages += 1;
        self.accepted.bytes += bytes;
    }

    /// A node could not keep up.
    pub(super) fn halve(&mut self) {
        self.reset((self.halved + 1).min(HALVED_MAX));
    }

    /// Begins to count anew.
    fn reset(&mut self, halved: u32) {
        self.halved = halved;
        self.accepted = Accepted::default();
        self.used = None;
    }

    /// A caller asks for the window, which has at most `most` messages.
    pub(super) fn on_poll(&mut self, now: Monotonic, most: usize) {
        if self.polled.is_none_or(|polled| now.since(polled) > IDLE_TIMEOUT) {
            // As many halvings as lead from the largest window to the first one, and no fewer than
            // there are: a rest teaches nothing about the network.
            let halved = (most / INITIAL_WINDOW).checked_ilog2().unwrap_or(0);
            self.reset(halved.min(HALVED_MAX).max(self.halved));
            self.full_since = None;
        }
        self.polled = Some(now);
    }

    /// The window while it is not the largest there is.
    fn capacity(&self, limits: &Limits) -> Accepted {
        let messages = (window_max(limits) >> self.halved).max(1);
        Accepted { messages, bytes: bytes_max(limits) >> self.halved }
    }

    /// What is left of it.
    fn left(&self, limits: &Limits) -> usize {
        let (most, Accepted { messages, bytes }) = (self.capacity(limits), self.accepted);
        // A fully open window is bounded by what is in flight alone, and an unused one takes any
        // message, however large.
        match () {
            () if self.halved == 0 => usize::MAX,
            () if bytes > 0 && bytes >= most.bytes => 0,
            () => most.messages.saturating_sub(messages),
        }
    }

    /// Returns how many more messages fit the window and the links, back-pressure aside.
    pub(super) fn available(
        &mut self,
        fx: &Effects,
        store: &Store,
        links: &Links,
        backlog: Mark,
        last_sent: MessageId,
    ) -> usize {
        let limits = &fx.config.limits;
        // Only asking renews the window: a node that sends nothing needs none.
        self.renew(limits, fx.now, store, links, backlog);
        // The fullest link decides, in bytes and in messages: its neighbour is the last to have
        // them.
        let bytes = links.bytes_in_flight_max();
        // An empty link takes any message, however large.
        let takes_bytes = bytes == 0 || bytes < bytes_max(limits);
        let messages = usize::try_from(links.in_flight_max()).unwrap_or(usize::MAX);
        let room = if takes_bytes && messages < window_max(limits) {
            self.full_since = None;
            window_max(limits) - messages
        } else {
            usize::from(self.is_starved(fx.now, store, links, last_sent))
        };
        room.min(self.left(limits))
    }

    /// Whether messages of other nodes have kept a link full for long, while all neighbours have this node's last one.
    fn is_starved(
        &mut self,
        now: Monotonic,
        store: &Store,
        links: &Links,
        last_sent: MessageId,
    ) -> bool {
        if now.since(*self.full_since.get_or_insert(now)) <= IDLE_TIMEOUT {
            return false;
        }
        let last = store.get(last_sent);
        let is_awaited = |link| links.get(link).is_some_and(LinkRecord::is_awaited);
        let mut copies = last.iter().flat_map(|last| last.copies.iter());
        !copies.any(|copies| copies.is_in_flight() && is_awaited(copies.link))
    }

    /// Notes that a message was refused; says whether the one before was not.
    pub(crate) fn on_refused(&mut self) -> bool {
        !std::mem::replace(&mut self.refused, true)
    }

    /// The messages of the window when nothing of it is used.
    pub(crate) fn size(&self, limits: &Limits) -> usize {
        self.capacity(limits).messages
    }

    /// Opens the next window, twice as large, when what was sent of the last one is acknowledged
    /// but for a few; or one of the same size, when that takes long: messages that cannot be
    /// delivered must not stop all that follow.
    fn renew(
        &mut self,
        limits: &Limits,
        now: Monotonic,
        store: &Store,
        links: &Links,
        backlog: Mark,
    ) {
        let (most, Accepted { messages, bytes }) = (self.capacity(limits), self.accepted);
        // Half of it, so that the other half is under way while this is acknowledged.
        if messages * 2 >= most.messages || bytes * 2 >= most.bytes {
            self.used.get_or_insert((backlog, now));
        }
        let Some((used, since)) = self.used else { return };
        // A few stragglers on a lossy link must not keep the window small.
        let few_are_left = links.in_flight_max() * 4 <= most.messages as u64
            && links.bytes_in_flight_max() * 4 <= most.bytes;
        if used.end <= backlog.first || few_are_left {
            // Twice the part, since the other nodes may double their windows as well.
            let was_easy = !store.exceeds_fraction(limits, used, LAG_DIVISOR * 2);
            self.reset(self.halved.saturating_sub(u32::from(was_easy)));
        } else if now.since(since) > IDLE_TIMEOUT {
            self.reset(self.halved);
        }
    }
}

/// The most messages in a window: [`Limits::in_flight_max`], or less where few are retained.
pub(crate) fn window_max(limits: &Limits) -> usize {
    limits.in_flight_max.min(limits.messages_max / IN_FLIGHT_DIVISOR).max(1)
}

/// The most bytes that may be in flight on a link.
fn bytes_max(limits: &Limits) -> u64 {
    (limits.retained_bytes_max / IN_FLIGHT_DIVISOR) as u64
}
