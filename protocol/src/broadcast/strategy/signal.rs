//! Signals: the control messages that strategies exchange.
//!
//! The statistics count as *idle traffic* what a node sends even if there are no messages.

use crate::datagram::frame::{self, About};
use crate::ids::MessageId;

/// The meaning of a signal. Compare it with constants, or match on them.
///
/// The standard kinds are a vocabulary that all strategies and releases share, so they may also come
/// from a peer that runs another strategy. A [custom](Self::custom) kind is private to one strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SignalKind(pub(crate) Kind);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Standard(frame::Signal),
    Custom(u8),
}

impl SignalKind {
    /// A periodic request for the messages that the receiver is spreading. It is idle traffic.
    pub const CALL: Self = Self(Kind::Standard(frame::Signal::Call));
    /// The reply to a [`CALL`](Self::CALL). It is idle traffic.
    pub const ANSWER: Self = Self(Kind::Standard(frame::Signal::Answer));
    /// Feedback on copies: the signal's sender got these messages, and they were new to it.
    pub const NEWS: Self = Self(Kind::Standard(frame::Signal::News));
    /// Feedback on copies: the signal's sender got these messages, but already had them.
    pub const KNOWN: Self = Self(Kind::Standard(frame::Signal::Known));
    /// The sender has these messages (IHAVE).
    pub const ANNOUNCE: Self = Self(Kind::Standard(frame::Signal::Announce));
    /// The sender wants these messages (IWANT).
    pub const REQUEST: Self = Self(Kind::Standard(frame::Signal::Ask));
    /// The sender wants copies on this link from now on.
    pub const GRAFT: Self = Self(Kind::Standard(frame::Signal::Graft));
    /// The sender wants no more copies on this link.
    pub const PRUNE: Self = Self(Kind::Standard(frame::Signal::Prune));

    /// Returns a kind that the strategy defines itself.
    ///
    /// Only a strategy of the same name receives it, so two strategies may use the same number.
    #[must_use]
    pub const fn custom(number: u8) -> Self {
        Self(Kind::Custom(number))
    }
}

/// A signal that has arrived; see [`Strategy::on_signal`](super::Strategy::on_signal).
#[derive(Clone, Copy, Debug)]
pub struct Signal<'a> {
    kind: SignalKind,
    about: &'a [About],
    data: &'a [u8],
}

impl<'a> Signal<'a> {
    pub(crate) fn new(kind: SignalKind, about: &'a [About], data: &'a [u8]) -> Self {
        Self { kind, about, data }
    }

    /// Returns the signal's kind.
    #[must_use]
    pub fn kind(&self) -> SignalKind {
        self.kind
    }

    /// Returns the ids of the messages that the signal names, each with a number whose meaning
    /// depends on the signal, such as a hop count. They may include messages unknown to this node.
    #[must_use]
    pub fn about(&self) -> &'a [About] {
        self.about
    }

    /// Returns the ids of the messages that the signal names.
    pub fn ids(&self) -> impl Iterator<Item = MessageId> + use<'a> {
        self.about.iter().map(|about| about.id)
    }

    /// Returns the bytes that were sent with [`Context::signal_data`](super::Context::signal_data).
    /// They are empty for other signals.
    #[must_use]
    pub fn data(&self) -> &'a [u8] {
        self.data
    }
}
