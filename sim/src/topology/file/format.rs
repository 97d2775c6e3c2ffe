//! The supported formats, and the description of how a file was read.

use std::fmt;

use super::link_traits::Property;
use super::options::{Column, Encoding, Separator};
use super::release::Release;

/// A supported file format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FileFormat {
    /// A table with one link per row.
    EdgeList,
    /// The Graphviz DOT language.
    Dot,
    /// The Graph Modelling Language.
    Gml,
    /// The GraphML XML format.
    GraphMl,
    /// Gephi's XML format.
    Gexf,
    /// Cytoscape's XML format.
    Xgmml,
    /// JSON with lists of nodes and links, as used by networkx and D3.
    NodeLinkJson,
}

impl fmt::Display for FileFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::EdgeList => "edge list",
            Self::Dot => "DOT",
            Self::Gml => "GML",
            Self::GraphMl => "GraphML",
            Self::Gexf => "GEXF",
            Self::Xgmml => "XGMML",
            Self::NodeLinkJson => "node-link JSON",
        })
    }
}

/// How a file was read.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Dialect {
    /// The format.
    pub format: FileFormat,
    /// Whether the file was compressed with gzip.
    pub is_gzip: bool,
    /// The text encoding, unless it is UTF-8.
    pub encoding: Option<Encoding>,
    /// The layout of an edge list.
    pub table: Option<Table>,
    /// The properties that links have, each with the name or number of its attribute.
    pub properties: Vec<(Property, String)>,
    /// The first release that read the file like this, of 0.1.9 and later ones. Not a stable API.
    #[doc(hidden)]
    pub since: Release,
    /// Whether the latencies were round-trip times, and were halved.
    pub is_round_trip: bool,
    /// The list of the link attributes that have no effect.
    pub ignored: Option<String>,
}

impl Dialect {
    /// Everything but the format, as short phrases for a user.
    #[must_use]
    pub fn details(&self) -> Vec<String> {
        let mut details = Vec::new();
        details.extend(self.is_gzip.then(|| "gzip".into()));
        details.extend(self.encoding.map(|encoding| encoding.to_string()));

        if let Some(Table { separator, ends: [source, target], has_header, titles, .. }) =
            &self.table
        {
            details.push(match separator {
                Separator::Mixed => "mixed separators".into(),
                separator => format!("{separator}-separated"),
            });
            let plural = if *titles == 1 { "" } else { "s" };
            details.extend((*titles > 0).then(|| format!("{titles} title row{plural} skipped")));
            details.extend((!has_header).then(|| "no header".into()));
            details.push(format!("columns {source} and {target}"));
        }

        let properties = self.properties.iter();
        details.extend(properties.map(|(it, name)| format!("{} from `{name}`", it.name())));
        details.extend(self.is_round_trip.then(|| "round trips halved".into()));
        details.extend(self.ignored.iter().map(|names| format!("ignoring {names}")));
        details
    }
}

/// The layout of an edge list.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Table {
    /// What separates the columns.
    pub separator: Separator,
    /// The number of rows skipped above the table, not counting comments.
    pub titles: usize,
    /// Whether the columns have names.
    pub has_header: bool,
    /// The source and target columns.
    pub ends: [Column; 2],
    /// The ends of the first link, safe to print. Not a stable API.
    #[doc(hidden)]
    pub first_link: [String; 2],
    /// Whether some node is both a source and a target. Not a stable API.
    #[doc(hidden)]
    pub has_shared_nodes: bool,
}
