//! DOT, Graphviz' language, as far as it says which nodes are linked: ours is read back, and that of others.
//!
//! petgraph's own parser is under a licence that this program cannot take over.

use super::{Found, Traits, Wrong, without_entities};

/// Groups within groups.
const DEPTH_MAX: usize = 32;

/// Reads a text.
pub(super) fn read(text: &str, found: &mut Found) -> Result<(), Wrong> {
    let mut reader = Reader { text, at: 0, next: Token::End, next_at: 0, found };
    reader.go_on()?;
    // `strict`, `graph` or `digraph`, and a name.
    while reader.name().is_some() {
        reader.go_on()?;
    }
    reader.expect('{')?;
    reader.statements(Traits::default(), 0)?;
    reader.expect('}')
}

#[derive(Clone, Debug, PartialEq)]
enum Token<'a> {
    /// A name or a number as it stands, which may be a word of the language.
    Bare(&'a str),
    /// What stood in quotes.
    Quoted(String),
    /// HTML.
    Html,
    /// `--`, or `->` where it has a direction.
    Link {
        is_directed: bool,
    },
    Sign(char),
    End,
}

/// What stands at an end of a link.
enum End {
    Node(String),
    /// All nodes of a group.
    Group(Vec<u32>),
}

struct Reader<'a, 'f> {
    text: &'a str,
    at: usize,
    /// The token that comes next, and where it stands.
    next: Token<'a>,
    next_at: usize,
    found: &'f mut Found,
}

impl Reader<'_, '_> {
    /// Reads up to the end of a group. Says which nodes were named there.
    fn statements(&mut self, mut traits: Traits, depth: usize) -> Result<Vec<u32>, Wrong> {
        let mut named = Vec::new();
        while !matches!(self.next, Token::Sign('}') | Token::End) {
            let word = if let Token::Bare(word) = self.next {
                word.to_ascii_lowercase()
            } else {
                String::new()
            };
            match word.as_str() {
                "graph" | "node" | "edge" => {
                    self.go_on()?;
                    let attributes = self.attributes()?;
                    if word == "edge" {
                        attributes.iter().for_each(|(name, value)| traits.note(name, value));
                    }
                }
                _ if self.next == Token::Sign(';') => self.go_on()?,
                _ => named.append(&mut self.links(traits, depth)?),
            }
        }
        Ok(named)
    }

    /// A node, or a chain of links, with what is said of them; or a setting such as `rankdir=LR`.
    fn links(&mut self, mut traits: Traits, depth: usize) -> Result<Vec<u32>, Wrong> {
        let first = self.end(traits, depth)?;
        if self.next == Token::Sign('=') {
            self.go_on()?;
            self.go_on()?;
            return Ok(Vec::new());
        }
        let is_single = matches!(first, End::Node(_));
        let mut ends = vec![self.places(first)];
        let mut directed = Vec::new();
        while let Token::Link { is_directed } = self.next {
            self.go_on()?;
            directed.push(is_directed);
            let end = self.end(traits, depth)?;
            ends.push(self.places(end));
        }
        let attributes = self.attributes()?;
        attributes.iter().for_each(|(name, value)| traits.note(name, value));
        for (pair, is_directed) in ends.windows(2).zip(&directed) {
            for a in &pair[0] {
                for b in &pair[1] {
                    // Groups may name more links than there can be.
                    if self.found.too_many {
                        return Ok(Vec::new());
                    }
                    self.found.link((*a, *b), *is_directed, traits);
                }
            }
        }
        let label = attributes.iter().find(|(name, _)| name == "label" || name == "xlabel");
        if let (Some((_, label)), true, []) = (label, is_single, &directed[..]) {
            self.found.label(ends[0][0], &without_entities(label));
        }
        Ok(ends.concat())
    }

    fn end(&mut self, traits: Traits, depth: usize) -> Result<End, Wrong> {
        if matches!(self.next, Token::Bare(word) if word.eq_ignore_ascii_case("subgraph")) {
            self.go_on()?;
            if self.name().is_some() {
                self.go_on()?;
            }
        }
        if self.next == Token::Sign('{') {
            if depth >= DEPTH_MAX {
                return Err(self.wrong("subgraphs are nested too deeply"));
            }
            self.go_on()?;
            let named = self.statements(traits, depth + 1)?;
            self.expect('}')?;
            return Ok(End::Group(named));
        }
        let name = self.name().ok_or_else(|| self.wrong("expected a node"))?;
        self.go_on()?;
        // Where a link begins at its node is of no account: `a:north`, `a:field:north`.
        while self.next == Token::Sign(':') {
            self.go_on()?;
            self.go_on()?;
        }
        Ok(End::Node(name))
    }

    fn places(&mut self, end: End) -> Vec<u32> {
        match end {
            End::Node(name) => vec![self.found.node(&name)],
            End::Group(places) => places,
        }
    }

    /// `[color=red, penwidth=2][label="a"]`, or nothing.
    fn attributes(&mut self) -> Result<Vec<(String, String)>, Wrong> {
        let mut attributes = Vec::new();
        while self.next == Token::Sign('[') {
            self.go_on()?;
            while self.next != Token::Sign(']') {
                let name = self.name().ok_or_else(|| self.wrong("expected an attribute"))?;
                self.go_on()?;
                if self.next == Token::Sign('=') {
                    self.go_on()?;
                    attributes.extend(self.name().map(|value| (name, value)));
                    self.go_on()?;
                }
                if matches!(self.next, Token::Sign(',' | ';')) {
                    self.go_on()?;
                }
            }
            self.go_on()?;
        }
        Ok(attributes)
    }

    /// What comes next, if it is a name.
    fn name(&self) -> Option<String> {
        match &self.next {
            Token::Bare(name) => Some((*name).to_owned()),
            Token::Quoted(name) => Some(name.clone()),
            _ => None,
        }
    }

