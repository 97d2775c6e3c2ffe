//! A table of one-way latencies between regions, as CSV.
//!
//! ```text
//! region,  Europe, America
//! Europe,  10ms,   45ms
//! America, 45ms,   20ms
//! ```
//!
//! Each row is a sender and each column a receiver. An empty cell takes the latency of the opposite
//! direction.

use std::sync::Arc;
use std::time::Duration;

use gossip_sim::topology::file::link_traits::parse_latency;

use crate::experiment::text::{Text, line_at};

/// The largest table, in bytes.
pub(crate) const BYTES_MAX: u64 = 1 << 20;
/// The most regions.
pub(super) const REGIONS_MAX: usize = 256;
/// The most rows above the header.
const TITLE_ROWS_MAX: usize = 20;
const SEPARATORS: [u8; 4] = *b"\t;,|";
/// The most characters of a cell that an error quotes.
const QUOTED_CHARS_MAX: usize = 40;

/// Named regions and the latencies between them.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LatencyMatrix {
    pub(crate) names: Vec<String>,
    /// By sender and then receiver, in the order of `names`.
    pub(crate) latencies: Arc<[Vec<Duration>]>,
}

/// Why a text is not a latency matrix.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MatrixError {
    #[error(
        "expected a row of region names, and below it one row per region that starts with its name"
    )]
    NoHeader,
    #[error("it has {0} regions, and the limit is {REGIONS_MAX}")]
    TooManyRegions(usize),
    #[error("line {line}: column {column} has no region name")]
    Unnamed { line: usize, column: usize },
    #[error("line {line}: the region '{name}' appears twice")]
    Repeated { line: usize, name: String },
    #[error("line {line}: '{name}' is not a region of the header")]
    UnknownRegion { line: usize, name: String },
    #[error("the region '{0}' has no row")]
    MissingRow(String),
    #[error("line {line} has more cells than the header; quote numbers with a decimal comma")]
    LongRow { line: usize },
    #[error("line {line}: '{text}' is not a latency of at most 1 minute, such as 40ms or 1.5ms")]
    Latency { line: usize, text: String },
    #[error("the latency from '{from}' to '{to}' is missing")]
    MissingLatency { from: String, to: String },
    #[error("line {line}: '{text}' suggests round-trip times; halve them, and remove that word")]
    RoundTrip { line: usize, text: String },
}

/// A row that is not blank, without its trailing empty cells.
struct Row {
    /// Its offset in the text.
    at: usize,
    cells: Vec<String>,
}

impl LatencyMatrix {
    /// Parses a file in UTF-8 or UTF-16.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, MatrixError> {
        Self::parse(&Text::decode(bytes.to_vec()).content)
    }

    /// Parses a table with any common separator. Titles above it, and notes below and beside it,
    /// are skipped. Names are compared without regard to ASCII case.
    pub(crate) fn parse(text: &str) -> Result<Self, MatrixError> {
        for separator in SEPARATORS {
            let rows = rows(text, separator);
            // The header is the row that names the region of the next one.
            let is_header = |pair: &[Row]| {
                let (column, name) = pair[1].label();
                pair[0].cells.iter().skip(column + 1).any(|cell| cell.eq_ignore_ascii_case(name))
            };
            let header = rows.windows(2).take(TITLE_ROWS_MAX + 1).position(is_header);
            // Among rows of latencies, a number may match by chance.
            let is_chance = |at: &usize| {
                let is_number = |cell| parse_latency(cell, "ms").is_some();
                let (column, name) = rows[at + 1].label();
                let follows_row = *at > 0 && rows[at - 1].cells.len() == rows[*at].cells.len();
                is_number(name) && (follows_row || is_number(rows[*at].cell(column)))
            };
            if let Some(header) = header.filter(|at| !is_chance(at)) {
                return Self::from_rows(text, &rows, header);
            }
        }
        Err(MatrixError::NoHeader)
    }

    /// The lowest and the highest latency.
    pub(crate) fn range(&self) -> (Duration, Duration) {
        let all = || self.latencies.iter().flatten().copied();
        (all().min().unwrap_or_default(), all().max().unwrap_or_default())
    }

    fn from_rows(text: &str, rows: &[Row], header: usize) -> Result<Self, MatrixError> {
        let line = |row: &Row| line_at(text, row.at);
        let (titles, body, header) = (&rows[..header], &rows[header + 1..], &rows[header]);
        let first = body[0].label().0 + 1;
        if header.cells.len() - first > REGIONS_MAX {
            return Err(MatrixError::TooManyRegions(header.cells.len() - first));
        }
        let holds_notes = |column: usize| {
            let mut cells = body.iter().map(|row| row.cell(column)).filter(|it| !it.is_empty());
            let is_text = |cell: &str| !cell.starts_with(|c: char| c.is_ascii_digit());
            let is_named =
                |row: &Row| row.cell(first - 1).eq_ignore_ascii_case(header.cell(column));
            cells.next().is_some_and(is_text) && cells.all(is_text) && !body.iter().any(is_named)
        };
        let columns: Vec<usize> =
            (first..header.cells.len()).filter(|it| !holds_notes(*it)).collect();
        let names = header.names(&columns, line(header))?;
        let captions = titles.iter().map(|row| (row, &row.cells[..]));
        let mut unit = "ms";
        for (row, cells) in captions.chain([(header, &header.cells[..first])]) {
            for cell in cells {
                if is_round_trip(cell) {
                    return Err(MatrixError::RoundTrip { line: line(row), text: quoted(cell) });
                }
                unit = unit_in(cell).unwrap_or(unit);
            }
        }
        let mut given: Vec<Option<Vec<Option<Duration>>>> = vec![None; names.len()];
        for row in body {
            let name = row.cell(first - 1);
            let Some(region) = names.iter().position(|it| it.eq_ignore_ascii_case(name)) else {
                if row.label().0 + 1 == row.cells.len() {
                    continue;
                }
                return Err(MatrixError::UnknownRegion { line: line(row), name: quoted(name) });
            };
            if row.cells.len() > header.cells.len() {
                return Err(MatrixError::LongRow { line: line(row) });
            }
            let latency = |column: &usize| match row.cell(*column) {
                "" | "-" => Ok(None),
                cell => parse_latency(cell, unit)
                    .map(Some)
                    .ok_or_else(|| MatrixError::Latency { line: line(row), text: quoted(cell) }),
            };
            let latencies = columns.iter().map(latency).collect::<Result<_, _>>()?;
            if given[region].replace(latencies).is_some() {
                return Err(MatrixError::Repeated { line: line(row), name: quoted(name) });
            }
        }
        let row = |(row, name): (Option<_>, &String)| {
            row.ok_or_else(|| MatrixError::MissingRow(quoted(name)))
        };
        let given: Vec<_> = given.into_iter().zip(&names).map(row).collect::<Result<_, _>>()?;
        Self::mirrored(names, &given)
    }

    /// Fills each empty cell from the opposite direction.
    fn mirrored(names: Vec<String>, given: &[Vec<Option<Duration>>]) -> Result<Self, MatrixError> {
        let cell = |from: usize, to: usize| {
            given[from][to].or(given[to][from]).ok_or_else(|| MatrixError::MissingLatency {
                from: quoted(&names[from]),
                to: quoted(&names[to]),
            })
        };
        let row = |from| (0..names.len()).map(|to| cell(from, to)).collect();
        let latencies = (0..names.len()).map(row).collect::<Result<_, _>>()?;
        Ok(Self { names, latencies })
    }
}

