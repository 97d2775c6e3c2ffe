//! `gossip trace-message`.

use std::io;

use gossip_sim::analysis::trace::Trace;

use crate::cli::cluster_view::{self, SurveyOptions};
use crate::cli::message_options::{check_coverage, selector};
use crate::cli::plot::{self, Pictures};
use crate::cli::render::payload::Payload;
use crate::cli::render::time::TimeZone;
use crate::cli::render::trace as render;
use crate::cli::render::tree::View;
use crate::cli::render::{Style, cluster};
use crate::cli::{Error, Global, args, output};
use crate::network::trace::{self, Gathered, Selector};
use crate::network::{Record, StateDir};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip trace-message last
  gossip trace-message 8.1
  gossip trace-message 8.1 3.7 --full
  gossip trace-message last --dot tree.svg
  gossip trace-message last --dot - | dot -Tpdf > tree.pdf
  gossip trace-message 8.1 3.7 --html spread.html
  gossip trace-message last --expect-coverage 95%
  gossip trace-message last --json | jq '.traces[0].figures'

Queries every live node for when it received the message, from which neighbour and over which
path. Times are relative to when the message was sent. The tree shows which node infected which;
unbranched chains and sibling leaves share a line. Without --full, the tree is truncated to fit a
screen. The page of --html can open at a moment of the replay: spread.html#60 is at 60%.

Nodes that were added or restarted later received the message when they joined. They count like
any other node, so the time to reach the last few nodes can be minutes.

Coverage counts each node once, even if it was restarted. A node that cannot be queried counts as
reached if it appears on the path of a copy. Otherwise its state is unknown, and so is the
percentage. If the output says `known here`, the network may have further nodes, and
--expect-coverage fails.

In a cluster, the nodes on all hosts are queried, and `last` is the message with the highest stamp
on this host. Times are converted to the origin's clock, by offsets estimated from the queries'
round trips. The latencies of `get-messages` and `watch-network` have no such correction.

No protocol can beat the lower bound of a metric. That bound assumes shortest paths, each hop as
fast as the fastest one observed, one copy per node other than the origin, and one frame per copy.

The theory is a lossless flood over the |E| links in use, with R from --relays: 2·|E|·R copies if
every node has at least two neighbours, with an exact correction for leaves. A flood that never
sends a message back to its sender needs only 2·|E| − (n − 1) copies, but here a node that
receives a second copy does send one back, which acknowledges the first. An estimate assumes that
every hop takes the median time, and can be too high or too low. Values that do not apply, because
of repair, a partition or changed links, are omitted. Bytes are the exact frame sizes of the
copies, as counted by their senders.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Message ids as printed by send-message, or `last` for the newest. `1.1` is short for
    /// `1.1@1795902959123456` if that is unambiguous
    #[arg(value_name = "ID", required = true, value_parser = selector)]
    ids: Vec<Selector>,
    /// Show the whole tree without truncation
    #[arg(long)]
    full: bool,
    /// Exit with 1 if a message's coverage is below this fraction
    #[arg(long, value_name = "SHARE", value_parser = args::fraction)]
    expect_coverage: Option<f64>,
    #[command(flatten)]
    pictures: Pictures,
    #[command(flatten)]
    survey: SurveyOptions,
}

impl Args {
    /// Whether `--dot` or `--html` was given.
    pub(crate) fn draws(&self) -> bool {
        self.pictures.are_wanted()
    }
}

/// Shows how messages spread.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    args.pictures.check(args.ids.len(), global.json)?;
    let record = StateDir::from_env()?.load(&global.network)?;
    let gathered = trace::select(&record, &args.ids, args.survey.timeout)?;
    let traces: Vec<Trace> = gathered.iter().map(labelled).collect();

    // Each message has its own survey. If any is partial, the view is reported as partial.
    let partial = gathered.iter().find(|one| !one.cluster.is_complete());
    let cluster = &partial.unwrap_or(&gathered[0]).cluster;
    let mut annotations = plot::annotations(cluster);
    annotations.remarks.extend(clock_remarks(&gathered));
    args.pictures.write(&plot::cluster_scene(&record, cluster), &annotations, &traces)?;

    if global.json {
        let mut document = render::document(&record.name, &traces);
        document.cluster = cluster::json(cluster);
        for (traced, one) in document.traces.iter_mut().zip(&gathered) {
            let text = Payload::of_trace(one).json();
            traced.trace.text = text.text;
            traced.text_exact = text.text_exact;
            traced.payload_bytes = one.payload_bytes;
            traced.clocks = cluster::clocks_json(one.clocks);
        }
        output::json(&document)?;
    } else if !args.pictures.to_stdout() {
        output::result(&output::wrapped(&text(args, &record, &gathered)))?;
    }

    let Some(expected) = args.expect_coverage else {
        if global.json || args.pictures.to_stdout() {
            cluster_view::warn_if_partial(cluster);
        }
        return Ok(());
    };
    gathered.iter().try_for_each(|one| check_coverage(one, expected))
}

/// The trace for display, in which a binary or large payload is only described.
fn labelled(gathered: &Gathered) -> Trace {
    Trace { text: Payload::of_trace(gathered).label().into_owned(), ..gathered.trace.clone() }
}

/// How the times were corrected, with the message's id if there are several.
fn clock_remarks(gathered: &[Gathered]) -> impl Iterator<Item = String> {
    gathered.iter().filter_map(move |one| {
        let text = cluster::clocks_text(one.clocks)?;
        Some(if gathered.len() > 1 { format!("{}: {text}", one.trace.id) } else { text })
    })
}

fn text(args: &Args, record: &Record, gathered: &[Gathered]) -> String {
    let one = |one @ Gathered { clocks, cluster, .. }: &Gathered| {
        let view = View {
            zone: TimeZone::system(),
            style: Style { colour: output::wants_colour(&io::stdout()) },
            width: output::width(),
            full: args.full,
            labels: record.particulars.labels.clone(),
            names: cluster.names(),
        };

        let remarks =
            cluster::clocks_text(*clocks).into_iter().chain(cluster::partial_text(cluster));
        let remarks: String = remarks.map(|remark| remark + "\n").collect();
        let gap = if remarks.is_empty() { "" } else { "\n" };
        render::text(&[labelled(one)], &view) + gap + &remarks
    };

    gathered.iter().map(one).collect::<Vec<_>>().join("\n")
}
