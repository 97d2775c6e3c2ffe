//! The topology of a scenario: its description, and the graph that is built or read from it.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::path::Path;

use gossip_protocol::{NodeRanges, PartnerChoice};
use gossip_sim::topology::file::link_traits::{HostBandwidth, LinkTraits};
use gossip_sim::topology::file::{
    self, ColumnMap, Columns, Dialect, Encoding, Gap, GraphError, ImportError, ImportOptions,
    Imported, Limit, Particulars, Release, Separator, Told, Warning,
};
use gossip_sim::topology::{self, Adapted, Graph, Kind};
use serde::Deserialize;

use super::error::{FileReading, TopologyError};
use super::spreading::SpreadingSpec;
use super::workload::latency_matrix::TableOptions;
use crate::settings::value::{self, ValueError, deserializers};

/// The prefix of a topology that is read from a file.
pub(crate) const FILE_PREFIX: &str = "file:";
/// The number of nodes that each node of a full topology monitors if partners are global.
const MONITORED_DEGREE: u32 = 8;

/// A topology as the user names it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct TopologySpec {
    /// The name and its parameters: `random:3`, `random` and `3`, or `file:PATH`. Empty means a
    /// random graph of the default degree.
    #[serde(rename = "topology", deserialize_with = "words")]
    pub(crate) words: Vec<String>,
    /// Whether a file's directed edges count as links in both directions.
    #[serde(deserialize_with = "boolean")]
    pub(crate) undirected: bool,
    /// Whether to keep only the largest connected component of a file's graph.
    #[serde(deserialize_with = "boolean")]
    pub(crate) largest_piece: bool,
    /// What separates the columns of an edge list. `None` detects it, as for the following fields.
    #[serde(deserialize_with = "separator")]
    pub(crate) separator: Option<Separator>,
    /// The columns of an edge list that hold the nodes.
    #[serde(deserialize_with = "columns")]
    pub(crate) columns: Option<Columns>,
    /// What the columns or attributes of a file hold, if their names do not say so.
    #[serde(deserialize_with = "map_column")]
    pub(crate) map_column: Option<ColumnMap>,
    /// Whether an edge list has a header.
    #[serde(deserialize_with = "header")]
    pub(crate) header: Option<bool>,
    /// The encoding of a topology file or latency table that is not UTF-8.
    #[serde(deserialize_with = "encoding")]
    pub(crate) encoding: Option<Encoding>,
}

deserializers! {
    boolean -> bool = value::boolean;
    separator -> Option<Separator> = |text| text.parse().map(Some);
    columns -> Option<Columns> = |text| text.parse().map(Some);
    map_column -> Option<ColumnMap> = |text| text.parse().map(Some);
    header -> Option<bool> = |text| yes_or_no(text).map(Some);
    encoding -> Option<Encoding> = |text| text.parse().map(Some);
    words -> Vec<String> = |text| {
        // A path may contain spaces.
        if text.starts_with(FILE_PREFIX) {
            return Ok(vec![text.into()]);
        }
        let words: Vec<String> = text.split_whitespace().map(String::from).collect();
        let is_valid = words.len() <= 2 && !words.iter().any(|word| word.starts_with('-'));
        is_valid.then_some(words).ok_or(ValueError::Topology)
    };
}

/// Parses the value of `header`.
pub(crate) fn yes_or_no(text: &str) -> Result<bool, ValueError> {
    value::boolean(text).or_else(|_| value::keyword(text, &[("yes", true), ("no", false)]))
}

