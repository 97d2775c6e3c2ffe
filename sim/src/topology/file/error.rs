//! The errors of importing a topology file.

use super::decode::{DecodeError, line_at};
use super::format::FileFormat;
use super::label::listed;
use super::limits::Limit;
use super::link_traits::Property;
use super::notice::{Count, Gap, LinkPlace};
use super::options::{Column, Separator};
use crate::topology::LINKS_MAX;

/// An error from [`import`](super::import). Lines are counted from 1.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ImportError {
    /// The graph is empty, directed or disconnected, or has too many links.
    #[error(transparent)]
    Graph(#[from] GraphError),
    /// The file exceeds a limit.
    #[error(transparent)]
    Limit(#[from] Limit),
    /// The file has a syntax error.
    #[error("invalid {format} at line {line}: {what}")]
    Syntax {
        /// The detected format.
        format: FileFormat,
        /// The line number.
        line: usize,
        /// What is wrong.
        what: String,
    },
    /// The file is in an unsupported format, or uses an unsupported feature of its format.
    #[error("the file is {0}, which is not supported")]
    Unsupported(String),
    /// The file can be read as an edge list in several ways, or resembles another format.
    #[error("{cause} (line {line})")]
    Ambiguous {
        /// The line number.
        line: usize,
        /// What is unclear.
        cause: Ambiguity,
    },
    /// A column that the options select does not exist.
    #[error("there is no column {column}; the first row has {}", listed(.found))]
    NoColumn {
        /// The missing column.
        column: Column,
        /// The first cells of the first row.
        found: Vec<String>,
    },
    /// The file is not text.
    #[error(transparent)]
    Decode(DecodeError),
    /// A link property cannot be applied.
    #[error(transparent)]
    Property(#[from] PropertyError),
    /// The caller cannot fill one of the file's [gaps](super::Imported::gaps).
    #[error(transparent)]
    Gap(#[from] Gap),
    /// A node id looks like a typing mistake. Set
    /// [`is_size_known`](super::ImportOptions::is_size_known) if it is none.
    #[error("{doubt}")]
    Spelling {
        /// What is suspicious.
        doubt: String,
        /// The number of nodes if there is no mistake.
        nodes: usize,
    },
}

impl From<DecodeError> for ImportError {
    fn from(error: DecodeError) -> Self {
        match error {
            DecodeError::Format(format) => Self::Unsupported(format.into()),
            DecodeError::TooLarge(_) => Limit::StreamBytes.into(),
            error => Self::Decode(error),
        }
    }
}

/// Why a property of the links cannot be applied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PropertyError {
    /// A link has an invalid value.
    #[error("the {} of {} is not {}", .0.name(), .1, .0.expected())]
    Invalid(Property, LinkPlace),
    /// A link is listed again with another value.
    #[error("the {} of {} differs from that of an earlier link between these nodes", .0.name(), .1)]
    Conflict(Property, LinkPlace),
    /// These attributes fit equally well. Set [`latency_column`](super::ImportOptions::latency_column).
    #[error("several attributes could be the latency: {}", listed(.0))]
    SeveralLatencies(Vec<String>),
    /// No link has a value in an attribute that the options name.
    #[error("no link has a value for `{0}`")]
    NoValues(String),
    /// One of the two marks may separate thousands.
    #[error("some numbers have a decimal comma and others a point, which may separate thousands")]
    DecimalMarks,
    /// Bare latencies may not be milliseconds, for this reason. Set
    /// [`latency_unit`](super::ImportOptions::latency_unit).
    #[error("the latencies have no unit, and {0}")]
    Unit(&'static str),
    /// This name suggests both. Set [`round_trip`](super::ImportOptions::round_trip).
    #[error("`{0}` could be round-trip or one-way times")]
    RoundTrip(String),
}

/// Why an edge list cannot be read without an option.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Ambiguity {
    /// Two separators fit. Set [`separator`](super::ImportOptions::separator).
    #[error("the separator could be {0} or {1}")]
    Separator(Separator, Separator),
    /// This row could be a header or a link. Set [`header`](super::ImportOptions::header).
    #[error("`{0}` could be a header or a link")]
    Header(String),
    /// The first row could be a link, or the numbers of nodes and links. Set
    /// [`header`](super::ImportOptions::header).
    #[error("`{0}` could be the numbers of nodes and links, or a link")]
    Counts(String),
    /// The header does not identify the node columns. Holds the cells of the first row. Set
    /// [`columns`](super::ImportOptions::columns), which also resolves the variants below.
    #[error("it is unclear which two columns hold the nodes: {}", listed(.0))]
    Columns(Vec<String>),
    /// There is no header, and this row has more than three columns, or not as many as the first.
    #[error("without a header, all rows must have two columns or all three, unlike `{0}`")]
    Shape(String),
    /// The first column could be row numbers, and the next two also look like nodes.
    #[error("the first column could be nodes or row numbers")]
    RowNumbers,
    /// The file looks like this unsupported format.
    #[error("the file looks like {0}, which is not supported")]
    Resembles(&'static str),
    /// Node names seem to contain the separator, without quotes.
    #[error("`{0}` has more columns than expected, so a name or number may contain the separator")]
    ExtraColumns(String),
}

/// The reason that a graph is not a usable network.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GraphError {
    /// The file has no nodes.
    #[error("the file contains no nodes")]
    Empty,
    /// The file continues after its first graph.
    #[error("the file has several graphs, or text after the end of its graph")]
    SeveralGraphs,
    /// Several nodes are declared with this id.
    #[error("the node id `{0}` is declared more than once")]
    DuplicateId(String),
    /// Node names start with a comment character, so rows may have been taken for comments.
    #[error("node names start with # or %, so the comments between the links may be links too")]
    CommentLikeNames,
    /// Some directed link has no reverse, and the option `undirected` is not set.
    #[error("the graph is directed ({0}), but network links are bidirectional")]
    Directed(Count),
    /// The graph is disconnected. Holds the size of each component.
    #[error("the graph is disconnected: {}", describe_components(.0))]
    Pieces(Vec<usize>),
    /// More links than [`LINKS_MAX`].
    #[error("the graph exceeds the limit of {LINKS_MAX} links")]
    TooManyLinks,
}

/// Formats `3 components of 34, 2 and 1 nodes`. If there are many, only the largest are listed.
fn describe_components(sizes: &[usize]) -> String {
    const SHOWN: usize = 5;
    let count = sizes.len();
    let mut shown: Vec<String> = sizes.iter().take(SHOWN).map(usize::to_string).collect();
    if count > SHOWN {
        return format!("{count} components, the largest with {} nodes", shown.join(", "));
    }
    let last = shown.pop().unwrap_or_default();
    format!("{count} components of {} and {last} nodes", shown.join(", "))
}

/// An error inside a reader, which knows byte offsets but not line numbers.
#[derive(Debug, PartialEq)]
pub(super) enum ReadError {
    Syntax { offset: usize, what: String },
    Ambiguous { offset: usize, cause: Ambiguity },
    Other(ImportError),
}

impl ReadError {
    pub(super) fn syntax(offset: usize, what: impl Into<String>) -> Self {
        Self::Syntax { offset, what: what.into() }
    }

    pub(super) fn unsupported(what: impl Into<String>) -> Self {
        Self::Other(ImportError::Unsupported(what.into()))
    }

    /// Converts to an [`ImportError`], replacing the byte offset with its line number in `text`.
    pub(super) fn locate(self, text: &str, format: FileFormat) -> ImportError {
        let line = |offset| line_at(text.as_bytes(), offset);
        match self {
            Self::Syntax { offset, what } => {
                ImportError::Syntax { format, line: line(offset), what }
            }
            Self::Ambiguous { offset, cause } => {
                ImportError::Ambiguous { line: line(offset), cause }
            }
            Self::Other(error) => error,
        }
    }
}

impl<E: Into<ImportError>> From<E> for ReadError {
    fn from(error: E) -> Self {
        Self::Other(error.into())
    }
}
