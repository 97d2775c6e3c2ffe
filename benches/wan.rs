//! A wide-area link between two sites, emulated in user space because not every kernel has netem.
//!
//! The router of a star does not forward between the sites. A thread captures those packets there,
//! and sends them on when they are due. Both directions share one queue, so no packet overtakes
//! another, and jitter raises the mean delay with the packet rate.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, PipeReader, Read};
use std::net::SocketAddr;
use std::thread;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::Monotonic;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use socket2::Socket;

use crate::report::Outcome;
use crate::system;
use crate::testbed::{Path, Testbed, address};

const WANDER_LEVELS_PER_SECOND: f64 = 2.0;
/// The hosts set no IP options.
const IP_HEADER_BYTES: usize = 20;
const TCP: u8 = 6;
const UDP: u8 = 17;

/// The properties of the link, in each direction.
#[derive(Clone, Copy)]
pub(crate) struct Wan {
    pub(crate) delay: Duration,
    /// The most delay that is added at random to each packet.
    pub(crate) jitter: Duration,
    /// The most delay that is added as a continuous function of time.
    pub(crate) wander: Duration,
    /// Also applies within a site.
    pub(crate) loss_percent: u8,
}

impl Wan {
    /// Calls `measure` with a testbed that has the hosts after `last_near` behind the link.
    pub(crate) fn run<T>(
        self,
        hosts: u8,
        last_near: u8,
        measure: impl FnOnce(&Testbed) -> Outcome<T>,
    ) -> Outcome<T> {
        let path = Path { loss_percent: self.loss_percent, ..Path::CLEAN };
        let testbed = Testbed::star(hosts, path)?;
        let router = testbed.partition(last_near)?;
        let capture = router.enter(system::capture_socket)?;
        let raw = router.enter(system::raw_socket)?;
        let (stopped, running) = io::pipe()?;
        thread::scope(|scope| {
            let relay = || self.relay(&capture, &raw, &stopped, last_near);
            let relay = thread::Builder::new().name("wan".into()).spawn_scoped(scope, relay)?;
            let result = measure(&testbed);
            drop(running);
            relay.join().map_err(|_| "a thread panicked")??;
            result
        })
    }

    /// Relays packets between the sites until the other end of `stopped` is closed.
    fn relay(
        self,
        mut capture: &Socket,
        raw: &Socket,
        stopped: &PipeReader,
        last_near: u8,
    ) -> io::Result<()> {
        let hasher = RandomState::new();
        let random = |name, index: u64| hasher.hash_one((name, index)) as f64 / u64::MAX as f64;
        let start = clock::monotonic();
        let mut queue = VecDeque::<(Monotonic, SocketAddr, Vec<u8>)>::new();
        let mut buffer = [0; Path::CLEAN.mtu as usize];
        for index in 0.. {
            let wait = queue.front().map(|(due, ..)| due.since(clock::monotonic()));
            let wait = wait.and_then(|wait| Timespec::try_from(wait).ok());
            let mut fds =
                [PollFd::new(capture, PollFlags::IN), PollFd::new(stopped, PollFlags::IN)];
            rustix::io::retry_on_intr(|| poll(&mut fds, wait.as_ref()))?;
            let [has_packet, is_stopped] = fds.map(|fd| !fd.revents().is_empty());
            if is_stopped {
                break;
            }
            let now = clock::monotonic();
            while let Some((_, to, packet)) = queue.pop_front_if(|(due, ..)| *due <= now) {
                raw.send_to(&packet, &to.into())?;
            }
            if !has_packet {
                continue;
            }
            let length = capture.read(&mut buffer)?;
            // The last byte of an address is the number of its host.
            let [from, to] = [buffer[15], buffer[19]];
            let is_lost = 100.0 * random("loss", index) < f64::from(self.loss_percent);
            if is_lost || (from <= last_near) == (to <= last_near) {
                continue;
            }
            let phase = now.since(start).as_secs_f64() * WANDER_LEVELS_PER_SECOND;
            let [level, next] = [0, 1].map(|step| random("wander", phase as u64 + step));
            let wander = self.wander.mul_f64(level + (next - level) * phase.fract());
            let due = now + self.delay + self.jitter.mul_f64(random("jitter", index)) + wander;
            set_checksum(&mut buffer[..length]);
            queue.push_back((due, (address(to), 0).into(), buffer[..length].to_vec()));
        }
        Ok(())
    }
}

/// Computes the TCP or UDP checksum (RFC 1071), which a veth device leaves unfinished.
fn set_checksum(packet: &mut [u8]) {
    let protocol = packet[9];
    let at = match protocol {
        TCP => IP_HEADER_BYTES + 16,
        UDP => IP_HEADER_BYTES + 6,
        _ => return,
    };
    packet[at..at + 2].fill(0);
    // The pseudo-header is the protocol, the length, and the addresses that end the IP header.
    let mut sum = usize::from(protocol) + packet.len() - IP_HEADER_BYTES;
    for pair in packet[IP_HEADER_BYTES - 8..].chunks(2) {
        sum += usize::from(u16::from_be_bytes([pair[0], *pair.get(1).unwrap_or(&0)]));
    }
    packet[at..at + 2].copy_from_slice(&(!((sum % 0xffff) as u16)).to_be_bytes());
}
