//! Waiting for something that a network is to reach, up to a time.

use std::thread;
use std::time::Duration;

use gossip_node::runtime::clock;

use crate::cli::{Error, limit_options};

/// Between two looks: a person does not notice it, and all nodes of a network can answer in that time.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// How long to wait at most: `500ms`, `5s`, `2min`.
pub(crate) fn time(text: &str) -> Result<Duration, String> {
    limit_options::span(text).ok_or("a time is above zero and has a unit: 500ms, 5s or 2min".into())
}

/// Looks again and again until there is an answer. Once the time is up, the last error is the answer.
pub(crate) fn until<T>(
    timeout: Duration,
    mut look: impl FnMut() -> Result<T, Error>,
) -> Result<T, Error> {
    let deadline = clock::now().monotonic + timeout;
    loop {
        match look() {
            Err(_) if clock::now().monotonic < deadline => thread::park_timeout(LOOK_INTERVAL),
            done => return done,
        }
    }
}
