//! Tables and line wrapping, measured in terminal columns.

use std::sync::OnceLock;

use textwrap::core::Word;
use textwrap::{Options, WordSeparator, WordSplitter, WrapAlgorithm};
use unicode_width::UnicodeWidthStr;

/// The terminal's width. Unset for pipes and files, whose readers expect one line per row.
static WIDTH: OnceLock<usize> = OnceLock::new();

/// Sets the maximum width of all tables in this process.
pub(crate) fn set_max_width(width: usize) {
    // A process has one stdout.
    let _ = WIDTH.set(width);
}

/// Returns the maximum width of a table.
pub(crate) fn max_width() -> usize {
    WIDTH.get().copied().unwrap_or(usize::MAX)
}

/// Aligns rows under their headings, with two spaces between columns. A column whose heading
/// starts with `>` is right-aligned.
pub(crate) fn table<const N: usize>(headings: [&str; N], rows: Vec<[String; N]>) -> String {
    lines(&headings, rows.into_iter().map(Vec::from).collect())
}

/// Like [`table`], for a variable number of columns. Each row must have one cell per heading.
pub(crate) fn lines(headings: &[&str], rows: Vec<Vec<String>>) -> String {
    labelled(1, headings, rows)
}

/// Like [`lines`], if it takes the first `labels` columns to name a row.
pub(crate) fn labelled(labels: usize, headings: &[&str], rows: Vec<Vec<String>>) -> String {
    within(max_width(), labels, headings, rows)
}

/// Lays out a table. Columns that do not fit continue below, with the `labels` repeated.
fn within(room: usize, labels: usize, headings: &[&str], mut rows: Vec<Vec<String>>) -> String {
    let name = |heading: &&str| heading.trim_start_matches('>').to_owned();
    rows.insert(0, headings.iter().map(name).collect());
    let width = |column: usize| rows.iter().map(|row| display_width(&row[column])).max();
    let widths: Vec<usize> = (0..headings.len()).filter_map(width).collect();

    let cell = |row: &[String], column: usize| {
        let gap = " ".repeat(widths[column] - display_width(&row[column]));
        if headings[column].starts_with('>') {
            gap + &row[column]
        } else {
            row[column].clone() + &gap
        }
    };

    let part = |(index, columns): (usize, &Vec<usize>)| {
        let has_more_cells = |row: &&Vec<String>| {
            index == 0 || columns[labels..].iter().any(|column| !row[*column].is_empty())
        };
        let line = |row: &Vec<String>| {
            let cells: Vec<String> = columns.iter().map(|column| cell(row, *column)).collect();
            let line = cells.join("  ");
            let line = line.trim_end();
            // Empty labels give way, because wrapping would keep them as an indent.
            let blanks = line.len() - line.trim_start_matches(' ').len();
            let excess = display_width(line).saturating_sub(room);
            wrap(&line[blanks.min(excess)..], room, (widths[0] + 2).min(room / 2)) + "\n"
        };
        let lines: Vec<String> = rows.iter().filter(has_more_cells).map(line).collect();
        // Omit a continuation that has only headings.
        (index == 0 || rows[1..].iter().any(|row| has_more_cells(&row))).then(|| lines.concat())
    };

    parts(&widths, labels, room).iter().enumerate().filter_map(part).collect::<Vec<_>>().join("\n")
}

/// Splits the columns into parts: each has the labels and as many others as fit, at least one.
fn parts(widths: &[usize], labels: usize, room: usize) -> Vec<Vec<usize>> {
    let mut parts = Vec::new();
    let mut part = Vec::from_iter(0..labels);
    for (column, width) in widths.iter().enumerate().skip(labels) {
        let used: usize = part.iter().map(|column| widths[*column] + 2).sum();
        if part.len() > labels && *width > 0 && used + width > room {
            parts.push(std::mem::replace(&mut part, Vec::from_iter(0..labels)));
        }
        part.push(column);
    }
    parts.push(part);
    parts
}

/// Wraps a line at spaces to `width` columns, indenting continuation lines by `indent`.
///
/// Words are never split, not even at hyphens, so that options and addresses can be copied.
pub(crate) fn wrap(line: &str, width: usize, indent: usize) -> String {
    wrap_at(WordSeparator::AsciiSpace, line, width, indent)
}

