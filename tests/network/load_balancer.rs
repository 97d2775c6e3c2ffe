//! A seed that is a load balancer, such as an ordinary Kubernetes Service.

use std::collections::BTreeMap;
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use rustix::process::Signal;

use crate::follow::Background;
use crate::harness::{Lab, pause};

fn socket() -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_nonblocking(true).unwrap();
    socket
}

/// Passes each source's datagrams to one node, and the replies back. The flow from a node's own port
/// goes to its `partner`, and the others go to the nodes in turn.
fn balance(front: &UdpSocket, nodes: &[SocketAddr], partner: &[usize], is_done: &AtomicBool) {
    let mut flows = BTreeMap::new();
    let mut buffer = vec![0; 1 << 16];
    while !is_done.load(Ordering::Relaxed) {
        while let Ok((length, from)) = front.recv_from(&mut buffer) {
            // With a step of one, nodes that poll in turn could each keep their partner.
            let any = (flows.len() + flows.len() / 3) % nodes.len();
            let index = nodes.iter().position(|node| *node == from).map_or(any, |at| partner[at]);
            let (back, node) = flows.entry(from).or_insert_with(|| (socket(), nodes[index]));
            let _ = back.send_to(&buffer[..length], *node);
        }
        for (source, (back, _)) in &flows {
            while let Ok(length) = back.recv(&mut buffer) {
                let _ = front.send_to(&buffer[..length], source);
            }
        }
        pause(Duration::from_millis(2));
    }
}

/// Stops the balancer even if the test fails.
struct Done<'a>(&'a AtomicBool);

impl Drop for Done<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn forms_one_cluster(partner: &[usize]) {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let front = socket();
    let offsets = 1..=partner.len() as u16;
    let addr = |offset| SocketAddr::from(([127, 0, 0, 1], lab.ports_origin() + offset));
    let addrs = Vec::from_iter(offsets.clone().map(addr));

    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let _done = Done(&is_done);
        scope.spawn(|| balance(&front, &addrs, partner, &is_done));

        let options = format!("--events off --join {}", front.local_addr().unwrap());
        let start = |offset| Background::node(&lab, offset, &format!("{offset} {options}"));
        let nodes = Vec::from_iter(offsets.clone().map(start));
        for sender in offsets.clone() {
            lab.ok(&format!("send-message {sender} apple"));
        }
        for receiver in offsets {
            lab.until_messages(receiver.into(), partner.len());
        }
        for node in nodes {
            node.end(Signal::KILL);
        }
    });
}

#[test]
fn pairs_merge() {
    forms_one_cluster(&[1, 0, 3, 2]);
}

#[test]
fn nodes_that_reach_only_themselves_merge() {
    forms_one_cluster(&[0, 1, 2]);
}
