//! A socket for one poll of a seed. A load balancer takes its new port for a new flow.
//!
//! The loop blocks only on the node's own socket, and looks at this one when it is awake anyway. The
//! next poll wakes it at the latest.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use gossip_protocol::Monotonic;

use crate::addresses::{canonical, mapped};

/// The least time between two looks, each of which is a system call.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// How long a socket stays open without an answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// No answer is longer than its poll.
const ANSWER_BYTES_MAX: usize = 512;

#[derive(Debug, Default)]
pub(crate) struct FreshPort(Option<Poll>);

#[derive(Debug)]
struct Poll {
    socket: UdpSocket,
    sent_at: Monotonic,
    checked_at: Monotonic,
}

impl FreshPort {
    /// Sends `poll` from a new port on the IP address of `local`, and gives up the previous poll.
    pub(crate) fn send(
        &mut self,
        now: Monotonic,
        mut local: SocketAddr,
        seed: SocketAddr,
        poll: &[u8],
    ) -> io::Result<()> {
        local.set_port(0);
        // Whether `[::]` includes IPv4 depends on the system.
        if local.ip().is_unspecified() && seed.is_ipv4() {
            local.set_ip(Ipv4Addr::UNSPECIFIED.into());
        }

        let socket = UdpSocket::bind(local)?;
        socket.set_nonblocking(true)?;
        socket.send_to(poll, mapped(seed, &local))?;
        self.0 = Some(Poll { socket, sent_at: now, checked_at: now });
        Ok(())
    }

    /// Returns the answer and its source, if it has arrived.
    pub(crate) fn receive(&mut self, now: Monotonic) -> Option<(SocketAddr, Vec<u8>)> {
        let poll = self.0.as_mut().filter(|poll| now.since(poll.checked_at) >= CHECK_INTERVAL)?;
        poll.checked_at = now;

        let mut buffer = [0; ANSWER_BYTES_MAX];
        let received = poll.socket.recv_from(&mut buffer).ok();
        if received.is_some() || now.since(poll.sent_at) >= ANSWER_TIMEOUT {
            self.0 = None;
        }
        received.map(|(length, from)| (canonical(from), buffer[..length].to_vec()))
    }
}
