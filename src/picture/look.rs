//! The colours and line styles of nodes and links, shared by all pictures.
//!
//! Colour is never the only cue: every abnormal state also has its own line style. The palette is
//! colour-blind safe, and node numbers are legible on every fill.

use gossip_sim::analysis::trace::NodeState;

use super::{Link, Node};

/// The appearance of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeLook {
    /// An ordinary node.
    Plain,
    /// A member of the partition group with this zero-based index.
    Group(usize),
    /// Silent, paused, down or removed.
    Out(NodeState),
    /// Received the message; the colour encodes its hop count.
    Shade(Colour),
    /// The origin of the message.
    Origin(Colour),
    /// Relayed the message according to other nodes, but did not report it itself.
    PassedOn(Colour),
    /// Did not receive the message.
    Without,
    /// It is unknown whether the node received the message.
    Unknown,
}

/// The appearance of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkLook {
    /// An ordinary link.
    Plain,
    /// Created by the nodes rather than planned.
    Made,
    /// One end suspects the other or has declared it dead.
    Suspected,
    /// Planned, but no longer in use.
    Gone,
    /// Degraded by an injected fault.
    Faulty,
    /// Blocked by a fault, such as a partition.
    Cut,
    /// Carried the first copy of the message, from [`Link::from`] to [`Link::to`].
    Tree,
    /// Not known to have carried the message.
    Pale,
    /// Carried only duplicate copies of the message.
    Later,
    /// Carried only an announcement of the message.
    Announced,
    /// One end asked the other to stop sending copies.
    Pruned,
}

/// An entry in a legend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sample {
    /// A node appearance and its caption.
    Node(NodeLook, String),
    /// A link appearance and its caption.
    Link(LinkLook, String),
    /// The colour of a node's border, and what such colours mean.
    Border(Colour, String),
    /// A caption, followed by a row of labelled colours.
    Shades(String, Vec<(Colour, String)>),
}

/// A colour, as `0xRRGGBB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Colour(pub u32);

/// A line style.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Line {
    Solid,
    Dashed,
    Dotted,
}

/// How to draw a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct NodeStyle {
    /// The fill colour.
    pub(super) fill: Colour,
    /// The outline colour.
    pub(super) rim: Colour,
    /// The colour of the node's number.
    pub(super) text: Colour,
    /// The outline style.
    pub(super) line: Line,
    /// Whether the outline is doubled.
    pub(super) double: bool,
}

/// How to draw a link.
#[derive(Clone, Copy, Debug)]
pub(super) struct LinkStyle {
    /// Its colour.
    pub(super) colour: Colour,
    /// Its width in points.
    pub(super) width: f64,
    /// The line style.
    pub(super) line: Line,
    /// The markers at its ends.
    pub(super) ends: Ends,
}

/// The markers at the ends of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ends {
    /// Nothing.
    Plain,
    /// An arrowhead at the second end.
    Arrow,
    /// A bar across each end.
    Bars,
}

const WHITE: Colour = Colour(0xffffff);
const BLACK: Colour = Colour(0x000000);

/// The fill colours of partition groups, reused cyclically.
const GROUPS: [u32; 4] = [0xcfe2f7, 0xfbdfb6, 0xcdecda, 0xf0d3e8];

/// Viridis (Smith and van der Walt, 2015) at eleven points: dark to bright, perceptually uniform
/// and colour-blind safe.
const SHADES: [u32; 11] = [
    0x440154, 0x482475, 0x414487, 0x355f8d, 0x2a788e, 0x21918c, 0x22a884, 0x44bf70, 0x7ad151,
    0xbddf26, 0xfde725,
];

/// Node colours, as indices into the 256-colour terminal palette. All are legible on black and on
/// white, and consecutive ones differ strongly.
const OF_NODES: [u8; 32] = [
    32, 166, 28, 164, 136, 63, 30, 197, 64, 135, 130, 33, 168, 29, 99, 100, 162, 31, 202, 97, 65,
    199, 67, 167, 62, 137, 133, 66, 161, 69, 101, 165,
];

/// Returns a node's colour as an index into the 256-colour terminal palette. Colours repeat after
/// 32 nodes.
#[must_use]
pub(crate) fn terminal_colour(node: u32) -> u8 {
    OF_NODES[node.saturating_sub(1) as usize % OF_NODES.len()]
}

