//! `gossip show-network`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossip_protocol::{
    Counters, NodeId, NodeOptions, PeerInfo, PeerState, Query, Statistics, Status, Wall,
};
use gossip_sim::analysis::trace::NodeState;

use crate::api;
use crate::cli::args::{self, node_options, strategy_options};
use crate::cli::cluster_view::SurveyOptions;
use crate::cli::network_text::{metrics_addr, metrics_text, rewiring_text, states_text};
use crate::cli::render::columns::table;
use crate::cli::render::time::{self, Detail, TimeZone};
use crate::cli::render::{
    Style, cluster, count, escape, faults, kind_json, kind_text, nodes_text, word,
};
use crate::cli::{Error, Global, output};
use crate::network::cluster::{Cluster, Member, Observed};
use crate::network::query::{self, NodeAnswer};
use crate::network::{NodeRecord, Record, StateDir, statistics};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip show-network
  gossip show-network --links
  gossip show-network --json | jq .totals.statistics

In a cluster, the table and the totals cover the nodes on all hosts. With --json, those on other
hosts are in `remote_nodes`.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Show each node's neighbours instead of its address and message counts
    #[arg(long)]
    links: bool,
    #[command(flatten)]
    survey: SurveyOptions,
}

/// Queries every running node and prints the network's state.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let state = StateDir::from_env()?;
    let record = state.load(&global.network)?;
    let cluster = Cluster::query(&record, Query::Status, args.survey.timeout);
    let mut shown = Shown::new(&record, cluster, query::all(&record, query::status));

    match record.kind.map(|_| state.node_options(&record)).transpose() {
        Ok(options) => shown.launch_options = options,
        Err(error) => output::warn(&Error::from(error).on_one_line()),
    }
    shown.options = record.query_each(shown.responsive(), |client| client.options().map(Some));
    if global.json {
        shown.fetch_statistics(args.survey.timeout);
    }

    let style = output::style();
    let table = if args.links { shown.links_table(style) } else { shown.nodes_table(style) };
    output::answer(global, &shown.json(), &(shown.facts(&TimeZone::system()) + &table))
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
    if let links @ 1.. = record.particulars.links.iter().filter(|((a, b), _)| a < b).count() as u64
    {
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

/// A network, and the status of its local and remote nodes.
struct Shown<'a> {
    record: &'a Record,
    cluster: Cluster,
    nodes: Vec<Observed<Status>>,
    /// The options given to `start-network`; `None` if they are unknown, or if the nodes were
    /// started individually.
    launch_options: Option<NodeOptions>,
    /// The options of the local nodes that report them.
    options: BTreeMap<NodeId, NodeOptions>,
    statistics: BTreeMap<NodeId, Statistics>,
}

impl<'a> Shown<'a> {
    fn new(record: &'a Record, cluster: Cluster, local: Vec<NodeAnswer<Status>>) -> Self {
        let nodes = cluster.merge(local, |member| member.status().cloned());
        let (options, statistics) = Default::default();
        Self { record, cluster, nodes, launch_options: None, options, statistics }
    }

    /// The local nodes that responded. Asking any other again would only wait for the timeout.
    fn responsive(&self) -> impl Iterator<Item = &NodeRecord> {
        self.nodes.iter().filter(|node| node.answer.is_some()).filter_map(|it| self.local(it.node))
    }

    fn fetch_statistics(&mut self, timeout: Duration) {
        self.statistics =
            self.record.query_each(self.responsive(), |client| client.statistics().map(Some));
        self.statistics.extend(statistics::of_remote(self.record, &self.cluster, timeout));
    }

    /// The record of a local node.
    fn local(&self, node: NodeId) -> Option<&NodeRecord> {
        self.record.find(node).ok().filter(|_| self.cluster.get_remote(node).is_none())
    }

    /// A local node's pid, if its process exists.
    fn pid(&self, node: &Observed<Status>) -> Option<u32> {
        self.local(node.node).filter(|_| node.state.lives()).map(|local| local.process.pid)
    }

    fn name(&self, node: NodeId) -> Option<&str> {
        let label = self.local(node).and_then(|_| self.record.particulars.labels.of(node.0));
        label.or_else(|| self.cluster.get(node)?.name())
    }

