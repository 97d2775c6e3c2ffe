//! Edge lists: two nodes a line, with spaces, tabs, commas, semicolons or bars between them.
//!
//! Lines that begin with `#`, `%` or `//` are comments; one of SNAP's says whether links have a direction. What
//! stands behind the two nodes is a trait of the link (`latency=10ms`), or passed over, as weights and dates are.

use super::{Found, Traits, Wrong};

/// What a table of links may call its first two columns.
const HEADINGS: [(&str, &str); 5] = [
    ("source", "target"),
    ("from", "to"),
    ("src", "dst"),
    ("node1", "node2"),
    ("fromnodeid", "tonodeid"),
];

/// Reads a text.
pub(super) fn read(text: &str, found: &mut Found) -> Result<(), Wrong> {
    let mut at = 0;
    let mut is_directed = false;
    let mut is_first = true;
    for whole in text.split_inclusive('\n') {
        let start = at;
        at += whole.len();
        let line = whole.trim();
        if let Some(comment) = line.strip_prefix(['#', '%']) {
            is_directed |= comment.trim_start().to_lowercase().starts_with("directed graph");
            continue;
        }
        if line.is_empty() || line.starts_with("//") {
            continue;
        }
        let words = words(line);
        let (from, to, others) = match &words[..] {
            [from, to, others @ ..] if !from.is_empty() && !to.is_empty() => (from, to, others),
            _ => return Err(Wrong::new(start, format!("expected two nodes, found `{line}`"))),
        };
        let heading = (from.to_lowercase(), to.to_lowercase());
        if std::mem::take(&mut is_first) && HEADINGS.contains(&(&heading.0, &heading.1)) {
            continue;
        }
        let mut traits = Traits::default();
        for (name, value) in others.iter().filter_map(|word| word.split_once('=')) {
            traits.note(name, value);
        }
        let ends = (found.node(from), found.node(to));
        found.link(ends, is_directed, traits);
    }
    Ok(())
}

/// The columns of a line: names may hold spaces where something else stands between them.
fn words(line: &str) -> Vec<&str> {
    match ['\t', ',', ';', '|'].into_iter().find(|sign| line.contains(*sign)) {
        Some(sign) => line.split(sign).map(|word| word.trim().trim_matches('"')).collect(),
        None => line.split_whitespace().collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn links(text: &str) -> Vec<(String, String)> {
        let mut found = Found::default();
        read(text, &mut found).unwrap();
        let name = |place: u32| found.nodes[place as usize].0.clone();
        found.links.iter().map(|((a, b), _)| (name(*a), name(*b))).collect()
    }

    #[test]
    fn columns_are_set_apart_in_many_ways() {
        for line in ["a b", " a\t b \r", "a,b,3", "\"a\";\"b\"", "a|b|-1", "a  b  {'weight': 3}"] {
            assert_eq!(links(line), [("a".to_owned(), "b".to_owned())], "{line:?}");
        }
        let text = "# c\n% c\n\n// c\nFromNodeId\tToNodeId\nNew York, Rio\nsource target\n";
        assert_eq!(links(text).len(), 2, "only the first line may be a heading");
        assert_eq!(links(text)[0].0, "New York");
    }

    #[test]
    fn a_comment_says_that_links_have_a_direction() {
        for (comment, directed) in [("Directed graph: x", 2), ("Undirected graph: x", 0)] {
            let mut found = Found::default();
            read(&format!("# {comment}\n1 2\n2 3\n"), &mut found).unwrap();
            assert_eq!(found.directed, directed, "{comment}");
        }
    }

    #[test]
    fn a_line_that_names_one_node_is_refused_where_it_stands() {
        let text = "1 2\n3\n";
        let Wrong { at, what } = read(text, &mut Found::default()).unwrap_err();
        assert_eq!((at, what.as_str()), (4, "expected two nodes, found `3`"));
    }
}