impl Colour {
    /// Returns a node's terminal colour as RGB. Palette entries from 16 form a 6×6×6 cube.
    pub(super) fn of_node(node: u32) -> Self {
        let cube_index = usize::from(terminal_colour(node) - 16);
        let level = |step: usize| [0, 95, 135, 175, 215, 255][cube_index / step % 6];
        Self(level(36) << 16 | level(6) << 8 | level(1))
    }

    /// Formats the colour as `#0a1b2c`.
    pub(super) fn hex(self) -> String {
        format!("#{:06x}", self.0)
    }

    /// Interpolates [`SHADES`] at `step / steps`: dark at 0, bright at 1.
    pub(super) fn shade(step: u32, steps: u32) -> Self {
        let last = SHADES.len() - 1;
        let at = f64::from(step.min(steps)) / f64::from(steps.max(1)) * last as f64;
        // `at` is from 0 to 10.
        let low = (at as usize).min(last - 1);
        let fraction = at - low as f64;
        let a = Self(SHADES[low]).channels();
        let b = Self(SHADES[low + 1]).channels();
        let mix = |channel: usize| (a[channel] * (1.0 - fraction) + b[channel] * fraction) as u32;
        Self(mix(0) << 16 | mix(1) << 8 | mix(2))
    }

    /// Returns black or white, whichever has the higher WCAG 2 contrast ratio against this colour.
    /// The ratio is `(lighter + 0.05) / (darker + 0.05)`, in relative luminance.
    pub(super) fn text(self) -> Self {
        if self.luminance() <= (1.05_f64 * 0.05).sqrt() - 0.05 { WHITE } else { BLACK }
    }

    /// The relative luminance as WCAG 2 defines it, from 0 to 1.
    fn luminance(self) -> f64 {
        let linear = |channel: f64| {
            let channel = channel / 255.0;
            if channel <= 0.04045 { channel / 12.92 } else { ((channel + 0.055) / 1.055).powf(2.4) }
        };
        let [red, green, blue] = self.channels().map(linear);
        0.2126 * red + 0.7152 * green + 0.0722 * blue
    }

    /// Red, green and blue.
    fn channels(self) -> [f64; 3] {
        let [_, red, green, blue] = self.0.to_be_bytes();
        [red, green, blue].map(f64::from)
    }
}

impl NodeLook {
    /// Returns the style for one node. Its outline has the node's colour unless it marks an
    /// abnormal state.
    pub(super) fn style_of(self, node: u32) -> NodeStyle {
        let style = self.style();
        let is_normal = style.line == Line::Solid && self != Self::Out(NodeState::Down);
        if is_normal { NodeStyle { rim: Colour::of_node(node), ..style } } else { style }
    }

    /// How to draw it.
    pub(super) fn style(self) -> NodeStyle {
        const BLUE: u32 = 0x2b5d9b;
        let look = |fill, rim, text, line| NodeStyle {
            fill: Colour(fill),
            rim: Colour(rim),
            text,
            line,
            double: false,
        };
        let shade = |Colour(fill)| look(fill, 0x333a41, Colour(fill).text(), Line::Solid);
        match self {
            Self::Plain | Self::Out(NodeState::Up) => look(0xe3edf9, BLUE, BLACK, Line::Solid),
            Self::Group(group) => look(GROUPS[group % GROUPS.len()], BLUE, BLACK, Line::Solid),
            Self::Out(NodeState::Silent) => look(0xfff0b8, 0x9a6200, BLACK, Line::Dotted),
            Self::Out(NodeState::Paused) => look(0xfff0b8, 0x9a6200, BLACK, Line::Dashed),
            Self::Out(NodeState::Down) => look(0x3c4046, 0x3c4046, WHITE, Line::Solid),
            Self::Out(NodeState::Removed) => {
                look(0xffffff, 0x8a929b, Colour(0x6a727b), Line::Dotted)
            }
            Self::Shade(colour) => shade(colour),
            Self::Origin(colour) => NodeStyle { double: true, ..shade(colour) },
            Self::PassedOn(colour) => NodeStyle { line: Line::Dashed, ..shade(colour) },
            Self::Without => look(0xffffff, 0xc43c00, BLACK, Line::Dashed),
            Self::Unknown => look(0xc9ced4, 0x5f3dc4, BLACK, Line::Dotted),
        }
    }
}

