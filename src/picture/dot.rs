//! Writes a picture as Graphviz DOT, to be rendered with plain `dot -Tpng FILE`.
//!
//! Node positions are pinned, so that rendering is fast and identical everywhere: Graphviz's own
//! layout engines take seconds for a few hundred nodes and do not preserve rings. Only
//! `layout=neato` honours pinned positions.
//!
//! Links are thin, pale and drawn below the nodes, so that numbers stay legible. In pictures with
//! up to 100 links, they are also routed around unrelated nodes.
//!
//! `dot-writer` writes the syntax but escapes nothing, so every label goes through `quoted` or
//! `html_escaped` first.

use dot_writer::{Attributes, DotWriter, Scope, Shape, Style};
use gossip_sim::layout::{self, Arrangement};

use super::look::{Colour, Ends, Line, LinkLook, NodeLook, Sample};
use super::{Annotations, Link, Node, Picture, ends};

/// Returns the picture as DOT source, with a cluster's names and remarks.
#[must_use]
pub fn to_dot(picture: &Picture, annotations: &Annotations) -> String {
    let drawing = Drawing::of(picture, annotations);
    write_graph(|graph| {
        drawing.write_graph_attributes(graph);
        drawing.write_defaults(graph);

        for (index, node) in picture.nodes.iter().enumerate() {
            drawing.write_node(graph, index, node);
        }
        for link in &picture.links {
            write_link(graph, link);
        }
    })
}

/// A graph without nodes, for checking that Graphviz works.
pub(crate) fn empty_graph() -> String {
    write_graph(|_| {})
}

fn write_graph(write_body: impl FnOnce(&mut Scope<'_, '_>)) -> String {
    let mut bytes = b"// To see it: dot -Tsvg THIS_FILE > picture.svg\n".to_vec();
    // Not `DotWriter::write_string`: its compact mode strips the spaces from HTML labels.
    write_body(&mut DotWriter::from(&mut bytes).graph());
    String::from_utf8(bytes).expect("the writer is given strings and adds only ASCII")
}

/// Values for the `quote` argument of [`Attributes::set`].
const QUOTED: bool = true;
const BARE: bool = false;

const FONT: &str = "Helvetica";

/// The maximum number of links to route around nodes: 96 take 2 s, and 400 would take 100 s.
const ROUTED_LINKS_MAX: usize = 100;

/// The font size of a node's number.
const NUMBER_POINTS: f64 = 11.0;

/// The longest side of the picture; larger ones are scaled down. A PNG has 96 pixels per inch.
const PICTURE_INCHES_MAX: f64 = 30.0;

/// The title's size on a picture of up to this many inches; it grows with larger ones.
const TITLE_POINTS: f64 = 14.0;
const TITLE_INCHES: f64 = 11.0;

/// The maximum number of cells in a row of shades.
const LEGEND_CELLS: usize = 9;

/// A picture with the positions and sizes at which it is drawn.
struct Drawing<'a> {
    picture: &'a Picture,
    annotations: &'a Annotations,
    arrangement: Arrangement,
    /// The diameter of an ordinary node, in inches.
    node_inches: f64,
    /// The font size of the title.
    title_points: f64,
}

impl<'a> Drawing<'a> {
    fn of(picture: &'a Picture, annotations: &'a Annotations) -> Self {
        let arrangement = picture.arrangement();

        // Wide enough for the highest number in 11 point.
        let highest = picture.nodes.iter().map(|node| node.number).max().unwrap_or(1);
        let node_inches = 0.2 + 0.09 * highest.to_string().len() as f64;

        let ((left, top), (right, bottom)) = layout::extent(&arrangement.positions);
        let longest = (right - left).max(bottom - top) * node_inches;
        let title_points = TITLE_POINTS * (longest / TITLE_INCHES).max(1.0);

        Self { picture, annotations, arrangement, node_inches, title_points }
    }

