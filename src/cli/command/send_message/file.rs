//! `send-message N --file PATH`: a file, or all of stdin, is one message.

use std::fs::File;
use std::io::{self, ErrorKind, IsTerminal, Read, Seek};
use std::os::fd::AsFd;
use std::path::Path;

use gossip_protocol::NodeId;

use super::Options;
use super::limit::Limit;
use crate::cli::args::node_choice::NodeChoice;
use crate::cli::error::reason;
use crate::cli::{Error, Global, output};
use crate::network::{Record, StateDir};

/// Reads at most one byte more than the node accepts, so that endless input is refused too.
pub(super) fn read(
    global: &Global,
    node: &NodeChoice,
    path: &Path,
    options: &Options,
) -> Result<(Record, NodeId, Vec<u8>), Error> {
    let is_stdin = path == Path::new("-");
    let name = if is_stdin { "stdin".into() } else { path.display().to_string() };
    let unreadable = |error: io::Error| {
        let next = match error.kind() {
            ErrorKind::IsADirectory => "name a file, or pipe an archive (`tar`) into `--file -`",
            _ => "check the path and its permissions",
        };
        Error::usage(format!("cannot read {name}"), reason(&error), next)
    };

    let stdin = || io::stdin().as_fd().try_clone_to_owned().map(File::from);
    let mut file = if is_stdin { stdin() } else { File::open(path) }.map_err(unreadable)?;
    let known_bytes = remaining_bytes(&mut file).map_err(unreadable)?;

    let node = node.local(global)?;
    let record = StateDir::from_env()?.load(&global.network)?;
    // Each step connects anew, because the input may take longer than a connection may be idle.
    let connect = || options.connect(&record, node);

    let limit = Limit::of(&mut connect()?, node)?;
    let bytes_max = limit.bytes_max() as u64;
    // This lets the node count the refusal. The error is the same if it fails.
    let report = |bytes| drop(connect().map(|mut client| client.check_length(bytes)));
    if known_bytes > bytes_max {
        report(known_bytes);
        return Err(limit.refusal(&name, known_bytes));
    }

    if file.is_terminal() {
        output::note("reading the message from the terminal; end it with Ctrl-D");
    }
    let mut payload = Vec::with_capacity(known_bytes as usize);
    file.take(bytes_max + 1).read_to_end(&mut payload).map_err(unreadable)?;
    if payload.len() as u64 > bytes_max {
        report(bytes_max + 1);
        return Err(limit.open_ended_refusal(&name));
    }
    if payload.is_empty() {
        let why = format!("{name} is empty");
        return Err(Error::usage("cannot send an empty message", why, "send at least one byte"));
    }

    Ok((record, node, payload))
}

/// How many bytes a regular file has left to read; 0 for pipes and devices.
fn remaining_bytes(file: &mut File) -> io::Result<u64> {
    let metadata = file.metadata()?;
    if metadata.is_dir() {
        return Err(ErrorKind::IsADirectory.into());
    }
    let position = file.stream_position().ok().filter(|_| metadata.is_file());
    Ok(position.map_or(0, |position| metadata.len().saturating_sub(position)))
}