/// A topology that was built or read.
#[derive(Debug)]
pub(crate) struct BuiltTopology {
    /// Its kind, with defaults filled in.
    pub(crate) kind: Kind,
    /// The links that nodes keep alive.
    pub(crate) graph: Graph,
    /// Labels and link properties from a file.
    pub(crate) particulars: Particulars,
    /// Host bandwidths from a file, by node number.
    pub(crate) hosts: Vec<(u32, HostBandwidth)>,
    /// Who receives copies.
    pub(crate) partners: PartnerChoice,
    /// The kind of `graph`. It is sparser than `kind` for a full topology with global partners.
    pub(crate) watched: Kind,
    /// What the user should know about how it was made.
    pub(crate) notes: Vec<Note>,
    /// The contents of its file, if earlier releases read them differently.
    pub(crate) contents: Option<Vec<u8>>,
}

/// A remark on a topology. `file` is the path as given, or `stdin`.
#[derive(Debug)]
pub(crate) enum Note {
    /// The generator adjusted a parameter.
    Adapted(Adapted),
    /// The graph holds only the `degree` nodes that each node monitors.
    Sparse { degree: u32 },
    /// A file was read in this way.
    Read { file: String, dialect: Dialect },
    /// Parts of a file were changed or dropped.
    Changed { file: String, change: Told },
    /// A remark on how a file was understood.
    Warning { file: String, warning: Warning },
    /// The links lack a value, which [a study needs](super::gaps::check) from elsewhere.
    Gap { file: String, gap: Gap },
}

impl TopologySpec {
    /// Whether the topology is read from a file.
    pub(crate) fn is_file(&self) -> bool {
        self.words.first().is_some_and(|word| word.starts_with(FILE_PREFIX))
    }

    /// The path of the topology file as given, if there is one.
    pub(super) fn file(&self) -> Option<&str> {
        self.words.first()?.strip_prefix(FILE_PREFIX)
    }

    /// Parses the words.
    pub(crate) fn kind(&self) -> Result<Kind, TopologyError> {
        let text = match &self.words[..] {
            [] => return Ok(Kind::Random { degree: None }),
            [name] if name.starts_with(FILE_PREFIX) => return Ok(Kind::FromFile),
            [name] => name.clone(),
            // `random 3` means `random:3`.
            [name, values @ ..] => {
                let separator = if name.contains(':') { "," } else { ":" };
                format!("{name}{separator}{}", values.join(","))
            }
        };
        text.parse().map_err(|error| TopologyError::Kind { words: self.words.join(" "), error })
    }

    /// Roughly how many links [`Self::build`] generates; `None` for a file or an invalid topology.
    pub(crate) fn estimate_links(&self, nodes: u32, spreading: &SpreadingSpec) -> Option<u64> {
        let kind = self.kind().ok()?;
        let watched = watched(kind, nodes, spreading.partners(kind, nodes), spreading.heals());
        topology::estimate_links(watched, nodes).ok()
    }

    /// Builds the topology with `nodes` nodes, or else `default_nodes`. A file has its own size,
    /// which `nodes` must match if given, and `latencies` says how to read its latencies.
    pub(crate) fn build(
        &self,
        nodes: Option<u32>,
        default_nodes: u32,
        spreading: &SpreadingSpec,
        latencies: &TableOptions,
        seed: u64,
    ) -> Result<BuiltTopology, TopologyError> {
        let kind = self.kind()?;
        if let (Kind::FromFile, [word]) = (kind, &self.words[..]) {
            let path = Path::new(&word[FILE_PREFIX.len()..]);
            return self.parse(path, &read_bytes(path)?, nodes, spreading, latencies);
        }

        let nodes = nodes.unwrap_or(default_nodes);
        let partners = spreading.partners(kind, nodes);
        let watched = watched(kind, nodes, partners, spreading.heals());
        let (graph, adapted) =
            topology::build(watched, nodes, seed).map_err(TopologyError::Build)?;

        let mut notes: Vec<Note> = adapted.into_iter().map(Note::Adapted).collect();
        if watched != kind {
            notes.push(Note::Sparse {
                degree: if spreading.heals() { MONITORED_DEGREE } else { 2 },
            });
        }

        let kind = kind.for_nodes(nodes);
        let particulars = Particulars::default();
        let hosts = Vec::new();
        Ok(BuiltTopology {
            kind,
            graph,
            particulars,
            hosts,
            partners,
            watched,
            notes,
            contents: None,
        })
    }

