//! Lists the "proven" nodes: registered nodes that support the challenge-response control
//! handshake. No command sends them the plain token, as it would to a node of an earlier release.
//!
//! The process of `attach-node` or `run-node` can outlive its node's port, which another program may
//! then take. The record's fields are fixed by earlier releases, so the list is a file of its own.
//! It is in `logs/`, because every release removes that with the network.

use std::path::PathBuf;

use gossip_node::control::set_proven;
use serde::{Deserialize, Serialize};

use super::NetworkDir;
use super::trusted_files::read_file;
use crate::network::{Error, ProcessId, Record};

const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Proven {
    version: u32,
    /// Processes instead of ports, because a node of an earlier release may use the port next.
    processes: Vec<ProcessId>,
}

impl NetworkDir {
    /// Adds a process to the list. Call it with the lock held, before the record is written.
    pub(in crate::network) fn add_proven(
        &self,
        record: &Record,
        process: ProcessId,
    ) -> Result<(), Error> {
        let mut processes = self.read_proven()?;
        processes
            .retain(|it| *it != process && record.nodes.iter().any(|node| node.process == *it));
        processes.push(process);
        let text = serde_json::to_vec(&Proven { version: VERSION, processes });
        self.replace(&self.proven_file(), &text.expect("the list is plain data"))
    }

    /// Keeps this process from sending the token to the listed nodes that are up.
    pub(super) fn require_handshakes(&self, record: &Record) -> Result<(), Error> {
        let processes = self.read_proven()?;
        let listed = record.nodes.iter().filter(|node| processes.contains(&node.process));
        listed.filter(|node| record.is_up(node)).for_each(|node| set_proven(node.addr.port()));
        Ok(())
    }

    /// A list that this release cannot parse counts as empty, so that the nodes can be stopped.
    fn read_proven(&self) -> Result<Vec<ProcessId>, Error> {
        let file = read_file(&self.proven_file())?;
        let proven = file.and_then(|(text, _)| serde_json::from_slice::<Proven>(&text).ok());
        Ok(proven.filter(|it| it.version == VERSION).map_or(Vec::new(), |it| it.processes))
    }

    fn proven_file(&self) -> PathBuf {
        self.path.join("logs").join("proven.json")
    }
}

#[cfg(test)]
mod tests {
    use gossip_node::control::is_proven;

    use crate::network::ProcessId;
    use crate::network::test_support::{Helper, TempDir, record, write_record};

    #[test]
    fn applies_only_to_listed_processes_that_are_up() {
        let (temp, unlisted) = (TempDir::new(), Helper::idle());
        let me = ProcessId::current().unwrap();
        let exited = ProcessId { started: me.started - 1, ..me };
        let mut record = record("default", &[me, exited, unlisted.process()]);
        // Nothing is bound or connected, and no other test uses these ports.
        let ports = [1, 2, 3];
        record.nodes.iter_mut().zip(ports).for_each(|(node, port)| node.addr.set_port(port));
        let dir = write_record(&temp.state(), &record);
        for process in [me, exited] {
            dir.add_proven(&record, process).unwrap();
        }
        dir.read().unwrap();
        assert_eq!(ports.map(is_proven), [true, false, false]);
    }
}
