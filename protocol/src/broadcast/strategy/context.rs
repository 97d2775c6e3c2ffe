//! What a strategy's handlers can read, and the actions that they can request.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use smallvec::SmallVec;

use super::rng::Rng;
use super::signal::{Kind, SignalKind};
use crate::broadcast::copies::{Ack, Copies, LinkCopies};
use crate::datagram::extension::SIGNAL_DATA_BYTES_MAX;
use crate::datagram::frame::{ABOUT_MAX, About, Rumor};
use crate::datagram::sessions::Sessions;
use crate::ids::link::LinkId;
use crate::ids::{MessageId, NodeId};
use crate::time::Now;
use crate::time::round_trip::RoundTrip;
use crate::time::timers::below;

/// The most actions in one call of a handler, not counting two for each link.
pub const ACTIONS_MAX: usize = 65_536;

/// A strategy's view of its node during one call, and its only way to act.
///
/// Actions are executed when the handler returns. None of them fails: see the
/// [limits](super#limits) for what is ignored or dropped.
pub struct Context<'a> {
    node: NodeId,
    now: Now,
    /// The RTT to the node's peers.
    pub(crate) rtt: RoundTrip,
    pub(crate) sessions: Option<&'a Sessions>,
    /// Whether repair is on.
    pub(crate) repairs: bool,
    peers: &'a dyn Peers,
    messages: &'a dyn Messages,
    rng: Rng<'a>,
    /// The message that the handler was called for. If the message is new, it is not in the store
    /// yet.
    subject: Option<MessageId>,
    output: &'a mut Output,
}

impl<'a> Context<'a> {
    pub(crate) fn new(
        node: NodeId,
        now: Now,
        peers: &'a dyn Peers,
        messages: &'a dyn Messages,
        rng: &'a mut Xoshiro256PlusPlus,
        subject: Option<MessageId>,
        output: &'a mut Output,
    ) -> Self {
        Self {
            node,
            now,
            rtt: RoundTrip::default(),
            sessions: None,
            repairs: false,
            peers,
            messages,
            rng: Rng::new(rng),
            subject,
            output,
        }
    }

    /// Returns the number of this node.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the current time.
    #[must_use]
    pub fn now(&self) -> Now {
        self.now
    }

