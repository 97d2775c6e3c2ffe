//! When a connection moves, and that it works in either case.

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
    assert!(matches!(item, Some(Item::Message(message)) if message.payload == payload));
    assert_eq!(is_unix(&follower), is_unix(&client));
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
        assert!(matches!(frame::read(&mut client).unwrap(), Reply::Named(Some(_))));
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
