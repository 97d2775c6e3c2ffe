//! Formats data as text or JSON for the commands to print.

use gossip_protocol::NodeId;
use gossip_sim::analysis::trace::NodeState;
use gossip_sim::topology::Kind;
use gossip_sim::topology::file::Particulars;
use serde::Serialize;

use crate::api;
use crate::network::Record;
use crate::picture::look::terminal_colour;

pub(crate) mod clocks;
pub(crate) mod cluster;
pub(crate) mod columns;
pub(crate) mod delivery;
pub(crate) mod escape;
pub(crate) mod event_line;
pub(crate) mod events;
pub(crate) mod faults;
pub(crate) mod graph;
pub(crate) mod group;
pub(crate) mod item;
pub(crate) mod payload;
pub(crate) mod shell;
pub(crate) mod slow_peers;
pub(crate) mod time;
pub(crate) mod trace;
pub(crate) mod tree;

/// Applies ANSI styles if colour is enabled.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Style {
    /// Whether to use colours at all.
    pub(crate) colour: bool,
}

impl Style {
    /// Emphasises text.
    pub(crate) fn bold(self, text: &str) -> String {
        self.wrap("1", text)
    }

    /// De-emphasises text.
    pub(crate) fn dim(self, text: &str) -> String {
        self.wrap("2", text)
    }

    /// Formats a node number in the colour that it also has in pictures.
    pub(crate) fn node(self, node: NodeId) -> String {
        self.wrap(&format!("1;38;5;{}", terminal_colour(node.0)), &node.to_string())
    }

    /// Colours text by node state: red if down, yellow if the node may recover.
    pub(crate) fn state(self, state: NodeState, text: &str) -> String {
        match state {
            NodeState::Up => text.into(),
            NodeState::Silent | NodeState::Paused => self.wrap("33", text),
            NodeState::Down => self.wrap("31", text),
            NodeState::Removed => self.dim(text),
        }
    }

    fn wrap(self, code: &str, text: &str) -> String {
        if self.colour { format!("\x1b[{code}m{text}\x1b[0m") } else { text.into() }
    }
}

/// Formats a network's topology as on the command line: `random 3`.
pub(crate) fn kind_text(record: &Record) -> String {
    kind(record).map_or("started manually".into(), |kind| topology_text(kind, &record.particulars))
}

/// `random 3`, `file:geant.gml`.
pub(crate) fn topology_text(kind: Kind, particulars: &Particulars) -> String {
    match kind {
        Kind::FromFile => format!("file:{}", escape::lines(&particulars.file)),
        kind => kind.to_string(),
    }
}

/// Like [`kind_text`], with `, rewired` appended if the network was rewired.
pub(crate) fn links_text(record: &Record) -> String {
    let rewired = if record.rewired.is_some() { ", rewired" } else { "" };
    kind_text(record) + rewired
}

/// Returns the topology for JSON, or `None` if the nodes were started manually.
pub(crate) fn kind_json(record: &Record) -> Option<api::Topology> {
    kind(record).map(|kind| topology_json(kind, &record.particulars))
}

/// `{"kind": "random", "degree": 3}`, `{"kind": "file", "file": "geant.gml"}`.
pub(crate) fn topology_json(kind: Kind, particulars: &Particulars) -> api::Topology {
    api::Topology { kind, file: (kind == Kind::FromFile).then(|| particulars.file.clone()) }
}

/// Returns a network's topology with the default degree filled in.
fn kind(record: &Record) -> Option<Kind> {
    let nodes = u32::try_from(record.nodes.len()).unwrap_or(u32::MAX);
    record.kind.map(|kind| kind.for_nodes(nodes))
}

/// Formats a fraction as `99.6 %`, never rounding up to `100 %`.
pub(crate) fn percent(fraction: f64) -> String {
    match fraction {
        fraction if fraction >= 1.0 => "100 %".into(),
        fraction => format!("{:.1} %", ((fraction * 1e3).round() / 10.0).min(99.9)),
    }
}

/// `1 node`, `2 nodes`.
pub(crate) fn count(number: impl Into<u64>, noun: &str) -> String {
    match number.into() {
        1 => format!("1 {noun}"),
        number => format!("{number} {noun}s"),
    }
}

/// Returns a state's JSON name, so that text and JSON use the same word.
pub(crate) fn word(state: &impl Serialize) -> String {
    let value = serde_json::to_value(state).unwrap_or_default();
    value.as_str().unwrap_or_default().to_owned()
}

/// `3, 4 and 9`.
pub(crate) fn listing(items: &[impl ToString]) -> String {
    let items: Vec<String> = items.iter().map(ToString::to_string).collect();
    match items.as_slice() {
        [] => "none".into(),
        [only] => only.clone(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// `node 3`, `nodes 3, 4 and 9`.
pub(crate) fn nodes_text(nodes: &[NodeId]) -> String {
    let noun = if nodes.len() == 1 { "node" } else { "nodes" };
    format!("{noun} {}", listing(nodes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disabled_colour_adds_no_escape_codes() {
        assert_eq!(Style { colour: false }.bold("8.1"), "8.1");
        assert_eq!(Style { colour: true }.bold("8.1"), "\x1b[1m8.1\x1b[0m");
    }

    #[test]
    fn lists_and_counts_read_as_sentences() {
        assert_eq!(listing(&[] as &[u32]), "none");
        assert_eq!(listing(&[3]), "3");
        assert_eq!(listing(&[3, 4, 9]), "3, 4 and 9");
        assert_eq!(count(1u64, "node"), "1 node");
        assert_eq!(count(0u64, "node"), "0 nodes");
    }
}
