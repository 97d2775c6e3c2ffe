//! Edge lists: tables with one link per row, as data sets, libraries and spreadsheets write them.
//!
//! The *dialect* of a file is its separator and its layout. It is decided once, from the first
//! rows: [`separator`] finds what separates the columns, and [`layout`] finds the titles, the
//! header and the node columns. Every row is then read in that dialect, and a row that does not fit
//! is an error.
//!
//! A *title* is a row of free text above the table, and the *header* is the row that names the
//! columns. The *ends* of a link are its source and target, and the *sample* is the first rows.
//!
//! Where a row could be read in two ways, the user decides:
//!
//! - A header of numbers, such as `0,1`, looks like a link, and so does a first row with the
//!   numbers of nodes and links. Both need the option `header`.
//! - Without a header, all rows have two columns or all have three, apart from attributes. Anything
//!   else may be another format, and needs the option `columns`.
//! - If node names start with `#` or `%`, a comment between the links is an error.
//! - A misread list tends to fall apart. So if there is no header, and either no component has most
//!   of the nodes or no node is both a source and a target, keeping the largest component also
//!   needs the options `separator` and `columns`.

use std::borrow::Cow;

use super::attribute::{Direction, LinkAttributes, Meaning, Role};
use super::builder::Builder;
use super::error::{Ambiguity, GraphError, PropertyError, ReadError};
use super::format::Table;
use super::label::excerpt;
use super::latency_name::is_blank;
use super::link_traits::{Property, property_of};
use super::options::{ImportOptions, Separator};
use crate::topology::LINKS_MAX;

mod banner;
mod layout;
mod line;
mod lookalike;
mod names;
mod rows;
mod sample;
mod separator;

use banner::Banner;
use layout::Layout;
use line::is_number;
use rows::{Row, Rows};
use sample::PREAMBLE_ROWS_MAX;

/// Reads an edge list and returns its layout, unless it has no rows.
pub(super) fn read(
    text: &str,
    options: &ImportOptions,
    builder: &mut Builder,
) -> Result<Option<Table>, ReadError> {
    check_row_count(text)?;

    let declared = separator::declared(text);
    let start = declared.map_or(0, |(_, start)| start);
    let separator = match options.separator.or(declared.map(|(separator, _)| separator)) {
        Some(separator) => separator,
        None => {
            separator::detect(text).map_err(|cause| ReadError::Ambiguous { offset: 0, cause })?
        }
    };

    let sample = sample::take(Rows::new(text, start, separator))?;
    if sample.is_empty() {
        return Ok(None);
    }

    let layout = Layout::detect(&sample, separator, options)?;
    let mut reader = Reader::new(&layout, &sample[layout.skipped..], options, builder);
    let mut rows = Rows::new(text, start, separator);
    let mut row = Row::default();
    let mut index = 0;
    while rows.next(&mut row)? {
        reader.banner.on_comments(&row);
        if index <= layout.titles {
            let title = (index < layout.titles).then_some(row.line);
            row.comments().chain(title).for_each(|text| reader.builder.attributes.on_caption(text));
        }

        let is_size_row = index == 0 && reader.banner.has_size_row;
        if index >= layout.skipped && !is_size_row {
            reader.on_row(&row)?;
        }
        index += 1;
    }

    // After the last row, `row` holds only the comments at the end of the file.
    reader.has_comments |= row.comments().next().is_some();
    reader.finish(&sample)?;
    Ok(Some(reader.table(separator)))
}

/// Rejects a file with too many rows, before any row is parsed. The rows are counted only if the
/// text is long enough to have that many.
fn check_row_count(text: &str) -> Result<(), GraphError> {
    const SHORTEST_ROW: &str = "1 2\n";
    let rows_max = LINKS_MAX as usize + PREAMBLE_ROWS_MAX + 1;
    let starts_row =
        |&&[last, next]: &&[u8; 2]| last == b'\n' && !matches!(next, b'\n' | b'\r' | b'#' | b'%');
    if text.len() > rows_max * SHORTEST_ROW.len()
        && text.as_bytes().array_windows().filter(starts_row).nth(rows_max).is_some()
    {
        return Err(GraphError::TooManyLinks);
    }
    Ok(())
}

