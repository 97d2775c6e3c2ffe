//! The kinds of topology and their syntax, `NAME[:PARAMETERS]`.
//!
//! Any other graph is read from a [file](super::file).

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::DEGREE_DEFAULT;

/// A topology and its parameters. A `None` parameter is derived from the number of nodes.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Kind {
    /// A path: each node is linked to the next.
    Line,
    /// A ring.
    Circular,
    /// A star with node 1 at the centre.
    Star,
    /// A balanced tree rooted at node 1.
    Tree {
        /// The maximum number of children per node.
        children: u32,
    },
    /// A grid, as close to a square or cube as the number of nodes allows.
    Grid {
        /// The number of dimensions, 2 or 3.
        dimensions: u32,
    },
    /// A grid that wraps around in every dimension.
    Torus {
        /// The number of dimensions, 2 or 3.
        dimensions: u32,
    },
    /// A grid with one extra random link per node.
    ImperfectGrid {
        /// The number of dimensions, 2 or 3.
        dimensions: u32,
    },
    /// A hypercube: nodes are linked if their zero-based numbers differ in one bit.
    Hypercube,
    /// A complete graph.
    Full,
    /// A random regular graph.
    Random {
        /// The number of neighbours per node. `None` means 3, adjusted to the number of nodes.
        degree: Option<u32>,
    },
    /// An Erdős–Rényi graph: each pair of nodes is linked with the same probability.
    ErdosRenyi {
        /// The probability of each link.
        probability: Option<f64>,
    },
    /// A Watts–Strogatz graph: a ring lattice with some links rewired at random.
    SmallWorld {
        /// The number of nearest nodes on the ring that each node is linked to.
        nearest: u32,
        /// The probability that a link is rewired.
        rewired: f64,
    },
    /// Holme–Kim: preferential attachment with triangles.
    Powerlaw {
        /// The number of links that each new node adds.
        links: u32,
        /// The probability that each link after a new node's first closes a triangle.
        triangles: f64,
    },
    /// A random geometric graph in the unit square.
    Geometric {
        /// The distance below which nodes are linked.
        radius: Option<f64>,
    },
    /// Random clusters, joined in a ring by single links.
    Islands {
        /// The number of clusters.
        islands: u32,
    },
    /// A topology read from a file.
    #[serde(rename = "file")]
    FromFile,
}

/// The description of a topology, for parsing and help.
#[derive(Debug)]
pub struct Entry {
    /// The canonical name.
    pub name: &'static str,
    /// An alias.
    pub also: Option<&'static str>,
    /// A short description, with the source of the model if it has one.
    pub about: &'static str,
    /// The parameters, in order.
    pub parameters: &'static [Parameter],
    /// Constructs the [`Kind`] from parameter values.
    make: fn(Values) -> Kind,
}

/// A parameter of a topology.
#[derive(Debug)]
pub struct Parameter {
    /// The placeholder shown in help.
    pub name: &'static str,
    /// The default, or `None` if it depends on the number of nodes.
    pub default: Option<f64>,
    /// Describes the default if `default` is `None`.
    pub otherwise: &'static str,
    /// The minimum and maximum values.
    pub range: (f64, f64),
    /// Whether the value must be an integer.
    pub is_whole: bool,
}

/// The values of the parameters, in their order.
type Values = [Option<f64>; 2];

/// An integer parameter.
const fn integer_parameter(name: &'static str, default: u32, range: (u32, u32)) -> Parameter {
    let range = (range.0 as f64, range.1 as f64);
    Parameter { name, default: Some(default as f64), otherwise: "", range, is_whole: true }
}

/// A probability.
const fn probability_parameter(name: &'static str, default: f64) -> Parameter {
    Parameter { name, default: Some(default), otherwise: "", range: (0.0, 1.0), is_whole: false }
}

/// The number of dimensions: 2 (the default) or 3.
const DIMENSIONS: &[Parameter] = &[integer_parameter("D", 2, (2, 3))];

