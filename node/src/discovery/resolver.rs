//! Resolves seed names for as long as a node runs.
//!
//! The system's resolver blocks and cannot be cancelled. Each name therefore has its own thread,
//! which is never joined: a lookup that hangs delays neither other names nor shutdown.

use std::convert::Infallible;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use tracing::{debug, info, warn};

use super::{Seed, Target, is_unicast};
use crate::addresses::canonical;

/// The time between lookups after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The time between lookups after a success.
const REFRESH_INTERVAL: Duration = Duration::from_secs(3);
/// A lasting failure is logged once in this many lookups.
const FAILURES_PER_WARNING: u64 = 60;
/// The most addresses kept per name.
const ADDRS_MAX: usize = 4_096;

/// The new addresses of the seed at `index` in the list of seeds. `addrs` is never empty.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Resolved {
    index: usize,
    addrs: Vec<SocketAddr>,
}

/// The current addresses of a node's seeds. Dropping it ends the resolver threads.
#[derive(Debug)]
pub(crate) struct Resolver {
    /// The addresses of each seed; empty until it has one that the socket can use.
    addrs: Vec<Vec<SocketAddr>>,
    /// Dropping this disconnects the channel on which the threads wait between lookups.
    _running: Sender<Infallible>,
}

impl Resolver {
    /// Starts resolving for a socket bound to `local`. The threads pass each change to `report`,
    /// which must forward it to [`Resolver::on_resolved`] and return whether it could.
    pub(crate) fn start(
        seeds: &[Seed],
        local: SocketAddr,
        report: impl Fn(Resolved) -> bool + Clone + Send + 'static,
    ) -> io::Result<Self> {
        let lookup = |name: &str, port| Ok((name, port).to_socket_addrs()?.collect());
        Self::start_with(seeds, local, lookup, report)
    }

    /// Like `start`, with a `lookup` function that tests can replace.
    fn start_with(
        seeds: &[Seed],
        local: SocketAddr,
        lookup: impl Fn(&str, u16) -> io::Result<Vec<SocketAddr>> + Clone + Send + 'static,
        report: impl Fn(Resolved) -> bool + Clone + Send + 'static,
    ) -> io::Result<Self> {
        let (_running, stopped) = bounded(0);
        let mut addrs = vec![Vec::new(); seeds.len()];
        for (index, Seed(target)) in seeds.iter().enumerate() {
            match target.clone() {
                Target::Addr(addr) => match usable(vec![addr], local) {
                    Ok(usable) => addrs[index] = usable,
                    Err(error) => warn!(seed = %addr, %error, "cannot use a seed"),
                },
                Target::Name(name, port) => {
                    let lookup = lookup.clone();
                    let report = report.clone();
                    let stopped = stopped.clone();
                    let run = move || {
                        let lookup = || usable(lookup(&name, port)?, local);
                        resolve_repeatedly(
                            &name,
                            &lookup,
                            &|addrs| report(Resolved { index, addrs }),
                            &stopped,
                        );
                    };
                    thread::Builder::new().name("resolve".into()).spawn(run)?;
                }
            }
        }

        Ok(Self { addrs, _running })
    }

    pub(crate) fn on_resolved(&mut self, resolved: Resolved) {
        self.addrs[resolved.index] = resolved.addrs;
    }

    /// The addresses of all seeds.
    pub(crate) fn addrs(&self) -> Vec<SocketAddr> {
        self.addrs.concat()
    }

    /// Whether some seed has no address.
    pub(crate) fn has_unresolved(&self) -> bool {
        self.addrs.iter().any(Vec::is_empty)
    }
}

/// Looks up one name until `stopped` disconnects. After any failure the last addresses stay in use:
/// polling a stale address is harmless, and `std` does not say whether a failure is temporary.
fn resolve_repeatedly(
    name: &str,
    lookup: &dyn Fn() -> io::Result<Vec<SocketAddr>>,
    report: &dyn Fn(Vec<SocketAddr>) -> bool,
    stopped: &Receiver<Infallible>,
) {
    let mut known = Vec::new();
    let mut failures = 0;
    loop {
        match lookup() {
            Ok(addrs) => {
                if addrs != known || failures > 0 {
                    info!(seed = name, addresses = addrs.len(), "resolved a seed name");
                    debug!(seed = name, ?addrs, "the addresses of a seed name");
                }
                // If the report fails, `known` stays as it is, so the next lookup reports again.
                if addrs != known && report(addrs.clone()) {
                    known = addrs;
                }
                failures = 0;
            }
            Err(error) => {
                if failures % FAILURES_PER_WARNING == 0 {
                    let kept_addresses = known.len();
                    warn!(seed = name, %error, kept_addresses, "cannot resolve a seed name; retrying");
                }
                failures += 1;
            }
        }

        let interval = if failures > 0 { RETRY_INTERVAL } else { REFRESH_INTERVAL };
        if stopped.recv_timeout(interval) != Err(RecvTimeoutError::Timeout) {
            return;
        }
    }
}

