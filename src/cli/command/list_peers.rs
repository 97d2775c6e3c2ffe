//! `gossip list-peers`.

use std::collections::BTreeMap;

use gossip_protocol::{NodeId, PeerInfo, PeerState, Query};

use crate::api;
use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::cluster_view::SurveyOptions;
use crate::cli::render::cluster::{gaps_text, member_text, name_text};
use crate::cli::render::columns::table;
use crate::cli::render::{nodes_text, word};
use crate::cli::{Error, Global, args, output};
use crate::network::Record;
use crate::network::cluster::{Cluster, Names};
use crate::network::query;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip list-peers 5
  gossip list-peers 5 --json
  gossip list-peers 5 --depth 3

With --depth 2 or more, the neighbours are queried recursively and shown as a tree. Each node
appears once, at its shortest distance, under the node that reported it. Nodes that died or left
appear where they were last seen and are not queried. With --json, each entry includes its hop
count and the node that reported it.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Node to query, on any host: its number, its name, or `local`
    #[arg(value_name = "N", value_parser = node_choice::one)]
    node: NodeChoice,
    /// Maximum number of hops to explore
    #[arg(long, value_name = "D", default_value_t = 1)]
    #[arg(value_parser = args::integer::<u32>(1..))]
    depth: u32,
    #[command(flatten)]
    survey: SurveyOptions,
}

/// Lists the node's current and former neighbours, recursively up to the depth.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let record = args.node.load(global)?;
    let cluster = Cluster::query(&record, Query::Members, args.survey.timeout);
    let node = args.node.member(&record, &cluster)?;
    let names = cluster.names();
    let peers = peers_of(&record, &cluster, node)?;

    if !global.json && peers.is_empty() {
        output::note(&format!("node {node} has no neighbours"));
        return Ok(());
    }

    if args.depth == 1 {
        let peer = |peer: &PeerInfo| {
            let number = output::style().node(peer.node);
            [number, peer.addr.to_string(), word(&peer.state), name_text(&names, peer.node)]
        };
        let name = if names.is_empty() { "" } else { "name" };
        let text = table([">node", "address", "state", name], peers.iter().map(peer).collect());
        let peers =
            peers.into_iter().map(|info| api::Peer { info, hops: None, via: None }).collect();
        let document = api::PeerList { node, depth: None, peers, unreached: None };
        return output::answer(global, &document, &text);
    }

    let mut search = Search::new(node);
    search.follow(&record, &cluster, peers, args.depth);
    search.show(global, args.depth, &names)
}

/// The neighbours of a local or remote node.
fn peers_of(record: &Record, cluster: &Cluster, node: NodeId) -> Result<Vec<PeerInfo>, Error> {
    let member = cluster.get_remote(node);
    if member.is_none() && (!cluster.is_cluster() || record.find(node).is_ok()) {
        return Ok(query::one(record, node, query::peers)?);
    }
    remote_peers(cluster, node).ok_or_else(|| {
        let gaps = gaps_text(cluster);
        let what = match (member, &gaps) {
            (Some(member), _) => format!("node {} did not answer", member_text(member)),
            (None, Some(_)) => format!("node {node} was not found"),
            (None, None) => format!("there is no node {node}"),
        };
        let why = gaps.unwrap_or("no member has this number".into());
        Error::failed(what, why, "`gossip list-members` shows the state of each member")
    })
}

fn remote_peers(cluster: &Cluster, node: NodeId) -> Option<Vec<PeerInfo>> {
    let mut peers = cluster.get_remote(node)?.peers.clone()?;
    peers.sort_by_key(|peer| peer.node);
    Some(peers)
}

/// A node found by following links, and how.
#[derive(Debug)]
struct Reached {
    peer: PeerInfo,
    /// Its distance in hops.
    hops: u32,
    /// The node that reported it, one hop closer.
    via: NodeId,
}

impl Reached {
    fn json(&self) -> api::Peer {
        api::Peer { info: self.peer.clone(), hops: Some(self.hops), via: Some(self.via) }
    }
}

/// A breadth-first search over the links that nodes report.
struct Search {
    from: NodeId,
    /// Found over links in use, which can be followed.
    found: BTreeMap<NodeId, Reached>,
    /// Reported as dead, removed or not yet connected.
    lost: BTreeMap<NodeId, Reached>,
    /// Did not respond.
    unreached: Vec<NodeId>,
}

impl Search {
    fn new(from: NodeId) -> Self {
        Self { from, found: BTreeMap::new(), lost: BTreeMap::new(), unreached: Vec::new() }
    }

    fn follow(&mut self, record: &Record, cluster: &Cluster, peers: Vec<PeerInfo>, depth: u32) {
        let mut reported = vec![(self.from, peers)];
        for hops in 1..=depth {
            let mut next = Vec::new();
            for (via, peers) in reported {
                for peer in peers {
                    next.extend(self.note(Reached { peer, hops, via }));
                }
            }
            if hops == depth || next.is_empty() {
                break;
            }
            reported = self.ask(record, cluster, &next);
        }
        self.lost.retain(|node, _| !self.found.contains_key(node));
    }

    /// Records a node; returns its number if it should be queried next.
    fn note(&mut self, reached: Reached) -> Option<NodeId> {
        let node = reached.peer.node;
        if node == self.from || self.found.contains_key(&node) {
            return None;
        }
        // A pending link may never be established, for example across a partition.
        if matches!(reached.peer.state, PeerState::Alive | PeerState::Suspected) {
            self.found.insert(node, reached);
            return Some(node);
        }
        self.lost.entry(node).or_insert(reached);
        None
    }