/// All generated topologies, in the order that help lists them.
pub const ALL: [Entry; 15] = [
    Entry {
        name: "line",
        also: None,
        about: "a path: each node is linked to the next",
        parameters: &[],
        make: |_| Kind::Line,
    },
    Entry {
        name: "circular",
        also: Some("ring"),
        about: "a ring",
        parameters: &[],
        make: |_| Kind::Circular,
    },
    Entry {
        name: "star",
        also: None,
        about: "every node is linked to node 1",
        parameters: &[],
        make: |_| Kind::Star,
    },
    Entry {
        name: "tree",
        also: None,
        about: "a balanced tree with K children per node, rooted at node 1",
        parameters: &[integer_parameter("K", 2, (1, 1_000))],
        make: |[k, _]| Kind::Tree { children: integer(k) },
    },
    Entry {
        name: "grid",
        also: None,
        about: "a grid in D dimensions",
        parameters: DIMENSIONS,
        make: |[d, _]| Kind::Grid { dimensions: integer(d) },
    },
    Entry {
        name: "torus",
        also: None,
        about: "a grid that wraps around",
        parameters: DIMENSIONS,
        make: |[d, _]| Kind::Torus { dimensions: integer(d) },
    },
    Entry {
        name: "imperfect-grid",
        also: None,
        about: "a grid with one extra random link per node",
        parameters: DIMENSIONS,
        make: |[d, _]| Kind::ImperfectGrid { dimensions: integer(d) },
    },
    Entry {
        name: "hypercube",
        also: None,
        about: "2, 4, 8, 16, … nodes, linked if their zero-based numbers differ in one bit",
        parameters: &[],
        make: |_| Kind::Hypercube,
    },
    Entry {
        name: "full",
        also: None,
        about: "a complete graph",
        parameters: &[],
        make: |_| Kind::Full,
    },
    Entry {
        name: "random",
        also: None,
        about: "a random regular graph of degree D (Bollobás 1980)",
        parameters: &[Parameter {
            name: "D",
            default: None,
            otherwise: "3, adjusted to the number of nodes",
            range: (1.0, 1e6),
            is_whole: true,
        }],
        make: |[d, _]| Kind::Random { degree: d.map(|d| d as u32) },
    },
    Entry {
        name: "erdos-renyi",
        also: None,
        about: "each pair is linked with probability P; retried until connected (Gilbert 1959)",
        parameters: &[Parameter {
            name: "P",
            default: None,
            otherwise: "2 ln n / n for n nodes, which is almost always connected",
            range: (0.0, 1.0),
            is_whole: false,
        }],
        make: |[p, _]| Kind::ErdosRenyi { probability: p },
    },
    Entry {
        name: "small-world",
        also: None,
        about: "a ring of K nearest neighbours, with each link rewired with probability \
                BETA (Watts and Strogatz 1998)",
        parameters: &[integer_parameter("K", 4, (2, 1_000)), probability_parameter("BETA", 0.1)],
        make: |[k, beta]| Kind::SmallWorld { nearest: integer(k), rewired: number(beta) },
    },
    Entry {
        name: "powerlaw",
        also: None,
        about: "preferential attachment with M links per new node, closing a triangle \
                with probability P (Holme and Kim 2002)",
        parameters: &[integer_parameter("M", 3, (1, 1_000)), probability_parameter("P", 0.5)],
        make: |[m, p]| Kind::Powerlaw { links: integer(m), triangles: number(p) },
    },
    Entry {
        name: "geometric",
        also: None,
        about: "random points in the unit square, linked within distance R; retried until \
                connected (Gilbert 1961)",
        parameters: &[Parameter {
            name: "R",
            default: None,
            otherwise: "√(2 ln n / πn) for n nodes, which is usually connected",
            range: (0.0, 1.5),
            is_whole: false,
        }],
        make: |[r, _]| Kind::Geometric { radius: r },
    },
    Entry {
        name: "islands",
        also: None,
        about: "K random clusters joined in a ring (after the caveman graphs of Watts 1999)",
        parameters: &[integer_parameter("K", 4, (2, 1_000))],
        make: |[k, _]| Kind::Islands { islands: integer(k) },
    },
];

/// The value of a parameter that has a default.
fn number(value: Option<f64>) -> f64 {
    value.expect("the parameter has a default")
}

/// The value of an integer parameter that has a default.
fn integer(value: Option<f64>) -> u32 {
    number(value) as u32
}

/// An error from parsing a [`Kind`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KindError {
    /// The name is unknown.
    #[error("unknown topology '{name}'")]
    Unknown {
        /// The name.
        name: String,
    },
    /// There are more values than parameters.
    #[error("{name} takes {}", match .most { 0 => "no parameter".into(), 1 => "one parameter".into(), most => format!("{most} parameters") })]
    TooMany {
        /// The topology's name.
        name: &'static str,
        /// The number of parameters it takes.
        most: usize,
    },
    /// A value is not a number or is out of range.
    #[error("invalid value '{text}' for {parameter}: expected {range}")]
    Value {
        /// The topology's name.
        name: &'static str,
        /// The parameter.
        parameter: &'static str,
        /// The value.
        text: String,
        /// A description of the valid values.
        range: String,
    },
}

