//! Moves an authenticated connection from TCP to a Unix socket, which costs less and needs no tags.
//!
//! | From | Frame, on TCP | Meaning |
//! |---|---|---|
//! | Client | The request [`UNIX_SOCKET`](super::wire::names::UNIX_SOCKET) | |
//! | Node | A directory, or that it does not know the request | It listens there, for this client alone |
//! | Client | A `bool` | Whether it has connected |
//! | Node | A `bool` | Whether it has accepted. If so, both continue there |
//!
//! The directory is new, and only the node's user can enter it. That user has the key anyway, so
//! whoever connects needs no further proof. The node removes the directory before its last frame, and
//! never names it again, so nobody connects to one that a crash has left.
//!
//! Both ends stay on TCP if anything fails: the path is too long for a socket, the file system is
//! read-only, or the client is another user or behind a forwarded port.

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::time::Duration;

use rustix::process::geteuid;
use socket2::{Domain, SockAddr, Type};
use tempfile::TempDir;

use super::channel::Channel;
use super::fields::Fields;
use super::frame;
use super::socket::Socket;
use super::wire::Reply;
use crate::listener::timed;

/// The start of the directory's name, and the name of the socket in it.
const DIRECTORY_PREFIX: &str = ".socket-";
const FILE_NAME: &str = "gossip";

/// Answers the request, with a socket below `parent`. `timeout` applies to each read and write.
pub(super) fn offer(
    channel: &mut Channel,
    parent: Option<&Path>,
    timeout: Duration,
) -> io::Result<()> {
    let Some(Ok((directory, listener))) = parent.map(listen) else {
        return frame::write(channel, &Reply::Named(None));
    };
    let path = directory.path().to_string_lossy();
    frame::write(channel, &Reply::Named(Some(Fields::of(&path))))?;

    let has_connected: bool = frame::read(&mut timed(channel, timeout))?;
    let accepted = listener.accept().and_then(|(stream, _)| Socket::unix(stream, timeout));
    let socket = accepted.ok().filter(|_| has_connected);
    drop(directory);

    frame::write(channel, &socket.is_some())?;
    if let Some(socket) = socket {
        *channel = Channel::private(socket);
    }
    Ok(())
}

/// Continues after the node has named its `directory`.
pub(super) fn join(channel: &mut Channel, directory: &Path, timeout: Duration) -> io::Result<()> {
    let socket = connect(directory, timeout).ok();
    frame::write(channel, &socket.is_some())?;

    // Behind a forwarded port, the same path may lead to another program.
    let was_accepted: bool = frame::read(&mut timed(channel, timeout))?;
    if let Some(socket) = socket.filter(|_| was_accepted) {
        *channel = Channel::private(socket);
    }
    Ok(())
}

fn listen(parent: &Path) -> io::Result<(TempDir, UnixListener)> {
    // Whoever else can write to the parent could replace the directory.
    let metadata = fs::metadata(parent)?;
    if metadata.uid() != geteuid().as_raw() || metadata.mode() & 0o022 != 0 {
        return Err(ErrorKind::PermissionDenied.into());
    }

    let mut builder = tempfile::Builder::new();
    builder.prefix(DIRECTORY_PREFIX).permissions(Permissions::from_mode(0o700));
    let directory = builder.tempdir_in(parent)?;
    let listener = UnixListener::bind(directory.path().join(FILE_NAME))?;
    listener.set_nonblocking(true)?;
    Ok((directory, listener))
}

fn connect(directory: &Path, timeout: Duration) -> io::Result<Socket> {
    // This completes at once, unless the listener's queue is full.
    let socket = socket2::Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    socket.connect(&SockAddr::unix(directory.join(FILE_NAME))?)?;
    Socket::unix(OwnedFd::from(socket).into(), timeout)
}

#[cfg(test)]
mod tests;