    fn write_graph_attributes(&self, graph: &mut Scope<'_, '_>) {
        graph.set("layout", "neato", BARE);
        if self.remarks().next().is_none() && self.picture.legend.is_empty() {
            graph.set_label(&quoted(&self.picture.title));
        } else {
            graph.set_html(&self.html_label());
        }

        graph
            .set("labelloc", "t", BARE)
            .set_font(FONT)
            .set("fontsize", &decimal(self.title_points), BARE)
            // Links come first, so that they lie below the nodes.
            .set("outputorder", "edgesfirst", BARE)
            .set("splines", if self.routes_links() { "true" } else { "line" }, BARE)
            .set("pad", "0.2", BARE)
            .set("size", &decimal(PICTURE_INCHES_MAX), QUOTED);
    }

    /// Whether Graphviz should route the links around nodes, instead of drawing straight lines.
    fn routes_links(&self) -> bool {
        let has_few_links = self.picture.links.len() <= ROUTED_LINKS_MAX;
        has_few_links && (!self.picture.ring || self.has_obstructed_link())
    }

    fn has_obstructed_link(&self) -> bool {
        let numbers: Vec<u32> = self.picture.nodes.iter().map(|node| node.number).collect();
        !self.arrangement.bent(&numbers, &ends(&self.picture.links)).is_empty()
    }

    /// Writes the default attributes of nodes and links.
    fn write_defaults(&self, graph: &mut Scope<'_, '_>) {
        let node = NodeLook::Plain.style();
        let link = LinkLook::Plain.style();

        graph
            .node_attributes()
            .set_shape(Shape::Circle)
            .set_style(Style::Filled)
            // All circles have the same size, however many digits they hold.
            .set("fixedsize", "true", BARE)
            .set("width", &decimal(self.node_inches), BARE)
            .set("penwidth", "1.6", BARE)
            .set("color", &node.rim.hex(), QUOTED)
            .set("fillcolor", &node.fill.hex(), QUOTED)
            .set_font(FONT)
            .set("fontsize", &decimal(NUMBER_POINTS), BARE);

        let mut edges = graph.edge_attributes();
        edges.set("color", &link.colour.hex(), QUOTED).set("penwidth", &decimal(link.width), BARE);
    }

    /// Writes `7 [pos="1,2!"];`, plus the attributes that differ from the defaults.
    fn write_node(&self, graph: &mut Scope<'_, '_>, index: usize, node: &Node) {
        let (x, y) = self.arrangement.positions[index];
        // The exclamation mark pins the node. Graphviz's y axis points up.
        let position =
            format!("{},{}!", decimal(x * self.node_inches), decimal(-y * self.node_inches));

        let mut attributes = graph.node_named(node.number.to_string());
        attributes.set("pos", &position, QUOTED);
        if let Some(label) = self.annotations.label(&self.picture.labels, node.number) {
            attributes.set("xlabel", &quoted(label), QUOTED);
        }

        let diameter = self.arrangement.diameters[index];
        if diameter > 1.0 {
            attributes.set("width", &decimal(diameter * self.node_inches), BARE);
            attributes.set("fontsize", &decimal(diameter * NUMBER_POINTS), BARE);
        }

        set_node_style(&mut *attributes, node);
    }

    fn remarks(&self) -> impl Iterator<Item = &String> {
        self.picture.remarks.iter().chain(&self.annotations.remarks)
    }

    /// The title, the remarks and the legend, one below the other.
    fn html_label(&self) -> String {
        let mut rows = vec![html_escaped(&self.picture.title)];
        rows.extend(self.remarks().map(|remark| self.small(&html_escaped(remark))));
        for row in &self.picture.legend {
            let row: Vec<String> = row.iter().map(|sample| self.sample(sample)).collect();
            rows.push(row.join("&#160;&#160;&#160; "));
        }

        let rows: String = rows.iter().map(|row| format!("<TR><TD>{row}</TD></TR>")).collect();
        format!("<<TABLE BORDER=\"0\" CELLSPACING=\"0\" CELLPADDING=\"2\">{rows}</TABLE>>")
    }

    /// Text below the title is smaller than the title.
    fn small(&self, html: &str) -> String {
        format!("<FONT POINT-SIZE=\"{}\">{html}</FONT>", decimal(self.title_points * 0.8))
    }

