//! Writes random graphs in random formats and dialects, and reads the same graphs back.
//!
//! A dialect is one way to write a format, such as a table's separator, quoting and header. Each
//! seed determines both the graph and the dialect, so a failure can be reproduced from the seed
//! that it prints.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use gossip_sim::topology::file::{ImportError, ImportOptions, Imported, import};
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use super::imported::{gzip, name, utf16};

const SEEDS: u64 = 1_500;

/// Maps the sorted names of a link's two nodes to its latency, if it has one, in tenths of a
/// millisecond.
type Links = BTreeMap<[String; 2], Option<u32>>;

#[test]
#[ignore = "slow"]
fn random_graphs_survive_random_dialects() {
    let mut ambiguous_count = 0;
    for seed in 0..SEEDS {
        let mut writer = Writer::new(seed);
        let (text, explicit_options) = writer.text();
        let file = writer.encode(&text);
        let mut result = import(&file, "file", &ImportOptions::default());
        // A table without a header may be refused as ambiguous, but never misread. If it is
        // refused, the options must resolve the ambiguity.
        if let (Err(ImportError::Ambiguous { .. }), Some(options)) = (&result, &explicit_options) {
            ambiguous_count += 1;
            result = import(&file, "file", options);
        }
        let imported = result.unwrap_or_else(|error| panic!("seed {seed}: {error}\n{text}"));
        assert_eq!(links(&imported), writer.expected(), "seed {seed}\n{text}");
        assert_eq!(imported.warnings, [], "seed {seed}\n{text}");
    }
    assert!(ambiguous_count < SEEDS / 100, "{ambiguous_count} files were refused as ambiguous");
}

fn sorted_ends(mut ends: [String; 2]) -> [String; 2] {
    ends.sort();
    ends
}

/// The links that were read, in the same form as [`Writer::expected`].
fn links(imported: &Imported) -> Links {
    let properties: BTreeMap<_, _> = imported.particulars.links.iter().copied().collect();
    let link_entry = |(a, b): (u32, u32)| {
        let latency = properties.get(&(a, b)).and_then(|properties| properties.latency);
        let tenths = latency.map(|latency| (latency.as_secs_f64() * 1e4).round() as u32);
        (sorted_ends([a, b].map(|node| name(imported, node))), tenths)
    };
    let graph = &imported.graph;
    graph
        .raw_edges()
        .iter()
        .map(|it| link_entry((graph[it.source()], graph[it.target()])))
        .collect()
}

/// A random graph, and an RNG that chooses how to write it.
struct Writer {
    rng: Xoshiro256PlusPlus,
    names: Vec<String>,
    /// Each link's two indices into `names`, and its latency in tenths of a millisecond.
    links: Vec<(usize, usize, Option<u32>)>,
}

impl Writer {
    /// Generates a random tree with some extra links. Half of the graphs list their links in random
    /// order.
    fn new(seed: u64) -> Self {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        let nodes = rng.random_range(3..30);
        // Patterns for node names, in which `#` stands for the node's number.
        let patterns = ["#", "#", "n#", "node#", "Zürich #", "Town #, TX", "a;#|b", "\"R&D\" <#>"];
        let (pattern, first_number) = (patterns.choose(&mut rng).unwrap(), rng.random_range(0..3));
        let name = |node: usize| pattern.replace('#', &(first_number + node).to_string());
        // Linking each node to a random earlier one gives a tree, so the graph is connected.
        let mut pairs: Vec<_> = (1..nodes).map(|node| (rng.random_range(0..node), node)).collect();
        for _ in 0..rng.random_range(0..nodes) {
            let high = rng.random_range(1..nodes);
            pairs.push((rng.random_range(0..high), high));
        }
        pairs.sort_unstable();
        pairs.dedup();
        if rng.random_bool(0.5) {
            pairs.shuffle(&mut rng);
        }
        let latency_probability = *[0.0, 0.5, 1.0].choose(&mut rng).unwrap();
        // Give each link a random direction and, possibly, a latency.
        let link = |(a, b)| {
            let latency = rng.random_bool(latency_probability).then(|| rng.random_range(1..2_000));
            if rng.random_bool(0.5) { (a, b, latency) } else { (b, a, latency) }
        };
        let links = pairs.into_iter().map(link).collect();
        Self { names: (0..nodes).map(name).collect(), links, rng }
    }

