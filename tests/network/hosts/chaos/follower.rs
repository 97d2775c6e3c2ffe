//! A `follow-messages` process with a cursor file, and what it has read.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Stdio};

use rustix::process::Signal;
use serde_json::Value;

use super::history::{Id, Read};
use crate::harness::hosts::Host;
use crate::harness::{Lines, signal};

/// The follower of one host. It outlives that host's nodes, and is killed on drop.
pub(super) struct Follower<'a> {
    host: &'a Host<'a>,
    child: Child,
    output: Lines,
    /// How many lines of `output` are in `reads`.
    parsed_count: usize,
    reads: Vec<Read>,
}

impl<'a> Follower<'a> {
    pub(super) fn start(host: &'a Host<'a>) -> Self {
        let arguments = format!("follow-messages local -q --json --cursor {}.cursor", host.number);
        // Behind a pipe, the cursor would stay before the last lines, and a restart would repeat them.
        let (reader, writer) = UnixStream::pair().unwrap();
        let stdout = OwnedFd::from(writer);
        let child =
            host.command(&arguments).stdout(stdout).stderr(Stdio::inherit()).spawn().unwrap();
        let output = Lines::of(reader);
        Self { host, child, output, parsed_count: 0, reads: Vec::new() }
    }

    /// Stops the process, and starts another from its cursor. The stop is clean, because a follower
    /// may repeat messages after a crash.
    pub(super) fn restart(&mut self) {
        signal(self.child.id().try_into().unwrap(), Signal::TERM);
        self.output.rest();
        assert_eq!(self.child.wait().unwrap().code(), Some(0));

        let reads = self.reads().to_vec();
        *self = Self::start(self.host);
        self.reads = reads;
    }

    /// Everything read so far.
    pub(super) fn reads(&mut self) -> &[Read] {
        let lines = self.output.so_far();
        self.reads.extend(lines[self.parsed_count..].iter().map(|line| parse(line)));
        self.parsed_count = lines.len();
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