impl LinkLook {
    /// How to draw it.
    pub(super) fn style(self) -> LinkStyle {
        let (colour, width, line) = match self {
            Self::Plain => (0xa9b4c0, 0.8, Line::Solid),
            Self::Made => (0xd55e00, 2.2, Line::Solid),
            Self::Suspected => (0x9a6200, 1.2, Line::Dashed),
            Self::Gone => (0xa9b4c0, 0.7, Line::Dotted),
            Self::Faulty => (0x883388, 1.6, Line::Dashed),
            Self::Cut => (0xc81e1e, 1.0, Line::Dotted),
            Self::Tree => (0x333a41, 2.2, Line::Solid),
            Self::Pale => (0xc9d0d8, 0.6, Line::Solid),
            Self::Later => (0xe08a3c, 0.9, Line::Solid),
            Self::Announced => (0x8a4baf, 1.0, Line::Dashed),
            Self::Pruned => (0x8a929b, 0.9, Line::Solid),
        };
        let ends = match self {
            Self::Tree => Ends::Arrow,
            Self::Pruned => Ends::Bars,
            _ => Ends::Plain,
        };
        LinkStyle { colour: Colour(colour), width, line, ends }
    }
}

/// Returns legend entries for the node looks in use: those in `words`, then the inactive states.
pub(super) fn node_samples(nodes: &[Node], words: &[(NodeLook, &str)]) -> Vec<Sample> {
    let out = [
        (NodeLook::Out(NodeState::Silent), "not responding"),
        (NodeLook::Out(NodeState::Paused), "paused"),
        (NodeLook::Out(NodeState::Down), "down"),
        (NodeLook::Out(NodeState::Removed), "removed"),
    ];
    let seen = |(look, _): &&(NodeLook, &str)| nodes.iter().any(|node| node.look == *look);
    let sample = |&(look, words): &(NodeLook, &str)| Sample::Node(look, words.into());
    words.iter().chain(&out).filter(seen).map(sample).collect()
}

/// Returns legend entries for those looks in `words` that are in use.
pub(super) fn link_samples(links: &[Link], words: &[(LinkLook, &str)]) -> Vec<Sample> {
    let seen = |(look, _): &&(LinkLook, &str)| links.iter().any(|link| link.look == *look);
    let sample = |&(look, words): &(LinkLook, &str)| Sample::Link(look, words.into());
    words.iter().filter(seen).map(sample).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Colour {
        /// The WCAG 2 contrast ratio of two colours, from 1 to 21.
        fn contrast(self, other: Self) -> f64 {
            let (a, b) = (self.luminance(), other.luminance());
            (a.max(b) + 0.05) / (a.min(b) + 0.05)
        }
    }

    #[test]
    fn node_colours_are_distinct_and_legible() {
        for node in 1..=32 {
            let colour = Colour::of_node(node);
            // A contrast of 3 to 1 with both.
            assert!((0.1..=0.3).contains(&colour.luminance()), "{node}");
            assert!((1..node).all(|other| Colour::of_node(other) != colour), "{node}");
        }
    }

    #[test]
    fn text_is_legible_on_every_shade() {
        for step in 0..=100 {
            let shade = Colour::shade(step, 100);
            assert!(shade.contrast(shade.text()) > 4.5, "{shade:?}");
        }
    }

    #[test]
    fn brightness_increases_monotonically() {
        let shades: Vec<f64> = (0..=16).map(|step| Colour::shade(step, 16).luminance()).collect();
        assert!(shades.is_sorted(), "{shades:?}");
        assert_eq!(Colour::shade(0, 0).hex(), "#440154");
        assert_eq!(Colour::shade(3, 3).hex(), "#fde725");
        assert_eq!(Colour::shade(9, 3).hex(), "#fde725");
    }

    #[test]
    fn text_is_legible_on_every_node_look() {
        let groups = (0..4).map(NodeLook::Group);
        let others = [
            NodeLook::Plain,
            NodeLook::Out(NodeState::Silent),
            NodeLook::Out(NodeState::Paused),
            NodeLook::Out(NodeState::Down),
            NodeLook::Out(NodeState::Removed),
            NodeLook::Without,
        ];
        for look in groups.chain(others) {
            let style = look.style();
            assert!(style.fill.contrast(style.text) > 4.5, "{look:?}");
        }
    }
}
