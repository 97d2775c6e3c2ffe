//! Detects, once per file, what separates the columns.
//!
//! Each candidate separator is tried on the first lines. These are *masked* first: separators
//! inside quotes and parentheses are replaced with `_`, so that they do not count.
//! A *delimiter* is the separator of a CSV dialect: a tab, semicolon, comma or pipe.

use std::collections::BTreeSet;

use super::line::{self, DELIMITERS, first_line, has_content, is_any_separator, is_number};
use super::names;
use super::sample::{PREAMBLE_ROWS_MAX, SAMPLE_BYTES, SAMPLE_ROWS};
use crate::topology::file::error::Ambiguity;
use crate::topology::file::limits::ROW_BYTES_MAX;
use crate::topology::file::options::Separator;

/// The maximum number of cells of a line that are examined.
const CELLS_MAX: usize = 1024;

const CSV_SEPARATORS: [Separator; 4] =
    [Separator::Tab, Separator::Semicolon, Separator::Comma, Separator::Pipe];

/// The separator that Excel's first line `sep=;` declares, and the offset of the next line.
pub(super) fn declared(text: &str) -> Option<(Separator, usize)> {
    let (line, rest) = first_line(text);
    let separator = line::unquote(line).strip_prefix("sep=")?.get(..1)?.parse().ok()?;
    Some((separator, text.len() - rest.len()))
}

/// Detects the separator from the first lines of `text`.
pub(super) fn detect(text: &str) -> Result<Separator, Ambiguity> {
    let lines = masked_lines(text);

    // An arrow inside a cell of a delimited table does not count.
    let is_arrow_row = |line: &String| {
        let parts = line::split_at_arrow(line);
        parts.is_some_and(|[source, _, rest]| {
            let target = rest.split(' ').next().unwrap_or_default();
            let is_tabular = rest.contains(DELIMITERS) && !is_number(target);
            !source.contains(DELIMITERS) && !is_tabular && !target.is_empty()
        })
    };
    // Arrows separate the nodes if all lines have one, apart from titles in the first half.
    let first_arrow = lines.iter().take(PREAMBLE_ROWS_MAX).position(is_arrow_row);
    if first_arrow
        .is_some_and(|index| 2 * index <= lines.len() && lines[index..].iter().all(is_arrow_row))
    {
        return Ok(Separator::Arrow);
    }

    let spaces = Split::new(&lines, Separator::Space);
    let mut candidates: Vec<Split<'_>> =
        CSV_SEPARATORS.iter().filter_map(|separator| Split::new(&lines, *separator)).collect();
    // A separator that reveals a known header wins at once.
    if let Some(split) = candidates.iter().chain(&spaces).find(|split| split.has_header) {
        return Ok(split.separator);
    }

    candidates
        .retain(|split| !spaces.as_ref().is_some_and(|spaces| split.is_inside_values(spaces)));
    if candidates.is_empty() {
        return Ok(without_delimiter(&lines, spaces));
    }

    // Apply each tie-breaker in turn, skipping any that would eliminate all candidates.
    let tie_breakers: [fn(&Split<'_>) -> bool; 3] = [
        |split| split.ends_have_no_delimiter(),
        |split| split.has_shared_nodes(),
        |split| split.separator == Separator::Tab,
    ];
    for prefers in tie_breakers {
        if candidates.iter().any(prefers) {
            candidates.retain(prefers);
        }
    }

    // The remaining delimiter is still ambiguous if spaces give a more plausible graph.
    let plausible_spaces =
        spaces.filter(|spaces| spaces.ends_have_no_delimiter() && spaces.has_shared_nodes());
    match (&candidates[0], candidates.get(1)) {
        (one, Some(other)) => Err(Ambiguity::Separator(one.separator, other.separator)),
        (one, None) if plausible_spaces.is_some() && !one.has_shared_nodes() => {
            Err(Ambiguity::Separator(one.separator, Separator::Space))
        }
        (one, None) => Ok(one.separator),
    }
}

/// The separator of a file that no CSV dialect fits.
fn without_delimiter(lines: &[String], spaces: Option<Split<'_>>) -> Separator {
    if spaces.is_some_and(|spaces| spaces.ends_have_no_delimiter()) {
        return Separator::Space;
    }
    if Split::new(lines, Separator::Mixed).is_some_and(|mixed| mixed.is_rectangular()) {
        return Separator::Mixed;
    }
    // Some row is malformed. Choose a separator that fits most rows, so that the error points at
    // the malformed one.
    let fits_most = |separator: &Separator| {
        2 * lines.iter().filter(|line| cells(line, *separator).len() >= 2).count() >= lines.len()
    };
    CSV_SEPARATORS.into_iter().find(fits_most).unwrap_or(Separator::Space)
}

/// The result of splitting the sample with one candidate separator.
struct Split<'l> {
    separator: Separator,
    /// The lines below any titles.
    lines: &'l [String],
    /// The non-empty cells of each of `lines`.
    rows: Vec<Vec<&'l str>>,
    has_header: bool,
}

