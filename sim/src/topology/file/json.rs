//! Node-link JSON, as written by networkx and used by D3.
//!
//! ```text
//! {"nodes": [{"id": "a"}, {"id": "b"}], "links": [{"source": "a", "target": "b"}]}
//! ```
//!
//! `links` may be called `edges`. If nodes have no `id`, links refer to them by name or position.
//! The options may name other keys than `source` and `target`, as graph dumps of Bitcoin's
//! Lightning Network require.
//!
//! Keys may come in any order, so the document is scanned twice and never held as a tree.

use std::borrow::Cow;

use serde::de::DeserializeSeed;

use super::attribute::{Direction, LinkAttributes, Meaning, Role};
use super::builder::Builder;
use super::error::ReadError;
use super::label::same_name;
use super::limits::{Limit, NODES_MAX};

mod events;

use events::{Event, Events};

/// The keys of a link's nodes, unless the options name others.
const ENDS: [&str; 2] = ["source", "target"];

// Indices into `Item::fields`.
const NODE_ID: usize = 0;
const NODE_LABEL: usize = 1;
const LINK_SOURCE: usize = 0;
const LINK_TARGET: usize = 1;

/// Events have no offsets. In a syntax error, [`scan`] replaces this with the real one.
const UNKNOWN_OFFSET: usize = 0;

/// Reads the graph in `text`. `keys` replace `source` and `target`, and are in lower case.
pub(super) fn read(
    text: &str,
    keys: Option<[&str; 2]>,
    builder: &mut Builder,
) -> Result<(), ReadError> {
    if text.trim_start().starts_with('[') {
        return Err(not_node_link("a JSON array"));
    }
    let mut reader = Reader { builder, keys, document: Document::default(), item: Item::default() };
    scan(text, |path, event| reader.on_first_pass(path, event))?;
    if !reader.document.has_links {
        return Err(not_node_link(reader.document.other_format.unwrap_or("JSON")));
    }
    scan(text, |path, event| reader.on_second_pass(path, event))
}

fn not_node_link(what: &str) -> ReadError {
    ReadError::unsupported(format!("{what} without the lists `nodes` and `links`"))
}

/// Passes each event to `on_event`, with the keys of the enclosing objects. An element of a list
/// has the key `[]`. If `on_event` returns a syntax error, its offset is replaced with that of the
/// current line.
fn scan<'a>(
    text: &'a str,
    mut on_event: impl FnMut(&[Cow<'a, str>], Event<'a>) -> Result<(), ReadError>,
) -> Result<(), ReadError> {
    let mut deserializer = serde_json::Deserializer::from_str(text);
    let mut events = Events { path: Vec::new(), on_event: &mut on_event, error: None };
    let Err(error) = (&mut events).deserialize(&mut deserializer) else {
        // Text after the first value suggests one value per line.
        return deserializer.end().map_err(|_| not_node_link("JSON Lines"));
    };
    // The offset of the start of the line at which parsing stopped.
    let offset =
        text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum();
    Err(match events.error {
        Some(ReadError::Syntax { what, .. }) => ReadError::syntax(offset, what),
        Some(other) => other,
        None => ReadError::syntax(offset, error.to_string().split(" at line").next().unwrap_or("")),
    })
}

/// What the first pass learns about the document.
#[derive(Default)]
struct Document {
    has_links: bool,
    direction: Direction,
    /// The name of another JSON graph format, if one of the keys suggests it.
    other_format: Option<&'static str>,
    /// The builder's node index for each element of `nodes`, so that links can refer to nodes by
    /// position. Empty if the nodes have ids.
    positions: Vec<u32>,
    has_ids: bool,
}

/// The node or link that is being read.
#[derive(Default)]
struct Item<'a> {
    /// A node's `id`, `label` and `name`, or a link's `source` and `target`.
    fields: [Option<Cow<'a, str>>; 3],
    /// Whether each field is a JSON number.
    is_number: [bool; 3],
    link: LinkAttributes,
}

