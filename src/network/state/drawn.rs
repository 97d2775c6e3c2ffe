//! The records of nodes with drawn numbers: those that a node picks at random from
//! [`DRAWN_NUMBERS`]. Such a number is not reused, so its record is useless once the process has
//! exited.

use gossip_node::runtime::DRAWN_NUMBERS;
use gossip_protocol::NodeId;

use super::super::{Error, Matter, NodeRecord, ProcessId, Record, StateDir};

impl StateDir {
    /// Removes every trace of the nodes with drawn numbers that have exited.
    pub(crate) fn forget_drawn(&self, name: &str) -> Result<(), Error> {
        self.update(name, |_| {})
    }

    /// Marks a node as removed if it is recorded and its process has exited.
    pub(crate) fn forget_exited(&self, name: &str, node: NodeId) -> Result<(), Error> {
        self.update(name, |record| {
            let has_exited = |it: &&mut NodeRecord| it.node == node && !it.process.is_alive();
            record.nodes.iter_mut().filter(has_exited).for_each(|it| it.removed = true);
        })
    }

    /// Records that the node in `process` has drawn another number.
    pub(crate) fn renumber(&self, name: &str, process: ProcessId, to: NodeId) -> Result<(), Error> {
        self.update(name, |record| {
            for node in record.nodes.iter_mut().filter(|node| node.process == process) {
                node.node = to;
            }
            record.nodes.sort_by_key(|node| node.node);
        })
    }

    fn update(&self, name: &str, change: impl FnOnce(&mut Record)) -> Result<(), Error> {
        let (dir, _lock, mut record) = self.lock_running(name)?;
        change(&mut record);
        let is_drawn = |node: NodeId| DRAWN_NUMBERS.contains(&node.0);
        record.nodes.retain(|node| !is_drawn(node.node) || node.process.is_alive());
        let Record { nodes, history, .. } = &mut record;
        history.troubles.retain(|trouble| match trouble.matter {
            Matter::Paused(node) | Matter::Down(node) | Matter::Removed(node) => {
                !is_drawn(node) || nodes.iter().any(|other| other.node == node)
            }
            Matter::Fault(_) => true,
        });
        dir.write(&record)
    }
}