impl Row {
    fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", String::as_str)
    }

    /// The first cell that is not empty, with its index.
    fn label(&self) -> (usize, &str) {
        let column = self.cells.iter().position(|cell| !cell.is_empty()).unwrap_or(0);
        (column, &self.cells[column])
    }

    /// The region names in these columns of a header.
    fn names(&self, columns: &[usize], line: usize) -> Result<Vec<String>, MatrixError> {
        let mut names: Vec<String> = Vec::new();
        for column in columns {
            let name = self.cell(*column);
            if name.is_empty() {
                return Err(MatrixError::Unnamed { line, column: column + 1 });
            }
            if names.iter().any(|other| other.eq_ignore_ascii_case(name)) {
                return Err(MatrixError::Repeated { line, name: quoted(name) });
            }
            names.push(name.into());
        }
        Ok(names)
    }
}

fn rows(text: &str, separator: u8) -> Vec<Row> {
    let mut reader = csv::ReaderBuilder::new();
    reader.delimiter(separator).has_headers(false).flexible(true);
    let row = |record: csv::StringRecord| {
        // The reader keeps the quotes of a cell that has a space before them.
        let cell = |cell: &str| cell.trim().trim_matches('"').to_owned();
        let mut cells: Vec<String> = record.iter().map(cell).collect();
        cells.truncate(cells.iter().rposition(|cell| !cell.is_empty())? + 1);
        // A record's position includes the blank lines before it.
        let start = record.position()?.byte() as usize;
        Some(Row {
            at: start + text.bytes().skip(start).take_while(|it| *it == b'\n').count(),
            cells,
        })
    };
    // Flexible records from valid UTF-8 in memory cannot fail.
    reader.from_reader(text.as_bytes()).into_records().flatten().filter_map(row).collect()
}

/// The unit in a caption such as `latency (µs)`, `latency_us` or `Latency in seconds`.
fn unit_in(caption: &str) -> Option<&str> {
    let (before, unit) = caption.trim_end_matches([')', ']']).rsplit_once(['(', '[', '_', ' '])?;
    // After a plain space, `US` is more likely a region.
    let is_marked = !caption[before.len()..].starts_with(' ') || before.ends_with(" in");
    (is_marked && unit != "US" && parse_latency("0", unit).is_some()).then_some(unit)
}

fn is_round_trip(caption: &str) -> bool {
    let caption = caption.to_lowercase();
    let mut words = caption.split(|c: char| !c.is_alphabetic());
    words.any(|word| matches!(word, "rtt" | "rtts" | "ping" | "roundtrip" | "trip"))
}

