//! The implementation for Linux: `/proc`, pidfd, memfd and inotify.
//!
//! It also runs in gVisor (checked with Debian 13's `runsc`), which lacks some of these:
//!
//! - Without pidfd, a signal goes to the pid, immediately after the process's identity is checked.
//! - `/proc` does not show ignored signals, so they are found by running `/bin/sh`.
//! - The kernel's limits on processes are unknown, and are reported when a node cannot start.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStringExt;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use nix::spawn::PosixSpawnFlags;
use nix::sys::signal::SigSet;
use nix::sys::socket::getsockopt;
use nix::unistd::{self, getpgid, getsid};
use nix::{getsockopt_impl, libc, sockopt_impl};
use procfs::FromRead;
use procfs::process::Stat;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::fs::{FallocateFlags, MemfdFlags, fallocate, memfd_create, syncfs};
use rustix::io::{Errno, ReadWriteFlags, ioctl_fionread, pwritev2};
use rustix::pipe::{fcntl_getpipe_size, fcntl_setpipe_size};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open, pidfd_send_signal};

use super::{Pipe, Process, State, signal_probe};

mod cgroups;
mod fields;
mod memory;
mod ports;
mod task_limits;

use fields::Fields;
pub(crate) use memory::available_memory_bytes;
pub(crate) use ports::{tcp_port_holder, udp_port_holder};
pub(crate) use task_limits::task_limits;

pub(crate) const DESCRIPTORS_DIRECTORY: &str = "/proc/self/fd";

/// Makes a child the leader of a new session. nix has no name for this flag.
pub(crate) const SPAWN_SESSION: PosixSpawnFlags =
    PosixSpawnFlags::from_bits_retain(libc::POSIX_SPAWN_SETSID as libc::c_int);

/// Shell commands that kill the process groups of `$session`, except for its leader's. They search
/// again while they find new ones, up to `$searches` times. They need no other program, and skip a
/// `/proc` of another pid namespace.
///
/// In `stat`, the state, parent, group and session follow the name, which may span several lines.
pub(crate) const KILL_SESSION_SCRIPT: &str = r#"[ /proc/self -ef "/proc/$$" ] || exit
killed=" $session " known=
while [ "$killed" != "$known" ] && [ $((searches -= 1)) -ge 0 ]; do
  known=$killed
  for stat in /proc/[0-9]*/stat; do
    fields=
    while read -r line; do fields=${line##*) }; done < "$stat"
    set -- $fields
    [ "$4" = "$session" ] || continue
    case $killed in *" $3 "*) continue ;; esac
    kill -s KILL -- "-$3"
    killed="$killed$3 "
  done
done"#;

/// Holds a few dozen inotify events.
const EVENTS_BYTES: usize = 4_096;

/// Fails with `NotFound` if there is no such process. After any other error, the process may or may
/// not exist.
pub(crate) fn process(pid: u32) -> io::Result<Process> {
    match fs::read(format!("/proc/{pid}/stat")) {
        Ok(line) => parse_stat(&line).ok_or(io::ErrorKind::InvalidData.into()),
        // The process ended while its file was being read.
        Err(error) if Errno::from_io_error(&error) == Some(Errno::SRCH) => Err(Errno::NOENT.into()),
        Err(error) => Err(error),
    }
}

/// The start time is in clock ticks since the boot.
fn parse_stat(line: &[u8]) -> Option<Process> {
    let stat = Stat::from_read(line).ok()?;
    let state = match stat.state {
        // The main thread looks like a zombie as soon as it has ended, while another one may still
        // hold the process's sockets.
        'Z' if stat.num_threads > 1 => State::Running,
        'Z' | 'X' => State::Exited,
        'T' | 't' => State::Stopped,
        _ => State::Running,
    };
    Some(Process { state, started: stat.starttime })
}

/// The kernel's name for a process, of up to 15 bytes.
pub(crate) fn process_name(pid: u32) -> Option<String> {
    let name = fs::read(format!("/proc/{pid}/comm")).ok()?;
    Some(String::from_utf8_lossy(&name).trim_end().to_owned())
}