    fn expect(&mut self, sign: char) -> Result<(), Wrong> {
        if self.next == Token::Sign(sign) {
            self.go_on()
        } else {
            Err(self.wrong(&format!("expected `{sign}`")))
        }
    }

    fn wrong(&self, what: &str) -> Wrong {
        Wrong::new(self.next_at, what)
    }

    /// Goes on to the next token.
    fn go_on(&mut self) -> Result<(), Wrong> {
        self.skip();
        self.next_at = self.at;
        let rest = &self.text[self.at..];
        let is_part = |c: char| c.is_alphanumeric() || c == '_' || c == '.' || !c.is_ascii();
        let (token, length) = match rest.chars().next() {
            None => (Token::End, 0),
            Some('"') => {
                let (text, length) =
                    quoted(rest).ok_or_else(|| self.wrong("unterminated string"))?;
                (Token::Quoted(text), length)
            }
            Some('<') => {
                let length = html(rest).ok_or_else(|| self.wrong("unterminated HTML string"))?;
                (Token::Html, length)
            }
            Some('-') if rest.starts_with("--") => (Token::Link { is_directed: false }, 2),
            Some('-') if rest.starts_with("->") => (Token::Link { is_directed: true }, 2),
            Some(first) if is_part(first) || first == '-' => {
                let end = rest[first.len_utf8()..].find(|c: char| !is_part(c));
                let length = end.map_or(rest.len(), |end| end + first.len_utf8());
                (Token::Bare(&rest[..length]), length)
            }
            Some(sign) => (Token::Sign(sign), sign.len_utf8()),
        };
        self.at += length;
        self.next = token;
        Ok(())
    }

    /// Passes over spaces and comments.
    fn skip(&mut self) {
        loop {
            let rest = self.text[self.at..].trim_start();
            self.at = self.text.len() - rest.len();
            let end = match rest {
                _ if rest.starts_with("//") || rest.starts_with('#') => "\n",
                _ if rest.starts_with("/*") => "*/",
                _ => return,
            };
            self.at += rest.find(end).map_or(rest.len(), |at| at + end.len());
        }
    }
}

/// A text in quotes at the beginning, and how long it is with them.
fn quoted(text: &str) -> Option<(String, usize)> {
    let mut plain = String::new();
    let mut signs = text.char_indices().skip(1);
    while let Some((at, sign)) = signs.next() {
        match sign {
            '"' => return Some((plain, at + 1)),
            '\\' => match signs.next()?.1 {
                // Line ends: in the middle, to the left, to the right; the last is none.
                'n' | 'l' | 'r' => plain.push(' '),
                '\n' => {}
                sign @ ('"' | '\\') => plain.push(sign),
                sign => plain.extend(['\\', sign]),
            },
            sign => plain.push(sign),
        }
    }
    None
}

/// How long HTML at the beginning is, with the brackets around it.
fn html(text: &str) -> Option<usize> {
    let mut open = 0;
    let end = text.bytes().position(|byte| {
        open += i64::from(byte == b'<') - i64::from(byte == b'>');
        open == 0
    });
    end.map(|end| end + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Found {
        let mut found = Found::default();
        read(text, &mut found).unwrap();
        found
    }

    fn links(text: &str) -> String {
        let found = found(text);
        let name = |place: u32| found.nodes[place as usize].0.clone();
        let link = |((a, b), _): &((u32, u32), Traits)| format!("{}-{}", name(*a), name(*b));
        found.links.iter().map(link).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn links_are_found_however_they_are_written() {
        assert_eq!(links("graph { 1 -- 2; 2--3 }"), "1-2 2-3");
        assert_eq!(links("strict graph \"x y\" {\r\n a -- b -- c [color=red]\r\n}"), "a-b b-c");
        assert_eq!(
            links("graph { rankdir=LR; node [shape=box]; a:n:w -- \"b \\\"c\\\"\" }"),
            "a-b \"c\""
        );
        assert_eq!(links("graph { {a b} -- subgraph s { c; d } }"), "a-c a-d b-c b-d");
        assert_eq!(links("/* x */ graph { // y\n# z\n a -- b }"), "a-b");
        assert_eq!(links("graph { label=<<B>x</B> -- y>; a -- -1.5 }"), "a--1.5");
    }

    #[test]
    fn labels_directions_and_traits_are_found() {
        let text = "digraph { edge [latency=\"5 ms\"]; a [label=\"K&ouml;ln \\n1\"]; a -> b; b -> a [packet_loss=0.5] }";
        let found = found(text);
        assert_eq!(found.directed, 2);
        assert_eq!(found.nodes[0].1.as_deref(), Some("K&ouml;ln 1"), "an entity that nobody needs");
        let second = found.links[1].1.applied().unwrap();
        assert_eq!((second.latency.unwrap().as_millis(), second.loss), (5, 0.5));
    }

    #[test]
    fn what_is_wrong_is_said_with_its_place() {
        let wrong = |text: &str| {
            let Wrong { at, what } = read(text, &mut Found::default()).unwrap_err();
            (at, what)
        };
        assert_eq!(wrong("graph { a -- }"), (13, "expected a node".into()));
        assert_eq!(wrong("graph { a -- b"), (14, "expected `}`".into()));
        assert_eq!(wrong("graph { a [=] }"), (11, "expected an attribute".into()));
        assert_eq!(wrong("graph { \"a }"), (8, "unterminated string".into()));
        assert_eq!(wrong("graph a -- b"), (8, "expected `{`".into()));
        assert_eq!(
            wrong(&format!("graph {}", "{".repeat(100_000))).1,
            "subgraphs are nested too deeply"
        );
    }
}
