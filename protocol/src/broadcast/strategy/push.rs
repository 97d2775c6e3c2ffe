//! Infect-and-die push: a node sends each new message once, to `fanout` random partners.
//!
//! On a large complete graph with fanout f and loss p, the fraction z of nodes reached is the
//! solution of `z = 1 − e^(−f(1 − p)z)`, the final size of an epidemic (Kermack, McKendrick 1927).
//! Fanout 3 reaches 94%. Reaching every node with probability e^(−e^(−c)) takes f(1 − p) = ln n + c
//! (Kermarrec, Massoulié, Ganesh 2003).

use super::{Context, CopyKind, Factory, LinkId, Message, Strategy};

/// The default fanout of 3 is the usual textbook value. It reaches most nodes, but not all.
pub(super) fn factory() -> Factory {
    Factory::new("push", "forward each new message to a few random neighbours", |settings| Push {
        fanout: settings.about("nodes that each node tells").integer("fanout", 3, 1..=1_000)
            as usize,
        ttl: settings.ttl(),
    })
}

#[derive(Debug)]
struct Push {
    /// The number of partners that get a copy, or all if there are fewer.
    fanout: usize,
    /// A copy that has crossed this many links is not relayed.
    ttl: Option<u32>,
}

impl Strategy for Push {
    fn on_publish(&mut self, cx: &mut Context<'_>, message: &Message<'_>) {
        let links = cx.links();
        for link in cx.rng().sample(links, self.fanout) {
            cx.send_copy(link, message.id());
        }
    }

    fn on_copy(
        &mut self,
        cx: &mut Context<'_>,
        message: &Message<'_>,
        _from: LinkId,
        kind: CopyKind,
    ) {
        if kind == CopyKind::First && self.ttl.is_none_or(|ttl| message.hops() < ttl) {
            self.on_publish(cx, message);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::ideal::{mean, outcomes};
    use crate::config::RoundPhase;

    /// The final size equation for fanout 3, solved by iteration: 0.9405.
    #[test]
    #[ignore = "slow"]
    fn coverage_matches_final_size_equation() {
        let expected = (0..100).fold(1.0, |z: f64, _| 1.0 - (-3.0 * z).exp());
        let outcomes = outcomes("push:fanout=3", 1_000, RoundPhase::Random, 100);
        let (coverage, error) = mean(&outcomes, |outcome| outcome.reached as f64 / 1_000.0);
        assert!((coverage - expected).abs() < 4.0 * error + 0.002, "{coverage} for {expected}");
    }

    #[test]
    fn each_node_sends_fanout_copies() {
        for (fanout, nodes) in [(5, 200), (500, 200)] {
            let strategy = format!("push:fanout={fanout}");
            let outcome = outcomes(&strategy, nodes, RoundPhase::Random, 1)[0];
            assert_eq!(outcome.copies, outcome.reached * fanout.min(nodes as usize - 1));
        }
    }
}
