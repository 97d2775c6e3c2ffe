//! `trace-message`.

use std::io;

use gossip_protocol::MessageId;
use gossip_sim::analysis::spread::Trace;

use super::plot_network::{self, Pictures};
use crate::cli::render::Style;
use crate::cli::render::spread_text as render;
use crate::cli::render::time_text::TimeZone;
use crate::cli::render::tree_text::View;
use crate::cli::{Error, Global, args, output};
pub(crate) use crate::network::trace::recent_messages as latest;
use crate::network::trace::{self, Selector};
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

Asks all live nodes when, from whom and over which path they got a message. Times count from its
sending. The tree shows who infected whom: a run of nodes without a branch on one line, nodes that
infected nobody behind one another; without --full it is cut to what fits a screen.

Nodes that were added or started again after the sending got the message when they came: they count
like all others, so times to reach the last few of the nodes may be minutes.

Coverage is that of the nodes that this machine has a record of, each counted once, also one that
was started again. A node that cannot be asked had the message if a copy passed it on its way to
another; if not, it is unknown, and so is the share then. `known here` means that there are others.

A figure's floor is what no protocol can do without: as many hops as links lie between the origin
and the farthest node, each as fast as the fastest; one copy for each node but the origin, and a
frame for each copy. Its theory is the flood without loss over the links in use: 2·|E|·R copies
where every node has two neighbours or more, fewer by an exact number where there are leaves. That
is more than the 2·|E| − (n − 1) copies of a flood that sends nothing back to where a message came
from: here a node that gets a second copy does so, and that acknowledges the first. An estimate is
neither, and may be above or below: each hop takes as long as the median one. Where copies were
repaired or went into a cut, or links have changed since, what would be untrue is left out. Bytes
are those of the copies' frames, exactly, as their senders counted them.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Which messages: ids as send-message prints them, or `last` for the newest. `1.1` is enough for
    /// `1.1@1795902959123456`, where no other message begins so
    #[arg(value_name = "ID", required = true, value_parser = wanted)]
    ids: Vec<Selector>,
    /// Show the whole tree, whatever its size
    #[arg(long)]
    full: bool,
    /// Exit with 1 where fewer of the nodes have a message
    #[arg(long, value_name = "SHARE", value_parser = args::share)]
    expect_coverage: Option<f64>,
    #[command(flatten)]
    pictures: Pictures,
}

impl Args {
    /// Whether it makes pictures.
    pub(crate) fn draws(&self) -> bool {
        self.pictures.are_wanted()
    }
}

pub(super) fn wanted(text: &str) -> Result<Selector, String> {
    if text == "last" {
        return Ok(Selector::Last);
    }
    text.parse().map(Selector::Id).map_err(|error| format!("{error}; `last` is the newest message"))
}

/// Shows how messages spread.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    args.pictures.check(args.ids.len(), global.json)?;
    let record = StateDir::from_env()?.load(&global.network)?;
    let traces = trace::select(&record, &args.ids)?;
    args.pictures.write(&plot_network::scene(&record), &traces)?;
    if !args.pictures.to_stdout() {
        show(global, args, &record, &traces)?;
    }
    let Some(expected) = args.expect_coverage else { return Ok(()) };
    traces.iter().try_for_each(|trace| super::wait_message::check(trace, expected))
}

fn show(global: &Global, args: &Args, record: &Record, traces: &[Trace]) -> Result<(), Error> {
    if global.json {
        return output::json(&render::document(&record.name, traces, &trace::faults(record)));
    }
    let view = View {
        zone: TimeZone::system(),
        style: Style { colour: output::wants_colour(&io::stdout()) },
        width: output::width(),
        full: args.full,
        labels: record.particulars.labels.clone(),
    };
    output::result(&output::fitted(&render::text(traces, &view)))
}

pub(crate) fn traces_of(record: &Record, ids: &[MessageId]) -> Result<Vec<Trace>, Error> {
    Ok(trace::gather(record, ids)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_meant_by_its_id_or_as_the_last_one() {
        assert_eq!(wanted("last"), Ok(Selector::Last));
        assert_eq!(wanted("8.1@2"), Ok(Selector::Id(MessageId::new(8, 2, 1))));
        assert!(wanted("8").unwrap_err().contains("looks like 8.1"));
        assert!(wanted("newest").unwrap_err().contains("`last`"));
    }
}
