//! Arguments that select nodes by number, by name, or as `local`.

use gossip_protocol::{ClusterOptions, NodeId, NodeRanges, Query};

use crate::cli::render::cluster::{gaps_text, member_text};
use crate::cli::render::{count, listing};
use crate::cli::{Error, Global};
use crate::network::cluster::{Cluster, SURVEY_TIMEOUT};
use crate::network::{CONTROL_TIMEOUT, NodeRecord, Record, StateDir};
use crate::settings::value::{self, ValueError};

/// The maximum length of a mistyped number. Docker's host names are longer, and some are all digits.
const NUMBER_CHARS_MAX: usize = 11;

/// The maximum number of nodes listed for an ambiguous name.
const CANDIDATES_MAX: usize = 8;

const EXPECTED: &str = "expected a node number starting at 1, a node's name, or `local`";

/// One node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NodeChoice {
    Number(NodeId),
    /// The only node on this host.
    Local,
    Name(String),
}

/// A set of nodes, such as `1-8,alpha`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeSet {
    ranges: NodeRanges,
    named: Vec<NodeChoice>,
}

/// Parses one node. Text that is a valid number is never a name.
pub(crate) fn one(text: &str) -> Result<NodeChoice, ValueError> {
    let is_numeric = text.len() <= NUMBER_CHARS_MAX
        && text.chars().all(|c| c.is_ascii_digit() || matches!(c, '-' | '+' | '.'));
    let is_name = text.len() <= ClusterOptions::NAME_BYTES_MAX && !text.contains(char::is_control);
    match value::node(text) {
        Ok(node) => Ok(NodeChoice::Number(node)),
        Err(error) if is_numeric || !is_name => Err(error),
        Err(_) if text == "local" => Ok(NodeChoice::Local),
        Err(_) => Ok(NodeChoice::Name(text.to_owned())),
    }
}

/// Parses comma-separated numbers, ranges and names.
pub(crate) fn set(text: &str) -> Result<NodeSet, ValueError> {
    let mut set = NodeSet::default();
    for item in text.split(',') {
        match value::nodes(item) {
            Ok(ranges) => set.ranges.extend(ranges),
            Err(error @ ValueError::ReversedRange { .. }) => return Err(error),
            Err(error) => set.named.push(one(item).map_err(|_| error)?),
        }
    }
    set.ranges = merged(set.ranges);
    Ok(set)
}

fn merged(mut ranges: NodeRanges) -> NodeRanges {
    ranges.sort_unstable();
    value::merge_ranges(ranges)
}

impl NodeChoice {
    /// Resolves to a node on this host, and refuses a remote one. A name is looked up here first.
    /// A number that is unknown everywhere is left for the command to report.
    pub(crate) fn local(&self, global: &Global) -> Result<NodeId, Error> {
        let state = StateDir::from_env();
        let record = match self {
            Self::Number(node) => match state.and_then(|state| state.peek(&global.network)) {
                Ok(Some(record)) if record.find(*node).is_err() => record,
                _ => return Ok(*node),
            },
            Self::Local => return only_local(&self.load(global)?),
            Self::Name(_) => self.load(global)?,
        };

        let cluster = Cluster::local(&record, CONTROL_TIMEOUT);
        if let Self::Name(name) = self {
            let state = StateDir::from_env()?;
            // The command may be about to pause or kill the node.
            state.cache_names(&record, &cluster);
            let mut nodes = called(name, &record, &cluster);
            if nodes.is_empty() {
                let cached = state.cached_names(&record).into_iter();
                nodes.extend(cached.filter(|(_, other)| other == name).map(|(node, _)| node));
            }

            match nodes.as_slice() {
                [] => {}
                [only] => return Ok(*only),
                several => return Err(ambiguous(name, several, "have this name")),
            }
        }

        let cluster = cluster.with_remote(&record, Query::Members, SURVEY_TIMEOUT);
        let node = self.member(&record, &cluster)?;
        let Some(remote) = cluster.get_remote(node) else { return Ok(node) };
        Err(Error::failed(
            format!("node {} is not on this host", member_text(remote)),
            "this command acts on local nodes only",
            "run it on that node's host; `gossip list-members` shows which nodes are local",
        ))
    }

    /// Resolves to a node on any host.
    pub(crate) fn member(&self, record: &Record, cluster: &Cluster) -> Result<NodeId, Error> {
        let name = match self {
            Self::Number(node) => return Ok(*node),
            Self::Local => return only_local(record),
            Self::Name(name) => name,
        };
        match (called(name, record, cluster).as_slice(), gaps_text(cluster)) {
            ([only], _) => Ok(*only),
            ([], None) => Err(unknown(name, listing_advice(cluster))),
            ([], Some(gaps)) => Err(Error::failed(
                format!("no node that answered is named '{name}'"),
                gaps,
                "use the node's number, which `gossip list-members` shows",
            )),
            (several, _) => Err(ambiguous(name, several, "have this name")),
        }
    }

