//! Why messages did not reach nodes.

/// Why a node never received a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// The node was down or paused, or had not been added yet.
    Down,
    /// A partition or a broken link was in the way.
    CutOff,
    /// The network lost or corrupted a datagram.
    Lost,
    /// A full queue dropped a datagram.
    Queue,
    /// No node sent it the message.
    NeverSent,
    /// The run ended while messages were still spreading.
    Pending,
}

impl Cause {
    /// All causes.
    pub const ALL: &[Self] =
        &[Self::Down, Self::CutOff, Self::Lost, Self::Queue, Self::NeverSent, Self::Pending];

    /// The stable name used in JSON and CSV.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Down => "down",
            Self::CutOff => "cut_off",
            Self::Lost => "lost",
            Self::Queue => "queue",
            Self::NeverSent => "never_sent",
            Self::Pending => "pending",
        }
    }
}

/// How many nodes the messages of a run missed, by cause. Nodes that are down at the end are
/// excluded, as they are from coverage, so nodes reached plus misses equals the denominator of
/// coverage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Misses([u64; Cause::ALL.len()]);

impl Misses {
    /// The number of misses with this cause, summed over messages.
    #[must_use]
    pub fn count(&self, cause: Cause) -> u64 {
        self.0[cause as usize]
    }

    pub(crate) fn add(&mut self, cause: Cause) {
        self.0[cause as usize] += 1;
    }
}
