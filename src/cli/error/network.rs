//! Converts the errors of [`crate::network`] into CLI errors.
//!
//! Their `Display` text says what happened; this module adds the reason and the next step.

use std::path::Path;

use gossip_protocol::NodeId;

use super::super::render::{count, listing, time};
use super::{Error, Kind, free_space_or, reason};
use crate::cli::render::shell;
use crate::network::Error as E;
use crate::network::query::QueryError;
use crate::network::trace::TraceError;
use crate::network::{FAULTS_MAX, NAME_CHARS_MAX, is_attachment};
use crate::platform::tool;

impl From<E> for Error {
    fn from(error: E) -> Self {
        let kind = match error {
            E::Topology(error) => return error.into(),
            E::Control(node, error) => return Self::no_answer(node, &error),
            E::Name(_) | E::Ports(..) => Kind::Usage,
            _ => Kind::Failed,
        };
        Self { kind, ..Self::failed(error.to_string(), why(&error), next(&error)) }
    }
}

impl From<QueryError> for Error {
    fn from(error: QueryError) -> Self {
        let what = error.to_string();
        match error {
            QueryError::Network(error) => error.into(),
            QueryError::UnexpectedResponse(node) => Self::unexpected_response(node),
            QueryError::NoResponse { nodes, paused, .. } => {
                let nodes = count(nodes as u64, "node");
                let why = match paused {
                    0 => "the query timed out on every node that is up".to_owned(),
                    1 => format!("1 of {nodes} is paused"),
                    paused => format!("{paused} of {nodes} are paused"),
                };
                let next = "`gossip show-network` shows which nodes are up; `gossip resume-node` \
                            resumes a paused node";
                Self::failed(what, why, next)
            }
        }
    }
}

impl From<TraceError> for Error {
    fn from(error: TraceError) -> Self {
        let what = error.to_string();
        let (why, next) = match error {
            TraceError::Query(error) => return error.into(),
            TraceError::NoMessages { network } => (
                format!("no running node of network {network} stores any messages"),
                "send one with `gossip send-message 1 banana`".into(),
            ),
            TraceError::Ambiguous { id, candidates } => (
                format!(
                    "node {} numbers its messages from 1 after each restart, so it matches {}",
                    id.origin.node,
                    listing(&candidates)
                ),
                "use one of the full ids".into(),
            ),
            TraceError::Evicted { nodes, .. } => (
                format!(
                    "{} evicted it because of the retention limits",
                    count(nodes as u64, "node")
                ),
                "start the network with a higher `--limit messages-max=…` or `retained-bytes-max`"
                    .into(),
            ),
            TraceError::OnlyInHistory { id, nodes } => (
                format!(
                    "it has left memory, and is in the history of {}",
                    count(nodes as u64, "node")
                ),
                format!(
                    "`gossip get-messages NODE --id {id}` shows it, and `gossip wait-message {id}` \
                     checks its coverage"
                ),
            ),
            TraceError::Unknown { id, responded, origin_is_up } => (
                format!("{} responded, and none has seen it", count(responded as u64, "node")),
                if origin_is_up {
                    let origin = id.origin.node;
                    format!("`gossip get-messages {origin}` lists the messages on node {origin}")
                } else {
                    "`gossip show-network` lists all nodes and their message counts".into()
                },
            ),
        };
        Self::failed(what, why, next)
    }
}

