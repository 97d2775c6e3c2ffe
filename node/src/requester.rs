//! A client in another process, which may hang up while its request waits.

use std::time::Duration;

/// How often a waiting request checks for its client. Not a stable API.
pub const HANG_UP_INTERVAL: Duration = Duration::from_millis(250);

/// Whoever waits for the result of a call. Not a stable API.
///
/// A request that never has to wait is served even if its client has left.
pub trait Requester: Send + Sync {
    /// Notes that the request has to wait, and returns whether the client has hung up. Finding that
    /// out may block briefly.
    fn has_left(&self) -> bool;

    /// Whether the request `has_waited` or did so earlier, and the client may have hung up. This
    /// never blocks.
    fn may_have_left(&self, has_waited: bool) -> bool;
}

/// Returns how often a reader that has been connected for `age` checks its client. Hundreds of them may be idle, but
/// the connection of one that is abandoned must be free within a second. Not a stable API.
#[must_use]
pub fn hang_up_interval(age: Duration) -> Duration {
    age.clamp(HANG_UP_INTERVAL, 3 * HANG_UP_INTERVAL)
}
