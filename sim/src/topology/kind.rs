//! The shapes that a network can start with, and how people name them: `NAME[:PARAMETERS]`.
//!
//! To add one, give [`Kind`] a variant and [`ALL`] a line, and build it in `topology`. Then it is a word of
//! all commands, and their help lists it.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::DEGREE_DEFAULT;

/// The shapes a network can start with. `None` stands for a value that follows from the number of nodes.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Kind {
    /// Each node with the next.
    Line,
    /// A ring.
    Circular,
    /// All with the first.
    Star,
    /// The first is the root.
    Tree {
        /// The most children of a node.
        children: u32,
    },
    /// Rows and columns, as nearly a square, or a cube, as the number of nodes allows.
    Grid {
        /// 2 or 3.
        dimensions: u32,
    },
    /// A grid whose edges are joined to the opposite ones.
    Torus {
        /// 2 or 3.
        dimensions: u32,
    },
    /// A grid in which each node has one link more, to anywhere.
    ImperfectGrid {
        /// 2 or 3.
        dimensions: u32,
    },
    /// Nodes whose numbers, from 0, differ in one binary digit.
    Hypercube,
    /// All with all.
    Full,
    /// Every node has the same number of neighbours, drawn at random.
    Random {
        /// How many. `None`: [`DEGREE_DEFAULT`], adapted to the number of nodes.
        degree: Option<u32>,
    },
    /// Each two nodes are linked with the same probability.
    ErdosRenyi {
        /// Which.
        probability: Option<f64>,
    },
    /// Watts–Strogatz: a ring in which some links lead elsewhere.
    SmallWorld {
        /// With how many of the nearest nodes on the ring each is linked.
        nearest: u32,
        /// The probability that a link leads elsewhere.
        rewired: f64,
    },
    /// Holme–Kim: preferential attachment with triangles.
    Powerlaw {
        /// The links that a newcomer makes.
        links: u32,
        /// The probability that a further link of a newcomer closes a triangle.
        triangles: f64,
    },
    /// Nodes anywhere in a square of side 1, linked where they are near.
    Geometric {
        /// How near.
        radius: Option<f64>,
    },
    /// Random topologies, joined to a ring by one link from each to the next.
    Islands {
        /// How many.
        islands: u32,
    },
    /// What a file describes: see [`file`](super::file). It is read, not built.
    #[serde(rename = "file")]
    FromFile,
}

/// A shape as people choose it.
#[derive(Debug)]
pub struct Entry {
    /// Its name.
    pub name: &'static str,
    /// Another name for it.
    pub also: Option<&'static str>,
    /// What it is, with its source where it has one.
    pub about: &'static str,
    /// What may stand after the name.
    pub parameters: &'static [Parameter],
    /// Makes one from the values of the parameters.
    make: fn(Values) -> Kind,
}

/// A parameter of a shape.
#[derive(Debug)]
pub struct Parameter {
    /// Its name: one letter or word, as help shows it.
    pub name: &'static str,
    /// `None`: it follows from the number of nodes, as `otherwise` says.
    pub default: Option<f64>,
    /// How a default that is no number is found.
    pub otherwise: &'static str,
    /// The least and the largest value.
    pub range: (f64, f64),
    /// Whether only whole numbers will do.
    pub is_whole: bool,
}

/// The values of the parameters, in their order.
type Values = [Option<f64>; 2];

/// A number of things.
const fn whole(name: &'static str, default: u32, range: (u32, u32)) -> Parameter {
    let range = (range.0 as f64, range.1 as f64);
    Parameter { name, default: Some(default as f64), otherwise: "", range, is_whole: true }
}

/// A probability.
const fn share(name: &'static str, default: f64) -> Parameter {
    Parameter { name, default: Some(default), otherwise: "", range: (0.0, 1.0), is_whole: false }
}

/// Two dimensions, unless three are asked for.
const DIMENSIONS: &[Parameter] = &[whole("D", 2, (2, 3))];

