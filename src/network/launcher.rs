//! Spawns node processes.
//!
//! Each process reads its configuration from stdin and reports on stdout once its sockets are
//! bound. One thread spawns and polls them, a bounded number at a time to limit open files. Each
//! node is then confirmed over its control port. An unconfirmed node exits on its own, so a
//! launcher that is killed midway leaves nothing running.

use std::io::{self, Read};
use std::net::SocketAddr;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crossbeam_channel::RecvTimeoutError;
use gossip_node::Launch;
use gossip_node::control::{Request, Response, client};
use gossip_node::runtime::clock;
use gossip_protocol::codec;
use gossip_protocol::{FaultRule, Key, Monotonic, NodeId};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::Signal;

use super::node_config::PlannedNode;
use super::state::NetworkDir;
use super::{
    Error, Join, LaunchOptions, NodeRecord, NodeSpec, ProcessId, Progress, Started, fan_out,
    faults, limits, listen_ip, metrics_addr, node_log, ports,
};
use crate::platform;

/// How long a process may take to report that it is ready, while up to 64 others start too.
const READY_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a node waits to be asked for confirmation before it exits on its own.
const CONFIRM_WITHIN_MIN: Duration = Duration::from_secs(30);

/// Extra confirmation time per node in the network: several times the cost of starting one.
const CONFIRM_WITHIN_PER_NODE: Duration = Duration::from_millis(40);

/// How long one node may take to confirm.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);

/// How often the launcher checks for an interrupt.
const INTERRUPT_INTERVAL: Duration = Duration::from_millis(50);

/// How long to wait for the exit status of a process that closed stdout without answering.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum size of a startup response.
const ANSWER_BYTES_MAX: usize = 64 << 10;

/// How much of a node's log is shown when it could not start.
const LOG_TAIL_LINES: usize = 5;

/// The context for starting the nodes of one network.
pub(super) struct Launcher<'a> {
    pub(super) dir: &'a NetworkDir,
    pub(super) program: &'a Path,
    /// The fault rules for outgoing datagrams.
    pub(super) faults: &'a [FaultRule],
    /// See [`super::Settings::metrics`].
    pub(super) metrics: Option<SocketAddr>,
    /// The cluster that its nodes join, if any.
    pub(super) join: Option<&'a Join>,
    pub(super) options: &'a LaunchOptions,
    pub(super) interrupted: &'a AtomicBool,
    pub(super) progress: &'a mut dyn FnMut(Progress),
}

/// Child processes that are killed on drop unless they are released.
#[derive(Debug, Default)]
pub(super) struct Children(Vec<Child>);

/// A process that was started and has not answered yet.
struct Starting {
    /// Its index among the nodes to be started.
    index: usize,
    stdout: ChildStdout,
    /// The bytes read from its stdout so far.
    answer: Vec<u8>,
    deadline: Monotonic,
}

