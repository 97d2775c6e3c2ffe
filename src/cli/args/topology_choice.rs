//! The arguments that select a topology, and the notes and errors about it.

use std::collections::BTreeSet;
use std::path::Path;

use gossip_sim::topology::Kind;
use gossip_sim::topology::file::{ColumnMap, Columns, Encoding, Separator, Warning};
use gossip_sim::topology::kind::{ALL, Entry, Parameter};

use super::latency_table;
use super::strategy_options::Switches;
use crate::api;
use crate::cli::render::{count, topology_json, topology_text};
use crate::cli::{Error, output};
use crate::experiment::Case;
use crate::experiment::error::TopologyError;
use crate::experiment::topology::{BuiltTopology, FILE_PREFIX, Note, TopologySpec, yes_or_no};
use crate::experiment::workload::TableOptions;
use crate::picture::{self, Picture, Scene};

/// The topology argument, and the options for reading a topology file.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct TopologyWords {
    /// Network topology, such as circular, tree:3 or file:PATH (see `gossip help topologies`)
    /// [default: random 3]
    #[arg(value_name = "TOPOLOGY", num_args = 0..=2)]
    topology: Vec<String>,
    /// Treat the directed edges of a topology file as undirected
    #[arg(long)]
    undirected: bool,
    /// Use only the largest connected component of a topology file
    #[arg(long)]
    largest_piece: bool,
    /// Column separator of an edge list: comma, semicolon, tab, pipe, space, arrow or mixed
    /// [default: detected]
    #[arg(long, value_name = "NAME")]
    separator: Option<Separator>,
    /// Read the topology file as an edge list with the nodes in these two columns, given by name
    /// or by number from 1; in JSON, the two keys of a link [default: detected]
    #[arg(long, value_name = "A,B")]
    columns: Option<Columns>,
    /// What the topology file's columns hold, as in time=latency_ms: latency, rtt, jitter,
    /// packet_loss, bandwidth or unused; * is all others
    #[arg(long, value_name = "NAME=WHAT,…")]
    map_column: Option<ColumnMap>,
    /// Whether an edge list has a header row [default: detected]
    #[arg(long, value_name = "yes|no", value_parser = yes_or_no)]
    header: Option<bool>,
    /// Text encoding of a topology file or latency table that is not UTF-8, such as windows-1252
    #[arg(long, value_name = "NAME")]
    encoding: Option<Encoding>,
}

impl TopologyWords {
    /// Prepends `word` if it names a topology and the arguments do not. Returns whether it did.
    pub(crate) fn begin_with(&mut self, word: &str) -> bool {
        let is_missing_name =
            is_topology(word) && !self.topology.first().is_some_and(|it| is_topology(it));
        if is_missing_name {
            self.topology.insert(0, word.into());
        }
        is_missing_name
    }

    /// These arguments as the experiment engine takes them.
    pub(crate) fn spec(&self) -> TopologySpec {
        let Self {
            topology,
            undirected,
            largest_piece,
            separator,
            columns,
            map_column,
            header,
            encoding,
        } = self.clone();
        TopologySpec {
            words: topology,
            undirected,
            largest_piece,
            separator,
            columns,
            map_column,
            header,
            encoding,
        }
    }

    /// The kind of topology. `verb` names the action in errors.
    pub(crate) fn kind(&self, verb: &str) -> Result<Kind, Error> {
        self.spec().kind().map_err(|error| topology_error(verb, error))
    }

    /// Builds or reads the topology, and prints its notes. `verb` names the action in errors.
    pub(crate) fn chosen(
        &self,
        verb: &str,
        nodes: Option<u32>,
        default_nodes: u32,
        switches: &Switches,
        seed: u64,
    ) -> Result<BuiltTopology, Error> {
        let built = self.spec().build(
            nodes,
            default_nodes,
            &switches.spec(),
            &TableOptions::default(),
            seed,
        );
        let topology = built.map_err(|error| topology_error(verb, error))?;
        notes(&topology).for_each(|note| output::note(&note));
        Ok(topology)
    }
}

