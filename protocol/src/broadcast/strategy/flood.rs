//! Flooding: a node relays a new message to every neighbour except the sender.
//!
//! Duplicates are relayed too, on every other link that has carried fewer than `relays` copies.
//! With a limit of R, no link carries more than R copies in each direction, for a total of 2·|E|·R
//! on |E| links if every node has at least two links.
//!
//! With a hop limit, `ttl`, only a first copy that has crossed fewer links is relayed. No copy
//! returns to its sender then, so the node acknowledges each, as it does for other strategies.

use super::{Context, CopyKind, Factory, LinkId, Message, MessageId, Strategy};

pub(super) fn factory() -> Factory {
    Factory::new(
        "flood",
        "forward each new message to every neighbour except its sender",
        |settings| Flood { ttl: settings.ttl() },
    )
}

#[derive(Debug)]
struct Flood {
    ttl: Option<u32>,
}

fn relay(cx: &mut Context<'_>, message: &Message<'_>, from: Option<LinkId>) {
    for link in message.pending_links().filter(|link| Some(*link) != from) {
        cx.send_copy(link, message.id());
    }
}

impl Strategy for Flood {
    fn on_publish(&mut self, cx: &mut Context<'_>, message: &Message<'_>) {
        relay(cx, message, None);
    }

    fn on_copy(
        &mut self,
        cx: &mut Context<'_>,
        message: &Message<'_>,
        from: LinkId,
        kind: CopyKind,
    ) {
        let is_relayed = match self.ttl {
            None => kind != CopyKind::Excess,
            Some(ttl) => kind == CopyKind::First && message.hops() < ttl,
        };
        if is_relayed {
            relay(cx, message, Some(from));
        }
    }

    fn relays_chunks(&self, _id: MessageId, _link: LinkId) -> bool {
        self.ttl.is_none()
    }

    fn acknowledges_with_copies(&self) -> bool {
        self.ttl.is_none()
    }

    fn takes_runs(&self) -> bool {
        self.ttl.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::super::ideal::{IdealNetwork, complete, mean, regular};

    /// Returns the maximum and minimum copies that any link carried in one direction.
    fn carried(neighbours: &[Vec<u32>], relays: u8) -> (u32, u32) {
        let mut network = IdealNetwork::new("flood", neighbours, 1);
        let origin = 0;
        network.spread(origin, relays);
        let links = || network.carried.values().copied();
        assert_eq!(links().count(), neighbours.iter().map(Vec::len).sum::<usize>());
        (links().max().unwrap(), links().min().unwrap())
    }

    fn ring(nodes: u32) -> Vec<Vec<u32>> {
        (0..nodes).map(|n| vec![(n + nodes - 1) % nodes, (n + 1) % nodes]).collect()
    }

    #[test]
    fn links_carry_exactly_relay_limit() {
        // Two rings joined by one link. The graph has a bridge, but no node with a single link.
        let mut bridge = ring(4);
        bridge.extend(ring(4).iter().map(|n| n.iter().map(|other| other + 4).collect()));
        bridge[0].push(4);
        bridge[4].push(0);
        for graph in [ring(3), ring(32), complete(5), bridge] {
            for relays in [1, 2, 3, 16] {
                assert_eq!(carried(&graph, relays), (u32::from(relays), u32::from(relays)));
            }
        }
    }

    /// In a branching process with loss p and degree d, the far end of a link lacks the message
    /// with probability `h = (p + (1 − p)h)^(d − 1)`, so a node is missed with probability
    /// `(p + (1 − p)h)^d`. The message dies out near its origin with the same probability; those
    /// runs are excluded.
    #[test]
    #[ignore = "slow"]
    fn coverage_matches_branching_process() {
        for (degree, lost) in
            [(3, 0.05), (3, 0.1), (3, 0.2), (3, 0.3), (4, 0.1), (4, 0.2), (4, 0.3)]
        {
            let missed = |h: f64| lost + (1.0 - lost) * h;
            // Solve for `h` by fixed-point iteration.
            let h = (0..1_000).fold(0.0, |h, _| missed(h).powi(degree - 1));
            let expected = 1.0 - missed(h).powi(degree);
            let run = |seed| {
                let neighbours = regular(1_000, degree as u32, seed);
                let mut network = IdealNetwork::new("flood", &neighbours, seed);
                network.lost = lost;
                network.spread(0, 1)
            };
            let outcomes: Vec<_> =
                (0..100).map(run).filter(|outcome| outcome.reached > 100).collect();
            let (reached, _) = mean(&outcomes, |outcome| outcome.reached as f64 / 1_000.0);
            println!("{degree} links, {lost} lost: {reached:.4}, {expected:.4} expected");
            assert!((reached - expected).abs() < 0.01, "{reached}, not {expected}");
        }
    }

    #[test]
    fn leaf_sends_nothing_back() {
        let mut line = IdealNetwork::new("flood", &[vec![1], vec![0, 2], vec![1]], 1);
        let (origin, relays) = (0, 3);
        line.spread(origin, relays);
        // One copy from node 0 to 1, and one from 1 to 2.
        assert_eq!(line.carried.into_iter().collect::<Vec<_>>(), [((0, 1), 1), ((1, 2), 1)]);
    }
}