    /// The links that reading the file must give.
    fn expected(&self) -> Links {
        let ends = |a: usize, b: usize| sorted_ends([a, b].map(|node| self.names[node].clone()));
        self.links.iter().map(|(a, b, latency)| (ends(*a, *b), *latency)).collect()
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        *choices.choose(&mut self.rng).unwrap()
    }

    /// Encodes `text` with a random byte order mark, line ending, encoding and compression.
    fn encode(&mut self, text: &str) -> Vec<u8> {
        let mark = self.pick(&["", "\u{feff}"]);
        let text = text.replace('\n', self.pick(&["\n", "\r\n", "\r"]));
        let bytes = match self.rng.random_range(0..6) {
            0 => utf16(&format!("\u{feff}{text}"), u16::to_le_bytes),
            1 => utf16(&format!("\u{feff}{text}"), u16::to_be_bytes),
            _ => format!("{mark}{text}").into_bytes(),
        };
        if self.rng.random_bool(0.1) { gzip(&bytes) } else { bytes }
    }

    /// Writes the graph in a random format. For a table without a header, also returns the options
    /// that describe it.
    fn text(&mut self) -> (String, Option<ImportOptions>) {
        match self.rng.random_range(0..10) {
            0 => (self.dot(), None),
            1 => (self.gml(), None),
            2 => (self.graphml(), None),
            3 => (self.json(), None),
            _ => self.table(),
        }
    }

    /// Writes the graph as an edge list, one link per row. Returns the same as [`Self::text`].
    fn table(&mut self) -> (String, Option<ImportOptions>) {
        let names_have_quotes = self.names[0].contains('"');
        // The last separator, a space, is left out if the names contain quotes.
        let separator =
            self.pick(&[",", ";", "\t", "|", " "][..5 - usize::from(names_have_quotes)]);
        let (quotes_every_cell, has_header) =
            (self.rng.random_bool(0.3), self.rng.random_bool(0.6));
        let decimal_mark = if separator == "," { "." } else { self.pick(&[".", ","]) };
        let format_row = |cells: &[String]| {
            let needs_quotes =
                |cell: &str| quotes_every_cell || cell.contains(separator) || cell.contains('"');
            let cell = |cell: &String| match needs_quotes(cell) {
                // A dictionary of attributes is never quoted.
                _ if cell.starts_with('{') => cell.clone(),
                true => format!("\"{}\"", cell.replace('"', "\"\"")),
                // Between spaces, an empty cell would be invisible.
                false if cell.is_empty() && separator == " " => "NA".into(),
                false => cell.clone(),
            };
            cells.iter().map(cell).collect::<Vec<_>>().join(separator) + "\n"
        };
        let [source, target] = self.pick(&[
            ["source", "target"],
            ["From", "To"],
            ["SRC", "DST"],
            ["node_a", "node_b"],
        ]);
        let mut columns = vec![source, target];
        columns.extend(self.rng.random_bool(0.5).then_some("weight"));
        // The file may start with a comment and, if it has a header, with a title.
        let mut text = self.pick(&["", "", "# made by a test, \"today\n", "\n% 1;2\n"]).to_owned();
        if has_header {
            columns.push("latency_ms");
            columns.extend(self.rng.random_bool(0.5).then_some("id"));
            columns.shuffle(&mut self.rng);
            text += self.pick(&["", "", "Backbone\n", "Our network; draft, not final\n\n"]);
            text += &format_row(&columns.iter().map(ToString::to_string).collect::<Vec<_>>());
        }
        // Without a header, no column can be named `latency_ms`. The latency is then an attribute
        // at the end of the row: either in a Python dictionary, or as `latency=VALUE`.
        let uses_dictionary = !columns.contains(&"weight") && self.rng.random_bool(0.5);
        for (index, (a, b, latency)) in self.links.clone().into_iter().enumerate() {
            let millis =
                latency.map(|tenths| format!("{}{decimal_mark}{}", tenths / 10, tenths % 10));
            let weight = self.pick(&["1", "2", "7", "0.5", "12.25"]).replace('.', decimal_mark);
            let cell = |column: &&str| match *column {
                "id" => index.to_string(),
                "weight" => weight.clone(),
                "latency_ms" => millis.clone().unwrap_or_default(),
                column => self.names[if column == source { a } else { b }].clone(),
            };
            let mut cells: Vec<String> = columns.iter().map(cell).collect();
            cells.extend(millis.filter(|_| !has_header).map(|millis| match uses_dictionary {
                true => format!("{{'color': 'a, b', 'latency': '{millis} ms'}}"),
                false => format!("latency={millis}ms"),
            }));
            text += &format_row(&cells);
            // Occasionally, add a comment or a row of empty cells, which the reader must skip.
            match self.rng.random_range(0..30) {
                0 => text += "# a comment\n",
                1 => text += &(separator.repeat(2) + "\n"),
                _ => {}
            }
        }
        let mut options = ImportOptions::default();
        (options.separator, options.columns) = (separator.parse().ok(), "1,2".parse().ok());
        options.header = Some(false);
        (text, (!has_header).then_some(options))
    }

