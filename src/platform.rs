//! What differs between operating systems.
//!
//! `linux` and `portable` have the same items. The feature `portable` selects the latter on Linux
//! too, so that it can be tested there. Its header compares the two.

use std::fs::{self, File};
use std::io::{self, Seek, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

pub(crate) mod atomic_file;
#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod linux;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
mod portable;
mod signal_probe;

#[cfg(all(target_os = "linux", not(feature = "portable")))]
pub(crate) use linux::*;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
pub(crate) use portable::*;

/// A shell command for advice in an error, as a literal.
#[cfg(target_os = "linux")]
macro_rules! tool {
    (list_tcp_ports) => {
        "ss -ltnp"
    };
    (list_ports) => {
        "ss -lunpt"
    };
    (list_addresses) => {
        "ip address"
    };
    (enable_loopback) => {
        "ip link set lo up"
    };
}
#[cfg(not(target_os = "linux"))]
macro_rules! tool {
    (list_tcp_ports) => {
        "lsof -nP -iTCP -sTCP:LISTEN"
    };
    (list_ports) => {
        "lsof -nP -i"
    };
    (list_addresses) => {
        "ifconfig"
    };
    (enable_loopback) => {
        "ifconfig lo0 up"
    };
}
pub(crate) use tool;

/// A process at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Process {
    pub(crate) state: State,
    /// The start time, in a unit that depends on the implementation.
    pub(crate) started: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Running,
    /// Suspended by a signal or a debugger.
    Stopped,
    /// A zombie.
    Exited,
}

/// A limit on processes and threads.
#[derive(Debug)]
pub(crate) struct TaskLimit {
    pub(crate) name: String,
    pub(crate) max: u64,
    pub(crate) used: u64,
}

/// How full a pipe is.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pipe {
    pub(crate) capacity_bytes: usize,
    pub(crate) unread_bytes: usize,
}

/// Whether there is certainly no process with this pid.
pub(crate) fn is_gone(pid: u32) -> bool {
    process(pid).is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// Identifies the current boot. The boot time would not do, because it moves with the clock.
pub(crate) fn boot_id() -> Option<String> {
    #[cfg(target_os = "macos")]
    let id = {
        use sysctl::{Ctl, Sysctl};
        Ctl::new("kern.bootsessionuuid").and_then(|id| id.value_string())
    };
    #[cfg(not(target_os = "macos"))]
    let id = fs::read_to_string("/proc/sys/kernel/random/boot_id");
    Some(id.ok()?.trim().to_owned())
}

/// The open descriptors of this process, including one that was only open to list them.
pub(crate) fn descriptors() -> io::Result<Vec<i32>> {
    let entries = fs::read_dir(DESCRIPTORS_DIRECTORY)?.flatten();
    Ok(entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect())
}

/// A file without a name that holds `bytes`, positioned at its start.
pub(crate) fn unnamed_file(bytes: &[u8]) -> io::Result<File> {
    let mut file = empty_unnamed_file()?;
    file.write_all(bytes)?;
    file.rewind()?;
    Ok(file)
}

/// Like [`File::sync_all`], for any descriptor.
pub(crate) fn sync(file: impl AsFd) -> Result<(), Errno> {
    // There, `fsync` leaves the data in the drive's cache.
    #[cfg(target_os = "macos")]
    match rustix::fs::fcntl_fullfsync(&file) {
        // Pipes, devices and some file systems lack it.
        Err(Errno::NOTSUP | Errno::NOTTY | Errno::NODEV | Errno::INVAL | Errno::BADF) => {}
        result => return result,
    }
    rustix::fs::fsync(file)
}

/// Makes the allocator keep a few megabytes of freed memory, so that a stream's next batch causes no page
/// faults. glibc keeps twice the largest block that it has mapped and freed; see `M_MMAP_THRESHOLD` in
/// mallopt(3).
pub(crate) fn keep_freed_memory() {
    drop(std::hint::black_box(Vec::<u8>::with_capacity(4 << 20)));
}

/// Implements [`await_readable`] with `poll`.
fn poll_readable<const N: usize>(sources: [BorrowedFd<'_>; N], timeout: Duration) -> [bool; N] {
    let mut polled = sources.map(|source| PollFd::from_borrowed_fd(source, PollFlags::IN));
    // After an error, nothing is marked as ready.
    let _ = poll(&mut polled, Timespec::try_from(timeout).ok().as_ref());
    polled.map(|source| !source.revents().is_empty())
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn unnamed_file_reads_back() {
        let mut file = unnamed_file(b"apple").unwrap();
        let mut text = String::new();
        file.read_to_string(&mut text).unwrap();
        assert_eq!(text, "apple");

        // gVisor counts one link for a memfd, although no path leads to it.
        let path = fs::read_link(format!("{DESCRIPTORS_DIRECTORY}/{}", file.as_raw_fd()));
        assert!(file.metadata().unwrap().nlink() == 0 || !path.unwrap().exists());
        assert!(descriptors().unwrap().contains(&file.as_raw_fd()));
    }

    #[test]
    fn data_and_the_end_are_readable() {
        let [(idle, _open), (full, mut writer), (ended, _)] = [(); 3].map(|()| io::pipe().unwrap());
        writer.write_all(b"apple").unwrap();
        assert_eq!(await_readable([idle.as_fd()], Duration::ZERO), [false]);
        assert_eq!(await_readable([idle.as_fd(), full.as_fd()], Duration::MAX), [false, true]);
        assert_eq!(await_readable([ended.as_fd(), idle.as_fd()], Duration::MAX), [true, false]);
    }

    #[test]
    fn describes_host() {
        assert!(boot_id().is_some_and(|id| id.len() == 36));
        assert!(host_name().is_some_and(|name| !name.is_empty()));
        assert!(available_memory_bytes().is_some_and(|bytes| bytes > 1 << 20));
    }
}