    /// Loads the network. If none is running, a name is an invalid value like any other word.
    pub(crate) fn load(&self, global: &Global) -> Result<Record, Error> {
        StateDir::from_env().and_then(|state| state.load(&global.network)).map_err(|error| {
            match (self, &error) {
                (Self::Name(name), crate::network::Error::NotRunning(..)) => Error::usage(
                    format!("invalid node '{name}'"),
                    format!("it is not a number, and names cannot be looked up: {error}"),
                    "`gossip list-networks` lists the running networks",
                ),
                _ => error.into(),
            }
        })
    }
}

impl NodeSet {
    /// Resolves to nodes on this host, like [`NodeChoice::local`].
    pub(crate) fn local(&self, global: &Global) -> Result<NodeRanges, Error> {
        let mut ranges = self.ranges.clone();
        for choice in &self.named {
            let NodeId(number) = choice.local(global)?;
            ranges.push((number, number));
        }
        // One unknown number is enough to fail the command, so it takes one survey at most.
        if let Ok(Some(record)) = StateDir::from_env().and_then(|it| it.peek(&global.network)) {
            let mut ends = self.ranges.iter().flat_map(|&(first, last)| [first, last]).map(NodeId);
            if let Some(unknown) = ends.find(|node| record.find(*node).is_err()) {
                NodeChoice::Number(unknown).local(global)?;
            }
        }
        Ok(merged(ranges))
    }
}

/// The nodes that have this name, or this label in the topology file.
fn called(name: &str, record: &Record, cluster: &Cluster) -> Vec<NodeId> {
    let local = record.nodes.iter().map(|node| node.node);
    let labelled = local.filter(|node| record.particulars.labels.of(node.0) == Some(name));
    // A dead member may have been replaced by one with the same name.
    let answered = cluster.members().filter(|member| member.info.is_some());
    let named = answered.filter(|member| member.name() == Some(name));
    let mut nodes: Vec<NodeId> = labelled.chain(named.map(|member| member.node)).collect();
    nodes.sort_unstable();
    nodes.dedup();
    nodes
}

/// The only node of the record whose process exists.
fn only_local(record: &Record) -> Result<NodeId, Error> {
    let is_up = |node: &&NodeRecord| record.is_up(node);
    match Vec::from_iter(record.nodes.iter().filter(is_up).map(|node| node.node)).as_slice() {
        [] => Err(crate::network::Error::AllEnded(record.name.clone()).into()),
        [only] => Ok(*only),
        several => Err(ambiguous("local", several, "run on this host")),
    }
}

fn listing_advice(cluster: &Cluster) -> &'static str {
    match cluster.is_cluster() {
        true => "`gossip list-members` lists the nodes and their names",
        false => "`gossip show-network` lists the nodes",
    }
}

fn unknown(name: &str, next: &str) -> Error {
    Error::usage(format!("no node is named '{name}'"), EXPECTED, next)
}

pub(crate) fn ambiguous(name: &str, nodes: &[NodeId], reason: &str) -> Error {
    let some = listing(&nodes[..nodes.len().min(CANDIDATES_MAX)]);
    let including = if nodes.len() > CANDIDATES_MAX { ", including" } else { ":" };
    Error::usage(
        format!("'{name}' is ambiguous"),
        format!("{} {reason}{including} {some}", count(nodes.len() as u64, "node")),
        "use a node's number, which `gossip list-members` shows",
    )
}

#[cfg(test)]
mod tests {
    use rand::rngs::Xoshiro256PlusPlus;
    use rand::seq::IndexedRandom;
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn a_number_wins_over_a_name() {
        assert_eq!(one("7").unwrap(), NodeChoice::Number(NodeId(7)));
        assert_eq!(one("local").unwrap(), NodeChoice::Local);
        for name in ["web-1", "3f2a9c01b7de", "401295837461", "Köln"] {
            assert_eq!(one(name).unwrap(), NodeChoice::Name(name.into()));
        }
        for text in ["", "0", "-1", "1.0", "4294967296", "a\n", &"x".repeat(254)] {
            assert!(one(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn a_set_mixes_ranges_and_names() {
        let named = vec![NodeChoice::Name("web-1".into())];
        assert_eq!(set("7,web-1,4-6").unwrap(), NodeSet { ranges: vec![(4, 7)], named });
        for text in ["6-4", "1,", "0-3", "1-"] {
            assert!(set(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn every_set_of_numbers_keeps_its_meaning() {
        let pieces = ["0", "1", "27", "4294967295", "-", ",", ".", "a", "ö", "local", "\0"];
        for seed in 0..5000 {
            let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
            let length = rng.random_range(0..7);
            let text: String = (0..length).map(|_| *pieces.choose(&mut rng).unwrap()).collect();
            let numbers = set(&text).ok().filter(|set| set.named.is_empty()).map(|set| set.ranges);
            assert_eq!(numbers, value::nodes(&text).ok(), "seed {seed}: {text:?}");
        }
    }
}
