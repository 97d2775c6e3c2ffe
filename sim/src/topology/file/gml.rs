//! GML, the Graph Modelling Language: keys whose values are numbers, strings or lists of keys.
//!
//! ```text
//! graph [
//!   node [ id 0 label "Vienna" ]
//!   node [ id 1 label "Graz" ]
//!   edge [ source 0 target 1 latency "4 ms" ]
//! ]
//! ```
//!
//! Keys may come in any order, so the graph is scanned twice: for nodes, then for edges.
//!
//! A *foreign attribute* is a key that cannot set a link property, such as a node's key. The
//! builder takes note if its name resembles a link property, such as `latency`.

use super::attribute::{Direction, LinkAttributes, Meaning};
use super::builder::Builder;
use super::error::{GraphError, ReadError};
use super::label::without_entities;
use super::limits::{DEPTH_MAX, Limit};

/// Detection skips at most this many keys, such as `Creator` and `Version`, before `graph`.
const PREAMBLE_KEYS_MAX: usize = 64;

/// Whether `text` has a `graph [` among its first keys.
pub(super) fn is_gml(text: &str) -> bool {
    let mut parser = Parser { text, position: 0, depth: 0 };
    for _ in 0..PREAMBLE_KEYS_MAX {
        match parser.entry() {
            Ok(Some(entry)) if entry.is_list("graph") => return true,
            Ok(Some(entry)) if parser.skip(&entry).is_ok() => {}
            _ => break,
        }
    }
    false
}

/// Reads the graph in `text`.
pub(super) fn read(text: &str, builder: &mut Builder) -> Result<(), ReadError> {
    let mut parser = Parser { text, position: 0, depth: 0 };
    let mut has_graph = false;
    while let Some(entry) = parser.entry()? {
        if entry.is_list("graph") && !has_graph {
            has_graph = true;
            let direction = read_nodes(&mut parser.clone(), builder)?;
            read_edges(&mut parser, direction, builder)?;
            continue;
        }
        if entry.is_list("graph") {
            builder.object(GraphError::SeveralGraphs);
        }
        parser.skip(&entry)?;
    }

    if has_graph { Ok(()) } else { Err(ReadError::syntax(0, "missing `graph [ … ]`")) }
}

/// Reads the nodes of a graph, and returns the direction of its edges.
fn read_nodes(parser: &mut Parser<'_>, builder: &mut Builder) -> Result<Direction, ReadError> {
    let mut direction = Direction::Undirected;
    while let Some(entry) = parser.entry()? {
        if entry.is_list("node") {
            read_node(parser, entry.offset, builder)?;
            continue;
        }
        match entry.value {
            Some(value) if entry.is("directed") && is_true(value) => direction = Direction::Forward,
            Some(_) => builder.attributes.on_foreign_attribute("graph", entry.key),
            None => parser.skip(&entry)?,
        }
    }
    Ok(direction)
}

/// Reads the contents of a `node [ … ]` list. `offset` is where the node starts, for errors.
fn read_node(
    parser: &mut Parser<'_>,
    offset: usize,
    builder: &mut Builder,
) -> Result<(), ReadError> {
    let mut id = None;
    let mut label = None;
    let mut name = None;
    let mut is_group = false;
    let mut up = None;
    let mut down = None;
    while let Some(entry) = parser.entry()? {
        match entry.value {
            None => parser.skip(&entry)?,
            value if entry.is("id") => id = id.or(value),
            value if entry.is("label") => label = label.or(value),
            value if entry.is("name") => name = name.or(value),
            // Extensions of the Shadow network simulator.
            value if entry.is("host_bandwidth_up") => up = up.or(value),
            value if entry.is("host_bandwidth_down") => down = down.or(value),
            // An extension of the yEd editor.
            Some(value) if entry.is("isGroup") => is_group = is_true(value),
            Some(_) => builder.attributes.on_foreign_attribute("node", entry.key),
        }
    }

    let node =
        builder.declare(id.ok_or_else(|| ReadError::syntax(offset, "the node has no id"))?)?;
    builder.label(node, &without_entities(label.or(name).unwrap_or_default()));
    builder.host(node, up, down);
    if is_group {
        builder.group(node);
    }
    Ok(())
}

