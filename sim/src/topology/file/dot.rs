//! The Graphviz DOT language (<https://graphviz.org/doc/info/lang.html>), plus the node lists that
//! Graphviz accepts beyond that grammar, as in `a -- b, c`.
//!
//! petgraph's DOT parser has a licence that this project cannot use.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::rc::Rc;

use indexmap::IndexSet;

use super::attribute::{Direction, LinkAttributes, Meaning};
use super::builder::Builder;
use super::error::{GraphError, ReadError};
use super::label::without_entities;
use super::limits::{DEPTH_MAX, Limit, SUBGRAPH_ENTRIES_MAX, SUBGRAPHS_MAX};
use super::link_traits::Properties;
use crate::topology::LINKS_MAX;

mod lexer;

use lexer::{Lexer, Token};

/// The maximum number of tokens before the opening brace. The grammar needs three, but names such
/// as `my-net` are often left unquoted.
const HEADER_TOKENS_MAX: usize = 8;

/// Whether `text` starts like a DOT graph.
pub(super) fn is_dot(text: &str) -> bool {
    let Ok(mut lexer) = Lexer::new(text) else { return false };
    if !["strict", "graph", "digraph"].iter().any(|keyword| lexer.is_keyword(keyword)) {
        return false;
    }
    if skip_header(&mut lexer).is_err() || lexer.token != Token::Symbol('{') {
        // The header is malformed. If its line ends in a brace, assume DOT anyway, so that `read`
        // reports the syntax error.
        return text.lines().next().is_some_and(|line| line.trim_end().ends_with('{'));
    }
    // A networkx edge list whose first node is called `graph` starts like DOT too, as in `graph
    // theory {'weight': 1}` or `graph theory {}`. Assume such a list if a single quote follows the
    // brace, or if the braces are empty and more text follows them.
    let rest = lexer.rest();
    !rest.starts_with('\'') && rest.strip_prefix('}').is_none_or(|rest| rest.trim().is_empty())
}

/// Reads the graph in `text`.
pub(super) fn read(text: &str, builder: &mut Builder) -> Result<(), ReadError> {
    builder.check_room(count_edge_operators(text))?;
    let mut lexer = Lexer::new(text)?;
    skip_header(&mut lexer)?;
    lexer.expect('{')?;
    let mut parser = Parser { lexer, builder, pending_links: 0, entries: 0, subgraphs: 0 };
    parser.statements(&mut Scope::default(), EdgeAttributes::default(), 0)?;
    if parser.lexer.token != Token::Symbol('}') {
        return Err(parser.lexer.error("expected `}`"));
    }
    let is_blank = |rest| Lexer::new(rest).is_ok_and(|lexer| lexer.token == Token::End);
    if !is_blank(parser.lexer.rest().trim_start_matches(';')) {
        builder.object(GraphError::SeveralGraphs);
    }
    Ok(())
}

/// Counts `--` and `->`, to reject an oversized graph before parsing it. For speed, occurrences in
/// strings and comments count too.
fn count_edge_operators(text: &str) -> u64 {
    // The byte before the operator must not be `-`, so that a run of hyphens counts once.
    let is_operator =
        |bytes: &&[u8; 3]| matches!(bytes, [before, b'-', b'-' | b'>'] if *before != b'-');
    text.as_bytes().array_windows().filter(is_operator).take(LINKS_MAX as usize + 1).count() as u64
}

/// Skips the keywords and the graph's name before the opening brace.
fn skip_header(lexer: &mut Lexer<'_>) -> Result<(), ReadError> {
    (0..HEADER_TOKENS_MAX).try_for_each(|_| lexer.id().map(drop))
}

/// The graph or a subgraph. Repeating a subgraph's name within the same parent reopens it.
#[derive(Default)]
struct Scope<'a> {
    /// The nodes of a subgraph. Shared with the edge statement that has it as an operand.
    members: Rc<IndexSet<u32>>,
    /// The attributes set by this scope's own `edge [...]` statements.
    defaults: EdgeAttributes,
    subgraphs: BTreeMap<Cow<'a, str>, Box<Scope<'a>>>,
}

/// The edge attributes that the import uses.
#[derive(Clone, Copy, Default)]
struct EdgeAttributes {
    properties: Properties,
    /// The direction that `dir` or the like sets, whatever the edge operator.
    direction: Option<Direction>,
}

impl EdgeAttributes {
    /// Fills in unset attributes from `defaults`.
    fn or(mut self, defaults: Self) -> Self {
        self.properties.fill(&defaults.properties);
        Self { direction: self.direction.or(defaults.direction), ..self }
    }
}

/// One side of an edge operator.
enum Operand {
    Node(u32),
    List(Vec<u32>),
    Subgraph(Rc<IndexSet<u32>>),
}

