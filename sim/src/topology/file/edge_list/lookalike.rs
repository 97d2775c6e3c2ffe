//! Recognises files that consist of rows of words but are not edge lists, or not plain ones.
//!
//! Reading such a file as an edge list would silently give the wrong graph. Each check looks
//! for structure that an edge list is unlikely to have by chance.
//! Without a header, they need to recognise only what has a plain shape: the reader refuses the rest.

use std::collections::{BTreeMap, BTreeSet};

use super::line::{has_attributes, is_number};
use super::rows::Row;
use super::sample::{counts_rows, values};
use crate::topology::file::latency_name::is_blank;
use crate::topology::file::link_traits::parse_latency;

/// A matrix of this width may have more rows than the sample.
const MATRIX_WIDTH: usize = 16;

/// Names the format that the sample looks like. Its first `skipped` rows are titles or a header.
pub(super) fn format(all: &[Row<'_>], skipped: usize) -> Option<&'static str> {
    let body = &all[skipped..];
    let first_row: Vec<String> = all[0].cells().map(String::from).collect();
    // A matrix may have a row of numbers as its header, and a column of labels.
    let below_first = body.get(1..).unwrap_or_default();
    let has_matrix = (0..2).any(|labels| is_matrix(body, labels) || is_matrix(below_first, labels));
    Some(match () {
        () if is_lgl(all) => "LGL",
        () if is_tgf(all) => "Trivial Graph Format",
        () if is_metis(all) => "METIS",
        () if has_matrix || is_labelled_matrix(&first_row, &all[1..]) => "an adjacency matrix",
        () if is_adjacency_list(body) => "an adjacency list",
        () => return None,
    })
}

/// Whether the rows are a matrix of numbers, after `label_columns` columns of row labels: they have
/// only zeros and ones, or are square with the minimum of each row on the diagonal.
pub(super) fn is_matrix(rows: &[Row<'_>], label_columns: usize) -> bool {
    let entries = |row: &Row<'_>| row.cells().skip(label_columns).map(entry_value).collect();
    let matrix: Vec<Vec<f64>> = rows.iter().map_while(entries).collect();
    let width = matrix.iter().map(Vec::len).max().unwrap_or(0);

    let is_binary = label_columns == 0 && matrix.iter().flatten().all(|it| [0.0, 1.0].contains(it));
    let is_square = matrix.len() == width || width >= MATRIX_WIDTH;
    let has_lowest_diagonal = matrix.iter().take(width).enumerate().all(|(index, row)| {
        row.get(index).is_none_or(|diagonal| row.iter().all(|it| it >= diagonal))
    });
    width.min(matrix.len()) >= 3 && (is_binary || (is_square && has_lowest_diagonal))
}

/// The numeric value of a matrix entry, or `None` if the cell cannot be one. A missing value counts
/// as 0, a boolean as 0 or 1, and a latency as its milliseconds.
fn entry_value(cell: &str) -> Option<f64> {
    let millis = || Some(parse_latency(cell, "")?.as_secs_f64() * 1e3);
    match cell {
        "True" | "TRUE" => Some(1.0),
        _ if is_blank(cell) || matches!(cell, "." | "False" | "FALSE") => Some(0.0),
        _ => cell.replace(',', ".").parse().ok().or_else(millis),
    }
}

/// Whether the rows are a matrix whose row labels repeat the column `names` in the same order.
pub(super) fn is_labelled_matrix(names: &[String], rows: &[Row<'_>]) -> bool {
    let is_row = |(name, row): (&String, &Row<'_>)| {
        row.cell(0) == name && row.cells().skip(1).all(|cell| entry_value(cell).is_some())
    };
    let matches = |names: &[String]| {
        let is_square = rows.len() == names.len() || names.len() >= MATRIX_WIDTH;
        is_square && rows.len() >= 2 && names.iter().zip(rows).all(is_row)
    };

    // The corner above the row labels may be empty, have a name, or be left out.
    let has_corner = names.first().is_some_and(|corner| !is_number(corner));
    let is_wider = rows.iter().all(|row| row.width() == names.len() + 1);
    (has_corner && matches(&names[1..])) || (is_wider && matches(names))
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
    // networkx writes a timestamp comment at the top of both its adjacency list formats.
    if rows.iter().take(1).flat_map(Row::comments).any(|comment| comment.starts_with(" GMT ")) {
        return true;
    }

    // Otherwise each link is listed at both its ends.
    let lists: BTreeMap<&str, BTreeSet<&str>> =
        rows.iter().map(|row| (row.cell(0), row.filled().skip(1).collect())).collect();
    let is_mutual = |(node, others): (&&str, &BTreeSet<&str>)| {
        let lists_node = |other| lists.get(other).is_some_and(|list| list.contains(node));
        !others.contains(node) && others.iter().all(lists_node)
    };
    lists.len() == rows.len()
        && lists.values().any(|it| it.len() > 1)
        && lists.iter().all(is_mutual)
}

/// Whether the column `index` holds row numbers, and `source` and `target` look like the ends of
/// links. The alternative is that `index` holds nodes, as in `source target weight`.
pub(super) fn has_row_numbers(rows: &[Row<'_>], [index, source, target]: [usize; 3]) -> bool {
    let number = |row: &Row<'_>, column| row.cell(column).parse::<u64>().ok();
    let is_step = |row: &Row<'_>| number(row, source) == number(row, index).map(|it| it + 1);
    if rows.len() < 3 || !counts_rows(rows, index) {
        return false;
    }

    // A weighted path or ring counts up too, and so does a tree written as `index child parent`.
    if rows[..rows.len() - 1].iter().all(is_step) {
        let is_parent =
            |row: &Row<'_>| number(row, target).is_some_and(|it| Some(it) < number(row, source));
        return rows[0].cell(index) == "0" && rows.iter().all(is_parent);
    }

    // Unlike weights, the targets are names, occur as sources, or avoid what would be a self-loop.
    let sources = values(rows, source);
    let targets = values(rows, target);
    let is_named = !targets.iter().any(|cell| is_number(cell) || has_attributes(cell));
    let is_shared = 3 * sources.intersection(&targets).count() >= targets.len();
    let has_loops = rows.iter().any(|row| row.cell(index) == row.cell(source))
        && rows.iter().all(|row| number(row, target).is_some());
    2 * targets.len() >= sources.len().max(3) && (is_named || is_shared || has_loops)
}
