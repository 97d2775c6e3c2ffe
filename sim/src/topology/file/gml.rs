//! GML, the Graph Modelling Language: keys, each with a number, a text in quotes, or a list of keys.
//!
//! ```text
//! graph [
//!   node [ id 0 label "Vienna" ]
//!   node [ id 1 label "Graz" ]
//!   edge [ source 0 target 1 latency "4 ms" ]
//! ]
//! ```

use super::{Found, Traits, Wrong, without_entities};

/// Lists within lists; a graph needs three, and its pictures some more.
const DEPTH_MAX: usize = 32;

/// A key and its value, and where the key stands.
type Entry<'a> = (usize, &'a str, Value<'a>);

#[derive(Debug)]
enum Value<'a> {
    Text(&'a str),
    List(Vec<Entry<'a>>),
}

/// Reads a text.
pub(super) fn read(text: &str, found: &mut Found) -> Result<(), Wrong> {
    let entries = Reader { text, at: 0 }.list(0)?;
    let graph = entries.iter().find_map(|(_, key, value)| match value {
        Value::List(entries) if key.eq_ignore_ascii_case("graph") => Some(entries),
        _ => None,
    });
    let graph = graph.ok_or_else(|| Wrong::new(0, "missing `graph [ … ]`"))?;
    let is_directed = value(graph, "directed") == Some("1");
    // Nodes may stand behind the links that name them, and have a place by their own order.
    for (at, entries) in lists(graph, "node") {
        let id = value(entries, "id").ok_or_else(|| Wrong::new(at, "the node has no id"))?;
        let node = found.node(id);
        let label = value(entries, "label").or_else(|| value(entries, "name"));
        found.label(node, &without_entities(label.unwrap_or_default()));
    }
    for (at, entries) in lists(graph, "edge") {
        let end = |key| {
            value(entries, key).ok_or_else(|| Wrong::new(at, format!("the link has no {key}")))
        };
        let ends = (found.node(end("source")?), found.node(end("target")?));
        let mut traits = Traits::default();
        for (_, key, value) in entries {
            if let Value::Text(value) = value {
                traits.note(key, value);
            }
        }
        found.link(ends, is_directed, traits);
    }
    Ok(())
}

fn value<'a>(entries: &[Entry<'a>], wanted: &str) -> Option<&'a str> {
    entries.iter().find_map(|(_, key, value)| match value {
        Value::Text(text) if key.eq_ignore_ascii_case(wanted) => Some(*text),
        _ => None,
    })
}

fn lists<'e, 'a>(
    entries: &'e [Entry<'a>],
    wanted: &'e str,
) -> impl Iterator<Item = (usize, &'e [Entry<'a>])> {
    entries.iter().filter_map(move |(at, key, value)| match value {
        Value::List(entries) if key.eq_ignore_ascii_case(wanted) => Some((*at, &entries[..])),
        _ => None,
    })
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Reader<'a> {
    /// Reads keys and values up to the end of the list, or of the text where there is no list around them.
    fn list(&mut self, depth: usize) -> Result<Vec<Entry<'a>>, Wrong> {
        let mut entries = Vec::new();
        loop {
            let start = self.skip();
            let key = self.word();
            match (key, self.text.as_bytes().get(self.at)) {
                ("", Some(b']')) if depth > 0 => {
                    self.at += 1;
                    return Ok(entries);
                }
                ("", None) if depth == 0 => return Ok(entries),
                ("", None) => return Err(Wrong::new(start, "unterminated list")),
                ("", Some(_)) => return Err(Wrong::new(start, "expected a key")),
                _ => {}
            }
            self.skip();
            let value = self.value(depth)?;
            entries.push((start, key, value));
        }
    }

    fn value(&mut self, depth: usize) -> Result<Value<'a>, Wrong> {
        let start = self.at;
        match self.text.as_bytes().get(start) {
            Some(b'[') if depth >= DEPTH_MAX => {
                Err(Wrong::new(start, "lists are nested too deeply"))
            }
            Some(b'[') => {
                self.at += 1;
                Ok(Value::List(self.list(depth + 1)?))
            }
            Some(b'"') => {
                let inner = &self.text[start + 1..];
                let end =
                    inner.find('"').ok_or_else(|| Wrong::new(start, "unterminated string"))?;
                self.at = start + end + 2;
                Ok(Value::Text(&inner[..end]))
            }
            _ => match self.word() {
                "" => Err(Wrong::new(start, "expected a value")),
                word => Ok(Value::Text(word)),
            },
        }
    }

    /// A key or a number: whatever stands without a space.
    fn word(&mut self) -> &'a str {
        let rest = &self.text[self.at..];
        let end = rest.find(|c: char| c.is_whitespace() || "[]\"".contains(c));
        let word = &rest[..end.unwrap_or(rest.len())];
        self.at += word.len();
        word
    }

    /// Goes on to what is neither space nor comment, and says where that is.
    fn skip(&mut self) -> usize {
        loop {
            let rest = self.text[self.at..].trim_start();
            self.at = self.text.len() - rest.len();
            if !rest.starts_with('#') {
                return self.at;
            }
            self.at += rest.find('\n').unwrap_or(rest.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wrong(text: &str) -> (usize, String) {
        let Wrong { at, what } = read(text, &mut Found::default()).unwrap_err();
        (at, what)
    }

    #[test]
    fn nodes_links_and_traits_are_found() {
        let text = "Creator \"x [\"\r\n# a comment ]\r\nGraph\r\n[ directed 0\r\n\
                    node [ id 7 label \"M&#252;nchen\" graphics [ x 1.5e3 ] ] node [ id 3 ]\r\n\
                    edge [ source 3 target 7 packet_loss 0.5 ] ]\r\n";
        let mut found = Found::default();
        read(text, &mut found).unwrap();
        assert_eq!(found.nodes, [("7".into(), Some("München".into())), ("3".into(), None)]);
        assert_eq!((found.links.len(), found.links[0].0, found.directed), (1, (1, 0), 0));
        assert_eq!(found.links[0].1.applied().unwrap().loss, 0.5);
    }

    #[test]
    fn what_is_wrong_is_said_with_its_place() {
        assert_eq!(wrong("graph [ node [ label \"a\" ] ]"), (8, "the node has no id".into()));
        assert_eq!(wrong("graph [ edge [ source 1 ] ]"), (8, "the link has no target".into()));
        assert_eq!(wrong("graph [ node [ id 1 ]").1, "unterminated list");
        assert_eq!(wrong("graph [ node [ id \"1 ] ]"), (18, "unterminated string".into()));
        assert_eq!(wrong("graph [ node ] ]"), (13, "expected a value".into()));
        assert_eq!(wrong("graph [ ] ]"), (10, "expected a key".into()));
        assert_eq!(wrong("graph 1").1, "missing `graph [ … ]`");
        assert_eq!(wrong(&"a [ ".repeat(100_000)).1, "lists are nested too deeply");
    }
}
