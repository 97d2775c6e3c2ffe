//! Parses topologies from an edge list, DOT, GML or GraphML.
//!
//! [`read`] detects the format, numbers the nodes from 1, merges duplicate links and checks
//! connectivity. It reports every change in [`Network::told`].

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::fmt;

use petgraph::unionfind::UnionFind;
use serde::{Deserialize, Serialize};

use super::{Graph, LINKS_MAX, Link, graph, ordered};

mod dot;
mod edge_list;
mod gml;
mod graphml;
pub mod link_traits;

use link_traits::{LinkTraits, Traits};

/// A parsed topology.
#[derive(Clone, Debug)]
pub struct Network {
    /// The graph.
    pub graph: Graph,
    /// Node labels and link properties.
    pub particulars: Particulars,
    /// The detected format.
    pub format: Format,
    /// Notices about what was changed or ignored.
    pub told: Vec<Told>,
}

/// The contents of a topology file other than its graph.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Particulars {
    /// The name of the file.
    pub file: String,
    /// The node labels.
    pub labels: Labels,
    /// Per-link properties, keyed by node pair with the lower number first.
    pub links: Vec<((u32, u32), LinkTraits)>,
}

/// The label of each node, in order of node number. Empty if nodes are known by number only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Labels(pub Vec<String>);

impl Labels {
    /// Returns a node's label. Nodes added later have none.
    #[must_use]
    pub fn of(&self, node: u32) -> Option<&str> {
        self.0.get((node as usize).checked_sub(1)?).map(String::as_str)
    }
}

/// Longer labels are truncated.
const LABEL_CHARS_MAX: usize = 40;

/// A supported file format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// One pair of nodes per line, as used by SNAP.
    EdgeList,
    /// The Graphviz DOT language.
    Dot,
    /// The Graph Modelling Language.
    Gml,
    /// The GraphML XML format.
    GraphMl,
}

/// Options for accepting files that would otherwise be rejected.
#[derive(Clone, Copy, Debug, Default)]
pub struct Leave {
    /// Treat directed links as undirected.
    pub undirected: bool,
    /// Keep only the largest connected component.
    pub largest_piece: bool,
}

/// A notice about something that was changed or ignored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Told {
    /// Self-loops were dropped.
    #[error("{0} ignored (self-loop)")]
    Loops(Count),
    /// Duplicate links were merged.
    #[error("{0} merged (duplicate)")]
    Parallel(Count),
    /// Directed links were treated as undirected.
    #[error("{0} converted from directed to undirected")]
    Directed(Count),
    /// Only the largest component was kept.
    #[error("kept the largest of {pieces} components: {taken} of {nodes} nodes")]
    Piece {
        /// The number of components.
        pieces: usize,
        /// The number of nodes kept.
        taken: usize,
        /// The number of nodes in the file.
        nodes: usize,
    },
    /// Some links have their own properties.
    #[error("{0} with custom latency, jitter, loss or bandwidth")]
    Traits(Count),
    /// An invalid link property was ignored.
    #[error("the {name} of {links} was ignored: {why}")]
    NotApplied {
        /// The name of the property.
        name: &'static str,
        /// The number of links affected.
        links: Count,
        /// The reason.
        why: &'static str,
    },
}

/// A number of links.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Count(pub usize);

impl fmt::Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} link{}", self.0, if self.0 == 1 { "" } else { "s" })
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::EdgeList => "edge list",
            Self::Dot => "DOT",
            Self::Gml => "GML",
            Self::GraphMl => "GraphML",
        })
    }
}

/// An error from [`read`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unread {
    /// The file has a syntax error.
    #[error("invalid {format} at line {line}: {what}")]
    Syntax {
        /// The detected format.
        format: Format,
        /// The line number.
        line: usize,
        /// What is wrong.
        what: String,
    },
    /// The file has no nodes.
    #[error("the file contains no nodes")]
    Empty,
    /// The file has directed links, and [`Leave::undirected`] is not set.
    #[error("the graph is directed ({0}), but network links are bidirectional")]
    Directed(Count),
    /// The graph is disconnected. Holds the size of each component.
    #[error("the graph is disconnected: {} components of {} nodes", .0.len(), sizes(.0))]
    Pieces(Vec<usize>),
    /// More links than [`LINKS_MAX`].
    #[error("the graph has more than {LINKS_MAX} links")]
    TooManyLinks,
}

/// `34, 2, 1 and 1`; of very many only the largest.
fn sizes(pieces: &[usize]) -> String {
    const SHOWN: usize = 5;
    let mut shown: Vec<String> = pieces.iter().take(SHOWN).map(usize::to_string).collect();
    if pieces.len() > SHOWN {
        shown.push("fewer".into());
    }
    let last = shown.pop().unwrap_or_default();
    format!("{} and {last}", shown.join(", "))
}

