//! Broadcast strategies, which decide who gets a copy of a message and when.
//!
//! To write one, implement [`Strategy`], describe it with a [`Factory`] and [`register`] the
//! factory. The strategy's name then parses as a [`StrategyChoice`], like the names of the built-in
//! strategies, which use the same API.
//!
//! ```
//! use gossip_protocol::Spreading;
//! use gossip_protocol::strategy::{self, Context, CopyKind, Factory, LinkId, Message, Strategy};
//!
//! /// Relays a new message on each link with a fixed probability.
//! #[derive(Debug)]
//! struct Coin {
//!     probability: f64,
//! }
//!
//! impl Strategy for Coin {
//!     fn on_publish(&mut self, cx: &mut Context<'_>, message: &Message<'_>) {
//!         for link in cx.links() {
//!             cx.send_copy(link, message.id());
//!         }
//!     }
//!
//!     fn on_copy(&mut self, cx: &mut Context<'_>, message: &Message<'_>, from: LinkId, kind: CopyKind) {
//!         if kind == CopyKind::First {
//!             for link in cx.links() {
//!                 if link != from && cx.rng().chance(self.probability) {
//!                     cx.send_copy(link, message.id());
//!                 }
//!             }
//!         }
//!     }
//! }
//!
//! strategy::register(Factory::new("coin", "relay on each link with probability p", |settings| {
//!     Coin { probability: settings.fraction("p", 0.7) }
//! }))?;
//! let spreading = Spreading { strategy: "coin:p=60%".parse()?, ..Spreading::default() };
//! assert_eq!(spreading.strategy.to_string(), "coin:p=0.6");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # What the node does for a strategy
//!
//! A strategy sees message ids and links, but no frames, payloads or addresses. It sends *copies*
//! of messages, and *signals*, which are control messages for the strategy at the other end of a
//! link. The node stores and delivers each message once, splits large messages, paces copies, and
//! omits the payload if the peer already has it. With [repair](crate::Spreading::repair) on, it
//! also delivers whatever the strategy misses or the network loses. With repair off, it sends only
//! what the strategy decides.
//!
//! # What a strategy must do
//!
//! - **Be deterministic.** Take the time and all randomness from the [`Context`], and do not
//!   iterate over a `HashMap`. Otherwise a seed does not reproduce a simulation.
//! - **Expect loss.** Copies and signals may be lost, duplicated or reordered, and a peer may run
//!   another strategy while a network switches.
//! - **Bound its own state.** Links go down without notice; see [`Context::has_link`].
//! - **Let its signals die out.** The limits below hold for each node, not for a network in which
//!   every signal causes several more.
//! - **Neither block nor panic.** It runs on the node's thread, and a panic ends the node.
//!
//! # Limits
//!
//! Actions on links that are down, and copies of messages that are not stored, are ignored. Other
//! mistakes are bounded:
//!
//! | What | Limit | Beyond it |
//! |---|---|---|
//! | Copies of one message on one link | One per call, and 255 in all | Dropped, and counted² beyond 255 |
//! | Actions in one call | [`ACTIONS_MAX`], plus two per link | Dropped¹ |
//! | Signals per flush | 128 KiB, with other control frames | Dropped¹ |
//! | Data in a signal | [`SIGNAL_DATA_BYTES_MAX`] | Dropped¹ |
//! | Copies in reply to signals, per flush | [`repair_reply_bytes_max`](crate::Limits::repair_reply_bytes_max), or 16 times that without repair | Dropped² |
//! | Other copies of stored messages, per flush | Twice [`retained_bytes_max`](crate::Limits::retained_bytes_max) | Dropped² |
//! | Calls of [`Strategy::on_timer`] | 1,000 per second, after a burst of 100 | Delayed |
//! | [`Strategy::max_delay`] | One hour | Reduced |
//!
//! Counted in ¹[`limit_control_dropped`](crate::Counters::limit_control_dropped) and
//! ²[`limit_repair_replies_cut`](crate::Counters::limit_repair_replies_cut).

use std::fmt::Debug;
use std::time::Duration;

pub use choice::StrategyError;
pub use context::{ACTIONS_MAX, Context, Message};
pub(crate) use context::{Action, Messages, Output, Partners, Peers};
pub(crate) use instance::Instance;
pub(crate) use registry::is_registered_tag;
pub use registry::{Factory, NAME_BYTES_MAX, RegisterError, STRATEGIES_MAX, all, register};
pub use rng::Rng;
pub use rounds::Rounds;
pub use settings::Settings;
pub(crate) use signal::Kind;
pub use signal::{Signal, SignalKind};

pub use crate::config::{PARAMETERS_MAX, RoundPhase, StrategyChoice};
pub use crate::datagram::extension::SIGNAL_DATA_BYTES_MAX;
pub use crate::datagram::frame::{ABOUT_MAX, About};
pub use crate::ids::link::LinkId;
pub use crate::ids::{MessageId, NodeId};
pub use crate::report::What;
pub use crate::time::{Monotonic, Now};

mod choice;
mod context;
mod flood;
mod instance;
mod mesh;
mod mongering;
mod plumtree;
mod push;
mod push_pull;
mod registry;
mod rng;
mod rounds;
mod settings;
mod signal;