    fn ask(
        &mut self,
        record: &Record,
        cluster: &Cluster,
        nodes: &[NodeId],
    ) -> Vec<(NodeId, Vec<PeerInfo>)> {
        let running =
            |node: &NodeId| record.find(*node).ok().filter(|node| record.is_running(node));
        let mut reported = record.query_each(nodes.iter().filter_map(running), query::peers);
        reported.extend(nodes.iter().filter_map(|&it| Some((it, remote_peers(cluster, it)?))));
        self.unreached.extend(nodes.iter().filter(|node| !reported.contains_key(node)));
        nodes.iter().filter_map(|node| reported.remove_entry(node)).collect()
    }

    fn show(self, global: &Global, depth: u32, names: &Names) -> Result<(), Error> {
        let Self { from, found, lost, unreached } = self;
        let mut reached: Vec<Reached> = found.into_values().chain(lost.into_values()).collect();
        reached.sort_by_key(|one| (one.hops, one.peer.node));
        if !unreached.is_empty() && !global.json {
            let nodes = nodes_text(&unreached);
            output::note(&format!("{nodes} did not answer, so the tree may be incomplete"));
        }
        let peers = reached.iter().map(Reached::json).collect();
        let document =
            api::PeerList { node: from, depth: Some(depth), peers, unreached: Some(unreached) };
        output::answer(global, &document, &tree_text(from, &reached, names))
    }
}

/// Renders each node under the node that reported it.
fn tree_text(from: NodeId, reached: &[Reached], names: &Names) -> String {
    let mut reported: BTreeMap<NodeId, Vec<&Reached>> = BTreeMap::new();
    for one in reached {
        reported.entry(one.via).or_default().push(one);
    }
    let mut text = line(from.to_string(), from, names);
    branch(from, "", &reported, names, &mut text);
    text
}

/// Ends a line with the node's name, if it is known.
fn line(start: String, node: NodeId, names: &Names) -> String {
    match name_text(names, node).as_str() {
        "" => start + "\n",
        name => format!("{start}  {name}\n"),
    }
}

fn branch(
    from: NodeId,
    indent: &str,
    reported: &BTreeMap<NodeId, Vec<&Reached>>,
    names: &Names,
    text: &mut String,
) {
    let below = reported.get(&from).map_or(&[][..], Vec::as_slice);
    for (index, Reached { peer, .. }) in below.iter().enumerate() {
        let last = index + 1 == below.len();
        let (tie, bar) = if last { ("└─ ", "   ") } else { ("├─ ", "│  ") };
        let PeerInfo { node, addr, state, .. } = peer;
        text.push_str(&line(format!("{indent}{tie}{node}  {addr}  {}", word(state)), *node, names));
        branch(*node, &format!("{indent}{bar}"), reported, names, text);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn peer(node: u32, state: PeerState) -> PeerInfo {
        PeerInfo {
            node: NodeId(node),
            addr: ([127, 0, 0, 1], 7000).into(),
            state,
            neighbours: Vec::new(),
            in_flight: 0,
            ack_time_us: None,
            ack_variation_us: None,
            ack_timeout_us: 0,
            asked_in_vain: 0,
        }
    }

    fn reported(search: &mut Search, via: u32, hops: u32, node: u32, state: PeerState) -> bool {
        search.note(Reached { peer: peer(node, state), hops, via: NodeId(via) }).is_some()
    }

    #[test]
    fn visits_each_node_once_over_live_links() {
        let mut search = Search::new(NodeId(1));
        assert!(reported(&mut search, 1, 1, 2, PeerState::Alive));
        assert!(reported(&mut search, 1, 1, 3, PeerState::Suspected));
        assert!(!reported(&mut search, 1, 1, 4, PeerState::Dead));
        assert!(!reported(&mut search, 2, 2, 1, PeerState::Alive), "back to the start");
        assert!(!reported(&mut search, 2, 2, 3, PeerState::Alive), "found before");
        // A node is visited if any reporter sees it alive.
        assert!(reported(&mut search, 3, 2, 4, PeerState::Alive));
    }

    #[test]
    fn tree_lists_nodes_under_their_reporter() {
        let reached = |node, hops, via, state| Reached { peer: peer(node, state), hops, via };
        let reached = [
            reached(2, 1, NodeId(1), PeerState::Alive),
            reached(3, 1, NodeId(1), PeerState::Alive),
            reached(4, 2, NodeId(2), PeerState::Alive),
            reached(5, 2, NodeId(2), PeerState::Removed),
            reached(6, 3, NodeId(4), PeerState::Alive),
        ];
        assert_eq!(
            tree_text(NodeId(1), &reached, &Names::new()),
            "1\n\
             ├─ 2  127.0.0.1:7000  alive\n\
             │  ├─ 4  127.0.0.1:7000  alive\n\
             │  │  └─ 6  127.0.0.1:7000  alive\n\
             │  └─ 5  127.0.0.1:7000  removed\n\
             └─ 3  127.0.0.1:7000  alive\n"
        );
        let document = json!(reached[2].json());
        assert_eq!((&document["node"], &document["via"]), (&json!(4), &json!(2)));
    }
}
