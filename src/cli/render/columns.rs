//! Columns that line up, and fit the terminal.

use std::sync::OnceLock;

/// The width of the terminal that tables go to. Pipes and files have none: their readers want a row on one line.
static WIDTH: OnceLock<usize> = OnceLock::new();

/// Has all tables of this process fit so many columns.
pub(crate) fn fit(width: usize) {
    // A process has one stdout.
    let _ = WIDTH.set(width);
}

/// How many columns a table may take.
pub(crate) fn room() -> usize {
    WIDTH.get().copied().unwrap_or(usize::MAX)
}

/// Lines up rows under their headings, two spaces between columns. A column whose heading begins
/// with `>` leans to the right.
///
/// Cells hold digits, addresses and words of ours, so a character is a column wide.
pub(crate) fn table<const N: usize>(headings: [&str; N], rows: Vec<[String; N]>) -> String {
    lines(&headings, rows.into_iter().map(Vec::from).collect())
}

/// The same where the number of columns is not known beforehand; each row has as many cells as there are headings.
pub(crate) fn lines(headings: &[&str], rows: Vec<Vec<String>>) -> String {
    within(room(), headings, rows)
}

/// A table that is too wide goes on below, with its first column repeated.
fn within(room: usize, headings: &[&str], mut rows: Vec<Vec<String>>) -> String {
    let name = |heading: &&str| heading.trim_start_matches('>').to_owned();
    rows.insert(0, headings.iter().map(name).collect());
    let width = |column: usize| rows.iter().map(|row| visible(&row[column])).max();
    let widths: Vec<usize> = (0..headings.len()).filter_map(width).collect();
    let cell = |row: &[String], column: usize| {
        let gap = " ".repeat(widths[column] - visible(&row[column]));
        if headings[column].starts_with('>') {
            gap + &row[column]
        } else {
            row[column].clone() + &gap
        }
    };
    let part = |(index, columns): (usize, &Vec<usize>)| {
        let says_more = |row: &&Vec<String>| {
            index == 0 || columns[1..].iter().any(|column| !row[*column].is_empty())
        };
        let line = |row: &Vec<String>| {
            let cells: Vec<String> = columns.iter().map(|column| cell(row, *column)).collect();
            folded(cells.join("  ").trim_end(), room, (widths[0] + 2).min(room / 2)) + "\n"
        };
        let lines: Vec<String> = rows.iter().filter(says_more).map(line).collect();
        // Headings alone say nothing.
        (index == 0 || rows[1..].iter().any(|row| says_more(&row))).then(|| lines.concat())
    };
    parts(&widths, room).iter().enumerate().filter_map(part).collect::<Vec<_>>().join("\n")
}

/// The columns of each part of a table: the first, and as many others as fit, one at least.
fn parts(widths: &[usize], room: usize) -> Vec<Vec<usize>> {
    let (mut parts, mut part) = (Vec::new(), vec![0]);
    for (column, width) in widths.iter().enumerate().skip(1) {
        let used: usize = part.iter().map(|column| widths[*column] + 2).sum();
        if part.len() > 1 && *width > 0 && used + width > room {
            parts.push(std::mem::replace(&mut part, vec![0]));
        }
        part.push(column);
    }
    parts.push(part);
    parts
}

/// A line, broken between words where it is too long. The further lines are indented.
pub(crate) fn folded(line: &str, room: usize, indent: usize) -> String {
    let (mut text, mut used) = (String::new(), 0);
    for word in line.split_inclusive(' ') {
        if word != " " && used > indent && used + visible(word.trim_end()) > room {
            text.truncate(text.trim_end().len());
            text.push_str(&format!("\n{:indent$}", ""));
            used = indent;
        }
        text.push_str(word);
        used += visible(word);
    }
    text
}

/// How many columns a text takes: its colours take none.
pub(crate) fn visible(text: &str) -> usize {
    let codes = text.split('\x1b').skip(1).filter_map(|rest| Some(rest.find('m')? + 2));
    text.chars().count().saturating_sub(codes.sum())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wide_table_goes_on_below_and_colours_take_no_room() {
        let rows = [["\x1b[1m1\x1b[0m", "up", "one two three"], ["2", "down", ""]];
        let rows = rows.map(|row| row.map(String::from).to_vec()).to_vec();
        let text = within(10, &[">n", "state", "words"], rows).replace("\x1b[1m1\x1b[0m", "1");
        assert_eq!(text, "n  state\n1  up\n2  down\n\nn  words\n1  one two\n   three\n");
    }

    #[test]
    fn columns_line_up() {
        let rows =
            vec![["4", "alive", "12"].map(String::from), ["10", "dead", ""].map(String::from)];
        assert_eq!(
            table([">node", "state", ">n"], rows),
            "node  state   n\n   4  alive  12\n  10  dead\n"
        );
    }
}