impl Launcher<'_> {
    /// Starts a process for each node, and waits until all report that they are ready. On failure,
    /// kills those that were already started.
    pub(super) fn launch(
        &mut self,
        nodes: &[PlannedNode],
    ) -> Result<(Vec<NodeRecord>, Children), Error> {
        let starting_max = limits::window()?;
        let mut children = Children::default();
        let mut starting: Vec<Starting> = Vec::new();
        let mut records: Vec<NodeRecord> = Vec::with_capacity(nodes.len());

        while records.len() < nodes.len() {
            while starting.len() < starting_max && children.0.len() < nodes.len() {
                self.check_interrupted()?;
                let index = children.0.len();
                let (child, stdout) = self.spawn(&nodes[index], nodes.len())?;
                children.0.push(child);
                starting.push(Starting::new(index, stdout));
            }

            for pending in poll_starting(&mut starting)? {
                let child = &mut children.0[pending.index];
                records.push(self.on_answer(&nodes[pending.index], child, &pending.answer)?);
                (self.progress)(Progress::new(records.len(), nodes.len()));
            }

            self.check_interrupted()?;
            self.check_deadlines(nodes, &starting)?;
        }

        records.sort_unstable_by_key(|record| record.node);
        Ok((records, children))
    }

    /// Confirms every node over its control port. An unconfirmed node exits on its own.
    pub(super) fn confirm(&self, nodes: &[NodeRecord], key: &Key) -> Result<(), Error> {
        let requests = nodes.iter().map(|node| (node.node, node.addr, Request::Confirm));
        let answers = fan_out::each(requests.collect(), key, CONFIRM_TIMEOUT);

        let mut confirmed = 0;
        while confirmed < nodes.len() {
            self.check_interrupted()?;
            match answers.recv_timeout(INTERRUPT_INTERVAL) {
                Ok((asked, response)) => {
                    let node = nodes.iter().find(|node| node.node == asked);
                    self.check_confirmation(node.expect("only these nodes were asked"), response)?;
                }
                Err(RecvTimeoutError::Timeout) => continue,
                Err(RecvTimeoutError::Disconnected) => break,
            }
            confirmed += 1;
        }
        Ok(())
    }

    /// Spawns one process. Its stdin is a file, which unlike a pipe cannot block the launcher if
    /// the child does not read.
    fn spawn(&self, planned: &PlannedNode, total: usize) -> Result<(Child, ChildStdout), Error> {
        let log = self.dir.open_log(planned.config.node)?;
        let spec = codec::encode(&self.spec(planned, total)?);
        let stdin =
            platform::unnamed_file(&spec).map_err(|source| self.spawn_error(source, total))?;

        // Avoid `pre_exec`, which would make std fork and copy this process's memory. A separate
        // process group shields the node from Ctrl-C and terminal hangups. The session stays
        // shared, because otherwise nodes could not yield the CPU to each other
        // (`runtime::yield_cpu`).
        let spawned = Command::new(self.program)
            .process_group(0)
            // The network name lets users find the process, for example with `ps`.
            .args(["run-node", "--launched", "--network", &self.dir.name])
            .stdin(stdin)
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn();
        let mut child = spawned.map_err(|source| self.spawn_error(source, total))?;

        let stdout = child.stdout.take().expect("it is a pipe");
        Ok((child, stdout))
    }

    /// What a node reads from stdin. `total` is the number of nodes in this launch.
    fn spec(&self, planned: &PlannedNode, total: usize) -> Result<NodeSpec, Error> {
        let node = planned.config.node;
        let launch = Launch {
            config: planned.config.clone(),
            faults: faults::of_sender(self.faults, node),
            confirm_within: confirm_within(total),
        };
        let mut options = self.options.node.clone();
        options.relaying &= !self.options.non_relaying.contains(&node.0);

        Ok(NodeSpec {
            network: self.dir.name.clone(),
            launch,
            listen: SocketAddr::new(listen_ip(self.join), planned.addr.port()),
            metrics: self.metrics_addr_of(node)?,
            options,
            security: self.options.security.clone(),
            seeds: self.join.map(|join| join.seeds.clone()).unwrap_or_default(),
            name: self.join.map(|join| join.name(node)),
            key_file: self.options.key_file.clone(),
        })
    }

    /// Where `node` serves its metrics, if they are enabled.
    fn metrics_addr_of(&self, node: NodeId) -> Result<Option<SocketAddr>, Error> {
        let Some(origin) = self.metrics else { return Ok(None) };
        let ordinal = self.join.map_or(node, |join| join.ordinal(node));
        match metrics_addr(origin, ordinal) {
            Some(addr) => Ok(Some(addr)),
            None => Err(Error::NoMetrics(node, "its port would be above 65535".into())),
        }
    }

    fn spawn_error(&self, source: io::Error, total: usize) -> Error {
        let nodes = u32::try_from(total).unwrap_or(u32::MAX);
        match source.raw_os_error().map(Errno::from_raw_os_error) {
            Some(Errno::AGAIN) => Error::TooManyProcesses(nodes, None),
            _ => Error::Spawn(self.program.to_owned(), source),
        }
    }

    /// Returns the node's record if its process answered that it is ready.
    fn on_answer(
        &self,
        planned: &PlannedNode,
        child: &mut Child,
        answer: &[u8],
    ) -> Result<NodeRecord, Error> {
        let PlannedNode { config, addr } = planned;
        let node = config.node;
        match codec::decode::<Started>(answer) {
            Ok(Started::Ready) => {}
            Ok(Started::PortTaken(addr)) => return Err(ports::taken(addr)),
            Ok(Started::NoMetrics(reason)) => return Err(Error::NoMetrics(node, reason)),
            Ok(Started::Failed(reason)) => return Err(Error::NodeFailed(node, reason)),
            Err(_) => return Err(self.exit_error(node, child)),
        }

        // The child has not been reaped, so its pid cannot have been reused.
        let process = ProcessId::of(child.id())
            .map_err(|source| Error::System("read the process table", source))?;
        Ok(NodeRecord {
            node,
            addr: *addr,
            incarnation: config.start.incarnation,
            process,
            removed: false,
            peers: config.neighbours.iter().map(|peer| peer.node).collect(),
        })
    }

    /// The error for a process that closed stdout without a valid answer.
    fn exit_error(&self, node: NodeId, child: &mut Child) -> Error {
        if let Ok(process) = ProcessId::of(child.id()) {
            process.wait_gone(clock::now().monotonic + EXIT_TIMEOUT);
        }
        let status = child.try_wait().ok().flatten();

        // A signal sent to all processes of a service may reach the node before the launcher.
        let interrupting = [Signal::INT, Signal::TERM, Signal::HUP].map(Signal::as_raw);
        let signal = status.and_then(|status| status.signal());
        if signal.is_some_and(|signal| interrupting.contains(&signal))
            || self.interrupted.load(Ordering::Relaxed)
        {
            return Error::Interrupted;
        }
        Error::NodeDied(node, status, self.log_tail(node))
    }

    /// Fails if a process has not answered in time.
    fn check_deadlines(&self, nodes: &[PlannedNode], starting: &[Starting]) -> Result<(), Error> {
        let now = clock::now().monotonic;
        if let Some(late) = starting.iter().find(|pending| pending.deadline <= now) {
            let node = nodes[late.index].config.node;
            return Err(Error::NotReady(node, READY_TIMEOUT, self.log_tail(node)));
        }
        Ok(())
    }

    /// Checks that the process behind the node's control port is the one that was spawned.
    fn check_confirmation(
        &self,
        node: &NodeRecord,
        response: Result<Response, client::Error>,
    ) -> Result<(), Error> {
        match response {
            Ok(Response::Ready { node: id, pid }) if (id, pid) == (node.node, node.process.pid) => {
                Ok(())
            }
            Ok(_) => Err(Error::Impostor(node.node, ports::control_addr(node.addr))),
            Err(_) if !node.process.is_alive() => {
                Err(Error::NodeDied(node.node, None, self.log_tail(node.node)))
            }
            Err(source) => Err(Error::Control(node.node, source)),
        }
    }

    fn log_tail(&self, node: NodeId) -> String {
        node_log::tail(&self.dir.log_file(node), LOG_TAIL_LINES)
    }

    fn check_interrupted(&self) -> Result<(), Error> {
        if self.interrupted.load(Ordering::Relaxed) { Err(Error::Interrupted) } else { Ok(()) }
    }
}

