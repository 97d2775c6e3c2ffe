//! Encoded hop paths: node numbers concatenated into one byte string.
//!
//! Paths stay encoded, so the path of a duplicate is never unpacked, and relaying only appends one
//! number. The number 0 marks where the middle of an overlong path was removed.

use crate::datagram::codec;
use crate::ids::{NodeId, Path};

/// Marks where a path was truncated.
const TRUNCATION_MARK: u32 = 0;

/// The properties of a received path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PathInfo {
    /// The number of nodes in the path.
    pub(crate) nodes: u32,
    /// Whether the path's middle was cut out.
    pub(crate) cut: bool,
    /// The first node: the origin.
    pub(crate) first: NodeId,
    /// The last node: the sender of the copy.
    pub(crate) last: NodeId,
}

/// Validates a received path in one pass, since it may be as long as the network's diameter.
/// Returns `None` if it has no node, a malformed number or more than one truncation mark.
pub(crate) fn check(path: &[u8]) -> Option<PathInfo> {
    let mut nodes = 0;
    let mut cuts = 0;
    let mut first = None;
    let mut last = TRUNCATION_MARK;
    for number in numbers(path) {
        let number = number?;
        // A mark at either end yields node 0, which the caller rejects as an origin or a sender.
        first.get_or_insert(number);
        last = number;
        match number {
            TRUNCATION_MARK => cuts += 1,
            _ => nodes += 1,
        }
    }

    let first = NodeId(first?);
    let last = NodeId(last);
    (nodes > 0 && cuts <= 1).then_some(PathInfo { nodes, cut: cuts > 0, first, last })
}

/// Appends one node.
pub(crate) fn push(path: &mut Vec<u8>, node: NodeId) {
    codec::put_u64(node.0.into(), path);
}

/// Cuts the middle out of a path until it names at most `nodes_max` nodes in at most `bytes_max`
/// bytes; returns whether it did. The origin and the latest hops are kept.
pub(crate) fn cut(path: &mut Vec<u8>, nodes_max: usize, bytes_max: usize) -> bool {
    // The two ends always stay.
    let nodes_max = nodes_max.max(2);
    // A number takes at least one byte, so a short path need not be decoded.
    if path.len() <= nodes_max.min(bytes_max) {
        return false;
    }

    // Slow path: decode a path that may be too long.
    let all: Vec<u32> = numbers(path).map_while(|number| number).collect();
    let nodes = all.iter().filter(|number| **number != TRUNCATION_MARK).count();
    if nodes <= nodes_max && path.len() <= bytes_max {
        return false;
    }

    // Each number takes at most five bytes, and the mark takes one.
    let keep = nodes_max.min(bytes_max.saturating_sub(1) / 5).max(2);
    // A path has at most one mark, so the head stops at an existing mark and the tail omits it.
    let before_mark = all.iter().take_while(|number| **number != TRUNCATION_MARK).count();
    let head_len = before_mark.min(keep / 2).max(1);
    let tail_len = (keep - head_len).min(all.len() - head_len);

    path.clear();
    let tail = all[all.len() - tail_len..].iter().filter(|number| **number != TRUNCATION_MARK);
    for number in all[..head_len].iter().chain([&TRUNCATION_MARK]).chain(tail) {
        codec::encode_into(number, path);
    }
    true
}

/// Decodes a path, with `None` for the truncation mark.
pub(crate) fn decode(path: &[u8]) -> Path {
    let all = numbers(path).map_while(|number| number);
    all.map(|number| (number != TRUNCATION_MARK).then_some(NodeId(number))).collect()
}

/// Iterates over the numbers. A malformed one yields `None` and ends the iteration.
fn numbers(mut rest: &[u8]) -> impl Iterator<Item = Option<u32>> {
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let decoded = codec::decode_number(rest).ok();
        rest = decoded.map_or(&[], |(_, used)| &rest[used..]);
        Some(decoded.map(|(number, _)| number))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(nodes: &[u32]) -> Vec<u8> {
        let mut path = Vec::new();
        for node in nodes {
            push(&mut path, NodeId(*node));
        }
        path
    }

    #[test]
    fn push_appends_node() {
        let path = path(&[8, 300, 70_000]);
        let (first, last) = (NodeId(8), NodeId(70_000));
        assert_eq!(check(&path), Some(PathInfo { nodes: 3, cut: false, first, last }));
        assert_eq!(decode(&path), vec![Some(NodeId(8)), Some(NodeId(300)), Some(NodeId(70_000))]);
    }

    #[test]
    fn rejects_malformed_paths() {
        assert_eq!(check(&[]), None);
        assert_eq!(check(&[0]), None, "only a marker");
        assert_eq!(check(&[1, 0, 0, 2]), None, "two markers");
        assert_eq!(check(&[1, 251, 7]), None, "a truncated varint");
    }

    #[test]
    fn cut_removes_middle_repeatedly() {
        let mut path = path(&[1, 2, 3, 4, 5, 6, 7]);
        assert!(cut(&mut path, 4, 1_000));
        let with_zero_as_cut = |nodes: &[u32]| -> Path {
            nodes.iter().map(|n| (*n != 0).then_some(NodeId(*n))).collect()
        };
        assert_eq!(decode(&path), with_zero_as_cut(&[1, 2, 0, 6, 7]));
        push(&mut path, NodeId(8));
        assert!(cut(&mut path, 4, 1_000));
        assert_eq!(decode(&path), with_zero_as_cut(&[1, 2, 0, 7, 8]));
        assert!(check(&path).unwrap().cut);
        assert!(!cut(&mut path, 4, 1_000));
    }

    #[test]
    fn cut_respects_byte_limit() {
        let mut path = path(&[70_000; 100]);
        assert!(cut(&mut path, 1_000, 52));
        assert!(path.len() <= 52);
        assert_eq!(check(&path).map(|shape| shape.nodes), Some(10));
    }
}
