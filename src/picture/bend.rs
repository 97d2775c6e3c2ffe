//! Links that go round nodes: a straight line that runs under a node which it has nothing to do with looks as if it
//! ended there.
//!
//! Such a link is bent into a parabola, no more than it takes. Where nodes lie, `layout` says; nothing is moved here.

use super::layout::Place;

/// What is left free between a bent link and a node, in diameters of a usual node.
const CLEAR: f64 = 0.12;

/// How much farther out each try is than the one before.
const STEP: f64 = 0.2;

/// The farthest that a link is bent, and the share of its length that this may be.
const BEND_MAX: f64 = 4.0;
const BEND_SHARE_MAX: f64 = 0.4;

/// The straight pieces that a bent link is measured by.
const PIECES: u32 = 24;

/// The most pairs of a link and a node that are looked at, which takes a tenth of a second. With more of them no single link
/// can be followed with the eye, and all stay straight.
const PAIRS_MAX: usize = 20_000_000;

/// A node as seen from a link: how far along it, how far to its side, and the radius to stay clear of.
type Near = (f64, f64, f64);

/// How far to the side the middle of each link lies, in the direction that a quarter turn from right to down leads to;
/// 0 for links that are straight. Links and diameters are those of nodes by index.
pub(super) fn bends(places: &[Place], diameters: &[f64], links: &[(usize, usize)]) -> Vec<f64> {
    if places.len().saturating_mul(links.len()) > PAIRS_MAX {
        return vec![0.0; links.len()];
    }
    links.iter().map(|link| bend(places, diameters, *link)).collect()
}

fn bend(places: &[Place], diameters: &[f64], (a, b): (usize, usize)) -> f64 {
    let (from, to) = (places[a], places[b]);
    let (dx, dy) = (to.0 - from.0, to.1 - from.1);
    let length = dx.hypot(dy);
    let most = BEND_MAX.min(BEND_SHARE_MAX * length);
    let near = |(node, place): (usize, &Place)| {
        let (x, y) = (place.0 - from.0, place.1 - from.1);
        let (along, aside) = ((x * dx + y * dy) / length, (y * dx - x * dy) / length);
        let radius = diameters[node] / 2.0 + CLEAR;
        let is_near = (-radius..length + radius).contains(&along) && aside.abs() < most + radius;
        (is_near && node != a && node != b).then_some((along, aside, radius))
    };
    let near: Vec<Near> = places.iter().enumerate().filter_map(near).collect();
    let mut best = (0.0, room(&near, length, 0.0));
    let tries = (1..).map(|step| f64::from(step) * STEP).take_while(|bend| *bend <= most);
    for bend in tries.flat_map(|bend| [bend, -bend]) {
        if best.1 >= 0.0 {
            break;
        }
        let room = room(&near, length, bend);
        if room > best.1 {
            best = (bend, room);
        }
    }
    best.0
}

/// How much more than what it must a link leaves free between itself and the nodes; negative where it is too close to one.
fn room(near: &[Near], length: f64, bend: f64) -> f64 {
    let pieces = if bend == 0.0 { 1 } else { PIECES };
    let point = |piece: u32| {
        let share = f64::from(piece) / f64::from(pieces);
        (length * share, 4.0 * bend * share * (1.0 - share))
    };
    let to_piece = |(x, y): (f64, f64), piece: u32| {
        let (start, end) = (point(piece), point(piece + 1));
        let (dx, dy) = (end.0 - start.0, end.1 - start.1);
        let share = ((x - start.0) * dx + (y - start.1) * dy) / (dx * dx + dy * dy).max(1e-12);
        let share = share.clamp(0.0, 1.0);
        (x - start.0 - share * dx).hypot(y - start.1 - share * dy)
    };
    let free = |&(x, y, radius): &Near| {
        let distances = (0..pieces).map(|piece| to_piece((x, y), piece));
        distances.fold(f64::INFINITY, f64::min) - radius
    };
    near.iter().map(free).fold(f64::INFINITY, f64::min)
}

#[cfg(test)]
mod tests {
    use gossip_sim::topology::{Kind, build};

    use super::super::layout;
    use super::*;

    /// How many of these links run under a node that is neither of their ends.
    fn under(places: &[Place], links: &[(usize, usize)], bends: &[f64]) -> usize {
        let is_under = |((a, b), bend): (&(usize, usize), &f64)| {
            let ((x, y), to) = (places[*a], places[*b]);
            let (dx, dy) = (to.0 - x, to.1 - y);
            let length = dx.hypot(dy);
            (0..=200).any(|step| {
                let share = f64::from(step) / 200.0;
                let aside = 4.0 * bend * share * (1.0 - share) / length;
                let at = (x + share * dx - aside * dy, y + share * dy + aside * dx);
                let covers = |place: &Place| (place.0 - at.0).hypot(place.1 - at.1) < 0.5;
                places.iter().enumerate().any(|(n, place)| n != *a && n != *b && covers(place))
            })
        };
        links.iter().zip(bends).filter(|link| is_under(*link)).count()
    }

    #[test]
    fn no_link_of_a_random_network_runs_under_a_node_of_others() {
        let mut straight = 0;
        for seed in 1..=20 {
            let (graph, _) = build(Kind::Random { degree: Some(3) }, 32, seed).unwrap();
            let ends = graph.edge_indices().filter_map(|link| graph.edge_endpoints(link));
            let links: Vec<_> = ends.map(|(a, b)| (a.index(), b.index())).collect();
            let places = layout::spread(&[1.0; 32], &links);
            straight += under(&places, &links, &vec![0.0; links.len()]);
            let bends = bends(&places, &[1.0; 32], &links);
            assert_eq!(under(&places, &links, &bends), 0, "seed {seed}");
        }
        assert!(straight > 20, "{straight}");
    }

    #[test]
    fn links_with_nothing_in_their_way_are_straight() {
        let places = layout::ring(32);
        let links: Vec<_> = (0..32).map(|node| (node, (node + 1) % 32)).collect();
        assert_eq!(bends(&places, &[1.0; 32], &links), [0.0; 32]);
        // One that closes the gap of a dead node goes round that.
        let bent = bends(&places, &[1.0; 32], &[(0, 2)])[0];
        assert_eq!(under(&places, &[(0, 2)], &[0.0]), 1);
        assert!(bent != 0.0 && under(&places, &[(0, 2)], &[bent]) == 0);
    }

    #[test]
    fn nodes_in_one_place_and_very_many_links_do_no_harm() {
        assert_eq!(bends(&[(0.0, 0.0); 3], &[1.0; 3], &[(0, 1)]), [0.0]);
        let many = vec![(0, 2); PAIRS_MAX / 3 + 1];
        let places = [(0.0, 0.0), (2.0, 0.0), (4.0, 0.0)];
        assert!(bends(&places, &[1.0; 3], &many).iter().all(|bend| *bend == 0.0));
        assert!(bends(&places, &[1.0; 3], &many[..1])[0] != 0.0);
    }
}