    /// Writes a line for each node and then for each link. `node` formats a node from its index and
    /// name. `link` formats a link from the indices of its nodes and its latency, which is an empty
    /// string if the link has none.
    fn lines(
        &self,
        node: impl Fn(usize, &str) -> String,
        link: impl Fn(usize, usize, &str) -> String,
    ) -> String {
        let mut text = String::new();
        for (index, name) in self.names.iter().enumerate() {
            writeln!(text, "{}", node(index, name)).unwrap();
        }
        for (a, b, latency) in &self.links {
            let latency = latency.map_or(String::new(), |tenths| format!("{} us", tenths * 100));
            writeln!(text, "{}", link(*a, *b, &latency)).unwrap();
        }
        text
    }

    fn dot(&mut self) -> String {
        let (line_end, port) = (self.pick(&["", ";", " // x"]), self.pick(&["", ":p:n"]));
        let (open, close) = self.pick(&[("", ""), ("{", "}"), ("subgraph {", "}")]);
        let id = |node: usize| format!("\"{}\"", self.names[node].replace('"', "\\\""));
        let link = |a, b, latency: &str| {
            format!("{}{port} -- {open}{}{close} [latency=\"{latency}\"]{line_end}", id(a), id(b))
        };
        let body = self.lines(|node, _| id(node) + line_end, link);
        format!("{} {{\n{body}}}\n", self.pick(&["graph", "strict graph G", "/* x */ Graph \"a\""]))
    }

    fn gml(&mut self) -> String {
        let body = self.lines(
            |node, name| format!("node [ label \"{}\" id {node} graphics [ x 1 ] ]", escape(name)),
            |a, b, latency| format!("edge [ source {a} latency \"{latency}\" target {b} ]"),
        );
        format!("{}graph [\n{body}]\n", self.pick(&["", "Creator \"x\"\nVersion 1\n", "# x\n"]))
    }

    fn graphml(&mut self) -> String {
        let body = self.lines(
            |node, name| format!("<node id='n{node}'><data key='a'>{}</data></node>", escape(name)),
            |a, b, latency| {
                format!("<edge source='n{a}' target='n{b}'><data key='b'>{latency}</data></edge>")
            },
        );
        let start = self.pick(&["", "<?xml version='1.0'?>\n", "<!DOCTYPE graphml>\n<!-- x -->"]);
        format!(
            "{start}<graphml><key id='a' for='node' attr.name='label'/>\n\
             <key id='b' for='edge' attr.name='latency'/><graph>\n{body}</graph></graphml>"
        )
    }

    fn json(&mut self) -> String {
        let key = self.pick(&["links", "edges"]);
        let nodes: Vec<_> = self.names.iter().map(|id| serde_json::json!({ "id": id })).collect();
        let link = |(a, b, latency): &(usize, usize, Option<u32>)| {
            let (a, b, micros) = (&self.names[*a], &self.names[*b], latency.map(|it| it * 100));
            serde_json::json!({ "source": a, "target": b, "latency_us": micros })
        };
        let links: Vec<_> = self.links.iter().map(link).collect();
        format!("{:#}", serde_json::json!({ key: links, "nodes": nodes }))
    }
}

/// Escapes a name with XML entities, which GML uses too.
fn escape(name: &str) -> String {
    name.replace('&', "&amp;").replace('"', "&quot;").replace('<', "&#60;")
}
