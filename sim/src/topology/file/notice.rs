//! Notices and warnings about a file that was imported successfully.

use std::fmt;

/// A notice about something that was changed or ignored while reading a topology file.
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

/// A sign that the graph may differ from what the file's author meant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Warning {
    /// Links that are marked as directed were treated as undirected, although
    /// [`undirected`](super::ImportOptions::undirected) is not set.
    #[error("the direction of {0} was ignored: network links are bidirectional")]
    Direction(Count),
    /// Links name nodes that the file does not declare. They were added.
    #[error("links name undeclared nodes, which were added: {}", examples(.ids, *.count))]
    Undeclared {
        /// The first few ids.
        ids: Vec<String>,
        /// The number of such nodes.
        count: usize,
    },
    /// Several nodes are declared with this id. They were merged.
    #[error("node id `{0}` is declared more than once; the nodes were merged")]
    DuplicateId(String),
    /// Two node ids differ only in spelling, as `07` and `7` or `Bern` and `bern` do.
    #[error("`{0}` and `{1}` were read as different nodes")]
    SimilarIds(String, String),
    /// Nearly all node ids are integers, but this one is not.
    #[error("`{0}` was read as a node, although the other nodes are numbers")]
    OddId(String),
    /// The first row was read as a link, but also fits as the numbers of nodes and links.
    #[error("`{0}` was read as a link, but could be the numbers of nodes and links")]
    CountsRow(String),
    /// Duplicates of a link disagree about a property.
    #[error("the properties of {0} were ignored: an earlier link joins the same nodes")]
    ConflictingDuplicates(Count),
    /// Attributes or columns that resemble link properties were not applied.
    #[error(
        "not applied: {}; the link properties are latency, jitter, packet_loss and bandwidth",
        .0.join(", ")
    )]
    Unapplied(Vec<String>),
    /// This many nodes have [host bandwidths](super::Imported::hosts), which need simulated hosts.
    #[error("nodes with host bandwidths, which only simulated broadcasts apply: {0}")]
    HostBandwidths(usize),
    /// This many host bandwidths were ignored.
    #[error("host bandwidths that were ignored: {0}; expected at least 10 kbit, such as 10 Mbit")]
    InvalidHostBandwidths(usize),
    /// This many nodes only group other nodes, and were left out.
    #[error("groups without links of their own were left out: {0}")]
    Groups(usize),
    /// The header of a Matrix Market file counts this many nodes that have no link.
    #[error("nodes without links were left out: {0}")]
    Unlinked(usize),
    /// The file continues after its first graph.
    #[error("everything after the first graph was ignored")]
    MoreGraphs,
    /// Node names start with a comment character, so rows may have been taken for comments.
    #[error("rows that start with # or % were skipped as comments; quote such node names")]
    CommentLikeNames,
    /// The file is not valid UTF-8, and no encoding was given.
    #[error("the file is not valid UTF-8, so names were read as windows-1252")]
    GuessedEncoding,
    /// A separator or header was specified for a file that is not an edge list.
    #[error("the separator and header options apply only to edge lists")]
    TableOptionsUnused,
    /// A latency or jitter has no unit, neither in its value nor in its name.
    #[error("times without a unit were read as one-way milliseconds")]
    BareTimes,
    /// A latency or jitter has the unit `m`, which could also mean minutes or metres.
    #[error("the unit `m` was read as milliseconds; write `ms`")]
    AmbiguousUnit,
}

/// Formats the `first` few of `count` items as `a, b, c and 7 more`.
pub(super) fn examples(first: &[String], count: usize) -> String {
    match count.saturating_sub(first.len()) {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}
