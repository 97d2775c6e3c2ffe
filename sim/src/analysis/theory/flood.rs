//! The exact cost of a flood without loss.

use std::collections::VecDeque;

/// The number of copies that a lossless flood from `origin` sends, with at most `relays` copies per
/// link and direction. A node relays each copy that it receives on all its other links. For E links
/// and R = `relays`, the result is 2·E·R if every node has at least two links. It is also exact for
/// graphs with leaves and bridges.
///
/// Arrival order does not matter: the number of copies sent on a link is a monotonic function of
/// the numbers received on the other links, so every order reaches the same fixed point.
pub(in crate::analysis) fn flood_copies(adjacent: &[Vec<usize>], origin: usize, relays: u8) -> u64 {
    // `sent[node][link]` counts the copies that `node` has sent to `adjacent[node][link]`.
    let mut sent: Vec<Vec<u8>> = adjacent.iter().map(|links| vec![0; links.len()]).collect();
    // The copies in transit, each as its sender and the position of the link in the sender's list.
    let mut in_flight: VecDeque<(usize, usize)> = VecDeque::new();
    for (link, count) in sent[origin].iter_mut().enumerate() {
        *count = 1;
        in_flight.push_back((origin, link));
    }

    while let Some((sender, link)) = in_flight.pop_front() {
        let node = adjacent[sender][link];
        for (link, count) in sent[node].iter_mut().enumerate() {
            if adjacent[node][link] != sender && *count < relays {
                *count += 1;
                in_flight.push_back((node, link));
            }
        }
    }

    sent.iter().flatten().map(|count| u64::from(*count)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ring(nodes: usize) -> Vec<Vec<usize>> {
        (0..nodes).map(|n| vec![(n + nodes - 1) % nodes, (n + 1) % nodes]).collect()
    }

    #[test]
    fn every_link_saturates_without_leaves() {
        let complete: Vec<Vec<usize>> =
            (0..5).map(|n| (0..5).filter(|other| *other != n).collect()).collect();
        for graph in [ring(3), ring(32), complete] {
            let ends: usize = graph.iter().map(Vec::len).sum();
            for relays in [1, 2, 3, 16] {
                assert_eq!(flood_copies(&graph, 0, relays), ends as u64 * u64::from(relays));
            }
        }
    }

    #[test]
    fn leaves_send_nothing_back() {
        assert_eq!(flood_copies(&[vec![1], vec![0, 2], vec![1]], 0, 3), 2);
        assert_eq!(flood_copies(&[vec![]], 0, 3), 0);
        // A triangle with a tail: the tail's link carries R copies out, and none back.
        let mut tail = ring(3);
        tail[0].push(3);
        tail.push(vec![0]);
        assert_eq!(flood_copies(&tail, 1, 3), 3 * 6 + 3);
        // From the end of the tail: one copy in, and R back, which go no further.
        assert_eq!(flood_copies(&tail, 3, 3), 3 * 6 + 1 + 3);
    }
}
