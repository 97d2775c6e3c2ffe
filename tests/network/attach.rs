//! `attach-node`, with a node that is embedded in the test's own process.

use std::net::TcpListener;

use gossip_node::control::{Hello, Response, Token, frame};
use gossip_node::{Builder, Handle, NodeId, read_keys};
use rustix::process::Signal;

use crate::follow::{Background, parse};
use crate::harness::{Lab, Lines, TEST_TIMEOUT, finish, wait_until};

/// Starts a node in this process, on the lab's first port.
fn embed(lab: &Lab, number: u32) -> Handle {
    let key = read_keys(lab.directory().join("my.key")).unwrap();
    let addr = ([127, 0, 0, 1], lab.ports_origin() + 1).into();
    let mut node = None;
    // Retry: a child that another test is spawning holds the previous node's socket until `exec`.
    wait_until("the port to be free", TEST_TIMEOUT, || {
        let builder = Builder::new(key.clone()).number(NodeId(number)).listen(addr).control_port();
        node = Some(builder.spawn().map_err(|error| error.to_string())?);
        Ok(())
    });
    node.unwrap()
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
    lab.fails(&line);
    let node = embed(&lab, 7);
    assert!(lab.fails(&line.replace("my.key", "other.key")).contains("--key-file"));

    let (child, mut attached) = attach();
    assert_eq!(lab.json("status")["networks"][0]["up"], 1);
    assert_eq!(lab.record().nodes[0].process.pid, child.id());
    let mut follower = Background::follow(&lab, "local");
    let mut lines = follower.lines();
    node.send("cache", "before").unwrap();
    assert_eq!(parse(&lines.next("a message"))["text"], "before");
    node.shutdown().unwrap();
    drop(node);
    let node = embed(&lab, 8);
    attached.next("the node to be attached again");
    lab.ok("send-message 8 after");
    assert_eq!(parse(&lines.next("a message"))["text"], "after");
    follower.end(Signal::INT);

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

#[test]
fn withholds_token_from_the_next_listener() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let token = Token::of(read_keys(lab.directory().join("my.key")).unwrap().first());
    let (node, port) = (embed(&lab, 7), lab.ports_origin() + 1);
    let mut child = lab.command(&format!("attach-node {port} --key-file my.key")).spawn().unwrap();
    let mut attached = Lines::of(child.stdout.take().unwrap());
    attached.next("the node to be attached");
    node.shutdown().unwrap();
    drop(node);

    let mut listener = None;
    wait_until("the port to be free", TEST_TIMEOUT, || {
        listener = Some(TcpListener::bind(("127.0.0.1", port)).map_err(|it| it.to_string())?);
        Ok(())
    });
    let (listener, mut hellos) = (listener.unwrap(), Vec::new());
    listener.set_nonblocking(true).unwrap();
    wait_until("three connections", TEST_TIMEOUT, || {
        let (mut stream, _) = listener.accept().map_err(|error| error.to_string())?;
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        hellos.push(frame::read::<Hello>(&mut stream).unwrap());
        // This is how release 0.1.1 answers the handshake.
        frame::write(&mut stream, &Response::NotAllowed).unwrap();
        if hellos.len() < 3 { Err(format!("{} so far", hellos.len())) } else { Ok(()) }
    });
    assert!(hellos.iter().all(|hello| hello.token != token));
    drop(listener);

    let _node = embed(&lab, 8);
    attached.next("the node to be attached again");
    lab.ok("stop-network");
    finish(child).ok("attach-node");
}
