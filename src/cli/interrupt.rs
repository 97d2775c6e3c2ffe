//! Signal handling (SIGINT, SIGTERM and SIGHUP) and background notifications.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, bounded, never};
use gossip_node::runtime::clock;
use nix::sys::signal::Signal;
use rustix::process::{WaitOptions, wait};

use crate::cli::latch::Latch;
use crate::cli::{Error, stopping};
use crate::platform;

/// How long a command may take to stop after a signal, unless it chooses otherwise.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// Signals within this time of the first count as one. `timeout`, for example, signals its child
/// and then its whole process group.
const DUPLICATE_WINDOW: Duration = Duration::from_millis(100);

/// How long to sleep when there are no children to reap.
const CHILDREN_INTERVAL: Duration = Duration::from_secs(1);

/// The stack size of threads that only wait.
const STACK_BYTES: usize = 64 << 10;

const CANNOT_WATCH: &str = "cannot install the signal handler";

/// Reports that a termination signal was received.
#[derive(Debug)]
pub(crate) struct Interrupt {
    /// Set by the first signal and never cleared.
    pub(crate) seen: Arc<AtomicBool>,
    /// Set by a later signal that is no duplicate of the first.
    repeated: Arc<AtomicBool>,
    /// Receives one message per signal, unless one is already pending.
    pub(crate) signals: Receiver<()>,
}

impl Interrupt {
    /// Whether a signal was received.
    pub(crate) fn seen(&self) -> bool {
        self.seen.load(Ordering::SeqCst)
    }

    /// Whether a second signal was received.
    pub(crate) fn is_repeated(&self) -> bool {
        self.repeated.load(Ordering::SeqCst)
    }
}

/// Keeps SIGHUP and SIGINT ignored if they were at startup, as under `nohup`; [`call`] would
/// otherwise handle them. Must run before any thread is spawned, so that all threads and nodes
/// inherit the signal mask.
pub(super) fn keep_ignored() {
    let kept = platform::ignored_signals(&[Signal::SIGHUP, Signal::SIGINT]);
    // Blocking cannot fail for a valid signal set.
    let _ = kept.thread_block();
}

/// Reaps child processes if this is PID 1 of a container, which inherits all orphans.
pub(crate) fn wait_for_children() {
    if std::process::id() != 1 {
        return;
    }
    let run = || loop {
        if wait(WaitOptions::empty()).is_err() {
            thread::park_timeout(CHILDREN_INTERVAL);
        }
    };
    // Without the thread, zombies only occupy entries in the process table.
    let _ = thread::Builder::new().name("children".into()).stack_size(STACK_BYTES).spawn(run);
}

/// Catches termination signals from now on. Call at most once per process.
pub(crate) fn watch() -> Result<Interrupt, Error> {
    watch_with_timeout(STOP_TIMEOUT)
}

/// Like [`watch`], for a command that may take up to `timeout` to stop.
pub(crate) fn watch_with_timeout(timeout: Duration) -> Result<Interrupt, Error> {
    watch_and(timeout, || {})
}

/// Like [`watch_with_timeout`], for a command that waits for file descriptors. A signal also sets
/// the latch.
pub(crate) fn watch_with_latch(timeout: Duration) -> Result<(Interrupt, Latch), Error> {
    let latch = Latch::new().map_err(|error| {
        Error::failed(
            CANNOT_WATCH,
            error.to_string(),
            "check the limit of open files (`ulimit -n`)",
        )
    })?;
    let shared = latch.clone();
    Ok((watch_and(timeout, move || shared.set())?, latch))
}

fn watch_and(timeout: Duration, then: impl Fn() + Send + 'static) -> Result<Interrupt, Error> {
    let seen = Arc::new(AtomicBool::new(false));
    let repeated = Arc::new(AtomicBool::new(false));
    let (sender, signals) = bounded(1);
    let interrupt = Interrupt { seen: Arc::clone(&seen), repeated: Arc::clone(&repeated), signals };

    let mut first_at = None;
    call(timeout, move || {
        let now = clock::monotonic();
        repeated
            .store(now.since(*first_at.get_or_insert(now)) > DUPLICATE_WINDOW, Ordering::SeqCst);
        seen.store(true, Ordering::SeqCst);
        let _ = sender.try_send(());
        then();
    })?;
    Ok(interrupt)
}

/// Runs `what` on a separate thread for each termination signal, and ends the process `timeout`
/// after the first. Call at most once per process.
pub(crate) fn call(
    timeout: Duration,
    mut what: impl FnMut() + Send + 'static,
) -> Result<(), Error> {
    let mut timeout = Some(timeout);
    let on_signal = move || {
        if let Some(timeout) = timeout.take() {
            stopping::begin(timeout);
        }
        what();
    };
    ctrlc::set_handler(on_signal).map_err(|error| {
        Error::failed(
            CANNOT_WATCH,
            error.to_string(),
            "check this user's thread limit (`ulimit -u`)",
        )
    })
}

/// Calls `wait` on a background thread until it returns false, and sends a message each time it
/// returns true. If the thread cannot be spawned, no message ever arrives.
pub(crate) fn notices(name: &str, mut wait: impl FnMut() -> bool + Send + 'static) -> Receiver<()> {
    let (sender, receiver) = bounded(1);
    let run = move || {
        while wait() {
            // One pending message is enough.
            let _ = sender.try_send(());
        }
        // Receivers would mistake a disconnect for a message.
        std::mem::forget(sender);
    };
    match thread::Builder::new().name(name.into()).stack_size(STACK_BYTES).spawn(run) {
        Ok(_) => receiver,
        Err(_) => never(),
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::os::fd::OwnedFd;
    use std::os::unix::net::UnixStream;
    use std::process::{Command, Stdio};

    use rustix::process::{getpid, kill_process};

    use super::*;

    /// The watchdog ends its process, so the test runs itself as a child with this variable set.
    const IS_CHILD: &str = "GOSSIP_TEST_STUCK";

    #[test]
    fn watchdog_ends_a_stuck_process() {
        if std::env::var_os(IS_CHILD).is_some() {
            let _interrupt = watch_with_timeout(Duration::from_millis(20)).unwrap();
            kill_process(getpid(), rustix::process::Signal::TERM).unwrap();
            // Without the watchdog, the child passes after this time and exits with 0.
            let _ = never::<()>().recv_timeout(Duration::from_secs(60));
            return;
        }
        for is_stderr_blocked in [false, true] {
            let (mut reader, mut writer) = UnixStream::pair().unwrap();
            writer.set_nonblocking(true).unwrap();
            while is_stderr_blocked && writer.write(&[0; 1024]).is_ok() {}
            writer.set_nonblocking(false).unwrap();
            let status = Command::new(std::env::current_exe().unwrap())
                .arg("tests::watchdog_ends_a_stuck_process")
                .env(IS_CHILD, "1")
                .stdout(Stdio::null())
                .stderr(OwnedFd::from(writer))
                .status();
            assert_eq!(status.unwrap().code(), Some(1), "blocked: {is_stderr_blocked}");
            let mut stderr = String::new();
            reader.read_to_string(&mut stderr).unwrap();
            assert_eq!(stderr.contains("error: "), !is_stderr_blocked);
        }
    }
}
