//! Reads topologies from edge lists, DOT, GML, GraphML, GEXF, XGMML and node-link JSON.
//!
//! [`import`] decodes the bytes, detects the format, numbers the nodes from 1, merges duplicate
//! links and checks connectivity. It reports how it read the file and everything that it changed or
//! ignored. If a file is ambiguous, the import fails and the error names the option to set.
//!
//! Some public names differ from the standard terms: [`Particulars`] is a file's metadata, [`Told`]
//! is a notice, [`LinkTraits`] are link properties, and a *piece* is a
//! connected component.
//!
//! ```
//! use gossip_sim::topology::file::{ImportOptions, import};
//!
//! let table = b"id;source;target;latency\n1;Wien;Graz;4 ms\n2;Graz;Linz;2,5 ms\n";
//! let imported = import(table, "links.csv", &ImportOptions::default())?;
//! assert_eq!(imported.graph.node_count(), 3);
//! assert_eq!(imported.particulars.labels.of(2), Some("Graz"));
//! assert_eq!(imported.particulars.links.len(), 2);
//! # Ok::<(), gossip_sim::topology::file::ImportError>(())
//! ```

use serde::{Deserialize, Serialize};

use super::Graph;

mod attribute;
mod builder;
pub mod decode;
mod detect;
mod dot;
mod edge_list;
mod error;
mod format;
mod gml;
mod ids;
mod interpreter;
mod json;
mod label;
#[doc(hidden)]
pub mod latency_name;
mod limits;
pub mod link_traits;
mod mapping;
mod notice;
mod options;
mod release;
mod spelling;
mod xml;

use builder::Builder;
pub use error::{Ambiguity, GraphError, ImportError, PropertyError};
pub use format::{Dialect, FileFormat, Table};
use interpreter::Interpreter;
pub use label::Labels;
#[doc(hidden)]
pub use label::{fold, same_name};
pub use limits::{BYTES_MAX, Limit, STREAM_BYTES_MAX};
use link_traits::{HostBandwidth, LinkTraits};
pub use mapping::ColumnMap;
pub use notice::{Count, Gap, LinkPlace, Told, UnusedColumn, Warning};
pub use options::{Column, Columns, Encoding, ImportOptions, OptionError, Separator};
#[doc(hidden)]
pub use release::Release;

/// The result of [`import`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Imported {
    /// The graph.
    pub graph: Graph,
    /// Node labels and link properties.
    pub particulars: Particulars,
    /// Host bandwidths by node number, for the nodes that specify one. Only GML supports them.
    pub hosts: Vec<(u32, HostBandwidth)>,
    /// How the file was read.
    pub dialect: Dialect,
    /// What was merged, converted or dropped to make the graph a network.
    pub changes: Vec<Told>,
    /// Remarks on how the file was understood.
    pub warnings: Vec<Warning>,
    /// What the links and hosts lack. The caller must fill or refuse each gap that affects it.
    pub gaps: Vec<Gap>,
}

/// The metadata of a topology file: its name, node labels and link properties.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Particulars {
    /// The name of the file.
    pub file: String,
    /// The node labels.
    pub labels: Labels,
    /// Per-link properties, keyed by node pair with the lower number first. They apply in both
    /// directions, unless a second entry, with the higher number first, gives those from that node.
    pub links: Vec<((u32, u32), LinkTraits)>,
}

/// Reads a topology from the contents of a file. `name` is the file's name; nothing is opened.
///
/// # Errors
///
/// Returns an [`ImportError`] if the contents are malformed, ambiguous, in an unsupported format or
/// beyond a [`Limit`], or if the graph is empty, directed or disconnected.
pub fn import(bytes: &[u8], name: &str, options: &ImportOptions) -> Result<Imported, ImportError> {
    if bytes.len() > BYTES_MAX {
        return Err(Limit::Bytes.into());
    }
    let decoded = decode::decode(bytes, options.encoding, STREAM_BYTES_MAX)?;
    let text = decoded.trimmed();

    // In JSON, two column names select the keys of a link's source and target.
    let keys = options.columns.as_ref().and_then(Columns::names);
    let format = match detect::format(text, name) {
        Ok(FileFormat::NodeLinkJson) if keys.is_some() => FileFormat::NodeLinkJson,
        // In all other cases, the `columns` option forces an edge list, whatever was detected.
        _ if options.columns.is_some() => FileFormat::EdgeList,
        detected => detected?,
    };

    let (mut builder, mut table) = read(text, format, None, options)?;
    if let Some(source) = builder.attributes.find_source()? {
        drop(builder);
        (builder, table) = read(text, format, Some(source), options)?;
    }

    let dialect = Dialect {
        format,
        is_gzip: decoded.is_gzip,
        encoding: Some(decoded.encoding).filter(|it| it.0 != encoding_rs::UTF_8),
        table,
        properties: builder.attributes.applied.clone(),
        since: builder.attributes.since(),
        is_round_trip: builder.attributes.halves_latencies(),
        ignored: builder.attributes.unused(),
    };
    let mut imported = builder.finish(name, text, dialect, options)?;

    if format != FileFormat::EdgeList && (options.separator.is_some() || options.header.is_some()) {
        imported.warnings.push(Warning::TableOptionsUnused);
    }
    Ok(imported)
}

/// Collects the nodes and links of a text, with the latencies in the attribute `latency_source`.
fn read(
    text: &str,
    format: FileFormat,
    latency_source: Option<String>,
    options: &ImportOptions,
) -> Result<(Builder, Option<Table>), ImportError> {
    let ignores_case =
        format == FileFormat::EdgeList && options.is_current() && !options.is_case_sensitive;
    let mut builder = Builder::new(Interpreter::new(latency_source, options), ignores_case);
    let keys = options.columns.as_ref().and_then(Columns::names);
    let table = match format {
        FileFormat::EdgeList => edge_list::read(text, options, &mut builder),
        FileFormat::Dot => dot::read(text, &mut builder).map(|()| None),
        FileFormat::Gml => gml::read(text, &mut builder).map(|()| None),
        FileFormat::NodeLinkJson => json::read(text, keys, &mut builder).map(|()| None),
        FileFormat::GraphMl | FileFormat::Gexf | FileFormat::Xgmml => {
            xml::read(text, &mut builder).map(|()| None)
        }
    };
    Ok((builder, table.map_err(|failure| failure.locate(text, format))?))
}
