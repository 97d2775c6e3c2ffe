//! Infect-and-die push: a node sends each new message once, to `fanout` random partners.
//!
//! On a large complete graph with fanout f and loss p, the fraction z of nodes reached solves z = 1
//! − e^(−f(1 − p)z), the final size of an epidemic (Kermack, McKendrick 1927). Fanout 3 reaches 94
//! %. Reaching every node with probability e^(−e^(−c)) takes f(1 − p) = ln n + c (Kermarrec,
//! Massoulié, Ganesh 2003).

use super::choice::{Entry, Parameter, Values};
use super::{Act, CopyKind, Strategy, Turn};
use crate::ids::link::LinkId;
use crate::time::timers::below;

/// 3 is what most texts begin with: enough to see a message spread, and too few to reach everybody.
pub(super) const ENTRY: Entry = Entry {
    name: "push",
    parameters: &[Parameter { name: "fanout", default: 3, values: Values::Numbers(1, 1_000) }],
    reconcile: None,
    make: |values, _| Box::new(Push { fanout: values[0] as usize }),
};

#[derive(Debug)]
struct Push {
    /// How many partners get a copy; all of them where there are no more.
    fanout: usize,
}

impl Push {
    /// Draws the partners in one pass, each set of them equally likely (algorithm R, Vitter 1985).
    fn infect(&self, turn: Turn<'_>) {
        let Turn { links, rng, acts, .. } = turn;
        for (before, link) in links.enumerate() {
            if before < self.fanout {
                acts.push(Act::Copy(link));
                continue;
            }
            let place = below(rng, before + 1);
            if place < self.fanout {
                acts[place] = Act::Copy(link);
            }
        }
    }
}

impl Strategy for Push {
    fn on_publish(&mut self, turn: Turn<'_>) {
        self.infect(turn);
    }

    fn on_copy(&mut self, turn: Turn<'_>, _from: LinkId, kind: CopyKind) {
        if kind == CopyKind::First {
            self.infect(turn);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::ideal::{courses, mean};
    use crate::config::RoundPhase;

    /// The final size equation for fanout 3, solved by iteration: .9405.
    #[test]
    fn it_reaches_the_share_that_the_final_size_equation_gives() {
        let expected = (0..100).fold(1.0, |z: f64, _| 1.0 - (-3.0 * z).exp());
        let courses = courses("push:fanout=3", 1_000, RoundPhase::Random, 100);
        let (share, error) = mean(&courses, |course| course.reached as f64 / 1_000.0);
        assert!((share - expected).abs() < 4.0 * error + 0.002, "{share} for {expected}");
    }

    #[test]
    fn each_node_that_it_reaches_sends_as_many_copies_as_the_fanout_says() {
        for (fanout, nodes) in [(5, 200), (500, 200)] {
            let strategy = format!("push:fanout={fanout}");
            let course = courses(&strategy, nodes, RoundPhase::Random, 1)[0];
            assert_eq!(course.copies, course.reached * fanout.min(nodes as usize - 1));
        }
    }
}
