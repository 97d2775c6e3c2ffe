//! Flooding: a node relays a new message to every neighbour except the sender.
//!
//! Duplicates are relayed too, on every other link that has carried fewer than `relays` copies.
//! With a limit of R, no link carries more than R copies in each direction, for a total of 2·|E|·R
//! if every node has at least two links.
//!
//! A long payload takes time on a slow link, during which the neighbour may get it elsewhere. A
//! short signal therefore precedes it, like IDONTWANT in gossipsub 1.2, and the neighbour omits the
//! payload from its own copy.

use std::collections::BTreeSet;

use super::choice::Entry;
use super::{Act, Came, Moment, Strategy, Turn};
use crate::datagram::frame::{About, Signal};
use crate::ids::MessageId;
use crate::ids::link::LinkId;

pub(super) const ENTRY: Entry =
    Entry { name: "flood", parameters: &[], make: |_, _| Box::<Flood>::default() };

/// The most signals that wait for their messages. Some messages never come; to forget a signal
/// costs one text.
const UNWANTED_MAX: usize = 4_096;

#[derive(Debug, Default)]
struct Flood {
    /// Messages that are not here yet, and the links whose other ends have them.
    unwanted: BTreeSet<(MessageId, LinkId)>,
}

impl Flood {
    fn pass_on(&mut self, turn: Turn<'_>, from: Option<LinkId>, came: Came) {
        let Turn { id, is_long, relays, copies, links, acts, .. } = turn;
        let sent = |link| copies.get(link).map_or(0, |copies| copies.sent);
        for link in links {
            let is_unwanted = self.unwanted.remove(&(id, link));
            if Some(link) == from || sent(link) >= relays {
                continue;
            }
            if is_long && came == Came::First && !is_unwanted {
                acts.push(Act::Tell(link, Signal::Unwanted, 0));
            }
            acts.push(if is_unwanted { Act::BareCopy(link) } else { Act::Copy(link) });
        }
    }
}

impl Strategy for Flood {
    fn started(&mut self, turn: Turn<'_>) {
        self.pass_on(turn, None, Came::First);
    }

    fn copied(&mut self, turn: Turn<'_>, from: LinkId, came: Came) {
        if came != Came::Beyond {
            self.pass_on(turn, Some(from), came);
        }
    }

    fn told(&mut self, moment: Moment<'_>, from: LinkId, signal: Signal, about: &[About]) {
        if signal != Signal::Unwanted {
            return;
        }
        for about in about.iter().filter(|about| !moment.messages.is_known(about.id)) {
            if self.unwanted.len() == UNWANTED_MAX {
                self.unwanted.clear();
            }
            self.unwanted.insert((about.id, from));
        }
    }

    fn copies_come_back(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::super::ideal::{Ideal, complete, mean, regular};

    /// The most and the fewest copies that went over a link, one way.
    fn carried(neighbours: &[Vec<u32>], relays: u8) -> (u32, u32) {
        let mut network = Ideal::new("flood", neighbours, 1);
        network.spread(0, relays);
        let links = || network.carried.values().copied();
        assert_eq!(links().count(), neighbours.iter().map(Vec::len).sum::<usize>());
        (links().max().unwrap(), links().min().unwrap())
    }

    fn ring(nodes: u32) -> Vec<Vec<u32>> {
        (0..nodes).map(|n| vec![(n + nodes - 1) % nodes, (n + 1) % nodes]).collect()
    }

    #[test]
    fn every_link_carries_exactly_the_relays_limit_each_way() {
        // Two rings joined by one link: a bridge, and still every node has two neighbours.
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

    /// A branching process: a node is missed over one of its links by a share h = (p + (1 − p)h)^(d
    /// − 1), where a share p of copies is lost and nodes have d links; and by all links together by
    /// (p + (1 − p)h)^d. That is so unless the message dies out near its origin, which happens as
    /// often.
    #[test]
    fn under_loss_it_reaches_as_many_as_a_branching_process_says() {
        for (degree, lost) in
            [(3, 0.05), (3, 0.1), (3, 0.2), (3, 0.3), (4, 0.1), (4, 0.2), (4, 0.3)]
        {
            let missed = |h: f64| lost + (1.0 - lost) * h;
            let h = (0..1_000).fold(0.0, |h, _| missed(h).powi(degree - 1));
            let expected = 1.0 - missed(h).powi(degree);
            let run = |seed| {
                let neighbours = regular(1_000, degree as u32, seed);
                let mut network = Ideal::new("flood", &neighbours, seed);
                network.lost = lost;
                network.spread(0, 1)
            };
            let courses: Vec<_> = (0..100).map(run).filter(|course| course.reached > 100).collect();
            let (reached, _) = mean(&courses, |course| course.reached as f64 / 1_000.0);
            println!("{degree} links, {lost} lost: {reached:.4}, {expected:.4} expected");
            assert!((reached - expected).abs() < 0.01, "{reached}, not {expected}");
        }
    }

    #[test]
    fn a_leaf_sends_nothing_back() {
        let mut line = Ideal::new("flood", &[vec![1], vec![0, 2], vec![1]], 1);
        line.spread(0, 3);
        assert_eq!(line.carried.into_iter().collect::<Vec<_>>(), [((0, 1), 1), ((1, 2), 1)]);
    }
}
