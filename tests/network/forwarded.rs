//! Commands reach a node through a forwarded port, as with `ssh -L`.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, thread};

use gossip_node::control::Token;
use gossip_node::{Builder, read_keys};

use crate::harness::{self, Lab, Lines, finish};

static IS_DONE: AtomicBool = AtomicBool::new(false);

/// Forwards connections until [`IS_DONE`], and returns all that they carried.
fn forward(listener: &TcpListener, node: SocketAddr) -> Vec<u8> {
    thread::scope(|scope| {
        let mut copies = Vec::new();
        for near in listener.incoming().take_while(|_| !IS_DONE.load(Ordering::SeqCst)) {
            let (near, far) = (near.unwrap(), harness::connect(node).unwrap());
            for (from, to) in [(near.try_clone().unwrap(), far.try_clone().unwrap()), (far, near)] {
                copies.push(scope.spawn(|| copy(from, to)));
            }
        }
        copies.into_iter().flat_map(|copy| copy.join().unwrap()).collect()
    })
}

fn copy(mut from: TcpStream, mut to: TcpStream) -> Vec<u8> {
    let (mut carried, mut buffer) = (Vec::new(), [0; 4096]);
    while let Ok(count @ 1..) = from.read(&mut buffer)
        && to.write_all(&buffer[..count]).is_ok()
    {
        carried.extend_from_slice(&buffer[..count]);
    }
    let _ = to.shutdown(Shutdown::Both);
    carried
}

#[test]
fn commands_work_without_sending_the_token() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let keys = read_keys(lab.directory().join("my.key")).unwrap();
    let far = SocketAddr::from(([127, 0, 0, 1], lab.ports_origin() + 1));
    let _node = Builder::new(keys.clone()).listen(far).control_port().spawn().unwrap();
    let listener = TcpListener::bind(lab.spare_addr(0)).unwrap();
    let near = listener.local_addr().unwrap();
    let forwarder = thread::Builder::new().spawn(move || forward(&listener, far)).unwrap();

    let line = format!("attach-node {} --key-file my.key", near.port());
    let mut child = lab.command(&line).spawn().unwrap();
    let mut lines = Lines::of(child.stdout.take().unwrap());
    lines.next("the node to be attached");
    lab.ok("send-message local apple");
    assert_eq!(lab.json("follow-messages local --count 1")["text"], "apple");
    assert_eq!(lab.json("list-members")["complete"], true);
    let large = "large".repeat(50_000);
    fs::write(lab.directory().join("large"), &large).unwrap();
    let id = lab.ok("send-message local --file large");
    assert!(lab.ok(&format!("get-messages local --id {} --output -", id.trim())) == large);
    lab.ok("stop-network");
    finish(child).ok("attach-node");

    IS_DONE.store(true, Ordering::SeqCst);
    // This wakes the forwarder.
    let _ = harness::connect(near);
    let (carried, token) = (forwarder.join().unwrap(), Token::of(keys.first()));
    let has = |part: &[u8]| carried.windows(part.len()).any(|window| window == part);
    assert!(has(b"apple") && !has(&gossip_protocol::codec::encode(&token)));
}