/// Parses a topology. `file` is the name to record for it; no file is opened.
///
/// # Errors
///
/// Returns [`Unread`] if the text is malformed or the graph is empty, directed, disconnected or too
/// large.
pub fn read(text: &str, file: &str, leave: Leave) -> Result<Network, Unread> {
    // Some editors begin a text with this mark.
    let text = text.trim_start_matches('\u{feff}');
    let format = format_of(text);
    let mut found = Found::default();
    let done = match format {
        Format::EdgeList => edge_list::read(text, &mut found),
        Format::Dot => dot::read(text, &mut found),
        Format::Gml => gml::read(text, &mut found),
        Format::GraphMl => graphml::read(text, &mut found),
    };
    done.map_err(|Wrong { at, what }| {
        let line = text.as_bytes()[..at.min(text.len())].iter().filter(|byte| **byte == b'\n');
        Unread::Syntax { format, line: line.count() + 1, what }
    })?;
    let (graph, particulars, told) = found.network(leave)?;
    let particulars = Particulars { file: file.into(), ..particulars };
    Ok(Network { graph, particulars, format, told })
}

/// The format of a text, by how it begins: names of files say little, and stdin has none.
fn format_of(text: &str) -> Format {
    let is_comment =
        |line: &&str| line.trim_start().starts_with(['#', '%']) || line.starts_with("//");
    let mut rest = text.trim_start();
    while is_comment(&rest) || rest.starts_with("/*") {
        let end = if rest.starts_with("/*") { "*/" } else { "\n" };
        rest = rest.split_once(end).map_or("", |(_, rest)| rest).trim_start();
    }
    if rest.starts_with('<') {
        return Format::GraphMl;
    }
    let word: String = rest.chars().take_while(|c| c.is_alphabetic()).collect();
    let after = rest[word.len()..].trim_start();
    match word.to_lowercase().as_str() {
        "graph" if after.starts_with('[') => Format::Gml,
        "graph" | "digraph" | "strict" if after.contains('{') => Format::Dot,
        // GML files of some programs begin with who made them.
        "creator" | "version" | "comment" if after.contains("graph") => Format::Gml,
        _ => Format::EdgeList,
    }
}

/// What is wrong, and at which byte.
#[derive(Debug)]
struct Wrong {
    at: usize,
    what: String,
}

impl Wrong {
    fn new(at: usize, what: impl Into<String>) -> Self {
        Self { at, what: what.into() }
    }
}

/// What a reader found so far.
#[derive(Debug, Default)]
struct Found {
    /// The place of each node, by what the file calls it. Only ever asked: no order of a hash table
    /// can show.
    places: HashMap<String, u32>,
    /// What the file calls each node, and its label where that is something else.
    nodes: Vec<(String, Option<String>)>,
    links: Vec<(Link, Traits)>,
    directed: usize,
    /// More links than can be were found, and left out.
    too_many: bool,
}

impl Found {
    /// The place of a node, which is new if nothing was heard of it.
    fn node(&mut self, id: &str) -> u32 {
        if let Some(place) = self.places.get(id) {
            return *place;
        }
        let place = u32::try_from(self.nodes.len()).expect("a text of so many nodes is refused");
        self.places.insert(id.to_owned(), place);
        self.nodes.push((id.to_owned(), None));
        place
    }

    /// What people call a node.
    fn label(&mut self, node: u32, label: &str) {
        let label = shown(label);
        if !label.is_empty() {
            self.nodes[node as usize].1 = Some(label);
        }
    }

    fn link(&mut self, ends: Link, is_directed: bool, traits: Traits) {
        if self.links.len() as u64 >= LINKS_MAX {
            self.too_many = true;
            return;
        }
        self.directed += usize::from(is_directed);
        self.links.push((ends, traits));
    }

