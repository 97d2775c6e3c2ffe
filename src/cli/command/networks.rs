//! Commands about a network as a whole: `stop-network`, `show-network` and `list-networks`; others have files of their own,
//! and those that change it are in `reconfigure`.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use gossip_node::control::{Request, Response};
use gossip_protocol::{Counters, NodeId, PeerInfo, PeerState, Status, Wall};
use gossip_sim::analysis::spread::NodeState;

use crate::api;
use crate::cli::args::{self, strategy_options};
use crate::cli::progress::Progress;
use crate::cli::render::columns::table;
use crate::cli::render::time_text::{self, Detail, TimeZone};
use crate::cli::render::{
    Style, count, escape, fault_text, kind_json, kind_text, links_text, nodes_text, word,
};
use crate::cli::{Error, Global, output};
use crate::compat::networks::OldNetwork;
use crate::network::query::{self, NodeAnswer};
use crate::network::{self, Record, StateDir, StopReport};

pub(crate) mod reconfigure;

use reconfigure::rewiring_text;

pub(crate) const STOP_EXAMPLES: &str = "\
Examples:
  gossip stop-network
  gossip stop-network --network ring";

pub(crate) const SHOW_EXAMPLES: &str = "\
Examples:
  gossip show-network
  gossip show-network --links
  gossip show-network --json | jq .totals.counters";

pub(crate) const LIST_EXAMPLES: &str = "\
Examples:
  gossip list-networks
  gossip list-networks --json";

/// Stops the network, and says what could not be stopped.
pub(crate) fn stop(global: &Global) -> Result<(), Error> {
    let report = stopped(&global.network)?;
    let document = api::NetworkStopped {
        network: global.network.clone(),
        asked: report.asked.clone(),
        signalled: report.signalled.clone(),
        gone: report.gone.clone(),
        left: report.left.clone(),
    };
    output::answer(global, &document, &stopped_text(&global.network, &report))?;
    left_error(&global.network, &report)
}

/// Stops the network, unless another command has done so meanwhile, or does so now.
pub(crate) fn stop_if_running(network: &str) -> Result<(), Error> {
    let report = match stopped(network) {
        Err(network::Error::NotRunning(..)) => return Ok(()),
        report => report?,
    };
    output::note(&format!("network {network} stopped"));
    left_error(network, &report)
}

/// Stops a network while a progress bar grows.
fn stopped(network: &str) -> Result<StopReport, network::Error> {
    let mut progress = Progress::of_nodes("stopping");
    let mut show = |now: network::Progress| progress.show(now.done, now.total);
    match OldNetwork::named(network) {
        Some(old) => old.stop(&mut show),
        None => StateDir::from_env()?.stop(network, &mut show),
    }
}

/// Nodes that are still there are a failure: their ports stay taken.
fn left_error(network: &str, report: &StopReport) -> Result<(), Error> {
    if report.left.is_empty() {
        return Ok(());
    }
    let nodes = nodes_text(&report.left);
    Err(Error::failed(
        format!("could not stop all of network {network}: left are {nodes}"),
        "they did not end when asked, and the system did not let us end them",
        "see who owns those processes (`gossip show-network`), and stop them by hand",
    ))
}

fn stopped_text(network: &str, report: &StopReport) -> String {
    let ended = report.asked.len() + report.signalled.len();
    let mut text = format!("network {network} stopped: {}", count(ended as u64, "node"));
    if !report.signalled.is_empty() {
        text.push_str(&format!("; {} had to be killed", nodes_text(&report.signalled)));
    }
    if !report.gone.is_empty() {
        text.push_str(&format!("; {} gone before", count(report.gone.len() as u64, "node")));
    }
    text + "\n"
}

#[derive(Debug, clap::Args)]
pub(crate) struct ShowArgs {
    /// Show which nodes each is linked to, instead of its address and messages
    #[arg(long)]
    links: bool,
}

/// Asks every live node how it is, and shows them all.
pub(crate) fn show(global: &Global, args: &ShowArgs) -> Result<(), Error> {
    let record = StateDir::from_env()?.load(&global.network)?;
    let nodes = query::all(&record, |client| match client.ask(&Request::Status)? {
        Response::Status(status) => Ok(Some(*status)),
        _ => Ok(None),
    });
    let style = output::style();
    let nodes_table =
        if args.links { links_table(&nodes, style) } else { nodes_table(&record, &nodes, style) };
    let text = facts(&record, &nodes, &TimeZone::system()) + &nodes_table;
    output::answer(global, &show_json(&record, &nodes), &text)
}