fn why(error: &E) -> String {
    match error {
        E::Name(_) => format!(
            "a name is used as a directory, so it must be 1 to {NAME_CHARS_MAX} letters, digits, \
             '-', '_' or '.', and must not start with '.'"
        ),
        E::NoHome => {
            "neither XDG_STATE_HOME nor HOME is usable, and neither /dev/shm nor /tmp is writable"
                .into()
        }
        E::NotRunning(_, hosts, running) => not_running(hosts, running),
        E::AlreadyRunning(_, 1) => "1 of its nodes is up".into(),
        E::AlreadyRunning(_, up) => format!("{up} of its nodes are up"),
        E::UnknownNode(_, known) => numbers(*known),
        E::UnknownFault(_, 0) => "the network has no faults".into(),
        E::UnknownFault(_, known) => format!("the network has {}", count(*known as u64, "fault")),
        E::NodeDown(_, pid) => format!("its process (pid {pid}) has exited"),
        E::NodeRemoved(_) => "it was removed".into(),
        E::NodePaused(_) => "its process is suspended and cannot respond".into(),
        E::NodeUp(_, pid) => format!("it is already running as process {pid}"),
        E::OtherKey(_) => "a network with this name is running here with a different key".into(),
        E::StateBroken(_, reason) => format!("it is {reason}"),
        E::StateOpen(_, reason) => reason.clone(),
        E::StateVersion(_, version) => {
            format!("it has format version {version}, which another release of gossip wrote")
        }
        E::StateStays { ended, path, source, .. } => {
            let ended = count(*ended, "node");
            let path = path.display();
            format!("{ended} stopped; {path} cannot be removed: {}", reason(source))
        }
        E::Locked(_, holder) => format!("another command holds its lock{}", after(": ", holder)),
        E::Topology(error) => error.to_string(),
        E::Ports(origin, nodes) => format!("{origin} + {nodes} exceeds the highest port, 65535"),
        E::PortTaken { addr, transport, holder } => {
            format!("{transport} port {addr} is in use{}", after(" by ", holder))
        }
        E::PortRefused(addr, source) => format!("cannot bind {addr}: {}", reason(source)),
        E::TooManyProcesses(_, None) => "the system's process limit has been reached".into(),
        E::TooManyProcesses(_, Some(limit)) => limit.to_string(),
        E::TooFewFiles(files) => files.to_string(),
        E::NodeDied(_, status, log_tail) => {
            format!("its process exited{}{}", after(": ", status), log_end(log_tail))
        }
        E::NodeFailed(_, reason) | E::NoMetrics(_, reason) => reason.clone(),
        E::NotReady(_, within, log_tail) => {
            format!("it was not ready within {}{}", time::span(*within), log_end(log_tail))
        }
        E::Control(_, error) => error.to_string(),
        E::Impostor(_, addr) => format!("the program that answers on {addr} is not that node"),
        E::Interrupted => "interrupted by a signal".into(),
        E::NotEnded(_, pid) => {
            format!("process {pid} is still running, or could not be verified to be that node")
        }
        E::NotSignalled(_, pid) if is_attachment(*pid) => {
            "it is attached, and runs inside another program".into()
        }
        E::NotSignalled(_, pid) => format!(
            "the system refused to signal process {pid}, or it could not be verified to be \
             that node"
        ),
        E::NoPeers(_) => "no other node is running".into(),
        E::TooManyFaults(_) => {
            format!("it already has the maximum of {FAULTS_MAX} faults")
        }
        E::ByHand(_) => "its nodes were started with run-node, so their addresses cannot be \
            assigned automatically"
            .into(),
        E::AllEnded(_) => {
            "all nodes have exited, and their messages are lost unless they had a data directory"
                .into()
        }
        E::TooManyWatches(limit) => {
            format!("this user has reached the inotify limit {limit}")
        }
        E::State { source, .. } | E::Spawn(_, source) | E::System(_, source) => reason(source),
    }
}

/// Why a network is not running here. `hosts` have a network of that name in the shared state.
fn not_running(hosts: &[String], running: &[String]) -> String {
    if hosts.is_empty() && !running.is_empty() {
        let verb = if running.len() == 1 { "runs" } else { "run" };
        return format!("only {} {verb} here", listing(running));
    }
    if hosts.is_empty() {
        return "there is no record of it in the state directory, or all its nodes have exited"
            .into();
    }
    format!(
        "a network with this name was started on host {}, in another boot or container, and is \
         visible only there",
        hosts.join(" and on host ")
    )
}

const BY_HAND: &str = "for a node of run-node, repeat that command instead";

/// The next step after a failed start that was rolled back.
const NOTHING_LEFT: &str = "nothing was left running; try again";

/// The next step if other users can write to the state.
fn close_state(path: &Path) -> String {
    format!(
        "check who owns it; if you do, run `chmod go-w {}`; otherwise set XDG_STATE_HOME to a \
         directory that you own",
        shell::path(path)
    )
}

