//! Adds single nodes to a network: registering, restarting and adding.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use gossip_node::runtime::clock;
use gossip_protocol::{Incarnation, Key, Keys, NodeId, PeerAddr, Start, Wall};

use super::launcher::Launcher;
use super::node_config::PlannedNode;
use super::reconfigure::Gap;
use super::state::{LOCK_TIMEOUT, NetworkDir};
use super::{
    Error, Matter, NodeRecord, ProcessId, Record, StateDir, Trouble, node_config, ports,
    random_bytes,
};

impl StateDir {
    /// Registers a node that runs in the current process, creating the network's record if needed.
    /// During a rotation, the nodes that are already registered may use any of `keys`.
    ///
    /// # Errors
    ///
    /// Fails if the network uses a different key or a node with this number is up.
    pub fn register(&self, name: &str, keys: &Keys, node: NodeRecord) -> Result<(), Error> {
        let dir = self.network(name)?;
        let _lock = dir.create_and_lock(&|| false)?;
        let mut record = match dir.read()? {
            Some(record) if record.any_up() => record,
            _ => {
                dir.clear()?;
                Record::new(name, *keys.first())
            }
        };

        if !keys.iter().any(|key| *key == record.key) {
            return Err(Error::OtherKey(name.to_owned()));
        }
        if let Ok(existing) = record.find(node.node)
            && record.is_up(existing)
        {
            return Err(Error::NodeUp(node.node, existing.process.pid));
        }

        record.put(node, clock::now().wall);
        dir.write(&record)
    }

    /// Records the key that this process's node now uses, which commands need for its control port.
    /// The other nodes of a rotation accept it too.
    pub(crate) fn record_key(&self, name: &str, key: &Key) -> Result<(), Error> {
        // A launched network has many nodes that all notice the same change.
        if self.peek(name)?.is_some_and(|record| record.key == *key) {
            return Ok(());
        }
        let (dir, _lock, mut record) = self.lock_running(name)?;
        record.key = *key;
        dir.write(&record)
    }

    /// Unregisters a node that runs in the current process. The last node also removes the
    /// network's state. Does nothing if another command has removed the node or is waiting for it
    /// to exit.
    ///
    /// # Errors
    ///
    /// Fails if the state cannot be written.
    pub fn unregister(&self, name: &str, node: NodeId) -> Result<(), Error> {
        let dir = self.network(name)?;
        let is_unregistered = || matches!(registered(&dir, node), Ok(None));
        if is_unregistered() {
            return Ok(());
        }
        let lock = match dir.lock(LOCK_TIMEOUT, &is_unregistered) {
            Err(Error::Interrupted | Error::NotRunning(..)) => return Ok(()),
            locked => locked?,
        };
        let Some(mut record) = registered(&dir, node)? else { return Ok(()) };
        record.nodes.retain(|other| other.node != node);
        record.history.begin(Matter::Removed(node));
        if record.any_up() { dir.write(&record) } else { dir.remove(&lock) }
    }

    /// Restarts a removed or crashed node as a new incarnation at the same address. On a ring it
    /// returns to its old position. Otherwise it gets those of its old neighbours that are running,
    /// and replacements for the rest.
    ///
    /// # Errors
    ///
    /// Fails if the node does not exist, is already up or cannot be started.
    pub(crate) fn start_node(
        &self,
        name: &str,
        node: NodeId,
        program: &Path,
    ) -> Result<NodeRecord, Error> {
        let (dir, _lock, record) = self.lock_running(name)?;
        let before = record.find(node)?;
        if record.is_up(before) {
            return Err(Error::NodeUp(node, before.process.pid));
        }

        let incarnation = before.incarnation + 1;
        let gap = record.gap(node);
        let peers = match &gap {
            Some(gap) => gap.ends.to_vec(),
            None => record.choose_peers(node, incarnation, &before.peers)?,
        };

        let start = Start { incarnation, nonce: random_bytes()? };
        start_one(&dir, record.clone(), before.peer_addr(), start, peers, gap, program)
    }