/// All shapes, in the order in which help lists them.
pub const ALL: [Entry; 15] = [
    Entry {
        name: "line",
        also: None,
        about: "each node with the next",
        parameters: &[],
        make: |_| Kind::Line,
    },
    Entry {
        name: "circular",
        also: Some("ring"),
        about: "the same, and the last with the first",
        parameters: &[],
        make: |_| Kind::Circular,
    },
    Entry {
        name: "star",
        also: None,
        about: "all with node 1",
        parameters: &[],
        make: |_| Kind::Star,
    },
    Entry {
        name: "tree",
        also: None,
        about: "node 1 has K children, each of them K, and so on",
        parameters: &[whole("K", 2, (1, 1_000))],
        make: |[k, _]| Kind::Tree { children: integer(k) },
    },
    Entry {
        name: "grid",
        also: None,
        about: "rows and columns, in D dimensions",
        parameters: DIMENSIONS,
        make: |[d, _]| Kind::Grid { dimensions: integer(d) },
    },
    Entry {
        name: "torus",
        also: None,
        about: "a grid whose edges are joined to the opposite ones",
        parameters: DIMENSIONS,
        make: |[d, _]| Kind::Torus { dimensions: integer(d) },
    },
    Entry {
        name: "imperfect-grid",
        also: None,
        about: "a grid, and one more link from each node to anywhere",
        parameters: DIMENSIONS,
        make: |[d, _]| Kind::ImperfectGrid { dimensions: integer(d) },
    },
    Entry {
        name: "hypercube",
        also: None,
        about: "2, 4, 8, 16, … nodes, each with those whose number, from 0, has one other binary digit",
        parameters: &[],
        make: |_| Kind::Hypercube,
    },
    Entry {
        name: "full",
        also: None,
        about: "all with all",
        parameters: &[],
        make: |_| Kind::Full,
    },
    Entry {
        name: "random",
        also: None,
        about: "each with D others, drawn at random (Bollobás 1980)",
        parameters: &[Parameter {
            name: "D",
            default: None,
            otherwise: "3, or what the number of nodes allows",
            range: (1.0, 1e6),
            is_whole: true,
        }],
        make: |[d, _]| Kind::Random { degree: d.map(|d| integer(Some(d))) },
    },
    Entry {
        name: "erdos-renyi",
        also: None,
        about: "each two with probability P, drawn until all are connected (Gilbert 1959)",
        parameters: &[Parameter {
            name: "P",
            default: None,
            otherwise: "2 ln n / n for n nodes, which connects nearly all draws",
            range: (0.0, 1.0),
            is_whole: false,
        }],
        make: |[p, _]| Kind::ErdosRenyi { probability: p },
    },
    Entry {
        name: "small-world",
        also: None,
        about: "a ring on which each knows its K nearest, and each link leads elsewhere with probability \
                BETA (Watts and Strogatz 1998)",
        parameters: &[whole("K", 4, (2, 1_000)), share("BETA", 0.1)],
        make: |[k, beta]| Kind::SmallWorld { nearest: integer(k), rewired: number(beta) },
    },
    Entry {
        name: "powerlaw",
        also: None,
        about: "hubs: a newcomer links to M others, mostly those with many links, and closes a triangle \
                with probability P (Holme and Kim 2002)",
        parameters: &[whole("M", 3, (1, 1_000)), share("P", 0.5)],
        make: |[m, p]| Kind::Powerlaw { links: integer(m), triangles: number(p) },
    },
    Entry {
        name: "geometric",
        also: None,
        about: "nodes anywhere in a square of side 1, those nearer than R linked, drawn until all are \
                connected (Gilbert 1961)",
        parameters: &[Parameter {
            name: "R",
            default: None,
            otherwise: "√(2 ln n / πn) for n nodes, which connects most draws",
            range: (0.0, 1.5),
            is_whole: false,
        }],
        make: |[r, _]| Kind::Geometric { radius: r },
    },
    Entry {
        name: "islands",
        also: None,
        about: "K random topologies, and one link from each to the next (after the caves of Watts 1999)",
        parameters: &[whole("K", 4, (2, 1_000))],
        make: |[k, _]| Kind::Islands { islands: integer(k) },
    },
];

