//! What the comments of SNAP, KONECT and Matrix Market files say about their links.

use super::rows::Row;
use crate::topology::file::attribute::Direction;

#[derive(Default)]
pub(super) struct Banner {
    pub(super) direction: Direction,
    /// Whether the two columns number their nodes independently.
    pub(super) is_bipartite: bool,
    /// Whether the first row holds the size of a Matrix Market matrix.
    pub(super) has_size_row: bool,
}

impl Banner {
    /// Reads the comments above a row.
    pub(super) fn on_comments(&mut self, row: &Row<'_>) {
        let is_first = row.at == row.above.len();
        for (index, comment) in row.comments().enumerate() {
            let mut words = comment.split_whitespace();
            let first = words.next().unwrap_or_default();
            let is_first = is_first && index == 0 && row.above.starts_with('%');
            match first {
                "asym" if is_first => self.direction = Direction::Marked,
                "bip" if is_first => self.is_bipartite = true,
                "MatrixMarket" if is_first => {
                    self.has_size_row = true;
                    self.is_bipartite = row.cell(0) != row.cell(1);
                    if !self.is_bipartite && words.any(|it| it.eq_ignore_ascii_case("general")) {
                        self.direction = Direction::Marked;
                    }
                }
                _ if first.eq_ignore_ascii_case("directed") => {
                    let noun = words.next().and_then(|word| word.get(..5));
                    if noun.is_some_and(|noun| noun.eq_ignore_ascii_case("graph")) {
                        self.direction = Direction::Declared;
                    } else if self.direction == Direction::Undirected {
                        self.direction = Direction::Marked;
                    }
                }
                _ => {}
            }
        }
    }
}
