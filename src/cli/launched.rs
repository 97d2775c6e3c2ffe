//! `run-node --launched`: a node that `start-network` spawned.
//!
//! The process reads its configuration from stdin, reports the result on stdout, and runs the node.
//! A thousand may start at once, so to stay small it runs no argument parser, opens no terminal and
//! installs no signal handler.

use std::env;
use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use gossip_node::discovery;
use gossip_node::runtime::{self, ClusterConfig, Options, Runtime};
use gossip_protocol::codec;
use gossip_protocol::{Event, Key, NodeId};
use nix::sys::signal::{SigSet, Signal};
use nix::unistd::close;
use rustix::stdio::{dup2_stdin, dup2_stdout};

use crate::cli::error::not_listening;
use crate::cli::render::events;
use crate::cli::render::time::TimeZone;
use crate::cli::{Error, key_changes, output, stop};
use crate::network::{CappedLog, LaunchOptions, OPTIONS_FLAG, Started, StateDir, failed_exit};
use crate::platform;

/// An upper bound on the configuration, far above any valid size.
const SPEC_BYTES_MAX: u64 = 1 << 20;

/// Whether the arguments, including the program name, are `run-node --launched`.
#[must_use]
pub fn is_meant_by(arguments: &[OsString]) -> bool {
    match arguments {
        [_, command, rest @ ..] => {
            command == "run-node" && rest.iter().any(|arg| arg == "--launched")
        }
        _ => false,
    }
}

/// Runs the node until it exits.
#[must_use]
pub fn run() -> ExitCode {
    detach();
    let (node, runtime) = match prepare() {
        Ok(ready) => ready,
        Err(failed) => {
            let _ = answer(&failed);
            return ExitCode::FAILURE;
        }
    };
    if answer(&Started::Ready).and_then(|()| close_pipes()).is_err() {
        // The launcher is gone.
        return ExitCode::FAILURE;
    }

    match live(node, runtime) {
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

fn prepare() -> Result<(NodeId, Runtime), Started> {
    let mut bytes = Vec::new();
    let read = io::stdin().lock().take(SPEC_BYTES_MAX).read_to_end(&mut bytes);
    read.map_err(|error| {
        Started::Failed(format!("cannot read the node's configuration: {error}"))
    })?;

    let undecodable =
        |error| Started::Failed(format!("cannot decode the node's configuration: {error}"));
    let ((mut options, metrics), used): ((Options, Option<SocketAddr>), _) =
        codec::decode_prefix(&bytes).map_err(undecodable)?;
    let node = options.config.node;
    let key = options.config.key;

    // A node that joins a cluster gets a further value, and must be reachable from other hosts.
    let bound = if used < bytes.len() {
        let cluster: ClusterConfig = codec::decode(&bytes[used..]).map_err(undecodable)?;
        options.listen.set_ip(discovery::default_listen().ip());
        Runtime::bind_in_cluster(options, cluster)
    } else {
        Runtime::bind(options)
    };

    match bound {
        Ok(mut runtime) => {
            apply_options(&mut runtime, node, key).map_err(Started::Failed)?;
            if let Some(addr) = metrics {
                runtime
                    .serve_metrics(addr)
                    .map_err(|error| Started::NoMetrics(not_listening(addr, &error)))?;
            }
            Ok((node, runtime))
        }
        Err(runtime::Error::PortTaken(addr) | runtime::Error::ControlPortTaken(addr)) => {
            Err(Started::PortTaken(addr))
        }
        Err(error) => Err(Started::Failed(error.to_string())),
    }
}

/// Applies the [`LaunchOptions`] in the arguments, if there are any.
fn apply_options(runtime: &mut Runtime, node: NodeId, configured: Key) -> Result<(), String> {
    let arguments: Vec<String> = env::args_os().map(|it| it.to_string_lossy().into()).collect();
    // The launcher passes `--network NAME` before them.
    let [.., network, last] = &arguments[..] else { return Ok(()) };
    let Some(json) = last.strip_prefix(OPTIONS_FLAG) else { return Ok(()) };
    let mut options: LaunchOptions =
        serde_json::from_str(json).map_err(|error| format!("invalid options: {error}"))?;

    options.node.relaying &= !options.non_relaying.contains(&node.0);
    runtime.set_options(options.node);
    runtime.name_unserved_peers();
    runtime.secure(options.security).map_err(|error| error.to_string())?;

    let Some(path) = options.key_file else { return Ok(()) };
    runtime.set_keys(configured.into());
    let changes = runtime.key_changes();
    // The launcher confirms the node with the key in its configuration. If the file has changed
    // since, or is unreadable, the first reload deals with that.
    if path.is_file()
        && let Ok(keys) = gossip_node::read_keys(&path)
        && keys.iter().any(|key| *key == configured)
    {
        runtime.set_keys(keys);
    }

    runtime.watch_key_file(&path).map_err(|error| error.to_string())?;
    let state = StateDir::from_env().map_err(|error| error.to_string())?;
    key_changes::record(state, network.clone(), changes).map_err(|error| error.to_string())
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
fn live(node: NodeId, runtime: Runtime) -> Result<(), runtime::Error> {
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
    runtime.run_with_notices(&mut on_event, &mut |_, notice| {
        output::warn(&format!("node {node} {notice}"))
    })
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
