//! Starts nodes, injects faults and waits for conditions.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use std::{fs, process};

use crossbeam_channel::{after, tick};
use gossip_node::protocol::{Effect, FaultRule, PeerAddr, PeerState};
use gossip_node::{Builder, Handle, Item, Key, Limits, Message, NodeId, Subscription};

/// How long anything that must happen may take on a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for something that must not happen.
pub(crate) const SHORT_WAIT: Duration = Duration::from_millis(200);

pub(crate) const KEY: Key = Key([1; 32]);

/// A node on a free port of loopback.
pub(crate) fn builder() -> Builder {
    Builder::new(KEY).listen(([127, 0, 0, 1], 0).into())
}

/// Limits with which a node retains at most this many messages.
pub(crate) fn retaining(messages_max: usize) -> Limits {
    Limits { messages_max, ..Limits::default() }
}

/// Starts one node from `first` and a default node that joins it, and waits until they are
/// neighbours.
pub(crate) fn pair(first: Builder) -> [Handle; 2] {
    let first = first.spawn().unwrap();
    let second = builder().join([first.local_addr()]).spawn().unwrap();
    wait_until("the nodes are linked", || neighbours(&first) == 1 && neighbours(&second) == 1);
    [first, second]
}

/// Starts nodes 1 to `count` with fixed links from each to the next, and waits until those links
/// are up.
pub(crate) fn line(count: u32) -> Vec<Handle> {
    let mut nodes: Vec<Handle> = Vec::new();
    for number in 1..=count {
        let previous =
            nodes.last().map(|it| PeerAddr { node: NodeId(number - 1), addr: it.local_addr() });
        nodes.push(builder().number(NodeId(number)).peers(previous).spawn().unwrap());
    }
    let link_ends = || nodes.iter().map(neighbours).sum::<usize>();
    wait_until("the line is linked", || link_ends() == 2 * (nodes.len() - 1));
    nodes
}

/// Counts the node's live neighbours.
pub(crate) fn neighbours(node: &Handle) -> usize {
    node.info().unwrap().peers.iter().filter(|peer| peer.state == PeerState::Alive).count()
}

/// A rule that drops this fraction of the datagrams to the nodes whose numbers are in the inclusive
/// ranges `to`, or to all nodes if `to` is empty.
pub(crate) fn loss(loss: f64, to: &[(u32, u32)]) -> FaultRule {
    FaultRule { from: Vec::new(), to: to.to_vec(), effect: Effect { loss, ..Effect::default() } }
}

/// Drops everything that the node sends.
pub(crate) fn mute(node: &Handle) {
    node.set_faults(vec![loss(1.0, &[])]).unwrap();
}

#[track_caller]
pub(crate) fn wait_until(what: &str, mut is_met: impl FnMut() -> bool) {
    let (deadline, ticks) = (after(TIMEOUT), tick(Duration::from_millis(5)));
    while !is_met() {
        assert!(deadline.try_recv().is_err(), "timed out waiting until {what}");
        ticks.recv().unwrap();
    }
}

#[track_caller]
pub(crate) fn next_message(subscription: &Subscription) -> Message {
    match subscription.recv_timeout(TIMEOUT).unwrap() {
        Item::Message(message) => message,
        Item::Gap(gap) => panic!("missed {gap}"),
    }
}

/// Returns distinct payloads.
pub(crate) fn numbered(count: usize) -> Vec<String> {
    (0..count).map(|number| number.to_string()).collect()
}

/// A path for a data directory, which is removed on drop.
pub(crate) struct TempDir(PathBuf);

impl TempDir {
    pub(crate) fn new() -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!("library-{}-{}", process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        // A killed test may have had the same pid.
        let _ = fs::remove_dir_all(&path);
        Self(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
