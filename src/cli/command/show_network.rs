//! `gossip show-network`.

use std::collections::BTreeSet;

use gossip_protocol::{Counters, NodeId, PeerInfo, PeerState, Status, Wall};
use gossip_sim::analysis::trace::NodeState;

use crate::api;
use crate::cli::args::{self, strategy_options};
use crate::cli::network_text::{metrics_addr, metrics_text, rewiring_text, states_text};
use crate::cli::render::columns::table;
use crate::cli::render::time::{self, Detail, TimeZone};
use crate::cli::render::{Style, count, escape, faults, kind_json, kind_text, word};
use crate::cli::{Error, Global, output};
use crate::network::query::{self, NodeAnswer};
use crate::network::{Record, StateDir};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip show-network
  gossip show-network --links
  gossip show-network --json | jq .totals.counters";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Show each node's neighbours instead of its address and message counts
    #[arg(long)]
    links: bool,
}

/// Queries every running node and prints the network's state.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let record = StateDir::from_env()?.load(&global.network)?;
    let nodes = query::all(&record, query::status);
    let style = output::style();
    let nodes_table =
        if args.links { links_table(&nodes, style) } else { nodes_table(&record, &nodes, style) };
    let text = facts(&record, &nodes, &TimeZone::system()) + &nodes_table;
    output::answer(global, &show_json(&record, &nodes), &text)
}

/// One line each for the strategy, link properties, metrics, rewiring and faults.
fn remarks(record: &Record) -> String {
    let mut text = String::new();
    // Manually started nodes each have their own strategy.
    if record.kind.is_some() {
        text.push_str(&format!(
            "strategy  {}\n",
            strategy_options::text(&record.settings.spreading)
        ));
    }
    if let links @ 1.. = record.particulars.links.len() as u64 {
        let links = count(links, "link");
        text.push_str(&format!(
            "links     {links} with custom latency, jitter, loss or bandwidth\n"
        ));
    }
    if let Some(urls) = metrics_text(record) {
        text.push_str(&format!("metrics   {urls}\n"));
    }
    if let Some(rewiring) = &record.rewired {
        text.push_str(&format!("rewired   {}\n", rewiring_text(rewiring)));
    }
    for (index, fault) in record.faults.iter().enumerate() {
        let heading = if index == 0 { "faults" } else { "" };
        text.push_str(&format!("{heading:<10}{}\n", faults::one(fault)));
    }
    text
}

/// The neighbours whose links are in use.
fn linked(status: &Status) -> impl Iterator<Item = NodeId> {
    let in_use = |peer: &&PeerInfo| matches!(peer.state, PeerState::Alive | PeerState::Suspected);
    status.peers.iter().filter(in_use).map(|peer| peer.node)
}

/// The number of links in use.
fn links(status: &Status) -> u64 {
    linked(status).count() as u64
}

/// The topology's seed; `None` if the nodes were started manually.
fn seed(record: &Record) -> Option<u64> {
    record.kind.map(|_| record.seed)
}

/// The node's pid, if its process exists.
fn pid(node: &NodeAnswer<Status>) -> Option<u32> {
    node.state.lives().then_some(node.record.process.pid)
}

/// The header lines above the table.
fn facts(record: &Record, nodes: &[NodeAnswer<Status>], zone: &TimeZone) -> String {
    let started = time::local(Wall(record.started_at), zone, Detail::DateFirst);
    let seed = seed(record).map_or_else(String::new, |seed| format!(", seed {seed}"));
    format!(
        "network   {}\ntopology  {}{seed}\nstarted   {started}\nnodes     {}\n{}\n",
        record.name,
        kind_text(record),
        states_text(nodes),
        remarks(record),
    )
}

/// A table of each node's neighbours.
fn links_table(nodes: &[NodeAnswer<Status>], style: Style) -> String {
    let row = |node: &NodeAnswer<Status>| {
        let linked = node.answer.as_ref().map(|status| {
            let numbers: BTreeSet<u32> = linked(status).map(|node| node.0).collect();
            faults::ranges_or(
                &args::merge_ranges(numbers.into_iter().map(|one| (one, one))),
                "none",
            )
        });
        [
            style.node(node.record.node),
            style.state(node.state, &word(&node.state)),
            linked.unwrap_or("-".into()),
        ]
    };
    table([">node", "state", "linked to"], nodes.iter().map(row).collect())
}

/// A table of the nodes, then the sums.
fn nodes_table(record: &Record, nodes: &[NodeAnswer<Status>], style: Style) -> String {
    let labels = &record.particulars.labels;
    let name = if labels.0.is_empty() { "" } else { "name" };
    let headings = [">node", "address", ">pid", "state", ">peers", ">messages", ">unread", name];
    let shown = |value: Option<u64>| value.map_or("-".into(), |value| value.to_string());
    let row = |node: &NodeAnswer<Status>| {
        let status = node.answer.as_ref();
        [
            style.node(node.record.node),
            node.record.addr.to_string(),
            shown(pid(node).map(u64::from)),
            style.state(node.state, &word(&node.state)),
            shown(status.map(links)),
            shown(status.map(|status| status.messages)),
            shown(status.map(|status| status.unread)),
            labels.of(node.record.node.0).map(escape::text).unwrap_or_default(),
        ]
    };
    let mut rows: Vec<[String; 8]> = nodes.iter().map(row).collect();
    let counted: [fn(&Status) -> u64; 3] = [links, |it| it.messages, |it| it.unread];
    let [peers, messages, unread] = counted.map(|of| sum(nodes, of).to_string());
    let blank = String::new;
    rows.push(["all".into(), blank(), blank(), blank(), peers, messages, unread, blank()]);
    table(headings, rows)
}

