//! Splits a table into rows of cells.

/// In the order in which they are tried. A space stands for any run of white space.
pub(super) const SEPARATORS: [u8; 5] = *b"\t;,| ";
/// These bound the memory of a table with tiny cells. All pairs of 256 regions take 65,536 lines.
pub(super) const LINES_MAX: usize = 200_000;
pub(super) const CELLS_MAX: usize = 3_000_000;

/// A row that is not blank, without its trailing empty cells.
pub(super) struct Row {
    /// Counted from 1.
    pub(super) line: usize,
    pub(super) cells: Vec<String>,
}

impl Row {
    pub(super) fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", String::as_str)
    }

    /// The first cell that is not empty, with its index.
    pub(super) fn label(&self) -> (usize, &str) {
        let column = self.cells.iter().position(|cell| !cell.is_empty()).unwrap_or(0);
        (column, &self.cells[column])
    }

    /// This row, with an empty cell before its first.
    pub(super) fn indented(&self) -> Self {
        let cells = [String::new()].into_iter().chain(self.cells.iter().cloned());
        Self { line: self.line, cells: cells.collect() }
    }

    /// Moves a cell to the front, unless the row is only a note.
    pub(super) fn move_first(&mut self, column: usize) {
        if self.cells.len() > 1 {
            self.cells.resize(self.cells.len().max(column + 1), String::new());
            self.cells[..=column].rotate_right(1);
        }
    }

    fn new<'c>(line: usize, cells: impl Iterator<Item = &'c str>) -> Option<Self> {
        // The CSV reader keeps the quotes of a cell that has a space before them.
        let mut cells: Vec<String> = cells.map(|it| it.trim().trim_matches('"').into()).collect();
        cells.truncate(cells.iter().rposition(|cell| !cell.is_empty())? + 1);
        Some(Self { line, cells })
    }
}

/// Whether the text is within the limits, whatever its separator. Allocates nothing.
pub(super) fn fits(text: &str) -> bool {
    let delimiters = || text.bytes().filter(|it| matches!(it, b'\t' | b';' | b',' | b'|'));
    text.lines().nth(LINES_MAX).is_none()
        && delimiters().nth(CELLS_MAX).is_none()
        && text.split_whitespace().nth(CELLS_MAX).is_none()
}

pub(super) fn split(text: &str, separator: u8) -> Vec<Row> {
    match separator {
        b' ' => {
            let lines = (1..).zip(text.lines());
            lines.filter_map(|(line, text)| Row::new(line, text.split_whitespace())).collect()
        }
        b'|' if text.lines().any(is_markdown_rule) => {
            let lines = (1..).zip(text.lines()).filter(|(_, text)| !is_markdown_rule(text));
            let row = |(line, text): (usize, &str)| {
                Row::new(line, text.split('|').map(|it| it.trim().trim_matches(['*', '`'])))
            };
            lines.filter_map(row).collect()
        }
        _ => delimited(text, separator),
    }
}

/// Whether `line` is the one below the header of a Markdown table, such as `|---|--:|`.
fn is_markdown_rule(line: &str) -> bool {
    line.contains('|') && line.contains('-') && line.chars().all(|c| "|-:+ \t".contains(c))
}

fn delimited(text: &str, separator: u8) -> Vec<Row> {
    let mut reader = csv::ReaderBuilder::new();
    reader.delimiter(separator).has_headers(false).flexible(true);
    let row = |record: csv::StringRecord| {
        // A record's position includes the blank lines before it.
        let start = record.position()?;
        let blank = text.as_bytes().iter().skip(start.byte() as usize);
        let line = start.line() as usize + blank.take_while(|it| **it == b'\n').count();
        Row::new(line, record.iter())
    };
    // Flexible records from valid UTF-8 in memory cannot fail.
    reader.from_reader(text.as_bytes()).into_records().flatten().filter_map(row).collect()
}

/// Whether a cell starts like a number, valid or not.
pub(super) fn is_numeric(cell: &str) -> bool {
    cell.trim_start_matches(['-', '+', '.']).starts_with(|c: char| c.is_ascii_digit())
}
