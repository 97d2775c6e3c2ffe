//! Recognises files that consist of rows of words but are not edge lists, or not plain ones.
//!
//! Reading such a file as an edge list would silently give the wrong graph. Each check looks
//! for structure that an edge list is unlikely to have by chance.
//!
//! The checks see only the *sample*, the first rows of the file. `is_complete` means that the
//! sample is the whole file. LGL, TGF (Trivial Graph Format), METIS and SIF are graph formats; each
//! is described at its check.
//!
//! A square of at least 3 × 3 numbers counts as a matrix whatever its diagonal, unless its first
//! two columns are integers that form a plausible graph.

use std::collections::{BTreeMap, BTreeSet};

use super::float_as_integer;
use super::line::{has_attributes, is_number};
use super::rows::Row;
use super::sample::{Sample, counts_rows, share_values, values};
use crate::topology::file::attribute::is_missing;
use crate::topology::file::error::MATRIX;
use crate::topology::file::link_traits::parse_latency;

/// A row with at least this many numbers is too wide to be a link with attributes. Such rows count
/// as a square matrix even if the sample is incomplete, so that the number of rows is unknown.
const MATRIX_WIDTH: usize = 16;

/// Relations that Cytoscape's documentation and exports use in SIF.
const SIF_RELATIONS: [&str; 9] = ["pp", "pd", "pr", "rc", "cr", "gl", "pm", "mp", "interacts with"];

