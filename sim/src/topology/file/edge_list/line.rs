//! Splits one line of an edge list into words, arrows and attributes. CSV is parsed elsewhere.

use crate::topology::file::attribute::Direction;
use crate::topology::file::link_traits::is_unit;

/// The characters that separate columns in CSV dialects.
pub(super) const DELIMITERS: [char; 4] = ['\t', ';', ',', '|'];

/// Splits off the first line, without its line end.
pub(super) fn first_line(text: &str) -> (&str, &str) {
    let (line, rest) = text.split_once('\n').unwrap_or((text, ""));
    (line.strip_suffix('\r').unwrap_or(line), rest)
}

/// Whether a line is neither a comment nor a row of empty cells.
pub(super) fn has_content(line: &str) -> bool {
    let line = line.trim_start();
    let is_comment =
        (line.starts_with(['#', '%']) && !is_spreadsheet_error(line)) || line.starts_with("//");
    !is_comment && !line.chars().all(|c| is_any_separator(c) || c == '"')
}

/// Whether `text` starts with a spreadsheet's error value, such as `#REF!`.
pub(super) fn is_spreadsheet_error(text: &str) -> bool {
    const ERRORS: [&str; 7] = ["N/A", "REF!", "VALUE!", "DIV/0!", "NAME?", "NUM!", "NULL!"];
    text.strip_prefix('#').is_some_and(|rest| ERRORS.iter().any(|error| rest.starts_with(error)))
}

pub(super) fn is_any_separator(c: char) -> bool {
    c.is_whitespace() || DELIMITERS.contains(&c)
}

/// Splits a line into its cells and the attributes after them, and drops a final `# comment`. The
/// attributes are a Python dictionary or a DOT attribute list, and may contain any separator.
pub(super) fn split_tail(line: &str) -> (&str, Option<&str>) {
    if !line.bytes().any(|byte| matches!(byte, b'#' | b'{' | b'[')) {
        return (line, None);
    }

    let mut is_quoted = false;
    let mut cells = 0;
    let mut previous = ' ';
    let trimmed = line.trim_end().trim_end_matches(';');
    let last_equals = line.rfind('=');
    for (offset, c) in line.char_indices() {
        // A new cell starts here. Attributes and comments can follow only after the two nodes.
        if !is_quoted && is_any_separator(previous) && !is_any_separator(c) {
            let rest = &line[offset + c.len_utf8()..];
            let is_attributes = match c {
                // A dictionary is empty or starts with a quoted key.
                '{' => rest.starts_with(['\'', '"', '}']),
                // A DOT list ends the line and contains an `=`.
                '[' => trimmed.ends_with(']') && last_equals.is_some_and(|at| at > offset),
                _ => false,
            };
            if cells >= 2 && is_attributes {
                return (&line[..offset - previous.len_utf8()], Some(&line[offset..]));
            }

            // A `#` before a number, as in `Room # 5`, is part of a name.
            let is_comment = c == '#'
                && previous.is_whitespace()
                && rest.strip_prefix(' ').is_some_and(|it| !it.starts_with(char::is_numeric));
            if cells >= 2 && is_comment {
                return (line[..offset].trim_end(), None);
            }

            cells += 1;
        }

        is_quoted ^= c == '"';
        previous = c;
    }
    (line, None)
}

/// Splits a line at runs of separators. Quotes and parentheses, as in the tuple `(0, 1)`, keep a
/// word together, and a value keeps its unit.
pub(super) fn words(line: &str, is_separator: fn(char) -> bool) -> impl Iterator<Item = &str> {
    let mut rest = line;
    let mut word_count = 0;
    // Cleared after an unclosed bracket, so that later words do not repeat the search for its end.
    let mut may_group = true;
    std::iter::from_fn(move || {
        rest = rest.trim_start_matches(is_separator);
        // After the two nodes, a `#` starts a comment.
        if rest.is_empty() || (word_count >= 2 && rest.starts_with('#')) {
            return None;
        }
        word_count += 1;

        let word_end =
            |from: usize| rest[from..].find(is_separator).map_or(rest.len(), |it| from + it);
        let mut end = word_end(0);

        // A quote or parenthesis extends the word to its closing character. In the two node columns
        // it must start the word; later it may be inside, as in `latency="1 s"`.
        let opening = rest[..end].find('"').or(rest.starts_with('(').then_some(0));
        if let Some(opening) =
            opening.filter(|offset| may_group && (*offset == 0 || word_count > 2))
        {
            let closing = if rest[opening..].starts_with('"') { '"' } else { ')' };
            let length = rest[opening + 1..].find(closing);
            may_group = length.is_some();
            end = length.map_or(end, |length| word_end(opening + 1 + length));
        }

        // After the two nodes, keep a value and its unit together, as in `4 ms`.
        if word_count > 2 {
            let next_at = rest.len() - rest[end..].trim_start_matches(' ').len();
            let next = &rest[next_at..word_end(next_at)];
            let unit = next.trim_matches(['(', ')', '[', ']']);
            let is_after_number = rest[..end].ends_with(|c: char| c.is_ascii_digit());
            let is_bracketed = unit != next;
            if (is_after_number || is_bracketed) && (is_unit(unit) || unit == "%") {
                end = next_at + next.len();
            }
        }

        let word;
        (word, rest) = rest.split_at(end);
        Some(unquote(word))
    })
}

/// Removes the double quotes around `text`, if any.
pub(super) fn unquote(text: &str) -> &str {
    text.strip_prefix('"').and_then(|text| text.strip_suffix('"')).unwrap_or(text)
}

