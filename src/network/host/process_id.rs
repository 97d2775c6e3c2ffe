//! Identifies processes reliably, and signals them only after verifying their identity.
//!
//! Pids are reused, so a stale pid could get an unrelated process killed. The pid and the start
//! time together identify one process within a boot.

use std::ffi::OsString;
use std::fmt;
use std::io;

use gossip_protocol::Monotonic;
use rustix::io::Errno;
use rustix::process::{Pid, Signal};

use super::wait_until;
use crate::network::ProcessId;
use crate::platform::{self, Process, State};

/// A process that holds a port or lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The pid.
    pub pid: u32,
    /// The command name, as reported by the kernel.
    pub command: String,
}

impl Holder {
    /// The process with this pid, if it exists. The name is made safe to print.
    pub(in crate::network) fn of(pid: u32) -> Option<Self> {
        let name = platform::process_name(pid)?;
        let safe = |c: char| if c.is_control() { '?' } else { c };
        Some(Self { pid, command: name.chars().map(safe).collect() })
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "process {} ({})", self.pid, self.command)
    }
}

impl ProcessId {
    /// Identifies the current process.
    ///
    /// # Errors
    ///
    /// Fails if the process table cannot be read.
    pub fn current() -> io::Result<Self> {
        Self::of(std::process::id())
    }

    /// Identifies the process that currently has this pid.
    ///
    /// # Errors
    ///
    /// Fails if the process does not exist or the process table cannot be read.
    pub fn of(pid: u32) -> io::Result<Self> {
        Ok(Self { pid, started: platform::process(pid)?.started })
    }

    /// Whether the process exists. A zombie counts as exited. A process whose state cannot be read
    /// counts as alive, so that its record is kept.
    #[must_use]
    pub fn is_alive(&self) -> bool {
        self.exists().unwrap_or(true)
    }

    /// Whether the process is suspended by a signal.
    #[must_use]
    pub(crate) fn is_stopped(&self) -> bool {
        platform::process(self.pid).ok()
            == Some(Process { state: State::Stopped, started: self.started })
    }

    /// Waits until the process has stopped; false if it has not, or is gone, at the deadline.
    pub(in crate::network) fn wait_stopped(&self, deadline: Monotonic) -> bool {
        wait_until(deadline, || self.is_stopped() || !self.is_alive()) && self.is_stopped()
    }

    /// Sends a signal after verifying the process's identity. On error nothing was sent: the
    /// process has exited (ESRCH), permission was denied, or its identity could not be read.
    pub(in crate::network) fn signal(&self, signal: Signal) -> Result<(), Errno> {
        let number = i32::try_from(self.pid).ok();
        let pid = number.and_then(Pid::from_raw).ok_or(Errno::SRCH)?;
        // A record can be edited, or come from a backup: only a process that runs as a node is
        // signalled. Its start time is read last, so that a pid reused meanwhile is noticed.
        platform::signal_verified(pid, signal, || match (runs_a_node(self.pid), self.exists()) {
            (true, Ok(true)) => Ok(()),
            (_, Ok(false)) => Err(Errno::SRCH),
            (false, Ok(true)) if is_exiting(self.pid) => Err(Errno::SRCH),
            _ => Err(Errno::PERM),
        })
    }

    /// Waits until the process is gone; false if it is still there at the deadline.
    pub(in crate::network) fn wait_gone(&self, deadline: Monotonic) -> bool {
        wait_until(deadline, || !self.is_alive())
    }

    /// Whether the process exists. Fails if the process table cannot be read, for example if this
    /// process is out of file descriptors.
    fn exists(&self) -> io::Result<bool> {
        match platform::process(self.pid) {
            Ok(Process { state, started }) => Ok(started == self.started && state != State::Exited),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// On Linux, a process loses its arguments with its memory, a while before it has exited.
fn is_exiting(pid: u32) -> bool {
    cfg!(target_os = "linux") && platform::process_arguments(pid).is_empty()
}

/// Whether a process was started as `gossip run-node`.
fn runs_a_node(pid: u32) -> bool {
    role(pid) == Some("run-node")
}

/// Whether a process was started as `gossip attach-node`, and so stands in for another program's
/// node.
pub(crate) fn is_attachment(pid: u32) -> bool {
    role(pid) == Some("attach-node")
}

/// Whichever of `run-node` and `attach-node` comes first in a process's arguments.
fn role(pid: u32) -> Option<&'static str> {
    let role = |word: OsString| ["run-node", "attach-node"].into_iter().find(|role| word == *role);
    platform::process_arguments(pid).into_iter().find_map(role)
}

#[cfg(test)]
mod tests {
    use gossip_node::runtime::clock;

    use super::super::super::test_support::{Helper, soon};
    use super::*;

    #[test]
    fn never_signals_a_non_node_process() {
        let bystander = Helper::command(&mut std::process::Command::new("cat"));
        assert_eq!(bystander.process().signal(Signal::KILL), Err(Errno::PERM));
        assert!(bystander.process_is_alive());
    }

    #[test]
    fn identity_includes_the_start_time() {
        let me = ProcessId::current().unwrap();
        assert!(me.is_alive());
        let earlier = ProcessId { started: me.started - 1, ..me };
        assert!(!earlier.is_alive());
        // If the signal were sent, it would kill the test.
        assert_eq!(earlier.signal(Signal::KILL), Err(Errno::SRCH));
        assert!(earlier.wait_gone(soon()));
    }

    #[test]
    fn invalid_pids_count_as_exited() {
        for pid in [0, u32::MAX, i32::MAX as u32] {
            let process = ProcessId { pid, started: 1 };
            assert!(!process.is_alive(), "{pid}");
            assert_eq!(process.signal(Signal::KILL), Err(Errno::SRCH), "{pid}");
        }
    }

    #[test]
    fn zombie_counts_as_exited() {
        let helper = Helper::idle();
        let process = helper.process();
        assert!(process.is_alive());
        assert!(!process.wait_gone(clock::now().monotonic));
        assert_eq!(process.signal(Signal::KILL), Ok(()));
        assert!(process.wait_gone(soon()));
        assert!(!process.is_alive());
        assert_eq!(process.signal(Signal::KILL), Err(Errno::SRCH));
    }
}
