//! Stops, removes, kills, pauses and resumes nodes. A process is signalled only after it has been
//! verified to be the node.

use std::collections::BTreeSet;
use std::time::Duration;

use gossip_node::control::{Request, client};
use gossip_node::runtime::clock;
use gossip_protocol::NodeId;
use rustix::io::Errno;
use rustix::process::Signal;

use super::cluster::Cluster;
use super::state::{Lock, NetworkDir};
use super::{
    Error, History, Matter, NodeRecord, Progress, Record, StateDir, StopReport, fan_out, faults,
    is_attachment,
};

/// How long one node may take to answer.
const ASK_TIMEOUT: Duration = Duration::from_millis(800);

/// Stop waiting for responses after this long without any.
const QUIET_MAX: Duration = Duration::from_secs(1);

/// How long nodes may take to exit after [`Request::Stop`].
const STOP_TIMEOUT: Duration = Duration::from_millis(1_500);

/// How long nodes may take to exit after [`Request::Leave`], which also notifies their neighbours.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// A node that still answers after [`LEAVE_TIMEOUT`] is handing over messages, so the wait is
/// repeated. This bounds the total wait, whatever the node's `--handover-timeout`.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(120);

/// How long a process may take to exit after SIGTERM.
const TERM_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a process may take to exit after SIGKILL.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a process may take to stop after SIGSTOP.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(5);

/// What became of the nodes that a command has stopped.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) report: StopReport,
    /// The nodes of other programs, which were only detached. The report lists them under `asked`.
    pub(crate) detached: Vec<NodeId>,
    /// The nodes that did not stop cleanly, each with its reason.
    pub(crate) failed: Vec<(NodeId, String)>,
}

