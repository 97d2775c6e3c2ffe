//! The implementation for systems other than Linux. `linux.rs` documents what the items promise.

use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io;
use std::net::SocketAddr;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};
use sysinfo::{ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System, UpdateKind};

pub(crate) use super::signal_probe::ignored_signals;
use super::{Pipe, Process, State, TaskLimit};

pub(super) const DESCRIPTORS_DIRECTORY: &str = "/dev/fd";

/// How often a [`Watch`] checks for changes.
const WATCH_INTERVAL: Duration = Duration::from_millis(50);

/// How often to try to list processes, and the pause after a failure.
const LIST_ATTEMPTS_MAX: u32 = 20;
const LIST_RETRY_DELAY: Duration = Duration::from_millis(5);

/// The start time is in seconds since 1970. On macOS it is 0 for another user's process.
pub(crate) fn process(pid: u32) -> io::Result<Process> {
    let describe = |process: &sysinfo::Process| {
        let has_threads =
            process.tasks().is_some_and(|all| all.iter().any(|it| it.as_u32() != pid));
        let state = match process.status() {
            ProcessStatus::Zombie if !has_threads => State::Exited,
            ProcessStatus::Stop | ProcessStatus::Tracing => State::Stopped,
            _ => State::Running,
        };
        Process { state, started: process.start_time() }
    };
    inspect(pid, ProcessRefreshKind::nothing().with_tasks(), describe)
}

pub(crate) fn process_name(pid: u32) -> Option<String> {
    inspect(pid, ProcessRefreshKind::nothing(), |it| it.name().to_string_lossy().into_owned()).ok()
}

pub(crate) fn process_arguments(pid: u32) -> Vec<OsString> {
    let details = ProcessRefreshKind::nothing().with_cmd(UpdateKind::Always);
    inspect(pid, details, |process| process.cmd().to_vec()).unwrap_or_default()
}

fn inspect<T>(
    pid: u32,
    details: ProcessRefreshKind,
    read: impl FnOnce(&sysinfo::Process) -> T,
) -> io::Result<T> {
    let pid = sysinfo::Pid::from_u32(pid);
    let system = list_reliably(pid, |pids| list(pids, details))?;
    system.process(pid).map(read).ok_or(Errno::NOENT.into())
}

fn list(pids: &[sysinfo::Pid], details: ProcessRefreshKind) -> System {
    let mut system = System::new();
    system.refresh_processes_specifics(ProcessesToUpdate::Some(pids), false, details);
    system
}

/// Returns a listing that lacks `pid` only if there is no such process.
///
/// sysinfo reports no errors, and on macOS lists nothing if many processes start meanwhile. So an
/// absence counts only if the same listing has the current process.
fn list_reliably(
    pid: sysinfo::Pid,
    mut list: impl FnMut(&[sysinfo::Pid]) -> System,
) -> io::Result<System> {
    let mut pids = vec![pid, sysinfo::Pid::from_u32(std::process::id())];
    pids.dedup();
    for _ in 0..LIST_ATTEMPTS_MAX {
        let system = list(&pids);
        if !system.processes().is_empty() {
            return Ok(system);
        }
        thread::park_timeout(LIST_RETRY_DELAY);
    }
    Err(io::Error::other("the process table cannot be read"))
}

/// There is no pidfd to pin the process. The wrong process gets the signal only if the pid is
/// reused between the check and the signal.
pub(crate) fn signal_verified(
    pid: Pid,
    signal: Signal,
    verify: impl FnOnce() -> Result<(), Errno>,
) -> Result<(), Errno> {
    verify()?;
    kill_process(pid, signal)
}

/// There are no namespaces. On Linux this keeps the records of the two implementations apart, whose
/// start times have different units.
pub(crate) fn pid_namespace() -> String {
    "portable".to_owned()
}

pub(crate) fn host_name() -> Option<String> {
    System::host_name()
}

pub(crate) fn available_memory_bytes() -> Option<u64> {
    let mut system = System::new();
    system.refresh_memory();
    (system.available_memory() > 0).then(|| system.available_memory() + system.free_swap())
}

/// No limits are known in advance. Spawning fails when one is reached.
pub(crate) fn task_limits() -> Vec<TaskLimit> {
    Vec::new()
}

pub(crate) fn udp_port_holder(_: SocketAddr) -> Option<u32> {
    None
}

pub(crate) fn tcp_port_holder(_: SocketAddr) -> Option<u32> {
    None
}

/// A pipe does not reveal its capacity.
pub(crate) fn pipe(_: BorrowedFd<'_>) -> Option<Pipe> {
    None
}

/// A pipe's capacity is fixed.
pub(crate) fn enlarge_pipe(_: BorrowedFd<'_>, _: usize) {}

/// Only the owner can open it in the moment before it is unlinked.
pub(super) fn empty_unnamed_file() -> io::Result<File> {
    tempfile::tempfile()
}

/// rustix's `fallocate` for macOS would truncate the file.
pub(crate) fn reserve_space(_: &File, _: u64) -> Result<(), Errno> {
    Err(Errno::NOTSUP)
}

pub(crate) fn sync_file_system(file: &File) -> io::Result<()> {
    rustix::fs::sync();
    // This also flushes the drive's cache.
    Ok(super::sync(file)?)
}

/// Polls a file and its directory.
#[derive(Debug)]
pub(crate) struct Watch {
    file: PathBuf,
    directory: Version,
    seen: Option<Version>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Version {
    inode: u64,
    modified: (i64, i64),
}

impl From<Metadata> for Version {
    fn from(found: Metadata) -> Self {
        Self { inode: found.ino(), modified: (found.mtime(), found.mtime_nsec()) }
    }
}

impl Watch {
    pub(crate) fn new(file: &Path) -> Result<Self, Errno> {
        let directory = fs::metadata(file.parent().ok_or(Errno::NOENT)?)
            .map_err(|error| Errno::from_io_error(&error).unwrap_or(Errno::IO))?;
        let seen = fs::metadata(file).ok().map(Version::from);
        Ok(Self { file: file.into(), directory: directory.into(), seen })
    }

    pub(crate) fn wait(&mut self) -> bool {
        while let Ok(now) = Self::new(&self.file)
            && now.directory.inode == self.directory.inode
        {
            // Without the file, the directory is probably being removed.
            if now.seen.is_some() && (now.directory, now.seen) != (self.directory, self.seen) {
                *self = now;
                return true;
            }
            thread::park_timeout(WATCH_INTERVAL);
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_listing_does_not_mean_gone() {
        let exists = |pid, failures| {
            let (pid, mut attempts) = (sysinfo::Pid::from_u32(pid), 0);
            let system = list_reliably(pid, |pids| {
                attempts += 1;
                if attempts > failures {
                    list(pids, ProcessRefreshKind::nothing())
                } else {
                    System::new()
                }
            });
            system.map(|system| system.process(pid).is_some()).map_err(|error| error.kind())
        };
        let parent = std::os::unix::process::parent_id();
        assert_eq!(exists(parent, 3), Ok(true));
        assert_eq!(exists(i32::MAX as u32, 3), Ok(false));
        assert_eq!(exists(parent, u32::MAX), Err(io::ErrorKind::Other));
    }
}
