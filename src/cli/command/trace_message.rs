//! `trace-message`.

use std::collections::BTreeSet;
use std::io;

use gossip_node::control::client::Client;
use gossip_node::control::{Request, Response};
use gossip_protocol::{
    Holding, MessageId, MessageInfo, MessageQuery, Origin, PeerInfo, Wall, Which,
};
use gossip_sim::analysis::spread::{Said, Trace};

use super::plot_network::{self, Pictures};
use crate::cli::render::spread_text as render;
use crate::cli::render::time_text::TimeZone;
use crate::cli::render::tree_text::View;
use crate::cli::render::{Style, count, listing};
use crate::cli::{Error, Global, args, output, survey};
use crate::network::{Record, StateDir};

/// How many of a node's last messages are looked at to find the one that was sent last: they
/// arrive in another order than they were sent. So few that they fit a page.
const LAST_MESSAGES: u64 = 4;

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
    ids: Vec<Wanted>,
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wanted {
    Last,
    Id(MessageId),
}

pub(super) fn wanted(text: &str) -> Result<Wanted, String> {
    if text == "last" {
        return Ok(Wanted::Last);
    }
    text.parse().map(Wanted::Id).map_err(|error| format!("{error}; `last` is the newest message"))
}

/// Shows how messages spread.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    args.pictures.check(args.ids.len(), global.json)?;
    let record = StateDir::from_env()?.load(&global.network)?;
    let traces = traces(&record, &args.ids)?;
    args.pictures.write(&plot_network::scene(&record), &traces)?;
    if !args.pictures.to_stdout() {
        show(global, args, &record, &traces)?;
    }
    let Some(expected) = args.expect_coverage else { return Ok(()) };
    traces.iter().try_for_each(|trace| super::wait_message::check(trace, expected))
}

