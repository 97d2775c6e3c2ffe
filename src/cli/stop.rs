//! Stops a network with a progress bar, for `stop-network` and `start-network --foreground`.

use super::progress::Progress;
use super::render::nodes_text;
use super::{Error, output};
use crate::compat::networks::OldNetwork;
use crate::network::{self, StateDir, StopReport};

/// Stops a network while a progress bar grows.
pub(crate) fn with_progress(network: &str) -> Result<StopReport, network::Error> {
    let mut progress = Progress::of_nodes("stopping");
    let mut show = |now: network::Progress| progress.show(now.done, now.total);
    match OldNetwork::named(network) {
        Some(old) => old.stop(&mut show),
        None => StateDir::from_env()?.stop(network, &mut show),
    }
}

/// Stops the network, unless another command has done so meanwhile, or does so now.
pub(crate) fn if_running(network: &str) -> Result<(), Error> {
    let report = match with_progress(network) {
        Err(network::Error::NotRunning(..)) => return Ok(()),
        report => report?,
    };
    output::note(&format!("network {network} stopped"));
    check_complete(network, &report)
}

/// Nodes that are still there are a failure: their ports stay taken.
pub(crate) fn check_complete(network: &str, report: &StopReport) -> Result<(), Error> {
    if report.left.is_empty() {
        return Ok(());
    }
    let nodes = nodes_text(&report.left);
    Err(Error::failed(
        format!("could not stop all of network {network}: left are {nodes}"),
        "they did not end when asked, and the system did not let us end them",
        "see who owns those processes (`gossip show-network`), and stop them by hand",
    ))
}

#[cfg(test)]
mod tests {
    use gossip_protocol::NodeId;

    use super::*;

    #[test]
    fn nodes_that_could_not_be_stopped_are_a_failure_that_names_them() {
        let mut report = StopReport { asked: vec![NodeId(1)], ..StopReport::default() };
        assert_eq!(check_complete("ring", &report), Ok(()));
        report.left = vec![NodeId(2), NodeId(3)];
        let error = check_complete("ring", &report).unwrap_err().to_string();
        assert!(error.contains("ring: left are nodes 2 and 3"), "{error}");
    }
}
