//! Checks resource limits before any node is started.
//!
//! Limits that cannot be read are skipped; the kernel still enforces them when a process is
//! spawned.

use std::net::SocketAddr;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::network::{Error, ProcessLimit, TooFewFiles};
use crate::platform::{self, TaskLimit};

/// The threads of one node: the socket loop, the control listener, a control worker and the signal
/// handler. Threads count towards process limits.
const TASKS_PER_NODE: u64 = 4;

/// How many starting nodes are waited for at a time. Each costs the launcher a pipe, so this
/// bounds its open files, whatever the number of nodes.
const WINDOW: u64 = 64;

/// The file descriptors reserved for the launcher's other needs.
const FILES_RESERVED: u64 = 48;

/// The UDP addresses of nodes 1 to `nodes`.
pub(in crate::network) fn addresses(origin: u16, nodes: u32) -> Result<Vec<SocketAddr>, Error> {
    let last = u64::from(origin) + u64::from(nodes);
    if last > u64::from(u16::MAX) {
        return Err(Error::Ports(origin, nodes));
    }
    let ports = (1..=nodes).filter_map(|node| u16::try_from(u32::from(origin) + node).ok());
    Ok(ports.map(|port| SocketAddr::from(([127, 0, 0, 1], port))).collect())
}

/// How many starting nodes may be waited for at a time, given how many files may be open.
pub(in crate::network) fn window() -> Result<usize, Error> {
    let limit = getrlimit(Resource::Nofile).current;
    window_within(limit.unwrap_or(u64::MAX), open_files())
}

fn window_within(limit: u64, open: u64) -> Result<usize, Error> {
    // Allow two descriptors per starting node: during a spawn, both ends of its pipe are open, as
    // well as its configuration and its log.
    let spare = limit.saturating_sub(open.saturating_add(FILES_RESERVED));
    match usize::try_from((spare / 2).min(WINDOW)) {
        Ok(window) if window > 0 => Ok(window),
        _ => Err(TooFewFiles { needed: open + FILES_RESERVED + 2, limit }.into()),
    }
}

/// Raises the soft limit on open files, if necessary, so that this process can open `more` files.
///
/// # Errors
///
/// Fails if the limit cannot be raised far enough.
pub(crate) fn allow_files(more: u64) -> Result<(), TooFewFiles> {
    let limit = getrlimit(Resource::Nofile);
    let needed = open_files().saturating_add(more).saturating_add(FILES_RESERVED / 4);
    let is_enough = |allowed: Option<u64>| allowed.is_none_or(|allowed| allowed >= needed);
    if is_enough(limit.current) {
        return Ok(());
    }
    let raised = Rlimit { current: Some(needed), ..limit };
    if is_enough(limit.maximum) && setrlimit(Resource::Nofile, raised).is_ok() {
        return Ok(());
    }
    Err(TooFewFiles { needed, limit: limit.maximum.or(limit.current).unwrap_or(u64::MAX) })
}

fn open_files() -> u64 {
    platform::descriptors().map_or(3, |open| open.len() as u64)
}

/// Fails if `nodes` more nodes would exceed a limit on processes and threads.
pub(in crate::network) fn check_processes(nodes: u32) -> Result<(), Error> {
    check_processes_within(nodes, platform::task_limits())
}

fn check_processes_within(nodes: u32, limits: Vec<TaskLimit>) -> Result<(), Error> {
    let needed = u64::from(nodes) * TASKS_PER_NODE;
    for TaskLimit { name, max, used } in limits {
        if used.saturating_add(needed) > max {
            let limit = Some(ProcessLimit { name, max, used, needed });
            return Err(Error::TooManyProcesses(nodes, limit));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn the_last_port_is_65535() {
        let last = addresses(65_534, 1).unwrap();
        assert_eq!(last, [SocketAddr::from(([127, 0, 0, 1], 65_535))]);
        for (origin, nodes) in [(65_535, 1), (65_000, 536), (7_000, u32::MAX)] {
            let error = addresses(origin, nodes).unwrap_err();
            assert_matches!(error, Error::Ports(..), "{error}");
        }
        assert_eq!(addresses(65_000, 535).unwrap().len(), 535);
    }

    #[test]
    fn window_fits_the_open_file_limit() {
        assert_eq!(window_within(1_024, 20).unwrap(), 64);
        assert_eq!(window_within(u64::MAX, 20).unwrap(), 64);
        assert_eq!(window_within(78, 20).unwrap(), 5);
        let error = window_within(60, 20).unwrap_err();
        assert!(
            matches!(error, Error::TooFewFiles(TooFewFiles { needed: 70, limit: 60 })),
            "{error:?}"
        );
    }

    #[test]
    fn rejects_more_nodes_than_the_process_limit() {
        let max = 7 + 10 * TASKS_PER_NODE;
        let limits = || vec![TaskLimit { name: "ulimit -u".into(), max, used: 7 }];
        check_processes_within(10, limits()).unwrap();
        match check_processes_within(11, limits()) {
            Err(Error::TooManyProcesses(11, Some(limit))) => {
                assert!(limit.used + limit.needed > limit.max, "{limit}");
            }
            other => panic!("{other:?}"),
        }

        // Some systems show no limit.
        assert_eq!(check_processes(u32::MAX).is_ok(), platform::task_limits().is_empty());
        check_processes(1).unwrap();
    }
}