/// Turns rows into links.
struct Reader<'r> {
    layout: &'r Layout,
    options: &'r ImportOptions,
    builder: &'r mut Builder,
    banner: Banner,
    /// The name or number of each column of the sample, and its role.
    meanings: Vec<Meaning>,
    /// The most cells that the header allows a row.
    width_max: usize,
    /// The number of columns in the first row, if there is no header.
    plain_width: Option<usize>,
    /// Whether nodes are spelled both as `1` and as `1.0`.
    has_float_ids: bool,
    /// Whether there are comments between the links.
    has_comments: bool,
}

impl<'r> Reader<'r> {
    fn new(
        layout: &'r Layout,
        sample: &[Row<'_>],
        options: &'r ImportOptions,
        builder: &'r mut Builder,
    ) -> Self {
        let ids = || sample.iter().flat_map(|row| layout.ends.map(|column| row.cell(column)));
        let has_float_ids = ids().any(|id| id.parse::<u64>().is_ok())
            && ids().any(|id| float_as_integer(id).is_some())
            && ids().all(|id| id.parse::<u64>().is_ok() || float_as_integer(id).is_some());

        let meanings = meanings(layout, sample, builder);
        let is_latency = |it: &&Meaning| matches!(it.role, Role::Property(Property::Latency, _));
        let latencies = meanings.iter().filter(is_latency).take(2).map(|it| excerpt(&it.name));
        if let names @ [_, _] = &latencies.collect::<Vec<_>>()[..] {
            builder.object(PropertyError::SeveralLatencies(names.to_vec()));
        }

        // A last column may lack its name, unless its numbers could be the fractional parts of
        // values that were split at their decimal commas.
        let named = layout.names.len();
        let is_text = |row: &Row<'_>| row.width() > named && !is_number(row.cell(named));
        let is_limited = named > 0 && options.columns.is_none() && options.is_current();
        let width_max = match is_limited {
            true => named + usize::from(sample.iter().all(is_text)),
            false => usize::MAX,
        };

        Self {
            layout,
            options,
            builder,
            banner: Banner::default(),
            meanings,
            width_max,
            plain_width: None,
            has_float_ids,
            has_comments: false,
        }
    }

    fn on_row(&mut self, row: &Row<'_>) -> Result<(), ReadError> {
        let Layout { names, ends, arrow, .. } = self.layout;
        let [source, target] = ends.map(|column| row.cell(column));

        // Skip a repeated header, which appears where files were concatenated.
        let repeats_name =
            |index: &usize| names.get(*index).is_some_and(|it| it == row.cell(*index));
        if !is_number_like(source) && ends.iter().all(repeats_name) {
            return Ok(());
        }

        // A marker such as `NA` may be a node's name, so it counts as missing only next to a
        // number.
        let is_absent = |id: &str, other| {
            id.is_empty() || line::is_spreadsheet_error(id) || (is_blank(id) && is_number(other))
        };
        if is_absent(source, target) || is_absent(target, source) {
            let what = format!("expected two nodes, found `{}`", excerpt(row.line));
            return Err(ReadError::syntax(row.offset, what));
        }
        // A name with both a line break and a delimiter has probably swallowed the following rows.
        if [source, target].iter().any(|id| id.contains('\n') && id.contains(line::DELIMITERS)) {
            return Err(ReadError::syntax(row.offset, "a quote is not closed on its line"));
        }

        self.check_shape(row)
            .map_err(|cause| ReadError::Ambiguous { offset: row.offset, cause })?;
        self.has_comments |= self.builder.links().len() > 0 && row.comments().next().is_some();
        let of_arrow = arrow.and_then(|column| line::arrow_direction(row.cell(column)));
        let direction = of_arrow.filter(|it| *it != Direction::Undirected);
        let direction = direction.unwrap_or(self.banner.direction);
        let mut link = LinkAttributes { direction, ..LinkAttributes::default() };

        for (column, cell) in row.cells().enumerate() {
            if !ends.contains(&column) && Some(column) != *arrow {
                self.on_cell(row, column, cell, &mut link)?;
            }
        }
        self.on_attributes(row.tail.unwrap_or_default(), &mut link);

        let source = self.id(source, "left");
        let target = self.id(target, "right");
        let ends = (self.builder.node(&source)?, self.builder.node(&target)?);
        Ok(self.builder.link(ends, &link, row.offset)?)
    }

    /// Refuses a row whose cells may not be where the layout expects them.
    fn check_shape(&mut self, row: &Row<'_>) -> Result<(), Ambiguity> {
        if row.cells().skip(self.width_max).any(|cell| !line::has_attributes(cell)) {
            return Err(Ambiguity::ExtraColumns(excerpt(row.line)));
        }

        let is_described = !self.layout.names.is_empty()
            || self.layout.arrow.is_some()
            || self.banner.names_format
            || self.options.columns.is_some();
        if is_described || !self.options.is_current() {
            return Ok(());
        }

        let width = 2 + row.filled().skip(2).filter(|cell| !line::has_attributes(cell)).count();
        let is_plain = width <= 3 && width == *self.plain_width.get_or_insert(width);
        if is_plain { Ok(()) } else { Err(Ambiguity::Shape(excerpt(row.line))) }
    }

    /// Reads a cell other than the two nodes.
    fn on_cell(
        &mut self,
        row: &Row<'_>,
        column: usize,
        cell: &str,
        link: &mut LinkAttributes,
    ) -> Result<(), ReadError> {
        let is_second_arrow = self.layout.arrow.is_some() && line::arrow_direction(cell).is_some();
        let attributes = &mut self.builder.attributes;

        match self.meanings.get(column) {
            Some(Meaning { name, role }) if !matches!(role, Role::Other | Role::Unused) => {
                attributes.on_value(link, name, role, Some(column), cell);
            }
            _ if line::has_attributes(cell) => self.on_attributes(cell, link),
            _ if is_second_arrow => return Err(ReadError::syntax(row.offset, "expected one link")),
            // A column of unknown meaning may still say `Directed` as in Gephi's files, or `4 ms`.
            Some(Meaning { name, role })
                if *role == Role::Unused || !self.layout.names.is_empty() =>
            {
                attributes.on_value(link, name, role, Some(column), cell);
                link.set_direction(&Role::Type, cell);
            }
            _ => {
                if let Some(property) =
                    Some(cell).filter(|it| is_number_like(it)).and_then(property_of)
                {
                    attributes.on_lookalike(property, || format!("column {}", column + 1));
                }
                link.set_direction(&Role::Type, cell);
            }
        }
        Ok(())
    }

    /// Applies a list of named attributes, such as `{'latency': '4 ms'}`, to `link`.
    fn on_attributes(&mut self, cell: &str, link: &mut LinkAttributes) {
        for (name, value) in line::attributes(cell) {
            self.builder.attributes.on_attribute(link, &Meaning::of(name), value);
        }
    }

    /// The id of the node in a cell. In a bipartite graph, the id is prefixed with `side`, because
    /// the two sides number their nodes independently.
    fn id<'c>(&self, cell: &'c str, side: &str) -> Cow<'c, str> {
        match () {
            () if self.banner.is_bipartite => format!("{side} {cell}").into(),
            () if self.has_float_ids => {
                float_as_integer(cell).map_or(cell.into(), |id| id.to_string().into())
            }
            () => cell.into(),
        }
    }

    /// Runs the checks that need the whole file. `sample` holds its first rows.
    fn finish(&mut self, sample: &[Row<'_>]) -> Result<(), ReadError> {
        if self.has_comments && self.builder.ids().any(|id| id.starts_with(['#', '%'])) {
            self.builder.object(GraphError::CommentLikeNames);
        }

        // A Matrix Market file declares its size, which reveals nodes that have no links.
        if self.banner.has_size_row {
            let size = |column| sample[0].cell(column).parse::<usize>().unwrap_or(0);
            let nodes = size(0).saturating_add(if self.banner.is_bipartite { size(1) } else { 0 });
            let linked = self.builder.ids().len();
            self.builder.unlinked_nodes = nodes.saturating_sub(linked);
            return Ok(());
        }

        let first = &sample[self.layout.titles];
        if self.options.header.is_some() {
            return Ok(());
        }
        if self.is_header_a_link() || self.is_first_link_a_header(first) {
            let cause = Ambiguity::Header(excerpt(first.line));
            return Err(ReadError::Ambiguous { offset: first.offset, cause });
        }
        if !self.options.is_legacy() && self.is_first_link_a_count(first) {
            let cause = Ambiguity::Counts(excerpt(first.line));
            return Err(ReadError::Ambiguous { offset: first.offset, cause });
        }
        Ok(())
    }

    /// Whether the supposed header is really a link, because the name of one of its node columns
    /// also occurs as a node. Layout detection makes the same test, but only within the sample.
    fn is_header_a_link(&self) -> bool {
        let Layout { skipped, titles, names, ends, .. } = self.layout;
        let is_node = |name: &String| !is_number(name) && self.builder.contains(name);
        let has_header_row = skipped > titles;
        has_header_row
            && self.options.columns.is_none()
            && ends.iter().filter_map(|column| names.get(*column)).any(is_node)
    }

    /// Whether the first link is probably a header: its endpoints occur nowhere else, and are
    /// either words or the `0,1` that pandas writes above unnamed columns.
    fn is_first_link_a_header(&self, first: &Row<'_>) -> bool {
        let is_words = self.layout.ends.iter().all(|column| !is_number_like(first.cell(*column)));
        let is_numbering = self.layout.ends.map(|column| first.cell(column)) == ["0", "1"]
            && self.builder.ids().any(|id| !is_number_like(id));
        // If only the largest component is kept (`largest_piece`), an isolated link is expected.
        (is_words || is_numbering)
            && !self.options.largest_piece
            && self.nodes_only_in_first_link() == Some(2)
    }

    /// Whether the first row could be a size line instead of a link: its two cells equal the
    /// numbers of nodes and links in the rest of the file.
    fn is_first_link_a_count(&self, first: &Row<'_>) -> bool {
        let other_nodes = || Some(self.builder.ids().len() - self.nodes_only_in_first_link()?);
        let other_links = self.builder.links().len().saturating_sub(1);
        first.width() == 2
            && other_links > 1
            && first.cell(1).parse() == Ok(other_links)
            && other_nodes().is_some_and(|nodes| first.cell(0).parse() == Ok(nodes))
    }

    /// Counts the endpoints of the first link that occur in no other link. Returns `None` if the
    /// file has a header, is bipartite, has no second link, or starts with a self-loop.
    fn nodes_only_in_first_link(&self) -> Option<usize> {
        let (source, target) = self.builder.links().next()?;
        let others = || self.builder.links().skip(1);
        let is_alone = |node: &u32| !others().any(|(a, b)| a == *node || b == *node);
        let applies = self.layout.names.is_empty() && !self.banner.is_bipartite;
        (applies && others().len() > 0 && source != target)
            .then(|| [source, target].into_iter().filter(is_alone).count())
    }

    /// Describes how the file was read, for the user.
    fn table(&self, separator: Separator) -> Table {
        let layout = self.layout;
        let name =
            |node: u32| self.builder.ids().nth(node as usize).map(excerpt).unwrap_or_default();
        let first_link =
            self.builder.links().next().map(|(source, target)| [source, target].map(name));
        let mut is_source = vec![false; self.builder.ids().len()];
        self.builder.links().for_each(|(source, _)| is_source[source as usize] = true);

        Table {
            first_link: first_link.unwrap_or_default(),
            has_shared_nodes: self.builder.links().any(|(_, target)| is_source[target as usize]),
            separator,
            titles: layout.titles,
            has_header: !layout.names.is_empty(),
            ends: layout.ends.map(|column| layout.column(column)),
        }
    }
}

