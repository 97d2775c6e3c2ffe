//! The handshake between clients, nodes, and programs without the token.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::thread;

use super::*;
use crate::control::Request;
use crate::control::client::{Client, Error};

const TOKEN: Token = Token([1; 32]);
const OTHER: Token = Token([2; 32]);
const TIMEOUT: Duration = Duration::from_secs(60);

fn listener() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").unwrap()
}

fn accept(listener: &TcpListener) -> TcpStream {
    listener.accept().unwrap().0
}

/// Runs a client against `serve`, and checks that it leaves no further connection behind.
fn connect(listener: &TcpListener, token: Token, serve: impl FnOnce()) -> Result<(), Error> {
    let addr = listener.local_addr().unwrap();
    let result = thread::scope(|scope| {
        let client = scope.spawn(|| Client::connect(addr, &token, TIMEOUT).map(drop));
        serve();
        client.join().unwrap()
    });
    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err(), "the client connected again");
    listener.set_nonblocking(false).unwrap();
    result
}

/// Serves one connection as a node does, and returns the version if it is accepted.
fn serve_as_node(listener: &TcpListener, tokens: &[Token]) -> Option<u32> {
    let mut stream = accept(listener);
    let (mut channel, version) =
        Opening::read(&mut stream, tokens).unwrap().answer(stream).unwrap()?;
    frame::write(&mut channel, &Response::Done).unwrap();
    Some(version)
}

fn dial(listener: &TcpListener) -> TcpStream {
    TcpStream::connect(listener.local_addr().unwrap()).unwrap()
}

#[test]
fn accepts_any_token_of_the_node() {
    let listener = listener();
    for token in [TOKEN, OTHER] {
        let serve = || assert_eq!(serve_as_node(&listener, &[TOKEN, OTHER]), Some(wire::VERSION));
        connect(&listener, token, serve).unwrap();
    }
}

#[test]
fn wrong_key_causes_no_fallback() {
    let listener = listener();
    let result = connect(&listener, TOKEN, || assert_eq!(serve_as_node(&listener, &[OTHER]), None));
    assert!(matches!(result, Err(Error::NotAllowed(_))), "{result:?}");
}

#[test]
fn plain_token_is_refused() {
    let listener = listener();
    let mut stream = dial(&listener);
    frame::write(&mut stream, &Hello { version: 13, token: TOKEN }).unwrap();
    assert_eq!(serve_as_node(&listener, &[TOKEN]), None);
    assert_eq!(frame::read::<Response>(&mut stream).unwrap(), Response::OtherVersion(13));
}

#[test]
fn program_that_refuses_the_handshake_gets_no_token() {
    let listener = listener();
    let result = connect(&listener, TOKEN, || {
        let mut stream = accept(&listener);
        assert_ne!(frame::read::<Hello>(&mut stream).unwrap().token, TOKEN);
        frame::write(&mut stream, &Response::NotAllowed).unwrap();
        assert_eq!(frame::read::<Hello>(&mut stream).unwrap_err().kind(), ErrorKind::UnexpectedEof);
    });
    assert!(matches!(result, Err(Error::NotAllowed(_))), "{result:?}");
}

/// A program without the token echoes the client's opening as its proof. The client must
/// disconnect.
#[test]
fn sends_nothing_after_a_wrong_proof() {
    let listener = listener();
    let result = connect(&listener, TOKEN, || {
        let mut stream = accept(&listener);
        let opening: Hello = frame::read(&mut stream).unwrap();
        write_challenge(&mut stream, Some(([0; 16], opening.token.0))).unwrap();
        let next = frame::read::<Hello>(&mut stream);
        assert_eq!(next.unwrap_err().kind(), ErrorKind::UnexpectedEof);
    });
    assert!(matches!(result, Err(Error::Rubbish(_))), "{result:?}");
}

#[test]
fn opening_is_bound_to_its_connection() {
    let (first, second) = (listener(), listener());
    let (_, opening) = Transcript::begin(&dial(&first), TOKEN).unwrap();
    let mut stream = dial(&second);
    frame::write(&mut stream, &opening).unwrap();
    assert!(matches!(Opening::read(&mut accept(&second), &[TOKEN]), Ok(Opening::Forwarded(_))));
}

