//! Logs failed sends, at a limited rate.

use std::env::consts::OS;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use gossip_protocol::Monotonic;
use rustix::io::Errno;
use tracing::warn;

use crate::addresses::canonical;

/// Each pair of destination and cause is logged at most once in this time.
const INTERVAL: Duration = Duration::from_secs(30);
/// The most pairs logged in that time.
const PAIRS_MAX: usize = 16;

#[derive(Debug, Default)]
pub(super) struct SendErrors {
    /// The destination, cause and time of each recently logged failure.
    recent: Vec<(SocketAddr, Errno, Monotonic)>,
    /// The failures since the last log entry.
    suppressed: u64,
}

impl SendErrors {
    #[cold]
    pub(super) fn log(&mut self, now: Monotonic, local: SocketAddr, to: SocketAddr, errno: Errno) {
        if let Some(suppressed) = self.admit(now, to, errno) {
            let error = io::Error::from(errno);
            let hint = hint(OS, local, to, errno);
            warn!(%to, %error, hint, suppressed, "cannot send a datagram");
        }
    }

    /// If this failure is to be logged, returns how many were suppressed before it.
    fn admit(&mut self, now: Monotonic, to: SocketAddr, errno: Errno) -> Option<u64> {
        self.recent.retain(|(.., at)| now.since(*at) < INTERVAL);
        // A full send buffer affects all destinations at once, so it counts as a repeat whatever
        // the destination.
        let is_repeat = |&(logged_to, cause, _): &_| {
            cause == errno && (logged_to == to || is_buffer_full(errno))
        };
        if self.recent.len() == PAIRS_MAX || self.recent.iter().any(is_repeat) {
            self.suppressed += 1;
            return None;
        }
        self.recent.push((to, errno, now));
        Some(std::mem::take(&mut self.suppressed))
    }
}

fn is_buffer_full(errno: Errno) -> bool {
    matches!(errno, Errno::AGAIN | Errno::NOBUFS)
}

/// The likely reason, since the system's own message is often just "Invalid argument".
fn hint(os: &str, local: SocketAddr, to: SocketAddr, errno: Errno) -> Option<&'static str> {
    let is_dual_stack = local.is_ipv6() && local.ip().is_unspecified();
    let local = canonical(local);
    Some(match errno {
        Errno::PERM => "a firewall on this host drops it",
        _ if is_buffer_full(errno) => "the send buffer is full, so the datagram counts as lost",
        _ if !is_dual_stack && local.is_ipv4() != to.is_ipv4() => {
            "the node listens on an address of the other IP version"
        }
        _ if local.ip().is_loopback() && !to.ip().is_loopback() => {
            "the node listens on loopback, which cannot reach other hosts"
        }
        Errno::HOSTUNREACH if os == "macos" => {
            "the app that started this node lacks permission (System Settings > Privacy & Security \
             > Local Network), or a route is missing"
        }
        Errno::NETUNREACH | Errno::HOSTUNREACH | Errno::NETDOWN | Errno::ADDRNOTAVAIL => {
            "an interface is down, or a route or address is missing"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreachable_host_on_macos_names_the_permission() {
        let names_it = |os, local: [u8; 4], errno| {
            let hint = hint(os, (local, 1).into(), ([192, 0, 2, 1], 1).into(), errno);
            hint.unwrap().contains("Local Network")
        };
        assert!(names_it("macos", [0; 4], Errno::HOSTUNREACH));
        assert!(!names_it("macos", [0; 4], Errno::NETDOWN));
        assert!(!names_it("macos", [127, 0, 0, 1], Errno::HOSTUNREACH));
        assert!(!names_it("linux", [0; 4], Errno::HOSTUNREACH));
    }

    #[test]
    fn repeated_and_excess_failures_are_counted_and_not_logged() {
        let (mut errors, start) = (SendErrors::default(), Monotonic(0));
        let to = |port| SocketAddr::from(([192, 0, 2, 1], port));
        assert_eq!(errors.admit(start, to(0), Errno::PERM), Some(0));
        assert_eq!(errors.admit(start, to(0), Errno::PERM), None);
        assert_eq!(errors.admit(start, to(0), Errno::NETUNREACH), Some(1));
        // Two pairs have been logged already, and count towards the limit.
        let logged = (1..=100).filter_map(|port| errors.admit(start, to(port), Errno::PERM));
        assert_eq!(logged.count(), PAIRS_MAX - 2);
        let later = errors.admit(start + INTERVAL, to(0), Errno::PERM);
        // Of the 100 failures above, all but `PAIRS_MAX - 2` were suppressed.
        assert_eq!(later, Some(100 - (PAIRS_MAX as u64 - 2)));
    }

    #[test]
    fn a_full_send_buffer_is_logged_once_for_all_destinations() {
        let mut errors = SendErrors::default();
        let to = |port| SocketAddr::from(([192, 0, 2, 1], port));
        let logged = (1..=9).filter_map(|port| errors.admit(Monotonic(0), to(port), Errno::AGAIN));
        assert_eq!(logged.count(), 1);
    }
}