/// Decides which links carry a copy of a message, and when. Each node has its own instance.
///
/// The node calls a handler for each input, and executes the actions that the handler requested from
/// the [`Context`] when it returns. Only [`on_publish`](Self::on_publish) and
/// [`on_copy`](Self::on_copy) are required. See the [module documentation](self) for an example.
pub trait Strategy: Debug + Send {
    /// Handles a message that originates at this node.
    fn on_publish(&mut self, cx: &mut Context<'_>, message: &Message<'_>);

    /// Handles a copy that arrived on the link `from`, whether a strategy or repair sent it.
    ///
    /// It is not called for old messages that a node fetches while it catches up.
    fn on_copy(
        &mut self,
        cx: &mut Context<'_>,
        message: &Message<'_>,
        from: LinkId,
        kind: CopyKind,
    );

    /// Handles a signal from the strategy at the other end of a link. Ignore unexpected kinds.
    fn on_signal(&mut self, cx: &mut Context<'_>, from: LinkId, signal: &Signal<'_>) {
        let _ = (cx, from, signal);
    }

    /// Handles the expiry of the [`deadline`](Self::deadline), which it should clear or advance.
    fn on_timer(&mut self, cx: &mut Context<'_>) {
        let _ = cx;
    }

    /// Handles a copy of a message that this node has evicted or refused, and cannot relay.
    fn on_stale_copy(&mut self, cx: &mut Context<'_>, id: MessageId, from: LinkId) {
        let _ = (cx, id, from);
    }

    /// Returns when [`on_timer`](Self::on_timer) is due. It is called after every input, so it
    /// should be cheap. To run at the start, return `Monotonic(0)`.
    fn deadline(&self) -> Option<Monotonic> {
        None
    }

    /// Returns whether the strategy may still send copies of the messages that it has seen.
    ///
    /// A strategy that delays copies must implement this, or measurements end too early.
    fn is_spreading(&self) -> bool {
        false
    }

    /// Returns how long the strategy's timers may delay a message on its way to all nodes.
    ///
    /// Repair waits this much longer before it treats a message as missing. If the value is too
    /// small, repair delivers messages that the strategy was about to send.
    fn max_delay(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns whether a link belongs to the tree or mesh of a message. Traces show such links.
    fn is_eager(&self, id: MessageId, link: LinkId) -> bool {
        let _ = (id, link);
        false
    }

    /// Returns whether a large message is offered on a link while its chunks still arrive, before
    /// [`on_copy`](Self::on_copy) is called. By default, that happens on eager links.
    fn relays_chunks(&self, id: MessageId, link: LinkId) -> bool {
        self.is_eager(id, link)
    }

    /// Returns whether copies carry payloads of up to 60,000 bytes whole, as in protocols that run
    /// over TCP. By default, each node gets a payload above one packet only once.
    ///
    /// This is for comparisons with such protocols. Such a copy spans several packets, and is lost if
    /// one of them is. Repair then uses chunks. The node reads this setting once, when the strategy
    /// starts.
    fn pushes_payloads(&self) -> bool {
        false
    }

    /// Returns how traces show the [custom signal](SignalKind::custom) with this number: as an
    /// announcement, request, graft or prune. By default, traces omit the signal.
    fn trace_as(&self, signal: u8) -> Option<What> {
        let _ = signal;
        None
    }

    /// Returns whether the strategy relays every copy on all other
    /// [pending links](Message::pending_links), as a flood does.
    ///
    /// A copy then returns on each link and acknowledges the message, so the node sends no separate
    /// acknowledgements. The node reads this setting once, when the strategy starts.
    fn acknowledges_with_copies(&self) -> bool {
        false
    }

    /// Returns whether the other end of an eager link counts on that link alone. It then gets the
    /// payloads of late copies too, and the chunks of medium messages unasked. Not a stable API.
    #[doc(hidden)]
    fn peer_has_one_parent(&self, link: LinkId) -> bool {
        let _ = link;
        false
    }

    /// Returns the same about this node. Not a stable API.
    #[doc(hidden)]
    fn has_one_parent(&self) -> bool {
        false
    }

    /// Returns whether a sender's missing messages up to `last` are expected on another link than this
    /// one. Repair then does not request them here. Not a stable API.
    #[doc(hidden)]
    fn is_coming(&self, last: MessageId, offered_on: LinkId, now: Monotonic) -> bool {
        let _ = (last, offered_on, now);
        false
    }

    /// Returns whether the strategy treats consecutive messages of one sender alike. The node then
    /// calls it only for the first of such a run, and repeats the actions on that for the others.
    #[doc(hidden)]
    fn takes_runs(&self) -> bool {
        false
    }

    /// Returns whether the strategy sends signals periodically, even with no message to spread.
    ///
    /// Its custom signals then count as idle traffic unless they name a message, and measurements
    /// do not wait for them to end.
    fn polls_when_idle(&self) -> bool {
        false
    }

    /// Returns whether earlier messages change the routes of later ones. Measurements then begin
    /// with a warm-up.
    fn learns_routes(&self) -> bool {
        false
    }
}

/// How an incoming copy relates to earlier copies of the same message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CopyKind {
    /// The message is new to this node.
    First,
    /// The node already has the message.
    Duplicate,
    /// The node already has the message, and this link has delivered as many copies as
    /// [`Message::relays`] allows.
    Excess,
}

#[cfg(test)]
mod ideal;
