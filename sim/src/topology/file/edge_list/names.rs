//! Recognises common column names in the header of an edge list.
//!
//! Names are compared by their *stem*: the name in lower case, without punctuation and without
//! words such as `node` or `id`.

use crate::topology::file::attribute::{Meaning, Role};

/// Pairs of names for the source and the target, most specific first. They match in any column.
const STRONG_ENDS: [(&[&str], &[&str]); 4] = [
    (&["source", "src"], &["target", "tgt", "dst", "dest", "destination", "sink"]),
    (&["from"], &["to"]),
    (&["origin", "orig"], &["destination", "dest", "target"]),
    (&["sender"], &["receiver", "recipient"]),
];

/// Ambiguous pairs of names. They match only as the first two columns, or when combined with one of
/// [`NODE_WORDS`], as in `node_1`.
const WEAK_ENDS: [[&str; 2]; 12] = [
    ["1", "2"],
    ["0", "1"],
    ["a", "b"],
    ["a", "z"],
    ["u", "v"],
    ["i", "j"],
    ["v1", "v2"],
    ["x1", "x2"],
    ["start", "end"],
    ["tail", "head"],
    ["parent", "child"],
    ["left", "right"],
];

/// Words that may surround those names, as in `FromNodeId`.
const NODE_WORDS: [&str; 14] = [
    "node", "vertex", "id", "name", "label", "index", "host", "peer", "router", "site", "user",
    "endpoint", "ip", "city",
];

/// Columns that number the rows, in lower case and without punctuation. pandas leaves the name of
/// its index column empty, or calls it `Unnamed: 0`.
const ROW_NUMBERS: [&str; 14] = [
    "", "unnamed0", "id", "index", "idx", "no", "nr", "row", "edge", "edgeid", "eid", "link",
    "linkid", "key",
];

/// Columns that describe a link.
const ATTRIBUTES: [&str; 16] = [
    "weight",
    "value",
    "count",
    "cost",
    "distance",
    "length",
    "label",
    "color",
    "colour",
    "time",
    "timestamp",
    "date",
    "year",
    "comment",
    "note",
    "interaction",
];

/// No column with a longer name is recognised.
const NAME_BYTES_MAX: usize = 64;
/// The maximum number of columns that are searched for the source and the target.
const COLUMNS_MAX: usize = 1024;

/// The columns that a header names as source and target.
pub(super) fn ends<'n>(names: impl Iterator<Item = &'n str>) -> Option<[usize; 2]> {
    let names: Vec<&str> = names.take(COLUMNS_MAX).collect();
    let normalised: Vec<String> = names.iter().copied().map(normalise).collect();
    let stems: Vec<&str> = normalised.iter().map(|name| strip_node_words(name)).collect();

    // Finds a column whose stem is in `wanted`. The shortest name wins, so `source` is preferred to
    // `source_label`.
    let find = |wanted: &[&str]| {
        let matching = (0..stems.len()).filter(|column| wanted.contains(&stems[*column]));
        matching.min_by_key(|column| normalised[*column].len())
    };
    let strong =
        STRONG_ENDS.iter().find_map(|(source, target)| Some([find(source)?, find(target)?]));

    // The first column that is not a row number.
    let first =
        normalised.iter().position(|name| !ROW_NUMBERS.contains(&name.as_str())).unwrap_or(0);
    // Finds a weak pair whose names have the same node word, as in `node_a` and `node_b`.
    let with_node_word = |[source, target]: &[&str; 2]| {
        let ends = [find(&[source])?, find(&[target])?];
        let affixes = [(ends[0], source), (ends[1], target)]
            .map(|(index, it)| normalised[index].replacen(it, "", 1));
        (!affixes[0].is_empty() && affixes[0] == affixes[1]).then_some(ends)
    };

    // Finds a weak pair that has a node word, or that is in the first two columns.
    let weak = |pair @ [source, target]: &[&str; 2]| {
        let ends = [find(&[source])?, find(&[target])?];
        // A row such as `a,b` may just as well be a link. Single letters therefore count only if
        // another column has a known name, and single digits never do.
        let is_plausible = source.len() > 1
            || (!source.starts_with(char::is_numeric)
                && (first > 0 || names.iter().skip(2).any(|name| is_attribute(name))));
        (with_node_word(pair).is_some() || (ends == [first, first + 1] && is_plausible))
            .then_some(ends)
    };

    // A weak pair with a node word in the first two columns beats even a strong pair. In
    // `node1,node2,from,to`, the first pair holds the nodes, and the second holds attributes.
    let leading =
        WEAK_ENDS.iter().filter_map(with_node_word).find(|ends| *ends == [first, first + 1]);
    leading.or(strong).or_else(|| WEAK_ENDS.iter().find_map(weak))
}

