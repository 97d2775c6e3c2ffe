//! Reads the metadata in the comments of SNAP, KONECT and Matrix Market files.
//!
//! SNAP and KONECT are collections of network data sets. Matrix Market is a format for matrices.

use super::rows::Row;
use crate::topology::file::attribute::Direction;

/// What the comments read so far declare about the links.
#[derive(Default)]
pub(super) struct Banner {
    pub(super) direction: Direction,
    /// Whether the file is in one of these formats, whose rows start with the two nodes.
    pub(super) names_format: bool,
    /// Whether the two columns number their nodes independently.
    pub(super) is_bipartite: bool,
    /// Whether the first row holds the size of a Matrix Market matrix.
    pub(super) has_size_row: bool,
}

impl Banner {
    /// Reads the comments above a row.
    pub(super) fn on_comments(&mut self, row: &Row<'_>) {
        // `row.above` is the text since the previous row, so only for the first row does it reach
        // back to the start of the file.
        let is_first_row = row.offset == row.above.len();
        for (index, comment) in row.comments().enumerate() {
            let mut words = comment.split_whitespace();
            let first_word = words.next().unwrap_or_default();
            let is_banner_line = is_first_row && index == 0 && row.above.starts_with('%');
            self.names_format |=
                is_banner_line && ["sym", "asym", "bip", "MatrixMarket"].contains(&first_word);

            match first_word {
                // KONECT starts with `% asym` for a directed graph and `% bip` for a bipartite one.
                "asym" if is_banner_line => self.direction = Direction::Forward,
                "bip" if is_banner_line => self.is_bipartite = true,
                // The first row holds the numbers of rows and columns. If they differ, the graph is
                // bipartite. A square matrix that is `general`, rather than symmetric, is directed.
                "MatrixMarket" if is_banner_line => {
                    self.has_size_row = true;
                    self.is_bipartite = row.cell(0) != row.cell(1);
                    if !self.is_bipartite && words.any(|it| it.eq_ignore_ascii_case("general")) {
                        self.direction = Direction::Forward;
                    }
                }
                // SNAP writes `# Directed graph`.
                _ if first_word.eq_ignore_ascii_case("directed") => {
                    self.direction = Direction::Forward;
                }
                _ => {}
            }
        }
    }
}