fn read_edges(
    parser: &mut Parser<'_>,
    direction: Direction,
    builder: &mut Builder,
) -> Result<(), ReadError> {
    while let Some(edge) = parser.entry()? {
        if !edge.is_list("edge") {
            parser.skip(&edge)?;
            continue;
        }

        let mut source = None;
        let mut target = None;
        let mut link = LinkAttributes { direction, ..LinkAttributes::default() };
        while let Some(entry) = parser.entry()? {
            match entry.value {
                value @ Some(_) if entry.is("source") => source = source.or(value),
                value @ Some(_) if entry.is("target") => target = target.or(value),
                Some(value) => {
                    builder.attributes.on_attribute(&mut link, &Meaning::of(entry.key), value)
                }
                None => {
                    builder.attributes.on_foreign_attribute("list", entry.key);
                    parser.skip(&entry)?;
                }
            }
        }

        let missing = |end| ReadError::syntax(edge.offset, format!("the link has no {end}"));
        let source = builder.node(source.ok_or_else(|| missing("source"))?)?;
        let target = builder.node(target.ok_or_else(|| missing("target"))?)?;
        builder.link((source, target), &link, edge.offset)?;
    }
    Ok(())
}

fn is_true(value: &str) -> bool {
    value == "1" || value.eq_ignore_ascii_case("true")
}

/// A key and its value.
struct Entry<'a> {
    offset: usize,
    key: &'a str,
    /// `None` if the value is a list. The parser is then positioned inside that list.
    value: Option<&'a str>,
}

impl Entry<'_> {
    fn is(&self, key: &str) -> bool {
        self.key.eq_ignore_ascii_case(key)
    }

    fn is_list(&self, key: &str) -> bool {
        self.value.is_none() && self.is(key)
    }
}

/// A pull parser. It stores nothing, so memory does not grow with what is skipped.
#[derive(Clone)]
struct Parser<'a> {
    text: &'a str,
    position: usize,
    /// The number of open lists.
    depth: usize,
}

impl<'a> Parser<'a> {
    /// Returns the next entry of the innermost open list, or leaves that list and returns `None`.
    fn entry(&mut self) -> Result<Option<Entry<'a>>, ReadError> {
        let offset = self.skip_blanks();
        let key = self.word();
        match (key, self.text.as_bytes().get(offset)) {
            ("", Some(b']')) if self.depth > 0 => {
                self.position += 1;
                self.depth -= 1;
                Ok(None)
            }
            ("", None) if self.depth == 0 => Ok(None),
            ("", None) => Err(ReadError::syntax(offset, "unterminated list")),
            ("", Some(_)) => Err(ReadError::syntax(offset, "expected a key")),
            _ => Ok(Some(Entry { offset, key, value: self.value()? })),
        }
    }

    /// Skips the contents of the entry just returned, if it is a list.
    fn skip(&mut self, entry: &Entry<'_>) -> Result<(), ReadError> {
        if entry.value.is_some() {
            return Ok(());
        }
        let list_depth = self.depth;
        while self.depth >= list_depth {
            self.entry()?;
        }
        Ok(())
    }

    /// Consumes a string or a number, or enters a list and returns `None`.
    fn value(&mut self) -> Result<Option<&'a str>, ReadError> {
        let offset = self.skip_blanks();
        match self.text.as_bytes().get(offset) {
            Some(b'[') if self.depth == DEPTH_MAX => Err(Limit::Depth.into()),
            Some(b'[') => {
                self.position += 1;
                self.depth += 1;
                Ok(None)
            }
            Some(b'"') => {
                let (string, _) = self.text[offset + 1..]
                    .split_once('"')
                    .ok_or_else(|| ReadError::syntax(offset, "unterminated string"))?;
                self.position += string.len() + 2;
                Ok(Some(string))
            }
            _ => match self.word() {
                "" => Err(ReadError::syntax(offset, "expected a value")),
                word => Ok(Some(word)),
            },
        }
    }

    /// Consumes a key or a number.
    fn word(&mut self) -> &'a str {
        let rest = &self.text[self.position..];
        let end = rest.find(|c: char| c.is_whitespace() || matches!(c, '[' | ']' | '"'));
        let word = &rest[..end.unwrap_or(rest.len())];
        self.position += word.len();
        word
    }

    /// Skips whitespace and comments, and returns the new position.
    fn skip_blanks(&mut self) -> usize {
        loop {
            let rest = self.text[self.position..].trim_start();
            self.position = self.text.len() - rest.len();
            if !rest.starts_with('#') {
                return self.position;
            }
            self.position += rest.find('\n').unwrap_or(rest.len());
        }
    }
}
