//! The supported formats, and the description of how a file was read.

use std::fmt;

use super::options::{Column, Separator};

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

impl FileFormat {
    /// The most similar of the formats that the older [`Format`] type can express.
    pub(super) fn closest(self) -> Format {
        match self {
            Self::EdgeList | Self::NodeLinkJson => Format::EdgeList,
            Self::Dot => Format::Dot,
            Self::Gml => Format::Gml,
            Self::GraphMl | Self::Gexf | Self::Xgmml => Format::GraphMl,
        }
    }
}

impl fmt::Display for FileFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gexf => f.write_str("GEXF"),
            Self::Xgmml => f.write_str("XGMML"),
            Self::NodeLinkJson => f.write_str("node-link JSON"),
            _ => self.closest().fmt(f),
        }
    }
}

/// The formats that [`read`](super::read) distinguishes. [`FileFormat`] has all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// A list of links, as a table or as JSON.
    EdgeList,
    /// The Graphviz DOT language.
    Dot,
    /// The Graph Modelling Language.
    Gml,
    /// GraphML or another XML format.
    GraphMl,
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

/// How a file was read.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Dialect {
    /// The format.
    pub format: FileFormat,
    /// Whether the file was compressed with gzip.
    pub is_gzip: bool,
    /// The name of the text encoding, unless it is UTF-8.
    pub encoding: Option<&'static str>,
    /// The layout of an edge list.
    pub table: Option<Table>,
    /// The list of the link attributes that have no effect, apart from the columns of `table`.
    pub(super) ignored: Option<String>,
}

impl Dialect {
    /// Everything but the format, as short phrases for a user.
    #[must_use]
    pub fn details(&self) -> Vec<String> {
        let mut details = Vec::new();
        details.extend(self.is_gzip.then(|| "gzip".into()));
        details.extend(self.encoding.map(String::from));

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

        let properties = self.table.iter().flat_map(|table| &table.properties);
        details.extend(properties.map(|(property, column)| format!("{property} from {column}")));
        let ignored = self.table.iter().flat_map(|table| &table.ignored).chain(&self.ignored);
        details.extend(ignored.map(|names| format!("ignoring {names}")));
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
    /// The link properties that have a column.
    pub properties: Vec<(&'static str, Column)>,
    /// The list of the named columns that have no effect, if there are any.
    pub(super) ignored: Option<String>,
    /// The ends of the first link, safe to print. Not a stable API.
    #[doc(hidden)]
    pub first_link: [String; 2],
    /// Whether some node is both a source and a target. Not a stable API.
    #[doc(hidden)]
    pub has_shared_nodes: bool,
}
