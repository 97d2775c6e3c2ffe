//! Waiting for a condition, a thread, a line of output, or a fixed time.
//!
//! Every wait has a deadline. A timeout fails the test, and reports the expected state and the last
//! one observed.

use std::io::{BufRead, BufReader, Read};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, bounded, never, unbounded};
use gossip_node::runtime::clock;
use gossip_protocol::Monotonic;

/// The default timeout, generous enough for a slow or busy machine.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Most checks start a process, so a long wait polls less often than a short one.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(5);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(150);

/// Polls `check` until it succeeds. An error from `check` describes the current state, and
/// is shown on timeout.
#[track_caller]
pub(crate) fn wait_until(
    what: &str,
    within: Duration,
    mut check: impl FnMut() -> Result<(), String>,
) {
    let start = clock::now().monotonic;
    loop {
        let found = check();
        let waited = clock::now().monotonic.since(start);
        match found {
            Ok(()) => return,
            Err(state) => {
                assert!(waited < within, "timed out after {within:?} waiting for {what}: {state}")
            }
        }
        pause((waited / 4).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX));
    }
}

/// Polls until `condition` returns true.
#[track_caller]
pub(crate) fn wait_for(what: &str, mut condition: impl FnMut() -> bool) {
    wait_until(what, TEST_TIMEOUT, || if condition() { Ok(()) } else { Err("not yet".into()) });
}

/// Runs `action` in a thread, and returns its result, or `None` on timeout.
pub(crate) fn try_within<T: Send + 'static>(
    within: Duration,
    action: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let (sender, receiver) = bounded(1);
    // A result that comes too late is dropped.
    let action = move || drop(sender.send(action()));
    thread::Builder::new().name("action".into()).spawn(action).unwrap();
    receiver.recv_timeout(within).ok()
}

/// Sleeps. Only for tests in which elapsed time is itself the subject.
pub(crate) fn pause(duration: Duration) {
    let _ = never::<()>().recv_timeout(duration);
}

/// Sleeps until `instant`.
pub(crate) fn pause_until(instant: Monotonic) {
    pause(instant.since(clock::now().monotonic));
}

/// The lines that a program prints, as they arrive.
pub(crate) struct Lines {
    channel: Receiver<String>,
    /// The lines read since the last [`Lines::forget`].
    seen: Vec<String>,
}

impl Lines {
    /// Reads `from` to the end in a thread, so that the program never blocks on its output.
    pub(crate) fn of(from: impl Read + Send + 'static) -> Self {
        let (sender, channel) = unbounded();
        let read = move || {
            for line in BufReader::new(from).lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    return;
                }
            }
        };
        thread::Builder::new().name("lines".into()).spawn(read).unwrap();
        Self { channel, seen: Vec::new() }
    }

    /// The next line, or `None` at the end of the output.
    #[track_caller]
    fn read(&mut self, what: &str) -> Option<String> {
        match self.channel.recv_timeout(TEST_TIMEOUT) {
            Ok(line) => {
                self.seen.push(line.clone());
                Some(line)
            }
            Err(RecvTimeoutError::Disconnected) => None,
            Err(RecvTimeoutError::Timeout) => {
                panic!("timed out waiting for {what}: saw {:?}", self.seen)
            }
        }
    }

    /// Waits for the next line. `what` describes the expected line, for the failure message.
    #[track_caller]
    pub(crate) fn next(&mut self, what: &str) -> String {
        self.read(what).unwrap_or_else(|| panic!("ended before {what}: {:?}", self.seen))
    }

    /// Returns the first matching line, and waits for one if none has been seen.
    #[track_caller]
    pub(crate) fn until(&mut self, what: &str, matches: impl Fn(&str) -> bool) -> String {
        if let Some(line) = self.seen.iter().find(|line| matches(line)) {
            return line.clone();
        }
        loop {
            let line = self.next(what);
            if matches(&line) {
                return line;
            }
        }
    }

    /// The lines received so far.
    pub(crate) fn so_far(&mut self) -> &[String] {
        self.seen.extend(self.channel.try_iter());
        &self.seen
    }

    /// Discards the lines received so far.
    pub(crate) fn forget(&mut self) {
        self.so_far();
        self.seen.clear();
    }

    /// Reads the remaining lines.
    #[track_caller]
    pub(crate) fn rest(&mut self) -> Vec<String> {
        std::iter::from_fn(|| self.read("the end of the output")).collect()
    }
}