/// The sum over the nodes that answered.
fn sum(nodes: &[NodeAnswer<Status>], of: fn(&Status) -> u64) -> u64 {
    nodes.iter().filter_map(|node| node.answer.as_ref()).map(of).sum()
}

/// The JSON document, including all counters.
fn show_json(record: &Record, nodes: &[NodeAnswer<Status>]) -> api::NetworkShown {
    let mut counters = Counters::default();
    nodes.iter().flat_map(|node| &node.answer).for_each(|status| counters.add(&status.counters));
    let node_json = |node: &NodeAnswer<Status>| {
        let status = node.answer.as_ref();
        api::NodeShown {
            node: node.record.node,
            name: record.particulars.labels.of(node.record.node.0).map(Into::into),
            addr: node.record.addr,
            metrics_addr: metrics_addr(record, node.record.node),
            pid: pid(node),
            incarnation: status.map_or(node.record.incarnation, |status| status.incarnation),
            state: node.state,
            started_with: node.record.peers.clone(),
            peer_count: status.map(links),
            message_count: status.map(|status| status.messages),
            unread_count: status.map(|status| status.unread),
            status: status.cloned(),
        }
    };
    api::NetworkShown {
        network: record.name.clone(),
        topology: kind_json(record),
        spreading: strategy_options::of_record(record),
        seed: seed(record),
        rewired: record.rewired,
        faults: faults::json(&record.faults),
        ports_origin: record.ports_origin,
        started_at: time::rfc3339(Wall(record.started_at)),
        totals: api::Totals {
            node_count: nodes.len(),
            up: nodes.iter().filter(|node| node.state == NodeState::Up).count(),
            message_count: sum(nodes, |status| status.messages),
            unread_count: sum(nodes, |status| status.unread),
            counters,
        },
        nodes: nodes.iter().map(node_json).collect(),
    }
}

#[cfg(test)]
mod tests {
    use gossip_sim::topology::file::Labels;
    use serde_json::{Value, json};

    use super::*;
    use crate::cli::test_record::record;
    use crate::network::{Fault, Rewiring};

    fn show_text(record: &Record, nodes: &[NodeAnswer<Status>]) -> String {
        facts(record, nodes, &TimeZone::UTC) + &nodes_table(record, nodes, Style::default())
    }

    #[test]
    fn a_node_that_does_not_answer_is_shown_as_such() {
        let record = record();
        let nodes = [
            NodeAnswer { record: &record.nodes[0], state: NodeState::Silent, answer: None },
            NodeAnswer { record: &record.nodes[1], state: NodeState::Down, answer: None },
        ];
        let text = show_text(&record, &nodes);
        assert_eq!(
            text,
            "network   default\ntopology  circular, seed 42\nstarted   2026-07-31 12:03:22 +00:00\n\
             nodes     0 of 2 up, 1 silent, 1 down\nstrategy  flood\n\n\
             node  address         pid  state   peers  messages  unread\n   \
             1  127.0.0.1:7001  101  silent      -         -       -\n   \
             2  127.0.0.1:7002    -  down        -         -       -\n \
             all                                   0         0       0\n"
        );
        let document = json!(show_json(&record, &nodes));
        assert_eq!(document["totals"]["node_count"], 2);
        assert_eq!(document["nodes"][0]["state"], "silent");
        assert_eq!(document["nodes"][0]["status"], Value::Null);
        assert_eq!(document["nodes"][0]["pid"], 101);
        assert_eq!(document["nodes"][1]["pid"], Value::Null);
    }

    #[test]
    fn nodes_have_their_names() {
        let mut record = record();
        record.particulars.labels = Labels(vec!["Vienna".into(), "Graz".into()]);
        let node = NodeAnswer { record: &record.nodes[1], state: NodeState::Down, answer: None };
        let text = show_text(&record, &[node]);
        let row = "   2  127.0.0.1:7002    -  down       -         -       -  Graz\n";
        assert!(text.contains("unread  name\n") && text.contains(row), "{text}");
    }

    #[test]
    fn faults_and_rewiring_are_shown_above_the_table() {
        let mut record = record();
        assert_eq!(remarks(&record), "strategy  flood\n");
        record.rewired = Some(Rewiring { min_peers: 2, max_peers: 4, seed: 7 });
        let cut = Fault::Partition(vec![vec![(1, 1)], vec![(2, 2)]]);
        record.faults = vec![cut.clone(), cut];
        assert_eq!(
            remarks(&record),
            "strategy  flood\nrewired   2 to 4 peers assigned per node, seed 7\nfaults    partition: 1 | 2\n          \
             partition: 1 | 2\n"
        );
        let document = json!(show_json(&record, &[]));
        assert_eq!(document["faults"][1]["groups"], json!([[[1, 1]], [[2, 2]]]));
        assert_eq!(document["rewired"]["max_peers"], 4);
    }

    #[test]
    fn no_secret_is_ever_shown() {
        let record = record();
        let nodes = [NodeAnswer { record: &record.nodes[0], state: NodeState::Up, answer: None }];
        let documents = [json!(show_json(&record, &nodes)).to_string(), show_text(&record, &nodes)];
        for document in documents {
            assert!(!document.contains("key") && !document.contains("7,7"), "{document}");
        }
    }
}