    /// Builds the topology from the contents of the file at `path`.
    pub(super) fn parse(
        &self,
        path: &Path,
        bytes: &[u8],
        nodes: Option<u32>,
        spreading: &SpreadingSpec,
        latencies: &TableOptions,
    ) -> Result<BuiltTopology, TopologyError> {
        let file = file_name(path);
        let partners = spreading.partners(Kind::FromFile, 0);
        let name = path.file_name().map_or(file.clone(), |name| name.to_string_lossy().into());
        let options = self.import_options(nodes, latencies);
        let imported = match options.release <= Release::V0_1_9 {
            true => import_as_stored(bytes, &name, options).map_err(|error| (error, None)),
            false => import_sized(bytes, &name, options, nodes),
        };
        let Imported { graph, particulars, hosts, dialect, changes, warnings, gaps, .. } = imported
            .map_err(|(error, reading)| TopologyError::Parse {
                file: file.clone(),
                error,
                reading,
            })?;

        let contents = (dialect.since == Release::Current).then(|| bytes.to_vec());
        let mut notes = vec![Note::Read { file: file.clone(), dialect }];
        let changed = |change| Note::Changed { file: file.clone(), change };
        notes.extend(changes.into_iter().map(changed));
        let warned = |warning| Note::Warning { file: file.clone(), warning };
        notes.extend(warnings.into_iter().map(warned));
        notes.extend(gaps.into_iter().map(|gap| Note::Gap { file: file.clone(), gap }));

        let kind = Kind::FromFile;
        let topology = BuiltTopology {
            kind,
            graph,
            particulars,
            hosts,
            partners,
            watched: kind,
            notes,
            contents,
        };
        let found = topology.nodes();
        match nodes {
            Some(requested) if requested != found => {
                Err(TopologyError::NodeCount { file, requested, found })
            }
            _ => Ok(topology),
        }
    }

    /// The options for reading a topology file that are set, each with its value. That of a flag is
    /// empty.
    pub(crate) fn file_options(&self) -> Vec<(&'static str, String)> {
        let Self {
            words: _,
            undirected,
            largest_piece,
            separator,
            columns,
            map_column,
            header,
            encoding,
        } = self;
        let options = [
            ("undirected", undirected.then(String::new)),
            ("largest-piece", largest_piece.then(String::new)),
            ("separator", separator.map(|it| it.to_string())),
            (
                "columns",
                columns
                    .as_ref()
                    .map(|it| format!("{},{}", it.ends()[0], it.ends()[1]).replace('`', "")),
            ),
            ("map-column", map_column.as_ref().map(ColumnMap::to_string)),
            ("header", header.map(|it| if it { "yes" } else { "no" }.into())),
            ("encoding", encoding.map(|it| it.to_string())),
        ];
        options.into_iter().filter_map(|(option, value)| Some((option, value?))).collect()
    }

    fn import_options(&self, nodes: Option<u32>, latencies: &TableOptions) -> ImportOptions {
        let mut options = ImportOptions::default();
        options.undirected = self.undirected;
        options.largest_piece = self.largest_piece;
        options.separator = self.separator;
        options.columns = self.columns.clone();
        options.map = self.map_column.clone().unwrap_or_default();
        options.header = self.header;
        options.encoding = self.encoding;
        options.latency_column = latencies.column.clone();
        options.latency_unit = latencies.unit;
        options.round_trip = latencies.round_trip;
        options.is_size_known = nodes.is_some();
        options.release = latencies.release;
        options
    }
}

