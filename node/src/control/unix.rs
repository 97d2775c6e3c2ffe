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
mod tests {
    use std::assert_matches;
    use std::net::{TcpListener, TcpStream};
    use std::path::PathBuf;
    use std::thread;

    use gossip_protocol::{Item, Key, StartAt};
    use socket2::SockRef;

    use super::*;
    use crate::Builder;
    use crate::control::{Client, FollowOptions, Token};

    const TIMEOUT: Duration = Duration::from_secs(60);

    /// It is in `/tmp`, because another temporary directory may be too long for a socket.
    fn parent(mode: u32) -> TempDir {
        let directory = tempfile::tempdir_in("/tmp").unwrap();
        fs::set_permissions(directory.path(), Permissions::from_mode(mode)).unwrap();
        directory
    }

    fn is_unix(socket: &impl std::os::fd::AsFd) -> bool {
        SockRef::from(socket).local_addr().unwrap().is_unix()
    }

    fn entries(directory: &Path) -> usize {
        fs::read_dir(directory).unwrap().count()
    }

    /// Sends and follows a message that exceeds every buffer. Returns whether the connection had moved.
    fn moves(parent: Option<&Path>) -> bool {
        let key = Key([1; 32]);
        let builder = Builder::new(key).listen(([127, 0, 0, 1], 0).into()).control_port();
        let node = parent.into_iter().fold(builder, Builder::control_socket_dir).spawn().unwrap();
        let connect = || Client::connect(node.local_addr(), &Token::of(&key), TIMEOUT).unwrap();

        let mut client = connect();
        client.prefer_unix_socket().unwrap();
        let payload = vec![7; 3 << 20];
        client.send(&payload, 1, &mut || true).unwrap();

        let mut follower =
            connect().follow(None, &StartAt::Beginning, FollowOptions::default()).unwrap();
        let item = (0..100).find_map(|_| follower.read().unwrap().items.pop());
        assert_matches!(item, Some(Item::Message(message)) if message.payload == payload);
        assert_eq!(is_unix(&follower.ask_ahead().unwrap()), is_unix(&client));

        // Batches that were asked for in advance come once each, and in order.
        for text in ["apple", "pear", "plum"] {
            client.send_texts(&[text], 1).unwrap();
            let items =
                (0..100).map(|_| follower.read().unwrap().items).find(|items| !items.is_empty());
            assert!(
                matches!(&items.unwrap()[..], [Item::Message(it)] if it.payload == text.as_bytes())
            );
        }
        is_unix(&client)
    }

    #[test]
    fn moves_and_leaves_no_file() {
        let parent = parent(0o755);
        assert!(moves(Some(parent.path())));
        assert_eq!(entries(parent.path()), 0);
    }

    #[test]
    fn socket_left_by_a_crash_is_not_used() {
        let parent = parent(0o700);
        let (directory, listener) = listen(parent.path()).unwrap();
        assert!(moves(Some(parent.path())));
        assert!(listener.accept().is_err());
        assert_eq!(directory.path().metadata().unwrap().mode() & 0o777, 0o700);
    }

    #[test]
    fn stays_on_tcp_without_a_usable_directory() {
        let shared = parent(0o770);
        let deep = parent(0o700);
        let long = deep.path().join("x".repeat(120));
        fs::create_dir(&long).unwrap();
        fs::set_permissions(&long, Permissions::from_mode(0o700)).unwrap();

        for parent in [None, Some(shared.path()), Some(&long), Some(&deep.path().join("missing"))] {
            assert!(!moves(parent), "{parent:?}");
        }
        assert_eq!(entries(shared.path()) + entries(&long), 0);
    }

    /// Runs the exchange with a client that sees `elsewhere` in place of the node's directory.
    fn stays_on_tcp_if_the_client_sees(elsewhere: &Path) {
        let parent = parent(0o700);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let mut client = Channel::new(Socket::Tcp(near), [1; 32], [2; 32]);
        let mut node = Channel::new(Socket::Tcp(listener.accept().unwrap().0), [2; 32], [1; 32]);

        thread::scope(|scope| {
            scope.spawn(|| offer(&mut node, Some(parent.path()), TIMEOUT).unwrap());
            assert_matches!(frame::read(&mut client).unwrap(), Reply::Named(Some(_)));
            join(&mut client, elsewhere, TIMEOUT).unwrap();
        });

        assert!(!is_unix(&client.socket) && !is_unix(&node.socket));
        frame::write(&mut client, &7_u8).unwrap();
        assert_eq!(frame::read::<u8>(&mut node).unwrap(), 7);
        assert_eq!(entries(parent.path()), 0);
    }

    #[test]
    fn forwarded_client_stays_on_tcp_even_if_another_program_has_the_path() {
        let parent = parent(0o700);
        let (directory, _other_program) = listen(parent.path()).unwrap();
        let missing: PathBuf = parent.path().join("missing");
        for elsewhere in [directory.path(), &missing] {
            stays_on_tcp_if_the_client_sees(elsewhere);
        }
    }
}