    /// Adds a node with the next number on the next free port. Without `peers`, it gets the
    /// network's average number of neighbours, chosen at random from the running nodes; on a ring,
    /// it is inserted between the last node and the first.
    ///
    /// # Errors
    ///
    /// Fails if one of the peers is not up or the node cannot be started.
    pub(crate) fn add_node(
        &self,
        name: &str,
        peers: Option<&[NodeId]>,
        program: &Path,
    ) -> Result<NodeRecord, Error> {
        let (dir, _lock, record) = self.lock_running(name)?;
        let (node, addr) = record.next_node(ports::is_taken)?;

        let mut gap = None;
        let peers = if let Some(peers) = peers.filter(|peers| !peers.is_empty()) {
            // Remove duplicates.
            let peers = BTreeSet::from_iter(peers);
            let found = peers.into_iter().map(|peer| Ok(record.find_up(*peer)?.peer_addr()));
            found.collect::<Result<_, Error>>()?
        } else {
            gap = record.gap(node);
            match &gap {
                Some(gap) => gap.ends.to_vec(),
                None => record.choose_peers(node, 1, &[])?,
            }
        };

        let start = Start { incarnation: 1, nonce: random_bytes()? };
        start_one(&dir, record, PeerAddr { node, addr }, start, peers, gap, program)
    }
}

/// Starts one node, linked to `peers`, and adds it to the record. On a ring, `gap` is where it is
/// inserted, and `peers` are the gap's ends. Call it with the lock held.
fn start_one(
    dir: &NetworkDir,
    mut record: Record,
    PeerAddr { node, addr }: PeerAddr,
    start: Start,
    mut peers: Vec<PeerAddr>,
    gap: Option<Gap>,
    program: &Path,
) -> Result<NodeRecord, Error> {
    ports::check_free(addr)?;
    // Detect a full disk before the node starts; otherwise its neighbours would wait for it
    // forever.
    dir.write(&record)?;

    let join = dir.read_join(&record)?;
    let began = clock::now().wall;
    let settings = &record.settings;

    peers.sort_unstable();
    let sample = record.choose(node, start.incarnation, settings.limits.sample_max);
    let mut config =
        node_config::config(node, start, record.key, record.seed, peers, sample, settings);
    config.directory =
        node_config::directory(record.nodes.iter().map(NodeRecord::peer_addr), settings);

    let interrupted = AtomicBool::new(false);
    let mut launcher = Launcher {
        dir,
        program,
        faults: &record.sending_rules(),
        metrics: settings.metrics,
        join: join.as_ref(),
        options: &dir.read_options(&record)?,
        interrupted: &interrupted,
        progress: &mut |_| {},
    };
    let (mut nodes, children) = launcher.launch(&[PlannedNode { config, addr }])?;

    let before = record.clone();
    let started = nodes.remove(0);
    record.put(started.clone(), began);
    dir.write(&record)?;

    if let Err(error) = launcher.confirm(std::slice::from_ref(&started), &record.key) {
        drop(children);
        dir.write(&before)?;
        return Err(error);
    }
    children.release();

    if let Some(gap) = gap {
        record.insert(started.peer_addr(), &gap);
        dir.write(&record)?;
    }
    Ok(started)
}

impl Record {
    /// Inserts a node that started at this time, replacing any node with the same number.
    fn put(&mut self, node: NodeRecord, began: Wall) {
        let nodes = self.nodes.len();
        self.nodes.retain(|other| other.node != node.node);
        // No command recorded an outage, so add one. A new node was down since the network started.
        // A listed node crashed at an unknown time, so its outage has zero length.
        if !self.history.is_gone(node.node) {
            let was_listed = self.nodes.len() < nodes;
            let since = if was_listed { began } else { Wall(self.started_at) };
            self.history.add(Trouble::of(Matter::Down(node.node), since));
        }
        self.history.end_of(node.node, began);
        let at = self.nodes.partition_point(|other| other.node < node.node);
        self.nodes.insert(at, node);
    }

    /// The next node number and its address: the port derived from the number, or the next port
    /// that neither another program nor any node of this network, even a dead one, uses.
    fn next_node(
        &self,
        is_taken: impl Fn(SocketAddr) -> bool,
    ) -> Result<(NodeId, SocketAddr), Error> {
        if self.kind.is_none() {
            return Err(Error::ByHand(self.name.clone()));
        }

        let last = self.nodes.iter().map(|node| node.node.0).max().unwrap_or(0);
        let number = last.saturating_add(1);
        let origin = self.ports_origin;
        let first = u16::try_from(number - self.number_base())
            .ok()
            .and_then(|number| origin.checked_add(number));
        let mut addrs = first
            .into_iter()
            .flat_map(|first| first..=u16::MAX)
            .map(|port| SocketAddr::from(([127, 0, 0, 1], port)));

        let is_free = |addr: &SocketAddr| {
            !self.nodes.iter().any(|node| node.addr == *addr) && !is_taken(*addr)
        };
        let addr = addrs.find(is_free).ok_or(Error::Ports(origin, number))?;
        Ok((NodeId(number), addr))
    }