fn next(error: &E) -> String {
    let nodes = "`gossip show-network` shows all nodes";
    match error {
        E::Name(_) => "choose another --network".into(),
        E::NoHome => "set HOME or XDG_STATE_HOME to an absolute path".into(),
        E::NotRunning(_, hosts, _) if !hosts.is_empty() => {
            "`gossip start-network` starts one here, as is needed after a reboot; if the other one \
             still runs, run the command there, or use a node's HTTP API (run-node --api)"
                .into()
        }
        E::NotRunning(.., running) if !running.is_empty() => {
            "`gossip start-network` starts it; --network NAME selects a running one".into()
        }
        E::NotRunning(..) => "`gossip start-network` starts it".into(),
        E::AllEnded(_) => format!("`gossip start-network` starts it; {BY_HAND}"),
        E::AlreadyRunning(..) => {
            "`gossip stop-network` stops it; use --network NAME to start a second network".into()
        }
        E::OtherKey(_) => "use that network's key file, or another --network NAME".into(),
        E::Locked(..) => "try again when that command has finished".into(),
        E::TooManyFaults(_) => "`gossip heal-network` removes them all".into(),
        E::ByHand(_) => "start this node with run-node too; see `gossip run-node --help`".into(),
        E::UnknownNode(..) | E::NoPeers(_) => nodes.into(),
        E::UnknownFault(..) => "`gossip list-faults` lists the faults with their numbers".into(),
        E::NodeDown(node, _) | E::NodeRemoved(node) => {
            format!("`gossip start-node {node}` restarts it; {BY_HAND}; {nodes}")
        }
        E::NodePaused(node) => format!("`gossip resume-node {node}` resumes it; {nodes}"),
        E::NodeUp(node, _) => {
            format!(
                "to restart it, run `gossip remove-node {node}` first; a new node needs another number"
            )
        }
        E::NotSignalled(node, pid) if is_attachment(*pid) => {
            format!("control that program yourself; `gossip remove-node {node}` detaches its node")
        }
        E::NotSignalled(_, pid) | E::NotEnded(_, pid) => {
            format!("check who owns the process with `ps -fp {pid}`")
        }
        E::Impostor(..) => {
            format!("check which program uses that port (`{}`); {nodes}", tool!(list_tcp_ports))
        }
        E::StateBroken(path, _) => remove_state(path),
        E::StateOpen(path, _) => close_state(path),
        E::StateVersion(path, _) => {
            format!(
                "stop that network with the release of gossip that started it; or {}",
                remove_state(path)
            )
        }
        E::State { source, .. } => free_space_or(
            source,
            "or set XDG_STATE_HOME to a directory on another disk",
            "check its permissions, or set XDG_STATE_HOME to a writable directory",
        ),
        E::StateStays { .. } => {
            "make the directory writable before you start another network with this name".into()
        }
        E::Topology(error) => Error::from(error.clone()).next,
        E::Control(node, error) => Error::no_answer(*node, error).next,
        E::Ports(..) => "start it with a lower --ports-origin, or with fewer nodes".into(),
        E::PortTaken { .. } => {
            "stop that program, or start the network with another --ports-origin; \
                                `gossip list-networks` shows the ports of your networks"
                .into()
        }
        E::PortRefused(..) => {
            "choose another --ports-origin; ports below 1024 are privileged".into()
        }
        E::TooManyProcesses(..) => "lower --num-nodes, or raise that limit".into(),
        E::TooFewFiles(files) => format!("`ulimit -n {}` raises that limit", files.needed),
        E::Spawn(..) => "check that the file still exists and is executable".into(),
        E::NodeDied(..) | E::NodeFailed(..) | E::Interrupted => NOTHING_LEFT.into(),
        E::NoMetrics(..) => {
            format!("choose another --metrics; `{}` shows ports in use", tool!(list_tcp_ports))
        }
        E::NotReady(..) => format!("{NOTHING_LEFT}, with fewer nodes if this machine is too busy"),
        E::TooManyWatches(limit) => {
            format!("close a program that watches files, or raise the limit (`sysctl {limit}`)")
        }
        E::System(..) => "check the system's resource limits, then try again".into(),
    }
}

/// `words` followed by the value, or nothing if there is no value.
fn after(words: &str, known: &Option<impl ToString>) -> String {
    known.as_ref().map(|known| format!("{words}{}", known.to_string())).unwrap_or_default()
}

fn numbers(known: Option<(NodeId, NodeId)>) -> String {
    match known {
        Some((first, last)) if first == last => format!("the network has only node {first}"),
        Some((first, last)) => format!("the network's node numbers range from {first} to {last}"),
        None => "the network has no nodes".into(),
    }
}

/// The next step for an unreadable record. Its nodes may still be running, and can be found by the
/// network name on their command lines.
fn remove_state(path: &Path) -> String {
    // These hold settings that nodes added later need, so they must not be removed alone.
    if !["network.json", "options.json", "join.json"].iter().any(|file| path.ends_with(file)) {
        return format!("remove it with `rm -r {}`; it holds no network state", shell::path(path));
    }
    let directory = path.parent().unwrap_or(path);
    let name = directory.file_name().unwrap_or_default().to_string_lossy();
    let name = name.split('@').next().unwrap_or_default();
    let pattern = shell::word(&format!("run-node --launched --network {name}$"));
    format!(
        "`pgrep -af {pattern}` lists its nodes, and those of same-named networks in containers; \
         `kill` only this network's nodes, then run `rm -r {}`",
        shell::path(directory)
    )
}

