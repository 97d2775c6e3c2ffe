//! A `follow-messages` process with a cursor file, and what it has read.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::process::{Child, Stdio};

use rustix::process::Signal;
use serde_json::Value;

use super::history::{Id, Read};
use crate::harness::hosts::Host;
use crate::harness::{signal, wait_for};

/// The follower of one host. It outlives that host's nodes, and is killed on drop.
pub(super) struct Follower<'a> {
    host: &'a Host<'a>,
    child: Child,
    output: File,
    /// The start of a line that is still being written.
    unparsed: Vec<u8>,
    reads: Vec<Read>,
}

impl<'a> Follower<'a> {
    pub(super) fn start(host: &'a Host<'a>) -> Self {
        let arguments = format!("follow-messages local -q --json --cursor {}.cursor", host.number);
        // Behind a pipe or socket, the cursor would stay before the last lines, and a restart would repeat them.
        let file = tempfile::NamedTempFile::new().unwrap();
        let output = file.reopen().unwrap();
        let stdout = file.into_file();
        let child =
            host.command(&arguments).stdout(stdout).stderr(Stdio::inherit()).spawn().unwrap();
        Self { host, child, output, unparsed: Vec::new(), reads: Vec::new() }
    }

    /// Stops the process, and starts another from its cursor. The stop is clean, because a follower
    /// may repeat messages after a crash.
    pub(super) fn restart(&mut self) {
        signal(self.child.id().try_into().unwrap(), Signal::TERM);
        wait_for("the follower to stop", || self.child.try_wait().unwrap().is_some());
        assert_eq!(self.child.wait().unwrap().code(), Some(0));

        let reads = self.reads().to_vec();
        *self = Self::start(self.host);
        self.reads = reads;
    }

    /// Everything read so far.
    pub(super) fn reads(&mut self) -> &[Read] {
        self.output.read_to_end(&mut self.unparsed).unwrap();
        let end = self.unparsed.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        let lines = String::from_utf8(self.unparsed.drain(..end).collect()).unwrap();
        self.reads.extend(lines.lines().map(parse));
        &self.reads
    }

    /// Whether the follower has read or skipped all these ids.
    pub(super) fn has_passed<'i>(&mut self, mut ids: impl Iterator<Item = &'i Id>) -> bool {
        let mut positions = BTreeMap::new();
        for id in self.reads().iter().map(Read::last) {
            positions.insert(&id.sender, id.sequence);
        }
        ids.all(|id| positions.get(&id.sender) >= Some(&id.sequence))
    }
}

impl Drop for Follower<'_> {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn parse(line: &str) -> Read {
    let event: Value = serde_json::from_str(line).unwrap();
    let field = |name: &str| event[name].as_str().unwrap();
    match field("event") {
        "delivered" => Read::Message { id: Id::parse(field("id")), text: field("text").into() },
        "gap" => Read::Gap { first: Id::parse(field("first")), last: Id::parse(field("last")) },
        _ => panic!("unexpected event: {line}"),
    }
}
