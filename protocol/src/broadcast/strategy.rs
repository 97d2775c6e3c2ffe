//! Broadcast strategies, which decide who gets a copy of a message and when.
//!
//! A strategy is a pure state machine that receives inputs and returns [`Act`]s. It knows nothing
//! about frames, storage or addresses; the rest of `broadcast` turns its actions into frames.
//! Recovering from loss is the job of repair. With repair disabled, a node sends only what its
//! strategy decides.
//!
//! To add a strategy, define an [`Entry`] in a new file and list it in [`ALL`].

use std::fmt::Debug;
use std::time::Duration;

use choice::Entry;
pub use choice::StrategyError;
use rand::rngs::Xoshiro256PlusPlus;
use smallvec::SmallVec;

use super::links::copies::Copies;
use crate::config::{RoundPhase, StrategyChoice};
use crate::datagram::frame::{About, Signal};
use crate::ids::MessageId;
use crate::ids::link::LinkId;
use crate::time::timers::below;
use crate::time::{Monotonic, Now};

mod choice;
mod flood;
mod mesh;
mod mongering;
mod plumtree;
mod push;
mod push_pull;
mod rounds;

/// All strategies.
const ALL: [&Entry; 6] = [
    &flood::ENTRY,
    &push::ENTRY,
    &mongering::ENTRY,
    &push_pull::ENTRY,
    &plumtree::ENTRY,
    &mesh::ENTRY,
];

/// A strategy's actions. Heap-allocated only if a node has very many links.
pub(crate) type Acts = SmallVec<[Act; 16]>;

/// One thing that a strategy can have the node do about a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Act {
    /// Send a copy of the message over this link.
    Copy(LinkId),
    /// Tell the strategy at the other end of this link something about the message, and a number
    /// with it.
    Tell(LinkId, Signal, u32),
}

/// A copy that came in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CopyKind {
    /// The message was unknown here.
    First,
    /// It was known.
    Again,
    /// It was known, and this link had carried as many copies as the relays limit allows.
    Beyond,
}

/// What a strategy sees of a message when it is asked about it.
pub(crate) struct Turn<'a> {
    pub(crate) id: MessageId,
    pub(crate) now: Now,
    /// How long the message has been here.
    pub(crate) age: Duration,
    /// The links that the copy at hand crossed; 0 where the message starts.
    pub(crate) hops: u32,
    /// How many copies of the message a node may send on each link.
    pub(crate) relays: u8,
    /// The copies that went over each link so far, the one that just came in included.
    pub(crate) copies: &'a Copies,
    /// The links that may get a copy, in the order of their ids.
    pub(crate) links: &'a mut dyn Iterator<Item = LinkId>,
    /// The only source of randomness.
    pub(crate) rng: &'a mut Xoshiro256PlusPlus,
    /// The answer. Empty at first.
    pub(crate) acts: &'a mut Acts,
}

/// What a strategy sees when it acts by itself.
pub(crate) struct Moment<'a> {
    pub(crate) now: Now,
    pub(crate) partners: &'a dyn Partners,
    pub(crate) messages: &'a dyn Messages,
    /// The only source of randomness.
    pub(crate) rng: &'a mut Xoshiro256PlusPlus,
    /// The answer about single messages. Empty at first. Of messages that are not held, no copies
    /// are sent.
    pub(crate) acts: &'a mut Vec<(MessageId, Act)>,
    /// What else to tell neighbours, each with a list of its own. Empty at first.
    pub(crate) signals: &'a mut Vec<(LinkId, Signal, Vec<About>)>,
}

/// All links that may be used, in the order of their ids.
pub(crate) trait Partners {
    /// How many there are.
    fn count(&self) -> usize;

    /// One of them, by its place.
    fn at(&self, place: usize) -> LinkId;

    /// Whether this is one of them.
    fn has(&self, link: LinkId) -> bool;
}

impl<'a> dyn Partners + 'a {
    /// All of them.
    pub(super) fn iter(&self) -> impl Iterator<Item = LinkId> {
        (0..self.count()).map(|place| self.at(place))
    }

    /// One of them, at random.
    pub(crate) fn draw(&self, rng: &mut Xoshiro256PlusPlus) -> Option<LinkId> {
        (self.count() > 0).then(|| self.at(below(rng, self.count())))
    }
}

/// What a strategy may know of the messages here.
pub(crate) trait Messages {
    /// Whether a message is being fetched or came, though it may be gone.
    fn is_known(&self, id: MessageId) -> bool;

    /// Whether a message can be sent.
    fn is_held(&self, id: MessageId) -> bool;
}

/// Decides how copies of messages find their way.
pub(crate) trait Strategy: Debug + Send {
    /// A message starts here.
    fn on_publish(&mut self, turn: Turn<'_>);

    /// A copy came in over a link.
    fn on_copy(&mut self, turn: Turn<'_>, from: LinkId, kind: CopyKind);

    /// What a neighbour is told that sent a copy of a message which is known here, and not held any
    /// more.
    fn answer_to_evicted(&self) -> Option<Signal> {
        None
    }

    /// Whether a neighbour that gets a copy sends one back, unless it has no other neighbour. That
    /// copy acknowledges the message. Otherwise each copy is acknowledged by its id.
    fn copies_come_back(&self) -> bool {
        false
    }

    /// The strategy of the neighbour at the other end of a link told something about some messages,
    /// or about none.
    fn on_signal(&mut self, _moment: Moment<'_>, _from: LinkId, _signal: Signal, _about: &[About]) {
    }

    /// The time of [`Strategy::deadline`] has come.
    fn on_timer(&mut self, _moment: Moment<'_>) {}

    /// When it next wants to act by itself.
    fn deadline(&self) -> Option<Monotonic> {
        None
    }

    /// Whether it keeps some links for copies, as a tree or a mesh does, and this is one of them
    /// for a message.
    fn is_eager(&self, _id: MessageId, _link: LinkId) -> bool {
        false
    }

    /// Whether the chunks of a large message are offered on a link while they still arrive. On
    /// other links a message is relayed once it is complete.
    fn relays_chunks(&self, id: MessageId, link: LinkId) -> bool {
        self.is_eager(id, link)
    }

    /// Whether it has copies to send later. Simulators ask.
    fn is_spreading(&self) -> bool {
        false
    }

    /// Whether it calls neighbours in each round, also where there is nothing to spread.
    fn calls_at_rest(&self) -> bool {
        false
    }

    /// Whether it learns from messages how to spread later ones.
    fn learns(&self) -> bool {
        false
    }

    /// How long a message may take to everybody for the pauses that this strategy makes. Nobody
    /// takes it for missing before.
    fn pauses(&self) -> Duration {
        Duration::ZERO
    }
}

impl Default for Box<dyn Strategy> {
    /// The flood.
    fn default() -> Self {
        StrategyChoice::default().make(RoundPhase::default())
    }
}

#[cfg(test)]
mod ideal;