/// Like [`wrap`], but a command between backticks stays in one piece, so that it can be pasted.
pub(crate) fn wrap_around_commands(line: &str, width: usize, indent: usize) -> String {
    fn words(line: &str) -> Box<dyn Iterator<Item = Word<'_>> + '_> {
        let mut is_in_command = false;
        let ends_word = move |character| {
            is_in_command ^= character == '`';
            character == ' ' && !is_in_command
        };
        Box::new(line.split_inclusive(ends_word).map(Word::from))
    }
    wrap_at(WordSeparator::Custom(words), line, width, indent)
}

fn wrap_at(separator: WordSeparator, line: &str, width: usize, indent: usize) -> String {
    if display_width(line) <= width {
        return line.to_owned();
    }
    let text = line.trim_start_matches(' ');
    let indent = " ".repeat(indent);
    let options = Options::new(width)
        .initial_indent(&line[..line.len() - text.len()])
        .subsequent_indent(&indent)
        .break_words(false)
        .word_separator(separator)
        .word_splitter(WordSplitter::NoHyphenation)
        .wrap_algorithm(WrapAlgorithm::FirstFit);
    textwrap::fill(text, options)
}

/// Returns the display width of `text` in terminal columns, ignoring ANSI colour codes.
pub(crate) fn display_width(text: &str) -> usize {
    let mut parts = text.split('\x1b');
    let first = parts.next().unwrap_or_default();
    let styled = parts.map(|part| part.split_once('m').map_or(part, |(_code, text)| text));
    first.width() + styled.map(UnicodeWidthStr::width).sum::<usize>()
}

/// Joins items. If they exceed `room`, the `gap` for their count replaces some before the last.
pub(crate) fn elided(
    items: &[String],
    joiner: &str,
    room: usize,
    gap: impl Fn(usize) -> String,
) -> String {
    let whole = items.join(joiner);
    let [first, middle @ .., last] = items else { return whole };
    if middle.is_empty() || display_width(&whole) <= room {
        return whole;
    }
    let mut used = display_width(&[first.as_str(), &gap(middle.len()), last].join(joiner));
    let fitting = middle.iter().take_while(|item| {
        used += display_width(item) + display_width(joiner);
        used <= room
    });
    let kept = fitting.count();
    [items[..=kept].join(joiner).as_str(), &gap(middle.len() - kept), last].join(joiner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn width_is_measured_in_terminal_columns() {
        for (text, width) in [("東京", 4), ("e\u{301}", 1), ("🍌", 2), ("\x1b[1m東m\x1b[0m µs", 6)]
        {
            assert_eq!(display_width(text), width, "{text:?}");
        }
        let rows = vec![["東京", "1"].map(String::from), ["Graz", "2"].map(String::from)];
        assert_eq!(table(["city", "n"], rows), "city  n\n東京  1\nGraz  2\n");
        assert_eq!(wrap("東京 大阪 京都", 9, 2), "東京 大阪\n  京都");
    }

    #[test]
    fn wrapping_keeps_words_and_indentation() {
        assert_eq!(wrap("  --num-nodes is long", 8, 4), "  --num-nodes\n    is\n    long");
    }

    #[test]
    fn wraps_wide_tables_and_ignores_colours() {
        let rows = [["\x1b[1m1\x1b[0m", "up", "one two three"], ["2", "down", ""]];
        let rows = rows.map(|row| row.map(String::from).to_vec()).to_vec();
        let text = within(10, 1, &[">n", "state", "words"], rows).replace("\x1b[1m1\x1b[0m", "1");
        assert_eq!(text, "n  state\n1  up\n2  down\n\nn  words\n1  one two\n   three\n");
    }

    #[test]
    fn every_part_repeats_all_labels() {
        let rows = [["a", "0%", "1", "2"], ["", "", "±1", ""], ["a", "5%", "3", "4"]];
        let rows = rows.map(|row| row.map(String::from).to_vec()).to_vec();
        let text = within(14, 2, &["s", "loss", ">one", ">two"], rows);
        let second = text.split_once("\n\n").unwrap().1;
        assert_eq!(second, "s  loss  two\na  0%      2\na  5%      4\n");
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
