//! The implementation for systems other than Linux. `linux.rs` documents what the items promise.
//!
//! It is written for macOS, but has only been type-checked for it. The release check runs it on Linux
//! with the feature `portable`. Such a build is only for tests, and treats the networks of a normal
//! build as another machine's. On macOS, the tests that need namespaces, `/proc` or Linux tools are
//! compiled out or ignored; `scripts/test --all` runs the latter anyway, and they fail. The benchmarks
//! compile there, but need Linux to run.
//!
//! # Differences
//!
//! | | Linux | macOS |
//! |---|---|---|
//! | A process is identified by its pid and | its start time in clock ticks | its start time in seconds |
//! | A signal, after checking that and the `run-node` argument | goes through a pidfd | goes to the pid immediately afterwards |
//! | A node's configuration, and a handler's payload | memfd | An unlinked temporary file with mode 600 |
//! | A handler is killed with | Its session | Its process group |
//! | Changes to a network's record | inotify | Polled every 50 ms |
//! | Signals ignored at startup, as under `nohup` | Read from `/proc` | Found by running `/bin/sh` once |
//! | The process that has a busy port | Named in the error | Not named |
//! | Limits on processes | Checked before the first node starts | Reported when a node cannot start |
//! | A cursor passes a line in a pipe or socket | Once its reader has read again | Once more than that can hold has followed, or at `--count` or `--timeout` |
//! | Overwriting a picture on a full disk | Keeps the old one | May damage it |
//!
//! # What the code assumes about macOS
//!
//! This covers the node's crate too. Paths are in Apple's kernel, [xnu](https://github.com/apple-oss-distributions/xnu) 11417.101.15.
//!
//! | Fact | Source | Consequence |
//! |---|---|---|
//! | A UDP datagram must fit the send buffer, by default 9,216 bytes | `udp_sendspace` in `bsd/netinet/udp_usrreq.c` | Nodes request 4 MiB |
//! | A buffer above `kern.ipc.maxsockbuf` is reduced, or refused with `ENOBUFS` | `sbreserve` in `bsd/kern/uipc_socket2.c` | Nodes halve the request until it is granted |
//! | AirPlay Receiver listens on TCP port 7000 | [puma-dev 288](https://github.com/puma/puma-dev/issues/288) | `start-network` begins at 7001. If `run-node` cannot have its control port, the error names AirPlay |
//! | With `SO_REUSEADDR`, 127.0.0.1 can be bound beside a wildcard listener of the same user | `in_pcbbind` in `bsd/netinet/in_pcb.c` | The control port sets it, so it should usually coexist with AirPlay |
//! | Descriptors are limited by both `ulimit -n` and `kern.maxfilesperproc` | `bsd/kern/kern_resource.c` | Starting nodes stays within `ulimit -n`. Watching, polling and `open-network` raise it according to the number of nodes |
//! | A closed TCP connection holds one of 16,384 local ports for 30 s, which allows about 550 new ones a second | `TCPTV_MSL` in `bsd/netinet/tcp_timer.h` | Commands that poll keep their connections, unless descriptors are short or `control-connections-max` is below 16 |
//! | With `MSG_DONTWAIT`, a send fails with `EAGAIN` while another thread sends on the socket. The flag does not affect waiting for buffer space | `sosendcheck` in `bsd/kern/uipc_socket.c` | Nodes send without it |
//! | Since macOS 15, sending without the Local Network permission fails with `EHOSTUNREACH` | [dotnet/runtime 114450](https://github.com/dotnet/runtime/issues/114450) | The node's warning names the permission |
//! | sysinfo lists no processes if many start while it reads them | `get_proc_list` in sysinfo 0.40 | An empty listing is retried, and never means that a node has exited |
//! | The loopback interface is `lo0`, and its only IPv4 address is 127.0.0.1 | [dcrdex 2647](https://github.com/decred/dcrdex/issues/2647) | Local nodes differ only by port. Advice names `ifconfig` and `lsof` |
//! | `fsync` does not flush the drive's cache | `bsd/man/man2/fsync.2` | Data directories, key files and cursors use `F_FULLFSYNC` |
//! | Received `IP_PKTINFO` has `ipi_addr`, but no `ipi_spec_dst` | `ip_savecontrol` in `bsd/netinet/ip_input.c` | Nodes fall back on `ipi_addr` |
//! | A dual-stack socket reports IPv4 arrivals with `IPV6_PKTINFO`, but sends to IPv4 only with `IP_PKTINFO` | `ip6_savecontrol` in `bsd/netinet6/ip6_input.c`, `udp_check_pktinfo` in `bsd/netinet/udp_usrreq.c` | Replies to IPv4 peers use `IP_PKTINFO` on every system |
//! | `poll` reports a hangup only if asked, and returns `POLLNVAL` for devices such as `/dev/tty` | `poll_nocancel` in `bsd/kern/sys_generic.c`, `bsd/man/man2/poll.2` | `POLLNVAL` does not end a command. Writes to such a device block instead |
//! | `poll` does not report the end of a named FIFO | [golang/go 24164](https://github.com/golang/go/issues/24164) | Commands wait for input with `select` |
//! | `PIPE_BUF` is 512 bytes | `bsd/sys/syslimits.h` | Output to a pipe is written in pieces of that size |
//! | The boot time moves when the clock is set | `osfmk/kern/clock.c` | `kern.bootsessionuuid` identifies the boot |

