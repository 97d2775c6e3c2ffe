//! `gossip wait-message`.

use std::time::Duration;

use crate::api;
use crate::cli::args::{self, timeout};
use crate::cli::message_options::{check_coverage, counted_coverage, selector};
use crate::cli::render::cluster;
use crate::cli::render::trace::covered;
use crate::cli::{Error, Global, cluster_view, output};
use crate::network::StateDir;
use crate::network::trace::{self, Gathered, Selector};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip wait-message last
  gossip wait-message 8.1 --coverage 95% --timeout 30s
  gossip wait-message $(gossip send-message 8 banana)

Exits with 0 as soon as the message reaches the coverage. On timeout, exits with 1 and reports
which nodes lack the message and why. A node that cannot be queried counts as lacking it.
A node that has the message only in its history on disk counts as having it.

In a cluster, the nodes on all hosts count. A dead member counts as lacking the message. The
command does not succeed while the cluster may have members that it cannot see. That is so if a
member does not answer, has lost all its neighbours, or is dead and had a neighbour that is not
listed.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Message id as printed by send-message, or `last` for the newest
    #[arg(value_name = "ID", value_parser = selector)]
    id: Selector,
    /// Fraction of nodes that must have the message
    #[arg(long, value_name = "SHARE", default_value = "100%", value_parser = args::fraction)]
    coverage: f64,
    /// Maximum time to wait
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = timeout::parse)]
    timeout: Duration,
}

/// Waits for the coverage and prints it.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let state = StateDir::from_env()?;
    let mut id = args.id;
    let survey_timeout = cluster_view::timeout_within(args.timeout);
    let gathered = timeout::retry(args.timeout, || {
        let record = state.load(&global.network)?;
        // Resolve `last` once, so that later messages do not change the target.
        let gathered = trace::reach(&record, id, survey_timeout)?;
        id = Selector::Id(gathered.trace.id);
        check_coverage(&gathered, args.coverage).map(|()| gathered)
    })?;

    let coverage = counted_coverage(&gathered);
    let Gathered { trace, cluster, .. } = gathered;
    // The check has passed, so the only members that did not answer are dead.
    if let Some(dead) = cluster::members_text(cluster.unanswered()) {
        output::warn(&format!("dead, so counted as not reached: {dead}"));
    }

    let document = api::MessageAwaited {
        network: global.network.clone(),
        reach: api::Reach::of(trace.id, coverage),
        cluster: cluster::json(&cluster),
    };
    output::answer(global, &document, &format!("{}  {}\n", trace.id, covered(coverage)))
}