/// The distinct addresses to which a socket bound to `local` can send, in order. Fails if there is
/// none.
fn usable(addrs: Vec<SocketAddr>, local: SocketAddr) -> io::Result<Vec<SocketAddr>> {
    let is_dual_stack = local.is_ipv6() && local.ip().is_unspecified();
    let is_usable = |addr: &SocketAddr| {
        is_unicast(addr.ip()) && (is_dual_stack || addr.is_ipv4() == canonical(local).is_ipv4())
    };
    let mut addrs: Vec<SocketAddr> = addrs.into_iter().map(canonical).filter(is_usable).collect();
    addrs.sort_unstable();
    addrs.dedup();
    addrs.truncate(ADDRS_MAX);
    if addrs.is_empty() {
        return Err(io::Error::other(format!("it has no address that {local} can send to")));
    }
    Ok(addrs)
}

#[cfg(test)]
mod tests {
    use crossbeam_channel::unbounded;

    use super::*;

    const TEST_TIMEOUT: Duration = Duration::from_secs(60);

    fn addrs(texts: &[&str]) -> Vec<SocketAddr> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn drops_addresses_unusable_by_socket() {
        let found = addrs(&["[::1]:1", "127.0.0.1:1", "[::ffff:127.0.0.1]:1", "0.0.0.0:1"]);
        let on = |local: &str| usable(found.clone(), local.parse().unwrap()).unwrap();
        assert_eq!(on("[::]:2"), addrs(&["127.0.0.1:1", "[::1]:1"]));
        assert_eq!(on("0.0.0.0:2"), addrs(&["127.0.0.1:1"]));
        assert_eq!(on("[::1]:2"), addrs(&["[::1]:1"]));
        assert!(usable(addrs(&["[::1]:1"]), "0.0.0.0:2".parse().unwrap()).is_err());
    }

    /// There are three seeds: a name whose lookup never returns, a name whose results the test
    /// supplies, and an IP address.
    #[test]
    #[ignore = "slow"]
    fn lookups_are_independent_and_failures_keep_addresses() {
        let (_release, hang) = bounded::<()>(0);
        let (answer, answers) = bounded::<io::Result<Vec<SocketAddr>>>(0);
        let lookup = move |name: &str, _| match name {
            "hangs" => Err(io::Error::other(hang.recv().unwrap_err())),
            _ => answers.recv().map_err(io::Error::other)?,
        };
        let (report_sender, reports) = unbounded();
        let seeds = ["hangs", "works", "127.0.0.9"].map(|seed| seed.parse().unwrap());
        let report = move |resolved| report_sender.send(resolved).is_ok();
        let local = "0.0.0.0:7000".parse().unwrap();
        let mut resolver = Resolver::start_with(&seeds, local, lookup, report).unwrap();
        assert_eq!(resolver.addrs(), addrs(&["127.0.0.9:7000"]));

        // Only the two successful lookups are reported, while the other name still hangs.
        let failure = Err(io::Error::other("no server"));
        for result in [Ok(addrs(&["127.0.0.1:7000"])), failure, Ok(addrs(&["127.0.0.2:7000"]))] {
            answer.send_timeout(result, TEST_TIMEOUT).unwrap();
        }
        for expected in ["127.0.0.1:7000", "127.0.0.2:7000"] {
            resolver.on_resolved(reports.recv_timeout(TEST_TIMEOUT).unwrap());
            assert_eq!(resolver.addrs(), addrs(&[expected, "127.0.0.9:7000"]));
        }
        assert!(resolver.has_unresolved());
        // This returns although a lookup still hangs.
        drop(resolver);
    }
}