impl Operand {
    fn len(&self) -> usize {
        match self {
            Self::Node(_) => 1,
            Self::List(nodes) => nodes.len(),
            Self::Subgraph(nodes) => nodes.len(),
        }
    }

    fn nodes(&self) -> impl Iterator<Item = u32> {
        (0..self.len()).map(move |index| match self {
            Self::Node(node) => *node,
            Self::List(nodes) => nodes[index],
            Self::Subgraph(nodes) => nodes[index],
        })
    }
}

struct Parser<'a, 'b> {
    lexer: Lexer<'a>,
    builder: &'b mut Builder,
    /// The number of links parsed but not yet added, because their attributes come at the end of
    /// the statement.
    pending_links: u64,
    /// The total size of all subgraphs and node lists so far.
    entries: usize,
    /// The number of named subgraphs.
    subgraphs: usize,
}

impl<'a> Parser<'a, '_> {
    /// Reads up to the closing brace. `inherited` holds the edge defaults of the outer scopes.
    fn statements(
        &mut self,
        scope: &mut Scope<'a>,
        inherited: EdgeAttributes,
        depth: usize,
    ) -> Result<(), ReadError> {
        while !matches!(self.lexer.token, Token::Symbol('}') | Token::End) {
            if self.lexer.is_keyword("edge") {
                self.lexer.advance()?;
                scope.defaults = self.edge_attributes()?.or(scope.defaults);
            } else if let Some(owner) =
                ["node", "graph"].into_iter().find(|keyword| self.lexer.is_keyword(keyword))
            {
                self.lexer.advance()?;
                self.attributes(|builder, name, _| {
                    builder.attributes.on_foreign_attribute(owner, name)
                })?;
            } else if !self.lexer.eat(';')? {
                self.statement(scope, scope.defaults.or(inherited), depth)?;
            }
        }
        Ok(())
    }

    /// Reads a node statement, an edge statement, a subgraph or an assignment. In an edge statement
    /// such as `{a b} -- c -- d`, each node of one operand is linked to each node of the next.
    fn statement(
        &mut self,
        scope: &mut Scope<'a>,
        defaults: EdgeAttributes,
        depth: usize,
    ) -> Result<(), ReadError> {
        let mut left = if self.is_at_subgraph() {
            self.subgraph(scope, defaults, depth)?
        } else {
            let id = self.lexer.expect_id("a node")?;
            if self.lexer.eat('=')? {
                self.builder.attributes.on_foreign_attribute("graph", &id);
                return self.lexer.expect_id("a value").map(drop);
            }
            self.node_list(&id, scope, depth)?
        };
        if !matches!(self.lexer.token, Token::Edge { .. }) {
            return self.node_attributes(&left);
        }

        let offset = self.lexer.token_at;
        let mut links = Vec::new();
        while let Token::Edge { is_directed } = self.lexer.token {
            self.lexer.advance()?;
            let right = if self.is_at_subgraph() {
                self.subgraph(scope, defaults, depth)?
            } else {
                let id = self.lexer.expect_id("a node")?;
                self.node_list(&id, scope, depth)?
            };

            self.pending_links += left.len() as u64 * right.len() as u64;
            self.builder.check_room(self.pending_links)?;
            // An empty subgraph adds no links, so the limit on links would not bound this loop.
            if right.len() > 0 {
                for a in left.nodes() {
                    links.extend(right.nodes().map(|b| ((a, b), is_directed)));
                }
            }
            left = right;
        }

        let EdgeAttributes { properties, direction } = self.edge_attributes()?.or(defaults);
        self.pending_links -= links.len() as u64;
        for (ends, is_directed) in links {
            let of_operator = if is_directed { Direction::Forward } else { Direction::Undirected };
            let direction = direction.unwrap_or(of_operator);
            self.builder.link(ends, &LinkAttributes { properties, direction }, offset)?;
        }
        Ok(())
    }

    fn is_at_subgraph(&self) -> bool {
        matches!(self.lexer.token, Token::Symbol('{')) || self.lexer.is_keyword("subgraph")
    }

    /// Reads a subgraph, or reopens the one with the same name in `parent`, and returns its nodes.
    fn subgraph(
        &mut self,
        parent: &mut Scope<'a>,
        inherited: EdgeAttributes,
        depth: usize,
    ) -> Result<Operand, ReadError> {
        if depth == DEPTH_MAX {
            return Err(Limit::Depth.into());
        }

        let mut name = None;
        if self.lexer.is_keyword("subgraph") {
            self.lexer.advance()?;
            name = self.lexer.id()?;
        }
        let known = name.as_ref().and_then(|name| parent.subgraphs.remove(name));
        self.subgraphs += usize::from(name.is_some() && known.is_none());
        if self.subgraphs > SUBGRAPHS_MAX {
            return Err(Limit::Subgraphs.into());
        }

        // Older versions of the grammar refer to an earlier subgraph by its name alone.
        let has_body = known.is_none() || self.lexer.token == Token::Symbol('{');
        let mut scope = known.unwrap_or_default();
        let before = scope.members.len();
        if has_body {
            self.lexer.expect('{')?;
            self.statements(&mut scope, inherited, depth + 1)?;
            self.lexer.expect('}')?;
        }

        // The nodes that the subgraph has just gained belong to its parent too.
        for node in &scope.members[before..] {
            self.add_member(parent, *node, depth)?;
        }

        let members = Rc::clone(&scope.members);
        parent.subgraphs.extend(name.map(|name| (name, scope)));
        Ok(Operand::Subgraph(members))
    }

    /// Reads the rest of a list of nodes, after the caller has consumed the `first` id.
    fn node_list(
        &mut self,
        first: &str,
        scope: &mut Scope<'a>,
        depth: usize,
    ) -> Result<Operand, ReadError> {
        let first = self.node(first, scope, depth)?;
        if !matches!(self.lexer.token, Token::Symbol(',')) {
            return Ok(Operand::Node(first));
        }
        let mut nodes = vec![first];
        while self.lexer.eat(',')? {
            self.count_entry()?;
            let id = self.lexer.expect_id("a node")?;
            nodes.push(self.node(&id, scope, depth)?);
        }
        Ok(Operand::List(nodes))
    }

    /// Adds a node and skips its port, as in `a:field:north`.
    fn node(&mut self, id: &str, scope: &mut Scope<'a>, depth: usize) -> Result<u32, ReadError> {
        while self.lexer.eat(':')? {
            self.lexer.expect_id("a port")?;
        }
        let node = self.builder.node(id)?;
        self.add_member(scope, node, depth)?;
        Ok(node)
    }

    /// Adds a node to a subgraph. The graph itself, at depth 0, needs no list of members.
    fn add_member(&mut self, scope: &mut Scope<'a>, node: u32, depth: usize) -> Result<(), Limit> {
        if depth > 0 && !scope.members.contains(&node) {
            self.count_entry()?;
            Rc::make_mut(&mut scope.members).insert(node);
        }
        Ok(())
    }

    /// Counts one more member of a subgraph or node list against the limit.
    fn count_entry(&mut self) -> Result<(), Limit> {
        self.entries += 1;
        if self.entries > SUBGRAPH_ENTRIES_MAX { Err(Limit::Subgraphs) } else { Ok(()) }
    }

    fn node_attributes(&mut self, operand: &Operand) -> Result<(), ReadError> {
        let mut label = None;
        self.attributes(|builder, name, value| match (name, value) {
            // `\N` is the default label, the node's id.
            ("label" | "xlabel", Token::Quoted(text)) if text != "\\N" => {
                label.get_or_insert_with(|| without_entities(text));
            }
            ("label" | "xlabel", Token::Bare(text)) => {
                label.get_or_insert_with(|| (*text).to_owned());
            }
            _ => builder.attributes.on_foreign_attribute("node", name),
        })?;

        if let (Some(label), Operand::Node(_) | Operand::List(_)) = (label, operand) {
            let label = super::label::label(&label);
            operand.nodes().for_each(|node| self.builder.label(node, &label));
        }
        Ok(())
    }

    fn edge_attributes(&mut self) -> Result<EdgeAttributes, ReadError> {
        let mut link = LinkAttributes::default();
        let mut direction = None;
        self.attributes(|builder, name, value| {
            let value = match value {
                Token::Bare(text) | Token::Html(text) => *text,
                Token::Quoted(text) => text,
                _ => "",
            };
            if name == "dir" {
                direction = Some(match value {
                    "none" | "both" => Direction::Undirected,
                    "forward" => Direction::Forward,
                    _ => Direction::Other,
                });
            } else {
                builder.attributes.on_attribute(&mut link, &Meaning::of(name), value);
            }
        })?;

        // Without `dir`, an attribute such as `directed=true` may make the edge one-way.
        let direction =
            direction.or(Some(link.direction).filter(|it| *it != Direction::Undirected));
        Ok(EdgeAttributes { properties: link.properties, direction })
    }

    /// Reads any number of attribute lists, and passes each name and value to `on_attribute`.
    fn attributes(
        &mut self,
        mut on_attribute: impl FnMut(&mut Builder, &str, &Token<'a>),
    ) -> Result<(), ReadError> {
        while self.lexer.eat('[')? {
            while !self.lexer.eat(']')? {
                let name = self.lexer.expect_id("an attribute")?;
                if self.lexer.eat('=')? {
                    on_attribute(self.builder, &name, &self.lexer.token);
                    self.lexer.expect_id("a value")?;
                }
                if !self.lexer.eat(',')? {
                    self.lexer.eat(';')?;
                }
            }
        }
        Ok(())
    }
}