/// Like [`import`]. If the number of `nodes` says so, names in another letter case are other nodes.
fn import_sized(
    bytes: &[u8],
    name: &str,
    options: ImportOptions,
    nodes: Option<u32>,
) -> Result<Imported, (ImportError, Option<Box<FileReading>>)> {
    let exact = nodes.and_then(|nodes| {
        let mut options = options.clone();
        options.is_case_sensitive = true;
        import(bytes, name, options).ok().filter(|it| it.graph.node_count() == nodes as usize)
    });
    exact.map_or_else(|| import(bytes, name, options), Ok)
}

/// Imports a file. If its graph is refused, the error comes with how the file was read.
fn import(
    bytes: &[u8],
    name: &str,
    mut options: ImportOptions,
) -> Result<Imported, (ImportError, Option<Box<FileReading>>)> {
    let error = match file::import(bytes, name, &options) {
        Ok(imported) if falls_apart(&imported, &options) => {
            options.largest_piece = false;
            let error = file::import(bytes, name, &options).expect_err("it has several components");
            return Err((
                error,
                Some(FileReading { dialect: imported.dialect, is_doubtful: true }.into()),
            ));
        }
        Err(error @ ImportError::Graph(GraphError::Pieces(_) | GraphError::Directed(_))) => error,
        result => return result.map_err(|error| (error, None)),
    };

    // The error lacks the dialect, so the file is imported again.
    options.undirected = true;
    options.largest_piece = true;
    options.is_size_known = true;
    let reading = file::import(bytes, name, &options).ok().map(|imported| FileReading {
        is_doubtful: falls_apart(&imported, &options),
        dialect: imported.dialect,
    });
    Err((error, reading.map(Box::new)))
}

/// Whether the graph falls apart as it does if the separator or the columns were guessed wrongly.
fn falls_apart(imported: &Imported, options: &ImportOptions) -> bool {
    let Some(table) = &imported.dialect.table else { return false };
    let is_guessed =
        !table.has_header && (options.separator.is_none() || options.columns.is_none());
    let is_scattered = |change: &Told| matches!(change, Told::Piece { taken, nodes, .. } if 2 * taken <= *nodes || !table.has_shared_nodes);
    is_guessed && imported.changes.iter().any(is_scattered)
}

/// Imports a file as releases 0.1.x did. Unless it was UTF-8, they guessed its encoding.
fn import_as_stored(
    bytes: &[u8],
    name: &str,
    mut options: ImportOptions,
) -> Result<Imported, ImportError> {
    let mut imported = file::import(bytes, name, &options);
    if matches!(imported, Err(ImportError::Decode(_))) {
        let utf16 = if bytes.starts_with(&[0]) { "utf-16be" } else { "utf-16le" };
        for guess in ["windows-1252", utf16] {
            options.encoding = guess.parse().ok();
            imported = imported.or_else(|_| file::import(bytes, name, &options));
        }
    }
    imported
}

impl BuiltTopology {
    /// Stands for a file that stored runs used, and that this release cannot read as they did. It
    /// has no nodes.
    pub(super) fn unknown(spreading: &SpreadingSpec) -> Self {
        Self {
            kind: Kind::FromFile,
            graph: Graph::default(),
            particulars: Particulars::default(),
            hosts: Vec::new(),
            partners: spreading.partners(Kind::FromFile, 0),
            watched: Kind::FromFile,
            notes: Vec::new(),
            contents: None,
        }
    }

    /// How its file was read, if it has one.
    pub(crate) fn dialect(&self) -> Option<&Dialect> {
        self.notes.iter().find_map(|note| match note {
            Note::Read { dialect, .. } => Some(dialect),
            _ => None,
        })
    }

    /// Whether the latencies are in an attribute that releases 0.1.x did not apply, such as `delay`.
    pub(super) fn has_new_latencies(&self) -> bool {
        self.dialect().is_some_and(|dialect| dialect.since == Release::V0_2_0)
    }