/// A process's arguments, including the program. Empty if they cannot be read.
pub(crate) fn process_arguments(pid: u32) -> Vec<OsString> {
    let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let words = line.split(|byte| *byte == 0).filter(|word| !word.is_empty());
    words.map(|word| OsString::from_vec(word.to_vec())).collect()
}

/// The process group of each process in a session, except for zombies.
pub(crate) fn session_groups(session: Pid) -> Vec<Pid> {
    // System calls decide, because `/proc` may belong to another pid namespace. These are nix's,
    // since rustix does not expect the 0 that stands for a session outside this namespace.
    let group_of = |pid: u32| {
        let id = Some(unistd::Pid::from_raw(pid.try_into().ok()?));
        let is_member = getsid(id).ok()?.as_raw() == session.as_raw_pid();
        if !is_member || process(pid).ok()?.state == State::Exited {
            return None;
        }
        Pid::from_raw(getpgid(id).ok()?.as_raw())
    };

    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| group_of(entry.file_name().to_str()?.parse().ok()?)).collect()
}

/// Sends a signal if `verify` succeeds.
///
/// The order matters: a pidfd opened first pins the process, so that what is proven of the pid
/// afterwards holds for the process that gets the signal.
pub(crate) fn signal_verified(
    pid: Pid,
    signal: Signal,
    verify: impl FnOnce() -> Result<(), Errno>,
) -> Result<(), Errno> {
    let pidfd = pidfd_open(pid, PidfdFlags::empty());
    verify()?;
    match pidfd {
        Ok(pidfd) => pidfd_send_signal(pidfd, signal),
        Err(Errno::SRCH) => Err(Errno::SRCH),
        Err(_) => kill_process(pid, signal),
    }
}

/// Those of `signals` that this process ignores.
pub(crate) fn ignored_signals(signals: &[nix::sys::signal::Signal]) -> SigSet {
    let status = Fields::read("/proc/self/status");
    let Some(ignored) = status.mask("SigIgn") else {
        return signal_probe::ignored_signals(signals);
    };
    signals.iter().copied().filter(|signal| ignored >> (*signal as u32 - 1) & 1 == 1).collect()
}

/// Identifies the pid namespace within this boot.
pub(crate) fn pid_namespace() -> String {
    fs::read_link("/proc/self/ns/pid").unwrap_or_default().display().to_string()
}

pub(crate) fn host_name() -> Option<String> {
    Some(fs::read_to_string("/proc/sys/kernel/hostname").ok()?.trim().to_owned())
}

/// Waits until a read from one of these would not block, and returns for which that holds. A signal may
/// end the wait early.
pub(crate) fn await_readable<const N: usize>(
    sources: [BorrowedFd<'_>; N],
    timeout: Duration,
) -> [bool; N] {
    super::poll_readable(sources, timeout)
}

/// Returns how full a pipe is, or `None` for any other descriptor.
pub(crate) fn pipe(descriptor: BorrowedFd<'_>) -> Option<Pipe> {
    let capacity_bytes = fcntl_getpipe_size(descriptor).ok()?;
    let unread_bytes = ioctl_fionread(descriptor).ok()?.try_into().ok()?;
    Some(Pipe { capacity_bytes, unread_bytes })
}

/// Returns an upper bound on the bytes that the peer of a Unix socket has yet to read, which is 0 once
/// it has read all. Returns `None` if the kernel does not say, as in gVisor, or the peer has gone.
pub(crate) fn socket_backlog_bytes(socket: BorrowedFd<'_>) -> Option<usize> {
    let memory = getsockopt(&socket, MemoryInfo).ok()?;
    // A peer that closes discards the backlog, so this check must come second.
    let has_peer =
        poll(&mut [PollFd::new(&socket, PollFlags::empty())], Some(&Timespec::default()));
    (has_peer == Ok(0)).then_some(memory[libc::SK_MEMINFO_WMEM_ALLOC as usize] as usize)
}

// The first fields of `SO_MEMINFO`. Neither rustix nor nix has this option, or `SIOCOUTQ`.
sockopt_impl!(MemoryInfo, GetOnly, libc::SOL_SOCKET, libc::SO_MEMINFO, [u32; 3]);

/// Writes as much as fits a pipe, without blocking or changing its flags. Returns `None` if nothing
/// fits, or the kernel cannot do that, as before Linux 6.4.
pub(crate) fn fill_pipe(descriptor: BorrowedFd<'_>, parts: &[io::IoSlice<'_>]) -> Option<usize> {
    const CURRENT_OFFSET: u64 = u64::MAX;
    // gVisor ignores the flags, and would block. Linux refuses those that it does not know.
    static HEEDS_FLAGS: LazyLock<bool> = LazyLock::new(|| {
        let unknown = ReadWriteFlags::from_bits_retain(1 << 30);
        io::pipe().is_ok_and(|(_reader, writer)| {
            pwritev2(writer, &[io::IoSlice::new(b"x")], CURRENT_OFFSET, unknown).is_err()
        })
    });

    if !*HEEDS_FLAGS {
        return None;
    }
    pwritev2(descriptor, parts, CURRENT_OFFSET, ReadWriteFlags::NOWAIT).ok()
}