/// Prints each distinct note on the topologies and latency tables of these cases once.
pub(crate) fn print_notes(cases: &[Case]) {
    let mut printed = BTreeSet::new();
    let all = cases.iter().flat_map(|case| {
        notes(&case.topology).chain(latency_table::notes(&case.scenario.workload))
    });
    all.filter(|note| printed.insert(note.clone())).for_each(|note| output::note(&note));
}

fn notes(topology: &BuiltTopology) -> impl Iterator<Item = String> {
    topology.notes.iter().map(|note| match note {
        Note::Adapted(adapted) => adapted.to_string(),
        Note::Sparse { degree } => format!(
            "copies go to any node; the links shown are the {degree} nodes that each one monitors"
        ),
        Note::Read { file, dialect } => {
            let links = count(topology.graph.edge_count() as u64, "link");
            let read =
                format!("{file}: {}, {}, {links}", dialect.format, count(topology.nodes(), "node"));
            let details = dialect.details();
            if details.is_empty() { read } else { format!("{read} ({})", details.join(", ")) }
        }
        Note::Changed { file, change } => format!("{file}: {change}"),
        Note::Warning {
            file,
            warning: note @ (Warning::Groups(_) | Warning::HostBandwidths(_) | Warning::BareTimes),
        } => format!("{file}: {note}"),
        Note::Warning { file, warning } => format!("warning: {file}: {warning}"),
        Note::Gap { file, gap } => format!("{file}: {gap}"),
    })
}

/// Formats a topology error. `verb` names the action that failed, such as `start`.
pub(crate) fn topology_error(verb: &str, error: TopologyError) -> Error {
    match error {
        TopologyError::Kind { words, error } => Error::invalid_topology(verb, &words, &error),
        TopologyError::Build(error) => error.into(),
        TopologyError::Io { file, error } => {
            Error::file("read a topology from", Path::new(&file), &error)
        }
        TopologyError::Parse { file, error, reading } => {
            Error::invalid_topology_file(&file, &error, reading.as_deref())
        }
        TopologyError::NodeCount { file, requested, found } => Error::usage(
            format!("cannot {verb} a network of {} from {file}", count(requested, "node")),
            format!("it has {}", count(found, "node")),
            "omit --num-nodes",
        ),
    }
}

impl BuiltTopology {
    /// The topology as it is typed.
    pub(crate) fn text(&self) -> String {
        topology_text(self.kind, &self.particulars)
    }

    /// The topology as JSON.
    pub(crate) fn json(&self) -> api::Topology {
        topology_json(self.kind, &self.particulars)
    }

    /// A picture of the topology of `network`.
    pub(crate) fn picture(&self, network: &str) -> Picture {
        picture::topology(&self.graph, &self.scene(), network)
    }

    /// What pictures show of the topology.
    pub(crate) fn scene(&self) -> Scene {
        let ends = self.graph.edge_indices().filter_map(|link| self.graph.edge_endpoints(link));
        Scene {
            kind: self.text(),
            planned: ends.map(|(a, b)| (self.graph[a], self.graph[b])).collect(),
            labels: self.particulars.labels.clone(),
            ..self.kind.into()
        }
    }
}

/// Whether a word starts with the name of a topology.
pub(crate) fn is_topology(word: &str) -> bool {
    word.starts_with(FILE_PREFIX) || word.split(':').next().and_then(Entry::named).is_some()
}

/// The page `gossip help topologies`.
pub(crate) fn listing() -> String {
    let parameter = |parameter: &Parameter| {
        let name = parameter.name;
        let range = parameter.range_text();
        format!("      {name}: {range}; default {}\n", parameter.default_text())
    };
    let entry = |entry: &Entry| {
        let parameters: String = entry.parameters.iter().map(parameter).collect();
        format!("  {}\n      {}\n{parameters}", entry.usage(), entry.about)
    };
    let entries: String = ALL.iter().map(entry).collect();
    format!(
        "Topologies. Parameters in brackets are optional:\n{entries}  file:PATH\n      \
         an edge list, DOT, GML, GraphML, GEXF, XGMML or node-link JSON; - reads stdin\n"
    )
}
