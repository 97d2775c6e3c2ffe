//! Stops a network with a progress bar, for `stop-network` and `start-network --foreground`.

use gossip_node::{ShutdownError, runtime};

use super::progress::Progress;
use super::render::nodes_text;
use super::{Error, Global, output};
use crate::network::{self, Outcome, StateDir, StopReport};

/// Stops a network while showing a progress bar.
pub(crate) fn with_progress(network: &str) -> Result<Outcome, network::Error> {
    let mut progress = Progress::of_nodes("stopping");
    let mut show = |now: network::Progress| progress.show(now.done, now.total);
    StateDir::from_env()?.stop(network, &mut show)
}

/// Stops the network, unless another command already has.
pub(crate) fn if_running(network: &str) -> Result<(), Error> {
    let outcome = match with_progress(network) {
        Err(network::Error::NotRunning(..)) => return Ok(()),
        outcome => outcome?,
    };
    output::note(&format!("network {network} stopped"));
    check_complete(network, &outcome.report).and(check_clean(&outcome))
}

/// Fails if a node stopped with messages that may be lost, or that it could not save.
pub(crate) fn check_clean(outcome: &Outcome) -> Result<(), Error> {
    let (nodes, reasons): (Vec<_>, Vec<_>) = outcome.failed.iter().cloned().unzip();
    if nodes.is_empty() {
        return Ok(());
    }
    Err(Error::failed(
        format!("{} left, but not cleanly", nodes_text(&nodes)),
        reasons.join("; "),
        "send any such messages again; after a disk error, fix it and start the node again",
    ))
}

/// Classifies the error with which a node stopped, and returns the reason in full.
pub(crate) fn explain(error: runtime::Error) -> (ShutdownError, String) {
    let source = std::error::Error::source(&error).map(ToString::to_string);
    let error = ShutdownError::from(error);
    let why = match (&error, source) {
        // The conversion drops the peers that lack the messages.
        (ShutdownError::Undelivered(_), Some(source)) => source,
        _ => error.to_string(),
    };
    (error, why)
}

/// Passes the error of `run-node` to the command that is stopping it, if there is one.
pub(crate) fn log_failure(global: &Global, error: &Error) {
    if let Ok(state) = StateDir::from_env() {
        state.log_failed_exit(&global.network, &error.on_one_line());
    }
}

/// Fails if any node is still running, because its ports remain in use.
pub(crate) fn check_complete(network: &str, report: &StopReport) -> Result<(), Error> {
    if report.left.is_empty() {
        return Ok(());
    }
    let nodes = nodes_text(&report.left);
    Err(Error::failed(
        format!("could not stop {nodes} of network {network}"),
        "the processes ignored the stop request and could not be killed",
        "find their pids with `gossip show-network`, and kill them as their owner",
    ))
}

#[cfg(test)]
mod tests {
    use gossip_protocol::NodeId;

    use super::*;

    #[test]
    fn error_lists_nodes_that_did_not_stop() {
        let mut report = StopReport { asked: vec![NodeId(1)], ..StopReport::default() };
        assert_eq!(check_complete("ring", &report), Ok(()));
        report.left = vec![NodeId(2), NodeId(3)];
        let error = check_complete("ring", &report).unwrap_err().to_string();
        assert!(error.contains("nodes 2 and 3 of network ring"), "{error}");
    }
}