use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use nix::spawn::PosixSpawnFlags;
use nix::sys::select::{FD_SETSIZE, FdSet, select};
use nix::sys::time::TimeVal;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};
use sysinfo::{ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System, UpdateKind};

pub(crate) use super::signal_probe::ignored_signals;
use super::{Pipe, Process, State, TaskLimit};

pub(crate) const DESCRIPTORS_DIRECTORY: &str = "/dev/fd";

/// Only a new process group, which can be signalled without a list of processes.
pub(crate) const SPAWN_SESSION: PosixSpawnFlags = PosixSpawnFlags::POSIX_SPAWN_SETPGROUP;

/// [`SPAWN_SESSION`] starts no session.
pub(crate) const KILL_SESSION_SCRIPT: &str = "";

/// How often a [`Watch`] checks for changes.
const WATCH_INTERVAL: Duration = Duration::from_millis(50);

/// The longest timeout that POSIX requires `select` to accept.
const SELECT_TIMEOUT_MAX: Duration = Duration::from_secs(31 * 86_400);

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

fn list(pids: &[sysinfo::Pid], details: ProcessRefreshKind) -> io::Result<System> {
    let mut system = System::new().map_err(io::Error::other)?;
    system.refresh_processes_specifics(ProcessesToUpdate::Some(pids), false, details);
    Ok(system)
}

/// Returns a listing that lacks `pid` only if there is no such process.
///
/// A listing reports no errors, and on macOS lists nothing if many processes start meanwhile. So an
/// absence counts only if the same listing has the current process.
fn list_reliably(
    pid: sysinfo::Pid,
    mut list: impl FnMut(&[sysinfo::Pid]) -> io::Result<System>,
) -> io::Result<System> {
    let mut pids = vec![pid, sysinfo::Pid::from_u32(std::process::id())];
    pids.dedup();
    for _ in 0..LIST_ATTEMPTS_MAX {
        let system = list(&pids)?;
        if !system.processes().is_empty() {
            return Ok(system);
        }
        thread::park_timeout(LIST_RETRY_DELAY);
    }
    Err(io::Error::other("the process table cannot be read"))
}

/// [`SPAWN_SESSION`] starts no session.
pub(crate) fn session_groups(_: Pid) -> Vec<Pid> {
    Vec::new()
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
    System::host_name().ok()
}

pub(crate) fn available_memory_bytes() -> Option<u64> {
    let mut system = System::new().ok()?;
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

/// Uses `select`, because `poll` misses the end of a FIFO, and calls `/dev/tty` readable at once.
pub(crate) fn await_readable<const N: usize>(
    sources: [BorrowedFd<'_>; N],
    timeout: Duration,
) -> [bool; N] {
    if sources.iter().any(|source| source.as_raw_fd() as usize >= FD_SETSIZE) {
        return super::poll_readable(sources, timeout);
    }

    let mut set = FdSet::new();
    sources.iter().for_each(|source| set.insert(*source));
    let timeout = timeout.min(SELECT_TIMEOUT_MAX);
    let mut timeout = TimeVal::new(timeout.as_secs() as _, timeout.subsec_micros() as _);
    let is_selected = select(None, &mut set, None, None, &mut timeout).is_ok();
    sources.map(|source| is_selected && set.contains(source))
}

/// A pipe does not reveal its capacity.
pub(crate) fn pipe(_: BorrowedFd<'_>) -> Option<Pipe> {
    None
}

/// Nor does a Unix socket reveal its backlog.
pub(crate) fn socket_backlog_bytes(_: BorrowedFd<'_>) -> Option<usize> {
    None
}

/// A write can avoid blocking only through a flag that other processes share.
pub(crate) fn fill_pipe(_: BorrowedFd<'_>, _: &[io::IoSlice<'_>]) -> Option<usize> {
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
                    Ok(System::new().unwrap())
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
