//! Numbers as spreadsheets save them: with a decimal point or comma, grouped digits, an exponent or
//! a percent sign.

use crate::experiment::error::CellError;

/// The characters that only ever group digits.
const SPACERS: [char; 5] = [' ', '\u{a0}', '\u{202f}', '\'', '’'];

/// The decimal separator that `text` proves its file to use. `0,5` and `1.234,5` prove a comma, but
/// `1,234` proves nothing.
pub(super) fn decimal_mark(text: &str) -> Option<char> {
    let mut marks = ['.', ','].into_iter().filter(|mark| with_mark(text, *mark).is_some());
    marks.next().filter(|_| marks.next().is_none() && text.contains(['.', ',']))
}

/// Parses a number. `mark` is the decimal separator of its file, if known.
pub(super) fn parse(text: &str, mark: Option<char>) -> Result<f64, CellError> {
    let read = |mark| with_mark(text, mark);
    match mark {
        Some(mark) => read(mark).ok_or_else(|| match read('.').or(read(',')) {
            Some(_) => CellError::OtherDecimalMark { expected: mark },
            None => CellError::NotANumber,
        }),
        None => match (read('.'), read(',')) {
            (Some(a), Some(b)) if a != b => Err(CellError::AmbiguousNumber),
            (a, b) => a.or(b).ok_or(CellError::NotANumber),
        },
    }
}

/// Parses a finite number whose decimal separator is `mark`.
fn with_mark(text: &str, mark: char) -> Option<f64> {
    if let Some(number) = text.parse::<f64>().ok().filter(|_| mark == '.') {
        return number.is_finite().then_some(number);
    }
    if let Some(percent) = text.strip_suffix('%').filter(|rest| !rest.contains('%')) {
        // Dividing by 100 would round twice.
        return format!("{}e-2", with_mark(percent.trim_end(), mark)?).parse().ok();
    }

    let (sign, text) = match text.strip_prefix(['-', '−']) {
        Some(rest) => ("-", rest),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    let (whole, rest) = text.split_at(text.find([mark, 'e', 'E']).unwrap_or(text.len()));
    if rest.contains(if mark == '.' { ',' } else { '.' }) {
        return None;
    }

    let number: f64 =
        format!("{sign}{}{}", ungrouped(whole)?, rest.replace(',', ".")).parse().ok()?;
    number.is_finite().then_some(number)
}

/// Removes the separators from the integer part, unless they are not where thousands end.
fn ungrouped(whole: &str) -> Option<String> {
    let mut groups = whole.split(|c| c == '.' || c == ',' || SPACERS.contains(&c));
    let first = groups.next()?;
    let can_lead = (1..=3).contains(&first.len()) && !first.starts_with('0');
    let mut digits = first.to_owned();
    for group in groups {
        if !can_lead || group.len() != 3 {
            return None;
        }
        digits += group;
    }
    digits.bytes().all(|byte| byte.is_ascii_digit()).then_some(digits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spreadsheet_notations_are_read() {
        for (text, mark, expected) in [
            ("202.625", '.', 202.625),
            ("202,625", ',', 202.625),
            ("1,621", '.', 1621.0),
            ("1.234.567,5", ',', 1_234_567.5),
            ("1\u{202f}234,5", ',', 1234.5),
            ("1'234.5", '.', 1234.5),
            ("99,05 %", ',', 0.9905),
            ("4,5E-06", ',', 4.5e-6),
            ("−0,25", ',', -0.25),
        ] {
            assert_eq!(parse(text, Some(mark)), Ok(expected), "{text}");
        }
    }

    #[test]
    fn damaged_and_ambiguous_numbers_are_rejected() {
        for text in ["25. Jan", "1.2.2026", "#DIV/0!", "inf", "1e999", "1,2,3", "%", "1%%", "--1"] {
            for mark in [None, Some('.'), Some(',')] {
                assert_eq!(parse(text, mark), Err(CellError::NotANumber), "{text}");
            }
        }
        assert_eq!(parse("1,621", None), Err(CellError::AmbiguousNumber));
        assert_eq!(parse("0.5", Some(',')), Err(CellError::OtherDecimalMark { expected: ',' }));
    }

    #[test]
    fn only_unambiguous_numbers_prove_a_decimal_mark() {
        let marks = ["12", "1,234", "1.234", "0,234", "1234.567", "1.234,5", "1,234,567", "a,b"];
        let (comma, point) = (Some(','), Some('.'));
        assert_eq!(marks.map(decimal_mark), [None, None, None, comma, point, comma, point, None]);
    }
}
