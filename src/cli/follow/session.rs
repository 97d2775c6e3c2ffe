//! The processes of one run of a handler.
//!
//! The handler's shell leads a new session. A process group would not do, because programs such as
//! `timeout` start their own. Only `setsid` leaves a session. On systems other than Linux, the
//! shell leads a process group instead.

use std::collections::BTreeMap;
use std::ffi::{CString, OsString};
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::thread;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::Monotonic;
use nix::libc::{STDERR_FILENO, STDIN_FILENO, STDOUT_FILENO};
use nix::spawn::{PosixSpawnAttr, PosixSpawnFileActions, PosixSpawnFlags, posix_spawn};
use nix::sys::signal::Signal::SIGPIPE;
use rustix::io::retry_on_intr;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, WaitOptions, kill_process, kill_process_group, waitid,
    waitpid,
};

use crate::platform;

/// The time between SIGTERM and SIGKILL.
const TERM_TIMEOUT: Duration = Duration::from_secs(1);
/// The bounds of the time between two checks for an exit.
const POLL_MIN: Duration = Duration::from_micros(200);
const POLL_MAX: Duration = Duration::from_millis(20);
/// How often to search for process groups that began during the previous search.
pub(super) const SEARCHES_MAX: u32 = 10;

/// Where a handler's stdout goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stdout {
    Inherited,
    ToStderr,
}

/// Until [`Session::wait`] reaps the shell, its pid cannot be reused, and so names only this session.
#[derive(Debug)]
pub(super) struct Session {
    shell: Pid,
}

impl Session {
    /// Runs `script` with `sh -c`. std's `Command` cannot start a session without unsafe code.
    pub(super) fn spawn(
        script: &str,
        environment: &BTreeMap<OsString, OsString>,
        stdin: BorrowedFd<'_>,
        stdout: Stdout,
    ) -> io::Result<Self> {
        let script = CString::new(script)?;
        let variables = environment
            .iter()
            .map(|(name, value)| CString::new([name.as_bytes(), b"=", value.as_bytes()].concat()));
        let variables = variables.collect::<Result<Vec<_>, _>>()?;

        let mut files = PosixSpawnFileActions::init()?;
        files.add_dup2(stdin.as_raw_fd(), STDIN_FILENO)?;
        if stdout == Stdout::ToStderr {
            files.add_dup2(STDERR_FILENO, STDOUT_FILENO)?;
        }

        // Rust programs ignore SIGPIPE, which the shell would inherit.
        let mut attributes = PosixSpawnAttr::init()?;
        attributes.set_sigdefault(&SIGPIPE.into())?;
        attributes.set_flags(platform::SPAWN_SESSION | PosixSpawnFlags::POSIX_SPAWN_SETSIGDEF)?;

        let arguments = [c"/bin/sh", c"-c", &script];
        let shell = posix_spawn(arguments[0], &files, &attributes, &arguments, &variables)?;
        Ok(Self { shell: Pid::from_raw(shell.as_raw()).expect("a child's pid is positive") })
    }

    /// Returns whether the shell exits before the deadline, and before `gives_up` holds.
    pub(super) fn exits(&self, deadline: Monotonic, gives_up: impl Fn() -> bool) -> bool {
        poll(deadline, || self.has_shell_exited() || gives_up());
        self.has_shell_exited()
    }

    /// Sends SIGTERM to all processes, and SIGKILL to those that have not exited soon afterwards.
    pub(super) fn end(&self) {
        self.signal(Signal::TERM);
        let is_empty =
            || self.has_shell_exited() && platform::session_groups(self.shell).is_empty();
        poll(clock::monotonic() + TERM_TIMEOUT, is_empty);

        self.signal(Signal::KILL);
        // If it leads no session, the shell may have left its group.
        let _ = kill_process(self.shell, Signal::KILL);
    }

    /// Reaps the shell.
    pub(super) fn wait(self) -> io::Result<ExitStatus> {
        let exited = retry_on_intr(|| waitpid(Some(self.shell), WaitOptions::empty()))?;
        let (_, status) = exited.ok_or(io::ErrorKind::WouldBlock)?;
        Ok(ExitStatus::from_raw(status.as_raw()))
    }

    fn has_shell_exited(&self) -> bool {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        !matches!(waitid(WaitId::Pid(self.shell), options), Ok(None))
    }

    /// Signals each process group once. Unlike a list of pids, a group misses no concurrent fork.
    fn signal(&self, signal: Signal) {
        let _ = kill_process_group(self.shell, signal);
        let mut signalled = vec![self.shell];

        for _ in 0..SEARCHES_MAX {
            let known = signalled.len();
            for group in platform::session_groups(self.shell) {
                if !signalled.contains(&group) {
                    let _ = kill_process_group(group, signal);
                    signalled.push(group);
                }
            }
            if signalled.len() == known {
                return;
            }
        }
    }
}

/// Waits until `is_done` holds, or the deadline has passed.
fn poll(deadline: Monotonic, is_done: impl Fn() -> bool) {
    let began = clock::monotonic();
    while !is_done() && clock::monotonic() < deadline {
        thread::park_timeout((clock::monotonic().since(began) / 8).clamp(POLL_MIN, POLL_MAX));
    }
}
