//! Segmentation and receive offload (`UDP_SEGMENT` and `UDP_GRO`), which only Linux has.
//!
//! A *burst* is consecutive datagrams to or from one address, which pass through the kernel as one.
//! All have the same size, except that the last may be shorter. On the wire they are separate.
//!
//! Some drivers refuse bursts, and others accept and lose them. Either way, datagrams go one by one
//! for a while. Loss may have other causes, so it affects only the address that has it.

use std::collections::BTreeMap;
use std::io::IoSlice;
use std::net::SocketAddr;
use std::time::Duration;

use gossip_protocol::Monotonic;
use rustix::io::Errno;

pub(super) use system::{enable, segment_message, segment_size};

/// The kernel's limits on one send.
const BURST_DATAGRAMS_MAX: usize = 64;
const BURST_BYTES_MAX: usize = 65_000;
/// Larger datagrams may need IP fragments, which a burst cannot have.
const SEGMENT_BYTES_MAX: usize = 1_200;
/// How long datagrams go one by one after the system has refused a burst, or after lasting loss.
const RETRY_AFTER: Duration = Duration::from_secs(10);
/// That time doubles up to this if the loss returns with the bursts.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(160);
/// This many bursts without lasting loss show that they arrive.
const TRIAL_BURSTS: u32 = 1_000;
/// The most addresses with a fallback. Beyond that, the one that ends first is dropped.
const FALLBACKS_MAX: usize = 1_024;

/// Groups outgoing datagrams into bursts.
#[derive(Debug, Default)]
pub(super) struct Offload {
    pub(super) is_on: bool,
    refused_until: Monotonic,
    fallbacks: BTreeMap<SocketAddr, Fallback>,
}

/// The latest period without bursts to an address.
#[derive(Debug)]
struct Fallback {
    until: Monotonic,
    duration: Duration,
    bursts_since: u32,
}

impl Offload {
    /// Suspends bursts to an address. Returns whether they were allowed until now.
    pub(super) fn on_lasting_loss(&mut self, now: Monotonic, to: SocketAddr) -> bool {
        if !self.allows(now, to) {
            return false;
        }
        let recent = self.fallbacks.remove(&to).filter(|last| last.bursts_since < TRIAL_BURSTS);
        let duration = recent.map_or(RETRY_AFTER, |last| (last.duration * 2).min(RETRY_AFTER_MAX));
        if self.fallbacks.len() == FALLBACKS_MAX
            && let Some((&first, _)) = self.fallbacks.iter().min_by_key(|(_, other)| other.until)
        {
            self.fallbacks.remove(&first);
        }
        self.fallbacks.insert(to, Fallback { until: now + duration, duration, bursts_since: 0 });
        tracing::info!(%to, ?duration, "sending without offload after heavy loss");
        true
    }