    /// Returns the node's seeded random number generator.
    pub fn rng(&mut self) -> &mut Rng<'a> {
        &mut self.rng
    }

    /// Returns the links to the node's [partners](crate::Spreading::partners), in ascending order.
    ///
    /// The iterator does not borrow the context, so a loop over it can request actions.
    pub fn links(&self) -> impl ExactSizeIterator<Item = LinkId> + Clone + use<'a> {
        let peers = self.peers;
        (0..peers.count()).map(move |index| peers.at(index))
    }

    /// Returns one link at random in constant time, or `None` if there is none.
    pub fn random_link(&mut self) -> Option<LinkId> {
        let count = self.peers.count();
        (count > 0).then(|| self.peers.at(self.rng.below(count)))
    }

    /// Returns `count` distinct links at random, or all if there are fewer. A few are drawn without
    /// visiting the others, by Floyd's algorithm.
    pub(super) fn random_links(&mut self, count: usize) -> SmallVec<LinkId, 4> {
        let total = self.peers.count();
        if count * count > total {
            let links = self.links();
            return self.rng().sample(links, count).into();
        }

        let mut chosen = SmallVec::new();
        for last in total - count..total {
            let drawn = self.peers.at(self.rng.below(last + 1));
            chosen.push(if chosen.contains(&drawn) { self.peers.at(last) } else { drawn });
        }
        chosen
    }

    /// Returns whether a link is up. A link that has gone down never comes back under the same id.
    #[must_use]
    pub fn has_link(&self, link: LinkId) -> bool {
        self.peers.has(link)
    }

    /// Returns the node at the other end of a link, or `None` if the link is down.
    #[must_use]
    pub fn peer(&self, link: LinkId) -> Option<NodeId> {
        self.peers.peer(link)
    }

    /// Returns whether a message is being fetched or has arrived, even if it was evicted since.
    #[must_use]
    pub fn is_known(&self, id: MessageId) -> bool {
        self.subject == Some(id) || self.messages.is_known(id)
    }

    /// Returns whether a message is stored, so that copies of it can be sent.
    #[must_use]
    pub fn is_stored(&self, id: MessageId) -> bool {
        self.subject == Some(id) || self.messages.is_stored(id)
    }

    /// Sends a copy of a stored message.
    #[inline]
    pub fn send_copy(&mut self, link: LinkId, id: MessageId) {
        self.push(id, Action::Copy(link));
    }

    /// Sends a signal about one message, given as a [`MessageId`] or, with a value, as an
    /// [`About`]. Signals of one kind for one link share a frame until the node's next flush.
    pub fn signal(&mut self, link: LinkId, kind: SignalKind, about: impl Into<About>) {
        let About { id, value } = about.into();
        self.push(id, Action::Signal(link, kind, value));
    }

    /// Sends a signal about a list of messages, which may be empty, in a frame of its own.
    ///
    /// A list of more than [`ABOUT_MAX`] is split, and arrives as several signals.
    pub fn signal_list(&mut self, link: LinkId, kind: SignalKind, about: &[About]) {
        if about.is_empty() {
            self.push_frame(link, kind, &[], &[]);
        }
        for part in about.chunks(ABOUT_MAX) {
            self.push_frame(link, kind, part, &[]);
        }
    }

    /// Sends a [custom](SignalKind::custom) signal with up to [`SIGNAL_DATA_BYTES_MAX`] bytes in a
    /// format of the strategy's own. With more bytes, or a standard kind, the signal is dropped.
    pub fn signal_data(&mut self, link: LinkId, kind: SignalKind, data: &[u8]) {
        if matches!(kind.0, Kind::Custom(_)) && data.len() <= SIGNAL_DATA_BYTES_MAX {
            self.push_frame(link, kind, &[], data);
        } else {
            self.output.dropped += 1;
        }
    }

    #[inline]
    fn push(&mut self, id: MessageId, action: Action) {
        if !self.admit() {
            return;
        }
        if self.subject == Some(id) {
            self.output.subject.push(action);
        } else {
            self.output.stored.push((id, action));
        }
    }

    fn push_frame(&mut self, link: LinkId, kind: SignalKind, about: &[About], data: &[u8]) {
        if self.admit() {
            self.output.frames.push((link, kind, about.to_vec(), data.to_vec()));
        }
    }

    /// Counts an action, and returns whether it is within the limit.
    #[inline]
    fn admit(&mut self) -> bool {
        let count = self.output.requested;
        // The first test is a shortcut that avoids the dynamic call.
        let fits = count < ACTIONS_MAX || count < ACTIONS_MAX + 2 * self.peers.count();
        self.output.requested += usize::from(fits);
        self.output.dropped += u64::from(!fits);
        fits
    }
}

impl fmt::Debug for Context<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Context");
        fields.field("node", &self.node).field("now", &self.now).finish_non_exhaustive()
    }
}

/// The message that a handler was called for.
pub struct Message<'a> {
    pub(crate) id: MessageId,
    pub(crate) payload_bytes: usize,
    pub(crate) relays: u8,
    pub(crate) hops: u32,
    pub(crate) age: Duration,
    pub(crate) copies: &'a Copies,
    pub(crate) peers: &'a dyn Peers,
    /// The newest link when the message arrived, or `LinkId::NONE` if no link is pending.
    pub(crate) newest: LinkId,
}

impl<'a> Message<'a> {
    /// Describes a message whose `first` copy has just arrived.
    pub(crate) fn new(
        first: &Rumor<'_>,
        copies: &'a Copies,
        peers: &'a dyn Peers,
        newest: LinkId,
    ) -> Self {
        let Rumor { id, payload, relays, hops, .. } = *first;
        Self {
            id,
            payload_bytes: payload.len(),
            relays,
            hops,
            age: Duration::ZERO,
            copies,
            peers,
            newest,
        }
    }

    /// Returns the message's id, which includes its origin.
    #[must_use]
    pub fn id(&self) -> MessageId {
        self.id
    }

    /// Returns the length of the payload in bytes.
    #[must_use]
    pub fn payload_bytes(&self) -> usize {
        self.payload_bytes
    }

    /// Returns how many links this copy has crossed: 0 at the origin.
    #[must_use]
    pub fn hops(&self) -> u32 {
        self.hops
    }

    /// Returns the time since the message first arrived at this node.
    #[must_use]
    pub fn age(&self) -> Duration {
        self.age
    }

