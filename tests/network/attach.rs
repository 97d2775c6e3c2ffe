//! `attach-node`, with a node that is embedded in the test's own process.
//!
//! `attach-node` records a node that another program runs, so that other commands can reach it. A
//! client authenticates to a node's control port with a *token*, which is derived from the key. Any
//! process can take over the port of a stopped node, so the token must not be sent to a listener
//! that may not be the node.

use std::net::TcpListener;

use gossip_node::control::{Hello, Response, Token, frame};
use gossip_node::{Builder, Handle, NodeId, read_keys};
use rustix::process::Signal;

use crate::follow::{Background, parse};
use crate::harness::{Lab, Lines, TEST_TIMEOUT, finish, wait_for, wait_until};

/// Starts a node in this process, on the lab's first port.
fn embed(lab: &Lab, number: u32) -> Handle {
    let key = read_keys(lab.directory().join("my.key")).unwrap();
    let addr = ([127, 0, 0, 1], lab.ports_origin() + 1).into();
    let mut node = None;
    // The port may still be in use: a child process that another test is spawning inherits the
    // previous node's socket, and holds it until `exec`.
    wait_until("the port to be free", TEST_TIMEOUT, || {
        let builder = Builder::new(key.clone()).number(NodeId(number)).listen(addr).control_port();
        node = Some(builder.spawn().map_err(|error| error.to_string())?);
        Ok(())
    });
    node.unwrap()
}

/// Binds a non-blocking listener to a port, retrying until the port is free.
fn listen(port: u16) -> TcpListener {
    let mut listener = None;
    wait_until("the port to be free", TEST_TIMEOUT, || {
        listener = Some(TcpListener::bind(("127.0.0.1", port)).map_err(|it| it.to_string())?);
        Ok(())
    });
    listener.inspect(|it| it.set_nonblocking(true).unwrap()).unwrap()
}

/// Rejects a pending connection's handshake as an outdated node does, and returns the client's first
/// frame. Returns `None` if no connection is pending.
fn refuse_handshake(listener: &TcpListener) -> Option<Hello> {
    let (mut stream, _) = listener.accept().ok()?;
    stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    let hello = frame::read(&mut stream).unwrap();
    frame::write(&mut stream, &Response::NotAllowed).unwrap();
    Some(hello)
}

#[test]
fn inspects_embedded_node_across_restarts() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    lab.ok("new-key other.key");
    let line = format!("attach-node {} --key-file my.key", lab.ports_origin() + 1);
    let attach = || {
        let mut child = lab.command(&line).spawn().unwrap();
        let mut lines = Lines::of(child.stdout.take().unwrap());
        lines.next("the node to be attached");
        (child, lines)
    };

    // Attaching needs a running node and its key.
    lab.fails(&line);
    let node = embed(&lab, 7);
    assert!(lab.fails(&line.replace("my.key", "other.key")).contains("--key-file"));

    // Other commands work through the attachment.
    let (child, mut attached) = attach();
    assert_eq!(lab.json("status")["networks"][0]["up"], 1);
    assert_eq!(lab.record().nodes[0].process.pid, child.id());
    let mut follower = Background::follow(&lab, "local");
    let mut lines = follower.lines();
    node.send("cache", "before").unwrap();
    assert_eq!(parse(&lines.next("a message"))["text"], "before");

    // The attachment and the follower move on to the next node on the port.
    node.shutdown().unwrap();
    drop(node);
    let node = embed(&lab, 8);
    attached.next("the node to be attached again");
    lab.ok("send-message 8 after");
    assert_eq!(parse(&lines.next("a message"))["text"], "after");
    follower.end(Signal::INT);

    // Commands can detach the node, but never stop it.
    for command in ["kill-node 8", "pause-node 8"] {
        assert!(lab.fails(command).contains("another program"));
    }
    assert!(lab.ok("remove-node 8").contains("detached"));
    finish(child).ok("attach-node");
    let (child, _lines) = attach();
    assert!(lab.ok("stop-network").contains("detached"));
    finish(child).ok("attach-node");
    node.send("cache", "still running").unwrap();
}

/// The node stops and an impostor takes its port. `attach-node` keeps reconnecting, but must not
/// reveal the token, and must attach again once a real node is back.
#[test]
fn token_is_not_sent_to_another_listener_on_the_port() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let token = Token::of(read_keys(lab.directory().join("my.key")).unwrap().first());
    let (node, port) = (embed(&lab, 7), lab.ports_origin() + 1);
    let mut child = lab.command(&format!("attach-node {port} --key-file my.key")).spawn().unwrap();
    let mut attached = Lines::of(child.stdout.take().unwrap());
    attached.next("the node to be attached");
    node.shutdown().unwrap();
    drop(node);

    let (listener, mut hellos) = (listen(port), Vec::new());
    wait_until("three connections", TEST_TIMEOUT, || {
        hellos.extend(refuse_handshake(&listener));
        if hellos.len() < 3 { Err(format!("{} so far", hellos.len())) } else { Ok(()) }
    });
    assert!(hellos.iter().all(|hello| hello.token != token));
    drop(listener);

    let _node = embed(&lab, 8);
    attached.next("the node to be attached again");
    lab.ok("stop-network");
    finish(child).ok("attach-node");
}

#[test]
fn token_is_not_sent_to_a_program_that_refuses_the_handshake() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let token = Token::of(read_keys(lab.directory().join("my.key")).unwrap().first());
    let port = lab.ports_origin() + 1;
    let (listener, mut hellos) = (listen(port), Vec::new());

    let line = format!("attach-node {port} --key-file my.key");
    let mut command = lab.command(&line).spawn().unwrap();
    wait_for("the command to exit", || {
        hellos.extend(refuse_handshake(&listener));
        command.try_wait().unwrap().is_some()
    });

    assert_eq!(finish(command).code, Some(1));
    assert!(matches!(&hellos[..], [hello] if hello.token != token), "{hellos:?}");
}
