//! The XML formats GraphML (<http://graphml.graphdrawing.org/>), GEXF and XGMML.
//!
//! All three have `node` and `edge` elements inside a `graph`, and differ in their attributes:
//!
//! | Format | Declaration | Value |
//! |---|---|---|
//! | GraphML | `<key id attr.name for>` | `<data key>text</data>` |
//! | GEXF | `<attributes class><attribute id title>` | `<attvalue for value>` |
//! | XGMML | none | `<att name value>` |
//!
//! An edge may precede its nodes, so the document is scanned twice.
//!
//! "Attribute" has two meanings here. An *XML attribute* is part of a start tag. The attributes in
//! the table are named values of nodes and edges; a *key* is the id under which one is declared.

use std::collections::BTreeMap;

use super::attribute::{Direction, LinkAttributes, Meaning, Role};
use super::builder::Builder;
use super::error::{GraphError, ImportError, ReadError};
use super::format::FileFormat;
use super::label::{excerpt, label};
use super::limits::{KEYS_MAX, Limit};

mod parser;

use parser::{Element, Parser};

/// Detects the format from the root element.
pub(super) fn format(text: &str) -> Result<FileFormat, ImportError> {
    // On a syntax error, assume GraphML: `read` then reports the error with its line number.
    let Ok(Some(root)) = Parser::new(text).child() else { return Ok(FileFormat::GraphMl) };
    let name = match root.name().to_ascii_lowercase().as_str() {
        "graphml" => return Ok(FileFormat::GraphMl),
        "gexf" => return Ok(FileFormat::Gexf),
        "graph" if matches!(root.attribute("edgedefault"), Ok(Some(_))) => {
            return Ok(FileFormat::GraphMl);
        }
        "graph" => return Ok(FileFormat::Xgmml),
        "svg" => "an SVG image".into(),
        "html" | "table" => "HTML".into(),
        "gxl" => "GXL".into(),
        "rdf" => "RDF".into(),
        "workbook" => "an Excel workbook".into(),
        _ => format!("XML with the root element `{}`", excerpt(root.name())),
    };
    Err(ImportError::Unsupported(name))
}

/// Reads the graph in `text`, with the graphs nested in it.
pub(super) fn read(text: &str, builder: &mut Builder) -> Result<(), ReadError> {
    let mut reader = Reader {
        parser: Parser::new(text),
        pass: Pass::Nodes,
        node_keys: BTreeMap::new(),
        edge_keys: BTreeMap::new(),
        edge_defaults: LinkAttributes::default(),
        builder,
    };
    reader.document()?;
    reader.parser = Parser::new(text);
    reader.pass = Pass::Edges;
    reader.document()
}

#[derive(Clone, Copy, PartialEq)]
enum Pass {
    /// Reads nodes and attribute declarations.
    Nodes,
    /// Reads edges, now that all nodes are known.
    Edges,
}

struct Reader<'a, 'b> {
    parser: Parser<'a>,
    pass: Pass,
    /// The names of the attributes of nodes and graphs, by id.
    node_keys: BTreeMap<String, String>,
    /// The meanings of the attributes of edges, by id.
    edge_keys: BTreeMap<String, Meaning>,
    /// The default values that the declarations of edge attributes specify.
    edge_defaults: LinkAttributes,
    builder: &'b mut Builder,
}

/// The candidates for a node's label, best first: `label`, `name`, and the caption drawn by yEd.
type NodeLabels = [Option<String>; 3];
/// The index of yEd's caption in [`NodeLabels`].
const CAPTION: usize = 2;

impl Reader<'_, '_> {
    /// Makes one pass over the document.
    fn document(&mut self) -> Result<(), ReadError> {
        let missing = || ReadError::syntax(0, "missing `graph` element");
        let root = self.parser.child()?.ok_or_else(missing)?;

        let mut graphs = 0;
        if root.name() == "graph" {
            graphs += 1;
            self.graph(&root, Direction::Undirected)?;
        } else {
            while let Some(child) = self.parser.child()? {
                graphs += usize::from(child.name() == "graph");
                match child.name() {
                    "graph" if graphs == 1 => self.graph(&child, Direction::Undirected)?,
                    "key" if self.pass == Pass::Nodes => {
                        self.declaration(&child, &child.attribute("for")?.unwrap_or("all".into()))?;
                    }
                    _ => self.parser.skip()?,
                }
            }
        }

        if graphs > 1 || self.parser.child()?.is_some() {
            self.builder.object(GraphError::SeveralGraphs);
        }
        if graphs == 0 { Err(missing()) } else { Ok(()) }
    }

