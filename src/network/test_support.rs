//! Test fixtures: directories and processes that are cleaned up on drop.

use std::fs;
use std::io::{Read, Write};
use std::net::UdpSocket;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::{Key, Monotonic, NodeId};
use gossip_sim::topology::Kind;

use super::state::NetworkDir;
use super::{NodeRecord, ProcessId, Record, StateDir};

/// A deadline that no healthy machine reaches.
pub(super) fn soon() -> Monotonic {
    clock::now().monotonic + Duration::from_secs(20)
}

/// A unique temporary directory, removed recursively on drop.
pub(crate) struct TempDir(PathBuf);

impl TempDir {
    pub(crate) fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("gossip-unit-{}-{number}", std::process::id());
        let path = std::env::temp_dir().join(name);
        // The umask may let the group write, and such a state directory is refused.
        fs::DirBuilder::new().recursive(true).mode(0o755).create(&path).unwrap();
        Self(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    pub(super) fn state(&self) -> StateDir {
        StateDir::at(&self.0)
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// A stand-in for a node process. It idles until its stdin is closed, and is killed on drop.
pub(super) struct Helper(Child);

impl Helper {
    /// Runs a shell with the argument `run-node`, because only node processes are ever signalled.
    pub(super) fn idle() -> Self {
        Self::command(Command::new("sh").args(["-c", "read -r line", "run-node"]))
    }

    /// Like [`Helper::idle`], but ignores SIGTERM.
    pub(super) fn ignoring_sigterm() -> Self {
        let mut child = Command::new("sh");
        child
            .args(["-c", "trap '' TERM; echo deaf; while read -r line; do :; done"])
            .arg("run-node");
        let mut helper = Self::command(child.stdout(Stdio::piped()));
        // Wait for the `echo`, which shows that the trap is installed.
        let mut byte = [0];
        helper.0.stdout.as_mut().unwrap().read_exact(&mut byte).unwrap();
        helper
    }

    pub(super) fn command(command: &mut Command) -> Self {
        let helper = Self(command.stdin(Stdio::piped()).spawn().unwrap());
        // A new process's arguments become readable slightly after it is spawned.
        while crate::platform::process_arguments(helper.0.id()).is_empty() {
            std::thread::yield_now();
        }
        helper
    }

    pub(super) fn process(&self) -> ProcessId {
        ProcessId::of(self.0.id()).unwrap()
    }

    pub(super) fn process_is_alive(&self) -> bool {
        self.process().is_alive()
    }

    /// Closes the process's stdin and waits for it to exit.
    pub(super) fn close_input(mut self) {
        self.0.stdin = None;
        let _ = self.0.wait();
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A record of nodes 1, 2, … with these processes, and nothing behind their control ports.
pub(super) fn record(name: &str, processes: &[ProcessId]) -> Record {
    // A port that was just released is almost certainly unused, and any process that takes it lacks
    // the key.
    let port = || UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let node = |(index, process): (usize, &ProcessId)| NodeRecord {
        node: NodeId(index as u32 + 1),
        addr: port(),
        incarnation: 1,
        process: *process,
        removed: false,
        peers: Vec::new(),
    };
    Record {
        kind: Some(Kind::Circular),
        seed: 1,
        ports_origin: 7_000,
        nodes: processes.iter().enumerate().map(node).collect(),
        ..Record::new(name, Key([9; 32]))
    }
}

/// Writes a record to its network's directory.
pub(super) fn write_record(state: &StateDir, record: &Record) -> NetworkDir {
    let dir = state.network(&record.name).unwrap();
    let lock = dir.create_and_lock(&|| false).unwrap();
    dir.write(record).unwrap();
    drop(lock);
    dir
}

/// Creates a shell script to run in place of the node executable.
pub(super) fn script(temp: &TempDir, text: &str) -> PathBuf {
    let path = temp.path().join("node.sh");
    // A child process writes the file. If this process did, a child that another test forks at that
    // moment would inherit the writable descriptor, and executing the script would fail with
    // ETXTBSY.
    let mut child = Command::new("sh")
        .args(["-c", "cat > \"$0\" && chmod 700 \"$0\""])
        .arg(&path)
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    let stdin = child.stdin.take().unwrap();
    { stdin }.write_all(format!("#!/bin/sh\n{text}\n").as_bytes()).unwrap();
    assert!(child.wait().unwrap().success());
    path
}