    fn name_text(&self, node: NodeId) -> String {
        self.name(node).map(escape::text).unwrap_or_default()
    }

    /// The header lines above the table.
    fn facts(&self, zone: &TimeZone) -> String {
        let record = self.record;
        let started = time::local(Wall(record.started_at), zone, Detail::DateFirst);
        let seed = seed(record).map_or_else(String::new, |seed| format!(", seed {seed}"));
        let remote = match self.cluster.remote().count() {
            0 => String::new(),
            remote => format!("; {remote} on other hosts"),
        };
        let gaps = cluster::gaps_text(&self.cluster).map(|gaps| format!("partial   {gaps}\n"));

        format!(
            "network   {}\ntopology  {}{seed}\nstarted   {started}\nnodes     {}{remote}\n{}{}{}\n",
            record.name,
            kind_text(record),
            states_text(self.nodes.iter().map(|node| node.state)),
            gaps.unwrap_or_default(),
            remarks(record),
            self.options_text(),
        )
    }

    /// The options that differ from their defaults: one line for the network, and one for each
    /// group of nodes that have others.
    fn options_text(&self) -> String {
        let text = |options| node_options::text(options).join(", ");
        let common = self.launch_options.as_ref().map(text).unwrap_or_default();

        let mut groups: BTreeMap<String, Vec<NodeId>> = BTreeMap::new();
        for (node, options) in &self.options {
            groups.entry(text(options)).or_default().push(*node);
        }
        groups.remove(&common);
        // A node that did not answer this request may lack some of the network's options.
        let is_silent = |node: &NodeId| !common.is_empty() && !self.options.contains_key(node);
        for node in self.responsive().map(|local| local.node).filter(is_silent) {
            groups.entry("not reported".into()).or_default().push(node);
        }

        let exceptions = groups.iter().map(|(text, nodes)| {
            format!("{}: {}", nodes_text(nodes), if text.is_empty() { "defaults" } else { text })
        });
        let lines = (!common.is_empty()).then_some(common).into_iter().chain(exceptions);
        let line =
            |(index, line)| format!("{:<10}{line}\n", if index == 0 { "options" } else { "" });
        lines.enumerate().map(line).collect()
    }

    /// A table of each node's neighbours.
    fn links_table(&self, style: Style) -> String {
        let has_names = !self.cluster.names().is_empty();
        let row = |node: &Observed<Status>| {
            let linked = node.answer.as_ref().map(|status| {
                let numbers: BTreeSet<u32> = linked(status).map(|node| node.0).collect();
                faults::ranges_or(
                    &args::merge_ranges(numbers.into_iter().map(|one| (one, one))),
                    "none",
                )
            });
            [
                style.node(node.node),
                style.state(node.state, &word(&node.state)),
                linked.unwrap_or("-".into()),
                if has_names { self.name_text(node.node) } else { String::new() },
            ]
        };

        let name = if has_names { "name" } else { "" };
        table([">node", "state", "linked to", name], self.nodes.iter().map(row).collect())
    }

    /// A table of the nodes, then the sums.
    fn nodes_table(&self, style: Style) -> String {
        let has_names = self.nodes.iter().any(|node| self.name(node.node).is_some());
        let name = if has_names { "name" } else { "" };
        let headings =
            [">node", "address", ">pid", "state", ">peers", ">messages", ">unread", name];

        let shown = |value: Option<u64>| value.map_or("-".into(), |value| value.to_string());
        let row = |node: &Observed<Status>| {
            let status = node.answer.as_ref();
            let local = self.local(node.node);
            let addr = self.cluster.get(node.node).and_then(|member| member.addr);
            [
                style.node(node.node),
                addr.or(local.map(|local| local.addr)).map_or("-".into(), |addr| addr.to_string()),
                local.map_or("remote".into(), |_| shown(self.pid(node).map(u64::from))),
                style.state(node.state, &word(&node.state)),
                shown(status.map(links)),
                shown(status.map(|status| status.messages)),
                shown(status.map(|status| status.unread)),
                self.name_text(node.node),
            ]
        };

        let mut rows: Vec<[String; 8]> = self.nodes.iter().map(row).collect();
        let counted: [fn(&Status) -> u64; 3] = [links, |it| it.messages, |it| it.unread];
        let [peers, messages, unread] = counted.map(|of| self.sum(of).to_string());
        let blank = String::new;
        rows.push(["all".into(), blank(), blank(), blank(), peers, messages, unread, blank()]);
        table(headings, rows)
    }