impl KindError {
    /// The topology that was named, if it exists.
    #[must_use]
    pub fn meant(&self) -> Option<&'static Entry> {
        match self {
            Self::Unknown { .. } => None,
            Self::TooMany { name, .. } | Self::Value { name, .. } => Entry::named(name),
        }
    }
}

impl Entry {
    /// Looks up a topology by name or alias, ignoring case.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        let is_match = |own: &str| own.eq_ignore_ascii_case(name);
        const { &ALL }.iter().find(|entry| is_match(entry.name) || entry.also.is_some_and(is_match))
    }

    /// The usage string, such as `small-world[:K,BETA]`.
    #[must_use]
    pub fn usage(&self) -> String {
        let names: Vec<&str> = self.parameters.iter().map(|parameter| parameter.name).collect();
        let also = self.also.map_or_else(String::new, |also| format!(", {also}"));
        if names.is_empty() {
            format!("{}{also}", self.name)
        } else {
            format!("{}[:{}]{also}", self.name, names.join(","))
        }
    }

    /// Parses the parameter at this index.
    fn value(&'static self, index: usize, text: &str) -> Result<f64, KindError> {
        let parameter = &self.parameters[index];
        let (min, max) = parameter.range;
        let fits = |value: &f64| {
            // A parameter without a fixed default must be above 0; see `range_text`.
            let meets_minimum = *value >= min && (*value > 0.0 || parameter.default.is_some());
            meets_minimum && *value <= max && (!parameter.is_whole || value.fract() == 0.0)
        };

        let is_plain_decimal = text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
        let value = text.parse().ok().filter(fits).filter(|_| is_plain_decimal);
        value.ok_or_else(|| KindError::Value {
            name: self.name,
            parameter: parameter.name,
            text: text.into(),
            range: parameter.range_text(),
        })
    }
}

impl Parameter {
    /// Describes the valid values, such as `a whole number from 2 to 1000`.
    #[must_use]
    pub fn range_text(&self) -> String {
        let (min, max) = self.range;
        let number = if self.is_whole { "whole number" } else { "number" };
        match (min, self.default) {
            (0.0, None) => format!("a {number} above 0, up to {max}"),
            _ => format!("a {number} from {min} to {max}"),
        }
    }

    /// Describes the default value.
    #[must_use]
    pub fn default_text(&self) -> String {
        self.default.map_or_else(|| self.otherwise.into(), |default| default.to_string())
    }
}

impl Kind {
    /// The power-law topology with default parameters.
    pub const POWERLAW: Self = Self::Powerlaw { links: 3, triangles: 0.5 };

    /// Fills in missing parameters with the values that [`build`](super::build) uses for `nodes`
    /// nodes.
    #[doc(hidden)]
    #[must_use]
    pub fn for_nodes(self, nodes: u32) -> Self {
        let count = f64::from(nodes.max(2));
        match self {
            Self::Random { degree: None } => {
                Self::Random { degree: Some(DEGREE_DEFAULT.min(nodes.saturating_sub(1))) }
            }
            Self::ErdosRenyi { probability: None } => {
                let probability = Some(round_for_display(2.0 * count.ln() / count).min(1.0));
                Self::ErdosRenyi { probability }
            }
            Self::Geometric { radius: None } => {
                let area = 2.0 * count.ln() / count;
                Self::Geometric {
                    radius: Some(round_for_display((area / std::f64::consts::PI).sqrt())),
                }
            }
            kind => kind,
        }
    }

    /// Returns the name and the parameter values.
    fn parts(self) -> (&'static str, Values) {
        let whole = |value: u32| [Some(f64::from(value)), None];
        match self {
            Self::Line => ("line", [None; 2]),
            Self::Circular => ("circular", [None; 2]),
            Self::Star => ("star", [None; 2]),
            Self::Tree { children } => ("tree", whole(children)),
            Self::Grid { dimensions } => ("grid", whole(dimensions)),
            Self::Torus { dimensions } => ("torus", whole(dimensions)),
            Self::ImperfectGrid { dimensions } => ("imperfect-grid", whole(dimensions)),
            Self::Hypercube => ("hypercube", [None; 2]),
            Self::Full => ("full", [None; 2]),
            Self::Random { degree } => ("random", [degree.map(f64::from), None]),
            Self::ErdosRenyi { probability } => ("erdos-renyi", [probability, None]),
            Self::SmallWorld { nearest, rewired } => {
                ("small-world", [Some(nearest.into()), Some(rewired)])
            }
            Self::Powerlaw { links, triangles } => {
                ("powerlaw", [Some(links.into()), Some(triangles)])
            }
            Self::Geometric { radius } => ("geometric", [radius, None]),
            Self::Islands { islands } => ("islands", whole(islands)),
            Self::FromFile => ("file", [None; 2]),
        }
    }
}