fn confirm_within(nodes: usize) -> Duration {
    let nodes = u32::try_from(nodes).unwrap_or(u32::MAX);
    CONFIRM_WITHIN_MIN.max(CONFIRM_WITHIN_PER_NODE.saturating_mul(nodes))
}

/// Polls the pending processes briefly, and returns those that responded or closed stdout.
fn poll_starting(starting: &mut Vec<Starting>) -> Result<Vec<Starting>, Error> {
    let mut fds: Vec<PollFd> =
        starting.iter().map(|pending| PollFd::new(&pending.stdout, PollFlags::IN)).collect();
    let within = Timespec::try_from(INTERRUPT_INTERVAL).expect("it is short");
    match poll(&mut fds, Some(&within)) {
        Ok(_) | Err(Errno::INTR) => {}
        Err(error) => return Err(Error::System("wait for processes", error.into())),
    }

    // `extract_if` visits the processes in order, so each meets its own flag.
    let readable: Vec<bool> = fds.iter().map(|fd| !fd.revents().is_empty()).collect();
    let mut readable = readable.into_iter();
    let has_answered =
        |pending: &mut Starting| readable.next() == Some(true) && pending.read_answer();
    Ok(starting.extract_if(.., has_answered).collect())
}

impl Starting {
    fn new(index: usize, stdout: ChildStdout) -> Self {
        let deadline = clock::now().monotonic + READY_TIMEOUT;
        Self { index, stdout, answer: Vec::new(), deadline }
    }