/// Whether every name is a known column name. This distinguishes a header from a title that happens
/// to contain `from` and `to`.
pub(super) fn are_all_known<'n>(names: impl Iterator<Item = &'n str> + Clone) -> bool {
    let Some(ends) = ends(names.clone()) else { return false };
    let is_known = |name| is_row_number(name) || is_attribute(name);
    names.enumerate().all(|(column, name)| ends.contains(&column) || is_known(name))
}

/// Whether a header's source column has a name that could also be a node id, such as `node1`.
pub(super) fn could_be_nodes(source: &str) -> bool {
    let normalised = normalise(source);
    !STRONG_ENDS.iter().any(|(names, _)| names.contains(&strip_node_words(&normalised)))
}

/// Whether a column with this name numbers the rows.
pub(super) fn is_row_number(name: &str) -> bool {
    let normalised = normalise(name);
    // A name without letters or digits normalises to the empty string, which is in the list. Accept
    // such a name only if it is ASCII, such as `#`.
    ROW_NUMBERS.contains(&normalised.as_str()) && (!normalised.is_empty() || name.is_ascii())
}

/// Whether a column with this name is unused by default: an index, an id, a label or a weight.
pub(super) fn is_unused(name: &str) -> bool {
    is_row_number(name) || ["weight", "label"].contains(&normalise(name).as_str())
}

/// Whether a column with this name describes a link. A cell such as `latency=1ms` is a value, not a
/// name.
pub(super) fn is_attribute(name: &str) -> bool {
    let is_value = name.contains(['=', '{']);
    !is_value
        && (ATTRIBUTES.contains(&normalise(name).as_str()) || Meaning::of(name).role != Role::Other)
}

/// A name in lower case and without punctuation.
fn normalise(name: &str) -> String {
    let characters = name.chars().take(NAME_BYTES_MAX).filter(|c| c.is_alphanumeric());
    characters.flat_map(char::to_lowercase).collect()
}

/// Strips any [`NODE_WORDS`] from both ends of a normalised name: `fromnodeid` becomes `from`.
fn strip_node_words(mut name: &str) -> &str {
    loop {
        let strip = |word: &&str| name.strip_prefix(word).or(name.strip_suffix(word));
        match NODE_WORDS.iter().find_map(strip) {
            Some(rest) if !rest.is_empty() => name = rest,
            _ => return name,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ends_are_found_by_name() {
        for (header, expected) in [
            ("FromNodeId,ToNodeId", Some([0, 1])),
            ("Id,Source Label,Target,Source", Some([3, 2])),
            ("start,end,src,dst", Some([2, 3])),
            ("weight,node_1,node_2", Some([1, 2])),
            (":START_ID,since,:END_ID", Some([0, 2])),
            (",u,v", Some([1, 2])),
            ("a,b,latency", Some([0, 1])),
            ("a,b,latency=1ms", None),
            ("a,b", None),
            ("1,2,weight", None),
            ("who,whom,start,end", None),
        ] {
            assert_eq!(ends(header.split(',')), expected, "{header}");
        }
    }
}