    /// Passes each burst or single datagram to `send`, and each datagram's error to `on_lost`.
    pub(super) fn send<'a>(
        &mut self,
        now: Monotonic,
        datagrams: impl Iterator<Item = (SocketAddr, &'a [u8])>,
        mut send: impl FnMut(SocketAddr, &[IoSlice<'a>]) -> Result<(), Errno>,
        mut on_lost: impl FnMut(SocketAddr, Errno),
    ) {
        let mut datagrams = datagrams.peekable();
        let mut burst = Vec::new();
        while let Some((to, first)) = datagrams.next() {
            let follows = |(next, bytes): &(_, &[u8])| *next == to && bytes.len() <= first.len();
            let fits = (1..=SEGMENT_BYTES_MAX).contains(&first.len());
            if !(fits && datagrams.peek().is_some_and(follows) && self.allows(now, to)) {
                send(to, &[IoSlice::new(first)]).unwrap_or_else(|error| on_lost(to, error));
                continue;
            }

            if let Some(fallback) = self.fallbacks.get_mut(&to) {
                fallback.bursts_since = fallback.bursts_since.saturating_add(1);
            }
            burst.clear();
            burst.push(IoSlice::new(first));
            while burst.len() < BURST_DATAGRAMS_MAX.min(BURST_BYTES_MAX / first.len())
                && burst[burst.len() - 1].len() == first.len()
                && let Some((_, bytes)) = datagrams.next_if(follows)
            {
                burst.push(IoSlice::new(bytes));
            }

            // Drivers, tunnels and small MTUs refuse with different errors, so any leads to a retry.
            let Err(refusal) = send(to, &burst) else { continue };
            for datagram in burst.chunks(1) {
                match send(to, datagram) {
                    Ok(()) if matches!(refusal, Errno::AGAIN | Errno::NOBUFS) => {}
                    Ok(()) => self.refused_until = now + RETRY_AFTER,
                    Err(error) => on_lost(to, error),
                }
            }
        }
    }

    /// Loopback takes large datagrams instead, which a capture shows as they are.
    fn allows(&self, now: Monotonic, to: SocketAddr) -> bool {
        self.is_on
            && self.refused_until <= now
            && self.fallbacks.get(&to).is_none_or(|fallback| fallback.until <= now)
            && !to.ip().to_canonical().is_loopback()
    }
}

#[cfg(target_os = "linux")]
mod system {
    use std::net::UdpSocket;

    use nix::sys::socket::{ControlMessage, ControlMessageOwned, getsockopt, setsockopt, sockopt};

    /// Turns receive offload on or off, and returns whether bursts may be sent. A kernel without
    /// the option would send a burst as one datagram.
    pub(crate) fn enable(udp: &UdpSocket, is_on: bool) -> bool {
        // If this fails, datagrams arrive one by one.
        let _ = setsockopt(udp, sockopt::UdpGroSegment, &is_on);

        // gVisor lets a program set options that it lacks, but not read them.
        is_on && getsockopt(udp, sockopt::UdpGsoSegment).is_ok()
    }

    pub(crate) fn segment_message(size: &u16) -> Option<ControlMessage<'_>> {
        Some(ControlMessage::UdpGsoSegments(size))
    }

    pub(crate) fn segment_size(message: &ControlMessageOwned) -> Option<usize> {
        let ControlMessageOwned::UdpGroSegments(size @ 1..) = message else { return None };
        usize::try_from(*size).ok()
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use nix::sys::socket::{ControlMessage, ControlMessageOwned};

    pub(crate) fn enable(_: &std::net::UdpSocket, _: bool) -> bool {
        false
    }

    pub(crate) fn segment_message(_: &u16) -> Option<ControlMessage<'_>> {
        None
    }

    pub(crate) fn segment_size(_: &ControlMessageOwned) -> Option<usize> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOST: [u8; 4] = [192, 0, 2, 1];

    /// Returns the number of datagrams in each successful call. Bursts get `result`.
    fn calls(
        offload: &mut Offload,
        now: Monotonic,
        sizes: &[([u8; 4], usize)],
        result: Result<(), Errno>,
    ) -> Vec<usize> {
        let (bytes, mut calls) = ([0; 2_000], Vec::new());
        let datagrams = sizes.iter().map(|(ip, size)| ((*ip, 1).into(), &bytes[..*size]));
        let send = |_, burst: &[IoSlice<'_>]| {
            if burst.len() > 1 { result } else { Ok(()) }.map(|()| calls.push(burst.len()))
        };
        offload.send(now, datagrams, send, |_, error| panic!("lost a datagram: {error}"));
        calls
    }

    #[test]
    fn bursts_have_one_address_and_size() {
        let offload = &mut Offload { is_on: true, ..Offload::default() };
        let mut calls = |sizes: &[_]| calls(offload, Monotonic(0), sizes, Ok(()));
        assert_eq!(calls(&[50, 900, 900, 70, 70, 900].map(|size| (HOST, size))), [1, 3, 1, 1]);
        assert_eq!(calls(&[(HOST, 900), ([192, 0, 2, 2], 900)]), [1, 1]);
        assert_eq!(calls(&[(HOST, 1_200); 60]), [54, 6]);
        assert_eq!(calls(&[(HOST, 100); 70]), [64, 6]);
        assert_eq!(calls(&[(HOST, 2_000); 2]), [1, 1]);
        assert_eq!(calls(&[([127, 0, 0, 1], 900); 2]), [1, 1]);
    }

    #[test]
    fn lasting_loss_suspends_bursts_to_one_address() {
        let offload = &mut Offload { is_on: true, ..Offload::default() };
        let to = (HOST, 1).into();
        let burst = [(HOST, 900); 2];
        let mut now = Monotonic(0);
        // The time doubles while the loss returns at once, and starts over after bursts have worked.
        for (seconds, bursts) in
            [(10, 1), (20, 1), (40, 1), (80, 1), (160, 1), (160, TRIAL_BURSTS), (10, 1)]
        {
            assert!(offload.on_lasting_loss(now, to));
            assert_eq!(calls(offload, now, &[([192, 0, 2, 2], 900); 2], Ok(())), [2]);
            now = now + Duration::from_secs(seconds - 1);
            assert!(!offload.on_lasting_loss(now, to), "bursts did not cause this loss");
            assert_eq!(calls(offload, now, &burst, Ok(())), [1, 1]);
            now = now + Duration::from_secs(1);
            for _ in 0..bursts {
                assert_eq!(calls(offload, now, &burst, Ok(())), [2]);
            }
        }
    }

    #[test]
    fn refused_burst_goes_one_by_one() {
        let (start, burst) = (Monotonic(0), [(HOST, 900); 3]);
        for (error, next) in [(Errno::IO, &[1; 3][..]), (Errno::AGAIN, &[3])] {
            let offload = &mut Offload { is_on: true, ..Offload::default() };
            assert_eq!(calls(offload, start, &burst, Err(error)), [1; 3]);
            assert_eq!(calls(offload, start, &burst, Ok(())), next);
            assert_eq!(calls(offload, start + RETRY_AFTER, &burst, Ok(())), [3]);
        }
    }
}
