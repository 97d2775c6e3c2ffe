//! Tables in the dialects of spreadsheets, intact and damaged.

use proptest::prelude::*;

use super::*;

type Rows = Vec<(u64, Option<f64>)>;

/// Reads the columns `run` and `value`.
fn read(bytes: impl Into<Vec<u8>>) -> Result<(Rows, Outcome), Error> {
    let mut rows = Vec::new();
    let sheet = Sheet::new("t.csv".into(), Text::decode(bytes.into()), "run", &[])?;
    let Some(mut sheet) = sheet else { return Ok((rows, Outcome::default())) };
    let (run, value) = (sheet.column("run")?, sheet.column("value")?);
    let outcome = sheet.for_each(|row| {
        rows.push((row.integer(&run)?.unwrap_or(0), row.number(&value, -1.0..=NUMBER_MAX)?));
        Ok(())
    })?;
    Ok((rows, outcome))
}

fn rejection(text: &str) -> (Option<usize>, TableError) {
    match read(text) {
        Err(Error::Table { line, error, .. }) => (line, error),
        other => panic!("{text:?}: {other:?}"),
    }
}

#[test]
fn errors_name_the_line_whatever_ends_it() {
    for end in ["\n", "\r\n", "\r"] {
        let text = ["A title", "run;value;note", "0;0,5;\"two", "lines\"", "", "1;oops;", ""];
        let (column, value) = ("value".into(), "oops".into());
        let expected = TableError::Cell { column, value, error: CellError::NotANumber };
        assert_eq!(rejection(&text.join(end)), (Some(6), expected), "{end:?}");
    }
}

#[test]
fn ambiguous_tables_are_rejected() {
    for (text, line) in [
        ("run,value,Value\n0,1,2\n", Some(1)),
        ("run,value\n0,0,5\n", Some(2)),
        ("run,value\n0\n1,2\n", Some(2)),
        ("run,value\n0,\"1,621\"\n", Some(2)),
        ("run;value\n0;1.621\n", Some(2)),
        ("run;value\n0;0,5\n1;0.5\n", Some(3)),
        ("run;value\n0;2,28571E+16\n", Some(2)),
        ("0,1\n1,2\n", None),
    ] {
        assert_eq!(rejection(text).0, line, "{text:?}");
    }
}

#[test]
fn a_later_number_settles_the_decimal_separator() {
    let value = |text| read(text).unwrap().0[0].1;
    assert_eq!(value("run,value\n0,\"1,621\"\n1,\"0,5\"\n"), Some(1.621));
    assert_eq!(value("run,value\n0,\"1,621\"\n1,0.5\n"), Some(1621.0));
}

#[test]
fn column_names_may_be_written_as_words() {
    assert_eq!(normalized(" Time to-50_US "), "time_to_50_us");
}

#[test]
fn only_the_standard_dialect_has_truncated_rows() {
    let (rows, outcome) = read("run,value\n0,12\n1,1").unwrap();
    assert_eq!((rows.len(), outcome.truncated), (1, Some(Some(1))));
    let (rows, outcome) = read("run,value\r\n0,12\r\n1,1").unwrap();
    assert_eq!((rows.len(), outcome.truncated), (2, None));
}

#[test]
fn formulas_are_written_as_text() {
    for text in ["=1+1", "+5", "-n 8 circular", "@SUM(A1)", " \t=1"] {
        assert_eq!(text_cell(text), format!("'{text}"));
    }
    assert_eq!(text_cell("push:fanout=3"), "push:fanout=3");
}

/// How a spreadsheet saves a table.
#[derive(Clone, Debug)]
struct Dialect {
    delimiter: u8,
    has_decimal_comma: bool,
    quotes_all: bool,
    has_title: bool,
    line_end: &'static str,
    /// UTF-8, UTF-8 with a byte order mark, UTF-16LE or UTF-16BE.
    encoding: u8,
    order: Vec<usize>,
}

impl Dialect {
    fn save(&self, rows: &Rows) -> Vec<u8> {
        let style = if self.quotes_all { csv::QuoteStyle::Always } else { Default::default() };
        let mut builder = csv::WriterBuilder::new();
        let mut writer = builder.delimiter(self.delimiter).quote_style(style).from_writer(vec![]);
        let mut write = |cells: [&str; 3]| {
            writer.write_record(self.order.iter().map(|index| cells[*index])).unwrap();
        };
        if self.has_title {
            write(["Results, 2nd try", "", ""]);
            write(["", "", ""]);
        }
        write(["Run", " value ", "my notes"]);
        for (run, value) in rows {
            let value = value.map_or(String::new(), |value| value.to_string());
            let value = if self.has_decimal_comma { value.replace('.', ",") } else { value };
            write([&run.to_string(), &value, "1.5; \"é\",\n2,5"]);
        }
        let text = String::from_utf8(writer.into_inner().unwrap()).unwrap();
        let text = text.replace('\n', self.line_end);
        let marked = format!("\u{feff}{text}");
        match self.encoding {
            0 => text.into_bytes(),
            1 => marked.into_bytes(),
            2 => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            _ => marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        }
    }
}

prop_compose! {
    fn dialect()(
        delimiter in prop::sample::select(&DELIMITERS[..]),
        [has_decimal_comma, quotes_all, has_title] in any::<[bool; 3]>(),
        line_end in prop::sample::select(&["\n", "\r\n", "\r"][..]),
        encoding in 0..4_u8,
        order in Just(vec![0, 1, 2]).prop_shuffle(),
    ) -> Dialect {
        Dialect { delimiter, has_decimal_comma, quotes_all, has_title, line_end, encoding, order }
    }
}

fn rows() -> impl Strategy<Value = Rows> {
    let eighths = (0..8_000_u32).prop_map(|eighths| f64::from(eighths) / 8.0);
    let value = prop::option::of(prop_oneof![-1.0..1e9, eighths]);
    prop::collection::vec((any::<u64>(), value), 0..6)
}

proptest! {
    #[test]
    #[ignore = "slow"]
    fn any_dialect_gives_the_same_values(dialect in dialect(), mut rows in rows()) {
        // Without an unambiguous number, a file may be rejected but must not be misread.
        if let Ok((read, _)) = read(dialect.save(&rows)) {
            prop_assert_eq!(&read, &rows);
        }
        rows.push((7, Some(0.5)));
        prop_assert_eq!(read(dialect.save(&rows)).unwrap().0, rows);
    }

    #[test]
    #[ignore = "slow"]
    fn damage_causes_no_panic(
        dialect in dialect(),
        rows in rows(),
        edits in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 0..4),
        end in any::<prop::sample::Index>(),
    ) {
        let mut bytes = dialect.save(&rows);
        for (index, byte) in edits {
            *index.get_mut(&mut bytes) = byte;
        }
        let _ = read(&bytes[..=end.index(bytes.len())]);
    }
}