    /// Formats one legend entry. It uses inline symbols, because Graphviz spaces tables apart.
    fn sample(&self, sample: &Sample) -> String {
        match sample {
            Sample::Node(look, words) => {
                let style = look.style();
                match (style.line, style.double) {
                    (Line::Solid, false) => self.symbol(style.fill, "●", words),
                    (Line::Solid, true) => self.symbol(style.fill, "◉", words),
                    _ => self.symbol(style.rim, "◌", words),
                }
            }
            Sample::Link(look, words) => {
                let style = look.style();
                let sign = match (style.line, style.ends) {
                    (_, Ends::Arrow) => "━▶",
                    (_, Ends::Bars) => "┣━┫",
                    (Line::Solid, _) => "━━━",
                    (Line::Dashed, _) => "╍╍╍",
                    (Line::Dotted, _) => "┅┅┅",
                };
                self.symbol(style.colour, sign, words)
            }
            Sample::Border(colour, words) => self.symbol(*colour, "○", words),
            Sample::Shades(words, shades) => self.shade_row(words, shades),
        }
    }

    /// A coloured sign, followed by its meaning.
    fn symbol(&self, colour: Colour, sign: &str, words: &str) -> String {
        let colour = colour.hex();
        let words = html_escaped(words);
        self.small(&format!("<FONT COLOR=\"{colour}\">{sign}</FONT>&#160;{words}"))
    }

    /// A caption, followed by a labelled cell for each shade.
    fn shade_row(&self, words: &str, shades: &[(Colour, String)]) -> String {
        let caption = self.small(&html_escaped(words));
        let cells: String =
            shades.iter().map(|(fill, text)| self.shade_cell(*fill, text)).collect();
        // Graphviz stretches all cells equally, so pad a short row with empty cells.
        let padding = "<TD></TD>".repeat(LEGEND_CELLS.saturating_sub(shades.len()) / 2);

        format!(
            "<TABLE BORDER=\"0\" CELLSPACING=\"2\" CELLPADDING=\"2\"><TR>\
             {padding}<TD>{caption}</TD>{cells}{padding}</TR></TABLE>"
        )
    }

    fn shade_cell(&self, fill: Colour, text: &str) -> String {
        let background = fill.hex();
        let foreground = fill.text().hex();
        let text = html_escaped(text);
        let text = self.small(&format!("<FONT COLOR=\"{foreground}\"> {text} </FONT>"));
        format!("<TD BORDER=\"1\" COLOR=\"#333a41\" BGCOLOR=\"{background}\">{text}</TD>")
    }
}

/// Sets the colours and the outline in which `node` differs from a plain node.
fn set_node_style(attributes: &mut impl Attributes, node: &Node) {
    let style = node.look.style_of(node.number);
    let plain = NodeLook::Plain.style();

    for (name, colour, default) in [
        ("fillcolor", style.fill, plain.fill),
        ("color", style.rim, plain.rim),
        ("fontcolor", style.text, plain.text),
    ] {
        if colour != default {
            attributes.set(name, &colour.hex(), QUOTED);
        }
    }

    if style.line != Line::Solid {
        attributes.set("style", &format!("filled,{}", line_style(style.line)), QUOTED);
        attributes.set("penwidth", "1.8", BARE);
    }
    if style.double {
        attributes.set("peripheries", "2", BARE).set("penwidth", "2", BARE);
    }
}

/// Writes `1 -- 2;`, plus the attributes that differ from the defaults.
fn write_link(graph: &mut Scope<'_, '_>, link: &Link) {
    let mut attributes = graph.edge(link.from.to_string(), link.to.to_string()).attributes();
    if link.look == LinkLook::Plain {
        return;
    }

    let style = link.look.style();
    attributes.set("color", &style.colour.hex(), QUOTED);
    attributes.set("penwidth", &decimal(style.width), BARE);
    if style.line != Line::Solid {
        attributes.set("style", line_style(style.line), BARE);
    }

    let arrows: &[(&str, &str)] = match style.ends {
        Ends::Plain => return,
        Ends::Arrow => &[("dir", "forward")],
        Ends::Bars => &[("dir", "both"), ("arrowhead", "tee"), ("arrowtail", "tee")],
    };
    for (name, value) in arrows {
        attributes.set(name, value, BARE);
    }
    attributes.set("arrowsize", "0.7", BARE);
}