    /// Makes a network of it.
    fn network(mut self, leave: Leave) -> Result<(Graph, Particulars, Vec<Told>), Unread> {
        let mut told = Vec::new();
        match self.nodes.len() {
            0 => return Err(Unread::Empty),
            _ if self.too_many => return Err(Unread::TooManyLinks),
            _ if self.directed > 0 && !leave.undirected => {
                return Err(Unread::Directed(Count(self.directed)));
            }
            _ => {}
        }
        let count = |number: usize| (number > 0).then_some(Count(number));
        told.extend(count(self.directed).map(Told::Directed));
        let all = self.links.len();
        self.links.retain(|((a, b), _)| a != b);
        told.extend(count(all - self.links.len()).map(Told::Loops));
        let all = self.links.len();
        let mut present = HashSet::new();
        self.links.retain(|(ends, _)| present.insert(ordered(*ends)));
        told.extend(count(all - self.links.len()).map(Told::Parallel));
        let numbers = self.numbers(leave, &mut told)?;
        let labels = labels(self.nodes, &numbers);
        let number = |place: u32| numbers[place as usize];
        let taken = self.links.into_iter();
        let taken =
            taken.filter_map(|((a, b), traits)| Some((ordered((number(a)?, number(b)?)), traits)));
        let links: Vec<(Link, Traits)> = taken.collect();
        told.extend(link_traits::not_applied(links.iter().map(|link| &link.1)));
        let nodes = numbers.iter().flatten().count() as u32;
        let graph = graph(nodes, links.iter().map(|link| link.0).collect());
        let with_traits =
            links.iter().filter_map(|((a, b), traits)| Some(((a + 1, b + 1), traits.applied()?)));
        let mut links: Vec<_> = with_traits.collect();
        links.sort_by_key(|link| link.0);
        told.extend(count(links.len()).map(Told::Traits));
        Ok((graph, Particulars { file: String::new(), labels, links }, told))
    }

    /// The number of each node, from 0, by its place; `None` for one that is left out. Where all
    /// names are numbers, nodes keep their order; otherwise they are numbered as they came.
    fn numbers(&self, leave: Leave, told: &mut Vec<Told>) -> Result<Vec<Option<u32>>, Unread> {
        let nodes = self.nodes.len();
        let mut pieces = UnionFind::<u32>::new(nodes);
        for ((a, b), _) in &self.links {
            pieces.union(*a, *b);
        }
        let piece_of = pieces.into_labeling();
        let mut sizes = vec![0usize; nodes];
        piece_of.iter().for_each(|piece| sizes[*piece as usize] += 1);
        let largest = (0u32..).zip(&sizes).min_by_key(|(_, size)| Reverse(**size));
        let (largest, taken) =
            largest.map(|(piece, size)| (piece, *size)).expect("there is a node");
        if taken < nodes {
            sizes.retain(|size| *size > 0);
            sizes.sort_unstable_by(|a, b| b.cmp(a));
            if !leave.largest_piece {
                return Err(Unread::Pieces(sizes));
            }
            told.push(Told::Piece { pieces: sizes.len(), taken, nodes });
        }
        let ids: Option<Vec<u64>> = self.nodes.iter().map(|(id, _)| id.parse().ok()).collect();
        let mut order: Vec<usize> = (0..nodes).collect();
        if let Some(ids) = ids {
            order.sort_by_key(|place| ids[*place]);
        }
        order.retain(|place| piece_of[*place] == largest);
        let mut numbers = vec![None; nodes];
        for (number, place) in (0..).zip(order) {
            numbers[place] = Some(number);
        }
        Ok(numbers)
    }
}

/// The labels of nodes, by their numbers from 0.
fn labels(nodes: Vec<(String, Option<String>)>, numbers: &[Option<u32>]) -> Labels {
    let mut named: Vec<(u32, String)> = Vec::new();
    for (number, (id, label)) in numbers.iter().zip(nodes) {
        named.extend(number.map(|number| (number, label.unwrap_or_else(|| shown(&id)))));
    }
    named.sort_unstable();
    let is_plain = named.iter().all(|(number, name)| *name == (number + 1).to_string());
    Labels(if is_plain { Vec::new() } else { named.into_iter().map(|it| it.1).collect() })
}

/// A name on one line, without what no picture could show.
fn shown(name: &str) -> String {
    let words = name.split(|c: char| c.is_whitespace() || c.is_control());
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    words.join(" ").chars().take(LABEL_CHARS_MAX).collect()
}

/// Text with the entities of HTML resolved that GML and DOT use: `&#246;`, `&amp;`.
fn without_entities(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('&') {
        plain.push_str(before);
        let entity = after.split_once(';').and_then(|(name, after)| Some((entity(name)?, after)));
        let (sign, after) = entity.unwrap_or(('&', after));
        plain.push(sign);
        rest = after;
    }
    plain + rest
}

fn entity(name: &str) -> Option<char> {
    match name {
        "amp" => Some('&'),
        "lt" => Some('<'),
        "gt" => Some('>'),
        "quot" => Some('"'),
        "apos" => Some('\''),
        "nbsp" => Some(' '),
        _ => {
            let number = name.strip_prefix('#')?;
            let code = match number.strip_prefix(['x', 'X']) {
                Some(hex) => u32::from_str_radix(hex, 16),
                None => number.parse(),
            };
            char::from_u32(code.ok()?)
        }
    }
}
