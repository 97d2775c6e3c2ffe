//! What the user should know about a file that was imported successfully.

use std::fmt;

use super::attribute::{Meaning, Role};
use super::label::{excerpt, listed};
use super::link_traits::Property;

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
    /// The first of the names that were taken for an earlier one in another letter case.
    #[error("names that differ only in letter case are one node, such as `{0}`")]
    Case(String),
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
}

/// A number of links.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Count(pub usize);

impl fmt::Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} link{}", self.0, if self.0 == 1 { "" } else { "s" })
    }
}

/// A remark on how a file was understood.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Warning {
    /// Links name nodes that the file does not declare. They were added.
    #[error("links name undeclared nodes, which were added: {count}, such as {}", listed(.ids))]
    Undeclared {
        /// The first few ids.
        ids: Vec<String>,
        /// The number of such nodes.
        count: usize,
    },
    /// This many nodes have [host bandwidths](super::Imported::hosts), which need simulated hosts.
    #[error("nodes with host bandwidths, which only simulated broadcasts apply: {0}")]
    HostBandwidths(usize),
    /// This many nodes only group other nodes, and were left out.
    #[error("groups without links of their own were left out: {0}")]
    Groups(usize),
    /// A separator or header was specified for a file that is not an edge list.
    #[error("the separator and header options apply only to edge lists")]
    TableOptionsUnused,
    /// A latency or jitter has no unit, neither in its value nor in its name.
    #[error("times without a unit were read as milliseconds")]
    BareTimes,
    /// A latency or jitter has the unit `m`, which only releases 0.1.x accepted.
    #[error("the unit `m` was read as milliseconds")]
    AmbiguousUnit,
}

/// A value that the file seems to give or to need, but that the network does not get from it.
///
/// A measurement on such a network is wrong, unless it has the value from elsewhere or does not
/// depend on it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Gap {
    /// Only some links have a latency.
    #[error("{first} has no latency, although other links have one (in all, {links} without)")]
    Latency {
        /// The first link without a latency.
        first: LinkPlace,
        /// The number of such links.
        links: Count,
    },
    /// The bandwidth of this link is a bare number.
    #[error("the bandwidth of {0} has no unit, so it is not applied")]
    BandwidthUnit(LinkPlace),
    /// No link has this property, but an attribute resembles it.
    #[error("{attribute} may be the {} of links, but is not applied", property.name())]
    Lookalike {
        /// The property.
        property: Property,
        /// A description of the attribute.
        attribute: String,
    },
    /// These columns of a table hold numbers or truth values, and nothing says what they mean.
    #[error("no property of the links is read from {}", listed(.0.iter().map(|it| &it.name)))]
    Columns(Vec<UnusedColumn>),
    /// A node's host has an invalid bandwidth.
    #[error(
        "the host_bandwidth_{} of node `{node}` is not {}",
        if *is_up { "up" } else { "down" },
        Property::Bandwidth.expected()
    )]
    HostBandwidth {
        /// The node's label.
        node: String,
        /// Whether it is the rate of sending.
        is_up: bool,
    },
}

/// A column that is not applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnusedColumn {
    /// Its name, safe to print.
    pub name: String,
    /// Its position, counted from 1.
    pub number: usize,
    /// The property that its name suggests, unless the links have that from elsewhere.
    pub resembles: Option<Property>,
}

impl UnusedColumn {
    pub(super) fn new(name: &str, index: usize, is_open: impl Fn(Property) -> bool) -> Self {
        let resembles = match Meaning::of(name).role {
            Role::Related(property) => Some(property),
            _ => super::latency_name::unit_in(&format!("in {name}")).map(|_| Property::Latency),
        };
        Self {
            name: excerpt(name),
            number: index + 1,
            resembles: resembles.filter(|it| is_open(*it)),
        }
    }
}

/// A link of a file, as its author would look for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkPlace {
    /// The labels of its nodes.
    pub ends: [String; 2],
    /// Its line, except in JSON.
    pub line: Option<usize>,
}

impl fmt::Display for LinkPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the link from `{}` to `{}`", self.ends[0], self.ends[1])?;
        self.line.map_or(Ok(()), |line| write!(f, " on line {line}"))
    }
}
