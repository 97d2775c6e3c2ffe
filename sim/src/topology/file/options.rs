//! Options that override what would be detected, or accept a graph that would be rejected.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use super::label::fold;
use super::mapping::ColumnMap;
use super::release::Release;

/// Options for [`import`](super::import). The default detects everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ImportOptions {
    /// Treat directed links as undirected.
    pub undirected: bool,
    /// Keep only the largest connected component.
    pub largest_piece: bool,
    /// What separates the columns of an edge list.
    pub separator: Option<Separator>,
    /// The columns that hold the source and target of each link. For a JSON file, two names select
    /// the keys of a link instead. In all other cases, setting this reads the file as an edge list,
    /// whatever format it resembles.
    pub columns: Option<Columns>,
    /// What columns or attributes hold, if their names do not say so.
    pub map: ColumnMap,
    /// Whether an edge list has a header row.
    pub header: Option<bool>,
    /// The encoding of text that is not UTF-8 and has no byte order mark.
    pub encoding: Option<Encoding>,
    /// The attribute that holds the latency. In an edge list, it may be a column's number from 1.
    pub latency_column: Option<String>,
    /// The unit of bare latencies, such as `s`.
    pub latency_unit: Option<&'static str>,
    /// Whether latencies are round-trip times, to be halved.
    pub round_trip: Option<bool>,
    /// The caller checks the number of nodes, so ids that look like typing mistakes are accepted.
    pub is_size_known: bool,
    /// Names in an edge list that differ only in letter case are different nodes.
    pub is_case_sensitive: bool,
    /// Read the file as this release did, to describe the results that it stored.
    #[doc(hidden)]
    pub release: Release,
}

impl ImportOptions {
    /// Releases 0.1.x knew only the name `latency`, and ignored what is invalid or ambiguous.
    pub(super) fn is_legacy(&self) -> bool {
        self.release <= Release::V0_1_9
    }

    pub(super) fn is_current(&self) -> bool {
        self.release == Release::Current
    }
}

/// An invalid value for an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OptionError {
    /// The value is not a known [`Separator`].
    #[error("expected one of: {}", Separator::ALL.map(Separator::name).join(", "))]
    Separator,
    /// The value does not specify two different columns.
    #[error("expected two different column names or numbers, such as from,to or 2,3")]
    Columns,
    /// The value is not a known [`Encoding`].
    #[error("expected an encoding such as utf-8, utf-16le, windows-1251 or shift_jis")]
    Encoding,
}

/// What separates the columns of an edge list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Separator {
    /// `,`
    Comma,
    /// `;`
    Semicolon,
    /// One tab.
    Tab,
    /// `|`
    Pipe,
    /// Any run of spaces and tabs.
    Space,
    /// An arrow between the nodes, such as `--` or `->`.
    Arrow,
    /// Any run of spaces, tabs, commas, semicolons and pipes.
    Mixed,
}

impl Separator {
    const ALL: [Self; 7] = [
        Self::Comma,
        Self::Semicolon,
        Self::Tab,
        Self::Pipe,
        Self::Space,
        Self::Arrow,
        Self::Mixed,
    ];

    /// The name that [`FromStr`] accepts.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Comma => "comma",
            Self::Semicolon => "semicolon",
            Self::Tab => "tab",
            Self::Pipe => "pipe",
            Self::Space => "space",
            Self::Arrow => "arrow",
            Self::Mixed => "mixed",
        }
    }

    /// The character, if this is a CSV dialect.
    pub(super) fn delimiter(self) -> Option<char> {
        match self {
            Self::Comma => Some(','),
            Self::Semicolon => Some(';'),
            Self::Tab => Some('\t'),
            Self::Pipe => Some('|'),
            Self::Space | Self::Arrow | Self::Mixed => None,
        }
    }
}

impl FromStr for Separator {
    type Err = OptionError;

    /// Accepts a name, or the character itself.
    fn from_str(text: &str) -> Result<Self, OptionError> {
        let is_match = |separator: &Self| {
            text.eq_ignore_ascii_case(separator.name())
                || separator.delimiter().is_some_and(|delimiter| text.chars().eq([delimiter]))
        };
        match text {
            " " => Ok(Self::Space),
            "\\t" => Ok(Self::Tab),
            _ => Self::ALL.into_iter().find(is_match).ok_or(OptionError::Separator),
        }
    }
}

impl fmt::Display for Separator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A column of an edge list.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Column {
    /// Its position, counted from 1.
    Number(usize),
    /// Its name in the header. Case is ignored.
    Name(String),
}

impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => write!(f, "{number}"),
            Self::Name(name) => write!(f, "`{name}`"),
        }
    }
}

/// The source and target columns of an edge list. Parsed from `from,to` or `2,3`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Columns(pub(super) [Column; 2]);

impl Columns {
    /// The source and the target.
    #[must_use]
    pub fn ends(&self) -> &[Column; 2] {
        &self.0
    }

    /// The source and the target in lower case, if both are names.
    pub(super) fn names(&self) -> Option<[&str; 2]> {
        let [Column::Name(source), Column::Name(target)] = &self.0 else { return None };
        Some([source, target])
    }
}

impl FromStr for Columns {
    type Err = OptionError;

    fn from_str(text: &str) -> Result<Self, OptionError> {
        let column = |text: &str| match text.parse() {
            Ok(0) => None,
            Ok(number) => Some(Column::Number(number)),
            Err(_) => (!text.is_empty()).then(|| Column::Name(fold(text))),
        };
        match &text.split(',').map(|part| column(part.trim())).collect::<Vec<_>>()[..] {
            [Some(source), Some(target)] if source != target => {
                Ok(Self([source.clone(), target.clone()]))
            }
            _ => Err(OptionError::Columns),
        }
    }
}

/// A text encoding. Parsed from a label of the WHATWG Encoding Standard, such as `windows-1251`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Encoding(pub(super) &'static encoding_rs::Encoding);

impl PartialOrd for Encoding {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Encoding {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.name().cmp(other.0.name())
    }
}

impl fmt::Display for Encoding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.name())
    }
}

impl FromStr for Encoding {
    type Err = OptionError;

    fn from_str(text: &str) -> Result<Self, OptionError> {
        // Python writes `latin-1`, which the standard knows only without the hyphen.
        let find = |label: &str| encoding_rs::Encoding::for_label_no_replacement(label.as_bytes());
        find(text).or_else(|| find(&text.replace('-', ""))).map(Self).ok_or(OptionError::Encoding)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_separator_name_or_character() {
        for (text, separator) in [(";", Separator::Semicolon), ("Tab", Separator::Tab)] {
            assert_eq!(text.parse(), Ok(separator));
        }
        assert_eq!(",,".parse::<Separator>(), Err(OptionError::Separator));
    }

    #[test]
    fn parses_two_distinct_columns() {
        let expected = Columns([Column::Name("from node".into()), Column::Number(3)]);
        assert_eq!("From Node, 3".parse(), Ok(expected));
        for text in ["", "a", "a,", "a,A", "0,1", "1,2,3"] {
            assert_eq!(text.parse::<Columns>(), Err(OptionError::Columns), "{text}");
        }
    }
}