    /// Chooses neighbours: the node's old ones that are running, topped up to the same count. A
    /// node that had none gets the average number.
    fn choose_peers(
        &self,
        node: NodeId,
        incarnation: Incarnation,
        old: &[NodeId],
    ) -> Result<Vec<PeerAddr>, Error> {
        let links: usize = self.nodes.iter().map(|node| node.peers.len()).sum();
        let nodes = self.nodes.len().max(1);
        let mean_degree = ((links + nodes / 2) / nodes).max(1);
        // To find the old neighbours, draw all running nodes and sort those to the front.
        let (amount, drawn) =
            if old.is_empty() { (mean_degree, mean_degree) } else { (old.len(), nodes) };
        let mut peers = self.choose(node, incarnation, drawn);
        peers.sort_by_key(|peer| !old.contains(&peer.node));
        peers.truncate(amount);
        if peers.is_empty() { Err(Error::NoPeers(self.name.clone())) } else { Ok(peers) }
    }

    /// Up to `amount` other running nodes, drawn uniformly.
    fn choose(&self, node: NodeId, incarnation: Incarnation, amount: usize) -> Vec<PeerAddr> {
        let is_candidate = |other: &&NodeRecord| other.node != node && self.is_running(other);
        let others: Vec<PeerAddr> =
            self.nodes.iter().filter(is_candidate).map(NodeRecord::peer_addr).collect();
        let seed = node_config::sample_seed(self.seed, node, incarnation);
        node_config::draw(others.len(), amount, seed).into_iter().map(|at| others[at]).collect()
    }
}

