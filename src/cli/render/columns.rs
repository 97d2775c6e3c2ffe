//! Columns that line up.

/// Lines up rows under their headings, two spaces between columns. A column whose heading begins
/// with `>` leans to the right.
///
/// Cells hold digits, addresses and words of ours, so a character is a column wide.
pub(crate) fn table<const N: usize>(headings: [&str; N], rows: Vec<[String; N]>) -> String {
    lines(&headings, rows.into_iter().map(Vec::from).collect())
}

/// The same where the number of columns is not known beforehand; each row has as many cells as there are headings.
pub(crate) fn lines(headings: &[&str], mut rows: Vec<Vec<String>>) -> String {
    let name = |heading: &&str| heading.trim_start_matches('>').to_owned();
    rows.insert(0, headings.iter().map(name).collect());
    let width = |column: usize| rows.iter().map(|row| visible(&row[column])).max();
    let widths: Vec<usize> = (0..headings.len()).filter_map(width).collect();
    let cell = |(column, cell): (usize, &String)| {
        let width = widths[column] + cell.chars().count() - visible(cell);
        match headings[column].starts_with('>') {
            true => format!("{cell:>width$}"),
            false => format!("{cell:<width$}"),
        }
    };
    let line = |row: &Vec<String>| {
        let cells: Vec<String> = row.iter().enumerate().map(cell).collect();
        format!("{}\n", cells.join("  ").trim_end())
    };
    rows.iter().map(line).collect()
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
    fn columns_line_up() {
        let rows =
            vec![["4", "alive", "12"].map(String::from), ["10", "dead", ""].map(String::from)];
        assert_eq!(
            table([">node", "state", ">n"], rows),
            "node  state   n\n   4  alive  12\n  10  dead\n"
        );
    }
}