impl<'l> Split<'l> {
    /// Splits `lines`. The last line with fewer than two cells, and all lines above it, are taken
    /// to be titles.
    ///
    /// Returns `None` if the separator does not fit: there are too many titles, nothing else
    /// remains, or a supposed title looks like a link.
    fn new(lines: &'l [String], separator: Separator) -> Option<Self> {
        let mut rows: Vec<Vec<&str>> = lines.iter().map(|line| cells(line, separator)).collect();
        let titles = rows.iter().rposition(|row| row.len() < 2).map_or(0, |last| last + 1);
        if titles > PREAMBLE_ROWS_MAX || titles == rows.len() {
            return None;
        }
        rows.drain(..titles);

        let names: BTreeSet<&str> = rows.iter().flatten().copied().collect();
        // A title looks like a link if, split at any separator, it starts with two numbers or names
        // a node of the table.
        let is_link = |line: &String| match cells(line, Separator::Mixed)[..] {
            [one, other, ..] if is_number(one) && is_number(other) => true,
            [one, other] if names.contains(other) && !is_number(other) => !one.is_empty(),
            [one, _, ..] => names.contains(one) && names::ends(rows[0].iter().copied()).is_none(),
            _ => false,
        };

        // Splitting at spaces also finds `from` and `to` in a title, so all words must be known
        // column names then.
        let is_header = |row: &Vec<&str>| match separator {
            Separator::Space => {
                !row.iter().any(|it| it.contains(DELIMITERS))
                    && names::are_all_known(row.iter().copied())
            }
            _ => names::ends(row.iter().copied()).is_some(),
        };
        let has_header = rows.iter().take(PREAMBLE_ROWS_MAX).any(is_header);

        let fits = !lines[..titles].iter().any(is_link);
        fits.then(|| Self { separator, lines: &lines[titles..], rows, has_header })
    }

    /// The first two cells of each row. With more than two rows, the first is left out, since it
    /// may be a title.
    fn ends(&self) -> impl Iterator<Item = [&'l str; 2]> {
        self.rows.iter().skip(usize::from(self.rows.len() > 2)).map(|row| [row[0], row[1]])
    }

    /// Whether no node name contains another delimiter.
    fn ends_have_no_delimiter(&self) -> bool {
        !self.ends().flatten().any(|name| name.contains(DELIMITERS))
    }

    /// Whether some name is both a source and a target, as in most connected graphs.
    fn has_shared_nodes(&self) -> bool {
        let sources: BTreeSet<&str> = self.rows.iter().map(|row| row[0]).collect();
        self.rows.iter().any(|row| sources.contains(row[1]))
    }

    fn is_rectangular(&self) -> bool {
        self.rows.iter().all(|row| row.len() == self.rows[0].len())
    }

    /// Whether the file is really separated by spaces, and this delimiter occurs only inside the
    /// values after the two nodes, like the comma in `a b 1,5`. `spaces` is the split at spaces.
    fn is_inside_values(&self, spaces: &Self) -> bool {
        let is_value = |word: &&str| {
            !word.contains(DELIMITERS)
                || line::has_attributes(word)
                || is_number(word.trim_end_matches(char::is_alphabetic))
        };
        let has_only_values = |line: &String| {
            line.split(' ').filter(|word| !word.is_empty()).skip(2).all(|it| is_value(&it))
        };
        // Splitting at spaces must give clean node names, whereas this delimiter gives a name with
        // a space, such as `a b 1`. Since names may really have spaces, one more sign is needed:
        // the first two words are numbers, or later words have delimiters only inside values.
        spaces.ends_have_no_delimiter()
            && self.ends().any(|ends| ends.iter().any(|name| name.contains(' ')))
            && (spaces.ends().flatten().all(is_number)
                || (self.separator != Separator::Tab && self.lines.iter().all(has_only_values)))
    }
}

/// The non-empty cells of a masked line.
fn cells(line: &str, separator: Separator) -> Vec<&str> {
    let is_separator = |c: char| match separator {
        Separator::Space => c.is_whitespace(),
        Separator::Mixed => is_any_separator(c),
        _ => Some(c) == separator.delimiter(),
    };
    line.split(is_separator)
        .map(str::trim)
        .filter(|cell| !cell.is_empty())
        .take(CELLS_MAX)
        .collect()
}

/// The first rows of `text`, without their attribute lists, and with the separators inside quotes
/// and parentheses replaced. A row that spans several lines is represented by its first.
fn masked_lines(mut text: &str) -> Vec<String> {
    let mut lines = Vec::new();
    let mut bytes = 0;
    let mut is_quoted = false;
    while !text.is_empty() && lines.len() < SAMPLE_ROWS && bytes < SAMPLE_BYTES {
        let line;
        (line, text) = first_line(text.trim_start_matches(['\r', '\n']));
        if line.len() > ROW_BYTES_MAX {
            break;
        } else if is_quoted {
            bytes += line.len();
            // An odd number of quotes closes the open one.
            is_quoted = line.matches('"').count() % 2 == 0;
        } else if has_content(line) {
            bytes += line.len();
            let masked;
            (masked, is_quoted) = mask(line::split_tail(line).0);
            // Leave out a line that ends inside its first cell, because it shows no separator.
            if !is_quoted || masked.contains(is_any_separator) {
                lines.push(masked);
            }
        }
    }
    lines
}

/// Replaces the separators and arrow characters inside quotes and parentheses with `_`. Returns the
/// masked line, and whether it ends inside quotes.
fn mask(line: &str) -> (String, bool) {
    let last_parenthesis = line.rfind(')');
    // `closing` is the character that ends the open quote or parenthesis, if there is one.
    let mut closing = None;
    let mut previous = ' ';

    let masked = line.char_indices().map(|(offset, c)| {
        let starts_cell = is_any_separator(previous) || previous == '"' || previous == '=';
        previous = c;
        match c {
            _ if closing == Some(c) => closing = None,
            _ if closing.is_some() && (is_any_separator(c) || "-<>".contains(c)) => return '_',
            _ if closing.is_some() || !starts_cell => {}
            '"' => closing = Some('"'),
            '(' if last_parenthesis.is_some_and(|at| at > offset) => closing = Some(')'),
            _ => {}
        }
        c
    });
    (masked.collect(), closing == Some('"'))
}