/// What each column holds. A column without a name goes by its number.
fn meanings(layout: &Layout, sample: &[Row<'_>], builder: &mut Builder) -> Vec<Meaning> {
    let width = sample.iter().map(Row::width).fold(layout.names.len(), usize::max);
    let meaning = |column: usize| {
        let name = layout.names.get(column).filter(|name| !name.is_empty());
        let meaning = Meaning::of(&name.cloned().unwrap_or_else(|| (column + 1).to_string()));
        let is_index = column == 0 && (name.is_none() || sample::counts_rows(sample, column));

        let role = match builder.attributes.role(&meaning, Some(column)) {
            _ if layout.ends.contains(&column) => Role::Unused,
            Role::Other if is_index || names::is_unused(&meaning.name) => Role::Unused,
            role => role,
        };
        Meaning { role, ..meaning }
    };
    (0..width).map(meaning).collect()
}

/// Whether a cell starts with a digit, as `7`, `4 ms` and `10.0.0.1` do.
fn is_number_like(cell: &str) -> bool {
    cell.starts_with(|c: char| c.is_ascii_digit())
}

/// Parses an integer written as `1.0`, `1,00` or `1E+00`, as pandas and spreadsheets sometimes do.
/// Rejects `1.000`, which may mean a thousand.
fn float_as_integer(id: &str) -> Option<u32> {
    match id.split_once(['.', ',']) {
        Some((whole, "0" | "00")) => whole.parse().ok(),
        _ if id.contains("e+") || id.contains("E+") => {
            let value: f64 = id.replace(',', ".").parse().ok()?;
            (f64::from(value as u32) == value).then_some(value as u32)
        }
        _ => None,
    }
}
