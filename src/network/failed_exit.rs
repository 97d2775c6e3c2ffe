//! Tells the command that stops a node why the node did not stop cleanly.
//!
//! That command is not the node's parent, so it sees neither the exit code nor stderr, and the
//! control port is closed by then. The node therefore ends its log in the state directory with a
//! line in a fixed form.

use std::io::Write;

use super::state::NetworkDir;
use super::{NodeRecord, ProcessId, StateDir, node_log};

/// The last line of the log of a node that runs in this process, without a newline.
pub(crate) fn line(why: &str) -> String {
    prefix(std::process::id()) + &why.replace('\n', " ")
}

/// The pid sets the line apart from that of an earlier node with the same log.
fn prefix(pid: u32) -> String {
    format!("error: process {pid} did not stop cleanly: ")
}

impl StateDir {
    /// Logs [`line`] if a command is stopping the node that runs in this process.
    pub(crate) fn log_failed_exit(&self, name: &str, why: &str) -> Option<()> {
        let dir = self.network(name).ok()?;
        let me = ProcessId::current().ok()?;
        let record = dir.read().ok()??;
        let node = record.nodes.iter().find(|node| node.process == me && node.removed)?;
        writeln!(dir.open_log(node.node).ok()?, "{}", line(why)).ok()
    }
}

impl NetworkDir {
    /// Why a node that has exited did not stop cleanly, if it said so.
    pub(super) fn failed_exit(&self, node: &NodeRecord) -> Option<String> {
        let last = node_log::tail(&self.log_file(node.node), 1);
        last.split_once(&prefix(node.process.pid)).map(|(_, why)| why.to_owned())
    }
}