    /// Returns the relay limit: the maximum number of copies per link, as set by the message's
    /// origin. A strategy may ignore it.
    #[must_use]
    pub fn relays(&self) -> u8 {
        self.relays
    }

    /// Returns how many copies were sent on a link before this call.
    #[must_use]
    pub fn copies_sent(&self, link: LinkId) -> u8 {
        self.copies.get(link).map_or(0, |copies| copies.sent)
    }

    /// Returns the links on which fewer than [`relays`](Self::relays) copies were sent, in
    /// ascending order. Links that came up after the message first arrived may be left out, and so may
    /// those that a fast stream skips.
    pub fn pending_links(&self) -> impl Iterator<Item = LinkId> {
        let mut indices = 0..if self.newest == LinkId::NONE { 0 } else { self.peers.count() };
        std::iter::from_fn(move || {
            loop {
                let link = self.peers.at(indices.next()?);
                // Links to nodes of `Config::directory` (see `LinkId::virtual_peer`) exist from
                // the start, so `newest` does not apply to them.
                if link > self.newest && link.virtual_peer().is_none() {
                    return None;
                }
                let is_pending = |it: &LinkCopies| it.sent < self.relays && it.ack != Ack::Skipped;
                if self.copies.get(link).map_or(self.relays > 0, is_pending) {
                    return Some(link);
                }
            }
        })
    }
}

impl fmt::Debug for Message<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Message");
        fields.field("id", &self.id()).field("hops", &self.hops).finish_non_exhaustive()
    }
}

/// One action that concerns a single message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Copy(LinkId),
    /// A signal, with the value of its [`About`].
    Signal(LinkId, SignalKind, u32),
}

impl Action {
    pub(crate) fn copied_on(&self) -> Option<LinkId> {
        if let Self::Copy(link) = self { Some(*link) } else { None }
    }
}

/// The actions of one call.
#[derive(Debug, Default)]
pub(crate) struct Output {
    /// Actions on the message that the handler was called for. Heap-allocated only for very many
    /// links.
    pub(crate) subject: SmallVec<Action, 16>,
    /// Actions on other messages.
    pub(crate) stored: Vec<(MessageId, Action)>,
    /// Signals that get a frame of their own, each with its list and its data.
    pub(crate) frames: Vec<(LinkId, SignalKind, Vec<About>, Vec<u8>)>,
    /// How many actions were beyond a limit.
    pub(crate) dropped: u64,
    /// How many actions were accepted.
    requested: usize,
}

impl Output {
    /// Returns whether there is nothing to do beside the actions in `subject`.
    pub(crate) fn is_only_about_subject(&self) -> bool {
        self.stored.is_empty() && self.frames.is_empty() && self.dropped == 0
    }

    /// Removes repeated copy actions, so that each message is sent at most once on each link.
    #[inline]
    pub(crate) fn remove_repeats(&mut self) {
        // Most strategies walk the links in ascending order, which rules out repeats without a set.
        if self.subject.len() > 1
            && !self.subject.iter().filter_map(Action::copied_on).is_sorted_by(|a, b| a < b)
        {
            let mut seen = BTreeSet::new();
            self.subject.retain(|action| action.copied_on().is_none_or(|link| seen.insert(link)));
        }
        if self.stored.len() > 1 {
            let mut seen = BTreeSet::new();
            self.stored
                .retain(|(id, action)| action.copied_on().is_none_or(|on| seen.insert((*id, on))));
        }
    }
}

/// The links that may be used, in the order of their ids.
pub(crate) trait Partners {
    fn count(&self) -> usize;

    /// Returns the link with this index, which is below the count.
    fn at(&self, index: usize) -> LinkId;

    fn has(&self, link: LinkId) -> bool;
}

impl<'a> dyn Partners + 'a {
    /// Returns a random link, or `None` if there is none.
    pub(crate) fn draw(&self, rng: &mut Xoshiro256PlusPlus) -> Option<LinkId> {
        (self.count() > 0).then(|| self.at(below(rng, self.count())))
    }
}

/// The links, and the nodes that they lead to.
pub(crate) trait Peers: Partners {
    fn peer(&self, link: LinkId) -> Option<NodeId>;
}

/// The source of [`Context::is_known`] and [`Context::is_stored`].
pub(crate) trait Messages {
    fn is_known(&self, id: MessageId) -> bool;

    fn is_stored(&self, id: MessageId) -> bool;
}