    /// Reads an attribute declaration. `domain` is the kind of element that the attribute applies
    /// to, such as `node`, `edge` or `all`.
    fn declaration(&mut self, key: &Element<'_>, domain: &str) -> Result<(), ReadError> {
        if self.node_keys.len().max(self.edge_keys.len()) == KEYS_MAX {
            return Err(Limit::Keys.into());
        }

        let id = key.attribute("id")?.unwrap_or_default();
        let name = key.attribute("attr.name")?.or(key.attribute("title")?);
        let name = name.as_deref().unwrap_or(&id);
        let meaning = matches!(domain, "edge" | "all").then(|| Meaning::of(name));

        while let Some(child) = self.parser.child()? {
            let value = self.parser.text()?;
            match (child.name(), &meaning) {
                ("default", Some(meaning)) => {
                    self.builder.attributes.on_attribute(&mut self.edge_defaults, meaning, &value);
                }
                ("default", None) => {
                    self.builder.attributes.on_foreign_attribute(&label(domain), name)
                }
                _ => {}
            }
        }

        if domain != "edge" {
            self.node_keys.insert(id.to_string(), label(name));
        }
        self.edge_keys.extend(meaning.map(|meaning| (id.to_string(), meaning)));
        Ok(())
    }

    fn graph(&mut self, graph: &Element<'_>, inherited: Direction) -> Result<(), ReadError> {
        let direction = direction_of(graph, ["edgedefault", "defaultedgetype", "directed"])?;
        self.contents(direction.unwrap_or(inherited))
    }

    /// Reads the children of a graph, or of a wrapper such as GEXF's `nodes`.
    fn contents(&mut self, direction: Direction) -> Result<(), ReadError> {
        while let Some(child) = self.parser.child()? {
            match child.name() {
                "node" => self.node(&child, direction)?,
                "edge" => self.edge(&child, direction)?,
                "graph" => self.graph(&child, direction)?,
                "hyperedge" => return Err(ReadError::unsupported("GraphML with hyperedges")),
                "locator" => return Err(ReadError::unsupported("GraphML with external graphs")),
                "attributes" if self.pass == Pass::Nodes => {
                    let class = child.attribute("class")?.unwrap_or_default();
                    while let Some(key) = self.parser.child()? {
                        self.declaration(&key, &class)?;
                    }
                }
                "data" => {
                    let name = self.node_attribute_name(&child)?;
                    self.builder.attributes.on_foreign_attribute("graph", &name);
                    self.parser.skip()?;
                }
                _ => self.contents(direction)?,
            }
        }
        Ok(())
    }

    fn node(&mut self, element: &Element<'_>, direction: Direction) -> Result<(), ReadError> {
        let node = match self.pass {
            Pass::Nodes => Some(self.builder.declare(&element.required("id")?)?),
            Pass::Edges => None,
        };
        let mut labels = [element.attribute("label")?.map(String::from), None, None];
        let has_graph = self.node_contents(&mut labels, direction)?;
        if let Some(node) = node {
            self.builder.label(node, &labels.into_iter().flatten().next().unwrap_or_default());
            // The yEd editor marks its groups with `yfiles.foldertype`.
            if has_graph || element.attribute("yfiles.foldertype")?.is_some() {
                self.builder.group(node);
            }
        }
        Ok(())
    }

    /// Reads the children of a node. Returns whether it contains a graph.
    fn node_contents(
        &mut self,
        labels: &mut NodeLabels,
        direction: Direction,
    ) -> Result<bool, ReadError> {
        let mut has_graph = false;
        while let Some(child) = self.parser.child()? {
            match child.name() {
                "graph" | "nodes" | "edges" => {
                    has_graph = true;
                    self.graph(&child, direction)?;
                }
                "locator" => return Err(ReadError::unsupported("GraphML with external graphs")),
                "NodeLabel" => {
                    labels[CAPTION] = labels[CAPTION].take().or(Some(self.parser.text()?));
                }
                "data" | "attvalue" | "att" => {
                    let name = self.node_attribute_name(&child)?;
                    let is_name = |wanted: &&str| name.eq_ignore_ascii_case(wanted);
                    if let Some(rank) = ["label", "name"].iter().position(is_name) {
                        labels[rank] = labels[rank].take().or(Some(self.value(&child)?));
                    } else {
                        self.builder.attributes.on_foreign_attribute("node", &name);
                        has_graph |= self.node_contents(labels, direction)?;
                    }
                }
                _ => has_graph |= self.node_contents(labels, direction)?,
            }
        }
        Ok(has_graph)
    }