/// The value of a parameter that has a default.
fn number(value: Option<f64>) -> f64 {
    value.expect("it is given, or has a default")
}

/// The same where only whole numbers in the range of u32 are taken.
fn integer(value: Option<f64>) -> u32 {
    number(value) as u32
}

/// Why a text names no shape.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KindError {
    /// No shape has this name.
    #[error("there is no topology called {name}")]
    Unknown {
        /// The name.
        name: String,
    },
    /// More values than the shape has parameters.
    #[error("{name} takes {}", match .most { 0 => "no parameter".into(), 1 => "one parameter".into(), most => format!("{most} parameters") })]
    TooMany {
        /// Its name.
        name: &'static str,
        /// How many it has.
        most: usize,
    },
    /// A value that is no number, or out of range.
    #[error("{text} is no {parameter}: {range}")]
    Value {
        /// The name of the shape.
        name: &'static str,
        /// The parameter.
        parameter: &'static str,
        /// The value.
        text: String,
        /// What would do.
        range: String,
    },
}

impl KindError {
    /// The shape that was meant, if any.
    #[must_use]
    pub fn meant(&self) -> Option<&'static Entry> {
        match self {
            Self::Unknown { .. } => None,
            Self::TooMany { name, .. } | Self::Value { name, .. } => Entry::named(name),
        }
    }
}

impl Entry {
    /// The shape of this name, in upper or lower case.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        let is_meant = |own: &str| own.eq_ignore_ascii_case(name);
        const { &ALL }.iter().find(|entry| is_meant(entry.name) || entry.also.is_some_and(is_meant))
    }

    /// How it is typed: `small-world[:K,BETA]`.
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

    /// The value of the parameter at this place.
    fn value(&'static self, at: usize, text: &str) -> Result<f64, KindError> {
        let parameter = &self.parameters[at];
        let (least, most) = parameter.range;
        let fits = |value: &f64| {
            let is_enough = *value >= least && (*value > 0.0 || parameter.default.is_some());
            is_enough && *value <= most && (!parameter.is_whole || value.fract() == 0.0)
        };
        let is_plain = text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
        let value = text.parse().ok().filter(fits).filter(|_| is_plain);
        value.ok_or_else(|| KindError::Value {
            name: self.name,
            parameter: parameter.name,
            text: if text.is_empty() { "nothing".into() } else { text.into() },
            range: parameter.range_text(),
        })
    }
}

impl Parameter {
    /// `a whole number from 2 to 1000`.
    #[must_use]
    pub fn range_text(&self) -> String {
        let (least, most) = self.range;
        let number = if self.is_whole { "whole number" } else { "number" };
        match (least, self.default) {
            (0.0, None) => format!("a {number} above 0, up to {most}"),
            _ => format!("a {number} from {least} to {most}"),
        }
    }

    /// The default, in words where it is no number.
    #[must_use]
    pub fn default_text(&self) -> String {
        self.default.map_or_else(|| self.otherwise.into(), |default| default.to_string())
    }
}

impl Kind {
    /// The powerlaw topology for which no parameters were asked.
    pub const POWERLAW: Self = Self::Powerlaw { links: 3, triangles: 0.5 };

    /// The same with the values that [`build`](super::build) takes for so many nodes where none are given.
    #[must_use]
    pub fn for_nodes(self, nodes: u32) -> Self {
        let count = f64::from(nodes.max(2));
        match self {
            Self::Random { degree: None } => {
                Self::Random { degree: Some(DEGREE_DEFAULT.min(nodes.saturating_sub(1))) }
            }
            Self::ErdosRenyi { probability: None } => {
                let probability = Some(short(2.0 * count.ln() / count).min(1.0));
                Self::ErdosRenyi { probability }
            }
            Self::Geometric { radius: None } => {
                let area = 2.0 * count.ln() / count;
                Self::Geometric { radius: Some(short((area / std::f64::consts::PI).sqrt())) }
            }
            kind => kind,
        }
    }