fn line_style(line: Line) -> &'static str {
    match line {
        Line::Solid => "solid",
        Line::Dashed => "dashed",
        Line::Dotted => "dotted",
    }
}

/// Rounds to three decimals. Adding 0.0 turns a negative zero into a positive one.
fn decimal(value: f64) -> String {
    let rounded = (value * 1000.0).round() / 1000.0 + 0.0;
    rounded.to_string()
}

/// Escapes a quoted DOT label against quotes, Graphviz escapes (`\N`) and HTML entities (`&lt;`).
fn quoted(text: &str) -> String {
    visible(text).replace('\\', "\\\\").replace('"', "\\\"").replace('&', "&amp;")
}

/// Escapes text for an HTML page or an HTML-like DOT label.
pub(super) fn html_escaped(text: &str) -> String {
    let text = visible(text).replace('&', "&amp;").replace('"', "&quot;");
    text.replace('<', "&lt;").replace('>', "&gt;")
}

/// Replaces characters that XML does not allow with spaces.
fn visible(text: &str) -> String {
    text.replace(|c: char| c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}'), " ")
}

#[cfg(test)]
mod tests {
    use gossip_sim::topology::file::Labels;
    use gossip_sim::topology::{Kind, build};

    use super::super::{Scene, topology};
    use super::*;

    #[test]
    fn writes_a_small_ring() {
        let (ring, _) = build(Kind::Circular, 3, 0).unwrap();
        let dot = to_dot(&topology(&ring, &Kind::Circular.into(), "demo"), &Annotations::default());
        let lines: Vec<&str> = dot.lines().map(str::trim).collect();
        assert!(lines.contains(&"graph {"));
        assert!(lines.contains(&"layout=neato;"));
        assert!(lines.contains(&"label=\"demo: circular, 3 nodes, 3 links\";"));
        let rest: Vec<&str> =
            lines.into_iter().filter(|line| line.starts_with(char::is_numeric)).collect();
        assert_eq!(
            rest,
            [
                "1 [pos=\"0,0.725!\", color=\"#0087d7\"];",
                "2 [pos=\"0.628,-0.362!\", color=\"#d75f00\"];",
                "3 [pos=\"-0.628,-0.363!\", color=\"#008700\"];",
                "1 -- 2;",
                "1 -- 3;",
                "2 -- 3;",
            ]
        );
    }

    #[test]
    fn labels_become_xlabels() {
        let (pair, _) = build(Kind::Line, 2, 0).unwrap();
        let labels = Labels(vec!["Köln".into(), "\"B\"".into()]);
        let dot = to_dot(
            &topology(&pair, &Scene { labels, ..Kind::Line.into() }, "demo"),
            &Annotations::default(),
        );
        assert!(dot.contains("!\", xlabel=\"Köln\", "), "{dot}");
        assert!(dot.contains(r#"xlabel="\"B\"", "#), "{dot}");
    }

    #[test]
    fn obstructed_link_enables_splines() {
        let (ring, _) = build(Kind::Circular, 32, 0).unwrap();
        let mut picture = topology(&ring, &Kind::Circular.into(), "demo");
        assert!(to_dot(&picture, &Annotations::default()).contains("splines=line;"));
        picture.links.push(Link { from: 1, to: 3, look: LinkLook::Made });
        assert!(to_dot(&picture, &Annotations::default()).contains("splines=true;"));
    }

    #[test]
    fn an_html_label_is_escaped_and_keeps_its_spaces() {
        let (pair, _) = build(Kind::Line, 2, 0).unwrap();
        let mut picture = topology(&pair, &Kind::Line.into(), "demo");
        picture.remarks.push("a <b> & c".into());
        let dot = to_dot(&picture, &Annotations::default());
        assert!(dot.contains(">a &lt;b&gt; &amp; c<"), "{dot}");
    }

    #[test]
    fn a_title_cannot_break_out_of_its_quotes() {
        assert_eq!(quoted("a\"; b\\N &lt;\n"), "a\\\"; b\\\\N &amp;lt; ");
        assert_eq!(html_escaped("</TD>\"&\n\u{ffff}"), "&lt;/TD&gt;&quot;&amp;  ");
    }
}
