//! The implementation for systems other than Linux. `linux.rs` documents what the items promise.

use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use nix::sys::signal::SigSet;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};
use sysinfo::{ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System, UpdateKind};

use super::{Process, State, TaskLimit};

pub(super) const DESCRIPTORS_DIRECTORY: &str = "/dev/fd";

/// How often a [`Watch`] checks for changes.
const WATCH_INTERVAL: Duration = Duration::from_millis(50);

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
    let look = |pid| inspect(pid, ProcessRefreshKind::nothing().with_tasks(), describe);
    // sysinfo reports no errors. A process counts as gone only if this one can be read.
    look(pid).ok_or_else(|| match look(std::process::id()) {
        Some(_) => Errno::NOENT.into(),
        None => io::Error::other("the process table cannot be read"),
    })
}

pub(crate) fn process_name(pid: u32) -> Option<String> {
    inspect(pid, ProcessRefreshKind::nothing(), |it| it.name().to_string_lossy().into_owned())
}

pub(crate) fn process_arguments(pid: u32) -> Vec<OsString> {
    let details = ProcessRefreshKind::nothing().with_cmd(UpdateKind::Always);
    inspect(pid, details, |process| process.cmd().to_vec()).unwrap_or_default()
}

fn inspect<T>(
    pid: u32,
    details: ProcessRefreshKind,
    read: impl FnOnce(&sysinfo::Process) -> T,
) -> Option<T> {
    let (pid, mut system) = (sysinfo::Pid::from_u32(pid), System::new());
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), false, details);
    system.process(pid).map(read)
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

/// Querying `sigaction` takes unsafe code. Instead, a shell signals itself and prints what it
/// caught: it inherits the ignored signals, and POSIX forbids it to trap them.
pub(crate) fn ignored_signals(signals: &[nix::sys::signal::Signal]) -> SigSet {
    let script = r#"for n; do trap "echo $n" "$n"; kill "-$n" $$; done; exit 0"#;
    let number = |signal: &nix::sys::signal::Signal| (*signal as i32).to_string();
    let mut shell = Command::new("/bin/sh");
    shell.env_clear().args(["-c", script, "sh"]).args(signals.iter().map(number));
    let Some(output) = shell.output().ok().filter(|output| output.status.success()) else {
        return SigSet::empty();
    };
    let caught = String::from_utf8_lossy(&output.stdout);
    signals.iter().copied().filter(|it| !caught.lines().any(|line| line == number(it))).collect()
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
