//! What commands do when they see or change only part of a cluster.

use std::time::Duration;

use gossip_protocol::MemberState;

use super::args::timeout;
use super::render::cluster::{gaps_text, partial_text};
use super::{Error, output};
use crate::network::StateDir;
use crate::network::cluster::{Cluster, SURVEY_TIMEOUT};

/// The maximum time for which a member may stay silent in a survey.
const TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// The control timeout for [`note_local_only`]. A hung node must not delay `stop-network` for long.
const NOTE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, clap::Args)]
pub(crate) struct SurveyOptions {
    /// How long to wait for a node on another host, up to 1min
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = survey_timeout)]
    pub(crate) timeout: Duration,
}

fn survey_timeout(text: &str) -> Result<Duration, String> {
    let timeout = timeout::parse(text)?;
    if timeout > TIMEOUT_MAX { Err("must be at most 1min".into()) } else { Ok(timeout) }
}

/// The survey timeout of a command that polls for `wait`. A long wait allows for slow paths.
pub(crate) fn timeout_within(wait: Duration) -> Duration {
    (wait / 10).clamp(SURVEY_TIMEOUT.min(wait), TIMEOUT_MAX)
}

/// Warns if the view is partial.
pub(crate) fn warn_if_partial(cluster: &Cluster) {
    if let Some(text) = partial_text(cluster) {
        output::warn(&text);
    }
}

/// Fails with the headline `what` if the view is partial.
pub(crate) fn require_complete(cluster: &Cluster, what: &str) -> Result<(), Error> {
    let Some(gaps) = gaps_text(cluster) else { return Ok(()) };
    let has = |state| cluster.unanswered().any(|member| member.state == state);
    let next = if cluster.members().any(|member| member.state == MemberState::Unsupported) {
        "run the command on the hosts whose answers are too large, and check any other nodes"
    } else if has(MemberState::Dead) && !has(MemberState::NoAnswer) {
        "check those nodes and the paths to them; `gossip forget-member N` removes one that is gone"
    } else {
        "check those nodes and the paths to them, or allow more time with --timeout"
    };
    Err(Error::failed(what, gaps, next))
}

/// Says that a command covers only this host, if the network has nodes elsewhere.
pub(crate) fn note_local_only(network: &str, remark: &str) {
    // The command itself reports a network that cannot be loaded.
    let Ok(record) = StateDir::from_env().and_then(|state| state.peek(network)) else { return };
    if let Some(record) = record
        && Cluster::local(&record, NOTE_TIMEOUT).extends_beyond(&record)
    {
        output::note(&format!(
            "network {network} also has nodes on other hosts; this command covers only the local \
             ones{remark}"
        ));
    }
}