/// The direction of an arrow such as `->`, `--` or `<->`, or `None` if the cell is not an arrow.
pub(super) fn arrow_direction(cell: &str) -> Option<Direction> {
    let direction = || match (cell.contains(['<', '←', '⟵']), cell.contains(['>', '→', '⟶']))
    {
        (false, true) => Direction::Forward,
        (true, false) => Direction::Other,
        _ => Direction::Undirected,
    };
    (leading_arrow(cell) == Some(cell)).then(direction)
}

/// The arrow that `text` starts with. Its shaft may have any length, as in `<---->` or `==>`.
fn leading_arrow(text: &str) -> Option<&str> {
    let shaft = text.strip_prefix('<').unwrap_or(text);
    let rest = match shaft.chars().next()? {
        '-' => {
            let head = shaft.trim_start_matches('-');
            head.strip_prefix('>').unwrap_or(head)
        }
        '=' => shaft.trim_start_matches('=').strip_prefix('>')?,
        _ => text.strip_prefix(['→', '←', '↔', '⟶', '⟵', '⟷'])?,
    };
    Some(&text[..text.len() - rest.len()])
}

/// Splits `a -> b` at its first arrow, into the source, the arrow and the rest. In a line without
/// spaces, such as `a-1->b`, a lone hyphen is part of a name.
pub(super) fn split_at_arrow(line: &str) -> Option<[&str; 3]> {
    let line = line.trim().trim_end_matches(';');

    // Finds an arrow that is a word of its own, and its offset. `is_hyphen` selects whether to
    // look for a lone hyphen or for any other arrow.
    let spaced = |is_hyphen: bool| {
        let mut words = words(line, char::is_whitespace).skip(1);
        let arrow =
            words.find(|word| arrow_direction(word).is_some() && (*word == "-") == is_hyphen)?;
        // `arrow` is a slice of `line`, so the difference of their addresses is its offset.
        Some((arrow.as_ptr().addr() - line.as_ptr().addr(), arrow))
    };

    // Finds the first arrow in a line without any spaces.
    let unspaced = || {
        // Starting again within a run of `=` would take quadratic time.
        let starts = line.char_indices().filter(|(at, c)| *c != '=' || !line[..*at].ends_with('='));
        let mut found = starts.filter_map(|(at, _)| Some((at, leading_arrow(&line[at..])?)));
        found.find(|(_, arrow)| *arrow != "-").filter(|_| !line.contains(char::is_whitespace))
    };

    // A lone hyphen counts only if there is no other arrow between spaces.
    let spaced_arrow = || spaced(false);
    let spaced_hyphen = || spaced(true);
    let (offset, arrow) = spaced_arrow().or_else(spaced_hyphen).or_else(unspaced)?;
    Some([line[..offset].trim(), arrow, line[offset + arrow.len()..].trim()])
}

/// Whether a cell is a decimal number, with a point or a comma.
pub(super) fn is_number(cell: &str) -> bool {
    cell.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c))
        && cell.replacen(',', ".", 1).parse::<f64>().is_ok()
}

/// Whether a cell holds named attributes.
pub(super) fn has_attributes(cell: &str) -> bool {
    cell.starts_with('{') || cell.contains('=')
}

/// The names and values in `name=value`, `[name=value, …]` or `{'name': value, …}`.
pub(super) fn attributes(cell: &str) -> impl Iterator<Item = (&str, &str)> {
    let is_list = cell.starts_with(['{', '[']);
    let is_dictionary = cell.starts_with('{');

    let mut quote = None;
    let mut depth = 0usize;
    let mut is_escaped = false;
    let mut previous = ' ';
    // Entries end at separators outside quotes and nested brackets. Except in a dictionary, a space
    // is a separator too, unless it follows `=`.
    let is_boundary = move |c: char| {
        let is_outside = quote.is_none() && depth <= 1;
        let may_end_value = previous != '=';
        previous = if c == ' ' { previous } else { c };

        match c {
            _ if std::mem::take(&mut is_escaped) => {}
            '\\' => is_escaped = true,
            _ if quote == Some(c) => quote = None,
            _ if quote.is_some() => {}
            '\'' | '"' => quote = Some(c),
            '{' | '[' | '(' => depth += 1,
            '}' | ']' | ')' => depth = depth.saturating_sub(1),
            _ => {}
        }

        let is_space = c == ' ' && !is_dictionary && may_end_value;
        is_list && is_outside && (is_space || matches!(c, ',' | ';' | '}' | ']'))
    };

    cell.split(is_boundary).filter_map(move |entry| {
        let (name, value) = entry.split_once(if is_dictionary { ':' } else { '=' })?;
        let is_padding = |c: char| " '\"{[".contains(c);
        Some((name.trim_matches(is_padding), value.trim_matches(is_padding)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_tuples_and_units_stay_together() {
        let split = |line| words(line, char::is_whitespace).collect::<Vec<_>>();
        assert_eq!(split(" \"New York\"\t(0, 1) 4 ms #x y"), ["New York", "(0, 1)", "4 ms"]);
        // In the first two columns, `5 s` is two nodes and not a duration.
        assert_eq!(split("5 s latency=\"1 s\" x"), ["5", "s", "latency=\"1 s\"", "x"]);
        // An unclosed parenthesis or quote groups nothing.
        assert_eq!(split("(a \"b"), ["(a", "\"b"]);
    }

    #[test]
    fn finds_only_top_level_attributes() {
        let found = |cell| attributes(cell).collect::<Vec<_>>();
        assert_eq!(
            found("{'note': \"it's, 'a': 1\", 'pos': (1, 2), 'latency': '4 ms'}")[1..],
            [("pos", "(1, 2)"), ("latency", "4 ms")]
        );
        assert_eq!(found("[a=1 b=\"x y\", c= 3];"), [("a", "1"), ("b", "x y"), ("c", "3")]);
        assert_eq!(found("latency=1,5 ms"), [("latency", "1,5 ms")]);
    }
}
