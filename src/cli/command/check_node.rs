//! `gossip check-node`: the probes of a node on this host.

use std::env;
use std::time::Duration;

use gossip_protocol::{MemberInfo, NodeId, PeerState};

use crate::api;
use crate::cli::args::timeout;
use crate::cli::render::{count, nodes_text};
use crate::cli::{Error, Global, args, output};
use crate::network::{NodeRecord, ProcessId, Record, StateDir};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip check-node
  gossip check-node 3 --live
  gossip check-node --caught-up --timeout 5min
  gossip check-node --history --timeout 1h

Exits with 0 if the node is ready, and otherwise with 1. A node is ready if it has a live
neighbour, or if it is meant to be alone: it has no --peer, and no seed node other than itself.

With --caught-up, the node must have fetched the messages, retained values and members of its
cluster. In a rolling restart, wait for that before you stop the next node. A node does not catch up
while a neighbour holds a retained value that exceeds the node's limits. In a systemd unit, the
command stops waiting if the service's main process ($MAINPID) exits.

With --history, it must also have fetched the history of the other members into its data directory.
When you replace hosts, wait for that before you remove the next. The check fails if the node's disk
is too small for what another member has, and warns if --history-bytes-max is.

The others are the health checks /ready, /health (--live) and /caught-up that --metrics serves, for
container images without a shell or an HTTP client.";

/// Stands for the only node on this host.
const LOCAL: &str = "local";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number or name of a node on this host, or `local` for the only one
    #[arg(value_name = "NODE", default_value = LOCAL)]
    node: String,
    /// Only check that the node responds
    #[arg(long)]
    live: bool,
    /// Check that the node has caught up with its cluster
    #[arg(long, conflicts_with = "live")]
    caught_up: bool,
    /// Check that the node has caught up, and that its history on disk is whole
    #[arg(long, conflicts_with = "live")]
    history: bool,
    /// Repeat the check for this long until it succeeds [default: check once]
    #[arg(long, value_name = "TIME", value_parser = timeout::parse)]
    timeout: Option<Duration>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let main_pid = env::var("MAINPID").ok().and_then(|pid| pid.parse().ok());
    let is_running = |pid| ProcessId::of(pid).is_ok_and(|process| process.is_alive());
    let checked =
        timeout::retry(args.timeout.unwrap_or_default(), || match probe(global, args) {
            Err(error) if main_pid.is_none_or(is_running) => Err(error),
            done => Ok(done),
        })??;

    let state = match checked.ready {
        _ if args.history => "has its whole history",
        _ if args.caught_up => "has caught up",
        true => "is ready",
        false => "responds, but is not ready",
    };
    let node = checked.node;
    let neighbours = count(checked.alive_neighbours, "live neighbour");
    output::answer(global, &checked, &format!("node {node} {state}, with {neighbours}\n"))
}

fn probe(global: &Global, args: &Args) -> Result<api::NodeChecked, Error> {
    let record = StateDir::from_env()?.load(&global.network)?;
    let checked = select(&record, &args.node)?;
    let node = checked.node;
    if args.history {
        check_caught_up(&record, node)?;
        check_history(&record, node)?;
    } else if args.caught_up {
        check_caught_up(&record, node)?;
    } else if !checked.ready && !args.live {
        let wait = record.client(node)?.catch_up_wait().ok().flatten();
        return Err(Error::failed(
            format!("node {node} is not ready"),
            format!("no neighbour is alive; it is {}", wait.as_deref().unwrap_or("cut off")),
            "its log names the seeds and peers that it cannot reach, and why",
        ));
    }
    Ok(checked)
}

fn check_caught_up(record: &Record, node: NodeId) -> Result<(), Error> {
    let mut client = record.client(node)?;
    match client.catch_up_wait().map_err(|error| Error::no_answer(node, &error))? {
        None => Ok(()),
        Some(wait) => Err(Error::failed(
            format!("node {node} has not caught up"),
            format!("it is {wait}"),
            "wait for it with --timeout; `gossip status` shows its neighbours",
        )),
    }
}

fn check_history(record: &Record, node: NodeId) -> Result<(), Error> {
    let statistics =
        record.client(node)?.statistics().map_err(|error| Error::no_answer(node, &error))?;
    let gauge = |name| statistics.get(name).unwrap_or(0);
    let messages = |name| Some(gauge(name)).filter(|it| *it > 0).map(|it| count(it, "message"));

    if gauge("is_history_whole") > 0 {
        if let Some(lost) = messages("history_unobtainable_messages") {
            output::warn(&format!("its history lacks {lost}, which no running member has"));
        }
        if let Some(older) = messages("history_excluded_messages") {
            output::warn(&format!(
                "another member's history goes back {older} further than --history-bytes-max \
                 allows here"
            ));
        }
        return Ok(());
    }

    let wait = "wait for it with --timeout; `gossip status` shows its progress";
    let (why, next) = if gauge("history_limit_bytes") == 0 {
        ("it keeps none".into(), "start it with --data-dir, on a disk that has room")
    } else if let absent @ 1.. = gauge("history_absent_members") {
        (
            format!("it waits for the history of {}", count(absent, "absent member")),
            "its log names them; start them, or run `gossip forget-member` for those that are gone \
             for good",
        )
    } else if let Some(missing) = messages("history_missing_messages") {
        (format!("it has yet to fetch {missing}"), wait)
    } else if let Some(older) = messages("history_excluded_messages") {
        (
            format!("its disk has no room for {older} that another member has"),
            "free or enlarge that disk, and the node fetches them; to accept a shorter history, \
             lower --history-bytes-max to less than the limit that `gossip status` shows",
        )
    } else {
        ("it has yet to compare its history with that of another member".into(), wait)
    };
    Err(Error::failed(format!("the history of node {node} is not whole"), why, next))
}

/// Checks the node that `text` stands for.
fn select(record: &Record, text: &str) -> Result<api::NodeChecked, Error> {
    if let Ok(node) = args::node(text) {
        return check(record, record.find_up(node)?);
    }

    let up = record.nodes.iter().filter(|node| record.is_up(node) && !node.removed);
    let mut matching: Vec<&NodeRecord> = up.collect();
    if text != LOCAL {
        let has_name = |it: api::NodeChecked| it.name.as_deref() == Some(text);
        matching.retain(|node| check(record, node).is_ok_and(has_name));
    }

    match matching[..] {
        [node] => check(record, node),
        [] => Err(Error::failed(
            format!("there is no node '{text}' on this host"),
            "no node that responds has this name",
            "`gossip show-network` lists the nodes",
        )),
        [first, ..] => {
            let numbers: Vec<NodeId> = matching.iter().map(|node| node.node).collect();
            Err(Error::usage(
                format!("'{text}' is ambiguous"),
                format!("it matches {} on this host", nodes_text(&numbers)),
                format!("give a number: `gossip check-node {}`", first.node),
            ))
        }
    }
}

fn check(record: &Record, found: &NodeRecord) -> Result<api::NodeChecked, Error> {
    let node = found.node;
    let info = record.client(node)?.member().map_err(|error| Error::no_answer(node, &error))?;
    let MemberInfo { name, ready, peers, .. } = info;
    let alive_neighbours = peers.iter().filter(|it| it.state == PeerState::Alive).count() as u64;
    Ok(api::NodeChecked { network: record.name.clone(), node, name, ready, alive_neighbours })
}