/// The end of a node's log, joined into one line.
fn log_end(log_tail: &str) -> String {
    let log_tail: Vec<&str> =
        log_tail.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    if log_tail.is_empty() {
        String::new()
    } else {
        format!("; its log ends: {}", log_tail.join(" | "))
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::num::NonZeroUsize;
    use std::path::PathBuf;
    use std::time::Duration;

    use super::*;
    use crate::network::{Holder, ProcessLimit, TooFewFiles, Transport};

    fn every_error() -> Vec<E> {
        let addr = "127.0.0.1:7007".parse().unwrap();
        let node = NodeId(7);
        let path = || PathBuf::from("/state/gossip/default/network.json");
        let source = || io::Error::from_raw_os_error(13);
        let holder = || Some(Holder { pid: 9, command: "nginx".into() });
        let limit = ProcessLimit { name: "ulimit -u".into(), max: 9, used: 8, needed: 7 };
        let log_tail = || "panicked\nbadly\n".to_string();
        vec![
            E::Name("a/b".into()),
            E::NoHome,
            E::NotRunning("ring".into(), Vec::new(), Vec::new()),
            E::NotRunning("ring".into(), Vec::new(), vec!["star".into()]),
            E::NotRunning("ring".into(), vec!["farm".into()], Vec::new()),
            E::AlreadyRunning("ring".into(), 1),
            E::UnknownNode(node, Some((NodeId(1), NodeId(4)))),
            E::UnknownNode(node, None),
            E::UnknownFault(NonZeroUsize::MIN, 0),
            E::UnknownFault(NonZeroUsize::MAX, 1),
            E::NodeDown(node, 9),
            E::NodeRemoved(node),
            E::NodePaused(node),
            E::NodeUp(node, 9),
            E::OtherKey("ring".into()),
            E::StateBroken(path(), "end of file".into()),
            E::StateOpen(path(), "other users can write to it (mode 777)".into()),
            E::StateVersion(path(), 9),
            E::State { path: path(), doing: "write", source: source() },
            E::StateStays { name: "ring".into(), ended: 1, path: path(), source: source() },
            E::Locked("ring".into(), holder()),
            E::Topology(gossip_sim::topology::Error::NoNodes),
            E::Ports(65_000, 1_000),
            E::PortTaken { addr, transport: Transport::Udp, holder: holder() },
            E::PortRefused(addr, source()),
            E::TooManyProcesses(9, Some(limit)),
            E::TooManyProcesses(9, None),
            TooFewFiles { needed: 60, limit: 50 }.into(),
            E::Spawn("gossip".into(), source()),
            E::NodeDied(node, None, log_tail()),
            E::NodeFailed(node, "no socket".into()),
            E::NoMetrics(node, "no port".into()),
            E::NotReady(node, Duration::from_secs(20), String::new()),
            E::Control(node, gossip_node::control::client::Error::Busy(addr)),
            E::Impostor(node, addr),
            E::Interrupted,
            E::NotEnded(node, 9),
            E::NotSignalled(node, 9),
            E::NoPeers("ring".into()),
            E::TooManyFaults("ring".into()),
            E::ByHand("ring".into()),
            E::AllEnded("ring".into()),
            E::TooManyWatches("fs.inotify.max_user_watches"),
            E::System("read /proc", source()),
        ]
    }

    #[test]
    fn advice_quotes_paths() {
        assert!(close_state(Path::new("/my state")).contains("go-w '/my state'`"));
        for path in ["/my state/a", "/my state/a/network.json"] {
            assert!(remove_state(Path::new(path)).contains("`rm -r '/my state/a'`"));
        }
    }

    #[test]
    fn errors_have_three_lines_and_no_debug_output() {
        for error in every_error() {
            let text = Error::from(error).to_string();
            assert_eq!(text.lines().count(), 3, "{text}");
            assert!(!text.contains("os error") && !text.contains(" { "), "{text}");
        }
    }

    #[test]
    fn port_conflict_names_port_and_holder() {
        let holder = Some(Holder { pid: 9, command: "nginx".into() });
        let addr = "127.0.0.1:7007".parse().unwrap();
        let error = Error::from(E::PortTaken { addr, transport: Transport::Tcp, holder });
        assert_eq!(
            error.to_string(),
            "error: cannot use port 7007\n  \
             why:  TCP port 127.0.0.1:7007 is in use by process 9 (nginx)\n  \
             next: stop that program, or start the network with another --ports-origin; \
             `gossip list-networks` shows the ports of your networks"
        );
    }

    #[test]
    fn advice_includes_the_network_name() {
        let text = Error::from(E::AlreadyRunning("ring".into(), 3))
            .with_network_in_advice("ring")
            .to_string();
        assert!(text.contains("`gossip stop-network --network ring`"), "{text}");
        let text = Error::from(E::NotRunning("default".into(), Vec::new(), Vec::new()))
            .with_network_in_advice("default")
            .to_string();
        assert!(text.contains("`gossip start-network`"), "{text}");
    }
}
