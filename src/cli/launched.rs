//! `run-node --launched`: a node that `start-network` spawned.
//!
//! The process reads its settings from stdin, reports the result on stdout, and runs the node. A
//! thousand may start at once, so to stay small it runs no argument parser and opens no terminal.

use std::env;
use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use gossip_node::runtime::{self, HANDOVER_TIMEOUT};
use gossip_node::{Bound, Builder, SpawnError};
use gossip_protocol::codec;
use gossip_protocol::{Event, Key, Keys};
use nix::sys::signal::{SigSet, Signal};
use nix::unistd::close;
use rustix::stdio::{dup2_stdin, dup2_stdout};

use crate::cli::error::not_listening;
use crate::cli::render::events;
use crate::cli::render::time::TimeZone;
use crate::cli::{Error, interrupt, key_changes, output, stop};
use crate::network::{CappedLog, NodeSpec, Started, StateDir, failed_exit};
use crate::platform;

/// An upper bound on the configuration, far above any valid size.
const SPEC_BYTES_MAX: u64 = 1 << 20;

/// Whether the arguments, including the program name, are `run-node --launched`.
#[must_use]
pub(crate) fn is_meant_by(arguments: &[OsString]) -> bool {
    match arguments {
        [_, command, rest @ ..] => {
            command == "run-node" && rest.iter().any(|arg| arg == "--launched")
        }
        _ => false,
    }
}

/// Runs the node until it exits.
pub(crate) fn run() -> ExitCode {
    detach();
    let bound = match read_spec().and_then(start) {
        Ok(bound) => bound,
        Err(failed) => {
            let _ = answer(&failed);
            return ExitCode::FAILURE;
        }
    };
    if answer(&Started::Ready).and_then(|()| close_pipes()).is_err() {
        // The launcher is gone.
        return ExitCode::FAILURE;
    }

    match live(bound) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            output::note(&failed_exit::line(&stop::explain(error).1));
            ExitCode::FAILURE
        }
    }
}

/// Closes inherited file descriptors and leaves the working directory, which would otherwise keep
/// locks held and file systems busy while the node runs. Call it before opening anything.
fn detach() {
    for number in platform::descriptors().into_iter().flatten().filter(|number| *number > 2) {
        let _ = close(number);
    }
    let _ = env::set_current_dir("/");
    // Exceeding `ulimit -f` should fail the write, like a full disk, and not kill the node.
    let _ = SigSet::from(Signal::SIGXFSZ).thread_block();
}

fn read_spec() -> Result<NodeSpec, Started> {
    let mut bytes = Vec::new();
    let read = io::stdin().lock().take(SPEC_BYTES_MAX).read_to_end(&mut bytes);
    read.map_err(|error| {
        Started::Failed(format!("cannot read the node's configuration: {error}"))
    })?;

    codec::decode(&bytes).map_err(|error| {
        Started::Failed(format!("cannot decode the node's configuration: {error}"))
    })
}

/// Binds the node, and makes a termination signal stop it after its handover.
fn start(spec: NodeSpec) -> Result<Bound, Started> {
    let rotating_network = spec.key_file.is_some().then(|| spec.network.clone());
    let stop_timeout = (HANDOVER_TIMEOUT + interrupt::STOP_TIMEOUT)
        .saturating_add(spec.launch.config.timing.leave_timeout);
    let mut bound = builder(spec).bind().map_err(not_started)?;

    let stopper = bound.runtime.stopper();
    interrupt::call(stop_timeout, move || stopper.stop())
        .map_err(|error| Started::Failed(error.on_one_line()))?;

    if let Some(network) = rotating_network {
        let state = StateDir::from_env().map_err(|error| Started::Failed(error.to_string()))?;
        key_changes::record(state, network, bound.runtime.key_changes())
            .map_err(|error| Started::Failed(error.to_string()))?;
    }
    Ok(bound)
}

fn builder(spec: NodeSpec) -> Builder {
    let keys = keys(spec.launch.config.key, spec.key_file.as_deref());
    let mut builder = Builder::new(keys)
        .launched(spec.launch)
        .listen(spec.listen)
        .join(spec.seeds)
        .options(spec.options)
        .encryption(spec.security.encryption)
        .control_port();

    if let Ok(state) = StateDir::from_env() {
        builder = builder.control_socket_dir(state.path());
    }
    builder = spec.security.label.into_iter().fold(builder, Builder::cluster);
    builder = spec.name.into_iter().fold(builder, Builder::name);
    builder = spec.metrics.into_iter().fold(builder, Builder::metrics);
    spec.key_file.into_iter().fold(builder, Builder::watch_key_file)
}

/// The keys to start with. The launcher confirms the node with the `configured` one, so that must be
/// in use. If the file has changed since, or is unreadable, the first reload deals with that.
fn keys(configured: Key, file: Option<&Path>) -> Keys {
    let file = file.filter(|path| path.is_file());
    let read = file.and_then(|path| gossip_node::read_keys(path).ok());
    read.filter(|keys| *keys.first() == configured).unwrap_or_else(|| configured.into())
}

fn not_started(error: SpawnError) -> Started {
    use runtime::Error::{ControlPortTaken, PortTaken};
    match error {
        SpawnError::Runtime(PortTaken(addr) | ControlPortTaken(addr)) => Started::PortTaken(addr),
        SpawnError::Metrics(addr, error) => Started::NoMetrics(not_listening(addr, &error)),
        error => Started::Failed(error.to_string()),
    }
}

fn answer(started: &Started) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    stdout.write_all(&codec::encode(started))?;
    stdout.flush()
}

/// Closes the pipes to the launcher, which reads the response until end of file.
fn close_pipes() -> io::Result<()> {
    let dev_null = OpenOptions::new().read(true).write(true).open("/dev/null")?;
    dup2_stdin(&dev_null)?;
    dup2_stdout(&dev_null)?;
    Ok(())
}

/// Runs the node, logging every event except accepted and delivered messages.
fn live(bound: Bound) -> Result<(), runtime::Error> {
    let node = bound.runtime.origin().node;
    let mut log = CappedLog::stderr().ok();
    let mut on_event = |at, event: &Event| {
        if matches!(event, Event::Accepted { .. } | Event::Delivered { .. }) {
            return;
        }
        if let Some(log) = &mut log {
            // In UTC: reading the local zone would cost every node memory for this alone.
            log.tell(&events::text(&TimeZone::UTC, at, node, event));
        }
    };
    bound.run(&mut on_event, &mut |_, notice| output::warn(&format!("node {node} {notice}")))
}

/// The executable for node processes: the current one.
pub(crate) fn this_program() -> Result<PathBuf, Error> {
    env::current_exe().map_err(|error| Error::no_process_info("cannot start any node", &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_only_the_launched_form() {
        let meant =
            |line: &str| is_meant_by(&line.split(' ').map(OsString::from).collect::<Vec<_>>());
        assert!(meant("gossip run-node --launched"));
        assert!(meant("gossip run-node --launched --network default"));
        assert!(!meant("gossip run-node 1"));
        assert!(!meant("gossip send-message --launched"));
        assert!(!meant("gossip"));
    }
}