/// Tries to raise a pipe's capacity to `bytes`, and otherwise as far as the system allows.
pub(crate) fn enlarge_pipe(descriptor: BorrowedFd<'_>, bytes: usize) {
    let Ok(capacity_bytes) = fcntl_getpipe_size(descriptor) else { return };
    let mut bytes = bytes.next_power_of_two();
    while bytes > capacity_bytes && fcntl_setpipe_size(descriptor, bytes).is_err() {
        bytes /= 2;
    }
}

pub(super) fn empty_unnamed_file() -> io::Result<File> {
    Ok(memfd_create("gossip", MemfdFlags::CLOEXEC)?.into())
}

/// Reserves disk space for a file's first `bytes`, without changing its length.
pub(crate) fn reserve_space(file: &File, bytes: u64) -> Result<(), Errno> {
    fallocate(file, FallocateFlags::KEEP_SIZE, 0, bytes)
}

/// Syncs the whole file system that `file` is on.
pub(crate) fn sync_file_system(file: &File) -> io::Result<()> {
    Ok(syncfs(file)?)
}

/// Watches a directory whose files are replaced by renaming.
#[derive(Debug)]
pub(crate) struct Watch(OwnedFd);

impl Watch {
    /// Watches the directory of `file`. `MFILE` and `NOSPC` mean the limits of inotify on instances
    /// and on watches.
    pub(crate) fn new(file: &Path) -> Result<Self, Errno> {
        let inotify = inotify::init(CreateFlags::CLOEXEC)?;
        let flags = WatchFlags::MOVED_TO | WatchFlags::ONLYDIR;
        inotify::add_watch(&inotify, file.parent().ok_or(Errno::NOENT)?, flags)?;
        Ok(Self(inotify))
    }

    /// Blocks until one or more changes occur. Returns `false` if the directory was removed.
    pub(crate) fn wait(&mut self) -> bool {
        let mut buffer = [MaybeUninit::uninit(); EVENTS_BYTES];
        let mut reader = inotify::Reader::new(&self.0, &mut buffer);
        loop {
            match reader.next() {
                Ok(event) if event.events().contains(ReadFlags::IGNORED) => return false,
                Ok(_) => {}
                Err(Errno::INTR) => continue,
                Err(_) => return false,
            }
            if reader.is_buffer_empty() {
                return true;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_a_name_with_parentheses() {
        let parse = |name_and_state: &[u8], threads: u32| {
            let numbers = format!(" 1 42 42 0 -1 4194304 1 2 3 4 5 6 7 8 20 0 {threads} 0 777");
            let rest = " 9".repeat(30);
            let line = [b"42 ", name_and_state, numbers.as_bytes(), rest.as_bytes()].concat();
            parse_stat(&line).map(|it| (it.state, it.started))
        };
        assert_eq!(parse(b"(a) b) R 9 (\xff) S", 1), Some((State::Running, 777)));
        // The main thread has ended, and one of the others has not.
        assert_eq!(parse(b"(a) Z", 2), Some((State::Running, 777)));
        assert_eq!(parse(b"(a) Z", 1), Some((State::Exited, 777)));
        assert_eq!(parse_stat(b"42 (cat) S 1 42"), None);
        assert_eq!(parse_stat(b""), None);
    }
}