/// Names the format that the sample looks like. Its first `skipped` rows are titles or a header.
pub(super) fn format(sample: &Sample<'_>, skipped: usize) -> Option<&'static str> {
    let all = &sample.rows[..];
    let body = &sample.rows[skipped..];
    // A matrix may or may not have a column of row labels.
    let has_matrix = |rows: &[Row<'_>]| {
        let rows = without_notes(rows);
        (0..2).any(|label_columns| is_matrix(rows, label_columns, sample.is_complete))
    };
    // Its size may have been taken for the last title.
    let has_counted_matrix = [all, &all[skipped.saturating_sub(1)..], body]
        .iter()
        .any(|rows| is_counted_matrix(rows, sample.is_complete));

    let first_row: Vec<String> = all[0].cells().map(String::from).collect();
    Some(match () {
        () if is_lgl(all) => "LGL",
        () if is_tgf(all) => "Trivial Graph Format",
        () if sample.is_complete && is_metis(all) => "METIS",
        () if has_counted_matrix => MATRIX,
        () if is_adjacency_list(body) => "an adjacency list",
        () if has_matrix(body) || is_labelled_matrix(&first_row, without_notes(&all[1..])) => {
            MATRIX
        }
        () if skipped == 0 && is_sif(body) => "Cytoscape SIF",
        () => return None,
    })
}

/// The cells that are not `name=value`.
fn plain_cells<'r>(row: &'r Row<'_>) -> impl Iterator<Item = &'r str> {
    row.filled().filter(|cell| !has_attributes(cell))
}

/// Whether the rows are a matrix of numbers, after `label_columns` columns of row labels.
pub(super) fn is_matrix(rows: &[Row<'_>], label_columns: usize, is_complete: bool) -> bool {
    let width = rows.iter().map(Row::width).max().unwrap_or(0).saturating_sub(label_columns);
    let entries = || rows.iter().flat_map(|row| row.cells().skip(label_columns));
    if width < 3 || rows.len() < 3 || !entries().all(|cell| entry_value(cell).is_some()) {
        return false;
    }

    let entry = |row: usize, column: usize| entry_value(rows[row].cell(label_columns + column));
    let size = rows.len().min(width);
    let is_binary = entries().all(|cell| matches!(entry_value(cell), Some(0.0 | 1.0)));
    let has_zero_diagonal = (0..size).all(|index| entry(index, index) == Some(0.0));
    let is_symmetric = || (0..size).all(|a| (0..a).all(|b| entry(a, b) == entry(b, a)));
    let is_square = if is_complete { rows.len() == width } else { width >= MATRIX_WIDTH };
    let has_matrix_pattern = || has_zero_diagonal || (width > 3 && is_symmetric());

    // The clear cases: only zeros and ones, or a square with a zero diagonal or symmetry.
    if (is_binary && label_columns == 0) || (is_square && has_matrix_pattern()) {
        return true;
    }
    if !is_square || rows.len() > width {
        return false;
    }

    // Any other square is a matrix too, unless its first two columns are plausible as links.
    let id = |cell: &str| cell.parse().ok().or_else(|| float_as_integer(cell).map(u64::from));
    let link =
        |row: &Row<'_>| id(row.cell(0)).zip(id(row.cell(1))).map(|(a, b)| [a.min(b), a.max(b)]);
    let Some(links) = rows.iter().map(link).collect::<Option<BTreeSet<_>>>() else { return true };
    let nodes: BTreeSet<u64> = links.iter().flatten().copied().collect();
    // A connected graph has at most one node more than it has links.
    let could_be_connected = nodes.len() <= rows.len() + 1;
    let is_simple = links.len() == rows.len() && links.iter().all(|[a, b]| a != b);

    // A short list of weighted links can be square by chance, even a list with duplicate links or
    // several components. Treat the rows as such a list if their ids are plausible and they lack
    // both marks of a distance matrix: symmetry, and the minimum of each row on the diagonal.
    let has_lowest_diagonal = (0..size).all(|a| (0..size).all(|b| entry(a, a) <= entry(a, b)));
    // A list names at most two nodes per row. A factor of 3 leaves room for unused ids.
    let has_small_ids = nodes.last().is_none_or(|highest| *highest <= 3 * rows.len() as u64);
    let is_small_list = width <= 4
        && (could_be_connected || has_small_ids)
        && !has_lowest_diagonal
        && !is_symmetric();

    let is_edge_list = (is_simple && could_be_connected) || is_small_list;
    !is_edge_list
}

/// Whether the rows are a matrix below its size, a row of ids, or both. Those would pass for links.
fn is_counted_matrix(rows: &[Row<'_>], is_complete: bool) -> bool {
    let rows = without_notes(rows);
    let is_headed = |label_columns: usize, head_rows: usize| {
        let Some((head, body @ [first, ..])) = rows.split_at_checked(head_rows) else {
            return false;
        };
        let size = first.width().saturating_sub(label_columns);
        let is_size = |row: &Row<'_>| row.width() <= 2 && row.cell(0).parse() == Ok(size);
        let is_ids = |row: &Row<'_>| {
            let counts_from =
                |start| (start..).zip(row.cells()).all(|(id, it)| it.parse::<usize>() == Ok(id));
            let is_distinct = row.cells().collect::<BTreeSet<_>>().len() == size;
            is_distinct && (is_size(&head[0]) || counts_from(0) || counts_from(1))
        };

        // Only the clearest matrices count, because the rows above could really be links.
        let is_square = if is_complete { body.len() == size } else { size >= MATRIX_WIDTH };
        let mut diagonal =
            body.iter().zip(label_columns..).take(size).map(|(row, at)| row.cell(at));
        let mut entries = body.iter().flat_map(|row| row.cells().skip(label_columns));
        // Three columns below no size may well be weighted links.
        (size > 3 || is_size(&head[0]))
            && head.iter().all(|row| is_size(row) || is_ids(row))
            && is_square
            && is_matrix(body, label_columns, is_complete)
            && (diagonal.all(|cell| entry_value(cell) == Some(0.0))
                || entries.all(|cell| matches!(entry_value(cell), Some(0.0 | 1.0))))
    };
    (0..2).any(|label_columns| (1..=2).any(|head_rows| is_headed(label_columns, head_rows)))
}

/// The numeric value of a matrix entry, or `None` if the cell cannot be one. A missing value counts
/// as 0, a boolean as 0 or 1, and a latency as its milliseconds.
fn entry_value(cell: &str) -> Option<f64> {
    match cell {
        "-" | "." | "False" | "FALSE" => Some(0.0),
        "True" | "TRUE" => Some(1.0),
        _ if is_missing(cell) => Some(0.0),
        _ => {
            let millis = || Some(parse_latency(cell, "")?.as_secs_f64() * 1e3);
            cell.replace(',', ".").parse().ok().or_else(millis)
        }
    }
}

/// Drops any rows at the end that are only text, such as notes below a table.
fn without_notes<'r, 'a>(rows: &'r [Row<'a>]) -> &'r [Row<'a>] {
    let last = rows.iter().rposition(|row| row.filled().any(|cell| entry_value(cell).is_some()));
    &rows[..last.map_or(rows.len(), |last| last + 1)]
}

