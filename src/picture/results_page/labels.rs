//! Places the labels of points so that they stay inside a plot and do not cover each other.

use std::ops::Range;

/// The approximate size of a character, in pixels. The viewer chooses the font.
const CHARACTER: (i32, i32) = (11, 22);
/// The distance between a point and a label beside it.
const GAP: i32 = 12;
/// Longer labels are shortened in the middle, because both ends tend to tell cases apart.
const CHARACTERS_MAX: usize = 32;

type Pixel = (i32, i32);
/// The horizontal and vertical extent of a box.
type Extent = (Range<i32>, Range<i32>);

/// A placed label.
#[derive(Debug)]
pub(super) struct Label {
    pub(super) text: String,
    /// The top left corner.
    pub(super) corner: Pixel,
    /// Where the leader line from the point ends.
    pub(super) nearest: Pixel,
}

/// Places each text in turn at the nearest free position around its point.
pub(super) fn place(texts: &[(&str, Pixel)], bounds: Extent) -> Vec<Label> {
    let dot = |(x, y): Pixel| (x - GAP + 2..x + GAP - 2, y - GAP + 2..y + GAP - 2);
    let mut taken: Vec<Extent> = texts.iter().map(|(_, point)| dot(*point)).collect();

    let mut labels = Vec::new();
    for &(text, (x, y)) in texts {
        let text = shortened(text);
        let width = CHARACTER.0 * text.chars().count() as i32;
        let height = CHARACTER.1;

        // Rows alternate above and below the point, which leaves its error bar visible.
        let tops = (0..20).flat_map(|row| [y - (row + 1) * height - 4, y + row * height + 6]);
        let corners = tops.flat_map(|top| [(x + GAP, top), (x - GAP - width, top)]);
        let extent = |(left, top): Pixel| (left..left + width, top..top + height);
        // Prefer positions inside the plot, then those with the fewest overlaps.
        let cost = |corner: &Pixel| {
            let extent = extent(*corner);
            let is_inside = contains(&bounds.0, &extent.0) && contains(&bounds.1, &extent.1);
            (!is_inside, taken.iter().filter(|other| overlap(other, &extent)).count())
        };
        let corner = corners.min_by_key(cost).expect("there are candidates");

        let nearest =
            (if corner.0 > x { corner.0 - 2 } else { x - GAP + 2 }, corner.1 + height / 2);
        taken.push(extent(corner));
        labels.push(Label { text, corner, nearest });
    }
    labels
}

fn shortened(text: &str) -> String {
    let characters: Vec<char> =
        text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    if characters.len() <= CHARACTERS_MAX {
        return characters.into_iter().collect();
    }
    let start = &characters[..CHARACTERS_MAX / 2 - 1];
    let end = characters.len() - CHARACTERS_MAX / 2;
    start.iter().chain(&['…']).chain(&characters[end..]).collect()
}

fn contains(outer: &Range<i32>, inner: &Range<i32>) -> bool {
    outer.start <= inner.start && inner.end <= outer.end
}

fn overlap(a: &Extent, b: &Extent) -> bool {
    let meet = |a: &Range<i32>, b: &Range<i32>| a.start < b.end && b.start < a.end;
    meet(&a.0, &b.0) && meet(&a.1, &b.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crowded_labels_stay_apart_and_in_bounds() {
        let long = "x".repeat(200);
        let labels = place(&[(long.as_str(), (795, 5)); 8], (0..800, 0..400));
        let mut tops: Vec<i32> = labels.iter().map(|label| label.corner.1).collect();
        tops.sort_unstable();
        assert!(tops[0] >= 0 && tops.windows(2).all(|pair| pair[1] - pair[0] >= CHARACTER.1));
        for Label { text, corner: (left, _), .. } in labels {
            assert!(left >= 0 && left + CHARACTER.0 * text.chars().count() as i32 <= 800);
        }
    }
}