    /// Reads available output; returns `true` once the response is complete or stdout is closed.
    fn read_answer(&mut self) -> bool {
        let mut bytes = [0; 4_096];
        match self.stdout.read(&mut bytes) {
            Ok(0) => true,
            Ok(count) => {
                self.answer.extend_from_slice(&bytes[..count]);
                let is_complete = codec::decode_prefix::<Started>(&self.answer).is_ok();
                is_complete || self.answer.len() > ANSWER_BYTES_MAX
            }
            Err(error) => error.kind() != io::ErrorKind::Interrupted,
        }
    }
}

impl Children {
    /// Detaches the processes, so that they outlive this one.
    pub(super) fn release(mut self) {
        self.0.clear();
    }
}

impl Drop for Children {
    /// The children have not been reaped, so their pids cannot have been reused.
    fn drop(&mut self) {
        for child in &mut self.0 {
            let _ = child.kill();
        }
        for child in &mut self.0 {
            let _ = child.wait();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;

    use gossip_protocol::testing::start;

    use super::super::test_support::{TempDir, script};
    use super::super::{Settings, node_config};
    use super::*;

    /// A fake node: logs its pid, reads its configuration, writes `Started::Ready` (a zero byte),
    /// and suspends itself until it is killed.
    const READY: &str = r"echo $$ >&2; cat > /dev/null; printf '\000'; kill -STOP $$";

    /// Launches nodes with a script in place of the program.
    fn launch(
        temp: &TempDir,
        text: &str,
        nodes: u32,
        on_progress: &mut dyn FnMut(Progress, &AtomicBool),
    ) -> Result<(Vec<NodeRecord>, Children), Error> {
        let dir = temp.state().network("test").unwrap();
        let _lock = dir.create_and_lock(&|| false).unwrap();
        let interrupted = AtomicBool::new(false);
        let program = script(temp, text);
        let mut progress = |progress| on_progress(progress, &interrupted);
        let mut launcher = Launcher {
            dir: &dir,
            program: &program,
            faults: &[],
            metrics: None,
            join: None,
            options: &LaunchOptions::default(),
            interrupted: &interrupted,
            progress: &mut progress,
        };
        let addr = SocketAddr::from(([127, 0, 0, 1], 1));
        let config = |node| {
            node_config::config(
                NodeId(node),
                start(1),
                Key([1; 32]),
                1,
                Vec::new(),
                Vec::new(),
                &Settings::default(),
            )
        };
        let configs: Vec<_> =
            (1..=nodes).map(|node| PlannedNode { config: config(node), addr }).collect();
        launcher.launch(&configs)
    }

    /// Asserts that every pid that a fake node logged has exited.
    fn assert_none_left(temp: &TempDir) {
        for log in fs::read_dir(temp.state().network("test").unwrap().path.join("logs")).unwrap() {
            let text = fs::read_to_string(log.unwrap().path()).unwrap();
            let pid: u32 = text.lines().next().unwrap_or("0").parse().unwrap();
            assert!(ProcessId::of(pid).is_err(), "process {pid} is left");
        }
    }

    #[test]
    fn records_ready_nodes_and_kills_them_on_drop() {
        let temp = TempDir::new();
        let mut done = Vec::new();
        let (nodes, children) =
            launch(&temp, READY, 9, &mut |progress, _| done.push(progress.done)).unwrap();
        let numbers: Vec<u32> = nodes.iter().map(|node| node.node.0).collect();
        assert_eq!(numbers, [1, 2, 3, 4, 5, 6, 7, 8, 9]);
        assert_eq!(done, numbers);
        assert!(nodes.iter().all(|node| node.process.is_alive()));
        drop(children);
        assert!(!nodes.iter().any(|node| node.process.is_alive()));
        assert_none_left(&temp);
    }

    #[test]
    fn interrupt_kills_started_nodes() {
        let temp = TempDir::new();
        let mut interrupt = |progress: Progress, interrupted: &AtomicBool| {
            interrupted.store(progress.done >= 3, Ordering::Relaxed);
        };
        let launched = launch(&temp, READY, 9, &mut interrupt);
        assert_matches!(launched, Err(Error::Interrupted), "{launched:?}");
        assert_none_left(&temp);
    }

    #[test]
    fn early_exit_aborts_the_launch_with_the_log_tail() {
        let temp = TempDir::new();
        // With `set -C`, only the first node can create the marker file, and the others exit. The
        // script uses only shell builtins here, because a subprocess would outlive it.
        let text = format!(
            "set -C; true 2> /dev/null > '{}' || {{ echo $$ >&2; echo 'no air' >&2; exit 3; }}; \
             {READY}",
            temp.path().join("mark").display()
        );
        match launch(&temp, &text, 4, &mut |_, _| {}) {
            Err(Error::NodeDied(_, Some(status), log_tail)) => {
                assert_eq!(status.code(), Some(3));
                assert!(log_tail.ends_with("no air"), "{log_tail}");
            }
            other => panic!("{other:?}"),
        }
        assert_none_left(&temp);
    }

    #[test]
    fn invalid_answer_kills_the_process() {
        let temp = TempDir::new();
        let text = r"echo $$ >&2; printf '\377\377'; exec 1>&-; kill -STOP $$";
        let launched = launch(&temp, text, 2, &mut |_, _| {});
        assert_matches!(launched, Err(Error::NodeDied(..)), "{launched:?}");
        assert_none_left(&temp);
    }

    #[test]
    fn reports_a_startup_failure() {
        // `Started::Failed("no")`.
        let launched = launch(&TempDir::new(), r"printf '\002\002no'", 1, &mut |_, _| {});
        assert!(
            matches!(&launched, Err(Error::NodeFailed(_, reason)) if reason == "no"),
            "{launched:?}"
        );
    }

    #[test]
    fn missing_program_error_has_the_path() {
        let temp = TempDir::new();
        let dir = temp.state().network("test").unwrap();
        let _lock = dir.create_and_lock(&|| false).unwrap();
        let program = temp.path().join("nothing");
        let interrupted = AtomicBool::new(false);
        let mut launcher = Launcher {
            dir: &dir,
            program: &program,
            faults: &[],
            metrics: None,
            join: None,
            options: &LaunchOptions::default(),
            interrupted: &interrupted,
            progress: &mut |_| {},
        };
        let config = node_config::config(
            NodeId(1),
            start(1),
            Key([1; 32]),
            1,
            Vec::new(),
            Vec::new(),
            &Settings::default(),
        );
        let addr = SocketAddr::from(([127, 0, 0, 1], 1));
        let launched = launcher.launch(&[PlannedNode { config, addr }]);
        assert_matches!(launched, Err(Error::Spawn(named, _)) if named == program);
    }

    #[test]
    fn confirm_timeout_grows_with_network_size() {
        assert_eq!(confirm_within(1), Duration::from_secs(30));
        assert_eq!(confirm_within(10_000), Duration::from_secs(400));
    }
}