/// Rounds to three significant digits, so that the displayed value reproduces the same graph.
fn round_for_display(value: f64) -> f64 {
    format!("{value:.2e}").parse().expect("a formatted number parses")
}

impl FromStr for Kind {
    type Err = KindError;

    /// Parses a topology such as `small-world:4,0.1`. Omitted parameters take their defaults.
    fn from_str(text: &str) -> Result<Self, KindError> {
        let (name, list) = text.split_once(':').unwrap_or((text, ""));
        let entry = Entry::named(name);
        let entry = entry.ok_or_else(|| KindError::Unknown { name: name.into() })?;
        let given: Vec<&str> = if list.is_empty() { Vec::new() } else { list.split(',').collect() };
        let most = entry.parameters.len();
        if given.len() > most {
            return Err(KindError::TooMany { name: entry.name, most });
        }
        let mut values = Values::default();
        for (index, parameter) in entry.parameters.iter().enumerate() {
            let value = given.get(index).map(|text| entry.value(index, text)).transpose()?;
            values[index] = value.or(parameter.default);
        }
        Ok((entry.make)(values))
    }
}

impl fmt::Display for Kind {
    /// Formats in command-line syntax: `circular`, `random 3`, `small-world:4,0.1`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, values) = self.parts();
        f.write_str(name)?;
        for (index, value) in values.iter().flatten().enumerate() {
            let separator = match (index, self) {
                (0, Self::Random { .. }) => ' ',
                (0, _) => ':',
                _ => ',',
            };
            write!(f, "{separator}{value}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_and_display_round_trip() {
        for (text, canonical) in [
            ("line", "line"),
            ("ring", "circular"),
            ("circular", "circular"),
            ("tree", "tree:2"),
            ("tree:", "tree:2"),
            ("tree:3", "tree:3"),
            ("torus:3", "torus:3"),
            ("random", "random"),
            ("random:5", "random 5"),
            ("erdos-renyi", "erdos-renyi"),
            ("erdos-renyi:0.25", "erdos-renyi:0.25"),
            ("small-world:6", "small-world:6,0.1"),
            ("small-world:6,0", "small-world:6,0"),
            ("powerlaw", "powerlaw:3,0.5"),
            ("geometric:.5", "geometric:0.5"),
            ("islands:3", "islands:3"),
        ] {
            let kind: Kind = text.parse().unwrap();
            assert_eq!(kind.to_string(), canonical, "{text}");
            assert_eq!(canonical.replace(' ', ":").parse(), Ok(kind), "{canonical}");
        }
        assert_eq!("powerlaw".parse(), Ok(Kind::POWERLAW));
    }

    #[test]
    fn names_match_parser_and_json() {
        for entry in &ALL {
            let kind: Kind = entry.name.parse().unwrap();
            assert_eq!(kind.parts().0, entry.name);
            let json = serde_json::to_value(kind).unwrap();
            assert_eq!(json["kind"], entry.name);
            assert_eq!(serde_json::from_value::<Kind>(json).unwrap(), kind);
        }
    }

    #[test]
    fn rejects_invalid_kinds() {
        let error = |text: &str| text.parse::<Kind>().unwrap_err().to_string();
        assert_eq!(error("mesh"), "unknown topology 'mesh'");
        assert_eq!(error("line:3"), "line takes no parameter");
        assert_eq!(error("tree:3,4"), "tree takes one parameter");
        assert_eq!(error("powerlaw:3,0.5,1"), "powerlaw takes 2 parameters");
        assert_eq!(
            error("tree:0"),
            "invalid value '0' for K: expected a whole number from 1 to 1000"
        );
        assert_eq!(error("grid:4"), "invalid value '4' for D: expected a whole number from 2 to 3");
        assert_eq!(
            error("small-world:,1"),
            "invalid value '' for K: expected a whole number from 2 to 1000"
        );
        for text in ["0", "1.1", "-1", "nan", "1e-1", "many"] {
            let why = format!("invalid value '{text}' for P: expected a number above 0, up to 1");
            assert_eq!(error(&format!("erdos-renyi:{text}")), why);
        }
    }

    #[test]
    fn derived_defaults_are_rounded() {
        let text = |name: &str, nodes| name.parse::<Kind>().unwrap().for_nodes(nodes).to_string();
        assert_eq!(text("random", 3), "random 2");
        assert_eq!(text("erdos-renyi", 1000), "erdos-renyi:0.0138");
        assert_eq!(text("erdos-renyi", 2), "erdos-renyi:0.693");
        assert_eq!(text("geometric", 1000), "geometric:0.0663");
        assert_eq!(text("grid", 1000), "grid:2");
    }
}