impl StateDir {
    /// Stops a network. Asks each node to exit, then signals the remaining processes that are
    /// verified to be its nodes.
    ///
    /// # Errors
    ///
    /// Fails without signalling anything if the network is not running or its state cannot be read.
    /// Nodes that cannot be terminated are not an error: they are listed in the report and stay in
    /// the state.
    pub(crate) fn stop(
        &self,
        name: &str,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Outcome, Error> {
        let dir = self.network(name)?;
        let lock = dir.lock_existing()?;
        let Some(record) = dir.read()? else {
            let _ = dir.remove(&lock);
            return Err(dir.not_running());
        };
        let attached = attached(&record.nodes);
        // If this fails, manually started nodes wait for the lock and get signalled instead.
        let _ = dir.mark_removed(&record, |_| true);

        // Members on other hosts keep running, and would mistake a silent exit for a crash.
        let has_remote_peers = Cluster::local(&record, ASK_TIMEOUT).extends_beyond(&record);
        let request = if has_remote_peers { Request::Leave } else { Request::Stop };
        let outcome = dir.stop(&request, &record, attached, &lock, progress)?;
        if !outcome.report.left.is_empty() {
            let mut record = record;
            record.nodes.retain(|node| outcome.report.left.contains(&node.node));
            // A write error is ignored, because the report also lists these nodes.
            let _ = dir.write(&record);
        }
        Ok(outcome)
    }

    /// Asks a node to leave, waits for its process to exit and marks it as removed. A node that
    /// does not respond is killed, and its neighbours must then detect the failure.
    ///
    /// # Errors
    ///
    /// Fails if the node is not up or its process cannot be terminated.
    pub(crate) fn remove_node(&self, name: &str, node: NodeId) -> Result<Outcome, Error> {
        let dir = self.network(name)?;
        let _lock = dir.lock_existing()?;
        let record = dir.read()?.ok_or_else(|| dir.not_running())?;
        let leaving = record.find_up(node)?.clone();
        let attached = attached([&leaving]);
        dir.mark_removed(&record, |other| other == node)?;
        let pid = leaving.process.pid;
        let outcome = dir.terminate(&record, &[leaving], attached, &Request::Leave, &mut |_| {});
        if outcome.report.left.is_empty() {
            dir.update_history(|history| history.begin(Matter::Removed(node)));
            return Ok(outcome);
        }
        dir.write(&record)?;
        Err(Error::NotEnded(node, pid))
    }

    /// Kills a node's process to simulate a crash. Its neighbours are not notified.
    ///
    /// # Errors
    ///
    /// Fails if the node is not up or its process cannot be terminated.
    pub(crate) fn kill_node(&self, name: &str, node: NodeId) -> Result<(), Error> {
        let (_, killed) = self.signal_node(name, node, Signal::KILL)?;
        let gone = killed.process.wait_gone(clock::now().monotonic + KILL_TIMEOUT);
        self.update_history(name, |history| history.begin(Matter::Down(node)));
        gone.then_some(()).ok_or(Error::NotEnded(node, killed.process.pid))
    }

    /// Suspends a node's process until [`StateDir::resume_node`] is called.
    ///
    /// # Errors
    ///
    /// Fails if the node is not up or its process cannot be signalled.
    pub(crate) fn pause_node(&self, name: &str, node: NodeId) -> Result<(), Error> {
        let (_, paused) = self.signal_node(name, node, Signal::STOP)?;
        let stopped = paused.process.wait_stopped(clock::now().monotonic + PAUSE_TIMEOUT);
        self.update_history(name, |history| history.begin(Matter::Paused(node)));
        stopped.then_some(()).ok_or(Error::NotSignalled(node, paused.process.pid))
    }

    /// Resumes a paused node and sends it the current faults and strategy. Returns `false`, and
    /// changes nothing, if the node was not paused.
    ///
    /// # Errors
    ///
    /// Fails if the node is not up or its process cannot be signalled.
    pub(crate) fn resume_node(&self, name: &str, node: NodeId) -> Result<bool, Error> {
        let at = clock::now().wall;
        let was_paused = self.load(name)?.find_up(node)?.process.is_stopped();
        let (record, resumed) = self.signal_node(name, node, Signal::CONT)?;
        self.update_history(name, |history| history.end_of(node, at));
        // The node has resumed even if it does not acknowledge the update.
        let rules = faults::of_sender(&record.sending_rules(), node);
        let strategy = record.settings.spreading.strategy;
        for request in [Request::SetFaults(rules), Request::SetStrategy(strategy)] {
            let _ = record.ask(resumed.addr, &request, ASK_TIMEOUT);
        }
        Ok(was_paused)
    }

    /// Like [`NetworkDir::update_history`], but takes the lock itself.
    fn update_history(&self, name: &str, change: impl FnOnce(&mut History)) {
        let dir = self.network(name);
        let locked = dir.and_then(|dir| Ok((dir.lock_existing()?, dir)));
        if let Ok((_lock, dir)) = locked {
            dir.update_history(change);
        }
    }

    fn signal_node(
        &self,
        name: &str,
        node: NodeId,
        signal: Signal,
    ) -> Result<(Record, NodeRecord), Error> {
        let record = self.load(name)?;
        let found = record.find_up(node)?.clone();
        let pid = found.process.pid;
        match found.process.signal(signal) {
            Ok(()) => Ok((record, found)),
            Err(Errno::SRCH) => Err(Error::NodeDown(node, pid)),
            Err(_) => Err(Error::NotSignalled(node, pid)),
        }
    }
}

/// Converts a failure to remove the state into an error which also says that the nodes were
/// stopped.
fn cleanup_error(name: &str, ended: u64, error: Error) -> Error {
    match error {
        Error::State { path, source, .. } => {
            Error::StateStays { name: name.to_owned(), ended, path, source }
        }
        error => error,
    }
}

impl NetworkDir {
    /// Terminates the nodes of `record`, and removes this directory if none is left.
    fn stop(
        &self,
        request: &Request,
        record: &Record,
        attached: Vec<NodeId>,
        lock: &Lock,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Outcome, Error> {
        // Nodes that were removed earlier are not reported again.
        let is_relevant = |node: &&NodeRecord| !node.removed || record.is_up(node);
        let nodes: Vec<_> = record.nodes.iter().filter(is_relevant).cloned().collect();
        let outcome = self.terminate(record, &nodes, attached, request, progress);
        let report = &outcome.report;
        if report.left.is_empty() {
            let ended = (report.asked.len() + report.signalled.len()) as u64;
            self.remove(lock).map_err(|error| cleanup_error(&self.name, ended, error))?;
        }
        Ok(outcome)
    }

    /// Like [`terminate`], but also reports detached nodes, and reads unclean exits from the nodes'
    /// logs.
    fn terminate(
        &self,
        record: &Record,
        nodes: &[NodeRecord],
        attached: Vec<NodeId>,
        request: &Request,
        progress: &mut dyn FnMut(Progress),
    ) -> Outcome {
        let report = terminate(record, nodes.to_vec(), &attached, request, progress);
        let ended = nodes.iter().filter(|node| !report.gone.contains(&node.node));
        let failed = ended.filter_map(|node| Some((node.node, self.failed_exit(node)?))).collect();
        Outcome { report, detached: attached, failed }
    }

    /// Records when something happened to a node. If that fails, only the time is lost. Requires
    /// the lock.
    fn update_history(&self, change: impl FnOnce(&mut History)) {
        if let Ok(Some(mut record)) = self.read() {
            change(&mut record.history);
            let _ = self.write(&record);
        }
    }

    /// Marks nodes as removed before they are asked to exit. A manually started node unregisters
    /// itself on exit, and would block on the lock that the caller holds. The mark tells it to skip
    /// that step.
    fn mark_removed(&self, record: &Record, which: impl Fn(NodeId) -> bool) -> Result<(), Error> {
        let mut marked = record.clone();
        marked.nodes.iter_mut().for_each(|node| node.removed |= which(node.node));
        self.write(&marked)
    }
}

/// Terminates nodes, escalating from a request to signals.
fn terminate(
    record: &Record,
    nodes: Vec<NodeRecord>,
    attached: &[NodeId],
    request: &Request,
    progress: &mut dyn FnMut(Progress),
) -> StopReport {
    let total = nodes.len();
    let is_attached = |node: &NodeRecord| attached.contains(&node.node);
    let (mut up, gone): (Vec<_>, Vec<_>) =
        nodes.into_iter().partition(|node| is_attached(node) || record.is_up(node));
    let mut done = gone.len();
    progress(Progress::new(done, total));

    // Waits for some of the nodes in turn, which is fast because they exit concurrently. Removes
    // all nodes that have exited.
    let mut wait = |up: &mut Vec<NodeRecord>, timeout, waited_for: &BTreeSet<NodeId>| {
        let now = clock::now().monotonic;
        let is_gone = |node: &mut NodeRecord| {
            let is_waited_for = waited_for.contains(&node.node);
            node.process.wait_gone(if is_waited_for { now + timeout } else { now })
        };
        let gone = up.extract_if(.., is_gone).map(|node| {
            done += 1;
            progress(Progress::new(done, total));
            node.node
        });
        gone.collect::<Vec<_>>()
    };

    // An attached node belongs to another program. `attach-node` sees that it is marked as removed.
    let own: Vec<_> = up.iter().filter(|node| !is_attached(node)).cloned().collect();
    let mut leaving = send_to_all(&own, record, request);
    leaving.extend(attached);
    let timeout = if *request == Request::Leave { LEAVE_TIMEOUT } else { STOP_TIMEOUT };
    let handover_until = clock::monotonic() + HANDOVER_TIMEOUT;
    let mut asked = wait(&mut up, timeout, &leaving);

    while *request == Request::Leave && clock::monotonic() < handover_until {
        let is_leaving = |node: &&NodeRecord| leaving.contains(&node.node) && !is_attached(node);
        let rest: Vec<_> = up.iter().filter(is_leaving).cloned().collect();
        if rest.is_empty() {
            break;
        }
        leaving = send_to_all(&rest, record, &Request::Confirm);
        asked.extend(wait(&mut up, timeout, &leaving));
    }
    asked.sort_unstable();

    let mut signalled = Vec::new();
    // A suspended process does not handle SIGTERM.
    for (signal, timeout) in [(Signal::TERM, TERM_TIMEOUT), (Signal::KILL, KILL_TIMEOUT)] {
        let sent =
            |node: &&NodeRecord| matches!(node.process.signal(signal), Ok(()) | Err(Errno::SRCH));
        let sent = up.iter().filter(sent).map(|node| node.node).collect();
        signalled.extend(wait(&mut up, timeout, &sent));
    }
    signalled.sort_unstable();

    StopReport { asked, signalled, gone: numbers(&gone), left: numbers(&up) }
}

/// Returns the nodes of other programs. Call it before marking them as removed, because
/// `attach-node` then exits.
fn attached<'a>(nodes: impl IntoIterator<Item = &'a NodeRecord>) -> Vec<NodeId> {
    let is_attached = |it: &&NodeRecord| is_attachment(it.process.pid) && it.process.is_alive();
    nodes.into_iter().filter(is_attached).map(|it| it.node).collect()
}

fn numbers(nodes: &[NodeRecord]) -> Vec<NodeId> {
    nodes.iter().map(|node| node.node).collect()
}

/// Sends the request to all nodes and returns those that received it.
fn send_to_all(nodes: &[NodeRecord], record: &Record, request: &Request) -> BTreeSet<NodeId> {
    let mut received = BTreeSet::new();
    let nodes = nodes.iter().map(|node| (node.node, node.addr, request.clone()));
    let answers = fan_out::each(nodes.collect(), &record.key, ASK_TIMEOUT);
    let mut deadline = clock::now().monotonic + QUIET_MAX;
    while let Ok((node, answer)) = answers.recv_timeout(deadline.since(clock::now().monotonic)) {
        // A node that exits at once may close the connection before it has replied.
        if matches!(answer, Ok(_) | Err(client::Error::Closed(_) | client::Error::Io(..))) {
            received.insert(node);
            deadline = clock::now().monotonic + QUIET_MAX;
        }
    }
    received
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;

    use super::super::ProcessId;
    use super::super::test_support::{Helper, TempDir, record, soon, write_record};
    use super::*;

    fn ids(numbers: &[u32]) -> Vec<NodeId> {
        numbers.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn signals_unreachable_nodes_but_no_bystander() {
        let temp = TempDir::new();
        let (obeys_sigterm, ignores_sigterm, paused) =
            (Helper::idle(), Helper::ignoring_sigterm(), Helper::idle());
        let bystander = Helper::idle();
        // The bystander has reused the pid of a node that exited.
        let ended = ProcessId { started: bystander.process().started - 1, ..bystander.process() };
        let processes =
            [obeys_sigterm.process(), ignores_sigterm.process(), ended, paused.process()];
        let dir = write_record(&temp.state(), &record("default", &processes));
        temp.state().pause_node("default", NodeId(4)).unwrap();

        let mut done = 0;
        let mut progress = |progress: Progress| done = progress.done;
        let report = temp.state().stop("default", &mut progress).unwrap().report;

        assert_eq!(report.signalled, ids(&[1, 2, 4]));
        assert_eq!(report.gone, ids(&[3]));
        assert!(report.asked.is_empty() && report.left.is_empty());
        assert_eq!(done, 4);
        assert!(bystander.process().is_alive());
        assert!(!obeys_sigterm.process_is_alive() && !ignores_sigterm.process_is_alive());
        assert!(!dir.record_file().exists());
        assert_matches!(temp.state().stop("default", &mut |_| {}), Err(Error::NotRunning(..)));
    }

    #[test]
    fn foreign_record_kills_nothing() {
        let temp = TempDir::new();
        let bystander = Helper::idle();
        let mut copied = record("default", &[bystander.process()]);
        copied.place = "another".to_owned();
        let dir = write_record(&temp.state(), &copied);
        let stopped = temp.state().stop("default", &mut |_| {});
        assert_matches!(stopped, Err(Error::StateBroken(..)), "{stopped:?}");
        assert!(bystander.process().is_alive() && dir.record_file().exists());
    }

    #[test]
    fn truncated_record_kills_nothing() {
        let temp = TempDir::new();
        let helper = Helper::idle();
        let dir = write_record(&temp.state(), &record("default", &[helper.process()]));
        let whole = fs::read(dir.record_file()).unwrap();
        fs::write(dir.record_file(), &whole[..whole.len() - 1]).unwrap();
        let stopped = temp.state().stop("default", &mut |_| {});
        assert_matches!(stopped, Err(Error::StateBroken(..)));
        assert!(helper.process().is_alive());
        assert!(dir.record_file().exists());
    }

    #[test]
    fn a_removed_node_stays_in_the_record() {
        let temp = TempDir::new();
        let (one, two) = (Helper::idle(), Helper::idle());
        write_record(&temp.state(), &record("default", &[one.process(), two.process()]));
        let state = temp.state();
        state.remove_node("default", NodeId(1)).unwrap();
        assert!(!one.process_is_alive() && two.process().is_alive());
        assert!(state.load("default").unwrap().find(NodeId(1)).unwrap().removed);
        let again = state.remove_node("default", NodeId(1));
        assert_matches!(again, Err(Error::NodeRemoved(NodeId(1))));
        let unknown = state.remove_node("default", NodeId(3));
        let known = Some((NodeId(1), NodeId(2)));
        assert_matches!(unknown, Err(Error::UnknownNode(_, found)) if found == known);
        let report = state.stop("default", &mut |_| {}).unwrap().report;
        assert_eq!(report.signalled, ids(&[2]));
        assert!(report.gone.is_empty());
    }

    #[test]
    fn stale_state_is_cleaned_up() {
        let temp = TempDir::new();
        let state = temp.state();
        let helper = Helper::idle();
        let dir = write_record(&state, &record("default", &[helper.process()]));
        assert_eq!(state.list().unwrap().len(), 1);
        state.kill_node("default", NodeId(1)).unwrap();

        // A process that another test is spawning holds a copy of the lock until it has started, and
        // the cleanup is then left for later.
        let deadline = soon();
        loop {
            assert_matches!(state.load("default"), Err(Error::NotRunning(..)));
            if !dir.record_file().exists() {
                break;
            }
            assert!(clock::now().monotonic < deadline, "the record stays");
        }
        assert!(state.list().unwrap().is_empty());
    }

    #[test]
    fn pause_and_resume_are_applied_and_recorded() {
        let temp = TempDir::new();
        let state = temp.state();
        let helper = Helper::idle();
        write_record(&state, &record("default", &[helper.process()]));
        let paused = || state.load("default").unwrap().history.troubles[0].clone();
        state.pause_node("default", NodeId(1)).unwrap();
        assert_eq!((paused().matter, paused().until), (Matter::Paused(NodeId(1)), None));
        assert!(state.resume_node("default", NodeId(1)).unwrap());
        assert!(paused().until >= Some(paused().from));
        // Only a running process notices that its stdin was closed.
        let process = helper.process();
        helper.close_input();
        assert!(process.wait_gone(super::super::test_support::soon()));
    }
}