impl<'a> Item<'a> {
    /// Sets `fields[field]`. `path` is the position of `value` within the field. If the field is a
    /// list, which is how networkx writes a tuple, its elements are joined with commas.
    fn set(&mut self, field: usize, path: &[Cow<'a, str>], value: Cow<'a, str>, is_number: bool) {
        match (&mut self.fields[field], path) {
            (slot, []) => {
                *slot = Some(value);
                self.is_number[field] = is_number;
            }
            (slot @ None, [key, ..]) if key == "[]" => *slot = Some(value),
            (Some(start), [key, ..]) if key == "[]" => start.to_mut().extend([", ", &value]),
            _ => {}
        }
    }
}

struct Reader<'a, 'b> {
    builder: &'b mut Builder,
    keys: Option<[&'b str; 2]>,
    document: Document,
    item: Item<'a>,
}

impl<'a> Reader<'a, '_> {
    /// Reads everything but the links.
    fn on_first_pass(&mut self, path: &[Cow<'a, str>], event: Event<'a>) -> Result<(), ReadError> {
        let Some((key, inner)) = path.split_first() else { return Ok(()) };
        match (key.as_ref(), inner, event) {
            ("links" | "edges", [], Event::EndOfList) => self.document.has_links = true,
            ("adjacency", [], _) => self.document.other_format = Some("adjacency JSON"),
            ("elements", [], _) => self.document.other_format = Some("Cytoscape JSON"),
            ("children", [], _) => self.document.other_format = Some("tree JSON"),
            ("directed", [], Event::Value { text, .. }) if text == "true" || text == "1" => {
                self.document.direction = Direction::Forward;
            }
            ("graph", [name], _) => self.builder.attributes.on_foreign_attribute("graph", name),
            // A node may be given by its id alone, as in `"nodes": ["a", "b"]`.
            ("nodes", [list], Event::Value { text, .. }) if list == "[]" => {
                self.item.fields[NODE_ID] = Some(text);
                self.end_node()?;
            }
            ("nodes", [list], Event::EndOfObject) if list == "[]" => self.end_node()?,
            ("nodes", [list, name, rest @ ..], Event::Value { text, is_number })
                if list == "[]" =>
            {
                let field = match name.as_ref() {
                    // The nodes of a Lightning graph.
                    "pub_key" if self.keys.is_some() => Some(NODE_ID),
                    "alias" if self.keys.is_some() => Some(NODE_LABEL),
                    name => ["id", "label", "name"].iter().position(|field| name == *field),
                };
                match field {
                    Some(field) => self.item.set(field, rest, text, is_number),
                    None => self
                        .builder
                        .attributes
                        .on_foreign_attribute("node", rest.last().unwrap_or(name)),
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Declares the node that has just been read. It is identified by its `id`, or else by its
    /// `name`, or else by its position in the list.
    fn end_node(&mut self) -> Result<(), ReadError> {
        let [id, label, name] = std::mem::take(&mut self.item).fields;
        let Document { positions, has_ids, .. } = &mut self.document;
        if positions.len() == NODES_MAX {
            return Err(Limit::Nodes.into());
        }

        *has_ids |= id.is_some();
        // `positions` holds the earlier nodes that had no id.
        if *has_ids && (id.is_none() || !positions.is_empty()) {
            return Err(ReadError::syntax(
                UNKNOWN_OFFSET,
                "some nodes have an `id` and others do not",
            ));
        }

        let position = || positions.len().to_string().into();
        let node = self.builder.declare(&id.or(name.clone()).unwrap_or_else(position))?;
        if !*has_ids {
            positions.push(node);
        }
        self.builder.label(node, &label.or(name).unwrap_or_default());
        Ok(())
    }

    /// Reads the links.
    fn on_second_pass(&mut self, path: &[Cow<'a, str>], event: Event<'a>) -> Result<(), ReadError> {
        let [key, list, inner @ ..] = path else { return Ok(()) };
        if !matches!(key.as_ref(), "links" | "edges") || list != "[]" {
            return Ok(());
        }

        match (inner, event) {
            ([], Event::EndOfObject) => self.end_link()?,
            ([], _) => {
                return Err(ReadError::syntax(
                    UNKNOWN_OFFSET,
                    "expected a link with source and target",
                ));
            }
            ([name, rest @ ..], Event::Value { text, is_number }) => {
                let field = match self.keys {
                    Some(keys) => keys.iter().position(|key| same_name(name, key)),
                    None => ENDS.iter().position(|key| name == key),
                };
                match field {
                    Some(field) => self.item.set(field, rest, text, is_number),
                    None => self.on_link_attribute(name, rest, &text),
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Reads a value at the path `rest` within the attribute `name`. Some libraries nest attributes
    /// under a key such as `data`.
    fn on_link_attribute(&mut self, name: &str, rest: &[Cow<'a, str>], text: &str) {
        match (Meaning::of(name), rest.last()) {
            (meaning, None) => {
                self.builder.attributes.on_attribute(&mut self.item.link, &meaning, text);
            }
            (Meaning { role: Role::Other, .. }, Some(last)) => {
                self.builder.attributes.on_attribute(&mut self.item.link, &Meaning::of(last), text);
            }
            (_, Some(_)) => self.builder.attributes.on_foreign_attribute("list or object", name),
        }
    }

    fn end_link(&mut self) -> Result<(), ReadError> {
        let ends = (self.endpoint(LINK_SOURCE)?, self.endpoint(LINK_TARGET)?);
        let mut link = std::mem::take(&mut self.item).link;
        if self.document.direction == Direction::Forward {
            link.direction = Direction::Forward;
        }
        Ok(self.builder.link(ends, &link, UNKNOWN_OFFSET)?)
    }

    /// Resolves the link's source or target to a node.
    fn endpoint(&mut self, field: usize) -> Result<u32, ReadError> {
        let name = self.keys.unwrap_or(ENDS)[field];
        let error = |what| ReadError::syntax(UNKNOWN_OFFSET, format!("the link has {what} {name}"));
        let id = self.item.fields[field].as_deref().ok_or_else(|| error("no"))?;
        let positions = &self.document.positions;
        // If the nodes have no ids, a number is a position in `nodes`, and a string is a name.
        let node = match id {
            _ if positions.is_empty() => Some(self.builder.node(id)?),
            _ if self.item.is_number[field] => {
                id.parse().ok().and_then(|position: usize| positions.get(position).copied())
            }
            _ if self.builder.contains(id) => Some(self.builder.node(id)?),
            _ => None,
        };
        node.ok_or_else(|| error("an unknown"))
    }
}