    /// The topology as it is if the latencies of its file are not applied.
    pub(super) fn without_latencies(&self) -> Self {
        let mut particulars = self.particulars.clone();
        particulars.links.retain_mut(|(_, link)| {
            link.latency = None;
            *link != LinkTraits::default()
        });
        let graph = self.graph.clone();
        Self {
            graph,
            particulars,
            hosts: self.hosts.clone(),
            notes: Vec::new(),
            contents: None,
            ..*self
        }
    }

    /// The number of nodes, unless the topology is [unknown](Self::unknown).
    pub(super) fn known_nodes(&self) -> Option<u32> {
        Some(self.nodes()).filter(|nodes| *nodes > 0)
    }

    /// The number of nodes.
    pub(crate) fn nodes(&self) -> u32 {
        u32::try_from(self.graph.node_count()).unwrap_or(u32::MAX)
    }

    /// Whether there are links, and a file gives each its latency.
    pub(crate) fn has_all_latencies(&self) -> bool {
        let given =
            self.particulars.links.iter().filter(|((a, b), link)| a < b && link.latency.is_some());
        given.count() >= self.graph.edge_count().max(1)
    }

    /// The graph that another seed generates. A file's graph is the same for every seed.
    pub(super) fn graph_for(&self, seed: u64) -> Result<Graph, TopologyError> {
        if self.kind == Kind::FromFile {
            return Ok(self.graph.clone());
        }
        Ok(topology::build(self.watched, self.nodes(), seed).map_err(TopologyError::Build)?.0)
    }
}

/// The kind of graph that nodes keep alive. With global partners, a full topology does not need
/// all its links; without healing, a ring is enough.
fn watched(kind: Kind, nodes: u32, partners: PartnerChoice, healing: bool) -> Kind {
    let keeps_all = kind != Kind::Full
        || partners == PartnerChoice::Neighbours
        || nodes <= MONITORED_DEGREE + 1;
    match (keeps_all, healing) {
        (true, _) => kind,
        (false, true) => Kind::Random { degree: Some(MONITORED_DEGREE) },
        (false, false) => Kind::Circular,
    }
}

fn file_name(path: &Path) -> String {
    if path == Path::new("-") { "stdin".into() } else { path.display().to_string() }
}

/// Reads a topology file, or stdin for `-`.
pub(super) fn read_bytes(path: &Path) -> Result<Vec<u8>, TopologyError> {
    let read = || {
        let source = if path == Path::new("-") {
            File::from(io::stdin().as_fd().try_clone_to_owned()?)
        } else {
            File::open(path)?
        };
        read_within_limit(source)
    };
    read().map_err(|error| TopologyError::Io { file: file_name(path), error })?.map_err(|limit| {
        TopologyError::Parse { file: file_name(path), error: limit.into(), reading: None }
    })
}

/// Refuses a large file without reading it. A pipe has no size, so it has a lower limit.
fn read_within_limit(mut source: File) -> io::Result<Result<Vec<u8>, Limit>> {
    let size = source.metadata()?.len();
    if size > file::BYTES_MAX as u64 {
        return Ok(Err(Limit::Bytes));
    }
    let mut bytes = Vec::new();
    bytes.try_reserve_exact(size as usize)?;
    source.by_ref().take(size.max(file::STREAM_BYTES_MAX as u64)).read_to_end(&mut bytes)?;
    let is_complete = bytes.len() < file::STREAM_BYTES_MAX || source.read(&mut [0])? == 0;
    Ok(if is_complete { Ok(bytes) } else { Err(Limit::StreamBytes) })
}

/// The nodes from 1 to `count` that are not in the ascending ranges `nodes`.
pub(super) fn complement(nodes: &NodeRanges, count: u32) -> NodeRanges {
    let mut next = 1;
    let mut others = Vec::new();
    for (first, last) in nodes.iter().copied().chain([(count + 1, count + 1)]) {
        if next < first {
            others.push((next, first - 1));
        }
        next = last + 1;
    }
    others
}