    fn edge(&mut self, edge: &Element<'_>, inherited: Direction) -> Result<(), ReadError> {
        let direction = direction_of(edge, ["directed", "type"])?.unwrap_or(inherited);
        let mut link = LinkAttributes { direction, ..self.edge_defaults };
        // An edge has two sources of direction: XML attributes, as above, and a declared attribute
        // such as `directed`. The default of the latter applies last, unless the edge has a value
        // of its own.
        let mut default_direction = self.edge_defaults.direction;
        if self.pass == Pass::Nodes {
            // The edge itself is read in the second pass, but a graph nested in it may have nodes.
            return self.edge_contents(&mut link, &mut default_direction, inherited);
        }

        let source = self.builder.node(&edge.required("source")?)?;
        let target = self.builder.node(&edge.required("target")?)?;
        for attribute in edge.attributes() {
            let (name, value) = attribute?;
            if !matches!(name, "source" | "target" | "id") {
                self.builder.attributes.on_attribute(&mut link, &Meaning::of(name), &value);
            }
        }

        self.edge_contents(&mut link, &mut default_direction, inherited)?;
        if link.direction == Direction::Undirected {
            link.direction = default_direction;
        }
        Ok(self.builder.link((source, target), &link, edge.offset)?)
    }

    /// Reads the children of an edge. `default_direction` comes from the attribute declarations,
    /// and is reset to undirected if a child sets the direction itself. Nested graphs get the
    /// direction `inherited`.
    fn edge_contents(
        &mut self,
        link: &mut LinkAttributes,
        default_direction: &mut Direction,
        inherited: Direction,
    ) -> Result<(), ReadError> {
        while let Some(child) = self.parser.child()? {
            match child.name() {
                "graph" => self.graph(&child, inherited)?,
                "attvalues" => self.edge_contents(link, default_direction, inherited)?,
                "data" | "attvalue" | "att" if self.pass == Pass::Edges => {
                    let id = key_id(&child)?;
                    let value = self.value(&child)?;
                    let meaning = self.edge_keys.get(&id).cloned();
                    let meaning = meaning.unwrap_or_else(|| Meaning::of(&id));
                    if matches!(meaning.role, Role::Direction | Role::Type) {
                        *default_direction = Direction::Undirected;
                    }
                    self.builder.attributes.on_attribute(link, &meaning, &value);
                }
                _ => self.parser.skip()?,
            }
        }
        Ok(())
    }

    /// The name of the node or graph attribute that `data` sets.
    fn node_attribute_name(&self, data: &Element<'_>) -> Result<String, ReadError> {
        let id = key_id(data)?;
        Ok(self.node_keys.get(&id).cloned().unwrap_or(id))
    }

    /// Consumes the rest of the `data` element, and returns the value that it sets.
    fn value(&mut self, data: &Element<'_>) -> Result<String, ReadError> {
        let text = self.parser.text()?;
        Ok(data.attribute("value")?.map_or(text, String::from))
    }
}

/// The direction in the first of these XML attributes that `element` has.
fn direction_of<const N: usize>(
    element: &Element<'_>,
    names: [&str; N],
) -> Result<Option<Direction>, ReadError> {
    for name in names {
        match element.attribute(name)?.as_deref().map(str::trim) {
            Some("directed" | "true" | "1") => return Ok(Some(Direction::Forward)),
            Some("undirected" | "mutual" | "false" | "0") => {
                return Ok(Some(Direction::Undirected));
            }
            _ => {}
        }
    }
    Ok(None)
}

/// The id of the attribute that `data` sets. An id without a declaration serves as the name.
fn key_id(data: &Element<'_>) -> Result<String, ReadError> {
    for name in ["key", "for", "name", "id"] {
        if let Some(id) = data.attribute(name)? {
            return Ok(id.into());
        }
    }
    Ok(String::new())
}