fn show(global: &Global, args: &Args, record: &Record, traces: &[Trace]) -> Result<(), Error> {
    if global.json {
        return output::json(&render::document(&record.name, traces, &survey::faults(record)));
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

/// What a node says: its links, what it has of each message, and messages that may be meant by the
/// ids that it does not know.
type Answer = (Vec<PeerInfo>, Vec<Holding>, Vec<MessageId>);

/// How these messages spread, in their order; fails where no node holds one of them.
pub(crate) fn traces_of(record: &Record, ids: &[MessageId]) -> Result<Vec<Trace>, Error> {
    traces(record, &ids.iter().copied().map(Wanted::Id).collect::<Vec<_>>())
}

/// How the newest message spread; `None` where no node holds any.
pub(crate) fn last(record: &Record) -> Result<Option<Trace>, Error> {
    let Some(id) = newest(record)? else { return Ok(None) };
    Ok(traces(record, &[Wanted::Id(id)])?.pop())
}

/// Asks for each message once, in the order in which they were named.
pub(super) fn traces(record: &Record, wanted: &[Wanted]) -> Result<Vec<Trace>, Error> {
    let mut ids: Vec<MessageId> = Vec::new();
    for wanted in wanted {
        let id = match wanted {
            Wanted::Id(id) => *id,
            Wanted::Last => newest(record)?.ok_or_else(|| no_message(record))?,
        };
        if !ids.contains(&id) {
            ids.push(id);
        }
    }
    let about = ids.clone();
    let asked = survey::all(record, move |client| say(client, &about));
    let answered = asked.iter().filter(|node| node.answer.is_some()).count();
    if answered == 0 {
        return Err(survey::no_answer(record));
    }
    let answers: Vec<&Answer> = asked.iter().filter_map(|node| node.answer.as_ref()).collect();
    let meant = ids.iter().enumerate().map(|(at, id)| meant(*id, at, &answers));
    let meant = meant.collect::<Result<Vec<MessageId>, Error>>()?;
    if meant != ids {
        return traces(record, &meant.into_iter().map(Wanted::Id).collect::<Vec<_>>());
    }
    let faults = survey::faults(record);
    let trace = |(at, id): (usize, &MessageId)| {
        let said = asked.iter().map(|node| {
            let (peers, holdings, _) = node.answer.clone().unwrap_or_default();
            let holding = holdings.into_iter().nth(at);
            Said { node: node.record.node, state: node.state, holding, peers }
        });
        let said: Vec<Said> = said.collect();
        let traced = Trace::of(&record.name, *id, said.clone(), &faults);
        let traced = traced.map(|trace| spread_by(record, trace));
        traced.ok_or_else(|| not_held(record, *id, &said, answered))
    };
    ids.iter().enumerate().map(trace).collect()
}

/// Puts to a trace how the nodes spread messages when it was sent.
fn spread_by(record: &Record, trace: Trace) -> Trace {
    // Nodes that were started by hand have each been told by itself.
    if record.kind.is_none() {
        return trace.spread_by(None);
    }
    let last = Wall(trace.sent_at.0.saturating_add((trace.last_us() * 1e3) as u64));
    let (spreading, until) = record.spreading_at(trace.sent_at);
    let trace = trace.spread_by(Some(spreading));
    if until.is_some_and(|until| until <= last) { trace.spread_in_several_ways() } else { trace }
}

/// The message that an id means. `1.1` is the first message of node 1 in its first incarnation. Where
/// nobody knows that one, it is short for `1.1@1795902959123456`, if there is only one such.
fn meant(id: MessageId, at: usize, answers: &[&Answer]) -> Result<MessageId, Error> {
    if answers.iter().any(|(_, holdings, _)| holdings[at] != Holding::Unknown) {
        return Ok(id);
    }
    let number = |id: &MessageId| (id.origin.node, id.sequence);
    let others = answers.iter().flat_map(|(_, _, others)| others);
    let others: BTreeSet<&MessageId> =
        others.filter(|other| number(other) == number(&id)).collect();
    match Vec::from_iter(others).as_slice() {
        [] => Ok(id),
        [only] => Ok(**only),
        several => Err(Error::failed(
            format!("{id} may mean {} messages", several.len()),
            format!(
                "each start of node {} numbers its messages anew: {}",
                id.origin.node,
                listing(several)
            ),
            "name one of them in full",
        )),
    }
}

/// Asks one node for its links, and for what it has of each of these messages.
fn say(client: &mut Client, ids: &[MessageId]) -> survey::Said<Answer> {
    let Some(peers) = survey::peers(client)? else { return Ok(None) };
    let (mut holdings, mut others) = (Vec::with_capacity(ids.len()), Vec::new());
    for id in ids {
        let Response::Message(holding) = client.ask(&Request::Message(*id))? else {
            return Ok(None);
        };
        let Origin { node, incarnation } = id.origin;
        if holding == Holding::Unknown && incarnation == 1 {
            let request = Request::Numbered { node, sequence: id.sequence };
            let Response::Ids(ids) = client.ask(&request)? else { return Ok(None) };
            others.extend(ids);
        }
        holdings.push(holding);
    }
    Ok(Some((peers, holdings, others)))
}

/// The last few messages of each node.
pub(crate) fn latest(record: &Record) -> Result<Vec<MessageInfo>, Error> {
    let query = MessageQuery { which: Which::All, last: Some(LAST_MESSAGES), after: None };
    let asked = survey::all(record, move |client| match client.ask(&Request::Messages(query))? {
        Response::Messages(page) => Ok(Some(page.messages)),
        _ => Ok(None),
    });
    let pages: Vec<_> = asked.into_iter().filter_map(|node| node.answer).collect();
    if pages.is_empty() {
        return Err(survey::no_answer(record));
    }
    Ok(pages.into_iter().flatten().collect())
}

/// Finds the message that was sent last, of all that any node holds, by its origin's clock.
fn newest(record: &Record) -> Result<Option<MessageId>, Error> {
    let newest = latest(record)?.into_iter().max_by_key(|info| (info.sent_at, info.id));
    Ok(newest.map(|info| info.id))
}

fn no_message(record: &Record) -> Error {
    Error::failed(
        "there is no message to trace",
        format!("no live node of network {} holds any", record.name),
        "`gossip send-message 1 banana` sends one",
    )
}

/// Nobody holds the message: it never was, or it is gone.
fn not_held(record: &Record, id: MessageId, said: &[Said], answered: usize) -> Error {
    let gone = said.iter().filter(|said| said.holding == Some(Holding::Gone)).count();
    let origin = id.origin.node;
    if gone > 0 {
        let know = count(gone as u64, "node") + if gone == 1 { " knows" } else { " know" };
        return Error::failed(
            format!("message {id} is no longer held by any node"),
            format!("{know} of it and let it go, by the limits on what a node keeps"),
            "start the network with a higher `--limit messages-max=…` or `retained-bytes-max`",
        );
    }
    let next = match record.find_up(origin) {
        Ok(_) => {
            format!("`gossip get-messages {origin}` shows the messages that node {origin} holds")
        }
        // There is nothing to ask: it never was, or is gone.
        Err(_) => "`gossip show-network` shows all nodes, and how many messages each holds".into(),
    };
    let answered = count(answered as u64, "node");
    let why = format!("none of the {answered} that answered ever met it");
    Error::failed(format!("there is no message {id}"), why, next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_meant_by_its_id_or_as_the_last_one() {
        assert_eq!(wanted("last"), Ok(Wanted::Last));
        assert_eq!(wanted("8.1@2"), Ok(Wanted::Id(MessageId::new(8, 2, 1))));
        assert!(wanted("8").unwrap_err().contains("looks like 8.1"));
        assert!(wanted("newest").unwrap_err().contains("`last`"));
    }
}