    /// Its name, and the values of its parameters.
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

/// The same in three digits, so that it can be read and typed.
fn short(value: f64) -> f64 {
    format!("{value:.2e}").parse().expect("a number that was just written")
}

impl FromStr for Kind {
    type Err = KindError;

    /// `small-world:4,0.1`; values that are left out have their defaults.
    fn from_str(text: &str) -> Result<Self, KindError> {
        let (name, values) = text.split_once(':').unwrap_or((text, ""));
        let entry = Entry::named(name);
        let entry = entry.ok_or_else(|| KindError::Unknown { name: name.into() })?;
        let given: Vec<&str> = values.split(',').filter(|_| !values.is_empty()).collect();
        let most = entry.parameters.len();
        if given.len() > most {
            return Err(KindError::TooMany { name: entry.name, most });
        }
        let mut values = Values::default();
        for (at, parameter) in entry.parameters.iter().enumerate() {
            let given = given.get(at).map(|text| entry.value(at, text)).transpose()?;
            values[at] = given.or(parameter.default);
        }
        Ok((entry.make)(values))
    }
}

impl fmt::Display for Kind {
    /// As one would type it, with every parameter: `circular`, `random 3`, `small-world:4,0.1`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, values) = self.parts();
        f.write_str(name)?;
        for (at, value) in values.iter().flatten().enumerate() {
            let between = match (at, self) {
                (0, Self::Random { .. }) => ' ',
                (0, _) => ':',
                _ => ',',
            };
            write!(f, "{between}{value}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_reads_as_one_would_type_it() {
        for (text, whole) in [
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
            assert_eq!(kind.to_string(), whole, "{text}");
            assert_eq!(whole.replace(' ', ":").parse(), Ok(kind), "{whole}");
        }
        assert_eq!("powerlaw".parse(), Ok(Kind::POWERLAW));
    }

    #[test]
    fn every_shape_is_found_by_its_name_and_goes_by_it() {
        for entry in &ALL {
            let kind: Kind = entry.name.parse().unwrap();
            assert_eq!(kind.parts().0, entry.name);
            let json = serde_json::to_value(kind).unwrap();
            assert_eq!(json["kind"], entry.name);
            assert_eq!(serde_json::from_value::<Kind>(json).unwrap(), kind);
        }
    }

    #[test]
    fn a_wrong_one_is_refused_with_the_reason() {
        let refused = |text: &str| text.parse::<Kind>().unwrap_err().to_string();
        assert_eq!(refused("mesh"), "there is no topology called mesh");
        assert_eq!(refused("line:3"), "line takes no parameter");
        assert_eq!(refused("tree:3,4"), "tree takes one parameter");
        assert_eq!(refused("powerlaw:3,0.5,1"), "powerlaw takes 2 parameters");
        assert_eq!(refused("tree:0"), "0 is no K: a whole number from 1 to 1000");
        assert_eq!(refused("grid:4"), "4 is no D: a whole number from 2 to 3");
        assert_eq!(refused("small-world:,1"), "nothing is no K: a whole number from 2 to 1000");
        for text in ["0", "1.1", "-1", "nan", "1e-1", "many"] {
            let why = format!("{text} is no P: a number above 0, up to 1");
            assert_eq!(refused(&format!("erdos-renyi:{text}")), why);
        }
    }

    #[test]
    fn defaults_that_follow_from_the_number_of_nodes_can_be_typed() {
        let text = |name: &str, nodes| name.parse::<Kind>().unwrap().for_nodes(nodes).to_string();
        assert_eq!(text("random", 3), "random 2");
        assert_eq!(text("erdos-renyi", 1000), "erdos-renyi:0.0138");
        assert_eq!(text("erdos-renyi", 2), "erdos-renyi:0.693");
        assert_eq!(text("geometric", 1000), "geometric:0.0663");
        assert_eq!(text("grid", 1000), "grid:2");
    }
}
