//! Polling with a timeout, for the `wait-*` commands.

use std::thread;
use std::time::Duration;

use gossip_node::runtime::clock;

use crate::cli::Error;
use crate::network::KeptConnections;
use crate::settings::value;

/// Short enough to go unnoticed, and long enough for all nodes of a network to respond.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Parses a timeout: `500ms`, `5s`, `2min`.
pub(crate) fn parse(text: &str) -> Result<Duration, String> {
    value::positive_time(text)
        .ok()
        .ok_or("expected a positive duration with a unit, such as 500ms, 5s or 2min".into())
}

/// Like [`poll`], and keeps the connections to the nodes open meanwhile.
pub(crate) fn retry<T>(
    timeout: Duration,
    attempt: impl FnMut() -> Result<T, Error>,
) -> Result<T, Error> {
    let _connections = KeptConnections::new();
    poll(timeout, attempt)
}

/// Calls `attempt` until it succeeds. After `timeout`, returns its last error.
pub(crate) fn poll<T, E>(
    timeout: Duration,
    mut attempt: impl FnMut() -> Result<T, E>,
) -> Result<T, E> {
    let deadline = clock::now().monotonic + timeout;
    loop {
        match attempt() {
            Err(_) if clock::now().monotonic < deadline => thread::park_timeout(POLL_INTERVAL),
            done => return done,
        }
    }
}