#[test]
fn opening_without_proof_is_rejected() {
    let listener = listener();
    let mut stream = dial(&listener);
    let (transcript, opening) = Transcript::begin(&stream, TOKEN).unwrap();
    // This proof is for a nonce that the node did not choose.
    let stale = Hello { version: 13, token: transcript.client_proof(&[0; 16], 13) };
    frame::write_all(&mut stream, &[opening, stale]).unwrap();
    assert_eq!(serve_as_node(&listener, &[TOKEN]), None);
}

/// Once the handshake is over, a forwarder sends a request of its own, or returns the node's first
/// record. It gains nothing by making the addresses look as if it were not there.
#[test]
fn forwarder_cannot_issue_requests() {
    let listener = listener();
    for (is_visible, reflects) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut client = dial(&listener);
        let (transcript, mut opening) = Transcript::begin(&client, TOKEN).unwrap();
        opening.token.0[NONCE_BYTES] ^= u8::from(is_visible);
        frame::write(&mut client, &opening).unwrap();
        thread::scope(|scope| {
            let node = scope.spawn(|| {
                let mut stream = accept(&listener);
                let opening = Opening::read(&mut stream, &[TOKEN]).unwrap();
                let (mut stream, _) = opening.answer(stream).unwrap().unwrap();
                frame::write(&mut stream, &Request::Stop).unwrap();
                frame::read::<Request>(&mut stream)
            });
            assert_eq!(frame::read::<Response>(&mut client).unwrap(), Response::Done);
            let (nonce, proof) = frame::read::<Challenge>(&mut client).unwrap().unwrap();
            let mut client = transcript.respond(client, nonce, proof, 13).unwrap();
            if reflects {
                let socket = socket2::SockRef::from(&client.socket);
                io::copy(&mut &*socket, &mut &*socket).unwrap();
            } else {
                frame::write_all(&mut client.socket, &[const { Request::Stop }; 8]).unwrap();
            }
            assert_eq!(node.join().unwrap().unwrap_err().kind(), ErrorKind::InvalidData);
        });
    }
}

#[test]
fn changing_the_mark_causes_no_downgrade() {
    let listener = listener();
    let mut stream = dial(&listener);
    let (_, mut opening) = Transcript::begin(&stream, TOKEN).unwrap();
    opening.token.0[MARK_START] ^= 1;
    frame::write(&mut stream, &opening).unwrap();
    assert!(matches!(Opening::read(&mut accept(&listener), &[TOKEN]), Ok(Opening::WrongTag)));
}

/// Computes the tag and both proofs independently, as the documentation specifies.
#[test]
fn hashes_match_docs() {
    let [client, node] = ["127.0.0.1:258", "[::1]:772"].map(|addr| addr.parse().unwrap());
    let transcript = Transcript { token: TOKEN, client_nonce: [5; 16] };
    let hash = |name: &str, input: &[u8]| {
        let key = blake3::derive_key(&format!("gossip-network 2026 control {name} v1"), &[1; 32]);
        *blake3::keyed_hash(&key, input).as_bytes()
    };

    // Each address is 16 bytes of IPv6, then the little-endian port (0x0102 and 0x0304).
    let addresses = [&[0; 10][..], &[255, 255, 127, 0, 0, 1, 2, 1], &[0; 15], &[1, 4, 3]].concat();
    let tag = hash("opening", &[&addresses[..], &[5; 16]].concat());
    assert_eq!(transcript.opening([client, node]).0[..], [&[5; 16], &tag[..16]].concat());

    // The client's proof covers the node's nonce and the little-endian protocol version.
    let input = [&[5; 16][..], &[6; 16], &[13, 0, 0, 0]].concat();
    assert_eq!(transcript.client_proof(&[6; 16], 13).0, hash("client", &input));

    let mark = hash("mark", &[&[5; 10][..], &[0; 6]].concat());
    assert_eq!(transcript.marked_nonce()[..], [&[5; 10], &mark[..6]].concat());
    for (context, name) in
        [(NODE_PROOF, "node"), (NODE_KEY, "node key"), (CLIENT_KEY, "client key")]
    {
        let expected = hash(name, &[[5; 16], [6; 16]].concat());
        assert_eq!(transcript.hash(context, &[&[6; 16]]), expected);
    }
}
