//! Bounds on what a file may contain. Each is checked before the memory for it is allocated.

/// The maximum size of a file in bytes.
pub const BYTES_MAX: usize = 1 << 30;

/// The maximum size in bytes of input that has to be buffered or converted: a pipe, the contents of
/// a gzip file, and text that is not UTF-8.
pub const STREAM_BYTES_MAX: usize = 256 << 20;

pub(super) const NODES_MAX: usize = 4_000_000;
pub(super) const LINKS_WITH_PROPERTIES_MAX: usize = 4_000_000;
pub(super) const ROW_BYTES_MAX: usize = 1 << 20;
/// The maximum nesting depth: ample for any graph, and safe for a recursive parser on any thread.
pub(super) const DEPTH_MAX: usize = 64;
/// The maximum total size of all DOT subgraphs and node lists.
pub(super) const SUBGRAPH_ENTRIES_MAX: usize = 10_000_000;
/// The maximum number of named DOT subgraphs.
pub(super) const SUBGRAPHS_MAX: usize = 500_000;
/// The maximum number of unused link attributes that are remembered by name.
pub(super) const UNUSED_ATTRIBUTES_MAX: usize = 1024;
/// The maximum number of attribute declarations in an XML file, for nodes and for links.
pub(super) const KEYS_MAX: usize = 100_000;

/// A limit that a file exceeds. The limit on links is [`GraphError::TooManyLinks`].
///
/// [`GraphError::TooManyLinks`]: super::GraphError::TooManyLinks
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Limit {
    /// [`BYTES_MAX`].
    #[error("the file is larger than the limit of {} MiB", BYTES_MAX >> 20)]
    Bytes,
    /// [`STREAM_BYTES_MAX`].
    #[error(
        "the input is larger than the limit of {} MiB for piped, compressed or converted text",
        STREAM_BYTES_MAX >> 20
    )]
    StreamBytes,
    /// The number of nodes.
    #[error("the graph exceeds the limit of {NODES_MAX} nodes")]
    Nodes,
    /// The number of links that have properties.
    #[error("the graph exceeds the limit of {LINKS_WITH_PROPERTIES_MAX} links with properties")]
    LinksWithProperties,
    /// The length of a row of an edge list.
    #[error("a row is longer than the limit of {} MiB", ROW_BYTES_MAX >> 20)]
    RowBytes,
    /// The nesting of subgraphs, lists, elements or objects.
    #[error("the file is nested deeper than the limit of {DEPTH_MAX} levels")]
    Depth,
    /// The number of named DOT subgraphs, or the total size of all subgraphs and node lists.
    #[error(
        "subgraphs exceed the limit of {SUBGRAPHS_MAX} names or {SUBGRAPH_ENTRIES_MAX} members"
    )]
    Subgraphs,
    /// The number of attributes that an XML file declares.
    #[error("the file exceeds the limit of {KEYS_MAX} declared attributes")]
    Keys,
}
