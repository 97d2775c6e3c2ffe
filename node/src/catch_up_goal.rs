//! What a caller can wait for while its node catches up, and how that wait ends.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Reached,
    TimedOut,
    /// The node no longer holds retained sends for [`Goal::MayRetain`].
    Waived,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Goal {
    CaughtUp,
    /// A retained send would win over all earlier values, or be refused because the node stops.
    KnowsStamps,
    /// The same, but for at most the discovery time after the node's first such wait. The value is
    /// sent in either case.
    MayRetain,
}
