//! Node values from the shell command of `--value-from`.

use std::io::Read;
use std::process::{ChildStdout, Command, Stdio};

use gossip_protocol::NodeId;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use super::nodes::interrupted;
use crate::cli::interrupt::Interrupt;
use crate::cli::{Error, node_value};

/// Runs a shell command for a node, and parses its output as the node's value.
pub(super) fn from_command(
    command: &str,
    node: NodeId,
    interrupt: &Interrupt,
) -> Result<f64, Error> {
    let failed = |why| {
        Error::failed(
            format!("cannot get a value for node {node}"),
            why,
            format!("try the command in a shell, with GOSSIP_NODE={node}"),
        )
    };

    let mut shell = Command::new("sh");
    shell.args(["-c", command]).env("GOSSIP_NODE", node.to_string());
    shell.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::inherit());
    let mut shell = shell.spawn().map_err(|error| failed(format!("cannot run sh: {error}")))?;

    let printed = read_output(shell.stdout.take().expect("stdout is piped"), interrupt);
    if interrupt.seen() || printed.len() > PRINTED_BYTES_MAX {
        let _ = shell.kill();
    }
    let status = shell.wait().map_err(|error| failed(error.to_string()))?;

    if interrupt.seen() {
        return Err(interrupted("before it started"));
    }
    if printed.len() > PRINTED_BYTES_MAX {
        return Err(failed(format!("`{command}` printed too much for a number")));
    }
    if !status.success() {
        return Err(failed(format!("`{command}` failed ({status})")));
    }

    let text = String::from_utf8_lossy(&printed);
    node_value::parse(&text)
        .map_err(|why| failed(format!("`{command}` printed {:?}: {why}", text.trim())))
}

/// The most output that is read; no number is longer.
const PRINTED_BYTES_MAX: usize = 4_096;

/// Reads until end of file, the size limit or an interrupt.
fn read_output(mut from: ChildStdout, interrupt: &Interrupt) -> Vec<u8> {
    const POLL_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };
    let mut read = Vec::new();
    while read.len() <= PRINTED_BYTES_MAX && !interrupt.seen() {
        let mut waiting = [PollFd::new(&from, PollFlags::IN)];
        if matches!(poll(&mut waiting, Some(&POLL_INTERVAL)), Ok(0) | Err(Errno::INTR)) {
            continue;
        }
        let mut bytes = [0; PRINTED_BYTES_MAX];
        match from.read(&mut bytes) {
            Ok(0) | Err(_) => break,
            Ok(count) => read.extend_from_slice(&bytes[..count]),
        }
    }
    read
}