/// `14 of 16 up, 1 down, 1 removed`.
pub(super) fn states_text<T>(nodes: &[NodeAnswer<T>]) -> String {
    let with = |state| nodes.iter().filter(|node| node.state == state).count();
    let mut text = format!("{} of {} up", with(NodeState::Up), nodes.len());
    for state in [NodeState::Silent, NodeState::Paused, NodeState::Down, NodeState::Removed] {
        match with(state) {
            0 => {}
            number => text.push_str(&format!(", {number} {}", word(&state))),
        }
    }
    text
}

/// Remarks on a network, a line each: how it spreads messages, links that differ, that it was rewired, its faults.
fn remarks(record: &Record) -> String {
    let mut text = String::new();
    // Nodes that were started by hand have each been told by itself.
    if record.kind.is_some() {
        text.push_str(&format!(
            "strategy  {}\n",
            strategy_options::text(&record.settings.spreading)
        ));
    }
    if let links @ 1.. = record.particulars.links.len() as u64 {
        let links = count(links, "link");
        text.push_str(&format!(
            "links     {links} with a latency, jitter, loss or bandwidth of their own\n"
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
        text.push_str(&format!("{heading:<10}{}\n", fault_text::one(fault)));
    }
    text
}

fn metrics_addr(record: &Record, node: NodeId) -> Option<SocketAddr> {
    network::metrics_addr(record.settings.metrics?, node)
}

/// Where the nodes serve metrics, if they do.
pub(crate) fn metrics_text(record: &Record) -> Option<String> {
    let first = metrics_addr(record, NodeId(1))?;
    Some(format!("http://{first}/metrics for node 1, a port further for each next node"))
}

/// The neighbours over links that a status tells of as being in use.
fn linked(status: &Status) -> impl Iterator<Item = NodeId> {
    let in_use = |peer: &&PeerInfo| matches!(peer.state, PeerState::Alive | PeerState::Suspected);
    status.peers.iter().filter(in_use).map(|peer| peer.node)
}

/// How many they are.
fn links(status: &Status) -> u64 {
    linked(status).count() as u64
}

/// The seed of its topology; none where nodes were started by hand.
fn seed(record: &Record) -> Option<u64> {
    record.kind.map(|_| record.seed)
}

/// A node's process, where there is one.
fn pid(node: &NodeAnswer<Status>) -> Option<u32> {
    node.state.lives().then_some(node.record.process.pid)
}

/// A network's facts, a line each.
fn facts(record: &Record, nodes: &[NodeAnswer<Status>], zone: &TimeZone) -> String {
    let started = time_text::local(Wall(record.started_at), zone, Detail::DateFirst);
    let seed = seed(record).map_or_else(String::new, |seed| format!(", seed {seed}"));
    format!(
        "network   {}\ntopology  {}{seed}\nstarted   {started}\nnodes     {}\n{}\n",
        record.name,
        kind_text(record),
        states_text(nodes),
        remarks(record),
    )
}

/// Each node, and the nodes that it is linked to.
fn links_table(nodes: &[NodeAnswer<Status>], style: Style) -> String {
    let row = |node: &NodeAnswer<Status>| {
        let linked = node.answer.as_ref().map(|status| {
            let numbers: BTreeSet<u32> = linked(status).map(|node| node.0).collect();
            fault_text::ranges_or(&args::joined(numbers.into_iter().map(|one| (one, one))), "none")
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

/// The same for programs, with everything that the nodes count.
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
        faults: fault_text::json(&record.faults),
        ports_origin: record.ports_origin,
        started_at: time_text::rfc3339(Wall(record.started_at)),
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

/// Shows every network that this machine's user has, broken ones included.
pub(crate) fn list(global: &Global) -> Result<(), Error> {
    let state = StateDir::from_env()?;
    let mut networks = state.list()?;
    for old in OldNetwork::all(&state) {
        output::warn(&old.unusable().on_one_line());
        networks.push((old.record.name.clone(), Ok(old.record)));
    }
    for network::Elsewhere { name, host, directory } in state.elsewhere() {
        output::note(&format!(
            "network {name} of host {host} was started at another boot or in another container, and is left alone: {}",
            directory.display()
        ));
    }
    networks.sort_by(|(one, _), (other, _)| one.cmp(other));
    if networks.is_empty() && !global.json {
        output::note("you have no networks; `gossip start-network` starts one");
        return Ok(());
    }
    let listed = networks.into_iter().map(|(name, record)| listed(&name, record));
    let (rows, documents): (Vec<_>, Vec<_>) = listed.unzip();
    let text = table(["network", "topology", "nodes", "ports"], rows);
    output::answer(global, &api::NetworkList { networks: documents }, &text)
}

/// A network's row, and the same for programs; for a broken one, the reason.
fn listed(name: &str, record: Result<Record, network::Error>) -> ([String; 4], api::Listed) {
    match record {
        Ok(record) => {
            let all = record.nodes.len();
            let up = record.nodes.iter().filter(|node| record.is_running(node)).count();
            let up_text = format!("{up} of {all} up");
            let document = api::Listed::Running {
                network: name.into(),
                topology: kind_json(&record),
                rewired: record.rewired,
                node_count: all,
                up,
                ports: ports(&record),
            };
            ([name.into(), links_text(&record), up_text, ports_text(&record)], document)
        }
        Err(error) => {
            let reason = Error::from(error).on_one_line();
            let row = [name.into(), format!("broken: {reason}"), String::new(), String::new()];
            (row, api::Listed::Broken { network: name.into(), broken: reason })
        }
    }
}

/// The first and the last of its nodes' ports.
pub(crate) fn ports(record: &Record) -> Option<(u16, u16)> {
    let ports = || record.nodes.iter().map(|node| node.addr.port());
    Some((ports().min()?, ports().max()?))
}

/// `7001 to 7016`.
pub(crate) fn ports_text(record: &Record) -> String {
    match ports(record) {
        None => "none".into(),
        Some((first, last)) if first == last => first.to_string(),
        Some((first, last)) => format!("{first} to {last}"),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use gossip_protocol::Key;
    use gossip_sim::topology::Kind;
    use gossip_sim::topology::file::Labels;
    use serde_json::{Value, json};

    use super::*;
    use crate::network::{Fault, NodeRecord, ProcessId, Rewiring, Settings};

    #[test]
    fn nodes_that_could_not_be_stopped_are_a_failure_that_names_them() {
        let mut report = StopReport { asked: vec![NodeId(1)], ..StopReport::default() };
        assert_eq!(left_error("ring", &report), Ok(()));
        report.left = vec![NodeId(2), NodeId(3)];
        let error = left_error("ring", &report).unwrap_err().to_string();
        assert!(error.contains("ring: left are nodes 2 and 3"), "{error}");
    }

    fn show_text(record: &Record, nodes: &[NodeAnswer<Status>]) -> String {
        facts(record, nodes, &TimeZone::UTC) + &nodes_table(record, nodes, Style::default())
    }

    /// Two nodes of a ring.
    pub(crate) fn record() -> Record {
        let node = |number: u32| NodeRecord {
            node: NodeId(number),
            addr: ([127, 0, 0, 1], 7000 + u16::try_from(number).unwrap()).into(),
            incarnation: 1,
            process: ProcessId { pid: 100 + number, started: 1 },
            removed: false,
            peers: vec![NodeId(3 - number)],
        };
        Record {
            history: Default::default(),
            version: 1,
            name: "default".into(),
            kind: Some(Kind::Circular),
            seed: 42,
            particulars: Default::default(),
            key: Key([7; 32]),
            ports_origin: 7000,
            started_at: 1_785_499_402_000_000_000,
            place: String::new(),
            host: String::new(),
            settings: Settings::default(),
            rewired: None,
            faults: Vec::new(),
            nodes: vec![node(1), node(2)],
        }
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
            "strategy  flood\nrewired   2 to 4 peers given to each, seed 7\nfaults    partition: 1 | 2\n          \
             partition: 1 | 2\n"
        );
        let document = json!(show_json(&record, &[]));
        assert_eq!(document["faults"][1]["groups"], json!([[[1, 1]], [[2, 2]]]));
        assert_eq!(document["rewired"]["max_peers"], 4);
    }

    #[test]
    fn a_broken_network_is_listed_with_the_reason() {
        let broken = network::Error::StateBroken("/x/network.json".into(), "cut short".into());
        let (row, document) = listed("old", Err(broken));
        let document = json!(document);
        let reason = "cannot read /x/network.json: it is cut short";
        assert_eq!(row, ["old", &format!("broken: {reason}"), "", ""]);
        assert_eq!(document, json!({ "network": "old", "broken": reason }));
        let (row, document) = listed("default", Ok(record()));
        let document = json!(document);
        assert_eq!(row, ["default", "circular", "0 of 2 up", "7001 to 7002"]);
        assert_eq!(document["ports"], json!([7001, 7002]));
        let rewired = Some(Rewiring { min_peers: 2, max_peers: 4, seed: 7 });
        let (row, document) = listed("default", Ok(Record { rewired, ..record() }));
        let document = json!(document);
        assert_eq!((&*row[1], &document["rewired"]["seed"]), ("circular, rewired", &json!(7)));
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