/// Whether the rows are a matrix whose row labels repeat the column `names` in the same order.
pub(super) fn is_labelled_matrix(names: &[String], rows: &[Row<'_>]) -> bool {
    let is_entry = |cell: &str| is_number(cell) || entry_value(cell).is_some();
    let matches = |names: &[String]| {
        let is_square = rows.len() == names.len() || names.len() >= MATRIX_WIDTH;
        is_square
            && rows.len() >= 2
            && names.iter().zip(rows).all(|(name, row)| row.cell(0) == name)
    };
    // The corner above the row labels may be empty, have a name, or be left out.
    let has_corner = names.first().is_some_and(|corner| !is_number(corner));
    let is_wider = rows.iter().all(|row| row.width() == names.len() + 1);
    ((has_corner && matches(&names[1..])) || (is_wider && matches(names)))
        && rows.iter().all(|row| row.cells().skip(1).all(is_entry))
}

/// LGL has a line `# source` for each node, then its neighbours with optional weights.
fn is_lgl(rows: &[Row<'_>]) -> bool {
    let is_neighbour =
        |row: &Row<'_>| row.width() == 1 || (row.width() == 2 && is_number(row.cell(1)));
    let headings = || rows.iter().flat_map(Row::comments).map(str::trim);
    let neighbours = values(rows, 0);
    // A heading is a node if it also occurs as a neighbour, or is a plausibly small number.
    let is_node = |heading: &str| {
        neighbours.contains(heading) || heading.parse().is_ok_and(|id: usize| id <= rows.len() + 1)
    };
    rows[0].above.starts_with("# ")
        && rows.iter().all(is_neighbour)
        && headings().all(|heading| !heading.is_empty() && !heading.contains(char::is_whitespace))
        && (headings().any(is_node) || !neighbours.iter().any(|name| is_number(name)))
}

/// TGF lists the nodes with their labels, then a line with just `#`, then the links.
fn is_tgf(rows: &[Row<'_>]) -> bool {
    let Some(index) = rows.iter().skip(1).position(|row| row.above.trim() == "#") else {
        return false;
    };
    let (nodes, links) = rows.split_at(index + 1);
    let ids = values(nodes, 0);
    let is_link = |row: &Row<'_>| ids.contains(row.cell(0)) && ids.contains(row.cell(1));
    // If the rows above the `#` are links too, this is an edge list with an empty comment.
    ids.len() == nodes.len() && links.iter().all(is_link) && !nodes.iter().all(is_link)
}

/// METIS starts with the numbers of nodes and links, then has a row of neighbours for each node.
/// Row N belongs to node N, and each link is listed at both its ends.
fn is_metis(rows: &[Row<'_>]) -> bool {
    let link_ends: usize = rows[1..].iter().map(Row::width).sum();
    let neighbours: Vec<BTreeSet<usize>> =
        rows.iter().map(|row| row.cells().filter_map(|cell| cell.parse().ok()).collect()).collect();
    let is_mutual = |node: usize| {
        let lists_node =
            |other: &usize| neighbours.get(*other).is_some_and(|it| it.contains(&node));
        !neighbours[node].contains(&node) && neighbours[node].iter().all(lists_node)
    };
    rows[0].cell(0).parse() == Ok(rows.len() - 1)
        && rows[0].cell(1).parse() == Ok(link_ends / 2)
        && (1..rows.len()).all(is_mutual)
}

/// An adjacency list has one row for each node, with all its neighbours.
fn is_adjacency_list(rows: &[Row<'_>]) -> bool {
    let Some(first) = rows.first() else { return false };
    // In the form `node: neighbours`, each row starts with a key. A word that ends in two colons is
    // an IPv6 prefix instead.
    let is_key = |word: &str| word.ends_with(':') && !word.ends_with("::");
    // networkx writes a timestamp comment at the top of both its adjacency list formats.
    if first.comments().take(3).any(|comment| comment.starts_with(" GMT "))
        || rows.iter().all(|row| row.cell(0).split(' ').next().is_some_and(is_key))
    {
        return true;
    }

    let widths: BTreeSet<usize> = rows.iter().map(|row| plain_cells(row).count()).collect();
    if widths.iter().all(|width| *width <= 2) || rows.iter().any(|row| row.tail.is_some()) {
        return false;
    }

    let lists: BTreeMap<&str, BTreeSet<&str>> =
        rows.iter().map(|row| (row.cell(0), plain_cells(row).skip(1).collect())).collect();
    let nodes = &values(rows, 0) | &values(rows, 1);
    let is_mutual = |(node, others): (&&str, &BTreeSet<&str>)| {
        let lists_node = |other| lists.get(other).is_some_and(|list| list.contains(node));
        !others.contains(node) && others.iter().all(lists_node)
    };

    let extras = || rows.iter().flat_map(|row| plain_cells(row).skip(2));
    let is_id = |cell: &str| nodes.contains(cell) || cell.parse::<u64>().is_ok();
    // Whether the cells after the second are all nodes, rather than weights. Rows of varying length
    // are typical of an adjacency list. So rows of one length never pass this test, rows of two
    // lengths need numbers that also occur in the first two columns, and rows of more lengths may
    // have any integer.
    let has_only_nodes = match widths.len() {
        1 => false,
        2 => extras().all(|cell| nodes.contains(cell) && is_number(cell)),
        _ => extras().all(is_id),
    };

    let has_repeats =
        |row: &Row<'_>| plain_cells(row).collect::<BTreeSet<_>>().len() < plain_cells(row).count();
    // Each node must have only one row, and no row may name a node twice.
    rows.len() > 1
        && lists.len() == rows.len()
        && !rows.iter().any(has_repeats)
        && (has_only_nodes || lists.iter().all(is_mutual))
}

/// SIF has a relation between the nodes: `a pp b`. The second column holds relations if it shares
/// no value with the first, and either has only known relations or is followed by a column of
/// nodes.
fn is_sif(rows: &[Row<'_>]) -> bool {
    let relations = values(rows, 1);
    let is_triple = |row: &Row<'_>| row.width() == 1 || plain_cells(row).count() >= 3;
    let is_known = relations.iter().all(|relation| SIF_RELATIONS.contains(relation));
    !relations.is_empty()
        && rows.iter().all(is_triple)
        && !relations.iter().any(|relation| is_number(relation))
        && !share_values(rows, 0, 1)
        && (is_known || (share_values(rows, 0, 2) && values(rows, 2).len() > 1))
}

/// Whether the column `index` holds row numbers, and `source` and `target` look like the ends of
/// links. The alternative is that `index` holds nodes, as in `source target weight`.
pub(super) fn has_row_numbers(rows: &[Row<'_>], [index, source, target]: [usize; 3]) -> bool {
    if rows.len() < 3 || !counts_rows(rows, index) {
        return false;
    }

    let number = |row: &Row<'_>, column| row.cell(column).parse::<u32>().ok().map(u64::from);
    // Whether column `to` is column `from` plus 1 in every row but the last.
    let is_one_more = |from: usize, to: usize| {
        rows[..rows.len() - 1]
            .iter()
            .all(|row| number(row, from).is_some_and(|from| Some(from + 1) == number(row, to)))
    };

    // Recognise a tree written as `index child parent`: the index starts at 0, the child is the
    // index plus 1, and each parent is lower than its child. The same rows could be a path written
    // as `source target weight`, but its weights would be unlikely to start at 0 and stay below the
    // targets.
    let is_parent = |row: &Row<'_>| {
        number(row, target).is_some_and(|parent| Some(parent) < number(row, source))
    };
    if number(&rows[0], index) == Some(0)
        && is_one_more(index, source)
        && rows.iter().all(is_parent)
    {
        return true;
    }

    // A weighted ring or path (`1 2 w`, `2 3 w`, …) also counts up in its first column, which then
    // holds nodes.
    let is_ring = rows[rows.len() - 1].cell(source) == rows[0].cell(index);
    if is_one_more(index, source) && (is_ring || !is_one_more(source, target)) {
        return false;
    }

    // Otherwise, decide whether the `target` column holds nodes rather than weights. It must have
    // many distinct values, and one of these must be true:
    //
    // - Both columns hold names instead of numbers.
    // - At least a third of its values also occur as sources.
    // - It holds integers, and reading `index` and `source` as the link would give self-loops.
    let sources = values(rows, source);
    let targets = values(rows, target);
    let is_link =
        |row: &Row<'_>| !row.cell(target).is_empty() && row.cell(source) != row.cell(target);
    let is_named =
        !sources.iter().chain(&targets).any(|cell| is_number(cell) || has_attributes(cell));
    let shared = sources.intersection(&targets).count();
    let has_loops = rows.iter().any(|row| row.cell(index) == row.cell(source));

    rows.iter().all(is_link)
        && 2 * targets.len() >= sources.len()
        && targets.len() > 1
        && (is_named
            || 3 * shared >= targets.len()
            || (has_loops && targets.iter().all(|it| it.parse::<u64>().is_ok())))
}

/// In a space-separated file without a header, finds a row in which a name seems to have spaces.
pub(super) fn name_with_spaces(rows: &[Row<'_>]) -> Option<usize> {
    let is_word = |cell: &str| cell.starts_with(char::is_alphabetic);
    let nodes = &values(rows, 0) | &values(rows, 1);

    // If the first two columns are one two-word name, they repeat as a pair and share no values.
    let pairs: BTreeSet<_> = rows.iter().map(|row| (row.cell(0), row.cell(1))).collect();
    let has_two_words = pairs.len() < rows.len()
        && pairs.len() == values(rows, 0).len()
        && !share_values(rows, 0, 1)
        && rows.iter().all(|row| is_word(row.cell(1)));

    // A row with more than two cells is suspect in any of these cases:
    //
    // - It ends in a dictionary.
    // - It starts with a two-word name, and its third cell is a word too.
    // - One of its extra cells is a word that occurs elsewhere as a node.
    rows.iter().position(|row| {
        let mut extras = plain_cells(row).skip(2).peekable();
        // networkx writes exactly two nodes before its dictionary.
        let has_dictionary = row.tail.is_some_and(|tail| tail.starts_with('{'));
        extras.peek().is_some_and(|extra| has_dictionary || (has_two_words && is_word(extra)))
            || extras.any(|extra| is_word(extra) && nodes.contains(extra))
    })
}
