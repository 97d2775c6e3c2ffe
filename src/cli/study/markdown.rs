//! Writes Markdown in which the user's text stays text: it cannot add HTML, links, images,
//! emphasis, headings, lists or table cells.

use crate::cli::render::escape;
use crate::picture::results_page::{Cell, Table};

/// A heading. Level 1 is the highest.
pub(super) fn heading(level: usize, text: &str) -> String {
    format!("{} {}\n", "#".repeat(level), inline(text))
}

/// One or more paragraphs, which keep their line breaks.
pub(super) fn paragraphs(text: &str) -> String {
    text.lines().map(|line| block_start(&inline(line.trim())) + "\n").collect()
}

/// A table in GitHub's dialect.
pub(super) fn table(table: &Table) -> String {
    let line = |cells: Vec<String>| format!("| {} |\n", cells.join(" | "));
    let cell = |Cell { text, aside }: &Cell| match aside.as_str() {
        "" => inline(text),
        aside => inline(&format!("{text}, {aside}")),
    };
    let headings = table.headings.iter().map(|heading| inline(heading)).collect();
    let rule = vec!["---".to_owned(); table.headings.len()];
    let rows = table.rows.iter().map(|row| row.iter().map(cell).collect());
    [headings, rule].into_iter().chain(rows).map(line).collect()
}

/// Escapes text within one line. Control characters become visible.
fn inline(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in escape::lines(&text.replace(['\n', '\t'], " ")).chars() {
        match c {
            // Entities, because not every renderer honours a backslash before these.
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '\\' | '`' | '*' | '_' | '[' | ']' | '|' | '~' | '#' | '$' => escaped.extend(['\\', c]),
            _ => escaped.push(c),
        }
    }
    escaped
}

/// Escapes what would start a list, a rule or a heading's underline at the start of a line.
fn block_start(line: &str) -> String {
    let (digits, rest) = line.split_at(line.bytes().take_while(u8::is_ascii_digit).count());
    let is_marker = match digits {
        "" => rest.starts_with(['-', '+', '=', ':']),
        _ => matches!(rest.split(' ').next(), Some("." | ")")),
    };
    if is_marker { format!("{digits}\\{rest}") } else { line.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_is_escaped() {
        for (text, expected) in [
            ("<img src=x> &lt;", "&lt;img src=x&gt; &amp;lt;\n"),
            ("![a](b) *c* `d`", "!\\[a\\](b) \\*c\\* \\`d\\`\n"),
            ("a\n===\n    - b\n# c\n12. d", "a\n\\===\n\\- b\n\\# c\n12\\. d\n"),
            ("\u{1b}[2J\u{202e}", "\\\\u{1b}\\[2J\\\\u{202e}\n"),
            ("1.5 ms (99 %), k=1 - ok", "1.5 ms (99 %), k=1 - ok\n"),
        ] {
            assert_eq!(paragraphs(text), expected);
        }
    }

    #[test]
    fn a_cell_stays_in_its_column_and_row() {
        let cell = Cell::from("a\\|b\nc".to_owned());
        let table = table(&Table { headings: vec!["h".into()], rows: vec![vec![cell]] });
        assert_eq!(table, "| h |\n| --- |\n| a\\\\\\|b c |\n");
    }
}