    /// The sum over the nodes that answered.
    fn sum(&self, of: fn(&Status) -> u64) -> u64 {
        self.nodes
            .iter()
            .filter_map(|node| node.answer.as_ref())
            .map(of)
            .fold(0, u64::saturating_add)
    }

    /// The JSON document, including all counters.
    fn json(&self) -> api::NetworkShown {
        let Self { record, cluster, nodes, .. } = self;
        let mut counters = Counters::default();
        nodes.iter().flat_map(|node| &node.answer).for_each(|it| counters.add(&it.counters));
        let responding = nodes.iter().filter(|node| node.answer.is_some());
        let reported: Option<Vec<_>> = responding.map(|it| self.statistics.get(&it.node)).collect();
        let remote = cluster.remote().map(|member| self.remote_json(member));

        api::NetworkShown {
            network: record.name.clone(),
            topology: kind_json(record),
            spreading: strategy_options::of_record(record),
            node_options: self.launch_options.as_ref().map(node_options::json),
            seed: seed(record),
            rewired: record.rewired,
            faults: faults::json(&record.faults),
            ports_origin: record.ports_origin,
            started_at: time::rfc3339(Wall(record.started_at)),
            totals: api::Totals {
                node_count: nodes.len(),
                up: nodes.iter().filter(|node| node.state == NodeState::Up).count(),
                message_count: self.sum(|status| status.messages),
                unread_count: self.sum(|status| status.unread),
                counters,
                statistics: reported.map(|nodes| statistics::sum(&nodes)),
            },
            nodes: nodes.iter().filter_map(|node| self.local_json(node)).collect(),
            remote_nodes: cluster.is_cluster().then(|| remote.collect()),
            cluster: cluster::json(cluster),
        }
    }

    fn local_json(&self, node: &Observed<Status>) -> Option<api::NodeShown> {
        let local = self.local(node.node)?;
        let status = node.answer.as_ref();
        Some(api::NodeShown {
            node: node.node,
            name: self.name(node.node).map(Into::into),
            addr: local.addr,
            metrics_addr: metrics_addr(self.record, node.node),
            pid: self.pid(node),
            incarnation: status.map_or(local.incarnation, |status| status.incarnation),
            state: node.state,
            started_with: local.peers.clone(),
            peer_count: status.map(links),
            message_count: status.map(|status| status.messages),
            unread_count: status.map(|status| status.unread),
            node_options: self.options.get(&node.node).map(node_options::json),
            status: status.cloned(),
            statistics: self.statistics.get(&node.node).cloned(),
        })
    }

    fn remote_json(&self, member: &Member) -> api::RemoteNode {
        api::RemoteNode {
            node: member.node,
            name: member.name().map(Into::into),
            addr: member.addr,
            state: member.node_state(),
            peer_count: member.status().map(links),
            status: member.status().cloned(),
            statistics: self.statistics.get(&member.node).cloned(),
        }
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
        let shown = Shown::new(record, Cluster::default(), nodes.to_vec());
        shown.facts(&TimeZone::UTC) + &shown.nodes_table(Style::default())
    }

    fn show_json(record: &Record, nodes: &[NodeAnswer<Status>]) -> api::NetworkShown {
        Shown::new(record, Cluster::default(), nodes.to_vec()).json()
    }

    #[test]
    fn shows_unresponsive_nodes() {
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
    fn shows_node_names() {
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
    fn shows_options_that_differ_from_their_defaults() {
        let record = record();
        let mut shown = Shown::new(&record, Cluster::default(), Vec::new());
        assert_eq!(shown.options_text(), "");
        let mut options = NodeOptions::default();
        options.batch = Duration::from_millis(5);
        shown.launch_options = Some(options.clone());
        shown.options = [(NodeId(1), options), (NodeId(2), NodeOptions::default())].into();
        assert_eq!(shown.options_text(), "options   batch 5ms\n          node 2: defaults\n");
        assert_eq!(json!(shown.json())["node_options"], json!({ "batch_us": 5_000 }));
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
