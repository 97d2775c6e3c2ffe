//! `gossip forget-member`.

use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::members::Missing;
use gossip_protocol::{MemberState, NodeId};

use crate::api::Change;
use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::cluster_view::SurveyOptions;
use crate::cli::member_table::{Table, answered, still_alive};
use crate::cli::node_changes::changed;
use crate::cli::{Error, Global, output};
use crate::network::cluster::Cluster;
use crate::network::{Client, KeptConnections, Record, StateDir};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip forget-member web-3
  gossip forget-member 17

Removes a member that has failed or left from every member table, and from the peers of its former
neighbours. `list-members`, `status` and `wait-message` then no longer look for it, and nodes stop
waiting for messages that only it may hold. Run this when a host is gone for good. The command
returns once the member is no longer listed.

The member table drops a failed member by itself after 5 minutes, but each node that knew it goes
on counting it as missing. `gossip status` lists those members.

A member that is alive cannot be forgotten. One that is only cut off or suspended joins again when
it returns.";

/// The time between two checks that the member is gone.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const NEXT: &str =
    "`gossip list-members` lists the members, and `gossip status` those that are missing";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The dead member, on any host: its number or its name
    #[arg(value_name = "MEMBER", value_parser = node_choice::one)]
    member: NodeChoice,
    #[command(flatten)]
    survey: SurveyOptions,
}

/// Has a local node forget the member, and waits until a survey no longer lists it.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let state = StateDir::from_env()?;
    let timeout = args.survey.timeout;
    let record = state.load(&global.network)?;
    let cluster = Cluster::list(&record, timeout);
    let table = Table::of_any(&record, &cluster, "cannot forget a member")?;
    let node = resolve(&args.member, &record, &cluster, &table)?;

    let what = format!("cannot forget node {node}");
    if cluster
        .get(node)
        .is_some_and(|it| it.peers.is_some() || it.state == MemberState::Unsupported)
    {
        return Err(still_alive(&what));
    }

    answered(&what, table.node, record.client(table.node)?.forget_member(node))?;
    state.forget_exited(&global.network, node)?;

    let deadline = clock::monotonic() + timeout;
    let _connections = KeptConnections::new();
    while Cluster::list(&record, timeout).get_remote(node).is_some() {
        if clock::monotonic() >= deadline {
            return Err(Error::failed(
                format!("node {node} is forgotten, but still listed"),
                "a node names it as a fixed peer, has no member table, or is slow",
                "`gossip list-peers N` shows a node's peers; restart the one that has it",
            ));
        }
        thread::park_timeout(POLL_INTERVAL);
    }

    let document = changed(global, node, Change::Forgotten { forgotten: true });
    output::answer(global, &document, &format!("node {node} is forgotten\n"))
}

/// Finds a member in the survey or the table. A name means a dead member if there is one.
fn resolve(
    choice: &NodeChoice,
    record: &Record,
    cluster: &Cluster,
    table: &Table,
) -> Result<NodeId, Error> {
    let surveyed = cluster.members().map(|member| (member.node, member.name()));
    let listed = table.members.iter().map(|it| (it.node, it.name.as_deref()));
    let missing = missing_members(record, cluster);
    let mut known =
        surveyed.chain(listed).chain(missing.iter().map(|it| (it.node, it.name.as_deref())));
    let NodeChoice::Name(name) = choice else {
        let node = choice.member(record, cluster)?;
        let unknown =
            || Error::failed(format!("cannot forget node {node}"), "it is not a member", NEXT);
        let is_member = known.any(|(other, _)| other == node) || is_awaited(record, cluster, node);
        return is_member.then_some(node).ok_or_else(unknown);
    };

    let is_dead = |node| cluster.get(node).is_none_or(|member| member.peers.is_none());
    let named = known.filter(|(node, other)| *other == Some(name) && is_dead(*node));
    match Vec::from_iter(named.map(|(node, _)| node).collect::<BTreeSet<_>>())[..] {
        [] => choice.member(record, cluster),
        [only] => Ok(only),
        ref several => Err(node_choice::ambiguous(name, several, "have this name")),
    }
}

/// Returns the members that the nodes on this host miss, which outlasts their records.
fn missing_members(record: &Record, cluster: &Cluster) -> Vec<Missing> {
    local_clients(record, cluster)
        .flat_map(|mut it| it.missing_members().unwrap_or_default())
        .collect()
}

/// Whether a node on this host is waiting for a member's message.
fn is_awaited(record: &Record, cluster: &Cluster, member: NodeId) -> bool {
    let mut waits =
        local_clients(record, cluster).flat_map(|mut it| it.partition_waits().unwrap_or_default());
    waits.any(|wait| wait.absent.contains(&member))
}

fn local_clients(record: &Record, cluster: &Cluster) -> impl Iterator<Item = Client> {
    let local = cluster.members().filter(|it| it.is_local && it.peers.is_some());
    local.filter_map(|it| record.client(it.node).ok())
}