/// The record, if it lists the node as this process and no command is removing it.
fn registered(dir: &NetworkDir, node: NodeId) -> Result<Option<Record>, Error> {
    let me =
        ProcessId::current().map_err(|source| Error::System("read the process table", source))?;
    let is_me = |existing: &NodeRecord| existing.process == me && !existing.removed;
    Ok(dir.read()?.filter(|record| record.find(node).is_ok_and(is_me)))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;

    use super::super::test_support::{Helper, TempDir, record, script, write_record};
    use super::*;

    const KEY: Key = Key([9; 32]);

    fn me(number: u32) -> NodeRecord {
        let mut nodes = record("any", &[ProcessId::current().unwrap()]).nodes;
        NodeRecord { node: NodeId(number), ..nodes.remove(0) }
    }

    #[test]
    fn first_registration_creates_state_and_last_removes_it() {
        let temp = TempDir::new();
        let state = temp.state();
        state.register("default", &KEY.into(), me(7)).unwrap();
        state.register("default", &KEY.into(), me(3)).unwrap();
        let record = state.load("default").unwrap();
        assert!(record.kind.is_none());
        let numbers: Vec<u32> = record.nodes.iter().map(|node| node.node.0).collect();
        assert_eq!(numbers, [3, 7]);
        state.unregister("default", NodeId(3)).unwrap();
        assert!(state.load("default").unwrap().find(NodeId(3)).is_err());
        state.unregister("default", NodeId(7)).unwrap();
        assert!(!state.network("default").unwrap().path.exists());
        state.unregister("default", NodeId(7)).unwrap();
    }

    #[test]
    fn starting_a_node_records_its_outage() {
        let up = ProcessId::current().unwrap();
        let mut record = record("default", &[up; 3]);
        let spans = |record: &Record, node| -> Vec<(u64, Option<u64>)> {
            let troubles = record.history.troubles.iter();
            let own = troubles.filter(|trouble| trouble.matter == Matter::Down(NodeId(node)));
            own.map(|trouble| (trouble.from.0, trouble.until.map(|until| until.0))).collect()
        };
        // The crash time is unknown, so the outage has zero length.
        record.put(me(2), Wall(70));
        assert_eq!(spans(&record, 2), [(70, Some(70))]);
        record.history.add(Trouble::of(Matter::Down(NodeId(2)), Wall(80)));
        record.put(me(2), Wall(90));
        assert_eq!(spans(&record, 2), [(70, Some(70)), (80, Some(90))]);
        // A new node counts as down since the network started.
        record.put(me(4), Wall(90));
        assert_eq!(spans(&record, 4), [(record.started_at, Some(90))]);
    }

    #[test]
    fn unwritable_record_prevents_a_start() {
        let temp = TempDir::new();
        let state = temp.state();
        let other = Helper::idle();
        let dir = write_record(&state, &record("default", &[other.process()]));
        fs::create_dir(dir.path.join("network.json.gossip-new")).unwrap();
        let program = script(&temp, "echo started >&2");
        let added = state.add_node("default", None, &program);
        assert_matches!(added, Err(Error::State { .. }), "{added:?}");
        assert!(!dir.log_file(NodeId(2)).exists(), "the others have met it");
    }

    #[test]
    fn rejects_duplicate_number_and_wrong_key() {
        let temp = TempDir::new();
        let state = temp.state();
        let other = Helper::idle();
        write_record(&state, &record("default", &[other.process()]));
        let twice = state.register("default", &KEY.into(), me(1));
        assert_matches!(twice, Err(Error::NodeUp(NodeId(1), _)), "{twice:?}");
        let foreign = state.register("default", &Key([8; 32]).into(), me(2));
        assert_matches!(foreign, Err(Error::OtherKey(_)), "{foreign:?}");
        // Node 1 runs in another process, so this one cannot unregister it.
        state.unregister("default", NodeId(1)).unwrap();
        assert_eq!(state.load("default").unwrap().nodes.len(), 1);
    }

    #[test]
    fn removed_node_unregisters_without_the_lock() {
        let temp = TempDir::new();
        let state = temp.state();
        state.register("default", &KEY.into(), me(1)).unwrap();
        let dir = state.network("default").unwrap();
        let lock = dir.lock_existing().unwrap();
        let mut record = dir.read().unwrap().unwrap();
        record.nodes[0].removed = true;
        dir.write(&record).unwrap();
        state.unregister("default", NodeId(1)).unwrap();
        drop(lock);
    }

    #[test]
    fn registration_replaces_stale_state() {
        let temp = TempDir::new();
        let state = temp.state();
        let gone = ProcessId { pid: 1, started: u64::MAX };
        write_record(&state, &record("default", &[gone, gone]));
        state.register("default", &Key([8; 32]).into(), me(5)).unwrap();
        assert_eq!(state.load("default").unwrap().nodes.len(), 1);
    }

    #[test]
    fn new_node_gets_next_number_and_mean_degree() {
        let up = ProcessId::current().unwrap();
        let mut record = record("default", &[up; 6]);
        for node in &mut record.nodes {
            node.peers = vec![NodeId(1), NodeId(2), NodeId(3)];
        }
        record.nodes.remove(1);
        let (node, addr) = record.next_node(|_| false).unwrap();
        assert_eq!((node, addr.port()), (NodeId(7), 7_007));
        // Port 7007 is taken by another program, and 7008 is reserved for a recorded node.
        record.nodes[0].addr.set_port(7_008);
        let (node, addr) = record.next_node(|addr| addr.port() == 7_007).unwrap();
        assert_eq!((node, addr.port()), (NodeId(7), 7_009));
        assert_matches!(record.next_node(|_| true), Err(Error::Ports(..)));
        let peers = record.choose_peers(node, 1, &[]).unwrap();
        assert_eq!(peers.len(), 3);
        record.nodes.clear();
        assert_matches!(record.choose_peers(node, 1, &[]), Err(Error::NoPeers(_)));
        record.kind = None;
        assert_matches!(record.next_node(|_| false), Err(Error::ByHand(_)));
    }

    #[test]
    fn restarted_node_keeps_live_peers_and_replaces_others() {
        let up = ProcessId::current().unwrap();
        let mut record = record("default", &[up; 6]);
        record.nodes[0].peers = vec![NodeId(2), NodeId(3), NodeId(4)];
        record.nodes[2].removed = true;
        let back = record.nodes[0].peers.clone();
        let peers = record.choose_peers(NodeId(1), 2, &back).unwrap();
        let numbers: Vec<u32> = peers.iter().map(|peer| peer.node.0).collect();
        assert_eq!(numbers.len(), 3);
        assert!(numbers.contains(&2) && numbers.contains(&4), "{numbers:?}");
        assert!(numbers.contains(&5) || numbers.contains(&6), "{numbers:?}");
        record.nodes.truncate(1);
        assert_matches!(record.choose_peers(NodeId(1), 2, &back), Err(Error::NoPeers(_)));
    }
}
