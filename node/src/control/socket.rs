//! The two transports of a control connection.

use std::io::{self, BufReader, IoSlice, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use socket2::SockRef;

/// The buffers that a Unix socket asks for, so that a request or a batch fits. They do not grow by
/// themselves as TCP's do, and have only 8 KiB on macOS.
const UNIX_BUFFER_BYTES: usize = 1 << 20;
/// The most parts of one write: `IOV_MAX` on Linux, macOS and the BSDs.
const PARTS_MAX: usize = 1_024;

#[derive(Debug)]
pub(super) enum Socket {
    Tcp(TcpStream),
    /// The buffer lets a short frame arrive with its length, in one system call.
    Unix(BufReader<UnixStream>),
}

impl Socket {
    /// Prepares a Unix socket, with `timeout` for each read and write.
    pub(super) fn unix(stream: UnixStream, timeout: Duration) -> io::Result<Self> {
        // On macOS, an accepted socket inherits this flag.
        stream.set_nonblocking(false)?;
        stream.set_read_timeout(Some(timeout))?;
        stream.set_write_timeout(Some(timeout))?;

        // Smaller buffers only cost speed.
        let _ = SockRef::from(&stream).set_send_buffer_size(UNIX_BUFFER_BYTES);
        let _ = SockRef::from(&stream).set_recv_buffer_size(UNIX_BUFFER_BYTES);
        Ok(Self::Unix(BufReader::new(stream)))
    }

    /// Whether bytes have arrived that `poll` no longer reports.
    pub(super) fn has_buffered(&self) -> bool {
        matches!(self, Self::Unix(stream) if !stream.buffer().is_empty())
    }

    pub(super) fn set_read_timeout(&self, timeout: Option<Duration>) -> io::Result<()> {
        SockRef::from(self).set_read_timeout(timeout)
    }

    pub(super) fn set_write_timeout(&self, timeout: Option<Duration>) -> io::Result<()> {
        SockRef::from(self).set_write_timeout(timeout)
    }

    pub(super) fn duplicate(&self) -> io::Result<OwnedFd> {
        self.as_fd().try_clone_to_owned()
    }

    pub(super) fn shutdown(&self, how: Shutdown) -> io::Result<()> {
        SockRef::from(self).shutdown(how)
    }
}

impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Tcp(stream) => stream.as_fd(),
            Self::Unix(stream) => stream.get_ref().as_fd(),
        }
    }
}

impl Read for Socket {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(stream) => stream.read(out),
            Self::Unix(stream) => stream.read(out),
        }
    }
}

impl Write for Socket {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(stream) => stream.write(data),
            Self::Unix(stream) => stream.get_mut().write(data),
        }
    }

    /// Unlike std's `writev`, this raises no `SIGPIPE` in the program that embeds the node.
    fn write_vectored(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        let parts = &parts[..parts.len().min(PARTS_MAX)];
        SockRef::from(&*self).send_vectored_with_flags(parts, nix::libc::MSG_NOSIGNAL)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