fn quoted(cell: &str) -> String {
    cell.chars().take(QUOTED_CHARS_MAX).flat_map(char::escape_debug).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    fn micros(text: &str) -> Vec<Vec<u128>> {
        let matrix =
            LatencyMatrix::decode(text.as_bytes()).unwrap_or_else(|it| panic!("{text}: {it}"));
        assert_eq!(matrix.names, ["eu", "us"], "{text}");
        matrix.latencies.iter().map(|row| row.iter().map(Duration::as_micros).collect()).collect()
    }

    #[test]
    fn a_table_is_read_as_people_and_spreadsheets_write_it() {
        for text in [
            "region,eu,us\neu,1.5ms,45ms\nus,45ms,20ms\n",
            "\u{feff},eu,us\r\neu,1.5,45\r\nus,45,20",
            "sep=;\nLatencies, measured;;\n;;\n;eu;us;\nus;45;20;\neu;1,5;45;\n;;\nSource: us;;\n",
            "\t\teu\tus\n\teu\t1,5 ms\t45 ms\n\tus\t\t20 ms\n",
            "  , \"eu\", \"us\"\n  eu,\"1,5\"\n  us, 45, 20\n",
            "latency (µs),eu,us\neu,1500,45000\nus,-,0.02 s\n",
            "Latency in seconds\n,eu,us\neu,0.0015,0.045\nus,0.045,0.02\n",
            "Region,eu,Checked,us,Notes\nEU,1.5,yes,45\nUs,45,no,20,estimated\n",
            "Europe and the US\n,eu,us\neu,1.5,45\nus,45,20\n",
        ] {
            assert_eq!(micros(text), [[1_500, 45_000], [45_000, 20_000]], "{text}");
        }
        assert_eq!(micros(",eu,us\neu,0,1\nus,2,3"), [[0, 1_000], [2_000, 3_000]]);
    }

    #[test]
    fn a_mistake_is_named_with_its_line() {
        let names: Vec<String> = (0..=REGIONS_MAX).map(|region| format!("r{region}")).collect();
        for (text, expected) in [
            ("", "region names"),
            ("from,to,latency\neu,us,45ms", "region names"),
            ("eu,us,region\n1,2,eu\n2,1,us", "region names"),
            (",eu,eu\neu,1,1", "line 1: the region 'eu' appears twice"),
            (",eu\neu,1\n\n\neu,2", "line 5: the region 'eu' appears twice"),
            (",eu,,us\neu,1,1,1", "column 3"),
            (",eu,us\neu,1,2\nuk,2,1", "line 3: 'uk'"),
            (",eu,us\neu,1,2", "'us' has no row"),
            (",eu,us\neu,1,5,2\nus,2,1", "line 2 has more cells"),
            (";eu\neu;1,500", "line 2: '1,500'"),
            (",eu\neu,61s", "line 2: '61s'"),
            (",eu\neu,-1", "line 2: '-1'"),
            (",eu,us\neu,1\nus,,1", "from 'eu' to 'us'"),
            ("RTT (ms),eu\neu,1", "round-trip"),
            (&format!(",{}\nr0,1", names.join(",")), "257 regions"),
        ] {
            let error = LatencyMatrix::parse(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    proptest! {
        #![proptest_config(Config {
            rng_seed: RngSeed::Fixed(39),
            failure_persistence: None,
            ..Config::default()
        })]

        #[test]
        fn any_written_matrix_is_read_back(
            (names, micros) in prop::collection::btree_set("[a-z][a-z ,;é-]{0,6}[a-z]", 1..6)
                .prop_flat_map(|names| {
                    let row = prop::collection::vec(0..60_000_000_u64, names.len());
                    (Just(Vec::from_iter(names.clone())), prop::collection::vec(row, names.len()))
                }),
            separator in prop::sample::select(&SEPARATORS[..]),
        ) {
            let mut writer = csv::WriterBuilder::new().delimiter(separator).from_writer(Vec::new());
            writer.write_record([String::new()].iter().chain(&names)).unwrap();
            for (name, row) in names.iter().zip(&micros) {
                let cells = row.iter().map(|micros| format!("{micros}us"));
                writer.write_record([name.clone()].into_iter().chain(cells)).unwrap();
            }
            let row = |row: &Vec<u64>| row.iter().copied().map(Duration::from_micros).collect();
            let expected = LatencyMatrix { names, latencies: micros.iter().map(row).collect() };
            prop_assert_eq!(LatencyMatrix::decode(&writer.into_inner().unwrap()), Ok(expected));
        }

        #[test]
        fn any_text_gives_a_square_matrix_or_an_error(
            parts in prop::collection::vec(
                prop::sample::select(&[",a,b\n", "a", "b", ",", ",1", "\n", "\"", ";", "é (s)", "-"][..]),
                0..16,
            ),
        ) {
            if let Ok(LatencyMatrix { names, latencies }) = LatencyMatrix::parse(&parts.concat()) {
                prop_assert_eq!(latencies.len(), names.len());
                prop_assert!(latencies.iter().all(|row| row.len() == names.len()));
            }
        }
    }
}
